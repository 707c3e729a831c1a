//! Finds the error that has failed a run, and tells a failed assertion from a lost connection.
//!
//! Only the first failed test can prove a bug, because later ones may fail from what it has left behind. Whatever could be
//! either is [`ErrorKind::Other`], which the user decides.
//!
//! | module | decides by |
//! |---|---|
//! | `types` | the types, codes and origins that a runner reports |
//! | `injected` | the codes and texts of the errors with which a fault has answered a call |
//! | `words` | the text of an error that no plugin has reported |

mod injected;
#[cfg(test)]
mod printed_tests;
#[cfg(test)]
mod tests;
mod types;
mod words;

pub(super) use injected::mark_injected;

use elenchus_core::command_run::{CommandRun, ErrorKind, RunError};
use elenchus_core::program::one_line;
use elenchus_core::test_report::{Failure, Source, TestError, TestPhase};

const MESSAGE_CHARS_MAX: usize = 300;

/// Why a run has failed.
pub(super) struct Reason<'r> {
    pub error: RunError,
    /// `None` if the history has only the classified error.
    pub failure: Option<&'r Failure>,
    /// Whether the runner's first failure is an error that is no assertion, and that no lost connection has caused.
    pub is_own_error: bool,
}

impl<'r> Reason<'r> {
    /// `None` if the run has passed, or has left no trace of an error.
    pub fn of(run: &'r CommandRun) -> Option<Reason<'r>> {
        let failures = &run.tests.failures;
        let Some(first) = failures.first() else {
            return run.error.clone().map(|error| Reason { error, failure: None, is_own_error: false });
        };
        let unexplained = failures.iter().find(|it| !is_of_fault(kind(it)) && !is_aftermath(it, first));
        let (failure, kind) = match unexplained {
            Some(later) if is_of_fault(kind(first)) => (later, ErrorKind::Other),
            // The tests may have passed in the end, so that this proves no bug.
            Some(_) if run.tests.is_retried => (first, ErrorKind::Other),
            _ => (first, kind(first)),
        };
        let text = failure.chain.first().map(TestError::text).unwrap_or_default();
        let error = RunError {
            kind,
            message: one_line(&text, MESSAGE_CHARS_MAX),
            trace: failure.trace.lines().map(Into::into).collect(),
        };
        let is_own_error = matches!(first.source, Source::Runner | Source::Junit)
            && !run.tests.is_retried
            && first.chain.iter().any(|error| !error.types.is_empty())
            && told_kinds(first).all(|kind| kind == ErrorKind::Other);
        Some(Reason { error, failure: Some(failure), is_own_error })
    }

    /// The innermost place of the project at which it arose, as `path:line`.
    pub fn line(&self) -> Option<&'r str> {
        self.failure?.frames.first().map(String::as_str)
    }

    /// Empty if it is unknown.
    pub fn type_name(&self) -> &'r str {
        let error = self.failure.and_then(|failure| failure.chain.first());
        error.and_then(|error| error.types.first()).map_or("", String::as_str)
    }

    /// What identifies its test and its line of code, if that is known.
    pub fn place(&self) -> Option<String> {
        let failure = self.failure?;
        let test = failure.test.as_deref().unwrap_or_default();
        // pytest adds the parameters, which may be random.
        let function =
            test.split_once('[').filter(|_| test.ends_with(']')).map_or(test, |(function, _)| function);
        Some(format!("{function}\n{}", failure.statement.as_ref()?))
    }
}

/// Whether the clean-up of a test has stumbled over what the test left when it died, such as a broken session.
fn is_aftermath(later: &Failure, first: &Failure) -> bool {
    let has_died = first.phase == Some(TestPhase::Call) && is_of_fault(kind(first));
    has_died
        && later.test == first.test
        && later.phase == Some(TestPhase::Teardown)
        && kind(later) == ErrorKind::Other
}

/// Whether a fault may lead to such an error in correct code.
fn is_of_fault(kind: ErrorKind) -> bool {
    matches!(kind, ErrorKind::Connection | ErrorKind::Timeout)
}

fn kind(failure: &Failure) -> ErrorKind {
    let Some((error, causes)) = failure.chain.split_first() else { return ErrorKind::Other };
    if matches!(failure.source, Source::PrintedError | Source::PrintedText) {
        return words::of_printed(error, causes, failure.source);
    }
    let of_causes =
        causes.iter().map(|cause| own_kind(cause, failure.source)).filter(|kind| is_of_fault(*kind));
    let cause = of_causes.min_by_key(|kind| *kind != ErrorKind::Connection);
    // A message of the test's own, as in Go, has no type. The errors that it quotes are its causes.
    let is_own_message = error.types.is_empty() && causes.is_empty();
    let own = if is_own_message { ErrorKind::Assertion } else { own_kind(error, failure.source) };
    match (own, cause) {
        // The test may only have insisted on a success.
        (ErrorKind::Assertion, Some(_)) => ErrorKind::Other,
        (ErrorKind::Assertion, None) if failure.chain.iter().any(|error| error.is_injected) => {
            ErrorKind::Other
        }
        (ErrorKind::Assertion, None) if is_about_server_error(error, failure.source) => ErrorKind::Other,
        (ErrorKind::Programming, Some(cause)) if types::may_wrap_network_error(error) => cause,
        (ErrorKind::Other, Some(cause)) if !is_error_of_handler(failure) => cause,
        (own, _) => own,
    }
}

/// Whether an assertion is about a status with which the application's own server may report that its database is down.
fn is_about_server_error(assertion: &TestError, source: Source) -> bool {
    match source {
        Source::Runner => matches!(assertion.http_status, Some(500 | 502 | 503 | 504)),
        _ => words::compares_server_error(&assertion.message),
    }
}

/// The kinds of a chain, up to an error that tells more than the ones that were being handled when it was raised.
fn told_kinds(failure: &Failure) -> impl Iterator<Item = ErrorKind> {
    let chain = &failure.chain;
    let telling = chain.iter().position(|error| types::kind(error).is_some());
    chain[..telling.map_or(chain.len(), |at| at + 1)].iter().map(|error| own_kind(error, failure.source))
}

/// Whether the code that handled a lost connection has failed in its own way, as when the server refuses its retry.
fn is_error_of_handler(failure: &Failure) -> bool {
    !told_kinds(failure).any(is_of_fault)
}

fn own_kind(error: &TestError, source: Source) -> ErrorKind {
    match types::kind(error) {
        Some(kind) => kind,
        None if source == Source::Junit => words::of_error(&error.message),
        None => ErrorKind::Other,
    }
}
