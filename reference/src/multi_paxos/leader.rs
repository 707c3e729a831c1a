//! The leader: phase 1 for all slots at once, then phase 2 for each of them.

use super::{Accepted, Flaw, Message, MultiPaxos, Role, Slot, Value};
use crate::ballot::Ballot;
use crate::consensus::{Command, Node, hash};
use crate::protocol::{Peer, Tick};
use elenchus_core::trace::{EntryMark, Line, Role as TraceRole, name};
use std::collections::{BTreeMap, BTreeSet};

/// The most slots with values that are not chosen yet, besides those of earlier ballots. While they are
/// decided, the leader collects commands for the next.
const OPEN_MAX: usize = 4;
/// The most slots whose requests are repeated at a heartbeat. A new leader may have hundreds open, and repeating all of
/// them would swamp the slow acceptors that it waits for.
const REPEATED_MAX: usize = 32;

/// The promises of a candidate.
#[derive(Debug)]
pub(super) struct Preparation {
    pub ballot: Ballot,
    promises: BTreeMap<Peer, Promise>,
}

#[derive(Debug)]
struct Promise {
    /// The acceptor has dropped the values of earlier slots, which are chosen.
    kept: Slot,
    accepted: BTreeMap<Slot, Accepted>,
}

impl Preparation {
    pub fn new(ballot: Ballot) -> Preparation {
        Preparation { ballot, promises: BTreeMap::new() }
    }
}

/// What a leader knows beyond its acceptor.
#[derive(Debug)]
pub(super) struct Leader {
    pub ballot: Ballot,
    /// Commands that are in no slot yet.
    pub waiting: Vec<Command>,
    /// The slots that are not executed.
    open: BTreeMap<Slot, Proposal>,
    /// The first slot that was never used.
    free: Slot,
}

#[derive(Debug)]
struct Proposal {
    value: Value,
    accepted_by: BTreeSet<Peer>,
    sent_at: Tick,
}

impl MultiPaxos {
    /// An acceptor has promised this node's ballot.
    pub(super) fn promised(
        &mut self,
        from: Peer,
        ballot: Ballot,
        kept: Slot,
        accepted: Vec<(Slot, Accepted)>,
        node: &mut Node<Self>,
    ) {
        if let Role::Candidate(preparation) = &mut self.role
            && preparation.ballot == ballot
        {
            let promise = Promise { kept, accepted: accepted.into_iter().collect() };
            preparation.promises.insert(from, promise);
            self.try_to_lead(node);
        }
    }

    /// Begins to lead, if a quorum has promised, and if this node has executed what an acceptor has dropped.
    pub(super) fn try_to_lead(&mut self, node: &mut Node<Self>) {
        let Role::Candidate(Preparation { ballot, promises }) = &self.role else { return };
        let has_all = promises.values().all(|promise| promise.kept <= self.next);
        if promises.len() < usize::from(self.quorums.promises) || !has_all {
            return;
        }
        let (ballot, quorum) = (*ballot, node.quorum(promises.keys().copied()));
        let last = promises.values().filter_map(|promise| promise.accepted.keys().next_back()).max();
        let last = last.copied().unwrap_or(0);
        let proposals: Vec<(Slot, Value)> = (self.next..=last)
            .filter_map(|slot| {
                let reports = || promises.values().filter_map(|promise| promise.accepted.get(&slot));
                let highest = reports().max_by_key(|accepted| accepted.ballot);
                if self.has(Flaw::LeaveGaps) && highest.is_none() {
                    return None;
                }
                let value = highest.map(|accepted| accepted.value.clone()).unwrap_or_default();
                let entries = reports().map(|accepted| EntryMark {
                    term: accepted.ballot.0,
                    digest: Some(hash(&accepted.value)),
                });
                node.trace(Line {
                    term: Some(ballot.0),
                    index: Some(slot),
                    digest: Some(hash(&value)),
                    first: Some(slot),
                    entries: entries.collect(),
                    ..node.line(name::PROPOSE)
                });
                Some((slot, value))
            })
            .collect();
        let free = self.next.max(last + 1);
        let leader = Leader { ballot, waiting: Vec::new(), open: BTreeMap::new(), free };
        self.role = Role::Leader(leader);
        let line =
            Line { term: Some(ballot.0), quorum, ..self.line(name::BECOME_LEADER, TraceRole::Leader, node) };
        node.trace(line);
        proposals.into_iter().for_each(|(slot, value)| self.ask(slot, value, node));
        self.remind(node);
    }

    /// Proposes the waiting commands in the next slot, unless too many are open.
    pub(super) fn propose(&mut self, node: &mut Node<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        if leader.waiting.is_empty() || leader.open.len() >= OPEN_MAX {
            return;
        }
        let (slot, value) = (leader.free.max(self.next), std::mem::take(&mut leader.waiting));
        leader.free = slot + 1;
        self.ask(slot, value, node);
    }

    /// Phase 2a.
    fn ask(&mut self, slot: Slot, value: Value, node: &mut Node<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let (ballot, sent_at) = (leader.ballot, node.now());
        let proposal = Proposal { value: value.clone(), accepted_by: BTreeSet::new(), sent_at };
        leader.open.insert(slot, proposal);
        node.broadcast(&Message::Accept { ballot, slot, value });
    }

    /// An acceptor has accepted a value of this node.
    pub(super) fn accepted(&mut self, from: Peer, ballot: Ballot, slot: Slot, node: &mut Node<Self>) {
        let quorum = usize::from(self.quorums.accepts);
        let Role::Leader(leader) = &mut self.role else { return };
        if leader.ballot != ballot {
            return;
        }
        let Some(proposal) = leader.open.get_mut(&slot) else { return };
        proposal.accepted_by.insert(from);
        let before = self.next;
        // With `Flaw::LeaderLearnsValues`, the first slots may be executed already.
        leader.open = leader.open.split_off(&before);
        while let Role::Leader(leader) = &mut self.role
            && let Some((slot, first)) = leader.open.first_key_value()
            && *slot == self.next
            && first.accepted_by.len() >= quorum
            && let Some((_, Proposal { value, accepted_by, .. })) = leader.open.pop_first()
        {
            let line =
                Line { term: Some(ballot.0), quorum: node.quorum(accepted_by), ..node.line(name::CHOOSE) };
            self.execute(value, line, node);
        }
        if self.next > before {
            // The other nodes execute the values when they hear that they are chosen, and answer their clients.
            self.tell(ballot, node);
            self.propose(node);
        }
    }

    fn tell(&self, ballot: Ballot, node: &mut Node<Self>) {
        node.send_to_others(&Message::Chosen { ballot, next: self.next });
    }

    /// Shows that the leader is alive, and repeats requests that are not answered.
    pub(super) fn remind(&mut self, node: &mut Node<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let (ballot, now, pause) = (leader.ballot, node.now(), node.heartbeat());
        for (slot, proposal) in leader.open.iter_mut().take(REPEATED_MAX) {
            if Tick(proposal.sent_at.0.saturating_add(pause.as_nanos() as u64)) > now {
                continue;
            }
            proposal.sent_at = now;
            for to in node.peers().filter(|peer| !proposal.accepted_by.contains(peer)) {
                node.send(to, Message::Accept { ballot, slot: *slot, value: proposal.value.clone() });
            }
        }
        self.tell(ballot, node);
        let next = node.after(pause);
        node.wake_at(next);
    }
}
