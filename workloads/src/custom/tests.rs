use super::*;
use elenchus_core::generator::Context;
use elenchus_core::generator::simulate::{Pretend, simulate};
use elenchus_core::plain::to_json;
use elenchus_core::process::Slot;
use elenchus_core::random::Seed;
use elenchus_core::time::Time;
use serde_json::{Value as Json, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

fn spec(mut json: Json) -> CustomSpec {
    json.as_object_mut().expect("an object").entry("keys").or_insert(json!(1));
    serde_json::from_value(json).expect("a valid workload")
}

fn drawn(spec: &CustomSpec, seed: u64, count: usize) -> Vec<Call> {
    let mut operations = Operations::new(spec, Seed(seed), None);
    (0..count).map(|_| operations.draw(Slot(0)).expect("no program can fail")).collect()
}

fn values(value: Json, count: usize) -> Vec<Json> {
    let calls = drawn(&spec(json!({"operations": [{"f": "f", "value": value}]})), 1, count);
    calls.iter().map(|call| to_json(&call.value).expect("plain")).collect()
}

#[test]
fn arguments_have_the_form_that_was_written() {
    assert_eq!(values(json!(["previous", "unique"]), 2), [json!([null, 1]), json!([1, 2])]);
    assert_eq!(values(json!(["unique", "previous"]), 2), [json!([1, null]), json!([2, 1])]);
    assert_eq!(values(json!({"text": "a{unique};"}), 2), [json!("a1;"), json!("a2;")]);
    let object = json!({"object": {"a": {"constant": ["unique"]}, "b": true, "c": "null"}});
    assert_eq!(values(object, 1), [json!({"a": ["unique"], "b": true, "c": null})]);
    let numbers = |value| values(value, 200).iter().filter_map(Json::as_i64).collect::<BTreeSet<_>>();
    assert_eq!(numbers(json!("small")), (0..=4).collect());
    assert_eq!(numbers(json!({"one-of": [9, {"between": [-2, -1]}]})), [-2, -1, 9].into());
    assert_eq!(numbers(json!({"between": [i64::MIN, i64::MAX]})).len(), 200);
}

#[test]
fn an_argument_is_a_result_of_the_same_key() {
    let pay = json!({"f": "pay", "value": {"result-of": "reserve", "at": "/id", "except": [0]}});
    let spec = spec(json!({"keys": 3, "operations-per-key": 20, "operations": [{"f": "reserve"}, pay]}));
    let mut operations = Operations::new(&spec, Seed(1), None);
    let mut ids = BTreeSet::new();
    let mut payments = 0;
    for number in 0..600 {
        let call = operations.draw(Slot(0)).expect("no program can fail");
        let result = |id: i64| Outcome::Ok(elenchus_core::plain::from_json(json!({ "id": id })));
        let outcome = match (call.f, number % 4) {
            ("pay", _) => {
                assert!(ids.contains(&(call.key.clone(), call.value.clone())), "{call:?}");
                payments += 1;
                result(-1)
            }
            (_, 0) => Outcome::info("timeout"),
            (_, 1) => result(0),
            _ => {
                ids.insert((call.key.clone(), Value::Int(number)));
                result(number)
            }
        };
        operations.complete(Slot(0), &call, &outcome);
    }
    assert!(payments > 150, "{payments}");
}

#[test]
fn wrong_arguments_are_refused() {
    for (value, words) in [
        (json!("uniqe"), "{ constant = \"uniqe\" }"),
        (json!({"between": [2, 1]}), "lower one first"),
        (json!({"one-of": []}), "at least one"),
        (json!({"result-of": "f", "at": "id"}), "begins with a slash"),
        (json!({"result-of": "f", "path": "/id"}), "unknown field `path`"),
        (json!({"text": "{uniqe}"}), "braces"),
        (json!({"text": "{unique"}), "braces"),
        (json!({"from": 1, "to": 2}), "one key"),
        (json!([{"range": 1}]), "unknown generator `range`"),
        ((0..40).fold(json!(1), |inner, _| json!([inner])), "nested"),
    ] {
        let why = Argument::try_from(value).expect_err(words);
        assert!(why.contains(words), "{why}");
    }
}

#[test]
fn the_seed_decides_the_operations_by_their_weights_and_keys_are_replaced() {
    let operations = json!([{"f": "a", "weight": 3, "value": "random"}, {"f": "b"}]);
    let spec = spec(json!({"keys": 2, "operations-per-key": 100, "operations": operations}));
    let calls = drawn(&spec, 7, 1000);
    assert_eq!(calls, drawn(&spec, 7, 1000));
    assert_ne!(calls, drawn(&spec, 8, 1000));
    assert!((700..800).contains(&calls.iter().filter(|call| call.f == "a").count()));
    let mut uses = BTreeMap::new();
    calls.iter().for_each(|call| *uses.entry(&call.key).or_insert(0) += 1);
    assert!(uses.values().all(|count| *count <= 100), "{uses:?}");
    assert!(uses.values().filter(|count| **count < 100).count() <= 2, "{uses:?}");
}

/// Answers everything except this operation.
struct Broken(&'static str);

impl Pretend<Call, Value> for Broken {
    fn call(&mut self, call: &Call) -> (Duration, Outcome<Value>) {
        let outcome = if call.f == self.0 { Outcome::not_done("read-only") } else { Outcome::Ok(Value::Nil) };
        (Duration::from_millis(1), outcome)
    }
}

/// The time, the process and the name of each operation of the final phase, on three nodes.
fn final_phase(spec: &CustomSpec, broken: &'static str) -> Vec<(Time, u32, &'static str)> {
    let mut phase = FinalPhase::new(
        spec,
        &Shape { seed: Seed(1), concurrency: 3, nodes: 3 },
        false,
        Duration::ZERO,
        None,
    );
    let calls = simulate(&mut phase, &mut Broken(broken), Context::new(3), 10_000).invocations();
    calls.into_iter().map(|(time, process, call)| (time, process.0, call.f)).collect()
}

#[test]
fn final_operations_follow_in_order_on_every_node() {
    let finals = json!([{"f": "drain"}, {"f": "size"}]);
    let calls = final_phase(&spec(json!({"operations": [{"f": "put"}, {"f": "take"}], "final": finals})), "");
    let calls: Vec<_> = calls.into_iter().map(|(_, process, f)| (f, process)).collect();
    let (before, finals) = calls.split_at(calls.len() - 6);
    assert_eq!(before.iter().map(|(f, _)| *f).collect::<BTreeSet<_>>(), ["put", "take"].into());
    assert_eq!(finals, [("drain", 0), ("drain", 1), ("drain", 2), ("size", 0), ("size", 1), ("size", 2)]);
}

#[test]
fn a_broken_operation_gets_the_whole_recovery_time() {
    let calls = final_phase(&spec(json!({"operations": [{"f": "put"}, {"f": "get"}]})), "put");
    let (time, _, f) = *calls.last().expect("operations");
    assert!(f == "put" && (30..31).contains(&time.since(Time::ZERO).as_secs()), "{f} at {time}");
    assert!((0..3).all(|node| calls.iter().any(|(_, process, f)| (*process, *f) == (node, "get"))));
}

#[test]
fn the_final_wait_begins_when_every_node_has_answered() {
    let spec = spec(json!({"operations": [{"f": "put"}], "final": [{"f": "size"}]}));
    let shape = Shape { seed: Seed(1), concurrency: 3, nodes: 3 };
    let mut phase = FinalPhase::new(&spec, &shape, false, Duration::from_secs(40), None);
    let calls = simulate(&mut phase, &mut Broken(""), Context::new(3), 10_000).invocations();
    let seconds: Vec<_> =
        calls.iter().map(|(time, _, call)| (call.f, time.since(Time::ZERO).as_secs())).collect();
    assert_eq!(seconds, [[("put", 0); 3], [("size", 40); 3]].concat());
}
