//! Operations of one key as the algorithms use them: only what matters for their order.
//!
//! Tasks are in the order of their calls. An operation that certainly did not happen and observed nothing is
//! no task. All positions are distinct, except those of operations that were *released* for a witness: these
//! may happen at any time or never, with any answer.

use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::Process;

/// A position in the log, counted from 1; 0 is before all events.
pub type Position = u64;

/// After all events.
pub const NEVER: Position = Position::MAX;

/// An operation of one key.
pub struct Task<'h, M: Model> {
    /// The operation with its arguments.
    pub op: &'h M::Op,
    /// Its outcome. For an indeterminate operation this is `Info`, or the answer that it gives if it happens.
    pub outcome: &'h Outcome<M::Ret>,
    /// The process that called it.
    pub process: Process,
    /// The position of its call.
    pub call: Position,
    /// The position of its return; `NEVER` if it is indeterminate: it may then happen at any time after its
    /// call, or never.
    pub done: Position,
    /// Its number among the operations of the key.
    pub id: u32,
}

impl<'h, M: Model> Task<'h, M> {
    /// The task of an operation; `None` if it certainly did not happen and observed nothing.
    pub fn new(operation: &'h Operation<M::Op, M::Ret>, id: u32) -> Option<Task<'h, M>> {
        let Operation { op, outcome, process, .. } = operation;
        let done = match outcome {
            Outcome::Fail(Failure::NotDone(_)) => return None,
            Outcome::Info(_) => NEVER,
            _ if operation.done == Operation::<M::Op, M::Ret>::OPEN => NEVER,
            _ => Position::from(operation.done) + 1,
        };
        let call = Position::from(operation.call) + 1;
        Some(Task { op, outcome, process: *process, call, done, id })
    }

    /// The tasks of the operations of one key, given in the order of their calls and numbered in this order.
    pub fn all<'o>(
        operations: impl IntoIterator<Item = &'h Operation<M::Op, M::Ret>> + 'o,
    ) -> impl Iterator<Item = Task<'h, M>> + 'o
    where
        'h: 'o,
        M: 'h,
    {
        operations.into_iter().zip(0..).filter_map(|(operation, id)| Task::new(operation, id))
    }

    /// The tasks of the operations at these indices, given in the order of their calls and numbered in this
    /// order.
    pub(super) fn some(operations: &'h [Operation<M::Op, M::Ret>], places: &[usize]) -> Vec<Task<'h, M>> {
        let mut tasks = Vec::with_capacity(places.len());
        for (at, id) in places.iter().zip(0..) {
            if let Some(task) = Task::new(&operations[*at], id) {
                tasks.push(task);
            }
        }
        tasks
    }

    /// The operation released: it may happen at any time or never.
    pub fn released(
        operation: &'h Operation<M::Op, M::Ret>,
        id: u32,
        doubt: &'h Outcome<M::Ret>,
    ) -> Task<'h, M> {
        let Operation { op, process, .. } = operation;
        Task { op, outcome: doubt, process: *process, call: 0, done: NEVER, id }
    }

    /// The task as it was known when the log ended at `end`: `None` if it was called later. If it had not
    /// returned by then, it may or may not happen, with the answer that it gave later.
    pub fn before(&self, end: Position) -> Option<Task<'h, M>> {
        match self.done <= end {
            _ if self.call > end => None,
            true => Some(self.clone()),
            false if matches!(self.outcome, Outcome::Fail(_)) => None,
            false => Some(Task { done: NEVER, ..self.clone() }),
        }
    }

    /// Whether it may never have happened.
    pub fn in_doubt(&self) -> bool {
        self.done == NEVER
    }

    /// Whether its outcome may depend on the state before it.
    pub(super) fn observes(&self, model: &M) -> bool {
        matches!(self.outcome, Outcome::Fail(_)) || !model.overwrites(self.op)
    }

    pub(super) fn can_follow(&self, model: &M, state: &M::State) -> bool {
        model.step(state, self.op, self.outcome).into_iter().next().is_some()
    }

    pub(super) fn can_change(&self, model: &M, state: &M::State) -> bool {
        model.step(state, self.op, self.outcome).into_iter().any(|after| after != *state)
    }
}

impl<M: Model> Clone for Task<'_, M> {
    fn clone(&self) -> Self {
        Task { ..*self }
    }
}
