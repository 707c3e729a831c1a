//! The mode of the fault `threads`.

use serde::{Deserialize, Serialize};

/// The name of the fault.
pub const THREADS: &str = "threads";

/// The longest hold, unless the fault sets another.
pub const HOLD_MS_MAX: u64 = 100;
/// A longer hold is a pause.
pub const LIMIT_MS: u64 = 1_000;

/// Where the threads of a node are held, and for how long. A plan leaves out what the campaign has left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a table such as { action = \"freeze\" }")]
pub struct Holds {
    /// What the other threads do meanwhile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub action: Option<Action>,
    /// Only functions whose names contain this text are held, and no system calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub functions: Option<String>,
    /// The longest hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ms: Option<u64>,
}

impl Holds {
    /// The action, or its default.
    pub fn action(&self) -> Action {
        self.action.unwrap_or(Action::Hold)
    }

    /// The longest hold, or its default.
    pub fn ms(&self) -> u64 {
        self.ms.unwrap_or(HOLD_MS_MAX)
    }
}

/// What happens when a thread reaches the chosen point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// It waits while the others run. This repeats until the fault heals.
    Hold,
    /// All threads wait until the fault heals, and this one resumes last.
    Freeze,
}
