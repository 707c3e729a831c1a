//! The excerpt of a long key gives the verdict of all its operations.

use super::agreement::values_set_once;
use super::notation::RegisterOperation;
use crate::linearizability::{Insight, Linearizability, Scan, check_operations};
use crate::models::register::{Register, RegisterOp, RegisterRet, RegisterVocabulary};
use crate::sample::size;
use crate::synthetic::{Simulation, history};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::random::{Rng, Seed};
use elenchus_core::value::Value;

const COUNT: usize = 12_000;

/// A correct register with unique values, whose cas are refused with the value that they saw.
fn correct(seed: u64) -> Vec<RegisterOperation> {
    let answer = |state: &Value, op: &RegisterOp| match op {
        RegisterOp::Read { .. } => Outcome::Ok(RegisterRet::Saw(state.clone())),
        RegisterOp::Cas { from, .. } if from != state => {
            Outcome::Fail(Failure::Refused(Some(RegisterRet::Saw(state.clone()))))
        }
        _ => Outcome::Ok(RegisterRet::Done),
    };
    let simulation =
        Simulation { operations: COUNT, clients: 1 + seed as usize % 8, doubt_permille: 20, seed };
    simulation.run(&Register::default(), Value::Nil, values_set_once, answer)
}

/// Changes a successful operation: a read or a cas sees this value, and a write fails.
fn falsify(operations: &mut [RegisterOperation], rng: &mut Rng, value: &Value) {
    let start = rng.below(COUNT as u64 - 100) as usize;
    let one = operations[start..].iter_mut().find(|one| one.outcome.is_ok()).expect("most succeed");
    match &mut one.op {
        RegisterOp::Read { .. } => one.outcome = Outcome::Ok(RegisterRet::Saw(value.clone())),
        RegisterOp::Cas { from, .. } => *from = value.clone(),
        RegisterOp::Write { .. } => one.outcome = Outcome::Fail(Failure::NotDone("full".into())),
    }
}

#[test]
fn an_excerpt_fails_where_and_why_the_whole_key_does() {
    let (register, mut excerpts) = (Register::default(), 0);
    let seeds = size(8, 60);
    for seed in 0..seeds {
        let (mut operations, rng) = (correct(seed), &mut Seed(seed).rng());
        let mut value = Value::Nil;
        for _ in 0..=seed % 4 {
            if rng.chance(2, 3) {
                value = Value::Int(rng.below(COUNT as u64) as i64);
            }
            falsify(&mut operations, rng, &value);
        }
        let history = history(&RegisterVocabulary, &operations);
        let operations = history.operations(&RegisterVocabulary).expect("operations");
        let scan = register.scan(COUNT, &mut |take| _ = operations.iter().all(take));
        excerpts += usize::from(matches!(scan, Scan::Excerpt(calls) if calls.len() < COUNT / 2));
        let budget = Budget::unlimited();
        let whole = check_operations(&register, &operations, &budget);
        let part = Linearizability::new(register.clone(), RegisterVocabulary).check(&history, &budget);
        let part = part.expect("a verdict");
        // Operations that are equally near are chosen in no particular order.
        let [found, expected] = [&part, &whole].map(|verdict| {
            let first = verdict.anomalies.first();
            (verdict.validity, first.map(|one| (&one.sentence, &one.operations, one.context.len())))
        });
        assert_eq!(found, expected, "seed {seed}");
        assert_eq!(part.figures, whole.figures, "seed {seed}");
    }
    assert!(excerpts as u64 > seeds / 2, "{excerpts}");
}
