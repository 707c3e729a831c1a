//! Makes sockets in another network namespace than the caller's. A socket stays in the one in which it was made.

use std::fmt;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use tokio::net::TcpSocket;

/// A network namespace: that of a node, or that of the user.
#[derive(Clone)]
pub struct Network {
    socket: Arc<dyn Fn() -> io::Result<OwnedFd> + Send + Sync + RefUnwindSafe>,
    /// Gets the two addresses of an accepted connection.
    admits: Arc<dyn Fn(SocketAddr, SocketAddr) -> bool + Send + Sync + RefUnwindSafe>,
}

impl Network {
    pub(super) fn new(
        socket: impl Fn() -> io::Result<OwnedFd> + Send + Sync + RefUnwindSafe + 'static,
    ) -> Network {
        Network { socket: Arc::new(socket), admits: Arc::new(|_, _| true) }
    }

    /// The same network, which the trial shares with others.
    pub(super) fn admitting(
        self,
        admits: impl Fn(SocketAddr, SocketAddr) -> bool + Send + Sync + RefUnwindSafe + 'static,
    ) -> Network {
        Network { admits: Arc::new(admits), ..self }
    }

    /// The same network, which also admits the container that has these addresses.
    pub fn open_to(&self, container: Vec<Ipv4Addr>) -> Network {
        let others = self.admits.clone();
        self.clone().admitting(move |local, remote| {
            container.iter().any(|own| *own == remote.ip()) || others(local, remote)
        })
    }

    /// Whether a connection that was accepted at `local` may reach the trial's nodes.
    pub fn admits(&self, local: SocketAddr, remote: SocketAddr) -> bool {
        (self.admits)(local, remote)
    }

    /// A namespace that this process may enter.
    #[cfg(target_os = "linux")]
    pub(super) fn of_namespace(namespace: OwnedFd) -> Network {
        Network::new(move || {
            // Another thread enters it, so that no error can leave the caller there.
            let inside = || {
                nix::sched::setns(&namespace, nix::sched::CloneFlags::CLONE_NEWNET)?;
                own_socket()
            };
            let made = std::thread::scope(|scope| scope.spawn(inside).join());
            made.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// A new IPv4 socket in it.
    pub fn tcp_socket(&self) -> io::Result<TcpSocket> {
        Ok(TcpSocket::from_std_stream((self.socket)()?.into()))
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Network")
    }
}

/// A non-blocking TCP socket in the namespace of this thread.
#[cfg(target_os = "linux")]
pub(super) fn own_socket() -> io::Result<OwnedFd> {
    use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
    Ok(socket(AddressFamily::Inet, SockType::Stream, SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC, None)?)
}
