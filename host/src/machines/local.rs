//! The nodes of a trial on this machine: processes under the supervisor, on links that can be cut.

use super::disks::Disks;
use super::{Machines, NodeAction, NodeEffect};
use crate::local::handle::SupervisorSocket;
use crate::local::processes::Identity;
use crate::local::resources::{self, Restriction};
use crate::local::threads::{self, Threads};
use crate::local::vdso::{self, Clocks};
use crate::local::{Exits, HostError, Links, Packets, Spawn, Supervisor, disk, packets, processes};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::HeldBack;
use elenchus_core::fault::{FaultId, Limit, Link};
use elenchus_core::fault_traits::Trait;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::threads::THREADS;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

/// This machine's processes.
pub struct LocalMachines {
    supervisor: Supervisor,
    exits: RefCell<Option<Exits>>,
    links: Links,
    packets: Packets,
    token: String,
    /// The subreaper above each node's processes, since its last start.
    subreapers: RefCell<BTreeMap<NodeId, Identity>>,
    clocks: Clocks,
    restrictions: RefCell<BTreeMap<NodeId, Restriction>>,
    disks: Disks,
    threads: Threads,
}

impl LocalMachines {
    /// The nodes that this supervisor starts. Must be called inside the runtime that will drive it.
    pub fn new(
        supervisor: SupervisorSocket,
        links: Links,
        packets: Packets,
        token: String,
    ) -> Result<LocalMachines, HostError> {
        let (supervisor, exits) =
            supervisor.connect().map_err(|source| HostError::Io { what: "the supervisor", source })?;
        Ok(LocalMachines {
            supervisor,
            exits: RefCell::new(Some(exits)),
            links,
            packets,
            token,
            subreapers: RefCell::default(),
            clocks: Clocks::default(),
            restrictions: RefCell::default(),
            disks: Disks::default(),
            threads: Threads::default(),
        })
    }

    /// Whether this machine has what the fault of this name needs; an error says what is missing.
    pub fn probe(fault: &str) -> Result<(), Cause> {
        match fault {
            "packets" => packets::probe().map(drop).map_err(cause),
            "resources" => resources::probe().map(drop).map_err(cause),
            "clock" => vdso::probe().map(drop).map_err(cause),
            THREADS => threads::probe().map(drop).map_err(cause),
            _ if Trait::NeedsDisk.is_of(fault) => disk::probe().map(drop).map_err(cause),
            // Signals and packet filters are tested when the testbed is set up, which names what is refused.
            _ => Ok(()),
        }
    }

    /// The same, with these disks under their data directories.
    pub fn with_disks(self, disks: Disks) -> LocalMachines {
        LocalMachines { disks, ..self }
    }

    /// The data directories on which faults are injected.
    pub fn disks(&self) -> &Disks {
        &self.disks
    }

    /// The running processes of the node.
    fn processes(&self, node: &NodeId) -> Vec<i32> {
        if !processes::Process::has_own_proc() {
            return vec![];
        }
        let subreaper = self.subreaper(node).ok();
        let family = subreaper.map(|subreaper| processes::family(subreaper.pid)).unwrap_or_default();
        family.iter().map(|identity| identity.pid).collect()
    }

    /// The subreaper of the node, which is the ancestor of all its processes.
    fn subreaper(&self, node: &NodeId) -> Result<Identity, Cause> {
        let subreaper = self.subreapers.borrow().get(node).copied();
        subreaper.ok_or_else(|| format!("{node} is not running").into())
    }

    /// Ends the limit that is in force, if one is, and imposes the other, if one is asked for.
    fn limited(&self, node: &NodeId, limit: Option<Limit>) -> io::Result<HeldBack> {
        let mut restrictions = self.restrictions.borrow_mut();
        let count = match restrictions.get(node) {
            Some(restriction) => restriction.lift(restriction.keeps_group())?,
            None => 0,
        };
        restrictions.remove(node);
        if let Some(limit) = limit {
            let pids = self.processes(node);
            let restriction = Restriction::impose(&self.token, node.as_str(), &pids, limit)?;
            restrictions.insert(node.clone(), restriction);
        }
        Ok(HeldBack { count })
    }
}

fn cause(error: impl std::fmt::Display) -> Cause {
    Cause::from(error.to_string())
}

impl Machines for LocalMachines {
    fn start<'a>(&'a self, node: &'a NodeId, spawn: &'a Spawn) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            let disk = self.disks.prepare_start(node).await;
            let point = disk.as_ref().map(|disk| disk.point().to_owned());
            let started = self.supervisor.start_tree(node, spawn, point).await.map_err(cause)?;
            if let Some(disk) = disk
                && started.misses_syncs
            {
                disk.miss_whole_syncs();
            }
            match processes::Process::find(started.subreaper) {
                Some(process) => drop(self.subreapers.borrow_mut().insert(node.clone(), process.identity)),
                None => drop(self.subreapers.borrow_mut().remove(node)),
            }
            self.threads.follow(node, self.subreaper(node).ok());
            // A limit applies to the node, so also to its new processes.
            match self.restrictions.borrow().get(node) {
                Some(restriction) => restriction.add_processes(&self.processes(node)).map_err(cause),
                None => Ok(()),
            }
        })
    }

    fn act<'a>(&'a self, node: &'a NodeId, action: NodeAction) -> LocalFuture<'a, Result<NodeEffect, Cause>> {
        Box::pin(async move {
            Ok(match action {
                NodeAction::Kill => {
                    NodeEffect::Processes(Some(self.disks.kill(&self.supervisor, node, true).await?))
                }
                NodeAction::Thaw => {
                    self.threads.thaw(node);
                    NodeEffect::Done
                }
                NodeAction::ShutDown(stop) => {
                    let servers = self.supervisor.shut_down(node, stop).await.map_err(cause)?;
                    NodeEffect::Affected(servers.values().sum())
                }
                NodeAction::CountRunning(program) => {
                    let running =
                        self.processes(node).into_iter().filter(|pid| processes::runs(*pid, &program));
                    NodeEffect::Affected(running.count() as u64)
                }
                NodeAction::Pause => tokio::select! {
                    paused = self.supervisor.pause(node) => NodeEffect::Processes(Some(paused.map_err(cause)?)),
                    never = self.disks.end_stall(node) => never,
                },
                NodeAction::Resume => {
                    self.supervisor.resume(node).await.map_err(cause)?;
                    NodeEffect::Done
                }
                NodeAction::ClockFault(fault) => {
                    let skewed = self.clocks.skew(node, self.subreaper(node)?, fault).await;
                    NodeEffect::ClockOffset(skewed.map_err(cause)?)
                }
                NodeAction::ReadClock => {
                    let offset = self.clocks.clock(node, self.subreaper(node)?).await;
                    NodeEffect::ClockOffset(offset.map_err(cause)?)
                }
                NodeAction::PacketFault(fault) => {
                    NodeEffect::Affected(self.packets.disturb(node, fault).map_err(cause)?.count)
                }
                NodeAction::Limit(limit) => {
                    NodeEffect::Affected(self.limited(node, limit).map_err(cause)?.count)
                }
                NodeAction::Threads(holds) => {
                    let (count, text) = self.threads.set(node, holds).await?;
                    NodeEffect::Described(count, text)
                }
                on_disk => self.disks.act(&self.supervisor, node, on_disk).await?,
            })
        })
    }

    fn cut<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move { self.links.cut(id, links).map_err(cause) })
    }

    fn reset<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move { self.links.reset(id, links).map_err(cause) })
    }

    fn mend<'a>(&'a self, id: FaultId) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        Box::pin(async move { self.links.mend(id).map_err(cause) })
    }

    fn wipe<'a>(&'a self, node: &'a NodeId, folders: Vec<PathBuf>) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move { self.disks.wipe(node, &folders) })
    }

    fn settle(&self) -> LocalFuture<'_, Result<(), Cause>> {
        Box::pin(self.disks.settle())
    }

    fn exits(&self) -> Option<Exits> {
        self.exits.borrow_mut().take()
    }
}
