//! A linearizable map in memory, which never fails, and beside it a store with revisions and leases.
//!
//! It replaces a cluster in tests and benchmarks. Requests are executed at once on the thread of the event
//! loop, so every history is linearizable.

pub mod coordination;
mod locks;
mod transactions;
mod watch;

pub use transactions::TransactionIsolation;

use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector, Request, Response};
use elenchus_core::coordination::serve;
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::random::Seed;
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use locks::Locks;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Instant;

/// The data that all clients share.
type Map = HashMap<String, Value>;

/// The capabilities of its clients.
pub const CAPABILITIES: &[Capability] = &[
    Capability::Kv,
    Capability::Append,
    Capability::Txn,
    Capability::Lock,
    Capability::Fencing,
    Capability::Watch,
    Capability::Revisions,
    Capability::OldRevisions,
    Capability::Compaction,
    Capability::Streams,
    Capability::Lease,
];

/// Opens clients of one map.
#[derive(Clone, Default)]
pub struct MemoryConnector {
    map: Rc<RefCell<Map>>,
    isolation: TransactionIsolation,
    transactions: Rc<transactions::Transactions>,
    locks: Rc<Locks>,
    published: watch::Published,
    revisions: Rc<RefCell<Option<(Instant, coordination::Store)>>>,
}

struct MemoryClient {
    store: MemoryConnector,
    id: u64,
}

impl MemoryConnector {
    /// A map whose transactions are isolated in this way.
    pub fn with_isolation(isolation: TransactionIsolation) -> MemoryConnector {
        MemoryConnector { isolation, ..MemoryConnector::default() }
    }
}

impl Connector for MemoryConnector {
    fn capabilities(&self) -> &[Capability] {
        CAPABILITIES
    }

    fn connect<'a>(
        &'a self,
        _node: &'a NodeId,
        _process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        let client = MemoryClient { store: self.clone(), id: self.locks.new_client() };
        Box::pin(async move { Ok(Box::new(client) as Box<dyn Client>) })
    }
}

impl Client for MemoryClient {
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(async move {
            let MemoryConnector { map, isolation, transactions, locks, published, .. } = &self.store;
            match request {
                Request::Lock { key, wait, .. } => match locks.acquire(key, self.id, *wait).await {
                    Some(token) => Outcome::Ok(Response::Granted(Some(token))),
                    None => Outcome::not_done(format!("the lock was not granted within {wait:?}")),
                },
                Request::Unlock { key } => match locks.release(key, self.id) {
                    true => Outcome::Ok(Response::Done),
                    false => Outcome::not_done("this client does not hold the lock"),
                },
                Request::Watch { prefix, from, changes_max, time_max } => {
                    published.watch(prefix, *from, *changes_max, *time_max).await
                }
                Request::Txn(requests) if !requests.iter().all(is_on_key) => {
                    Outcome::not_done("a transaction can contain only requests on single keys")
                }
                Request::Txn(requests) if *isolation != TransactionIsolation::StrictSerializable => {
                    transactions.execute(map, requests, *isolation).await
                }
                request => match apply(&mut map.borrow_mut(), request) {
                    Ok(response) => Outcome::Ok(published.add(request).unwrap_or(response)),
                    Err(saw) => Outcome::Fail(Failure::Refused(Some(Response::Value(saw)))),
                },
            }
        })
    }

    fn call_custom<'a>(&'a mut self, call: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(serve(call, async |_, op| {
            let mut store = self.store.revisions.borrow_mut();
            let (began, store) =
                store.get_or_insert_with(|| (Instant::now(), coordination::Store::new(Seed(0))));
            store.execute(began.elapsed().into(), self.id, &op)
        }))
    }
}

impl Drop for MemoryClient {
    fn drop(&mut self) {
        self.store.locks.release_all(self.id);
        self.store.revisions.borrow_mut().iter_mut().for_each(|(_, store)| store.disconnect(self.id));
    }
}

/// Whether a transaction may contain this request.
fn is_on_key(request: &Request) -> bool {
    key(request).is_some()
}

/// Executes a request on keys. A refusal returns the present value of the key and changes nothing.
fn apply(map: &mut Map, request: &Request) -> Result<Response, Value> {
    let held = |map: &Map, key: &str| map.get(key).cloned().unwrap_or(Value::Nil);
    match request {
        Request::Get { key } | Request::Peek { key } => return Ok(Response::Value(held(map, key))),
        Request::Put { key, value } | Request::Publish { key, value } => put(map, key, value.clone()),
        Request::Delete { key } => put(map, key, Value::Nil),
        Request::Cas { key, from, to } => match held(map, key) {
            saw if saw == *from => put(map, key, to.clone()),
            saw => return Err(saw),
        },
        Request::Append { key, text } => match held(map, key) {
            Value::Nil => put(map, key, Value::str(text)),
            Value::Str(old) => put(map, key, Value::str(&format!("{old}{text}"))),
            saw => return Err(saw),
        },
        Request::Txn(requests) => return transaction(map, requests),
        Request::Lock { .. } | Request::Unlock { .. } | Request::Watch { .. } => {
            unreachable!("only requests on keys are passed to this function")
        }
    }
    Ok(Response::Done)
}

/// Executes all requests, or none: after a refusal the old values of all keys are restored.
fn transaction(map: &mut Map, requests: &[Request]) -> Result<Response, Value> {
    let mut before = Map::new();
    for key in requests.iter().filter_map(key) {
        before.insert(key.clone(), map.get(key).cloned().unwrap_or(Value::Nil));
    }
    let done: Result<Vec<Response>, Value> = requests.iter().map(|request| apply(map, request)).collect();
    if done.is_err() {
        for (key, value) in before {
            put(map, &key, value);
        }
    }
    done.map(Response::Txn)
}

fn put(map: &mut Map, key: &str, value: Value) {
    if value.is_nil() {
        map.remove(key);
    } else if let Some(held) = map.get_mut(key) {
        *held = value;
    } else {
        map.insert(key.to_owned(), value);
    }
}

fn key(request: &Request) -> Option<&String> {
    match request {
        Request::Get { key }
        | Request::Peek { key }
        | Request::Put { key, .. }
        | Request::Cas { key, .. }
        | Request::Append { key, .. }
        | Request::Delete { key } => Some(key),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put_request(key: &str, n: i64) -> Request {
        Request::Put { key: key.into(), value: Value::Int(n) }
    }

    fn cas(key: &str, from: i64, to: i64) -> Request {
        Request::Cas { key: key.into(), from: Value::Int(from), to: Value::Int(to) }
    }

    fn get(map: &mut Map, key: &str) -> Value {
        match apply(map, &Request::Get { key: key.into() }) {
            Ok(Response::Value(value)) => value,
            other => panic!("a get answered {other:?}"),
        }
    }

    #[test]
    fn a_refused_cas_returns_the_value_and_changes_nothing() {
        let mut map = Map::new();
        assert_eq!(apply(&mut map, &put_request("a", 1)), Ok(Response::Done));
        assert_eq!(apply(&mut map, &cas("a", 2, 3)), Err(Value::Int(1)));
        assert_eq!(get(&mut map, "a"), Value::Int(1));
        assert_eq!(get(&mut map, "b"), Value::Nil);
    }

    #[test]
    fn a_refused_transaction_changes_nothing() {
        let mut map = Map::new();
        let txn = Request::Txn(vec![put_request("a", 1), put_request("b", 2), cas("a", 9, 9)]);
        assert_eq!(apply(&mut map, &txn), Err(Value::Int(1)));
        assert!(map.is_empty());
    }
}
