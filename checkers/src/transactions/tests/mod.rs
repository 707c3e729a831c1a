//! The checker against the definitions, on small histories.

mod blind;
mod cases;
mod graph;
mod limits;
mod padding;
mod repeats;
mod simplest;
mod small;
mod witnesses;

use super::simulation::{Given, Simulation};
use super::*;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Kind as End;
use elenchus_core::format::edn;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::store::history_file;
use elenchus_core::verdict::{Validity, Verdict};
use small::{Small, Step};
use std::ops::Range;

/// The seeds of a property. A sample has a tenth of them.
fn seeds(thorough: u64) -> Range<u64> {
    crate::sample::seeds(thorough / 10, thorough)
}

/// A random small history. Most answers come from an execution, so that many histories are nearly right.
fn random(rng: &mut Rng, objects: Objects, count: usize, steps_max: u64, keys: u64) -> Vec<Small> {
    let mut all: Vec<Small> = Vec::new();
    let mut positions: Vec<usize> = (0..2 * count).collect();
    for at in (1..positions.len()).rev() {
        positions.swap(at, rng.below(at as u64 + 1) as usize);
    }
    let mut next = [0i64; 4];
    for number in 0..count {
        let (a, b) = (positions[2 * number], positions[2 * number + 1]);
        let end = match rng.below(10) {
            0 => End::Fail,
            1 => End::Info,
            _ => End::Ok,
        };
        let steps = (0..=rng.below(steps_max)).map(|_| {
            let key = rng.below(keys) as usize;
            if rng.chance(1, 2) {
                next[key] += 1;
                Step::Append(key, next[key])
            } else {
                Step::Read(key, vec![])
            }
        });
        let steps = steps.collect();
        all.push(Small { process: number as u32, call: a.min(b), done: a.max(b), end, steps });
    }
    all.sort_by_key(|one| one.call);
    // A process can run a second transaction once the first has ended.
    for number in 1..count {
        let other = rng.below(number as u64) as usize;
        let process = all[other].process;
        let overlaps = |one: &Small| one.process == process && one.done > all[number].call;
        let in_doubt = all.iter().any(|one| one.process == process && one.end == End::Info);
        if rng.chance(1, 2)
            && !in_doubt
            && !all[..number].iter().any(overlaps)
            && all[number + 1..].iter().all(|one| one.process != process)
        {
            all[number].process = process;
        }
    }
    // Reads see a beginning of one order of appends, now and then something else.
    for (key, count) in next.into_iter().enumerate().take(keys as usize) {
        let mut order: Vec<i64> = (1..=count).collect();
        for at in (1..order.len()).rev() {
            order.swap(at, rng.below(at as u64 + 1) as usize);
        }
        for one in &mut all {
            let mut own = Vec::new();
            for step in &mut one.steps {
                match step {
                    Step::Append(other, element) if *other == key => own.push(*element),
                    Step::Read(other, list) if *other == key => {
                        let length = rng.below(order.len() as u64 + 1) as usize;
                        *list = order[..length].to_vec();
                        if rng.chance(1, 2) {
                            list.retain(|element| !own.contains(element));
                            list.extend(&own);
                        }
                        if objects == Objects::Registers {
                            *list = list.last().copied().into_iter().collect();
                        }
                    }
                    _ => {}
                }
            }
        }
    }
    all
}

/// Concurrent transactions that read only initial versions, so that no read shows the order of their writes.
fn unread(rng: &mut Rng, count: usize) -> Vec<Small> {
    let one = |number: usize| {
        let mut steps: Vec<Step> =
            (0..4).filter(|_| rng.chance(1, 4)).map(|key| Step::Read(key, vec![])).collect();
        let is_blind = |key: &usize| !steps.contains(&Step::Read(*key, vec![]));
        let keys: Vec<usize> =
            (0..4).filter(|key| rng.chance(if is_blind(key) { 4 } else { 1 }, 10)).collect();
        steps.extend(keys.into_iter().map(|key| Step::Append(key, number as i64 + 1)));
        Small { process: number as u32, call: number, done: count + number, end: End::Ok, steps }
    };
    (0..count).map(one).collect()
}

/// A random history that is read committed, if one is found soon: the stronger levels differ only on those.
fn plausible(rng: &mut Rng, objects: Objects) -> Vec<Small> {
    if rng.chance(1, 4) {
        return unread(rng, 3);
    }
    let (count, steps) = if rng.chance(1, 2) { (3, 3) } else { (4, 2) };
    let mut all = random(rng, objects, count, steps, 2);
    for _ in 0..rng.below(8) {
        if allows(&all, objects, level("read-committed")) != Some(true) {
            all = random(rng, objects, count, steps, 2);
        }
    }
    all
}

fn level(name: &str) -> &'static Level {
    named(name).expect("a level")
}

fn verdict(all: &[Small], objects: Objects, level: &'static Level) -> Verdict {
    let history = small::history(all, objects);
    Isolation::new(objects, vec![level]).check(&history, &Budget::unlimited()).expect("a verdict")
}

/// Whether the checker allows a history; `None`: it cannot decide that.
fn allows(all: &[Small], objects: Objects, level: &'static Level) -> Option<bool> {
    decided(&verdict(all, objects, level))
}

fn decided(verdict: &Verdict) -> Option<bool> {
    (verdict.validity != Validity::Unknown).then_some(verdict.validity == Validity::Valid)
}

/// Checks that the verdict on each level is that of the definition if it is decided, and so are the levels that it calls
/// possible or ruled out. A level is only undecided if there is nothing to decide.
fn expect_definitions(all: &[Small], objects: Objects, name: &str) {
    let holds: Vec<&Level> = LEVELS.iter().filter(|level| small::satisfies(all, objects, level)).collect();
    let history = small::history(all, objects);
    // In a long history of registers, the weak levels are decided without the search for cycles.
    let weak = LEVELS.iter().filter(|level| objects == Objects::Registers && !level.needs_search());
    for (asked, surveyed_steps_max) in
        LEVELS.iter().map(|level| (level, usize::MAX)).chain(weak.map(|level| (level, 0)))
    {
        let mut checker = Isolation::new(objects, vec![asked]);
        checker.surveyed_steps_max = surveyed_steps_max;
        let verdict = checker.check(&history, &Budget::unlimited()).expect("a verdict");
        let context = || format!("{name}, {}: {}\n{all:?}", asked.name, verdict.why);
        assert!(decided(&verdict).is_none_or(|found| found == holds.contains(&asked)), "{}", context());
        for (figure, expected) in [("possible", true), ("ruled_out", false)] {
            for other in verdict.figures[figure].as_array().expect("a list") {
                let other = level(other.as_str().expect("a name"));
                assert_eq!(holds.contains(&other), expected, "{} is {figure}: {}", other.name, context());
            }
        }
        for (other, status) in verdict.figures["levels"].as_object().expect("a map") {
            let expected = if holds.contains(&level(other)) { "holds" } else { "violated" };
            assert!(status == expected || status == "not-checked", "{other} {status}: {}", context());
        }
        let is_excused =
            ["nothing was checked", "incompatible-order"].iter().any(|why| verdict.why.contains(why));
        assert!(decided(&verdict).is_some() || is_excused, "{}", context());
    }
}

fn compare(objects: Objects) {
    for seed in seeds(2_000) {
        let all = plausible(&mut Seed(seed).rng(), objects);
        expect_definitions(&all, objects, &format!("seed {seed}"));
    }
}

#[test]
fn definitions_agree_on_the_order_of_unread_appends() {
    for seed in seeds(600) {
        let all = unread(&mut Seed(seed).rng(), 4 + seed as usize % 2);
        let level = level("snapshot-isolation");
        let expected = small::satisfies(&all, Objects::Lists, level);
        let has_read = all.iter().flat_map(|one| &one.steps).any(|step| matches!(step, Step::Read(..)));
        assert_eq!(allows(&all, Objects::Lists, level), has_read.then_some(expected), "seed {seed}: {all:?}");
    }
}

#[test]
fn definitions_agree_on_random_lists() {
    compare(Objects::Lists);
}

#[test]
fn definitions_agree_on_random_registers() {
    compare(Objects::Registers);
}

#[test]
fn packed_transactions_get_the_same_verdicts() {
    for seed in seeds(2_000) {
        let (rng, mut text) = (&mut Seed(seed).rng(), Vec::new());
        let objects = [Objects::Lists, Objects::Registers][seed as usize % 2];
        let history = small::history(&random(rng, objects, 5, 4, 2), objects);
        edn::write_history(&mut text, &history);
        let packed = history_file::read_packed(&mut &text[..], None).expect("a history").1.history;
        assert!(packed.invocations().all(|call| packed.packed_steps(call).is_some()));
        // Also as the other kind of objects, which is mostly an error.
        for objects in [Objects::Lists, Objects::Registers] {
            let checker = Isolation::new(objects, vec![&LEVELS[rng.below(LEVELS.len() as u64) as usize]]);
            let [found, expected] = [&packed, &history].map(|one| checker.check(one, &Budget::unlimited()));
            assert_eq!(found, expected, "seed {seed}");
        }
    }
}

/// All lists of some of these elements, in any order.
fn arrangements(elements: &[i64]) -> Vec<Vec<i64>> {
    let mut all = vec![vec![]];
    for at in 0..elements.len() {
        let mut rest = elements.to_vec();
        let first = rest.remove(at);
        all.extend(arrangements(&rest).into_iter().map(|tail| [vec![first], tail].concat()));
    }
    all
}

/// Every history of committed transactions with up to two steps on two keys, under several orders in time.
fn exhaust(objects: Objects, transactions: usize) -> usize {
    let kinds = [(0, true), (1, true), (0, false), (1, false)];
    let mut shapes: Vec<Vec<(usize, bool)>> = kinds.iter().map(|kind| vec![*kind]).collect();
    shapes.extend(kinds.iter().flat_map(|one| kinds.iter().map(move |other| vec![*one, *other])));
    // The positions of the calls and completions: all at once, one after the other, the last beside the first two.
    let times: [[(usize, usize); 3]; 3] =
        [[(0, 3), (1, 4), (2, 5)], [(0, 1), (2, 3), (4, 5)], [(0, 2), (3, 4), (1, 5)]];
    let mut count = 0;
    let total = shapes.len().pow(transactions as u32);
    for number in 0..total {
        let shape = |at: usize| &shapes[number / shapes.len().pow(at as u32) % shapes.len()];
        // The order of the transactions matters only for time, so that one of the equal choices is enough for most.
        let mut next = [0i64; 2];
        let mut all: Vec<Small> = Vec::new();
        for at in 0..transactions {
            let steps = shape(at).iter().map(|(key, is_write)| {
                if *is_write {
                    next[*key] += 1;
                    Step::Append(*key, next[*key])
                } else {
                    Step::Read(*key, vec![])
                }
            });
            all.push(Small { process: at as u32, call: 0, done: 0, end: End::Ok, steps: steps.collect() });
        }
        let answers = next.map(|count| {
            let elements: Vec<i64> = (1..=count).collect();
            match objects {
                Objects::Lists => arrangements(&elements),
                Objects::Registers => {
                    std::iter::once(vec![]).chain(elements.iter().map(|n| vec![*n])).collect()
                }
            }
        });
        let reads: Vec<(usize, usize, usize)> = (0..transactions)
            .flat_map(|at| (0..shape(at).len()).map(move |step| (at, step)))
            .filter(|(at, step)| !shape(*at)[*step].1)
            .map(|(at, step)| (at, step, shape(at)[step].0))
            .collect();
        let choices: usize = reads.iter().map(|(_, _, key)| answers[*key].len()).product();
        for choice in 0..choices {
            let mut rest = choice;
            for (at, step, key) in &reads {
                let options = &answers[*key];
                all[*at].steps[*step] = Step::Read(*key, options[rest % options.len()].clone());
                rest /= options.len();
            }
            for time in &times[..if transactions == 3 { 3 } else { 2 }] {
                for (one, (call, done)) in all.iter_mut().zip(time) {
                    (one.call, one.done) = (*call, *done);
                }
                count += 1;
                expect_definitions(&all, objects, &format!("history {count}"));
            }
        }
    }
    count
}

#[test]
#[ignore = "long: a large enumeration"]
fn definitions_agree_on_all_small_histories() {
    assert_eq!(exhaust(Objects::Lists, 2), 2912);
    assert_eq!(exhaust(Objects::Registers, 2), 2096);
}

#[test]
#[ignore = "takes minutes"]
fn definitions_agree_on_all_histories_of_three_register_transactions() {
    assert_eq!(exhaust(Objects::Registers, 3), 205_872);
}

#[test]
#[ignore = "takes minutes"]
fn definitions_agree_on_all_histories_of_three_list_transactions() {
    assert_eq!(exhaust(Objects::Lists, 3), 1_591_764);
}

/// The verdict on a simulated database at each level that it should satisfy, and at one above.
fn simulated(objects: Objects, given: Given, reads_first: u64, allowed: &[&str], excluded: &str) {
    for seed in 0..crate::sample::size(1, 6) {
        let simulation = Simulation { objects, given, transactions: 2_000, clients: 8, reads_first, seed };
        let history = simulation.run();
        let judge = |level: &str| {
            let checker = Isolation::new(objects, vec![named(level).expect("a level")]);
            checker.check(&history, &Budget::unlimited()).expect("a verdict")
        };
        for level in allowed {
            let verdict = judge(level);
            assert_eq!(verdict.validity, Validity::Valid, "{given:?}, {level}, seed {seed}: {}", verdict.why);
        }
        if !excluded.is_empty() {
            let verdict = judge(excluded);
            assert_eq!(
                verdict.validity,
                Validity::Invalid,
                "{given:?}, {excluded}, seed {seed}: {}",
                verdict.why
            );
            assert!(!verdict.anomalies.is_empty());
        }
    }
}

#[test]
fn a_simulated_database_satisfies_its_level_and_none_above() {
    let all: Vec<&str> = LEVELS.iter().map(|level| level.name).collect();
    for objects in [Objects::Lists, Objects::Registers] {
        simulated(objects, Given::StrictSerializable, 100, &all, "");
        let weaker = ["snapshot-isolation", "strong-snapshot-isolation", "causal", "read-atomic"];
        simulated(objects, Given::SnapshotIsolation, 100, &weaker, "serializable");
        simulated(objects, Given::ReadCommitted, 100, &["read-committed"], "snapshot-isolation");
    }
    // Half of the writes are blind, so that the order of versions is open.
    simulated(
        Objects::Registers,
        Given::StrictSerializable,
        50,
        &["strict-serializable", "serializable"],
        "",
    );
}
