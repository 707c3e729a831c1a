//! MySQL and MariaDB: text and prepared statements (<https://mariadb.com/kb/en/clientserver-protocol/>).
//!
//! This file finds the packets, and reads the client's. `replies` reads the server's, and `refusals` answers a
//! statement with an error.

mod parameters;
mod refusals;
mod replies;

use super::digest::Digest;
use super::editor::Edge;
use super::pending::{Pending, Prepared};
use super::pieces::{Piece, Want};
use super::sql::{Dialect, Query};
use super::{Decoded, Decoder, Found, Side, Undecodable};
use elenchus_core::call_fault::Action;
use parameters::Parameters;
use refusals::{Refusals, Types};
use replies::Replies;

const HEADER_BYTES: usize = 4;
/// The capabilities that make the rest unreadable: compression with zlib, TLS, and compression with zstd.
const UNREADABLE: u32 = 1 << 5 | 1 << 11 | 1 << 26;
const QUERY_ATTRIBUTES: u32 = 1 << 27;

type StatementId = [u8; 4];
/// With this id, a client of MariaDB executes the statement that it has just asked to prepare.
const LAST_PREPARED: StatementId = [0xff; 4];

#[derive(Clone, Copy)]
struct Header {
    length: usize,
    /// 0 in a command, and 1 in the first packet of its reply.
    sequence: u8,
}

enum Awaited {
    Login,
    Result(Query),
    /// The answer to a command that resets the session, and so rolls back.
    Reset,
    /// The id of this statement.
    Id(Query),
}

struct Statement {
    query: Query,
    /// How many parameters it has, if the server has said so.
    parameters: Option<usize>,
}

#[derive(Default)]
pub(super) struct Mysql {
    /// The header of the packet whose body each side sends next.
    from_client: Option<Header>,
    from_server: Option<Header>,
    /// The client's, once it has logged in.
    capabilities: Option<u32>,
    prepared: Prepared<StatementId, Statement>,
    /// The long parameters that the client has sent ahead of the next execution.
    long_data: Option<Digest>,
    replies: Replies,
    refusals: Refusals,
    /// What the client gets instead of the server's last packet.
    replacement: Option<Vec<u8>>,
    pending: Pending<Awaited>,
}

impl Mysql {
    fn log_in(&mut self, body: &[u8]) -> Decoded {
        let capabilities = u32::from_le_bytes(*body.first_chunk().ok_or(Undecodable)?);
        if capabilities & UNREADABLE != 0 {
            return Err(Undecodable);
        }
        self.capabilities = Some(capabilities);
        Ok(vec![self.pending.request("connect".into(), Awaited::Login)?])
    }

    fn request(&mut self, header: Header, body: Piece<'_>) -> Decoded {
        const LONG_DATA_HEADER_BYTES: usize = 6;
        let sql = |text: &[u8]| Query::parse(text, body.overflow, Dialect::Mysql);
        // A stand-in would leave long parameters behind in the server. Its reply must also be the next one.
        let is_replaceable = self.long_data.is_none() && self.pending.first().is_none();
        self.refusals.types = None;
        let query = match body.kept {
            _ if header.sequence != 0 => return Ok(Vec::new()),
            // With the capability for query attributes, their number and a 1 precede the text.
            [0x03, 0, 1, text @ ..] => sql(text),
            [0x03, _, 1, ..] => Query::named("a query with attributes"),
            [0x03, text @ ..] => sql(text),
            [0x16, text @ ..] => return self.prepare(sql(text)),
            [0x17 | 0xfa, ..] => self.execution(body)?,
            [0x02, ..] => Query::named("USE"),
            [0x0e, ..] => Query::named("ping"),
            [0x11, ..] => return Ok(vec![self.pending.request("command 17".into(), Awaited::Reset)?]),
            [0x1f, ..] => return Ok(vec![self.pending.request("reset".into(), Awaited::Reset)?]),
            // Sending a long parameter, closing a statement and quitting have no reply.
            [0x18, rest @ ..] => {
                let long_data = self.long_data.get_or_insert_default();
                long_data.extend(rest.get(LONG_DATA_HEADER_BYTES..).unwrap_or_default());
                long_data.overflow(body.overflow);
                return Ok(Vec::new());
            }
            [0x19, id @ ..] => {
                id.first_chunk().into_iter().for_each(|id| _ = self.prepared.remove(id));
                return Ok(Vec::new());
            }
            [] | [0x01, ..] => return Ok(Vec::new()),
            [command, ..] => Query::named(&format!("command {command}")),
        };
        let transaction = &mut self.replies.transaction;
        transaction.holds_job |= query.takes_jobs;
        let refusals =
            if is_replaceable { refusals::possible(&query, transaction.has_writes()) } else { Vec::new() };
        Ok(vec![Found { refusals, ..self.pending.statement(query.name.clone(), Awaited::Result(query))? }])
    }

    fn reply(&mut self, header: Header, body: &[u8]) -> Option<Found> {
        let error = self.refusals.error.take_if(|_| header.sequence == 1);
        self.replacement = error.map(|error| refusals::packet(header.sequence, error));
        self.replies.take(header, error.unwrap_or(body), &mut self.pending, &mut self.prepared)
    }

    fn has_attributes(&self) -> bool {
        self.capabilities.is_some_and(|all| all & QUERY_ATTRIBUTES != 0)
    }

    fn prepare(&mut self, query: Query) -> Decoded {
        let mut unnamed = query.clone();
        unnamed.name = Query::unknown().name;
        self.prepared.add(LAST_PREPARED, Statement { query: unnamed, parameters: None });
        self.replies.transaction.holds_job |= query.takes_jobs;
        Ok(vec![self.pending.request(query.preparation().name, Awaited::Id(query))?])
    }

    fn execution(&mut self, body: Piece<'_>) -> Result<Query, Undecodable> {
        const EXECUTE: u8 = 0x17;
        let (id, arguments) = body.kept[1..].split_first_chunk().ok_or(Undecodable)?;
        let mut digest = self.long_data.take().unwrap_or_default();
        let Some(statement) = self.prepared.get(id) else { return Ok(Query::unknown()) };
        let parameters = match statement.parameters {
            Some(0) => return Ok(statement.query.clone()),
            Some(count) if body.kept[0] == EXECUTE => {
                parameters::read(arguments, count, self.has_attributes())
            }
            _ => None,
        };
        let mut parts = [arguments, &[]];
        if let Some(Parameters { nulls, types, values }) = parameters {
            let at = body.kept.len() - values.len() - types.len();
            self.refusals.types = Some(Types { statement: *id, at, bytes: types.to_vec() });
            parts = [nulls, values];
        }
        parts.iter().for_each(|part| digest.field(part));
        digest.overflow(body.overflow);
        Ok(statement.query.clone().with_parameters(Some(digest.finish())))
    }
}

impl Decoder for Mysql {
    fn protocol(&self) -> &'static str {
        "mysql"
    }

    fn holds_job(&self) -> bool {
        self.replies.transaction.holds_job
    }

    fn want(&self, side: Side) -> Want {
        match side {
            Side::Client => Want::Bytes(self.from_client.map_or(HEADER_BYTES, |header| header.length)),
            Side::Server => Want::Skim(self.from_server.map_or(HEADER_BYTES, |header| header.length)),
        }
    }

    fn take(&mut self, side: Side, piece: Piece<'_>) -> Decoded {
        let next = if side == Side::Client { &mut self.from_client } else { &mut self.from_server };
        match (next.take(), piece.kept) {
            (Some(header), body) if side == Side::Server => Ok(Vec::from_iter(self.reply(header, body))),
            (Some(_), body) if self.capabilities.is_none() => self.log_in(body),
            (Some(header), _) => self.request(header, piece),
            (None, &[low, middle, high, sequence]) => {
                *next =
                    Some(Header { length: u32::from_le_bytes([low, middle, high, 0]) as usize, sequence });
                Ok(Vec::new())
            }
            (None, _) => Err(Undecodable),
        }
    }

    fn edge(&self, side: Side) -> Edge {
        let header = if side == Side::Client { self.from_client } else { self.from_server };
        if header.is_some() { Edge::WithinMessage } else { Edge::BetweenMessages }
    }

    fn refuse(&mut self, action: Action, request: &mut Vec<u8>) {
        if let Some(Awaited::Result(query)) = self.pending.first() {
            let has_attributes = self.has_attributes();
            *request = self.refusals.refuse(action, query, has_attributes);
        }
    }

    fn rewrite(&mut self, side: Side, message: &mut Vec<u8>) {
        if side == Side::Client {
            self.refusals.restore_types(message);
        } else if let Some(replacement) = self.replacement.take() {
            *message = replacement;
        }
    }
}

/// The length-encoded number at the start, and what follows it.
fn split_number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (first, rest) = bytes.split_first()?;
    let length = match first {
        0xfc => 2,
        0xfd => 3,
        0xfe => 8,
        _ => return Some((u64::from(*first), rest)),
    };
    let (digits, rest) = rest.split_at_checked(length)?;
    Some((digits.iter().rev().fold(0, |number, digit| number << 8 | u64::from(*digit)), rest))
}
