//! The protocol of client programs: encodes requests and decodes answers. `docs/reference/client-protocol.md` describes it for
//! users.

use super::Node;
use elenchus_core::client::{Request, Response};
use elenchus_core::marker::Marker;
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::plain::{parse_json, to_json};
use elenchus_core::process::NodeId;
use elenchus_core::process::Process;
use elenchus_core::value::Value;
use elenchus_core::watch::{Change, End, Seen};
use elenchus_core::workload::Call;
use serde::Deserialize;
use serde_json::{Map, Value as Json, json};
use std::time::Duration;

pub(crate) type Object = Map<String, Json>;

/// An answer has one of these fields.
const OUTCOMES: [&str; 4] = ["ok", "refused", "fail", "info"];

fn object(json: Json) -> Object {
    match json {
        Json::Object(object) => object,
        _ => unreachable!("requests are objects"),
    }
}

/// The first request, with the node.
pub(crate) fn open(node: &Node, process: Process) -> Object {
    object(json!({
        "op": "open",
        "node": node.name,
        "ip": node.ip,
        "addresses": node.addresses,
        "process": process.0,
    }))
}

/// The last request of a connection, if the program serves many.
pub(crate) fn close() -> Object {
    object(json!({ "op": "close" }))
}

/// A request as it is sent.
pub(crate) fn line(mut request: Object, id: u64) -> String {
    request.insert("id".into(), id.into());
    serde_json::to_string(&request).expect("it is JSON") + "\n"
}

/// The line by which a program offers to serve many connections.
#[derive(Deserialize)]
pub(crate) struct Greeting {
    multiplex: bool,
    /// The names of the requests that it implements.
    #[serde(default)]
    pub requests: Vec<String>,
}

impl Greeting {
    pub fn of(line: &str) -> Option<Greeting> {
        fields(line).filter(|greeting: &Greeting| greeting.multiplex)
    }
}

/// What tells an answer of such a program from its other output.
#[derive(Deserialize)]
pub(crate) struct Header {
    pub id: u64,
    pub connection: u64,
}

impl Header {
    pub fn of(line: &str) -> Option<Header> {
        fields(line)
    }
}

/// Serde would also take a list for a struct.
fn fields<'l, T: Deserialize<'l>>(line: &'l str) -> Option<T> {
    line.trim_start().starts_with('{').then(|| serde_json::from_str(line).ok())?
}

/// Whether one of a program's first lines is neither a greeting nor meant as an answer.
pub(crate) fn is_stray(line: &str) -> bool {
    let has_outcome = |answer: Object| OUTCOMES.iter().any(|key| answer.contains_key(*key));
    Greeting::of(line).is_none() && !fields(line).is_some_and(has_outcome)
}

/// Whether an `info` says that its connection can be used again.
pub(crate) fn survives(line: &str) -> bool {
    fields(line).is_some_and(|answer: Json| answer["survives"] == true)
}

/// Checks the answer to `open`.
pub(crate) fn opened(line: &str, id: u64) -> Result<(), Cause> {
    let answer = with_one_outcome(line, id)?;
    match (answer.contains_key("ok"), reason(&answer)) {
        (true, _) => Ok(()),
        (false, Some(why)) => Err(format!("the client failed to open: {why}").into()),
        (false, None) => Err(invalid(line)),
    }
}

/// A request.
pub(crate) fn request(request: &Request) -> Object {
    object(match request {
        Request::Get { key } => json!({ "op": "get", "key": key }),
        Request::Put { key, value } => json!({ "op": "put", "key": key, "value": plain(value) }),
        Request::Cas { key, from, to } => {
            json!({ "op": "cas", "key": key, "from": plain(from), "to": plain(to) })
        }
        Request::Append { key, text } => json!({ "op": "append", "key": key, "text": text }),
        Request::Delete { key } => json!({ "op": "delete", "key": key }),
        Request::Txn(requests) => {
            let each: Vec<Json> = requests.iter().map(|one| Json::Object(self::request(one))).collect();
            json!({ "op": "txn", "requests": each })
        }
        Request::Peek { key } => json!({ "op": "peek", "key": key }),
        Request::Lock { key, ttl, wait } => {
            json!({ "op": "lock", "key": key, "ttl_ms": millis(ttl), "wait_ms": millis(wait) })
        }
        Request::Unlock { key } => json!({ "op": "unlock", "key": key }),
        Request::Publish { key, value } => json!({ "op": "publish", "key": key, "value": plain(value) }),
        Request::Watch { prefix, from, changes_max, time_max } => json!({
            "op": "watch",
            "prefix": prefix,
            "from": from,
            "changes": changes_max,
            "time_ms": millis(time_max),
        }),
    })
}

/// The request for an operation of a custom workload.
pub(crate) fn custom_request(call: &Call) -> Result<Object, String> {
    let key = call.key.as_ref().map(to_json).transpose()?;
    Ok(object(json!({ "op": call.f, "key": key, "value": to_json(&call.value)? })))
}

/// Decodes the answer to such a request, which may be any JSON value.
pub(crate) fn custom_outcome(line: &str, id: u64) -> Result<Outcome<Value>, Cause> {
    decode(line, id, |_| field(line, "ok"), |_| field(line, "refused").map(Some))
}

/// A field of an answer, read exactly: `serde_json` turns wide integers into floats.
pub(crate) fn field(line: &str, name: &str) -> Option<Value> {
    let Value::Map(fields) = parse_json(line).ok()? else { return None };
    fields.into_iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
}

/// Decodes the answer to the request with this id; an error if the line is not a valid answer.
pub(crate) fn outcome(line: &str, id: u64, request: &Request) -> Result<Outcome<Response>, Cause> {
    // No key holds a boolean, so `true` can stand for a value that the system did not return.
    let found = |saw: &Json| match saw {
        Json::Bool(true) => Some(None),
        saw => value(saw).map(|saw| Some(Response::Value(saw))),
    };
    decode(line, id, |ok| response(ok, request), found)
}

fn decode<R>(
    line: &str,
    id: u64,
    result: impl Fn(&Json) -> Option<R>,
    found: impl Fn(&Json) -> Option<Option<R>>,
) -> Result<Outcome<R>, Cause> {
    let answer = with_one_outcome(line, id)?;
    let why = |key: &str| answer.get(key).map(|why| Cause::from(text(why)));
    if let Some(ok) = answer.get("ok") {
        return Ok(Outcome::Ok(result(ok).ok_or_else(|| invalid(line))?));
    }
    if let Some(saw) = answer.get("refused") {
        let saw = found(saw).ok_or_else(|| invalid(line))?;
        return Ok(Outcome::Fail(Failure::Refused(saw)));
    }
    match (why("fail"), why("info")) {
        (Some(why), None) => Ok(Outcome::Fail(Failure::NotDone(why))),
        (None, Some(why)) => Ok(Outcome::Info(why)),
        _ => Err(invalid(line)),
    }
}

fn response(ok: &Json, request: &Request) -> Option<Response> {
    Some(match request {
        Request::Get { .. } | Request::Peek { .. } => Response::Value(value(ok)?),
        Request::Lock { .. } => Response::Granted(match ok {
            Json::Null => None,
            token => Some(token.as_i64()?),
        }),
        Request::Txn(requests) => {
            let answers = ok.as_array().filter(|answers| answers.len() == requests.len())?;
            let each = answers.iter().zip(requests).map(|(ok, request)| response(ok, request));
            Response::Txn(each.collect::<Option<_>>()?)
        }
        Request::Publish { .. } if ok.is_null() => Response::Revision(None),
        Request::Publish { .. } => Response::Revision(Some(ok.as_i64()?)),
        Request::Watch { .. } => Response::Seen(seen(ok)?),
        _ => Response::Done,
    })
}

/// The node that an answer names as its source. A driver often knows only the address of its `own` node.
pub(crate) fn answered_by(line: &str, own: &Node) -> Option<NodeId> {
    const FIELD: &str = "answered_by";
    // Most clients never say it, and their answers need not be parsed twice.
    if !line.contains(FIELD) {
        return None;
    }
    let answer: Json = serde_json::from_str(line).ok()?;
    let name = text(answer.get(FIELD).filter(|name| !name.is_null())?);
    let is_own = name == own.ip || own.addresses.values().any(|address| *address == name);
    Some(NodeId::new(if is_own { &own.name } else { &name }))
}

/// Parses an answer, which must have this id.
fn parsed(line: &str, id: u64) -> Result<Object, Cause> {
    let Ok(Json::Object(answer)) = serde_json::from_str(line) else { return Err(invalid(line)) };
    match answer.get("id") {
        Some(found) if *found == json!(id) => Ok(answer),
        Some(found) => Err(format!("{} {found}, expected {id}", Marker::OtherRequest).into()),
        None => Err(format!("{} has no id: {line}", Marker::MalformedAnswer).into()),
    }
}

/// The same for an answer that must not contradict itself. To believe one of two outcomes could blame the store.
fn with_one_outcome(line: &str, id: u64) -> Result<Object, Cause> {
    let mut answer = parsed(line, id)?;
    let count = |answer: &Object| OUTCOMES.iter().filter(|key| answer.contains_key(**key)).count();
    if count(&answer) > 1 {
        // Some encoders write every field of a struct. Null is no reason, but it is a value for the other two.
        answer.retain(|key, value| !(value.is_null() && ["fail", "info"].contains(&key.as_str())));
    }
    if count(&answer) > 1 { Err(invalid(line)) } else { Ok(answer) }
}

fn reason(answer: &Object) -> Option<String> {
    answer.get("fail").or(answer.get("info")).map(text)
}

fn invalid(line: &str) -> Cause {
    format!("{}: {line}", Marker::NotAnAnswer).into()
}

fn text(json: &Json) -> String {
    json.as_str().map_or_else(|| json.to_string(), str::to_owned)
}

fn millis(time: &Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// A value of the store as JSON: a number, text or null.
fn plain(value: &Value) -> Json {
    match value {
        Value::Nil => Json::Null,
        Value::Int(n) => json!(n),
        Value::Str(text) => json!(text),
        other => json!(other.to_string()),
    }
}

/// Decodes the result of a watch.
fn seen(ok: &Json) -> Option<Seen> {
    let change = |change: &Json| {
        Some(Change {
            revision: change["revision"].as_i64()?,
            key: Value::str(change["key"].as_str()?),
            value: value(change.get("value")?)?,
        })
    };
    Some(Seen {
        changes: ok["changes"].as_array()?.iter().map(change).collect::<Option<_>>()?,
        next: ok["next"].as_i64()?,
        end: End::named(ok["end"].as_str()?)?,
    })
}

fn value(json: &Json) -> Option<Value> {
    match json {
        Json::Null => Some(Value::Nil),
        Json::Number(n) => n.as_i64().map(Value::Int),
        Json::String(text) => Some(Value::str(text)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get() -> Request {
        Request::Get { key: "k".into() }
    }

    fn read(line: &str) -> Result<Outcome<Response>, Cause> {
        outcome(line, 7, &get())
    }

    #[test]
    fn each_outcome_has_its_key() {
        assert_eq!(read(r#"{"id":7,"ok":3}"#), Ok(Outcome::Ok(Response::Value(Value::Int(3)))));
        assert_eq!(read(r#"{"id":7,"ok":null}"#), Ok(Outcome::Ok(Response::Value(Value::Nil))));
        assert_eq!(read(r#"{"id":7,"fail":"busy"}"#), Ok(Outcome::not_done("busy")));
        assert_eq!(read(r#"{"id":7,"info":"timeout"}"#), Ok(Outcome::info("timeout")));
        let refused = Outcome::Fail(Failure::Refused(Some(Response::Value(Value::str("a")))));
        assert_eq!(read(r#"{"id":7,"refused":"a"}"#), Ok(refused));
        assert_eq!(read(r#"{"id":7,"refused":true}"#), Ok(Outcome::Fail(Failure::Refused(None))));
    }

    #[test]
    fn a_reason_that_is_null_is_no_second_outcome() {
        assert_eq!(read(r#"{"id":7,"ok":3,"fail":null,"info":null}"#), read(r#"{"id":7,"ok":3}"#));
        assert_eq!(read(r#"{"id":7,"fail":null,"info":"timeout"}"#), Ok(Outcome::info("timeout")));
        assert!(opened(r#"{"id":7,"ok":null,"fail":null}"#, 7).is_ok());
        assert!(opened(r#"{"id":7,"ok":null,"fail":"no route"}"#, 7).is_err());
    }

    #[test]
    fn wide_integers_in_custom_answers_stay_exact() {
        let wide = "36893488147419103233";
        let answer = custom_outcome(&format!(r#"{{"ok":[{wide}],"id":7}}"#), 7);
        assert_eq!(answer, Ok(Outcome::Ok(Value::vector([Value::BigInt(wide.into())]))));
    }

    #[test]
    fn invalid_answers_are_refused() {
        let garbage = [
            "",
            "hello",
            "[]",
            r#"{"ok":1}"#,
            r#"{"id":6,"ok":1}"#,
            r#"{"id":7}"#,
            r#"{"id":7,"ok":[1]}"#,
            r#"{"id":7,"ok":1.5}"#,
            r#"{"id":7,"fail":"x","info":"y"}"#,
            r#"{"id":7,"ok":1,"fail":"x"}"#,
            r#"{"id":7,"ok":null,"info":"y"}"#,
            r#"{"id":7,"ok":1,"refused":2}"#,
            r#"{"id":7,"refused":true,"info":"y"}"#,
        ];
        for line in garbage {
            assert!(read(line).is_err(), "{line}");
        }
    }

    #[test]
    fn the_answer_to_a_watch_contains_its_changes() {
        let time_max = Duration::from_millis(500);
        let watch = Request::Watch { prefix: "p/".into(), from: 3, changes_max: 9, time_max };
        let asked = json!({ "op": "watch", "prefix": "p/", "from": 3, "changes": 9, "time_ms": 500 });
        assert_eq!(Json::from(request(&watch)), asked);
        let line =
            r#"{"id":1,"ok":{"changes":[{"revision":4,"key":"p/a","value":null}],"next":5,"end":"cut"}}"#;
        let change = Change { revision: 4, key: Value::str("p/a"), value: Value::Nil };
        let seen = Response::Seen(Seen { changes: vec![change], next: 5, end: End::Cut });
        assert_eq!(outcome(line, 1, &watch), Ok(Outcome::Ok(seen)));
        for garbage in [r#"{"changes":[],"next":5}"#, r#"{"changes":[4],"next":5,"end":"cut"}"#, "null", "5"]
        {
            assert!(outcome(&format!("{{\"id\":1,\"ok\":{garbage}}}"), 1, &watch).is_err(), "{garbage}");
        }
    }

    #[test]
    fn a_lock_is_granted_with_a_token_or_without() {
        let lock =
            Request::Lock { key: "l".into(), ttl: Duration::from_secs(2), wait: Duration::from_millis(1500) };
        assert_eq!(
            Json::from(request(&lock)),
            json!({ "op": "lock", "key": "l", "ttl_ms": 2000, "wait_ms": 1500 })
        );
        let granted = |line| outcome(line, 1, &lock);
        assert_eq!(granted(r#"{"id":1,"ok":12}"#), Ok(Outcome::Ok(Response::Granted(Some(12)))));
        assert_eq!(granted(r#"{"id":1,"ok":null}"#), Ok(Outcome::Ok(Response::Granted(None))));
        assert!(granted(r#"{"id":1,"ok":"twelve"}"#).is_err());
        assert!(granted(r#"{"id":1,"ok":1.5}"#).is_err());
    }

    #[test]
    fn a_transaction_is_answered_request_by_request() {
        let txn = Request::Txn(vec![get(), Request::Put { key: "k".into(), value: Value::Int(1) }]);
        let answers = Response::Txn(vec![Response::Value(Value::Int(4)), Response::Done]);
        assert_eq!(outcome(r#"{"id":1,"ok":[4,null]}"#, 1, &txn), Ok(Outcome::Ok(answers)));
        assert!(outcome(r#"{"id":1,"ok":[4]}"#, 1, &txn).is_err());
    }
}
