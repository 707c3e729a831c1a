//! The history that a failed assertion of the library saves, and what `check` says of it.

use crate::common::{Store, elenchus, expect_code, text};
use elenchus_checkers::Recorder;
use elenchus_checkers::transactions::Step::{Read, Write};
use std::panic::{UnwindSafe, catch_unwind};
use std::path::PathBuf;

/// Runs the command that the assertion prints, and compares the two counterexamples. Returns the history.
fn drawn(store: &Store, assertion: impl FnOnce() + UnwindSafe) -> PathBuf {
    let panic = catch_unwind(assertion).expect_err("the assertion fails");
    let message = panic.downcast_ref::<String>().expect("a message");
    let (shown, command) = message.split_once("\nto draw the history: elenchus ").expect("a command");
    let mut words = shlex::split(command).expect("balanced quotes");
    let (history, report) = (store.0.join("saved.jsonl"), store.0.join("report"));
    std::fs::copy(&words[1], &history).and_then(|_| std::fs::remove_file(&words[1])).expect("it was saved");
    words[1] = history.display().to_string();
    *words.last_mut().unwrap() = report.display().to_string();
    let output = elenchus(&words.iter().map(String::as_str).collect::<Vec<_>>());
    expect_code(&output, 1);
    let page = std::fs::read_to_string(report.join("report/index.html")).expect("a page");
    assert!(shown.lines().count() > 2 && page.contains("<svg"), "{shown}");
    for line in shown.lines().skip(1) {
        let (_bar, operation) = line.rsplit_once('|').expect("a timeline");
        assert!(text(&output.stdout).contains(operation.trim()), "no `{line}` in\n{}", text(&output.stdout));
    }
    history
}

#[test]
fn check_finds_the_same_counterexample_for_a_built_in_model() {
    let recorder = Recorder::new();
    let mut client = recorder.client();
    drop(client.invoke(("write", "y", Some(1))));
    client.invoke(("write", "x", Some(1))).ok(None);
    client.invoke(("write", "x", Some(2))).ok(None);
    client.invoke(("read", "x", None)).ok(Some(1));
    drawn(&Store::new("library-model"), || recorder.assert_valid_as("register"));
}

#[test]
fn check_finds_the_same_anomaly_of_transactions() {
    let recorder = Recorder::new();
    recorder.client().invoke(vec![Read(1), Write(2, 1)]).ok(vec![vec![], vec![]]);
    recorder.client().invoke(vec![Read(2), Write(1, 1)]).ok(vec![vec![], vec![]]);
    drawn(&Store::new("library-isolation"), || recorder.assert_isolation("rw-register", "serializable"));
}

#[test]
fn check_draws_the_verdict_of_an_own_model_unless_the_history_has_changed() {
    let (store, recorder) = (Store::new("library-own"), Recorder::new());
    let mut client = recorder.client();
    drop(client.invoke(0));
    client.invoke(1).ok(1);
    client.invoke(2).ok(2);
    let add = |sum: &mut u32, amount: &u32| {
        *sum += amount;
        *sum
    };
    let history = drawn(&store, || recorder.assert_linearizable(0, add));
    let saved = std::fs::read_to_string(&history).unwrap();
    let shortened = saved.trim_end().rsplit_once('\n').unwrap().0.to_owned();
    for changed in [shortened, saved.replace("\"invalid\"", "\"valid\"")] {
        std::fs::write(&history, changed).unwrap();
        let (code, said) = store.run("check saved.jsonl");
        assert!(code == Some(2) && said.contains("has changed"), "{said}");
    }
}
