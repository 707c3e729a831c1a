//! An HTTP/1.1 connection that sends each request once: no pool, no redirect, no silent retry.

pub(crate) mod duplex;
pub(crate) mod session;

use crate::proxy::Endpoint;
use http_body_util::{BodyExt, Full, Limited};
use hyper::HeaderMap;
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::http::request::Builder;
use hyper::{Request, Response, header};
use hyper_util::rt::TokioIo;
use std::io;
use tokio::task::JoinHandle;

/// The maximal length of an answer in bytes.
const ANSWER_MAX: usize = 16 << 20;

/// A connection to one server. Closed when dropped.
#[derive(Debug)]
pub struct Connection {
    address: String,
    sender: SendRequest<Full<Bytes>>,
    driver: JoinHandle<()>,
}

/// A request.
#[derive(Clone, Debug)]
pub struct Message<'a> {
    /// `GET`, `POST`…
    pub method: &'a str,
    /// The escaped path with its query.
    pub path: &'a str,
    /// Names and values of all headers but `Host`.
    pub headers: &'a [(&'a str, &'a str)],
    /// The body.
    pub body: String,
}

/// The header of a JSON body.
pub(crate) const JSON: (&str, &str) = ("content-type", "application/json");

/// An answer that is read line by line.
#[derive(Debug)]
pub struct Lines {
    status: u16,
    body: Incoming,
    buffer: Vec<u8>,
}

/// The answer of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The status code.
    pub status: u16,
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
}

impl Answer {
    /// The header of this name, if it is text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

/// Why there is no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// Nothing was sent.
    #[error("nothing was sent: {0}")]
    Unsent(String),
    /// It is unknown whether the server executed the request.
    #[error("{0}")]
    Doubt(String),
}

impl Connection {
    /// Connects to `host:port`. Must be called inside a `LocalSet`.
    pub async fn open(address: &str) -> io::Result<Connection> {
        Connection::to(&Endpoint::direct(address.into())).await
    }

    pub(crate) async fn to(endpoint: &Endpoint) -> io::Result<Connection> {
        let stream = endpoint.connect().await?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        let driver = tokio::task::spawn_local(async move {
            // The request that waits for an answer gets the error.
            let _ = connection.await;
        });
        Ok(Connection { address: endpoint.address.clone(), sender, driver })
    }

    /// Whether the connection is known to be closed.
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Sends a GET request.
    pub async fn get(&mut self, path: &str) -> Result<Answer, RequestError> {
        self.send(Message { method: "GET", path, headers: &[JSON], body: String::new() }).await
    }

    /// Posts JSON to `path`.
    pub async fn post(&mut self, path: &str, json: String) -> Result<Answer, RequestError> {
        self.send(Message { method: "POST", path, headers: &[JSON], body: json }).await
    }

    /// Sends a message and reads the whole answer.
    pub async fn send(&mut self, message: Message<'_>) -> Result<Answer, RequestError> {
        read_whole(self.ask(message).await?).await
    }

    /// Sends a message whose answer is read line by line.
    pub async fn listen(&mut self, message: Message<'_>) -> Result<Lines, RequestError> {
        let response = self.ask(message).await?;
        Ok(Lines { status: response.status().as_u16(), body: response.into_body(), buffer: Vec::new() })
    }

    async fn ask(&mut self, message: Message<'_>) -> Result<Response<Incoming>, RequestError> {
        let request = self.request(message).map_err(|error| RequestError::Unsent(error.to_string()))?;
        self.sender.ready().await.map_err(|error| RequestError::Unsent(error.to_string()))?;
        self.sender.try_send_request(request).await.map_err(|mut error| match error.take_message() {
            // The connection has not sent it.
            Some(_) => RequestError::Unsent(error.error().to_string()),
            None => RequestError::Doubt(error.error().to_string()),
        })
    }

    fn request(&self, message: Message<'_>) -> Result<Request<Full<Bytes>>, hyper::http::Error> {
        let request = Request::builder().method(message.method).uri(message.path);
        let request = request.header(header::HOST, &self.address);
        let with = |request: Builder, (name, value): &(&str, &str)| request.header(*name, *value);
        message.headers.iter().fold(request, with).body(Full::new(Bytes::from(message.body)))
    }
}

async fn read_whole(response: Response<Incoming>) -> Result<Answer, RequestError> {
    let (head, body) = response.into_parts();
    let body = Limited::new(body, ANSWER_MAX).collect().await;
    let body = body.map_err(|error| RequestError::Doubt(error.to_string()))?;
    Ok(Answer { status: head.status.as_u16(), headers: head.headers, body: body.to_bytes() })
}

impl Lines {
    /// The status code.
    pub fn status(&self) -> u16 {
        self.status
    }

    /// The next line, without its end; `None` at the end of the answer. An incomplete line
    /// is kept if the future is dropped.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, RequestError> {
        loop {
            if let Some(at) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let rest = self.buffer.split_off(at + 1);
                let mut line = std::mem::replace(&mut self.buffer, rest);
                line.truncate(at);
                return Ok(Some(line));
            }
            let broken = |why: String| Err(RequestError::Doubt(why));
            match self.body.frame().await {
                Some(Ok(frame)) => self.buffer.extend(frame.data_ref().into_iter().flatten()),
                Some(Err(error)) => return broken(error.to_string()),
                None if self.buffer.is_empty() => return Ok(None),
                None => return Ok(Some(std::mem::take(&mut self.buffer))),
            }
            if self.buffer.len() > ANSWER_MAX {
                return broken(format!("line longer than {ANSWER_MAX} bytes"));
            }
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// Splits a URL into `host:port` and path. Only `http://` is supported: trials use only networks of the
/// testbed.
pub(crate) fn split_url(url: &str) -> Result<(String, String), String> {
    let rest = url.strip_prefix("http://").ok_or_else(|| format!("{url}: a URL must begin with http://"))?;
    let (host, path) = rest.find('/').map_or((rest, "/"), |at| rest.split_at(at));
    if host.is_empty() {
        return Err(format!("{url}: the host is missing"));
    }
    let address = if host.rsplit_once(':').is_some() { host.to_owned() } else { format!("{host}:80") };
    Ok((address, path.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::task::LocalSet;

    #[test]
    fn a_url_is_split_into_address_and_path() {
        assert_eq!(split_url("http://10.0.0.1:2379/health"), Ok(("10.0.0.1:2379".into(), "/health".into())));
        assert_eq!(split_url("http://host"), Ok(("host:80".into(), "/".into())));
        assert!(split_url("https://host/").is_err());
        assert!(split_url("http:///x").is_err());
    }

    /// The result of a POST to a server that reads one request and writes this.
    fn post_to(answer: &'static str) -> Result<Answer, RequestError> {
        with_server(answer, async |connection| connection.post("/x", "{}".into()).await)
    }

    /// Calls `act` with a connection to a server that reads one request and writes this.
    fn with_server<T>(answer: &'static str, act: impl AsyncFnOnce(&mut Connection) -> T) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        LocalSet::new().block_on(&runtime, async {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
            let address = listener.local_addr().expect("it is bound").to_string();
            tokio::task::spawn_local(async move {
                let (mut stream, _) = listener.accept().await.expect("a client comes");
                let mut request = [0; 4096];
                let _ = stream.read(&mut request).await;
                let _ = stream.write_all(answer.as_bytes()).await;
            });
            let mut connection = Connection::open(&address).await.expect("it listens");
            act(&mut connection).await
        })
    }

    #[test]
    fn an_answer_with_an_error_status_is_returned() {
        let answer = post_to("HTTP/1.1 503 Service Unavailable\r\nContent-Length: 2\r\n\r\nno")
            .expect("it is an answer");
        assert_eq!((answer.status, &answer.body[..]), (503, &b"no"[..]));
    }

    #[test]
    fn an_answer_is_read_line_by_line_until_the_connection_breaks() {
        let heard = with_server(
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\na\nb\r\n2\r\nc\n\r\n1\r\nd\r\n",
            async |connection| {
                let message = Message { method: "GET", path: "/x", headers: &[], body: String::new() };
                let mut lines = connection.listen(message).await.expect("an answer begins");
                [lines.next().await, lines.next().await, lines.next().await]
            },
        );
        assert_eq!(heard[..2], [Ok(Some(b"a".to_vec())), Ok(Some(b"bc".to_vec()))]);
        assert!(matches!(heard[2], Err(RequestError::Doubt(_))), "{heard:?}");
    }

    #[test]
    fn the_outcome_is_in_doubt_if_the_connection_ends_after_the_request() {
        assert!(matches!(post_to(""), Err(RequestError::Doubt(_))));
        assert!(matches!(
            post_to("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf"),
            Err(RequestError::Doubt(_))
        ));
        assert!(matches!(post_to("garbage\r\n\r\n"), Err(RequestError::Doubt(_))));
    }
}
