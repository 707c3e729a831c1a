//! A model that hangs, uses up the memory or crashes affects only its own keys.

use crate::common::live::signal;
use crate::common::{Store, expect_code, json, text};
use crate::program;
use crate::registers::history_with;
use nix::sys::signal::Signal;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

macro_rules! named {
    ($($test:ident,)*) => { &[$((stringify!($test), $test)),*] };
}

/// The tests, with their names. They start in this order, so the longest come first.
pub const ALL: &[(&str, fn())] = named![
    a_model_that_hangs_does_not_affect_other_verdicts_of_a_trial,
    a_long_check_shows_its_progress,
    a_stalled_parent_still_finds_the_keys_that_use_up_the_memory,
    a_step_that_never_returns_does_not_affect_other_keys,
    a_key_that_crashes_the_check_does_not_affect_other_keys,
    a_trial_takes_limits_from_flags_and_warns_of_the_others,
    a_crash_does_not_hide_a_violation_in_a_trial,
    a_step_that_allocates_for_ever_does_not_affect_other_keys,
    a_crash_does_not_affect_the_next_file,
    standard_input_is_not_read_again_after_a_crash,
];

fn elenchus(arguments: &[&str]) -> Output {
    program().args(arguments).output().expect("the program starts")
}

fn write(store: &Store, name: &str, content: String) -> String {
    let path = store.0.join(name);
    std::fs::write(&path, content).expect("our own directory");
    path.to_str().expect("text").to_owned()
}

#[track_caller]
fn line_of(output: &Output) -> serde_json::Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("{e}: {}", text(&output.stdout)))
}

/// Judges a history with a model that misbehaves for the key `stuck`. Returns the output, and how long it
/// took.
fn check_with(model: &str, file: &str, more: &[&str]) -> (Output, Duration) {
    let began = Instant::now();
    let output = elenchus(&[&["check", file, "--model", model, "--json"], more].concat());
    (output, began.elapsed())
}

fn a_step_that_never_returns_does_not_affect_other_keys() {
    let store = Store::new("sleeps");
    let good =
        write(&store, "good.jsonl", history_with(&[("a", 9, false), ("b", 9, false), ("stuck", 1, false)]));
    let (output, took) = check_with("adversary-sleeps", &good, &["--timeout", "1s"]);
    expect_code(&output, 2);
    // Starting two processes on a busy machine takes time as well.
    assert!(took >= Duration::from_secs(1) && took < Duration::from_secs(10), "{took:?}");
    let verdict = &line_of(&output)["verdicts"][0];
    let why = verdict["why"].as_str().expect("a reason");
    assert!(why.starts_with("1 of 3 keys are undecided: the time limit (1s) was reached"), "{why}");
    assert_eq!(verdict["figures"]["keys_unknown"], 1);
    let bad =
        write(&store, "bad.jsonl", history_with(&[("a", 9, true), ("b", 9, false), ("stuck", 1, false)]));
    let (output, _) = check_with("adversary-sleeps", &bad, &["--timeout", "1s"]);
    expect_code(&output, 1);
    let verdict = &line_of(&output)["verdicts"][0];
    assert_eq!(verdict["anomalies"][0]["key"], "\"a\"", "{verdict}");
}

fn a_step_that_allocates_for_ever_does_not_affect_other_keys() {
    let store = Store::new("allocates");
    let keys = [("a", 9, false), ("b", 9, false), ("stuck", 1, false)];
    let file = write(&store, "h.jsonl", history_with(&keys));
    let (output, took) = check_with("adversary-allocates", &file, &["--memory", "64MiB", "--timeout", "60s"]);
    expect_code(&output, 2);
    assert!(took < Duration::from_secs(30), "{took:?}");
    let result = line_of(&output);
    let why = result["verdicts"][0]["why"].as_str().expect("a reason");
    assert!(why.contains("of 3 keys are undecided: the memory limit (64MiB) was reached"), "{why}");
}

fn a_crash_does_not_affect_the_next_file() {
    let store = Store::new("aborts");
    let stuck = write(&store, "stuck.jsonl", history_with(&[("stuck", 1, false)]));
    let free = write(&store, "free.jsonl", history_with(&[("a", 2, true)]));
    let output = elenchus(&["check", &stuck, &free, &stuck, "--model", "adversary-aborts"]);
    expect_code(&output, 1);
    let said = text(&output.stdout);
    let lines: Vec<&str> = said.lines().collect();
    assert!(lines[0].contains("unknown") && lines[0].contains("SIGABRT"), "{said}");
    assert!(lines[1].contains("invalid") && lines[2].contains("unknown"), "{said}");
}

fn a_key_that_crashes_the_check_does_not_affect_other_keys() {
    let store = Store::new("kills");
    // The longest key is examined first, so that nothing is decided when the process crashes.
    let keys = [("stuck", 40, false), ("a", 30, false), ("b", 20, true), ("stuck-too", 10, false)];
    for (adversary, words) in [
        ("adversary-aborts", "the check crashed (killed by SIGABRT)"),
        ("adversary-allocates", "the memory limit (64MiB) was reached"),
    ] {
        let good = [&keys[..2], &keys[3..], &[("b", 20, false)]].concat();
        let good = write(&store, "good.jsonl", history_with(&good));
        let (output, _) = check_with(adversary, &good, &["--memory", "64MiB"]);
        expect_code(&output, 2);
        let verdict = &line_of(&output)["verdicts"][0];
        assert_eq!(
            (&verdict["figures"]["keys"], &verdict["figures"]["keys_unknown"]),
            (&4.into(), &2.into())
        );
        let why = verdict["why"].as_str().expect("a reason");
        assert!(why.starts_with(&format!("2 of 4 keys are undecided: {words}")), "{why}");
        let bad = write(&store, "bad.jsonl", history_with(&keys));
        let (output, _) = check_with(adversary, &bad, &["--memory", "64MiB"]);
        expect_code(&output, 1);
        let verdict = &line_of(&output)["verdicts"][0];
        let figures = &verdict["figures"];
        assert_eq!((&figures["keys_invalid"], &figures["keys_unknown"]), (&1.into(), &2.into()), "{verdict}");
        let anomaly = &verdict["anomalies"][0];
        assert_eq!((&anomaly["key"], &anomaly["class"]), (&"\"b\"".into(), &"nonlinearizable".into()));
        // The evidence is complete: the write of the value that was read, the last write, and the read.
        assert_eq!(anomaly["operations"].as_array().map(Vec::len), Some(3), "{anomaly}");
    }
}

fn a_stalled_parent_still_finds_the_keys_that_use_up_the_memory() {
    let store = Store::new("stalled");
    let keys = [("stuck", 40, false), ("a", 30, false), ("b", 20, false), ("stuck-too", 10, false)];
    let file = write(&store, "h.jsonl", history_with(&keys));
    std::thread::scope(|scope| {
        for stall_ms in [30, 50, 70, 90, 120, 150] {
            let file = &file;
            scope.spawn(move || {
                let line = line_of(&check_with_stalls(file, Duration::from_millis(stall_ms)));
                assert_eq!(line["verdicts"][0]["figures"]["keys_unknown"], 2, "{line}");
            });
        }
    });
}

/// Checks a history with the model that allocates. The parent runs for only a millisecond between its stalls.
fn check_with_stalls(file: &str, stall: Duration) -> Output {
    let mut command = program();
    command.args(["check", file, "--model", "adversary-allocates", "--memory", "64MiB", "--json"]);
    let mut parent = command.stdout(Stdio::piped()).spawn().expect("the program starts");
    while parent.try_wait().expect("our own child").is_none() {
        signal(parent.id(), Signal::SIGSTOP);
        // While the parent is stopped, its child sends several messages and then exceeds the limit.
        if may_have_child(parent.id()) {
            std::thread::sleep(stall);
        }
        signal(parent.id(), Signal::SIGCONT);
        std::thread::sleep(Duration::from_millis(1));
    }
    parent.wait_with_output().expect("our own child")
}

/// Whether a process has a child, or the system does not tell.
fn may_have_child(pid: u32) -> bool {
    let Ok(threads) = std::fs::read_dir(format!("/proc/{pid}/task")) else { return true };
    threads.flatten().any(|thread| {
        let children = std::fs::read_to_string(thread.path().join("children"));
        !children.is_ok_and(|children| children.is_empty())
    })
}

fn standard_input_is_not_read_again_after_a_crash() {
    let store = Store::new("stdin");
    let stuck = write(&store, "h.jsonl", history_with(&[("stuck", 9, false), ("a", 1, false)]));
    let mut command = program();
    command
        .args(["check", "-", "--model", "adversary-aborts"])
        .stdin(File::open(stuck).expect("our own file"));
    expect_code(&command.output().expect("the program starts"), 2);
}

fn a_long_check_shows_its_progress() {
    let store = Store::new("progress");
    let file = write(&store, "h.jsonl", history_with(&[("a", 9, false), ("stuck", 1, false)]));
    let said = text(&check_with("adversary-sleeps", &file, &["--timeout", "4s"]).0.stderr);
    assert!(said.contains("checking, 1 of 2 keys, about "), "{said}");
}

/// The folder of a trial whose history has these keys, and whose model misbehaves.
fn trial_with(store: &Store, adversary: &str, keys: &[(&str, usize, bool)]) -> PathBuf {
    let path = store.0.to_str().expect("text");
    // Only a model that never returns must run into the time limit, also on a slow machine.
    let timeout = if adversary == "adversary-sleeps" { "1s" } else { "60s" };
    let limits = ["--time-limit", "200ms", "--check-timeout", timeout, "--check-memory", "64MiB"];
    let output = elenchus(&[&["test", "--system", "memory", "--store", path], &limits[..]].concat());
    // Only the folder is needed: the history and the verdicts are replaced.
    let folder = store.latest();
    assert_eq!(json(&folder.join("trial.json"))["end"], "completed", "{}", text(&output.stderr));
    let plan = std::fs::read_to_string(folder.join("plan.json")).expect("a plan");
    let mut plan: serde_json::Value = serde_json::from_str(&plan).expect("JSON");
    plan["workload"] = adversary.into();
    std::fs::write(folder.join("plan.json"), plan.to_string()).expect("our own folder");
    std::fs::write(folder.join("history.jsonl"), history_with(keys)).expect("our own folder");
    std::fs::remove_file(folder.join("verdicts.json")).expect("it was there");
    folder
}

fn a_model_that_hangs_does_not_affect_other_verdicts_of_a_trial() {
    for (adversary, words) in [
        ("adversary-sleeps", "the time limit (1s) was reached"),
        ("adversary-allocates", "the memory limit (64MiB) was reached"),
    ] {
        let store = Store::new(adversary);
        let keys = [("a", 9, false), ("b", 9, false), ("stuck", 1, false)];
        let folder = trial_with(&store, adversary, &keys);
        let began = Instant::now();
        expect_code(&elenchus(&["check", folder.to_str().expect("text")]), 2);
        assert!(began.elapsed() < Duration::from_secs(20), "{:?}", began.elapsed());
        let kept = json(&folder.join("verdicts.json"));
        let verdicts = kept["verdicts"].as_array().expect("verdicts");
        let why = verdicts[0]["why"].as_str().expect("a reason");
        assert!(why.contains(&format!("1 of 3 keys are undecided: {words}")), "{why}");
        // The checkers that collect statistics have reported.
        assert_eq!(verdicts.len(), 8, "{kept}");
        assert_eq!((&verdicts[1]["checker"], &kept["validity"]), (&"stats".into(), &"unknown".into()));
        std::fs::remove_file(folder.join("verdicts.json")).expect("it was there");
        expect_code(&elenchus(&["report", folder.to_str().expect("text")]), 0);
        assert_eq!(json(&folder.join("verdicts.json"))["validity"], "unknown");
    }
}

fn a_crash_does_not_hide_a_violation_in_a_trial() {
    let store = Store::new("lied");
    let folder =
        trial_with(&store, "adversary-aborts", &[("stuck", 20, false), ("a", 9, true), ("b", 9, false)]);
    expect_code(&elenchus(&["check", folder.to_str().expect("text")]), 1);
    assert_eq!(json(&folder.join("verdicts.json"))["verdicts"][0]["anomalies"][0]["key"], "\"a\"");
}

fn a_trial_takes_limits_from_flags_and_warns_of_the_others() {
    let store = Store::new("trial-flags");
    let trial = trial_with(&store, "adversary-sleeps", &[("a", 9, false), ("stuck", 1, false)]);
    let page = store.0.join("page");
    let (trial, page) = (trial.to_str().expect("text"), page.to_str().expect("text"));
    let output = elenchus(&["check", trial, "--timeout", "300ms", "--format", "edn", "--report", page]);
    expect_code(&output, 2);
    let said = text(&output.stdout) + &text(&output.stderr);
    for words in ["(300ms) was reached", "--format has no effect", "--report has no effect"] {
        assert!(said.contains(words), "`{words}` is missing in: {said}");
    }
    let output = elenchus(&["check", trial, "--key", "a"]);
    expect_code(&output, 0);
    assert!(
        text(&output.stderr).contains("the options override this trial's plan"),
        "{}",
        text(&output.stderr)
    );
}
