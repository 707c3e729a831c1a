//! Finds the names of the tests that failed in a run: in the JUnit XML that it wrote, or else in its output.

use crate::files::read_limited;
use crate::settings::application::Application;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Where test runners write JUnit XML by default.
const USUAL_PLACES: [&str; 6] = [
    "junit.xml",
    "report.xml",
    "test-results",
    "target/surefire-reports",
    "target/failsafe-reports",
    "build/test-results",
];
/// How many levels of directories are searched below each place.
const DEPTH_MAX: usize = 2;
const FILE_BYTES_MAX: u64 = 64 << 20;
const NAMES_MAX: usize = 100;
const NAME_CHARS_MAX: usize = 200;

/// How pytest, unittest, Go, Node.js and Cargo name a failed test: what precedes the name, and what follows it.
const FAILURE_LINES: [(&str, &str); 6] = [
    ("FAILED ", " - "),
    ("FAIL: ", " ("),
    ("ERROR: test", " ("),
    ("--- FAIL: ", " ("),
    ("not ok ", " #"),
    ("---- ", " stdout ----"),
];

/// The JUnit files of an application, as they were before a run.
pub(super) struct Reports {
    places: Vec<PathBuf>,
    before: BTreeMap<PathBuf, SystemTime>,
}

impl Reports {
    /// `find` leads from a path of the application to what it sees there.
    pub fn before_run(application: &Application, find: impl Fn(&Path) -> PathBuf) -> Reports {
        let places = USUAL_PLACES.into_iter().map(PathBuf::from).chain(named_places(application));
        let places = Vec::from_iter(places.map(|place| find(&place)));
        Reports { before: files(&places), places }
    }

    /// Whether the run has written a report in this place.
    pub fn has_new(&self, place: PathBuf) -> bool {
        files(&[place]).iter().any(|(path, time)| self.before.get(path) != Some(time))
    }

    pub fn has_any_new(&self) -> bool {
        self.places.iter().any(|place| self.has_new(place.clone()))
    }

    /// The failed tests in the files that the run has written.
    pub fn failed_tests(self) -> Vec<String> {
        let written =
            files(&self.places).into_iter().filter(|(path, time)| self.before.get(path) != Some(time));
        let texts = written.filter_map(|(path, _)| read_limited(&path, FILE_BYTES_MAX).ok());
        bounded(texts.flat_map(|bytes| in_junit(&String::from_utf8_lossy(&bytes))))
    }
}

/// The places for reports that the command or the campaign names.
pub(super) fn named_places(application: &Application) -> Vec<PathBuf> {
    let arguments = application.command.iter().flat_map(|word| word.split([' ', '=']));
    let named = arguments.map(|word| word.trim_matches(['"', '\''])).filter(|word| word.ends_with(".xml"));
    named.map(PathBuf::from).chain(application.junit.clone()).collect()
}

/// The XML files in these places, each with the time of its last change.
fn files(places: &[PathBuf]) -> BTreeMap<PathBuf, SystemTime> {
    fn add(path: &Path, depth: usize, files: &mut BTreeMap<PathBuf, SystemTime>) {
        match path.read_dir() {
            Ok(entries) if depth < DEPTH_MAX => {
                entries.flatten().for_each(|entry| add(&entry.path(), depth + 1, files))
            }
            Err(_) if depth == 0 || path.extension().is_some_and(|extension| extension == "xml") => {
                files.extend(
                    path.metadata().and_then(|data| data.modified()).map(|time| (path.to_owned(), time)),
                );
            }
            _ => {}
        }
    }
    let mut files = BTreeMap::new();
    places.iter().for_each(|place| add(place, 0, &mut files));
    files
}

fn in_junit(xml: &str) -> Vec<String> {
    let Ok(document) = roxmltree::Document::parse(xml) else { return Vec::new() };
    let cases = document.descendants().filter(|node| node.has_tag_name("testcase"));
    let failed =
        cases.filter(|case| case.children().any(|it| it.has_tag_name("failure") || it.has_tag_name("error")));
    let name = |case: roxmltree::Node<'_, '_>| {
        let parts = ["classname", "name"].into_iter().filter_map(|key| case.attribute(key));
        Vec::from_iter(parts.filter(|part| !part.is_empty())).join(".")
    };
    failed.map(name).collect()
}

/// The tests that the output of a failed run names.
pub(super) fn in_output(output: &str) -> Vec<String> {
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
    bounded(output.lines().filter_map(name))
}

fn bounded(names: impl Iterator<Item = String>) -> Vec<String> {
    let mut kept = Vec::new();
    for name in names.map(|name| elenchus_core::program::one_line(&name, NAME_CHARS_MAX)) {
        if kept.len() < NAMES_MAX && !name.is_empty() && !kept.contains(&name) {
            kept.push(name);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn junit_names_failures_and_errors_but_not_skips_or_retries() {
        let xml = r#"<?xml version="1.0"?><testsuites><testsuite>
            <testcase classname="a.B" name="fails &amp; more"><failure>no</failure></testcase>
            <testcase name="breaks"><error/></testcase>
            <testcase name="skips"><skipped/></testcase><testcase name="retried"><flakyFailure/></testcase>
            </testsuite></testsuites>"#;
        assert_eq!(in_junit(xml), ["a.B.fails & more", "breaks"]);
        assert!(in_junit("<testsuite><testcase").is_empty());
    }

    #[test]
    fn the_output_of_common_runners_names_failed_tests() {
        let output = "FAILED tests/t.py::test_a - assert 1 == 2\nFAIL: test_b (t.Case.test_b)\nERROR: test_c (t.Case)\n\
                      FAILED (failures=1)\n    --- FAIL: TestD/sub (0.00s)\nnot ok 1 - every order\n---- e::f stdout ----\n\
                      ERROR: connection refused (twice)\nFAIL\tapp\t0.1s";
        assert_eq!(
            in_output(output),
            ["tests/t.py::test_a", "test_b", "test_c", "TestD/sub", "every order", "e::f"]
        );
    }
}
