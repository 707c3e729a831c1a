//! The search against brute force, through the whole protocol, with a model in this process.

use super::calls::{Call, Recorded};
use super::search::{Progress, Search, Strategy};
use super::timeline::Timeline;
use super::*;
use crate::linearizability::tests::oracle::is_linearizable;
use crate::synthetic::Simulation;
use elenchus_core::figure;
use elenchus_core::model::Model;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::Process;
use elenchus_core::program::Trouble;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use serde_json::{Value as Json, json};
use std::time::Duration;

/// A number from 0 to 3. `read` returns it, `write` sets it, `add` returns the new number, `swap` is refused unless the
/// number is its argument, and `drift` may or may not add 1.
fn next_states(state: i64, f: &str, argument: i64, kind: &str, result: Option<i64>) -> Vec<i64> {
    let returns = |expected: i64, after: i64| {
        Vec::from_iter((kind == "info" || result == Some(expected)).then_some(after))
    };
    match (f, kind) {
        ("read", _) => returns(state, state),
        ("write", _) => vec![argument],
        ("add", _) => returns((state + argument) % 4, (state + argument) % 4),
        ("swap", "refused") => Vec::from_iter((state != argument).then_some(state)),
        ("swap", _) => Vec::from_iter((state == argument).then_some(3 - state)),
        // Its name says that it only reads.
        ("get-and-clear", _) => returns(state, 0),
        _ => vec![state, (state + 1) % 4],
    }
}

struct Dial;

impl Model for Dial {
    type Op = Call;
    type Ret = Value;
    type Key = ();
    type State = i64;

    fn init(&self, _key: &()) -> i64 {
        0
    }

    fn step(&self, state: &i64, op: &Call, outcome: &Outcome<Value>) -> impl IntoIterator<Item = i64> {
        let definition: Json = serde_json::from_str(&op.definition(outcome)).unwrap();
        answer(*state, &definition)
    }

    fn key(&self, _op: &Call) {}

    fn describe(&self, op: &Call, outcome: &Outcome<Value>) -> String {
        op.text(outcome)
    }
}

fn answer(state: i64, operation: &Json) -> Vec<i64> {
    let text = |name: &str| operation[name].as_str().unwrap();
    next_states(
        state,
        text("f"),
        operation["value"].as_i64().unwrap(),
        text("type"),
        operation["result"].as_i64(),
    )
}

/// The same model as a program. Each state is its own number.
#[derive(Default)]
struct DialProgram {
    operations: Vec<Json>,
}

impl TestProgram for DialProgram {
    fn name(&self) -> &str {
        "dial"
    }

    fn start(&self, _part: Part) -> Result<Box<dyn Connection>, String> {
        Ok(Box::new(DialProgram::default()))
    }
}

impl Connection for DialProgram {
    fn has_keys(&self) -> bool {
        false
    }

    fn exchange(&mut self, request: &str, _limit: Duration) -> Result<String, Trouble> {
        let request: Json = serde_json::from_str(request).unwrap();
        let list = |name: &str| request[name].as_array().unwrap().iter();
        let ok = match request["op"].as_str().unwrap() {
            "reset" => json!(self.operations.clear()),
            "define" => json!(self.operations.extend(list("operations").cloned())),
            "show" => json!({
                "states": Vec::from_iter(list("states").map(Json::to_string)),
                "operations": Vec::from_iter(list("operations").map(|_| Json::Null)),
            }),
            _ => Json::from_iter(list("states").zip(list("operations")).map(|(state, operation)| {
                answer(state.as_i64().unwrap(), &self.operations[operation.as_u64().unwrap() as usize])
            })),
        };
        Ok(json!({ "ok": ok }).to_string())
    }
}

fn correct_history(simulation: Simulation, key: i64) -> Vec<Recorded> {
    let choose = |rng: &mut Rng, _, _: &i64| Call {
        f: (*rng.pick(&["read", "read", "read", "write", "add", "swap", "drift", "get-and-clear"])).into(),
        key: Some(Value::Int(key)),
        value: Value::Int(rng.below(4) as i64),
        partial: None,
    };
    let outcome = |state: &i64, call: &Call| match (&*call.f, call.value.as_int().unwrap()) {
        ("add", amount) => Outcome::Ok(Value::Int((state + amount) % 4)),
        ("swap", expected) if expected != *state => Outcome::Fail(Failure::Refused(None)),
        _ => Outcome::Ok(Value::Int(*state)),
    };
    simulation.run(&Dial, 0, choose, outcome)
}

/// A small history in which some results were replaced.
fn small_history(seed: u64) -> Vec<Recorded> {
    let simulation = Simulation { operations: 10, clients: 1 + seed as usize % 4, doubt_permille: 300, seed };
    let mut operations = correct_history(simulation, 0);
    let mut rng = Seed(seed).stream("results").rng();
    for operation in operations.iter_mut().filter(|operation| operation.outcome.is_ok()) {
        if rng.chance(1, 4) {
            operation.outcome = Outcome::Ok(Value::Int(rng.below(4) as i64));
        }
    }
    operations
}

fn verdict(operations: &[Recorded]) -> Verdict {
    let checker = ProgramModel::new(Arc::new(DialProgram::default()), Subject::History, Vec::new());
    let ignored = Mapping::parse(&["write:result=ignore,drift:result=ignore"]).unwrap();
    checker.with_mapping(&ignored).verdict(operations, &Budget::unlimited()).unwrap()
}

#[test]
fn every_strategy_agrees_with_brute_force() {
    let mut refuted = 0;
    for seed in 0..600 {
        let operations = small_history(seed);
        let is_valid = is_linearizable(&Dial, &operations);
        refuted += usize::from(!is_valid);
        let budget = Budget::unlimited();
        let program = DialProgram::default();
        let mut connection = DialProgram::default();
        let mut session = Session::begin(&program, &mut connection, &budget).unwrap();
        let timeline = Timeline::new(&Vec::from_iter(&operations), &|_| false, &mut session).ok().unwrap();
        for strategy in [Strategy::Sparing, Strategy::Eager, Strategy::Repeating] {
            let mut search = Search::new(strategy, &timeline, &session.initial);
            let progress = loop {
                match search.advance(&timeline, &mut session, 5) {
                    Progress::Unfinished => session.ask_wanted().unwrap(),
                    progress => break progress,
                }
            };
            if is_valid || strategy != Strategy::Repeating {
                assert_eq!(progress == Progress::Linearizable, is_valid, "seed {seed}, {strategy:?}");
            }
        }
    }
    assert!((150..450).contains(&refuted), "{refuted} of the histories are invalid");
}

#[test]
fn the_verdict_agrees_with_brute_force() {
    for seed in 1_000..1_600 {
        let operations = small_history(seed);
        let verdict = verdict(&operations);
        let is_valid = is_linearizable(&Dial, &operations);
        assert_eq!(verdict.validity == Validity::Invalid, !is_valid, "seed {seed}: {verdict}");
        assert!(
            verdict.anomalies.iter().all(|anomaly| anomaly.operations.len() <= 7),
            "seed {seed}: {verdict}"
        );
    }
}

#[test]
fn operations_that_return_at_the_end_agree_with_brute_force_however_many_they_are() {
    const END: u32 = 1_000;
    let mut refuted = 0;
    for seed in 2_000..2_300 {
        let mut operations = small_history(seed);
        let mut rng = Seed(seed).stream("late").rng();
        for operation in operations.iter_mut().filter(|operation| !operation.outcome.is_info()) {
            if rng.chance(1, 3) {
                operation.done = END + operation.call;
            }
        }
        let is_valid = is_linearizable(&Dial, &operations);
        refuted += usize::from(!is_valid);
        // They are possible in every state, and change none.
        let harmless = |call: u32| Recorded {
            process: Process(call),
            op: Call { f: "swap".into(), key: Some(Value::Int(0)), value: Value::Int(9), partial: None },
            outcome: Outcome::Fail(Failure::Refused(None)),
            call,
            done: END + call,
            called: Time::ZERO,
            ended: None,
        };
        operations.extend((100..240).map(harmless));
        let verdict = verdict(&operations);
        assert_eq!(verdict.validity == Validity::Invalid, !is_valid, "seed {seed}: {verdict}");
        assert!(!verdict.why.contains("open at once"), "seed {seed}: {verdict}");
    }
    assert!((50..250).contains(&refuted), "{refuted} of the histories are invalid");
}

#[test]
fn a_read_that_returns_among_the_timeouts_at_the_end_is_checked() {
    let validity = |result: i64| {
        let recorded = |call: u32| Recorded {
            process: Process(call),
            op: Call {
                f: if call < 200 { "drift" } else { "read" }.into(),
                key: None,
                value: Value::Int(0),
                partial: None,
            },
            outcome: Outcome::Ok(Value::Int(result)),
            call,
            done: 1_000 - call,
            called: Time::ZERO,
            ended: None,
        };
        verdict(&Vec::from_iter((0..=200).map(recorded))).validity
    };
    assert_eq!([0, 2, 7].map(validity), [Validity::Valid, Validity::Valid, Validity::Invalid]);
}

#[test]
fn a_violation_is_found_among_many_keys_and_timeouts() {
    let mut operations = Vec::new();
    for key in 0..12 {
        let simulation = Simulation { operations: 400, clients: 5, doubt_permille: 100, seed: key };
        operations.extend(correct_history(simulation, key as i64));
    }
    assert_eq!(verdict(&operations).validity, Validity::Valid);

    let is_read = |operation: &Recorded| &*operation.op.f == "read" && operation.outcome.is_ok();
    let last_read = operations.iter().rposition(is_read).unwrap();
    operations[last_read].outcome = Outcome::Ok(Value::Int(7));
    let verdict = verdict(&operations);
    let blamed = verdict.anomalies[0].operations.iter().find(|exhibit| exhibit.guilty).unwrap();
    assert_eq!((verdict.anomalies[0].key.as_deref(), blamed.call), (Some("11"), operations[last_read].call));
}

/// The classes that a check finds if some are accepted. The operations run one after the other.
fn all_classes(operations: &[(&str, i64, i64)]) -> Vec<String> {
    classes_with_returns(operations, |at| 2 * at + 1)
}

/// Each operation is called at twice its position, and `done` says when it returns.
fn classes_with_returns(operations: &[(&str, i64, i64)], done: fn(u32) -> u32) -> Vec<String> {
    let recorded = |(&(f, argument, result), at): (&(&str, i64, i64), u32)| Recorded {
        process: Process(0),
        op: Call { f: f.into(), key: None, value: Value::Int(argument), partial: None },
        outcome: Outcome::Ok(Value::Int(result)),
        call: 2 * at,
        done: done(at),
        called: Time::ZERO,
        ended: None,
    };
    let operations = Vec::from_iter(operations.iter().zip(0..).map(recorded));
    let checker = ProgramModel::new(Arc::new(DialProgram::default()), Subject::History, Vec::new());
    let verdict = checker.verdict(&operations, &Budget::unlimited().with_every_class()).unwrap();
    assert_eq!(figure::NOT_SEARCHED.of(&verdict), None);
    let mut classes = Vec::from_iter(verdict.anomalies.into_iter().map(|anomaly| anomaly.class));
    classes.sort();
    classes
}

#[test]
fn a_violation_hides_no_later_one_of_its_key() {
    let operations = [("write", 1, 1), ("read", 0, 0), ("read", 0, 0), ("add", 1, 9), ("read", 0, 7)];
    assert_eq!(
        all_classes(&operations),
        ["impossible-add-result", "impossible-read-result", "stale-read-result"]
    );
}

#[test]
fn a_wrong_result_is_not_blamed_on_later_operations() {
    // The second `add` may or may not have taken effect.
    for count in [1, 2] {
        assert_eq!(all_classes(&[("add", 1, 1), ("add", 1, 1), ("read", 0, count)]), ["stale-add-result"]);
    }
}

#[test]
fn a_wrong_result_is_not_blamed_on_an_operation_that_sees_its_effect_before_it_returns() {
    let slow_add = |at| [1, 7, 5][at as usize];
    let classes =
        |count| classes_with_returns(&[("write", 1, 1), ("add", 1, 9), ("read", 0, count)], slow_add);
    assert_eq!(classes(2), ["impossible-add-result"]);
    assert_eq!(classes(0), ["impossible-add-result", "stale-read-result"]);
}

#[test]
fn a_name_says_that_it_reads_only_with_a_whole_word() {
    assert!(["list", "get-all", "GetBalance", "read_log"].into_iter().all(is_named_like_a_read));
    assert!(!["listen", "counter-add", "forget", "", "é"].into_iter().any(is_named_like_a_read));
}
