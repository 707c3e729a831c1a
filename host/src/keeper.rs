//! Runs a command on the user's terminal, and ends all its processes when it or the caller's parent ends.
//!
//! The caller becomes the subreaper of the command, so it must be a process that does nothing else.

use crate::local::processes;
use crate::redirect::{self, Redirects};
use nix::sys::prctl;
use nix::sys::signal::{SigSet, SigmaskHow, Signal, killpg, sigprocmask};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, getpgrp, getppid, setpgid, tcgetpgrp, tcsetpgrp};
use std::collections::BTreeSet;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

const KILL_TIMEOUT: Duration = Duration::from_secs(5);
/// A shell adds this to the number of the signal that has ended a command.
const SIGNAL_BASE: i32 = 128;

/// Returns the command's exit code. `parent` is the process that has started the caller; SIGTERM ends the command too.
pub fn run(mut command: Command, redirects: &Redirects, parent: i32) -> io::Result<i32> {
    let awaited = SigSet::from_iter([Signal::SIGCHLD, Signal::SIGTERM, Signal::SIGHUP, Signal::SIGINT]);
    // Only a process that blocks SIGTTOU can take the terminal from the background.
    sigprocmask(SigmaskHow::SIG_BLOCK, Some(&(awaited | Signal::SIGTTOU)), None)?;
    prctl::set_child_subreaper(true)?;
    prctl::set_pdeathsig(Signal::SIGTERM)?;
    if getppid().as_raw() != parent {
        return Err(io::Error::other("its parent process has exited"));
    }
    let has_terminal = tcgetpgrp(io::stdin()) == Ok(getpgrp());
    // SAFETY: the child makes only system calls, which need no lock.
    unsafe { command.pre_exec(move || enter_foreground(has_terminal)) };
    let child = redirects.intercepting(|intercepted| match intercepted {
        Err(error) if redirects.guard.is_some() => Err(redirect::unguarded(error)),
        _ => command.spawn(),
    });
    let code = wait(Pid::from_raw(child?.id() as i32), &awaited);
    processes::kill_descendants(&BTreeSet::new(), KILL_TIMEOUT);
    redirect::drain();
    if has_terminal {
        tcsetpgrp(io::stdin(), getpgrp())?;
    }
    code
}

/// Gives the command its own process group and the terminal, as a shell does. Ctrl-C then reaches only the command.
fn enter_foreground(has_terminal: bool) -> io::Result<()> {
    if has_terminal {
        sigprocmask(SigmaskHow::SIG_BLOCK, Some(&Signal::SIGTTOU.into()), None)?;
        setpgid(Pid::from_raw(0), Pid::from_raw(0))?;
        // SAFETY: standard input is open, since it is a terminal.
        tcsetpgrp(unsafe { std::os::fd::BorrowedFd::borrow_raw(0) }, getpgrp())?;
    }
    Ok(sigprocmask(SigmaskHow::SIG_SETMASK, Some(&SigSet::empty()), None)?)
}

fn wait(command: Pid, awaited: &SigSet) -> io::Result<i32> {
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG | WaitPidFlag::WUNTRACED))? {
            WaitStatus::Exited(pid, code) if pid == command => return Ok(code),
            WaitStatus::Signaled(pid, signal, _) if pid == command => return Ok(SIGNAL_BASE + signal as i32),
            // After Ctrl-Z, no shell would get the terminal back.
            WaitStatus::Stopped(pid, Signal::SIGTSTP) if pid == command => {
                _ = killpg(command, Signal::SIGCONT)
            }
            WaitStatus::StillAlive => match awaited.wait()? {
                Signal::SIGCHLD => {}
                signal => return Ok(SIGNAL_BASE + signal as i32),
            },
            _ => {}
        }
    }
}
