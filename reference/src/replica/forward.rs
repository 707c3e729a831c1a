//! Requests that are forwarded to the leader: those that this node has sent, and those that it has received.
//!
//! A node answers [`crate::wire::Answer::NotDone`] for a forwarded request only if no copy of it can be
//! executed later. A request is addressed to the leader *of a term*, so a node that is not the leader of that
//! term now never will be; and a copy that the network duplicated is recognised by its identifier.

use std::collections::{BTreeMap, BTreeSet};

use crate::protocol::{Connection, Peer};
use crate::replica::envelope::MessageId;

/// The most requests that wait for an answer; the oldest are dropped first and never answered.
const WAITING_MAX: usize = 100_000;
/// The most identifiers of a sender that are stored individually.
const STAMPS_MAX: usize = 10_000;

/// The requests that this node has forwarded, by the number of the message: the client's connection and the
/// number of its request.
#[derive(Clone, Debug, Default)]
pub(super) struct ForwardedRequests(BTreeMap<u64, (Connection, u64)>);

impl ForwardedRequests {
    pub fn insert(&mut self, number: u64, connection: Connection, id: u64) {
        self.0.insert(number, (connection, id));
        if self.0.len() > WAITING_MAX {
            self.0.pop_first();
        }
    }

    /// Removes and returns a request.
    pub fn take(&mut self, number: u64) -> Option<(Connection, u64)> {
        self.0.remove(&number)
    }

    /// Drops the requests of a closed connection.
    pub fn connection_closed(&mut self, gone: Connection) {
        self.0.retain(|_, (connection, _)| *connection != gone);
    }
}

/// The forwarded requests that this node has received, by sender.
#[derive(Clone, Debug, Default)]
pub(super) struct SeenRequests(BTreeMap<Peer, SeenIds>);

#[derive(Clone, Debug, Default)]
struct SeenIds {
    boot: u64,
    /// All numbers up to this one count as received.
    floor: u64,
    above: BTreeSet<u64>,
}

impl SeenRequests {
    /// Returns true for a new identifier, once. A message that arrives after very many later ones, or after a
    /// restart of its sender, counts as received: its sender no longer waits for an answer.
    pub fn is_new(&mut self, from: Peer, message_id: MessageId) -> bool {
        let seen = self.0.entry(from).or_default();
        if message_id.boot > seen.boot {
            *seen = SeenIds { boot: message_id.boot, ..SeenIds::default() };
        }
        if message_id.boot < seen.boot
            || message_id.number <= seen.floor
            || !seen.above.insert(message_id.number)
        {
            return false;
        }
        if seen.above.len() > STAMPS_MAX {
            seen.floor = seen.above.pop_first().unwrap_or(seen.floor);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identifier_is_new_once_in_any_order() {
        let mut seen_requests = SeenRequests::default();
        let mut first = |peer, boot, number| seen_requests.is_new(Peer(peer), MessageId { boot, number });
        assert!(first(1, 1, 5));
        assert!(first(1, 1, 3));
        assert!(!first(1, 1, 5));
        assert!(!first(1, 1, 3));
        assert!(first(2, 1, 5));
        assert!(first(1, 2, 1));
        assert!(!first(1, 1, 9), "from before the sender's restart");
        for number in 2..=20_000 {
            assert!(first(1, 2, number));
        }
        assert!(!first(1, 2, 2) && !first(1, 2, 20_000));
    }
}
