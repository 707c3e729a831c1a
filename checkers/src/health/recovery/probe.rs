//! Reads the result of the write probe from the `probe` notes of a history.
//!
//! A finished probe leaves one note per node, with the fields `node`, `write` and `attempts`. If a
//! write succeeded, `ok-ns` is the time of the acknowledgement. If one failed, `failed-ns` is when
//! the last such write was sent, and `error` is why it failed. If no write could be tried, the only
//! note has the reason in `skipped`. An interrupted probe leaves no note.

use elenchus_core::fault_log::{self, Noted};
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::time::Time;

/// The result of the write probe.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Probe {
    /// The history has no result.
    Missing,
    /// No write could be tried, for this reason.
    Skipped(String),
    /// A node acknowledged a write. `failed` is when its last unsuccessful one was sent.
    Accepted { at: Time, failed: Option<Time> },
    /// No node acknowledged one. The error is that of the last attempt.
    Failed { attempts: u64, node: String, error: String },
}

impl Probe {
    pub fn of(history: &History) -> Probe {
        let notes: Vec<Noted> =
            fault_log::notes(history).into_iter().filter(|n| n.is(NoteKind::Probe)).collect();
        let number = |note: &Noted, name: &str| note.field(name)?.parse::<u64>().ok();
        let time = |note: &Noted, name: &str| number(note, name).map(Time);
        let accepted = notes.iter().filter_map(|note| Some((time(note, "ok-ns")?, time(note, "failed-ns"))));
        if let Some((at, failed)) = accepted.min() {
            return Probe::Accepted { at, failed };
        }
        if let Some(why) = notes.iter().find_map(|note| note.field("skipped")) {
            return Probe::Skipped(why.into());
        }
        let last = notes.iter().max_by_key(|note| time(note, "failed-ns"));
        let Some((node, error)) = last.and_then(|note| note.field("node").zip(note.field("error"))) else {
            return Probe::Missing;
        };
        let attempts = notes.iter().filter_map(|note| number(note, "attempts")).fold(0, u64::saturating_add);
        Probe::Failed { attempts, node: node.into(), error: error.into() }
    }
}
