//! The connection of the controller to the supervisor: starts, kills, pauses and resumes nodes, and receives
//! their exits.
//!
//! Each request is answered after it took effect, so the caller need not check. Dropping a future abandons
//! the answer, not the request.

use super::protocol::write_lines;
use super::protocol::{
    Decoder, Exit, Notice, NumberedRequest, Request, RequestOutcome, Spawn, StopRequest, encode,
};
use elenchus_core::cluster::ProcessCounts;
use elenchus_core::process::NodeId;
use std::collections::BTreeMap;
use std::io;
use std::os::unix::net::UnixStream as Socket;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tokio::net::unix::OwnedReadHalf;
use tokio::sync::{mpsc, oneshot};

/// Why the supervisor did not carry out a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SupervisorError {
    /// It failed, for this reason.
    #[error("{0}")]
    Failed(String),
    /// It has ended, and all nodes with it.
    #[error("the supervisor is gone")]
    Gone,
}

/// The exits of nodes as they happen, also of those that a request killed, marked as expected.
pub type Exits = mpsc::UnboundedReceiver<Exit>;

/// The socket of the supervisor before it is registered in a runtime.
#[derive(Debug)]
pub struct SupervisorSocket {
    socket: Socket,
}

impl SupervisorSocket {
    /// The end of the controller.
    pub(super) fn new(socket: Socket) -> SupervisorSocket {
        SupervisorSocket { socket }
    }

    /// Starts to read messages in the current tokio runtime, as long as that runtime is driven.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn connect(self) -> io::Result<(Supervisor, Exits)> {
        self.socket.set_nonblocking(true)?;
        let (reader, writer) = UnixStream::from_std(self.socket)?.into_split();
        let pending = PendingRequests::default();
        let (exits, exit_receiver) = mpsc::unbounded_channel();
        let (requests, lines) = mpsc::unbounded_channel();
        tokio::spawn(read_messages(reader, pending.clone(), exits));
        tokio::spawn(write_lines(writer, lines));
        Ok((Supervisor { requests, pending }, exit_receiver))
    }
}

/// Starts and ends the nodes. Clones use the same connection.
#[derive(Clone, Debug)]
pub struct Supervisor {
    requests: mpsc::UnboundedSender<Vec<u8>>,
    pending: PendingRequests,
}

impl Supervisor {
    /// Starts a node's process, unless it runs. Returns its pid in the pid namespace of the controller.
    pub async fn start(&self, node: &NodeId, spawn: &Spawn) -> Result<i32, SupervisorError> {
        self.start_tree(node, spawn, None).await.map(|started| started.pid)
    }

    /// Like [`Supervisor::start`]; also returns the subreaper of the node. `disk` is its simulated disk.
    pub(crate) async fn start_tree(
        &self,
        node: &NodeId,
        spawn: &Spawn,
        disk: Option<PathBuf>,
    ) -> Result<Started, SupervisorError> {
        let done =
            self.send(Request::Start { node: node.clone(), spawn: Box::new(spawn.clone()), disk }).await?;
        match (done.pid, done.subreaper) {
            (Some(pid), Some(subreaper)) => Ok(Started { pid, subreaper, misses_syncs: done.misses_syncs }),
            _ => Err(SupervisorError::Failed(format!("{node} was started but has no process"))),
        }
    }

    /// Begins to stop a node gracefully, unless that has begun. Returns its servers that still run.
    pub(crate) async fn shut_down(
        &self,
        node: &NodeId,
        stop: StopRequest,
    ) -> Result<ProcessCounts, SupervisorError> {
        self.send(Request::ShutDown { node: node.clone(), stop }).await.map(|done| done.processes)
    }

    /// Like [`Supervisor::kill`]; returns the killed processes.
    pub async fn kill(&self, node: &NodeId) -> Result<ProcessCounts, SupervisorError> {
        self.send(Request::Kill { node: node.clone() }).await.map(|done| done.processes)
    }

    /// Like [`Supervisor::kill`], but returns as soon as the processes have got the signal. One that is inside a
    /// system call may still exist then, but never returns from it.
    pub(crate) async fn signal(&self, node: &NodeId) -> Result<(), SupervisorError> {
        self.send(Request::Signal { node: node.clone() }).await.map(drop)
    }

    /// Like [`Supervisor::pause`]; returns the stopped processes.
    pub async fn pause(&self, node: &NodeId) -> Result<ProcessCounts, SupervisorError> {
        self.send(Request::Pause { node: node.clone() }).await.map(|done| done.processes)
    }

    /// Continues all processes of a node. Returns when they run; at once if there is none.
    pub async fn resume(&self, node: &NodeId) -> Result<(), SupervisorError> {
        self.send(Request::Resume { node: node.clone() }).await.map(drop)
    }

    async fn send(&self, request: Request) -> Result<RequestOutcome, SupervisorError> {
        let (answer, answer_receiver) = oneshot::channel();
        let id = self.pending.add(answer).ok_or(SupervisorError::Gone)?;
        self.requests.send(encode(&NumberedRequest { id, request })).map_err(|_| SupervisorError::Gone)?;
        answer_receiver.await.map_err(|_| SupervisorError::Gone)?
    }
}

/// The processes of a node that was started.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Started {
    /// Its main process.
    pub pid: i32,
    /// The subreaper of the node.
    pub subreaper: i32,
    /// Whether its calls of `sync` and `syncfs` do not reach its simulated disk.
    pub misses_syncs: bool,
}

type Answer = oneshot::Sender<Result<RequestOutcome, SupervisorError>>;

/// The requests that wait for an answer.
#[derive(Clone, Debug, Default)]
struct PendingRequests(Arc<Mutex<Pending>>);

#[derive(Debug, Default)]
struct Pending {
    last: u64,
    open: BTreeMap<u64, Answer>,
    /// The supervisor is gone.
    is_closed: bool,
}

impl PendingRequests {
    fn lock(&self) -> MutexGuard<'_, Pending> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The id for a request; `None` if the supervisor has ended.
    fn add(&self, answer: Answer) -> Option<u64> {
        let Pending { last, open, is_closed: false } = &mut *self.lock() else { return None };
        *last += 1;
        open.insert(*last, answer);
        Some(*last)
    }
}

async fn read_messages(
    mut reader: OwnedReadHalf,
    pending: PendingRequests,
    exits: mpsc::UnboundedSender<Exit>,
) {
    let mut decoder = Decoder::default();
    let mut buffer = vec![0; 1 << 14];
    while let Ok(length @ 1..) = reader.read(&mut buffer).await {
        // The supervisor is the same program: an invalid message means that it is broken.
        let Ok(notices) = decoder.push::<Notice>(&buffer[..length]) else { break };
        for notice in notices {
            let (id, result) = match notice {
                Notice::Done { id, done } => (id, Ok(done)),
                Notice::Failed { id, why } => (id, Err(SupervisorError::Failed(why))),
                Notice::Exit(exit) => {
                    // The receiver is dropped if exits are not needed.
                    let _ = exits.send(exit);
                    continue;
                }
            };
            if let Some(answer) = pending.lock().open.remove(&id) {
                let _ = answer.send(result);
            }
        }
    }
    // Dropping the senders ends the requests that wait.
    *pending.lock() = Pending { is_closed: true, ..Pending::default() };
}
