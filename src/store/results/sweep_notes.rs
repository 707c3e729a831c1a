//! What the table of a sweep does not show.

use super::Rows;
use super::cells::{Cell, Need};
use super::scopes;
use super::sweep::{has_unnamed_calls, lacks_second_run, recordings, swept};
use crate::check::checks::audit::message_identity;
use crate::check::observers::call_faults::{Outcome, Swept};
use crate::check::observers::containment;
use elenchus_core::application_call::{Change, UNKNOWN_PROTOCOL};
use elenchus_core::code_span::code;
use elenchus_core::origin::Role;
use std::collections::{BTreeMap, BTreeSet};

const NAMES_MAX: usize = 5;

pub(super) fn of<'c>(rows: &Rows, cells: impl Iterator<Item = &'c Cell>) -> Vec<String> {
    let mut notes = Vec::new();
    let recorded = Vec::from_iter(recordings(rows).into_iter().flat_map(|(swept, _)| &swept.calls));
    if recorded.iter().any(|call| call.protocol == UNKNOWN_PROTOCOL) {
        notes.push(
            "note: some connections use TLS or an unknown protocol, so their calls are exchanges of bytes"
                .into(),
        );
    }
    if has_unnamed_calls(rows) {
        notes.push(
            "warning: a process has made too many different calls, and its later ones had no faults".into(),
        );
    }
    if lacks_second_run(rows) {
        notes.push(
            "warning: the command does not pass twice against the same cluster, so it was not run again after healing, \
             and stalled workers cannot be found"
                .into(),
        );
    }
    let destinations = BTreeSet::from_iter(swept(rows).flat_map(|(_, swept)| swept.destinations.clone()));
    notes.extend(
        containment::describe(&Vec::from_iter(destinations)).map(|sentence| format!("note: {sentence}")),
    );
    notes.extend(of_scopes(rows));
    notes.extend(untried(rows, cells));
    let count = |fits: fn(&Swept) -> bool| swept(rows).filter(|(_, swept)| fits(swept)).count();
    if let pairs @ 1.. = count(|swept| swept.faults.len() > 1 && swept.outcome != Outcome::NotReached) {
        notes.push(format!("trials with a second fault during the recovery from the first: {pairs}"));
    }
    notes.extend(allowed_errors(rows));
    notes.extend(unnoticed_duplicates(rows));
    if let late @ 1.. = count(|swept| swept.outcome == Outcome::Late) {
        notes.push(format!(
            "trials in which the test failed, but passed when the workers had more time: {late}"
        ));
    }
    let waiting = swept(rows).filter(|(_, swept)| swept.outcome == Outcome::NoTimeout);
    let callers = Vec::from_iter(waiting.filter_map(|(_, swept)| Some(swept.faults.last()?.subject())));
    if !callers.is_empty() {
        notes.push(format!(
            "warning: no timeout is configured, or only a long one: {} kept waiting on a silent connection (trials: {})",
            Vec::from_iter(BTreeSet::from_iter(callers.iter().map(String::as_str))).join(" and "),
            callers.len()
        ));
    }
    notes
}

/// The first few, for a sentence.
pub(super) fn some_names<'n>(names: impl IntoIterator<Item = &'n str>) -> String {
    let mut all = Vec::from_iter(names.into_iter().map(code));
    if all.len() > NAMES_MAX {
        let others = all.split_off(NAMES_MAX).len();
        all.push(format!("and {others} more"));
    }
    all.join("; ")
}

/// Says which tests had no faults, and what the chosen ones could not show.
fn of_scopes(rows: &Rows) -> Vec<String> {
    let mut notes = Vec::new();
    let set_aside = scopes::set_aside(rows);
    if !set_aside.is_empty() {
        notes.push(format!(
            "warning: tests set aside, because they failed without a fault: {}",
            some_names(set_aside)
        ));
    }
    if scopes::refuses_selection(rows) {
        notes.push(
            "warning: each trial ran all tests, because the command fails if it runs only one, as it does with a minimum \
             of coverage"
                .into(),
        );
    }
    let used =
        BTreeSet::from_iter(swept(rows).filter(|(_, it)| !it.faults.is_empty()).map(|(_, it)| &it.scope));
    let mut rehearsals = scopes::rehearsals(rows);
    rehearsals.retain(|scope, _| used.contains(scope));
    // A test may run both with real commits and without, since its savepoints exist only without.
    let committing = rehearsals.iter().filter(|(_, passed)| passed.is_some_and(|it| !never_commits(it)));
    let committing = BTreeSet::from_iter(committing.map(|(&scope, _)| &scope.tests));
    rehearsals.retain(|scope, passed| passed.is_some() && !committing.contains(&scope.tests));
    let last_tests =
        rehearsals.keys().map(|scope| scope.tests.last().map_or("the whole suite", String::as_str));
    if !rehearsals.is_empty() {
        notes.push(format!(
            "warning: these tests roll their writes back, so no commit was tested in them: {}",
            some_names(BTreeSet::from_iter(last_tests))
        ));
    }
    notes
}

fn never_commits(swept: &Swept) -> bool {
    let senders = swept.calls.iter().flat_map(|call| &call.senders).filter(|it| it.role != Role::Fixture);
    senders.flat_map(|sender| &sender.firsts).map(|first| first.change).max() == Some(Change::Uncommitted)
}

/// Says what a complete sweep may still lack.
fn untried<'c>(rows: &Rows, cells: impl Iterator<Item = &'c Cell>) -> Option<String> {
    let tried = BTreeSet::from_iter(swept(rows).map(|(_, swept)| (&swept.scope, &swept.faults[..])));
    let is_tried = |cell: &Cell| tried.contains(&(&*cell.scope, std::slice::from_ref(&cell.fault)));
    let left = cells.filter(|cell| cell.need == Need::Optional && !is_tried(cell)).count();
    (left > 0)
        .then(|| format!("optional faults that were not tried, such as those at later occurrences: {left}"))
}

/// Names the writes that ran twice in trials that passed, unless another trial has failed of the same duplicate.
fn unnoticed_duplicates(rows: &Rows) -> Option<String> {
    let repeated = |has_passed: bool| {
        let trials = swept(rows).filter(|(_, swept)| (swept.outcome == Outcome::Passed) == has_passed);
        BTreeSet::from_iter(trials.filter_map(|(_, swept)| swept.repeated_write.as_deref()))
    };
    let unnoticed = Vec::from_iter(repeated(true).difference(&repeated(false)).copied());
    if unnoticed.is_empty() {
        return None;
    }
    let named = some_names(unnoticed);
    Some(format!(
        "warning: the server ran these calls twice, and the tests still passed: {named}. If one must not \
         take effect twice, make a test assert that"
    ))
}

/// A line for each kind of connection error with which the command has failed.
fn allowed_errors(rows: &Rows) -> Vec<String> {
    const GROUPS_MAX: usize = 8;
    let mut groups: BTreeMap<String, (usize, &str)> = BTreeMap::new();
    for (_, swept) in swept(rows) {
        if let Outcome::Allowed(message) = &swept.outcome {
            groups.entry(message_identity(message)).or_insert((0, message)).0 += 1;
        }
    }
    let mut groups = Vec::from_iter(groups.into_values());
    groups.sort_unstable_by(|one, other| other.cmp(one));
    let line = |(count, message): &(usize, &str)| format!("allowed error: {count} × {}", code(message));
    let rest = groups.len().saturating_sub(GROUPS_MAX);
    let more =
        (rest > 0).then(|| format!("further kinds of allowed error, which results.jsonl lists: {rest}"));
    groups.iter().take(GROUPS_MAX).map(line).chain(more).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::results::{Ending, Row};

    #[test]
    fn a_write_that_ran_twice_is_named_unless_a_test_has_noticed_it() {
        let trial = |(number, (write, outcome)): (usize, (&str, Outcome))| {
            let swept = Swept { repeated_write: Some(write.into()), outcome, ..Swept::default() };
            (number, Row { sweep: Some(swept), ..Row::example(Ending::Valid, &[]) })
        };
        let trials =
            [("INCR views", Outcome::Passed), ("INCR sum", Outcome::Passed), ("INCR sum", Outcome::Failed)];
        let warning = unnoticed_duplicates(&trials.into_iter().enumerate().map(trial).collect()).unwrap();
        assert!(warning.contains("`INCR views`") && !warning.contains("sum"), "{warning}");
        assert_eq!(unnoticed_duplicates(&Rows::new()), None);
    }
}
