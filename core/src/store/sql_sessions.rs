//! The verdict on the sessions of a SQL trial, whose reason is a summary followed by warnings.

use crate::figure::Figure;
use crate::verdict::Verdict;

/// The name of the checker.
pub const CHECKER: &str = "sql-sessions";
/// Precedes each warning in the verdict's reason, so that whatever shows the reason shows the
/// warnings.
pub const WARNING: &str = "; warning: ";
/// The reason without the warnings.
pub const SUMMARY: Figure<String> = Figure::new("summary");

/// The summary of a verdict on sessions; `None` for the verdicts of other checkers.
pub fn summary(verdict: &Verdict) -> Option<String> {
    if verdict.checker != CHECKER {
        return None;
    }
    // Up to version 0.2.0, only the reason had it.
    SUMMARY.of(verdict).or_else(|| verdict.why.split(WARNING).next().map(str::to_owned))
}
