//! Cycles in the order between transactions, and what kind of cycle a history has.
//!
//! A level of isolation excludes some kinds of cycles (Adya 1999, chapter 4). Whether a graph has a cycle of a kind is
//! decided in linear time, except for cycles with exactly one overwritten read: these need a search for each such
//! edge, which a topological order limits to the few that lead backwards.

use super::graph::{EITHER, Edge, Graph, Kind, NEXT, PROCESS, REALTIME, RW, WR, WW};
use super::levels::Excluded;
use elenchus_core::small::OrderByKey;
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

/// The worst kind of cycle under one order, if there is a cycle.
#[derive(Clone, Debug, Default)]
pub(super) struct Worst {
    pub cycle: Option<(CycleKind, Cycle)>,
    /// Whether the search for cycles with one overwritten read was given up, and found none.
    pub is_single_open: bool,
}

/// How many edges all searches of one kind may follow.
const EDGES_MAX: usize = 50_000_000;
/// How many edges are followed to find a shorter cycle of the same kind.
const SHORTER_MAX: usize = 2_000_000;

fn mask(order: Order) -> Kind {
    match order {
        Order::None => 0,
        Order::Process => PROCESS,
        Order::RealTime => PROCESS | REALTIME,
    }
}

/// The edges that have no cycle in a history that satisfies a level with these exclusions and this order.
pub(super) fn allowed(excluded: Excluded, order: Order) -> Kind {
    let edges = match excluded {
        Excluded::Writes => WW,
        Excluded::Information | Excluded::Fractured | Excluded::Uncausal => WW | WR,
        Excluded::Single | Excluded::Nonadjacent => WW | WR | NEXT,
        Excluded::Any => WW | WR | NEXT | RW,
    };
    edges | mask(order)
}

/// A part of a graph in which every node is on a cycle.
pub(super) struct Tangle {
    /// The nodes of the whole graph, in ascending order.
    members: Vec<u32>,
    part: Graph,
    /// Transactions that wrote the same key in an order that no read shows.
    unordered: Vec<(u32, u32)>,
}

impl Tangle {
    /// Its transactions.
    pub fn transactions(&self) -> &[u32] {
        &self.members[..self.part.transactions as usize]
    }
}

/// How many pairs of transactions without a known order are examined in one tangle.
const PAIRS_MAX: usize = 300;

/// The parts of a graph that have cycles, the smallest first. `unordered` has groups of transactions that wrote the same
/// key in an order that no read shows.
pub(super) fn tangles(graph: &Graph, unordered: &[Vec<u32>]) -> Vec<Tangle> {
    let mut components = graph.components(Kind::MAX);
    components.iter_mut().for_each(|members| members.sort_unstable());
    components.order_by_key(Vec::len);
    let tangle = |members: Vec<u32>| {
        let number = |node: &u32| members.binary_search(node).ok().map(|at| at as u32);
        let mut pairs = Vec::new();
        for group in unordered {
            let inside: Vec<u32> = group.iter().filter_map(number).collect();
            let others = |at: usize| inside[at + 1..].iter().map(move |other| (at, *other));
            pairs.extend(
                (0..inside.len()).flat_map(others).map(|(at, other)| (inside[at], other)).take(PAIRS_MAX),
            );
        }
        pairs.truncate(PAIRS_MAX);
        Tangle { part: graph.part(&members), members, unordered: pairs }
    };
    components.into_iter().map(tangle).collect()
}

/// Finds the worst cycle of all tangles under an order, if it is worse than `known`.
pub(super) fn worst(tangles: &[Tangle], order: Order, known: Option<CycleKind>) -> Worst {
    let mut worst = Worst::default();
    let mut edges_left = EDGES_MAX;
    for Tangle { members, part, unordered } in tangles {
        let known = worst.cycle.as_ref().map(|(kind, _)| *kind).or(known);
        let found = Search { part, unordered, order: mask(order), edges_left }.worst(known);
        edges_left = found.1;
        worst.is_single_open |= found.0.is_single_open;
        if let Some((kind, cycle)) = found.0.cycle {
            let links = cycle.links.iter().map(|(node, kind)| (members[*node as usize], *kind)).collect();
            worst.cycle = Some((kind, Cycle { links }));
        }
    }
    if worst.cycle.as_ref().is_some_and(|(kind, _)| *kind <= CycleKind::Single) {
        worst.is_single_open = false;
    }
    worst
}

/// Finds a cycle with two overwritten reads in succession. Where a worse cycle exists, too, [`worst`] does not return it.
pub(super) fn adjacent(tangles: &[Tangle], order: Order) -> Option<Cycle> {
    let allowed = WW | WR | RW | mask(order);
    let mut left = EDGES_MAX;
    for Tangle { members, part, .. } in tangles {
        for first in 0..part.transactions {
            for (middle, _) in part.edges(first, RW) {
                for (last, _) in part.edges(middle, RW) {
                    let avoids = |node: u32, _: u64| node != middle;
                    let Some((_, links)) = shortest(part, (last, first), allowed, avoids, &mut left) else {
                        if left == 0 {
                            return None;
                        }
                        continue;
                    };
                    let links = [vec![(first, RW), (middle, RW)], transactions_only(part, links)].concat();
                    let link = |(node, kind): (u32, Kind)| (members[node as usize], kind);
                    return Some(Cycle { links: links.into_iter().map(link).collect() });
                }
            }
        }
    }
    None
}

struct Search<'g> {
    part: &'g Graph,
    unordered: &'g [(u32, u32)],
    /// The edges of the order.
    order: Kind,
    edges_left: usize,
}

impl Search<'_> {
    /// The worst cycle of this part, if it is worse than `known`; and how many edges may still be followed.
    fn worst(mut self, known: Option<CycleKind>) -> (Worst, usize) {
        let mut worst = Worst::default();
        for kind in CycleKind::ALL.into_iter().take_while(|kind| known.is_none_or(|known| *kind < known)) {
            let cycle = match kind {
                CycleKind::Writes => self.through(WW, WW | self.order),
                CycleKind::Information => self.through(WR, WW | WR | self.order),
                CycleKind::Single => match self.single() {
                    Ok(cycle) => cycle,
                    Err(()) => {
                        worst.is_single_open = true;
                        None
                    }
                },
                CycleKind::Nonadjacent => self.nonadjacent(),
                CycleKind::Any => self.through(RW, WW | WR | RW | NEXT | self.order),
            };
            if let Some(cycle) = cycle {
                worst.cycle = Some((kind, cycle));
                break;
            }
        }
        (worst, self.edges_left)
    }

    /// The edges of a kind that lie on a cycle of edges in `mask`.
    fn on_cycles(graph: &Graph, kind: Kind, mask: Kind) -> Vec<Edge> {
        const ALONE: u32 = u32::MAX;
        let mut component = vec![ALONE; graph.nodes() as usize];
        for (number, members) in graph.components(mask).iter().enumerate() {
            members.iter().for_each(|node| component[*node as usize] = number as u32);
        }
        let mut found = Vec::new();
        for from in (0..graph.nodes()).filter(|node| component[*node as usize] != ALONE) {
            let together = |(to, _): &(u32, Kind)| component[*to as usize] == component[from as usize];
            let edge = |(to, kind)| Edge { from, to, kind };
            found.extend(graph.edges(from, kind).filter(together).map(edge));
        }
        found
    }

    /// The shortest cycle through an edge of this kind, with others of `mask`, of those that are quickly found.
    fn through(&self, kind: Kind, mask: Kind) -> Option<Cycle> {
        shortest_through(self.part, &Self::on_cycles(self.part, kind, mask), mask)
    }

    /// A cycle with one overwritten read. Without it, the other edges have no cycle.
    fn single(&mut self) -> Result<Option<Cycle>, ()> {
        let mask = WW | WR | NEXT | self.order;
        // Unless `NEXT` closes one: that is a lost update.
        if let Some(cycle) = self.through(NEXT, mask) {
            return Ok(Some(cycle));
        }
        let position = topological_order(self.part, mask);
        let mut best: Option<(u64, Cycle)> = None;
        let mut left = self.edges_left;
        for from in 0..self.part.transactions {
            for (to, _) in self.part.edges(from, RW) {
                if position[to as usize] >= position[from as usize] {
                    continue;
                }
                let least = best.as_ref().map_or(u64::MAX, |(least, _)| *least);
                let is_within =
                    |node: u32, cost: u64| position[node as usize] <= position[from as usize] && cost < least;
                if let Some((cost, mut links)) = shortest(self.part, (to, from), mask, is_within, &mut left) {
                    links.insert(0, (from, RW));
                    best = Some((cost, Cycle { links: transactions_only(self.part, links) }));
                }
                if left == 0 || (best.is_some() && self.edges_left - left > SHORTER_MAX) {
                    self.edges_left = left;
                    return best.map(|(_, cycle)| Some(cycle)).ok_or(());
                }
            }
        }
        self.edges_left = left;
        Ok(best.map(|(_, cycle)| cycle))
    }

    /// A cycle in which no two overwritten reads follow one another. In the graph that is searched, each node has a
    /// second form, which is reached by an overwritten read and left by all other edges only.
    fn nonadjacent(&self) -> Option<Cycle> {
        let nodes = self.part.nodes();
        let (mut doubled, mut edges) = doubled(self.part, WW | WR | NEXT | self.order);
        let found = Self::on_cycles(&doubled, RW, Kind::MAX);
        if let Some(cycle) = shortest_through(&doubled, &found, Kind::MAX) {
            return Some(Cycle { links: simple(cycle.links) });
        }
        // Of two transactions that wrote the same key one was first. If that closes a cycle in both cases, there is one;
        // if in one case only, the other one holds, which may decide further pairs.
        let mut open = self.unordered.to_vec();
        loop {
            let mut decided = Vec::new();
            for (a, b) in std::mem::take(&mut open) {
                let path = |from: u32, to: u32| {
                    let ends = [to, to + nodes];
                    let path = |end| {
                        shortest(&doubled, (from, end), Kind::MAX, |_, _| true, &mut usize::MAX.clone())
                    };
                    ends.into_iter().filter_map(path).min_by_key(|(cost, _)| *cost)
                };
                match (path(b, a), path(a, b)) {
                    (Some((_, mut links)), Some(_)) => {
                        links.insert(0, (a, EITHER));
                        return Some(Cycle { links: simple(transactions_only(&doubled, links)) });
                    }
                    (Some(_), None) => decided.push((b, a)),
                    (None, Some(_)) => decided.push((a, b)),
                    (None, None) => open.push((a, b)),
                }
            }
            if decided.is_empty() {
                return None;
            }
            for (from, to) in decided {
                edges.extend([from, from + nodes].map(|from| Edge { from, to, kind: EITHER }));
            }
            doubled = self.doubled(&edges);
            let found = Self::on_cycles(&doubled, EITHER, Kind::MAX);
            if let Some(cycle) = shortest_through(&doubled, &found, Kind::MAX) {
                return Some(Cycle { links: simple(cycle.links) });
            }
        }
    }

    fn doubled(&self, edges: &[Edge]) -> Graph {
        let nodes = self.part.nodes();
        let mut doubled = Graph::new(self.part.transactions, 2 * nodes, edges);
        doubled.period = nodes;
        doubled
    }
}

/// A graph in which each node has a second form, which is reached by an overwritten read and left by the edges of `others`
/// only; with its edges.
pub(super) fn doubled(graph: &Graph, others: Kind) -> (Graph, Vec<Edge>) {
    let nodes = graph.nodes();
    let mut edges = Vec::new();
    for from in 0..nodes {
        edges.extend(graph.edges(from, RW).map(|(to, kind)| Edge { from, to: to + nodes, kind }));
        for (to, kind) in graph.edges(from, others & !RW) {
            edges.push(Edge { from, to, kind });
            edges.push(Edge { from: from + nodes, to, kind });
        }
    }
    let mut doubled = Graph::new(graph.transactions, 2 * nodes, &edges);
    doubled.period = nodes;
    (doubled, edges)
}

/// The part of a closed path that visits each transaction once, and still has no two overwritten reads in succession.
fn simple(mut links: Vec<(u32, Kind)>) -> Vec<(u32, Kind)> {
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
        links = if is_nonadjacent(&half) { half } else { rest };
    }
    links
}

fn is_nonadjacent(links: &[(u32, Kind)]) -> bool {
    (0..links.len()).all(|at| links[at].1 & links[(at + 1) % links.len()].1 & RW == 0)
}

/// The shortest cycle through one of these edges, with the fewest overwritten reads.
fn shortest_through(graph: &Graph, edges: &[Edge], mask: Kind) -> Option<Cycle> {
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
fn transactions_only(graph: &Graph, links: Vec<(u32, Kind)>) -> Vec<(u32, Kind)> {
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
    let mut reached = crate::fast_hash::FastMap::<u32, (u64, u32, Kind)>::default();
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
/// nodes the one with the smallest number is next, so that the order is close to that of the log.
pub(super) fn topological_order(graph: &Graph, mask: Kind) -> Vec<u32> {
    let nodes = graph.nodes();
    let mut before = vec![0u32; nodes as usize];
    for node in 0..nodes {
        graph.edges(node, mask).for_each(|(to, _)| before[to as usize] += 1);
    }
    let mut position = vec![0; nodes as usize];
    let mut free: BinaryHeap<Reverse<u32>> =
        (0..nodes).filter(|node| before[*node as usize] == 0).map(Reverse).collect();
    let mut count = 0;
    while let Some(Reverse(node)) = free.pop() {
        position[node as usize] = count;
        count += 1;
        for (to, _) in graph.edges(node, mask) {
            before[to as usize] -= 1;
            if before[to as usize] == 0 {
                free.push(Reverse(to));
            }
        }
    }
    position
}
