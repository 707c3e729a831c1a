//! The fault that `require-progress` adds: drawn faults change too often for a stall to show.
//!
//! It comes first, because some faults excuse the rest of a trial. The drawn faults and the scenarios follow it.

use super::fault_plan::FaultPlan;
use super::load::Load;
use super::placement::Placement;
use crate::plan::{ProgressSpec, drawn_time};
use elenchus_core::fault::{Cut, Fault, Shape, Target};
use elenchus_nemeses::{FaultKind, TimedFault};
use elenchus_reference::multi_raft;
use std::time::Duration;

/// When it begins outside the simulator, whose cluster needs some election timeouts to get a leader.
const START: Duration = Duration::from_secs(2);
const START_ELECTIONS: u32 = 3;
/// How long it outlasts the bound at least. It ends as long before the next fault, since its injection takes time.
const MARGIN: Duration = Duration::from_secs(1);
/// How long clients get to send the writes that prove a stall, if there is time.
const OVERDUE: Duration = Duration::from_secs(3);
/// It is chosen from the faults that the seed draws in so many intervals, so that it obeys `[nemesis.KIND]`.
const INTERVALS: u32 = 200;
/// The kinds during which a quorum must answer.
const KINDS: [FaultKind; 3] = [FaultKind::Kill, FaultKind::Pause, FaultKind::Partition];

/// The faults of a plan that requires progress, the long one first. `None` if the plan has no suitable kind of fault or
/// too little time. A swarm trial keeps what its seed chose, and a testbed the faults that it has drawn itself.
pub(super) fn faults(
    placement: &Placement<'_>,
    load: &Load,
    faults: &FaultPlan,
    progress: Option<&ProgressSpec>,
) -> Option<Vec<TimedFault>> {
    let progress = progress.filter(|progress| progress.required)?;
    if faults.of_messages.is_some() || faults.listed.is_some() {
        return None;
    }
    let drawn_kinds = Vec::from_iter(faults.chosen().drawn_kinds().cloned());
    let has_only_scenarios = drawn_kinds.is_empty();
    let fault_time = load.time_limit.0.saturating_sub(faults.quiet.map_or(Duration::ZERO, |quiet| quiet.0));
    let window = if has_only_scenarios { fault_time / 2 } else { drawn_time(&faults.kinds, fault_time) };
    // Every other kind must hit too.
    let others = if drawn_kinds.len() > 1 {
        faults.interval.0.saturating_mul(2).saturating_add(MARGIN)
    } else {
        Duration::ZERO
    };
    let start = faults.simulation.map_or(START, |simulation| {
        Duration::from_millis(simulation.election_ms).saturating_mul(START_ELECTIONS)
    });
    let room = window.checked_sub(start.saturating_add(others))?;
    let lasts = room.min(progress.within.0.saturating_add(load.timeout.0).saturating_add(OVERDUE));
    if lasts < progress.within.0.saturating_add(MARGIN) {
        return None;
    }
    let may_last = |kind: &FaultKind| {
        let longest = faults.options.of(kind).max_duration;
        let is_in_scenario = || faults.chosen().of_scenarios().any(|fault| fault.name() == kind.as_str());
        (faults.kinds.contains(kind) || has_only_scenarios && is_in_scenario())
            && longest.is_none_or(|longest| longest.0 >= lasts)
    };
    let kinds = Vec::from_iter(KINDS.into_iter().filter(may_last));
    let tolerates = placement.tolerates(progress.tolerates).filter(|nodes| *nodes > 0)?;
    let mut candidates = faults.draw(placement, &kinds, faults.interval.0.saturating_mul(INTERVALS));
    candidates.retain(|timed| is_tolerated(placement, &timed.fault, tolerates));
    // A stall is likeliest while a leader must be replaced.
    let chosen = candidates.into_iter().min_by_key(|timed| !timed.fault.is_at_leaders())?;
    let end = start + lasts + MARGIN;
    let mut rest = faults.draw(placement, &drawn_kinds, window.saturating_sub(end));
    rest.iter_mut().for_each(|timed| timed.at_ms += end.as_millis() as u64);
    rest.insert(0, TimedFault::new(start.as_millis() as u64, lasts.as_millis() as u64, chosen.fault));
    Some(rest)
}

/// Whether a fault of [`KINDS`] leaves a quorum that is up and connected.
fn is_tolerated(placement: &Placement<'_>, fault: &Fault, tolerates: usize) -> bool {
    let has_one_leader = placement.protocol.name != multi_raft::PROTOCOL.name;
    let nodes = placement.nodes.len();
    let lost = match (fault.nodes(), fault.partition()) {
        (Some(Target::Nodes(named)), _) => named.len(),
        (Some(Target::Primaries), _) if has_one_leader => 1,
        (_, Some((Shape::One, _))) => 1,
        (_, Some((Shape::Halves, _))) => nodes / 2,
        (_, Some((_, Cut::Primaries { companions }))) if has_one_leader => {
            (companions.len() + 1).min((nodes - 1) / 2).max(1)
        }
        _ => nodes,
    };
    lost <= tolerates
}

#[cfg(test)]
mod tests {
    use crate::plan::CampaignPlan;
    use crate::registry::Registry;
    use crate::settings::Campaign;
    use elenchus_nemeses::TimedFault;

    fn faults(text: &str) -> Vec<TimedFault> {
        let campaign = Campaign::parse(text).unwrap();
        CampaignPlan::of(&Registry::builtin(), &campaign, 5, None).unwrap().trials[0].drawn_faults(false)
    }

    #[test]
    fn one_fault_outlasts_the_bound_alone_if_progress_is_required() {
        for keys in
            ["", "sim = true", "nemesis = 'pause'", "nemesis = 'scenarios'", "protocol = 'multi-raft'"]
        {
            let all = faults(&format!("require-progress = true\ntime-limit = '50s'\n{keys}"));
            let end = all[0].at_ms + all[0].lasts_ms;
            assert!(
                all[0].lasts_ms > 20_000 && all[1..].iter().all(|later| later.at_ms > end),
                "{keys}: {all:?}"
            );
        }
        let all = faults("require-progress = true\ntime-limit = '25s'");
        for kind in ["kill", "pause", "partition", "clock"] {
            assert!(
                all[0].lasts_ms > 15_000 && all.iter().any(|timed| timed.fault.name() == kind),
                "{all:?}"
            );
        }
    }

    #[test]
    fn nothing_changes_without_time_or_a_fault_that_may_last() {
        for keys in [
            "time-limit = '16s'",
            "time-limit = '50s'\nnemesis = 'clock'",
            "time-limit = '50s'\ntolerates = 0",
            "time-limit = '50s'\n[nemesis.kill]\ntargets = ['all']",
            "time-limit = '50s'\n[nemesis.kill]\nmax-duration = '5s'",
        ] {
            assert_eq!(faults(&format!("require-progress = true\n{keys}")), faults(keys), "{keys}");
        }
    }
}
