//! A state in which the operations of a key can leave it.
//!
//! A trial ends with reads of all keys. Reads that are called after all other operations have returned, and that are
//! possible in such a state, extend its linearization. The key then needs no second check.

use super::{Insight, Task};
use elenchus_core::operation::Operation;

/// The state after a linearization, if the model knows one. The order is verified: a wrong one could hide a violation.
pub(super) fn final_state<M: Insight>(
    model: &M,
    key: &M::Key,
    operations: &[Operation<M::Op, M::Ret>],
) -> Option<M::State> {
    let order = model.linearization(&Task::all(operations).collect::<Vec<_>>())?;
    let (mut state, mut last_call, mut is_used) = (model.init(key), 0, vec![false; operations.len()]);
    for id in order {
        let task = Task::<M>::new(operations.get(id as usize)?, id)?;
        if std::mem::replace(&mut is_used[id as usize], true) || task.done < last_call {
            return None;
        }
        last_call = last_call.max(task.call);
        let after = model.step(&state, task.op, task.outcome).into_iter().next()?;
        state = after;
    }
    Task::<M>::all(operations).all(|task| task.in_doubt() || is_used[task.id as usize]).then_some(state)
}

/// Whether an operation can follow a linearization that ends in this state, and leaves the state as it is.
pub(super) fn keeps<M: Insight>(model: &M, state: &M::State, operation: &Operation<M::Op, M::Ret>) -> bool {
    Task::<M>::new(operation, 0)
        .is_none_or(|task| model.inert(task.op, task.outcome) && task.can_follow(model, state))
}
