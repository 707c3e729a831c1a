//! The workload of an application: each operation is one run of its command.
//!
//! The trial decides when the command runs, since that depends on its faults. Its client starts the command.

use crate::WorkloadInfo;
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client};
use elenchus_core::command_run::{COMMAND, FUNCTION};
use elenchus_core::generator::{Generator, sleep};
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use std::time::Duration;

/// What the planner and the command line know about it.
pub fn info() -> WorkloadInfo {
    WorkloadInfo {
        has_own_ending: true,
        ..WorkloadInfo::new(COMMAND, "the runs of an application's command")
    }
}

/// An operation is the number of a run.
pub struct Runs;

impl Vocabulary for Runs {
    type Op = i64;
    type Ret = Value;

    fn encode_op(&self, number: &i64) -> Call {
        Call { f: FUNCTION, key: None, value: Value::Int(*number) }
    }

    fn encode_ret(&self, _number: &i64, result: &Value) -> Value {
        result.clone()
    }

    fn decode_op(&self, f: &str, _key: Option<&Value>, value: &Value) -> Result<i64, String> {
        value.as_int().filter(|_| f == FUNCTION).ok_or_else(|| format!("expected `{FUNCTION}` with a number"))
    }

    fn decode_ret(&self, _number: &i64, value: &Value) -> Result<Value, String> {
        Ok(value.clone())
    }
}

impl Workload for Runs {
    fn name(&self) -> &'static str {
        COMMAND
    }

    fn needs(&self) -> &'static [Capability] {
        &[]
    }

    fn call<'a>(&'a self, client: &'a mut dyn Client, number: &'a i64) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(async move { client.call_custom(&self.encode_op(number)).await })
    }

    fn generator(&self, _shape: &Shape) -> Box<dyn Generator<i64, Value>> {
        Box::new(sleep(Duration::ZERO))
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<i64, Value>> {
        self.generator(shape)
    }

    fn waits(&self) -> bool {
        true
    }

    /// A run that passes shows that the cluster has recovered, so that the next fault may begin.
    fn writes(&self) -> Option<Vec<&'static str>> {
        Some(vec![FUNCTION])
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        Vec::new()
    }
}
