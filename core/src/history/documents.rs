//! The nested values of the workloads `revisions` and `topics` in a compact form.
//!
//! Each part is one varint with its type in the low bits. An integer is stored as its difference from the last one in
//! the same place of a list, and a text as its number. So a watch event takes about 4 bytes, instead of 104.

use crate::value::Value;
use crate::varint;
use rustc_hash::FxHashMap;
use std::sync::OnceLock;

/// Whether a value of this function is stored here. Its checker reads it once, and does not borrow it.
pub(super) fn is_meant(f: &str, value: &Value) -> bool {
    let first_step = || value.as_items()?.first()?.as_items()?.first()?.as_text();
    match f {
        "commit" | "read-range" | "open-stream" | "poll-stream" => true,
        "send" | "poll" | "txn" => matches!(first_step(), Some("send" | "poll")),
        _ => false,
    }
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

/// The last integer in each place of a list.
type Columns = [i64; COLUMNS];
const COLUMNS: usize = 4;

#[derive(Clone, Debug, Default)]
pub(super) struct Documents {
    chunks: Vec<Chunk>,
    count: usize,
    texts: Vec<Value>,
    text_numbers: FxHashMap<Value, i64>,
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

    /// Stores a value if all its parts have such a form, and returns its number.
    pub fn push(&mut self, value: &Value) -> Option<u32> {
        let mut bytes = Vec::with_capacity(128);
        self.encode(value, 0, &mut Columns::default(), &mut bytes)?;
        self.chunks.resize_with(self.count / CHUNK_LENGTH + 1, Chunk::default);
        let chunk = self.chunks.last_mut()?;
        chunk.starts.push(chunk.bytes.len().try_into().ok()?);
        chunk.bytes.extend(bytes);
        if chunk.starts.len() == CHUNK_LENGTH {
            chunk.bytes.shrink_to_fit();
        }
        self.count += 1;
        Some(self.count as u32 - 1)
    }

    /// Where a value is kept once something has borrowed it.
    pub fn cache(&self, number: u32) -> &OnceLock<Box<Value>> {
        let chunk = &self.chunks[number as usize / CHUNK_LENGTH];
        &chunk.values.get_or_init(|| vec![OnceLock::new(); CHUNK_LENGTH])[number as usize % CHUNK_LENGTH]
    }

    pub fn unpack(&self, number: u32) -> Value {
        let chunk = &self.chunks[number as usize / CHUNK_LENGTH];
        let start = chunk.starts[number as usize % CHUNK_LENGTH] as usize;
        self.decode(0, &mut Columns::default(), &mut &chunk.bytes[start..])
    }

    fn encode(
        &mut self,
        value: &Value,
        place: usize,
        columns: &mut Columns,
        bytes: &mut Vec<u8>,
    ) -> Option<()> {
        let (kind, content) = match value {
            Value::Nil => (NIL, 0),
            Value::Bool(truth) => (BOOL, i64::from(*truth)),
            Value::Int(n) => (INT, n.checked_sub(std::mem::replace(&mut columns[place % COLUMNS], *n))?),
            Value::Str(_) | Value::Keyword(_) => (TEXT, self.text_number(value)),
            Value::Vector(items) => (VECTOR, items.len() as i64),
            Value::Map(pairs) => (MAP, pairs.len() as i64),
            _ => return None,
        };
        varint::write(bytes, content.checked_mul(TYPES)? + kind);
        if let Value::Map(pairs) = value {
            for (at, (name, field)) in pairs.iter().enumerate() {
                self.encode(name, at, columns, bytes)?;
                self.encode(field, at, columns, bytes)?;
            }
        }
        for (at, item) in value.as_items().unwrap_or_default().iter().enumerate() {
            self.encode(item, at, columns, bytes)?;
        }
        Some(())
    }

    fn decode(&self, place: usize, columns: &mut Columns, bytes: &mut &[u8]) -> Value {
        let head = varint::read(bytes).expect("a value is stored whole");
        let content = head.div_euclid(TYPES);
        let mut part = |at| self.decode(at, columns, bytes);
        match head.rem_euclid(TYPES) {
            NIL => Value::Nil,
            BOOL => Value::Bool(content != 0),
            TEXT => self.texts[content as usize].clone(),
            VECTOR => Value::Vector((0..content as usize).map(part).collect()),
            MAP => Value::Map((0..content as usize).map(|at| (part(at), part(at))).collect()),
            _ => {
                columns[place % COLUMNS] += content;
                Value::Int(columns[place % COLUMNS])
            }
        }
    }

    fn text_number(&mut self, text: &Value) -> i64 {
        self.text_numbers.get(text).copied().unwrap_or_else(|| {
            let number = self.texts.len() as i64;
            self.texts.push(text.clone());
            self.text_numbers.insert(text.clone(), number);
            number
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::format;
    use crate::store::history_file::read_packed;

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
