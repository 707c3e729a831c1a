//! The connection to the sidecar of one node, over any byte stream.

use super::{Effect, Reply, Request};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The time limit of a reply, including the start of the sidecar.
pub(crate) const LIMIT: Duration = Duration::from_secs(120);
/// How often a sidecar is started again while its node is said to run, and after which pause.
const RETRIES: (usize, Duration) = (4, Duration::from_millis(500));

/// How the sidecar of a node is reached.
pub(crate) trait Transport {
    type Stream: AsyncRead + AsyncWrite + Unpin;

    /// Starts a new sidecar, and returns its input and output.
    async fn start(&self) -> Result<Self::Stream, Cause>;

    /// Whether the node has no namespaces that a sidecar could join.
    async fn is_node_down(&self) -> Result<bool, Cause>;

    /// Moves received bytes to standard output and standard error. A stream without framing has only the first.
    fn split(received: &mut Vec<u8>, stdout: &mut Vec<u8>, _stderr: &mut Vec<u8>) {
        stdout.append(received);
    }
}

/// The client of one sidecar. That ends with its node, whose namespaces are new after each start.
pub(super) struct Client<T: Transport> {
    pub transport: T,
    /// `None` until the sidecar has answered since the node's last start.
    pub stream: Option<T::Stream>,
}

impl<T: Transport> Client<T> {
    /// Sends a request, after starting the sidecar if necessary. `None`: the node is down. The future must not be
    /// dropped.
    pub async fn ask(
        &mut self,
        node: &NodeId,
        request: impl Fn() -> Request,
    ) -> Result<Option<Effect>, Cause> {
        let (mut retries, pause) = RETRIES;
        while self.stream.is_some() || !self.transport.is_node_down().await? {
            let reply = tokio::time::timeout(LIMIT, self.exchange(request())).await;
            match reply.unwrap_or_else(|_| Err(format!("no answer within {LIMIT:?}").into())) {
                Ok(reply) => return reply.map(Some).map_err(|why| format!("{node}: {why}").into()),
                Err(why) if retries == 0 => return Err(format!("the sidecar of {node}: {why}").into()),
                // An engine notices the end of a node a moment after the end of its sidecar.
                Err(_) => retries -= 1,
            }
            tokio::time::sleep(pause).await;
        }
        Ok(None)
    }

    async fn exchange(&mut self, request: Request) -> Result<Reply, Cause> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => self.transport.start().await?,
        };
        let reply = exchange(&mut stream, request, T::split).await?;
        self.stream = Some(stream);
        Ok(reply)
    }
}

/// Sends a request, and reads its reply. `split` is as [`Transport::split`].
pub(crate) async fn exchange<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: impl Serialize,
    split: fn(&mut Vec<u8>, &mut Vec<u8>, &mut Vec<u8>),
) -> Result<Result<T, String>, Cause> {
    stream.write_all(format!("{}\n", json!(request)).as_bytes()).await?;
    let (mut received, mut line, mut errors) = (Vec::new(), Vec::new(), Vec::new());
    while !line.ends_with(b"\n") {
        if stream.read_buf(&mut received).await? == 0 {
            return Err(format!("it has exited: {}", String::from_utf8_lossy(&errors).trim()).into());
        }
        split(&mut received, &mut line, &mut errors);
    }
    Ok(serde_json::from_slice(&line).map_err(|error| error.to_string())?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;
    use tokio::io::{Join, Sink};

    /// The output of each sidecar that is yet to start, the next one last. After them, the node is down.
    struct Outputs(RefCell<Vec<&'static str>>);

    impl Transport for Outputs {
        type Stream = Join<&'static [u8], Sink>;

        async fn start(&self) -> Result<Self::Stream, Cause> {
            Ok(tokio::io::join(self.0.borrow_mut().pop().unwrap().as_bytes(), tokio::io::sink()))
        }

        async fn is_node_down(&self) -> Result<bool, Cause> {
            Ok(self.0.borrow().is_empty())
        }
    }

    #[tokio::test]
    async fn a_sidecar_on_a_plain_stream_is_restarted_while_its_node_runs() {
        let reply = "{\"Ok\":{\"blocked\":[],\"affected\":0,\"clock_offset\":7}}\n";
        let mut client = Client { transport: Outputs(RefCell::new(vec![reply, "{\"Ok\""])), stream: None };
        let node = NodeId::new("n1");
        assert_eq!(client.ask(&node, || Request::ReadClock).await.unwrap().unwrap().clock_offset, Some(7));
        assert!(client.ask(&node, || Request::ReadClock).await.unwrap().is_none());
    }
}
