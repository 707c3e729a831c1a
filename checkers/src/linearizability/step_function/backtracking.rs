//! The plain search of Wing and Gong (1993), which Porcupine also uses: linearize the first open operation that fits,
//! and backtrack at a return whose operation is missing.
//!
//! Two things are added:
//! - An operation that fits a state without changing it is *explained*: it may pass its return, or still take effect
//!   in a later state. So reads do not branch, although the model does not say which operations they are.
//! - Two paths take turns, and share their dead ends. One prefers early calls, like Porcupine. The other prefers early
//!   returns, which suits a thread that waited for a lock.
//!
//! Both paths try an indeterminate operation right at its call. That uses it up, so that few of them are open.

use super::dead_ends::DeadEnds;
use super::states::{INITIAL, Transitions};
use super::sweep::Sweep;
use crate::linearizability::usage::{BudgetUsage, vec_bytes};
use crate::linearizability::{NEVER, Position, Spent};

/// Of more idle operations the oldest is dropped. It is probably a read, but the search can then no longer refute.
const IDLE_MAX: usize = 8;
/// A path may visit so many more configurations in its turn for each return that it passes for the first time.
const CREDIT_PER_RETURN: u64 = 4;
/// The memory is counted once for so many configurations.
const COUNTED_EVERY: u64 = 64;

/// A task, without the model's types.
pub(super) struct Interval {
    pub call: Position,
    pub done: Position,
    pub is_inert: bool,
}

pub(super) enum Decision {
    /// The tasks in a linearization. Of a task that occurs twice, the second place counts.
    Order(Vec<u32>),
    /// No linearization survives the return of this task.
    RefutedAt(u32),
}

/// An operation that was called, and has not changed the state.
#[derive(Clone, Copy)]
pub(super) struct Open {
    pub task: u32,
    pub status: Status,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Waiting,
    /// It fitted a state without changing it.
    Explained,
    /// The same for an indeterminate operation.
    Idle,
}

/// A partial linearization, just before a return that it cannot pass without a choice.
#[derive(Clone, Copy)]
struct Configuration {
    state: u32,
    /// An index into [`Shared::returns`].
    next_return: usize,
    /// The number of tasks that were called.
    called: usize,
    /// Where its operations begin in [`Path::open`].
    first_open: usize,
    /// The length of [`Path::order`].
    ordered: usize,
    /// The choices below this rank were tried.
    next_rank: u64,
}

#[derive(Default)]
struct Path {
    prefers_calls: bool,
    has_begun: bool,
    configurations: Vec<Configuration>,
    /// The open operations of each configuration, in the order of their calls.
    open: Vec<Open>,
    order: Vec<u32>,
    /// The number of returns that it has ever passed.
    farthest: usize,
}

struct Shared<'s> {
    tasks: Vec<Interval>,
    /// The tasks that returned, in that order.
    returns: Vec<u32>,
    states: Box<dyn Transitions + 's>,
    dead_ends: DeadEnds,
    has_dropped: bool,
}

pub(super) struct Backtracking<'s> {
    shared: Shared<'s>,
    paths: [Path; 2],
    usage: BudgetUsage<'s>,
    visited: u64,
}

impl<'s> Backtracking<'s> {
    /// `tasks` are in the order of their calls.
    pub fn new(tasks: Vec<Interval>, states: Box<dyn Transitions + 's>, usage: BudgetUsage<'s>) -> Self {
        let done = |task: &u32| tasks[*task as usize].done;
        let mut returns: Vec<u32> = (0..tasks.len() as u32).filter(|task| done(task) != NEVER).collect();
        returns.sort_by_key(done);
        let shared = Shared { tasks, returns, states, dead_ends: DeadEnds::default(), has_dropped: false };
        let paths = [false, true].map(|prefers_calls| Path { prefers_calls, ..Path::default() });
        Backtracking { shared, paths, usage, visited: 0 }
    }

    /// Continues each path until it has wasted so many configurations. After an error, this search cannot decide.
    pub fn resume(&mut self, turn: u64) -> Result<Option<Decision>, Spent> {
        match self.resume_path(0, turn)? {
            None => self.resume_path(1, turn),
            decision => Ok(decision),
        }
    }

    /// Continues a sweep, with the states and the budget of this search.
    pub fn resume_sweep(&mut self, sweep: &mut Sweep, turn: u64) -> Result<Option<u32>, Spent> {
        let Shared { tasks, returns, states, .. } = &mut self.shared;
        sweep.resume(turn, tasks, returns, &mut **states, &mut self.usage)
    }

    fn resume_path(&mut self, number: usize, mut credit: u64) -> Result<Option<Decision>, Spent> {
        while credit > 0 {
            self.count_usage()?;
            let path = &mut self.paths[number];
            let Some(next) = path.choose(&mut self.shared) else { return self.refutation().map(Some) };
            let reached = path.enter(next, &mut self.shared);
            if reached == self.shared.returns.len() {
                return Ok(Some(Decision::Order(std::mem::take(&mut path.order))));
            }
            if reached > path.farthest {
                credit += CREDIT_PER_RETURN * (reached - path.farthest) as u64;
                path.farthest = reached;
            }
            credit -= 1;
        }
        Ok(None)
    }

    fn refutation(&self) -> Result<Decision, Spent> {
        if self.shared.has_dropped {
            return Err(Spent::Steps);
        }
        let farthest = self.paths[0].farthest.max(self.paths[1].farthest);
        Ok(Decision::RefutedAt(self.shared.returns[farthest]))
    }

    fn count_usage(&mut self) -> Result<(), Spent> {
        self.visited += 1;
        if self.visited.is_multiple_of(COUNTED_EVERY) {
            let paths = self.paths.iter().map(|path| vec_bytes(&path.configurations) + vec_bytes(&path.open));
            self.usage
                .set_bytes(paths.sum::<usize>() + self.shared.states.bytes() + self.shared.dead_ends.bytes)?;
        }
        self.usage.count_step()
    }
}

impl Path {
    /// Makes the next untried choice, backtracking as far as that takes. `None` if there is none left.
    fn choose(&mut self, shared: &mut Shared<'_>) -> Option<(Configuration, usize)> {
        if !self.has_begun {
            self.has_begun = true;
            let initial = Configuration {
                state: INITIAL,
                next_return: 0,
                called: 0,
                first_open: 0,
                ordered: 0,
                next_rank: 0,
            };
            return Some((initial, 0));
        }
        loop {
            let last = self.configurations.last_mut()?;
            let open = &self.open[last.first_open..];
            let Some((task, state)) = shared.next_choice(last, open, self.prefers_calls) else {
                shared.dead_ends.insert(last.next_return, last.state, open);
                shared.states.expect_revisit();
                self.open.truncate(last.first_open);
                self.configurations.pop();
                continue;
            };
            let first_open = self.open.len();
            for at in last.first_open..first_open {
                let other = self.open[at];
                if other.task != task {
                    self.open.push(other);
                }
            }
            self.order.truncate(last.ordered);
            let mut first_untested = self.open.len();
            if state != last.state {
                self.order.push(task);
                first_untested = first_open;
            }
            return Some((Configuration { state, first_open, next_rank: 0, ..*last }, first_untested));
        }
    }

    /// Follows a configuration until it needs a choice, and returns the number of returns that it has passed. Its open
    /// operations from `first_untested` on were not tested in its state.
    fn enter(
        &mut self,
        (mut next, mut first_untested): (Configuration, usize),
        shared: &mut Shared<'_>,
    ) -> usize {
        while let Some(&due) = shared.returns.get(next.next_return) {
            let now = shared.tasks[due as usize].done;
            while next.called < shared.tasks.len() && shared.tasks[next.called].call < now {
                self.open.push(Open { task: next.called as u32, status: Status::Waiting });
                next.called += 1;
            }
            self.explain(&next, first_untested, shared);
            first_untested = self.open.len();
            if self.open[next.first_open..].iter().any(|open| open.task == due) {
                break;
            }
            next.next_return += 1;
        }
        if shared.dead_ends.contains(next.next_return, next.state, &self.open[next.first_open..]) {
            self.open.truncate(next.first_open);
        } else {
            self.configurations.push(Configuration { ordered: self.order.len(), ..next });
        }
        next.next_return
    }

    /// Marks the waiting operations that fit the state without changing it. Inert ones are then done with.
    fn explain(&mut self, configuration: &Configuration, first_untested: usize, shared: &mut Shared<'_>) {
        let state = configuration.state;
        let mut has_new_idle = false;
        for at in (first_untested..self.open.len()).rev() {
            let Open { task, status } = self.open[at];
            if status != Status::Waiting || shared.states.after(state, task) != Some(state) {
                continue;
            }
            self.order.push(task);
            match shared.tasks[task as usize] {
                Interval { is_inert: true, .. } => _ = self.open.remove(at),
                Interval { done: NEVER, .. } => {
                    self.open[at].status = Status::Idle;
                    has_new_idle = true;
                }
                _ => self.open[at].status = Status::Explained,
            }
        }
        if has_new_idle {
            shared.has_dropped |= self.drop_oldest_idle(configuration.first_open);
        }
    }

    /// Returns whether there were too many.
    fn drop_oldest_idle(&mut self, first_open: usize) -> bool {
        let idle = (first_open..self.open.len()).rev().filter(|at| self.open[*at].status == Status::Idle);
        let oldest: Vec<usize> = idle.skip(IDLE_MAX).collect();
        for at in &oldest {
            self.open.remove(*at);
        }
        !oldest.is_empty()
    }
}

impl Shared<'_> {
    /// The next untried operation to be done with, and the state after that.
    fn next_choice(
        &mut self,
        from: &mut Configuration,
        open: &[Open],
        prefers_calls: bool,
    ) -> Option<(u32, u32)> {
        if from.next_rank == 0 {
            from.next_rank = 1;
            let due = self.returns[from.next_return];
            if open.iter().any(|it| it.task == due && it.status == Status::Explained) {
                return Some((due, from.state));
            }
        }
        loop {
            let mut best = None;
            for operation in open {
                let rank = self.rank(*operation, prefers_calls);
                if rank >= from.next_rank && best.is_none_or(|(least, _)| rank < least) {
                    best = Some((rank, operation.task));
                }
            }
            let (rank, task) = best?;
            from.next_rank = rank + 1;
            match self.states.after(from.state, task) {
                Some(state) if state != from.state => return Some((task, state)),
                _ => {}
            }
        }
    }

    /// Ranks are distinct and positive, as the positions of events are.
    fn rank(&self, Open { task, status }: Open, prefers_calls: bool) -> u64 {
        const LAST: u64 = 1 << 40;
        let Interval { call, done, .. } = self.tasks[task as usize];
        match status {
            Status::Waiting if prefers_calls || done == NEVER => call,
            Status::Waiting => done,
            Status::Explained | Status::Idle => LAST + call,
        }
    }
}
