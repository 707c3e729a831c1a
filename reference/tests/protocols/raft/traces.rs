//! Checks traces of replicas with the consensus checkers: they report nothing for the correct replica,
//! however the traces are truncated and interleaved, and they find bugs.

use elenchus_checkers::consensus::{Consensus, Findings};
use elenchus_core::random::{Rng, Seed};
use elenchus_core::trace::{Line, json};
use elenchus_reference::bug::{Bug, Bugs};
use elenchus_reference::protocol::Peer;
use elenchus_reference::replica::{Reads, Trace};

use super::harness::{FaultRates, MS, World};

const SOME_FAULTS: FaultRates = FaultRates {
    lost: 30,
    duplicated: 30,
    late: 20,
    fault_interval_ms: 400,
    latency_ms: 3,
    clock_jumps: true,
    drift_ppm: 0,
    membership_changes: false,
};
const MANY_FAULTS: FaultRates =
    FaultRates { lost: 150, duplicated: 150, late: 150, fault_interval_ms: 250, ..SOME_FAULTS };

/// The traces of a run with faults, one for each node.
fn files(seed: u64, bugs: Bugs) -> Vec<Vec<Line>> {
    let peers = [3, 5, 4][(seed % 3) as usize];
    let rates = if seed.is_multiple_of(4) { MANY_FAULTS } else { SOME_FAULTS };
    let rates = FaultRates { membership_changes: seed % 2 == 1, ..rates };
    let mut world = World::with_trace(Trace::All, Reads::ReadIndex, Seed(seed), peers, bugs, rates);
    world.ignore_violations = bugs != Bugs::NONE;
    world.run(10_000);
    if !world.ignore_violations {
        world.run_until(world.now + 3_000 * MS);
    }
    let mut files = vec![Vec::new(); usize::from(peers)];
    for (_, line) in world.trace {
        let place = node_number(&line);
        files[place].push(line);
    }
    files
}

fn node_number(line: &Line) -> usize {
    let number: usize = line.node.to_string().parse().expect("nodes have numbers");
    usize::from(Peer(number as u16 - 1).0)
}

/// Checks traces that are interleaved at random; the order within each file is kept.
fn check<'l>(files: &[&'l [Line]], rng: &mut Rng) -> Findings {
    let mut check = Consensus::new();
    let mut rest: Vec<&'l [Line]> = files.to_vec();
    while rest.iter().any(|file| !file.is_empty()) {
        let at = rng.below(rest.len() as u64) as usize;
        let some = rng.between(1, 200).min(rest[at].len() as u64) as usize;
        let (now, schedule) = rest[at].split_at(some);
        now.iter().for_each(|line| check.observe(line));
        rest[at] = schedule;
    }
    check.finish()
}

#[track_caller]
fn assert_silent(findings: &Findings, what: &str) {
    let sentences: Vec<&str> = findings.violations.iter().map(|v| v.sentence.as_str()).collect();
    assert!(sentences.is_empty(), "{what}: {sentences:#?}");
}

#[test]
fn correct_traces_have_no_violations_however_they_are_truncated_and_interleaved() {
    let mut total = [0; 12];
    for seed in crate::seeds(4, 16) {
        let files = files(seed, Bugs::NONE);
        let mut rng = Seed(seed).stream("cuts").rng();
        let whole: Vec<&[Line]> = files.iter().map(Vec::as_slice).collect();
        let findings = check(&whole, &mut rng);
        assert_silent(&findings, &format!("seed {seed}"));
        for (sum, (_, figure)) in total.iter_mut().zip(findings.examined.figures()) {
            *sum += figure;
        }
        for cut in 0..30 {
            let part: Vec<&[Line]> = files.iter().map(|file| random_part(file, cut, &mut rng)).collect();
            assert_silent(&check(&part, &mut rng), &format!("seed {seed}, cut {cut}"));
        }
    }
    println!("{total:?}");
    assert!(
        total.iter().all(|figure| *figure > crate::sample::size(5, 20)),
        "some invariant was hardly examined: {total:?}"
    );
}

/// A file without its end, and every third time also without its beginning.
fn random_part<'l>(file: &'l [Line], cut: usize, rng: &mut Rng) -> &'l [Line] {
    let end = rng.below(file.len() as u64 + 1) as usize;
    let begin = if cut.is_multiple_of(3) { rng.below(end as u64 + 1) as usize } else { 0 };
    &file[begin..end]
}

#[test]
fn trace_lines_are_unchanged_after_writing_and_reading() {
    let files = files(1, Bugs::NONE);
    let read = |line: &Line| {
        let mut bytes = Vec::new();
        json::write(line, &mut bytes);
        json::read(&bytes).unwrap().expect("a written line can be read")
    };
    let again: Vec<Vec<Line>> = files.iter().map(|file| file.iter().map(read).collect()).collect();
    assert_eq!(files, again);
}

/// Checks that runs with this bug show a violation of this class.
#[track_caller]
fn assert_found(bug: Bug, class: &str) {
    let mut seen = std::collections::BTreeMap::new();
    for seed in 0..12 {
        let files = files(seed, Bugs::NONE.with(bug));
        let whole: Vec<&[Line]> = files.iter().map(Vec::as_slice).collect();
        let findings = check(&whole, &mut Seed(seed).rng());
        for class in findings.counts.keys() {
            *seen.entry(*class).or_insert(0) += 1;
        }
    }
    println!("{bug}: {seen:?}");
    assert!(seen.contains_key(class), "{bug}: {seen:?}");
}

#[test]
fn a_forgotten_vote_is_found_after_a_restart() {
    assert_found(Bug::ForgetVote, "forgot-vote");
}

#[test]
fn a_second_vote_in_a_term_is_found() {
    assert_found(Bug::VoteTwice, "voted-twice");
}

#[test]
fn a_leader_without_a_committed_entry_is_found() {
    assert_found(Bug::VoteIgnoresLog, "leader-lacks-committed");
}

#[test]
fn bugs_outside_of_the_consensus_cause_no_violations() {
    for bug in [Bug::StaleRead, Bug::AckBeforeCommit] {
        for seed in 0..3 {
            let files = files(seed, Bugs::NONE.with(bug));
            let whole: Vec<&[Line]> = files.iter().map(Vec::as_slice).collect();
            assert_silent(&check(&whole, &mut Seed(seed).rng()), &format!("{bug}, seed {seed}"));
        }
    }
}

/// Messages that repeat the state of their node take a short path, unless they name a group.
#[test]
fn the_short_path_for_messages_finds_and_counts_the_same() {
    let mut broken = 0;
    for (seed, bug) in (0..).zip(Bug::ALL) {
        let mut lines = files(seed, Bugs::NONE.with(bug)).concat();
        let short = check(&[&lines], &mut Seed(seed).rng());
        lines.iter_mut().for_each(|line| line.group = Some(1));
        let mut long = check(&[&lines], &mut Seed(seed).rng());
        long.examined.ranges = 0;
        assert_eq!((&short.counts, &short.examined), (&long.counts, &long.examined), "{bug}");
        broken += usize::from(!short.counts.is_empty());
    }
    assert!(broken >= 5, "only {broken} traces have a violation");
}
