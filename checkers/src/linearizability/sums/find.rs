//! Looks for a linearization, with as few indeterminate updates as possible.
//!
//! An update takes effect at its return, or in a set just before an observer (Lowe 2017, section 4). The search prefers
//! the nodes that have used the fewest timeouts, since a later observer may need those, and among them the one that has
//! come farthest. It drops the nodes that lag far behind, and compares nodes without their timeouts. So it can miss a
//! linearization, but the model confirms each step of one that it finds. If it gets stuck, it tries again from an
//! ancestor of the farthest node.

use super::Additive;
use super::timeline::{Item, Moment, Slots, Subset, Sums};
use super::timeouts::{Timeouts, Used};
use crate::linearizability::Task;
use rustc_hash::FxHashMap;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

/// For each attempt to pass a return, how far a node may lag behind, in halves of the usual distance. Most wrong choices
/// show within a few returns. A narrow window reaches costly nodes sooner, and a wide one corrects older choices.
const WINDOWS: [usize; 6] = [2, 1, 4, 8, 2, 8];
/// The first attempt that begins at the oldest ancestor, and prefers small timeouts to few. A timeout that was too large
/// can stay hidden for long, as long as some open update can take effect later instead.
const FRUGAL: usize = 4;
/// The number of ancestors that a node has.
const ANCESTORS: usize = 4;
/// How far back an attempt begins at least, in the same unit.
const REWIND: usize = 8;
/// The work without progress after which the first attempt ends. A unit is about one comparison.
const STALL_MAX: usize = 1_000_000;
/// The work for each return of the whole history, on average, after which the search gives up.
const WORK_PER_RETURN: usize = 20_000;
/// The work of making a node.
const NODE_WORK: usize = 40;

/// How many timeouts an extension of a node may use.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reach {
    NoTimeout,
    One,
    Several,
}

/// The beginning of a linearization.
#[derive(Clone)]
struct Node<S> {
    /// The number of the next return.
    at: usize,
    /// The open operations that have taken effect.
    applied: Slots,
    state: S,
    sum: Option<i128>,
    used: Used,
    /// What the timeouts in `used` have cost: 1 each, or their amounts in a frugal attempt.
    cost: usize,
    /// Some of its ancestors, the oldest one first. They have none themselves.
    ancestors: Option<Rc<[Node<S>; ANCESTORS]>>,
}

/// A return that nodes may still be at.
struct Place {
    moment: Moment,
    /// The least cost at which each node has been here.
    visited: FxHashMap<(Slots, Option<i128>), usize>,
}

/// The cost after the next extension, the progress, and a serial number. The least is extended first.
type Priority = (usize, Reverse<usize>, Reverse<u32>, usize);

pub(super) struct Search<'a, 'h, M: Additive> {
    model: &'a M,
    tasks: &'a [Task<'h, M>],
    sums: &'a Sums,
    timeouts: Timeouts,
    moments: Box<dyn Iterator<Item = Moment> + 'a>,
    /// The latest returns, from that with the number `first` on.
    places: VecDeque<Place>,
    first: usize,
    /// The farthest return of this attempt, and the ancestors of the node that reached it.
    front: usize,
    ancestors: Option<Rc<[Node<M::State>; ANCESTORS]>>,
    /// The oldest ancestor of the node that first reached the obstacle.
    oldest: Option<Node<M::State>>,
    /// The position in [`WINDOWS`], and the return that this attempt is about.
    attempt: usize,
    obstacle: usize,
    queue: BTreeMap<Priority, (Node<M::State>, Reach)>,
    serial: usize,
    subsets: Vec<Subset>,
    work: usize,
    work_at_progress: usize,
    is_finished: bool,
}

impl<'a, 'h, M: Additive> Search<'a, 'h, M> {
    pub fn new(model: &'a M, tasks: &'a [Task<'h, M>], sums: &'a Sums, initial: M::State) -> Self {
        let mut search = Search {
            model,
            tasks,
            sums,
            timeouts: Timeouts::new(&sums.timeouts),
            moments: Box::new(sums.moments()),
            places: VecDeque::new(),
            first: 0,
            front: 0,
            ancestors: None,
            oldest: None,
            attempt: 0,
            obstacle: 0,
            queue: BTreeMap::new(),
            serial: 0,
            subsets: Vec::new(),
            work: 0,
            work_at_progress: 0,
            is_finished: false,
        };
        let sum = model.sum(&initial).map(|sum| sums.oriented(sum));
        let start =
            Node { at: 0, applied: 0, state: initial, sum, used: Used::default(), cost: 0, ancestors: None };
        search.start_from(start);
        search
    }

    /// Searches on until it has a linearization. An error has the number of the first return that no node has passed.
    pub fn run(&mut self) -> Result<(), usize> {
        while !self.is_finished && self.work - self.work_at_progress < STALL_MAX << (self.attempt % FRUGAL) {
            let Some((_, (node, reach))) = self.queue.pop_first() else { break };
            if node.at + self.window() >= self.front {
                self.extend(node, reach);
            }
        }
        if self.is_finished { Ok(()) } else { Err(self.first + self.places.len() - 1) }
    }

    /// Prepares another attempt after [`Search::run`] has failed. Returns whether there is one.
    pub fn retry(&mut self) -> bool {
        self.attempt = if self.front > self.obstacle { 1 } else { self.attempt + 1 };
        let ancestor = |at: usize| self.ancestors.as_ref().map(|ancestors| ancestors[at].clone());
        if self.front > self.obstacle {
            self.oldest = ancestor(0);
        }
        let start = if self.attempt < FRUGAL { ancestor(ANCESTORS - 2) } else { self.oldest.clone() };
        self.obstacle = self.obstacle.max(self.front);
        let has_work_left = self.work < (STALL_MAX << FRUGAL) + WORK_PER_RETURN * self.sums.len();
        let Some(start) =
            start.filter(|start| self.attempt < WINDOWS.len() && has_work_left && start.at >= self.first)
        else {
            return false;
        };
        self.queue.clear();
        self.places.iter_mut().for_each(|place| place.visited.clear());
        self.start_from(start);
        true
    }

    fn start_from(&mut self, start: Node<M::State>) {
        self.front = start.at;
        self.work_at_progress = self.work;
        self.ancestors = Some(Rc::new(std::array::from_fn(|_| start.clone())));
        self.offer(Node { ancestors: self.ancestors.clone(), ..start });
    }

    /// Half of the usual distance by which a node may lag behind.
    fn unit(&self) -> usize {
        self.sums.width + 4
    }

    fn window(&self) -> usize {
        WINDOWS[self.attempt] * self.unit()
    }

    fn moment(&self, at: usize) -> &Moment {
        &self.places[at - self.first].moment
    }

    /// Queues a node at the first return that it cannot pass as it is.
    fn offer(&mut self, mut node: Node<M::State>) {
        self.work += NODE_WORK;
        loop {
            if node.at == self.first + self.places.len() {
                let Some(moment) = self.moments.next() else { return self.is_finished = true };
                self.places.push_back(Place { moment, visited: FxHashMap::default() });
            }
            self.note_progress(&mut node);
            self.apply_reads(&mut node);
            let returning = self.moment(node.at).open[0].slot;
            if node.applied & returning == 0 {
                break;
            }
            node.applied &= !returning;
            node.at += 1;
        }
        let place = &mut self.places[node.at - self.first];
        if place.moment.ceiling(node.applied).zip(node.sum).is_some_and(|(ceiling, sum)| sum > ceiling) {
            return;
        }
        let least = place.visited.entry((node.applied, node.sum)).or_insert(usize::MAX);
        if node.cost < *least {
            *least = node.cost;
            self.queue(node, Reach::NoTimeout);
        }
    }

    /// Makes a node its own ancestor now and then, and the front if it is the farthest.
    fn note_progress(&mut self, node: &mut Node<M::State>) {
        if let Some(ancestors) =
            node.ancestors.take_if(|ancestors| node.at >= ancestors[ANCESTORS - 1].at + REWIND * self.unit())
        {
            let younger = std::array::from_fn(|at| ancestors.get(at + 1).unwrap_or(node).clone());
            node.ancestors = Some(Rc::new(younger));
        }
        if node.at > self.front {
            self.front = node.at;
            self.ancestors.clone_from(&node.ancestors);
            self.work_at_progress = self.work;
            if self.front > self.obstacle + self.unit() {
                self.attempt = 0;
            }
        }
    }

    fn queue(&mut self, node: Node<M::State>, reach: Reach) {
        self.serial += 1;
        let priority =
            (node.cost + reach as usize, Reverse(node.at), Reverse(node.applied.count_ones()), self.serial);
        self.queue.insert(priority, (node, reach));
    }

    /// Forgets the returns from which no attempt can begin, and the nodes that lag too far behind.
    fn drop_laggards(&mut self) {
        let kept = (ANCESTORS + 2) * REWIND * self.unit();
        if self.front >= self.first + 2 * kept {
            self.places.drain(..kept);
            self.first += kept;
            let oldest = self.front - self.window();
            self.queue.retain(|_, (node, _)| node.at >= oldest);
        }
    }

    /// Applies each open operation that changes nothing, if it is possible now. That never loses a linearization.
    fn apply_reads(&self, node: &mut Node<M::State>) {
        for item in self.moment(node.at).waiting(node.applied).filter(|item| item.amount == 0) {
            if item.required.is_none_or(|required| node.sum == Some(required)) && self.step(node, item.task) {
                node.applied |= item.slot;
            }
        }
    }

    /// Applies a task if the model allows it.
    fn step(&self, node: &mut Node<M::State>, task: usize) -> bool {
        let Task { op, outcome, .. } = self.tasks[task];
        let next = self.model.step(&node.state, op, outcome).into_iter().next();
        let Some(state) = next else { return false };
        node.sum = self.model.sum(&state).map(|sum| self.sums.oriented(sum));
        node.state = state;
        true
    }

    fn extend(&mut self, mut node: Node<M::State>, reach: Reach) {
        node.used.compact(&self.timeouts);
        let mut extensions = self.with_returning_update(&node, reach);
        extensions.extend(self.with_observer(&node, reach));
        if self.moment(node.at).timeouts > 0 {
            match reach {
                Reach::NoTimeout => self.queue(node, Reach::One),
                Reach::One => self.queue(node, Reach::Several),
                Reach::Several => {}
            }
        }
        extensions.into_iter().for_each(|extension| self.offer(extension));
        self.drop_laggards();
    }

    /// The extensions for a return that requires no sum. A transfer may still need money that another one brings.
    fn with_returning_update(&self, node: &Node<M::State>, reach: Reach) -> Vec<Node<M::State>> {
        let moment = self.moment(node.at);
        let returning = &moment.open[0];
        if returning.required.is_some() || reach == Reach::Several {
            return Vec::new();
        }
        match (self.after(node, 0, &[], returning), reach) {
            (Some(extension), Reach::NoTimeout) => vec![extension],
            (Some(_), _) => Vec::new(),
            (None, Reach::NoTimeout) => {
                let others = moment.waiting(node.applied).filter(|item| item.required.is_none());
                others.filter_map(|other| self.after(node, 0, &[], other)).collect()
            }
            (None, _) => {
                let recent = self.timeouts.recent(&node.used, moment.timeouts);
                recent.filter_map(|(_, class)| self.after(node, 0, &[class], returning)).collect()
            }
        }
    }

    /// The extensions by some updates and then an observer.
    fn with_observer(&mut self, node: &Node<M::State>, reach: Reach) -> Vec<Node<M::State>> {
        let mut subsets = std::mem::take(&mut self.subsets);
        let called = self.moment(node.at).timeouts;
        let several =
            (reach == Reach::Several).then(|| self.timeouts.several(&node.used, called, &mut self.work));
        let moment = self.moment(node.at);
        let ceiling = moment.ceiling(node.applied);
        let is_next =
            |item: &&Item| item.required.is_some_and(|sum| ceiling.is_none_or(|ceiling| sum <= ceiling));
        let observers: Vec<&Item> = moment.waiting(node.applied).filter(is_next).collect();
        let mut extensions = Vec::new();
        if !observers.is_empty() {
            let sum_max =
                ceiling.zip(node.sum).map_or(i128::MAX, |(ceiling, sum)| ceiling.saturating_sub(sum));
            moment.subsets(node.applied, sum_max, &mut subsets);
        }
        for observer in &observers {
            let gap = observer.required.zip(node.sum).map(|(required, sum)| required - sum);
            for subset in &subsets {
                let classes = match (reach, gap.map_or(0, |gap| gap - subset.sum)) {
                    (Reach::NoTimeout, 0) => Some(Vec::new()),
                    (Reach::NoTimeout, _) | (_, 0) => None,
                    (Reach::One, missing) => {
                        self.timeouts.single(missing, &node.used, moment.timeouts).map(|class| vec![class])
                    }
                    (Reach::Several, missing) => several.as_ref().and_then(|all| all.with_sum(missing)),
                };
                extensions
                    .extend(classes.and_then(|classes| self.after(node, subset.slots, &classes, observer)));
            }
        }
        self.work += NODE_WORK + observers.len() * subsets.len();
        self.subsets = subsets;
        extensions
    }

    /// The node after these open updates and timeouts, in some order that the model allows, and then `last`.
    fn after(
        &self,
        node: &Node<M::State>,
        slots: Slots,
        classes: &[u32],
        last: &Item,
    ) -> Option<Node<M::State>> {
        let mut next = node.clone();
        let open = self.moment(node.at).open.iter().filter(|item| item.slot & slots != 0);
        let mut waiting: Vec<usize> = open.map(|item| item.task).collect();
        for class in classes {
            let timeout = &self.sums.timeouts[self.timeouts.take(*class, &mut next.used)];
            waiting.push(timeout.task);
            let amount = timeout.amount.unsigned_abs().clamp(1, u32::MAX.into()) as usize;
            next.cost += if self.attempt < FRUGAL { 1 } else { amount };
        }
        while !waiting.is_empty() {
            let count = waiting.len();
            waiting.retain(|task| !self.step(&mut next, *task));
            if waiting.len() == count {
                return None;
            }
        }
        next.applied |= slots | last.slot;
        self.step(&mut next, last.task).then_some(next)
    }
}
