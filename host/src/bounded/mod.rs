//! Runs a program to its end, or kills its process group at a time limit: [`wait`] blocks, and [`run`] is asynchronous.
//!
//! At the limit, both fail with [`ErrorKind::TimedOut`]. What a program leaves running when it exits keeps running.

#[cfg(test)]
mod tests;

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

/// The most bytes that are read at once, so that a flood cannot delay the time limit. No pipe holds more.
const BATCH_MAX: u64 = 1 << 20;
/// How long a killed program may take to end. One that waits for a frozen disk does not.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);

/// Our side of a program's standard streams.
pub struct Streams<'a> {
    /// The program need not read all of it.
    pub input: &'a mut dyn Read,
    /// Standard output and standard error.
    pub outputs: [&'a mut dyn Write; 2],
}

/// Serves those streams of a child that are pipes until it exits, even if a process that it left keeps them open.
///
/// Another thread can end it with `is_cancelled`, and the error is then [`ErrorKind::Interrupted`]. The function itself
/// needs no thread or signal handler, because some callers fork afterwards.
pub fn wait(
    mut child: Child,
    streams: Streams<'_>,
    limit: Duration,
    is_cancelled: Option<&AtomicBool>,
) -> io::Result<ExitStatus> {
    let ended = exchange(&mut child, streams, limit, is_cancelled);
    if let Ok(None) = child.try_wait() {
        kill_group(child.id());
        child.kill()?;
        child.wait()?;
    }
    ended
}

fn exchange(
    child: &mut Child,
    streams: Streams<'_>,
    limit: Duration,
    is_cancelled: Option<&AtomicBool>,
) -> io::Result<ExitStatus> {
    let mut input = BufReader::with_capacity(1 << 16, streams.input);
    let mut stdin = nonblocking(child.stdin.take())?;
    let pipes = [nonblocking(child.stdout.take())?, nonblocking(child.stderr.take())?];
    let mut open =
        Vec::from_iter(pipes.into_iter().zip(streams.outputs).filter_map(|(from, to)| Some((from?, to))));
    let began = Instant::now();
    while began.elapsed() < limit {
        if is_cancelled.is_some_and(|flag| flag.load(Ordering::Relaxed)) {
            return Err(ErrorKind::Interrupted.into());
        }
        // Asked first, so that all its output is read.
        let status = child.try_wait()?;
        for (from, to) in std::mem::take(&mut open) {
            match io::copy(&mut (&from).take(BATCH_MAX), to) {
                // The pipe has ended.
                Ok(..BATCH_MAX) => {}
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                _ => open.push((from, to)),
            }
        }
        if let Some(status) = status {
            return Ok(status);
        }
        if let Some(pipe) = &mut stdin {
            match pipe.write(input.fill_buf()?) {
                Ok(length @ 1..) => input.consume(length),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                // The input has ended, or the child wants no more.
                _ => stdin = None,
            }
        }
        let readable = open.iter().map(|(from, _)| PollFd::new(from.as_fd(), PollFlags::POLLIN));
        let writable = stdin.iter().map(|to| PollFd::new(to.as_fd(), PollFlags::POLLOUT));
        // A child that has closed its outputs is usually about to exit.
        let wait_ms: u8 = if open.is_empty() { 1 } else { 10 };
        // The next round meets any error again.
        let _ = poll(&mut Vec::from_iter(readable.chain(writable)), wait_ms);
    }
    Err(timed_out(limit, ""))
}

fn nonblocking(pipe: Option<impl Into<OwnedFd>>) -> io::Result<Option<File>> {
    let Some(pipe) = pipe.map(Into::into) else { return Ok(None) };
    fcntl(&pipe, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
    Ok(Some(pipe.into()))
}

/// Runs a program without input, until it has exited and its outputs have ended. Returns the last `kept` bytes of each.
///
/// Dropping the future kills the program's process group too.
pub async fn run(mut command: Command, limit: Duration, kept: usize) -> io::Result<Output> {
    command.process_group(0).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut running = Running(tokio::process::Command::from(command).kill_on_drop(true).spawn()?);
    let child = &mut running.0;
    let output = async {
        let (stdout, stderr) =
            tokio::try_join!(tail(child.stdout.take(), kept), tail(child.stderr.take(), kept))?;
        // It is reaped last, so that its group can be killed until then.
        Ok(Output { status: child.wait().await?, stdout, stderr })
    };
    if let Ok(output) = timeout(limit, output).await {
        return output;
    }
    child.id().into_iter().for_each(kill_group);
    let cause = match timeout(KILL_TIMEOUT, child.wait()).await {
        Ok(Ok(status)) if status.success() => {
            ", because a background process kept its output open: add `>FILE 2>&1` there"
        }
        _ => "",
    };
    Err(timed_out(limit, cause))
}

/// A program whose group is killed when this is dropped, unless it has been reaped.
struct Running(tokio::process::Child);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.id().into_iter().for_each(kill_group);
    }
}

async fn tail(pipe: Option<impl AsyncRead + Unpin>, kept: usize) -> io::Result<Vec<u8>> {
    let mut pipe = pipe.expect("it is piped");
    let mut tail = Buffer::tail(kept);
    let mut piece = vec![0; 16 << 10];
    while let length @ 1.. = pipe.read(&mut piece).await? {
        tail.write_all(&piece[..length])?;
    }
    Ok(tail.bytes.into())
}

fn timed_out(limit: Duration, cause: &str) -> io::Error {
    io::Error::new(ErrorKind::TimedOut, format!("timed out after {limit:?}{cause}"))
}

/// Kills the group of a child that has not been reaped, so that its id cannot belong to another group.
fn kill_group(leader: u32) {
    // It fails only if the child leads no group.
    let _ = killpg(Pid::from_raw(leader as i32), Signal::SIGKILL);
}

/// Keeps a limited part of an output.
pub struct Buffer {
    /// What it has kept.
    pub bytes: VecDeque<u8>,
    max: usize,
    keeps_tail: bool,
}

impl Buffer {
    /// Keeps the first `max` bytes. A program that prints more is killed, and the error is [`ErrorKind::WriteZero`].
    pub fn head(max: usize) -> Buffer {
        Buffer { bytes: VecDeque::new(), max, keeps_tail: false }
    }

    /// Keeps the last `max` bytes.
    pub fn tail(max: usize) -> Buffer {
        Buffer { keeps_tail: true, ..Buffer::head(max) }
    }

    /// What it has kept, as text.
    pub fn into_text(mut self) -> String {
        String::from_utf8_lossy(self.bytes.make_contiguous()).into_owned()
    }
}

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = if self.keeps_tail { bytes.len() } else { bytes.len().min(self.max - self.bytes.len()) };
        self.bytes.extend(&bytes[..taken]);
        self.bytes.drain(..self.bytes.len().saturating_sub(self.max));
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
