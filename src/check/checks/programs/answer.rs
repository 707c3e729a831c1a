//! Turns the output of a checker program into a verdict.

use super::printable;
use crate::files::{self, file};
use crate::plan::{NAME_RULE, is_name};
use crate::terminal::shortened;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::History;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::path::Path;

/// The longest reason that is kept whole, in characters.
const REASON_MAX: usize = 4000;
/// The most operations that are shown.
const OPERATIONS_MAX: usize = 100;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Answer {
    verdict: Validity,
    reason: String,
    class: Option<String>,
    /// The `index` of an event of each operation.
    operations: Option<Vec<Index>>,
}

/// The verdict in the output of the program `name`, or what is wrong with the output.
pub(super) fn verdict(name: &str, output: &[u8], folder: &Path) -> Result<Verdict, String> {
    let answer = parse(output).map_err(|why| {
        let output = String::from_utf8_lossy(output);
        format!("its output is not a verdict ({}): {}", shortened(&why), shortened(output.trim()))
    })?;
    let mut reason: String = answer.reason.chars().take(REASON_MAX).collect();
    if reason.len() < answer.reason.len() {
        reason.push('…');
    }
    let mut verdict = Verdict::new(name, answer.verdict, printable(&reason));
    let mut operations = exhibits(&answer.operations.unwrap_or_default(), folder)?;
    if verdict.validity == Validity::Invalid {
        if operations.len() > OPERATIONS_MAX {
            verdict.why +=
                &format!(" (showing the first {OPERATIONS_MAX} of {} operations)", operations.len());
            operations.truncate(OPERATIONS_MAX);
        }
        let (class, sentence) = (answer.class.unwrap_or_else(|| name.into()), verdict.why.clone());
        verdict.class = Some(class.clone());
        verdict.anomalies = vec![Anomaly { class, key: None, sentence, operations, context: Vec::new() }];
    }
    Ok(verdict)
}

fn parse(output: &[u8]) -> Result<Answer, String> {
    // serde would also take a list for a struct.
    if !output.trim_ascii_start().starts_with(b"{") {
        return Err("expected exactly one JSON object".into());
    }
    let answer: Answer = serde_json::from_slice(output).map_err(|error| error.to_string())?;
    if answer.reason.trim().is_empty() {
        return Err("`reason` is empty".into());
    }
    if !answer.class.as_deref().is_none_or(is_name) {
        return Err(format!("`class` must consist of {NAME_RULE}"));
    }
    Ok(answer)
}

/// The operations that these events belong to, each once, in the order of their invocations.
fn exhibits(events: &[Index], folder: &Path) -> Result<Vec<Exhibit>, String> {
    if events.is_empty() {
        return Ok(Vec::new());
    }
    let history = files::read_history(&folder.join(file::HISTORY));
    let history = history.map_err(|error| format!("cannot read the history: {error}"))?.history;
    let invocation = |&index: &Index| {
        let is_of_client = (index as usize) < history.len() && !history.process(index).is_nemesis();
        let call = match is_of_client.then(|| history.kind(index)) {
            Some(Kind::Invoke) => Some(index),
            Some(_) => history.partner(index),
            None => None,
        };
        call.ok_or_else(|| format!("`operations` contains {index}, which is not the index of a client event"))
    };
    let calls: BTreeSet<Index> = events.iter().map(invocation).collect::<Result<_, _>>()?;
    Ok(calls.into_iter().map(|call| exhibit(&history, call)).collect())
}

fn exhibit(history: &History, call: Index) -> Exhibit {
    let (invocation, completion) = (history.event(call), history.partner(call).map(|at| history.event(at)));
    let mut text = invocation.f.to_owned();
    if !invocation.value.is_nil() {
        text += &format!(" {}", shortened(&invocation.value.to_string()));
    }
    let certain = completion.filter(|done| done.kind != Kind::Info);
    match certain {
        None => text += " (indeterminate)",
        Some(done) if done.is_refusal() => text += " refused",
        Some(done) if done.kind == Kind::Fail => text += " failed",
        Some(done) if done.value.is_nil() && !invocation.value.is_nil() => {}
        Some(done) => text += &format!(" → {}", shortened(&done.value.to_string())),
    }
    if let Some(key) = invocation.key.filter(|_| history.keys().len() > 1) {
        text += &format!(" (key {key})");
    }
    Exhibit {
        call,
        done: certain.map(|done| done.index),
        process: invocation.process.0,
        text,
        called: invocation.time,
        ended: completion.map(|done| done.time),
        guilty: false,
    }
}
