//! A history as the checkers of Maelstrom's workloads, queues and logs see it, and the parts of their verdicts.

use crate::messages::topics::step_table::Steps;
use elenchus_core::event::{Index, Kind};
use elenchus_core::fault_log;
use elenchus_core::history::{EventRef, History};
use elenchus_core::plain::to_json;
use elenchus_core::process::{NodeId, Process};
use elenchus_core::sorting::OrderBy;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The number of anomalies that a verdict describes; the others are counted.
pub(crate) const ANOMALIES_MAX: usize = 8;

/// Which node each process talks to. The default is for histories that do not say.
#[derive(Clone, Debug, Default)]
pub struct Placement {
    nodes: Vec<NodeId>,
    concurrency: u32,
    /// Whether the nodes were written for Maelstrom, whose verdicts they must get.
    pub(crate) has_maelstrom_nodes: bool,
}

impl Placement {
    /// The placement of a trial: slot `i` uses node `i mod nodes`.
    pub fn new(nodes: Vec<NodeId>, concurrency: u32) -> Placement {
        Placement { nodes, concurrency, has_maelstrom_nodes: false }
    }

    /// The node of a process.
    pub fn node(&self, process: Process) -> Option<&NodeId> {
        self.nodes.get(self.number(process)?)
    }

    fn number(&self, process: Process) -> Option<usize> {
        (process.0.checked_rem(self.concurrency)? as usize).checked_rem(self.nodes.len())
    }
}

/// The position at which the final operations begin, if the history has any.
pub fn final_phase(history: &History) -> Option<Index> {
    const QUIET_MIN: Duration = Duration::from_secs(9);
    if let Some(note) = fault_log::notes(history).iter().find(|note| note.begins_final_phase()) {
        return Some(note.index);
    }
    let is_marked = |call: &Index| {
        let mut extra = history.event_without_value(*call).extra.iter();
        extra.any(|(name, value)| {
            ["final?", "seek-to-beginning?"].contains(&&**name) && *value == Value::Bool(true)
        })
    };
    history.invocations().find(is_marked).or_else(|| {
        // Maelstrom does not mark the final reads of every workload, but it waits 10 s before them.
        let calls: Vec<Index> = history.invocations().collect();
        let gaps = calls.windows(2).rev().take_while(|pair| history.event_without_value(pair[1]).f == "read");
        let mut quiet = gaps.filter(|pair| history.time(pair[1]).since(history.time(pair[0])) >= QUIET_MIN);
        quiet.next().map(|pair| pair[1])
    })
}

/// An operation of a client. There may be millions, so it has only the fields of its events that many rules read.
pub(crate) struct Op<'h> {
    pub call: Invocation<'h>,
    pub done: Option<Completion<'h>>,
    /// Whether it was invoked after the nodes had time to converge.
    pub is_final: bool,
    /// Its sends and polls, in Kafka's histories.
    pub steps: Steps<'h>,
    history: &'h History,
}

#[derive(Clone, Copy)]
pub(crate) struct Invocation<'h> {
    pub index: Index,
    pub time: Time,
    pub process: Process,
    pub f: &'h str,
    pub value: &'h Value,
}

#[derive(Clone, Copy)]
pub(crate) struct Completion<'h> {
    pub index: Index,
    pub time: Time,
    pub kind: Kind,
    /// Nil in the workloads with sets: see [`Recorded::contents`].
    pub value: &'h Value,
}

impl<'h> Op<'h> {
    /// Its completion, if it succeeded.
    pub fn ok(&self) -> Option<&Completion<'h>> {
        self.done.as_ref().filter(|done| done.kind == Kind::Ok)
    }

    /// Its invocation with all fields.
    #[inline]
    pub fn invocation(&self) -> EventRef<'h> {
        EventRef { value: self.call.value, ..self.history.event_without_value(self.call.index) }
    }

    /// Its completion with all fields.
    #[inline]
    pub fn completion(&self) -> Option<EventRef<'h>> {
        self.done.map(|done| EventRef { value: done.value, ..self.history.event_without_value(done.index) })
    }

    /// The same, if it succeeded.
    pub fn success(&self) -> Option<EventRef<'h>> {
        self.completion().filter(|done| done.kind == Kind::Ok)
    }

    /// The position of its completion, or else of its invocation.
    pub fn last_index(&self) -> Index {
        self.done.map_or(self.call.index, |done| done.index)
    }

    /// The time of that event.
    pub(crate) fn last_time(&self) -> Time {
        self.done.map_or(self.call.time, |done| done.time)
    }

    pub(crate) fn was_refused(&self) -> bool {
        self.completion().is_some_and(|done| done.is_refusal())
    }

    /// The node that answered, if the client has said so.
    pub fn answered_by(&self) -> Option<&'h str> {
        self.completion()?.answered_by()
    }

    pub fn has_failed(&self) -> bool {
        self.done.is_some_and(|done| done.kind == Kind::Fail)
    }

    /// Why it did not succeed.
    pub fn error(&self) -> Option<String> {
        let error = self.completion()?.error?;
        Some(error.as_text().map_or_else(|| error.to_string(), str::to_owned))
    }
}

/// Whether one operation ended before the other began.
pub(crate) fn precedes(one: &Op<'_>, other: &Op<'_>) -> bool {
    one.done.is_some_and(|done| done.kind != Kind::Info && done.index < other.call.index)
}

/// The operations of a history, whose events `event` reads.
pub(crate) fn operations<'h>(
    history: &'h History,
    event: fn(&'h History, Index) -> EventRef<'h>,
) -> impl Iterator<Item = Op<'h>> {
    let final_phase = final_phase(history).unwrap_or(Index::MAX);
    let invocation = move |index| {
        let EventRef { time, process, f, value, .. } = event(history, index);
        Invocation { index, time, process, f, value }
    };
    let completion = move |index| {
        let EventRef { time, kind, value, .. } = event(history, index);
        Completion { index, time, kind, value }
    };
    history.invocations().map(move |call| Op {
        call: invocation(call),
        done: history.partner(call).map(completion),
        is_final: call >= final_phase,
        steps: Steps::default(),
        history,
    })
}

/// The operations of a history, in the order of their invocations.
pub(crate) struct Recorded<'h> {
    pub ops: Vec<Op<'h>>,
    /// Whether it comes from another harness, and so may pass without the final reads of a trial.
    pub may_end_anywhere: bool,
    history: &'h History,
    placement: &'h Placement,
    describe: Option<fn(&Op<'_>) -> String>,
}

impl<'h> Recorded<'h> {
    /// All operations, which `describe` puts into words.
    pub fn of(
        history: &'h History,
        placement: &'h Placement,
        describe: fn(&Op<'_>) -> String,
    ) -> Recorded<'h> {
        let ops = operations(history, History::event).collect();
        Recorded { ops, may_end_anywhere: false, history, placement, describe: Some(describe) }
    }

    pub fn with(ops: Vec<Op<'h>>, history: &'h History, placement: &'h Placement) -> Recorded<'h> {
        Recorded { ops, may_end_anywhere: false, history, placement, describe: None }
    }

    pub(crate) fn described_by(self, describe: fn(&Op<'_>) -> String) -> Recorded<'h> {
        Recorded { describe: Some(describe), ..self }
    }

    /// The length of the history.
    pub fn events(&self) -> usize {
        self.history.len()
    }

    /// Where the last fault was injected.
    pub fn last_fault(&self) -> Option<Index> {
        fault_log::spans(self.history).iter().filter_map(|span| Some(span.inject?.0)).max()
    }

    pub fn nodes(&self) -> &'h [NodeId] {
        &self.placement.nodes
    }

    /// Those of them that have a client.
    pub fn served_nodes(&self) -> &'h [NodeId] {
        &self.nodes()[..self.nodes().len().min(self.placement.concurrency as usize)]
    }

    /// The position in [`Recorded::nodes`] of the node that served an operation.
    pub fn node_number(&self, op: &Op<'_>) -> Option<usize> {
        self.placement.number(op.call.process)
    }

    /// The elements that a read of a set returned. All reads together may not fit into memory.
    pub fn contents(&self, done: &Completion<'_>) -> Vec<Value> {
        match self.history.uncached_value(done.index).into_owned() {
            Value::Vector(items) | Value::List(items) | Value::Set(items) => items.into(),
            _ => Vec::new(),
        }
    }

    /// The node that served an operation, or else its process.
    pub fn node(&self, op: &Op<'_>) -> String {
        let process = op.call.process;
        self.placement.node(process).map_or_else(|| format!("process {process}"), ToString::to_string)
    }

    /// `on n1`, or else `for process 4`.
    pub fn place(&self, op: &Op<'_>) -> String {
        let preposition = if self.placed(op).is_some() { "on" } else { "for" };
        format!("{preposition} {}", self.node(op))
    }

    /// The node that served an operation, if the history says so.
    pub fn placed(&self, op: &Op<'_>) -> Option<&'h NodeId> {
        self.placement.node(op.call.process)
    }

    pub fn has_maelstrom_nodes(&self) -> bool {
        self.placement.has_maelstrom_nodes
    }

    /// Whether an operation succeeded that is no read.
    pub(crate) fn has_update(&self) -> bool {
        self.ops.iter().any(|op| op.call.f != "read" && op.ok().is_some())
    }

    /// The successful reads, with their completions.
    pub fn reads(&self) -> impl DoubleEndedIterator<Item = (&Op<'h>, &Completion<'h>)> {
        self.ops.iter().filter(|op| op.call.f == "read").filter_map(|op| Some((op, op.ok()?)))
    }

    /// Whether the trial reached its final operations.
    pub fn has_final_phase(&self) -> bool {
        self.ops.last().is_some_and(|op| op.is_final)
    }

    /// The nodes that answered none of their final reads.
    pub fn silent_nodes(&self) -> Vec<String> {
        let finals = || self.ops.iter().filter(|op| op.is_final);
        let answering: Vec<String> =
            finals().filter(|op| op.ok().is_some()).map(|op| self.node(op)).collect();
        distinct(finals().map(|op| self.node(op)).filter(|node| !answering.contains(node)))
    }

    /// An anomaly that the last of these operations shows.
    pub fn anomaly(&self, class: &str, sentence: String, ops: &[&Op<'_>]) -> Anomaly {
        let mut operations: Vec<Exhibit> = ops.iter().map(|op| self.exhibit(op)).collect();
        operations.last_mut().into_iter().for_each(|last| last.guilty = true);
        operations.order_by_key(|exhibit| (exhibit.call, !exhibit.guilty));
        operations.dedup_by_key(|exhibit| exhibit.call);
        Anomaly { class: class.into(), key: None, sentence, operations, context: Vec::new() }
    }

    fn text(&self, op: &Op<'_>) -> String {
        let call = op.call;
        let mut text = call.f.to_owned();
        if !call.value.is_nil() {
            text += &format!(" {}", json(call.value));
        }
        if let Some(node) = self.placement.node(call.process) {
            text += &format!(" on {node}");
        }
        match op.ok().map(|done| self.history.event(done.index)) {
            Some(done) if done.value == call.value => {}
            Some(done) => text += &format!(" → {}", json(done.value)),
            None => text += if op.has_failed() { " failed" } else { " (indeterminate)" },
        }
        text
    }

    fn exhibit(&self, op: &Op<'_>) -> Exhibit {
        let Op { call, done, .. } = op;
        Exhibit {
            call: call.index,
            done: done.filter(|done| done.kind != Kind::Info).map(|done| done.index),
            process: call.process.0,
            text: self.describe.map_or_else(|| self.text(op), |describe| describe(op)),
            called: call.time,
            ended: done.map(|done| done.time),
            guilty: false,
        }
    }
}

/// The names in their order, each once.
pub(crate) fn distinct(names: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut names: Vec<String> = names.into_iter().collect();
    names.sort_by(|one, other| (one.len(), one).cmp(&(other.len(), other)));
    names.dedup();
    names
}

/// `1 read`, `2 reads`.
pub(crate) fn count(n: usize, noun: &str) -> String {
    format!("{n} {noun}{}", if n == 1 { "" } else { "s" })
}

/// `invalid` if there are anomalies, of which there are `total`; otherwise the given result.
pub(crate) fn verdict(
    name: &str,
    mut anomalies: Vec<Anomaly>,
    total: usize,
    otherwise: Result<String, String>,
) -> Verdict {
    // A campaign may accept the classes of the first ones, so every class keeps an example.
    let later = anomalies.split_off(anomalies.len().min(ANOMALIES_MAX));
    let mut classes = BTreeSet::from_iter(anomalies.iter().map(|anomaly| anomaly.class.clone()));
    anomalies.extend(later.into_iter().filter(|anomaly| classes.insert(anomaly.class.clone())));
    let Some(first) = anomalies.first() else {
        return match otherwise {
            Ok(why) => Verdict::new(name, Validity::Valid, why),
            Err(why) => Verdict::new(name, Validity::Unknown, why),
        };
    };
    let more = if total > 1 { format!(" (and {} more)", total - 1) } else { String::new() };
    let why = format!("{}{more}", first.sentence);
    Verdict { class: Some(first.class.clone()), anomalies, ..Verdict::new(name, Validity::Invalid, why) }
}

/// The anomalies so far: the number in each class, and the first examples.
pub(crate) struct Findings<'r, 'h> {
    pub recorded: &'r Recorded<'h>,
    pub counts: BTreeMap<&'static str, usize>,
    examples: Vec<Anomaly>,
    has_lead: bool,
}

impl<'r, 'h> Findings<'r, 'h> {
    const EXAMPLES_PER_CLASS: usize = 2;

    pub fn new(recorded: &'r Recorded<'h>) -> Self {
        Findings { recorded, counts: BTreeMap::new(), examples: Vec::new(), has_lead: false }
    }

    pub fn add(&mut self, class: &'static str, ops: &[&Op<'_>], sentence: impl FnOnce() -> String) {
        self.add_keyed(class, ops, || (None, sentence()));
    }

    /// `describe` returns the key and the sentence.
    pub(crate) fn add_keyed(
        &mut self,
        class: &'static str,
        ops: &[&Op<'_>],
        describe: impl FnOnce() -> (Option<String>, String),
    ) {
        let count = self.counts.entry(class).or_default();
        *count += 1;
        if *count == 1 || *count <= Self::EXAMPLES_PER_CLASS && self.examples.len() < ANOMALIES_MAX {
            let (key, sentence) = describe();
            self.examples.push(Anomaly { key, ..self.recorded.anomaly(class, sentence, ops) });
        }
    }

    /// Adds an anomaly that sums up many messages. It goes first, since most others follow from it.
    pub fn lead(&mut self, class: &'static str, ops: &[&Op<'_>], sentence: String) {
        *self.counts.entry(class).or_default() += 1;
        self.examples.insert(0, self.recorded.anomaly(class, sentence, ops));
        self.has_lead = true;
    }

    /// Moves the examples of these classes to the front, in this order.
    pub fn prefer(&mut self, classes: &[&str]) {
        self.examples.order_by_key(|anomaly| {
            classes.iter().position(|class| *class == anomaly.class).unwrap_or(classes.len())
        });
    }

    pub fn verdict(self, name: &str, otherwise: Result<String, String>) -> Verdict {
        verdict(name, self.examples, if self.has_lead { 1 } else { self.counts.values().sum() }, otherwise)
    }

    /// The verdict with one example of each class, and their counts as a figure.
    pub fn headline(mut self, name: &str, otherwise: Result<String, String>) -> Verdict {
        let mut classes = BTreeSet::new();
        self.examples.retain(|anomaly| classes.insert(anomaly.class.clone()));
        let counts = self.counts.iter().map(|(class, count)| (class.to_string(), *count)).collect();
        self.verdict(name, otherwise).with(elenchus_core::figure::ANOMALIES, counts)
    }
}

/// A value as JSON, shortened for a sentence.
pub(crate) fn json(value: &Value) -> String {
    const CHARS_MAX: usize = 150;
    let text = match value {
        Value::BigInt(digits) => digits.to_string(),
        _ => to_json(value).map_or_else(|_| value.to_string(), |json| json.to_string()),
    };
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
