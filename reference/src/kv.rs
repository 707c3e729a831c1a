//! The replicated state machine: a key-value store and the client sessions.
//!
//! The same entries in the same order give the same state and answers on every node: there is no clock, no
//! randomness, and all maps are ordered. A write carries its session and number, and the answer to the latest
//! number of each session is stored, so that a write that a client sends twice is applied once (Ongaro 2014,
//! section 6.3). The replica decides which answers are sent to clients.

pub mod request;
mod session;

use std::collections::BTreeMap;

use crate::bug::{Bug, Bugs};
use crate::codec::{Reader, Write};
use crate::kv::request::{Request, read_datum, write_datum};
use crate::kv::session::Sessions;
use crate::wire::{Answer, Command, Datum};

/// The version of [`Kv::encode`]'s bytes.
const VERSION: u8 = 1;

/// The entries between two snapshots or digests of the state, if `every` is configured and `applied` were applied. The
/// state grows with the log, so at a fixed distance their total cost would be quadratic (Ongaro 2014, section 5.1.2).
pub(crate) fn spacing(every: u64, applied: u64) -> u64 {
    every.max(if applied < 1 << 14 { 1 } else { 1 << (applied.ilog2() - 6) })
}

/// The store.
#[derive(Clone, Debug)]
pub struct Kv {
    data: BTreeMap<String, Datum>,
    sessions: Sessions,
    /// The sessions before the latest entry; only used by a bug.
    previous_sessions: Sessions,
    /// The second half of the latest transaction's writes; only used by a bug.
    postponed: Vec<(String, Option<Datum>)>,
    bugs: Bugs,
}

impl Kv {
    /// An empty store.
    pub fn new(bugs: Bugs) -> Kv {
        Kv {
            data: BTreeMap::new(),
            sessions: Sessions::default(),
            previous_sessions: Sessions::default(),
            postponed: Vec::new(),
            bugs,
        }
    }

    /// The value of `key`.
    pub fn get(&self, key: &str) -> Option<&Datum> {
        self.data.get(key)
    }

    /// Executes commands on a store with these values alone. Returns the answer and the values after it.
    pub(crate) fn evaluate_on(
        data: BTreeMap<String, Datum>,
        commands: &[Command],
    ) -> (Answer, BTreeMap<String, Datum>) {
        let mut kv = Kv { data, ..Kv::new(Bugs::NONE) };
        (kv.execute_all(commands), kv.data)
    }

    /// The number of open sessions.
    pub fn sessions(&self) -> usize {
        self.sessions.len()
    }

    /// Applies the log entry at `index`. Reads are not logged; `Kv::read` answers them.
    pub fn apply(&mut self, index: u64, request: &Request) -> Answer {
        if self.bugs.has(Bug::RestartAppliesTwice) {
            self.previous_sessions = self.sessions.clone();
        }
        let postponed = std::mem::take(&mut self.postponed);
        let answer = match request {
            Request::Register => {
                self.sessions.open(index);
                Answer::Session { session: index }
            }
            Request::Read { commands } => self.read(commands),
            Request::Write { session, number, commands } => self.write(index, *session, *number, commands),
        };
        postponed.into_iter().for_each(|(key, value)| drop(self.set(&key, value)));
        answer
    }

    /// Sets or removes a key; returns the value that it had.
    fn set(&mut self, key: &str, value: Option<Datum>) -> Option<Datum> {
        match value {
            Some(value) => match self.data.get_mut(key) {
                Some(held) => Some(std::mem::replace(held, value)),
                None => self.data.insert(key.to_owned(), value),
            },
            None => self.data.remove(key),
        }
    }

    /// Answers a read from the current state. The replica rejects reads with other commands than `Get`.
    pub fn read(&self, commands: &[Command]) -> Answer {
        let find = |command: &Command| match command {
            Command::Get { key } => self.data.get(key).cloned(),
            _ => None,
        };
        Answer::Done { results: commands.iter().map(find).collect() }
    }

    fn write(&mut self, index: u64, session: u64, number: u64, commands: &[Command]) -> Answer {
        if self.bugs.has(Bug::SessionExpiresEarly) {
            self.sessions.expire_answer(session, index);
        }
        let Some(kept) = self.sessions.touch(session, index) else { return Answer::NoSession };
        if !self.bugs.has(Bug::DoubleApply) {
            match kept {
                Some((last, answer)) if *last == number => return answer.clone(),
                Some((last, _)) if *last > number => {
                    let why = format!("number {last} of session {session} came before number {number}");
                    return Answer::InDoubt { why };
                }
                _ => {}
            }
        }
        let answer = self.execute_all(commands);
        self.sessions.store_answer(session, number, answer.clone());
        answer
    }

    /// Executes all of `commands` or none: each sees the writes of earlier ones, and the first whose
    /// condition does not hold undoes them.
    fn execute_all(&mut self, commands: &[Command]) -> Answer {
        let mut undo: Vec<(&String, Option<Datum>)> = Vec::new();
        let mut results = Vec::with_capacity(commands.len());
        for (at, command) in commands.iter().enumerate() {
            match self.evaluate(command) {
                CommandEffect::Result(result) => results.push(result),
                CommandEffect::Set(key, value) => {
                    let replaced = self.set(key, value);
                    if commands.len() > 1 {
                        undo.push((key, replaced));
                    }
                    results.push(None);
                }
                CommandEffect::Refused(current) => {
                    for (key, replaced) in undo.into_iter().rev() {
                        self.set(key, replaced);
                    }
                    return Answer::Refused { at, saw: current };
                }
            }
        }
        if self.bugs.has(Bug::TxnInTwoHalves) {
            for (key, replaced) in undo.split_off(undo.len().div_ceil(2)).into_iter().rev() {
                let value = self.set(key, replaced);
                self.postponed.insert(0, (key.clone(), value));
            }
        }
        Answer::Done { results }
    }

    fn evaluate<'c>(&self, command: &'c Command) -> CommandEffect<'c> {
        match command {
            Command::Get { key } => CommandEffect::Result(self.data.get(key).cloned()),
            Command::Put { key, value } => CommandEffect::Set(key, Some(value.clone())),
            Command::Cas { key, from, to } => match self.data.get(key) {
                current if current == from.as_ref() => CommandEffect::Set(key, Some(to.clone())),
                current => CommandEffect::Refused(current.cloned()),
            },
            Command::Append { key, text } => match self.data.get(key) {
                None => CommandEffect::Set(key, Some(Datum::Text(text.clone()))),
                Some(Datum::Text(old)) => CommandEffect::Set(key, Some(Datum::Text(format!("{old}{text}")))),
                Some(number) => CommandEffect::Refused(Some(number.clone())),
            },
            Command::Delete { key } => CommandEffect::Set(key, None),
        }
    }

    /// For a bug: decides each cas of a write by the current state, and replaces it by a put that cannot be
    /// refused. Returns the answer if a cas is refused.
    pub(crate) fn decide_cas(&self, request: Request) -> Result<Request, Answer> {
        let Request::Write { session, number, commands } = request else { return Ok(request) };
        let mut decided = Vec::with_capacity(commands.len());
        for (at, command) in commands.into_iter().enumerate() {
            let Command::Cas { key, from, to } = command else {
                decided.push(command);
                continue;
            };
            let current = self.data.get(&key);
            if current != from.as_ref() {
                return Err(Answer::Refused { at, saw: current.cloned() });
            }
            decided.push(Command::Put { key, value: to });
        }
        Ok(Request::Write { session, number, commands: decided })
    }

    /// The state for a snapshot: `Kv::encode`, unless a bug combines it with older sessions.
    pub fn snapshot(&self) -> Vec<u8> {
        let uses_previous = self.bugs.has(Bug::RestartAppliesTwice);
        self.encode_with(if uses_previous { &self.previous_sessions } else { &self.sessions })
    }

    /// The complete state as bytes, equal on all nodes that applied the same entries.
    pub fn encode(&self) -> Vec<u8> {
        self.encode_with(&self.sessions)
    }

    fn encode_with(&self, sessions: &Sessions) -> Vec<u8> {
        if !self.postponed.is_empty() {
            let mut whole = Kv { postponed: Vec::new(), ..self.clone() };
            self.postponed.iter().for_each(|(key, value)| drop(whole.set(key, value.clone())));
            return whole.encode_with(sessions);
        }
        let mut bytes = Vec::new();
        bytes.u8(VERSION);
        bytes.u32(u32::try_from(self.data.len()).expect("a snapshot has fewer than 2^32 keys"));
        for (key, value) in &self.data {
            bytes.bytes(key.as_bytes());
            write_datum(&mut bytes, Some(value));
        }
        sessions.encode(&mut bytes);
        bytes
    }

    /// Decodes the bytes of `Kv::encode`; `None` if they are invalid.
    pub fn decode(bytes: &[u8], bugs: Bugs) -> Option<Kv> {
        let mut reader = Reader::new(bytes);
        (reader.u8()? == VERSION).then_some(())?;
        let keys = reader.u32()?;
        let data = reader.many(keys, |reader| Some((reader.text()?, read_datum(reader)??)))?;
        let mut sessions = Sessions::decode(&mut reader)?;
        reader.end()?;
        if bugs.has(Bug::SnapshotForgetsSessions) {
            sessions.drop_answers();
        }
        let previous_sessions = sessions.clone();
        Some(Kv {
            data: data.into_iter().collect(),
            sessions,
            previous_sessions,
            postponed: Vec::new(),
            bugs,
        })
    }
}

/// The effect of one command on the current state.
enum CommandEffect<'c> {
    Result(Option<Datum>),
    Set(&'c String, Option<Datum>),
    Refused(Option<Datum>),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &str, value: i64) -> Command {
        Command::Put { key: key.into(), value: Datum::Int(value) }
    }

    fn cas(key: &str, from: Option<i64>, to: i64) -> Command {
        Command::Cas { key: key.into(), from: from.map(Datum::Int), to: Datum::Int(to) }
    }

    fn get(key: &str) -> Command {
        Command::Get { key: key.into() }
    }

    fn append(key: &str, text: &str) -> Command {
        Command::Append { key: key.into(), text: text.into() }
    }

    fn done(results: &[Option<i64>]) -> Answer {
        Answer::Done { results: results.iter().map(|result| result.map(Datum::Int)).collect() }
    }

    fn write(session: u64, number: u64, commands: &[Command]) -> Request {
        Request::Write { session, number, commands: commands.to_vec() }
    }

    /// A store with session 1; the next index is 2.
    fn store(bugs: Bugs) -> Kv {
        let mut kv = Kv::new(bugs);
        assert_eq!(kv.apply(1, &Request::Register), Answer::Session { session: 1 });
        kv
    }

    #[test]
    fn each_command_has_its_documented_effect() {
        let mut kv = store(Bugs::NONE);
        assert_eq!(kv.apply(2, &write(1, 1, &[put("a", 1)])), done(&[None]));
        assert_eq!(kv.apply(3, &write(1, 2, &[cas("a", Some(1), 2)])), done(&[None]));
        assert_eq!(kv.apply(4, &write(1, 3, &[cas("b", None, 7)])), done(&[None]));
        assert_eq!(
            kv.apply(5, &write(1, 4, &[get("a"), get("b"), get("c")])),
            done(&[Some(2), Some(7), None])
        );
        assert_eq!(kv.apply(6, &write(1, 5, &[Command::Delete { key: "a".into() }])), done(&[None]));
        assert_eq!(kv.apply(7, &write(1, 6, &[append("t", "x"), append("t", "y")])), done(&[None, None]));
        assert_eq!(
            kv.read(&[get("a"), get("t")]),
            Answer::Done { results: vec![None, Some(Datum::Text("xy".into()))] }
        );
        assert_eq!(kv.apply(8, &write(1, 7, &[])), done(&[]));
    }

    #[test]
    fn a_refused_command_returns_the_current_value() {
        let mut kv = store(Bugs::NONE);
        kv.apply(2, &write(1, 1, &[put("a", 1)]));
        let refused = |current: Option<i64>| Answer::Refused { at: 0, saw: current.map(Datum::Int) };
        assert_eq!(kv.apply(3, &write(1, 2, &[cas("a", Some(9), 2)])), refused(Some(1)));
        assert_eq!(kv.apply(4, &write(1, 3, &[cas("b", Some(9), 2)])), refused(None));
        assert_eq!(kv.apply(5, &write(1, 4, &[append("a", "x")])), refused(Some(1)));
    }

    #[test]
    fn a_refused_transaction_changes_nothing() {
        let mut kv = store(Bugs::NONE);
        kv.apply(2, &write(1, 1, &[put("a", 1)]));
        let transaction = [
            put("a", 5),
            put("a", 6),
            put("b", 7),
            Command::Delete { key: "a".into() },
            cas("b", Some(8), 9),
        ];
        let current = Some(Datum::Int(7));
        assert_eq!(kv.apply(3, &write(1, 2, &transaction)), Answer::Refused { at: 4, saw: current });
        assert_eq!(kv.read(&[get("a"), get("b")]), done(&[Some(1), None]));
    }

    #[test]
    fn section_6_3_a_command_sent_twice_is_applied_once() {
        let mut kv = store(Bugs::NONE);
        let first = write(1, 1, &[append("t", "x"), get("t")]);
        let answer = kv.apply(2, &first);
        assert_eq!(kv.apply(3, &first), answer);
        let refused = write(1, 2, &[cas("t", None, 1)]);
        let answer = kv.apply(4, &refused);
        kv.apply(5, &Request::Register);
        assert_eq!(kv.apply(6, &refused), answer);
        assert_eq!(kv.read(&[get("t")]), Answer::Done { results: vec![Some(Datum::Text("x".into()))] });
    }

    #[test]
    fn section_6_3_a_write_that_arrives_after_a_later_one_is_not_applied() {
        let mut kv = store(Bugs::NONE);
        kv.apply(2, &write(1, 5, &[put("a", 5)]));
        assert!(matches!(kv.apply(3, &write(1, 4, &[put("a", 4)])), Answer::InDoubt { .. }));
        assert_eq!(kv.read(&[get("a")]), done(&[Some(5)]));
    }

    #[test]
    fn an_unknown_session_changes_nothing() {
        let mut kv = store(Bugs::NONE);
        assert_eq!(kv.apply(2, &write(9, 1, &[put("a", 1)])), Answer::NoSession);
        assert_eq!(kv.read(&[get("a")]), done(&[None]));
    }

    #[test]
    fn the_least_recently_used_session_ends_first() {
        let mut kv = Kv::new(Bugs::NONE);
        let most = session::SESSIONS_MAX as u64;
        for index in 1..=most {
            kv.apply(index, &Request::Register);
        }
        assert_eq!(kv.apply(most + 1, &write(1, 1, &[])), done(&[]));
        kv.apply(most + 2, &Request::Register);
        assert_eq!(kv.sessions() as u64, most);
        assert_eq!(
            kv.apply(most + 3, &write(1, 2, &[])),
            done(&[]),
            "session 1 was used recently, so it stays open"
        );
        assert_eq!(kv.apply(most + 4, &write(2, 1, &[])), Answer::NoSession);
    }

    #[test]
    fn double_apply_applies_a_command_again() {
        let mut kv = store(Bugs::NONE.with(Bug::DoubleApply));
        let request = write(1, 1, &[append("t", "x")]);
        kv.apply(2, &request);
        kv.apply(3, &request);
        assert_eq!(kv.get("t"), Some(&Datum::Text("xx".into())));
    }

    #[test]
    fn session_expires_early_applies_a_command_again_after_other_entries() {
        for (others, text) in [(0, "x"), (9, "xx")] {
            let mut kv = store(Bugs::NONE.with(Bug::SessionExpiresEarly));
            let request = write(1, 1, &[append("t", "x")]);
            kv.apply(2, &request);
            kv.apply(3 + others, &request);
            assert_eq!(kv.get("t"), Some(&Datum::Text(text.into())));
        }
    }

    #[test]
    fn a_snapshot_with_wrong_sessions_applies_a_command_again() {
        for bug in [Bug::RestartAppliesTwice, Bug::SnapshotForgetsSessions] {
            let mut kv = store(Bugs::NONE.with(bug));
            let request = write(1, 1, &[append("t", "x")]);
            kv.apply(2, &request);
            let mut restored = Kv::decode(&kv.snapshot(), Bugs::NONE.with(bug)).unwrap();
            restored.apply(2, &request);
            assert_eq!(restored.get("t"), Some(&Datum::Text("xx".into())), "{bug}");
        }
        let mut kv = store(Bugs::NONE);
        kv.apply(2, &write(1, 1, &[append("t", "x")]));
        assert_eq!(kv.snapshot(), kv.encode());
    }

    #[test]
    fn a_cas_that_is_decided_early_ignores_entries_in_between() {
        let mut kv = store(Bugs::NONE);
        kv.apply(2, &Request::Register);
        kv.apply(3, &write(1, 1, &[put("a", 1)]));
        let (one, two) = (write(1, 2, &[cas("a", Some(1), 2)]), write(2, 1, &[cas("a", Some(1), 3)]));
        let early = [kv.decide_cas(one).unwrap(), kv.decide_cas(two.clone()).unwrap()];
        assert!(early.iter().all(|request| kv.apply(4, request) == done(&[None])), "both succeed");
        assert_eq!(kv.decide_cas(two), Err(Answer::Refused { at: 0, saw: Some(Datum::Int(3)) }));
    }

    #[test]
    fn a_snapshot_restores_data_sessions_and_stored_answers() {
        let mut kv = store(Bugs::NONE);
        kv.apply(2, &Request::Register);
        kv.apply(3, &write(1, 1, &[put("a", -1), append("t", "é"), get("a")]));
        kv.apply(4, &write(2, 9, &[cas("a", None, 1)]));
        let bytes = kv.encode();
        let mut restored = Kv::decode(&bytes, Bugs::NONE).unwrap();
        assert_eq!(restored.encode(), bytes);
        for request in [write(1, 1, &[]), write(2, 9, &[]), write(2, 8, &[]), write(1, 2, &[get("t")])] {
            assert_eq!(restored.apply(5, &request), kv.apply(5, &request));
        }
        for length in 0..bytes.len() {
            assert!(Kv::decode(&bytes[..length], Bugs::NONE).is_none());
        }
    }
}
