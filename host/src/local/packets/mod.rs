//! Packet faults: delay, loss, duplication, reordering, corruption or a limited rate for packets between
//! nodes.
//!
//! There are two backends, and the first that the kernel supports is used. A queue: the packet filter of the
//! receiving node passes the packets of its peers to this process, which decides when and how each continues.
//! Or the queueing disciplines `netem` and `tbf`, to which the packets of peers are redirected. Packets of
//! the controller are never affected: clients reach each node as if there was no fault.
//!
//! Nothing is opened before the first fault; then a thread serves the queues of all nodes with a fault. If
//! this process is killed, all queued packets pass, because the kernel accepts packets of a queue that no
//! process serves. Packets that are redirected to disciplines stay so until the network namespace ends or the
//! host is healed.
//!
//! Where nodes are isolated by a proxy they exchange streams, for which only delay and a limited rate are
//! supported.
//!
//! | module | what it is |
//! |---|---|
//! | `backend` | which of the two backends is used |
//! | `treatment` | decides on each packet in a queue, from the fault, the time and chance |
//! | `wire` | parses the bytes of a packet |
//! | `nfqueue`, `queues` | the queue of one node; those of all nodes |
//! | `server` | the thread that serves the queues |
//! | `classifier` | selects the packets that are redirected, as a program for the kernel |
//! | `netem` | redirects the packets to one node to the queueing disciplines |
//! | `inbound` | the packets to all nodes, with either backend |
//! | `probe` | tests whether this machine supports packet faults |

#[cfg(target_os = "linux")]
mod backend;
#[cfg(target_os = "linux")]
mod classifier;
#[cfg(target_os = "linux")]
mod inbound;
#[cfg(target_os = "linux")]
mod netem;
#[cfg(target_os = "linux")]
mod nfqueue;
#[cfg(target_os = "linux")]
mod probe;
#[cfg(target_os = "linux")]
mod queues;
#[cfg(target_os = "linux")]
mod server;
#[cfg(target_os = "linux")]
mod treatment;
#[cfg(target_os = "linux")]
mod wire;

#[cfg(target_os = "linux")]
pub use backend::VARIABLE;
#[cfg(target_os = "linux")]
pub(crate) use netem::{device_name, remove_device};
#[cfg(target_os = "linux")]
pub use probe::{ProbeError, probe};

use super::isolation::Refusal;
#[cfg(target_os = "linux")]
use super::netlink::queue::Queue;
use super::proxy::StreamFaults;
use elenchus_core::cluster::HeldBack;
use elenchus_core::fault::PacketFault;
use elenchus_core::process::NodeId;
#[cfg(target_os = "linux")]
use inbound::InboundPackets;
use std::sync::{Mutex, PoisonError};

/// Why a packet fault could not be injected or healed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PacketsError {
    /// The trial has no such node.
    #[error("the trial has no node {0}")]
    NoSuchNode(NodeId),
    /// The nodes are isolated by a proxy, which carries streams.
    #[error("proxy isolation supports only the packet faults `delay` and `rate`; the others need namespaces")]
    Streams,
    /// `ELENCHUS_PACKETS` has an unknown value.
    #[error("no packet fault was injected: {0}")]
    Backend(String),
    /// The kernel refused each backend.
    #[error("no packet fault was injected: {}", join_refusals(.0))]
    Refused(Vec<Refusal>),
}

impl From<Refusal> for PacketsError {
    fn from(refusal: Refusal) -> PacketsError {
        PacketsError::Refused(vec![refusal])
    }
}

fn join_refusals(refused: &[Refusal]) -> String {
    refused.iter().map(Refusal::to_string).collect::<Vec<_>>().join("; ")
}

/// The packets between the nodes of a trial.
#[derive(Debug)]
pub struct Packets {
    carrier: Mutex<Carrier>,
}

/// How packets between nodes are transported.
#[derive(Debug)]
enum Carrier {
    /// Each node has a network namespace or a host of its own.
    #[cfg(target_os = "linux")]
    Kernel(InboundPackets),
    /// Each link leads through a proxy.
    Proxy(StreamFaults),
}

impl Packets {
    /// Packets between nodes that have these addresses, each in its own network namespace.
    #[cfg(target_os = "linux")]
    pub(super) fn in_namespaces(
        nodes: impl IntoIterator<Item = (NodeId, std::net::Ipv4Addr, std::os::fd::OwnedFd)>,
    ) -> Packets {
        let inbound = InboundPackets::new(super::firewall::TABLE, Queue(0), nodes);
        Packets { carrier: Mutex::new(Carrier::Kernel(inbound)) }
    }

    /// Packets to the nodes on this host, in the current network namespace; `nodes` are all nodes of the
    /// trial with their addresses there. A host has other users: no other program may use this table and
    /// queue. If this process is killed, the device of [`device_name`] stays until [`remove_device`].
    #[cfg(target_os = "linux")]
    pub(crate) fn on_host(
        table: &str,
        queue: u16,
        nodes: impl IntoIterator<Item = (NodeId, std::net::Ipv4Addr)>,
        spared_ports: Vec<u16>,
    ) -> std::io::Result<Packets> {
        let network = std::fs::File::open("/proc/self/ns/net")?;
        let place = |(node, address)| Ok((node, address, network.try_clone()?.into()));
        let nodes: Vec<_> = nodes.into_iter().map(place).collect::<std::io::Result<_>>()?;
        let inbound = InboundPackets::new(table, Queue(queue), nodes).on_host(spared_ports);
        Ok(Packets { carrier: Mutex::new(Carrier::Kernel(inbound)) })
    }

    /// Streams between nodes that are isolated by a proxy.
    pub(super) fn through_proxy(stream_faults: StreamFaults) -> Packets {
        Packets { carrier: Mutex::new(Carrier::Proxy(stream_faults)) }
    }

    /// Keeps TCP between local nodes flowing under delays of up to `rto_min`. It must precede their connections.
    #[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
    pub fn set_rto_min(&self, rto_min: std::time::Duration) -> Result<(), Refusal> {
        match &*self.carrier.lock().unwrap_or_else(PoisonError::into_inner) {
            #[cfg(target_os = "linux")]
            Carrier::Kernel(inbound) => inbound.set_rto_min(rto_min),
            // A proxy delays the stream, so TCP sees no delay.
            Carrier::Proxy(_) => Ok(()),
        }
    }

    /// Injects a fault into the packets that other nodes send to `node`, or (with `None`) heals it. Returns
    /// how many packets the fault that ends with this call has affected. It blocks for a moment.
    pub fn disturb(&self, node: &NodeId, fault: Option<PacketFault>) -> Result<HeldBack, PacketsError> {
        let affected = match &mut *self.carrier.lock().unwrap_or_else(PoisonError::into_inner) {
            #[cfg(target_os = "linux")]
            Carrier::Kernel(inbound) => inbound.set_fault(node, fault),
            Carrier::Proxy(stream_faults) => stream_faults.set_fault(node, fault),
        };
        affected.map(|count| HeldBack { count })
    }
}

/// Packet faults need Linux.
#[cfg(not(target_os = "linux"))]
pub fn probe() -> std::io::Result<String> {
    Err(std::io::Error::new(std::io::ErrorKind::Unsupported, "packet faults need Linux"))
}
