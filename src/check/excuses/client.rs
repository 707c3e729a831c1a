//! Excuses a lack of recovery if the client could not have shown one.

use super::{Excuse, Scope};
use crate::check::observers::timing;
use crate::check::trial::RecordedTrial;
use elenchus_core::event::{Index, Kind};
use elenchus_core::fault_log::{Noted, Span};
use elenchus_core::history::History;
use elenchus_core::marker::Marker;
use elenchus_core::verdict::Verdict;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const PROTOCOL_ERRORS: [Marker; 3] = [Marker::NotAnAnswer, Marker::OtherRequest, Marker::MalformedAnswer];

/// What became of the operations of one function.
#[derive(Default)]
struct Attempts {
    was_answered: bool,
    was_tried_after_healing: bool,
    was_tried_before_faults: bool,
}

/// Why a client could not have shown a recovery.
#[derive(Debug, Serialize, Deserialize)]
pub enum Mistake {
    BrokeProtocol,
    /// This function fails without any fault and never succeeds, so it has nothing to recover from.
    NeverWorked(String),
}

pub(super) fn excuses(trial: &RecordedTrial<'_>, _verdicts: &[Verdict]) -> Vec<Excuse> {
    let reason = match trial.outline.as_ref().and_then(|outline| outline.client_mistake.as_ref()) {
        None => return Vec::new(),
        Some(Mistake::BrokeProtocol) => {
            "the client broke its protocol (`elenchus client check` tests it)".into()
        }
        Some(Mistake::NeverWorked(f)) => {
            format!(
                "no `{f}` succeeded before the first fault either (`elenchus client check` tests the client)"
            )
        }
    };
    vec![Excuse::new(reason, Scope::FailedRequests)]
}

/// Examines a history with these notes and faults.
pub(in crate::check) fn mistake(history: &History, notes: &[Noted], faults: &[Span]) -> Option<Mistake> {
    let final_phase = timing::final_phase(notes)?.index;
    if broke_protocol(history, final_phase) {
        return Some(Mistake::BrokeProtocol);
    }
    never_worked(history, faults, final_phase).map(Mistake::NeverWorked)
}

fn broke_protocol(history: &History, final_phase: Index) -> bool {
    let completions =
        history.invocations().filter(|call| *call > final_phase).filter_map(|call| history.partner(call));
    let mut errors = completions.filter_map(|done| history.event_without_value(done).error?.as_text());
    errors.any(|error| PROTOCOL_ERRORS.iter().any(|kind| kind.marks(error)))
}

fn never_worked(history: &History, faults: &[Span], final_phase: Index) -> Option<String> {
    let injections = faults.iter().filter_map(|span| span.inject);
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
    Some(f.to_string())
}
