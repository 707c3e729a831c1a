//! The abstract states in which a cluster has been, from the traces of its nodes, line by line.
//!
//! An abstract state contains what protocols base decisions on, and only relative to the other nodes: the
//! role of each node, and the rank of its term among all terms, of its log among all logs (by last term, then
//! last index), and of its commit index among all commit indices. The identity of nodes is left out. A state
//! is therefore the same for any names of nodes, any number of past terms and any length of logs. There are
//! few enough states that a campaign can run out of new ones, and a schedule that reaches a new state has
//! tested new behaviour.
//!
//! Not included: whether a node is down or paused, because a trace does not show it. Such a node keeps its
//! last known state.

use elenchus_core::random::Seed;
use elenchus_core::trace::{Line, Node, Role, name};
use rustc_hash::FxHashMap;

/// Collects the abstract states. See the module.
#[derive(Debug, Default)]
pub struct States {
    names: Vec<Node>,
    nodes: Vec<NodeState>,
    /// The hash of each state, by a second one that needs no sorting. A collision undercounts the states,
    /// on which no verdict depends.
    seen: FxHashMap<u64, u64>,
    /// The terms, logs and commit indices of all nodes.
    ranks: [Ranks; 3],
    /// For the last digits of a node's number, the position of the last such node in `names`.
    guesses: [usize; 16],
}

/// The state of one node.
#[derive(Clone, Debug, Default)]
struct NodeState {
    role: Option<Role>,
    term: u64,
    commit: u64,
    log: Log,
}

/// The terms of a log, as runs of entries with the same term: first index and term of each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Log {
    runs: Vec<(u64, u64)>,
    last: u64,
}

impl Log {
    fn push(&mut self, index: u64, term: u64) {
        if self.runs.last().is_none_or(|(_, last)| *last != term) {
            self.runs.push((index, term));
        }
        self.last = index;
    }

    fn truncate(&mut self, index: u64) {
        let kept = self.runs.partition_point(|(first, _)| *first < index);
        self.runs.truncate(kept);
        self.last = index.saturating_sub(1);
    }

    /// The value by which protocols compare logs: the term of the last entry, then its index.
    fn order(&self) -> (u64, u64) {
        (self.runs.last().map_or(0, |(_, term)| *term), self.last)
    }
}

impl NodeState {
    fn update(&mut self, line: &Line) {
        match &*line.name {
            name::INIT_STATE | name::INSTALL_SNAPSHOT => {
                let base = line.base.map_or((0, 0), |base| (base.index, base.term));
                self.log = Log::default();
                self.log.push(base.0, base.1);
                self.append(base.0 + 1, line);
            }
            name::APPEND => {
                if let Some(first) = line.first {
                    self.log.truncate(first);
                    self.append(first, line);
                }
            }
            _ => self.log.last = line.log.unwrap_or(self.log.last),
        }
        self.role = line.role.or(self.role);
        self.term = line.term.unwrap_or(self.term);
        self.commit = line.commit.unwrap_or(self.commit);
    }

    fn append(&mut self, first: u64, line: &Line) {
        for (index, entry) in (first..).zip(&line.entries) {
            self.log.push(index, entry.term);
        }
    }

    fn comparable(&self) -> (Option<Role>, u64, u64, (u64, u64)) {
        (self.role, self.term, self.commit, self.log.order())
    }
}

/// The effect of a line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Change {
    /// The cluster has reached a new state.
    pub is_new: bool,
    /// The role of the node has changed.
    pub turned: bool,
}

impl States {
    /// An empty collection.
    pub fn new() -> States {
        States::default()
    }

    /// Processes the next line.
    pub fn observe(&mut self, line: &Line) -> Change {
        let place =
            if let Node::Number(number) = line.node { number as usize % self.guesses.len() } else { 0 };
        if self.names.get(self.guesses[place]) != Some(&line.node) {
            self.guesses[place] = self.position(&line.node);
        }
        let number = self.guesses[place];
        let nodes = &mut self.nodes;
        let before = nodes[number].comparable();
        nodes[number].update(line);
        let after = nodes[number].comparable();
        if before == after {
            return Change::default();
        }
        let (_, term, commit, (last_term, last)) = after;
        let values = [term.into(), u128::from(last_term) << 64 | u128::from(last), commit.into()];
        self.ranks.iter_mut().zip(values).for_each(|(ranks, value)| ranks.set(number, value));
        let sum = self.packed().map(|node| Seed(0).nth(node).0).fold(0, u64::wrapping_add);
        let is_new = !self.seen.contains_key(&sum);
        if is_new {
            self.seen.insert(sum, self.state());
        }
        Change { is_new, turned: before.0 != after.0 }
    }

    /// The position of a node, which is added if it is new.
    #[cold]
    fn position(&mut self, node: &Node) -> usize {
        self.names.iter().position(|name| name == node).unwrap_or_else(|| {
            self.names.push(node.clone());
            self.nodes.push(NodeState::default());
            self.ranks.iter_mut().for_each(Ranks::push);
            self.nodes.len() - 1
        })
    }

    /// The hashes of all states, in ascending order.
    pub fn finish(self) -> Vec<u64> {
        let mut all: Vec<u64> = self.seen.into_values().collect();
        all.sort_unstable();
        all
    }

    /// The role and the ranks of each node.
    fn packed(&self) -> impl Iterator<Item = u64> {
        self.nodes.iter().enumerate().map(|(number, node)| {
            let role = node.role.map_or(0, |role| role as u64 + 1);
            self.ranks.iter().fold(role, |packed, ranks| packed << 16 | ranks.0[number].1)
        })
    }

    #[cold]
    fn state(&self) -> u64 {
        let mut nodes: Vec<u64> = self.packed().collect();
        nodes.sort_unstable();
        nodes.into_iter().fold(Seed(0), Seed::nth).0
    }
}

/// A value of each node, with the number of different values below it.
#[derive(Debug, Default)]
struct Ranks(Vec<(u128, u64)>);

impl Ranks {
    /// Adds a node with the value 0.
    fn push(&mut self) {
        self.0.push(self.0.first().copied().unwrap_or_default());
        self.set(self.0.len() - 1, 0);
    }

    fn set(&mut self, node: usize, new: u128) {
        let old = std::mem::replace(&mut self.0[node].0, new);
        if old == new {
            return;
        }
        let count = |value| self.0.iter().filter(|(other, _)| *other == value).count();
        let (is_gone, is_added) = (count(old) == 0, count(new) == 1);
        let mut own = 0;
        for (value, rank) in &mut self.0 {
            *rank = (*rank + u64::from(is_added & (*value > new)))
                .saturating_sub(u64::from(is_gone & (*value > old)));
            own = own.max(std::hint::select_unpredictable(*value < new, *rank + 1, 0));
        }
        self.0[node].1 = own;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::random::Rng;
    use elenchus_core::trace::{EntryMark, Mark};

    fn line(node: u64, role: Role, term: u64, commit: u64) -> Line {
        Line {
            role: Some(role),
            term: Some(term),
            commit: Some(commit),
            ..Line::new(name::COMMIT, Node::Number(node))
        }
    }

    fn append(node: u64, first: u64, terms: &[u64]) -> Line {
        let entries = terms.iter().map(|&term| EntryMark { term, digest: None }).collect();
        Line { first: Some(first), entries, ..Line::new(name::APPEND, Node::Number(node)) }
    }

    /// Random lines, some of which no cluster would write.
    fn lines(rng: &mut Rng) -> Vec<Line> {
        let roles = [Role::Follower, Role::PreCandidate, Role::Candidate, Role::Leader];
        let one = |rng: &mut Rng| match rng.below(3) {
            0 => append(
                rng.between(1, 5),
                rng.between(1, 6),
                &[rng.below(4), rng.below(4)][..rng.below(3) as usize],
            ),
            _ => line(rng.between(1, 5), *rng.pick(&roles), rng.below(5), rng.below(6)),
        };
        (0..300).map(|_| one(rng)).collect()
    }

    fn states(lines: impl IntoIterator<Item = Line>) -> Vec<u64> {
        let mut states = States::new();
        for line in lines {
            states.observe(&line);
        }
        states.finish()
    }

    #[test]
    fn names_of_nodes_do_not_matter() {
        for seed in 0..50 {
            let lines = lines(&mut Seed(seed).rng());
            let mut names: Vec<Node> = ["n9", "a", "7", "12", "z"].map(Node::named).to_vec();
            Seed(seed).stream("names").rng().shuffle(&mut names);
            let renamed = lines.iter().cloned().map(|line| match line.node {
                Node::Number(number) => Line { node: names[number as usize - 1].clone(), ..line },
                Node::Name(_) => line,
            });
            assert_eq!(states(renamed), states(lines.iter().cloned()), "seed {seed}");
            assert!(states(lines).len() > 50);
        }
    }

    #[test]
    fn terms_and_indices_matter_only_by_their_order() {
        for seed in 0..50 {
            let lines = lines(&mut Seed(seed).rng());
            let stretched = lines.iter().cloned().map(|mut line| {
                line.term = line.term.map(|term| term * 7);
                line.commit = line.commit.map(|commit| commit * 3);
                line.entries.iter_mut().for_each(|entry| entry.term *= 7);
                line
            });
            assert_eq!(states(stretched), states(lines.iter().cloned()), "seed {seed}");
        }
    }

    #[test]
    fn another_order_of_terms_logs_or_commits_is_another_state() {
        let follower = |term, commit| line(1, Role::Follower, term, commit);
        // The follower comes first, so that its log was never the shorter one before.
        let base = || {
            vec![follower(3, 5), append(1, 1, &[1, 3]), line(2, Role::Leader, 3, 5), append(2, 1, &[1, 3])]
        };
        let with = |more: Line| {
            let mut states = States::new();
            for line in base() {
                states.observe(&line);
            }
            states.observe(&more)
        };
        assert_eq!(with(follower(3, 5)), Change::default(), "nothing has changed");
        for more in [follower(4, 5), follower(3, 6), append(1, 2, &[]), append(1, 2, &[2, 2, 2, 2])] {
            assert_eq!(with(more.clone()), Change { is_new: true, turned: false }, "{more}");
        }
        assert_eq!(with(line(1, Role::Candidate, 3, 5)), Change { is_new: true, turned: true });
    }

    #[test]
    fn a_log_is_known_after_a_restart_and_after_a_snapshot() {
        let base = Some(Mark { index: 9, term: 4 });
        let mut node = NodeState::default();
        node.update(&append(1, 1, &[1, 1, 2, 3]));
        assert_eq!(node.log.order(), (3, 4));
        node.update(&append(1, 3, &[]));
        assert_eq!(node.log.order(), (1, 2));
        node.update(&Line { base, ..Line::new(name::INSTALL_SNAPSHOT, Node::Number(1)) });
        assert_eq!(node.log.order(), (4, 9));
        let entries = vec![EntryMark { term: 5, digest: None }];
        node.update(&Line { base, entries, ..Line::new(name::INIT_STATE, Node::Number(1)) });
        assert_eq!(node.log.order(), (5, 10));
    }
}
