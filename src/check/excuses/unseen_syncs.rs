//! Excuses the loss of data that a server may have synced without the simulated disk noticing.

use super::{Excuse, Scope};
use crate::check::trial::RecordedTrial;
use crate::run::live::UNSEEN_CALLS;
use elenchus_core::note::NoteKind;
use elenchus_core::verdict::Verdict;

const REASON: &str = "the server may rely on `sync` or `syncfs`, which the simulated disk cannot see on a machine \
    that does not allow seccomp notifications";

pub(super) fn excuses(trial: &RecordedTrial<'_>, _verdicts: &[Verdict]) -> Vec<Excuse> {
    let mut losses = trial.outline.iter().flat_map(|outline| outline.noted(NoteKind::StrictDisk));
    let first_doubtful = losses.find(|loss| loss.field(UNSEEN_CALLS).is_some());
    Vec::from_iter(first_doubtful.map(|loss| Excuse::new(REASON, Scope::After(loss.index))))
}
