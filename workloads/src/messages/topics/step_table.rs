//! Stores the steps of all operations. As values, those of a million transactions take a gigabyte.
//!
//! Many polls return the same record, so each one is stored once, and steps refer to it by its number.

use crate::messages::log::offset_map::OffsetMap;
use crate::messages::log::rules::Key;
use crate::recorded::Op;
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;

/// A step that has no data.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Marker {
    Poll,
    /// The result of the preceding poll was not recorded.
    Unanswered,
    CommitOffsets,
    Abort,
    Fence,
    /// The preceding fence did not stop the commit.
    Unfenced,
}

impl Marker {
    fn bit(self) -> u8 {
        1 << self as u8
    }
}

#[derive(Clone, Copy)]
pub enum Step<'h> {
    Send(Sent<'h>),
    /// What the preceding poll returned of one partition.
    Polled(Key<'h>, Records<'h>),
    Marker(Marker),
}

impl<'h> Step<'h> {
    pub fn polled(self) -> Option<(Key<'h>, Records<'h>)> {
        if let Step::Polled(key, records) = self { Some((key, records)) } else { None }
    }
}

#[derive(Clone, Copy)]
pub struct Sent<'h> {
    pub key: Key<'h>,
    pub message: &'h Value,
    /// What the broker answered, whether or not the transaction has committed.
    pub offset: Option<i64>,
    pub record: RecordId,
}

/// The number of a record in its partition. Finding a message by it is much faster than by its value.
#[derive(Clone, Copy)]
pub struct RecordId(pub u32);

/// Some records of one partition.
#[derive(Clone, Copy)]
pub struct Records<'h> {
    of_partition: &'h [Record],
    numbers: &'h [u32],
}

impl<'h> Records<'h> {
    pub fn ids(self) -> impl Iterator<Item = RecordId> {
        self.numbers.iter().map(|number| RecordId(*number))
    }

    /// The offsets with their messages.
    pub fn iter(self) -> impl DoubleEndedIterator<Item = (i64, &'h Value)> {
        self.numbers.iter().map(move |number| {
            let record = &self.of_partition[*number as usize];
            (record.offset, &record.message)
        })
    }
}

struct Record {
    offset: i64,
    message: Value,
}

/// The offset of a send that has none.
const UNKNOWN: i64 = -1;

struct Partition {
    /// A number if it stands for one, since parsing a text for each step would take long.
    key: Value,
    records: Vec<Record>,
}

impl Partition {
    #[inline]
    fn key(&self) -> Key<'_> {
        match &self.key {
            Value::Int(number) => Key::Number(*number),
            Value::Str(text) => Key::Text(text),
            other => Key::Other(other),
        }
    }
}

/// The types of steps. A step is a word with its type in the low bits, and the number of its partition or marker in the
/// others. The word of a send is followed by the number of its record, and that of a poll's result by the count and the
/// numbers of its records.
const SEND: u32 = 0;
const POLLED: u32 = 1;
const MARKER: u32 = 2;
const TYPES: u32 = 4;

const MARKERS: [Marker; 6] =
    [Marker::Poll, Marker::Unanswered, Marker::CommitOffsets, Marker::Abort, Marker::Fence, Marker::Unfenced];

#[derive(Default)]
pub struct StepTable {
    partitions: Vec<Partition>,
    words: Vec<u32>,
    /// Where the words of each operation end.
    ends: Vec<usize>,
    summaries: Vec<Summary>,
    sends: usize,
}

/// What most rules ask first about an operation.
#[derive(Clone, Copy, Default)]
struct Summary {
    /// A bit for each marker.
    markers: u8,
    has_send: bool,
    has_several_sends: bool,
    has_records: bool,
}

impl StepTable {
    /// The number of sends in all operations.
    pub fn sends(&self) -> usize {
        self.sends
    }

    /// Gives the operations, in the order in which they were added, their steps.
    pub fn attach<'h>(&'h self, ops: &mut [Op<'h>]) {
        for (op, number) in ops.iter_mut().zip(0..self.ends.len() as u32) {
            op.steps = Steps { table: Some(self), number, summary: self.summaries[number as usize] };
        }
    }
}

/// The steps of one operation. By default there are none.
#[derive(Clone, Copy, Default)]
pub struct Steps<'h> {
    table: Option<&'h StepTable>,
    number: u32,
    summary: Summary,
}

impl<'h> Steps<'h> {
    pub fn has(self, marker: Marker) -> bool {
        self.summary.markers & marker.bit() != 0
    }

    pub fn has_send(self) -> bool {
        self.summary.has_send
    }

    pub fn has_several_sends(self) -> bool {
        self.summary.has_several_sends
    }

    /// Whether a poll returned anything.
    pub fn has_records(self) -> bool {
        self.summary.has_records
    }

    #[inline]
    pub fn sends(self) -> impl Iterator<Item = Sent<'h>> {
        let steps = if self.has_send() { self } else { Steps::default() };
        steps.iter().filter_map(|step| if let Step::Send(sent) = step { Some(sent) } else { None })
    }

    #[inline]
    pub fn polled(self) -> impl Iterator<Item = (Key<'h>, Records<'h>)> {
        let steps = if self.has_records() { self } else { Steps::default() };
        steps.iter().filter_map(Step::polled)
    }

    #[inline]
    pub fn iter(self) -> StepIter<'h> {
        let Some(table) = self.table else { return StepIter { partitions: &[], words: &[] } };
        let number = self.number as usize;
        let start = number.checked_sub(1).map_or(0, |before| table.ends[before]);
        StepIter { partitions: &table.partitions, words: &table.words[start..table.ends[number]] }
    }
}

#[derive(Clone)]
pub struct StepIter<'h> {
    partitions: &'h [Partition],
    words: &'h [u32],
}

impl<'h> Iterator for StepIter<'h> {
    type Item = Step<'h>;

    #[inline(always)]
    fn next(&mut self) -> Option<Step<'h>> {
        let head = *self.words.split_off_first()?;
        let content = (head / TYPES) as usize;
        if head % TYPES == MARKER {
            return Some(Step::Marker(MARKERS[content]));
        }
        let partition = &self.partitions[content];
        let argument = *self.words.split_off_first()? as usize;
        if head % TYPES == SEND {
            let Record { offset, message } = &partition.records[argument];
            let offset = (*offset >= 0).then_some(*offset);
            return Some(Step::Send(Sent {
                key: partition.key(),
                message,
                offset,
                record: RecordId(argument as u32),
            }));
        }
        let numbers = self.words.split_off(..argument)?;
        Some(Step::Polled(partition.key(), Records { of_partition: &partition.records, numbers }))
    }
}

/// Builds a [`StepTable`], one operation after the other.
#[derive(Default)]
pub struct StepTableBuilder {
    table: StepTable,
    partition_numbers: FxHashMap<Value, u32>,
    /// The same for integer keys, which are faster to look up as such.
    numbered_partitions: FxHashMap<i64, u32>,
    /// For each partition, the number of the first record at each offset.
    record_numbers: Vec<OffsetMap<u32>>,
    /// These two are about the current operation.
    summary: Summary,
    sends: usize,
}

/// The result of a poll in one partition, to which records are being added.
pub struct Batch<'b> {
    builder: &'b mut StepTableBuilder,
    partition: u32,
    /// The position of the word that counts the records.
    count_at: usize,
}

impl Batch<'_> {
    #[inline]
    pub fn add(&mut self, offset: i64, message: &Value) {
        let record = self.builder.record(self.partition, offset, message);
        let words = &mut self.builder.table.words;
        words.push(record);
        words[self.count_at] += 1;
    }
}

impl StepTableBuilder {
    pub fn add_marker(&mut self, marker: Marker) {
        self.table.words.push(marker as u32 * TYPES + MARKER);
        self.summary.markers |= marker.bit();
    }

    pub fn add_send(&mut self, key: &Value, message: &Value, offset: Option<i64>) {
        let partition = self.partition(key);
        let record = match offset {
            Some(offset) => self.record(partition, offset, message),
            None => self.new_record(partition, UNKNOWN, message),
        };
        self.table.words.extend([partition * TYPES + SEND, record]);
        self.sends += 1;
    }

    pub fn add_polled(&mut self, key: &Value) -> Batch<'_> {
        let partition = self.partition(key);
        self.table.words.extend([partition * TYPES + POLLED, 0]);
        self.summary.has_records = true;
        Batch { count_at: self.table.words.len() - 1, builder: self, partition }
    }

    pub fn end_operation(&mut self) {
        self.table.ends.push(self.table.words.len());
        let sends = std::mem::take(&mut self.sends);
        let summary = std::mem::take(&mut self.summary);
        self.table.sends += sends;
        self.table.summaries.push(Summary { has_send: sends > 0, has_several_sends: sends > 1, ..summary });
    }

    /// Removes the steps that were added since the last operation ended.
    pub fn restart_operation(&mut self) {
        self.table.words.truncate(self.table.ends.last().copied().unwrap_or(0));
        self.summary = Summary::default();
        self.sends = 0;
    }

    pub fn finish(self) -> StepTable {
        self.table
    }

    #[inline]
    fn partition(&mut self, key: &Value) -> u32 {
        let known = match key {
            Value::Int(number) => self.numbered_partitions.get(number),
            other => self.partition_numbers.get(other),
        };
        known.copied().unwrap_or_else(|| self.new_key(key))
    }

    /// Several keys may name one partition, such as `4` and `"4"`.
    fn new_key(&mut self, key: &Value) -> u32 {
        let usual = match Key::of(key) {
            Key::Number(number) => Value::Int(number),
            Key::Text(text) => Value::str(text),
            _ => key.clone(),
        };
        let partition = *self.partition_numbers.entry(usual).or_insert_with_key(|usual| {
            self.table.partitions.push(Partition { key: usual.clone(), records: Vec::new() });
            self.record_numbers.push(OffsetMap::default());
            self.table.partitions.len() as u32 - 1
        });
        self.partition_numbers.insert(key.clone(), partition);
        self.numbered_partitions.extend(key.as_int().zip(Some(partition)));
        partition
    }

    /// The number of a record in its partition.
    #[inline]
    fn record(&mut self, partition: u32, offset: i64, message: &Value) -> u32 {
        let records = &self.table.partitions[partition as usize].records;
        let first = *self.record_numbers[partition as usize].get_or_insert(offset, records.len() as u32);
        match records.get(first as usize) {
            Some(known) if known.message == *message => first,
            _ => self.new_record(partition, offset, message),
        }
    }

    fn new_record(&mut self, partition: u32, offset: i64, message: &Value) -> u32 {
        let records = &mut self.table.partitions[partition as usize].records;
        records.push(Record { offset, message: message.clone() });
        records.len() as u32 - 1
    }
}
