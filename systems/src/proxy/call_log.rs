//! Counts the distinct calls of one process of an application, over all its connections.

use super::call_faults::Seen;
use super::calls::Effect;
use super::test_events::TestEvents;
use super::test_reach::{Place, Reach};
use elenchus_core::application_call::{
    ApplicationCall, Change, OTHER_CALLS, Occurrence, Sender, UNKNOWN_PROTOCOL,
};
use elenchus_core::call_fault::Reply;
use elenchus_core::origin::Role;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Calls with further names share [`OTHER_CALLS`]. There are that many only if names contain ids that look like words.
const NAMES_MAX: usize = 50_000;
/// The further senders of a call count as one that is unknown.
const SENDERS_MAX: usize = 5_000;
/// Beyond so many counts of messages in tests, those of the other tests are forgotten.
const COUNTS_MAX: usize = 100_000;

#[derive(Clone, Default)]
pub(crate) struct CallLog {
    state: Arc<Mutex<(Calls, Reach)>>,
    events: TestEvents,
}

#[derive(Default)]
pub(super) struct Calls {
    /// In the order in which they were first seen.
    all: Vec<ApplicationCall>,
    positions: HashMap<(Arc<str>, &'static str, String), usize>,
    /// How many messages of one call and kind there were in the body of each test.
    in_tests: BTreeMap<(usize, String, Option<Reply>), u64>,
}

pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl CallLog {
    pub fn new(events: &TestEvents) -> CallLog {
        CallLog { events: events.clone(), ..CallLog::default() }
    }

    pub fn calls(&self, caller: &str) -> Vec<ApplicationCall> {
        let (calls, reach) = &*locked(&self.state);
        let mut calls = calls.of(caller);
        for (Place { call, sender, first }, tests) in reach.best_tests(&self.events) {
            calls[call].senders[sender].firsts[first].tests = tests;
        }
        calls
    }

    pub(super) fn count(&self, seen: &Seen) {
        let test = match seen.origin.role() {
            Role::Fixture => None,
            Role::Application | Role::Test => self.events.cause_of(&seen.origin),
        };
        let (calls, reach) = &mut *locked(&self.state);
        let place = calls.count(seen);
        if let Some(test) = test {
            reach.add(place, test);
        }
    }
}

impl Calls {
    pub fn of(&self, caller: &str) -> Vec<ApplicationCall> {
        self.all.iter().map(|call| ApplicationCall { caller: caller.into(), ..call.clone() }).collect()
    }

    /// Returns the first occurrence that is like this one.
    pub fn count(&mut self, seen: &Seen) -> Place {
        let position = self.position(seen);
        let call = &mut self.all[position];
        let reply = seen.reply();
        let count = match reply {
            None => &mut call.requests,
            Some(Reply::Value) => &mut call.values,
            Some(Reply::Empty) => &mut call.empty,
            Some(Reply::Error) => &mut call.errors,
            Some(Reply::Push) => &mut call.pushes,
        };
        *count += 1;
        let nth = *count;
        let in_test = seen.origin.body().map(|test| {
            if self.in_tests.len() >= COUNTS_MAX {
                self.in_tests.retain(|(_, other, _), _| other == test);
            }
            let count = self.in_tests.entry((position, test.to_owned(), reply)).or_default();
            *count += 1;
            (test.to_owned(), *count)
        });
        if call.detail.is_empty() {
            call.detail.clone_from(&seen.message.detail);
        }
        let refusals = seen.message.refusals.clone();
        let own = Occurrence { reply, change: change(seen), refusals, nth, in_test, tests: Vec::new() };
        let sender = sender(&mut call.senders, seen);
        let firsts = &mut call.senders[sender].firsts;
        let first = firsts.iter().position(|first| first.is_like(&own)).unwrap_or_else(|| {
            firsts.push(own);
            firsts.len() - 1
        });
        Place { call: position, sender, first }
    }

    fn position(&mut self, seen: &Seen) -> usize {
        let mut key = (seen.server.clone(), seen.message.protocol, seen.message.name.clone());
        if self.all.len() >= NAMES_MAX && !self.positions.contains_key(&key) {
            key.2 = OTHER_CALLS.into();
        }
        *self.positions.entry(key).or_insert_with_key(|(server, protocol, name)| {
            self.all.push(ApplicationCall {
                server: server.to_string(),
                protocol: (*protocol).into(),
                name: name.clone(),
                ..ApplicationCall::default()
            });
            self.all.len() - 1
        })
    }
}

fn change(seen: &Seen) -> Change {
    match &seen.message.effect {
        // Any exchange that cannot be decoded may be a write.
        _ if seen.message.protocol == UNKNOWN_PROTOCOL && seen.reply() == Some(Reply::Value) => {
            Change::Committed
        }
        Effect::None => Change::None,
        Effect::Uncommitted => Change::Uncommitted,
        Effect::Committed(writes) if writes.iter().all(|write| write.is_idempotent) => Change::Idempotent,
        Effect::Committed(_) | Effect::Unknown => Change::Committed,
    }
}

/// The position of a message's sender among those of its call. It is added if it is new.
fn sender(senders: &mut Vec<Sender>, seen: &Seen) -> usize {
    let way = seen.origin.path();
    let frames = Vec::from_iter(seen.origin.own_frames().iter().take(way.len()).cloned());
    let library = if frames.is_empty() { String::new() } else { seen.origin.library.clone() };
    let digest = BuildHasherDefault::<DefaultHasher>::default().hash_one((&way, &library));
    let path = if way.is_empty() { String::new() } else { format!("{:08x}", digest as u32) };
    let mut own = Sender { role: seen.origin.role(), path, frames, library, ..Sender::default() };
    let find = |senders: &[Sender], own: &Sender| {
        senders.iter().position(|known| known.role == own.role && known.path == own.path)
    };
    if senders.len() >= SENDERS_MAX && find(senders, &own).is_none() {
        own = Sender::default();
    }
    find(senders, &own).unwrap_or_else(|| {
        senders.push(own);
        senders.len() - 1
    })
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
            let mut count =
                |message, _| log.count(&Seen { message, origin: Arc::default(), server: Arc::default() });
            let mut watch = |side, bytes: &[u8]| conversation.watch(side, bytes, &mut count);
            let digits = length.to_string().into_bytes();
            let path =
                String::from_iter(digits.iter().flat_map(|digit| [char::from(digit - b'0' + b'g'), '/']));
            watch(Side::Client, format!("GET /{path} HTTP/1.1\r\n\r\n").as_bytes());
            watch(Side::Server, b"HTTP/1.1 204 No Content\r\n\r\n");
        }
        let calls = log.calls("worker");
        let counts = |call: &ApplicationCall| (call.name.clone(), call.requests, call.empty);
        assert_eq!(counts(&calls[0]), ("GET /h/".into(), 2, 2));
        assert_eq!(Vec::from_iter(calls[NAMES_MAX..].iter().map(counts)), [(OTHER_CALLS.into(), 10, 10)]);
    }
}
