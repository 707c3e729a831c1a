//! Reads operations of Porcupine: `porcupine.Operation` as Go's `encoding/json` prints it.
//!
//! An operation is one object with the times of its call and its return, so the order is that of the clock.
//! The reader makes a log of them: events sorted by time, calls before returns if times are equal, since
//! Porcupine's intervals are closed. `ClientId` is only a label there, so a client may have several open
//! operations; each further one gets its own process. Input and output have a type of the user in Go;
//! `docs/reference/formats.md` specifies the fields that are accepted here. Any other field is an error: it could be a
//! condition of the operation, and without it the operation would be checked wrongly.

use super::Recording;
use super::encoding::decode;
use super::fields::whole;
use super::json::Reader;
use super::text::{ParseError, ReadError, ended};
use crate::event::{Event, Kind};
use crate::history::{HistoryBuilder, Malformed};
use crate::process::Process;
use crate::time::Time;
use crate::value::Value;
use std::collections::HashMap;
use std::sync::Arc;

/// Reads an array of operations, or consecutive operations. An operation on a last line that was cut off is
/// dropped and reported. Other operations may have seen its effect, and can look like violations without it.
pub fn read(bytes: &[u8]) -> Result<Recording, ReadError> {
    read_text(&decode(bytes)?)
}

pub(super) fn read_text(text: &[u8]) -> Result<Recording, ReadError> {
    let mut operations = Operations::default();
    let read = operations.read(&mut Reader::new(text));
    let torn = ended(text, operations.next, read)?;
    let numbered = operations.names.numbered;
    let (builder, overlaps) =
        log_of(operations.entries).map_err(|malformed| ReadError::at(text, 0, malformed.to_string()))?;
    let mut complaints = Vec::new();
    if overlaps > 0 {
        complaints.push(format!(
            "operations moved to a separate process because they overlap another operation of the same \
             client: {overlaps}"
        ));
    }
    if numbered {
        let [get, put, append] = NUMBERED;
        complaints.push(format!(
            "functions are numbers: reading 0 as {get}, 1 as {put} and 2 as {append}, as in the MIT \
             6.5840 labs"
        ));
    }
    Ok(Recording { header: None, history: builder.seal(), torn, complaints })
}

/// Whether this name is a field of an operation, by which the format is recognised.
pub(super) fn is_field(name: &str) -> bool {
    ["clientid", "input", "call", "output", "return", "metadata"]
        .iter()
        .any(|field| name.eq_ignore_ascii_case(field))
}

/// An operation with its call and its return.
struct Entry {
    client: u32,
    f: Arc<str>,
    key: Option<Value>,
    input: Value,
    call: i64,
    end: Option<End>,
    extra: Vec<(Arc<str>, Value)>,
}

/// The return of an operation.
struct End {
    at: i64,
    kind: Kind,
    output: Value,
    error: Option<Value>,
}

/// The operations that were read so far.
#[derive(Default)]
struct Operations {
    entries: Vec<Entry>,
    names: Names,
    /// Where the next operation begins.
    next: usize,
}

impl Operations {
    fn read(&mut self, reader: &mut Reader<'_>) -> Result<(), Box<ParseError>> {
        let list = reader.takes(b'[');
        loop {
            let next = reader.peek();
            self.next = reader.at;
            match next {
                Some(b']') if list && self.entries.is_empty() => break,
                None if !list => return Ok(()),
                _ => self.entries.push(read_operation(reader, &mut self.names)?),
            }
            self.next = reader.at;
            if list && !reader.takes(b',') {
                break;
            }
        }
        if !reader.takes(b']') {
            return reader.expected("`,` or `]`");
        }
        reader.end("the end of the input after the array of operations")
    }
}

fn read_operation(reader: &mut Reader<'_>, names: &mut Names) -> Result<Entry, Box<ParseError>> {
    if !reader.takes(b'{') {
        return reader.expected("an operation: `{`");
    }
    let start = reader.at - 1;
    let (mut client, mut input, mut output, mut call, mut end) = (None, None, None, None, None);
    let (mut extra, mut first) = (Vec::new(), true);
    while let Some(name) = reader.key(&mut first)? {
        reader.peek();
        let at = reader.at;
        let value = reader.value(0)?;
        let field = match name.to_ascii_lowercase().as_str() {
            "clientid" => &mut client,
            "input" => &mut input,
            "output" => &mut output,
            "call" => &mut call,
            "return" => &mut end,
            _ => {
                extra.push((names.get(&name), value));
                continue;
            }
        };
        if field.replace((value, at)).is_some() {
            return Err(ParseError::new(at, format!("duplicate key `{name}`")));
        }
    }
    let missing = |name: &str| ParseError::new(start, format!("this operation has no \"{name}\""));
    let client = client.map(|(value, at)| client_id(&value, at)).transpose()?.unwrap_or(0);
    let (input, input_at) = input.ok_or_else(|| missing("Input"))?;
    let (call, call_at) = call.ok_or_else(|| missing("Call"))?;
    let call = time(&call, call_at)?;
    let end = match end {
        None | Some((Value::Nil, _)) => None,
        Some((value, at)) => match time(&value, at)? {
            i64::MAX => None,
            earlier if earlier < call => {
                let what = format!(
                    "expected a return after the call at {call}, found {earlier}; omit it if the \
                     operation never returned"
                );
                return Err(ParseError::new(at, what));
            }
            later => Some(later),
        },
    };
    let input = decode_input(input, names).map_err(|what| ParseError::new(input_at, what))?;
    let (output, output_at) = output.unwrap_or((Value::Nil, start));
    let end = end
        .map(|at| decode_output(at, &input, output))
        .transpose()
        .map_err(|what| ParseError::new(output_at, what))?;
    Ok(Entry { client, f: input.f, key: input.key, input: input.value, call, end, extra })
}

fn client_id(value: &Value, at: usize) -> Result<u32, Box<ParseError>> {
    let number = whole(value).and_then(|n| u32::try_from(n).ok()).filter(|n| *n < CLIENTS_MAX);
    number.ok_or_else(|| ParseError::new(at, format!("expected a client: a number below {CLIENTS_MAX}")))
}

/// Larger numbers are for the additional processes of clients with several open operations.
const CLIENTS_MAX: u32 = 1 << 31;

fn time(value: &Value, at: usize) -> Result<i64, Box<ParseError>> {
    whole(value)
        .ok_or_else(|| ParseError::new(at, format!("expected a time as a 64-bit integer, found {value}")))
}

/// The input of an operation.
struct Input {
    f: Arc<str>,
    key: Option<Value>,
    value: Value,
}

/// Decodes an input. The names of its fields may be in upper or lower case.
fn decode_input(input: Value, names: &mut Names) -> Result<Input, String> {
    const EXPECTED: &str = "expected an input such as {\"f\":\"write\",\"key\":\"x\",\"value\":1}";
    let Value::Map(fields) = input else { return Err(format!("{EXPECTED}, found {input}")) };
    let (mut f, mut key, mut value, mut from, mut to) = (None, None, None, None, None);
    let mut version = None;
    for (name, mut content) in fields {
        let name = name.as_text().unwrap_or_default();
        let field = match name.to_ascii_lowercase().as_str() {
            "op" if content.as_int().is_some() => {
                content = names.numbered(&content)?;
                &mut f
            }
            "f" | "op" => &mut f,
            "key" => &mut key,
            "value" => &mut value,
            "from" => &mut from,
            "to" => &mut to,
            "version" => &mut version,
            _ => {
                return Err(format!(
                    "unknown input key \"{name}\": expected f (or op), key, value, version, from or to"
                ));
            }
        };
        if field.replace(content).is_some() {
            return Err(format!("duplicate input key \"{name}\""));
        }
    }
    let f = match f {
        Some(Value::Str(name)) => names.get(&name.to_ascii_lowercase()),
        Some(other) => return Err(format!("expected a function name, found {other}")),
        None => return Err(format!("{EXPECTED}, but this one has no \"f\"")),
    };
    if let Some(version) = version {
        let (f, value) = match &*f {
            "get" => (GET_VERSIONED, Value::Nil),
            "put" => (PUT_VERSIONED, Value::vector([value.unwrap_or(Value::Nil), version])),
            _ => return Err(format!("expected get or put in an input with a version, found {f}")),
        };
        return Ok(Input { f: names.get(f), key, value });
    }
    let value = match (from, to) {
        // Go prints all fields of a struct, so other operations may have these too.
        (Some(from), Some(to)) if &*f == "cas" => Value::vector([from, to]),
        _ => value.unwrap_or(Value::Nil),
    };
    Ok(Input { f, key, value })
}

const GET_VERSIONED: &str = "get-versioned";
const PUT_VERSIONED: &str = "put-versioned";

/// Decodes an output of the versioned store of MIT 6.5840 (`KvOutput` in its `models1/kv.go`).
fn decode_versioned(at: i64, input: &Input, output: &Value) -> Result<End, String> {
    let expected = || format!("expected an output with Value, Version and Err, found {output}");
    let Value::Map(fields) = output else { return Err(expected()) };
    let field = |name: &str| {
        let found =
            fields.iter().find(|(key, _)| key.as_text().is_some_and(|key| key.eq_ignore_ascii_case(name)));
        found.map(|(_, value)| value.clone()).filter(|_| fields.len() <= 3).ok_or_else(expected)
    };
    let (error, absent) = (field("err")?, Value::vector([Value::Nil, Value::Int(0)]));
    let refused = |saw: Option<Value>| Some(Value::vector([Value::str("refused")].into_iter().chain(saw)));
    let (kind, output, error) = match (&*input.f, error.as_text().unwrap_or_default()) {
        (GET_VERSIONED, "OK") => (Kind::Ok, Value::vector([field("value")?, field("version")?]), None),
        (GET_VERSIONED, "ErrNoKey") => (Kind::Ok, absent, None),
        (_, "OK") => (Kind::Ok, input.value.clone(), None),
        (_, "ErrNoKey") => (Kind::Fail, input.value.clone(), refused(Some(absent))),
        (PUT_VERSIONED, "ErrVersion") => (Kind::Fail, input.value.clone(), refused(None)),
        (_, "ErrMaybe" | "ErrWrongLeader" | "ErrWrongGroup") => {
            (Kind::Info, input.value.clone(), Some(error))
        }
        _ => {
            return Err(format!(
                "expected OK, ErrNoKey, ErrVersion (of a put), ErrMaybe, ErrWrongLeader or ErrWrongGroup, found {error}"
            ));
        }
    };
    Ok(End { at, kind, output, error })
}

/// Decodes an output: a value, or an object with further fields.
fn decode_output(at: i64, input: &Input, output: Value) -> Result<End, String> {
    if [GET_VERSIONED, PUT_VERSIONED].contains(&&*input.f) {
        return decode_versioned(at, input, &output);
    }
    let mut end = End { at, kind: Kind::Ok, output: Value::Nil, error: None };
    let fields = match output {
        Value::Map(fields) => fields,
        // A bare boolean says whether the swap happened.
        Value::Bool(_) if &*input.f == "cas" => [(Value::str("ok"), output)].into(),
        Value::Nil if &*input.f == "cas" => [].into(),
        output => return Ok(End { output, ..end }),
    };
    let (mut saw, mut exists) = (None, true);
    for (name, content) in fields {
        let name = name.as_text().unwrap_or_default();
        match (name.to_ascii_lowercase().as_str(), content) {
            ("value", value) => end.output = value,
            ("saw", value) => saw = Some(value),
            ("ok", Value::Bool(true)) | ("unknown", Value::Bool(false)) | ("error", Value::Nil) => {}
            ("error", Value::Str(text)) if text.is_empty() => {}
            ("exists", Value::Bool(there)) => exists = there,
            ("ok", Value::Bool(false)) if end.kind == Kind::Ok => end.kind = Kind::Fail,
            ("ok", Value::Bool(false)) => {}
            ("unknown", Value::Bool(true)) => end.kind = Kind::Info,
            ("error", Value::Str(text)) => {
                (end.kind, end.error) = (Kind::Info, Some(Value::Str(text)));
            }
            (_, content) => {
                return Err(format!(
                    "expected the output keys value, ok, saw, exists, unknown (boolean) or error \
                     (string), found \"{name}\" with {content}"
                ));
            }
        }
    }
    if !exists {
        end.output = Value::Nil;
    }
    match end.kind {
        // Go prints a zero value if no value was found, so only `saw` is an observation.
        Kind::Fail => {
            end.output = input.value.clone();
            end.error = Some(Value::vector([Value::str("refused")].into_iter().chain(saw)));
        }
        Kind::Info => end.output = input.value.clone(),
        // The model refuses a successful `cas` with the result false.
        _ if &*input.f == "cas" && end.output != Value::Bool(false) => end.output = input.value.clone(),
        _ if matches!(&*input.f, "put" | "append" | "write") && end.output.as_text() == Some("") => {
            end.output = Value::Nil;
        }
        _ => {}
    }
    Ok(end)
}

/// The log of these operations, and how many of them overlapped another operation of their client.
fn log_of(mut entries: Vec<Entry>) -> Result<(HistoryBuilder, usize), Malformed> {
    let mut ends: Vec<(i64, bool, u32)> = Vec::with_capacity(2 * entries.len());
    for (i, entry) in entries.iter().enumerate() {
        let i = u32::try_from(i).unwrap_or(u32::MAX);
        ends.push((entry.call, false, i));
        ends.extend(entry.end.as_ref().map(|end| (end.at, true, i)));
    }
    ends.sort_unstable();
    let began = ends.first().map_or(0, |(at, ..)| *at);
    let mut processes = Processes::new(&entries);
    let mut of_entry = vec![Process(0); entries.len()];
    let mut builder = HistoryBuilder::new();
    for (at, is_return, i) in ends {
        let entry = &mut entries[i as usize];
        let time = Time(at.wrapping_sub(began) as u64);
        let (f, key) = (entry.f.clone(), entry.key.clone());
        let event = if is_return {
            let End { kind, output, error, .. } =
                entry.end.take().expect("an operation with a return has an end");
            let process = of_entry[i as usize];
            if kind != Kind::Info {
                processes.free(entry.client, process);
            }
            Event { time, process, kind, f, key, value: output, error, extra: Vec::new() }
        } else {
            let process = processes.take(entry.client);
            of_entry[i as usize] = process;
            let (value, extra) = (entry.input.clone(), std::mem::take(&mut entry.extra));
            Event { time, process, kind: Kind::Invoke, f, key, value, error: None, extra }
        };
        builder.push(event)?;
    }
    Ok((builder, processes.overlaps))
}

/// The free processes of each client.
struct Processes {
    free: HashMap<u32, Vec<Process>>,
    next: u32,
    overlaps: usize,
}

impl Processes {
    fn new(entries: &[Entry]) -> Processes {
        let next = entries.iter().map(|entry| entry.client + 1).max().unwrap_or(0);
        Processes { free: HashMap::new(), next, overlaps: 0 }
    }

    fn take(&mut self, client: u32) -> Process {
        let free = self.free.entry(client).or_insert_with(|| vec![Process(client)]);
        free.pop().unwrap_or_else(|| {
            self.overlaps += 1;
            self.next += 1;
            Process(self.next - 1)
        })
    }

    fn free(&mut self, client: u32, process: Process) {
        self.free.entry(client).or_default().push(process);
    }
}

/// The functions that have the numbers 0, 1 and 2 in the labs of MIT 6.5840.
const NUMBERED: [&str; 3] = ["get", "put", "append"];

/// Interned names.
#[derive(Default)]
struct Names {
    known: HashMap<Box<str>, Arc<str>>,
    /// Whether a function was given by its number.
    numbered: bool,
}

impl Names {
    fn get(&mut self, name: &str) -> Arc<str> {
        if let Some(known) = self.known.get(name) {
            return known.clone();
        }
        let new: Arc<str> = name.into();
        self.known.insert(name.into(), new.clone());
        new
    }

    fn numbered(&mut self, number: &Value) -> Result<Value, String> {
        let [get, put, append] = NUMBERED;
        let known = number.as_int().and_then(|n| NUMBERED.get(usize::try_from(n).ok()?));
        let name = known.ok_or_else(|| {
            format!("expected a function: its name, or 0 ({get}), 1 ({put}), 2 ({append}), found {number}")
        })?;
        self.numbered = true;
        Ok(Value::str(name))
    }
}
