//! Byzantine faults: nodes lie to the others. Healing makes them follow their protocol again.
//!
//! A protocol tolerates `f` liars over its whole run, not `f` at a time: a false vote stays valid after the fault is
//! healed. A drawn fault therefore affects one of the first `f` nodes, which are the first primaries too.

use crate::Colours;
use crate::kind::{Definition, Injection, Place, Selection};
use crate::node_state::Condition;
use crate::target::Reach;
use crate::wording::{self, thousands};
use elenchus_core::fault::{Fault, FaultAction, Lie, Target, liars_max};
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;

pub(crate) const KIND: Definition = Definition {
    name: "byzantine",
    description: "make PBFT nodes lie: equivocate, replay, delay, omit or alter messages",
    colours: Some(Colours { light: 0x6cbf5a, dark: 0x55c46a }),
    describe: |fault| Some(describe(fault.mode()?).into()),
    selection: Selection::Default,
    keys: &["targets", "max-duration"],
    nodes_min: 4,
    targets: &[Reach::One],
    draw: |drawer, nodes, reach| draw(&mut drawer.rng, nodes, reach),
    injection: Injection::Condition(Condition {
        set: |cluster, node, fault| cluster.set_lie(node, fault.and_then(Fault::mode)),
        may_end_node: false,
    }),
    injected: |fault, effects| format!("{}: {}", wording::nodes(effects), wording::mode(fault)),
    healed: |effect| format!("lied in {} of its messages", thousands(effect.count)),
    support: |place| match place {
        Place::Simulation | Place::Bundled => {
            Ok("the node alters the messages that it sends, with `--protocol pbft`")
        }
        Place::Maelstrom => Err(place.refusal()),
        _ => Err(NO_LIARS),
    },
    ..Definition::USUAL
};

/// Why it is not possible on other clusters.
pub const NO_LIARS: &str = "only the bundled cluster with `--protocol pbft` has Byzantine nodes";

fn draw(rng: &mut Rng, nodes: &[NodeId], _: Reach) -> Fault {
    let liar = rng.pick(&nodes[..liars_max(nodes.len()).max(1)]).clone();
    FaultAction::Byzantine { nodes: Target::Nodes(vec![liar]), lie: *rng.pick(&Lie::ALL) }.into()
}

/// What a liar does, for people.
pub fn describe(lie: Lie) -> &'static str {
    match lie {
        Lie::Equivocate => "sends different requests to different nodes",
        Lie::WrongDigest => "sends wrong digests and replies",
        Lie::Replay => "replays old messages",
        Lie::Silence => "sends nothing to half of the nodes",
        Lie::Delay => "sends its messages late",
        Lie::CorruptCertificate => "sends corrupted certificates",
        Lie::Mutate => "alters views and sequence numbers in individual messages",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::random::Seed;
    use std::collections::BTreeSet;

    #[test]
    fn all_drawn_faults_together_have_at_most_f_liars() {
        for (count, f) in [(4, 1), (6, 1), (7, 2), (10, 3)] {
            let (nodes, mut rng, mut liars) = (NodeId::numbered(count), Seed(1).rng(), BTreeSet::new());
            for reach in KIND.targets.repeat(20) {
                if let Some(Target::Nodes(drawn)) = draw(&mut rng, &nodes, reach).nodes() {
                    liars.extend(drawn.clone());
                }
            }
            assert_eq!(liars.len(), f);
        }
    }
}
