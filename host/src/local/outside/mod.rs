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
//!
//! `view` and `renames` give them a copy of the user's files, and `admission` keeps other users out of their ports.

#[cfg(target_os = "linux")]
mod admission;
#[cfg(target_os = "linux")]
mod alone;
#[cfg(target_os = "linux")]
pub(super) mod assistant;
#[cfg(target_os = "linux")]
pub(super) mod renames;
#[cfg(target_os = "linux")]
pub(super) mod tree;
#[cfg(target_os = "linux")]
mod view;

#[cfg(target_os = "linux")]
pub use alone::supervise;

use super::handle::SupervisorSocket;
use super::network::Network;
use elenchus_core::process::NodeId;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The processes that a trial has outside its network.
#[derive(Clone, Debug)]
pub struct OutsideRequest {
    /// Their names.
    pub names: Vec<NodeId>,
    /// The file for the [events](crate::redirect::guard::Events) of their guards.
    pub events: PathBuf,
    /// `None`: they change the user's own files, and share the machine's IPC objects.
    pub view: Option<View>,
}

/// The files that they see. All paths are canonical, and what is said of one holds below it, up to the next.
#[derive(Clone, Debug)]
pub struct View {
    /// The directories of which they must get a copy. They get one of all others outside the system's, where possible.
    pub copied: Vec<PathBuf>,
    /// The one of those in which other mounts are copied too.
    pub project: PathBuf,
    /// The directories that seem empty.
    pub hidden: Vec<PathBuf>,
    /// The files and directories that stay the real ones.
    pub real: Vec<PathBuf>,
    /// The directory that receives their changes. It may begin with those of an earlier view: see [`kept_changes`].
    pub changes: PathBuf,
}

impl View {
    /// Whether a path is in one of the directories that must be copied.
    pub fn copies(&self, path: &Path) -> bool {
        self.copied.iter().any(|directory| path.starts_with(directory))
    }
}

/// In the directory of one overlay: its changes, and a file that says that they were made in memory instead.
const UPPER: &str = "upper";
const IN_MEMORY: &str = "in-memory";

/// The directories, relative to the `changes` of a view that has ended, that have all its changes. Another view begins with
/// them if they are copied to the same paths. `None` if the file system could not hold them, so that they are gone.
pub fn kept_changes(changes: &Path) -> std::io::Result<Option<Vec<PathBuf>>> {
    let mut changed = Vec::new();
    for overlay in changes.read_dir()? {
        let name = PathBuf::from(overlay?.file_name());
        if changes.join(&name).join(IN_MEMORY).exists() {
            return Ok(None);
        }
        if changes.join(&name).join(UPPER).read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
            changed.push(name.join(UPPER));
        }
    }
    Ok(Some(changed))
}

/// The files as those processes see them.
#[derive(Debug)]
pub struct Files {
    root: OwnedFd,
    /// The directories that the kernel would not copy, each with the reason.
    pub refusals: Vec<String>,
}

impl Files {
    /// The path by which this process finds what they have at an absolute one.
    pub fn path(&self, absolute: &Path) -> PathBuf {
        let root = PathBuf::from(format!("/proc/self/fd/{}", self.root.as_raw_fd()));
        root.join(absolute.strip_prefix("/").unwrap_or(absolute))
    }
}

/// What the controller has of them.
pub struct Outside {
    /// The connection to their supervisor, to be connected inside a tokio runtime.
    pub supervisor: SupervisorSocket,
    /// The user's network.
    pub network: Network,
    /// Says whether any of them is using a CPU, or waiting for a disk.
    pub is_busy: Arc<dyn Fn() -> bool>,
    /// What they see.
    pub files: Files,
}

impl std::fmt::Debug for Outside {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Outside")
    }
}

/// Supervising processes needs Linux.
#[cfg(not(target_os = "linux"))]
pub fn supervise<T>(
    _request: &OutsideRequest,
    _folder: &Path,
    _body: impl FnOnce(Outside) -> T,
) -> Result<T, super::HostError> {
    Err(super::HostError::Unsupported)
}
