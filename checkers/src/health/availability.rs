//! How many operations succeeded until the final phase: in all, and during each kind of fault.
//!
//! Availability is not checked: a system may be unavailable while it has faults. These are figures; the
//! verdict is `unknown` only if no operation was invoked or none succeeded.

use crate::exhibits::span;
use crate::trial::{Tally, ended, joined, working_calls, working_until};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::{Index, Kind};
use elenchus_core::fault_log;
use elenchus_core::figure;
use elenchus_core::history::{History, Malformed};
use elenchus_core::sorting::CollectMap;
use elenchus_core::time::Time;
use elenchus_core::verdict::{Validity, Verdict};
use serde_json::{Map, Value as Json, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// Figures of availability.
#[derive(Clone, Copy, Debug, Default)]
pub struct Availability;

/// The name of the checker.
pub const NAME: &str = "availability";

impl Availability {
    /// A checker without settings.
    pub fn new() -> Availability {
        Availability
    }
}

impl Checker for Availability {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let faults = Faults::of(history);
        let mut all = Tally::default();
        let mut healthy = Tally::default();
        // For each kind, the intervals that have not ended.
        let mut during: Vec<_> =
            faults.kinds.iter().map(|(kind, all)| (kind, &all[..], Tally::default())).collect();
        for call in working_calls(history) {
            let (ended, mut any) = (ended(history, call), false);
            all.add(ended);
            for (_, intervals, tally) in &mut during {
                while intervals.first().is_some_and(|(_, until)| *until < call) {
                    *intervals = &intervals[1..];
                }
                if intervals.first().is_some_and(|(from, _)| *from <= call) {
                    tally.add(ended);
                    any = true;
                }
            }
            if !any {
                healthy.add(ended);
            }
        }
        let Some(fraction) = all.ok_fraction() else {
            return Ok(Verdict::new(NAME, Validity::Unknown, "no operations were invoked"));
        };
        let during: Map<_, _> =
            during.iter().map(|(kind, _, tally)| ((*kind).to_owned(), figures(tally))).collect_map();
        let (gap, since) = longest_gap(history);
        let why = match all.ok {
            0 => "no operation succeeded".to_owned(),
            _ => format!(
                "{} of {} operations succeeded in the main phase ({:.1}%); the longest gap between \
                 successes was {}",
                all.ok,
                all.all(),
                fraction * 100.0,
                span(gap)
            ),
        };
        let validity = if all.ok == 0 { Validity::Unknown } else { Validity::Valid };
        Ok(Verdict::new(NAME, validity, why)
            .with_figure("ok_fraction", fraction)
            .with(figure::OPERATIONS, all.all())
            .with_figure("without_faults", figures(&healthy))
            .with_figure("during", during)
            .with_figure("longest_gap_ms", gap.as_millis() as u64)
            .with_figure("longest_gap_from_s", since.as_secs_f64()))
    }
}

fn figures(tally: &Tally) -> Json {
    let mut figures = tally.figures();
    figures.insert("ok_fraction".to_owned(), json!(tally.ok_fraction()));
    figures.into()
}

/// For each kind of fault, the intervals of the log in which one was in force, joined and sorted.
struct Faults {
    kinds: BTreeMap<String, Vec<(Index, Index)>>,
}

impl Faults {
    fn of(history: &History) -> Faults {
        let mut kinds: BTreeMap<String, Vec<(Index, Index)>> = BTreeMap::new();
        for span in fault_log::spans(history) {
            let Some((from, _)) = span.from() else { continue };
            let until = span.until().map_or(Index::MAX, |(index, _)| index);
            kinds.entry(span.fault).or_default().push((from, until));
        }
        for intervals in kinds.values_mut() {
            *intervals = joined(std::mem::take(intervals));
        }
        Faults { kinds }
    }
}

/// The longest time without a successful operation, between the first and the last event of any client, and
/// its start.
fn longest_gap(history: &History) -> (Duration, Time) {
    let end = working_until(history);
    let mut clients = (0..end).filter(|index| !history.process(*index).is_nemesis());
    let Some(first) = clients.next().map(|index| history.time(index)) else {
        return (Duration::ZERO, Time::ZERO);
    };
    let (mut since, mut longest, last) = (first, (0, first), clients.next_back());
    for index in clients.filter(|index| history.kind(*index) == Kind::Ok).chain(last) {
        let gap = history.time(index).0.saturating_sub(since.0);
        if gap > longest.0 {
            longest = (gap, since);
        }
        since = history.time(index);
    }
    (Duration::from_nanos(longest.0), longest.1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial::testing::{call, history};
    use elenchus_core::event::Event;
    use elenchus_core::fault::{Fault, FaultAction, FaultId, Proof, Target};
    use elenchus_core::fault_log::{Entry, encode_heal, encode_healed, encode_inject, encode_injected};

    fn at(ms: u64, entry: Entry) -> Event {
        entry.into_event(Time(ms * 1_000_000))
    }

    fn check(history: &History) -> Verdict {
        Availability::new().check(history, &Budget::unlimited()).expect("a verdict")
    }

    #[test]
    fn operations_are_counted_by_the_fault_in_force_at_their_call() {
        let proof = Ok(Proof { nodes: vec![], links: vec![], hit: true, text: "gone".into() });
        let kill = Fault::from(FaultAction::Kill { nodes: Target::Primaries });
        let faults = [
            at(10, encode_inject(FaultId(1), &kill)),
            at(11, encode_injected(FaultId(1), "kill", &proof)),
            at(20, encode_heal(FaultId(1), "kill")),
            at(21, encode_healed(FaultId(1), "kill", &proof)),
        ];
        let calls = [
            call(0, "read", 1, 2, Kind::Ok),
            call(0, "read", 12, 13, Kind::Fail),
            call(0, "read", 14, 18, Kind::Ok),
            call(0, "read", 30, 31, Kind::Ok),
        ];
        let verdict = check(&history(calls.into_iter().flatten().chain(faults)));
        assert_eq!(verdict.validity, Validity::Valid);
        let figures = Json::from(verdict.figures);
        assert_eq!(figures["during"]["kill"]["ok"], 1);
        assert_eq!(figures["during"]["kill"]["ok_fraction"], 0.5);
        assert_eq!(figures["without_faults"]["ok"], 2);
        assert_eq!(figures["longest_gap_ms"], 16);
        assert_eq!(figures["ok_fraction"], 0.75);
    }

    #[test]
    fn a_system_that_never_answers_is_unknown() {
        assert_eq!(check(&history(call(0, "read", 1, 2, Kind::Info))).validity, Validity::Unknown);
        assert_eq!(check(&history([])).validity, Validity::Unknown);
    }
}
