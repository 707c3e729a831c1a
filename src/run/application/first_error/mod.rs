//! Finds the error that has failed a run, and tells a failed assertion from a lost connection.
//!
//! Only the first failed test can prove a bug, because later ones may fail from what it has left behind. An error that the
//! application has merely logged does not count. Whatever could be either is [`ErrorKind::Other`], which the user decides.

use elenchus_core::command_run::{ErrorKind, RunError};
use elenchus_core::program::one_line;
use regex_automata::meta::Regex;
use runners::Found;
use std::sync::LazyLock;

const MESSAGE_CHARS_MAX: usize = 300;
const TRACE_LINES_MAX: usize = 40;

macro_rules! patterns {
    ($($(#[$doc:meta])* $name:ident = $($pattern:literal)+;)*) => {
        $($(#[$doc])* static $name: LazyLock<Regex> = LazyLock::new(|| {
            let syntax = regex_automata::util::syntax::Config::new().unicode(false).utf8(false);
            Regex::builder().syntax(syntax).build(concat!($($pattern),+)).expect("the expression is valid")
        });)*
    };
}

mod runners;
mod summaries;
#[cfg(test)]
mod tests;

pub(crate) use summaries::Summary;

patterns! {
    ASSERTION = r"(?i)^([\w.]+\.)?(assertion\w*|comparisonfailure)\b|^(assert\b|failed: |expect\(|expected\b)|\bassertion\b.* failed";
    /// Go has no type for an assertion.
    COMPARISON = r"(?i)\b(want(ed)?|expected|expecting|got|should|not equal|mismatch)\b| != ";
    PROGRAMMING = r"^([\w.]+\.)?(Type|Attribute|Name|UnboundLocal|Key|Index|ZeroDivision|Recursion|Reference|Range|NoMethod)Error\b"
        r"|^java\.\w+\.(NullPointer|\w*IndexOutOfBounds|ClassCast|ConcurrentModification)Exception\b"
        r"|^panic: (runtime error|close of|send on closed|sync: )|^fatal error: |^called `Option::unwrap|^index out of bounds";
    /// These mean a lost connection wherever they appear.
    LOST_CONNECTION = r"(?i)connection (was |is )?(refused|reset|closed|aborted|terminated)|broken pipe|bad connection|conn closed"
        r"|\bE(CONNRESET|CONNREFUSED|PIPE)\b|\bEOF\b|Connection\w*(Error|Exception)|TypeError: (fetch failed|terminated)"
        r"|shutting down|starting up|administrator command|server closed|socket hang up";
    /// These do so only in an error of a driver.
    DRIVER_ERROR = r"(?i)connect|socket|EOF|\bI/O\b|channel\w* ?(is |was )?(closed|invalid|ended)|closed channel|stream ?lost|gone away"
        r"|(Operational|Interface|BusyLoading|Transport|Protocol)Error|AdminShutdown|IncompleteRead|LOADING |shutdown in progress"
        r"|unavailable|no cluster leader|no leader|leader changed|READONLY|read-only";
    TIMEOUT = r"(?i)timeout|timed out|deadline exceeded|ETIMEDOUT";
    /// An assertion that a call has no error, which fails with whatever error the driver returns.
    NO_ERROR = r"(?i)\b(no|unexpected|nil) err|\b(want(ed)?|expected):? (<nil>|nil)|;.*, nil$|NoError|DoesNotThrow|unwanted (exception|rejection)";
    /// An assertion that a call has a particular error.
    OTHER_ERROR = r"(?i)Regex pattern did not match|operator: (rejects|throws)|Unexpected exception type|\.rejects\.";
    /// The status with which the application's own server may report that its database is down.
    SERVER_ERROR = r"\b50[0234]\b.*\b20\d\b|\b20\d\b.*\b50[0234]\b|(?i)(status|http|code)\D{0,10}50[0234]\b";
}

/// `None` if the run has printed nothing.
pub(super) fn of(output: &str) -> Option<RunError> {
    let lines = Vec::from_iter(output.trim_end().lines());
    let errors = runners::errors(&lines);
    let first = errors.first()?;
    let is_allowed = |found: &Found| matches!(kind(found), ErrorKind::Connection | ErrorKind::Timeout);
    let (found, kind) = match errors.iter().find(|found| !is_allowed(found)) {
        Some(later) if is_allowed(first) => (later, ErrorKind::Other),
        _ => (first, kind(first)),
    };
    let hidden = |text: &str| one_line(&elenchus_secrets::hide_recognised(text), MESSAGE_CHARS_MAX);
    let own = &lines[found.lines.start..found.lines.end.min(lines.len())];
    let trace = own[own.len().saturating_sub(TRACE_LINES_MAX)..].iter().map(|line| {
        let indent = line.len() - line.trim_start_matches(' ').len();
        " ".repeat(indent.min(TRACE_LINES_MAX)) + &hidden(line)
    });
    Some(RunError { kind, message: hidden(&found.message), trace: trace.collect() })
}

/// The error of a run that may have passed in spite of it, as after a retry. It proves no bug.
pub(super) fn doubted(error: RunError) -> RunError {
    match error.kind {
        ErrorKind::Assertion | ErrorKind::Programming => RunError { kind: ErrorKind::Other, ..error },
        ErrorKind::Connection | ErrorKind::Timeout | ErrorKind::Other => error,
    }
}

fn kind(Found { message, details, is_free_text, .. }: &Found) -> ErrorKind {
    let compares = ASSERTION.is_match(message) || *is_free_text && COMPARISON.is_match(message);
    if compares && !PROGRAMMING.is_match(message) && !NO_ERROR.is_match(message) {
        let is_about_error = |text: &String| LOST_CONNECTION.is_match(text) || OTHER_ERROR.is_match(text);
        let is_doubtful =
            is_about_error(message) || is_about_error(details) || SERVER_ERROR.is_match(message);
        if is_doubtful { ErrorKind::Other } else { ErrorKind::Assertion }
    } else if LOST_CONNECTION.is_match(message) {
        ErrorKind::Connection
    } else if PROGRAMMING.is_match(message) {
        ErrorKind::Programming
    } else if DRIVER_ERROR.is_match(message) {
        ErrorKind::Connection
    } else if TIMEOUT.is_match(message) {
        ErrorKind::Timeout
    } else {
        ErrorKind::Other
    }
}
