//! Tests of the model itself. A verdict is only as good as the model's answers, and a new model is often wrong.

use super::contest::Contest;
use super::partial_results;
use super::search::Search;
use super::session::{Next, Session, Step, Stop, Variant};
use super::timeline::Task;
use rustc_hash::FxHashSet;

/// How many changes of state are repeated with an unknown result.
const CHANGES_MAX: usize = 256;

/// Asks steps again, in reverse order, which exposes a model that uses global variables, time or random numbers. A
/// linearization relies only on the steps that were possible, and a refutation on all of them.
pub(super) fn refuse_inconsistency(session: &mut Session<'_>, has_refutation: bool) -> Result<(), Stop> {
    let is_relied_on = |(_, next): &(Step, &Next)| has_refutation || !next.states().is_empty();
    let steps = Vec::from_iter(session.answered().rev().filter(is_relied_on).map(|(step, _)| step));
    let answers = session.ask(&steps)?;
    match steps.iter().zip(&answers).find(|(step, next)| session.known(**step) != Some(next)) {
        None => Ok(()),
        Some((step, _)) => Err(Stop::Broken(format!(
            "gave two different answers for {}; a step must depend only on its arguments, and change nothing",
            session.step_text(*step)
        ))),
    }
}

/// The operations that were left out, but could change a state that the refuted key has reached. If there are none, they
/// lead to no other state, and the refutation holds with them too.
pub(super) fn needed_operations(
    contest: &Contest,
    session: &mut Session<'_>,
) -> Result<FxHashSet<u32>, Stop> {
    let mut needed = FxHashSet::default();
    let left_out = FxHashSet::from_iter(contest.timeline.left_out.iter().map(|task| task.operation));
    if left_out.is_empty() {
        return Ok(needed);
    }
    let states = FxHashSet::from_iter(contest.searches().iter().flat_map(Search::states));
    for operation in left_out {
        let steps = Vec::from_iter(states.iter().map(|state| (*state, operation)));
        let answers = session.probe(&steps)?.unwrap_or_default();
        let changes = |((state, _), next): (&Step, &Next)| next.states().iter().any(|after| after != state);
        if steps.iter().zip(&answers).any(changes) {
            needed.insert(operation);
        }
    }
    Ok(needed)
}

/// An indeterminate operation may have had any result, so it must be able to do what one with a result does. A model
/// that overlooks this would accuse a correct system after every timeout.
pub(super) fn refuse_neglected_timeouts(
    contest: &Contest,
    is_read: &dyn Fn(&str) -> bool,
    session: &mut Session<'_>,
) -> Result<(), Stop> {
    let timeline = &contest.timeline;
    let search = contest.refutation();
    let called = &timeline.indeterminate[..timeline.returns[search.farthest_return()].indeterminate];
    let left_out = timeline.left_out.iter().filter(|task| !is_read(&session.operation(task.operation).0.f));
    let called = called.iter().map(|task| timeline.task(*task)).filter(|task| task.late_return.is_none());
    let indeterminate = Vec::from_iter(called.chain(left_out));
    let states = Vec::from_iter(search.states().into_iter().take(CHANGES_MAX));
    let mut functions = FxHashSet::default();
    for task in indeterminate {
        let f = &*session.operation(task.operation).0.f;
        // A Porcupine model learns from the recorded output that the operation is indeterminate.
        if !functions.contains(f) && !reads_partial_result(task, &states, session)? {
            functions.insert(f);
        }
    }
    let is_repeated =
        |task: &Task| task.slot != 0 && functions.contains(&*session.operation(task.operation).0.f);
    let changes = search.changes().rev().filter(|(_, task)| is_repeated(timeline.task(*task)));
    let changes = changes.take(CHANGES_MAX).map(|(state, task)| (state, timeline.task(task).operation));
    let changes: Vec<Step> = changes.collect();

    let mut without_results = Vec::new();
    for (state, operation) in &changes {
        without_results.push((*state, session.vary(*operation, Variant::Indeterminate)));
    }
    let answers = session.ask(&without_results)?;
    let has_no_effect =
        |((state, _), next): &(&Step, Next)| next.states().is_empty() || *next == Next::One(*state);
    match changes.iter().zip(answers).find(has_no_effect) {
        None => Ok(()),
        Some((step, _)) => Err(Stop::Broken(format!(
            "lets {} take effect, but not the same operation with an unknown result; for an indeterminate operation, \
             return the state after it has taken effect",
            session.step_text(*step)
        ))),
    }
}

/// Whether the model answers differently in one of these states if it does not get the task's partial result.
fn reads_partial_result(task: &Task, states: &[u32], session: &mut Session<'_>) -> Result<bool, Stop> {
    if !partial_results::has_one(task, session) {
        return Ok(false);
    }
    let without = session.vary(task.operation, Variant::Indeterminate);
    let steps = |operation: u32| Vec::from_iter(states.iter().map(|state| (*state, operation)));
    Ok(session.probe(&steps(task.operation))? != session.probe(&steps(without))?)
}
