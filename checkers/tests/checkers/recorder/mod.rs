//! The recorder, as a user's test sees it: nothing here names `elenchus-core`.

use elenchus_checkers::transactions::Step::{Read, Write};
use elenchus_checkers::{Recorder, Validity, Verdict, json};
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
    is(recorder.check_linearizable(0, swap), Validity::Unknown, "no operation succeeded");
    drop(one.invoke(1));
    is(recorder.check_linearizable(0, swap), Validity::Unknown, "no operation succeeded");
    let call = one.invoke(2);
    other.invoke(3).ok(2);
    is(recorder.check_linearizable(0, swap), Validity::Unknown, "1 operation still in flight");
    call.ok(0);
    is(recorder.check_linearizable(0, swap), Validity::Valid, "");
    is(recorder.check_linearizable(0, |_, _| panic!("a mistake in the model")), Validity::Unknown, "");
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
