//! The table `[application]`: a command as the workload, its workers, and how they find the cluster.

use super::quantity::Span;
use elenchus_core::call_fault::CallFault;
use elenchus_nemeses::FaultKind;
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// How long a server stays down in the call fault `outage`. Most drivers give up in that time.
pub(crate) const OUTAGE_TIME: Duration = Duration::from_secs(12);

/// The entry of `allow-servers` with which the connections of an application are not guarded at all.
pub(crate) const ANY_SERVER: &str = "*";

/// The top-level keys that only Elenchus's own workloads use, beside the options of single workloads.
const WORKLOAD_KEYS: [&str; 17] = [
    "workload",
    "concurrency",
    "rate",
    "timeout",
    "session-isolation",
    "consistency",
    "fail-fast",
    "require-recovery",
    "require-progress",
    "tolerates",
    "progress-within",
    "final-restart",
    "ok-min",
    "silence-max",
    "soft-time-limit",
    "key-prefix",
    "leave-running",
];

pub(crate) fn is_workload_key(name: &str) -> bool {
    WORKLOAD_KEYS.contains(&name) || super::workloads::option(name).is_some()
}

/// The part of an application that a compose file has.
#[derive(Clone, Debug, Default)]
pub(crate) struct ComposedApplication {
    pub workers: Vec<String>,
    /// The variables in which they have the URL of a node, each with the first service that does.
    pub urls: BTreeMap<String, String>,
}

/// `[application]`. A plan has the same, with every choice made.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub(crate) struct Application {
    /// The program and its arguments; empty for a cluster that only stays up.
    pub command: Vec<String>,
    /// A shell command that runs once before the workers, and gets no faults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub setup: Option<String>,
    /// The working directory of the command and the workers.
    pub directory: PathBuf,
    /// How long one run may take.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Span>,
    /// A file or a directory with JUnit XML, in addition to the usual places.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub junit: Option<PathBuf>,
    /// The only tests that run, by the names that Elenchus prints; all by default.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<String>,
    /// Whether selected tests commit, although their framework would roll them back; `true` by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub real_commits: Option<bool>,
    /// The servers outside the trial to which it may speak the system's protocol.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub allow_servers: Vec<String>,
    /// The files and directories that it changes for real, even where it otherwise gets a copy.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "items")]
    pub shared_paths: Vec<String>,
    pub env: BTreeMap<String, Variable>,
    pub worker: BTreeMap<String, Worker>,
    /// The faults that `elenchus fault` can inject only if the trial is prepared for them.
    #[serde(deserialize_with = "fault_kinds")]
    pub on_demand: Vec<FaultKind>,
    /// The faults at calls, of which each is armed by the one before. With an empty list, the trial only records calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub call_faults: Option<Vec<CallFault>>,
    /// Whether the command is known to pass a second time against the same cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeatable: Option<bool>,
    /// How many tests the command runs without faults, for one that has no such run to compare with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tests_min: Option<u64>,
    /// For how long the command is paused after the last call fault, while the workers go on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub patience: Option<Span>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a string in quotes, or false to unset the variable")]
pub(crate) enum Variable {
    /// A text with placeholders.
    Text(String),
    /// Only `false` is allowed.
    IsSet(bool),
    /// The URL that this service of the compose file has in the variable, with the address of its node. It may have a
    /// password, so it is read only when the trial runs.
    OfService { service: String },
}

/// `[application.worker.NAME]`: a process that runs for the whole trial.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Worker {
    /// `None`: it is the service of the compose file that has its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<WorkerCommand>,
    /// By default, it is ready once it stops using the CPU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<WorkerReady>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a shell command in quotes, or a list of words")]
pub(crate) enum WorkerCommand {
    Shell(String),
    Words(Vec<String>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum WorkerReady {
    /// This address accepts connections.
    Tcp(std::net::SocketAddrV4),
    /// Its output has this text.
    Log(String),
}

impl Application {
    /// The names of the workers that are containers of the compose file.
    pub fn services(&self) -> impl Iterator<Item = &String> {
        self.worker.iter().filter(|(_, worker)| worker.command.is_none()).map(|(name, _)| name)
    }
}

impl WorkerCommand {
    pub fn words(&self) -> Vec<String> {
        match self {
            WorkerCommand::Shell(script) => vec!["sh".into(), "-c".into(), script.clone()],
            WorkerCommand::Words(words) => words.clone(),
        }
    }
}

/// A list, or a text with commas, as `--set` gives it.
fn items<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a list of strings in quotes")]
    enum Items {
        Text(String),
        List(Vec<String>),
    }
    let items = match Items::deserialize(deserializer)? {
        Items::Text(text) => text.split(',').map(str::to_owned).collect(),
        Items::List(items) => items,
    };
    Ok(items.iter().map(|item| item.trim().to_owned()).filter(|item| !item.is_empty()).collect())
}

fn fault_kinds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<FaultKind>, D::Error> {
    items(deserializer)?.iter().map(|name| name.parse().map_err(serde::de::Error::custom)).collect()
}
