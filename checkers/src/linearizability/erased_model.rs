//! The model without its types: operations and states are numbers.
//!
//! The search is compiled once for all models, not once for each. It uses a model through the traits
//! [`KeyOperations`] and [`StateTable`], and caches the results (`states`), so that the dynamic calls are
//! rare.

use super::hash_index::{HashIndex, Lookup};
use super::schedule::Class;
use super::task::{Position, Task};
use super::unsound::{UnsoundReduction, is_enabled};
use super::usage::vec_bytes;
use elenchus_core::model::Model;
use elenchus_core::outcome::Outcome;
use rustc_hash::FxBuildHasher;
use std::hash::BuildHasher;

/// How operations act on the states of one table.
pub(super) trait Transitions {
    /// The number of this state in the [`KeyOperations`], if an operation names it.
    fn named(&self, state: u32) -> Option<u32>;

    /// Whether an operation is possible in a state.
    fn can_follow(&self, state: u32, task: u32) -> bool;

    /// Whether an operation can change a state.
    fn can_change(&self, state: u32, task: u32) -> bool;

    /// Whether a state is, or can grow into, one that an operation names.
    fn can_grow_into(&self, state: u32, named: u32) -> bool;
}

/// The call and the return of an operation, and its number among those of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Timing {
    pub id: u32,
    pub call: Position,
    pub done: Position,
}

/// The operations of one key in the order of their calls: first those that certainly ended, then those in
/// doubt. The states are those that operations name.
pub(super) trait KeyOperations: Transitions + Sync {
    /// A new table of states for one search.
    fn table(&self) -> Box<dyn StateTable + '_>;

    /// The call and the return of an operation.
    fn timing(&self, task: u32) -> Timing;

    /// Whether the outcome of an operation may depend on the state.
    fn observes(&self, task: u32) -> bool;

    /// Whether an operation can never change a state.
    fn is_inert(&self, task: u32) -> bool;

    /// Whether an operation can only make a state grow.
    fn grows(&self, task: u32) -> bool;

    /// Whether the order of all these operations has no effect on the state after them.
    fn are_order_free(&self, tasks: std::ops::Range<u32>) -> bool;

    /// Whether two operations have equal arguments and allow the same answers.
    fn are_interchangeable(&self, one: u32, other: u32) -> bool;

    /// The only state in which an operation can have its outcome.
    fn source(&mut self, task: u32) -> Option<u32>;

    /// The only state in which an inert operation cannot have its outcome.
    fn excludes(&mut self, task: u32) -> Option<u32>;

    /// The only state that an operation can lead to if it changes the state.
    fn target(&mut self, task: u32) -> Option<u32>;

    /// The state after a blind write.
    fn blind_target(&mut self, task: u32) -> Option<u32>;
}

/// The kind of an operation, according to the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperationKind {
    /// A blind write; the state after it is pending.
    Blind,
    /// An operation that can never change the state.
    Inert(EnabledStates),
    /// Any other operation.
    Other(EnabledStates),
}

/// The states in which an operation that is not a blind write is possible, as far as the model says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EnabledStates {
    /// Unknown: the model must be asked.
    Unknown,
    /// Only the pending state.
    Only,
    /// Every state except the pending one.
    AllBut,
}

/// To how many states an operation leads from one state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextStates {
    Impossible,
    /// One state, which is pending.
    One,
    Several,
}

/// The table of states of one search, and the model that computes the next ones.
///
/// States that the model produces are *pending* until [`StateTable::intern`] numbers them, the last one
/// first.
pub(super) trait StateTable: Transitions {
    /// Produces the initial state.
    fn push_initial(&mut self);

    /// The kind of an operation that certainly ended; the state that it names becomes pending.
    fn open(&mut self, task: u32) -> OperationKind;

    /// Produces the state after a blind write.
    fn write(&mut self, task: u32);

    /// Applies an operation to a state, unless it leads to several states.
    fn follow(&mut self, state: u32, task: u32) -> NextStates;

    /// Produces all states to which an operation leads from this one; returns whether there is any.
    fn apply(&mut self, state: u32, task: u32) -> bool;

    /// The number of the last pending state; a new state gets the next number. `None` if no state is pending.
    fn intern(&mut self) -> Option<u32>;

    /// Removes all states but these, and numbers them in this order.
    fn retain(&mut self, kept: &[u32]);

    /// Bytes held, including a few states that the model may be producing.
    fn bytes(&self) -> usize;

    /// Whether two operations have equal arguments and answers.
    fn are_equal(&self, one: u32, other: u32) -> bool;

    /// Whether an indeterminate operation can be useful as the last step before `next`.
    fn may_enable(&self, task: u32, next: u32) -> bool;

    /// The first run of classes in `next` that `task` may enable. Without one, it is empty and at the end.
    fn first_enabled(&self, task: u32, classes: &[Class], next: &[u32]) -> std::ops::Range<usize> {
        let is_enabled = |class: &&u32| self.may_enable(task, classes[**class as usize].task);
        let start = next.iter().take_while(|class| !is_enabled(class)).count();
        start..start + next[start..].iter().take_while(is_enabled).count()
    }
}

/// The operations of one key, for a concrete model.
pub(super) struct ModelOperations<'m, 'h, M: Model> {
    model: &'m M,
    init: M::State,
    tasks: Vec<Task<'h, M>>,
    named: Known<M::State>,
}

impl<'m, 'h, M: Model> ModelOperations<'m, 'h, M> {
    /// `tasks` begins with the operations that certainly ended.
    pub(super) fn new(model: &'m M, init: M::State, tasks: Vec<Task<'h, M>>) -> ModelOperations<'m, 'h, M> {
        ModelOperations { model, init, tasks, named: Known::new() }
    }

    fn parts(&self, task: u32) -> (&'h M::Op, &'h Outcome<M::Ret>) {
        let task = &self.tasks[task as usize];
        (task.op, task.outcome)
    }

    fn state_written(&self, task: u32) -> Option<M::State> {
        let (op, outcome) = self.parts(task);
        if matches!(outcome, Outcome::Fail(_)) || !self.model.overwrites(op) {
            return None;
        }
        let mut after = self.model.step(&self.init, op, outcome).into_iter();
        after.next().filter(|_| after.next().is_none())
    }

    fn excluded(&self, task: u32) -> Option<M::State> {
        let (op, outcome) = self.parts(task);
        self.model.inert(op, outcome).then(|| self.model.excludes(op, outcome)).flatten()
    }

    fn grows_into_named(&self, state: &M::State, named: u32) -> bool {
        let later = self.named.state(named);
        match is_enabled(UnsoundReduction::GrowthIsIgnored) {
            true => state == later,
            false => self.model.grows_into(state, later),
        }
    }
}

impl<M: Model> Transitions for ModelOperations<'_, '_, M> {
    fn named(&self, state: u32) -> Option<u32> {
        Some(state)
    }

    fn can_follow(&self, state: u32, task: u32) -> bool {
        self.tasks[task as usize].can_follow(self.model, self.named.state(state))
    }

    fn can_change(&self, state: u32, task: u32) -> bool {
        self.tasks[task as usize].can_change(self.model, self.named.state(state))
    }

    fn can_grow_into(&self, state: u32, named: u32) -> bool {
        self.grows_into_named(self.named.state(state), named)
    }
}

impl<M: Model> KeyOperations for ModelOperations<'_, '_, M> {
    fn table(&self) -> Box<dyn StateTable + '_> {
        Box::new(ModelStates { of: self, known: Known::new(), pending: Vec::new(), weight: 0, heaviest: 0 })
    }

    fn timing(&self, task: u32) -> Timing {
        let Task { id, call, done, .. } = self.tasks[task as usize];
        Timing { id, call, done }
    }

    fn observes(&self, task: u32) -> bool {
        self.tasks[task as usize].observes(self.model)
    }

    fn is_inert(&self, task: u32) -> bool {
        let (op, outcome) = self.parts(task);
        self.model.inert(op, outcome)
    }

    fn grows(&self, task: u32) -> bool {
        let (op, outcome) = self.parts(task);
        self.model.grows(op, outcome)
    }

    fn are_order_free(&self, tasks: std::ops::Range<u32>) -> bool {
        let tasks = &self.tasks[tasks.start as usize..tasks.end as usize];
        tasks.iter().all(|task| self.model.order_free(task.op, task.outcome))
    }

    fn are_interchangeable(&self, one: u32, other: u32) -> bool {
        let ((one, outcome_of_one), (other, outcome_of_other)) = (self.parts(one), self.parts(other));
        // Both outcomes are unknown: their causes do not matter.
        one == other
            && (outcome_of_one == outcome_of_other || outcome_of_one.is_info() && outcome_of_other.is_info())
    }

    fn source(&mut self, task: u32) -> Option<u32> {
        let (op, outcome) = self.parts(task);
        Some(self.named.intern(self.model.source(op, outcome)?).0)
    }

    fn excludes(&mut self, task: u32) -> Option<u32> {
        Some(self.named.intern(self.excluded(task)?).0)
    }

    fn target(&mut self, task: u32) -> Option<u32> {
        Some(self.named.intern(self.model.target(self.parts(task).0)?).0)
    }

    fn blind_target(&mut self, task: u32) -> Option<u32> {
        Some(self.named.intern(self.state_written(task)?).0)
    }
}

/// States by number, without duplicates.
pub(super) struct Known<S> {
    states: Vec<S>,
    index: HashIndex,
}

impl<S: Eq + std::hash::Hash> Known<S> {
    pub(super) fn new() -> Known<S> {
        Known { states: Vec::new(), index: HashIndex::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.states.len()
    }

    /// Bytes held, without the heap memory of the states.
    pub(super) fn bytes(&self) -> usize {
        vec_bytes(&self.states) + self.index.bytes()
    }

    pub(super) fn state(&self, id: u32) -> &S {
        &self.states[id as usize]
    }

    /// The number of a state, and whether it is new.
    pub(super) fn intern(&mut self, state: S) -> (u32, bool) {
        let hash = FxBuildHasher.hash_one(&state);
        match self.index.find(hash, |id| self.states[id as usize] == state) {
            Lookup::Known(id) => (id, false),
            Lookup::Vacant(at) => {
                let id = self.states.len() as u32;
                self.index.fill(at, hash, id);
                self.states.push(state);
                (id, true)
            }
        }
    }

    fn find(&self, state: &S) -> Option<u32> {
        self.index.get(FxBuildHasher.hash_one(state), |id| self.states[id as usize] == *state)
    }
}

/// The number of unnumbered states that are included in the memory count.
const PENDING_MAX: usize = 4;

/// The states of one search, for a concrete model.
struct ModelStates<'s, 'm, 'h, M: Model> {
    of: &'s ModelOperations<'m, 'h, M>,
    known: Known<M::State>,
    pending: Vec<M::State>,
    /// Bytes of the states themselves.
    weight: usize,
    /// The size of the largest state.
    heaviest: usize,
}

impl<M: Model> Transitions for ModelStates<'_, '_, '_, M> {
    fn named(&self, state: u32) -> Option<u32> {
        self.of.named.find(self.known.state(state))
    }

    fn can_follow(&self, state: u32, task: u32) -> bool {
        self.of.tasks[task as usize].can_follow(self.of.model, self.known.state(state))
    }

    fn can_change(&self, state: u32, task: u32) -> bool {
        self.of.tasks[task as usize].can_change(self.of.model, self.known.state(state))
    }

    fn can_grow_into(&self, state: u32, named: u32) -> bool {
        self.of.grows_into_named(self.known.state(state), named)
    }
}

impl<M: Model> StateTable for ModelStates<'_, '_, '_, M> {
    fn push_initial(&mut self) {
        self.pending.push(self.of.init.clone());
    }

    fn open(&mut self, task: u32) -> OperationKind {
        if let Some(target) = self.of.state_written(task) {
            self.pending.push(target);
            return OperationKind::Blind;
        }
        let (op, outcome) = self.of.parts(task);
        let enabled_states = if let Some(source) = self.of.model.source(op, outcome) {
            self.pending.push(source);
            EnabledStates::Only
        } else if let Some(excluded) = self.of.excluded(task) {
            self.pending.push(excluded);
            EnabledStates::AllBut
        } else {
            EnabledStates::Unknown
        };
        match self.of.model.inert(op, outcome) {
            true => OperationKind::Inert(enabled_states),
            false => OperationKind::Other(enabled_states),
        }
    }

    fn write(&mut self, task: u32) {
        self.pending.extend(self.of.state_written(task));
    }

    fn follow(&mut self, state: u32, task: u32) -> NextStates {
        let (op, outcome) = self.of.parts(task);
        let mut after = self.of.model.step(self.known.state(state), op, outcome).into_iter();
        let Some(first) = after.next() else { return NextStates::Impossible };
        if after.next().is_some() {
            return NextStates::Several;
        }
        drop(after);
        self.pending.push(first);
        NextStates::One
    }

    fn apply(&mut self, state: u32, task: u32) -> bool {
        let (op, outcome) = self.of.parts(task);
        self.pending.extend(self.of.model.step(self.known.state(state), op, outcome));
        !self.pending.is_empty()
    }

    fn intern(&mut self) -> Option<u32> {
        let (id, is_new) = self.known.intern(self.pending.pop()?);
        if is_new {
            let weight = self.of.model.weight(self.known.state(id));
            self.weight += weight;
            self.heaviest = self.heaviest.max(weight);
        }
        Some(id)
    }

    fn retain(&mut self, kept: &[u32]) {
        let known = std::mem::replace(&mut self.known, Known::new());
        let mut states: Vec<_> = known.states.into_iter().map(Some).collect();
        self.weight = 0;
        for state in kept.iter().filter_map(|id| states[*id as usize].take()) {
            self.weight += self.of.model.weight(&state);
            self.known.intern(state);
        }
    }

    fn bytes(&self) -> usize {
        self.weight + PENDING_MAX * self.heaviest + self.known.bytes()
    }

    fn are_equal(&self, one: u32, other: u32) -> bool {
        self.of.parts(one) == self.of.parts(other)
    }

    #[inline]
    fn may_enable(&self, task: u32, next: u32) -> bool {
        let (op, outcome) = self.of.parts(next);
        // The answer of an indeterminate operation is known only at the end of a prefix; the model is not
        // asked in this case.
        self.of.tasks[next as usize].in_doubt() && !outcome.is_info()
            || self.of.model.may_enable(self.of.parts(task).0, op, outcome)
    }
}
