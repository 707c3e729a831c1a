//! Adds to each violation what the strict disks had lost before it.

use super::interventions::seen_at;
use crate::check::verdicts::RecordedTrial;
use crate::plan::TrialSpec;
use crate::run::live::UNSEEN_CALLS;
use elenchus_core::event::Index;
use elenchus_core::fault_log::{self, Noted};
use elenchus_core::figure::WARNINGS;
use elenchus_core::note::NoteKind;
use elenchus_core::verdict::{Validity, Verdict};
use std::collections::BTreeSet;
use std::path::Path;

const LISTED_MAX: usize = 3;
pub(crate) const WITHOUT_EFFECT: &str =
    "`strict-disk` has no effect without the fault `power`, `disk` or `crash-point`";
const UNSEEN: &str = "that proves nothing if the server relies on `sync` or `syncfs`, which the strict disk cannot see \
    on this machine, because it does not allow seccomp notifications";

pub(in crate::check) fn review(directory: &Path, plan: &TrialSpec, verdicts: &mut [Verdict]) {
    if plan.strict_disk.is_lenient() {
        return;
    }
    if !plan.needs_disks() {
        return warn(verdicts);
    }
    if Verdict::merge(verdicts) != Validity::Invalid {
        return;
    }
    // The checkers have read the same file: an error would have ended the trial before.
    let Ok(trial) = RecordedTrial::read(directory) else { return };
    let mut losses = fault_log::notes(&trial.history);
    losses.retain(|note| note.is(NoteKind::StrictDisk));
    for verdict in verdicts.iter_mut().filter(|verdict| verdict.validity == Validity::Invalid) {
        let seen_at = seen_at(verdict);
        if losses.iter().any(|note| note.index < seen_at && note.field(UNSEEN_CALLS).is_some()) {
            *verdict =
                Verdict::new(&verdict.checker, Validity::Unknown, format!("{}; {UNSEEN}", verdict.why));
        } else {
            verdict.why += &format!("; {}", describe(&losses, seen_at));
        }
    }
}

/// A trial without any fault has no verdict `faults`.
fn warn(verdicts: &mut [Verdict]) {
    let position = verdicts.iter().position(|verdict| verdict.checker == "faults").unwrap_or(0);
    let Some(verdict) = verdicts.get_mut(position) else { return };
    let mut warnings = WARNINGS.of(verdict).unwrap_or_default();
    warnings.push(WITHOUT_EFFECT.into());
    *verdict = verdict.clone().with(WARNINGS, warnings);
}

/// The latest losses before an event. Failed syncs are noted only when their fault heals, so later notes count if
/// there are no earlier ones.
fn describe(losses: &[Noted], seen_at: Index) -> String {
    if losses.is_empty() {
        return "the strict disk lost no more than the usual one".into();
    }
    let (earlier, later) = losses.split_at(losses.partition_point(|note| note.index < seen_at));
    let mut suspects =
        if earlier.is_empty() { Vec::from_iter(later) } else { earlier.iter().rev().collect() };
    let mut known = BTreeSet::new();
    suspects.retain(|&note| known.insert(note.field("lost")));
    let mut remarks = BTreeSet::new();
    let describe = |note: &&Noted| {
        let [node, lost, ext4] = ["node", "lost", "ext4"].map(|name| note.field(name).unwrap_or_default());
        if remarks.insert(ext4.to_owned()) {
            format!("on {node} {lost} ({ext4})")
        } else {
            format!("on {node} {lost}")
        }
    };
    let mut listed = Vec::from_iter(suspects.iter().take(LISTED_MAX).map(describe));
    if suspects.len() > LISTED_MAX {
        listed.push(format!("and {} more (see the report)", suspects.len() - LISTED_MAX));
    }
    format!("the strict disk lost, {}", listed.join("; "))
}
