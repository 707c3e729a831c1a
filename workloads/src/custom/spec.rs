//! The description of a custom workload, as a plan stores it.

use super::{Argument, Model};
use elenchus_checkers::linearizability::program::is_named_like_a_read;
use serde::{Deserialize, Deserializer, Serialize, de};
use std::collections::BTreeSet;
use std::num::{NonZeroU16, NonZeroU32};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

/// A custom workload.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct CustomSpec {
    /// The model; without one, only checker programs check the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<Model>,
    /// The model's initial value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initial: Option<serde_json::Value>,
    /// The rules that translate the operations and their results for the model.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub map: Vec<String>,
    /// How many keys are in use at a time.
    pub keys: NonZeroU16,
    /// After how many operations a key is replaced by a new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operations_per_key: Option<NonZeroU32>,
    /// The program that generates the operations, in place of `operations`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generator: Option<PathBuf>,
    /// The operations while faults are injected. Without a `generator`, one of them must need no replies.
    pub operations: Vec<OperationSpec>,
    /// The operations that are sent to every node for every key after healing, in this order.
    #[serde(rename = "final", default, skip_serializing_if = "Vec::is_empty")]
    pub finals: Vec<OperationSpec>,
}

impl CustomSpec {
    /// The operations, then the final ones.
    pub fn all(&self) -> impl Iterator<Item = &OperationSpec> {
        self.operations.iter().chain(&self.finals)
    }

    /// Whether later operations depend on the outcomes of earlier ones.
    pub fn uses_replies(&self) -> bool {
        let has_sources = |operation: &OperationSpec| !operation.value.sources().is_empty();
        let has_program = self.generator.is_some() || matches!(self.model, Some(Model::Program(_)));
        has_program || self.operations.iter().any(has_sources)
    }

    /// Whether a function is declared to be a read, or is named like one.
    pub(super) fn is_read(&self, f: &str) -> bool {
        let declared = self.all().find_map(|operation| operation.write.filter(|_| operation.f.name() == f));
        declared.map_or_else(|| is_named_like_a_read(f), |is_write| !is_write)
    }
}

/// `[[workload.operation]]` or `[[workload.final]]`
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `f`, the name of an operation")]
pub struct OperationSpec {
    /// Its name.
    pub f: Function,
    /// Its relative frequency; 1 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<NonZeroU32>,
    /// Its argument.
    #[serde(default)]
    pub value: Argument,
    /// Whether it is a write; by default, its name decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write: Option<bool>,
}

/// The name of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Function(&'static str);

impl Function {
    const LENGTH_MAX: usize = 64;

    /// The name.
    pub fn name(self) -> &'static str {
        self.0
    }
}

impl<'de> Deserialize<'de> for Function {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Function, D::Error> {
        /// A `Call` needs a static name. Each is leaked once, however many plans have it.
        static NAMES: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());

        let (name, max) = (String::deserialize(deserializer)?, Function::LENGTH_MAX);
        if !(1..=max).contains(&name.len()) || !name.chars().all(|c| c.is_ascii_graphic()) {
            let what = format!("an operation name must have 1 to {max} ASCII characters and no spaces");
            return Err(de::Error::custom(what));
        }
        if name == "open" {
            return Err(de::Error::custom(
                "`open` is reserved for the request that connects a client; use another name",
            ));
        }
        let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
        let name = names.get(name.as_str()).copied().unwrap_or_else(|| name.leak());
        names.insert(name);
        Ok(Function(name))
    }
}
