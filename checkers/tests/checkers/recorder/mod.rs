//! The recorder, as a user's test sees it: it needs no other crate.

mod readme;
mod rounds;

use elenchus_checkers::transactions::Step::{Read, Write};
use elenchus_checkers::{Recorder, StepModel, Validity, Verdict, json};
use elenchus_core::random::Seed;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::time::Duration;

/// The message of an assertion that must fail. The history that it saved is removed.
fn failure(assertion: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(assertion)).expect_err("the assertion fails");
    let message = *panic.downcast::<String>().expect("a message");
    if let Some(path) = message.split([' ', '\'']).find(|word| word.ends_with(".jsonl")) {
        std::fs::remove_file(path).expect("the history was saved");
    }
    message
}

#[track_caller]
fn is(verdict: Verdict, validity: Validity, why: &str) {
    assert!(verdict.validity == validity && verdict.why.contains(why), "{verdict}");
}

/// Swaps a register's value.
fn swap(state: &mut u32, value: &u32) -> u32 {
    std::mem::replace(state, *value)
}

#[test]
fn a_dropped_handle_is_indeterminate_and_a_failure_is_not() {
    for (fails, seen, validity) in [
        (false, 0, Validity::Valid),
        (false, 1, Validity::Valid),
        (false, 7, Validity::Invalid),
        (true, 0, Validity::Valid),
        (true, 1, Validity::Invalid),
    ] {
        let recorder = Recorder::new();
        let mut client = recorder.client();
        let call = client.invoke(1);
        if fails {
            call.fail()
        } else {
            drop(call)
        }
        client.invoke(2).ok(0);
        client.invoke(3).ok(if seen == 0 { 2 } else { seen });
        is(recorder.check_linearizable(0, swap), validity, "");
    }
}

#[test]
fn what_was_not_checked_does_not_pass() {
    let recorder = Recorder::new();
    let (mut one, mut other) = (recorder.client(), recorder.client());
    drop(one.invoke(1));
    is(recorder.check_linearizable(0, swap), Validity::Unknown, "1 client recorded nothing");
    other.invoke(1).fail();
    is(recorder.check_linearizable(0, swap), Validity::Unknown, "no operation succeeded");
    let call = one.invoke(2);
    other.invoke(3).ok(2);
    is(recorder.check_linearizable(0, swap), Validity::Unknown, "1 operation still in flight");
    call.ok(0);
    is(recorder.check_linearizable(0, swap), Validity::Valid, "");
    is(
        recorder.check_linearizable(0, |_, _| panic!("a mistake in the model")),
        Validity::Unknown,
        "step function",
    );
    (0..100).for_each(|_| one.invoke(4).fail());
    is(recorder.check_linearizable(0, swap), Validity::Unknown, "only 2 of 104");

    let recorder = Recorder::new().allow_sequential();
    recorder.client().invoke(("put", "x", Some(1))).ok(Some(77));
    recorder.client().invoke(("get", "x", None)).ok(Some(1));
    is(recorder.check_as("kv"), Validity::Unknown, "the result 77");
}

/// Two calls overlap, or follow each other, and each ends in any way.
#[test]
fn a_step_function_and_the_built_in_model_agree_on_random_histories() {
    let mut invalid = 0;
    for seed in 0..2_000 {
        let (mut rng, recorder) = (Seed(seed).rng(), Recorder::new());
        let mut clients = [recorder.client(), recorder.client()];
        for _ in 0..4 {
            let (overlaps, mut open) = (rng.chance(1, 2), Vec::new());
            for client in &mut clients {
                let write = rng.chance(1, 2).then(|| rng.below(2));
                let result = write.is_none().then_some(rng.below(2));
                open.push((
                    client.invoke((if write.is_some() { "write" } else { "read" }, (), write)),
                    result,
                ));
                if !overlaps || open.len() == 2 {
                    for (call, result) in open.drain(..) {
                        match rng.below(6) {
                            0 => drop(call),
                            1 => call.fail(),
                            _ => call.ok(result),
                        }
                    }
                }
            }
        }
        let own = recorder.check_linearizable(None, |state, (_, (), write)| {
            *state = write.or(*state);
            state.filter(|_| write.is_none())
        });
        assert_eq!(own.validity, recorder.check_as("register").validity, "seed {seed}: {own}");
        invalid += usize::from(own.validity == Validity::Invalid);
    }
    assert!((400..1_800).contains(&invalid), "{invalid}");
}

#[test]
fn a_late_stale_read_is_shown_with_the_write_that_it_missed() {
    let recorder = Recorder::new();
    let mut client = recorder.client();
    for value in 1..=2_000 {
        client.invoke(Some(value)).ok(0);
        client.invoke(None).ok(if value == 1_500 { 1_499 } else { value });
    }
    let verdict = recorder.check_linearizable(0, |state, write| {
        *state = write.unwrap_or(*state);
        if write.is_some() { 0 } else { *state }
    });
    let shown: Vec<_> = verdict.anomalies[0].operations.iter().map(|it| it.text.as_str()).collect();
    assert_eq!(shown, ["Some(1499) → 0", "Some(1500) → 0", "None → 1499"], "{verdict}");
}

#[test]
fn results_that_contradict_each_other_from_far_apart_are_both_shown() {
    let recorder = Recorder::new();
    let (mut one, mut other) = (recorder.client(), recorder.client());
    let call = one.invoke(("write", 1));
    other.invoke(("write", 2)).ok(0);
    call.ok(0);
    one.invoke(("read", 0)).ok(1);
    (0..500).for_each(|_| one.invoke(("ping", 0)).ok(0));
    one.invoke(("read", 0)).ok(2);
    let verdict = recorder.check_linearizable(0, |state, (name, value)| {
        *state = if *name == "write" { *value } else { *state };
        if *name == "read" { *state } else { 0 }
    });
    assert_eq!(verdict.validity, Validity::Invalid, "{verdict}");
    let shown = verdict.anomalies[0].operations.iter().filter(|it| it.text.contains("read"));
    assert_eq!(shown.count(), 2, "{verdict}");
}

#[test]
fn a_client_keeps_its_locks_and_its_session_after_a_timeout() {
    let recorder = Recorder::new();
    let mut client = recorder.client();
    client.invoke(("acquire", "a", ())).ok(());
    drop(client.invoke(("acquire", "b", ())));
    client.invoke(("release", "a", ())).ok(());
    client.invoke(("release", "b", ())).ok(());
    recorder.assert_valid_as("owned-mutex");
    recorder.client().invoke(("release", "a", ())).ok(());
    is(recorder.check_as("owned-mutex"), Validity::Invalid, "release");

    let recorder = Recorder::new().allow_sequential();
    let mut client = recorder.client();
    client.invoke(vec![Write(1, 1)]).ok(vec![vec![]]);
    drop(client.invoke(vec![Write(2, 1)]));
    client.invoke(vec![Read(2)]).ok(vec![vec![]]);
    recorder.client().invoke(vec![Read(1), Read(2)]).ok(vec![vec![1], vec![1]]);
    recorder.assert_isolation("list-append", "strong-session-serializable");
    client.invoke(vec![Read(1)]).ok(vec![vec![]]);
    is(recorder.check_isolation("list-append", "strong-session-serializable"), Validity::Invalid, "");
}

#[test]
fn a_check_beside_running_clients_raises_no_false_alarm() {
    let (register, recorder) = (Mutex::new(0), Recorder::new().allow_sequential());
    std::thread::scope(|scope| {
        let run = |first: u32| {
            let (register, mut client) = (&register, recorder.client());
            scope.spawn(move || {
                for value in first..first + 2_000 {
                    client.invoke(value).ok(swap(&mut register.lock().unwrap(), &value));
                }
            })
        };
        let threads = [run(1), run(10_000), run(20_000)];
        while !threads.iter().all(|thread| thread.is_finished()) {
            assert_ne!(recorder.check_linearizable(0, swap).validity, Validity::Invalid);
        }
    });
    recorder.assert_linearizable(0, swap);
}

#[test]
fn a_built_in_model_checks_refusals_and_names_what_does_not_fit() {
    let recorder = Recorder::new();
    let mut client = recorder.client();
    client.invoke(("write", "x", json!(1))).ok(None);
    client.invoke(("read", "y", json!(null))).ok(None);
    client.invoke(("read", "x", json!(null))).ok(Some(1));
    client.invoke(("cas", "x", json!([1, 2]))).fail();
    recorder.assert_valid_as("cas-register");
    is(recorder.check_as("regster"), Validity::Unknown, "unknown model `regster`");
    is(recorder.check_as("stack"), Validity::Unknown, "does not fit the model");
    client.invoke(("cas", "x", json!([1, 2]))).refused();
    is(recorder.check_as("cas-register"), Validity::Invalid, "cas");
}

#[test]
fn write_skew_is_snapshot_isolation_but_not_serializable() {
    let recorder = Recorder::new();
    let (mut one, mut other) = (recorder.client(), recorder.client());
    let call = one.invoke(vec![Read(1), Write(2, 1)]);
    other.invoke(vec![Read(2), Write(1, 1)]).ok(vec![vec![], vec![]]);
    call.ok(vec![vec![], vec![]]);
    one.invoke(vec![Read(1), Read(2)]).ok(vec![vec![1], vec![1]]);
    for model in ["list-append", "rw-register"] {
        recorder.assert_isolation(model, "snapshot-isolation");
        is(recorder.check_isolation(model, "serializable"), Validity::Invalid, "G2-item");
        is(recorder.check_isolation(model, "serial"), Validity::Unknown, "unknown isolation level");
    }
    one.invoke(vec![Write(3, 1), Read(1)]).ok(vec![vec![1]]);
    is(
        recorder.check_isolation("list-append", "read-committed"),
        Validity::Unknown,
        "one list for each step",
    );
}

#[test]
fn several_clients_must_overlap_unless_they_are_meant_to_be_sequential() {
    for (recorder, validity, why) in [
        (Recorder::new(), Validity::Unknown, "no two operations overlapped"),
        (Recorder::new().allow_sequential(), Validity::Valid, ""),
    ] {
        drop(recorder.client().invoke(9));
        recorder.client().invoke(1).ok(0);
        recorder.client().invoke(2).ok(1);
        is(recorder.check_linearizable(0, swap), validity, why);
        recorder.client().invoke(3).ok(1);
        is(recorder.check_linearizable(0, swap), Validity::Invalid, "");
    }
}

#[tokio::test]
async fn a_panic_in_or_between_operations_withdraws_the_pass() {
    for is_in_operation in [false, true] {
        let recorder = Recorder::new();
        let mut client = recorder.client();
        let task = tokio::spawn(async move {
            client.invoke(1).ok(0);
            let _call = is_in_operation.then(|| client.invoke(2));
            panic!("on purpose");
        });
        assert!(task.await.is_err());
        is(recorder.check_linearizable(0, swap), Validity::Unknown, "panicked");
    }
}

type MapOp = (u64, Option<u64>);

/// A map whose writes return nothing.
fn map_model() -> StepModel<'static, BTreeMap<u64, u64>, MapOp, Option<u64>> {
    StepModel::new(BTreeMap::new(), map_step)
}

fn map_step(map: &mut BTreeMap<u64, u64>, &(key, write): &MapOp) -> Option<u64> {
    let Some(value) = write else { return map.get(&key).copied() };
    map.insert(key, value);
    None
}

/// Waves of 32 concurrent operations on a correct map, of which some time out.
fn busy_map() -> Recorder<MapOp, Option<u64>> {
    let recorder = Recorder::new();
    let mut clients: Vec<_> = (0..32).map(|_| recorder.client()).collect();
    let mut rng = Seed(1).rng();
    let mut map = BTreeMap::new();
    for _ in 0..40 {
        let mut calls = Vec::new();
        for client in &mut clients {
            let op = (rng.below(10), rng.chance(1, 2).then(|| rng.below(1 << 30)));
            calls.push((op, client.invoke(op)));
        }
        rng.shuffle(&mut calls);
        let mut answered: Vec<_> =
            calls.into_iter().map(|(op, call)| (map_step(&mut map, &op), call)).collect();
        rng.shuffle(&mut answered);
        answered.into_iter().skip(1).for_each(|(result, call)| call.ok(result));
    }
    recorder
}

#[test]
fn a_busy_map_with_timeouts_is_decided_and_its_lost_write_is_drawn() {
    let recorder = busy_map();
    let keyed = map_model().key(|(key, _)| *key).read_only(|(_, write)| write.is_none());
    recorder.assert_model(&map_model());
    recorder.assert_model(&keyed);
    let mut client = recorder.client();
    client.invoke((7, Some(1))).ok(None);
    client.invoke((7, None)).ok(None);
    let message = failure(|| recorder.assert_model(&keyed));
    let timeline = [
        "    process 32  |---|             (7, Some(1)) → None",
        "  → process 32          |---|     (7, None) → None",
    ];
    assert!(message.lines().skip(1).take(2).eq(timeline), "{message}");
    is(
        recorder.check_model(&map_model().budget(Duration::from_millis(50))),
        Validity::Unknown,
        "StepModel::key",
    );
}

#[test]
fn a_write_that_is_declared_read_only_gives_no_verdict() {
    let model = map_model().key(|(key, _)| *key).read_only(|_| true);
    is(busy_map().check_model(&model), Validity::Unknown, "leave it out of `read_only`");
}
