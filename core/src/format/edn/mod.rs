//! Reads and writes EDN: values, and Jepsen's histories.
//!
//! The whole EDN grammar is read (<https://github.com/edn-format/edn>), and also what Clojure prints beyond
//! it: `##NaN`, `##Inf`, ratios, namespaced maps. Values that EDN cannot express (a keyword with a space in
//! its name) are written with a tag of Elenchus, so that every value can be read back: `#elenchus/keyword "a
//! b"`. Deliberately absent: metadata, regular expressions, readers for tags.

mod history;
mod name;
mod read;
mod stream;
mod write;

pub use history::{read, read_lines, split_keys, write_event, write_history};
pub(crate) use write::write_value;

pub(crate) use history::{read_into, read_lines_into};
pub(crate) use read::Reader;
pub(crate) use stream::Stream;

use crate::format::text::{ParseError, ReadError};
use crate::value::Value;

/// Reads a text that contains one value, and otherwise only white space and comments.
pub fn read_value(text: &str) -> Result<Value, ReadError> {
    value_at_depth(text, 0).map_err(|error| ReadError::at(text.as_bytes(), error.at, error.what))
}

/// The same for a text inside a value, at this nesting depth.
pub(crate) fn value_at_depth(text: &str, depth: usize) -> Result<Value, Box<ParseError>> {
    let mut reader = Reader::new(text.as_bytes());
    let value = reader.value(depth)?;
    reader.end("the end of the input after the value")?;
    Ok(value)
}
