//! Excuses what a fault did that no real failure would do.

use super::Guarantee::{Convergence, Durability, Recovery};
use super::{Excuse, Scope};
use crate::check::trial::RecordedTrial;
use elenchus_core::fault::UNFIT;
use elenchus_core::figure::{self, Figure};
use elenchus_core::verdict::Verdict;

pub(super) fn excuses(_trial: &RecordedTrial<'_>, verdicts: &[Verdict]) -> Vec<Excuse> {
    let has = |count: Figure<usize>| verdicts.iter().any(|verdict| count.of(verdict).is_some());
    let mut excuses = Vec::new();
    if has(figure::UNFIT) {
        // The program saw what no machine would show it, so none of its answers prove anything.
        excuses.push(Excuse::new(format!("{UNFIT} (see `faults`)"), Scope::Everything));
    }
    if has(figure::UNHEALED) {
        let after_healing = Scope::Guarantees(&[Recovery, Convergence, Durability]);
        excuses.push(Excuse::new("a fault was not healed (see `faults`)", after_healing));
    }
    excuses
}
