//! A checker program, as a plan stores it.

use super::TrialSpec;
use crate::settings::quantity::Span;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A `[[checker]]` with every choice made.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CheckerProgram {
    /// The name of its verdict.
    pub name: String,
    /// The program and its arguments, without the trial's directory.
    pub command: Vec<String>,
    /// Its working directory: that of the campaign.
    pub directory: PathBuf,
    pub timeout: Span,
    /// Whether it runs during the trial, while the nodes are up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub live: bool,
    /// Whether it is the live check of the workload's `program`. The command is then only the path of that file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub test_program: bool,
}

impl CheckerProgram {
    /// The default `timeout` of a live one, which may have to wait for a backlog.
    pub const LIVE_TIMEOUT: Span = Span(Duration::from_secs(120));

    /// The test program whose live check this is, if it is one.
    pub fn test_program(&self) -> Option<&Path> {
        if self.test_program { self.command.first().map(Path::new) } else { None }
    }
}

impl TrialSpec {
    pub(crate) fn has_live_checks(&self) -> bool {
        self.checkers.iter().any(|program| program.live)
    }
}

/// What [`is_name`] accepts, for messages.
pub(crate) const NAME_RULE: &str = "up to 64 letters, digits, - and _";

/// Whether a checker or a class of anomalies can have this name.
pub(crate) fn is_name(name: &str) -> bool {
    (1..=64).contains(&name.len()) && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_')
}
