//! Errors of operations on all hosts of a trial.

use super::client::{PlatformError, SshError};
use super::undo::HostListError;
use crate::agent::AgentError;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use std::io;
use std::path::PathBuf;

/// Why the hosts of a trial cannot be set up, used or cleaned up.
#[derive(Debug, thiserror::Error)]
pub enum HostsError {
    /// A request failed on these hosts. The message has a line for each.
    #[error("{}", .0.iter().map(HostFailure::to_string).collect::<Vec<_>>().join("\n"))]
    Failed(Vec<HostFailure>),
    /// The threads of a connection cannot be started.
    #[error(transparent)]
    Threads(io::Error),
    /// This program cannot run on a host.
    #[error("{node}: {error}")]
    Platform {
        /// The node on the host.
        node: NodeId,
        /// The mismatch.
        error: PlatformError,
    },
    /// This program's executable, which is sent to the hosts, cannot be read.
    #[error("cannot read this program's executable: {0}")]
    Program(io::Error),
    /// A request failed on one host.
    #[error(transparent)]
    Ssh(#[from] SshError),
    /// The node is on none of the hosts.
    #[error("{0} has no host")]
    NoHost(NodeId),
    /// A node's data directory cannot be created.
    #[error("{0}")]
    DataFolder(Cause),
    /// A request to an agent failed.
    #[error(transparent)]
    Agent(#[from] AgentError),
    /// `hosts.json` cannot be written or used.
    #[error("{}: {error}", path.display())]
    List {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: HostListError,
    },
}

/// How a request that was sent to all hosts failed on one.
#[derive(Debug, thiserror::Error)]
pub enum HostFailure {
    /// The host or its connection failed.
    #[error(transparent)]
    Ssh(SshError),
    /// The task for this node's host panicked or was cancelled.
    #[error("{0}: the task failed")]
    Task(NodeId),
}
