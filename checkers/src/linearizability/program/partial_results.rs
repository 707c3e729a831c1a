//! What the client of an indeterminate operation had learned must have been true at some time, even if the operation never
//! took effect.
//!
//! The search could demand that of every partial result, but each would occupy a slot until the end. So it only demands it
//! of those that the linearization which it has found does not explain.

use super::contest::Contest;
use super::session::{Session, Stop, Variant};
use super::timeline::Task;
use rustc_hash::FxHashSet;

/// How many states are tried at once. The first few after the call usually suffice.
const STATES_AT_ONCE: usize = 32;
/// The most tasks that one more search is told to explain.
const UNEXPLAINED_MAX: usize = 8;

pub(super) fn has_one(task: &Task, session: &Session<'_>) -> bool {
    session.is_as_recorded(task.operation) && session.operation(task.operation).0.partial.is_some()
}

/// Some tasks whose partial results are not possible in any state of the linearization after their calls.
pub(super) fn unexplained(contest: &Contest, session: &mut Session<'_>) -> Result<Vec<Task>, Stop> {
    let timeline = &contest.timeline;
    let explained = FxHashSet::from_iter(timeline.tasks.iter().filter(|it| it.only_observes).map(|it| it.at));
    let tasks = timeline.tasks.iter().chain(&timeline.left_out);
    let open = Vec::from_iter(tasks.filter(|task| has_one(task, session) && !explained.contains(&task.at)));
    let mut unexplained = Vec::new();
    if open.is_empty() {
        return Ok(unexplained);
    }
    let (next_returns, states): (Vec<usize>, Vec<u32>) = contest.linearization().into_iter().unzip();
    for task in open {
        let is_before_call = |next: &usize| {
            timeline.returns.get(*next).is_some_and(|it| timeline.task(it.task).done < task.call)
        };
        let states = &states[next_returns.partition_point(is_before_call)..];
        if fit(task.operation, states, session)? != Fit::Nowhere {
            continue;
        }
        // A model may also reject an operation that cannot take effect, whatever it has recorded.
        let without = session.vary(task.operation, Variant::Indeterminate);
        if fit(without, states, session)? != Fit::Nowhere {
            unexplained.push(*task);
        }
        if unexplained.len() == UNEXPLAINED_MAX {
            break;
        }
    }
    Ok(unexplained)
}

#[derive(PartialEq)]
enum Fit {
    Somewhere,
    Nowhere,
    /// The model fails on the operation, as it may on an indeterminate read.
    Unhandled,
}

fn fit(operation: u32, states: &[u32], session: &mut Session<'_>) -> Result<Fit, Stop> {
    for states in states.chunks(STATES_AT_ONCE) {
        let steps = Vec::from_iter(states.iter().map(|state| (*state, operation)));
        let Some(answers) = session.probe(&steps)? else { return Ok(Fit::Unhandled) };
        if answers.iter().any(|next| !next.states().is_empty()) {
            return Ok(Fit::Somewhere);
        }
    }
    Ok(Fit::Nowhere)
}
