//! The states of a step function as numbers, so that backtracking is compiled once for all models.

use super::Deterministic;
use crate::linearizability::Task;
use crate::linearizability::erased_model::Known;

/// The number of the initial state.
pub(super) const INITIAL: u32 = 0;
/// Weighing a state costs as much as hashing it, so one is weighed for so many.
const WEIGHED_EVERY: u32 = 16;
/// The most transitions that are cached. A miss asks the model again.
const CACHED_MAX: usize = 1 << 22;
/// About so many operations are tried in one state.
const CACHED_PER_STATE: usize = 8;

pub(super) trait Transitions {
    /// The state after a task; `None` if the task cannot have its outcome in this state.
    fn after(&mut self, state: u32, task: u32) -> Option<u32>;

    /// Makes room in the cache for one more state that the search may return to.
    fn expect_revisit(&mut self);

    fn bytes(&self) -> usize;
}

#[derive(Clone, Copy)]
struct Transition {
    state: u32,
    task: u32,
    after: Option<u32>,
}

const UNUSED: Transition = Transition { state: u32::MAX, task: 0, after: None };

pub(super) struct States<'s, M: Deterministic> {
    model: &'s M,
    tasks: &'s [Task<'s, M>],
    known: Known<M::State>,
    /// A copy of a known state that the last step left unchanged. It saves the next step a clone.
    spare: Option<(u32, M::State)>,
    cache: Vec<Transition>,
    revisits: usize,
    weight: usize,
}

impl<'s, M: Deterministic> States<'s, M> {
    pub fn new(model: &'s M, initial: M::State, tasks: &'s [Task<'s, M>]) -> Self {
        let mut known = Known::new();
        known.intern(initial);
        States { model, tasks, known, spare: None, cache: vec![UNUSED; 64], revisits: 0, weight: 0 }
    }

    fn step(&mut self, state: u32, task: u32) -> Option<u32> {
        let Task { op, outcome, .. } = self.tasks[task as usize];
        let before = self.known.state(state);
        let mut next = match self.spare.take() {
            Some((spare, copy)) if spare == state => copy,
            _ => before.clone(),
        };
        let output = self.model.apply(&mut next, op);
        let has_changed = next != *before;
        let fits = self.model.fits(op, outcome, &output, has_changed);
        if !has_changed {
            self.spare = Some((state, next));
            return fits.then_some(state);
        }
        if !fits {
            return None;
        }
        let (number, is_new) = self.known.intern(next);
        if is_new && number.is_multiple_of(WEIGHED_EVERY) {
            self.weight += WEIGHED_EVERY as usize * self.model.weight(self.known.state(number));
        }
        Some(number)
    }
}

impl<M: Deterministic> Transitions for States<'_, M> {
    fn after(&mut self, state: u32, task: u32) -> Option<u32> {
        // The transitions of one state are neighbours.
        let place = (state.wrapping_mul(0x9e37_79b1).wrapping_add(task)) as usize & (self.cache.len() - 1);
        let cached = self.cache[place];
        if cached.state == state && cached.task == task {
            return cached.after;
        }
        let after = self.step(state, task);
        self.cache[place] = Transition { state, task, after };
        after
    }

    fn expect_revisit(&mut self) {
        self.revisits += 1;
        let wanted = self.revisits.min(CACHED_PER_STATE * self.known.len());
        if self.cache.len() < wanted.min(CACHED_MAX) {
            self.cache = vec![UNUSED; 4 * self.cache.len()];
        }
    }

    fn bytes(&self) -> usize {
        self.weight + self.known.bytes() + size_of_val(&self.cache[..])
    }
}
