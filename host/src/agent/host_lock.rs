//! Keeps a second trial off a host. Its clients would reach the first one's servers, and feel its faults.
//!
//! The lock is the name of an abstract Unix socket. Like ports and firewall rules, it belongs to the network namespace,
//! whichever user or directory a trial has. The kernel frees it when the agent and its supervisor have ended.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

const NAME: &str = "elenchus-trial";

/// Locks the host for this process and its forks; `None` if another trial has the lock.
pub(super) fn acquire() -> io::Result<Option<UnixDatagram>> {
    match UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(NAME)?) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
        bound => bound.map(Some),
    }
}

/// Whether a trial has locked this host. Asking does not take the lock.
pub fn is_host_locked() -> bool {
    let connect = || UnixDatagram::unbound()?.connect_addr(&SocketAddr::from_abstract_name(NAME)?);
    connect().is_ok()
}
