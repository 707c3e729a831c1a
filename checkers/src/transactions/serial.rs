//! Looks for a serial execution that explains what transactions read from registers whose versions have no known order.
//!
//! The transactions are executed one after the other. One that writes a register waits until all others have read the
//! present version. That leaves few wrong choices. If the execution cannot go on, the writer of a version that is still to
//! be read was too early: it is taken back with all that followed, and has to wait for the transaction that now waits.

use super::graph::{Edge, Graph, Kind};
use super::registers::OpenKey;
use rustc_hash::FxHashMap;
use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

// This search only proposes an order, which is then checked. If a limit ends it, the level stays undecided.

/// How many nodes may be taken back in all, for each node of the graph.
const UNDONE_PER_NODE: usize = 50;
/// How often the same order of two transactions may be learned, if the opposite was learned in between.
const TRIES: u32 = 8;
/// How often the execution begins anew.
const ROUNDS: u32 = 8;
/// In later rounds, a transaction may be executed so many places earlier or later than the log suggests.
const SHIFT_MAX: u64 = 64;

/// What a transaction does to a register.
#[derive(Clone, Copy, Debug, Default)]
struct Access {
    key: u32,
    /// The version that it read, if it read one.
    read: Option<Option<u32>>,
    /// The version that it wrote.
    written: Option<u32>,
}

/// The place of each transaction in a serial execution that respects the graph. `None`: none was found.
pub(super) fn places(graph: &Graph, mask: Kind, keys: &[OpenKey]) -> Option<Vec<u32>> {
    let mut accesses: FxHashMap<u32, Vec<Access>> = FxHashMap::default();
    let mut readers: Vec<FxHashMap<Option<u32>, u32>> = vec![FxHashMap::default(); keys.len()];
    for (key, open) in (0u32..).zip(keys) {
        let mut own: FxHashMap<u32, Access> = FxHashMap::default();
        for (transaction, version) in open.readers() {
            own.entry(transaction).or_insert(Access { key, ..Access::default() }).read = Some(version);
        }
        for (number, version) in (0u32..).zip(&open.versions) {
            own.entry(version.transaction).or_insert(Access { key, ..Access::default() }).written =
                Some(number);
        }
        for (transaction, access) in own {
            if let Some(version) = access.read {
                *readers[key as usize].entry(version).or_default() += 1;
            }
            accesses.entry(transaction).or_default().push(access);
        }
    }
    let mut before = vec![0u32; graph.nodes() as usize];
    (0..graph.nodes()).for_each(|node| graph.edges(node, mask).for_each(|(to, _)| before[to as usize] += 1));
    (0..ROUNDS).find_map(|round| {
        let mut execution = Execution {
            graph,
            mask,
            accesses: &accesses,
            present: vec![None; keys.len()],
            done: Vec::with_capacity(before.len()),
            places: vec![NOT_EXECUTED; before.len()],
            free: Free { round, transactions: graph.transactions, nodes: BinaryHeap::new() },
            waiting: vec![BTreeSet::new(); keys.len()],
            learned: FxHashMap::default(),
            readers: readers.clone(),
            before: before.clone(),
        };
        (0..graph.nodes())
            .filter(|node| before[*node as usize] == 0)
            .for_each(|node| execution.free.push(node));
        execution.run(keys).then_some(execution.places)
    })
}

/// A key and the version that it had before a write.
type Replaced = (u32, Option<u32>);

/// A node of a circle, with the writer of the version that it waits for to be read.
type Waiting = (u32, Option<u32>);

/// An execution in progress, which can be taken back.
struct Execution<'g> {
    graph: &'g Graph,
    mask: Kind,
    accesses: &'g FxHashMap<u32, Vec<Access>>,
    /// For each key how many transactions still have to read each version.
    readers: Vec<FxHashMap<Option<u32>, u32>>,
    /// For each node how many others have to come first.
    before: Vec<u32>,
    /// The present version of each key.
    present: Vec<Option<u32>>,
    /// The nodes that have been executed, each with the versions that it replaced.
    done: Vec<(u32, Vec<Replaced>)>,
    /// The place of each executed node.
    places: Vec<u32>,
    /// The nodes that may be next.
    free: Free,
    /// For each key the transactions that wait for another version of it.
    waiting: Vec<BTreeSet<u32>>,
    /// What was learned from wrong choices: which transactions have to follow one.
    learned: FxHashMap<u32, Vec<u32>>,
}

/// The nodes that may be next, those of the log's beginning first.
struct Free {
    /// Which attempt this is.
    round: u32,
    /// The nodes from this one on are auxiliary, and must not delay their successors.
    transactions: u32,
    /// Each with its rank.
    nodes: BinaryHeap<Reverse<(u64, u32)>>,
}

impl Free {
    fn push(&mut self, node: u32) {
        let shift = match self.round {
            0 => 0,
            round => scramble(round, node) % SHIFT_MAX,
        };
        let rank = if node < self.transactions { u64::from(node) + shift } else { 0 };
        self.nodes.push(Reverse((rank, node)));
    }

    fn pop(&mut self) -> Option<u32> {
        self.nodes.pop().map(|Reverse((_, node))| node)
    }
}

/// A pseudorandom number. Whether an order is found can depend on it, so it is not taken from a
/// hasher, whose values differ between versions and platforms.
fn scramble(round: u32, node: u32) -> u64 {
    let mix =
        |sum: u64, word: u32| (sum.rotate_left(5) ^ u64::from(word)).wrapping_mul(0x517c_c1b7_2722_0a95);
    let mixed = mix(mix(0, round), node);
    (mixed ^ (mixed >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// What nodes wait for: needed only after a wrong choice.
struct Waits {
    /// The graph with its edges reversed.
    before: Graph,
    /// The transactions that read each version of a key.
    readers: Vec<FxHashMap<Option<u32>, Vec<u32>>>,
    /// What was learned: which transactions one has to follow.
    learned: FxHashMap<u32, Vec<u32>>,
}

impl Waits {
    fn of(graph: &Graph, keys: &[OpenKey]) -> Waits {
        let mut edges = Vec::new();
        for node in 0..graph.nodes() {
            let reversed = |(from, kind)| Edge { from, to: node, kind };
            edges.extend(graph.edges(node, Kind::MAX).map(reversed));
        }
        let readers = |key: &OpenKey| {
            let mut readers: FxHashMap<Option<u32>, Vec<u32>> = FxHashMap::default();
            key.readers().for_each(|(own, version)| readers.entry(version).or_default().push(own));
            readers
        };
        Waits {
            before: Graph::new(graph.transactions, graph.nodes(), &edges),
            readers: keys.iter().map(readers).collect(),
            learned: FxHashMap::default(),
        }
    }
}

const NOT_EXECUTED: u32 = u32::MAX;

impl Execution<'_> {
    /// Executes all nodes. The result is false if that is impossible or takes too many attempts.
    fn run(&mut self, keys: &[OpenKey]) -> bool {
        let mut undone_max = UNDONE_PER_NODE * self.before.len();
        let mut waits: Option<Waits> = None;
        let mut doubts = self.before.len();
        let mut tried: FxHashMap<(u32, u32), u32> = FxHashMap::default();
        loop {
            while let Some(node) = self.free.pop() {
                let is_free = self.before[node as usize] == 0 && self.places[node as usize] == NOT_EXECUTED;
                if is_free {
                    match self.blocked(node) {
                        Some(key) => drop(self.waiting[key as usize].insert(node)),
                        None => self.execute(node),
                    }
                }
            }
            if self.done.len() == self.before.len() {
                return true;
            }
            let waits = waits.get_or_insert_with(|| Waits::of(self.graph, keys));
            let is_executed = |(_, then): &(u32, u32)| self.places[*then as usize] != NOT_EXECUTED;
            let tries = |pair: &(u32, u32)| tried.get(pair).copied().unwrap_or(0);
            let circle = self.circle(keys, waits);
            let conflicts = circle.iter().filter_map(|(node, writer)| Some((*node, (*writer)?)));
            let least = conflicts.filter(is_executed).min_by_key(tries).filter(|pair| tries(pair) < TRIES);
            let Some((first, then)) = least else {
                // Something that was learned is wrong: the circle has no other cause.
                let Some((first, then)) = self.learned_in(&circle, waits).filter(|_| doubts > 0) else {
                    return false;
                };
                doubts -= 1;
                self.learned.entry(first).or_default().retain(|known| *known != then);
                waits.learned.entry(then).or_default().retain(|known| *known != first);
                self.before[then as usize] -= 1;
                self.free.push(then);
                continue;
            };
            *tried.entry((first, then)).or_default() += 1;
            // The opposite may have been learned from another wrong choice.
            for (learned, one, other) in [(&mut self.learned, then, first), (&mut waits.learned, first, then)]
            {
                learned.entry(one).or_default().retain(|known| *known != other);
            }
            self.learned.entry(first).or_default().push(then);
            waits.learned.entry(then).or_default().push(first);
            self.before[then as usize] += 1;
            let undone = self.done.len() - self.places[then as usize] as usize;
            if undone > undone_max {
                return false;
            }
            undone_max -= undone;
            (0..undone).for_each(|_| self.undo());
        }
    }

    /// The key that keeps a transaction from being executed now.
    fn blocked(&self, node: u32) -> Option<u32> {
        let own = self.accesses.get(&node)?;
        let is_blocked = |access: &&Access| {
            let present = self.present[access.key as usize];
            let is_reader = access.read == Some(present);
            let readers = self.readers[access.key as usize].get(&present).copied().unwrap_or(0);
            (access.read.is_some() && !is_reader)
                || (access.written.is_some() && readers > u32::from(is_reader))
        };
        own.iter().find(is_blocked).map(|access| access.key)
    }

    /// A link of a circle that was learned: which transaction has to follow the other.
    fn learned_in(&self, circle: &[Waiting], waits: &Waits) -> Option<(u32, u32)> {
        let next = circle.iter().cycle().skip(1);
        circle
            .iter()
            .zip(next)
            .map(|((node, _), (before, _))| (*before, *node))
            .find(|(before, node)| waits.learned.get(node).is_some_and(|all| all.contains(before)))
    }

    /// A circle of nodes that wait for each other. One that waits until a version is read has the writer of that version
    /// beside it, which was executed too early in one of these cases.
    fn circle(&self, keys: &[OpenKey], waits: &Waits) -> Vec<Waiting> {
        let is_open = |node: &u32| self.places[*node as usize] == NOT_EXECUTED;
        let Some(start) = (0..self.before.len() as u32).find(is_open) else { return Vec::new() };
        let (mut path, mut position) = (Vec::<Waiting>::new(), FxHashMap::<u32, usize>::default());
        let mut node = start;
        while !position.contains_key(&node) {
            position.insert(node, path.len());
            let before = waits.before.edges(node, self.mask).map(|(before, _)| before);
            let learned = waits.learned.get(&node).into_iter().flatten().copied();
            let (next, writer) = match before.chain(learned).find(is_open) {
                Some(before) => (before, None),
                None => {
                    let Some(key) = self.blocked(node) else { return Vec::new() };
                    let own = self.accesses[&node].iter().find(|access| access.key == key);
                    let (present, versions) = (self.present[key as usize], &keys[key as usize].versions);
                    let writer = |version: u32| versions[version as usize].transaction;
                    let read = own.and_then(|own| own.read).filter(|read| *read != present).flatten();
                    match read.map(writer).filter(is_open) {
                        Some(missing) => (missing, None),
                        None => {
                            let readers =
                                waits.readers[key as usize].get(&present).into_iter().flatten().copied();
                            let Some(reader) = readers.filter(|reader| *reader != node).find(is_open) else {
                                return Vec::new();
                            };
                            (reader, present.map(writer))
                        }
                    }
                }
            };
            path.push((node, writer));
            node = next;
        }
        path.split_off(position[&node])
    }

    fn execute(&mut self, node: u32) {
        let mut replaced = Vec::new();
        for access in self.accesses.get(&node).into_iter().flatten() {
            let key = access.key as usize;
            if let Some(left) = access.read.and_then(|version| self.readers[key].get_mut(&version)) {
                *left -= 1;
            }
            if access.written.is_some() {
                replaced.push((access.key, self.present[key]));
                self.present[key] = access.written;
            }
            std::mem::take(&mut self.waiting[key]).into_iter().for_each(|node| self.free.push(node));
        }
        self.places[node as usize] = self.done.len() as u32;
        self.done.push((node, replaced));
        let followers = self.graph.edges(node, self.mask).map(|(to, _)| to);
        for to in followers.chain(self.learned.get(&node).into_iter().flatten().copied()) {
            self.before[to as usize] -= 1;
            if self.before[to as usize] == 0 {
                self.free.push(to);
            }
        }
    }

    /// Takes back the last node.
    fn undo(&mut self) {
        let Some((node, replaced)) = self.done.pop() else { return };
        self.places[node as usize] = NOT_EXECUTED;
        for (key, version) in replaced {
            self.present[key as usize] = version;
        }
        for access in self.accesses.get(&node).into_iter().flatten() {
            if let Some(left) =
                access.read.and_then(|version| self.readers[access.key as usize].get_mut(&version))
            {
                *left += 1;
            }
            let waiting = std::mem::take(&mut self.waiting[access.key as usize]);
            waiting.into_iter().for_each(|node| self.free.push(node));
        }
        let followers = self.graph.edges(node, self.mask).map(|(to, _)| to);
        followers.chain(self.learned.get(&node).into_iter().flatten().copied()).for_each(|to| {
            self.before[to as usize] += 1;
        });
        self.free.push(node);
    }
}
