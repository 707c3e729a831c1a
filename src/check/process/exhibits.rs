//! Describes the operations that a checker program names. This runs in the child process, which has the history.

use crate::check::job::Exhibits;
use crate::terminal::shortened;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::History;
use elenchus_core::verdict::Exhibit;
use std::collections::BTreeSet;

/// The most operations that are shown.
const OPERATIONS_MAX: usize = 100;

/// The operations that these events belong to, each once, in the order of their invocations.
pub(super) fn of(events: &[Index], history: &History) -> Result<Exhibits, String> {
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
    let first = calls.iter().take(OPERATIONS_MAX).map(|call| exhibit(history, *call)).collect();
    Ok(Exhibits { first, total: calls.len() })
}

fn exhibit(history: &History, call: Index) -> Exhibit {
    let invocation = history.event(call);
    let completion = history.partner(call).map(|at| history.event(at));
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
    let has_several_keys = history.keys().len() > 1;
    if has_several_keys && let Some(key) = invocation.key {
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
