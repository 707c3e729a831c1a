//! Agents: the process on each host that runs and breaks the nodes there, and the controller's side of it.
//!
//! The agent is this program, uploaded and started over any connection to the host. It outlives its
//! connections and holds every fault under a lease: after a minute without a request it undoes all changes.
//! This module does not know how bytes reach a host: an agent listens on a socket in its directory, `attach`
//! connects standard input and output to it, and the controller gets a closure that opens such a stream.
//!
//! | module | contents |
//! |---|---|
//! | [`protocol`] | the messages between controller and agent |
//! | `serve` | starting an agent, connecting to it, healing after it |
//! | `server`, `request_cache` | connections, the lease, executing each request once |
//! | `handler` | executing requests on the host, and undoing them |
//! | `firewall`, `clock`, `programs`, `features` | the host's packet filter, its clock, its programs, the faults that it supports |
//! | `units`, `systemd` | nodes that are systemd units, and the output of `systemctl` |
//! | `undo`, `folder` | the list of changes to undo after a `kill -9`; the agent's files and its lock |
//! | [`survey`], [`relay`] | two more processes: one finds the host's addresses, one connects clients |
//! | [`machines`], `rpc` | the controller's side: the nodes of all hosts, and a client for each agent |

#[cfg(target_os = "linux")]
mod clock;
#[cfg(target_os = "linux")]
mod features;
#[cfg(target_os = "linux")]
mod firewall;
#[cfg(target_os = "linux")]
mod folder;
#[cfg(target_os = "linux")]
mod handler;
#[cfg(target_os = "linux")]
mod host_lock;
pub mod machines;
#[cfg(target_os = "linux")]
mod programs;
pub mod protocol;
pub mod relay;
#[cfg(target_os = "linux")]
mod request_cache;
mod rpc;
#[cfg(target_os = "linux")]
mod serve;
#[cfg(target_os = "linux")]
mod server;
pub mod survey;
#[cfg(target_os = "linux")]
mod systemd;
#[cfg(target_os = "linux")]
mod undo;
#[cfg(target_os = "linux")]
mod units;

#[cfg(target_os = "linux")]
pub use features::probe_features;
#[cfg(target_os = "linux")]
pub use firewall::FilterRequest;
#[cfg(target_os = "linux")]
pub use host_lock::is_host_locked;
pub use machines::{AgentError, AgentHost, AgentMachines};
pub use protocol::{Availability, Hello, Step, StepOutput};
pub use rpc::{Connect, Stream};
#[cfg(target_os = "linux")]
pub use serve::{AgentFailure, AgentHealed, Options, Ready, attach, heal, serve, ssh_client_address};

/// Whether this systemd unit can be a node on this host, and how a trial that uses it affects other units.
/// Changes nothing.
#[cfg(target_os = "linux")]
pub fn examine_unit(name: &str) -> Availability {
    units::examine(name).map(|dependencies| dependencies.describe()).into()
}

/// What to do about a host that another trial has locked.
pub const LOCKED_REMEDY: &str =
    "wait for it to end; if it was killed, run `elenchus heal` or wait for a minute";
