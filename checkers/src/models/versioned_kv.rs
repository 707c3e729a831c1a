//! The store of the MIT 6.5840 labs: a put succeeds only if it names the key's version, and increments it.

use crate::linearizability::Insight;
use elenchus_core::model::Model;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Vocabulary};

/// A value and a version. An absent key has version 0.
type Versioned = (Value, i64);

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Op {
    key: Value,
    /// The new value and the expected version; `None` for a get.
    put: Option<Versioned>,
}

/// The model and its vocabulary.
pub(super) struct VersionedKv;

impl Model for VersionedKv {
    type Op = Op;
    type Ret = Versioned;
    type Key = Value;
    type State = Versioned;

    fn init(&self, _key: &Value) -> Versioned {
        (Value::Nil, 0)
    }

    fn step(
        &self,
        state: &Versioned,
        op: &Op,
        outcome: &Outcome<Versioned>,
    ) -> impl IntoIterator<Item = Versioned> {
        // Go prints an absent value as "".
        let is_current = |saw: &Versioned| saw == state || state.1 == 0 && *saw == (Value::str(""), 0);
        match (&op.put, outcome) {
            (None, Outcome::Ok(saw)) => is_current(saw).then(|| state.clone()),
            (None, _) => Some(state.clone()),
            (Some((_, version)), Outcome::Fail(Failure::Refused(saw))) => {
                (*version != state.1 && saw.as_ref().is_none_or(is_current)).then(|| state.clone())
            }
            (Some((value, version)), _) => (*version == state.1).then(|| (value.clone(), version + 1)),
        }
    }

    fn key(&self, op: &Op) -> Value {
        op.key.clone()
    }

    fn describe(&self, op: &Op, outcome: &Outcome<Versioned>) -> String {
        match (&op.put, outcome) {
            (None, Outcome::Ok((value, version))) => format!("get {value}, version {version}"),
            (None, _) => "get".into(),
            (Some((value, version)), Outcome::Fail(Failure::Refused(Some((_, 0))))) => {
                format!("put {value} if version {version} refused: no such key")
            }
            (Some((value, version)), Outcome::Fail(_)) => format!("put {value} if version {version} refused"),
            (Some((value, version)), _) => format!("put {value} if version {version}"),
        }
    }

    fn inert(&self, op: &Op, outcome: &Outcome<Versioned>) -> bool {
        op.put.is_none() || matches!(outcome, Outcome::Fail(_))
    }
}

impl Insight for VersionedKv {
    fn key_text(&self, key: &Value) -> Option<String> {
        (!key.is_nil()).then(|| key.to_string())
    }
}

impl Vocabulary for VersionedKv {
    type Op = Op;
    type Ret = Versioned;

    fn encode_op(&self, op: &Op) -> Call {
        let f = if op.put.is_some() { "put-versioned" } else { "get-versioned" };
        let value = op.put.as_ref().map_or(Value::Nil, |put| self.encode_ret(op, put));
        Call { f, key: super::key_column(&op.key), value }
    }

    fn encode_ret(&self, _op: &Op, (value, version): &Versioned) -> Value {
        Value::vector([value.clone(), Value::Int(*version)])
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<Op, String> {
        let put = match f {
            "get-versioned" if value.is_nil() => None,
            "get-versioned" => return Err(format!("expected a get without a value, found {value}")),
            "put-versioned" => Some(versioned(value)?),
            _ => return Err(format!("expected get-versioned or put-versioned, found `{f}`")),
        };
        Ok(Op { key: super::key_of(key), put })
    }

    fn decode_ret(&self, _op: &Op, value: &Value) -> Result<Versioned, String> {
        versioned(value)
    }

    fn decode_ok(&self, op: &Op, value: &Value) -> Result<Versioned, String> {
        op.put.clone().map_or_else(|| versioned(value), Ok)
    }
}

fn versioned(pair: &Value) -> Result<Versioned, String> {
    match pair.as_items() {
        Some([value, Value::Int(version)]) => Ok((value.clone(), *version)),
        _ => Err(format!("expected [value, version], found {pair}")),
    }
}
