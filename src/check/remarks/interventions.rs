//! Names what Elenchus had done before a violation beyond the campaign's faults.

use super::{completed_at, seen_at};
use crate::check::checks::operations::SHUTDOWN;
use crate::check::trial::RecordedTrial;
use crate::run::audit::REVIVED;
use elenchus_core::event::Index;
use elenchus_core::fault_log::Noted;
use elenchus_core::note::NoteKind;
use elenchus_core::verdict::Verdict;
use std::collections::BTreeSet;

pub(super) fn forced_kills(trial: &RecordedTrial<'_>, violation: &Verdict) -> Option<String> {
    if trial.built_in_name(violation) == Some(SHUTDOWN) {
        return None;
    }
    let kills = trial.outline.as_ref()?.noted(NoteKind::ShutdownHang);
    let nodes = nodes_before(kills, seen_at(violation))?;
    Some(format!("{nodes} had been killed after failing to shut down (see `shutdown`)"))
}

pub(super) fn final_restart(trial: &RecordedTrial<'_>, violation: &Verdict) -> Option<String> {
    // The verdicts without a counterexample are the audit's own, which name the restart themselves.
    let earliest = violation.anomalies.iter().filter_map(completed_at).min()?;
    let restarts = trial.outline.as_ref()?.noted(NoteKind::FinalRestart);
    let nodes = nodes_before(restarts.filter(|note| note.field(REVIVED).is_none()), earliest)?;
    Some(format!(
        "this appeared only after the final restart, in which the audit killed and started {nodes} (see \
         `final-restart`)"
    ))
}

/// The nodes of the notes before an event, if there are any.
fn nodes_before<'n>(notes: impl Iterator<Item = &'n Noted>, event: Index) -> Option<String> {
    let earlier = notes.filter(|note| note.index < event);
    let nodes = BTreeSet::from_iter(earlier.filter_map(|note| note.field("node")));
    (!nodes.is_empty()).then(|| Vec::from_iter(nodes).join(", "))
}
