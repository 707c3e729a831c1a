//! Guesses the kind of an error from its text. It serves only the output and JUnit XML, since a plugin reports facts.

use crate::patterns::patterns;
use elenchus_core::command_run::ErrorKind;
use elenchus_core::test_report::{Source, TestError};

patterns! {
    ASSERTION = r"(?i)^([\w.]+\.)?(assertion\w*|comparisonfailure)\b|^(assert\b|failed: |expect\(|expected\b)|\bassertion\b.* failed";
    COMPARISON = r"(?i)\b(want(ed)?|expected|expecting|got|not equal|mismatch)\b| != ";
    PROGRAMMING = r"^([\w.]+\.)?(Type|Attribute|Name|UnboundLocal|Key|Index|ZeroDivision|Recursion|Reference|Range|NoMethod)Error\b"
        r"|^java\.\w+\.(NullPointer|\w*IndexOutOfBounds|ClassCast|ConcurrentModification)Exception\b"
        r"|^panic: (runtime error|close of|send on closed|sync: )|^fatal error: |^called `Option::unwrap|^index out of bounds";
    /// These are whole phrases of drivers and operating systems. Single words also occur in an application's own errors.
    LOST_CONNECTION = r"(?i)connection[ _]?(was |is )?(refused|reset|closed|aborted|terminated|lost)|broken ?pipe|conn closed"
        r"|(bad|invalid|lost|terminating) connection|\bE(CONNRESET|CONNREFUSED|PIPE)\b|\bEOF(Error|Exception)?\b|UnexpectedEof"
        r"|Connection\w*(Error|Exception)|TypeError: (fetch failed|terminated)|shutting down|starting up|server closed"
        r"|socket hang up|closed the connection|(could not|can't|cannot|failed to|unable to) connect|connection to server"
        r"|communications link failure|gone away|channel (is |was )?(closed|ended)|(Operational|Interface|BusyLoading)Error"
        r"|AdminShutdown|IncompleteRead|\bLOADING Redis|\bREADONLY You|in a read-only transaction|shutdown in progress"
        r"|(service|code =|status:) unavailable|no (cluster )?leader|leader changed";
    TIMEOUT = r"(?i)timeout|timed out|deadline exceeded|ETIMEDOUT";
    /// An assertion that a call has no error, which fails with whatever error the driver returns.
    NO_ERROR = r"(?i)\b(no|unexpected|nil) err|\b(want(ed)?|expected):? (<nil>|nil)|;.*, nil$|NoError|DoesNotThrow|unwanted (exception|rejection)";
    /// An assertion that a call has a particular error.
    OTHER_ERROR = r"(?i)Regex pattern did not match|operator: (rejects|throws)|Unexpected exception type|\.rejects\.";
    SERVER_ERROR = r"\b50[0234]\b.*\b20\d\b|\b20\d\b.*\b50[0234]\b|(?i)(status|http|code)\D{0,10}50[0234]\b";
}

/// An error in the output of a command. `details` are the runner's other lines about it.
pub(super) fn of_printed(error: &TestError, details: &[TestError], source: Source) -> ErrorKind {
    let message = &error.message;
    let compares =
        ASSERTION.is_match(message) || source == Source::PrintedText && COMPARISON.is_match(message);
    if !compares || PROGRAMMING.is_match(message) || NO_ERROR.is_match(message) {
        let is_injected = error.is_injected && !PROGRAMMING.is_match(message);
        return if is_injected { ErrorKind::Connection } else { of_error(message) };
    }
    let is_about_error = |it: &TestError| {
        it.is_injected || LOST_CONNECTION.is_match(&it.message) || OTHER_ERROR.is_match(&it.message)
    };
    let is_doubtful =
        is_about_error(error) || details.iter().any(is_about_error) || compares_server_error(message);
    if is_doubtful { ErrorKind::Other } else { ErrorKind::Assertion }
}

/// The text of an error that is no assertion.
pub(super) fn of_error(message: &str) -> ErrorKind {
    if LOST_CONNECTION.is_match(message) {
        ErrorKind::Connection
    } else if PROGRAMMING.is_match(message) {
        ErrorKind::Programming
    } else if TIMEOUT.is_match(message) {
        ErrorKind::Timeout
    } else {
        ErrorKind::Other
    }
}

/// Whether the text of an assertion shows an HTTP status such as 503.
pub(super) fn compares_server_error(message: &str) -> bool {
    SERVER_ERROR.is_match(message)
}
