//! The message faults in a simulated history. They are notes, because they are too many and too short for the
//! fault log.

use elenchus_core::fault_log::{self, Noted};
use elenchus_core::history::History;
use elenchus_core::note::NoteKind;
use elenchus_core::time::Time;

/// When each message fault began and ended, in the order of the history.
pub fn intervals(history: &History) -> Vec<(Time, Time)> {
    let interval = |note: &Noted| {
        let lasts = note.field("lasts-ns").and_then(|ns| ns.parse().ok()).unwrap_or(0);
        (note.time, Time(note.time.0.saturating_add(lasts)))
    };
    fault_log::notes(history).iter().filter(|note| note.is(NoteKind::MessageFault)).map(interval).collect()
}
