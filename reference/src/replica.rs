//! The Raft replica: combines consensus core, write-ahead log, state machine and client requests behind the
//! trait [`Replica`].
//!
//! The changes of a step are durable before anything that depends on them is sent: some messages wait for the
//! sync that covers them (`crate::raft::message::Message::waits_for_disk`), the others are sent at once.
//! During a sync, writes and such messages are collected for the next one.
//!
//! A follower forwards its clients' requests to the leader and returns the answers. It does not answer a
//! forwarded request itself: only the leader knows whether it was executed.

mod admin;
mod deadlines;
mod effects;
pub(crate) mod envelope;
mod forward;
mod input;
mod leadership;
mod lease;
mod registration;
pub(crate) mod trace;

use std::collections::BTreeMap;
use std::time::Duration;

use elenchus_core::random::Seed;

use crate::bug::{Bug, Bugs};
use crate::kv::Kv;
use crate::protocol::{Input, Output, Peer, Replica, Status, Tick};
use crate::raft::entry::{HardState, Index, Term};
use crate::raft::message::Message;
use crate::raft::{self, Effects, Raft};
use crate::replica::admin::PendingTransfer;
use crate::replica::deadlines::Deadlines;
use crate::replica::forward::{ForwardedRequests, SeenRequests};
use crate::replica::leadership::Leadership;
use crate::replica::lease::Lease;
use crate::wal::Wal;
use crate::wire::Answer;

pub use crate::replica::lease::Reads;
pub use crate::replica::registration::PROTOCOL;
pub use crate::replica::trace::Trace;

/// The configuration of a replica.
#[derive(Clone, Debug)]
pub struct Config {
    /// The number of this node.
    pub me: Peer,
    /// The number of nodes. All of them are voters until the membership is changed.
    pub peers: u16,
    /// The seed of its random choices. Nodes may share it: each has a random stream of its own.
    pub seed: Seed,
    /// Its timeouts.
    pub timeouts: Timeouts,
    /// How it ensures, as a leader, that a read is not stale.
    pub reads: Reads,
    /// The largest difference between the rates of two clocks for which leases are safe, in parts per
    /// million.
    pub drift_ppm: u32,
    /// The number of applied entries after which it takes a snapshot and shortens its log.
    pub snapshot_every: u64,
    /// The number of entries before the snapshot that it keeps for followers that are a little behind.
    pub trailing: u64,
    /// The size of the chunks in which a snapshot is sent, in bytes.
    pub chunk_bytes: usize,
    /// The most bytes of entries in one message with more than one entry.
    pub append_bytes_max: usize,
    /// The most unanswered messages with entries per follower.
    pub appends_in_flight_max: usize,
    /// The bugs that are switched on.
    pub bugs: Bugs,
    /// How detailed its trace is.
    pub trace: Trace,
    /// The number of entries between two hashes of the state machine in a full trace.
    pub state_every: u64,
}

/// The number of entries between two hashes of the state machine in a full trace.
pub const STATE_EVERY: u64 = 64;

impl Config {
    /// The defaults for node `me` of `peers`.
    pub fn new(me: Peer, peers: u16, seed: Seed) -> Config {
        let core = raft::Config::new(me, peers);
        Config {
            me,
            peers,
            seed,
            timeouts: Timeouts::default(),
            reads: Reads::default(),
            drift_ppm: 100_000,
            snapshot_every: 10_000,
            trailing: core.trailing,
            chunk_bytes: core.chunk_bytes,
            append_bytes_max: core.append_bytes_max,
            appends_in_flight_max: core.appends_in_flight_max,
            bugs: Bugs::NONE,
            trace: Trace::default(),
            state_every: STATE_EVERY,
        }
    }

    fn core(&self) -> raft::Config {
        let Config {
            me, peers, trailing, chunk_bytes, append_bytes_max, appends_in_flight_max, bugs, ..
        } = *self;
        let lease = Lease::is_used(self);
        let usual = raft::Config::new(me, peers);
        raft::Config { lease, trailing, chunk_bytes, append_bytes_max, appends_in_flight_max, bugs, ..usual }
    }
}

/// The timeouts of a replica, on its own clock.
///
/// The defaults are sufficient for six processes on two busy cores: ten heartbeats must be missing before an
/// election begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// The time between a leader's heartbeats.
    pub heartbeat: Duration,
    /// The shortest election timeout; also the time between a leader's quorum checks.
    pub election_min: Duration,
    /// The longest election timeout.
    pub election_max: Duration,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(1_000),
            election_max: Duration::from_millis(2_000),
        }
    }
}

/// One node of a Raft cluster, without its IO.
#[derive(Debug)]
pub struct RaftReplica {
    config: Config,
    phase: Phase,
    raft: Raft,
    wal: Wal,
    kv: Kv,
    /// The index of the last entry that was applied to `kv`.
    applied: Index,
    /// The number of starts of this node, including this one.
    boot: u64,
    /// The term at the start.
    boot_term: Term,
    /// The number of messages to peers since the start.
    messages_sent: u64,
    deadlines: Deadlines,
    lease: Lease,
    /// Only while this node is the leader.
    leadership: Option<Leadership>,
    /// The state after all entries of the log, committed or not; only used by a bug.
    uncommitted: Option<Kv>,
    /// What transactions read when they arrived; only used by a bug.
    early_reads: BTreeMap<Index, Answer>,
    /// The leadership transfer that it began.
    transfer: Option<PendingTransfer>,
    forwarded: ForwardedRequests,
    seen_requests: SeenRequests,
    /// The term of the sync in progress.
    syncing_term: Term,
    /// Messages that wait for the sync in progress.
    awaiting_sync: Vec<(Peer, Message)>,
    /// Messages that wait for the next sync.
    awaiting_next_sync: Vec<(Peer, Message)>,
    /// An empty list for the messages of the next step, which saves an allocation.
    spare_messages: Vec<(Peer, Message)>,
    /// When the commit index was last traced.
    commit_traced_at: Tick,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// It waits for [`Input::Restart`].
    AwaitingFiles,
    /// It waits until the number of starts is durable, which is part of the identifiers of its messages.
    Starting,
    Running,
    Halted,
}

impl RaftReplica {
    /// A replica that waits for [`Input::Restart`].
    pub fn new(config: Config) -> RaftReplica {
        let raft = Raft::new(config.core(), HardState::default(), None, Vec::new());
        let rng = config.seed.rng();
        RaftReplica {
            phase: Phase::AwaitingFiles,
            wal: Wal::create(0),
            kv: Kv::new(config.bugs),
            applied: Index(0),
            boot: 0,
            boot_term: Term(0),
            messages_sent: 0,
            deadlines: Deadlines::new(config.timeouts, rng),
            lease: Lease::new(&config),
            leadership: None,
            uncommitted: None,
            early_reads: BTreeMap::new(),
            transfer: None,
            forwarded: ForwardedRequests::default(),
            seen_requests: SeenRequests::default(),
            syncing_term: Term(0),
            awaiting_sync: Vec::new(),
            awaiting_next_sync: Vec::new(),
            spare_messages: Vec::new(),
            commit_traced_at: Tick(0),
            raft,
            config,
        }
    }

    /// The consensus core, to check invariants.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The state machine, to check invariants.
    pub fn kv(&self) -> &Kv {
        &self.kv
    }

    /// The index of the last applied entry.
    pub fn applied(&self) -> Index {
        self.applied
    }
}

impl RaftReplica {
    /// Records that the node's clock shows `now`, and returns the time to use.
    fn observe(&mut self, now: Tick) -> Tick {
        let seen = self.deadlines.now();
        if now < seen && self.config.bugs.has(Bug::ClockJumpElection) {
            return seen;
        }
        if now < seen {
            self.lease.revoke();
        }
        self.deadlines.observe(now);
        now
    }
}

impl Replica for RaftReplica {
    fn step(&mut self, now: Tick, input: Input, out: &mut Vec<Output>) {
        if self.phase == Phase::Halted {
            return;
        }
        let now = self.observe(now);
        let mut fx = Effects { messages: std::mem::take(&mut self.spare_messages), ..Effects::default() };
        match input {
            Input::Restart { files } => {
                *self = RaftReplica::new(self.config.clone());
                self.deadlines.observe(now);
                return self.restart(&files, out);
            }
            Input::Synced(id) => self.synced(id, &mut fx, out),
            Input::Request { connection, bytes } => self.handle_request(connection, &bytes, &mut fx, out),
            Input::Closed { connection } => self.connection_closed(connection),
            _ if self.phase != Phase::Running => return,
            Input::Message { from, bytes } => self.handle_message(from, &bytes, &mut fx, out),
            Input::Timer(_) => self.timer_fired(&mut fx),
        }
        self.apply_effects(&mut fx, out);
        self.spare_messages = fx.messages;
    }

    fn leading_term(&self) -> Option<u64> {
        self.raft.is_leader().then(|| self.raft.term().0)
    }

    fn status(&self) -> Status {
        let status = self.raft.status();
        Status {
            role: status.role.to_owned(),
            term: status.term.0,
            leader: self.raft.leader(),
            commit: status.commit.0,
            applied: self.applied.0,
            last: status.last.0,
        }
    }
}

#[cfg(test)]
mod tests;
