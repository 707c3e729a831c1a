//! Decides a group of keys in one session, so that each request has the steps of all of them.

use super::calls::Recorded;
use super::contest::Contest;
use super::counterexample::{self, Counterexample};
use super::scrutiny;
use super::search::Progress;
use super::session::{Session, Stop};
use super::timeline::{Slots, Task, Timeline, TooConcurrent};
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
    /// Whether its indeterminate reads are searched too.
    pub needs_reads: bool,
    /// `None` while it is undecided, and another pass may decide it.
    pub answer: Option<Answer>,
    pub counterexample: Option<Counterexample>,
    pub work: u64,
}

/// The limits of a group.
pub(super) struct Effort<'e> {
    /// That of the searches. The tests of the model and the counterexamples come afterwards.
    pub budget: Budget,
    /// Whether a hard key is left for a later pass.
    pub is_quick: bool,
    pub is_read: &'e (dyn Fn(&str) -> bool + Sync),
}

/// Gives the keys their answers, which count only if there is no error. Returns whether the model rejects anything.
pub(super) fn decide<'s, 'h: 's>(
    keys: &mut [&mut Key<'h>],
    session: &mut Session<'s>,
    effort: &Effort<'_>,
) -> Result<bool, Stop> {
    let mut open = Vec::new();
    for (at, key) in keys.iter_mut().enumerate() {
        let is_left_out = |f: &str| !key.needs_reads && (effort.is_read)(f);
        match Timeline::new(&key.operations, &is_left_out, session) {
            Ok(timeline) => open.push((at, Contest::new(timeline))),
            Err(TooConcurrent) => {
                let why = format!("more than {} operations of one key are open at once", Slots::BITS);
                key.answer = Some(Answer::Unknown { reached: 0, why });
            }
        }
    }
    let mut refuted = search(keys, open, session, effort)?;
    scrutiny::refuse_inconsistency(session, !refuted.is_empty())?;

    refuted.order_by_key(|(_, contest)| failed_task(contest).done);
    let mut explained = 0;
    for (at, contest) in refuted {
        let key = &mut keys[at];
        if scrutiny::needs_left_out_reads(&contest, session)? {
            key.needs_reads = true;
            continue;
        }
        scrutiny::refuse_neglected_timeouts(&contest, session)?;
        let failed = failed_task(&contest);
        key.answer = Some(Answer::Refuted { failed: failed.at as usize, at: failed.done });
        if explained < ANOMALIES_MAX && !effort.budget.evidence_max.is_zero() {
            key.counterexample =
                Some(counterexample::find(key.name.as_deref(), &key.operations, &contest, session)?);
            explained += 1;
        }
    }
    scrutiny::rejects_anything(session)
}

fn failed_task(contest: &Contest) -> &Task {
    contest.timeline.task(contest.timeline.returns[contest.refutation().farthest_return()].task)
}

/// Advances all contests in rounds, with one request after each. Returns the refuted ones.
fn search(
    keys: &mut [&mut Key<'_>],
    mut open: Vec<(usize, Contest)>,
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
            if !effort.is_quick {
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
                Progress::Unfinished if effort.is_quick && key.work > quick_work => {
                    _ = open.swap_remove(place)
                }
                Progress::Unfinished => place += 1,
                Progress::Linearizable => {
                    key.answer = Some(Answer::Linearizable);
                    open.swap_remove(place);
                }
                Progress::Refuted => refuted.push(open.swap_remove(place)),
            }
        }
        if !refuted.is_empty() && !effort.is_quick && !budget.needs_every_class() {
            budget = budget.within(AFTER_VIOLATION);
        }
        session.ask_wanted()?;
    }
    Ok(refuted)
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
    key.answer = Some(Answer::Unknown { reached, why });
}
