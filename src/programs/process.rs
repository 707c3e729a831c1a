//! A running test program. It needs no thread, because its caller may fork.

use super::{PART_VARIABLE, language};
use elenchus_core::program::{Connection, Part, Trouble, one_line};
use elenchus_host::process_group::ProcessGroup;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use serde::Deserialize;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Child, ChildStderr, ChildStdin, ChildStdout, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The first start may have to download and compile a driver.
const START_MAX: Duration = Duration::from_secs(300);
/// How long a program that has closed its output may take to exit.
const EXIT_MAX: Duration = Duration::from_millis(500);
const LINE_BYTES_MAX: usize = 64 << 20;
/// How much is kept of the end of its standard error.
const ERRORS_MAX: usize = 1_500;

pub(super) struct Process {
    child: Child,
    input: ChildStdin,
    output: ChildStdout,
    /// `None` once it has ended.
    errors: Option<ChildStderr>,
    /// The output that was not taken yet, and how much of it is known to have no line end.
    received: Vec<u8>,
    scanned: usize,
    errors_end: Vec<u8>,
    has_keys: bool,
    group: ProcessGroup,
}

#[derive(Deserialize)]
struct Greeting {
    serves: Part,
    #[serde(default)]
    keys: bool,
}

impl Process {
    /// Starts the program at an absolute path. An error continues a sentence that begins with its name.
    pub fn start(path: &Path, part: &str) -> Result<Process, String> {
        without_memory_limit(|| {
            let mut command = language::command(path)?;
            command
                .env(PART_VARIABLE, part)
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped());
            let program = command.get_program().to_string_lossy().into_owned();
            let unstartable = |error: io::Error| format!("cannot be started: {program}: {error}");
            let group = ProcessGroup::new().map_err(unstartable)?;
            let mut child = group.spawn(&mut command).map_err(unstartable)?;
            let input = child.stdin.take().expect("it is piped");
            // A program that stops reading must not block this process.
            fcntl(&input, FcntlArg::F_SETFL(OFlag::O_NONBLOCK)).map_err(|errno| unstartable(errno.into()))?;
            Ok(Process {
                input,
                output: child.stdout.take().expect("it is piped"),
                errors: child.stderr.take(),
                child,
                received: Vec::new(),
                scanned: 0,
                errors_end: Vec::new(),
                has_keys: false,
                group,
            })
        })
    }

    /// Skips what the program prints before it serves this part.
    pub fn await_greeting(&mut self, part: Part) -> Result<(), String> {
        let deadline = Instant::now() + START_MAX;
        let part_name = part.name();
        loop {
            let line = match self.transfer(&[], deadline) {
                Ok(line) => line,
                Err(Trouble::Gone(_)) if self.has_succeeded() => {
                    return Err(format!("exited without serving a {part_name}; {}", how_to_serve(part)));
                }
                Err(Trouble::Gone(how)) => return Err(how),
                Err(_) => {
                    return Err(format!(
                        "did not begin to serve a {part_name} within {} s",
                        START_MAX.as_secs()
                    ));
                }
            };
            match serde_json::from_str::<Greeting>(&line) {
                Ok(greeting) if greeting.serves == part => {
                    self.has_keys = greeting.keys;
                    return Ok(());
                }
                _ => refuse_old_client(&line)?,
            }
        }
    }

    /// The lines that it prints until it exits, which must be with the code 0.
    pub fn all_lines(mut self) -> Result<Vec<String>, String> {
        let deadline = Instant::now() + START_MAX;
        let mut lines = Vec::new();
        loop {
            match self.transfer(&[], deadline) {
                Ok(line) if line.starts_with('{') => {
                    refuse_old_client(&line)?;
                    lines.push(line);
                }
                Ok(_) => {}
                Err(Trouble::Gone(_)) if self.has_succeeded() => return Ok(lines),
                Err(Trouble::Gone(how)) => return Err(how),
                Err(_) => return Err(format!("did not exit within {} s", START_MAX.as_secs())),
            }
        }
    }

    fn has_succeeded(&mut self) -> bool {
        self.child.try_wait().is_ok_and(|status| status.is_some_and(|status| status.success()))
    }

    /// Sends these bytes, and returns the next line that is not empty.
    fn transfer(&mut self, mut unsent: &[u8], deadline: Instant) -> Result<String, Trouble> {
        loop {
            if !unsent.is_empty() {
                match self.input.write(unsent) {
                    Ok(count) => unsent = &unsent[count..],
                    Err(error) if error.kind() == io::ErrorKind::BrokenPipe => unsent = &[],
                    Err(_) => {}
                }
            }
            if unsent.is_empty()
                && let Some(line) = self.take_line()
            {
                return Ok(line);
            }
            let Some(left) = deadline.checked_duration_since(Instant::now()) else {
                return Err(Trouble::Silent);
            };
            if self.received.len() > LINE_BYTES_MAX {
                return Err(Trouble::Gone("printed a line of more than 64 MiB".into()));
            }
            if !self.read_ready(!unsent.is_empty(), left) {
                return Err(Trouble::Gone(self.end()));
            }
        }
    }

    fn take_line(&mut self) -> Option<String> {
        loop {
            let Some(length) = memchr::memchr(b'\n', &self.received[self.scanned..]) else {
                self.scanned = self.received.len();
                return None;
            };
            let end = std::mem::take(&mut self.scanned) + length;
            let line = String::from_utf8_lossy(&self.received[..end]).trim().to_owned();
            self.received.drain(..=end);
            if !line.is_empty() {
                return Some(line);
            }
        }
    }

    /// Waits until a pipe is ready, and reads what has arrived. Returns whether the output is still open.
    fn read_ready(&mut self, wants_to_write: bool, limit: Duration) -> bool {
        let mut pipes = vec![PollFd::new(self.output.as_fd(), PollFlags::POLLIN)];
        pipes.extend(self.errors.as_ref().map(|errors| PollFd::new(errors.as_fd(), PollFlags::POLLIN)));
        pipes.extend(wants_to_write.then(|| PollFd::new(self.input.as_fd(), PollFlags::POLLOUT)));
        // An interrupted call reports no pipe.
        let _ = poll(
            &mut pipes,
            PollTimeout::try_from(limit + Duration::from_millis(1)).unwrap_or(PollTimeout::MAX),
        );
        let is_ready = |at: usize| pipes[at].any().unwrap_or(false);
        let has_output = is_ready(0);
        if self.errors.is_some() && is_ready(1) {
            self.read_errors();
        }
        !has_output || read_once(&mut self.output, &mut self.received)
    }

    fn read_errors(&mut self) {
        self.errors.take_if(|errors| !read_once(errors, &mut self.errors_end));
        self.errors_end.drain(..self.errors_end.len().saturating_sub(ERRORS_MAX));
    }

    /// How the program has ended, with the end of its standard error.
    fn end(&mut self) -> String {
        let deadline = Instant::now() + EXIT_MAX;
        let mut status = None;
        while Instant::now() < deadline && (status.is_none() || self.errors.is_some()) {
            status = self.child.try_wait().ok().flatten();
            let mut pipes =
                Vec::from_iter(self.errors.iter().map(|it| PollFd::new(it.as_fd(), PollFlags::POLLIN)));
            if poll(&mut pipes, 1_u8) == Ok(1) {
                self.read_errors();
            }
        }
        let how =
            status.map_or_else(|| "closed its output".to_owned(), |status| format!("exited ({status})"));
        match one_line(&without_start_frames(&String::from_utf8_lossy(&self.errors_end)), ERRORS_MAX).as_str()
        {
            "" => how,
            errors => format!("{how}: {errors}"),
        }
    }
}

impl Connection for Process {
    fn has_keys(&self) -> bool {
        self.has_keys
    }

    fn exchange(&mut self, request: &str, limit: Duration) -> Result<String, Trouble> {
        self.transfer([request, "\n"].concat().as_bytes(), Instant::now() + limit)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.group.kill();
        // It may have left the group. Errors mean that it has ended already.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Returns whether the pipe is still open.
fn read_once(pipe: &mut impl Read, buffer: &mut Vec<u8>) -> bool {
    let mut piece = [0; 16 << 10];
    match pipe.read(&mut piece) {
        Ok(count) => {
            buffer.extend_from_slice(&piece[..count]);
            count > 0
        }
        Err(error) => error.kind() == io::ErrorKind::Interrupted,
    }
}

/// A Python traceback begins with the frames that start the script, which the user has not written.
fn without_start_frames(errors: &str) -> String {
    let is_ours =
        |line: &&str| line.contains("File \"<frozen runpy>\"") || line.contains("File \"<string>\"");
    Vec::from_iter(errors.lines().filter(|line| !is_ours(line))).join("\n")
}

/// A client library of an earlier release serves its client whatever was asked, and would wait for requests.
fn refuse_old_client(line: &str) -> Result<(), String> {
    if line.contains("\"multiplex\"") {
        let why = "served only a client, so its copy of the library is too old; take a new one from `elenchus init`";
        return Err(why.into());
    }
    Ok(())
}

pub(super) fn how_to_serve(part: Part) -> String {
    let name = part.name();
    let capitalised = name[..1].to_uppercase() + &name[1..];
    format!("call `serve_{name}` in Python, `Serve{capitalised}` in Go, or `serve{capitalised}` in Java")
}

/// A checking process limits its address space, which its children would inherit. Go and Java reserve far more than
/// they use, and would not start.
fn without_memory_limit<T>(start: impl FnOnce() -> T) -> T {
    static CHANGING: Mutex<()> = Mutex::new(());
    let _alone = CHANGING.lock().unwrap_or_else(PoisonError::into_inner);
    let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_AS) else { return start() };
    // If these fail, the limit stays as it was.
    let _ = setrlimit(Resource::RLIMIT_AS, hard, hard);
    let started = start();
    let _ = setrlimit(Resource::RLIMIT_AS, soft, hard);
    started
}
