//! Packet faults of all nodes of a trial: each node uses the first backend that its kernel supports, opened
//! when it is first needed.

use super::PacketsError;
use super::backend::Backend;
use super::netem::{self, IngressRedirect};
use super::queues::Queues;
use crate::local::isolation::{Refusal, step};
use crate::local::netlink::queue::Queue;
use crate::local::netlink::routes;
use crate::local::netlink::socket::Socket;
use elenchus_core::fault::PacketFault;
use elenchus_core::process::NodeId;
use nix::sched::{CloneFlags, setns};
use nix::sys::stat::{fstat, stat};
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::thread;
use std::time::Duration;

/// The packets to all nodes.
#[derive(Debug)]
pub(super) struct InboundPackets {
    table: String,
    nodes: Vec<Node>,
    queues: Queues,
    /// Whether packets are received by network cards of machines, which verify checksums first.
    behind_network_cards: bool,
    /// The TCP ports that no fault affects.
    spared_ports: Vec<u16>,
}

/// A node and its network.
#[derive(Debug)]
struct Node {
    node: NodeId,
    address: Ipv4Addr,
    network: OwnedFd,
    /// The redirection, where the kernel supports no queue, with the errors of the backends tried before.
    redirect: Option<(IngressRedirect, Vec<Refusal>)>,
}

impl InboundPackets {
    /// The packets to nodes with these addresses, each in its own network namespace, where no other program
    /// may use a table or a device of this name, or this queue.
    pub fn new(
        table: &str,
        queue: Queue,
        nodes: impl IntoIterator<Item = (NodeId, Ipv4Addr, OwnedFd)>,
    ) -> InboundPackets {
        let entry = |(node, address, network)| Node { node, address, network, redirect: None };
        let nodes = nodes.into_iter().map(entry).collect();
        InboundPackets {
            table: table.into(),
            nodes,
            queues: Queues::new(table, queue),
            behind_network_cards: false,
            spared_ports: Vec::new(),
        }
    }

    /// The same, on hosts whose packets are received by network cards.
    pub fn on_host(self, spared_ports: Vec<u16>) -> InboundPackets {
        InboundPackets { behind_network_cards: true, spared_ports, ..self }
    }

    /// Changes the fault of a node. Returns how many packets the previous fault has affected.
    pub fn set_fault(&mut self, node: &NodeId, fault: Option<PacketFault>) -> Result<u64, PacketsError> {
        let index = self.nodes.iter().position(|entry| entry.node == *node);
        let index = index.ok_or_else(|| PacketsError::NoSuchNode(node.clone()))?;
        let Some(fault) = fault else { return Ok(self.clear_fault(index)?) };
        let sources = self.nodes.iter().filter(|other| other.node != *node).map(|other| other.address);
        let sources: Vec<Ipv4Addr> = sources.collect();
        self.open(index)?;
        let Some((redirect, refused)) = &mut self.nodes[index].redirect else {
            if let Some(affected) = self.queues.lengthen_delay(index, fault) {
                return Ok(affected);
            }
            let affected = self.queues.clear_fault(index)?;
            return self.queues.set_fault(index, fault, &sources).map(|()| affected);
        };
        let fault = match fault {
            // A network card drops packets that were corrupted on their way to it. A bit that is flipped
            // behind it would not be detected.
            PacketFault::Corrupt { percent } if self.behind_network_cards => PacketFault::Loss { percent },
            other => other,
        };
        let affected = redirect.clear_fault()?;
        match redirect.set_fault(fault, &sources) {
            Ok(()) => Ok(affected),
            Err(refusal) => Err(PacketsError::Refused([&refused[..], &[refusal]].concat())),
        }
    }

    /// Gives each node a route for long delays to each other one.
    pub fn set_rto_min(&self, rto_min: Duration) -> Result<(), Refusal> {
        self.nodes.iter().try_for_each(|node| {
            let add_routes = || -> io::Result<()> {
                let mut socket = Socket::route()?;
                for peer in self.nodes.iter().filter(|peer| peer.node != node.node) {
                    let found = socket.transact(vec![routes::route_to(peer.address)])?;
                    let index = found.first().and_then(|route| routes::parse_route(route));
                    let index = index.ok_or(io::ErrorKind::HostUnreachable)?;
                    socket.request(routes::for_long_delays(peer.address, index, rto_min))?;
                }
                Ok(())
            };
            in_namespace(&node.network, &|| step("route to a peer", add_routes()))
        })
    }

    fn clear_fault(&mut self, index: usize) -> Result<u64, Refusal> {
        match &mut self.nodes[index].redirect {
            Some((redirect, _)) => redirect.clear_fault(),
            None => self.queues.clear_fault(index),
        }
    }

    /// Opens a backend for this node unless it has one.
    fn open(&mut self, index: usize) -> Result<(), PacketsError> {
        let Node { network, redirect, .. } = &mut self.nodes[index];
        if redirect.is_some() || self.queues.has_queue(index) {
            return Ok(());
        }
        let mut refused = vec![];
        for backend in Backend::allowed().map_err(PacketsError::Backend)? {
            let opened = match backend {
                Backend::Queue => self
                    .queues
                    .open(index, |open| Ok(in_namespace(network, open)?.sparing(&self.spared_ports))),
                Backend::Netem => {
                    in_namespace(network, &|| IngressRedirect::open(netem::device_name(&self.table)))
                        .map(|opened| *redirect = Some((opened.sparing(&self.spared_ports), refused.clone())))
                }
            };
            match opened {
                Ok(()) => return Ok(()),
                Err(refusal) => refused.push(refusal),
            }
        }
        Err(PacketsError::Refused(refused))
    }
}

/// Runs `act` in this network namespace. Only a thread of its own enters it, so that the calling thread stays
/// where it is.
fn in_namespace<T: Send>(
    network: &OwnedFd,
    act: &(dyn Fn() -> Result<T, Refusal> + Sync),
) -> Result<T, Refusal> {
    // Entering needs `CAP_SYS_ADMIN`, which a sidecar lacks.
    let inodes =
        fstat(network).and_then(|wanted| Ok((wanted.st_ino, stat("/proc/thread-self/ns/net")?.st_ino)));
    if inodes.is_ok_and(|(wanted, own)| wanted == own) {
        return act();
    }
    thread::scope(|scope| {
        let worker = thread::Builder::new().name("packets".into()).spawn_scoped(scope, || {
            setns(network, CloneFlags::CLONE_NEWNET).map_err(|error| Refusal::new("setns", &error.into()))?;
            act()
        });
        let worker = worker.map_err(|error| Refusal::new("thread", &error))?;
        worker.join().unwrap_or_else(|_| Err(Refusal::new("thread", &io::Error::other("panicked"))))
    })
}
