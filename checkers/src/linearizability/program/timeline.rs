//! The operations of one key, prepared for the search: which of them are open at each return.

use super::calls::{Recorded, has_failed};
use super::session::Session;
use elenchus_core::event::Index;
use elenchus_core::sorting::OrderBy;
use rustc_hash::FxHashMap;
use std::ops::Range;

/// A bit for each slot. An operation with a result occupies a slot from its call to its return.
pub(super) type Slots = u128;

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
        let mut timeline = Timeline::default();
        // For each kind of indeterminate operation, its number and its latest place in `indeterminate`.
        let mut kinds: FxHashMap<_, (u32, Option<u32>)> = FxHashMap::default();
        for (at, recorded) in (0..).zip(operations).filter(|(_, recorded)| !has_failed(recorded)) {
            let Recorded { op, outcome, call, done, .. } = *recorded;
            let task = |operation, twin| Task { at, operation, call: *call, done: *done, slot: 0, twin };
            if !outcome.is_info() {
                timeline.tasks.push(task(session.define(op, outcome), None));
                continue;
            }
            let kind = kinds.entry((&op.f, &op.key, &op.value));
            let (operation, latest) = kind.or_insert_with(|| (session.define(op, outcome), None));
            if is_left_out(&op.f) {
                timeline.left_out.push(task(*operation, None));
                continue;
            }
            let twin = latest.replace(timeline.indeterminate.len() as u32);
            timeline.indeterminate.push(timeline.tasks.len() as u32);
            timeline.tasks.push(task(*operation, twin));
        }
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
            while let Some(called) = uncalled.next_if(|task| self.task(*task).call < now) {
                let slot = Slots::checked_shl(1, occupied.trailing_ones()).ok_or(TooConcurrent)?;
                self.tasks[called as usize].slot = slot;
                occupied |= slot;
                open.push(called);
            }
            let first = self.open.len();
            self.open.extend(&open);
            let indeterminate = self.indeterminate.partition_point(|task| self.task(*task).call < now);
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
