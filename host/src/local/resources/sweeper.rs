//! A process that removes the cgroups and temporary directories of a trial whose other processes were killed.
//!
//! A cgroup can be removed only once it is empty, so by a process that outlives the nodes. The supervisor cannot be
//! that process: with namespaces, the nodes end because it has.

use crate::local::process_tree::exit_with;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, fork, setsid};
use std::io::{self, PipeWriter, Read, pipe};

/// The process. It is ended when this is dropped, because the owner has then survived to clean up itself.
pub(in crate::local) struct Sweeper {
    pid: Pid,
    /// Later forks inherit it, so the pipe closes when the last of them has ended.
    _lifeline: PipeWriter,
}

impl Sweeper {
    /// Starts it for the trial with this token. The calling process must have a single thread.
    pub fn start(token: &str) -> io::Result<Sweeper> {
        let (mut reader, lifeline) = pipe()?;
        // SAFETY: this process has a single thread, which `run_trial` has verified.
        match unsafe { fork() }? {
            ForkResult::Parent { child } => Ok(Sweeper { pid: child, _lifeline: lifeline }),
            ForkResult::Child => exit_with(|| {
                drop(lifeline);
                // A signal to the trial's process group must not reach it.
                let _ = setsid();
                let swept = reader.read_to_end(&mut Vec::new()).and_then(|_| super::sweep(token));
                crate::scratch::sweep();
                i32::from(swept.is_err())
            }),
        }
    }
}

impl Drop for Sweeper {
    fn drop(&mut self) {
        // It is our child and has not been reaped, so the id is still its own.
        let _ = kill(self.pid, Signal::SIGKILL).and_then(|()| waitpid(self.pid, None));
    }
}
