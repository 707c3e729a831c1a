//! Tells late work from lost work, by a second run in which the command is paused while the workers go on.

use crate::check::confirmation::Outcome;
use crate::check::observers::call_faults::{self, Swept};
use crate::plan::TrialSpec;
use crate::store::results::{Ending, Row};
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::command_run::COMMAND;
use std::time::Duration;

/// How long the workers get to finish what a test has waited for in vain. Job queues take minutes to recover a job.
pub(crate) const PATIENCE: Duration = Duration::from_secs(180);
/// Most work takes several calls, of which a single one may be shared with a rare heartbeat.
const WORK_CALLS_MIN: usize = 2;

/// The second run of a trial.
pub(crate) struct Patience {
    pub plan: TrialSpec,
    /// The runs of the application without faults.
    pub recordings: Vec<Swept>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lateness {
    Passed,
    Doubtful(Outcome),
    Lost,
}

impl Patience {
    pub(super) fn judge(&self, first: &Row, paused: &Row) -> Lateness {
        judge(&self.recordings, first, paused)
    }
}

/// A pause does not stop the command's clock, so its test may fail whatever the workers do. Their calls tell more.
fn judge(recordings: &[Swept], first: &Row, paused: &Row) -> Lateness {
    let Some((own, again)) = first.sweep.as_ref().zip(paused.sweep.as_ref()) else {
        return Lateness::Doubtful(Outcome::LateOrLost);
    };
    let has_passed = matches!(again.outcome, call_faults::Outcome::Passed | call_faults::Outcome::NoTimeout);
    if paused.end == Ending::Valid && has_passed {
        return Lateness::Passed;
    }
    let work = work(recordings, again);
    let enough = work.len().clamp(1, WORK_CALLS_MIN);
    let done = Vec::from_iter(work.into_iter().filter(|call| values(again, call) > 0));
    let usual_ms = recordings.iter().map(|recording| recording.run_ms).max().unwrap_or(0);
    let waited_ms = own.run_ms.saturating_sub(usual_ms);
    let is_late = |call: &ApplicationCall| {
        let mut long = again.lulls.iter().filter(|lull| lull.ms >= waited_ms);
        long.any(|lull| lull.caller == call.caller && lull.call == call.name)
    };
    if done.iter().filter(|call| is_late(call)).count() >= enough {
        Lateness::Doubtful(Outcome::Late)
    } else if !first.recurs_in(paused) && (paused.hit.is_empty() || done.len() >= enough) {
        Lateness::Doubtful(Outcome::LateOrLost)
    } else {
        Lateness::Lost
    }
}

/// The workers' calls that do the test's work, and are not just heartbeats.
///
/// The calls of a job have values in every recording, and no more of them however long the workers are given. A heartbeat
/// goes on for all that time.
fn work<'r>(recordings: &'r [Swept], paused: &Swept) -> Vec<&'r ApplicationCall> {
    let is_work = |call: &&ApplicationCall| {
        let recorded = Vec::from_iter(recordings.iter().map(|recording| values(recording, call)));
        let most = recorded.iter().copied().max().unwrap_or(0);
        // A job that is recovered may be taken a second time.
        let is_bounded = values(paused, call) <= most + u64::from(most > 1);
        call.caller != COMMAND && is_bounded && !recorded.contains(&0)
    };
    recordings.iter().take(1).flat_map(|first| &first.calls).filter(is_work).collect()
}

/// How many values a call has had in reply, unless it belongs only to a worker's start.
fn values(swept: &Swept, call: &ApplicationCall) -> u64 {
    let is_same = |other: &&ApplicationCall| {
        other.caller == call.caller && other.name == call.name && !other.is_of_startup
    };
    swept.calls.iter().find(is_same).map_or(0, |call| call.values + call.pushes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::call_fault::Lull;

    fn call((name, values): (&str, u64)) -> ApplicationCall {
        ApplicationCall { caller: "w".into(), name: name.into(), values, ..ApplicationCall::default() }
    }

    /// Whether the failure of a test that has waited for 15 seconds is in doubt after this paused run.
    fn is_doubted(recorded: &[(&str, u64)], found: &str, paused: Swept) -> bool {
        let row = |found, swept| Row {
            sweep: Some(swept),
            hit: vec!["reset".into()],
            ..Row::example(Ending::Invalid, &[found])
        };
        let recording = Swept { calls: recorded.iter().copied().map(call).collect(), ..Swept::default() };
        let first = row("command/assertion", Swept { run_ms: 15_000, ..Swept::default() });
        judge(&[recording], &first, &row(found, paused)) != Lateness::Lost
    }

    /// A run in which each of these calls had so many values, after a lull of this length.
    fn after_lull(calls: &[(&str, u64)], ms: u64) -> Swept {
        let lulls =
            calls.iter().map(|(name, _)| Lull { caller: "w".into(), call: (*name).into(), ms }).collect();
        Swept { lulls, calls: calls.iter().copied().map(call).collect(), ..Swept::default() }
    }

    #[test]
    fn only_the_usual_calls_after_the_deadline_show_that_work_was_late() {
        let recorded = [("take", 3), ("finish", 3), ("tidy", 1), ("beat", 1)];
        let is_late = |names: [&str; 2], values, ms| {
            is_doubted(&recorded, "command/assertion", after_lull(&names.map(|name| (name, values)), ms))
        };
        let work = || after_lull(&[("take", 1), ("finish", 1)], 0);
        assert!(
            is_doubted(&recorded, "command/hang", work()),
            "the pause has failed the test, and the work was done"
        );
        assert!(!is_doubted(&recorded, "command/hang", Swept::default()));
        assert!(!is_doubted(&recorded, "command/assertion", work()));
        assert!(is_late(["take", "finish"], 2, 30_000));
        assert!(!is_late(["take", "finish"], 2, 3_000));
        assert!(is_late(["tidy", "beat"], 1, 30_000), "these are the calls of a single job");
        assert!(!is_late(["tidy", "beat"], 6, 30_000), "these are heartbeats");
        assert!(!is_late(["repair", "give up"], 1, 30_000), "no recording had these");
    }

    #[test]
    fn one_late_call_is_enough_if_the_work_has_no_other() {
        let paused = || after_lull(&[("take", 1), ("beat", 40)], 30_000);
        assert!(is_doubted(&[("take", 1), ("beat", 1)], "command/assertion", paused()));
        assert!(!is_doubted(&[("take", 1), ("finish", 1), ("beat", 1)], "command/assertion", paused()));
        assert!(!is_doubted(
            &[("take", 1), ("beat", 1)],
            "command/assertion",
            after_lull(&[("beat", 40)], 30_000)
        ));
    }
}
