//! Swarm testing: each seed enables a random subset of the faults (Groce et al., "Swarm Testing", ISSTA 2012).
//!
//! With every kind enabled, each is rare, and one fault often ends the situation that another has set up. A trial with
//! few kinds has many faults of each.

use super::{Impossible, impossible, simulation};
use crate::settings::quantity::Span;
use crate::settings::{Campaign, Nodes};
use elenchus_core::process::NodeId;
use elenchus_core::random::Seed;
use elenchus_nemeses::FaultKind;
use elenchus_nemeses::scenario::ScenarioPlan;
use elenchus_reference::protocols::{self, Protocol};
use elenchus_reference::sim::{MessageFaultRates, MessageFaults, Simulation};
use std::time::Duration;

/// The depth of link priorities, unless the campaign sets it: one more than the number of their changes.
pub(crate) const DEPTH: u32 = 3;

/// The length of the longest trials of a series.
pub(super) const LONGEST: Duration = Duration::from_secs(60);
/// Shorter trials leave no time for faults between the first election and the quiet end.
const SHORTEST: Duration = Duration::from_secs(10);

/// The size of a trial: its nodes, its length in sixths of the longest, and its operations per second.
type Size = (usize, u32, f64);

/// The size of the first trials. Most bugs need no more, and small counterexamples shrink best.
const SMALL: Size = (3, 1, 100.0);
/// How many trials have that size.
const SMALL_TRIALS: u64 = 8;
/// The sizes of the later trials, in turn. Their number is prime, so each meets every workload that takes turns too.
const SIZES: [Size; 7] =
    [(3, 2, 100.0), (4, 6, 50.0), (5, 3, 50.0), (3, 6, 30.0), (5, 6, 30.0), (4, 6, 100.0), (5, 6, 50.0)];

/// The campaign of the trial at this position of a series. What the campaign sets itself stays.
pub(crate) fn sized(campaign: &Campaign, position: u64, longest: Duration) -> Campaign {
    let (nodes, sixths, rate) = match position.checked_sub(SMALL_TRIALS) {
        None => SMALL,
        Some(later) => SIZES[(later % SIZES.len() as u64) as usize],
    };
    let mut sized = campaign.clone();
    // A schedule and quorum sizes are written for one cluster and time limit.
    if campaign.schedule.is_empty() && campaign.quorums.is_none() {
        let protocol = campaign.protocol.as_deref().and_then(protocols::named).unwrap_or(&Protocol::DEFAULT);
        let names =
            NodeId::numbered(nodes.max(protocol.nodes_min())).iter().map(ToString::to_string).collect();
        sized.nodes = sized.nodes.or(Nodes::named(names).ok());
        sized.time_limit.get_or_insert(Span((longest / 6 * sixths).max(SHORTEST).min(longest)));
        // A protocol that needs a longer client timeout than a whole short trial cannot keep up with the usual rates.
        sized.rate.get_or_insert(if protocol.timeout_min >= SHORTEST { rate / 5.0 } else { rate });
    }
    sized
}

/// The seed of the subset of faults of the trial with this seed, and of the rates of its message faults.
pub(crate) fn seed(trial: Seed) -> Seed {
    trial.stream("swarm")
}

/// The part of a trial's faults that a swarm chooses from.
pub(super) struct Subset {
    pub kinds: Vec<FaultKind>,
    pub scenarios: Option<ScenarioPlan>,
    pub of_messages: Option<MessageFaults>,
    pub simulation: Option<Simulation>,
}

impl Subset {
    /// A random subset of these kinds of fault, with drawn message faults, and sometimes with link priorities.
    pub fn drawn(self, trial: Seed) -> Result<Subset, Impossible> {
        let Some(mut simulation) = self.simulation else {
            return Err(impossible("swarm", "it needs a simulated trial: add `--sim`"));
        };
        let seed = seed(trial);
        let chance = |name: &str, times, of| seed.stream(name).rng().chance(times, of);
        // Other faults keep the steps of a scenario from hitting, so a trial has either scenarios or drawn faults.
        let has_scenarios = self.scenarios.is_some() && (self.kinds.len() == 1 || chance("scenarios", 1, 4));
        if simulation.conditions.priorities.is_none() && !has_scenarios && chance("priorities", 1, 4) {
            simulation::prioritize(&mut simulation, DEPTH);
        }
        let has_messages = chance("messages", if has_scenarios { 2 } else { 4 }, 6);
        let rates = has_messages.then(|| MessageFaultRates::drawn(seed, simulation.election_ms));

        let mut kinds = self.kinds;
        kinds.retain(|kind| (*kind == FaultKind::Scenarios) == has_scenarios);
        let of_four = seed.stream("share").rng().between(1, 4);
        let is_enabled = |kind: &FaultKind| chance(kind.as_str(), of_four, 4);
        // A trial needs some fault.
        if !has_scenarios && (has_messages || kinds.iter().any(is_enabled)) {
            kinds.retain(is_enabled);
        }
        Ok(Subset {
            kinds,
            scenarios: if has_scenarios { self.scenarios } else { None },
            of_messages: Some(MessageFaults::Drawn(rates.unwrap_or_default())),
            simulation: Some(simulation),
        })
    }
}
