//! `[cluster.compose]`: nodes that are containers of a compose file.

use super::{ClusterDescription, InvalidDescription, RoleNodes, Wipe};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const NOT_A_NODE: &str = "add it there if it should get faults. For a load balancer that should not, use roles: give \
    it one with `clients = true` and `faults = false`";

/// `[cluster.compose]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct Compose {
    /// The compose file, relative to the campaign's directory.
    pub file: PathBuf,
    /// More files, which Compose merges into it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<PathBuf>,
    /// The services that are nodes; by default those that the roles name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// The nodes that clients connect to; by default all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<Vec<String>>,
    /// The client port of each node that does not have the usual one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub client_ports: BTreeMap<String, u16>,
    /// The services that must exit with 0 before the trial begins; by default they are guessed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub one_shot: Option<Vec<String>>,
    /// The paths of the nodes' `tmpfs` mounts whose contents may be lost in a kill.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disposable: Vec<String>,
    /// The paths at which the nodes mount their data volumes, if a node has several volumes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data: Vec<String>,
    /// The bind mounts and volumes that trials write to, instead of to a copy: paths relative to the file, and names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub write_through: Vec<String>,
    /// Values for the variables of the file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
}

impl Compose {
    /// The file and its overrides.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.file].into_iter().chain(&self.overrides)
    }

    /// Makes the paths absolute, and checks that the files exist.
    pub(super) fn resolve(&mut self, directory: &Path) -> Result<(), InvalidDescription> {
        let overrides = self.overrides.iter_mut().map(|path| ("overrides", path));
        for (key, path) in [("file", &mut self.file)].into_iter().chain(overrides) {
            let joined = directory.join(&*path);
            *path =
                std::fs::metadata(&joined).and_then(|_| std::path::absolute(&joined)).map_err(|error| {
                    InvalidDescription {
                        key: format!("compose.{key}"),
                        what: format!("{}: {error}", joined.display()),
                    }
                })?;
        }
        Ok(())
    }
}

impl ClusterDescription {
    /// The names of the nodes, if they are containers.
    pub fn compose_nodes(&self) -> Option<Vec<String>> {
        let mut nodes = self.compose.as_ref()?.nodes.clone();
        if nodes.is_empty() {
            for role in self.role.values() {
                if let Some(RoleNodes::Named(names)) = &role.nodes {
                    nodes.extend(names.iter().cloned());
                }
            }
        }
        Some(nodes)
    }

    /// Refuses the keys that have no meaning for the containers of this table. `who` says what decides instead.
    pub(super) fn check_container_keys(&self, table: &str, who: &str) -> Result<(), InvalidDescription> {
        let invalid = |key: &str, what: &str| Err(InvalidDescription { key: key.into(), what: what.into() });
        let others = [
            ("external", self.external),
            ("addresses", !self.addresses.is_empty()),
            ("hosts", self.hosts.is_some()),
            ("unit", self.unit.is_some()),
            ("membership", self.membership.is_some() && self.compose.is_none()),
            ("membership.command", self.membership.as_ref().is_some_and(|it| it.command.is_some())),
            ("wipe", self.wipe != Wipe::default()),
        ];
        if let Some((key, _)) = others.into_iter().find(|(_, is_set)| *is_set) {
            return invalid(key, &format!("cannot be combined with {table}: remove one of them"));
        }
        for (prefix, section) in self.sections() {
            if !section.logs.is_empty() {
                return invalid(&(prefix + "logs"), "only the output of a container is kept: remove it");
            }
            let settings = [
                ("command", !section.command.is_empty()),
                ("env", !section.env.is_empty()),
                ("node", !section.node.is_empty()),
                ("user", section.user.is_some()),
                ("files", !section.files.is_empty()),
                ("upload", !section.upload.is_empty()),
                ("wipe", !section.wipe.is_empty()),
                ("install", !section.install.is_empty()),
                ("stop", section.stop.is_some()),
                ("restart", section.restart.is_some()),
                ("private-tmp", section.private_tmp.is_some()),
                ("after", !section.after.is_empty()),
                ("depends-on", !section.depends_on.is_empty()),
            ];
            if let Some((key, _)) = settings.into_iter().find(|(_, is_set)| *is_set) {
                return invalid(&(prefix + key), &format!("{who}: remove it"));
            }
        }
        Ok(())
    }

    /// Checks the description of a cluster whose nodes are containers.
    pub(super) fn check_compose(&self, compose: &Compose) -> Result<(), InvalidDescription> {
        let invalid = |key: &str, what: &str| Err(InvalidDescription { key: key.into(), what: what.into() });
        self.check_container_keys("[cluster.compose]", "the compose file says how containers run")?;
        let nodes = self.compose_nodes().unwrap_or_default();
        if let Some(name) = compose.client_ports.keys().find(|name| !nodes.contains(name)) {
            return invalid(
                "compose.client-ports",
                &format!("`{name}` is not a node: expected one of {}", nodes.join(", ")),
            );
        }
        let Some(clients) = &compose.clients else {
            return if self.role.is_empty() { Ok(()) } else { self.check_roles() };
        };
        if !self.role.is_empty() {
            return invalid("compose.clients", "with roles, set `clients = true` in a role instead");
        }
        match clients.iter().find(|name| !compose.nodes.contains(name)) {
            Some(name) => invalid("compose.clients", &format!("`{name}` is not in `nodes`: {NOT_A_NODE}")),
            None if clients.is_empty() => invalid("compose.clients", "names no node"),
            None => Ok(()),
        }
    }
}
