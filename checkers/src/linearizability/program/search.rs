//! The search of Wing and Gong (1993) with the memory of Lowe (2017, section 3), in a form that can wait for the model.
//!
//! A round trip to the model costs as much as hundreds of configurations. So this search never asks. It says which steps
//! it wants and returns, and the steps of many keys are then asked together. The other searches keep their place in the
//! call stack, and cannot do that.
//!
//! As in `step_function::backtracking`, an operation that fits a state without changing it is *explained*: it may pass
//! its return, or still take effect in a later state. So reads do not branch.

use super::session::Session;
use super::timeline::{Slots, Timeline};
use rustc_hash::{FxHashMap, FxHashSet};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// For the sparing strategy, using an indeterminate operation is as bad as going back by so many returns.
const USE_COST: i64 = 3;
/// Indeterminate operations are tried in chunks of this size, the latest first.
const CHUNK: usize = 8;
/// For so many configurations since the last progress, one more may wait for the model at the same time.
const WASTED_PER_WAITING: u64 = 8;
const WAITING_MAX: u64 = 256;
/// The end of a list of nodes.
const NONE: u32 = u32::MAX;

/// What a search assumes about indeterminate operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Strategy {
    /// They take effect only where they are needed. Other operations are tried in the order of their returns.
    Sparing,
    /// All operations take effect as early as they can, as in Porcupine.
    Eager,
    /// They may take effect any number of times. This can only refute, but need not tell their subsets apart.
    Repeating,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Linearizable,
    /// No order survives the farthest return.
    Refuted,
    /// It wants steps, or has used up its turn.
    Unfinished,
}

/// A partial linearization, just before a return that it cannot pass without a choice.
#[derive(Clone, Copy)]
struct Node {
    /// The open operations that have changed the state.
    applied: Slots,
    explained: Slots,
    /// An index into the timeline's returns.
    next_return: u32,
    state: u32,
    /// Where its set of used indeterminate operations begins in [`Search::used`].
    used: u32,
    used_count: u32,
    parent: u32,
    /// The task that led here from the parent, or [`NONE`].
    task: u32,
    /// The previous node with the same return, state and applied operations.
    rival: u32,
}

/// An untried way to go on from a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Choice {
    Begin {
        state: u32,
    },
    /// The operation that returns is explained.
    Pass,
    Apply {
        task: u32,
        state: u32,
    },
    /// The same for an index into the indeterminate operations.
    Use {
        indeterminate: u32,
        state: u32,
    },
    /// Find out what this chunk of the indeterminate operations can do.
    Consider {
        chunk: u32,
    },
}

/// The greatest is tried first. Of equal priorities that is the newest, which makes the search depth first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Branch {
    priority: i64,
    number: u64,
    from: u32,
    choice: Choice,
}

/// What became of a branch.
enum Tried {
    Done,
    Waits,
    ReachedEnd,
}

pub(super) struct Search {
    pub strategy: Strategy,
    nodes: Vec<Node>,
    /// The latest node for each return, state and set of applied operations.
    latest: FxHashMap<(u32, u32, Slots), u32>,
    /// Bit sets of `words` words each. The first is empty.
    used: Vec<u64>,
    words: usize,
    branches: BinaryHeap<Branch>,
    branch_count: u64,
    /// The first node that reached the farthest return.
    farthest: usize,
    /// The node that has passed the last return.
    end: Option<Node>,
    /// The branches that were tried, in all and before that node.
    pub work: u64,
    work_until_farthest: u64,
}

impl Search {
    pub fn new(strategy: Strategy, timeline: &Timeline, initial: &[u32]) -> Search {
        let words =
            if strategy == Strategy::Repeating { 0 } else { timeline.indeterminate.len().div_ceil(64) };
        let mut search = Search {
            strategy,
            nodes: Vec::new(),
            latest: FxHashMap::default(),
            used: vec![0; words],
            words,
            branches: BinaryHeap::new(),
            branch_count: 0,
            farthest: 0,
            end: None,
            work: 0,
            work_until_farthest: 0,
        };
        for &state in initial.iter().rev() {
            search.push(0, NONE, Choice::Begin { state });
        }
        search
    }

    /// Tries up to `turn` branches, with the steps that are known.
    pub fn advance(&mut self, timeline: &Timeline, session: &mut Session<'_>, turn: u64) -> Progress {
        let end = self.work + turn;
        let mut waiting = Vec::new();
        // A search that makes progress needs only its best branch. One that is stuck will try many anyway.
        while self.work < end && waiting.len() as u64 <= (self.wasted() / WASTED_PER_WAITING).min(WAITING_MAX)
        {
            let Some(branch) = self.branches.pop() else { break };
            match self.try_branch(branch, timeline, session) {
                Tried::Done => self.work += 1,
                Tried::Waits => waiting.push(branch),
                Tried::ReachedEnd => return Progress::Linearizable,
            }
        }
        self.branches.extend(waiting);
        if self.branches.is_empty() { Progress::Refuted } else { Progress::Unfinished }
    }

    /// The branches that were tried since it last came farther.
    pub fn wasted(&self) -> u64 {
        self.work - self.work_until_farthest
    }

    /// The first return that it has not passed.
    pub fn farthest_return(&self) -> usize {
        self.nodes.get(self.farthest).map_or(0, |node| node.next_return as usize)
    }

    /// The tasks that change the state on a way to that return, and the states before, between and after them.
    pub fn longest_order(&self) -> (Vec<u32>, Vec<u32>) {
        let path = self.path_to(self.nodes.get(self.farthest));
        let changes = || path.iter().filter(|node| node.task != NONE);
        let states = path.first().into_iter().chain(changes()).map(|node| node.state);
        (changes().map(|node| node.task).collect(), states.collect())
    }

    /// The states of the linearization that it has found, each with the first return that it had not passed then.
    pub fn linearization(&self) -> Vec<(usize, u32)> {
        self.path_to(self.end.as_ref()).iter().map(|node| (node.next_return as usize, node.state)).collect()
    }

    /// The tasks that change the state in that linearization, and its last state.
    pub fn ending(&self) -> (Vec<u32>, u32) {
        let path = self.path_to(self.end.as_ref());
        let updates = path.iter().map(|node| node.task).filter(|task| *task != NONE).collect();
        (updates, path.last().map_or(0, |node| node.state))
    }

    fn path_to<'n>(&'n self, last: Option<&'n Node>) -> Vec<&'n Node> {
        let mut path = Vec::from_iter(std::iter::successors(last, |it| self.nodes.get(it.parent as usize)));
        path.reverse();
        path
    }

    /// The states that it has reached.
    pub fn states(&self) -> FxHashSet<u32> {
        self.nodes.iter().map(|node| node.state).collect()
    }

    /// Each change of state that it has made: the state before, and the task.
    pub fn changes(&self) -> impl DoubleEndedIterator<Item = (u32, u32)> {
        let changed = self.nodes.iter().filter(|node| node.task != NONE);
        changed.map(|node| (self.nodes[node.parent as usize].state, node.task))
    }

    /// The memory that it holds, with room to grow.
    pub fn bytes(&self) -> usize {
        let nodes = self.nodes.len() * (size_of::<Node>() + size_of::<((u32, u32, Slots), u32)>());
        2 * (nodes + size_of_val(&self.used[..]) + self.branches.len() * size_of::<Branch>())
    }

    fn try_branch(&mut self, branch: Branch, timeline: &Timeline, session: &mut Session<'_>) -> Tried {
        let mut node = match self.nodes.get(branch.from as usize) {
            Some(parent) => Node { parent: branch.from, task: NONE, ..*parent },
            None => Node::FIRST,
        };
        let mut newly_used = None;
        match branch.choice {
            Choice::Consider { chunk } => return self.consider(branch.from, chunk, timeline, session),
            Choice::Begin { state } => node.state = state,
            Choice::Pass => node.pass(timeline),
            Choice::Apply { task, state } => {
                node.applied |= timeline.task(task).slot;
                node.explained &= !node.applied;
                node.state = state;
                node.task = task;
            }
            Choice::Use { indeterminate, state } => {
                newly_used = Some(indeterminate as usize);
                node.used_count += 1;
                node.state = state;
                node.task = timeline.indeterminate[indeterminate as usize];
            }
        }
        let next_return = loop {
            let Some(next) = timeline.returns.get(node.next_return as usize) else {
                self.end = Some(node);
                return Tried::ReachedEnd;
            };
            if node.applied & timeline.task(next.task).slot == 0 {
                break next;
            }
            node.pass(timeline);
        };

        let mut is_known = true;
        for task in timeline.open(next_return).iter().map(|task| timeline.task(*task)) {
            if node.applied & task.slot == 0 {
                match session.want((node.state, task.operation), self.is_speculative()) {
                    Some(next) if next.states().contains(&node.state) => node.explained |= task.slot,
                    Some(next) if task.only_observes && !next.states().is_empty() => {
                        node.explained |= task.slot
                    }
                    Some(_) => {}
                    None => is_known = false,
                }
            }
        }
        if !is_known {
            return Tried::Waits;
        }
        if self.add(node, newly_used) {
            self.branch_from_last(timeline, session);
        }
        Tried::Done
    }

    /// Keeps a node, unless an earlier one has explained as much and used no more. Returns whether it is kept.
    fn add(&mut self, mut node: Node, newly_used: Option<usize>) -> bool {
        let used_before = self.used.len();
        if let Some(bit) = newly_used
            && self.words > 0
        {
            self.used.extend_from_within(node.used as usize..node.used as usize + self.words);
            self.used[used_before + bit / 64] |= 1 << (bit % 64);
            node.used = used_before as u32;
        }
        let latest = self.latest.entry((node.next_return, node.state, node.applied)).or_insert(NONE);
        let used = |node: &Node| &self.used[node.used as usize..][..self.words];
        let covers = |rival: &Node| {
            let has_used_no_more =
                used(rival).iter().zip(used(&node)).all(|(theirs, own)| theirs & !own == 0);
            node.explained & !rival.explained == 0 && has_used_no_more
        };
        let numbered = |number: u32| self.nodes.get(number as usize);
        if std::iter::successors(numbered(*latest), |rival| numbered(rival.rival)).any(covers) {
            self.used.truncate(used_before);
            return false;
        }
        node.rival = std::mem::replace(latest, self.nodes.len() as u32);
        if node.next_return as usize > self.farthest_return() {
            self.farthest = self.nodes.len();
            self.work_until_farthest = self.work;
        }
        self.nodes.push(node);
        true
    }

    /// Adds the branches of the last node, the best one last.
    fn branch_from_last(&mut self, timeline: &Timeline, session: &Session<'_>) {
        let from = self.nodes.len() as u32 - 1;
        let node = self.nodes[from as usize];
        let priority = self.priority(&node);
        let next_return = &timeline.returns[node.next_return as usize];

        let mut changes = Vec::new();
        for &task in timeline.open(next_return).iter().rev() {
            let next = session.known((node.state, timeline.task(task).operation));
            let is_applied = node.applied & timeline.task(task).slot != 0;
            if let Some(next) = next
                && !is_applied
                && !timeline.task(task).only_observes
            {
                changes.extend(
                    next.states().iter().filter(|state| **state != node.state).map(|state| (task, *state)),
                );
            }
        }
        if self.strategy != Strategy::Eager {
            changes.sort_by_key(|(task, _)| Reverse(timeline.task(*task).done));
        }
        for (task, state) in changes {
            self.push(priority, from, Choice::Apply { task, state });
        }
        if next_return.indeterminate > 0 {
            self.push(priority - self.use_cost(), from, Choice::Consider { chunk: 0 });
        }
        if node.explained & timeline.task(next_return.task).slot != 0 {
            self.push(priority + 1, from, Choice::Pass);
        }
    }

    /// Adds a branch for each indeterminate operation of the chunk that changes the node's state.
    fn consider(&mut self, from: u32, chunk: u32, timeline: &Timeline, session: &mut Session<'_>) -> Tried {
        let node = self.nodes[from as usize];
        let used = &self.used[node.used as usize..][..self.words];
        let is_used = |at: usize| used.get(at / 64).is_some_and(|word| word >> (at % 64) & 1 == 1);
        let task = |at: usize| timeline.task(timeline.indeterminate[at]);
        // Of equal operations, the earliest unused one stands for all.
        let is_next = |at: &usize| !is_used(*at) && task(*at).twin.is_none_or(|twin| is_used(twin as usize));
        let called = 0..timeline.returns[node.next_return as usize].indeterminate;
        let mut candidates = called.rev().filter(is_next).skip(chunk as usize * CHUNK);

        let mut choices = Vec::new();
        let mut is_known = true;
        for at in candidates.by_ref().take(CHUNK) {
            let next = session.want((node.state, task(at).operation), self.is_speculative());
            is_known &= next.is_some();
            let changed = next.iter().flat_map(|next| next.states()).filter(|state| **state != node.state);
            choices.extend(changed.map(|state| Choice::Use { indeterminate: at as u32, state: *state }));
        }
        if !is_known {
            return Tried::Waits;
        }
        let has_more = candidates.next().is_some();
        let priority = self.priority(&node) - self.use_cost();
        if has_more {
            let delay = if self.strategy == Strategy::Eager { 0 } else { i64::from(chunk) + 1 };
            self.push(priority - delay, from, Choice::Consider { chunk: chunk + 1 });
        }
        // The eager strategy begins with the earliest operation, and the others with the latest.
        if self.strategy != Strategy::Eager {
            choices.reverse();
        }
        choices.into_iter().for_each(|choice| self.push(priority, from, choice));
        Tried::Done
    }

    /// Whether it reaches states that no order of the operations has. A model may rightly fail in those.
    pub fn is_speculative(&self) -> bool {
        self.strategy == Strategy::Repeating
    }

    fn use_cost(&self) -> i64 {
        if self.strategy == Strategy::Eager { 0 } else { USE_COST }
    }

    fn priority(&self, node: &Node) -> i64 {
        i64::from(node.next_return) - self.use_cost() * i64::from(node.used_count)
    }

    fn push(&mut self, priority: i64, from: u32, choice: Choice) {
        self.branches.push(Branch { priority, number: self.branch_count, from, choice });
        self.branch_count += 1;
    }
}

impl Node {
    const FIRST: Node = Node {
        applied: 0,
        explained: 0,
        next_return: 0,
        state: 0,
        used: 0,
        used_count: 0,
        parent: NONE,
        task: NONE,
        rival: NONE,
    };

    /// Goes past the next return, which frees the slot of its operation.
    fn pass(&mut self, timeline: &Timeline) {
        let slot = timeline.task(timeline.returns[self.next_return as usize].task).slot;
        self.applied &= !slot;
        self.explained &= !slot;
        self.next_return += 1;
    }
}
