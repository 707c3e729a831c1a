//! Chooses the process to trace, and says whether breakpoints could harm it.

use crate::local::processes::{self, FIRST_PID, Identity, Process};
use elenchus_core::random::Rng;
use nix::sys::signal::Signal;
use nix::time::{ClockId, clock_getcpuclockid};
use nix::unistd::Pid;
use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

/// While they start, some programs checksum or copy their own code, and most install their signal handlers.
const AGE_MIN: Duration = Duration::from_secs(1);
/// The unit of a start time in `/proc` (`USER_HZ`).
const MS_PER_TICK: u64 = 10;
/// Less generated code is a trampoline, such as that of a clock fault.
const JIT_BYTES_MIN: u64 = 64 << 10;

/// One of the node's processes, in proportion to its CPU time, so that wrapper scripts seldom get a turn.
pub(super) fn choose(ancestor: Identity, rng: &mut Rng) -> Option<i32> {
    let mut chosen = None;
    let mut total = 0;
    for pid in below(ancestor) {
        let Ok(time) = clock_getcpuclockid(Pid::from_raw(pid)).and_then(ClockId::now) else { continue };
        let weight = Duration::from(time).as_micros() as u64 + 1;
        total += weight;
        if rng.chance(weight, total) {
            chosen = Some(pid);
        }
    }
    chosen
}

/// A container has no process above its first, so that one counts too.
fn below(ancestor: Identity) -> Vec<i32> {
    let mut all = processes::descendants(ancestor.pid, &BTreeSet::new());
    all.extend((ancestor.pid == FIRST_PID).then_some(ancestor));
    if ancestor.is_alive() { all.iter().map(|process| process.pid).collect() } else { Vec::new() }
}

/// Whether a process that is not traced might run into this one's breakpoints, as after vfork(2).
pub(super) fn may_share_memory(pid: i32, ancestor: Identity) -> bool {
    const KCMP_VM: libc::c_long = 1;
    let layout = |pid: i32| fs::read(format!("/proc/{pid}/auxv")).ok();
    let mut forks =
        below(ancestor).into_iter().filter(|other| *other != pid && layout(*other) == layout(pid));
    // SAFETY: the call takes only numbers, and changes nothing.
    forks.any(|other| unsafe { libc::syscall(libc::SYS_kcmp, pid, other, KCMP_VM, 0, 0) } <= 0)
}

/// An error says why the process must not get breakpoints. It does not apply to Go, whose runtime is known.
pub(super) fn tolerates_breakpoints(pid: i32) -> Result<(), &'static str> {
    if has_jit(pid) {
        return Err("it generates its code at run time, as a JVM does");
    }
    // The kernel resets the action if a thread traps while it blocks or ignores the signal.
    if ["SigCgt", "SigIgn"].iter().any(|set| processes::has_signal(pid, set, Signal::SIGTRAP)) {
        return Err("it uses SIGTRAP itself");
    }
    if age(pid).is_none_or(|age| age < AGE_MIN) {
        return Err("it had only just started");
    }
    Ok(())
}

fn age(pid: i32) -> Option<Duration> {
    let started = Duration::from_millis(Process::find(pid)?.identity.start * MS_PER_TICK);
    Duration::from(ClockId::CLOCK_BOOTTIME.now().ok()?).checked_sub(started)
}

fn has_jit(pid: i32) -> bool {
    let generated_bytes = |line: &str| {
        let [range, rights, _, _, "0", ..] = Vec::from_iter(line.split_whitespace())[..] else { return None };
        let (start, end) = range.split_once('-').filter(|_| rights.contains('x'))?;
        Some(u64::from_str_radix(end, 16).ok()? - u64::from_str_radix(start, 16).ok()?)
    };
    let maps = fs::read(format!("/proc/{pid}/maps")).unwrap_or_default();
    String::from_utf8_lossy(&maps).lines().filter_map(generated_bytes).any(|bytes| bytes >= JIT_BYTES_MIN)
}

/// Where the executable's entry point is in memory, which shows where a position-independent one was loaded.
pub(super) fn entry_point(pid: i32) -> Option<u64> {
    let vector = fs::read(format!("/proc/{pid}/auxv")).ok()?;
    let (words, _) = vector.as_chunks();
    let (pairs, _) = words.as_chunks();
    let [_, address] = pairs.iter().find(|[kind, _]| u64::from_ne_bytes(*kind) == libc::AT_ENTRY)?;
    Some(u64::from_ne_bytes(*address))
}
