//! A history: a complete log, whose invocations and completions are paired.
//!
//! A history of 10⁷ operations must fit in memory beside the checker that checks it. So events are stored in
//! columns; names, keys and a value that a completion repeats are stored once; and fields that few events
//! have (an error, extra fields) are in a separate table. There is no slice of events: [`History::event`]
//! assembles one on the stack.
//!
//! The [`HistoryBuilder`] checks each event. Times are not checked, since a clock may run backwards: the
//! order of events is their position.

mod builder;
mod column;
mod documents;
mod integer_lists;
mod packed;
mod parsed_document;
mod rewrite;
mod scalar;
mod sessions;

pub use builder::HistoryBuilder;
pub(crate) use builder::{Draft, SimpleDraft};
pub use documents::{Part, Parts};
pub use packed::{Packed, PackedStep, StepFunction};
pub(crate) use packed::{ParsedStep, StepValue};
pub(crate) use parsed_document::{ParsedDocument, ParsedPart};
pub(crate) use scalar::Scalar;
pub(crate) use sessions::SessionsBuilder;

use crate::event::{Event, Index, Kind};
use crate::operation::Operation;
use crate::outcome::{Cause, Failure, Outcome};
use crate::process::Process;
use crate::time::Time;
use crate::value::Value;
use crate::vocabulary::Vocabulary;
use column::Column;
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

/// A log that cannot be a history: the trial is broken, and nothing is said about the system.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed history at event {index}: {what}")]
pub struct Malformed {
    /// The event that is wrong.
    pub index: Index,
    /// What is wrong with it.
    pub what: String,
}

/// A sealed history: events in the order of the log, invocations paired with completions.
#[derive(Clone)]
pub struct History {
    times: Column<u64>,
    processes: Column<u32>,
    /// The kind in the low two bits, [`DOCUMENT`], [`LIST`], [`PACKED`], [`NEMESIS`] and [`RARE`].
    marks: Vec<u8>,
    functions: Vec<u16>,
    /// Positions in `distinct_keys`, or [`NONE`].
    keys: Column<u32>,
    /// Positions in `distinct_values`, the first of which is nil; or the numbers of packed transactions and lists.
    values: Column<u32>,
    /// The position of the completion of an invocation and vice versa, or [`NONE`].
    partners: Column<Index>,
    names: Vec<Arc<str>>,
    distinct_keys: Vec<Value>,
    distinct_values: Vec<Value>,
    /// Events in ascending order, each with a position in `distinct_rare`.
    rare: Vec<(Index, u32)>,
    distinct_rare: Vec<Rare>,
    /// For each block of [`BLOCK`] events, the number of entries in `rare` before it.
    rare_before: Vec<u32>,
    /// The positions of the nemesis's events.
    of_nemesis: Vec<Index>,
    /// The earliest time and the latest.
    span: (Time, Time),
    packed: Box<Packed>,
    is_untimed: bool,
    /// Whether a client's event has its position instead of a time, although others have real ones.
    lacks_some_times: bool,
    has_late_keys: bool,
}

/// Fields that few events have.
#[derive(Clone, PartialEq, Hash)]
struct Rare {
    error: Option<Value>,
    extra: Box<[(Arc<str>, Value)]>,
}

/// The operations of a history, in the types of a workload.
pub type Operations<V> = Vec<Operation<<V as Vocabulary>::Op, <V as Vocabulary>::Ret>>;

/// No position: no key, no partner, no open operation.
const NONE: u32 = u32::MAX;

/// The bit of a mark for an entry in the table of rare fields.
const RARE: u8 = 0x80;
/// The bit of a mark for an event of the nemesis.
const NEMESIS: u8 = 0x40;
/// The bit of a mark for an event whose value is a packed transaction.
const PACKED: u8 = 0x20;
/// The bit of a mark for a completion whose value is a packed list of integers.
const LIST: u8 = 0x10;
/// The bit of a mark for an event whose value is a packed document.
const DOCUMENT: u8 = 0x08;
/// The number of events whose rare fields are searched one by one.
const BLOCK: usize = 16;

/// One event of a sealed history.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct EventRef<'h> {
    /// Its position in the log.
    pub index: Index,
    /// The time on the trial's clock.
    pub time: Time,
    /// The process.
    pub process: Process,
    /// `type` on disk.
    pub kind: Kind,
    /// The function.
    pub f: &'h str,
    /// The key, if the workload has many independent objects.
    pub key: Option<&'h Value>,
    /// The arguments of an invocation, the result of a completion.
    pub value: &'h Value,
    /// The reason of a `fail` or an `info`.
    pub error: Option<&'h Value>,
    /// All other fields of the line.
    pub extra: &'h [(Arc<str>, Value)],
}

impl EventRef<'_> {
    /// Whether the system refused the operation because of its state: a `fail` with an error `["refused",
    /// value]` or `["refused"]`.
    #[inline(always)]
    pub fn is_refusal(&self) -> bool {
        self.kind == Kind::Fail && refusal(self.error).is_some()
    }

    /// A copy of the event that does not borrow from the history.
    pub fn to_event(&self) -> Event {
        Event {
            time: self.time,
            process: self.process,
            kind: self.kind,
            f: self.f.into(),
            key: self.key.cloned(),
            value: self.value.clone(),
            error: self.error.cloned(),
            extra: self.extra.to_vec(),
        }
    }
}

impl Event {
    /// The event at this position of a history.
    pub fn at(&self, index: Index) -> EventRef<'_> {
        EventRef {
            index,
            time: self.time,
            process: self.process,
            kind: self.kind,
            f: &self.f,
            key: self.key.as_ref(),
            value: &self.value,
            error: self.error.as_ref(),
            extra: &self.extra,
        }
    }
}

impl History {
    /// Makes a history of events: pairs each completion with the open invocation of its process. The history
    /// is malformed if a completion has no invocation, or another function or key than its invocation, or if
    /// a process invokes an operation while another is open. Events of the nemesis are kept and never paired.
    /// An invocation without a completion is an indeterminate operation, and one without a key gets that of its
    /// completion.
    pub fn seal(events: impl IntoIterator<Item = Event>) -> Result<History, Malformed> {
        let mut builder = HistoryBuilder::new();
        for event in events {
            builder.push(event)?;
        }
        Ok(builder.seal())
    }

    /// The number of events.
    #[inline]
    pub fn len(&self) -> usize {
        self.marks.len()
    }

    /// Whether there is no event.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The event at this position.
    ///
    /// # Panics
    /// When there is none.
    #[inline(always)] // Most callers use a few fields, and the others are then not loaded.
    pub fn event(&self, index: Index) -> EventRef<'_> {
        EventRef { value: self.value(index), ..self.event_without_value(index) }
    }

    /// The same with nil as its value, so that a pass over all events does not [unpack](History::packed) them.
    #[inline(always)]
    pub fn event_without_value(&self, index: Index) -> EventRef<'_> {
        let rare = self.rare(index);
        EventRef {
            index,
            time: self.time(index),
            process: self.process(index),
            kind: self.kind(index),
            f: self.name(index),
            key: self.key(index),
            value: &Value::Nil,
            error: rare.and_then(|rare| rare.error.as_ref()),
            extra: rare.map_or(&[], |rare| &rare.extra),
        }
    }

    /// All events, in order.
    pub fn events(&self) -> impl DoubleEndedIterator<Item = EventRef<'_>> + ExactSizeIterator {
        (0..self.len() as Index).map(|index| self.event(index))
    }

    /// The completion of an invocation, or the invocation of a completion.
    ///
    /// # Panics
    /// When there is no event at this position. This also applies to the methods below.
    #[inline]
    pub fn partner(&self, index: Index) -> Option<Index> {
        some(self.partners.get(index))
    }

    /// The time of the event.
    #[inline]
    pub fn time(&self, index: Index) -> Time {
        Time(self.times.get(index))
    }

    /// The latest time of any event.
    pub fn latest_time(&self) -> Time {
        self.span.1
    }

    /// The process of the event.
    #[inline]
    pub fn process(&self, index: Index) -> Process {
        Process(self.processes.get(index))
    }

    /// The kind of the event.
    #[inline]
    pub fn kind(&self, index: Index) -> Kind {
        kind_of(self.marks[index as usize])
    }

    /// The function of the event, as a position in [`History::names`].
    #[inline]
    pub fn name_id(&self, index: Index) -> u16 {
        self.functions[index as usize]
    }

    /// The key of the event, as a position in [`History::keys`].
    #[inline]
    pub fn key_id(&self, index: Index) -> Option<u32> {
        some(self.keys.get(index))
    }

    /// The value of the event.
    #[inline]
    pub fn value(&self, index: Index) -> &Value {
        match self.is_packed(index) {
            false => &self.distinct_values[self.values.get(index) as usize],
            true => self.cached_value(index),
        }
    }

    /// The same, but the history does not keep a value that it had to unpack.
    #[inline]
    pub fn uncached_value(&self, index: Index) -> Cow<'_, Value> {
        if self.is_packed(index) { Cow::Owned(self.unpack(index)) } else { Cow::Borrowed(self.value(index)) }
    }

    /// Whether the value of the event is nil. This unpacks nothing.
    pub fn has_nil_value(&self, index: Index) -> bool {
        !self.is_packed(index) && self.value(index).is_nil()
    }

    #[inline]
    fn is_packed(&self, index: Index) -> bool {
        self.marks[index as usize] & (PACKED | LIST | DOCUMENT) != 0
    }

    fn is_document(&self, index: Index) -> bool {
        self.marks[index as usize] & DOCUMENT != 0
    }

    #[cold]
    fn cached_value(&self, index: Index) -> &Value {
        let cache = match self.transaction(index) {
            Some(number) => {
                &self.packed.values[number as usize][usize::from(self.kind(index) != Kind::Invoke)]
            }
            None if self.is_document(index) => self.packed.documents.cache(self.values.get(index)),
            None => self.packed.integer_lists.cache(self.values.get(index)),
        };
        cache.get_or_init(|| Box::new(self.unpack(index)))
    }

    fn unpack(&self, index: Index) -> Value {
        match self.transaction(index) {
            Some(number) => self.packed.unpack(number, self.kind(index) != Kind::Invoke),
            None if self.is_document(index) => self.packed.documents.unpack(self.values.get(index)),
            None => self.packed.integer_lists.unpack(self.values.get(index)),
        }
    }

    /// The functions that occur, each once, in the order of their first events.
    pub fn names(&self) -> &[Arc<str>] {
        &self.names
    }

    /// The keys that occur, each once, in the order of their first events.
    pub fn keys(&self) -> &[Value] {
        &self.distinct_keys
    }

    /// The values of all events, and nil. Some occur more than once.
    #[inline]
    pub fn values(&self) -> &[Value] {
        if self.packed.is_empty() {
            return &self.distinct_values;
        }
        let packed = (0..self.len() as Index).filter(|index| self.is_packed(*index));
        let all = self.distinct_values.iter().chain(packed.map(|index| self.value(index)));
        self.packed.all_values.get_or_init(|| all.cloned().collect())
    }

    /// The same without the packed ones.
    pub fn unpacked_values(&self) -> &[Value] {
        &self.distinct_values
    }

    /// The transactions and lists in a compact form. Asking for the value of such an event creates it, and keeps it.
    pub fn packed(&self) -> &Packed {
        &self.packed
    }

    /// The steps of the event, if it is packed. Its reads have the results of its completion, if that is packed too.
    #[inline]
    pub fn packed_steps(&self, index: Index) -> Option<&[PackedStep]> {
        self.transaction(index).map(|number| &self.packed.steps[self.packed.range(number)])
    }

    /// The parts of the event's value, if that is a packed document, such as the steps of a Kafka transaction.
    #[inline]
    pub fn packed_parts(&self, index: Index) -> Option<Parts<'_>> {
        self.document(index).map(|number| self.packed.documents.parts(number))
    }

    /// Whether it was read from a format that has only the order within each process.
    pub fn is_untimed(&self) -> bool {
        self.is_untimed
    }

    /// Whether some invocation got its key from its completion.
    pub fn has_late_keys(&self) -> bool {
        self.has_late_keys
    }

    /// The clients' events that have an error or extra fields, without their values.
    pub fn annotated_events(&self) -> impl Iterator<Item = EventRef<'_>> {
        self.rare
            .iter()
            .map(|(index, _)| self.event_without_value(*index))
            .filter(|event| !event.process.is_nemesis())
    }

    /// The functions that clients invoke.
    pub fn invoked_names(&self) -> Vec<&str> {
        let mut is_invoked = vec![false; self.names.len()];
        for (mark, function) in self.marks.iter().zip(&self.functions) {
            if mark & NEMESIS == 0 {
                is_invoked[usize::from(*function)] = true;
            }
        }
        self.names
            .iter()
            .zip(is_invoked)
            .filter_map(|(name, is_invoked)| is_invoked.then_some(&**name))
            .collect()
    }

    /// The positions of the clients' invocations, in order.
    pub fn invocations(&self) -> impl DoubleEndedIterator<Item = Index> {
        let is_invocation =
            |(_, mark): &(usize, &u8)| *mark & !(RARE | PACKED | DOCUMENT) == Kind::Invoke as u8;
        self.marks.iter().enumerate().filter(is_invocation).map(|(index, _)| index as Index)
    }

    /// The errors of all events, each with its position.
    pub fn errors(&self) -> impl Iterator<Item = (Index, &Value)> {
        self.rare
            .iter()
            .filter_map(|(index, at)| Some((*index, self.distinct_rare[*at as usize].error.as_ref()?)))
    }

    /// The events of the nemesis, in order.
    pub fn nemesis_events(&self) -> impl Iterator<Item = EventRef<'_>> {
        self.of_nemesis.iter().map(|index| self.event(*index))
    }

    /// The number of the clients' invocations at these positions.
    pub(crate) fn count_invocations(&self, positions: std::ops::Range<usize>) -> usize {
        self.marks[positions]
            .iter()
            .filter(|mark| *mark & !(RARE | PACKED | DOCUMENT) == Kind::Invoke as u8)
            .count()
    }

    /// The clients' operations in the order of their invocations, decoded by the workload's vocabulary.
    /// A `fail` with an error `["refused", value]` or `["refused"]` is a refusal, any other `fail` is
    /// not-done; `info` and missing completions are indeterminate, with `done` = [`Operation::OPEN`].
    pub fn operations<V: Vocabulary>(&self, vocabulary: &V) -> Result<Operations<V>, Malformed> {
        let mut operations = Vec::with_capacity(self.invocations().count());
        for call in self.invocations() {
            operations.push(self.operation(vocabulary, call)?);
        }
        Ok(operations)
    }

    /// Whether the times of events are real. If a file has no times, they are positions, and some programs
    /// record a counter instead of the time. Then consecutive events differ by a few units, which is less
    /// than the nanoseconds between events of any real system.
    #[inline]
    pub fn bears_times(&self) -> bool {
        const DISTANCE_MIN: u64 = 4;
        let length = self.span.1.0.saturating_sub(self.span.0.0);
        length / DISTANCE_MIN > self.len() as u64 && !self.lacks_some_times
    }

    /// The operation of a client that is invoked at this position, as [`History::operations`] has it.
    #[inline]
    pub fn operation<V: Vocabulary>(
        &self,
        vocabulary: &V,
        call: Index,
    ) -> Result<Operation<V::Op, V::Ret>, Malformed> {
        let invocation = self.event_without_value(call);
        let op = vocabulary
            .decode_op(invocation.f, invocation.key, &self.uncached_value(call))
            .map_err(|what| Malformed { index: call, what })?;
        let completion = self.partner(call).map(|done| self.event_without_value(done));
        let outcome = match &completion {
            None => Outcome::info("no completion in the log"),
            Some(completion) => self.outcome(vocabulary, &op, completion)?,
        };
        let certain = completion.filter(|_| !outcome.is_info());
        Ok(Operation {
            process: invocation.process,
            op,
            call,
            done: certain.map_or(Operation::<V::Op, V::Ret>::OPEN, |completion| completion.index),
            called: invocation.time,
            // Without real times, reports must not contain durations.
            ended: completion.map(|completion| completion.time).filter(|_| self.bears_times()),
            outcome,
        })
    }

    fn outcome<V: Vocabulary>(
        &self,
        vocabulary: &V,
        op: &V::Op,
        completion: &EventRef<'_>,
    ) -> Result<Outcome<V::Ret>, Malformed> {
        let malformed = |what| Malformed { index: completion.index, what };
        let decode = |value| vocabulary.decode_ret(op, value).map_err(malformed);
        Ok(match completion.kind {
            Kind::Ok => Outcome::Ok(
                vocabulary.decode_ok(op, &self.uncached_value(completion.index)).map_err(malformed)?,
            ),
            Kind::Fail => Outcome::Fail(match refusal(completion.error) {
                Some(saw) => Failure::Refused(saw.map(decode).transpose()?),
                None => Failure::NotDone(cause(completion)),
            }),
            Kind::Invoke | Kind::Info => Outcome::Info(cause(completion)),
        })
    }

    #[inline(always)]
    fn name(&self, index: Index) -> &str {
        &self.names[usize::from(self.name_id(index))]
    }

    #[inline(always)]
    fn key(&self, index: Index) -> Option<&Value> {
        self.key_id(index).map(|id| &self.distinct_keys[id as usize])
    }

    /// The number of the event's transaction, if that is packed.
    #[inline]
    fn transaction(&self, index: Index) -> Option<u32> {
        (self.marks[index as usize] & PACKED != 0).then(|| self.values.get(index))
    }

    /// The number of the event's document, if that is packed.
    #[inline]
    fn document(&self, index: Index) -> Option<u32> {
        self.is_document(index).then(|| self.values.get(index))
    }

    #[inline]
    fn rare(&self, index: Index) -> Option<&Rare> {
        if self.marks[index as usize] & RARE == 0 {
            return None;
        }
        let block = &self.rare[self.rare_before[index as usize / BLOCK] as usize..];
        block.iter().find(|(own, _)| *own == index).map(|(_, at)| &self.distinct_rare[*at as usize])
    }
}

/// Histories are equal if their events are.
impl PartialEq for History {
    fn eq(&self, other: &History) -> bool {
        self.len() == other.len() && self.events().eq(other.events())
    }
}

impl fmt::Debug for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.events()).finish()
    }
}

/// The value that a refusal found; `Some(None)`: a refusal without a value. Only the string "refused" counts:
/// a keyword `:refused` is an error of a client (such as a refused connection) and does not describe the
/// state.
fn refusal(error: Option<&Value>) -> Option<Option<&Value>> {
    let Value::Vector(items) = error? else { return None };
    match items.as_ref() {
        [Value::Str(word)] if word.as_ref() == "refused" => Some(None),
        [Value::Str(word), saw] if word.as_ref() == "refused" => Some(Some(saw)),
        _ => None,
    }
}

fn cause(completion: &EventRef<'_>) -> Cause {
    match completion.error {
        None => "the log gives no reason".into(),
        Some(error) => error.as_text().map_or_else(|| error.to_string(), str::to_owned).into(),
    }
}

fn kind_of(mark: u8) -> Kind {
    match mark & 0x03 {
        0 => Kind::Invoke,
        1 => Kind::Ok,
        2 => Kind::Fail,
        _ => Kind::Info,
    }
}

fn some(position: u32) -> Option<u32> {
    (position != NONE).then_some(position)
}

/// The field of a completion with the node that gave the answer.
pub const ANSWERED_BY: &str = "node";

impl<'h> EventRef<'h> {
    /// The node that gave this answer, if the client has said so.
    pub fn answered_by(&self) -> Option<&'h str> {
        self.extra.iter().find(|(name, _)| &**name == ANSWERED_BY)?.1.as_text()
    }
}
