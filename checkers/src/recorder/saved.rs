//! Recorded operations as a history, and the file that a failed assertion leaves.

use elenchus_core::event::{Event, Index, Kind};
use elenchus_core::figure;
use elenchus_core::format::{Recording, jsonl};
use elenchus_core::history::History;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::plain;
use elenchus_core::sorting::OrderBy;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use rustc_hash::FxHashMap;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::PathBuf;

/// An operation as a history has it: its function, key and argument, and its result.
pub(super) type Encoded = Operation<(String, Option<Value>, Value), Value>;

/// The header's key for the verdict of a model that only the test has.
const VERDICT: &str = "verdict";

/// Numbers the calls and returns consecutively, so that they are positions in the history. An indeterminate operation
/// leaves a gap, since it has no return.
pub(super) fn close_gaps<O, R>(operations: &mut [Operation<O, R>]) {
    if operations.iter().all(|it| it.done != Encoded::OPEN) {
        return;
    }
    let ends = operations.iter().flat_map(|it| [it.call, it.done]).filter(|end| *end != Encoded::OPEN);
    // An operation takes at most two positions. Each entry becomes the number of used positions before it.
    let mut used_before: Vec<Index> = vec![0; 2 * operations.len() + 1];
    ends.for_each(|end| used_before[end as usize + 1] = 1);
    for position in 1..used_before.len() {
        used_before[position] += used_before[position - 1];
    }
    for operation in operations {
        operation.call = used_before[operation.call as usize];
        operation.done = used_before.get(operation.done as usize).copied().unwrap_or(Encoded::OPEN);
    }
}

pub(super) fn history(operations: Vec<Encoded>) -> History {
    let last_calls: FxHashMap<_, _> = operations.iter().map(|it| (it.process, it.call)).collect();
    let mut events = Vec::new();
    for Operation { process, op: (f, key, value), outcome, call, done, called, ended } in operations {
        let (f, kind, extra) = (f.into(), Kind::Invoke, Vec::new());
        let invocation = Event { time: called, process, kind, f, key, value, error: None, extra };
        let end = Event { time: ended.unwrap_or(called), kind: Kind::Fail, ..invocation.clone() };
        events.push((call, invocation));
        let end = match outcome {
            Outcome::Ok(value) => Event { kind: Kind::Ok, value, ..end },
            Outcome::Fail(Failure::NotDone(cause)) => Event { error: Some(Value::str(&cause.0)), ..end },
            Outcome::Fail(Failure::Refused(saw)) => {
                Event { error: Some(Value::vector([Value::str("refused")].into_iter().chain(saw))), ..end }
            }
            Outcome::Info(_) if last_calls[&process] == call => continue,
            // The process continues, so this operation must end before its next one.
            Outcome::Info(cause) => {
                let error = Some(Value::str(&cause.0));
                events.push((call, Event { time: called, kind: Kind::Info, error, ..end }));
                continue;
            }
        };
        events.push((done, end));
    }
    events.order_by_key(|(position, event)| (*position, event.kind != Kind::Invoke));
    // A thread may be preempted between taking a position and reading the clock.
    for at in (1..events.len()).rev() {
        events[at - 1].1.time = events[at - 1].1.time.min(events[at].1.time);
    }
    History::seal(events.into_iter().map(|(_, event)| event)).expect("a client has one operation at a time")
}

/// Writes a new file in the temporary directory. Without a built-in model, it includes the verdict.
pub(super) fn save(history: &History, model: Option<&str>, verdict: &Verdict) -> io::Result<PathBuf> {
    // The test harness names a thread after its test.
    let name = std::thread::current().name().unwrap_or("test").to_owned();
    let mut stem: String = name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
    stem.truncate(100);
    let extra = Vec::from_iter(model.is_none().then(|| (VERDICT.to_owned(), plain::to_value(verdict))));
    let header =
        jsonl::Header { name, workload: model.unwrap_or_default().into(), extra, ..Default::default() };
    let mut lines = Vec::new();
    jsonl::write_header(&mut lines, &header);
    history.events().for_each(|event| jsonl::write_event(&mut lines, &event));
    let mut number = std::process::id();
    loop {
        let path = std::env::temp_dir().join(format!("elenchus-{stem}-{number}.jsonl"));
        match File::create_new(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            file => return file?.write_all(&lines).map(|()| path),
        }
    }
}

/// The verdict that a test saved with this history, because only the test has the model. It is never `valid`.
pub fn saved_verdict(recording: &Recording) -> Option<Verdict> {
    let (_, saved) = recording.header.as_ref()?.extra.iter().find(|(name, _)| name == VERDICT)?;
    let (mut verdict, history) = (plain::from_value::<Verdict>(saved).ok()?, &recording.history);
    let is_whole = figure::OPERATIONS.of(&verdict) == Some(history.invocations().count() as u64);
    let mut shown = verdict.anomalies.iter().flat_map(|it| it.operations.iter().chain(&it.context));
    let is_unmoved =
        shown.all(|it| (it.call as usize) < history.len() && history.partner(it.call) == it.done);
    if !is_whole || !is_unmoved || verdict.validity == Validity::Valid {
        let why =
            "the history has changed since a test saved it, and only that test has its model; run it again";
        return Some(Verdict::new(&verdict.checker, Validity::Unknown, why));
    }
    verdict.why += " (the verdict of the test that saved this history; only that test has the model)";
    Some(verdict)
}
