//! Keeps a node that cannot hear a quorum from holding up the others, as a leader or as a candidate (compare Ongaro's
//! dissertation, sections 6.2 and 9.6).

use super::{Message, MultiPaxos, Slot};
use crate::consensus::Node;

/// No value has this slot. Asking for it is a ping, which waits for no disk.
// A variant would be shorter, and so change what each seed simulates under a limited bandwidth.
pub(super) const PING: Slot = 0;
/// After so many heartbeats without hearing a quorum, a leader sends pings; after twice as many, it steps down.
const QUIET_MAX: u32 = 25;

impl MultiPaxos {
    /// Forgets whom it has heard.
    pub(super) fn listen_afresh(&mut self) {
        self.contacts.clear();
        self.quiet = 0;
    }

    fn hears(&self, quorum: impl Into<usize>) -> bool {
        self.contacts.len() + 1 >= quorum.into()
    }

    /// Sends a heartbeat, or steps down.
    pub(super) fn keep_leading(&mut self, node: &mut Node<Self>) {
        self.quiet += 1;
        if self.hears(self.quorums.accepts) {
            self.listen_afresh();
        } else if self.quiet > 2 * QUIET_MAX {
            return self.follow(None, node);
        } else if self.quiet > QUIET_MAX {
            node.send_to_others(&Message::Missing { from: PING });
        }
        self.remind(node);
    }

    /// Tries a higher ballot, which deposes any leader, but only once it could win.
    pub(super) fn campaign_again(&mut self, node: &mut Node<Self>) {
        if self.hears(self.quorums.promises) {
            return self.campaign(node);
        }
        node.send_to_others(&Message::Missing { from: PING });
        let next = node.after(node.heartbeat());
        node.wake_at(next);
    }
}
