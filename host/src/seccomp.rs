//! Hands chosen system calls of other processes to a thread of this one, as described in `seccomp_unotify(2)`.

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};

/// `AUDIT_ARCH_X86_64` or `AUDIT_ARCH_AARCH64`.
const ARCHITECTURE: Option<u32> = if cfg!(target_arch = "x86_64") {
    Some(0xc000_003e)
} else if cfg!(target_arch = "aarch64") {
    Some(0xc000_00b7)
} else {
    None
};

/// A system call to intercept.
#[derive(Clone, Copy)]
pub(crate) struct Call {
    pub number: libc::c_long,
    /// The position of an argument, and the bits of which it must have one.
    flags: Option<(usize, u32)>,
}

impl Call {
    pub const fn any(number: libc::c_long) -> Call {
        Call { number, flags: None }
    }

    pub const fn with_flags(number: libc::c_long, argument: usize, bits: u32) -> Call {
        Call { number, flags: Some((argument, bits)) }
    }
}

/// The BPF program that hands these calls to a listener.
fn filter(calls: &[Call]) -> nix::Result<Vec<libc::sock_filter>> {
    let instruction = |code: u32, k, jt, jf| libc::sock_filter { code: code as u16, jt, jf, k };
    let load = |offset: usize| instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32, 0, 0);
    let skip_if = |value, count| instruction(libc::BPF_JMP | libc::BPF_JEQ, value, count, 0);
    let skip_unless = |value, count| instruction(libc::BPF_JMP | libc::BPF_JEQ, value, 0, count);
    let finish = |action| instruction(libc::BPF_RET, action, 0, 0);
    let mut filter = vec![
        load(std::mem::offset_of!(libc::seccomp_data, arch)),
        skip_if(ARCHITECTURE.ok_or(Errno::ENOSYS)?, 1),
        finish(libc::SECCOMP_RET_ALLOW),
        load(std::mem::offset_of!(libc::seccomp_data, nr)),
    ];
    for call in calls {
        let mut steps = Vec::new();
        if let Some((argument, bits)) = call.flags {
            // Both architectures have the lower half first.
            steps.push(load(std::mem::offset_of!(libc::seccomp_data, args) + argument * size_of::<u64>()));
            steps.push(instruction(libc::BPF_JMP | libc::BPF_JSET, bits, 1, 0));
            steps.push(finish(libc::SECCOMP_RET_ALLOW));
        }
        steps.push(finish(libc::SECCOMP_RET_USER_NOTIF));
        filter.push(skip_unless(call.number as u32, steps.len() as u8));
        filter.extend(steps);
    }
    filter.push(finish(libc::SECCOMP_RET_ALLOW));
    Ok(filter)
}

/// What becomes of an intercepted call.
pub(crate) enum Answer {
    /// The kernel executes it.
    Execute,
    Return(nix::Result<()>),
    /// It returns the result of this function, which gets its own thread because it may have to wait.
    Later(Box<dyn FnOnce() -> nix::Result<()> + Send>),
}

/// Receives the intercepted calls.
pub(crate) struct Listener(OwnedFd);

impl From<OwnedFd> for Listener {
    fn from(descriptor: OwnedFd) -> Listener {
        Listener(descriptor)
    }
}

impl AsFd for Listener {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl Listener {
    /// Intercepts these calls of this thread and its later descendants, for good.
    pub fn install(calls: &[libc::c_long]) -> nix::Result<Listener> {
        Listener::install_for(&Vec::from_iter(calls.iter().copied().map(Call::any)))
    }

    /// The same for calls that may have conditions.
    pub fn install_for(calls: &[Call]) -> nix::Result<Listener> {
        let mut filter = filter(calls)?;
        let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
        let install = |flags: libc::c_ulong| {
            let flags = flags | libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
            // SAFETY: `program` and its instructions outlive the call, which returns a new descriptor.
            unsafe {
                owned(libc::syscall(
                    libc::SYS_seccomp,
                    libc::SECCOMP_SET_MODE_FILTER,
                    flags,
                    &raw const program,
                ))
            }
        };
        // Before Linux 5.19, a signal can restart a call that has been served. `connect` then gets `EISCONN`.
        install(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV).or_else(|_| install(0)).map(Listener)
    }

    /// Answers each call, until no thread has the filter.
    pub fn serve(&self, answer: impl Fn(&libc::seccomp_notif) -> Answer) {
        std::thread::scope(|scope| {
            while self.awaits_call() {
                // The caller may have been killed meanwhile.
                let Ok(call) = self.receive() else { continue };
                match answer(&call) {
                    Answer::Execute => self.respond(&call, None),
                    Answer::Return(result) => self.respond(&call, Some(result)),
                    Answer::Later(work) => {
                        let respond = move || self.respond(&call, Some(work()));
                        if std::thread::Builder::new().spawn_scoped(scope, respond).is_err() {
                            self.respond(&call, Some(Err(Errno::EAGAIN)));
                        }
                    }
                }
            }
        });
    }

    /// Shows each call to `observe`, and lets the kernel execute it, until the other end of `pipe` is closed.
    pub fn observe_until(&self, pipe: BorrowedFd<'_>, observe: impl Fn(&libc::seccomp_notif)) {
        loop {
            let mut polled =
                [self.0.as_fd(), pipe].map(|descriptor| PollFd::new(descriptor, PollFlags::POLLIN));
            while poll(&mut polled, PollTimeout::NONE) == Err(Errno::EINTR) {}
            if !polled[0].revents().is_some_and(|events| events.contains(PollFlags::POLLIN)) {
                return;
            }
            if let Ok(call) = self.receive() {
                observe(&call);
                self.respond(&call, None);
            }
        }
    }

    /// Waits for a call; `false` once no thread has the filter.
    fn awaits_call(&self) -> bool {
        let mut polled = [PollFd::new(self.0.as_fd(), PollFlags::POLLIN)];
        while poll(&mut polled, PollTimeout::NONE) == Err(Errno::EINTR) {}
        polled[0].revents().is_some_and(|events| events.contains(PollFlags::POLLIN))
    }

    fn receive(&self) -> nix::Result<libc::seccomp_notif> {
        let data = libc::seccomp_data { nr: 0, arch: 0, instruction_pointer: 0, args: [0; 6] };
        let mut call = libc::seccomp_notif { id: 0, pid: 0, flags: 0, data };
        // SAFETY: this request writes one `seccomp_notif`.
        Errno::result(unsafe {
            libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call)
        })?;
        Ok(call)
    }

    fn respond(&self, call: &libc::seccomp_notif, result: Option<nix::Result<()>>) {
        let error = result.and_then(Result::err).map_or(0, |errno| -(errno as i32));
        let flags = if result.is_none() { libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32 } else { 0 };
        let response = libc::seccomp_notif_resp { id: call.id, val: 0, error, flags };
        // SAFETY: this request reads one `seccomp_notif_resp`. It fails only if the caller no longer waits.
        unsafe { libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw const response) };
    }
}

/// # Safety
/// `result` must be that of a system call which has just failed, or returned a new descriptor.
pub(crate) unsafe fn owned(result: libc::c_long) -> nix::Result<OwnedFd> {
    // SAFETY: nothing else owns the descriptor.
    Errno::result(result).map(|descriptor| unsafe { OwnedFd::from_raw_fd(descriptor as RawFd) })
}
