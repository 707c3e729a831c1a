//! Helpers for the tests of queues and bags.

use crate::linearizability::{Insight, Shortcut, Task};
use crate::models::testing::{OperationOf, by_shortcut};
use crate::sample::size;
use crate::synthetic::Simulation;

/// If the model's shortcut accepts these operations, checks that its linearization is one.
#[track_caller]
pub fn check_linearization<M: Insight>(model: &M, operations: &[OperationOf<M>]) {
    let tasks: Vec<Task<'_, M>> = Task::all(operations).collect();
    if model.shortcut(&tasks) != Some(Shortcut::Linearizable) || tasks.is_empty() {
        return;
    }
    let ids = model.linearization(&tasks).expect("it knows that there is one");
    let order: Vec<&Task<'_, M>> =
        ids.iter().map(|id| tasks.iter().find(|task| task.id == *id).expect("a task's number")).collect();
    let mut once = ids.clone();
    once.sort_unstable();
    once.dedup();
    assert_eq!(once.len(), ids.len(), "twice in {ids:?} of {operations:#?}");
    let certain = tasks.iter().filter(|task| !task.in_doubt());
    assert!(certain.clone().all(|task| ids.contains(&task.id)), "{ids:?} is not all of {operations:#?}");
    let mut called = 0;
    for task in &order {
        assert!(task.done > called, "{ids:?} is against time in {operations:#?}");
        called = called.max(task.call);
    }
    let mut states = vec![model.init(&model.key(tasks[0].op))];
    for task in order {
        states = states.iter().flat_map(|state| model.step(state, task.op, task.outcome)).collect();
        let mut distinct: Vec<M::State> = Vec::new();
        states.into_iter().for_each(|state| {
            if !distinct.contains(&state) {
                distinct.push(state);
            }
        });
        states = distinct;
        assert!(!states.is_empty(), "{ids:?} is impossible in {operations:#?}");
    }
}

/// Whether values are numbered in the order in which they first appear.
pub fn are_numbered_in_order(mut values: impl Iterator<Item = i64>) -> bool {
    let mut highest = 0;
    values.all(|value| {
        highest = highest.max(value).min(highest + 1);
        value <= highest
    })
}

/// Checks the linearizations of long histories of a correct collection.
#[track_caller]
pub fn check_long_histories<M: Insight>(model: &M, simulated: impl Fn(Simulation) -> Vec<OperationOf<M>>) {
    for seed in 0..size(20, 300) {
        let (clients, doubt_permille) = (2 + seed as usize % 20, [0, 20, 100, 400][seed as usize % 4]);
        let operations = simulated(Simulation { operations: 300, clients, doubt_permille, seed });
        assert_ne!(by_shortcut(model, &operations), Some(false), "{seed}");
        check_linearization(model, &operations);
    }
}
