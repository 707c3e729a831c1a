//! Sets with add, remove and contains for single elements.
//!
//! No operation acts on more than one element, so each element of each set is an object of its own (Herlihy &
//! Wing 1990, theorem 1). Its state is one bit: whether it is present.
//!
//! The answer of an operation can show whether the element was present before. `add` returns true if it was
//! absent, `remove` returns true if it was present, `contains` returns whether it is present. An add or a
//! remove may also return no such answer. A refused add found the element present, a refused remove found it
//! absent.
//!
//! If each element is added at most once, no search is needed (`added_once`).

mod added_once;
mod explain;
mod screen;
/// Clones the usual values without a call: an operation is decoded twice, which costs more than its check.
#[inline(always)]
fn copy(value: &Value) -> Value {
    match value {
        Value::Nil => Value::Nil,
        Value::Int(number) => Value::Int(*number),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests;

use super::{key_column, key_of};
use crate::linearizability::Linearizability;
use elenchus_core::model::Model;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Vocabulary};
use std::collections::BTreeSet;

/// An operation on an element of a set.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ElementOp {
    /// The set.
    pub key: Value,
    /// The element.
    pub element: Value,
    /// The action.
    pub request: Request,
}

/// The actions on an element.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Request {
    /// Adds the element.
    Add,
    /// Removes the element.
    Remove,
    /// Returns whether the element is present.
    Contains,
}

/// The answer of a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ElementRet {
    /// The operation took effect; it is unknown whether it changed anything.
    Done,
    /// Whether the add or the remove changed the set, or whether the element is present.
    Answer(bool),
}

/// The sequential set of elements, with the initial elements `initial`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ElementSet {
    /// The initial elements of every set.
    pub initial: BTreeSet<Value>,
}

impl ElementSet {
    /// The checker of recorded histories.
    pub(super) fn checker(self) -> Linearizability<ElementSet, ElementSetVocabulary> {
        Linearizability::new(self, ElementSetVocabulary).with_screen(screen::screen)
    }
}

impl ElementOp {
    /// Whether the element was present just before this operation, if the outcome determines it.
    fn present_before(&self, outcome: &Outcome<ElementRet>) -> Option<bool> {
        let answer = match outcome {
            Outcome::Ok(ElementRet::Answer(answer)) => *answer,
            Outcome::Fail(Failure::Refused(saw)) => match (self.request, saw) {
                (Request::Add, _) => return Some(true),
                (Request::Remove, _) => return Some(false),
                (Request::Contains, Some(ElementRet::Answer(answer))) => *answer,
                (Request::Contains, _) => return None,
            },
            _ => return None,
        };
        Some(if self.request == Request::Add { !answer } else { answer })
    }

    /// Whether the element is present after this operation; `None` if the operation cannot change it.
    fn present_after(&self, outcome: &Outcome<ElementRet>) -> Option<bool> {
        if matches!(outcome, Outcome::Fail(_)) {
            return None;
        }
        match self.request {
            Request::Add => Some(true),
            Request::Remove => Some(false),
            Request::Contains => None,
        }
    }
}

impl Model for ElementSet {
    type Op = ElementOp;
    type Ret = ElementRet;
    /// The set and the element.
    type Key = (Value, Value);
    type State = bool;

    fn init(&self, key: &(Value, Value)) -> bool {
        self.initial.contains(&key.1)
    }

    fn step(
        &self,
        present: &bool,
        op: &ElementOp,
        outcome: &Outcome<ElementRet>,
    ) -> impl IntoIterator<Item = bool> {
        let admitted = op.present_before(outcome).is_none_or(|before| before == *present);
        admitted.then(|| op.present_after(outcome).unwrap_or(*present))
    }

    #[inline]
    fn key(&self, op: &ElementOp) -> (Value, Value) {
        (copy(&op.key), copy(&op.element))
    }

    fn describe(&self, op: &ElementOp, outcome: &Outcome<ElementRet>) -> String {
        let name = match op.request {
            Request::Add => "add",
            Request::Remove => "remove",
            Request::Contains => "contains",
        };
        let what = format!("{name} {}", op.element);
        match outcome {
            Outcome::Ok(ElementRet::Answer(answer)) => format!("{what} → {answer}"),
            Outcome::Ok(ElementRet::Done) => what,
            Outcome::Fail(Failure::Refused(_)) => format!("{what} refused"),
            Outcome::Fail(Failure::NotDone(_)) => format!("{what} failed"),
            Outcome::Info(_) => format!("{what} (indeterminate)"),
        }
    }

    fn inert(&self, op: &ElementOp, outcome: &Outcome<ElementRet>) -> bool {
        let after = op.present_after(outcome);
        after.is_none() || op.present_before(outcome) == after
    }

    /// After an add and a remove without a known answer, the state depends on their order.
    fn order_free(&self, op: &ElementOp, outcome: &Outcome<ElementRet>) -> bool {
        op.present_after(outcome).is_none() || op.present_before(outcome).is_some()
    }

    fn target(&self, op: &ElementOp) -> Option<bool> {
        match op.request {
            Request::Add => Some(true),
            Request::Remove => Some(false),
            Request::Contains => None,
        }
    }

    fn source(&self, op: &ElementOp, outcome: &Outcome<ElementRet>) -> Option<bool> {
        op.present_before(outcome)
    }
}

/// The recorded form of element operations: `add`, `remove` and `contains` with their element. A completion
/// contains true or false; any other value (Jepsen repeats the element) means that the answer is unknown,
/// which is an error for `contains`. Elements that are themselves true or false cannot be distinguished from
/// answers and are treated as answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ElementSetVocabulary;

impl Vocabulary for ElementSetVocabulary {
    type Op = ElementOp;
    type Ret = ElementRet;

    fn encode_op(&self, op: &ElementOp) -> Call {
        let f = match op.request {
            Request::Add => "add",
            Request::Remove => "remove",
            Request::Contains => "contains",
        };
        Call { f, key: key_column(&op.key), value: op.element.clone() }
    }

    fn encode_ret(&self, _op: &ElementOp, ret: &ElementRet) -> Value {
        match ret {
            ElementRet::Done => Value::Nil,
            ElementRet::Answer(answer) => Value::Bool(*answer),
        }
    }

    #[inline(always)]
    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<ElementOp, String> {
        let request = match f {
            "add" => Request::Add,
            "remove" => Request::Remove,
            "contains" => Request::Contains,
            _ => {
                return Err(format!(
                    "unsupported function {f:?} for a set of elements: expected add, remove or contains"
                ));
            }
        };
        Ok(ElementOp { key: key_of(key), element: copy(value), request })
    }

    #[inline]
    fn decode_ret(&self, op: &ElementOp, value: &Value) -> Result<ElementRet, String> {
        match (op.request, value) {
            (_, Value::Bool(answer)) => Ok(ElementRet::Answer(*answer)),
            (Request::Contains, _) => Err(format!("contains must return true or false, not {value}")),
            _ => Ok(ElementRet::Done),
        }
    }
}
