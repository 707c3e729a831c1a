//! Another process with all its threads stopped by ptrace(2): read, written, stepped, made to call the
//! kernel.
//!
//! A tracer is a thread, not a process: a [`Tracee`] must stay in one thread, and the kernel detaches all
//! threads that are still traced when that thread ends. Nothing here waits beyond its deadline, since the
//! kernel may hold a thread as long as a disk or a network file system takes.

use super::registers::{self, Registers};
use crate::local::threads::Claim;
use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;
use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::time::{Duration, Instant};

/// Why a process cannot be traced.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TraceError {
    /// It has ended, or never existed.
    #[error("process {0} has exited")]
    Gone(i32),
    /// The kernel does not permit it.
    #[error("no permission to trace process {pid}: {errno} ({hint})")]
    Refused {
        /// The process.
        pid: i32,
        /// The error of the kernel.
        errno: Errno,
        /// The probable reason.
        hint: String,
    },
    /// It did not stop or step in time.
    #[error("cannot stop process {pid}: {what}")]
    Timeout {
        /// The process.
        pid: i32,
        /// What did not happen.
        what: String,
    },
    /// Another error of the kernel.
    #[error("process {pid}: {what}: {errno}")]
    Failed {
        /// The process.
        pid: i32,
        /// The step that failed.
        what: &'static str,
        /// The error of the kernel.
        errno: Errno,
    },
}

impl TraceError {
    /// The error of a trace that the kernel refused, with the probable reason.
    pub fn refused(pid: i32, errno: Errno) -> TraceError {
        let yama = fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
        let hint = match (tracer(pid, pid), yama.trim()) {
            (Some(tracer), _) if !is_traced_by_us(pid, pid) => format!("already traced by process {tracer}"),
            _ if crate::platform::is_in_container() => "add `--cap-add SYS_PTRACE` to `docker run`".into(),
            (_, scope @ ("1" | "2" | "3")) => format!("kernel.yama.ptrace_scope is {scope}"),
            _ => {
                "it runs as another user or with more privileges, or a seccomp filter forbids tracing".into()
            }
        };
        TraceError::Refused { pid, errno, hint }
    }
}

/// How long to wait for a thread that is in uninterruptible sleep.
const UNINTERRUPTIBLE_AFTER: Duration = Duration::from_millis(100);
/// For how long a thread is single-stepped: several ticks of the kernel.
const STEP_TIME: Duration = Duration::from_millis(10);
/// For how long a thread that could not be stepped out runs freely at first.
const RUN_TIME_MIN: Duration = Duration::from_micros(100);
/// And at most: longer than a busy machine takes to schedule it.
const RUN_TIME_MAX: Duration = Duration::from_millis(20);
/// How often a thread is checked before this one sleeps: a step takes less than the shortest sleep.
const SPINS_MAX: u32 = 50;

/// All signals but that of a finished step: if SIGTRAP was blocked, the kernel would reset its handler.
const ALL_BUT_TRAP: u64 = !(1 << (libc::SIGTRAP - 1));

/// A process that is stopped until this is dropped.
#[derive(Debug)]
pub struct Tracee {
    pid: i32,
    deadline: Instant,
    threads: BTreeMap<i32, ThreadState>,
    /// Signals that arrived while a thread was made to run, to be sent again.
    postponed: Vec<(i32, i32)>,
    _claim: Claim,
}

/// The state of a traced thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ThreadState {
    /// It has stopped.
    Stopped,
    /// It is in uninterruptible sleep, and will stop before it runs an instruction of its own.
    Uninterruptible,
}

/// What wait(2) reported of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    /// It stopped because of `PTRACE_INTERRUPT`, or of a stop signal to its whole process.
    Stopped,
    /// It stopped before this signal is delivered to it.
    Signal(i32),
    /// It ended.
    Ended,
}

impl Tracee {
    /// Stops all threads of a process.
    pub fn new(pid: i32, deadline: Instant) -> Result<Tracee, TraceError> {
        let mut tracee =
            Tracee { pid, deadline, threads: BTreeMap::new(), postponed: vec![], _claim: Claim::new(pid) };
        // A stopped thread starts no others: once a round finds no new thread, all are stopped.
        while tracee.stop_new_threads()? {}
        while tracee.stopped().is_empty() {
            let Some(thread) = tracee.threads.keys().next().copied() else {
                return Err(TraceError::Gone(pid));
            };
            match tracee.wait_until_stopped(thread)? {
                Some(stand) => drop(tracee.threads.insert(thread, stand)),
                None => drop(tracee.threads.remove(&thread)),
            }
            if Instant::now() > deadline {
                return Err(tracee.timeout("all its threads are in uninterruptible sleep".into()));
            }
        }
        Ok(tracee)
    }

    /// Leaves the process stopped, and has the kernel send it SIGKILL when this thread ends. That also ends the first
    /// process of this PID namespace, which ignores the signal from here.
    pub fn kill_with_thread(self) {
        for thread in self.stopped() {
            // A thread that has ended meanwhile needs no signal.
            let _ = ptrace::setoptions(Pid::from_raw(thread), Options::PTRACE_O_EXITKILL);
        }
        std::mem::forget(self);
    }

    /// Stops the threads that are not yet stopped. Returns whether there were any.
    fn stop_new_threads(&mut self) -> Result<bool, TraceError> {
        let all = thread_ids(self.pid).ok_or(TraceError::Gone(self.pid))?;
        let new: Vec<i32> = all.into_iter().filter(|thread| !self.threads.contains_key(thread)).collect();
        let (mut seized, mut found) = (vec![], false);
        for thread in &new {
            let was_ours = is_traced_by_us(self.pid, *thread);
            match seize(self.pid, *thread) {
                Ok(()) => seized.push(*thread),
                // It has just ended; a dead first thread stays listed while others live.
                Err(_) if has_ended(self.pid, *thread) => {}
                // Another thread of this process traced it and is about to end.
                Err(Errno::EPERM)
                    if (was_ours || is_traced_by_us(self.pid, *thread)) && Instant::now() < self.deadline =>
                {
                    std::thread::sleep(Duration::from_micros(200));
                    found = true;
                }
                Err(errno) => return Err(TraceError::refused(self.pid, errno)),
            }
        }
        for thread in seized {
            if let Some(stand) = self.wait_until_stopped(thread)? {
                self.threads.insert(thread, stand);
                found = true;
            }
        }
        Ok(found)
    }

    /// Waits until the thread has stopped. `None`: it ended.
    fn wait_until_stopped(&mut self, thread: i32) -> Result<Option<ThreadState>, TraceError> {
        let held_at = Instant::now() + UNINTERRUPTIBLE_AFTER;
        loop {
            let until = held_at.min(self.deadline);
            match wait(self.pid, thread, until) {
                Some(Event::Stopped) => return Ok(Some(ThreadState::Stopped)),
                Some(Event::Ended) => return Ok(None),
                Some(Event::Signal(signal)) => {
                    // The signal is delivered, and the thread stops again before the first instruction of its
                    // handler. If the thread has ended, the next round notices.
                    let _ = ptrace::interrupt(Pid::from_raw(thread));
                    let _ = resume(libc::PTRACE_CONT, thread, signal);
                }
                None if is_uninterruptible(self.pid, thread) => {
                    return Ok(Some(ThreadState::Uninterruptible));
                }
                None if Instant::now() > self.deadline => {
                    return Err(self.timeout(format!("thread {thread} did not stop")));
                }
                None => std::thread::sleep(Duration::from_micros(50)),
            }
        }
    }

    /// Reads from its memory.
    pub fn read(&self, at: u64, length: usize) -> Result<Vec<u8>, TraceError> {
        super::memory::read(self.pid, at, length).map_err(|errno| self.failed("reading its memory", errno))
    }

    /// Writes into its memory, read-only pages included, as a debugger does: only this process sees the
    /// change, and the instruction cache is updated.
    pub fn write(&self, at: u64, bytes: &[u8]) -> Result<(), TraceError> {
        let thread = Pid::from_raw(self.thread()?);
        let failed = |errno| self.failed("writing its code", errno);
        let length = bytes.len().next_multiple_of(8);
        let mut words = bytes.to_vec();
        if length > bytes.len() {
            let rest = self.read(at + bytes.len() as u64, length - bytes.len())?;
            words.extend(rest);
        }
        let (words, _) = words.as_chunks();
        for (word, place) in words.iter().zip((at..).step_by(8)) {
            let word = i64::from_ne_bytes(*word);
            ptrace::write(thread, place as ptrace::AddressType, word).map_err(failed)?;
        }
        Ok(())
    }

    /// Runs the threads whose next instruction is in one of these ranges until they have left them.
    ///
    /// They are single-stepped, so that they do nothing else. But a clock function starts again when the
    /// kernel has updated the time meanwhile, as it does at every tick: where steps are slow, a thread never
    /// gets out. Such a thread runs freely for a moment, and may have done anything when it is stopped again.
    pub fn leave_ranges(&mut self, ranges: &[Range<u64>]) -> Result<(), TraceError> {
        let mut run_time = RUN_TIME_MIN;
        loop {
            let mut inside = vec![];
            for thread in self.stopped() {
                match self.step_out_of(thread, ranges) {
                    Ok(true) => {}
                    // The deadline may pass during a step as well as between two.
                    Ok(false) | Err(TraceError::Timeout { .. }) => inside.push(thread),
                    Err(error) => return Err(error),
                }
            }
            if inside.is_empty() {
                return Ok(());
            }
            let too_late = self.timeout(format!("thread {} did not leave the vDSO", inside[0]));
            if Instant::now() >= self.deadline {
                return Err(too_late);
            }
            match self.run_and_stop_all(&inside, run_time) {
                // The deadline may also pass while they run, which leaves them no time to stop.
                Err(TraceError::Timeout { .. }) => return Err(too_late),
                result => result?,
            }
            run_time = (run_time * 2).min(RUN_TIME_MAX);
        }
    }

    /// Runs these threads for a moment, and then also stops the threads that they have started.
    fn run_and_stop_all(&mut self, threads: &[i32], run_time: Duration) -> Result<(), TraceError> {
        self.run_briefly(threads, run_time)?;
        while self.stop_new_threads()? {}
        Ok(())
    }

    /// Single-steps a thread until it has left these ranges. Returns whether it has.
    fn step_out_of(&mut self, thread: i32, ranges: &[Range<u64>]) -> Result<bool, TraceError> {
        let is_out = |registers: &Registers| {
            !ranges.iter().any(|place| place.contains(&registers::instruction_pointer(registers)))
        };
        if is_out(&self.registers(thread)?) {
            return Ok(true);
        }
        self.with_signals_blocked(thread, |tracee| {
            let until = Instant::now() + STEP_TIME;
            while Instant::now() < until {
                tracee.step(thread)?;
                if is_out(&tracee.registers(thread)?) {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }

    /// Continues stopped threads for a moment.
    fn run_briefly(&mut self, threads: &[i32], run_time: Duration) -> Result<(), TraceError> {
        for thread in threads {
            resume(libc::PTRACE_CONT, *thread, 0).map_err(|errno| self.failed("continuing it", errno))?;
        }
        std::thread::sleep(run_time);
        for thread in threads {
            // A thread that has ended is noticed below.
            let _ = ptrace::interrupt(Pid::from_raw(*thread));
        }
        for thread in threads {
            match self.wait_until_stopped(*thread)? {
                Some(stand) => drop(self.threads.insert(*thread, stand)),
                None => drop(self.threads.remove(thread)),
            }
        }
        Ok(())
    }

    /// Makes a system call in the process, with the `syscall` instruction at `at`.
    pub fn call(&mut self, at: u64, number: i64, arguments: [u64; 6]) -> Result<u64, TraceError> {
        let thread = self.thread()?;
        let before = self.registers(thread)?;
        self.with_signals_blocked(thread, |tracee| {
            tracee.set_registers(thread, registers::for_system_call(&before, at, number, arguments))?;
            let called = tracee.step(thread).and_then(|()| tracee.registers(thread));
            tracee.set_registers(thread, before)?;
            match registers::result(&called?) {
                error @ -4095..0 => {
                    Err(tracee.failed("injecting a system call", Errno::from_raw(-error as i32)))
                }
                result => Ok(result as u64),
            }
        })
    }

    /// Runs `act` with all signals of a thread blocked.
    fn with_signals_blocked<T>(
        &mut self,
        thread: i32,
        act: impl FnOnce(&mut Tracee) -> Result<T, TraceError>,
    ) -> Result<T, TraceError> {
        let mask = signal_mask(thread, None).map_err(|errno| self.failed("its signal mask", errno))?;
        signal_mask(thread, Some(ALL_BUT_TRAP)).map_err(|errno| self.failed("its signal mask", errno))?;
        let done = act(self);
        let restored = signal_mask(thread, Some(mask)).map_err(|errno| self.failed("its signal mask", errno));
        done.and_then(|done| restored.map(|_| done))
    }

    /// Runs one instruction of a thread whose signals are blocked.
    fn step(&mut self, thread: i32) -> Result<(), TraceError> {
        let before = registers::instruction_pointer(&self.registers(thread)?);
        loop {
            resume(libc::PTRACE_SINGLESTEP, thread, 0).map_err(|errno| self.failed("a step", errno))?;
            match wait(self.pid, thread, self.deadline) {
                Some(Event::Signal(libc::SIGTRAP)) => return Ok(()),
                // A stop signal cannot be blocked. It must not be lost, either.
                Some(Event::Signal(signal)) => self.postponed.push((thread, signal)),
                // The whole process is being stopped, which has no effect on a traced thread.
                Some(Event::Stopped) => {}
                Some(Event::Ended) => return Err(TraceError::Gone(self.pid)),
                None => return Err(self.timeout(format!("thread {thread} did not complete a single step"))),
            }
            if registers::instruction_pointer(&self.registers(thread)?) != before {
                return Ok(());
            }
        }
    }

    fn registers(&self, thread: i32) -> Result<Registers, TraceError> {
        ptrace::getregs(Pid::from_raw(thread)).map_err(|errno| self.failed("its registers", errno))
    }

    fn set_registers(&self, thread: i32, registers: Registers) -> Result<(), TraceError> {
        ptrace::setregs(Pid::from_raw(thread), registers).map_err(|errno| self.failed("its registers", errno))
    }

    fn stopped(&self) -> Vec<i32> {
        let stopped = self.threads.iter().filter(|(_, stand)| **stand == ThreadState::Stopped);
        stopped.map(|(thread, _)| *thread).collect()
    }

    fn thread(&self) -> Result<i32, TraceError> {
        self.stopped().first().copied().ok_or(TraceError::Gone(self.pid))
    }

    fn timeout(&self, what: String) -> TraceError {
        TraceError::Timeout { pid: self.pid, what }
    }

    fn failed(&self, what: &'static str, errno: Errno) -> TraceError {
        match errno {
            Errno::ESRCH => TraceError::Gone(self.pid),
            errno => TraceError::Failed { pid: self.pid, what, errno },
        }
    }
}

impl Drop for Tracee {
    fn drop(&mut self) {
        for thread in self.threads.keys() {
            // A thread that has ended needs no detaching; one in uninterruptible sleep is detached when the
            // tracing thread ends.
            let _ = ptrace::detach(Pid::from_raw(*thread), None);
        }
        for (thread, signal) in &self.postponed {
            // SAFETY: it sends a signal that was addressed to this very thread.
            unsafe { libc::syscall(libc::SYS_tgkill, self.pid, *thread, *signal) };
        }
    }
}

/// The threads of a process; `None` if there is no such process.
pub(crate) fn thread_ids(pid: i32) -> Option<Vec<i32>> {
    let entries = fs::read_dir(format!("/proc/{pid}/task")).ok()?;
    Some(entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect())
}

/// The state of a thread, as the letter in `/proc`.
fn state(pid: i32, thread: i32) -> Option<u8> {
    let stat = fs::read_to_string(format!("/proc/{pid}/task/{thread}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.bytes().next()
}

pub(crate) fn has_ended(pid: i32, thread: i32) -> bool {
    matches!(state(pid, thread), None | Some(b'Z' | b'X'))
}

/// Starts to trace a thread, and interrupts it.
fn seize(pid: i32, thread: i32) -> Result<(), Errno> {
    let seize = || ptrace::seize(Pid::from_raw(thread), Options::empty());
    let seized = match seize() {
        // Its previous tracer may have just detached.
        Err(Errno::EPERM) if tracer(pid, thread).is_none() => seize(),
        result => result,
    };
    seized.and_then(|()| ptrace::interrupt(Pid::from_raw(thread)))
}

/// The thread that traces a thread.
fn tracer(pid: i32, thread: i32) -> Option<i32> {
    let status = fs::read_to_string(format!("/proc/{pid}/task/{thread}/status")).ok()?;
    let tracer = status.lines().find_map(|line| line.strip_prefix("TracerPid:"))?;
    tracer.trim().parse().ok().filter(|tracer| *tracer != 0)
}

/// Whether a thread of this process traces that thread.
fn is_traced_by_us(pid: i32, thread: i32) -> bool {
    tracer(pid, thread).is_some_and(|tracer| fs::exists(format!("/proc/self/task/{tracer}")).unwrap_or(false))
}

/// Whether a thread is in uninterruptible sleep.
fn is_uninterruptible(pid: i32, thread: i32) -> bool {
    state(pid, thread) == Some(b'D')
}

/// Waits for an event of a traced thread, at most until this moment.
fn wait(pid: i32, thread: i32, until: Instant) -> Option<Event> {
    let mut pause = Duration::from_micros(10);
    for spins in 0.. {
        match peek_event(thread) {
            Some(Event::Ended) => return Some(Event::Ended),
            Some(_) => return Some(stop(thread)),
            None if spins < SPINS_MAX => {
                std::thread::yield_now();
                continue;
            }
            // The end of the first thread is not reported while others of its process are left.
            None if has_ended(pid, thread) => return Some(Event::Ended),
            None => {}
        }
        if Instant::now() >= until {
            return None;
        }
        // The event takes microseconds, unless the machine is busy.
        std::thread::sleep(pause);
        pause = (pause * 2).min(Duration::from_millis(1));
    }
    None
}

/// Whether a traced thread has stopped or ended, without reaping it: that is for its parent.
fn peek_event(thread: i32) -> Option<Event> {
    let options = libc::WEXITED | libc::WSTOPPED | libc::WNOHANG | libc::WNOWAIT | libc::__WALL;
    // SAFETY: all zeroes is a valid answer, and the kernel writes another one to that place.
    let (found, info) = unsafe {
        let mut info = std::mem::zeroed::<libc::siginfo_t>();
        (libc::waitid(libc::P_PID, thread as libc::id_t, &mut info, options), info)
    };
    // SAFETY: what `waitid` filled in, or left empty, has this field.
    match (found, unsafe { info.si_pid() }, info.si_code) {
        (0, 0, _) => None,
        (0, _, libc::CLD_STOPPED | libc::CLD_TRAPPED) => Some(Event::Stopped),
        _ => Some(Event::Ended),
    }
}

/// Consumes the stop of a thread, which is known to be pending.
fn stop(thread: i32) -> Event {
    let mut status = 0;
    // SAFETY: the kernel writes one integer to that place.
    let found = unsafe { libc::waitpid(thread, &mut status, libc::__WALL | libc::WNOHANG) };
    if found != thread || !libc::WIFSTOPPED(status) {
        return Event::Ended;
    }
    if status >> 16 == libc::PTRACE_EVENT_STOP {
        Event::Stopped
    } else {
        Event::Signal(libc::WSTOPSIG(status))
    }
}

/// Continues a stopped thread, and delivers the signal that it stopped for.
pub(crate) fn resume(request: libc::c_uint, thread: i32, signal: i32) -> Result<(), Errno> {
    // SAFETY: these requests take no pointers; the last argument is a number.
    let done = unsafe { libc::ptrace(request, thread, 0_usize, signal as usize) };
    Errno::result(done).map(drop)
}

/// Sets or reads the blocked signals of a stopped thread.
pub(crate) fn signal_mask(thread: i32, set: Option<u64>) -> Result<u64, Errno> {
    let mut mask = set.unwrap_or_default();
    let request = if set.is_some() { libc::PTRACE_SETSIGMASK } else { libc::PTRACE_GETSIGMASK };
    // SAFETY: the kernel reads or writes as many bytes as the third argument states, the size of `mask`.
    let done = unsafe { libc::ptrace(request, thread, size_of::<u64>(), &raw mut mask) };
    Errno::result(done).map(|_| mask)
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::signal::{Signal, kill};
    use nix::sys::wait::waitpid;
    use nix::time::{clock_getcpuclockid, clock_gettime};
    use nix::unistd::{ForkResult, fork};

    /// A child that repeats a loop of two instructions, and then waits to be killed.
    struct LoopingChild(Pid);

    impl LoopingChild {
        fn new(rounds: u64) -> LoopingChild {
            // SAFETY: the child counts, makes system calls, and does nothing else.
            match unsafe { fork() }.unwrap() {
                ForkResult::Parent { child } => LoopingChild(child),
                // SAFETY: the loop touches one register, and the calls take no pointers.
                ForkResult::Child => unsafe {
                    libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
                    #[cfg(target_arch = "x86_64")]
                    std::arch::asm!("2: dec {0}", "jnz 2b", inout(reg) rounds => _);
                    #[cfg(target_arch = "aarch64")]
                    std::arch::asm!("2: subs {0}, {0}, #1", "b.ne 2b", inout(reg) rounds => _);
                    loop {
                        libc::pause();
                    }
                },
            }
        }

        /// Stops it in its loop, whose address is returned too; `None` where tracing is refused.
        fn stop(&self, limit: Duration) -> Option<(Tracee, Range<u64>)> {
            // It has reached its loop once it has used more CPU time than its start takes. Its
            // instruction pointer proves nothing: on a busy machine it can stay at one address before the
            // loop for a while.
            let clock = clock_getcpuclockid(self.0).unwrap();
            while Duration::from(clock_gettime(clock).unwrap()) < Duration::from_millis(20) {
                std::thread::sleep(Duration::from_millis(1));
            }
            let tracee = match Tracee::new(self.0.as_raw(), Instant::now() + limit) {
                Err(TraceError::Refused { hint, .. }) => {
                    crate::needs::skip("ptrace", &hint.to_string());
                    return None;
                }
                tracee => tracee.unwrap(),
            };
            let place = registers::instruction_pointer(&tracee.registers(self.0.as_raw()).unwrap());
            Some((tracee, place - 8..place + 8))
        }
    }

    impl Drop for LoopingChild {
        fn drop(&mut self) {
            // It is a child that is not reaped, so its pid is not reused.
            let _ = kill(self.0, Signal::SIGKILL);
            let _ = waitpid(self.0, None);
        }
    }

    #[test]
    fn a_thread_that_cannot_be_stepped_out_of_a_loop_runs_until_it_has_left_it() {
        let runner = LoopingChild::new(2_000_000_000);
        let Some((mut tracee, place)) = runner.stop(Duration::from_secs(60)) else { return };
        tracee.leave_ranges(std::slice::from_ref(&place)).unwrap();
        assert!(
            !place.contains(&registers::instruction_pointer(&tracee.registers(runner.0.as_raw()).unwrap()))
        );
    }

    #[test]
    fn a_thread_that_never_leaves_its_loop_is_an_error_at_the_deadline() {
        let runner = LoopingChild::new(u64::MAX);
        let Some((mut tracee, place)) = runner.stop(Duration::from_millis(300)) else { return };
        let began = Instant::now();
        let error = tracee.leave_ranges(&[place]).unwrap_err().to_string();
        assert!(error.contains("did not leave the vDSO"), "{error}");
        assert!(began.elapsed() < Duration::from_secs(30), "{:?}", began.elapsed());
    }
}
