//! No limit changes a verdict: a small history with a known verdict keeps it, or becomes `unknown`, when it
//! is padded with many harmless operations, processes and keys.
//!
//! Comparisons with brute force use tiny histories, which reach no limit. Here every checker gets the same
//! kind of history inside a large one. `ELENCHUS_SEEDS=0..10000` runs more seeds.

mod cases;
mod coordination;
mod pad;
mod script;
mod small;

use crate::sample::size;
use cases::Case;
use elenchus_checkers::check_all;
use elenchus_checkers::consistency::CONDITIONS;
use elenchus_checkers::models::catalogue::CATALOGUE;
use elenchus_core::budget::Budget;
use elenchus_core::history::History;
use elenchus_core::verdict::{Validity, Verdict};
use std::time::Duration;

/// The worst verdict of the checkers of a case.
fn check(case: &Case, history: &History, budget: &Budget) -> Verdict {
    let verdicts = check_all((case.checkers)(), history, budget);
    let verdicts = verdicts.unwrap_or_else(|malformed| panic!("{}: {malformed:?}", case.name));
    verdicts.into_iter().max_by_key(|verdict| verdict.validity).expect("a case has a checker")
}

/// Enough for all but the hardest searches. Few seeds ask for evidence, which takes longer than a verdict,
/// or for a second thread.
fn budget(seed: u32) -> Budget {
    let evidence = Duration::from_millis(if seed.is_multiple_of(16) { 10 } else { 0 });
    let mut budget = Budget::unlimited().within(Duration::from_millis(500)).with_evidence(evidence);
    budget.memory_max = 4 << 20;
    budget.with_threads(if seed % 16 == 8 { 2 } else { 1 })
}

/// The beginning of a history, for the message of a failed test.
fn listing(history: &History) -> String {
    let lines = history.events().take(200).map(|event| {
        let (key, error) = (event.key.map(ToString::to_string), event.error.map(ToString::to_string));
        let (key, error) = (key.unwrap_or_default(), error.unwrap_or_default());
        format!("\n{} {} {} {key} {} {error}", event.process, event.kind.name(), event.f, event.value)
    });
    format!("{} events:{}", history.len(), lines.collect::<String>())
}

fn keep_their_verdicts(cases: Vec<Case>) {
    let seeds = crate::common::seeds(0..size(40, 200));
    for case in cases {
        let (mut valid, mut other) = (0, 0);
        for seed in seeds.clone() {
            let (history, expected) = pad::padded(&case, seed);
            let Verdict { validity, why, .. } = check(&case, &history, &budget(seed));
            let is_undecided = validity == Validity::Unknown && !why.contains("panicked");
            assert!(
                validity == expected || is_undecided,
                "{}, seed {seed}: {validity:?} instead of {expected:?}: {why}\n{}",
                case.name,
                listing(&history)
            );
            valid += usize::from(validity == Validity::Valid);
            other += usize::from(validity == expected && expected != Validity::Valid);
        }
        let counts =
            format!("{}: {valid} valid and {other} other verdicts kept, of {}", case.name, seeds.len());
        println!("{counts}");
        // A short range of seeds repeats one failure, and says nothing about the shares.
        let is_mixed = 20 * valid.min(other) >= seeds.len() && 10 * (valid + other) >= 8 * seeds.len();
        assert!(is_mixed || seeds.len() < 40, "too few of each verdict: {counts}");
    }
}

#[test]
fn padding_keeps_the_verdicts_of_registers_and_counters() {
    keep_their_verdicts(cases::values());
}

#[test]
fn padding_keeps_the_verdicts_of_collections() {
    keep_their_verdicts(cases::collections());
}

#[test]
fn padding_keeps_the_verdicts_of_locks() {
    keep_their_verdicts(cases::locks());
}

#[test]
fn padding_keeps_the_verdicts_of_weaker_conditions() {
    keep_their_verdicts(cases::conditions());
}

#[test]
fn padding_keeps_the_verdicts_of_other_checkers() {
    keep_their_verdicts(cases::others());
}

#[test]
fn padding_keeps_the_verdicts_of_revisions_and_leases() {
    keep_their_verdicts(coordination::cases());
}

#[test]
fn every_model_and_condition_has_a_case() {
    // The transaction checkers have their own padding property.
    let mut covered = vec!["list-append", "rw-register", "long-fork", "predicate"];
    covered.extend(cases::all().iter().map(|case| case.name));
    let models = CATALOGUE.iter().map(|entry| entry.name);
    for name in models.chain(CONDITIONS.iter().map(|condition| condition.name)) {
        assert!(covered.contains(&name), "{name} needs a case");
    }
}

#[test]
fn an_exhausted_budget_keeps_the_verdict_or_is_named_as_the_reason() {
    let mut no_memory = Budget::unlimited().with_evidence(Duration::ZERO);
    let no_time = no_memory.clone().within(Duration::ZERO);
    no_memory.memory_max = 0;
    for (limit, exhausted) in [("time", no_time), ("memory", no_memory)] {
        let mut stopped = 0;
        for case in cases::all() {
            for seed in 0..size(4, 20) {
                let (history, expected) = pad::padded(&case, seed);
                let Verdict { validity, why, .. } = check(&case, &history, &exhausted);
                if validity == expected || check(&case, &history, &budget(1)).validity == Validity::Unknown {
                    continue;
                }
                assert_eq!(validity, Validity::Unknown, "{}, seed {seed}: {why}", case.name);
                assert!(why.contains(&format!("the {limit} limit was reached")), "{}: {why}", case.name);
                stopped += 1;
            }
        }
        assert!(stopped > size(10, 50), "the {limit} limit stopped only {stopped} checks");
    }
}
