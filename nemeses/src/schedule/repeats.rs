//! Repeats a kind of fault that has tested nothing so far, and is not planned again.
//!
//! A slow server may still be restarting when the next faults are due, and a pause may fall entirely within a kill of
//! the same node. Without another turn, the trial would be `unknown`.

use super::{FaultSchedule, Planned, RETRY, due};
use crate::{TimedFault, kill, partition, pause, power};
use elenchus_core::fault::FaultId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A cluster counts as down after this long without a write.
const OUTAGE_MIN: Duration = Duration::from_secs(1);
/// Other kinds are left to the plan, which may limit how many nodes they harm for good.
const REPEATABLE: [&str; 4] = [kill::KIND.name, partition::KIND.name, pause::KIND.name, power::KIND.name];

#[derive(Clone, Debug, Default)]
pub(super) struct Repeats {
    /// The kinds that have met a working cluster.
    tested: BTreeSet<String>,
    /// The latest fault of each other kind.
    pending: BTreeMap<String, TimedFault>,
    /// A repeat overlaps no fault, so if it has no effect, another would have none either.
    repeated: BTreeSet<String>,
}

impl Repeats {
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    fn mark_tested(&mut self, kind: &str) {
        self.pending.remove(kind);
        self.tested.insert(kind.to_owned());
    }
}

impl FaultSchedule {
    /// Notes whether the cluster works as this fault begins.
    pub(super) fn note_injection(&mut self, planned: &Planned, elapsed: Duration) {
        let Some(pace) = self.pace.as_ref().filter(|_| !planned.written) else { return };
        let kind = planned.scheduled.fault.name();
        let is_down = pace.last_write.is_some_and(|write| write + OUTAGE_MIN < elapsed);
        if !is_down {
            self.repeats.mark_tested(kind);
        } else if REPEATABLE.contains(&kind) && !self.repeats.tested.contains(kind) {
            self.repeats.pending.insert(kind.to_owned(), planned.scheduled.clone());
        }
    }

    /// Notes that this active fault ends without an effect, so that it does not count as a test of its kind.
    pub(super) fn note_no_effect(&mut self, id: FaultId) {
        let Some(active) = self.active.iter().find(|active| active.id == id) else { return };
        let kind = active.planned.scheduled.fault.name();
        let may_repeat = self.pace.is_some() && !active.planned.written && REPEATABLE.contains(&kind);
        if may_repeat && self.missing.contains(kind) && !self.repeats.repeated.contains(kind) {
            self.repeats.tested.remove(kind);
            self.repeats.pending.insert(kind.to_owned(), active.planned.scheduled.clone());
        }
    }

    /// Plans a repeat now that a write has succeeded. It overlaps no fault, and delays only kinds that are tested.
    pub(super) fn repeat_after_write(&mut self, elapsed: Duration) {
        let Some(pace) = self.pace.as_ref().filter(|_| !self.repeats.is_empty()) else { return };
        for active in &self.active {
            self.repeats.mark_tested(active.planned.scheduled.fault.name());
        }
        let is_needed = |planned: &Planned| {
            let is_tested = self.repeats.tested.contains(planned.scheduled.fault.name());
            planned.written || !is_tested && due(planned) < self.until
        };
        let begin = elapsed + RETRY;
        if begin >= pace.until || !self.active.is_empty() || self.waiting.iter().any(is_needed) {
            return;
        }
        let Some((kind, mut fault)) = self.repeats.pending.pop_first() else { return };
        self.repeats.repeated.insert(kind);
        let length = Duration::from_millis(fault.lasts_ms).min(pace.until - begin);
        fault.at_ms = begin.as_millis() as u64;
        fault.lasts_ms = length.as_millis() as u64;
        self.postpone_to(begin + length + RETRY);
        self.waiting.push_front(Planned::new(&fault, false));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedule::FaultStep;
    use elenchus_core::fault::{Fault, FaultAction, Proof, Target};
    use elenchus_core::generator::{Context, Event, What};
    use elenchus_core::process::{Process, Slot};
    use elenchus_core::time::Time;
    use std::ops::Range;

    /// When faults begin, in tenths of a second. A kill at 10 stops all writes until `recovered`, and pauses follow it.
    fn injections(pauses: &[u64], recovered: u64) -> Vec<u64> {
        injections_with_misses(pauses, recovered, 0..0)
    }

    /// As `injections`, but the faults that begin within `misses` have no effect.
    fn injections_with_misses(pauses: &[u64], recovered: u64, misses: Range<u64>) -> Vec<u64> {
        let timed = |tick: u64, fault: Fault| TimedFault::new(tick * 100, 1_000, fault);
        let mut plan = vec![timed(10, FaultAction::Kill { nodes: Target::Primaries }.into())];
        plan.extend(
            pauses.iter().map(|tick| timed(*tick, FaultAction::Pause { nodes: Target::Primaries }.into())),
        );
        let until = Duration::from_secs(30);
        let mut schedule = FaultSchedule::of(plan, until).paced(until);
        let proof = |hit: bool| Ok(Proof { nodes: vec![], links: vec![], hit, text: String::new() });
        let mut injections = Vec::new();
        for tick in 0..300 {
            let time = Time(tick * 100_000_000);
            let request: What<(), ()> = What::Invoked(());
            schedule.update(&Event { time, slot: Slot(0), process: Process(0), what: request });
            if !(10..recovered).contains(&tick) {
                schedule.acknowledged_write(time);
            }
            let what: What<(), ()> = match schedule.step(time) {
                FaultStep::Inject(id, _) => {
                    injections.push(tick);
                    What::Injected(id, proof(!misses.contains(&tick)))
                }
                FaultStep::Heal(id) => What::Healed(id, proof(!misses.contains(&injections[id.0 as usize]))),
                FaultStep::Done => break,
                _ => continue,
            };
            schedule.update(&Event { time, slot: Context::NEMESIS, process: Process::NEMESIS, what });
        }
        injections
    }

    #[test]
    fn a_kind_that_had_no_effect_on_a_working_cluster_is_repeated_once() {
        assert_eq!(injections_with_misses(&[40], 0, 40..41), [10, 40, 56]);
        assert_eq!(injections_with_misses(&[40], 0, 40..300), [10, 40, 56], "the repeat has none either");
    }

    #[test]
    fn a_fault_without_effect_is_not_repeated_if_another_of_its_kind_hits() {
        assert_eq!(injections_with_misses(&[40, 200], 0, 40..41), [10, 40, 200], "a later one");
        assert_eq!(injections_with_misses(&[40, 200], 0, 200..201), [10, 40, 200], "an earlier one");
    }

    #[test]
    fn a_kind_that_only_met_an_outage_is_repeated_once_the_cluster_works() {
        assert_eq!(injections(&[40], 100), [10, 40, 105]);
    }

    #[test]
    fn no_other_fault_is_repeated() {
        assert_eq!(injections(&[40], 30), [10, 40], "the cluster had recovered");
        assert_eq!(injections(&[40], 45), [10, 40], "it recovered during the pause");
        assert_eq!(injections(&[40, 200], 100), [10, 40, 200], "another pause is planned");
        assert_eq!(injections(&[40], 298), [10, 40], "no time is left");
    }
}
