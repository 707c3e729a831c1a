//! etcd v3 over its JSON gateway: <https://etcd.io/docs/v3.4/dev-guide/api_grpc_gateway/>.
//!
//! Keys and values are encoded in base64; the gateway leaves out numbers that are zero. Each request is sent
//! once, over the client's own connection, to its own node. `CERTAIN` lists the errors after which a write
//! has certainly failed; after any other error the outcome is indeterminate.
//!
//! | module | purpose |
//! |---|---|
//! | `options` | the keys in a campaign file |
//! | `gateway` | calls to a node, and the login |
//! | `codec` | requests and answers of single keys |
//! | `txn` | transactions |
//! | `locks` | leases and locks |
//! | `watch` | bounded watches |
//! | `coordination`, `streams` | the requests of the `revisions` and `lease` workloads |

mod codec;
mod coordination;
mod gateway;
mod locks;
pub(crate) mod options;
mod streams;
mod txn;
mod watch;

use crate::http::Connection;
use crate::proxy::Endpoint;
use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector, Request, Response};
use elenchus_core::coordination::serve;
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use gateway::{CallError, Gateway, Login};
use locks::Locks;
use std::sync::Arc;
use std::time::Duration;

/// The capabilities of its clients.
pub const CAPABILITIES: &[Capability] = &[
    Capability::Kv,
    Capability::Peek,
    Capability::Txn,
    Capability::Lock,
    Capability::Fencing,
    Capability::Watch,
    Capability::Revisions,
    Capability::OldRevisions,
    Capability::Compaction,
    Capability::Streams,
    Capability::Lease,
];

/// Opens clients of an etcd cluster.
#[derive(Clone, Debug)]
pub struct EtcdConnector {
    nodes: Vec<(NodeId, Arc<Gateway>)>,
    serializable: bool,
}

impl EtcdConnector {
    /// A connector to nodes whose gateways listen at these `host:port`. Nodes answer `serializable`
    /// reads from their own state, which may be stale.
    pub fn new(nodes: Vec<(NodeId, String)>, serializable: bool) -> EtcdConnector {
        let nodes = nodes.into_iter().map(|(node, address)| (node, Endpoint::direct(address))).collect();
        EtcdConnector::to(nodes, serializable, None)
    }

    fn to(nodes: Vec<(NodeId, Endpoint)>, serializable: bool, login: Option<&Login>) -> EtcdConnector {
        let gateway = |(node, endpoint)| (node, Arc::new(Gateway::new(endpoint, login.cloned())));
        EtcdConnector { nodes: nodes.into_iter().map(gateway).collect(), serializable }
    }
}

impl Connector for EtcdConnector {
    fn capabilities(&self) -> &[Capability] {
        CAPABILITIES
    }

    fn connect_limit(&self) -> Duration {
        // A login takes a bcrypt hash and a round of consensus.
        Duration::from_secs(if self.nodes.iter().any(|(_, gateway)| gateway.has_login()) { 3 } else { 1 })
    }

    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        _process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        Box::pin(async move {
            let known = self.nodes.iter().find(|(name, _)| name == node);
            let (_, gateway) = known.ok_or_else(|| format!("{node} is not a node of this cluster"))?;
            let unused = Some(gateway.open().await?);
            let (gateway, serializable) = (gateway.clone(), self.serializable);
            let locks = Locks::new(gateway.clone());
            Ok(Box::new(EtcdClient {
                gateway,
                unused,
                connection: None,
                serializable,
                locks,
                streams: Default::default(),
            }) as Box<dyn Client>)
        })
    }
}

struct EtcdClient {
    gateway: Arc<Gateway>,
    /// The first connection, until the first call ends. etcd never shuts down while one that has sent nothing is open.
    unused: Option<Connection>,
    connection: Option<Connection>,
    serializable: bool,
    locks: Locks,
    streams: streams::Streams,
}

impl Client for EtcdClient {
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(async move {
            let outcome = match request {
                Request::Lock { key, ttl, wait } => self.locks.lock(key, *ttl, *wait).await,
                Request::Unlock { key } => self.locks.unlock(key).await,
                Request::Watch { prefix, from, changes_max, time_max } => {
                    watch::watch(&self.gateway, prefix, *from, *changes_max, *time_max).await
                }
                request => self.call_on_keys(request).await,
            };
            self.unused = None;
            outcome
        })
    }

    fn call_custom<'a>(&'a mut self, call: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(async move {
            let outcome = serve(call, async |prefix, op| self.coordinate(prefix, op).await).await;
            self.unused = None;
            outcome
        })
    }
}

impl EtcdClient {
    async fn post(&mut self, path: &str, body: &serde_json::Value) -> Result<serde_json::Value, CallError> {
        // The connection ends with the node; this request was not sent yet, so it can use a new connection.
        let connection = match self.connection.take().or(self.unused.take()) {
            Some(open) if !open.is_closed() => open,
            _ => self.gateway.connect().await?,
        };
        self.gateway.post(self.connection.insert(connection), path, body).await
    }

    async fn call_on_keys(&mut self, request: &Request) -> Outcome<Response> {
        let call = match codec::call(request, self.serializable) {
            Ok(call) => call,
            Err(why) => return Outcome::not_done(why),
        };
        match self.post(call.path, &call.body).await {
            Ok(body) => codec::answered(request, &body),
            Err(CallError::Unsent(why)) => Outcome::not_done(why),
            Err(CallError::Doubt(why)) => Outcome::info(why),
            Err(CallError::Declined { status, said }) => declined(request, status, &said),
        }
    }
}

/// The outcome of a request that the gateway answered with an error.
fn declined(request: &Request, status: u16, said: &str) -> Outcome<Response> {
    let why = format!("status {status}: {said}");
    match changes_nothing(request) || certain(said) {
        true => Outcome::Fail(Failure::NotDone(why.into())),
        false => Outcome::info(why),
    }
}

/// Whether the request is a read, which changes nothing when it fails.
fn changes_nothing(request: &Request) -> bool {
    match request {
        Request::Get { .. } | Request::Peek { .. } => true,
        Request::Txn(requests) => txn::only_reads(requests),
        _ => false,
    }
}

/// Errors after which etcd has not changed anything and never will, each with the place in etcd's source that
/// decides it (`v3rpc`: the check of a request before the server takes it).
///
/// An error that can also follow a proposal is absent, because the entry may be committed and applied: a
/// timeout, `leader changed`, and `mvcc: database space exceeded`, which `quotaApplierV3` returns for a write
/// that it has just applied.
const CERTAIN: [&str; 9] = [
    // `processInternalRaftRequestOnce`, before `Propose`: too many committed entries are not applied yet.
    "etcdserver: too many requests",
    // The same function, before `Propose`: the encoded request exceeds `--max-request-bytes`.
    "etcdserver: request is too large",
    // The same function, before `Propose`: `AuthInfoFromCtx` does not know the token.
    "etcdserver: invalid auth token",
    // `v3rpc`: `checkPutRequest`, `checkDeleteRequest`, `checkTxnRequest`.
    "etcdserver: key is not provided",
    // `v3rpc`: `checkIntervals`.
    "etcdserver: duplicate key given in txn request",
    // `v3rpc`: `checkTxnRequest`.
    "etcdserver: too many operations in txn request",
    // `authApplierV3`, after the proposal. Every member checks all keys of the entry before it applies any
    // part of it, and all members decide by the same replicated rules, so that none applies it.
    "etcdserver: permission denied",
    // The same check, for a request without a login.
    "etcdserver: user name is empty",
    // `applierV3backend.Txn` checks the revisions of all ranges before it applies any part.
    "etcdserver: mvcc: required revision",
];

/// Whether a write has certainly failed after this error.
fn certain(said: &str) -> bool {
    CERTAIN.iter().any(|known| said.contains(known))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_after_the_proposal_leaves_the_outcome_in_doubt() {
        let put = Request::Put { key: "k".into(), value: elenchus_core::value::Value::Int(1) };
        let after_a_proposal = [
            (503, "etcdserver: request timed out"),
            (503, "etcdserver: leader changed"),
            (503, "etcdserver: no leader"),
            (429, "etcdserver: mvcc: database space exceeded"),
            (500, "?"),
        ];
        for (status, said) in after_a_proposal {
            assert!(declined(&put, status, said).is_info(), "{said}");
        }
        let before_it = declined(&put, 429, "etcdserver: too many requests");
        assert!(matches!(before_it, Outcome::Fail(Failure::NotDone(_))));
    }

    #[test]
    fn a_failed_read_is_not_done() {
        let get = Request::Get { key: "k".into() };
        let put = Request::Put { key: "k".into(), value: elenchus_core::value::Value::Int(1) };
        let failed = |request: &Request| declined(request, 503, "etcdserver: request timed out");
        for read in [get.clone(), Request::Txn(vec![get.clone(), get.clone()])] {
            assert!(matches!(failed(&read), Outcome::Fail(Failure::NotDone(_))), "{read:?}");
        }
        assert!(failed(&Request::Txn(vec![get, put])).is_info());
    }
}
