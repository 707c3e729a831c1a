//! A system of the user, described by `[cluster]` of a campaign file: programs on this machine or on others.
//!
//! | module | purpose |
//! |---|---|
//! | [`description`] | the keys of the file |
//! | [`client`] | the kinds of `[cluster.client]` |
//! | [`command`] | commands of faults, whose placeholders are never shell code |
//! | [`hosts`] | hosts over SSH |
//! | [`template`] | texts with placeholders for the values of each node |
//! | `membership` | removing and adding members |
//! | `local_host` | this machine as a host |
//! | `probe` | tests whether a node answers and whether it leads |
//! | `gateway` | the ports of an application, and the proxy between roles |
//! | `reachable` | the addresses that a live check gets |

pub mod client;
pub mod command;
pub mod description;
pub mod gateway;
pub mod hosts;
mod local_host;
mod membership;
pub(crate) mod probe;
pub mod reachable;
pub mod template;

use crate::exec::{self, Program};
use crate::proxy::{Access, Dialer};
use crate::sql::SqlConnector;
use client::{AnyConnector, ClientNodes};
use description::{ClusterDescription, Content, RoleDescription, Secret};
use elenchus_core::LocalFuture;
use elenchus_core::client::Connector;
use elenchus_core::cluster::Release;
use elenchus_core::host::Host;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::{CollectMap, OrderBy};
use elenchus_core::system::{Assumptions, LEADER_TIMEOUT, Leadership, Membership, Primaries, Spawn, System};
pub use local_host::LocalHost;
use std::any::Any;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use template::NodeVariables;

/// A described cluster on its testbed.
pub struct DescribedSystem {
    description: ClusterDescription,
    /// The instances; those that have clients come first. The next three fields have the same order.
    nodes: Vec<NodeId>,
    settings: Vec<RoleDescription>,
    variables: Vec<NodeVariables>,
    placements: Vec<Placement>,
    connector: Rc<dyn AnyConnector>,
    questions: client::Questions,
    /// How probes reach the nodes, if not directly.
    dialer: Option<Dialer>,
    /// Where the membership commands of an instance run, if not on its own machine.
    membership_hosts: BTreeMap<NodeId, Rc<dyn Host>>,
    /// Nodes that were added to the running cluster.
    joined: RefCell<BTreeSet<NodeId>>,
    /// Nodes that are not members now.
    removed: RefCell<BTreeSet<NodeId>>,
    /// Instances that have the new version.
    upgraded: RefCell<BTreeSet<NodeId>>,
    /// Instances whose directories are copies of installed ones.
    installed: BTreeSet<NodeId>,
    /// The results of the `setup` commands that have succeeded. A second attempt continues after them.
    set_up: RefCell<Vec<String>>,
}

/// The location of a node, or of an instance if the cluster has roles.
pub struct Placement {
    /// The node or instance.
    pub node: NodeId,
    /// The address or host name that its peers and clients use.
    pub address: String,
    /// Its machine.
    pub host: Rc<dyn Host>,
    /// Its working directory there.
    pub folder: PathBuf,
    /// The file with its output there.
    pub output: PathBuf,
    /// The local file with the error output of its clients.
    pub client_log: PathBuf,
}

impl DescribedSystem {
    /// The cluster of these instances. Their directories are created by [`System::install`].
    pub fn from_description(
        description: ClusterDescription,
        mut placements: Vec<Placement>,
    ) -> Result<DescribedSystem, String> {
        // A client kind then finds the values of each of its nodes at the node's own index.
        placements.order_by_key(|placement| !description.has_clients(&placement.node));
        let instances: Vec<NodeId> = placements.iter().map(|placement| placement.node.clone()).collect();
        let settings: Vec<RoleDescription> =
            instances.iter().map(|one| description.settings_of(one)).collect();
        let variables = placements.iter().enumerate().map(|(me, placement)| {
            let is_peer =
                |other: &&NodeId| description.role_of(other) == description.role_of(&placement.node);
            variables(&description, &settings[me], instances[..=me].iter().filter(is_peer).count(), placement)
        });
        let variables = variables.collect::<Result<Vec<NodeVariables>, String>>()?;
        let with_clients = instances.iter().filter(|instance| description.has_clients(instance));
        let names: Vec<NodeId> = with_clients.map(|instance| description.node_of(instance)).collect();
        let nodes = ClientNodes {
            description: &description,
            names: &names,
            variables: &variables,
            placements: &placements[..names.len()],
            proxy: None,
            redirects: Default::default(),
        };
        let connector =
            description.client.connector(&nodes).map_err(|why| format!("cluster.client: {why}"))?;
        Ok(DescribedSystem {
            description,
            nodes: instances,
            settings,
            variables,
            placements,
            questions: client::Questions::new(connector.clone()),
            connector,
            dialer: None,
            membership_hosts: BTreeMap::new(),
            joined: RefCell::default(),
            removed: RefCell::default(),
            upgraded: RefCell::default(),
            installed: BTreeSet::new(),
            set_up: RefCell::default(),
        })
    }

    /// The same cluster, in which the directories of these instances are ready, and need no files or install steps.
    pub fn with_installed(self, installed: BTreeSet<NodeId>) -> DescribedSystem {
        DescribedSystem { installed, ..self }
    }

    /// The connector, if the cluster is a SQL database.
    pub fn sql(&self) -> Option<Rc<SqlConnector>> {
        (self.connector.clone() as Rc<dyn Any>).downcast().ok()
    }

    /// An error if writing keys that begin with `prefix` could make the servers delete other data.
    pub async fn spares_other_data(&self, prefix: &str) -> Result<(), Cause> {
        match (self.connector.clone() as Rc<dyn Any>).downcast::<crate::redis::RedisConnector>() {
            Ok(redis) => redis.spares_other_keys(prefix).await,
            Err(_) => Ok(()),
        }
    }

    /// An error if the client is that of S3, and its bucket is missing or rejects conditional writes under `prefix`.
    pub async fn check_bucket(&self, prefix: &str) -> Result<(), Cause> {
        match (self.connector.clone() as Rc<dyn Any>).downcast::<crate::s3::S3Connector>() {
            Ok(s3) => s3.preflight(prefix).await,
            Err(_) => Ok(()),
        }
    }

    /// The client program of this node, with other addresses; `None` if the client is not a program.
    pub fn program(&self, node: &NodeId, info: &exec::Node) -> Option<Program> {
        let command = self.description.client.program()?.command;
        let me = self.index(node);
        let mut variables = self.variables.clone();
        variables[me].ip.clone_from(&info.ip);
        let port = |address: &String| address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        variables[me].ports =
            info.addresses.iter().filter_map(|(name, at)| Some((name.clone(), port(at)?))).collect_map();
        let command = command.iter().map(|word| self.description.fill(word, me, &variables));
        Some(Program {
            command: command.chain(exec::options::login_arguments(&self.description.client)).collect(),
            node: info.clone(),
            log: Some(self.placements[me].client_log.clone()),
        })
    }

    /// The description of the node that its client program receives.
    pub fn node_info(&self, node: &NodeId) -> exec::Node {
        node_info(&self.description, &self.variables[self.index(node)])
    }

    /// The `wait` commands of the instance's role, if this is the instance on which they run: the first.
    pub fn waits(&self, instance: &NodeId) -> Vec<String> {
        let me = self.index(instance);
        if self.variables[me].index == 1 { self.filled(me, &self.settings[me].wait) } else { Vec::new() }
    }

    /// The `after-restart` commands of the instance.
    pub fn after_restart(&self, instance: &NodeId) -> Vec<String> {
        let me = self.index(instance);
        self.filled(me, &self.settings[me].after_restart)
    }

    /// The addresses of all instances.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.variables
            .iter()
            .flat_map(|it| node_info(&self.description, it).addresses.into_values())
            .collect()
    }

    /// Runs a shell command like an install step of the instance. Returns the command with its result.
    pub async fn run_step(&self, instance: &NodeId, step: &str) -> Result<String, String> {
        let me = self.index(instance);
        let (placement, settings) = (&self.placements[me], &self.settings[me]);
        let limit = settings.install_timeout.map_or(probe::INSTALL_MAX, |span| span.0);
        let ended = probe::shell(step, &*placement.host, &placement.folder, settings.user.as_deref(), limit);
        Ok(format!("{step}: {}", ended.await?))
    }

    /// The nodes that are systemd units, each with its unit's name.
    pub fn units(&self) -> Vec<(NodeId, String)> {
        let unit = |(me, node): (usize, &NodeId)| Some((node.clone(), self.unit(me)?));
        self.nodes.iter().enumerate().filter_map(unit).collect()
    }

    fn unit(&self, me: usize) -> Option<String> {
        let unit = self.description.unit_of(self.nodes[me].as_str())?;
        Some(self.description.fill(unit, me, &self.variables))
    }

    /// Creates each node's directory and files, and runs its install steps. Returns the result of each step.
    async fn install_nodes(&self) -> Result<Vec<String>, String> {
        let mut results = Vec::new();
        for (me, (variables, placement)) in self.variables.iter().zip(&self.placements).enumerate() {
            if self.installed.contains(&placement.node) {
                results.push(format!("{}: starts from a copy of the hunt's snapshot", variables.node));
                continue;
            }
            let (host, wrong) = (&*placement.host, |why: Cause| format!("{}: {why}", placement.node));
            let settings = &self.settings[me];
            host.folder(Path::new(&variables.data)).await.map_err(wrong)?;
            for (name, from) in &settings.upload {
                let from = Path::new(&self.description.campaign).join(from);
                host.put(&from, &placement.folder.join(name)).await.map_err(wrong)?;
            }
            for (name, content) in &settings.files {
                let path = placement.folder.join(name);
                let text = match content {
                    Content::Text(text) => self.description.fill(text, me, &self.variables),
                    Content::Copy { copy } => copy.clone(),
                    Content::File { file } => return Err(format!("{} was not read", file.display())),
                };
                host.write(&path, &text).await.map_err(wrong)?;
            }
            if let Some(user) = &settings.user {
                probe::change_owner(user, host, &placement.folder)
                    .await
                    .map_err(|why| format!("{}: {why}", variables.node))?;
            }
            for step in settings.wipe.iter().chain(&settings.install) {
                let step = self.description.fill(step, me, &self.variables);
                let ended = self.run_step(&placement.node, &step).await;
                let ended = ended.map_err(|why| format!("{}: {why}", variables.node))?;
                results.push(format!("{}: {ended}", variables.node));
            }
        }
        Ok(results)
    }

    fn index(&self, node: &NodeId) -> usize {
        self.find(node).expect("the node belongs to this cluster")
    }

    /// The position of an instance. A node stands for its instance that has clients, if there is one.
    fn find(&self, name: &NodeId) -> Option<usize> {
        self.nodes.iter().position(|known| known == name || self.description.node_of(known) == *name)
    }

    fn target(&self, me: usize) -> probe::Target<'_> {
        let placement = &self.placements[me];
        let access = Access::to(&placement.node, &self.dialer);
        probe::Target { host: &*placement.host, folder: &placement.folder, log: &placement.output, access }
    }

    fn filled(&self, me: usize, texts: &[String]) -> Vec<String> {
        texts.iter().map(|text| self.fill(me, text)).collect()
    }

    fn fill(&self, me: usize, text: &str) -> String {
        self.description.fill(self.for_release(me, text), me, &self.variables)
    }

    /// A text as it is for the version that the instance has.
    fn for_release<'t>(&'t self, me: usize, text: &'t str) -> &'t str {
        let upgrade =
            self.description.upgrade.as_ref().filter(|_| self.upgraded.borrow().contains(&self.nodes[me]));
        upgrade.map_or(text, |upgrade| upgrade.replaced(text))
    }

    /// The version that the instance has; `None` if no upgrade changes it.
    pub fn release(&self, instance: &NodeId) -> Option<Release> {
        let release = if self.upgraded.borrow().contains(instance) { Release::New } else { Release::Old };
        self.description.upgrades(instance).then_some(release)
    }

    /// Chooses the version for the instance's commands from now on.
    pub fn set_release(&self, instance: &NodeId, release: Release) {
        match release {
            Release::New => self.upgraded.borrow_mut().insert(instance.clone()),
            Release::Old => self.upgraded.borrow_mut().remove(instance),
        };
    }

    /// What it was made from.
    pub fn description(&self) -> &ClusterDescription {
        &self.description
    }
}

fn variables(
    description: &ClusterDescription,
    settings: &RoleDescription,
    index: usize,
    placement: &Placement,
) -> Result<NodeVariables, String> {
    let text = |path: PathBuf| {
        path.into_os_string().into_string().map_err(|path| format!("{path:?} is not valid UTF-8"))
    };
    Ok(NodeVariables {
        node: placement.node.to_string(),
        index,
        campaign: description.campaign.clone(),
        ip: placement.address.clone(),
        dir: text(placement.folder.clone())?,
        data: text(placement.folder.join("data"))?,
        ports: settings.ports.clone(),
    })
}

/// The description of a node that its client program receives.
fn node_info(description: &ClusterDescription, variables: &NodeVariables) -> exec::Node {
    let addresses =
        variables.ports.iter().map(|(name, port)| (name.clone(), format!("{}:{port}", variables.ip)));
    let name = description.node_of(&NodeId::new(&variables.node)).into();
    exec::Node { name, ip: variables.ip.clone(), addresses: addresses.collect_map() }
}

impl System for DescribedSystem {
    fn name(&self) -> &'static str {
        "described"
    }

    fn assumptions(&self) -> Assumptions {
        let mut lines = self.description.assumptions.clone();
        if lines.is_empty() {
            lines.push("none described".into());
        }
        Assumptions { lines }
    }

    fn install(&self) -> LocalFuture<'_, Result<Vec<String>, Cause>> {
        Box::pin(async move { Ok(self.install_nodes().await?) })
    }

    fn set_up(&self) -> LocalFuture<'_, Result<Vec<String>, Cause>> {
        Box::pin(async move {
            let Some(setup) = &self.description.setup else { return Ok(Vec::new()) };
            let me = match &setup.node {
                None => 0,
                Some(name) => self
                    .find(&NodeId::new(name))
                    .ok_or_else(|| Cause::from(format!("cluster.setup: there is no node {name}")))?,
            };
            let node = &self.nodes[me];
            let done = self.set_up.borrow().len();
            for step in &setup.run[done..] {
                let step = self.description.fill(step, me, &self.variables);
                let ended = self.run_step(node, &step).await;
                let ended = ended.map_err(|why| Cause::from(format!("cluster.setup on {node}: {why}")))?;
                self.set_up.borrow_mut().push(format!("set up on {node}: {ended}"));
            }
            Ok(self.set_up.borrow().clone())
        })
    }

    fn spawn(&self, node: &NodeId) -> Spawn {
        let me = self.index(node);
        let value = |secret: &Secret| secret.value(|text| self.fill(me, text));
        let settings = &self.settings[me];
        let added = self.description.membership.as_ref().and_then(|membership| membership.command.as_ref());
        let added = added.filter(|_| self.joined.borrow().contains(node));
        Spawn {
            argv: match added {
                Some(command) => command.iter().map(|word| self.fill_with_members(me, word)).collect(),
                None => self.filled(me, &settings.command),
            },
            env: settings.env.iter().map(|(name, secret)| (name.clone(), value(secret))).collect(),
            cwd: Some(PathBuf::from(&self.variables[me].dir)),
            user: settings.user.clone(),
        }
    }

    fn data(&self, node: &NodeId) -> Option<PathBuf> {
        Some(PathBuf::from(&self.variables[self.index(node)].data))
    }

    fn stop<'a>(&'a self, node: &'a NodeId) -> Option<LocalFuture<'a, Result<String, Cause>>> {
        let me = self.index(node);
        let command = match self.unit(me) {
            Some(unit) => ["systemctl", "stop", "--no-block", "--", &unit].map(str::to_owned).to_vec(),
            None => self.filled(me, self.settings[me].stop.as_ref()?),
        };
        Some(Box::pin(async move {
            probe::run(&command, &self.target(me)).await?;
            Ok(format!("{} succeeded", command.join(" ")))
        }))
    }

    fn logs(&self, node: &NodeId) -> Vec<PathBuf> {
        let me = self.index(node);
        let folder = &self.placements[me].folder;
        let tmp = self.description.private_tmp_of(&self.nodes[me], folder);
        let path = |text: &String| {
            let fill = |text| self.description.fill(text, me, &self.variables);
            // Before it is filled, because `{dir}` may be below the machine's `/tmp`.
            match (&tmp, text.strip_prefix("/tmp/")) {
                (Some((directory, _)), Some(rest)) => directory.join(fill(rest)),
                _ => folder.join(fill(text)),
            }
        };
        self.settings[me].logs.iter().map(path).collect()
    }

    fn ready<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        let me = self.index(node);
        Box::pin(async move {
            let fill = |text: &String| self.fill(me, text);
            probe::ready(&self.settings[me].ready, fill, self.target(me)).await
        })
    }

    fn connector(&self) -> &dyn Connector {
        &*self.connector
    }

    fn membership(&self) -> Option<&dyn Membership> {
        self.description.membership.as_ref().map(|_| self as &dyn Membership)
    }

    fn primaries(&self) -> Option<&dyn Primaries> {
        self.description.has_leader(None).then_some(self as &dyn Primaries)
    }
}

impl Primaries for DescribedSystem {
    fn leads<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<Leadership, Cause>> {
        let me = self.index(node);
        Box::pin(async move {
            let leader =
                self.settings[me].leader.as_ref().ok_or("the cluster description has no `leader`")?;
            let fill = |text: &String| self.fill(me, text);
            let answer = async {
                match leader.asks_client() {
                    true => self.ask_client_for_leader(node).await,
                    false => probe::leads(leader, fill, self.target(me)).await,
                }
            };
            let Some(role) = self.description.role_of(node) else { return answer.await };
            // The caller knows only the longest limit of all roles.
            let limit = leader.time_limit();
            tokio::time::timeout(limit, answer).await.unwrap_or_else(|_| {
                Err(format!("no answer within {limit:?}, set by `cluster.role.{role}.leader.timeout`").into())
            })
        })
    }

    fn leader_timeout(&self) -> Duration {
        let probes = self.settings.iter().filter_map(|settings| settings.leader.as_ref());
        let timeouts = probes.map(|leader| leader.time_limit());
        timeouts.max().unwrap_or(LEADER_TIMEOUT)
    }
}
