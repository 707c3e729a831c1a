//! Keeps an application away from other servers of its system's kind, such as the developer's own database.
//!
//! | a connection to | goes |
//! |---|---|
//! | the trial's ports, or a server that the application has started | there |
//! | the system's usual port on this machine | to the trial's server |
//! | anything else | through a relay, which ends it if it speaks the system's protocol |
//!
//! `watch` decides that, `relay` forwards the bytes, and `events` tells the other processes of the trial.

mod events;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
pub(super) mod relay;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
pub(super) mod watch;

pub use events::{Event, Events};

use super::protocol::Protocol;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::{IpAddr, SocketAddr, SocketAddrV4, ToSocketAddrs};
use std::path::{Path, PathBuf};

/// Where one process of an application, and its children, may connect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guard {
    /// `None` if it cannot be recognised.
    pub protocol: Option<Protocol>,
    /// The system's usual port, with the trial's that replaces it.
    pub usual: Option<(u16, SocketAddrV4)>,
    /// The addresses that belong to the trial.
    pub own: Vec<SocketAddrV4>,
    /// The servers that the user allows: `HOST`, `HOST:PORT` or the path of a socket.
    pub allowed: Vec<String>,
    /// The file of the trial's [`Events`].
    pub events: PathBuf,
}

/// The address of a server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Destination {
    /// An IPv4 address is never written as one of IPv6.
    Tcp(SocketAddr),
    /// An absolute path without links.
    Unix(PathBuf),
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Destination::Tcp(address) => address.fmt(f),
            Destination::Unix(path) => path.display().fmt(f),
        }
    }
}

impl Guard {
    /// Names are looked up each time, since the addresses of a hosted server change.
    fn allows(&self, destination: &Destination) -> bool {
        self.allowed.iter().any(|entry| match destination {
            Destination::Unix(path) => Path::new(entry).canonicalize().is_ok_and(|named| named == *path),
            Destination::Tcp(_) if entry.starts_with('/') => false,
            Destination::Tcp(address) => {
                let named = entry.to_socket_addrs().or_else(|_| (&**entry, address.port()).to_socket_addrs());
                let is_it =
                    |named: SocketAddr| named.port() == address.port() && is_same(named.ip(), address.ip());
                named.is_ok_and(|mut named| named.any(is_it))
            }
        })
    }
}

/// A driver tries both addresses of `localhost`.
fn is_same(one: IpAddr, other: IpAddr) -> bool {
    one == other || one.is_loopback() && other.is_loopback()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_allows_one_port_or_all_ports_of_its_host() {
        let allows = |entry: &str, address: &str| {
            let allowed = vec![entry.to_owned()];
            let guard = Guard { protocol: None, usual: None, own: vec![], allowed, events: PathBuf::new() };
            guard.allows(&Destination::Tcp(address.parse().unwrap()))
        };
        assert!(allows("localhost:6380", "127.0.0.1:6380") && allows("127.0.0.1:6380", "[::1]:6380"));
        assert!(allows("192.0.2.1", "192.0.2.1:7") && allows("::1", "[::1]:7"));
        assert!(!allows("localhost:6380", "127.0.0.1:6381") && !allows("192.0.2.1", "192.0.2.2:7"));
    }
}
