//! Prefix consistency, as far as the order of the versions is known (Cerone et al. 2015; Biswas & Enea 2019).
//!
//! Each transaction reads a prefix of one commit order. Unlike under snapshot isolation, that prefix need not contain
//! the transactions that it overwrites. So the level forbids the cycles in which each overwritten read belongs to a
//! transaction that saw the one before it. Writes that nobody read need no search, because any commit order suits them.

use super::cycles::{self, Cycle, Order};
use super::graph::{Edge, FAN, Graph, Kind, NEXT, RW, WR, WW};

/// A cycle that the level forbids under an order, in a graph without a cycle of writes. `missed` has the
/// [overwritten reads](super::shown::Shown::missed) that the graph lacks.
pub(super) fn cycle(graph: &Graph, missed: &[Edge], order: Order) -> Option<Cycle> {
    // The first form of a node is its start, and the second its commit.
    let (commit, sees) = (graph.nodes(), WR | order.mask());
    let mut edges = Vec::new();
    for Edge { from, to, kind } in graph.all_edges(sees | WW | RW | NEXT | FAN).chain(missed.iter().copied())
    {
        match kind {
            RW | NEXT => edges.push(Edge { from, to: to + commit, kind: RW }),
            FAN => edges.push(Edge { from: from + commit, to: to + commit, kind }),
            WW => edges.extend([from, from + commit].map(|from| Edge { from, to: to + commit, kind })),
            _ => edges.extend([from, from + commit].map(|from| Edge { from, to, kind })),
        }
    }
    let mut doubled = Graph::new(graph.transactions, 2 * commit, &edges);
    doubled.period = commit;
    let cycle = cycles::through(&doubled, sees, Kind::MAX)?;
    Some(Cycle { links: cycles::simple(cycle.links, is_forbidden) })
}

fn is_forbidden(links: &[(u32, Kind)]) -> bool {
    let mut pairs = links.iter().zip(links.iter().cycle().skip(1));
    pairs.all(|((_, kind), (_, next))| *next != RW || kind & (WW | RW) == 0)
}
