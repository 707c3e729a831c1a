//! Forwards the connections of an application to the HTTP services that it has started itself, such as the stubs of its
//! tests. Its guard recognises them, and hands them over.

use super::ConnectionProxy;
use super::faults::NodeFaults;
use super::relay::{Observers, relay};
use super::route::RETRY_PAUSE;
use super::tap::{Caller, Tap};
use elenchus_core::application_call::LOCAL_HTTP;
use elenchus_core::command_run::COMMAND;
use elenchus_core::origin::{Origin, Role};
use elenchus_host::redirect::guard::Handovers;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::net::TcpStream;
use tokio::time::sleep;

impl ConnectionProxy {
    /// Takes the connections that the guard of this caller hands over at `socket`.
    pub(crate) fn serve_local_http(&self, socket: &Path, caller: Caller) -> io::Result<()> {
        let _inside = self.runtime.enter();
        let handovers = Handovers::listen(socket)?;
        // These services are no nodes, so the fault `connections` never reaches them.
        let faults = Arc::new(NodeFaults::new(self.seed));
        tokio::spawn(async move {
            loop {
                match handovers.accept().await {
                    Ok((client, server)) => {
                        _ = tokio::spawn(forward(client, server, caller.clone(), faults.clone()))
                    }
                    // Out of file descriptors, for example.
                    Err(_) => sleep(RETRY_PAUSE).await,
                }
            }
        });
        Ok(())
    }
}

async fn forward(client: TcpStream, server: TcpStream, caller: Caller, faults: Arc<NodeFaults>) {
    let tap = client.peer_addr().ok().map(|peer| Tap::new(&caller, peer.port()));
    // They do not count as requests to the cluster.
    let requests = AtomicU64::default();
    relay(client, server, &faults, &Observers { requests: &requests, tap }).await;
}

impl Caller {
    /// Whether a message from this place belongs to a call.
    ///
    /// A test's own request to the API under test looks like the application's request to a stub. So in the command's
    /// process, a request to a local service counts only if a plugin has seen the application's code send it.
    pub(super) fn counts_as_call(&self, origin: &Origin) -> bool {
        let is_of_application = origin.role() == Role::Application && !origin.frames.is_empty();
        *self.server != *LOCAL_HTTP || self.name != COMMAND || is_of_application
    }
}
