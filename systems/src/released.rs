//! Released items that have a successor. They are frozen, and work by conversion (`docs/stability.md`).

#![allow(deprecated)]

use crate::conformance::{Check, Line, Status, Subject, Violation};
use crate::described::description::{
    Client, ClusterDescription, Content, InvalidDescription, LeaderProbe, Membership, NodeSettings, Ready,
    Secret, Setup, Wipe,
};
use crate::described::hosts::{Hosts, Ssh};
use crate::described::template::{NodeVariables, Template, TemplateError};
use crate::described::{DescribedSystem, Placement};
use elenchus_core::frozen;
use elenchus_core::quantity::Span;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

frozen! {
    /// The predecessor of [`LeaderProbe`], which documents the fields.
    #[deprecated(note = "use `LeaderProbe`")]
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(from = "LeaderProbe", into = "LeaderProbe")]
    pub struct Leader => LeaderProbe {
        http: Option<String>,
        post: Option<String>,
        command: Option<Vec<String>>,
        leader: String,
        is: String,
        term: Option<String>,
    }
    converted {}
    added { timeout: None, after_setup: None }
}

frozen! {
    /// The predecessor of [`ClusterDescription`], which documents the fields and methods.
    #[deprecated(note = "use `ClusterDescription`")]
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(from = "ClusterDescription", into = "ClusterDescription")]
    pub struct Description => ClusterDescription {
        command: Vec<String>,
        unit: Option<String>,
        env: BTreeMap<String, Secret>,
        node: BTreeMap<String, NodeSettings>,
        user: Option<String>,
        stop: Option<Vec<String>>,
        wipe: Wipe,
        logs: Vec<String>,
        external: bool,
        addresses: BTreeMap<String, String>,
        ports: BTreeMap<String, u16>,
        files: BTreeMap<String, Content>,
        upload: BTreeMap<String, PathBuf>,
        install: Vec<String>,
        setup: Option<Setup>,
        ready: Ready,
        start_timeout: Option<Span>,
        membership: Option<Membership>,
        assumptions: Vec<String>,
        client: Client,
        hosts: Option<Hosts>,
        ssh: Option<Ssh>,
        campaign: String,
    }
    converted { leader: Option<Leader> }
    added {}
}

#[allow(missing_docs)]
impl Description {
    fn successor(&self) -> ClusterDescription {
        self.clone().into()
    }

    pub fn check(&self) -> Result<(), InvalidDescription> {
        self.successor().check()
    }

    pub fn address(&self, node: &str) -> Option<(String, u16)> {
        self.successor().address(node)
    }

    pub fn ports_of(&self, node: &str) -> BTreeMap<String, u16> {
        self.successor().ports_of(node)
    }

    pub fn is_unwiped(&self) -> bool {
        self.successor().is_unwiped()
    }

    pub fn has_units(&self) -> bool {
        self.successor().has_units()
    }

    pub fn resolved(self, folder: &Path) -> Result<Description, InvalidDescription> {
        ClusterDescription::from(self).resolved(folder).map(Description::from)
    }

    pub fn template(&self, text: &str) -> Result<Template, TemplateError> {
        self.successor().template(text)
    }

    pub fn fill(&self, text: &str, me: usize, nodes: &[NodeVariables]) -> String {
        self.successor().fill(text, me, nodes)
    }

    // The following return references into `self`, which a converted copy cannot.

    pub fn unit_of(&self, node: &str) -> Option<&str> {
        match self.node.get(node) {
            Some(NodeSettings { command: Some(_), .. }) => None,
            own => own.and_then(|own| own.unit.as_deref()).or(self.unit.as_deref()),
        }
    }

    pub fn command_of(&self, node: &str) -> &[String] {
        self.node.get(node).and_then(|own| own.command.as_ref()).unwrap_or(&self.command)
    }

    pub fn env_of(&self, node: &str) -> BTreeMap<&str, &Secret> {
        let own = self.node.get(node).into_iter().flat_map(|own| &own.env);
        self.env.iter().chain(own).map(|(name, value)| (name.as_str(), value)).collect()
    }

    pub fn secrets(&self) -> Vec<(String, &str)> {
        crate::described::description::secrets(&self.env, &self.node, &self.client)
    }
}

impl DescribedSystem {
    /// The predecessor of [`DescribedSystem::from_description`].
    #[deprecated(note = "use `DescribedSystem::from_description`")]
    pub fn new(description: Description, placements: Vec<Placement>) -> Result<DescribedSystem, String> {
        DescribedSystem::from_description(description.into(), placements)
    }
}

/// The predecessor of [`Check`], which documents the fields.
#[deprecated(note = "use `Check`")]
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Finding {
    pub name: &'static str,
    pub result: Result<String, Violation>,
    pub lines: Vec<Line>,
}

impl Subject<'_> {
    /// The predecessor of [`Subject::run`]. The text of a check that did not run begins with `not run`.
    #[deprecated(note = "use `Subject::run`, which tells checks that did not run from those that passed")]
    pub async fn examine(&self) -> Vec<Finding> {
        let finding = |Check { name, status, lines }| {
            let result = match status {
                Status::Passed(text) => Ok(text),
                Status::NotRun(why) => Ok(format!("not run: {why}")),
                Status::Failed(violation) => Err(violation),
            };
            Finding { name, result, lines }
        };
        self.run().await.into_iter().map(finding).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = r#"
        command = ["server"]
        env = { A = "1", B = { env = "SECRET" } }
        node.n2 = { command = ["other"], env = { A = "2" } }
        leader = { http = "http://{ip}/", leader = "/leader", is = "{node}" }
        client = { kind = "etcd", address = "{ip}:1" }
    "#;

    #[test]
    fn a_released_description_answers_like_its_successor() {
        let old: Description = toml::from_str(TEXT).expect("valid");
        let new: ClusterDescription = toml::from_str(TEXT).expect("valid");
        assert_eq!(ClusterDescription::from(old.clone()), new);
        assert_eq!(serde_json::to_value(&old).ok(), serde_json::to_value(&new).ok());
        assert_eq!((old.check(), old.secrets()), (Ok(()), vec![("env.B".to_owned(), "SECRET")]));
        for node in ["n1", "n2"] {
            assert_eq!(
                (old.command_of(node), old.env_of(node), old.unit_of(node)),
                (new.command_of(node), new.env_of(node), new.unit_of(node))
            );
        }
    }
}
