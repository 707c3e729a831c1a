//! A history that is checked key by key, or while it grows, gets the verdict of all its operations at once.

use crate::sample::scaled;
use elenchus_checkers::linearizability::{Linearizability, Subject, check_operations};
use elenchus_checkers::models::register::{Register, RegisterOp, RegisterRet, RegisterVocabulary};
use elenchus_checkers::synthetic::{Simulation, history};
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Unwatched};
use elenchus_core::history::{HistoryBuilder, Operations};
use elenchus_core::outcome::Outcome;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::value::Value;
use elenchus_core::verdict::Validity;

/// Operations on registers. In every second history one read returns the value of another.
fn simulated(
    operations: usize,
    keys: u64,
    value: fn(usize) -> Value,
    seed: u64,
) -> Operations<RegisterVocabulary> {
    let mut held = std::collections::BTreeMap::new();
    let mut answers = Vec::new();
    let choose = |rng: &mut Rng, number, _: &Value| RegisterOp::Write {
        key: Value::Int(rng.below(keys) as i64),
        value: Value::Int(number as i64),
    };
    // The simulation has one object. It gives the order of effects, and every second write becomes a read.
    let answer = |_: &Value, op: &RegisterOp| {
        let number = op.sets().and_then(Value::as_int).expect("a write") as usize;
        match number % 2 {
            0 => drop(held.insert(op.key().clone(), value(number))),
            _ => answers.push((number, held.get(op.key()).cloned().unwrap_or(Value::Nil))),
        }
        Outcome::Ok(RegisterRet::Done)
    };
    let simulation = Simulation { operations, clients: 4, doubt_permille: 50, seed };
    let mut all = simulation.run(&Register::default(), Value::Nil, choose, answer);
    for (number, operation) in all.iter_mut().enumerate() {
        let key = operation.op.key().clone();
        operation.op = if number % 2 == 0 {
            RegisterOp::Write { key, value: value(number) }
        } else {
            RegisterOp::Read { key }
        };
    }
    let mut rng = Seed(seed).stream("wrong").rng();
    let wrong = (seed % 2 == 1).then(|| (rng.pick(&answers).0, rng.pick(&answers).1.clone()));
    for (number, saw) in answers.into_iter().chain(wrong) {
        all[number].outcome = all[number].outcome.clone().map(|_| RegisterRet::Saw(saw));
    }
    all
}

/// Checks operations while their history grows, in steps of about so many events.
fn validity_while_growing(operations: &Operations<RegisterVocabulary>, step: u64) -> Validity {
    let checker = Linearizability::new(Register::default(), RegisterVocabulary).of(Subject::History);
    let (mut check, mut builder) = (checker.incremental().expect("it has one"), HistoryBuilder::new());
    let (mut rng, budget) = (Seed(step).rng(), Budget::unlimited());
    for event in history(&RegisterVocabulary, operations).events() {
        builder.push(event.to_event()).expect("it is from a history");
        if rng.chance(1, step) {
            check.advance(builder.history(), &budget);
        }
    }
    let verdict = check.finish(&builder.seal(), &budget, &Unwatched).expect("it can be decoded");
    assert_eq!(verdict, check_operations(&Register::default(), operations, &budget));
    verdict.validity
}

#[test]
fn an_answer_after_a_key_was_judged_is_judged_too() {
    let validity = |seed: u64| {
        validity_while_growing(&simulated(40, 5, |n| Value::Int(n as i64 % 14), seed), 1 + seed % 5)
    };
    let invalid = (0..scaled(1_000)).filter(|seed| validity(*seed) == Validity::Invalid).count();
    assert!((scaled(200)..=scaled(500)).contains(&invalid), "{invalid}");
}

#[test]
fn a_late_read_is_compared_with_the_final_state() {
    let validity =
        |seed: u64| validity_while_growing(&simulated(60, 8, |n| Value::Int(n as i64), seed), 1 + seed % 3);
    let invalid = (0..scaled(2_000)).filter(|seed| validity(*seed) == Validity::Invalid).count();
    assert!((scaled(600)..=scaled(1_000)).contains(&invalid), "{invalid}");
}

#[test]
fn a_long_key_is_judged_as_a_short_one() {
    for value in [|n| Value::Int(n as i64), |n: usize| Value::str(&n.to_string())] {
        let validities = [0, 1].map(|seed| validity_while_growing(&simulated(20_000, 1, value, seed), 5_000));
        assert_eq!(validities, [Validity::Valid, Validity::Invalid]);
    }
}

/// A campaign that accepts stale reads must still learn of the value that nobody wrote.
#[test]
fn a_late_key_with_another_class_of_anomaly_is_shown_on_request() {
    let mut text = String::new();
    for key in 0..20 {
        let seen = if key == 19 { 777 } else { 1 };
        for (f, value) in [("write", 1), ("write", 2), ("read", seen)] {
            for kind in ["invoke", "ok"] {
                text += &format!("{{:process 0 :type :{kind} :f :{f} :key {key} :value {value}}}\n");
            }
        }
    }
    let history = elenchus_core::format::read(text.as_bytes(), None).expect("it is EDN").history;
    let checker = Linearizability::new(Register::default(), RegisterVocabulary).of(Subject::History);
    let classes = |budget: Budget| {
        let anomalies = checker.check(&history, &budget).expect("it can be decoded").anomalies;
        Vec::from_iter(anomalies.into_iter().map(|anomaly| anomaly.class))
    };
    assert_eq!(classes(Budget::unlimited()), ["stale-read"; 8]);
    let all = classes(Budget::unlimited().with_every_class());
    assert_eq!((all.len(), &*all[0], &*all[1]), (9, "stale-read", "never-written"));
}
