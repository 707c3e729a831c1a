//! Notices the processes of a node that die of a fatal signal, although another process is their parent.
//!
//! A shell loop, a pipeline or a supervisor reaps its own children, and need not say how they ended. Since Linux 6.15,
//! the kernel keeps that status for whoever holds a pidfd of the process. Older kernels show it only until the process
//! is reaped. Neither needs privileges or ptrace, which the faults `threads` and `clock` use.
//!
//! Each death becomes a line in the node's output, where the audit finds it. So does the exit of a Python process with
//! code 1, since only that shows that the traceback before it was not caught.

use super::processes::Process;
use super::protocol::Status;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// How often new processes are looked for. There is no event for a process that another one starts.
pub(super) const SEARCH_INTERVAL: Duration = Duration::from_millis(50);
/// Each process takes a descriptor, and the subreaper needs some to kill the node.
const WATCHED_MAX: usize = 512;
/// How long a new process may still change its name, as a start script does with `exec`.
const NAMING_TIME: Duration = Duration::from_secs(3);
const FATAL_SIGNALS: [i32; 7] =
    [libc::SIGILL, libc::SIGTRAP, libc::SIGABRT, libc::SIGBUS, libc::SIGFPE, libc::SIGSEGV, libc::SIGSYS];

/// Watches the descendants of this process.
#[derive(Default)]
pub(super) struct FatalSignals {
    /// The node's output; `None` until it starts.
    output: Option<PathBuf>,
    /// The pids in `/proc` at the last search, so that only new ones are read.
    listed: BTreeSet<i32>,
    searched: Option<Instant>,
    watched: BTreeMap<i32, Watched>,
    /// The dead that were recorded before they were reaped. This process inherits them if their parent dies.
    recorded: BTreeSet<i32>,
}

struct Watched {
    pidfd: OwnedFd,
    name: String,
    is_python: bool,
    since: Instant,
}

impl FatalSignals {
    pub fn write_to(&mut self, output: PathBuf) {
        self.output = Some(output);
    }

    /// Notes a child that this process has reaped. The exit of the main process is reported elsewhere.
    pub fn reaped(&mut self, pid: i32, status: Status, is_main: bool) {
        let watched = self.watched.remove(&pid);
        if !is_main && !self.recorded.contains(&pid) {
            self.record(pid, watched.as_ref(), status);
        }
    }

    /// Looks for new processes if that is due, and records those that have died.
    pub fn check(&mut self) {
        if self.searched.is_none_or(|time| time.elapsed() >= SEARCH_INTERVAL) {
            self.searched = Some(Instant::now());
            self.search();
        }
        for pid in self.ended() {
            // Its own children are left to `reaped`, which would otherwise record them again.
            if Process::find(pid).is_some_and(|process| process.parent == std::process::id() as i32) {
                continue;
            }
            let Some(watched) = self.watched.remove(&pid) else { continue };
            // The parent may reap it at any moment.
            let reaped = || reaped_status(&watched.pidfd);
            let Some(raw) = reaped().or_else(|| zombie_status(pid)).or_else(reaped) else { continue };
            let status = match libc::WIFSIGNALED(raw) {
                true => Status::Killed(libc::WTERMSIG(raw)),
                false => Status::Exited(libc::WEXITSTATUS(raw)),
            };
            self.recorded.insert(pid);
            self.record(pid, Some(&watched), status);
        }
    }

    fn search(&mut self) {
        let own = std::process::id() as i32;
        // The pids of another namespace cannot be opened.
        if !fs::read_link("/proc/self").is_ok_and(|link| link.as_os_str() == own.to_string().as_str()) {
            return;
        }
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let listed = BTreeSet::from_iter(entries.filter_map(|it| it.file_name().to_str()?.parse().ok()));
        // Parents come before their children, except when pids wrap around.
        for process in listed.difference(&self.listed).copied().filter_map(Process::find) {
            let pid = process.identity.pid;
            let is_descendant = process.parent == own || self.watched.contains_key(&process.parent);
            if is_descendant
                && self.watched.len() < WATCHED_MAX
                && let Some(pidfd) = open_pidfd(pid)
            {
                let watched =
                    Watched { pidfd, name: "unknown".into(), is_python: false, since: Instant::now() };
                self.watched.insert(pid, watched);
            }
        }
        for (pid, watched) in self.watched.iter_mut().filter(|(_, it)| it.since.elapsed() < NAMING_TIME) {
            if let Some(name) = name_of(*pid) {
                watched.name = name;
            }
            watched.is_python = runs_python(*pid).unwrap_or(watched.is_python);
        }
        self.recorded.retain(|pid| listed.contains(pid));
        self.listed = listed;
    }

    fn ended(&self) -> Vec<i32> {
        let mut fds =
            Vec::from_iter(self.watched.values().map(|it| PollFd::new(it.pidfd.as_fd(), PollFlags::POLLIN)));
        if poll(&mut fds, PollTimeout::ZERO).is_err() {
            return Vec::new();
        }
        self.watched.keys().zip(&fds).filter(|(_, fd)| fd.any() == Some(true)).map(|(pid, _)| *pid).collect()
    }

    fn record(&self, pid: i32, watched: Option<&Watched>, status: Status) {
        let is_notable = match status {
            Status::Killed(signal) => FATAL_SIGNALS.contains(&signal),
            Status::Exited(1) => watched.is_some_and(|it| it.is_python),
            _ => false,
        };
        if let Some(output) = &self.output
            && is_notable
        {
            let name = watched.map_or("unknown", |it| &it.name);
            let line = format!("elenchus: process {pid} ({name}) {status}\n");
            let file = OpenOptions::new().append(true).open(output);
            if let Err(error) = file.and_then(|mut file| file.write_all(line.as_bytes())) {
                eprint!("elenchus: cannot write to {}: {error}\n{line}", output.display());
            }
        }
    }
}

fn name_of(pid: i32) -> Option<String> {
    let name = fs::read_to_string(format!("/proc/{pid}/comm")).ok()?;
    Some(name.replace(char::is_control, ""))
}

/// The name of a process that runs a script is that of the script, so its executable decides.
fn runs_python(pid: i32) -> Option<bool> {
    let executable = fs::read_link(format!("/proc/{pid}/exe")).ok()?;
    Some(executable.file_name()?.to_string_lossy().starts_with("python"))
}

fn open_pidfd(pid: i32) -> Option<OwnedFd> {
    // SAFETY: the call takes no pointers.
    let fd = unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) };
    // SAFETY: the descriptor is new, so nothing else owns it.
    (fd >= 0).then(|| unsafe { OwnedFd::from_raw_fd(fd as RawFd) })
}

/// The first version of `struct pidfd_info` in `linux/pidfd.h`.
#[repr(C)]
#[derive(Default)]
struct PidfdInfo {
    mask: u64,
    cgroup: u64,
    ids: [u32; 11],
    exit_code: i32,
}

/// The wait status of a process that has been reaped, if the kernel keeps it.
fn reaped_status(pidfd: &OwnedFd) -> Option<i32> {
    /// `_IOWR(0xff, 11, struct pidfd_info)`
    const PIDFD_GET_INFO: u32 = 0xc040_ff0b;
    const PIDFD_INFO_EXIT: u64 = 1 << 3;
    let mut info = PidfdInfo { mask: PIDFD_INFO_EXIT, ..PidfdInfo::default() };
    // SAFETY: the request has the size of `info`, and the kernel writes no more than that.
    let result = unsafe { libc::ioctl(pidfd.as_raw_fd(), PIDFD_GET_INFO as _, &raw mut info) };
    (result == 0 && info.mask & PIDFD_INFO_EXIT != 0).then_some(info.exit_code)
}

/// The wait status of a process that has not been reaped yet: field 52 of proc_pid_stat(5).
fn zombie_status(pid: i32) -> Option<i32> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    if !Process::parse(&stat)?.is_zombie {
        return None;
    }
    // The third field is the first after the name.
    stat.rsplit_once(')')?.1.split_whitespace().nth(52 - 3)?.parse().ok()
}
