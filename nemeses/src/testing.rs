//! Shared by the tests: a cluster in memory, a nemesis on it, and a way to wait without a runtime.

use crate::plan::DrawOptions;
use crate::{FaultKind, Nemesis};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::{Cluster, FaultPhase, HeldBack, Lost, ProcessCounts, Release, Upgrades};
use elenchus_core::crash_point::CrashPoint;
use elenchus_core::fault::{
    ClockFault, ConnectionFault, Cut, CutMode, DiskFault, Fault, FaultAction, FaultId, FileDamage, Lie,
    Limit, Link, Loss, PacketFault, Proof, Shape, Target, UNFIT,
};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::random::Seed;
use elenchus_core::threads::Holds;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// Polls a future until it is ready; one that never is fails the test.
#[track_caller]
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    for _ in 0..10_000 {
        if let Poll::Ready(answer) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return answer;
        }
    }
    panic!("the future never ends");
}

/// The kinds that a trial has by default.
pub(crate) const DEFAULT: [FaultKind; 4] =
    [FaultKind::Partition, FaultKind::Kill, FaultKind::Pause, FaultKind::Clock];

/// The default faults on five nodes, for 20 s.
pub(crate) fn draw_options(seed: u64) -> DrawOptions {
    DrawOptions {
        faults: DEFAULT.to_vec(),
        interval: Duration::from_secs(2),
        until: Duration::from_secs(20),
        nodes: NodeId::numbered(5),
        client_nodes: NodeId::numbered(5),
        roles: Vec::new(),
        primaries: true,
        resets: true,
        membership_during_partitions: false,
        confines_damage: false,
        failover: None,
        seed: Seed(seed),
    }
}

pub(crate) fn nodes(names: &[&str]) -> Target {
    Target::Nodes(names.iter().map(|name| NodeId::new(name)).collect())
}

pub(crate) fn kill(names: &[&str]) -> Fault {
    FaultAction::Kill { nodes: nodes(names) }.into()
}

pub(crate) fn pause(names: &[&str]) -> Fault {
    FaultAction::Pause { nodes: nodes(names) }.into()
}

pub(crate) fn clock_jump(names: &[&str], delta_ms: i64) -> Fault {
    FaultAction::Clock { nodes: nodes(names), skew: ClockFault::Bump { delta_ms } }.into()
}

pub(crate) fn packet_fault(names: &[&str], trouble: PacketFault) -> Fault {
    FaultAction::Packets { nodes: nodes(names), trouble }.into()
}

pub(crate) fn cut_links(pairs: &[(&str, &str)]) -> Fault {
    let links = pairs.iter().map(|(a, b)| Link { from: NodeId::new(a), to: NodeId::new(b) }).collect();
    FaultAction::Partition { shape: Shape::OneWay, cut: Cut::Links(links), manner: CutMode::Drop }.into()
}

pub(crate) const UP: NodeState = NodeState { running: true, paused: false, offset_ns: 0 };
pub(crate) const DOWN: NodeState = NodeState { running: false, ..UP };
pub(crate) const PAUSED: NodeState = NodeState { paused: true, ..UP };

/// A nemesis and the five nodes that it acts on.
pub(crate) struct Trial {
    pub cluster: FakeCluster,
    pub nemesis: Nemesis,
}

impl Trial {
    pub(crate) fn new() -> Trial {
        Trial { cluster: FakeCluster::new(5), nemesis: Nemesis::new(&NodeId::numbered(5)) }
    }

    pub(crate) fn try_inject(&self, id: u32, fault: &Fault) -> Result<Proof, Cause> {
        block_on(self.nemesis.inject(&self.cluster, FaultId(id), fault))
    }

    #[track_caller]
    pub(crate) fn inject(&self, id: u32, fault: &Fault) -> Proof {
        self.try_inject(id, fault).expect("injected")
    }

    pub(crate) fn try_heal(&self, id: u32) -> Result<Proof, Cause> {
        block_on(self.nemesis.heal(&self.cluster, FaultId(id)))
    }

    #[track_caller]
    pub(crate) fn heal(&self, id: u32) -> Proof {
        self.try_heal(id).expect("healed")
    }

    /// Begins to inject a fault, and drops the future half way.
    pub(crate) fn abandon(&self, id: u32, fault: &Fault) {
        let mut future = Box::pin(self.nemesis.inject(&self.cluster, FaultId(id), fault));
        for _ in 0..20 {
            assert!(future.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        }
    }

    pub(crate) fn heal_all(&self) -> Vec<(FaultId, Result<Proof, Cause>)> {
        block_on(self.nemesis.heal_all(&self.cluster))
    }
}

/// The state of a node of a [`FakeCluster`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeState {
    pub running: bool,
    pub paused: bool,
    pub offset_ns: i64,
}

/// A cluster in memory that records calls, fails on demand, and takes a moment for each call.
pub(crate) struct FakeCluster {
    nodes: Vec<NodeId>,
    instances: Vec<NodeId>,
    pub states: RefCell<BTreeMap<NodeId, NodeState>>,
    pub calls: RefCell<Vec<String>>,
    /// Calls that fail: `kill n1`.
    pub failing: RefCell<BTreeSet<String>>,
    /// Calls that never end.
    pub hanging: RefCell<BTreeSet<String>>,
    pub cuts: RefCell<BTreeMap<FaultId, Vec<Link>>>,
    /// What every fault on links or conditions has affected when it ends.
    pub affected: Cell<u64>,
    /// The conditions that are in force: `packets n1`.
    pub conditions: RefCell<BTreeSet<String>>,
    /// The nodes that were removed from the cluster.
    pub removed: RefCell<BTreeSet<NodeId>>,
    releases: RefCell<BTreeMap<NodeId, Release>>,
    /// The processes that every kill, pause and power failure affects.
    pub processes: RefCell<Option<ProcessCounts>>,
    leaders: RefCell<Vec<NodeId>>,
    /// Whether clocks change when they are set.
    pub clock_is_writable: Cell<bool>,
    /// Whether nodes never read their clocks.
    pub clock_is_unread: Cell<bool>,
    /// Whether clock faults do not fit the program, since it waits by its wall clock.
    pub is_unfit: Cell<bool>,
}

impl FakeCluster {
    pub(crate) fn new(nodes: usize) -> FakeCluster {
        FakeCluster::with_instances(nodes, NodeId::numbered(nodes))
    }

    pub(crate) fn with_instances(nodes: usize, instances: Vec<NodeId>) -> FakeCluster {
        let nodes = NodeId::numbered(nodes);
        let state = NodeState { running: true, paused: false, offset_ns: 0 };
        FakeCluster {
            states: RefCell::new(instances.iter().map(|node| (node.clone(), state)).collect()),
            leaders: RefCell::new(vec![nodes[0].clone()]),
            nodes,
            instances,
            calls: RefCell::default(),
            failing: RefCell::default(),
            hanging: RefCell::default(),
            cuts: RefCell::default(),
            affected: Cell::new(7),
            conditions: RefCell::default(),
            removed: RefCell::default(),
            releases: RefCell::default(),
            processes: RefCell::default(),
            clock_is_writable: Cell::new(true),
            clock_is_unread: Cell::new(false),
            is_unfit: Cell::new(false),
        }
    }

    pub(crate) fn set_leaders(&self, nodes: &[&str]) {
        *self.leaders.borrow_mut() = nodes.iter().map(|node| NodeId::new(node)).collect();
    }

    pub(crate) fn fail(&self, call: &str) {
        self.failing.borrow_mut().insert(call.to_owned());
    }

    /// From now on this call never ends.
    pub(crate) fn hang(&self, call: &str) {
        self.hanging.borrow_mut().insert(call.to_owned());
    }

    pub(crate) fn recover(&self) {
        self.failing.borrow_mut().clear();
        self.hanging.borrow_mut().clear();
    }

    /// The calls since this was last called.
    pub(crate) fn calls(&self) -> Vec<String> {
        std::mem::take(&mut self.calls.borrow_mut())
    }

    pub(crate) fn node(&self, name: &str) -> NodeState {
        self.states.borrow()[&NodeId::new(name)]
    }

    /// Whether all nodes are running, connected members with correct clocks and no fault.
    pub(crate) fn is_healthy(&self) -> bool {
        let is_healthy = |state: &NodeState| state.running && !state.paused && state.offset_ns == 0;
        self.cuts.borrow().is_empty()
            && self.states.borrow().values().all(is_healthy)
            && self.conditions.borrow().is_empty()
            && self.removed.borrow().is_empty()
    }

    fn fits(&self) -> Result<(), Cause> {
        if self.is_unfit.get() { Err(format!("{UNFIT}: it waits").into()) } else { Ok(()) }
    }

    /// What is known of a clock with this offset.
    fn reading(&self, offset_ns: i64) -> Option<i64> {
        (!self.clock_is_unread.get()).then_some(offset_ns)
    }

    fn call<'a, T: 'a>(
        &'a self,
        call: String,
        act: impl FnOnce(&FakeCluster) -> Result<T, Cause> + 'a,
    ) -> LocalFuture<'a, Result<T, Cause>> {
        Box::pin(async move {
            self.calls.borrow_mut().push(call.clone());
            let mut polls = 0;
            poll_fn(|_| {
                polls += 1;
                let ready = polls > 2 && !self.hanging.borrow().contains(&call);
                if ready { Poll::Ready(()) } else { Poll::Pending }
            })
            .await;
            if self.failing.borrow().contains(&call) {
                return Err(format!("cannot {call}").into());
            }
            act(self)
        })
    }

    /// Sets or ends a condition, and counts what the one before has affected.
    fn condition<'a>(
        &'a self,
        what: &str,
        node: &NodeId,
        is_set: bool,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        let name = format!("{what} {node}");
        let call = if is_set { name.clone() } else { format!("end {name}") };
        self.call(call, move |fake| {
            let was_set = fake.conditions.borrow_mut().remove(&name);
            if is_set {
                fake.conditions.borrow_mut().insert(name);
            }
            Ok(HeldBack { count: if was_set { fake.affected.get() } else { 0 } })
        })
    }

    fn change<'a>(
        &'a self,
        call: String,
        node: &'a NodeId,
        change: impl FnOnce(&mut NodeState) -> Result<(), Cause> + 'a,
    ) -> LocalFuture<'a, Result<(), Cause>> {
        self.call(call, move |fake| change(fake.states.borrow_mut().get_mut(node).expect("a known node")))
    }
}

impl Upgrades for FakeCluster {
    fn installed(&self, instance: &NodeId) -> Option<Release> {
        Some(self.releases.borrow().get(instance).copied().unwrap_or(Release::Old))
    }

    fn install(&self, instance: &NodeId, release: Release) {
        assert!(!self.states.borrow()[instance].running, "{instance} must be down");
        self.releases.borrow_mut().insert(instance.clone(), release);
    }

    fn version<'a>(&'a self, instance: &'a NodeId) -> LocalFuture<'a, Result<String, Cause>> {
        Box::pin(async move { Ok(format!("{:?}", self.releases.borrow()[instance])) })
    }

    fn finalize(&self) -> LocalFuture<'_, Result<(), Cause>> {
        assert!(
            self.instances().iter().all(|it| self.installed(it) == Some(Release::New)),
            "finalized too early"
        );
        self.call("finalize".into(), |_| Ok(()))
    }
}

impl Cluster for FakeCluster {
    fn instances(&self) -> &[NodeId] {
        &self.instances
    }

    fn run_command<'a>(
        &'a self,
        _id: FaultId,
        name: &'a str,
        instance: &'a NodeId,
        phase: FaultPhase,
    ) -> LocalFuture<'a, Result<Proof, Cause>> {
        let proof = Proof { nodes: vec![], links: vec![], hit: true, text: "done".into() };
        self.call(format!("{phase:?} {name} {instance}"), |_| Ok(proof))
    }

    fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    fn cut<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        self.call(format!("cut {}", id.0), move |fake| {
            fake.cuts.borrow_mut().insert(id, links.to_vec());
            Ok(())
        })
    }

    fn reset<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        self.call(format!("reset {}", id.0), move |fake| {
            fake.cuts.borrow_mut().insert(id, links.to_vec());
            Ok(())
        })
    }

    fn mend<'a>(&'a self, id: FaultId) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.call(format!("mend {}", id.0), move |fake| {
            let cut = fake.cuts.borrow_mut().remove(&id);
            Ok(HeldBack { count: cut.map_or(0, |_| fake.affected.get()) })
        })
    }

    fn kill<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        self.change(format!("kill {node}"), node, |state| {
            *state = NodeState { running: false, paused: false, offset_ns: 0 };
            Ok(())
        })
    }

    fn affected_processes(&self, _node: &NodeId) -> Option<ProcessCounts> {
        self.processes.borrow().clone()
    }

    fn start<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        self.change(format!("start {node}"), node, |state| {
            state.running = true;
            Ok(())
        })
    }

    fn pause<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        self.change(format!("pause {node}"), node, |state| {
            state.paused = state.running;
            if state.running { Ok(()) } else { Err("no process to pause".into()) }
        })
    }

    fn resume<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        self.change(format!("resume {node}"), node, |state| {
            state.paused = false;
            if state.running { Ok(()) } else { Err("no process to resume".into()) }
        })
    }

    fn skew<'a>(
        &'a self,
        node: &'a NodeId,
        skew: Option<ClockFault>,
    ) -> LocalFuture<'a, Result<Option<i64>, Cause>> {
        let what = skew.map_or("correct", |_| "skew");
        self.call(format!("{what} {node}"), move |fake| {
            let mut states = fake.states.borrow_mut();
            let state = states.get_mut(node).expect("a known node");
            if !state.running || state.paused {
                return Err("no answer".into());
            }
            if skew.is_some() {
                state.offset_ns = 0;
                fake.fits()?;
            }
            state.offset_ns = match skew {
                None => {
                    if fake.clock_is_writable.get() {
                        0
                    } else {
                        state.offset_ns
                    }
                }
                Some(ClockFault::Bump { delta_ms } | ClockFault::Strobe { delta_ms, .. }) => {
                    if fake.clock_is_writable.get() { delta_ms * 1_000_000 } else { 0 }
                }
                // A drift begins with no offset; tests set a later one.
                Some(ClockFault::Drift { .. }) => 0,
            };
            Ok(fake.reading(state.offset_ns))
        })
    }

    fn clock<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<Option<i64>, Cause>> {
        self.call(format!("read {node}"), move |fake| {
            fake.fits()?;
            Ok(fake.reading(fake.states.borrow()[node].offset_ns))
        })
    }

    fn disturb<'a>(
        &'a self,
        node: &'a NodeId,
        fault: Option<PacketFault>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.condition("packets", node, fault.is_some())
    }

    fn power_off<'a>(&'a self, node: &'a NodeId, _loss: Loss) -> LocalFuture<'a, Result<Lost, Cause>> {
        self.call(format!("power off {node}"), move |fake| {
            let down = NodeState { running: false, paused: false, offset_ns: 0 };
            fake.states.borrow_mut().insert(node.clone(), down);
            Ok(Lost { bytes: 4096, files: 2 })
        })
    }

    fn ail<'a>(
        &'a self,
        node: &'a NodeId,
        fault: Option<DiskFault>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.condition("disk", node, fault.is_some())
    }

    fn damage<'a>(&'a self, node: &'a NodeId, _damage: FileDamage) -> LocalFuture<'a, Result<String, Cause>> {
        self.call(format!("damage {node}"), move |fake| {
            if fake.states.borrow()[node].running { Err("it runs".into()) } else { Ok("bit 3 of log".into()) }
        })
    }

    fn restrict<'a>(
        &'a self,
        node: &'a NodeId,
        limit: Option<Limit>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.condition("resources", node, limit.is_some())
    }

    fn set_lie<'a>(&'a self, node: &'a NodeId, lie: Option<Lie>) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.condition("byzantine", node, lie.is_some())
    }

    fn disrupt_connections<'a>(
        &'a self,
        node: &'a NodeId,
        fault: Option<ConnectionFault>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.condition("connections", node, fault.is_some())
    }

    fn arm_crash_point<'a>(
        &'a self,
        node: &'a NodeId,
        point: Option<CrashPoint>,
        _files: Option<String>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.condition("crash-point", node, point.is_some())
    }

    fn hold_threads<'a>(
        &'a self,
        node: &'a NodeId,
        holds: Option<Holds>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.condition("threads", node, holds.is_some())
    }

    fn delete_pod<'a>(
        &'a self,
        node: &'a NodeId,
        phase: FaultPhase,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        self.condition("delete-pod", node, phase == FaultPhase::Inject)
    }

    fn shut_down<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<String, Cause>> {
        self.call(format!("shut down {node}"), |_| Ok("exited".into()))
    }

    fn upgrades(&self) -> Option<&dyn Upgrades> {
        Some(self)
    }

    fn leave<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        self.call(format!("leave {node}"), move |fake| {
            fake.removed.borrow_mut().insert(node.clone());
            let down = NodeState { running: false, paused: false, offset_ns: 0 };
            fake.states.borrow_mut().insert(node.clone(), down);
            Ok(())
        })
    }

    fn join<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        self.call(format!("join {node}"), move |fake| {
            fake.removed.borrow_mut().remove(node);
            fake.states.borrow_mut().get_mut(node).expect("a known node").running = true;
            Ok(())
        })
    }

    fn primaries<'a>(&'a self) -> LocalFuture<'a, Result<Vec<NodeId>, Cause>> {
        self.call("primaries".to_owned(), |fake| Ok(fake.leaders.borrow().clone()))
    }
}
