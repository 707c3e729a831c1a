//! A model that is given as an initial state and a step function.

use crate::linearizability::Insight;
use elenchus_core::model::Model;
use elenchus_core::outcome::{Failure, Outcome};
use std::fmt::Debug;
use std::hash::{Hash, Hasher};

pub(super) struct StepModel<'f, S, O, R> {
    pub initial: S,
    pub step: &'f (dyn Fn(&mut S, &O) -> R + Sync),
}

impl<S, O, R> Model for StepModel<'_, S, O, R>
where
    S: Clone + Debug + Eq + Hash + Send + Sync,
    O: Clone + Debug + PartialEq + Send + Sync,
    R: Clone + Debug + PartialEq + Send + Sync,
{
    type Op = O;
    type Ret = R;
    type Key = ();
    type State = S;

    fn init(&self, (): &()) -> S {
        self.initial.clone()
    }

    fn step(&self, state: &S, op: &O, outcome: &Outcome<R>) -> impl IntoIterator<Item = S> {
        let mut next = state.clone();
        let expected = (self.step)(&mut next, op);
        let is_possible = match outcome {
            Outcome::Ok(result) => *result == expected,
            Outcome::Fail(Failure::Refused(Some(saw))) => *saw == expected && next == *state,
            Outcome::Fail(_) => next == *state,
            Outcome::Info(_) => true,
        };
        is_possible.then_some(next)
    }

    fn key(&self, _: &O) {}

    fn describe(&self, op: &O, outcome: &Outcome<R>) -> String {
        match outcome {
            Outcome::Ok(result) => format!("{op:?} → {result:?}"),
            Outcome::Fail(Failure::Refused(Some(saw))) => format!("{op:?} refused, saw {saw:?}"),
            Outcome::Fail(Failure::Refused(None)) => format!("{op:?} refused"),
            Outcome::Fail(Failure::NotDone(_)) => format!("{op:?} failed"),
            Outcome::Info(_) => format!("{op:?} (indeterminate)"),
        }
    }

    /// Only hashing sees the heap of any type. Collections have spare capacity, so its bytes count twice.
    fn weight(&self, state: &S) -> usize {
        let mut bytes = ByteCount(0);
        state.hash(&mut bytes);
        size_of::<S>() + 2 * bytes.0
    }
}

impl<S, O, R> Insight for StepModel<'_, S, O, R>
where
    Self: Model,
{
    fn key_text(&self, _: &Self::Key) -> Option<String> {
        None
    }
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
