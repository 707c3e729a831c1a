//! Reads the shape and the effect of each reply from the server's packets.
//!
//! The reply to a plain query is reported at its first row, so that a fault can withhold its rows. Any other is read to
//! its end, because only the last packet says whether a transaction is open.

use super::super::effects::Transaction;
use super::super::pending::{Pending, Prepared};
use super::super::sql::{Query, Role};
use super::super::{Found, Shape};
use super::{Awaited, Header, Statement, StatementId, split_number};

/// The first bytes of the server's packets.
const OK: u8 = 0;
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;
/// Flags in the status at the end of a result.
const IN_TRANSACTION: u8 = 1;
const MORE_RESULTS: u8 = 8;
/// A classic end packet is shorter than the one that has replaced it.
const CLASSIC_EOF_BYTES: usize = 5;
/// An error has no status. These undo the whole transaction, and the others only their statement: a changed record, an
/// error during commit, a full lock table, a deadlock, and a conflict in group replication.
const ROLLING_BACK: [u16; 5] = [1020, 1180, 1206, 1213, 3101];

/// The packet that comes next in a reply.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Next {
    #[default]
    FirstResult,
    FurtherResult,
    Columns(u8),
    /// A classic end packet may come before the rows.
    AfterColumns,
    Rows,
}

/// What is known about the reply that is being read.
#[derive(Default)]
struct Reply {
    next: Next,
    /// That of its first result.
    shape: Option<Shape>,
    /// How many of its statements have completed.
    completed: usize,
    /// Whether the current result has a row.
    has_rows: bool,
}

#[derive(Default)]
pub(super) struct Replies {
    current: Reply,
    pub transaction: Transaction,
}

impl Replies {
    pub fn take(
        &mut self,
        header: Header,
        body: &[u8],
        pending: &mut Pending<Awaited>,
        prepared: &mut Prepared<StatementId, Statement>,
    ) -> Option<Found> {
        // It may follow the rows of a reply that has been reported.
        if let [ERROR, low, high, ..] = *body
            && ROLLING_BACK.contains(&u16::from_le_bytes([low, high]))
        {
            self.transaction.roll_back();
        }
        let shape = match (pending.first()?, body) {
            (Awaited::Login, [OK, ..]) => Shape::Empty,
            (Awaited::Login, [ERROR, ..]) => Shape::Error,
            (Awaited::Login, _) => return None,
            _ if self.current.next == Next::FirstResult && header.sequence != 1 => return None,
            (Awaited::Result(query), _) => self.read_result(header, body, query)?,
            (_, [ERROR, ..]) => Shape::Error,
            (Awaited::Id(query), [OK, rest @ ..]) => {
                let (id, counts) = rest.split_first_chunk()?;
                let parameters = counts.get(2..).and_then(<[u8]>::first_chunk);
                let parameters = parameters.map(|count| usize::from(u16::from_le_bytes(*count)));
                prepared.add(*id, Statement { query: query.clone(), parameters });
                Shape::Empty
            }
            (Awaited::Id(_), _) => Shape::Value,
            (Awaited::Reset, _) => {
                self.transaction.roll_back();
                if body.first() == Some(&OK) { Shape::Empty } else { Shape::Value }
            }
        };
        self.current = Reply::default();
        let (found, awaited) = pending.reply(shape)?;
        let write = if let Awaited::Result(query) = &awaited { query.write(0) } else { None };
        Some(Found {
            effect: self.transaction.take_effect(),
            request: write.map(|write| write.digest),
            ..found
        })
    }

    /// Returns the shape of the reply if it is to be reported now.
    fn read_result(&mut self, header: Header, body: &[u8], query: &Query) -> Option<Shape> {
        self.current.next = match (self.current.next, body) {
            (Next::Columns(1), _) => Next::AfterColumns,
            (Next::Columns(lacking), _) => Next::Columns(lacking - 1),
            (_, [ERROR, ..]) => return Some(self.fail(query)),
            (Next::AfterColumns, [EOF, ..]) if header.length == CLASSIC_EOF_BYTES => Next::Rows,
            (Next::AfterColumns | Next::Rows, [EOF, rest @ ..]) => {
                let status = match header.length {
                    CLASSIC_EOF_BYTES => rest.get(2).copied(),
                    _ => rows_and_status(rest).map(|(_, status)| status),
                };
                return self.end_rows(query, status);
            }
            (Next::AfterColumns | Next::Rows, _) if query.is_plain() => return Some(Shape::Value),
            (Next::AfterColumns | Next::Rows, _) => {
                self.current.has_rows = true;
                Next::Rows
            }
            (_, [OK, rest @ ..]) => {
                let (rows, status) = rows_and_status(rest).unzip();
                let has_rows = rows.is_some_and(|rows| rows > 0);
                self.complete(query, has_rows, status);
                return self.end_result(has_rows, status);
            }
            (_, [columns @ 1..=250] | [columns @ 1..=250, 1]) => Next::Columns(*columns),
            // MariaDB leaves out the columns that the client already knows.
            (_, [1..=250, 0]) => Next::AfterColumns,
            _ => return Some(self.current.shape.unwrap_or(Shape::Value)),
        };
        None
    }

    fn end_rows(&mut self, query: &Query, status: Option<u8>) -> Option<Shape> {
        let has_rows = std::mem::take(&mut self.current.has_rows);
        match query.role(self.current.completed) {
            // A procedure ends with an OK packet, after any rows.
            Role::Call => {}
            role => self.complete(query, has_rows && role == Role::Write, status),
        }
        self.end_result(has_rows, status)
    }

    fn end_result(&mut self, has_rows: bool, status: Option<u8>) -> Option<Shape> {
        let shape = *self.current.shape.get_or_insert(if has_rows { Shape::Value } else { Shape::Empty });
        self.current.next = Next::FurtherResult;
        let has_more = status.is_some_and(|status| status & MORE_RESULTS != 0);
        if has_more { None } else { Some(shape) }
    }

    /// Takes the end of a statement that has succeeded.
    fn complete(&mut self, query: &Query, has_changed_rows: bool, status: Option<u8>) {
        let position = self.current.completed;
        self.current.completed += 1;
        match query.role(position) {
            // `BEGIN` commits an open transaction.
            Role::Begin | Role::Commit => self.transaction.commit(),
            Role::Rollback => self.transaction.roll_back(),
            Role::Savepoint(name) => self.transaction.set_savepoint(name),
            Role::Release(name) => self.transaction.release(name),
            Role::RollbackTo(name) => self.transaction.roll_back_to(name),
            Role::Write | Role::Other if !has_changed_rows => {}
            Role::Write | Role::Other | Role::Call => {
                if let Some(write) = query.write(position) {
                    self.transaction.add(write);
                }
            }
        }
        if status.is_some_and(|status| status & IN_TRANSACTION == 0) {
            self.transaction.commit();
        }
    }

    fn fail(&mut self, query: &Query) -> Shape {
        if query.role(self.current.completed) == Role::Commit {
            self.transaction.roll_back();
        }
        self.current.shape.unwrap_or(Shape::Error)
    }
}

/// The number of changed rows in an OK packet, and the low byte of its status, which follows the last id.
fn rows_and_status(fields: &[u8]) -> Option<(u64, u8)> {
    let (rows, rest) = split_number(fields)?;
    let (_, rest) = split_number(rest)?;
    Some((rows, *rest.first()?))
}
