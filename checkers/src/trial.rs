//! Helpers shared by the checkers of whole trials: client operations, their outcomes, and their nodes.

use elenchus_core::access::Access;
use elenchus_core::event::{Index, Kind};
use elenchus_core::fault_log;
use elenchus_core::figure;
use elenchus_core::history::{EventRef, History};
use elenchus_core::note::NoteKind;
use elenchus_core::process::{NodeId, Process};
use elenchus_core::sorting::CollectMap;
use elenchus_core::value::Value;
use serde_json::{Map, Value as Json, json};

/// A client operation, without its values.
#[derive(Clone, Copy)]
pub(crate) struct Call<'h> {
    pub invocation: EventRef<'h>,
    pub completion: Option<EventRef<'h>>,
}

impl Call<'_> {
    pub(crate) fn at(history: &History, index: Index) -> Call<'_> {
        Call {
            invocation: history.event_without_value(index),
            completion: history.partner(index).map(|done| history.event_without_value(done)),
        }
    }
}

/// The events of the clients, without their values.
pub(crate) fn client_events(history: &History) -> impl Iterator<Item = EventRef<'_>> {
    let events = (0..history.len() as Index).map(|index| history.event_without_value(index));
    events.filter(|event| !event.process.is_nemesis())
}

/// The client operations that are called after this position.
pub(crate) fn calls_after(history: &History, position: Index) -> impl Iterator<Item = Call<'_>> {
    let is_call =
        |index: &Index| history.kind(*index) == Kind::Invoke && !history.process(*index).is_nemesis();
    (position + 1..history.len() as Index).filter(is_call).map(|index| Call::at(history, index))
}

/// As [`final_phase`], but with the time at which the nodes were ready. Replicas get their time from then on.
pub(crate) fn final_reads(history: &History) -> Option<fault_log::Mark> {
    let (index, began) = final_phase(history)?;
    let ready =
        history.nemesis_events().find(|event| event.index > index && event.f == NoteKind::NodesReady.name());
    Some((index, ready.map_or(began, |event| event.time)))
}

/// Whether a trial tried to store values and never could, although other operations worked. The store may just
/// reject ours, for example for their size. A successful delete says nothing about that.
pub(crate) fn rejects_all_values(history: &History, writes: Option<&[String]>) -> bool {
    let mut has_tried = false;
    let mut has_worked = false;
    for call in history.invocations() {
        let value = history.uncached_value(call);
        let stored = value.as_items().and_then(|items| items.last()).unwrap_or(&value);
        let is_write = Access::of(history.event_without_value(call).f, &value, writes) == Access::Write;
        match (is_write && !stored.is_nil(), ended(history, call) == Kind::Ok) {
            (true, true) => return false,
            (true, false) => has_tried = true,
            (false, is_ok) => has_worked |= is_ok,
        }
    }
    has_tried && has_worked
}

/// How the operation with this call ended; without a completion it is indeterminate.
pub(crate) fn ended(history: &History, call: Index) -> Kind {
    history.partner(call).map_or(Kind::Info, |done| history.kind(done))
}

/// The calls before the final phase, in which every object is read on every node until all answer.
pub(crate) fn working_calls(history: &History) -> impl Iterator<Item = Index> {
    let end = working_until(history);
    history.invocations().take_while(move |call| *call < end)
}

/// The position in the log at which the final phase begins, or its end.
pub(crate) fn working_until(history: &History) -> Index {
    final_phase(history).map_or(history.len() as Index, |(index, _)| index)
}

/// Where and when the final phase begins, if the trial reached it.
pub(crate) fn final_phase(history: &History) -> Option<fault_log::Mark> {
    fault_log::notes(history)
        .into_iter()
        .find(fault_log::Noted::begins_final_phase)
        .map(|note| (note.index, note.time))
}

/// The error of an operation as text.
pub(crate) fn error_text(error: &Value) -> String {
    error.as_text().map_or_else(|| error.to_string(), str::to_owned)
}

/// A whole error for a sentence. A long one is put in backticks, which lets the terminal shorten it.
pub(crate) fn quoted(error: &str) -> String {
    const PLAIN_MAX: usize = 60;
    if error.len() > PLAIN_MAX { format!("`{error}`") } else { error.to_owned() }
}

/// The node of each process: slot `i` uses node `i mod nodes`. A process that ended indeterminate is
/// replaced by one whose number is larger by `concurrency`, in the same slot.
#[derive(Clone, Debug)]
pub(crate) struct Placement {
    pub nodes: Vec<NodeId>,
    pub concurrency: u32,
}

impl Placement {
    /// The index of the node; `None` if no nodes are known.
    pub(crate) fn node_of(&self, process: Process) -> Option<usize> {
        let slot = process.0.checked_rem(self.concurrency)?;
        (slot as usize).checked_rem(self.nodes.len())
    }

    /// How many nodes have a client. With fewer slots than nodes, the last nodes are sent nothing.
    pub(crate) fn reachable(&self) -> usize {
        self.nodes.len().min(self.concurrency as usize)
    }

    /// The names of the nodes that have no client, if there are any.
    pub(crate) fn without_client(&self) -> Option<String> {
        let names: Vec<&str> = self.nodes[self.reachable()..].iter().map(NodeId::as_str).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }
}

/// Sorts intervals and joins those that touch.
pub(crate) fn joined<T: Ord + Copy>(mut intervals: Vec<(T, T)>) -> Vec<(T, T)> {
    intervals.sort_unstable();
    let mut joined: Vec<(T, T)> = Vec::with_capacity(intervals.len());
    for (from, until) in intervals {
        match joined.last_mut() {
            Some(last) if from <= last.1 => last.1 = last.1.max(until),
            _ => joined.push((from, until)),
        }
    }
    joined
}

/// The number of calls with each outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
}

impl Tally {
    pub(crate) fn add(&mut self, ended: Kind) {
        match ended {
            Kind::Ok => self.ok += 1,
            Kind::Fail => self.fail += 1,
            Kind::Invoke | Kind::Info => self.info += 1,
        }
    }

    pub(crate) fn merge(&mut self, other: &Tally) {
        self.ok += other.ok;
        self.fail += other.fail;
        self.info += other.info;
    }

    pub(crate) fn all(&self) -> u64 {
        self.ok + self.fail + self.info
    }

    /// The fraction that was ok; `None` if there were no calls.
    pub(crate) fn ok_fraction(&self) -> Option<f64> {
        (self.all() > 0).then(|| self.ok as f64 / self.all() as f64)
    }

    pub(crate) fn figures(&self) -> Map<String, Json> {
        let pairs = [(figure::OK, self.ok), (figure::FAIL, self.fail), (figure::INFO, self.info)]
            .map(|(figure, count)| (figure.name(), json!(count)));
        pairs.into_iter().map(|(name, figure)| (name.to_owned(), figure)).collect_map()
    }
}

#[cfg(test)]
pub(crate) mod testing {
    //! Small histories of a whole trial.
    use super::*;
    use elenchus_core::event::Event;
    use elenchus_core::time::Time;

    pub fn event(ms: u64, process: Process, kind: Kind, f: &str) -> Event {
        Event {
            time: Time(ms * 1_000_000),
            process,
            kind,
            f: f.into(),
            key: None,
            value: Value::Nil,
            error: None,
            extra: Vec::new(),
        }
    }

    /// One operation from `from` to `to`, in milliseconds.
    pub fn call(process: u32, f: &str, from: u64, to: u64, ended: Kind) -> [Event; 2] {
        let process = Process(process);
        [event(from, process, Kind::Invoke, f), event(to, process, ended, f)]
    }

    /// The history of these events, in the order of their times.
    pub fn history(events: impl IntoIterator<Item = Event>) -> History {
        let mut events: Vec<Event> = events.into_iter().collect();
        events.sort_by_key(|event| event.time);
        History::seal(events).expect("a history")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_successor_of_a_process_uses_the_same_node() {
        let placement = Placement { nodes: NodeId::numbered(3), concurrency: 4 };
        let nodes: Vec<_> = (0..8).map(|p| placement.node_of(Process(p))).collect();
        assert_eq!(nodes, [0, 1, 2, 0, 0, 1, 2, 0].map(Some));
    }

    #[test]
    fn without_nodes_a_process_has_none() {
        assert_eq!(Placement { nodes: vec![], concurrency: 4 }.node_of(Process(1)), None);
        assert_eq!(Placement { nodes: NodeId::numbered(3), concurrency: 0 }.node_of(Process(1)), None);
    }
}
