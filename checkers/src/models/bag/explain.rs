//! Checks bags without search and explains their anomalies.

use super::{Bag, BagOp, BagRet, unordered};
use crate::linearizability::{Case, Insight, Shortcut, Task, Telling};
use crate::models::collection::{CollectionModel, Reason, Wording, explain, shortcut};
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;

impl Insight for Bag {
    fn shortcut(&self, tasks: &[Task<'_, Bag>]) -> Option<Shortcut> {
        shortcut(self, tasks)
    }

    fn linearization(&self, tasks: &[Task<'_, Bag>]) -> Option<Vec<u32>> {
        unordered::linearization(self, tasks)
    }

    fn values_found(&self, operation: &Operation<Self::Op, Self::Ret>) -> Vec<Value> {
        Self::returned_value(&operation.outcome).cloned().into_iter().collect()
    }

    fn writes_value(&self, operation: &Operation<Self::Op, Self::Ret>, value: &Value) -> bool {
        Self::added_value(&operation.op) == Some(value)
    }

    fn key_text(&self, key: &Value) -> Option<String> {
        (!key.is_nil()).then(|| key.to_string())
    }

    fn tell(&self, case: &Case<'_, Bag>) -> Telling {
        explain(self, case)
    }
}

impl CollectionModel for Bag {
    fn decide(&self, tasks: &[Task<'_, Bag>]) -> Option<Result<(), Reason>> {
        unordered::decide(self, tasks)
    }

    fn added_value(op: &BagOp) -> Option<&Value> {
        if let BagOp::Put { value, .. } = op { Some(value) } else { None }
    }

    fn returned_value(outcome: &Outcome<BagRet>) -> Option<&Value> {
        if let Outcome::Ok(BagRet::Value(value)) = outcome { Some(value) } else { None }
    }

    const WORDING: Wording = Wording { added: "added", removed: "taken", removed_twice: "double-take" };
}
