//! A POST whose body is still written while its answer is read.

use super::Lines;
use crate::proxy::Endpoint;
use hyper::body::{Body, Bytes, Frame};
use hyper::client::conn::http1::handshake;
use hyper::{Request, header};
use hyper_util::rt::TokioIo;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// Its connection is closed when it is dropped.
pub(crate) struct Duplex {
    pub lines: Lines,
    chunks: mpsc::UnboundedSender<String>,
    _driver: JoinSet<hyper::Result<()>>,
}

struct Chunks(mpsc::UnboundedReceiver<String>);

impl Body for Chunks {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.0.poll_recv(cx).map(|chunk| chunk.map(|chunk| Ok(Frame::data(chunk.into()))))
    }
}

impl Duplex {
    /// Sends the beginning of the body, and waits for the beginning of the answer.
    pub async fn open(
        endpoint: &Endpoint,
        path: &str,
        headers: &[(&str, &str)],
        first: String,
    ) -> io::Result<Duplex> {
        let stream = TokioIo::new(endpoint.connect().await?);
        let (mut sender, connection) = handshake(stream).await.map_err(io::Error::other)?;
        let (mut driver, (chunks, body)) = (JoinSet::new(), mpsc::unbounded_channel());
        driver.spawn_local(connection);
        _ = chunks.send(first);
        // On a connection that is kept alive, Go's server discards the rest of the body before it answers.
        let request =
            Request::post(path).header(header::HOST, &endpoint.address).header(header::CONNECTION, "close");
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let response = sender.send_request(request.body(Chunks(body)).map_err(io::Error::other)?).await;
        let (head, body) = response.map_err(io::Error::other)?.into_parts();
        Ok(Duplex {
            lines: Lines { status: head.status.as_u16(), body, buffer: Vec::new() },
            chunks,
            _driver: driver,
        })
    }

    /// Continues the body. If the connection has broken, the next read says so.
    pub fn write(&self, chunk: String) {
        _ = self.chunks.send(chunk);
    }
}
