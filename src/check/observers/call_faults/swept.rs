//! What a sweep needs to know about one of its trials, as `results.jsonl` stores it.

use elenchus_core::application_call::ApplicationCall;
use elenchus_core::call_fault::{CallFault, Lull};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Swept {
    /// None in a recording.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<CallFault>,
    #[serde(skip_serializing_if = "Scope::is_whole")]
    pub scope: Scope,
    /// Whether it has no faults, and only shows how its scope runs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_rehearsal: bool,
    /// The digest of the way through the code at which its fault was aimed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub way: String,
    /// Whether the sweep would be complete without it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_optional: bool,
    pub outcome: Outcome,
    /// Those of a recording's first run, or those after the first fault.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<ApplicationCall>,
    /// The results of a sweep do not keep them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lulls: Vec<Lull>,
    /// The write that the server ran twice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeated_write: Option<String>,
    /// The servers outside the trial that the application has reached.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub destinations: Vec<String>,
    /// How long the command's first run took.
    pub run_ms: u64,
    /// How many tests that run has passed or failed.
    pub tests_ran: u64,
    /// Only in a recording: its tests, in their order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<String>,
    /// Only without faults, and only if a plugin shows that nothing else has failed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_tests: Vec<String>,
    /// Only in a recording: why the sweep cannot be valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gap: Option<String>,
    /// Only in a trial without faults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recording: Option<Recording>,
    /// Whether its own runs rule out that the load or a flaky test has caused the command's violation.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_proven: bool,
    /// Whether its violation has recurred in a run of this very trial.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_recurred: bool,
    /// Whether the sweep has nothing left to try.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_last: bool,
}

impl Swept {
    /// Whether it has no faults, and has passed twice.
    pub fn is_repeatable(&self) -> bool {
        self.recording.is_some_and(|recording| recording.is_repeatable == Some(true))
    }
}

/// The part of the suite that a trial runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Scope {
    /// In the suite's order; none for the whole suite.
    pub tests: Vec<String>,
    /// Whether a runner that wraps each test in a transaction still does.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keeps_rollback: bool,
}

impl Scope {
    pub fn is_whole(&self) -> bool {
        self.tests.is_empty()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Recording {
    /// Whether the command passed a second time against the same cluster; `None` if it ran only once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_repeatable: Option<bool>,
    pub can_fail_over: bool,
    /// Whether it passed beside another trial.
    pub is_parallel: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The trial says nothing about the call.
    #[default]
    Undecided,
    NotReached,
    Passed,
    /// The command failed with this connection error, which is allowed.
    Allowed(String),
    /// The caller kept waiting on a silent connection.
    NoTimeout,
    /// The command failed, but passed when it was given more time.
    Late,
    Failed,
    /// The command failed in its run with the fault, and more time for the workers might have helped.
    FailedOrLate,
    /// The command failed, although no fault has hit.
    FailedWithoutFault,
}
