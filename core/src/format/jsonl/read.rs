//! Reads a log of JSON objects: the header and the events.
//!
//! The reader takes each event's fields in any order, without building an object first. A log has one object
//! per line. The output of other programs (`jq .`, `jq -s .`) is read too: objects over several lines, or in
//! one array.
//!
//! A controller that was killed leaves a last line that is cut off. Only such a line is dropped
//! and reported. Any other damage is an error, because an incomplete log is not what happened.

use super::{Header, VERSION};
use crate::event::Kind;
use crate::format::Recording;
use crate::format::encoding::decode;
use crate::format::fields::{Fields, set_once, unescape, whole};
use crate::format::json::Reader;
use crate::format::text::{ParseError, ReadError, ended, line_end};
use crate::history::HistoryBuilder;
use crate::mapping::IGNORED;
use crate::process::{NodeId, Process};
use crate::time::Time;
use crate::value::Value;
use std::borrow::Cow;

/// Reads a log: an optional header, then events.
pub fn read(bytes: &[u8]) -> Result<Recording, ReadError> {
    read_into(HistoryBuilder::new(), &decode(bytes)?)
}

pub(in crate::format) fn read_into(builder: HistoryBuilder, text: &[u8]) -> Result<Recording, ReadError> {
    let mut content = Content::new(builder);
    let mut log = Log { reader: Reader::new(text), content: &mut content };
    // The position of the first event that is not read yet.
    let mut event = 0;
    let read = if has_object_a_line(text) { log.lines(text, &mut event) } else { log.objects(&mut event) };
    let torn = ended(text, event, read)?;
    Ok(content.finish(torn))
}

/// Whether the text has one object per line: it is not an array, and its first object ends on its line. A
/// damaged line before another object counts as a line.
pub(super) fn has_object_a_line(text: &[u8]) -> bool {
    let text = text.trim_ascii_start();
    let (first, rest) = text.split_at(line_end(text, 0));
    let continues = || {
        let mut reader = Reader::new(first);
        reader.value(0).is_err_and(|error| error.at == first.len())
    };
    !text.starts_with(b"[") && (matches!(rest.trim_ascii_start(), [] | [b'{', ..]) || !continues())
}

/// What was read of a log so far.
pub(super) struct Content {
    pub builder: HistoryBuilder,
    header: Option<Header>,
    /// The index of the first event. Other programs count from 1, or export a part of a history.
    first_index: u64,
}

impl Content {
    pub fn new(builder: HistoryBuilder) -> Content {
        Content { builder, header: None, first_index: 0 }
    }

    /// The index that the next event must have, if it has one.
    pub fn next_index(&self) -> u64 {
        self.first_index.saturating_add(self.builder.len() as u64)
    }

    /// Adds the object of a line.
    pub fn add_line(&mut self, line: &[u8]) -> Result<(), Box<ParseError>> {
        Log { reader: Reader::new(line), content: self }.line()
    }

    pub fn finish(self, torn: Option<String>) -> Recording {
        let first = self.first_index;
        let excerpt = (first > 1).then(|| {
            format!(
                "the first event has index {first}: if earlier events are missing, pass the state after \
                 them with --initial"
            )
        });
        let complaints = excerpt.into_iter().collect();
        Recording { header: self.header, history: self.builder.seal(), torn, complaints }
    }
}

/// A log that is being read.
struct Log<'a> {
    reader: Reader<'a>,
    content: &'a mut Content,
}

impl<'a> Log<'a> {
    /// Reads one object per line.
    fn lines(&mut self, text: &'a [u8], event: &mut usize) -> Result<(), Box<ParseError>> {
        while *event < text.len() {
            let end = line_end(text, *event);
            self.reader.restart(&text[*event..end]);
            self.line().map_err(|error| error.after(*event))?;
            *event = end + 1;
        }
        Ok(())
    }

    fn line(&mut self) -> Result<(), Box<ParseError>> {
        if self.reader.peek().is_none() {
            Ok(())
        } else {
            self.object(|reader| reader.end("the end of the line"))
        }
    }

    /// Reads consecutive objects, or an array of them.
    fn objects(&mut self, event: &mut usize) -> Result<(), Box<ParseError>> {
        let is_array = self.reader.takes(b'[');
        if is_array && self.reader.takes(b']') {
            return self.reader.end(AFTER_ARRAY);
        }
        loop {
            let next = self.reader.peek();
            *event = self.reader.at;
            if next.is_none() && !is_array {
                return Ok(());
            }
            self.object(|_| Ok(()))?;
            *event = self.reader.at;
            if is_array && !self.reader.takes(b',') {
                break;
            }
        }
        if !self.reader.takes(b']') {
            return self.reader.expected("`,` or `]`");
        }
        self.reader.end(AFTER_ARRAY)
    }

    /// Reads the header or an event. It is added only if `end` accepts the text after it.
    fn object(
        &mut self,
        end: impl FnOnce(&mut Reader<'a>) -> Result<(), Box<ParseError>>,
    ) -> Result<(), Box<ParseError>> {
        let reader = &mut self.reader;
        let start = reader.at;
        if !reader.takes(b'{') {
            return reader.expected("`{`");
        }
        if self.content.builder.is_empty() && self.content.header.is_none() && is_header(reader) {
            let header = read_header(reader, start)?;
            end(reader)?;
            self.content.header = Some(header);
            return Ok(());
        }
        let mut fields = read_fields(reader, self.content)?;
        end(reader)?;
        fields.complete_transaction();
        if let Some(missing) = fields.missing() {
            return Err(ParseError::new(start, format!("this event has no \"{missing}\"")));
        }
        fields
            .push_to(&mut self.content.builder)
            .map_err(|malformed| ParseError::new(start, malformed.to_string()))
    }
}

const AFTER_ARRAY: &str = "the end of the input after the array of events";

/// Whether the object after this `{` is a header: its first key is `elenchus`, or it has this key and not the
/// `type` of an event.
fn is_header(reader: &Reader<'_>) -> bool {
    let mut ahead = Reader::new(&reader.bytes[reader.at..]);
    if ahead.bytes.trim_ascii_start().starts_with(b"\"elenchus\"") {
        return true;
    }
    let (mut first, mut named) = (true, false);
    while let Ok(Some(key)) = ahead.key(&mut first) {
        match key.as_ref() {
            "type" => return false,
            "elenchus" => named = true,
            _ => {}
        }
        if ahead.value(0).is_err() {
            break;
        }
    }
    named
}

/// Reads the fields of an event, after its `{`.
fn read_fields<'a>(reader: &mut Reader<'a>, content: &mut Content) -> Result<Fields<'a>, Box<ParseError>> {
    let mut fields = Fields::default();
    let mut first = true;
    while let Some(name) = reader.key(&mut first)? {
        reader.peek();
        let at = reader.at;
        let builder = &mut content.builder;
        let ours = builder.mapping().and_then(|mapping| mapping.event_field(&name));
        let set = match ours.unwrap_or(&name) {
            IGNORED if ours.is_some() => reader.value(0).map(|_| Ok(()))?,
            "index" | "time" if skip_absent(reader) => Ok(()),
            "index" => {
                let index = natural(reader, "index", u64::MAX)?;
                // A log with a header is ours, and counts from 0.
                if builder.is_empty() && content.header.is_none() {
                    content.first_index = index;
                }
                let expected = content.next_index();
                if index != expected {
                    let what =
                        format!("expected index {expected}, found {index}: a line was removed or inserted");
                    return Err(ParseError::new(at, what));
                }
                set_once(&mut fields.index, "index", index)
            }
            "time" => set_once(&mut fields.time, "time", Time(natural(reader, "time", u64::MAX)?)),
            "process" => {
                let (process, name) = process(reader, builder)?;
                fields.extra.extend(name.map(|name| (builder.extra_name("process"), name)));
                set_once(&mut fields.process, "process", process)
            }
            "type" => set_once(&mut fields.kind, "type", kind(reader, builder)?),
            "f" => set_once(&mut fields.f, "f", function(reader, builder)?),
            "key" => set_once(&mut fields.key, "key", reader.value(0)?),
            "value" => set_once(&mut fields.value, "value", reader.value(0)?),
            "error" => set_once(&mut fields.error, "error", reader.value(0)?),
            other => {
                let name = builder.extra_name(unescape(other));
                fields.extra.push((name, reader.value(0)?));
                Ok(())
            }
        };
        set.map_err(|what| ParseError::new(at, what))?;
    }
    Ok(fields)
}

/// Reads the header that begins at `start`, after its `{`.
fn read_header(reader: &mut Reader<'_>, start: usize) -> Result<Header, Box<ParseError>> {
    let mut header = Header { version: 0, ..Header::default() };
    let mut first = true;
    while let Some(name) = reader.key(&mut first)? {
        reader.peek();
        let at = reader.at;
        match name.as_ref() {
            "elenchus" => match text(reader)?.as_ref() {
                "history" => {}
                other => {
                    let what = format!("expected \"history\", found \"{other}\": this is not a history");
                    return Err(ParseError::new(at, what));
                }
            },
            "version" => header.version = version(reader)?,
            "name" => header.name = text(reader)?.into(),
            "workload" => header.workload = text(reader)?.into(),
            "initial" => header.initial = reader.value(0)?,
            "concurrency" => header.concurrency = natural(reader, "concurrency", u64::from(u32::MAX))? as u32,
            "nodes" => header.nodes = nodes(reader)?,
            "seed" => header.seed = natural(reader, "seed", u64::MAX)?,
            "began" => header.began = text(reader)?.into(),
            _ => {
                let value = reader.value(0)?;
                header.extra.push((name.into(), value));
            }
        }
    }
    if header.version == 0 {
        return Err(ParseError::new(start, "expected a \"version\" in the header"));
    }
    Ok(header)
}

fn version(reader: &mut Reader<'_>) -> Result<u32, Box<ParseError>> {
    let at = reader.at;
    let version = natural(reader, "version", u64::MAX)?;
    if (1..=u64::from(VERSION)).contains(&version) {
        return Ok(version as u32);
    }
    let newer = if version == 0 { "" } else { ": the file was written by a newer version of elenchus" };
    let what = format!("expected a version from 1 to {VERSION}, found {version}{newer}");
    Err(ParseError::new(at, what))
}

fn nodes(reader: &mut Reader<'_>) -> Result<Vec<NodeId>, Box<ParseError>> {
    let at = reader.at;
    let refuse = || ParseError::new(at, "expected a list of node names");
    let value = reader.value(0)?;
    let Value::Vector(names) = value else { return Err(refuse()) };
    let node = |name: &Value| match name {
        Value::Str(name) => Ok(NodeId::new(name)),
        _ => Err(refuse()),
    };
    names.iter().map(node).collect()
}

/// Skips null or -1, which Jepsen writes for an event without a time or an index.
fn skip_absent(reader: &mut Reader<'_>) -> bool {
    let start = reader.at;
    let is_absent = matches!(reader.peek(), Some(b'-' | b'n'))
        && reader.value(0).is_ok_and(|value| value.is_nil() || whole(&value) == Some(-1));
    if !is_absent {
        reader.at = start;
    }
    is_absent
}

/// Reads the integer from 0 to `max` in a field.
fn natural(reader: &mut Reader<'_>, field: &str, max: u64) -> Result<u64, Box<ParseError>> {
    let (at, value) = (reader.at, reader.value(0)?);
    let number = match &value {
        Value::BigInt(text) => text.parse().ok(),
        value => whole(value).and_then(|n| u64::try_from(n).ok()),
    };
    number.filter(|&n| n <= max).ok_or_else(|| {
        let unit = if field == "time" { " (nanoseconds)" } else { "" };
        ParseError::new(
            at,
            format!("expected an integer from 0 to {max} in \"{field}\"{unit}, found {value}"),
        )
    })
}

/// A process, and its name if it has no number.
fn process(
    reader: &mut Reader<'_>,
    builder: &mut HistoryBuilder,
) -> Result<(Process, Option<Value>), Box<ParseError>> {
    let at = reader.at;
    let value = reader.value(0)?;
    match &value {
        Value::Str(name) if name.as_ref() == "nemesis" => return Ok((Process::NEMESIS, None)),
        Value::Str(name) if !name.is_empty() => {
            let process = builder.process_named(name);
            return Ok((process, Some(value)));
        }
        _ => {}
    }
    let number = whole(&value).and_then(|n| u32::try_from(n).ok()).map(Process);
    let number = number.filter(|process| !process.is_nemesis()).ok_or_else(|| {
        ParseError::new(at, format!("expected a process: a number below {} or \"nemesis\"", u32::MAX))
    });
    number.map(|process| (process, None))
}

/// A function may be a number if a rule gives it a name.
fn function<'a>(reader: &mut Reader<'a>, builder: &HistoryBuilder) -> Result<Cow<'a, str>, Box<ParseError>> {
    let at = reader.at;
    if reader.peek() == Some(b'"') {
        return reader.string();
    }
    let name = reader.value(0)?.to_string();
    match builder.mapping() {
        Some(mapping) if mapping.renamed_function(&name).is_some() || mapping.ignores(&name) => {
            Ok(name.into())
        }
        _ => Err(ParseError::new(at, "expected a string")),
    }
}

fn kind(reader: &mut Reader<'_>, builder: &HistoryBuilder) -> Result<Kind, Box<ParseError>> {
    let at = reader.at;
    let name = text(reader)?;
    builder.kind_named(&name).ok_or_else(|| {
        let what = format!("expected \"invoke\", \"ok\", \"fail\" or \"info\", found \"{name}\"");
        ParseError::new(at, what)
    })
}

fn text<'a>(reader: &mut Reader<'a>) -> Result<Cow<'a, str>, Box<ParseError>> {
    let at = reader.at;
    if reader.peek() == Some(b'"') {
        return reader.string();
    }
    reader.value(0)?;
    Err(ParseError::new(at, "expected a string"))
}
