//! Kills: the node's processes get SIGKILL, and healing starts the node again.

use crate::Colours;
use crate::kind::{Definition, Injection, Place, Selection};
use crate::node_state::{Effect, Effects, NodeFault, RunState};
use crate::target::{self, Reach, names};
use elenchus_core::cluster::ProcessCounts;
use elenchus_core::fault::{Fault, FaultAction};
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;

pub(crate) const KIND: Definition = Definition {
    name: "kill",
    description: "kill -9 and restart: one node, a minority, a majority, all, the leaders",
    colours: Some(Colours { light: 0xf2805d, dark: 0xf17b95 }),
    selection: Selection::Default,
    draw: |drawer, nodes, reach| draw(&mut drawer.rng, nodes, reach),
    deposes_leaders: true,
    ends_processes: true,
    injection: Injection::Stop(|_| Some(NodeFault::Kill)),
    injected: |_, effects| injected(effects),
    healed,
    support: |place| match place {
        Place::Simulation => Ok("the node crashes at a random point, often around a sync"),
        Place::Maelstrom => Ok("signals to the node's process group"),
        Place::Bundled | Place::Local { .. } => Ok("SIGKILL to every process that the node started"),
        Place::Hosts | Place::Units => {
            Ok("SIGKILL to every process that the node or its systemd unit started")
        }
        Place::Compose => Ok("the engine kills the container, and starts it again"),
        Place::Kubernetes => {
            Ok("SIGKILL from a sidecar; the kubelet decides when the container starts again")
        }
        Place::External => Ok("the `kill` and `start` commands in `cluster.control`"),
        _ => Err(place.refusal()),
    },
    ..Definition::USUAL
};

/// Draws a kill with this reach.
pub fn draw(rng: &mut Rng, nodes: &[NodeId], reach: Reach) -> Fault {
    FaultAction::Kill { nodes: target::draw(rng, nodes, reach) }.into()
}

/// Processes by name, for people: `postgres (6), sh`.
pub(crate) fn describe(processes: &ProcessCounts) -> String {
    let each = processes.iter().map(|(name, count)| match count {
        1 => name.clone(),
        _ => format!("{name} ({count})"),
    });
    each.collect::<Vec<_>>().join(", ")
}

fn injected(effects: &Effects) -> String {
    let (gone, already): (Vec<_>, Vec<_>) = effects.iter().partition(|(_, effect)| effect.hit);
    let mut parts = Vec::new();
    // Nodes usually run the same program: those whose processes had the same names are listed together.
    for alike in gone.chunk_by(|(_, one), (_, other)| one.detail == other.detail) {
        let nodes = names(alike.iter().map(|(node, _)| node));
        parts.push(match &alike[0].1.detail {
            Some(processes) => format!("{nodes}: process gone: {processes}"),
            None => format!("{nodes}: process gone"),
        });
    }
    if !already.is_empty() {
        parts.push(format!("{}: was already down", names(already.iter().map(|(node, _)| node))));
    }
    parts.join("; ")
}

/// The proof that a node which was down is started again.
pub(crate) fn healed(effect: &Effect) -> String {
    String::from(match effect.run_state {
        RunState::Down => "still down because of another fault",
        RunState::Paused => "restarted, and paused by another fault",
        _ => "restarted",
    })
}

#[cfg(test)]
mod tests {
    use crate::testing::{DOWN, Trial, UP, kill};

    #[test]
    fn a_kill_of_a_node_that_had_ended_by_itself_has_no_hit() {
        let trial = Trial::new();
        *trial.cluster.processes.borrow_mut() = Some(Default::default());
        let proof = trial.inject(0, &kill(&["n1"]));
        assert_eq!((proof.hit, proof.text.as_str()), (false, "n1: was already down"));
        assert!(!trial.heal(0).hit);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_node_is_started_when_the_last_kill_heals() {
        let trial = Trial::new();
        assert!(trial.inject(0, &kill(&["n1", "n2"])).hit);
        assert!(trial.inject(1, &kill(&["n2", "n3"])).hit);
        assert!(!trial.inject(2, &kill(&["n1"])).hit, "it was already down");
        trial.heal(0);
        assert_eq!(["n1", "n2", "n3"].map(|n| trial.cluster.node(n)), [DOWN, DOWN, DOWN]);
        trial.heal(1);
        assert_eq!(["n1", "n2", "n3"].map(|n| trial.cluster.node(n)), [DOWN, UP, UP]);
        assert!(trial.heal(2).hit, "only this fault kept n1 down for a while");
        assert!(trial.cluster.is_healthy());
    }
}
