//! The calls of an application by the faults that they can have, and what a sweep's trials have shown of each.

use super::{Ending, Row, Rows, Shard};
use crate::check::checks::audit::message_identity;
use crate::check::observers::call_faults::{Outcome, Recording, Swept};
use crate::check::observers::containment;
use crate::check::report::index::call_table::{CallRow, CallTable, Mark};
use elenchus_core::application_call::{ApplicationCall, OTHER_CALLS, UNKNOWN_PROTOCOL};
use elenchus_core::call_fault::{Action, CallFault, Reply};
use elenchus_core::code_span::code;
use elenchus_core::command_run::COMMAND;
use std::collections::{BTreeMap, BTreeSet};

/// How often the command is recorded. Races change its calls.
pub(crate) const RECORDINGS: usize = 2;
/// The last occurrence of a call that gets a fault.
const OCCURRENCES_MAX: u64 = 20;

/// One fault at one occurrence of a recorded call.
pub(crate) struct Cell {
    pub fault: CallFault,
    /// Whether the sweep is incomplete without it. That is so for one cell of each action and each call that every
    /// recording had.
    pub is_required: bool,
    pub is_of_startup: bool,
}

/// The trials without faults that have passed.
pub(crate) fn recordings(rows: &Rows) -> Vec<(&Swept, Recording)> {
    let valid = rows.values().filter(|row| row.end == Ending::Valid).filter_map(|row| row.sweep.as_ref());
    valid.filter_map(|swept| Some((swept, swept.recording?))).collect()
}

/// Whether the command has passed twice in every recording.
pub(crate) fn is_repeatable(rows: &Rows) -> bool {
    recordings(rows).iter().all(|(_, recording)| recording.is_repeatable)
}

/// Whether a process has made more different calls than have names.
fn has_unnamed_calls(rows: &Rows) -> bool {
    recordings(rows).iter().flat_map(|(swept, _)| &swept.calls).any(|call| call.name == OTHER_CALLS)
}

/// The cells of all shards, in the order of their calls.
pub(crate) fn cells(rows: &Rows) -> Vec<Cell> {
    let recordings = recordings(rows);
    let can_fail_over = recordings.iter().any(|(_, recording)| recording.can_fail_over);
    let mut known = BTreeSet::new();
    let mut cells = Vec::new();
    for call in recordings.iter().flat_map(|(swept, _)| &swept.calls) {
        if call.name == OTHER_CALLS || !known.insert((&call.caller, &call.name)) {
            continue;
        }
        let is_same = |other: &&ApplicationCall| other.caller == call.caller && other.name == call.name;
        let seen = Vec::from_iter(recordings.iter().map(|(swept, _)| swept.calls.iter().find(is_same)));
        let is_possible = |action: &Action| match action {
            Action::Failover => can_fail_over,
            Action::KillCaller => call.caller != COMMAND,
            _ => true,
        };
        cells.extend(
            Action::ALL.into_iter().filter(is_possible).flat_map(|action| cells_of(call, action, &seen)),
        );
    }
    cells
}

/// `seen` has the call's counts in each recording.
fn cells_of(call: &ApplicationCall, action: Action, seen: &[Option<&ApplicationCall>]) -> Vec<Cell> {
    let messages = if action.is_at_request() { vec![None] } else { Reply::ALL.map(Some).to_vec() };
    let mut cells: Vec<Cell> = Vec::new();
    for reply in messages {
        let count = |call: &ApplicationCall| reply.map_or(call.requests, |kind| call.replies(kind));
        let counts = seen.iter().map(|call| call.map_or(0, count));
        let always = counts.clone().min().unwrap_or(0);
        let last = always.clamp(1, OCCURRENCES_MAX).min(counts.max().unwrap_or(0));
        for nth in 1..=last {
            cells.push(Cell {
                fault: CallFault { action, caller: call.caller.clone(), call: call.name.clone(), reply, nth },
                is_of_startup: call.is_of_startup,
                is_required: always > 0 && cells.iter().all(|cell| !cell.is_required),
            });
        }
    }
    cells
}

impl Row {
    /// Its faults in a few words, if it is a trial of a sweep that has any.
    pub(crate) fn call_faults(&self) -> Option<String> {
        let faults = self.sweep.iter().flat_map(|swept| &swept.faults);
        let named =
            Vec::from_iter(faults.map(|fault| format!("{} at {}", fault.action.name(), code(&fault.call))));
        (!named.is_empty()).then(|| named.join(" and then "))
    }

    /// Whether it is unknown only because it did not reach its call. Races decide whether some calls happen, so it
    /// counts neither for a sweep nor against it. [`untested`] counts the calls that matter.
    pub(crate) fn is_void(&self) -> bool {
        let has_missed = self.sweep.as_ref().is_some_and(|swept| swept.outcome == Outcome::NotReached);
        has_missed && self.end == Ending::Unknown && self.found.iter().all(|found| found.checker == COMMAND)
    }
}

impl Shard {
    /// Shards record their calls separately, so a cell's position would not do.
    pub(crate) fn has_call(self, fault: &CallFault) -> bool {
        let name = format!("{} {} {}", fault.action.name(), fault.caller, fault.call);
        let [high, low, ..] = sha1_smol::Sha1::from(name).digest().bytes();
        self.has(usize::from(u16::from_be_bytes([high, low])))
    }
}

fn mark(row: &Row, swept: &Swept) -> Mark {
    match row.end {
        Ending::Invalid => Mark::Failed,
        _ if swept.outcome == Outcome::NotReached => Mark::NotReached,
        Ending::Valid if swept.outcome == Outcome::NoTimeout => Mark::NoTimeout,
        Ending::Valid => Mark::Passed,
        Ending::Unknown | Ending::Broken => Mark::Undecided,
    }
}

fn swept(rows: &Rows) -> impl Iterator<Item = (&Row, &Swept)> {
    rows.values().filter_map(|row| Some((row, row.sweep.as_ref()?)))
}

/// The worst result of each caller, call and action.
fn marks(rows: &Rows) -> BTreeMap<(&str, &str, Action), Mark> {
    let mut marks = BTreeMap::new();
    for (row, swept) in swept(rows) {
        if let [fault] = &swept.faults[..] {
            let worst = marks.entry((&*fault.caller, &*fault.call, fault.action)).or_insert(Mark::NotTried);
            *worst = mark(row, swept).max(*worst);
        }
    }
    marks
}

/// The faults of a shard's required cells: those that were tested, and the others.
pub(crate) fn required(rows: &Rows, shard: Shard) -> (Vec<CallFault>, Vec<CallFault>) {
    let marks = marks(rows);
    let is_tested = |fault: &CallFault| {
        marks.get(&(&*fault.caller, &*fault.call, fault.action)).is_some_and(|mark| *mark > Mark::NotReached)
    };
    let required = cells(rows).into_iter().filter(|cell| cell.is_required && shard.has_call(&cell.fault));
    required.map(|cell| cell.fault).partition(is_tested)
}

/// How many required cells of a shard have not been tested; 0 unless these are the rows of a sweep.
pub(crate) fn untested(rows: &Rows, shard: Shard) -> usize {
    let (_, untested) = required(rows, shard);
    untested.len()
}

/// What else keeps a sweep from being valid, apart from its [`untested`] cells, and what to do about it.
pub(crate) fn other_gap(rows: &Rows) -> Option<&'static str> {
    let has_workers = cells(rows).iter().any(|cell| cell.fault.caller != COMMAND);
    if has_workers && !is_repeatable(rows) {
        Some("the workers were not checked for stalls; make the command pass twice against the same cluster")
    } else if has_unnamed_calls(rows) {
        Some("a process has made too many different calls; hunt a few of your tests at a time")
    } else {
        None
    }
}

/// `None` unless these are the rows of a sweep that has recorded calls.
pub(crate) fn table(rows: &Rows) -> Option<CallTable> {
    let cells = cells(rows);
    let marks = marks(rows);
    let actions = Vec::from_iter(BTreeSet::from_iter(cells.iter().map(|cell| cell.fault.action)));
    let of_call = |cells: &[Cell]| {
        let CallFault { caller, call, .. } = &cells[0].fault;
        let mark = |action: &Action| {
            let is_possible = cells.iter().any(|cell| cell.fault.action == *action);
            let untried = is_possible.then_some(Mark::NotTried);
            marks.get(&(&**caller, &**call, *action)).copied().or(untried)
        };
        CallRow { caller: caller.clone(), call: call.clone(), marks: actions.iter().map(mark).collect() }
    };
    let calls = cells
        .chunk_by(|one, next| (&one.fault.caller, &one.fault.call) == (&next.fault.caller, &next.fault.call));
    let mut calls = Vec::from_iter(calls.map(of_call));
    calls.sort_by(|one, other| one.caller.cmp(&other.caller));
    let faults = actions.iter().map(|action| action.name()).collect();
    (!calls.is_empty()).then(|| CallTable { faults, calls, notes: notes(rows) })
}

/// What the table does not show.
fn notes(rows: &Rows) -> Vec<String> {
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
    if !is_repeatable(rows) {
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
    notes.extend(later_occurrences(rows));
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

/// Says what a cell that has passed may still lack.
fn later_occurrences(rows: &Rows) -> Option<String> {
    let tried = BTreeSet::from_iter(
        swept(rows).filter(|(_, swept)| swept.faults.len() == 1).map(|(_, swept)| &swept.faults[0]),
    );
    let cells = cells(rows);
    let left = cells.iter().filter(|cell| !cell.is_required && !tried.contains(&cell.fault)).count();
    let is_cut = cells.iter().any(|cell| cell.fault.nth == OCCURRENCES_MAX);
    let beyond =
        if is_cut { format!(", and all beyond occurrence {OCCURRENCES_MAX}") } else { String::new() };
    (left > 0 || is_cut)
        .then(|| format!("faults not tried at later occurrences or rarer replies: {left}{beyond}"))
}

/// Names the writes that ran twice in trials that passed, unless another trial has failed of the same duplicate.
fn unnoticed_duplicates(rows: &Rows) -> Option<String> {
    const WRITES_MAX: usize = 5;
    let repeated = |has_passed: bool| {
        let trials = swept(rows).filter(|(_, swept)| (swept.outcome == Outcome::Passed) == has_passed);
        BTreeSet::from_iter(trials.filter_map(|(_, swept)| swept.repeated_write.as_deref()))
    };
    let unnoticed = Vec::from_iter(repeated(true).difference(&repeated(false)).map(|it| code(it)));
    if unnoticed.is_empty() {
        return None;
    }
    let named = unnoticed[..unnoticed.len().min(WRITES_MAX)].join("; ");
    let more = if unnoticed.len() > WRITES_MAX { "; and others" } else { "" };
    Some(format!(
        "warning: the server ran these calls twice, and the tests still passed: {named}{more}. If one must not \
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

    #[test]
    fn a_missed_call_excuses_no_other_check() {
        let missed = |found| {
            let swept = Swept { outcome: Outcome::NotReached, ..Swept::default() };
            Row { sweep: Some(swept), ..Row::example(Ending::Unknown, found) }
        };
        let beside_valid = |row| super::super::worst([Row::example(Ending::Valid, &[]), row].iter());
        assert_eq!(beside_valid(missed(&["command/unnamed"])), Ending::Valid);
        assert_eq!(beside_valid(missed(&["command/unnamed", "logs/unnamed"])), Ending::Unknown);
    }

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
