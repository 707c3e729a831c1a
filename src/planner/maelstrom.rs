//! Where Maelstrom's workloads can run, and the faults of its nodes.

use super::{Impossible, impossible};
use crate::campaign::Campaign;
use crate::campaign::quantity::Span;
use crate::plan::maelstrom::Nemesis;
use crate::plan::{Testbed, TrialSpec};
use crate::registry::Registry;
use elenchus_core::fault::{Cut, CutMode, Fault, Link, PacketFault, Shape, Target};
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;
use elenchus_nemeses::target::minority;
use elenchus_nemeses::{FaultName, TimedFault, partition};
use elenchus_workloads::maelstrom::FINAL_WAIT;
use elenchus_workloads::{AnyOption, WorkloadInfo};
use serde::Deserialize;

impl Nemesis {
    /// The kind of fault that it injects.
    pub fn kind(self) -> FaultName {
        match self {
            Nemesis::Partition => FaultName::Partition,
            Nemesis::Kill => FaultName::Kill,
            Nemesis::Pause => FaultName::Pause,
            Nemesis::Loss | Nemesis::Duplicate | Nemesis::Reorder => FaultName::Packets,
        }
    }
}

/// Refuses Maelstrom's nodes without their program, and its workloads where they cannot be checked.
pub(super) fn check(campaign: &Campaign, workload: &WorkloadInfo) -> Result<(), Impossible> {
    if campaign.testbed() == Testbed::Maelstrom && campaign.maelstrom.is_none() {
        return Err(impossible(
            "system",
            "Maelstrom nodes have their own command: use `elenchus maelstrom test`",
        ));
    }
    let name = workload.name;
    let refuse = |key, why: &str| Err(impossible(key, format!("the workload `{name}` {why}")));
    match &campaign.cluster {
        _ if workload.maelstrom.is_none() => Ok(()),
        _ if campaign.require_recovery => refuse("require-recovery", "has no recovery check"),
        _ if campaign.converges.is_some() => refuse("converges", "has its own rules for convergence"),
        Some(cluster) if cluster.is_unwiped() => {
            refuse("workload", "has no key prefix, so it needs a cluster that starts empty")
        }
        _ => Ok(()),
    }
}

/// Completes the plan of one of Maelstrom's workloads.
pub(super) fn complete(registry: &Registry, plan: &mut TrialSpec) -> Result<(), Impossible> {
    let has_program = plan.cluster.as_ref().is_some_and(|cluster| cluster.client.program().is_some());
    if !has_program && plan.maelstrom.is_none() && registry.maker_of(plan).is_none() {
        let what = format!(
            "`{}` needs Maelstrom nodes (`elenchus maelstrom test`), or `[cluster.client]` with `kind = \"exec\"`",
            plan.workload
        );
        return Err(impossible("workload", what));
    }
    (plan.converges, plan.recovery_probe) = (false, false);
    add_final_wait(plan);
    if let Some(spec) = &plan.maelstrom {
        let of_kind = |kind| Vec::from_iter(spec.nemesis.iter().copied().filter(|one| one.kind() == kind));
        let kinds = plan.nemesis.iter().filter_map(|kind| kind.standard());
        let mut faults: Vec<TimedFault> = kinds.flat_map(|kind| draw(plan, kind, &of_kind(kind))).collect();
        faults.sort_by_key(|fault| fault.at_ms);
        plan.drawn = Some(faults);
    }
    Ok(())
}

/// Extends the final phase by `final-wait`, if the plan has it.
pub(super) fn add_final_wait(plan: &mut TrialSpec) {
    let wait =
        plan.workload_options.get(FINAL_WAIT.spec().name).and_then(|wait| Span::deserialize(wait).ok());
    plan.final_limit.0 += wait.map(|wait| wait.0).unwrap_or_default();
}

/// The faults of one kind, with Maelstrom's timing: each fault and each pause between two lasts up to twice the
/// interval. The nemeses of this kind take turns.
fn draw(plan: &TrialSpec, kind: FaultName, nemeses: &[Nemesis]) -> Vec<TimedFault> {
    let mut rng = plan.stream("nemesis").stream(kind.as_str()).rng();
    let (longest, end) =
        (2 * plan.nemesis_interval.0.as_millis() as u64, plan.time_limit.0.as_millis() as u64);
    // A node that is down from the start has no state to lose, and may never answer anything.
    let first = if matches!(kind, FaultName::Kill | FaultName::Pause) { longest.min(end) / 2 } else { 0 };
    let (mut faults, mut at) = (Vec::new(), rng.between(first / 2, first));
    for nemesis in nemeses.iter().cycle() {
        if at >= end {
            break;
        }
        let lasts = rng.between(1, longest).min(end - at);
        faults.push(TimedFault::new(at, lasts, fault(&mut rng, *nemesis, &plan.nodes).into()));
        at += lasts + rng.between(1, longest);
    }
    faults
}

fn fault(rng: &mut Rng, nemesis: Nemesis, nodes: &[NodeId]) -> Fault {
    let (count, percent) = (nodes.len(), rng.between(10, 50) as u8);
    let packets = |trouble| Fault::Packets { nodes: Target::Nodes(nodes.to_vec()), trouble };
    let third = (count - 1) / 3;
    let sizes = [rng.between(1, count as u64) as usize, 1, third, minority(count), count / 2 + 1, count];
    let mut order = nodes.to_vec();
    rng.shuffle(&mut order);
    let some = Target::Nodes(order[..(*rng.pick(&sizes)).max(1)].to_vec());
    match nemesis {
        Nemesis::Kill => Fault::Kill { nodes: some },
        Nemesis::Pause => Fault::Pause { nodes: some },
        Nemesis::Loss => packets(PacketFault::Loss { percent }),
        Nemesis::Duplicate => packets(PacketFault::Duplicate { percent }),
        Nemesis::Reorder => packets(PacketFault::Reorder { percent, ms: rng.between(20, 200) }),
        Nemesis::Partition if count > 2 && rng.chance(1, 4) => {
            partition::draw(rng, nodes, Shape::MajoritiesRing)
        }
        Nemesis::Partition => {
            let (few, rest) = order.split_at((*rng.pick(&[1, count / 2, third])).max(1));
            let pairs =
                few.iter().flat_map(|one| rest.iter().flat_map(move |other| [(one, other), (other, one)]));
            let links = pairs.map(|(from, to)| Link { from: from.clone(), to: to.clone() }).collect();
            let shape = if few.len() == 1 { Shape::One } else { Shape::Halves };
            Fault::Partition { shape, cut: Cut::Links(links), manner: CutMode::Drop }
        }
    }
}
