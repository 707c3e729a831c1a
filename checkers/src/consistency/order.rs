//! A graph of constraints on the order of versions, and the search for a contradiction.
//!
//! Every condition requires one order of all versions in which some come no later than others. Such an order
//! exists if and only if no two versions must each come no later than the other: no strongly connected
//! component of the graph contains two versions. Versions of one process that must precede all its later
//! writes are collected in auxiliary nodes, so that the graph stays linear in the size of the history.

use super::versions::Version;
use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, NodeIndex};
use petgraph::visit::{Bfs, EdgeRef, Walker};

/// A node: a version, or an auxiliary node for several versions.
pub(super) type Node = usize;

/// Marks the absence of an operation.
const NO_OPERATION: usize = usize::MAX;

/// The operations that prove a constraint.
type Proof = [usize; 2];

/// Constraints of the form "no later than" between versions.
pub(super) struct VersionOrder {
    versions: usize,
    /// The number of versions and auxiliary nodes.
    nodes: usize,
    /// Each with a node, one that comes no earlier, and the proof.
    constraints: Vec<(NodeIndex, NodeIndex, Proof)>,
}

/// Two versions that would each have to precede the other.
pub(super) struct Cycle {
    /// The two versions.
    pub versions: (Version, Version),
    /// The operations that prove that the first comes no later than the second.
    pub forward_proof: Vec<usize>,
    /// The operations that prove that the second comes no later than the first.
    pub backward_proof: Vec<usize>,
}

impl VersionOrder {
    pub(super) fn new(versions: usize) -> VersionOrder {
        VersionOrder { versions, nodes: versions, constraints: Vec::new() }
    }

    /// Adds an auxiliary node: versions ordered before it precede everything ordered after it.
    pub(super) fn add_auxiliary(&mut self) -> Node {
        self.nodes += 1;
        self.nodes - 1
    }

    /// Adds the constraint that `a` comes no later than `b`, proved by these operations.
    pub(super) fn add_constraint(&mut self, a: Node, b: Node, because: &[usize]) {
        if a != b {
            let mut proof = [NO_OPERATION; 2];
            proof.iter_mut().zip(because).for_each(|(slot, operation)| *slot = *operation);
            self.constraints.push((NodeIndex::new(a), NodeIndex::new(b), proof));
        }
    }

    /// Finds a contradiction, if there is one: the earliest version that contradicts one before it.
    pub(super) fn find_cycle(self) -> Option<Cycle> {
        let mut graph = DiGraph::with_capacity(self.nodes, self.constraints.len());
        for _ in 0..self.nodes {
            graph.add_node(());
        }
        // petgraph lists the latest edge of a node first, and proofs prefer the earliest constraint.
        graph.extend_with_edges(self.constraints.into_iter().rev());
        let first_two_versions = |mut component: Vec<NodeIndex>| {
            component.sort_unstable();
            let second = *component.get(1).filter(|node| node.index() < self.versions)?;
            Some((component[0], second))
        };
        // `tarjan_scc` recurses, and would overflow the stack on a long history.
        let components = kosaraju_scc(&graph).into_iter();
        let (a, b) = components.filter_map(first_two_versions).min_by_key(|(_, second)| *second)?;
        Some(Cycle {
            versions: (a.index(), b.index()),
            forward_proof: shortest_proof(&graph, a, b),
            backward_proof: shortest_proof(&graph, b, a),
        })
    }
}

/// The operations on a shortest path between two nodes of one component.
fn shortest_proof(graph: &DiGraph<(), Proof>, from: NodeIndex, to: NodeIndex) -> Vec<usize> {
    let mut reached_by = vec![None; graph.node_count()];
    for node in Bfs::new(graph, from).iter(graph).take_while(|node| *node != to) {
        for edge in graph.edges(node) {
            reached_by[edge.target().index()].get_or_insert((node, edge.weight()));
        }
    }
    let (mut at, mut operations) = (to, Vec::new());
    while let Some((before, proof)) = reached_by[at.index()].filter(|_| at != from) {
        operations.extend(proof.iter().filter(|operation| **operation != NO_OPERATION));
        at = before;
    }
    operations.sort_unstable();
    operations.dedup();
    operations
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each constraint is proved by the operation with its index.
    fn order(versions: usize, constraints: impl IntoIterator<Item = (Node, Node)>) -> VersionOrder {
        let mut order = VersionOrder::new(versions);
        for (operation, (a, b)) in constraints.into_iter().enumerate() {
            order.add_constraint(a, b, &[operation]);
        }
        order
    }

    #[test]
    fn a_chain_of_a_million_versions_does_not_overflow_the_stack() {
        const VERSIONS: usize = 1_000_000;
        let ring = (0..VERSIONS).map(|version| (version, (version + 1) % VERSIONS));
        assert!(order(VERSIONS, ring.clone().take(VERSIONS - 1)).find_cycle().is_none());
        let cycle = order(VERSIONS, ring).find_cycle().expect("the last constraint closes the chain");
        assert_eq!((cycle.versions, cycle.forward_proof), ((0, 1), vec![0]));
        assert!(cycle.backward_proof.into_iter().eq(1..VERSIONS));
    }

    #[test]
    fn proofs_are_shortest_paths_of_the_earliest_constraints() {
        let long = [(0, 2), (2, 3), (3, 1)];
        let short = [(0, 5), (0, 4), (4, 1), (5, 1)];
        let back = [(1, 0), (1, 0)];
        let cycle = order(6, [&long[..], &short, &back].concat()).find_cycle().expect("a cycle");
        assert_eq!(
            (cycle.versions, cycle.forward_proof, cycle.backward_proof),
            ((0, 1), vec![3, 6], vec![7])
        );
    }

    #[test]
    fn the_earliest_contradiction_is_shown() {
        let cycle = order(4, [(0, 3), (3, 0), (1, 2), (2, 1)]).find_cycle().expect("a cycle");
        assert_eq!(cycle.versions, (1, 2));
    }

    #[test]
    fn a_cycle_through_one_version_is_no_contradiction() {
        let mut order = VersionOrder::new(2);
        let auxiliary = order.add_auxiliary();
        order.add_constraint(1, auxiliary, &[0]);
        order.add_constraint(auxiliary, 1, &[1]);
        assert!(order.find_cycle().is_none());
    }
}
