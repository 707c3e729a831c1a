//! A graph without cycles that keeps a topological order while edges come and go.

use super::work::Work;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The other end of an edge, and the edge's label.
pub(in crate::transactions) type Link<L> = (u32, L);

pub(in crate::transactions) struct Dag<L> {
    /// The successors and the predecessors of each node.
    links: [Vec<Vec<Link<L>>>; 2],
    /// The nodes in an order that respects all edges.
    pub order: Vec<u32>,
    /// The position of each node in `order`.
    pub position: Vec<u32>,
    /// For each node the last search that reached it.
    marks: Vec<u64>,
    searches: u64,
    /// For each node that `path` reached: the cost, and the edge that led there.
    reached: Vec<Option<(u64, Link<L>)>>,
}

impl<L: Copy + PartialEq> Dag<L> {
    /// The graph with these edges, ordered by the `ranks` of its nodes as far as the edges allow. The error is a cycle.
    pub fn new(ranks: &[u32], edges: &[(u32, u32, L)], work: &Work) -> Result<Dag<L>, Vec<Link<L>>> {
        let count = ranks.len();
        let mut dag = Dag {
            links: [vec![Vec::new(); count], vec![Vec::new(); count]],
            order: Vec::with_capacity(count),
            position: vec![u32::MAX; count],
            marks: vec![0; count],
            searches: 0,
            reached: vec![None; count],
        };
        edges.iter().for_each(|(from, to, label)| dag.link(*from, *to, *label));
        let mut before: Vec<usize> = dag.links[1].iter().map(Vec::len).collect();
        let ranked = |node: u32| Reverse((ranks[node as usize], node));
        let mut free: BinaryHeap<_> =
            (0..count as u32).filter(|node| before[*node as usize] == 0).map(ranked).collect();
        while let Some(Reverse((_, node))) = free.pop() {
            dag.position[node as usize] = dag.order.len() as u32;
            dag.order.push(node);
            for (to, _) in &dag.links[0][node as usize] {
                before[*to as usize] -= 1;
                if before[*to as usize] == 0 {
                    free.push(ranked(*to));
                }
            }
        }
        let Some(mut node) = (0..count as u32).find(|node| before[*node as usize] > 0) else {
            return Ok(dag);
        };
        // Each node that is left has such a predecessor, so walking backwards leads into a cycle.
        let mut is_visited = vec![false; count];
        loop {
            let is_left = |(from, _): &&Link<L>| before[*from as usize] > 0;
            let (from, label) = *dag.predecessors(node).iter().find(is_left).expect("it is not free");
            if std::mem::replace(&mut is_visited[node as usize], true) {
                let mut cycle = dag.path(node, from, |_| Some(1), work).expect("both are on a cycle");
                cycle.push((node, label));
                return Err(cycle);
            }
            node = from;
        }
    }

    pub fn predecessors(&self, node: u32) -> &[Link<L>] {
        &self.links[1][node as usize]
    }

    pub fn is_before(&self, one: u32, other: u32) -> bool {
        self.position[one as usize] < self.position[other as usize]
    }

    fn link(&mut self, from: u32, to: u32, label: L) {
        self.links[0][from as usize].push((to, label));
        self.links[1][to as usize].push((from, label));
    }

    /// Adds an edge, unless it closes a cycle.
    pub fn insert(&mut self, from: u32, to: u32, label: L, work: &Work) -> bool {
        let fits = self.is_before(from, to) || (from != to && self.reorder(from, to, work));
        if fits {
            self.link(from, to, label);
        }
        fits
    }

    /// Removes an edge, if it is there.
    pub fn remove(&mut self, from: u32, to: u32, label: L) {
        for (links, node, other) in [(0, from, to), (1, to, from)] {
            let links = &mut self.links[links][node as usize];
            if let Some(at) = links.iter().rposition(|link| *link == (other, label)) {
                links.swap_remove(at);
            }
        }
    }

    /// Moves `to` and its descendants behind `from`, or `from` and its ancestors in front of `to`: whichever are fewer,
    /// so that the order changes little. The result is false if `to` leads to `from`.
    fn reorder(&mut self, from: u32, to: u32, work: &Work) -> bool {
        let (low, high) = (self.position[to as usize], self.position[from as usize]);
        self.searches += 2;
        let marks = [self.searches, self.searches + 1];
        (self.marks[to as usize], self.marks[from as usize]) = (marks[0], marks[1]);
        let (mut open, mut side) = ([vec![to], vec![from]], 0);
        while let Some(node) = open[side].pop() {
            let links = &self.links[side][node as usize];
            work.add(1 + links.len());
            for (next, _) in
                links.iter().filter(|(next, _)| (low..=high).contains(&self.position[*next as usize]))
            {
                match std::mem::replace(&mut self.marks[*next as usize], marks[side]) {
                    mark if mark == marks[1 - side] => return false,
                    mark if mark != marks[side] => open[side].push(*next),
                    _ => {}
                }
            }
            if !open[side].is_empty() {
                side = 1 - side;
            }
        }
        let region = &mut self.order[low as usize..=high as usize];
        work.add(region.len());
        let is_early = |node: &u32| (self.marks[*node as usize] == marks[side]) == (side == 1);
        let (early, late): (Vec<u32>, Vec<u32>) = region.iter().copied().partition(is_early);
        for ((slot, node), at) in region.iter_mut().zip(early.into_iter().chain(late)).zip(low..) {
            (*slot, self.position[node as usize]) = (node, at);
        }
        true
    }

    /// The cheapest path: each edge with the node that it leads to. An edge without a cost is not used.
    pub fn path(
        &mut self,
        from: u32,
        to: u32,
        cost: impl Fn(L) -> Option<u64>,
        work: &Work,
    ) -> Option<Vec<Link<L>>> {
        self.searches += 2;
        let mut next = BinaryHeap::from([Reverse((0, from))]);
        while let Some(Reverse((sum, node))) = next.pop() {
            if node == to {
                let (mut path, mut node) = (Vec::new(), to);
                while node != from {
                    let (_, (before, label)) = self.reached[node as usize]?;
                    path.push((node, label));
                    node = before;
                }
                return Some(path);
            }
            if node != from && self.reached[node as usize].is_some_and(|(least, _)| least < sum) {
                continue;
            }
            work.add(4 + self.links[0][node as usize].len());
            for &(successor, label) in &self.links[0][node as usize] {
                let at = successor as usize;
                let is_within = self.position[at] <= self.position[to as usize] && successor != from;
                let Some(sum) = is_within.then(|| cost(label)).flatten().map(|cost| sum + cost) else {
                    continue;
                };
                if self.marks[at] != self.searches || self.reached[at].is_some_and(|(least, _)| sum < least) {
                    (self.marks[at], self.reached[at]) = (self.searches, Some((sum, (node, label))));
                    next.push(Reverse((sum, successor)));
                }
            }
        }
        None
    }
}

/// Which nodes lead to which others, for pairs that are near each other in the order.
pub(super) struct Reachability {
    /// The positions at the time of its creation.
    pub position: Vec<u32>,
    /// For each position `words` words with its ancestors: those in its own block of 64 positions, then in earlier ones.
    rows: Vec<u64>,
    words: usize,
}

impl Reachability {
    pub fn of<L: Copy + PartialEq>(dag: &Dag<L>, words: usize, work: &Work) -> Reachability {
        let mut rows = vec![0u64; dag.order.len() * words];
        for (at, node) in dag.order.iter().enumerate() {
            let (earlier, row) = rows[..(at + 1) * words].split_at_mut(at * words);
            row[0] = 1 << (at % 64);
            work.add((1 + dag.predecessors(*node).len()) * (1 + words / 16));
            for (from, _) in dag.predecessors(*node) {
                let from = dag.position[*from as usize] as usize;
                let shared = row.iter_mut().skip(at / 64 - from / 64);
                shared.zip(&earlier[from * words..]).for_each(|(own, other)| *own |= other);
            }
        }
        Reachability { position: dag.position.clone(), rows, words }
    }

    /// Whether one node is the other or leads to it. `None` if they are too far apart to tell.
    pub fn leads(&self, from: u32, to: u32) -> Option<bool> {
        let [from, to] = [from, to].map(|node| self.position[node as usize] as usize);
        let Some(word) = (to / 64).checked_sub(from / 64) else { return Some(false) };
        (word < self.words).then(|| self.rows[to * self.words + word] >> (from % 64) & 1 == 1)
    }
}
