//! Responses: their headers, and bodies that are streamed from a blocking thread.

use elenchus_secrets::{self as secrets, Syntax};
use futures_util::stream;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::StatusCode;
use hyper::body::{Bytes, Frame};
use hyper::header::HeaderValue;
use std::io::{self, BufWriter, Write};
use tokio::sync::mpsc;

pub type Body = UnsyncBoxBody<Bytes, io::Error>;
pub type Response = hyper::Response<Body>;

/// A stream holds a few chunks in memory; then it waits for the client.
const CHUNK_BYTES: usize = 64 << 10;
const CHUNKS_MAX: usize = 4;

/// How a browser may treat a body: its media type and its content security policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind(&'static str, &'static str);

const HTML: &str = "text/html; charset=utf-8";
const INERT: &str = "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src data:";

impl Kind {
    /// A page that the server has rendered. It has the rest of its policy in its head.
    pub const PAGE: Kind = Kind(HTML, "frame-ancestors 'none'");
    pub const SCRIPT: Kind = Kind("text/javascript; charset=utf-8", INERT);
    /// A stored report. Its scripts run in an origin of their own, so they cannot read the store.
    pub const REPORT: Kind = Kind(
        HTML,
        "sandbox allow-scripts; default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; \
         img-src data:",
    );
    /// A stored index, which needs no script.
    pub(crate) const INDEX: Kind = Kind(HTML, INERT);
    pub(crate) const PNG: Kind = Kind("image/png", INERT);
    pub(crate) const SVG: Kind = Kind("image/svg+xml", INERT);
    pub const TEXT: Kind = Kind("text/plain; charset=utf-8", INERT);
    pub(crate) const ARCHIVE: Kind = Kind("application/gzip", INERT);
}

pub fn new(Kind(media, policy): Kind, body: Body) -> Response {
    let mut response = Response::new(body);
    for (name, value) in [
        ("content-type", media),
        ("content-security-policy", policy),
        ("x-content-type-options", "nosniff"),
        ("cross-origin-resource-policy", "same-origin"),
        ("referrer-policy", "no-referrer"),
        ("cache-control", "no-cache"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// A text that the server has made, without the known secrets.
pub fn whole(kind: Kind, text: impl AsRef<str>) -> Response {
    let syntax = if kind.0 == HTML { Syntax::Markup } else { Syntax::Code };
    let text = secrets::hide_as(syntax, text.as_ref()).into_owned();
    new(kind, Full::new(Bytes::from(text)).map_err(|never| match never {}).boxed_unsync())
}

pub fn error(status: StatusCode, why: String) -> Response {
    let mut response = whole(Kind::TEXT, why + "\n");
    *response.status_mut() = status;
    response
}

/// A body that `write` produces on its own thread. An error aborts the connection, so that the client does not
/// take the part for the whole.
pub fn streamed(write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static) -> Body {
    let (sender, mut receiver) = mpsc::channel(CHUNKS_MAX);
    tokio::task::spawn_blocking(move || {
        let mut writer = BufWriter::with_capacity(CHUNK_BYTES, Chunks(sender.clone()));
        if let Err(error) = write(&mut writer).and_then(|()| writer.flush()) {
            let _ = sender.blocking_send(Err(error));
        }
    });
    StreamBody::new(stream::poll_fn(move |context| receiver.poll_recv(context))).boxed_unsync()
}

struct Chunks(mpsc::Sender<io::Result<Frame<Bytes>>>);

impl Write for Chunks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(Frame::data(Bytes::copy_from_slice(bytes))));
        sent.map(|()| bytes.len()).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
