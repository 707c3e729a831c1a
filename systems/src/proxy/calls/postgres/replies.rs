//! Reads the shape and the effect of each reply from the server's messages.
//!
//! Without `BEGIN`, the statements of a pipeline are one transaction, which commits at `Sync`. Their replies are held
//! until `ReadyForQuery` says how it has ended. A fault at one of them therefore never prevents that commit.

use super::super::digest::Digest;
use super::super::effects::Transaction;
use super::super::pending::Pending;
use super::super::pieces::Piece;
use super::super::sql::{Query, Role};
use super::super::{Effect, Found, Kind, Shape, names};
use super::requests::CopyIn;
use super::{Awaited, End, HEADER_BYTES, LENGTH_BYTES};

/// The replies of a longer pipeline are reported before its end.
const HELD_MAX: usize = 16 << 10;
const COLUMN_COUNT_BYTES: usize = 2;

/// What is known about the reply that is being read.
#[derive(Default)]
struct Reply {
    shape: Option<Shape>,
    /// How many of its statements have completed.
    completed: usize,
    /// Whether the current statement has asked for the data of `COPY`.
    is_copy_in: bool,
    /// The beginning of each row that the current statement has popped.
    popped: Option<Digest>,
    /// Whether the current statement has returned a count of zero.
    has_counted_nothing: bool,
    /// The position of its last write in the transaction.
    write: Option<usize>,
}

/// A reply that has ended, and has not been reported.
struct Held {
    found: Found,
    /// The value of `Replies::received` at its end.
    end: usize,
    write: Option<usize>,
}

#[derive(Default)]
pub(super) struct Replies {
    pub copy: CopyIn,
    current: Reply,
    held: Vec<Held>,
    /// How many of those belong to transactions that `COMMIT` or `ROLLBACK` has ended.
    settled: usize,
    received: usize,
    pub transaction: Transaction,
    /// Whether there was an error since the last `ReadyForQuery`.
    has_failed: bool,
}

impl Replies {
    pub fn take(&mut self, tag: u8, body: Piece<'_>, pending: &mut Pending<Awaited>) -> Vec<Found> {
        if tag == b'Z' {
            self.skip_to_sync(pending);
        }
        self.received = self.received.wrapping_add(HEADER_BYTES).wrapping_add(body.length);
        if tag == b'A' {
            return Vec::from_iter(notification(body.kept));
        }
        let Some(Awaited { end, query, .. }) = pending.first() else { return Vec::new() };
        let end = *end;
        self.note(tag, body.kept, query);
        let last_tags: &[u8] = match end {
            End::Ready => b"Z",
            End::Answer(b'P') => b"1E",
            End::Answer(b'D') => b"TnE",
            End::Answer(_) | End::Pipelined => b"CIsE",
        };
        if !last_tags.contains(&tag) {
            return Vec::new();
        }
        self.hold(pending);
        if end == End::Pipelined && self.held.len() < HELD_MAX { Vec::new() } else { self.release() }
    }

    /// Whether the reply that is being read is an error.
    pub fn has_error(&self) -> bool {
        self.current.shape == Some(Shape::Error)
    }

    fn note(&mut self, tag: u8, body: &[u8], query: &Query) {
        if tag == b'D' && query.is_pop(self.current.completed) {
            self.current.popped.get_or_insert_default().field(body);
        }
        if tag == b'D' && query.is_counting(self.current.completed) {
            self.current.has_counted_nothing = begins_with_zero(body);
        }
        match tag {
            b'E' => {
                self.current.shape = Some(Shape::Error);
                self.has_failed = true;
            }
            // A row of nothing but nulls is how a function says that it has found nothing.
            b'D' if body.iter().skip(COLUMN_COUNT_BYTES).any(|byte| *byte != 0xff) => {
                self.current.shape = Some(Shape::Value)
            }
            b'G' => {
                self.current.is_copy_in = true;
                self.copy.awaits_data = true;
            }
            b'C' => self.complete(body.strip_suffix(b"\0").unwrap_or(body), query),
            // The client wanted only the first rows, so no tag follows. A write has nevertheless run to its end.
            b's' if query.role(0) == Role::Write => self.add_write(query, None),
            b'Z' => self.become_ready(body),
            _ => {}
        }
    }

    /// Takes the tag of a statement that has succeeded, such as `INSERT 0 1`.
    fn complete(&mut self, command_tag: &[u8], query: &Query) {
        let verb = command_tag.split(|byte| *byte == b' ').next().unwrap_or_default();
        let has_rows = !command_tag.ends_with(b" 0");
        let is_copy_in = std::mem::take(&mut self.current.is_copy_in);
        match (verb, query.role(self.current.completed)) {
            (b"INSERT" | b"UPDATE" | b"DELETE" | b"MERGE", _) if has_rows => {
                self.current.shape = Some(Shape::Value);
                self.add_write(query, None);
            }
            (b"SELECT", Role::Write) | (b"CALL", _) if has_rows => self.add_write(query, None),
            (b"COPY", _) if has_rows && is_copy_in => self.add_write(query, Some(self.copy.data)),
            (b"SAVEPOINT", Role::Savepoint(name)) => self.transaction.set_savepoint(name),
            (b"RELEASE", Role::Release(name)) => self.transaction.release(name),
            (b"ROLLBACK", Role::RollbackTo(name)) => self.transaction.roll_back_to(name),
            (b"COMMIT", _) => {
                self.transaction.commit();
                self.settled = self.held.len();
            }
            // This is also the answer to the `COMMIT` of a failed transaction. The fate of a prepared one is not followed.
            _ if verb == b"ROLLBACK" || command_tag == b"PREPARE TRANSACTION" => {
                self.transaction.roll_back();
                self.settled = self.held.len();
            }
            _ => {}
        }
        self.current.popped = None;
        self.current.has_counted_nothing = false;
        self.current.completed += 1;
    }

    fn add_write(&mut self, query: &Query, data: Option<u64>) {
        let Some(mut write) = query.write(self.current.completed) else { return };
        if let Some(data) = data.or(self.current.popped.as_ref().map(Digest::finish)) {
            write.digest = Digest::of_all(&[write.digest, data]);
        }
        // It stays a write, because the count may leave out another of its parts.
        write.is_idempotent |= self.current.has_counted_nothing;
        self.current.write = Some(self.transaction.add(write));
    }

    /// Ends the implicit transaction if the server is idle. Each held reply gets its own write, and the last the others.
    fn become_ready(&mut self, status: &[u8]) {
        let has_failed = std::mem::take(&mut self.has_failed);
        self.copy.awaits_data = false;
        if status != b"I" {
            return;
        }
        let mut writes = Vec::from_iter(self.transaction.end().into_iter().map(Some));
        if has_failed {
            writes.clear();
        }
        for held in &mut self.held[self.settled..] {
            let own = held.write.and_then(|at| writes.get_mut(at)?.take());
            if held.found.effect == Effect::Uncommitted {
                held.found.effect = Effect::of(Vec::from_iter(own));
            }
        }
        writes.into_iter().flatten().for_each(|write| _ = self.transaction.add(write));
        self.transaction.commit();
    }

    /// After an error, the server skips everything up to the next `Sync`. Those statements have failed too.
    fn skip_to_sync(&mut self, pending: &mut Pending<Awaited>) {
        while pending.first().is_some_and(|awaited| awaited.end != End::Ready) {
            self.current.shape = Some(Shape::Error);
            self.hold(pending);
        }
        if self.has_failed && !self.held.is_empty() {
            self.current.shape = Some(Shape::Error);
        }
    }

    fn hold(&mut self, pending: &mut Pending<Awaited>) {
        let Reply { shape, write, .. } = std::mem::take(&mut self.current);
        let Some((mut found, awaited)) = pending.reply(shape.unwrap_or(Shape::Empty)) else { return };
        found.effect = self.transaction.take_effect();
        found.request = awaited.query.write(0).map(|write| write.digest);
        self.held.push(Held { found, end: self.received, write });
    }

    fn release(&mut self) -> Vec<Found> {
        self.settled = 0;
        let report = |held: Held| Found { bytes_ago: self.received.wrapping_sub(held.end), ..held.found };
        self.held.drain(..).map(report).collect()
    }
}

/// Whether the first column of a row is 0 or false, as text or in binary.
fn begins_with_zero(row: &[u8]) -> bool {
    let Some((length, rest)) = row.get(COLUMN_COUNT_BYTES..).and_then(<[u8]>::split_first_chunk) else {
        return false;
    };
    let value = rest.get(..u32::from_be_bytes(*length) as usize);
    matches!(value, Some(b"0" | b"f" | [0] | [0, 0, 0, 0] | [0, 0, 0, 0, 0, 0, 0, 0]))
}

fn notification(body: &[u8]) -> Option<Found> {
    let channel = body.get(LENGTH_BYTES..)?.split(|byte| *byte == 0).next()?;
    Some(Found::new(Kind::Push, names::shortened(&format!("NOTIFY {}", names::word(channel)))))
}
