//! Runs a checker program with limits on its time and output, and ends its whole process group.

use crate::plan::CheckerProgram;
use crate::programs::{self, PART_VARIABLE};
use crate::settings::quantity::Span;
use elenchus_core::program::Part;
use elenchus_host::process_group::ProcessGroup;
use elenchus_host::redirect::Redirects;
use nix::poll::{PollFd, PollFlags, poll};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

const OUTPUT_MAX: usize = 1 << 20;
/// How many bytes are kept of the error output.
const ERRORS_MAX: usize = 2000;
/// How long to wait for output before looking whether the program has ended.
const POLL_MS: u8 = 10;

/// A program that is about to run.
pub(super) struct Launch<'l> {
    pub command: Command,
    pub timeout: Span,
    /// What it reads from its standard input.
    pub input: Option<String>,
    pub redirects: Redirects,
    /// Another thread sets this to end the program.
    pub is_cancelled: &'l AtomicBool,
}

/// What a program left.
pub(crate) struct Ran {
    /// Its standard output if it exited with 0, or else what went wrong.
    pub output: Result<Vec<u8>, String>,
    /// The end of its standard error.
    pub errors: String,
}

/// The command of any checker program, with `trial` as its last argument.
pub(super) fn command(program: &CheckerProgram, trial: &Path) -> Result<Command, String> {
    let mut command = match program.test_program() {
        Some(path) => programs::command(path).map_err(|how| format!("{} {how}", path.display()))?,
        None => {
            let (file, arguments) = program.command.split_first().ok_or("its command is empty")?;
            let mut command = Command::new(file);
            command.args(arguments).current_dir(&program.directory);
            command
        }
    };
    // One file may be both the client and the checker.
    command.arg(trial).env(PART_VARIABLE, Part::Check.name());
    Ok(command)
}

/// Runs a program that reads only the directory of a trial that has ended.
pub(crate) fn run_on_files(program: &CheckerProgram, trial: &Path) -> Result<Ran, String> {
    Ok(run(Launch {
        command: command(program, trial)?,
        timeout: program.timeout,
        input: None,
        redirects: Redirects::default(),
        is_cancelled: &AtomicBool::new(false),
    }))
}

pub(super) fn run(mut launch: Launch<'_>) -> Ran {
    let mut errors = Vec::new();
    let output = match start(&mut launch) {
        Err(error) => {
            let directory = launch.command.get_current_dir().unwrap_or(Path::new("."));
            Err(format!("it cannot be started in {}: {error}", directory.display()))
        }
        Ok((group, mut child)) => {
            let output = collect(&launch, &group, &mut child, &mut errors);
            group.kill();
            // It may have left the group. Errors mean that it has ended already.
            let _ = child.kill().and_then(|()| child.wait());
            output
        }
    };
    // The ellipsis lets a secret be recognised whose beginning is cut off.
    let cut = if errors.len() == ERRORS_MAX { "…" } else { "" };
    let errors = match String::from_utf8_lossy(&errors).trim() {
        "" => String::new(),
        text => format!("{cut}{text}"),
    };
    Ran { output, errors }
}

fn start(launch: &mut Launch<'_>) -> io::Result<(ProcessGroup, Child)> {
    let Launch { command, input, redirects, .. } = launch;
    let group = ProcessGroup::new()?;
    let stdin = if input.is_some() { Stdio::piped() } else { Stdio::null() };
    command.stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped());
    let (child, _) = redirects.apply(|| group.spawn(command));
    let file = command.get_program().display();
    let mut child = child.map_err(|error| io::Error::other(format!("{file}: {error}")))?;
    if let (Some(mut pipe), Some(input)) = (child.stdin.take(), input.take()) {
        // A program need not read its input, so the write may block or fail.
        std::thread::spawn(move || drop(pipe.write_all(input.as_bytes())));
    }
    Ok((group, child))
}

/// Reads until the program ends. Waiting for the pipes to close would wait for its children too.
fn collect(
    launch: &Launch<'_>,
    group: &ProcessGroup,
    child: &mut Child,
    errors: &mut Vec<u8>,
) -> Result<Vec<u8>, String> {
    let mut pipes = [child.stdout.take().map(OwnedFd::from), child.stderr.take().map(OwnedFd::from)]
        .map(|pipe| pipe.map(File::from));
    let (began, mut output) = (Instant::now(), Vec::new());
    loop {
        let status = child.try_wait().map_err(|error| format!("cannot wait for it: {error}"))?;
        if status.is_some() {
            group.kill();
        }
        let has_read =
            read_ready(&mut pipes, [&mut output, errors], if status.is_some() { 0 } else { POLL_MS });
        errors.drain(..errors.len().saturating_sub(ERRORS_MAX));
        if output.len() > OUTPUT_MAX {
            return Err("it printed more than 1 MiB".into());
        }
        match status.filter(|_| !has_read) {
            Some(status) if status.success() => return Ok(output),
            Some(status) => return Err(format!("it failed ({status})")),
            None if began.elapsed() > launch.timeout.0 => {
                return Err(format!("it did not exit within its `timeout` of {}", launch.timeout));
            }
            None if launch.is_cancelled.load(Ordering::Relaxed) => return Err("it was interrupted".into()),
            None => {}
        }
    }
}

/// Reads once from each pipe that is ready within `wait_ms`, and closes those at their end. Returns
/// whether any was ready.
fn read_ready(pipes: &mut [Option<File>; 2], buffers: [&mut Vec<u8>; 2], wait_ms: u8) -> bool {
    let mut open: Vec<PollFd<'_>> =
        pipes.iter().flatten().map(|pipe| PollFd::new(pipe.as_fd(), PollFlags::POLLIN)).collect();
    // An interrupted call reports no pipe.
    let _ = poll(&mut open, wait_ms);
    let ready: Vec<bool> = open.iter().map(|pipe| pipe.any().unwrap_or(false)).collect();
    let open = pipes.iter_mut().zip(buffers).filter(|(pipe, _)| pipe.is_some());
    for ((pipe, buffer), _) in open.zip(&ready).filter(|(_, is_ready)| **is_ready) {
        let mut piece = [0; 16 << 10];
        match pipe.as_mut().and_then(|pipe| pipe.read(&mut piece).ok()) {
            Some(0) | None => *pipe = None,
            Some(count) => buffer.extend_from_slice(&piece[..count]),
        }
    }
    ready.contains(&true)
}
