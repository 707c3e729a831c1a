//! `[cluster.upgrade]`: how a node runs the new version (`docs/guides/operations.md`).

use super::{ClusterDescription, InvalidDescription, Secret, check_image_name};
use crate::described::command::UserCommand;
use elenchus_core::process::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The keys of `[cluster.upgrade]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default, expecting = "a table `[cluster.upgrade]`")]
#[non_exhaustive]
pub struct Upgrade {
    /// The new `{binary}`. Merging the campaign adds what that changes to `replace`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binary: Option<String>,
    /// The new image of the containers that get faults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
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
    pub fn upgrades(&self, instance: &NodeId) -> bool {
        let Some(upgrade) = &self.upgrade else { return false };
        if upgrade.image.is_some() {
            return self.gets_faults(instance);
        }
        let settings = self.settings_of(instance);
        let variables = settings.env.values().filter_map(|value| match value {
            Secret::Plain(text) => Some(text),
            Secret::Env { .. } => None,
        });
        settings.command.iter().chain(variables).any(|text| upgrade.replaced(text) != text)
    }

    /// Whether drawn faults aim at this instance, unlike at a load balancer.
    pub fn gets_faults(&self, instance: &NodeId) -> bool {
        let role = self.role_of(instance).and_then(|name| self.role.get(name));
        role.is_none_or(|role| role.faults != Some(false))
    }

    /// An error has the key of the table, and what is wrong with it.
    fn check_new_image(&self, upgrade: &Upgrade, upgraded: &[NodeId]) -> Result<(), (&'static str, String)> {
        let is_orchestrated = self.compose.is_some() || self.kubernetes.is_some();
        let Some(image) = &upgrade.image else {
            let needs_image = is_orchestrated || self.has_images() && upgrade.binary.is_some();
            let what = "the nodes are containers, so pass their new image to --upgrade-to, or set `image`";
            return if needs_image { Err(("", what.into())) } else { Ok(()) };
        };
        check_image_name(image).map_err(|why| (".image", why.into()))?;
        if !is_orchestrated && !self.has_images() {
            return Err((
                ".image",
                "the nodes are not containers: add --image, or set `binary` instead".into(),
            ));
        }
        let old =
            BTreeSet::from_iter(upgraded.iter().filter_map(|instance| self.settings_of(instance).image));
        match old.len() {
            0 | 1 => Ok(()),
            _ => Err((
                ".image",
                format!("it would replace several images: {}", Vec::from_iter(old).join(", ")),
            )),
        }
    }

    /// Checks the table for a trial that upgrades these nodes.
    pub fn check_upgrade(&self, nodes: &[NodeId]) -> Result<(), InvalidDescription> {
        let Some(upgrade) = &self.upgrade else { return Ok(()) };
        let invalid = |key: &str, what: String| InvalidDescription { key: format!("upgrade{key}"), what };
        let upgraded = Vec::from_iter(self.instances(nodes).into_iter().filter(|it| self.upgrades(it)));
        self.check_new_image(upgrade, &upgraded).map_err(|(key, what)| invalid(key, what))?;
        if upgraded.is_empty() {
            let what = "no node would change: name another image or binary with --upgrade-to (a binary needs \
                        `{binary}` in the node's command), or list a whole argument in `replace`";
            return Err(invalid("", what.into()));
        }
        if upgrade.version.is_none() && upgrade.image.is_none() {
            return Err(invalid(".version", "add the command that prints a node's version".into()));
        }
        let everything = serde_json::json!(self).to_string();
        // With a compose file or pods, the verdict lists the pairs as unused.
        let pairs =
            if self.compose.is_some() || self.kubernetes.is_some() { &[] } else { &upgrade.replace[..] };
        for (old, _) in pairs {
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
