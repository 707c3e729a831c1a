//! The host's end of the [relay](crate::sidecar::relay). It has its own process and stream, so that clients never
//! delay a fault.

use crate::sidecar::tunnel::{Channel, Tunnel};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::net::unix::pipe::{Receiver, Sender};

/// After this long a silence, either end closes the relay.
pub(crate) const LEASE: Duration = Duration::from_secs(10);

/// Opens the connections that the controller asks for, until standard input ends or falls silent.
pub fn serve() -> io::Result<()> {
    let connect = async |channel: Channel, address: String| {
        if let Some(server) = channel.answer(TcpStream::connect(address).await) {
            channel.forward_tcp(server).await;
        }
    };
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let accept = |channel, address| drop(tokio::spawn(connect(channel, address)));
        Tunnel::new(standard_streams()?, LEASE, accept).1.await;
        Ok(())
    })
}

/// Standard input and output, which an SSH server makes pipes or sockets.
pub(super) fn standard_streams() -> io::Result<impl AsyncRead + AsyncWrite + Unpin> {
    let input = Receiver::from_owned_fd_unchecked(non_blocking(io::stdin())?)?;
    let output = Sender::from_owned_fd_unchecked(non_blocking(io::stdout())?)?;
    Ok(tokio::io::join(input, output))
}

fn non_blocking(stream: impl AsFd) -> io::Result<OwnedFd> {
    fcntl(&stream, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
    stream.as_fd().try_clone_to_owned()
}
