//! Chooses the write of the recovery probe.
//!
//! A client program may serve only the requests that its workload sends, whatever it declares. The
//! probe therefore repeats one of the workload's own writes on a fresh key. Only if there was none
//! is the write chosen by the capabilities that the workload needs.

use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Interactive, Request, Response};
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// The kinds of writes, the best probe first. Some stores cannot compare with an absent key, and a
/// read-only store may still grant locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Put,
    Append,
    Publish,
    Cas,
    Lock,
}

impl Kind {
    fn of(request: &Request) -> Option<Kind> {
        match request {
            Request::Put { .. } => Some(Kind::Put),
            Request::Append { .. } => Some(Kind::Append),
            Request::Publish { .. } => Some(Kind::Publish),
            Request::Cas { to, .. } if !to.is_nil() => Some(Kind::Cas),
            Request::Lock { .. } => Some(Kind::Lock),
            _ => None,
        }
    }
}

/// A write that can be sent for any key.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct ProbeWrite {
    kind: Kind,
    in_transaction: bool,
    model: Request,
}

impl ProbeWrite {
    /// The best write of a client with these capabilities.
    fn offered(capabilities: &[Capability]) -> Option<ProbeWrite> {
        let write = |capability: &Capability| {
            let (key, value, time) = (String::new(), Value::Int(1), Duration::from_secs(2));
            let model = match capability {
                Capability::Kv | Capability::ReadWrite | Capability::Txn => Request::Put { key, value },
                Capability::Append => Request::Append { key, text: "1 ".into() },
                Capability::Watch => Request::Publish { key, value },
                Capability::Decide => Request::Cas { key, from: Value::Nil, to: value },
                Capability::Lock => Request::Lock { key, ttl: time, wait: time },
                _ => return None,
            };
            Some(ProbeWrite {
                kind: Kind::of(&model)?,
                in_transaction: *capability == Capability::Txn,
                model,
            })
        };
        capabilities.iter().filter_map(write).min_by_key(|write| (write.kind, write.in_transaction))
    }

    /// `put`, `append in a transaction`
    pub fn name(&self) -> String {
        let kind = format!("{:?}", self.kind).to_lowercase();
        if self.in_transaction { format!("{kind} in a transaction") } else { kind }
    }

    /// The request for a key that is absent.
    pub fn request(&self, fresh_key: String) -> Request {
        let mut request = self.model.clone();
        if let Request::Cas { from, .. } = &mut request {
            *from = Value::Nil;
        }
        if let Request::Put { key, .. }
        | Request::Append { key, .. }
        | Request::Publish { key, .. }
        | Request::Cas { key, .. }
        | Request::Lock { key, .. } = &mut request
        {
            *key = fresh_key;
        }
        if self.in_transaction { Request::Txn(vec![request]) } else { request }
    }
}

/// Remembers the best write that a workload has sent, and the keys of all.
#[derive(Default)]
pub(in crate::run) struct SentWrites {
    best: Mutex<Option<ProbeWrite>>,
    keys: Mutex<BTreeSet<String>>,
}

impl SentWrites {
    /// The same client, whose requests are noted here.
    pub fn watching<'c>(&'c self, client: &'c mut dyn Client) -> impl Client + 'c {
        Watched { client, sent: self }
    }

    /// The write to probe with, for a workload that `needs` these capabilities.
    pub fn best(&self, needs: &[Capability]) -> Option<ProbeWrite> {
        let sent = self.best.lock().unwrap_or_else(PoisonError::into_inner).clone();
        sent.or_else(|| ProbeWrite::offered(needs))
    }

    pub fn keys(&self) -> Vec<String> {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }

    fn note(&self, request: &Request, in_transaction: bool) {
        if let Request::Txn(requests) = request {
            return requests.iter().for_each(|request| self.note(request, true));
        }
        let Some(kind) = Kind::of(request) else { return };
        if let Request::Put { key, .. }
        | Request::Append { key, .. }
        | Request::Publish { key, .. }
        | Request::Cas { key, .. } = request
        {
            let mut keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner);
            if !keys.contains(key) {
                keys.insert(key.clone());
            }
        }
        let mut best = self.best.lock().unwrap_or_else(PoisonError::into_inner);
        if best.as_ref().is_none_or(|best| (kind, in_transaction) < (best.kind, best.in_transaction)) {
            *best = Some(ProbeWrite { kind, in_transaction, model: request.clone() });
        }
    }
}

struct Watched<'c> {
    client: &'c mut dyn Client,
    sent: &'c SentWrites,
}

impl Client for Watched<'_> {
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        self.sent.note(request, false);
        self.client.call(request)
    }

    fn call_custom<'a>(&'a mut self, call: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        self.client.call_custom(call)
    }

    fn interactive(&mut self) -> Option<&mut dyn Interactive> {
        self.client.interactive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn probe(sent: &[Request], needs: &[Capability]) -> Option<Request> {
        let writes = SentWrites::default();
        sent.iter().for_each(|request| writes.note(request, false));
        writes.best(needs).map(|write| write.request("fresh".into()))
    }

    fn cas(key: &str, from: Value) -> Request {
        Request::Cas { key: key.into(), from, to: Value::str("b") }
    }

    fn put(key: &str) -> Request {
        Request::Put { key: key.into(), value: Value::Int(1) }
    }

    #[test]
    fn the_best_write_of_the_workload_is_repeated_on_a_fresh_key() {
        let (get, update) = (Request::Get { key: "k".into() }, cas("k", Value::str("a")));
        let kv = [Capability::Kv];
        assert_eq!(probe(&[get.clone(), update.clone()], &kv), Some(cas("fresh", Value::Nil)));
        assert_eq!(probe(&[update.clone(), put("k"), update.clone()], &kv), Some(put("fresh")));
        let transaction = Request::Txn(vec![get, update, put("k")]);
        assert_eq!(probe(&[transaction], &kv), Some(Request::Txn(vec![put("fresh")])));
    }

    #[test]
    fn without_a_write_the_capabilities_decide() {
        assert_eq!(probe(&[], &[Capability::Lock, Capability::Txn, Capability::Kv]), Some(put("fresh")));
        assert!(matches!(probe(&[], &[Capability::Decide]), Some(Request::Cas { from: Value::Nil, .. })));
        assert!(matches!(probe(&[], &[Capability::Watch]), Some(Request::Publish { .. })));
        assert_eq!(probe(&[Request::Peek { key: "k".into() }], &[Capability::Peek]), None);
    }
}
