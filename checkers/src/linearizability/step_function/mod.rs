//! A model that is only an initial state and a step function, and the searches that compete on it.
//!
//! The general search depends on hints, which such a model lacks. So four methods take turns, each time with twice
//! the work, and the first answer counts:
//!
//! | method | decides |
//! |---|---|
//! | `backtracking`, in the order of returns and of calls | most histories |
//! | `groups` | valid histories of an object with independent parts, if no key function names them |
//! | `sweep` | violations among many concurrent operations |
//! | the general `search` | violations among many indeterminate operations, and those that take effect late |

mod backtracking;
mod dead_ends;
mod groups;
mod states;
mod sweep;
#[cfg(test)]
mod tests;

pub(crate) use groups::guess as guess_groups;

use super::judge::decide;
use super::search::Strategy;
use super::search_result::{SearchResult, SearchStats};
use super::usage::BudgetUsage;
use super::{Insight, Shortcut, Task};
use backtracking::{Backtracking, Decision, Interval};
use elenchus_core::budget::Budget;
use elenchus_core::model::Model;
use elenchus_core::outcome::{Failure, Outcome};
use states::States;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// How many configurations backtracking may waste in its first turn.
const FIRST_TURN: u64 = 128;
/// The breadth-first searches sit out the shorter turns, which decide nearly all valid histories.
const BREADTH_TURN_MIN: u64 = 4_096;
/// Backtracking calls the model about so many times for each configuration.
const STEPS_PER_CONFIGURATION: u64 = 4;

/// A deterministic model, whose states can be changed in place. A result of `None` is not checked.
pub(crate) trait Deterministic: Insight<Ret = Option<Self::Answer>> + Sized {
    /// A recorded result.
    type Answer: Clone;
    /// What the step function returns.
    type Output: PartialEq;

    fn apply(&self, state: &mut Self::State, op: &Self::Op) -> Self::Output;

    fn is_answer(output: &Self::Output, answer: &Self::Answer) -> bool;

    /// Whether an operation that gave this output can have had this outcome.
    fn fits(
        &self,
        op: &Self::Op,
        outcome: &Outcome<Self::Ret>,
        output: &Self::Output,
        has_changed: bool,
    ) -> bool;
}

/// The model of one check.
pub(crate) struct StepFunction<'a, S, O, R, K> {
    pub initial: &'a S,
    pub step: &'a (dyn Fn(&mut S, &O) -> R + Sync),
    pub key: Option<&'a (dyn Fn(&O) -> K + Sync)>,
    pub is_read_only: &'a (dyn Fn(&O) -> bool + Sync),
    pub budget: &'a Budget,
    /// The bytes that the searches of all keys hold.
    pub memory: AtomicUsize,
    /// Whether some key was not decided in the first turn.
    pub was_hard: AtomicBool,
    /// An operation that is declared read-only, and changed a state. No answer can be trusted then.
    pub wrongly_read_only: OnceLock<&'a O>,
}

impl<'a, S, O, R, K> Model for StepFunction<'a, S, O, R, K>
where
    S: Clone + Debug + Eq + Hash + Send + Sync,
    O: Debug + PartialEq + Sync,
    R: Debug + PartialEq + Sync + 'a,
    K: Clone + Debug + Ord + Send + Sync,
{
    type Op = &'a O;
    type Ret = Option<&'a R>;
    type Key = Option<K>;
    type State = S;

    fn init(&self, _key: &Option<K>) -> S {
        self.initial.clone()
    }

    fn step(&self, state: &S, op: &Self::Op, outcome: &Outcome<Self::Ret>) -> impl IntoIterator<Item = S> {
        let mut next = state.clone();
        let output = self.apply(&mut next, op);
        self.fits(op, outcome, &output, next != *state).then_some(next)
    }

    fn key(&self, op: &Self::Op) -> Option<K> {
        self.key.map(|key| key(op))
    }

    fn describe(&self, op: &Self::Op, outcome: &Outcome<Self::Ret>) -> String {
        match outcome {
            Outcome::Ok(Some(result)) => format!("{op:?} → {result:?}"),
            Outcome::Ok(None) => format!("{op:?}"),
            Outcome::Fail(Failure::Refused(Some(Some(saw)))) => format!("{op:?} refused, saw {saw:?}"),
            Outcome::Fail(Failure::Refused(_)) => format!("{op:?} refused"),
            Outcome::Fail(Failure::NotDone(_)) => format!("{op:?} failed"),
            Outcome::Info(_) => format!("{op:?} (indeterminate)"),
        }
    }

    fn inert(&self, op: &Self::Op, outcome: &Outcome<Self::Ret>) -> bool {
        matches!(outcome, Outcome::Fail(_)) || (self.is_read_only)(op)
    }

    /// Only hashing sees the heap of any type. Collections have spare capacity, so its bytes count twice.
    fn weight(&self, state: &S) -> usize {
        let mut bytes = ByteCount(0);
        state.hash(&mut bytes);
        size_of::<S>() + 2 * bytes.0
    }
}

impl<'a, S, O, R, K> Deterministic for StepFunction<'a, S, O, R, K>
where
    S: Clone + Debug + Eq + Hash + Send + Sync,
    O: Debug + PartialEq + Sync,
    R: Debug + PartialEq + Sync + 'a,
    K: Clone + Debug + Ord + Send + Sync,
{
    type Answer = &'a R;
    type Output = R;

    fn apply(&self, state: &mut S, op: &&'a O) -> R {
        (self.step)(state, op)
    }

    fn is_answer(output: &R, answer: &&'a R) -> bool {
        output == *answer
    }

    fn fits(&self, op: &&'a O, outcome: &Outcome<Option<&'a R>>, output: &R, has_changed: bool) -> bool {
        if has_changed && (self.is_read_only)(op) {
            self.wrongly_read_only.get_or_init(|| op);
        }
        match outcome {
            Outcome::Ok(Some(result)) => *result == output,
            Outcome::Fail(Failure::Refused(Some(Some(saw)))) => *saw == output && !has_changed,
            Outcome::Fail(_) => !has_changed,
            Outcome::Ok(None) | Outcome::Info(_) => true,
        }
    }
}

impl<'a, S, O, R, K> Insight for StepFunction<'a, S, O, R, K>
where
    S: Clone + Debug + Eq + Hash + Send + Sync,
    O: Debug + PartialEq + Sync,
    R: Debug + PartialEq + Sync + 'a,
    K: Clone + Debug + Ord + Send + Sync,
{
    /// After `None`, the general search has the rest of the budget.
    fn shortcut(&self, tasks: &[Task<'_, Self>]) -> Option<Shortcut> {
        let usage = || BudgetUsage::new(self.budget, &self.memory);
        let mut search = backtracking(self, self.initial, tasks, usage());
        let mut sweep = sweep::Sweep::new();
        let mut turn = FIRST_TURN;
        loop {
            match search.resume(turn).ok()? {
                Some(Decision::Order(_)) => return Some(Shortcut::Linearizable),
                Some(Decision::RefutedAt(task)) => return Some(Shortcut::RefutedAt(tasks[task as usize].id)),
                None => self.was_hard.store(true, Ordering::Relaxed),
            }
            if turn == FIRST_TURN && self.key.is_none() && groups::accept(self, self.initial, tasks, &usage) {
                return Some(Shortcut::Linearizable);
            }
            if turn >= BREADTH_TURN_MIN
                && let Some(task) = search.resume_sweep(&mut sweep, 2 * turn).ok()?
            {
                return Some(Shortcut::RefutedAt(tasks[task as usize].id));
            }
            if turn >= BREADTH_TURN_MIN && tasks.iter().any(Task::in_doubt) {
                let usage = &mut usage().with_steps(2 * STEPS_PER_CONFIGURATION * turn);
                let stats = &mut SearchStats::default();
                match decide(self, &None, tasks.to_vec(), Strategy::MostlyInDoubt, usage, stats) {
                    SearchResult::Linearizable => return Some(Shortcut::Linearizable),
                    SearchResult::Refuted(refuted) => return Some(Shortcut::RefutedAt(refuted.id)),
                    SearchResult::Unknown(..) => {}
                }
            }
            turn *= 2;
        }
    }

    fn key_text(&self, key: &Option<K>) -> Option<String> {
        key.as_ref().map(|key| format!("{key:?}"))
    }
}

fn backtracking<'s, M: Deterministic>(
    model: &'s M,
    initial: &M::State,
    tasks: &'s [Task<'s, M>],
    usage: BudgetUsage<'s>,
) -> Backtracking<'s> {
    let interval = |task: &Task<'_, M>| Interval {
        call: task.call,
        done: task.done,
        is_inert: model.inert(task.op, task.outcome),
    };
    let states = States::new(model, initial.clone(), tasks);
    Backtracking::new(tasks.iter().map(interval).collect(), Box::new(states), usage)
}

struct ByteCount(usize);

impl Hasher for ByteCount {
    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    fn finish(&self) -> u64 {
        self.0 as u64
    }
}
