//! Counts the distinct calls of one process of an application, over all its connections.

use super::call_faults::Seen;
use super::calls::Effect;
use elenchus_core::application_call::{ApplicationCall, OTHER_CALLS, Occurrence, Sender, UNKNOWN_PROTOCOL};
use elenchus_core::call_fault::Reply;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Calls with further names share [`OTHER_CALLS`]. There are that many only if names contain ids that look like words.
const NAMES_MAX: usize = 5_000;
/// The further senders of a call count as one that is unknown.
const SENDERS_MAX: usize = 200;

#[derive(Clone, Default)]
pub(crate) struct CallLog(Arc<Mutex<Calls>>);

#[derive(Default)]
pub(super) struct Calls {
    /// In the order in which they were first seen.
    all: Vec<ApplicationCall>,
    positions: HashMap<(&'static str, String), usize>,
    /// How many messages of one call and kind there were in the body of each test.
    in_tests: BTreeMap<(usize, String, Option<Reply>), u64>,
}

pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl CallLog {
    pub fn calls(&self, caller: &str) -> Vec<ApplicationCall> {
        locked(&self.0).of(caller)
    }

    pub(super) fn count(&self, seen: &Seen) {
        locked(&self.0).count(seen);
    }
}

impl Calls {
    pub fn of(&self, caller: &str) -> Vec<ApplicationCall> {
        self.all.iter().map(|call| ApplicationCall { caller: caller.into(), ..call.clone() }).collect()
    }

    pub fn count(&mut self, seen: &Seen) {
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
            let count = self.in_tests.entry((position, test.to_owned(), reply)).or_default();
            *count += 1;
            (test.to_owned(), *count)
        });
        if call.detail.is_empty() {
            call.detail.clone_from(&seen.message.detail);
        }
        // Any exchange that cannot be decoded may be a write.
        let may_be_write = call.protocol == UNKNOWN_PROTOCOL && reply == Some(Reply::Value);
        let is_write = may_be_write || seen.message.effect != Effect::None;
        let firsts = &mut sender(&mut call.senders, seen).firsts;
        if firsts.iter().all(|first| (first.reply, first.is_write) != (reply, is_write)) {
            firsts.push(Occurrence { reply, is_write, nth, in_test });
        }
    }

    fn position(&mut self, seen: &Seen) -> usize {
        let mut key = (seen.message.protocol, seen.message.name.clone());
        if self.all.len() >= NAMES_MAX && !self.positions.contains_key(&key) {
            key.1 = OTHER_CALLS.into();
        }
        *self.positions.entry(key).or_insert_with_key(|(protocol, name)| {
            self.all.push(ApplicationCall {
                protocol: (*protocol).into(),
                name: name.clone(),
                ..ApplicationCall::default()
            });
            self.all.len() - 1
        })
    }
}

/// The sender of a message among those of its call. It is added if it is new.
fn sender<'s>(senders: &'s mut Vec<Sender>, seen: &Seen) -> &'s mut Sender {
    let way = seen.origin.path();
    let digest = || format!("{:08x}", BuildHasherDefault::<DefaultHasher>::default().hash_one(&way) as u32);
    let path = if way.is_empty() { String::new() } else { digest() };
    let line = seen.origin.frames.first().cloned();
    let mut own = Sender { role: seen.origin.role(), path, line, firsts: Vec::new() };
    let find = |senders: &[Sender], own: &Sender| {
        senders.iter().position(|known| known.role == own.role && known.path == own.path)
    };
    if senders.len() >= SENDERS_MAX && find(senders, &own).is_none() {
        own = Sender::default();
    }
    let position = find(senders, &own).unwrap_or_else(|| {
        senders.push(own);
        senders.len() - 1
    });
    &mut senders[position]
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
            let mut count = |message, _| log.count(&Seen { message, origin: Arc::default() });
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
