//! The acceptor: what it has promised and accepted, and its answers in both phases.

use super::{Message, MultiPaxos, Record, Role, Slot, Value};
use crate::ballot::Ballot;
use crate::consensus::{Node, hash};
use crate::protocol::Peer;
use elenchus_core::trace::{Line, name};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A value that an acceptor has accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accepted {
    /// The ballot.
    pub ballot: Ballot,
    /// The value.
    pub value: Value,
}

/// What must survive a crash.
#[derive(Clone, Debug, Default)]
pub(super) struct Acceptor {
    /// The highest ballot that it has seen. It answers no lower one.
    pub promised: Ballot,
    /// The values that it has accepted.
    pub accepted: BTreeMap<Slot, Accepted>,
    /// The values of the slots before this one are chosen, and dropped.
    pub kept: Slot,
}

impl Acceptor {
    /// Drops the values of chosen slots, which a snapshot covers.
    pub fn drop_before(&mut self, next: Slot) {
        self.accepted = self.accepted.split_off(&next);
        self.kept = next;
    }
}

impl MultiPaxos {
    /// Phase 1b: promises a ballot and says what it has accepted, or refuses.
    pub(super) fn prepare(&mut self, from: Peer, ballot: Ballot, first: Slot, node: &mut Node<Self>) {
        if ballot < self.acceptor.promised {
            return node.send(from, Message::Refused { promised: self.acceptor.promised });
        }
        self.promise(ballot, node);
        self.outdone(ballot, node);
        if from != node.me() {
            // Only now, so that two candidates do not disturb each other for ever.
            self.wait_for_leader(node);
        }
        let kept = self.acceptor.kept;
        let accepted =
            self.acceptor.accepted.range(first..).map(|(slot, accepted)| (*slot, accepted.clone())).collect();
        node.trace_when_stored(Line { term: Some(ballot.0), ..node.line(name::PROMISE) });
        node.send_when_stored(from, Message::Promise { ballot, kept, accepted });
        // The candidate cannot lead before it has the values that were dropped here.
        if first < kept {
            self.help(from, first, node);
        }
    }

    /// Phase 2b: accepts a value, unless it has promised a higher ballot.
    pub(super) fn accept(
        &mut self,
        from: Peer,
        ballot: Ballot,
        slot: Slot,
        value: Value,
        node: &mut Node<Self>,
    ) {
        if ballot < self.acceptor.promised {
            return node.send(from, Message::Refused { promised: self.acceptor.promised });
        }
        self.heard(from, ballot, node);
        // A slot that was executed here is chosen: it can only get the same value again.
        if slot >= self.next {
            let digest = Some(hash(&value));
            let line = Line { term: Some(ballot.0), index: Some(slot), digest, ..node.line(name::ACCEPT) };
            let accepted = Accepted { ballot, value };
            node.store(Record::Accepted(slot, accepted.clone()));
            node.trace_when_stored(line);
            self.acceptor.accepted.insert(slot, accepted);
        }
        node.send_when_stored(from, Message::Accepted { ballot, slot });
    }

    /// The leader of a ballot is alive.
    pub(super) fn heard(&mut self, from: Peer, ballot: Ballot, node: &mut Node<Self>) {
        self.promise(ballot, node);
        if from != node.me() {
            self.outdone(ballot, node);
            if let Role::Follower { leader } = &mut self.role {
                *leader = Some(from);
                self.wait_for_leader(node);
            }
        }
    }

    pub(super) fn promise(&mut self, ballot: Ballot, node: &mut Node<Self>) {
        if ballot > self.acceptor.promised {
            self.acceptor.promised = ballot;
            node.store(Record::Promised(ballot));
            if let Role::Follower { leader } = &mut self.role {
                *leader = None;
            }
        }
    }
}
