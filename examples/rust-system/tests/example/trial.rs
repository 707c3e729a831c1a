//! Runs the example as a user would: it has all the `elenchus` commands.

use std::process::{Command, Output};
use tempfile::{NamedTempFile, TempDir};

fn run(arguments: &[&str]) -> (Output, TempDir) {
    let store = TempDir::new().expect("a temporary directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_rust-system"));
    let output = command.args(arguments).arg("--store").arg(store.path()).output();
    (output.expect("the program starts"), store)
}

#[track_caller]
fn expect_code(output: &Output, code: i32) {
    let said = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    assert_eq!(output.status.code(), Some(code), "{}", said.concat());
}

const SHORT: [&str; 9] =
    ["--nodes", "3", "--time-limit", "5s", "--rate", "100", "--nemesis", "kill", "--seed"];

#[test]
fn the_correct_store_is_valid_while_nodes_are_killed() {
    let (output, store) = run(&[&["test", "--system", "shelf"], &SHORT[..], &["3"]].concat());
    expect_code(&output, 0);
    let trial = std::fs::read_to_string(store.path().join("latest/trial.json")).expect("a trial");
    assert!(trial.contains("the first node answers"), "{trial}");
}

#[test]
fn the_bug_is_found_and_the_command_that_repeats_it_names_this_program() {
    // The first node leads, so it is killed. A write right after the restart hides the loss of its key; more
    // clients use more keys at a time.
    let campaign = NamedTempFile::with_suffix(".toml").expect("a temporary file");
    let schedule = "system = \"forgetful\"\nnodes = 3\ntime-limit = \"5s\"\nrate = 100\nconcurrency = 30\n\
                    [[schedule]]\nat = \"2s\"\nfor = \"1s\"\nfault = { kill = { nodes = \"primaries\" } }\n";
    std::fs::write(&campaign, schedule).expect("a temporary file");
    let (output, _store) = run(&["test", campaign.path().to_str().expect("text"), "--seed", "3"]);
    expect_code(&output, 1);
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("again: rust-system test"), "{said}");
}

#[test]
fn its_systems_are_listed_with_the_built_in_ones() {
    let output = Command::new(env!("CARGO_BIN_EXE_rust-system")).arg("list").output().expect("it starts");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("shelf") && said.contains("bundled") && said.contains("register"), "{said}");
}

#[test]
fn its_workload_has_its_own_option() {
    let campaign = NamedTempFile::with_suffix(".toml").expect("a temporary file");
    let text = "system = 'memory'\nworkload = 'batch'\nbatch-steps = 9\ntime-limit = '1s'\nrate = 200";
    std::fs::write(&campaign, text).expect("a temporary file");
    let file = campaign.path().to_str().expect("text");

    let (output, store) = run(&["test", file, "--batch-steps", "7", "--seed", "1"]);
    expect_code(&output, 0);
    let read = |name: &str| std::fs::read_to_string(store.path().join("latest").join(name)).expect("a trial");
    let plan: serde_json::Value = serde_json::from_str(&read("plan.json")).expect("JSON");
    assert_eq!(plan["workload-options"], serde_json::json!({ "batch-steps": 7 }));
    assert!(plan["again"].as_str().is_some_and(|again| again.contains("--batch-steps 7")), "{plan}");
    let steps =
        |line: &str| serde_json::from_str::<serde_json::Value>(line).ok()?["value"].as_array().map(Vec::len);
    assert_eq!(read("history.jsonl").lines().filter_map(steps).max(), Some(7));

    for (flags, why) in [
        (["--batch-steps", "0"], "a batch needs a step"),
        (["--workload", "set"], "line 3: batch-steps: only the workload `batch` has this option"),
    ] {
        let (output, _store) = run(&[&["test", file], &flags[..]].concat());
        expect_code(&output, 254);
        assert!(String::from_utf8_lossy(&output.stderr).contains(why), "{output:?}");
    }
}

#[test]
fn a_program_on_the_library_carries_the_manual() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_without-shelf"));
    command.args(["init", "docs"]).current_dir(&directory).output().expect("it starts");
    let page =
        std::fs::read_to_string(directory.path().join("docs/ARCHITECTURE.md")).expect("it was written");
    assert!(page.starts_with("# Architecture"), "{page}");
}
