//! Chooses the operation to which a violation is attributed.
//!
//! The search stops at the first return that no order explains. That operation may be innocent: it may have seen the
//! effect of another one, which returns a wrong result only later.

use super::contest::Contest;
use super::session::{Session, Stop, Variant};
use super::timeline::Task;

/// How many of the last states of the longest valid order are tried.
const STATES_MAX: usize = 2_000;

/// An open operation whose result was never possible, if its effect explains the failed one. Otherwise the failed one.
pub(super) fn culprit<'c>(contest: &'c Contest, session: &mut Session<'_>) -> Result<&'c Task, Stop> {
    let timeline = &contest.timeline;
    let failed = contest.failed_task();
    let (updates, states) = contest.refutation().longest_order();
    let states = &states[states.len().saturating_sub(STATES_MAX)..];
    let Some(&last) = states.last() else { return Ok(failed) };
    let open = timeline.open(&timeline.returns[contest.refutation().farthest_return()]);
    for task in open.iter().filter(|task| !updates.contains(task)).map(|task| timeline.task(*task)) {
        if task.at == failed.at
            || task.only_observes
            || !successors(states, task.operation, session)?.is_empty()
        {
            continue;
        }
        let without_result = session.vary(task.operation, Variant::Indeterminate);
        let effects = successors(&[last], without_result, session)?;
        if !successors(&effects, failed.operation, session)?.is_empty() {
            return Ok(task);
        }
    }
    Ok(failed)
}

/// The states to which an operation leads from any of these.
fn successors(states: &[u32], operation: u32, session: &mut Session<'_>) -> Result<Vec<u32>, Stop> {
    if states.is_empty() {
        return Ok(Vec::new());
    }
    let steps = Vec::from_iter(states.iter().map(|state| (*state, operation)));
    let answers = session.probe(&steps)?.unwrap_or_default();
    Ok(answers.iter().flat_map(|next| next.states()).copied().collect())
}
