//! `[cluster.role.NAME]`: one of several programs that nodes run, and the instances that result.

use super::{ClusterDescription, Content, LeaderProbe, NodeSettings, Ready, Secret, probes};
use elenchus_core::process::NodeId;
use elenchus_core::quantity::Span;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// `[cluster.role.NAME]`. A key that [`ClusterDescription`] has too means the same here.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct RoleDescription {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The image in whose containers it runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Whether drawn faults aim at it; by default they do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub faults: Option<bool>,
    /// The nodes that run it; by default all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<RoleNodes>,
    /// Whether clients connect to it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub clients: bool,
    /// The system to which it belongs, if the cluster consists of several that know nothing of each other.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
    /// The roles that must be ready before it starts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<String>,
    /// The roles without which it may exit. It also starts after them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) depends_on: Vec<String>,
    /// Shell commands that are repeated until they succeed, before the next stage starts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub wait: Vec<String>,
    /// Additional environment variables.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, Secret>,
    /// Its settings on single nodes.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub node: BTreeMap<String, NodeSettings>,
    /// The user of its processes and install steps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Its ports. The roles of a node share the node's address.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ports: BTreeMap<String, u16>,
    /// Files that are written into its directory.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, Content>,
    /// Files and directories that are copied into its directory.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub upload: BTreeMap<String, PathBuf>,
    /// Shell commands that delete data outside of its directory, before `install`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub wipe: Vec<String>,
    /// Shell commands that run in its directory before the first start.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub install: Vec<String>,
    /// The time limit of each command of `wipe`, `install` and `wait`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub install_timeout: Option<Span>,
    /// How to test that an instance answers.
    #[serde(deserialize_with = "probes::ready")]
    pub ready: Ready,
    /// How to find its leader, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<LeaderProbe>,
    /// The command that shuts an instance down.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop: Option<Vec<String>>,
    /// The signal by which a fault does so if there is no `stop`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_signal: Option<String>,
    /// Shell commands that run after each start of an instance but its first, each until it succeeds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub after_restart: Vec<String>,
    /// Files and directories that are kept at the end of the trial.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub logs: Vec<String>,
    /// Whether an instance that ended by itself is started again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart: Option<Restart>,
    /// Whether its processes get their own `/tmp`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub private_tmp: Option<bool>,
}

/// The nodes that run a role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    untagged,
    expecting = "expected a number of nodes, or a list of their names such as [\"n1\", \"n2\"]"
)]
#[non_exhaustive]
pub enum RoleNodes {
    /// The first so many.
    First(usize),
    /// Those with these names.
    Named(Vec<String>),
}

/// Whether a process that ended by itself is started again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Restart {
    /// It stays down.
    Never,
    /// It is started again, whatever its exit status.
    OnExit,
}

impl RoleDescription {
    /// Whether it runs on the node at this position of the cluster.
    pub(super) fn runs_on(&self, position: usize, node: &NodeId) -> bool {
        match &self.nodes {
            None => true,
            Some(RoleNodes::First(count)) => position < *count,
            Some(RoleNodes::Named(names)) => names.iter().any(|name| name == node.as_str()),
        }
    }
}

impl ClusterDescription {
    /// The names of the roles, in alphabetical order.
    pub fn role_names(&self) -> Vec<&str> {
        self.role.keys().map(String::as_str).collect()
    }

    /// The instances on these nodes, node by node: `n1/pd`, `n1/tikv`, `n2/pd`… Without roles they
    /// are the nodes.
    pub fn instances(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        if self.role.is_empty() {
            return nodes.to_vec();
        }
        let on_node = nodes.iter().enumerate().flat_map(|(position, node)| {
            let roles = self.role.iter().filter(move |(_, role)| role.runs_on(position, node));
            roles.map(|(name, _)| node.with_role(name))
        });
        on_node.collect()
    }

    /// Those of the nodes that clients connect to.
    pub fn client_nodes(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let instances = self.instances(nodes).into_iter().filter(|instance| self.has_clients(instance));
        instances.map(|instance| self.node_of(&instance)).collect()
    }

    /// The systems of which the cluster consists; none if it is a single one.
    pub fn systems(&self) -> BTreeSet<&str> {
        self.role.values().filter_map(|role| role.system.as_deref()).collect()
    }

    /// The one of those to which an instance belongs.
    pub fn system_of(&self, instance: &NodeId) -> Option<&str> {
        self.role.get(self.role_of(instance)?)?.system.as_deref()
    }

    /// How many of these nodes its largest system has. Only the nodes of one system talk to each other.
    pub fn size_of_largest_system(&self, nodes: &[NodeId]) -> usize {
        let instances = self.instances(nodes);
        let size = |system| {
            let own = instances.iter().filter(|instance| self.system_of(instance) == Some(system));
            BTreeSet::from_iter(own.map(NodeId::node)).len()
        };
        self.systems().into_iter().map(size).max().unwrap_or(nodes.len())
    }

    /// Whether this role has a leader probe; for `None`, whether the cluster or any role has one.
    pub fn has_leader(&self, role: Option<&str>) -> bool {
        match role {
            Some(name) => self.role.get(name).is_some_and(|role| role.leader.is_some()),
            None => self.leader.is_some() || self.role.values().any(|role| role.leader.is_some()),
        }
    }

    /// Whether the instance gets its own `/tmp`.
    pub fn has_private_tmp(&self, instance: &NodeId) -> bool {
        self.settings_of(instance).private_tmp == Some(true)
    }

    /// The settings that apply to an instance: those of `[cluster]`, overridden by those of its role,
    /// and then by those of its node.
    pub fn settings_of(&self, instance: &NodeId) -> RoleDescription {
        fn merged<T>(mut shared: BTreeMap<String, T>, own: BTreeMap<String, T>) -> BTreeMap<String, T> {
            shared.extend(own);
            shared
        }
        let shared = self.top_level();
        let role = self.role_of(instance).and_then(|name| self.role.get(name));
        let mut settings = match role.cloned() {
            None => shared,
            Some(role) => RoleDescription {
                env: merged(shared.env, role.env),
                files: merged(shared.files, role.files),
                upload: merged(shared.upload, role.upload),
                user: role.user.or(shared.user),
                image: role.image.or(shared.image),
                install_timeout: role.install_timeout.or(shared.install_timeout),
                restart: role.restart.or(shared.restart),
                stop_signal: role.stop_signal.or(shared.stop_signal),
                private_tmp: role.private_tmp.or(shared.private_tmp),
                ..role
            },
        };
        let node = self.node_of(instance);
        let tables = [Some(&self.node), role.map(|role| &role.node)];
        for own in tables.into_iter().flatten().filter_map(|table| table.get(node.as_str())) {
            settings.env.extend(own.env.clone());
            settings.command = own.command.clone().unwrap_or(settings.command);
        }
        // The address of an external node has its client port.
        settings.ports.extend(self.ports_of(node.as_str()));
        settings
    }

    /// The keys of `[cluster]` itself and those of each role, unmerged. Each comes after the prefix of
    /// its keys: `""` or `"role.pd."`.
    pub fn sections(&self) -> Vec<(String, RoleDescription)> {
        let roles = self.role.iter().map(|(name, role)| (format!("role.{name}."), role.clone()));
        [(String::new(), self.top_level())].into_iter().chain(roles).collect()
    }

    /// The keys of `[cluster]` that a role has too.
    pub(super) fn top_level(&self) -> RoleDescription {
        RoleDescription {
            command: self.command.clone(),
            env: self.env.clone(),
            node: self.node.clone(),
            user: self.user.clone(),
            image: self.image.clone(),
            ports: self.ports.clone(),
            files: self.files.clone(),
            upload: self.upload.clone(),
            wipe: self.wipe.steps().to_vec(),
            install: self.install.clone(),
            install_timeout: self.install_timeout,
            ready: self.ready.clone(),
            leader: self.leader.clone(),
            stop: self.stop.clone(),
            stop_signal: self.stop_signal.clone(),
            after_restart: self.after_restart.clone(),
            logs: self.logs.clone(),
            restart: self.restart,
            private_tmp: self.private_tmp,
            ..RoleDescription::default()
        }
    }

    /// Whether clients connect to the instance.
    pub fn has_clients(&self, instance: &NodeId) -> bool {
        if let Some(clients) = self.compose.as_ref().and_then(|compose| compose.clients.as_ref()) {
            return clients.iter().any(|name| name == instance.as_str());
        }
        self.role_of(instance).is_none_or(|name| self.role.get(name).is_some_and(|role| role.clients))
    }

    /// As [`NodeId::role`], except that the name of an external node may contain a slash.
    pub(crate) fn role_of<'i>(&self, instance: &'i NodeId) -> Option<&'i str> {
        instance.role().filter(|_| !self.role.is_empty())
    }

    /// As [`NodeId::node`], with the same exception.
    pub(crate) fn node_of(&self, instance: &NodeId) -> NodeId {
        if self.role.is_empty() { instance.clone() } else { instance.node() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = r#"
        client = { kind = "etcd" }
        env = { A = "cluster", B = "cluster", C = "cluster", D = "cluster" }
        node.n2.env = { C = "node", D = "node" }
        restart = "on-exit"
        [role.pd]
        command = ["pd"]
        nodes = 2
        env = { B = "role", C = "role", D = "role" }
        node.n2 = { command = ["other"], env = { D = "instance" } }
        leader = { http = "http://{ip}/", leader = "/leader", is = "{node}" }
        [role.sql]
        command = ["sql"]
        nodes = ["n3", "n2"]
        clients = true
        ports = { client = 1 }
        restart = "never"
    "#;

    #[test]
    fn roles_make_instances_and_select_the_nodes_of_clients() {
        let description: ClusterDescription = toml::from_str(TEXT).unwrap();
        let nodes = NodeId::numbered(3);
        assert_eq!(description.check().and_then(|()| description.check_on(&nodes)), Ok(()));
        assert_eq!(description.instances(&nodes), ["n1/pd", "n2/pd", "n2/sql", "n3/sql"].map(NodeId::new));
        assert_eq!(description.client_nodes(&nodes), nodes[1..]);
        assert_eq!(
            [None, Some("pd"), Some("sql")].map(|role| description.has_leader(role)),
            [true, true, false]
        );
        let stored = serde_json::to_string(&description).unwrap();
        assert_eq!(serde_json::from_str::<ClusterDescription>(&stored).unwrap(), description);
    }

    #[test]
    fn the_most_specific_setting_applies() {
        let description: ClusterDescription = toml::from_str(TEXT).unwrap();
        let pd = description.settings_of(&NodeId::new("n2/pd"));
        let env = ["cluster", "role", "node", "instance"].map(|text| Secret::Plain(text.into()));
        assert_eq!(pd.env.into_values().collect::<Vec<_>>(), env);
        assert_eq!((pd.command, pd.restart), (vec!["other".to_owned()], Some(Restart::OnExit)));
        assert_eq!(description.settings_of(&NodeId::new("n2/sql")).restart, Some(Restart::Never));
    }
}
