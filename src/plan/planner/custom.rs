//! The workload that `[workload]` describes, and whether it can be run and checked.

use super::{Impossible, impossible};
use crate::files::text_file;
use crate::settings::custom::WorkloadTable;
use crate::settings::custom::is_model_file;
use crate::settings::{Campaign, Consistency};
use elenchus_checkers::models::results::LINEARIZABLE_BANK;
use elenchus_core::client::Extension;
use elenchus_workloads::custom::{self, CustomSpec, Model, ModelError, OperationSpec};
use elenchus_workloads::{AnyOption, FINAL_WAIT, OptionValues};
use std::num::NonZeroU16;
use toml::Spanned;

/// The most operations, final ones included.
const OPERATIONS_MAX: usize = 100;
/// The largest table model. Every plan has a copy.
const TABLE_BYTES_MAX: u64 = 1 << 20;

/// The campaign's `[workload]`, unless `workload` selects another one.
pub(super) fn table(campaign: &Campaign) -> Option<&Spanned<WorkloadTable>> {
    let is_selected = campaign.workload.as_deref().is_none_or(|name| name == custom::NAME);
    campaign.custom_workload.as_ref().filter(|_| is_selected)
}

/// The custom workload of the campaign, if it has one.
pub(super) fn spec(campaign: &Campaign) -> Result<Option<CustomSpec>, Impossible> {
    let Some(whole) = table(campaign) else { return Ok(None) };
    let table = whole.get_ref();
    check_operations(whole)?;
    if campaign.cluster.as_ref().is_none_or(|cluster| !cluster.client.offers(Extension::Custom)) {
        return Err(refuse(whole, "a custom workload needs `[cluster.client]` with `kind = \"exec\"`"));
    }
    if table.model.is_none() && campaign.checker.is_empty() {
        return Err(refuse(whole, "nothing would check this workload; add a `model` or a `[[checker]]`"));
    }
    let plain = |all: &[Spanned<OperationSpec>]| all.iter().map(|one| one.get_ref().clone()).collect();
    let spec = CustomSpec {
        model: table.model.as_ref().map(|name| model(name, campaign)).transpose()?,
        initial: table.initial.clone().map(Spanned::into_inner),
        map: table.map.clone().map(Spanned::into_inner).unwrap_or_default(),
        keys: table.keys.unwrap_or(NonZeroU16::MIN),
        operations_per_key: table.operations_per_key,
        operations: plain(&table.operations),
        finals: plain(&table.finals),
    };
    let is_read = |last: &OperationSpec| last.f.name() == "read" && last.value.is_constant();
    if campaign.converges == Some(true) && !spec.finals.last().is_some_and(is_read) {
        let what =
            "the last `[[workload.final]]` must be a `read` with a constant `value`, to compare its answers";
        return Err(impossible("converges", what));
    }
    let consistency = campaign.consistency.as_ref().and_then(Consistency::chosen);
    if campaign.consistency.is_some() && spec.model.is_none() {
        return Err(impossible("consistency", "needs a `model` in `[workload]`"));
    }
    spec.check_model(consistency).map_err(|error| locate(whole, error))?;
    if spec.is_eventual(consistency) && !spec.finals.last().is_some_and(is_read) {
        let what = "only a final read shows what an eventually consistent set has lost; add a `[[workload.final]]` \
                    with `f = \"read\"` as the last one";
        return Err(refuse(whole, what));
    }
    let wait = FINAL_WAIT.spec().name;
    if spec.finals.is_empty() && campaign.workload_options.0.contains_key(wait) {
        return Err(impossible(wait, "the workload has no `[[workload.final]]` to wait for"));
    }
    Ok(Some(spec))
}

/// Removes the default of `final-wait`, unless the workload is an eventually consistent set.
pub(super) fn drop_needless_wait(
    campaign: &Campaign,
    spec: &CustomSpec,
    consistency: &Consistency,
    options: &mut OptionValues,
) {
    let wait = FINAL_WAIT.spec().name;
    if !campaign.workload_options.0.contains_key(wait) && !spec.is_eventual(consistency.chosen()) {
        options.remove(wait);
    }
}

fn refuse<T>(value: &Spanned<T>, what: impl Into<String>) -> Impossible {
    Impossible { key: "workload", what: what.into(), at: Some(value.span().start) }
}

fn check_operations(whole: &Spanned<WorkloadTable>) -> Result<(), Impossible> {
    let WorkloadTable { operations, finals, .. } = whole.get_ref();
    if operations.is_empty() {
        return Err(refuse(whole, "the workload has no operations; add a `[[workload.operation]]`"));
    }
    if let Some(surplus) = operations.iter().chain(finals).nth(OPERATIONS_MAX) {
        return Err(refuse(surplus, format!("a workload can have at most {OPERATIONS_MAX} operations")));
    }
    match finals.iter().find(|operation| operation.get_ref().weight.is_some()) {
        Some(weighted) => {
            Err(refuse(weighted, "final operations do not take a `weight`: all of them are sent"))
        }
        None => Ok(()),
    }
}

fn model(name: &Spanned<String>, campaign: &Campaign) -> Result<Model, Impossible> {
    // A plan cannot tell the default guarantee from the same one on request, and a bank's default is only its total.
    if name.get_ref() == "bank" && campaign.consistency.as_ref().is_some_and(|asked| asked.chosen().is_none())
    {
        return Ok(Model::BuiltIn(LINEARIZABLE_BANK.into()));
    }
    if !is_model_file(name.get_ref()) {
        return Ok(Model::BuiltIn(name.get_ref().clone()));
    }
    let path = campaign.folder.join(name.get_ref().trim_start_matches("{campaign}/"));
    let unreadable = |why: String| refuse(name, format!("model: cannot read {}: {why}", path.display()));
    if path.metadata().is_ok_and(|file| !file.is_file() || file.len() > TABLE_BYTES_MAX) {
        return Err(unreadable("a table model must be a regular file of at most 1 MiB".into()));
    }
    text_file::read(&path).map(Model::Table).map_err(|error| unreadable(error.to_string()))
}

/// The error with the position of the key at fault.
fn locate(whole: &Spanned<WorkloadTable>, error: ModelError) -> Impossible {
    let table = whole.get_ref();
    let (span, what) = match error {
        ModelError::Consistency(what) => return impossible("consistency", what),
        ModelError::Model(what) => (table.model.as_ref().map(Spanned::span), format!("model: {what}")),
        ModelError::Initial(what) => (table.initial.as_ref().map(Spanned::span), format!("initial: {what}")),
        ModelError::Map(what) => (table.map.as_ref().map(Spanned::span), format!("map: {what}")),
        ModelError::Operation(at, what) => {
            (table.operations.iter().chain(&table.finals).nth(at).map(Spanned::span), what)
        }
    };
    Impossible { key: "workload", what, at: Some(span.unwrap_or(whole.span()).start) }
}
