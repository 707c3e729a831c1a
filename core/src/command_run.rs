//! One run of an application's command, as the history records it: an operation `run`, and a note with its details.

use crate::fault_log::{self, Noted};
use crate::history::History;
use crate::note::NoteKind;
use crate::test_report::TestReport;
use crate::time::Time;
use crate::world::Note;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::time::Duration;

/// The function of the operations, whose argument is the number of the run.
pub const FUNCTION: &str = "run";
/// The name of the command among the processes of a trial, and of its verdict.
pub const COMMAND: &str = "command";

/// When in a trial the command runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// Before any random or scheduled fault.
    #[default]
    Before,
    Faults,
    Healed,
    /// After it has failed with the old workers, which were then restarted.
    NewWorkers,
    /// With the server merely out of reach instead of stopped, to tell whether the test has failed by its own clock.
    Control,
}

impl Phase {
    const ALL: [Phase; 5] = [Phase::Before, Phase::Faults, Phase::Healed, Phase::NewWorkers, Phase::Control];

    fn name(self) -> &'static str {
        match self {
            Phase::Before => "before",
            Phase::Faults => "faults",
            Phase::Healed => "healed",
            Phase::NewWorkers => "new-workers",
            Phase::Control => "control",
        }
    }
}

/// What kind of error has failed a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorKind {
    Assertion,
    /// A mistake in the program, such as a `TypeError` or a nil dereference.
    Programming,
    /// A lost connection, or the error with which a fault has answered a call.
    Connection,
    Timeout,
    Other,
}

/// The error that has failed a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunError {
    pub kind: ErrorKind,
    pub message: String,
    /// The lines around it, with its stack trace.
    pub trace: Vec<String>,
}

/// A write that has taken effect several times in one run, with the same values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Repetition {
    pub caller: String,
    pub call: String,
    pub times: u64,
    /// Whether a fault has kept one of its replies from the caller.
    pub has_lost_reply: bool,
}

/// A call of a worker that has had a value in reply during a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerCall {
    pub worker: String,
    pub call: String,
    /// How many such replies it has had.
    pub values: u64,
}

/// How a run has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandRun {
    /// From 1.
    pub number: u64,
    pub phase: Phase,
    pub took: Duration,
    /// How many requests the application sent to the nodes meanwhile.
    pub requests: u64,
    /// Why it did not pass, as in "exited with code 1".
    pub failure: Option<String>,
    /// Whether it was killed at its time limit.
    pub has_hung: bool,
    pub failed_tests: Vec<String>,
    pub tests: TestReport,
    /// Histories without `tests` have their error in this form.
    pub error: Option<RunError>,
    pub repetitions: Vec<Repetition>,
    pub worker_calls: Vec<WorkerCall>,
    /// The names of the calls that the command has sent. Like `worker_calls`, they are kept only after healing.
    pub own_calls: Vec<String>,
    /// The last lines of its output.
    pub last_lines: String,
}

impl CommandRun {
    pub fn note(&self) -> Note {
        let mut fields = vec![
            ("run", self.number.to_string()),
            ("phase", self.phase.name().to_owned()),
            ("took-ns", self.took.as_nanos().to_string()),
            ("requests", self.requests.to_string()),
        ];
        fields.extend(self.failure.clone().map(|failure| ("failure", failure)));
        fields.extend(self.has_hung.then(|| ("hung", "true".into())));
        fields.extend((!self.failed_tests.is_empty()).then(|| ("tests", self.failed_tests.join("\n"))));
        fields.push(("results", json!(self.tests).to_string()));
        fields.push(("repetitions", json!(self.repetitions).to_string()));
        fields.push(("worker-calls", json!(self.worker_calls).to_string()));
        fields.extend((!self.own_calls.is_empty()).then(|| ("own-calls", json!(self.own_calls).to_string())));
        fields.push(("last", self.last_lines.clone()));
        NoteKind::Run.with(fields)
    }

    /// The runs that have ended, each with the time of its end.
    pub fn all(history: &History) -> Vec<(CommandRun, Time)> {
        let notes = fault_log::notes(history).into_iter().filter(|note| note.is(NoteKind::Run));
        notes.filter_map(|note| Some((CommandRun::of(&note)?, note.time))).collect()
    }

    pub fn of(note: &Noted) -> Option<CommandRun> {
        let number = |name: &str| note.field(name)?.parse::<u64>().ok();
        Some(CommandRun {
            number: number("run")?,
            phase: Phase::ALL.into_iter().find(|phase| note.field("phase") == Some(phase.name()))?,
            took: Duration::from_nanos(number("took-ns")?),
            requests: number("requests")?,
            failure: note.field("failure").map(str::to_owned),
            has_hung: note.field("hung").is_some(),
            failed_tests: note.field("tests").unwrap_or_default().lines().map(str::to_owned).collect(),
            tests: note.json("results").unwrap_or_default(),
            error: note.json("error"),
            repetitions: note.json("repetitions").unwrap_or_default(),
            worker_calls: note.json("worker-calls").unwrap_or_default(),
            own_calls: note.json("own-calls").unwrap_or_default(),
            last_lines: note.field("last").unwrap_or_default().to_owned(),
        })
    }

    /// How it failed, with the first few failed tests; `None` if it passed.
    pub fn summary(&self) -> Option<String> {
        const TESTS_MAX: usize = 5;
        let failure = self.failure.as_ref()?;
        let named = self.failed_tests[..self.failed_tests.len().min(TESTS_MAX)].join(", ");
        Some(match self.failed_tests.len() {
            0 => failure.clone(),
            1..=TESTS_MAX => format!("{failure} (failed: {named})"),
            all => format!("{failure} (failed: {named} and {} more)", all - TESTS_MAX),
        })
    }
}
