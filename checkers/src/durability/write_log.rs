//! The writes of a history of transactions, and which of them a set of reads proves to be missing.

use crate::transactions::{Answers, CycleKind, Level, Objects, Step};
use elenchus_core::event::Index;
use elenchus_core::outcome::Outcome;
use rustc_hash::FxHashMap;
use std::collections::{BTreeMap, BTreeSet};

/// The writes that did or may have taken effect, by key.
///
/// The final reads and the checker share this type, so that every key that the checker could
/// report is read until the end of the wait.
#[derive(Clone, Debug)]
pub struct WriteLog {
    pub(super) objects: Objects,
    pub(super) has_rows: bool,
    level: &'static Level,
    rewrites_read_keys: bool,
    keys: BTreeMap<i64, Vec<Write>>,
}

/// A write of a transaction that did not fail.
#[derive(Clone, Debug)]
pub(super) struct Write {
    /// `None` if the transaction wrote back the list that it had read.
    pub value: Option<i64>,
    /// The versions of the register that the transaction had read before.
    pub read: Vec<i64>,
    pub call: Index,
    /// [`INDETERMINATE`] unless it was acknowledged.
    done: Index,
}

/// An indeterminate write may take effect at any later time.
const INDETERMINATE: Index = Index::MAX;

impl Write {
    fn is_acknowledged(&self) -> bool {
        self.value.is_some() && self.done != INDETERMINATE
    }
}

impl WriteLog {
    /// An empty log for transactions on `objects` that run at `level`.
    pub fn new(objects: Objects, level: &'static Level) -> WriteLog {
        WriteLog { objects, has_rows: false, level, rewrites_read_keys: false, keys: BTreeMap::new() }
    }

    /// An empty log for transactions on rows, [as registers](super::as_registers).
    pub fn of_rows(level: &'static Level) -> WriteLog {
        WriteLog { has_rows: true, ..WriteLog::new(Objects::Registers, level) }
    }

    pub(super) fn is_delete(&self, value: i64) -> bool {
        self.has_rows && value == super::rows::DELETED
    }

    /// Declares that a transaction that appends also writes back every list that it only reads.
    #[must_use]
    pub fn rewriting_read_keys(self) -> WriteLog {
        WriteLog { rewrites_read_keys: self.objects == Objects::Lists, ..self }
    }

    /// Adds a transaction. `call` and `done` are the positions of its invocation and its completion.
    pub fn record(&mut self, steps: &[Step], outcome: &Outcome<Answers>, call: Index, done: Index) {
        let (answers, done) = match outcome {
            Outcome::Ok(answers) => (&answers[..], done),
            Outcome::Info(_) => (&[][..], INDETERMINATE),
            Outcome::Fail(_) => return,
        };
        let written = |key: i64| steps.iter().any(|step| matches!(step, Step::Write(to, _) if *to == key));
        let rewrites = self.rewrites_read_keys && steps.iter().any(|step| matches!(step, Step::Write(..)));
        for (at, step) in steps.iter().enumerate() {
            let value = match *step {
                Step::Write(_, value) => Some(value),
                Step::Read(key) if rewrites && !written(key) => None,
                Step::Read(_) => continue,
            };
            let before = steps[..at].iter().zip(answers);
            let reads = before.filter(|(earlier, _)| **earlier == Step::Read(step.key()));
            let read = match self.objects {
                Objects::Registers => reads.filter_map(|(_, seen)| seen.last().copied()).collect(),
                Objects::Lists => Vec::new(),
            };
            self.keys.entry(step.key()).or_default().push(Write { value, read, call, done });
        }
    }

    /// Whether an acknowledged write of `key` is lost if its reads never return anything but `answers`.
    pub fn is_any_missing(&self, key: i64, answers: &[&[i64]]) -> bool {
        !self.missing(key, answers).is_empty()
    }

    /// Whether any key was written more than once.
    pub(super) fn has_overwrites(&self) -> bool {
        self.keys.values().any(|writes| writes.len() > 1)
    }

    /// The keys that have an acknowledged write, in ascending order.
    pub(super) fn written_keys(&self) -> impl Iterator<Item = i64> {
        self.keys.iter().filter(|(_, writes)| writes.iter().any(Write::is_acknowledged)).map(|(key, _)| *key)
    }

    /// The acknowledged writes of `key` that every one of `answers` lacks, and that no other write
    /// can have replaced.
    pub(super) fn missing(&self, key: i64, answers: &[&[i64]]) -> Vec<&Write> {
        let writes = self.keys.get(&key).map_or(&[][..], Vec::as_slice);
        let may_be_deleted =
            writes.iter().any(|write| write.value.is_some_and(|value| self.is_delete(value)));
        if may_be_deleted && answers.iter().any(|answer| answer.is_empty()) {
            return Vec::new();
        }
        let seen: BTreeSet<i64> = answers.iter().copied().flatten().copied().collect();
        let is_unseen = |write: &&Write| write.value.is_some_and(|value| !seen.contains(&value));
        let mut missing: Vec<&Write> =
            writes.iter().filter(|write| write.is_acknowledged()).filter(is_unseen).collect();
        match self.objects {
            _ if missing.is_empty() => {}
            Objects::Registers => self.keep_later_versions(&mut missing, writes, &seen),
            Objects::Lists if self.level.keeps_updates => {}
            Objects::Lists => {
                keep_unopposed(&mut missing, writes.iter().filter(|write| !is_unseen(write)));
            }
        }
        missing
    }

    /// Keeps the writes that certainly replaced all versions in `seen`, because they had read them.
    /// Any other version may be the later one, at every level.
    fn keep_later_versions(&self, missing: &mut Vec<&Write>, writes: &[Write], seen: &BTreeSet<i64>) {
        let mut acknowledged: FxHashMap<i64, Index> = FxHashMap::default();
        for write in writes {
            if let Some(value) = write.value.filter(|value| seen.contains(value)) {
                let done = acknowledged.entry(value).or_insert(write.done);
                *done = write.done.max(*done);
            }
        }
        // After a dirty read, the transaction that was read may still commit last.
        let reads_committed = self.level.cycles.excludes(CycleKind::Information);
        missing.retain(|write| {
            let limit = if reads_committed { INDETERMINATE } else { write.call };
            let is_earlier = |version: &i64| acknowledged.get(version).is_some_and(|done| *done < limit);
            seen.iter().all(|version| write.read.contains(version) && is_earlier(version))
        });
    }
}

/// Keeps the appends that overlap none of `survivors` in time. A client may append by reading the
/// list and writing it back; where the level allows lost updates, that drops a concurrent append.
fn keep_unopposed<'w>(missing: &mut Vec<&Write>, survivors: impl Iterator<Item = &'w Write>) {
    let intervals = crate::trial::joined(survivors.map(|write| (write.call, write.done)).collect());
    missing.retain(|write| {
        let next = intervals.partition_point(|(_, done)| *done < write.call);
        intervals.get(next).is_none_or(|(call, _)| *call > write.done)
    });
}
