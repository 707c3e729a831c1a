//! A model that is always checked by search, for this project's tests, benchmarks and fuzzing.

use super::Insight;
use elenchus_core::model::Model;
use elenchus_core::outcome::Outcome;

/// A model with all its hints for the search, but without its [`Insight`].
pub struct WithoutShortcut<'m, M>(pub &'m M);

impl<M: Model> Insight for WithoutShortcut<'_, M> {}

impl<M: Model> Model for WithoutShortcut<'_, M> {
    type Op = M::Op;
    type Ret = M::Ret;
    type Key = M::Key;
    type State = M::State;

    fn init(&self, key: &M::Key) -> M::State {
        self.0.init(key)
    }

    fn step(
        &self,
        state: &M::State,
        op: &M::Op,
        outcome: &Outcome<M::Ret>,
    ) -> impl IntoIterator<Item = M::State> {
        self.0.step(state, op, outcome)
    }

    fn key(&self, op: &M::Op) -> M::Key {
        self.0.key(op)
    }

    fn describe(&self, op: &M::Op, outcome: &Outcome<M::Ret>) -> String {
        self.0.describe(op, outcome)
    }

    fn inert(&self, op: &M::Op, outcome: &Outcome<M::Ret>) -> bool {
        self.0.inert(op, outcome)
    }

    fn overwrites(&self, op: &M::Op) -> bool {
        self.0.overwrites(op)
    }

    fn target(&self, op: &M::Op) -> Option<M::State> {
        self.0.target(op)
    }

    fn source(&self, op: &M::Op, outcome: &Outcome<M::Ret>) -> Option<M::State> {
        self.0.source(op, outcome)
    }

    fn excludes(&self, op: &M::Op, outcome: &Outcome<M::Ret>) -> Option<M::State> {
        self.0.excludes(op, outcome)
    }

    fn grows(&self, op: &M::Op, outcome: &Outcome<M::Ret>) -> bool {
        self.0.grows(op, outcome)
    }

    fn grows_into(&self, state: &M::State, later: &M::State) -> bool {
        self.0.grows_into(state, later)
    }

    fn order_free(&self, op: &M::Op, outcome: &Outcome<M::Ret>) -> bool {
        self.0.order_free(op, outcome)
    }

    fn may_enable(&self, op: &M::Op, next: &M::Op, outcome: &Outcome<M::Ret>) -> bool {
        self.0.may_enable(op, next, outcome)
    }

    fn weight(&self, state: &M::State) -> usize {
        self.0.weight(state)
    }
}
