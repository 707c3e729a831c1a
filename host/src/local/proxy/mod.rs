//! Cuts links where namespaces are refused: each directed link leads through a proxy that can stall it.
//!
//! All nodes listen on the loopback. Each node dials a port of the proxy to reach another one, so that the
//! proxy knows both. A connection consists of two directed links, whichever end opened it: bytes from `i` to
//! `j` pass the gate of that link, answers pass the gate of the other one. A stalled gate refuses nothing:
//! connections stay open, and sent bytes wait with their sender (the proxy stops reading, so it buffers
//! nothing), as do ends of streams; a new connection waits until both its links are open, as a handshake
//! does. When the gate opens, all of them continue. A gate in reset mode ends the connections that lead
//! through it, and new ones. Everything that waited or was ended is counted, as the proof that the cut had an
//! effect.
//!
//! The streams to a node can also be delayed or limited to a rate (`StreamFaults`): then a gate passes
//! pieces of the streams as if each was a packet. Streams have no loss, duplicates or reordering.
//!
//! Unlike in a real network, bytes that the kernel has already accepted for the receiver still arrive, and
//! the dialler is connected at once, before the node has accepted.

mod stream_fault;

pub(crate) use stream_fault::StreamFaults;
pub use stream_fault::is_supported;

use super::addresses::Addresses;
use super::links::{DirectedLink, LinkBackend};
use elenchus_core::process::NodeId;
use elenchus_core::random::Seed;
use elenchus_core::sorting::CollectMap;
use nix::sys::socket::{Shutdown, setsockopt, shutdown, sockopt};
use std::collections::BTreeMap;
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};
use stream_fault::{DelayQueue, PIECE_BYTES, StreamFault};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, watch};

/// The ports of a trial, bound but not yet served.
#[derive(Debug)]
pub struct Ports {
    nodes: Vec<NodeId>,
    listen: Vec<SocketAddr>,
    listeners: Vec<(DirectedLink, TcpListener)>,
    /// Reserve the ports of the nodes while a node is down, so that no other trial chooses them. They are UDP
    /// sockets, which do not prevent the node from listening.
    reservations: Vec<UdpSocket>,
}

impl Ports {
    /// Reserves a port for each node, consecutive ones from `base` if it is given, and binds one for each
    /// directed link.
    pub fn take(nodes: &[NodeId], base: Option<u16>) -> io::Result<Ports> {
        let mut ports =
            Ports { nodes: nodes.to_vec(), listen: vec![], listeners: vec![], reservations: vec![] };
        let mut rng = Seed(RandomState::new().hash_one("ports")).rng();
        let ephemeral = u64::from(first_ephemeral_port());
        let mut next =
            || SocketAddr::from((Ipv4Addr::LOCALHOST, rng.between(PORT_MIN, ephemeral - 1) as u16));
        for i in 0..nodes.len() as u16 {
            let (address, reservation) = match base {
                Some(base) => {
                    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, base.saturating_add(i)));
                    (address, reserve_port(address)?)
                }
                None => reserve(&mut next)?,
            };
            ports.listen.push(address);
            ports.reservations.push(reservation);
        }
        for from in 0..nodes.len() {
            for to in (0..nodes.len()).filter(|to| *to != from) {
                let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
                ports.listeners.push((DirectedLink { from, to }, listener));
            }
        }
        Ok(ports)
    }

    /// The addresses of the nodes and the proxy.
    pub fn addresses(&self) -> io::Result<Addresses> {
        let mut addresses = Addresses::direct(self.nodes.iter().cloned().zip(self.listen.iter().copied()));
        for (DirectedLink { from, to }, listener) in &self.listeners {
            addresses.set_proxy(self.nodes[*from].clone(), self.nodes[*to].clone(), listener.local_addr()?);
        }
        Ok(addresses)
    }

    /// Serves all links, in a thread of its own, until the process ends.
    pub fn serve(self) -> io::Result<Proxy> {
        let gate = |(link, _): &(DirectedLink, TcpListener)| (*link, Arc::new(Gate::default()));
        let gates: BTreeMap<DirectedLink, Arc<Gate>> = self.listeners.iter().map(gate).collect_map();
        let proxy = Proxy { gates: gates.clone(), _reservations: self.reservations };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut listeners = vec![];
        for (link, listener) in self.listeners {
            listener.set_nonblocking(true)?;
            let outgoing = gates[&link].clone();
            let incoming = gates[&DirectedLink { from: link.to, to: link.from }].clone();
            listeners.push((listener, self.listen[link.to], outgoing, incoming));
        }
        let serve = async move {
            for (listener, target, outgoing, incoming) in listeners {
                tokio::spawn(accept_all(listener, target, outgoing, incoming));
            }
            std::future::pending::<()>().await
        };
        thread::Builder::new().name("proxy".into()).spawn(move || runtime.block_on(serve))?;
        Ok(proxy)
    }
}

/// Lower ports belong to well-known services.
const PORT_MIN: u64 = 15_000;

/// The first ephemeral port. An outgoing connection could take the port of a node that is down, so nodes get
/// lower ones.
fn first_ephemeral_port() -> u16 {
    let range = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let first = range.split_whitespace().next().and_then(|first| first.parse().ok());
    first.filter(|port| *port > 20_000).unwrap_or(32_768)
}

/// A free port, and the socket that reserves it.
fn reserve(next: &mut impl FnMut() -> SocketAddr) -> io::Result<(SocketAddr, UdpSocket)> {
    let mut refused = io::Error::from(io::ErrorKind::AddrInUse);
    for _ in 0..1000 {
        let address = next();
        match reserve_port(address) {
            Ok(reservation) => return Ok((address, reservation)),
            Err(error) => refused = error,
        }
    }
    Err(refused)
}

/// Reserves this port, if it is free.
fn reserve_port(address: SocketAddr) -> io::Result<UdpSocket> {
    UdpSocket::bind(address).and_then(|udp| TcpListener::bind(address).map(|_| udp))
}

/// The links of a trial, each with a gate.
#[derive(Debug)]
pub struct Proxy {
    gates: BTreeMap<DirectedLink, Arc<Gate>>,
    _reservations: Vec<UdpSocket>,
}

impl Proxy {
    /// Faults of the same links: delay and a limited rate.
    pub(crate) fn stream_faults(&self, nodes: &[NodeId]) -> StreamFaults {
        StreamFaults::new(nodes, self.gates.clone())
    }

    fn gates<'a>(&'a self, links: &'a [DirectedLink]) -> impl Iterator<Item = &'a Gate> {
        links.iter().map(|link| &*self.gates[link])
    }
}

impl LinkBackend for Proxy {
    fn cut(&mut self, links: &[DirectedLink]) -> io::Result<()> {
        self.gates(links).for_each(|gate| gate.close(State::Stalled));
        Ok(())
    }

    fn reset(&mut self, links: &[DirectedLink]) -> io::Result<()> {
        self.gates(links).for_each(|gate| gate.close(State::Reset));
        Ok(())
    }

    fn mend(&mut self, links: &[DirectedLink]) -> io::Result<()> {
        self.gates(links).for_each(Gate::open);
        Ok(())
    }

    fn held_back(&mut self, links: &[DirectedLink]) -> io::Result<Vec<u64>> {
        Ok(self.gates(links).map(|gate| gate.held_back.load(Relaxed)).collect())
    }
}

/// Controls what passes a directed link.
#[derive(Debug)]
struct Gate {
    state: watch::Sender<State>,
    /// How many reads, ends of streams and connections found the gate closed since it was last open.
    held_back: AtomicU64,
    /// The stream fault, if there is one; the same for all links to a node.
    fault: watch::Sender<SharedFault>,
}

type SharedFault = Option<Arc<Mutex<StreamFault>>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Open,
    /// New traffic waits.
    Stalled,
    /// New traffic resets its connection.
    Reset,
}

impl Default for Gate {
    fn default() -> Gate {
        let fault = watch::Sender::new(None);
        Gate { state: watch::Sender::new(State::Open), held_back: AtomicU64::new(0), fault }
    }
}

impl Gate {
    /// Closes the gate and resets its counter.
    fn close(&self, state: State) {
        self.held_back.store(0, Relaxed);
        self.state.send_replace(state);
    }

    fn open(&self) {
        self.state.send_replace(State::Open);
    }

    /// Waits until the gate is open; it may be closed again when this returns. An error if it is in reset
    /// mode.
    async fn wait_open(&self) -> io::Result<()> {
        let mut state = self.state.subscribe();
        if *state.borrow_and_update() == State::Open {
            return Ok(());
        }
        self.held_back.fetch_add(1, Relaxed);
        // `self` owns the sender, so this ends only when the gate changes.
        match state.wait_for(|state| *state != State::Stalled).await.map(|state| *state) {
            Ok(State::Reset) => Err(io::ErrorKind::ConnectionReset.into()),
            _ => Ok(()),
        }
    }

    /// Waits until the gate is in reset mode.
    async fn wait_reset(&self) {
        // `self` owns the sender, so this ends only when the gate changes.
        let _ = self.state.subscribe().wait_for(|state| *state == State::Reset).await;
    }

    /// Runs `act` if the gate is open. The gate cannot be closed meanwhile: once `close` has returned,
    /// nothing passes.
    fn if_open<T>(&self, act: impl FnOnce() -> T) -> Option<T> {
        let state = self.state.borrow();
        (*state == State::Open).then(act)
    }
}

/// How many new connections may wait at one link; further ones wait in the kernel.
const WAITING_MAX: usize = 16;

async fn accept_all(listener: TcpListener, target: SocketAddr, outgoing: Arc<Gate>, incoming: Arc<Gate>) {
    let listener =
        tokio::net::TcpListener::from_std(listener).expect("a listener of this runtime's own thread");
    let permits = Arc::new(Semaphore::new(WAITING_MAX));
    loop {
        let permit = permits.clone().acquire_owned().await.expect("never closed");
        let Ok((client, _)) = listener.accept().await else {
            // Most likely no descriptor is free; that will change soon.
            tokio::time::sleep(Duration::from_millis(10)).await;
            continue;
        };
        let (outgoing, incoming) = (outgoing.clone(), incoming.clone());
        tokio::spawn(async move {
            while outgoing.if_open(|| ()).is_none() || incoming.if_open(|| ()).is_none() {
                if outgoing.wait_open().await.is_err() || incoming.wait_open().await.is_err() {
                    return reset(&client);
                }
            }
            let node = TcpStream::connect(target).await;
            drop(permit);
            // If the node does not listen, the connection of the dialler ends as it is dropped.
            if let Ok(node) = node {
                forward(client, node, outgoing, incoming);
            }
        });
    }
}

/// Forwards the bytes of a connection both ways.
fn forward(client: TcpStream, node: TcpStream, outgoing: Arc<Gate>, incoming: Arc<Gate>) {
    let _ = (client.set_nodelay(true), node.set_nodelay(true));
    let (client, node) = (Arc::new(client), Arc::new(node));
    for (source, sink, gate) in [(&client, &node, outgoing), (&node, &client, incoming)] {
        let (source, sink) = (source.clone(), sink.clone());
        tokio::spawn(async move {
            if forward_one_way(&source, &sink, &gate).await.is_err() {
                if gate.wait_open().await.is_err() {
                    reset(&source);
                    reset(&sink);
                }
                close_both(&source);
                close_both(&sink);
            }
        });
    }
}

/// Forwards bytes one way until their source ends, and then ends the other stream.
async fn forward_one_way(source: &TcpStream, sink: &TcpStream, gate: &Gate) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 14];
    let mut fault = gate.fault.subscribe();
    let (mut delayed, mut has_ended) = (DelayQueue::default(), false);
    loop {
        let now = Instant::now();
        let next_read = fault.borrow().as_ref().map_or(now, |fault| lock(fault).next_read(now));
        let may_read = !has_ended && delayed.has_room() && next_read <= now;
        tokio::select! {
            // Idle connections are ended, too.
            () = gate.wait_reset() => {
                gate.wait_open().await?;
                continue;
            }
            // The sender of `fault` lives as long as this task. Delayed pieces are sent at once.
            _ = fault.changed() => {
                delayed.release_all(Instant::now());
                continue;
            }
            () = at(delayed.due()), if !delayed.is_empty() => {
                send(&delayed.pop(), sink, gate).await?;
                if has_ended && delayed.is_empty() {
                    return end_stream(sink, gate).await;
                }
                continue;
            }
            () = at(Some(next_read)), if !has_ended && next_read > now => continue,
            readable = source.readable(), if may_read => readable?,
        }
        gate.wait_open().await?;
        let fault = take_current(&mut fault, &mut delayed);
        let most = if fault.is_some() { PIECE_BYTES } else { buffer.len() };
        let length = match source.try_read(&mut buffer[..most]) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
            result => result?,
        };
        match (length, fault) {
            (0, _) if delayed.is_empty() => return end_stream(sink, gate).await,
            (0, _) => has_ended = true,
            (_, None) if delayed.is_empty() => send(&buffer[..length], sink, gate).await?,
            (_, fault) => {
                let now = Instant::now();
                let due = fault.map_or(now, |fault| lock(&fault).due(now, length));
                delayed.push(due, &buffer[..length]);
            }
        }
    }
}

/// The fault for the next piece. A change takes effect now: if it were noticed later, it would also release that piece.
fn take_current(fault: &mut watch::Receiver<SharedFault>, delayed: &mut DelayQueue) -> SharedFault {
    let current = fault.borrow_and_update();
    if current.has_changed() {
        delayed.release_all(Instant::now());
    }
    current.clone()
}

/// Waits until this moment, or forever.
async fn at(moment: Option<Instant>) {
    match moment {
        Some(moment) => tokio::time::sleep_until(moment.into()).await,
        None => std::future::pending().await,
    }
}

fn lock(fault: &Mutex<StreamFault>) -> std::sync::MutexGuard<'_, StreamFault> {
    fault.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sends these bytes as soon as the gate is open.
async fn send(mut rest: &[u8], sink: &TcpStream, gate: &Gate) -> io::Result<()> {
    while !rest.is_empty() {
        sink.writable().await?;
        match gate.if_open(|| sink.try_write(rest)) {
            None => gate.wait_open().await?,
            Some(Ok(sent)) => rest = &rest[sent..],
            Some(Err(error)) if error.kind() == io::ErrorKind::WouldBlock => {}
            Some(Err(error)) => return Err(error),
        }
    }
    Ok(())
}

/// Ends the stream to the sink.
async fn end_stream(sink: &TcpStream, gate: &Gate) -> io::Result<()> {
    loop {
        match gate.if_open(|| shutdown(fd(sink), Shutdown::Write)) {
            None => gate.wait_open().await?,
            Some(_) => return Ok(()),
        }
    }
}

/// Makes the connection end with a reset when it is dropped.
fn reset(stream: &TcpStream) {
    let at_once = libc::linger { l_onoff: 1, l_linger: 0 };
    // Fails only if it has ended already.
    let _ = setsockopt(stream, sockopt::Linger, &at_once);
}

fn close_both(stream: &TcpStream) {
    // Fails only if it has ended already.
    let _ = shutdown(fd(stream), Shutdown::Both);
}

fn fd(stream: &TcpStream) -> i32 {
    stream.as_raw_fd()
}

#[cfg(test)]
mod tests;
