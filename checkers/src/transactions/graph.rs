//! The order between transactions as a graph: an edge from the one that must come first.
//!
//! This is not petgraph's `Csr`, which needs sorted edges and allows only one between two nodes.
//! Building a graph and finding its components takes six times as many instructions with it (one
//! and a half without the sorting), and the only algorithm for its components, `tarjan_scc`,
//! recurses and overflows the stack on a long history. The tests use petgraph as an oracle.

use rustc_hash::FxHashMap;

/// What an edge follows from, as a bit, so that a search can choose which edges it uses.
pub(super) type Kind = u8;

/// The second transaction overwrote what the first wrote.
pub(super) const WW: Kind = 1;
/// The second read what the first wrote.
pub(super) const WR: Kind = 1 << 1;
/// The second overwrote what the first read.
pub(super) const RW: Kind = 1 << 2;
/// Both wrote after the same last known version, and the first had read it: unless its update was lost, its own write
/// comes next, and then that of the second.
pub(super) const NEXT: Kind = 1 << 3;
/// The first ended before the second began, in the same process.
pub(super) const PROCESS: Kind = 1 << 4;
/// The first ended before the second began.
pub(super) const REALTIME: Kind = 1 << 5;

/// Both wrote a key and no transaction read either value, so that one of them overwrote the other; the cycle exists in both cases.
pub(super) const EITHER: Kind = 1 << 6;
/// Continues the [`RW`] edges that lead to an auxiliary node: the second overwrote what those transactions read.
pub(super) const FAN: Kind = 1 << 7;

/// An edge, before the graph is built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Edge {
    pub from: u32,
    pub to: u32,
    pub kind: Kind,
}

/// A graph whose first nodes are transactions. The others are auxiliary, and replace the edges between all pairs of two
/// sets: the transactions that ended before a moment and those that began after it, or the readers of a version and the
/// writers of later ones.
pub(super) struct Graph {
    /// Where the edges of each node begin.
    offsets: Vec<u32>,
    targets: Vec<u32>,
    kinds: Vec<Kind>,
    /// The number of nodes that are transactions.
    pub transactions: u32,
    /// Nodes whose numbers differ by this are forms of the same one.
    pub period: u32,
}

impl Graph {
    /// The graph with these edges.
    pub fn new(transactions: u32, nodes: u32, edges: &[Edge]) -> Graph {
        let mut offsets = vec![0; nodes as usize + 2];
        for edge in edges {
            offsets[edge.from as usize + 2] += 1;
        }
        for node in 2..offsets.len() {
            offsets[node] += offsets[node - 1];
        }
        let (mut targets, mut kinds) = (vec![0; edges.len()], vec![0; edges.len()]);
        for edge in edges {
            let at = &mut offsets[edge.from as usize + 1];
            targets[*at as usize] = edge.to;
            kinds[*at as usize] = edge.kind;
            *at += 1;
        }
        offsets.pop();
        Graph { offsets, targets, kinds, transactions, period: nodes.max(1) }
    }

    /// The number of nodes.
    pub fn nodes(&self) -> u32 {
        self.offsets.len() as u32 - 1
    }

    /// Whether a node is a transaction.
    pub fn is_transaction(&self, node: u32) -> bool {
        node % self.period < self.transactions
    }

    /// The edges of these kinds that leave a node: the node they lead to, and their kind.
    pub fn edges(&self, node: u32, mask: Kind) -> impl Iterator<Item = (u32, Kind)> + '_ {
        let range = self.offsets[node as usize] as usize..self.offsets[node as usize + 1] as usize;
        let edges = self.targets[range.clone()].iter().copied().zip(self.kinds[range].iter().copied());
        edges.filter(move |(_, kind)| kind & mask != 0)
    }

    /// The transactions that overwrote what this one read.
    pub fn overwriters(&self, node: u32) -> impl Iterator<Item = u32> + '_ {
        self.edges(node, RW).flat_map(|(to, _)| {
            let direct = self.is_transaction(to).then_some(to);
            direct
                .into_iter()
                .chain(direct.is_none().then(|| self.edges(to, FAN)).into_iter().flatten().map(|(to, _)| to))
        })
    }

    /// The number of nodes and edges.
    pub fn size(&self) -> usize {
        self.offsets.len() + self.targets.len()
    }

    /// All edges of these kinds.
    pub fn all_edges(&self, mask: Kind) -> impl Iterator<Item = Edge> + '_ {
        (0..self.nodes())
            .flat_map(move |from| self.edges(from, mask).map(move |(to, kind)| Edge { from, to, kind }))
    }

    /// The edges of a kind that lie on a cycle of edges in `mask`.
    pub fn on_cycles(&self, kind: Kind, mask: Kind) -> Vec<Edge> {
        let mut component = vec![None; self.nodes() as usize];
        for (number, members) in (0u32..).zip(self.components(mask)) {
            members.iter().for_each(|node| component[*node as usize] = Some(number));
        }
        let of = |node: u32| component[node as usize];
        self.all_edges(kind).filter(|edge| of(edge.from).is_some() && of(edge.from) == of(edge.to)).collect()
    }

    /// The graph whose cycles are those of this one without two overwritten reads in succession. Each node has a second
    /// form, which is reached by an overwritten read and left by the edges of `others` only.
    pub fn doubled(&self, others: Kind) -> Graph {
        let nodes = self.nodes();
        let mut edges = Vec::new();
        for Edge { from, to, kind } in self.all_edges(others | RW | FAN) {
            match kind {
                RW => edges.push(Edge { from, to: to + nodes, kind }),
                FAN => edges.push(Edge { from: from + nodes, to: to + nodes, kind }),
                _ => edges.extend([from, from + nodes].map(|from| Edge { from, to, kind })),
            }
        }
        Graph { period: nodes, ..Graph::new(self.transactions, 2 * nodes, &edges) }
    }

    /// The strongly connected components with more than one node, of the graph with these kinds of edges (Tarjan 1972).
    pub fn components(&self, mask: Kind) -> Vec<Vec<u32>> {
        const NEW: u32 = u32::MAX;
        /// The node belongs to a component that is complete.
        const COMPLETE: u32 = u32::MAX - 1;
        let mut low = vec![NEW; self.nodes() as usize];
        let (mut path, mut open, mut found) = (Vec::<(u32, u32)>::new(), Vec::new(), Vec::new());
        let (mut next, mut numbers) = (0, Vec::new());
        for root in 0..self.nodes() {
            if low[root as usize] != NEW {
                continue;
            }
            // Each entry is a node and the position of its next edge; `numbers` has the order in which nodes were entered.
            numbers.push(next);
            path.push((root, self.offsets[root as usize]));
            low[root as usize] = next;
            open.push(root);
            next += 1;
            while let Some((node, at)) = path.last_mut() {
                let node = *node;
                if *at < self.offsets[node as usize + 1] {
                    let edge = *at as usize;
                    *at += 1;
                    if self.kinds[edge] & mask == 0 {
                        continue;
                    }
                    let to = self.targets[edge];
                    match low[to as usize] {
                        COMPLETE => {}
                        NEW => {
                            low[to as usize] = next;
                            open.push(to);
                            numbers.push(next);
                            path.push((to, self.offsets[to as usize]));
                            next += 1;
                        }
                        seen => low[node as usize] = low[node as usize].min(seen),
                    }
                    continue;
                }
                path.pop();
                let (own, number) = (low[node as usize], numbers.pop().expect("one for each entry"));
                if let Some((parent, _)) = path.last() {
                    low[*parent as usize] = low[*parent as usize].min(own);
                }
                if own == number {
                    let begin = open.iter().rposition(|other| *other == node).expect("it is open");
                    open[begin..].iter().for_each(|member| low[*member as usize] = COMPLETE);
                    if open.len() - begin > 1 {
                        found.push(open[begin..].to_vec());
                    }
                    open.truncate(begin);
                }
            }
        }
        found
    }

    /// The part of the graph with these nodes. A node has the number of its position in `members`, which must list
    /// transactions first.
    pub fn part(&self, members: &[u32]) -> Graph {
        let mut numbers = FxHashMap::default();
        numbers.extend(members.iter().zip(0u32..).map(|(node, number)| (*node, number)));
        let mut edges = Vec::new();
        for (node, from) in members.iter().zip(0..) {
            let within = |(to, kind)| Some(Edge { from, to: *numbers.get(&to)?, kind });
            edges.extend(self.edges(*node, Kind::MAX).filter_map(within));
        }
        let transactions = members.iter().filter(|node| **node < self.transactions).count() as u32;
        Graph::new(transactions, members.len() as u32, &edges)
    }
}
