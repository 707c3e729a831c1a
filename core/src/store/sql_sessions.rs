//! The verdict on the sessions of a SQL trial, whose reason is a summary followed by warnings.

use crate::verdict::Verdict;

/// The name of the checker.
pub const CHECKER: &str = "sql-sessions";
/// Precedes each warning in the verdict's reason, so that whatever shows the reason shows the
/// warnings.
pub const WARNING: &str = "; warning: ";

/// The summary and the warnings of a verdict on sessions; `None` for the verdicts of other checkers.
pub fn parts(verdict: &Verdict) -> Option<(&str, impl Iterator<Item = &str>)> {
    let mut parts = (verdict.checker == CHECKER).then(|| verdict.why.split(WARNING))?;
    Some((parts.next()?, parts))
}
