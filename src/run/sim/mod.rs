//! The simulated world: the event loop, clients and nemeses of a live trial, with a simulated cluster, in one
//! thread.
//!
//! Tasks are plain futures that are polled when the event they wait for has happened; there is no runtime and
//! no real time. Ready tasks are polled in the order of their slots, so that a seed gives the same history,
//! byte for byte.

mod replica_note;
mod slot;
pub(crate) mod trace_names;

use crate::plan::TrialSpec;
use crate::plan::script::Script;
use crate::run::log_lines::AwaitedLines;
use elenchus_core::LocalFuture;
use elenchus_core::cluster::Cluster;
use elenchus_core::fault::{Fault, FaultId, Proof};
use elenchus_core::note::NoteKind;
use elenchus_core::outcome::Cause;
use elenchus_core::process::{NodeId, Process, Slot};
use elenchus_core::time::Time;
use elenchus_core::trace::{Line, json};
use elenchus_core::workload::Workload;
use elenchus_core::world::{Wake, World};
use elenchus_nemeses::Nemesis;
use elenchus_systems::simulated::Simulated;
use slot::{AnyWoken, ClientSlot, WakeFlag};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// Receives the trace lines of nodes, each with its time in the trial.
pub type TraceSink = Box<dyn FnMut(Time, &NodeId, &Line)>;

/// A simulated cluster with its clients and nemeses.
pub struct SimWorld<W: Workload + ?Sized> {
    simulated: Rc<Simulated>,
    began: Time,
    slots: Vec<ClientSlot<W>>,
    any_woken: AnyWoken,
    nemesis: Rc<Nemesis>,
    fault_tasks: BTreeMap<FaultId, FaultTask>,
    wakes: VecDeque<Wake<W::Ret>>,
    trace: TraceSink,
    stop: Rc<Cell<bool>>,
    /// Faults that wait until a node leads.
    waits_for_leader: BTreeSet<FaultId>,
    /// The patterns that scenarios wait for. The log of a simulated node is its trace.
    awaited_lines: Option<AwaitedLines>,
}

/// The injection or the healing of a fault, in progress.
struct FaultTask {
    heals: bool,
    woken: std::sync::Arc<WakeFlag>,
    future: LocalFuture<'static, Result<Proof, Cause>>,
}

impl<W: Workload + ?Sized> SimWorld<W> {
    /// A world whose time begins now. The client of slot `i` uses node `i mod nodes`.
    pub fn new(simulated: Rc<Simulated>, workload: Rc<W>, concurrency: u32, trace: TraceSink) -> SimWorld<W> {
        let (nodes, any_woken) = (simulated.nodes(), AnyWoken::default());
        let slot = |i: u32| {
            let node = nodes[i as usize % nodes.len()].clone();
            ClientSlot::new(simulated.clone(), workload.clone(), node, any_woken.clone())
        };
        SimWorld {
            began: simulated.now(),
            slots: (0..concurrency).map(slot).collect(),
            any_woken,
            nemesis: Rc::new(Nemesis::new(nodes)),
            fault_tasks: BTreeMap::new(),
            wakes: VecDeque::new(),
            simulated,
            trace,
            stop: Rc::default(),
            waits_for_leader: BTreeSet::new(),
            awaited_lines: None,
        }
    }

    /// The same world, with the slots' nodes from a script, and with the faults that wait for a leader
    /// according to it.
    #[must_use]
    pub fn following(mut self, script: &Script) -> SimWorld<W> {
        for (slot, node) in self.slots.iter_mut().zip(&script.slot_nodes) {
            slot.set_node(node);
        }
        let waits_for_leader = script.faults.iter().filter(|fault| fault.waits_for_leader);
        self.waits_for_leader = waits_for_leader.map(|fault| fault.id).collect();
        self
    }

    /// The same world, which also reports what the scenarios of a plan need: the leader that was elected before the
    /// trial began, and log lines.
    #[must_use]
    pub(crate) fn for_scenarios(mut self, plan: &TrialSpec) -> SimWorld<W> {
        if plan.scenarios.is_some() && plan.protocol().is_ok_and(|protocol| protocol.has_leader) {
            // Unlike `block_on`, this never advances the time, which would make scripts differ from their trial.
            let leaders = self.simulated.primaries().as_mut().poll(&mut Context::from_waker(Waker::noop()));
            if let Poll::Ready(Ok(leaders)) = leaders {
                let note = |node: &NodeId| NoteKind::Leader.with(vec![("node", node.to_string())]);
                self.wakes.extend(leaders.iter().map(note).map(Wake::Noted));
            }
        }
        SimWorld { awaited_lines: AwaitedLines::of(plan), ..self }
    }

    /// The same world, which ends the trial when `stop` is set.
    #[must_use]
    pub fn stopped_by(self, stop: Rc<Cell<bool>>) -> SimWorld<W> {
        SimWorld { stop, ..self }
    }

    /// Heals all faults in force. Returns those that could not be healed.
    pub fn heal_all(&mut self) -> Vec<String> {
        self.fault_tasks.clear();
        let (nemesis, simulated) = (self.nemesis.clone(), self.simulated.clone());
        let healed = block_on(&self.simulated, async move { nemesis.heal_all(&*simulated).await });
        healed
            .into_iter()
            .filter_map(|(id, healed)| healed.err().map(|e| format!("fault {}: {e}", id.0)))
            .collect()
    }

    fn start_fault_task(
        &mut self,
        id: FaultId,
        heals: bool,
        future: impl Future<Output = Result<Proof, Cause>> + 'static,
    ) {
        let woken = WakeFlag::raised(&self.any_woken);
        self.fault_tasks.insert(id, FaultTask { heals, woken, future: Box::pin(future) });
        self.poll();
    }

    /// Polls all tasks that were woken.
    fn poll(&mut self) {
        if !self.any_woken.take() {
            return;
        }
        for (i, slot) in self.slots.iter_mut().enumerate() {
            if slot.is_woken()
                && let Some((process, outcome)) = slot.poll()
            {
                self.wakes.push_back(Wake::Done(Slot(i as u32), process, outcome));
            }
        }
        if self.fault_tasks.is_empty() {
            return;
        }
        let wakes = &mut self.wakes;
        self.fault_tasks.retain(|id, task| {
            if !task.woken.take() {
                return true;
            }
            let waker = task.woken.clone().into();
            let Poll::Ready(proof) = task.future.as_mut().poll(&mut Context::from_waker(&waker)) else {
                return true;
            };
            wakes.push_back(if task.heals { Wake::Healed(*id, proof) } else { Wake::Injected(*id, proof) });
            false
        });
    }

    /// Advances to the next event that concerns a task. Returns whether there was one before `until`.
    fn advance(&mut self, until: Time) -> bool {
        let mut notes = Vec::new();
        let logged = RefCell::new(Vec::new());
        let goes_on = || !self.stop.get() && !self.any_woken.is_set() && logged.borrow().is_empty();
        let trace = |now: Time, node: &NodeId, line: &Line| {
            if let Some(awaited) = &self.awaited_lines {
                let mut text = Vec::new();
                json::write(line, &mut text);
                logged.borrow_mut().extend(awaited.notes(node, &text));
            }
            if let Some(note) = replica_note::of(self.simulated.nodes(), node, line) {
                logged.borrow_mut().push(note);
            }
            (self.trace)(Time(now.0 - self.began.0), node, line);
        };
        let happened = self.simulated.run(until, &mut notes, &goes_on, trace);
        notes.append(&mut logged.borrow_mut());
        if !notes.is_empty() {
            self.wakes.extend(notes.into_iter().map(Wake::Noted));
        }
        self.poll();
        happened
    }

    fn simulation_time(&self, time: Time) -> Time {
        self.began + time.since(Time::ZERO)
    }
}

impl<W: Workload + ?Sized> World<W::Op, W::Ret> for SimWorld<W> {
    fn now(&self) -> Time {
        Time(self.simulated.now().0 - self.began.0)
    }

    fn invoke(&mut self, slot: Slot, process: Process, op: W::Op) {
        self.slots[slot.0 as usize].invoke(process, op);
        self.poll();
    }

    fn abandon(&mut self, slot: Slot, process: Process) {
        self.slots[slot.0 as usize].abandon(process);
    }

    fn inject(&mut self, id: FaultId, fault: Fault) {
        let (nemesis, simulated) = (self.nemesis.clone(), self.simulated.clone());
        let waits_for_leader = self.waits_for_leader.contains(&id);
        self.start_fault_task(id, false, async move {
            if waits_for_leader {
                // The script names the nodes of the fault, so that it is injected even if no node became
                // leader.
                let _ = simulated.primaries().await;
            }
            nemesis.inject(&*simulated, id, &fault).await
        });
    }

    fn heal(&mut self, id: FaultId) {
        // An injection in progress must not break again what is healed here.
        self.fault_tasks.remove(&id);
        let (nemesis, simulated) = (self.nemesis.clone(), self.simulated.clone());
        self.start_fault_task(id, true, async move { nemesis.heal(&*simulated, id).await });
    }

    fn wait(&mut self, until: Option<Time>) -> Wake<W::Ret> {
        let until = until.map(|until| self.simulation_time(until));
        loop {
            if self.stop.take() {
                return Wake::Interrupted;
            }
            // Woken tasks run before time advances to the next event.
            while self.simulated.has_unprocessed_events() {
                self.advance(Time::MAX);
            }
            if let Some(wake) = self.wakes.pop_front() {
                return wake;
            }
            let limit = until.unwrap_or(Time::MAX);
            if self.simulated.now() >= limit || (!self.advance(limit) && self.wakes.is_empty()) {
                return Wake::Timeout;
            }
        }
    }
}

/// Advances the simulation until the future completes.
pub fn block_on<T>(simulated: &Simulated, future: impl Future<Output = T>) -> T {
    let mut future = Box::pin(future);
    loop {
        let mut cx = Context::from_waker(std::task::Waker::noop());
        if let Poll::Ready(done) = future.as_mut().poll(&mut cx) {
            return done;
        }
        simulated.advance(Time::MAX, &mut Vec::new());
    }
}
