//! The simulated network, and what varies from one seed to the next.

use super::load::Load;
use super::placement::Placement;
use super::{Impossible, impossible};
use crate::settings::quantity::Span;
use crate::settings::{Campaign, Faults};
use elenchus_core::random::Seed;
use elenchus_nemeses::FaultKind;
use elenchus_reference::protocols;
use elenchus_reference::replica::Reads;
use elenchus_reference::sim::{Priorities, Simulation};
use std::time::Duration;

/// The same campaign with the options that `--vary` draws from the seed.
pub(super) fn varied(asked: &Campaign, seed: Seed) -> Result<Campaign, Impossible> {
    if !asked.sim {
        return Err(impossible("vary", "only applies to simulations: add `--sim`"));
    }
    if asked.simulation.is_some() {
        return Err(impossible(
            "vary",
            "the campaign already configures the simulation: remove `vary` or those settings",
        ));
    }
    let seed = seed.stream("vary");
    let mut simulation = Simulation::drawn(seed.stream("universe"));
    if matches!(&asked.nemesis, Some(Faults::Named(named)) if named.contains(&FaultKind::Clock)) {
        // Reads by lease assume correct clocks.
        simulation.reads = Reads::ReadIndex;
    }
    let one_of = |name: &str, choices: [u64; 4]| {
        let drawn = choices[seed.stream(name).rng().below(4) as usize];
        Some(Span(Duration::from_millis(drawn)))
    };
    let protocol = asked.protocol.as_deref().and_then(protocols::named);
    let timeout_ms_min = protocol.map_or(0, |protocol| protocol.timeout_min.as_millis() as u64);
    Ok(Campaign {
        simulation: Some(simulation),
        timeout: asked
            .timeout
            .or(one_of("timeout", [700, 1_500, 3_000, 3_000].map(|ms| timeout_ms_min.max(ms)))),
        nemesis_interval: asked.nemesis_interval.or(one_of("interval", [1_000, 1_600, 2_500, 4_000])),
        ..asked.clone()
    })
}

/// The simulated network and cluster.
pub(super) fn of(campaign: &Campaign) -> Result<Simulation, Impossible> {
    let mut simulation = campaign.simulation.unwrap_or_default();
    if let Some(depth) = campaign.priorities {
        prioritize(&mut simulation, depth);
    }
    // The defaults are valid, so without a description only the flag can be wrong.
    let key = if campaign.simulation.is_some() { "simulation" } else { "priorities" };
    simulation.check().map_err(|why| impossible(key, why))?;
    Ok(simulation)
}

/// Gives the links random priorities.
pub(super) fn prioritize(simulation: &mut Simulation, depth: u32) {
    let usual = Priorities::new(depth);
    // With delays above the election timeout the cluster would never keep a leader.
    let hold_ms = usual.hold_ms.min(simulation.election_ms);
    simulation.conditions.priorities = Some(Priorities { hold_ms, ..usual });
}

/// The quiet end of a trial whose seed chooses how harsh it is. Some seeds leave the cluster no time to answer, and
/// would end `unknown` without it.
pub(super) fn quiet(campaign: &Campaign, placement: &Placement<'_>, load: &Load) -> Option<Span> {
    let election = Duration::from_millis(placement.simulation()?.election_ms);
    let limit = load.time_limit.0;
    // The cluster has to elect a leader, and clients have to give up on their old requests.
    let recovery = election.saturating_mul(2).saturating_add(load.timeout.0 / 2);
    (campaign.vary || campaign.swarm).then(|| Span((limit / 10).saturating_add(recovery).min(limit / 2)))
}
