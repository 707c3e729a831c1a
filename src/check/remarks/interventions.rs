//! Adds to each violation what Elenchus had done before it beyond the campaign's faults: the kill of a node that did
//! not shut down, and the final restart.

use crate::check::checks::operations::SHUTDOWN;
use crate::check::verdicts::RecordedTrial;
use crate::plan::TrialSpec;
use crate::run::audit::REVIVED;
use elenchus_core::event::Index;
use elenchus_core::fault_log::{self, Noted};
use elenchus_core::fault_traits::Trait;
use elenchus_core::note::NoteKind;
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use std::collections::BTreeSet;
use std::path::Path;

pub(in crate::check) fn review(directory: &Path, plan: &TrialSpec, verdicts: &mut [Verdict]) {
    let restarts = plan.audit.as_ref().is_some_and(|audit| !audit.restart.is_empty());
    if Verdict::merge(verdicts) != Validity::Invalid || !restarts && !plan.has_trait(Trait::Audited) {
        return;
    }
    // The checkers have read the same file, and reported any error.
    let Ok(trial) = RecordedTrial::read(directory) else { return };
    let notes = fault_log::notes(&trial.history);
    let kills = Vec::from_iter(notes.iter().filter(|note| note.is(NoteKind::ShutdownHang)));
    let is_final_restart = |note: &&Noted| note.is(NoteKind::FinalRestart) && note.field(REVIVED).is_none();
    let restarts = Vec::from_iter(notes.iter().filter(is_final_restart));
    for verdict in verdicts.iter_mut().filter(|it| it.validity == Validity::Invalid && it.checker != SHUTDOWN)
    {
        if let Some(nodes) = nodes_before(&kills, seen_at(verdict)) {
            verdict.why += &format!("; {nodes} had been killed after failing to shut down (see `shutdown`)");
        }
        // The verdicts without a counterexample are the audit's own, which name the restart themselves.
        let earliest = verdict.anomalies.iter().filter_map(completed_at).min();
        if let Some(nodes) = earliest.and_then(|earliest| nodes_before(&restarts, earliest)) {
            verdict.why += &format!(
                "; this appeared only after the final restart, in which the audit killed and started {nodes} \
                 (see `final-restart`)"
            );
        }
    }
}

/// The event that completes the first counterexample.
pub(in crate::check) fn seen_at(verdict: &Verdict) -> Index {
    verdict.anomalies.first().and_then(completed_at).unwrap_or(Index::MAX)
}

fn completed_at(anomaly: &Anomaly) -> Option<Index> {
    anomaly.operations.iter().filter_map(|operation| operation.done).max()
}

/// The nodes of the notes before an event, if there are any.
fn nodes_before(notes: &[&Noted], event: Index) -> Option<String> {
    let earlier = notes.iter().filter(|note| note.index < event);
    let nodes = BTreeSet::from_iter(earlier.filter_map(|note| note.field("node")));
    (!nodes.is_empty()).then(|| Vec::from_iter(nodes).join(", "))
}
