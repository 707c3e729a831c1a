//! The requests that an agent has received, so that each one is executed once, superseded ones are refused,
//! and every connection that asked gets the answer.

use super::protocol::Notice;
use std::collections::{BTreeMap, VecDeque};

/// How many answers are kept for repeated requests: more than a controller leaves unanswered.
const ANSWERS_MAX: usize = 1024;

/// The session of a controller and the number of its request.
pub(super) type RequestKey = (String, u64);

/// Received requests and the connections that wait for their answers; `C` is a connection.
#[derive(Debug)]
pub(super) struct RequestCache<C> {
    entries: BTreeMap<RequestKey, Entry<C>>,
    answered: VecDeque<RequestKey>,
    /// The highest request number for each session and subject.
    highest: BTreeMap<(String, String), u64>,
}

#[derive(Debug)]
enum Entry<C> {
    Pending(Vec<C>),
    Answered(Notice),
}

/// What to do with a request.
#[derive(Debug, PartialEq)]
pub(super) enum Lookup<C> {
    /// It is new and must be executed.
    New,
    /// It is being executed; the connection will get the answer.
    Pending,
    /// It was executed before: this is the answer, for this connection.
    Answered(Notice, C),
}

impl<C> Default for RequestCache<C> {
    fn default() -> RequestCache<C> {
        RequestCache { entries: BTreeMap::new(), answered: VecDeque::new(), highest: BTreeMap::new() }
    }
}

impl<C> RequestCache<C> {
    /// Registers that the request came on this connection.
    pub fn register(&mut self, key: &RequestKey, connection: C) -> Lookup<C> {
        match self.entries.get_mut(key) {
            None => {
                self.entries.insert(key.clone(), Entry::Pending(vec![connection]));
                Lookup::New
            }
            Some(Entry::Pending(connections)) => {
                connections.push(connection);
                Lookup::Pending
            }
            Some(Entry::Answered(notice)) => Lookup::Answered(notice.clone(), connection),
        }
    }

    /// Whether a new request may still be executed. A cut that arrived after its own healing, on a slower
    /// connection, would never be healed.
    pub fn is_current(&mut self, (session, id): &RequestKey, subject: String) -> bool {
        let highest = self.highest.entry((session.clone(), subject)).or_default();
        let is_current = id > highest;
        *highest = (*highest).max(*id);
        is_current
    }

    /// Stores the answer. Returns the connections that wait for it.
    pub fn complete(&mut self, key: &RequestKey, notice: Notice) -> Vec<C> {
        let connections = match self.entries.insert(key.clone(), Entry::Answered(notice)) {
            Some(Entry::Pending(connections)) => connections,
            Some(Entry::Answered(_)) | None => vec![],
        };
        self.answered.push_back(key.clone());
        if self.answered.len() > ANSWERS_MAX
            && let Some(oldest) = self.answered.pop_front()
        {
            self.entries.remove(&oldest);
        }
        connections
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::protocol::Answer;

    fn done(id: u64) -> Notice {
        Notice::Done { id, answer: Answer::Affected(id) }
    }

    #[test]
    fn a_request_is_executed_once_and_answered_on_every_connection() {
        let mut cache = RequestCache::default();
        let key = ("s".to_owned(), 1);
        assert_eq!(cache.register(&key, "a"), Lookup::New);
        assert_eq!(cache.register(&key, "b"), Lookup::Pending);
        assert_eq!(cache.register(&("t".to_owned(), 1), "c"), Lookup::New, "another controller's number");
        assert_eq!(cache.complete(&key, done(1)), ["a", "b"]);
        assert_eq!(cache.register(&key, "d"), Lookup::Answered(done(1), "d"));
    }

    #[test]
    fn a_request_after_a_later_one_on_the_same_subject_is_refused() {
        let mut cache = RequestCache::<()>::default();
        let mut is_current =
            |session: &str, id, subject: &str| cache.is_current(&(session.into(), id), subject.into());
        assert!(is_current("s", 5, "cut 1"));
        assert!(!is_current("s", 4, "cut 1"));
        assert!(is_current("s", 4, "cut 2"), "another subject");
        assert!(is_current("t", 1, "cut 1"), "another controller");
        assert!(is_current("s", 6, "cut 1"));
    }

    #[test]
    fn the_oldest_answers_are_dropped() {
        let mut cache = RequestCache::default();
        for id in 0..=ANSWERS_MAX as u64 {
            let key = ("s".to_owned(), id);
            cache.register(&key, ());
            cache.complete(&key, done(id));
        }
        assert_eq!(cache.entries.len(), ANSWERS_MAX);
        assert!(matches!(cache.register(&("s".to_owned(), ANSWERS_MAX as u64), ()), Lookup::Answered(..)));
    }
}
