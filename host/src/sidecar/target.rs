//! The sidecar of the processes of one container in a pod: an ephemeral container in that one's PID namespace.
//!
//! Kubernetes has no request that kills or pauses a container, and the kernel drops the signals that the first process
//! of a PID namespace gets from within. A tracer can do both. The processes resume when it ends, however that happens.

use super::server::Sidecar;
use super::{Command, LINGER, target_socket};
use crate::bounded::{self, Streams};
use crate::local::processes::{Identity, Process};
use crate::local::vdso::Tracee;
use elenchus_core::cluster::ProcessCounts;
use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use nix::unistd::{Gid, Uid, chdir, chroot, setgid, setgroups, setuid};
use std::collections::BTreeSet;
use std::ffi::{CString, OsStr};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::os::unix::process::CommandExt;
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

/// How long all processes may take to stop.
const STOP_LIMIT: Duration = Duration::from_secs(8);

/// Answers the pod's sidecar, one connection at a time, and heals all faults at the end of each.
pub fn serve(container: &str) -> io::Result<()> {
    let listener = UnixListener::bind_addr(&SocketAddr::from_abstract_name(target_socket(container))?)?;
    let (sender, streams) = mpsc::channel();
    thread::spawn(move || listener.incoming().flatten().try_for_each(|stream| sender.send(stream)));
    while let Ok(stream) = streams.recv_timeout(LINGER) {
        // Every process of the pod can connect to an abstract socket.
        if getsockopt(&stream, PeerCredentials)?.uid() == 0 {
            let mut sidecar = Sidecar::new(Some(container.to_owned()))?;
            let _ = sidecar.answer(&stream, &stream);
            sidecar.heal();
        }
    }
    Ok(())
}

/// The processes of a container, the oldest first. Its cgroup tells them from others in a shared PID namespace.
pub(super) fn processes(container: &str) -> Vec<Identity> {
    let is_inside = |process: &Process| {
        let groups = fs::read_to_string(format!("/proc/{}/cgroup", process.identity.pid));
        !process.is_zombie && groups.is_ok_and(|groups| groups.contains(container))
    };
    let inside = Process::all().into_iter().filter(is_inside).map(|it| (it.identity.start, it.identity));
    BTreeSet::from_iter(inside).into_iter().map(|(_, identity)| identity).collect()
}

/// The stopped processes of a container. They resume when it is dropped.
pub(super) struct Stopped {
    pub processes: ProcessCounts,
    /// Tells the tracing thread whether to kill them.
    end: mpsc::Sender<bool>,
    tracer: Option<thread::JoinHandle<()>>,
}

impl Stopped {
    pub fn new(container: &str) -> Result<Stopped, String> {
        let (container, (end, ending), (report, result)) =
            (container.to_owned(), mpsc::channel(), mpsc::channel());
        let tracer = thread::spawn(move || match stop(&container) {
            Err(why) => drop(report.send(Err(why))),
            Ok((tracees, processes)) => {
                if report.send(Ok(processes)).is_ok() && ending.recv() == Ok(true) {
                    tracees.into_iter().for_each(Tracee::kill_with_thread);
                }
            }
        });
        Ok(Stopped {
            processes: result.recv().map_err(|error| error.to_string())??,
            end,
            tracer: Some(tracer),
        })
    }

    /// Sends SIGKILL to the processes. Unless the PID namespace is shared, that ends this process too.
    pub fn kill(self) {
        let _ = self.end.send(true);
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        let _ = self.end.send(false);
        let _ = self.tracer.take().map(thread::JoinHandle::join);
    }
}

/// A stopped process starts no others: once a round finds no new one, all are stopped.
fn stop(container: &str) -> Result<(Vec<Tracee>, ProcessCounts), String> {
    let (mut tracees, mut counts, mut seen) = (Vec::new(), ProcessCounts::new(), BTreeSet::new());
    let deadline = Instant::now() + STOP_LIMIT;
    loop {
        let new = Vec::from_iter(processes(container).into_iter().filter(|process| seen.insert(*process)));
        if new.is_empty() {
            return Ok((tracees, counts));
        }
        for process in new {
            match Tracee::new(process.pid, deadline) {
                Ok(tracee) => tracees.push(tracee),
                Err(_) if !process.is_alive() => continue,
                Err(why) => return Err(why.to_string()),
            }
            let name = fs::read_to_string(format!("/proc/{}/comm", process.pid)).unwrap_or_default();
            *counts.entry(name.trim().to_owned()).or_default() += 1;
        }
    }
}

/// Runs a command with the files, working directory, user and environment of a process, as `kubectl exec` would.
pub(super) fn run_like(process: Identity, Command { argv, env, limit, .. }: &Command) -> io::Result<()> {
    let path = |name: &str| format!("/proc/{}/{name}", process.pid);
    let status = fs::read_to_string(path("status"))?;
    let numbers = |key: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(key)).unwrap_or_default();
        Vec::from_iter(line.split_whitespace().filter_map(|number| number.parse::<u32>().ok()))
    };
    let first = |key: &str| numbers(key).first().copied().ok_or(io::ErrorKind::InvalidData);
    let (user, group) = (Uid::from_raw(first("Uid:")?), Gid::from_raw(first("Gid:")?));
    let groups = Vec::from_iter(numbers("Groups:").into_iter().map(Gid::from_raw));
    let (directory, root) = (CString::new(path("cwd"))?, CString::new(path("root"))?);
    let (program, arguments) =
        crate::shell::without_limit(argv).split_first().ok_or(io::ErrorKind::InvalidInput)?;
    let mut command = std::process::Command::new(program);
    for entry in fs::read(path("environ"))?.split(|byte| *byte == 0) {
        if let Some(at @ 1..) = entry.iter().position(|byte| *byte == b'=') {
            command.env(OsStr::from_bytes(&entry[..at]), OsStr::from_bytes(&entry[at + 1..]));
        }
    }
    let enter = move || {
        chdir(&*directory)?;
        chroot(&*root)?;
        setgroups(&groups)?;
        setgid(group)?;
        Ok(setuid(user)?)
    };
    // SAFETY: the closure only makes system calls, with arguments that were allocated before the fork.
    let child = unsafe { command.args(arguments).envs(env.iter().cloned()).pre_exec(enter) }.spawn()?;
    let unused = Streams { input: &mut io::empty(), outputs: [&mut io::sink(), &mut io::sink()] };
    bounded::wait(child, unused, *limit, None).map(drop)
}
