//! `[cluster.upgrade]`: how a node runs the new version (`docs/guides/operations.md`).

use super::{ClusterDescription, InvalidDescription, Secret};
use crate::described::command::UserCommand;
use elenchus_core::process::NodeId;
use serde::{Deserialize, Serialize};

/// The keys of `[cluster.upgrade]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default, expecting = "a table `[cluster.upgrade]`")]
#[non_exhaustive]
pub struct Upgrade {
    /// The new `{binary}`. Merging the campaign adds what that changes to `replace`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binary: Option<String>,
    /// Whole arguments, variables' values and scripts, each with what an upgraded node has instead.
    pub replace: Vec<(String, String)>,
    /// Prints the version of a node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<UserCommand>,
    /// Runs when all nodes are upgraded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finalize: Option<UserCommand>,
    /// Whether nodes may go back before that.
    pub rollback: bool,
}

impl Upgrade {
    /// What an upgraded node has in place of this text.
    pub(crate) fn replaced<'t>(&'t self, text: &'t str) -> &'t str {
        self.replace.iter().find(|(old, _)| old == text).map_or(text, |(_, new)| new)
    }
}

impl ClusterDescription {
    /// Whether the upgrade changes how this instance starts.
    #[doc(hidden)]
    pub fn upgrades(&self, instance: &NodeId) -> bool {
        let Some(upgrade) = &self.upgrade else { return false };
        let settings = self.settings_of(instance);
        let variables = settings.env.values().filter_map(|value| match value {
            Secret::Plain(text) => Some(text),
            Secret::Env { .. } => None,
        });
        settings.command.iter().chain(variables).any(|text| upgrade.replaced(text) != text)
    }

    /// Checks the table for a trial that upgrades these nodes.
    #[doc(hidden)]
    pub fn check_upgrade(&self, nodes: &[NodeId]) -> Result<(), InvalidDescription> {
        let Some(upgrade) = &self.upgrade else { return Ok(()) };
        let invalid = |key: &str, what: String| InvalidDescription { key: format!("upgrade{key}"), what };
        let upgraded = Vec::from_iter(self.instances(nodes).into_iter().filter(|it| self.upgrades(it)));
        if upgraded.is_empty() {
            let what = "no node would change: use `{binary}` in its command and upgrade to another one, or list a \
                        whole argument in `replace`";
            return Err(invalid("", what.into()));
        }
        if upgrade.version.is_none() {
            return Err(invalid(".version", "add the command that prints a node's version".into()));
        }
        let everything = serde_json::json!(self).to_string();
        for (old, _) in &upgrade.replace {
            // One occurrence is in the pair itself.
            if everything.matches(&serde_json::json!(old).to_string()).count() < 2 {
                return Err(invalid(".replace", format!("no whole argument, value or script is `{old}`")));
            }
        }
        for role in upgraded.iter().map(|instance| self.role_of(instance)) {
            let parse = |text: &str| self.role_template(role, text);
            for (key, command) in [(".version", &upgrade.version), (".finalize", &upgrade.finalize)] {
                command.iter().try_for_each(|it| it.check(&[], parse)).map_err(|why| invalid(key, why))?;
            }
            for (_, text) in self.texts(role) {
                parse(upgrade.replaced(&text)).map_err(|why| invalid(".replace", why.to_string()))?;
            }
        }
        Ok(())
    }
}
