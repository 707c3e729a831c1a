//! Sets up a testbed before the controller is forked, so that another method can be tried if the kernel
//! refuses one.

use super::addresses::Addresses;
use super::firewall::{Firewall, NodeFilter};
use super::handle::SupervisorSocket;
use super::interrupts::Interrupts;
use super::isolation::{Isolation, Refusal, SetupMethod};
use super::links::Links;
use super::namespaces::{self, Identity};
use super::network::Network;
use super::packets::Packets;
use super::proxy::Ports;
use super::testbed::LocalTestbed;
use elenchus_core::process::NodeId;
use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

/// What the supervisor has set up before it forks the controller.
pub(super) enum Prepared {
    Namespaces { networks: Vec<OwnedFd>, filters: Vec<NodeFilter>, addresses: Addresses },
    Proxy { ports: Ports, addresses: Addresses },
}

/// Sets up a testbed by this method.
pub(super) fn prepare(
    method: SetupMethod,
    nodes: &[NodeId],
    port_base: Option<u16>,
    identity: Identity,
) -> Result<Prepared, Refusal> {
    let identity = (method == SetupMethod::UserNamespace).then_some(identity);
    match method {
        SetupMethod::Namespaces | SetupMethod::UserNamespace => {
            let namespaces::Namespaces { networks, filters } = namespaces::set_up(nodes, identity)?;
            let addresses = Addresses::direct(namespaces::addresses(nodes));
            Ok(Prepared::Namespaces { networks, filters, addresses })
        }
        SetupMethod::Proxy => {
            let refused = |error: io::Error| Refusal::new("loopback ports", &error);
            let ports = Ports::take(nodes, port_base).map_err(refused)?;
            let addresses = ports.addresses().map_err(refused)?;
            Ok(Prepared::Proxy { ports, addresses })
        }
    }
}

impl Prepared {
    /// The part of the supervisor: the network namespace of each node, if nodes have one.
    pub fn into_networks(self, nodes: usize) -> Vec<Option<OwnedFd>> {
        match self {
            Prepared::Namespaces { networks, .. } => networks.into_iter().map(Some).collect(),
            Prepared::Proxy { .. } => (0..nodes).map(|_| None).collect(),
        }
    }

    /// The part of the controller. May start a thread.
    pub fn into_testbed(
        self,
        nodes: &[NodeId],
        isolation: Isolation,
        token: String,
        socket: UnixStream,
        interrupts: Interrupts,
    ) -> io::Result<LocalTestbed> {
        let mut for_sockets = BTreeMap::new();
        let (links, packets, addresses) = match self {
            Prepared::Namespaces { networks, filters, addresses } => {
                for (node, network) in nodes.iter().zip(&networks) {
                    for_sockets.insert(node.clone(), Network::of_namespace(network.try_clone()?));
                }
                let node_networks = nodes.iter().cloned().zip(networks).zip(&filters);
                let packets = Packets::in_namespaces(
                    node_networks.map(|((node, network), filter)| (node, filter.address(), network)),
                );
                (Links::new(nodes, Box::new(Firewall::new(filters))), packets, addresses)
            }
            Prepared::Proxy { ports, addresses } => {
                let proxy = ports.serve()?;
                let packets = Packets::through_proxy(proxy.stream_faults(nodes));
                (Links::new(nodes, Box::new(proxy)), packets, addresses)
            }
        };
        let supervisor = SupervisorSocket::new(socket);
        Ok(LocalTestbed {
            isolation,
            token,
            addresses,
            links,
            packets,
            supervisor,
            interrupts,
            networks: for_sockets,
            outside: None,
        })
    }
}
