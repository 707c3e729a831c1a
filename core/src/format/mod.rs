//! Histories as text: JSON lines, Jepsen's EDN, the log that Jepsen prints, Porcupine's operations, and the
//! [`sessions`] of Plume and dbcop.
//!
//! Readers take the bytes of a whole file, in any usual [`encoding`], and never panic, hang or lose data
//! silently: text that cannot be read is an error with line and column, and dropped text is reported.
//! Deliberately absent: files, which the controller reads and writes.

pub mod edn;
pub mod encoding;
mod fields;
pub(crate) mod jepsen_log;
pub(crate) mod json;
pub mod jsonl;
mod plain_event;
mod plain_reader;
pub mod porcupine_json;
pub mod sessions;
mod text;
pub mod wrapper;

pub(crate) use fields::NAMES as FIELD_NAMES;
pub use text::ReadError;
pub(crate) use text::push_u64;

use crate::event::Index;
use crate::history::{History, HistoryBuilder};
use crate::mapping::Mapping;

/// A history as it was read from a file.
#[derive(Clone, Debug, PartialEq)]
pub struct Recording {
    /// The description of the trial, if the file has one.
    pub header: Option<jsonl::Header>,
    /// The history.
    pub history: History,
    /// A message about the last line, if it was cut off and dropped.
    pub torn: Option<String>,
    /// Warnings for the user, one sentence each.
    pub complaints: Vec<String>,
}

/// A text format for histories.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// JSON lines, the format of Elenchus.
    Jsonl,
    /// Jepsen's `history.edn`: maps or `#jepsen.history.Op{…}`, one after the other or in one vector.
    Edn,
    /// The same with one event per line; the last line may be cut off.
    EdnLines,
    /// The log that Jepsen prints while it runs: process, type, function, value.
    JepsenLog,
    /// Porcupine's operations with both their times, as Go prints them as JSON.
    PorcupineJson,
}

impl Format {
    /// All formats.
    pub const ALL: [Format; 5] =
        [Format::Jsonl, Format::Edn, Format::EdnLines, Format::JepsenLog, Format::PorcupineJson];

    /// Its name: `jsonl`, `edn`, `edn-lines`, `jepsen-log`, `porcupine-json`.
    pub fn name(self) -> &'static str {
        match self {
            Format::Jsonl => "jsonl",
            Format::Edn => "edn",
            Format::EdnLines => "edn-lines",
            Format::JepsenLog => "jepsen-log",
            Format::PorcupineJson => "porcupine-json",
        }
    }

    /// The format with this name.
    pub fn named(name: &str) -> Option<Format> {
        Format::ALL.into_iter().find(|format| format.name() == name)
    }
}

/// Detects the format of a file by its first bytes after white space: an object with quoted keys, alone or in
/// an array, is JSON, and Porcupine's if the first key that one of both formats knows belongs to an
/// operation; any other collection, a tag or a comment is EDN; anything else is a log of Jepsen.
pub fn detect(bytes: &[u8]) -> Format {
    // Text that cannot be decoded is an error in every format.
    encoding::decode(bytes).map_or(Format::Jsonl, |text| detect_text(&text))
}

fn detect_text(text: &[u8]) -> Format {
    let text = text.trim_ascii_start();
    let item = text.strip_prefix(b"[").map_or(text, <[u8]>::trim_ascii_start);
    match item.strip_prefix(b"{").map(<[u8]>::trim_ascii_start) {
        Some([b'"', ..]) if is_operation(item) => Format::PorcupineJson,
        Some([b'"', ..]) => Format::Jsonl,
        Some([b'}', ..] | []) if !text.starts_with(b"[") => Format::Jsonl,
        _ => match text.first() {
            None => Format::Jsonl,
            Some(b'{' | b'[' | b'(' | b'#' | b';' | b',') => Format::Edn,
            Some(_) => Format::JepsenLog,
        },
    }
}

/// Whether this object is one of Porcupine's operations, and not an event.
fn is_operation(object: &[u8]) -> bool {
    let (mut reader, mut first) = (json::Reader::new(object), true);
    reader.takes(b'{');
    while let Ok(Some(key)) = reader.key(&mut first) {
        if porcupine_json::is_field(&key) {
            return true;
        }
        if key == "elenchus" || fields::NAMES.contains(&key.as_ref()) || reader.value(0).is_err() {
            return false;
        }
    }
    false
}

/// Reads a history in this format, or in the detected one.
pub fn read(bytes: &[u8], format: Option<Format>) -> Result<Recording, ReadError> {
    let text = encoding::decode(bytes)?;
    read_into(HistoryBuilder::new(), &text, format.unwrap_or_else(|| detect_text(&text)))
}

pub(crate) fn read_into(
    builder: HistoryBuilder,
    text: &[u8],
    format: Format,
) -> Result<Recording, ReadError> {
    match format {
        Format::Jsonl => jsonl::read_into(builder, text),
        Format::Edn => edn::read_into(builder, text),
        Format::EdnLines => edn::read_lines_into(builder, text),
        Format::JepsenLog => jepsen_log::read_into(builder, text),
        Format::PorcupineJson => {
            porcupine_json::read_text(text, &Mapping::default()).map(|(recording, _)| recording)
        }
    }
}

/// The line and the column, from 1, of the event at this position in a file that can be read. `None` if the
/// events are not in the order of the file.
pub fn locate(bytes: &[u8], format: Format, index: Index) -> Option<(usize, usize)> {
    locate_mapped(bytes, format, index, &Mapping::default())
}

/// The same for a file that needs a mapping.
pub fn locate_mapped(
    bytes: &[u8],
    format: Format,
    index: Index,
    mapping: &Mapping,
) -> Option<(usize, usize)> {
    if format == Format::PorcupineJson {
        return None;
    }
    let mut text = encoding::decode(bytes).ok()?;
    wrapper::remove(text.to_mut()).ok()?;
    let refused = read_into(HistoryBuilder::refusing(index).with_mapping(mapping.clone()), &text, format);
    refused.err().map(|error| (error.line, error.column))
}
