//! Groups of registers that are independent of each other, one for each key, as `jepsen.independent` records
//! them. A history without keys has one group.

use super::{MultiRegister, MultiRegisterOp, MultiRegisterRet, MultiRegisterVocabulary, Registers};
use crate::linearizability::Insight;
use crate::models::{key_column, key_of};
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Vocabulary};

/// A transaction, after the key of its group.
type KeyedOp = (Value, MultiRegisterOp);

/// One copy of the model for each key.
pub(in crate::models) struct Independent(pub MultiRegister);

impl Model for Independent {
    type Op = KeyedOp;
    type Ret = MultiRegisterRet;
    type Key = Value;
    type State = Registers;

    fn init(&self, _key: &Value) -> Registers {
        self.0.init(&())
    }

    fn step(
        &self,
        state: &Registers,
        (_, op): &KeyedOp,
        outcome: &Outcome<MultiRegisterRet>,
    ) -> impl IntoIterator<Item = Registers> {
        self.0.step(state, op, outcome)
    }

    fn key(&self, (key, _): &KeyedOp) -> Value {
        key.clone()
    }

    fn describe(&self, (_, op): &KeyedOp, outcome: &Outcome<MultiRegisterRet>) -> String {
        self.0.describe(op, outcome)
    }

    fn inert(&self, (_, op): &KeyedOp, outcome: &Outcome<MultiRegisterRet>) -> bool {
        self.0.inert(op, outcome)
    }

    fn weight(&self, state: &Registers) -> usize {
        self.0.weight(state)
    }
}

impl Insight for Independent {
    fn values_found(&self, operation: &Operation<Self::Op, Self::Ret>) -> Vec<Value> {
        operation.op.1.found(&operation.outcome)
    }

    fn writes_value(&self, operation: &Operation<Self::Op, Self::Ret>, value: &Value) -> bool {
        operation.op.1.writes_pair(value)
    }

    fn key_text(&self, key: &Value) -> Option<String> {
        (!key.is_nil()).then(|| key.to_string())
    }
}

/// As [`MultiRegisterVocabulary`], with a key. Tests whose transactions only read or only write often call them
/// `read` and `write`.
pub(in crate::models) struct IndependentVocabulary;

impl Vocabulary for IndependentVocabulary {
    type Op = KeyedOp;
    type Ret = MultiRegisterRet;

    fn encode_op(&self, (key, op): &KeyedOp) -> Call {
        Call { key: key_column(key), ..MultiRegisterVocabulary.encode_op(op) }
    }

    fn encode_ret(&self, (_, op): &KeyedOp, ret: &MultiRegisterRet) -> Value {
        MultiRegisterVocabulary.encode_ret(op, ret)
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<KeyedOp, String> {
        let f = if matches!(f, "read" | "write") { "txn" } else { f };
        Ok((key_of(key), MultiRegisterVocabulary.decode_op(f, None, value)?))
    }

    fn decode_ret(&self, (_, op): &KeyedOp, value: &Value) -> Result<MultiRegisterRet, String> {
        MultiRegisterVocabulary.decode_ret(op, value)
    }
}
