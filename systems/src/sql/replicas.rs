//! Refuses a trial whose clients would write to a MySQL replica.
//!
//! Unlike a standby of PostgreSQL, such a replica accepts writes unless it is configured not to. They would stop its
//! replication for good, and the trial would blame the system for the difference.

use super::nodes::{LOGIN_LIMIT, Node};
use super::session::Session;
use super::usage::Route;
use elenchus_core::outcome::Cause;
use futures_util::future::join_all;
use std::rc::Rc;
use tokio::time::timeout;

/// A server's part in asynchronous replication.
pub(super) struct Replication {
    pub server_id: String,
    /// The IDs of the servers whose changes it is applying.
    pub sources: Vec<String>,
    /// Whether clients that follow the primary avoid it.
    pub is_read_only: bool,
    /// Whether it also refuses the writes of a privileged user.
    pub refuses_everybody: bool,
}

/// Asks all nodes, before any of them gets a table. One that does not answer is taken to be no replica.
pub(super) async fn refuse_writable<S: Session>(nodes: &[Rc<Node>], route: Route) -> Result<(), Cause> {
    let ask = async |node: &Node| S::open(&node.settings).await.ok()?.replication().await;
    let answers = join_all(nodes.iter().map(|node| timeout(LOGIN_LIMIT, ask(node)))).await;
    let known = nodes.iter().zip(answers).filter_map(|(node, answer)| Some((node, answer.ok()??)));
    let (nodes, servers): (Vec<_>, Vec<_>) = known.unzip();
    for (node, server) in nodes.iter().zip(&servers).filter(|(_, server)| is_replica(server, &servers)) {
        let remedy = match (route.is_node(), server.is_read_only) {
            _ if server.refuses_everybody => continue,
            (false, true) => continue,
            (false, false) => "set `read_only` on it",
            (true, true) => "pass `--route primary`",
            (true, false) => "set `read_only` on it, and pass `--route primary`",
        };
        let name = &node.name;
        return Err(format!(
            "{name} is a replica, and the clients' writes would break its replication: {remedy}"
        )
        .into());
    }
    Ok(())
}

/// Whether it follows another of these servers, and its own changes never get there. Servers in a ring are all primaries.
fn is_replica(server: &Replication, servers: &[Replication]) -> bool {
    let mut sources = servers.iter().filter(|other| server.sources.contains(&other.server_id));
    sources.any(|source| !upstream(source, servers).contains(&server.server_id.as_str()))
}

/// The IDs of all servers whose changes reach this one.
fn upstream<'s>(server: &'s Replication, servers: &'s [Replication]) -> Vec<&'s str> {
    let mut found = Vec::new();
    let mut pending = Vec::from_iter(&server.sources);
    while let Some(id) = pending.pop() {
        if !found.contains(&id.as_str()) {
            found.push(id.as_str());
            pending.extend(servers.iter().filter(|it| it.server_id == *id).flat_map(|it| &it.sources));
        }
    }
    found
}
