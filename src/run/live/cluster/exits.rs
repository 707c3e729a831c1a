//! Notices the instances that end by themselves, and restarts them if their settings ask for that.

use super::{LiveCluster, READY_PAUSE};
use crate::run::live::outages::{OUTAGE_FIELD, Outage, UNAVAILABLE_FIELD};
use crate::run::live::restart::Change;
use crate::run::live::watch;
use elenchus_core::fault::ClockFault;
use elenchus_core::note::NoteKind;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::local;
use elenchus_host::machines::NodeAction;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::Instant;

/// How long the notice of an exit may arrive after an error that the exit has caused.
const EXIT_NOTICE_WAIT: Duration = Duration::from_millis(500);

/// How long a host may take to report the size of a node's output.
pub(in crate::run) const REMOTE_SIZE_LIMIT: Duration = Duration::from_secs(2);

impl LiveCluster {
    /// Notices the instances that end by themselves from now on, and restarts those whose settings ask
    /// for that. It must be called in a `LocalSet`, before the first start.
    pub fn supervise(self: &Rc<Self>) {
        let Some(mut exits) = self.machines.exits() else { return };
        self.watch_dependencies();
        let cluster = self.clone();
        tokio::task::spawn_local(async move {
            while let Some(local::Exit { node, status, expected, .. }) = exits.recv().await {
                let awaiting = cluster.stopping.borrow_mut().remove(&node);
                if awaiting.map(|sender| sender.send(status)).is_some() || expected {
                    continue;
                }
                let status = status.to_string();
                log::info!("{node} {status}");
                cluster.outdate_output(&node);
                cluster.dead.borrow_mut().insert(node.clone(), status.clone());
                let uptime = cluster.processes.ended(&node);
                cluster.outages.process_ends(&node, Outage::Exited(node.clone()));
                let is_dependent = !cluster.dependencies.declared(&node).is_empty();
                // Until that is decided, nobody may take the instance for lost.
                cluster.restarts.set_excused(&node, is_dependent);
                let recorded = cluster.clone().record_exit(node, status, uptime);
                if is_dependent || cluster.remote.is_some() && cluster.notes.is_recording() {
                    tokio::task::spawn_local(recorded);
                } else {
                    recorded.await;
                }
            }
        });
    }

    async fn record_exit(self: Rc<Self>, instance: NodeId, status: String, uptime: Option<Duration>) {
        let mut dependency = self.unavailable_dependency(&instance, uptime.unwrap_or_default());
        let predecessor = self.unavailable_predecessor(&instance, uptime.unwrap_or_default());
        let size = self.output_size(&instance).await;
        let mut note = watch::exit_note(&instance, status, &self.log(&instance), size, uptime);
        if dependency.is_none() {
            dependency = self.crashed_dependency(&instance).await;
        }
        self.restarts.set_excused(&instance, dependency.is_some());
        if let Some(unavailable) = dependency.or(predecessor) {
            note.fields.push((UNAVAILABLE_FIELD, unavailable.instance.to_string()));
            note.fields.push((OUTAGE_FIELD, unavailable.how));
        }
        self.notes.add(note);
        if self.is_restarted(&instance) {
            tokio::task::spawn_local(self.restart(instance));
        }
    }

    /// The size of the instance's output, by which the last lines of each process are found later.
    pub(super) async fn output_size(&self, instance: &NodeId) -> Option<u64> {
        let path = self.log(instance);
        let Some(system) = &self.remote else { return Some(path.metadata().ok()?.len()) };
        // A start-up that fails quotes the exits at once.
        if !self.notes.is_recording() {
            return None;
        }
        let (host, directory) = system.machine(instance);
        let count = ["wc", "-c", "--", path.to_str()?].map(str::to_owned);
        let ran = host.run(&count, directory, REMOTE_SIZE_LIMIT).await.ok()?;
        String::from_utf8_lossy(&ran.stdout).split_whitespace().next()?.parse().ok()
    }

    /// Whether the instance is restarted when it ends by itself.
    pub(crate) fn is_restarted(&self, instance: &NodeId) -> bool {
        self.restarts.covers(instance)
    }

    /// Each instance that ended by itself during startup: how often, and its last exit status.
    pub(crate) fn startup_exits(&self) -> Vec<(String, usize, String)> {
        self.notes.early_exits()
    }

    /// No instance is restarted from now on.
    pub(crate) fn end_restarts(&self) {
        self.restarts.end();
    }

    /// Starts an instance that has ended, as soon as no fault holds it, unless healing starts it first.
    async fn restart(self: Rc<Self>, instance: NodeId) {
        while let Some(delay) = self.restarts.lock(&instance).await.map(|mut state| state.next_delay()) {
            self.await_restart_delay(&instance, delay).await;
            let Some(mut state) = self.restarts.lock(&instance).await else { return };
            // Healing may have started it, and its next exit may have had no excuse.
            if self.died(&instance).is_none() || !self.is_restarted(&instance) {
                return;
            }
            if state.is_held() {
                continue;
            }
            state.apply(Change::Start);
            let started = self.start_process(&instance).await;
            let mut fields = vec![("node", instance.to_string())];
            fields.extend(started.as_ref().err().map(|why| ("error", why.to_string())));
            self.notes.add(NoteKind::Restart.with(fields));
            if started.is_err() {
                continue;
            }
            if state.clock.is_some()
                && let Err(why) = self.set_process_clock(&instance, state.clock).await
            {
                let fields = vec![("node", instance.to_string()), ("error", why.to_string())];
                self.notes.add(NoteKind::ClockNotSet.with(fields));
            }
            return;
        }
    }

    /// Changes the clock of the instance's processes. If they have ended, as some do when their clock is
    /// wrong, that is no error for an instance that is restarted: its next process gets the fault.
    pub(super) async fn set_process_clock(
        &self,
        node: &NodeId,
        skew: Option<ClockFault>,
    ) -> Result<Option<i64>, Cause> {
        let set = self.machines.act(node, NodeAction::ClockFault(skew)).await;
        if set.is_err() && self.is_restarted(node) && self.exits_within(node, EXIT_NOTICE_WAIT).await {
            return Ok(None);
        }
        set?.clock_offset()
    }

    /// Whether the instance has ended by itself, or does so in this time.
    pub(super) async fn exits_within(&self, instance: &NodeId, time: Duration) -> bool {
        let deadline = Instant::now() + time;
        while self.died(instance).is_none() && Instant::now() < deadline {
            tokio::time::sleep(READY_PAUSE).await;
        }
        self.died(instance).is_some()
    }
}
