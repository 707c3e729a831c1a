//! Registers with blind writes, against a brute-force search for a commit order (Biswas & Enea 2019).
//!
//! It is much faster than the definitions in `small`, but knows no anomalies within a transaction.

use super::cases::{check, expect, serial};
use super::*;
use crate::transactions::levels::Excluded;
use crate::transactions::witness::Witness;
use std::time::Duration;

/// Transactions that first read and then write, each key at most once. Most reads return a recent version.
pub(super) fn blind(rng: &mut Rng, count: usize) -> Vec<Small> {
    let (keys, staleness, spread) = (rng.between(2, 5) as usize, rng.between(1, 5), rng.between(1, 16));
    let mut versions: Vec<Vec<Vec<i64>>> = vec![vec![vec![]]; keys];
    let mut all: Vec<Small> = Vec::new();
    for number in 0..count {
        let end = [End::Fail, End::Info].get(rng.below(12) as usize).copied().unwrap_or(End::Ok);
        let (mut steps, mut writes) = (Vec::new(), Vec::new());
        for (key, versions) in versions.iter_mut().enumerate() {
            let kind = rng.below(10);
            if kind < 4 {
                let age = (1..versions.len()).take_while(|_| rng.chance(staleness, 10)).count();
                steps.push(Step::Read(key, versions[versions.len() - 1 - age].clone()));
            }
            if (3..7).contains(&kind) {
                writes.push(Step::Append(key, number as i64 + 1));
                versions.extend((end != End::Fail || rng.chance(1, 20)).then(|| vec![number as i64 + 1]));
            }
        }
        steps.extend(writes);
        let call = (number + rng.below(spread) as usize) * 2 * count + number;
        let done = call + count + rng.below(spread) as usize * 2 * count;
        all.push(Small { process: number as u32, call, done, end, steps });
    }
    all.sort_by_key(|one| one.call);
    for number in 1..count {
        let process = all[rng.below(number as u64) as usize].process;
        let is_over =
            |one: &Small| one.process != process || (one.end != End::Info && one.done < all[number].call);
        if all[..number].iter().all(is_over) {
            all[number].process = process;
        }
    }
    all
}

struct Oracle<'o> {
    all: &'o [Small],
    level: &'o Level,
    /// The transactions that have committed, in order, each with the set of those that it sees.
    order: Vec<(usize, u32)>,
}

impl Oracle<'_> {
    fn writes(&self, number: usize, key: usize) -> bool {
        self.all[number].steps.iter().any(|step| matches!(step, Step::Append(other, _) if *other == key))
    }

    /// Whether the order can be continued until all successful transactions have committed.
    fn can_finish(&mut self) -> bool {
        let left: Vec<usize> =
            (0..self.all.len()).filter(|one| self.order.iter().all(|(other, _)| other != one)).collect();
        left.iter().all(|one| self.all[*one].end != End::Ok)
            || left.iter().any(|next| {
                let Some(seen) = self.commit(*next) else { return false };
                self.order.push((*next, seen));
                let can_finish = self.can_finish();
                self.order.pop();
                can_finish
            })
    }

    /// The positions in the order that a transaction must see if it commits next; `None` if it cannot.
    fn commit(&self, number: usize) -> Option<u32> {
        let (one, level) = (&self.all[number], self.level);
        (one.end != End::Fail).then_some(())?;
        let place = |other: usize| self.order.iter().position(|(placed, _)| *placed == other);
        let set = |is_member: &dyn Fn(usize) -> bool| -> u32 {
            self.order.iter().enumerate().map(|(at, (other, _))| u32::from(is_member(*other)) << at).sum()
        };
        let (mut direct, mut reads) = (0u32, Vec::new());
        for (other, earlier) in self.all.iter().enumerate().filter(|(_, other)| other.end == End::Ok) {
            if small::precedes(earlier, one, level.order) {
                direct |= 1 << place(other)?;
            }
        }
        for step in one.steps.iter().filter(|_| one.end == End::Ok) {
            let Step::Read(key, value) = step else { continue };
            let wrote = |value: &i64| {
                self.all.iter().position(|other| other.steps.contains(&Step::Append(*key, *value)))
            };
            let source = value.first().and_then(wrote);
            let is_certain = source.is_some_and(|source| self.all[source].end == End::Ok);
            if level.cycles > Excluded::Writes || (is_certain && self.writes(number, *key)) {
                let source = match source {
                    Some(source) => 1u32 << place(source)?,
                    None => 0,
                };
                direct |= source;
                // The writers of later versions.
                let later = set(&|other| self.writes(other, *key)) & !(2 * source).saturating_sub(1);
                // Only the writers that were read so far count for monotonic atomic view.
                reads.push((*key, if level.is_monotonic_view() { later & direct } else { later }));
            }
        }
        let conflicts = set(&|other| (0..8).any(|key| self.writes(number, key) && self.writes(other, key)));
        let closed = |set: u32| {
            (0..self.order.len()).filter(|at| set >> at & 1 == 1).fold(set, |set, at| set | self.order[at].1)
        };
        let seen = match level.cycles {
            Excluded::Writes | Excluded::Information => 0,
            Excluded::Fractured => direct,
            Excluded::Uncausal => closed(direct),
            Excluded::Single => closed(direct | conflicts),
            Excluded::Nonadjacent if level.is_prefix() => u32::MAX.unbounded_shr(direct.leading_zeros()),
            Excluded::Nonadjacent => u32::MAX.unbounded_shr((direct | conflicts).leading_zeros()),
            Excluded::Any => u32::MAX,
        };
        let is_fresh = |(key, later): &(usize, u32)| match level.keeps_updates && self.writes(number, *key) {
            true => *later == 0,
            false => later & seen == 0,
        };
        reads.iter().all(is_fresh).then_some(seen)
    }
}

pub(super) fn satisfies(all: &[Small], level: &Level) -> bool {
    Oracle { all, level, order: Vec::new() }.can_finish()
}

/// The transactions of an anomaly, without their reads of what others wrote.
fn alone(all: &[Small], history: &elenchus_core::history::History, verdict: &Verdict) -> Vec<Small> {
    let is_shown = |one: &&Small| {
        verdict.anomalies[0].operations.iter().any(|shown| history.time(shown.call).0 == one.call as u64)
    };
    let mut part: Vec<Small> = all.iter().filter(is_shown).cloned().collect();
    let steps: Vec<Step> = part.iter().flat_map(|one| one.steps.clone()).collect();
    let is_kept = |step: &Step| match step {
        Step::Read(key, value) => value.iter().all(|value| steps.contains(&Step::Append(*key, *value))),
        Step::Append(..) => true,
    };
    part.iter_mut().for_each(|one| one.steps.retain(is_kept));
    part
}

#[test]
fn brute_force_agrees_on_up_to_seven_transactions() {
    let (mut holding, mut by_cases) = (vec![0; LEVELS.len()], 0);
    let seeds = seeds(5_000);
    for seed in seeds.clone() {
        let rng = &mut Seed(seed).rng();
        let all = blind(rng, 4 + seed as usize % 4);
        let (history, asked) =
            (small::history(&all, Objects::Registers), rng.below(LEVELS.len() as u64) as usize);
        let holds: Vec<bool> = LEVELS.iter().map(|level| satisfies(&all, level)).collect();
        holding.iter_mut().zip(&holds).for_each(|(count, holds)| *count += usize::from(*holds));
        // Without memory there is no pruning, which would leave little to the SAT solver.
        for (memory_max, surveyed_steps_max) in [(usize::MAX, usize::MAX), (0, usize::MAX), (0, 0)] {
            let mut checker = Isolation::new(Objects::Registers, vec![&LEVELS[asked]]);
            checker.surveyed_steps_max = surveyed_steps_max;
            let mut budget = Budget::unlimited().with_evidence(Duration::from_secs(600));
            budget.memory_max = memory_max;
            let verdict = checker.check(&history, &budget).expect("a verdict");
            if verdict.why.contains("nothing was checked") {
                continue;
            }
            let context = || format!("seed {seed}, {}: {}\n{all:?}", LEVELS[asked].name, verdict.why);
            assert_eq!(decided(&verdict), Some(holds[asked]), "{}", context());
            for (level, holds) in LEVELS.iter().zip(&holds) {
                let status = &verdict.figures["levels"][level.name];
                let is_skipped = surveyed_steps_max == 0 && status == "not-checked";
                assert!(
                    is_skipped || status == ["violated", "holds"][usize::from(*holds)],
                    "{} {status}, {}",
                    level.name,
                    context()
                );
            }
            if Witness::of(&verdict, 0).is_some_and(|witness| !witness.cases.is_empty()) {
                by_cases += 1;
                assert!(!satisfies(&alone(&all, &history, &verdict), &LEVELS[asked]), "{}", context());
            }
        }
    }
    let count = seeds.count();
    println!("of {count} histories, each level holds in {holding:?}; {by_cases} explanations by cases");
    assert!(
        holding[1..11].iter().all(|holding| (count / 5..count).contains(holding)) && by_cases > count / 50
    );
}

#[test]
fn a_fractured_read_of_blind_writes_is_explained_by_cases() {
    let history = [
        "0 ok [[:w :a 1] [:w :b 1]]",
        "1 ok [[:w :a 2] [:w :b 2]]",
        "3 ok [[:w :a 3]]",
        "2 ok [[:r :a 2] [:r :b 1]]",
    ];
    for (name, class) in
        [("read-atomic", "fractured-read"), ("causal", "fractured-read"), ("serializable", "G-single-item")]
    {
        let verdict = check(&history, name);
        expect(&verdict, Validity::Invalid, "these 3 transactions read: if T");
        for words in ["from key :b and missed `2`", "; otherwise, T", "from key :a and missed `1`"] {
            expect(&verdict, Validity::Invalid, words);
        }
        assert_eq!(
            (verdict.class.as_deref(), &verdict.figures["ruled_out"][0]),
            (Some(class), &"read-atomic".into())
        );
        assert_eq!(Witness::of(&verdict, 0).expect("a witness").cases.len(), 2);
    }
}

#[test]
fn a_search_that_runs_out_of_time_says_so() {
    let lines: Vec<String> = (1..5_000).map(|n| format!("{} ok [[:w :a {n}] [:r :b nil]]", n % 7)).collect();
    let checker = Isolation::new(Objects::Registers, vec![level("serializable")]);
    let verdict =
        checker.check(&serial(&lines), &Budget::new(Duration::ZERO, usize::MAX)).expect("a verdict");
    expect(&verdict, Validity::Unknown, "time limit");
    assert_eq!(verdict.figures["levels"]["serializable"], "not-checked");
}

#[test]
fn blind_writes_of_a_simulated_database_are_decided() {
    let weaker =
        ["snapshot-isolation", "strong-snapshot-isolation", "consistent-view", "causal", "read-atomic"];
    simulated(
        Objects::Registers,
        Given::StrictSerializable,
        0,
        &["strict-serializable", "cursor-stability"],
        "",
    );
    simulated(Objects::Registers, Given::SnapshotIsolation, 0, &weaker, "serializable");
    simulated(Objects::Registers, Given::ReadCommitted, 0, &["read-committed"], "snapshot-isolation");
}
