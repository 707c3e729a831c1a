//! Trials on this machine: isolates, starts, signals and cuts off the processes of a trial, and removes
//! everything afterwards, with and without root.
//!
//! [`run_trial`] forks the process tree, and calls its body in the controller with a [`LocalTestbed`].
//! Everything that a trial creates is tied to its processes: no namespace has a name, no file is outside the
//! directory of the trial. This works on Linux only; elsewhere `run_trial` returns an error.
//!
//! | module | contents |
//! |---|---|
//! | [`isolation`] | how nodes are isolated: the request, the choice and the errors |
//! | [`probe`] | tests which isolation methods the kernel permits |
//! | `process_tree`, `setup` | the process tree, from the first fork to the end |
//! | `daemon`, `shared_memory` | the process tree of an agent, which outlives the process that started it; its nodes' IPC objects |
//! | `testbed` | what the controller uses |
//! | `supervisor`, `subreaper`, `descendants`, `spawn`, [`protocol`], `handle` | starting and ending nodes with all their processes, and the requests for it |
//! | `links`, `firewall`, `filter`, [`connections`], [`proxy`] | cuts links, with packet filters or a proxy |
//! | [`packets`] | packet faults between nodes |
//! | `namespaces`, `netlink` | creates network namespaces and interfaces with netlink messages |
//! | [`addresses`], `interrupts` | addresses of the nodes; signals of the user |
//! | [`outside`] | the processes of an application, which stay on the user's network |
//! | [`network`], `interception` | sockets in other namespaces; the system calls of a node that are answered for it |
//! | [`disk`] | disk faults and power loss for data directories |
//! | `private_tmp`, `mounts` | a private `/tmp` for a node and its commands; the trial's own `/dev/shm`, and the way to its directory |
//! | `bounded_output` | limits the size of a process's log |
//! | [`resources`] | limits on what a node may use |
//! | `threads` | holds single threads of unmodified programs |
//! | [`vdso`] | clock faults for unmodified programs |
//! | [`journal`], [`processes`] | finds and ends what is left after a `kill -9` |

pub mod addresses;
#[cfg(target_os = "linux")]
mod bounded_output;
#[cfg(target_os = "linux")]
pub mod connections;
#[cfg(target_os = "linux")]
pub(crate) mod daemon;
#[cfg(target_os = "linux")]
mod descendants;
pub mod disk;
#[cfg(target_os = "linux")]
mod fatal_signals;
#[cfg(target_os = "linux")]
pub(crate) mod filter;
#[cfg(target_os = "linux")]
mod firewall;
#[cfg(target_os = "linux")]
pub(crate) mod graceful_stop;
pub(crate) mod handle;
#[cfg(target_os = "linux")]
mod interception;
pub(crate) mod interrupts;
pub mod isolation;
pub mod journal;
pub(crate) mod links;
#[cfg(target_os = "linux")]
mod mounts;
#[cfg(target_os = "linux")]
mod namespaces;
pub(crate) mod netlink;
pub mod network;
pub mod outside;
pub mod packets;
mod private_tmp;
#[cfg(target_os = "linux")]
pub mod probe;
#[cfg(target_os = "linux")]
mod process_tree;
pub mod processes;
pub mod protocol;
pub mod proxy;
pub mod resources;
#[cfg(target_os = "linux")]
mod setup;
#[cfg(target_os = "linux")]
mod shared_memory;
#[cfg(target_os = "linux")]
mod spawn;
#[cfg(target_os = "linux")]
mod subreaper;
#[cfg(target_os = "linux")]
mod supervisor;
pub(crate) mod testbed;
#[cfg_attr(
    not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))),
    path = "threads/unsupported.rs"
)]
pub(crate) mod threads;
#[cfg_attr(
    not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))),
    path = "vdso/unsupported.rs"
)]
pub mod vdso;

pub use handle::{Exits, Supervisor, SupervisorError};
pub use interrupts::Interrupt;
pub use isolation::{Isolation, IsolationMode, IsolationRequest};
pub use journal::{HealError, Healed, heal};
pub use links::{LinkError, Links};
pub use packets::{Packets, PacketsError};
pub use private_tmp::PrivateTmp;
#[cfg(target_os = "linux")]
pub use process_tree::run_trial;
pub use protocol::{Exit, Spawn, Status, StopRequest};
pub use testbed::LocalTestbed;

/// The testbed that a trial requests.
#[derive(Clone, Copy, Debug)]
pub struct TestbedRequest<'a> {
    /// How the nodes are to be isolated.
    pub isolation: IsolationRequest,
    /// The nodes.
    pub nodes: &'a [elenchus_core::process::NodeId],
    /// The first of the consecutive ports that nodes listen on where the proxy isolates them; `None`: free
    /// ports.
    pub port_base: Option<u16>,
    /// Whether the trial may limit their CPU time or memory.
    pub limits_resources: bool,
    /// Whether some of them run as another user, who must be able to reach the trial's directory.
    pub has_other_users: bool,
    /// The processes that run [`outside`] its network. They need namespaces.
    pub outside: Option<&'a outside::OutsideRequest>,
}

/// How a trial's processes ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrialExit {
    /// How the controller ended. `None`: the supervisor was killed, or the third signal of the user ended
    /// everything.
    pub controller: Option<Status>,
    /// How many signals the user has sent.
    pub interrupts: usize,
    /// Processes of the trial that the kernel does not end; normally none. `heal` may end them later.
    pub left: Vec<i32>,
}

/// Why a trial could not run, or its end is unknown.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// Trials on local hosts need Linux.
    #[error(
        "local nodes need Linux; use `--sim`, test a running cluster with `--at`, or run Elenchus in a Linux VM"
    )]
    Unsupported,
    /// The list of nodes is invalid.
    #[error("{0}")]
    Nodes(String),
    /// A fork would copy locks that other threads hold.
    #[error("a trial must start in a single-threaded process, but there are {0} threads")]
    Threads(usize),
    /// The kernel refused every permitted method.
    #[error("no isolation: {0}")]
    Refused(String),
    /// A system call failed.
    #[error("{what}: {source}")]
    Io {
        /// The step that failed.
        what: &'static str,
        /// The error.
        source: std::io::Error,
    },
}

impl HostError {
    #[cfg(target_os = "linux")]
    fn io<E: Into<std::io::Error>>(what: &'static str) -> impl Fn(E) -> HostError {
        move |error| HostError::Io { what, source: error.into() }
    }
}

/// Writes a line to standard error, for a forked process or a thread that has no caller to return an
/// error to. Unlike `eprintln!` it does not panic if the terminal is gone.
#[cfg(target_os = "linux")]
fn warn(what: std::fmt::Arguments<'_>) {
    use std::io::Write;
    let _ = std::io::stderr().write_all(format!("elenchus: {what}\n").as_bytes());
}

/// Trials need Linux.
#[cfg(not(target_os = "linux"))]
pub fn run_trial(
    _wish: TestbedRequest<'_>,
    _folder: &std::path::Path,
    _body: impl FnOnce(LocalTestbed) -> i32,
) -> Result<TrialExit, HostError> {
    Err(HostError::Unsupported)
}
