//! A history inside a JSON object, as in `{"meta":…,"ops":[…]}`.
//!
//! The text around the history is replaced with spaces, so that every reader can take it, and positions stay right.

use super::json::Reader;
use super::text::{ParseError, ReadError};
use std::ops::Range;

/// The usual names of a history, in lower case.
const NAMES: [&str; 7] = ["ops", "operations", "events", "history", "records", "entries", "calls"];
/// An object with one of these fields is a part of a history, and not around one.
const OF_RECORDS: [&str; 6] = ["elenchus", "process", "f", "op", "clientid", "input"];
/// The most objects that are around a history.
const DEPTH_MAX: usize = 4;

/// An array of objects.
struct Array {
    name: String,
    bytes: Range<usize>,
}

/// Whether a file that begins like this may be a single object.
pub fn may_begin(beginning: &[u8]) -> bool {
    let mut reader = Reader::new(beginning);
    if !reader.takes(b'{') || reader.peek() != Some(b'"') {
        return false;
    }
    reader.restart(beginning);
    reader.value(0).is_err() || reader.peek().is_none()
}

/// Removes the object around a history, if there is one. Returns the name of the history in it.
pub fn remove(text: &mut [u8]) -> Result<Option<String>, ReadError> {
    let mut reader = Reader::new(text);
    let mut arrays = Vec::new();
    let is_object = reader.takes(b'{') && find_arrays(&mut reader, 1, &mut arrays).is_ok();
    if !is_object || reader.peek().is_some() {
        return Ok(None);
    }
    let has_usual_name = |array: &Array| NAMES.contains(&&*array.name.to_ascii_lowercase());
    if arrays.iter().any(has_usual_name) {
        arrays.retain(has_usual_name);
    }
    match &arrays[..] {
        [] => Ok(None),
        [Array { name, bytes }] => {
            let blank =
                |bytes: &mut [u8]| bytes.iter_mut().filter(|it| **it != b'\n').for_each(|it| *it = b' ');
            blank(&mut text[..bytes.start]);
            blank(&mut text[bytes.end..]);
            Ok(Some(name.clone()))
        }
        [first, second, ..] => {
            let what = format!(
                "both \"{}\" and \"{}\" may be the history; put all of its operations into one array named \"ops\"",
                first.name, second.name
            );
            Err(ReadError::at(text, second.bytes.start, what))
        }
    }
}

/// Reads an object after its `{`.
fn find_arrays(
    reader: &mut Reader<'_>,
    depth: usize,
    arrays: &mut Vec<Array>,
) -> Result<(), Box<ParseError>> {
    let mut first = true;
    while let Some(name) = reader.key(&mut first)? {
        if depth == 1 && OF_RECORDS.contains(&&*name.to_ascii_lowercase()) {
            return reader.expected("an object around a history");
        }
        reader.peek();
        let start = reader.at;
        if depth < DEPTH_MAX && reader.takes(b'{') {
            find_arrays(reader, depth + 1, arrays)?;
        } else if reader.takes(b'[') && reader.peek() == Some(b'{') {
            skip_items(reader)?;
            arrays.push(Array { name: name.into(), bytes: start..reader.at });
        } else {
            reader.at = start;
            reader.value(0)?;
        }
    }
    Ok(())
}

/// Skips the items of an array one at a time, since all together may need much memory.
fn skip_items(reader: &mut Reader<'_>) -> Result<(), Box<ParseError>> {
    loop {
        reader.value(0)?;
        if reader.takes(b']') {
            return Ok(());
        }
        if !reader.takes(b',') {
            return reader.expected("`,` or `]`");
        }
    }
}
