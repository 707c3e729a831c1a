//! Phase 3: the leader proposes transactions, and commits what a quorum has stored.

use super::{Changes, Epoch, Flaw, Message, Role, Zab, Zxid};
use crate::consensus::{Node, hash};
use crate::protocol::Peer;
use elenchus_core::trace::{Line, name};
use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

/// The most transactions that are not committed. While they are, the leader collects commands for the next.
const OPEN_MAX: usize = 4;

impl Zab {
    /// Proposes the waiting commands as a transaction, unless too many are open.
    pub(super) fn propose(&mut self, node: &mut Node<Self>) {
        let after = self.last();
        let open = self.transactions.range((Excluded(self.delivered), Unbounded)).count();
        let Role::Leading(leader) = &mut self.role else { return };
        let Some(epoch) = leader.epoch.filter(|_| leader.is_established) else { return };
        if leader.waiting.is_empty() || open >= OPEN_MAX {
            return;
        }
        let changes = std::mem::take(&mut leader.waiting);
        let followers: Vec<Peer> = leader.accepted_by.keys().copied().collect();
        let counter = if after.epoch == epoch { after.counter + 1 } else { 1 };
        let zxid = Zxid { epoch, counter };
        let (term, index, digest) = (Some(epoch), Some(counter), Some(hash(&changes)));
        // The first transaction of an epoch relies on the quorum that was synchronized.
        let quorum = if counter == 1 { node.quorum(leader.holders(after)) } else { None };
        node.trace(Line { term, index, digest, quorum, ..node.line(name::BROADCAST) });
        let me = node.me();
        for to in followers.into_iter().filter(|to| *to != me) {
            node.send(to, Message::Propose { after, zxid, changes: changes.clone() });
        }
        self.accept(me, zxid, changes, node);
    }

    /// The leader proposes a transaction. One that does not follow the history is missed, which the next ping shows.
    pub(super) fn proposed(
        &mut self,
        from: Peer,
        after: Zxid,
        zxid: Zxid,
        changes: Changes,
        node: &mut Node<Self>,
    ) {
        if !self.follows(from) {
            return;
        }
        // The leader of a newer epoch was told this history, and would never learn of an addition.
        let may_grow = self.current == self.accepted || self.has(Flaw::IgnoresPromise);
        if may_grow && zxid.epoch == self.current && after == self.last() {
            self.accept(from, zxid, changes, node);
        }
    }

    /// A node has stored everything up to `last`.
    pub(super) fn acknowledged(&mut self, from: Peer, epoch: Epoch, last: Zxid, node: &mut Node<Self>) {
        let majority = node.majority();
        let Role::Leading(leader) = &mut self.role else { return };
        if leader.epoch != Some(epoch) {
            return;
        }
        leader.heard.insert(from);
        let stored = leader.stored.entry(from).or_default();
        *stored = last.max(*stored);
        if !leader.is_established {
            return;
        }
        let mut stored: Vec<Zxid> = leader.stored.values().copied().collect();
        stored.sort_unstable_by(|a, b| b.cmp(a));
        let committed = stored.get(majority - 1).copied().unwrap_or_default();
        if committed > self.delivered {
            self.deliver(committed, node);
            node.send_to_others(&Message::Commit { epoch, committed });
            self.propose(node);
        }
    }

    /// Shows that the leader is alive. A leader that does not hear a quorum resigns.
    pub(super) fn ping(&mut self, node: &mut Node<Self>) {
        let last = self.last();
        let Role::Leading(leader) = &mut self.role else { return };
        if node.now() >= self.patience_until {
            leader.heard.insert(node.me());
            let heard: BTreeSet<Peer> = std::mem::take(&mut leader.heard);
            if !leader.is_established || heard.len() < node.majority() {
                return self.look(node);
            }
            self.wait(node);
        }
        let Role::Leading(leader) = &self.role else { return };
        if let Some(epoch) = leader.epoch.filter(|_| leader.is_established) {
            node.send_to_others(&Message::Ping { epoch, last });
            // If the last commit was lost, a follower would otherwise answer old values until the next write.
            node.send_to_others(&Message::Commit { epoch, committed: self.delivered });
        } else {
            self.repeat_vote(node);
        }
        let next = node.after(node.heartbeat());
        node.wake_at(next);
    }

    /// An established leader is alive.
    pub(super) fn pinged(&mut self, from: Peer, epoch: Epoch, last: Zxid, node: &mut Node<Self>) {
        match &self.role {
            Role::Looking { .. } => return self.follow(from, node),
            Role::Leading(leader) if leader.epoch.is_none_or(|own| own < epoch) => {
                return self.follow(from, node);
            }
            Role::Following { leader, .. } if *leader != from && epoch > self.accepted => {
                return self.follow(from, node);
            }
            Role::Following { leader, .. } if *leader == from => {}
            _ => return,
        }
        self.wait(node);
        let Role::Following { is_synchronized, .. } = self.role else { return };
        if !is_synchronized {
            self.join(from, node);
        } else if epoch != self.current {
            // The same node leads a new epoch.
            self.follow(from, node);
        } else if self.last() < self.pinged {
            // Something that was proposed before the last ping did not arrive.
            let (boot, history) = (node.boot(), self.history());
            node.send(from, Message::AckEpoch { epoch, boot, history });
        } else {
            node.send_when_stored(from, Message::Ack { epoch, last: self.last() });
        }
        self.pinged = last;
    }
}
