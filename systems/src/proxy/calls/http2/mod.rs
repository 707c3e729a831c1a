//! HTTP/2 without TLS or an upgrade (RFC 9113), as gRPC uses it.
//!
//! This file finds the frames and the headers of each stream. `grpc` says what a stream of that kind means.

mod grpc;

use super::http::Awaited;
use super::pending::Unanswered;
use super::pieces::{KEPT_MAX, Piece, Want, big_endian};
use super::{Decoded, Decoder, Found, Kind, Shape, Side, Undecodable};
use grpc::Rpc;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEADER_BYTES: usize = 9;
const PRIORITY_BYTES: usize = 5;
/// A larger table of headers is not decoded.
const TABLE_MAX: usize = 1 << 20;
/// Types of frame.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PUSH_PROMISE: u8 = 5;
const CONTINUATION: u8 = 9;
/// Their flags.
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 0x20;

/// Whether these first bytes are a side's preface. A server need not wait for the client's.
pub(super) fn opens(side: Side, prefix: &[u8]) -> bool {
    match side {
        Side::Client => PREFACE.starts_with(prefix),
        Side::Server => matches!(prefix, [0, 0, length, SETTINGS, 0, 0, 0, 0] if length % 6 == 0),
    }
}

#[derive(Clone, Copy)]
struct Frame {
    length: usize,
    kind: u8,
    flags: u8,
    stream: usize,
}

impl Frame {
    fn read(header: &[u8]) -> Option<Frame> {
        let stream = big_endian(header.get(5..)?)? & 0x7fff_ffff;
        Some(Frame { length: big_endian(header)? >> 8, kind: header[3], flags: header[4], stream })
    }

    fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// The payload of `DATA` or `HEADERS` without its padding and priority.
    fn content(self, payload: Piece<'_>) -> Option<Piece<'_>> {
        let padding = if self.has(PADDED) { usize::from(*payload.kept.first()?) } else { 0 };
        let priority = if self.kind == HEADERS && self.has(PRIORITY) { PRIORITY_BYTES } else { 0 };
        let start = usize::from(self.has(PADDED)) + priority;
        let end = payload.length.checked_sub(padding)?;
        let kept = payload.kept.get(start..end.min(payload.kept.len()))?;
        Some(Piece { kept, length: end - start, ..payload })
    }
}

/// The headers that matter.
#[derive(Default)]
struct Head {
    method: String,
    path: String,
    content_type: String,
    idempotency_key: String,
    status: String,
    grpc_status: String,
}

/// What one side sends.
struct Direction {
    /// The frame whose payload comes next.
    frame: Option<Frame>,
    /// The compressed headers so far, and whether they end their stream.
    block: Vec<u8>,
    ends_stream: bool,
    table: loona_hpack::Decoder<'static>,
}

impl Default for Direction {
    fn default() -> Direction {
        let mut table = loona_hpack::Decoder::new();
        table.set_max_allowed_table_size(TABLE_MAX);
        Direction { frame: None, block: Vec::new(), ends_stream: false, table }
    }
}

impl Direction {
    /// Takes `HEADERS` or `CONTINUATION`, and returns the head that it completes.
    fn take_headers(&mut self, frame: Frame, mut payload: Piece<'_>) -> Result<Option<Head>, Undecodable> {
        if frame.kind == HEADERS {
            self.ends_stream = frame.has(END_STREAM);
            payload = frame.content(payload).ok_or(Undecodable)?;
        }
        if self.block.len() + frame.length > KEPT_MAX {
            return Err(Undecodable);
        }
        self.block.extend_from_slice(payload.kept);
        if !frame.has(END_HEADERS) {
            return Ok(None);
        }
        let mut head = Head::default();
        let decoded = self.table.decode_with_cb(&std::mem::take(&mut self.block), |name, value| {
            let field = match &*name {
                b":method" => &mut head.method,
                b":path" => &mut head.path,
                b"content-type" => &mut head.content_type,
                b"idempotency-key" => &mut head.idempotency_key,
                b":status" => &mut head.status,
                b"grpc-status" => &mut head.grpc_status,
                _ => return,
            };
            *field = String::from_utf8_lossy(&value).into();
        });
        decoded.map(|()| Some(head)).map_err(|_| Undecodable)
    }
}

enum Stream {
    Grpc(Rpc),
    Plain { name: String, awaited: Awaited },
}

#[derive(Default)]
pub(super) struct Http2 {
    has_preface: bool,
    from_client: Direction,
    from_server: Direction,
    streams: Unanswered<Stream>,
}

impl Http2 {
    fn direction(&mut self, side: Side) -> &mut Direction {
        if side == Side::Client { &mut self.from_client } else { &mut self.from_server }
    }

    fn take_frame(&mut self, side: Side, frame: Frame, payload: Piece<'_>) -> Decoded {
        match frame.kind {
            DATA => self.data(side, frame, frame.content(payload).ok_or(Undecodable)?),
            HEADERS | CONTINUATION => match self.direction(side).take_headers(frame, payload)? {
                Some(head) if side == Side::Client => self.request(frame.stream, &head),
                Some(head) => Ok(Vec::from_iter(self.response(frame.stream, &head))),
                None => Ok(Vec::new()),
            },
            RST_STREAM => {
                self.streams.remove(frame.stream);
                Ok(Vec::new())
            }
            PUSH_PROMISE => Err(Undecodable),
            _ => Ok(Vec::new()),
        }
    }

    fn request(&mut self, id: usize, head: &Head) -> Decoded {
        let are_trailers = head.method.is_empty();
        if are_trailers {
            return Ok(Vec::new());
        }
        let (name, stream) = if head.content_type.starts_with("application/grpc") {
            let rpc = Rpc::new(&head.path);
            (rpc.name.clone(), Stream::Grpc(rpc))
        } else {
            let key = Some(head.idempotency_key.as_bytes()).filter(|key| !key.is_empty());
            let (name, awaited) = Awaited::of(&head.method, &head.path, key);
            (name.clone(), Stream::Plain { name, awaited })
        };
        self.streams.add(id, stream)?;
        Ok(vec![Found::new(Kind::Request, name)])
    }

    fn response(&mut self, id: usize, head: &Head) -> Option<Found> {
        let is_last = self.from_server.ends_stream;
        let is_grpc = matches!(self.streams.get_mut(id)?, Stream::Grpc(_));
        if head.status.starts_with('1') || is_grpc && !is_last {
            return None;
        }
        match self.streams.remove(id)? {
            Stream::Grpc(rpc) => rpc.end(&head.grpc_status),
            Stream::Plain { name, awaited } => {
                let code = head.status.parse().ok()?;
                let shape = match code {
                    400.. => Shape::Error,
                    _ if is_last => Shape::Empty,
                    _ => Shape::Value,
                };
                Some(awaited.answer(Found::new(Kind::Reply(shape), name), code))
            }
        }
    }

    fn data(&mut self, side: Side, frame: Frame, data: Piece<'_>) -> Decoded {
        match (side, self.streams.get_mut(frame.stream)) {
            (Side::Client, Some(Stream::Plain { awaited, .. })) => awaited.add_body(data.kept, data.overflow),
            (Side::Client, Some(Stream::Grpc(rpc))) => rpc.add_request(data),
            (Side::Server, Some(Stream::Grpc(rpc))) => {
                let found = rpc.take_response(data);
                if frame.has(END_STREAM) {
                    self.streams.remove(frame.stream);
                }
                return found;
            }
            _ => {}
        }
        Ok(Vec::new())
    }
}

impl Decoder for Http2 {
    fn protocol(&self) -> &'static str {
        "http2"
    }

    fn want(&self, side: Side) -> Want {
        let frame = match side {
            Side::Client if !self.has_preface => return Want::Bytes(PREFACE.len()),
            Side::Client => self.from_client.frame,
            Side::Server => self.from_server.frame,
        };
        Want::Bytes(frame.map_or(HEADER_BYTES, |frame| frame.length))
    }

    fn take(&mut self, side: Side, piece: Piece<'_>) -> Decoded {
        if side == Side::Client && !self.has_preface {
            self.has_preface = true;
            return if piece.kept == PREFACE { Ok(Vec::new()) } else { Err(Undecodable) };
        }
        if let Some(frame) = self.direction(side).frame.take() {
            return self.take_frame(side, frame, piece);
        }
        self.direction(side).frame = Some(Frame::read(piece.kept).ok_or(Undecodable)?);
        Ok(Vec::new())
    }
}
