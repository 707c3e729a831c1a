//! Commands of a campaign whose placeholders are never interpreted as shell code.
//!
//! | module | purpose |
//! |---|---|
//! | `script` | replaces the values in a shell script by references to environment variables |
//! | `invocation` | runs a command whose values are known |

mod invocation;
mod script;

pub(crate) use invocation::beginning;
pub use invocation::{Invocation, one_line};

use super::DescribedSystem;
use super::description::Secret;
use super::template::{NodeVariables, Template, TemplateError};
use elenchus_core::host::Host;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use script::{MARK, Values};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;

/// A command with placeholders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a shell command, or a list of a program and its arguments")]
#[non_exhaustive]
pub enum UserCommand {
    /// A script for `sh`.
    Shell(String),
    /// A program and its arguments, which no shell reads.
    Argv(Vec<String>),
}

impl UserCommand {
    /// Checks the command before a trial. `extra` names additional placeholders, and `parse` is
    /// [`ClusterDescription::template`](super::description::ClusterDescription::template).
    pub fn check(
        &self,
        extra: &[&str],
        parse: impl Fn(&str) -> Result<Template, TemplateError>,
    ) -> Result<(), String> {
        let words = self.words();
        if words.first().is_none_or(|word| word.trim().is_empty()) {
            return Err("the command is empty".into());
        }
        let numbers: Vec<(&str, &str)> = extra.iter().map(|name| (*name, "1")).collect();
        for word in words {
            if word.contains(MARK) {
                return Err("the command contains a NUL character".into());
            }
            let mut values = Values::default();
            let word = values.mark_named(word, &numbers);
            parse(&word).map_err(|error| match error {
                TemplateError::Unknown(_) if !extra.is_empty() => {
                    format!("{error}; this command also accepts {{{}}}", extra.join("}, {"))
                }
                _ => error.to_string(),
            })?;
            if matches!(self, UserCommand::Shell(_)) {
                let texts =
                    ["node", "role", "ip", "bind", "dir", "data", "campaign"].map(|name| (name, name));
                script::bind(&values.mark_named(&word, &texts), &values)?;
            }
        }
        Ok(())
    }

    /// Whether the command contains this text.
    pub(super) fn contains(&self, text: &str) -> bool {
        self.words().iter().any(|word| word.contains(text))
    }

    fn words(&self) -> &[String] {
        match self {
            UserCommand::Shell(script) => std::slice::from_ref(script),
            UserCommand::Argv(argv) => argv,
        }
    }

    /// The command with its values. `fill` replaces the usual placeholders of a text.
    fn resolve(
        &self,
        nodes: &[NodeVariables],
        extra: &[(&str, &str)],
        fill: impl Fn(&str, &[NodeVariables]) -> String,
    ) -> Result<Invocation, String> {
        let mut values = Values::default();
        // Only the values are marked: the text around them in `{peers:…}` is the user's own code.
        let mut nodes = nodes.to_vec();
        for node in &mut nodes {
            // Placeholders find roles by the names of instances, which mean nothing to a shell.
            let is_plain = node.node.chars().all(|c| c.is_ascii_alphanumeric() || "-_/".contains(c));
            if !(is_plain && node.node.contains('/')) {
                node.node = values.mark(&node.node);
            }
            for value in [&mut node.ip, &mut node.dir, &mut node.data, &mut node.campaign] {
                *value = values.mark(value);
            }
        }
        let mut marked = |text: &String| fill(&values.mark_named(text, extra), &nodes);
        match self {
            UserCommand::Shell(text) => {
                let (script, env) = script::bind(&marked(text), &values)?;
                let env = env.into_iter().map(|(name, value)| (name, Secret::Plain(value))).collect_map();
                Ok(Invocation { argv: vec!["sh".into(), "-c".into(), script], env })
            }
            UserCommand::Argv(argv) => {
                let argv: Vec<String> = argv.iter().map(marked).collect();
                let argv = argv.iter().map(|word| values.unmark(word)).collect();
                Ok(Invocation { argv, env: BTreeMap::new() })
            }
        }
    }
}

impl DescribedSystem {
    /// A checked command with the values of this instance, additional placeholders (name and value)
    /// and additional environment variables.
    pub fn invocation(
        &self,
        command: &UserCommand,
        instance: &NodeId,
        extra: &[(&str, &str)],
        env: &BTreeMap<String, Secret>,
    ) -> Result<Invocation, Cause> {
        let me = self.index(instance);
        let binds = self.description.binds(&self.variables);
        let fill = |text: &str, nodes: &[NodeVariables]| self.description.fill_bound(text, me, nodes, &binds);
        let current = |word: &String| self.for_release(me, word).to_owned();
        let command = match command {
            UserCommand::Shell(script) => UserCommand::Shell(current(script)),
            UserCommand::Argv(argv) => UserCommand::Argv(argv.iter().map(current).collect()),
        };
        let mut invocation = command.resolve(&self.variables, extra, fill)?;
        for (name, value) in env {
            let value = match value {
                Secret::Plain(text) => Secret::Plain(fill(text, &self.variables)),
                Secret::Env { .. } => value.clone(),
            };
            invocation.env.entry(name.clone()).or_insert(value);
        }
        Ok(invocation)
    }

    /// The machine of an instance, and its directory there.
    pub fn machine(&self, instance: &NodeId) -> (Rc<dyn Host>, &Path) {
        let placement = &self.placements[self.index(instance)];
        (placement.host.clone(), &placement.folder)
    }
}

#[cfg(test)]
mod tests;
