//! Runs `ssh` on this machine.

use crate::bounded::{self, Streams};
use crate::ssh::client::error::Deadline;
use nix::unistd::setsid;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus, Stdio};

/// A command in its own session. It cannot prompt on the terminal, and survives Ctrl-C, after which the hosts are
/// still to be cleaned up.
pub(super) fn detached(program: &str) -> Command {
    let mut command = Command::new(program);
    // SAFETY: one system call, which allocates nothing.
    unsafe { command.pre_exec(|| Ok(setsid().map(drop)?)) };
    command
}

/// Runs a [`detached`] command to its end. At the deadline it is killed, and the error is `TimedOut`.
pub(super) fn run(mut command: Command, streams: Streams<'_>, deadline: Deadline) -> io::Result<ExitStatus> {
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    bounded::wait(child, streams, deadline.left(), None)
}
