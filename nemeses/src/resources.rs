//! Scarce resources: a node has less processor time or memory. Healing removes the limit, and starts a node
//! that the kernel killed because it ran out of memory.

use crate::Colours;
use crate::kind::{Definition, Injection, Place, check_percent};
use crate::node_state::Condition;
use crate::target::{self, Reach};
use crate::wording::{self, thousands};
use elenchus_core::fault::{Fault, FaultAction, Limit};
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;

pub(crate) const KIND: Definition = Definition {
    name: "resources",
    description: "limit CPU time or memory",
    colours: Some(Colours { light: 0x74f5ce, dark: 0x0b5f37 }),
    describe: |fault| fault.mode().map(describe),
    check: |fault| match fault.mode() {
        Some(Limit::Cpu { percent }) => check_percent(percent),
        Some(Limit::Memory { mib: 0 }) => Err("the memory limit must be at least 1MiB".into()),
        _ => Ok(()),
    },
    draw: |drawer, nodes, reach| draw(&mut drawer.rng, nodes, reach),
    injection: Injection::Condition(Condition {
        set: |cluster, node, fault| cluster.restrict(node, fault.and_then(Fault::mode)),
        may_end_node: true,
    }),
    injected: |fault, effects| {
        let (nodes, limit) = (wording::nodes(effects), wording::mode(fault));
        format!("{nodes}: limited to {limit}; limit hits are counted when the fault heals")
    },
    healed: |effect| match effect.count {
        0 => "the limit was never reached".into(),
        1 => "the limit was reached once".into(),
        count => format!("the limit was reached {} times", thousands(count)),
    },
    support: |place| match place {
        Place::Simulation => Err("CPU time and memory are not simulated"),
        Place::Local { is_root: false } => Ok("a cgroup for the node's processes, if yours is delegated"),
        Place::Bundled | Place::Local { .. } | Place::Hosts => Ok("a cgroup for the node's processes"),
        Place::Units => Err("the nodes are systemd units, whose cgroups are managed by systemd"),
        Place::Compose => Ok("the engine limits the container's cgroup"),
        Place::Kubernetes => Err("Elenchus does not change the limits of a pod"),
        _ => Err(place.refusal()),
    },
    remedy: "root, or a delegated cgroup with the cpu and memory controllers",
    ..Definition::USUAL
};

/// Draws a limit with this reach. Memory is not drawn: how little is too little differs from program to
/// program.
pub fn draw(rng: &mut Rng, nodes: &[NodeId], reach: Reach) -> Fault {
    let limit = Limit::Cpu { percent: rng.between(2, 15) as u8 };
    FaultAction::Resources { nodes: target::draw(rng, nodes, reach), limit }.into()
}

/// How much a node may use, for people.
pub fn describe(limit: Limit) -> String {
    match limit {
        Limit::Cpu { percent } => format!("{percent} % of a CPU"),
        Limit::Memory { mib } => format!("{mib} MiB of memory"),
    }
}
