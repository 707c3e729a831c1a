//! The messages between two nodes: Raft's messages, client requests forwarded to the leader, and the answers
//! to them.
//!
//! Each message has an identifier that its sender never reuses: the number of the sender's starts and a
//! counter. Traces use it to match sent and received messages, and a request that the network duplicates is
//! accepted once.

use crate::codec::{Reader, Write};
use crate::raft::entry::Term;
use crate::raft::message::Message;
use crate::wire::{Answer, Json};

/// The version of the encoding.
const VERSION: u8 = 2;

/// A message and its identifier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Envelope {
    pub message_id: MessageId,
    pub message: PeerMessage,
}

/// Identifies a message among all messages of its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub(crate) struct MessageId {
    /// The number of starts of the sender.
    pub boot: u64,
    /// Counts the messages since that start, from 1.
    pub number: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PeerMessage {
    /// A message of the consensus core.
    Raft(Message),
    /// A client's request, for the leader of `term`.
    Forward { term: Term, request: Vec<u8> },
    /// The answer to the forwarded request with this identifier.
    Answer { message_id: MessageId, answer: Answer },
}

impl Envelope {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(256);
        bytes.u8(VERSION);
        write_message_id(&mut bytes, self.message_id);
        match &self.message {
            PeerMessage::Raft(message) => {
                bytes.u8(1);
                message.encode(&mut bytes);
            }
            PeerMessage::Forward { term, request } => {
                bytes.u8(2);
                bytes.u64(term.0);
                bytes.bytes(request);
            }
            PeerMessage::Answer { message_id, answer } => {
                bytes.u8(3);
                write_message_id(&mut bytes, *message_id);
                bytes.bytes(&answer.to_json());
            }
        }
        bytes
    }

    /// Decodes a message; `None` if the bytes are invalid.
    pub fn decode(bytes: &[u8]) -> Option<Envelope> {
        let mut reader = Reader::new(bytes);
        (reader.u8()? == VERSION).then_some(())?;
        let message_id = read_message_id(&mut reader)?;
        let message = match reader.u8()? {
            1 => PeerMessage::Raft(Message::decode(reader)?),
            2 => {
                let message =
                    PeerMessage::Forward { term: Term(reader.u64()?), request: reader.bytes()?.to_vec() };
                reader.end()?;
                message
            }
            3 => {
                let message_id = read_message_id(&mut reader)?;
                let answer = Answer::from_json(reader.bytes()?).ok()?;
                reader.end()?;
                PeerMessage::Answer { message_id, answer }
            }
            _ => return None,
        };
        Some(Envelope { message_id, message })
    }
}

fn write_message_id(bytes: &mut Vec<u8>, message_id: MessageId) {
    bytes.u64(message_id.boot);
    bytes.u64(message_id.number);
}

fn read_message_id(reader: &mut Reader<'_>) -> Option<MessageId> {
    Some(MessageId { boot: reader.u64()?, number: reader.u64()? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::entry::Index;
    use crate::raft::message::Body;
    use elenchus_core::random::Seed;

    fn examples() -> Vec<Envelope> {
        let message_id = MessageId { boot: 2, number: 77 };
        let message = Message { term: Term(3), body: Body::Appended { matched: Index(4) } };
        let answer = Answer::Refused { at: 1, saw: None };
        let messages = [
            PeerMessage::Raft(message),
            PeerMessage::Forward { term: Term(3), request: vec![1, 2, 3] },
            PeerMessage::Answer { message_id: MessageId { boot: 1, number: 5 }, answer },
        ];
        messages.map(|message| Envelope { message_id, message }).to_vec()
    }

    #[test]
    fn every_message_is_decoded_as_it_was_encoded_and_a_truncated_one_is_invalid() {
        for envelope in examples() {
            let bytes = envelope.encode();
            assert_eq!(Envelope::decode(&bytes), Some(envelope));
            for length in 0..bytes.len() {
                assert_eq!(Envelope::decode(&bytes[..length]), None);
            }
        }
    }

    #[test]
    fn garbage_never_panics() {
        let mut rng = Seed(7).rng();
        for envelope in examples() {
            let bytes = envelope.encode();
            for _ in 0..5_000 {
                let mut damaged = bytes.clone();
                let at = rng.below(bytes.len() as u64) as usize;
                damaged[at] = rng.next_u64() as u8;
                let _ = Envelope::decode(&damaged);
            }
        }
    }
}
