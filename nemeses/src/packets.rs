//! Packet faults: what other nodes send to a node is delayed, lost, duplicated, reordered, corrupted or slow.
//!
//! Whether such a fault had an effect is known only when it heals: every affected packet is counted.

use crate::kind::{Definition, Injection, Place, check_percent};
use crate::node_state::Condition;
use crate::options::FaultSettings;
use crate::target::{self, Reach};
use crate::{Colours, wording};
use elenchus_core::fault::{Fault, FaultAction, PacketFault};
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;

pub(crate) const KIND: Definition = Definition {
    name: "packets",
    description: "delay, drop, duplicate, reorder, corrupt or throttle packets sent to nodes",
    colours: Some(Colours { light: 0xdcec8d, dark: 0x638806 }),
    describe: |fault| fault.mode().map(describe),
    keys: &["targets", "roles", "max-delay", "max-duration"],
    check: |fault| fault.mode().map_or(Ok(()), check),
    draw: |drawer, nodes, reach| draw(&mut drawer.rng, nodes, reach),
    bound: |drawer, fault, _| {
        fault.mode_mut().into_iter().for_each(|mode| bound(&mut drawer.rng, mode, drawer.settings));
    },
    disables_nodes: |_| false,
    injection: Injection::Condition(Condition {
        set: |cluster, node, fault| cluster.disturb(node, fault.and_then(Fault::mode)),
        may_end_node: false,
    }),
    is_per_node: true,
    injected: |fault, effects| format!("to {}", wording::counted_later(effects, fault, "packet")),
    healed: |effect| wording::affected(effect, "packet"),
    support: |place| match place {
        Place::Simulation => Ok("messages are delayed, lost, duplicated or slowed down"),
        Place::Maelstrom => Ok("messages are dropped, duplicated or delayed"),
        Place::Bundled => {
            Ok("NFQUEUE if available, otherwise `netem` and `tbf`; link proxies only delay and throttle")
        }
        Place::Local { .. } => {
            Ok("NFQUEUE in each node's network namespace if available, otherwise `netem` and `tbf`")
        }
        Place::Hosts | Place::Units => Ok("NFQUEUE on each host if available, otherwise `netem` and `tbf`"),
        Place::Compose | Place::Kubernetes => {
            Ok("NFQUEUE in a sidecar if available, otherwise `netem` and `tbf`")
        }
        _ => Err(place.refusal()),
    },
    remedy: "root, and a kernel with NFQUEUE (nfnetlink_queue, xt_NFQUEUE or nft's queue), or with netem, \
             tbf, ifb, cls_bpf and act_mirred",
    ..Definition::USUAL
};

fn check(fault: PacketFault) -> Result<(), String> {
    match fault {
        PacketFault::Loss { percent }
        | PacketFault::Duplicate { percent }
        | PacketFault::Reorder { percent, .. }
        | PacketFault::Corrupt { percent } => check_percent(percent),
        PacketFault::Rate { kbit: 0 } => {
            Err("the rate must be above 0; to block all traffic, use a partition".into())
        }
        _ => Ok(()),
    }
}

/// Draws a packet fault with this reach. Under each of them some packets still arrive.
pub fn draw(rng: &mut Rng, nodes: &[NodeId], reach: Reach) -> Fault {
    let percent = |rng: &mut Rng, low, high| rng.between(low, high) as u8;
    let trouble = match rng.below(6) {
        0 => delay(rng),
        1 => PacketFault::Loss { percent: percent(rng, 5, 40) },
        2 => PacketFault::Duplicate { percent: percent(rng, 10, 80) },
        3 => PacketFault::Reorder { percent: percent(rng, 10, 50), ms: rng.between(5, 100) },
        4 => PacketFault::Corrupt { percent: percent(rng, 5, 30) },
        _ => rate(rng),
    };
    FaultAction::Packets { nodes: target::draw(rng, nodes, reach), trouble }.into()
}

/// Draws a fault that is possible on byte streams, which lose, duplicate and reorder nothing.
pub fn draw_for_streams(rng: &mut Rng) -> PacketFault {
    if rng.chance(1, 2) { delay(rng) } else { rate(rng) }
}

/// Draws the delay again, up to the largest that `settings` allow, if they have one.
pub(crate) fn bound(rng: &mut Rng, fault: &mut PacketFault, settings: &FaultSettings) {
    let Some(most) = settings.max_delay_ms() else { return };
    let ms = rng.between(most.div_ceil(20), most);
    let delay = PacketFault::Delay { ms, jitter_ms: rng.between(0, (ms / 2).min(most - ms)) };
    *fault = match *fault {
        PacketFault::Delay { .. } => delay,
        PacketFault::Rate { .. } if most < RATE_WAIT_MS => delay,
        PacketFault::Reorder { percent, ms } => PacketFault::Reorder { percent, ms: ms.min(most) },
        other => other,
    };
}

/// How long a packet may wait for a link of limited bandwidth.
const RATE_WAIT_MS: u64 = 1_000;

fn delay(rng: &mut Rng) -> PacketFault {
    let ms = rng.between(20, 400);
    PacketFault::Delay { ms, jitter_ms: rng.between(0, ms / 2) }
}

fn rate(rng: &mut Rng) -> PacketFault {
    PacketFault::Rate { kbit: rng.between(64, 2_048) }
}

/// What happens to the packets, for people.
pub fn describe(fault: PacketFault) -> String {
    match fault {
        PacketFault::Delay { ms, jitter_ms: 0 } => format!("{ms} ms late"),
        PacketFault::Delay { ms, jitter_ms } => format!("{ms} ± {jitter_ms} ms late"),
        PacketFault::Loss { percent } => format!("{percent} % lost"),
        PacketFault::Duplicate { percent } => format!("{percent} % duplicated"),
        PacketFault::Reorder { percent, ms } => format!("{percent} % reordered, {ms} ms late"),
        PacketFault::Corrupt { percent } => format!("{percent} % corrupted"),
        PacketFault::Rate { kbit } => format!("limited to {kbit} kbit/s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Trial, packet_fault};

    #[test]
    fn of_two_packet_faults_the_newer_is_in_force_and_each_counts_its_own_packets() {
        let trial = Trial::new();
        trial.inject(0, &packet_fault(&["n1"], PacketFault::Loss { percent: 20 }));
        trial.inject(1, &packet_fault(&["n1"], PacketFault::Delay { ms: 9, jitter_ms: 0 }));
        trial.cluster.affected.set(3);
        assert_eq!(trial.heal(1).text, "n1: 3 packets were affected");
        assert!(!trial.cluster.is_healthy(), "the older fault is in force again");
        assert_eq!(trial.heal(0).text, "n1: 10 packets were affected");
        assert!(trial.cluster.is_healthy());
    }
}
