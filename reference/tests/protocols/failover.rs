//! While its leader stays dead, a cluster answers again within ten election timeouts.

use crate::{Setup, seeds};
use elenchus_core::client::Capability;
use elenchus_core::random::Seed;
use elenchus_reference::protocols;
use elenchus_reference::session::{Call, CallResult};
use elenchus_reference::sim::{ClientId, Simulator};
use elenchus_reference::wire::{Command, Datum};
use std::ops::Range;

const MS: u64 = 1_000_000;
const DEAD_FOR_MS: u64 = 60_000;
/// The time between two writes of a client.
const INTERVAL_MS: u64 = 250;
const TIMEOUTS_MAX: u64 = 10;

fn run(simulator: &mut Simulator, ms: u64) {
    let until = simulator.now() + ms * MS;
    while simulator.advance(until) {
        simulator.read_trace(|_, _| {});
        while simulator.next_notification().is_some() {}
    }
}

/// Kills the leader (without leaders: any node) while a client of each other node writes. Returns the longest
/// time that one of them went without an acknowledged write, in milliseconds.
fn longest_outage_ms(setup: Setup) -> u64 {
    let make = Box::new(move |me| setup.replica(me));
    let mut simulator = Simulator::new(Seed(setup.seed), setup.nodes, setup.simulation.conditions, make);
    let (nodes, mut rng): (Vec<_>, _) = (simulator.peers().collect(), Seed(setup.seed).stream("kill").rng());
    nodes.iter().for_each(|node| simulator.start(*node));
    run(&mut simulator, rng.between(5_000, 10_000));
    let victim = match setup.protocol.has_leader {
        true => *simulator.leaders().first().expect("a leader was elected"),
        false => *rng.pick(&nodes),
    };

    let mut keys = 0..;
    let mut write = |simulator: &mut Simulator, client| {
        // A fresh key each time: Paxos sets a key once, and Multi-Raft spreads them over its ranges.
        let (key, value) = (keys.next().unwrap_or(0u64).to_string(), Datum::Int(1));
        let command = match setup.protocol.offers.contains(&Capability::Decide) {
            true => Command::Cas { key, from: None, to: value },
            false => Command::Put { key, value },
        };
        simulator.begin(client, Call::Write(vec![command]), simulator.now() + DEAD_FOR_MS * MS);
    };
    // Each client, with the time of its last acknowledged write.
    let mut clients: Vec<(ClientId, u64)> = Vec::new();
    for node in nodes.into_iter().filter(|node| *node != victim) {
        let client = simulator.open(node).expect("the node runs");
        write(&mut simulator, client);
        clients.push((client, simulator.now()));
    }
    // The kill often hits these first writes.
    run(&mut simulator, rng.below(10));
    simulator.kill(victim, None);

    let mut longest = 0;
    for _ in 0..DEAD_FOR_MS / INTERVAL_MS {
        run(&mut simulator, INTERVAL_MS);
        for (client, acknowledged) in &mut clients {
            longest = longest.max(simulator.now() - *acknowledged);
            let Some(result) = simulator.take_result(*client) else { continue };
            if matches!(result, CallResult::Done(_)) {
                *acknowledged = simulator.now();
            }
            write(&mut simulator, *client);
        }
    }
    assert!(simulator.is_dead(victim));
    longest / MS
}

fn assert_failover(seeds: Range<u64>) {
    for protocol in protocols::all() {
        for nodes in [protocol.nodes_min() as u16, 5] {
            let setup = Setup::new(protocol, nodes);
            let outages = seeds.clone().map(|seed| (longest_outage_ms(Setup { seed, ..setup }), seed));
            let (ms, seed) = outages.max().expect("there is a seed");
            let worst = format!("{} with {nodes} nodes: at most {ms} ms (seed {seed})", protocol.name);
            assert!(ms <= TIMEOUTS_MAX * setup.simulation.election_ms, "{worst}");
            println!("{worst}");
        }
    }
}

#[test]
fn every_protocol_answers_while_its_leader_stays_dead() {
    assert_failover(0..crate::sample::size(1, 2));
}

#[test]
#[ignore = "long: 1,400 simulated minutes"]
fn every_protocol_answers_while_its_leader_stays_dead_for_100_seeds() {
    assert_failover(seeds(100, 100));
}

#[test]
fn the_election_livelock_of_zab_exceeds_the_limit() {
    let zab = protocols::named("zab").expect("it is bundled");
    let setup = Setup { bug: Some("zab-election-livelock"), ..Setup::new(zab, 3) };
    let limit = TIMEOUTS_MAX * setup.simulation.election_ms;
    assert!((0..10).any(|seed| longest_outage_ms(Setup { seed, ..setup }) > limit));
}
