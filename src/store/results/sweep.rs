//! The calls of an application by the faults that they can have, and what a sweep's trials have shown of each.

use super::cells::{Cell, Need, OCCURRENCES_MAX, Recorded};
use super::recorded::{self, Sightings};
use super::{Ending, Row, Rows, Shard};
use crate::check::checks::audit::message_identity;
use crate::check::observers::call_faults::{Outcome, Recording, Swept};
use crate::check::observers::containment;
use crate::check::report::index::call_table::{CallRow, CallTable, Mark};
use elenchus_core::application_call::{ApplicationCall, OTHER_CALLS, UNKNOWN_PROTOCOL};
use elenchus_core::call_fault::{Action, CallFault};
use elenchus_core::code_span::code;
use elenchus_core::command_run::COMMAND;
use std::collections::{BTreeMap, BTreeSet};

/// How often the command is recorded. Races change its calls.
pub(crate) const RECORDINGS: usize = 2;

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

fn compared(rows: &Rows) -> Vec<Sightings> {
    recorded::compared(&Vec::from_iter(recordings(rows).into_iter().map(|(swept, _)| &swept.calls[..])))
}

/// The cells of all shards, in the order of their calls.
pub(crate) fn cells(rows: &Rows) -> Vec<Cell> {
    Recorded::all(&compared(rows)).iter().flat_map(|call| cells_of(call, rows)).collect()
}

fn cells_of(recorded: &Recorded<'_>, rows: &Rows) -> Vec<Cell> {
    let is_possible = |action: &Action| match action {
        Action::Failover => recordings(rows).iter().any(|(_, recording)| recording.can_fail_over),
        Action::KillCaller => recorded.call.caller != COMMAND,
        _ => true,
    };
    Action::ALL.into_iter().filter(is_possible).flat_map(|action| recorded.cells(action)).collect()
}

/// Whether these are the rows of a sweep in which no fault has hit.
pub(crate) fn has_tested_nothing(rows: &Rows) -> bool {
    swept(rows).next().is_some() && rows.values().all(|row| row.hit.is_empty())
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
        Ending::Valid if matches!(swept.outcome, Outcome::Allowed(_)) => Mark::Died,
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
    let reached = swept(rows).filter(|(row, swept)| mark(row, swept) > Mark::NotReached);
    let reached = BTreeSet::from_iter(reached.map(|(_, swept)| &swept.faults[..]));
    let is_tested = |Cell { fault, need, .. }: &Cell| match need {
        Need::Write | Need::Occurrence => reached.contains(std::slice::from_ref(fault)),
        _ => marks
            .get(&(&*fault.caller, &*fault.call, fault.action))
            .is_some_and(|mark| *mark > Mark::NotReached),
    };
    let required =
        cells(rows).into_iter().filter(|cell| cell.need != Need::Optional && shard.has_call(&cell.fault));
    let (tested, untested): (Vec<Cell>, _) = required.partition(is_tested);
    let faults = |cells: Vec<Cell>| cells.into_iter().map(|cell| cell.fault).collect();
    (faults(tested), faults(untested))
}

/// How many required cells of a shard have not been tested; 0 unless these are the rows of a sweep.
pub(crate) fn untested(rows: &Rows, shard: Shard) -> usize {
    let (_, untested) = required(rows, shard);
    untested.len()
}

/// What else keeps a sweep from being valid, apart from its [`untested`] cells, and what to do about it.
pub(crate) fn other_gap(rows: &Rows) -> Option<String> {
    let compared = compared(rows);
    let calls = Recorded::all(&compared);
    if calls.iter().any(|it| it.call.caller != COMMAND) && !is_repeatable(rows) {
        Some(
            "the workers were not checked for stalls; make the command pass twice against the same cluster"
                .into(),
        )
    } else if has_unnamed_calls(rows) {
        Some("a process has made too many different calls; hunt a few of your tests at a time".into())
    } else if let Some(it) = calls.iter().find(|it| it.has_too_many_writes()) {
        Some(format!(
            "{} occurs too often to try each occurrence; hunt a few of your tests at a time",
            code(&it.call.name)
        ))
    } else if !calls.is_empty() && calls.iter().all(Recorded::is_spared) {
        Some("only fixtures have called the cluster, and they get no faults; hunt tests that use it".into())
    } else {
        recordings(rows).iter().find_map(|(swept, _)| swept.gap.clone())
    }
}

/// `None` unless these are the rows of a sweep that has recorded calls.
pub(crate) fn table(rows: &Rows) -> Option<CallTable> {
    let compared = compared(rows);
    let recorded = Recorded::all(&compared);
    let cells = Vec::from_iter(recorded.iter().map(|call| cells_of(call, rows)));
    let marks = marks(rows);
    let actions = Vec::from_iter(BTreeSet::from_iter(cells.iter().flatten().map(|cell| cell.fault.action)));
    let of_call = |(recorded, cells): (&Recorded<'_>, &Vec<Cell>)| {
        let ApplicationCall { caller, name, detail, .. } = recorded.call;
        let mark = |action: &Action| {
            let is_possible = cells.iter().any(|cell| cell.fault.action == *action);
            let untried = is_possible.then_some(Mark::NotTried);
            marks.get(&(&**caller, &**name, *action)).copied().or(untried)
        };
        let details = Some(detail.as_str()).filter(|it| !it.is_empty()).into_iter().chain(recorded.line());
        let details = Vec::from_iter(details).join("; ");
        let call = if details.is_empty() { name.clone() } else { format!("{name} ({details})") };
        CallRow { caller: caller.clone(), call, marks: actions.iter().map(mark).collect() }
    };
    let mut calls =
        Vec::from_iter(recorded.iter().zip(&cells).filter(|(_, cells)| !cells.is_empty()).map(of_call));
    calls.sort_by(|one, other| one.caller.cmp(&other.caller));
    let faults = actions.iter().map(|action| action.name()).collect();
    let mut notes = notes(rows);
    if let spared @ 1.. = recorded.iter().filter(|call| call.is_spared()).count() {
        notes.push(format!(
            "calls that get no faults, because only fixtures and assertions make them: {spared}"
        ));
    }
    (!calls.is_empty()).then_some(CallTable { faults, calls, notes })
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
    let left =
        cells.iter().filter(|cell| cell.need == Need::Optional && !tried.contains(&cell.fault)).count();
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
