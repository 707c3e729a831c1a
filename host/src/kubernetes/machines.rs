//! Injects faults into the pods that are nodes, and notices the servers that exit.
//!
//! The kubelet restarts a container, and a controller replaces a pod. So a start only waits.

use super::connection::Network;
use super::ephemeral::pull;
use super::kubectl::last_line;
use super::member::{Member, NodePod};
use super::{Kubectl, POLL, Pod, RESTART_LIMIT, RETRY, Relay, Sidecars, until, within};
use crate::local::{Exit, Exits, Spawn};
use crate::machines::{Containers, Machines, NodeAction, NodeEffect};
use crate::sidecar::faults::Faults;
use crate::sidecar::{Block, Command, Request};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::FaultPhase;
use elenchus_core::cluster::{HeldBack, ProcessCounts, Release};
use elenchus_core::fault::{FaultId, Link};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use serde_json::Value;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::mpsc;
use tokio::task::spawn_local;

/// How long a killed container may stay down before it is taken to be in the kubelet's back-off.
const BACK_OFF_MIN: Duration = Duration::from_secs(3);

/// How long a pod may be down before the user hears why.
const ANNOUNCE_AFTER: Duration = Duration::from_secs(20);

/// How a trial treats its pods.
pub struct PodSettings {
    /// Their namespace.
    pub kubectl: Kubectl,
    /// Their sidecars.
    pub sidecars: Sidecars,
    /// How long those keep faults in force without hearing from the controller.
    pub lease: Duration,
    /// Whether the pod of a killed container is deleted, instead of waiting for the kubelet's back-off.
    pub skips_back_off: bool,
    /// The image to which it upgrades its servers, if it does.
    pub new_image: Option<String>,
    /// When the trial began, in the form of RFC 3339. Earlier output is left out.
    pub since: String,
    /// Tells the user why the trial waits.
    pub announce: fn(&str),
}

/// The pods of a trial.
pub struct PodMachines(Rc<Cluster>);

pub(super) struct Cluster {
    pub settings: PodSettings,
    pub relay: Relay,
    pub faults: Faults<Network>,
    members: Vec<Rc<Member>>,
    exits: (mpsc::UnboundedSender<Exit>, RefCell<Option<Exits>>),
    /// For each pod that `delete-pod` is in force on: whether that has deleted it.
    deletions: RefCell<BTreeMap<NodeId, bool>>,
    failure: OnceCell<String>,
    is_ending: Cell<bool>,
}

impl PodMachines {
    /// Follows these pods from now on. It must be called in a `LocalSet`, and changes nothing yet.
    pub fn new(settings: PodSettings, pods: Vec<(NodePod, Pod)>) -> PodMachines {
        let (relay, mut faults, mut members) = (Relay::default(), Faults::through_services(), Vec::new());
        for (node, pod) in pods {
            let network = Network { relay: relay.clone(), node: node.instance.node() };
            let own = faults.add(node.instance.clone(), Some(network));
            own.addresses.replace(pod.addresses());
            members.push(Member::new(node, own, pod, &settings.since));
        }
        let (sender, exits) = mpsc::unbounded_channel();
        let (exits, (deletions, failure, is_ending)) =
            ((sender, RefCell::new(Some(exits))), Default::default());
        let cluster =
            Rc::new(Cluster { settings, relay, faults, members, exits, deletions, failure, is_ending });
        for selector in BTreeSet::from_iter(cluster.members.iter().map(|it| it.node.selector.clone())) {
            spawn_local(cluster.clone().watch(selector));
        }
        PodMachines(cluster)
    }

    /// Starts the sidecars, and waits for them and for the servers' containers.
    pub async fn connect(&self, mut progress: impl FnMut(&str)) -> Result<(), Cause> {
        let cluster = &self.0;
        // Ephemeral containers cannot be removed, so a wrong image must not reach every pod.
        let (first, others) = cluster.members.split_at(cluster.members.len().min(1));
        for members in [first, others] {
            members
                .iter()
                .for_each(|member| drop(spawn_local(cluster.clone().stay_connected(member.clone()))));
            for member in members {
                let (instance, mut said) = (&member.node.instance, String::new());
                while cluster.relay.tunnel(&instance.node()).is_none() {
                    self.failure().map_or(Ok(()), Err)?;
                    if std::mem::replace(&mut said, member.pod.borrow().describe_last_ephemeral()) != said {
                        progress(&format!("waiting for the sidecar of {instance}: {said}"));
                    }
                    tokio::time::sleep(POLL).await;
                }
            }
        }
        let attended = cluster.members.iter().filter(|_| cluster.settings.sidecars.processes);
        attended.for_each(|member| drop(spawn_local(cluster.clone().attend(member.clone()))));
        for member in &cluster.members {
            if member.running().is_none() {
                progress(&format!("{}: {}", member.node.instance, member.describe()));
                until(|| member.running()).await;
            }
            if cluster.settings.sidecars.processes {
                progress(&format!("waiting for the sidecar of the processes of {}", member.node.instance));
                cluster.ask(member, Request::Undo(Vec::new())).await?;
            }
        }
        Ok(())
    }

    /// Has the new image pulled for each pod. Otherwise a wrong name would leave a server down.
    pub async fn pull_new_image(&self, mut progress: impl FnMut(&str)) -> Result<(), Cause> {
        let Some(image) = &self.0.settings.new_image else { return Ok(()) };
        for member in &self.0.members {
            progress(&format!("waiting for the image {image} on the machine of {}", member.node.instance));
            pull(&self.0.settings.kubectl, &member.pod, image).await?;
        }
        Ok(())
    }

    /// The pods that have the new image.
    pub fn upgraded(&self) -> Vec<&str> {
        let upgraded = self.0.members.iter().filter(|member| member.restarts.has_new_image());
        upgraded.map(|member| member.node.container.pod.as_str()).collect()
    }

    /// The clients' way into the pods.
    pub fn relay(&self) -> Relay {
        self.0.relay.clone()
    }

    /// Why a pod was out of reach for a while. Its faults have then ended early, and its clients have failed.
    pub fn failure(&self) -> Option<Cause> {
        self.0.failure.get().map(|why| why.clone().into())
    }

    /// The instances that have waited for Kubernetes in this last stretch of time.
    pub fn delayed(&self, stretch: Duration) -> Vec<&NodeId> {
        self.0.members.iter().filter(|it| it.was_delayed(stretch)).map(|it| &it.node.instance).collect()
    }

    /// From now on, healing does not wait for the kubelet.
    pub fn end(&self) {
        self.0.is_ending.set(true);
    }

    /// The record of each pod, replacements included.
    pub fn records(&self) -> Vec<Value> {
        self.0.members.iter().flat_map(|member| member.records.borrow().clone()).collect()
    }

    /// Why some output is missing.
    pub fn log_errors(&self) -> Vec<String> {
        self.0.members.iter().flat_map(|member| member.log_errors.borrow().clone()).collect()
    }

    /// Sets the command that runs in the instance's container if the lease expires. `None` withdraws the one with this
    /// description.
    pub async fn undo_on_expiry(
        &self,
        instance: &NodeId,
        description: &str,
        command: Option<Command>,
    ) -> Result<(), Cause> {
        let member = self.0.member(instance)?.clone();
        match command {
            Some(command) => member.processes.undo.borrow_mut().insert(description.to_owned(), command),
            None => member.processes.undo.borrow_mut().remove(description),
        };
        self.detached(async move |cluster| {
            cluster.ask(&member, member.processes.undo_request()).await.map(drop)
        })
        .await
    }

    /// Runs a change to its end even if the caller stops waiting: the sidecar carries it out anyway.
    fn detached<'a, T: 'static>(
        &self,
        change: impl AsyncFnOnce(&Cluster) -> Result<T, Cause> + 'static,
    ) -> LocalFuture<'a, Result<T, Cause>> {
        let cluster = self.0.clone();
        Box::pin(crate::sidecar::detached(async move { change(&cluster).await }))
    }

    fn block<'a>(&self, id: FaultId, links: &[Link], block: Block) -> LocalFuture<'a, Result<(), Cause>> {
        let links = links.to_vec();
        self.detached(async move |cluster| cluster.faults.cut(id, links, block).await)
    }
}

impl Machines for PodMachines {
    fn start<'a>(&'a self, node: &'a NodeId, _: &'a Spawn) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            let member = self.0.member(node)?;
            self.0.await_start(member).await?;
            // It was down when its upgrade began. With a running container, the kubelet's next steps are known.
            if let (Some(id), true) = (member.running(), member.restarts.is_outdated()) {
                self.0.replace_image(member, id.clone()).await?;
                member.ended_by_fault.borrow_mut().insert(id);
                self.0.await_start(member).await?;
            }
            Ok(())
        })
    }

    fn act<'a>(&'a self, node: &'a NodeId, action: NodeAction) -> LocalFuture<'a, Result<NodeEffect, Cause>> {
        let node = node.clone();
        self.detached(async move |cluster| cluster.act(cluster.member(&node)?, action).await)
    }

    fn cut<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        self.block(id, links, Block::Drop)
    }

    fn reset<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        self.block(id, links, Block::Reset)
    }

    fn mend<'a>(&'a self, id: FaultId) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.detached(async move |cluster| cluster.faults.heal(id).await)
    }

    fn exits(&self) -> Option<Exits> {
        self.0.exits.1.take()
    }

    fn containers(&self) -> Option<&dyn Containers> {
        Some(self)
    }
}

impl Containers for PodMachines {
    /// The API does not say which one the image asks for.
    fn stop_signal<'a>(&'a self, _node: &'a NodeId) -> LocalFuture<'a, Result<String, Cause>> {
        Box::pin(async { Ok("SIGTERM".into()) })
    }

    fn announce(&self, node: &NodeId, release: Release) {
        self.install(node, release);
    }

    fn install(&self, node: &NodeId, release: Release) {
        if let Ok(member) = self.0.member(node) {
            member.restarts.wanted.set(release);
        }
    }

    fn image<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<String, Cause>> {
        Box::pin(async move { Ok(self.0.member(node)?.running_image()) })
    }

    /// The output is saved as it appears.
    fn fetch_output<'a>(&'a self, _node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async { Ok(()) })
    }

    fn run_beside<'a>(
        &'a self,
        _node: &'a NodeId,
        _command: crate::docker::Command,
        _limit: Duration,
    ) -> LocalFuture<'a, Result<(i64, String), Cause>> {
        Box::pin(async { Err("the volumes of a pod are in use for as long as it exists".into()) })
    }
}

impl Cluster {
    /// The member of an instance, or of its node.
    fn member(&self, name: &NodeId) -> Result<&Rc<Member>, Cause> {
        let member = self.members.iter().find(|member| member.faults.is_named(name));
        member.ok_or_else(|| format!("the trial has no node {name}").into())
    }

    pub(crate) fn note_failure(&self, why: String) {
        self.failure.get_or_init(|| why);
    }

    async fn await_start(&self, member: &Member) -> Result<(), Cause> {
        let is_up =
            || member.running().is_some() && self.relay.tunnel(&member.node.instance.node()).is_some();
        let is_over = || is_up() || self.is_ending.get();
        if self.settings.skips_back_off && !within(BACK_OFF_MIN, is_over).await && member.awaits_restart() {
            self.delete(member).await?;
        }
        // Healing is tried several times, but one outage gets its time only once.
        let deadline = member.awaited.get().unwrap_or_else(|| Instant::now() + RESTART_LIMIT);
        member.awaited.set(Some(deadline));
        let mut announced = String::new();
        while !within(ANNOUNCE_AFTER.min(deadline.saturating_duration_since(Instant::now())), is_over).await {
            if Instant::now() >= deadline {
                break;
            }
            if std::mem::replace(&mut announced, member.describe()) != announced {
                (self.settings.announce)(&format!("waiting for {}: {announced}", member.node.instance));
            }
        }
        if !is_up() {
            return Err(format!("it is still down: {}", member.describe()).into());
        }
        member.awaited.set(None);
        Ok(())
    }

    async fn act(&self, member: &Member, action: NodeAction) -> Result<NodeEffect, Cause> {
        let instance = &member.node.instance;
        let processes = async |request| {
            let effect = self.ask(member, request).await?;
            Ok(NodeEffect::Processes(Some(effect.unwrap_or_default().processes)))
        };
        let clock = async |request, must_run: bool| match self.ask(member, request).await? {
            None if must_run => Err(format!("{instance} is not running").into()),
            effect => Ok(NodeEffect::ClockOffset(effect.and_then(|effect| effect.clock_offset))),
        };
        match action {
            NodeAction::Kill if member.end_shutdown() => {
                Ok(NodeEffect::Processes(Some(ProcessCounts::new())))
            }
            NodeAction::Kill => processes(Request::Kill).await,
            NodeAction::ShutDown(request) => self.shut_down(member, request).await.map(NodeEffect::Affected),
            // No thread of a pod is ever frozen.
            NodeAction::Thaw => Ok(NodeEffect::Done),
            NodeAction::Pause => processes(Request::Pause).await,
            NodeAction::Resume => self.ask(member, Request::Resume).await.map(|_| NodeEffect::Done),
            NodeAction::ClockFault(fault) => clock(Request::SetClock(fault), fault.is_some()).await,
            NodeAction::ReadClock => clock(Request::ReadClock, false).await,
            NodeAction::DeletePod(phase) => {
                let has_deleted = phase == FaultPhase::Inject && self.delete(member).await?;
                let before = self.deletions.borrow_mut().insert(instance.clone(), has_deleted);
                Ok(NodeEffect::Affected(before.unwrap_or_default().into()))
            }
            other => self.faults.act(&member.faults, other).await,
        }
    }

    /// Begins the graceful deletion of the pod. `false`: there is none to delete.
    async fn delete(&self, member: &Member) -> Result<bool, Cause> {
        self.faults.save_counters(&member.faults).await;
        let pod = member.pod.borrow().clone();
        if !pod.is_alive() || !member.ended_by_fault.borrow_mut().insert(pod.uid().to_owned()) {
            return Ok(false);
        }
        let deleted = self.settings.kubectl.delete(&pod).await;
        deleted.map(|()| true).inspect_err(|_| _ = member.ended_by_fault.borrow_mut().remove(pod.uid()))
    }

    /// Keeps the pods of a selector up to date. The API server ends each watch after some time.
    async fn watch(self: Rc<Self>, selector: String) {
        loop {
            if let Err(why) = self.watch_once(&selector).await {
                self.note_failure(format!("cannot watch the pods: {why}"));
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    async fn watch_once(self: &Rc<Self>, selector: &str) -> Result<(), Cause> {
        let selected = format!("--selector={selector}");
        let watch = ["get", "pods", &selected, "--watch", "--output-watch-events", "--output=json"];
        let mut kubectl = self.settings.kubectl.spawn(&watch)?;
        let mut lines = BufReader::new(kubectl.stdout.take().expect("it is a pipe")).lines();
        while let Some(line) = lines.next_line().await? {
            let mut event: Value = serde_json::from_str(&line).map_err(|error| error.to_string())?;
            let pod = Pod(event["object"].take());
            let is_it =
                |it: &&Rc<Member>| it.node.selector == selector && it.node.container.pod == pod.name();
            let Some(member) = self.members.iter().find(is_it) else { continue };
            self.observe(member, pod);
            // It may also have lost its labels, and is then no longer the trial's to touch.
            if event["type"] == "DELETED" {
                self.observe(member, Pod::default());
            }
        }
        let ended = kubectl.wait_with_output().await?;
        if ended.status.success() { Ok(()) } else { Err(last_line(&ended.stderr).into()) }
    }

    fn observe(self: &Rc<Self>, member: &Rc<Member>, pod: Pod) {
        let addresses = pod.addresses();
        for crash in member.observe(pod, &self.settings.since) {
            let _ = self.exits.0.send(crash);
        }
        if *member.faults.addresses.borrow() != addresses {
            let (cluster, node) = (self.clone(), member.faults.clone());
            spawn_local(async move {
                let moved = cluster.faults.move_to(&node, addresses).await;
                moved.unwrap_or_else(|why| cluster.note_failure(why.to_string()));
            });
        }
    }
}
