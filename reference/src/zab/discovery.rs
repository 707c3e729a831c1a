//! Phase 1: the leader begins an epoch above all that a quorum has accepted, and learns the histories of a quorum.

use super::{Epoch, Flaw, History, Message, Role, Zab};
use crate::ballot::Ballot;
use crate::consensus::Node;
use crate::protocol::Peer;

impl Zab {
    /// A node follows this one, and has accepted an epoch.
    pub(super) fn follower_found(&mut self, from: Peer, accepted: Epoch, node: &mut Node<Self>) {
        let quorum = if self.has(Flaw::SkipDiscovery) { 1 } else { node.majority() };
        let Role::Leading(leader) = &mut self.role else { return };
        if let Some(epoch) = leader.epoch {
            // A follower that has accepted a later epoch cannot follow this one.
            return match accepted > epoch {
                true => self.look(node),
                false => node.send_when_stored(from, Message::NewEpoch { epoch }),
            };
        }
        leader.followers.insert(from, accepted);
        if leader.followers.len() < quorum {
            return;
        }
        let latest = leader.followers.values().copied().max().unwrap_or(0);
        // It is durable before it is used, so that no other history belongs to it after a restart.
        let epoch = Ballot(latest.max(self.accepted)).next_of(node.me(), node.peers().count()).0;
        leader.epoch = Some(epoch);
        let followers: Vec<Peer> = leader.followers.keys().copied().collect();
        self.promise(epoch, node);
        followers.into_iter().for_each(|to| node.send_when_stored(to, Message::NewEpoch { epoch }));
    }

    /// The leader begins an epoch.
    pub(super) fn new_epoch(&mut self, from: Peer, epoch: Epoch, node: &mut Node<Self>) {
        if from != node.me() && !self.follows(from) {
            return;
        }
        if epoch < self.accepted {
            return self.look(node);
        }
        if epoch > self.accepted {
            self.promise(epoch, node);
        }
        let (boot, history) = (node.boot(), self.history());
        node.send_when_stored(from, Message::AckEpoch { epoch, boot, history });
    }

    /// A follower has accepted the epoch. Once a quorum has, no transaction of an earlier epoch can be committed any
    /// more, and this node has all that were.
    pub(super) fn epoch_accepted(
        &mut self,
        from: Peer,
        epoch: Epoch,
        boot: u64,
        history: History,
        node: &mut Node<Self>,
    ) {
        let own = self.history();
        let skips = self.has(Flaw::SkipDiscovery);
        let quorum = if skips { 1 } else { node.majority() };
        let Role::Leading(leader) = &mut self.role else { return };
        if leader.epoch != Some(epoch) {
            return;
        }
        if history > own && !skips {
            return self.look(node);
        }
        let count = leader.accepted_by.len();
        leader.accepted_by.insert(from, (boot, history));
        if leader.accepted_by.len() < quorum {
            return;
        }
        if count < quorum {
            self.begin_synchronization(epoch, node);
        } else {
            self.send_history(from, node);
        }
    }
}
