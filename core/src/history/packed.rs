//! The steps of transactions in a compact form.
//!
//! As values, the steps of an invocation and its completion take nine times the memory that they take here, and every
//! read of a list repeats the earlier ones. The isolation checker reads this form. The value of an event is only
//! created if something asks for it.

use super::documents::Documents;
use super::integer_lists::IntegerLists;
use crate::value::Value;
use rustc_hash::FxHashMap;
use std::ops::Range;
use std::sync::OnceLock;

/// What a step does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepFunction {
    /// `r`
    Read,
    /// `w`
    Write,
    /// `append`
    Append,
}

impl StepFunction {
    /// Its name in a history.
    pub fn name(self) -> &'static str {
        match self {
            StepFunction::Read => "r",
            StepFunction::Write => "w",
            StepFunction::Append => "append",
        }
    }
}

/// A step as it was parsed: `[:r key value]` or `["r", key, value]`.
pub(crate) struct ParsedStep {
    pub function: StepFunction,
    pub is_keyword: bool,
    pub key: Value,
    pub value: Value,
}

impl ParsedStep {
    /// The steps of a value, if [`ParsedStep::join`] gives that value again.
    pub fn split(value: &Value) -> Option<Vec<ParsedStep>> {
        let step = |step: &Value| {
            let Value::Vector(parts) = step else { return None };
            let [f @ (Value::Keyword(name) | Value::Str(name)), key, value] = &**parts else { return None };
            let functions = [StepFunction::Read, StepFunction::Write, StepFunction::Append];
            let function = functions.into_iter().find(|function| function.name() == &**name)?;
            let is_keyword = matches!(f, Value::Keyword(_));
            Some(ParsedStep { function, is_keyword, key: key.clone(), value: value.clone() })
        };
        let Value::Vector(steps) = value else { return None };
        steps.iter().map(step).collect()
    }

    /// The value of an event with these steps.
    pub fn join(steps: impl Iterator<Item = ParsedStep>) -> Value {
        Value::vector(steps.map(|ParsedStep { function, is_keyword, key, value }| {
            let name = if is_keyword { Value::keyword } else { Value::str };
            Value::vector([name(function.name()), key, value])
        }))
    }

    /// Moves the key and the value out.
    pub fn take(&mut self) -> ParsedStep {
        let [key, value] = [&mut self.key, &mut self.value].map(|part| std::mem::replace(part, Value::Nil));
        ParsedStep { key, value, ..*self }
    }
}

/// A step of an invocation, with the result from its completion.
#[derive(Clone, Debug)]
pub struct PackedStep {
    /// A position in [`Packed::keys`].
    pub key: u32,
    /// What it does.
    pub function: StepFunction,
    is_keyword: bool,
    pub(crate) value: StepValue,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum StepValue {
    Own(Value),
    /// The first elements of a list that several reads share.
    Prefix {
        list: u32,
        length: u32,
    },
}

/// The transactions of a history, and its other reads of lists.
#[derive(Clone, Debug, Default)]
pub struct Packed {
    keys: Vec<Value>,
    pub(crate) steps: Vec<PackedStep>,
    /// Where the steps of each transaction end.
    ends: Vec<u32>,
    lists: Vec<Value>,
    /// The value of each transaction's invocation, and that of its completion.
    pub(super) values: Vec<[OnceLock<Box<Value>>; 2]>,
    pub(super) integer_lists: IntegerLists,
    pub(super) documents: Documents,
    /// The result of [`super::History::values`].
    pub(super) all_values: OnceLock<Vec<Value>>,
}

impl Packed {
    /// Whether no event is packed.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.integer_lists.is_empty() && self.documents.is_empty()
    }

    /// The keys of the steps, each once.
    pub fn keys(&self) -> &[Value] {
        &self.keys
    }

    /// The steps of all transactions.
    pub fn steps(&self) -> &[PackedStep] {
        &self.steps
    }

    /// What a step wrote or read. With a length, it read only so many elements of this list.
    #[inline]
    pub fn value<'p>(&'p self, step: &'p PackedStep) -> (&'p Value, Option<u32>) {
        match step.value {
            StepValue::Own(ref value) => (value, None),
            StepValue::Prefix { list, length } => (&self.lists[list as usize], Some(length)),
        }
    }

    pub(super) fn range(&self, transaction: u32) -> Range<usize> {
        let at = transaction as usize;
        at.checked_sub(1).map_or(0, |before| self.ends[before] as usize)..self.ends[at] as usize
    }

    /// Makes a transaction of the steps up to `end`, and returns its number.
    pub(super) fn end_transaction(&mut self, end: u32) -> u32 {
        self.ends.push(end);
        self.values.push(Default::default());
        self.ends.len() as u32 - 1
    }

    pub(super) fn unpack(&self, transaction: u32, is_completion: bool) -> Value {
        let unpack = |step: &PackedStep| {
            let value = match self.value(step) {
                _ if step.function == StepFunction::Read && !is_completion => Value::Nil,
                (list, Some(length)) => {
                    Value::Vector(list.as_items().unwrap_or_default()[..length as usize].into())
                }
                (value, None) => value.clone(),
            };
            let key = self.keys[step.key as usize].clone();
            ParsedStep { function: step.function, is_keyword: step.is_keyword, key, value }
        };
        ParsedStep::join(self.steps[self.range(transaction)].iter().map(unpack))
    }
}

/// Builds a [`Packed`].
#[derive(Default)]
pub(crate) struct Packer {
    /// The numbers of the keys. Most are integers, whose entries take 12 bytes instead of 32, and so stay in the cache.
    integers: FxHashMap<(u32, u32), u32>,
    others: FxHashMap<Value, u32>,
    /// For each key the list that its latest read used.
    latest_lists: Vec<Option<u32>>,
}

impl Packer {
    #[inline(always)]
    pub fn push(&mut self, packed: &mut Packed, ParsedStep { function, is_keyword, key, value }: ParsedStep) {
        let mut add = |key: Value| {
            packed.keys.push(key);
            packed.keys.len() as u32 - 1
        };
        let key = match key {
            Value::Int(n) => {
                *self.integers.entry((n as u32, (n >> 32) as u32)).or_insert_with(|| add(Value::Int(n)))
            }
            key => *self.others.entry(key).or_insert_with_key(|key| add(key.clone())),
        };
        packed.steps.push(PackedStep { key, function, is_keyword, value: StepValue::Own(value) });
    }

    /// Takes the steps of an invocation, unless a read has a result. Returns the number of the transaction.
    pub fn invoke(&mut self, packed: &mut Packed, steps: &mut [ParsedStep]) -> Option<u32> {
        let end = u32::try_from(packed.steps.len() + steps.len()).ok()?;
        steps.iter().all(|step| step.function != StepFunction::Read || step.value.is_nil()).then_some(())?;
        steps.iter_mut().for_each(|step| self.push(packed, step.take()));
        Some(packed.end_transaction(end))
    }

    /// Takes the results of a transaction's reads, unless the completion differs in anything else.
    pub fn complete(&mut self, packed: &mut Packed, transaction: u32, steps: &mut [ParsedStep]) -> bool {
        let range = packed.range(transaction);
        let is_same = |(asked, step): (&PackedStep, &ParsedStep)| {
            (asked.function, asked.is_keyword) == (step.function, step.is_keyword)
                && packed.keys[asked.key as usize] == step.key
                && (step.function == StepFunction::Read || *packed.value(asked).0 == step.value)
        };
        if range.len() != steps.len() || !packed.steps[range.clone()].iter().zip(&*steps).all(is_same) {
            return false;
        }
        for (at, step) in range.zip(steps).filter(|(_, step)| step.function == StepFunction::Read) {
            packed.steps[at].value = self.share(packed, packed.steps[at].key, &mut step.value);
        }
        true
    }

    /// Leaves a list that is not needed in `read`, so that the thread that allocated it also frees it. Otherwise the two
    /// threads would wait for the allocator's lock.
    fn share(&mut self, packed: &mut Packed, key: u32, read: &mut Value) -> StepValue {
        let (items, length) = match &*read {
            Value::Vector(items) if (1..=u32::MAX as usize).contains(&items.len()) => {
                (items, items.len() as u32)
            }
            _ => return StepValue::Own(std::mem::replace(read, Value::Nil)),
        };
        self.latest_lists.resize(packed.keys.len(), None);
        let (lists, latest) = (&mut packed.lists, &mut self.latest_lists[key as usize]);
        if let Some(list) = *latest {
            let known = lists[list as usize].as_items().unwrap_or_default();
            if known.iter().zip(items).all(|(one, other)| one == other) {
                if items.len() > known.len() {
                    std::mem::swap(&mut lists[list as usize], read);
                }
                return StepValue::Prefix { list, length };
            }
        }
        let list = *latest.insert(lists.len() as u32);
        lists.push(std::mem::replace(read, Value::Nil));
        StepValue::Prefix { list, length }
    }
}
