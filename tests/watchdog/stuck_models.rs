//! Models that hang or crash.
//!
//! They are registers whose steps misbehave for all keys with names that begin with `stuck`: a step sleeps
//! for ever, allocates for ever, or aborts the process. All other keys are judged as usual.

use elenchus_checkers::Linearizability;
use elenchus_checkers::linearizability::{Insight, Subject};
use elenchus_checkers::models::register::{Register, RegisterOp, RegisterRet, RegisterVocabulary};
use elenchus_core::checker::Checker;
use elenchus_core::model::Model;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use std::time::Duration;

/// The checker of the model with this name.
pub fn named(name: &str) -> Option<Box<dyn Checker>> {
    let misbehaviour = match name {
        "adversary-sleeps" => Misbehaviour::Sleep,
        "adversary-allocates" => Misbehaviour::Allocate,
        "adversary-aborts" => Misbehaviour::Abort,
        _ => return None,
    };
    let model = StuckModel { register: Register::default(), misbehaviour };
    Some(Box::new(Linearizability::new(model, RegisterVocabulary).of(Subject::History)))
}

enum Misbehaviour {
    Sleep,
    Allocate,
    Abort,
}

struct StuckModel {
    register: Register,
    misbehaviour: Misbehaviour,
}

impl StuckModel {
    fn act(&self) -> ! {
        match self.misbehaviour {
            // The watchdog kills this process long before.
            Misbehaviour::Sleep => loop {
                std::thread::sleep(Duration::from_secs(3600));
            },
            Misbehaviour::Allocate => loop {
                std::mem::forget(vec![1u8; 1 << 20]);
            },
            Misbehaviour::Abort => std::process::abort(),
        }
    }
}

impl Model for StuckModel {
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
        if op.key().as_text().is_some_and(|key| key.starts_with("stuck")) {
            self.act();
        }
        self.register.step(state, op, outcome).into_iter().collect::<Vec<_>>()
    }

    fn key(&self, op: &RegisterOp) -> Value {
        op.key().clone()
    }

    fn describe(&self, op: &RegisterOp, outcome: &Outcome<RegisterRet>) -> String {
        self.register.describe(op, outcome)
    }
}

/// Without a shortcut, so that the search decides everything.
impl Insight for StuckModel {
    fn key_text(&self, key: &Value) -> Option<String> {
        Some(key.to_string())
    }
}
