//! A login to a host: by libssh2 where that works, and otherwise by the `ssh` program.

use super::access::Access;
use super::bridge::{self, EndReason};
use super::channel;
use super::command::Output;
use super::error::{AttemptError, Deadline, SshCause, local_error};
use super::openssh::Master;
use super::session::{self, Connection};
use crate::bounded::Streams;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

/// How many bytes are read at once.
pub(super) const CHUNK: usize = 1 << 16;

pub(super) enum Transport {
    Library(Connection),
    Program(Arc<Master>),
}

impl Transport {
    pub fn open(access: &Access, deadline: Deadline) -> Result<Transport, SshCause> {
        let by_program = || Master::shared(access, deadline).map(Transport::Program);
        // Hosts ban clients for failed logins, so libssh2 does not try what it is known to fail at.
        if access.needs_program() || Master::has_worked(access) {
            return by_program();
        }
        let cause = match session::open(access, deadline) {
            Ok(connection) => return Ok(Transport::Library(connection)),
            Err(cause) => cause,
        };
        // Without strict checking, `ssh` would accept even a revoked key.
        let is_final = matches!(cause, SshCause::NotTrusted(_)) && access.trusts_any_key();
        if access.openssh.is_none() || is_final || deadline.is_over() {
            return Err(cause);
        }
        log::debug!("{}: {cause}; trying the ssh program", access.node);
        by_program().map_err(|second| match (cause, second) {
            (SshCause::LoginFailed(why), second) => SshCause::LoginFailed(format!("{why}. {second}")),
            // libssh2 sees only that the tunnel has closed.
            (SshCause::Unreachable(_), second) if access.jump.is_some() => second,
            (cause, _) => cause,
        })
    }

    /// Runs a line in the login shell, and returns how it ended.
    pub fn run(
        &self,
        line: &str,
        streams: Streams<'_>,
        what: &str,
        deadline: Deadline,
    ) -> Result<Output, AttemptError> {
        match self {
            Transport::Library(connection) => channel::run(connection, line, streams, what, deadline),
            Transport::Program(master) => master.run(line, streams, what, deadline),
        }
    }

    /// Starts a line in the login shell, and returns its standard input and output.
    pub fn stream(
        self,
        line: &str,
        what: &str,
        deadline: Deadline,
    ) -> Result<(UnixStream, EndReason), AttemptError> {
        let started = match self {
            Transport::Library(connection) => {
                let channel = channel::start(&connection, line, what, deadline)?;
                bridge::start(connection, channel, "stream")
            }
            Transport::Program(master) => master.stream(line),
        };
        started.map_err(|error| local_error(what, &error))
    }

    pub fn is_alive(&self, deadline: Deadline) -> bool {
        match self {
            Transport::Library(Connection { session, .. }) => {
                session.set_timeout(deadline.left_ms());
                session.channel_session().and_then(|mut channel| channel.close()).is_ok()
            }
            Transport::Program(master) => master.is_alive(),
        }
    }
}
