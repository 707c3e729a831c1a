//! Phase 2: the followers take over the leader's history.

use super::{Changes, Epoch, Flaw, Message, Record, Role, Zab, Zxid};
use crate::consensus::{Node, State};
use crate::protocol::Peer;
use elenchus_core::trace::{Line, Role as TraceRole, name};
use std::ops::Bound::{Excluded, Unbounded};

impl Zab {
    /// A quorum has accepted the epoch: the leader's history is the initial one of the epoch.
    pub(super) fn begin_synchronization(&mut self, epoch: Epoch, node: &mut Node<Self>) {
        self.current = epoch;
        self.has_progress(node);
        node.store(Record::Current(epoch));
        let Role::Leading(leader) = &mut self.role else { return };
        leader.discovered = leader.accepted_by.keys().copied().collect();
        leader.discovered.clone().into_iter().for_each(|to| self.send_history(to, node));
    }

    /// Sends a follower what its history lacks. Its own is the same up to the last transaction that both have,
    /// since all histories of an epoch begin with the same transactions.
    pub(super) fn send_history(&mut self, to: Peer, node: &mut Node<Self>) {
        let last = self.last();
        let Role::Leading(leader) = &self.role else { return };
        let Some((epoch, (boot, history))) = leader.epoch.zip(leader.accepted_by.get(&to).copied()) else {
            return;
        };
        if to == node.me() {
            return node.send_when_stored(to, Message::AckLeader { epoch, last });
        }
        let is_dropped = history.last < self.base;
        let after = match is_dropped {
            true => self.delivered,
            false => {
                self.transactions.range(..=history.last).next_back().map_or(self.base, |(zxid, _)| *zxid)
            }
        };
        let base = is_dropped.then(|| (self.delivered, node.state()));
        let rest = self.transactions.range((Excluded(after), Unbounded));
        let transactions = rest.map(|(zxid, changes)| (*zxid, changes.clone())).collect();
        node.send(to, Message::NewLeader { epoch, boot, base, after, transactions });
    }

    /// Takes over the leader's history. Within an epoch it only grows: what this node has acknowledged must stay.
    pub(super) fn synchronize(
        &mut self,
        base: Option<(Zxid, State)>,
        after: Zxid,
        transactions: Vec<(Zxid, Changes)>,
        node: &mut Node<Self>,
    ) {
        let is_new = self.current < self.accepted;
        match base {
            Some((zxid, state)) if is_new || zxid > self.last() => {
                if !node.install(&state) {
                    return;
                }
                self.transactions.clear();
                (self.base, self.delivered) = (zxid, zxid);
            }
            _ if is_new && after < self.last() => {
                drop(self.transactions.split_off(&after.next()));
                node.store(Record::Truncated(after));
            }
            _ => {}
        }
        if after > self.last() {
            return; // An earlier message is missing.
        }
        for (zxid, changes) in transactions {
            if zxid <= self.last() {
                continue;
            }
            match self.has(Flaw::AckUnstoredHistory) {
                true => drop(self.transactions.insert(zxid, changes)),
                false => self.add(zxid, changes, node),
            }
        }
        if is_new {
            self.current = self.accepted;
            self.has_progress(node);
            node.store(Record::Current(self.current));
            node.trace_when_stored(Line { term: Some(self.current), ..node.line(name::ACCEPT) });
        }
        if let Role::Following { leader, .. } = self.role {
            let message = Message::AckLeader { epoch: self.current, last: self.last() };
            node.send_when_stored(leader, message);
        }
    }

    /// A follower has the leader's history. Once a quorum has it, it is committed, and the leader is established.
    pub(super) fn synchronized(&mut self, from: Peer, epoch: Epoch, last: Zxid, node: &mut Node<Self>) {
        let Role::Leading(leader) = &mut self.role else { return };
        if leader.epoch != Some(epoch) {
            return;
        }
        leader.stored.insert(from, last);
        if leader.is_established {
            self.acknowledged(from, epoch, last, node);
            return self.send_up_to_date(from, node);
        }
        if leader.stored.len() < node.majority() {
            return;
        }
        leader.is_established = true;
        let followers: Vec<Peer> = leader.stored.keys().copied().collect();
        let quorum = node.quorum(leader.discovered.iter().copied());
        let line = self.line(name::BECOME_LEADER, TraceRole::Leader, node);
        node.trace(Line { term: Some(epoch), quorum, ..line });
        self.deliver(self.last(), node);
        followers.into_iter().for_each(|to| self.send_up_to_date(to, node));
        self.ping(node);
    }

    fn send_up_to_date(&self, to: Peer, node: &mut Node<Self>) {
        let Role::Leading(leader) = &self.role else { return };
        if let Some((epoch, (boot, _))) = leader.epoch.zip(leader.accepted_by.get(&to).copied())
            && to != node.me()
        {
            node.send(to, Message::UpToDate { epoch, boot, committed: self.delivered });
        }
    }

    /// The leader is established. The node serves clients once it has delivered what was committed before it
    /// joined, so that no client sees an older state than before.
    pub(super) fn up_to_date(&mut self, committed: Zxid, node: &mut Node<Self>) {
        self.deliver(committed, node);
        if self.delivered >= committed
            && let Role::Following { is_synchronized, .. } = &mut self.role
        {
            *is_synchronized = true;
        }
    }
}
