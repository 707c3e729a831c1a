//! Traces a running process, passes its signals on, and reports the threads that reach a point.
//!
//! A thread that is not traced would die of a breakpoint. So none is set until all threads are traced, new threads and
//! forks are traced from their birth, and a thread is detached only when no trap can reach it any more.
//!
//! Requests for a thread fail only if it was killed, which the next wait reports.

use super::TICK;
use super::breakpoints::Breakpoints;
use super::kernel::{self, Call, Event, Waiter};
use crate::local::processes;
use crate::local::vdso::tracee::{TraceError, has_ended, resume, signal_mask, thread_ids};
use nix::errno::Errno;
use nix::sys::ptrace::{self, Options};
use nix::sys::signal::Signal;
use nix::unistd::{Pid, gettid};
use std::collections::BTreeMap;
use std::time::Instant;

const OPTIONS: Options = Options::PTRACE_O_TRACECLONE
    .union(Options::PTRACE_O_TRACEFORK)
    .union(Options::PTRACE_O_TRACEVFORK)
    .union(Options::PTRACE_O_TRACEEXEC)
    .union(Options::PTRACE_O_TRACESYSGOOD);

#[derive(Clone, Copy)]
pub(super) enum Point {
    Function(usize),
    Call(&'static str),
}

/// A thread that waits at a point until it is released.
#[derive(Clone, Copy)]
pub(super) struct Arrival {
    pub thread: i32,
    pub point: Point,
}

#[derive(Default)]
struct Thread {
    pid: i32,
    /// Until its first stop, it may be creating a thread or a process that will not be traced.
    has_stopped: bool,
    /// Why it waits for the tracer, if it does.
    stop: Option<Event>,
    call: Option<&'static str>,
    /// The signals that it blocked at its first stop.
    first_mask: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Running,
    Frozen,
    Detaching,
}

pub(super) struct Tracer<'t> {
    pid: i32,
    pub breakpoints: Breakpoints,
    must_end: &'t dyn Fn() -> bool,
    waiter: Waiter,
    threads: BTreeMap<i32, Thread>,
    phase: Phase,
    watches_calls: bool,
    /// The process has exited, or runs another program.
    is_gone: bool,
}

impl<'t> Tracer<'t> {
    /// `None` if the round was over before all threads were traced.
    pub fn attach(pid: i32, must_end: &'t dyn Fn() -> bool) -> Result<Option<Tracer<'t>>, String> {
        let mut tracer = Tracer {
            pid,
            breakpoints: Breakpoints::default(),
            must_end,
            waiter: Waiter::new().map_err(|errno| format!("cannot create a timer: {errno}"))?,
            threads: BTreeMap::new(),
            phase: Phase::Running,
            watches_calls: false,
            is_gone: false,
        };
        // A listing can skip a thread while another one exits, so one without news is not enough.
        let mut quiet_listings = 0;
        while !tracer.is_over() {
            if tracer.threads.values().any(|thread| !thread.has_stopped) {
                tracer.step(Instant::now() + TICK);
            } else if tracer.seize_new_threads()? {
                quiet_listings = 0;
            } else if quiet_listings == 2 {
                return Ok(Some(tracer));
            } else {
                quiet_listings += 1;
            }
        }
        Ok(None)
    }

    /// Returns whether there were any. One that has just exited counts, since it may have created another.
    fn seize_new_threads(&mut self) -> Result<bool, String> {
        let mut new = thread_ids(self.pid).ok_or("it was not running")?;
        new.retain(|id| !self.threads.contains_key(id) && !is_traced_here(*id));
        for &id in &new {
            match ptrace::seize(Pid::from_raw(id), OPTIONS) {
                Ok(()) => {
                    self.threads.insert(id, Thread { pid: self.pid, ..Thread::default() });
                    let _ = ptrace::interrupt(Pid::from_raw(id));
                }
                Err(_) if id != self.pid && has_ended(self.pid, id) => {}
                Err(errno) => return Err(TraceError::refused(self.pid, errno).to_string()),
            }
        }
        Ok(!new.is_empty())
    }

    pub fn is_over(&self) -> bool {
        self.is_gone || (self.must_end)()
    }

    pub fn describe(&self, point: Point) -> String {
        match point {
            Point::Function(site) => format!("at {}", self.breakpoints.name(site)),
            Point::Call(name) => format!("after {name}(2)"),
        }
    }

    /// Whether the ends of system calls are points. That makes every call slow.
    pub fn watch_calls(&mut self, watches: bool) {
        if watches && !self.watches_calls {
            self.interrupt_all();
        }
        self.watches_calls = watches;
    }

    pub fn freeze(&mut self) {
        self.phase = Phase::Frozen;
        self.interrupt_all();
    }

    pub fn thaw_except(&mut self, last: i32) {
        self.phase = Phase::Running;
        self.release_all(Some(last));
    }

    fn interrupt_all(&self) {
        for (id, _) in self.threads.iter().filter(|(_, thread)| thread.stop.is_none()) {
            let _ = ptrace::interrupt(Pid::from_raw(*id));
        }
    }

    fn release_all(&mut self, except: Option<i32>) {
        let all = Vec::from_iter(self.threads.keys().copied().filter(|id| Some(*id) != except));
        all.into_iter().for_each(|id| self.release(id));
    }

    /// The next arrival, unless the time or the round is over first.
    pub fn next_arrival(&mut self, until: Instant) -> Option<Arrival> {
        while Instant::now() < until && !self.is_over() {
            if let Some(arrival) = self.step(until) {
                return Some(arrival);
            }
        }
        None
    }

    /// Handles at most one event, and returns within a tick.
    pub fn step(&mut self, until: Instant) -> Option<Arrival> {
        let waited = self.waiter.wait(until.saturating_duration_since(Instant::now()).min(TICK));
        self.is_gone |= waited == Err(Errno::ECHILD);
        let (id, event) = waited.ok()?;
        let point = self.note(id, event).filter(|_| self.phase == Phase::Running);
        if point.is_none() {
            self.release(id);
        }
        Some(Arrival { thread: id, point: point? })
    }

    /// Records an event, and returns the point that the thread has reached with it.
    fn note(&mut self, id: i32, event: Event) -> Option<Point> {
        if matches!(event, Event::Exit | Event::Exec) {
            self.threads.retain(|other, thread| *other != id && thread.pid != id);
            self.breakpoints.forget_fork(id);
            self.is_gone |= id == self.pid;
            let _ = resume(libc::PTRACE_DETACH, id, 0);
            return None;
        }
        if !self.threads.contains_key(&id) {
            self.adopt(id);
        }
        let thread = self.threads.get_mut(&id)?;
        if !std::mem::replace(&mut thread.has_stopped, true) {
            thread.first_mask = signal_mask(id, None).unwrap_or(0);
        }
        thread.stop = Some(event);
        let entered = thread.call.take();
        match event {
            Event::Signal(libc::SIGTRAP) => {
                let site = kernel::rewind(id, |address| self.breakpoints.site_at(address))?;
                self.breakpoints.remove(thread.pid, site);
                block_trap_again(id, thread.first_mask);
                thread.stop = Some(Event::Other);
                Some(Point::Function(site))
            }
            Event::SystemCall if self.watches_calls => match kernel::call(id) {
                Call::Entering(name) => {
                    thread.call = Some(name);
                    None
                }
                Call::Succeeded => entered.map(Point::Call),
                Call::Other => None,
            },
            _ => None,
        }
    }

    /// Notes a thread or a fork that has not run yet.
    fn adopt(&mut self, id: i32) {
        let pid = processes::status(id, "Tgid").and_then(|pid| pid.parse().ok()).unwrap_or(id);
        self.threads.insert(id, Thread { pid, ..Thread::default() });
        if pid == id {
            self.breakpoints.add_fork(pid);
            if self.phase == Phase::Detaching {
                self.breakpoints.remove_all();
            }
        }
    }

    /// Lets a thread go on as it would without a tracer, unless the process is frozen.
    pub fn release(&mut self, id: i32) {
        let thread = self.threads.get_mut(&id).filter(|_| self.phase != Phase::Frozen);
        let Some(stop) = thread.and_then(|thread| thread.stop.take()) else { return };
        let request = match self.phase {
            // An interrupt can overtake the signal of a breakpoint that has already fired.
            Phase::Detaching if has_pending_trap(id) => libc::PTRACE_CONT,
            Phase::Detaching => libc::PTRACE_DETACH,
            _ if stop == Event::GroupStop => libc::PTRACE_LISTEN,
            _ if self.watches_calls => libc::PTRACE_SYSCALL,
            _ => libc::PTRACE_CONT,
        };
        let signal = if let Event::Signal(signal) = stop { signal } else { 0 };
        if resume(request, id, signal).is_ok() && request == libc::PTRACE_DETACH {
            self.threads.remove(&id);
        }
    }

    fn has_only_zombies(&self) -> bool {
        !self.threads.is_empty() && self.threads.iter().all(|(id, thread)| has_ended(thread.pid, *id))
    }
}

/// Whether the calling thread traces this one.
pub(super) fn is_traced_here(thread: i32) -> bool {
    processes::status(thread, "TracerPid") == Some(gettid().to_string())
}

/// A trap unblocks SIGTRAP, and the kernel does not say whether it had to. It did if the mask is otherwise as it was
/// before, or if the thread blocks even SIGILL.
fn block_trap_again(thread: i32, first_mask: u64) {
    let bit = |signal: i32| 1 << (signal - 1);
    let Ok(mask) = signal_mask(thread, None) else { return };
    let with_trap = mask | bit(libc::SIGTRAP);
    if with_trap == first_mask || mask != first_mask && mask & bit(libc::SIGILL) != 0 {
        let _ = signal_mask(thread, Some(with_trap));
    }
}

fn has_pending_trap(thread: i32) -> bool {
    let is_in = |set| processes::has_signal(thread, set, Signal::SIGTRAP);
    is_in("SigPnd") && !is_in("SigBlk")
}

impl Drop for Tracer<'_> {
    fn drop(&mut self) {
        self.phase = Phase::Detaching;
        self.breakpoints.remove_all();
        self.interrupt_all();
        self.release_all(None);
        loop {
            match self.waiter.wait(10 * TICK) {
                Ok((id, event)) => {
                    self.note(id, event);
                    self.release(id);
                }
                Err(Errno::EINTR) if !self.has_only_zombies() => {}
                Err(_) => return,
            }
        }
    }
}
