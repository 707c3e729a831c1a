//! The world of real processes and real time.
//!
//! Clients, nemeses and the observers of the cluster run on one current-thread runtime, in the thread of the event loop.
//! Only so 200,000 logged operations a second were reached: with worker threads each completion must wake the loop in
//! another thread.

mod clients;
mod cluster;
mod disks;
pub(super) mod leaders;
mod outages;
mod readiness;
mod restart;
mod watch;

pub use cluster::LiveCluster;
pub(super) use cluster::exits::REMOTE_SIZE_LIMIT;
pub(crate) use cluster::shutdown::DURING_SHUTDOWN;
pub(crate) use cluster::strict_disk::UNSEEN_CALLS;
pub(super) use disks::{data_folder, data_folders, local_disks};
pub use elenchus_host::machines::Machines;

pub(crate) use outages::{OUTAGE_FIELD, UNAVAILABLE_FIELD};
pub(crate) use watch::{LOG_BYTES_FIELD, UPTIME_FIELD};
pub(super) use watch::{RecordNote, last_lines};

use crate::plan::{TrialSpec, is_at_workers};
use clients::Clients;
use elenchus_core::LocalFuture;
use elenchus_core::client::Connector;
use elenchus_core::cluster::Cluster;
use elenchus_core::fault::{Fault, FaultId, Proof};
use elenchus_core::outcome::Cause;
use elenchus_core::process::{NodeId, Process, Slot};
use elenchus_core::time::Time;
use elenchus_core::workload::Workload;
use elenchus_core::world::{Wake, World};
use elenchus_nemeses::Nemesis;
use readiness::Readiness;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Instant;
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::{JoinHandle, LocalSet};

/// Real processes, real time.
pub struct LiveWorld<W: Workload + ?Sized> {
    runtime: Runtime,
    tasks: LocalSet,
    began: Instant,
    clients: Rc<Clients<W>>,
    readiness: Option<Rc<Readiness<W>>>,
    cluster: Option<Rc<LiveCluster>>,
    wakes: UnboundedReceiver<Wake<W::Ret>>,
    wake: UnboundedSender<Wake<W::Ret>>,
    nemesis: Option<(Rc<Nemesis>, Rc<dyn Cluster>)>,
    /// The same for the workers of an application.
    of_workers: Option<(Rc<Nemesis>, Rc<dyn Cluster>)>,
    injections: BTreeMap<FaultId, JoinHandle<()>>,
}

impl<W: Workload + ?Sized> LiveWorld<W> {
    /// A world with one client task for each slot. Slot `i` uses node `i mod nodes`.
    pub fn new(
        runtime: Runtime,
        workload: Rc<W>,
        connector: Rc<dyn Connector>,
        nodes: &[NodeId],
        concurrency: u32,
    ) -> LiveWorld<W> {
        LiveWorld::with_tasks((runtime, LocalSet::new()), workload, connector, nodes, concurrency)
    }

    /// As [`LiveWorld::new`], on a runtime whose tasks must go on.
    pub(super) fn with_tasks(
        (runtime, tasks): (Runtime, LocalSet),
        workload: Rc<W>,
        connector: Rc<dyn Connector>,
        nodes: &[NodeId],
        concurrency: u32,
    ) -> LiveWorld<W> {
        let (wake, wakes) = unbounded_channel();
        let clients = Clients::start(&tasks, workload, connector, nodes, concurrency, &wake);
        LiveWorld {
            runtime,
            tasks,
            began: Instant::now(),
            clients: Rc::new(clients),
            readiness: None,
            cluster: None,
            wakes,
            wake,
            nemesis: None,
            of_workers: None,
            injections: BTreeMap::new(),
        }
    }

    /// Lets the world inject faults into this cluster, and record its leaders and the exits of its nodes.
    pub fn attach(&mut self, cluster: Rc<LiveCluster>) {
        cluster.record_leaders(self.recorder());
        for instance in &cluster.probed {
            self.tasks.spawn_local(watch::leadership(cluster.clone(), instance.clone()));
        }
        if let Some(awaited) = &cluster.awaited_lines {
            for instance in cluster.instances() {
                let (path, record) = (cluster.log(instance), self.recorder());
                self.tasks.spawn_local(watch::log(awaited.clone(), instance.clone(), path, record));
            }
        }
        cluster.record_exits(self.recorder());
        self.tasks.spawn_local(watch::hosts(cluster.clone(), self.recorder()));
        self.cluster = Some(cluster.clone());
        self.nemesis = Some((Rc::new(Nemesis::of(&*cluster).restarting(cluster.fault_restarts())), cluster));
    }

    /// Lets the world inject faults into these workers, and record their exits.
    pub(super) fn attach_workers(&mut self, workers: Rc<LiveCluster>) {
        workers.record_exits(self.recorder());
        self.of_workers = Some((Rc::new(Nemesis::of(&*workers)), workers));
    }

    /// A function that ends a wait of the event loop.
    pub(super) fn waker(&self) -> Box<dyn Fn()> {
        let wake = self.wake.clone();
        Box::new(move || drop(wake.send(Wake::Timeout)))
    }

    /// What opens the clients before the main phase. The world then does the same before the final one.
    pub(super) fn readiness(&mut self, plan: &TrialSpec) -> Rc<Readiness<W>> {
        self.readiness.insert(Rc::new(Readiness::new(self.clients.clone(), plan))).clone()
    }

    /// Records in a trial's directory when its local nodes wrote their log lines. The report can do without that.
    pub(super) fn time_logs(&self, logs: Vec<(std::path::PathBuf, NodeId)>, directory: &std::path::Path) {
        let file = directory.join(elenchus_report::log_lines::LOG_SIZES);
        self.tasks.spawn_local(watch::log_sizes(logs, file, self.began));
    }

    /// Lets the world inject faults into a cluster that it does not observe.
    pub(super) fn inject_into(&mut self, cluster: Rc<dyn Cluster>) {
        self.nemesis = Some((Rc::new(Nemesis::of(&*cluster)), cluster));
    }

    /// Interrupts the event loop as soon as `asked` resolves.
    pub fn interrupt_when(&self, asked: impl Future<Output = ()> + 'static) {
        let wake = self.wake.clone();
        self.tasks.spawn_local(async move {
            asked.await;
            // The receiver is gone only after the end of the trial.
            let _ = wake.send(Wake::Interrupted);
        });
    }

    /// Runs a future on this world's runtime, together with its other tasks.
    pub fn block_on<F: Future>(&mut self, future: F) -> F::Output {
        self.tasks.block_on(&self.runtime, future)
    }

    /// Like [`LiveWorld::block_on`]. The argument of `body` resolves when the user interrupts the trial.
    pub(super) fn block_on_interruptible<T>(
        &mut self,
        body: impl AsyncFnOnce(LocalFuture<'_, ()>) -> T,
    ) -> T {
        let wakes = &mut self.wakes;
        let interrupted = async { while !matches!(wakes.recv().await, Some(Wake::Interrupted) | None) {} };
        self.tasks.block_on(&self.runtime, body(Box::pin(interrupted)))
    }

    /// The instant from which the history's times count.
    pub(super) fn began(&self) -> Instant {
        self.began
    }

    /// Heals all faults that are in force; returns an error for each that could not be healed.
    pub fn heal_all(&mut self) -> Vec<String> {
        for injection in std::mem::take(&mut self.injections).into_values() {
            injection.abort();
        }
        let Some((nemesis, cluster)) = self.nemesis.clone() else { return Vec::new() };
        let healed = self.block_on(async move { nemesis.heal_all(&*cluster).await });
        healed
            .into_iter()
            .filter_map(|(id, healed)| healed.err().map(|e| format!("fault {}: {e}", id.0)))
            .collect()
    }

    pub(super) fn recorder(&self) -> RecordNote {
        let wake = self.wake.clone();
        Box::new(move |note| {
            // The receiver is gone only after the end of the trial.
            let _ = wake.send(Wake::Noted(note));
        })
    }
}

impl<W: Workload + ?Sized> World<W::Op, W::Ret> for LiveWorld<W> {
    fn now(&self) -> Time {
        Time::from(self.began.elapsed())
    }

    fn invoke(&mut self, slot: Slot, process: Process, op: W::Op) {
        log::trace!("process {}: invoking an operation", process.0);
        self.clients.invoke(slot, process, op);
    }

    fn abandon(&mut self, slot: Slot, process: Process) {
        log::debug!("process {}: abandoning its operation", process.0);
        self.clients.abandon(slot, process);
    }

    fn inject(&mut self, id: FaultId, fault: Fault) {
        log::debug!("fault {}: injecting {}", id.0, fault.name());
        let of_workers =
            self.of_workers.clone().filter(|(_, workers)| is_at_workers(&fault, workers.instances()));
        let nemesis = of_workers.or_else(|| self.nemesis.clone());
        let wake = self.wake.clone();
        let observed = self.cluster.clone();
        let injection = self.tasks.spawn_local(async move {
            let proof = match nemesis {
                Some((nemesis, cluster)) => nemesis.inject(&*cluster, id, &fault).await,
                None => Err("this system does not support faults".into()),
            };
            if let (Some(cluster), Ok(proof)) = (observed, &proof) {
                cluster.seen.injected(id, &proof.nodes);
            }
            log_fault(id, "injected", &proof);
            let _ = wake.send(Wake::Injected(id, proof));
        });
        self.injections.insert(id, injection);
    }

    fn heal(&mut self, id: FaultId) {
        log::debug!("fault {}: healing", id.0);
        self.cluster.iter().for_each(|cluster| cluster.seen.healed(id));
        // A late injection must not go on after the healing.
        if let Some(injection) = self.injections.remove(&id) {
            injection.abort();
        }
        let of_workers = self.of_workers.clone().filter(|(nemesis, _)| nemesis.in_force().contains(&id));
        let nemesis = of_workers.or_else(|| self.nemesis.clone());
        let wake = self.wake.clone();
        let observed = self.cluster.clone();
        self.tasks.spawn_local(async move {
            let proof = match nemesis {
                Some((nemesis, cluster)) => nemesis.heal(&*cluster, id).await,
                None => Err("this system does not support faults".into()),
            };
            if let (Some(cluster), Ok(_)) = (observed, &proof) {
                cluster.outages.healed(id);
            }
            log_fault(id, "healed", &proof);
            let _ = wake.send(Wake::Healed(id, proof));
        });
    }

    fn await_readiness(&mut self) -> bool {
        let Some(readiness) = self.readiness.clone() else { return false };
        let cluster = self.cluster.clone();
        let record = self.recorder();
        self.tasks.spawn_local(async move { record(readiness.after_healing(cluster.as_deref()).await) });
        true
    }

    fn reopen_clients(&self, processes: &[Process]) -> Option<LocalFuture<'static, ()>> {
        let readiness = self.readiness.clone()?;
        self.clients.assign(processes);
        Some(Box::pin(async move { readiness.reopen_clients().await }))
    }

    fn spawn(&mut self, task: LocalFuture<'static, ()>) {
        let wake = self.wake.clone();
        self.tasks.spawn_local(async move {
            task.await;
            let _ = wake.send(Wake::Timeout);
        });
    }

    fn answered_by(&self, slot: Slot) -> Option<NodeId> {
        self.clients.answered_by(slot)
    }

    fn partial_result(&self, slot: Slot) -> Option<elenchus_core::value::Value> {
        self.clients.partial_result(slot)
    }

    fn wait(&mut self, until: Option<Time>) -> Wake<W::Ret> {
        if let Ok(wake) = self.wakes.try_recv() {
            return wake;
        }
        let next = self.wakes.recv();
        let woken = match until {
            // The caller does not wait, and anything that is ready was returned above.
            Some(Time::ZERO) => return Wake::Timeout,
            Some(until) => {
                let at = tokio::time::Instant::from_std(self.began + until.since(Time::ZERO));
                let limited = async { tokio::time::timeout_at(at, next).await.ok() };
                self.tasks.block_on(&self.runtime, limited)
            }
            None => Some(self.tasks.block_on(&self.runtime, next)),
        };
        match woken {
            Some(wake) => wake.expect("this world holds a sender, so the channel is open"),
            None => Wake::Timeout,
        }
    }
}

/// The text of a proof or an error stays out of the log, since it may quote a command.
fn log_fault(id: FaultId, step: &str, proof: &Result<Proof, Cause>) {
    match proof {
        Ok(proof) => {
            let nodes: Vec<&str> = proof.nodes.iter().map(NodeId::as_str).collect();
            log::debug!("fault {}: {step} on [{}]", id.0, nodes.join(", "));
        }
        Err(_) => log::info!("fault {}: not {step}; the history has the error", id.0),
    }
}
