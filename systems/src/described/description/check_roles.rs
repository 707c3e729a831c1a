//! Finds the mistakes in a description with roles.

use super::{ClusterDescription, InvalidDescription, Ready, RoleDescription, RoleNodes};
use crate::described::template::NodeVariables;
use elenchus_core::application_call::LOCAL_HTTP;
use elenchus_core::process::NodeId;
use std::collections::BTreeMap;

/// The most roles that a cluster can have.
const ROLES_MAX: usize = 16;

fn invalid<T>(key: impl Into<String>, what: impl Into<String>) -> Result<T, InvalidDescription> {
    Err(InvalidDescription { key: key.into(), what: what.into() })
}

impl ClusterDescription {
    /// The checks that do not depend on the nodes.
    pub(super) fn check_roles(&self) -> Result<(), InvalidDescription> {
        if self.role.len() > ROLES_MAX {
            return invalid(
                "role",
                format!("too many roles: {}, but the limit is {ROLES_MAX}", self.role.len()),
            );
        }
        self.check_keys_beside_roles()?;
        self.check_replaced("files", &self.files, |role| &role.files)?;
        self.check_replaced("upload", &self.upload, |role| &role.upload)?;
        self.check_replaced("env", &self.env, |role| &role.env)?;
        for (name, role) in &self.role {
            // The name becomes part of paths, of cgroups and of placeholders.
            let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_');
            if !is_plain || name.len() > 32 || !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
                let what = "is not a valid role name: use a letter, then up to 31 letters, digits, - and _";
                return invalid(format!("role.{name}"), what);
            }
            if role.system.as_deref().is_some_and(|system| system.is_empty() || system == LOCAL_HTTP) {
                let what =
                    format!("must be a name other than `{LOCAL_HTTP}`, which stands for local HTTP services");
                return invalid(format!("role.{name}.system"), what);
            }
            if role.command.is_empty() && self.compose.is_none() && self.kubernetes.is_none() {
                let others = self.role_names().into_iter().filter(|other| other != name);
                let what = match others.collect::<Vec<_>>().join(", ") {
                    others if others.is_empty() => "names no program".into(),
                    others => format!("names no program; the other roles are {others}"),
                };
                return invalid(format!("role.{name}.command"), what);
            }
            if let Some((node, _)) = role.node.iter().find(|(_, own)| own.unit.is_some()) {
                return invalid(format!("role.{name}.node.{node}.unit"), NO_UNITS);
            }
        }
        if !self.role.values().any(|role| role.clients) {
            return invalid(
                "role",
                "no role has `clients = true`: add it to the role that clients connect to",
            );
        }
        self.stage_numbers().map(drop)
    }

    /// Refuses an entry of `[cluster]` that every role replaces.
    fn check_replaced<T>(
        &self,
        key: &str,
        shared: &BTreeMap<String, T>,
        own: impl Fn(&RoleDescription) -> &BTreeMap<String, T>,
    ) -> Result<(), InvalidDescription> {
        let is_replaced = |name: &&String| self.role.values().all(|role| own(role).contains_key(*name));
        match shared.keys().find(is_replaced).zip(self.role.keys().next()) {
            Some((name, role)) => invalid(
                key,
                format!(
                    "`{name}` would have no effect, because every role has its own: set it in [cluster.role.{role}]"
                ),
            ),
            None => Ok(()),
        }
    }

    /// Refuses the keys of `[cluster]` that describe one program.
    fn check_keys_beside_roles(&self) -> Result<(), InvalidDescription> {
        let of_a_role = [
            ("command", !self.command.is_empty()),
            ("ports", !self.ports.is_empty()),
            ("wipe", !self.wipe.steps().is_empty()),
            ("install", !self.install.is_empty()),
            ("ready", self.ready != Ready::Started),
            ("leader", self.leader.is_some()),
            ("stop", self.stop.is_some()),
            ("after-restart", !self.after_restart.is_empty()),
            ("logs", !self.logs.is_empty()),
        ];
        if let Some((key, _)) = of_a_role.into_iter().find(|(_, is_set)| *is_set) {
            return invalid(
                key,
                "in a cluster with roles, each role has its own: move it to [cluster.role.NAME]",
            );
        }
        if self.unit.is_some() {
            return invalid("unit", NO_UNITS);
        }
        if self.membership.is_some() {
            return invalid("membership", "is not supported in a cluster with roles: remove it");
        }
        for (node, own) in &self.node {
            if own.unit.is_some() {
                return invalid(format!("node.{node}.unit"), NO_UNITS);
            }
            if own.command.is_some() {
                let what =
                    format!("each role has its own command: move it to [cluster.role.NAME.node.{node}]");
                return invalid(format!("node.{node}.command"), what);
            }
        }
        Ok(())
    }

    /// Checks that the roles of a [checked](Self::check) description fit these nodes.
    pub fn check_on(&self, nodes: &[NodeId]) -> Result<(), InvalidDescription> {
        if self.role.is_empty() {
            return Ok(());
        }
        let instances = self.instances(nodes);
        for (name, role) in &self.role {
            check_selection(name, role, nodes)?;
            let runs =
                |node: &&String| instances.iter().any(|known| known.as_str() == format!("{node}/{name}"));
            if let Some(node) = role.node.keys().find(|node| !runs(node)) {
                return invalid(format!("role.{name}.node.{node}"), format!("no such node runs `{name}`"));
            }
        }
        for (position, node) in nodes.iter().enumerate() {
            self.check_node(position, node)?;
        }
        if let Some(name) = self.setup.as_ref().and_then(|setup| setup.node.as_deref()) {
            let known = [instances.clone(), self.client_nodes(nodes)].concat();
            if !known.contains(&NodeId::new(name)) {
                let what = format!(
                    "`{name}` is neither a node that clients connect to, nor an instance such as `{}`",
                    instances[0]
                );
                return invalid("setup.node", what);
            }
        }
        self.check_local_roles(&instances)
    }

    /// Checks that the roles of a node can share it.
    fn check_node(&self, position: usize, node: &NodeId) -> Result<(), InvalidDescription> {
        let roles: Vec<_> = self.role.iter().filter(|(_, role)| role.runs_on(position, node)).collect();
        if roles.is_empty() {
            // Faults would hit it and test nothing.
            return invalid(
                "role",
                format!("no role runs on {node}: add it to a role's `nodes`, or use fewer nodes"),
            );
        }
        if let (Some(_), [(first, _), (second, _), ..]) = (&self.compose, &roles[..]) {
            let what =
                format!("a container has one role, and {node} has `{first}`: list the role's services");
            return invalid(format!("role.{second}.nodes"), what);
        }
        let mut serving = roles.iter().filter(|(_, role)| role.clients).map(|(name, _)| name);
        if let (Some(first), Some(second)) = (serving.next(), serving.next()) {
            let what = format!(
                "the clients of {node} already connect to `{first}`: only one role per node can have clients"
            );
            return invalid(format!("role.{second}.clients"), what);
        }
        let mut owners: BTreeMap<u16, &String> = BTreeMap::new();
        for (name, role) in roles {
            for (key, port) in &role.ports {
                if let Some(owner) = owners.insert(*port, name).filter(|owner| *owner != name) {
                    let what = format!(
                        "`{owner}` uses port {port} too, and both run on {node}, which has one address"
                    );
                    return invalid(format!("role.{name}.ports.{key}"), what);
                }
            }
        }
        Ok(())
    }

    /// Checks that each `{local.ROLE:…}` finds that role on its node.
    fn check_local_roles(&self, instances: &[NodeId]) -> Result<(), InvalidDescription> {
        let variables = |instance: &NodeId| NodeVariables {
            ports: self.settings_of(instance).ports,
            ..NodeVariables::of(instance.as_str(), 0)
        };
        let variables: Vec<NodeVariables> = instances.iter().map(variables).collect();
        for (me, instance) in instances.iter().enumerate() {
            for (key, text) in self.texts(instance.role()) {
                let template = self.role_template(instance.role(), &text).ok();
                if let Some(missing) = template.and_then(|template| template.missing_instance(me, &variables))
                {
                    let what = format!(
                        "`{{local.…}}` needs the instance {missing}, which does not exist: run both roles \
                         on the same nodes, or use `{{first.ROLE:…}}`"
                    );
                    return invalid(key, what);
                }
            }
        }
        Ok(())
    }
}

/// Checks the key `nodes` of a role.
fn check_selection(name: &str, role: &RoleDescription, nodes: &[NodeId]) -> Result<(), InvalidDescription> {
    let all: Vec<&str> = nodes.iter().map(NodeId::as_str).collect();
    let what = match &role.nodes {
        None => None,
        Some(RoleNodes::First(count)) => (!(1..=all.len()).contains(count))
            .then(|| format!("{count} is not between 1 and the number of nodes, {}", all.len())),
        Some(RoleNodes::Named(names)) if names.is_empty() => Some("names no node".to_owned()),
        Some(RoleNodes::Named(names)) => names.iter().enumerate().find_map(|(at, node)| {
            if !all.contains(&node.as_str()) {
                return Some(format!("there is no node `{node}`; expected one of {}", all.join(", ")));
            }
            names[..at].contains(node).then(|| format!("the node `{node}` is listed twice"))
        }),
    };
    what.map_or(Ok(()), |what| invalid(format!("role.{name}.nodes"), what))
}

const NO_UNITS: &str = "a role cannot be a systemd unit: give each role a `command`";
