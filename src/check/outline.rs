//! What the later checks need to know of a history.
//!
//! Only the child process reads a history, because only there is the memory limited. It sends this outline to the
//! parent, which searches the logs and concludes.

use super::excuses::client::{self, Mistake};
use super::excuses::shortage::{self, Shortage};
use crate::plan::TrialSpec;
use elenchus_core::fault_log::{self, Noted, Span};
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::time::Time;
use serde::{Deserialize, Serialize};

/// A history without its client operations.
#[derive(Debug, Serialize, Deserialize)]
pub struct Outline {
    pub notes: Vec<Noted>,
    pub faults: Vec<Span>,
    /// The time of the first event, if there is one.
    pub began: Option<Time>,
    pub ended: Time,
    /// When a request or a fault first failed. Refusals do not count.
    pub first_error: Option<Time>,
    /// Why the client could not have shown that the cluster recovered.
    pub client_mistake: Option<Mistake>,
    /// The shortages that the errors of requests and faults name.
    pub shortages: Vec<Shortage>,
}

impl Outline {
    pub fn of(history: &History, plan: &TrialSpec) -> Outline {
        let notes = fault_log::notes(history);
        let spans = fault_log::spans(history);
        // A simulation has neither a client program nor a real machine to blame.
        let is_live = !plan.testbed().can().virtual_time;
        let client_mistake = if is_live { client::mistake(history, &notes, &spans) } else { None };
        let shortages = if is_live { shortage::in_errors(history) } else { Vec::new() };
        let mut failed = history.errors().map(|(index, _)| history.event_without_value(index));

        Outline {
            notes,
            faults: spans,
            began: history.events().next().map(|first| first.time),
            ended: history.latest_time(),
            first_error: failed.find(|event| !event.is_refusal()).map(|event| event.time),
            client_mistake,
            shortages,
        }
    }

    /// The notes of one kind, in the order of the history.
    pub fn noted(&self, kind: NoteKind) -> impl DoubleEndedIterator<Item = &Noted> {
        self.notes.iter().filter(move |note| note.is(kind))
    }

    pub fn spans(&self) -> impl Iterator<Item = &Span> {
        self.faults.iter()
    }
}
