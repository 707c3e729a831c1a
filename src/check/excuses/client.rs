//! Keeps a system from being blamed for a lack of recovery if its client could not have shown one.

use elenchus_core::event::{Index, Kind};
use elenchus_core::fault_log;
use elenchus_core::history::History;
use elenchus_core::verdict::Verdict;
use std::collections::BTreeMap;

/// The class of a verdict that rests only on requests that failed.
const NO_RECOVERY: &str = "no-recovery";

/// How the errors begin that Elenchus records for an answer that breaks the client protocol. A history has only their
/// text.
const PROTOCOL_ERRORS: [&str; 3] = [
    "the client printed a line that is not a valid answer",
    "the client answered request",
    "the client's answer",
];

/// What became of the operations of one function.
#[derive(Default)]
struct Attempts {
    was_answered: bool,
    was_tried_after_healing: bool,
    was_tried_before_faults: bool,
}

/// Why the client may be the cause of this violation.
pub(in crate::check) fn behind(verdict: &Verdict, history: &History) -> Option<String> {
    if verdict.class.as_deref() != Some(NO_RECOVERY) {
        return None;
    }
    let final_phase = crate::check::observers::timing::final_phase(&fault_log::notes(history))?.index;
    broke_protocol(history, final_phase).or_else(|| never_worked(history, final_phase))
}

fn broke_protocol(history: &History, final_phase: Index) -> Option<String> {
    let completions =
        history.invocations().filter(|call| *call > final_phase).filter_map(|call| history.partner(call));
    let mut errors = completions.filter_map(|done| history.event_without_value(done).error?.as_text());
    errors
        .any(|error| PROTOCOL_ERRORS.iter().any(|start| error.starts_with(start)))
        .then(|| "the client broke its protocol (`elenchus client check` tests it)".into())
}

/// What fails without any fault, and never succeeds, has nothing to recover from.
fn never_worked(history: &History, final_phase: Index) -> Option<String> {
    let injections = fault_log::spans(history).into_iter().filter_map(|span| span.inject);
    let first_fault = injections.map(|(index, _)| index).min().unwrap_or(final_phase);
    let mut functions: BTreeMap<&str, Attempts> = BTreeMap::new();
    for done in history.invocations().filter_map(|call| history.partner(call)) {
        let event = history.event_without_value(done);
        let attempts = functions.entry(event.f).or_default();
        attempts.was_answered |= event.kind == Kind::Ok || event.is_refusal();
        attempts.was_tried_after_healing |= done > final_phase;
        attempts.was_tried_before_faults |= done < first_fault;
    }
    let is_broken =
        |it: &Attempts| !it.was_answered && it.was_tried_before_faults && it.was_tried_after_healing;
    let (f, _) = functions.iter().find(|(_, attempts)| is_broken(attempts))?;
    Some(format!(
        "no `{f}` succeeded before the first fault either (`elenchus client check` tests the client)"
    ))
}
