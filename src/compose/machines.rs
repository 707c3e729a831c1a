//! Injects faults into the containers that are nodes, and notices those that exit.
//!
//! A container gets a new network namespace at each start, and runs before its sidecar has restored the rules there.
//! Meanwhile its peers hold both directions of each cut link, and none of them starts at the same time. For that to
//! work every start must pass through here, so Elenchus takes over the restart policies. No peer can stand in for a packet
//! or clock fault, so a node that has one is paused until its sidecar is back.

use super::container::State;
use super::image::SidecarImage;
use super::limits::Restriction;
use super::services::{ServiceContainer, Services};
use super::sidecar::Sidecar;
use super::{Container, POLL, Project, stream, text};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::{HeldBack, ProcessCounts};
use elenchus_core::fault::{FaultId, Limit, Link, PacketFault};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::local::{Exit, Exits, Spawn, Status};
use elenchus_host::machines::{Machines, NodeAction, NodeEffect};
use elenchus_host::sidecar::{Block, Effect, Request};
use futures_util::future::join_all;
use hyper::Method;
use hyper::body::Incoming;
use serde_json::{Value, json};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc};
use tokio::time::sleep;

/// The exit code of a container that has got SIGKILL.
const KILLED: i32 = 137;
/// How often a sidecar is started again while the engine says that its node runs, and after which pause.
const SIDECAR_RETRIES: (usize, Duration) = (4, Duration::from_millis(500));

/// The container of a node.
pub(crate) struct NodeContainer {
    pub instance: NodeId,
    pub container: Container,
    /// The file for its output.
    pub output: PathBuf,
}

/// The nodes of a project.
pub(crate) struct ComposeMachines(Rc<Cluster>);

struct Cluster {
    nodes: Vec<Node>,
    services: Services,
    cuts: RefCell<BTreeMap<FaultId, Cut>>,
    /// The engine's events, until they are read.
    events: RefCell<Option<Incoming>>,
    has_lost_events: Cell<bool>,
}

struct Cut {
    links: Vec<Link>,
    /// `None` once it is being healed.
    block: Option<Block>,
    blocked: u64,
}

struct Node {
    instance: NodeId,
    container: Container,
    output: PathBuf,
    /// The limit in force. The lock is held while the container is started, stopped or changed.
    limit: Mutex<Option<Restriction>>,
    /// `None` if the trial has no fault that needs one.
    sidecar: Option<Mutex<Sidecar>>,
    addresses: RefCell<Vec<IpAddr>>,
    is_starting: Cell<bool>,
    /// How many exits that a fault has caused are yet to be reported by the engine.
    kills: Cell<u32>,
    /// How often it has run out of memory since the last limit was imposed.
    out_of_memory: Cell<u64>,
    packets: Cell<Option<PacketFault>>,
    affected_packets: Cell<u64>,
    /// Whether its clock was changed and not corrected since, so that it will be changed again after a start.
    has_clock_fault: Cell<bool>,
}

impl ComposeMachines {
    /// Subscribes to the exits of containers that have not started yet, and creates their sidecars if asked to.
    pub async fn new(
        project: &Project,
        containers: Vec<NodeContainer>,
        services: Vec<ServiceContainer>,
        has_sidecars: bool,
    ) -> Result<Self, Cause> {
        let image = if has_sidecars { Some(SidecarImage::ensure(&project.engine).await?) } else { None };
        let mut nodes = Vec::new();
        for NodeContainer { instance, container, output } in containers {
            let sidecar = match &image {
                Some(image) => Some(Mutex::new(Sidecar::create(project, image, &container).await?)),
                None => None,
            };
            nodes.push(Node {
                instance,
                container,
                output,
                limit: Mutex::default(),
                sidecar,
                addresses: RefCell::default(),
                is_starting: Cell::default(),
                kills: Cell::default(),
                out_of_memory: Cell::default(),
                packets: Cell::default(),
                affected_packets: Cell::default(),
                has_clock_fault: Cell::default(),
            });
        }
        let path =
            format!("/events?{}", project.query(json!({ "type": ["container"], "event": ["die", "oom"] })));
        let events = project.engine.send(Method::GET, &path, Vec::new(), &[]).await?.into_body();
        let (events, has_lost_events) = (RefCell::new(Some(events)), Cell::new(false));
        let (services, cuts) = (Services::new(services), RefCell::default());
        Ok(ComposeMachines(Rc::new(Cluster { nodes, services, cuts, events, has_lost_events })))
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
                restarted.push(node.instance.clone());
            }
            node.addresses.replace(node.container.addresses().await?);
        }
        self.0.update_all(|_| true).await.map(|()| restarted)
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
        Box::pin(async move {
            let task = tokio::task::spawn_local(async move { change(&cluster).await });
            task.await.map_err(|error| error.to_string())?
        })
    }

    fn block<'a>(&self, id: FaultId, links: &[Link], block: Block) -> LocalFuture<'a, Result<(), Cause>> {
        let links = links.to_vec();
        self.detached(async move |cluster| {
            cluster.change_cut(id, Some(Cut { links, block: Some(block), blocked: 0 })).await.map(drop)
        })
    }
}

impl Machines for ComposeMachines {
    fn start<'a>(&'a self, node: &'a NodeId, _: &'a Spawn) -> LocalFuture<'a, Result<(), Cause>> {
        let node = node.clone();
        self.detached(async move |cluster| cluster.start(cluster.node(&node)?).await)
    }

    fn act<'a>(&'a self, node: &'a NodeId, action: NodeAction) -> LocalFuture<'a, Result<NodeEffect, Cause>> {
        let node = node.clone();
        self.detached(async move |cluster| cluster.act(cluster.node(&node)?, action).await)
    }

    fn cut<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        self.block(id, links, Block::Drop)
    }

    fn reset<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        self.block(id, links, Block::Reset)
    }

    fn mend<'a>(&'a self, id: FaultId) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.detached(async move |cluster| cluster.change_cut(id, None).await)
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
        let node = self.nodes.iter().find(|node| node.instance.node() == name.node());
        node.ok_or_else(|| format!("the trial has no node {name}").into())
    }

    async fn start(&self, node: &Node) -> Result<(), Cause> {
        let _no_other_change = node.limit.lock().await;
        loop {
            match node.container.state().await? {
                State::Paused => return Ok(()),
                State::Running if node.has_sidecar_running().await => {
                    return self.services.start_companions(&node.container).await;
                }
                // Its own policy has restarted it, before that was switched off.
                State::Running => break,
                State::Down if !self.cut_off(node).any(|peer| peer.is_starting.get()) => break,
                State::Down | State::Restarting => sleep(POLL).await,
            }
        }
        self.services.kill_companions(&node.container).await?;
        node.is_starting.set(true);
        let mut is_frozen = false;
        let started = async {
            self.update_all(|other| self.cut_off(node).any(|peer| peer.is(other))).await?;
            node.lose_sidecar().await;
            node.container.post("start", &Value::Null).await?;
            if node.packets.get().is_some() || node.has_clock_fault.get() {
                // This fails if the node has exited already.
                is_frozen = node.container.post("pause", &Value::Null).await.is_ok();
            }
            let addresses = node.container.addresses().await?;
            let has_moved = *node.addresses.borrow() != addresses;
            for other in &self.nodes {
                other.addresses.borrow_mut().retain(|address| !addresses.contains(address));
            }
            node.addresses.replace(addresses);
            self.update_all(|other| has_moved || other.is(node)).await
        };
        let started = started.await;
        node.is_starting.set(false);
        let started =
            started.and(self.update_all(|other| self.cut_off(node).any(|peer| peer.is(other))).await);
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
                // The counters end with the container. Failing to read them must not prevent the kill.
                if node.has_sidecar_running().await {
                    let _ = self.update(node, None).await;
                }
                if let Some(restriction) = &mut *limit {
                    let _ = restriction.count(&node.container).await;
                }
                self.services.excuse_companions(&node.container);
                let has_killed = node.kill().await?;
                self.services.kill_companions(&node.container).await?;
                processes(has_killed)
            }
            NodeAction::Pause => {
                let state = node.container.state().await?;
                if state == State::Running {
                    node.container.post("pause", &Value::Null).await?;
                }
                processes(matches!(state, State::Running | State::Paused))
            }
            NodeAction::Resume => {
                if node.container.state().await? == State::Paused {
                    node.container.post("unpause", &Value::Null).await?;
                }
                NodeEffect::Done
            }
            NodeAction::PacketFault(fault) => {
                node.packets.set(fault);
                self.update(node, fault).await?;
                NodeEffect::Affected(node.affected_packets.take())
            }
            NodeAction::ClockFault(fault) => {
                node.has_clock_fault.set(fault.is_some());
                let effect = node.ask(|| Request::SetClock(fault)).await?;
                if effect.is_none() && fault.is_some() {
                    return Err(format!("{} is not running", node.instance).into());
                }
                NodeEffect::ClockOffset(effect.and_then(|effect| effect.clock_offset))
            }
            NodeAction::ReadClock => {
                NodeEffect::ClockOffset(node.ask(|| Request::ReadClock).await?.and_then(|it| it.clock_offset))
            }
            NodeAction::Limit(wanted) => NodeEffect::Affected(node.restrict(&mut limit, wanted).await?),
            other => return Err(other.impossible()),
        })
    }

    /// Adds a cut, or heals it and returns how much it has blocked.
    async fn change_cut(&self, id: FaultId, cut: Option<Cut>) -> Result<HeldBack, Cause> {
        // A node that has begun to start knows nothing of a new cut.
        let mut no_starts = Vec::new();
        for node in &self.nodes {
            no_starts.push(node.limit.lock().await);
        }
        if let Some(cut) = cut {
            // What was blocked so far belongs to the other cuts.
            self.update_all(|_| true).await?;
            self.cuts.borrow_mut().entry(id).or_insert(cut);
            return self.update_all(|_| true).await.map(|()| HeldBack::default());
        }
        self.cuts.borrow_mut().entry(id).and_modify(|cut| cut.block = None);
        self.update_all(|_| true).await?;
        Ok(HeldBack { count: self.cuts.borrow_mut().remove(&id).map_or(0, |cut| cut.blocked) })
    }

    /// The links that are cut, each with its sender and its receiver.
    fn links(&self) -> Vec<(Block, &Node, &Node)> {
        let cuts = self.cuts.borrow();
        let link = |cut: &Cut, link: &Link| {
            Some((cut.block?, self.node(&link.from).ok()?, self.node(&link.to).ok()?))
        };
        cuts.values().flat_map(|cut| cut.links.iter().filter_map(|it| link(cut, it))).collect()
    }

    /// The nodes at the other end of a node's cut links.
    fn cut_off(&self, node: &Node) -> impl Iterator<Item = &Node> {
        let links = self.links().into_iter();
        links.filter_map(|(_, from, to)| if to.is(node) { Some(from) } else { from.is(node).then_some(to) })
    }

    async fn update_all(&self, is_concerned: impl Fn(&Node) -> bool) -> Result<(), Cause> {
        let nodes = self.nodes.iter().filter(|node| node.sidecar.is_some() && is_concerned(node));
        join_all(nodes.map(|node| self.update(node, node.packets.get()))).await.into_iter().collect()
    }

    /// Puts the cuts and this packet fault in force in a node's namespace, and adds up what they have done there.
    async fn update(&self, node: &Node, packets: Option<PacketFault>) -> Result<(), Cause> {
        let Some(effect) = node.ask(|| self.network_of(node, packets)).await? else { return Ok(()) };
        node.affected_packets.set(node.affected_packets.get() + effect.affected);
        for (address, count) in effect.blocked {
            let sender = self.nodes.iter().find(|other| other.addresses.borrow().contains(&address));
            let link = sender.map(|sender| Link { from: sender.instance.node(), to: node.instance.node() });
            for cut in self.cuts.borrow_mut().values_mut() {
                cut.blocked +=
                    if link.as_ref().is_some_and(|link| cut.links.contains(link)) { count } else { 0 };
            }
        }
        Ok(())
    }

    fn network_of(&self, node: &Node, packets: Option<PacketFault>) -> Request {
        let mut blocked = BTreeSet::new();
        for (block, from, to) in self.links() {
            if to.is(node) {
                blocked.extend(from.addresses.borrow().iter().map(|address| (block, *address)));
            } else if from.is(node) && to.is_starting.get() {
                blocked.extend(to.addresses.borrow().iter().map(|address| (Block::Outbound, *address)));
            }
        }
        let peers = self.nodes.iter().filter(|other| !other.is(node));
        let senders = peers.flat_map(|peer| peer.addresses.borrow().clone());
        let senders =
            senders.filter_map(|address| if let IpAddr::V4(v4) = address { Some(v4) } else { None });
        let packets = packets.map(|fault| (fault, senders.collect()));
        Request::Network { own: node.addresses.borrow().clone(), blocked, packets }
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
                // The note of an exit quotes the last lines, if there are any.
                let _ = node.container.save_output("20", &node.output).await;
                let _ = exits.send(Exit {
                    node: node.instance.clone(),
                    pid: 0,
                    status: Status::Exited(code),
                    expected: false,
                });
            }
        }
    }
}

impl Node {
    fn is(&self, other: &Node) -> bool {
        self.instance == other.instance
    }

    /// Whether its sidecar has answered since its last start, if it has one.
    async fn has_sidecar_running(&self) -> bool {
        let Some(sidecar) = &self.sidecar else { return true };
        sidecar.lock().await.is_connected()
    }

    async fn lose_sidecar(&self) {
        if let Some(sidecar) = &self.sidecar {
            sidecar.lock().await.disconnect();
        }
    }

    /// Sends a request to its sidecar. `None`: the node is down.
    async fn ask(&self, request: impl Fn() -> Request) -> Result<Option<Effect>, Cause> {
        let mut sidecar = self.sidecar.as_ref().ok_or("the trial has no sidecars")?.lock().await;
        let (mut retries, pause) = SIDECAR_RETRIES;
        loop {
            if !sidecar.is_connected()
                && matches!(self.container.state().await?, State::Down | State::Restarting)
            {
                return Ok(None);
            }
            match sidecar.ask(&request()).await {
                Ok(reply) => {
                    return reply.map(Some).map_err(|why| format!("{}: {why}", self.instance).into());
                }
                Err(why) if retries == 0 => {
                    return Err(format!("the sidecar of {}: {why}", self.instance).into());
                }
                // The engine notices the end of a node a moment after the end of its sidecar.
                Err(_) => retries -= 1,
            }
            sleep(pause).await;
        }
    }

    /// Kills the container. `false`: it was down.
    async fn kill(&self) -> Result<bool, Cause> {
        // No request may find the sidecar gone and the node still running.
        let mut sidecar = match &self.sidecar {
            Some(sidecar) => Some(sidecar.lock().await),
            None => None,
        };
        self.kills.set(self.kills.get() + 1);
        let killed = self.container.kill().await;
        // It may have exited by itself just before.
        let has_killed =
            matches!(killed, Ok(true)) && self.container.inspect().await?["State"]["ExitCode"] == KILLED;
        if !has_killed {
            self.kills.set(self.kills.get().saturating_sub(1));
        }
        killed?;
        sidecar.iter_mut().for_each(|sidecar| sidecar.disconnect());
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
