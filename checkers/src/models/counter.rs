//! Counters with read, add and reset, one for each key.
//!
//! An add may return nothing, the value before it (`fetch-and-add`) or the value after it (`add-and-fetch`).
//! Amounts may be negative. A refused operation changed nothing; if it returned the value that it saw, it is
//! a read.
//!
//! If there is no reset and all amounts have one sign, the values order all operations that saw one, and most
//! histories need no search (`chain`, `equal_amounts`, `subset_sums`). Otherwise the sums of the amounts that
//! can have been added bound each value (`bounds`); they can refute a history but never accept it. The
//! shortcut of `linearizability::sums` decides most other histories, and the search the rest. That is hard: a single
//! read among adds of many different amounts is a subset-sum problem.

mod bounds;
mod chain;
mod equal_amounts;
mod explain;
mod observations;
mod subset_sums;
#[cfg(test)]
mod tests;

use super::{key_column, key_of};
use crate::linearizability::sums::Additive;
use elenchus_core::model::Model;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Vocabulary};

/// An operation on a counter.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum CounterOp {
    /// Returns the value.
    Read {
        /// The counter.
        key: Value,
    },
    /// Adds an amount to the value.
    Add {
        /// The counter.
        key: Value,
        /// The amount; it may be negative.
        amount: i64,
        /// What the answer contains.
        tells: Tells,
    },
    /// Sets the value.
    Reset {
        /// The counter.
        key: Value,
        /// The new value.
        value: i64,
    },
}

/// What the answer to an add contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Tells {
    /// No value.
    Nothing,
    /// The value before the add.
    Before,
    /// The value after the add.
    After,
}

/// The answer of a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CounterRet {
    /// The operation took effect.
    Done,
    /// The value: the current one for a read, the one before or after for an add.
    Saw(i64),
}

impl CounterOp {
    /// The counter on which the operation acts.
    pub fn key(&self) -> &Value {
        match self {
            CounterOp::Read { key } | CounterOp::Add { key, .. } | CounterOp::Reset { key, .. } => key,
        }
    }

    /// The value of the counter just before this operation, if the outcome determines it.
    fn value_before(&self, outcome: &Outcome<CounterRet>) -> Option<i128> {
        let (refused, saw) = match outcome {
            Outcome::Ok(CounterRet::Saw(value)) => (false, i128::from(*value)),
            Outcome::Fail(Failure::Refused(Some(CounterRet::Saw(value)))) => (true, i128::from(*value)),
            _ => return None,
        };
        match self {
            _ if refused => Some(saw),
            CounterOp::Read { .. } | CounterOp::Add { tells: Tells::Before, .. } => Some(saw),
            CounterOp::Add { amount, tells: Tells::After, .. } => Some(saw - i128::from(*amount)),
            CounterOp::Add { tells: Tells::Nothing, .. } | CounterOp::Reset { .. } => None,
        }
    }

    /// The amount that it adds.
    fn amount(&self) -> i64 {
        if let CounterOp::Add { amount, .. } = self { *amount } else { 0 }
    }
}

/// The sequential counter, with the initial value `initial`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counter {
    /// The initial value of every counter.
    pub initial: i64,
}

impl Model for Counter {
    type Op = CounterOp;
    type Ret = CounterRet;
    type Key = Value;
    /// Wide enough for the sum of all amounts in the largest possible log.
    type State = i128;

    fn init(&self, _key: &Value) -> i128 {
        self.initial.into()
    }

    fn step(
        &self,
        state: &i128,
        op: &CounterOp,
        outcome: &Outcome<CounterRet>,
    ) -> impl IntoIterator<Item = i128> {
        let admitted = op.value_before(outcome).is_none_or(|before| before == *state);
        admitted.then(|| match op {
            _ if matches!(outcome, Outcome::Fail(_)) => *state,
            CounterOp::Read { .. } => *state,
            CounterOp::Add { amount, .. } => state.wrapping_add((*amount).into()),
            CounterOp::Reset { value, .. } => (*value).into(),
        })
    }

    fn key(&self, op: &CounterOp) -> Value {
        op.key().clone()
    }

    fn describe(&self, op: &CounterOp, outcome: &Outcome<CounterRet>) -> String {
        let what = match (op, outcome) {
            (CounterOp::Read { .. }, Outcome::Ok(CounterRet::Saw(value))) => format!("read {value}"),
            (CounterOp::Read { .. }, _) => "read".to_owned(),
            (CounterOp::Add { amount, tells, .. }, _) => {
                let what = format!("{} {amount}", name(*tells));
                match (tells, outcome) {
                    (Tells::Before | Tells::After, Outcome::Ok(CounterRet::Saw(value))) => {
                        format!("{what} → {value}")
                    }
                    _ => what,
                }
            }
            (CounterOp::Reset { value, .. }, _) => format!("reset to {value}"),
        };
        match outcome {
            Outcome::Ok(_) => what,
            Outcome::Fail(Failure::Refused(Some(CounterRet::Saw(saw)))) => {
                format!("{what} refused, saw {saw}")
            }
            Outcome::Fail(Failure::Refused(_)) => format!("{what} refused"),
            Outcome::Fail(Failure::NotDone(_)) => format!("{what} failed"),
            Outcome::Info(_) => format!("{what} (indeterminate)"),
        }
    }

    fn inert(&self, op: &CounterOp, outcome: &Outcome<CounterRet>) -> bool {
        match op {
            CounterOp::Read { .. } => true,
            CounterOp::Add { amount, .. } => *amount == 0 || matches!(outcome, Outcome::Fail(_)),
            CounterOp::Reset { .. } => matches!(outcome, Outcome::Fail(_)),
        }
    }

    fn overwrites(&self, op: &CounterOp) -> bool {
        matches!(op, CounterOp::Reset { .. })
    }

    fn target(&self, op: &CounterOp) -> Option<i128> {
        if let CounterOp::Reset { value, .. } = op { Some((*value).into()) } else { None }
    }

    fn order_free(&self, op: &CounterOp, outcome: &Outcome<CounterRet>) -> bool {
        !matches!(op, CounterOp::Reset { .. }) || matches!(outcome, Outcome::Fail(_))
    }

    fn source(&self, op: &CounterOp, outcome: &Outcome<CounterRet>) -> Option<i128> {
        op.value_before(outcome)
    }
}

/// Only for histories without a reset.
impl Additive for Counter {
    fn sum(&self, state: &i128) -> Option<i128> {
        Some(*state)
    }

    fn amount(&self, op: &CounterOp, outcome: &Outcome<CounterRet>) -> i128 {
        if matches!(outcome, Outcome::Fail(_)) { 0 } else { op.amount().into() }
    }

    fn required(&self, op: &CounterOp, outcome: &Outcome<CounterRet>) -> Option<i128> {
        op.value_before(outcome)
    }
}

fn name(tells: Tells) -> &'static str {
    match tells {
        Tells::Nothing => "add",
        Tells::Before => "fetch-and-add",
        Tells::After => "add-and-fetch",
    }
}

/// The recorded form of counter operations: `read` with value nil, then the value that was read; `add` with
/// the amount; `fetch-and-add` and `add-and-fetch` with the amount, then the value before or after; `reset`
/// with the new value. `increment` and `decrement` (`inc`, `dec`) add or subtract their value, or 1 if it is
/// nil.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CounterVocabulary;

impl CounterVocabulary {
    /// The functions of counters.
    pub const FUNCTIONS: &'static [&'static str] =
        &["read", "add", "fetch-and-add", "add-and-fetch", "reset", "increment", "decrement", "inc", "dec"];
}

impl Vocabulary for CounterVocabulary {
    type Op = CounterOp;
    type Ret = CounterRet;

    fn encode_op(&self, op: &CounterOp) -> Call {
        let (f, value) = match op {
            CounterOp::Read { .. } => ("read", Value::Nil),
            CounterOp::Add { amount, tells, .. } => (name(*tells), Value::Int(*amount)),
            CounterOp::Reset { value, .. } => ("reset", Value::Int(*value)),
        };
        Call { f, key: key_column(op.key()), value }
    }

    fn encode_ret(&self, op: &CounterOp, ret: &CounterRet) -> Value {
        match ret {
            CounterRet::Saw(value) => Value::Int(*value),
            CounterRet::Done => self.encode_op(op).value,
        }
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<CounterOp, String> {
        let key = key_of(key);
        let number = || value.as_int().ok_or_else(|| format!("{f} takes a 64-bit integer, not {value}"));
        let step = || if value.is_nil() { Ok(1) } else { number() };
        let add = |amount, tells| Ok(CounterOp::Add { key: key.clone(), amount, tells });
        match f {
            "read" => Ok(CounterOp::Read { key }),
            "reset" => Ok(CounterOp::Reset { value: number()?, key }),
            "add" => add(number()?, Tells::Nothing),
            "fetch-and-add" => add(number()?, Tells::Before),
            "add-and-fetch" => add(number()?, Tells::After),
            "increment" | "inc" => add(step()?, Tells::Nothing),
            "decrement" | "dec" => {
                let amount = step()?.checked_neg().ok_or("the amount is too large to subtract")?;
                add(amount, Tells::Nothing)
            }
            _ => Err(format!(
                "unsupported function {f:?} for a counter: expected {}",
                Self::FUNCTIONS.join(", ")
            )),
        }
    }

    fn decode_ret(&self, op: &CounterOp, value: &Value) -> Result<CounterRet, String> {
        match op {
            // A key-value store has no such key before the first add.
            CounterOp::Read { .. } if value.is_nil() => Ok(CounterRet::Saw(0)),
            CounterOp::Read { .. } | CounterOp::Add { tells: Tells::Before | Tells::After, .. } => value
                .as_int()
                .map(CounterRet::Saw)
                .ok_or_else(|| format!("a counter must return a 64-bit integer, not {value}")),
            CounterOp::Add { .. } | CounterOp::Reset { .. } => Ok(CounterRet::Done),
        }
    }
}
