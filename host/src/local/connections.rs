//! Finds and ends open TCP connections of the network namespace in which this was opened.
//!
//! A packet filter resets a connection when something is sent on it. An idle connection would outlive a cut
//! that is to reset it, and its owners would not notice the cut. So the kernel is asked to end it
//! (`SOCK_DESTROY`). A kernel that does not support this leaves it open, and [`probe`] reports that.

use super::netlink::sock_diag::Connection;
use super::netlink::socket::Socket;
use std::io;
use std::net::IpAddr;

/// A socket that lists and ends connections.
#[derive(Debug)]
pub(crate) struct Connections {
    socket: Socket,
    spared: Vec<u16>,
}

impl Connections {
    /// The connections of the current network namespace. An error if the kernel cannot list or end
    /// connections.
    pub fn open() -> io::Result<Connections> {
        let mut connections = Connections { socket: Socket::sock_diag()?, spared: Vec::new() };
        connections.socket.transact(vec![Connection::list(false)])?;
        match connections.socket.request(Connection::nonexistent().destroy()) {
            // The kernel supports the request: it has searched for the connection.
            Err(error) if is_gone(&error) => Ok(connections),
            Err(error) => Err(error),
            Ok(()) => Err(io::Error::from_raw_os_error(libc::EPROTO)),
        }
    }

    /// The same, which never ends a connection with one of these ports.
    pub fn sparing(self, ports: &[u16]) -> Connections {
        Connections { spared: ports.into(), ..self }
    }

    /// Ends all connections between a local and a remote address of these, and resets the other ends. Returns
    /// how many there were.
    pub fn end_between(&mut self, local: &[IpAddr], remote: &[IpAddr]) -> io::Result<u64> {
        let mut ended = 0;
        for v6 in [false, true] {
            let entries = match self.socket.transact(vec![Connection::list(v6)]) {
                // A kernel without IPv6 has no connections over it.
                Err(error) if v6 && is_gone(&error) => vec![],
                entries => entries?,
            };
            let all = entries.iter().filter_map(|entry| Connection::parse(entry));
            let all = all.filter(|it| !it.ports().iter().any(|port| self.spared.contains(port)));
            for connection in all.filter(|it| local.contains(&it.local()) && remote.contains(&it.remote())) {
                match self.socket.request(connection.destroy()) {
                    Ok(()) => ended += 1,
                    // It has ended by itself, or with its other end.
                    Err(error) if is_gone(&error) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(ended)
    }
}

fn is_gone(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::ENOENT)
}

/// The kernel refuses `SOCK_DESTROY`.
#[derive(Debug, thiserror::Error)]
#[error("the kernel cannot close connections (SOCK_DESTROY): {0}")]
pub struct ProbeError(io::Error);

/// Whether this kernel can end connections; changes nothing. Where nodes have namespaces of their own the
/// necessary privilege exists, too.
pub fn probe() -> Result<String, ProbeError> {
    match Connections::open() {
        Ok(_) => {
            Ok("the kernel can close idle connections in a partition that uses resets (SOCK_DESTROY)".into())
        }
        Err(error) => Err(ProbeError(error)),
    }
}
