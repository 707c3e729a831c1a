//! The nested values of the workloads `revisions` and `topics`, and the `cas` of a trial, in a compact form.
//!
//! Each part is one varint with its type in the low bits. An integer is stored as its difference from the last one in
//! the same place of a list, and a text as its number. So a watch event takes about 4 bytes, instead of 104.

use super::builder::is_same_name;
use super::parsed_document::{ParsedDocument, ParsedPart};
use crate::value::Value;
use crate::varint;
use rustc_hash::FxHashMap;
use std::borrow::Cow;
use std::sync::OnceLock;

/// Whether a value of this function is stored here. Its checker reads it once, and does not borrow it.
pub(super) fn is_meant(f: &str, value: &Value) -> bool {
    let first_step = || value.as_items()?.first()?.as_items()?.first()?.as_text();
    match f {
        "commit" | "read-range" | "open-stream" | "poll-stream" => true,
        _ => has_kafka_steps(f) && matches!(first_step(), Some("send" | "poll")),
    }
}

pub(super) fn has_kafka_steps(f: &str) -> bool {
    matches!(f, "send" | "poll" | "txn")
}

const CHUNK_LENGTH: usize = 256;

/// The types of parts.
const NIL: i64 = 0;
const BOOL: i64 = 1;
const INT: i64 = 2;
const TEXT: i64 = 3;
const VECTOR: i64 = 4;
const MAP: i64 = 5;
const TYPES: i64 = 8;

/// The last integer in each place of a list. The places are counted from where the latest collection began.
#[derive(Clone, Default)]
struct Columns {
    last: [i64; 4],
    place: usize,
}

impl Columns {
    /// The last integer in the place of the next part.
    #[inline(always)]
    fn current(&mut self) -> &mut i64 {
        &mut self.last[self.place % self.last.len()]
    }

    /// Moves past a part of this type.
    #[inline(always)]
    fn advance(&mut self, kind: i64) {
        self.place = if matches!(kind, VECTOR | MAP) { 0 } else { self.place + 1 };
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Documents {
    chunks: Vec<Chunk>,
    count: usize,
    texts: Texts,
}

/// The strings and keywords of all documents, each once.
#[derive(Clone, Debug, Default)]
struct Texts {
    values: Vec<Value>,
    strings: FxHashMap<Box<str>, i64>,
    keywords: FxHashMap<Box<str>, i64>,
}

impl Texts {
    fn number(&mut self, text: &str, is_keyword: bool) -> i64 {
        // The first texts are mostly the names of steps, which are compared sooner than hashed.
        let is_same = |known: &Value| match known {
            Value::Keyword(name) => is_keyword && is_same_name(name, text),
            other => !is_keyword && other.as_text().is_some_and(|known| is_same_name(known, text)),
        };
        if let Some(number) = self.values.iter().take(2).position(is_same) {
            return number as i64;
        }
        let numbers = if is_keyword { &mut self.keywords } else { &mut self.strings };
        if let Some(number) = numbers.get(text) {
            return *number;
        }
        let number = self.values.len() as i64;
        self.values.push(if is_keyword { Value::keyword(text) } else { Value::str(text) });
        numbers.insert(text.into(), number);
        number
    }
}

#[derive(Clone, Debug, Default)]
struct Chunk {
    bytes: Vec<u8>,
    starts: Vec<u32>,
    /// The values that something has borrowed.
    values: OnceLock<Vec<OnceLock<Box<Value>>>>,
}

impl Documents {
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Stores a value if all its parts have such a form, and returns its number. That is `earlier` if it has this value.
    pub fn push(&mut self, value: &Value, earlier: Option<u32>) -> Option<u32> {
        let number = self.push_with(|writer| writer.value(value))?;
        // No encoding is the beginning of another, and the new one ends its chunk.
        match earlier {
            Some(earlier) if self.parts(earlier).bytes.starts_with(self.parts(number).bytes) => {
                self.pop();
                Some(earlier)
            }
            _ => Some(number),
        }
    }

    fn pop(&mut self) {
        self.count -= 1;
        let chunk = &mut self.chunks[self.count / CHUNK_LENGTH];
        let start = chunk.starts.pop().expect("it was just added");
        chunk.bytes.truncate(start as usize);
    }

    /// The same for a value that was not built.
    pub fn push_parsed(&mut self, document: ParsedDocument<'_>) -> Option<u32> {
        self.push_with(|writer| writer.parsed(document))
    }

    fn push_with(&mut self, write: impl FnOnce(&mut Writer<'_>) -> Option<()>) -> Option<u32> {
        if self.count == self.chunks.len() * CHUNK_LENGTH {
            self.add_chunk();
        }
        let chunk = self.chunks.last_mut()?;
        let start = u32::try_from(chunk.bytes.len()).ok()?;
        let mut writer =
            Writer { texts: &mut self.texts, bytes: &mut chunk.bytes, columns: Columns::default() };
        if write(&mut writer).is_none() {
            chunk.bytes.truncate(start as usize);
            return None;
        }
        chunk.starts.push(start);
        self.count += 1;
        Some(self.count as u32 - 1)
    }

    fn add_chunk(&mut self) {
        let mut chunk = Chunk::default();
        if let Some(full) = self.chunks.last_mut() {
            full.bytes.shrink_to_fit();
            // It will be about as long.
            chunk.bytes.reserve(2 * full.bytes.len());
            chunk.starts.reserve_exact(CHUNK_LENGTH);
        }
        self.chunks.push(chunk);
    }

    /// Where a value is kept once something has borrowed it.
    pub fn cache(&self, number: u32) -> &OnceLock<Box<Value>> {
        let chunk = &self.chunks[number as usize / CHUNK_LENGTH];
        &chunk.values.get_or_init(|| vec![OnceLock::new(); CHUNK_LENGTH])[number as usize % CHUNK_LENGTH]
    }

    #[inline]
    pub fn parts(&self, number: u32) -> Parts<'_> {
        let chunk = &self.chunks[number as usize / CHUNK_LENGTH];
        let start = chunk.starts[number as usize % CHUNK_LENGTH] as usize;
        Parts { texts: &self.texts.values, bytes: &chunk.bytes[start..], columns: Columns::default() }
    }

    pub fn unpack(&self, number: u32) -> Value {
        self.parts(number).take_value()
    }
}

/// Appends the parts of one document. Its methods return `None` for a part that has no compact form.
struct Writer<'d> {
    texts: &'d mut Texts,
    bytes: &'d mut Vec<u8>,
    columns: Columns,
}

impl Writer<'_> {
    fn value(&mut self, value: &Value) -> Option<()> {
        match value {
            Value::Nil => self.part(NIL, 0),
            Value::Bool(truth) => self.part(BOOL, i64::from(*truth)),
            Value::Int(number) => self.integer(*number),
            Value::Str(text) => self.text(text, false),
            Value::Keyword(name) => self.text(name, true),
            Value::Vector(items) => {
                self.part(VECTOR, items.len() as i64)?;
                items.iter().try_for_each(|item| self.value(item))
            }
            Value::Map(pairs) => {
                self.part(MAP, pairs.len() as i64)?;
                pairs.iter().flat_map(|(name, field)| [name, field]).try_for_each(|item| self.value(item))
            }
            _ => None,
        }
    }

    fn parsed(&mut self, document: ParsedDocument<'_>) -> Option<()> {
        document.parts.iter().try_for_each(|part| match part {
            ParsedPart::Nil => self.part(NIL, 0),
            ParsedPart::Bool(truth) => self.part(BOOL, i64::from(*truth)),
            ParsedPart::Int(number) => self.integer(*number),
            ParsedPart::Pair(first, second) => {
                self.part(VECTOR, 2)?;
                self.integer(*first)?;
                self.integer(*second)
            }
            ParsedPart::Str(text) => self.text(document.text(text), false),
            ParsedPart::Keyword(name) => self.text(document.text(name), true),
            ParsedPart::Vector(length) => self.part(VECTOR, i64::from(*length)),
            ParsedPart::Map(length) => self.part(MAP, i64::from(*length)),
        })
    }

    #[inline(always)]
    fn integer(&mut self, number: i64) -> Option<()> {
        let last = std::mem::replace(self.columns.current(), number);
        self.part(INT, number.checked_sub(last)?)
    }

    fn text(&mut self, text: &str, is_keyword: bool) -> Option<()> {
        let number = self.texts.number(text, is_keyword);
        self.part(TEXT, number)
    }

    #[inline(always)]
    fn part(&mut self, kind: i64, content: i64) -> Option<()> {
        varint::write(self.bytes, content.checked_mul(TYPES)? + kind);
        self.columns.advance(kind);
        Some(())
    }
}

/// A part of a packed value. A vector is followed by its items, and a map by each key with its value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Part<'d> {
    /// `nil`
    Nil,
    /// `true`, `false`
    Bool(bool),
    /// An integer.
    Int(i64),
    /// A string or a keyword.
    Text(&'d Value),
    /// The number of its items.
    Vector(usize),
    /// The number of its entries.
    Map(usize),
}

/// Reads a packed value part by part, without building it. The caller must stop at its end.
#[derive(Clone)]
pub struct Parts<'d> {
    texts: &'d [Value],
    bytes: &'d [u8],
    columns: Columns,
}

impl<'d> Parts<'d> {
    /// The next part.
    #[inline(always)]
    pub fn take_part(&mut self) -> Part<'d> {
        let head = varint::read(&mut self.bytes).expect("a value is stored whole");
        let kind = head.rem_euclid(TYPES);
        let content = head.div_euclid(TYPES);
        let part = match kind {
            INT => {
                let last = self.columns.current();
                *last += content;
                Part::Int(*last)
            }
            VECTOR => Part::Vector(content as usize),
            TEXT => Part::Text(&self.texts[content as usize]),
            MAP => Part::Map(content as usize),
            BOOL => Part::Bool(content != 0),
            _ => Part::Nil,
        };
        self.columns.advance(kind);
        part
    }

    /// The value that begins with `first`, which was just taken. A text is not copied.
    #[inline(always)]
    pub fn complete(&mut self, first: Part<'d>) -> Cow<'d, Value> {
        Cow::Owned(match first {
            Part::Nil => Value::Nil,
            Part::Bool(truth) => Value::Bool(truth),
            Part::Int(number) => Value::Int(number),
            Part::Text(text) => return Cow::Borrowed(text),
            Part::Vector(length) => self.take_vector(length),
            Part::Map(length) => self.take_map(length),
        })
    }

    fn take_value(&mut self) -> Value {
        let first = self.take_part();
        self.complete(first).into_owned()
    }

    fn take_vector(&mut self, length: usize) -> Value {
        Value::Vector((0..length).map(|_| self.take_value()).collect())
    }

    fn take_map(&mut self, length: usize) -> Value {
        Value::Map((0..length).map(|_| (self.take_value(), self.take_value())).collect())
    }
}

#[cfg(test)]
mod tests {
    use crate::format;
    use crate::store::history_file::{read_packed, read_trial};

    #[test]
    fn a_completion_shares_the_cas_that_it_repeats() {
        let mut text = String::new();
        for number in 0..700 {
            let result = if number % 7 == 0 { number + 1 } else { number };
            text += &format!(r#"{{"process":0,"type":"invoke","f":"cas","value":[null,{number}]}}"#);
            text += "\n";
            text += &format!(r#"{{"process":0,"type":"ok","f":"cas","value":[null,{result}]}}"#);
            text += "\n";
        }
        let packed = read_trial(&mut text.as_bytes()).unwrap().history;
        assert_eq!(packed.packed().documents.count, 800);
        assert_eq!(packed, format::read(text.as_bytes(), None).unwrap().history);
    }

    #[test]
    fn packed_documents_are_read_back_unchanged() {
        let values = [
            r#"{:writes [[1 nil] [2 -70000]] "applied" true 3 {}}"#,
            "[{:events {:changes [[9 nil 16866] [5 14964 16867 1 2] []]}} false]",
            "[9223372036854775807 [-9223372036854775808]]",
            "{:other (1.5)}",
            "[[:r 1 nil]]",
            "7",
            "nil",
        ];
        let mut text = String::new();
        for number in 0..700 {
            for (kind, value) in [("invoke", values[number % 7]), ("ok", values[number / 7 % 7])] {
                text += &format!("{{:process 0 :type :{kind} :f :commit :value {value}}}\n");
            }
        }
        let packed = read_packed(&mut text.as_bytes(), None).unwrap().1.history;
        assert!(packed.packed().documents.count > super::CHUNK_LENGTH);
        assert_eq!(packed.invocations().count(), 700);
        assert_eq!(packed, format::read(text.as_bytes(), None).unwrap().history);
    }
}
