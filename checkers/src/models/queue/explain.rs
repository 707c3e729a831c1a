//! Checks queues without search and explains their anomalies.

use super::{Queue, QueueOp, QueueRet, fifo, repeated};
use crate::linearizability::{Case, Insight, Shortcut, Task, Telling};
use crate::models::collection::{CollectionModel, Reason, Wording, explain, shortcut};
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;

impl Insight for Queue {
    fn shortcut(&self, tasks: &[Task<'_, Queue>]) -> Option<Shortcut> {
        shortcut(self, tasks)
    }

    fn linearization(&self, tasks: &[Task<'_, Queue>]) -> Option<Vec<u32>> {
        fifo::linearization(self, tasks)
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

    fn tell(&self, case: &Case<'_, Queue>) -> Telling {
        explain(self, case)
    }
}

impl CollectionModel for Queue {
    fn decide(&self, tasks: &[Task<'_, Queue>]) -> Option<Result<(), Reason>> {
        fifo::decide(self, tasks).or_else(|| match repeated::is_linearizable(self, tasks)? {
            true => Some(Ok(())),
            false => Some(Err(Reason::Unexplained { others: Vec::new() })),
        })
    }

    fn added_value(op: &QueueOp) -> Option<&Value> {
        if let QueueOp::Enqueue { value, .. } = op { Some(value) } else { None }
    }

    fn returned_value(outcome: &Outcome<QueueRet>) -> Option<&Value> {
        match outcome {
            Outcome::Ok(QueueRet::Value(value))
            | Outcome::Fail(Failure::Refused(Some(QueueRet::Value(value)))) => Some(value),
            _ => None,
        }
    }

    const WORDING: Wording =
        Wording { added: "enqueued", removed: "dequeued", removed_twice: "double-dequeue" };
}
