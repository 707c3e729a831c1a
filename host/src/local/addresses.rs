//! The addresses of nodes: what a node listens on, what its peers dial, what clients dial.

use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// The addresses of a trial's nodes.
#[derive(Clone, Debug)]
pub struct Addresses {
    listen: BTreeMap<NodeId, SocketAddr>,
    /// The links that lead through a proxy.
    proxied: BTreeMap<(NodeId, NodeId), SocketAddr>,
}

impl Addresses {
    /// Addresses of nodes that peers dial directly.
    pub fn direct(listen: impl IntoIterator<Item = (NodeId, SocketAddr)>) -> Addresses {
        Addresses { listen: listen.into_iter().collect_map(), proxied: BTreeMap::new() }
    }

    /// Makes `from` dial `via` to reach `to`.
    pub(crate) fn set_proxy(&mut self, from: NodeId, to: NodeId, via: SocketAddr) {
        self.proxied.insert((from, to), via);
    }

    /// What `node` listens on.
    ///
    /// # Panics
    /// When the trial has no such node.
    pub fn listen(&self, node: &NodeId) -> SocketAddr {
        *self.listen.get(node).unwrap_or_else(|| panic!("the trial has no node {node}"))
    }

    /// What `from` must dial to reach `to`. The link can be cut only if it does.
    ///
    /// # Panics
    /// When the trial has no node `to`.
    pub fn peer(&self, from: &NodeId, to: &NodeId) -> SocketAddr {
        let key = (from.clone(), to.clone());
        self.proxied.get(&key).copied().unwrap_or_else(|| self.listen(to))
    }

    /// What clients dial to reach `node`. No fault cuts these connections.
    ///
    /// # Panics
    /// When the trial has no such node.
    pub fn client(&self, node: &NodeId) -> SocketAddr {
        self.listen(node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_dial_the_proxy_and_clients_do_not() {
        let nodes = NodeId::numbered(2);
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let mut addresses = Addresses::direct([(nodes[0].clone(), at(1)), (nodes[1].clone(), at(2))]);
        addresses.set_proxy(nodes[0].clone(), nodes[1].clone(), at(9));
        assert_eq!(addresses.peer(&nodes[0], &nodes[1]), at(9));
        assert_eq!(addresses.peer(&nodes[1], &nodes[0]), at(1));
        assert_eq!(addresses.client(&nodes[1]), at(2));
    }
}
