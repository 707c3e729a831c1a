//! The messages between a controller and an agent: JSON, one message a line.
//!
//! A controller uses each request number once, across all its connections. The agent executes each number
//! once and answers every repetition with the stored result. A request whose connection broke can therefore
//! be sent again.
//!
//! Except for links and packet faults, the `node` of a request names an instance: `n1/pd`, or `n1` without
//! roles.

use crate::local::{Exit, Spawn};
use crate::machines::{DataFolder, NodeAction, NodeEffect};
use elenchus_core::fault::{CutMode, FaultId, Link};
use elenchus_core::process::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// The version of the protocol. Both ends are the same program, unless an old agent still runs on the host.
pub const VERSION: u32 = 10;

/// The first line on a connection to an agent's socket, written by `agent attach`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) struct Attach {
    /// The address that the controller's connection comes from, as this host sees it; `None` for a local one.
    pub from: Option<IpAddr>,
}

/// A request with its number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NumberedRequest {
    pub id: u64,
    pub request: Request,
}

/// A request of a controller to an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Request {
    /// The first request on every connection. From then on the agent reports exits with numbers above
    /// `since`.
    Hello {
        /// The protocol version of the controller.
        version: u32,
        /// A random name of the controller. Request numbers are unique for each session.
        session: String,
        /// The number of the last exit that the controller has received; 0 if none.
        since: u64,
    },
    /// Renews the lease.
    Ping {},
    /// Names the nodes of the trial and the addresses that their packets come from.
    Peers {
        /// All nodes of the trial, in their usual order.
        peers: Vec<Peer>,
    },
    /// Closes ports of the host until the agent ends. Comes before the node's first start.
    Close(ClosedPorts),
    /// Starts the node, unless it runs.
    Start {
        /// The node.
        node: NodeId,
        /// Its command and environment.
        spawn: Box<Spawn>,
    },
    /// Does this to the node.
    Act {
        /// The node.
        node: NodeId,
        /// The action.
        action: NodeAction,
        /// The controller's clock, in nanoseconds since 1970, by which the host's clock is corrected.
        now_ns: i64,
    },
    /// Cuts these links, which all end at nodes of this host.
    Cut {
        /// The fault that the cut belongs to.
        id: FaultId,
        /// The links.
        links: Vec<Link>,
        /// Whether packets are dropped or connections reset.
        #[serde(default, rename = "manner")]
        mode: CutMode,
    },
    /// Restores the links that this fault cut.
    Mend {
        /// The fault.
        id: FaultId,
    },
    /// Uses this systemd unit as the node until the agent ends. Comes before the node's first start.
    Adopt {
        /// The node.
        node: NodeId,
        /// The name of the unit.
        unit: String,
    },
    /// Appends the journal of the node's unit to the file for the node's output.
    Journal {
        /// The node.
        node: NodeId,
    },
    /// Mounts a disk that can fail over the node's data directory, and prepares file damage. Comes before the
    /// node's first start.
    Store {
        /// The node.
        node: NodeId,
        /// The data directory and the faults to prepare it for.
        data: DataFolder,
    },
    /// Marks the beginning of the trial: everything written so far counts as synced, and files can be rolled
    /// back to this state.
    Settle {},
    /// Runs a program and waits for its end.
    Run(Step),
    /// Undoes all changes, kills the nodes and ends the agent. Answered before the agent ends.
    End {},
}

impl Request {
    /// The state that this request changes, if other requests change it too. Requests are numbered in the
    /// order in which they are to take effect; on several connections they can arrive in another order.
    pub(super) fn subject(&self) -> Option<String> {
        match self {
            Request::Cut { id, .. } | Request::Mend { id } => Some(format!("cut {}", id.0)),
            Request::Start { node, .. } => Some(format!("process {node}")),
            Request::Act { node, action, .. } if action.ends_processes() => Some(format!("process {node}")),
            Request::Act { node, action, .. } => Some(format!("{:?} {node}", action.condition()?)),
            _ => None,
        }
    }
}

/// A node and its network addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Peer {
    /// The node.
    pub node: NodeId,
    /// The source addresses of its packets.
    pub addresses: Vec<IpAddr>,
    /// The ports of its SSH server, if the controller's login comes from a node. No fault affects them.
    #[serde(default)]
    pub login_ports: Vec<u16>,
}

impl Peer {
    pub(super) fn all_login_ports(peers: &[Peer]) -> Vec<u16> {
        let ports = BTreeSet::from_iter(peers.iter().flat_map(|peer| &peer.login_ports));
        ports.into_iter().copied().collect()
    }
}

/// The TCP ports of a node, and who may still connect to them besides the host itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClosedPorts {
    /// The port numbers.
    pub ports: BTreeSet<u16>,
    /// The addresses of the trial's hosts and of the controller.
    pub admitted: BTreeSet<IpAddr>,
    /// The servers of others that have one of these ports at another address of the host.
    pub spared: BTreeSet<SocketAddr>,
}

/// A program to run, for example to install a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// The program and its arguments.
    pub argv: Vec<String>,
    /// Additional environment variables.
    pub env: Vec<(String, String)>,
    /// Its working directory.
    pub cwd: PathBuf,
    /// After so many milliseconds it is killed, with all processes that it started.
    pub limit_ms: u64,
}

/// The result of a [`Step`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StepOutput {
    /// Its exit code; `None` if a signal ended it.
    pub code: Option<i32>,
    /// The end of its standard output.
    pub stdout: String,
    /// The end of its standard error.
    pub stderr: String,
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// The request has taken effect.
    Done {},
    /// The effect on a node.
    NodeEffect(NodeEffect),
    /// How many packets and connections a cut has affected.
    Affected(u64),
    /// The unit is now the node.
    Adopted {
        /// Whether it ran before.
        ran: bool,
    },
    /// The answer to `hello`.
    Hello(Box<Hello>),
    /// The result of a program.
    Ran(StepOutput),
}

/// An agent's description of itself and its host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The version of the protocol.
    pub version: u32,
    /// The version of the program.
    pub program: String,
    /// The architecture that it was built for.
    pub arch: String,
    /// The name of the host.
    pub hostname: String,
    /// The boot identifier of the host.
    pub boot: String,
    /// The agent's process identifier.
    pub pid: i32,
    /// The nodes that it runs.
    pub nodes: Vec<NodeId>,
    /// After so many milliseconds without any request the agent undoes all changes and ends.
    pub lease_ms: u64,
    /// What the host supports, by the name of the fault or feature.
    #[serde(rename = "rights")]
    pub features: BTreeMap<String, Availability>,
}

/// Whether a host supports a fault or feature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Availability {
    /// Supported, by these means.
    #[serde(rename = "by")]
    Yes(String),
    /// Not supported, for this reason.
    No(String),
}

impl<E: std::fmt::Display> From<Result<String, E>> for Availability {
    fn from(probed: Result<String, E>) -> Availability {
        match probed {
            Ok(means) => Availability::Yes(means),
            Err(why) => Availability::No(why.to_string()),
        }
    }
}

/// A message of an agent to a controller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Notice {
    /// The request was executed.
    Done { id: u64, answer: Answer },
    /// The request failed.
    Failed { id: u64, why: String },
    /// A node's process has ended. Exits are numbered from 1.
    Exit { number: u64, exit: Exit },
    /// The agent closes this connection, for this reason. It is the last message on it.
    Closing { why: String },
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::local::protocol::encode;

    #[test]
    fn a_request_is_one_line_of_json() {
        let request = Request::Act { node: NodeId::new("n1"), action: NodeAction::Pause, now_ns: 5 };
        let text = String::from_utf8(encode(&NumberedRequest { id: 7, request })).unwrap();
        assert_eq!(
            text,
            "{\"id\":7,\"request\":{\"act\":{\"node\":\"n1\",\"action\":\"pause\",\"now_ns\":5}}}\n"
        );
    }

    #[test]
    fn unknown_and_malformed_requests_are_rejected() {
        for garbage in [
            "{}",
            "{\"id\":1}",
            "{\"id\":1,\"request\":\"act\"}",
            "{\"id\":1,\"request\":{\"explode\":{}}}",
            "{\"id\":1,\"request\":{\"act\":{\"node\":\"n1\",\"action\":\"pause\",\"now_ns\":5,\"hard\":true}}}",
            "{\"id\":-1,\"request\":{\"ping\":{}}}",
        ] {
            assert!(serde_json::from_str::<NumberedRequest>(garbage).is_err(), "{garbage}");
        }
    }
}
