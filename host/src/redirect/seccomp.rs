//! Intercepts `connect`, as described in `seccomp_unotify(2)`. It needs Linux 5.8.

use super::Redirects;
use super::guard::watch::Watch;
use crate::caller;
use crate::seccomp::{Answer, Listener, owned};
use nix::errno::Errno;
use nix::sys::socket::{SockaddrStorage, connect};
use socket2::{Domain, SockAddr, Socket, Type};
use std::io;
use std::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::{Arc, LazyLock, mpsc};

pub(crate) use super::guard::relay::drain;

/// Intercepts the connections of this thread and its descendants, until the last of them has ended.
pub fn intercept(redirects: &Redirects) -> io::Result<()> {
    // The thread starts first. With the filter, its own `connect` would wait for itself.
    let (sender, receiver) = mpsc::channel::<Listener>();
    let redirector = Redirector::new(redirects)?;
    let serve = move || receiver.recv().map(|listener| listener.serve(|call| redirector.answer(call)));
    std::thread::Builder::new().name("redirect".into()).spawn(serve)?;

    let calls = redirects.calls();
    let listener = match Listener::install(&calls) {
        Err(Errno::EACCES) if redirects.may_drop_privileges => {
            nix::sys::prctl::set_no_new_privs()?;
            Listener::install(&calls)?
        }
        listener => listener?,
    };
    sender.send(listener).map_err(io::Error::other)
}

/// Answers the intercepted calls of one program.
pub(crate) struct Redirector {
    redirects: Redirects,
    watch: Option<Arc<Watch>>,
}

impl Redirector {
    pub fn new(redirects: &Redirects) -> io::Result<Redirector> {
        let watch = redirects.guard.as_ref().map(Watch::new).transpose()?;
        Ok(Redirector { redirects: redirects.clone(), watch })
    }

    pub fn answer(&self, call: &libc::seccomp_notif) -> Answer {
        match (self.try_answer(call), &self.watch) {
            (Ok(answer), _) => answer,
            (Err(Errno::EPERM | Errno::EMFILE | Errno::ENOSYS), Some(watch)) => watch.refuse_hidden(),
            // The caller has ended, or the kernel will refuse its arguments.
            (Err(_), _) => Answer::Execute,
        }
    }

    fn try_answer(&self, call: &libc::seccomp_notif) -> nix::Result<Answer> {
        let [descriptor, pointer, length, ..] = call.data.args;
        let socket = Socket::from(duplicate(call.pid, descriptor as RawFd)?);
        if !socket.r#type().is_ok_and(|kind| kind == Type::STREAM) {
            return Ok(Answer::Execute);
        }
        if libc::c_long::from(call.data.nr) == libc::SYS_listen {
            self.watch.iter().for_each(|watch| watch.listen(call.pid, &socket));
            return Ok(Answer::Execute);
        }
        let wanted = read_address(call.pid, pointer as usize, length as usize)?;
        if let Some(instead) = wanted.as_socket().and_then(|wanted| self.redirects.instead_of(wanted)) {
            self.watch.iter().for_each(|watch| watch.vouch_for(&socket));
            return Ok(Answer::Return(connect_instead(&socket, instead.into())));
        }
        Ok(self.watch.as_ref().map_or(Answer::Execute, |watch| watch.connect(call.pid, socket, &wanted)))
    }
}

/// Connects a socket of either version of IP.
pub(super) fn connect_instead(socket: &Socket, mut address: SocketAddr) -> nix::Result<()> {
    if let IpAddr::V4(ip) = address.ip()
        && socket.domain().is_ok_and(|domain| domain == Domain::IPV6)
    {
        // It fails only on a socket that is bound, and then `connect` tells.
        let _ = socket.set_only_v6(false);
        address.set_ip(ip.to_ipv6_mapped().into());
    }
    connect(socket.as_raw_fd(), &SockaddrStorage::from(address))
}

/// A program may have made its own network namespace, which leads nowhere. Linux tells that since 5.14.
pub(super) fn is_in_own_network(socket: &Socket) -> bool {
    static OWN: LazyLock<Option<u64>> =
        LazyLock::new(|| network_of(&Socket::new(Domain::UNIX, Type::STREAM, None).ok()?));
    OWN.is_none() || *OWN == network_of(socket)
}

fn network_of(socket: &Socket) -> Option<u64> {
    const SO_NETNS_COOKIE: libc::c_int = 71;
    let mut cookie = 0u64;
    let mut length = size_of::<u64>() as libc::socklen_t;
    let place = (&raw mut cookie).cast();
    // SAFETY: the kernel writes at most `length` bytes.
    let result = unsafe {
        libc::getsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, SO_NETNS_COOKIE, place, &raw mut length)
    };
    (result == 0).then_some(cookie)
}

/// Reads a `sockaddr_in`, `sockaddr_in6` or `sockaddr_un` from the memory of a thread.
fn read_address(thread: u32, base: usize, length: usize) -> nix::Result<SockAddr> {
    const BYTES_MAX: usize = size_of::<libc::sockaddr_un>();
    let mut bytes = caller::read(thread, base, length.min(BYTES_MAX))?;
    bytes.resize(BYTES_MAX, 0);
    fn at<const N: usize>(bytes: &[u8], start: usize) -> [u8; N] {
        *bytes[start..].first_chunk().expect("it is inside the address")
    }
    let port = u16::from_be_bytes(at(&bytes, 2));
    match u16::from_ne_bytes(at(&bytes, 0)).into() {
        libc::AF_INET => Ok(SocketAddr::from((at::<4>(&bytes, 4), port)).into()),
        libc::AF_INET6 => {
            let scope = u32::from_ne_bytes(at(&bytes, 24));
            Ok(SocketAddrV6::new(at::<16>(&bytes, 8).into(), port, 0, scope).into())
        }
        libc::AF_UNIX => SockAddr::unix(caller::until_nul(&bytes[2..])).map_err(|_| Errno::EINVAL),
        _ => Err(Errno::EAFNOSUPPORT),
    }
}

/// Our own descriptor for one of that thread's.
fn duplicate(thread: u32, descriptor: RawFd) -> nix::Result<OwnedFd> {
    // SAFETY: the call takes only numbers, and returns a new descriptor.
    let open =
        |id: u32, flags: libc::c_uint| unsafe { owned(libc::syscall(libc::SYS_pidfd_open, id, flags)) };
    // Before Linux 6.9, only a process has such a descriptor.
    let caller =
        open(thread, libc::PIDFD_THREAD).or_else(|_| open(process_of(thread).unwrap_or(thread), 0))?;
    // SAFETY: as above.
    unsafe { owned(libc::syscall(libc::SYS_pidfd_getfd, caller.as_raw_fd(), descriptor, 0)) }
}

fn process_of(thread: u32) -> Option<u32> {
    let status = std::fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("Tgid:"))?.trim().parse().ok()
}
