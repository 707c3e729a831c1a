//! HTTP/1.1. Section 6 of RFC 9112 says where a body ends.

use super::pending::Pending;
use super::pieces::{KEPT_MAX, Want};
use super::{Decoded, Decoder, Shape, Side, Undecodable, names};
use httparse::{EMPTY_HEADER, Header, Request, Response, Status};

const METHODS: [&str; 7] = ["GET ", "HEAD ", "POST ", "PUT ", "PATCH ", "DELETE ", "OPTIONS "];
const HEADERS_MAX: usize = 128;

pub(super) fn is_request(prefix: &[u8]) -> bool {
    METHODS.iter().any(|method| prefix.starts_with(method.as_bytes()))
}

/// The part of a message that comes next.
enum Part {
    /// The lines so far.
    Head(Vec<u8>),
    Body(usize),
    ChunkSize,
    Chunk(usize),
    Trailers,
}

impl Default for Part {
    fn default() -> Part {
        Part::Head(Vec::new())
    }
}

impl Part {
    /// Returns the head that this piece completes.
    fn take(&mut self, piece: &[u8]) -> Result<Option<Vec<u8>>, Undecodable> {
        const LINE_END: usize = 2;
        let is_blank = piece.trim_ascii().is_empty();
        match self {
            Part::Head(lines) if lines.len() > KEPT_MAX => return Err(Undecodable),
            Part::Head(lines) if is_blank && lines.is_empty() => {}
            Part::Head(lines) => {
                lines.extend_from_slice(piece);
                return Ok(is_blank.then(|| std::mem::take(lines)));
            }
            Part::ChunkSize => match httparse::parse_chunk_size(piece) {
                Ok(Status::Complete((_, 0))) => *self = Part::Trailers,
                Ok(Status::Complete((_, size))) => {
                    *self = Part::Chunk((size as usize).saturating_add(LINE_END))
                }
                _ => return Err(Undecodable),
            },
            Part::Chunk(_) => *self = Part::ChunkSize,
            Part::Trailers if !is_blank => {}
            Part::Body(_) | Part::Trailers => *self = Part::default(),
        }
        Ok(None)
    }

    /// The body that these headers announce, if they do.
    fn body(headers: &[Header<'_>]) -> Option<Part> {
        let value =
            |name: &str| Some(headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?.value);
        if value("transfer-encoding").is_some() {
            return Some(Part::ChunkSize);
        }
        str::from_utf8(value("content-length")?).ok()?.trim().parse().ok().map(Part::Body)
    }
}

#[derive(Default)]
pub(super) struct Http {
    from_client: Part,
    from_server: Part,
    /// Whether each request was `HEAD`, whose reply only describes a body.
    pending: Pending<bool>,
}

impl Http {
    fn request(&mut self, head: &[u8]) -> Decoded {
        let mut headers = [EMPTY_HEADER; HEADERS_MAX];
        let mut request = Request::new(&mut headers);
        request.parse(head).map_err(|_| Undecodable)?;
        let (method, target) = request.method.zip(request.path).ok_or(Undecodable)?;
        self.from_client = Part::body(request.headers).unwrap_or_default();
        // A whole URL may contain a password, and a query has values.
        let path = target.split_once("://").filter(|_| !target.starts_with('/'));
        let path = path.map_or(target, |(_, rest)| rest.find('/').map_or("/", |at| &rest[at..]));
        let path = path.split(['?', '#']).next().unwrap_or_default();
        self.pending.request(
            names::shortened(&format!("{method} {}", names::word(path.as_bytes()))),
            method == "HEAD",
        )
    }

    fn reply(&mut self, head: &[u8]) -> Decoded {
        let mut headers = [EMPTY_HEADER; HEADERS_MAX];
        let mut response = Response::new(&mut headers);
        response.parse(head).map_err(|_| Undecodable)?;
        let code = response.code.ok_or(Undecodable)?;
        let body = match code {
            // The connection changes to another protocol.
            101 => return Err(Undecodable),
            100..=199 => return Ok(None),
            204 | 304 => Part::Body(0),
            _ if self.pending.first() == Some(&true) => Part::Body(0),
            // Otherwise it ends with the connection.
            _ => Part::body(response.headers).unwrap_or(Part::Body(usize::MAX)),
        };
        let shape = match body {
            _ if code >= 400 => Shape::Error,
            Part::Body(0) => Shape::Empty,
            _ => Shape::Value,
        };
        self.from_server = body;
        Ok(self.pending.reply(shape))
    }
}

impl Decoder for Http {
    fn protocol(&self) -> &'static str {
        "http"
    }

    fn want(&self, side: Side) -> Want {
        match if side == Side::Client { &self.from_client } else { &self.from_server } {
            Part::Body(length) | Part::Chunk(length) => Want::Skim(*length),
            Part::Head(_) | Part::ChunkSize | Part::Trailers => Want::Line,
        }
    }

    fn take(&mut self, side: Side, piece: &[u8]) -> Decoded {
        match side {
            Side::Client => self.from_client.take(piece)?.map_or(Ok(None), |head| self.request(&head)),
            Side::Server => self.from_server.take(piece)?.map_or(Ok(None), |head| self.reply(&head)),
        }
    }
}
