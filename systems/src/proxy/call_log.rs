//! Counts the distinct calls of one process of an application, over all its connections.

use super::calls::{Conversation, Kind, Message, Shape, Side};
use elenchus_core::application_call::ApplicationCall;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Calls with further names share [`OTHER_CALLS`]. There are that many only if names contain ids that look like words.
const NAMES_MAX: usize = 300;
const OTHER_CALLS: &str = "(all other calls)";

#[derive(Clone, Default)]
pub(crate) struct CallLog(Arc<Mutex<Calls>>);

#[derive(Default)]
struct Calls {
    /// In the order in which they were first seen.
    all: Vec<ApplicationCall>,
    positions: HashMap<(&'static str, String), usize>,
}

/// Watches one connection, whose two directions are forwarded concurrently.
pub(super) struct Tap {
    log: CallLog,
    conversation: Mutex<Conversation>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl CallLog {
    pub fn calls(&self, caller: &str) -> Vec<ApplicationCall> {
        locked(&self.0)
            .all
            .iter()
            .map(|call| ApplicationCall { caller: caller.into(), ..call.clone() })
            .collect()
    }

    pub(super) fn tap(&self) -> Tap {
        Tap { log: self.clone(), conversation: Mutex::default() }
    }
}

impl Tap {
    pub fn watch(&self, side: Side, bytes: &[u8]) {
        locked(&self.conversation).watch(side, bytes, &mut |message| locked(&self.log.0).count(message));
    }
}

impl Calls {
    fn count(&mut self, Message { protocol, kind, name }: Message) {
        let mut key = (protocol, name);
        if self.all.len() >= NAMES_MAX && !self.positions.contains_key(&key) {
            key.1 = OTHER_CALLS.into();
        }
        let position = *self.positions.entry(key).or_insert_with_key(|(protocol, name)| {
            self.all.push(ApplicationCall {
                protocol: (*protocol).into(),
                name: name.clone(),
                ..ApplicationCall::default()
            });
            self.all.len() - 1
        });
        let call = &mut self.all[position];
        match kind {
            Kind::Request => call.requests += 1,
            Kind::Reply(Shape::Value) => call.values += 1,
            Kind::Reply(Shape::Empty) => call.empty += 1,
            Kind::Reply(Shape::Error) => call.errors += 1,
            Kind::Push => call.pushes += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_counted_over_all_connections_and_their_names_are_limited() {
        let log = CallLog::default();
        for length in (1..=NAMES_MAX + 10).chain([1]) {
            let tap = log.tap();
            let path = format!("{}/{}", "g".repeat(length % 50), "h".repeat(length / 50));
            tap.watch(Side::Client, format!("GET /{path} HTTP/1.1\r\n\r\n").as_bytes());
            tap.watch(Side::Server, b"HTTP/1.1 204 No Content\r\n\r\n");
        }
        let calls = log.calls("worker");
        let counts = |call: &ApplicationCall| (call.name.clone(), call.requests, call.empty);
        assert_eq!(counts(&calls[0]), ("GET /g/".into(), 2, 2));
        assert_eq!(Vec::from_iter(calls[NAMES_MAX..].iter().map(counts)), [(OTHER_CALLS.into(), 10, 10)]);
    }
}
