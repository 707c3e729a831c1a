//! What is possible with Maelstrom nodes, and the faults that they get.

use super::{Abilities, USUAL};
use crate::plan::TrialSpec;
use crate::settings::maelstrom::Nemesis;
use crate::settings::{Campaign, Impossible};
use elenchus_core::fault::{Cut, CutMode, Fault, Link, PacketFault, Shape, Target};
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;
use elenchus_core::sorting::OrderBy;
use elenchus_nemeses::target::minority;
use elenchus_nemeses::{FaultKind, FaultName, TimedFault, partition};

pub(super) const ABILITIES: Abilities = Abilities {
    any_request: true,
    idles_without_rate: true,
    isolation: Err("Maelstrom nodes have no network to isolate"),
    leave_running: Err("Maelstrom nodes end with their trial"),
    client_check: Err("Maelstrom nodes have built-in clients, which need no test"),
    key_prefix: Err(super::NO_PREFIX),
    fail_fast: Err("Maelstrom nodes are checked only at the end: remove this option"),
    admit,
    complete,
    ..USUAL
};

/// The files that only `maelstrom test` adds.
pub(super) const FILES: &str = "network.json messages.tsv messages.svg results.edn jepsen.log history.edn history.txt \
    latency-raw.png latency-quantiles.png rate.png node-logs node-logs/*.log";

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

/// Only their command can name the program of the nodes.
fn admit(campaign: &Campaign) -> Result<(), Impossible> {
    let what = "Maelstrom nodes have their own command: use `elenchus maelstrom test`";
    campaign.maelstrom.as_ref().map(drop).ok_or_else(|| Impossible {
        key: "system",
        what: what.into(),
        at: None,
    })
}

fn complete(campaign: &Campaign, plan: &mut TrialSpec) {
    let Some(spec) = &campaign.maelstrom else { return };
    let of_kind =
        |kind: &FaultKind| Vec::from_iter(spec.nemesis.iter().copied().filter(|one| *kind == one.kind()));
    let mut faults: Vec<TimedFault> =
        plan.drawn_kinds().flat_map(|kind| draw(plan, kind, &of_kind(kind))).collect();
    faults.order_by_key(|fault| fault.at_ms);
    (plan.node_program, plan.drawn, plan.exercised) = (Some(spec.clone()), Some(faults), false);
}

/// The faults of one kind, with Maelstrom's timing: each fault and each pause between two lasts up to twice the
/// interval. The nemeses of this kind take turns.
fn draw(plan: &TrialSpec, kind: &FaultKind, nemeses: &[Nemesis]) -> Vec<TimedFault> {
    let mut rng = plan.stream("nemesis").stream(kind.as_str()).rng();
    let (longest, end) =
        (2 * plan.nemesis_interval.0.as_millis() as u64, plan.time_limit.0.as_millis() as u64);
    // A node that is down from the start has no state to lose, and may never answer anything.
    let first = if *kind == FaultName::Kill || *kind == FaultName::Pause { longest.min(end) / 2 } else { 0 };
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
