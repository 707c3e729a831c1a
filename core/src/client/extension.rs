//! The capabilities whose requests are not variants of [`Request`](super::Request).

/// A capability beyond those of [`Capability`](super::Capability). Later versions add more.
///
/// A client kind lists them in `ClientOptions::extensions`. Their requests arrive in
/// [`Client::call_custom`](super::Client::call_custom), with the `op`, `key` and `value` that
/// `docs/reference/client-protocol.md` describes, and return the value of `ok`.
///
/// ```
/// use elenchus_core::outcome::Outcome;
/// use elenchus_core::value::Value;
/// use elenchus_core::workload::Call;
///
/// /// The requests of `Extension::Offsets`.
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
#[non_exhaustive]
pub enum Extension {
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

impl Extension {
    #[doc(hidden)]
    pub const ALL: [Extension; 16] = {
        use Extension::*;
        [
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
        ]
    };

    #[doc(hidden)]
    pub const COORDINATION: [Extension; 5] =
        [Self::Revisions, Self::OldRevisions, Self::Compaction, Self::Streams, Self::Lease];

    /// The name in campaign files and messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Revisions => "revisions",
            Self::OldRevisions => "old-revisions",
            Self::Compaction => "compaction",
            Self::Streams => "streams",
            Self::Lease => "lease",
            Self::Predicates => "predicates",
            Self::Queue => "queue",
            Self::Log => "log",
            Self::Offsets => "offsets",
            Self::Custom => "custom",
            Self::Leader => "leader",
            Self::Digest => "digest",
            Self::Members => "members",
            Self::Topics => "topics",
            Self::TopicTransactions => "topic-transactions",
            Self::CleanUp => "clean-up",
        }
    }
}
