//! Consul's key-value store over its HTTP API: <https://developer.hashicorp.com/consul/api-docs>.
//!
//! Each request is sent once, to the client's own agent. Watches are not offered: a blocking query
//! returns only the newest value of each key.
//!
//! | module | purpose |
//! |---|---|
//! | `api` | HTTP calls, and the errors after which a write has certainly failed |
//! | `kv` | reads, writes and transactions |
//! | `locks` | sessions and locks |
//! | `coordination` | the requests of the `revisions` and `lease` workloads |

mod api;
mod coordination;
mod kv;
mod locks;
#[cfg(test)]
mod tests;

use crate::described::client::{AnyConnector, ClientKind, ClientNodes, ClientOptions, default_address};
use crate::described::description::Secret;
use api::Agent;
use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector, Request, Response};
use elenchus_core::coordination::serve;
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use kv::ReadMode;
use locks::Locks;
use serde::{Deserialize, Serialize};
use std::rc::Rc;

pub(crate) const KIND: ClientKind =
    ClientKind::new::<ConsulOptions>("consul", "Consul's key-value store, over its HTTP API").with_tls();

const CAPABILITIES: &[Capability] = &[
    Capability::Kv,
    Capability::Append,
    Capability::Peek,
    Capability::Txn,
    Capability::Lock,
    Capability::Fencing,
    Capability::Revisions,
    Capability::Lease,
];

/// The keys of `client = { kind = "consul" }`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct ConsulOptions {
    #[serde(default = "default_address")]
    address: String,
    #[serde(default)]
    reads: ReadMode,
    /// The ACL token. The key is named as in the other clients, so that one flag sets it for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    password: Option<Secret>,
}

impl ClientOptions for ConsulOptions {
    fn capabilities(&self) -> Vec<Capability> {
        CAPABILITIES.to_vec()
    }

    fn templates(&self) -> Vec<(&str, &str)> {
        vec![("address", &self.address)]
    }

    fn connector(&self, nodes: &ClientNodes<'_>) -> Result<Rc<dyn AnyConnector>, Cause> {
        let token = self.password.as_ref().map(|token| nodes.secret(0, token));
        let endpoints = nodes.endpoints(&self.address)?.into_iter();
        let agents = endpoints.map(|(node, endpoint)| (node, Agent::new(endpoint, token.clone()))).collect();
        Ok(Rc::new(ConsulConnector { agents, reads: self.reads }))
    }

    fn routes_itself(&self) -> bool {
        true
    }

    fn secrets(&self) -> Vec<(String, &Secret)> {
        self.password.iter().map(|token| ("password".to_owned(), token)).collect()
    }
}

struct ConsulConnector {
    agents: Vec<(NodeId, Agent)>,
    reads: ReadMode,
}

impl Connector for ConsulConnector {
    fn capabilities(&self) -> &[Capability] {
        CAPABILITIES
    }

    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        _process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        Box::pin(async move {
            let known = self.agents.iter().find(|(name, _)| name == node);
            let (_, agent) = known.ok_or_else(|| format!("{node} is not a node of this cluster"))?;
            let agent = agent.unconnected().connect().await?;
            Ok(Box::new(ConsulClient { agent, reads: self.reads, locks: Locks::default() })
                as Box<dyn Client>)
        })
    }
}

struct ConsulClient {
    agent: Agent,
    reads: ReadMode,
    locks: Locks,
}

impl Client for ConsulClient {
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        let agent = &mut self.agent;
        let (reads, locks) = (self.reads, &mut self.locks);
        Box::pin(async move {
            match request {
                Request::Lock { key, ttl, wait } => locks.lock(agent, key, *ttl, *wait).await,
                Request::Unlock { key } => locks.unlock(agent, key).await,
                Request::Peek { key } => {
                    kv::execute(agent, &Request::Get { key: key.clone() }, ReadMode::Stale).await
                }
                request => kv::execute(agent, request, reads).await,
            }
        })
    }

    fn call_custom<'a>(&'a mut self, call: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(serve(call, async |prefix, op| self.coordinate(prefix, op).await))
    }
}
