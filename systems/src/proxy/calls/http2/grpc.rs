//! One call of gRPC (<https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>).
//!
//! The protocol says neither whether a method streams nor whether it writes. The server's first message is therefore the
//! reply, any further ones are pushes, and the first word of the method's name decides what it does.

use super::super::digest::Digest;
use super::super::pieces::{Piece, big_endian};
use super::super::{Decoded, Effect, Found, Kind, Shape, Undecodable, Write, names};

/// A flag for compression, and a length.
const PREFIX_BYTES: usize = 5;
const OK: &str = "0";
const READING: &str = "Check Count Describe Find Get List Lookup Range Read Search Status Watch";
const IDEMPOTENT: &str = "Delete Put Set";
const CUMULATIVE: &str = "Append Create Enqueue Increment Insert Publish";

pub(super) struct Rpc {
    pub name: String,
    /// Of the path and the client's messages.
    digest: Digest,
    has_reply: bool,
    /// The prefix of the server's next message so far.
    prefix: Vec<u8>,
    /// How many bytes its current message still lacks.
    left: usize,
}

impl Rpc {
    pub fn new(path: &str) -> Rpc {
        let mut digest = Digest::default();
        digest.field(path.as_bytes());
        let name = names::shortened(&names::identifier(path.trim_start_matches('/').as_bytes()));
        Rpc { name, digest, has_reply: false, prefix: Vec::new(), left: 0 }
    }

    pub fn add_request(&mut self, data: Piece<'_>) {
        self.digest.extend(data.kept);
        self.digest.overflow(data.overflow);
    }

    /// Reports each message at its beginning, so that a fault withholds all of it.
    pub fn take_response(&mut self, data: Piece<'_>) -> Decoded {
        let mut found = Vec::new();
        let mut at = 0;
        loop {
            let skipped = self.left.min(data.length - at);
            self.left -= skipped;
            at += skipped;
            if at == data.length {
                return Ok(found);
            }
            self.prefix.push(*data.kept.get(at).ok_or(Undecodable)?);
            at += 1;
            if self.prefix.len() == PREFIX_BYTES {
                self.left = big_endian(&std::mem::take(&mut self.prefix)[1..]).ok_or(Undecodable)?;
                found.push(self.message(if self.left == 0 { Shape::Empty } else { Shape::Value }));
            }
        }
    }

    /// Takes the status in the trailers.
    pub fn end(mut self, status: &str) -> Option<Found> {
        if self.has_reply {
            return None;
        }
        Some(self.message(if status == OK { Shape::Empty } else { Shape::Error }))
    }

    fn message(&mut self, shape: Shape) -> Found {
        if std::mem::replace(&mut self.has_reply, true) {
            return Found::new(Kind::Push, self.name.clone());
        }
        let mut found = Found::new(Kind::Reply(shape), self.name.clone());
        if self.begins_with_one_of(READING) {
            return found;
        }
        let digest = self.digest.finish();
        let is_idempotent = self.begins_with_one_of(IDEMPOTENT);
        found.request = Some(digest);
        found.effect = if shape == Shape::Error {
            Effect::None
        } else if is_idempotent || self.begins_with_one_of(CUMULATIVE) {
            Effect::Committed(vec![Write { call: self.name.clone(), digest, is_idempotent }])
        } else {
            Effect::Unknown
        };
        found
    }

    /// `Checkout` does not begin with the word `Check`.
    fn begins_with_one_of(&self, verbs: &str) -> bool {
        let method = self.name.rsplit('/').next().unwrap_or_default();
        let mut rests = verbs.split(' ').filter_map(|verb| method.strip_prefix(verb));
        rests.any(|rest| !rest.starts_with(|next: char| next.is_ascii_lowercase()))
    }
}
