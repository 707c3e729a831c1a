//! The recorder, as a user's test sees it: it needs no other crate.

use elenchus_checkers::transactions::Step::{Read, Write};
use elenchus_checkers::{Recorder, Validity, Verdict, json};
use elenchus_core::random::Seed;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

thread_local! {
    static IS_RACY: Cell<bool> = const { Cell::new(false) };
}

#[derive(Default)]
struct Map(Mutex<BTreeMap<u32, u32>>);

impl Map {
    async fn insert(&self, key: u32, value: u32) -> Option<u32> {
        let earlier = self.0.lock().unwrap().get(&key).copied();
        tokio::task::yield_now().await;
        let replaced = self.0.lock().unwrap().insert(key, value);
        if IS_RACY.get() { earlier } else { replaced }
    }
}

include!("readme.rs");

#[test]
fn the_example_of_the_readme_catches_a_racy_map() {
    IS_RACY.set(true);
    let panic = std::panic::catch_unwind(the_map_is_linearizable).expect_err("the race is found");
    let message = panic.downcast_ref::<String>().expect("a message");
    assert!(message.starts_with("invalid: ") && message.contains("\n  → process"), "{message}");
    assert_eq!(message.matches(" process ").count(), 2, "two inserts found the key absent: {message}");
    std::fs::remove_file(message.split('\'').nth(1).expect("a path")).expect("the history was saved");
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

    let recorder = Recorder::new();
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
                let result = Some(rng.below(2)).filter(|_| write.is_none());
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
    assert_eq!(shown, ["Some(1500) → 0", "None → 1499"], "{verdict}");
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

    let recorder = Recorder::new();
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
    let (register, recorder) = (Mutex::new(0), Recorder::new());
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
