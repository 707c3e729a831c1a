//! A refuted key, and whether some of its operations refute it with all others released.

use super::super::Insight;
use super::super::judge::decide;
use super::super::search::Strategy;
use super::super::search_result::{SearchResult, SearchStats};
use super::super::shortcut::{self, Shortcut};
use super::super::task::{NEVER, Position, Task};
use super::super::time_estimate::TimeEstimate;
use super::super::usage::BudgetUsage;
use elenchus_core::budget::Budget;
use elenchus_core::event::Index;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use std::sync::atomic::AtomicUsize;

/// The step limit for testing one set. A set that is not decided by then is not reduced in this way. The key
/// is refuted in any case.
const STEPS_MAX: u64 = 500_000;

/// The step limit for the longest partial linearization.
const PARTIAL_STEPS_MAX: u64 = 20_000_000;

/// The limits of one answer.
pub(super) struct Limits<'a> {
    pub budget: &'a Budget,
    pub estimate: TimeEstimate<'a>,
    pub memory: AtomicUsize,
}

/// What is asked about a set of held operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Question {
    /// Whether it refutes with the others released, as defined.
    Exact,
    /// Whether those called up to this position refute. What refutes here also refutes as defined.
    UpTo(Position),
    /// The same, decided only where that is quick.
    QuicklyUpTo(Position),
}

/// What the search for evidence needs to know about an operation.
pub(super) struct Interval {
    pub call: Index,
    pub done: Index,
    /// Whether it certainly did not happen and observed nothing.
    pub is_not_done: bool,
    /// Whether it can never change the state.
    pub is_inert: bool,
}

/// A refuted key, independent of the model's types. Operations are indices into those of the key.
pub(super) trait RefutedKey {
    fn interval(&self, at: usize) -> Interval;

    /// The operations that the model suspects.
    fn suspects(&self, failed: usize) -> Vec<usize>;

    /// Whether the history is not linearizable if all operations but the `held` ones are released, by the
    /// model's shortcut or by search; `None` if that was not decided.
    fn refutes(&self, held: &[bool], asked: Question, limits: &Limits<'_>) -> Option<bool>;

    /// The held operation at whose return no linearization is left.
    fn guilty(&self, held: &[bool], limits: &Limits<'_>) -> Option<u32>;

    /// The operations that contradict each other according to the model, in the log up to `end` or in all of
    /// it; empty if the model does not say.
    fn contradiction(&self, end: Option<Position>, limits: &Limits<'_>) -> Vec<u32>;

    /// The longest linearization of the first `called` operations before `end`, the return that failed.
    fn partial(&self, called: usize, end: Index, limits: &Limits<'_>) -> Vec<u32>;
}

/// The operations of a key, with its model.
pub(super) struct ModelKey<'a, M: Model> {
    pub model: &'a M,
    pub key: M::Key,
    pub operations: &'a [Operation<M::Op, M::Ret>],
    /// The operations of the key, as indices into `operations`. One that certainly did not happen can be held
    /// (it did not happen) or released like any other.
    pub part: &'a [usize],
    /// Where the log is taken to end.
    pub horizon: Position,
    pub doubt: &'a Outcome<M::Ret>,
}

impl<'a, M: Insight> ModelKey<'a, M> {
    /// The tasks, all but the held ones released. Of the held ones, only those called by `end`.
    fn tasks(&self, held: &[bool], end: Position) -> Vec<Task<'a, M>> {
        let mut tasks = Vec::with_capacity(self.part.len());
        // Released operations count as called before all others.
        for (at, i) in self.part.iter().enumerate() {
            if !held[at] {
                tasks.push(Task::released(&self.operations[*i], at as u32, self.doubt));
            }
        }
        for (at, i) in self.part.iter().enumerate() {
            if held[at]
                && let Some(task) = Task::new(&self.operations[*i], at as u32)
                && task.call <= end
            {
                tasks.extend(task.before(self.horizon));
            }
        }
        tasks
    }

    fn search(
        &self,
        tasks: Vec<Task<'a, M>>,
        order: Strategy,
        steps: u64,
        limits: &Limits<'_>,
    ) -> SearchResult {
        let mut usage = BudgetUsage::new(limits.budget, &limits.memory).with_steps(steps);
        decide(self.model, &self.key, tasks, order, &mut usage, &mut SearchStats::default())
    }
}

impl<M: Insight> RefutedKey for ModelKey<'_, M> {
    fn interval(&self, at: usize) -> Interval {
        let Operation { op, outcome, call, done, .. } = &self.operations[self.part[at]];
        let is_not_done = matches!(outcome, Outcome::Fail(Failure::NotDone(_)));
        Interval { call: *call, done: *done, is_not_done, is_inert: self.model.inert(op, outcome) }
    }

    fn suspects(&self, failed: usize) -> Vec<usize> {
        let own: Vec<_> = self.part.iter().map(|i| &self.operations[*i]).collect();
        self.model.suspects(&own, failed)
    }

    fn refutes(&self, held: &[bool], asked: Question, limits: &Limits<'_>) -> Option<bool> {
        let (strategy, end) = match asked {
            Question::Exact => (Strategy::Whether, NEVER),
            Question::UpTo(end) => (Strategy::Whether, end),
            Question::QuicklyUpTo(end) => (Strategy::QuicklyWhether, end),
        };
        let tasks = self.tasks(held, end);
        match limits.estimate.ask(self.model, &tasks).ok()? {
            Some(shortcut) => Some(shortcut != Shortcut::Linearizable),
            None => match self.search(tasks, strategy, STEPS_MAX, limits) {
                SearchResult::Refuted(_) => Some(true),
                SearchResult::Linearizable => Some(false),
                SearchResult::Unknown(..) => None,
            },
        }
    }

    fn guilty(&self, held: &[bool], limits: &Limits<'_>) -> Option<u32> {
        let tasks = self.tasks(held, NEVER);
        let refuted = match shortcut::ask(self.model, &tasks, &limits.estimate) {
            Some(found) => found.err(),
            None => match self.search(tasks, Strategy::MostlyInDoubt, STEPS_MAX, limits) {
                SearchResult::Refuted(refuted) => Some(refuted),
                _ => None,
            },
        };
        refuted.map(|refuted| refuted.id)
    }

    fn contradiction(&self, end: Option<Position>, limits: &Limits<'_>) -> Vec<u32> {
        let tasks = Task::some(self.operations, self.part);
        let tasks = if let Some(end) = end { shortcut::until(tasks, end) } else { tasks };
        match limits.estimate.ask(self.model, &tasks) {
            Ok(Some(Shortcut::Refuted(ids))) => ids,
            _ => Vec::new(),
        }
    }

    fn partial(&self, called: usize, end: Index, limits: &Limits<'_>) -> Vec<u32> {
        let tasks = Task::some(self.operations, &self.part[..called]);
        // The model may know a linearization of the operations before `end`.
        let mut before = Vec::with_capacity(tasks.len());
        for task in &tasks {
            before.extend(task.before(Position::from(end)));
        }
        if let Some(ids) = self.model.linearization(&before) {
            return ids;
        }
        drop(before);
        match self.search(tasks, Strategy::BreadthFirst, PARTIAL_STEPS_MAX, limits) {
            SearchResult::Refuted(refuted) => refuted.partial,
            _ => Vec::new(),
        }
    }
}
