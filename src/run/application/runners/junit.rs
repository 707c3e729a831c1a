//! Reads the JUnit XML that a run has written.

use super::results::Ended;
use crate::files::read_limited;
use crate::patterns::patterns;
use crate::settings::application::Application;
use elenchus_core::test_report::{Failure, Source, TestError, TestOutcome};
use roxmltree::{Document, Node, ParsingOptions};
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
const TRACE_LINES_MAX: usize = 40;
const CAUSES_MAX: usize = 7;

patterns! {
    /// Some runners copy colours into their reports, although XML forbids the character that begins them.
    ESCAPE = r"\x1b|&#27;|&#x1[bB];";
    /// Other runners have a word of their own in place of a type.
    CLASS_NAME = r"^([\w$]+(\.|::|\\))*[A-Z][\w$]*$";
}

/// What the reports of one run say.
#[derive(Default)]
pub(in crate::run) struct Written {
    pub(super) tests: Vec<Ended>,
    /// Why they may hide a failure, as a predicate of the command.
    pub(super) flaw: Option<String>,
}

/// The JUnit files of an application, as they were before a run.
pub(in crate::run) struct Reports {
    /// Each as the user knows it, and where the application sees it.
    places: Vec<(PathBuf, PathBuf)>,
    required: Option<PathBuf>,
    before: BTreeMap<PathBuf, SystemTime>,
}

impl Reports {
    /// `find` leads from a path of the application to what it sees there.
    pub fn before_run(application: &Application, find: impl Fn(&Path) -> PathBuf) -> Reports {
        let names = USUAL_PLACES.into_iter().map(PathBuf::from).chain(named_places(application));
        let places = Vec::from_iter(names.map(|name| (name.clone(), find(&name))));
        let before = places.iter().flat_map(|(_, place)| files(place)).collect();
        Reports { places, required: application.junit.clone(), before }
    }

    /// Reads the files that the run has written, oldest first.
    pub fn after_run(self) -> Written {
        let mut new = BTreeMap::new();
        let mut written = Written::default();
        for (name, place) in &self.places {
            let mut own = files(place);
            own.retain(|path, time| self.before.get(path) != Some(time));
            if own.is_empty() && self.required.as_ref() == Some(name) {
                written.flaw = Some(format!("wrote no JUnit report to {}", name.display()));
            }
            new.extend(own.into_iter().map(|(path, time)| ((time, path), name)));
        }
        for ((_, path), name) in new {
            let bytes = read_limited(&path, FILE_BYTES_MAX).map_err(|error| error.to_string());
            match bytes.and_then(|bytes| tests(&String::from_utf8_lossy(&bytes))) {
                Ok(tests) => written.tests.extend(tests),
                Err(why) => {
                    written.flaw =
                        Some(format!("its JUnit report in {} cannot be read: {why}", name.display()))
                }
            }
        }
        written
    }
}

/// The places for reports that the command or the campaign names.
pub(in crate::run) fn named_places(application: &Application) -> Vec<PathBuf> {
    let arguments = application.command.iter().flat_map(|word| word.split([' ', '=']));
    let named = arguments.map(|word| word.trim_matches(['"', '\''])).filter(|word| word.ends_with(".xml"));
    named.map(PathBuf::from).chain(application.junit.clone()).collect()
}

/// The XML files in this place, each with the time of its last change.
fn files(place: &Path) -> BTreeMap<PathBuf, SystemTime> {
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
    add(place, 0, &mut files);
    files
}

/// There are none in XML of another kind, such as a report of coverage.
fn tests(xml: &str) -> Result<Vec<Ended>, String> {
    let mut plain = xml.to_owned();
    for escape in ESCAPE.find_iter(xml) {
        plain.replace_range(escape.range(), &" ".repeat(escape.len()));
    }
    let options = ParsingOptions { allow_dtd: true, ..ParsingOptions::default() };
    match Document::parse_with_options(plain.trim_start(), options) {
        Ok(document) => {
            Ok(document.descendants().filter(|node| node.has_tag_name("testcase")).map(test).collect())
        }
        Err(error) => Err(error.to_string()),
    }
}

fn test(case: Node<'_, '_>) -> Ended {
    let parts = ["classname", "name"].into_iter().filter_map(|key| case.attribute(key));
    let name = Vec::from_iter(parts.filter(|part| !part.is_empty())).join(".");
    let errors =
        Vec::from_iter(case.children().filter(|it| it.has_tag_name("failure") || it.has_tag_name("error")));
    let outcome = if !errors.is_empty() {
        TestOutcome::Failed
    } else if case.children().any(|it| it.has_tag_name("skipped")) {
        TestOutcome::Skipped
    } else {
        TestOutcome::Passed
    };
    let class = case.attribute("classname").unwrap_or_default();
    let failures = errors.into_iter().filter_map(|error| failure(error, &name, class)).collect();
    Ended { name, outcome, failures }
}

/// `None` unless the runner gives the error's type, as those of Java, Ruby and PHP do.
fn failure(error: Node<'_, '_>, test: &str, class: &str) -> Option<Failure> {
    let typed = |name: &str, message: &str| TestError {
        types: vec![name.into()],
        message: message.trim().into(),
        ..TestError::default()
    };
    let name = error.attribute("type").filter(|name| CLASS_NAME.is_match(*name))?;
    let message = error.attribute("message").unwrap_or_default();
    let own = typed(name, message.strip_prefix(&format!("{name}: ")).unwrap_or(message));
    let lines = Vec::from_iter(error.text().unwrap_or_default().trim().lines());
    let causes =
        lines.iter().filter_map(|line| line.strip_prefix("Caused by: ")).take(CAUSES_MAX).map(|cause| {
            let (name, message) = cause.split_once(':').unwrap_or((cause, ""));
            typed(name, message)
        });
    let is_in_test =
        |line: &&&str| line.trim_start().starts_with("at ") && line.contains(&format!("{class}."));
    let place = lines.iter().find(is_in_test).and_then(|line| line.rsplit_once('(')?.1.strip_suffix(')'));
    Some(Failure {
        source: Source::Junit,
        test: Some(test.into()),
        frames: Vec::from_iter(place.map(Into::into)),
        trace: lines[..lines.len().min(TRACE_LINES_MAX)].join("\n").replace('\t', "    "),
        chain: [own].into_iter().chain(causes).collect(),
        ..Failure::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use TestOutcome::{Failed, Passed, Skipped};

    #[test]
    fn a_report_has_the_outcome_of_each_test_even_with_colours() {
        let xml = r#"<testsuites><testsuite><testcase classname="a.B" name="passes"/>
            <testcase name="fails &amp; more"><failure>&#27;[31mno</failure></testcase><testcase name="breaks"><error/></testcase>
            <testcase name="skips"><skipped/></testcase><testcase name="retried"><flakyFailure/></testcase>
            </testsuite></testsuites>"#;
        let read = tests(xml).unwrap();
        assert_eq!(
            Vec::from_iter(read.iter().map(|test| (test.name.as_str(), test.outcome))),
            [
                ("a.B.passes", Passed),
                ("fails & more", Failed),
                ("breaks", Failed),
                ("skips", Skipped),
                ("retried", Passed)
            ]
        );
        assert!(tests("<testsuite><testcase").is_err() && tests("").is_err());
        assert!(tests("<!DOCTYPE report SYSTEM 'report.dtd'><report/>").unwrap().is_empty());
    }

    #[test]
    fn an_error_of_java_has_its_causes_and_the_line_of_its_test() {
        let xml = "<testcase classname='shop.CartTest' name='pays'><error type='shop.TryLater' message='later'>\
                   shop.TryLater: later\n\tat shop.Cart.pay(Cart.java:3)\n\tat shop.CartTest.pays(CartTest.java:9)\n\
                   Caused by: java.io.EOFException\n</error></testcase>";
        let read = tests(xml).unwrap();
        let failure = &read[0].failures[0];
        assert_eq!(
            Vec::from_iter(failure.chain.iter().map(TestError::text)),
            ["shop.TryLater: later", "java.io.EOFException"]
        );
        assert_eq!(failure.frames, ["CartTest.java:9"]);
    }
}
