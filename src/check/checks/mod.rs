//! The checks of what a trial has recorded beside its operations: its logs, its notes and its other files.
//!
//! A check reads the trial and the earlier verdicts, and returns its own. It changes none; `conclude` does that.
//!
//! | module | verdicts |
//! |---|---|
//! | `course` | `consensus` of a simulation, `trial`, `wipe` and `not-run` |
//! | `sql_sessions` | `sql-sessions` |
//! | `audit` | `crashes`, `assertions`, `replicas`, `members`, `restart` and `data-check` |
//! | `operations` | `shutdown` and `upgrade` |
//! | `log_patterns` | `log-patterns` |
//! | `maelstrom` | `operations`, `network`, `protocol` and `limits` |
//! | `programs` | one for each `[[checker]]`; they run last, and only if the user trusts them |

pub(crate) mod audit;
pub(crate) mod course;
pub(crate) mod log_patterns;
pub(crate) mod maelstrom;
pub(super) mod operations;
pub(super) mod programs;
pub(crate) mod sql_sessions;

use super::trial::RecordedTrial;
use elenchus_core::verdict::Verdict;

/// A check, which gets the verdicts of those before it.
pub(super) type Check = fn(&RecordedTrial<'_>, &[Verdict]) -> Vec<Checked>;

/// The built-in checks, in the order of their verdicts.
pub(super) const ALL: &[Check] = &[
    |trial, earlier| new(course::missing_outline(trial, earlier)),
    |trial, _| new(course::consensus(trial)),
    |trial, _| new(course::early_end(trial)),
    course::preempted_faults,
    |trial, _| new(course::unwiped(trial)),
    |trial, _| new(course::not_run(trial.plan)),
    |trial, _| new(sql_sessions::verdict(trial)),
    audit::failures,
    audit::steps,
    |trial, _| new(operations::shutdown(trial)),
    |trial, _| new(operations::upgrade(trial)),
    |trial, _| new(log_patterns::verdict(trial)),
    maelstrom::check,
];

/// One result of a check. Positions are those of the earlier verdicts that the check was given.
pub(super) enum Checked {
    New(Verdict),
    /// The check knows more about the subject of an earlier verdict, and this one replaces that.
    Replaces(usize, Verdict),
    /// An earlier verdict has nothing left to report.
    Withdraws(usize),
}

fn new(verdicts: impl IntoIterator<Item = Verdict>) -> Vec<Checked> {
    verdicts.into_iter().map(Checked::New).collect()
}

/// The first verdict of this checker, with its position.
fn find<'v>(verdicts: &'v [Verdict], checker: &str) -> Option<(usize, &'v Verdict)> {
    verdicts.iter().enumerate().find(|(_, verdict)| verdict.checker == checker)
}
