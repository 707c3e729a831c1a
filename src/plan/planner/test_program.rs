//! A test program that `[workload]` names, and the parts that it has.

use super::Impossible;
use super::custom::{self, refuse};
use crate::programs::{self, Parts};
use crate::settings::Campaign;
use elenchus_workloads::custom::{Model, OperationSpec};
use serde_json::json;
use std::path::PathBuf;
use toml::Spanned;

pub(super) struct TestProgram<'c> {
    pub name: &'c Spanned<String>,
    /// Where it is, as an absolute path.
    pub path: PathBuf,
    pub parts: Parts,
}

impl<'c> TestProgram<'c> {
    /// The campaign's `program`, if it has one.
    pub fn of(campaign: &'c Campaign) -> Result<Option<TestProgram<'c>>, Impossible> {
        let name = custom::table(campaign).and_then(|table| table.get_ref().program.as_ref());
        name.map(|name| TestProgram::named("program", name, campaign)).transpose()
    }

    /// Runs the program in this key of `[workload]`, and asks for its parts.
    pub fn named(
        key: &str,
        name: &'c Spanned<String>,
        campaign: &Campaign,
    ) -> Result<TestProgram<'c>, Impossible> {
        let written = campaign.folder.join(name.get_ref().trim_start_matches("{campaign}/"));
        let unusable = |how: String| refuse(name, format!("{key}: {} {how}", name.get_ref()));
        let path = std::path::absolute(&written).ok().filter(|path| path.to_str().is_some());
        let path = path.ok_or_else(|| unusable("must have a path that is valid UTF-8".into()))?;
        let parts = programs::parts(&path).map_err(unusable)?;
        Ok(TestProgram { name, path, parts })
    }

    pub fn model(&self) -> Model {
        Model::Program(programs::copy(&self.path, &self.parts.modules))
    }

    /// Those that its generator names.
    pub fn final_operations(&self) -> Result<Vec<OperationSpec>, Impossible> {
        let calls = self.parts.generator.iter().flatten();
        let operations = calls.map(|call| json!({ "f": call.f, "value": { "constant": call.value } }));
        let unfit = |error| {
            refuse(self.name, format!("program: a final operation of {}: {error}", self.name.get_ref()))
        };
        operations.map(|operation| serde_json::from_value(operation).map_err(unfit)).collect()
    }
}
