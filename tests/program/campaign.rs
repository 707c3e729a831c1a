//! Live campaigns: many trials with real processes from one command.

use crate::common::live::{User, command, nothing_left, signal, turn};
use crate::common::{Store, expect_code, json, text};
use nix::sys::signal::Signal;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// Two workloads by three seeds, one fault. An election takes most of a trial, and at the default rate the rest
/// would be too short for the share of answers that a valid trial needs.
const CAMPAIGN: &str = "campaign --count 3 --workloads register,set --nemesis kill --nodes 3 --time-limit 3s \
                        --nemesis-interval 1s --rate 300 --seed 5 --keep all";

fn campaign(user: User, store: &Store) -> Command {
    let mut arguments: Vec<&str> = CAMPAIGN.split_whitespace().collect();
    arguments.extend(["--store", store.0.to_str().expect("text")]);
    let mut command = command(user, &arguments);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// The lines of the campaign's results; the first one identifies the campaign.
fn results(store: &Store) -> Vec<Value> {
    let text = fs::read_to_string(folder(store).join("results.jsonl")).unwrap_or_default();
    text.split_inclusive('\n')
        .filter(|line| line.ends_with('\n'))
        .map(|line| serde_json::from_str(line).expect("a line of JSON"))
        .collect()
}

fn folder(store: &Store) -> PathBuf {
    store.0.join("register/campaign-5")
}

/// The position, workload, seed and result of each trial.
fn table(store: &Store) -> Vec<[String; 4]> {
    let row = |row: &Value| ["trial", "workload", "seed", "end"].map(|key| row[key].to_string());
    results(store).iter().skip(1).map(row).collect()
}

#[track_caller]
pub fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !is_so() {
        assert!(begun.elapsed() < Duration::from_secs(120), "{what}: not within two minutes");
        std::thread::sleep(Duration::from_millis(50));
    }
}

pub fn has_begun(folder: &Path, trial: usize) -> bool {
    let begins = format!("{trial:05}-");
    let mut trials = fs::read_dir(folder).into_iter().flatten().flatten();
    trials.any(|entry| {
        entry.file_name().to_string_lossy().starts_with(&begins)
            && entry.path().join("history.jsonl").metadata().is_ok_and(|data| data.len() > 3_000)
    })
}

/// Interrupts the campaign in its third trial, resumes it with the same command, and returns the table of all
/// trials.
fn interrupted_and_resumed(user: User) -> Vec<[String; 4]> {
    let store = Store::new(&format!("campaign-{user:?}"));
    let child = campaign(user, &store).spawn().expect("the program starts");
    wait_until("the third trial", || has_begun(&folder(&store), 2));
    signal(child.id(), Signal::SIGINT);
    let output = child.wait_with_output().expect("it ends");
    expect_code(&output, 255);
    assert!(
        text(&output.stderr).contains("the same command resumes the campaign"),
        "{}",
        text(&output.stderr)
    );
    assert_eq!(table(&store).len(), 2, "the interrupted trial runs again");
    nothing_left(&store);
    let output = campaign(user, &store).output().expect("the program starts");
    expect_code(&output, 0);
    assert!(text(&output.stdout).contains("6 trials, 2 already done"), "{}", text(&output.stdout));
    for entry in fs::read_dir(folder(&store)).expect("the campaign's folder").flatten() {
        if entry.path().join("plan.json").exists() {
            assert_eq!(json(&entry.path().join("trial.json"))["end"], "completed");
        }
    }
    nothing_left(&store);
    table(&store)
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_live_campaign_judges_each_trial_and_resumes_after_an_interrupt() {
    let (_turn, store) = (turn(), Store::new("campaign"));
    let output = campaign(User::Myself, &store).output().expect("the program starts");
    expect_code(&output, 0);
    let whole = table(&store);
    assert_eq!(whole.len(), 6, "{whole:?}");
    assert!(whole.iter().all(|[.., end]| end == "\"valid\""), "{whole:?}");
    nothing_left(&store);
    assert_eq!(interrupted_and_resumed(User::Nobody), whole);
}
