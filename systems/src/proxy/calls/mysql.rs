//! MySQL and MariaDB: text and prepared statements (<https://mariadb.com/kb/en/clientserver-protocol/>).

use super::names::{self, Dialect};
use super::pending::{Pending, Prepared};
use super::pieces::Want;
use super::{Decoded, Decoder, Kind, Shape, Side, Undecodable};

const HEADER_BYTES: usize = 4;
/// The capabilities that make the rest unreadable: compression with zlib, TLS, and compression with zstd.
const UNREADABLE: u32 = 1 << 5 | 1 << 11 | 1 << 26;
/// The first bytes of the server's packets.
const OK: u8 = 0;
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;
/// A flag in the status of an OK packet.
const IN_TRANSACTION: u8 = 1;
/// A classic end packet is shorter than the one that has replaced it.
const CLASSIC_EOF_BYTES: usize = 5;

#[derive(Clone, Copy)]
struct Header {
    length: usize,
    /// 0 in a command, and 1 in the first packet of its reply.
    sequence: u8,
}

enum Awaited {
    Login,
    Result,
    /// The id of the statement with this name.
    Id(String),
}

/// How far a result set has been read. Its first row decides its shape, and the rest is ignored.
enum ResultSet {
    Columns(u8),
    /// A classic end packet may come first.
    AfterColumns,
    Rows,
}

#[derive(Default)]
pub(super) struct Mysql {
    /// The header of the packet whose body each side sends next.
    from_client: Option<Header>,
    from_server: Option<Header>,
    has_logged_in: bool,
    prepared: Prepared<[u8; 4]>,
    result_set: Option<ResultSet>,
    is_in_transaction: bool,
    pending: Pending<Awaited>,
}

impl Mysql {
    fn request(&mut self, header: Header, body: &[u8]) -> Decoded {
        if !std::mem::replace(&mut self.has_logged_in, true) {
            let capabilities = u32::from_le_bytes(*body.first_chunk().ok_or(Undecodable)?);
            return if capabilities & UNREADABLE == 0 {
                self.pending.request("connect".into(), Awaited::Login)
            } else {
                Err(Undecodable)
            };
        }
        let sql = |text: &[u8]| names::statement(text, Dialect::Mysql);
        let name = match body {
            _ if header.sequence != 0 => return Ok(None),
            // With the capability for query attributes, their number and a 1 precede the text.
            [0x03, 0, 1, text @ ..] => sql(text),
            [0x03, _, 1, ..] => "a query with attributes".into(),
            [0x03, text @ ..] => sql(text),
            [0x16, text @ ..] => {
                return self.pending.request(format!("prepare {}", sql(text)), Awaited::Id(sql(text)));
            }
            [0x17 | 0xfa, rest @ ..] => self.prepared.name(rest.first_chunk().ok_or(Undecodable)?),
            [0x02, ..] => "USE".into(),
            [0x0e, ..] => "ping".into(),
            [0x1f, ..] => "reset".into(),
            // Quitting, sending a long parameter and closing a statement have no reply.
            [] | [0x01 | 0x18 | 0x19, ..] => return Ok(None),
            [command, ..] => format!("command {command}"),
        };
        self.pending.statement(name, Awaited::Result)
    }

    fn reply(&mut self, header: Header, body: &[u8]) -> Option<(Kind, String)> {
        let is_result = self.result_set.is_none() && matches!(self.pending.first()?, Awaited::Result);
        let shape = match (self.pending.first()?, self.result_set.take(), body) {
            (_, Some(ResultSet::Columns(lacking)), _) => {
                self.result_set =
                    Some(if lacking > 1 { ResultSet::Columns(lacking - 1) } else { ResultSet::AfterColumns });
                return None;
            }
            (_, Some(ResultSet::AfterColumns), [EOF, ..]) if header.length == CLASSIC_EOF_BYTES => {
                self.result_set = Some(ResultSet::Rows);
                return None;
            }
            (_, Some(_), [EOF, ..]) => Shape::Empty,
            (Awaited::Login, _, [ERROR, ..]) | (_, Some(_), [ERROR, ..]) => Shape::Error,
            (_, Some(_), _) => Shape::Value,
            (Awaited::Login, _, [OK, ..]) => Shape::Empty,
            (Awaited::Login, ..) => return None,
            _ if header.sequence != 1 => return None,
            (_, _, [ERROR, ..]) => Shape::Error,
            (Awaited::Id(name), _, [OK, rest @ ..]) => {
                self.prepared.add(*rest.first_chunk()?, name.clone());
                Shape::Empty
            }
            // The second byte is the number of rows that have changed.
            (_, _, [OK, 0, ..]) => Shape::Empty,
            (_, _, [columns @ 1..=250] | [columns @ 1..=250, 1]) => {
                self.result_set = Some(ResultSet::Columns(*columns));
                return None;
            }
            // MariaDB leaves out the columns that the client already knows.
            (_, _, [1..=250, 0]) => {
                self.result_set = Some(ResultSet::AfterColumns);
                return None;
            }
            _ => Shape::Value,
        };
        if is_result && let Some(status) = status(body) {
            self.is_in_transaction = status & IN_TRANSACTION != 0;
        }
        self.pending.reply(shape)
    }
}

/// The low byte of the status in an OK packet. It follows the number of rows and the last id.
fn status(body: &[u8]) -> Option<u8> {
    let after_number = |bytes: &'_ [u8]| match bytes.first()? {
        0xfc => Some(3),
        0xfd => Some(4),
        0xfe => Some(9),
        _ => Some(1),
    };
    let rows = body.strip_prefix(&[OK])?;
    let id = rows.get(after_number(rows)?..)?;
    id.get(after_number(id)?).copied()
}

impl Decoder for Mysql {
    fn protocol(&self) -> &'static str {
        "mysql"
    }

    fn is_in_transaction(&self) -> bool {
        self.is_in_transaction
    }

    fn want(&self, side: Side) -> Want {
        match side {
            Side::Client => Want::Bytes(self.from_client.map_or(HEADER_BYTES, |header| header.length)),
            Side::Server => Want::Skim(self.from_server.map_or(HEADER_BYTES, |header| header.length)),
        }
    }

    fn take(&mut self, side: Side, piece: &[u8]) -> Decoded {
        let next = if side == Side::Client { &mut self.from_client } else { &mut self.from_server };
        match (next.take(), piece) {
            (Some(header), _) if side == Side::Client => self.request(header, piece),
            (Some(header), _) => Ok(self.reply(header, piece)),
            (None, &[low, middle, high, sequence]) => {
                *next =
                    Some(Header { length: u32::from_le_bytes([low, middle, high, 0]) as usize, sequence });
                Ok(None)
            }
            (None, _) => Err(Undecodable),
        }
    }
}
