//! Violations that are not findings yet. Each new signature must recur in a trial that runs alone, because trials that run
//! side by side share a directory and the CPU.

use crate::campaigns::stall::Aside;
use crate::store::results::{Ending, Row, Rows};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// After so many suspects with one signature have not recurred, the others are not repeated.
const ATTEMPTS_MAX: usize = 3;

/// The result of a trial, whose directory is kept while the trial runs again.
pub(super) struct Suspect {
    pub row: Row,
    pub evidence: Aside,
}

impl Suspect {
    /// Whether another run of its trial has shown the same.
    pub fn recurs_in(&self, again: &Row) -> bool {
        again.end == Ending::Invalid && !signatures(&self.row).is_disjoint(&signatures(again))
    }

    /// Its result stands.
    pub fn confirm(self) -> Row {
        self.evidence.restore();
        self.row
    }

    fn dismiss(self) -> Row {
        let mut row = self.confirm();
        let doubt = |why: &str| format!("seen once, but not confirmed by a trial that ran alone: {why}");
        row.why = doubt(&row.why);
        row.found.iter_mut().flat_map(|found| &mut found.why).for_each(|why| *why = doubt(why));
        Row { end: Ending::Unknown, ..row }
    }
}

fn signatures(row: &Row) -> BTreeSet<String> {
    row.findings().into_keys().collect()
}

/// Whether earlier trials have confirmed all violations of this one.
pub(super) fn is_known(row: &Row, rows: &Rows) -> bool {
    let findings = rows.values().filter(|row| row.end == Ending::Invalid);
    signatures(row).is_subset(&findings.flat_map(signatures).collect())
}

/// Those that wait until no other trial runs.
#[derive(Default)]
pub(super) struct Suspects {
    waiting: VecDeque<Suspect>,
    failed_attempts: BTreeMap<BTreeSet<String>, usize>,
}

impl Suspects {
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub fn has_like(&self, row: &Row) -> bool {
        self.waiting.iter().any(|suspect| signatures(&suspect.row) == signatures(row))
    }

    pub fn rows(&self) -> impl Iterator<Item = &Row> {
        self.waiting.iter().map(|suspect| &suspect.row)
    }

    pub fn add(&mut self, suspect: Suspect) {
        self.waiting.push_back(suspect);
    }

    /// One with a single fault is easier to understand. One whose fault has no duration depends less on timing.
    pub fn take(&mut self) -> Option<Suspect> {
        let cost = |row: &Row| {
            let faults = row.sweep.as_ref().map_or(&[][..], |swept| &swept.faults);
            (faults.len(), faults.iter().any(|fault| fault.action.is_slow()), row.trial)
        };
        let (position, _) = self.waiting.iter().enumerate().min_by_key(|(_, suspect)| cost(&suspect.row))?;
        self.waiting.remove(position)
    }

    /// How long it will take to confirm one of each signature.
    pub fn time_needed(&self) -> Duration {
        let mut shortest: BTreeMap<BTreeSet<String>, u64> = BTreeMap::new();
        for Suspect { row, .. } in &self.waiting {
            let ms = shortest.entry(signatures(row)).or_insert(row.ms);
            *ms = row.ms.min(*ms);
        }
        Duration::from_millis(shortest.values().sum())
    }

    /// The results that are settled, now that a suspect has run `again` alone.
    pub fn settle(&mut self, mut suspect: Suspect, again: &Row) -> Vec<Row> {
        let own = signatures(&suspect.row);
        let has_recurred = suspect.recurs_in(again);
        suspect.row.sweep.iter_mut().for_each(|swept| swept.has_recurred = has_recurred);
        let attempts = self.failed_attempts.entry(own.clone()).or_default();
        *attempts += usize::from(!has_recurred);
        let settles_others = has_recurred || *attempts >= ATTEMPTS_MAX;
        let is_settled = |other: &Suspect| settles_others && signatures(&other.row) == own;
        let (alike, rest): (VecDeque<_>, _) = self.waiting.drain(..).partition(is_settled);
        self.waiting = rest;
        let settle = if has_recurred { Suspect::confirm } else { Suspect::dismiss };
        [suspect].into_iter().chain(alike).map(settle).collect()
    }
}
