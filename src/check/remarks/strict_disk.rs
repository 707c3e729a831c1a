//! Names what the strict disks had lost before a violation.

use super::seen_at;
use crate::check::trial::RecordedTrial;
use elenchus_core::event::Index;
use elenchus_core::fault_log::Noted;
use elenchus_core::note::NoteKind;
use elenchus_core::verdict::Verdict;
use std::collections::BTreeSet;

const LISTED_MAX: usize = 3;

pub(super) fn losses(trial: &RecordedTrial<'_>, violation: &Verdict) -> Option<String> {
    if trial.plan.strict_disk.is_lenient() || !trial.plan.needs_disks() {
        return None;
    }
    let losses = Vec::from_iter(trial.outline.as_ref()?.noted(NoteKind::StrictDisk));
    Some(describe(&losses, seen_at(violation)))
}

/// The latest losses before an event. Failed syncs are noted only when their fault heals, so later notes count if
/// there are no earlier ones.
fn describe(losses: &[&Noted], seen_at: Index) -> String {
    if losses.is_empty() {
        return "the strict disk lost no more than the usual one".into();
    }
    let (earlier, later) = losses.split_at(losses.partition_point(|note| note.index < seen_at));
    let mut suspects =
        if earlier.is_empty() { later.to_vec() } else { earlier.iter().rev().copied().collect() };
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
    format!("possibly related: the strict disk lost, {}", listed.join("; "))
}
