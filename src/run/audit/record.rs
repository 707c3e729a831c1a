//! `audit.json`: what the audit saw while the nodes were there.

use crate::files;
use crate::run::Failed;
use elenchus_core::process::NodeId;
use serde::{Deserialize, Serialize};
use std::path::Path;

pub(crate) const FILE: &str = "audit.json";

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct AuditRecord {
    version: u32,
    pub down: Vec<Down>,
    pub replicas: Step,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<Step>,
    pub restart: Step,
    pub data_checks: Vec<DataCheck>,
}

/// An instance that should have been running in the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Down {
    pub instance: NodeId,
    /// The error of its `ready` probe, if it has not exited.
    pub not_ready: Option<String>,
}

/// The result of one step, with its reason.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Step {
    Passed(String),
    Skipped(String),
    /// Other trouble made it pointless.
    Prevented(String),
    Undecided(String),
    /// A node made no progress, which is a violation if recovery is required.
    Stalled(String),
    Diverged(String),
}

/// One run of `cluster.audit.data-check`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct DataCheck {
    pub instance: NodeId,
    /// The exit code; `None` if the command could not run, or timed out.
    pub code: Option<u8>,
    pub output: Vec<String>,
}

impl AuditRecord {
    pub(super) fn new(down: Vec<Down>, replicas: Step, restart: Step) -> AuditRecord {
        AuditRecord { version: 1, down, replicas, members: None, restart, data_checks: Vec::new() }
    }

    pub fn read(folder: &Path) -> Result<AuditRecord, String> {
        files::read_json(&folder.join(FILE)).map_err(|error| error.to_string())
    }

    pub(super) fn write(&self, folder: &Path) -> Result<(), Failed> {
        let path = folder.join(FILE);
        files::write_json(&path, self).map_err(|error| Failed::Folder { path, error })
    }
}

impl Step {
    pub(super) fn after_restart(mut self) -> Step {
        if let Step::Undecided(why) | Step::Stalled(why) | Step::Diverged(why) = &mut self {
            why.insert_str(0, "after the final restart, ");
        }
        self
    }
}
