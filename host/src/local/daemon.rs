//! A supervisor whose controller is an agent: both outlive the process that started them.
//!
//! ```text
//! the command (ends when the agent is ready) → supervisor (subreaper, own session) → agent
//!                                                                                  ↘ a subreaper for each node → the node
//! ```
//!
//! When one of them ends, the other cleans up: when the agent ends, for whatever reason, the supervisor
//! undoes its faults and ends all nodes; when the supervisor dies, the subreapers kill the nodes and the
//! kernel sends SIGTERM to the agent. Only `kill -9` of both at once leaves something behind, which is listed
//! in the journal.

use super::HostError;
use super::handle::SupervisorSocket;
use super::journal::Journal;
use super::process_tree::{EXIT_BROKEN, KILL_TIMEOUT, exit_with, set_close_on_exec};
use super::shared_memory::{self, HostMounts};
use super::supervisor::{StopReason, Supervisor, child_signals};
use super::{processes, resources};
use elenchus_core::process::NodeId;
use nix::sys::prctl;
use nix::sys::signal::{SigSet, SigmaskHow, Signal, sigprocmask};
use nix::sys::stat::{Mode, umask};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, chdir, dup2_stderr, dup2_stdin, dup2_stdout, fork, getppid, setsid};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::{File, OpenOptions};
use std::io::{self, PipeWriter, Read, Write, pipe};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;

/// What a new agent is given.
pub(crate) struct AgentContext {
    /// The connection to its supervisor; to be connected inside a tokio runtime.
    pub line: SupervisorSocket,
    /// The journal of its directory.
    pub journal: Arc<Journal>,
    /// The pid of its supervisor, which is its parent as long as it runs.
    pub supervisor: Pid,
    /// The process that started the agent reads what is written here before it is closed.
    pub ready: PipeWriter,
}

/// The paths of a daemon.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DaemonPaths<'a> {
    /// Its directory (absolute), which becomes its working directory and contains the journal.
    pub folder: &'a Path,
    /// The file to which its standard output and error are appended.
    pub log: &'a Path,
}

/// The nodes of a daemon.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DaemonNodes<'a> {
    pub names: &'a [NodeId],
    /// Whether they get their own IPC objects and `/dev/shm`, where the host allows that.
    pub have_own_memory: bool,
}

/// Starts a supervisor of these nodes with an agent that runs `body`. Returns what the agent wrote when it
/// was ready; an empty string if it ended before. `after` runs in the supervisor when the agent has ended,
/// before the nodes are killed.
pub(crate) fn run_daemon(
    paths: DaemonPaths<'_>,
    nodes: DaemonNodes<'_>,
    body: impl FnOnce(AgentContext) -> i32,
    after: impl FnOnce(),
) -> Result<String, HostError> {
    let threads = std::fs::read_dir("/proc/self/task").map_err(HostError::io("/proc"))?.count();
    if threads != 1 {
        return Err(HostError::Threads(threads));
    }
    let log = OpenOptions::new().create(true).append(true).open(paths.log);
    let log = log.map_err(HostError::io("the agent's log"))?;
    let (mut reader, ready) = pipe().map_err(HostError::io("a pipe"))?;
    // SAFETY: this process has a single thread, so no lock is held that a child would wait for.
    match unsafe { fork() }.map_err(HostError::io("fork"))? {
        ForkResult::Child => exit_with(|| {
            // A session leader could still acquire a terminal; its child cannot.
            // SAFETY: as above.
            match setsid().and_then(|_| unsafe { fork() }) {
                Ok(ForkResult::Child) => exit_with(|| supervise(paths, nodes, log, ready, body, after)),
                Ok(ForkResult::Parent { .. }) => 0,
                Err(_) => EXIT_BROKEN,
            }
        }),
        ForkResult::Parent { child } => {
            drop(ready);
            // The daemon owns these values now; dropping them here could remove its files.
            std::mem::forget((body, after));
            waitpid(child, None).map_err(HostError::io("the daemon"))?;
            let mut text = String::new();
            reader.read_to_string(&mut text).map_err(HostError::io("the daemon"))?;
            Ok(text)
        }
    }
}

/// Writes a line to the agent's log. An error, such as a full disk, is ignored.
pub(crate) fn note(what: &dyn Display) {
    let _ = writeln!(io::stderr(), "elenchus agent: {what}");
}

fn supervise(
    paths: DaemonPaths<'_>,
    nodes: DaemonNodes<'_>,
    log: File,
    ready: PipeWriter,
    body: impl FnOnce(AgentContext) -> i32,
    after: impl FnOnce(),
) -> i32 {
    let result = detach(paths, log).and_then(|()| run_supervisor(paths, nodes, ready, body));
    after();
    let left = processes::kill_descendants(&BTreeSet::new(), KILL_TIMEOUT);
    match result {
        Ok(journal) if left.is_empty() => {
            match resources::sweep(journal.token()).and_then(|_groups| journal.done()) {
                Ok(()) => 0,
                Err(error) => {
                    note(&error);
                    EXIT_BROKEN
                }
            }
        }
        Ok(_) => EXIT_BROKEN,
        Err(error) => {
            note(&error);
            EXIT_BROKEN
        }
    }
}

/// Detaches this process from the one that started it.
fn detach(paths: DaemonPaths<'_>, log: File) -> io::Result<()> {
    sigprocmask(SigmaskHow::SIG_SETMASK, Some(&SigSet::all()), None)?;
    prctl::set_child_subreaper(true)?;
    chdir(paths.folder)?;
    umask(Mode::from_bits_truncate(0o022));
    dup2_stdin(File::open("/dev/null")?)?;
    dup2_stdout(&log)?;
    dup2_stderr(&log)?;
    set_close_on_exec();
    Ok(())
}

/// Forks the agent and supervises the nodes until it ends.
fn run_supervisor(
    paths: DaemonPaths<'_>,
    nodes: DaemonNodes<'_>,
    ready: PipeWriter,
    body: impl FnOnce(AgentContext) -> i32,
) -> io::Result<Arc<Journal>> {
    let children = child_signals()?;
    let journal = Arc::new(Journal::create(paths.folder)?);
    let (parent_end, child_end) = UnixStream::pair()?;
    let parent = Pid::this();
    // SAFETY: this process has a single thread.
    let agent = match unsafe { fork() }? {
        ForkResult::Parent { child } => child,
        ForkResult::Child => {
            drop((parent_end, children));
            let journal = journal.clone();
            let line = SupervisorSocket::new(child_end);
            exit_with(|| run_agent(AgentContext { line, journal, supervisor: parent, ready }, body))
        }
    };
    drop((child_end, ready));
    std::mem::forget(body);
    // There is no outer process: this pipe never closes.
    let (lifeline, _writer) = pipe()?;
    let networks = nodes.names.iter().map(|node| (node.clone(), None)).collect();
    let mut supervisor = Supervisor::new(networks, journal.clone(), false, agent.as_raw(), parent_end)?;
    if nodes.have_own_memory {
        supervisor.before_first_start = Some(isolate_memory);
    }
    let host_mounts = HostMounts::current()?;
    let stopped = supervisor.run(&lifeline, &children);
    // The disks of a killed agent must be unmounted where it has mounted them.
    host_mounts.restore()?;
    if let StopReason::Controller(status) = stopped? {
        note(&format_args!("the agent {status}"));
    }
    Ok(journal)
}

/// A trial without root can still run.
fn isolate_memory() {
    if let Err(error) = shared_memory::enter() {
        note(&format_args!("the nodes use the host's shared memory: {error}"));
    }
}

/// Runs the agent. SIGTERM stays blocked until the agent handles it.
fn run_agent(context: AgentContext, body: impl FnOnce(AgentContext) -> i32) -> i32 {
    let bound = sigprocmask(SigmaskHow::SIG_SETMASK, Some(&Signal::SIGTERM.into()), None)
        .and_then(|()| prctl::set_pdeathsig(Signal::SIGTERM));
    if bound.is_err() || getppid() != context.supervisor {
        return EXIT_BROKEN;
    }
    body(context)
}
