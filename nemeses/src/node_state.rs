//! The faults of each node, and the state that they ask for together.
//!
//! Faults overlap. So none of them acts on a node directly: it is recorded, and the node is reconciled, that
//! is brought into the state that all recorded faults ask for. Down takes precedence over paused, and paused
//! over running; of two clock faults (or two faults that set the same [`Condition`]) the newer is in force.
//! Hence healing one fault never undoes another:
//!
//! - a node killed by one fault and paused by another stays down until the kill heals, and then, while the
//!   pause lasts, is started and paused at once;
//! - a paused node that is killed is down; the end of the pause then changes nothing;
//! - a clock that is changed while its node does not run is changed when the node runs again, and so is the
//!   clock of a restarted node whose clock fault is still in force;
//! - a node that was removed from the cluster is added again before anything else is done to it.
//!
//! A fault is recorded **before** anything is done and deleted only **after** it is undone, and during a
//! change the node's state counts as unknown. So if a future is dropped half way (a deadline has passed),
//! healing still finds everything. Calls on one node are made one after the other.

use crate::clock::Reading;
use crate::{kill, power};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::{Cluster, HeldBack, ProcessCounts};
use elenchus_core::fault::{ClockFault, Fault, FaultId, FileDamage, Loss};
use elenchus_core::marker::Marker;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Mutex;

/// What a fault does to one node.
#[derive(Clone, Debug)]
pub enum NodeFault {
    /// It is down.
    Kill,
    /// It loses power, once, and is down.
    Power(Loss),
    /// Its files (those that match the pattern) are damaged, once, and it is down.
    Damage(FileDamage, Option<String>),
    /// It is not a member of the cluster, and down.
    Removal,
    /// As `Removal`, but it is killed first.
    Replacement,
    /// It is asked to shut down, once, and is down.
    Shutdown,
    /// It is paused.
    Pause,
    /// Its clock is wrong.
    Clock(ClockFault),
    /// It runs under a condition that this fault sets.
    Condition(&'static Condition, Fault),
}

impl NodeFault {
    fn is_down(&self) -> bool {
        !matches!(self, NodeFault::Pause | NodeFault::Clock(_) | NodeFault::Condition(..))
    }

    fn is_removal(&self) -> bool {
        matches!(self, NodeFault::Removal | NodeFault::Replacement)
    }
}

/// Something that holds for a running node until it is set otherwise: how its packets travel, how its disk
/// works, how much it may use. Of two faults of a kind, the newer is in force.
#[derive(Debug)]
pub struct Condition {
    /// Sets the condition as this fault asks, or (with `None`) resets it.
    pub set: SetCondition,
    /// Whether the node may end because of it, by its own decision or the kernel's. Healing then starts it
    /// again, which checkers know by `Trait::Restarts`.
    pub may_end_node: bool,
}

/// See [`Condition::set`]. The answer counts what the setting that ends with this call has affected.
type SetCondition =
    for<'a> fn(&'a dyn Cluster, &'a NodeId, Option<&Fault>) -> LocalFuture<'a, Result<HeldBack, Cause>>;

/// Whether a node runs, as far as the nemesis controls it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunState {
    /// Its processes run.
    Running,
    /// Its processes are stopped.
    Paused,
    /// It has no process.
    Down,
    /// A change was begun, and its end was not seen.
    Unknown,
}

/// The effect of a fault on a node, after the fault was added or removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effect {
    /// Whether this fault, and not an earlier one, has had an effect so far.
    pub hit: bool,
    /// Whether the node runs now.
    pub run_state: RunState,
    /// What the node's clock read, in nanoseconds ahead of the true time, if it was just set and read since.
    pub offset_ns: Option<i64>,
    /// Whether a fault changes the node's clock now.
    pub has_clock_fault: bool,
    /// How much this fault has affected or destroyed so far: packets, calls, bytes.
    pub count: u64,
    /// What was done, as the cluster reports it.
    pub detail: Option<String>,
    /// What the clock read just before its fault healed.
    pub last_reading: Reading,
}

/// The effect of a fault on each of its nodes.
pub type Effects = [(NodeId, Effect)];

/// The faults and the state of all nodes.
#[derive(Debug)]
pub struct NodeStates {
    nodes: BTreeMap<NodeId, Mutex<Node>>,
    /// Whether each is being started. Its lock is held meanwhile.
    starting: BTreeMap<NodeId, Arc<AtomicBool>>,
}

impl NodeStates {
    /// Nodes that run, with correct clocks and no faults.
    pub fn new(nodes: &[NodeId]) -> NodeStates {
        let starting = BTreeMap::from_iter(nodes.iter().map(|node| (node.clone(), Arc::default())));
        let nodes =
            starting.iter().map(|(node, flag)| (node.clone(), Mutex::new(Node::new(Arc::clone(flag)))));
        NodeStates { nodes: nodes.collect(), starting }
    }

    /// Whether a call waits for the node to start.
    pub fn is_starting(&self, node: &NodeId) -> bool {
        self.starting.get(node).is_some_and(|flag| flag.load(Ordering::Relaxed))
    }

    /// Adds a fault to a node and reconciles the node. After an error the fault stays recorded until it is
    /// removed.
    pub async fn add(
        &self,
        cluster: &dyn Cluster,
        node: &NodeId,
        id: FaultId,
        fault: &NodeFault,
    ) -> Result<Effect, Cause> {
        let mut state = self.lock(node)?.lock().await;
        state.faults.push(Entry::new(id, fault.clone()));
        let outcome = state.reconcile(cluster, node).await;
        outcome.result_for(Some(fault))?;
        let at = state.position(id);
        Ok(state.effect(at, outcome.offset_ns))
    }

    /// Removes a fault from a node and undoes what no other fault asks for. After an error the fault stays
    /// recorded, and can be removed again. If the node has no such fault, it is only reconciled.
    pub async fn remove(&self, cluster: &dyn Cluster, node: &NodeId, id: FaultId) -> Result<Effect, Cause> {
        let mut state = self.lock(node)?.lock().await;
        let at = state.position(id);
        if let Some(at) = at {
            state.faults[at].is_over = true;
        }
        let mut outcome = state.reconcile(cluster, node).await;
        if outcome.clock.as_ref().is_err_and(is_unfit) {
            // The clock is correct, though another fault asks for a wrong one.
            outcome.clock = Ok(());
        }
        let fault = at.map(|at| state.faults[at].fault.clone());
        outcome.result_for(fault.as_ref())?;
        if matches!(fault, Some(NodeFault::Condition(condition, _)) if condition.may_end_node) {
            state.restart_if_ended(cluster, node, &mut outcome).await?;
        }
        let effect = state.effect(at, outcome.offset_ns);
        if let Some(at) = at {
            state.faults.remove(at);
        }
        Ok(effect)
    }

    /// As [`NodeStates::remove`], but leaves a node without this fault alone.
    pub async fn release(&self, cluster: &dyn Cluster, node: &NodeId, id: FaultId) -> Result<(), Cause> {
        if self.has(node, id).await { self.remove(cluster, node, id).await.map(drop) } else { Ok(()) }
    }

    /// Whether the node has this fault.
    pub async fn has(&self, node: &NodeId, id: FaultId) -> bool {
        let Ok(state) = self.lock(node) else { return false };
        state.lock().await.position(id).is_some()
    }

    /// Notes that the node's clock is in an unknown state: it is set again when the node is reconciled next.
    pub async fn forget_clock(&self, node: &NodeId) {
        if let Ok(state) = self.lock(node) {
            state.lock().await.clock = None;
        }
    }

    /// Notes that a fault had an effect that showed only after it was added.
    pub async fn mark_hit(&self, node: &NodeId, id: FaultId) {
        if let Ok(state) = self.lock(node) {
            let mut state = state.lock().await;
            state.faults.iter_mut().filter(|entry| entry.id == id).for_each(|entry| entry.hit = true);
        }
    }

    /// Whether the node runs, so that it may read its clock.
    pub async fn is_running(&self, node: &NodeId) -> bool {
        match self.lock(node) {
            Ok(state) => state.lock().await.run_state == RunState::Running,
            Err(_) => false,
        }
    }

    /// Brings the node into the state that its faults ask for, if an earlier error or a dropped future
    /// prevented it.
    pub async fn reconcile(&self, cluster: &dyn Cluster, node: &NodeId) -> Result<(), Cause> {
        let mut state = self.lock(node)?.lock().await;
        state.reconcile(cluster, node).await.result_for(None)
    }

    /// The names of the nodes.
    pub fn names(&self) -> impl Iterator<Item = &NodeId> {
        self.nodes.keys()
    }

    fn lock(&self, node: &NodeId) -> Result<&Mutex<Node>, Cause> {
        self.nodes.get(node).ok_or_else(|| format!("{node} is not a node of this cluster").into())
    }
}

/// A fault of a node.
#[derive(Clone, Debug)]
struct Entry {
    id: FaultId,
    fault: NodeFault,
    /// The fault is over, but not undone yet.
    is_over: bool,
    /// What happens only once (a power failure, damage to files) has happened.
    is_done: bool,
    hit: bool,
    count: u64,
    detail: Option<String>,
}

impl Entry {
    fn new(id: FaultId, fault: NodeFault) -> Entry {
        Entry { id, fault, is_over: false, is_done: false, hit: false, count: 0, detail: None }
    }
}

#[derive(Debug)]
struct Node {
    run_state: RunState,
    /// Whether it is a member of the cluster; `None`: unknown.
    member: Option<bool>,
    /// How the clock was last set (`Some(None)`: correct); `None`: unknown.
    clock: Option<Option<ClockFault>>,
    /// The conditions that were set; one that is not listed was never changed.
    conditions: BTreeMap<String, ConditionState>,
    /// The processes that were killed or stopped when it came into its run state; `None`: unknown.
    affected: Option<ProcessCounts>,
    /// Whether it may have ended before it was paused, so that resuming it is not enough.
    needs_start: bool,
    is_starting: Arc<AtomicBool>,
    /// In the order in which they were added.
    faults: Vec<Entry>,
}

/// The state of a condition.
#[derive(Clone, Copy, Debug)]
struct ConditionState {
    /// The fault that set it last, if one is in force.
    set_by: Option<FaultId>,
    /// Whether the last call that set it has succeeded.
    is_known: bool,
}

/// Whether a clock stayed correct because the fault does not fit the program.
fn is_unfit(cause: &Cause) -> bool {
    Marker::Unfit.marks(&cause.0)
}

/// The result of reconciling a node, by what was to be changed.
struct Outcome {
    conditions: BTreeMap<String, Result<(), Cause>>,
    run_state: Result<(), Cause>,
    clock: Result<(), Cause>,
    offset_ns: Option<i64>,
}

impl Outcome {
    /// The part that concerns this fault: a clock that could not be set is no error of a kill. `None`: all
    /// parts.
    fn result_for(&self, fault: Option<&NodeFault>) -> Result<(), Cause> {
        match fault {
            None => self.conditions.values().chain([&self.run_state, &self.clock]).cloned().collect(),
            Some(NodeFault::Clock(_)) => self.clock.clone(),
            Some(NodeFault::Condition(_, fault)) => {
                self.conditions.get(fault.name()).cloned().unwrap_or(Ok(()))
            }
            Some(_) => self.run_state.clone(),
        }
    }
}

impl Node {
    fn new(is_starting: Arc<AtomicBool>) -> Node {
        Node {
            run_state: RunState::Running,
            member: Some(true),
            clock: Some(None),
            conditions: BTreeMap::new(),
            affected: None,
            needs_start: false,
            is_starting,
            faults: Vec::new(),
        }
    }

    fn position(&self, id: FaultId) -> Option<usize> {
        self.faults.iter().position(|entry| entry.id == id)
    }

    fn effect(&self, at: Option<usize>, offset_ns: Option<i64>) -> Effect {
        let entry = at.map(|at| &self.faults[at]);
        Effect {
            hit: entry.is_some_and(|entry| entry.hit),
            run_state: self.run_state,
            offset_ns,
            has_clock_fault: self.desired_clock().is_some(),
            count: entry.map_or(0, |entry| entry.count),
            detail: entry.and_then(|entry| entry.detail.clone()),
            last_reading: Ok(None),
        }
    }

    /// The faults that are not over, the newest last.
    fn current(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.faults.iter().filter(|entry| !entry.is_over)
    }

    fn desired_run_state(&self) -> RunState {
        if self.current().any(|entry| entry.fault.is_down()) {
            RunState::Down
        } else if self.current().any(|entry| matches!(entry.fault, NodeFault::Pause)) {
            RunState::Paused
        } else {
            RunState::Running
        }
    }

    fn desired_clock(&self) -> Option<ClockFault> {
        self.current().rev().find_map(|entry| match entry.fault {
            NodeFault::Clock(fault) => Some(fault),
            _ => None,
        })
    }

    /// Brings the node into the state that its faults ask for, and marks the faults that had an effect.
    async fn reconcile(&mut self, cluster: &dyn Cluster, node: &NodeId) -> Outcome {
        let conditions = self.reconcile_conditions(cluster, node).await;
        let run_state = self.reconcile_run_state(cluster, node).await;
        match self.run_state {
            RunState::Down => self.mark_first(|fault| matches!(fault, NodeFault::Kill)),
            RunState::Paused => self.mark_first(|fault| matches!(fault, NodeFault::Pause)),
            _ => {}
        }
        let mut outcome = Outcome { conditions, run_state, clock: Ok(()), offset_ns: None };
        self.reconcile_clock(cluster, node, &mut outcome).await;
        outcome
    }

    /// Sets the conditions that this node's faults set or have set. A condition that is in force always has
    /// an entry, since a fault is deleted only after it is undone.
    async fn reconcile_conditions(
        &mut self,
        cluster: &dyn Cluster,
        node: &NodeId,
    ) -> BTreeMap<String, Result<(), Cause>> {
        let conditions: BTreeMap<String, &'static Condition> = self
            .faults
            .iter()
            .filter_map(|entry| match &entry.fault {
                NodeFault::Condition(condition, fault) => Some((fault.name().to_owned(), *condition)),
                _ => None,
            })
            .collect();
        let mut results = BTreeMap::new();
        for (kind, condition) in conditions {
            results.insert(kind.clone(), self.reconcile_condition(cluster, node, (&kind, condition)).await);
        }
        results
    }

    async fn reconcile_condition(
        &mut self,
        cluster: &dyn Cluster,
        node: &NodeId,
        (kind, condition): (&str, &Condition),
    ) -> Result<(), Cause> {
        let desired = self.current().rev().find_map(|entry| match &entry.fault {
            NodeFault::Condition(_, fault) if fault.name() == kind => Some((entry.id, fault.clone())),
            _ => None,
        });
        let (id, fault) = desired.unzip();
        let before = self.conditions.get(kind).copied();
        let before = before.unwrap_or(ConditionState { set_by: None, is_known: true });
        if before.is_known && before.set_by == id {
            return Ok(());
        }
        // If the call fails or its future is dropped, the condition is unknown, and is set again next time.
        self.conditions.insert(kind.to_owned(), ConditionState { is_known: false, ..before });
        let affected = (condition.set)(cluster, node, fault.as_ref()).await?.count;
        self.conditions.insert(kind.to_owned(), ConditionState { set_by: id, is_known: true });
        if let Some(at) = before.set_by.and_then(|ended| self.position(ended)) {
            self.faults[at].count += affected;
            self.faults[at].hit |= affected > 0;
        }
        Ok(())
    }

    /// The clock of a node that does not run cannot be set; it is set once the node runs.
    async fn reconcile_clock(&mut self, cluster: &dyn Cluster, node: &NodeId, outcome: &mut Outcome) {
        let desired = self.desired_clock();
        if self.run_state != RunState::Running || self.clock == Some(desired) {
            return;
        }
        self.clock = None;
        match cluster.skew(node, desired).await {
            Ok(offset) => {
                self.clock = Some(desired);
                outcome.offset_ns = offset;
            }
            Err(cause) => {
                // A fault that does not fit the program leaves the clock correct: it is not tried again.
                self.clock = is_unfit(&cause).then_some(desired);
                outcome.clock = Err(cause);
            }
        }
    }

    /// Membership first, then what happens only once, then whether the node is to run.
    async fn reconcile_run_state(&mut self, cluster: &dyn Cluster, node: &NodeId) -> Result<(), Cause> {
        self.reconcile_membership(cluster, node).await?;
        self.cut_power(cluster, node).await?;
        self.shut_down(cluster, node).await;
        self.start_or_stop(cluster, node, self.desired_run_state()).await?;
        self.damage_files(cluster, node).await
    }

    async fn reconcile_membership(&mut self, cluster: &dyn Cluster, node: &NodeId) -> Result<(), Cause> {
        let desired = !self.current().any(|entry| entry.fault.is_removal());
        if self.member == Some(desired) {
            return Ok(());
        }
        self.member = None;
        let from = std::mem::replace(&mut self.run_state, RunState::Unknown);
        self.forget_clock_fault();
        if desired {
            // A paused node never catches up, and joining would wait for it in vain; it is paused again
            // afterwards. If it has no process this fails, and joining starts one.
            if from != RunState::Down {
                let _ = cluster.resume(node).await;
            }
            cluster.join(node).await?;
            self.affected = None;
            self.run_state = RunState::Running;
            self.clock = Some(None);
        } else {
            if self.current().any(|entry| matches!(entry.fault, NodeFault::Replacement)) {
                cluster.kill(node).await?;
            }
            cluster.leave(node).await?;
            self.affected = None;
            self.run_state = RunState::Down;
            self.mark_first(NodeFault::is_removal);
        }
        self.member = Some(desired);
        Ok(())
    }

    /// Whatever is left of the node afterwards is killed.
    async fn shut_down(&mut self, cluster: &dyn Cluster, node: &NodeId) {
        let Some((at, ())) = self.not_done(|fault| matches!(fault, NodeFault::Shutdown).then_some(())) else {
            return;
        };
        self.faults[at].is_done = true;
        if self.run_state != RunState::Running {
            return;
        }
        self.run_state = RunState::Unknown;
        self.forget_clock_fault();
        let ending = cluster.shut_down(node).await;
        self.faults[at].hit = ending.is_ok();
        self.faults[at].detail = Some(ending.unwrap_or_else(|why| why.to_string()));
    }

    async fn cut_power(&mut self, cluster: &dyn Cluster, node: &NodeId) -> Result<(), Cause> {
        while let Some((at, loss)) = self.not_done(|fault| match fault {
            NodeFault::Power(loss) => Some(*loss),
            _ => None,
        }) {
            self.run_state = RunState::Unknown;
            self.forget_clock_fault();
            let lost = cluster.power_off(node, loss).await?;
            self.run_state = RunState::Down;
            self.clock = Some(None);
            self.affected = cluster.affected_processes(node);
            let hit = lost.bytes > 0 || self.affected.as_ref().is_none_or(|processes| !processes.is_empty());
            let detail = Some(power::describe_loss(lost, self.affected.as_ref()));
            let entry = &mut self.faults[at];
            (entry.is_done, entry.hit, entry.count, entry.detail) = (true, hit, lost.bytes, detail);
        }
        Ok(())
    }

    async fn damage_files(&mut self, cluster: &dyn Cluster, node: &NodeId) -> Result<(), Cause> {
        while let Some((at, (damage, files))) = self.not_done(|fault| match fault {
            NodeFault::Damage(damage, files) => Some((*damage, files.clone())),
            _ => None,
        }) {
            let detail = match &files {
                Some(pattern) => cluster.damage_files(node, damage, pattern).await?,
                None => cluster.damage(node, damage).await?,
            };
            let entry = &mut self.faults[at];
            (entry.is_done, entry.hit, entry.detail) = (true, true, Some(detail));
        }
        Ok(())
    }

    /// The first fault of this kind whose single action is still to be done.
    fn not_done<T>(&self, kind: impl Fn(&NodeFault) -> Option<T>) -> Option<(usize, T)> {
        let open = self.faults.iter().enumerate().filter(|(_, entry)| !entry.is_over && !entry.is_done);
        open.filter_map(|(at, entry)| kind(&entry.fault).map(|asked| (at, asked))).next()
    }

    async fn start_or_stop(
        &mut self,
        cluster: &dyn Cluster,
        node: &NodeId,
        desired: RunState,
    ) -> Result<(), Cause> {
        if self.run_state == desired {
            return Ok(());
        }
        let from = std::mem::replace(&mut self.run_state, RunState::Unknown);
        if desired == RunState::Down {
            self.forget_clock_fault();
            cluster.kill(node).await?;
            self.clock = Some(None);
            // An earlier attempt, whose end was not seen, may have killed processes that are not counted now.
            let is_complete = |processes: &ProcessCounts| !processes.is_empty() || from != RunState::Unknown;
            self.affected = cluster.affected_processes(node).filter(is_complete);
        } else {
            self.affected = None;
            if std::mem::take(&mut self.needs_start) || matches!(from, RunState::Down | RunState::Unknown) {
                self.start(cluster, node).await?;
            }
            match (desired, from) {
                (RunState::Paused, _) => {
                    cluster.pause(node).await?;
                    self.affected = cluster.affected_processes(node);
                }
                // A process that was just started runs.
                (_, RunState::Down) => {}
                _ => cluster.resume(node).await?,
            }
        }
        self.run_state = desired;
        Ok(())
    }

    async fn start(&self, cluster: &dyn Cluster, node: &NodeId) -> Result<(), Cause> {
        self.is_starting.store(true, Ordering::Relaxed);
        let started = cluster.start(node).await;
        self.is_starting.store(false, Ordering::Relaxed);
        started
    }

    /// Starts a node that may have ended because of the fault that heals now; starting a running node does
    /// nothing.
    async fn restart_if_ended(
        &mut self,
        cluster: &dyn Cluster,
        node: &NodeId,
        outcome: &mut Outcome,
    ) -> Result<(), Cause> {
        if self.run_state != RunState::Running {
            self.needs_start = true;
            return Ok(());
        }
        self.run_state = RunState::Unknown;
        self.forget_clock_fault();
        self.start(cluster, node).await?;
        self.run_state = RunState::Running;
        self.reconcile_clock(cluster, node, outcome).await;
        Ok(())
    }

    /// Before a change that may or may not end the node: a clock fault ends with the processes, so it is then
    /// unknown whether it is in force. A correct clock stays correct.
    fn forget_clock_fault(&mut self) {
        self.clock = self.clock.take().filter(Option::is_none);
    }

    /// Marks the first fault of this kind as the one that had the effect, unless there was no process to
    /// affect.
    fn mark_first(&mut self, kind: impl Fn(&NodeFault) -> bool) {
        let detail = self.affected.as_ref().map(kill::describe);
        let entry = self.faults.iter_mut().find(|entry| !entry.is_over && kind(&entry.fault));
        if let Some(entry) = entry.filter(|entry| !entry.hit && detail.as_deref() != Some("")) {
            (entry.hit, entry.detail) = (true, detail);
        }
    }
}
