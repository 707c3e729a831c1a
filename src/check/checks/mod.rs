//! The checks of what a trial has recorded beside its operations: its logs, its notes and its other files.
//!
//! A check reads the trial and the earlier verdicts, and returns its own. It changes none; `conclude` does that.
//! What the other records add to a single verdict on the history is an [`Amendment`].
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
pub(super) type Check = fn(&RecordedTrial<'_>, &[Verdict]) -> Vec<Verdict>;

/// The built-in checks whose verdicts come before those of [`audit::failures`], in their order.
pub(super) const BEFORE_FAILURES: &[Check] = &[
    |trial, earlier| Vec::from_iter(course::missing_outline(trial, earlier)),
    |trial, _| Vec::from_iter(course::consensus(trial)),
    |trial, _| Vec::from_iter(course::early_end(trial)),
    |trial, _| Vec::from_iter(course::unwiped(trial)),
    |trial, _| Vec::from_iter(course::not_run(trial.plan)),
    |trial, _| Vec::from_iter(sql_sessions::verdict(trial)),
];

/// The other built-in checks, in the order of their verdicts.
pub(super) const AFTER_FAILURES: &[Check] = &[
    audit::steps,
    |trial, _| Vec::from_iter(operations::shutdown(trial)),
    |trial, _| Vec::from_iter(operations::upgrade(trial)),
    |trial, _| Vec::from_iter(log_patterns::verdict(trial)),
    maelstrom::check,
];

/// Returns a verdict with what the trial's other records add to it, if they add anything. It sees no other verdict.
type Amendment = fn(&RecordedTrial<'_>, &Verdict) -> Option<Verdict>;

pub(super) const AMENDMENTS: &[Amendment] = &[
    course::preempted_faults,
    maelstrom::superseded_stats,
    maelstrom::missed_rate,
    maelstrom::dropped_messages,
];
