//! Repeated values. A level holds if it does for some choice of the write that each read returned.

use super::cases::{check, expect};
use super::*;
use crate::transactions::levels::Excluded;
use elenchus_core::value::Value;
use std::time::Duration;

/// The same transactions with so many different values. Zero is also the initial one.
fn folded(all: &[Small], values: i64) -> Vec<Small> {
    let fold = |step: &Step| match step {
        Step::Append(key, value) => Step::Append(*key, value % values),
        Step::Read(key, seen) => Step::Read(*key, vec![seen.first().unwrap_or(&0) % values]),
    };
    all.iter().map(|one| Small { steps: one.steps.iter().map(fold).collect(), ..one.clone() }).collect()
}

/// Every history with these unique writes that is folded to the same one; `None` if they are too many.
fn unfolded(all: &[Small], values: i64) -> Option<Vec<Vec<Small>>> {
    let mut histories = vec![all.to_vec()];
    for (number, one) in all.iter().enumerate().filter(|(_, one)| one.end == End::Ok) {
        for (at, step) in one.steps.iter().enumerate() {
            let Step::Read(key, seen) = step else { continue };
            let written = all.iter().flat_map(|one| &one.steps).filter_map(|step| match step {
                Step::Append(other, value) if other == key => Some(*value),
                _ => None,
            });
            let sources =
                written.chain([0]).filter(|value| (value - seen.first().unwrap_or(&0)) % values == 0);
            let with = |value: i64| {
                histories.iter().cloned().map(move |mut history| {
                    history[number].steps[at] =
                        Step::Read(*key, Vec::from_iter((value != 0).then_some(value)));
                    history
                })
            };
            histories = sources.flat_map(with).collect();
            (histories.len() <= 200).then_some(())?;
        }
    }
    Some(histories)
}

#[test]
fn brute_force_agrees_on_repeated_values() {
    let (mut results, mut by_search) = ([0; 2], 0);
    // In the last one, only a dirty read explains a cycle of writes.
    for seed in seeds(3_000).chain([29_591]) {
        let (rng, is_blind) = (&mut Seed(seed).rng(), seed % 2 == 0);
        let all = if is_blind { blind::blind(rng, 5) } else { plausible(rng, Objects::Registers) };
        let (values, asked) = (rng.between(2, 3) as i64, rng.pick(LEVELS));
        let Some(histories) = unfolded(&all, values) else { continue };
        let holds = |level: &Level| {
            histories.iter().any(|one| match is_blind && level.cycles > Excluded::Writes {
                true => blind::satisfies(one, level),
                false => small::satisfies(one, Objects::Registers, level),
            })
        };
        let all = folded(&all, values);
        let mut checker =
            Isolation::new(Objects::Registers, vec![asked]).starting_as(Some(&Value::Int(0))).unwrap();
        checker.surveyed_steps_max = *rng.pick(&[0, usize::MAX]);
        let budget = Budget::unlimited().with_evidence(Duration::from_secs(600));
        let verdict = checker.check(&small::history(&all, Objects::Registers), &budget).expect("a verdict");
        let context = || format!("seed {seed}, {}: {}\n{all:?}", asked.name, verdict.why);
        // The definition of read uncommitted is too slow for five transactions.
        for level in LEVELS.iter().filter(|level| !is_blind || level.cycles > Excluded::Writes) {
            let (status, holds) = (&verdict.figures["levels"][level.name], holds(level));
            assert_ne!(status, if holds { "violated" } else { "holds" }, "{}, {}", level.name, context());
            let is_excused = verdict.why.contains("nothing was checked")
                || asked.cycles == Excluded::Writes && verdict.why.contains("was dirty");
            if level == asked && !is_excused {
                assert_eq!(decided(&verdict), Some(holds), "{}", context());
                results[usize::from(holds)] += 1;
                by_search += usize::from(verdict.why.contains("transactions read; so"));
            }
        }
    }
    println!("{results:?} violate and satisfy their level; {by_search} violations need the search");
    assert!(results[0] > results[1] / 10 && by_search > 0);
}

#[test]
fn a_value_that_was_not_read_or_whose_other_writer_aborted_is_not_ambiguous() {
    let lost = ["0 ok [[:w :n 10]]", "1 ok [[:r :n 10] [:w :n 11]]", "2 ok [[:r :n 10] [:w :n 11]]"];
    expect(&check(&lost, "serializable"), Validity::Invalid, "missed `11`");
    let retried = |end: &str, read: u8| {
        check(
            &["0 fail [[:w :a 1]]", &format!("0 {end} [[:w :a 1]]"), &format!("1 ok [[:r :a {read}]]")],
            "causal",
        )
    };
    expect(&retried("ok", 1), Validity::Valid, "");
    expect(&retried("fail", 1), Validity::Invalid, "aborted");
    expect(&retried("ok", 7), Validity::Invalid, "no transaction wrote `7`");
}

#[test]
fn a_stale_read_is_found_among_many_writes_of_its_value() {
    let mut lines = Vec::from_iter((0..60).map(|n| format!("{} ok [[:w :a {}]]", n % 4, n % 3)));
    for (value, validity) in [(2, Validity::Valid), (1, Validity::Invalid)] {
        lines.insert(30, format!("9 ok [[:r :a {value}]]"));
        expect(&check(&lines, "strict-serializable"), validity, "");
        expect(&check(&lines, "serializable"), Validity::Valid, "");
    }
}

#[test]
fn brute_force_agrees_on_lists_whose_repeats_aborted_or_were_not_read() {
    let mut results = [0; 2];
    for seed in seeds(2_000) {
        let rng = &mut Seed(seed).rng();
        let (unique, asked) = (plausible(rng, Objects::Lists), rng.pick(LEVELS));
        let steps = || unique.iter().flat_map(|one| &one.steps);
        let is_read =
            |value: i64| steps().any(|step| matches!(step, Step::Read(_, seen) if seen.contains(&value)));
        let mut all = unique.clone();
        for one in &mut all {
            for step in &mut one.steps {
                let Step::Append(key, value) = step else { continue };
                let retried = steps().find_map(|step| match step {
                    Step::Append(other, value) if other == key && is_read(*value) => Some(*value),
                    _ => None,
                });
                if !is_read(*value) {
                    *value = retried.filter(|_| one.end == End::Fail).unwrap_or(-7);
                }
            }
        }
        let checker = Isolation::new(Objects::Lists, vec![asked]);
        let verdict =
            checker.check(&small::history(&all, Objects::Lists), &Budget::unlimited()).expect("a verdict");
        let is_excused = asked.cycles == Excluded::Writes || verdict.why.contains("nothing was checked");
        if decided(&verdict).is_some() || !is_excused {
            let holds = small::satisfies(&unique, Objects::Lists, asked);
            assert_eq!(
                decided(&verdict),
                Some(holds),
                "seed {seed}, {}: {}\n{all:?}",
                asked.name,
                verdict.why
            );
            results[usize::from(holds)] += 1;
        }
    }
    assert!(results[0] > results[1] / 10, "{results:?}");
}
