//! The patch of one process: the clock functions of its vDSO jump into a stub that adds the offset in its
//! variables.
//!
//! The process is made to map a block: the stub with the original bytes that the jumps replaced, read-only,
//! and behind it the variables. The variables are shared with the children that the process forks, which
//! inherit the patch: one write changes the clocks of all of them. A new program (`exec`) starts without the
//! patch. The block stays when the patch is removed, because a thread may still be in it, and is used again
//! by the next patch.
//!
//! A patch is recognized by the contents of memory only. So it is found in a child, and not in a process that
//! has the pid of an earlier one or has executed another program.

use super::image::{self, Function, Image, ImageError};
use super::memory;
use super::offset::ClockOffset;
use super::stub::{self, Entry};
use super::tracee::{TraceError, Tracee};
use super::variables::{self, Observed};
use nix::errno::Errno;
use nix::libc;
use std::fs;
use std::ops::Range;
use std::sync::atomic::{Ordering, fence};
use std::time::Instant;

/// Why a process cannot be patched.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatchError {
    /// It cannot be traced.
    #[error(transparent)]
    Trace(#[from] TraceError),
    /// Its vDSO cannot be parsed.
    #[error("process {0}: {1}")]
    Image(i32, ImageError),
    /// It has no vDSO.
    #[error("process {0} has no vDSO: it reads the time with system calls")]
    NoVdso(i32),
    /// A function is shorter than the jump.
    #[error("process {0}: {1} in its vDSO is too short to patch")]
    TooShort(i32, &'static str),
    /// It filters its own system calls.
    #[error("process {0} has a seccomp filter, which could kill it when the patch injects a system call")]
    Sandboxed(i32),
}

impl PatchError {
    /// Whether the process has ended, which is no failure.
    pub fn is_gone(&self) -> bool {
        matches!(self, PatchError::Trace(TraceError::Gone(_)))
    }

    /// Whether a retry may succeed: the memory of the process changed during the access.
    pub fn is_transient(&self) -> bool {
        let passing = [Errno::EFAULT, Errno::EIO];
        matches!(self, PatchError::Trace(TraceError::Failed { errno, .. }) if passing.contains(errno))
    }
}

/// A patched process, or one that was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Patch {
    pid: i32,
    /// Where the stub begins.
    block: u64,
    /// The functions that jump into it.
    hooks: Vec<Hook>,
}

/// A function of the vDSO that jumps into the stub, or did.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Hook {
    function: Function,
    entry: u64,
}

impl Hook {
    fn range(&self) -> Range<u64> {
        self.function.at..self.function.at + self.function.length
    }
}

/// The offset in the block of the original bytes that the jump of hook number `place` replaced.
fn original_bytes_at(place: usize) -> u64 {
    (stub::code().len() + place * stub::JUMP.next_multiple_of(8)) as u64
}

impl Patch {
    /// The patch in the memory of this process, if there is one.
    pub fn find(pid: i32) -> Result<Option<Patch>, PatchError> {
        let (functions, _) = read_vdso(pid)?;
        let hooks = hooks(pid, functions)?;
        let essential = &hooks[0];
        let Some(block) = destination(pid, essential)? else { return Ok(None) };
        let patch = Patch { pid, block, hooks };
        Ok(patch.has_stub()?.then_some(patch))
    }

    /// Patches a process so that all its later reads have this clock offset. It is stopped meanwhile. `block`
    /// may be that of an earlier patch.
    pub fn install(
        pid: i32,
        block: Option<u64>,
        offset: &ClockOffset,
        deadline: Instant,
    ) -> Result<Patch, PatchError> {
        if is_sandboxed(pid) {
            return Err(PatchError::Sandboxed(pid));
        }
        let mut tracee = Tracee::new(pid, deadline)?;
        // Read only now: a stopped process cannot execute another program.
        let (functions, syscall) = read_vdso(pid)?;
        let mut patch = Patch { pid, block: block.unwrap_or_default(), hooks: hooks(pid, functions)? };
        if block.is_none() || !patch.has_stub()? {
            patch.block = map_block(&mut tracee, syscall.ok_or(PatchError::NoVdso(pid))?)?;
            tracee.write(patch.block, stub::code())?;
        }
        patch.set(offset)?;
        tracee.leave_ranges(&patch.ranges())?;
        // A thread that had to run for that may have executed another program.
        if !patch.has_stub()? {
            return Err(failed(pid, Errno::EFAULT));
        }
        for (place, hook) in patch.hooks.iter().enumerate() {
            let original = tracee.read(hook.function.at, stub::JUMP)?;
            tracee.write(patch.block + original_bytes_at(place), &original)?;
        }
        for hook in &patch.hooks {
            tracee.write(hook.function.at, &stub::jump(patch.block + hook.entry))?;
        }
        Ok(patch)
    }

    /// Restores the original functions. The process is stopped meanwhile.
    pub fn remove(&self, deadline: Instant) -> Result<(), PatchError> {
        let mut tracee = Tracee::new(self.pid, deadline)?;
        if !self.is_active()? {
            return Ok(());
        }
        tracee.leave_ranges(&self.ranges())?;
        // As above: a new program has a right clock.
        if !self.is_active()? {
            return Ok(());
        }
        for (place, hook) in self.hooks.iter().enumerate() {
            let original = tracee.read(self.block + original_bytes_at(place), stub::JUMP)?;
            tracee.write(hook.function.at, &original)?;
        }
        Ok(())
    }

    /// Whether the process still runs the program that was patched, and its clock functions jump into the
    /// stub.
    pub fn is_active(&self) -> Result<bool, PatchError> {
        Ok(destination(self.pid, &self.hooks[0])? == Some(self.block) && self.has_stub()?)
    }

    /// Changes the clock offset without stopping the process.
    pub fn set(&self, offset: &ClockOffset) -> Result<(), PatchError> {
        let now = self.variables()?;
        if variables::is_current(&now, offset) {
            return Ok(());
        }
        for (at, bytes) in variables::writes(&now, offset) {
            let to = self.block + stub::VARIABLES + at;
            memory::write(self.pid, to, &bytes).map_err(|errno| failed(self.pid, errno))?;
            // The setting must be visible before the byte that selects it.
            fence(Ordering::SeqCst);
        }
        Ok(())
    }

    /// What the process has read under its current offset.
    pub fn observed(&self) -> Result<Observed, PatchError> {
        Ok(variables::observed(&self.variables()?))
    }

    /// Where its stub is.
    pub fn block(&self) -> u64 {
        self.block
    }

    fn variables(&self) -> Result<[u8; variables::SIZE], PatchError> {
        let bytes = read(self.pid, self.block + stub::VARIABLES, variables::SIZE)?;
        Ok(bytes.try_into().expect("as many as were asked for"))
    }

    fn has_stub(&self) -> Result<bool, PatchError> {
        match memory::read(self.pid, self.block, stub::code().len()) {
            Ok(bytes) => Ok(bytes == stub::code()),
            Err(Errno::EFAULT) => Ok(false),
            Err(errno) => Err(failed(self.pid, errno)),
        }
    }

    fn ranges(&self) -> Vec<Range<u64>> {
        self.hooks.iter().map(Hook::range).collect()
    }
}

/// The clock functions of the vDSO of a process, and the address of a `syscall` instruction in it.
fn read_vdso(pid: i32) -> Result<(Vec<Function>, Option<u64>), PatchError> {
    let maps = fs::read_to_string(format!("/proc/{pid}/maps"));
    let maps =
        maps.map_err(|error| failed(pid, Errno::from_raw(error.raw_os_error().unwrap_or_default())))?;
    if maps.is_empty() {
        return Err(TraceError::Gone(pid).into());
    }
    let range = image::range(&maps).ok_or(PatchError::NoVdso(pid))?;
    let bytes = read(pid, range.start, (range.end - range.start) as usize)?;
    let broken = |error| PatchError::Image(pid, error);
    let image = Image::new(&bytes, range.start, stub::MACHINE).map_err(broken)?;
    let names: Vec<&'static str> = stub::entries().iter().map(|entry| entry.name).collect();
    Ok((image.functions(&names), image.find(stub::SYSCALL, stub::ALIGN)))
}

/// The vDSO functions to patch, with their entries in the stub; the essential function comes first.
fn hooks(pid: i32, functions: Vec<Function>) -> Result<Vec<Hook>, PatchError> {
    let mut hooks = vec![];
    for Entry { name, at } in stub::entries() {
        match functions.iter().find(|function| function.name == name) {
            Some(function) if function.length < stub::JUMP as u64 => {
                return Err(PatchError::TooShort(pid, name));
            }
            Some(function) => hooks.push(Hook { function: function.clone(), entry: at }),
            None if name == stub::ESSENTIAL => {
                return Err(PatchError::Image(pid, ImageError::Missing(name)));
            }
            None => {}
        }
    }
    Ok(hooks)
}

/// The address of the block that this function jumps to, if it does.
fn destination(pid: i32, hook: &Hook) -> Result<Option<u64>, PatchError> {
    match memory::read(pid, hook.function.at, stub::JUMP) {
        Ok(bytes) => {
            let to = stub::destination(&bytes.try_into().expect("as many as were asked for"));
            Ok(to.and_then(|to| to.checked_sub(hook.entry)))
        }
        Err(Errno::EFAULT) => Ok(None),
        Err(errno) => Err(failed(pid, errno)),
    }
}

/// Makes the process map a block, using the `syscall` instruction at `syscall`.
fn map_block(tracee: &mut Tracee, syscall: u64) -> Result<u64, PatchError> {
    let nothing = u64::MAX; // no file
    let code = (libc::PROT_READ | libc::PROT_EXEC) as u64;
    let private = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
    let size = 2 * stub::VARIABLES;
    let block = tracee.call(syscall, libc::SYS_mmap, [0, size, code, private, nothing, 0])?;
    let data = (libc::PROT_READ | libc::PROT_WRITE) as u64;
    let shared = (libc::MAP_SHARED | libc::MAP_ANONYMOUS | libc::MAP_FIXED) as u64;
    let at = block + stub::VARIABLES;
    let mapped = tracee.call(syscall, libc::SYS_mmap, [at, stub::VARIABLES, data, shared, nothing, 0]);
    if let Err(error) = mapped {
        // Half a block is useless; if it cannot be unmapped it does no harm.
        let _ = tracee.call(syscall, libc::SYS_munmap, [block, size, 0, 0, 0, 0]);
        return Err(error.into());
    }
    Ok(block)
}

/// Whether the process has more seccomp filters than it got from us. Its subreaper adds one for a simulated disk.
fn is_sandboxed(pid: i32) -> bool {
    let filters = |pid: i32| seccomp_filters(&format!("/proc/{pid}/status"));
    let own_program = fs::read_link("/proc/self/exe").unwrap_or_default();
    let is_ours = |pid: &i32| fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|it| it == own_program);
    let parent = |pid: &i32| crate::local::processes::Process::find(*pid).map(|process| process.parent);
    let subreaper = std::iter::successors(parent(&pid), parent).find(is_ours);
    filters(pid) > subreaper.map_or(0, filters).max(seccomp_filters("/proc/self/status"))
}

/// The number of seccomp filters of a process; on old kernels only whether it has any.
fn seccomp_filters(path: &str) -> u32 {
    let status = fs::read_to_string(path).unwrap_or_default();
    let number = |key| status.lines().find_map(|line| line.strip_prefix(key)?.trim().parse().ok());
    number("Seccomp_filters:").or_else(|| number("Seccomp:")).unwrap_or_default()
}

fn read(pid: i32, at: u64, length: usize) -> Result<Vec<u8>, PatchError> {
    memory::read(pid, at, length).map_err(|errno| failed(pid, errno))
}

fn failed(pid: i32, errno: Errno) -> PatchError {
    let error = match errno {
        Errno::ESRCH | Errno::ENOENT => TraceError::Gone(pid),
        Errno::EPERM | Errno::EACCES => TraceError::refused(pid, errno),
        errno => TraceError::Failed { pid, what: "accessing its memory", errno },
    };
    error.into()
}
