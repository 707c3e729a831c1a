//! The sidecar of a container: this program, in the container's network and PID namespaces.
//!
//! It injects the faults for which a container engine has no request, so the image needs neither a shell nor
//! `iptables`. It reads a `Request` per line and answers each with a `Reply`. It ends with the container, or with its
//! input, and then heals its faults.
//!
//! | module | purpose |
//! |---|---|
//! | `server` | the sidecar itself |
//! | [`disks`] | a further sidecar, one for all nodes, which has their data directories |
//! | [`copy`] | copies the user's directories and volumes for a trial, in a container that then ends |
//! | [`fence`] | closes the networks of a trial to the other users of this machine |
//! | `redirection` | leads the connections of an application's container through the proxy |
//! | `pod`, `target` | its two parts in a Kubernetes pod: for the network, and for the processes of one container |
//! | `tunnel` | carries requests and the clients' connections to a pod or an SSH host, over one stream |
//! | `relay` | connects clients through such tunnels |
//! | `client`, `faults` | on the controller: talks to one sidecar; keeps what all of them must enforce |

pub(crate) mod client;
pub mod copy;
pub mod disks;
pub(crate) mod faults;
pub mod fence;
#[cfg(target_os = "linux")]
pub mod pod;
#[cfg(target_os = "linux")]
mod redirection;
pub mod relay;
#[cfg(target_os = "linux")]
mod server;
#[cfg(target_os = "linux")]
pub mod target;
pub(crate) mod tunnel;

#[cfg(target_os = "linux")]
pub use redirection::launch_redirected;
#[cfg(target_os = "linux")]
pub use server::serve;

use crate::local::StopRequest;
use crate::redirect::Redirects;
use elenchus_core::cluster::ProcessCounts;
use elenchus_core::fault::{ClockFault, PacketFault};
use elenchus_core::outcome::Cause;
use elenchus_core::threads::Holds;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

/// The version of everything that the sidecar of a pod reads and writes. Users build its image, so it may be older.
pub(crate) const PROTOCOL: u32 = 1;
/// The address in a tunnel for the requests to the sidecar itself.
pub(crate) const NETWORK: &str = "network";
/// How long the containers of a pod's sidecars wait for another trial.
const LINGER: Duration = Duration::from_secs(60);

/// The abstract socket of the sidecar of a container's processes.
pub(crate) fn target_socket(container: &str) -> String {
    format!("elenchus-{container}")
}

/// Runs a change to its end even if the caller stops waiting.
pub(crate) async fn detached<T: 'static>(
    change: impl Future<Output = Result<T, Cause>> + 'static,
) -> Result<T, Cause> {
    tokio::task::spawn_local(change).await.map_err(|error| error.to_string())?
}

/// The first line that the sidecar of a pod writes.
#[derive(Serialize, Deserialize)]
pub(crate) struct Hello {
    pub protocol: u32,
    /// The pod's DNS name.
    pub host: String,
}

/// A request to a sidecar.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Puts exactly these faults of the network in force.
    Network {
        /// The addresses of the container.
        own: Vec<IpAddr>,
        /// The peers that are cut off.
        blocked: BTreeSet<(Block, IpAddr)>,
        /// A packet fault, and the senders whose packets it affects.
        packets: Option<(PacketFault, Vec<Ipv4Addr>)>,
    },
    /// Changes the clock of the container's processes, or corrects it.
    SetClock(Option<ClockFault>),
    /// Reads its offset.
    ReadClock,
    /// Stops the container's processes, and kills them after the reply.
    Kill,
    Pause,
    Resume,
    /// Replaces the commands that run in the container when the input ends.
    Undo(Vec<Command>),
    /// Counts the container's servers, and begins to stop them after the reply, unless that has begun.
    ShutDown(StopRequest),
    /// Ends the fault `threads`, and begins the next one if there is one.
    Threads(Option<Holds>),
    /// Ends a freeze of that fault early.
    Thaw,
    /// Leads the container's connections elsewhere until it ends, and lets its program start.
    Redirect(Redirects),
}

/// The arguments that make this program wait until a container's connections are redirected. Its entry point follows.
pub const LAUNCH_REDIRECTED: [&str; 2] = ["agent", "launch-redirected"];

/// A command that a sidecar runs in its container.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// The program and its arguments.
    pub argv: Vec<String>,
    /// Additional environment variables.
    pub env: Vec<(String, String)>,
    /// How long the command that it undoes may still run.
    pub delay: Duration,
    /// Its time limit.
    pub limit: Duration,
}

/// How a peer is cut off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Block {
    /// Its packets are dropped.
    Drop,
    /// Its connections are reset.
    Reset,
    /// Packets to it are dropped, because it cannot do that itself yet.
    Outbound,
    /// TCP segments to it are dropped. If it has connected through a Service, it gets them from the Service's address,
    /// which its own rules do not match.
    Replies,
}

/// The answer to a request.
pub(crate) type Reply = Result<Effect, String>;

/// What the faults have done.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Effect {
    /// How much traffic from each peer was blocked since the last answer.
    blocked: Vec<(IpAddr, u64)>,
    /// The same for the traffic to each peer.
    withheld: Vec<(IpAddr, u64)>,
    /// How many packets the fault that ends with this request has affected.
    affected: u64,
    /// As [`NodeEffect::ClockOffset`](crate::machines::NodeEffect::ClockOffset).
    pub clock_offset: Option<i64>,
    /// The processes that were killed or paused, or that are shutting down.
    pub processes: ProcessCounts,
    /// Whether the stop signal cannot reach the first process, which it would end anywhere else.
    pub needs_kill: bool,
    /// How often the fault `threads` that ends with this request has held a thread, and where.
    held: (u64, String),
}
