//! Reads that do not write to the log: ReadIndex (section 6.4).
//!
//! A leader answers a read from its state only after it has (1) committed an entry of its term, so that it
//! knows the commit index, (2) recorded that index, (3) received answers to heartbeats, sent after the read
//! arrived, from a majority, which proves that there was no later leader, and (4) applied the log up to that
//! index. A round of (3) serves several reads: those that arrive during a round wait for the next one.
//!
//! With leases (section 6.4.1) each heartbeat begins a round, and the caller measures by its own clock how
//! long a confirmed round stays valid in place of (3): no other leader can be elected as long as the servers
//! that answered do not vote.

use crate::bug::Bug;
use crate::protocol::Peer;
use crate::raft::entry::Index;
use crate::raft::message::Body;
use crate::raft::{Effects, Raft, ReadId, Role};

/// The reads of a leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct PendingReads {
    /// The latest round.
    pub round: u64,
    /// The latest round that a majority has confirmed.
    pub confirmed: u64,
    /// Reads that wait for a round, the number of that round, and the commit index when it began.
    pub in_round: Vec<ReadId>,
    pub awaited_round: u64,
    pub index: Index,
    /// Reads that wait for the round after it.
    pub queued: Vec<ReadId>,
}

impl Raft {
    /// Begins a read; returns false if this server is not the leader. The read is returned in
    /// [`Effects::reads`], unless the leader steps down before.
    pub fn read(&mut self, read: ReadId, fx: &mut Effects) -> bool {
        let Role::Leader(leader) = &mut self.role else { return false };
        if self.config.bugs.has(Bug::StaleRead) && self.commit >= leader.first {
            fx.reads.push((read, self.commit));
            return true;
        }
        leader.reads.queued.push(read);
        self.start_round(fx);
        true
    }

    /// Like [`Raft::read`], but while a lease is valid: no round is needed.
    pub(crate) fn read_by_lease(&mut self, read: ReadId, fx: &mut Effects) -> bool {
        match &self.role {
            Role::Leader(leader) if leader.trusts_lease && self.commit >= leader.first => {
                fx.reads.push((read, self.commit));
                true
            }
            _ => self.read(read, fx),
        }
    }

    /// Begins a round for the waiting reads, if none is in progress and the leader knows the commit index.
    pub(super) fn start_round(&mut self, fx: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else { return };
        let knows_commit = self.commit >= leader.first || self.config.bugs.has(Bug::ReadIndexBeforeOwnCommit);
        let reads = &mut leader.reads;
        if !knows_commit || !reads.in_round.is_empty() || reads.queued.is_empty() {
            return;
        }
        reads.round += 1;
        reads.awaited_round = reads.round;
        reads.index = self.commit;
        reads.in_round = std::mem::take(&mut reads.queued);
        self.send_heartbeats(fx);
        self.update_confirmed_round(fx);
    }

    /// Sends the periodic heartbeats.
    pub(super) fn broadcast_heartbeat(&mut self, fx: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else { return };
        leader.reads.round += u64::from(self.config.lease);
        self.send_heartbeats(fx);
        // A change of the membership may have reduced the majority.
        self.update_confirmed_round(fx);
    }

    pub(super) fn send_heartbeats(&mut self, fx: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        fx.round = Some(leader.reads.round);
        for (peer, follower) in &leader.followers {
            let limited = !self.config.bugs.has(Bug::HeartbeatCommitsUnmatched);
            let commit = if limited { self.commit.min(follower.matched) } else { self.commit };
            fx.send(*peer, self.term, Body::Heartbeat { commit, round: leader.reads.round });
        }
    }

    pub(super) fn handle_heartbeat_response(&mut self, from: Peer, round: u64, fx: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(follower) = leader.followers.get_mut(&from) else { return };
        follower.active = true;
        follower.round = follower.round.max(round.min(leader.reads.round));
        self.update_confirmed_round(fx);
    }

    /// Determines the latest round that a majority has answered, and returns the reads that waited for it.
    fn update_confirmed_round(&mut self, fx: &mut Effects) {
        let (me, (_, membership)) = (self.config.me, self.memberships.current());
        let Role::Leader(leader) = &mut self.role else { return };
        let latest_round = |peer: Peer| match leader.followers.get(&peer) {
            Some(follower) => follower.round,
            None if peer == me => leader.reads.round,
            None => 0,
        };
        let confirmed = membership.quorum_value(latest_round);
        let reads = &mut leader.reads;
        if confirmed > reads.confirmed {
            reads.confirmed = confirmed;
            fx.confirmed = Some(confirmed);
        }
        if reads.in_round.is_empty() || reads.confirmed < reads.awaited_round {
            return;
        }
        let index = reads.index;
        fx.reads.extend(std::mem::take(&mut reads.in_round).into_iter().map(|read| (read, index)));
        self.start_round(fx);
    }
}
