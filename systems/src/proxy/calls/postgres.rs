//! PostgreSQL: simple and extended queries (<https://www.postgresql.org/docs/current/protocol-flow.html>).

use super::names::{self, Dialect};
use super::pending::{Pending, Prepared};
use super::pieces::{Want, big_endian};
use super::{Decoded, Decoder, Kind, Shape, Side, Undecodable};

/// The major version in a first message that asks for TLS, GSS or cancelling.
const SPECIAL: usize = 1234;
const CANCEL: usize = SPECIAL << 16 | 5678;
/// A length includes its own four bytes.
const LENGTH_BYTES: usize = 4;
/// The server ignores the rest of a statement's name.
const ID_BYTES_MAX: usize = 63;

fn has_changed_rows(command_tag: &[u8]) -> bool {
    let is_write = ["INSERT ", "UPDATE ", "DELETE ", "MERGE "]
        .iter()
        .any(|verb| command_tag.starts_with(verb.as_bytes()));
    is_write && !command_tag.ends_with(b" 0\0")
}

/// What ends a reply.
#[derive(PartialEq, Eq)]
enum End {
    /// `ReadyForQuery`.
    Ready,
    /// After `Flush`, the answer to the last message before it, which has this type.
    Answer(u8),
}

#[derive(Default)]
pub(super) struct Postgres {
    has_started: bool,
    /// The type and the length of the body that each side sends next.
    from_client: Option<(u8, usize)>,
    from_server: Option<(u8, usize)>,
    /// Whether the server has yet to say if it encrypts the connection, which it does in one byte.
    awaits_encryption: bool,
    /// Whether the server has sent any message.
    has_answered: bool,
    prepared: Prepared<Vec<u8>>,
    /// The name of the extended query so far, and the type of its last message.
    query: Option<(String, u8)>,
    shape: Option<Shape>,
    /// Whether `ReadyForQuery` has not yet said that the server is idle.
    is_in_transaction: bool,
    pending: Pending<End>,
}

impl Postgres {
    fn startup(&mut self, body: &[u8]) -> Decoded {
        match big_endian(body).ok_or(Undecodable)? {
            CANCEL => Ok(Some((Kind::Request, "cancel".into()))),
            code if code >> 16 == SPECIAL => {
                self.awaits_encryption = true;
                Ok(None)
            }
            _ => {
                self.has_started = true;
                self.pending.request("connect".into(), End::Ready)
            }
        }
    }

    fn request(&mut self, tag: u8, body: &[u8]) -> Decoded {
        let mut fields = body.split(|byte| *byte == 0);
        let first = fields.next().unwrap_or_default();
        let second = fields.next().unwrap_or_default();
        let id = |field: &[u8]| field[..field.len().min(ID_BYTES_MAX)].to_vec();
        match tag {
            b'Q' => return self.pending.statement(names::statement(first, Dialect::Postgres), End::Ready),
            b'F' => return self.pending.request("a function call".into(), End::Ready),
            b'P' => {
                let name = names::statement(second, Dialect::Postgres);
                self.query = Some((format!("prepare {name}"), tag));
                self.prepared.add(id(first), name);
            }
            b'B' => self.query = Some((self.prepared.name(&id(second)), tag)),
            b'D' | b'E' => self.query.get_or_insert_with(|| ("fetch".into(), tag)).1 = tag,
            b'H' => {
                if let Some((name, last)) = self.query.take() {
                    return self.pending.statement(name, End::Answer(last));
                }
            }
            b'S' => {
                return self
                    .pending
                    .statement(self.query.take().map_or("sync".into(), |(name, _)| name), End::Ready);
            }
            _ => {}
        }
        Ok(None)
    }

    fn reply(&mut self, tag: u8, body: &[u8]) -> Option<(Kind, String)> {
        const COLUMN_COUNT_BYTES: usize = 2;
        self.is_in_transaction = tag != b'Z' || body != b"I";
        match tag {
            b'A' => {
                let channel = body.get(LENGTH_BYTES..)?.split(|byte| *byte == 0).next()?;
                return Some((Kind::Push, names::shortened(&format!("NOTIFY {}", names::word(channel)))));
            }
            b'E' => self.shape = Some(Shape::Error),
            // A write without `RETURNING` says how many rows it has changed.
            b'C' if has_changed_rows(body) => self.shape = Some(Shape::Value),
            // A row of nothing but nulls is how a function says that it has found nothing.
            b'D' if body.iter().skip(COLUMN_COUNT_BYTES).any(|byte| *byte != 0xff) => {
                self.shape = Some(Shape::Value)
            }
            _ => {}
        }
        // After an error, the server skips everything up to the next `Sync`.
        while tag == b'Z' && *self.pending.first()? != End::Ready {
            self.pending.reply(Shape::Error);
        }
        let last_tags: &[u8] = match self.pending.first()? {
            End::Ready => b"Z",
            End::Answer(b'P') => b"1E",
            End::Answer(b'B') => b"2E",
            End::Answer(b'D') => b"TnE",
            End::Answer(_) => b"CIsE",
        };
        last_tags.contains(&tag).then(|| self.pending.reply(self.shape.take().unwrap_or(Shape::Empty)))?
    }
}

impl Decoder for Postgres {
    fn protocol(&self) -> &'static str {
        "postgres"
    }

    fn is_in_transaction(&self) -> bool {
        self.is_in_transaction
    }

    fn want(&self, side: Side) -> Want {
        match (side, self.from_client, self.from_server) {
            (Side::Client, Some((b'Q' | b'P', length)), _) => Want::Bytes(length),
            (Side::Client, Some((b'B', length)), _) | (Side::Server, _, Some((b'A', length))) => {
                Want::Bytes(length)
            }
            (Side::Client, Some((_, length)), _) | (Side::Server, _, Some((_, length))) => Want::Skim(length),
            (Side::Client, None, _) if !self.has_started => Want::Bytes(LENGTH_BYTES),
            (Side::Server, _, None) if self.awaits_encryption && !self.has_answered => Want::Bytes(1),
            _ => Want::Bytes(1 + LENGTH_BYTES),
        }
    }

    fn take(&mut self, side: Side, piece: &[u8]) -> Decoded {
        let header = |tag: u8, length: &[u8]| {
            let body = big_endian(length).and_then(|length| length.checked_sub(LENGTH_BYTES));
            body.map(|body| (tag, body)).ok_or(Undecodable)
        };
        match side {
            Side::Client => match self.from_client.take() {
                Some(_) if !self.has_started => return self.startup(piece),
                Some((tag, _)) => return self.request(tag, piece),
                None if !self.has_started => self.from_client = Some(header(0, piece)?),
                None => self.from_client = Some(header(piece[0], &piece[1..])?),
            },
            Side::Server => match self.from_server.take() {
                Some((tag, _)) => return Ok(self.reply(tag, piece)),
                None if piece == b"N" => self.awaits_encryption = false,
                None => {
                    self.has_answered = true;
                    self.from_server = Some(header(piece[0], &piece[1..])?);
                }
            },
        }
        Ok(None)
    }
}
