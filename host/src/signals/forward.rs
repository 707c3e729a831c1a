//! Signals that end the program, for commands that must heal a live trial first.

use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, SigmaskHow, Signal, kill, sigaction};
use nix::unistd::Pid;
use std::io;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// How often a waiting thread looks for signals. macOS has no `signalfd` to wait on.
const INTERVAL_MS: u8 = 10;

/// Whether a signal has arrived. Each signal is read once, by any of the [`EndSignals`].
static RECEIVED: AtomicBool = AtomicBool::new(false);

/// Whether every child is to end, also one that starts later.
static IS_ENDING: AtomicBool = AtomicBool::new(false);

/// The processes to which signals are forwarded, by whichever thread reads one.
fn children() -> MutexGuard<'static, Vec<u32>> {
    static CHILDREN: Mutex<Vec<u32>> = Mutex::new(Vec::new());
    CHILDREN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Blocks the signals that end the program and takes them when asked, until it is dropped.
/// Threads and programs that are started meanwhile also block these signals, until they unblock them.
pub struct EndSignals {
    taken: SigSet,
    before: SigSet,
}

impl EndSignals {
    /// Takes SIGINT and SIGTERM, and with `with_hangup` also SIGHUP, which a closed terminal sends.
    pub fn take(with_hangup: bool) -> io::Result<EndSignals> {
        let mut taken = SigSet::from_iter([Signal::SIGINT, Signal::SIGTERM]);
        if with_hangup {
            taken.add(Signal::SIGHUP);
        }
        Ok(EndSignals { taken, before: taken.thread_swap_mask(SigmaskHow::SIG_BLOCK)? })
    }

    /// Whether a signal has arrived since the program began. New ones are forwarded.
    pub fn received(&self) -> bool {
        // Held from the start, so that no thread sees neither the signal nor the flag.
        let children = children();
        while let Some(signal) = self.next() {
            RECEIVED.store(true, Ordering::Relaxed);
            for child in children.iter() {
                let _ = kill(Pid::from_raw(*child as i32), signal);
            }
        }
        RECEIVED.load(Ordering::Relaxed)
    }

    /// Asks the children to end as a first signal would, and any later child as soon as it has started.
    pub fn end_children(&self) {
        let children = children();
        IS_ENDING.store(true, Ordering::Relaxed);
        children.iter().copied().for_each(terminate);
    }

    /// Takes a pending signal. The caller holds the lock, so no other thread takes it first and leaves this one waiting.
    fn next(&self) -> Option<Signal> {
        let mut pending = *SigSet::empty().as_ref();
        // SAFETY: `pending` is an initialised set, and `sigpending` only replaces its members.
        let pending = unsafe {
            libc::sigpending(&raw mut pending);
            SigSet::from_sigset_t_unchecked(pending)
        };
        SigSet::from(self.taken.iter().find(|signal| pending.contains(*signal))?).wait().ok()
    }

    /// Forwards signals to a child process that was not waited for, until `output` has data or its other end
    /// is closed.
    pub fn forward(&self, child: u32, output: &impl AsFd) -> io::Result<()> {
        adopt(child);
        let waited = self.wait_for(output);
        children().retain(|other| *other != child);
        waited
    }

    fn wait_for(&self, output: &impl AsFd) -> io::Result<()> {
        loop {
            let is_over = match poll(&mut [PollFd::new(output.as_fd(), PollFlags::POLLIN)], INTERVAL_MS) {
                Ok(ready) => ready > 0,
                Err(nix::errno::Errno::EINTR) => false,
                Err(error) => return Err(error.into()),
            };
            self.received();
            if is_over {
                return Ok(());
            }
        }
    }
}

fn adopt(child: u32) {
    let mut children = children();
    children.push(child);
    if IS_ENDING.load(Ordering::Relaxed) {
        terminate(child);
    }
}

fn terminate(child: u32) {
    let _ = kill(Pid::from_raw(child as i32), Signal::SIGTERM);
}

impl Drop for EndSignals {
    fn drop(&mut self) {
        let _ = self.before.thread_set_mask();
    }
}

/// From here on, this process and its children ignore that the terminal is closed.
pub fn ignore_hangup() {
    let ignore = SigAction::new(SigHandler::SigIgn, SaFlags::empty(), SigSet::empty());
    // SAFETY: the signal is ignored, so that no handler runs.
    let _ = unsafe { sigaction(Signal::SIGHUP, &ignore) };
}
