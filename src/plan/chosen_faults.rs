//! Which faults a trial has, and how its seed draws them. The planner has both before it has a plan.

use super::{CommandFault, Members, Testbed, roles};
use crate::settings::quantity::Span;
use elenchus_core::fault::Fault;
use elenchus_core::fault_traits::Trait;
use elenchus_core::random::Seed;
use elenchus_nemeses::plan::DrawOptions;
use elenchus_nemeses::scenario::{Scenario, ScenarioPlan};
use elenchus_nemeses::{FaultKind, TimedFault};
use std::collections::BTreeMap;
use std::time::Duration;

/// The faults of a trial without a script.
#[derive(Clone, Copy)]
pub(crate) struct ChosenFaults<'p> {
    pub kinds: &'p [FaultKind],
    pub schedule: &'p [TimedFault],
    pub scenarios: Option<&'p ScenarioPlan>,
}

impl<'p> ChosenFaults<'p> {
    pub fn has(self, kind: &FaultKind) -> bool {
        self.kinds.contains(kind)
            || self.schedules(kind)
            || self.of_scenarios().any(|fault| fault.name() == kind.as_str())
    }

    pub fn schedules(self, kind: &FaultKind) -> bool {
        self.schedule.iter().any(|timed| timed.fault.name() == kind.as_str())
    }

    /// The kinds that are drawn independently of each other.
    pub fn drawn_kinds(self) -> impl Iterator<Item = &'p FaultKind> {
        self.kinds.iter().filter(|kind| **kind != FaultKind::Scenarios)
    }

    /// Every fault that a scenario may inject.
    pub fn of_scenarios(self) -> impl Iterator<Item = &'p Fault> {
        self.scenarios.into_iter().flat_map(|plan| &plan.scenarios).flat_map(Scenario::faults)
    }

    /// Whether they may delete Kubernetes pods.
    pub fn replace_pods(self, members: Members<'_>) -> bool {
        let Some(settings) = members.cluster.and_then(|cluster| cluster.kubernetes.as_ref()) else {
            return false;
        };
        let ends_servers = self.has(&FaultKind::Kill) || self.has(&FaultKind::Stop);
        self.has(&FaultKind::DeletePod) || settings.skip_back_off && ends_servers
    }
}

/// The built-in kinds with a trait. A stored plan may have a command fault whose name a built-in one has taken since.
pub(crate) fn kinds_with(
    wanted: Trait,
    commands: &BTreeMap<String, CommandFault>,
) -> impl Iterator<Item = FaultKind> {
    FaultKind::builtin()
        .filter(move |kind| wanted.is_of(kind.as_str()) && !commands.contains_key(kind.as_str()))
}

/// How much of the time for faults the drawn ones get. With scenarios it is half, because random faults would keep the
/// steps of a scenario from hitting.
pub(crate) fn drawn_time(kinds: &[FaultKind], fault_time: Duration) -> Duration {
    if kinds.contains(&FaultKind::Scenarios) { fault_time / 2 } else { fault_time }
}

/// What the drawn faults depend on, beside their kinds and options.
#[derive(Clone, Copy)]
pub(crate) struct Drawing<'p> {
    pub testbed: Testbed,
    pub members: Members<'p>,
    pub interval: Span,
    pub failover_time: Option<Span>,
    pub seed: Seed,
}

impl Drawing<'_> {
    /// The options of the first release, which knew neither roles nor a failover time.
    pub fn legacy_options(self, kinds: &[FaultKind], until: Duration) -> DrawOptions {
        DrawOptions {
            faults: kinds.to_vec(),
            interval: self.interval.0,
            nodes: self.members.nodes.to_vec(),
            client_nodes: self.members.nodes.to_vec(),
            roles: Vec::new(),
            seed: self.seed,
            until,
            resets: self.testbed != Testbed::External,
            confines_damage: false,
            failover: None,
            // Real systems refuse membership changes during other faults. The simulated cluster must handle them.
            membership_during_partitions: self.testbed.can().virtual_time,
            primaries: self.members.cluster.is_none_or(|cluster| cluster.has_leader(None)),
        }
    }

    pub fn options(self, kinds: &[FaultKind], until: Duration) -> DrawOptions {
        let mut options = self.legacy_options(kinds, until);
        // A simulated seed must give the trial that it always gave.
        options.confines_damage = !self.testbed.can().virtual_time;
        options.client_nodes = match self.testbed {
            Testbed::Local => self.members.called_nodes(),
            _ => self.members.client_nodes(),
        };
        options.failover = self.failover_time.map(|time| time.0);
        options.roles =
            self.members.cluster.map(|cluster| roles(cluster, self.members.nodes)).unwrap_or_default();
        options
    }
}
