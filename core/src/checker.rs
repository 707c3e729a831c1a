//! The trait of all checkers, and how they report partial results.

use crate::budget::Budget;
use crate::history::{History, Malformed};
use crate::verdict::{Anomaly, Validity, Verdict};

/// Decides from a history whether the system kept one guarantee.
///
/// Implementations are pure: history and budget in, verdict out. They never hang and never exhaust memory:
/// when the budget is used up, the verdict is `unknown`. If a history cannot be decoded, the result is the
/// error [`Malformed`]: the trial is broken, and nothing is said about the system.
pub trait Checker: Send + Sync {
    /// The checker's name in `verdicts.json`. It never changes.
    fn name(&self) -> &str;

    /// Checks the history.
    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed>;

    /// As [`Checker::check`], but reports each independent part to `watch` as soon as it is decided. A
    /// checker that does not check parts separately reports nothing.
    fn check_watched(
        &self,
        history: &History,
        budget: &Budget,
        _watch: &dyn Watch,
    ) -> Result<Verdict, Malformed> {
        self.check(history, budget)
    }

    /// A check that begins while the history still grows, if the checker has one.
    fn incremental(&self) -> Option<Box<dyn Incremental + '_>> {
        None
    }
}

/// The check of a history that grows. Each call gets the history of the call before, with any number of new events.
pub trait Incremental {
    /// Does some work ahead. It has no effect on the validity.
    fn advance(&mut self, history: &History, budget: &Budget);

    /// Whether that work has met a violation, so that a full check need not wait for its turn.
    fn suspects_violation(&self) -> bool {
        false
    }

    /// As [`Checker::check_watched`], for the complete history.
    fn finish(
        self: Box<Self>,
        history: &History,
        budget: &Budget,
        watch: &dyn Watch,
    ) -> Result<Verdict, Malformed>;
}

/// Receives partial results, from any thread, while the rest of a history is still examined. So they are not
/// lost if the check has to be killed.
///
/// Parts are numbered from 0. The same checker gives the same parts of the same history the same numbers.
pub trait Watch: Sync {
    /// Called before a part is examined. Returns the result if it is already known.
    fn begins(&self, _part: usize) -> Option<Known> {
        None
    }

    /// Called when a part was decided or given up.
    fn decided(&self, part: Decided);
}

/// The result of a part that was examined before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Known {
    /// It is valid. This must be the result of the same checker on the same history.
    Valid,
    /// It cannot be decided, for this reason.
    Hopeless(String),
}

/// The result of one independent part (a key) of a history. An `invalid` here is as certain as in a verdict.
#[derive(Clone, Debug, PartialEq)]
pub struct Decided {
    /// The number of the part.
    pub part: usize,
    /// The number of all parts.
    pub parts: usize,
    /// The result.
    pub validity: Validity,
    /// If it is invalid: the anomaly, before its evidence was collected.
    pub anomaly: Option<Anomaly>,
}

/// Ignores partial results.
pub struct Unwatched;

impl Watch for Unwatched {
    fn decided(&self, _part: Decided) {}
}
