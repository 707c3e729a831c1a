//! Builds a history, one event at a time, and refuses the first event that cannot be part of one.

use super::column::Column;
use super::packed::{Packer, ParsedStep};
use super::{BLOCK, History, LIST, Malformed, NEMESIS, NONE, PACKED, RARE, Rare};
use super::{DOCUMENT, ParsedDocument, documents};
use crate::event::{Event, Index, Kind};
use crate::process::Process;
use crate::time::Time;
use crate::value::Value;
use rustc_hash::{FxBuildHasher, FxHashMap};
use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;
use std::sync::Arc;

/// Builds a history. Each event is stored in columns at once, so the caller need not keep it.
pub struct HistoryBuilder {
    history: History,
    open: Open,
    name_ids: HashMap<Arc<str>, u16>,
    key_ids: HashMap<Value, u32>,
    recent_keys: RecentIntegers,
    recent_values: RecentIntegers,
    /// Positions in `distinct_rare`, by a part of the hash. Errors and the names of nodes repeat.
    recent_rare: FxHashMap<u16, u32>,
    extra_names: HashSet<Arc<str>>,
    /// Processes that the file names by a text, in the order of their first events.
    named_processes: HashMap<Box<str>, u32>,
    /// The position at which any event is refused.
    refused: Option<Index>,
    packer: Option<Packer>,
    packs_cas: bool,
}

/// An event to be added, with its function by reference.
pub(crate) struct Draft<'a> {
    pub time: Time,
    pub process: Process,
    pub kind: Kind,
    pub f: &'a str,
    pub key: Option<Value>,
    pub value: Value,
    /// The steps of a transaction. If there are any, they replace the value.
    pub steps: &'a mut [ParsedStep],
    pub error: Option<Value>,
    pub extra: Vec<(Arc<str>, Value)>,
}

impl HistoryBuilder {
    /// A builder without events.
    pub fn new() -> HistoryBuilder {
        HistoryBuilder {
            history: History {
                times: Column::new(0),
                processes: Column::new(Process::NEMESIS.0),
                marks: Vec::new(),
                functions: Vec::new(),
                keys: Column::new(NONE),
                values: Column::new(0),
                partners: Column::new(NONE),
                names: Vec::new(),
                distinct_keys: Vec::new(),
                distinct_values: vec![Value::Nil],
                rare: Vec::new(),
                distinct_rare: Vec::new(),
                rare_before: Vec::new(),
                of_nemesis: Vec::new(),
                span: (Time::MAX, Time::ZERO),
                packed: Box::default(),
                is_untimed: false,
                lacks_some_times: false,
                has_late_keys: false,
            },
            open: Open::default(),
            name_ids: HashMap::new(),
            key_ids: HashMap::new(),
            recent_keys: RecentIntegers::default(),
            recent_values: RecentIntegers::default(),
            recent_rare: FxHashMap::default(),
            extra_names: HashSet::new(),
            named_processes: HashMap::new(),
            refused: None,
            packer: None,
            packs_cas: false,
        }
    }

    /// A builder that packs transactions and lists.
    pub(crate) fn packing() -> HistoryBuilder {
        HistoryBuilder { packer: Some(Packer::default()), ..HistoryBuilder::new() }
    }

    /// One that also packs each `cas`. That suits only trials: detecting the model of a file borrows all values.
    pub(crate) fn for_trial() -> HistoryBuilder {
        HistoryBuilder { packs_cas: true, ..HistoryBuilder::packing() }
    }

    /// A builder that refuses the event at this position, so that the error of the reader has its line and
    /// column.
    pub(crate) fn refusing(index: Index) -> HistoryBuilder {
        HistoryBuilder { refused: Some(index), ..HistoryBuilder::new() }
    }

    /// The number of events.
    pub fn len(&self) -> usize {
        self.history.len()
    }

    /// Whether there is no event.
    pub fn is_empty(&self) -> bool {
        self.history.is_empty()
    }

    /// Adds the next event of the log. An error does not change the builder.
    pub fn push(&mut self, event: Event) -> Result<(), Malformed> {
        let Event { time, process, kind, f, key, value, error, extra } = event;
        self.push_draft(Draft { time, process, kind, f: &f, key, value, steps: &mut [], error, extra })
    }

    /// The history so far.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// Drops the result of [`History::values`], which further events make incomplete.
    pub(crate) fn expect_more(&mut self) {
        self.history.packed.all_values.take();
    }

    /// The finished history.
    pub fn seal(self) -> History {
        let mut history = self.history;
        history.marks.shrink_to_fit();
        history.functions.shrink_to_fit();
        history.distinct_keys.shrink_to_fit();
        history.distinct_values.shrink_to_fit();
        history.rare.shrink_to_fit();
        history.packed.all_values.take();
        history.packed.steps.shrink_to_fit();
        history
    }

    #[inline(always)]
    pub(crate) fn push_draft(&mut self, draft: Draft<'_>) -> Result<(), Malformed> {
        let index = self.history.len() as Index;
        let malformed = |what: String| Malformed { index, what };
        if index == NONE {
            return Err(malformed(format!("expected at most {NONE} events")));
        }
        if self.refused == Some(index) {
            return Err(malformed(String::new()));
        }
        let partner = self.partner(&draft).map_err(malformed)?;
        let function = self.function(draft.f, partner).map_err(malformed)?;
        match (draft.process.is_nemesis(), partner) {
            (true, _) => {}
            (false, None) => self.open.insert(draft.process, index),
            (false, Some(call)) => {
                self.open.remove(draft.process);
                self.history.partners.set(call, index);
            }
        }
        let mut mark = draft.kind as u8;
        if draft.process.is_nemesis() {
            mark |= NEMESIS;
            self.history.of_nemesis.push(index);
        }
        if (index as usize).is_multiple_of(BLOCK) {
            self.history.rare_before.push(self.history.rare.len() as u32);
        }
        if draft.error.is_some() || !draft.extra.is_empty() {
            mark |= RARE;
            self.push_rare(index, Rare { error: draft.error, extra: draft.extra.into() });
        }
        let key = self.key(draft.key, partner);
        let value = match draft.steps.is_empty() && !matches!(draft.value, Value::Vector(_) | Value::Map(_)) {
            true => self.value(draft.value, partner),
            false => self.collection(draft.f, draft.value, draft.steps, partner, &mut mark),
        };
        let history = &mut self.history;
        history.span = (history.span.0.min(draft.time), history.span.1.max(draft.time));
        let is_position = draft.time.0 == u64::from(index) && draft.time < history.span.1;
        history.lacks_some_times |= is_position && !draft.process.is_nemesis();
        history.times.push(draft.time.0);
        history.processes.push(draft.process.0);
        history.marks.push(mark);
        history.functions.push(function);
        history.keys.push(key);
        history.values.push(value);
        history.partners.push(partner.unwrap_or(NONE));
        Ok(())
    }

    /// Adds an event whose value is `document`. Kafka's steps are packed without building that value.
    #[inline(never)]
    pub(crate) fn push_document(
        &mut self,
        draft: Draft<'_>,
        document: ParsedDocument<'_>,
    ) -> Result<(), Malformed> {
        let is_packed = self.packer.is_some() && documents::has_kafka_steps(draft.f);
        let number = if is_packed { self.history.packed.documents.push_parsed(document) } else { None };
        let Some(number) = number else {
            return self.push_draft(Draft { value: document.into_value(), ..draft });
        };
        let index = self.history.len() as Index;
        self.push_draft(draft)?;
        // Only the values of clients are packed.
        if !self.history.process(index).is_nemesis() {
            self.history.marks[index as usize] |= DOCUMENT;
            self.history.values.set(index, number);
        }
        Ok(())
    }

    #[inline(never)]
    fn push_rare(&mut self, index: Index, rare: Rare) {
        let all = &mut self.history.distinct_rare;
        let position = self.recent_rare.entry(FxBuildHasher.hash_one(&rare) as u16).or_insert(NONE);
        if all.get(*position as usize) != Some(&rare) {
            *position = all.len() as u32;
            all.push(rare);
        }
        self.history.rare.push((index, *position));
    }

    /// The process with this name, for files that number none. Its number is above those that files usually have.
    pub(crate) fn process_named(&mut self, name: &str) -> Process {
        const FIRST: u32 = 1 << 31;
        if let Some(number) = self.named_processes.get(name) {
            return Process(*number);
        }
        let number = FIRST + self.named_processes.len() as u32;
        self.named_processes.insert(name.into(), number);
        Process(number)
    }

    /// The interned name of an extra field.
    pub(crate) fn extra_name(&mut self, name: &str) -> Arc<str> {
        if let Some(known) = self.extra_names.get(name) {
            return known.clone();
        }
        let new: Arc<str> = name.into();
        self.extra_names.insert(new.clone());
        new
    }

    /// The invocation that a client's event completes; an error if the event is not possible here.
    #[inline(always)]
    fn partner(&self, draft: &Draft<'_>) -> Result<Option<Index>, String> {
        // A message that borrowed from the draft would keep all of it out of the registers.
        let Draft { process, f, .. } = *draft;
        if process.is_nemesis() {
            return Ok(None);
        }
        let call = match (draft.kind, self.open.get(process)) {
            (Kind::Invoke, None) => return Ok(None),
            (Kind::Invoke, Some(call)) => {
                return Err(format!(
                    "process {process} invokes `{f}`, but its `{}` from event {call} has not completed",
                    self.history.name(call)
                ));
            }
            (kind, None) => {
                let kind = kind.name();
                return Err(format!(
                    "process {process} completes `{f}` with `{kind}`, but has no pending invocation"
                ));
            }
            (_, Some(call)) => call,
        };
        let invoked = self.history.name(call);
        if !is_same_name(invoked, f) {
            return Err(format!(
                "process {process} completes `{f}`, but its pending invocation is `{invoked}` from event {call}"
            ));
        }
        let Some(ended) = &draft.key else { return Ok(Some(call)) };
        match self.history.key(call) {
            Some(asked) if asked != ended => Err(format!(
                "process {process} completes `{f}` on key {ended}, but invoked it on key {asked} in event {call}"
            )),
            _ => Ok(Some(call)),
        }
    }

    #[inline(always)]
    fn function(&mut self, f: &str, partner: Option<Index>) -> Result<u16, String> {
        if let Some(call) = partner {
            return Ok(self.history.functions[call as usize]);
        }
        // Most histories have a few functions, which are compared sooner than hashed.
        if let Some(id) = self.history.names.iter().take(8).position(|name| is_same_name(name, f)) {
            return Ok(id as u16);
        }
        if let Some(&id) = self.name_ids.get(f) {
            return Ok(id);
        }
        let id = u16::try_from(self.history.names.len())
            .map_err(|_| format!("too many functions at `{f}`: a history can have at most 65536"))?;
        let name: Arc<str> = f.into();
        self.history.names.push(name.clone());
        self.name_ids.insert(name, id);
        Ok(id)
    }

    #[inline(always)]
    fn key(&mut self, key: Option<Value>, partner: Option<Index>) -> u32 {
        let Some(key) = key else { return NONE };
        if let Some(call) = partner {
            let id = self.history.keys.get(call);
            if id != NONE {
                return id;
            }
        }
        let (ids, count) = (&mut self.key_ids, self.history.len());
        let id = self.recent_keys.position(key, count, &mut self.history.distinct_keys, |key, keys| {
            *ids.entry(key).or_insert_with_key(|key| push(key.clone(), keys))
        });
        // Checkers take the key of an operation from its invocation.
        if let Some(call) = partner {
            self.history.keys.set(call, id);
            self.history.has_late_keys = true;
        }
        id
    }

    /// Stores a vector, a map or the steps of a transaction. If they are packed, the result is their number.
    #[inline(never)]
    fn collection(
        &mut self,
        f: &str,
        value: Value,
        steps: &mut [ParsedStep],
        partner: Option<Index>,
        mark: &mut u8,
    ) -> u32 {
        if let Some(packer) = self.packer.as_mut().filter(|_| *mark & NEMESIS == 0) {
            let mut split = ParsedStep::split(&value).unwrap_or_default();
            let steps = if steps.is_empty() { &mut split[..] } else { &mut *steps };
            let number = match partner {
                _ if steps.is_empty() => None,
                None => packer.invoke(&mut self.history.packed, steps),
                Some(call) => self
                    .history
                    .transaction(call)
                    .filter(|number| packer.complete(&mut self.history.packed, *number, steps)),
            };
            if let Some(number) = number {
                *mark |= PACKED;
                return number;
            }
            let earlier = partner.and_then(|call| self.history.document(call));
            let History { packed, keys, processes, .. } = &mut self.history;
            if steps.is_empty()
                && (documents::is_meant(f, &value) || self.packs_cas && f == "cas")
                && let Some(number) = packed.documents.push(&value, earlier)
            {
                *mark |= DOCUMENT;
                return number;
            }
            if let Some(call) = partner
                && let Some(number) = packed.integer_lists.push(&value, keys.get(call), processes.get(call))
            {
                *mark |= LIST;
                return number;
            }
        }
        match steps.is_empty() {
            true => self.value(value, partner),
            false => self.value(ParsedStep::join(steps.iter_mut().map(ParsedStep::take)), partner),
        }
    }

    /// Most completions of writes repeat the invocation's value, most invocations of reads have none.
    #[inline(always)]
    fn value(&mut self, value: Value, partner: Option<Index>) -> u32 {
        if value.is_nil() {
            return 0;
        }
        let partner = partner.filter(|call| !self.history.is_packed(*call));
        let values = &mut self.history.distinct_values;
        if let Some(call) = partner {
            let id = self.history.values.get(call);
            if values[id as usize] == value {
                return id;
            }
        }
        self.recent_values.position(value, self.history.marks.len(), values, push)
    }
}

/// Names are short: a call of `memcmp` would take longer.
#[inline]
pub(super) fn is_same_name(a: &str, b: &str) -> bool {
    a.len() == b.len() && a.bytes().zip(b.bytes()).all(|(a, b)| a == b)
}

fn push(value: Value, values: &mut Vec<Value>) -> u32 {
    values.push(value);
    (values.len() - 1) as u32
}

/// The positions of recent integers and booleans in a list, by their low bits. A read mostly returns a value that was just written.
#[derive(Default)]
struct RecentIntegers(Vec<u32>);

impl RecentIntegers {
    const SIZE: usize = 1 << 10;

    /// The position of a value in `values`, after so many events: a recent one, or what `otherwise` returns.
    #[inline(always)]
    fn position(
        &mut self,
        value: Value,
        events: usize,
        values: &mut Vec<Value>,
        otherwise: impl FnOnce(Value, &mut Vec<Value>) -> u32,
    ) -> u32 {
        let slot = match value {
            Value::Int(number) if events >= Self::SIZE => number as usize % Self::SIZE,
            Value::Bool(truth) if events >= Self::SIZE => usize::from(truth),
            _ => return otherwise(value, values),
        };
        if self.0.is_empty() {
            self.0 = vec![NONE; Self::SIZE];
        }
        let position = &mut self.0[slot];
        if values.get(*position as usize) != Some(&value) {
            *position = otherwise(value, values);
        }
        *position
    }
}

impl Default for HistoryBuilder {
    fn default() -> HistoryBuilder {
        HistoryBuilder::new()
    }
}

/// The open invocation of each process. Numbers of processes are small in histories of Elenchus, and may be
/// large in others.
#[derive(Default)]
struct Open {
    small: Vec<Index>,
    large: HashMap<u32, Index>,
}

impl Open {
    const SMALL: u32 = 1 << 22;

    fn get(&self, process: Process) -> Option<Index> {
        if process.0 < Open::SMALL {
            return self.small.get(process.0 as usize).copied().filter(|&call| call != NONE);
        }
        self.large.get(&process.0).copied()
    }

    #[inline(always)]
    fn insert(&mut self, process: Process, call: Index) {
        if process.0 >= Open::SMALL {
            self.large.insert(process.0, call);
            return;
        }
        let at = process.0 as usize;
        if at >= self.small.len() {
            self.small.resize(at + 1, NONE);
        }
        self.small[at] = call;
    }

    #[inline(always)]
    fn remove(&mut self, process: Process) {
        if process.0 >= Open::SMALL {
            self.large.remove(&process.0);
        } else if let Some(call) = self.small.get_mut(process.0 as usize) {
            *call = NONE;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::kind_of;
    use super::*;

    #[test]
    fn a_mark_contains_the_kind() {
        for kind in [Kind::Invoke, Kind::Ok, Kind::Fail, Kind::Info] {
            assert_eq!(kind_of(kind as u8), kind);
            assert_eq!(kind_of(kind as u8 | RARE), kind);
        }
    }
}
