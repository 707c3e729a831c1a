//! Reads failed tests from a command's output. It is the last resort, for runners that neither a plugin nor JUnit XML
//! reports on. An error that the application has merely logged does not count.

use elenchus_core::test_report::{Failure, Source, TestError};
use formats::Found;

const TRACE_LINES_MAX: usize = 40;

/// How pytest, unittest, Go, Node.js and Cargo name a failed test: what precedes the name, and what follows it.
const FAILURE_LINES: [(&str, &str); 6] = [
    ("FAILED ", " - "),
    ("FAIL: ", " ("),
    ("ERROR: test", " ("),
    ("--- FAIL: ", " ("),
    ("not ok ", " #"),
    ("---- ", " stdout ----"),
];

mod formats;
mod summaries;

pub(super) use formats::ends_with_exception;
pub(crate) use summaries::Summary;

/// The errors in the order in which they happened; none if the run has printed nothing.
pub(crate) fn failures(output: &str) -> Vec<Failure> {
    let lines = Vec::from_iter(output.trim_end().lines());
    let failure = |Found { message, details, lines: own, is_free_text }| {
        let own = &lines[own.start..own.end.min(lines.len())];
        let texts = [message].into_iter().chain(details);
        Failure {
            source: if is_free_text { Source::PrintedText } else { Source::PrintedError },
            trace: own[own.len().saturating_sub(TRACE_LINES_MAX)..].join("\n"),
            chain: texts.map(|message| TestError { message, ..TestError::default() }).collect(),
            ..Failure::default()
        }
    };
    formats::errors(&lines).into_iter().map(failure).collect()
}

/// The tests that the output of a failed run names.
pub(super) fn failed_tests(output: &str) -> Vec<String> {
    let name = |line: &str| {
        let (before, after) =
            FAILURE_LINES.into_iter().find(|(before, _)| line.trim_start().starts_with(before))?;
        let rest = &line.trim_start()[before.trim_end_matches("test").len()..];
        let name = match before {
            "not ok " => rest.split_once(" - ")?.1.split(after).next()?,
            "FAILED " if !rest.starts_with('(') => rest.split(after).next()?,
            _ => rest.split_once(after)?.0,
        };
        Some(name.to_owned()).filter(|name| name != "FAILED")
    };
    output.lines().filter_map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_of_common_runners_names_failed_tests() {
        let output = "FAILED tests/t.py::test_a - assert 1 == 2\nFAIL: test_b (t.Case.test_b)\nERROR: test_c (t.Case)\n\
                      FAILED (failures=1)\n    --- FAIL: TestD/sub (0.00s)\nnot ok 1 - every order\n---- e::f stdout ----\n\
                      ERROR: connection refused (twice)\nFAIL\tapp\t0.1s";
        assert_eq!(
            failed_tests(output),
            ["tests/t.py::test_a", "test_b", "test_c", "TestD/sub", "every order", "e::f"]
        );
    }
}
