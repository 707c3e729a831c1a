//! Scripted schedules for Multi-Paxos.

use crate::Setup;
use crate::cluster::{Cluster, Message};
use elenchus_reference::multi_paxos::PROTOCOL;
use elenchus_reference::wire::Datum;

/// The two answers to `Missing`, each with a snapshot interval that leads to it.
const ANSWERS: [(&str, u64); 2] = [("Values", 1_000), ("Snapshot", 1)];

/// A node's request for missing values is answered only when that node leads a minority, and the majority has
/// filled its open slot. Returns the cluster and the write that the minority had put there.
fn stale_leader_is_helped(
    bug: Option<&'static str>,
    (answer, snapshot_every): (&str, u64),
) -> (Cluster, u64) {
    let mut setup = Setup { bug, ..Setup::new(&PROTOCOL, 5) };
    setup.simulation.snapshot_every = snapshot_every;
    let (mut cluster, first) = Cluster::running(setup);
    let [stale, follower, writer, _] = cluster.others(first);

    cluster.put(first, "x", 10);
    let loses_value = |message: &Message| message.to != stale || message.kind != "Accept";
    let missing = cluster.run_until(
        |message| loses_value(message) && message.kind != "Missing",
        |cluster| cluster.first_held("Missing"),
    );
    cluster.run(300, |_| true);

    cluster.nodes().for_each(|node| cluster.members[node].holds_timers = node != stale);
    cluster.run_until(|_| true, |cluster| cluster.leads(stale).then_some(()));
    cluster.run(20, |_| true);
    cluster.members.iter_mut().for_each(|member| member.holds_timers = false);

    let in_minority = |node| node == stale || node == follower;
    let same_side = |message: &Message| in_minority(message.from) == in_minority(message.to);
    let write = cluster.put(follower, "x", 11);
    // Long enough for an election, but not for the stale leader to step down.
    cluster.run(4_000, same_side);
    let other = cluster.put(writer, "y", 12);
    cluster.run(20, same_side);
    assert!(cluster.leads(stale) && cluster.is_done(other) && !cluster.is_done(write));

    cluster.in_flight.push(missing);
    cluster.run(300, |message| same_side(message) || ["Missing", answer].contains(&&*message.kind));
    (cluster, write)
}

#[test]
fn a_leader_ignores_values_of_a_higher_ballot() {
    for answer in ANSWERS {
        let (mut cluster, write) = stale_leader_is_helped(None, answer);
        assert!(!cluster.is_done(write), "{answer:?}");
        assert_eq!(cluster.final_values("x").len(), 1, "{answer:?}");
        assert_eq!(cluster.final_values("y"), [Some(Datum::Int(12))], "{answer:?}");
        assert_eq!(cluster.findings().violations, [], "{answer:?}");
    }
}

#[test]
fn leader_learns_values_loses_an_acknowledged_write() {
    for answer in ANSWERS {
        let (mut cluster, write) = stale_leader_is_helped(Some("leader-learns-values"), answer);
        assert!(cluster.is_done(write), "{answer:?}");
        assert!(cluster.final_values("x").contains(&Some(Datum::Int(10))), "{answer:?}");
        assert!(cluster.findings().counts.contains_key("two-values-chosen"), "{answer:?}");
    }
}

#[test]
fn disjoint_quorums_show_without_any_fault() {
    for (bug, classes) in [(None, &[][..]), (Some("disjoint-quorums"), &["quorums-disjoint"])] {
        let (cluster, _) = Cluster::running(Setup { bug, ..Setup::new(&PROTOCOL, 4) });
        assert_eq!(cluster.findings().counts.into_keys().collect::<Vec<_>>(), classes);
    }
}

#[test]
fn a_new_leader_fills_the_gaps_of_the_old_one() {
    for (bug, recovers) in [(None, true), (Some("leave-gaps"), false)] {
        let (mut cluster, dead) = Cluster::running(Setup { bug, ..Setup::new(&PROTOCOL, 3) });
        let [survivor, _] = cluster.others(dead);
        cluster.put(dead, "lost", 1);
        cluster.in_flight.clear();
        cluster.put(dead, "accepted", 2);
        cluster.run(1, |_| true);
        let alive = |message: &Message| !message.involves(dead);
        cluster.run(5_000, alive);
        let write = cluster.put(survivor, "later", 3);
        cluster.run(1_000, alive);
        assert_eq!(cluster.is_done(write), recovers, "{bug:?}");
    }
}
