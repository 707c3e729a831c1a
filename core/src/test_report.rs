//! What a test runner has reported about one run. These are facts, which are classified only when a trial is checked
//! (`docs/internals/test-runners.md`).

use serde::{Deserialize, Serialize};

/// The part of a test that is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TestPhase {
    Setup,
    Call,
    Teardown,
}

/// One error in a chain of causes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TestError {
    /// Its type and the base types, most specific first. A mere text has none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub types: Vec<String>,
    pub message: String,
    /// The name of an errno, an SQLSTATE, or a driver's own code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// Whether it arose because a socket failed, or was closed by its peer.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_from_socket: bool,
    /// Whether a timer or a deadline has caused it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_from_timer: bool,
    /// The HTTP status of 500 or more that a failed assertion is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_status: Option<u16>,
    /// Whether it is, or quotes, the error with which a fault has answered a call. The check decides that.
    #[serde(skip)]
    pub is_injected: bool,
}

impl TestError {
    /// Its message after the name of its type.
    pub fn text(&self) -> String {
        match self.types.first() {
            None => self.message.clone(),
            Some(name) if self.message.is_empty() => name.clone(),
            Some(name) => format!("{name}: {}", self.message),
        }
    }
}

/// How Elenchus has learned of a failure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    /// From a plugin.
    #[default]
    Runner,
    /// From JUnit XML, which names an error's type, but neither its base types nor its code.
    Junit,
    /// From an exception in the command's output.
    PrintedError,
    /// From a message in the command's output that the test has written itself.
    PrintedText,
}

/// An error that has failed a test, or the whole command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Failure {
    pub source: Source,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub test: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<TestPhase>,
    /// The project's places in its stack trace as `path:line`, innermost first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub frames: Vec<String>,
    /// A digest of the innermost place, which stays the same when that line of code moves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub statement: Option<String>,
    /// Its stack trace, for people.
    pub trace: String,
    /// The error itself, and then its causes.
    pub chain: Vec<TestError>,
}

/// The tests of one run. All counts are zero if no runner has reported them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TestReport {
    /// How many have passed or failed.
    pub ran: u64,
    pub skipped: u64,
    /// The tests by name, skipped ones included. Only a trial's first run lists them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// The selected tests that the runner does not have.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
    /// The first ones, in the order in which they happened.
    pub failures: Vec<Failure>,
    /// Whether a later attempt may have passed the tests that failed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_retried: bool,
}

/// How a test has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TestOutcome {
    Passed,
    Failed,
    Skipped,
}

/// A line that a plugin has written.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum TestEvent {
    Runner {
        pid: u32,
    },
    Phase {
        pid: u32,
        test: String,
        phase: TestPhase,
    },
    End {
        pid: u32,
        test: String,
        outcome: TestOutcome,
        #[serde(default)]
        failures: Vec<Failure>,
    },
    Crash {
        pid: u32,
        failures: Vec<Failure>,
    },
    Send {
        port: Option<u16>,
        #[serde(flatten)]
        origin: crate::origin::Origin,
    },
}
