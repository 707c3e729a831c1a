//! The defaults that depend on the length of a trial, and on the pace of its workload.

use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::settings::Campaign;
use std::time::Duration;

/// Longer trials compress their traces.
const SHORT_MAX: Duration = Duration::from_secs(300);
/// What the checkers may take for each operation.
const CHECK_TIME: Duration = Duration::from_micros(100);
const CHECK_BYTES: usize = 1 << 10;

/// Adds what only the workload itself can say, and the limits that follow from how much it will request.
pub(super) fn fit_to_workload(registry: &Registry, campaign: &Campaign, mut plan: TrialSpec) -> TrialSpec {
    if let Some(workload) = registry.workload_of(&plan, "") {
        plan.waits = workload.waits();
        plan.writes = workload.writes().map(|writes| writes.into_iter().map(str::to_owned).collect());
    }
    let operations = u32::try_from(plan.requested().unwrap_or(0)).unwrap_or(u32::MAX);
    if campaign.check_timeout.is_none() {
        let scaled = (CHECK_TIME * operations).max(plan.time_limit.0 / 10);
        plan.check_timeout.0 = plan.check_timeout.0.max(Duration::from_secs(scaled.as_secs()));
    }
    if campaign.check_memory.is_none() {
        plan.check_memory.0 =
            plan.check_memory.0.max(CHECK_BYTES.saturating_mul(operations as usize) >> 20 << 20);
    }
    if campaign.compress_traces.is_none() {
        plan.compress_traces = plan.time_limit.0 > SHORT_MAX && plan.has_idle_traces();
    }
    plan
}
