//! Whether all nodes return the same values once the cluster is healed.
//!
//! A replica that has lost a write for good goes unnoticed where clients may read old values, or where no
//! client happens to read that key on that node. After healing there are no more writes, and every object is
//! read on every node, those with different answers again and again. Replicas that are only late agree soon.
//!
//! An indeterminate write can still take effect late. Two nodes therefore count as diverged only if each has
//! returned its value before and after the other did.

use crate::exhibits::count;
use crate::trial::{Call, Placement, calls_after, final_reads};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::{History, Malformed};
use elenchus_core::process::NodeId;
use elenchus_core::sorting::OrderBy;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long after healing replicas may return different values.
pub const CONVERGENCE_TIME_MAX: Duration = Duration::from_secs(30);

/// Gives `invalid` if nodes returned different values for a key 30 s after healing.
#[derive(Clone, Debug)]
pub struct Convergence {
    placement: Placement,
    reads_transactions: bool,
}

/// The checker's name in verdicts.
pub const NAME: &str = "convergence";
const CLASS: &str = "diverged-replicas";
/// The number of keys that are described; the figures have the number of all.
const KEYS_MAX: usize = 8;
/// The number of missing elements that are named for each node.
const ELEMENTS_MAX: usize = 5;

/// The last answers of one node for one key, all equal.
struct Answers<'h> {
    value: Value,
    first: Call<'h>,
    last: Call<'h>,
}

/// A key with the answers of all nodes, at least two of which contradict each other for good.
struct Diverged<'h> {
    key: Value,
    answers: Vec<(&'h NodeId, Answers<'h>)>,
}

impl Convergence {
    /// A checker for a trial on `nodes` with `concurrency` slots.
    pub fn new(nodes: Vec<NodeId>, concurrency: u32) -> Convergence {
        Convergence { placement: Placement { nodes, concurrency }, reads_transactions: false }
    }

    /// The same checker, which also compares the final reads of the transaction workloads.
    #[must_use]
    pub fn with_transactions(self) -> Convergence {
        Convergence { reads_transactions: true, ..self }
    }

    /// The key and the result of a successful read.
    fn read(&self, history: &History, call: &Call<'_>) -> Option<(Value, Value)> {
        let result = history.uncached_value(call.completion.filter(|done| done.kind == Kind::Ok)?.index);
        match (call.invocation.f, result.as_items()) {
            ("read", _) => Some((call.invocation.key.cloned().unwrap_or(Value::Nil), comparable(&result))),
            ("txn", Some([step])) if self.reads_transactions => match step.as_items()? {
                [f, key, value] if f.as_text() == Some("r") => Some((key.clone(), comparable(value))),
                _ => None,
            },
            _ => None,
        }
    }

    /// Whether nodes have diverged in this history.
    pub fn finds_any(&self, history: &History) -> bool {
        !self.diverged(history).is_empty()
    }

    /// The keys whose final reads differ. A long trial has too many other answers to keep them all.
    fn disputed(&self, history: &History, phase: Index) -> BTreeSet<Value> {
        let (mut first, mut disputed) = (BTreeMap::new(), BTreeSet::new());
        for read in calls_after(history, phase) {
            let Some(answer) = self.read(history, &read) else { continue };
            let first = Call::at(history, *first.entry(answer.0.clone()).or_insert(read.invocation.index));
            if self.read(history, &first).as_ref() != Some(&answer) {
                disputed.insert(answer.0);
            }
        }
        disputed
    }

    fn diverged<'h>(&'h self, history: &'h History) -> Vec<Diverged<'h>> {
        let Some((phase, healed)) = final_reads(history) else { return Vec::new() };
        let mut keys: BTreeMap<Value, BTreeMap<usize, Answers<'h>>> = BTreeMap::new();
        let disputed = self.disputed(history, phase);
        for read in calls_after(history, phase).take_while(|_| !disputed.is_empty()) {
            let Some(node) = self.placement.node_of(read.invocation.process) else { continue };
            let Some((key, value)) = self.read(history, &read).filter(|(key, _)| disputed.contains(key))
            else {
                continue;
            };
            let nodes = keys.entry(key).or_default();
            match nodes.get_mut(&node) {
                Some(answers) if answers.value == value => answers.last = read,
                _ => drop(nodes.insert(node, Answers { value, first: read, last: read })),
            }
        }
        let since = healed + CONVERGENCE_TIME_MAX;
        let diverged = keys.into_iter().filter(|(_, nodes)| is_diverged(nodes, since));
        let named = |(node, answers)| (&self.placement.nodes[node], answers);
        diverged
            .map(|(key, nodes)| Diverged { key, answers: nodes.into_iter().map(named).collect() })
            .collect()
    }
}

/// The elements of a collection in ascending order: replicas may list them in different orders.
fn comparable(value: &Value) -> Value {
    match value.as_items() {
        None => value.clone(),
        Some(items) => {
            let mut items: Vec<Value> = items.to_vec();
            items.sort();
            Value::vector(items)
        }
    }
}

/// Whether two nodes return different values after `since`, each before and after the other.
fn is_diverged(nodes: &BTreeMap<usize, Answers<'_>>, since: Time) -> bool {
    let late: Vec<&Answers<'_>> =
        nodes.values().filter(|answers| answers.last.invocation.time >= since).collect();
    let contradict = |a: &Answers<'_>, b: &Answers<'_>| {
        a.value != b.value
            && a.first.invocation.index < b.last.invocation.index
            && b.first.invocation.index < a.last.invocation.index
    };
    late.iter().enumerate().any(|(i, a)| late[i + 1..].iter().any(|b| contradict(a, b)))
}

impl Diverged<'_> {
    /// `key 4: n1, n3 return 17, n2 returns 12`, or, for collections, `n2 lacks 5`
    fn describe(&self) -> String {
        let values = self.describe_missing().unwrap_or_else(|| self.describe_values());
        if self.key.is_nil() { values } else { format!("key {}: {values}", self.key) }
    }

    /// The elements that some nodes lack, if all answers are collections and differ in their elements.
    fn describe_missing(&self) -> Option<String> {
        let all: Vec<&[Value]> =
            self.answers.iter().map(|(_, answers)| answers.value.as_items()).collect::<Option<_>>()?;
        let union: BTreeSet<&Value> = all.iter().copied().flatten().collect();
        let lacks = |((node, _), items): (&(&NodeId, Answers<'_>), &&[Value])| {
            let present: BTreeSet<&Value> = items.iter().collect();
            let missing: Vec<String> = union.difference(&present).map(ToString::to_string).collect();
            let more = missing.len().saturating_sub(ELEMENTS_MAX);
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            let some = missing.iter().take(ELEMENTS_MAX).map(String::as_str).collect::<Vec<_>>().join(", ");
            (!missing.is_empty()).then(|| format!("{node} lacks {some}{more}"))
        };
        let lacking: Vec<String> = self.answers.iter().zip(&all).filter_map(lacks).collect();
        (!lacking.is_empty()).then(|| format!("{}, which other nodes return", lacking.join(", ")))
    }

    fn describe_values(&self) -> String {
        let mut values: Vec<(&Value, Vec<&str>)> = Vec::new();
        for (node, answers) in &self.answers {
            match values.iter_mut().find(|(value, _)| **value == answers.value) {
                Some((_, nodes)) => nodes.push(node.as_str()),
                None => values.push((&answers.value, vec![node.as_str()])),
            }
        }
        let shown = |(value, nodes): &(&Value, Vec<&str>)| {
            let verb = if nodes.len() == 1 { "returns" } else { "return" };
            format!("{} {verb} `{value}`", nodes.join(", "))
        };
        values.iter().map(shown).collect::<Vec<_>>().join(", ")
    }

    fn anomaly(&self) -> Anomaly {
        let exhibit = |(_, answers): &(&NodeId, Answers<'_>)| {
            let Call { invocation, completion } = answers.last;
            Exhibit {
                call: invocation.index,
                done: completion.map(|done| done.index),
                process: invocation.process.0,
                text: match answers.value.as_items() {
                    Some(items) => format!("read {}", count(items.len(), "element")),
                    None => format!("read {}", answers.value),
                },
                called: invocation.time,
                ended: completion.map(|done| done.time),
                guilty: false,
            }
        };
        let mut operations: Vec<Exhibit> = self.answers.iter().map(exhibit).collect();
        operations.order_by_key(|exhibit| exhibit.call);
        Anomaly {
            class: CLASS.to_owned(),
            key: (!self.key.is_nil()).then(|| self.key.to_string()),
            sentence: format!("30 s after healing, {}", self.describe()),
            operations,
            context: Vec::new(),
        }
    }
}

impl Checker for Convergence {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let diverged = self.diverged(history);
        let Some(first) = diverged.first() else {
            return Ok(Verdict::new(NAME, Validity::Valid, "all nodes converged on the same values"));
        };
        let more = match diverged.len() - 1 {
            0 => String::new(),
            more => format!("; {more} more keys differ"),
        };
        let why = format!("30 s after healing, {}{more}", first.describe());
        let mut verdict =
            Verdict::new(NAME, Validity::Invalid, why).with_figure("keys_diverged", diverged.len());
        verdict.class = Some(CLASS.to_owned());
        verdict.anomalies = diverged.iter().take(KEYS_MAX).map(Diverged::anomaly).collect();
        Ok(verdict)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial::testing::{call, history};
    use elenchus_core::event::Event;
    use elenchus_core::fault_log;
    use elenchus_core::world::Note;

    /// Reads in the final phase, which begins after a second: seconds, node and value.
    fn check(reads: &[(u64, u32, i64)]) -> Verdict {
        check_values(
            &reads.iter().map(|(at, node, value)| (*at, *node, Value::Int(*value))).collect::<Vec<_>>(),
        )
    }

    fn check_values(reads: &[(u64, u32, Value)]) -> Verdict {
        let note = Note { f: "phase", fields: vec![("phase", "final".into())] };
        let phase = fault_log::encode_note(&note).into_event(Time(1_000_000_000));
        let read = |(second, node, value): &(u64, u32, Value)| {
            let at = second * 1_000 + u64::from(*node) * 10;
            let mut events = call(*node, "read", at, at + 5, Kind::Ok);
            events.iter_mut().for_each(|event| event.key = Some(Value::Int(4)));
            events[1].value = value.clone();
            events
        };
        let events: Vec<Event> = reads.iter().flat_map(read).chain([phase]).collect();
        let checker = Convergence::new(NodeId::numbered(3), 3);
        checker.check(&history(events), &Budget::unlimited()).expect("a verdict")
    }

    #[test]
    fn nodes_that_differ_for_good_are_named_with_their_values() {
        let verdict =
            check(&[(2, 0, 17), (2, 1, 12), (2, 2, 17), (31, 0, 17), (31, 1, 12), (31, 2, 17), (32, 0, 17)]);
        let why = "30 s after healing, key 4: n1, n3 return `17`, n2 returns `12`";
        assert_eq!((verdict.validity, verdict.why.as_str()), (Validity::Invalid, why));
        assert_eq!(verdict.class.as_deref(), Some(CLASS));
        assert_eq!(verdict.anomalies[0].operations.len(), 3);
    }

    #[test]
    fn of_collections_only_the_missing_elements_are_named() {
        let set = |items: std::ops::Range<i64>| Value::vector(items.map(Value::Int));
        let verdict =
            check_values(&[(31, 0, set(0..9)), (31, 1, set(2..9)), (31, 2, set(0..2)), (32, 0, set(0..9))]);
        let why = "30 s after healing, key 4: n2 lacks 0, 1, n3 lacks 2, 3, 4, 5, 6 and 2 more, which \
                   other nodes return";
        assert_eq!((verdict.validity, verdict.why.as_str()), (Validity::Invalid, why));
        assert_eq!(verdict.anomalies[0].operations[0].text, "read 7 elements");
    }

    #[test]
    fn the_final_reads_of_transactions_are_compared_on_request() {
        let note = Note { f: "phase", fields: vec![("phase", "final".into())] };
        let read = |(at, node): (u64, u32)| {
            let mut events = call(node, "txn", at, at + 5, Kind::Ok);
            let list = Value::vector((0..=i64::from(node)).map(Value::Int));
            events[1].value = Value::vector([Value::vector([Value::str("r"), Value::Int(4), list])]);
            events
        };
        let reads = [(10, 0), (20, 1), (31_000, 0), (31_010, 1)].into_iter().flat_map(read);
        let history = history(reads.chain([fault_log::encode_note(&note).into_event(Time::ZERO)]));
        let checker = Convergence::new(NodeId::numbered(2), 2);
        assert!(!checker.finds_any(&history));
        let verdict = checker.with_transactions().check(&history, &Budget::unlimited()).expect("a verdict");
        assert_eq!(verdict.why, "30 s after healing, key 4: n1 lacks 1, which other nodes return");
    }

    #[test]
    fn late_replicas_and_late_writes_are_no_violation() {
        assert_eq!(check(&[(2, 0, 17), (2, 1, 12), (3, 1, 17)]).validity, Validity::Valid);
        // The last reads differ, but the value may have changed between them.
        let changed = [(2, 0, 17), (2, 1, 12), (31, 0, 12), (31, 1, 17)];
        assert_eq!(check(&changed).validity, Validity::Valid);
        assert_eq!(check(&[(2, 0, 17), (2, 1, 12), (20, 0, 17), (20, 1, 12)]).validity, Validity::Valid);
    }
}
