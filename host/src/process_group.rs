//! A process group for a program that runs outside a trial, and must leave nothing behind.

use crate::local::processes::Process;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The variable by which a process is recognised that has left the group.
const VARIABLE: &str = "ELENCHUS_GROUP";
/// How long killed processes may take to end.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// A process group that ends with this process, even after Ctrl-C or `kill -9`: its leader waits for
/// the end of a pipe, then kills it. The leader is reaped last, so that the id cannot be reused.
pub struct ProcessGroup {
    leader: Child,
    token: String,
}

impl ProcessGroup {
    /// Starts the leader.
    pub fn new() -> io::Result<ProcessGroup> {
        let mut leader = Command::new("/bin/sh");
        leader.args(["-c", "trap '' HUP INT TERM; read -r _; kill -s KILL 0"]).process_group(0);
        let leader = leader.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        Ok(ProcessGroup { leader, token: format!("{:016x}", RandomState::new().hash_one(0)) })
    }

    /// Starts a program in the group.
    pub fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        command.process_group(self.id().as_raw()).env(VARIABLE, &self.token).spawn()
    }

    /// Kills the processes that are still in the group.
    pub fn kill(&self) {
        // It fails only if nothing is left to kill.
        let _ = killpg(self.id(), Signal::SIGKILL);
    }

    /// Also kills the descendants that have left the group, as daemons do, and waits for their end. Only Linux shows
    /// them.
    pub fn kill_descendants(&self) {
        self.kill();
        let assignment = format!("{VARIABLE}={}", self.token);
        let deadline = Instant::now() + KILL_TIMEOUT;
        while Instant::now() < deadline {
            let mut left = Process::all();
            left.retain(|process| !process.is_zombie && process.has_environment(&assignment));
            if left.is_empty() {
                return;
            }
            left.iter().for_each(|process| process.identity.kill());
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    fn id(&self) -> Pid {
        Pid::from_raw(self.leader.id() as i32)
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.kill();
        let _ = self.leader.wait();
    }
}
