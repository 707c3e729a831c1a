//! Runs a command over a channel of libssh2.

use super::command::Output;
use super::error::{AttemptError, Deadline, SshCause, attempt_error, local_error, start_error};
use super::session::Connection;
use super::transport::CHUNK;
use crate::bounded::Streams;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use ssh2::Channel;
use std::io::{self, Read, Write};
use std::time::Duration;

/// How long closing a channel may take after the deadline; then the connection is closed.
const CLOSE_MAX: Duration = Duration::from_secs(1);

/// Runs a line in the login shell, and returns how it ended.
pub(super) fn run(
    connection: &Connection,
    line: &str,
    streams: Streams<'_>,
    what: &str,
    deadline: Deadline,
) -> Result<Output, AttemptError> {
    let mut channel = start(connection, line, what, deadline)?;
    send_input(connection, &mut channel, streams.input, what, deadline)?;
    connection.session.set_blocking(false);
    let read = read_output(connection, &mut channel, streams.outputs, what, deadline);
    connection.session.set_blocking(true);
    if let Err(AttemptError::Failed(cause)) = read {
        connection.session.set_timeout(CLOSE_MAX.as_millis() as u32);
        // The command continues until the host ends it, but its channel must not stay open.
        return Err(match channel.close() {
            Ok(()) => AttemptError::Failed(cause),
            Err(_) => AttemptError::ConnectionLost(cause),
        });
    }
    read?;
    connection.session.set_timeout(deadline.left_ms());
    // The host sends the exit status and then closes the channel. If this side closed first, the status would
    // be lost.
    channel.wait_close().map_err(|e| attempt_error(what, &e, deadline))?;
    let signal = channel.exit_signal().map_err(|e| attempt_error(what, &e, deadline))?.exit_signal;
    let code = channel.exit_status().map_err(|e| attempt_error(what, &e, deadline))?;
    Ok(Output { code: signal.is_none().then_some(code), signal, ..Output::default() })
}

/// Starts a command. If the connection breaks before the request to start it, nothing was done.
pub(super) fn start(
    connection: &Connection,
    line: &str,
    what: &str,
    deadline: Deadline,
) -> Result<Channel, AttemptError> {
    connection.session.set_timeout(deadline.left_ms());
    let mut channel = connection.session.channel_session().map_err(|e| start_error(what, &e, deadline))?;
    connection.session.set_timeout(deadline.left_ms());
    channel.exec(line).map_err(|e| attempt_error(what, &e, deadline))?;
    Ok(channel)
}

/// If sending fails, the command has ended or the connection is lost, and reading reports which.
fn send_input(
    connection: &Connection,
    channel: &mut Channel,
    input: &mut dyn Read,
    what: &str,
    deadline: Deadline,
) -> Result<(), AttemptError> {
    let mut buffer = vec![0; CHUNK];
    loop {
        let length = input.read(&mut buffer).map_err(|error| local_error(what, &error))?;
        connection.session.set_timeout(deadline.left_ms());
        if length == 0 {
            let _ = channel.send_eof();
            return Ok(());
        }
        let sent = channel.write_all(&buffer[..length]);
        if deadline.is_over() {
            return Err(AttemptError::ConnectionLost(deadline.exceeded(what)));
        }
        if sent.is_err() {
            return Ok(());
        }
    }
}

/// Reads both streams to their end. After `Failed`, the connection still works.
fn read_output(
    connection: &Connection,
    channel: &mut Channel,
    mut outputs: [&mut dyn Write; 2],
    what: &str,
    deadline: Deadline,
) -> Result<(), AttemptError> {
    let mut buffer = vec![0; CHUNK];
    loop {
        let mut is_idle = true;
        for (stream, output) in [0, ssh2::EXTENDED_DATA_STDERR].into_iter().zip(&mut outputs) {
            match channel.stream(stream).read(&mut buffer) {
                Ok(0) => {}
                Ok(length) => {
                    is_idle = false;
                    output.write_all(&buffer[..length]).map_err(|error| local_error(what, &error))?;
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => {}
                Err(e) => {
                    let why = e.to_string();
                    return Err(AttemptError::ConnectionLost(SshCause::Lost { what: what.to_owned(), why }));
                }
            }
        }
        if is_idle && channel.eof() {
            return Ok(());
        }
        if deadline.is_over() {
            return Err(AttemptError::Failed(deadline.exceeded(what)));
        }
        // Reading one stream may have queued packets of the other.
        if is_idle && channel.read_window().available == 0 {
            let mut fds = [PollFd::new(connection.socket(), PollFlags::POLLIN)];
            // An error of the socket is reported by the next read.
            let _ = poll(&mut fds, PollTimeout::from(deadline.left_ms().min(1000) as u16));
        }
    }
}
