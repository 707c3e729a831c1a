//! The tables `[workload]` and `[[checker]]`, with the positions that the planner's errors need.

use super::quantity::Span;
use crate::programs::is_program_path;
use elenchus_workloads::custom::OperationSpec;
use serde::Deserialize;
use std::num::{NonZeroU16, NonZeroU32};
use toml::Spanned;
use toml::de::{DeTable, ValueDeserializer};

/// `[workload]`
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct WorkloadTable {
    pub(crate) program: Option<Spanned<String>>,
    pub(crate) model: Option<Spanned<String>>,
    pub(crate) initial: Option<Spanned<serde_json::Value>>,
    pub(crate) map: Option<Spanned<Vec<String>>>,
    pub(crate) keys: Option<NonZeroU16>,
    pub(crate) operations_per_key: Option<NonZeroU32>,
    #[serde(rename = "operation", default)]
    pub(crate) operations: Vec<Spanned<OperationSpec>>,
    #[serde(rename = "final", default)]
    pub(crate) finals: Vec<Spanned<OperationSpec>>,
}

/// `[[checker]]`
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `name` and `command`")]
pub struct CheckerTable {
    pub(crate) name: Spanned<String>,
    pub(crate) command: Spanned<Vec<String>>,
    pub(crate) timeout: Option<Spanned<Span>>,
    pub(crate) live: Option<Spanned<bool>>,
}

/// Takes `workload` out of a campaign if it is a table, and not the name of a workload.
pub(super) fn take_workload(
    campaign: &mut DeTable<'_>,
) -> Result<Option<Spanned<WorkloadTable>>, toml::de::Error> {
    let is_table = campaign.get("workload").is_some_and(|workload| workload.get_ref().is_table());
    let table = if is_table { campaign.remove("workload") } else { None };
    table.map(|table| Deserialize::deserialize(ValueDeserializer::from(table))).transpose()
}

/// Whether the name of a model is that of a file: a table or a program.
pub(crate) fn is_model_file(name: &str) -> bool {
    is_table_file(name) || is_program_path(name)
}

/// Whether it is that of a program.
pub(crate) fn is_model_program(name: &str) -> bool {
    !is_table_file(name) && is_program_path(name)
}

fn is_table_file(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    [".toml", ".json"].iter().any(|end| name.ends_with(end))
}
