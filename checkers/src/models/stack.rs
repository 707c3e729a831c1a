//! Stacks: last in, first out.
//!
//! If every value is pushed once, `elimination` decides without search; it uses `cover_counts` and
//! `interval_tree`. `pop_deadlines` computes by when values without a known pop must have been popped, and
//! `crossing` finds a small contradiction. `repeated` is a search for the other histories.
//! The state is a list that shares its tail with the states from
//! which it was derived ([`Pile`]).

mod cover_counts;
mod crossing;
mod earlier_deadlines;
mod elimination;
mod interval_tree;
mod pop_deadlines;
mod repeated;
mod state;
#[cfg(test)]
mod tests;

pub use state::Pile;

use super::intervals::conflict::minimized;
use super::intervals::explain::{Explainer, Wording};
use super::intervals::{ContainerOp, Decision, Effect, IntervalError, Intervals, Observed, Request};
use super::{heap, key_column, key_of};
use crate::linearizability::{Case, Insight, Shortcut, Task, Telling};
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Vocabulary};

/// An operation on a stack.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StackOp {
    /// Puts a value on top.
    Push {
        /// Which stack.
        key: Value,
        /// The value to push.
        value: Value,
    },
    /// Removes and returns the top value.
    Pop {
        /// Which stack.
        key: Value,
    },
    /// Returns the top value without removing it.
    Peek {
        /// Which stack.
        key: Value,
    },
}

/// The answer of a stack.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StackRet {
    /// The value was pushed.
    Done,
    /// This value was on top.
    Top(Value),
    /// The stack was empty.
    Empty,
}

impl StackOp {
    /// The stack that the operation is about.
    pub fn key(&self) -> &Value {
        match self {
            StackOp::Push { key, .. } | StackOp::Pop { key } | StackOp::Peek { key } => key,
        }
    }
}

/// The sequential stack: it contains the values that were pushed and not popped yet, at first `initial`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stack {
    /// The values that every stack holds at first, from the bottom to the top.
    pub initial: Vec<Value>,
}

impl Stack {
    /// A stack that at first holds the items of a list, the last one on top.
    ///
    /// # Errors
    /// If this is not a list, a text that says what was expected.
    pub fn holding(initial: &Value) -> Result<Stack, String> {
        match initial {
            Value::Nil => Ok(Stack::default()),
            Value::Vector(items) | Value::List(items) if !items.iter().any(Value::is_nil) => {
                Ok(Stack { initial: items.to_vec() })
            }
            _ => Err(format!(
                "the initial value of a stack must be a list without nil, top last, not {initial}"
            )),
        }
    }
}

/// The effect of an operation on the stack.
fn effect<'h>(op: &'h StackOp, outcome: &'h Outcome<StackRet>) -> Effect<&'h Value> {
    if let (StackOp::Push { .. }, Outcome::Fail(_)) = (op, outcome) {
        // A bounded stack may be full, but its limit is not known: a refused push changed nothing and gives
        // no information.
        return Effect::Peek(Observed::Unknown);
    }
    let seen = match outcome {
        Outcome::Info(_) => Observed::Unknown,
        Outcome::Ok(StackRet::Top(value)) | Outcome::Fail(Failure::Refused(Some(StackRet::Top(value)))) => {
            Observed::Value(value)
        }
        Outcome::Ok(StackRet::Empty) | Outcome::Fail(Failure::Refused(Some(StackRet::Empty) | None)) => {
            Observed::Empty
        }
        Outcome::Ok(StackRet::Done) | Outcome::Fail(_) => match op {
            StackOp::Push { value, .. } if outcome.is_ok() => return Effect::Add(value),
            _ => return Effect::Impossible,
        },
    };
    match op {
        StackOp::Push { value, .. } if seen == Observed::Unknown => Effect::Add(value),
        StackOp::Push { .. } => Effect::Impossible,
        StackOp::Pop { .. } if outcome.is_ok() || outcome.is_info() => Effect::Remove(seen),
        // A refused pop saw the top value and did not remove it.
        StackOp::Pop { .. } | StackOp::Peek { .. } => Effect::Peek(seen),
    }
}

fn request(op: &StackOp) -> Request<&Value> {
    match op {
        StackOp::Push { value, .. } => Request::Add(value),
        StackOp::Pop { .. } => Request::Remove,
        StackOp::Peek { .. } => Request::Peek,
    }
}

impl Model for Stack {
    type Op = StackOp;
    type Ret = StackRet;
    type Key = Value;
    type State = Pile;

    fn init(&self, _key: &Value) -> Pile {
        self.initial.iter().cloned().collect()
    }

    fn step(
        &self,
        state: &Pile,
        op: &StackOp,
        outcome: &Outcome<StackRet>,
    ) -> impl IntoIterator<Item = Pile> {
        let is_there = |seen: Observed<&Value>| match seen {
            Observed::Value(value) => state.top() == Some(value),
            Observed::Empty => state.is_empty(),
            Observed::Unknown => true,
        };
        match effect(op, outcome) {
            Effect::Add(value) => Some(state.with(value.clone())),
            Effect::Remove(seen) => is_there(seen).then(|| state.below()),
            Effect::Peek(seen) => is_there(seen).then(|| state.clone()),
            Effect::Impossible => None,
        }
    }

    fn key(&self, op: &StackOp) -> Value {
        op.key().clone()
    }

    fn describe(&self, op: &StackOp, outcome: &Outcome<StackRet>) -> String {
        let what = match op {
            StackOp::Push { value, .. } => format!("push {value}"),
            StackOp::Pop { .. } => "pop".to_owned(),
            StackOp::Peek { .. } => "peek".to_owned(),
        };
        match outcome {
            Outcome::Ok(StackRet::Done) => what,
            Outcome::Ok(StackRet::Top(value)) => format!("{what} {value}"),
            Outcome::Ok(StackRet::Empty) => format!("{what} nothing"),
            Outcome::Fail(Failure::Refused(Some(StackRet::Top(value)))) => {
                format!("{what} refused, saw {value}")
            }
            Outcome::Fail(Failure::Refused(_)) => format!("{what} refused"),
            Outcome::Fail(Failure::NotDone(_)) => format!("{what} failed"),
            Outcome::Info(_) => format!("{what} (indeterminate)"),
        }
    }

    fn inert(&self, op: &StackOp, outcome: &Outcome<StackRet>) -> bool {
        matches!(effect(op, outcome), Effect::Peek(_) | Effect::Remove(Observed::Empty) | Effect::Impossible)
    }

    fn source(&self, op: &StackOp, outcome: &Outcome<StackRet>) -> Option<Pile> {
        let empty =
            matches!(effect(op, outcome), Effect::Peek(Observed::Empty) | Effect::Remove(Observed::Empty));
        empty.then(Pile::default)
    }

    /// An indeterminate push is useful if its value is seen next, an indeterminate pop if another value is.
    fn may_enable(&self, op: &StackOp, next: &StackOp, outcome: &Outcome<StackRet>) -> bool {
        match (op, effect(next, outcome)) {
            (
                StackOp::Push { value, .. },
                Effect::Remove(Observed::Value(top)) | Effect::Peek(Observed::Value(top)),
            ) => top == value,
            (StackOp::Push { .. }, _) => false,
            (_, effect) => !matches!(effect, Effect::Add(_)),
        }
    }

    fn weight(&self, state: &Pile) -> usize {
        // Only its own element; the others belong to the states from which it was derived.
        size_of::<Pile>() + state.top().map_or(0, |value| size_of::<Value>() + heap(value) + 48)
    }
}

const WORDING: Wording = Wording {
    object: "stack",
    added: "pushed",
    removed: "popped",
    seen: "on top",
    removed_twice: "double-pop",
};

impl Insight for Stack {
    fn shortcut(&self, tasks: &[Task<'_, Stack>]) -> Option<Shortcut> {
        let initial: Vec<&Value> = self.initial.iter().collect();
        let operations = tasks.iter().map(|task| ContainerOp {
            effect: effect(task.op, task.outcome),
            call: task.call,
            done: task.done,
            id: task.id,
            request: request(task.op),
        });
        match decide(&initial, operations.clone()) {
            Decision::Linearizable => Some(Shortcut::Linearizable),
            Decision::Unknown => repeated::decide(&initial, operations),
            Decision::Refuted(conflict) => {
                Some(Shortcut::Refuted(minimized(&initial, operations, conflict, |initial, operations| {
                    matches!(decide(initial, operations.iter().copied()), Decision::Refuted(_))
                })))
            }
        }
    }

    fn values_found(&self, operation: &Operation<Self::Op, Self::Ret>) -> Vec<Value> {
        if let Outcome::Ok(StackRet::Top(value)) = &operation.outcome {
            vec![value.clone()]
        } else {
            Vec::new()
        }
    }

    fn writes_value(&self, operation: &Operation<Self::Op, Self::Ret>, value: &Value) -> bool {
        matches!(&operation.op, StackOp::Push { value: pushed, .. } if pushed == value)
    }

    fn key_text(&self, key: &Value) -> Option<String> {
        (!key.is_nil()).then(|| key.to_string())
    }

    fn tell(&self, case: &Case<'_, Stack>) -> Telling {
        let initial: Vec<&Value> = self.initial.iter().collect();
        let explainer = Explainer {
            model: self,
            case,
            wording: &WORDING,
            effect: &|operation| effect(&operation.op, &operation.outcome),
            initial: &initial,
            removed_first: &|explainer, lower, upper| {
                explainer.is_below(lower, upper).then(|| format!("was pushed after {lower}"))
            },
        };
        explainer.explain()
    }
}

fn decide<'v>(
    initial: &[&'v Value],
    operations: impl ExactSizeIterator<Item = ContainerOp<&'v Value>> + Clone,
) -> Decision {
    match Intervals::new(initial, operations) {
        Ok(intervals) => elimination::decide(&intervals),
        Err(IntervalError::AddedTwice) => Decision::Unknown,
        Err(IntervalError::Refuted(conflict)) => Decision::Refuted(conflict),
    }
}

/// The recorded form of stacks: `push` with its value; `pop` and `peek` (also `top`) with value nil, then the
/// value that was popped or seen. An `ok` pop or peek of nil found the stack empty, so nil itself cannot be
/// pushed. A `fail` had no effect and gives no information, as in all models.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StackVocabulary;

impl Vocabulary for StackVocabulary {
    type Op = StackOp;
    type Ret = StackRet;

    fn encode_op(&self, op: &StackOp) -> Call {
        let (f, value) = match op {
            StackOp::Push { value, .. } => ("push", value.clone()),
            StackOp::Pop { .. } => ("pop", Value::Nil),
            StackOp::Peek { .. } => ("peek", Value::Nil),
        };
        Call { f, key: key_column(op.key()), value }
    }

    fn encode_ret(&self, op: &StackOp, ret: &StackRet) -> Value {
        match ret {
            StackRet::Done => self.encode_op(op).value,
            StackRet::Top(value) => value.clone(),
            StackRet::Empty => Value::Nil,
        }
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<StackOp, String> {
        let key = key_of(key);
        match f {
            "push" if value.is_nil() => Err("cannot push nil: it represents an empty stack".into()),
            "push" => Ok(StackOp::Push { key, value: value.clone() }),
            "pop" => Ok(StackOp::Pop { key }),
            "peek" | "top" => Ok(StackOp::Peek { key }),
            _ => Err(format!("unsupported function {f:?} for a stack: expected push, pop or peek")),
        }
    }

    fn decode_ret(&self, op: &StackOp, value: &Value) -> Result<StackRet, String> {
        Ok(match op {
            StackOp::Push { .. } => StackRet::Done,
            _ if value.is_nil() => StackRet::Empty,
            _ => StackRet::Top(value.clone()),
        })
    }
}
