//! Compares every model with a brute-force oracle, on random histories of few operations over few values.
//!
//! The public functions are used: [`judge`], then [`evidence`] and [`check_operations`].

use crate::common::models::{self, Property};
use crate::common::{Kind, history, oracle, released, seeds};
use crate::sample::size;
use elenchus_checkers::linearizability::{Answer, Insight, check_operations, evidence, judge};
use elenchus_core::budget::Budget;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::{Failure, Outcome};
use std::ops::Range;
use std::time::Duration;

/// The checker agrees with the oracle for these seeds.
struct Agreement(Range<u32>);

impl Property for Agreement {
    type Output = u32;

    fn check<M: Insight>(&self, model: &M, kinds: &[Kind<M>]) -> u32 {
        agree(&self.0, model, kinds)
    }
}

/// Checks a random history of a model for each of these seeds; returns the number of linearizable ones.
#[track_caller]
fn agree<M: Insight>(rounds: &Range<u32>, model: &M, kinds: &[Kind<M>]) -> u32 {
    let mut linearizable = 0;
    for round in rounds.clone() {
        let operations = history(model, kinds, round);
        let expected = oracle(model, &operations);
        linearizable += u32::from(expected);
        for finding in judge(model, &operations, &Budget::unlimited()) {
            match finding.answer {
                Answer::Linearizable => assert!(expected, "accepted: {operations:#?}"),
                Answer::Unknown { why, .. } => panic!("unknown without a budget, {why}: {operations:#?}"),
                Answer::Refuted { failed, .. } => {
                    assert!(!expected, "refuted: {operations:#?}");
                    let found =
                        evidence(model, &operations, &finding.operations, failed, &Budget::unlimited());
                    check_witness(model, &operations, &found.witness, found.minimal);
                    check_shown(model, &operations);
                }
            }
        }
    }
    linearizable
}

/// Checks that no order explains the witness with all others released, and that no member is superfluous.
#[track_caller]
fn check_witness<M: Insight>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    witness: &[usize],
    minimal: bool,
) {
    assert!(minimal, "{witness:?} is not minimal, it says: {operations:#?}");
    assert!(!oracle(model, &released(operations, witness)), "no witness: {witness:?} of {operations:#?}");
    for (at, _) in witness.iter().enumerate() {
        let fewer = [&witness[..at], &witness[at + 1..]].concat();
        assert!(oracle(model, &released(operations, &fewer)), "not minimal: {witness:?} of {operations:#?}");
    }
}

/// Checks that the operations that a verdict shows prove the violation by themselves. What certainly did not
/// happen is not shown, and did not happen.
#[track_caller]
fn check_shown<M: Insight>(model: &M, operations: &[Operation<M::Op, M::Ret>]) {
    // After its usual few seconds, a thread that had no CPU time would show an unfinished counterexample.
    let budget = Budget::unlimited().with_evidence(Duration::MAX);
    let verdict = check_operations(model, operations, &budget);
    let anomaly = verdict.anomalies.first().expect("an invalid verdict has an anomaly");
    let not_done = |o: &Operation<M::Op, M::Ret>| matches!(o.outcome, Outcome::Fail(Failure::NotDone(_)));
    let held = |o: &Operation<M::Op, M::Ret>| {
        not_done(o) || anomaly.operations.iter().any(|shown| shown.call == o.call)
    };
    let held: Vec<usize> = (0..operations.len()).filter(|at| held(&operations[*at])).collect();
    assert!(!oracle(model, &released(operations, &held)), "{} does not prove: {operations:#?}", verdict.why);
    assert_eq!(anomaly.operations.iter().filter(|shown| shown.guilty).count(), 1, "{operations:#?}");
}

/// Defines tests with the expected numbers of linearizable histories among the first 5,000.
macro_rules! groups {
    ($($group:ident: $sentence:ident, $numbers:expr;)*) => {
        const GROUPS: &[(&str, Group)] = &[$((stringify!($group), models::$group)),*];
        $(#[test]
        fn $sentence() {
            assert_numbers(models::$group, &$numbers);
        })*
    };
}

type Group = fn(&Agreement) -> Vec<u32>;

/// Checks a group. The numbers of a sample are only estimates, with a standard deviation of up to 200.
#[track_caller]
fn assert_numbers(group: Group, expected: &[u32]) {
    let rounds = size(200, 5_000);
    let found: Vec<u32> = group(&Agreement(0..rounds)).iter().map(|count| count * (5_000 / rounds)).collect();
    let is_near = |(found, expected): (&u32, &u32)| found.abs_diff(*expected) <= size(600, 0);
    assert!(found.len() == expected.len() && found.iter().zip(expected).all(is_near), "{found:?}");
}

groups! {
    registers: verdicts_on_registers_agree_with_the_oracle, [1938, 1988, 1803, 2182];
    transactions: verdicts_on_transactions_agree_with_the_oracle, [2001];
    texts: verdicts_on_texts_agree_with_the_oracle, [1995, 2049];
    queues: verdicts_on_queues_agree_with_the_oracle, [3335, 3076];
    bags: verdicts_on_bags_agree_with_the_oracle, [3219, 3040];
    stacks: verdicts_on_stacks_agree_with_the_oracle, [3354, 3192];
    priority_queues: verdicts_on_priority_queues_agree_with_the_oracle, [3330, 3102];
    sets: verdicts_on_sets_agree_with_the_oracle, [3064, 3164, 2493, 2699];
    counters: verdicts_on_counters_agree_with_the_oracle, [2367, 3270, 3091];
    locks: verdicts_on_locks_agree_with_the_oracle, [2234, 2063, 1855, 1710, 1686, 1915, 1961];
    logs: verdicts_on_logs_agree_with_the_oracle, [2448, 2870];
}

/// `ELENCHUS_SEEDS=5000..35000` selects fewer.
#[test]
#[ignore = "long: 25 million histories"]
fn verdicts_agree_with_the_oracle_on_a_million_histories_of_each_kind() {
    let agreement = &Agreement(seeds(5_000..1_005_000));
    // The scope panics if one of its threads does.
    std::thread::scope(|scope| {
        for (name, group) in GROUPS {
            scope.spawn(move || {
                println!("{name}: {:?} of {} linearizable", group(agreement), agreement.0.len())
            });
        }
    });
}
