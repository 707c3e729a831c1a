//! Counts the distinct calls of one process of an application, over all its connections.

use super::calls::{Kind, Message, Shape};
use elenchus_core::application_call::{ApplicationCall, OTHER_CALLS};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Calls with further names share [`OTHER_CALLS`]. There are that many only if names contain ids that look like words.
const NAMES_MAX: usize = 300;

#[derive(Clone, Default)]
pub(crate) struct CallLog(Arc<Mutex<Calls>>);

#[derive(Default)]
pub(super) struct Calls {
    /// In the order in which they were first seen.
    all: Vec<ApplicationCall>,
    positions: HashMap<(&'static str, String), usize>,
}

pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl CallLog {
    pub fn calls(&self, caller: &str) -> Vec<ApplicationCall> {
        locked(&self.0).of(caller)
    }

    pub(super) fn count(&self, message: Message) {
        locked(&self.0).count(message);
    }
}

impl Calls {
    pub fn of(&self, caller: &str) -> Vec<ApplicationCall> {
        self.all.iter().map(|call| ApplicationCall { caller: caller.into(), ..call.clone() }).collect()
    }

    pub fn count(&mut self, Message { protocol, kind, name }: Message) {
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
    use super::super::calls::{Conversation, Side};
    use super::*;

    #[test]
    fn calls_are_counted_over_all_connections_and_their_names_are_limited() {
        let log = CallLog::default();
        for length in (1..=NAMES_MAX + 10).chain([1]) {
            let mut conversation = Conversation::default();
            let mut watch =
                |side, bytes: &[u8]| conversation.watch(side, bytes, &mut |message, _| log.count(message));
            let path = format!("{}/{}", "g".repeat(length % 50), "h".repeat(length / 50));
            watch(Side::Client, format!("GET /{path} HTTP/1.1\r\n\r\n").as_bytes());
            watch(Side::Server, b"HTTP/1.1 204 No Content\r\n\r\n");
        }
        let calls = log.calls("worker");
        let counts = |call: &ApplicationCall| (call.name.clone(), call.requests, call.empty);
        assert_eq!(counts(&calls[0]), ("GET /g/".into(), 2, 2));
        assert_eq!(Vec::from_iter(calls[NAMES_MAX..].iter().map(counts)), [(OTHER_CALLS.into(), 10, 10)]);
    }
}
