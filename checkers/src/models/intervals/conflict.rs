//! Reduces a set of operations that contradict each other to a smaller one.
//!
//! Whether a few operations contradict each other, if all others are released, depends on few of the others:
//! on those that add one of the same values, and on the number of operations that may have removed any value.
//! So the question is answered on a small history, and once again for each operation that is left out.

use super::{ContainerOp, Effect, NO_OPERATION, Observed, Request, distinct};
use crate::linearizability::NEVER;
use std::collections::HashSet;
use std::hash::Hash;

/// Larger sets are not reduced: it would take too long. They refute the history all the same.
const CONFLICT_MAX: usize = 64;

/// Some operations of a history, and the others that could explain them.
struct Subhistory<V> {
    initial: Vec<V>,
    /// The operations themselves, and all that add one of their values.
    operations: Vec<ContainerOp<V>>,
    /// The number of removals in the whole history.
    removals: usize,
}

/// Reduces a conflict: operations that contradict each other, unless released removals explain them. The
/// result is a contradiction whatever all other operations did. `refutes` returns whether a history, in the
/// order of its calls, is certainly not linearizable.
pub(in crate::models) fn minimized<V: Copy + Eq + Hash>(
    initial: &[V],
    operations: impl Iterator<Item = ContainerOp<V>> + Clone,
    conflict: Vec<u32>,
    refutes: impl Fn(&[V], &[ContainerOp<V>]) -> bool,
) -> Vec<u32> {
    let conflict = distinct(conflict);
    if conflict.is_empty() {
        return conflict;
    }
    let subhistory = Subhistory::new(initial, operations.clone(), &conflict);
    // If a refused add is released, it may have added one of the values a second time.
    let conflict = distinct(conflict.into_iter().chain(subhistory.refused()));
    let contradicts = |ids: &[u32]| refutes(&subhistory.initial, &subhistory.with_released(ids));
    if !contradicts(&conflict) {
        // Only if all removals are included can none of them have removed the values that contradict.
        let removals =
            operations.filter(|operation| operation.request == Request::Remove).map(|operation| operation.id);
        return distinct(conflict.into_iter().chain(removals));
    }
    if conflict.len() > CONFLICT_MAX {
        return conflict;
    }
    let mut kept = conflict.clone();
    for id in conflict.iter().rev() {
        let without: Vec<u32> = kept.iter().copied().filter(|other| other != id).collect();
        if contradicts(&without) {
            kept = without;
        }
    }
    kept
}

impl<V: Copy + Eq + Hash> Subhistory<V> {
    fn new(
        initial: &[V],
        operations: impl Iterator<Item = ContainerOp<V>> + Clone,
        conflict: &[u32],
    ) -> Subhistory<V> {
        let conflict: HashSet<u32> = conflict.iter().copied().collect();
        let own = operations.clone().filter(|operation| conflict.contains(&operation.id));
        let values: HashSet<V> = own.filter_map(|operation| operation.value()).collect();
        let removals = operations.clone().filter(|operation| operation.request == Request::Remove).count();
        let matters = |operation: &ContainerOp<V>| match operation.request {
            Request::Add(value) => values.contains(&value),
            Request::Remove | Request::Peek => conflict.contains(&operation.id),
        };
        let initial = initial.iter().copied().filter(|value| values.contains(value)).collect();
        Subhistory { initial, operations: operations.filter(matters).collect(), removals }
    }

    /// The operations that were asked to add a value and did not.
    fn refused(&self) -> impl Iterator<Item = u32> {
        let is_refused = |operation: &&ContainerOp<V>| {
            matches!((operation.request, operation.effect), (Request::Add(_), Effect::Peek(_)))
        };
        self.operations.iter().filter(is_refused).map(|operation| operation.id)
    }

    /// The history in which all other operations are released.
    fn with_released(&self, held: &[u32]) -> Vec<ContainerOp<V>> {
        let held: HashSet<u32> = held.iter().copied().collect();
        let is_held = |operation: &&ContainerOp<V>| held.contains(&operation.id);
        let held_removals = self
            .operations
            .iter()
            .filter(is_held)
            .filter(|operation| operation.request == Request::Remove)
            .count();
        // More unknown removals than values make no difference.
        let unknown_removals =
            (self.removals - held_removals).min(self.operations.len() + self.initial.len());
        let removal = ContainerOp {
            effect: Effect::Remove(Observed::Unknown),
            call: 0,
            done: NEVER,
            id: NO_OPERATION,
            request: Request::Remove,
        };
        let released =
            self.operations.iter().filter(|operation| !is_held(operation)).filter_map(|operation| {
                match operation.request {
                    Request::Add(value) => {
                        Some(ContainerOp { effect: Effect::Add(value), call: 0, done: NEVER, ..*operation })
                    }
                    Request::Remove | Request::Peek => None,
                }
            });
        let mut history: Vec<ContainerOp<V>> =
            std::iter::repeat_n(removal, unknown_removals).chain(released).collect();
        history.extend(self.operations.iter().filter(is_held));
        history
    }
}
