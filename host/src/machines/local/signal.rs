//! Sends a signal to a node's server, which may run below a shell script.

use crate::local::processes::{self, Identity, Process};
use elenchus_core::outcome::Cause;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

const SHELLS: [&str; 6] = ["sh", "bash", "dash", "busybox", "ksh", "zsh"];

/// Returns how many processes got the signal.
pub(super) fn send(subreaper: Identity, name: &str) -> Result<u64, Cause> {
    let signal: Signal = name.parse().map_err(|_| format!("unknown signal `{name}`"))?;
    if !Process::has_own_proc() {
        return Err("/proc belongs to another PID namespace, so the server cannot be found".into());
    }
    if !subreaper.is_alive() {
        return Ok(0);
    }
    let children = processes::children(subreaper.pid).into_iter().filter_map(Process::find);
    let main = children.filter(|child| !child.is_zombie).min_by_key(|child| child.identity.start);
    let servers = main.into_iter().flat_map(|main| servers(main.identity.pid, signal));
    Ok(servers.filter(|pid| kill(Pid::from_raw(*pid), signal).is_ok()).count() as u64)
}

/// A shell without a `trap` would die of the signal, and its server would then be killed.
fn servers(pid: i32, signal: Signal) -> Vec<i32> {
    let program = std::fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    let is_shell = SHELLS.iter().any(|shell| program.ends_with(shell));
    let children = processes::children(pid);
    if !is_shell || children.is_empty() || processes::has_signal(pid, "SigCgt", Signal::SIGTERM) {
        return vec![pid];
    }
    let mut below = Vec::from_iter(children.into_iter().flat_map(|child| servers(child, signal)));
    // In `server | tee log`, the server needs its pipe until the end.
    let handles = |pid: &i32| ["SigCgt", "SigBlk"].iter().any(|set| processes::has_signal(*pid, set, signal));
    if below.iter().any(handles) {
        below.retain(handles);
    }
    below
}
