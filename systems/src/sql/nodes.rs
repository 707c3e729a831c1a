//! Opens connections to the nodes, creates the tables, and records what the servers report.

use super::description::Protocol;
use super::replicas;
use super::session::{Error, OpenError, Session, Settings, table_names};
use super::usage::Route;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

/// How often a connection looks for the tables that it cannot create, and the pause in between. A standby gets them
/// from its primary, and another program may be creating them.
const LOOKS_MAX: u32 = 20;
const LOOK_PAUSE: Duration = Duration::from_millis(40);

/// How often the setup tries the nodes, and the pause in between.
const ROUNDS_MAX: u32 = 6;
const ROUND_PAUSE: Duration = Duration::from_millis(500);
/// How long the setup waits for a login, and for the tables. Distributed databases take seconds for each table.
pub(super) const LOGIN_LIMIT: Duration = Duration::from_secs(5);
const CREATE_LIMIT: Duration = Duration::from_secs(120);

/// What a server reported inside a transaction of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ServerInfo {
    /// The name of its node.
    pub node: String,
    /// The product and its version, such as `PostgreSQL 15.4`.
    pub version: String,
    /// The SQL isolation level that the transaction ran at, spelled as in a campaign: `repeatable-read`.
    pub isolation: String,
}

/// A node of the database.
pub(super) struct Node {
    pub name: NodeId,
    pub settings: Rc<Settings>,
    /// Shared by all nodes, and locked while tables are created: some databases cannot run DDL concurrently.
    creating: Rc<Mutex<()>>,
    servers: RefCell<Vec<ServerInfo>>,
}

impl Node {
    pub fn new(name: NodeId, settings: Settings, creating: &Rc<Mutex<()>>) -> Node {
        Node { name, settings: Rc::new(settings), creating: creating.clone(), servers: RefCell::default() }
    }

    /// The distinct answers of the server so far.
    pub fn servers(&self) -> Vec<ServerInfo> {
        self.servers.borrow().clone()
    }

    /// Records what the server reports, and returns the session's isolation level. Missing tables are created if it
    /// `may_write`. After the setup that happens only on a node that has lost them, whose reads then show the loss.
    pub async fn prepare<S: Session>(&self, session: &mut S, may_write: bool) -> Result<String, OpenError> {
        if let Some(level) = self.inspect(session).await? {
            return Ok(level);
        }
        let mut why = Error::indeterminate("they are still missing");
        for _ in 0..LOOKS_MAX {
            let turn = self.creating.lock().await;
            if let Some(level) = self.inspect(session).await? {
                return Ok(level);
            }
            let statements =
                table_names(self.settings.description.tables).flat_map(|it| S::create_table(&it));
            if may_write {
                let Err(error) = session.create(statements.collect()).await else { continue };
                why = error;
            }
            drop(turn);
            sleep(LOOK_PAUSE).await;
        }
        Err(OpenError::during("the tables could not be created", why))
    }

    /// Records what the server reports. Returns the isolation level, if it has the tables.
    async fn inspect(&self, session: &mut impl Session) -> Result<Option<String>, Error> {
        let found = session.inspect().await?;
        let isolation = found.isolation.to_ascii_lowercase().replace(' ', "-");
        let server = ServerInfo { node: self.name.to_string(), version: found.version, isolation };
        let mut servers = self.servers.borrow_mut();
        if !servers.contains(&server) {
            servers.push(server.clone());
        }
        Ok(found.has_tables.then_some(server.isolation))
    }

    /// Logs in and prepares the node, with the time limits of the setup. The result is false for a replica.
    async fn set_up<S: Session>(&self, route: Route) -> Result<bool, OpenError> {
        let late = |what: &str, limit| Error::indeterminate(format!("{what} within {limit:?}"));
        let session = timeout(LOGIN_LIMIT, S::open(&self.settings)).await;
        let mut session = session.map_err(|_| late("the login timed out", LOGIN_LIMIT))??;
        let prepare = async {
            let is_replica = !route.is_node() && !session.is_primary().await?;
            if is_replica { Ok(false) } else { self.prepare(&mut session, true).await.map(|_| true) }
        };
        let prepared = timeout(CREATE_LIMIT, prepare).await;
        prepared.map_err(|_| late("the tables were not created", CREATE_LIMIT))?
    }
}

/// Prepares the nodes one after the other. A node that is down does not prevent a trial, as long as another one works.
pub(super) async fn set_up<S: Session>(nodes: &[Rc<Node>], route: Route) -> Result<Vec<String>, Cause> {
    if S::PROTOCOL == Protocol::Mysql && nodes.len() > 1 {
        replicas::refuse_writable::<S>(nodes, route).await?;
    }
    let is_ready = |result: &Result<bool, OpenError>| matches!(result, Ok(true));
    let began = Instant::now();
    let mut results = Vec::with_capacity(nodes.len());
    for node in nodes {
        results.push(node.set_up::<S>(route).await);
    }
    for _ in 1..ROUNDS_MAX {
        // More attempts could lock the account. If another node accepts it, it may still be on its way here.
        let is_refused = results.iter().all(|result| result.as_ref().is_err_and(|why| why.is_refused));
        let has_waited = results.iter().all(Result::is_ok) || began.elapsed() > ROUND_PAUSE * ROUNDS_MAX;
        if is_refused || has_waited && results.iter().any(is_ready) {
            break;
        }
        sleep(ROUND_PAUSE).await;
        for (node, result) in nodes.iter().zip(&mut results).filter(|(_, result)| !is_ready(result)) {
            *result = node.set_up::<S>(route).await;
        }
    }
    let lines = nodes.iter().zip(&results).map(|(node, result)| match result {
        Ok(false) => format!("{} is a replica, and accepts no writes", node.name),
        Ok(true) => format!("{} accepts the login and has the tables", node.name),
        Err(why) => format!("{}: {}", node.name, why.text),
    });
    let lines: Vec<String> = lines.collect();
    if results.iter().any(is_ready) { Ok(lines) } else { Err(lines.join("; ").into()) }
}
