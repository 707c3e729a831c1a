//! Processes as `/proc` shows them, and ways to end them with all their descendants.
//!
//! A pid alone does not identify a process: the kernel reuses it. The pid and the start time do, within one
//! boot. Without `/proc`, no process is found and none is killed.

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

/// The pid of the first process of a PID namespace, such as that of a container.
pub(crate) const FIRST_PID: i32 = 1;

/// Identifies a process within one boot, even if its pid is reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Identity {
    /// Its pid.
    pub pid: i32,
    /// When it started, in clock ticks since boot (field 22 of `/proc/PID/stat`).
    pub start: u64,
}

/// A process, from `/proc/PID/stat`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    /// Its identity.
    pub identity: Identity,
    /// Whether it has ended and was not reaped yet.
    pub is_zombie: bool,
    /// The pid of its parent.
    pub parent: i32,
    /// Its process group.
    pub group: i32,
    /// Its session.
    pub session: i32,
}

impl Process {
    /// Parses a `stat` file. The command name in it may contain any characters, parentheses included.
    pub fn parse(stat: &str) -> Option<Process> {
        let (pid, rest) = stat.split_once(' ')?;
        let (_, rest) = rest.rsplit_once(')')?;
        let fields: Vec<&str> = rest.split_whitespace().collect();
        let number = |at: usize| fields.get(at)?.parse::<i32>().ok();
        Some(Process {
            identity: Identity { pid: pid.parse().ok()?, start: fields.get(19)?.parse().ok()? },
            is_zombie: matches!(*fields.first()?, "Z" | "X"),
            parent: number(1)?,
            group: number(2)?,
            session: number(3)?,
        })
    }

    /// The process with this pid, if there is one.
    pub fn find(pid: i32) -> Option<Process> {
        Process::parse(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
    }

    /// This process, with the pid in `/proc`, which may belong to another pid namespace.
    pub(crate) fn find_own() -> Option<Process> {
        Process::parse(&fs::read_to_string("/proc/self/stat").ok()?)
    }

    /// Whether `/proc` shows the pids of the pid namespace of this process.
    pub(crate) fn has_own_proc() -> bool {
        Process::find_own().is_some_and(|own| own.identity.pid == std::process::id() as i32)
    }

    /// All visible processes.
    pub fn all() -> Vec<Process> {
        let Ok(entries) = fs::read_dir("/proc") else { return vec![] };
        let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
        pids.filter_map(Process::find).collect()
    }

    /// Whether its environment contains this assignment (`NAME=value`). Only processes of the same user can
    /// be read.
    pub fn has_environment(&self, assignment: &str) -> bool {
        let environ = fs::read(format!("/proc/{}/environ", self.identity.pid)).unwrap_or_default();
        environ.split(|byte| *byte == 0).any(|entry| entry == assignment.as_bytes())
    }
}

impl Identity {
    /// Whether it still runs.
    pub fn is_alive(self) -> bool {
        Process::find(self.pid).is_some_and(|p| p.identity == self && !p.is_zombie)
    }

    /// Kills it, and no later process with the same pid.
    pub fn kill(self) {
        if self.is_alive() {
            let _ = kill(Pid::from_raw(self.pid), Signal::SIGKILL);
        }
    }
}

/// A field of `/proc/PID/status`, for a process or a thread.
pub(crate) fn status(pid: i32, field: &str) -> Option<String> {
    let status = fs::read(format!("/proc/{pid}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
    Some(value.trim().to_owned())
}

/// Whether one of the signal sets in that file, such as `SigCgt`, has the signal.
pub(crate) fn has_signal(pid: i32, set: &str, signal: Signal) -> bool {
    let mask = status(pid, set).and_then(|mask| u64::from_str_radix(&mask, 16).ok());
    mask.is_some_and(|mask| mask >> (signal as i32 - 1) & 1 == 1)
}

/// Whether a process runs this executable, or is the interpreter of this script.
pub(crate) fn runs(pid: i32, program: &Path) -> bool {
    let arguments = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let script = arguments.split('\0').skip(1).find(|word| !word.starts_with('-')).unwrap_or_default();
    let files = [format!("/proc/{pid}/exe").into(), Path::new(&format!("/proc/{pid}/cwd")).join(script)];
    program
        .canonicalize()
        .is_ok_and(|program| files.iter().flat_map(fs::canonicalize).any(|file| file == program))
}

/// The id of the current boot.
pub(crate) fn boot_id() -> std::io::Result<String> {
    Ok(fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

/// The pid namespace of this process.
pub(crate) fn pid_namespace() -> std::io::Result<String> {
    Ok(fs::read_link("/proc/self/ns/pid")?.to_string_lossy().into_owned())
}

/// The children of `parent`.
pub fn children(parent: i32) -> BTreeSet<i32> {
    Process::all().into_iter().filter(|p| p.parent == parent).map(|p| p.identity.pid).collect()
}

/// The running descendants of `ancestor`, without the processes in `except` and their descendants.
pub(crate) fn descendants(ancestor: i32, except: &BTreeSet<i32>) -> Vec<Identity> {
    let all = Process::all();
    let mut family = BTreeSet::from([ancestor]);
    loop {
        let before = family.len();
        let born = all.iter().filter(|p| family.contains(&p.parent) && !except.contains(&p.identity.pid));
        let born: Vec<i32> = born.map(|p| p.identity.pid).collect();
        family.extend(born);
        if family.len() == before {
            break;
        }
    }
    all.into_iter()
        .filter(|p| p.identity.pid != ancestor && family.contains(&p.identity.pid) && !p.is_zombie)
        .map(|p| p.identity)
        .collect()
}

/// The running processes in the session and the process group of `leader`, and its descendants.
pub(crate) fn family(leader: i32) -> Vec<Identity> {
    let mut family: BTreeSet<Identity> = descendants(leader, &BTreeSet::new()).into_iter().collect();
    let is_own = |p: &Process| (p.session == leader || p.group == leader) && !p.is_zombie;
    family.extend(Process::all().into_iter().filter(is_own).map(|p| p.identity));
    family.into_iter().collect()
}

/// Kills and reaps all descendants of this process, except those in `except` and their descendants, until
/// none is left or the time is over. Returns those left: none, unless the kernel keeps one in uninterruptible
/// sleep.
///
/// Only for a process that is init or a subreaper: orphans of other processes are not found.
pub(crate) fn kill_descendants(except: &BTreeSet<i32>, patience: Duration) -> Vec<Identity> {
    let own = std::process::id() as i32;
    let deadline = Instant::now() + patience;
    loop {
        let left = descendants(own, except);
        left.iter().for_each(|identity| identity.kill());
        for child in children(own).difference(except) {
            let _ = waitpid(Pid::from_raw(*child), Some(WaitPidFlag::WNOHANG));
        }
        if left.is_empty() || Instant::now() > deadline {
            return left;
        }
        std::thread::sleep(Duration::from_millis(2));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_name_with_parentheses_is_parsed() {
        let stat = "42 (a) R 1 (b) S 7 8 9 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 987654 1 1 1";
        let expect = Process {
            identity: Identity { pid: 42, start: 987_654 },
            is_zombie: false,
            parent: 7,
            group: 8,
            session: 9,
        };
        assert_eq!(Process::parse(stat), Some(expect));
        assert_eq!(Process::parse("42 (a"), None);
        assert_eq!(Process::parse(""), None);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_process_with_another_start_time_is_another_process() {
        let me = Process::find(std::process::id() as i32).unwrap().identity;
        assert!(me.is_alive());
        assert!(!Identity { start: me.start + 1, ..me }.is_alive());
    }
}
