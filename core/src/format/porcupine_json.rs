//! Reads operations of Porcupine: `porcupine.Operation` as Go's `encoding/json` prints it.
//!
//! An operation is one object with the times of its call and its return, so the order is that of the clock.
//! The reader makes a log of them: events sorted by time, calls before returns if times are equal, since
//! Porcupine's intervals are closed. `ClientId` is only a label there, so a client may have several open
//! operations; each further one gets its own process. Input and output have a type of the user in Go;
//! `docs/reference/formats.md` specifies the fields that are accepted here. Any other field is an error: it could be a
//! condition of the operation, and without it the operation would be checked wrongly.

mod structs;

use super::Recording;
use super::encoding::decode;
use super::fields::whole;
use super::json::Reader;
use super::text::{ParseError, ReadError, ended};
use crate::access::Access;
use crate::event::{Event, Kind};
use crate::history::{HistoryBuilder, Malformed};
use crate::mapping::{IGNORED, Mapping};
use crate::process::Process;
use crate::time::Time;
use crate::value::Value;
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use structs::{Decoder, End, INPUT_FIELDS, NUMBERED, OUTPUT_FIELDS, UNEXPORTED, is_zero};

/// Reads an array of operations, or consecutive operations. An operation on a last line that was cut off is
/// dropped and reported. Other operations may have seen its effect, and can look like violations without it.
pub fn read(bytes: &[u8]) -> Result<Recording, ReadError> {
    read_text(&decode(bytes)?, &Mapping::default()).map(|(recording, _)| recording)
}

/// What the events of a Go program's history do not show, although it decides how they can be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GoHabits {
    /// Whether the number 2 was read as `append`, as in the labs of MIT 6.5840.
    pub has_guessed_append: bool,
    /// Whether outputs say if a value exists, so that the zero value need not stand for none.
    pub tells_absence: bool,
    /// Whether the output of a read has no fields.
    pub has_empty_read: bool,
}

impl GoHabits {
    /// Why Go prints a struct without its fields.
    pub const UNEXPORTED: &str = UNEXPORTED;
}

pub(crate) fn read_text(text: &[u8], mapping: &Mapping) -> Result<(Recording, GoHabits), ReadError> {
    let read = |numbered| {
        let mut operations =
            Operations { entries: Vec::new(), decoder: Decoder::new(mapping, numbered), next: 0 };
        let read = operations.read(&mut Reader::new(text));
        ended(text, operations.next, read).map(|torn| (operations, torn))
    };
    let (mut operations, mut torn) = read(NUMBERED)?;
    let numbered = operations.numbering();
    if numbered != NUMBERED {
        (operations, torn) = read(numbered)?;
    }
    let Decoder { mut habits, guessed, .. } = operations.decoder;
    habits.has_guessed_append = guessed[2] && numbered[2] == NUMBERED[2];
    if !mapping.keeps_structs {
        drop_unset_amounts(&mut operations.entries, mapping);
        drop_unset_results(&mut operations.entries, mapping);
    }
    let (builder, overlaps) = log_of(operations.entries, mapping)
        .map_err(|malformed| ReadError::at(text, 0, malformed.to_string()))?;
    let mut complaints = Vec::new();
    if overlaps > 0 {
        complaints.push(format!(
            "operations moved to a separate process because they overlap another operation of the same \
             client: {overlaps}"
        ));
    }
    let guesses = (0..NUMBERED.len()).filter(|number| guessed[*number]);
    let guesses: Vec<String> = guesses.map(|number| format!("{number} as {}", numbered[number])).collect();
    if !guesses.is_empty() {
        let source = if numbered == NUMBERED { "as in the MIT 6.5840 labs" } else { "going by their fields" };
        complaints.push(format!(
            "functions are numbers: reading {}, {source}; name them as in --map 2=delete",
            guesses.join(", ")
        ));
    }
    Ok((Recording { header: None, history: builder.seal(), torn, complaints }, habits))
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

/// The operations that were read so far.
struct Operations<'m> {
    entries: Vec<Entry>,
    decoder: Decoder<'m>,
    /// Where the next operation begins.
    next: usize,
}

impl Operations<'_> {
    /// The functions that the numbers stand for: those of the labs, unless the operations contradict that.
    fn numbering(&self) -> [&'static str; 3] {
        let [get, put, append] = NUMBERED;
        let Decoder { guessed, has_cas_fields, .. } = self.decoder;
        let of = |f: &'static str| self.entries.iter().filter(move |entry| &*entry.f == f);
        let has_argument = |f| of(f).any(|entry| !is_zero(&entry.input));
        let has_result = |f| {
            let mut results = of(f).filter_map(|entry| entry.end.as_ref().filter(|end| end.kind == Kind::Ok));
            results.any(|end| !is_zero(&end.output))
        };
        let is_swapped =
            guessed[0] && guessed[1] && has_argument(get) && !has_result(get) && !has_argument(put);
        // Porcupine's model of etcd has a cas there.
        let last = if guessed[2] && has_cas_fields { "cas" } else { append };
        if is_swapped { [put, get, last] } else { [get, put, last] }
    }

    fn read(&mut self, reader: &mut Reader<'_>) -> Result<(), Box<ParseError>> {
        let list = reader.takes(b'[');
        loop {
            let next = reader.peek();
            self.next = reader.at;
            match next {
                Some(b']') if list && self.entries.is_empty() => break,
                None if !list => return Ok(()),
                _ => self.entries.push(read_operation(reader, &mut self.decoder)?),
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

fn read_operation(reader: &mut Reader<'_>, decoder: &mut Decoder<'_>) -> Result<Entry, Box<ParseError>> {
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
        let field = match decoder.mapping.field(None, &name, &value).to_ascii_lowercase().as_str() {
            IGNORED => continue,
            "clientid" | "process" => &mut client,
            "input" => &mut input,
            "output" => &mut output,
            "call" => &mut call,
            "return" => &mut end,
            _ => {
                extra.push((decoder.name(&name), value));
                continue;
            }
        };
        if field.replace((value, at)).is_some() {
            return Err(ParseError::new(at, format!("duplicate key `{name}`")));
        }
    }
    let missing = |name: &str| ParseError::new(start, format!("this operation has no \"{name}\""));
    let client = client.map(|(value, at)| client_id(&value, at)).transpose()?.unwrap_or(0);
    let is_flat = input.is_none();
    if is_flat {
        input = take_struct(&mut extra, decoder.mapping, |name| name == "op" || INPUT_FIELDS.contains(&name))
            .map(|input| (input, start));
    }
    let (input, input_at) = input.ok_or_else(|| missing("Input"))?;
    let (call, call_at) = call.ok_or_else(|| missing("Call"))?;
    let call = time(&call, call_at)?;
    let end = match end {
        None | Some((Value::Nil, _)) => None,
        Some((value, at)) => match time(&value, at)? {
            End::NEVER => None,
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
    if decoder.mapping.keeps_structs && !is_flat {
        let output = output.map_or(Value::Nil, |(output, _)| output);
        let end = match end {
            Some(at) => Some(End { at, kind: Kind::Ok, output, error: None, may_be_unset: false }),
            None => End::of_partial_result(output),
        };
        let f = decoder.function_in(&input).map_err(|what| ParseError::new(input_at, what))?;
        return Ok(Entry { client, f, key: None, input, call, end, extra });
    }
    let mut input = decoder.input(input).map_err(|what| ParseError::new(input_at, what))?;
    let has_output = output.is_some();
    let (mut output, output_at) = output.unwrap_or((Value::Nil, start));
    if is_flat {
        let f = decoder.mapping.function(&input.f);
        let has_argument = Access::of(f, &input.value, None) == Access::Write || f == "contains";
        if !has_output && !has_argument {
            output = std::mem::replace(&mut input.value, Value::Nil);
        }
        if let Some(Value::Map(flags)) =
            take_struct(&mut extra, decoder.mapping, |name| OUTPUT_FIELDS.contains(&name))
        {
            output = Value::Map(flags.into_iter().chain([(Value::str("value"), output)]).collect());
        }
    }
    let end = match end {
        Some(at) => {
            Some(decoder.output(at, &input, output).map_err(|what| ParseError::new(output_at, what))?)
        }
        None if decoder.mapping.keeps_structs => {
            decoder.output(End::NEVER, &input, output).ok().and_then(|end| End::of_partial_result(end.output))
        }
        None => None,
    };
    Ok(Entry { client, f: input.f, key: input.key, input: input.value, call, end, extra })
}

/// Makes a struct of these fields, for an operation that has them beside its times.
fn take_struct(
    extra: &mut Vec<(Arc<str>, Value)>,
    mapping: &Mapping,
    is_meant: impl Fn(&str) -> bool,
) -> Option<Value> {
    let own = extra
        .extract_if(.., |(name, value)| is_meant(&mapping.field(None, name, value).to_ascii_lowercase()));
    let fields: Box<[_]> = own.map(|(name, value)| (Value::str(&name), value)).collect();
    (!fields.is_empty()).then_some(Value::Map(fields))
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

/// Forgets the amounts of increments and decrements that are all 0: they do not set that field.
fn drop_unset_amounts(entries: &mut [Entry], mapping: &Mapping) {
    let is_step =
        |entry: &Entry| matches!(mapping.function(&entry.f), "inc" | "increment" | "dec" | "decrement");
    if entries.iter().filter(|entry| is_step(entry)).all(|entry| is_zero(&entry.input)) {
        entries.iter_mut().filter(|entry| is_step(entry)).for_each(|entry| entry.input = Value::Nil);
    }
}

/// Forgets the results of each update that only ever has the zero value: it does not set that field.
fn drop_unset_results(entries: &mut [Entry], mapping: &Mapping) {
    let has_result =
        |entry: &&Entry| entry.end.as_ref().is_some_and(|end| end.kind == Kind::Ok && !end.may_be_unset);
    let with_results: HashSet<Arc<str>> =
        entries.iter().filter(has_result).map(|entry| entry.f.clone()).collect();
    for entry in entries.iter_mut().filter(|entry| !with_results.contains(&entry.f)) {
        let f = mapping.function(&entry.f);
        let is_update =
            Access::of(f, &entry.input, None) == Access::Write || matches!(f, "acquire" | "release");
        let needs_result = matches!(f, "cas" | "fetch-and-add" | "add-and-fetch" | "txn");
        if let Some(end) = &mut entry.end
            && end.kind == Kind::Ok
            && is_update
            && !needs_result
        {
            end.output = Value::Nil;
        }
    }
}

/// The log of these operations, and how many of them overlapped another operation of their client.
fn log_of(mut entries: Vec<Entry>, mapping: &Mapping) -> Result<(HistoryBuilder, usize), Malformed> {
    let mut ends: Vec<(i64, bool, u32)> = Vec::with_capacity(2 * entries.len());
    for (i, entry) in entries.iter().enumerate() {
        let i = u32::try_from(i).unwrap_or(u32::MAX);
        ends.push((entry.call, false, i));
        ends.extend(entry.end.as_ref().map(|end| (end.at, true, i)));
    }
    ends.sort_unstable();
    let began = ends.first().map_or(0, |(at, ..)| *at);
    // A partial result is recorded with the last event, so that the history keeps its length in time.
    let last = ends.iter().map(|(at, ..)| *at).rfind(|at| *at != End::NEVER).unwrap_or(began);
    let unit = mapping.time_unit();
    let mut processes = Processes::new(&entries);
    let mut of_entry = vec![Process(0); entries.len()];
    let mut builder = HistoryBuilder::new().with_mapping(mapping.clone());
    for (at, is_return, i) in ends {
        let entry = &mut entries[i as usize];
        let time = Time((at.min(last).wrapping_sub(began) as u64).saturating_mul(unit));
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
