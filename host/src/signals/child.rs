//! The child to which [`super::EndSignals`] forwards signals.

use crate::platform::is_linux;
use nix::errno::Errno;
use nix::sys::signal::{SigSet, Signal, kill};
use nix::unistd::{getpid, getppid, setsid};
use std::os::unix::process::CommandExt;
use std::process::Command;

/// Why this process cannot be tied to its parent.
#[derive(Debug, thiserror::Error)]
pub enum ParentError {
    /// The given process has ended, or never was the parent.
    #[error("process {0} is not the parent of this process")]
    NotParent(i32),
    /// A system call failed.
    #[error(transparent)]
    System(#[from] Errno),
}

/// Makes this process end with its parent, and moves it to a new session. The terminal then sends
/// signals only to the parent, which forwards them, so that none arrives twice. Unblocks the
/// signals, which were inherited as blocked from the parent.
pub fn depend_on(parent: i32) -> Result<(), ParentError> {
    SigSet::empty().thread_set_mask()?;
    end_with_parent()?;
    // A parent that ended before the call above sends no signal.
    if getppid().as_raw() != parent {
        return Err(ParentError::NotParent(parent));
    }
    setsid()?;
    Ok(())
}

/// Makes the process of this command end with the thread that starts it, also after a `kill -9`. Only
/// Linux can do that.
pub fn end_with_caller(command: &mut Command) {
    if is_linux() {
        // SAFETY: the closure makes one system call, and neither allocates nor takes a lock.
        unsafe { command.pre_exec(|| Ok(set_parent_death_signal()?)) };
    }
}

/// Makes this process end with its parent, also after a `kill -9`.
pub fn end_with_parent() -> Result<(), Errno> {
    if is_linux() {
        return set_parent_death_signal();
    }
    // Only Linux needs the process to stay single-threaded, to fork a local trial.
    let parent = getppid();
    std::thread::spawn(move || {
        let _ = SigSet::all().thread_block();
        while getppid() == parent {
            std::thread::sleep(std::time::Duration::from_millis(100));
        }
        let _ = kill(getpid(), Signal::SIGKILL);
    });
    Ok(())
}

fn set_parent_death_signal() -> Result<(), Errno> {
    #[cfg(target_os = "linux")]
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
    Ok(())
}
