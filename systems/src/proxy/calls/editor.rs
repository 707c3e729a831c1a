//! Makes a server refuse a request, by editing both directions of its connection.
//!
//! The server gets a stand-in for the request, which changes no data and leaves the transaction as the error would. The
//! client gets that error instead of the stand-in's reply. Each message is therefore held until it is complete.

use super::{Conversation, Message, Position, Side};
use elenchus_core::call_fault::Action;

/// A longer message is passed on in parts, and cannot be refused.
const HELD_MAX: usize = 8 << 20;

/// Where the bytes that one side has sent so far end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Edge {
    BetweenMessages,
    /// The sender does not wait for an answer before it sends the rest.
    WithinMessage,
    /// The protocol is unknown, or is never edited.
    Unknown,
}

#[derive(Default)]
struct Held {
    bytes: Vec<u8>,
    /// Whether the beginning of the message has been passed on.
    lacks_beginning: bool,
}

#[derive(Default)]
pub(crate) struct Editor {
    from_client: Held,
    from_server: Held,
}

/// The bytes to pass on instead of those that were read.
#[derive(Default)]
pub(crate) struct Edited {
    pub bytes: Vec<u8>,
    /// Where each message has ended, among the bytes that were read and among these.
    ends: Vec<(usize, usize)>,
}

impl Edited {
    /// How many of its bytes stand for the first `length` that were read.
    pub fn length_of(&self, length: usize) -> usize {
        self.ends.iter().rfind(|(read, _)| *read <= length).map_or(0, |(_, edited)| *edited)
    }
}

impl Editor {
    /// The other refusals end their connection, so they need no editing.
    pub fn carries_out(action: Action) -> bool {
        matches!(action, Action::Conflict | Action::ReadOnly)
    }

    /// Like [`Conversation::watch`]. For a request, `report` may return one of its `refusals`.
    pub fn edit(
        &mut self,
        conversation: &mut Conversation,
        side: Side,
        bytes: &[u8],
        report: &mut dyn FnMut(Message, Position) -> Option<Action>,
    ) -> Edited {
        let held = if side == Side::Client { &mut self.from_client } else { &mut self.from_server };
        let mut edited = Edited::default();
        let mut rest = bytes;
        while !rest.is_empty() {
            let piece;
            (piece, rest) = rest.split_at(conversation.piece_length(side, rest));
            held.bytes.extend_from_slice(piece);
            let mut refusal = None;
            conversation.watch(side, piece, &mut |mut message, Position { unread }| {
                if held.lacks_beginning {
                    message.refusals.retain(|action| !Editor::carries_out(*action));
                }
                refusal = report(message, Position { unread: unread + rest.len() });
            });
            let edge = conversation.edge(side);
            match (conversation.decoder(), refusal) {
                (Some(decoder), Some(action)) => decoder.refuse(action, &mut held.bytes),
                (Some(decoder), None) if edge == Edge::BetweenMessages && !held.lacks_beginning => {
                    decoder.rewrite(side, &mut held.bytes);
                }
                _ => {}
            }
            if edge != Edge::WithinMessage || held.bytes.len() > HELD_MAX {
                held.lacks_beginning = edge != Edge::BetweenMessages;
                edited.bytes.append(&mut held.bytes);
                edited.ends.push((bytes.len() - rest.len(), edited.bytes.len()));
            }
        }
        edited
    }
}
