//! The description of a user's system: `[cluster]` of a campaign file.

#[allow(deprecated)]
pub use crate::released::{Description, Leader};

use super::hosts::{Hosts, Ssh};
use super::template::{NodeVariables, Template, TemplateError};
use crate::etcd;
use crate::exec::START_LIMIT;
use crate::http_client::description::HttpDescription;
use crate::sql;
use crate::sql::description::{Protocol, SqlDescription};
use elenchus_core::client::Capability;
use elenchus_core::quantity::Span;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

/// `[cluster]`: a program for each node, on this machine or on hosts; or an external cluster, which is
/// already running.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct ClusterDescription {
    /// The program of a node (an absolute path, or a name in `PATH`) and its arguments.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// The systemd unit of a node on an SSH host, instead of a program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// Additional environment variables.
    #[serde(default)]
    pub env: BTreeMap<String, Secret>,
    /// Settings of single nodes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node: BTreeMap<String, NodeSettings>,
    /// The user of the nodes and their install steps; requires root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The command that shuts a node down at the end of the trial, before it is killed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<Vec<String>>,
    /// How the data of the cluster is deleted before the trial.
    #[serde(default, skip_serializing_if = "Wipe::is_default")]
    pub wipe: Wipe,
    /// Files and folders of a node that are copied into the trial's folder at its end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logs: Vec<String>,
    /// Whether this is an external cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub external: bool,
    /// The nodes of an external cluster: `host:port`, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub addresses: BTreeMap<String, String>,
    /// The ports of a node. Each node has its own address, so all have the same port numbers.
    #[serde(default)]
    pub ports: BTreeMap<String, u16>,
    /// Files written into the node's working folder before its first start.
    #[serde(default)]
    pub files: BTreeMap<String, Content>,
    /// Files and folders that are copied into the node's working folder: the path there, and the path
    /// relative to the campaign's folder.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub upload: BTreeMap<String, PathBuf>,
    /// Shell commands that run in the node's working folder before its first start.
    #[serde(default)]
    pub install: Vec<String>,
    /// What runs once when the cluster answers, before any client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup: Option<Setup>,
    /// How to test that the node answers.
    #[serde(default, deserialize_with = "errors::ready")]
    pub ready: Ready,
    /// How long the cluster may take until it answers, with all steps before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_timeout: Option<Span>,
    /// How to find the leader, if there is one.
    #[serde(default)]
    pub leader: Option<LeaderProbe>,
    /// How members are removed and added, if that is possible.
    #[serde(default)]
    pub membership: Option<Membership>,
    /// The conditions under which the system gives its guarantees, one line each, for the report.
    #[serde(default)]
    pub assumptions: Vec<String>,
    /// Its client.
    #[serde(deserialize_with = "errors::client")]
    pub client: Client,
    /// The SSH hosts of the nodes; by default all nodes run on this machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hosts: Option<Hosts>,
    /// The SSH settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ssh: Option<Ssh>,
    /// The folder of the campaign file, which is not a key of the file.
    #[serde(default)]
    pub campaign: String,
}

/// `[cluster.node.NAME]`: the settings of one node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct NodeSettings {
    /// Its program, instead of the common one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<Vec<String>>,
    /// Its systemd unit, instead of the common unit or program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// Environment variables in addition to the common ones, or instead of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, Secret>,
}

/// `[cluster.setup]`: shell commands that run once, when the cluster answers and before any client or fault: a
/// schema, a bucket, a replica set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Setup {
    /// The commands, which run one after the other in the folder of the node.
    pub run: Vec<String>,
    /// The node on whose machine they run; by default the first one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

/// How the data of a cluster is deleted before the trial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected true, or a list of shell commands that wipe a node")]
pub enum Wipe {
    /// Whether it is deleted. For a local cluster it always is, since the folders are new.
    Said(bool),
    /// Shell commands that run in each node's working folder before anything else.
    Steps(Vec<String>),
}

impl Default for Wipe {
    fn default() -> Wipe {
        Wipe::Said(false)
    }
}

impl Wipe {
    fn is_default(&self) -> bool {
        *self == Wipe::default()
    }

    /// The shell commands.
    pub fn steps(&self) -> &[String] {
        match self {
            Wipe::Said(_) => &[],
            Wipe::Steps(steps) => steps,
        }
    }
}

/// The content of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Content {
    /// A text with placeholders.
    Text(String),
    /// The unchanged content of another file; a path relative to the campaign's folder.
    File {
        /// Its path.
        file: PathBuf,
    },
    /// The content that another file had when the trial was planned.
    Copy {
        /// Its text.
        copy: String,
    },
}

/// A text, or the name of an environment variable with a secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Secret {
    /// The text, with placeholders.
    Plain(String),
    /// An environment variable of Elenchus.
    Env {
        /// Its name.
        env: String,
    },
}

/// Error messages for values of a wrong form.
mod errors {
    use super::{Client, Ready};
    use serde::de::{Deserialize, Deserializer, Error};

    pub(super) fn ready<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Ready, D::Error> {
        let known = "it is \"started\" or one of { tcp = \"{ip}:{port.client}\" }, { http = \"URL\" }, \
                     { log = \"TEXT\" }, { command = [\"PROGRAM\"] }";
        Ready::deserialize(deserializer).map_err(|error| with_forms(error, known))
    }

    pub(super) fn client<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Client, D::Error> {
        let known = "it is a table with its kind, as in { kind = \"etcd\" }, \
                     { kind = \"exec\", command = [\"PROGRAM\"] }, { kind = \"http\", … }, \
                     { kind = \"postgres\" } or { kind = \"mysql\" }";
        Client::deserialize(deserializer).map_err(|error| with_forms(error, known))
    }

    /// Replaces an error about the form of the value by a list of the possible forms. Other errors are more
    /// precise and stay.
    fn with_forms<E: Error>(error: E, known: &str) -> E {
        let text = error.to_string();
        let has_known_form =
            !text.contains("expected internally tagged") && !text.contains("exactly 1 element");
        if has_known_form { error } else { E::custom(known) }
    }
}

/// How to test that a node answers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Ready {
    /// It is ready when it runs.
    #[default]
    Started,
    /// It accepts connections at this address: `{ip}:{port.client}`.
    Tcp(String),
    /// A GET of this URL is answered with 2xx.
    Http(String),
    /// Its output contains this text.
    Log(String),
    /// This command ends with 0.
    Command(Vec<String>),
}

/// How to test whether a node leads, by its answer in JSON.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct LeaderProbe {
    /// The URL of the request.
    #[serde(default)]
    pub http: Option<String>,
    /// The body of a POST; without it the request is a GET.
    #[serde(default)]
    pub post: Option<String>,
    /// The command that prints the answer, instead of a request.
    #[serde(default)]
    pub command: Option<Vec<String>>,
    /// The pointer (RFC 6901) to the value in the answer that names the leader.
    pub leader: String,
    /// The node leads if the value equals this: a text with placeholders, or a pointer to another value in
    /// the answer (`/header/member_id`).
    pub is: String,
    /// The pointer to the term (epoch, view).
    #[serde(default)]
    pub term: Option<String>,
    /// How long a node may take to answer; by default [`LEADER_TIMEOUT`](elenchus_core::system::LEADER_TIMEOUT).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Span>,
    /// Whether there is a leader only after `setup`. With `false`, `setup` waits for one; by default it waits briefly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_setup: Option<bool>,
}

/// How members are removed and added: shell commands that send requests to the other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Membership {
    /// Removes the node; succeeds if it is not a member.
    pub remove: String,
    /// Adds the node; succeeds if it is a member already.
    pub add: String,
    /// The program of an added node and its arguments; by default `cluster.command`.
    #[serde(default)]
    pub command: Option<Vec<String>>,
}

/// The client of the system.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, tag = "kind")]
pub enum Client {
    /// A program of the user, one process per client.
    Exec {
        /// The program and its arguments.
        command: Vec<String>,
        /// Its capabilities.
        #[serde(default = "kv")]
        capabilities: Vec<Offered>,
        /// How long it may take from its start until it has opened its connection.
        #[serde(default = "start_timeout", rename = "start-timeout")]
        start_timeout: Span,
    },
    /// etcd's JSON gateway.
    Etcd {
        /// Its address: `{ip}:{port.client}`.
        #[serde(default = "etcd_address")]
        address: String,
        /// Whether nodes answer reads without the leader.
        #[serde(default)]
        serializable: bool,
    },
    /// HTTP requests that are described one by one.
    Http(Box<HttpDescription>),
    /// PostgreSQL's protocol.
    Postgres(Box<SqlDescription>),
    /// MySQL's protocol.
    Mysql(Box<SqlDescription>),
}

impl Client {
    /// The capabilities that it offers to workloads.
    pub fn capabilities(&self) -> Vec<Capability> {
        match self {
            Client::Exec { capabilities, .. } => {
                capabilities.iter().map(|offered| offered.capability()).collect()
            }
            Client::Etcd { .. } => etcd::CAPABILITIES.to_vec(),
            Client::Http(http) => http.capabilities(),
            Client::Postgres(_) | Client::Mysql(_) => sql::CAPABILITIES.to_vec(),
        }
    }

    /// The database that it connects to, if it is one, and the protocol.
    pub fn database(&self) -> Option<(Protocol, &SqlDescription)> {
        match self {
            Client::Postgres(database) => Some((Protocol::Postgres, database)),
            Client::Mysql(database) => Some((Protocol::Mysql, database)),
            _ => None,
        }
    }

    /// The values that may be secrets, each with its key.
    fn secrets(&self) -> Vec<(String, &Secret)> {
        match self {
            Client::Http(http) => {
                http.headers.iter().map(|(name, secret)| (format!("client.headers.{name}"), secret)).collect()
            }
            Client::Postgres(database) | Client::Mysql(database) => {
                database.password.iter().map(|password| ("client.password".to_owned(), password)).collect()
            }
            Client::Exec { .. } | Client::Etcd { .. } => Vec::new(),
        }
    }
}

/// A capability of a client program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Offered {
    /// get, put, cas and delete.
    Kv,
    /// append.
    Append,
    /// peek.
    Peek,
    /// txn: several of those, atomically.
    Txn,
    /// lock and unlock.
    Lock,
    /// Each grant of a lock has a fencing token.
    Fencing,
    /// publish and watch.
    Watch,
}

impl Offered {
    const ALL: [Offered; 7] = [
        Offered::Kv,
        Offered::Append,
        Offered::Peek,
        Offered::Txn,
        Offered::Lock,
        Offered::Fencing,
        Offered::Watch,
    ];

    /// All names.
    pub fn names() -> Vec<&'static str> {
        Offered::ALL.iter().map(|offered| offered.capability().name()).collect()
    }

    /// The capability with this name.
    pub fn named(name: &str) -> Option<Offered> {
        Offered::ALL.into_iter().find(|offered| offered.capability().name() == name)
    }

    /// The capability as workloads know it.
    pub fn capability(self) -> Capability {
        match self {
            Offered::Kv => Capability::Kv,
            Offered::Append => Capability::Append,
            Offered::Peek => Capability::Peek,
            Offered::Txn => Capability::Txn,
            Offered::Watch => Capability::Watch,
            Offered::Lock => Capability::Lock,
            Offered::Fencing => Capability::Fencing,
        }
    }
}

fn kv() -> Vec<Offered> {
    vec![Offered::Kv]
}

fn start_timeout() -> Span {
    Span(START_LIMIT)
}

fn etcd_address() -> String {
    "{ip}:{port.client}".into()
}

/// The environment variables that hold the secrets of these settings, each with its key.
pub(crate) fn secrets<'d>(
    env: &'d BTreeMap<String, Secret>,
    node: &'d BTreeMap<String, NodeSettings>,
    client: &'d Client,
) -> Vec<(String, &'d str)> {
    let common = env.iter().map(|(name, secret)| (format!("env.{name}"), secret));
    let own = node.iter().flat_map(|(node, own)| {
        own.env.iter().map(move |(name, secret)| (format!("node.{node}.env.{name}"), secret))
    });
    let all = common.chain(own).chain(client.secrets()).filter_map(|(key, secret)| match secret {
        Secret::Env { env } => Some((key, env.as_str())),
        Secret::Plain(_) => None,
    });
    all.collect()
}

/// An error in a description.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("cluster.{key}: {what}")]
pub struct InvalidDescription {
    /// The key that is wrong.
    pub key: String,
    /// What is wrong, and what to do.
    pub what: String,
}

impl ClusterDescription {
    /// Checks the description for errors that would prevent a trial.
    pub fn check(&self) -> Result<(), InvalidDescription> {
        let invalid = |key: &str, what: &str| InvalidDescription { key: key.into(), what: what.into() };
        if self.external {
            self.check_external()?;
        } else if !self.addresses.is_empty() {
            return Err(invalid("addresses", "belongs to an external cluster: add `external = true`"));
        } else if self.command.is_empty() && self.unit.is_none() {
            return Err(invalid(
                "command",
                "names no program; a cluster that runs already needs `external = true` and `addresses`",
            ));
        }
        self.check_units()?;
        if let Some(Membership { command: Some(command), .. }) = &self.membership
            && command.is_empty()
        {
            return Err(invalid("membership.command", "names no program"));
        }
        if let Some((name, _)) =
            self.node.iter().find(|(_, own)| own.command.as_ref().is_some_and(Vec::is_empty))
        {
            return Err(invalid(&format!("node.{name}.command"), "names no program"));
        }
        if self.stop.as_ref().is_some_and(Vec::is_empty) {
            return Err(invalid("stop", "names no program"));
        }
        if let Client::Exec { command, .. } = &self.client
            && command.is_empty()
        {
            return Err(invalid("client.command", "names no program"));
        }
        match &self.client {
            Client::Http(http) => http.check()?,
            Client::Postgres(database) | Client::Mysql(database) => database.check()?,
            Client::Exec { .. } | Client::Etcd { .. } => {}
        }
        if let Some(leader) = &self.leader
            && leader.http.is_some() == leader.command.is_some()
        {
            return Err(invalid("leader", "needs either `http` or `command`"));
        }
        // Looking up the leader is part of injecting a fault, which must be done within `FAULT_TIMEOUT`.
        let timeout = self.leader.as_ref().and_then(|leader| leader.timeout);
        if timeout.is_some_and(|span| !(10..=5_000).contains(&span.0.as_millis())) {
            return Err(invalid("leader.timeout", "must be between 10ms and 5s"));
        }
        let named = self.files.keys().map(|name| ("files", name));
        for (key, name) in named.chain(self.upload.keys().map(|name| ("upload", name))) {
            if name.is_empty()
                || !Path::new(name).components().all(|part| matches!(part, Component::Normal(_)))
            {
                return Err(invalid(key, &format!("`{name}` leads out of the node's folder")));
            }
        }
        for (key, text) in self.texts() {
            self.template(text).map_err(|error| InvalidDescription { key, what: error.to_string() })?;
        }
        Ok(())
    }

    /// Checks the description of a cluster whose nodes are systemd units.
    fn check_units(&self) -> Result<(), InvalidDescription> {
        let invalid = |key: &str, what: &str| Err(InvalidDescription { key: key.into(), what: what.into() });
        if self.unit.is_some() && !self.command.is_empty() {
            return invalid("unit", "a node is either a unit or a `command`: leave one out");
        }
        for (name, own) in &self.node {
            if own.unit.is_some() && own.command.is_some() {
                return invalid(
                    &format!("node.{name}.unit"),
                    "a node is either a unit or a `command`: leave one out",
                );
            }
            if self.unit_of(name).is_some() && !own.env.is_empty() {
                return invalid(&format!("node.{name}.env"), UNIT_FILE);
            }
        }
        if !self.has_units() {
            return Ok(());
        }
        if self.hosts.is_none() {
            let what = "systemd units are supported only on SSH hosts, where their state can be restored: \
                        add `hosts`, or use `command`";
            return invalid(if self.unit.is_some() { "unit" } else { "node" }, what);
        }
        let settings =
            [("env", !self.env.is_empty()), ("user", self.user.is_some()), ("stop", self.stop.is_some())];
        if let Some((key, _)) = settings.into_iter().find(|(_, is_set)| *is_set) {
            return invalid(key, UNIT_FILE);
        }
        if self.membership.is_some() {
            return invalid(
                "membership",
                "a removed member loses its data, and the data folder of a unit is unknown",
            );
        }
        match self.ready {
            Ready::Log(_) => {
                invalid("ready.log", "a unit writes to the journal: use `tcp`, `http` or `command`")
            }
            _ => Ok(()),
        }
    }

    /// Checks the description of an external cluster.
    fn check_external(&self) -> Result<(), InvalidDescription> {
        let invalid = |key: &str, what: String| Err(InvalidDescription { key: key.into(), what });
        let settings = [
            ("command", !self.command.is_empty()),
            ("unit", self.unit.is_some()),
            ("env", !self.env.is_empty()),
            ("node", !self.node.is_empty()),
            ("user", self.user.is_some()),
            ("stop", self.stop.is_some()),
            ("membership", self.membership.is_some()),
            ("ready.log", matches!(self.ready, Ready::Log(_))),
        ];
        if let Some((key, _)) = settings.into_iter().find(|(_, is_set)| *is_set) {
            return invalid(
                key,
                "has no effect on an external cluster, which is already running: leave it out".into(),
            );
        }
        if self.addresses.is_empty() {
            return invalid(
                "addresses",
                "name the address of each node: `addresses = { n1 = \"127.0.0.1:2379\" }`".into(),
            );
        }
        if self.wipe == Wipe::Said(true) {
            return invalid("wipe", "needs a list of shell commands, which run for each node".into());
        }
        match self.addresses.iter().find(|(_, address)| split(address).is_none()) {
            Some((name, address)) => invalid(
                &format!("addresses.{name}"),
                format!("`{address}` is not an address: write `host:port`"),
            ),
            None => Ok(()),
        }
    }

    /// Host and port of a node of an external cluster.
    pub fn address(&self, node: &str) -> Option<(String, u16)> {
        self.addresses.get(node).and_then(|address| split(address))
    }

    /// The ports of a node. The port of its address is the client port.
    pub fn ports_of(&self, node: &str) -> BTreeMap<String, u16> {
        let mut ports = self.ports.clone();
        ports.extend(self.address(node).map(|(_, port)| (CLIENT.to_owned(), port)));
        ports
    }

    /// Whether the cluster may still contain old data when the trial begins.
    pub fn is_unwiped(&self) -> bool {
        (self.external || self.has_units()) && self.wipe.steps().is_empty()
    }

    /// The systemd unit of a node, with placeholders; `None`: it is a program.
    pub fn unit_of(&self, node: &str) -> Option<&str> {
        let own = self.node.get(node);
        match own.is_some_and(|own| own.command.is_some()) {
            true => None,
            false => own.and_then(|own| own.unit.as_ref()).or(self.unit.as_ref()).map(String::as_str),
        }
    }

    /// Whether any node is a systemd unit.
    pub fn has_units(&self) -> bool {
        self.unit.is_some() || self.node.values().any(|own| own.unit.is_some())
    }

    /// The program of a node and its arguments.
    pub fn command_of(&self, node: &str) -> &[String] {
        self.node.get(node).and_then(|own| own.command.as_ref()).unwrap_or(&self.command)
    }

    /// The additional environment variables of a node.
    pub fn env_of(&self, node: &str) -> BTreeMap<&str, &Secret> {
        let own = self.node.get(node).map(|own| &own.env);
        self.env.iter().chain(own.into_iter().flatten()).map(|(name, value)| (name.as_str(), value)).collect()
    }

    /// All environment variables with secrets, each with its key.
    pub fn secrets(&self) -> Vec<(String, &str)> {
        secrets(&self.env, &self.node, &self.client)
    }

    /// The same description for a plan: with the contents of other files. `folder` is the folder of the
    /// campaign file.
    pub fn resolved(mut self, folder: &Path) -> Result<ClusterDescription, InvalidDescription> {
        if !self.campaign.is_empty() {
            let what = "is set automatically: leave it out".into();
            return Err(InvalidDescription { key: "campaign".into(), what });
        }
        self.campaign = folder.to_string_lossy().into_owned();
        for (name, from) in &self.upload {
            let path = folder.join(from);
            std::fs::metadata(&path).map_err(|error| InvalidDescription {
                key: format!("upload.{name}"),
                what: format!("{}: {error}", path.display()),
            })?;
        }
        for (name, content) in &mut self.files {
            if let Content::File { file } = content {
                let path = folder.join(file);
                let copy = std::fs::read_to_string(&path).map_err(|error| InvalidDescription {
                    key: format!("files.{name}"),
                    what: format!("{}: {error}", path.display()),
                })?;
                *content = Content::Copy { copy };
            }
        }
        if let Client::Postgres(database) | Client::Mysql(database) = &mut self.client {
            database.resolve(folder)?;
        }
        Ok(self)
    }

    /// Parses a text of this description.
    pub fn template(&self, text: &str) -> Result<Template, TemplateError> {
        let mut ports: Vec<&str> = self.ports.keys().map(String::as_str).collect();
        // The port of a node's address is the client port.
        ports.extend(self.external.then_some(CLIENT));
        Template::parse(text, &ports)
    }

    /// A checked text of this description, with the values of one of these nodes.
    pub fn fill(&self, text: &str, me: usize, nodes: &[NodeVariables]) -> String {
        self.template(text).map_or_else(|_| text.to_owned(), |template| template.fill(me, nodes))
    }

    /// All texts with placeholders, each with its key.
    fn texts<'d>(&'d self) -> Vec<(String, &'d str)> {
        let mut texts: Vec<(String, &str)> = Vec::new();
        let mut add = |key: String, text: &'d str| texts.push((key, text));
        self.command.iter().for_each(|text| add("command".into(), text));
        self.unit.iter().for_each(|text| add("unit".into(), text));
        self.install.iter().for_each(|text| add("install".into(), text));
        self.setup.iter().flat_map(|setup| &setup.run).for_each(|text| add("setup.run".into(), text));
        for (name, content) in &self.files {
            if let Content::Text(text) = content {
                add(format!("files.{name}"), text);
            }
        }
        self.stop.iter().flatten().for_each(|text| add("stop".into(), text));
        self.wipe.steps().iter().for_each(|text| add("wipe".into(), text));
        self.logs.iter().for_each(|text| add("logs".into(), text));
        let mut add_env = |prefix: &str, env: &'d BTreeMap<String, Secret>| {
            for (name, secret) in env {
                if let Secret::Plain(text) = secret {
                    add(format!("{prefix}env.{name}"), text);
                }
            }
        };
        add_env("", &self.env);
        for (node, own) in &self.node {
            add_env(&format!("node.{node}."), &own.env);
        }
        for (node, own) in &self.node {
            own.command.iter().flatten().for_each(|text| add(format!("node.{node}.command"), text));
            own.unit.iter().for_each(|text| add(format!("node.{node}.unit"), text));
        }
        match &self.ready {
            Ready::Started | Ready::Log(_) => {}
            Ready::Tcp(text) => add("ready.tcp".into(), text),
            Ready::Http(text) => add("ready.http".into(), text),
            Ready::Command(command) => command.iter().for_each(|text| add("ready.command".into(), text)),
        }
        if let Some(leader) = &self.leader {
            leader.http.iter().for_each(|text| add("leader.http".into(), text));
            leader.command.iter().flatten().for_each(|text| add("leader.command".into(), text));
            add("leader.is".into(), &leader.is);
        }
        if let Some(Membership { remove, add: add_command, command }) = &self.membership {
            add("membership.remove".into(), remove);
            add("membership.add".into(), add_command);
            command.iter().flatten().for_each(|text| add("membership.command".into(), text));
        }
        match &self.client {
            Client::Exec { command, .. } => {
                command.iter().for_each(|text| add("client.command".into(), text))
            }
            Client::Etcd { address, .. } => add("client.address".into(), address),
            Client::Http(http) => add("client.address".into(), &http.address),
            Client::Postgres(database) | Client::Mysql(database) => {
                database.texts().for_each(|(key, text)| add(format!("client.{key}"), text));
            }
        }
        for (key, secret) in self.client.secrets() {
            if let Secret::Plain(text) = secret {
                add(key, text);
            }
        }
        texts
    }
}

/// The error for settings that belong to the file of a systemd unit.
const UNIT_FILE: &str = "belongs to the unit's own file (`systemctl edit UNIT`): leave it out";

/// The name of the client port.
const CLIENT: &str = "client";

/// Host and port; the host of IPv6 without its brackets.
fn split(address: &str) -> Option<(String, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let port = port.parse().ok().filter(|port| *port != 0)?;
    (!host.is_empty()).then(|| (host.to_owned(), port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_with_a_port() {
        assert_eq!(split("127.0.0.1:2379"), Some(("127.0.0.1".into(), 2379)));
        assert_eq!(split("[::1]:80"), Some(("::1".into(), 80)));
        for invalid in ["", "localhost", ":80", "a:", "a:0", "a:99999", "a:b"] {
            assert_eq!(split(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn the_error_for_a_wrong_form_lists_the_possible_forms() {
        let refused = |text: &str| serde_json::from_str::<ClusterDescription>(text).unwrap_err().to_string();
        let with =
            |ready: &str, client: &str| refused(&format!(r#"{{ "ready": {ready}, "client": {client} }}"#));
        let etcd = r#"{ "kind": "etcd" }"#;
        assert!(with(r#"{ "tcp": "x" }"#, r#""etcd""#).contains("as in { kind = \"etcd\" }"));
        // Other errors are not replaced.
        assert!(with(r#""up""#, etcd).contains("unknown variant `up`"));
        assert!(with(r#"{ "tcp": "x" }"#, r#"{ "kind": "etcd", "foo": 1 }"#).contains("unknown field `foo`"));
        let table = "client = { kind = \"etcd\" }\nready = { tcp = \"x\", within = \"5s\" }";
        assert!(
            toml::from_str::<ClusterDescription>(table).unwrap_err().to_string().contains("one of { tcp")
        );
    }

    #[test]
    fn certificates_that_cannot_be_used_are_refused_before_a_trial() {
        let refused = |keys: &str, folder: &Path| {
            let text = format!(
                r#"{{ "command": ["db"], "ports": {{ "client": 1 }}, "client": {{ "kind": "mysql", {keys} }} }}"#
            );
            let description: ClusterDescription = serde_json::from_str(&text).expect("keys");
            let checked = description.check().and_then(|()| description.resolved(folder).map(drop));
            checked.expect_err("the certificates are of no use").to_string()
        };
        let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
        let unused = refused(r#""tls": "require", "tls-ca": "ca.pem""#, folder);
        assert!(unused.starts_with("cluster.client.tls-ca: is used only with"), "{unused}");
        let verify = |file: &str| refused(&format!(r#""tls": "verify", "tls-ca": "{file}""#), folder);
        assert!(
            verify("absent.pem").contains("systems/absent.pem: No such file"),
            "{}",
            verify("absent.pem")
        );
        assert!(verify("Cargo.toml").contains("Cargo.toml: has no certificate"), "{}", verify("Cargo.toml"));
    }
}
