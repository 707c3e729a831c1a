//! Chooses the tests that run with a fault: the cheapest one that reaches the call, and as few others as it needs.
//!
//! A *rehearsal* runs such a scope without faults. It shows whether the scope passes, and at which occurrence of the call
//! the fault must then be aimed.

use super::recorded;
use super::sweep::recordings;
use super::{Ending, Rows};
use crate::check::observers::call_faults::{Outcome, Scope, Swept};
use elenchus_core::application_call::{ApplicationCall, Occurrence, Sender};
use elenchus_core::command_run::COMMAND;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How many of the tests before it a test gets, in turn, if it does not do alone.
const PREDECESSORS: [usize; 4] = [0, 1, 8, 64];

/// Whether a fault can be tried in a scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Readiness {
    Ready,
    Unrehearsed,
    /// Only tests that were set aside reach its call.
    Unreachable,
}

/// Where a fault finds a message.
pub(super) struct Placement {
    pub scope: Arc<Scope>,
    pub readiness: Readiness,
    /// The message in the rehearsal of some selected tests.
    pub rehearsed: Option<Occurrence>,
}

pub(crate) struct Scopes<'r> {
    /// The tests that every recording had and none has failed, in their order.
    steady: Vec<&'r str>,
    positions: BTreeMap<&'r str, usize>,
    /// For each worker, the position of the test that keeps it busiest. That test would notice if it stalled.
    witnesses: BTreeSet<usize>,
    /// All tests that were not set aside.
    widest: Arc<Scope>,
    /// `None` if it has failed.
    rehearsals: BTreeMap<&'r Scope, Option<&'r Swept>>,
    can_select: bool,
}

/// The tests that have failed in a recording.
pub(crate) fn set_aside(rows: &Rows) -> BTreeSet<&str> {
    recordings(rows).into_iter().flat_map(|(swept, _)| &swept.failed_tests).map(String::as_str).collect()
}

/// The rehearsal of each scope; `None` if it has failed. The recordings of earlier releases were rehearsals too.
pub(crate) fn rehearsals(rows: &Rows) -> BTreeMap<&Scope, Option<&Swept>> {
    let mut all = BTreeMap::new();
    for row in rows.values() {
        let Some(swept) = &row.sweep else { continue };
        let has_run_twice = swept.recording.is_some_and(|recording| recording.is_repeatable.is_some());
        if swept.is_rehearsal || has_run_twice {
            let known: &mut Option<&Swept> = all.entry(&swept.scope).or_default();
            if row.end == Ending::Valid && known.is_none_or(Swept::is_repeatable) {
                *known = Some(swept);
            }
        }
    }
    all
}

/// Whether the command fails with any selection of tests, as it does with a minimum of coverage.
pub(super) fn refuses_selection(rows: &Rows) -> bool {
    let all = rows.values().filter_map(|row| row.sweep.as_ref());
    let selected = Vec::from_iter(all.filter(|swept| swept.is_rehearsal && !swept.scope.is_whole()));
    let has_failed_itself =
        |it: &&Swept| it.outcome == Outcome::FailedWithoutFault && it.failed_tests.is_empty();
    selected.iter().any(has_failed_itself) && selected.iter().all(|swept| swept.outcome != Outcome::Passed)
}

impl<'r> Scopes<'r> {
    pub fn of(rows: &'r Rows) -> Scopes<'r> {
        let recordings = Vec::from_iter(recordings(rows).into_iter().map(|(swept, _)| swept));
        let set_aside = set_aside(rows);
        let listed = recordings.first().map_or(&[][..], |first| &first.tests);
        let mut steady = Vec::from_iter(listed.iter().map(String::as_str));
        steady.retain(|test| !set_aside.contains(test));
        for other in recordings.iter().skip(1) {
            let names = BTreeSet::from_iter(other.tests.iter().map(String::as_str));
            steady.retain(|test| names.contains(test));
        }
        let positions = BTreeMap::from_iter(steady.iter().copied().zip(0..));
        let calls = recordings.first().map_or(&[][..], |first| &first.calls);
        let witnesses = witnesses(calls, &positions);
        let all_others = Vec::from_iter(steady.iter().map(|test| (*test).to_owned()));
        let tests = if set_aside.is_empty() { Vec::new() } else { all_others };
        Scopes {
            can_select: listed.len() > 1 && !refuses_selection(rows),
            widest: Arc::new(Scope { keeps_rollback: !tests.is_empty(), tests }),
            rehearsals: rehearsals(rows),
            steady,
            positions,
            witnesses,
        }
    }

    /// The narrowest scope that has not been ruled out for a message of the recordings.
    pub(super) fn place(&self, call: &ApplicationCall, sender: &Sender, first: &Occurrence) -> Placement {
        let narrow = self.narrow_scopes(call, first).map(Arc::new);
        for scope in narrow.chain([self.widest.clone()]) {
            let rehearsed = match self.rehearsals.get(&*scope) {
                None => return Placement { scope, readiness: Readiness::Unrehearsed, rehearsed: None },
                Some(_) if scope.is_whole() => {
                    return Placement { scope, readiness: Readiness::Ready, rehearsed: None };
                }
                Some(passed) => passed.and_then(|it| recorded::find(&it.calls, call, sender, first)),
            };
            if rehearsed.is_some() {
                return Placement { scope, readiness: Readiness::Ready, rehearsed };
            }
        }
        Placement { scope: self.widest.clone(), readiness: Readiness::Unreachable, rehearsed: None }
    }

    /// From the cheapest to the most expensive.
    fn narrow_scopes(&self, call: &ApplicationCall, first: &Occurrence) -> impl Iterator<Item = Scope> {
        let mut tests = Vec::from_iter(first.tests.iter().filter_map(|test| self.positions.get(&**test)));
        // A worker also makes calls between the tests, such as those of its start.
        if tests.is_empty() && call.caller != COMMAND {
            tests.extend(self.witnesses.first());
        }
        tests.retain(|_| self.can_select);
        let alone = tests.iter().map(|&&test| (test, 0, false));
        let with_others =
            tests.iter().take(1).flat_map(|&&test| PREDECESSORS.map(|count| (test, count, true)));
        let mut attempts = Vec::from_iter(alone.chain(with_others));
        // A test that fails with real commits is more likely to pass without them than another one with them.
        attempts.sort_by_key(|&(test, count, _)| (count, test != *tests[0]));
        attempts.into_iter().map(|(test, count, keeps_rollback)| {
            let own = test.saturating_sub(count)..=test;
            let positions = BTreeSet::from_iter(own.chain(self.witnesses.iter().copied()));
            Scope {
                tests: positions.into_iter().map(|it| self.steady[it].to_owned()).collect(),
                keeps_rollback,
            }
        })
    }
}

/// For each worker, the steady test that most of its messages prefer.
fn witnesses(calls: &[ApplicationCall], positions: &BTreeMap<&str, usize>) -> BTreeSet<usize> {
    let mut votes: BTreeMap<&str, BTreeMap<usize, usize>> = BTreeMap::new();
    for call in calls.iter().filter(|call| call.caller != COMMAND) {
        for first in call.senders.iter().flat_map(|sender| &sender.firsts) {
            if let Some(&test) = first.tests.iter().find_map(|test| positions.get(&**test)) {
                *votes.entry(&call.caller).or_default().entry(test).or_default() += 1;
            }
        }
    }
    let winner = |votes: BTreeMap<usize, usize>| votes.into_iter().max_by_key(|(_, count)| *count);
    votes.into_values().filter_map(winner).map(|(test, _)| test).collect()
}

#[cfg(test)]
mod tests;
