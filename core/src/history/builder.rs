//! Builds a history, one event at a time, and refuses the first event that cannot be part of one.

use super::column::Column;
use super::packed::{Packer, ParsedStep};
use super::scalar::{RecentScalars, Scalar};
use super::{BLOCK, History, LIST, Malformed, NEMESIS, NONE, PACKED, RARE, Rare};
use super::{DOCUMENT, ParsedDocument, documents};
use crate::access::Access;
use crate::event::{Event, Index, Kind};
use crate::mapping::{IGNORED_EVENT, MARKER_EVENT, Mapping};
use crate::process::Process;
use crate::time::Time;
use crate::value::Value;
use rustc_hash::{FxBuildHasher, FxHashMap};
use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;
use std::sync::Arc;

/// The functions of built-in models that [`Access::of`] does not know.
const OTHER_OPERATIONS: [&str; 11] =
    ["acquire", "release", "contains", "dequeue", "drain", "peek", "poll", "pop", "take", "top", "txn"];

/// Builds a history. Each event is stored in columns at once, so the caller need not keep it.
pub struct HistoryBuilder {
    history: History,
    open: Open,
    name_ids: HashMap<Arc<str>, u16>,
    key_ids: HashMap<Value, u32>,
    recent_keys: RecentScalars,
    recent_values: RecentScalars,
    /// Positions in `distinct_rare`, by a part of the hash. Errors and the names of nodes repeat.
    recent_rare: FxHashMap<u16, u32>,
    extra_names: HashSet<Arc<str>>,
    /// Processes that the file names by a text, in the order of their first events.
    named_processes: HashMap<Box<str>, u32>,
    /// The position at which any event is refused.
    refused: Option<Index>,
    packer: Option<Packer>,
    packs_cas: bool,
    /// The words of a file from another harness, which may also have markers.
    mapping: Option<Mapping>,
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

/// An event of a client that has no error, no extra field, and only scalars.
#[derive(Clone, Copy)]
pub(crate) struct SimpleDraft<'a> {
    pub time: Time,
    pub process: Process,
    pub kind: Kind,
    pub f: &'a str,
    pub key: Option<Scalar>,
    pub value: Scalar,
}

/// An event as the columns store it.
struct Row {
    time: Time,
    process: Process,
    mark: u8,
    function: u16,
    key: u32,
    value: u32,
    partner: Option<Index>,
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
            recent_keys: RecentScalars::default(),
            recent_values: RecentScalars::default(),
            recent_rare: FxHashMap::default(),
            extra_names: HashSet::new(),
            named_processes: HashMap::new(),
            refused: None,
            packer: None,
            packs_cas: false,
            mapping: None,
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

    /// The same builder for a file from another harness. Markers and ignored operations become notes.
    pub(crate) fn with_mapping(self, mapping: Mapping) -> HistoryBuilder {
        HistoryBuilder { mapping: Some(mapping), ..self }
    }

    pub(crate) fn mapping(&self) -> Option<&Mapping> {
        self.mapping.as_ref()
    }

    /// The nanoseconds in one unit of the file's times.
    pub(crate) fn time_unit(&self) -> u64 {
        self.mapping().map_or(1, Mapping::time_unit)
    }

    /// The kind of event that a type stands for.
    pub(crate) fn kind_named(&self, name: &str) -> Option<Kind> {
        Kind::named(name).or_else(|| self.mapping()?.kind(name))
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
        if self.has_rules() && self.is_ignored(&draft) {
            return self.push_note(IGNORED_EVENT, draft.time, draft.f);
        }
        let partner = match self.partner(&draft) {
            Ok(partner) => partner,
            Err(_) if self.is_marker(&draft) => return self.push_note(MARKER_EVENT, draft.time, draft.f),
            Err(what) => return Err(malformed(what + &self.advice(&draft))),
        };
        let function = self.function(draft.f, partner).map_err(malformed)?;
        let mut mark = draft.kind as u8;
        if draft.process.is_nemesis() {
            mark |= NEMESIS;
            self.history.of_nemesis.push(index);
        }
        self.begin_row(index);
        if draft.error.is_some() || !draft.extra.is_empty() {
            mark |= RARE;
            self.push_rare(index, Rare { error: draft.error, extra: draft.extra.into() });
        }
        let key = self.key(draft.key, partner);
        let value = match draft.steps.is_empty() && !matches!(draft.value, Value::Vector(_) | Value::Map(_)) {
            true => self.value(draft.value, partner),
            false => self.collection(draft.f, draft.value, draft.steps, partner, &mut mark),
        };
        self.end_row(
            index,
            Row { time: draft.time, process: draft.process, mark, function, key, value, partner },
        );
        Ok(())
    }

    /// Does the same as [`HistoryBuilder::push_draft`] for the usual event, in half the time. `None` if the event is
    /// unusual or malformed, and was not added.
    #[inline(always)]
    pub(crate) fn push_simple(&mut self, draft: SimpleDraft<'_>) -> Option<()> {
        let SimpleDraft { time, process, kind, f, key, value } = draft;
        let index = self.history.len() as Index;
        if index == NONE || self.has_rules() {
            return None;
        }
        let partner = self.open.get(process);
        let (function, key) = match (kind, partner) {
            (Kind::Invoke, None) => (self.usual_function(f)?, key.map_or(NONE, |key| self.scalar_key(key))),
            (Kind::Invoke, Some(_)) | (_, None) => return None,
            (_, Some(call)) => {
                let history = &self.history;
                let has_same_key = key.is_none() || history.key(call).and_then(Scalar::of) == key;
                if !has_same_key || !is_same_name(history.name(call), f) {
                    return None;
                }
                (history.name_id(call), if key.is_some() { history.keys.get(call) } else { NONE })
            }
        };
        self.begin_row(index);
        let value = self.scalar_value(value, partner);
        self.end_row(index, Row { time, process, mark: kind as u8, function, key, value, partner });
        Some(())
    }

    /// Whether it may refuse or change an event that is well formed.
    #[inline(always)]
    fn has_rules(&self) -> bool {
        // Every field is named, so that a new one is not overlooked.
        let HistoryBuilder {
            refused,
            mapping,
            history: _,
            open: _,
            name_ids: _,
            key_ids: _,
            recent_keys: _,
            recent_values: _,
            recent_rare: _,
            extra_names: _,
            named_processes: _,
            packer: _,
            packs_cas: _,
        } = self;
        refused.is_some() || mapping.as_ref().is_some_and(|mapping| !mapping.is_empty())
    }

    #[inline(always)]
    fn begin_row(&mut self, index: Index) {
        if (index as usize).is_multiple_of(BLOCK) {
            self.history.rare_before.push(self.history.rare.len() as u32);
        }
    }

    #[inline(always)]
    fn end_row(&mut self, index: Index, Row { time, process, mark, function, key, value, partner }: Row) {
        let history = &mut self.history;
        match (process.is_nemesis(), partner) {
            (true, _) => {}
            (false, None) => self.open.insert(process, index),
            (false, Some(call)) => {
                self.open.remove(process);
                history.partners.set(call, index);
            }
        }
        history.span = (history.span.0.min(time), history.span.1.max(time));
        let is_position = time.0 == u64::from(index) && time < history.span.1;
        history.lacks_some_times |= is_position && !process.is_nemesis();
        history.times.push(time.0);
        history.processes.push(process.0);
        history.marks.push(mark);
        history.functions.push(function);
        history.keys.push(key);
        history.values.push(value);
        history.partners.push(partner.unwrap_or(NONE));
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
    fn is_ignored(&self, draft: &Draft<'_>) -> bool {
        !draft.process.is_nemesis() && self.mapping().is_some_and(|mapping| mapping.ignores(draft.f))
    }

    /// Whether an event that completes nothing only marks a moment, as Jepsen allows.
    #[cold]
    fn is_marker(&self, draft: &Draft<'_>) -> bool {
        let may_be_completion = self.open.get(draft.process).is_some() && self.name_ids.contains_key(draft.f);
        self.mapping.is_some() && draft.kind == Kind::Info && !may_be_completion
    }

    /// How to read a file in which this event cannot be paired, if its function or that of the pending one is new.
    #[cold]
    fn advice(&self, draft: &Draft<'_>) -> String {
        let history = &self.history;
        let pending = self.open.get(draft.process).filter(|_| draft.kind == Kind::Invoke);
        let f = pending.map_or(draft.f, |call| history.name(call));
        let is_completed =
            history.invocations().any(|call| history.name(call) == f && history.partner(call).is_some());
        if self.mapping.is_none() || is_completed {
            return String::new();
        }
        let ours = self.mapping().map_or(f, |mapping| mapping.function(f));
        let is_operation =
            Access::of(ours, &draft.value, None) != Access::Unknown || OTHER_OPERATIONS.contains(&ours);
        let is_first_of_process = (0..history.len() as Index).all(|at| history.process(at) != draft.process);
        // Ignoring an operation would hide a violation, or invent one.
        if is_first_of_process && (is_operation || !draft.value.is_nil()) {
            "; if the file is an excerpt, begin it at a moment when no operation is in progress".into()
        } else if is_operation {
            String::new()
        } else {
            format!("; if `{f}` is no operation, use --map {f}=ignore")
        }
    }

    /// Keeps the position of an event that is no operation. Checkers skip the events of the nemesis.
    #[inline(never)]
    fn push_note(&mut self, note: &str, time: Time, f: &str) -> Result<(), Malformed> {
        self.push_draft(Draft {
            time,
            process: Process::NEMESIS,
            kind: Kind::Info,
            f: note,
            key: None,
            value: Value::str(f),
            steps: &mut [],
            error: None,
            extra: Vec::new(),
        })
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
        if let Some(id) = self.usual_function(f) {
            return Ok(id);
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

    /// Most histories have a few functions, which are compared sooner than hashed.
    #[inline(always)]
    fn usual_function(&self, f: &str) -> Option<u16> {
        let names = &self.history.names;
        names[..names.len().min(8)].iter().position(|name| is_same_name(name, f)).map(|id| id as u16)
    }

    #[inline(always)]
    fn scalar_key(&mut self, key: Scalar) -> u32 {
        let events = self.history.len();
        let keys = &mut self.history.distinct_keys;
        self.recent_keys.position(key, events, || key_id(key.value(), &mut self.key_ids, keys))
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
        let id = match Scalar::of(&key) {
            Some(scalar) => self.scalar_key(scalar),
            None => key_id(key, &mut self.key_ids, &mut self.history.distinct_keys),
        };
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
        if let Some(scalar) = Scalar::of(&value) {
            return self.scalar_value(scalar, partner);
        }
        let history = &mut self.history;
        repeated(history, partner, |asked| *asked == value)
            .unwrap_or_else(|| push(value, &mut history.distinct_values))
    }

    #[inline(always)]
    fn scalar_value(&mut self, value: Scalar, partner: Option<Index>) -> u32 {
        if value == Scalar::Nil {
            return 0;
        }
        let history = &mut self.history;
        self.recent_values.position(value, history.len(), || {
            repeated(history, partner, |asked| Scalar::of(asked) == Some(value))
                .unwrap_or_else(|| push(value.value(), &mut history.distinct_values))
        })
    }
}

/// The position of the value of an invocation, if its completion has the same one.
#[inline(always)]
fn repeated(history: &History, call: Option<Index>, is_same: impl FnOnce(&Value) -> bool) -> Option<u32> {
    let id = history.values.get(call.filter(|call| !history.is_packed(*call))?);
    is_same(&history.distinct_values[id as usize]).then_some(id)
}

#[inline(never)]
fn key_id(key: Value, ids: &mut HashMap<Value, u32>, keys: &mut Vec<Value>) -> u32 {
    *ids.entry(key).or_insert_with_key(|key| push(key.clone(), keys))
}

/// Names are short: a call of `memcmp` would take longer.
#[inline]
pub(super) fn is_same_name(a: &str, b: &str) -> bool {
    a.len() == b.len() && a.bytes().zip(b.bytes()).all(|(a, b)| a == b)
}

#[inline(always)]
fn push(value: Value, values: &mut Vec<Value>) -> u32 {
    values.push(value);
    (values.len() - 1) as u32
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
