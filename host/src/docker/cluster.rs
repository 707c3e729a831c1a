//! Starts, stops and kills the containers that are nodes, and notices those that exit.

use super::container::State;
use super::disks::DiskSidecar;
use super::limits::Restriction;
use super::logs::LAST_LINES;
use super::node::Node;
use super::services::Services;
use super::sidecar::Sidecar;
use super::{Command, POLL, Project, stream, text};
use crate::local::{Exit, Status, StopRequest};
use crate::machines::{NodeAction, NodeEffect};
use crate::sidecar::disks::Request;
use crate::sidecar::faults::Faults;
use elenchus_core::cluster::ProcessCounts;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use hyper::body::Incoming;
use serde_json::Value;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::{MutexGuard, mpsc};
use tokio::time::sleep;

/// The exit code of a container that has got SIGKILL.
const KILLED: i32 = 137;
/// How long the engine may take to report an exit.
const EVENT_LIMIT: Duration = Duration::from_secs(20);

pub(super) struct Cluster {
    pub project: Project,
    pub nodes: Vec<Node>,
    pub services: Services,
    pub faults: Faults<Sidecar>,
    pub disks: Option<DiskSidecar>,
    pub has_lost_events: Cell<bool>,
}

impl Cluster {
    /// A cluster that has no nodes yet.
    pub fn new(project: &Project, services: Services, disks: Option<DiskSidecar>) -> Cluster {
        Cluster {
            project: project.clone(),
            nodes: Vec::new(),
            services,
            faults: Faults::new(),
            disks,
            has_lost_events: Cell::new(false),
        }
    }

    /// The container of an instance, or of its node.
    pub fn node(&self, name: &NodeId) -> Result<&Node, Cause> {
        let node = self.nodes.iter().find(|node| node.faults.instance == *name);
        let node = node.or_else(|| self.nodes.iter().find(|node| node.faults.is_named(name)));
        node.ok_or_else(|| format!("the trial has no node {name}").into())
    }

    pub(crate) async fn ask_disks(&self, request: Request) -> Result<NodeEffect, Cause> {
        self.disks.as_ref().ok_or("disk faults are not enabled for this trial")?.ask(request).await
    }

    /// Asks the disk sidecar for a count about a node. It is 0 for a node without a simulated disk.
    async fn count(&self, node: &Node, request: fn(NodeId) -> Request) -> Result<u64, Cause> {
        if !node.has_disk {
            return Ok(0);
        }
        Ok(self.ask_disks(request(node.faults.instance.clone())).await?.affected()?.count)
    }

    pub async fn start(&self, node: &Node, command: Command) -> Result<(), Cause> {
        let _no_other_change = node.limit.lock().await;
        if self.count(node, Request::PrepareStart).await? > 0 {
            node.faults.end(async { Ok(node.container.await_end().await?) }).await?;
        }
        loop {
            match node.container.state().await? {
                State::Paused => return Ok(()),
                State::Running if node.faults.has_sidecar_running().await => {
                    return self.services.start_companions(&node.container).await;
                }
                // Its own policy has restarted it, before that was switched off.
                State::Running => break,
                State::Down => {
                    node.logs.keep_assertions(&node.container).await;
                    node.bring_up_to_date(command).await?;
                    break;
                }
                State::Restarting => sleep(POLL).await,
            }
        }
        self.services.kill_companions(&node.container).await?;
        while !self.faults.may_start(&node.faults) {
            sleep(POLL).await;
        }
        // Podman cannot start the sidecar of a paused container.
        let must_wait = node.faults.needs_sidecar() && !self.project.engine.is_podman;
        let mut is_frozen = false;
        let start = async {
            node.container.post("start", &Value::Null).await?;
            // Pausing fails if the node has exited already.
            is_frozen = must_wait && node.container.pause().await.is_ok();
            Ok(node.container.addresses().await?)
        };
        let started = self.faults.start(&node.faults, start).await;
        if is_frozen && node.container.state().await? == State::Paused {
            node.container.post("unpause", &Value::Null).await?;
        }
        started?;
        node.container.check_route().await?;
        self.services.start_companions(&node.container).await
    }

    pub async fn act(&self, node: &Node, action: NodeAction) -> Result<NodeEffect, Cause> {
        let instance = node.faults.instance.clone();
        let is_on_disk = matches!(
            action,
            NodeAction::DiskFault(_)
                | NodeAction::Damage(_)
                | NodeAction::DamageFiles(..)
                | NodeAction::CrashPoint(..)
                | NodeAction::TakeUndone
        );
        if is_on_disk {
            // It may wait for the end of a paused container, so it must not keep that from being resumed.
            return self.ask_disks(Request::Act(instance, action)).await;
        }
        let mut limit = node.limit.lock().await;
        let processes = |were_there: bool| {
            let name = were_there.then(|| (format!("container {}", node.container.short_id()), 1));
            Some(ProcessCounts::from_iter(name))
        };
        Ok(match action {
            NodeAction::Kill => NodeEffect::Processes(processes(self.kill(node, &mut limit, true).await?)),
            NodeAction::PowerOff(_) => {
                self.ask_disks(Request::CheckUse(instance.clone())).await?;
                let has_killed = self.kill(node, &mut limit, false).await?;
                let lost = self.ask_disks(Request::Act(instance, action)).await?.lost()?;
                NodeEffect::Lost { bytes: lost.bytes, files: lost.files, processes: processes(has_killed) }
            }
            NodeAction::ShutDown(request) => {
                NodeEffect::Affected(self.shut_down(node, &mut limit, &request).await?)
            }
            NodeAction::Pause => NodeEffect::Processes(processes(self.pause(node).await?)),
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

    /// Reads what the faults of a node have done, which is lost when it ends, and expects its companions to end too.
    async fn prepare_end(&self, node: &Node, limit: &mut Option<Restriction>) {
        self.faults.save_counters(&node.faults).await;
        if let Some(restriction) = limit {
            let _ = restriction.count(&node.container).await;
        }
        self.services.excuse_companions(&node.container);
    }

    /// Kills the container. `false`: it was down.
    async fn kill(
        &self,
        node: &Node,
        limit: &mut Option<Restriction>,
        has_power: bool,
    ) -> Result<bool, Cause> {
        let was_up = node.container.state().await? != State::Down;
        if was_up {
            self.prepare_end(node, limit).await;
        }
        let end = async { if was_up { self.kill_running(node, has_power).await } else { Ok(false) } };
        let has_killed = node.faults.end(end).await?;
        // After the next start, the news of its shutdown would look like that of a crash.
        if !await_events(|| node.exits.get() >= node.exits_after_shutdown.get()).await {
            self.has_lost_events.set(true);
        }
        self.services.kill_companions(&node.container).await?;
        Ok(has_killed)
    }

    async fn kill_running(&self, node: &Node, has_power: bool) -> Result<bool, Cause> {
        node.kills.set(node.kills.get() + 1);
        let killed = async {
            if node.has_disk {
                // If that sidecar has failed, so have the calls that the node was waiting for.
                let _ = self.ask_disks(Request::Kill { node: node.faults.instance.clone(), has_power }).await;
            }
            // The engine may refuse to kill a container that is ending.
            let killed = node.container.kill().await;
            if !node.has_disk {
                killed?;
            }
            node.container.await_end().await?;
            // It may have exited by itself just before.
            Ok(node.container.inspect().await?["State"]["ExitCode"] == KILLED)
        };
        let killed: Result<bool, Cause> = killed.await;
        if killed != Ok(true) {
            node.kills.set(node.kills.get().saturating_sub(1));
        }
        killed
    }

    /// Begins to stop the container's servers, and counts those that still run.
    async fn shut_down(
        &self,
        node: &Node,
        limit: &mut Option<Restriction>,
        request: &StopRequest,
    ) -> Result<u64, Cause> {
        self.prepare_end(node, limit).await;
        let earlier_exits = node.exits.get();
        let Some(effect) = node.faults.shut_down(request).await? else { return Ok(0) };
        node.exits_after_shutdown.set(earlier_exits + 1);
        if effect.needs_kill {
            // The engine would do the same after the grace period, in which nothing happens.
            node.container.kill().await?;
        }
        Ok(effect.processes.values().sum())
    }

    /// Pauses the container. `false`: it is down.
    async fn pause(&self, node: &Node) -> Result<bool, Cause> {
        if node.has_disk {
            self.ask_disks(Request::PreparePause(node.faults.instance.clone())).await?;
        }
        if node.container.state().await? == State::Running
            && let Err(refusal) = node.container.pause().await
        {
            // It may be ending, which the engine notices a moment later.
            sleep(5 * POLL).await;
            if node.container.state().await? != State::Down {
                return Err(refusal.into());
            }
        }
        Ok(node.container.state().await? == State::Paused)
    }

    pub(crate) async fn lock_all(&self) -> Vec<MutexGuard<'_, Option<Restriction>>> {
        let mut locks = Vec::new();
        for node in &self.nodes {
            locks.push(node.limit.lock().await);
        }
        locks
    }

    /// Reports the exits of containers until the engine ends its stream of events.
    pub async fn watch(&self, mut events: Incoming, exits: &mpsc::UnboundedSender<Exit>) {
        let mut received = Vec::new();
        // When Podman shortens its file of events, it sends the rest of that again.
        let mut seen = BTreeSet::new();
        while let Ok(Some(bytes)) = stream::next_bytes(&mut events).await {
            received.extend_from_slice(&bytes);
            while let Some(end) = received.iter().position(|byte| *byte == b'\n') {
                let event: Value = serde_json::from_slice(&received[..end]).unwrap_or_default();
                received.drain(..=end);
                if !seen.insert(
                    [&event["Actor"]["ID"], &event["Action"], &event["timeNano"]].map(Value::to_string),
                ) {
                    continue;
                }
                let node = self.nodes.iter().find(|node| node.container.is_subject_of(&event));
                if event["Action"] == "oom" {
                    node.inspect(|node| node.out_of_memory.update(|count| count + 1));
                    continue;
                }
                if let Some(exit) = self.exit(node, &event).await {
                    let _ = exits.send(exit);
                }
                node.inspect(|node| node.exits.update(|count| count + 1));
            }
        }
    }

    /// The exit that an event reports, unless a kill has caused it.
    async fn exit(&self, node: Option<&Node>, event: &Value) -> Option<Exit> {
        let code = text(&event["Actor"]["Attributes"]["exitCode"]).parse().unwrap_or(-1);
        let Some(node) = node else { return self.services.crash(event, code).await };
        let was_killed_here = code == KILLED && node.kills.get() > 0;
        if was_killed_here {
            node.kills.set(node.kills.get() - 1);
        }
        // The disk sidecar also kills at crash points.
        let was_killed_there = self.count(node, Request::TakeKills).await.is_ok_and(|kills| kills > 0);
        if was_killed_here || code == KILLED && was_killed_there {
            return None;
        }
        let _ = node.logs.fetch_output(&node.container, LAST_LINES).await;
        Some(Exit {
            node: node.faults.instance.clone(),
            pid: 0,
            status: Status::Exited(code),
            expected: false,
        })
    }
}

/// Waits until the engine's events have made a condition true. `false`: they have not in time.
pub(super) async fn await_events(have_arrived: impl Fn() -> bool) -> bool {
    let arrived = async {
        while !have_arrived() {
            sleep(POLL / 10).await;
        }
    };
    tokio::time::timeout(EVENT_LIMIT, arrived).await.is_ok()
}
