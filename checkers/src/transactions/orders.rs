//! Versions of a register that cannot stand in any order.
//!
//! Of two versions of a key one is the first. If each choice closes a cycle that the level excludes, the history violates
//! the level. If one does, the other choice holds, and may decide further pairs.

use super::cycles::{Cycle, Proof, allowed, shortest, simple, transactions_only};
use super::graph::{EITHER, Edge, Graph, Kind, RW};
use super::levels::{Excluded, Level};
use super::registers::OpenKey;

// This search only ever proves a violation. If a limit ends it, the level stays undecided.

/// How many pairs of versions are examined.
const PAIRS_MAX: usize = 300;
/// With how many versions before it, and after it, a version is compared, if their transactions are on no cycle.
const NEAR: usize = 4;

/// Two versions of a key, with the transactions that read them.
struct Pair<'k> {
    writers: [u32; 2],
    readers: [&'k [u32]; 2],
    /// Whether their order is known. Together with later decisions it may turn out to be impossible, too.
    is_decided: bool,
}

/// Finds versions of the open keys that have no possible order under this level. Those that transactions of `members` wrote
/// are compared with each other, and then with their neighbours; the list is sorted. All searches together follow
/// at most `edges_max` edges.
pub(super) fn contradiction(
    graph: &Graph,
    level: &Level,
    open: &[OpenKey],
    members: &[u32],
    edges_max: usize,
) -> Option<Proof> {
    let is_member = |transaction: u32| members.binary_search(&transaction).is_ok();
    let readers: Vec<Vec<Vec<u32>>> = open.iter().map(OpenKey::readers_of_versions).collect();
    let (mut pairs, mut beside) = (Vec::new(), Vec::new());
    for (key, readers) in open.iter().zip(&readers) {
        let pair = |one: usize, other: usize| {
            let writers = [one, other].map(|version| key.versions[version].transaction);
            let readers = [one, other].map(|version| readers[version].as_slice());
            Pair { writers, readers, is_decided: false }
        };
        let (versions, others): (Vec<usize>, Vec<usize>) =
            (0..key.versions.len()).partition(|at| is_member(key.versions[*at].transaction));
        for (at, one) in versions.iter().enumerate().take(PAIRS_MAX) {
            pairs.extend(versions[at + 1..].iter().take(PAIRS_MAX).map(|other| pair(*one, *other)));
            let next = others.partition_point(|other| other < one);
            let near = next.saturating_sub(NEAR)..(next + NEAR).min(others.len());
            beside.extend(others[near].iter().map(|other| pair(*one, *other)));
        }
    }
    pairs.extend(beside);
    pairs.truncate(PAIRS_MAX);
    let edges = graph.all_edges(Kind::MAX).collect();
    let mut search = Search { nodes: graph.nodes(), edges, level, left: edges_max, graph: None };
    search.build(graph.transactions);
    // What the decisions so far rest on.
    let mut proof: Option<Proof> = None;
    loop {
        let mut decided = Vec::new();
        for pair in &mut pairs {
            let Pair { writers: [a, b], readers, .. } = *pair;
            let first = search.cycle_if((a, b), readers[0]);
            let second = search.cycle_if((b, a), readers[1]);
            let (order, found) = match (first, second) {
                (Some(one), Some(other)) => return proof.into_iter().chain([one, other]).reduce(Proof::or),
                (Some(found), None) => (((b, a), readers[1]), found),
                (None, Some(found)) => (((a, b), readers[0]), found),
                (None, None) => continue,
            };
            if !std::mem::replace(&mut pair.is_decided, true) {
                decided.push(order);
                proof = proof.into_iter().chain([found]).reduce(Proof::or);
            }
        }
        if decided.is_empty() || search.left == 0 {
            return None;
        }
        for ((first, then), readers) in decided {
            search.edges.push(Edge { from: first, to: then, kind: EITHER });
            let readers = readers.iter().filter(|reader| **reader != then);
            search.edges.extend(readers.map(|reader| Edge { from: *reader, to: then, kind: RW }));
        }
        search.build(graph.transactions);
    }
}

struct Search<'l> {
    nodes: u32,
    edges: Vec<Edge>,
    level: &'l Level,
    left: usize,
    /// The graph with all edges that are decided; for levels that allow adjacent overwritten reads in its doubled form.
    graph: Option<Graph>,
}

impl Search<'_> {
    fn is_doubled(&self) -> bool {
        self.level.cycles == Excluded::Nonadjacent
    }

    fn build(&mut self, transactions: u32) {
        let graph = Graph::new(transactions, self.nodes, &self.edges);
        let mask = allowed(self.level.cycles, self.level.order) | EITHER;
        self.graph = Some(if self.is_doubled() { graph.doubled(mask) } else { graph });
    }

    /// The cycle that exists if the version of the first transaction comes before that of the second.
    fn cycle_if(&mut self, (first, then): (u32, u32), readers: &[u32]) -> Option<Proof> {
        let graph = self.graph.as_ref().expect("it is built");
        let mask =
            if self.is_doubled() { Kind::MAX } else { allowed(self.level.cycles, self.level.order) | EITHER };
        let mut path = |from: u32, to: u32| shortest(graph, (from, to), mask, |_, _| true, &mut self.left);
        let ends = if self.level.cycles == Excluded::Nonadjacent {
            vec![first, first + self.nodes]
        } else {
            vec![first]
        };
        let mut found =
            ends.into_iter().find_map(|end| path(then, end)).map(|(_, links)| (first, EITHER, links));
        // Cycles with an overwritten read count from consistent view on.
        if found.is_none() && self.level.cycles >= Excluded::Single {
            let start = if self.level.cycles == Excluded::Nonadjacent { then + self.nodes } else { then };
            found = readers
                .iter()
                .filter(|reader| **reader != then)
                .find_map(|reader| path(start, *reader).map(|(_, links)| (*reader, RW, links)));
        }
        let (from, kind, rest) = found?;
        let links: Vec<_> = std::iter::once((from, kind)).chain(rest).collect();
        let links = transactions_only(graph, links);
        Some(Proof::of(Cycle { links: if self.is_doubled() { simple(links) } else { links } }))
    }
}
