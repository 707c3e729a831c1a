//! Whether progress is checked, and with which bound.

use super::fault_plan::FaultPlan;
use super::load::Load;
use super::placement::Placement;
use super::{Impossible, impossible};
use crate::plan::ProgressSpec;
use crate::settings::Campaign;
use crate::settings::quantity::Span;
use elenchus_core::random::Seed;
use elenchus_host::kubernetes::DNS_DELAY;
use elenchus_reference::sim::{Latency, Simulation};
use std::time::Duration;

/// The shortest default bound.
const WITHIN_MIN: Duration = Duration::from_secs(10);
/// A node that has fallen behind may need so many steps to catch up before it completes a quorum.
const CATCH_UP_STEPS: u32 = 1_000;
/// A timeout must allow for so many steps, or a correct system could miss it every time.
const STEPS_PER_TIMEOUT: u32 = 10;
/// The time of a step that is assumed outside the simulator.
const LIVE_STEP: Duration = Duration::from_millis(20);
/// The highest rate of lost and late messages, and the most clock drift, in parts per million.
const NOISE_PPM_MAX: u64 = 100_000;

/// The settings of the progress check, if the campaign or the protocol states a tolerance.
pub(super) fn spec(
    campaign: &Campaign,
    placement: &Placement<'_>,
    load: &Load,
    faults: &FaultPlan,
) -> Result<Option<ProgressSpec>, Impossible> {
    if placement.tolerates(campaign.tolerates).is_none() {
        let what = "nothing says which faults this system tolerates; add `--tolerates minority`, or the key \
                    `tolerates`, if a majority of its nodes must keep answering";
        return match (campaign.require_progress, campaign.progress_within) {
            (true, _) => Err(impossible("require-progress", what)),
            (_, Some(_)) => Err(impossible("progress-within", what)),
            _ => Ok(None),
        };
    }
    if campaign.progress_within.is_some_and(|within| within.0.is_zero()) {
        return Err(impossible("progress-within", "must be more than 0s"));
    }
    Ok(Some(ProgressSpec {
        tolerates: campaign.tolerates,
        within: campaign.progress_within.unwrap_or_else(|| bound(campaign, placement, faults)),
        required: campaign.require_progress,
        doubt: doubt(placement, load, faults),
    }))
}

/// The default bound, in whole seconds. Other systems are assumed to have the bundled election timeout.
fn bound(campaign: &Campaign, placement: &Placement<'_>, faults: &FaultPlan) -> Span {
    let election = Duration::from_millis(faults.simulation.unwrap_or_default().election_ms);
    let failover = election.saturating_mul(placement.protocol.failover_timeouts(placement.nodes.len()));
    let catch_up = faults.simulation.map_or(Duration::ZERO, |simulation| step(&simulation) * CATCH_UP_STEPS);
    let bound = failover.max(WITHIN_MIN).saturating_add(catch_up).max(campaign.silence_max().0);
    let bound = if faults.chosen().replace_pods(placement.members()) {
        bound.saturating_add(DNS_DELAY)
    } else {
        bound
    };
    Span(Duration::from_secs(bound.as_secs_f64().ceil() as u64))
}

/// Why a correct system could stall in this trial, whatever its faults are.
fn doubt(placement: &Placement<'_>, load: &Load, faults: &FaultPlan) -> Option<String> {
    if (load.concurrency as usize) < placement.members().client_nodes().len() {
        return Some(
            "some nodes have no client, and one of them may be the leader (raise --concurrency)".into(),
        );
    }
    let Some(simulation) = faults.simulation else {
        let is_short = load.timeout.0 < LIVE_STEP * STEPS_PER_TIMEOUT;
        return is_short.then(|| format!("clients give up after only {} (raise --timeout)", load.timeout));
    };
    let conditions = simulation.conditions;
    let held = Duration::from_millis(conditions.priorities.map_or(0, |priorities| priorities.hold_ms));
    let step = step(&simulation) + slow(conditions.client_latency) + held;
    if step * STEPS_PER_TIMEOUT > load.timeout.0.min(Duration::from_millis(simulation.election_ms)) {
        let delay = step.as_millis();
        return Some(format!("the simulated delays of about {delay} ms are too long for the timeouts"));
    }
    let noise = (conditions.loss_ppm + conditions.late_ppm).max(conditions.drift_ppm);
    (noise > NOISE_PPM_MAX)
        .then(|| "the simulated network or clocks are unreliable even without faults".into())
}

/// The time to send a message and sync it, when both are slow.
fn step(simulation: &Simulation) -> Duration {
    slow(simulation.conditions.latency) + slow(simulation.conditions.sync)
}

/// An estimate of the 90th percentile.
fn slow(latency: Latency) -> Duration {
    let mut rng = Seed(0).rng();
    let mut draws = [(); 100].map(|()| latency.draw(&mut rng));
    Duration::from_nanos(*draws.select_nth_unstable(90).1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{CampaignPlan, TrialSpec};
    use crate::registry::Registry;

    fn plan(text: &str) -> Result<TrialSpec, String> {
        let campaign = Campaign::parse(text).map_err(|error| error.to_string())?;
        let plan = CampaignPlan::of(&Registry::builtin(), &campaign, 1, None);
        plan.map(|mut plan| plan.trials.remove(0)).map_err(|why| why.to_string())
    }

    fn spec(text: &str) -> ProgressSpec {
        plan(text).unwrap().progress.unwrap()
    }

    #[test]
    fn the_campaign_overrides_the_tolerance_of_the_protocol() {
        for (text, tolerates) in [
            ("", 2),
            ("protocol = 'multi-raft'", 1),
            ("protocol = 'multi-raft'\ntolerates = 'minority'", 2),
            ("tolerates = 1", 1),
            ("tolerates = 1\nnodes = 2", 0),
            ("tolerates = 'all-but-one'", 4),
        ] {
            let stored = serde_json::to_string(&plan(text).unwrap()).unwrap();
            let plan: TrialSpec = serde_json::from_str(&stored).unwrap();
            assert_eq!(plan.tolerates(spec(text).tolerates), Some(tolerates), "{text}");
            assert_eq!(plan.progress, Some(spec(text)));
        }
    }

    #[test]
    fn options_that_cannot_work_are_rejected() {
        assert_eq!(plan("system = 'memory'").unwrap().progress, None);
        for (text, expected) in [
            ("system = 'memory'\nrequire-progress = true", "require-progress: nothing says"),
            ("system = 'memory'\nprogress-within = '5s'", "progress-within: nothing says"),
            ("progress-within = '0s'", "progress-within: must be"),
            ("tolerates = 'most'", "found `most`"),
            ("tolerates = -1", "found `-1`"),
        ] {
            assert!(plan(text).unwrap_err().contains(expected), "{text}");
        }
    }

    #[test]
    fn the_bound_grows_with_timeouts_and_delays() {
        let seconds = |text| spec(text).within.0.as_secs();
        assert_eq!(seconds(""), 15);
        assert_eq!(seconds("silence-max = '30s'"), 30);
        assert_eq!(seconds("progress-within = '4s'"), 4);
        assert_eq!(seconds("protocol = 'pbft'"), 39);
        assert!((16..=20).contains(&seconds("sim = true")));
        assert!(seconds("sim = true\nsimulation.election-ms = 20000") > 300);
        assert!(seconds("sim = true\nsimulation.weather.sync.constant.us = 20000") > 35);
    }

    #[test]
    fn settings_that_can_stall_a_correct_system_are_recorded() {
        assert_eq!((spec("").doubt, spec("sim = true").doubt), (None, None));
        for text in [
            "concurrency = 2",
            "timeout = '10ms'",
            "sim = true\ntimeout = '10ms'",
            "sim = true\npriorities = 3",
            "sim = true\nsimulation.weather.loss-ppm = 500000",
            "sim = true\nsimulation.weather.latency.constant.us = 300000",
        ] {
            assert!(spec(text).doubt.is_some(), "{text}");
        }
    }
}
