//! Violations that are not findings yet. Each new signature must recur in a trial that runs alone, because trials that run
//! side by side share a directory and the CPU.

use super::plans::recorded_run;
use crate::campaigns::stall::Aside;
use crate::check::observers::call_faults::Swept;
use crate::store::results::sweep::recordings;
use crate::store::results::{Ending, Row, Rows};
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::command_run::COMMAND;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// After so many suspects with one signature have not recurred, the others are not repeated.
const ATTEMPTS_MAX: usize = 3;
/// Work takes several calls. A single one may be shared with a rare heartbeat.
const WORK_CALLS_MIN: usize = 2;

/// The result of a trial, whose directory is kept while the trial runs again.
pub(super) struct Suspect {
    pub row: Row,
    pub evidence: Aside,
}

impl Suspect {
    /// Whether another run of its trial has shown the same. Timing may decide how a retried write fails its test.
    pub fn recurs_in(&self, again: &Row) -> bool {
        let is_related = |own: &String| {
            let family = self.row.family_of(own);
            signatures(again).iter().any(|other| other == own || again.is_of_family(other, family))
        };
        again.end == Ending::Invalid && signatures(&self.row).iter().any(is_related)
    }

    /// Its result stands.
    pub fn confirm(self) -> Row {
        self.evidence.restore();
        self.row
    }

    /// Why its work may have been only late, although the run with a `paused` command has not passed.
    ///
    /// A pause does not stop the command's clock, so its test may fail whatever the workers do. Their calls tell more.
    pub fn may_be_late(&self, paused: &Row, rows: &Rows) -> Option<&'static str> {
        let (own, again) = self.row.sweep.as_ref().zip(paused.sweep.as_ref())?;
        let done = Vec::from_iter(again.calls.iter().filter(|call| is_work(call, rows)));
        let waited_ms = own.run_ms.saturating_sub(recorded_run(rows).as_millis() as u64);
        let is_late = |call: &ApplicationCall| {
            let mut long = again.lulls.iter().filter(|lull| lull.ms >= waited_ms);
            long.any(|lull| lull.caller == call.caller && lull.call == call.name)
        };
        let late = done.iter().filter(|call| is_late(call));
        if late.count() >= WORK_CALLS_MIN {
            Some("probably only late, since the workers went on after the test's deadline; raise that")
        } else if !self.recurs_in(paused) && (paused.hit.is_empty() || done.len() >= WORK_CALLS_MIN) {
            Some("late or lost, which a trial with more time could not tell; raise the test's deadlines")
        } else {
            None
        }
    }

    fn dismiss(self) -> Row {
        self.doubt("seen once, but not confirmed by a trial that ran alone")
    }

    /// Its result is unknown, for this reason.
    pub fn doubt(self, reason: &str) -> Row {
        let mut row = self.confirm();
        let doubt = |why: &str| format!("{reason}: {why}");
        row.why = doubt(&row.why);
        row.found.iter_mut().flat_map(|found| &mut found.why).for_each(|why| *why = doubt(why));
        Row { end: Ending::Unknown, ..row }
    }
}

/// Whether a call after a fault has done some of the test's work, and is not just a heartbeat.
///
/// The calls of a job have values in every recording, and no more of them however long the workers are given. A heartbeat
/// goes on for all that time.
fn is_work(call: &ApplicationCall, rows: &Rows) -> bool {
    let values = |call: &ApplicationCall| call.values + call.pushes;
    let is_same = |other: &&ApplicationCall| {
        other.caller == call.caller && other.name == call.name && !other.is_of_startup
    };
    let values_in = |swept: &Swept| swept.calls.iter().find(is_same).map_or(0, values);
    let recorded = Vec::from_iter(recordings(rows).into_iter().map(|(swept, _)| values_in(swept)));
    let most = recorded.iter().copied().max().unwrap_or(0);
    // A job that is recovered may be taken a second time.
    let is_bounded = values(call) <= most + u64::from(most > 1);
    call.caller != COMMAND && values(call) > 0 && is_bounded && !recorded.contains(&0)
}

fn signatures(row: &Row) -> BTreeSet<String> {
    row.findings().into_keys().collect()
}

/// Whether earlier trials have confirmed all violations of this one.
pub(super) fn is_known(row: &Row, rows: &Rows) -> bool {
    let findings = rows.values().filter(|row| row.end == Ending::Invalid);
    signatures(row).is_subset(&findings.flat_map(signatures).collect())
}

/// Those that wait until no other trial runs.
#[derive(Default)]
pub(super) struct Suspects {
    waiting: VecDeque<Suspect>,
    failed_attempts: BTreeMap<BTreeSet<String>, usize>,
}

impl Suspects {
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub fn has_like(&self, row: &Row) -> bool {
        self.waiting.iter().any(|suspect| signatures(&suspect.row) == signatures(row))
    }

    pub fn rows(&self) -> impl Iterator<Item = &Row> {
        self.waiting.iter().map(|suspect| &suspect.row)
    }

    pub fn add(&mut self, suspect: Suspect) {
        self.waiting.push_back(suspect);
    }

    /// One with a single fault is easier to understand. One whose fault has no duration depends less on timing, and
    /// so does one at a worker's call: a server that stops at the command's call finds the workers in any state.
    pub fn take(&mut self) -> Option<Suspect> {
        let cost = |row: &Row| {
            let faults = row.sweep.as_ref().map_or(&[][..], |swept| &swept.faults);
            let is_slow = faults.iter().any(|fault| fault.action.is_slow());
            let is_unaimed =
                faults.iter().any(|fault| fault.action.stops_server() && fault.caller == COMMAND);
            (faults.len(), is_slow, is_unaimed, row.trial)
        };
        let (position, _) = self.waiting.iter().enumerate().min_by_key(|(_, suspect)| cost(&suspect.row))?;
        self.waiting.remove(position)
    }

    /// The results that are settled, now that a suspect has run `again` alone.
    pub fn settle(&mut self, mut suspect: Suspect, again: &Row) -> Vec<Row> {
        let own = signatures(&suspect.row);
        let has_recurred = suspect.recurs_in(again);
        suspect.row.sweep.iter_mut().for_each(|swept| swept.has_recurred = has_recurred);
        let attempts = self.failed_attempts.entry(own.clone()).or_default();
        *attempts += usize::from(!has_recurred);
        let settles_others = has_recurred || *attempts >= ATTEMPTS_MAX;
        let is_settled = |other: &Suspect| settles_others && signatures(&other.row) == own;
        let (alike, rest): (VecDeque<_>, _) = self.waiting.drain(..).partition(is_settled);
        self.waiting = rest;
        let settle = if has_recurred { Suspect::confirm } else { Suspect::dismiss };
        [suspect].into_iter().chain(alike).map(settle).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::observers::call_faults::Recording;
    use elenchus_core::call_fault::Lull;

    fn row(end: Ending, found: &[&str], swept: Swept) -> Row {
        Row { sweep: Some(swept), ..Row::example(end, found) }
    }

    /// Its test has waited for 15 seconds. It has no directory.
    fn suspect(found: &str) -> Suspect {
        let row = row(Ending::Invalid, &[found], Swept { run_ms: 15_000, ..Swept::default() });
        Suspect { row, evidence: Aside::of(&tempfile::tempdir().unwrap().path().join("trial")) }
    }

    #[test]
    fn one_repetition_confirms_all_suspects_with_its_signature_and_no_others() {
        let mut suspects = Suspects::default();
        ["command/stall", "command/stall", "command/hang"]
            .into_iter()
            .for_each(|found| suspects.add(suspect(found)));
        let mut ends = |again| {
            Vec::from_iter(suspects.settle(suspect("command/stall"), &again).iter().map(|row| row.end))
        };
        assert_eq!(ends(Row::example(Ending::Invalid, &["command/hang"])), [Ending::Unknown]);
        assert_eq!(ends(Row::example(Ending::Invalid, &["command/stall"])), [Ending::Invalid; 3]);
        assert_eq!(suspects.rows().count(), 1);
    }

    #[test]
    fn another_failure_confirms_a_suspect_only_if_both_follow_the_same_retry() {
        let of_family = |signature: &str, family: Option<&str>| {
            let mut row = Row::example(Ending::Invalid, &[signature]);
            row.found[0].signature = Some(signature.into());
            row.found[0].family = family.map(Into::into);
            row
        };
        let recurs = |own, other| {
            let suspect =
                Suspect { row: of_family("command/false-error-00000001", own), ..suspect("command/hang") };
            suspect.recurs_in(&of_family("command/assertion-00000002", other))
        };
        assert!(recurs(Some("resent by command"), Some("resent by command")));
        assert!(!recurs(Some("resent by command"), None));
        assert!(!recurs(None, None));
    }

    #[test]
    fn only_the_usual_calls_after_the_deadline_show_that_work_was_late() {
        let call = |(name, values): (&str, u64)| ApplicationCall {
            caller: "w".into(),
            name: name.into(),
            values,
            ..ApplicationCall::default()
        };
        let calls = [("take", 3), ("finish", 3), ("tidy", 1), ("beat", 1)].map(call).into();
        let recording = Swept { calls, recording: Some(Recording::default()), ..Swept::default() };
        let rows = Rows::from([(0, row(Ending::Valid, &[], recording))]);
        let is_doubted = |found, swept| {
            let paused = Row { hit: vec!["reset".into()], ..row(Ending::Invalid, &[found], swept) };
            suspect("command/assertion").may_be_late(&paused, &rows).is_some()
        };
        let is_late = |names: [&str; 2], values, ms| {
            let lulls = names.map(|call| Lull { caller: "w".into(), call: call.into(), ms }).into();
            let calls = names.map(|name| call((name, values))).into();
            is_doubted("command/assertion", Swept { lulls, calls, ..Swept::default() })
        };
        let work = || Swept { calls: [("take", 1), ("finish", 1)].map(call).into(), ..Swept::default() };
        assert!(is_doubted("command/hang", work()), "the pause has failed the test, and the work was done");
        assert!(!is_doubted("command/hang", Swept::default()));
        assert!(!is_doubted("command/assertion", work()));
        assert!(is_late(["take", "finish"], 2, 30_000));
        assert!(!is_late(["take", "finish"], 2, 3_000));
        assert!(is_late(["tidy", "beat"], 1, 30_000), "these are the calls of a single job");
        assert!(!is_late(["tidy", "beat"], 6, 30_000), "these are heartbeats");
        assert!(!is_late(["repair", "give up"], 1, 30_000), "no recording had these");
    }
}
