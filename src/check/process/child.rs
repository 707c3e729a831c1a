//! A checking process, as its parent controls it.

use super::limits;
use crate::check::job::{Job, Message, Request};
use crate::run::launch::program;
use crate::settings::quantity::Bytes;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStderr, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

/// A checking process. It needs no thread here: a thread would get the signals that a running trial waits
/// for.
pub struct Worker {
    child: Child,
    messages: BufReader<ChildStdout>,
    /// The beginning of its next message.
    line: Vec<u8>,
    stderr: ChildStderr,
    /// The end of its standard error.
    stderr_end: Vec<u8>,
}

impl Worker {
    /// Starts a process that takes jobs, or one for only this job: a process that reads a history from
    /// standard input cannot read jobs from there.
    pub fn start(job: &Job) -> io::Result<Worker> {
        // A simulation has just run in this process, whose memory would otherwise add to that of the check.
        elenchus_host::memory::release_unused();
        let mut command = Command::new(program()?);
        command.arg("judge").stdout(Stdio::piped()).stderr(Stdio::piped());
        command.envs(elenchus_secrets::withheld_variables());
        match job.path == "-" {
            true => command
                .arg(serde_json::to_string(&Request::Judge(Box::new(job.clone())))?)
                .stdin(Stdio::inherit()),
            false => command.stdin(Stdio::piped()),
        };
        if job.is_running {
            // Ctrl-C ends the trial, which is then checked.
            command.process_group(0);
        }
        let mut child = command.spawn()?;
        log::debug!("started the checker process {}", child.id());
        let (out, stderr) = (child.stdout.take().expect("piped"), child.stderr.take().expect("piped"));
        Ok(Worker { child, messages: BufReader::new(out), line: Vec::new(), stderr, stderr_end: Vec::new() })
    }

    /// Sends it a request.
    pub fn request(self, request: &Request) -> io::Result<Worker> {
        self.send(serde_json::to_vec(request)?)
    }

    /// Announces that the trial of its job has ended.
    pub fn end_trial(self) -> io::Result<Worker> {
        self.send(Vec::new())
    }

    fn send(mut self, mut line: Vec<u8>) -> io::Result<Worker> {
        line.push(b'\n');
        let jobs = self.child.stdin.as_mut().expect("the process was started to take jobs");
        // A process that has ended is noticed later, because it sends no message.
        match jobs.write_all(&line) {
            Err(e) if e.kind() != io::ErrorKind::BrokenPipe => Err(e),
            _ => Ok(self),
        }
    }

    /// Its next message. It waits for `patience` at most, and may time out sooner.
    pub fn next(&mut self, patience: Duration) -> Result<Message, RecvTimeoutError> {
        if self.messages.buffer().is_empty() {
            let mut pipes = [self.messages.get_ref().as_fd(), self.stderr.as_fd()]
                .map(|fd| PollFd::new(fd, PollFlags::POLLIN));
            // An interrupted call reports no pipe.
            let _ = poll(&mut pipes, PollTimeout::try_from(patience).unwrap_or(PollTimeout::MAX));
            let [has_message, has_error] = pipes.map(|pipe| pipe.any().unwrap_or(false));
            if has_error {
                self.read_stderr();
            }
            if !has_message {
                return Err(RecvTimeoutError::Timeout);
            }
        }
        let read = self.messages.fill_buf().and_then(|mut arrived| arrived.read_until(b'\n', &mut self.line));
        self.messages.consume(read.ok().filter(|count| *count > 0).ok_or(RecvTimeoutError::Disconnected)?);
        if !self.line.ends_with(b"\n") {
            return Err(RecvTimeoutError::Timeout);
        }
        let message = serde_json::from_slice(&std::mem::take(&mut self.line));
        Ok(message.unwrap_or_else(|e| Message::Broken(format!("unreadable message: {e}"))))
    }

    /// Reads some of its standard error, and keeps the last bytes. `false` at the end.
    fn read_stderr(&mut self) -> bool {
        const KEPT_MAX: usize = 16 << 10;
        let mut piece = [0; 4096];
        let count = self.stderr.read(&mut piece).unwrap_or(0);
        self.stderr_end.extend_from_slice(&piece[..count]);
        self.stderr_end.drain(..self.stderr_end.len().saturating_sub(KEPT_MAX));
        count > 0
    }

    /// Whether a part of a message has arrived.
    pub fn is_sending(&self) -> bool {
        !self.line.is_empty()
    }

    /// The memory that it holds.
    pub fn held(&self) -> usize {
        limits::held_by(self.child.id())
    }

    /// Kills the process, and returns the messages that it has sent and that were not read yet.
    pub fn last_messages(mut self) -> Vec<Message> {
        let _ = self.end();
        let mut messages = Vec::new();
        loop {
            match self.next(Duration::ZERO) {
                Ok(message) => messages.push(message),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return messages,
            }
        }
    }

    /// Kills the process, and waits for it.
    fn end(&mut self) -> io::Result<ExitStatus> {
        let _ = self.child.kill();
        self.child.wait()
    }

    /// Why the process ended before its job was done.
    pub fn failure(mut self, job: &Job) -> String {
        // Its standard output is closed. If it still runs, it must not go on.
        let status = self.end();
        while self.read_stderr() {}
        let stderr = String::from_utf8_lossy(&self.stderr_end);
        let limit = Bytes(job.memory);
        // The allocator of Rust writes this line, whatever the message around it.
        if let Some(line) = stderr.lines().find(|line| line.starts_with("memory allocation of")) {
            return format!("the memory limit ({limit}) was reached, and the check crashed ({line})");
        }
        let how = status.map_or_else(|e| e.to_string(), |status| describe_status(&status));
        let last = stderr.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("no message");
        format!("the check crashed ({how}): {last}")
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.end();
    }
}

fn describe_status(status: &ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    let Some(number) = status.signal() else { return status.to_string() };
    match nix::sys::signal::Signal::try_from(number) {
        Ok(nix::sys::signal::Signal::SIGKILL) => "killed by SIGKILL, possibly out of memory".into(),
        Ok(signal) => format!("killed by {signal}"),
        Err(_) => format!("killed by signal {number}"),
    }
}
