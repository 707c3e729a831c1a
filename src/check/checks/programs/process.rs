//! Runs a checker program with limits on its time and output, and ends its whole process group.

use crate::plan::CheckerProgram;
use elenchus_host::process_group::ProcessGroup;
use nix::poll::{PollFd, PollFlags, poll};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

const OUTPUT_MAX: usize = 1 << 20;
/// How many bytes are kept of the error output.
pub(super) const ERRORS_MAX: usize = 2000;
/// How long to wait for output before looking whether the program has ended.
const POLL_MS: u8 = 10;

/// What a program left.
pub(super) struct Ran {
    /// Its standard output if it exited with 0, or else what went wrong.
    pub output: Result<Vec<u8>, String>,
    /// The end of its standard error.
    pub errors: Vec<u8>,
}

/// Runs the program with `trial` as its last argument.
pub(super) fn run(program: &CheckerProgram, trial: &Path) -> Ran {
    let mut errors = Vec::new();
    let output = match start(program, trial) {
        Err(error) => Err(format!("it cannot be started in {}: {error}", program.directory.display())),
        Ok((group, mut child)) => {
            let output = collect(program, &group, &mut child, &mut errors);
            group.kill();
            // It may have left the group. Errors mean that it has ended already.
            let _ = child.kill().and_then(|()| child.wait());
            output
        }
    };
    Ran { output, errors }
}

fn start(program: &CheckerProgram, trial: &Path) -> io::Result<(ProcessGroup, Child)> {
    let (file, arguments) = program.command.split_first().ok_or(io::Error::other("the command is empty"))?;
    let group = ProcessGroup::new()?;
    let mut command = Command::new(file);
    command.args(arguments).arg(trial).current_dir(&program.directory);
    let child = group.spawn(command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()));
    Ok((group, child.map_err(|error| io::Error::other(format!("{file}: {error}")))?))
}

/// Reads until the program ends. Waiting for the pipes to close would wait for its children too.
fn collect(
    program: &CheckerProgram,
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
            None if began.elapsed() > program.timeout.0 => {
                return Err(format!("it did not exit within its `timeout` of {}", program.timeout));
            }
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
