//! Raft's consensus core: elections, the replicated log and its commit index (Ongaro 2014).
//!
//! A [`Raft`] is a plain value without clock, disk, encoding or randomness. The caller reports due timers,
//! durable log entries and received messages, and carries out the resulting [`Effects`]: messages to send,
//! data to write, entries to apply, reads to answer. So the same code runs in a node, in the simulator and in
//! a model checker, which compares and hashes it.
//!
//! | module | section of the dissertation |
//! |---|---|
//! | [`entry`], `log` | 3.3, 3.5: terms, indices, the log |
//! | [`message`] | the messages between servers |
//! | [`membership`] | 4.1, 4.3: configurations, and those in the log |
//! | `election` | 3.4, 3.6.1, 9.6, 4.2.3, 6.2: votes, pre-votes, stepping down without a quorum |
//! | `replication` | 3.5, 3.6.2: entries, conflicts, commitment |
//! | `read` | 6.4: reads without writing to the log, by ReadIndex or by lease |
//! | `snapshot` | 5: compaction, sending and installing snapshots |
//! | [`membership_change`] | 4.1 to 4.3: changes of the membership, single steps and joint ones |
//! | `transfer` | 3.10: leadership transfer |

mod election;
pub mod entry;
pub(crate) mod log;
pub mod membership;
pub mod membership_change;
pub mod message;
mod read;
mod replication;
mod snapshot;
mod transfer;

use std::collections::{BTreeMap, BTreeSet};

use crate::bug::{Bug, Bugs};
use crate::protocol::Peer;
use crate::raft::entry::{Entry, EntryId, HardState, Index, Snapshot, Term};
use crate::raft::log::Log;
use crate::raft::membership::{Membership, MembershipHistory};
use crate::raft::message::{Body, Message};
use crate::raft::read::PendingReads;
use crate::raft::replication::Follower;
use crate::raft::snapshot::Incoming;
use crate::raft::transfer::Transfer;

/// The configuration of a server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Config {
    /// This server.
    pub me: Peer,
    /// The number of servers. All of them are voters until the membership is changed.
    pub peers: u16,
    /// Whether a candidate begins with a pre-vote (section 9.6).
    pub pre_vote: bool,
    /// Whether leaders may answer reads by lease (section 6.4.1). A server then does not vote for another
    /// candidate within the minimum election timeout after it heard a leader.
    pub lease: bool,
    /// The most bytes of entries in one AppendEntries with more than one entry.
    pub append_bytes_max: usize,
    /// The most unanswered AppendEntries per follower. Entries that are proposed meanwhile are collected for
    /// the next one: a small number makes large batches.
    pub appends_in_flight_max: usize,
    /// The size of a snapshot's chunks, in bytes.
    pub chunk_bytes: usize,
    /// The number of entries before the latest snapshot that stay in memory, so that a follower that is a
    /// little behind does not need the snapshot.
    pub trailing: u64,
    /// The bugs that are switched on.
    pub bugs: Bugs,
}

impl Config {
    /// The defaults for server `me` of `peers`.
    pub fn new(me: Peer, peers: u16) -> Config {
        Config {
            me,
            peers,
            pre_vote: true,
            lease: false,
            append_bytes_max: 256 << 10,
            appends_in_flight_max: 2,
            chunk_bytes: 512 << 10,
            trailing: 2_000,
            bugs: Bugs::NONE,
        }
    }
}

/// The number of a read, chosen by the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReadId(pub u64);

/// The actions that the caller has to carry out after a step. Steps add to it.
#[derive(Clone, Debug, Default)]
pub struct Effects {
    /// Messages to send, in order. Those for which `Message::waits_for_disk` is true are sent once all
    /// changes so far are durable.
    pub messages: Vec<(Peer, Message)>,
    /// Term or vote changed: write [`Raft::hard_state`].
    pub hard_state: bool,
    /// The log was truncated: entries from this index on were removed.
    pub truncated: Option<Index>,
    /// The log changed: write the entries from this index on.
    pub written: Option<Index>,
    /// A snapshot of the leader replaced log and state: write the log and restore the state machine.
    pub snapshot_installed: bool,
    /// Another configuration is in force: [`Raft::membership`].
    pub membership: bool,
    /// Reads that can be answered from the state after the given index.
    pub reads: Vec<(ReadId, Index)>,
    /// Heartbeats of this round are sent: a lease that they confirm begins now.
    pub round: Option<u64>,
    /// A majority has answered this round.
    pub confirmed: Option<u64>,
    /// A message of the leader has arrived: restart the election timer and the lease timer.
    pub leader_heard: bool,
    /// Restart the election timer.
    pub reset_election_timer: bool,
    /// Changes of role, in order.
    pub role_changes: Vec<RaftStatus>,
    /// A message contradicts committed entries. The server must stop.
    pub contradiction: Option<String>,
}

impl Effects {
    fn send(&mut self, to: Peer, term: Term, body: Body) {
        self.messages.push((to, Message { term, body }));
    }
}

/// The status of a server, for traces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftStatus {
    /// `follower`, `pre-candidate`, `candidate`, `leader`.
    pub role: &'static str,
    /// Its term.
    pub term: Term,
    /// The candidate that it voted for in this term.
    pub vote: Option<Peer>,
    /// Its commit index.
    pub commit: Index,
    /// The last index of its log.
    pub last: Index,
}

/// The consensus state of one server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Raft {
    config: Config,
    term: Term,
    vote: Option<Peer>,
    role: Role,
    /// The leader of the term, if known.
    leader: Option<Peer>,
    /// Whether a leader was heard within the minimum election timeout. Requests for votes are then ignored
    /// (section 4.2.3).
    leader_heard: bool,
    log: Log,
    memberships: MembershipHistory,
    /// Invariant: `log.base() <= commit <= log.last()`, and it never decreases.
    commit: Index,
    /// The index up to which the log is on this server's disk.
    durable: Index,
    /// The latest snapshot. Invariant: it covers the log's base.
    snapshot: Option<Snapshot>,
    /// The chunks of a leader's snapshot that have been received.
    incoming: Option<Incoming>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Role {
    Follower,
    PreCandidate(BTreeSet<Peer>),
    Candidate(BTreeSet<Peer>),
    Leader(Leader),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Leader {
    followers: BTreeMap<Peer, Follower>,
    /// The index of its no-op. When that is committed, all entries committed in earlier terms are known to be
    /// committed.
    first: Index,
    reads: PendingReads,
    transfer: Option<Transfer>,
    /// False after it asked a successor to start an election, which the successor may win within the lease.
    trusts_lease: bool,
}

impl Raft {
    /// Creates a server from its durable state, which is empty for a new server.
    pub fn new(config: Config, hard: HardState, snapshot: Option<Snapshot>, entries: Vec<Entry>) -> Raft {
        let base = snapshot.as_ref().map(|snapshot| snapshot.last).unwrap_or_default();
        let known = snapshot.as_ref().and_then(|snapshot| snapshot.membership.clone());
        let first = known.unwrap_or_else(|| Membership::initial(config.peers).into());
        let mut memberships = MembershipHistory::new(base.index, first);
        let mut log = Log::new(base);
        for entry in entries {
            memberships.record(log.last_index().next(), &entry);
            log.push(entry);
        }
        Raft {
            // Before the restart it may have answered a leader that holds a lease.
            leader_heard: config.lease,
            term: if config.bugs.has(Bug::ForgetTerm) { log.last().term } else { hard.term },
            config,
            vote: hard.vote,
            role: Role::Follower,
            leader: None,
            commit: base.index,
            durable: log.last_index(),
            log,
            memberships,
            snapshot,
            incoming: None,
        }
    }

    /// The state that must be durable besides the log.
    pub fn hard_state(&self) -> HardState {
        let vote = if self.config.bugs.has(Bug::ForgetVote) { None } else { self.vote };
        HardState { term: self.term, vote }
    }

    /// The configuration.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The current term.
    pub fn term(&self) -> Term {
        self.term
    }

    /// The leader, if known.
    pub fn leader(&self) -> Option<Peer> {
        self.leader
    }

    /// Whether this server is the leader.
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The log.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The commit index.
    pub fn commit(&self) -> Index {
        self.commit
    }

    /// The index up to which the log is on this server's disk.
    pub fn durable(&self) -> Index {
        self.durable
    }

    /// The latest snapshot.
    pub fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }

    /// The status of the server.
    pub fn status(&self) -> RaftStatus {
        let role = match self.role {
            Role::Follower => "follower",
            Role::PreCandidate(_) => "pre-candidate",
            Role::Candidate(_) => "candidate",
            Role::Leader(_) => "leader",
        };
        RaftStatus {
            role,
            term: self.term,
            vote: self.vote,
            commit: self.commit,
            last: self.log.last_index(),
        }
    }

    /// Processes a message from a peer.
    pub fn receive(&mut self, from: Peer, message: Message, fx: &mut Effects) {
        if from == self.config.me || from.0 >= self.config.peers {
            return;
        }
        let Message { term, body } = message;
        if let Body::PreVote { last } = body {
            // A pre-vote does not change the receiver's term (section 9.6).
            return self.handle_pre_vote(from, term, last, fx);
        }
        if self.config.lease && self.leader_heard && matches!(body, Body::RequestVote { transfer: false, .. })
        {
            // Ignore the request, including its term, while a leader may hold a lease that depends on this
            // server (section 4.2.3).
            return;
        }
        if term > self.term {
            self.become_follower(term, fx);
        }
        if let Body::PreVoteResponse { asked, granted } = body {
            return self.handle_pre_vote_response(from, asked, granted, fx);
        }
        if term < self.term && !self.ignores_term(&body) {
            return self.reject_stale_term(from, &body, fx);
        }
        match body {
            Body::PreVote { .. } | Body::PreVoteResponse { .. } => {}
            Body::RequestVote { last, .. } => self.handle_vote_request(from, last, fx),
            Body::RequestVoteResponse { granted } => self.handle_vote_response(from, granted, fx),
            Body::AppendEntries { previous, entries, commit } => {
                if self.accept_leader(from, fx) {
                    self.handle_append_entries(from, previous, entries, commit, fx);
                }
            }
            Body::Heartbeat { commit, round } => {
                if self.accept_leader(from, fx) {
                    self.advance_commit_to(commit);
                    fx.send(from, self.term, Body::HeartbeatResponse { round });
                }
            }
            Body::InstallSnapshot { last, membership, total, offset, data } => {
                if self.accept_leader(from, fx) {
                    self.handle_snapshot_chunk(from, Incoming { last, membership, total, data }, offset, fx);
                }
            }
            Body::TimeoutNow => self.handle_timeout_now(fx),
            Body::Appended { matched } => self.handle_append_response(from, matched, fx),
            Body::AppendRejected { previous, conflict, hint } => {
                self.handle_append_rejection(from, previous, conflict, hint, fx);
            }
            Body::HeartbeatResponse { round } => self.handle_heartbeat_response(from, round, fx),
            Body::SnapshotReceived { index, offset } => {
                self.handle_snapshot_response(from, index, offset, fx)
            }
        }
    }

    /// The log up to `index` is on this server's disk.
    pub fn log_persisted(&mut self, index: Index, fx: &mut Effects) {
        self.durable = self.durable.max(index.min(self.log.last_index()));
        self.advance_commit(fx);
    }

    /// Accepts `from` as the leader of this term. Returns false if this server is the leader, which is
    /// impossible without a bug.
    fn accept_leader(&mut self, from: Peer, fx: &mut Effects) -> bool {
        match self.role {
            // Election Safety excludes two leaders in a term. If a bug causes them, they ignore each other.
            Role::Leader(_) => return false,
            Role::Follower => {}
            _ => self.become_follower(self.term, fx),
        }
        self.leader = Some(from);
        self.leader_heard = true;
        fx.leader_heard = true;
        true
    }

    /// Whether a bug makes the server accept this message from an earlier term.
    fn ignores_term(&self, body: &Body) -> bool {
        let bugs = self.config.bugs;
        match body {
            Body::AppendEntries { .. } => bugs.has(Bug::AppendIgnoresTerm),
            Body::RequestVoteResponse { .. } => bugs.has(Bug::StaleVoteResponse),
            _ => false,
        }
    }

    /// Answers a request from an earlier term with the current term. Only the term matters to the sender, so
    /// one kind of answer is enough for everything except votes.
    fn reject_stale_term(&mut self, from: Peer, body: &Body, fx: &mut Effects) {
        match body {
            Body::RequestVote { .. } => {
                fx.send(from, self.term, Body::RequestVoteResponse { granted: false });
            }
            Body::AppendEntries { .. } | Body::Heartbeat { .. } | Body::InstallSnapshot { .. } => {
                fx.send(from, self.term, Body::HeartbeatResponse { round: 0 });
            }
            _ => {}
        }
    }

    fn append_entry(&mut self, entry: Entry, fx: &mut Effects) {
        let index = self.log.last_index().next();
        fx.membership |= self.memberships.record(index, &entry);
        self.log.push(entry);
        fx.written = Some(fx.written.map_or(index, |first| first.min(index)));
    }

    fn last(&self) -> EntryId {
        self.log.last()
    }
}

#[cfg(test)]
mod tests;
