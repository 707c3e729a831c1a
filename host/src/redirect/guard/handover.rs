//! Passes both ends of a relayed connection from a guard to the trial's proxy, which then forwards it instead.
//!
//! The guard has already connected to the server, so the server sees one connection, and a client whose server has
//! stopped is still refused.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use tokio::net::{TcpStream, UnixListener, UnixStream};

/// The socket at which the proxy gets the connections of one guard.
#[derive(Debug)]
pub struct Handovers(UnixListener);

impl Handovers {
    /// It must be called inside a runtime.
    pub fn listen(path: &Path) -> io::Result<Handovers> {
        with_short_path(path, UnixListener::bind).map(Handovers)
    }

    /// The next connection: the socket that leads to its client, and the one that leads to its server.
    pub async fn accept(&self) -> io::Result<(TcpStream, TcpStream)> {
        let (guard, _) = self.0.accept().await?;
        let client = receive(&guard).await?;
        let server = receive(&guard).await?;
        Ok((client, server))
    }
}

/// The caller must not use the two sockets afterwards.
#[cfg(target_os = "linux")]
pub(super) fn send(path: &Path, client: &socket2::Socket, server: &socket2::Socket) -> io::Result<()> {
    use std::os::fd::AsFd;
    let proxy = with_short_path(path, std::os::unix::net::UnixStream::connect)?;
    crate::descriptors::send(&proxy, Some(client.as_fd()))?;
    crate::descriptors::send(&proxy, Some(server.as_fd()))
}

#[cfg(target_os = "linux")]
async fn receive(guard: &UnixStream) -> io::Result<TcpStream> {
    let descriptor =
        guard.async_io(tokio::io::Interest::READABLE, || crate::descriptors::receive(guard)).await?;
    let stream = std::net::TcpStream::from(descriptor.ok_or(io::ErrorKind::UnexpectedEof)?);
    stream.set_nonblocking(true)?;
    TcpStream::from_std(stream)
}

#[cfg(not(target_os = "linux"))]
async fn receive(_: &UnixStream) -> io::Result<TcpStream> {
    Err(io::ErrorKind::Unsupported.into())
}

/// A socket's path may have only 107 bytes, so it is named through a descriptor of its directory.
pub fn with_short_path<T>(path: &Path, open: impl FnOnce(String) -> io::Result<T>) -> io::Result<T> {
    let (directory, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
    let directory = File::open(directory)?;
    open(format!("/proc/self/fd/{}/{}", directory.as_raw_fd(), name.display()))
}
