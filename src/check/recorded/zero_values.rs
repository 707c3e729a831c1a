//! A Go string or number cannot be nil, so a Go program records `""` or 0 where it found nothing.

use super::input::Input;
use crate::check::job::Job;
use elenchus_core::event::Kind;
use elenchus_core::history::History;
use elenchus_core::mapping::Mapping;
use elenchus_core::value::Value;

/// The functions of registers and key-value stores, which have an initial value.
const OF_CELLS: [&str; 7] = ["read", "write", "cas", "get", "put", "append", "delete"];
/// The functions that return a value of a collection, or nil if it is empty.
const OF_COLLECTIONS: [&str; 8] = ["dequeue", "peek", "top", "pop", "take", "poll", "take-max", "take-min"];

/// Whether Go gives this value to a field that was not set.
pub(super) fn is_zero(value: &Value) -> bool {
    matches!(value, Value::Nil | Value::Int(0)) || value.as_text() == Some("")
}

/// Whether the file has no other way to say that nothing was found.
fn needs_zero_values(input: &Input) -> bool {
    input.habits.go.as_ref().is_some_and(|go| !go.tells_absence)
}

/// The value with which the registers or keys of a Go program's history begin, if an operation has found it.
pub(super) fn initial(job: &Job, input: &Input) -> Option<Value> {
    let is_of_cells = match &job.model {
        Some(model) => ["register", "cas-register", "kv"].contains(&model.as_str()),
        None => input.functions().iter().all(|f| OF_CELLS.contains(f)),
    };
    if job.initial.is_some() || !needs_zero_values(input) || !is_of_cells {
        return None;
    }
    let history = &input.recording.history;
    let found = history.events().filter(|event| !event.process.is_nemesis()).filter_map(|event| {
        let is_echo = history.partner(event.index).is_some_and(|call| history.value(call) == event.value);
        match (event.kind, event.f) {
            (Kind::Invoke, "cas") => event.value.as_items()?.first(),
            (Kind::Ok, "read" | "get") => Some(event.value),
            // An update may return the previous value.
            (Kind::Ok, _) if !event.value.is_nil() && !is_echo => Some(event.value),
            _ => None,
        }
    });
    let mut zeros = found.filter(|value| is_zero(value));
    let first = zeros.next().filter(|zero| !zero.is_nil())?;
    zeros.all(|other| other == first).then(|| first.clone())
}

/// Replaces the zero value that a collection returned with nil, if it was never added. The note says so.
pub(super) fn empty_results(input: &Input) -> Option<(History, String)> {
    if !needs_zero_values(input) {
        return None;
    }
    let history = &input.recording.history;
    let clients = || history.events().filter(|event| !event.process.is_nemesis());
    let mut results = clients().filter(|event| event.kind == Kind::Ok && OF_COLLECTIONS.contains(&event.f));
    let zero = results.find(|event| is_zero(event.value)).filter(|event| !event.value.is_nil())?.value;
    if clients()
        .any(|event| event.kind == Kind::Invoke && !OF_COLLECTIONS.contains(&event.f) && event.value == zero)
    {
        return None;
    }
    let mapping = Mapping::parse(&[format!("{zero}=absent")]).ok()?;
    let note =
        format!("the result {zero}, Go's zero value, is read as an empty collection, since nothing adds it");
    Some((mapping.translate_values(history).ok()?.into_owned(), note))
}
