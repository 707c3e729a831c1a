//! The nodes of a trial on other hosts: one agent each, called in parallel.
//!
//! Every request has a deadline, and every error names the node. As long as this value exists, it renews the
//! lease of each agent. Once it is dropped, the leases end and the agents undo all changes.

use super::protocol::{Answer, ClosedPorts, Hello, Peer, Request, Step, StepOutput, VERSION};
use super::rpc::{Connect, Purpose, RpcClient};
use crate::local::{Exits, Spawn};
use crate::machines::RelayTrouble;
use crate::machines::{DataFolder, Machines, NodeAction, NodeEffect};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::HeldBack;
use elenchus_core::fault::{CutMode, FAULT_TIMEOUT, FaultId, Link};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};

/// The time limit of a request: shorter than that of a fault, so that the error that names the node comes
/// first.
const REQUEST_LIMIT: Duration = FAULT_TIMEOUT.saturating_sub(Duration::from_millis(500));
/// The time limit for opening all connections, logins included.
const CONNECT_LIMIT: Duration = Duration::from_secs(60);

/// A host and the node on it.
#[derive(Clone)]
pub struct AgentHost {
    /// The node.
    pub node: NodeId,
    /// The addresses from which other nodes receive its packets.
    pub addresses: Vec<IpAddr>,
    /// See [`Peer::login_ports`].
    pub login_ports: Vec<u16>,
    /// The user that its process runs as; `None` for the agent's own.
    pub user: Option<String>,
    /// Opens a stream to its agent.
    pub work: Connect,
    /// The same, on a separate connection that is reserved for healing.
    pub heal: Connect,
}

/// Why a request to a host failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AgentError {
    /// The trial has no such node.
    #[error("the trial has no node {0}")]
    NoSuchNode(NodeId),
    /// The agent did not execute the request.
    #[error("{node}: {why}")]
    Refused {
        /// The node.
        node: NodeId,
        /// The agent's reason.
        why: String,
    },
    /// The agent cannot be reached, or does not answer.
    #[error("the agent on {node}: {why}")]
    Unreachable {
        /// The node.
        node: NodeId,
        /// What is known about it.
        why: String,
    },
    /// The agent's answer does not fit the request.
    #[error("the agent on {node} {what}")]
    Unexpected {
        /// The node.
        node: NodeId,
        /// What it answered.
        what: String,
    },
}

impl From<AgentError> for Cause {
    fn from(error: AgentError) -> Cause {
        Cause::from(error.to_string())
    }
}

/// The nodes of all hosts.
pub struct AgentMachines {
    hosts: BTreeMap<NodeId, ConnectedHost>,
    exits: RefCell<Option<Exits>>,
    cuts: RefCell<BTreeMap<FaultId, CutHosts>>,
    pub(crate) relay_trouble: Arc<RelayTrouble>,
}

/// A host whose agent has answered.
struct ConnectedHost {
    client: Rc<RpcClient>,
    hello: Hello,
    user: Option<String>,
    renewal: JoinHandle<()>,
}

/// The hosts on which a fault still cuts links, and the number of packets and connections it affected where
/// they are restored.
#[derive(Default)]
struct CutHosts {
    nodes: BTreeSet<NodeId>,
    count: u64,
}

impl Drop for AgentMachines {
    fn drop(&mut self) {
        self.hosts.values().for_each(|host| host.renewal.abort());
    }
}

impl AgentMachines {
    /// Connects to all agents in parallel. Must be called inside a `LocalSet`.
    pub async fn open(hosts: Vec<AgentHost>) -> Result<AgentMachines, AgentError> {
        let (sender, exits) = mpsc::unbounded_channel();
        let session =
            format!("{:016x}{:016x}", RandomState::new().hash_one(1), RandomState::new().hash_one(2));
        let peer = |host: &AgentHost| Peer {
            node: host.node.clone(),
            addresses: host.addresses.clone(),
            login_ports: host.login_ports.clone(),
        };
        let peers: Rc<[Peer]> = hosts.iter().map(peer).collect();
        let mut connecting = JoinSet::new();
        for host in hosts {
            let (sender, session, peers) = (sender.clone(), session.clone(), peers.clone());
            connecting.spawn_local(async move {
                let AgentHost { node, user, work, heal, .. } = host;
                let client = Rc::new(RpcClient::new(node, session, work, heal, sender));
                connect(client, user, &peers).await
            });
        }
        let mut reached = BTreeMap::new();
        while let Some(connected) = connecting.join_next().await {
            let host = connected.expect("connecting to an agent does not panic")?;
            reached.insert(host.client.node().clone(), host);
        }
        Ok(AgentMachines {
            hosts: reached,
            exits: RefCell::new(Some(exits)),
            cuts: RefCell::default(),
            relay_trouble: Arc::default(),
        })
    }

    /// The description of a node's agent and host.
    pub fn hello(&self, node: &NodeId) -> Result<&Hello, AgentError> {
        self.host(node).map(|host| &host.hello)
    }

    /// Runs a program on the node's host and waits for its end.
    pub async fn run(&self, node: &NodeId, step: &Step) -> Result<StepOutput, AgentError> {
        let limit = Duration::from_millis(step.limit_ms) + REQUEST_LIMIT;
        let client = &self.host(node)?.client;
        match send_request(client, Request::Run(step.clone()), Purpose::Work, limit).await? {
            Answer::Ran(ran) => Ok(ran),
            other => Err(unexpected(node, &other)),
        }
    }

    /// Prepares the node's data directory for disk faults and file damage; before the node starts.
    pub async fn store(&self, node: &NodeId, data: &DataFolder) -> Result<(), AgentError> {
        let request = Request::Store { node: node.clone(), data: data.clone() };
        self.request_done(node, request, Purpose::Work).await
    }

    /// Closes ports of the node's host; before the node starts.
    pub async fn close(&self, node: &NodeId, closed: ClosedPorts) -> Result<(), AgentError> {
        self.request_done(node, Request::Close(closed), Purpose::Work).await
    }

    /// Adopts these systemd units as nodes, in parallel, before they start. Returns whether each ran
    /// before.
    pub async fn adopt(&self, units: &[(NodeId, String)]) -> Result<Vec<(NodeId, bool)>, AgentError> {
        let request = |(node, unit): &(NodeId, String)| {
            (node.clone(), Request::Adopt { node: node.clone(), unit: unit.clone() })
        };
        let mut answers = self.request_all(units.iter().map(request), Purpose::Work, CONNECT_LIMIT);
        let (mut adopted, mut failed) = (vec![], None);
        while let Some(answer) = answers.next().await {
            match answer {
                (node, Ok(Answer::Adopted { ran })) => adopted.push((node, ran)),
                (node, Ok(other)) => failed = failed.or(Some(unexpected(&node, &other))),
                (_, Err(error)) => failed = failed.or(Some(error)),
            }
        }
        adopted.sort();
        failed.map_or(Ok(adopted), Err)
    }

    /// Appends the journals of these nodes' units to their output on the hosts. Returns the failures.
    pub async fn journals(&self, units: &[(NodeId, String)]) -> Vec<AgentError> {
        let requests = units.iter().map(|(node, _)| (node.clone(), Request::Journal { node: node.clone() }));
        self.errors_of(requests, Purpose::Work, CONNECT_LIMIT).await
    }

    /// Ends all agents: they undo all changes and kill their nodes. Returns the errors of those that did not
    /// answer; their leases end.
    pub async fn end(&self) -> Vec<AgentError> {
        self.hosts.values().for_each(|host| host.renewal.abort());
        let requests = self.hosts.keys().map(|node| (node.clone(), Request::End {}));
        self.errors_of(requests, Purpose::Heal, REQUEST_LIMIT).await
    }

    /// The host of a node or of an instance.
    fn host(&self, node: &NodeId) -> Result<&ConnectedHost, AgentError> {
        self.hosts.get(&node.node()).ok_or_else(|| AgentError::NoSuchNode(node.clone()))
    }

    async fn request(&self, node: &NodeId, request: Request, purpose: Purpose) -> Result<Answer, AgentError> {
        send_request(&self.host(node)?.client, request, purpose, REQUEST_LIMIT).await
    }

    /// Sends the requests at the same time, and yields the answers as they arrive.
    fn request_all(
        &self,
        requests: impl Iterator<Item = (NodeId, Request)>,
        purpose: Purpose,
        limit: Duration,
    ) -> FuturesUnordered<impl Future<Output = (NodeId, Result<Answer, AgentError>)>> {
        let send = move |(node, request)| async move {
            let answer =
                async { send_request(&self.host(&node)?.client, request, purpose, limit).await }.await;
            (node, answer)
        };
        requests.map(send).collect()
    }

    /// Sends the requests at the same time, and waits for all of them.
    async fn errors_of(
        &self,
        requests: impl Iterator<Item = (NodeId, Request)>,
        purpose: Purpose,
        limit: Duration,
    ) -> Vec<AgentError> {
        self.request_all(requests, purpose, limit)
            .filter_map(async |(_, answer)| answer.err())
            .collect()
            .await
    }

    async fn request_done(
        &self,
        node: &NodeId,
        request: Request,
        purpose: Purpose,
    ) -> Result<(), AgentError> {
        match self.request(node, request, purpose).await? {
            Answer::Done {} => Ok(()),
            other => Err(unexpected(node, &other)),
        }
    }

    /// Cuts each link at its receiver's host, in parallel. After an error nothing stays cut.
    async fn cut_at_receivers(&self, id: FaultId, links: &[Link], mode: CutMode) -> Result<(), AgentError> {
        let mut by_receiver: BTreeMap<&NodeId, Vec<Link>> = BTreeMap::new();
        for link in links {
            self.host(&link.from)?;
            self.host(&link.to)?;
            by_receiver.entry(&link.to).or_default().push(link.clone());
        }
        // Stored before the request is sent: a cut must be healed even if its answer is lost.
        let nodes = by_receiver.keys().map(|node| (*node).clone());
        self.cuts.borrow_mut().entry(id).or_default().nodes.extend(nodes);
        let requests =
            by_receiver.into_iter().map(|(node, links)| (node.clone(), Request::Cut { id, links, mode }));
        match self.errors_of(requests, Purpose::Work, REQUEST_LIMIT).await.into_iter().next() {
            None => Ok(()),
            Some(error) => {
                // Links that cannot be restored now are tried again when the fault is healed.
                let _ = self.mend_at_receivers(id).await;
                Err(error)
            }
        }
    }

    /// Restores the links at all hosts in parallel. Hosts that fail are tried again at the next call.
    async fn mend_at_receivers(&self, id: FaultId) -> Result<HeldBack, AgentError> {
        let nodes = self.cuts.borrow().get(&id).map(|cut| cut.nodes.clone()).unwrap_or_default();
        let requests = nodes.into_iter().map(|node| (node, Request::Mend { id }));
        let mut answers = self.request_all(requests, Purpose::Heal, REQUEST_LIMIT);
        let mut failed = None;
        while let Some((node, answer)) = answers.next().await {
            match answer {
                Ok(Answer::Affected(count)) => {
                    if let Some(cut) = self.cuts.borrow_mut().get_mut(&id) {
                        cut.nodes.remove(&node);
                        cut.count += count;
                    }
                }
                Ok(other) => failed = failed.or(Some(unexpected(&node, &other))),
                Err(error) => failed = failed.or(Some(error)),
            }
        }
        match failed {
            Some(error) => Err(error),
            None => {
                let count = self.cuts.borrow_mut().remove(&id).map_or(0, |cut| cut.count);
                Ok(HeldBack { count })
            }
        }
    }
}

/// Connects to one agent twice, sends it the list of nodes, and begins to renew its lease.
async fn connect(
    client: Rc<RpcClient>,
    user: Option<String>,
    peers: &[Peer],
) -> Result<ConnectedHost, AgentError> {
    let node = client.node().clone();
    let unexpected = |what: String| AgentError::Unexpected { node: node.clone(), what };
    let request = Request::Peers { peers: peers.to_vec() };
    let unreachable = |why| AgentError::Unreachable { node: node.clone(), why };
    // No request may reach the agent of another node.
    client.ping(Purpose::Work, CONNECT_LIMIT).await.map_err(unreachable)?;
    let hello = client.hello().ok_or_else(|| unexpected("has not answered `hello`".into()))?;
    if hello.version != VERSION {
        return Err(unexpected(format!(
            "uses protocol version {}, but this program uses {VERSION}",
            hello.version
        )));
    }
    if !hello.nodes.contains(&node) {
        return Err(unexpected(format!("runs {:?} on {}", hello.nodes, hello.hostname)));
    }
    send_request(&client, request, Purpose::Work, REQUEST_LIMIT).await?;
    client.ping(Purpose::Heal, CONNECT_LIMIT).await.map_err(unreachable)?;
    let lease = Duration::from_millis(hello.lease_ms);
    let renewal = tokio::task::spawn_local(renew(client.clone(), lease));
    Ok(ConnectedHost { client, hello, user, renewal })
}

/// Pings the agent on both connections several times a lease. A connection without an answer is opened again,
/// so that it works when it is needed.
async fn renew(client: Rc<RpcClient>, lease: Duration) {
    let pause = (lease / 6).min(Duration::from_secs(5));
    let mut renewed = tokio::time::Instant::now();
    loop {
        tokio::time::sleep(pause).await;
        let limit = lease / 3;
        let (work, heal) = tokio::join!(client.ping(Purpose::Work, limit), client.ping(Purpose::Heal, limit));
        // A request that needs the connection reports the error.
        if work.or(heal).is_ok() {
            renewed = tokio::time::Instant::now();
        }
        client.has_expired.set(renewed.elapsed() > lease);
    }
}

async fn send_request(
    client: &RpcClient,
    request: Request,
    purpose: Purpose,
    limit: Duration,
) -> Result<Answer, AgentError> {
    let node = || client.node().clone();
    match client.request(request, purpose, limit).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(why)) => Err(AgentError::Refused { node: node(), why }),
        Err(why) => Err(AgentError::Unreachable { node: node(), why }),
    }
}

fn unexpected(node: &NodeId, answer: &Answer) -> AgentError {
    AgentError::Unexpected { node: node.clone(), what: format!("answers {answer:?}") }
}

fn now_ns() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_nanos()).unwrap_or(i64::MAX)
}

impl Machines for AgentMachines {
    fn start<'a>(&'a self, node: &'a NodeId, spawn: &'a Spawn) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            let user = self.host(node)?.user.clone();
            let spawn = Spawn { user: user.or_else(|| spawn.user.clone()), ..spawn.clone() };
            let request = Request::Start { node: node.clone(), spawn: Box::new(spawn) };
            Ok(self.request_done(node, request, Purpose::Heal).await?)
        })
    }

    fn act<'a>(&'a self, node: &'a NodeId, action: NodeAction) -> LocalFuture<'a, Result<NodeEffect, Cause>> {
        Box::pin(async move {
            let purpose = if action.is_reset() { Purpose::Heal } else { Purpose::Work };
            let request = Request::Act { node: node.clone(), action, now_ns: now_ns() };
            match self.request(node, request, purpose).await? {
                Answer::NodeEffect(effect) => Ok(effect),
                other => Err(unexpected(node, &other).into()),
            }
        })
    }

    fn cut<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move { Ok(self.cut_at_receivers(id, links, CutMode::Drop).await?) })
    }

    fn reset<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move { Ok(self.cut_at_receivers(id, links, CutMode::Reset).await?) })
    }

    fn mend<'a>(&'a self, id: FaultId) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        Box::pin(async move { Ok(self.mend_at_receivers(id).await?) })
    }

    fn wipe<'a>(&'a self, node: &'a NodeId, folders: Vec<PathBuf>) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            for folder in folders {
                let path = folder.to_string_lossy().into_owned();
                let argv = ["find", &path, "-mindepth", "1", "-delete"].map(str::to_owned).to_vec();
                let limit_ms = FAULT_TIMEOUT.as_millis() as u64;
                let step = Step { argv, env: Vec::new(), cwd: PathBuf::from("/"), limit_ms };
                let ran = self.run(node, &step).await?;
                if ran.code != Some(0) {
                    return Err(format!("cannot empty {path}: {}", ran.stderr.trim()).into());
                }
            }
            Ok(())
        })
    }

    fn lost(&self) -> Option<String> {
        let (node, host) = self.hosts.iter().find(|(_, host)| host.client.has_expired.get())?;
        let lease = Duration::from_millis(host.hello.lease_ms);
        Some(format!("the agent on {node} was unreachable for {lease:?}, after which it kills its nodes"))
    }

    fn relay_trouble(&self) -> Option<&RelayTrouble> {
        Some(&self.relay_trouble)
    }

    fn exits(&self) -> Option<Exits> {
        self.exits.borrow_mut().take()
    }

    fn settle(&self) -> LocalFuture<'_, Result<(), Cause>> {
        Box::pin(async move {
            let requests = self.hosts.keys().map(|node| (node.clone(), Request::Settle {}));
            let mut answers = self.request_all(requests, Purpose::Work, CONNECT_LIMIT);
            while let Some((_, answer)) = answers.next().await {
                answer?;
            }
            Ok(())
        })
    }
}
