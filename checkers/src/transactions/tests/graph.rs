//! The compact graph and its algorithms against petgraph, on random graphs.

use super::seeds;
use crate::transactions::cycles::{self, topological_order};
use crate::transactions::graph::{Edge, Graph, Kind, REALTIME, RW, WR, WW};
use elenchus_core::random::{Rng, Seed};
use petgraph::algo::{dijkstra, has_path_connecting, is_cyclic_directed, kosaraju_scc};
use petgraph::graph::{DiGraph, EdgeReference, NodeIndex};
use petgraph::visit::EdgeRef;

const KINDS: [Kind; 4] = [WW, WR, RW, REALTIME];

/// A random graph with parallel edges and auxiliary nodes, and the kinds of edges to follow.
struct Case {
    graph: Graph,
    mask: Kind,
    /// The edges in the mask.
    edges: Vec<Edge>,
    /// The graph of these edges.
    oracle: DiGraph<(), Kind>,
}

impl Case {
    fn new(seed: u64) -> Case {
        let mut rng = Seed(seed).stream("graph").rng();
        let nodes = rng.between(2, 24);
        let count = rng.below(3 * nodes);
        let edge = |rng: &mut Rng| {
            let from = rng.below(nodes);
            let to = (from + rng.between(1, nodes - 1)) % nodes;
            Edge { from: from as u32, to: to as u32, kind: *rng.pick(&KINDS) }
        };
        let mut edges: Vec<Edge> = (0..count).map(|_| edge(&mut rng)).collect();
        let graph = Graph::new(rng.between(nodes / 2, nodes) as u32, nodes as u32, &edges);
        let mask = KINDS.into_iter().filter(|_| rng.chance(3, 4)).sum();
        edges.retain(|edge| edge.kind & mask != 0);
        let mut oracle = DiGraph::new();
        for _ in 0..nodes {
            oracle.add_node(());
        }
        oracle.extend_with_edges(edges.iter().map(|edge| (edge.from, edge.to, edge.kind)));
        Case { graph, mask, edges, oracle }
    }

    /// The cost of leaving a node by an edge: overwritten reads count first, then transactions.
    fn cost(&self, from: u32, kind: Kind) -> u64 {
        if kind == RW { (1 << 32) + 1 } else { u64::from(self.graph.is_transaction(from)) }
    }

    /// The cost of the cheapest path.
    fn distance(&self, from: u32, to: u32) -> Option<u64> {
        let cost = |edge: EdgeReference<'_, Kind>| self.cost(edge.source().index() as u32, *edge.weight());
        dijkstra(&self.oracle, from.into(), None, cost).get(&NodeIndex::from(to)).copied()
    }

    /// The cost of a path that ends in `end`, whose edges must all exist.
    fn cost_of(&self, links: &[(u32, Kind)], end: u32) -> u64 {
        let targets = links.iter().skip(1).map(|(node, _)| *node).chain([end]);
        for (&(from, kind), to) in links.iter().zip(targets) {
            assert!(self.edges.contains(&Edge { from, to, kind }), "{links:?} in {:?}", self.edges);
        }
        links.iter().map(|(from, kind)| self.cost(*from, *kind)).sum()
    }
}

fn sorted(mut components: Vec<Vec<u32>>) -> Vec<Vec<u32>> {
    components.iter_mut().for_each(|members| members.sort_unstable());
    components.sort_unstable();
    components
}

#[test]
fn components_and_edges_on_cycles_agree_with_petgraph() {
    let mut several = 0;
    for seed in seeds(3_000) {
        let Case { graph, mask, mut edges, oracle } = Case::new(seed);
        let numbers = |members: Vec<NodeIndex>| members.iter().map(|node| node.index() as u32).collect();
        let components = kosaraju_scc(&oracle).into_iter().filter(|members| members.len() > 1);
        let expected = sorted(components.map(numbers).collect());
        assert_eq!(sorted(graph.components(mask)), expected, "seed {seed}");
        several += usize::from(expected.len() > 1);

        edges.retain(|edge| has_path_connecting(&oracle, edge.to.into(), edge.from.into(), None));
        edges.sort_by_key(|edge| edge.from);
        assert_eq!(graph.on_cycles(mask, mask), edges, "seed {seed}");
    }
    assert!(several > 0, "no graph had several components");
}

#[test]
fn shortest_paths_agree_with_petgraph() {
    let mut long = 0;
    for seed in seeds(3_000) {
        let (case, mut unlimited) = (Case::new(seed), usize::MAX);
        let last = case.graph.nodes() - 1;
        let path = cycles::shortest(&case.graph, (0, last), case.mask, |_, _| true, &mut unlimited);
        assert_eq!(path.as_ref().map(|(cost, _)| *cost), case.distance(0, last), "seed {seed}");
        if let Some((cost, links)) = path {
            assert_eq!((links[0].0, case.cost_of(&links, last)), (0, cost), "seed {seed}");
            long += usize::from(links.len() > 3);
        }
    }
    assert!(long > 0, "all paths were short");
}

#[test]
fn shortest_cycles_agree_with_petgraph() {
    let mut long = 0;
    for seed in seeds(3_000) {
        let mut case = Case::new(seed);
        // A cycle lists only transactions, so that its cost would miss auxiliary nodes.
        case.graph.transactions = case.graph.nodes();
        for kind in KINDS.into_iter().filter(|kind| kind & case.mask != 0) {
            let through = |edge: &Edge| Some(case.cost(edge.from, kind) + case.distance(edge.to, edge.from)?);
            let expected = case.edges.iter().filter(|edge| edge.kind == kind).filter_map(through).min();
            let cycle = cycles::through(&case.graph, kind, case.mask);
            let cost = cycle.as_ref().map(|cycle| case.cost_of(&cycle.links, cycle.links[0].0));
            assert_eq!(cost, expected, "seed {seed}");
            assert!(cycle.as_ref().is_none_or(|cycle| cycle.has(kind)), "seed {seed}");
            long += usize::from(cycle.is_some_and(|cycle| cycle.links.len() > 3));
        }
    }
    assert!(long > 0, "all cycles were short");
}

#[test]
fn the_topological_order_removes_the_first_node_without_predecessors() {
    let mut acyclic = 0;
    for seed in seeds(3_000) {
        let Case { graph, mask, oracle, .. } = Case::new(seed);
        if is_cyclic_directed(&oracle) {
            continue;
        }
        acyclic += 1;
        // petgraph's `toposort` breaks ties in another way.
        let mut rest = oracle.map(|node, ()| node.index() as u32, |_, kind| *kind);
        let position = topological_order(&graph, mask);
        for expected in 0..graph.nodes() {
            let free = rest.externals(petgraph::Incoming);
            let next = free.min_by_key(|at| (graph.is_transaction(rest[*at]), rest[*at]));
            let node = rest.remove_node(next.expect("there is no cycle")).expect("it was just found");
            assert_eq!(position[node as usize], expected, "seed {seed}");
        }
    }
    assert!(acyclic > 0, "all graphs had cycles");
}

#[test]
fn a_chain_of_a_million_transactions_does_not_overflow_the_stack() {
    const NODES: u32 = 1_000_000;
    let mut edges: Vec<Edge> = (1..NODES).map(|to| Edge { from: to - 1, to, kind: WW }).collect();
    edges.push(Edge { from: NODES - 1, to: 0, kind: RW });
    let graph = Graph::new(NODES, NODES, &edges);
    assert!(graph.components(WW).is_empty());
    assert!(topological_order(&graph, WW).into_iter().eq(0..NODES));
    let cycle = cycles::through(&graph, RW, WW | RW).expect("the read closes the chain");
    assert_eq!(cycle.links.len(), NODES as usize);
}
