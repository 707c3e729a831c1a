//! The steps of operations in a compact form. As values, those of a million transactions take a gigabyte.

use super::syntax::{self, ABORT, COMMIT_OFFSETS, POLL, SEEK, SEND, TXN};
use crate::maelstrom::field;
use crate::messages::items;
use crate::messages::log::rules::{self, Key, messages};
use crate::recorded::{Op, Recorded};
use elenchus_core::history::{EventRef, History, Malformed};
use elenchus_core::value::Value;
use rustc_hash::FxHashSet;
use std::rc::Rc;

/// Offsets with their messages.
pub type Records = [(i64, Value)];

#[derive(PartialEq)]
pub enum Step {
    /// The offset is negative if it is unknown.
    Send {
        key: Rc<Value>,
        message: Value,
        offset: i64,
    },
    Poll,
    /// What the preceding poll returned of one partition.
    Polled {
        key: Rc<Value>,
        records: Box<Records>,
    },
    /// The result of the preceding poll was not recorded.
    Unanswered,
    CommitOffsets,
    Abort,
    Fence,
    /// The preceding fence did not stop the commit.
    Unfenced,
}

/// The steps of each operation.
#[derive(Default)]
pub struct Steps {
    all: Vec<Step>,
    ends: Vec<usize>,
    keys: FxHashSet<Rc<Value>>,
}

impl Steps {
    /// Validates and reads these operations, which need not have their values.
    pub fn of(recorded: &Recorded<'_>, history: &History) -> Result<Steps, Malformed> {
        let mut steps = Steps::default();
        for op in &recorded.ops {
            let asked = history.uncached_value(op.call.index);
            let results = history.uncached_value(op.done.unwrap_or(op.call).index);
            let call = EventRef { value: &asked, ..op.call };
            let done = op.done.map(|done| EventRef { value: &results, ..done });
            syntax::validate(&Op { call, done, ..*op })?;
            steps.add(if syntax::has_steps(call.f) { &asked } else { &Value::Nil }, &results);
        }
        Ok(steps)
    }

    /// Only the successful polls, which is all that the order of Maelstrom's consumers needs.
    pub fn of_polls(ops: &[Op<'_>]) -> Steps {
        let mut steps = Steps::default();
        for op in ops {
            let results = op.ok().filter(|done| done.f == POLL).map_or(&Value::Nil, |done| done.value);
            steps.add(results, results);
        }
        steps
    }

    /// Gives the same operations their steps.
    pub fn attach<'h>(&'h self, ops: &mut [Op<'h>]) {
        let mut start = 0;
        for (op, end) in ops.iter_mut().zip(&self.ends) {
            op.steps = &self.all[start..*end];
            start = *end;
        }
    }

    fn add(&mut self, asked: &Value, results: &Value) {
        let mut results = syntax::all(results).map(|(_, result)| result);
        for step in syntax::all(asked) {
            let result = results.next().unwrap_or_default();
            match step {
                (SEND, [key, message]) => {
                    let key = self.shared(key);
                    let offset = result
                        .last()
                        .filter(|pair| *pair != message)
                        .and_then(|pair| items(pair).first()?.as_int());
                    self.all.push(Step::Send { key, message: message.clone(), offset: offset.unwrap_or(-1) });
                }
                (POLL, _) => self.add_poll(result),
                (COMMIT_OFFSETS, _) => self.all.push(Step::CommitOffsets),
                (ABORT, _) => self.all.push(Step::Abort),
                _ if result == [Value::Bool(false)] => self.all.extend([Step::Fence, Step::Unfenced]),
                _ => self.all.push(Step::Fence),
            }
        }
        self.ends.push(self.all.len());
    }

    fn add_poll(&mut self, result: &[Value]) {
        self.all.push(Step::Poll);
        self.all.extend(result.iter().all(Value::is_nil).then_some(Step::Unanswered));
        for (key, pairs) in syntax::records(result) {
            let key = self.shared(key);
            let mut records = Vec::with_capacity(items(pairs).len());
            records.extend(messages(pairs).map(|(offset, message)| (offset, message.clone())));
            self.all.push(Step::Polled { key, records: records.into() });
        }
    }

    fn shared(&mut self, key: &Value) -> Rc<Value> {
        self.keys.get(key).cloned().unwrap_or_else(|| {
            let key = Rc::new(key.clone());
            self.keys.insert(key.clone());
            key
        })
    }
}

pub fn has(op: &Op<'_>, step: Step) -> bool {
    op.steps.contains(&step)
}

pub fn is_transaction(op: &Op<'_>) -> bool {
    op.call.f == TXN || sends(op).nth(1).is_some()
}

/// Whether its messages must never be visible.
pub fn is_aborted(op: &Op<'_>) -> bool {
    op.has_failed() || op.steps.iter().any(|step| matches!(step, Step::Abort | Step::Fence))
}

pub fn is_committed(op: &Op<'_>) -> bool {
    op.ok().is_some() && !is_aborted(op)
}

#[derive(Clone, Copy)]
pub struct Sent<'h> {
    pub key: Key<'h>,
    pub message: &'h Value,
    /// What the broker answered, whether or not the transaction has committed.
    pub offset: Option<i64>,
}

impl Step {
    pub fn sent(&self) -> Option<Sent<'_>> {
        let Step::Send { key, message, offset } = self else { return None };
        Some(Sent { key: Key::of(key), message, offset: (*offset >= 0).then_some(*offset) })
    }

    pub fn polled(&self) -> Option<(Key<'_>, &Records)> {
        let Step::Polled { key, records } = self else { return None };
        Some((Key::of(key), records))
    }
}

pub fn sends<'h>(op: &Op<'h>) -> impl Iterator<Item = Sent<'h>> + use<'h> {
    op.steps.iter().filter_map(Step::sent)
}

/// What its polls returned. A consumer must return only committed data, even in a transaction that aborts.
pub fn polled<'h>(op: &Op<'h>) -> impl Iterator<Item = (Key<'h>, &'h Records)> + use<'h> {
    op.steps.iter().filter_map(Step::polled)
}

pub fn each(records: &Records) -> impl Iterator<Item = (i64, &Value)> {
    records.iter().map(|(offset, message)| (*offset, message))
}

/// An operation as the rules of logs see it.
pub fn of_logs<'h>(op: &Op<'h>) -> impl Iterator<Item = rules::Step<'h>> + use<'h> {
    let is_committed = is_committed(op);
    let appends = sends(op).map(move |Sent { key, message, offset }| rules::Step::Append {
        key,
        message,
        offset: offset.filter(|_| is_committed),
    });
    appends.chain(polled(op).map(|(key, records)| rules::Step::Poll { key, records }))
}

/// The keys of an `assign`, `subscribe` or `seek`.
pub fn keys(value: &Value) -> impl Iterator<Item = Key<'_>> {
    items(value).iter().map(Key::of)
}

/// Whether an operation moves a consumer to the beginning of its logs.
pub fn rewinds(op: &Op<'_>) -> bool {
    op.call.f == SEEK
        || op
            .call
            .extra
            .iter()
            .any(|(name, value)| &**name == "seek-to-beginning?" && *value == Value::Bool(true))
}

/// Whether Jepsen has recorded that the group moved this partition during the operation.
pub fn was_rebalanced(op: &Op<'_>, key: Key<'_>) -> bool {
    let logs = op.done.iter().flat_map(|done| done.extra).filter(|(name, _)| &**name == "rebalance-log");
    logs.flat_map(|(_, events)| items(events))
        .filter_map(|event| field(event, "keys"))
        .flat_map(keys)
        .any(|moved| moved == key)
}
