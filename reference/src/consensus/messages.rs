//! How messages between two nodes are encoded: with an identifier, and in parts if they are long.
//!
//! The identifier is never reused, so that traces can match what was sent and what was received. A frame has a
//! limited length, and a snapshot may be longer.

use crate::protocol::Peer;
use crate::replica::envelope::MessageId;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The longest part, in bytes.
const PART_MAX: usize = 1 << 20;

/// A frame between two nodes.
#[derive(Serialize, Deserialize)]
struct Part<'b> {
    id: MessageId,
    /// The position of this part.
    at: u32,
    /// The number of parts.
    of: u32,
    bytes: &'b [u8],
}

/// The frames of an encoded message.
pub(super) fn frames(id: MessageId, message: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let of = message.len().div_ceil(PART_MAX).max(1) as u32;
    (0..of).map(move |at| {
        let start = at as usize * PART_MAX;
        let bytes = &message[start..message.len().min(start + PART_MAX)];
        let mut frame = Vec::with_capacity(bytes.len() + 32);
        postcard::to_extend(&Part { id, at, of, bytes }, &mut frame).expect("memory can be written");
        frame
    })
}

/// Puts the parts of long messages together.
#[derive(Clone, Debug, Default)]
pub(super) struct Assembly {
    /// Of each sender, the latest long message that is not complete.
    incomplete: BTreeMap<Peer, (MessageId, BTreeMap<u32, Vec<u8>>)>,
}

impl Assembly {
    /// Takes a frame; returns a message if it is complete now. An older message that is not complete when parts of
    /// a newer one arrive is lost.
    pub fn take<'f>(&mut self, from: Peer, frame: &'f [u8]) -> Option<(MessageId, Cow<'f, [u8]>)> {
        let Part { id, at, of, bytes } = postcard::from_bytes(frame).ok()?;
        if of <= 1 {
            return Some((id, bytes.into()));
        }
        let (latest, parts) = self.incomplete.entry(from).or_insert_with(|| (id, BTreeMap::new()));
        if id > *latest {
            (*latest, *parts) = (id, BTreeMap::new());
        }
        if id < *latest || at >= of {
            return None;
        }
        parts.insert(at, bytes.to_vec());
        if parts.len() < of as usize {
            return None;
        }
        let (id, parts) = self.incomplete.remove(&from)?;
        Some((id, parts.into_values().flatten().collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: MessageId = MessageId { boot: 1, number: 5 };

    #[test]
    fn a_long_message_arrives_in_parts_of_any_order() {
        let message: Vec<u8> = (0..2 * PART_MAX + 7).map(|i| i as u8).collect();
        let mut frames: Vec<Vec<u8>> = frames(ID, &message).collect();
        assert_eq!(frames.len(), 3);
        frames.reverse();
        let mut assembly = Assembly::default();
        assert_eq!(assembly.take(Peer(1), &frames[0]), None);
        assert_eq!(assembly.take(Peer(2), &frames[1]), None);
        assert_eq!(assembly.take(Peer(1), &frames[0]), None, "a duplicate");
        assert_eq!(assembly.take(Peer(1), &frames[1]), None);
        assert_eq!(assembly.take(Peer(1), &frames[2]), Some((ID, message.into())));
    }

    #[test]
    fn short_messages_are_one_frame_and_garbage_is_none() {
        for message in [&b""[..], b"x"] {
            let frame = frames(ID, message).next().unwrap();
            assert_eq!(Assembly::default().take(Peer(0), &frame), Some((ID, message.into())));
            for length in 0..frame.len() {
                assert_eq!(Assembly::default().take(Peer(0), &frame[..length]), None);
            }
        }
    }
}
