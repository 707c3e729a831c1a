//! Tests of the model itself. A verdict is only as good as the model's answers, and a new model is often wrong.

use super::contest::Contest;
use super::search::Search;
use super::session::{Next, Session, Step, Stop};
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::value::Value;
use rustc_hash::{FxHashMap, FxHashSet};
use std::borrow::Cow;
use std::sync::LazyLock;

static INDETERMINATE: Outcome<Value> = Outcome::Info(Cause(Cow::Borrowed("made up")));
static MADE_UP: LazyLock<Outcome<Value>> = LazyLock::new(|| Outcome::Ok(Value::str("a made-up result")));

/// How many changes of state are repeated with an unknown result.
const CHANGES_MAX: usize = 256;
/// How many steps of each function are varied to find one that the model rejects.
const SAMPLES_MAX: usize = 8;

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

/// Whether an indeterminate read that was left out could change a state that the refuted key has reached. If none can,
/// they lead to no other state, and the refutation holds with them too.
pub(super) fn needs_left_out_reads(contest: &Contest, session: &mut Session<'_>) -> Result<bool, Stop> {
    let reads = FxHashSet::from_iter(contest.timeline.left_out.iter().map(|task| task.operation));
    if reads.is_empty() {
        return Ok(false);
    }
    let states = FxHashSet::from_iter(contest.searches().iter().flat_map(Search::states));
    for read in reads {
        let steps = Vec::from_iter(states.iter().map(|state| (*state, read)));
        let answers = session.probe(&steps)?.unwrap_or_default();
        let changes = |((state, _), next): (&Step, &Next)| next.states().iter().any(|after| after != state);
        if steps.iter().zip(&answers).any(changes) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// An indeterminate operation may have had any result, so it must be able to do what one with a result does. A model
/// that overlooks this would accuse a correct system after every timeout.
pub(super) fn refuse_neglected_timeouts(contest: &Contest, session: &mut Session<'_>) -> Result<(), Stop> {
    let timeline = &contest.timeline;
    let search = contest.refutation();
    let function = |task: u32| &*session.operation(timeline.task(task).operation).0.f;
    let called = &timeline.indeterminate[..timeline.returns[search.farthest_return()].indeterminate];
    let functions = FxHashSet::from_iter(called.iter().map(|task| function(*task)));
    let has_result = |task: u32| timeline.task(task).slot != 0;
    let changes =
        search.changes().rev().filter(|(_, task)| has_result(*task) && functions.contains(function(*task)));
    let changes = changes.take(CHANGES_MAX).map(|(state, task)| (state, timeline.task(task).operation));
    let changes: Vec<Step> = changes.collect();

    let mut without_results = Vec::new();
    for (state, operation) in &changes {
        let (call, _) = session.operation(*operation);
        without_results.push((*state, session.define(call, &INDETERMINATE)));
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

/// Whether the model is known to reject anything: a recorded step, a made-up result, or an operation that is repeated.
pub(super) fn rejects_anything(session: &mut Session<'_>) -> Result<bool, Stop> {
    let mut samples: FxHashMap<&str, Vec<(Step, u32)>> = FxHashMap::default();
    for (step, next) in session.answered() {
        let (call, outcome) = session.operation(step.1);
        if outcome.is_info() {
            continue;
        }
        let Some(after) = next.states().first() else { return Ok(true) };
        let of_function = samples.entry(&call.f).or_default();
        if of_function.len() < SAMPLES_MAX {
            of_function.push((step, *after));
        }
    }
    let mut variations = Vec::new();
    for ((before, operation), after) in samples.into_values().flatten() {
        let (call, _) = session.operation(operation);
        variations.push((after, operation));
        variations.push((before, session.define(call, &MADE_UP)));
    }
    let answers = session.probe(&variations)?;
    Ok(answers.is_none_or(|answers| answers.iter().any(|next| next.states().is_empty())))
}
