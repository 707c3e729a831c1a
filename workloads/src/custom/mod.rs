//! A workload that a campaign file describes (`docs/guides/custom.md`).
//!
//! It does not know what its operations mean. They go to a client program and into the history as
//! they are, and a model or a checker program checks them.
//!
//! | module | contents |
//! |---|---|
//! | `spec` | the description, as a plan stores it |
//! | `argument` | how arguments are written and generated |
//! | `generator` | the operations while faults are injected |
//! | `program` | a generator that is the user's program |
//! | `final_phase` | the operations after healing |
//! | `final_check` | the check that all final operations were answered |
//! | `model` | the checkers of the model, and whether the operations fit it |

mod argument;
mod final_check;
mod final_phase;
mod generator;
mod model;
mod program;
mod spec;
#[cfg(test)]
mod tests;

pub use argument::Argument;
pub use generator::Operations;
pub use model::{Model, ModelError, OWN_MODELS};
pub use spec::{CustomSpec, Function, OperationSpec};

use crate::FINAL_WAIT;
use crate::set::EVENTUAL;
use crate::{AnyOption, WorkloadInfo, WorkloadSetup};
use elenchus_core::LocalFuture;
use elenchus_core::access::Access;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client};
use elenchus_core::generator::Generator;
use elenchus_core::outcome::Outcome;
use elenchus_core::program::TestProgram;
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use final_check::FinalCheck;
use final_phase::FinalPhase;
use generator::SharedOperations;
use serde::Deserialize;
use serde::de::value::{Error, StrDeserializer};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The name of every custom workload in plans and histories.
pub const NAME: &str = "custom";

/// What the planner knows about it.
pub fn info() -> WorkloadInfo {
    static OPTIONS: &[&dyn AnyOption] = &[&FINAL_WAIT];
    WorkloadInfo { options: OPTIONS, ..WorkloadInfo::new(NAME, "described in the campaign") }
}

impl CustomSpec {
    /// Whether its model is a set whose reads may lag behind.
    pub fn is_eventual(&self, consistency: Option<&str>) -> bool {
        consistency == Some(EVENTUAL)
            || matches!(&self.model, Some(Model::BuiltIn(name)) if name == "set-full")
    }
}

/// The workload.
pub struct Custom {
    spec: CustomSpec,
    prefix: String,
    consistency: Option<String>,
    converges: bool,
    final_wait: Duration,
    final_check: FinalCheck,
    generator: Option<Arc<dyn TestProgram>>,
    /// The operations of both phases, if they depend on replies.
    shared: OnceLock<SharedOperations>,
}

impl Custom {
    /// With `converges`, or for an eventually consistent set, the last final operation is repeated while the nodes
    /// disagree.
    pub fn new(spec: &CustomSpec, setup: &WorkloadSetup<'_>, converges: bool) -> Custom {
        let waits = setup.options.contains_key(FINAL_WAIT.spec().name);
        Custom {
            spec: spec.clone(),
            prefix: setup.prefix.into(),
            consistency: setup.consistency.map(str::to_owned),
            converges: converges || spec.is_eventual(setup.consistency),
            final_wait: if waits { setup.get(&FINAL_WAIT).0 } else { Duration::ZERO },
            final_check: FinalCheck {
                functions: spec.finals.iter().map(|operation| operation.f.name()).collect(),
                nodes: setup.nodes.to_vec(),
                concurrency: setup.concurrency,
            },
            generator: None,
            shared: OnceLock::new(),
        }
    }

    /// The same workload with the program that its description names as the `generator`.
    pub fn with_generator(self, generator: Option<Arc<dyn TestProgram>>) -> Custom {
        Custom { generator, ..self }
    }

    /// A new sequence of its operations. This starts a generator program.
    pub fn operations(&self, shape: &Shape) -> Operations {
        Operations::new(&self.spec, shape.seed.stream(NAME), self.generator.clone())
    }

    /// After healing, operations that depend on replies continue the sequence of the main phase.
    fn shared_operations(&self, shape: &Shape) -> Option<SharedOperations> {
        let shared = || self.shared.get_or_init(|| SharedOperations::new(self.operations(shape))).clone();
        self.spec.uses_replies().then(shared)
    }
}

impl Vocabulary for Custom {
    type Op = Call;
    type Ret = Value;

    fn encode_op(&self, op: &Call) -> Call {
        op.clone()
    }

    fn encode_ret(&self, _op: &Call, ret: &Value) -> Value {
        ret.clone()
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<Call, String> {
        let known = self.spec.all().map(|operation| operation.f.name()).find(|known| *known == f);
        let generated = || Function::deserialize(StrDeserializer::<Error>::new(f)).ok().map(Function::name);
        let known = if self.spec.generator.is_some() { generated() } else { known };
        let f = known.ok_or_else(|| format!("the workload has no operation `{f}`"))?;
        Ok(Call { f, key: key.cloned(), value: value.clone() })
    }

    fn decode_ret(&self, _op: &Call, value: &Value) -> Result<Value, String> {
        Ok(value.clone())
    }
}

impl Workload for Custom {
    fn name(&self) -> &'static str {
        NAME
    }

    fn needs(&self) -> &'static [Capability] {
        &[]
    }

    fn call<'a>(&'a self, client: &'a mut dyn Client, op: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        let key = op.key.as_ref().map(|key| Value::str(&format!("{}/{key}", self.prefix)));
        let call = Call { key, ..op.clone() };
        Box::pin(async move { client.call_custom(&call).await })
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<Call, Value>> {
        Box::new(
            self.shared_operations(shape).unwrap_or_else(|| SharedOperations::new(self.operations(shape))),
        )
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<Call, Value>> {
        Box::new(FinalPhase::new(
            &self.spec,
            shape,
            self.converges,
            self.final_wait,
            self.shared_operations(shape),
        ))
    }

    fn failure(&self) -> Option<String> {
        self.shared.get()?.lock().failure()
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        let mapping = self.spec.mapping().unwrap_or_default();
        let is_write = |operation: &&OperationSpec| {
            let f = mapping.function(operation.f.name());
            operation.write.unwrap_or_else(|| f == "txn" || Access::of(f, &Value::Nil, None) == Access::Write)
        };
        let writes = || self.spec.all().filter(is_write).map(|operation| operation.f.name()).collect();
        let is_declared = |operation: &OperationSpec| {
            operation.write.is_some() || mapping.function(operation.f.name()) != operation.f.name()
        };
        self.spec.all().any(is_declared).then(writes)
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let mut checkers = model::checkers(&self.spec, self.consistency.as_deref());
        if !self.spec.finals.is_empty() {
            checkers.push(Box::new(self.final_check.clone()));
        }
        checkers
    }
}
