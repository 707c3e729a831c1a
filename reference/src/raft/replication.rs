//! Replication: copying entries from the leader's log to the others, and committing them.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::bug::Bug;
use crate::protocol::Peer;
use crate::raft::entry::{Entry, EntryId, Index, Term};
use crate::raft::message::Body;
use crate::raft::snapshot::Outgoing;
use crate::raft::{Effects, Raft, Role};

/// The number of heartbeats without an answer after which messages count as lost.
const UNANSWERED_HEARTBEATS_MAX: u8 = 2;

/// The leader's view of a follower.
///
/// Invariant: `matched < next`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Follower {
    /// The follower's log equals the leader's up to this index, durably.
    pub matched: Index,
    /// The first entry of the next AppendEntries.
    pub next: Index,
    pub mode: Mode,
    /// For each unanswered AppendEntries, the index of its last entry.
    pub in_flight: VecDeque<Index>,
    /// The number of heartbeats since the follower's last answer, while an answer is expected.
    pub unanswered_heartbeats: u8,
    /// The latest round that the follower confirmed (section 6.4).
    pub round: u64,
    /// Whether the follower has answered since the leader last checked its quorum (section 6.2).
    pub active: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Mode {
    /// The last common entry is unknown: one AppendEntries at a time.
    Probe,
    /// The last common entry is known: entries are sent before earlier ones are acknowledged.
    Replicate,
    /// It needs entries that the leader no longer has.
    Snapshot(Outgoing),
}

impl Follower {
    pub fn new(next: Index) -> Follower {
        Follower {
            matched: Index(0),
            next,
            mode: Mode::Probe,
            in_flight: VecDeque::new(),
            unanswered_heartbeats: 0,
            round: 0,
            active: true,
        }
    }

    /// Starts again after the entries that are known to match.
    fn probe(&mut self, next: Index) {
        self.mode = Mode::Probe;
        self.next = next.max(self.matched.next());
        self.in_flight.clear();
        self.unanswered_heartbeats = 0;
    }
}

impl Raft {
    /// Appends an entry to the leader's log and sends it. Returns its index, or `None` if this server is not
    /// the leader or is transferring the leadership.
    pub fn propose(&mut self, data: Arc<[u8]>, fx: &mut Effects) -> Option<Index> {
        if !self.is_leader() || self.transferring().is_some() {
            return None;
        }
        self.append_entry(Entry { term: self.term, data }, fx);
        self.replicate_all(fx);
        Some(self.log.last_index())
    }

    /// A heartbeat is due. Messages that stayed unanswered for too long are sent again.
    pub(crate) fn heartbeat_timeout(&mut self, fx: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else { return };
        let mut silent = Vec::new();
        for (peer, follower) in &mut leader.followers {
            let awaits_answer = !follower.in_flight.is_empty() || matches!(follower.mode, Mode::Snapshot(_));
            follower.unanswered_heartbeats =
                if awaits_answer { follower.unanswered_heartbeats + 1 } else { 0 };
            if follower.unanswered_heartbeats >= UNANSWERED_HEARTBEATS_MAX {
                silent.push(*peer);
            }
        }
        self.broadcast_heartbeat(fx);
        for peer in silent {
            self.resend(peer, fx);
        }
        self.step_down_if_removed(fx);
    }

    fn resend(&mut self, to: Peer, fx: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(follower) = leader.followers.get_mut(&to) else { return };
        if let Mode::Snapshot(outgoing) = &follower.mode {
            follower.unanswered_heartbeats = 0;
            fx.send(to, self.term, outgoing.chunk(self.config.chunk_bytes));
        } else {
            follower.probe(follower.matched.next());
            self.replicate(to, fx);
        }
    }

    pub(super) fn replicate_all(&mut self, fx: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        for peer in leader.followers.keys().copied().collect::<Vec<_>>() {
            self.replicate(peer, fx);
        }
    }

    /// Sends missing entries to a follower, within the limit of unanswered messages.
    pub(super) fn replicate(&mut self, to: Peer, fx: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(follower) = leader.followers.get_mut(&to) else { return };
        loop {
            let ready = match follower.mode {
                Mode::Probe => follower.in_flight.is_empty(),
                Mode::Replicate => {
                    follower.in_flight.len() < self.config.appends_in_flight_max
                        && follower.next <= self.log.last_index()
                }
                Mode::Snapshot(_) => false,
            };
            if !ready {
                return;
            }
            let index = follower.next.previous();
            let Some(term) = self.log.term_at(index) else {
                return self.send_snapshot(to, fx);
            };
            let entries = self.log.batch(follower.next, self.config.append_bytes_max);
            let end = Index(index.0 + entries.len() as u64);
            follower.in_flight.push_back(end);
            if follower.mode == Mode::Replicate {
                follower.next = end.next();
            }
            let previous = EntryId { term, index };
            fx.send(to, self.term, Body::AppendEntries { previous, entries, commit: self.commit });
        }
    }

    /// Handles AppendEntries as a follower (section 3.5).
    pub(super) fn handle_append_entries(
        &mut self,
        from: Peer,
        previous: EntryId,
        entries: Vec<Entry>,
        commit: Index,
        fx: &mut Effects,
    ) {
        let matched = Index(previous.index.0 + entries.len() as u64);
        let base = self.log.base().index;
        // Entries up to the base are committed, so the leader's log contains them too.
        let covered = base.0.saturating_sub(previous.index.0);
        let found = self.log.term_at(previous.index);
        let matches = match found {
            Some(term) => term == previous.term || self.config.bugs.has(Bug::AppendSkipsPrevCheck),
            None => false,
        };
        if covered == 0 && !matches {
            let conflict = found;
            let hint = match conflict {
                Some(_) => self.log.first_of_term_at(previous.index),
                None => self.log.last_index().next(),
            };
            let body = Body::AppendRejected { previous: previous.index, conflict, hint };
            return fx.send(from, self.term, body);
        }
        if self.config.bugs.has(Bug::AppendTruncatesMatching) {
            let snapshot = self.snapshot.as_ref().map_or(base, |snapshot| snapshot.last.index);
            self.truncate_log(previous.index.max(snapshot).next(), fx);
        }
        let mut index = previous.index;
        for entry in entries {
            index = index.next();
            if index > base && !self.store_entry(index, entry, fx) {
                return;
            }
        }
        self.advance_commit_to(commit.min(matched));
        fx.send(from, self.term, Body::Appended { matched: matched.max(base) });
    }

    /// Stores the leader's entry at `index`, unless it is there already. Returns false if that would replace
    /// a committed entry.
    fn store_entry(&mut self, index: Index, entry: Entry, fx: &mut Effects) -> bool {
        match self.log.term_at(index) {
            Some(term) if term == entry.term => return true,
            Some(term) => {
                if index <= self.commit {
                    fx.contradiction = Some(format!(
                        "entry {index} of term {term} is committed here, but the leader of term {} has \
                         one of term {} in its place: this node or another has lost acknowledged data",
                        self.term, entry.term
                    ));
                    return false;
                }
                self.truncate_log(index, fx);
            }
            None => {}
        }
        self.append_entry(entry, fx);
        true
    }

    /// Removes the log from `index` on.
    fn truncate_log(&mut self, index: Index, fx: &mut Effects) {
        self.log.truncate(index);
        fx.membership |= self.memberships.truncate(index);
        self.durable = self.durable.min(index.previous());
        fx.truncated = Some(fx.truncated.map_or(index, |first| first.min(index)));
    }

    /// Advances a follower's commit index, at most to the end of its log.
    pub(super) fn advance_commit_to(&mut self, commit: Index) {
        self.commit = self.commit.max(commit.min(self.log.last_index()));
    }

    pub(super) fn handle_append_response(&mut self, from: Peer, matched: Index, fx: &mut Effects) {
        let last = self.log.last_index();
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(follower) = leader.followers.get_mut(&from) else { return };
        follower.active = true;
        if matched > last || matched < follower.matched {
            return;
        }
        follower.unanswered_heartbeats = 0;
        let has_bug = self.config.bugs.has(Bug::MatchFromNext);
        let matched = if has_bug { matched.max(follower.next.previous()) } else { matched };
        follower.matched = matched;
        let catching_up = matches!(&follower.mode, Mode::Snapshot(outgoing) if matched < outgoing.last());
        if !catching_up {
            if follower.mode == Mode::Replicate {
                while follower.in_flight.front().is_some_and(|end| *end <= matched) {
                    follower.in_flight.pop_front();
                }
                follower.next = follower.next.max(matched.next());
            } else {
                follower.probe(matched.next());
                follower.mode = Mode::Replicate;
            }
        }
        self.advance_commit(fx);
        self.advance_transfer(fx);
        self.replicate(from, fx);
    }

    /// The follower's log differs from the leader's before `previous`. The next attempt skips all conflicting
    /// entries of a term at once (end of section 3.5).
    pub(super) fn handle_append_rejection(
        &mut self,
        from: Peer,
        previous: Index,
        conflict: Option<Term>,
        hint: Index,
        fx: &mut Effects,
    ) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(follower) = leader.followers.get_mut(&from) else { return };
        follower.active = true;
        let current = match follower.mode {
            Mode::Probe => previous == follower.next.previous(),
            Mode::Replicate => previous > follower.matched,
            Mode::Snapshot(_) => false,
        };
        if !current {
            return;
        }
        let shared = conflict.and_then(|term| self.log.last_of_term(term)).filter(|index| *index < previous);
        let next = shared.map_or(hint, Index::next).min(previous);
        follower.probe(next);
        self.replicate(from, fx);
    }

    /// Commits the entries that a majority has, if the last one is of this term (section 3.6.2, figure 3.7:
    /// an earlier entry may still be overwritten, however many servers have it).
    pub(super) fn advance_commit(&mut self, fx: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        let bugs = self.config.bugs;
        let own = if bugs.has(Bug::AckBeforeSync) { self.log.last_index() } else { self.durable };
        let match_index = |peer: Peer| match leader.followers.get(&peer) {
            Some(follower) => follower.matched,
            None if peer == self.config.me => own,
            None => Index(0),
        };
        let (_, membership) = self.membership();
        let has_minority_bug = bugs.has(Bug::CommitMinority);
        let quorum_index = if has_minority_bug {
            membership.half_value(match_index)
        } else {
            membership.quorum_value(match_index)
        };
        let own_term = self.log.term_at(quorum_index) == Some(self.term) || bugs.has(Bug::CommitOldTerm);
        if quorum_index > self.commit && own_term {
            self.commit = quorum_index;
            self.advance_change(fx);
            self.start_round(fx);
        }
    }
}
