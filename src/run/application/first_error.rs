//! Finds the error that has failed a run, and tells a failed assertion from a lost connection.
//!
//! Only the first failed test counts, because later ones may fail from what it has left behind. An error that the
//! application has merely logged does not count either.

use elenchus_core::command_run::{ErrorKind, RunError};
use elenchus_core::program::one_line;
use regex_automata::meta::Regex;
use std::ops::Range;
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

patterns! {
    PYTEST_SECTION = r"^(_{3,} .* _{3,}|-{3,} Captured .*|={3,} .* ={3,})$";
    UNITTEST_SECTION = r"^(={70}$|Ran \d+ tests? in )";
    GO_MESSAGE = r"^\s+\S+\.go:\d+: ?";
    /// The list of failures at the end of the output of Node.js, Jest, Vitest, Mocha, RSpec, JUnit, Maven and Gradle.
    FAILURE_LIST = r"failing tests:$|^\s*\xE2\x97\x8F |Failed Tests \d|^\s+\d+ failing$|^Failures( \(\d+\))?:$"
        r"|^There (was|were) \d+ failures?:$|<<< (FAILURE|ERROR)!$| > .* FAILED$";
    EXCEPTION = r#"^\s*(=> |Exception in thread "[^"]*" |Uncaught )?([\w$]+(\.|::))*\w*(Error|Exception)\b|^\s*expect\(|^\s*expected\b"#;
    /// What a runtime prints after an uncaught exception.
    EPILOGUE = r"^(\s|$|\}$|Caused by: |Node\.js v\d)";

    ASSERTION = r"(?i)^([\w.]+\.)?(assertion\w*|comparisonfailure)\b|^(assert\b|failed: |expect\(|expected\b)|\bassertion\b.* failed";
    /// Go has no type for an assertion.
    COMPARISON = r"(?i)\b(want(ed)?|expected|expecting|got|should|not equal|mismatch)\b| != ";
    PROGRAMMING = r"^([\w.]+\.)?(Type|Attribute|Name|UnboundLocal|Key|Index|ZeroDivision|Recursion|Reference|Range|NoMethod)Error\b"
        r"|^java\.\w+\.(NullPointer|\w*IndexOutOfBounds|ClassCast|ConcurrentModification)Exception\b"
        r"|^panic: (runtime error|close of|send on closed|sync: )|^fatal error: |^called `Option::unwrap|^index out of bounds";
    /// These mean a lost connection wherever they appear, even in the text of an assertion.
    LOST_CONNECTION = r"(?i)connection (was |is )?(refused|reset|closed|aborted|terminated)|broken pipe|bad connection|conn closed"
        r"|\bE(CONNRESET|CONNREFUSED|PIPE)\b|unexpected EOF|(^|: )EOF\b|Connection\w*(Error|Exception)|TypeError: (fetch failed|terminated)"
        r"|shutting down|starting up|administrator command|server closed|socket hang up";
    /// These do so only in an error of a driver.
    DRIVER_ERROR = r"(?i)connect|socket|\bEOF|\bI/O\b|channel\w* ?(is |was )?(closed|invalid|ended)|closed channel|stream ?lost|gone away"
        r"|(Operational|Interface|BusyLoading|Transport|Protocol)Error|AdminShutdown|IncompleteRead|LOADING |shutdown in progress"
        r"|unavailable|no cluster leader|no leader|leader changed|READONLY|read-only";
    TIMEOUT = r"(?i)timeout|timed out|deadline exceeded|ETIMEDOUT";
    /// The status with which the application's own server may report that its database is down.
    SERVER_ERROR = r"\b50[0234]\b.*\b20\d\b|\b20\d\b.*\b50[0234]\b|(?i)(status|http|code)\D{0,10}50[0234]\b";
}

/// An error's text, and the lines of the output that belong to it.
struct Found {
    message: String,
    lines: Range<usize>,
    /// Whether the test has written the message itself.
    is_free_text: bool,
}

impl Found {
    fn typed(message: &str, lines: Range<usize>) -> Found {
        Found { message: message.trim().into(), lines, is_free_text: false }
    }
}

/// `None` if the run has printed nothing.
pub(super) fn of(output: &str) -> Option<RunError> {
    let lines = Vec::from_iter(output.trim_end().lines());
    let readers = [pytest, unittest, go_test, go_panic, tap, rust_panic, listed, uncaught, last_line];
    let found = readers.into_iter().find_map(|read| read(&lines))?;
    let hidden = |text: &str| one_line(&elenchus_secrets::hide_recognised(text), MESSAGE_CHARS_MAX);
    let own = &lines[found.lines.start..found.lines.end.min(lines.len())];
    let trace = own[own.len().saturating_sub(TRACE_LINES_MAX)..].iter().map(|line| {
        let indent = line.len() - line.trim_start_matches(' ').len();
        " ".repeat(indent.min(TRACE_LINES_MAX)) + &hidden(line)
    });
    Some(RunError { kind: kind(&found), message: hidden(&found.message), trace: trace.collect() })
}

fn kind(Found { message, is_free_text, .. }: &Found) -> ErrorKind {
    let is_assertion = ASSERTION.is_match(message) || *is_free_text && COMPARISON.is_match(message);
    if LOST_CONNECTION.is_match(message) {
        ErrorKind::Connection
    } else if PROGRAMMING.is_match(message) {
        ErrorKind::Programming
    } else if is_assertion && SERVER_ERROR.is_match(message) {
        ErrorKind::Other
    } else if is_assertion {
        ErrorKind::Assertion
    } else if DRIVER_ERROR.is_match(message) {
        ErrorKind::Connection
    } else if TIMEOUT.is_match(message) {
        ErrorKind::Timeout
    } else {
        ErrorKind::Other
    }
}

/// The first line from `start` on that fits, or the end.
fn next(lines: &[&str], start: usize, fits: impl Fn(&str) -> bool) -> usize {
    (start..lines.len()).find(|at| fits(lines[*at])).unwrap_or(lines.len())
}

/// The lines of an error whose stack trace follows it.
fn with_stack(lines: &[&str], start: usize) -> Range<usize> {
    start..next(lines, start + 1, |line| !EPILOGUE.is_match(line)).min(start + TRACE_LINES_MAX)
}

/// Of a chain of exceptions, the last one has failed the test.
fn pytest(lines: &[&str]) -> Option<Found> {
    let is_error = |at: &usize| lines[*at].starts_with("E   ");
    let first = (0..lines.len()).find(is_error)?;
    let start = lines[..first].iter().rposition(|line| PYTEST_SECTION.is_match(line))?;
    let end = next(lines, first, |line| PYTEST_SECTION.is_match(line));
    let last = (first..end).rfind(|at| is_error(at) && !lines[at - 1].starts_with('E'))?;
    Some(Found::typed(&lines[last][1..], start..end))
}

fn unittest(lines: &[&str]) -> Option<Found> {
    let is_heading = |pair: &[&str]| {
        UNITTEST_SECTION.is_match(pair[0]) && ["FAIL: ", "ERROR: "].iter().any(|it| pair[1].starts_with(it))
    };
    let start = lines.windows(2).position(is_heading)? + 1;
    let end =
        next(lines, start, |line| UNITTEST_SECTION.is_match(line) || matches!(line, "Stdout:" | "Stderr:"));
    let last = python_exception(&lines[..end]).filter(|last| *last > start)?;
    Some(Found::typed(lines[last], start..last + 1))
}

/// The line with the exception of the last traceback.
fn python_exception(lines: &[&str]) -> Option<usize> {
    let traceback = lines.iter().rposition(|line| line.starts_with("Traceback (most recent call last)"))?;
    (traceback + 1..lines.len()).find(|at| !lines[*at].starts_with(' '))
}

/// A test's last message is the fatal one. With `-v`, its messages precede the line with its result.
fn go_test(lines: &[&str]) -> Option<Found> {
    let result = lines.iter().position(|line| line.starts_with("--- FAIL: "))?;
    let end = next(lines, result + 1, |line| !line.starts_with(' '));
    if lines.get(end).is_some_and(|line| line.starts_with("panic: ")) {
        return None;
    }
    let start = lines[..result].iter().rposition(|line| line.starts_with("=== RUN")).unwrap_or(result);
    let last = (start..end).rfind(|at| GO_MESSAGE.is_match(lines[*at]))?;
    let rest = lines[last + 1..end].iter().take_while(|line| !line.trim_start().starts_with("--- "));
    let first = &lines[last][GO_MESSAGE.find(lines[last])?.end()..];
    // Testify begins with the place.
    let parts = rest.map(|line| line.trim()).filter(|line| !line.starts_with("Error Trace:"));
    let message = Vec::from_iter([first].into_iter().chain(parts)).join(" ");
    Some(Found { message: message.trim().into(), lines: start..end, is_free_text: true })
}

fn go_panic(lines: &[&str]) -> Option<Found> {
    let stack = lines.iter().position(|line| line.starts_with("goroutine "))?;
    let start = lines[..stack]
        .iter()
        .position(|line| line.starts_with("panic: ") || line.starts_with("fatal error: "))?;
    Some(Found::typed(lines[start], start..start + TRACE_LINES_MAX))
}

/// The Test Anything Protocol, as Node.js writes it.
fn tap(lines: &[&str]) -> Option<Found> {
    let start = lines.iter().position(|line| line.trim_start().starts_with("not ok "))?;
    let end = next(lines, start, |line| line.trim() == "...");
    let field = |name: &str| {
        let at = (start..end).find(|at| lines[*at].trim_start().starts_with(name))?;
        let value = lines[at].trim()[name.len()..].trim();
        if !value.starts_with('|') {
            return Some(value.trim_matches(['\'', '"']).to_owned());
        }
        let indent = |line: &str| line.len() - line.trim_start().len();
        let block = lines[at + 1..end]
            .iter()
            .take_while(|line| line.trim().is_empty() || indent(line) > indent(lines[at]));
        Some(Vec::from_iter(block.map(|line| line.trim())).join(" "))
    };
    let error = field("error:")?;
    // That is all it says about a file whose process has died. The reason is in the comments.
    if error == "test failed" {
        let comments =
            Vec::from_iter(lines[..start].iter().map(|line| line.strip_prefix("# ").unwrap_or_default()));
        if let Some(last) = comments.iter().rposition(|line| EXCEPTION.is_match(line)) {
            return Some(Found::typed(comments[last], last..start.min(last + TRACE_LINES_MAX)));
        }
    }
    let name = field("name:").unwrap_or_else(|| "Error".into());
    Some(Found::typed(&format!("{name}: {error}"), start..end.min(start + TRACE_LINES_MAX)))
}

fn rust_panic(lines: &[&str]) -> Option<Found> {
    let start =
        lines.iter().position(|line| line.starts_with("thread '") && line.contains(" panicked at "))?;
    let message = (*lines.get(start + 1)?).to_owned();
    Some(Found { message, lines: with_stack(lines, start + 1), is_free_text: true })
}

fn listed(lines: &[&str]) -> Option<Found> {
    let list = lines.iter().position(|line| FAILURE_LIST.is_match(line))?;
    let first = (list + 1..lines.len()).find(|at| EXCEPTION.is_match(lines[*at]))?;
    Some(exception(lines, first))
}

/// An exception with which the output ends.
fn uncaught(lines: &[&str]) -> Option<Found> {
    if let Some(last) = python_exception(lines)
        && lines[last + 1..].iter().all(|line| EPILOGUE.is_match(line))
    {
        return Some(Found::typed(lines[last], last.saturating_sub(TRACE_LINES_MAX)..last + 1));
    }
    let last = lines.iter().rposition(|line| !EPILOGUE.is_match(line))?;
    EXCEPTION.is_match(lines[last]).then(|| exception(lines, last))
}

/// An exception of Java or JavaScript. A wrapper gets the kind of its cause.
fn exception(lines: &[&str], at: usize) -> Found {
    let own = lines[at].trim().trim_start_matches("=> ").trim_start_matches("Uncaught ");
    let own = own
        .strip_prefix("Exception in thread \"")
        .and_then(|rest| rest.split_once("\" "))
        .map_or(own, |(_, rest)| rest);
    let stack = at..next(lines, at + 1, |line| !EPILOGUE.is_match(line));
    let cause = lines[stack].iter().rfind(|line| line.starts_with("Caused by: "));
    let message = cause.map_or(own.to_owned(), |cause| format!("{own}; {cause}"));
    Found::typed(&message, with_stack(lines, at))
}

fn last_line(lines: &[&str]) -> Option<Found> {
    let last = lines.len().checked_sub(1)?;
    let message = lines[last].trim().into();
    Some(Found { message, lines: last.saturating_sub(TRACE_LINES_MAX)..last + 1, is_free_text: true })
}

#[cfg(test)]
mod tests;
