//! The interface between a replica and its driver: the node program, with real sockets and files, or the
//! simulator.
//!
//! A [`Replica`] is a deterministic state machine without IO. The driver passes it one [`Input`] at a time,
//! with the time of the node's own clock, and then carries out the [`Output`]s **in order**. Nothing here is
//! specific to Raft.

use elenchus_core::fault::Lie;
use serde::{Deserialize, Serialize};

/// A node's position in its cluster: `0..nodes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Peer(pub u16);

/// Nanoseconds on the node's own clock, which may jump and drift.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Tick(pub u64);

/// A client's connection to this node, numbered by the driver; numbers are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Connection(pub u64);

/// The number of a timer of the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timer(pub u32);

/// The number of a sync of the replica, from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SyncId(pub u64);

/// An input of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Always the first input: the complete contents of all files in the data folder, as the last process
    /// left them.
    Restart {
        /// Names and contents.
        files: Vec<(String, Vec<u8>)>,
    },
    /// A message from a peer: the payload of one frame.
    Message {
        /// The sender.
        from: Peer,
        /// The payload.
        bytes: Vec<u8>,
    },
    /// A message from a client: the payload of one frame.
    Request {
        /// The connection, to which the reply goes.
        connection: Connection,
        /// The payload.
        bytes: Vec<u8>,
    },
    /// A client's connection was closed; replies to it are dropped.
    Closed {
        /// The connection.
        connection: Connection,
    },
    /// A timer is due by the node's clock. The driver also fires timer 0 when the clock was changed; the
    /// replica must accept a timer that fires too early.
    Timer(Timer),
    /// Everything written before the [`Output::Sync`] of this number is durable.
    Synced(SyncId),
}

/// An action that a replica asks for. Writes are volatile until a later sync was reported as done; the
/// replica itself delays outputs that depend on that.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "with a trace, most outputs are trace lines")]
pub enum Output {
    /// Send a message to a peer. It may be lost, delayed, duplicated or reordered.
    Send {
        /// The receiver.
        to: Peer,
        /// The payload of one frame.
        bytes: Vec<u8>,
    },
    /// Send a message to a client.
    Reply {
        /// The connection.
        connection: Connection,
        /// The payload of one frame.
        bytes: Vec<u8>,
    },
    /// Report [`Input::Timer`] once the node's clock shows `at`. Replaces an earlier deadline of the timer.
    SetTimer {
        /// The timer.
        timer: Timer,
        /// The deadline, on the node's clock.
        at: Tick,
    },
    /// Write bytes at an offset. The file is created or extended as needed.
    Write {
        /// File name in the data folder.
        file: String,
        /// The offset.
        offset: u64,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// Truncate a file.
    Truncate {
        /// File name.
        file: String,
        /// Its new length.
        length: u64,
    },
    /// Make all earlier writes to a file and its name durable, then report [`Input::Synced`].
    Sync {
        /// The number to report.
        id: SyncId,
        /// File name.
        file: String,
    },
    /// Rename a file, atomically and durably. The driver syncs the file first.
    Rename {
        /// The old name.
        from: String,
        /// The new name; an existing file is replaced.
        to: String,
    },
    /// Remove a file.
    Remove {
        /// File name.
        file: String,
    },
    /// A line of the node's trace. It must be written to the kernel before any later output takes effect.
    Trace(elenchus_core::trace::Line),
    /// The replica cannot continue, for example because its files are damaged: print this error and end.
    Halt(String),
}

/// Adds an output, which is built in its place. An output is large, and `push` would copy it there.
#[inline(always)]
pub(crate) fn emit(out: &mut Vec<Output>, output: impl FnOnce() -> Output) {
    out.extend(std::iter::once_with(output));
}

/// The state machine of a node: consensus core, log encoding, key-value store, client sessions.
pub trait Replica {
    /// Processes an input at `now` on the node's clock and appends the resulting actions, in order.
    fn step(&mut self, now: Tick, input: Input, out: &mut Vec<Output>);

    /// The status of the replica.
    fn status(&self) -> Status;

    /// The term in which the replica leads, if it does. The simulator asks after every step.
    fn leading_term(&self) -> Option<u64> {
        let Status { role, term, .. } = self.status();
        (role == "leader").then_some(term)
    }

    /// Makes the replica lie from now on, if its protocol can, or (with `None`) ends that. Returns how many messages
    /// were affected since the last call.
    fn set_lie(&mut self, _lie: Option<Lie>) -> u64 {
        0
    }
}

/// The status of a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Status {
    /// `leader`, `follower`, `candidate`, `pre-candidate`.
    pub role: String,
    /// Its term.
    pub term: u64,
    /// The leader, if the replica knows one.
    pub leader: Option<Peer>,
    /// The commit index, as far as the replica knows.
    pub commit: u64,
    /// The index of the last applied entry.
    pub applied: u64,
    /// The last index of its log.
    pub last: u64,
}
