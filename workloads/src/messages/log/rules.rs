//! The rules of any log, for the workloads `log`, `topics` and `kafka`. The classes of anomalies have Maelstrom's names.
//!
//! Offsets may have gaps, so a read skips something only if a message is known at an offset in between.

use super::offset_map::OffsetMap;
use crate::messages::topics::step_table::{RecordId, Records};
use crate::recorded::{Findings, Op, json, precedes};
use elenchus_core::event::Index;
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;
use std::fmt;

/// The name of a log. `4` and `"4"` are the same one, since the keys of a JSON object are strings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Key<'v> {
    Number(i64),
    Text(&'v str),
    Other(&'v Value),
    /// The log of a workload that has one.
    Only,
}

impl<'v> Key<'v> {
    pub fn of(value: &'v Value) -> Key<'v> {
        let Some(text) = value.as_text() else {
            return value.as_int().map_or(Key::Other(value), Key::Number);
        };
        let is_canonical = text == "0" || !text.trim_start_matches('-').starts_with(['0', '+']);
        text.parse().ok().filter(|_| is_canonical).map_or(Key::Text(text), Key::Number)
    }
}

impl fmt::Display for Key<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::Number(number) => number.fmt(f),
            Key::Text(text) => text.fmt(f),
            Key::Other(value) => value.fmt(f),
            Key::Only => Ok(()),
        }
    }
}

/// What an operation did with one log.
pub(crate) enum Step<'h> {
    /// It has an offset if it was acknowledged, and a record in Kafka's histories.
    Append { key: Key<'h>, message: &'h Value, offset: Option<i64>, record: Option<RecordId> },
    /// A successful read, from this offset if the history says so.
    Read { key: Key<'h>, from: Option<i64>, pairs: &'h Value },
    /// The same from wherever its consumer was.
    Poll { key: Key<'h>, records: Records<'h> },
}

pub(crate) fn offset_and_message(pair: &Value) -> Option<(i64, &Value)> {
    let [offset, message] = pair.as_items()? else { return None };
    Some((offset.as_int()?, message))
}

/// The offsets and messages that a read returned.
pub(crate) fn messages(pairs: &Value) -> impl Iterator<Item = (i64, &Value)> {
    pairs.as_items().unwrap_or_default().iter().filter_map(offset_and_message)
}

/// What is known about one message.
pub(crate) struct Message<'r, 'h> {
    pub value: &'h Value,
    /// Its append, whatever the outcome.
    pub append: Option<&'r Op<'h>>,
    /// The offset that this append returned.
    pub acknowledged: Option<i64>,
    /// The first offset at which it was seen, with the operation that saw it.
    pub seen: Option<(i64, &'r Op<'h>)>,
    /// Its first read.
    pub read: Option<&'r Op<'h>>,
}

/// The position of each message in its log.
#[derive(Default)]
struct Places<'h> {
    /// Most messages are integers. In two halves, their entries take 12 bytes, and comparing them follows no reference.
    integers: FxHashMap<(u32, u32), u32>,
    others: FxHashMap<&'h Value, u32>,
}

impl<'h> Places<'h> {
    fn halves(number: i64) -> (u32, u32) {
        (number as u32, (number >> 32) as u32)
    }

    #[inline]
    fn get(&self, message: &Value) -> Option<usize> {
        let place = match message {
            Value::Int(number) => self.integers.get(&Self::halves(*number)),
            other => self.others.get(other),
        };
        place.map(|place| *place as usize)
    }

    fn insert(&mut self, message: &'h Value, place: usize) {
        match message {
            Value::Int(number) => self.integers.insert(Self::halves(*number), place as u32),
            other => self.others.insert(other, place as u32),
        };
    }
}

const UNMENTIONED: u32 = u32::MAX;

/// What is known about one log.
pub(crate) struct Log<'r, 'h> {
    pub key: Key<'h>,
    /// In the order in which the history mentions them.
    pub messages: Vec<Message<'r, 'h>>,
    places: Places<'h>,
    /// The position of the message of each record, or [`UNMENTIONED`].
    record_places: Vec<u32>,
    /// The first message that was seen at each offset, with the operation that saw it.
    pub entries: OffsetMap<(&'h Value, &'r Op<'h>)>,
    /// The highest offset that was read.
    pub end: Option<(i64, &'r Op<'h>)>,
}

impl<'r, 'h> Log<'r, 'h> {
    /// The position in `messages` of one that the history mentions.
    pub fn place(&self, message: &Value) -> usize {
        self.places.get(message).expect("the history mentions it")
    }

    /// Frees the memory of [`Log::place`], for a caller that only has records.
    pub(crate) fn keep_only_records(&mut self) {
        self.places = Places::default();
    }

    /// The position in `messages` of the message of a record.
    #[inline]
    pub fn place_of(&self, record: RecordId) -> usize {
        self.record_places[record.0 as usize] as usize
    }

    /// What is known about the message of a record.
    #[inline]
    pub fn get(&self, record: RecordId) -> &Message<'r, 'h> {
        &self.messages[self.place_of(record)]
    }

    /// Adds an anomaly of this log.
    pub fn report(
        &self,
        findings: &mut Findings<'_, '_>,
        class: &'static str,
        ops: &[&Op<'_>],
        sentence: impl FnOnce() -> String,
    ) {
        let key = self.key;
        match key {
            Key::Only => findings.add(class, ops, sentence),
            _ => findings.add_keyed(class, ops, || {
                (Some(key.to_string()), format!("in log \"{key}\", {}", sentence()))
            }),
        }
    }

    /// The position of a message, which is added if it is new.
    fn mention(&mut self, value: &'h Value) -> usize {
        self.places.get(value).unwrap_or_else(|| {
            self.places.insert(value, self.messages.len());
            self.messages.push(Message { value, append: None, acknowledged: None, seen: None, read: None });
            self.messages.len() - 1
        })
    }

    /// The same for the message of a record.
    #[inline]
    fn mention_record(&mut self, record: RecordId, value: &'h Value) -> usize {
        let number = record.0 as usize;
        if number >= self.record_places.len() {
            self.record_places.resize(number + 1, UNMENTIONED);
        }
        if self.record_places[number] == UNMENTIONED {
            self.record_places[number] = self.mention(value) as u32;
        }
        self.place_of(record)
    }

    #[inline]
    fn read(&mut self, findings: &mut Findings<'r, 'h>, op: &'r Op<'h>, offset: i64, place: usize) {
        let known = &mut self.messages[place];
        known.read.get_or_insert(op);
        let is_confirmed = known.seen.is_some_and(|(seen, _)| seen == offset);
        self.end = self.end.filter(|(end, _)| *end >= offset).or(Some((offset, op)));
        if !is_confirmed {
            self.see(findings, op, offset, place);
        }
    }

    /// Notes that an operation saw the message with this position at an offset, and finds what that contradicts.
    pub fn see(&mut self, findings: &mut Findings<'r, 'h>, op: &'r Op<'h>, offset: i64, place: usize) {
        let recorded = findings.recorded;
        let message = self.messages[place].value;
        let (other, first) = *self.entries.get_or_insert(offset, (message, op));
        if other != message {
            self.report(findings, "inconsistent-offsets", &[first, op], || {
                let (one, two) = (recorded.place(first), recorded.place(op));
                format!("offset {offset} has message {} {one} and {} {two}", json(other), json(message))
            });
        }
        let (other, first) = *self.messages[place].seen.get_or_insert((offset, op));
        if other != offset {
            self.report(findings, "duplicate", &[first, op], || {
                let (one, two) = (recorded.place(first), recorded.place(op));
                format!("message {} has offset {other} {one} and {offset} {two}", json(message))
            });
        }
    }

    /// The first known message at or after the offset `from`, and before `before`.
    fn skipped(&self, from: i64, before: i64) -> Option<(i64, &'h Value, &'r Op<'h>)> {
        let (offset, (message, op)) = self.entries.first_from(from)?;
        (offset < before).then_some((offset, message, op))
    }
}

pub(crate) type Logs<'r, 'h> = BTreeMap<Key<'h>, Log<'r, 'h>>;

/// Collects what appends and reads show, and finds where they contradict each other.
pub(crate) fn collect<'r, 'h, S: IntoIterator<Item = Step<'h>>>(
    findings: &mut Findings<'r, 'h>,
    steps: impl Fn(&Op<'h>) -> S,
) -> Logs<'r, 'h> {
    let mut logs = Logs::new();
    for op in &findings.recorded.ops {
        for step in steps(op) {
            let (Step::Append { key, .. } | Step::Read { key, .. } | Step::Poll { key, .. }) = step;
            let new = || Log {
                key,
                messages: Vec::new(),
                places: Places::default(),
                record_places: Vec::new(),
                entries: OffsetMap::default(),
                end: None,
            };
            let log = logs.entry(key).or_insert_with(new);
            match step {
                Step::Append { message, offset, record, .. } => {
                    let place = match record {
                        Some(record) => log.mention_record(record, message),
                        None => log.mention(message),
                    };
                    // A message may be sent again after a failure.
                    let known = &mut log.messages[place];
                    if known.append.is_none_or(Op::has_failed) {
                        (known.append, known.acknowledged) = (Some(op), offset);
                    }
                    offset.into_iter().for_each(|offset| log.see(findings, op, offset, place));
                }
                Step::Read { pairs, .. } => {
                    for (offset, message) in messages(pairs) {
                        let place = log.mention(message);
                        log.read(findings, op, offset, place);
                    }
                }
                Step::Poll { records, .. } => {
                    for (record, (offset, message)) in records.ids().zip(records.iter()) {
                        let place = log.mention_record(record, message);
                        log.read(findings, op, offset, place);
                    }
                }
            }
        }
    }
    logs
}

/// Finds a message that was read although its append had failed, or had not begun.
pub(crate) fn check_origin(findings: &mut Findings<'_, '_>, log: &Log<'_, '_>, message: &Message<'_, '_>) {
    let (Some(append), Some(read), recorded) = (message.append, message.read, findings.recorded) else {
        return;
    };
    let returned = || format!("{} returned message {}", recorded.node(read), json(message.value));
    if append.has_failed() {
        log.report(findings, "G1a", &[append, read], || {
            format!("{}, whose {} had failed", returned(), append.call.f)
        });
    } else if precedes(read, append) {
        log.report(findings, "G1c", &[append, read], || format!("{} before it was sent", returned()));
    }
}

/// Finds the messages that no client sent.
pub(crate) fn check_unknown(findings: &mut Findings<'_, '_>, log: &Log<'_, '_>) {
    let recorded = findings.recorded;
    for message in &log.messages {
        let (None, Some(read)) = (message.append, message.read) else { continue };
        log.report(findings, "unexpected-value", &[read], || {
            format!("{} returned message {}, which no client sent", recorded.node(read), json(message.value))
        });
    }
}

/// A read begins with the first message at or after the offset that it asks for.
pub(crate) fn check_start(
    findings: &mut Findings<'_, '_>,
    log: &Log<'_, '_>,
    op: &Op<'_>,
    from: Option<i64>,
    pairs: &Value,
) {
    if let Some((from, (first, _))) = from.zip(messages(pairs).next()) {
        check_first(findings, log, op, from, first);
    }
}

/// The same for a read whose first offset is known.
pub(crate) fn check_first(
    findings: &mut Findings<'_, '_>,
    log: &Log<'_, '_>,
    op: &Op<'_>,
    from: i64,
    first: i64,
) {
    let recorded = findings.recorded;
    let start = || format!("a read from offset {from} {} began at {first}", recorded.place(op));
    if first < from {
        log.report(findings, "wrong-start", &[op], start);
    } else if let Some((at, message, witness)) = log.skipped(from, first) {
        log.report(findings, "wrong-start", &[witness, op], || {
            format!("{}, but offset {at} has message {}", start(), json(message))
        });
    }
}

/// Of two offsets that a client reads one after the other, the second is the next one of the log.
#[inline]
pub(crate) fn check_next(
    findings: &mut Findings<'_, '_>,
    log: &Log<'_, '_>,
    (before, earlier): (i64, &Op<'_>),
    (offset, op): (i64, &Op<'_>),
) {
    let (skip, back, place) = match std::ptr::eq(earlier, op) {
        false => ("poll-skip", "nonmonotonic-poll", "in successive polls of a client"),
        true => ("int-poll-skip", "int-nonmonotonic-poll", "in one answer"),
    };
    let recorded = findings.recorded;
    let step = || format!("{} returned offset {before} and then {offset} {place}", recorded.node(op));
    if offset <= before {
        log.report(findings, back, &[earlier, op], step);
    } else if offset - 1 > before
        && let Some((at, message, witness)) = log.skipped(before + 1, offset)
    {
        log.report(findings, skip, &[witness, earlier, op], || {
            format!("{}, but offset {at} has message {}", step(), json(message))
        });
    }
}

/// An append that begins after another was acknowledged gets a higher offset.
pub(crate) fn check_append_order(findings: &mut Findings<'_, '_>, log: &Log<'_, '_>) {
    /// The positions of its events are here, since sorting would miss the cache on each operation.
    struct Append<'r, 'h> {
        call: Index,
        done: Index,
        offset: i64,
        op: &'r Op<'h>,
        message: &'h Value,
    }

    let mut appends = Vec::from_iter(log.messages.iter().filter_map(|it| {
        let op = it.append?;
        let offset = it.acknowledged.unwrap_or(it.seen?.0);
        Some(Append { call: op.call.index, done: op.ok()?.index, offset, op, message: it.value })
    }));
    appends.sort_by_key(|append| append.call);
    let mut ended = Vec::from_iter(&appends);
    ended.sort_by_key(|append| append.done);
    let mut ended = ended.into_iter().peekable();
    let mut highest: Option<&Append<'_, '_>> = None;
    for &Append { call, offset, op, message: second, .. } in &appends {
        while let Some(earlier) = ended.next_if(|earlier| earlier.done < call) {
            highest = highest.filter(|highest| highest.offset > earlier.offset).or(Some(earlier));
        }
        if let Some(&Append { op: earlier, offset: before, message: first, .. }) = highest
            && offset < before
        {
            log.report(findings, "reordered", &[earlier, op], || {
                format!(
                    "message {} got offset {offset}, after message {} had been acknowledged at {before}",
                    json(second),
                    json(first)
                )
            });
        }
    }
}
