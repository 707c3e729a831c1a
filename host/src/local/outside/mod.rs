//! Processes of a trial that stay on the user's network: the command and the workers of an application.
//!
//! They need the user's other services, and perhaps the internet. Without root, no process can return to that network
//! from the trial's. So they have their own supervisor, which is started before the trial's network exists. It is the init
//! of another PID namespace, and everything below it ends with it.
//!
//! ```text
//! outer → supervisor of the nodes → controller
//!       ↘ supervisor of the application → a subreaper for each process → the process
//!                                       ↘ the assistant, which makes sockets on the user's network for the controller
//! ```

#[cfg(target_os = "linux")]
mod alone;
#[cfg(target_os = "linux")]
pub(super) mod assistant;
#[cfg(target_os = "linux")]
pub(super) mod tree;

#[cfg(target_os = "linux")]
pub use alone::supervise;

use super::handle::SupervisorSocket;
use super::network::Network;
use std::sync::Arc;

/// What the controller has of them.
pub struct Outside {
    /// The connection to their supervisor, to be connected inside a tokio runtime.
    pub supervisor: SupervisorSocket,
    /// The user's network.
    pub network: Network,
    /// Says whether any of them is using a CPU, or waiting for a disk.
    pub is_busy: Arc<dyn Fn() -> bool>,
}

impl std::fmt::Debug for Outside {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Outside")
    }
}

/// Supervising processes needs Linux.
#[cfg(not(target_os = "linux"))]
pub fn supervise<T>(
    _names: &[elenchus_core::process::NodeId],
    _folder: &std::path::Path,
    _body: impl FnOnce(Outside) -> T,
) -> Result<T, super::HostError> {
    Err(super::HostError::Unsupported)
}
