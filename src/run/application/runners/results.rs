//! Decides how a run has ended, and collects the facts about its tests from the best source that has them.

use super::console::{self, Summary};
use super::junit::Written;
use crate::files::read_limited;
use elenchus_core::command_run::CommandRun;
use elenchus_core::program::one_line;
use elenchus_core::test_report::{Failure, TestEvent, TestOutcome, TestReport};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const FAILURES_MAX: usize = 50;
/// Only the first error of a run, and the first that no lost connection explains, are ever shown.
const TRACES_MAX: usize = 10;
pub(crate) const FAILED_NAMES_MAX: usize = 100;
const LISTED_MAX: usize = 100_000;
const NAME_CHARS_MAX: usize = 200;
const MESSAGE_CHARS_MAX: usize = 1_000;
const TRACE_CHARS_MAX: usize = 300;
const INDENT_MAX: usize = 40;
const SOURCE_BYTES_MAX: u64 = 4 << 20;

/// All that tells about one run.
pub(in crate::run) struct Sources<'s> {
    /// How the command has ended, as in "exited with code 1"; `None` if it exited with code 0.
    pub exit: Option<String>,
    pub events: Vec<TestEvent>,
    pub junit: Written,
    /// `application.tests`.
    pub selection: &'s [String],
    pub is_first_run: bool,
    /// The end of its output.
    pub printed: &'s str,
    /// Leads from a path in the project to the file that the application sees there.
    pub find: &'s dyn Fn(&Path) -> PathBuf,
}

/// A test that has ended.
pub(super) struct Ended {
    pub name: String,
    pub outcome: TestOutcome,
    pub failures: Vec<Failure>,
}

/// What the plugins have reported.
#[derive(Default)]
struct Reported {
    tests: Vec<Ended>,
    /// The errors of tests and runners, in their order.
    failures: Vec<Failure>,
    /// That of the last process without a runner that has died of one.
    crash: Vec<Failure>,
    /// The errors of the attempts that a runner has repeated.
    of_earlier_attempts: Vec<Failure>,
    is_retried: bool,
}

impl Sources<'_> {
    /// The run, with the fields about its result.
    pub fn read(self) -> CommandRun {
        let reported = Reported::of(self.events);
        let has_failed = |test: &&Ended| test.outcome == TestOutcome::Failed;
        let failed_in =
            |tests: &[Ended]| Vec::from_iter(tests.iter().filter(has_failed).map(|it| it.name.clone()));
        let names = [failed_in(&reported.tests), failed_in(&self.junit.tests)];
        let may_hide_failure = self.exit.is_none() && self.junit.tests.is_empty();
        let summary = if may_hide_failure { Summary::of(self.printed) } else { Summary::Clean };
        let hidden_failure = match &names {
            [reported, _] if !reported.is_empty() => Some("its test runner reports failed tests".to_owned()),
            [_, written] if !written.is_empty() => Some("its JUnit report has failures".to_owned()),
            _ if summary != Summary::Clean => Some("its output reports failed tests".to_owned()),
            _ => self.junit.flaw,
        };
        let failure = self.exit.or(hidden_failure.map(|why| format!("exited with code 0, but {why}")));

        let counted = if reported.tests.is_empty() { &self.junit.tests } else { &reported.tests };
        let skipped = counted.iter().filter(|test| test.outcome == TestOutcome::Skipped).count();
        let listed = counted.iter().take(if self.is_first_run { LISTED_MAX } else { 0 });
        let missing = self.selection.iter().filter(|name| reported.lacks(name));
        let mut tests = TestReport {
            names: listed.map(|test| shown(&test.name, NAME_CHARS_MAX)).collect(),
            missing: missing.map(|name| shown(name, NAME_CHARS_MAX)).collect(),
            ran: (counted.len() - skipped) as u64,
            skipped: skipped as u64,
            failures: Vec::new(),
            is_retried: reported.is_retried || summary == Summary::Mixed,
        };
        if failure.is_none() {
            tests.is_retried = !reported.of_earlier_attempts.is_empty();
            tests.failures = for_history(reported.of_earlier_attempts, self.find);
            return CommandRun { tests, ..CommandRun::default() };
        }
        let of_junit = self.junit.tests.into_iter().flat_map(|test| test.failures).collect();
        let crash = if is_last_word(&reported.crash, self.printed) { reported.crash } else { Vec::new() };
        let observed = [reported.failures, of_junit, crash].into_iter().find(|failures| !failures.is_empty());
        tests.failures = for_history(observed.unwrap_or_else(|| console::failures(self.printed)), self.find);
        let names = names.into_iter().find(|names| !names.is_empty());
        let names = names.unwrap_or_else(|| console::failed_tests(self.printed));
        let mut known = BTreeSet::new();
        let distinct = names.iter().filter(|name| !name.is_empty() && known.insert(*name));
        let failed_tests = distinct.take(FAILED_NAMES_MAX).map(|name| shown(name, NAME_CHARS_MAX)).collect();
        CommandRun { failure, failed_tests, tests, ..CommandRun::default() }
    }
}

impl Reported {
    fn of(events: Vec<TestEvent>) -> Reported {
        let mut last_attempts = BTreeMap::new();
        for (position, event) in events.iter().enumerate() {
            if let TestEvent::End { pid, test, .. } = event {
                last_attempts.insert((*pid, test), position);
            }
        }
        let last_attempts = BTreeSet::from_iter(last_attempts.into_values());
        let mut runners = BTreeSet::new();
        let mut failed = BTreeSet::new();
        let mut reported = Reported::default();
        for (position, event) in events.into_iter().enumerate() {
            match event {
                TestEvent::Runner { pid } => _ = runners.insert(pid),
                TestEvent::Crash { pid, failures } if runners.contains(&pid) => {
                    reported.failures.extend(failures)
                }
                TestEvent::Crash { failures, .. } => reported.crash = failures,
                TestEvent::End { test, outcome, failures, .. } if last_attempts.contains(&position) => {
                    reported.is_retried |= outcome == TestOutcome::Passed && failed.contains(&test);
                    if outcome == TestOutcome::Failed {
                        reported.failures.extend(of_test(&test, failures));
                        failed.insert(test.clone());
                    }
                    reported.tests.push(Ended { name: test, outcome, failures: Vec::new() });
                }
                TestEvent::End { test, failures, .. } => {
                    reported.of_earlier_attempts.extend(of_test(&test, failures))
                }
                TestEvent::Phase { .. } | TestEvent::Send { .. } => {}
            }
        }
        reported
    }

    /// The plugins select by whole names. Without a plugin, all tests have run.
    fn lacks(&self, name: &str) -> bool {
        // JUnit reports a parameterized test or a factory only through its numbered invocations.
        let invocation = format!("{name} > #");
        let is_selected = |test: &Ended| test.name == name || test.name.starts_with(&invocation);
        !self.tests.is_empty() && !self.tests.iter().any(is_selected)
    }
}

fn of_test(test: &str, failures: Vec<Failure>) -> impl Iterator<Item = Failure> {
    failures.into_iter().map(|failure| Failure { test: Some(test.into()), ..failure })
}

/// The first failures, with their statements and without secrets.
fn for_history(mut failures: Vec<Failure>, find: &dyn Fn(&Path) -> PathBuf) -> Vec<Failure> {
    failures.truncate(FAILURES_MAX);
    failures.iter_mut().skip(TRACES_MAX).for_each(|failure| failure.trace.clear());
    for failure in &mut failures {
        failure.statement = failure.frames.first().map(|frame| statement(frame, find));
        hide_secrets(failure);
    }
    failures
}

/// Whether the command has ended with this crash. A script may well go on after one of its steps has crashed.
fn is_last_word(crash: &[Failure], printed: &str) -> bool {
    let Some(error) = crash.first().and_then(|failure| failure.chain.first()) else { return false };
    let name = error.types.first().and_then(|name| name.rsplit('.').next()).unwrap_or_default();
    console::ends_with_exception(printed, if error.message.trim().is_empty() { name } else { &error.message })
}

/// A digest of the code at a `path:line`, and of how many equal lines precede it. It outlives edits elsewhere in the file,
/// which a line number would not.
fn statement(frame: &str, find: &dyn Fn(&Path) -> PathBuf) -> String {
    let in_source = || {
        let (path, number) = frame.rsplit_once(':')?;
        let source = read_limited(&find(Path::new(path)), SOURCE_BYTES_MAX).ok()?;
        let source = String::from_utf8_lossy(&source);
        let lines = Vec::from_iter(source.lines().take(number.parse().ok()?).map(str::trim));
        let own = lines.last()?;
        Some(format!("{path}\n{own}\n{}", lines.iter().filter(|line| *line == own).count()))
    };
    format!("{:.8}", sha1_smol::Sha1::from(in_source().unwrap_or_else(|| frame.to_owned())).hexdigest())
}

fn hide_secrets(failure: &mut Failure) {
    failure.test = failure.test.as_deref().map(|name| shown(name, NAME_CHARS_MAX));
    for error in &mut failure.chain {
        error.message = shown(&error.message, MESSAGE_CHARS_MAX);
    }
    let indented = |line: &str| {
        let indent = line.len() - line.trim_start_matches(' ').len();
        " ".repeat(indent.min(INDENT_MAX)) + &shown(line, TRACE_CHARS_MAX)
    };
    failure.trace = Vec::from_iter(failure.trace.lines().map(indented)).join("\n");
}

fn shown(text: &str, chars_max: usize) -> String {
    one_line(&elenchus_secrets::hide_recognised(&elenchus_secrets::hide(text)), chars_max)
}
