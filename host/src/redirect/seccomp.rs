//! Intercepts `connect`, as described in `seccomp_unotify(2)`. It needs Linux 5.8.

use super::Redirects;
use crate::seccomp::{Listener, owned};
use nix::errno::Errno;
use nix::sys::socket::{SockType, SockaddrStorage, connect, getsockopt, sockopt};
use nix::sys::uio::{RemoteIoVec, process_vm_readv};
use nix::unistd::Pid;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::mpsc;

const CALLS: &[libc::c_long] = &[libc::SYS_connect];

/// Intercepts the connections of this thread and its descendants, until the last of them has ended.
pub fn intercept(redirects: &Redirects) -> io::Result<()> {
    // The thread starts first. With the filter, its own `connect` would wait for itself.
    let (sender, receiver) = mpsc::channel::<Listener>();
    let routes = redirects.clone();
    let serve = move || receiver.recv().map(|listener| listener.serve(|call| redirect(call, &routes)));
    std::thread::Builder::new().name("redirect".into()).spawn(serve)?;

    let listener = match Listener::install(CALLS) {
        Err(Errno::EACCES) if redirects.may_drop_privileges => {
            nix::sys::prctl::set_no_new_privs()?;
            Listener::install(CALLS)?
        }
        listener => listener?,
    };
    sender.send(listener).map_err(io::Error::other)
}

/// Connects the caller's socket, if its address has a route.
pub fn redirect(call: &libc::seccomp_notif, redirects: &Redirects) -> Option<nix::Result<()>> {
    let [descriptor, pointer, length, ..] = call.data.args;
    let wanted = read_address(call.pid, pointer as usize, length as usize)?;
    let instead = redirects.instead_of(wanted)?;
    let socket = duplicate(call.pid, descriptor as RawFd)?;
    let ip: IpAddr = match wanted {
        SocketAddr::V4(_) => (*instead.ip()).into(),
        SocketAddr::V6(_) => instead.ip().to_ipv6_mapped().into(),
    };
    let address = SockaddrStorage::from(SocketAddr::new(ip, instead.port()));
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
