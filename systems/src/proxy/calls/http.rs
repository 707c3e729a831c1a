//! HTTP/1.1. Section 6 of RFC 9112 says where a body ends.

use super::digest::Digest;
use super::pending::Pending;
use super::pieces::{KEPT_MAX, Piece, Want};
use super::{Decoded, Decoder, Effect, Found, Shape, Side, Undecodable, Write, names};
use elenchus_core::call_fault::Action;
use httparse::{EMPTY_HEADER, Header, Request, Response, Status};

const METHODS: [&str; 7] = ["GET ", "HEAD ", "POST ", "PUT ", "PATCH ", "DELETE ", "OPTIONS "];
const HEADERS_MAX: usize = 128;
const LINE_END: usize = 2;

pub(super) fn is_request(prefix: &[u8]) -> bool {
    METHODS.iter().any(|method| prefix.starts_with(method.as_bytes()))
}

/// What a gateway answers when it refuses this call. A wait before the retry could outlast a test's deadline, so it asks
/// for none.
pub(crate) fn refusal(action: Action, call: &str) -> String {
    let status = if action == Action::Http429 { "429 Too Many Requests" } else { "503 Service Unavailable" };
    let body = if call.starts_with("HEAD ") { "" } else { status };
    format!(
        "HTTP/1.1 {status}\r\nRetry-After: 0\r\nContent-Type: text/plain\r\nContent-Length: {}\r\n\
         Connection: close\r\n\r\n{body}",
        status.len()
    )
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
        if header(headers, "transfer-encoding").is_some() {
            return Some(Part::ChunkSize);
        }
        str::from_utf8(header(headers, "content-length")?).ok()?.trim().parse().ok().map(Part::Body)
    }
}

fn header<'h>(headers: &[Header<'h>], name: &str) -> Option<&'h [u8]> {
    Some(headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?.value)
}

/// What a request does, in any version of HTTP.
pub(super) enum Awaited {
    Read,
    /// The reply to `HEAD` only describes a body.
    Head,
    Write {
        digest: Digest,
        is_idempotent: bool,
    },
}

impl Awaited {
    /// Returns the name of the call too. `key` is the header `Idempotency-Key`.
    pub fn of(method: &str, target: &str, key: Option<&[u8]>) -> (String, Awaited) {
        // A query has values.
        let path = target.split(['?', '#']).next().unwrap_or_default();
        let name = format!("{} {}", names::identifier(method.as_bytes()), names::word(path.as_bytes()));
        let name = names::shortened(&name);
        let is_idempotent = match method {
            "HEAD" => return (name, Awaited::Head),
            "PUT" | "DELETE" => true,
            "POST" | "PATCH" => key.is_some(),
            _ => return (name, Awaited::Read),
        };
        // Other headers, such as dates and signatures, differ between two attempts.
        let mut digest = Digest::default();
        digest.field(method.as_bytes());
        digest.field(target.as_bytes());
        digest.field(key.unwrap_or_default());
        (name, Awaited::Write { digest, is_idempotent })
    }

    pub fn add_body(&mut self, kept: &[u8], overflow: Option<u64>) {
        if let Awaited::Write { digest, .. } = self {
            digest.extend(kept);
            digest.overflow(overflow);
        }
    }

    /// Adds the effect of a response with this status.
    pub fn answer(self, mut found: Found, code: u16) -> Found {
        let Awaited::Write { digest, is_idempotent } = self else { return found };
        let digest = digest.finish();
        found.request = Some(digest);
        // A form that was accepted redirects to its result.
        if matches!(code, 200..=299 | 302 | 303) {
            let write = Write { call: found.name.clone(), digest, is_idempotent };
            found.effect = Effect::Committed(vec![write]);
        }
        found
    }
}

#[derive(Default)]
pub(super) struct Http {
    from_client: Part,
    from_server: Part,
    pending: Pending<Awaited>,
}

impl Http {
    fn request(&mut self, head: &[u8]) -> Decoded {
        let mut headers = [EMPTY_HEADER; HEADERS_MAX];
        let mut request = Request::new(&mut headers);
        request.parse(head).map_err(|_| Undecodable)?;
        let (method, target) = request.method.zip(request.path).ok_or(Undecodable)?;
        self.from_client = Part::body(request.headers).unwrap_or_default();
        // A whole URL may contain a password.
        let path = target.split_once("://").filter(|_| !target.starts_with('/'));
        let path = path.map_or(target, |(_, rest)| rest.find('/').map_or("/", |at| &rest[at..]));
        let (name, awaited) = Awaited::of(method, path, header(request.headers, "idempotency-key"));
        // In a pipeline, a refusal would overtake the earlier responses.
        let is_next = self.pending.first().is_none();
        let refusals = if is_next { vec![Action::Http429, Action::Http503] } else { Vec::new() };
        Ok(vec![Found { refusals, ..self.pending.request(name, awaited)? }])
    }

    /// Adds a piece of a request's body to its digest.
    fn digest_body(&mut self, piece: Piece<'_>) {
        let length = match self.from_client {
            Part::Body(length) => length,
            Part::Chunk(length) => length - LINE_END,
            Part::Head(_) | Part::ChunkSize | Part::Trailers => return,
        };
        if let Some(awaited) = self.pending.last_mut() {
            awaited.add_body(&piece.kept[..length.min(piece.kept.len())], piece.overflow);
        }
    }

    fn reply(&mut self, head: &[u8]) -> Decoded {
        let mut headers = [EMPTY_HEADER; HEADERS_MAX];
        let mut response = Response::new(&mut headers);
        response.parse(head).map_err(|_| Undecodable)?;
        let code = response.code.ok_or(Undecodable)?;
        let body = match code {
            // The connection changes to another protocol.
            101 => return Err(Undecodable),
            100..=199 => return Ok(Vec::new()),
            204 | 304 => Part::Body(0),
            _ if matches!(self.pending.first(), Some(Awaited::Head)) => Part::Body(0),
            // Otherwise it ends with the connection.
            _ => Part::body(response.headers).unwrap_or(Part::Body(usize::MAX)),
        };
        let shape = match body {
            _ if code >= 400 => Shape::Error,
            Part::Body(0) => Shape::Empty,
            _ => Shape::Value,
        };
        self.from_server = body;
        Ok(Vec::from_iter(self.pending.reply(shape).map(|(found, awaited)| awaited.answer(found, code))))
    }
}

impl Decoder for Http {
    fn protocol(&self) -> &'static str {
        "http"
    }

    fn want(&self, side: Side) -> Want {
        match if side == Side::Client { &self.from_client } else { &self.from_server } {
            Part::Body(length) | Part::Chunk(length) if side == Side::Client => Want::Bytes(*length),
            Part::Body(length) | Part::Chunk(length) => Want::Skim(*length),
            Part::Head(_) | Part::ChunkSize | Part::Trailers => Want::Until(b'\n'),
        }
    }

    fn take(&mut self, side: Side, piece: Piece<'_>) -> Decoded {
        match side {
            Side::Client => {
                self.digest_body(piece);
                self.from_client.take(piece.kept)?.map_or(Ok(Vec::new()), |head| self.request(&head))
            }
            Side::Server => {
                self.from_server.take(piece.kept)?.map_or(Ok(Vec::new()), |head| self.reply(&head))
            }
        }
    }
}
