//! Draws the settings of one trial.
//!
//! A trial has few kinds of fault, so that it has many of each (Groce et al., "Swarm Testing", ISSTA 2012).

use super::space::{Choice, Space};
use crate::plan::TrialSpec;
use crate::settings::quantity::Span;
use crate::store::results::{Drawn, Row, Rows};
use elenchus_core::random::{Rng, Seed};
use elenchus_nemeses::{FaultKind, FaultName, Selection, target::Reach};
use std::collections::BTreeMap;
use std::time::Duration;

/// The weight of a value that has reached no rare event, and what the rarest adds to it.
const WEIGHT: (usize, usize) = (100, 300);
/// A short hunt has only a few trials for each scenario, so chance alone would leave some out.
const WEIGHT_UNTRIED: usize = 1_500;
/// The most kinds of fault in one trial.
const KINDS_MAX: u64 = 3;
/// A trial is lengthened for so many runs of its scenario, but not beyond `LENGTH_MAX`.
const RUNS: u64 = 4;
const LENGTH_MAX: Duration = Duration::from_secs(60);
/// About one in this many operations is a successful write while a node is down.
const OPERATIONS_PER_WRITE: f64 = 5.0;

/// A single node gets no packets from others, and a command for leaders alone usually hands over to another node.
fn can_hit(plan: &TrialSpec) -> bool {
    let needs_peers = |kind: &FaultKind| {
        let targets = plan.nemesis_options.as_ref().and_then(|options| options.of(kind).targets.as_deref());
        let is_command = FaultKind::builtin().all(|builtin| builtin != *kind);
        *kind == FaultName::Packets || is_command && targets == Some(&[Reach::Primaries])
    };
    plan.nodes.len() > 1 || !plan.nemesis.iter().any(needs_peers)
}

/// A trial and what was drawn for it. Each value is kept only if the trial can still be planned.
pub(super) fn trial(space: &Space<'_>, seed: Seed, rows: &Rows) -> Result<(TrialSpec, Drawn), String> {
    let mut picker = Picker::new(seed, rows);
    let (mut choice, mut plan) = (Choice::default(), space.plan(&Choice::default(), seed)?);
    let mut accept =
        |next: &Choice<'_>| space.plan(next, seed).ok().filter(can_hit).map(|next| plan = next).is_some();
    for varied in &space.settings {
        picker.pick(&varied.key(), &varied.values, 1, |value| {
            choice.change(&mut accept, |next| next.values.push((varied, value)))
        });
    }
    // Other faults keep the steps of a scenario from hitting, so a trial has one or the other, or neither.
    let has_faults = picker.rng.chance(7, 8);
    if has_faults && (space.faults.is_empty() || picker.rng.chance(1, 2)) {
        picker.pick("scenarios", &space.scenarios, 1, |name| {
            with_scenario(space, &choice, name, seed)
                .is_some_and(|with| choice.change(&mut accept, |next| *next = with))
        });
    }
    if has_faults && choice.faults.is_empty() {
        let count = picker.rng.between(1, KINDS_MAX);
        picker.pick("nemesis", &space.faults, count, |kind| {
            !choice.faults.contains(kind) && choice.change(&mut accept, |next| next.faults.push(kind.clone()))
        });
    }
    // A trial of `revisions` reports several anomalies, and the frequent ones come first. An accepted one must not end it.
    choice.fails_fast = plan.testbed().can().fail_fast.is_ok()
        && !plan.testbed().can().virtual_time
        && plan.workload != "revisions"
        && plan.accept.is_empty();
    plan = space.plan(&choice, seed)?;
    // A node may refuse to start with damaged files.
    let mut beyond =
        FaultKind::builtin().filter(|it| it.definition().selection == Selection::BeyondAssumptions);
    if space.may_require_recovery() && !beyond.any(|kind| plan.has_fault(kind)) {
        plan = space.plan(&Choice { requires_recovery: true, ..choice }, seed).unwrap_or(plan);
    }
    Ok((plan, picker.drawn))
}

/// The same choice with a scenario, and with enough time for it; `None` if it cannot have that.
fn with_scenario<'s>(space: &Space<'_>, choice: &Choice<'s>, name: &str, seed: Seed) -> Option<Choice<'s>> {
    let choice =
        Choice { faults: vec![FaultKind::Scenarios], scenarios: vec![name.into()], ..choice.clone() };
    let plan = space.plan(&choice, seed).ok()?;
    let per_write = Duration::try_from_secs_f64(OPERATIONS_PER_WRITE / plan.rate).unwrap_or_default();
    let length = plan.scenarios?.longest(per_write);
    let limit =
        if space.has_fixed_time_limit() { plan.time_limit.0 } else { plan.time_limit.0.max(LENGTH_MAX) };
    let needed = Duration::from_secs(length.as_secs() * RUNS).clamp(plan.time_limit.0, limit);
    let time_limit = (needed > plan.time_limit.0).then_some(Span(needed));
    // The scenarios that the campaign selects always run.
    (length <= limit || space.base.scenarios.is_some()).then_some(Choice { time_limit, ..choice })
}

impl Choice<'_> {
    /// Makes a change, if the result is accepted.
    fn change(
        &mut self,
        accept: &mut dyn FnMut(&Choice<'_>) -> bool,
        change: impl FnOnce(&mut Self),
    ) -> bool {
        let mut next = self.clone();
        change(&mut next);
        accept(&next).then(|| *self = next).is_some()
    }
}

/// Picks values at random, and more often those whose trials reached events that few others did.
struct Picker<'r> {
    rng: Rng,
    /// What each earlier trial drew, and the weight that it earned.
    earned: Vec<(&'r Drawn, usize)>,
    drawn: Drawn,
}

impl<'r> Picker<'r> {
    fn new(seed: Seed, rows: &'r Rows) -> Picker<'r> {
        let reached = |row: &'r Row| row.events.iter().filter(|(_, is_reached)| **is_reached).map(|it| it.0);
        let mut counts: BTreeMap<&String, usize> = BTreeMap::new();
        rows.values().flat_map(reached).for_each(|event| *counts.entry(event).or_default() += 1);
        let rarity = |event| WEIGHT.1 * (rows.len() - counts[event]) / rows.len();
        let earned = rows.values().map(|row| (&row.drawn, reached(row).map(rarity).max().unwrap_or(0)));
        Picker { rng: seed.stream("hunt").rng(), earned: earned.collect(), drawn: Drawn::new() }
    }

    fn weight(&self, key: &str, position: usize) -> u64 {
        let own =
            self.earned.iter().filter(|(drawn, _)| drawn.get(key).is_some_and(|it| it.contains(&position)));
        let mean = own.clone().map(|(_, earned)| earned).sum::<usize>().checked_div(own.count());
        mean.map_or(WEIGHT_UNTRIED, |mean| WEIGHT.0 + mean) as u64
    }

    /// Offers values until `take` has taken `count` of them, or none is left.
    fn pick<'v, T>(
        &mut self,
        key: &str,
        values: &'v [T],
        mut count: u64,
        mut take: impl FnMut(&'v T) -> bool,
    ) {
        let mut weights: Vec<u64> = (0..values.len()).map(|position| self.weight(key, position)).collect();
        while let (1.., total @ 1..) = (count, weights.iter().sum()) {
            let (mut rest, mut position) = (self.rng.below(total), 0);
            while rest >= weights[position] {
                (rest, position) = (rest - weights[position], position + 1);
            }
            weights[position] = 0;
            if take(&values[position]) {
                self.drawn.entry(key.into()).or_default().push(position);
                count -= 1;
            }
        }
    }
}
