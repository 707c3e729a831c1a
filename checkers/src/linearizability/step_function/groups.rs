//! Guesses the independent parts of an object, such as the keys of a map, and searches each on its own.
//!
//! The orders of the parts are merged, and the step function then executes the whole order. So a wrong guess cannot
//! accept a history that is not linearizable. A part without an order proves nothing.

use super::backtracking::Decision;
use super::{Deterministic, FIRST_TURN, backtracking};
use crate::linearizability::usage::BudgetUsage;
use crate::linearizability::{Position, Task};
use elenchus_core::budget::Budget;
use elenchus_core::outcome::Outcome;
use elenchus_core::sorting::OrderBy;

/// Each operation is compared with each group, so there is no guess beyond this number.
const GROUPS_MAX: usize = 1_024;
/// The search of a group gives up after so many turns.
const TURNS_MAX: u32 = 10;

/// An operation, executed in the initial state.
struct Probe<'o, M: Deterministic> {
    number: usize,
    op: &'o M::Op,
    output: M::Output,
    state: M::State,
    is_update: bool,
}

impl<M: Deterministic> Probe<'_, M> {
    /// Whether both orders of the two operations give the same results and the same state.
    fn commutes_with(&self, update: &Self, model: &M) -> bool {
        let mut update_first = update.state.clone();
        if self.op == update.op || model.apply(&mut update_first, self.op) != self.output {
            return false;
        }
        if !self.is_update {
            return update_first == update.state;
        }
        let mut update_last = self.state.clone();
        model.apply(&mut update_last, update.op) == update.output && update_first == update_last
    }
}

/// A group number for each operation. It joins the first group with whose first update it does not commute.
pub(crate) fn guess<M: Deterministic>(
    model: &M,
    initial: &M::State,
    ops: &[&M::Op],
    budget: &Budget,
) -> Option<Vec<usize>> {
    let mut groups: Vec<usize> = (0..ops.len()).collect();
    let mut first_updates: Vec<Probe<'_, M>> = Vec::new();
    // A read may precede every update of its group, so it gets a second chance at the end.
    let mut queue: Vec<usize> = (0..ops.len()).collect();
    let mut next = 0;
    while let Some(&number) = queue.get(next) {
        if first_updates.len() > GROUPS_MAX || budget.is_over() {
            return None;
        }
        let op = ops[number];
        let mut state = initial.clone();
        let output = model.apply(&mut state, op);
        let probe = Probe { number, op, output, is_update: state != *initial, state };
        match first_updates.iter().find(|update| !probe.commutes_with(update, model)) {
            Some(update) => groups[number] = update.number,
            None if probe.is_update => first_updates.push(probe),
            None if next < ops.len() => queue.push(number),
            None => {}
        }
        next += 1;
    }
    (first_updates.len() > 1).then_some(groups)
}

/// Whether the orders of the guessed groups make up a linearization.
pub(super) fn accept<'b, M: Deterministic>(
    model: &M,
    initial: &M::State,
    tasks: &[Task<'_, M>],
    usage: &dyn Fn() -> BudgetUsage<'b>,
) -> bool {
    let ops: Vec<&M::Op> = tasks.iter().map(|task| task.op).collect();
    let Some(groups) = guess(model, initial, &ops, usage().budget()) else { return false };
    let mut numbers: Vec<usize> = (0..tasks.len()).collect();
    numbers.order_by_key(|number| groups[*number]);
    let mut merged: Vec<(Position, &Task<'_, M>)> = Vec::with_capacity(tasks.len());
    for members in numbers.chunk_by(|one, other| groups[*one] == groups[*other]) {
        let own: Vec<_> = members.iter().map(|number| tasks[*number].clone()).collect();
        let Some(order) = order(model, initial, &own, usage()) else { return false };
        // Each operation takes effect as early as its call and its predecessors allow.
        let mut point = 0;
        for at in order {
            let task = &tasks[members[at as usize]];
            point = task.call.max(point);
            merged.push((point, task));
        }
    }
    merged.order_by_key(|(point, _)| *point);
    let mut state = initial.clone();
    merged.iter().all(|(point, task)| *point < task.done && executes(model, &mut state, task))
}

fn order<M: Deterministic>(
    model: &M,
    initial: &M::State,
    tasks: &[Task<'_, M>],
    usage: BudgetUsage<'_>,
) -> Option<Vec<u32>> {
    let mut search = backtracking(model, initial, tasks, usage);
    let decision = (0..TURNS_MAX).find_map(|turn| search.resume(FIRST_TURN << turn).transpose())?;
    let Ok(Decision::Order(mut order)) = decision else { return None };
    let mut is_placed = vec![false; tasks.len()];
    order.reverse();
    order.retain(|task| !std::mem::replace(&mut is_placed[*task as usize], true));
    order.reverse();
    Some(order)
}

/// Applies a task, and returns whether it had its outcome.
fn executes<M: Deterministic>(model: &M, state: &mut M::State, task: &Task<'_, M>) -> bool {
    if matches!(task.outcome, Outcome::Fail(_)) {
        return task.can_follow(model, state);
    }
    let output = model.apply(state, task.op);
    match task.outcome {
        Outcome::Ok(Some(answer)) => M::is_answer(&output, answer),
        _ => true,
    }
}
