//! The description of a user's system: `[cluster]` of a campaign file.
//!
//! | module | purpose |
//! |---|---|
//! | `probes` | the keys `ready` and `leader` |
//! | `nodes` | the settings of one node, and the placeholders of its texts |
//! | `roles` | `[cluster.role.NAME]`, and the instances that roles make |
//! | `stages` | the order in which roles start |
//! | `compose` | `[cluster.compose]`: nodes that are containers |
//! | `images` | the key `image`: programs that run in containers |
//! | `kubernetes` | `[cluster.kubernetes]`: nodes that are pods |
//! | `control` | `[cluster.control]`: the commands for faults of an external cluster |
//! | `audit` | `[cluster.audit]`: how the nodes' state is checked |
//! | `upgrade` | `[cluster.upgrade]`: how a node runs the new version |
//! | `check`, `check_roles` | find the mistakes that the types of the keys allow |
//! | `resolve` | what the description takes from outside: files and secrets |

mod audit;
mod check;
mod check_roles;
mod compose;
mod control;
mod images;
mod kubernetes;
mod nodes;
mod private_tmp;
mod probes;
mod resolve;
mod roles;
mod stages;
mod upgrade;

pub use audit::Audit;
pub use check::InvalidDescription;
pub use compose::Compose;
pub use control::{Control, ControlProofs};
pub use images::check_image_name;
pub use kubernetes::{Kubernetes, Pods};
pub use probes::{LeaderProbe, Ready};
pub use roles::{Restart, RoleDescription, RoleNodes};
pub use stages::START_TIMEOUT;
pub use upgrade::Upgrade;

use super::client::ClientSpec;
use super::hosts::{Hosts, Ssh};
use elenchus_core::quantity::Span;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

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
    /// The image in whose containers the program runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Additional environment variables.
    #[serde(default)]
    pub env: BTreeMap<String, Secret>,
    /// Settings of single nodes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node: BTreeMap<String, NodeSettings>,
    /// The programs of a cluster whose nodes run several, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub role: BTreeMap<String, RoleDescription>,
    /// Whether a process that ended by itself is started again; by default it is not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart: Option<Restart>,
    /// Whether the nodes' processes get their own `/tmp`; by default they do not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private_tmp: Option<bool>,
    /// The user of the nodes and their install steps; requires root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The command that shuts a node down, before it is killed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<Vec<String>>,
    /// The signal by which a fault shuts a node down if there is no `stop`; by default `SIGTERM`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_signal: Option<String>,
    /// How long a node may then take.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_timeout: Option<Span>,
    /// How the nodes are upgraded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Upgrade>,
    /// Shell commands that run after each start of a node but its first, each until it succeeds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after_restart: Vec<String>,
    /// How the data of the cluster is deleted before the trial.
    #[serde(default, skip_serializing_if = "Wipe::is_default")]
    pub wipe: Wipe,
    /// Files and directories of a node that are copied into the trial's directory at its end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logs: Vec<String>,
    /// Whether this is an external cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub external: bool,
    /// The nodes of an external cluster: `host:port`, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub addresses: BTreeMap<String, String>,
    /// The commands that inject faults into an external cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control: Option<Control>,
    /// The compose file whose containers are the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compose: Option<Compose>,
    /// The pods that are the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<Kubernetes>,
    /// The ports of a node. Each node has its own address, so all have the same port numbers.
    #[serde(default)]
    pub ports: BTreeMap<String, u16>,
    /// Files written into the node's working directory before its first start.
    #[serde(default)]
    pub files: BTreeMap<String, Content>,
    /// Files and directories that are copied into the node's working directory: the path there, and the path
    /// relative to the campaign's directory.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub upload: BTreeMap<String, PathBuf>,
    /// Shell commands that run in the node's working directory before its first start.
    #[serde(default)]
    pub install: Vec<String>,
    /// The time limit of each command of `wipe`, `install` and `setup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub install_timeout: Option<Span>,
    /// What runs once when the cluster answers, before any client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup: Option<Setup>,
    /// How to test that the node answers.
    #[serde(default, deserialize_with = "probes::ready")]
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
    /// How the nodes' state is checked at the end of a trial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<Audit>,
    /// The conditions under which the system gives its guarantees, one line each, for the report.
    #[serde(default)]
    pub assumptions: Vec<String>,
    /// Its client.
    pub client: ClientSpec,
    /// The SSH hosts of the nodes; by default all nodes run on this machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hosts: Option<Hosts>,
    /// The SSH settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ssh: Option<Ssh>,
    /// The IP address that a node on an SSH host listens on, by node: `{bind}`. By default it is found on the host.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub bind: BTreeMap<String, std::net::IpAddr>,
    /// The directory of the campaign file, which is not a key of the file.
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
    /// The commands, which run one after the other in the directory of the node.
    pub run: Vec<String>,
    /// The node on whose machine they run; by default the first one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

/// How the data of a cluster is deleted before the trial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected true, or a list of shell commands that wipe a node")]
pub enum Wipe {
    /// Whether it is deleted. For a local cluster it always is, since the directories are new.
    Said(bool),
    /// Shell commands that run in each node's working directory before anything else.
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
#[serde(untagged, expecting = "expected a text or { file = \"PATH\" }; a file name with a dot needs quotes")]
pub enum Content {
    /// A text with placeholders.
    Text(String),
    /// The unchanged content of another file; a path relative to the campaign's directory.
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
#[serde(untagged, expecting = "expected a string in quotes, or a table with `env`")]
pub enum Secret {
    /// The text, with placeholders.
    Plain(String),
    /// An environment variable of Elenchus.
    Env {
        /// Its name.
        env: String,
    },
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

#[cfg(test)]
mod tests {
    use super::*;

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
}
