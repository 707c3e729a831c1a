//! Every core keeps its invariants when messages arrive arbitrarily late and more than once, disks stall, and
//! nodes lose power. The simulator delays messages by seconds at most.

use crate::cluster::Cluster;
use crate::{Setup, seeds};
use elenchus_core::client::Capability;
use elenchus_core::random::Seed;
use elenchus_reference::protocols;
use elenchus_reference::wire::{Command, Datum};

/// Runs a random schedule.
fn disturbed(setup: Setup) -> Cluster {
    let (mut cluster, mut rng) = (Cluster::new(setup), Seed(setup.seed).stream("schedule").rng());
    let (nodes, lost_percent) = (u64::from(setup.nodes), *rng.pick(&[2, 10, 25]));
    let mut is_cut_off = vec![false; nodes as usize];
    for round in 0..1_500 {
        let node = rng.below(nodes) as usize;
        match rng.below(100) {
            0 => cluster.restart(node),
            1..=3 => is_cut_off[node] = rng.chance(1, 3),
            4..=7 => cluster.members[node].holds_syncs = rng.chance(1, 4),
            8..=10 => cluster.members[node].holds_timers = rng.chance(1, 4),
            11..=50 if cluster.members[node].session.is_none() => cluster.register(node),
            11..=50 if setup.protocol.offers.contains(&Capability::Decide) => {
                let key = (round / 20).to_string();
                cluster.write(node, Command::Cas { key, from: None, to: Datum::Int(round) });
            }
            11..=50 => drop(cluster.put(node, &rng.below(8).to_string(), round)),
            _ => {}
        }
        // Old messages cross every partition, and stay held so that they can arrive again.
        if !cluster.held.is_empty() {
            for _ in 0..rng.below(4) {
                cluster.in_flight.push(rng.pick(&cluster.held).clone());
            }
        }
        let is_open = rng.chance(1, 20);
        cluster.run(8, |message| {
            (is_open || is_cut_off[message.from] == is_cut_off[message.to]) && !rng.chance(lost_percent, 100)
        });
    }
    cluster
}

#[test]
fn no_core_breaks_an_invariant() {
    for protocol in protocols::all() {
        let mut done = 0;
        for seed in seeds(1, 4) {
            let nodes = if seed % 2 == 0 { protocol.nodes_min() as u16 } else { 5 };
            let mut setup = Setup { seed, ..Setup::new(protocol, nodes) };
            (setup.simulation.heartbeat_ms, setup.simulation.election_ms) = (20, 100);
            setup.simulation.snapshot_every = [3, 20, 200][seed as usize % 3];
            let cluster = disturbed(setup);
            done += cluster.answers.keys().filter(|request| cluster.is_done(**request)).count();
            assert_eq!(cluster.findings().violations, [], "{}, seed {seed}", protocol.name);
        }
        assert!(done > 0, "{} acknowledged no write", protocol.name);
    }
}
