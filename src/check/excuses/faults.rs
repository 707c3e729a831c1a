//! Excuses what a fault did that no real failure would do.

use super::Guarantee::{Convergence, Durability, Recovery};
use super::{Excuse, Scope};
use crate::check::trial::RecordedTrial;
use elenchus_checkers::faults::{UNFIT_FIGURE, UNHEALED_FIGURE};
use elenchus_core::fault::UNFIT;
use elenchus_core::verdict::Verdict;

pub(super) fn excuses(_trial: &RecordedTrial<'_>, verdicts: &[Verdict]) -> Vec<Excuse> {
    let has = |figure| verdicts.iter().any(|verdict| verdict.figures.contains_key(figure));
    let mut excuses = Vec::new();
    if has(UNFIT_FIGURE) {
        // The program saw what no machine would show it, so none of its answers prove anything.
        excuses.push(Excuse::new(format!("{UNFIT} (see `faults`)"), Scope::Everything));
    }
    if has(UNHEALED_FIGURE) {
        let after_healing = Scope::Guarantees(&[Recovery, Convergence, Durability]);
        excuses.push(Excuse::new("a fault was not healed (see `faults`)", after_healing));
    }
    excuses
}
