//! Redis and Valkey, from version 6 on, as a single server or a primary with replicas.
//!
//! A replica would answer reads with stale values, so a client whose node is one connects to the
//! primary instead. It never sends a request twice.
//!
//! | module | purpose |
//! |---|---|
//! | `options` | the keys in a campaign file |
//! | `connection` | the login, and the server's role |
//! | `commands` | the command for each request, and what its reply means |
//! | `eviction` | whether writing could evict keys that belong to others |

mod commands;
mod connection;
mod eviction;
pub(crate) mod options;
#[cfg(test)]
mod tests;

use crate::proxy::Endpoint;
use connection::{Connection, Login};
use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector, Request, Response};
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::process::{NodeId, Process};
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const CAPABILITIES: &[Capability] = &[Capability::Kv, Capability::Append, Capability::Txn];

/// The time limit for replacing a closed connection, so that a request that was never sent does not
/// end as a timeout.
const RECONNECT_MAX: Duration = Duration::from_secs(1);

/// How long a client uses another node before it asks its own again. A deposed primary may not know
/// that it is one, and if all clients stayed with it, nobody would see the failover.
const REDIRECT_MAX: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(crate) struct RedisConnector {
    nodes: Rc<[(NodeId, Endpoint)]>,
    login: Option<Rc<Login>>,
    /// Whether the user accepts that other keys may be evicted.
    may_evict: bool,
}

impl RedisConnector {
    /// Connects to this node, or to the primary if the node is a replica.
    async fn open(&self, node: &NodeId) -> Result<Connection, Cause> {
        let own = self.nodes.iter().find(|(name, _)| name == node);
        let (_, own) = own.ok_or_else(|| format!("{node} is not a node of this cluster"))?;
        if let Some(connection) = Connection::to_primary(own, self.login.as_deref()).await? {
            return Ok(connection);
        }
        // All at once, because a paused node accepts the connection and never replies.
        let mut others = JoinSet::new();
        for (_, other) in self.nodes.iter().filter(|(name, _)| name != node) {
            let (other, login) = (other.clone(), self.login.clone());
            others.spawn_local(async move { Connection::to_primary(&other, login.as_deref()).await });
        }
        while let Some(opened) = others.join_next().await {
            if let Ok(Ok(Some(mut connection))) = opened {
                connection.expires = Some(Instant::now() + REDIRECT_MAX);
                return Ok(connection);
            }
        }
        Err(format!("{node} is a replica, and no other node answers as the primary").into())
    }
}

impl Connector for RedisConnector {
    fn capabilities(&self) -> &[Capability] {
        CAPABILITIES
    }

    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        _process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        Box::pin(async move {
            let connection = Some(self.open(node).await?);
            Ok(Box::new(RedisClient { connector: self.clone(), node: node.clone(), connection }) as _)
        })
    }
}

struct RedisClient {
    connector: RedisConnector,
    node: NodeId,
    /// `None` after it broke, or its server became a replica.
    connection: Option<Connection>,
}

impl RedisClient {
    async fn take_connection(&mut self) -> Result<Connection, Cause> {
        match self.connection.take().filter(Connection::is_usable) {
            Some(connection) => Ok(connection),
            None => tokio::time::timeout(RECONNECT_MAX, self.connector.open(&self.node))
                .await
                .unwrap_or_else(|_| Err("timeout".into())),
        }
    }

    async fn execute(&mut self, request: &Request) -> Outcome<Response> {
        let command = match commands::encode(request) {
            Ok(command) => command,
            Err(why) => return Outcome::not_done(why),
        };
        let mut connection = match self.take_connection().await {
            Ok(connection) => connection,
            Err(why) => return Outcome::not_done(format!("no connection: {why}")),
        };
        let (outcome, is_primary) = match connection.send_with_role(command).await {
            Ok((reply, is_primary)) => (commands::decode(request, &reply), is_primary),
            Err(why) if commands::only_reads(request) => return Outcome::not_done(why),
            Err(why) => return Outcome::Info(why),
        };
        if is_primary {
            self.connection = Some(connection);
        } else if outcome.is_ok() && commands::only_reads(request)
            || matches!(outcome, Outcome::Fail(Failure::Refused(_)))
        {
            return Outcome::not_done("the server has become a replica");
        }
        outcome
    }
}

impl Client for RedisClient {
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(self.execute(request))
    }
}
