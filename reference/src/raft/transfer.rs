//! Leadership transfer (section 3.10): a leader appoints its successor.
//!
//! The leader accepts no new entries, completes the successor's log, and asks it to start an election at
//! once. If the successor has not won after an election timeout, the leader continues its work. The successor
//! may have received the request and may still win, so the leader does not use leases for the rest of its
//! term.

use crate::protocol::Peer;
use crate::raft::membership_change::ChangeError;
use crate::raft::message::Body;
use crate::raft::{Effects, Raft, Role};

/// The number of quorum checks after which a transfer is abandoned: more than an election timeout.
const QUORUM_CHECKS_MAX: u8 = 2;

/// A transfer in progress.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Transfer {
    pub to: Peer,
    /// Whether the successor was asked to start an election.
    pub notified: bool,
    /// The number of quorum checks since the transfer began.
    pub quorum_checks: u8,
}

impl Raft {
    /// Begins to transfer the leadership to `to`.
    pub fn transfer(&mut self, to: Peer, fx: &mut Effects) -> Result<(), ChangeError> {
        let votes = self.membership().1.voters.contains(&to);
        let me = self.config.me;
        let Role::Leader(leader) = &mut self.role else { return Err(ChangeError::NotLeader) };
        if leader.transfer.is_some() {
            return Err(ChangeError::TransferInProgress);
        }
        if !votes {
            return Err(ChangeError::NotVoter(to));
        }
        if to != me {
            leader.transfer = Some(Transfer { to, notified: false, quorum_checks: 0 });
            self.advance_transfer(fx);
        }
        Ok(())
    }

    /// The successor of a transfer in progress, and whether it was asked to start an election.
    pub(crate) fn transferring(&self) -> Option<(Peer, bool)> {
        let Role::Leader(leader) = &self.role else { return None };
        leader.transfer.as_ref().map(|transfer| (transfer.to, transfer.notified))
    }

    /// Asks the successor to start an election, once its log is complete.
    pub(super) fn advance_transfer(&mut self, fx: &mut Effects) {
        let last = self.log.last_index();
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(transfer) = &mut leader.transfer else { return };
        let complete = leader.followers.get(&transfer.to).is_some_and(|follower| follower.matched == last);
        if complete && !transfer.notified {
            transfer.notified = true;
            leader.trusts_lease = false;
            fx.send(transfer.to, self.term, Body::TimeoutNow);
        }
    }

    /// Called at each quorum check: abandons a transfer that takes too long.
    pub(super) fn expire_transfer(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        if let Some(transfer) = &mut leader.transfer {
            transfer.quorum_checks += 1;
        }
        leader.transfer.take_if(|transfer| transfer.quorum_checks >= QUORUM_CHECKS_MAX);
    }

    /// Asks the voter with the longest log to start an election.
    pub(super) fn transfer_to_best_voter(&mut self, fx: &mut Effects) {
        let voters = self.membership().1.voters.clone();
        let Role::Leader(leader) = &mut self.role else { return };
        let voting = leader.followers.iter().filter(|(peer, _)| voters.contains(peer));
        if let Some((best, _)) = voting.max_by_key(|(_, follower)| follower.matched) {
            fx.send(*best, self.term, Body::TimeoutNow);
        }
    }

    /// The leader of this term asks this server to start an election.
    pub(super) fn handle_timeout_now(&mut self, fx: &mut Effects) {
        if !self.is_leader() && self.can_campaign() {
            fx.reset_election_timer = true;
            self.leader = None;
            self.campaign(true, fx);
        }
    }
}
