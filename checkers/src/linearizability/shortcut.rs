//! A model's decision without a search, and its use to find the first return at which a history fails.
//!
//! A shortcut decides whole histories. A prefix of a log is also a history: operations that have not returned
//! yet are indeterminate in it, or missing if their later outcome says that they changed nothing. A prefix
//! that fails also fails when it grows, so the first failing one can be found by a binary search. A
//! contradiction is complete when the last of its operations has returned: this is an upper bound, and mostly
//! no shorter prefix fails.

use super::Insight;
use super::search_result::Refuted;
use super::task::{NEVER, Position, Task};
use super::time_estimate::TimeEstimate;
use elenchus_core::outcome::Outcome;

/// The result of a model's shortcut.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shortcut {
    /// There is a linearization.
    Linearizable,
    /// There is none: these operations (their [`Task::id`]) contradict each other even if all others are
    /// released. The list is short, with the likeliest members of a witness first; it is empty if the model
    /// does not know them.
    Refuted(Vec<u32>),
    /// There is none, and the first return that no linearization survives is that of this operation (its
    /// [`Task::id`]).
    RefutedAt(u32),
}

impl Shortcut {
    /// The same without the return, for a model that cannot vouch for it.
    pub(crate) fn anywhere(self) -> Shortcut {
        if let Shortcut::RefutedAt(_) = self { Shortcut::Refuted(Vec::new()) } else { self }
    }
}

/// Decides these operations by the model's shortcut: whether they are linearizable, or else the first return
/// that no linearization survives (or a later one, if the time ran out before the first was found). `None` if
/// the model cannot decide, or not in time.
pub(super) fn ask<M: Insight>(
    model: &M,
    tasks: &[Task<'_, M>],
    estimate: &TimeEstimate<'_>,
) -> Option<Result<(), Refuted>> {
    locate(model, tasks, estimate.ask(model, tasks).ok()??, estimate)
}

/// As [`ask`], with the shortcut's answer for all the operations.
pub(super) fn locate<M: Insight>(
    model: &M,
    tasks: &[Task<'_, M>],
    answer: Shortcut,
    estimate: &TimeEstimate<'_>,
) -> Option<Result<(), Refuted>> {
    match answer {
        Shortcut::Linearizable => Some(Ok(())),
        Shortcut::Refuted(ids) => first_failure(model, tasks, &ids, estimate, None).map(Err),
        Shortcut::RefutedAt(id) => failed_at(tasks, id).map(Err),
    }
}

/// The operations as they were known when the log ended at `end`. Unlike in [`Task::before`], those that were
/// called later are included, indeterminate: they cannot explain earlier returns, but can be part of a
/// contradiction.
pub(super) fn until<'h, M: Insight>(mut tasks: Vec<Task<'h, M>>, end: Position) -> Vec<Task<'h, M>> {
    tasks.retain(|task| task.done <= end || !matches!(task.outcome, Outcome::Fail(_)));
    tasks.iter_mut().filter(|task| task.done > end).for_each(|task| task.done = NEVER);
    tasks
}

/// The operations that were called by `end`, as they were known when the log ended there.
fn prefix<'h, M: Insight>(tasks: &[Task<'h, M>], end: Position) -> Vec<Task<'h, M>> {
    let called = tasks.partition_point(|task| task.call <= end);
    let mut prefix = Vec::with_capacity(called);
    prefix.extend(tasks[..called].iter().filter_map(|task| task.before(end)));
    prefix
}

/// The first return at which operations that are not linearizable fail; `ids` are some that contradict each
/// other. A prefix that the model cannot decide counts as `undecided`; without that, the result is `None`.
fn first_failure<M: Insight>(
    model: &M,
    tasks: &[Task<'_, M>],
    ids: &[u32],
    estimate: &TimeEstimate<'_>,
    undecided: Option<&Shortcut>,
) -> Option<Refuted> {
    let returned = tasks.iter().filter(|task| !task.in_doubt());
    let mut returns: Vec<Position> = Vec::with_capacity(returned.clone().count());
    returns.extend(returned.map(|task| task.done));
    returns.sort_unstable();
    let last = |tasks: &[Task<'_, M>], ids: &[u32]| {
        last_return(tasks, ids).map(|done| returns.partition_point(|other| *other < done))
    };
    // The prefix before return `low` is linearizable, the one up to return `high` is not.
    let (mut low, mut high) = (0, last(tasks, ids).unwrap_or(returns.len().saturating_sub(1)));
    let (mut guided, mut step) = (!ids.is_empty(), 1);
    while low < high {
        let middle = if guided { high - step.min(high - low) } else { low.midpoint(high) };
        let prefix = prefix(tasks, returns[middle]);
        let Ok(answer) = estimate.ask(model, &prefix) else { break };
        match answer.or_else(|| undecided.cloned())? {
            Shortcut::Linearizable => (low, guided) = (middle + 1, false),
            Shortcut::RefutedAt(id) => return failed_at(&prefix, id),
            Shortcut::Refuted(ids) => {
                high = last(&prefix, &ids).map_or(middle, |last| last.min(middle));
                step *= 2;
            }
        }
    }
    let at = *returns.get(high)?;
    let id = tasks.iter().find(|task| task.done == at)?.id;
    Some(Refuted { id, at, partial: Vec::new() })
}

/// A return by which these operations have failed, if the model refutes them; it need not be the first.
pub(super) fn failure<M: Insight>(
    model: &M,
    tasks: &[Task<'_, M>],
    answer: Shortcut,
    estimate: &TimeEstimate<'_>,
) -> Option<Refuted> {
    match answer {
        Shortcut::Linearizable => None,
        Shortcut::Refuted(ids) => first_failure(model, tasks, &ids, estimate, Some(&Shortcut::Linearizable)),
        Shortcut::RefutedAt(id) => failed_at(tasks, id),
    }
}

/// The failure at the return of this operation.
fn failed_at<M: Insight>(tasks: &[Task<'_, M>], id: u32) -> Option<Refuted> {
    let at = tasks.iter().find(|task| task.id == id)?.done;
    Some(Refuted { id, at, partial: Vec::new() })
}

/// Longer lists of contradicting operations do not help to find the return. The key is already refuted by
/// then.
const HINT_MAX: usize = 32;

/// The last return of these operations, if they are few.
fn last_return<M: Insight>(tasks: &[Task<'_, M>], ids: &[u32]) -> Option<Position> {
    let few = ids.len() <= HINT_MAX;
    let returned = tasks.iter().filter(|task| few && !task.in_doubt() && ids.contains(&task.id));
    returned.map(|task| task.done).max()
}
