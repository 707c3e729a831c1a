//! Decides a group of keys in one session, so that each request has the steps of all of them.

use super::calls::Recorded;
use super::contest::Contest;
use super::counterexample::{self, Counterexample};
use super::search::Progress;
use super::session::{Session, Stop, Variant};
use super::timeline::{Slots, Task, Timeline, TooConcurrent};
use super::{blame, late_returns, partial_results, scrutiny};
use crate::linearizability::verdict::ANOMALIES_MAX;
use crate::linearizability::{Answer, Spent};
use elenchus_core::budget::Budget;
use elenchus_core::sorting::OrderBy;
use std::time::Duration;

/// In the first pass, a key may try so many branches, and so many more for each of its operations.
const QUICK_WORK: u64 = 20_000;
const QUICK_WORK_PER_OPERATION: u64 = 100;
/// How long other keys may still take once there is a violation.
pub(super) const AFTER_VIOLATION: Duration = Duration::from_secs(2);

/// One object of the history.
pub(super) struct Key<'h> {
    /// `None` if the history has only one.
    pub name: Option<String>,
    pub operations: Vec<&'h Recorded>,
    /// `None` while it is undecided, and another pass may decide it.
    pub answer: Option<Answer>,
    /// That of its first violation, and then one for each further class.
    pub counterexamples: Vec<Counterexample>,
    pub rest: Rest,
    pub work: u64,
}

/// What is known about the operations after the first violation of a key.
pub(super) enum Rest {
    Checked,
    Unchecked(String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pass {
    /// Leaves the hard keys undecided.
    Quick,
    Thorough,
    /// Searches the refuted keys for violations of other classes, because some classes are accepted.
    AfterViolations,
}

/// The limits of a group.
pub(super) struct Effort<'e> {
    /// That of the searches. The tests of the model and the counterexamples come afterwards.
    pub budget: Budget,
    pub pass: Pass,
    pub is_read: &'e (dyn Fn(&str) -> bool + Sync),
}

impl Key<'_> {
    pub fn is_refuted(&self) -> bool {
        matches!(self.answer, Some(Answer::Refuted { .. }))
    }

    /// Ends its search without a violation. A refuted key keeps the one that it has.
    fn finish(&mut self, answer: Answer) {
        match answer {
            _ if !self.is_refuted() => self.answer = Some(answer),
            Answer::Unknown { why, .. } => self.rest = Rest::Unchecked(why),
            _ => self.rest = Rest::Checked,
        }
    }
}

/// The timeline with which a key is searched next.
type NextSearch = Result<Timeline, TooConcurrent>;

/// Gives the keys their answers, which count only if there is no error.
pub(super) fn decide<'s, 'h: 's>(
    keys: &mut [&mut Key<'h>],
    session: &mut Session<'s>,
    effort: &Effort<'_>,
) -> Result<(), Stop> {
    let timelines = keys.iter().map(|key| Timeline::new(&key.operations, effort.is_read, session));
    let mut next = Vec::from_iter(timelines.enumerate());
    let mut explained = 0;
    while !next.is_empty() {
        let open = contests(keys, std::mem::take(&mut next), &session.initial);
        let mut refuted = search(keys, open, &mut next, session, effort)?;
        // An earlier pass has tested the model with the same keys.
        if effort.pass != Pass::AfterViolations {
            scrutiny::refuse_inconsistency(session, !refuted.is_empty())?;
        }
        refuted.order_by_key(|(_, contest)| contest.failed_task().done);
        for (at, contest) in refuted {
            let needed = scrutiny::needed_operations(&contest, session)?;
            if !needed.is_empty() {
                next.push((at, contest.timeline.including(&needed)));
                continue;
            }
            scrutiny::refuse_neglected_timeouts(&contest, effort.is_read, session)?;
            let may_be_shown = explained < ANOMALIES_MAX || effort.budget.needs_every_class();
            let failed = blame::culprit(&contest, session)?;
            record_violation(
                keys[at],
                (&contest, failed),
                may_be_shown && !effort.budget.evidence_max.is_zero(),
                session,
            )?;
            explained += 1;
            if effort.pass == Pass::AfterViolations {
                // The operation may then have had any effect or none, so its wrong result causes no further violation.
                let indeterminate = session.vary(failed.operation, Variant::Indeterminate);
                next.push((at, contest.timeline.without_result(failed, indeterminate)));
            }
        }
    }
    Ok(())
}

fn contests(
    keys: &mut [&mut Key<'_>],
    timelines: Vec<(usize, NextSearch)>,
    initial: &[u32],
) -> Vec<(usize, Contest)> {
    let mut contests = Vec::new();
    for (at, timeline) in timelines {
        match timeline {
            Ok(timeline) => contests.push((at, Contest::new(timeline, initial))),
            Err(TooConcurrent) => {
                let why = format!("more than {} operations of one key are open at once", Slots::BITS);
                keys[at].finish(Answer::Unknown { reached: 0, why });
            }
        }
    }
    contests
}

fn record_violation(
    key: &mut Key<'_>,
    (contest, failed): (&Contest, &Task),
    needs_evidence: bool,
    session: &mut Session<'_>,
) -> Result<(), Stop> {
    let is_new = |class: &str| key.counterexamples.iter().all(|known| known.anomaly.class != class);
    let is_shown = |class: &str| needs_evidence && is_new(class);
    let found =
        counterexample::find(key.name.as_deref(), &key.operations, (contest, failed), session, is_shown)?;
    if is_new(&found.anomaly.class) {
        key.counterexamples.push(found);
    }
    key.answer.get_or_insert(Answer::Refuted { failed: failed.at as usize, at: failed.done });
    Ok(())
}

/// Advances all contests in rounds, with one request after each. Returns the refuted ones, and adds the keys that
/// need another search to `next`.
fn search(
    keys: &mut [&mut Key<'_>],
    mut open: Vec<(usize, Contest)>,
    next: &mut Vec<(usize, NextSearch)>,
    session: &mut Session<'_>,
    effort: &Effort<'_>,
) -> Result<Vec<(usize, Contest)>, Stop> {
    let mut budget = effort.budget.clone();
    let mut refuted = Vec::new();
    while !open.is_empty() {
        let held = session.bytes() + open.iter().chain(&refuted).map(|(_, it)| it.bytes()).sum::<usize>();
        let spent = match () {
            () if budget.is_over() => Some(Spent::Time),
            () if held > budget.memory_max => Some(Spent::Memory),
            () => None,
        };
        if let Some(spent) = spent {
            // The first pass leaves them to one in which fewer keys share the memory.
            if effort.pass != Pass::Quick {
                open.iter().for_each(|(at, contest)| give_up(keys[*at], contest, spent));
            }
            break;
        }
        let mut place = 0;
        while let Some((at, contest)) = open.get_mut(place) {
            let key = &mut keys[*at];
            let progress = contest.advance(session);
            key.work = contest.work();
            let quick_work = QUICK_WORK + QUICK_WORK_PER_OPERATION * key.operations.len() as u64;
            match progress {
                Progress::Unfinished if effort.pass == Pass::Quick && key.work > quick_work => {
                    _ = open.swap_remove(place)
                }
                Progress::Unfinished => place += 1,
                Progress::Linearizable => {
                    match stricter_search(contest, session)? {
                        None => key.finish(Answer::Linearizable),
                        Some(timeline) => next.push((*at, timeline)),
                    }
                    open.swap_remove(place);
                }
                Progress::Refuted => refuted.push(open.swap_remove(place)),
            }
        }
        if !refuted.is_empty() && effort.pass != Pass::Quick && !budget.needs_every_class() {
            budget = budget.within(AFTER_VIOLATION);
        }
        session.ask_wanted()?;
    }
    Ok(refuted)
}

/// `None` if the linearization also explains what its search did not demand.
fn stricter_search(contest: &Contest, session: &mut Session<'_>) -> Result<Option<NextSearch>, Stop> {
    let late = late_returns::unexplained(contest, session)?;
    if !late.is_empty() {
        return Ok(Some(contest.timeline.with_returns(&late)));
    }
    let partial = partial_results::unexplained(contest, session)?;
    Ok((!partial.is_empty()).then(|| contest.timeline.observing(&partial)))
}

fn give_up(key: &mut Key<'_>, contest: &Contest, spent: Spent) {
    let timeline = &contest.timeline;
    let reached = timeline.returns.get(contest.reached()).map_or(0, |next| timeline.task(next.task).done);
    let why = match timeline.indeterminate.len() {
        0 | 1 => format!("{}; use more keys or fewer clients", spent.why()),
        count => format!(
            "{}, with {count} indeterminate operations on one key; use fewer operations for each key",
            spent.why()
        ),
    };
    key.finish(Answer::Unknown { reached, why });
}
