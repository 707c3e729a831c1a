//! The addresses at which a program on this machine reaches every port of every node.

use super::DescribedSystem;
use super::template::NodeVariables;
use crate::exec;
use crate::proxy::ConnectionProxy;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::redirect::Redirects;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// The nodes as a live check sees them.
#[derive(Default)]
pub struct ReachableNodes {
    /// The nodes, with the addresses at which they are reached.
    pub nodes: Vec<exec::Node>,
    /// Leads a driver that learns the nodes' own addresses to the relay, if there is one.
    pub redirects: Redirects,
}

impl DescribedSystem {
    /// These nodes with the ports of all their roles. `proxy` is that of the clients, and is used only if it relays.
    pub fn reachable(
        &self,
        nodes: &[NodeId],
        proxy: Option<&ConnectionProxy>,
    ) -> Result<ReachableNodes, Cause> {
        let relay = proxy.filter(|proxy| proxy.dialer.is_some());
        let mut reachable = ReachableNodes::default();
        // Without root, the kernel redirects only a program that gives up `sudo`.
        reachable.redirects.may_drop_privileges = true;
        for node in nodes {
            let is_on_node = |it: &&NodeVariables| self.description.node_of(&NodeId::new(&it.node)) == *node;
            let instances = Vec::from_iter(self.variables.iter().filter(is_on_node));
            let Some(first) = instances.first() else { continue };
            let mut ip = first.ip.clone();
            let mut addresses = addresses(&instances);
            if let Some(relay) = relay {
                ip = Ipv4Addr::LOCALHOST.to_string();
                for address in addresses.values_mut() {
                    let local = relay.listen_without_faults(node, address)?;
                    reachable.redirects.add(address, local.port());
                    *address = local.to_string();
                }
            }
            reachable.nodes.push(exec::Node { name: node.to_string(), ip, addresses });
        }
        Ok(reachable)
    }
}

/// The ports of a node's instances, of which the one with clients is the first.
///
/// A name that several roles use means the first one's port, as it does for a client. Each is then also `ROLE.NAME`.
pub(super) fn addresses(instances: &[&NodeVariables]) -> BTreeMap<String, String> {
    let mut addresses = BTreeMap::new();
    for instance in instances {
        for (name, port) in &instance.ports {
            let address = format!("{}:{port}", instance.ip);
            let is_shared = instances.iter().filter(|other| other.ports.contains_key(name)).count() > 1;
            if is_shared && let Some(role) = NodeId::new(&instance.node).role() {
                addresses.insert(format!("{role}.{name}"), address.clone());
            }
            addresses.entry(name.clone()).or_insert(address);
        }
    }
    addresses
}
