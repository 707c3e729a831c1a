//! Executing requests on the agent's host, and undoing all of them at the end.
//!
//! Nodes are run and broken by the code of local trials ([`LocalMachines`]). Two parts differ on a host: the
//! packet filter, which other programs use too, and the clock, which may be the host's own.

use super::clock::{self, HostClock};
use super::firewall::{self, FilterRequest, Firewall};
use super::folder::Folder;
use super::programs;
use super::protocol::{Answer, Peer, Request};
use super::serve::Options;
use super::undo::{self, FaultList, Undo, UndoError, UndoExecutor, Undone, undo_all};
use super::units::{self, Units};
use crate::local::handle::SupervisorSocket;
use crate::local::journal::{Journal, VARIABLE};
use crate::local::links::{DirectedLink, LinkBackend, Links};
use crate::local::{Exits, Packets, Spawn, disk, packets};
use crate::machines::{DataFolder, LocalMachines, Machines, NodeAction, NodeCondition, NodeEffect};
use elenchus_core::fault::{CutMode, FaultId, Link};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The time limit for each step when everything is undone.
const UNDO_LIMIT: Duration = Duration::from_secs(8);

/// Executes requests, and keeps what is needed to undo them.
pub(super) struct RequestHandler {
    folder: Folder,
    nodes: Vec<NodeId>,
    /// The instances that were started, which are killed at the end.
    started: RefCell<BTreeSet<NodeId>>,
    filter: FilterRequest,
    journal: Arc<Journal>,
    faults: Rc<RefCell<FaultList>>,
    /// Nodes that are systemd units.
    units: Units,
    clock: Option<HostClock>,
    /// The connection to the supervisor, until the peers are known.
    supervisor: RefCell<Option<SupervisorSocket>>,
    trial: RefCell<Option<Rc<Trial>>>,
    /// The addresses of controllers, which are never cut off.
    controllers: RefCell<BTreeSet<IpAddr>>,
    active_faults: RefCell<BTreeSet<ActiveFault>>,
}

/// The nodes of this host, once the list of all nodes is known.
struct Trial {
    peers: Vec<Peer>,
    machines: LocalMachines,
}

/// A fault that lasts until it is healed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ActiveFault {
    Cut(FaultId),
    Node(NodeId, NodeCondition),
}

impl RequestHandler {
    /// A handler that has not changed anything yet.
    pub fn new(
        folder: Folder,
        options: &Options,
        journal: Arc<Journal>,
        faults: FaultList,
        clock: Option<HostClock>,
        supervisor: SupervisorSocket,
    ) -> RequestHandler {
        let faults = Rc::new(RefCell::new(faults));
        RequestHandler {
            folder,
            nodes: options.nodes.clone(),
            started: RefCell::default(),
            filter: options.filter,
            units: Units::new(journal.token(), faults.clone()),
            journal,
            faults,
            clock,
            supervisor: RefCell::new(Some(supervisor)),
            trial: RefCell::default(),
            controllers: RefCell::default(),
            active_faults: RefCell::default(),
        }
    }

    /// Adds the address of a controller, whose connection must never be cut.
    pub(crate) fn protect(&self, controller: IpAddr) {
        self.controllers.borrow_mut().insert(controller);
    }

    /// The host's clock, if the agent may set it.
    pub fn clock(&self) -> Option<&HostClock> {
        self.clock.as_ref()
    }

    fn trial(&self) -> Result<Rc<Trial>, String> {
        self.trial.borrow().clone().ok_or_else(|| "the agent has not received the list of nodes yet".into())
    }

    /// The name of the agent's tables or chains.
    fn filter_name(&self) -> String {
        format!("elenchus-{}", &self.journal.token()[..8])
    }

    /// Stores the list of all nodes. Returns the exits of those on this host, at the first call.
    pub(crate) fn set_peers(&self, peers: &[Peer]) -> Result<Option<Exits>, String> {
        if let Some(trial) = &*self.trial.borrow() {
            let is_same = trial.peers == peers;
            return if is_same { Ok(None) } else { Err("the trial's list of nodes has changed".into()) };
        }
        if let Some(unknown) = self.nodes.iter().find(|node| peers.iter().all(|p| p.node != **node)) {
            return Err(format!("this agent runs {unknown}, which is not a node of the trial"));
        }
        let name = self.filter_name();
        let here = |peer: &Peer| self.nodes.contains(&peer.node);
        let backend: Box<dyn LinkBackend> =
            match Firewall::set_up(&name, self.filter, peers, here, &mut self.faults.borrow_mut()) {
                Ok(firewall) => Box::new(firewall),
                // A trial without partitions does not need the right to change the filter.
                Err(why) => Box::new(NoFirewall(why)),
            };
        let names: Vec<NodeId> = peers.iter().map(|peer| peer.node.clone()).collect();
        let supervisor = self
            .supervisor
            .borrow_mut()
            .take()
            .ok_or("an earlier attempt to set up the nodes failed; restart the agent")?;
        let packets = self.set_up_packets(&name, peers)?;
        let token = self.journal.token().into();
        let machines = LocalMachines::new(supervisor, Links::new(&names, backend), packets, token)
            .map_err(|error| error.to_string())?;
        let exits = machines.exits().map(|exits| self.units.merge_exits(exits));
        *self.trial.borrow_mut() = Some(Rc::new(Trial { peers: peers.to_vec(), machines }));
        Ok(exits)
    }

    /// Packet faults for the nodes of this host; they work for IPv4 only. Their rules are in tables of the
    /// same name as those that cut links. Where the kernel has no packet queue, packets are redirected
    /// through an interface named after these tables.
    fn set_up_packets(&self, name: &str, peers: &[Peer]) -> Result<Packets, String> {
        // Without the permission nothing can be made or removed, so nothing is listed.
        if firewall::check_permission().is_ok() {
            let device = Undo::Device { name: packets::device_name(name).into() };
            for undo in [device, Undo::Tables { name: name.into() }] {
                self.faults.borrow_mut().begin(undo)?;
            }
        }
        let v4 = |address: &IpAddr| match address {
            IpAddr::V4(address) => Some(*address),
            IpAddr::V6(_) => None,
        };
        let places = peers.iter().flat_map(|peer| {
            peer.addresses.iter().filter_map(v4).map(|address| (peer.node.clone(), address))
        });
        Packets::on_host(name, queue_number(self.journal.token()), places, Peer::all_login_ports(peers))
            .map_err(|error| format!("packets: {error}"))
    }

    /// Executes a request.
    pub async fn execute(&self, request: Request) -> Result<Answer, String> {
        if let Request::Run(step) = &request {
            return programs::run_step(step, (VARIABLE, self.journal.token())).await.map(Answer::Ran);
        }
        let trial = self.trial()?;
        self.execute_on_node(&trial, request).await
    }

    /// Executes a request that concerns a node.
    async fn execute_on_node(&self, trial: &Trial, request: Request) -> Result<Answer, String> {
        let machines = &trial.machines;
        match request {
            Request::Start { node, spawn } => {
                let spawn = self.with_local_output(self.own_node(&node)?, *spawn);
                self.started.borrow_mut().insert(node.clone());
                self.runner_of(machines, &node).start(&node, &spawn).await.map_err(text).map(done)
            }
            Request::Act { node, action, now_ns } => {
                self.own_node(&node)?;
                if matches!(action, NodeAction::PacketFault(Some(_))) {
                    self.check_links(&trial.peers, &links_to(&node, &trial.peers))?;
                }
                let (condition, ends, is_reset) =
                    (action.condition(), action.ends_processes(), action.is_reset());
                let act = self.act(machines, &node, action, now_ns);
                let effect = match condition {
                    Some(condition) => {
                        let what = ActiveFault::Node(node.clone(), condition);
                        self.change_fault(what, !is_reset, act).await?
                    }
                    None => act.await?,
                };
                if ends {
                    self.mark_healed(&ActiveFault::Node(node, NodeCondition::Paused));
                }
                Ok(Answer::NodeEffect(effect))
            }
            Request::Cut { id, links, mode } => {
                self.check_links(&trial.peers, &links)?;
                self.mark_active(ActiveFault::Cut(id));
                let cut = match mode {
                    CutMode::Drop => machines.cut(id, &links),
                    CutMode::Reset => machines.reset(id, &links),
                };
                cut.await.map_err(text).map(done)
            }
            Request::Mend { id } => {
                let held_back = machines.mend(id).await.map_err(text)?;
                self.mark_healed(&ActiveFault::Cut(id));
                Ok(Answer::Affected(held_back.count))
            }
            Request::Store { node, data } => {
                self.store(machines, self.own_node(&node)?, data).map(|()| Answer::Done {})
            }
            Request::Adopt { node, unit } => {
                self.units.adopt(self.own_node(&node)?, &unit).await.map(|ran| Answer::Adopted { ran })
            }
            Request::Journal { node } => {
                let log = self.output(self.own_node(&node)?);
                self.units.keep_journal(&node, &log).await.map(|()| Answer::Done {})
            }
            Request::Close(closed) => {
                let name = format!("{}-ports", self.filter_name());
                firewall::close_ports(&name, self.filter, &closed, &mut self.faults.borrow_mut()).map(done)
            }
            Request::Settle {} => machines.settle().await.map_err(text).map(done),
            other => Err(format!("{other:?} is not a request for a node")),
        }
    }

    /// Acts on a node of this host.
    async fn act(
        &self,
        machines: &LocalMachines,
        node: &NodeId,
        action: NodeAction,
        now_ns: i64,
    ) -> Result<NodeEffect, String> {
        match (&self.clock, &action) {
            (Some(clock), NodeAction::ClockFault(fault)) => {
                clock.set_fault(node, *fault, now_ns, &self.faults).await.map(NodeEffect::ClockOffset)
            }
            (Some(clock), NodeAction::ReadClock) => clock.offset_of(node).map(NodeEffect::ClockOffset),
            // Packets are affected for the host, also if the node is a unit.
            (_, NodeAction::PacketFault(_)) => machines.act(node, action).await.map_err(text),
            _ => self.runner_of(machines, node).act(node, action).await.map_err(text),
        }
    }

    /// Checks that a node or an instance belongs to this host.
    fn own_node<'a>(&self, node: &'a NodeId) -> Result<&'a NodeId, String> {
        // The role becomes part of the path of its output.
        if node.role().is_some_and(|role| role.is_empty() || role.starts_with('.') || role.contains('/')) {
            return Err(format!("{node}: the role is not a valid directory name"));
        }
        if self.nodes.contains(&node.node()) {
            Ok(node)
        } else {
            Err(format!("{node} does not run on this host"))
        }
    }

    /// What starts and breaks the node: systemd or the supervisor.
    fn runner_of<'a>(&'a self, machines: &'a LocalMachines, node: &NodeId) -> &'a dyn Machines {
        if self.units.has(node) { &self.units } else { machines }
    }

    /// Prepares the node's data directory for disk faults and file damage. A mount is listed before it is
    /// made.
    fn store(&self, machines: &LocalMachines, node: &NodeId, data: DataFolder) -> Result<(), String> {
        if machines.disks().has(node) {
            return Ok(());
        }
        if self.units.has(node) {
            return Err(format!("{node} is a systemd unit, and the agent does not know its data directory"));
        }
        fs::create_dir_all(&data.path).map_err(with_path(&data.path))?;
        let path = data.path.canonicalize().map_err(with_path(&data.path))?;
        let data = DataFolder { path, ..data };
        let mut faults = self.faults.borrow_mut();

        let entry = match data.ails {
            true => {
                let mounts =
                    undo::mount_namespace().map_err(|error| format!("/proc/self/ns/mnt: {error}"))?;
                Some(faults.begin(Undo::Mount { point: data.path.clone(), mounts })?)
            }
            false => None,
        };
        let added = machines.disks().add(node, &data).map_err(|error| error.to_string());
        if let (Err(_), Some(entry)) = (&added, entry) {
            faults.end(entry)?;
        }
        added
    }

    /// Redirects the output into the agent's directory: the paths in the request are the controller's.
    fn with_local_output(&self, node: &NodeId, spawn: Spawn) -> Spawn {
        let log = self.output(node);
        Spawn { stdout: log.clone(), stderr: log, ..spawn }
    }

    /// The file for the node's output.
    fn output(&self, node: &NodeId) -> PathBuf {
        self.folder.path().join("logs").join(node.as_str()).join("output.log")
    }

    /// Checks that the packets on these links may be affected.
    fn check_links(&self, peers: &[Peer], links: &[Link]) -> Result<(), String> {
        let addresses: BTreeMap<&NodeId, &[IpAddr]> =
            peers.iter().map(|peer| (&peer.node, &peer.addresses[..])).collect();
        let spares_logins = !Peer::all_login_ports(peers).is_empty();
        for Link { from, to } in links {
            self.own_node(to)?;
            let sources = *addresses.get(from).ok_or_else(|| format!("the trial has no node {from}"))?;
            let own = addresses.get(to).copied().unwrap_or_default();
            for source in sources {
                let why = if self.controllers.borrow().contains(source) && !spares_logins {
                    "the controller connects from that address"
                } else if source.is_loopback() || own.contains(source) {
                    "this is the host itself"
                } else {
                    continue;
                };
                return Err(format!("cannot apply faults to packets from {from} ({source}) to {to}: {why}"));
            }
            if sources.is_empty() {
                return Err(format!("{from} has no known address"));
            }
        }
        Ok(())
    }

    // ---- active faults --------------------------------------------------------------------------------

    fn mark_active(&self, what: ActiveFault) {
        self.active_faults.borrow_mut().insert(what);
    }

    fn mark_healed(&self, what: &ActiveFault) {
        self.active_faults.borrow_mut().remove(what);
    }

    /// Runs `act`, which begins a fault or heals it. A fault is registered before it begins and removed after
    /// it is healed.
    async fn change_fault<T>(
        &self,
        what: ActiveFault,
        begins: bool,
        act: impl Future<Output = Result<T, String>>,
    ) -> Result<T, String> {
        let is_new = begins && self.active_faults.borrow_mut().insert(what.clone());
        let result = act.await;
        match &result {
            Ok(_) if !begins => self.mark_healed(&what),
            // A fault that is not possible on this host has left nothing behind.
            Err(why) if is_new && self.undo_failed(&what, why).await => self.mark_healed(&what),
            _ => {}
        }
        result
    }

    /// Heals a fault that failed to begin. Returns whether nothing of it is left: either it is undone, or
    /// healing fails for the same reason as the fault did.
    async fn undo_failed(&self, what: &ActiveFault, why: &str) -> bool {
        match self.trial() {
            Ok(trial) => self.heal_fault(&trial.machines, what).await.map_or_else(|e| e == why, |()| true),
            Err(_) => true,
        }
    }

    /// Heals all faults and kills the nodes. Returns a report, a line each.
    pub(crate) async fn undo_everything(&self) -> Vec<String> {
        let mut report = vec![];
        let trial = self.trial.borrow().clone();
        if let Some(trial) = trial {
            let active_faults: Vec<ActiveFault> = self.active_faults.borrow().iter().cloned().collect();
            for what in active_faults {
                let undone = tokio::time::timeout(UNDO_LIMIT, self.heal_fault(&trial.machines, &what)).await;
                report.push(match undone {
                    Ok(Ok(())) => format!("undone: {what:?}"),
                    Ok(Err(why)) => format!("not undone: {what:?}: {why}"),
                    Err(_) => format!("not undone within {UNDO_LIMIT:?}: {what:?}"),
                });
            }
            // Units are restored below, by the list.
            let started = self.started.borrow().clone();
            for node in started.iter().filter(|node| !self.units.has(node)) {
                let killed =
                    tokio::time::timeout(UNDO_LIMIT, trial.machines.act(node, NodeAction::Kill)).await;
                report.push(match killed {
                    Ok(Ok(_)) => format!("ended: {node}"),
                    Ok(Err(why)) => format!("{node}: {}", why.0),
                    Err(_) => format!("{node} was not killed within {UNDO_LIMIT:?}"),
                });
            }
        }
        report.extend(heal(&self.folder));
        report
    }

    async fn heal_fault(&self, machines: &LocalMachines, what: &ActiveFault) -> Result<(), String> {
        match what {
            ActiveFault::Cut(id) => machines.mend(*id).await.map(drop).map_err(text),
            ActiveFault::Node(node, condition) => {
                self.act(machines, node, condition.reset(), 0).await.map(drop)
            }
        }
    }
}

/// The number of the packet queue. Other programs on the host are likely to use small numbers.
fn queue_number(token: &str) -> u16 {
    u16::from_str_radix(&token[..4], 16).unwrap_or_default() | 0x8000
}

/// All links that end at this node.
fn links_to(node: &NodeId, peers: &[Peer]) -> Vec<Link> {
    let others = peers.iter().map(|peer| &peer.node).filter(|other| *other != node);
    others.map(|other| Link { from: other.clone(), to: node.clone() }).collect()
}

fn text(cause: Cause) -> String {
    cause.0.into_owned()
}

fn done((): ()) -> Answer {
    Answer::Done {}
}

// ---- healing ------------------------------------------------------------------------------------------

/// Undoes changes to this machine.
struct HostUndo;

impl UndoExecutor for HostUndo {
    fn undo(&mut self, undo: &Undo) -> Result<(), String> {
        match undo {
            Undo::Tables { name } => firewall::remove_tables(name),
            Undo::Chains { name } => firewall::remove_chains(name),
            Undo::Device { name } => {
                packets::remove_device(name).map_err(|error| format!("interface {name}: {error}"))
            }
            Undo::Mount { point, mounts } => unmount(point, mounts),
            Undo::Unit(taken) => taken.restore(),
            Undo::UnitClock { unit } => units::kill_all(unit),
            Undo::Clock { epoch_ns, services } => {
                clock::undo(&clock::KernelClocks, &clock::Systemd, *epoch_ns, services)
            }
        }
    }
}

/// Unmounts a disk of the trial, unless it was mounted in another mount namespace.
fn unmount(point: &Path, there: &str) -> Result<(), String> {
    let here = undo::mount_namespace().map_err(|error| format!("/proc/self/ns/mnt: {error}"))?;
    if here != there {
        return Err(format!(
            "{} was mounted in the mount namespace {there}, and this process is in {here}: run `heal` there",
            point.display()
        ));
    }
    disk::unmount(point).map_err(with_path(point))
}

/// Undoes the open changes in the directory's list. Returns a report, a line each.
pub(super) fn heal(folder: &Folder) -> Vec<String> {
    match try_heal(folder) {
        Ok(undone) => undone
            .into_iter()
            .map(|(undo, result)| match result {
                Ok(()) => format!("undone: {undo:?}"),
                Err(why) => format!("not undone: {undo:?}: {why}"),
            })
            .collect(),
        Err(error) => vec![format!("not undone: {error}")],
    }
}

/// As [`heal`], with the result of each change.
pub(super) fn try_heal(folder: &Folder) -> Result<Undone, UndoError> {
    undo_all(&folder.faults(), &mut HostUndo)
}

/// Stands in for a [`Firewall`] that could not be set up, for this reason.
struct NoFirewall(String);

impl LinkBackend for NoFirewall {
    fn cut(&mut self, links: &[DirectedLink]) -> io::Result<()> {
        if links.is_empty() { Ok(()) } else { Err(io::Error::other(self.0.clone())) }
    }

    fn reset(&mut self, links: &[DirectedLink]) -> io::Result<()> {
        self.cut(links)
    }

    fn mend(&mut self, _roads: &[DirectedLink]) -> io::Result<()> {
        Ok(())
    }

    fn held_back(&mut self, links: &[DirectedLink]) -> io::Result<Vec<u64>> {
        Ok(vec![0; links.len()])
    }
}

pub(super) fn with_path(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}
