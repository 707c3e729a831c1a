//! Command faults: the cluster runs the commands that the campaign defines, once for each affected instance.

use crate::kind::{Definition, Injection, Place, Selection};
use crate::node_state::{NodeFault, NodeStates};
use crate::target;
use elenchus_core::cluster::{Cluster, FaultPhase};
use elenchus_core::fault::{Fault, FaultId, Proof};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;

/// What all command faults share. Each has its own name, from which the report chooses its colours.
pub(crate) const KIND: Definition = Definition {
    description: "run the commands of [nemesis.NAME]",
    selection: Selection::Named,
    keys: &["inject", "heal", "proof", "restart", "timeout", "env", "targets", "roles", "max-duration"],
    draw: |drawer, nodes, reach| {
        Fault::command(drawer.kind.as_str(), target::draw(&mut drawer.rng, nodes, reach))
    },
    disables_nodes: |_| false,
    injection: Injection::Commands,
    support: |place| match place {
        Place::Simulation | Place::Maelstrom | Place::Bundled | Place::Undescribed => {
            Err("it needs a campaign with a `[cluster]` table")
        }
        _ => Ok("the campaign's commands"),
    },
    is_on_machines: false,
    ..Definition::USUAL
};

/// Runs one phase for one instance. With `restarts` the instance is down meanwhile, and afterwards returns to
/// the state that its other faults ask for.
pub(crate) async fn run(
    (states, cluster): (&NodeStates, &dyn Cluster),
    (id, name, phase): (FaultId, &str, FaultPhase),
    instance: &NodeId,
    restarts: bool,
) -> Result<Proof, Cause> {
    if phase == FaultPhase::Heal {
        // An injection that was abandoned may have left the instance down.
        states.release(cluster, instance, id).await?;
    } else {
        cluster.before_command(id, name, instance).await;
    }
    if !restarts {
        return cluster.run_command(id, name, instance, phase).await;
    }
    states.add(cluster, instance, id, &NodeFault::Kill).await?;
    let ran = cluster.run_command(id, name, instance, phase).await;
    states.release(cluster, instance, id).await?;
    ran.map(|proof| Proof { text: format!("{}, and it was restarted", proof.text), ..proof })
}

/// One proof from those of all instances.
pub(crate) fn proof(proofs: Vec<(NodeId, Proof)>) -> Proof {
    let hit = proofs.iter().any(|(_, proof)| proof.hit);
    let parts: Vec<String> = proofs.iter().map(|(node, proof)| format!("{node}: {}", proof.text)).collect();
    let nodes = proofs.into_iter().map(|(node, _)| node).collect();
    Proof { nodes, links: Vec::new(), hit, text: parts.join("; ") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Nemesis;
    use crate::testing::{DOWN, Trial, block_on, kill, nodes};
    use std::task::{Context, Waker};

    fn upgrading() -> (Trial, Fault) {
        let trial = Trial::new();
        let nemesis = Nemesis::of(&trial.cluster).restarting(vec![("upgrade".into(), FaultPhase::Inject)]);
        (Trial { nemesis, ..trial }, Fault::command("upgrade", nodes(&["n2"])))
    }

    fn inject(trial: &Trial, id: u32, fault: &Fault) -> Result<Proof, Cause> {
        block_on(trial.nemesis.inject(&trial.cluster, FaultId(id), fault))
    }

    #[test]
    fn a_restarting_command_runs_while_its_instance_is_down() {
        let (trial, upgrade) = upgrading();
        assert_eq!(inject(&trial, 0, &upgrade).unwrap().text, "n2: done, and it was restarted");
        trial.heal(0);
        assert_eq!(trial.cluster.calls(), ["kill n2", "Inject upgrade n2", "start n2", "Heal upgrade n2"]);
    }

    #[test]
    fn a_restart_leaves_an_instance_down_that_another_fault_killed() {
        let (trial, upgrade) = upgrading();
        trial.inject(0, &kill(&["n2"]));
        inject(&trial, 1, &upgrade).unwrap();
        trial.heal(1);
        assert_eq!(trial.cluster.node("n2"), DOWN);
    }

    #[test]
    fn an_instance_is_started_after_a_command_that_failed_or_hung() {
        let (trial, upgrade) = upgrading();
        trial.cluster.fail("Inject upgrade n2");
        assert_eq!(inject(&trial, 0, &upgrade), Err("n2: cannot Inject upgrade n2".into()));
        assert!(trial.cluster.is_healthy());
        trial.cluster.recover();
        trial.cluster.hang("Inject upgrade n2");
        let mut hanging = Box::pin(trial.nemesis.inject(&trial.cluster, FaultId(1), &upgrade));
        assert!((0..20).all(|_| hanging.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending()));
        drop(hanging);
        assert_eq!(trial.cluster.node("n2"), DOWN);
        trial.heal(1);
        assert!(trial.cluster.is_healthy());
    }
}
