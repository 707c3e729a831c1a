//! Errors of SSH hosts. Each names the host, and says whether anything may have been done.

use elenchus_core::process::NodeId;
use std::time::{Duration, Instant};

/// A failed request to a host.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{node} ({destination}): {cause}")]
pub struct SshError {
    /// The node on the host.
    pub node: NodeId,
    /// `user@host:port`.
    pub destination: String,
    /// What went wrong.
    pub cause: SshCause,
}

/// What went wrong.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SshCause {
    /// The host cannot be reached; nothing was done. A later attempt may succeed.
    #[error("cannot be reached: {0}")]
    Unreachable(String),
    /// The host key is not trusted; nothing was done.
    #[error("{0}")]
    NotTrusted(String),
    /// The login failed; nothing was done.
    #[error("{0}")]
    LoginFailed(String),
    /// No answer in time: it is not known whether the request was executed.
    #[error("no answer within {limit:?} ({what})")]
    Deadline {
        /// The request.
        what: String,
        /// The time limit.
        limit: Duration,
    },
    /// The connection broke during the request: it is not known whether it was executed.
    #[error("the connection broke ({what}): {why}")]
    Lost {
        /// The request.
        what: String,
        /// The error.
        why: String,
    },
    /// The host's disk is full.
    #[error("the disk is full: {0}")]
    Full(String),
    /// The host reported an error, or the request could not be sent.
    #[error("{0}")]
    Failed(String),
}

impl SshCause {
    /// Whether a later attempt may succeed: nothing was done, and the host may come back.
    pub(super) fn is_transient(&self) -> bool {
        matches!(self, SshCause::Unreachable(_))
    }
}

/// The error of an attempt over one connection.
#[derive(Debug)]
pub(super) enum AttemptError {
    /// The connection broke before anything was done: another one may be used.
    NotStarted(SshCause),
    /// The connection broke or is unusable.
    ConnectionLost(SshCause),
    /// The host reported an error; the connection still works.
    Failed(SshCause),
}

/// A point in time, with the limit that it results from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Deadline {
    end: Instant,
    limit: Duration,
}

impl Deadline {
    pub fn after(limit: Duration) -> Deadline {
        Deadline { end: Instant::now() + limit, limit }
    }

    /// This deadline, or the end of `most` if that is earlier.
    pub fn at_most(self, most: Duration) -> Deadline {
        let end = self.end.min(Instant::now() + most);
        Deadline { end, limit: self.limit.min(most) }
    }

    pub fn left(self) -> Duration {
        self.end.saturating_duration_since(Instant::now())
    }

    pub fn is_over(self) -> bool {
        self.left().is_zero()
    }

    /// The remaining time for libssh2, where 0 would mean no limit.
    pub fn left_ms(self) -> u32 {
        self.left().as_millis().clamp(1, u128::from(u32::MAX)) as u32
    }

    pub fn exceeded(self, what: &str) -> SshCause {
        SshCause::Deadline { what: what.to_owned(), limit: self.limit }
    }
}

const TIMEOUT: i32 = -9;
/// libssh2's errors that make a session unusable: socket closed, invalid banner or protocol, a packet half
/// sent.
const FATAL: [i32; 13] = [-1, -2, -3, -4, -5, -7, TIMEOUT, -13, -14, -30, -39, -43, -45];

/// Whether the connection is unusable after this error.
pub(super) fn is_fatal(error: &ssh2::Error) -> bool {
    matches!(error.code(), ssh2::ErrorCode::Session(code) if FATAL.contains(&code))
}

/// Whether this error is a timeout.
pub(super) fn is_timeout(error: &ssh2::Error) -> bool {
    error.code() == ssh2::ErrorCode::Session(TIMEOUT)
}

/// Classifies an error during the request `what`: of the connection, or of the host.
pub(super) fn attempt_error(what: &str, error: &ssh2::Error, deadline: Deadline) -> AttemptError {
    if is_timeout(error) || (is_fatal(error) && deadline.is_over()) {
        AttemptError::ConnectionLost(deadline.exceeded(what))
    } else if is_fatal(error) {
        AttemptError::ConnectionLost(SshCause::Lost {
            what: what.to_owned(),
            why: error.message().to_owned(),
        })
    } else {
        AttemptError::Failed(SshCause::Failed(format!("{what}: {}", error.message())))
    }
}

/// The error of opening a channel. Nothing has happened on the host yet, so a new connection may try again.
pub(super) fn start_error(what: &str, error: &ssh2::Error, deadline: Deadline) -> AttemptError {
    match attempt_error(what, error, deadline) {
        AttemptError::ConnectionLost(SshCause::Lost { why, .. }) => {
            AttemptError::NotStarted(SshCause::Unreachable(why))
        }
        other => other,
    }
}

/// An error on this machine during the request `what`.
pub(super) fn local_error(what: &str, error: &std::io::Error) -> AttemptError {
    AttemptError::Failed(SshCause::Failed(format!("on this machine: {what}: {error}")))
}
