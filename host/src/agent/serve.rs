//! The subcommand `agent` on a host: starting an agent, connecting to it, healing after it.

use super::clock::{HostClock, KernelClocks, Systemd};
use super::features;
use super::firewall::FilterRequest;
use super::folder::{Folder, Lock, RunningAgent, SOCKET};
use super::handler::{self, RequestHandler};
use super::protocol::{Attach, Hello, VERSION};
use super::server::Server;
use super::undo::{FaultList, UndoError, list_error};
use super::{LOCKED_REMEDY, host_lock};
use crate::local::daemon::{AgentContext, DaemonNodes, DaemonPaths, note, run_daemon};
use crate::local::processes::Identity;
use crate::local::protocol::encode;
use crate::local::{HealError, Healed, HostError, journal};
use elenchus_core::process::NodeId;
use nix::sys::signal::{Signal, kill};
use nix::sys::stat::{Mode, umask};
use nix::unistd::{Pid, chdir};
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Shutdown};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::UnixListener;

/// The settings of an agent.
#[derive(Clone, Debug)]
pub struct Options {
    /// Its directory; created if it does not exist.
    pub folder: PathBuf,
    /// The nodes that it runs.
    pub nodes: Vec<NodeId>,
    /// After this time without any request it undoes all changes and ends.
    pub lease: Duration,
    /// Whether it may set the host's own clock.
    pub host_clock: bool,
    /// How it cuts links.
    pub filter: FilterRequest,
    /// Whether it keeps other trials off the host.
    pub locks_host: bool,
    /// Whether the trial may limit the resources of its nodes.
    pub limits_resources: bool,
    /// Whether its nodes get their own IPC objects and `/dev/shm`.
    pub isolates_memory: bool,
}

/// Printed when the agent accepts connections.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ready {
    /// The agent's process.
    #[serde(flatten)]
    pub identity: Identity,
    /// Whether the agent ran before.
    pub already: bool,
}

/// Why an agent could not be started, reached or healed.
#[derive(Debug, thiserror::Error)]
pub enum AgentFailure {
    /// An error of the operating system.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
    /// The agent's processes could not be created.
    #[error(transparent)]
    Host(#[from] HostError),
    /// Processes that a killed agent left could not be ended.
    #[error(transparent)]
    Heal(#[from] HealError),
    /// Changes of a killed agent could not be undone.
    #[error("{0}")]
    Undo(String),
    /// The agent ended before it was ready.
    #[error("the agent exited before it was ready; see {}", log.display())]
    Ended {
        /// The agent's log.
        log: PathBuf,
    },
    /// Another agent is starting or ending there.
    #[error("{}: another agent is starting or stopping here; try again", folder.display())]
    Busy {
        /// The directory.
        folder: PathBuf,
    },
    /// Another trial has locked the host.
    #[error("another trial is using this host: {LOCKED_REMEDY}")]
    Locked,
    /// The running agent does not end.
    #[error("{}: the agent (process {pid}) did not exit", folder.display())]
    StillRunning {
        /// The directory.
        folder: PathBuf,
        /// Its process.
        pid: i32,
    },
}

fn with_path(path: &Path) -> impl Fn(io::Error) -> AgentFailure {
    move |source| AgentFailure::Io { path: path.to_owned(), source }
}

// ---- serve --------------------------------------------------------------------------------------------

/// Starts an agent that outlives this process, unless one runs in the directory; returns when it accepts
/// connections. Changes that a killed agent left there are undone first.
pub fn serve(options: &Options) -> Result<Ready, AgentFailure> {
    let folder = Folder::make(&options.folder).map_err(with_path(&options.folder))?;
    let Some(lock) = folder.lock().map_err(with_path(folder.path()))? else {
        let running = folder.running_agent();
        let busy = || AgentFailure::Busy { folder: folder.path().to_owned() };
        return running.map(|t| Ready { identity: t.identity, already: true }).ok_or_else(busy);
    };
    if let Err(error) = remove_leftovers(&folder) {
        lock.release();
        return Err(error);
    }
    let lock_host = || host_lock::acquire().map_err(with_path(folder.path()))?.ok_or(AgentFailure::Locked);
    let _host_lock = options.locks_host.then(lock_host).transpose()?;
    let (path, log) = (folder.path().to_owned(), folder.log());
    let place = DaemonPaths { folder: &path, log: &log };
    let after = {
        let folder = folder.clone();
        // The agent has done this itself, unless it was killed.
        move || handler::heal(&folder).iter().for_each(|line| note(line))
    };
    let nodes = DaemonNodes { names: &options.nodes, have_own_memory: options.isolates_memory };
    let ready = run_daemon(place, nodes, |context| run_agent(folder, lock, options, context), after)?;
    serde_json::from_slice(ready.as_bytes()).map_err(|_| AgentFailure::Ended { log })
}

/// Undoes what an earlier agent left, and removes its lists.
fn remove_leftovers(folder: &Folder) -> Result<(), AgentFailure> {
    undo(folder)?;
    for path in [folder.journal(), folder.faults(), folder.path().join(SOCKET)] {
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(with_path(&path)(error)),
            _ => {}
        }
    }
    Ok(())
}

/// Runs the agent until it ends. Returns its exit code.
fn run_agent(folder: Folder, mut lock: Lock, options: &Options, mut context: AgentContext) -> i32 {
    let work = || -> Result<(), String> {
        let running = lock.record().map_err(|e| format!("agent.lock: {e}"))?;
        let faults = FaultList::create(&folder.faults()).map_err(list_error)?;
        let listener = bind_socket().map_err(|e| format!("the agent's socket: {e}"))?;
        if options.limits_resources
            && let Err(error) = crate::local::resources::controllers::enable(context.journal.token())
        {
            note(&error);
        }
        let hello = hello(&running, options);
        let clock = options.host_clock.then(|| HostClock::new(Rc::new(KernelClocks), Arc::new(Systemd)));
        let (supervisor, journal) = (context.line, context.journal.clone());
        let handler = RequestHandler::new(folder.clone(), options, journal, faults, clock, supervisor);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|e| format!("cannot start the async runtime: {e}"))?;
        let tasks = tokio::task::LocalSet::new();
        let report = tasks.block_on(&runtime, async {
            let listener =
                UnixListener::from_std(listener).map_err(|e| format!("the agent's socket: {e}"))?;
            let ready = encode(&Ready { identity: running.identity, already: false });
            context
                .ready
                .write_all(&ready)
                .map_err(|e| format!("the process that started the agent: {e}"))?;
            drop(context.ready);
            Ok::<_, String>(Server::run(handler, hello, listener).await)
        })?;
        // Threads may still query services of the clock. That changes nothing, and they end with this
        // process.
        runtime.shutdown_background();
        let _ = fs::remove_file(SOCKET);
        report.iter().for_each(|line| note(line));
        Ok(())
    };
    match work() {
        Ok(()) => {
            // Without a supervisor no other process ends what the nodes left behind.
            if nix::unistd::getppid() != context.supervisor {
                let _ = journal::heal(folder.path());
            }
            0
        }
        Err(why) => {
            note(&why);
            255
        }
    }
}

/// A socket in the current directory, open only to this user and root.
fn bind_socket() -> io::Result<std::os::unix::net::UnixListener> {
    let before = umask(Mode::from_bits_truncate(0o177));
    let listener = std::os::unix::net::UnixListener::bind(SOCKET);
    umask(before);
    let listener = listener?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

fn hello(running: &RunningAgent, options: &Options) -> Hello {
    let hostname = fs::read_to_string("/proc/sys/kernel/hostname");
    Hello {
        version: VERSION,
        program: env!("CARGO_PKG_VERSION").into(),
        arch: std::env::consts::ARCH.into(),
        hostname: hostname.unwrap_or_default().trim().into(),
        boot: running.boot.clone(),
        pid: running.identity.pid,
        nodes: options.nodes.clone(),
        lease_ms: options.lease.as_millis() as u64,
        features: features::probe_features(options.filter, options.host_clock),
    }
}

// ---- attach -------------------------------------------------------------------------------------------

/// Connects standard input and output to the agent in this directory until either end closes. `from` is the
/// address that the controller's connection comes from.
pub fn attach(folder: &Path, from: Option<IpAddr>) -> Result<(), AgentFailure> {
    // A socket's address is shorter than a directory's path may be.
    chdir(folder).map_err(|errno| with_path(folder)(errno.into()))?;
    let socket = folder.join(SOCKET);
    let mut stream = UnixStream::connect(SOCKET).map_err(with_path(&socket))?;
    stream.write_all(&encode(&Attach { from })).map_err(with_path(&socket))?;
    let mut agent = stream.try_clone().map_err(with_path(&socket))?;
    std::thread::spawn(move || {
        copy(&mut io::stdin(), &mut agent);
        // The controller sends no more requests; those that it sent are still answered.
        let _ = agent.shutdown(Shutdown::Write);
    });
    copy(&mut stream, &mut io::stdout());
    Ok(())
}

/// Copies data as it arrives, until either side is closed.
fn copy(from: &mut impl Read, to: &mut impl Write) {
    let mut buffer = [0; 1 << 14];
    loop {
        match from.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Ok(length @ 1..) => {
                if to.write_all(&buffer[..length]).and_then(|()| to.flush()).is_err() {
                    return;
                }
            }
            _ => return,
        }
    }
}

/// The client's address of an SSH connection: the first word of `SSH_CONNECTION`.
pub fn ssh_client_address(connection: &str) -> Option<IpAddr> {
    // A link-local address has its interface after a percent sign.
    connection.split_whitespace().next()?.split('%').next()?.parse().ok()
}

// ---- heal ---------------------------------------------------------------------------------------------

/// The result of healing a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum AgentHealed {
    /// There was nothing to undo.
    Already,
    /// An agent runs there: nothing was changed.
    Running {
        /// Its process.
        pid: i32,
    },
    /// Changes were undone or processes ended.
    Now {
        /// The changes that were undone.
        undone: Vec<String>,
        /// The processes that were ended.
        killed: Vec<i32>,
    },
}

/// The time limit for ending a running agent.
const END_LIMIT: Duration = Duration::from_secs(60);

/// Undoes what an agent left in this directory. A running agent is ended first if `end`, and left alone
/// otherwise. Idempotent.
pub fn heal(path: &Path, end: bool) -> Result<AgentHealed, AgentFailure> {
    let folder = Folder::find(path).map_err(with_path(path))?;
    let deadline = Instant::now() + END_LIMIT;
    let lock = loop {
        if let Some(lock) = folder.lock().map_err(with_path(folder.path()))? {
            break lock;
        }
        match folder.running_agent() {
            Some(running) if !end => return Ok(AgentHealed::Running { pid: running.identity.pid }),
            Some(running) if Instant::now() > deadline => {
                return Err(AgentFailure::StillRunning {
                    folder: folder.path().into(),
                    pid: running.identity.pid,
                });
            }
            // More than one signal has no further effect.
            Some(running) => drop(kill(Pid::from_raw(running.identity.pid), Signal::SIGTERM)),
            None if Instant::now() > deadline || !end => {
                return Err(AgentFailure::Busy { folder: folder.path().into() });
            }
            None => {}
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    let healed = undo(&folder);
    lock.release();
    healed
}

/// Undoes the changes, then ends the processes.
fn undo(folder: &Folder) -> Result<AgentHealed, AgentFailure> {
    let undone =
        handler::try_heal(folder).map_err(|error: UndoError| AgentFailure::Undo(error.to_string()))?;
    let failed: Vec<String> = undone
        .iter()
        .filter_map(|(undo, result)| result.as_ref().err().map(|why| format!("{undo:?}: {why}")))
        .collect();
    let killed = match folder.journal().exists() {
        true => match journal::heal(folder.path())? {
            Healed::Now { killed } => killed,
            Healed::Already => vec![],
            // It holds no lock, so it is ending.
            Healed::Running { .. } => return Err(AgentFailure::Busy { folder: folder.path().into() }),
        },
        false => vec![],
    };
    if !failed.is_empty() {
        return Err(AgentFailure::Undo(format!("not undone: {}", failed.join("; "))));
    }
    if undone.is_empty() && killed.is_empty() {
        return Ok(AgentHealed::Already);
    }
    let undone = undone.iter().map(|(undo, _)| format!("{undo:?}")).collect();
    Ok(AgentHealed::Now { undone, killed })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_address_is_the_first_word_of_ssh_connection() {
        assert_eq!(ssh_client_address("10.0.0.9 50022 10.0.0.1 22"), Some("10.0.0.9".parse().unwrap()));
        assert_eq!(
            ssh_client_address("fe80::1%eth0 50022 fe80::2%eth0 22"),
            Some("fe80::1".parse().unwrap())
        );
        for garbage in ["", " ", "hostname 1 2 3", "10.0.0.999 1 2 3"] {
            assert_eq!(ssh_client_address(garbage), None, "{garbage}");
        }
    }
}
