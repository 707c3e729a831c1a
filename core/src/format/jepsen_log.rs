//! Reads the log that Jepsen prints while it runs.
//!
//! A line is an event if one of its words is a type (`:invoke`, `:ok`, `:fail`, `:info`) and the word before
//! it is a process: a number or `:nemesis`. The function and the value follow, and sometimes an error, as
//! printed text that may not be EDN. All other lines are skipped.

use super::fields::Fields;
use super::text::{ParseError, ReadError, describe_torn, line_end};
use super::{Recording, edn};
use crate::event::Kind;
use crate::history::HistoryBuilder;
use crate::process::Process;
use crate::value::Value;
use std::borrow::Cow;

/// Reads the events of a log. A text without any is an error, since it is not such a log. A last line without
/// a line end is dropped and reported: it may be cut off in the middle of a number.
pub(super) fn read_into(mut builder: HistoryBuilder, text: &[u8]) -> Result<Recording, ReadError> {
    let (mut start, mut skipped, mut doubtful, mut torn) = (0, 0, Vec::new(), None);
    while start < text.len() {
        let end = line_end(text, start);
        let line = &text[start..end];
        match operation(line) {
            Some(_) if end == text.len() => torn = Some(describe_torn(text, start)),
            Some(operation) => read_line(line, operation, &mut builder)
                .map_err(|error| ReadError::at(text, start + error.at, error.what))?,
            None => {
                skipped += usize::from(!line.trim_ascii().is_empty());
                doubtful.extend(names_type(line).then_some(start));
            }
        }
        start = end + 1;
    }
    // A run that stopped while it set up its nodes has a log, and is no mistake of the user.
    let is_stopped_run = || builder.mapping().is_some() && doubtful.is_empty() && is_of_jepsen(text);
    if builder.is_empty() && torn.is_none() && !is_stopped_run() {
        return Err(no_operation(text));
    }
    let mut complaints = Vec::new();
    if skipped > 0 {
        complaints.push(format!("skipped lines without an event: {skipped}"));
    }
    if let Some(&first) = doubtful.first() {
        let line = ReadError::at(text, first, "").line;
        complaints.push(format!(
            "skipped lines that may be events (a type but no process): {}, starting at line {line}",
            doubtful.len()
        ));
    }
    Ok(Recording { header: None, history: builder.seal(), torn, complaints })
}

/// Whether one of Jepsen's loggers wrote a line.
fn is_of_jepsen(text: &[u8]) -> bool {
    let is_logger = |word: &[u8]| {
        [&b"jepsen."[..], b"[jepsen", b"maelstrom."].iter().any(|start| word.starts_with(start))
    };
    text.split(u8::is_ascii_whitespace).any(is_logger)
}

/// The error for a text that is not a log. It may be in another format, after a title or a comment.
fn no_operation(text: &[u8]) -> ReadError {
    let what = "unknown history format: no line contains an event";
    let lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_start);
    match (1..).zip(lines).find(|(_, line)| line.starts_with(b"{") || line.starts_with(b"[")) {
        None => ReadError::at(text, 0, what),
        Some((line, _)) => {
            let what = format!("{what}; if JSON or EDN begins at line {line}, remove the text before it");
            ReadError::at(text, 0, what)
        }
    }
}

/// Reads the event whose process and type are before the byte `at`.
fn read_line(
    line: &[u8],
    (process, kind, at): (Process, Kind, usize),
    builder: &mut HistoryBuilder,
) -> Result<(), Box<ParseError>> {
    let rest = std::str::from_utf8(&line[at..])
        .map_err(|error| ParseError::not_utf8(line, at + error.valid_up_to()))?;
    let mut reader = edn::Reader::new(rest.as_bytes());
    let shift = |error: Box<ParseError>| error.after(at);
    let f = match reader.value(0).map_err(shift)? {
        Value::Keyword(name) | Value::Str(name) | Value::Symbol(name) => name,
        other => return Err(ParseError::new(at, format!("expected a function, found {other}"))),
    };
    let after_f = reader.at;
    let value = match reader.value(0) {
        Ok(value) => value,
        // The values of a nemesis are often printed in a form that cannot be parsed.
        Err(_) if process.is_nemesis() => {
            reader.at = rest.len();
            Value::str(rest[after_f..].trim())
        }
        Err(error) => return Err(shift(error)),
    };
    let printed = rest[reader.at..].trim();
    let error = match (printed, kind, &value) {
        ("", Kind::Fail | Kind::Info, Value::Keyword(_)) => Some(value.clone()),
        ("", ..) => None,
        _ => Some(edn::read_value(printed).unwrap_or_else(|_| Value::str(printed))),
    };
    let fields = Fields {
        process: Some(process),
        kind: Some(kind),
        f: Some(Cow::Owned(f.into())),
        value: Some(value),
        error,
        ..Fields::default()
    };
    fields.push_to(builder).map_err(|malformed| ParseError::new(0, malformed.to_string()))
}

/// The process and the type of the event on this line, and the position after them.
fn operation(line: &[u8]) -> Option<(Process, Kind, usize)> {
    let mut before: &[u8] = b"";
    let mut at = 0;
    for word in line.split(|byte| byte.is_ascii_whitespace()) {
        at += word.len();
        if let (Some(process), Some(kind)) = (process(before), kind(word)) {
            return Some((process, kind, at));
        }
        if !word.is_empty() {
            before = word;
        }
        at += 1;
    }
    None
}

/// Whether a word of the line is a type, as on a line with an event.
fn names_type(line: &[u8]) -> bool {
    line.split(|byte| byte.is_ascii_whitespace()).any(|word| kind(word).is_some())
}

fn process(word: &[u8]) -> Option<Process> {
    if word == b":nemesis" {
        return Some(Process::NEMESIS);
    }
    let number = std::str::from_utf8(word).ok()?.parse().ok()?;
    Some(Process(number)).filter(|process| !process.is_nemesis())
}

fn kind(word: &[u8]) -> Option<Kind> {
    Kind::named(std::str::from_utf8(word.strip_prefix(b":")?).ok()?)
}
