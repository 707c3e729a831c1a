//! The requests that clients of all systems have in common.
//!
//! Workloads make these requests and clients execute them, so N workloads and M clients need N + M
//! implementations and not N × M. A request is sent once, to the client's own node. If its effect is not
//! certain, the outcome is `info`.

use crate::LocalFuture;
use crate::outcome::{Cause, Outcome};
use crate::process::{NodeId, Process};
use crate::value::Value;
use crate::watch::Seen;
use std::time::Duration;

/// A feature that a client offers, or that a workload needs.
///
/// The requests of those after [`Capability::ReadWrite`] are no variants of [`Request`]. They arrive in
/// [`Client::call_custom`], with the `op`, `key` and `value` that `docs/reference/client-protocol.md` describes, and
/// return the value of `ok`.
///
/// ```
/// use elenchus_core::outcome::Outcome;
/// use elenchus_core::value::Value;
/// use elenchus_core::workload::Call;
///
/// /// The requests of `Capability::Offsets`.
/// fn execute(committed: &mut Value, call: &Call) -> Outcome<Value> {
///     match call.f {
///         "commit-offset" => *committed = call.value.clone(),
///         "read-offset" => {}
///         other => return Outcome::not_done(format!("`{other}` is not supported")),
///     }
///     Outcome::Ok(committed.clone())
/// }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    /// `Get`, `Put`, `Cas`, `Delete` on single keys.
    Kv,
    /// `Append` on single keys.
    Append,
    /// `Peek`: reads that a node answers from its own state, which may be old.
    Peek,
    /// `Txn`: several of `Get`, `Put`, `Cas`, `Delete` (and `Append`, where it is offered), atomically, or
    /// none of them.
    Txn,
    /// `Publish`, `Watch`: writes with revisions, and watches that report them.
    Watch,
    /// `Lock`, `Unlock`: locks held under a lease that the client keeps alive.
    Lock,
    /// Each grant of a lock has a fencing token.
    Fencing,
    /// `Get`, and `Cas` of an absent key, after which the key never changes. Clients that offer `Kv` offer it too.
    Decide,
    /// `Get` and `Put` on single keys, of a client without `Cas`.
    ReadWrite,
    /// `commit`, and `read-range` of the current revision.
    Revisions,
    /// Ranges with a `revision` or a `limit`, and inside a `commit`.
    OldRevisions,
    /// `compact`.
    Compaction,
    /// `open-stream` and `poll-stream`.
    Streams,
    /// `grant`, `renew`, `revoke` and `read-lease`.
    Lease,
    /// The transactions of the `predicate` workload.
    Predicates,
    /// `create-queue`, `publish`, `receive`, `acknowledge` and `release`.
    Queue,
    /// `create-log`, `append-message` and `read-log`.
    Log,
    /// `commit-offset` and `read-offset`.
    Offsets,
    /// The requests of custom workloads and of Maelstrom's. Client programs need not list it.
    Custom,
    /// `leader`, which answers the leader probe.
    Leader,
    /// `digest`, by which the audit compares replicas.
    Digest,
    /// `members`, by which the audit compares member lists.
    Members,
    /// `create-topics`, `send`, `poll`, `assign`, `subscribe` and `seek`.
    Topics,
    /// `transact`, on those topics.
    TopicTransactions,
    /// `clean-up`, which removes what a trial has created in an external cluster.
    CleanUp,
}

impl Capability {
    /// Those that a client program can list. `Decide` follows from `Kv`.
    pub const LISTABLE: [Capability; 24] = {
        use Capability::*;
        [
            Kv,
            Append,
            Peek,
            Txn,
            Lock,
            Fencing,
            Watch,
            Revisions,
            OldRevisions,
            Compaction,
            Streams,
            Lease,
            Predicates,
            Queue,
            Log,
            Offsets,
            Custom,
            Leader,
            Digest,
            Members,
            Topics,
            TopicTransactions,
            CleanUp,
            ReadWrite,
        ]
    };

    /// The listable capability of this name.
    pub fn named(name: &str) -> Option<Capability> {
        Capability::LISTABLE.into_iter().find(|capability| capability.name() == name)
    }

    /// The name in campaign files and messages.
    pub fn name(self) -> &'static str {
        match self {
            Capability::Kv => "kv",
            Capability::Append => "append",
            Capability::Peek => "peek",
            Capability::Txn => "txn",
            Capability::Lock => "lock",
            Capability::Fencing => "fencing",
            Capability::Watch => "watch",
            Capability::Decide => "decide",
            Capability::ReadWrite => "read-write",
            Capability::Revisions => "revisions",
            Capability::OldRevisions => "old-revisions",
            Capability::Compaction => "compaction",
            Capability::Streams => "streams",
            Capability::Lease => "lease",
            Capability::Predicates => "predicates",
            Capability::Queue => "queue",
            Capability::Log => "log",
            Capability::Offsets => "offsets",
            Capability::Custom => "custom",
            Capability::Leader => "leader",
            Capability::Digest => "digest",
            Capability::Members => "members",
            Capability::Topics => "topics",
            Capability::TopicTransactions => "topic-transactions",
            Capability::CleanUp => "clean-up",
        }
    }
}

/// A request to a key-value store. Keys are text, values are integers or text; an absent key reads as nil.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// The value of a key. Answer: [`Response::Value`].
    Get {
        /// The key.
        key: String,
    },
    /// Sets a key. Answer: [`Response::Done`].
    Put {
        /// The key.
        key: String,
        /// Its new value.
        value: Value,
    },
    /// Sets a key to `to` if its value is `from` (nil: absent); otherwise the request is refused. Answer:
    /// [`Response::Done`].
    Cas {
        /// The key.
        key: String,
        /// The expected value.
        from: Value,
        /// Its new value.
        to: Value,
    },
    /// Adds text to the end of a key's value; an absent key counts as "". Answer: [`Response::Done`].
    Append {
        /// The key.
        key: String,
        /// The added text.
        text: String,
    },
    /// Removes a key. Answer: [`Response::Done`].
    Delete {
        /// The key.
        key: String,
    },
    /// Executes these atomically and in this order; if one is refused, all are. Answer: [`Response::Txn`].
    Txn(Vec<Request>),
    /// Sets a key as [`Request::Put`] does, and returns the revision. Answer: [`Response::Revision`].
    Publish {
        /// The key.
        key: String,
        /// Its new value.
        value: Value,
    },
    /// Reports the changes of all keys with this prefix, beginning with a revision, until a number of changes
    /// or a time limit is reached. It changes nothing. Answer: [`Response::Seen`].
    Watch {
        /// The prefix of the keys.
        prefix: String,
        /// The first revision that is reported; the store's first revision is 1.
        from: i64,
        /// The watch ends after so many changes; a revision is never reported in part.
        changes_max: usize,
        /// The watch ends after so long.
        time_max: Duration,
    },
    /// The value of a key in the node's own state, which may be old. Answer: [`Response::Value`].
    Peek {
        /// The key.
        key: String,
    },
    /// Waits until this client holds the lock. The client then keeps its lease alive in the
    /// background until [`Request::Unlock`], or until it is dropped. Answer: [`Response::Granted`].
    ///
    /// A client that receives no grant does not hold the lock. If it stops waiting, the outcome is therefore
    /// `fail` once the system has confirmed that it will not grant the lock any more; until then it is
    /// `info`.
    Lock {
        /// The lock.
        key: String,
        /// The lock expires so long after the last keep-alive; a system may choose a longer time.
        ttl: Duration,
        /// How long to wait.
        wait: Duration,
    },
    /// Releases the lock and stops the keep-alive. If the request fails, the lock expires with its lease; the
    /// outcome is then `info`. Answer: [`Response::Done`].
    Unlock {
        /// The lock.
        key: String,
    },
}

/// The answer to a [`Request`].
#[derive(Clone, Debug, PartialEq)]
pub enum Response {
    /// The value of a key: an integer, text or nil.
    Value(Value),
    /// The request was executed.
    Done,
    /// The answers to a transaction's requests, in their order.
    Txn(Vec<Response>),
    /// The request was executed, at this revision if the system reports one.
    Revision(Option<i64>),
    /// What a watch has reported; its keys are text.
    Seen(Seen),
    /// The lock was granted with this fencing token, which is larger than the tokens of all grants that were
    /// received before the request. `None`: the system has no tokens.
    Granted(Option<i64>),
}

/// The connection of a process to a node. After an `info` it is dropped, and another is opened. Its
/// background work (keeping a lease alive) ends when it is dropped.
///
/// A refusal ([`crate::outcome::Failure::Refused`]) contains the value that was found as [`Response::Value`],
/// if the system reports it.
pub trait Client {
    /// Sends a request once and waits for its outcome. The caller sets the deadline, and may drop the future.
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>>;

    /// Sends a request that is no [`Request`] once. The result is the system's answer, unchanged.
    fn call_custom<'a>(&'a mut self, _call: &'a crate::workload::Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(async { Outcome::not_done("this client does not support custom operations") })
    }

    /// The node that answered the last request, if the client knows it. A driver may send a request to the leader,
    /// whose answer says nothing about the client's own node.
    fn answered_by(&self) -> Option<NodeId> {
        None
    }

    /// The results that the last request had before its outcome became indeterminate, if the client knows any.
    fn partial_result(&self) -> Option<Value> {
        None
    }

    /// Whether the next process may use this client after the `info` that it has just returned. A late reply must then
    /// never be taken for that of a later request, and the client must hold no lock, message or stream.
    fn survives_info(&self) -> bool {
        false
    }

    /// Transactions in which a request may depend on the answers to earlier ones, if the system has them.
    fn interactive(&mut self) -> Option<&mut dyn Interactive> {
        None
    }
}

/// Executes the requests of a transaction one after the other. There is one transaction at a time.
pub trait Interactive {
    /// Begins a transaction. After an error there is none.
    fn begin(&mut self) -> LocalFuture<'_, Result<(), Cause>>;

    /// Executes a request on a single key. After an error the transaction has ended and has certainly changed
    /// nothing.
    fn execute<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Result<Response, Cause>>;

    /// Ends the transaction. Only if the outcome is `Ok` did it certainly take effect.
    fn commit(&mut self) -> LocalFuture<'_, Outcome<()>>;

    /// Ends the transaction, which has then changed nothing.
    fn roll_back(&mut self) -> LocalFuture<'_, ()>;
}

/// Opens clients of one system.
pub trait Connector {
    /// The features that the clients offer.
    fn capabilities(&self) -> &[Capability];

    /// How long opening a connection may take. It counts as part of an operation's time, so it must be
    /// shorter.
    fn connect_limit(&self) -> Duration {
        Duration::from_secs(1)
    }

    /// Opens a connection of `process` to `node`. An error means that nothing was sent.
    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>>;
}
