//! Reads, writes and transactions.
//!
//! Consul compares indexes, not values, and cannot append. A request that depends on values
//! therefore reads all its keys at once, computes its writes, and commits them on condition that no
//! key has changed. It takes effect at the commit, or at the read if it writes nothing.

use super::api::{Agent, CallError, Entry};
use crate::http_client::percent;
use crate::stored_text::{decode, encode, text, value};
use elenchus_core::client::{Request, Response};
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::value::Value;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// Consul's consistency modes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum ReadMode {
    /// The leader answers after a majority has confirmed it.
    #[default]
    Consistent,
    /// The leader answers by itself.
    Default,
    /// Any server answers by itself.
    Stale,
}

impl ReadMode {
    pub fn query(self) -> &'static str {
        match self {
            ReadMode::Consistent => "?consistent",
            ReadMode::Default => "",
            ReadMode::Stale => "?stale",
        }
    }
}

/// The text of keys; `None` for an absent one.
type Texts<'r> = BTreeMap<&'r str, Option<String>>;

/// Keys as they were read at one moment.
#[derive(Default)]
struct Snapshot<'r> {
    texts: Texts<'r>,
    /// The `ModifyIndex` of each key; 0 for an absent one.
    indexes: BTreeMap<&'r str, i64>,
}

/// Executes a request on one key, or a transaction. `mode` applies if it only reads.
pub(super) async fn execute(agent: &mut Agent, request: &Request, mode: ReadMode) -> Outcome<Response> {
    let requests = match request {
        Request::Txn(requests) => requests,
        single => std::slice::from_ref(single),
    };
    let only_reads = requests.iter().all(|request| matches!(request, Request::Get { .. }));
    // A refused cas counts as a read, so it must not rest on a value that is allowed to be stale.
    let mode = if only_reads { mode } else { ReadMode::Consistent };
    let snapshot = match read(agent, requests.iter().filter_map(key_read).collect(), mode).await {
        Ok(snapshot) => snapshot,
        Err(error) => return Outcome::not_done(format!("the read failed: {error}")),
    };
    let (mut responses, writes) = match evaluate(requests, &snapshot.texts) {
        Ok(evaluated) => evaluated,
        Err(failure) => return Outcome::Fail(failure),
    };
    match commit(agent, &snapshot, writes).await {
        Ok(()) if matches!(request, Request::Txn(_)) => Outcome::Ok(Response::Txn(responses)),
        Ok(()) => Outcome::Ok(responses.remove(0)),
        // A changed index is not a refusal: the key may have the expected value again.
        Err(error) => error.outcome(),
    }
}

/// The key whose value the request needs.
fn key_read(request: &Request) -> Option<&str> {
    match request {
        Request::Get { key } | Request::Cas { key, .. } | Request::Append { key, .. } => Some(key),
        _ => None,
    }
}

fn path(key: &str, query: &str) -> String {
    format!("/v1/kv/{}{query}", percent(key, true))
}

async fn read<'r>(agent: &mut Agent, keys: BTreeSet<&'r str>, mode: ReadMode) -> Result<Snapshot<'r>, Cause> {
    let found: Result<Vec<Entry>, CallError> = match keys.first() {
        None => Ok(Vec::new()),
        Some(key) if keys.len() == 1 => {
            match agent.call("GET", &path(key, mode.query()), String::new()).await {
                // Another server's 404 usually has a body.
                Err(CallError::NotFound(body)) if body.is_empty() => Ok(Vec::new()),
                found => found,
            }
        }
        // `get` fails if a key is absent. `get-tree` does not, but also returns keys that are longer.
        Some(first) => {
            let steps = keys.iter().map(|key| json!({ "Verb": "get-tree", "Key": key }));
            // Keys that the token may not read are left out silently. A check is denied instead.
            let guard = json!({ "Verb": "check-not-exists", "Key": format!("{first}/never-written") });
            agent.txn(mode.query(), steps.chain([guard]).collect()).await
        }
    };
    let found = found.map_err(|error| error.to_string())?;
    let mut snapshot = Snapshot::default();
    for key in keys {
        let entry = found.iter().find(|entry| entry.key == key);
        let text = entry.map(|entry| {
            decode(entry.value.as_deref().unwrap_or_default()).ok_or_else(|| format!("{key} is not text"))
        });
        snapshot.texts.insert(key, text.transpose()?);
        snapshot.indexes.insert(key, entry.map_or(0, |entry| entry.modify_index));
    }
    Ok(snapshot)
}

/// The responses to the requests and their writes, if the keys have these texts.
fn evaluate<'r>(
    requests: &'r [Request],
    before: &Texts<'r>,
) -> Result<(Vec<Response>, Texts<'r>), Failure<Response>> {
    let stored = |value: &Value| match value {
        Value::Nil => Ok(None),
        value => text(value).map(Some).map_err(Failure::NotDone),
    };
    let seen = |text: Option<String>| Response::Value(text.as_deref().map_or(Value::Nil, value));
    let (mut responses, mut writes) = (Vec::new(), Texts::new());
    for request in requests {
        let current = key_read(request).and_then(|key| writes.get(key).or(before.get(key))?.clone());
        let (key, new) = match request {
            Request::Get { .. } => {
                responses.push(seen(current));
                continue;
            }
            Request::Put { key, value } => (key, stored(value)?),
            Request::Delete { key } => (key, None),
            Request::Append { key, text } => (key, Some(current.unwrap_or_default() + text)),
            Request::Cas { key, from, to } if stored(from)? == current => (key, stored(to)?),
            Request::Cas { .. } => return Err(Failure::Refused(Some(seen(current)))),
            _ => return Err(Failure::NotDone("the Consul client does not support this request".into())),
        };
        writes.insert(key, new);
        responses.push(Response::Done);
    }
    Ok((responses, writes))
}

/// Applies the writes if no key of the snapshot has changed.
async fn commit(agent: &mut Agent, snapshot: &Snapshot<'_>, writes: Texts<'_>) -> Result<(), CallError> {
    let Some((key, first)) = writes.first_key_value() else { return Ok(()) };
    // A deletion needs a transaction: `DELETE ?cas=` also succeeds if the key has been deleted since.
    if let Some(text) = first
        && writes.len() == 1
        && snapshot.indexes.keys().all(|read| read == key)
    {
        let query = snapshot.indexes.get(key).map(|index| format!("?cas={index}")).unwrap_or_default();
        return match agent.call("PUT", &path(key, &query), text.clone()).await? {
            true => Ok(()),
            false => Err(CallError::NotDone("the key was written between the read and the cas".into())),
        };
    }
    let checks = snapshot.indexes.iter().map(|(key, index)| match index {
        0 => json!({ "Verb": "check-not-exists", "Key": key }),
        index => json!({ "Verb": "check-index", "Key": key, "Index": index }),
    });
    let changes = writes.iter().map(|(key, text)| match text {
        Some(text) => json!({ "Verb": "set", "Key": key, "Value": encode(text) }),
        None => json!({ "Verb": "delete", "Key": key }),
    });
    agent.txn("", checks.chain(changes).collect()).await.map(drop)
}
