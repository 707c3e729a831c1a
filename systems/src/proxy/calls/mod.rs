//! Splits the traffic of a connection into calls, and gives each a name that is the same in every run, and reads
//! from each reply which writes have taken effect.
//!
//! Only its `editor` changes any traffic. Whatever it cannot understand becomes exchanges of bytes, and its memory is bounded.
//!
//! | module | purpose |
//! |---|---|
//! | `pieces` | cuts a stream into the lines and blocks that a decoder asks for |
//! | `names` | removes values from names, and matches the names in campaigns |
//! | `pending` | matches replies with their requests |
//! | `effects` | writes, and the transactions in which they wait |
//! | `editor` | replaces a request and its reply, so that the server refuses it |
//! | `digest` | the hash that identifies a write |
//! | `resends` | the writes that a server recognises when it gets them again |
//! | `sql` | what the text of a statement says that its reply does not |
//! | `amqp`, `http`, `http2`, `kafka`, `mongodb`, `mysql`, `postgres`, `redis` | one protocol each |

mod amqp;
mod digest;
mod editor;
mod effects;
mod http;
mod http2;
mod kafka;
mod mongodb;
mod mysql;
mod names;
mod pending;
mod pieces;
mod postgres;
mod redis;
mod resends;
mod sql;
#[cfg(test)]
mod tests;

pub(crate) use editor::Editor;
pub(crate) use effects::{Effect, Write};
pub(crate) use http::refusal as http_refusal;
pub use names::is_named;
pub use redis::is_greeting as is_redis_greeting;

use editor::Edge;
use elenchus_core::application_call::UNKNOWN_PROTOCOL;
use elenchus_core::call_fault::{Action, Loss};
use elenchus_host::redirect::protocol::{opens_mysql, opens_postgres, opens_redis};
use pieces::{Piece, Pieces, Want};

/// So many bytes tell the protocols apart, except MongoDB.
const PREFIX_BYTES: usize = 8;
/// The later exchanges of a connection share one name.
const NUMBERED_EXCHANGES: usize = 8;

/// Who has sent some bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    Server,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Request,
    Reply(Shape),
    /// The server has sent it unasked.
    Push,
}

/// Losing an empty reply is often harmless, and losing one with a job is not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    Empty,
    Value,
    Error,
}

impl Shape {
    pub fn name(self) -> &'static str {
        match self {
            Shape::Empty => "empty",
            Shape::Value => "value",
            Shape::Error => "error",
        }
    }
}

/// A reply has the name of its request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Message {
    pub protocol: &'static str,
    pub kind: Kind,
    pub name: String,
    /// What a script does, such as `HSET, LPUSH`, if its text has been seen. It is not part of the name.
    pub detail: String,
    /// Only in a reply.
    pub effect: Effect,
    /// Only in a reply: the digest of its request, if that could have changed data.
    pub request: Option<u64>,
    /// Only in a request: the errors with which a real server could answer it now.
    pub refusals: Vec<Action>,
    /// Only in a reply: the server has only asked for more, and the driver goes on with the same call.
    pub is_interim: bool,
    pub loss: Loss,
}

/// Where a message has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    /// How many of the watched bytes follow it.
    pub unread: usize,
}

/// The rest of the connection cannot be decoded.
struct Undecodable;

/// A message as its decoder reports it.
struct Found {
    kind: Kind,
    name: String,
    detail: String,
    effect: Effect,
    request: Option<u64>,
    refusals: Vec<Action>,
    is_interim: bool,
    loss: Loss,
    /// How many bytes the decoder has taken since its end, because its effect was not known before.
    bytes_ago: usize,
}

impl Found {
    fn new(kind: Kind, name: String) -> Found {
        Found {
            kind,
            name,
            detail: String::new(),
            effect: Effect::None,
            request: None,
            refusals: Vec::new(),
            is_interim: false,
            loss: Loss::Unknown,
            bytes_ago: 0,
        }
    }

    fn into_message(self, protocol: &'static str) -> Message {
        let Found { kind, name, detail, effect, request, refusals, is_interim, loss, bytes_ago: _ } = self;
        Message { protocol, kind, name, detail, effect, request, refusals, is_interim, loss }
    }
}

/// The messages that a piece has completed.
type Decoded = Result<Vec<Found>, Undecodable>;

/// The state of one connection in one protocol.
trait Decoder: Send {
    fn protocol(&self) -> &'static str;

    /// The next piece that this side sends. It must not change until that is taken.
    fn want(&self, side: Side) -> Want;

    /// Takes that piece.
    fn take(&mut self, side: Side, piece: Piece<'_>) -> Decoded;

    /// Whether its transaction takes jobs with `SKIP LOCKED`, and is still open. A rollback returns them to their queue.
    fn holds_job(&self) -> bool {
        false
    }

    /// See [`Conversation::is_amid_error`].
    fn is_amid_error(&self) -> bool {
        false
    }

    /// Where the pieces that this side has sent end. The remaining methods serve only the [`Editor`].
    fn edge(&self, _side: Side) -> Edge {
        Edge::Unknown
    }

    /// Puts a stand-in in place of the request that it has just reported with this among its `refusals`.
    fn refuse(&mut self, _action: Action, _request: &mut Vec<u8>) {}

    /// Changes the message that it has just taken, if an earlier refusal calls for that.
    fn rewrite(&mut self, _side: Side, _message: &mut Vec<u8>) {}
}

/// Watches both directions of one connection.
#[derive(Default)]
pub(crate) struct Conversation {
    state: State,
}

enum State {
    /// The first bytes, of which there are too few so far, and who has sent them.
    New(Vec<u8>, Option<Side>),
    Decoding {
        decoder: Box<dyn Decoder>,
        from_client: Pieces,
        from_server: Pieces,
    },
    Opaque {
        exchanges: usize,
        last: Option<Side>,
    },
}

impl Default for State {
    fn default() -> State {
        State::New(Vec::new(), None)
    }
}

impl State {
    const OPAQUE: State = State::Opaque { exchanges: 0, last: None };
}

impl Conversation {
    /// Reports each message whose name and effect these bytes complete.
    ///
    /// The replies of a PostgreSQL pipeline are reported together, once it is known whether it has committed.
    pub fn watch(&mut self, side: Side, bytes: &[u8], report: &mut dyn FnMut(Message, Position)) {
        match &mut self.state {
            State::New(prefix, first) if first.is_none_or(|first| first == side) => {
                *first = Some(side);
                let mut rest = bytes;
                while !is_whole_prefix(side, prefix)
                    && let Some(byte) = rest.split_off_first()
                {
                    prefix.push(*byte);
                }
                if is_whole_prefix(side, prefix) {
                    let prefix = std::mem::take(prefix);
                    let decoding = |decoder| State::Decoding {
                        decoder,
                        from_client: Pieces::default(),
                        from_server: Pieces::default(),
                    };
                    self.state = recognise(side, &prefix).map_or(State::OPAQUE, decoding);
                    self.watch(side, &prefix, &mut |message, position| {
                        report(message, Position { unread: position.unread + rest.len() });
                    });
                    self.watch(side, rest, report);
                }
            }
            State::New(prefix, first) => {
                let (prefix, first) = (std::mem::take(prefix), first.unwrap_or(side));
                self.state = State::OPAQUE;
                self.watch(first, &prefix, &mut |message, _| {
                    report(message, Position { unread: bytes.len() });
                });
                self.watch(side, bytes, report);
            }
            State::Decoding { decoder, from_client, from_server } => {
                let pieces = if side == Side::Client { from_client } else { from_server };
                if decode(&mut **decoder, pieces, side, bytes, report).is_err() {
                    self.state = State::OPAQUE;
                }
            }
            State::Opaque { last, .. } if *last == Some(side) || bytes.is_empty() => {}
            State::Opaque { exchanges, last } => {
                *last = Some(side);
                *exchanges += usize::from(side == Side::Client);
                report(exchange(side, *exchanges), Position { unread: 0 });
            }
        }
    }

    /// Whether the server has sent an error on which a driver would act, and is about to end that reply.
    pub fn is_amid_error(&self) -> bool {
        matches!(&self.state, State::Decoding { decoder, .. } if decoder.is_amid_error())
    }

    /// How many of these bytes belong to the next piece; at least one.
    fn piece_length(&self, side: Side, bytes: &[u8]) -> usize {
        let length = match &self.state {
            State::New(prefix, _) => PREFIX_BYTES.saturating_sub(prefix.len()),
            State::Decoding { decoder, from_client, from_server } => {
                let pieces = if side == Side::Client { from_client } else { from_server };
                pieces.end(decoder.want(side), bytes).unwrap_or(bytes.len())
            }
            State::Opaque { .. } => bytes.len(),
        };
        length.max(1).min(bytes.len())
    }

    fn edge(&self, side: Side) -> Edge {
        let State::Decoding { decoder, from_client, from_server } = &self.state else { return Edge::Unknown };
        let pieces = if side == Side::Client { from_client } else { from_server };
        match decoder.edge(side) {
            Edge::BetweenMessages if pieces.has_begun() => Edge::WithinMessage,
            edge => edge,
        }
    }

    fn decoder(&mut self) -> Option<&mut Box<dyn Decoder>> {
        if let State::Decoding { decoder, .. } = &mut self.state { Some(decoder) } else { None }
    }
}

fn is_whole_prefix(side: Side, prefix: &[u8]) -> bool {
    let may_be_mongodb = side == Side::Client && mongodb::may_open(prefix);
    prefix.len() >= if may_be_mongodb { mongodb::HEADER_BYTES } else { PREFIX_BYTES }
}

fn recognise(side: Side, prefix: &[u8]) -> Option<Box<dyn Decoder>> {
    Some(match side {
        _ if http2::opens(side, prefix) => Box::new(http2::Http2::default()),
        Side::Server if opens_mysql(prefix) => Box::new(mysql::Mysql::default()),
        Side::Server => return None,
        Side::Client if prefix == amqp::HEADER => Box::new(amqp::Amqp::default()),
        Side::Client if mongodb::opens(prefix) => Box::new(mongodb::MongoDb::default()),
        Side::Client if kafka::opens(prefix) => Box::new(kafka::Kafka::default()),
        Side::Client if opens_postgres(prefix) => Box::new(postgres::Postgres::default()),
        Side::Client if opens_redis(prefix) => Box::new(redis::Redis::default()),
        Side::Client if http::is_request(prefix) => Box::new(http::Http::default()),
        Side::Client => return None,
    })
}

fn decode(
    decoder: &mut dyn Decoder,
    pieces: &mut Pieces,
    side: Side,
    mut bytes: &[u8],
    report: &mut dyn FnMut(Message, Position),
) -> Result<(), Undecodable> {
    let watched = bytes.len();
    while let Some(piece) = pieces.next(decoder.want(side), &mut bytes) {
        for found in decoder.take(side, piece)? {
            let position = Position { unread: bytes.len().saturating_add(found.bytes_ago).min(watched) };
            let loss = if decoder.holds_job() { Loss::Turn } else { found.loss };
            report(Found { loss, ..found }.into_message(decoder.protocol()), position);
        }
    }
    Ok(())
}

/// In an unknown protocol, an exchange is what the client sends and what the server sends next.
fn exchange(side: Side, number: usize) -> Message {
    let (kind, name) = match number {
        0 => (Kind::Push, "greeting".to_owned()),
        _ => {
            let kind = if side == Side::Client { Kind::Request } else { Kind::Reply(Shape::Value) };
            let name = if number <= NUMBERED_EXCHANGES {
                format!("exchange {number}")
            } else {
                "a later exchange".to_owned()
            };
            (kind, name)
        }
    };
    Found::new(kind, name).into_message(UNKNOWN_PROTOCOL)
}
