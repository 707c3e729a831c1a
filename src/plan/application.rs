//! The application of a plan: its processes, and the faults that it may request.

use super::steps::Mode;
use super::{Testbed, TrialSpec};
use crate::settings::quantity::Span;
use crate::settings::{fault_words, schedule};
use elenchus_core::call_fault::CallFault;
use elenchus_core::command_run::COMMAND;
use elenchus_core::fault::{ConnectionFault, Fault, Target};
use elenchus_core::fault_traits::Trait;
use elenchus_core::process::NodeId;
use elenchus_nemeses::{FaultKind, TimedFault};
use elenchus_systems::described::description::ClusterDescription;
use std::collections::BTreeSet;

/// The faults that a worker can have.
const WORKER_FAULTS: [FaultKind; 2] = [FaultKind::Kill, FaultKind::Pause];

impl TrialSpec {
    /// The application's long-running processes.
    pub(crate) fn workers(&self) -> Vec<NodeId> {
        self.application
            .iter()
            .flat_map(|application| application.worker.keys())
            .map(|name| NodeId::new(name))
            .collect()
    }

    /// Those of them that are containers of the compose file.
    pub(crate) fn worker_services(&self) -> Vec<NodeId> {
        self.application.iter().flat_map(|it| it.services()).map(|name| NodeId::new(name)).collect()
    }

    /// Whether this is the trial of `elenchus up`, which has no command of its own.
    pub(crate) fn only_stays_up(&self) -> bool {
        self.application_mode() == Some(Mode::StayUp)
    }

    /// The application's command and workers.
    pub(crate) fn application_processes(&self) -> Vec<NodeId> {
        let command = self.application.as_ref().map(|_| NodeId::new(COMMAND));
        command.into_iter().chain(self.workers()).collect()
    }

    pub(crate) fn has_call_faults(&self) -> bool {
        !self.call_faults().is_empty()
    }

    pub(crate) fn call_faults(&self) -> &[CallFault] {
        if let Some(Mode::CallFaults(faults)) = self.application_mode() { faults } else { &[] }
    }

    /// Whether the campaign names a user for some of its nodes.
    pub(crate) fn has_other_users(&self) -> bool {
        self.cluster.iter().flat_map(|cluster| cluster.sections()).any(|(_, section)| section.user.is_some())
    }

    /// Whether another node can take over from a stopped leader.
    pub(crate) fn can_fail_over(&self) -> bool {
        can_fail_over(self.nodes.len(), self.cluster.as_ref())
    }

    /// The processes whose logs and exits are audited.
    pub(crate) fn instances_and_workers(&self) -> Vec<NodeId> {
        [self.instances(), self.workers()].concat()
    }

    /// Whether the trial is prepared for requests of this kind.
    pub(super) fn is_on_demand(&self, kind: &FaultKind) -> bool {
        self.application.as_ref().is_some_and(|application| application.on_demand.contains(kind))
    }

    /// Aims the first third of the drawn kills, and of the pauses, at the workers in turn. A later kill would restart a
    /// worker that a fault of the nodes has stalled, and so hide that.
    pub(super) fn share_with_workers(&self, faults: &mut [TimedFault]) {
        let workers = self.workers();
        for kind in WORKER_FAULTS {
            let all = faults.iter_mut().map(|timed| &mut timed.fault);
            let mut of_kind = Vec::from_iter(all.filter(|fault| fault.name() == kind.as_str()));
            of_kind.truncate((of_kind.len() + 1) / 3);
            for (fault, worker) in of_kind.into_iter().zip(workers.iter().cycle()) {
                fault.roles.clear();
                fault.nodes_mut().into_iter().for_each(|nodes| *nodes = Target::Nodes(vec![worker.clone()]));
            }
        }
    }

    /// Makes two of three drawn connection faults affect fewer requests, if an application or a role sends them. Its
    /// operations take many round trips, so that at the usual share hardly any would reach its `COMMIT`.
    pub(super) fn thin_connection_faults(&self, faults: &mut [TimedFault]) {
        const DIVISORS: [u8; 3] = [4, 4, 1];
        let has_roles = self.cluster.as_ref().is_some_and(|cluster| cluster.role.len() > 1);
        if self.application.is_none() && !(has_roles && self.testbed() == Testbed::Local) {
            return;
        }
        let modes = faults.iter_mut().filter_map(|timed| timed.fault.mode_mut::<ConnectionFault>());
        for (mode, divisor) in modes.zip(DIVISORS.into_iter().cycle()) {
            if let ConnectionFault::DropRequest { percent }
            | ConnectionFault::DropReply { percent }
            | ConnectionFault::Reset { percent } = mode
            {
                *percent = percent.div_ceil(divisor);
            }
        }
    }

    /// The fault that the arguments of `elenchus fault` describe, and how long it lasts.
    pub(crate) fn requested_fault(&self, words: &[String]) -> Result<(Fault, Option<Span>), String> {
        let roles = self.cluster.as_ref().map(|cluster| cluster.role_names()).unwrap_or_default();
        let (fault, lasts) = fault_words::read(words, &self.nodes, &roles)?;
        self.check_preparation(&fault.name().parse()?)?;
        let workers = self.workers();
        self.check_names(&fault)?;
        schedule::check_targets(&fault, &self.nodes, &self.instances_and_workers(), &[])?;
        check_worker_fault(&fault, &workers)?;
        if let Some(unknown) = fault.roles.iter().find(|role| !roles.contains(&role.as_str())) {
            return Err(format!("the cluster has no role `{unknown}`"));
        }
        if fault.is_at_leaders() && !self.cluster.as_ref().is_some_and(|cluster| cluster.has_leader(None)) {
            return Err(
                "the campaign does not say how to find the leader: add `cluster.leader`, or name a node"
                    .into(),
            );
        }
        Ok((fault, lasts))
    }

    /// Refuses an unknown target, with the further choices that only a request has.
    fn check_names(&self, fault: &Fault) -> Result<(), String> {
        let Some(Target::Nodes(named)) = fault.nodes() else { return Ok(()) };
        let known = BTreeSet::from_iter(self.nodes.iter().cloned().chain(self.instances_and_workers()));
        let Some(unknown) = named.iter().find(|name| !known.contains(name)) else { return Ok(()) };
        let choices = Vec::from_iter(known.iter().map(NodeId::as_str)).join(", ");
        Err(format!("unknown node `{unknown}`: expected one of {choices}, leader or all"))
    }

    /// Refuses a kind of fault that needs something which is set up only when a trial starts.
    fn check_preparation(&self, kind: &FaultKind) -> Result<(), String> {
        let lacks = match kind {
            FaultKind::Scenarios => {
                return Err("a scenario cannot be requested: inject its faults one by one".into());
            }
            FaultKind::Command(name) if !self.command_faults.contains_key(name) => {
                return Err(format!(
                    "unknown fault `{name}`: see `elenchus list faults`; if the campaign defines it, start the \
                     cluster with --set application.on-demand={name}"
                ));
            }
            _ if Trait::NeedsDisk.is_of(kind.as_str()) && !self.needs_disks() => "simulated disks",
            _ if *kind == FaultKind::Damage && !self.has_fault(kind.clone()) => {
                "a watch on the data directories"
            }
            _ if *kind == FaultKind::Resources && !self.has_fault(kind.clone()) => "cgroup controllers",
            _ if *kind == FaultKind::Upgrade && !self.has_fault(kind.clone()) => "a new version",
            _ => return Ok(()),
        };
        Err(format!(
            "`{kind}` needs {lacks} from the beginning: start the cluster with --set application.on-demand={kind}"
        ))
    }
}

pub(super) fn can_fail_over(nodes: usize, cluster: Option<&ClusterDescription>) -> bool {
    // Among several systems, the leader may not be of the one that got the call.
    nodes > 1 && cluster.is_some_and(|cluster| cluster.has_leader(None) && cluster.systems().len() < 2)
}

/// Whether the fault names one of these workers.
pub(crate) fn is_at_workers(fault: &Fault, workers: &[NodeId]) -> bool {
    matches!(fault.nodes(), Some(Target::Nodes(named)) if named.iter().any(|name| workers.contains(name)))
}

/// Refuses a fault on workers that they cannot have.
pub(super) fn check_worker_fault(fault: &Fault, workers: &[NodeId]) -> Result<(), String> {
    match fault.nodes() {
        _ if !is_at_workers(fault, workers) => Ok(()),
        _ if WORKER_FAULTS.iter().all(|kind| kind.as_str() != fault.name()) => {
            Err("a worker can only be killed or paused; aim `connections` at the node that it talks to"
                .into())
        }
        Some(Target::Nodes(named)) if named.iter().all(|name| workers.contains(name)) => Ok(()),
        _ => Err("one fault cannot affect both workers and nodes: write two".into()),
    }
}
