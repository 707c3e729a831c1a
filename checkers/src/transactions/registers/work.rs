//! Limits the work of a search.

use crate::transactions::cycles::Exhausted;
use elenchus_core::budget::Budget;
use std::cell::Cell;

/// How much work is done between two looks at the clock.
const CLOCK_INTERVAL: usize = 1 << 16;

/// Counts work, roughly in edges that are followed. Unlike a time limit, a limit on it gives the same result in each run.
pub(in crate::transactions) struct Work {
    pub budget: Budget,
    limit: usize,
    spent: Cell<usize>,
    is_late: Cell<bool>,
}

impl Work {
    pub fn new(budget: &Budget, limit: usize) -> Work {
        Work { budget: budget.clone(), limit, spent: Cell::new(0), is_late: Cell::new(false) }
    }

    /// Runs a search that may do only so much of this work.
    pub fn share<T>(&self, limit: usize, search: impl FnOnce(&Work) -> T) -> T {
        let share = Work::new(&self.budget, limit.min(self.limit.saturating_sub(self.spent())));
        let result = search(&share);
        self.add(share.spent());
        result
    }

    pub fn spent(&self) -> usize {
        self.spent.get()
    }

    pub fn add(&self, amount: usize) {
        let before = self.spent.replace(self.spent.get().saturating_add(amount));
        if before / CLOCK_INTERVAL != self.spent() / CLOCK_INTERVAL {
            self.is_late.set(self.budget.is_over());
        }
    }

    /// Adds work, and fails if the limit or the deadline has passed.
    pub fn spend(&self, amount: usize) -> Result<(), Exhausted> {
        self.add(amount);
        if self.spent() > self.limit || self.is_late.get() { Err(Exhausted) } else { Ok(()) }
    }
}
