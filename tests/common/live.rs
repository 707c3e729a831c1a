//! Shared by the tests of live trials: privileges, signals, and checks for leftover processes.

use super::{Store, processes_naming, program};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::process::{Command, Stdio};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How many turns the tests of this binary have taken.
static RUNNING: Mutex<usize> = Mutex::new(0);
static ENDED: Condvar = Condvar::new();

/// The permission to run a live trial; it ends when this is dropped.
pub struct Turn(usize);

/// Waits until another live trial can run. A trial mostly waits, so that five fit on two cores; with more,
/// trials would slow each other down, and their results would say nothing about the clusters. A test that
/// keeps all cores busy for long takes a turn for the same reason.
pub fn turn() -> Turn {
    take(1)
}

/// Takes all the turns, for servers that miss their own timeouts beside other trials.
pub fn alone() -> Turn {
    take(turns())
}

fn turns() -> usize {
    2 * std::thread::available_parallelism().map_or(1, usize::from) + 1
}

fn take(wanted: usize) -> Turn {
    let is_busy = |running: &mut usize| *running + wanted > turns();
    *ENDED.wait_while(count(), is_busy).unwrap_or_else(PoisonError::into_inner) += wanted;
    Turn(wanted)
}

impl Drop for Turn {
    fn drop(&mut self) {
        *count() -= self.0;
        ENDED.notify_all();
    }
}

fn count() -> MutexGuard<'static, usize> {
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The user that runs the trial.
#[derive(Clone, Copy, Debug)]
pub enum User {
    /// The user that runs the tests.
    Myself,
    /// The user `nobody`, without any rights. Only root can change to it.
    Nobody,
}

/// The program, run by this user.
pub fn command(user: User, arguments: &[&str]) -> Command {
    let mut command = match user {
        User::Nobody if is_root() => {
            let mut command = Command::new("setpriv");
            command.args(["--reuid=65534", "--regid=65534", "--clear-groups", program()]);
            command
        }
        _ => super::program_command(),
    };
    command.args(arguments).stdin(Stdio::null()).env("HOME", std::env::temp_dir());
    command
}

/// Whether the tests run as root.
pub fn is_root() -> bool {
    std::fs::read_to_string("/proc/self/status")
        .is_ok_and(|status| status.lines().any(|line| line.starts_with("Uid:\t0\t")))
}

/// Fails if a process whose command line names the store is still running after five seconds.
#[track_caller]
pub fn nothing_left(store: &Store) {
    let marker = store.0.to_str().expect("text");
    let begun = Instant::now();
    loop {
        let left = processes_naming(marker);
        if left.is_empty() {
            return;
        }
        assert!(begun.elapsed() < Duration::from_secs(5), "processes are still running: {left:#?}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Sends a signal to a process that the test started.
#[track_caller]
pub fn signal(pid: u32, signal: Signal) {
    kill(Pid::from_raw(pid as i32), signal).expect("the process runs");
}
