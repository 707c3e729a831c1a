//! Whether a model's shortcut would answer before the deadline.
//!
//! A shortcut reads all operations of a key and never reads the clock. It is therefore not called if its
//! earlier calls suggest that it would end after the deadline. Before the first call on a key nothing is
//! known about its duration, and a call that takes much longer than all earlier ones exceeds the deadline by
//! the difference.

use super::Insight;
use super::shortcut::Shortcut;
use super::task::Task;
use elenchus_core::budget::Budget;
use std::cell::Cell;
use std::time::{Duration, Instant};

/// For a key with so few operations, reading the clock takes longer than the shortcut.
const UNTIMED_MAX: usize = 8;

/// The answer would come after the deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OutOfTime;

/// How long a model's shortcut takes for a key with this many operations.
pub(super) struct TimeEstimate<'b> {
    budget: &'b Budget,
    operations: usize,
    /// The longest duration so far, scaled to all operations.
    took: Cell<Duration>,
}

impl<'b> TimeEstimate<'b> {
    /// `took` is what an earlier call took for all operations, or zero.
    pub(super) fn new(budget: &'b Budget, operations: usize, took: Duration) -> TimeEstimate<'b> {
        TimeEstimate { budget, operations: operations.max(1), took: Cell::new(took) }
    }

    /// The estimated duration for all operations.
    pub(super) fn took(&self) -> Duration {
        self.took.get()
    }

    /// Whether an answer for this many operations would come before the deadline.
    pub(super) fn has_time(&self, operations: usize) -> bool {
        let share = operations as f64 / self.operations as f64;
        self.budget.remaining().is_none_or(|left| left > self.took.get().mul_f64(share))
    }

    /// Calls the model's shortcut, unless its answer would come too late.
    pub(super) fn ask<M: Insight>(
        &self,
        model: &M,
        tasks: &[Task<'_, M>],
    ) -> Result<Option<Shortcut>, OutOfTime> {
        if self.operations <= UNTIMED_MAX {
            return Ok(model.shortcut(tasks));
        }
        if !self.has_time(tasks.len()) {
            return Err(OutOfTime);
        }
        let began = Instant::now();
        let answer = model.shortcut(tasks);
        self.update(tasks.len(), began.elapsed());
        Ok(answer)
    }

    /// Short lists are ignored: their constant costs would be multiplied.
    fn update(&self, operations: usize, took: Duration) {
        if 2 * operations >= self.operations {
            let all = took.mul_f64(self.operations as f64 / operations as f64);
            self.took.set(self.took.get().max(all));
        }
    }
}
