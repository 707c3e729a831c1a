//! The client sessions, each with its latest write number and the answer to it.
//!
//! The number of a session is the index of the log entry that opened it. The number of sessions is limited.
//! When another one is opened beyond the limit, the least recently used one ends; this depends on the log
//! alone, since all servers must agree on it (Ongaro 2014, section 6.3).

use std::collections::BTreeMap;

use crate::codec::{Reader, Write};
use crate::wire::{Answer, Json};

/// The most open sessions.
pub(super) const SESSIONS_MAX: usize = 10_000;

/// For a bug: the number of other entries after which a session's answer is dropped.
const IDLE_MAX: u64 = 8;

/// The open sessions.
///
/// Invariant: `by_use` has exactly one index per session, its `used`.
#[derive(Clone, Debug, Default)]
pub(super) struct Sessions {
    open: BTreeMap<u64, Session>,
    /// Each session by one of its uses. A later use is entered only when the session would be closed.
    by_use: BTreeMap<u64, u64>,
}

#[derive(Clone, Debug)]
struct Session {
    /// The index of the entry that used it last.
    used: u64,
    /// The latest number and the answer to it; `None` for a new session.
    last: Option<(u64, Answer)>,
}

impl Sessions {
    pub fn len(&self) -> usize {
        self.open.len()
    }

    /// Opens the session of the entry at `index`.
    pub fn open(&mut self, index: u64) {
        while self.open.len() >= SESSIONS_MAX {
            let Some((listed, oldest)) = self.by_use.pop_first() else { break };
            match self.open.get(&oldest) {
                Some(session) if session.used > listed => drop(self.by_use.insert(session.used, oldest)),
                _ => drop(self.open.remove(&oldest)),
            }
        }
        self.insert(index, Session { used: index, last: None });
    }

    /// Marks `session` as used at `index` and returns its latest answer; `None` if the session is not open.
    pub fn touch(&mut self, session: u64, index: u64) -> Option<&Option<(u64, Answer)>> {
        let found = self.open.get_mut(&session)?;
        found.used = index;
        Some(&found.last)
    }

    /// Stores the answer to the session's latest number.
    pub fn store_answer(&mut self, session: u64, number: u64, answer: Answer) {
        if let Some(found) = self.open.get_mut(&session) {
            found.last = Some((number, answer));
        }
    }

    /// For a bug: drops the stored answer if the session was not used for some entries before `index`.
    pub fn expire_answer(&mut self, session: u64, index: u64) {
        if let Some(found) = self.open.get_mut(&session)
            && index.saturating_sub(found.used) > IDLE_MAX
        {
            found.last = None;
        }
    }

    /// For a bug: drops all stored answers; the sessions stay open.
    pub fn drop_answers(&mut self) {
        self.open.values_mut().for_each(|session| session.last = None);
    }

    pub fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.u32(self.open.len() as u32);
        for (number, session) in &self.open {
            bytes.u64(*number);
            bytes.u64(session.used);
            bytes.u8(u8::from(session.last.is_some()));
            if let Some((number, answer)) = &session.last {
                bytes.u64(*number);
                bytes.bytes(&answer.to_json());
            }
        }
    }

    pub fn decode(reader: &mut Reader<'_>) -> Option<Sessions> {
        let mut sessions = Sessions::default();
        for _ in 0..reader.u32()? {
            let (number, used) = (reader.u64()?, reader.u64()?);
            let last = match reader.u8()? {
                0 => None,
                _ => Some((reader.u64()?, serde_json::from_slice(reader.bytes()?).ok()?)),
            };
            sessions.insert(number, Session { used, last });
        }
        Some(sessions)
    }

    fn insert(&mut self, number: u64, session: Session) {
        self.by_use.insert(session.used, number);
        self.open.insert(number, session);
    }
}
