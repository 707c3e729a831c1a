//! MongoDB (<https://www.mongodb.com/docs/manual/reference/mongodb-wire-protocol/>).
//!
//! This file finds the messages. `bson` reads their documents, and `commands` names them and finds the writes.

mod bson;
mod commands;

use super::digest::Digest;
use super::pending::Unanswered;
use super::pieces::{Piece, Want};
use super::{Decoded, Decoder, Found, Kind, Shape, Side, Undecodable};
use bson::Document;
use commands::Command;

pub(super) const HEADER_BYTES: usize = 16;
/// A driver uses the first two only for its handshake.
const OP_REPLY: usize = 1;
const OP_QUERY: usize = 2004;
const OP_MSG: usize = 2013;
/// Flags of `OP_MSG`. A request with the second gets no reply.
const HAS_CHECKSUM: u8 = 1;
const MORE_TO_COME: u8 = 2;
const FLAGS_BYTES: usize = 4;
const CHECKSUM_BYTES: usize = 4;

/// Whether a client's first bytes may be the length of a handshake, so that only its whole header can tell.
pub(super) fn may_open(prefix: &[u8]) -> bool {
    bson::length(prefix).is_some_and(|length| (HEADER_BYTES..1 << 16).contains(&length))
}

/// Whether a client's first bytes are the header of a request.
pub(super) fn opens(prefix: &[u8]) -> bool {
    matches!(Header::read(prefix), Some(Header { response_to: 0, operation: OP_QUERY | OP_MSG, .. }))
}

#[derive(Clone, Copy)]
struct Header {
    body_length: usize,
    id: usize,
    /// The id of the request that it answers.
    response_to: usize,
    operation: usize,
}

impl Header {
    fn read(bytes: &[u8]) -> Option<Header> {
        let number = |position: usize| bson::length(bytes.get(4 * position..)?);
        let body_length = number(0)?.checked_sub(HEADER_BYTES)?;
        Some(Header { body_length, id: number(1)?, response_to: number(2)?, operation: number(3)? })
    }
}

/// The content of an `OP_MSG`.
struct Sections<'s> {
    body: Document<'s>,
    /// The documents that are sent beside the body, such as those of an `insert`.
    sequences: Vec<&'s [u8]>,
    expects_reply: bool,
}

impl<'s> Sections<'s> {
    fn read(message: Piece<'s>) -> Option<Sections<'s>> {
        let flags = *message.kept.first()?;
        let checksum = if flags & HAS_CHECKSUM == 0 { 0 } else { CHECKSUM_BYTES };
        let end = message.length.checked_sub(checksum)?.min(message.kept.len());
        let mut rest = message.kept.get(FLAGS_BYTES..end)?;
        let mut sections = Sections {
            body: Document::default(),
            sequences: Vec::new(),
            expects_reply: flags & MORE_TO_COME == 0,
        };
        while let Some((kind, section)) = rest.split_first() {
            match (kind, Document::split(section), bson::split_sized(section)) {
                (0, Some((body, after)), _) => (sections.body, rest) = (body, after),
                (1, _, Some((sequence, after))) => {
                    sections.sequences.push(sequence);
                    rest = after;
                }
                _ => break,
            }
        }
        Some(sections)
    }
}

#[derive(Default)]
pub(super) struct MongoDb {
    /// The header of the message whose body each side sends next.
    from_client: Option<Header>,
    from_server: Option<Header>,
    unanswered: Unanswered<Command>,
}

impl MongoDb {
    fn request(&mut self, header: Header, message: Piece<'_>) -> Decoded {
        let (command, expects_reply) = match header.operation {
            OP_QUERY => (Command::handshake(), true),
            OP_MSG => {
                let Sections { body, sequences, expects_reply } =
                    Sections::read(message).ok_or(Undecodable)?;
                let mut digest = Digest::default();
                digest.overflow(message.overflow);
                (Command::read(body, &sequences, digest), expects_reply)
            }
            // The messages are compressed.
            _ => return Err(Undecodable),
        };
        let found = Found::new(Kind::Request, command.name.clone());
        if expects_reply {
            self.unanswered.add(header.id, command)?;
        }
        Ok(vec![found])
    }

    fn reply(&mut self, header: Header, message: Piece<'_>) -> Decoded {
        // The server answers a monitor's one `hello` again and again. That is of no interest.
        let Some(command) = self.unanswered.remove(header.response_to) else { return Ok(Vec::new()) };
        Ok(vec![match header.operation {
            OP_REPLY => Found::new(Kind::Reply(Shape::Value), command.name),
            OP_MSG => command.answer(Sections::read(message).ok_or(Undecodable)?.body),
            _ => return Err(Undecodable),
        }])
    }
}

impl Decoder for MongoDb {
    fn protocol(&self) -> &'static str {
        "mongodb"
    }

    fn want(&self, side: Side) -> Want {
        let header = if side == Side::Client { self.from_client } else { self.from_server };
        Want::Bytes(header.map_or(HEADER_BYTES, |header| header.body_length))
    }

    fn take(&mut self, side: Side, piece: Piece<'_>) -> Decoded {
        let next = if side == Side::Client { &mut self.from_client } else { &mut self.from_server };
        match next.take() {
            Some(header) if side == Side::Client => self.request(header, piece),
            Some(header) => self.reply(header, piece),
            None => {
                *next = Some(Header::read(piece.kept).ok_or(Undecodable)?);
                Ok(Vec::new())
            }
        }
    }
}
