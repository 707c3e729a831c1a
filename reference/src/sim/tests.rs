use super::*;
use crate::bug::Bugs;
use crate::replica::{Config, RaftReplica};
use crate::wire::{Command, Datum};
use elenchus_core::fault::{ClockFault, DiskFault, FaultId, Loss};
use std::collections::BTreeSet;

const SECOND: u64 = 1_000_000_000;

fn simulator(seed: u64, nodes: u16, conditions: NetworkConditions) -> Simulator {
    let make = move |me| -> Box<dyn Replica> {
        let config = Config {
            snapshot_every: 50,
            trailing: 10,
            bugs: Bugs::NONE,
            ..Config::new(me, nodes, Seed(seed))
        };
        Box::new(RaftReplica::new(config))
    };
    let mut simulator = Simulator::new(Seed(seed), nodes, conditions, Box::new(make));
    simulator.peers().for_each(|node| simulator.start(node));
    simulator
}

fn run_for(simulator: &mut Simulator, ns: u64) {
    let until = simulator.now() + ns;
    while simulator.advance(until) {}
}

fn leaders(simulator: &Simulator) -> Vec<Peer> {
    let leads = |node: &Peer| simulator.status(*node).is_some_and(|status| status.role == "leader");
    simulator.peers().filter(leads).collect()
}

#[track_caller]
fn leader(simulator: &mut Simulator) -> Peer {
    for _ in 0..100 {
        if let [leader] = leaders(simulator)[..] {
            return leader;
        }
        run_for(simulator, SECOND / 10);
    }
    panic!("no leader after {} s", simulator.now() / SECOND);
}

fn put(key: &str, value: i64) -> Call {
    Call::Write(vec![Command::Put { key: key.into(), value: Datum::Int(value) }])
}

fn get(key: &str) -> Call {
    Call::Read(vec![Command::Get { key: key.into() }])
}

fn call(simulator: &mut Simulator, client: ClientId, call: Call) -> CallResult {
    let deadline = simulator.now() + 5 * SECOND;
    simulator.begin(client, call, deadline);
    loop {
        if let Some(result) = simulator.take_result(client) {
            return result;
        }
        assert!(simulator.advance(deadline + 1), "an operation ends by its deadline");
    }
}

#[test]
fn a_client_of_any_node_can_write_and_read() {
    let mut simulator = simulator(1, 3, NetworkConditions::default());
    leader(&mut simulator);
    for node in simulator.peers() {
        let client = simulator.open(node).unwrap();
        let value = i64::from(node.0);
        assert!(matches!(call(&mut simulator, client, put("x", value)), CallResult::Done(_)));
        assert_eq!(call(&mut simulator, client, get("x")), CallResult::Done(vec![Some(Datum::Int(value))]));
    }
}

#[test]
fn a_killed_node_refuses_connections_and_clients_connect_again_after_its_restart() {
    let mut simulator = simulator(2, 3, NetworkConditions::default());
    let leader = leader(&mut simulator);
    let other = simulator.peers().find(|node| *node != leader).unwrap();
    let client = simulator.open(other).unwrap();
    simulator.kill(other, None);
    run_for(&mut simulator, SECOND);
    assert!(simulator.is_dead(other));
    assert!(simulator.open(other).is_err());
    assert!(matches!(call(&mut simulator, client, put("x", 1)), CallResult::NotDone(_)));
    simulator.start(other);
    run_for(&mut simulator, SECOND);
    assert!(matches!(call(&mut simulator, client, put("x", 1)), CallResult::Done(_)), "it connects again");
}

#[test]
fn a_paused_leader_is_replaced_and_becomes_a_follower_when_resumed() {
    let mut simulator = simulator(3, 5, NetworkConditions::default());
    let first = leader(&mut simulator);
    simulator.pause(first);
    run_for(&mut simulator, 5 * SECOND);
    assert_ne!(leader(&mut simulator), first);
    assert_eq!(simulator.status(first), None, "it does not answer");
    simulator.resume(first);
    run_for(&mut simulator, SECOND);
    assert!(simulator.status(first).is_some_and(|status| status.role == "follower"));
}

#[test]
fn only_a_running_node_can_be_paused() {
    let mut simulator = simulator(3, 3, NetworkConditions::default());
    let first = leader(&mut simulator);
    simulator.kill(first, None);
    run_for(&mut simulator, 2 * SECOND);
    assert!(simulator.is_dead(first) && !simulator.pause(first));
    simulator.start(first);
    assert!(simulator.pause(first));
}

#[test]
fn nodes_that_are_killed_together_may_be_killed_one_after_the_other_once_elected() {
    let terms_led = |seed: u64| {
        let mut simulator = simulator(seed, 5, NetworkConditions::default());
        leader(&mut simulator);
        simulator.peers().for_each(|node| simulator.kill(node, None));
        let mut terms = BTreeSet::new();
        while simulator.next_notification().is_some() {}
        while !simulator.peers().all(|node| simulator.is_dead(node)) {
            run_for(&mut simulator, SECOND / 100);
            while let Some(notification) = simulator.next_notification() {
                if let Notification::LeaderElected { term, .. } = notification {
                    terms.insert(term);
                }
            }
        }
        terms.len()
    };
    let terms_led: Vec<usize> = (0..60).map(terms_led).collect();
    assert!(
        terms_led.iter().any(|terms| *terms > 0),
        "some nodes are killed after their election: {terms_led:?}"
    );
    assert!(terms_led.contains(&0), "most are killed at once: {terms_led:?}");
}

#[test]
fn starting_a_node_cancels_a_planned_kill() {
    for seed in 0..20 {
        let mut simulator = simulator(seed, 3, NetworkConditions::default());
        leader(&mut simulator);
        simulator.peers().for_each(|node| simulator.kill(node, None));
        simulator.peers().for_each(|node| simulator.start(node));
        run_for(&mut simulator, 5 * SECOND);
        assert!(simulator.peers().all(|node| simulator.status(node).is_some()), "seed {seed}");
    }
}

#[test]
fn a_partitioned_leader_is_replaced_and_the_blocked_messages_are_counted() {
    let mut simulator = simulator(4, 3, NetworkConditions::default());
    let first = leader(&mut simulator);
    let others: Vec<Peer> = simulator.peers().filter(|node| *node != first).collect();
    simulator.cut(FaultId(1), others.iter().flat_map(|&other| [(first, other), (other, first)]));
    run_for(&mut simulator, 5 * SECOND);
    assert!(leaders(&simulator).iter().any(|leader| *leader != first));
    assert!(simulator.heal(FaultId(1)) > 10);
}

#[test]
fn acknowledged_writes_survive_a_power_failure_of_all_nodes() {
    for (seed, loss) in [(5, Loss::Unsynced), (6, Loss::Torn), (7, Loss::Torn)] {
        let mut simulator = simulator(seed, 3, NetworkConditions::default());
        let node = leader(&mut simulator);
        let client = simulator.open(node).unwrap();
        for value in 0..40 {
            assert!(matches!(call(&mut simulator, client, put("x", value)), CallResult::Done(_)));
        }
        for node in simulator.peers() {
            simulator.kill(node, Some(loss));
        }
        run_for(&mut simulator, SECOND);
        simulator.peers().for_each(|node| simulator.start(node));
        let node = leader(&mut simulator);
        let client = simulator.open(node).unwrap();
        assert_eq!(call(&mut simulator, client, get("x")), CallResult::Done(vec![Some(Datum::Int(39))]));
    }
}

#[test]
fn a_node_whose_disk_is_full_ends_with_the_reason() {
    let mut simulator = simulator(8, 3, NetworkConditions::default());
    let node = leader(&mut simulator);
    let client = simulator.open(node).unwrap();
    simulator.set_disk_fault(node, Some(DiskFault::Full));
    call(&mut simulator, client, put("x", 1));
    let exits: Vec<Notification> = std::iter::from_fn(|| simulator.next_notification())
        .filter(|notification| matches!(notification, Notification::Exited { .. }))
        .collect();
    assert!(
        matches!(&exits[..], [Notification::Exited { why, .. }] if why.contains("no space left")),
        "{exits:?}"
    );
    assert!(simulator.set_disk_fault(node, None) > 0);
}

#[test]
fn clock_faults_change_a_nodes_clock_and_end() {
    let mut simulator = simulator(9, 3, NetworkConditions::default());
    let node = leader(&mut simulator);
    assert_eq!(
        simulator.set_clock_fault(node, Some(ClockFault::Bump { delta_ms: 8_000 })),
        8 * SECOND as i64
    );
    simulator.set_clock_fault(node, Some(ClockFault::Drift { rate_ppm: 100_000 }));
    run_for(&mut simulator, 10 * SECOND);
    assert_eq!(simulator.clock_offset(node), SECOND as i64);
    assert_eq!(simulator.set_clock_fault(node, None), 0);
    run_for(&mut simulator, 5 * SECOND);
    leader(&mut simulator);
}

#[test]
fn an_idle_cluster_only_sends_heartbeats() {
    let mut simulator = simulator(10, 5, NetworkConditions::default().reliable());
    leader(&mut simulator);
    let before = simulator.steps();
    run_for(&mut simulator, 100 * SECOND);
    let steps = simulator.steps() - before;
    assert!(steps < 100 * 110, "ten heartbeats a second, to four, and back: {steps}");
}

#[test]
fn a_seed_gives_the_same_run_and_another_seed_a_different_one() {
    let run = |seed| {
        let mut simulator = simulator(seed, 3, NetworkConditions::default());
        let first = leader(&mut simulator);
        let client = simulator.open(first).unwrap();
        call(&mut simulator, client, put("x", 1));
        simulator.kill(first, Some(Loss::Torn));
        run_for(&mut simulator, 5 * SECOND);
        simulator.start(first);
        run_for(&mut simulator, 5 * SECOND);
        let steps = simulator.steps();
        let mut lines = Vec::new();
        simulator.read_trace(|node, line| lines.push(format!("{node:?} {line}")));
        (steps, lines)
    };
    assert_eq!(run(11), run(11));
    assert_ne!(run(11), run(12));
}
