//! The supervisor: starts, kills and stops the nodes of a trial, and ends all of them with the trial.
//!
//! It is a single thread that waits for five events: requests of the controller, answers of subreapers,
//! children that end, the end of the controller, the end of the outer process. Each start of a node has a
//! [subreaper](super::subreaper) of its own, which carries out the requests for the node; the supervisor
//! forwards requests and answers. In a pid namespace it is init: when it ends, the kernel ends all other
//! processes in the namespace. Without one it is a subreaper itself, for orphans of other processes of the
//! trial. It makes no decisions and never waits until a request took effect.
//!
//! Requests name an instance (`n1/pd`, or `n1` without roles). The first request for an instance adds it;
//! all instances of a node start in that node's network namespace.

use super::journal::Journal;
use super::protocol::{
    Decoder, Exit, Notice, NumberedRequest, Request, RequestOutcome, Status, SubreaperNotice, encode,
};
use super::spawn::SpawnContext;
use super::subreaper;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::Signal;
use nix::sys::signalfd::{SfdFlags, SignalFd};
use std::collections::BTreeMap;
use std::io::{self, PipeReader, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;

/// An instance, with its processes if it has any.
struct Instance {
    id: NodeId,
    started: Option<StartedNode>,
    /// Why it is unknown which of its processes run; `None`: it is known.
    unknown_because: Option<String>,
}

/// A started node, until none of its processes is left.
struct StartedNode {
    /// The connection to the subreaper.
    socket: UnixStream,
    decoder: Decoder,
    /// The main process of the node; 0 until it is known.
    main: i32,
    /// Requests that the subreaper has not answered yet.
    unanswered: Vec<NumberedRequest>,
}

/// What is known of a subreaper after reading from its socket.
enum SubreaperState {
    Running,
    /// No process of the node is left.
    Empty,
    /// The subreaper has ended without reporting that no process is left.
    Lost,
}

/// The supervisor.
pub(super) struct Supervisor {
    /// The nodes, each with its network namespace if it has one.
    networks: BTreeMap<NodeId, Option<OwnedFd>>,
    instances: Vec<Instance>,
    journal: Arc<Journal>,
    is_init: bool,
    controller: i32,
    /// `None` once the controller has closed its end.
    socket: Option<UnixStream>,
    decoder: Decoder,
    outgoing: Vec<u8>,
    /// Runs once, before the first node starts.
    pub before_first_start: Option<fn()>,
}

/// Why the supervisor stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StopReason {
    /// The controller ended like this.
    Controller(Status),
    /// The outer process has ended, or ends the trial.
    Outer,
}

impl Supervisor {
    /// A supervisor of these nodes, each with its network namespace if it has one. `controller` is the pid of
    /// the process at the other end of `socket`.
    pub fn new(
        nodes: Vec<(NodeId, Option<OwnedFd>)>,
        journal: Arc<Journal>,
        is_init: bool,
        controller: i32,
        socket: UnixStream,
    ) -> io::Result<Supervisor> {
        socket.set_nonblocking(true)?;
        Ok(Supervisor {
            networks: nodes.into_iter().collect_map(),
            instances: vec![],
            journal,
            is_init,
            controller,
            socket: Some(socket),
            decoder: Decoder::default(),
            outgoing: vec![],
            before_first_start: None,
        })
    }

    /// Runs until the controller or the outer process (`lifeline`) ends.
    pub fn run(&mut self, lifeline: &PipeReader, children: &SignalFd) -> io::Result<StopReason> {
        loop {
            if self.wait(lifeline, children)? {
                return Ok(StopReason::Outer);
            }
            while let Ok(Some(_)) = children.read_signal() {}
            if let Some(status) = self.reap() {
                return Ok(StopReason::Controller(status));
            }
            (0..self.instances.len()).for_each(|index| self.read_subreaper(index));
            self.read_requests();
            self.flush();
        }
    }

    /// Waits for the next event. Returns whether the outer process has ended.
    fn wait(&self, lifeline: &PipeReader, children: &SignalFd) -> io::Result<bool> {
        let mut fds = vec![
            PollFd::new(lifeline.as_fd(), PollFlags::POLLIN),
            PollFd::new(children.as_fd(), PollFlags::POLLIN),
        ];
        if let Some(socket) = &self.socket {
            let out = if self.outgoing.is_empty() { PollFlags::empty() } else { PollFlags::POLLOUT };
            fds.push(PollFd::new(socket.as_fd(), PollFlags::POLLIN | out));
        }
        let runs = self.instances.iter().filter_map(|node| node.started.as_ref());
        fds.extend(runs.map(|started| PollFd::new(started.socket.as_fd(), PollFlags::POLLIN)));
        match poll(&mut fds, PollTimeout::NONE) {
            Ok(_) | Err(nix::errno::Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }
        // Nothing more is sent on the lifeline: readable means closed.
        Ok(fds[0].any().unwrap_or(false))
    }

    /// Reaps all children that have ended: subreapers, whose sockets provide the details, and orphans.
    /// Returns how the controller ended, if it did.
    fn reap(&mut self) -> Option<Status> {
        let mut ended = None;
        while let Ok(Some((pid, status))) = ended_child() {
            if pid == self.controller {
                ended = Some(status);
            }
        }
        ended
    }

    // ---- the subreapers -------------------------------------------------------------------------------

    /// Reads the messages of the subreaper of a node.
    fn read_subreaper(&mut self, index: usize) {
        let Some(started) = &mut self.instances[index].started else { return };
        let (notices, state) = started.read();
        notices.iter().for_each(|notice| self.notify(notice));
        if let SubreaperState::Running = state {
            return;
        }
        let started = self.instances[index].started.take().expect("it was just read");
        if let SubreaperState::Lost = state {
            self.subreaper_lost(index, started.main);
        }
        // The subreaper has ended without answering these requests; they are carried out without it.
        started.unanswered.into_iter().for_each(|request| self.carry_out(request));
    }

    /// The subreaper of a node was killed, and its main process with it. Other processes of the node can no
    /// longer be found: they end with the trial.
    fn subreaper_lost(&mut self, index: usize, pid: i32) {
        let node = &mut self.instances[index];
        let why = format!(
            "{}: its subreaper exited unexpectedly; some of the node's processes may still be running",
            node.id
        );
        node.unknown_because = Some(why);
        let status = Status::Killed(Signal::SIGKILL as i32);
        let exit = Exit { node: node.id.clone(), pid, status, expected: false };
        self.notify(&Notice::Exit(exit));
    }

    // ---- the controller -------------------------------------------------------------------------------

    fn read_requests(&mut self) {
        let Some(socket) = &self.socket else { return };
        let (requests, is_open) = self.decoder.read(socket);
        requests.into_iter().for_each(|request| self.carry_out(request));
        if !is_open {
            self.lose_controller();
        }
    }

    /// No requests can come any more: all nodes are ended. The controller may continue without them.
    fn lose_controller(&mut self) {
        self.socket = None;
        // A subreaper kills its node when its socket is closed.
        self.instances.iter_mut().for_each(|node| node.started = None);
    }

    fn carry_out(&mut self, numbered: NumberedRequest) {
        let NumberedRequest { id, request } = &numbered;
        let (id, node) = (*id, request.node());
        let Some(index) = self.index_of(node) else {
            let why = format!("the trial has no node {node}");
            return self.notify(&Notice::Failed { id, why });
        };
        if self.instances[index].started.is_some() {
            return self.forward(index, numbered);
        }
        let notice = match (request, &self.instances[index].unknown_because) {
            (Request::Resume { .. }, _)
            | (Request::Kill { .. } | Request::Signal { .. } | Request::ShutDown { .. }, None) => {
                Notice::Done { id, done: RequestOutcome::default() }
            }
            (_, Some(why)) => Notice::Failed { id, why: why.clone() },
            (Request::Pause { .. }, None) => Notice::Failed { id, why: format!("{node} is not running") },
            (Request::Start { .. }, None) => match self.start_subreaper(index) {
                Ok(()) => return self.forward(index, numbered),
                Err(error) => Notice::Failed { id, why: format!("cannot start {node}: {error}") },
            },
        };
        self.notify(&notice);
    }

    /// The index of an instance, which is added if it is new. `None`: the trial does not have its node.
    fn index_of(&mut self, id: &NodeId) -> Option<usize> {
        self.instances.iter().position(|instance| instance.id == *id).or_else(|| {
            self.networks.get(&id.node())?;
            self.instances.push(Instance { id: id.clone(), started: None, unknown_because: None });
            Some(self.instances.len() - 1)
        })
    }

    /// Starts the subreaper of a node, which then expects the start request.
    fn start_subreaper(&mut self, index: usize) -> io::Result<()> {
        if let Some(prepare) = self.before_first_start.take() {
            prepare();
        }
        let Instance { id, started, .. } = &mut self.instances[index];
        let context = SpawnContext {
            network: self.networks[&id.node()].as_ref(),
            journal: &self.journal,
            is_seen_outside: !self.is_init,
        };
        let socket = subreaper::begin(id, context)?;
        *started = Some(StartedNode { socket, decoder: Decoder::default(), main: 0, unanswered: vec![] });
        Ok(())
    }

    /// Forwards a request to the subreaper of a node.
    fn forward(&mut self, index: usize, numbered: NumberedRequest) {
        let started = self.instances[index].started.as_mut().expect("the caller has checked");
        // If it has ended, the request is carried out without it.
        let _ = subreaper::send(&started.socket, &encode(&numbered));
        started.unanswered.push(numbered);
    }

    fn notify(&mut self, notice: &Notice) {
        self.outgoing.extend(encode(notice));
    }

    /// Sends as much as the socket accepts; the rest is sent later, because the supervisor must not block.
    fn flush(&mut self) {
        let Some(socket) = &mut self.socket else { return self.outgoing.clear() };
        while !self.outgoing.is_empty() {
            match socket.write(&self.outgoing) {
                Ok(length) => drop(self.outgoing.drain(..length)),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(_) => return self.lose_controller(),
            }
        }
    }
}

impl StartedNode {
    /// The messages of the subreaper for the controller, and its state.
    fn read(&mut self) -> (Vec<Notice>, SubreaperState) {
        let (received, is_open) = self.decoder.read(&self.socket);
        let mut notices = vec![];
        for notice in received {
            let SubreaperNotice::Notice(notice) = notice else { return (notices, SubreaperState::Empty) };
            self.record(&notice);
            notices.push(notice);
        }
        (notices, if is_open { SubreaperState::Running } else { SubreaperState::Lost })
    }

    /// Updates the state after an answer.
    fn record(&mut self, notice: &Notice) {
        match notice {
            Notice::Done { id, done } => {
                self.main = done.pid.unwrap_or(self.main);
                self.unanswered.retain(|request| request.id != *id);
            }
            Notice::Failed { id, .. } => self.unanswered.retain(|request| request.id != *id),
            Notice::Exit(_) => {}
        }
    }
}

/// The next child that has ended: its pid and status. `None`: all others run. An error: there are no others.
/// Unlike in `nix`, the number of a signal without a name is no error.
pub(super) fn ended_child() -> io::Result<Option<(i32, Status)>> {
    let mut status = 0;
    // SAFETY: the kernel writes one integer to where the pointer shows.
    match unsafe { libc::waitpid(-1, &mut status, libc::WNOHANG) } {
        0 => Ok(None),
        -1 => Err(io::Error::last_os_error()),
        pid if libc::WIFSIGNALED(status) => Ok(Some((pid, Status::Killed(libc::WTERMSIG(status))))),
        pid => Ok(Some((pid, Status::Exited(libc::WEXITSTATUS(status))))),
    }
}

/// A descriptor that is readable when a child has ended. `SIGCHLD` must be blocked.
pub(super) fn child_signals() -> nix::Result<SignalFd> {
    SignalFd::with_flags(&Signal::SIGCHLD.into(), SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)
}
