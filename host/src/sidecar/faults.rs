//! The network, clock and thread faults in force in a cluster of containers, which their sidecars enforce.
//!
//! A container gets a new network namespace at each start, and runs before its sidecar has restored the rules there.
//! Meanwhile its peers hold both directions of each cut link, and none of them starts at the same time. For that to
//! work every start must pass through [`Faults::start`].

use super::client::{Client, Transport};
use super::{Block, Effect, Request};
use crate::local::StopRequest;
use crate::machines::{NodeAction, NodeEffect};
use crate::redirect::Redirects;
use elenchus_core::cluster::HeldBack;
use elenchus_core::fault::{FaultId, Link, PacketFault};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::threads::{self, Holds};
use futures_util::future::join_all;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;
use tokio::sync::Mutex;

pub(crate) struct Faults<T: Transport> {
    nodes: Vec<Rc<Node<T>>>,
    cuts: RefCell<BTreeMap<FaultId, Cut>>,
    /// Whether nodes may reach each other through translated addresses, so that senders must hold the cuts too.
    has_services: bool,
}

struct Cut {
    links: Vec<Link>,
    /// `None` once it is being healed.
    block: Option<Block>,
    blocked: u64,
}

pub(crate) struct Node<T: Transport> {
    pub instance: NodeId,
    pub addresses: RefCell<Vec<IpAddr>>,
    /// `None` if the trial has no fault that needs one.
    sidecar: Option<Mutex<Client<T>>>,
    is_starting: Cell<bool>,
    packets: Cell<Option<PacketFault>>,
    affected_packets: Cell<u64>,
    /// Whether its clock was changed and not corrected since, so that it will be changed again after a start.
    has_clock_fault: Cell<bool>,
    /// Its fault `threads`, which each of its processes gets.
    holds: RefCell<Option<Holds>>,
    /// How often that fault has held threads of earlier processes, and where.
    held: RefCell<(u64, String)>,
}

impl<T: Transport> Faults<T> {
    pub fn new() -> Self {
        Faults { nodes: Vec::new(), cuts: RefCell::default(), has_services: false }
    }

    /// The faults of pods.
    pub fn through_services() -> Self {
        Faults { has_services: true, ..Faults::new() }
    }

    pub fn add(&mut self, instance: NodeId, transport: Option<T>) -> Rc<Node<T>> {
        let node = Rc::new(Node {
            instance,
            addresses: RefCell::default(),
            sidecar: transport.map(|transport| Mutex::new(Client { transport, stream: None })),
            is_starting: Cell::default(),
            packets: Cell::default(),
            affected_packets: Cell::default(),
            has_clock_fault: Cell::default(),
            holds: RefCell::default(),
            held: RefCell::default(),
        });
        self.nodes.push(node.clone());
        node
    }

    /// Whether the peers of a node can hold its cut links.
    pub fn may_start(&self, node: &Node<T>) -> bool {
        !self.cut_off(node).any(|peer| peer.is_starting.get())
    }

    /// Awaits `start`, which starts a node and returns its addresses, and restores its faults.
    pub async fn start(
        &self,
        node: &Node<T>,
        start: impl Future<Output = Result<Vec<IpAddr>, Cause>>,
    ) -> Result<(), Cause> {
        let is_cut_off = |other: &Node<T>| self.cut_off(node).any(|peer| peer.is(other));
        node.is_starting.set(true);
        let started = async {
            self.update_all(is_cut_off).await?;
            node.end(async { Ok(()) }).await?;
            self.move_to(node, start.await?).await?;
            // A freeze happens once.
            let holds = node.holds.borrow().clone().filter(|holds| holds.action() == threads::Action::Hold);
            if holds.is_some() {
                node.hold_threads(holds).await?;
            }
            Ok(())
        };
        let started: Result<(), Cause> = started.await;
        node.is_starting.set(false);
        started.and(self.update_all(is_cut_off).await)
    }

    /// Restores the faults of a node that has these addresses now, and tells the others if they are new.
    pub async fn move_to(&self, node: &Node<T>, addresses: Vec<IpAddr>) -> Result<(), Cause> {
        let has_moved = *node.addresses.borrow() != addresses;
        for other in &self.nodes {
            other.addresses.borrow_mut().retain(|address| !addresses.contains(address));
        }
        node.addresses.replace(addresses);
        self.update_all(|other| has_moved || other.is(node)).await
    }

    /// Carries out an action for which the container engine has no request.
    pub async fn act(&self, node: &Node<T>, action: NodeAction) -> Result<NodeEffect, Cause> {
        Ok(match action {
            NodeAction::PacketFault(fault) => {
                node.packets.set(fault);
                self.update(node, fault).await?;
                NodeEffect::Affected(node.affected_packets.take())
            }
            NodeAction::ClockFault(fault) => {
                node.has_clock_fault.set(fault.is_some());
                let effect = node.ask(|| Request::SetClock(fault)).await?;
                if effect.is_none() && fault.is_some() {
                    return Err(format!("{} is not running", node.instance).into());
                }
                NodeEffect::ClockOffset(effect.and_then(|effect| effect.clock_offset))
            }
            NodeAction::ReadClock => {
                NodeEffect::ClockOffset(node.ask(|| Request::ReadClock).await?.and_then(|it| it.clock_offset))
            }
            NodeAction::Threads(holds) => {
                node.holds.replace(holds.clone());
                node.hold_threads(holds).await?;
                let (count, text) = node.held.take();
                NodeEffect::Described(count, text)
            }
            NodeAction::Thaw => {
                node.ask(|| Request::Thaw).await?;
                NodeEffect::Done
            }
            other => return Err(other.impossible()),
        })
    }

    /// Reads the counters of a node that is about to be killed, since they end with it. Failing must not prevent the kill.
    pub async fn save_counters(&self, node: &Node<T>) {
        if node.has_sidecar_running().await {
            let _ = self.update(node, None).await;
            if node.holds.borrow().is_some() {
                let _ = node.hold_threads(None).await;
            }
        }
    }

    /// Adds a cut. No node may be starting, since it would know nothing of it.
    pub async fn cut(&self, id: FaultId, links: Vec<Link>, block: Block) -> Result<(), Cause> {
        // What was blocked so far belongs to the other cuts.
        self.update_all(|_| true).await?;
        self.cuts.borrow_mut().entry(id).or_insert(Cut { links, block: Some(block), blocked: 0 });
        self.update_all(|_| true).await
    }

    /// Heals a cut, and returns how much it has blocked.
    pub async fn heal(&self, id: FaultId) -> Result<HeldBack, Cause> {
        self.cuts.borrow_mut().entry(id).and_modify(|cut| cut.block = None);
        self.update_all(|_| true).await?;
        Ok(HeldBack { count: self.cuts.borrow_mut().remove(&id).map_or(0, |cut| cut.blocked) })
    }

    /// The links that are cut, each with its sender and its receiver.
    fn links(&self) -> Vec<(Block, &Node<T>, &Node<T>)> {
        let cuts = self.cuts.borrow();
        // A node has a container for each of its roles.
        let all = || self.nodes.iter().map(Rc::as_ref);
        let pairs = all().flat_map(|from| all().map(move |to| (from, to)));
        let is_cut = |cut: &Cut, from: &Node<T>, to: &Node<T>| {
            cut.links.iter().any(|link| from.is_named(&link.from) && to.is_named(&link.to))
        };
        let mut links = Vec::new();
        for (from, to) in pairs {
            let blocks = cuts.values().filter(|cut| is_cut(cut, from, to)).filter_map(|cut| cut.block);
            links.extend(blocks.map(|block| (block, from, to)));
        }
        links
    }

    /// The nodes at the other end of a node's cut links.
    fn cut_off(&self, node: &Node<T>) -> impl Iterator<Item = &Node<T>> {
        let links = self.links().into_iter();
        links.filter_map(|(_, from, to)| if to.is(node) { Some(from) } else { from.is(node).then_some(to) })
    }

    /// Sends the faults in force to the sidecars of these nodes.
    pub async fn update_all(&self, is_concerned: impl Fn(&Node<T>) -> bool) -> Result<(), Cause> {
        let nodes = self.nodes.iter().filter(|node| node.sidecar.is_some() && is_concerned(node));
        join_all(nodes.map(|node| self.update(node, node.packets.get()))).await.into_iter().collect()
    }

    /// Puts the cuts and this packet fault in force in a node's namespace, and adds up what they have done there.
    async fn update(&self, node: &Node<T>, packets: Option<PacketFault>) -> Result<(), Cause> {
        let Some(effect) = node.ask(|| self.network_of(node, packets)).await? else { return Ok(()) };
        node.affected_packets.set(node.affected_packets.get() + effect.affected);
        let inbound = effect.blocked.into_iter().map(|blocked| (blocked, true));
        for ((address, count), is_inbound) in inbound.chain(effect.withheld.into_iter().map(|it| (it, false)))
        {
            let peer = self.nodes.iter().find(|other| other.addresses.borrow().contains(&address));
            let ends = peer.map(|peer| if is_inbound { (&**peer, node) } else { (node, &**peer) });
            let link = ends.map(|(from, to)| Link { from: from.instance.node(), to: to.instance.node() });
            for cut in self.cuts.borrow_mut().values_mut() {
                cut.blocked +=
                    if link.as_ref().is_some_and(|link| cut.links.contains(link)) { count } else { 0 };
            }
        }
        Ok(())
    }

    fn network_of(&self, node: &Node<T>, packets: Option<PacketFault>) -> Request {
        let mut blocked = BTreeSet::new();
        for (block, from, to) in self.links() {
            if to.is(node) {
                blocked.extend(from.addresses.borrow().iter().map(|address| (block, *address)));
            } else if from.is(node) && to.is_starting.get() {
                blocked.extend(to.addresses.borrow().iter().map(|address| (Block::Outbound, *address)));
            } else if from.is(node) && self.has_services {
                // A connection that is reset in one direction is of no use in the other.
                let block = if block == Block::Drop { Block::Replies } else { block };
                blocked.extend(to.addresses.borrow().iter().map(|address| (block, *address)));
            }
        }
        let peers = self.nodes.iter().filter(|other| !other.is_named(&node.instance));
        let senders = peers.flat_map(|peer| peer.addresses.borrow().clone());
        let senders =
            senders.filter_map(|address| if let IpAddr::V4(v4) = address { Some(v4) } else { None });
        let packets = packets.map(|fault| (fault, senders.collect()));
        Request::Network { own: node.addresses.borrow().clone(), blocked, packets }
    }
}

impl<T: Transport> Node<T> {
    fn is(&self, other: &Self) -> bool {
        self.instance == other.instance
    }

    /// Whether this is the name of its instance, or of its node.
    pub fn is_named(&self, name: &NodeId) -> bool {
        self.instance.node() == name.node()
    }

    /// Whether it has a packet or clock fault. No peer can stand in for those, so it must not run without its sidecar.
    pub(crate) fn needs_sidecar(&self) -> bool {
        self.packets.get().is_some() || self.has_clock_fault.get()
    }

    /// Whether its sidecar has answered since its last start, if it has one.
    pub(crate) async fn has_sidecar_running(&self) -> bool {
        let Some(sidecar) = &self.sidecar else { return true };
        sidecar.lock().await.stream.is_some()
    }

    /// Awaits its end, so that no request finds the sidecar gone and the node still running.
    pub async fn end<R>(&self, end: impl Future<Output = Result<R, Cause>>) -> Result<R, Cause> {
        let Some(sidecar) = &self.sidecar else { return end.await };
        let mut sidecar = sidecar.lock().await;
        end.await.inspect(|_| sidecar.stream = None)
    }

    /// Begins to stop its servers. `None`: it is down.
    pub async fn shut_down(&self, request: &StopRequest) -> Result<Option<Effect>, Cause> {
        self.ask(|| Request::ShutDown(request.clone())).await
    }

    /// Leads the connections of its current run elsewhere.
    pub async fn redirect(&self, redirects: &Redirects) -> Result<(), Cause> {
        self.ask(|| Request::Redirect(redirects.clone())).await.map(drop)
    }

    /// Replaces the fault `threads` of its current processes, and adds up what the previous one has done.
    async fn hold_threads(&self, holds: Option<Holds>) -> Result<(), Cause> {
        let effect = self.ask(|| Request::Threads(holds.clone())).await?;
        let (count, text) = effect.unwrap_or_default().held;
        let (earlier_count, earlier_text) = self.held.take();
        let text = if count > 0 || earlier_text.is_empty() { text } else { earlier_text };
        self.held.replace((earlier_count + count, text));
        Ok(())
    }

    async fn ask(&self, request: impl Fn() -> Request) -> Result<Option<Effect>, Cause> {
        self.sidecar
            .as_ref()
            .ok_or("the trial has no sidecars")?
            .lock()
            .await
            .ask(&self.instance, request)
            .await
    }
}
