//! A bridge between an SSH channel and a local socket, with a thread of its own.
//!
//! It gives the channel a socket that tokio can wait for, and that another SSH session can use as its
//! connection (a jump host). It detects a host that no longer answers: it sends keepalive messages, and ends
//! if nothing was received for a while.
//!
//! After a partly sent packet, libssh2 must send the rest before any other. While the socket is full, only
//! the interrupted operation is repeated.

use super::login_shell::MARKER;
use super::session::Connection;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use ssh2::{BlockDirections, Channel};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How often a keepalive message is sent.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// The bridge ends if nothing was received for this time.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// How much data waits for the local reader; beyond that the channel is not read, which slows the host down.
const BUFFER_MAX: usize = 1 << 18;
/// How much of the command's standard error is kept.
pub(super) const STDERR_MAX: usize = 1 << 12;

/// Why a bridge ended, once it has.
#[derive(Clone, Debug, Default)]
pub struct EndReason(Arc<Mutex<Option<String>>>);

impl EndReason {
    /// The reason, if it has ended.
    pub fn why(&self) -> Option<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Records the reason, with the command's standard error.
    pub(super) fn set(&self, why: &str, stderr: &[u8]) {
        let stderr = String::from_utf8_lossy(stderr).replace('\r', "");
        let why = match stderr.rsplit(MARKER).next().unwrap_or_default().trim() {
            "" => why.to_owned(),
            stderr => format!("{why}: {stderr}"),
        };
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(why);
    }
}

/// Starts the bridge and returns the local end. `name` is the name of the thread.
pub(super) fn start(
    connection: Connection,
    channel: Channel,
    name: &str,
) -> io::Result<(UnixStream, EndReason)> {
    let (local, remote) = UnixStream::pair()?;
    remote.set_nonblocking(true)?;
    let ended = EndReason::default();
    let reason = ended.clone();
    let now = Instant::now();
    let bridge = Bridge {
        connection,
        channel,
        local: remote,
        to_host: vec![],
        to_local: vec![],
        stderr: vec![],
        local_ended: false,
        end_sent: false,
        last_received: now,
        last_keepalive: now,
    };
    std::thread::Builder::new().name(format!("ssh {name}")).spawn(move || bridge.run(&reason))?;
    Ok((local, ended))
}

struct Bridge {
    connection: Connection,
    channel: Channel,
    local: UnixStream,
    /// Data for the host.
    to_host: Vec<u8>,
    /// Data from the host.
    to_local: Vec<u8>,
    stderr: Vec<u8>,
    local_ended: bool,
    end_sent: bool,
    last_received: Instant,
    last_keepalive: Instant,
}

impl Bridge {
    fn run(mut self, reason: &EndReason) {
        self.connection.session.set_keepalive(true, KEEPALIVE_INTERVAL.as_secs() as u32);
        self.connection.session.set_blocking(false);
        let why = loop {
            match self.transfer() {
                Ok(true) => {}
                Ok(false) => {
                    if let Err(why) = self.wait() {
                        break why;
                    }
                }
                Err(why) => break why,
            }
        };
        // The closed socket tells the reader that the stream has ended, so received data must be written
        // before that.
        let _ = self.local.write_all(&self.to_local);
        reason.set(&why, &self.stderr);
    }

    /// Transfers data that is available; returns whether there was any.
    fn transfer(&mut self) -> Result<bool, String> {
        let mut moved = self.send()?;
        if !self.is_partly_sent() {
            moved |= self.receive()?;
        }
        moved |= self.deliver()?;
        if self.last_keepalive.elapsed() > KEEPALIVE_INTERVAL && !self.is_partly_sent() {
            self.last_keepalive = Instant::now();
            let sent = self.connection.session.keepalive_send();
            sent.map_err(|e| format!("the connection broke: {}", e.message()))?;
        }
        if self.last_received.elapsed() > SILENCE_MAX {
            return Err(format!("nothing was received from the host for {SILENCE_MAX:?}"));
        }
        Ok(moved)
    }

    /// Whether a packet is partly sent.
    fn is_partly_sent(&self) -> bool {
        let directions = self.connection.session.block_directions();
        matches!(directions, BlockDirections::Outbound | BlockDirections::Both)
    }

    fn send(&mut self) -> Result<bool, String> {
        if self.to_host.is_empty() && !self.local_ended {
            let mut buffer = [0; 1 << 14];
            match self.local.read(&mut buffer) {
                Ok(0) => self.local_ended = true,
                Ok(length) => self.to_host.extend_from_slice(&buffer[..length]),
                Err(e) if would_block(&e) => return Ok(false),
                Err(e) => return Err(format!("the local end was closed: {e}")),
            }
        }
        if self.to_host.is_empty() {
            return self.send_end();
        }
        match self.channel.write(&self.to_host) {
            Ok(length) => {
                self.to_host.drain(..length);
                Ok(length > 0)
            }
            Err(e) if would_block(&e) => Ok(false),
            Err(e) => Err(format!("the connection broke: {e}")),
        }
    }

    fn send_end(&mut self) -> Result<bool, String> {
        if !self.local_ended || self.end_sent {
            return Ok(false);
        }
        match self.channel.send_eof().map_err(io::Error::from) {
            Err(e) if would_block(&e) => Ok(false),
            Err(e) => Err(format!("the connection broke: {e}")),
            Ok(()) => {
                self.end_sent = true;
                Ok(true)
            }
        }
    }

    fn receive(&mut self) -> Result<bool, String> {
        if self.to_local.len() > BUFFER_MAX {
            return Ok(false);
        }
        let mut buffer = [0; 1 << 14];
        let mut moved = false;
        for stream in [ssh2::EXTENDED_DATA_STDERR, 0] {
            match self.channel.stream(stream).read(&mut buffer) {
                Ok(0) => {}
                Ok(length) => {
                    (moved, self.last_received) = (true, Instant::now());
                    match stream {
                        0 => self.to_local.extend_from_slice(&buffer[..length]),
                        _ => {
                            let room = STDERR_MAX.saturating_sub(self.stderr.len());
                            self.stderr.extend_from_slice(&buffer[..length.min(room)]);
                        }
                    }
                }
                Err(e) if would_block(&e) => {}
                Err(e) => return Err(format!("the connection broke: {e}")),
            }
        }
        if !moved && self.channel.eof() {
            return Err("the command has exited".into());
        }
        Ok(moved)
    }

    fn deliver(&mut self) -> Result<bool, String> {
        if self.to_local.is_empty() {
            return Ok(false);
        }
        match self.local.write(&self.to_local) {
            Ok(length) => {
                self.to_local.drain(..length);
                Ok(true)
            }
            Err(e) if would_block(&e) => Ok(false),
            Err(e) => Err(format!("the local end was closed: {e}")),
        }
    }

    /// Waits until data can be transferred.
    fn wait(&mut self) -> Result<(), String> {
        let mut host = PollFlags::POLLIN;
        host.set(PollFlags::POLLOUT, self.is_partly_sent());
        let mut local = PollFlags::empty();
        local.set(PollFlags::POLLIN, self.to_host.is_empty() && !self.local_ended);
        local.set(PollFlags::POLLOUT, !self.to_local.is_empty());
        let mut fds = [PollFd::new(self.connection.socket(), host), PollFd::new(self.local.as_fd(), local)];
        match poll(&mut fds, PollTimeout::from(1000u16)) {
            Ok(_) | Err(nix::errno::Errno::EINTR) => {}
            Err(e) => return Err(format!("the connection broke: {e}")),
        }
        let happened = |fd: &PollFd<'_>, what| fd.revents().is_some_and(|events| events.intersects(what));
        if happened(&fds[1], PollFlags::POLLHUP) && self.local_ended {
            // Both directions are closed: the local end was dropped.
            return Err("the local end was closed".into());
        }
        if happened(&fds[0], PollFlags::POLLIN) {
            self.last_received = Instant::now();
        }
        Ok(())
    }
}

fn would_block(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted)
}
