//! Intercepts `connect`, as described in `seccomp_unotify(2)`. It needs Linux 5.8.

use super::Redirects;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{SockType, SockaddrStorage, connect, getsockopt, sockopt};
use nix::sys::uio::{RemoteIoVec, process_vm_readv};
use nix::unistd::Pid;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::sync::mpsc;

/// `AUDIT_ARCH_X86_64` or `AUDIT_ARCH_AARCH64`.
const ARCHITECTURE: u32 = if cfg!(target_arch = "x86_64") { 0xc000_003e } else { 0xc000_00b7 };

/// Intercepts the connections of this thread and its descendants, until the last of them has ended.
pub fn intercept(redirects: &Redirects) -> io::Result<()> {
    // The thread starts first. With the filter, its own `connect` would wait for itself.
    let (sender, receiver) = mpsc::channel::<Listener>();
    let routes = redirects.clone();
    let serve = move || receiver.recv().map(|listener| listener.serve(&routes));
    std::thread::Builder::new().name("redirect".into()).spawn(serve)?;

    let listener = match Listener::install() {
        Err(Errno::EACCES) if redirects.may_drop_privileges => {
            nix::sys::prctl::set_no_new_privs()?;
            Listener::install()?
        }
        listener => listener?,
    };
    sender.send(listener).map_err(io::Error::other)
}

struct Listener(OwnedFd);

impl Listener {
    fn install() -> nix::Result<Listener> {
        let instruction = |code: u32, k: u32, jf: u8| libc::sock_filter { code: code as u16, jt: 0, jf, k };
        let load = |offset: usize| instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32, 0);
        let skip_unless = |value, count| instruction(libc::BPF_JMP | libc::BPF_JEQ, value, count);
        let finish = |action| instruction(libc::BPF_RET, action, 0);
        let mut filter = [
            load(std::mem::offset_of!(libc::seccomp_data, arch)),
            skip_unless(ARCHITECTURE, 3),
            load(std::mem::offset_of!(libc::seccomp_data, nr)),
            skip_unless(libc::SYS_connect as u32, 1),
            finish(libc::SECCOMP_RET_USER_NOTIF),
            finish(libc::SECCOMP_RET_ALLOW),
        ];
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
        // Before Linux 5.19, a signal can restart a call that has been served. The program then gets `EISCONN`.
        install(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV).or_else(|_| install(0)).map(Listener)
    }

    fn serve(&self, redirects: &Redirects) {
        while self.awaits_call() {
            // The caller may have been killed meanwhile.
            let Ok(call) = self.receive() else { continue };
            self.respond(&call, redirect(&call, redirects));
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

    /// Without a result, the kernel executes the call as it is.
    fn respond(&self, call: &libc::seccomp_notif, result: Option<nix::Result<()>>) {
        let error = result.and_then(Result::err).map_or(0, |errno| -(errno as i32));
        let flags = if result.is_none() { libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32 } else { 0 };
        let response = libc::seccomp_notif_resp { id: call.id, val: 0, error, flags };
        // SAFETY: this request reads one `seccomp_notif_resp`. It fails only if the caller no longer waits.
        unsafe { libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw const response) };
    }
}

/// Connects the caller's socket, if its address has a route.
fn redirect(call: &libc::seccomp_notif, redirects: &Redirects) -> Option<nix::Result<()>> {
    let [descriptor, pointer, length, ..] = call.data.args;
    let wanted = read_address(call.pid, pointer as usize, length as usize)?;
    let port = redirects.port_for(wanted)?;
    let socket = duplicate(call.pid, descriptor as RawFd)?;
    let loopback: IpAddr = match wanted {
        SocketAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
        SocketAddr::V6(_) => Ipv4Addr::LOCALHOST.to_ipv6_mapped().into(),
    };
    let address = SockaddrStorage::from(SocketAddr::new(loopback, port));
    let is_tcp = getsockopt(&socket, sockopt::SockType) == Ok(SockType::Stream);
    is_tcp.then(|| connect(socket.as_raw_fd(), &address))
}

/// Reads a `sockaddr_in` or `sockaddr_in6` from the memory of a thread.
fn read_address(thread: u32, base: usize, length: usize) -> Option<SocketAddr> {
    let mut bytes = [0; size_of::<libc::sockaddr_in6>()];
    let remote = RemoteIoVec { base, len: length.min(bytes.len()) };
    process_vm_readv(Pid::from_raw(thread as i32), &mut [IoSliceMut::new(&mut bytes)], &[remote]).ok()?;
    let ip = match u16::from_ne_bytes([bytes[0], bytes[1]]).into() {
        libc::AF_INET => IpAddr::from(*bytes[4..].first_chunk::<4>()?),
        libc::AF_INET6 => IpAddr::from(*bytes[8..].first_chunk::<16>()?),
        _ => return None,
    };
    Some(SocketAddr::new(ip, u16::from_be_bytes([bytes[2], bytes[3]])))
}

/// Our own descriptor for one of that thread's.
fn duplicate(thread: u32, descriptor: RawFd) -> Option<OwnedFd> {
    let status = std::fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    let process: libc::pid_t =
        status.lines().find_map(|line| line.strip_prefix("Tgid:"))?.trim().parse().ok()?;
    // SAFETY: both calls take only numbers, and return a new descriptor.
    unsafe {
        let process = owned(libc::syscall(libc::SYS_pidfd_open, process, 0)).ok()?;
        owned(libc::syscall(libc::SYS_pidfd_getfd, process.as_raw_fd(), descriptor, 0)).ok()
    }
}

/// # Safety
/// `result` must be that of a system call which has just failed, or returned a new descriptor.
unsafe fn owned(result: libc::c_long) -> nix::Result<OwnedFd> {
    // SAFETY: nothing else owns the descriptor.
    Errno::result(result).map(|descriptor| unsafe { OwnedFd::from_raw_fd(descriptor as RawFd) })
}
