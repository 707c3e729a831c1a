//! Power failures: the node's processes are killed, and its disk loses what was not synced. Healing starts
//! the node again.
//!
//! Every storage promises to survive this ("All File Systems Are Not Created Equal", Pillai et al., OSDI
//! 2014), as far as programs sync.

use crate::kind::{Definition, Injection, Place};
use crate::node_state::{Effect, NodeFault, RunState};
use crate::target::{self, Reach};
use crate::wording::{self, thousands};
use crate::{Colours, disk, kill};
use elenchus_core::cluster::{Lost, ProcessCounts};
use elenchus_core::fault::{Fault, FaultAction, Loss};
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;

pub(crate) const KIND: Definition = Definition {
    name: "power",
    description: "kill -9, discard unsynced writes, and restart",
    colours: Some(Colours { light: 0xe199e4, dark: 0x883481 }),
    describe: |fault| Some(describe(fault.mode()?).into()),
    draw: |drawer, nodes, reach| draw(&mut drawer.rng, nodes, reach),
    deposes_leaders: true,
    ends_processes: true,
    promise: Some("writes are synced before they are acknowledged"),
    injection: Injection::Stop(|fault| fault.mode().map(NodeFault::Power)),
    injected: |_, effects| wording::each(effects, injected),
    healed: |effect| match effect.run_state {
        RunState::Down => format!("power on, {}", kill::healed(effect)),
        _ => kill::healed(effect),
    },
    support: |place| match place {
        Place::Simulation => Ok("a random prefix of the unsynced data survives, or any part if torn"),
        _ => (disk::KIND.support)(place),
    },
    without_namespaces: disk::KIND.without_namespaces,
    remedy: disk::KIND.remedy,
    ..Definition::USUAL
};

/// Draws a power failure with this reach.
pub fn draw(rng: &mut Rng, nodes: &[NodeId], reach: Reach) -> Fault {
    let loss = if rng.chance(1, 3) { Loss::Torn } else { Loss::Unsynced };
    FaultAction::Power { nodes: target::draw(rng, nodes, reach), loss }.into()
}

/// Which data is lost, for people.
pub fn describe(loss: Loss) -> &'static str {
    match loss {
        Loss::Unsynced => "unsynced writes are lost",
        Loss::Torn => "unsynced writes are lost, and the last one is torn",
    }
}

/// What the node's disk lost, and which processes were killed, for people.
pub(crate) fn describe_loss(lost: Lost, processes: Option<&ProcessCounts>) -> String {
    let killed = match processes {
        None => String::new(),
        Some(processes) if processes.is_empty() => "; no process was running".into(),
        Some(processes) => format!("; killed: {}", kill::describe(processes)),
    };
    let lost = match lost.bytes {
        0 => "everything was synced".into(),
        bytes => {
            let plural = if lost.files == 1 { "" } else { "s" };
            let (bytes, files) = (thousands(bytes), thousands(lost.files));
            format!("lost {bytes} unsynced bytes in {files} file{plural}")
        }
    };
    lost + &killed
}

fn injected(effect: &Effect) -> String {
    effect.detail.as_ref().map_or("still has power".into(), |detail| format!("power off, {detail}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DOWN, Trial, kill, nodes, pause};

    #[test]
    fn power_fails_once_and_the_node_is_down_until_the_fault_heals() {
        let trial = Trial::new();
        let failed =
            trial.inject(0, &FaultAction::Power { nodes: nodes(&["n1"]), loss: Loss::Unsynced }.into());
        assert!(
            failed.hit && failed.text.contains("lost 4,096 unsynced bytes in 2 files"),
            "{}",
            failed.text
        );
        assert_eq!(trial.cluster.node("n1"), DOWN);
        trial.inject(1, &pause(&["n1"]));
        trial.heal(1);
        assert_eq!(trial.cluster.node("n1"), DOWN);
        assert_eq!(trial.heal(0).text, "n1: restarted");
        let calls = trial.cluster.calls();
        assert_eq!(calls.iter().filter(|call| *call == "power off n1").count(), 1, "{calls:?}");
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_node_that_is_already_down_loses_power_too() {
        let trial = Trial::new();
        trial.inject(0, &kill(&["n1"]));
        assert!(trial.inject(1, &FaultAction::Power { nodes: nodes(&["n1"]), loss: Loss::Torn }.into()).hit);
        trial.heal(0);
        assert_eq!(trial.cluster.node("n1"), DOWN);
        trial.heal(1);
        assert!(trial.cluster.is_healthy());
    }
}
