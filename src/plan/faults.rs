//! The faults of a plan: which kinds it has, and what its seed draws.

use super::{ChosenFaults, CommandFault, Drawing, Testbed, TrialSpec, drawn_time, kinds_with};
use elenchus_core::fault::{FAULT_TIMEOUT, Fault};
use elenchus_core::fault_traits::Trait;
use elenchus_core::host::IsolationRequest;
use elenchus_core::process::NodeId;
use elenchus_nemeses::plan::Role;
use elenchus_nemeses::scenario::{Scenario, ScenarioPlan};
use elenchus_nemeses::{FaultKind, FaultSchedule, Selection, TimedFault};
use elenchus_systems::described::description::ClusterDescription;
use std::time::Duration;

impl TrialSpec {
    fn chosen_faults(&self) -> ChosenFaults<'_> {
        ChosenFaults { kinds: &self.nemesis, schedule: &self.schedule, scenarios: self.scenarios.as_ref() }
    }

    pub(super) fn drawing(&self) -> Drawing<'_> {
        Drawing {
            testbed: self.testbed(),
            members: self.members(),
            interval: self.nemesis_interval,
            failover_time: self.failover_time,
            seed: self.stream("nemesis"),
        }
    }

    /// Whether the plan has any fault.
    pub(crate) fn has_faults(&self) -> bool {
        let is_scripted = self.script.as_ref().is_some_and(|script| !script.faults.is_empty());
        !self.nemesis.is_empty() || !self.schedule.is_empty() || is_scripted
    }

    /// Whether the plan has faults of this kind.
    pub(crate) fn has_fault(&self, kind: FaultKind) -> bool {
        let mut scripted = self.script.iter().flat_map(|script| &script.faults);
        self.chosen_faults().has(&kind)
            || self.is_on_demand(&kind)
            || scripted.any(|fault| fault.fault.name() == kind.as_str())
    }

    /// Whether any of its faults needs simulated disks.
    pub(crate) fn needs_disks(&self) -> bool {
        self.has_trait(Trait::NeedsDisk)
    }

    /// Whether its faults change the files of the nodes' data directories.
    pub(crate) fn changes_files(&self) -> bool {
        self.needs_disks() || self.has_fault(FaultKind::Damage) || self.has_fault(FaultKind::Membership)
    }

    pub(crate) fn has_trait(&self, wanted: Trait) -> bool {
        kinds_with(wanted, &self.command_faults).any(|kind| self.has_fault(kind))
    }

    /// Whether the user asked for this kind by name or in the schedule, so that it must hit.
    pub(crate) fn requires_fault(&self, kind: FaultKind) -> bool {
        let needs_it = |plan: &ScenarioPlan| {
            let required = plan.scenarios.iter().filter(|scenario| plan.required.contains(&scenario.name));
            required.flat_map(Scenario::faults).any(|fault| fault.name() == kind.as_str())
        };
        self.named_faults().any(|named| *named == kind)
            || self.chosen_faults().schedules(&kind)
            || self.scenarios.as_ref().is_some_and(needs_it)
    }

    /// The drawn kinds that the user named.
    pub(crate) fn named_faults(&self) -> impl Iterator<Item = &FaultKind> {
        self.drawn_kinds()
            .filter(|kind| self.nemesis_named || kind.definition().selection == Selection::Named)
    }

    /// The kinds that are drawn independently of each other.
    pub(crate) fn drawn_kinds(&self) -> impl Iterator<Item = &FaultKind> {
        self.chosen_faults().drawn_kinds()
    }

    /// Every fault that a scenario may inject.
    pub(crate) fn scenario_faults(&self) -> impl Iterator<Item = &Fault> {
        self.chosen_faults().of_scenarios()
    }

    /// When the drawn faults end and the scenarios begin.
    pub(crate) fn scenarios_from(&self) -> Duration {
        if self.nemesis.is_empty() || self.drawn_kinds().next().is_some() {
            return drawn_time(&self.nemesis, self.fault_time());
        }
        // Scenarios alone wait only for the long fault of `require-progress`, which is listed.
        let listed = self.drawn.iter().flatten().filter(|fault| self.draws(fault));
        Duration::from_millis(listed.map(|fault| fault.at_ms + fault.lasts_ms).max().unwrap_or(0))
    }

    /// Whether clients must connect through a proxy, for the fault `connections`.
    pub(crate) fn disrupts_connections(&self) -> bool {
        self.has_fault(FaultKind::Connections) || self.application.is_some()
    }

    /// Whether its faults may delete Kubernetes pods.
    pub(crate) fn replaces_pods(&self) -> bool {
        self.chosen_faults().replace_pods(self.members())
    }

    /// How long drawn faults are in force: the time limit without its quiet end.
    pub(crate) fn fault_time(&self) -> Duration {
        self.time_limit.0.saturating_sub(self.quiet.map_or(Duration::ZERO, |quiet| quiet.0))
    }

    /// How long injecting or healing one fault may take.
    pub fn fault_timeout(&self) -> Duration {
        let own =
            self.command_faults.values().map(CommandFault::phase_timeout).fold(FAULT_TIMEOUT, Duration::max);
        let control = self.cluster.as_ref().and_then(|cluster| cluster.control.as_ref());
        let own = own
            + match self.testbed() {
                // Containers start slowly, and those at the two ends of a cut link one after the other.
                Testbed::Compose | Testbed::Images => FAULT_TIMEOUT * 2,
                Testbed::Kubernetes => elenchus_host::kubernetes::RESTART_LIMIT,
                _ => Duration::ZERO,
            };
        own + self.steps_timeout()
            + control.map_or(Duration::ZERO, |control| control.fault_timeout(self.nodes.len()))
    }

    /// The drawn faults: those that the plan lists, or else those of its seed. `streams`: a proxy connects the nodes.
    pub(crate) fn drawn_faults(&self, streams: bool) -> Vec<TimedFault> {
        let mut faults = match (&self.drawn, &self.nemesis_options) {
            // A kind may have been left out because a host does not allow it.
            (Some(listed), _) => listed.iter().filter(|fault| self.draws(fault)).cloned().collect(),
            (None, Some(options)) => {
                let mut drawn = self
                    .drawing()
                    .options(&self.nemesis, self.scenarios_from())
                    .draw(options, self.nemesis_named);
                self.share_with_workers(&mut drawn);
                self.thin_connection_faults(&mut drawn);
                drawn
            }
            (None, None) => self.drawing().legacy_options(&self.nemesis, self.scenarios_from()).draw_legacy(),
        };
        if streams {
            let allowed = self.nemesis_options.clone().unwrap_or_default();
            faults.iter_mut().for_each(|fault| fault.adapt_to_streams(self.stream("nemesis"), &allowed));
        }
        faults
    }

    fn draws(&self, fault: &TimedFault) -> bool {
        let (name, is_required) =
            (fault.fault.name(), self.progress.as_ref().is_some_and(|spec| spec.required));
        let is_long = is_required && self.nemesis == [FaultKind::Scenarios];
        is_long || self.nemesis.iter().any(|kind| kind.as_str() == name)
    }

    /// The schedule of all faults, drawn and written.
    pub(crate) fn fault_schedule(&self, streams: bool) -> FaultSchedule {
        // Written faults may reach into the quiet time.
        let until = if self.schedule.is_empty() { self.fault_time() } else { self.time_limit.0 };
        let schedule = FaultSchedule::of(self.drawn_faults(streams), until)
            .with_written(&self.schedule)
            .with_soft_limit(self.soft_time_limit.map(|limit| limit.0))
            .with_client_nodes(self.client_nodes());
        let schedule = if self.exercised { schedule.after_first_write() } else { schedule };
        // The bundled cluster recovers at once, and the long fault of `require-progress` must keep its place.
        let is_paced = self.cluster.is_some() && self.progress.as_ref().is_none_or(|spec| !spec.required);
        let schedule = if is_paced { schedule.paced(self.scenarios_from()) } else { schedule };
        let schedule = match self.scenarios.clone() {
            Some(plan) => {
                schedule.with_scenarios(plan, &self.nodes, self.scenarios_from(), self.stream("scenarios"))
            }
            None => schedule,
        };
        match self.nemesis_options {
            Some(_) => schedule.with_substitutes(&self.nodes, self.stream("nemesis")),
            None => schedule,
        }
    }

    /// The same plan with its drawn faults listed, so that later versions repeat the trial even if they draw others from the
    /// same seed.
    #[must_use]
    pub(crate) fn with_drawn(mut self) -> TrialSpec {
        if self.nemesis_options.is_some() && self.script.is_none() {
            self.drawn = Some(self.drawn_faults(self.isolation == IsolationRequest::Proxy));
        }
        self
    }
}

/// The roles that faults can aim at.
pub(crate) fn roles(cluster: &ClusterDescription, nodes: &[NodeId]) -> Vec<Role> {
    let instances = cluster.instances(nodes);
    cluster
        .role_names()
        .into_iter()
        .map(|name| Role::of(name, &instances, cluster.has_leader(Some(name))))
        .collect()
}
