//! A register without hints, which a test can change in one respect.

use crate::models::register::{Register, RegisterOp, RegisterRet};
use elenchus_core::model::Model;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;

/// How a register differs from a correct one without hints.
pub(super) trait Quirk: Default + Sync {
    /// Whether it claims, wrongly, that the order of its operations does not matter.
    const ORDER_FREE: bool = false;

    /// Called before each step.
    fn before_step(_op: &RegisterOp) {}
}

/// No difference.
impl Quirk for () {}

#[derive(Default)]
pub(super) struct QuirkyRegister<Q> {
    register: Register,
    pub quirk: Q,
}

impl<Q: Quirk> Model for QuirkyRegister<Q> {
    type Op = RegisterOp;
    type Ret = RegisterRet;
    type Key = Value;
    type State = Value;

    fn init(&self, key: &Value) -> Value {
        self.register.init(key)
    }

    fn step(
        &self,
        state: &Value,
        op: &RegisterOp,
        outcome: &Outcome<RegisterRet>,
    ) -> impl IntoIterator<Item = Value> {
        Q::before_step(op);
        self.register.step(state, op, outcome)
    }

    fn key(&self, op: &RegisterOp) -> Value {
        self.register.key(op)
    }

    fn describe(&self, op: &RegisterOp, outcome: &Outcome<RegisterRet>) -> String {
        self.register.describe(op, outcome)
    }

    fn order_free(&self, _: &RegisterOp, _: &Outcome<RegisterRet>) -> bool {
        Q::ORDER_FREE
    }
}
