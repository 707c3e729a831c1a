//! Cuts links with packet filter rules inside the network namespace of each node.
//!
//! A link is cut at its receiver, by the address of the sender: so a cut has a direction, and the counter of
//! the rule proves that it had an effect. The rules are in a table of the trial. Where a cut resets
//! connections, idle ones are ended too, at both ends.

use super::connections::Connections;
use super::filter::Filter;
use super::links::{DirectedLink, LinkBackend};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};

/// The name of the table: each node has a network namespace of its own, so one name is enough.
pub(super) const TABLE: &str = "elenchus";

/// The packet filters of all nodes, in their order.
#[derive(Debug)]
pub struct Firewall {
    nodes: Vec<NodeFilter>,
    /// How many connections were ended on each link since it was cut.
    ended: BTreeMap<DirectedLink, u64>,
}

/// The packet filter of one node.
#[derive(Debug)]
pub struct NodeFilter {
    address: Ipv4Addr,
    filter: Filter,
    /// `None` if the kernel cannot end connections.
    connections: Option<Connections>,
}

impl NodeFilter {
    /// The filter of the current network namespace, whose node has this address. Tests everything that a cut
    /// needs, so that an unsupported kernel is noticed now.
    pub fn build(address: Ipv4Addr) -> io::Result<NodeFilter> {
        Ok(NodeFilter { address, filter: Filter::v4(TABLE)?, connections: Connections::open().ok() })
    }

    /// The address of its node.
    pub fn address(&self) -> Ipv4Addr {
        self.address
    }
}

impl Firewall {
    /// All nodes' filters.
    pub fn new(nodes: Vec<NodeFilter>) -> Firewall {
        Firewall { nodes, ended: BTreeMap::new() }
    }

    /// Ends the connections between the two ends of this link. The end that is reset first resets the other
    /// one, unless that packet is lost; so both ends are reset.
    fn end_connections(&mut self, link: DirectedLink) -> io::Result<()> {
        let mut ended = 0;
        for (at, peer_end) in [(link.to, link.from), (link.from, link.to)] {
            let remote = self.nodes[peer_end].address.into();
            let NodeFilter { address, connections: Some(connections), .. } = &mut self.nodes[at] else {
                continue;
            };
            ended = connections.end_between(&[(*address).into()], &[remote])?.max(ended);
        }
        *self.ended.entry(link).or_default() += ended;
        Ok(())
    }

    /// Runs `act` on each receiver's filter, with the addresses of those cut off from it.
    fn for_each_receiver(
        &mut self,
        links: &[DirectedLink],
        mut act: impl FnMut(&mut Filter, &[IpAddr]) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut sources: BTreeMap<usize, Vec<IpAddr>> = BTreeMap::new();
        for link in links {
            sources.entry(link.to).or_default().push(self.nodes[link.from].address.into());
        }
        sources.into_iter().try_for_each(|(to, sources)| act(&mut self.nodes[to].filter, &sources))
    }

    /// Adds rules for all these links, or none.
    fn add(
        &mut self,
        links: &[DirectedLink],
        act: impl FnMut(&mut Filter, &[IpAddr]) -> io::Result<()>,
    ) -> io::Result<()> {
        let added = self.for_each_receiver(links, act);
        if added.is_err() {
            // The change of each node is atomic, all of them together are not: the changes that succeeded are
            // undone.
            self.mend(links)?;
        }
        added
    }
}

impl LinkBackend for Firewall {
    fn cut(&mut self, links: &[DirectedLink]) -> io::Result<()> {
        self.add(links, Filter::drop_from)
    }

    fn reset(&mut self, links: &[DirectedLink]) -> io::Result<()> {
        self.add(links, Filter::reject_from)?;
        let ended_all = links.iter().try_for_each(|link| self.end_connections(*link));
        if ended_all.is_err() {
            self.mend(links)?;
        }
        ended_all
    }

    fn mend(&mut self, links: &[DirectedLink]) -> io::Result<()> {
        self.for_each_receiver(links, Filter::accept_from)?;
        self.ended.retain(|link, _| !links.contains(link));
        Ok(())
    }

    fn held_back(&mut self, links: &[DirectedLink]) -> io::Result<Vec<u64>> {
        let dropped = |link: &DirectedLink| {
            let source = self.nodes[link.from].address.into();
            let dropped = self.nodes[link.to].filter.dropped(source)?;
            Ok(dropped + self.ended.get(link).copied().unwrap_or(0))
        };
        links.iter().map(dropped).collect()
    }
}
