//! The clients of Maelstrom nodes. A call's function is the `type` of the request, and its value has the other fields.

use super::message;
use super::network::Network;
use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector, Request, Response};
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::plain::{parse_json, to_json};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use serde_json::Value as Json;
use std::rc::Rc;

/// The error codes which say that a request had no effect.
const DEFINITE: [(u64, &str); 9] = [
    (1, "node-not-found"),
    (10, "not-supported"),
    (11, "temporarily-unavailable"),
    (12, "malformed-request"),
    (14, "abort"),
    (20, "key-does-not-exist"),
    (21, "key-already-exists"),
    (22, "precondition-failed"),
    (30, "txn-conflict"),
];

/// Opens clients, each under a new name.
pub(super) struct Clients(pub Rc<Network>);

impl Connector for Clients {
    fn capabilities(&self) -> &[Capability] {
        &[]
    }

    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        Box::pin(async move {
            let node = self.0.position(node).ok_or("there is no such node")?;
            Ok(Box::new(Connection::open(self.0.clone(), node, Some(process))) as Box<dyn Client>)
        })
    }
}

/// A client of one node.
pub(super) struct Connection {
    network: Rc<Network>,
    client: usize,
    node: usize,
}

impl Connection {
    pub fn open(network: Rc<Network>, node: usize, process: Option<Process>) -> Connection {
        Connection { client: network.open_client(process), network, node }
    }

    /// Sends a request at once, with the fields of a JSON object. The future resolves to the body of the reply.
    pub fn send(&self, kind: &str, fields: &Json) -> impl Future<Output = Result<Box<str>, Cause>> + use<> {
        let reply = self.network.request(self.client, self.node, |id| {
            let fields = fields.as_object().into_iter().flatten();
            let fields: Vec<String> =
                fields.map(|(key, value)| format!("{}:{value},", Json::from(&**key))).collect();
            format!(r#"{{"type":{},{}"msg_id":{id}}}"#, Json::from(kind), fields.concat())
        });
        async move { reply.await.map(Into::into).map_err(|_| "no reply".into()) }
    }
}

impl Client for Connection {
    fn call<'a>(&'a mut self, _request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(async { Outcome::not_done("Maelstrom nodes serve only Maelstrom's workloads") })
    }

    fn call_custom<'a>(&'a mut self, call: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(async move {
            let fields = match to_json(&call.value) {
                Ok(fields) => fields,
                Err(why) => return Outcome::not_done(why),
            };
            let reply = match self.send(call.f, &fields).await {
                Ok(reply) => reply,
                Err(cause) => return Outcome::Info(cause),
            };
            let [kind, code, text] = message::fields(&reply, ["type", "code", "text"]);
            if kind.and_then(message::string).as_deref() == Some("error") {
                return error(code.unwrap_or("null"), text.and_then(message::string).as_deref());
            }
            match parse_json(&reply) {
                // The workload checks the type, which other clients may leave out.
                Ok(Value::Map(fields)) if kind.is_none() => Outcome::Ok(Value::Map(
                    fields.into_iter().chain([(Value::str("type"), Value::Nil)]).collect(),
                )),
                Ok(reply) => Outcome::Ok(reply),
                Err(why) => Outcome::info(format!("unreadable reply: {why}")),
            }
        })
    }
}

fn error(code: &str, text: Option<&str>) -> Outcome<Value> {
    let text = text.map(|text| format!(": {text}")).unwrap_or_default();
    match DEFINITE.iter().find(|(definite, _)| code.parse() == Ok(*definite)) {
        Some((_, name)) => Outcome::not_done(format!("error {code} ({name}){text}")),
        None => Outcome::info(format!("error {code}{text}")),
    }
}
