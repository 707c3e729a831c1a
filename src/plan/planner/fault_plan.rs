//! The faults of a trial, and the settings that exist for their sake.

use super::load::Load;
use super::placement::Placement;
use super::swarm::Subset;
use super::{
    Impossible, command_faults, fault_settings, faults, impossible, maelstrom, scenarios, simulation, timing,
};
use crate::plan::{ChosenFaults, CommandFault, Drawing};
use crate::settings::Campaign;
use crate::settings::quantity::Span;
use elenchus_core::random::Seed;
use elenchus_host::local::disk::Strictness;
use elenchus_nemeses::scenario::ScenarioPlan;
use elenchus_nemeses::{FaultKind, NemesisOptions, TimedFault};
use elenchus_reference::sim::{MessageFaults, Simulation};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) struct FaultPlan {
    /// The kinds that the seed draws, and whether the user named them.
    pub kinds: Vec<FaultKind>,
    pub are_named: bool,
    pub options: NemesisOptions,
    pub interval: Span,
    pub failover_time: Option<Span>,
    /// The random stream of the drawn faults.
    pub seed: Seed,
    pub schedule: Vec<TimedFault>,
    /// The faults of Maelstrom nodes, which have their own timing.
    pub listed: Option<Vec<TimedFault>>,
    pub scenarios: Option<ScenarioPlan>,
    pub commands: BTreeMap<String, CommandFault>,
    pub of_messages: Option<MessageFaults>,
    /// The simulated network, with any link priorities that a swarm has drawn.
    pub simulation: Option<Simulation>,
    pub quiet: Option<Span>,
    pub retry_reads: Option<Span>,
    pub rto_min: Option<Span>,
    pub strict_disk: Strictness,
}

impl FaultPlan {
    pub fn of(
        campaign: &Campaign,
        placement: &Placement<'_>,
        load: &Load,
        seed: Seed,
    ) -> Result<FaultPlan, Impossible> {
        let Placement { system, protocol, nodes, .. } = placement;
        let size = placement.cluster().map_or(nodes.len(), |cluster| cluster.size_of_largest_system(nodes));
        let (kinds, are_named) = faults::kinds(campaign, system, protocol, size)?;
        let options = fault_settings::options(campaign, protocol, &kinds, nodes)?;
        let schedule = faults::written(campaign, system, protocol, nodes, load)?;
        let interval = interval(campaign)?;
        let failover_time = timing::failover_time(campaign)?;
        let drawing = Drawing {
            testbed: placement.testbed,
            members: placement.members(),
            interval,
            failover_time,
            seed: seed.stream("nemesis"),
        };
        let listed =
            placement.node_program().map(|spec| maelstrom::faults(spec, &kinds, &drawing, load.time_limit));
        let cluster = scenarios::Cluster {
            campaign,
            placement,
            drawing,
            kinds: &kinds,
            are_named,
            options: &options,
            load,
        };
        let scenarios = cluster.scenarios()?;
        let rto_min = scenarios::rto_min(campaign, scenarios.as_ref())?;

        let asked = Subset { kinds, scenarios, of_messages: None, simulation: placement.simulation() };
        let Subset { kinds, scenarios, of_messages, simulation } =
            if campaign.swarm { asked.drawn(seed)? } else { asked };
        let retry_reads = retry_reads(campaign)?.or(scenarios.is_some().then_some(scenarios::RETRY_READS));
        let on_demand = load.application.iter().flat_map(|application| &application.on_demand);
        let possible = Vec::from_iter(kinds.iter().chain(on_demand).cloned());
        let chosen = ChosenFaults { kinds: &possible, schedule: &schedule, scenarios: scenarios.as_ref() };
        Ok(FaultPlan {
            commands: command_faults::used(campaign, placement, chosen, &options)?,
            quiet: simulation::quiet(campaign, placement, load),
            strict_disk: faults::strict_disk(campaign)?,
            seed: drawing.seed,
            kinds,
            are_named,
            options,
            interval,
            failover_time,
            schedule,
            listed,
            scenarios,
            of_messages,
            simulation,
            retry_reads,
            rto_min,
        })
    }

    pub fn chosen(&self) -> ChosenFaults<'_> {
        ChosenFaults { kinds: &self.kinds, schedule: &self.schedule, scenarios: self.scenarios.as_ref() }
    }

    /// The faults of these kinds that the seed draws for this time.
    pub fn draw(&self, placement: &Placement<'_>, kinds: &[FaultKind], time: Duration) -> Vec<TimedFault> {
        let drawing = Drawing {
            testbed: placement.testbed,
            members: placement.members(),
            interval: self.interval,
            failover_time: self.failover_time,
            seed: self.seed,
        };
        drawing.options(kinds, time).draw(&self.options, self.are_named)
    }
}

fn interval(campaign: &Campaign) -> Result<Span, Impossible> {
    let interval = campaign.nemesis_interval();
    if interval.0 < Duration::from_millis(10) {
        return Err(impossible("nemesis-interval", "must be at least 10ms"));
    }
    Ok(interval)
}

fn retry_reads(campaign: &Campaign) -> Result<Option<Span>, Impossible> {
    match campaign.retry_reads {
        Some(after) if after.0 < Duration::from_millis(10) => {
            Err(impossible("retry-reads", "must be at least 10ms"))
        }
        after => Ok(after),
    }
}
