//! Keeps an application away from other servers of its systems' kinds, such as the developer's own database.
//!
//! | a connection to | goes |
//! |---|---|
//! | the trial's ports | there |
//! | a server that the application has started | there; with `handover`, through the trial's proxy if it speaks HTTP |
//! | a system's usual port on this machine | to the trial's server |
//! | anything else | through a relay, which ends it if it speaks a system's protocol |
//!
//! `watch` decides that, `relay` forwards the bytes, and `events` tells the other processes of the trial.

mod events;
mod handover;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
pub(super) mod relay;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
pub(super) mod watch;

pub use events::{Event, Events};
pub use handover::{Handovers, with_short_path};

use super::protocol::Protocol;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::{IpAddr, SocketAddr, SocketAddrV4, ToSocketAddrs};
use std::path::{Path, PathBuf};

/// Where one process of an application, and its children, may connect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guard {
    /// Those of the trial's systems, as far as they can be recognised.
    pub protocols: Vec<Protocol>,
    /// The usual port of each system, with the trial's that replaces it.
    pub usual: Vec<(u16, SocketAddrV4)>,
    /// The addresses that belong to the trial.
    pub own: Vec<SocketAddrV4>,
    /// The servers that the user allows: `HOST`, `HOST:PORT` or the path of a socket.
    pub allowed: Vec<String>,
    /// The file of the trial's [`Events`].
    pub events: PathBuf,
    /// The socket of the proxy's [`Handovers`], if the calls to the application's own HTTP services can have faults.
    pub handover: Option<PathBuf>,
}

/// The address of a server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Destination {
    /// An IPv4 address is never written as one of IPv6.
    Tcp(SocketAddr),
    /// An absolute path without links.
    Unix(PathBuf),
}

impl Destination {
    fn port(&self) -> Option<u16> {
        match self {
            Destination::Tcp(address) => Some(address.port()),
            Destination::Unix(_) => None,
        }
    }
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
            let guard = Guard { allowed, ..Guard::default() };
            guard.allows(&Destination::Tcp(address.parse().unwrap()))
        };
        assert!(allows("localhost:6380", "127.0.0.1:6380") && allows("127.0.0.1:6380", "[::1]:6380"));
        assert!(allows("192.0.2.1", "192.0.2.1:7") && allows("::1", "[::1]:7"));
        assert!(!allows("localhost:6380", "127.0.0.1:6381") && !allows("192.0.2.1", "192.0.2.2:7"));
    }
}
