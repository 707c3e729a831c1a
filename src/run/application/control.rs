//! Serves the requests of `elenchus fault` and `elenchus up`.

use super::Application;
use super::protocol::{self, Healed, Node, Request, RequestedFault, Status};
use crate::run::Failed;
use elenchus_core::cluster::Cluster;
use elenchus_core::fault::{Fault, FaultId, Proof};
use elenchus_core::note::NoteKind;
use elenchus_nemeses::Definition;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Mutex;
use tokio::task::spawn_local;

const REQUEST_BYTES_MAX: u64 = 1 << 20;
/// How long a fault on the leader waits for an election.
const ELECTION_TIME_MAX: Duration = Duration::from_secs(15);
/// The pause after a connection could not be accepted.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The faults that were requested, by their ids.
#[derive(Default)]
pub(super) struct RequestedFaults {
    in_force: RefCell<BTreeMap<u32, RequestedFault>>,
    /// A test may heal a fault whose time has passed, and must still learn whether it hit.
    healed: RefCell<BTreeMap<u32, RequestedFault>>,
    /// Held while one changes, so that healing all of them misses none.
    changing: Mutex<()>,
}

impl RequestedFaults {
    pub fn were_any_healed(&self) -> bool {
        !self.healed.borrow().is_empty()
    }
}

/// Answers requests until the trial ends.
pub(super) fn serve(application: Rc<Application>) -> Result<(), Failed> {
    let listen = || {
        let listener = protocol::listen(&application.folder)?;
        listener.set_nonblocking(true)?;
        UnixListener::from_std(listener)
    };
    let listener = listen().map_err(|error| {
        Failed::Setup(format!(
            "cannot make a socket in the trial's directory: {error}; choose another with --store"
        ))
    })?;
    spawn_local(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(spawn_local(answer(stream, application.clone()))),
                Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
    });
    Ok(())
}

async fn answer(mut stream: UnixStream, application: Rc<Application>) -> io::Result<()> {
    let mut line = String::new();
    BufReader::new((&mut stream).take(REQUEST_BYTES_MAX)).read_line(&mut line).await?;
    let answer: Result<Value, String> = match serde_json::from_str(&line) {
        Ok(Request::Status) => Ok(json!(application.status().await)),
        Ok(Request::Environment) => Ok(json!(application.environment)),
        Ok(Request::Inject { fault, lasts }) => application.inject(*fault, lasts).await.map(|it| json!(it)),
        Ok(Request::Heal { id }) => application.heal(id).await.map(|healed| json!(healed)),
        Ok(Request::Refused { why }) => {
            application.command.record(NoteKind::Requested.with(vec![("refused", why)]));
            Ok(Value::Null)
        }
        Ok(Request::Stop) => {
            application.is_stopped.set(true);
            application.requests.wake();
            Ok(Value::Null)
        }
        Err(error) => {
            Err(format!("the trial does not understand this request, and may be of another version: {error}"))
        }
    };
    stream.write_all(format!("{}\n", json!(answer)).as_bytes()).await
}

impl Application {
    async fn status(&self) -> Status {
        let leaders = match self.cluster.has_leader_probe() {
            true => Some(self.cluster.leading_nodes().await.iter().map(ToString::to_string).collect()),
            false => None,
        };
        let nodes = self.gateway.nodes.iter();
        Status {
            nodes: nodes
                .map(|node| Node { node: node.name.clone(), addresses: node.addresses.clone() })
                .collect(),
            leaders,
            workers: self.workers.instances().iter().map(ToString::to_string).collect(),
            faults: self.faults.in_force.borrow().values().cloned().collect(),
        }
    }

    async fn inject(
        self: &Rc<Self>,
        fault: Fault,
        lasts: Option<Duration>,
    ) -> Result<RequestedFault, String> {
        if fault.is_at_leaders() {
            self.await_leader(ELECTION_TIME_MAX).await;
        }
        let _changing = self.faults.changing.lock().await;
        let name = fault.name().to_owned();
        let must_hit = Definition::of(&fault).hits_at_once();
        let (id, result) = self.requests.inject(fault).await?;
        let proof = match result {
            Ok(proof) if proof.hit || !must_hit => proof,
            result => {
                // It may be in force in part. The history has any further error.
                let _ = self.requests.heal(id).await;
                let why = result.map_or_else(|why| why.to_string(), |proof| proof.text);
                return Err(format!("`{name}` is not in force: {why}"));
            }
        };
        let injected = RequestedFault {
            id: id.0,
            fault: name,
            nodes: nodes_of(&proof),
            hit: proof.hit,
            proof: proof.text,
        };
        self.faults.in_force.borrow_mut().insert(id.0, injected.clone());
        if let Some(lasts) = lasts {
            let application = self.clone();
            spawn_local(async move {
                tokio::time::sleep(lasts).await;
                application.heal(Some(id.0)).await
            });
        }
        Ok(injected)
    }

    /// Heals one requested fault, or all. After the last one, it waits until the nodes and workers are ready.
    pub(super) async fn heal(&self, only: Option<u32>) -> Result<Healed, String> {
        let changing = self.faults.changing.lock().await;
        let is_meant = |fault: &&RequestedFault| only.is_none_or(|id| id == fault.id);
        let faults = Vec::from_iter(self.faults.in_force.borrow().values().rev().filter(is_meant).cloned());
        if let (Some(id), []) = (only, &faults[..]) {
            let earlier = self.faults.healed.borrow().get(&id).cloned();
            let earlier = earlier.ok_or_else(|| format!("fault {id} is not in force"))?;
            drop(changing);
            return Ok(self.after_healing(vec![earlier]).await);
        }
        let mut healed = Vec::new();
        let mut errors = Vec::new();
        for fault in faults {
            match self.requests.heal(FaultId(fault.id)).await? {
                Ok(proof) => {
                    self.faults.in_force.borrow_mut().remove(&fault.id);
                    let fault = RequestedFault { hit: fault.hit || proof.hit, proof: proof.text, ..fault };
                    self.faults.healed.borrow_mut().insert(fault.id, fault.clone());
                    healed.push(fault);
                }
                Err(why) => {
                    errors.push(format!("fault {} ({}) could not be healed: {why}", fault.id, fault.fault))
                }
            }
        }
        drop(changing);
        if !errors.is_empty() {
            return Err(errors.join("; "));
        }
        Ok(self.after_healing(healed).await)
    }

    async fn after_healing(&self, healed: Vec<RequestedFault>) -> Healed {
        let was_last = !healed.is_empty() && self.faults.in_force.borrow().is_empty();
        let not_ready = if was_last { self.await_recovery().await } else { Vec::new() };
        Healed { healed, not_ready }
    }
}

/// The nodes that a fault affects. Those of a partition are at either end of its links.
fn nodes_of(proof: &Proof) -> Vec<String> {
    let of_links =
        proof.links.iter().flat_map(|link| [&link.from, &link.to]).filter(|_| proof.nodes.is_empty());
    BTreeSet::from_iter(proof.nodes.iter().chain(of_links)).into_iter().map(ToString::to_string).collect()
}
