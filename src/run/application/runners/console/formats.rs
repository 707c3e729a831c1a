//! Finds the errors of the failed tests in the output of each test runner.

use super::TRACE_LINES_MAX;
use crate::patterns::patterns;
use std::ops::Range;

/// How many failed tests are read.
const TESTS_MAX: usize = 200;

patterns! {
    PYTEST_SECTION = r"^(_+ [^_].* _+|-{3,} Captured .*|={3,} .* ={3,})$";
    UNITTEST_SECTION = r"^(={70}$|Ran \d+ tests? in )";
    UNITTEST_PROGRESS = r"^[.sxEF]+$";
    GO_MESSAGE = r"^\s+\S+\.go:\d+: ?";
    /// The list of failures at the end of the output of Node.js, Jest, Vitest, Mocha, RSpec, JUnit, Maven and Gradle.
    FAILURE_LIST = r"failing tests:$|^\s*\xE2\x97\x8F |Failed Tests \d|^\s+\d+ failing$|^Failures( \(\d+\))?:$"
        r"|^There (was|were) \d+ failures?:$|<<< (FAILURE|ERROR)!$| > .* FAILED$";
    EXCEPTION = r#"^\s*(=> |Exception in thread "[^"]*" |Uncaught )?([\w$]+(\.|::))*\w*(Error|Exception)\b|^\s*expect\(|^\s*expected\b"#;
    /// What a runtime prints after an uncaught exception.
    EPILOGUE = r"^(\s|$|\}$|Caused by: |Node\.js v\d)";
}

/// An error's text, and the lines of the output that belong to it.
pub(super) struct Found {
    pub message: String,
    /// What else the runner says about it, such as the exceptions that preceded it.
    pub details: Vec<String>,
    pub lines: Range<usize>,
    /// Whether the test has written the message itself.
    pub is_free_text: bool,
}

impl Found {
    fn typed(message: &str, lines: Range<usize>) -> Found {
        Found { message: message.trim().into(), details: Vec::new(), lines, is_free_text: false }
    }

    fn free(message: String, lines: Range<usize>) -> Found {
        Found { is_free_text: true, ..Found::typed(&message, lines) }
    }
}

/// The errors in the order in which they happened. Where that is not known, assertions come last.
pub(super) fn errors(lines: &[&str]) -> Vec<Found> {
    let of_tests = [pytest, unittest, go_test, tap, listed];
    let of_process = [go_panic, rust_panic, uncaught, last_line];
    let of_tests = of_tests.into_iter().map(|read| read(lines)).find(|errors| !errors.is_empty());
    of_tests.unwrap_or_else(|| Vec::from_iter(of_process.into_iter().find_map(|read| read(lines))))
}

/// Whether nothing follows this message but what a runtime prints about an uncaught exception.
pub(in crate::run) fn ends_with_exception(output: &str, message: &str) -> bool {
    let first_line = message.trim().lines().next().unwrap_or_default();
    let mut rest = output.lines().rev().take_while(|line| !line.contains(first_line));
    output.contains(first_line) && rest.all(|line| EPILOGUE.is_match(line) || message.contains(line.trim()))
}

/// The positions of the lines that fit.
fn starts(lines: &[&str], fits: impl Fn(&str) -> bool) -> impl Iterator<Item = usize> {
    (0..lines.len()).filter(move |at| fits(lines[*at])).take(TESTS_MAX)
}

/// The first line from `start` on that fits, or the end.
fn next(lines: &[&str], start: usize, fits: impl Fn(&str) -> bool) -> usize {
    (start..lines.len()).find(|at| fits(lines[*at])).unwrap_or(lines.len())
}

/// The lines of an error whose stack trace follows it.
fn with_stack(lines: &[&str], start: usize) -> Range<usize> {
    start..next(lines, start + 1, |line| !EPILOGUE.is_match(line)).min(start + TRACE_LINES_MAX)
}

/// It lists errors before failures, although that of a teardown follows its test.
fn pytest(lines: &[&str]) -> Vec<Found> {
    let mut sections =
        Vec::from_iter(starts(lines, |line| line.starts_with('_') && PYTEST_SECTION.is_match(line)));
    sections.sort_by_key(|start| lines[*start].contains(" ERROR at teardown of "));
    sections.into_iter().filter_map(|start| pytest_section(lines, start)).collect()
}

/// Of a chain of exceptions, the last one has failed the test.
fn pytest_section(lines: &[&str], start: usize) -> Option<Found> {
    let end = next(lines, start + 1, |line| PYTEST_SECTION.is_match(line));
    let is_error = |at: &usize| lines[*at].starts_with("E   ");
    let last = (start + 1..end).rfind(|at| is_error(at) && !lines[at - 1].starts_with('E'))?;
    let details = (start..end).filter(is_error).map(|at| lines[at].into()).take(TRACE_LINES_MAX).collect();
    Some(Found { details, ..Found::typed(&lines[last][1..], start..end) })
}

/// It lists errors before failures. Only its line of progress has their order.
fn unittest(lines: &[&str]) -> Vec<Found> {
    let is_heading = |line: &str| line.starts_with("FAIL: ") || line.starts_with("ERROR: ");
    let follows_rule = |at: &usize| *at > 0 && UNITTEST_SECTION.is_match(lines[at - 1]);
    let mut sections = Vec::from_iter(starts(lines, is_heading).filter(follows_rule));
    let progress = lines.iter().find(|line| UNITTEST_PROGRESS.is_match(line));
    if progress.is_some_and(|line| line.trim_start_matches(['.', 's', 'x']).starts_with('F')) {
        sections.sort_by_key(|start| lines[*start].starts_with("ERROR: "));
    }
    let section = |start: usize| {
        let end = next(lines, start, |line| {
            UNITTEST_SECTION.is_match(line) || matches!(line, "Stdout:" | "Stderr:")
        });
        let last = python_exception(&lines[..end]).filter(|last| *last > start)?;
        let earlier = lines[start + 1..last].iter().filter(|line| !line.starts_with(' '));
        let details = earlier.map(|line| (*line).into()).take(TRACE_LINES_MAX).collect();
        Some(Found { details, ..Found::typed(lines[last], start..last + 1) })
    };
    sections.into_iter().filter_map(section).collect()
}

/// The line with the exception of the last traceback.
fn python_exception(lines: &[&str]) -> Option<usize> {
    let traceback = lines.iter().rposition(|line| line.starts_with("Traceback (most recent call last)"))?;
    (traceback + 1..lines.len()).find(|at| !lines[*at].starts_with(' '))
}

fn go_test(lines: &[&str]) -> Vec<Found> {
    starts(lines, |line| line.starts_with("--- FAIL: "))
        .flat_map(|result| go_messages(lines, result))
        .collect()
}

/// Go does not tell a logged message from a fatal one, so the last one counts, and the others are details. With
/// `-v`, the messages of a test precede the line with its `result`.
fn go_messages(lines: &[&str], result: usize) -> Vec<Found> {
    let end = next(lines, result + 1, |line| !line.starts_with(' '));
    if lines.get(end).is_some_and(|line| line.starts_with("panic: ")) {
        return Vec::from_iter(go_panic(lines));
    }
    let is_start = |line: &&str| line.starts_with("=== RUN") && !line.contains('/');
    let start = lines[..result].iter().rposition(is_start).unwrap_or(result);
    let message = |at: usize| {
        let first = &lines[at][GO_MESSAGE.find(lines[at])?.end()..];
        let continues =
            |line: &&&str| line.starts_with("     ") && !GO_MESSAGE.is_match(line) && !line.contains("--- ");
        let rest = lines[at + 1..end].iter().take_while(continues).map(|line| line.trim());
        // Testify begins with the place.
        let parts = [first].into_iter().chain(rest.filter(|line| !line.starts_with("Error Trace:")));
        Some(Found::free(Vec::from_iter(parts).join(" "), start..end))
    };
    let mut messages = Vec::from_iter((start..end).filter_map(message));
    let last = messages.pop();
    let details = messages.into_iter().map(|found| found.message).take(TRACE_LINES_MAX).collect();
    Vec::from_iter(last.map(|last| Found { details, ..last }))
}

fn go_panic(lines: &[&str]) -> Option<Found> {
    let stack = lines.iter().position(|line| line.starts_with("goroutine "))?;
    let start = lines[..stack]
        .iter()
        .position(|line| line.starts_with("panic: ") || line.starts_with("fatal error: "))?;
    Some(Found::typed(lines[start], start..start + TRACE_LINES_MAX))
}

/// The Test Anything Protocol, as Node.js writes it.
fn tap(lines: &[&str]) -> Vec<Found> {
    starts(lines, |line| line.trim_start().starts_with("not ok "))
        .filter_map(|start| tap_test(lines, start))
        .collect()
}

fn tap_test(lines: &[&str], start: usize) -> Option<Found> {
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
    let found = Found::typed(&format!("{name}: {error}"), start..end.min(start + TRACE_LINES_MAX));
    let operator = field("operator:").map(|operator| format!("operator: {operator}"));
    Some(Found { details: Vec::from_iter(operator), ..found })
}

fn rust_panic(lines: &[&str]) -> Option<Found> {
    let start =
        lines.iter().position(|line| line.starts_with("thread '") && line.contains(" panicked at "))?;
    let message = (*lines.get(start + 1)?).to_owned();
    Some(Found::free(message, with_stack(lines, start + 1)))
}

fn listed(lines: &[&str]) -> Vec<Found> {
    let list = next(lines, 0, |line| FAILURE_LIST.is_match(line));
    starts(lines, |line| EXCEPTION.is_match(line))
        .filter(|at| *at > list)
        .map(|at| exception(lines, at))
        .collect()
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
    Some(Found::free(message, last.saturating_sub(TRACE_LINES_MAX)..last + 1))
}
