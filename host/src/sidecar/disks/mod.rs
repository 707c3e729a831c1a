//! The disk sidecar: one container for a whole trial, which has the data volumes of all nodes.
//!
//! A simulated disk must outlive its node, be mounted before the server opens a file, and hear of `sync` and `syncfs`.
//! So the entry point of such a node begins with a *launcher*. That calls the sidecar, which mounts the disk in the
//! node's own mount namespace, and then executes the original entry point. Nothing is mounted on the host, so a killed
//! trial leaves only containers and volumes behind.
//!
//! | module | purpose |
//! |---|---|
//! | `server` | the sidecar itself |
//! | `launcher` | the first program of a node's container |
//! | `usage` | whether a node uses its data directory at all |
//! | `containers` | the processes and the mount namespace of each node, as the sidecar reaches them |

#[cfg(target_os = "linux")]
mod containers;
#[cfg(target_os = "linux")]
mod launcher;
#[cfg(target_os = "linux")]
mod server;
#[cfg(target_os = "linux")]
mod usage;

#[cfg(target_os = "linux")]
pub use launcher::launch;
#[cfg(target_os = "linux")]
pub use server::serve;

use crate::machines::{DataFolder, NodeAction};
use elenchus_core::process::NodeId;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The directory that has this program in a sidecar, and in a node with a launcher.
pub(crate) const TOOLS: &str = "/.elenchus";
/// The name of the socket in that directory, at which launchers call the sidecar.
const SOCKET: &str = "disks.sock";
/// The arguments that make this program a launcher. The node's name and its entry point follow.
pub const LAUNCH: [&str; 2] = ["agent", "launch"];

/// A request to the disk sidecar. The reply is a [`NodeEffect`](crate::machines::NodeEffect), or an error.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Does nothing.
    Ping,
    /// Tries to mount a disk.
    Probe,
    /// Adds the data directory of a node that has not started.
    Add {
        node: NodeId,
        /// The directory, as the sidecar sees it.
        folder: DataFolder,
        /// Its path in the node's container.
        target: PathBuf,
    },
    /// Kills the node's processes, even if they wait for its disk. The reply does not wait for their end.
    Kill {
        node: NodeId,
        has_power: bool,
    },
    /// Counts the kills of the node whose exits the controller has not asked about.
    TakeKills(NodeId),
    /// Counts 1 if the node was killed since its last start, which the engine may not have noticed yet.
    PrepareStart(NodeId),
    /// Ends the stall at a crash point, since a thread cannot be frozen while it waits for the disk.
    PreparePause(NodeId),
    /// Fails if the node has never written to its data directory.
    CheckUse(NodeId),
    Act(NodeId, NodeAction),
    /// Empties the data directory of a node that does not run.
    Wipe(NodeId),
    /// As [`Machines::settle`](crate::machines::Machines::settle).
    Settle,
}
