//! Accepts the connections to one address of a node.
//!
//! A client that cannot connect knows that it sent nothing. A proxy that accepts the connection first takes
//! that knowledge away, and so turns definite failures into indeterminate outcomes. Built-in clients
//! therefore connect to the node before they connect to the proxy ([`Endpoint::dial`]). For all others, the
//! proxy stops listening while the node cannot be reached.

use super::faults::NodeFaults;
use super::relay::{Observers, relay, reset};
use super::tap::{Caller, Tap};
use super::{ConnectionProxy, Dialer};
use crate::tls::{Stream, encrypt};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::local::network::Network;
use native_tls::TlsConnector;
use std::fmt;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

pub(super) const BACKLOG: u32 = 4096;
/// How long the proxy waits for a node to accept a connection.
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// The pause between two attempts to reach a node that is down.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(25);
/// After this time, a connection that a client dialled and never claimed is closed.
const UNCLAIMED_MAX: Duration = Duration::from_secs(1);

/// How connections reach one node: directly, by default.
#[derive(Clone, Default)]
pub(crate) struct Access(Option<(NodeId, Dialer)>);

impl Access {
    pub fn to(node: &NodeId, dialer: &Option<Dialer>) -> Access {
        Access(dialer.clone().map(|dialer| (node.node(), dialer)))
    }

    /// From inside another network.
    pub(super) fn inside(network: &Network, node: &NodeId) -> Access {
        let network = network.clone();
        let dialer: Dialer = Arc::new(move |_, address| {
            let socket = network.tcp_socket();
            Box::pin(async move { socket?.connect(address.parse().map_err(io::Error::other)?).await })
        });
        Access::to(node, &Some(dialer))
    }

    pub async fn connect(&self, address: &str) -> io::Result<TcpStream> {
        match &self.0 {
            Some((node, dialer)) => dialer(node.clone(), address.to_owned()).await,
            None => TcpStream::connect(address).await,
        }
    }

    /// The endpoint of a probe, which no fault affects.
    pub fn endpoint(&self, address: String) -> Endpoint {
        Endpoint { access: Some(self.clone()), ..Endpoint::direct(address) }
    }
}

/// Where a built-in client connects. It keeps the node's own address, for TLS and the `Host` header.
#[derive(Clone)]
pub(crate) struct Endpoint {
    /// The node's `host:port`.
    pub address: String,
    /// How it is reached, unless that must be by the route.
    access: Option<Access>,
    route: Option<Arc<Route>>,
    tls: Option<TlsConnector>,
}

impl Endpoint {
    pub fn direct(address: String) -> Endpoint {
        Endpoint { address, access: Some(Access::default()), route: None, tls: None }
    }

    /// The endpoint of a node, through the proxy if the trial has one.
    pub fn new(node: &NodeId, address: String, proxy: Option<&ConnectionProxy>) -> Result<Endpoint, Cause> {
        let Some(proxy) = proxy else { return Ok(Endpoint::direct(address)) };
        Ok(Endpoint {
            route: Some(proxy.route(node, &address)?),
            access: (!proxy.has_faults).then(|| Access::to(node, &proxy.dialer)),
            ..Endpoint::direct(address)
        })
    }

    /// The same endpoint, for which [`connect`](Self::connect) uses TLS if there is a connector.
    pub(crate) fn with_tls(self, tls: Option<TlsConnector>) -> Endpoint {
        Endpoint { tls, ..self }
    }

    /// Opens a stream to the node. After an error, no request has been sent.
    pub async fn connect(&self) -> io::Result<Stream> {
        let stream = match &self.access {
            Some(access) => access.connect(&self.address).await?,
            None => TcpStream::connect(self.dial().await?.expect("it has a route instead")).await?,
        };
        stream.set_nodelay(true)?;
        match &self.tls {
            Some(connector) => encrypt(connector, &self.address, stream).await,
            None => Ok(Box::new(stream)),
        }
    }

    /// Connects the proxy to the node, and returns the address to which the caller must connect next;
    /// `None` without a proxy.
    pub async fn dial(&self) -> io::Result<Option<SocketAddr>> {
        let Some(route) = &self.route else { return Ok(None) };
        let node = route.access.connect(&self.address).await?.into_std()?;
        route.dialled().push((Instant::now(), node));
        Ok(Some(route.local))
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.address.fmt(f)
    }
}

pub(super) struct Route {
    /// Where the proxy listens.
    pub local: SocketAddr,
    /// The node's `host:port`.
    target: String,
    access: Access,
    faults: Arc<NodeFaults>,
    /// Connections to the node whose clients are about to connect. They are interchangeable.
    dialled: Mutex<Vec<(Instant, std::net::TcpStream)>>,
    unreachable: Notify,
    entrance: Entrance,
    requests: AtomicU64,
}

/// Where a route listens.
#[derive(Clone)]
pub(crate) struct Entrance {
    /// `None`: the network of the proxy itself.
    pub network: Option<Network>,
    pub ip: Ipv4Addr,
    /// The process of an application that connects here, if one does.
    pub caller: Option<Caller>,
}

impl Entrance {
    pub(super) const LOOPBACK: Entrance = Entrance { network: None, ip: Ipv4Addr::LOCALHOST, caller: None };

    /// Whether a connection that was accepted at `local` may reach the nodes.
    pub(super) fn admits(&self, local: SocketAddr, peer: SocketAddr) -> bool {
        self.network.as_ref().is_none_or(|network| network.admits(local, peer))
    }

    pub(super) fn bind(&self, port: u16) -> io::Result<TcpSocket> {
        let socket = self.network.as_ref().map_or_else(TcpSocket::new_v4, Network::tcp_socket)?;
        // Earlier connections still use the port when it is bound again.
        socket.set_reuseaddr(true)?;
        socket.bind((self.ip, port).into())?;
        Ok(socket)
    }
}

/// A route that listens in another network.
#[derive(Clone)]
pub(crate) struct Forwarded(pub(super) Arc<Route>);

impl Forwarded {
    pub fn address(&self) -> SocketAddrV4 {
        SocketAddrV4::new(self.0.entrance.ip, self.0.local.port())
    }

    /// How many requests it has received.
    pub fn requests(&self) -> u64 {
        self.0.requests.load(Ordering::Relaxed)
    }
}

impl Route {
    /// Must be called inside the proxy's runtime.
    pub fn start(
        target: &str,
        access: Access,
        faults: Arc<NodeFaults>,
        entrance: Entrance,
    ) -> io::Result<Arc<Route>> {
        let listener = entrance.bind(0)?.listen(BACKLOG)?;
        let (local, target) = (listener.local_addr()?, target.to_owned());
        let route = Arc::new(Route {
            local,
            target,
            access,
            faults,
            dialled: Mutex::default(),
            unreachable: Notify::new(),
            entrance,
            requests: AtomicU64::new(0),
        });
        tokio::spawn(route.clone().serve(listener));
        Ok(route)
    }

    fn dialled(&self) -> MutexGuard<'_, Vec<(Instant, std::net::TcpStream)>> {
        let mut dialled = self.dialled.lock().unwrap_or_else(PoisonError::into_inner);
        dialled.retain(|(at, _)| at.elapsed() < UNCLAIMED_MAX);
        dialled
    }

    async fn serve(self: Arc<Route>, mut listener: TcpListener) {
        loop {
            tokio::select! {
                () = self.accept(&listener) => {}
                () = self.unreachable.notified() => {}
            }
            drop(listener);
            listener = self.reopen().await;
        }
    }

    async fn accept(self: &Arc<Route>, listener: &TcpListener) {
        loop {
            match listener.accept().await {
                Ok((client, peer)) if !self.entrance.admits(self.local, peer) => reset([client]),
                Ok((client, peer)) => drop(tokio::spawn(self.clone().connect(client, peer))),
                // Out of file descriptors, for example.
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    }

    pub(super) async fn connect(self: Arc<Route>, client: TcpStream, peer: SocketAddr) {
        let dialled = self.dialled().pop();
        let node = match dialled {
            Some((_, node)) => TcpStream::from_std(node),
            None => self.connect_to_node().await,
        };
        match node {
            Ok(node) => {
                let tap = self.entrance.caller.as_ref().map(|caller| Tap::new(caller, peer.port()));
                relay(client, node, &self.faults, &Observers { requests: &self.requests, tap }).await;
            }
            Err(_) => {
                self.unreachable.notify_waiters();
                // The listener closes first, so that the client's next attempt is refused.
                tokio::task::yield_now().await;
                reset([client]);
            }
        }
    }

    async fn connect_to_node(&self) -> io::Result<TcpStream> {
        timeout(CONNECT_MAX, self.access.connect(&self.target)).await?
    }

    /// Listens again once the node does.
    async fn reopen(&self) -> TcpListener {
        loop {
            // A socket that is bound and does not listen keeps the port, and refuses connections.
            if let Ok(socket) = self.entrance.bind(self.local.port()) {
                while self.connect_to_node().await.is_err() {
                    sleep(RETRY_PAUSE).await;
                }
                if let Ok(listener) = socket.listen(BACKLOG) {
                    return listener;
                }
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}
