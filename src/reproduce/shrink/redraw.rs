//! Short scripts that draw their own message faults: a few of the operations, spread over a few election timeouts.

use super::coarse::without_message_faults;
use super::passes::{nodes_min, without};
use crate::plan::TrialSpec;
use crate::plan::planner::swarm;
use crate::plan::script::ScriptedOperation;
use elenchus_core::random::Seed;
use elenchus_reference::sim::{MessageFaultRates, MessageFaults, NetworkConditions};
use std::mem::take;

/// A millisecond in nanoseconds.
const MS: u64 = 1_000_000;
/// A script with at most so many faults and operations is not drawn again.
pub const ITEMS_MIN: usize = 12;
/// The most operations of a drawn script.
const OPERATIONS_MAX: u64 = 50;
/// The range of its length, in election timeouts.
const TIMEOUTS: (u64, u64) = (4, 24);

/// Draws such scripts.
pub struct Redraws {
    /// The plan without faults and operations, which is cheap to copy.
    empty: TrialSpec,
    operations: Vec<ScriptedOperation>,
    /// The number of the next script.
    pub next: u64,
}

impl Redraws {
    /// Draws from the operations of this plan.
    pub fn of(plan: &TrialSpec) -> Redraws {
        let mut empty = without_message_faults(plan);
        let operations = empty.script.as_mut().map_or_else(Vec::new, |script| {
            script.faults.clear();
            take(&mut script.operations)
        });
        Redraws { empty, operations, next: 0 }
    }

    /// The next scripts.
    pub fn peek(&self, count: u64) -> Vec<TrialSpec> {
        let seed = self.empty.seed.stream("redraw");
        (self.next..self.next + count).map(|number| self.draw(seed.nth(number))).collect()
    }

    fn draw(&self, seed: Seed) -> TrialSpec {
        let (mut plan, mut rng) = (self.empty.clone(), seed.rng());
        let election_ms = plan.simulation.unwrap_or_default().election_ms;
        // The cluster size and the rates of the original trial are known to be enough, so most scripts keep them.
        if rng.chance(1, 4) {
            for gone in plan.nodes.clone().split_off(nodes_min(&plan).min(plan.nodes.len())) {
                plan = without(&plan, &gone);
            }
        }
        // On a slow or lossy network, little happens in so short a time.
        if let Some(simulation) = plan.simulation.as_mut().filter(|_| rng.chance(3, 4)) {
            let drift_ppm = simulation.conditions.drift_ppm;
            simulation.conditions =
                NetworkConditions { drift_ppm, ..NetworkConditions::default().reliable() };
        }
        let rates = if rng.chance(1, 4) { seed } else { swarm::seed(plan.seed) };
        plan.message_faults = Some(MessageFaults::Drawn(MessageFaultRates::drawn(rates, election_ms)));
        let Some(script) = &mut plan.script else { return plan };
        let length = election_ms.saturating_mul(MS * rng.between(TIMEOUTS.0, TIMEOUTS.1));
        // Consecutive operations tend to use the same keys.
        let count = self.operations.len().min(rng.between(1, OPERATIONS_MAX) as usize);
        let first = rng.between(0, (self.operations.len() - count) as u64) as usize;
        script.operations = self.operations[first..first + count].to_vec();
        let mut times: Vec<u64> = (0..count).map(|_| rng.below(length)).collect();
        times.sort_unstable();
        script.operations.iter_mut().zip(times).for_each(|(operation, at)| operation.at_ns = at);
        (script.final_ns, script.until_ns, script.variant) = (None, length, rng.below(1 << 20));
        plan
    }
}
