//! The TCP proxy between the clients and the nodes, which injects the fault `connections`. With a [`Dialer`], it also
//! leads to nodes that this machine has no route to.
//!
//! It listens on loopback, once for each address of a node, and changes no bytes. It runs in its own
//! thread, so that it neither waits for the event loop nor delays it.
//!
//! | module | purpose |
//! |---|---|
//! | `route`, `leader` | accept the connections to one address; those to whichever node leads |
//! | `local_http` | takes the connections to the HTTP services that an application has started |
//! | `relay` | forwards one connection, and disrupts it |
//! | `tap` | watches one connection of an application |
//! | `calls`, `call_log`, `ledger` | decode its calls; count them; count how often each write takes effect |
//! | `setup_calls` | sets the calls of its set-up apart |
//! | `test_events` | learns from the plugins of test runners where each call comes from |
//! | `call_faults`, `cut`, `strike` | wait for the call that has a fault; do that to its connection; see what follows |
//! | `faults` | the fault in force on a node, and the requests that it has affected |

mod call_faults;
mod call_log;
mod calls;
mod cut;
mod faults;
mod leader;
mod ledger;
mod local_http;
mod relay;
mod route;
mod setup_calls;
mod strike;
mod tap;
mod test_events;
mod test_reach;
#[cfg(test)]
mod tests;

pub use call_faults::CallFaults;
pub(crate) use call_log::CallLog;
pub use calls::{is_named, is_redis_greeting};
pub use cut::{DELAY_MAX, SILENCE_MAX};
pub use leader::LeaderQuestion;
pub(crate) use route::{Access, Endpoint, Entrance, Forwarded};
pub use setup_calls::SetupCalls;
pub use strike::Strike;
pub(crate) use tap::Caller;
pub use test_events::TestEvents;

use elenchus_core::cluster::HeldBack;
use elenchus_core::fault::ConnectionFault;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::random::Seed;
use elenchus_host::local::network::Network;
use faults::NodeFaults;
use route::Route;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::panic::RefUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::thread::JoinHandle;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// Connects to a `host:port` of a node. After an error, nothing was sent.
pub type Dialer = Arc<dyn Fn(NodeId, String) -> Dialling + Send + Sync + RefUnwindSafe>;
type Dialling = Pin<Box<dyn Future<Output = io::Result<TcpStream>> + Send>>;

/// The proxy of one trial. Dropping it closes all its connections.
pub struct ConnectionProxy {
    runtime: Handle,
    seed: Seed,
    pub(crate) dialer: Option<Dialer>,
    has_faults: bool,
    nodes: RefCell<BTreeMap<NodeId, Arc<NodeFaults>>>,
    /// The thread runs until the sender is dropped.
    thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl ConnectionProxy {
    /// A proxy without routes. The seed selects the requests that a fault affects.
    pub fn start(seed: Seed) -> io::Result<ConnectionProxy> {
        let runtime = Builder::new_current_thread().enable_io().enable_time().build()?;
        let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel());
        let thread = std::thread::Builder::new().name("connections".into()).spawn(move || {
            let _ = runtime.block_on(stopped);
            // A lookup of a host name cannot be cancelled, and must not delay the end of the trial.
            runtime.shutdown_background();
        })?;
        let thread = Some((stop, thread));
        Ok(ConnectionProxy {
            runtime: handle,
            seed,
            dialer: None,
            has_faults: true,
            nodes: RefCell::default(),
            thread,
        })
    }

    /// The same proxy, which reaches the nodes in this way.
    #[must_use]
    pub fn with_dialer(mut self, dialer: Dialer) -> ConnectionProxy {
        self.dialer = Some(dialer);
        self
    }

    /// The same proxy for a trial that disrupts no connections. Clients that can use its dialer themselves bypass it.
    #[must_use]
    pub fn without_faults(mut self) -> ConnectionProxy {
        self.has_faults = false;
        self
    }

    /// Starts forwarding to a `host:port` of this node, and returns where the proxy listens for it.
    pub fn listen(&self, node: &NodeId, address: &str) -> Result<SocketAddr, Cause> {
        Ok(self.route(node, address)?.local)
    }

    /// The same for probes, which no fault affects.
    pub(crate) fn listen_without_faults(&self, node: &NodeId, address: &str) -> Result<SocketAddr, Cause> {
        let faults = Arc::new(NodeFaults::new(self.seed));
        Ok(self.start_route(node, address, Access::to(node, &self.dialer), faults, Entrance::LOOPBACK)?.local)
    }

    /// Starts forwarding from another network to an address of `target`. It connects from `source`, or else from its own.
    pub(crate) fn forward(
        &self,
        target: &NodeId,
        address: &str,
        entrance: Entrance,
        source: Option<&Network>,
    ) -> Result<Forwarded, Cause> {
        let access = match source {
            Some(network) => Access::inside(network, target),
            None => Access::to(target, &self.dialer),
        };
        self.start_route(target, address, access, self.faults_of(target), entrance).map(Forwarded)
    }

    fn route(&self, node: &NodeId, address: &str) -> Result<Arc<Route>, Cause> {
        self.start_route(
            node,
            address,
            Access::to(node, &self.dialer),
            self.faults_of(node),
            Entrance::LOOPBACK,
        )
    }

    fn faults_of(&self, node: &NodeId) -> Arc<NodeFaults> {
        let new = || Arc::new(NodeFaults::new(self.seed.stream(node.as_str())));
        self.nodes.borrow_mut().entry(node.clone()).or_insert_with(new).clone()
    }

    fn start_route(
        &self,
        node: &NodeId,
        address: &str,
        access: Access,
        faults: Arc<NodeFaults>,
        entrance: Entrance,
    ) -> Result<Arc<Route>, Cause> {
        let _inside = self.runtime.enter();
        let ip = entrance.ip;
        let route = Route::start(address, access, faults, entrance);
        route.map_err(|error| format!("the proxy for {node} cannot listen on {ip}: {error}").into())
    }

    /// See [`Cluster::disrupt_connections`](elenchus_core::cluster::Cluster::disrupt_connections).
    pub async fn disrupt(&self, node: &NodeId, fault: Option<ConnectionFault>) -> HeldBack {
        // With roles there can be instances to which nothing connects.
        let Some(faults) = self.nodes.borrow().get(node).cloned() else { return HeldBack::default() };
        HeldBack { count: faults.replace(fault).await }
    }
}

impl Drop for ConnectionProxy {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}
