//! Elections: votes, pre-votes, and stepping down without a quorum.

use elenchus_core::sorting::CollectMap;
use std::collections::{BTreeMap, BTreeSet};

use crate::bug::Bug;
use crate::protocol::Peer;
use crate::raft::entry::{Entry, EntryId, Term};
use crate::raft::message::Body;
use crate::raft::read::PendingReads;
use crate::raft::replication::Follower;
use crate::raft::{Effects, Leader, Raft, Role};

impl Raft {
    /// No leader was heard for a randomized election timeout (section 3.4).
    pub fn election_timeout(&mut self, fx: &mut Effects) {
        if self.is_leader() {
            return;
        }
        self.leader = None;
        self.leader_heard = false;
        fx.reset_election_timer = true;
        if !self.can_campaign() {
            return;
        }
        if self.config.pre_vote { self.start_pre_vote(fx) } else { self.campaign(false, fx) }
    }

    /// No leader was heard for the minimum election timeout: the server may vote again (section 4.2.3).
    pub(crate) fn lease_timeout(&mut self) {
        self.leader_heard = false;
    }

    /// An election timeout has passed since the leader last checked whether a majority answers. If not, it
    /// steps down, so that its clients learn of it (section 6.2).
    pub(crate) fn quorum_timeout(&mut self, fx: &mut Effects) {
        self.expire_transfer();
        let Role::Leader(leader) = &mut self.role else { return };
        let mut active = BTreeSet::from([self.config.me]);
        for (peer, follower) in &mut leader.followers {
            if std::mem::take(&mut follower.active) {
                active.insert(*peer);
            }
        }
        if !self.is_quorum(&active) && !self.config.bugs.has(Bug::StaleRead) {
            self.become_follower(self.term, fx);
        }
    }

    /// Becomes a follower in `term`, with an unknown leader.
    pub(super) fn become_follower(&mut self, term: Term, fx: &mut Effects) {
        if term > self.term {
            self.term = term;
            self.vote = None;
            fx.hard_state = true;
        }
        if self.is_leader() {
            // A leader has no running election timer.
            fx.reset_election_timer = true;
        }
        self.role = Role::Follower;
        self.leader = None;
        // A leader's lease that depends on this server may outlast the term.
        self.leader_heard &= self.config.lease;
        self.incoming = None;
        fx.role_changes.push(self.status());
    }

    fn start_pre_vote(&mut self, fx: &mut Effects) {
        self.role = Role::PreCandidate(BTreeSet::from([self.config.me]));
        fx.role_changes.push(self.status());
        if self.is_quorum(&BTreeSet::from([self.config.me])) {
            return self.campaign(false, fx);
        }
        let last = self.last();
        for peer in self.other_voters() {
            fx.send(peer, self.term, Body::PreVote { last });
        }
    }

    /// Starts an election. `transfer`: the leader asked for it.
    pub(super) fn campaign(&mut self, transfer: bool, fx: &mut Effects) {
        self.term = self.term.next();
        self.vote = Some(self.config.me);
        fx.hard_state = true;
        self.role = Role::Candidate(BTreeSet::from([self.config.me]));
        fx.role_changes.push(self.status());
        let last = self.last();
        for peer in self.other_voters() {
            fx.send(peer, self.term, Body::RequestVote { last, transfer });
        }
    }

    /// This server's vote in `term` is durable. If it is a majority alone, the server becomes leader only
    /// now: a leader's messages do not wait for the disk, and after a crash it must not become leader of the
    /// same term again.
    pub fn vote_persisted(&mut self, term: Term, fx: &mut Effects) {
        let Role::Candidate(votes) = &self.role else { return };
        let votes = votes.clone();
        if term == self.term && self.is_quorum(&votes) {
            self.become_leader(fx);
        }
    }

    /// Whether these servers are a majority of the current configuration. Servers without a vote do not
    /// count, including this one (section 4.2.2).
    fn is_quorum(&self, servers: &BTreeSet<Peer>) -> bool {
        self.membership().1.is_quorum(|peer| servers.contains(&peer))
    }

    fn other_voters(&self) -> impl Iterator<Item = Peer> + use<> {
        let me = self.config.me;
        self.membership().1.all_voters().into_iter().filter(move |peer| *peer != me)
    }

    /// `term` is the sender's current term, one less than that of the election it would start.
    pub(super) fn handle_pre_vote(&mut self, from: Peer, term: Term, last: EntryId, fx: &mut Effects) {
        let leader_is_missing = !self.leader_heard && !self.is_leader();
        let granted = leader_is_missing && term >= self.term && self.is_up_to_date(last);
        fx.send(from, self.term, Body::PreVoteResponse { asked: term, granted });
    }

    pub(super) fn handle_pre_vote_response(
        &mut self,
        from: Peer,
        asked: Term,
        granted: bool,
        fx: &mut Effects,
    ) {
        let Role::PreCandidate(votes) = &mut self.role else { return };
        if granted && asked == self.term {
            votes.insert(from);
            let votes = votes.clone();
            if self.is_quorum(&votes) {
                fx.reset_election_timer = true;
                self.campaign(false, fx);
            }
        }
    }

    pub(super) fn handle_vote_request(&mut self, from: Peer, last: EntryId, fx: &mut Effects) {
        let can_vote = self.vote.is_none_or(|vote| vote == from) || self.config.bugs.has(Bug::VoteTwice);
        let granted = can_vote && self.is_up_to_date(last);
        if granted {
            fx.hard_state |= self.vote != Some(from);
            self.vote = Some(from);
            fx.reset_election_timer = true;
        }
        fx.send(from, self.term, Body::RequestVoteResponse { granted });
    }

    /// The election restriction (section 3.6.1): a leader must have every committed entry, so its log, which
    /// ends with `last`, must be at least as up-to-date as those of its voters.
    fn is_up_to_date(&self, last: EntryId) -> bool {
        last >= self.last() || self.config.bugs.has(Bug::VoteIgnoresLog)
    }

    pub(super) fn handle_vote_response(&mut self, from: Peer, granted: bool, fx: &mut Effects) {
        let Role::Candidate(votes) = &mut self.role else { return };
        if granted {
            votes.insert(from);
            let votes = votes.clone();
            if self.is_quorum(&votes) {
                self.become_leader(fx);
            }
        }
    }

    fn become_leader(&mut self, fx: &mut Effects) {
        let first = self.log.last_index().next();
        let others = self.membership().1.members().into_iter().filter(|peer| *peer != self.config.me);
        let followers: BTreeMap<_, _> = others.map(|peer| (peer, Follower::new(first))).collect_map();
        let reads = PendingReads::default();
        self.role = Role::Leader(Leader { followers, first, reads, transfer: None, trusts_lease: true });
        self.leader = Some(self.config.me);
        self.leader_heard = false;
        fx.role_changes.push(self.status());
        // Entries of earlier terms are committed only together with one of this term (section 3.6.2), so the
        // leader begins with a no-op.
        self.append_entry(Entry { term: self.term, data: [].into() }, fx);
        self.replicate_all(fx);
    }
}
