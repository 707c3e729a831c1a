//! The subreaper of one node: the ancestor of all processes of the node.
//!
//! An orphan becomes the child of its nearest subreaper (`PR_SET_CHILD_SUBREAPER` in prctl(2)). So a process
//! that leaves its process group, its session and its parent is still found here; and once this process has
//! no child, no process of the node is left. Each node has a subreaper of its own, because a common one could
//! not determine to which node an orphan belongs.
//!
//! It is one thread that waits for children and for requests. When the supervisor closes its end of the
//! socket, or dies, the subreaper kills all processes of the node and ends.
//!
//! The node runs as long as its main process; when that ends, all others are killed, as service managers do.
//! A main process that exits with code 0 may have started a daemon: then a process with a session of its own
//! becomes the main process. During a graceful stop, the node runs as long as any of its processes.

use super::bounded_output::BoundedOutput;
use super::descendants::{self, Descendant};
use super::fatal_signals::{FatalSignals, SEARCH_INTERVAL};
use super::graceful_stop::GracefulStop;
use super::interception::{self, Interception};
use super::process_tree::exit_with;
use super::processes::Identity;
use super::protocol::{
    Decoder, Exit, Notice, NumberedRequest, Request, RequestOutcome, Spawn, Status, StopRequest,
    SubreaperNotice, encode,
};
use super::resources::groups::Groups;
use super::resources::{freezer, freezer::Freeze};
use super::spawn::{SpawnContext, close_other_fds, spawn};
use super::supervisor::{child_signals, ended_child};
use elenchus_core::cluster::ProcessCounts;
use elenchus_core::fault::FAULT_TIMEOUT;
use elenchus_core::process::NodeId;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl;
use nix::sys::signal::{Signal, killpg};
use nix::sys::signalfd::SignalFd;
use nix::unistd::{ForkResult, Pid, fork, getsid};
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// How long processes may take to die or to stop. It is shorter than the timeout of a fault, so that the
/// error that names them is reported in time.
const TIMEOUT: Duration = FAULT_TIMEOUT.saturating_sub(Duration::from_secs(2));
/// How long a daemon may take to create its session after its parent has ended.
const DAEMON_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the processes are checked while they are to stop or to die.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// How often they are checked during a graceful stop, which may take long.
const SHUTDOWN_INTERVAL: Duration = Duration::from_millis(20);

/// Starts the subreaper of `node`, which reads requests from the returned socket; the first one must start
/// the node.
pub(super) fn begin(node: &NodeId, context: SpawnContext<'_>) -> io::Result<UnixStream> {
    let (parent_end, child_end) = UnixStream::pair()?;
    parent_end.set_nonblocking(true)?;
    child_end.set_nonblocking(true)?;
    // SAFETY: the supervisor has a single thread.
    match unsafe { fork() }? {
        ForkResult::Parent { .. } => Ok(parent_end),
        ForkResult::Child => exit_with(|| {
            let mut open = vec![child_end.as_raw_fd(), context.journal.file().as_raw_fd()];
            open.extend(context.network.map(AsRawFd::as_raw_fd));
            // Otherwise the socket of another node would stay open as long as this process runs.
            // SAFETY: this process ends in this closure; nothing above it uses the closed descriptors.
            unsafe { close_other_fds(open) };
            match NodeProcesses::new(node, context, child_end).and_then(NodeProcesses::run) {
                Ok(()) => 0,
                Err(error) => {
                    eprintln!("elenchus: the subreaper of {node}: {error}");
                    1
                }
            }
        }),
    }
}

/// Sends all of these bytes to a subreaper, or from it; the other end reads at once.
pub(super) fn send(mut socket: &UnixStream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match socket.write(bytes) {
            Ok(length) => bytes = &bytes[length..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let mut fds = [PollFd::new(socket.as_fd(), PollFlags::POLLOUT)];
                if poll(&mut fds, PollTimeout::from(1000u16))? == 0 {
                    return Err(error);
                }
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// The main process of the node.
#[derive(Clone, Copy)]
enum MainProcess {
    /// The node has not been started.
    NotStarted,
    /// It runs.
    Running(i32),
    /// It exited with code 0, and other processes are left. Until `until` one of them may become a daemon.
    Replaced { pid: i32, until: Instant },
    /// It has ended during a graceful stop, which is reported once no process is left.
    Outlived { pid: i32, status: Status },
    /// It has ended, and that was reported.
    Ended,
}

/// The state that the processes are to reach.
#[derive(Clone, Copy)]
enum TargetState {
    Running,
    /// All are to stop, since this time.
    Stopped(Instant),
    /// All are to die, since this time.
    Dead(Instant),
}

/// The processes of a node.
struct NodeProcesses<'a> {
    node: &'a NodeId,
    context: SpawnContext<'a>,
    children: SignalFd,
    /// `None`: the connection to the supervisor is closed.
    socket: Option<UnixStream>,
    decoder: Decoder,
    fatal_signals: FatalSignals,
    /// `None` if the processes write to their log themselves.
    output: Option<BoundedOutput>,
    main: MainProcess,
    /// The pid of the first process, which is also the id of its session.
    first_pid: i32,
    target: TargetState,
    /// Whether no daemon can replace the main process.
    is_job: bool,
    /// Whether a request has killed the node.
    is_killed: bool,
    shutdown: Option<GracefulStop>,
    /// Whether the node has a simulated disk that its calls of `sync` and `syncfs` do not reach.
    misses_syncs: bool,
    /// The names of the processes that were killed or stopped.
    affected: BTreeMap<Identity, String>,
    /// The cgroups in which the node starts.
    groups: Groups,
    /// The freezer, while they are to stop.
    freeze: Option<Freeze>,
    /// Whether the freezer has failed, so that signals are used instead.
    uses_signals: bool,
    /// The processes that a signal has stopped.
    stopped: Vec<Descendant>,
    /// Requests without an answer yet.
    starts: Vec<u64>,
    kills: Vec<u64>,
    pauses: Vec<u64>,
}

impl<'a> NodeProcesses<'a> {
    fn new(node: &'a NodeId, context: SpawnContext<'a>, socket: UnixStream) -> io::Result<NodeProcesses<'a>> {
        prctl::set_child_subreaper(true)?;

        Ok(NodeProcesses {
            node,
            context,
            children: child_signals()?,
            socket: Some(socket),
            decoder: Decoder::default(),
            fatal_signals: FatalSignals::default(),
            output: None,
            main: MainProcess::NotStarted,
            first_pid: 0,
            target: TargetState::Running,
            is_job: false,
            is_killed: false,
            shutdown: None,
            misses_syncs: false,
            affected: BTreeMap::new(),
            groups: Groups::default(),
            freeze: None,
            uses_signals: false,
            stopped: vec![],
            starts: vec![],
            kills: vec![],
            pauses: vec![],
        })
    }

    /// Runs until no process is left.
    fn run(mut self) -> io::Result<()> {
        loop {
            self.wait()?;
            self.output.iter_mut().for_each(BoundedOutput::copy);
            while let Ok(Some(_)) = self.children.read_signal() {}
            // Before requests are answered: a node that has ended by now does not run.
            self.reap();
            self.read_requests();
            let is_empty = self.reap();
            self.fatal_signals.check();
            if is_empty && (self.socket.is_none() || !matches!(self.main, MainProcess::NotStarted)) {
                self.finish();
                return Ok(());
            }
            self.check();
        }
    }

    fn wait(&self) -> io::Result<()> {
        let mut fds = vec![PollFd::new(self.children.as_fd(), PollFlags::POLLIN)];
        fds.extend(self.socket.as_ref().map(|socket| PollFd::new(socket.as_fd(), PollFlags::POLLIN)));
        let output = self.output.as_ref().and_then(BoundedOutput::pipe);
        fds.extend(output.map(|pipe| PollFd::new(pipe, PollFlags::POLLIN)));
        // There is no event for a process that another one starts, nor for one that stops.
        let polls = matches!(self.target, TargetState::Dead(_))
            || matches!(self.main, MainProcess::Replaced { .. })
            || !self.pauses.is_empty();
        let interval = match (polls, &self.shutdown) {
            (true, _) => CHECK_INTERVAL,
            (false, Some(_)) => SHUTDOWN_INTERVAL,
            (false, None) => SEARCH_INTERVAL,
        };
        match poll(&mut fds, PollTimeout::from(interval.as_millis() as u8)) {
            Ok(_) | Err(nix::errno::Errno::EINTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    // ---- children -------------------------------------------------------------------------------------

    /// Reaps all children that have ended. Returns whether no child is left.
    fn reap(&mut self) -> bool {
        loop {
            match ended_child() {
                Ok(Some((pid, status))) => {
                    if let Some(shutdown) = &mut self.shutdown {
                        shutdown.reaped(pid, status);
                    }
                    let is_main = matches!(self.main, MainProcess::Running(main) if main == pid);
                    self.fatal_signals.reaped(pid, status, is_main);
                    if is_main {
                        self.replace(pid, status);
                    }
                }
                Ok(None) => return false,
                Err(_) => return true,
            }
        }
    }

    /// The main process has ended.
    fn replace(&mut self, pid: i32, status: Status) {
        if self.shutdown.is_some() {
            self.main = MainProcess::Outlived { pid, status };
        } else if status == Status::Exited(0) && !self.is_job && !matches!(self.target, TargetState::Dead(_))
        {
            self.main = MainProcess::Replaced { pid, until: Instant::now() + DAEMON_TIMEOUT };
        } else {
            self.report_exit(pid, status);
        }
    }

    fn report_exit(&mut self, pid: i32, status: Status) {
        self.main = MainProcess::Ended;
        // The controller quotes the end of the log.
        self.output.iter_mut().for_each(BoundedOutput::flush);
        let exit = Exit { node: self.node.clone(), pid, status, expected: self.is_killed };
        self.notify(Notice::Exit(exit));
        self.die();
    }

    /// No process is left: sends the last answers.
    fn finish(&mut self) {
        match self.main {
            MainProcess::Replaced { pid, .. } => self.report_exit(pid, Status::Exited(0)),
            MainProcess::Outlived { pid, status } => {
                let status = self.shutdown.as_ref().and_then(GracefulStop::status).unwrap_or(status);
                self.report_exit(pid, status);
            }
            _ => {}
        }
        self.output.iter_mut().for_each(BoundedOutput::flush);
        crate::redirect::drain();
        // Processes that start in the same group later must not be frozen.
        self.thaw();
        let done = RequestOutcome { processes: self.counts(), ..RequestOutcome::default() };
        for id in std::mem::take(&mut self.kills) {
            self.notify(Notice::Done { id, done: done.clone() });
        }
        self.send_notice(&SubreaperNotice::Empty {});
    }

    // ---- requests -------------------------------------------------------------------------------------

    fn read_requests(&mut self) {
        let Some(socket) = &self.socket else { return };
        let (requests, is_open) = self.decoder.read(socket);
        requests.into_iter().for_each(|request| self.carry_out(request));
        if !is_open {
            self.lose_supervisor();
        }
    }

    fn lose_supervisor(&mut self) {
        self.socket = None;
        self.die();
    }

    fn carry_out(&mut self, NumberedRequest { id, request }: NumberedRequest) {
        match request {
            Request::Start { spawn, disk, .. } => self.start(id, &spawn, disk),
            Request::ShutDown { stop, .. } => self.shut_down(id, &stop),
            Request::Kill { .. } => {
                self.is_killed = true;
                self.kills.push(id);
                self.die();
            }
            Request::Signal { .. } => {
                self.is_killed = true;
                self.die();
                self.check();
                self.notify(Notice::Done { id, done: RequestOutcome::default() });
            }
            Request::Pause { .. } => self.pause(id),
            Request::Resume { .. } => self.resume(id),
        }
    }

    fn start(&mut self, id: u64, spawn_request: &Spawn, disk: Option<PathBuf>) {
        match (self.main, self.target) {
            (MainProcess::NotStarted, _) => self.start_main(id, spawn_request, disk),
            (MainProcess::Running(pid), TargetState::Running | TargetState::Stopped(_)) => {
                self.answer_start(id, pid)
            }
            (_, TargetState::Dead(since)) if since.elapsed() > TIMEOUT => {
                self.fail(id, format!("cannot start {}: {}", self.node, survivors()));
            }
            // Either a daemon is found, or the supervisor starts the node again once no process is left.
            _ => self.starts.push(id),
        }
    }

    fn start_main(&mut self, id: u64, spawn_request: &Spawn, disk: Option<PathBuf>) {
        self.groups = Groups::make(self.context.journal.token(), self.node.as_str());
        // Only its exit code decides about a job, and its output is shown as its own.
        if !spawn_request.is_job {
            self.fatal_signals.write_to(spawn_request.stderr.clone());
        }
        self.is_job = spawn_request.is_job;
        let has_disk = disk.is_some();
        let started = interception::prepare(disk, &spawn_request.redirects).and_then(|prepared| {
            let (interception, filter) = prepared.unzip();
            let bounded = spawn_request.output_max.map(|max| BoundedOutput::new(&spawn_request.stdout, max));
            let (output, pipe) = bounded.transpose()?.unzip();
            self.output = output;
            Ok((spawn(spawn_request, self.context, &self.groups, filter, pipe)?, interception))
        });
        match started {
            Ok((pid, interception)) => {
                // Only now, since the fork needs a single thread.
                let is_refused = interception.map(Interception::serve).is_some_and(|served| served.is_err());
                self.misses_syncs = has_disk && is_refused;
                (self.main, self.first_pid) = (MainProcess::Running(pid), pid);
                self.answer_start(id, pid);
            }
            Err(error) => {
                self.main = MainProcess::Ended;
                self.fail(id, format!("cannot start {}: {error}", self.node));
            }
        }
    }

    fn answer_start(&mut self, id: u64, pid: i32) {
        let subreaper = Some(std::process::id() as i32);
        self.notify(Notice::Done {
            id,
            done: RequestOutcome {
                pid: Some(pid),
                subreaper,
                misses_syncs: self.misses_syncs,
                ..RequestOutcome::default()
            },
        });
    }

    fn shut_down(&mut self, id: u64, request: &StopRequest) {
        let is_running = matches!(self.target, TargetState::Running);
        if let (None, MainProcess::Running(main), true) = (&self.shutdown, self.main, is_running) {
            match GracefulStop::new(request, main) {
                Ok(shutdown) => self.shutdown = Some(shutdown),
                Err(why) => return self.fail(id, why),
            }
        }
        let processes = self.shutdown.as_ref().map(GracefulStop::running_servers).unwrap_or_default();
        self.notify(Notice::Done { id, done: RequestOutcome { processes, ..RequestOutcome::default() } });
    }

    fn pause(&mut self, id: u64) {
        match (self.main, self.target) {
            (MainProcess::NotStarted | MainProcess::Ended, _) | (_, TargetState::Dead(_)) => {
                self.fail(id, format!("{} is not running", self.node));
            }
            (_, TargetState::Running | TargetState::Stopped(_)) => {
                if self.pauses.is_empty() {
                    self.target = TargetState::Stopped(Instant::now());
                    self.affected.clear();
                }
                self.pauses.push(id);
            }
        }
    }

    fn resume(&mut self, id: u64) {
        self.fail_pauses("was resumed before the pause took effect");
        if let TargetState::Stopped(_) = self.target {
            self.target = TargetState::Running;
        }
        self.uses_signals = false;
        self.thaw();
        self.notify(Notice::Done { id, done: RequestOutcome::default() });
    }

    /// Fails all pauses that can no longer succeed.
    fn fail_pauses(&mut self, why: &str) {
        for id in std::mem::take(&mut self.pauses) {
            self.fail(id, format!("{} {why}", self.node));
        }
    }

    fn thaw(&mut self) {
        std::mem::take(&mut self.stopped).iter().for_each(|process| process.signal(Signal::SIGCONT));
        if let Some(Err(error)) = self.freeze.take().map(|freeze| freeze.end(true)) {
            eprintln!("elenchus: cannot thaw {}: {error}", self.node);
        }
    }

    // ---- processes ------------------------------------------------------------------------------------

    fn die(&mut self) {
        if !matches!(self.target, TargetState::Dead(_)) {
            self.target = TargetState::Dead(Instant::now());
            self.affected.clear();
        }
        self.fail_pauses("exited before the pause took effect");
    }

    /// Continues to stop or kill processes, or to look for a daemon.
    fn check(&mut self) {
        if let MainProcess::Replaced { pid, until } = self.main {
            self.find_daemon(pid, until);
        }
        match self.target {
            TargetState::Running => self.shutdown.iter_mut().for_each(GracefulStop::advance),
            TargetState::Dead(since) => self.kill(since),
            TargetState::Stopped(_) if self.pauses.is_empty() => {}
            TargetState::Stopped(since) => self.stop(since),
        }
    }

    /// Looks for a daemon, which has left the session in which it was started.
    fn find_daemon(&mut self, pid: i32, until: Instant) {
        let first_pid = Pid::from_raw(self.first_pid);
        let has_left =
            |process: &Descendant| getsid(Some(Pid::from_raw(process.pid))).is_ok_and(|it| it != first_pid);
        let daemon =
            descendants::find_all().into_iter().find(|process| process.is_child && has_left(process));
        match daemon {
            Some(daemon) => {
                self.main = MainProcess::Running(daemon.pid);
                for id in std::mem::take(&mut self.starts) {
                    self.answer_start(id, daemon.pid);
                }
            }
            // A stopped process cannot leave its session.
            None if Instant::now() < until || matches!(self.target, TargetState::Stopped(_)) => {}
            None => self.report_exit(pid, Status::Exited(0)),
        }
    }

    fn kill(&mut self, since: Instant) {
        let processes = self.find_processes();
        // This also ends processes that start others faster than they are found.
        self.groups.kill();
        if let MainProcess::Running(pid) = self.main {
            // This works even where `/proc` shows no processes. The group may not exist.
            let _ = killpg(Pid::from_raw(pid), Signal::SIGKILL);
        }
        processes.iter().for_each(|process| process.signal(Signal::SIGKILL));
        if since.elapsed() > TIMEOUT {
            for id in std::mem::take(&mut self.kills) {
                self.fail(id, survivors());
            }
        }
    }

    fn stop(&mut self, since: Instant) {
        let processes = self.find_processes();
        let pids: Vec<i32> = processes.iter().map(|process| process.pid).collect();
        let frozen = if self.uses_signals { None } else { self.freeze(&pids).ok() };
        let all_stopped = match frozen {
            Some(is_frozen) => is_frozen,
            None => self.signal_stop(&processes),
        };
        if all_stopped {
            let done = RequestOutcome { processes: self.counts(), ..RequestOutcome::default() };
            for id in std::mem::take(&mut self.pauses) {
                self.notify(Notice::Done { id, done: done.clone() });
            }
        } else if since.elapsed() > TIMEOUT {
            let running = processes.iter().filter(|process| !process.is_stopped());
            let why = format!("cannot pause {}: {}", self.node, describe(running));
            for id in std::mem::take(&mut self.pauses) {
                self.fail(id, why.clone());
            }
        }
    }

    /// Freezes all processes. Returns whether all are frozen.
    fn freeze(&mut self, pids: &[i32]) -> io::Result<bool> {
        if self.freeze.is_none() {
            freezer::probe().map_err(io::Error::other)?;
            self.freeze = Some(Freeze::begin(self.context.journal.token(), self.node.as_str())?);
        }
        let freeze = self.freeze.as_ref().expect("it was just begun");
        Ok(freeze.add_processes(pids)? == 0 && freeze.is_complete()?)
    }

    /// Stops the processes that run. Returns whether there were none.
    fn signal_stop(&mut self, processes: &[Descendant]) -> bool {
        if !self.uses_signals {
            self.thaw();
            self.uses_signals = true;
        }
        let needs_signal = |process: &&Descendant| {
            !process.is_stopped() || process.is_held() && !self.stopped.contains(process)
        };
        let running: Vec<Descendant> = processes.iter().filter(needs_signal).copied().collect();
        for process in &running {
            process.signal(Signal::SIGSTOP);
            if !self.stopped.contains(process) {
                self.stopped.push(*process);
            }
        }
        running.is_empty()
    }

    /// All processes of the node; their names are recorded as the proof.
    fn find_processes(&mut self) -> Vec<Descendant> {
        let processes = descendants::find_all();
        for process in &processes {
            if !self.affected.contains_key(&process.seen) {
                self.affected.extend(process.name().map(|name| (process.seen, name)));
            }
        }
        processes
    }

    fn counts(&self) -> ProcessCounts {
        let mut counts = ProcessCounts::new();
        self.affected.values().for_each(|name| *counts.entry(name.clone()).or_default() += 1);
        counts
    }

    // ---- the supervisor -------------------------------------------------------------------------------

    fn fail(&mut self, id: u64, why: String) {
        self.notify(Notice::Failed { id, why });
    }

    fn notify(&mut self, notice: Notice) {
        self.send_notice(&SubreaperNotice::Notice(notice));
    }

    fn send_notice(&mut self, notice: &SubreaperNotice) {
        // If the supervisor has ended, the message is not needed.
        let _ = self.socket.as_ref().map(|socket| send(socket, &encode(notice)));
    }
}

/// The processes that have survived SIGKILL.
fn survivors() -> String {
    format!(
        "still running {} s after SIGKILL: {}",
        TIMEOUT.as_secs(),
        describe(descendants::find_all().iter())
    )
}

fn describe<'a>(processes: impl Iterator<Item = &'a Descendant>) -> String {
    let named = processes.filter_map(|process| Some(format!("{} (pid {})", process.name()?, process.pid)));
    let each: Vec<String> = named.collect();
    if each.is_empty() { "processes that /proc does not show".into() } else { each.join(", ") }
}
