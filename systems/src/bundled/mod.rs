//! The bundled system: a cluster of reference nodes, each a process of this program.
//!
//! | module | purpose |
//! |---|---|
//! | [`connector`] | opens clients |
//! | [`client`] | runs a [`elenchus_reference::session::ClientSession`] with a socket and real time |
//! | `translate` | converts requests and responses |
//! | `admin` | requests without a quorum: roles, clocks |
//! | `connection` | frames over a socket |

pub(crate) mod admin;
pub mod client;
pub(crate) mod connection;
pub mod connector;
pub(crate) mod options;
pub(crate) mod translate;

use crate::proxy::ConnectionProxy;
use admin::Admin;
use connector::BundledConnector;
use elenchus_core::LocalFuture;
use elenchus_core::client::Connector;
use elenchus_core::fault::{ClockFault, Lie, liars_max};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::system::{Assumptions, Clocks, Leadership, Primaries, Spawn, System};
use elenchus_reference::node::NodeOptions;
use elenchus_reference::node::lie_file::LieFile;
use elenchus_reference::node::protocols::Protocol::Named;
use elenchus_reference::protocols::Protocol;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// A cluster of reference nodes.
#[derive(Debug)]
pub struct BundledSystem {
    /// The command that starts a node. Its options are added as one more argument, in JSON.
    command: Vec<String>,
    nodes: Vec<NodeOptions>,
    connector: BundledConnector,
    admin: Admin,
    has_leader: bool,
}

impl BundledSystem {
    /// The cluster of these nodes. All must have the same cluster number, and addresses that clients can
    /// reach.
    ///
    /// `command` is a program with arguments that calls [`elenchus_reference::node::run`] with the options in
    /// the next argument.
    pub fn new(command: Vec<String>, nodes: Vec<NodeOptions>) -> BundledSystem {
        let cluster = nodes.first().map_or(0, |node| node.cluster);
        let addresses: Vec<(NodeId, SocketAddr)> =
            nodes.iter().map(|node| (NodeId::new(&node.name), node.listen)).collect();
        let connector = BundledConnector::new(cluster, addresses.clone());
        BundledSystem { command, nodes, connector, admin: Admin::new(cluster, addresses), has_leader: true }
    }

    /// The same cluster with the clients and leaders of its protocol.
    pub fn running(self, protocol: &Protocol) -> BundledSystem {
        let connector = self.connector.offering(protocol.offers);
        BundledSystem { connector, has_leader: protocol.has_leader, ..self }
    }

    /// The same cluster, whose clients abandon an operation after `limit`.
    pub fn with_operation_max(self, limit: Duration) -> BundledSystem {
        BundledSystem { connector: self.connector.with_operation_max(limit), ..self }
    }

    /// The same cluster, whose clients connect through this proxy.
    pub fn with_proxy(self, proxy: &ConnectionProxy) -> Result<BundledSystem, Cause> {
        Ok(BundledSystem { connector: self.connector.with_proxy(proxy)?, ..self })
    }

    /// Requests the status of nodes and sets their clocks.
    pub fn admin(&self) -> &Admin {
        &self.admin
    }

    fn options(&self, node: &NodeId) -> &NodeOptions {
        let named = self.nodes.iter().find(|options| options.name == node.as_str());
        named.expect("the node belongs to this cluster")
    }
}

impl System for BundledSystem {
    fn name(&self) -> &'static str {
        "bundled"
    }

    fn assumptions(&self) -> Assumptions {
        let nodes = self.nodes.len();
        let mut assumptions = assumptions(nodes);
        if self.nodes.iter().any(|options| lie_file(options).is_some()) {
            assumptions.lines[1] = format!(
                "at most {} of {nodes} nodes lie during the trial, and none forges a signature; the \
                 cluster stays available while no more than that many lie or are down",
                liars_max(nodes)
            );
        }
        assumptions
    }

    fn spawn(&self, node: &NodeId) -> Spawn {
        let mut argv = self.command.clone();
        let options = serde_json::to_string(self.options(node)).expect("options are text and numbers");
        argv.push(options);
        Spawn { argv, env: Vec::new(), cwd: None, user: None }
    }

    fn data(&self, node: &NodeId) -> Option<PathBuf> {
        Some(self.options(node).data.clone())
    }

    fn ready<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            let begun = tokio::time::Instant::now();
            loop {
                match self.admin.status(node).await {
                    Ok(_) => return Ok(()),
                    Err(error) if begun.elapsed() > READY_MAX => {
                        return Err(format!("{node} is not responding: {error}").into());
                    }
                    Err(_) => tokio::time::sleep(READY_PAUSE).await,
                }
            }
        })
    }

    fn connector(&self) -> &dyn Connector {
        &self.connector
    }

    fn set_lie(&self, node: &NodeId, lie: Option<Lie>) -> Result<u64, Cause> {
        let file = lie_file(self.options(node)).ok_or("this protocol does not support Byzantine faults")?;
        with_node(node, file.set(lie))
    }

    fn clocks(&self) -> Option<&dyn Clocks> {
        Some(self)
    }

    fn primaries(&self) -> Option<&dyn Primaries> {
        self.has_leader.then_some(self as &dyn Primaries)
    }
}

fn lie_file(options: &NodeOptions) -> Option<&LieFile> {
    if let Named(protocol) = &options.protocol { protocol.lie_file.as_ref() } else { None }
}

/// The time limit for the start of a node.
const READY_MAX: Duration = Duration::from_secs(10);

/// The pause between two attempts to reach a starting node.
const READY_PAUSE: Duration = Duration::from_millis(20);

impl Clocks for BundledSystem {
    fn skew<'a>(&'a self, node: &'a NodeId, skew: Option<ClockFault>) -> LocalFuture<'a, Result<i64, Cause>> {
        Box::pin(async move { with_node(node, self.admin.set_clock(node, skew).await) })
    }

    fn clock<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<i64, Cause>> {
        Box::pin(async move { with_node(node, self.admin.clock(node).await) })
    }
}

impl Primaries for BundledSystem {
    fn leads<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<Leadership, Cause>> {
        Box::pin(async move {
            let status = with_node(node, self.admin.status(node).await)?;
            Ok(Leadership { leads: status.role == "leader", term: status.term })
        })
    }
}

/// Adds the node to an error.
fn with_node<T>(node: &NodeId, answer: io::Result<T>) -> Result<T, Cause> {
    answer.map_err(|error| format!("{node}: {error}").into())
}

/// The conditions under which a cluster of so many reference nodes gives its guarantees.
pub(crate) fn assumptions(nodes: usize) -> Assumptions {
    let faulty = nodes.saturating_sub(1) / 2;
    let lines = [
        "storage is durable: synced data survives a crash intact".to_owned(),
        format!(
            "nodes may crash or be slow, but never send wrong data; the cluster is available while {} \
             of {nodes} are running and connected, so it tolerates losing {faulty}",
            nodes - faulty
        ),
        "messages may be lost, delayed, duplicated and reordered, but not altered".to_owned(),
        "clocks may be wrong: they affect latency, but not correctness".to_owned(),
    ];
    Assumptions { lines: lines.into() }
}

#[cfg(test)]
mod tests;
