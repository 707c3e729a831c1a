//! The defaults that depend on the length of a trial.

use crate::plan::TrialSpec;
use crate::settings::Campaign;
use std::time::Duration;

/// Longer trials compress their traces.
const SHORT_MAX: Duration = Duration::from_secs(300);
/// What the checkers may take for each operation.
const CHECK_TIME: Duration = Duration::from_micros(100);
const CHECK_BYTES: usize = 1 << 10;

pub(super) fn scale(campaign: &Campaign, plan: &mut TrialSpec) {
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
}
