//! Whether a history shows enough for a pass to be meaningful.
//!
//! If no operation succeeded, or written values were never observed, a checker finds no violation, but has
//! not shown anything either. Such a history is `unknown`, not `valid`.

use crate::evidence::OBSERVED_SHARE_MIN;
use elenchus_core::event::Index;
use elenchus_core::figure;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::verdict::Verdict;

/// What a history contains to be examined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Coverage {
    ok: usize,
    fail: usize,
    refused: usize,
    info: usize,
    mutations: usize,
    observed: usize,
}

/// Whether an operation succeeded with an answer that depends on the state.
pub(crate) fn observes<M: Model>(model: &M, operation: &Operation<M::Op, M::Ret>) -> bool {
    operation.outcome.is_ok() && !model.overwrites(&operation.op)
}

/// Whether no update succeeded, given whether each did. A history that only reads an initial state needs none.
pub(crate) fn lacks_update(updates: impl Iterator<Item = bool>, has_initial: bool) -> bool {
    let mut updates = updates.peekable();
    (updates.peek().is_some() || !has_initial) && !updates.any(|is_ok| is_ok)
}

/// The reason of the verdict for such a history.
pub(crate) fn no_update(function: &str) -> String {
    format!("no {function} succeeded, so nothing was checked")
}

impl Coverage {
    /// Counts an operation.
    pub(crate) fn count<R>(&mut self, outcome: &Outcome<R>) {
        match outcome {
            Outcome::Ok(_) => self.ok += 1,
            Outcome::Fail(failure) => {
                self.fail += 1;
                self.refused += usize::from(matches!(failure, Failure::Refused(_)));
            }
            Outcome::Info(_) => self.info += 1,
        }
    }

    /// Counts an acknowledged mutation, and whether an ok observation of its key began after it.
    pub(crate) fn mutation(&mut self, observed: bool) {
        self.mutations += 1;
        self.observed += usize::from(observed);
    }

    /// Counts an operation of a model. `observed_at` is the last call of its key that [`observes`].
    pub(crate) fn add<M: Model>(
        &mut self,
        model: &M,
        operation: &Operation<M::Op, M::Ret>,
        observed_at: Option<Index>,
    ) {
        let is_observed = observed_at.is_some_and(|call| operation.done < call);
        self.add_outcome(model, &operation.op, &operation.outcome, is_observed);
    }

    /// The same for the parts of an operation. `is_observed` says whether an observation began after its end.
    #[inline]
    pub(crate) fn add_outcome<M: Model>(
        &mut self,
        model: &M,
        op: &M::Op,
        outcome: &Outcome<M::Ret>,
        is_observed: bool,
    ) {
        self.count(outcome);
        if outcome.is_ok() && !model.inert(op, outcome) {
            self.mutation(is_observed);
        }
    }

    /// Counts all mutations so far as observed.
    pub(crate) fn observe_all(&mut self) {
        self.observed = self.mutations;
    }

    /// Adds the counts of other keys.
    pub(crate) fn merge(&mut self, other: &Coverage) {
        self.ok += other.ok;
        self.fail += other.fail;
        self.refused += other.refused;
        self.info += other.info;
        self.mutations += other.mutations;
        self.observed += other.observed;
    }

    /// Why a pass would be meaningless, if so.
    pub(crate) fn vacuous(&self) -> Option<String> {
        if self.ok == 0 {
            return Some("no operation succeeded, so nothing was checked".to_owned());
        }
        let needed = OBSERVED_SHARE_MIN * self.mutations as f64;
        ((self.observed as f64) < needed).then(|| {
            format!(
                "only {} of {} acknowledged updates were followed by a successful read of their key",
                self.observed, self.mutations
            )
        })
    }

    /// Adds the counts to the verdict as figures.
    pub(crate) fn add_figures(&self, verdict: Verdict) -> Verdict {
        verdict
            .with_figure(figure::OPERATIONS.name(), self.ok + self.fail + self.info)
            .with_figure("ok", self.ok)
            .with_figure("fail", self.fail)
            .with_figure("refused", self.refused)
            .with_figure("info", self.info)
            .with_figure("mutations_acknowledged", self.mutations)
            .with_figure("mutations_observed", self.observed)
    }
}
