//! PostgreSQL: simple and extended queries (<https://www.postgresql.org/docs/current/protocol-flow.html>).
//!
//! This file finds the messages. `requests` groups the client's into calls, and `replies` reads the server's.
//! `refusals` answers a statement with an error.

mod refusals;
mod replies;
mod requests;

use super::editor::Edge;
use super::pending::Pending;
use super::pieces::{Piece, Want, big_endian};
use super::sql::Query;
use super::{Decoded, Decoder, Found, Kind, Side, Undecodable};
use elenchus_core::call_fault::Action;
use refusals::{Error, Refusal, Session};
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
    refusal: Option<Box<Refusal>>,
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
    session: Session,
    /// What a conflict at the last request would be.
    conflict: Option<Error>,
    /// What the client gets instead of the server's last message.
    replacement: Option<Vec<u8>>,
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
            Some(frame) => return self.request(frame, piece),
            None if !self.has_started => Frame::new(0, piece.kept)?,
            None => Frame::new(piece.kept[0], &piece.kept[1..])?,
        };
        self.from_client = Some(frame);
        Ok(Vec::new())
    }

    fn request(&mut self, frame: Frame, body: Piece<'_>) -> Decoded {
        // Only then does the editor hold the call's `Query` or `Execute`, and nothing before it.
        let is_replaceable = self.requests.is_executing() != (frame.tag == b'Q');
        let mut found = self.requests.take(frame, body, &mut self.replies.copy, &mut self.pending)?;
        if let (Some(last), Some(Awaited { query, .. })) = (found.last_mut(), self.pending.last_mut()) {
            if is_replaceable {
                last.refusals = self.session.refusals(query);
                self.conflict = Some(self.session.conflict());
            }
            self.session.note_query(query);
            self.replies.transaction.holds_job |= query.takes_jobs;
        }
        Ok(found)
    }

    fn reply(&mut self, tag: u8, body: Piece<'_>) -> Vec<Found> {
        if let Some(Awaited { refusal, .. }) = self.pending.first_mut() {
            self.replacement = refusal.as_mut().and_then(|refusal| refusal.replacement(tag));
            if tag == b'E' {
                *refusal = None;
            } else if self.replacement.is_some() {
                // The client does not see what the stand-in does before it fails.
                return Vec::new();
            }
        }
        let found = self.replies.take(tag, body, &mut self.pending);
        if tag == b'Z' && self.pending.first().is_none() {
            self.session.note_status(body.kept);
        }
        found
    }

    fn take_from_server(&mut self, piece: Piece<'_>) -> Decoded {
        match self.from_server.take() {
            Some(frame) => return Ok(self.reply(frame.tag, piece)),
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

    fn holds_job(&self) -> bool {
        self.replies.transaction.holds_job
    }

    /// The server sends an error at once, and `ReadyForQuery` after its rollback.
    fn is_amid_error(&self) -> bool {
        self.replies.has_error() && self.pending.first().is_some_and(|awaited| awaited.end == End::Ready)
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

    fn edge(&self, side: Side) -> Edge {
        match side {
            // After the request for TLS, the bytes may be no messages.
            _ if !self.has_started => Edge::Unknown,
            Side::Client if self.from_client.is_some() || self.requests.is_executing() => Edge::WithinMessage,
            Side::Server if self.from_server.is_some() => Edge::WithinMessage,
            _ => Edge::BetweenMessages,
        }
    }

    fn refuse(&mut self, action: Action, request: &mut Vec<u8>) {
        let (Some(awaited), Some(conflict)) = (self.pending.last_mut(), self.conflict.take()) else { return };
        let error = if action == Action::Conflict {
            conflict
        } else {
            self.session.forget_write();
            Error::read_only(&awaited.query)
        };
        awaited.refusal = Some(Box::new(Refusal::new(error, &awaited.query, request)));
    }

    fn rewrite(&mut self, side: Side, message: &mut Vec<u8>) {
        if let Some(replacement) = self.replacement.take_if(|_| side == Side::Server) {
            *message = replacement;
        }
    }
}
