//! The few operations that prove that a key is not linearizable.
//!
//! To *release* an operation is to let it happen at any time or never, with any answer. A *witness* is a set
//! of operations such that the history with all others released is not linearizable, and releasing any member
//! makes it so. Releasing only removes constraints, so a superset of a witness also refutes.
//!
//! Operations are released and not deleted: without its write, any read would count as a violation.
//!
//! The search for evidence ends with its time: a model is not asked if its answer would come too late
//! (`time_estimate`), and the last part of the time is reserved for steps that need only few operations.
//!
//! `minimise` finds the witness; `refuted_key` decides whether a set of operations refutes.

mod minimise;
mod refuted_key;

use super::Insight;
use super::time_estimate::TimeEstimate;
use super::{NEVER, Position};
use elenchus_core::budget::Budget;
use elenchus_core::event::Index;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use minimise::WitnessSearch;
use refuted_key::{Limits, ModelKey, Question, RefutedKey};
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

/// With more reads in a witness, none is singled out: each test checks the whole key.
const READS_MAX: usize = 4;

/// The proof that a key is not linearizable. Operations are indices into the checked list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// The witness, in the order of calls.
    pub witness: Vec<usize>,
    /// Whether releasing any member makes the rest linearizable; `false` if the budget ran out before that
    /// was certain.
    pub minimal: bool,
    /// The member at whose return no order of the witness is left.
    pub guilty: usize,
    /// The longest linearization of the operations before the return that no linearization survived, in its
    /// order. May be empty if the budget ran out.
    pub partial: Vec<usize>,
}

/// Finds the evidence on a refuted key. `part` are its operations; `failed` is the one whose return no
/// linearization survived.
pub fn evidence<M: Insight>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    part: &[usize],
    failed: usize,
    budget: &Budget,
) -> Evidence {
    evidence_after(model, operations, part, failed, NEVER, (budget, Duration::ZERO))
}

/// As [`evidence`], in the log up to `horizon`, for a model whose shortcut is known to take `took`.
pub(super) fn evidence_after<M: Insight>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    part: &[usize],
    failed: usize,
    horizon: Position,
    (budget, took): (&Budget, Duration),
) -> Evidence {
    let part =
        &Vec::from_iter(part.iter().copied().filter(|at| Position::from(operations[*at].call) < horizon));
    let (key, doubt) = (model.key(&operations[part[0]].op), Outcome::info("released"));
    let place = part.iter().position(|i| *i == failed).expect("what failed is one of the key's");
    find_evidence(
        &ModelKey { model, key, operations, part, horizon, doubt: &doubt },
        part,
        place,
        (budget, took),
    )
}

/// As [`evidence`], independent of the model's types; `failed` is an index into `part`.
fn find_evidence(
    refuted_key: &dyn RefutedKey,
    part: &[usize],
    failed: usize,
    (budget, took): (&Budget, Duration),
) -> Evidence {
    let search = |budget| {
        let estimate = TimeEstimate::new(budget, part.len(), took);
        WitnessSearch {
            refuted_key,
            count: part.len(),
            limits: Limits { budget, estimate, memory: AtomicUsize::new(0) },
        }
    };
    let most = without_reserve(budget);
    let (mut witness, minimal) = search(&most).witness(failed);
    // Where nothing is released, the failure is known.
    let guilty = match witness.len() == part.len() {
        true => failed,
        false => search(budget).guilty(&witness).unwrap_or(failed),
    };
    // Without a separate limit, this search would use up the time in which the anomaly is explained.
    let partial = search(&without_reserve(budget)).partial(refuted_key.interval(failed).done);
    witness.sort_by_cached_key(|at| refuted_key.interval(*at).call);
    let of = |places: Vec<usize>| places.into_iter().map(|at| part[at]).collect();
    Evidence { witness: of(witness), minimal, guilty: part[guilty], partial: of(partial) }
}

/// The read of a small witness without which all of `part` is linearizable, if that is not the `blamed` operation: the
/// search fails at the first return that contradicts a wrong read, which may be a correct one.
pub(super) fn wrong_read<M: Insight>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    (part, witness): (&[usize], &[usize]),
    blamed: Index,
    (budget, took): (&Budget, Duration),
) -> Option<usize> {
    let is_read = |at: &usize| {
        let Operation { op, outcome, .. } = &operations[*at];
        outcome.is_ok() && model.inert(op, outcome)
    };
    let (own, others): (Vec<usize>, Vec<usize>) =
        witness.iter().copied().filter(is_read).partition(|at| operations[*at].call == blamed);
    if others.is_empty() || others.len() > READS_MAX {
        return None;
    }
    let (key, doubt) = (model.key(&operations[part[0]].op), Outcome::info("released"));
    let (key, budget) =
        (ModelKey { model, key, operations, part, horizon: NEVER, doubt: &doubt }, &without_reserve(budget));
    let limits =
        Limits { budget, estimate: TimeEstimate::new(budget, part.len(), took), memory: AtomicUsize::new(0) };
    let repairs = |read: &usize| {
        let held: Vec<bool> = part.iter().map(|at| at != read).collect();
        let has_time = !budget.is_over() && limits.estimate.has_time(part.len());
        has_time && key.refutes(&held, Question::Exact, &limits) == Some(false)
    };
    others.into_iter().rfind(repairs).filter(|_| !own.iter().any(repairs))
}

/// The budget without the last sixth of its time.
fn without_reserve(budget: &Budget) -> Budget {
    let budget = budget.clone();
    match budget.remaining() {
        Some(left) => budget.within(left * 5 / 6),
        None => budget,
    }
}
