//! The node program: one process that connects a replica to real sockets, files and clocks.
//!
//! One task owns the replica, passes it one input at a time, and carries out its outputs in order. It works
//! in *batches*: a batch takes all waiting inputs, then writes the trace lines, then releases the frames with
//! one `write(2)` for each peer or client. Files belong to a thread of their own, because fsync blocks; the
//! batches that end during an fsync share the next one.
//!
//! | module | contents |
//! |---|---|
//! | [`protocols`] | the protocols that a node can run, with their settings |
//! | `driver` | the task that owns the replica |
//! | `disk` | the data folder, and the thread that writes and syncs |
//! | `outbox` | frames that wait for a socket |
//! | `outbound` | connections to peers, which are opened again when they break |
//! | `inbound` | connections from peers and clients |
//! | `log` | messages on standard error |
//!
//! Deliberately absent: becoming a daemon, watching a parent process, choosing ports. The process that starts
//! a node does that. A node that cannot write or sync ends: after a failed fsync the state of the disk is
//! unknown, and a second fsync may report success although data is lost (Rebello et al., "Can Applications
//! Recover from fsync Failures?", ATC 2020).

pub(crate) mod disk;
pub(crate) mod driver;
pub(crate) mod inbound;
pub mod lie_file;
pub(crate) mod log;
pub(crate) mod outbound;
pub(crate) mod outbox;
pub mod protocols;

use crate::protocol::{Peer, Replica};
use disk::{DataFolder, Disk, DiskError};
use driver::{Driver, Inputs};
use inbound::InboundOptions;
use log::NodeLog;
use outbox::Outbox;
use protocols::Protocol;
use serde::{Deserialize, Serialize};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use thiserror::Error;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};

/// The number of socket reads that may wait for the replica; then sockets are not read until it catches up.
const INBOX_MAX: usize = 1024;

/// The options of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeOptions {
    /// The number of this node.
    pub me: Peer,
    /// The name of this node, for messages.
    pub name: String,
    /// The address at which it listens for peers and clients.
    pub listen: SocketAddr,
    /// The address of each node, as seen from this one; its own entry is not used. They may be addresses of
    /// proxies.
    pub peers: Vec<SocketAddr>,
    /// The data folder, created if it does not exist. Two nodes cannot share one.
    pub data: PathBuf,
    /// The file to which the trace is appended; `None`: no trace.
    pub trace: Option<PathBuf>,
    /// The seed of the replica's random choices.
    pub seed: u64,
    /// The identifier of the cluster, which nodes and clients send when they connect.
    pub cluster: u64,
    /// The protocol and its settings.
    pub protocol: Protocol,
}

/// Why a node ended.
#[derive(Debug, Error)]
pub enum NodeError {
    /// The options are invalid.
    #[error("invalid node options: {0}")]
    Options(String),
    /// Its files cannot be used.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// It cannot listen at its address.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error.
        source: io::Error,
    },
    /// The trace cannot be written; without it the node's behaviour could not be checked.
    #[error("cannot write the trace {path}: {source}")]
    Trace {
        /// The file.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
    /// The system refused a resource.
    #[error("cannot create a thread, timer or socket: {0}")]
    System(#[from] io::Error),
    /// The replica stopped with this error.
    #[error("{0}")]
    Halted(String),
}

/// Runs a node until it fails; the error is also written to standard error.
pub fn run(options: &NodeOptions) -> Result<(), NodeError> {
    let (_never, stop) = oneshot::channel();
    run_until(options, stop)
}

/// Runs a node until it fails, or until `stop` is sent or dropped.
pub(crate) fn run_until(options: &NodeOptions, stop: oneshot::Receiver<()>) -> Result<(), NodeError> {
    let make = |peers| options.protocol.replica(options.me, peers, options.seed);
    run_replica(options, make, stop)
}

/// Runs a node with another replica than that of `options.protocol`, until it fails, or until `stop` is sent
/// or dropped. `replica` creates the replica for the given number of nodes. A stopped node ends between two
/// batches; to peers and clients it looks as if it had been killed.
///
/// Messages go to standard error, the final error included.
pub(crate) fn run_replica(
    options: &NodeOptions,
    replica: impl FnOnce(u16) -> Result<Box<dyn Replica>, NodeError>,
    stop: oneshot::Receiver<()>,
) -> Result<(), NodeError> {
    let log = NodeLog::new(&options.name);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
    let result = tokio::task::LocalSet::new().block_on(&runtime, serve(options, replica, stop, log.clone()));
    if let Err(error) = &result {
        log.write(format_args!("ends: {error}"));
    }
    result
}

async fn serve(
    options: &NodeOptions,
    replica: impl FnOnce(u16) -> Result<Box<dyn Replica>, NodeError>,
    stop: oneshot::Receiver<()>,
    log: NodeLog,
) -> Result<(), NodeError> {
    let peers = check_options(options)?;
    let replica = replica(peers)?;
    let folder = DataFolder::open(&options.data)?;
    let files = folder.read()?;
    let listener = TcpListener::bind(options.listen)
        .await
        .map_err(|source| NodeError::Listen { address: options.listen, source })?;
    log.write(format_args!("starting as node {} of {peers} on {}", options.me.0, options.listen));

    let (reports, disk_reports) = mpsc::unbounded_channel();
    let disk = Disk::start(folder, reports)?;
    let (events, inbox) = mpsc::channel(INBOX_MAX);
    let outboxes = connect_to_peers(options, &log);
    let mut driver = Driver::new(options, replica, disk, outboxes, log.clone())?;
    driver.restart(files)?;
    let inbound = InboundOptions { cluster: options.cluster, me: options.me, peers, events, log };
    tokio::task::spawn_local(inbound.accept_all(listener));
    driver.run(Inputs { inbox, disk: disk_reports, stop }).await
}

/// Checks the options and returns the number of nodes.
fn check_options(options: &NodeOptions) -> Result<u16, NodeError> {
    let peers = u16::try_from(options.peers.len()).map_err(|_| {
        NodeError::Options(format!("{} nodes exceed the limit of 65535", options.peers.len()))
    })?;
    if options.me.0 >= peers {
        return Err(NodeError::Options(format!(
            "there is no node {} of {peers}: nodes are numbered from 0",
            options.me.0
        )));
    }
    Ok(peers)
}

/// Starts a connection to each peer. Returns the outbox of each peer, `None` for the node itself.
fn connect_to_peers(options: &NodeOptions, log: &NodeLog) -> Vec<Option<Rc<Outbox>>> {
    let outbox = |(to, &address): (usize, &SocketAddr)| {
        let to = Peer(to as u16);
        (to != options.me).then(|| {
            let outbox = Rc::new(Outbox::new(outbound::QUEUE_MAX));
            let hello = crate::hello::Hello::peer(options.cluster, options.me, to);
            let link =
                outbound::PeerConnection { to, address, hello, outbox: outbox.clone(), log: log.clone() };
            tokio::task::spawn_local(link.run());
            outbox
        })
    };
    options.peers.iter().enumerate().map(outbox).collect()
}

#[cfg(test)]
mod tests;
