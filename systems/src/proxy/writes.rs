//! Recognises a write that the server has committed, so that the proxy can tell when the same one is committed again.
//!
//! Two writes are the same only if the client has sent the same bytes for them. A repetition may therefore be missed, but
//! never made up.

use super::calls::{Kind, Message, Shape, is_write};
use std::hash::{DefaultHasher, Hasher};

/// One statement or command, or a whole transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Write {
    /// The name of its first call that writes.
    pub call: String,
    digest: u64,
}

/// What the client has sent on one connection since the server last answered outside a transaction.
#[derive(Default)]
pub(super) struct Writes {
    sent: DefaultHasher,
    first_write: Option<String>,
    has_failed: bool,
}

impl Writes {
    pub fn send(&mut self, bytes: &[u8]) {
        self.sent.write(bytes);
    }

    /// Returns the write whose commit this message confirms.
    pub fn see(&mut self, message: &Message, is_in_transaction: bool) -> Option<Write> {
        let Kind::Reply(shape) = message.kind else { return None };
        let is_rollback = message.name.get(..8).is_some_and(|verb| verb.eq_ignore_ascii_case("rollback"));
        self.has_failed |= shape == Shape::Error || is_rollback;
        if self.first_write.is_none() && is_write(message.protocol, &message.name) {
            self.first_write = Some(message.name.clone());
        }
        if is_in_transaction {
            return None;
        }
        let Writes { sent, first_write, has_failed } = std::mem::take(self);
        let call = first_write?;
        (!has_failed).then(|| Write { call, digest: sent.finish() })
    }
}
