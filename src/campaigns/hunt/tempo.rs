//! The rate and the times of a trial, which follow from the calibration.

use super::calibration::Calibration;
use crate::plan::TrialSpec;
use std::time::Duration;

/// Injecting and healing a fault take a good part of a shorter interval.
const INTERVAL_MIN: Duration = Duration::from_millis(200);
/// A trial lasts so many start-ups, and so many failovers, so that most of its time is spent under faults.
const STARTS: u32 = 8;
const FAILOVERS: u32 = 6;
/// A system that is slow to start gets fewer, or a hunt would have too few trials to vary anything.
const STARTS_MIN: u32 = 3;
const STARTS_LENGTH_MAX: Duration = Duration::from_secs(90);
/// The length of a fast trial of a quick system.
const FAST_LENGTH: Duration = Duration::from_secs(20);
/// One run of each scenario of a trial takes at most this long, or so many failovers.
const SCENARIOS_LENGTH: Duration = Duration::from_secs(60);
const SCENARIOS_FAILOVERS: u32 = 12;
/// About one in this many operations is a successful write while a node is down.
const OPERATIONS_PER_WRITE: f64 = 5.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tempo {
    /// Many short faults and few operations, which costs the least CPU time for each fault.
    Fast,
    /// The campaign's own, unless the system is too slow for it. Leases and timeouts need long faults.
    Steady,
}

impl Tempo {
    /// More fast trials inject more faults, but miss the bugs that need a long one or many requests.
    pub const DRAWN: [Tempo; 2] = [Tempo::Steady, Tempo::Fast];

    /// The mean length of the plan's random faults, and of the gaps between them.
    pub fn interval(self, plan: &TrialSpec, measured: &Calibration) -> Duration {
        let own = plan.nemesis_interval.0;
        let failover = plan.failover_time.map_or(own / 2, |time| time.0);
        let restarts = plan.nemesis.iter().any(|kind| kind.definition().ends_processes);
        let recovery = if restarts { failover.max(catch_up(plan, measured)) } else { failover };
        let interval = match self {
            Tempo::Fast => (recovery / 2).max(INTERVAL_MIN).min(own),
            Tempo::Steady => recovery.max(own),
        };
        Duration::from_millis(interval.as_millis() as u64)
    }

    /// How long a trial lasts if all its faults hit.
    pub fn length(self, plan: &TrialSpec, measured: &Calibration) -> Duration {
        let usual = match self {
            Tempo::Fast => plan.time_limit.0.min(FAST_LENGTH),
            Tempo::Steady => plan.time_limit.0,
        };
        let starts = (measured.start_up * STARTS).min(STARTS_LENGTH_MAX.max(measured.start_up * STARTS_MIN));
        let needed = starts.max(measured.failover.unwrap_or_default() * FAILOVERS);
        usual.max(Duration::from_secs(needed.as_secs()))
    }
}

/// How long a restarted node is away. A driver hides that by asking another node, so the start-up is a second estimate.
fn catch_up(plan: &TrialSpec, measured: &Calibration) -> Duration {
    let seen = measured.catch_up.unwrap_or_default();
    let has_driver = plan.cluster.as_ref().is_some_and(|cluster| cluster.client.program().is_some());
    if has_driver { seen.max(measured.start_up / 2) } else { seen }
}

/// About how long one run of each of the plan's scenarios takes.
pub(super) fn scenarios_length(plan: &TrialSpec, measured: &Calibration) -> Duration {
    let per_write = OPERATIONS_PER_WRITE / measured.sustainable(plan.rate);
    let per_write = Duration::try_from_secs_f64(per_write).unwrap_or_default();
    let length = plan.scenarios.as_ref().map(|scenarios| scenarios.length(per_write));
    Duration::from_secs(length.unwrap_or_default().as_secs())
}

pub(super) fn scenarios_length_max(plan: &TrialSpec) -> Duration {
    let failover = plan.failover_time.map_or(Duration::ZERO, |time| time.0);
    plan.time_limit.0.max(SCENARIOS_LENGTH).max(failover * SCENARIOS_FAILOVERS)
}
