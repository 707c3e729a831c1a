//! Recognises the errors with which faults have answered calls.
//!
//! Not every driver exposes a code. The text of such an error is our own, however, and drivers pass it on.

use crate::patterns::patterns;
use elenchus_core::call_fault::Action;
use elenchus_core::command_run::CommandRun;
use elenchus_core::test_report::TestError;

patterns! {
    CONFLICT = r"deadlock detected|could not serialize access|Deadlock found when trying";
    READ_ONLY = r"in a read-only transaction|with the --read-only option|against a read only replica";
    /// After a colon or a dot, the number is a line or a part of an amount.
    HTTP_429 = r"(?i)Too ?Many ?Requests|(^|[^\w:.])429\b";
    HTTP_503 = r"(?i)Service ?Unavailable|(^|[^\w:.])503\b";
}

/// Marks the errors of a run that are, or quote, one that these faults have injected.
pub(in super::super) fn mark_injected(run: &mut CommandRun, actions: &[Action]) {
    for error in run.tests.failures.iter_mut().flat_map(|failure| &mut failure.chain) {
        error.is_injected = actions.iter().any(|action| is_injected_by(*action, error));
    }
}

fn is_injected_by(action: Action, error: &TestError) -> bool {
    let (codes, text): (&[&str], _) = match action {
        Action::Conflict => (&["40001", "40P01", "1213", "ER_LOCK_DEADLOCK"], &CONFLICT),
        Action::ReadOnly => (&["25006", "1290", "ER_OPTION_PREVENTS_STATEMENT", "READONLY"], &READ_ONLY),
        Action::Http429 => (&["429"], &HTTP_429),
        Action::Http503 => (&["503"], &HTTP_503),
        _ => return false,
    };
    error.code.as_deref().is_some_and(|code| codes.contains(&code)) || text.is_match(&error.text())
}
