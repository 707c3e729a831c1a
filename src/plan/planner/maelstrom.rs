//! Maelstrom nodes, and the faults that they get.

use super::{Impossible, impossible};
use crate::plan::Drawing;
use crate::settings::Campaign;
use crate::settings::maelstrom::{MaelstromSpec, Nemesis};
use crate::settings::quantity::Span;
use elenchus_core::fault::{Cut, CutMode, Fault, FaultAction, Link, PacketFault, Shape, Target};
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;
use elenchus_core::sorting::OrderBy;
use elenchus_nemeses::target::minority;
use elenchus_nemeses::{FaultKind, TimedFault, partition};

impl Nemesis {
    /// The kind of fault that it injects.
    pub fn kind(self) -> FaultKind {
        match self {
            Nemesis::Partition => FaultKind::Partition,
            Nemesis::Kill => FaultKind::Kill,
            Nemesis::Pause => FaultKind::Pause,
            Nemesis::Loss | Nemesis::Duplicate | Nemesis::Reorder => FaultKind::Packets,
        }
    }
}

/// Only their command can name the program of the nodes.
pub(super) fn nodes(campaign: &Campaign) -> Result<MaelstromSpec, Impossible> {
    let what = "Maelstrom nodes have their own command: use `elenchus maelstrom test`";
    campaign.maelstrom.clone().ok_or_else(|| impossible("system", what))
}

/// All faults of these kinds, in the order of their times.
pub(super) fn faults(
    spec: &MaelstromSpec,
    kinds: &[FaultKind],
    drawing: &Drawing<'_>,
    time_limit: Span,
) -> Vec<TimedFault> {
    let of_kind = |kind: &FaultKind| {
        let nemeses = Vec::from_iter(spec.nemesis.iter().copied().filter(|one| *kind == one.kind()));
        draw(drawing, time_limit, kind, &nemeses)
    };
    let mut faults = Vec::from_iter(kinds.iter().flat_map(of_kind));
    faults.order_by_key(|fault| fault.at_ms);
    faults
}

/// The faults of one kind, with Maelstrom's timing: each fault and each pause between two lasts up to twice the
/// interval. The nemeses of this kind take turns.
fn draw(drawing: &Drawing<'_>, time_limit: Span, kind: &FaultKind, nemeses: &[Nemesis]) -> Vec<TimedFault> {
    let mut rng = drawing.seed.stream(kind.as_str()).rng();
    let longest = 2 * drawing.interval.0.as_millis() as u64;
    let end = time_limit.0.as_millis() as u64;
    // A node that is down from the start has no state to lose, and may never answer anything.
    let first = if *kind == FaultKind::Kill || *kind == FaultKind::Pause { longest.min(end) / 2 } else { 0 };
    let mut at = rng.between(first / 2, first);
    let mut faults = Vec::new();
    for nemesis in nemeses.iter().cycle() {
        if at >= end {
            break;
        }
        let lasts = rng.between(1, longest).min(end - at);
        faults.push(TimedFault::new(at, lasts, fault(&mut rng, *nemesis, drawing.members.nodes)));
        at += lasts + rng.between(1, longest);
    }
    faults
}

fn fault(rng: &mut Rng, nemesis: Nemesis, nodes: &[NodeId]) -> Fault {
    let count = nodes.len();
    let percent = rng.between(10, 50) as u8;
    let packets =
        |trouble| Fault::from(FaultAction::Packets { nodes: Target::Nodes(nodes.to_vec()), trouble });
    let third = (count - 1) / 3;
    let sizes = [rng.between(1, count as u64) as usize, 1, third, minority(count), count / 2 + 1, count];
    let mut order = nodes.to_vec();
    rng.shuffle(&mut order);
    let some = Target::Nodes(order[..(*rng.pick(&sizes)).max(1)].to_vec());
    match nemesis {
        Nemesis::Kill => FaultAction::Kill { nodes: some }.into(),
        Nemesis::Pause => FaultAction::Pause { nodes: some }.into(),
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
            FaultAction::Partition { shape, cut: Cut::Links(links), manner: CutMode::Drop }.into()
        }
    }
}
