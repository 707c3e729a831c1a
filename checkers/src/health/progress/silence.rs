//! When the clients of a quorum waited for an answer to their writes.

use super::Progress;
use super::periods::Period;
use elenchus_core::access::Access;
use elenchus_core::event::{Index, Kind};
use elenchus_core::fault_log::Mark;
use elenchus_core::history::{EventRef, History};
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use elenchus_core::unsent::Unsent;
use std::time::Duration;

/// The fewest unanswered writes that prove a stall.
const WRITES_MIN: usize = 10;
/// How many of them must be overdue. Without this, writes that fail during an ordinary election and a long idle
/// time after it would look like a stall.
const OVERDUE_MIN: usize = 3;

/// The time from the invocation of a write until any write is answered or the period ends.
pub(super) struct Silence {
    /// The invocations of writes in that time; at least one.
    pub writes: Vec<Index>,
    pub until: Mark,
}

/// The writes that the quorum answered in the period, and the silences between them.
pub(super) fn of(history: &History, period: &Period, rules: &Progress) -> (Vec<Index>, Vec<Silence>) {
    let is_of_range = |event: &EventRef<'_>| {
        period.range.is_none() || period.range == rules.ranges.as_ref().and_then(|ranges| ranges.of(event))
    };
    let (mut answered, mut writes, mut silences) = (Vec::new(), Vec::new(), Vec::<Silence>::new());
    let mut end = |writes: &mut Vec<Index>, until: Mark| {
        let Some(&first) = writes.first() else { return };
        // A history has millions of short silences. Only the longest of those matters.
        let is_longest = |last: &Silence| until.1.since(history.time(first)) > last.length(history);
        if writes.len() >= WRITES_MIN || silences.last().is_none_or(is_longest) {
            silences.push(Silence { writes: writes.clone(), until });
        }
        writes.clear();
    };
    for event in (period.from.0..period.until.0).map(|index| history.event_without_value(index)) {
        let is_of_quorum =
            node_of(&event, &rules.slot_nodes).is_some_and(|node| period.clients.contains(node));
        let call = history.partner(event.index).map_or(event.index, |other| other.min(event.index));
        let is_write =
            || Access::of(event.f, &history.uncached_value(call), rules.writes.as_deref()) == Access::Write;
        if !is_of_quorum || !is_write() || !is_of_range(&event) {
            continue;
        }
        if Unsent::of(history, call) == Some(Unsent::Starting) {
            continue;
        }
        if event.kind == Kind::Invoke {
            writes.push(event.index);
        } else if is_answer(&event) {
            answered.push(event.index);
            end(&mut writes, (event.index, event.time));
        }
    }
    end(&mut writes, period.until);
    (answered, silences)
}

/// The node of the client that an event belongs to.
pub(super) fn node_of<'n>(event: &EventRef<'_>, slot_nodes: &'n [NodeId]) -> Option<&'n NodeId> {
    let slot = (event.process.0 as usize).checked_rem(slot_nodes.len())?;
    (!event.process.is_nemesis()).then(|| &slot_nodes[slot])
}

pub(super) fn is_answer(event: &EventRef<'_>) -> bool {
    event.kind == Kind::Ok || event.is_refusal()
}

impl Silence {
    pub fn from(&self, history: &History) -> Time {
        history.time(self.writes[0])
    }

    pub fn length(&self, history: &History) -> Duration {
        self.until.1.since(self.from(history))
    }

    /// Whether a write failed although it began after the bound had passed, or alone waited for the whole bound.
    pub fn is_overdue(&self, history: &History, call: Index, within: Duration) -> bool {
        let (failed, called) = (self.failure(history, call), history.time(call));
        let waited = failed.map_or(self.until.1, |done| history.time(done)).since(called);
        waited >= within || (failed.is_some() && called.since(self.from(history)) >= within)
    }

    fn failure(&self, history: &History, call: Index) -> Option<Index> {
        history.partner(call).filter(|done| *done < self.until.0)
    }

    /// The writes that prove a stall, if this is one.
    pub fn proof(&self, history: &History, within: Duration) -> Option<Vec<Index>> {
        let (mut proof, mut overdue) = (Vec::new(), 0);
        for &call in &self.writes {
            if self.is_overdue(history, call, within) {
                overdue += 1;
                proof.push(call);
            } else if self.failure(history, call).is_some()
                && proof.len() - overdue < WRITES_MIN - OVERDUE_MIN
            {
                proof.push(call);
            }
            if overdue >= OVERDUE_MIN && proof.len() >= WRITES_MIN {
                return Some(proof);
            }
        }
        None
    }
}
