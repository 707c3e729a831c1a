//! A model whose updates also return the size of the object, or whether it existed.
//!
//! The hints of the inner model do not hold here, since every update observes the state. So this is a plain search.

use crate::linearizability::{Insight, Linearizability};
use crate::models::bag::{Bag, BagVocabulary};
use crate::models::catalogue::{Choices, initial_list};
use crate::models::kv::{Kv, KvState, KvVocabulary};
use crate::models::priority_queue::{Priority, PriorityQueue, PriorityQueueVocabulary};
use crate::models::queue::{Queue, QueueVocabulary};
use crate::models::stack::{Stack, StackVocabulary};
use elenchus_core::checker::Checker;
use elenchus_core::model::Model;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Vocabulary};

/// What an update says about the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Claim {
    /// The size after it.
    Size(i64),
    /// The size before it.
    Offset(i64),
    /// Whether the object existed before it.
    Existed(bool),
}

impl Claim {
    /// The claim as a result. Its tag keeps it apart from the user's values.
    pub fn encoded(self) -> Value {
        let (tag, value) = match self {
            Claim::Size(size) => ("elenchus/size", Value::Int(size)),
            Claim::Offset(offset) => ("elenchus/offset", Value::Int(offset)),
            Claim::Existed(existed) => ("elenchus/existed", Value::Bool(existed)),
        };
        Value::Tagged(Box::new((tag.into(), value)))
    }

    pub fn decoded(result: &Value) -> Option<Claim> {
        let Value::Tagged(tagged) = result else { return None };
        match (&*tagged.0, &tagged.1) {
            ("elenchus/size", Value::Int(size)) => Some(Claim::Size(*size)),
            ("elenchus/offset", Value::Int(offset)) => Some(Claim::Offset(*offset)),
            ("elenchus/existed", Value::Bool(existed)) => Some(Claim::Existed(*existed)),
            _ => None,
        }
    }
}

/// The checker of such results in this model of the catalogue.
pub(super) fn checker(model: &str, choices: &Choices) -> Option<Box<dyn Checker>> {
    let initial = choices.initial.clone().unwrap_or(Value::Nil);
    Some(match model {
        "kv" => {
            let store = Kv { initial, nil_reads: choices.nil_reads };
            of(Measured { inner: store, size: text_length }, KvVocabulary, choices)
        }
        "fifo-queue" => {
            let queue = Queue { initial: initial_list(choices).ok()? };
            of(
                Measured { inner: queue, size: |_, state| Some(state.items().len()) },
                QueueVocabulary,
                choices,
            )
        }
        "bag" => {
            let bag = Bag { initial: initial_list(choices).ok()? };
            of(Measured { inner: bag, size: |_, state| Some(state.items().len()) }, BagVocabulary, choices)
        }
        "stack" => {
            let stack = Stack::holding(&initial).ok()?;
            of(Measured { inner: stack, size: |_, state| Some(state.height()) }, StackVocabulary, choices)
        }
        _ => {
            let priority = if model == "priority-queue" { Priority::Highest } else { Priority::Lowest };
            let queue = PriorityQueue::holding(&initial, priority).ok()?;
            let measured = Measured { inner: queue, size: |_, state| Some(state.count()) };
            of(measured, PriorityQueueVocabulary { priority }, choices)
        }
    })
}

fn of<M, V>(model: Measured<M>, vocabulary: V, choices: &Choices) -> Box<dyn Checker>
where
    V: Vocabulary,
    M: Insight<Op = V::Op, Ret = V::Ret> + Send + 'static,
{
    Box::new(Linearizability::new(model, WithClaims(vocabulary)).of(choices.subject))
}

/// The bytes of a key's text, as Redis counts them.
fn text_length(store: &Kv, state: &KvState) -> Option<usize> {
    let value = state.value();
    (value != store.initial).then(|| value.as_text().map_or_else(|| value.to_string().len(), str::len))
}

struct Measured<M: Model> {
    inner: M,
    /// `None` if the object does not exist.
    size: fn(&M, &M::State) -> Option<usize>,
}

/// The outcome for the inner model, and the claim.
fn split<R: Clone>(outcome: &Outcome<(R, Option<Claim>)>) -> (Outcome<R>, Option<Claim>) {
    let claim = if let Outcome::Ok((_, claim)) = outcome { *claim } else { None };
    (outcome.clone().map(|(ret, _)| ret), claim)
}

impl<M: Model> Model for Measured<M> {
    type Op = M::Op;
    type Ret = (M::Ret, Option<Claim>);
    type Key = M::Key;
    type State = M::State;

    fn init(&self, key: &M::Key) -> M::State {
        self.inner.init(key)
    }

    fn step(
        &self,
        state: &M::State,
        op: &M::Op,
        outcome: &Outcome<Self::Ret>,
    ) -> impl IntoIterator<Item = M::State> {
        let (outcome, claim) = split(outcome);
        let size = |state: &M::State| (self.size)(&self.inner, state);
        let is_right = |next: &M::State| match claim {
            None => true,
            Some(Claim::Size(after)) => size(next).unwrap_or(0) as i64 == after,
            Some(Claim::Offset(before)) => size(state).unwrap_or(0) as i64 == before,
            Some(Claim::Existed(existed)) => size(state).is_some() == existed,
        };
        self.inner.step(state, op, &outcome).into_iter().filter(is_right).collect::<Vec<_>>()
    }

    fn key(&self, op: &M::Op) -> M::Key {
        self.inner.key(op)
    }

    fn describe(&self, op: &M::Op, outcome: &Outcome<Self::Ret>) -> String {
        let (outcome, claim) = split(outcome);
        let what = self.inner.describe(op, &outcome);
        match claim {
            None => what,
            Some(Claim::Size(size)) => format!("{what} → size {size}"),
            Some(Claim::Offset(offset)) => format!("{what} → offset {offset}"),
            Some(Claim::Existed(true)) => format!("{what} → existed"),
            Some(Claim::Existed(false)) => format!("{what} → did not exist"),
        }
    }

    fn inert(&self, op: &M::Op, outcome: &Outcome<Self::Ret>) -> bool {
        self.inner.inert(op, &split(outcome).0)
    }

    fn target(&self, op: &M::Op) -> Option<M::State> {
        self.inner.target(op)
    }

    fn source(&self, op: &M::Op, outcome: &Outcome<Self::Ret>) -> Option<M::State> {
        self.inner.source(op, &split(outcome).0)
    }

    fn weight(&self, state: &M::State) -> usize {
        self.inner.weight(state)
    }
}

impl<M: Insight> Insight for Measured<M> {
    fn key_text(&self, key: &M::Key) -> Option<String> {
        self.inner.key_text(key)
    }
}

/// A vocabulary whose results may be claims.
struct WithClaims<V>(V);

impl<V: Vocabulary> Vocabulary for WithClaims<V> {
    type Op = V::Op;
    type Ret = (V::Ret, Option<Claim>);

    fn encode_op(&self, op: &V::Op) -> Call {
        self.0.encode_op(op)
    }

    fn encode_ret(&self, op: &V::Op, (ret, claim): &Self::Ret) -> Value {
        claim.map_or_else(|| self.0.encode_ret(op, ret), Claim::encoded)
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<V::Op, String> {
        self.0.decode_op(f, key, value)
    }

    fn decode_ret(&self, op: &V::Op, value: &Value) -> Result<Self::Ret, String> {
        Ok((self.0.decode_ret(op, value)?, None))
    }

    fn decode_ok(&self, op: &V::Op, value: &Value) -> Result<Self::Ret, String> {
        Ok((self.0.decode_ok(op, value)?, Claim::decoded(value)))
    }
}
