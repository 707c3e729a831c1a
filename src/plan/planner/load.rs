//! What the clients of a trial do, and for how long.

use super::placement::Placement;
use super::{Impossible, application, custom, impossible, timing, workload};
use crate::plan::StoredOptions;
use crate::registry::Registry;
use crate::settings::application::Application;
use crate::settings::quantity::Span;
use crate::settings::{Campaign, Consistency};
use elenchus_workloads::WorkloadInfo;
use elenchus_workloads::custom::CustomSpec;
use std::time::Duration;

pub(super) struct Load {
    pub workload: WorkloadInfo,
    /// The workload, if the campaign describes it.
    pub custom: Option<CustomSpec>,
    /// The application, if its command is the workload.
    pub application: Option<Application>,
    pub consistency: Consistency,
    pub options: StoredOptions,
    pub key_prefix: Option<String>,
    pub concurrency: u32,
    pub rate: f64,
    pub timeout: Span,
    pub time_limit: Span,
    pub soft_time_limit: Option<Span>,
    pub final_limit: Span,
}

impl Load {
    pub fn of(
        registry: &Registry,
        campaign: &Campaign,
        placement: &Placement<'_>,
    ) -> Result<Load, Impossible> {
        let application = application::spec(campaign, placement)?;
        let workload = match application {
            Some(_) => elenchus_workloads::command::info(),
            None => workload::chosen(registry, campaign, placement.protocol)?,
        };
        workload::check(campaign, &workload)?;
        let mut values = workload::options(registry, campaign, &workload)?;
        let consistency = workload::consistency(campaign, &workload)?;
        let custom = custom::spec(campaign)?;
        if let Some(spec) = &custom {
            custom::drop_needless_wait(campaign, spec, &consistency, &mut values);
        }
        Ok(Load {
            workload,
            custom,
            consistency,
            final_limit: workload::final_limit(&workload, &values),
            options: StoredOptions::of(values, campaign.transaction_isolation()),
            key_prefix: key_prefix(campaign)?,
            concurrency: if application.is_some() { 1 } else { concurrency(campaign, placement)? },
            application,
            rate: rate(campaign, placement)?,
            timeout: campaign.timeout(),
            time_limit: time_limit(campaign)?,
            soft_time_limit: timing::soft_time_limit(campaign)?,
        })
    }
}

fn time_limit(campaign: &Campaign) -> Result<Span, Impossible> {
    // The long fault of `require-progress` does not fit into the usual default.
    let longer = campaign.require_progress.then_some(Span(Duration::from_secs(30)));
    let limit = campaign.time_limit.or(longer).unwrap_or_else(|| campaign.time_limit());
    if limit.0 < Duration::from_millis(100) {
        return Err(impossible("time-limit", "a trial must last at least 100ms"));
    }
    Ok(limit)
}

fn concurrency(campaign: &Campaign, placement: &Placement<'_>) -> Result<u32, Impossible> {
    let nodes = placement.members().client_nodes().len() as u32;
    let concurrency = campaign.concurrency().of(nodes);
    if concurrency > 10_000 {
        return Err(impossible(
            "concurrency",
            format!("{concurrency} concurrent operations are too many: the maximum is 10000"),
        ));
    }
    Ok(concurrency)
}

fn rate(campaign: &Campaign, placement: &Placement<'_>) -> Result<f64, Impossible> {
    let rate = campaign.rate.unwrap_or(placement.system.rate.min(placement.protocol.rate));
    if rate.is_finite() && (0.0..=10_000_000.0).contains(&rate) {
        Ok(rate)
    } else {
        Err(impossible(
            "rate",
            format!("{rate} is out of range: use up to 10000000 operations per second, or 0 for no limit"),
        ))
    }
}

/// Only on a cluster that others use must the keys be under one prefix by default.
fn key_prefix(campaign: &Campaign) -> Result<Option<String>, Impossible> {
    let Some(prefix) = &campaign.key_prefix else {
        return Ok(campaign.testbed().can().shared.then(|| "elenchus/".into()));
    };
    campaign.testbed().can().key_prefix.map_err(|why| impossible("key-prefix", why))?;
    // Keys become parts of URLs and paths.
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.:/".contains(c);
    let is_path = !prefix.starts_with('/')
        && !prefix.contains("//")
        && !prefix.split('/').any(|part| part == "." || part == "..");
    if prefix.len() > 100 || !prefix.chars().all(is_allowed) || !is_path {
        let what = "use up to 100 letters, digits and `-_.:/`, as in `team/elenchus/`, without a leading `/` or an empty, `.` or `..` part";
        return Err(impossible("key-prefix", what));
    }
    Ok(Some(prefix.clone()))
}
