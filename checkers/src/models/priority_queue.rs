//! Priority queues: a poll removes the first value in priority.
//!
//! A value is its own priority. Whether the highest value is first (the default, as for `take-max`) or the
//! lowest is an option of the model. If every value is inserted once, `cover` decides without search. The
//! state is a search tree that shares most of its nodes with the states from which it was derived ([`Heap`]).

mod cover;
mod state;
#[cfg(test)]
mod tests;

pub use state::Heap;

use super::intervals::conflict::minimized;
use super::intervals::explain::{Explainer, Wording};
use super::intervals::{ContainerOp, Decision, Effect, IntervalError, Intervals, Observed, Request};
use super::{key_column, key_of};
use crate::linearizability::{Case, Insight, Shortcut, Task, Telling};
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Vocabulary};

/// An operation on a priority queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PriorityQueueOp {
    /// Adds a value, which may be inside already.
    Insert {
        /// Which queue.
        key: Value,
        /// The value to insert, which is also its priority.
        value: i64,
    },
    /// Removes and returns the first value in priority.
    Poll {
        /// Which queue.
        key: Value,
    },
    /// Returns the first value in priority without removing it.
    Peek {
        /// Which queue.
        key: Value,
    },
}

/// The answer of a priority queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PriorityQueueRet {
    /// The value was inserted.
    Done,
    /// This value was the first.
    First(i64),
    /// The queue was empty.
    Empty,
}

/// Which values are polled first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Priority {
    /// The greatest number.
    #[default]
    Highest,
    /// The least number.
    Lowest,
}

impl Priority {
    /// Maps values to numbers in the order in which they are polled: the first value gets the smallest
    /// number.
    fn rank(self, value: i64) -> i64 {
        // The complement reverses the order and, unlike negation, exists for every number.
        if self == Priority::Highest { !value } else { value }
    }
}

impl PriorityQueueOp {
    /// The queue that the operation is about.
    pub fn key(&self) -> &Value {
        match self {
            PriorityQueueOp::Insert { key, .. }
            | PriorityQueueOp::Poll { key }
            | PriorityQueueOp::Peek { key } => key,
        }
    }
}

/// The sequential priority queue: it contains the values that were inserted and not polled yet, at first
/// `initial`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PriorityQueue {
    /// The values that every queue holds at first.
    pub initial: Vec<i64>,
    /// Which value is polled first.
    pub priority: Priority,
}

impl PriorityQueue {
    /// A queue that at first holds the integers of a list.
    ///
    /// # Errors
    /// If this is not such a list, a text that says what was expected.
    pub fn holding(initial: &Value, priority: Priority) -> Result<PriorityQueue, String> {
        let wrong =
            || format!("the initial value of a priority queue must be a list of integers, not {initial}");
        let initial = match initial {
            Value::Nil => Vec::new(),
            Value::Vector(items) | Value::List(items) | Value::Set(items) => {
                items.iter().map(integer).collect::<Option<_>>().ok_or_else(wrong)?
            }
            _ => return Err(wrong()),
        };
        Ok(PriorityQueue { initial, priority })
    }

    fn first(&self, state: &Heap) -> Option<i64> {
        match self.priority {
            Priority::Highest => state.greatest(),
            Priority::Lowest => state.least(),
        }
    }

    fn decide(
        &self,
        initial: &[i64],
        operations: impl ExactSizeIterator<Item = ContainerOp<i64>> + Clone,
    ) -> Decision {
        match Intervals::new(initial, operations) {
            Ok(intervals) => cover::decide(&intervals, |value| self.priority.rank(value)),
            Err(IntervalError::AddedTwice) => Decision::Unknown,
            Err(IntervalError::Refuted(conflict)) => Decision::Refuted(conflict),
        }
    }
}

fn integer(value: &Value) -> Option<i64> {
    if let Value::Int(number) = value { Some(*number) } else { None }
}

/// The effect of an operation on the queue.
fn effect(op: &PriorityQueueOp, outcome: &Outcome<PriorityQueueRet>) -> Effect<i64> {
    use PriorityQueueRet::{Done, Empty, First};
    if let (PriorityQueueOp::Insert { .. }, Outcome::Fail(_)) = (op, outcome) {
        // A bounded queue may be full, but its limit is not known: a refused insert changed nothing and gives
        // no information.
        return Effect::Peek(Observed::Unknown);
    }
    let seen = match outcome {
        Outcome::Info(_) => Observed::Unknown,
        Outcome::Ok(First(value)) | Outcome::Fail(Failure::Refused(Some(First(value)))) => {
            Observed::Value(*value)
        }
        Outcome::Ok(Empty) | Outcome::Fail(Failure::Refused(Some(Empty) | None)) => Observed::Empty,
        Outcome::Ok(Done) | Outcome::Fail(_) => match op {
            PriorityQueueOp::Insert { value, .. } if outcome.is_ok() => return Effect::Add(*value),
            _ => return Effect::Impossible,
        },
    };
    match op {
        PriorityQueueOp::Insert { value, .. } if seen == Observed::Unknown => Effect::Add(*value),
        PriorityQueueOp::Insert { .. } => Effect::Impossible,
        PriorityQueueOp::Poll { .. } if outcome.is_ok() || outcome.is_info() => Effect::Remove(seen),
        // A refused poll saw the first value and did not remove it.
        PriorityQueueOp::Poll { .. } | PriorityQueueOp::Peek { .. } => Effect::Peek(seen),
    }
}

fn request(op: &PriorityQueueOp) -> Request<i64> {
    match op {
        PriorityQueueOp::Insert { value, .. } => Request::Add(*value),
        PriorityQueueOp::Poll { .. } => Request::Remove,
        PriorityQueueOp::Peek { .. } => Request::Peek,
    }
}

impl Model for PriorityQueue {
    type Op = PriorityQueueOp;
    type Ret = PriorityQueueRet;
    type Key = Value;
    type State = Heap;

    fn init(&self, _key: &Value) -> Heap {
        self.initial.iter().copied().collect()
    }

    fn step(
        &self,
        state: &Heap,
        op: &PriorityQueueOp,
        outcome: &Outcome<PriorityQueueRet>,
    ) -> impl IntoIterator<Item = Heap> {
        let first = self.first(state);
        let is_there = |seen: Observed<i64>| match seen {
            Observed::Value(value) => first == Some(value),
            Observed::Empty => first.is_none(),
            Observed::Unknown => true,
        };
        match effect(op, outcome) {
            Effect::Add(value) => Some(state.with(value)),
            Effect::Remove(seen) => is_there(seen).then(|| match first {
                Some(value) => state.without(value),
                None => state.clone(),
            }),
            Effect::Peek(seen) => is_there(seen).then(|| state.clone()),
            Effect::Impossible => None,
        }
    }

    fn key(&self, op: &PriorityQueueOp) -> Value {
        op.key().clone()
    }

    fn describe(&self, op: &PriorityQueueOp, outcome: &Outcome<PriorityQueueRet>) -> String {
        let what = match op {
            PriorityQueueOp::Insert { value, .. } => format!("insert {value}"),
            PriorityQueueOp::Poll { .. } => "poll".to_owned(),
            PriorityQueueOp::Peek { .. } => "peek".to_owned(),
        };
        match outcome {
            Outcome::Ok(PriorityQueueRet::Done) => what,
            Outcome::Ok(PriorityQueueRet::First(value)) => format!("{what} {value}"),
            Outcome::Ok(PriorityQueueRet::Empty) => format!("{what} nothing"),
            Outcome::Fail(Failure::Refused(Some(PriorityQueueRet::First(value)))) => {
                format!("{what} refused, saw {value}")
            }
            Outcome::Fail(Failure::Refused(_)) => format!("{what} refused"),
            Outcome::Fail(Failure::NotDone(_)) => format!("{what} failed"),
            Outcome::Info(_) => format!("{what} (indeterminate)"),
        }
    }

    fn inert(&self, op: &PriorityQueueOp, outcome: &Outcome<PriorityQueueRet>) -> bool {
        matches!(effect(op, outcome), Effect::Peek(_) | Effect::Remove(Observed::Empty) | Effect::Impossible)
    }

    fn source(&self, op: &PriorityQueueOp, outcome: &Outcome<PriorityQueueRet>) -> Option<Heap> {
        let empty =
            matches!(effect(op, outcome), Effect::Peek(Observed::Empty) | Effect::Remove(Observed::Empty));
        empty.then(Heap::default)
    }

    /// The state is the inserted values without the polled ones, in any order, as long as it is known what
    /// was polled.
    fn order_free(&self, op: &PriorityQueueOp, outcome: &Outcome<PriorityQueueRet>) -> bool {
        effect(op, outcome) != Effect::Remove(Observed::Unknown)
    }

    /// An indeterminate insert is useful if its value is seen next, an indeterminate poll if another value
    /// is. Inserts come before polls, because the poll may remove a value that is inserted in between.
    fn may_enable(
        &self,
        op: &PriorityQueueOp,
        next: &PriorityQueueOp,
        outcome: &Outcome<PriorityQueueRet>,
    ) -> bool {
        match (op, effect(next, outcome)) {
            (PriorityQueueOp::Insert { value, .. }, effect) => match effect {
                Effect::Remove(Observed::Value(first)) | Effect::Peek(Observed::Value(first)) => {
                    first == *value
                }
                Effect::Remove(Observed::Unknown) => true,
                _ => false,
            },
            (_, effect) => !matches!(effect, Effect::Add(_)),
        }
    }

    fn weight(&self, state: &Heap) -> usize {
        // The path that was copied for it; the other nodes belong to the states from which it was derived.
        size_of::<Heap>() + 2 * 56 * (usize::BITS - state.size().leading_zeros()) as usize
    }
}

const WORDING: Wording = Wording {
    object: "priority queue",
    added: "inserted",
    removed: "polled",
    seen: "at the front",
    removed_twice: "double-poll",
};

impl Insight for PriorityQueue {
    fn shortcut(&self, tasks: &[Task<'_, PriorityQueue>]) -> Option<Shortcut> {
        let operations = tasks.iter().map(|task| ContainerOp {
            effect: effect(task.op, task.outcome),
            call: task.call,
            done: task.done,
            id: task.id,
            request: request(task.op),
        });
        match self.decide(&self.initial, operations.clone()) {
            Decision::Linearizable => Some(Shortcut::Linearizable),
            Decision::Unknown => None,
            Decision::Refuted(conflict) => {
                let conflict = minimized(&self.initial, operations, conflict, |initial, operations| {
                    matches!(self.decide(initial, operations.iter().copied()), Decision::Refuted(_))
                });
                Some(Shortcut::Refuted(conflict))
            }
        }
    }

    fn values_found(&self, operation: &Operation<Self::Op, Self::Ret>) -> Vec<Value> {
        if let Outcome::Ok(PriorityQueueRet::First(value)) = operation.outcome {
            vec![Value::Int(value)]
        } else {
            Vec::new()
        }
    }

    fn writes_value(&self, operation: &Operation<Self::Op, Self::Ret>, value: &Value) -> bool {
        matches!(operation.op, PriorityQueueOp::Insert { value: inserted, .. } if Value::Int(inserted) == *value)
    }

    fn key_text(&self, key: &Value) -> Option<String> {
        (!key.is_nil()).then(|| key.to_string())
    }

    fn tell(&self, case: &Case<'_, PriorityQueue>) -> Telling {
        let explainer = Explainer {
            model: self,
            case,
            wording: &WORDING,
            effect: &|operation| effect(&operation.op, &operation.outcome),
            initial: &self.initial,
            removed_first: &|_, later, sooner| {
                let first = self.priority.rank(sooner) < self.priority.rank(later);
                first.then(|| "comes first".to_owned())
            },
        };
        explainer.explain()
    }
}

/// The recorded form of priority queues: `insert` (also `add`) with an integer; `poll` and `peek` with value
/// nil, then the value that was polled or seen. An `ok` poll or peek of nil found the queue empty. If the
/// highest value is first, `take-max` is accepted as well, otherwise `take-min`. A `fail` had no effect and
/// gives no information, as in all models.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PriorityQueueVocabulary {
    /// Which value is polled first.
    pub priority: Priority,
}

impl Vocabulary for PriorityQueueVocabulary {
    type Op = PriorityQueueOp;
    type Ret = PriorityQueueRet;

    fn encode_op(&self, op: &PriorityQueueOp) -> Call {
        let (f, value) = match op {
            PriorityQueueOp::Insert { value, .. } => ("insert", Value::Int(*value)),
            PriorityQueueOp::Poll { .. } => ("poll", Value::Nil),
            PriorityQueueOp::Peek { .. } => ("peek", Value::Nil),
        };
        Call { f, key: key_column(op.key()), value }
    }

    fn encode_ret(&self, op: &PriorityQueueOp, ret: &PriorityQueueRet) -> Value {
        match ret {
            PriorityQueueRet::Done => self.encode_op(op).value,
            PriorityQueueRet::First(value) => Value::Int(*value),
            PriorityQueueRet::Empty => Value::Nil,
        }
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<PriorityQueueOp, String> {
        let key = key_of(key);
        match (f, self.priority) {
            ("insert" | "add", _) => match integer(value) {
                Some(value) => Ok(PriorityQueueOp::Insert { key, value }),
                None => Err(format!("a priority queue holds integers, not {value}")),
            },
            ("poll", _) | ("take-max", Priority::Highest) | ("take-min", Priority::Lowest) => {
                Ok(PriorityQueueOp::Poll { key })
            }
            ("peek", _) => Ok(PriorityQueueOp::Peek { key }),
            ("take-max", Priority::Lowest) | ("take-min", Priority::Highest) => Err(format!(
                "{f:?} removes from the wrong end of this priority queue: check whether the highest or \
                 the lowest value comes first"
            )),
            _ => {
                Err(format!("unsupported function {f:?} for a priority queue: expected insert, poll or peek"))
            }
        }
    }

    fn decode_ret(&self, op: &PriorityQueueOp, value: &Value) -> Result<PriorityQueueRet, String> {
        match (op, value) {
            (PriorityQueueOp::Insert { .. }, _) => Ok(PriorityQueueRet::Done),
            (_, Value::Nil) => Ok(PriorityQueueRet::Empty),
            (_, Value::Int(value)) => Ok(PriorityQueueRet::First(*value)),
            _ => Err(format!("a priority queue holds integers, not {value}")),
        }
    }
}
