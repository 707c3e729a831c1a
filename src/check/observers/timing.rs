//! How fast the system was in a live trial. A hunt fits its next trials to that.

use crate::plan::TrialSpec;
use elenchus_core::event::{Index, Kind};
use elenchus_core::fault_log::{self, Noted, Span};
use elenchus_core::fault_traits::{self, Trait};
use elenchus_core::figure::Figure;
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// A figure of the verdict `faults`.
pub(crate) const TIMING: Figure<Timing> = Figure::new("timing");

/// Only so many operations are measured, which bounds the memory in a long trial.
const OPERATIONS_MAX: usize = 200_000;

/// The measurements of one trial. Times are medians.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Timing {
    /// Until the first operation.
    pub start_up_ms: u64,
    /// From a fault until another node leads, by kind of fault.
    pub failover_ms: BTreeMap<String, u64>,
    /// From the restart of a node until it answers.
    pub catch_up_ms: Option<u64>,
    /// The answers per second in the better seconds, which faults did not disturb.
    pub rate: u64,
    /// Whether that is far below the requested rate.
    pub is_saturated: bool,
}

/// Measures the history of a plan.
pub(super) struct Stopwatch {
    /// The node of each slot.
    nodes: Vec<NodeId>,
    requested_rate: Option<u64>,
}

/// A success or a refusal in the main phase.
struct Answer<'s> {
    node: &'s NodeId,
    time: Time,
}

impl Stopwatch {
    pub fn of(plan: &TrialSpec) -> Option<Stopwatch> {
        let nodes = plan.client_nodes().into_iter().cycle().take(plan.concurrency as usize).collect();
        let requested_rate = plan.requested_in(Duration::from_secs(1));
        (!plan.testbed().can().virtual_time).then_some(Stopwatch { nodes, requested_rate })
    }

    pub fn measure(&self, history: &History) -> Timing {
        let notes = fault_log::notes(history);
        let answers = self.answers(history, final_phase(&notes).map_or(Index::MAX, |note| note.index));
        let mut faults = fault_log::spans(history);
        faults.retain(|fault| fault.hit() && Trait::Abrupt.is_of(&fault.fault));
        let leaders = Vec::from_iter(notes.iter().filter(|note| note.is(NoteKind::Leader)));
        let failover_ms = match leaders.is_empty() {
            true => by_kind(&faults, |fault| outage(fault, &answers), |all| all.into_iter().max()),
            false => by_kind(
                &faults,
                |fault| failover(fault, &leaders).filter(|time| is_alone(fault, *time, &faults)),
                low_median,
            ),
        };
        let restarts = faults.iter().filter(|fault| fault_traits::kills(&fault.fault));
        let rate = good_rate(&answers);
        Timing {
            start_up_ms: millis(first_call(history).since(Time::ZERO)),
            failover_ms,
            catch_up_ms: low_median(
                restarts.filter_map(|fault| catch_up(fault, &answers)).map(millis).collect(),
            ),
            rate,
            is_saturated: rate > 0 && self.requested_rate.is_some_and(|requested| 2 * rate < requested),
        }
    }

    /// In the order of their times.
    fn answers(&self, history: &History, end: Index) -> Vec<Answer<'_>> {
        let answer = |call: Index| {
            let done = history.event_without_value(history.partner(call)?);
            let node = &self.nodes[(done.process.0 as usize).checked_rem(self.nodes.len())?];
            (done.kind == Kind::Ok || done.is_refusal()).then_some(Answer { node, time: done.time })
        };
        let calls = history.invocations().take_while(|call| *call < end).take(OPERATIONS_MAX);
        let mut answers = Vec::from_iter(calls.filter_map(answer));
        answers.sort_unstable_by_key(|answer| answer.time);
        answers
    }
}

/// How long the main phase lasted; zero if it did not end.
pub(super) fn main_phase(history: &History) -> Duration {
    final_phase(&fault_log::notes(history))
        .map_or(Duration::ZERO, |note| note.time.since(first_call(history)))
}

fn first_call(history: &History) -> Time {
    history.invocations().next().map_or(Time::ZERO, |call| history.time(call))
}

pub(in crate::check) fn final_phase(notes: &[Noted]) -> Option<&Noted> {
    notes.iter().find(|note| note.is(NoteKind::Phase))
}

fn millis(time: Duration) -> u64 {
    time.as_millis() as u64
}

/// Of two in the middle, the smaller: other faults and other trials only ever add time.
pub(crate) fn low_median(mut values: Vec<u64>) -> Option<u64> {
    values.sort_unstable();
    values.get(values.len().checked_sub(1)? / 2).copied()
}

/// Whether no other fault was active in this time after an injection. Together they may have left no majority.
fn is_alone(fault: &Span, time: Duration, faults: &[Span]) -> bool {
    let (from, _) = fault.interval(Time::MAX);
    let mut others =
        faults.iter().filter(|other| other.id != fault.id).map(|other| other.interval(Time::MAX));
    others.all(|(began, ended)| ended <= from || began >= from + time)
}

fn by_kind(
    faults: &[Span],
    measure: impl Fn(&Span) -> Option<Duration>,
    summary: fn(Vec<u64>) -> Option<u64>,
) -> BTreeMap<String, u64> {
    let of_kind = |kind: &str| {
        let times = faults.iter().filter(|fault| fault.fault == kind).filter_map(&measure);
        Some((kind.to_owned(), summary(times.map(millis).collect())?))
    };
    Trait::Abrupt.faults().filter_map(of_kind).collect()
}

/// The time until a leader that this fault affected was replaced, if the fault lasted so long.
fn failover(fault: &Span, leaders: &[&Noted]) -> Option<Duration> {
    let (_, from) = fault.injected?;
    let (_, until) = fault.heal?;
    let (earlier, later) = leaders.split_at(leaders.partition_point(|note| note.time <= from));
    let elected = later.first().filter(|note| note.time <= until)?;
    let new = NodeId::new(elected.field("node")?);
    let mut earlier = earlier.iter().rev().filter_map(|note| note.field("node")).map(NodeId::new);
    let old = earlier.find(|old| old.role() == new.role()).filter(|old| *old != new)?;
    let proof = fault.proof_injected.as_ref()?;
    let mut affected = proof.nodes.iter().chain(proof.links.iter().map(|link| &link.from));
    affected.any(|node| node.node() == old.node()).then(|| elected.time.since(from))
}

/// Without a leader probe: the longest silence that began and ended during the fault.
fn outage(fault: &Span, answers: &[Answer<'_>]) -> Option<Duration> {
    let (_, from) = fault.injected?;
    let (_, until) = fault.heal?;
    let during = since(answers, from).iter().map(|answer| answer.time).take_while(|time| *time <= until);
    let earlier = [from].into_iter().chain(during.clone());
    let longest = earlier.zip(during.clone()).map(|(earlier, later)| later.since(earlier)).max()?;
    // Otherwise the outage outlasted the fault, and only late answers arrived.
    (until.since(during.last()?) < longest).then_some(longest)
}

fn catch_up(fault: &Span, answers: &[Answer<'_>]) -> Option<Duration> {
    let (_, started) = fault.heal?;
    let node = fault.proof_injected.as_ref()?.nodes.first()?.node();
    let first = since(answers, started).iter().find(|answer| *answer.node == node)?;
    Some(first.time.since(started))
}

fn since<'a, 's>(answers: &'a [Answer<'s>], time: Time) -> &'a [Answer<'s>] {
    &answers[answers.partition_point(|answer| answer.time <= time)..]
}

/// The ninth decile of the answers per second; zero if there are too few seconds to tell.
fn good_rate(answers: &[Answer<'_>]) -> u64 {
    let second = |answer: &Answer<'_>| answer.time.since(Time::ZERO).as_secs();
    let mut counts =
        Vec::from_iter(answers.chunk_by(|a, b| second(a) == second(b)).map(|it| it.len() as u64));
    counts.sort_unstable();
    if counts.len() < 3 { 0 } else { counts[counts.len() * 9 / 10] }
}

#[cfg(test)]
mod tests {
    use super::*;

    use elenchus_core::event::Event;
    use elenchus_core::fault::{FaultAction, FaultId, Proof, Target};
    use elenchus_core::process::Process;
    use elenchus_core::value::Value;
    use elenchus_core::world::Note;

    fn at(ms: u64) -> Time {
        Duration::from_millis(ms).into()
    }

    fn kill(id: u32, node: &str, from_ms: u64, until_ms: u64) -> Vec<Event> {
        let id = FaultId(id);
        let proof =
            Ok(Proof { nodes: vec![NodeId::new(node)], links: Vec::new(), hit: true, text: String::new() });
        vec![
            fault_log::encode_inject(id, &FaultAction::Kill { nodes: Target::Primaries }.into())
                .into_event(at(from_ms)),
            fault_log::encode_injected(id, "kill", &proof).into_event(at(from_ms)),
            fault_log::encode_heal(id, "kill").into_event(at(until_ms)),
            fault_log::encode_healed(id, "kill", &proof).into_event(at(until_ms)),
        ]
    }

    fn leader(node: &str, ms: u64) -> Vec<Event> {
        vec![
            fault_log::encode_note(&Note { f: "leader", fields: vec![("node", node.into())] })
                .into_event(at(ms)),
        ]
    }

    /// Two nodes answer ten times per second from 1 s on. Both fall silent at 4 s; n2 returns at 6 s, and n1 at 9 s.
    fn measure(parts: &[Vec<Event>]) -> Timing {
        let mut events = parts.concat();
        for (process, returns) in [(0, 9_000), (1, 6_000)] {
            for ms in (1_000..4_000).chain(returns..12_000).step_by(100) {
                events.extend([Kind::Invoke, Kind::Ok].map(|kind| Event {
                    time: at(ms),
                    process: Process(process),
                    kind,
                    f: "read".into(),
                    key: None,
                    value: Value::Nil,
                    error: None,
                    extra: Vec::new(),
                }));
            }
        }
        events.sort_by_key(|event| event.time);
        Stopwatch { nodes: NodeId::numbered(2), requested_rate: Some(100) }
            .measure(&History::seal(events).unwrap())
    }

    #[test]
    fn a_crash_of_the_leader_gives_all_measurements() {
        let failover_ms = [("kill".into(), 1_500)].into();
        assert_eq!(
            measure(&[leader("n1", 0), kill(0, "n1", 4_000, 8_000), leader("n2", 5_500)]),
            Timing {
                start_up_ms: 1_000,
                failover_ms,
                catch_up_ms: Some(1_000),
                rate: 20,
                is_saturated: true
            }
        );
    }

    #[test]
    fn without_a_leader_probe_the_failover_is_the_outage() {
        assert_eq!(measure(&[kill(0, "n1", 4_000, 8_000)]).failover_ms["kill"], 2_000);
        assert!(measure(&[kill(0, "n1", 3_850, 5_000)]).failover_ms.is_empty());
    }

    #[test]
    fn an_election_with_another_cause_is_not_measured() {
        let overlapping = [kill(0, "n1", 4_000, 8_000), kill(1, "n3", 3_000, 5_000)].concat();
        for faults in [kill(0, "n3", 4_000, 8_000), kill(0, "n1", 4_000, 5_000), overlapping] {
            assert!(measure(&[leader("n1", 0), faults, leader("n2", 5_500)]).failover_ms.is_empty());
        }
    }
}
