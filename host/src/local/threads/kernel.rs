//! Waits for the threads that this thread traces, and reads why they stopped.

use nix::errno::Errno;
use nix::sys::signal::{SaFlags, SigAction, SigEvent, SigHandler, SigSet, SigevNotify, Signal, sigaction};
use nix::sys::timer::{Expiration, Timer, TimerSetTimeFlags};
use nix::time::ClockId;
use nix::unistd::gettid;
use std::time::Duration;

/// It is ignored by default, and nothing else in this program uses it.
const ALARM: Signal = Signal::SIGURG;
/// The alarm repeats, because it may ring just before the wait begins.
const ALARM_REPEAT: Duration = Duration::from_millis(1);

#[cfg(target_arch = "x86_64")]
const SYS_RENAMEAT: libc::c_long = libc::SYS_renameat;
/// The crate `libc` lacks it for glibc.
#[cfg(target_arch = "aarch64")]
const SYS_RENAMEAT: libc::c_long = 38;

/// The calls that others can observe, or that bring news. Idle waits are not among them.
const CALLS: &[(libc::c_long, &str)] = &[
    (libc::SYS_read, "read"),
    (libc::SYS_readv, "readv"),
    (libc::SYS_pread64, "pread"),
    (libc::SYS_recvfrom, "recvfrom"),
    (libc::SYS_recvmsg, "recvmsg"),
    (libc::SYS_write, "write"),
    (libc::SYS_writev, "writev"),
    (libc::SYS_pwrite64, "pwrite"),
    (libc::SYS_pwritev, "pwritev"),
    (libc::SYS_sendto, "sendto"),
    (libc::SYS_sendmsg, "sendmsg"),
    (libc::SYS_accept, "accept"),
    (libc::SYS_accept4, "accept"),
    (libc::SYS_connect, "connect"),
    (libc::SYS_openat, "open"),
    (libc::SYS_close, "close"),
    (libc::SYS_fsync, "fsync"),
    (libc::SYS_fdatasync, "fdatasync"),
    (libc::SYS_ftruncate, "ftruncate"),
    (SYS_RENAMEAT, "rename"),
    (libc::SYS_renameat2, "rename"),
    (libc::SYS_unlinkat, "unlink"),
    (libc::SYS_io_uring_enter, "io_uring_enter"),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_rename, "rename"),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_unlink, "unlink"),
];

/// What has happened to a thread. ptrace(2) describes each kind of stop.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    Exit,
    Signal(i32),
    GroupStop,
    SystemCall,
    Exec,
    /// It is new, was interrupted, or has created a thread or a process.
    Other,
}

/// Gives waitpid(2) a time limit.
pub(super) struct Waiter(Timer);

impl Waiter {
    pub fn new() -> nix::Result<Waiter> {
        extern "C" fn wake(_: libc::c_int) {}
        let action = SigAction::new(SigHandler::Handler(wake), SaFlags::empty(), SigSet::empty());
        // SAFETY: the handler does nothing.
        unsafe { sigaction(ALARM, &action) }?;
        SigSet::from(ALARM).thread_unblock()?;
        let notify = SigevNotify::SigevThreadId { signal: ALARM, thread_id: gettid().as_raw(), si_value: 0 };
        Timer::new(ClockId::CLOCK_MONOTONIC, SigEvent::new(notify)).map(Waiter)
    }

    /// The next event and its thread. `EINTR` means that the time is over, and `ECHILD` that nothing is traced.
    pub fn wait(&mut self, limit: Duration) -> nix::Result<(i32, Event)> {
        let limit = limit.max(Duration::from_micros(1));
        self.0.set(
            Expiration::IntervalDelayed(limit.into(), ALARM_REPEAT.into()),
            TimerSetTimeFlags::empty(),
        )?;
        let mut status = 0;
        // SAFETY: the kernel writes one integer to that place.
        let thread =
            Errno::result(unsafe { libc::waitpid(-1, &mut status, libc::__WALL | libc::__WNOTHREAD) });
        self.0.set(Expiration::OneShot(Duration::ZERO.into()), TimerSetTimeFlags::empty())?;
        let event = match (status >> 16, libc::WSTOPSIG(status)) {
            _ if !libc::WIFSTOPPED(status) => Event::Exit,
            (0, signal) if signal == libc::SIGTRAP | 0x80 => Event::SystemCall,
            (0, signal) => Event::Signal(signal),
            (libc::PTRACE_EVENT_STOP, signal) if signal != libc::SIGTRAP => Event::GroupStop,
            (libc::PTRACE_EVENT_EXEC, _) => Event::Exec,
            _ => Event::Other,
        };
        Ok((thread?, event))
    }
}

/// Where a thread is in a system call.
pub(super) enum Call {
    Entering(&'static str),
    Succeeded,
    Other,
}

pub(super) fn call(thread: i32) -> Call {
    // SAFETY: all zeroes is a valid value, the kernel writes at most its size, and `op` says which field it has set.
    unsafe {
        let mut info: libc::ptrace_syscall_info = std::mem::zeroed();
        libc::ptrace(libc::PTRACE_GET_SYSCALL_INFO, thread, size_of_val(&info), &raw mut info);
        match info.op {
            libc::PTRACE_SYSCALL_INFO_ENTRY => {
                let known = CALLS.iter().find(|(number, _)| *number as u64 == info.u.entry.nr);
                known.map_or(Call::Other, |(_, name)| Call::Entering(name))
            }
            libc::PTRACE_SYSCALL_INFO_EXIT if info.u.exit.is_error == 0 => Call::Succeeded,
            _ => Call::Other,
        }
    }
}

/// If a thread's SIGTRAP comes from a breakpoint that `site_at` knows, moves the thread back to it.
#[cfg(target_arch = "x86_64")]
pub(super) fn rewind(thread: i32, site_at: impl Fn(u64) -> Option<usize>) -> Option<usize> {
    use nix::sys::ptrace;
    let thread = nix::unistd::Pid::from_raw(thread);
    ptrace::getsiginfo(thread).ok().filter(|info| info.si_code == libc::SI_KERNEL)?;
    let mut registers = ptrace::getregs(thread).ok()?;
    registers.rip -= 1;
    let site = site_at(registers.rip)?;
    ptrace::setregs(thread, registers).ok().map(|()| site)
}

#[cfg(not(target_arch = "x86_64"))]
pub(super) fn rewind(_thread: i32, _site_at: impl Fn(u64) -> Option<usize>) -> Option<usize> {
    None
}
