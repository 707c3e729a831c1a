//! The workload that `[workload]` describes, and whether it can be run and checked.

use super::test_program::TestProgram;
use super::{Impossible, impossible};
use crate::files::text_file;
use crate::settings::custom::WorkloadTable;
use crate::settings::custom::{is_model_file, is_model_program};
use crate::settings::{Campaign, Consistency};
use elenchus_checkers::models::results::LINEARIZABLE_BANK;
use elenchus_core::client::Capability;
use elenchus_workloads::custom::{self, CustomSpec, Model, ModelError, OperationSpec};
use elenchus_workloads::{AnyOption, FINAL_WAIT, OptionValues};
use std::collections::BTreeSet;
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
    let program = TestProgram::of(campaign)?;
    let generator = program.as_ref().filter(|program| program.parts.generator.is_some());
    check_operations(whole, generator)?;
    if campaign.cluster.as_ref().is_none_or(|cluster| !cluster.client.offers(Capability::Custom)) {
        return Err(refuse(whole, "a custom workload needs `[cluster.client]` with `kind = \"exec\"`"));
    }
    let model = chosen_model(table, program.as_ref(), campaign)?;
    let has_live_check = program.as_ref().is_some_and(|program| program.parts.check.is_some());
    if model.is_none() && campaign.checker.is_empty() && !has_live_check {
        return Err(refuse(whole, "nothing would check this workload; add a `model` or a `[[checker]]`"));
    }
    let plain = |all: &[Spanned<OperationSpec>]| all.iter().map(|one| one.get_ref().clone()).collect();
    let spec = CustomSpec {
        model,
        generator: generator.map(|program| program.path.clone()),
        initial: table.initial.clone().map(Spanned::into_inner),
        map: table.map.clone().map(Spanned::into_inner).unwrap_or_default(),
        keys: table.keys.unwrap_or(NonZeroU16::MIN),
        operations_per_key: table.operations_per_key,
        operations: plain(&table.operations),
        finals: final_operations(generator, plain(&table.finals))?,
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

/// The final operations of the campaign, and then those of the generator that the campaign does not list.
fn final_operations(
    generator: Option<&TestProgram<'_>>,
    mut listed: Vec<OperationSpec>,
) -> Result<Vec<OperationSpec>, Impossible> {
    let mut generated = generator.map(TestProgram::final_operations).transpose()?.unwrap_or_default();
    generated.retain(|operation| !listed.contains(operation));
    listed.extend(generated);
    Ok(listed)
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

pub(super) fn refuse<T>(value: &Spanned<T>, what: impl Into<String>) -> Impossible {
    Impossible { key: "workload", what: what.into(), at: Some(value.span().start) }
}

fn check_operations(
    whole: &Spanned<WorkloadTable>,
    generator: Option<&TestProgram<'_>>,
) -> Result<(), Impossible> {
    let WorkloadTable { operations, finals, .. } = whole.get_ref();
    match (generator, operations.first()) {
        (None, None) => {
            let what = "the workload has no operations; add a `[[workload.operation]]`, or a `program` with a generator";
            return Err(refuse(whole, what));
        }
        (Some(program), Some(listed)) => {
            return Err(refuse(
                listed,
                format!("{} generates the operations, so remove these", program.name.get_ref()),
            ));
        }
        _ => check_sources(whole.get_ref())?,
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

/// Refuses a `result-of` that could never be drawn.
fn check_sources(table: &WorkloadTable) -> Result<(), Impossible> {
    if let Some(last) = table.finals.iter().find(|last| !last.get_ref().value.sources().is_empty()) {
        return Err(refuse(last, "a final operation is sent for every key, so it cannot use `result-of`"));
    }
    let mut possible = BTreeSet::new();
    let mut waiting = Vec::from_iter(&table.operations);
    loop {
        let is_possible =
            |operation: &OperationSpec| operation.value.sources().iter().all(|f| possible.contains(f));
        let Some(at) = waiting.iter().position(|operation| is_possible(operation.get_ref())) else { break };
        possible.insert(waiting.remove(at).get_ref().f.name());
    }
    let Some(stuck) = waiting.first() else { return Ok(()) };
    let sources = stuck.get_ref().value.sources();
    let source = sources.iter().find(|f| !possible.contains(*f)).copied().unwrap_or_default();
    let is_listed = table.operations.iter().any(|operation| operation.get_ref().f.name() == source);
    let why = if is_listed {
        "which itself waits for a result"
    } else {
        "which is not an operation of this workload"
    };
    Err(refuse(stuck, format!("`result-of` needs a result of `{source}`, {why}")))
}

/// The model that the campaign names, or that of its `program`.
fn chosen_model(
    table: &WorkloadTable,
    program: Option<&TestProgram<'_>>,
    campaign: &Campaign,
) -> Result<Option<Model>, Impossible> {
    let of_program = program.filter(|program| program.parts.has_model);
    let Some(name) = &table.model else { return Ok(of_program.map(TestProgram::model)) };
    let named =
        is_model_program(name.get_ref()).then(|| TestProgram::named("model", name, campaign)).transpose()?;
    let is_same = named.as_ref().zip(program).is_some_and(|(named, program)| named.path == program.path);
    if let Some(program) = of_program.filter(|_| !is_same) {
        return Err(refuse(
            name,
            format!("model: {} has a model already; remove one of the two", program.name.get_ref()),
        ));
    }
    match named {
        None => model(name, campaign).map(Some),
        Some(named) if !named.parts.has_model => {
            Err(refuse(name, format!("model: {} serves no model", name.get_ref())))
        }
        Some(named) if named.parts.check.is_some() && !is_same => Err(refuse(
            name,
            format!(
                "model: {} also has a live check, which only runs if you name it as the `program`",
                name.get_ref()
            ),
        )),
        Some(named) => Ok(Some(named.model())),
    }
}

/// A built-in model or a table.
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
