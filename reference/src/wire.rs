//! The messages between clients and nodes of the bundled cluster, as JSON in frames.
//!
//! A client is connected to its own node only, which forwards requests to the leader. Writes belong to a
//! session (Ongaro 2014, section 6.3), so that a command that is sent twice is applied once. Reads need no
//! session, and neither do changes of the membership or the leader: repeating them has no effect.

mod json;

pub(crate) use json::Json;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::protocol::Peer;

/// A value in the store. A missing key is `null`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Datum {
    /// A number.
    Int(i64),
    /// Text.
    Text(String),
}

/// One command on one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Command {
    /// Returns the key's value.
    Get {
        /// The key.
        key: String,
    },
    /// Sets the key.
    Put {
        /// The key.
        key: String,
        /// Its new value.
        value: Datum,
    },
    /// Sets the key if its value is `from` (`None`: if it is missing). Otherwise the command is refused, and
    /// the answer has the current value.
    Cas {
        /// The key.
        key: String,
        /// The expected value.
        from: Option<Datum>,
        /// Its new value.
        to: Datum,
    },
    /// Appends text to the key's text; a missing key counts as "". Refused if the value is a number.
    Append {
        /// The key.
        key: String,
        /// The text.
        text: String,
    },
    /// Removes the key.
    Delete {
        /// The key.
        key: String,
    },
}

impl Command {
    /// The key that it reads or writes.
    pub fn key(&self) -> &String {
        let (Command::Get { key }
        | Command::Put { key, .. }
        | Command::Cas { key, .. }
        | Command::Append { key, .. }
        | Command::Delete { key }) = self;
        key
    }
}

/// A message from a client to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ToNode {
    /// Opens a session: answered by [`Answer::Session`].
    Register {
        /// The number of the request on its connection.
        id: u64,
    },
    /// Reads keys atomically and linearizably; all commands must be `Get`. Answered by [`Answer::Done`].
    Read {
        /// The number of the request on its connection.
        id: u64,
        /// The keys to read.
        commands: Vec<Command>,
    },
    /// Reads keys from this node alone, without the others; all commands must be `Get`. The values may be old.
    /// Answered by [`Answer::Done`], or by [`Answer::NotDone`] if the protocol or the state of the node does not
    /// allow it.
    Peek {
        /// The number of the request on its connection.
        id: u64,
        /// The keys to read.
        commands: Vec<Command>,
    },
    /// Executes all of `commands` atomically, or none. A write with the same session and number is applied
    /// once.
    Write {
        /// The number of the request on its connection.
        id: u64,
        /// The number of the session from [`Answer::Session`].
        session: u64,
        /// The number of this write in its session, from 1. A larger number confirms that the answers to all
        /// smaller ones have arrived.
        number: u64,
        /// The commands: one, or a transaction.
        commands: Vec<Command>,
    },
    /// Asks for the node's status, answered by [`Answer::Status`]. Never forwarded; needs no quorum.
    Status {
        /// The number of the request on its connection.
        id: u64,
    },
    /// Sets the node's clock to `true time + offset_ns`, with a rate that differs by `rate_ppm` from now on.
    /// With `strobe_ms` the offset is applied only every other period. All zero resets the clock. Answered by
    /// [`Answer::Status`].
    Clock {
        /// The number of the request on its connection.
        id: u64,
        /// Nanoseconds ahead of the true time.
        offset_ns: i64,
        /// Parts per million too fast.
        rate_ppm: i64,
        /// Milliseconds between jumps; 0 applies the offset always.
        strobe_ms: u64,
    },
    /// Asks for the membership that is in force on the node, answered by [`Answer::Configuration`]. Never
    /// forwarded; needs no quorum.
    Configuration {
        /// The number of the request on its connection.
        id: u64,
    },
    /// Changes the membership. Answered by [`Answer::Configuration`] once the new one is committed, or by
    /// [`Answer::NotDone`] if the leader does not begin the change.
    Change {
        /// The number of the request on its connection.
        id: u64,
        /// The new voters. A node that is not a voter yet must be a learner that has caught up.
        voters: Vec<Peer>,
        /// The new learners, which receive the log and have no vote.
        learners: Vec<Peer>,
        /// Whether to use a joint configuration. Without it, at most one voter can be added or removed.
        joint: bool,
    },
    /// Transfers the leadership. Answered by [`Answer::Done`] once `to` is leader.
    Transfer {
        /// The number of the request on its connection.
        id: u64,
        /// The new leader, which must be a voter.
        to: Peer,
    },
}

/// A message from a node to a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ToClient {
    /// The request that this answers.
    pub id: u64,
    /// The answer.
    pub answer: Answer,
}

/// The answer of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Answer {
    /// The session is open.
    Session {
        /// Its number.
        session: u64,
    },
    /// The commands were executed. There is one result for each; it is `None` for a missing key and for
    /// commands that return nothing.
    Done {
        /// The results, in the commands' order.
        results: Vec<Option<Datum>>,
    },
    /// Nothing was changed: the condition of the command at `at` did not hold.
    Refused {
        /// The position of the command.
        at: usize,
        /// The current value of the key.
        saw: Option<Datum>,
    },
    /// This request was not executed and never will be, for a reason that may be temporary, such as an
    /// unknown leader. The client may send it again.
    NotDone {
        /// The reason.
        why: String,
    },
    /// The request may or may not be executed, for example because the leader stepped down before the entry
    /// was committed. The client may send it again with the same session and number.
    InDoubt {
        /// The reason.
        why: String,
    },
    /// The session is unknown or has expired: this request was not applied, but an earlier attempt may have
    /// been.
    NoSession,
    /// The node's status.
    Status {
        /// The replica's state.
        status: crate::protocol::Status,
        /// How far the node's clock is ahead of the true time, in nanoseconds.
        clock_offset_ns: i64,
    },
    /// The membership.
    Configuration {
        /// The voters.
        voters: Vec<Peer>,
        /// The voters of the old configuration, while a joint one is in force.
        outgoing: Vec<Peer>,
        /// The learners.
        learners: Vec<Peer>,
        /// The index of its log entry; 0 for the initial membership.
        index: u64,
        /// Whether the node knows that it is committed.
        committed: bool,
    },
}

/// Parses a client's message. An error is the answer to a malformed one, if its number can be read.
pub(crate) fn parse(bytes: &[u8]) -> Result<ToNode, Option<ToClient>> {
    ToNode::from_json(bytes).map_err(|error| {
        let Ok(Value::Object(fields)) = serde_json::from_slice(bytes) else { return None };
        let id = fields.values().find_map(|body| body.get("id")?.as_u64())?;
        let answer = Answer::NotDone { why: format!("the request is malformed: {error}") };
        Some(ToClient { id, answer })
    })
}

/// Whether the commands change nothing.
pub(crate) fn only_get(commands: &[Command]) -> bool {
    commands.iter().all(|command| matches!(command, Command::Get { .. }))
}
