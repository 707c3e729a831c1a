//! Finds out which user of this machine has opened a TCP connection to one of our ports.

use std::io;
use std::net::SocketAddr;

/// The other end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peer {
    /// This user, root, or the user who has called `sudo`.
    Trusted,
    /// Another user, or a socket that is closed already and so has no owner.
    Other {
        /// The number that the kernel gives to no other socket (`SO_COOKIE`).
        cookie: u64,
    },
    /// It is on another machine or in a container, or it has reset the connection.
    Elsewhere,
}

/// The users of [`Peer::Trusted`].
pub(crate) fn trusted_users() -> Vec<u32> {
    let own = nix::unistd::geteuid().as_raw();
    [0, own].into_iter().chain(crate::platform::sudo_user()).collect()
}

/// Asks about the network in which it was opened, and names users as they were known there.
#[derive(Debug)]
pub struct Peers {
    #[cfg(target_os = "linux")]
    socket: std::sync::Mutex<crate::local::netlink::socket::Socket>,
    trusted: Vec<u32>,
}

#[cfg(target_os = "linux")]
impl Peers {
    /// It is an error if the kernel cannot list connections.
    pub fn open() -> io::Result<Peers> {
        use crate::local::netlink::{sock_diag::Connection, socket::Socket};
        let mut socket = Socket::sock_diag()?;
        // The kernel would otherwise answer each question with "no such connection".
        socket.transact(vec![Connection::list_nothing()])?;
        Ok(Peers { socket: socket.into(), trusted: trusted_users() })
    }

    /// The peer of a connection that was accepted at `local`.
    pub fn of(&self, local: SocketAddr, remote: SocketAddr) -> Peer {
        use crate::local::netlink::sock_diag::{Connection, owner};
        let mut socket = self.socket.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let answers = socket.transact(vec![Connection::find(remote, local)]).unwrap_or_default();
        let Some(answer) = answers.first() else { return Peer::Elsewhere };
        // Without such a connection, the kernel answers with a listener on its port.
        let found = Connection::parse(answer).filter(|found| found.ports() == [remote.port(), local.port()]);
        match found {
            None => Peer::Elsewhere,
            Some(_) if owner(answer).is_some_and(|user| self.trusted.contains(&user)) => Peer::Trusted,
            Some(found) => Peer::Other { cookie: found.cookie() },
        }
    }
}

#[cfg(not(target_os = "linux"))]
impl Peers {
    /// It needs Linux.
    pub fn open() -> io::Result<Peers> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// It is never called.
    pub fn of(&self, _local: SocketAddr, _remote: SocketAddr) -> Peer {
        Peer::Elsewhere
    }
}
