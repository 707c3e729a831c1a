//! The containers of a project as the machines of a trial.
//!
//! Every start must pass through [`Faults::start`](crate::sidecar::faults::Faults::start), so Elenchus takes over the restart policies.

use super::beside::Beside;
use super::cluster::{Cluster, await_events};
use super::disks::{DiskSidecar, NodeData};
use super::image::SidecarImage;
use super::launcher::Launcher;
use super::logs::Logs;
use super::node::{Node, Replacement};
use super::recipe::Replacer;
use super::services::{ServiceContainer, Services};
use super::sidecar::Sidecar;
use super::{Command, NodeContainer, Project, text};
use crate::local::{Exits, Spawn};
use crate::machines::{Containers, Machines, NodeAction, NodeEffect};
use crate::sidecar::disks::Request;
use crate::sidecar::{self, Block};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::{HeldBack, Release};
use elenchus_core::fault::{FaultId, Link};
use elenchus_core::host::Host;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use hyper::Method;
use hyper::body::Incoming;
use serde_json::json;
use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The nodes of a project.
pub struct DockerMachines {
    cluster: Rc<Cluster>,
    /// The engine's events, until they are read.
    events: Cell<Option<Incoming>>,
}

impl DockerMachines {
    /// Subscribes to the exits of containers that have not started yet, and prepares their faults. `program` is this
    /// program, and `has_sidecars` says whether each node needs it beside its container.
    pub async fn new(
        project: &Project,
        containers: Vec<NodeContainer>,
        services: Vec<ServiceContainer>,
        program: &Path,
        has_sidecars: bool,
    ) -> Result<Self, Cause> {
        let data: Vec<NodeData<'_>> = containers
            .iter()
            .filter_map(|it| Some((&it.instance, &it.container, it.data.as_ref()?)))
            .collect();
        let mut image = None;
        if has_sidecars || !data.is_empty() {
            image = Some(SidecarImage::ensure(&project.engine, program).await?);
        }
        let disks = match &image {
            Some(image) if !data.is_empty() => Some(DiskSidecar::start(project, image, &data).await?),
            _ => None,
        };
        let mut cluster = Cluster::new(project, Services::new(services), disks);
        for (number, node) in containers.into_iter().enumerate() {
            let launcher = match &cluster.disks {
                Some(disks) if node.has_disk() => Some(disks.launcher(&node.instance)),
                _ => None,
            };
            let sidecar = match &image {
                Some(image) if has_sidecars => {
                    Some(Sidecar::new(project, image, &format!("sidecar-{number}"), &node.container))
                }
                _ => None,
            };
            add_node(&mut cluster, node, launcher, sidecar).await?;
        }
        DockerMachines::subscribe(cluster).await
    }

    /// The same for the workers of an application. Each start must have redirects, for which its program waits.
    pub async fn of_workers(
        project: &Project,
        containers: Vec<NodeContainer>,
        program: &Path,
    ) -> Result<Self, Cause> {
        let image = SidecarImage::ensure(&project.engine, program).await?;
        let launcher = Launcher::create(project, &image, &sidecar::LAUNCH_REDIRECTED).await?;
        let mut cluster = Cluster::new(project, Services::new(Vec::new()), None);
        for (number, worker) in containers.into_iter().enumerate() {
            let sidecar =
                Sidecar::new(project, &image, &format!("worker-sidecar-{number}"), &worker.container);
            add_node(&mut cluster, worker, Some(launcher.clone()), Some(sidecar)).await?;
        }
        DockerMachines::subscribe(cluster).await
    }

    async fn subscribe(cluster: Cluster) -> Result<Self, Cause> {
        let project = &cluster.project;
        // Podman sends the event `die`, but selects it by the name `died`.
        let exits = project.query(json!({ "type": ["container"], "event": ["die", "died", "oom"] }));
        let path = format!("/events?{exits}");
        let events = project.engine.send(Method::GET, &path, Vec::new(), &[]).await?.into_body();
        Ok(DockerMachines { cluster: Rc::new(cluster), events: Cell::new(Some(events)) })
    }

    /// Starts the sidecars of the running nodes, and switches restart policies off. Returns the instances that had one.
    pub async fn take_over(&self) -> Result<Vec<NodeId>, Cause> {
        let ids: Vec<&str> = self.cluster.nodes.iter().map(|node| node.container.id.as_str()).collect();
        self.cluster.services.take_over(&ids).await?;
        let mut restarted = Vec::new();
        for node in &self.cluster.nodes {
            let about = node.container.inspect().await?;
            if !matches!(text(&about["HostConfig"]["RestartPolicy"]["Name"]), "" | "no") {
                node.container.post("update", &json!({ "RestartPolicy": { "Name": "no" } })).await?;
                restarted.push(node.faults.instance.clone());
            }
            node.container.check_route().await?;
            node.faults.addresses.replace(node.container.addresses().await?);
        }
        self.cluster.faults.update_all(|_| true).await.map(|()| restarted)
    }

    /// Whether this is one of its nodes.
    pub fn has(&self, node: &NodeId) -> bool {
        self.cluster.node(node).is_ok()
    }

    /// The host for commands that must not end with the node, or that run while it is down.
    pub fn host_beside(&self, node: &NodeId) -> Rc<dyn Host> {
        Rc::new(Beside { cluster: self.cluster.clone(), node: node.clone() })
    }

    /// Why the trial cannot be trusted, if the engine or a sidecar has failed.
    pub async fn failure(&self) -> Option<&'static str> {
        if self.cluster.has_lost_events.get() || !self.has_heard_of_all_kills().await {
            return Some("the Docker engine did not report all events, so a crash may have gone unnoticed");
        }
        let has_lost_disks = self.cluster.disks.as_ref()?.has_failed().await;
        has_lost_disks.then_some("the disk sidecar ended during the trial, so the nodes lost their disks")
    }

    /// An engine that does not report these exits would not report a crash either. Podman can be set up like that.
    async fn has_heard_of_all_kills(&self) -> bool {
        let is_listening = self.events.take().is_none();
        !is_listening || await_events(|| self.cluster.nodes.iter().all(|node| node.kills.get() == 0)).await
    }

    /// Saves the output and the assertions of the nodes. Returns a line for each failure.
    pub async fn save_logs(&self) -> Vec<String> {
        let mut failures = Vec::new();
        for node in &self.cluster.nodes {
            if let Err(why) = node.logs.finish(&node.container).await {
                failures.push(format!("{}: {why}", node.faults.instance));
            }
        }
        failures
    }

    /// Runs a change to its end even if the caller stops waiting: the engine would carry it out anyway.
    fn detached<'a, T: 'static>(
        &self,
        change: impl AsyncFnOnce(&Cluster) -> Result<T, Cause> + 'static,
    ) -> LocalFuture<'a, Result<T, Cause>> {
        let cluster = self.cluster.clone();
        Box::pin(sidecar::detached(async move { change(&cluster).await }))
    }

    fn block<'a>(&self, id: FaultId, links: &[Link], block: Block) -> LocalFuture<'a, Result<(), Cause>> {
        let links = links.to_vec();
        self.detached(async move |cluster| {
            let _no_starts = cluster.lock_all().await;
            cluster.faults.cut(id, links, block).await
        })
    }
}

impl Machines for DockerMachines {
    fn start<'a>(&'a self, node: &'a NodeId, spawn: &'a Spawn) -> LocalFuture<'a, Result<(), Cause>> {
        let node = node.clone();
        let command = Command { argv: spawn.argv.clone(), env: spawn.env.clone() };
        let redirects = spawn.redirects.clone();
        self.detached(async move |cluster| {
            let node = cluster.node(&node)?;
            cluster.start(node, command).await?;
            if redirects.is_empty() { Ok(()) } else { node.faults.redirect(&redirects).await }
        })
    }

    fn act<'a>(&'a self, node: &'a NodeId, action: NodeAction) -> LocalFuture<'a, Result<NodeEffect, Cause>> {
        let node = node.clone();
        self.detached(async move |cluster| {
            let NodeAction::PacketFault(fault) = action else {
                return cluster.act(cluster.node(&node)?, action).await;
            };
            // The roles of a node share its network faults.
            let mut affected = 0;
            for one in cluster.nodes.iter().filter(|one| one.faults.is_named(&node)) {
                affected += cluster.act(one, NodeAction::PacketFault(fault)).await?.affected()?.count;
            }
            Ok(NodeEffect::Affected(affected))
        })
    }

    fn cut<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        self.block(id, links, Block::Drop)
    }

    fn reset<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        self.block(id, links, Block::Reset)
    }

    fn mend<'a>(&'a self, id: FaultId) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.detached(async move |cluster| {
            let _no_starts = cluster.lock_all().await;
            cluster.faults.heal(id).await
        })
    }

    /// The only directory of a container that may be emptied is the one that its [`NodeContainer`] has named.
    fn wipe<'a>(&'a self, node: &'a NodeId, _: Vec<PathBuf>) -> LocalFuture<'a, Result<(), Cause>> {
        let node = node.clone();
        self.detached(async move |cluster| {
            let instance = cluster.node(&node)?.faults.instance.clone();
            cluster.ask_disks(Request::Wipe(instance)).await.map(drop)
        })
    }

    fn settle(&self) -> LocalFuture<'_, Result<(), Cause>> {
        self.detached(async |cluster| match &cluster.disks {
            Some(disks) => disks.ask(Request::Settle).await.map(drop),
            None => Ok(()),
        })
    }

    fn containers(&self) -> Option<&dyn Containers> {
        Some(self)
    }

    fn exits(&self) -> Option<Exits> {
        let events = self.events.take()?;
        let cluster = self.cluster.clone();
        let (sender, exits) = mpsc::unbounded_channel();
        tokio::task::spawn_local(async move {
            cluster.watch(events, &sender).await;
            cluster.has_lost_events.set(true);
        });
        Some(exits)
    }
}

impl Containers for DockerMachines {
    fn stop_signal<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<String, Cause>> {
        Box::pin(async move { self.cluster.node(node)?.stop_signal().await })
    }

    fn install(&self, node: &NodeId, release: Release) {
        if let Ok(Node { replacement: Some(replacement), .. }) = self.cluster.node(node) {
            replacement.next_release.set(release);
        }
    }

    fn image<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<String, Cause>> {
        Box::pin(async move {
            let node = self.cluster.node(node)?;
            let replacer = &node.replacement.as_ref().ok_or("its image cannot change")?.replacer;
            let about = node.container.inspect().await?;
            let images = [Release::Old, Release::New].map(|release| replacer.image(release));
            let image = images.into_iter().find(|image| about["Image"] == image.id);
            Ok(image.ok_or("the name of its image has been given to another one")?.describe())
        })
    }

    fn fetch_output<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            let node = self.cluster.node(node)?;
            node.logs.fetch_output(&node.container, "all").await.map(drop)
        })
    }

    fn run_beside<'a>(
        &'a self,
        node: &'a NodeId,
        command: Command,
        limit: Duration,
    ) -> LocalFuture<'a, Result<(i64, String), Cause>> {
        Box::pin(async move {
            let beside = Beside { cluster: self.cluster.clone(), node: node.clone() };
            let (code, ran) = beside.run_for_code(command, limit).await?;
            Ok((code, String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into_owned()))
        })
    }
}

/// Replaces the container if it gets a launcher, and creates that of its sidecar.
async fn add_node(
    cluster: &mut Cluster,
    node: NodeContainer,
    launcher: Option<Launcher>,
    sidecar: Option<Sidecar>,
) -> Result<(), Cause> {
    let has_disk = node.has_disk();
    let has_launcher = launcher.is_some();
    let NodeContainer { instance, container, addresses, output, assertions, recipe, .. } = node;
    let mut replacement = None;
    if let Some(recipe) = recipe {
        let replacer =
            Replacer::new(&cluster.project, &container, recipe, addresses.clone(), launcher).await?;
        if has_launcher {
            replacer.replace(&container, &replacer.first_version()).await?;
        }
        replacement = Some(Replacement::new(replacer));
    } else if has_launcher {
        return Err(
            format!("{instance} cannot get another entry point, because its container must stay").into()
        );
    }
    if let Some(sidecar) = &sidecar {
        sidecar.create().await?;
    }
    let number = cluster.nodes.len();
    cluster.nodes.push(Node {
        faults: cluster.faults.add(instance, sidecar.clone()),
        number,
        container,
        addresses,
        sidecar,
        logs: Logs::new(output, assertions),
        has_disk,
        replacement,
        limit: Default::default(),
        kills: Cell::new(0),
        exits: Cell::new(0),
        exits_after_shutdown: Cell::new(0),
        out_of_memory: Cell::new(0),
    });
    Ok(())
}
