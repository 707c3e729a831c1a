//! ZooKeeper, over its own protocol. The client needs nine requests, and `zookeeper-client` would
//! add 55 crates and a second reactor for them.
//!
//! A client stays on its node. A session holds back new requests while it reconnects, so a client
//! replaces a disconnected session before each request.
//!
//! | module | purpose |
//! |---|---|
//! | `options` | the keys in a campaign file |
//! | `wire` | requests, replies and error codes |
//! | `connection` | pings, reconnection and expiry of a session |
//! | `session` | opening a session, paths, and which errors are definite |
//! | `keys` | reads, writes and transactions |
//! | `locks` | the lock recipe |
//! | `coordination` | the requests of the `revisions` and `lease` workloads |

mod connection;
mod coordination;
mod keys;
mod locks;
pub(crate) mod options;
mod session;
mod wire;

use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector, Request, Response};
use elenchus_core::coordination::serve;
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use locks::Locks;
use options::Reads;
use session::{CONNECT_MAX, Server, Session};
use std::slice;
use std::time::Duration;

const CAPABILITIES: &[Capability] = &[
    Capability::Kv,
    Capability::Peek,
    Capability::Txn,
    Capability::Lock,
    Capability::Fencing,
    Capability::Revisions,
    Capability::Lease,
];

/// A session drops a connection that is silent for 2/5 of the session timeout. With this one, a
/// request to a paused node usually lasts until the operation's own timeout.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);

struct ZooKeeperConnector {
    servers: Vec<(NodeId, Server)>,
    reads: Reads,
    leases: coordination::Leases,
}

impl Connector for ZooKeeperConnector {
    fn capabilities(&self) -> &[Capability] {
        CAPABILITIES
    }

    fn connect_limit(&self) -> Duration {
        CONNECT_MAX
    }

    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        _process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        Box::pin(async move {
            let known = self.servers.iter().find(|(name, _)| name == node);
            let (_, server) = known.ok_or_else(|| format!("{node} is not a node of this cluster"))?;
            let session = server.open(SESSION_TIMEOUT).await?;
            let client = ZooKeeperClient {
                server: server.clone(),
                session,
                reads: self.reads,
                leases: self.leases.clone(),
                locks: Locks::default(),
            };
            Ok(Box::new(client) as Box<dyn Client>)
        })
    }
}

struct ZooKeeperClient {
    server: Server,
    session: Session,
    reads: Reads,
    leases: coordination::Leases,
    locks: Locks,
}

impl Client for ZooKeeperClient {
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(async move {
            match request {
                Request::Lock { key, ttl, wait } => self.locks.lock(&self.server, key, *ttl, *wait).await,
                Request::Unlock { key } => self.locks.unlock(key).await,
                request => self.call_on_keys(request).await,
            }
        })
    }

    fn call_custom<'a>(&'a mut self, call: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(serve(call, async |prefix, op| self.coordinate(prefix, op).await))
    }
}

impl ZooKeeperClient {
    async fn reconnect(&mut self) -> Result<(), String> {
        if !self.session.connection.is_connected() {
            self.session =
                self.server.open(SESSION_TIMEOUT).await.map_err(|why| format!("no connection: {why}"))?;
        }
        Ok(())
    }

    async fn call_on_keys(&mut self, request: &Request) -> Outcome<Response> {
        if let Err(why) = self.reconnect().await {
            return Outcome::not_done(why);
        }
        let session = &self.session;
        let reads = if matches!(request, Request::Peek { .. }) { Reads::Plain } else { self.reads };
        match request {
            Request::Put { key, value } => keys::put(session, key, value).await,
            Request::Txn(requests) => keys::transact(session, requests, reads).await,
            single => keys::transact(session, slice::from_ref(single), reads).await.map(only_answer),
        }
    }
}

/// Unwraps the answer to a transaction of one request.
fn only_answer(response: Response) -> Response {
    match response {
        Response::Txn(mut answers) if answers.len() == 1 => answers.remove(0),
        other => other,
    }
}
