//! The client: translates workload requests into store requests. It sends each request once, to its
//! own node.
//!
//! After an error the outcome is indeterminate. An operation only counts as failed if the store
//! replies that it was not executed.

use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector, Request, Response};
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::value::Value;
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::io;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufStream};
use tokio::net::TcpStream;

/// What the store supports.
pub const OFFERED: &[Capability] = &[Capability::Kv, Capability::Append];

/// Opens clients.
pub struct ShelfConnector {
    addresses: BTreeMap<NodeId, String>,
    namespace: String,
}

impl ShelfConnector {
    /// Clients for the nodes at these addresses. They prefix every key with `namespace`.
    pub fn new(addresses: BTreeMap<NodeId, String>, namespace: &str) -> ShelfConnector {
        ShelfConnector { addresses, namespace: namespace.into() }
    }

    /// A connection to a node.
    pub async fn open(&self, node: &NodeId) -> io::Result<Connection> {
        let stream = BufStream::new(TcpStream::connect(&self.addresses[node]).await?);
        Ok(Connection { stream, namespace: self.namespace.clone() })
    }
}

impl Connector for ShelfConnector {
    fn capabilities(&self) -> &[Capability] {
        OFFERED
    }

    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        _process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        Box::pin(async move {
            let connection = self.open(node).await.map_err(|error| Cause::from(error.to_string()))?;
            Ok(Box::new(connection) as Box<dyn Client>)
        })
    }
}

/// A connection to one node.
pub struct Connection {
    stream: BufStream<TcpStream>,
    namespace: String,
}

impl Connection {
    /// Sends one request and waits for its answer.
    pub async fn ask(&mut self, request: &Json) -> io::Result<Json> {
        self.stream.write_all(format!("{request}\n").as_bytes()).await?;
        self.stream.flush().await?;
        let mut answer = String::new();
        match self.stream.read_line(&mut answer).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(serde_json::from_str(&answer)?),
        }
    }
}

impl Client for Connection {
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(async move {
            let Some(encoded) = encode(request, &self.namespace) else {
                return Outcome::not_done("the store does not support this request");
            };
            match self.ask(&encoded).await {
                Ok(answer) => decode(request, &answer),
                Err(error) => Outcome::info(error.to_string()),
            }
        })
    }
}

fn encode(request: &Request, namespace: &str) -> Option<Json> {
    let full = |key: &str| format!("{namespace}{key}");
    Some(match request {
        Request::Get { key } => json!({ "op": "get", "key": full(key) }),
        Request::Put { key, value } => json!({ "op": "put", "key": full(key), "value": json_of(value)? }),
        Request::Cas { key, from, to } => {
            json!({ "op": "cas", "key": full(key), "from": json_of(from)?, "to": json_of(to)? })
        }
        Request::Append { key, text } => json!({ "op": "append", "key": full(key), "text": text }),
        Request::Delete { key } => json!({ "op": "delete", "key": full(key) }),
        _ => return None,
    })
}

fn decode(request: &Request, answer: &Json) -> Outcome<Response> {
    if let Some(why) = answer["not-done"].as_str() {
        return Outcome::not_done(why.to_owned());
    }
    if let Some(saw) = answer.get("refused") {
        return Outcome::Fail(Failure::Refused(value(saw).map(Response::Value)));
    }
    match request {
        Request::Get { .. } => match answer.get("value").and_then(value) {
            Some(value) => Outcome::Ok(Response::Value(value)),
            None => Outcome::info(format!("an invalid answer: {answer}")),
        },
        _ => Outcome::Ok(Response::Done),
    }
}

fn json_of(value: &Value) -> Option<Json> {
    match value {
        Value::Nil => Some(Json::Null),
        Value::Int(number) => Some(json!(number)),
        Value::Str(text) => Some(json!(&**text)),
        _ => None,
    }
}

fn value(json: &Json) -> Option<Value> {
    match json {
        Json::Null => Some(Value::Nil),
        Json::Number(number) => number.as_i64().map(Value::Int),
        Json::String(text) => Some(Value::str(text)),
        _ => None,
    }
}
