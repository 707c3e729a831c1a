//! The write of each revision. An indeterminate put has its revision as soon as anybody returns one of its values.

use super::{Decoded, Operation, Revisions, Violation, words};
use elenchus_core::coordination::{Change, Commit, Coordination, Key, Op, Revision};
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::{History, Malformed};
use elenchus_core::workload::Vocabulary;
use rustc_hash::FxHashMap;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// What happened at one revision.
#[derive(Clone, Copy)]
pub(super) struct Entry<'h> {
    /// `None` for a delete that only watches have reported.
    pub write: Option<&'h Operation>,
    /// The key of such a delete.
    key: Key,
    /// The first operation that reported it.
    pub witness: &'h Operation,
}

impl<'h> Entry<'h> {
    pub fn of(write: &'h Operation, witness: &'h Operation) -> Entry<'h> {
        Entry { write: Some(write), key: write.writes[0].0, witness }
    }

    pub fn writes(&self) -> Cow<'h, [(Key, Option<i64>)]> {
        self.write.map_or_else(|| vec![(self.key, None)].into(), |write| write.writes[..].into())
    }

    /// The operations that prove it.
    pub fn proof(&self) -> impl Iterator<Item = &'h Operation> + use<'h> {
        let is_acknowledged = self.write.and_then(Operation::applied_at).is_some();
        self.write.into_iter().chain((!is_acknowledged).then_some(self.witness))
    }
}

pub(super) struct Log<'h> {
    pub checker: &'h Revisions,
    history: &'h History,
    pub operations: &'h [Operation],
    /// The successful operations, in the order of their completions.
    pub answers: Vec<&'h Operation>,
    pub entries: BTreeMap<Revision, Entry<'h>>,
    /// The revision of each write that has one, by its call. A filled log keeps only the indeterminate ones.
    pub placed: FxHashMap<Index, Revision>,
    /// Each value with its key and the index of its operation, in ascending order, until the log is filled.
    writers: Vec<(i64, Key, u32)>,
    /// The completions that reported a higher revision than any before them.
    records: Vec<(Revision, &'h Operation)>,
}

/// The highest revision that an answer shows to exist.
pub(super) fn reported(operation: &Operation) -> Option<Revision> {
    operation.revision().or_else(|| operation.changes().map(|it| it.revision).max())
}

impl<'h> Log<'h> {
    /// A log without entries.
    pub fn new(
        checker: &'h Revisions,
        history: &'h History,
        operations: &'h [Operation],
    ) -> Result<Log<'h>, Malformed> {
        let mut writers = Vec::new();
        for (at, operation) in (0..).zip(operations) {
            writers.extend(operation.writes.iter().filter_map(|&(key, value)| Some((value?, key, at))));
        }
        writers.sort_unstable();
        let repeats = writers
            .chunk_by(|one, other| (one.0, one.1) == (other.0, other.1))
            .filter_map(|same| same.get(1));
        if let Some(&(value, key, at)) = repeats.min_by_key(|(.., at)| *at) {
            let what = format!("expected unique values, but key {key} gets {value} twice");
            return Err(Malformed { index: operations[at as usize].call, what });
        }
        let mut answers = Vec::from_iter(operations.iter().filter(|operation| operation.is_ok()));
        answers.sort_unstable_by_key(|answer| answer.done);
        let mut records: Vec<(Revision, &Operation)> = Vec::new();
        for answer in &answers {
            let revision =
                reported(answer).filter(|revision| records.last().is_none_or(|last| last.0 < *revision));
            records.extend(revision.map(|revision| (revision, *answer)));
        }
        let (entries, placed) = Default::default();
        Ok(Log { checker, history, operations, answers, entries, placed, writers, records })
    }

    pub fn decoded(&self, operation: &Operation) -> Decoded {
        self.history.operation(&Coordination, operation.call).expect("it was decoded before")
    }

    pub fn describe(&self, operation: &Operation) -> String {
        words::describe(&self.decoded(operation))
    }

    pub fn request(&self, operation: &Operation) -> Op {
        if !operation.reads && !operation.writes.is_empty() {
            return Op::Commit(Commit { writes: operation.writes.to_vec(), ..Commit::default() });
        }
        let f = self.history.event_without_value(operation.call).f;
        Coordination
            .decode_op(f, None, &self.history.uncached_value(operation.call))
            .expect("it was decoded before")
    }

    pub fn commit(&self, operation: &Operation) -> Option<Commit> {
        if let Op::Commit(commit) = self.request(operation) { Some(commit) } else { None }
    }

    /// The highest revision that was reported before this operation began, and by which one.
    pub fn floor(&self, operation: &Operation) -> Option<(Revision, &'h Operation)> {
        let earlier = self.records.partition_point(|(_, witness)| witness.done < operation.call);
        self.records[..earlier].last().copied()
    }

    /// The first compaction at `revision` or above that an operation may have met. It proves nothing, but a reader
    /// needs it to repeat the violation.
    pub fn compaction(&self, revision: Revision, before: &Operation) -> Option<&'h Operation> {
        let mut earlier = self.operations.iter().take_while(|it| it.call < before.done);
        earlier.find(|it| matches!(self.request(it), Op::Compact(at) if at >= revision))
    }

    /// The compaction that has removed the revision which a failed transaction reads.
    fn rejecting_compaction(&self, write: &Operation) -> Option<&'h Operation> {
        let read_at = self.commit(write).filter(|_| !write.is_ok())?.read?.revision?;
        self.compaction(read_at.saturating_add(1), write)
    }

    /// Enters all revisions that clients were told of.
    pub fn fill(&mut self) -> Result<(), Violation<'h>> {
        let filled = (0..self.answers.len()).try_for_each(|at| self.enter_answer(self.answers[at]));
        // A failed write that some replicas applied shifts their revisions, which is often noticed first.
        filled.map_err(|first| {
            let all =
                self.answers.iter().flat_map(|answer| answer.changes().map(move |change| (*answer, change)));
            let mut aborted = all.filter_map(|(answer, change)| self.writer(answer, change).err());
            let violation = aborted
                .find(|it| it.proof.iter().any(|write| write.call < first.guilty.done))
                .unwrap_or(first);
            let compaction = violation.proof.iter().find_map(|write| self.rejecting_compaction(write));
            violation.given(compaction)
        })?;
        // The later steps need the memory.
        self.writers = Vec::new();
        let history = self.history;
        self.placed
            .retain(|call, _| history.partner(*call).is_none_or(|done| history.kind(done) == Kind::Info));
        self.placed.shrink_to_fit();
        Ok(())
    }

    fn enter_answer(&mut self, answer: &'h Operation) -> Result<(), Violation<'h>> {
        match (answer.applied_at(), answer.revision()) {
            (Some(revision), _) => self.enter(revision, Entry::of(answer, answer))?,
            (None, Some(revision)) => self.check_read(answer, revision)?,
            (None, None) => {}
        }
        for change in answer.changes() {
            let first = (change.key, change.value);
            if self.entries.get(&change.revision).is_none_or(|known| !known.writes().contains(&first)) {
                self.enter(
                    change.revision,
                    Entry { write: self.writer(answer, change)?, key: change.key, witness: answer },
                )?;
            }
        }
        Ok(())
    }

    /// The write of a value; `None` for a delete.
    fn writer(&self, answer: &'h Operation, change: Change) -> Result<Option<&'h Operation>, Violation<'h>> {
        let Change { key, value: Some(value), revision } = change else { return Ok(None) };
        let violation = |class, why: &str| {
            let who = self.checker.who(answer);
            Violation::new(
                class,
                answer,
                revision,
                format!("{who} has k{key}={value} at revision {revision}, {why}"),
            )
        };
        let found = self.writers.binary_search_by_key(&(value, key), |&(value, key, _)| (value, key));
        match found.ok().map(|at| &self.operations[self.writers[at].2 as usize]) {
            None => Err(violation("unwritten-value", "which no client wrote")),
            Some(write) if write.is_indeterminate() || write.applied_at().is_some() => Ok(Some(write)),
            Some(write) => {
                let why = format!(
                    "although {} rejected that write: {}",
                    self.checker.who(write),
                    self.describe(write)
                );
                Err(violation("rejected-write-applied", &why).given([write]))
            }
        }
    }

    fn check_read(&self, read: &'h Operation, revision: Revision) -> Result<(), Violation<'h>> {
        let Some(floor) = self.floor(read).filter(|(floor, _)| revision < *floor) else { return Ok(()) };
        let who = self.checker.who(read);
        // A node that is merely behind has never reported more.
        let earlier = self.answers.iter().take_while(|answer| answer.done < read.call);
        let mut higher =
            earlier.filter_map(|answer| Some((reported(answer).filter(|it| *it > revision)?, *answer)));
        let own = higher.find(|(_, answer)| self.checker.who(answer) == who);
        let (class, (floor, witness)) = own.map_or(("stale-read", floor), |own| ("revision-decreased", own));
        let other = self.checker.who(witness);
        let sentence =
            format!("{who} answered at revision {revision} after {other} had reported revision {floor}");
        Err(Violation::new(class, read, revision, sentence).given([witness]))
    }

    fn enter(&mut self, revision: Revision, new: Entry<'h>) -> Result<(), Violation<'h>> {
        let checker = self.checker;
        let claim = |entry: &Entry<'_>, revision| {
            format!(
                "{} has {} at revision {revision}",
                checker.who(entry.witness),
                words::writes(&entry.writes())
            )
        };
        let violation = |class, rest: String| {
            Violation::new(class, new.witness, revision, format!("{}, but {rest}", claim(&new, revision)))
                .given(new.write)
        };
        let conflict = |old: &Entry<'h>, at| {
            Err(violation("revision-conflict", claim(old, at)).given(old.proof()).given([old.witness]))
        };
        if revision <= 0 {
            return Err(violation("revision-decreased", "revisions start at 1".into()));
        }
        if let Some(write) = new.write {
            if let Some(other) = self.placed.insert(write.call, revision).filter(|other| *other != revision) {
                return conflict(&self.entries[&other], other);
            }
            if let Some((floor, witness)) = self.floor(write).filter(|(floor, _)| revision <= *floor) {
                let rest =
                    format!("{} had reported revision {floor} before that write began", checker.who(witness));
                return Err(violation("revision-decreased", rest).given([witness]));
            }
        }
        let old = self.entries.entry(revision).or_insert(new);
        if old.writes() != new.writes()
            || old.write.zip(new.write).is_some_and(|(old, new)| old.call != new.call)
        {
            return conflict(old, revision);
        }
        old.write = old.write.or(new.write);
        Ok(())
    }

    /// The indeterminate writes without a revision, in the order of their calls.
    pub fn unplaced(&self) -> impl Iterator<Item = &'h Operation> {
        let is_open = |it: &&Operation| it.is_indeterminate() && !it.writes.is_empty();
        self.operations.iter().filter(is_open).filter(|write| !self.placed.contains_key(&write.call))
    }

    /// A violation on this key, unless an unseen put could explain it. That takes a condition on a revision that
    /// no client was told of, which the workload never sends.
    pub fn unless_guessed(&self, key: Key, violation: Violation<'h>) -> super::Stop<'h> {
        let effective =
            self.operations.iter().filter(|it| it.is_indeterminate() || it.applied_at().is_some());
        let mut conditions = effective
            .filter_map(|it| self.commit(it))
            .filter(|it| it.key() == key)
            .filter_map(|it| it.if_revision);
        let mut unseen = self.unplaced().flat_map(|write| &write.writes);
        match conditions.find(|revision| *revision > 0 && !self.entries.contains_key(revision)) {
            Some(revision) if unseen.any(|write| write.0 == key && write.1.is_some()) => {
                super::Stop::Unknown(format!(
                    "a condition on k{key} names revision {revision}, which no operation returned: record the read \
                 that it came from"
                ))
            }
            _ => super::Stop::Invalid(violation),
        }
    }
}
