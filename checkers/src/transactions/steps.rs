//! Transactions as the checker uses them: numbered keys, and one array with the steps of all.

use elenchus_core::event::{Index, Kind};
use elenchus_core::history::{History, Malformed, PackedStep, StepFunction};
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;
use std::borrow::Cow;
use std::ops::Range;

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Committed,
    /// It may have committed.
    InDoubt,
    /// It certainly did not.
    Aborted,
}

/// One transaction of the history.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transaction {
    /// The position of its invocation in the log.
    pub call: Index,
    /// The position of its completion, or [`NEVER`] if it is indeterminate: it may take effect at any later
    /// time.
    pub done: Index,
    pub process: u32,
    /// Its independent object. Transactions on different objects share neither keys nor an order in time.
    pub object: Option<u32>,
    pub end: End,
    first: u32,
    end_of_steps: u32,
}

/// The position of a completion that is not in the log.
pub(super) const NEVER: Index = Index::MAX;

/// A read or a write of one key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step<'h> {
    pub key: u32,
    /// Whether it appends to a list or writes a register.
    pub is_write: bool,
    /// What it wrote or read; nil for a read whose answer is not known. A list may be longer than what was read: see
    /// [`Transactions::list`].
    pub value: &'h Value,
}

/// The transactions of a history, in the order of their invocations.
pub(super) struct Transactions<'h> {
    pub all: Vec<Transaction>,
    pub steps: Vec<Step<'h>>,
    pub keys: Vec<Key<'h>>,
    /// With lists, the number of elements that each step read.
    lengths: Vec<u32>,
    /// With rows, the position of each step's statement in its transaction. The steps of one statement have no order.
    pub statements: Vec<u32>,
    /// Whether the positions of events show which transaction ended before which began, also between processes.
    pub is_timed: bool,
}

/// An independent object, as a position in [`History::keys`], and a key within it.
pub(super) type Key<'h> = (Option<u32>, &'h Value);

impl End {
    /// How the transaction with this invocation ended, and the event that has its steps. Only the completion of a
    /// committed one has answers; others often have an error there.
    pub fn of(history: &History, call: Index) -> (End, Index) {
        match history.partner(call).map(|done| (history.kind(done), done)) {
            Some((Kind::Ok, done)) => (End::Committed, done),
            Some((Kind::Fail, _)) => (End::Aborted, call),
            _ => (End::InDoubt, call),
        }
    }
}

impl<'h> Transactions<'h> {
    /// None yet, with room for those of a history.
    pub fn empty(history: &History) -> Transactions<'h> {
        Transactions {
            all: Vec::with_capacity(history.len() / 2),
            steps: Vec::with_capacity(history.packed().steps().len()),
            keys: Vec::new(),
            lengths: Vec::new(),
            statements: Vec::new(),
            is_timed: !history.is_untimed(),
        }
    }

    /// Adds a transaction, whose steps are those after the previous one's.
    pub fn push(&mut self, history: &History, call: Index, end: End) {
        self.all.push(Transaction {
            call,
            done: history.partner(call).filter(|_| end != End::InDoubt).unwrap_or(NEVER),
            process: history.process(call).0,
            object: history.key_id(call),
            end,
            first: self.all.last().map_or(0, |last| last.end_of_steps),
            end_of_steps: self.steps.len() as u32,
        });
    }

    /// Decodes the transactions of a history whose writes have this name: `append` or `w`.
    pub fn of(history: &'h History, write: &str) -> Result<Transactions<'h>, Malformed> {
        let mut found = Transactions::empty(history);
        let (packed, has_lists) = (history.packed(), write == APPEND);
        // The others take the general path, which explains what is wrong with them.
        let fits = |step: &PackedStep| match (step.function, packed.value(step)) {
            (StepFunction::Read, (_, Some(_))) => has_lists,
            (StepFunction::Read, (value, None)) => !has_lists || value.is_nil() || value.as_items().is_some(),
            (function, _) => has_lists == (function == StepFunction::Append),
        };
        let mut numbers = KeyNumbers::default();
        // Usually all steps are packed and on one object, and then their keys have numbers already.
        let is_packed = |call: Index| {
            let done = history.partner(call).filter(|done| history.kind(*done) == Kind::Ok);
            history.packed_steps(done.unwrap_or(call)).is_some()
        };
        let is_numbered = history.keys().is_empty()
            && history.invocations().all(is_packed)
            && packed.steps().iter().all(fits);
        if is_numbered {
            found.keys.extend(packed.keys().iter().map(|key| (None, key)));
        }
        for call in history.invocations() {
            let ((end, event), object) = (End::of(history, call), history.key_id(call));
            let mut number = |key: &'h Value| numbers.of(object, key, &mut found.keys);
            let mut add = |is_write: bool, key: u32, (value, length): (&'h Value, Option<u32>)| {
                found.steps.push(Step { key, is_write, value });
                if has_lists {
                    found.lengths.push(length.unwrap_or(value.as_items().unwrap_or_default().len() as u32));
                }
            };
            if let Some(steps) =
                history.packed_steps(event).filter(|steps| is_numbered || steps.iter().all(fits))
            {
                for step in steps {
                    let is_write = step.function != StepFunction::Read;
                    let value =
                        if is_write || end == End::Committed { packed.value(step) } else { (NIL, None) };
                    let key = if is_numbered { step.key } else { number(&packed.keys()[step.key as usize]) };
                    add(is_write, key, value);
                }
            } else {
                let asked = (end == End::Committed).then(|| history.value(call));
                decode(history.value(event), asked, write, |is_write, key, value| {
                    add(is_write, number(key), (value, None))
                })
                .map_err(|what| Malformed { index: event, what })?;
            }
            found.push(history, call, end);
        }
        Ok(found)
    }

    /// The positions of a transaction's steps.
    pub fn range(&self, transaction: u32) -> Range<usize> {
        let Transaction { first, end_of_steps, .. } = self.all[transaction as usize];
        first as usize..end_of_steps as usize
    }

    /// The transaction that a step belongs to.
    pub(crate) fn transaction_of(&self, step: u32) -> u32 {
        self.all.partition_point(|transaction| transaction.end_of_steps <= step) as u32
    }

    /// The steps of a transaction.
    pub(crate) fn steps_of(&self, transaction: u32) -> &[Step<'h>] {
        &self.steps[self.range(transaction)]
    }

    /// Whether a transaction is known to have committed.
    pub fn is_committed(&self, transaction: u32) -> bool {
        self.all[transaction as usize].end == End::Committed
    }

    /// The list that a step read.
    pub fn list(&self, step: u32) -> &'h [Value] {
        let items = self.steps[step as usize].value.as_items().unwrap_or_default();
        self.lengths.get(step as usize).map_or(items, |length| &items[..*length as usize])
    }

    /// What a step wrote or read.
    pub fn value(&self, step: u32) -> Cow<'h, Value> {
        let (value, list) = (self.steps[step as usize].value, self.list(step));
        match value.as_items() {
            Some(items) if items.len() > list.len() => Cow::Owned(Value::Vector(list.into())),
            _ => Cow::Borrowed(value),
        }
    }

    /// Whether a read has the value of a write, before so many writes of its own transaction to the key.
    pub fn returns(&self, read: usize, own_writes: usize, write: usize) -> bool {
        let seen = match self.lengths.is_empty() {
            true => (own_writes == 0).then_some(self.steps[read].value),
            false => self.list(read as u32).iter().nth_back(own_writes),
        };
        seen == Some(self.steps[write].value)
    }

    /// Whether the transaction of a write wrote nothing else to the key after it.
    pub(crate) fn is_last_write(&self, write: u32, transaction: u32) -> bool {
        let key = self.steps[write as usize].key;
        let later = &self.steps[write as usize + 1..self.range(transaction).end];
        !later.iter().any(|other| other.is_write && other.key == key)
    }
}

/// The steps of a history in the order of their keys.
pub(super) struct ByKey {
    /// Where the steps of each key begin.
    offsets: Vec<u32>,
    /// The steps and their transactions, in the order of the log within a key.
    pub steps: Vec<(u32, u32)>,
}

impl ByKey {
    pub fn of(all: &Transactions<'_>) -> ByKey {
        let mut offsets = vec![0u32; all.keys.len() + 2];
        for step in &all.steps {
            offsets[step.key as usize + 2] += 1;
        }
        for key in 2..offsets.len() {
            offsets[key] += offsets[key - 1];
        }
        let mut steps = vec![(0, 0); all.steps.len()];
        for transaction in 0..all.all.len() as u32 {
            for step in all.range(transaction) {
                let at = &mut offsets[all.steps[step].key as usize + 1];
                steps[*at as usize] = (step as u32, transaction);
                *at += 1;
            }
        }
        offsets.pop();
        ByKey { offsets, steps }
    }

    /// The positions of a key's steps.
    pub fn range(&self, key: u32) -> Range<usize> {
        self.offsets[key as usize] as usize..self.offsets[key as usize + 1] as usize
    }
}

/// `key :x`, or `key :x of object 7` in a history with independent objects.
pub(super) fn key_name(history: &History, (object, key): Key<'_>) -> String {
    match object {
        Some(object) => format!("key {key} of object {}", history.keys()[object as usize]),
        None => format!("key {key}"),
    }
}

/// The function of a step that appends to a list.
pub(super) const APPEND: &str = "append";

/// The function of a step that writes a register.
pub(super) const WRITE: &str = "w";

pub(super) const NIL: &Value = &Value::Nil;

/// Calls `add` with the parts of each step of an event. `asked` is the value of the invocation, if the event has answers.
fn decode<'h>(
    value: &'h Value,
    asked: Option<&Value>,
    write: &str,
    mut add: impl FnMut(bool, &'h Value, &'h Value),
) -> Result<(), String> {
    let items = value.as_items().ok_or_else(|| not_steps(value))?;
    if let Some(asked) = asked.filter(|asked| !answers(asked.as_items().unwrap_or_default(), items)) {
        return Err(format!("expected the invocation's steps, {asked}, with their results"));
    }
    for item in items {
        let (is_write, key, value) = step(item, write)?;
        let is_short = matches!(item.as_items(), Some([_, _]));
        if is_write && is_short {
            return Err(format!("expected a value to write, found {item}"));
        }
        // A forgotten answer would count as a read of the initial value.
        if is_short && asked.is_some() {
            return Err(format!("expected the result of this read, found {item}"));
        }
        if !is_write && write == APPEND && !value.is_nil() && value.as_items().is_none() {
            return Err(format!("expected a list as the result of a read, found {value}"));
        }
        add(is_write, key, value);
    }
    Ok(())
}

/// The parts of `[:r key value]` or `[:append key value]`: whether it writes, its key and its value.
fn step<'h>(item: &'h Value, write: &str) -> Result<(bool, &'h Value, &'h Value), String> {
    let (f, key, value) = match item.as_items() {
        Some([f, key]) => (f, key, NIL),
        Some([f, key, value]) => (f, key, value),
        _ => return Err(format!("expected [:r key value] or [:{write} key value], found {item}")),
    };
    match f.as_text() {
        Some("r" | "read") => Ok((false, key, value)),
        Some(name) if name == write || (write == WRITE && name == "write") => Ok((true, key, value)),
        _ => Err(format!("expected `r` or `{write}` as the function of a step, found {f}")),
    }
}

/// Whether these are the steps of the invocation, in which only reads may have another value.
pub(super) fn answers(asked: &[Value], answered: &[Value]) -> bool {
    let is_same = |(asked, answered): (&Value, &Value)| match (asked.as_items(), answered.as_items()) {
        (Some([f, key, value @ ..]), Some([g, other, answer @ ..])) => {
            let is_read = matches!(f.as_text(), Some("r" | "read" | "rp")) && value.len() <= 1;
            // Jepsen's clients complete `[:delete k]` as `[:delete k nil]`.
            let is_padded = f.as_text() == Some("delete") && value.iter().chain(answer).all(Value::is_nil);
            f == g && key == other && (value == answer || is_read || is_padded)
        }
        // The error of such a step is that of its reader.
        _ => true,
    };
    asked.len() == answered.len() && asked.iter().zip(answered).all(is_same)
}

pub(super) fn not_steps(value: &Value) -> String {
    format!("expected the steps of a transaction, such as [[:r x nil]], found {value}")
}

/// The numbers of keys. Small integers, as most histories have them, need no hash.
#[derive(Default)]
pub(super) struct KeyNumbers<'h> {
    small: Vec<u32>,
    others: FxHashMap<Key<'h>, u32>,
}

impl<'h> KeyNumbers<'h> {
    pub fn of(&mut self, object: Option<u32>, key: &'h Value, keys: &mut Vec<Key<'h>>) -> u32 {
        /// Other keys go into the map.
        const SMALL_MAX: usize = 1 << 22;
        const NEW: u32 = u32::MAX;
        let mut add = || {
            keys.push((object, key));
            keys.len() as u32 - 1
        };
        let small =
            key.as_int().and_then(|n| usize::try_from(n).ok()).filter(|n| *n < SMALL_MAX && object.is_none());
        let Some(n) = small else { return *self.others.entry((object, key)).or_insert_with(add) };
        if n >= self.small.len() {
            self.small.resize((n + 1).next_power_of_two(), NEW);
        }
        if self.small[n] == NEW {
            self.small[n] = add();
        }
        self.small[n]
    }
}
