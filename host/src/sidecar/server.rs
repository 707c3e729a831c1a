//! The sidecar itself: carries out requests in the namespaces that it shares with its node.

use super::target::{self, Stopped};
use super::{Block, Command, Effect, Reply, Request, redirection};
use crate::local::connections::Connections;
use crate::local::filter::{self, Filter};
use crate::local::graceful_stop::GracefulStop;
use crate::local::netlink::socket::Socket;
use crate::local::netlink::{Table, routes};
use crate::local::processes::{FIRST_PID, Identity, Process};
use crate::local::threads::Threads;
use crate::local::vdso::Clocks;
use crate::local::{Packets, packets};
use elenchus_core::fault::PacketFault;
use elenchus_core::process::NodeId;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::net::UnixListener;
use tokio::runtime::Runtime;

/// The name of the table and of the device for packet faults.
const PACKETS: &str = "elenchus";
/// The number of their queue. A program in the container is likely to use small ones.
const QUEUE: u16 = 0xe1e0;

/// Answers the requests on standard input until it is closed.
pub fn serve() -> io::Result<()> {
    let mut sidecar = Sidecar::new(None)?;
    remove_leftovers();
    let answered = sidecar.answer(io::stdin(), io::stdout());
    sidecar.heal();
    answered
}

pub(super) struct Sidecar {
    runtime: Runtime,
    /// The ID of the container whose processes it acts on, in a pod. It then leaves the network alone.
    target: Option<String>,
    /// A table for each way of blocking, for IPv4 (`true`) and IPv6.
    filters: BTreeMap<(Block, bool), Filter>,
    /// The rules in force, each with the count that was last reported.
    blocked: BTreeMap<(Block, IpAddr), u64>,
    packets: Option<((PacketFault, Vec<Ipv4Addr>), Packets)>,
    clocks: Clocks,
    has_clock_fault: bool,
    stopped: Option<Stopped>,
    undo: Vec<Command>,
    threads: Threads,
    shutdown: Option<GracefulStop>,
    /// It exists once the container's connections are redirected.
    redirected: Option<UnixListener>,
}

impl Sidecar {
    pub fn new(target: Option<String>) -> io::Result<Sidecar> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
        Ok(Sidecar {
            runtime,
            target,
            filters: BTreeMap::new(),
            blocked: BTreeMap::new(),
            packets: None,
            clocks: Clocks::default(),
            has_clock_fault: false,
            stopped: None,
            undo: Vec::new(),
            threads: Threads::default(),
            shutdown: None,
            redirected: None,
        })
    }

    /// Answers requests until their stream ends.
    pub fn answer(&mut self, requests: impl Read, mut replies: impl Write) -> io::Result<()> {
        for line in BufReader::new(requests).lines() {
            let request = serde_json::from_str(&line?)?;
            let asks_for_kill = matches!(request, Request::Kill);
            let reply: Reply = self.execute(request).map_err(|error| error.to_string());
            let is_kill = asks_for_kill || reply.as_ref().is_ok_and(|effect| effect.needs_kill);
            replies.write_all(format!("{}\n", serde_json::to_string(&reply)?).as_bytes())?;
            if let Some(stopped) = self.stopped.take_if(|_| is_kill) {
                stopped.kill();
            }
            // This process ends with the container, so the reply has to be out first.
            self.shutdown.iter_mut().for_each(GracefulStop::advance);
        }
        Ok(())
    }

    /// Ends all faults. Nobody is left to hear of an error.
    pub fn heal(mut self) {
        self.stopped = None;
        let _ = self.execute(Request::Threads(None));
        if self.has_clock_fault {
            let _ = self.execute(Request::SetClock(None));
        }
        std::thread::sleep(self.undo.iter().map(|command| command.delay).max().unwrap_or_default());
        if let Ok(leader) = self.leader() {
            self.undo.iter().rev().for_each(|command| drop(target::run_like(leader, command)));
        }
        if self.target.is_none() {
            let _ = self.disturb(None);
            remove_leftovers();
        }
    }

    /// The first process of the container.
    fn leader(&self) -> Result<Identity, &'static str> {
        let leader = match &self.target {
            Some(container) => target::processes(container).first().copied(),
            None => Process::find(FIRST_PID).map(|init| init.identity),
        };
        leader.ok_or("the container has no process")
    }

    fn execute(&mut self, request: Request) -> Result<Effect, Box<dyn Error>> {
        let mut effect = Effect::default();
        match request {
            Request::Network { own, blocked, packets } => {
                let filtered = self.block(&own, &blocked, &mut effect);
                filtered.map_err(|error| format!("packet filter (nftables): {error}"))?;
                effect.affected = self.disturb(packets)?;
            }
            Request::SetClock(fault) => {
                self.has_clock_fault = true;
                // Correcting the clock of a container that has ended is no error.
                if fault.is_some() || self.leader().is_ok() {
                    effect.clock_offset =
                        self.runtime.block_on(self.clocks.skew(&me(), self.leader()?, fault))?;
                }
            }
            Request::ReadClock => {
                if let Ok(leader) = self.leader() {
                    effect.clock_offset = self.runtime.block_on(self.clocks.clock(&me(), leader))?;
                }
            }
            Request::Kill | Request::Pause => {
                let container = self.target.as_ref().ok_or("this sidecar has no target container")?;
                let stopped = self.stopped.take().map_or_else(|| Stopped::new(container), Ok)?;
                effect.processes.clone_from(&self.stopped.insert(stopped).processes);
            }
            Request::Resume => self.stopped = None,
            Request::Undo(commands) => self.undo = commands,
            Request::ShutDown(request) => {
                let shutdown =
                    self.shutdown.take().map_or_else(|| GracefulStop::of_container(&request), Ok)?;
                effect.processes = shutdown.running_servers();
                effect.needs_kill = shutdown.main_has_no_handler();
                self.shutdown = Some(shutdown);
                // In a pod, there is no engine to ask for that kill.
                if let (Some(container), true) = (&self.target, effect.needs_kill) {
                    self.stopped = Some(Stopped::new(container)?);
                }
            }
            Request::Threads(holds) => {
                self.threads.follow(&me(), self.leader().ok());
                effect.held = self.runtime.block_on(self.threads.set(&me(), holds))?;
            }
            Request::Thaw => self.threads.thaw(&me()),
            Request::Redirect(_) if self.redirected.is_some() => {}
            Request::Redirect(redirects) => {
                let installed = redirection::install(&redirects);
                self.redirected = Some(installed.map_err(|error| format!("NAT (nftables): {error}"))?);
            }
        }
        Ok(effect)
    }

    /// Adds the missing rules before it removes the others, so that nothing passes in between.
    fn block(
        &mut self,
        own: &[IpAddr],
        wanted: &BTreeSet<(Block, IpAddr)>,
        effect: &mut Effect,
    ) -> io::Result<()> {
        let before = self.blocked.clone();
        for &(block, peer) in wanted.iter().filter(|rule| !before.contains_key(rule)) {
            match block {
                Block::Reset => self.filter(block, peer)?.reject_from(&[peer])?,
                _ => self.filter(block, peer)?.drop_from(&[peer])?,
            }
            self.blocked.insert((block, peer), 0);
            if block == Block::Outbound {
                drop_waiting_packets(peer)?;
            }
            if let (Block::Reset, Ok(mut connections)) = (block, Connections::open()) {
                effect.blocked.push((peer, connections.end_between(own, &[peer])?));
            }
        }
        for ((block, peer), reported) in before {
            let count = self.filter(block, peer)?.dropped(peer)?;
            match block {
                Block::Drop | Block::Reset => effect.blocked.push((peer, count.saturating_sub(reported))),
                Block::Replies => effect.withheld.push((peer, count.saturating_sub(reported))),
                Block::Outbound => {}
            }
            if wanted.contains(&(block, peer)) {
                self.blocked.insert((block, peer), count);
            } else {
                self.filter(block, peer)?.accept_from(&[peer])?;
                self.blocked.remove(&(block, peer));
            }
        }
        Ok(())
    }

    fn filter(&mut self, block: Block, peer: IpAddr) -> io::Result<&mut Filter> {
        Ok(match self.filters.entry((block, peer.is_ipv4())) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let name = table_name(block);
                let table = if peer.is_ipv4() { Table::v4(&name) } else { Table::v6(&name) };
                entry.insert(Filter::of(match block {
                    Block::Drop | Block::Reset => table,
                    Block::Outbound => table.outbound(),
                    // Dropping a datagram here would fail its `send`, which no partition does.
                    Block::Replies => table.outbound().only_tcp(),
                })?)
            }
        })
    }

    fn disturb(&mut self, wanted: Option<(PacketFault, Vec<Ipv4Addr>)>) -> Result<u64, Box<dyn Error>> {
        if self.packets.as_ref().map(|(current, _)| current) == wanted.as_ref() {
            return Ok(0);
        }
        let mut affected = 0;
        if let Some((_, packets)) = &self.packets {
            affected = packets.disturb(&me(), None)?.count;
            self.packets = None;
            packets::remove_device(packets::device_name(PACKETS))?;
        }
        if let Some((fault, senders)) = wanted {
            let peers = senders.iter().map(|sender| (NodeId::new("peer"), *sender));
            let packets =
                Packets::on_host(PACKETS, QUEUE, peers.chain([(me(), Ipv4Addr::UNSPECIFIED)]), Vec::new())?;
            packets.disturb(&me(), Some(fault))?;
            self.packets = Some(((fault, senders), packets));
        }
        Ok(affected)
    }
}

/// While a peer is down, packets to it wait for its ARP reply. They have passed the filter, and would arrive as soon as
/// it starts.
fn drop_waiting_packets(peer: IpAddr) -> io::Result<()> {
    let mut socket = Socket::route()?;
    // Without a route, nothing was sent.
    let answers = socket.transact(vec![routes::route_to(peer)]).unwrap_or_default();
    let Some(index) = answers.iter().find_map(|route| routes::parse_route(route)) else { return Ok(()) };
    match socket.request(routes::delete_neighbour(index, peer)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        deleted => deleted,
    }
}

fn me() -> NodeId {
    NodeId::new("container")
}

fn table_name(block: Block) -> String {
    format!("elenchus-{block:?}").to_lowercase()
}

/// Removes what a killed sidecar has left in this namespace. A kernel that refuses this refuses the next fault too,
/// which reports it.
pub(super) fn remove_leftovers() {
    for name in [Block::Drop, Block::Reset, Block::Outbound, Block::Replies].map(table_name) {
        let _ = filter::remove(&name);
    }
    let _ = filter::remove(PACKETS);
    let _ = packets::remove_device(packets::device_name(PACKETS));
}
