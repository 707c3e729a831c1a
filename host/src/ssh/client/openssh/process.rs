//! Runs a local program with a deadline. It takes no thread, because the planner asks `ssh` before it forks.

use crate::ssh::client::error::Deadline;
use crate::ssh::client::transport::{CHUNK, Streams};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::{Pid, setsid};
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus};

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
    let (stdin, its_stdin) = socket_pair()?;
    let (stdout, its_stdout) = socket_pair()?;
    let (stderr, its_stderr) = socket_pair()?;
    let mut child = command.stdin(its_stdin).stdout(its_stdout).stderr(its_stderr).spawn()?;
    drop(command);
    let ended = exchange(&mut child, stdin, [stdout, stderr], streams, deadline);
    if let Ok(None) = child.try_wait() {
        killpg(Pid::from_raw(child.id() as i32), Signal::SIGKILL)?;
        child.wait()?;
    }
    ended
}

/// Our end, which does not block, and the child's.
fn socket_pair() -> io::Result<(UnixStream, OwnedFd)> {
    let (own, other) = UnixStream::pair()?;
    own.set_nonblocking(true)?;
    Ok((own, other.into()))
}

fn exchange(
    child: &mut Child,
    stdin: UnixStream,
    outputs: [UnixStream; 2],
    streams: Streams<'_>,
    deadline: Deadline,
) -> io::Result<ExitStatus> {
    let mut input = BufReader::with_capacity(CHUNK, streams.input);
    let mut stdin = Some(stdin);
    let mut open = Vec::from_iter(outputs.into_iter().zip(streams.outputs));
    while !deadline.is_over() {
        // Asked first, so that all its output is read. A process that it left behind may keep the streams open.
        let status = child.try_wait()?;
        for (mut from, to) in std::mem::take(&mut open) {
            match io::copy(&mut from, to) {
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => open.push((from, to)),
                Err(error) => return Err(error),
            }
        }
        if let Some(status) = status {
            return Ok(status);
        }
        if let Some(socket) = &mut stdin {
            match socket.write(input.fill_buf()?) {
                Ok(length @ 1..) => input.consume(length),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                // The input has ended, or the child wants no more.
                _ => stdin = None,
            }
        }
        let readable = open.iter().map(|(from, _)| PollFd::new(from.as_fd(), PollFlags::POLLIN));
        let writable = stdin.iter().map(|to| PollFd::new(to.as_fd(), PollFlags::POLLOUT));
        let wait_ms: u8 = if open.is_empty() { 1 } else { 50 };
        // The next round meets any error again.
        let _ = poll(&mut Vec::from_iter(readable.chain(writable)), PollTimeout::from(wait_ms));
    }
    Err(io::ErrorKind::TimedOut.into())
}
