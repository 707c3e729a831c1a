//! PostgreSQL: simple and extended queries (<https://www.postgresql.org/docs/current/protocol-flow.html>).
//!
//! This file finds the messages. `requests` groups the client's into calls, and `replies` reads the server's.

mod replies;
mod requests;

use super::pending::Pending;
use super::pieces::{Piece, Want, big_endian};
use super::sql::Query;
use super::{Decoded, Decoder, Found, Kind, Side, Undecodable};
use replies::Replies;
use requests::Requests;

/// The major version in a first message that asks for TLS, GSS or cancelling.
const SPECIAL: usize = 1234;
const CANCEL: usize = SPECIAL << 16 | 5678;
/// A length includes its own four bytes.
const LENGTH_BYTES: usize = 4;
const HEADER_BYTES: usize = 1 + LENGTH_BYTES;
/// The server ignores the rest of a statement's name.
const ID_BYTES_MAX: usize = 63;

/// What ends a reply.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    /// `ReadyForQuery`.
    Ready,
    /// After `Flush`, the answer to the last message before it, which has this type.
    Answer(u8),
    /// The answer to `Execute`, which another statement has followed before any `Sync` or `Flush`.
    Pipelined,
}

struct Awaited {
    end: End,
    query: Query,
}

/// A message whose header has been read.
struct Frame {
    tag: u8,
    /// How many of its bytes have not been read.
    left: usize,
    /// The ids of the portal and the statement at its start. They are read apart, so that no digest depends on them.
    ids: Vec<Vec<u8>>,
}

impl Frame {
    fn new(tag: u8, length: &[u8]) -> Result<Frame, Undecodable> {
        let left =
            big_endian(length).and_then(|length| length.checked_sub(LENGTH_BYTES)).ok_or(Undecodable)?;
        Ok(Frame { tag, left, ids: Vec::new() })
    }

    /// Whether the client sends an id next.
    fn lacks_id(&self) -> bool {
        matches!((self.tag, self.ids.len()), (b'P', 0) | (b'B', 0 | 1))
    }
}

/// The id at the start of these bytes.
fn id(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().copied().take_while(|byte| *byte != 0).take(ID_BYTES_MAX).collect()
}

#[derive(Default)]
pub(super) struct Postgres {
    has_started: bool,
    from_client: Option<Frame>,
    from_server: Option<Frame>,
    /// Whether the server has yet to say if it encrypts the connection, which it does in one byte.
    awaits_encryption: bool,
    /// Whether the server has sent any message.
    has_answered: bool,
    requests: Requests,
    replies: Replies,
    pending: Pending<Awaited>,
}

impl Postgres {
    fn startup(&mut self, body: &[u8]) -> Decoded {
        match big_endian(body).ok_or(Undecodable)? {
            CANCEL => Ok(vec![Found::new(Kind::Request, "cancel".into())]),
            code if code >> 16 == SPECIAL => {
                self.awaits_encryption = true;
                Ok(Vec::new())
            }
            _ => {
                self.has_started = true;
                Ok(vec![requests::send(Query::named("connect"), End::Ready, &mut self.pending)?])
            }
        }
    }

    fn take_from_client(&mut self, piece: Piece<'_>) -> Decoded {
        let frame = match self.from_client.take() {
            Some(_) if !self.has_started => return self.startup(piece.kept),
            Some(mut frame) if frame.lacks_id() => {
                frame.left = frame.left.checked_sub(piece.length).ok_or(Undecodable)?;
                frame.ids.push(id(piece.kept));
                frame
            }
            Some(frame) => {
                return self.requests.take(frame, piece, &mut self.replies.copy, &mut self.pending);
            }
            None if !self.has_started => Frame::new(0, piece.kept)?,
            None => Frame::new(piece.kept[0], &piece.kept[1..])?,
        };
        self.from_client = Some(frame);
        Ok(Vec::new())
    }

    fn take_from_server(&mut self, piece: Piece<'_>) -> Decoded {
        match self.from_server.take() {
            Some(frame) => return Ok(self.replies.take(frame.tag, piece, &mut self.pending)),
            None if piece.kept == b"N" => self.awaits_encryption = false,
            None => {
                self.has_answered = true;
                self.from_server = Some(Frame::new(piece.kept[0], &piece.kept[1..])?);
            }
        }
        Ok(Vec::new())
    }
}

impl Decoder for Postgres {
    fn protocol(&self) -> &'static str {
        "postgres"
    }

    fn want(&self, side: Side) -> Want {
        match (side, &self.from_client, &self.from_server) {
            (Side::Client, Some(frame), _) if frame.lacks_id() => Want::Until(0),
            (Side::Client, Some(frame), _) => Want::Bytes(frame.left),
            (Side::Client, None, _) if !self.has_started => Want::Bytes(LENGTH_BYTES),
            (Side::Server, _, Some(frame)) if frame.tag == b'A' => Want::Bytes(frame.left),
            (Side::Server, _, Some(frame)) => Want::Skim(frame.left),
            (Side::Server, _, None) if self.awaits_encryption && !self.has_answered => Want::Bytes(1),
            _ => Want::Bytes(HEADER_BYTES),
        }
    }

    fn take(&mut self, side: Side, piece: Piece<'_>) -> Decoded {
        match side {
            Side::Client => self.take_from_client(piece),
            Side::Server => self.take_from_server(piece),
        }
    }
}
