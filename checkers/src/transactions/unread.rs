//! Orders the appends that no read shows.
//!
//! Of two transactions that appended to one key, one was first. Serializability and the levels up to causal can always
//! take that order from their acyclic graph, but for snapshot isolation and consistent view each choice may close a
//! cycle. The search proposes an order. If that has a cycle, it tries both orders of one pair on the cycle, and so on,
//! until an order fits or none is left.

use super::cycles::{self, Cycle, CycleKind, Exhausted, Proof};
use super::graph::{EITHER, Edge, Graph, Kind, RW};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The first transaction's append precedes the second's.
type Pair = (u32, u32);

/// How deep the search may recurse. It counts as running out of edges.
const ASSUMED_MAX: usize = 1_000;
/// About how often one step of the search passes over the graph.
const PASSES: usize = 8;

/// The proof that each order of the transactions within each group closes a cycle of kind `excluded` or a worse one, or
/// `None` if an order fits. The graph has no such cycle yet. `mask` has its edges other than overwritten reads, and
/// `left` is reduced by the edges that were followed.
pub(super) fn contradiction(
    graph: &Graph,
    groups: &[Vec<u32>],
    mask: Kind,
    excluded: CycleKind,
    left: &mut usize,
) -> Result<Option<Proof>, Exhausted> {
    if groups.is_empty() {
        return Ok(None);
    }
    let mut search = Search { graph, groups, mask: mask | EITHER, excluded, left, assumed: Vec::new() };
    Ok(search.refute()?.map(|(proof, _)| proof))
}

struct Search<'s> {
    graph: &'s Graph,
    groups: &'s [Vec<u32>],
    mask: Kind,
    excluded: CycleKind,
    left: &'s mut usize,
    assumed: Vec<Pair>,
}

impl Search<'_> {
    /// The proof that no order with the assumed pairs fits, and the pairs that it needs.
    fn refute(&mut self) -> Result<Option<(Proof, Vec<Pair>)>, Exhausted> {
        if !self.assumed.is_empty() {
            self.spend(PASSES * self.graph.size())?;
            if let Some(cycle) = self.cycle(&[])? {
                let needed = pairs(&cycle).collect();
                return Ok(Some((Proof::of(cycle), needed)));
            }
        }
        let proposed = self.propose()?;
        let Some(cycle) = self.cycle(&proposed)? else { return Ok(None) };
        let open = pairs(&cycle).find(|pair| !self.assumed.contains(pair));
        let (a, b) = open.expect("the assumed pairs alone have no cycle");
        if self.assumed.len() == ASSUMED_MAX {
            return Err(Exhausted);
        }
        let mut cases = Vec::new();
        for pair in [(b, a), (a, b)] {
            self.assumed.push(pair);
            let refuted = self.refute();
            self.assumed.pop();
            match refuted? {
                Some((proof, mut needed)) if needed.contains(&pair) => {
                    needed.retain(|other| *other != pair);
                    cases.push((proof, needed));
                }
                // An order fits, or the proof holds in both cases.
                other => return Ok(other),
            }
        }
        Ok(cases.into_iter().reduce(|(one, mut needed), (other, more)| {
            needed.extend(more);
            needed.sort_unstable();
            needed.dedup();
            (one.or(other), needed)
        }))
    }

    fn spend(&mut self, edges: usize) -> Result<(), Exhausted> {
        *self.left = self.left.saturating_sub(edges);
        if *self.left == 0 { Err(Exhausted) } else { Ok(()) }
    }

    /// The graph with the assumed pairs and these.
    fn graph_with(&self, more: &[Pair]) -> Graph {
        let added = self.assumed.iter().chain(more).map(|&(from, to)| Edge { from, to, kind: EITHER });
        let edges: Vec<Edge> = self.graph.all_edges(Kind::MAX).chain(added).collect();
        Graph::new(self.graph.transactions, self.graph.nodes(), &edges)
    }

    /// An excluded cycle with the assumed pairs and these.
    fn cycle(&mut self, more: &[Pair]) -> Result<Option<Cycle>, Exhausted> {
        let graph = self.graph_with(more);
        // Any such cycle will do, so one edge on a cycle is enough.
        let first = |edges: Vec<Edge>| edges.first().copied();
        if self.excluded == CycleKind::Nonadjacent {
            let doubled = graph.doubled(self.mask);
            let edge = first(doubled.on_cycles(EITHER, Kind::MAX));
            return Ok(cycles::nonadjacent(&doubled, edge.as_slice()));
        }
        let edge = first(graph.on_cycles(EITHER, self.mask));
        match cycles::shortest_through(&graph, edge.as_slice(), self.mask) {
            Some(cycle) => Ok(Some(cycle)),
            None => cycles::single(&graph, graph.all_edges(RW), self.mask, self.left),
        }
    }

    /// More pairs, such that an order exists if they close no cycle.
    fn propose(&mut self) -> Result<Vec<Pair>, Exhausted> {
        let graph = self.graph_with(&[]);
        if self.excluded == CycleKind::Nonadjacent {
            return self.deadlock(&graph.doubled(self.mask));
        }
        let position = cycles::topological_order(&graph, self.mask);
        let mut pairs = Vec::new();
        for mut group in self.groups.iter().cloned() {
            group.sort_unstable_by_key(|node| position[*node as usize]);
            pairs.extend(group.windows(2).map(|pair| (pair[0], pair[1])));
        }
        Ok(pairs)
    }

    /// Executes the transactions under snapshot isolation. The first form of a node is its start and the second its
    /// commit; in between it locks its groups. The result is who waits for whom if the execution gets stuck: these pairs
    /// close a cycle. Otherwise it is empty, and the execution has ordered each group.
    fn deadlock(&mut self, doubled: &Graph) -> Result<Vec<Pair>, Exhausted> {
        let period = doubled.period;
        let mut locks = vec![Vec::new(); doubled.nodes() as usize];
        for (lock, group) in self.groups.iter().enumerate() {
            group.iter().for_each(|node| locks[*node as usize].push(lock));
        }
        let successors = |node: u32| {
            let commit = (node < doubled.transactions).then_some(node + period);
            doubled.edges(node, Kind::MAX).map(|(to, _)| to).chain(commit)
        };
        let mut before = vec![0u32; doubled.nodes() as usize];
        (0..doubled.nodes()).flat_map(successors).for_each(|to| before[to as usize] += 1);
        // A step without locks cannot be a mistake, nor can a start whose commit may follow at once.
        let rank = |node: u32, before: &[u32]| match locks[node as usize].is_empty() {
            true => Reverse((0, node)),
            false => Reverse((before[(node + period) as usize].min(2), node)),
        };
        let free = (0..doubled.nodes()).filter(|node| before[*node as usize] == 0);
        let mut free: BinaryHeap<_> = free.map(|node| rank(node, &before)).collect();
        let mut is_done = vec![false; before.len()];
        let mut holders: Vec<Option<u32>> = vec![None; self.groups.len()];
        let mut waiting: Vec<Vec<u32>> = vec![Vec::new(); self.groups.len()];
        while let Some(Reverse((_, node))) = free.pop() {
            if is_done[node as usize] {
                continue;
            }
            if let Some(lock) = locks[node as usize].iter().find(|lock| holders[**lock].is_some()) {
                waiting[*lock].push(node);
                self.spend(PASSES)?;
                continue;
            }
            is_done[node as usize] = true;
            locks[node as usize].iter().for_each(|lock| holders[*lock] = Some(node));
            for lock in node.checked_sub(period).into_iter().flat_map(|start| &locks[start as usize]) {
                holders[*lock] = None;
                free.extend(waiting[*lock].drain(..).map(|node| rank(node, &before)));
            }
            for to in successors(node) {
                before[to as usize] -= 1;
                match (before[to as usize], to.checked_sub(period)) {
                    (0, _) => free.push(rank(to, &before)),
                    (1, Some(start)) if before[start as usize] == 0 => free.push(rank(start, &before)),
                    _ => {}
                }
            }
        }
        let held = holders.into_iter().zip(waiting).filter_map(|(holder, waiting)| Some((holder?, waiting)));
        Ok(held.flat_map(|(holder, waiting)| waiting.into_iter().map(move |node| (holder, node))).collect())
    }
}

/// The links of a cycle that no read shows.
fn pairs(cycle: &Cycle) -> impl Iterator<Item = Pair> + '_ {
    let links = cycle.links.iter().zip(cycle.links.iter().cycle().skip(1));
    links.filter(|((_, kind), _)| *kind == EITHER).map(|((from, _), (to, _))| (*from, *to))
}
