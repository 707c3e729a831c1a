//! Damaged files: the node is killed, and its files are corrupted, truncated or rolled back, synced or not.
//! Healing starts it again.
//!
//! No system promises to survive this on every node, so it is injected only by name, and is drawn for one
//! node.

use crate::kind::{Definition, Injection, Place, Selection};
use crate::node_state::{Effect, NodeFault, RunState};
use crate::target::{self, Reach};
use crate::{Colours, disk, kill, wording};
use elenchus_core::fault::{Fault, FaultAction, FileDamage};
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;

pub(crate) const KIND: Definition = Definition {
    name: "damage",
    description: "flip bits, truncate or roll back files; outside the fault model, so not in `all`",
    colours: Some(Colours { light: 0xaba5a5, dark: 0x827e7f }),
    describe: |fault| Some(describe(fault.mode()?).into()),
    selection: Selection::BeyondAssumptions,
    keys: &["targets", "roles", "files", "max-duration"],
    // One node is enough to lose what it had promised; with two the cluster may lose data.
    targets: &[Reach::One],
    draw: |drawer, nodes, reach| draw(&mut drawer.rng, nodes, reach),
    ends_processes: true,
    injection: Injection::Stop(|fault| Some(NodeFault::Damage(fault.mode()?, fault.files.clone()))),
    injected: |_, effects| wording::each(effects, injected),
    healed: |effect| match effect.run_state {
        RunState::Down | RunState::Paused => kill::healed(effect),
        _ if effect.hit => "restarted with the damaged files".into(),
        _ => "restarted; no file was damaged".into(),
    },
    support: |place| match place {
        Place::Simulation => Ok("the node is stopped and its files are modified"),
        // It needs the data directory, as disk faults do.
        _ => (disk::KIND.support)(place)
            .and(Ok("the node is stopped and files in its data directory are modified")),
    },
    ..Definition::USUAL
};

/// Draws file damage with this reach.
pub fn draw(rng: &mut Rng, nodes: &[NodeId], reach: Reach) -> Fault {
    let harm = match rng.below(3) {
        0 => FileDamage::BitFlip,
        1 => FileDamage::Truncate,
        _ => FileDamage::Rollback,
    };
    FaultAction::Damage { nodes: target::draw(rng, nodes, reach), harm }.into()
}

/// Which damage this is, for people.
pub fn describe(damage: FileDamage) -> &'static str {
    match damage {
        FileDamage::BitFlip => "one bit of a file is flipped",
        FileDamage::Truncate => "a file is truncated",
        FileDamage::Rollback => "all files are rolled back",
    }
}

fn injected(effect: &Effect) -> String {
    effect.detail.clone().unwrap_or_else(|| "no file was damaged".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Trial, nodes};

    #[test]
    fn files_are_damaged_only_while_their_node_is_down() {
        let trial = Trial::new();
        let damaged =
            trial.inject(0, &FaultAction::Damage { nodes: nodes(&["n4"]), harm: FileDamage::BitFlip }.into());
        assert_eq!((damaged.hit, damaged.text.as_str()), (true, "n4: bit 3 of log"));
        assert_eq!(trial.cluster.calls(), ["kill n4", "damage n4"]);
        trial.heal(0);
        assert_eq!(trial.cluster.calls(), ["start n4"]);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn damage_that_failed_is_not_tried_again_when_it_heals() {
        let trial = Trial::new();
        trial.cluster.fail("damage n4");
        let fault = Fault::from(FaultAction::Damage { nodes: nodes(&["n4"]), harm: FileDamage::Truncate });
        assert!(trial.try_inject(0, &fault).is_err());
        trial.cluster.recover();
        assert!(!trial.heal(0).hit);
        let damages = trial.cluster.calls().iter().filter(|call| *call == "damage n4").count();
        assert!(trial.cluster.is_healthy() && damages == 1);
    }
}
