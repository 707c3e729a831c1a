//! Scripted schedules for Zab.

use crate::Setup;
use crate::cluster::{Cluster, Message};
use elenchus_reference::wire::Datum;
use elenchus_reference::zab::PROTOCOL;

/// A leader sleeps while its followers begin a new epoch, and then finds one of them before it is
/// synchronized. Returns the cluster and the write that the old leader is given.
fn old_leader_returns(bug: Option<&'static str>) -> (Cluster, u64) {
    let (mut cluster, old) = Cluster::running(Setup { bug, ..Setup::new(&PROTOCOL, 3) });
    cluster.put(old, "x", 10);
    cluster.run(20, |_| true);

    cluster.members[old].holds_timers = true;
    let discovery = |message: &Message| !message.involves(old) && message.kind != "NewLeader";
    let history = |cluster: &Cluster| cluster.first_held("NewLeader");
    let Message { from: new, to: follower, .. } = cluster.run_until(discovery, history);
    assert!(cluster.status(follower).term > cluster.status(old).term);

    // The follower's `FollowerInfo` would tell the old leader of the new epoch.
    let old_side = |message: &Message| !message.involves(new) && message.kind != "FollowerInfo";
    cluster.restart(follower);
    cluster.members[old].holds_timers = false;
    cluster.run(20, old_side);
    assert!(cluster.leads(old));
    let write = cluster.put(old, "x", 11);
    cluster.run(20, old_side);
    (cluster, write)
}

#[test]
fn a_follower_that_accepted_a_new_epoch_acknowledges_nothing_of_the_old_one() {
    let (mut cluster, write) = old_leader_returns(None);
    assert!(!cluster.is_done(write));
    assert_eq!(cluster.final_values("x").len(), 1);
    assert_eq!(cluster.findings().violations, []);
}

#[test]
fn zab_ignores_promise_loses_an_acknowledged_write() {
    let (mut cluster, write) = old_leader_returns(Some("zab-ignores-promise"));
    assert!(cluster.is_done(write));
    assert!(cluster.final_values("x").contains(&Some(Datum::Int(10))));
    let counts = cluster.findings().counts;
    assert!(counts.contains_key("broke-promise") && counts.contains_key("orders-differ"), "{counts:?}");
}

/// The leader dies, and one survivor notices it well before the other, which ignores its first votes.
/// Returns whether they elect a leader within `ms`.
fn survivors_elect_a_leader(bug: Option<&'static str>, early: usize, ms: u64) -> bool {
    let (mut cluster, dead) = Cluster::running(Setup { bug, ..Setup::new(&PROTOCOL, 3) });
    let survivors: [usize; 2] = cluster.others(dead);
    let (early, late) = (survivors[early], survivors[1 - early]);
    let alive = |message: &Message| !message.involves(dead);
    cluster.members[late].holds_timers = true;
    cluster.run_until(alive, |cluster| (cluster.status(early).role == "candidate").then_some(()));
    cluster.run(2_050, alive);
    cluster.members[late].holds_timers = false;
    cluster.run(ms, alive);
    survivors.iter().any(|node| cluster.leads(*node))
}

#[test]
fn survivors_that_time_out_one_after_the_other_elect_a_leader() {
    for early in 0..2 {
        assert!(survivors_elect_a_leader(None, early, 500));
        assert!(!survivors_elect_a_leader(Some("zab-election-livelock"), early, 15_000));
    }
}

/// After a crash the leader would choose the same epoch again, perhaps for another history.
#[test]
fn a_leader_announces_its_epoch_only_once_it_is_durable() {
    let mut cluster = Cluster::new(Setup::new(&PROTOCOL, 3));
    cluster.members.iter_mut().for_each(|member| member.holds_syncs = true);
    // The followers repeat `FollowerInfo` with every heartbeat.
    cluster.run(500, |_| true);
    let chosen = cluster.nodes().filter(|node| cluster.status(*node).term > 0).count();
    assert_eq!(chosen, 1, "only the leader knows the epoch");
    cluster.members.iter_mut().for_each(|member| member.holds_syncs = false);
    cluster.run(50, |_| true);
    assert!(cluster.nodes().any(|node| cluster.leads(node)));
}

#[test]
fn skip_discovery_shows_in_the_quorums_without_any_fault() {
    for (bug, classes) in [(None, &[][..]), (Some("skip-discovery"), &["quorums-disjoint"])] {
        let (cluster, _) = Cluster::running(Setup { bug, ..Setup::new(&PROTOCOL, 5) });
        assert_eq!(cluster.findings().counts.into_keys().collect::<Vec<_>>(), classes);
    }
}
