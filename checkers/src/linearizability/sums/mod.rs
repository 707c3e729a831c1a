//! A shortcut for objects whose updates add amounts: counters and banks.
//!
//! Such updates commute, so their order matters only around an *observer*, an operation that requires a certain sum. The
//! general search still tries the subsets of all indeterminate updates, and these never end. Here they are looked up by
//! the amount that is missing instead. The problem contains subset sum, so both halves are incomplete, and leave the rest
//! to the search.
//!
//! | module | what it does |
//! |---|---|
//! | `timeline` | lists the operations that are open at each return |
//! | `timeouts` | finds indeterminate updates with a given sum |
//! | `find` | looks for a linearization, which the model confirms step by step |
//! | `refute` | proves that the operations around the place where `find` got stuck have none |

mod find;
mod refute;
mod timeline;
mod timeouts;

use super::{Shortcut, Task};
use elenchus_core::model::Model;
use elenchus_core::outcome::Outcome;
use find::Search;
use timeline::Sums;

/// A model whose state maps to a number, to which each operation adds a fixed amount.
///
/// Different states may have the same sum. That costs time, and never makes an answer wrong.
pub(crate) trait Additive: Model {
    /// The sum of a state; `None` if it is not known before the first observer.
    fn sum(&self, state: &Self::State) -> Option<i128>;

    /// What an operation adds to the sum if it takes effect.
    fn amount(&self, op: &Self::Op, outcome: &Outcome<Self::Ret>) -> i128;

    /// The only sum at which an operation can have this outcome.
    fn required(&self, op: &Self::Op, outcome: &Outcome<Self::Ret>) -> Option<i128>;
}

/// Decides the operations of one key, if that is possible here.
pub(crate) fn decide<M: Additive>(model: &M, tasks: &[Task<'_, M>]) -> Option<Shortcut> {
    let initial = model.init(&model.key(tasks.first()?.op));
    let sums = Sums::new(model, tasks)?;
    let start = model.sum(&initial).map(|sum| sums.oriented(sum));
    let mut search = Search::new(model, tasks, &sums, initial);
    let mut examined = None;
    while let Err(stuck) = search.run() {
        if examined.replace(stuck) != Some(stuck)
            && let Some(failed) = refute::failure(&sums, start, stuck)
        {
            return Some(located(model, tasks, &sums, failed));
        }
        if !search.retry() {
            return None;
        }
    }
    Some(Shortcut::Linearizable)
}

/// The refutation by the return with this number, which may not be the first that fails.
fn located<M: Additive>(model: &M, tasks: &[Task<'_, M>], sums: &Sums, failed: usize) -> Shortcut {
    let last = &tasks[sums.returning(failed)];
    let before: Vec<Task<'_, M>> = tasks.iter().filter_map(|task| task.before(last.done - 1)).collect();
    let initial = model.init(&model.key(last.op));
    let passes = |sums: Sums| {
        let mut search = Search::new(model, &before, &sums, initial);
        while search.run().is_err() {
            if !search.retry() {
                return false;
            }
        }
        true
    };
    if Sums::new(model, &before).is_some_and(passes) {
        Shortcut::RefutedAt(last.id)
    } else {
        Shortcut::Refuted(Vec::new())
    }
}
