//! Clients of stores with an HTTP interface, whose requests and answers are described in the campaign file.
//!
//! Each request is sent once, over the client's own connection, to its own node: redirects are not followed,
//! and nothing is sent again. After an answer that is not described, the outcome is indeterminate.
//!
//! | module | purpose |
//! |---|---|
//! | `description` | the keys of the file |
//! | `placeholder` | texts with placeholders, and their encodings |
//! | `answer` | the meaning of an answer |
//! | `not_done` | failures that are recognised by their body |

mod answer;
pub(crate) mod description;
mod not_done;
mod placeholder;
mod when;

pub(crate) use placeholder::percent;

use crate::described::client::ClientOptions;
use crate::described::description::Secret;
use crate::http::session::Session;
use crate::http::{Answer, Message, RequestError};
use crate::proxy::Endpoint;
use answer::Meaning;
use description::{HttpOptions, Operation, Templates};
use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector, Request, Response};
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::value::Value;
use placeholder::Variable;
use std::rc::Rc;

/// Opens clients of a described store.
struct HttpConnector {
    description: Rc<HttpOptions>,
    capabilities: Vec<Capability>,
    nodes: Vec<Rc<Node>>,
}

/// A node, with the headers of all requests to it.
struct Node {
    name: NodeId,
    endpoint: Endpoint,
    headers: Vec<(String, String)>,
    /// Texts that must not appear in any output.
    secrets: Vec<String>,
}

impl HttpConnector {
    /// A connector to these nodes, with a checked description. `fill` replaces the placeholders for a node's values.
    fn to(
        description: HttpOptions,
        nodes: Vec<(NodeId, Endpoint)>,
        fill: impl Fn(usize, &str) -> String,
    ) -> HttpConnector {
        let node = |(me, (name, endpoint))| {
            let mut secrets = Vec::new();
            let mut value = |secret: &Secret| match secret {
                Secret::Plain(text) => fill(me, text),
                // A variable that is not set is refused when the trial is planned.
                Secret::Env { env } => {
                    let value = std::env::var(env).unwrap_or_default();
                    secrets.push(value.clone());
                    value
                }
            };
            let headers = description.headers.iter().map(|(name, secret)| (name.clone(), value(secret)));
            let headers = headers.collect();
            Rc::new(Node { name, endpoint, headers, secrets })
        };
        let nodes = nodes.into_iter().enumerate().map(node).collect();
        let capabilities = description.capabilities();
        HttpConnector { description: Rc::new(description), capabilities, nodes }
    }
}

impl Connector for HttpConnector {
    fn capabilities(&self) -> &[Capability] {
        &self.capabilities
    }

    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        _process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        Box::pin(async move {
            let known = self.nodes.iter().find(|known| known.name == *node);
            let node = known.ok_or_else(|| format!("{node} is not a node of this cluster"))?.clone();
            let session = Session::open(&node.endpoint).await?;
            let client = HttpClient { description: self.description.clone(), node, session };
            Ok(Box::new(client) as Box<dyn Client>)
        })
    }
}

struct HttpClient {
    description: Rc<HttpOptions>,
    node: Rc<Node>,
    session: Session,
}

impl Client for HttpClient {
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(async move {
            match request {
                Request::Get { key } => self.read(key).await.map(|(value, _)| Response::Value(value)),
                Request::Peek { key } => {
                    let Some(peek) = self.description.peek.clone() else { return not_described("peek") };
                    self.read_by(peek, key).await.map(|(value, _)| Response::Value(value))
                }
                Request::Put { key, value } => {
                    let put = self.description.put.clone();
                    self.write(put, "put", &[(Variable::Key, &Value::str(key)), (Variable::Value, value)])
                        .await
                }
                Request::Delete { key } => {
                    let delete = self.description.delete.clone();
                    self.write(delete, "delete", &[(Variable::Key, &Value::str(key))]).await
                }
                Request::Cas { key, from, to } => self.cas(key, from, to).await,
                Request::Append { key, text } if self.description.append.is_some() => {
                    let append = self.description.append.clone();
                    let values = [(Variable::Key, &Value::str(key)), (Variable::Text, &Value::str(text))];
                    self.write(append, "append", &values).await
                }
                Request::Append { key, text } => self.append(key, text).await,
                _ => Outcome::not_done("the HTTP client does not support this request"),
            }
        })
    }
}

/// The values of placeholders.
type Values<'a> = [(Variable, &'a Value)];

impl HttpClient {
    /// Reads the value of a key and its version. A read that failed is `fail`, whatever the reason.
    async fn read(&mut self, key: &str) -> Outcome<(Value, Option<String>)> {
        let Some(get) = self.description.get.clone() else { return not_described("get") };
        self.read_by(get, key).await
    }

    async fn read_by(&mut self, get: Operation, key: &str) -> Outcome<(Value, Option<String>)> {
        let reply = match self.exchange(&get, &[(Variable::Key, &Value::str(key))]).await {
            Ok(reply) => reply,
            Err(RequestError::Unsent(why) | RequestError::Doubt(why)) => return Outcome::not_done(why),
        };
        match answer::meaning(&get, &reply, &self.node.secrets) {
            Meaning::Done => match answer::value(&get, &reply) {
                Some(value) => Outcome::Ok((value, answer::version(&get, &reply))),
                None => Outcome::info(format!(
                    "the answer has no value: {}",
                    answer::said(&reply, &self.node.secrets)
                )),
            },
            Meaning::Absent => Outcome::Ok((Value::Nil, get.version_absent.clone())),
            Meaning::NotDone(why) | Meaning::Doubt(why) => Outcome::not_done(why),
            Meaning::Refused(_) => Outcome::not_done("the read was refused"),
        }
    }

    async fn write(
        &mut self,
        exchange: Option<Operation>,
        name: &str,
        values: &Values<'_>,
    ) -> Outcome<Response> {
        let Some(exchange) = exchange else { return not_described(name) };
        match self.exchange(&exchange, values).await {
            Ok(answer) => {
                let meaning = answer::meaning(&exchange, &answer, &self.node.secrets);
                meaning.outcome(|| Response::Done, Response::Value)
            }
            Err(RequestError::Unsent(why)) => Outcome::not_done(why),
            Err(RequestError::Doubt(why)) => Outcome::info(why),
        }
    }

    /// If the store compares versions, reads the key first, and sets it if its version has not changed.
    async fn cas(&mut self, key: &str, from: &Value, to: &Value) -> Outcome<Response> {
        let Some(cas) = self.description.cas.clone() else { return not_described("cas") };
        let name = Value::str(key);
        let mut values = vec![(Variable::Key, &name), (Variable::From, from), (Variable::To, to)];
        if !cas.names(Variable::Version) {
            return self.write(Some(cas), "cas", &values).await;
        }
        let (held, version) = match self.read(key).await {
            Outcome::Ok(read) => read,
            // Only a read was sent.
            Outcome::Fail(failure) => return unread(failure),
            Outcome::Info(why) => return Outcome::not_done(why),
        };
        if held != *from {
            return Outcome::Fail(Failure::Refused(Some(Response::Value(held))));
        }
        let version = version.map(|version| Value::str(&version));
        values.extend(version.iter().map(|version| (Variable::Version, version)));
        let Some(cas) =
            (if version.is_some() { Some(cas) } else { cas.if_absent().filter(|_| held.is_nil()) })
        else {
            return Outcome::not_done("the answer to the get has no version");
        };
        match self.write(Some(cas), "cas", &values).await {
            // The version has changed, but the value may be `from` again, so this is not a refusal because of
            // the value.
            Outcome::Fail(Failure::Refused(_)) => {
                Outcome::not_done("the store rejected the version that was just read")
            }
            outcome => outcome,
        }
    }

    /// Appends by a get, and a cas from its value.
    async fn append(&mut self, key: &str, text: &str) -> Outcome<Response> {
        let held = match self.read(key).await {
            Outcome::Ok((held, _)) => held,
            Outcome::Fail(failure) => return unread(failure),
            Outcome::Info(why) => return Outcome::not_done(why),
        };
        let before = match &held {
            Value::Nil => String::new(),
            Value::Int(n) => n.to_string(),
            Value::Str(text) => text.to_string(),
            other => return Outcome::not_done(format!("cannot append text to {other}")),
        };
        match self.cas(key, &held, &Value::str(&format!("{before}{text}"))).await {
            Outcome::Fail(Failure::Refused(_)) => {
                Outcome::not_done("the key was written between the read and the cas")
            }
            outcome => outcome,
        }
    }

    /// Sends one request once and reads its answer.
    async fn exchange(&mut self, exchange: &Operation, values: &Values<'_>) -> Result<Answer, RequestError> {
        let unsent = |why: String| RequestError::Unsent(why);
        let texts = exchange.texts().map_err(|(key, why)| unsent(format!("{key}: {why}")))?;
        let Templates { path, headers, body, kind } = texts;
        let of =
            |variable: Variable| values.iter().find(|(known, _)| *known == variable).map(|(_, value)| *value);
        let path = path.fill(of).map_err(unsent)?;
        let text = body.as_ref().map(|body| body.fill(of)).transpose().map_err(unsent)?;
        let own = headers.iter().map(|(name, value)| Ok((name.as_str(), value.fill(of)?)));
        let own: Vec<(&str, String)> = own.collect::<Result<_, String>>().map_err(unsent)?;
        let mut headers: Vec<(&str, &str)> =
            own.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let common = self.node.headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        for (name, value) in common.chain(text.is_some().then_some(("content-type", kind))) {
            if !headers.iter().any(|(other, _)| other.eq_ignore_ascii_case(name)) {
                headers.push((name, value));
            }
        }
        let message = Message {
            method: &exchange.method,
            path: &path,
            headers: &headers,
            body: text.unwrap_or_default(),
        };
        self.session.send(message).await
    }
}

/// The outcome of a write whose preceding read failed.
fn unread<R>(failure: Failure<R>) -> Outcome<Response> {
    match failure {
        Failure::NotDone(why) => Outcome::not_done(format!("cannot read the key: {why}")),
        Failure::Refused(_) => Outcome::not_done("the read was refused"),
    }
}

fn not_described<R>(operation: &str) -> Outcome<R> {
    Outcome::not_done(format!("the campaign does not define {operation}"))
}

#[cfg(test)]
mod tests;
