//! Picks values at random, weighted by what their earlier trials were worth for their time.

use crate::store::results::median;
use crate::store::results::{Drawn, Ending, Row, Rows};
use elenchus_core::random::{Rng, Seed};
use serde_json::Value;
use std::collections::BTreeMap;

/// The worth of an uneventful trial, and what the rarest event or finding adds to it.
const WORTH: u64 = 100;
const WORTH_OF_RARITY: u64 = 300;
/// A finding is known once so many trials have shown it.
const KNOWN_FROM: u64 = 3;
/// A short hunt has only a few trials for each value, so chance alone would leave some out.
const WEIGHT_UNTRIED: u64 = 1_500;
/// A fault or a scenario goes before all others until it has hit, for so many trials.
const WEIGHT_UNCOVERED: u64 = 1 << 50;
const TRIES_MAX: usize = 3;
/// Most bugs need a certain workload under a certain fault (Kuhn et al., "Software Fault Interactions and Implications
/// for Software Testing", TSE 2004). So each trial of such a pair divides its weight by this, up to so many times.
const PAIR_DIVISOR: u64 = 6;
const PAIR_TRIALS_MAX: usize = 4;
pub(super) const WORKLOAD: &str = "workload";

pub(super) struct Picker<'r> {
    pub rng: Rng,
    /// The finished trials, each with its worth.
    finished: Vec<(&'r Row, u64)>,
    running: &'r [&'r Drawn],
    pub drawn: Drawn,
    /// The positions of the trial's workload, which may be listed several times.
    pub workload: Vec<usize>,
}

impl<'r> Picker<'r> {
    pub fn new(seed: Seed, rows: &'r Rows, running: &'r [&'r Drawn]) -> Picker<'r> {
        Picker {
            rng: seed.stream("hunt").rng(),
            finished: worths(rows),
            running,
            drawn: Drawn::new(),
            workload: Vec::new(),
        }
    }

    /// The weights of a key that has so many values.
    pub fn weights(&self, key: &str, count: usize) -> Vec<u64> {
        let weight = |position| {
            let worths = Vec::from_iter(self.finished_with(key, position).map(|(_, worth)| worth));
            if worths.is_empty() && !self.is_running(key, position) {
                return WEIGHT_UNTRIED;
            }
            // As if it had one more, uneventful trial, so that a single result decides little.
            (WORTH + worths.iter().sum::<u64>()) / (1 + worths.len() as u64)
        };
        (0..count).map(weight).collect()
    }

    /// Chooses the workload. It comes first, so that it can get the faults that it has not had.
    pub fn choose_workload(&mut self, workloads: &[Value]) {
        let mut weights = self.weights(WORKLOAD, workloads.len());
        let Some(chosen) = self.take(&mut weights) else { return };
        self.workload = (0..workloads.len()).filter(|at| workloads[*at] == workloads[chosen]).collect();
    }

    /// The weights of faults or scenarios. Those that have not hit yet go first. Then it prefers those that have cost
    /// little so far, and had few trials of the workload.
    pub fn covering_weights(&self, key: &str, names: &[impl ToString]) -> Vec<u64> {
        let mut weights = self.weights(key, names.len());
        let costs = self.costs(key, names.len());
        let usual = median(costs.clone()).unwrap_or(0);
        for (position, weight) in weights.iter_mut().enumerate() {
            let missing_trials = PAIR_TRIALS_MAX.saturating_sub(self.trials_of_workload(key, position));
            *weight = (*weight * (1 + usual)).div_ceil(1 + costs[position]);
            *weight *= PAIR_DIVISOR.pow(missing_trials as u32);
        }
        self.uncovered(key, names).into_iter().for_each(|position| weights[position] = WEIGHT_UNCOVERED);
        weights
    }

    /// The positions of the faults or scenarios that still need a trial.
    pub fn uncovered(&self, key: &str, names: &[impl ToString]) -> Vec<usize> {
        let needs_trial = |&position: &usize| {
            let name = names[position].to_string();
            let tries = Vec::from_iter(self.finished_with(key, position));
            let has_hit = tries.iter().any(|(row, _)| row.has_tested(&name));
            !has_hit && tries.len() < TRIES_MAX && !self.is_running(key, position)
        };
        (0..names.len()).filter(needs_trial).collect()
    }

    /// Takes a position out of `weights`; `None` if none is left.
    pub fn take(&mut self, weights: &mut [u64]) -> Option<usize> {
        let total = Some(weights.iter().sum()).filter(|total| *total > 0)?;
        let mut rest = self.rng.below(total);
        let mut position = 0;
        while rest >= weights[position] {
            rest -= weights[position];
            position += 1;
        }
        weights[position] = 0;
        Some(position)
    }

    pub fn record(&mut self, key: &str, position: usize) {
        self.drawn.entry(key.into()).or_default().push(position);
    }

    /// What each value has cost, in usual trials. Operations take most of the CPU time.
    fn costs(&self, key: &str, count: usize) -> Vec<u64> {
        let usual = median(self.finished.iter().map(|(row, _)| row.operations).collect()).unwrap_or(0).max(1);
        let cost = |position| {
            let each = self.finished_with(key, position).map(|(row, _)| (row.operations / usual).max(1));
            each.sum::<u64>() + u64::from(self.is_running(key, position))
        };
        (0..count).map(cost).collect()
    }

    fn trials_of_workload(&self, key: &str, position: usize) -> usize {
        let all = self.finished.iter().map(|(row, _)| &row.drawn).chain(self.running.iter().copied());
        let has_workload = |drawn: &Drawn| self.workload.iter().any(|at| has(drawn, WORKLOAD, *at));
        all.filter(|drawn| has(drawn, key, position) && has_workload(drawn)).count()
    }

    fn finished_with(&self, key: &str, position: usize) -> impl Iterator<Item = (&'r Row, u64)> {
        self.finished.iter().copied().filter(move |(row, _)| has(&row.drawn, key, position))
    }

    fn is_running(&self, key: &str, position: usize) -> bool {
        self.running.iter().any(|drawn| has(drawn, key, position))
    }
}

fn has(drawn: &Drawn, key: &str, position: usize) -> bool {
    drawn.get(key).is_some_and(|positions| positions.contains(&position))
}

fn worths(rows: &Rows) -> Vec<(&Row, u64)> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for name in rows.values().flat_map(|row| events(row).chain(findings(row))) {
        *counts.entry(name).or_default() += 1;
    }
    let all = rows.len() as u64;
    let usual_ms = median(rows.values().map(|row| row.ms).collect()).unwrap_or(0).max(1);
    let worth = |row: &Row| {
        let (known, new): (Vec<_>, Vec<_>) = findings(row).partition(|name| counts[name] >= KNOWN_FROM);
        let only_repeats = new.is_empty() && !known.is_empty();
        let rarest = events(row).chain(new).map(|name| counts[&name]).min().unwrap_or(all);
        let worth = WORTH + WORTH_OF_RARITY * all.saturating_sub(rarest) / all;
        let worth = (worth * usual_ms / row.ms.max(usual_ms)).max(WORTH / 5);
        match row.end {
            Ending::Unknown | Ending::Broken => WORTH / 10,
            _ if only_repeats => worth / 2,
            _ => worth,
        }
    };
    rows.values().map(|row| (row, worth(row))).collect()
}

fn events(row: &Row) -> impl Iterator<Item = String> {
    row.events.iter().filter(|(_, is_reached)| **is_reached).map(|(name, _)| name.clone())
}

fn findings(row: &Row) -> impl Iterator<Item = String> {
    let violations = row.findings().into_keys().filter(|_| row.end == Ending::Invalid);
    violations.chain(row.accepted.iter().cloned())
}
