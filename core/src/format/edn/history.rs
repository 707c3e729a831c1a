//! Histories as EDN, as Jepsen writes them.
//!
//! Keys that Jepsen does not define are read and written as extra fields, in their order. Two values that a
//! [`History`] cannot store are kept there as well: an `:index` that is not the event's position (in a part
//! of a longer history), and a `:process` that is a keyword other than `:nemesis`.

use super::Reader;
use super::name::{is_keyword, key_of, name_of};
use crate::event::{Event, Kind};
use crate::format::Recording;
use crate::format::encoding::decode;
use crate::format::fields::{Fields, escape, set_once, unescape};
use crate::format::text::{Bytes, ParseError, ReadError, ended, line_end, push_u64};
use crate::history::{EventRef, History, HistoryBuilder, Malformed};
use crate::mapping::IGNORED;
use crate::process::Process;
use crate::time::Time;
use crate::value::Value;
use std::borrow::Cow;
use std::fmt::Write;

/// Reads a history: maps or `#jepsen.history.Op{…}`, one after the other or within one vector or list. As in
/// [`crate::format::jsonl`], an event on a last line that is cut off is dropped and reported.
pub fn read(bytes: &[u8]) -> Result<Recording, ReadError> {
    read_into(HistoryBuilder::new(), &decode(bytes)?)
}

/// Reads a history with one event on each line.
pub fn read_lines(bytes: &[u8]) -> Result<Recording, ReadError> {
    read_lines_into(HistoryBuilder::new(), &decode(bytes)?)
}

pub(crate) fn read_into(mut builder: HistoryBuilder, text: &[u8]) -> Result<Recording, ReadError> {
    let mut next = 0;
    let read = read_events(&mut Reader::new(text), &mut builder, &mut next);
    let torn = ended(text, next, read)?;
    Ok(Recording { header: None, history: builder.seal(), torn, complaints: Vec::new() })
}

pub(crate) fn read_lines_into(mut builder: HistoryBuilder, text: &[u8]) -> Result<Recording, ReadError> {
    let (mut next, mut read) = (0, Ok(()));
    while next < text.len() && read.is_ok() {
        let end = line_end(text, next);
        read = read_line(&text[next..end], &mut builder).map_err(|error| error.after(next));
        next = if read.is_ok() { end + 1 } else { next };
    }
    let torn = ended(text, next, read)?;
    Ok(Recording { header: None, history: builder.seal(), torn, complaints: Vec::new() })
}

pub(super) fn read_line(line: &[u8], builder: &mut HistoryBuilder) -> Result<(), Box<ParseError>> {
    let mut reader = Reader::new(line);
    reader.skip(0)?;
    if reader.peek().is_none() {
        return Ok(());
    }
    let event = event(&mut reader, builder)?;
    reader.end("the end of the line after an event")?;
    add(event, builder)
}

/// Writes a history as Jepsen's `history.edn`: one map per line.
pub fn write_history(out: &mut Vec<u8>, history: &History) {
    for event in history.events() {
        write_event(out, &event);
    }
}

/// Writes one event as one map on one line.
pub fn write_event(out: &mut Vec<u8>, event: &EventRef<'_>) {
    let own_index = event.extra.iter().position(|(name, value)| {
        &**name == "index" && value.as_int().is_some_and(|n| n >= 0 && n != i64::from(event.index))
    });
    let own_process = event.extra.iter().position(|(name, value)| {
        let named = matches!(value, Value::Keyword(name) if is_keyword(name) && name.as_ref() != "nemesis");
        &**name == "process" && event.process.is_nemesis() && named
    });
    out.push(b'{');
    if own_index.is_none() {
        out.extend_from_slice(b":index ");
        push_u64(out, u64::from(event.index));
        out.extend_from_slice(b", ");
    }
    out.extend_from_slice(b":time ");
    push_u64(out, event.time.0);
    out.extend_from_slice(b", :type :");
    out.extend_from_slice(event.kind.name().as_bytes());
    if own_process.is_none() {
        out.extend_from_slice(b", :process ");
        match event.process {
            Process::NEMESIS => out.extend_from_slice(b":nemesis"),
            Process(number) => push_u64(out, u64::from(number)),
        }
    }
    out.extend_from_slice(b", :f ");
    if is_keyword(event.f) {
        out.push(b':');
        out.extend_from_slice(event.f.as_bytes());
    } else {
        push_value(out, &key_of(event.f));
    }
    for (name, value) in [(":key", event.key), (":value", Some(event.value)), (":error", event.error)] {
        if let Some(value) = value {
            out.extend_from_slice(b", ");
            out.extend_from_slice(name.as_bytes());
            out.push(b' ');
            push_value(out, value);
        }
    }
    for (i, (name, value)) in event.extra.iter().enumerate() {
        out.extend_from_slice(b", ");
        let own = Some(i) == own_index || Some(i) == own_process;
        let name = if own { Cow::Borrowed(name.as_ref()) } else { escape(name) };
        push_value(out, &key_of(&name));
        out.push(b' ');
        push_value(out, value);
    }
    out.extend_from_slice(b"}\n");
}

/// The history with the first element of every client's value that is a vector of two moved into its key:
/// jepsen.independent's tuples `[k v]` as independent objects. Only the caller can know that a workload
/// used them: the value of a cas has the same form. Events that already have a key do not change.
pub fn split_keys(history: &History) -> Result<History, Malformed> {
    History::seal(history.events().map(|event| {
        let event = event.to_event();
        match &event.value {
            Value::Vector(pair) if event.key.is_none() && !event.process.is_nemesis() => {
                match pair.as_ref() {
                    [key, value] => Event { key: Some(key.clone()), value: value.clone(), ..event },
                    _ => event,
                }
            }
            _ => event,
        }
    }))
}

fn push_value(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Int(n) => crate::format::text::push_i64(out, *n),
        value => write!(Bytes(out), "{value}").expect("writing to memory cannot fail"),
    }
}

/// Stores in `next` where the next event begins.
pub(super) fn read_events(
    reader: &mut Reader<'_>,
    builder: &mut HistoryBuilder,
    next: &mut usize,
) -> Result<(), Box<ParseError>> {
    reader.skip(0)?;
    let opened = reader.at;
    let close = match reader.peek() {
        Some(b'[') => b']',
        Some(b'(') => b')',
        _ => return read_sequence(reader, builder, next),
    };
    reader.at += 1;
    loop {
        let closed = reader.closes(opened, close, 0);
        *next = reader.at;
        if closed? {
            break;
        }
        read_event(reader, builder)?;
    }
    reader.end("the end of the input after the vector of events")
}

/// The same for events that are not within a vector.
pub(super) fn read_sequence(
    reader: &mut Reader<'_>,
    builder: &mut HistoryBuilder,
    next: &mut usize,
) -> Result<(), Box<ParseError>> {
    loop {
        reader.skip(0)?;
        *next = reader.at;
        if reader.peek().is_none() {
            return Ok(());
        }
        read_event(reader, builder)?;
    }
}

fn read_event(reader: &mut Reader<'_>, builder: &mut HistoryBuilder) -> Result<(), Box<ParseError>> {
    let event = event(reader, builder)?;
    add(event, builder)
}

/// The fields of the next event, and where it began.
fn event<'a>(
    reader: &mut Reader<'a>,
    builder: &mut HistoryBuilder,
) -> Result<(Fields<'a>, usize), Box<ParseError>> {
    let start = reader.at;
    if reader.peek() == Some(b'#') {
        reader.at += 1;
        let tag = reader.tag()?;
        if !tag.ends_with(".Op") {
            return Err(ParseError::new(start, format!("expected #jepsen.history.Op, found #{tag}")));
        }
        reader.skip(1)?;
    }
    let opened = reader.at;
    if reader.peek() != Some(b'{') {
        return reader.expected("a map: `{`");
    }
    reader.at += 1;
    let mut fields = Fields::default();
    while !reader.closes(opened, b'}', 1)? {
        read_field(reader, builder, &mut fields)?;
    }
    fields.complete_transaction();
    if let Some(missing) = fields.missing() {
        return Err(ParseError::new(start, format!("this event has no :{missing}")));
    }
    Ok((fields, start))
}

fn add((fields, start): (Fields<'_>, usize), builder: &mut HistoryBuilder) -> Result<(), Box<ParseError>> {
    fields.push_to(builder).map_err(|malformed| ParseError::new(start, malformed.to_string()))
}

/// A key and its value.
fn read_field<'a>(
    reader: &mut Reader<'a>,
    builder: &mut HistoryBuilder,
    fields: &mut Fields<'a>,
) -> Result<(), Box<ParseError>> {
    let key = if reader.peek() == Some(b':') {
        Cow::Borrowed(reader.keyword()?)
    } else {
        let key = reader.value(0)?;
        // The string "process" is not the field `:process`: `name_of` has escaped a name that is not a
        // keyword's.
        Cow::Owned(name_of(&key).into_owned())
    };
    reader.skip(1)?;
    if reader.peek() == Some(b'}') {
        return reader.expected(&format!("a value for the key :{key}"));
    }
    let at = reader.at;
    let key = match builder.mapping().and_then(|mapping| mapping.event_field(&key)) {
        Some(IGNORED) => return reader.value(0).map(drop),
        Some(ours) => Cow::Borrowed(ours),
        None => key,
    };
    let value = match (key.as_ref(), reader.peek()) {
        ("type" | "f", Some(b':')) => Err(reader.keyword()?),
        _ => Ok(reader.value(0)?),
    };
    let set = match (key.as_ref(), value) {
        ("type", Err(name)) => kind(builder, name).and_then(|kind| set_once(&mut fields.kind, ":type", kind)),
        ("type", Ok(other)) => Err(wrong_kind(&other.to_string())),
        ("f", Err(name)) => set_once(&mut fields.f, ":f", Cow::Borrowed(name)),
        ("f", Ok(value)) => set_once(&mut fields.f, ":f", Cow::Owned(name_of(&value).into_owned())),
        ("index", Ok(value)) => index(builder, fields, value),
        ("time", Ok(value)) => time(fields, &value),
        ("process", Ok(value)) => process(builder, fields, value),
        ("key", Ok(value)) => set_once(&mut fields.key, ":key", value),
        ("value", Ok(value)) => set_once(&mut fields.value, ":value", value),
        ("error", Ok(value)) => set_once(&mut fields.error, ":error", value),
        (name, Ok(value)) => {
            fields.extra.push((builder.extra_name(unescape(name)), value));
            Ok(())
        }
        (_, Err(_)) => unreachable!("only types and functions are read as keywords"),
    };
    set.map_err(|what| ParseError::new(at, what))
}

fn kind(builder: &HistoryBuilder, name: &str) -> Result<Kind, String> {
    builder.kind_named(name).ok_or_else(|| wrong_kind(&format!(":{name}")))
}

fn wrong_kind(found: &str) -> String {
    format!("expected the type to be :invoke, :ok, :fail or :info, found {found}")
}

/// An index that is not the event's position is kept as an extra field. Jepsen writes -1 for none.
fn index(builder: &mut HistoryBuilder, fields: &mut Fields<'_>, value: Value) -> Result<(), String> {
    let position = builder.len() as u64;
    let index = match value {
        Value::Nil | Value::Int(-1) => return Ok(()),
        Value::Int(n) => u64::try_from(n).map_err(|_| format!("expected a non-negative index, found {n}"))?,
        other => return Err(format!("expected an index, found {other}")),
    };
    set_once(&mut fields.index, ":index", index)?;
    if index != position {
        fields.extra.push((builder.extra_name("index"), value));
    }
    Ok(())
}

/// Jepsen writes -1 for none.
fn time(fields: &mut Fields<'_>, value: &Value) -> Result<(), String> {
    let wrong = || format!("expected a non-negative time in nanoseconds, found {value}");
    let time = match value {
        Value::Nil | Value::Int(-1) => return Ok(()),
        Value::Int(n) => u64::try_from(*n).map_err(|_| wrong())?,
        Value::BigInt(text) => text.parse().map_err(|_| wrong())?,
        _ => return Err(wrong()),
    };
    set_once(&mut fields.time, ":time", Time(time))
}

fn process(builder: &mut HistoryBuilder, fields: &mut Fields<'_>, value: Value) -> Result<(), String> {
    let process = match &value {
        Value::Int(n) => u32::try_from(*n).ok().map(Process).filter(|process| !process.is_nemesis()),
        Value::Keyword(_) => Some(Process::NEMESIS),
        Value::Str(name) => Some(builder.process_named(name)),
        _ => None,
    };
    let wrong = || format!("expected a process: a number below {} or a keyword, found {value}", u32::MAX);
    set_once(&mut fields.process, ":process", process.ok_or_else(wrong)?)?;
    if matches!(&value, Value::Str(_)) || matches!(&value, Value::Keyword(name) if name.as_ref() != "nemesis")
    {
        fields.extra.push((builder.extra_name("process"), value));
    }
    Ok(())
}
