//! SQL databases: those that speak PostgreSQL's protocol (PostgreSQL, CockroachDB, YugabyteDB) and those that
//! speak MySQL's (MariaDB, MySQL, TiDB).
//!
//! A request on a single key is one statement; several requests are one transaction, whose statements are sent
//! one after the other. Nothing is sent twice. Until `COMMIT` is sent, an error proves that nothing was done:
//! a server rolls back what a lost connection leaves. After it, and for a statement of its own, the outcome is
//! indeterminate, unless the error is one of those after which nothing was changed.
//!
//! The clients rely on no default of the server, and on no session state that a connection pool can lose.
//!
//! | module | purpose |
//! |---|---|
//! | [`description`], `usage` | the keys in a campaign file |
//! | `options` | registers them as the client kinds `postgres` and `mysql` |
//! | `nodes` | opens connections, creates the tables, and records what the servers report |
//! | `replicas` | refuses to write to a MySQL replica |
//! | `client`, `route` | transactions and their outcomes; the server that gets each one |
//! | `requests`, `rows` | the statements of each request; those of the `predicate` workload |
//! | `session` | what the clients need of a connection |
//! | `log` | records the statements that are sent |
//! | `console` | a connection for any statements, which runs `repro.sql` |
//! | `tls` | encrypted connections |
//! | `postgres`, `mysql` | the two protocols and their dialects, and which errors are certain failures |

mod client;
mod console;
pub mod description;
mod log;
mod mysql;
mod nodes;
pub(crate) mod options;
mod postgres;
mod replicas;
mod requests;
mod route;
pub mod rows;
mod session;
mod tls;
pub mod usage;

use crate::proxy::Endpoint;
use crate::tls::TlsOptions;
use client::SqlClient;
pub use console::{Console, QueryError, Rows};
use description::{Protocol, SqlDescription};
use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector, Request};
use elenchus_core::outcome::Cause;
use elenchus_core::process::{NodeId, Process};
use log::{Log, Recorder};
use nodes::Node;
pub use nodes::ServerInfo;
use requests::Forms;
use route::Router;
use session::{Session, Settings};
use std::cell::OnceCell;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tls::Encryption;
use usage::Route;

/// The capabilities of its clients.
pub const CAPABILITIES: &[Capability] =
    &[Capability::Kv, Capability::Append, Capability::Txn, Capability::Predicates];

/// Opens clients of a database.
pub struct SqlConnector {
    protocol: Protocol,
    nodes: Vec<(NodeId, Result<Rc<Node>, Cause>)>,
    log: Rc<Log>,
    route: Route,
    forms: Rc<Forms>,
}

impl SqlConnector {
    /// A connector to nodes that listen at these `host:port`.
    pub fn new(
        protocol: Protocol,
        description: &SqlDescription,
        password: Option<String>,
        nodes: impl IntoIterator<Item = (NodeId, String)>,
    ) -> SqlConnector {
        let nodes = nodes.into_iter().map(|(node, address)| (node, Endpoint::direct(address)));
        SqlConnector::to(protocol, description, password, &description.tls_options(), nodes.collect())
    }

    fn to(
        protocol: Protocol,
        description: &SqlDescription,
        password: Option<String>,
        tls: &TlsOptions,
        nodes: Vec<(NodeId, Endpoint)>,
    ) -> SqlConnector {
        let encryption = Encryption::new(tls).map(Rc::new);
        let creating = Rc::default();
        let settings = |endpoint: Endpoint| -> Result<Settings, Cause> {
            let address = &endpoint.address;
            let (host, port) = address.rsplit_once(':').ok_or("the address has no port")?;
            let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
            let port = port.parse().map_err(|_| Cause::from(format!("{address} has an invalid port")))?;
            let (password, description) = (password.clone(), description.clone());
            let encryption = encryption.clone()?;
            let (prepare, schema) = (description.prepare, OnceCell::new());
            let autocommit = description.statements.contains(&usage::Form::Autocommit);
            Ok(Settings {
                host,
                port,
                endpoint,
                password,
                description,
                prepare,
                autocommit,
                encryption,
                schema,
            })
        };
        let nodes = nodes.into_iter().map(|(name, endpoint)| {
            let node = settings(endpoint).map(|settings| Node::new(name.clone(), settings, &creating));
            (name, node.map(Rc::new))
        });
        SqlConnector {
            protocol,
            nodes: nodes.collect(),
            log: Rc::default(),
            route: description.route,
            forms: Forms::new(&description.statements).into(),
        }
    }

    /// Logs in to each node and creates the missing tables, so that no client has to within its
    /// [`connect_limit`](Connector::connect_limit). Returns a line about each node, or an error if no node is usable.
    ///
    /// Without this call, the first client that finds no tables creates them.
    pub async fn set_up(&self) -> Result<Vec<String>, Cause> {
        let node = |(name, node): &(NodeId, Result<Rc<Node>, Cause>)| {
            node.clone().map_err(|why| Cause::from(format!("{name}: {why}")))
        };
        let nodes = self.nodes.iter().map(node).collect::<Result<Vec<_>, Cause>>()?;
        match self.protocol {
            Protocol::Postgres => nodes::set_up::<postgres::Postgres>(&nodes, self.route).await,
            Protocol::Mysql => nodes::set_up::<mysql::Mysql>(&nodes, self.route).await,
        }
    }

    /// From now on, the clients write each statement that they send to `file`, with the time since `began`.
    pub fn start_log(&self, file: std::fs::File, began: Instant) -> std::io::Result<()> {
        self.log.start(file, began)
    }

    /// Completes and closes that file.
    pub fn stop_log(&self) {
        self.log.stop();
    }

    /// Logs in to the node at this position, counted from 0. If the clients follow the primary, 0 stands for that.
    /// Nothing is created.
    pub async fn console(&self, node: usize) -> Result<Console, Cause> {
        for candidate in self.usable().filter(|_| node == 0 && !self.route.is_node()) {
            let opened =
                tokio::time::timeout(self.connect_limit(), Console::open(self.protocol, &candidate.settings));
            if let Ok(Ok(mut console)) = opened.await
                && console.is_primary().await
            {
                return Ok(console);
            }
        }
        let missing = || format!("there is no node {}: the cluster has {}", node + 1, self.nodes.len());
        let (_, node) = self.nodes.get(node).ok_or_else(|| Cause::from(missing()))?;
        Console::open(self.protocol, &node.clone()?.settings).await
    }

    /// What the servers have reported to the connections so far. A node has several entries if its answer changed.
    pub fn servers(&self) -> Vec<ServerInfo> {
        self.usable().flat_map(|node| node.servers()).collect()
    }

    /// The nodes whose addresses are valid.
    fn usable(&self) -> impl Iterator<Item = &Rc<Node>> {
        self.nodes.iter().flat_map(|(_, node)| node)
    }

    async fn open<S: Session>(&self, node: Rc<Node>, process: Process) -> Result<Box<dyn Client>, Cause> {
        let recorder = Recorder { log: self.log.clone(), process: process.0, ..Recorder::default() };
        let mut router = Router::<S>::new(node, self.usable().cloned().collect(), self.route, recorder);
        router.choose(true).await?;
        Ok(Box::new(SqlClient { router, forms: self.forms.clone(), reads: 0 }))
    }
}

impl Connector for SqlConnector {
    fn capabilities(&self) -> &[Capability] {
        CAPABILITIES
    }

    fn connect_limit(&self) -> Duration {
        // The server starts a process or a thread for each connection.
        Duration::from_secs(3)
    }

    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        Box::pin(async move {
            let known = self.nodes.iter().find(|(name, _)| name == node);
            let (_, node) = known.ok_or_else(|| format!("{node} is not a node of this cluster"))?;
            match self.protocol {
                Protocol::Postgres => self.open::<postgres::Postgres>(node.clone()?, process).await,
                Protocol::Mysql => self.open::<mysql::Mysql>(node.clone()?, process).await,
            }
        })
    }
}

/// The statements of a transaction with these requests, as a reader would type them. By default the clients send the
/// same, but find rows by `i` instead of `k` in every other read.
pub fn script(protocol: Protocol, tables: u32, requests: &[Request]) -> Vec<String> {
    let table = |key: &str| requests::table_of(key, tables);
    requests.iter().filter_map(|request| statement(protocol, table, request, false)).collect()
}

/// The statement that the clients send for a request; `None` if it needs several. `table` maps a key to its table.
/// With `by_index`, a read uses the secondary index.
pub fn statement(
    protocol: Protocol,
    table: impl Fn(&str) -> String,
    request: &Request,
    by_index: bool,
) -> Option<String> {
    match protocol {
        Protocol::Postgres => requests::typed::<postgres::Postgres>(table, request, by_index),
        Protocol::Mysql => requests::typed::<mysql::Mysql>(table, request, by_index),
    }
}

/// The statements with which the clients create a table.
pub fn create_table(protocol: Protocol, table: &str) -> Vec<String> {
    match protocol {
        Protocol::Postgres => postgres::Postgres::create_table(table),
        Protocol::Mysql => mysql::Mysql::create_table(table),
    }
}

#[cfg(test)]
pub(crate) mod tests;
