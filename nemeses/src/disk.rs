//! Disk faults: slow to sync, full, or failing. Healing ends the fault, and starts a node that ended because
//! of it.

use crate::kind::{Definition, Injection, Place};
use crate::node_state::Condition;
use crate::target::{self, Reach};
use crate::{Colours, wording};
use elenchus_core::fault::{DiskFault, Fault, FaultAction};
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;

pub(crate) const KIND: Definition = Definition {
    name: "disk",
    description: "make disks sync slowly, fill up, or fail",
    colours: Some(Colours { light: 0xf8bc99, dark: 0x98410f }),
    describe: |fault| fault.mode().map(describe),
    draw: |drawer, nodes, reach| draw(&mut drawer.rng, nodes, reach),
    disables_nodes: |fault| !matches!(fault.mode(), Some(DiskFault::SlowSync { .. })),
    ends_processes: true,
    promise: Some("a full or failing disk loses no data"),
    injection: Injection::Condition(Condition {
        set: |cluster, node, fault| cluster.ail(node, fault.and_then(Fault::mode)),
        may_end_node: true,
    }),
    injected: |fault, effects| wording::counted_later(effects, fault, "call"),
    healed: |effect| wording::affected(effect, "call"),
    support: |place| match place {
        Place::Simulation => Ok("the node's syncs are slow, or its writes and syncs fail and it exits"),
        Place::Bundled | Place::Local { .. } => {
            Ok("a FUSE file system over the node's data directory; needs `/dev/fuse`")
        }
        Place::Hosts => {
            Ok("a FUSE file system over the node's data directory; needs `/dev/fuse` on the host")
        }
        Place::Units => Err("the nodes are systemd units, whose data directories are unknown"),
        Place::Compose => {
            Ok("a FUSE file system over the node's data volume, served by a sidecar; needs `/dev/fuse`")
        }
        Place::Kubernetes => Err("Kubernetes manages the files and volumes of pods"),
        _ => Err(place.refusal()),
    },
    without_namespaces: Err(
        "it needs namespaces to clean up its mounts after the trial; remove `--isolation proxy`",
    ),
    remedy: "root, and a kernel with FUSE (`modprobe fuse`; in a container: --cap-add SYS_ADMIN --device /dev/fuse)",
    ..Definition::USUAL
};

/// Draws a disk fault with this reach.
pub fn draw(rng: &mut Rng, nodes: &[NodeId], reach: Reach) -> Fault {
    let ailment = match rng.below(3) {
        0 => DiskFault::SlowSync { ms: rng.between(20, 500) },
        1 => DiskFault::Full,
        _ => DiskFault::Failing,
    };
    FaultAction::Disk { nodes: target::draw(rng, nodes, reach), ailment }.into()
}

/// Which fault the disk has, for people.
pub fn describe(fault: DiskFault) -> String {
    match fault {
        DiskFault::SlowSync { ms } => format!("each sync takes {ms} ms longer"),
        DiskFault::Full => "full (ENOSPC)".into(),
        DiskFault::Failing => "failing (EIO)".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DOWN, Trial, nodes};
    use elenchus_core::fault::ClockFault;

    #[test]
    fn a_node_that_ended_because_of_its_disk_is_started_when_the_fault_heals() {
        let trial = Trial::new();
        let clock = ClockFault::Bump { delta_ms: 8_000 };
        trial.inject(1, &FaultAction::Clock { nodes: nodes(&["n1"]), skew: clock }.into());
        trial.inject(0, &FaultAction::Disk { nodes: nodes(&["n1"]), ailment: DiskFault::Failing }.into());
        trial.cluster.states.borrow_mut().insert(NodeId::new("n1"), DOWN);
        trial.heal(0);
        let now = trial.cluster.node("n1");
        assert!(now.running && now.offset_ns == 8_000_000_000, "its clock fault is in force again: {now:?}");
        trial.heal(1);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_node_that_ended_is_also_started_if_a_pause_outlasts_the_fault() {
        let trial = Trial::new();
        trial.inject(0, &FaultAction::Disk { nodes: nodes(&["n1"]), ailment: DiskFault::Failing }.into());
        trial.inject(1, &crate::testing::pause(&["n1"]));
        trial.cluster.states.borrow_mut().insert(NodeId::new("n1"), DOWN);
        trial.heal(0);
        trial.heal(1);
        assert!(trial.cluster.is_healthy());
    }
}
