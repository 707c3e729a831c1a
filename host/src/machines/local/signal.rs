//! Sends a signal to a node's server, which may run below a shell script.

use crate::local::processes::{self, Identity, Process};
use elenchus_core::outcome::Cause;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::time::Duration;
use tokio::time::sleep;

const SHELLS: [&str; 6] = ["sh", "bash", "dash", "busybox", "ksh", "zsh"];

/// How long a script may go on after its server has exited.
const SCRIPT_GRACE: Duration = Duration::from_millis(500);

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
    let Some(main) = children.map(|child| child.identity).min_by_key(|child| child.start) else {
        return Ok(0);
    };
    let mut servers =
        Vec::from_iter(servers(main.pid, signal).into_iter().filter_map(Process::find).map(|it| it.identity));
    servers.retain(|server| kill(Pid::from_raw(server.pid), signal).is_ok());
    let count = servers.len() as u64;
    if servers != [main] {
        tokio::spawn(end_script(main, servers));
    }
    Ok(count)
}

/// A script that waits for something else, or starts its server again, would look like a hang.
async fn end_script(script: Identity, servers: Vec<Identity>) {
    while servers.iter().any(|server| Process::find(server.pid).is_some_and(|it| it.identity == *server)) {
        sleep(SCRIPT_GRACE / 10).await;
    }
    sleep(SCRIPT_GRACE).await;
    script.kill();
}

/// A shell would die of the signal or put it off, and nothing shows whether its `trap` passes it on.
fn servers(pid: i32, signal: Signal) -> Vec<i32> {
    let program = std::fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    let is_shell = SHELLS.iter().any(|shell| program.ends_with(shell));
    let children = processes::children(pid);
    if !is_shell || children.is_empty() {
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
