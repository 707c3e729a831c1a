//! Explains by cases why a few transactions violate a level.
//!
//! Of two transactions that write the same key, one wrote first. Each case assumes the order of some such pairs and has
//! a cycle that the level excludes, and together the cases cover all orders. This search is independent of the one that
//! found the violation, and so confirms it.

use super::accesses::{Access, Accesses};
use super::work::Work;
use crate::transactions::cycles::Exhausted;
use crate::transactions::finding::{Case, Link};
use crate::transactions::graph::{Kind, PROCESS, REALTIME, RW, WR, WW};
use crate::transactions::levels::{Excluded, Level};
use crate::transactions::steps::End;
use std::collections::{BTreeMap, VecDeque};

/// How deep the search may recurse.
const ASSUMED_MAX: usize = 500;

/// The cases, or `None` if some order has no such cycle.
pub(super) fn of(accesses: &Accesses, level: &Level, work: &Work) -> Result<Option<Vec<Case>>, Exhausted> {
    work.spend(accesses.size().saturating_mul(accesses.count() as usize))?;
    let edges = vec![Vec::new(); accesses.count() as usize];
    let mut search = Search { accesses, level, work, edges, open: Vec::new(), depth: 0 };
    let known = search.known_edges();
    match search.cycle_with(&known)? {
        Some(case) => Ok(Some(vec![case])),
        None => {
            search.add(&known);
            search.refute()
        }
    }
}

/// An edge, and the order of two writes that it assumes.
type Edge = (Link, Option<Link>);

struct Search<'s> {
    accesses: &'s Accesses,
    level: &'s Level,
    work: &'s Work,
    /// The edges that leave each transaction.
    edges: Vec<Vec<Edge>>,
    /// For each pair whose order is neither known nor assumed, the two orders.
    open: Vec<[Link; 2]>,
    depth: usize,
}

/// What the definitions of the levels need to know about a path.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Path {
    /// Its number of edges, up to 3.
    length: u8,
    has_ww: bool,
    has_rw: bool,
    /// Whether its last edge rules out an overwritten read as the next one.
    blocks_rw: bool,
}

fn link(kind: Kind, from: &Access, to: &Access) -> Link {
    Link { kind, transactions: [from.transaction, to.transaction], steps: Some((from.step, to.step)) }
}

impl Search<'_> {
    /// The edges that hold in every order. Also lists the open pairs.
    fn known_edges(&mut self) -> Vec<Edge> {
        let (accesses, mut edges) = (self.accesses, Vec::new());
        let happened = || (0..).zip(&accesses.transactions).filter(|(_, one)| one.end != End::Aborted);
        let is_dirty = self.level.cycles == Excluded::Writes;
        for read in accesses.reads.iter().filter(|_| !is_dirty) {
            match accesses.writes.get(read.seen as usize) {
                Some(write) => edges.push((link(WR, write, read), None)),
                None => {
                    let writes = accesses.writes.iter().filter(|write| write.key == read.key);
                    edges.extend(writes.filter_map(|write| Some((self.missed(read, write)?, None))));
                }
            }
        }
        for (first, one) in happened().filter(|(_, one)| !is_dirty || one.end == End::Committed) {
            for (second, other) in happened().filter(|(second, _)| *second != first) {
                let kind = if one.process == other.process { PROCESS } else { REALTIME };
                if one.object == other.object && one.done < other.call && self.level.order.mask() & kind != 0
                {
                    edges.push((Link { kind, transactions: [first, second], steps: None }, None));
                }
                let shared: Vec<_> = self.shared([first, second]).collect();
                let updates = |earlier: u32, later: &Access| accesses.writer(later.seen) == Some(earlier);
                if let Some((from, to)) = shared.iter().find(|(_, later)| updates(first, later)) {
                    // From read committed on, the read that the update is based on gives the same edge.
                    let known =
                        self.consequences(link(WW, from, to)).into_iter().skip(usize::from(!is_dirty));
                    edges.extend(known.map(|(edge, _)| (edge, None)));
                } else if let Some((from, to)) = shared.first()
                    && first < second
                    && !shared.iter().any(|(later, _)| updates(second, later))
                {
                    self.open.push([link(WW, from, to), link(WW, to, from)]);
                }
            }
        }
        edges
    }

    /// The writes of two transactions to the same keys.
    fn shared(&self, [first, second]: [u32; 2]) -> impl Iterator<Item = (Access, Access)> + '_ {
        let other = move |write: &Access| self.accesses.version(second, write.key);
        self.accesses
            .writes_of(first)
            .iter()
            .filter_map(move |write| Some((*write, self.accesses.writes[other(write)? as usize])))
    }

    /// The edge from a read to a later write, if the level restricts such reads.
    fn missed(&self, read: &Access, write: &Access) -> Option<Link> {
        let observes_earlier = |other: &Access| {
            other.step < read.step && self.accesses.writer(other.seen) == Some(write.transaction)
        };
        if self.level.is_monotonic_view()
            && !self.accesses.reads_of(read.transaction).iter().any(observes_earlier)
        {
            return None;
        }
        let own = self.accesses.version(read.transaction, read.key);
        let is_update = own.is_some_and(|own| self.accesses.writes[own as usize].seen == read.seen);
        let counts = self.level.cycles > Excluded::Information || (self.level.keeps_updates && is_update);
        (counts && read.transaction != write.transaction).then(|| link(RW, read, write))
    }

    /// The order of two writers as an edge, then the edges that follow from it.
    fn consequences(&self, order: Link) -> Vec<Edge> {
        let [first, second] = order.transactions;
        let accesses = self.accesses;
        let mut edges = vec![(order, Some(order))];
        for read in accesses.reads.iter().filter(|read| accesses.writer(read.seen) == Some(first)) {
            let later = accesses.version(second, read.key).map(|version| &accesses.writes[version as usize]);
            edges.extend(later.and_then(|write| self.missed(read, write)).map(|edge| (edge, Some(order))));
        }
        edges
    }

    fn add(&mut self, edges: &[Edge]) {
        edges.iter().for_each(|edge| self.edges[edge.0.transactions[0] as usize].push(*edge));
    }

    fn remove(&mut self, edges: &[Edge]) {
        for (edge, _) in edges {
            self.edges[edge.transactions[0] as usize].pop();
        }
    }

    /// The cases that cover all orders of the open pairs.
    fn refute(&mut self) -> Result<Option<Vec<Case>>, Exhausted> {
        // The pair with the most orders that close a cycle at once, and then with the shortest cycles.
        let mut best: Option<(usize, usize, [Option<Case>; 2])> = None;
        for at in 0..self.open.len() {
            self.work.spend(2 * self.accesses.reads.len())?;
            let [one, other] = self.open[at].map(|order| self.cycle_with(&self.consequences(order)));
            let cases = [one?, other?];
            let cost = |case: &Option<Case>| {
                case.as_ref().map_or(1 << 20, |case| case.links.len() + case.assumed.len())
            };
            let cost = cases.iter().map(cost).sum();
            if best.as_ref().is_none_or(|(least, ..)| cost < *least) {
                best = Some((cost, at, cases));
            }
        }
        let Some((_, at, closed)) = best else { return Ok(None) };
        if self.depth == ASSUMED_MAX {
            return Err(Exhausted);
        }
        let pair = self.open.remove(at);
        let mut all: Vec<Case> = closed.iter().flatten().cloned().collect();
        let mut result = None;
        for (order, _) in pair.into_iter().zip(closed).filter(|(_, closed)| closed.is_none()) {
            let edges = self.consequences(order);
            self.add(&edges);
            self.depth += 1;
            let cases = self.refute()?;
            self.depth -= 1;
            self.remove(&edges);
            match cases {
                Some(cases) if cases.iter().any(|case| case.assumed.contains(&order)) => all.extend(cases),
                // An order fits, or the cases hold whichever of the two wrote first.
                other => {
                    result = Some(other);
                    break;
                }
            }
        }
        self.open.insert(at, pair);
        Ok(result.unwrap_or(Some(all)))
    }

    /// The shortest excluded cycle through one of these new edges.
    fn cycle_with(&mut self, edges: &[Edge]) -> Result<Option<Case>, Exhausted> {
        self.add(edges);
        let cycles: Result<Vec<_>, _> = edges.iter().map(|edge| self.cycle_through(*edge)).collect();
        self.remove(edges);
        let case = |mut edges: Vec<Edge>| {
            // An explanation is easiest to follow from the read that missed something.
            let start = edges.iter().position(|(link, _)| link.kind == RW).unwrap_or(0);
            edges.rotate_left(start);
            let mut assumed: Vec<Link> = Vec::new();
            for order in edges.iter().filter_map(|(_, order)| *order) {
                assumed.extend((!assumed.contains(&order)).then_some(order));
            }
            Case { assumed, links: edges.into_iter().map(|(link, _)| link).collect() }
        };
        let rank = |case: &Case| {
            let cycle = case.cycle();
            (case.links.len(), cycle.order(), cycle.kind(), case.assumed.len())
        };
        Ok(cycles?.into_iter().flatten().map(case).min_by_key(rank))
    }

    fn cycle_through(&self, first: Edge) -> Result<Option<Vec<Edge>>, Exhausted> {
        let (goal, starts_with_rw) = (first.0.transactions[0], first.0.kind == RW);
        // For each transaction and kind of path to it: the last edge, and the kind of path before that.
        let mut reached: BTreeMap<(u32, Path), (Edge, Option<Path>)> = BTreeMap::new();
        let mut next = VecDeque::from([(first, None)]);
        while let Some((edge, before)) = next.pop_front() {
            self.work.spend(4)?;
            let Some(path) = self.extended(before.unwrap_or_default(), edge.0.kind) else { continue };
            let node = edge.0.transactions[1];
            if node == goal && !(path.blocks_rw && starts_with_rw) {
                let earlier = |(edge, before): &(Edge, Option<Path>)| {
                    Some(reached[&(edge.0.transactions[0], (*before)?)])
                };
                let mut cycle: Vec<Edge> =
                    std::iter::successors(Some((edge, before)), earlier).map(|(edge, _)| edge).collect();
                cycle.reverse();
                return Ok(Some(cycle));
            }
            if node != goal && !reached.contains_key(&(node, path)) {
                reached.insert((node, path), (edge, before));
                next.extend(self.edges[node as usize].iter().map(|edge| (*edge, Some(path))));
            }
        }
        Ok(None)
    }

    /// A path with one more edge, if it can still be part of a cycle that the level excludes.
    fn extended(&self, path: Path, kind: Kind) -> Option<Path> {
        let is_rw = kind == RW;
        let mut next = Path { has_rw: path.has_rw || is_rw, ..path };
        let is_excluded = match self.level.cycles {
            Excluded::Any => return Some(path),
            Excluded::Nonadjacent => {
                let blocks_rw = is_rw || (kind == WW && self.level.is_prefix());
                return (!(path.blocks_rw && is_rw)).then_some(Path { blocks_rw, ..path });
            }
            Excluded::Fractured => {
                (next.has_ww, next.length) = (path.has_ww || kind == WW, (path.length + 1).min(3));
                !next.has_rw || (!next.has_ww && next.length < 3)
            }
            Excluded::Uncausal => {
                next.has_ww |= kind == WW;
                !(next.has_rw && next.has_ww)
            }
            Excluded::Writes | Excluded::Information | Excluded::Single => true,
        };
        (is_excluded && !(path.has_rw && is_rw)).then_some(next)
    }
}
