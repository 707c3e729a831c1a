//! Phase 0: the nodes tell each other how late their histories are, and follow the latest.

use super::{Flaw, History, Leader, Message, Role, Zab, Zxid};
use crate::consensus::Node;
use crate::protocol::Peer;
use elenchus_core::trace::{Role as TraceRole, name};
use std::collections::BTreeMap;

/// How often a node votes before it decides without the votes of all nodes.
const ROUNDS: u32 = 2;
/// For how many rounds a message shows that its sender can be heard.
const HEARD_ROUNDS: u32 = 10;

/// Shows that a node is there, without a vote. It is a commit of nothing.
// A variant would be shorter, and so change what each seed simulates under a limited bandwidth.
pub(super) fn hello() -> Message {
    Message::Commit { epoch: 0, committed: Zxid::default() }
}

impl Zab {
    /// Leaves the leader, or the office, and looks for a leader.
    pub(super) fn look(&mut self, node: &mut Node<Self>) {
        self.role = Role::Looking { votes: BTreeMap::new(), rounds: 0 };
        self.heard.clear();
        let line = self.line(name::BECOME_CANDIDATE, TraceRole::Candidate, node);
        node.trace(line);
        self.vote(node);
    }

    /// Tells all nodes how late the own history is. After some rounds the node with the latest one leads.
    pub(super) fn vote(&mut self, node: &mut Node<Self>) {
        let own = self.history();
        let Role::Looking { votes, rounds } = &mut self.role else { return };
        *rounds += 1;
        if *rounds > ROUNDS && votes.len() + 1 >= node.majority() {
            return self.decide(node);
        }
        // A node that cannot hear a quorum must not stand, or the others would follow it again and again.
        let heard = self.heard.values().filter(|round| *rounds - **round <= HEARD_ROUNDS).count();
        let stands = *rounds <= ROUNDS || heard + 1 >= node.majority() || self.has(Flaw::ElectionLivelock);
        node.send_to_others(&if stands { Message::Vote(own) } else { hello() });
        let next = node.after(node.heartbeat());
        node.wake_at(next);
    }

    /// A node that has decided goes on voting until its leader is established. The others may have ignored its
    /// earlier votes, because they still followed the old leader, and cannot decide without one.
    pub(super) fn repeat_vote(&self, node: &mut Node<Self>) {
        if !self.has(Flaw::ElectionLivelock) {
            node.send_to_others(&Message::Vote(self.history()));
        }
    }

    /// Another node looks for a leader.
    pub(super) fn voted(&mut self, from: Peer, history: History, node: &mut Node<Self>) {
        if let Role::Looking { votes, .. } = &mut self.role {
            votes.insert(from, history);
            if votes.len() + 1 == node.peers().count() {
                self.decide(node);
            }
        }
    }

    /// Follows the node with the latest history, or leads if that is this node.
    fn decide(&mut self, node: &mut Node<Self>) {
        let own = (self.history(), node.me());
        let Role::Looking { votes, .. } = &self.role else { return };
        match votes.iter().map(|(peer, history)| (*history, *peer)).max() {
            Some((history, peer)) if (history, peer) > own => self.follow(peer, node),
            _ => self.lead(node),
        }
    }

    /// Follows a node that leads, or that will.
    pub(super) fn follow(&mut self, leader: Peer, node: &mut Node<Self>) {
        self.role = Role::Following { leader, is_synchronized: false };
        self.pinged = Zxid::default();
        let line = self.line(name::BECOME_FOLLOWER, TraceRole::Follower, node);
        node.trace(line);
        self.wait(node);
        self.join(leader, node);
    }

    /// Tells the leader that this node follows it, until it is synchronized: the leader may not know yet that it leads.
    pub(super) fn join(&mut self, leader: Peer, node: &mut Node<Self>) {
        let is_joining = matches!(self.role, Role::Following { is_synchronized: false, .. });
        if is_joining {
            self.repeat_vote(node);
            node.send(leader, Message::FollowerInfo { accepted: self.accepted });
        }
        let next = if is_joining { node.after(node.heartbeat()) } else { self.patience_until };
        node.wake_at(next.min(self.patience_until));
    }

    /// Becomes the prospective leader.
    fn lead(&mut self, node: &mut Node<Self>) {
        self.role = Role::Leading(Leader::default());
        self.wait(node);
        self.follower_found(node.me(), self.accepted, node);
        self.ping(node);
    }
}
