//! Injects faults into the containers that are nodes, and notices those that exit.
//!
//! Every start must pass through [`Faults::start`], so Elenchus takes over the restart policies.

use super::container::State;
use super::image::SidecarImage;
use super::limits::Restriction;
use super::services::{ServiceContainer, Services};
use super::sidecar::Sidecar;
use super::{Container, POLL, Project, stream, text};
use crate::local::{Exit, Exits, Spawn};
use crate::machines::{Machines, NodeAction, NodeEffect};
use crate::sidecar::Block;
use crate::sidecar::faults::{self, Faults};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::{HeldBack, ProcessCounts};
use elenchus_core::fault::{FaultId, Limit, Link};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use hyper::Method;
use hyper::body::Incoming;
use serde_json::{Value, json};
use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use tokio::sync::{Mutex, MutexGuard, mpsc};
use tokio::time::sleep;

/// The exit code of a container that has got SIGKILL.
const KILLED: i32 = 137;

/// The container of a node.
pub struct NodeContainer {
    /// The name of the node, with its role if it has one.
    pub instance: NodeId,
    /// It has been created, but not started.
    pub container: Container,
    /// The file for its output.
    pub output: PathBuf,
}

/// The nodes of a project.
pub struct DockerMachines(Rc<Cluster>);

struct Cluster {
    nodes: Vec<Node>,
    services: Services,
    faults: Faults<Sidecar>,
    /// The engine's events, until they are read.
    events: RefCell<Option<Incoming>>,
    has_lost_events: Cell<bool>,
}

struct Node {
    faults: Rc<faults::Node<Sidecar>>,
    container: Container,
    output: PathBuf,
    /// The limit in force. The lock is held while the container is started, stopped or changed.
    limit: Mutex<Option<Restriction>>,
    /// How many exits that a fault has caused are yet to be reported by the engine.
    kills: Cell<u32>,
    /// How often it has run out of memory since the last limit was imposed.
    out_of_memory: Cell<u64>,
}

impl DockerMachines {
    /// Subscribes to the exits of containers that have not started yet, and creates their sidecars, if there is a
    /// program for them.
    pub async fn new(
        project: &Project,
        containers: Vec<NodeContainer>,
        services: Vec<ServiceContainer>,
        sidecar_program: Option<&Path>,
    ) -> Result<Self, Cause> {
        let image = match sidecar_program {
            Some(program) => Some(SidecarImage::ensure(&project.engine, program).await?),
            None => None,
        };
        let (mut nodes, mut faults) = (Vec::new(), Faults::new());
        for NodeContainer { instance, container, output } in containers {
            let sidecar = match &image {
                Some(image) => Some(Sidecar::create(project, image, &container).await?),
                None => None,
            };
            let (faults, (limit, kills, out_of_memory)) = (faults.add(instance, sidecar), Default::default());
            nodes.push(Node { faults, container, output, limit, kills, out_of_memory });
        }
        let path =
            format!("/events?{}", project.query(json!({ "type": ["container"], "event": ["die", "oom"] })));
        let events = project.engine.send(Method::GET, &path, Vec::new(), &[]).await?.into_body();
        let (events, has_lost_events) = (RefCell::new(Some(events)), Cell::new(false));
        let services = Services::new(services);
        Ok(DockerMachines(Rc::new(Cluster { nodes, services, faults, events, has_lost_events })))
    }

    /// Starts the sidecars of the running nodes, and switches restart policies off. Returns the instances that had one.
    pub async fn take_over(&self) -> Result<Vec<NodeId>, Cause> {
        let ids: Vec<&str> = self.0.nodes.iter().map(|node| node.container.id.as_str()).collect();
        self.0.services.take_over(&ids).await?;
        let mut restarted = Vec::new();
        for node in &self.0.nodes {
            let about = node.container.inspect().await?;
            if !matches!(text(&about["HostConfig"]["RestartPolicy"]["Name"]), "" | "no") {
                node.container.post("update", &json!({ "RestartPolicy": { "Name": "no" } })).await?;
                restarted.push(node.faults.instance.clone());
            }
            node.faults.addresses.replace(node.container.addresses().await?);
        }
        self.0.faults.update_all(|_| true).await.map(|()| restarted)
    }

    /// Whether an exit may have gone unnoticed.
    pub fn has_lost_events(&self) -> bool {
        self.0.has_lost_events.get()
    }

    /// Runs a change to its end even if the caller stops waiting: the engine would carry it out anyway.
    fn detached<'a, T: 'static>(
        &self,
        change: impl AsyncFnOnce(&Cluster) -> Result<T, Cause> + 'static,
    ) -> LocalFuture<'a, Result<T, Cause>> {
        let cluster = self.0.clone();
        Box::pin(crate::sidecar::detached(async move { change(&cluster).await }))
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
    fn start<'a>(&'a self, node: &'a NodeId, _: &'a Spawn) -> LocalFuture<'a, Result<(), Cause>> {
        let node = node.clone();
        self.detached(async move |cluster| cluster.start(cluster.node(&node)?).await)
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

    fn exits(&self) -> Option<Exits> {
        let (events, cluster) = (self.0.events.take()?, self.0.clone());
        let (sender, exits) = mpsc::unbounded_channel();
        tokio::task::spawn_local(async move {
            cluster.watch(events, &sender).await;
            cluster.has_lost_events.set(true);
        });
        Some(exits)
    }
}

impl Cluster {
    /// The container of an instance, or of its node.
    fn node(&self, name: &NodeId) -> Result<&Node, Cause> {
        let node = self.nodes.iter().find(|node| node.faults.instance == *name);
        let node = node.or_else(|| self.nodes.iter().find(|node| node.faults.is_named(name)));
        node.ok_or_else(|| format!("the trial has no node {name}").into())
    }

    async fn start(&self, node: &Node) -> Result<(), Cause> {
        let _no_other_change = node.limit.lock().await;
        loop {
            match node.container.state().await? {
                State::Paused => return Ok(()),
                State::Running if node.faults.has_sidecar_running().await => {
                    return self.services.start_companions(&node.container).await;
                }
                // Its own policy has restarted it, before that was switched off.
                State::Running => break,
                State::Down if self.faults.may_start(&node.faults) => break,
                State::Down | State::Restarting => sleep(POLL).await,
            }
        }
        self.services.kill_companions(&node.container).await?;
        let mut is_frozen = false;
        let start = async {
            node.container.post("start", &Value::Null).await?;
            // Pausing fails if the node has exited already.
            is_frozen = node.faults.needs_sidecar() && node.container.pause().await.is_ok();
            Ok(node.container.addresses().await?)
        };
        let started = self.faults.start(&node.faults, start).await;
        if is_frozen && node.container.state().await? == State::Paused {
            node.container.post("unpause", &Value::Null).await?;
        }
        started?;
        self.services.start_companions(&node.container).await
    }

    async fn act(&self, node: &Node, action: NodeAction) -> Result<NodeEffect, Cause> {
        let mut limit = node.limit.lock().await;
        let processes = |were_there: bool| {
            let name = were_there.then(|| (format!("container {}", node.container.short_id()), 1));
            NodeEffect::Processes(Some(ProcessCounts::from_iter(name)))
        };
        Ok(match action {
            NodeAction::Kill => {
                self.faults.save_counters(&node.faults).await;
                if let Some(restriction) = &mut *limit {
                    let _ = restriction.count(&node.container).await;
                }
                self.services.excuse_companions(&node.container);
                let has_killed = node.faults.end(node.kill()).await?;
                self.services.kill_companions(&node.container).await?;
                processes(has_killed)
            }
            NodeAction::Pause => {
                let state = node.container.state().await?;
                if state == State::Running {
                    node.container.pause().await?;
                }
                processes(matches!(state, State::Running | State::Paused))
            }
            NodeAction::Resume => {
                if node.container.state().await? == State::Paused {
                    node.container.post("unpause", &Value::Null).await?;
                }
                NodeEffect::Done
            }
            NodeAction::Limit(wanted) => NodeEffect::Affected(node.restrict(&mut limit, wanted).await?),
            other => self.faults.act(&node.faults, other).await?,
        })
    }

    async fn lock_all(&self) -> Vec<MutexGuard<'_, Option<Restriction>>> {
        let mut locks = Vec::new();
        for node in &self.nodes {
            locks.push(node.limit.lock().await);
        }
        locks
    }

    /// Reports the exits of containers until the engine ends its stream of events.
    async fn watch(&self, mut events: Incoming, exits: &mpsc::UnboundedSender<Exit>) {
        let mut received = Vec::new();
        while let Ok(Some(bytes)) = stream::next_bytes(&mut events).await {
            received.extend_from_slice(&bytes);
            while let Some(end) = received.iter().position(|byte| *byte == b'\n') {
                let event: Value = serde_json::from_slice(&received[..end]).unwrap_or_default();
                received.drain(..=end);
                let actor = &event["Actor"];
                let code = text(&actor["Attributes"]["exitCode"]).parse().unwrap_or(-1);
                let Some(node) = self.nodes.iter().find(|node| actor["ID"] == node.container.id) else {
                    if event["Action"] == "die"
                        && let Some(crash) = self.services.crash(&event, code).await
                    {
                        let _ = exits.send(crash);
                    }
                    continue;
                };
                if event["Action"] == "oom" {
                    node.out_of_memory.set(node.out_of_memory.get() + 1);
                    continue;
                }
                if code == KILLED && node.kills.get() > 0 {
                    node.kills.set(node.kills.get() - 1);
                    continue;
                }
                let _ = exits.send(node.container.crash(&node.faults.instance, code, &node.output).await);
            }
        }
    }
}

impl Node {
    /// Kills the container. `false`: it was down.
    async fn kill(&self) -> Result<bool, Cause> {
        self.kills.set(self.kills.get() + 1);
        let killed = self.container.kill().await;
        // It may have exited by itself just before.
        let has_killed =
            matches!(killed, Ok(true)) && self.container.inspect().await?["State"]["ExitCode"] == KILLED;
        if !has_killed {
            self.kills.set(self.kills.get().saturating_sub(1));
        }
        killed?;
        Ok(has_killed)
    }

    /// Replaces its limit. Returns how often the previous one was reached.
    async fn restrict(&self, current: &mut Option<Restriction>, wanted: Option<Limit>) -> Result<u64, Cause> {
        let mut reached = 0;
        if let Some(restriction) = current {
            restriction.count(&self.container).await?;
            restriction.lift(&self.container).await?;
            reached =
                restriction.reached + if restriction.is_of_memory() { self.out_of_memory.get() } else { 0 };
            *current = None;
        }
        let Some(limit) = wanted else { return Ok(reached) };
        self.out_of_memory.set(0);
        let restriction = current.insert(Restriction::new(&self.container, limit).await?);
        match restriction.impose(&self.container).await {
            // cgroup v2 kills processes until the rest fits. Version 1 refuses such a limit, so the same is done here.
            Err(refusal)
                if restriction.is_of_memory() && refusal.message.contains("unable to set memory limit") =>
            {
                self.container.kill().await?;
                restriction.reached += 1;
                restriction.impose(&self.container).await?;
            }
            imposed => imposed?,
        }
        Ok(reached)
    }
}
