//! Counts the time, memory and steps that a check has used, against its budget.

use elenchus_core::budget::Budget;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// Why a search ended without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spent {
    /// The deadline passed.
    Time,
    /// The memory limit was reached.
    Memory,
    /// The limit on the number of steps was reached.
    Steps,
    /// Another thread found the answer first.
    Stopped,
}

impl Spent {
    /// The reason as text.
    pub fn why(self) -> &'static str {
        match self {
            Spent::Time => "the time limit was reached",
            Spent::Memory => "the memory limit was reached",
            Spent::Steps => "the step limit was reached",
            Spent::Stopped => "the check was stopped",
        }
    }
}

/// What one thread uses of a budget that all threads share.
///
/// While steps are fast, the clock is read only every few steps; while they are slow, at every step. A slow
/// model therefore exceeds the deadline by one step at most.
pub(super) struct BudgetUsage<'b> {
    budget: &'b Budget,
    total_bytes: &'b AtomicUsize,
    stop: Option<&'b AtomicBool>,
    /// Bytes that stay allocated as long as this value exists, in addition to those that `set_bytes` reports.
    base_bytes: usize,
    own_bytes: usize,
    unread_steps: u32,
    read_interval: u32,
    read_at: Option<Instant>,
    steps_left: u64,
}

impl<'b> BudgetUsage<'b> {
    /// The usage of one thread; `total_bytes` is the number of bytes that all threads hold together.
    pub(super) fn new(budget: &'b Budget, total_bytes: &'b AtomicUsize) -> BudgetUsage<'b> {
        BudgetUsage {
            budget,
            total_bytes,
            stop: None,
            base_bytes: 0,
            own_bytes: 0,
            unread_steps: 0,
            read_interval: 1,
            read_at: None,
            steps_left: u64::MAX,
        }
    }

    /// The usage of another thread under the same budget; it also ends once `stop` is set.
    pub(super) fn for_thread<'c>(&self, stop: &'c AtomicBool) -> BudgetUsage<'c>
    where
        'b: 'c,
    {
        let mut usage = BudgetUsage::new(self.budget, self.total_bytes).with_steps(self.steps_left);
        usage.stop = Some(stop);
        usage
    }

    pub(super) fn budget(&self) -> &'b Budget {
        self.budget
    }

    /// Whether the limit on steps was reached.
    pub(super) fn is_out_of_steps(&self) -> bool {
        self.steps_left == 0
    }

    /// The number of bytes that all threads together may hold.
    pub(super) fn memory_max(&self) -> usize {
        self.budget.memory_max
    }

    /// Sets the limit on steps.
    pub(super) fn with_steps(mut self, steps: u64) -> BudgetUsage<'b> {
        self.steps_left = steps;
        self
    }

    /// Counts a step. Fails if a limit on steps or time was reached, or if the thread was stopped.
    #[inline]
    pub(super) fn count_step(&mut self) -> Result<(), Spent> {
        self.steps_left = self.steps_left.checked_sub(1).ok_or(Spent::Steps)?;
        self.unread_steps += 1;
        if self.unread_steps < self.read_interval { Ok(()) } else { self.check_time() }
    }

    #[inline(never)]
    fn check_time(&mut self) -> Result<(), Spent> {
        let now = Instant::now();
        let slow = self.read_at.is_none_or(|before| now.duration_since(before) > Duration::from_micros(500));
        self.read_interval =
            if slow { (self.read_interval / 4).max(1) } else { (self.read_interval * 2).min(128) };
        self.read_at = Some(now);
        self.unread_steps = 0;
        if self.stop.is_some_and(|stop| stop.load(Ordering::Relaxed)) {
            return Err(Spent::Stopped);
        }
        if self.budget.is_over() { Err(Spent::Time) } else { Ok(()) }
    }

    /// Adds bytes that stay allocated as long as this value exists.
    pub(super) fn add_base_bytes(&mut self, bytes: usize) -> Result<(), Spent> {
        let before = self.base_bytes;
        self.base_bytes += bytes;
        self.set_bytes(self.own_bytes - before)
    }

    /// Sets the number of bytes that this thread holds now.
    pub(super) fn set_bytes(&mut self, bytes: usize) -> Result<(), Spent> {
        let bytes = self.base_bytes.saturating_add(bytes);
        let total_bytes = if bytes >= self.own_bytes {
            self.total_bytes.fetch_add(bytes - self.own_bytes, Ordering::Relaxed) + bytes - self.own_bytes
        } else {
            self.total_bytes.fetch_sub(self.own_bytes - bytes, Ordering::Relaxed) - (self.own_bytes - bytes)
        };
        self.own_bytes = bytes;
        if total_bytes > self.budget.memory_max { Err(Spent::Memory) } else { Ok(()) }
    }
}

/// The bytes of a vector, including its next reallocation if that is close.
pub(super) fn vec_bytes<T>(vector: &Vec<T>) -> usize {
    vector.capacity().max(2 * vector.len()) * size_of::<T>()
}

impl Drop for BudgetUsage<'_> {
    fn drop(&mut self) {
        self.total_bytes.fetch_sub(self.own_bytes, Ordering::Relaxed);
    }
}
