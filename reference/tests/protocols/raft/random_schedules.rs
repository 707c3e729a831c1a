//! Random schedules of complete replicas: a lossy network, crashes that lose writes that were not synced,
//! jumping clocks, clients that send again. Raft's five properties must hold after every step, and the
//! clients' history must be linearizable with each write applied once; with a bug, one of these is violated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use elenchus_core::random::Seed;
use elenchus_reference::bug::{Bug, Bugs};
use elenchus_reference::protocol::Peer;
use elenchus_reference::replica::{Reads, Trace};
use elenchus_reference::wire::Datum;

use super::harness::clients::Summary;
use super::harness::{EPOCH, FaultRates, MS, World};
use crate::sample::{is_thorough, scaled, seeds, size};

const NO_FAULTS: FaultRates = FaultRates {
    lost: 0,
    duplicated: 0,
    late: 0,
    fault_interval_ms: 1_000_000,
    latency_ms: 3,
    clock_jumps: false,
    drift_ppm: 0,
    membership_changes: false,
};

const SOME_FAULTS: FaultRates =
    FaultRates { lost: 30, duplicated: 30, late: 20, fault_interval_ms: 600, clock_jumps: true, ..NO_FAULTS };

const MANY_FAULTS: FaultRates = FaultRates {
    lost: 150,
    duplicated: 150,
    late: 150,
    fault_interval_ms: 400,
    latency_ms: 60,
    clock_jumps: true,
    ..NO_FAULTS
};

const NO_LEADER: &str = "the healed cluster has no leader";

/// The number of servers and the fault rates of a seed: the same for the correct replica and for every bug.
fn settings_of(seed: u64) -> (u16, FaultRates) {
    let rates = if seed.is_multiple_of(4) { MANY_FAULTS } else { SOME_FAULTS };
    let rates = FaultRates { membership_changes: seed % 2 == 1, ..rates };
    (if seed.is_multiple_of(3) { 5 } else { 3 }, rates)
}

/// Runs a trial: a time with faults, then one without, in which the cluster must recover; then checks the
/// history.
fn run_trial(seed: u64, peers: u16, bugs: Bugs, rates: FaultRates) -> (World, Result<Summary, String>) {
    run_and_check(World::new(Seed(seed), peers, bugs, rates))
}

fn run_and_check(mut world: World) -> (World, Result<Summary, String>) {
    world.run(12_000);
    world.run_until(world.now + 6_000 * MS);
    let verdict = match final_lists(&world) {
        Some(final_lists) => world.clients.check(&final_lists),
        None => Err(NO_LEADER.to_owned()),
    };
    (world, verdict)
}

/// The final lists of the leader. All nodes that applied as many entries have the same.
fn final_lists(world: &World) -> Option<BTreeMap<u64, String>> {
    let replica = world.leader().and_then(|leader| world.replica(leader))?;
    let list = |key: u64| match replica.kv().get(&format!("k{key}")) {
        Some(Datum::Text(list)) => (key, list.clone()),
        _ => (key, String::new()),
    };
    Some((0..3).map(list).collect())
}

#[test]
fn the_correct_replica_violates_nothing_under_faults() {
    let (mut total, mut leaders, mut installed, mut states) = (Summary::default(), 0, 0, 0);
    let (mut changed, mut transferred) = (0, 0);
    for seed in seeds(5, 100) {
        let (peers, rates) = settings_of(seed);
        let (world, verdict) = run_trial(seed, peers, Bugs::NONE, rates);
        let summary = verdict.unwrap_or_else(|why| panic!("seed {seed}: {why}"));
        assert!(summary.ok > 20, "seed {seed}: {summary:?}");
        total.ok += summary.ok;
        total.not_done += summary.not_done;
        total.in_doubt += summary.in_doubt;
        leaders += world.invariants.leaders();
        installed += world.invariants.installed;
        states += world.invariants.states();
        changed += world.reconfiguration.changed;
        transferred += world.reconfiguration.transferred;
        assert_members_keep_up(&world);
    }
    println!("{changed} changes of the membership, {transferred} transfers");
    assert!(changed > scaled(100) && transferred > scaled(40));
    println!("{total:?} under {leaders} leaders, {installed} snapshots installed, {states} states compared");
    let enough_faults = leaders > scaled(200) && installed > scaled(50) && states > scaled(1_000);
    let work = total.ok > scaled(20_000) && total.in_doubt > scaled(100) && total.not_done > scaled(100);
    assert!(work && enough_faults, "there were too few faults or operations to prove anything");
}

/// Checks that no member is far behind at the end.
fn assert_members_keep_up(world: &World) {
    let leader = world.leader().and_then(|leader| world.replica(leader)).unwrap();
    let members = leader.raft().membership().1.members();
    let applied = |node: &Peer| world.replica(*node).unwrap().applied().0;
    let (min, max) = (members.iter().map(applied).min(), members.iter().map(applied).max());
    assert!(max.unwrap() - min.unwrap() < 100, "{min:?} to {max:?}");
}

#[test]
fn reads_by_lease_are_linearizable_while_clock_drift_is_limited() {
    let mut ok = 0;
    let seeds = size(2, 30);
    for seed in 0..seeds {
        // Two clocks drift apart by less than the 10 % that leases allow for.
        let rates = FaultRates {
            clock_jumps: false,
            drift_ppm: 40_000,
            membership_changes: seed % 2 == 1,
            ..SOME_FAULTS
        };
        let (_, verdict) =
            run_and_check(World::with_trace(Trace::Roles, Reads::Lease, Seed(seed), 5, Bugs::NONE, rates));
        ok += verdict.unwrap_or_else(|why| panic!("seed {seed}: {why}")).ok;
    }
    assert!(ok as u64 > 170 * seeds, "{ok}");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let some_faults = FaultRates { membership_changes: true, ..SOME_FAULTS };
    let (first, _) = run_trial(7, 5, Bugs::NONE, some_faults);
    let (second, _) = run_trial(7, 5, Bugs::NONE, some_faults);
    assert_eq!((first.steps, first.trace), (second.steps, second.trace));
}

/// The violation in a run with these bugs, if there is one: an invariant, a node that halts, or the clients'
/// history.
fn violation_of(bugs: Bugs, seed: u64) -> Option<String> {
    let (peers, rates) = settings_of(seed);
    match std::panic::catch_unwind(|| run_trial(seed, peers, bugs, rates).1) {
        Ok(verdict) => verdict.err().map(|why| format!("history: {why}")),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            Some(text.or_else(|| panic.downcast_ref::<&str>().map(|s| (*s).to_owned())).unwrap_or_default())
        }
    }
}

/// The violations by which each bug is found: in the clients' history, or the invariants that are violated
/// before.
const EXPECTED_VIOLATIONS: [(Bug, &[&str]); 29] = [
    (Bug::StaleRead, &["history"]),
    (Bug::AckBeforeCommit, &["history"]),
    (Bug::DoubleApply, &["history"]),
    (Bug::ForgetVote, &["Vote Quorum", "Election Safety"]),
    (Bug::VoteTwice, &["Vote Quorum", "Election Safety"]),
    (Bug::VoteIgnoresLog, &["Leader Completeness", "State Machine Safety", "Commit Quorum", "halts"]),
    (Bug::FollowerRead, &["history"]),
    (Bug::AckBeforeSync, &["Commit Quorum"]),
    (Bug::ForgetTerm, &["Vote Quorum", "Election Safety"]),
    (
        Bug::ForgetLogTail,
        &["Leader Completeness", "Log Matching", "Commit Quorum", "Vote Quorum", "Election Safety"],
    ),
    (Bug::CommitOldTerm, &["Own Term"]),
    (Bug::CommitMinority, &["Commit Quorum"]),
    (Bug::AppendTruncatesMatching, &["Commit Quorum", "Leader Completeness"]),
    (Bug::AppendIgnoresTerm, &["Commit Quorum", "Leader Completeness", "State Machine Safety", "halts"]),
    (Bug::AppendSkipsPrevCheck, &["Log Matching", "State Machine Safety", "Commit Quorum"]),
    (Bug::SnapshotDropsTail, &["Commit Monotonic", "Commit Quorum"]),
    (Bug::SnapshotKeepsStaleLog, &["Log Matching"]),
    (Bug::SnapshotForgetsSessions, &["State Machine Safety"]),
    (Bug::SessionExpiresEarly, &["history"]),
    (Bug::CasDecidedAtPropose, &["history"]),
    (Bug::RestartAppliesTwice, &["State Machine Safety"]),
    (Bug::RestartSkipsEntry, &["history", "State Machine Safety"]),
    (Bug::HeartbeatCommitsUnmatched, &["State Machine Safety", "halts"]),
    (Bug::StaleVoteResponse, &["Vote Quorum", "Election Safety"]),
    (Bug::MatchFromNext, &["Commit Quorum"]),
    (Bug::DoubtAsFailure, &["history"]),
    (Bug::LeaseIgnoresDrift, &["history"]),
    (Bug::MembershipTwoAtOnce, &["Succession", "Change", "Commit Quorum", "Vote Quorum"]),
    (Bug::ReadIndexBeforeOwnCommit, &["history"]),
];

/// Seeds that are known to reveal the rarer bugs. Unless the tests are thorough, the search starts there.
const REVEALING_SEEDS: [(Bug, u64); 13] = [
    (Bug::StaleRead, 5),
    (Bug::ForgetVote, 51),
    (Bug::CommitOldTerm, 5),
    (Bug::ForgetTerm, 51),
    (Bug::AppendIgnoresTerm, 3),
    (Bug::AppendSkipsPrevCheck, 3),
    (Bug::SnapshotDropsTail, 3),
    (Bug::StaleVoteResponse, 5),
    (Bug::DoubtAsFailure, 3),
    (Bug::SnapshotKeepsStaleLog, 42),
    (Bug::LeaseIgnoresDrift, 30),
    (Bug::ReadIndexBeforeOwnCommit, 3),
    (Bug::MembershipTwoAtOnce, 25),
];

fn first_seed(bug: Bug) -> u64 {
    let known = REVEALING_SEEDS.iter().find(|(known, _)| *known == bug && !is_thorough());
    known.map_or(0, |(_, seed)| *seed)
}

/// All bugs are tested with the same schedules, on all processors. (`--nocapture` shows the seeds.)
#[test]
fn every_bug_is_found_within_two_thousand_seeds_and_the_correct_replica_passes_them() {
    let next = AtomicUsize::new(0);
    let checked_seeds = Mutex::new(BTreeSet::new());
    let search = || {
        while let Some((bug, expected)) = EXPECTED_VIOLATIONS.get(next.fetch_add(1, Ordering::Relaxed)) {
            let found = (first_seed(*bug)..2_000)
                .find_map(|seed| Some((seed, violation_of(Bugs::NONE.with(*bug), seed)?)));
            let (seed, why) = found.unwrap_or_else(|| panic!("{bug} was not found"));
            println!("{bug}: seed {seed}: {}", why.lines().next().unwrap_or_default());
            assert!(expected.iter().any(|sign| why.contains(sign)), "{bug}, seed {seed}: {why}");
            let is_new = checked_seeds.lock().unwrap().insert(seed);
            if is_new {
                assert_eq!(violation_of(Bugs::NONE, seed), None, "the correct replica, seed {seed}");
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    // The scope panics if one of its threads does.
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(search))));
}

/// How often each bug is found: `cargo test --release -p elenchus-reference --test protocols --
/// --ignored how_often --nocapture`, with `ELENCHUS_SEEDS` for other seeds.
#[test]
#[ignore = "a measurement"]
fn how_often_each_bug_is_found() {
    let seeds = seeds(100, 100);
    let mut missed = Vec::new();
    for (bug, _) in EXPECTED_VIOLATIONS {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for why in seeds.clone().filter_map(|seed| violation_of(Bugs::NONE.with(bug), seed)) {
            let why = why.trim_start_matches("assertion `left == right` failed: ");
            let kind = if why.starts_with("node") { "halts" } else { why.split(':').next().unwrap_or(why) };
            *counts.entry(kind.to_owned()).or_default() += 1;
        }
        println!("{bug}: of {} seeds {counts:?}", seeds.clone().count());
        missed.extend(counts.is_empty().then_some(bug));
    }
    assert!(missed.is_empty(), "too few seeds to find {missed:?}");
}

/// A leader with a lease whose clock is set back while it is cut off from the others.
fn trial_with_clock_set_back(seed: u64, bugs: Bugs) -> Result<Summary, String> {
    let mut world = World::with_trace(Trace::Roles, Reads::Lease, Seed(seed), 3, bugs, NO_FAULTS);
    world.run_until(4_000 * MS);
    let leader = world.leader().unwrap();
    world.set_clock(leader, EPOCH - 20_000 * MS as i64);
    world.partition(&[leader].into());
    world.run_until(8_000 * MS);
    world.heal();
    world.set_clock(leader, EPOCH);
    run_and_check(world).1
}

#[test]
fn clock_jump_election_is_found_when_a_leaders_clock_is_set_back() {
    let mut assert_found = 0;
    let seeds = size(1, 10);
    for seed in 0..seeds {
        trial_with_clock_set_back(seed, Bugs::NONE).unwrap();
        if let Err(why) = trial_with_clock_set_back(seed, Bugs::NONE.with(Bug::ClockJumpElection)) {
            assert!(why.contains("does not see"), "{why}");
            assert_found += 1;
        }
    }
    assert!(2 * assert_found >= seeds, "{assert_found} of {seeds}");
}

#[test]
fn a_new_leader_is_elected_within_three_seconds_after_a_crash() {
    let mut slowest = 0;
    for seed in 0..size(4, 40) {
        let mut world = World::new(Seed(seed), 5, Bugs::NONE, NO_FAULTS);
        world.run_until(5_000 * MS);
        let dead = world.leader().expect("five seconds are enough for the first leader");
        let term = world.replica(dead).unwrap().raft().term();
        world.crash(dead, seed % 2 == 0);
        let died = world.now;
        let newer = |world: &World| {
            world.leader().is_some_and(|leader| world.replica(leader).unwrap().raft().term() > term)
        };
        while !newer(&world) {
            assert!(world.now < died + 10_000 * MS, "seed {seed}: no leader");
            world.run_until(world.now + 10 * MS);
        }
        slowest = slowest.max((world.now - died) / MS);
    }
    println!("slowest: {slowest} ms");
    assert!(slowest <= 3_000, "{slowest} ms");
}

#[test]
fn a_leader_stays_in_office_without_faults() {
    for seed in 0..size(1, 5) {
        let mut world = World::new(Seed(seed), 5, Bugs::NONE, NO_FAULTS);
        world.run_until(size(12_000, 30_000) * MS);
        assert_eq!(world.invariants.leaders(), 1);
    }
}

#[test]
fn the_cluster_recovers_after_clocks_were_an_hour_ahead() {
    for seed in 0..size(1, 10) {
        let mut world = World::new(Seed(seed), 3, Bugs::NONE, NO_FAULTS);
        world.run_until(4_000 * MS);
        let hour = 3_600_000 * MS as i64 + 1_000_000 * MS as i64;
        world.peers().for_each(|node| world.set_clock(node, hour));
        world.run_until(9_000 * MS);
        world.heal();
        world.run_until(14_000 * MS);
        let before = world.invariants.committed();
        world.run_until(16_000 * MS);
        assert!(world.invariants.committed() > before + 20, "seed {seed}");
        assert!(world.peers().all(|node| world.replica(node).unwrap().raft().leader().is_some()));
    }
}
