//! Pauses: the node's processes are stopped (SIGSTOP), and healing resumes them.

use crate::kind::{Definition, Injection, Place, Selection};
use crate::node_state::{Effect, NodeFault, RunState};
use crate::target::{self, Reach};
use crate::{Colours, wording};
use elenchus_core::fault::{Fault, FaultAction};
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;

pub(crate) const KIND: Definition = Definition {
    name: "pause",
    description: "pause and resume processes: one node, a minority, a majority, all, the leaders",
    colours: Some(Colours { light: 0x78a4fb, dark: 0x9391f7 }),
    selection: Selection::Default,
    draw: |drawer, nodes, reach| draw(&mut drawer.rng, nodes, reach),
    // A leader that is paused for so long loses leadership.
    duration_ms_min: 2_500,
    deposes_leaders: true,
    injection: Injection::Stop(|_| Some(NodeFault::Pause)),
    injected: |_, effects| wording::each(effects, injected),
    healed: |effect| match effect.run_state {
        RunState::Down => "down because of another fault".into(),
        RunState::Paused => "still paused by another fault".into(),
        _ => "resumed".into(),
    },
    support: |place| match place {
        Place::Simulation => Ok("the node stops running; its messages are queued"),
        Place::Maelstrom => Ok("signals to the node's process group"),
        Place::Bundled | Place::Local { .. } | Place::Hosts | Place::Units => Ok(
            "the cgroup v2 freezer if available, otherwise SIGSTOP and SIGCONT to all of the node's processes",
        ),
        Place::Compose => Ok("the engine freezes the container"),
        Place::Kubernetes => Ok("a sidecar stops the container's processes with ptrace"),
        Place::External => Ok("the `pause` and `resume` commands in `cluster.control`"),
        _ => Err(place.refusal()),
    },
    ..Definition::USUAL
};

/// Draws a pause with this reach.
pub fn draw(rng: &mut Rng, nodes: &[NodeId], reach: Reach) -> Fault {
    FaultAction::Pause { nodes: target::draw(rng, nodes, reach) }.into()
}

fn injected(effect: &Effect) -> String {
    match (effect.run_state, effect.hit, &effect.detail) {
        (RunState::Down, ..) => "is down, and will be paused when it starts".into(),
        (_, true, Some(processes)) => format!("paused: {processes}"),
        (_, true, None) => "paused".into(),
        (_, false, _) => "was already paused".into(),
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{DOWN, PAUSED, Trial, kill, pause};

    #[test]
    fn a_paused_node_that_is_killed_stays_down_when_the_pause_ends() {
        let trial = Trial::new();
        trial.inject(0, &pause(&["n1"]));
        trial.inject(1, &kill(&["n1"]));
        assert_eq!(trial.heal(0).text, "n1: down because of another fault");
        assert_eq!(trial.cluster.node("n1"), DOWN);
        trial.heal(1);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_paused_node_that_is_killed_is_paused_again_when_the_kill_ends_first() {
        let trial = Trial::new();
        trial.inject(0, &pause(&["n1"]));
        trial.inject(1, &kill(&["n1"]));
        assert_eq!(trial.heal(1).text, "n1: restarted, and paused by another fault");
        assert_eq!(trial.cluster.node("n1"), PAUSED);
        trial.heal(0);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_pause_of_a_node_that_is_down_begins_when_the_node_starts() {
        let trial = Trial::new();
        trial.inject(0, &kill(&["n1"]));
        let proof = trial.inject(1, &pause(&["n1"]));
        assert_eq!((proof.hit, trial.cluster.node("n1")), (false, DOWN), "{}", proof.text);
        trial.heal(0);
        assert_eq!(trial.cluster.node("n1"), PAUSED);
        assert!(trial.heal(1).hit, "the node was paused later");
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_pause_that_ends_while_its_node_is_still_starting_has_no_hit() {
        use elenchus_core::fault::FaultId;
        use std::task::{Context, Waker};
        let trial = Trial::new();
        trial.inject(0, &kill(&["n1"]));
        trial.inject(1, &pause(&["n1"]));
        trial.cluster.hang("start n1");
        let mut heals = [0, 1].map(|id| Box::pin(trial.nemesis.heal(&trial.cluster, FaultId(id))));
        for heal in &mut heals {
            assert!(
                (0..20).all(|_| heal.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending())
            );
        }
        trial.cluster.recover();
        assert_eq!(heals.map(|heal| crate::testing::block_on(heal).unwrap().hit), [true, false]);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_pause_of_a_node_that_never_ran_has_no_hit() {
        let trial = Trial::new();
        trial.inject(0, &kill(&["n1"]));
        trial.inject(1, &pause(&["n1"]));
        assert!(!trial.heal(1).hit);
        trial.heal(0);
        assert!(trial.cluster.is_healthy());
    }
}
