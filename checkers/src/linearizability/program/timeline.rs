//! The operations of one key, prepared for the search: which of them are open at each return.

use super::calls::{Recorded, has_failed};
use super::session::Session;
use elenchus_core::event::Index;
use elenchus_core::sorting::OrderBy;
use rustc_hash::{FxHashMap, FxHashSet};
use std::ops::Range;

/// A bit for each slot. An operation with a result occupies a slot from its call to its return.
pub(super) type Slots = u128;

/// If fewer operations return after the last call, they are only those that the clients had open at the end.
const LATE_RETURNS_MIN: usize = 32;

/// An operation that the model gets.
#[derive(Clone, Copy)]
pub(super) struct Task {
    /// Its position among the operations of the key.
    pub at: u32,
    /// Its number in the session. Equal indeterminate operations share one.
    pub operation: u32,
    pub call: Index,
    pub done: Index,
    /// The bit of its slot; 0 if it is indeterminate.
    pub slot: Slots,
    /// The last earlier indeterminate operation that equals this one, as an index into [`Timeline::indeterminate`].
    pub twin: Option<u32>,
    /// Whether it only stands for a partial result, which must be possible at some time. Another task has its effect.
    pub only_observes: bool,
    /// Its return, if it is only treated as indeterminate (`late_returns.rs`).
    pub late_return: Option<Index>,
}

pub(super) struct Return {
    /// An index into [`Timeline::tasks`].
    pub task: u32,
    /// The tasks that are open just before it, as a part of [`Timeline::open`].
    open: Range<usize>,
    /// How many indeterminate operations were called before it.
    pub indeterminate: usize,
}

#[derive(Default)]
pub(super) struct Timeline {
    /// In the order of their calls.
    pub tasks: Vec<Task>,
    pub returns: Vec<Return>,
    open: Vec<u32>,
    /// The tasks that may take effect at any time after their calls, in the order of those.
    pub indeterminate: Vec<u32>,
    /// The indeterminate operations that are left out, because they probably change nothing.
    pub left_out: Vec<Task>,
}

/// More operations are open at once than there are slots.
pub(super) struct TooConcurrent;

impl Timeline {
    /// Defines the operations in the session. They are in the order of their calls.
    pub fn new<'s>(
        operations: &[&'s Recorded],
        is_left_out: &dyn Fn(&str) -> bool,
        session: &mut Session<'s>,
    ) -> Result<Timeline, TooConcurrent> {
        let mut tasks = Vec::new();
        let mut left_out = Vec::new();
        // The number of each kind of indeterminate operation.
        let mut kinds = FxHashMap::default();
        for (at, recorded) in (0..).zip(operations).filter(|(_, recorded)| !has_failed(recorded)) {
            let Recorded { op, outcome, call, done, .. } = *recorded;
            let operation = if outcome.is_info() {
                let kind = kinds.entry((&op.f, &op.key, &op.value, &op.partial));
                *kind.or_insert_with(|| session.define(op, outcome))
            } else {
                session.define(op, outcome)
            };
            let task = Task {
                at,
                operation,
                call: *call,
                done: *done,
                slot: 0,
                twin: None,
                only_observes: false,
                late_return: None,
            };
            if outcome.is_info() && is_left_out(&op.f) { left_out.push(task) } else { tasks.push(task) }
        }
        let last_call = operations.iter().map(|recorded| recorded.call).max().unwrap_or(0);
        let is_late = |task: &&mut Task| task.done > last_call && task.done != Recorded::OPEN;
        let late = Vec::from_iter(tasks.iter_mut().filter(is_late));
        if late.len() >= LATE_RETURNS_MIN {
            for task in late {
                task.late_return = Some(std::mem::replace(&mut task.done, Recorded::OPEN));
            }
        }
        Timeline::of(tasks, left_out)
    }

    /// The same, but the operations at these positions have their late returns again.
    pub fn with_returns(&self, positions: &FxHashSet<u32>) -> Result<Timeline, TooConcurrent> {
        let restored = |task: &Task| match task.late_return {
            Some(done) if positions.contains(&task.at) => Task { done, late_return: None, ..*task },
            _ => *task,
        };
        Timeline::of(self.tasks.iter().map(restored).collect(), self.left_out.clone())
    }

    /// The same, but these operations are no longer left out.
    pub fn including(&self, operations: &FxHashSet<u32>) -> Result<Timeline, TooConcurrent> {
        let (included, left_out): (Vec<Task>, Vec<Task>) =
            self.left_out.iter().partition(|task| operations.contains(&task.operation));
        Timeline::of([&self.tasks[..], &included].concat(), left_out)
    }

    /// The same, but the partial results of these indeterminate tasks must be possible before the key's last event.
    pub fn observing(&self, tasks: &[Task]) -> Result<Timeline, TooConcurrent> {
        let last_event = |task: &Task| if task.done == Recorded::OPEN { task.call } else { task.done };
        let done = self.tasks.iter().chain(&self.left_out).map(last_event).max().unwrap_or(0);
        let observers = tasks.iter().map(|task| Task { done, only_observes: true, ..*task });
        Timeline::of(self.tasks.iter().copied().chain(observers).collect(), self.left_out.clone())
    }

    /// The same, but a task is replaced with this indeterminate `operation`, which is left out until it is needed.
    pub fn without_result(&self, task: &Task, operation: u32) -> Result<Timeline, TooConcurrent> {
        let others = |tasks: &[Task]| Vec::from_iter(tasks.iter().copied().filter(|it| it.at != task.at));
        let mut left_out = others(&self.left_out);
        left_out.push(Task { operation, done: Recorded::OPEN, slot: 0, only_observes: false, ..*task });
        Timeline::of(others(&self.tasks), left_out)
    }

    fn of(mut tasks: Vec<Task>, left_out: Vec<Task>) -> Result<Timeline, TooConcurrent> {
        tasks.order_by_key(|task| task.call);
        let mut indeterminate = Vec::new();
        let mut latest_places = FxHashMap::default();
        for (number, task) in (0..).zip(&mut tasks).filter(|(_, task)| task.done == Recorded::OPEN) {
            task.twin = latest_places.insert(task.operation, indeterminate.len() as u32);
            indeterminate.push(number);
        }
        let mut timeline = Timeline { tasks, indeterminate, left_out, ..Timeline::default() };
        timeline.find_returns()?;
        Ok(timeline)
    }

    fn find_returns(&mut self) -> Result<(), TooConcurrent> {
        let has_result = |task: &u32| self.tasks[*task as usize].done != Recorded::OPEN;
        let by_call = Vec::from_iter((0..self.tasks.len() as u32).filter(has_result));
        let mut by_return = by_call.clone();
        by_return.order_by_key(|task| self.task(*task).done);

        let mut uncalled = by_call.into_iter().peekable();
        let mut open: Vec<u32> = Vec::new();
        let mut occupied: Slots = 0;
        for due in by_return {
            let now = self.task(due).done;
            while let Some(called) = uncalled.next_if(|task| self.task(*task).call <= now) {
                let slot = Slots::checked_shl(1, occupied.trailing_ones()).ok_or(TooConcurrent)?;
                self.tasks[called as usize].slot = slot;
                occupied |= slot;
                open.push(called);
            }
            let first = self.open.len();
            self.open.extend(&open);
            let indeterminate = self.indeterminate.partition_point(|task| self.task(*task).call <= now);
            self.returns.push(Return { task: due, open: first..self.open.len(), indeterminate });
            open.retain(|task| *task != due);
            occupied &= !self.task(due).slot;
        }
        Ok(())
    }

    pub fn task(&self, task: u32) -> &Task {
        &self.tasks[task as usize]
    }

    /// The tasks that are open just before a return, in the order of their calls.
    pub fn open(&self, at: &Return) -> &[u32] {
        &self.open[at.open.clone()]
    }
}
