//! Leads a program's TCP connections to other addresses, whatever its language and protocol.
//!
//! A driver connects to the addresses that its servers advertise, and so bypasses any proxy that it was told about.
//! Packet filters would need root and affect other programs, and a preloaded library misses Go. Instead, seccomp
//! hands each `connect` to a thread of this process, which connects the program's socket in its place.

pub mod guard;
pub mod protocol;

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[path = "seccomp.rs"]
mod kernel;

#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
mod kernel {
    pub fn intercept(_: &super::Redirects) -> std::io::Result<()> {
        Err(std::io::ErrorKind::Unsupported.into())
    }

    #[cfg(target_os = "linux")]
    pub(crate) struct Redirector;

    #[cfg(target_os = "linux")]
    impl Redirector {
        pub fn new(_: &super::Redirects) -> std::io::Result<Redirector> {
            Ok(Redirector)
        }

        pub fn answer(&self, _: &libc::seccomp_notif) -> crate::seccomp::Answer {
            crate::seccomp::Answer::Execute
        }
    }

    pub(crate) fn drain() {}
}

#[cfg(target_os = "linux")]
pub(crate) use kernel::{Redirector, drain};

use guard::Guard;
use serde::{Deserialize, Serialize};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, ToSocketAddrs};

/// Why a guarded program is not started.
pub(crate) fn unguarded(cause: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!(
        "its connections cannot be intercepted ({cause}), so it could reach your own servers; that needs Linux 5.8 and \
         seccomp. To run it anyway, set `application.allow-servers = \"*\"`"
    ))
}

/// Where a program's connections go instead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Redirects {
    /// Each address, with the one that replaces it.
    routes: Vec<(SocketAddr, SocketAddrV4)>,
    /// Whether the program may lose the use of `sudo`, which the kernel demands unless we have `CAP_SYS_ADMIN`.
    pub may_drop_privileges: bool,
    /// What becomes of its other connections, if it is an application.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guard: Option<Guard>,
}

impl Redirects {
    /// Leads the connections to a `host:port` to this port of 127.0.0.1. No program can connect to a name that does not
    /// resolve, so that is ignored.
    pub fn add(&mut self, address: &str, port: u16) {
        self.add_to(address, SocketAddrV4::new(Ipv4Addr::LOCALHOST, port));
    }

    /// The same with any other address.
    pub fn add_to(&mut self, address: &str, instead: SocketAddrV4) {
        let resolved = address.to_socket_addrs().into_iter().flatten();
        self.routes.extend(resolved.map(|address| (address, instead)));
    }

    /// Treats the connections to `alias` as those to `ip`, of which it is a further address.
    pub fn add_alias(&mut self, ip: Ipv4Addr, alias: Ipv4Addr) {
        let of_ip = self.routes.iter().filter(|(address, _)| address.ip() == ip);
        let added =
            Vec::from_iter(of_ip.map(|(address, instead)| ((alias, address.port()).into(), *instead)));
        self.routes.extend(added);
    }

    /// Each IPv4 address, with the one that replaces it.
    #[cfg(target_os = "linux")]
    pub(crate) fn of_ipv4(&self) -> impl Iterator<Item = (SocketAddrV4, SocketAddrV4)> {
        self.routes.iter().filter_map(|route| match *route {
            (SocketAddr::V4(address), instead) => Some((address, instead)),
            (SocketAddr::V6(_), _) => None,
        })
    }

    /// Whether every connection goes where it is meant to.
    pub fn is_empty(&self) -> bool {
        self.routes.is_empty() && self.guard.is_none()
    }

    /// The system calls to intercept.
    #[cfg(target_os = "linux")]
    pub(crate) fn calls(&self) -> Vec<libc::c_long> {
        match self.guard {
            _ if self.is_empty() => Vec::new(),
            Some(_) => vec![libc::SYS_connect, libc::SYS_listen],
            None => vec![libc::SYS_connect],
        }
    }

    /// Calls `start`, and redirects the processes that it starts, and their children. Also returns whether the kernel
    /// has refused that, in which case they connect directly.
    pub fn apply<T: Send>(&self, start: impl FnOnce() -> T + Send) -> (T, bool) {
        self.intercepting(|intercepted| (start(), intercepted.is_err()))
    }

    /// The same, but `start` first learns whether the kernel has refused.
    pub(crate) fn intercepting<T: Send>(&self, start: impl FnOnce(io::Result<()>) -> T + Send) -> T {
        if self.is_empty() {
            return start(Ok(()));
        }
        // A filter cannot be removed, but belongs to one thread and its descendants.
        let ended = std::thread::scope(|scope| scope.spawn(|| start(kernel::intercept(self))).join());
        ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// The address that replaces this one, if one does.
    pub fn instead_of(&self, wanted: SocketAddr) -> Option<SocketAddrV4> {
        // Java connects to IPv4 addresses through IPv6 sockets.
        let wanted = SocketAddr::new(wanted.ip().to_canonical(), wanted.port());
        self.routes.iter().find(|(address, _)| *address == wanted).map(|(_, instead)| *instead)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;
    use std::net::TcpListener;
    use std::process::Command;

    #[test]
    fn only_the_programs_connections_to_the_listed_address_are_redirected() {
        let [listed, proxy, other] = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let port = |listener: &TcpListener| listener.local_addr().unwrap().port();
        let send = |text: &str, listener| {
            let script = format!("(printf {text} >/dev/tcp/127.0.0.1/{}); exit", port(listener));
            assert!(Command::new("bash").args(["-c", &script]).status().unwrap().success());
        };
        let mut redirects = Redirects { may_drop_privileges: true, ..Redirects::default() };
        redirects.add(&format!("localhost:{}", port(&listed)), port(&proxy));

        let ((), is_refused) = redirects.apply(|| {
            send("redirected", &listed);
            send("unlisted", &other);
        });
        if is_refused {
            return crate::needs::skip("ptrace", "the kernel refuses seccomp notifications");
        }
        send("afterwards", &listed);

        for (listener, expected) in [(&listed, "afterwards"), (&proxy, "redirected"), (&other, "unlisted")] {
            let mut text = String::new();
            listener.accept().unwrap().0.read_to_string(&mut text).unwrap();
            assert_eq!(text, expected);
        }
    }
}
