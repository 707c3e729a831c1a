//! A running cluster: the machines of its nodes, and the system that they belong to.

pub(super) mod crash_points;
mod dependents;
pub(super) mod exits;
mod hooks;
mod processes;
mod ready;
pub(super) mod shutdown;
pub(super) mod strict_disk;
pub(super) mod upgrade;

use super::leaders;
use super::outages::{Outage, Outages};
use super::restart::{Change, Restarts};
use super::watch::{Leaders, Notes, RecordNote};
use crate::files::file;
use crate::plan::TrialSpec;
use crate::plan::operations::READY_LIMIT;
use crate::run::commands::CommandFaults;
use crate::run::earlier_logs::EarlierLogs;
use crate::run::log_lines::AwaitedLines;
use crate::run::private_tmp;
use elenchus_core::LocalFuture;
use elenchus_core::cluster::{Cluster, FaultPhase, HeldBack, Lost, ProcessCounts, Upgrades};
use elenchus_core::crash_point::{CRASH_POINT, CrashPoint};
use elenchus_core::fault::{
    CONNECTIONS, ClockFault, ConnectionFault, DELETE_POD, DiskFault, FAULT_TIMEOUT, Fault, FaultId,
    FileDamage, Lie, Limit, Link, Loss, PacketFault, Proof,
};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::system::System;
use elenchus_core::threads::{Holds, THREADS};
use elenchus_host::local;
use elenchus_host::machines::{Machines, NodeAction, NodeEffect};
use elenchus_host::redirect::Redirects;
use elenchus_systems::described::DescribedSystem;
use elenchus_systems::described::command::UserCommand;
use elenchus_systems::described::description::Upgrade;
use elenchus_systems::proxy::ConnectionProxy;
use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

/// How long adding a member may take until it is ready. It is below the limit of a fault, so that the error has the reason.
const JOIN_LIMIT: Duration = FAULT_TIMEOUT.saturating_sub(Duration::from_secs(1));
/// The same in containers, whose faults have more time, because the command and the node each start a container.
const CONTAINER_JOIN_LIMIT: Duration = JOIN_LIMIT.saturating_mul(3);
/// How long a removal waits for a member that is still joining.
const JOINING_WAIT: Duration = Duration::from_secs(3);
/// The pause between two questions whether it answers.
const READY_PAUSE: Duration = Duration::from_millis(50);

/// How long a node may take to exit after a disk error.
const DISK_ERROR_WAIT: Duration = Duration::from_secs(2);

/// How long the observer of leaders waits for an answer at least. It delays no fault, and a busy node may be slow.
const OBSERVER_PATIENCE: Duration = Duration::from_secs(2);

/// The nodes of one trial.
pub struct LiveCluster {
    nodes: Vec<NodeId>,
    instances: Vec<NodeId>,
    /// The instances that can be asked whether they lead.
    pub(super) probed: Vec<NodeId>,
    pub(super) awaited_lines: Option<Rc<AwaitedLines>>,
    system: Rc<dyn System>,
    pub(super) machines: Rc<dyn Machines>,
    ready_lines: BTreeMap<NodeId, ready::ReadyLine>,
    private_tmp: BTreeMap<NodeId, local::PrivateTmp>,
    restarts: Restarts,
    dependencies: dependents::Dependencies,
    pub(super) outages: Outages,
    hooks: Option<hooks::Hooks>,
    /// The system again, if this trial starts the processes of a described one.
    described: Option<Rc<DescribedSystem>>,
    upgrade: Option<Upgrade>,
    /// The server's program before the upgrade.
    old_binary: Option<String>,
    versions: RefCell<upgrade::Versions>,
    /// Who awaits the exit of each instance that was asked to shut down.
    stopping: RefCell<BTreeMap<NodeId, oneshot::Sender<local::Status>>>,
    /// The instances whose last shutdown hung without an excuse.
    hung: RefCell<BTreeSet<NodeId>>,
    /// The `interval` of each instance's leader probe, if it has one.
    pub(super) probe_intervals: BTreeMap<NodeId, Duration>,
    commands: OnceCell<CommandFaults>,
    /// The system again, if its output is on other machines.
    remote: Option<Rc<DescribedSystem>>,
    proxy: Option<Rc<ConnectionProxy>>,
    /// The instances that clients connect to.
    serving: Vec<NodeId>,
    /// Where the connections of each instance go instead.
    redirects: BTreeMap<NodeId, Redirects>,
    /// The size of a log from which the middle of a process's output is left out.
    output_max: Option<u64>,
    /// The environment variables that no instance inherits.
    unset: Vec<String>,
    earlier_logs: Option<Rc<EarlierLogs>>,
    notes: Notes,
    processes: processes::Processes,
    /// The exit status of each instance that has ended by itself since its last start.
    dead: RefCell<BTreeMap<NodeId, String>>,
    /// The processes that the last kill, pause or power failure of each node affected.
    affected: RefCell<BTreeMap<NodeId, ProcessCounts>>,
    /// Where a kind of fault has hit each instance, until a proof has named it.
    reached: RefCell<BTreeMap<(String, NodeId), String>>,
    tried_points: crash_points::TriedPoints,
    /// The disk fault that each instance has.
    disk_faults: RefCell<BTreeMap<NodeId, Option<DiskFault>>>,
    output: Box<dyn Fn(&NodeId) -> PathBuf>,
    pub(super) seen: Leaders,
    pub(super) knows_failover: bool,
    /// The nodes that are being added again, and have not been ready since.
    joining: RefCell<BTreeSet<NodeId>>,
}

impl LiveCluster {
    /// A cluster before its nodes run. `output` is the path of a node's output on its machine. A folder for it is created in
    /// the trial's `folder` on this machine.
    pub fn new(
        plan: &TrialSpec,
        system: Rc<dyn System>,
        machines: Rc<dyn Machines>,
        folder: &Path,
        output: impl Fn(&NodeId) -> PathBuf + 'static,
    ) -> Result<LiveCluster, String> {
        let logs = folder.join(file::LOGS);
        let instances = plan.instances();
        for node in &instances {
            let folder = logs.join(node.as_str());
            std::fs::create_dir_all(&folder).map_err(|e| format!("{}: {e}", folder.display()))?;
        }
        Ok(LiveCluster {
            nodes: plan.nodes.clone(),
            instances,
            probed: leaders::groups(plan).into_iter().flat_map(|group| group.instances).collect(),
            awaited_lines: AwaitedLines::of(plan).map(Rc::new),
            private_tmp: private_tmp::of_instances(plan, &*system),
            system,
            machines,
            restarts: Restarts::of(plan),
            dependencies: dependents::Dependencies::of(plan),
            outages: Outages::of(plan),
            hooks: None,
            described: None,
            versions: RefCell::default(),
            old_binary: plan.server.as_ref().and_then(|server| server.binary.clone()),
            upgrade: plan
                .cluster
                .as_ref()
                .filter(|_| plan.has_upgrade())
                .and_then(|cluster| cluster.upgrade.clone()),
            stopping: RefCell::default(),
            hung: RefCell::default(),
            probe_intervals: leaders::intervals(plan),
            ready_lines: ready::ReadyLine::of_instances(plan),
            commands: OnceCell::new(),
            remote: None,
            proxy: None,
            serving: plan.client_instances(),
            redirects: BTreeMap::new(),
            output_max: None,
            unset: Vec::new(),
            earlier_logs: None,
            notes: Notes::default(),
            processes: processes::Processes::of(plan),
            dead: RefCell::default(),
            affected: RefCell::default(),
            reached: RefCell::default(),
            tried_points: Default::default(),
            disk_faults: RefCell::default(),
            output: Box::new(output),
            seen: Leaders::default(),
            knows_failover: plan.failover_time.is_some(),
            joining: RefCell::default(),
        })
    }

    /// The same cluster, with the proxy through which its clients connect.
    pub(crate) fn with_proxy(self, proxy: Option<Rc<ConnectionProxy>>) -> LiveCluster {
        LiveCluster { proxy, ..self }
    }

    /// The same cluster, whose instances connect to other addresses than they mean to.
    pub(in crate::run) fn with_redirects(self, redirects: BTreeMap<NodeId, Redirects>) -> LiveCluster {
        LiveCluster { redirects, ..self }
    }

    pub(in crate::run) fn with_output_max(self, bytes: u64) -> LiveCluster {
        LiveCluster { output_max: Some(bytes), ..self }
    }

    /// The same cluster, whose instances do not inherit these environment variables.
    pub(in crate::run) fn without_variables(self, unset: Vec<String>) -> LiveCluster {
        LiveCluster { unset, ..self }
    }

    /// The same cluster, which saves an instance's logs before anything that may overwrite them.
    pub(in crate::run) fn with_earlier_logs(self, earlier_logs: Option<Rc<EarlierLogs>>) -> LiveCluster {
        LiveCluster { earlier_logs, ..self }
    }

    /// The same cluster, which runs a described system's commands for restarts and upgrades.
    pub(in crate::run) fn with_commands_of(self, described: Option<Rc<DescribedSystem>>) -> LiveCluster {
        LiveCluster { hooks: described.clone().map(hooks::Hooks::new), described, ..self }
    }

    fn described(&self) -> Result<&DescribedSystem, Cause> {
        self.described.as_deref().ok_or_else(|| "this cluster has no commands".into())
    }

    /// Runs a command of the campaign in the instance's directory.
    async fn run_for(
        &self,
        instance: &NodeId,
        command: &UserCommand,
        limit: Duration,
    ) -> Result<String, Cause> {
        let system = self.described()?;
        let (host, directory) = system.machine(instance);
        system.invocation(command, instance, &[], &BTreeMap::new())?.run(&*host, directory, limit).await
    }

    /// Remembers where a fault of this kind has hit the instance, for its proof.
    fn keep_place(&self, kind: &str, instance: &NodeId, effect: &NodeEffect) {
        if let NodeEffect::CrashPoints { reached: Some(place), .. } | NodeEffect::Described(_, place) = effect
            && !place.is_empty()
        {
            self.reached.borrow_mut().insert((kind.to_owned(), instance.clone()), place.clone());
        }
    }

    /// Adds to the proof of a healed fault where it hit.
    fn name_points(&self, kind: &str, mut proof: Proof) -> Proof {
        let mut reached = self.reached.borrow_mut();
        let name =
            |node: &NodeId| Some(format!("{node}: {}", reached.remove(&(kind.to_owned(), node.clone()))?));
        let points = Vec::from_iter(proof.nodes.iter().filter_map(name));
        if !points.is_empty() {
            proof.text = points.join("; ");
        }
        proof
    }

    /// The same cluster, whose output is on the hosts of this system.
    pub(in crate::run) fn on_hosts(self, system: Rc<DescribedSystem>) -> LiveCluster {
        LiveCluster { remote: Some(system), ..self }
    }

    async fn save_logs(&self, instance: &NodeId) {
        if let Some(earlier) = &self.earlier_logs {
            earlier.save(instance).await;
        }
    }

    /// The same cluster, in which these instances are restarted when they end by themselves.
    pub(crate) fn with_restarts(self, instances: Vec<NodeId>) -> LiveCluster {
        LiveCluster { restarts: self.restarts.after_any_exit(instances), ..self }
    }

    /// Lets the nemesis inject the faults that the campaign defines.
    pub(crate) fn define_faults(&self, commands: CommandFaults) {
        self.commands.get_or_init(|| commands);
    }

    /// As [`CommandFaults::restarts`].
    pub(super) fn fault_restarts(&self) -> Vec<(String, FaultPhase)> {
        self.commands.get().map(CommandFaults::restarts).unwrap_or_default()
    }

    /// Records every new leader from now on.
    pub(crate) fn record_leaders(&self, record: RecordNote) {
        self.seen.start_recording(record);
    }

    /// Records every exit and restart, also those during startup.
    pub(crate) fn record_exits(&self, record: RecordNote) {
        self.notes.start_recording(record);
    }

    /// The path of the node's output.
    pub fn log(&self, node: &NodeId) -> PathBuf {
        (self.output)(node)
    }

    /// The exit status of the node, if it ended by itself.
    pub fn died(&self, node: &NodeId) -> Option<String> {
        self.dead.borrow().get(node).cloned()
    }

    /// Forgets an earlier exit of the node, so that [`LiveCluster::died`] returns the next one.
    pub(crate) fn forget_death(&self, node: &NodeId) {
        self.dead.borrow_mut().remove(node);
    }

    async fn start_process(&self, node: &NodeId) -> Result<(), Cause> {
        // What the first start overwrites was written before the trial.
        if self.notes.is_recording() || self.died(node).is_some() {
            self.save_logs(node).await;
        }
        log::debug!("starting {node}");
        self.stopping.borrow_mut().remove(node);
        let is_restart = self.first_start(node).is_some() && self.uptime(node).is_none();
        if is_restart {
            self.outdate_remote_output(node).await;
        }
        let mut spawn = self.system.spawn(node);
        self.processes.starts(node, &mut spawn);
        let log = self.log(node);
        let spawn = local::Spawn {
            argv: spawn.argv,
            env: spawn.env,
            cwd: spawn.cwd,
            user: spawn.user,
            tmp: self.private_tmp.get(node).cloned(),
            stdout: log.clone(),
            stderr: log,
            unset: self.unset.clone(),
            redirects: self.redirects.get(node).cloned().unwrap_or_default(),
            is_job: false,
            output_max: self.output_max,
        };
        // Before the start, since the new process may end before the start is confirmed.
        let status = self.dead.borrow_mut().remove(node);
        let started = self.machines.start(node, &spawn).await;
        if started.is_err() {
            self.dead.borrow_mut().extend(status.map(|status| (node.clone(), status)));
        }
        started?;
        // The new process may already have ended, and that outage must go on.
        if self.died(node).is_none() {
            self.outages.process_starts(node, is_restart);
        }
        self.hooks.iter().filter(|_| is_restart).for_each(|hooks| hooks.begin(node));
        self.catch_up(node).await
    }

    /// As [`CommandFaults::catch_up`].
    async fn catch_up(&self, instance: &NodeId) -> Result<(), Cause> {
        let Some(commands) = self.commands.get() else { return Ok(()) };
        commands.catch_up(instance).await
    }

    /// The instances that report that they are a leader; without one, an error with what they answered.
    pub async fn leaders(&self) -> Result<Vec<NodeId>, Cause> {
        self.leaders_among(&self.probed).await
    }

    pub(in crate::run) fn has_leader_probe(&self) -> bool {
        !self.probed.is_empty()
    }

    /// The nodes that lead the role with clients, or any role if that has no leader.
    pub(in crate::run) async fn leading_nodes(&self) -> Vec<NodeId> {
        let serving = Vec::from_iter(self.probed.iter().filter(|it| self.serving.contains(it)).cloned());
        let leaders = self.leaders_among(if serving.is_empty() { &self.probed } else { &serving }).await;
        leaders.unwrap_or_default().iter().map(NodeId::node).collect()
    }

    /// As [`LiveCluster::leaders`], but asks only these instances.
    pub(crate) async fn leaders_among(&self, instances: &[NodeId]) -> Result<Vec<NodeId>, Cause> {
        let leaders = leaders::find(&self.system, instances, Duration::ZERO).await?;
        for (node, term) in &leaders {
            self.seen.record_leader(node, *term);
        }
        Ok(leaders.into_iter().map(|(node, _)| node).collect())
    }

    /// Asks one instance whether it leads, and records a change. Returns whether it answered.
    pub(super) async fn observe_leadership(&self, instance: &NodeId) -> bool {
        match leaders::ask(self.system.clone(), instance.clone(), OBSERVER_PATIENCE).await {
            Ok(answer) if answer.leads => self.seen.record_leader(instance, answer.term),
            Ok(_) => self.seen.record_follower(instance),
            // Nodes under faults often do not answer.
            Err(_) => return false,
        }
        true
    }

    /// Waits until a node that was added again is ready; an error says why it is not.
    async fn await_member(&self, node: &NodeId, deadline: Instant) -> Result<(), Cause> {
        let mut why = Cause::from("no answer");
        while let Ok(ready) = timeout_at(deadline, self.system.ready(node)).await {
            let Err(cause) = ready else {
                self.joining.borrow_mut().remove(node);
                return Ok(());
            };
            why = cause;
            if Instant::now() + READY_PAUSE >= deadline {
                break;
            }
            tokio::time::sleep(READY_PAUSE).await;
        }
        Err(why)
    }

    /// Does this to the node's processes, and keeps which these were.
    async fn act_on_processes(&self, node: &NodeId, action: NodeAction) -> Result<NodeEffect, Cause> {
        let ends_processes = action.ends_processes();
        let change = if ends_processes { Change::Kill } else { Change::Pause };
        let _no_restart = self.restarts.begin(node, change).await;
        if ends_processes {
            self.outages.process_ends(node, Outage::Stopped(node.clone()));
        } else {
            self.outages.begin(Outage::Paused(node.clone()));
        }
        self.affected.borrow_mut().remove(node);
        let effect = self.machines.act(node, action).await?;
        if ends_processes {
            self.hooks.iter().for_each(|hooks| hooks.cancel(node));
            self.outdate_output(node);
            self.processes.ended(node);
        }
        if let NodeEffect::Processes(Some(processes)) | NodeEffect::Lost { processes: Some(processes), .. } =
            &effect
        {
            self.affected.borrow_mut().insert(node.clone(), processes.clone());
        }
        Ok(effect)
    }

    async fn damage_by(&self, node: &NodeId, action: NodeAction) -> Result<String, Cause> {
        self.save_logs(node).await;
        self.machines.act(node, action).await?.damaged()
    }

    /// Kills all nodes, also paused ones.
    pub(crate) async fn stop_all(&self) {
        let ended = self.instances.iter().map(|node| {
            let (machines, node) = (self.machines.clone(), node.clone());
            tokio::task::spawn_local(async move { machines.act(&node, NodeAction::Kill).await })
        });
        for end in ended.collect::<Vec<_>>() {
            // Nodes that are left end with their machines.
            let _ = end.await;
        }
    }
}

impl Cluster for LiveCluster {
    fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    fn instances(&self) -> &[NodeId] {
        &self.instances
    }

    fn cut<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        self.outages.begin(Outage::Cut(id, links.to_vec()));
        self.machines.cut(id, links)
    }

    fn reset<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        self.outages.begin(Outage::Cut(id, links.to_vec()));
        self.machines.reset(id, links)
    }

    fn mend<'a>(&'a self, id: FaultId) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.machines.mend(id)
    }

    fn kill<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move { self.act_on_processes(node, NodeAction::Kill).await.map(drop) })
    }

    fn affected_processes(&self, node: &NodeId) -> Option<ProcessCounts> {
        self.affected.borrow().get(node).cloned()
    }

    fn start<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            let _no_restart = self.restarts.begin(node, Change::Start).await;
            self.start_process(node).await
        })
    }

    fn pause<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move { self.act_on_processes(node, NodeAction::Pause).await.map(drop) })
    }

    fn resume<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            let _no_restart = self.restarts.begin(node, Change::Resume).await;
            self.machines.act(node, NodeAction::Resume).await?;
            self.outages.set(Outage::Paused(node.clone()), false);
            self.catch_up(node).await
        })
    }

    fn skew<'a>(
        &'a self,
        node: &'a NodeId,
        skew: Option<ClockFault>,
    ) -> LocalFuture<'a, Result<Option<i64>, Cause>> {
        Box::pin(async move {
            let _no_restart = self.restarts.begin(node, Change::Clock(skew)).await;
            match self.system.clocks() {
                Some(clocks) => clocks.skew(node, skew).await.map(Some),
                None => self.set_process_clock(node, skew).await,
            }
        })
    }

    fn clock<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<Option<i64>, Cause>> {
        Box::pin(async move {
            match self.system.clocks() {
                Some(clocks) => clocks.clock(node).await.map(Some),
                None => self.machines.act(node, NodeAction::ReadClock).await?.clock_offset(),
            }
        })
    }

    fn disturb<'a>(
        &'a self,
        node: &'a NodeId,
        fault: Option<PacketFault>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.outages.set(Outage::Packets(node.clone()), fault.is_some());
        Box::pin(async move { self.machines.act(node, NodeAction::PacketFault(fault)).await?.affected() })
    }

    fn disrupt_connections<'a>(
        &'a self,
        node: &'a NodeId,
        fault: Option<ConnectionFault>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.outages.set(Outage::Impaired(node.clone(), CONNECTIONS.into()), fault.is_some());
        Box::pin(async move {
            let proxy = self.proxy.as_ref().ok_or("the clients do not connect through a proxy")?;
            // Clients know only nodes.
            let target = if self.serving.contains(node) { node.node() } else { node.clone() };
            Ok(proxy.disrupt(&target, fault).await)
        })
    }

    fn power_off<'a>(&'a self, node: &'a NodeId, loss: Loss) -> LocalFuture<'a, Result<Lost, Cause>> {
        Box::pin(async move {
            // Logs in the data directory are rarely synced.
            self.save_logs(node).await;
            let effect = self.act_on_processes(node, NodeAction::PowerOff(loss)).await?;
            self.record_undone(node).await?;
            effect.lost()
        })
    }

    fn ail<'a>(
        &'a self,
        node: &'a NodeId,
        fault: Option<DiskFault>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.outages.set(Outage::Impaired(node.clone(), "disk".into()), fault.is_some());
        Box::pin(async move {
            let affected = self.machines.act(node, NodeAction::DiskFault(fault)).await?.affected()?;
            let ended = self.disk_faults.borrow_mut().insert(node.clone(), fault).flatten();
            self.record_undone(node).await?;
            // Healing starts the node next, which would miss one that is still exiting because of an error.
            if fault.is_none()
                && affected.count > 0
                && matches!(ended, Some(DiskFault::Full | DiskFault::Failing))
            {
                self.processes.had_disk_error(node);
                self.exits_within(node, DISK_ERROR_WAIT).await;
            }
            Ok(affected)
        })
    }

    fn damage<'a>(&'a self, node: &'a NodeId, damage: FileDamage) -> LocalFuture<'a, Result<String, Cause>> {
        Box::pin(self.damage_by(node, NodeAction::Damage(damage)))
    }

    fn damage_files<'a>(
        &'a self,
        node: &'a NodeId,
        damage: FileDamage,
        pattern: &'a str,
    ) -> LocalFuture<'a, Result<String, Cause>> {
        Box::pin(self.damage_by(node, NodeAction::DamageFiles(damage, pattern.to_owned())))
    }

    fn set_lie<'a>(&'a self, node: &'a NodeId, lie: Option<Lie>) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        Box::pin(async move { self.system.set_lie(node, lie).map(|count| HeldBack { count }) })
    }

    fn restrict<'a>(
        &'a self,
        node: &'a NodeId,
        limit: Option<Limit>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.outages.set(Outage::Impaired(node.clone(), "resources".into()), limit.is_some());
        Box::pin(async move { self.machines.act(node, NodeAction::Limit(limit)).await?.affected() })
    }

    fn arm_crash_point<'a>(
        &'a self,
        node: &'a NodeId,
        point: Option<CrashPoint>,
        files: Option<String>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.outages.set(Outage::Impaired(node.clone(), CRASH_POINT.into()), point.is_some());
        Box::pin(async move {
            let aimed = point.clone().map(|point| self.tried_points.aim_at_others(point));
            let effect = self.machines.act(node, NodeAction::CrashPoint(aimed, files)).await?;
            if let NodeEffect::CrashPoints { reached, learnt } = &effect {
                self.record_points(node, reached.as_ref(), learnt);
            }
            self.keep_place(CRASH_POINT, node, &effect);
            let was_reached = matches!(effect, NodeEffect::CrashPoints { reached: Some(_), .. });
            self.processes.replace_point(node, point, was_reached);
            self.record_undone(node).await?;
            effect.affected()
        })
    }

    fn hold_threads<'a>(
        &'a self,
        node: &'a NodeId,
        holds: Option<Holds>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.outages.set(Outage::Impaired(node.clone(), THREADS.into()), holds.is_some());
        Box::pin(async move {
            let effect = self.machines.act(node, NodeAction::Threads(holds)).await?;
            self.keep_place(THREADS, node, &effect);
            effect.affected()
        })
    }

    fn delete_pod<'a>(
        &'a self,
        node: &'a NodeId,
        phase: FaultPhase,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.outages.set(Outage::Impaired(node.clone(), DELETE_POD.into()), phase == FaultPhase::Inject);
        Box::pin(async move { self.machines.act(node, NodeAction::DeletePod(phase)).await?.affected() })
    }

    fn shut_down<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<String, Cause>> {
        Box::pin(self.stop_gracefully(node))
    }

    fn has_hung(&self, node: &NodeId) -> bool {
        self.hung.borrow().contains(node)
    }

    fn await_ready<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, bool> {
        Box::pin(async move { tokio::time::timeout(READY_LIMIT, self.becomes_ready(node)).await == Ok(true) })
    }

    fn upgrades(&self) -> Option<&dyn Upgrades> {
        self.upgrade.as_ref().map(|_| self as &dyn Upgrades)
    }

    fn leave<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            let membership =
                self.system.membership().ok_or("this system does not support removing members")?;
            // A node that has not joined has no vote. Removing the next one as well would shrink the cluster for good.
            let joining: Vec<NodeId> = self.joining.borrow().iter().cloned().collect();
            let deadline = Instant::now() + JOINING_WAIT;
            for other in joining.iter().filter(|other| *other != node) {
                let ready = self.await_member(other, deadline).await;
                ready.map_err(|why| {
                    format!("not removed, because {other} has not rejoined the cluster: {why}")
                })?;
            }
            // The data of a member may be deleted only after its removal. Otherwise a majority could lose entries.
            // A member may end by itself when it is removed.
            let _no_restart = self.restarts.begin(node, Change::Kill).await;
            self.outages.process_ends(node, Outage::Stopped(node.clone()));
            membership.remove(node).await?;
            self.machines.act(node, NodeAction::Kill).await?;
            self.processes.ended(node);
            self.save_logs(node).await;
            self.machines.wipe(node, membership.state(node)).await
        })
    }

    fn join<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            let membership = self.system.membership().ok_or("this system does not support adding members")?;
            let limit = if self.machines.containers().is_some() { CONTAINER_JOIN_LIMIT } else { JOIN_LIMIT };
            let deadline = Instant::now() + limit;
            self.joining.borrow_mut().insert(node.clone());
            membership.add(node).await?;
            self.start(node).await?;
            let ready = self.await_member(node, deadline).await;
            ready.map_err(|why| {
                format!("it was started as a new member, but is not ready after {limit:?}: {why}").into()
            })
        })
    }

    fn before_command<'a>(&'a self, id: FaultId, name: &'a str, instance: &'a NodeId) -> LocalFuture<'a, ()> {
        Box::pin(async move {
            if let Some(commands) = self.commands.get() {
                commands.try_proof(id, name, instance).await;
            }
        })
    }

    fn run_command<'a>(
        &'a self,
        id: FaultId,
        name: &'a str,
        instance: &'a NodeId,
        phase: FaultPhase,
    ) -> LocalFuture<'a, Result<Proof, Cause>> {
        Box::pin(async move {
            self.outages.begin(Outage::Command(id, instance.clone()));
            // The command may restart the node by itself.
            self.save_logs(instance).await;
            self.commands
                .get()
                .ok_or("this cluster has no command faults")?
                .run(id, name, instance, phase)
                .await
        })
    }

    fn confirm<'a>(
        &'a self,
        id: FaultId,
        fault: &'a Fault,
        phase: FaultPhase,
        proof: Proof,
    ) -> LocalFuture<'a, Proof> {
        Box::pin(async move {
            let proof = self.machines.confirm(id, fault, phase, proof);
            match self.commands.get().filter(|_| phase == FaultPhase::Inject) {
                Some(commands) => commands.prove(id, fault.name(), proof).await,
                None if phase == FaultPhase::Heal => self.name_points(fault.name(), proof),
                None => proof,
            }
        })
    }

    fn primaries<'a>(&'a self) -> LocalFuture<'a, Result<Vec<NodeId>, Cause>> {
        Box::pin(self.leaders())
    }
}
