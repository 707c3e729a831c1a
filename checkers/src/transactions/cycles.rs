//! Cycles in the order between transactions: their kinds, and the searches for them.
//!
//! An isolation level excludes some kinds of cycles (Adya 1999, chapter 4). Whether a graph has a cycle of a
//! kind is decided in linear time, except for cycles with exactly one overwritten read: these need a search
//! for each such edge, which a topological order limits to the few that lead backwards.

use super::graph::{EITHER, Edge, FAN, Graph, Kind, NEXT, PROCESS, REALTIME, RW, WR};
use rustc_hash::FxHashMap;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// What holds between transactions besides their reads and writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Order {
    /// Nothing.
    None,
    /// Transactions of one process take effect in its order.
    Process,
    /// A transaction that ended before another began takes effect first.
    RealTime,
}

/// The kinds of cycles, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CycleKind {
    /// G0: only overwritten writes.
    Writes,
    /// G1c: writes that were overwritten or read.
    Information,
    /// G-single: exactly one overwritten read.
    Single,
    /// G-nonadjacent: several overwritten reads, no two in succession.
    Nonadjacent,
    /// G2: any others.
    Any,
}

impl CycleKind {
    /// All kinds.
    pub const ALL: [CycleKind; 5] = [
        CycleKind::Writes,
        CycleKind::Information,
        CycleKind::Single,
        CycleKind::Nonadjacent,
        CycleKind::Any,
    ];
}

/// A cycle of transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cycle {
    /// Each transaction, and why it precedes the next one (the last one: the first).
    pub links: Vec<(u32, Kind)>,
}

impl Cycle {
    /// Whether a link has one of these kinds.
    pub fn has(&self, mask: Kind) -> bool {
        self.links.iter().any(|(_, kind)| kind & mask != 0)
    }

    /// The kind that its links show.
    pub fn kind(&self) -> CycleKind {
        match self.links.iter().filter(|(_, kind)| *kind == RW).count() {
            0 if self.has(NEXT) => CycleKind::Single,
            0 if self.has(WR) => CycleKind::Information,
            0 => CycleKind::Writes,
            1 => CycleKind::Single,
            _ if is_nonadjacent(&self.links) => CycleKind::Nonadjacent,
            _ => CycleKind::Any,
        }
    }

    /// The order that its links rely on.
    pub fn order(&self) -> Order {
        match (self.has(REALTIME), self.has(PROCESS)) {
            (true, _) => Order::RealTime,
            (false, true) => Order::Process,
            (false, false) => Order::None,
        }
    }

    /// Its transactions, in ascending order.
    pub fn transactions(&self) -> Vec<u32> {
        let mut transactions: Vec<u32> = self.links.iter().map(|(node, _)| *node).collect();
        transactions.sort_unstable();
        transactions
    }

    /// The same cycle in the graph of which these nodes are a part.
    pub fn among(mut self, members: &[u32]) -> Cycle {
        self.links.iter_mut().for_each(|(node, _)| *node = members[*node as usize]);
        self
    }
}

/// A cycle, and what a level must exclude to be violated by it.
#[derive(Clone, Debug)]
pub(super) struct Proof {
    pub kind: CycleKind,
    pub order: Order,
    pub cycle: Cycle,
    /// Whether the cycle assumes an order of versions that no read shows. Each other order has a cycle, too.
    pub is_one_case: bool,
}

impl Proof {
    pub fn of(cycle: Cycle) -> Proof {
        Proof { kind: cycle.kind(), order: cycle.order(), cycle, is_one_case: false }
    }

    /// One of two cycles exists, so only a level that excludes both is violated. The milder one is shown, since
    /// it gives the anomaly its name.
    pub fn or(self, other: Proof) -> Proof {
        let rank = |cycle: &Cycle| (cycle.kind(), cycle.order(), !cycle.has(EITHER));
        let (kind, order) = (self.kind.max(other.kind), self.order.max(other.order));
        let cycle = if rank(&other.cycle) > rank(&self.cycle) { other.cycle } else { self.cycle };
        Proof { kind, order, cycle, is_one_case: true }
    }
}

/// A search has followed as many edges as it may, without an answer.
#[derive(Debug)]
pub(super) struct Exhausted;

/// How many edges are followed to find a shorter cycle of the same kind. Only the evidence depends on it.
const SHORTER_MAX: usize = 2_000_000;

impl Order {
    /// The kinds of its edges.
    pub(super) fn mask(self) -> Kind {
        match self {
            Order::None => 0,
            Order::Process => PROCESS,
            Order::RealTime => PROCESS | REALTIME,
        }
    }
}

/// A short cycle through an edge of this kind, with others of `mask`, if there is any such cycle.
pub(super) fn through(graph: &Graph, kind: Kind, mask: Kind) -> Option<Cycle> {
    shortest_through(graph, &graph.on_cycles(kind, mask), mask)
}

/// A cycle of one of the overwritten `reads` and edges of `mask`, which have no cycle by themselves. `left` is reduced by
/// the edges that were followed.
pub(super) fn single(
    graph: &Graph,
    reads: impl Iterator<Item = Edge>,
    mask: Kind,
    left: &mut usize,
) -> Result<Option<Cycle>, Exhausted> {
    let (mask, allowed) = (mask | FAN, *left);
    let position = topological_order(graph, mask);
    let mut best: Option<(u64, Cycle)> = None;
    for Edge { from, to, .. } in
        reads.filter(|edge| position[edge.to as usize] < position[edge.from as usize])
    {
        let least = best.as_ref().map_or(u64::MAX, |(least, _)| *least);
        let is_within =
            |node: u32, cost: u64| position[node as usize] <= position[from as usize] && cost < least;
        if let Some((cost, mut links)) = shortest(graph, (to, from), mask, is_within, left) {
            links.insert(0, (from, RW));
            best = Some((cost, Cycle { links: transactions_only(graph, links) }));
        }
        if *left == 0 || (best.is_some() && allowed - *left > SHORTER_MAX) {
            return best.map(|(_, cycle)| Some(cycle)).ok_or(Exhausted);
        }
    }
    Ok(best.map(|(_, cycle)| cycle))
}

/// A cycle through one of these edges, each of which lies on a cycle of a [doubled](Graph::doubled) graph.
pub(super) fn nonadjacent(doubled: &Graph, edges: &[Edge]) -> Option<Cycle> {
    shortest_through(doubled, edges, Kind::MAX)
        .map(|cycle| Cycle { links: simple(cycle.links, is_nonadjacent) })
}

/// The part of a closed path that visits each transaction once, and is still of its kind.
pub(super) fn simple(
    mut links: Vec<(u32, Kind)>,
    is_of_kind: fn(&[(u32, Kind)]) -> bool,
) -> Vec<(u32, Kind)> {
    let twice = |links: &[(u32, Kind)]| {
        (0..links.len()).find_map(|first| {
            let second = (first + 1..links.len()).find(|second| links[*second].0 == links[first].0)?;
            Some((first, second))
        })
    };
    while let Some((first, second)) = twice(&links) {
        // One of the two halves is a cycle of the same kind.
        let half = links[first..second].to_vec();
        let rest: Vec<_> = links[..first].iter().chain(&links[second..]).copied().collect();
        links = if is_of_kind(&half) { half } else { rest };
    }
    links
}

fn is_nonadjacent(links: &[(u32, Kind)]) -> bool {
    (0..links.len()).all(|at| links[at].1 & links[(at + 1) % links.len()].1 & RW == 0)
}

/// The shortest cycle through one of these edges, with the fewest overwritten reads.
pub(super) fn shortest_through(graph: &Graph, edges: &[Edge], mask: Kind) -> Option<Cycle> {
    let mut best: Option<(u64, Cycle)> = None;
    let mut left = SHORTER_MAX;
    for edge in edges {
        let least = best.as_ref().map_or(u64::MAX, |(least, _)| *least);
        // Each edge lies on a cycle, so that the first search finds one.
        let (mut whole, is_first) = (usize::MAX, best.is_none());
        let limit = if is_first { &mut whole } else { &mut left };
        let path = shortest(graph, (edge.to, edge.from), mask, |_, cost| cost < least, limit);
        if let Some((cost, mut links)) = path {
            links.insert(0, (edge.from, edge.kind));
            best = Some((cost, Cycle { links: transactions_only(graph, links) }));
        }
        if left == 0 {
            break;
        }
    }
    best.map(|(_, cycle)| cycle)
}

/// Leaves out the nodes that are no transactions, and the forms of nodes.
pub(super) fn transactions_only(graph: &Graph, links: Vec<(u32, Kind)>) -> Vec<(u32, Kind)> {
    let links = links.into_iter().filter(|(node, _)| graph.is_transaction(*node));
    links.map(|(node, kind)| (node % graph.period, kind)).collect()
}

const OVERWRITTEN_READ: u64 = 1 << 32;

/// The path from one node to another with the fewest overwritten reads, then the fewest transactions: its cost, and its
/// nodes without the last, each with the edge that leaves it. `left` is reduced by the edges that were followed.
pub(super) fn shortest(
    graph: &Graph,
    (from, to): (u32, u32),
    mask: Kind,
    is_within: impl Fn(u32, u64) -> bool,
    left: &mut usize,
) -> Option<(u64, Vec<(u32, Kind)>)> {
    let mut reached = FxHashMap::<u32, (u64, u32, Kind)>::default();
    let mut next = BinaryHeap::from([Reverse((0u64, from))]);
    reached.insert(from, (0, from, 0));
    while let Some(Reverse((cost, node))) = next.pop() {
        if node == to {
            break;
        }
        if reached[&node].0 < cost {
            continue;
        }
        for (successor, kind) in graph.edges(node, mask) {
            if *left == 0 {
                return None;
            }
            *left -= 1;
            let step = if kind == RW { OVERWRITTEN_READ + 1 } else { u64::from(graph.is_transaction(node)) };
            let cost = cost + step;
            if !is_within(successor, cost) {
                continue;
            }
            let known = reached.get(&successor).map_or(u64::MAX, |(cost, ..)| *cost);
            if cost < known {
                reached.insert(successor, (cost, node, kind));
                next.push(Reverse((cost, successor)));
            }
        }
    }
    let (cost, ..) = *reached.get(&to)?;
    let (mut links, mut node) = (Vec::new(), to);
    while node != from {
        let (_, before, kind) = reached[&node];
        links.push((before, kind));
        node = before;
    }
    links.reverse();
    Some((cost, links))
}

/// The position of each node in an order that respects all edges of `mask`, which have no cycle. Of several possible
/// nodes an auxiliary one is next, or else the one with the smallest number, so that the order is close to that of the log.
pub(super) fn topological_order(graph: &Graph, mask: Kind) -> Vec<u32> {
    let nodes = graph.nodes();
    let mut before = vec![0u32; nodes as usize];
    for node in 0..nodes {
        graph.edges(node, mask).for_each(|(to, _)| before[to as usize] += 1);
    }
    let mut position = vec![0; nodes as usize];
    let rank = |node: u32| Reverse((graph.is_transaction(node), node));
    let mut free: BinaryHeap<_> = (0..nodes).filter(|node| before[*node as usize] == 0).map(rank).collect();
    let mut count = 0;
    while let Some(Reverse((_, node))) = free.pop() {
        position[node as usize] = count;
        count += 1;
        for (to, _) in graph.edges(node, mask) {
            before[to as usize] -= 1;
            if before[to as usize] == 0 {
                free.push(rank(to));
            }
        }
    }
    position
}
