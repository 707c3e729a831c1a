//! The calls of an application by the faults that they can have, and what a sweep's trials have shown of each.

use super::cells::{self, Cell, Need, Recorded, Stake};
use super::recorded::{self, Sightings};
use super::scopes::{self, Readiness, Scopes};
use super::sweep_notes::{self, some_names};
use super::{Ending, Row, Rows, Shard};
use crate::check::observers::call_faults::{Outcome, Recording, Swept};
use crate::check::report::index::call_table::{CallRow, CallTable, Mark};
use elenchus_core::application_call::{ApplicationCall, Change, OTHER_CALLS};
use elenchus_core::call_fault::{Action, CallFault};
use elenchus_core::code_span::code;
use elenchus_core::command_run::COMMAND;
use std::collections::{BTreeMap, BTreeSet};

/// How often the command is recorded. Races change its calls.
pub(crate) const RECORDINGS: usize = 2;

/// The runs of the whole suite without faults that have passed, apart from any tests that were then set aside.
pub(crate) fn recordings(rows: &Rows) -> Vec<(&Swept, Recording)> {
    let usable = rows.values().filter(|row| row.is_recording()).filter_map(|row| row.sweep.as_ref());
    usable.filter_map(|swept| Some((swept, swept.recording?))).collect()
}

/// Whether a scope has passed only once against the same cluster, although the checks after healing matter for it.
pub(super) fn lacks_second_run(rows: &Rows) -> bool {
    let has_workers = has_workers(rows);
    let mut rehearsals = scopes::rehearsals(rows).into_iter();
    rehearsals.any(|(scope, passed)| {
        (has_workers || scope.is_whole()) && passed.is_some_and(|it| !it.is_repeatable())
    })
}

fn has_workers(rows: &Rows) -> bool {
    recordings(rows).iter().flat_map(|(swept, _)| &swept.calls).any(|call| call.caller != COMMAND)
}

/// Whether a process has made more different calls than have names.
pub(super) fn has_unnamed_calls(rows: &Rows) -> bool {
    recordings(rows).iter().flat_map(|(swept, _)| &swept.calls).any(|call| call.name == OTHER_CALLS)
}

pub(crate) fn compared(rows: &Rows) -> Vec<Sightings> {
    let recorded = Vec::from_iter(recordings(rows).into_iter().map(|(swept, _)| &swept.calls[..]));
    let mut all = recorded::compared(&recorded);
    let selected = scopes::rehearsals(rows).into_iter().filter(|(scope, _)| !scope.is_whole());
    recorded::add_commits(&mut all, selected.filter_map(|(_, passed)| passed).flat_map(|it| &it.calls));
    all
}

/// The cells of all shards, in the order of their calls.
pub(crate) fn cells(rows: &Rows) -> Vec<Cell> {
    let compared = compared(rows);
    cells_of(&Recorded::all(&compared, &Scopes::of(rows)), rows).into_iter().flatten().collect()
}

fn cells_of(calls: &[Recorded<'_>], rows: &Rows) -> Vec<Vec<Cell>> {
    let can_fail_over = recordings(rows).iter().any(|(_, recording)| recording.can_fail_over);
    let actions =
        Vec::from_iter(Action::ALL.into_iter().filter(|it| *it != Action::Failover || can_fail_over));
    cells::of_calls(calls, &actions)
}

/// Whether there are no rows, or only those of a sweep in which no fault has hit.
pub(crate) fn has_tested_nothing(rows: &Rows) -> bool {
    rows.values().all(|row| row.sweep.is_some() && row.hit.is_empty())
}

impl Row {
    /// Notes that it has passed only because its workers were given more time.
    pub(crate) fn note_lateness(&mut self) {
        self.sweep.get_or_insert_default().outcome = Outcome::Late;
    }

    /// Its faults in a few words, if it is a trial of a sweep that has any.
    pub(crate) fn call_faults(&self) -> Option<String> {
        let faults = self.sweep.iter().flat_map(|swept| &swept.faults);
        let named =
            Vec::from_iter(faults.map(|fault| format!("{} at {}", fault.action.name(), fault.object())));
        (!named.is_empty()).then(|| named.join(" and then "))
    }

    /// Whether a sweep can take its calls from it.
    pub(crate) fn is_recording(&self) -> bool {
        let Some(swept) = self.sweep.as_ref().filter(|it| it.recording.is_some() && !it.is_rehearsal) else {
            return false;
        };
        let has_passed_some = (1..swept.tests_ran).contains(&(swept.failed_tests.len() as u64));
        self.end == Ending::Valid || has_passed_some && self.is_unknown_by_command()
    }

    /// Whether it counts neither for a sweep nor against it. It did not reach its call, which races may decide; or tests
    /// that the sweep can do without have failed without a fault. [`untested`] counts the calls that matter.
    pub(crate) fn is_void(&self) -> bool {
        let is_narrow_rehearsal =
            self.sweep.as_ref().is_some_and(|it| it.is_rehearsal && !it.scope.is_whole());
        self.is_unknown_by_command() && (self.has_missed_call() || is_narrow_rehearsal || self.is_recording())
    }

    pub(crate) fn has_missed_call(&self) -> bool {
        self.sweep.as_ref().is_some_and(|swept| swept.outcome == Outcome::NotReached)
    }

    fn is_unknown_by_command(&self) -> bool {
        self.end == Ending::Unknown && self.found.iter().all(|found| found.checker == COMMAND)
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

pub(super) fn swept(rows: &Rows) -> impl Iterator<Item = (&Row, &Swept)> {
    rows.values().filter_map(|row| Some((row, row.sweep.as_ref()?)))
}

/// The worst result of each caller, server, call and action.
fn marks(rows: &Rows) -> BTreeMap<(&str, &str, &str, Action), Mark> {
    let mut marks = BTreeMap::new();
    for (row, swept) in swept(rows) {
        if let [fault] = &swept.faults[..] {
            let worst = marks
                .entry((&*fault.caller, fault.server_name(), &*fault.call, fault.action))
                .or_insert(Mark::NotTried);
            *worst = mark(row, swept).max(*worst);
        }
    }
    marks
}

/// The faults of a shard's required cells: those that were tested, and the others. A read may come and go with a race, so
/// one that a trial has missed counts as tested if the same kind of fault has hit another call of its process and server.
pub(crate) fn required(rows: &Rows, shard: Shard) -> (Vec<CallFault>, Vec<CallFault>) {
    let marks = marks(rows);
    let reached = Vec::from_iter(swept(rows).filter(|(row, swept)| mark(row, swept) > Mark::NotReached));
    let trials = BTreeSet::from_iter(reached.iter().map(|(_, swept)| (&swept.scope, &swept.faults[..])));
    // Shards time the tests separately, and so may choose different ones for the same way.
    let way =
        |fault: &CallFault, way: &str| (CallFault { test: None, nth: 1, ..fault.clone() }, way.to_owned());
    let aimed = reached.iter().filter(|(_, swept)| !swept.way.is_empty());
    let ways =
        BTreeSet::from_iter(aimed.filter_map(|(_, swept)| Some(way(swept.faults.first()?, &swept.way))));
    let faulted = reached.iter().filter(|(row, _)| !row.hit.is_empty()).flat_map(|(_, swept)| &swept.faults);
    let faulted =
        BTreeSet::from_iter(faulted.map(|fault| (&*fault.caller, fault.server_name(), fault.action)));
    let is_tested = |cell @ Cell { fault, .. }: &Cell| {
        if matches!(cell.need, Need::Write | Need::Occurrence) {
            trials.contains(&(&*cell.scope, std::slice::from_ref(fault)))
                || ways.contains(&way(fault, &cell.way))
        } else {
            let key = (&*fault.caller, fault.server_name(), &*fault.call, fault.action);
            match marks.get(&key) {
                None | Some(Mark::NotTried) => false,
                Some(Mark::NotReached) => {
                    cell.stake == Stake::Data(Change::None)
                        && faulted.contains(&(&*fault.caller, fault.server_name(), fault.action))
                }
                Some(_) => true,
            }
        }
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

/// How many of those no test reaches, apart from the ones that were set aside.
pub(crate) fn unreachable(rows: &Rows, shard: Shard) -> usize {
    let is_meant = |cell: &&Cell| cell.readiness == Readiness::Unreachable && cell.need != Need::Optional;
    cells(rows).iter().filter(is_meant).filter(|cell| shard.has_call(&cell.fault)).count()
}

/// What else keeps a sweep from being valid, apart from its [`untested`] cells, and what to do about it.
pub(crate) fn other_gap(rows: &Rows) -> Option<String> {
    let compared = compared(rows);
    let calls = Recorded::all(&compared, &Scopes::of(rows));
    let mut broken = scopes::set_aside(rows);
    broken
        .retain(|test| recordings(rows).iter().all(|(it, _)| it.failed_tests.iter().any(|own| own == test)));
    if !broken.is_empty() {
        Some(format!(
            "these tests fail without any fault, so their calls are not known: {}",
            some_names(broken)
        ))
    } else if has_workers(rows) && lacks_second_run(rows) {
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
    let recorded = Recorded::all(&compared, &Scopes::of(rows));
    let cells = cells_of(&recorded, rows);
    let marks = marks(rows);
    let actions = Vec::from_iter(BTreeSet::from_iter(cells.iter().flatten().map(|cell| cell.fault.action)));
    let of_call = |(recorded, cells): (&Recorded<'_>, &Vec<Cell>)| {
        let ApplicationCall { caller, server, name, detail, .. } = recorded.call;
        let mark = |action: &Action| {
            let is_possible = cells.iter().any(|cell| cell.fault.action == *action);
            let untried = is_possible.then_some(Mark::NotTried);
            marks.get(&(&**caller, &**server, &**name, *action)).copied().or(untried)
        };
        let details = Some(detail.clone()).filter(|it| !it.is_empty()).into_iter().chain(recorded.lines());
        let details = Vec::from_iter(details).join("; ");
        let call = if details.is_empty() { name.clone() } else { format!("{name} ({details})") };
        CallRow { caller: recorded.call.parties(), call, marks: actions.iter().map(mark).collect() }
    };
    let mut calls =
        Vec::from_iter(recorded.iter().zip(&cells).filter(|(_, cells)| !cells.is_empty()).map(of_call));
    calls.sort_by(|one, other| one.caller.cmp(&other.caller));
    let faults = actions.iter().map(|action| action.name()).collect();
    let mut notes = sweep_notes::of(rows, cells.iter().flatten());
    if let spared @ 1.. = recorded.iter().filter(|call| call.is_spared()).count() {
        notes.push(format!(
            "calls that get no faults, because only fixtures and assertions make them: {spared}"
        ));
    }
    (!calls.is_empty()).then_some(CallTable { faults, calls, notes })
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::application_call::{Occurrence, Sender};
    use elenchus_core::call_fault::Reply;

    /// The calls that still need this fault, after trials that have hit some of them and missed the others.
    fn left_after(action: Action, reached: &[&str]) -> Vec<String> {
        let call = |(name, change): (&str, Change)| {
            let firsts =
                vec![Occurrence { reply: Some(Reply::Value), change, nth: 1, ..Occurrence::default() }];
            let senders = vec![Sender { path: name.into(), firsts, ..Sender::default() }];
            let named =
                ApplicationCall { caller: COMMAND.into(), name: name.into(), ..ApplicationCall::default() };
            ApplicationCall { requests: 1, values: 1, senders, ..named }
        };
        let calls =
            [("GET", Change::None), ("PING", Change::None), ("INCR", Change::Committed)].map(call).into();
        let recording = Swept { calls, recording: Some(Recording::default()), ..Swept::default() };
        let mut rows = Rows::from([(0, Row { sweep: Some(recording), ..Row::example(Ending::Valid, &[]) })]);
        for cell in cells(&rows).into_iter().filter(|cell| cell.fault.action == action) {
            let is_reached = reached.contains(&&*cell.fault.call);
            let outcome = if is_reached { Outcome::Passed } else { Outcome::NotReached };
            let sweep = Some(Swept { faults: vec![cell.fault], outcome, ..Swept::default() });
            let hit = Vec::from_iter(is_reached.then(|| action.name().into()));
            rows.insert(rows.len(), Row { sweep, hit, ..Row::example(Ending::Valid, &[]) });
        }
        let (_, left) = required(&rows, Shard::WHOLE);
        left.into_iter().filter(|fault| fault.action == action).map(|fault| fault.call).collect()
    }

    #[test]
    fn a_sweep_may_miss_a_read_but_neither_a_write_nor_all_calls() {
        for action in [Action::LoseReply, Action::DelayReply] {
            assert_eq!(left_after(action, &["GET", "INCR"]), [""; 0]);
            assert_eq!(left_after(action, &["GET", "PING"]), ["INCR"]);
            assert_eq!(left_after(action, &[]), ["GET", "PING", "INCR"]);
        }
    }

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
}
