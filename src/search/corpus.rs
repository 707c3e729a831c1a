//! The schedules that are worth mutating: those that reached more new states than expected.
//!
//! Early trials reach many new states whatever their schedule is. Therefore the score of a trial is the
//! number of its new states relative to the number that was expected ([`super::Known::expected`]).

use super::reached::Gain;
use crate::plan::TrialSpec;
use elenchus_core::random::Rng;

/// The score of a trial that reached as many new states as expected.
const SCORE_EXPECTED: u64 = 16;
/// The highest score.
const SCORE_MAX: u64 = 8 * SCORE_EXPECTED;
/// The most entries; the oldest is dropped first.
const ENTRIES_MAX: usize = 400;

/// A schedule that was run.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// The trial.
    pub trial: usize,
    /// The plan, with its faults written out.
    pub plan: TrialSpec,
    /// When the role of any node changed, in milliseconds.
    pub turns: Vec<u64>,
    score: u64,
    chosen: u64,
}

/// The schedules.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Corpus {
    entries: Vec<Entry>,
}

impl Corpus {
    /// Adds a trial if its score is high enough.
    pub fn offer(&mut self, plan: TrialSpec, gain: &Gain, expected: Option<f64>) {
        let score = match expected {
            None => SCORE_EXPECTED,
            Some(expected) => (gain.new.len() as f64 * SCORE_EXPECTED as f64 / (1.0 + expected)) as u64,
        };
        if score < SCORE_EXPECTED || plan.drawn.is_none() {
            return;
        }
        if self.entries.len() == ENTRIES_MAX {
            self.entries.remove(0);
        }
        let (trial, turns) = (gain.trial, gain.turns.clone());
        self.entries.push(Entry { trial, plan, turns, score: score.min(SCORE_MAX), chosen: 0 });
    }

    /// Draws an entry with this workload and these faults. A high score makes it more likely, earlier draws
    /// less likely.
    pub fn choose(&mut self, like: &TrialSpec, rng: &mut Rng) -> Option<&Entry> {
        let weight = |entry: &Entry| {
            let fits = entry.plan.workload == like.workload && entry.plan.nemesis == like.nemesis;
            if fits { entry.score * 1_000 / (1 + entry.chosen) } else { 0 }
        };
        let total: u64 = self.entries.iter().map(weight).sum();
        if total == 0 {
            return None;
        }
        let mut left = rng.below(total);
        let chosen = self.entries.iter_mut().find(|entry| match left.checked_sub(weight(entry)) {
            Some(rest) => {
                left = rest;
                false
            }
            None => true,
        })?;
        chosen.chosen += 1;
        Some(chosen)
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is no entry.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}
