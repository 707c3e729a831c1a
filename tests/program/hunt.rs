//! Hunts, and live trials that run side by side.

use crate::campaign::{has_begun, wait_until};
use crate::common::live::{User, command, nothing_left, signal, turn};
use crate::common::verdicts::Verdicts;
use crate::common::{Store, expect_code, json, needs, processes_naming, refused, text};
use nix::sys::signal::Signal;
use std::fs;
use std::process::Stdio;

const MEMORY: &str = "hunt --system memory --time-limit 500ms --budget 1s --seed 1 --jobs 2";
const WRITE_SKEW: &str = "--rate 500 --workload write-skew --transaction-isolation snapshot-isolation";

#[track_caller]
fn expect(store: &Store, words: &str, code: i32, part: &str) -> String {
    let (ended, said) = store.run(words);
    assert!(ended == Some(code) && said.contains(part), "{words}: {ended:?}\n{said}");
    said
}

#[test]
fn a_finding_has_a_campaign_file_that_runs_it_again() {
    let store = Store::new("hunt-finding");
    let broken = format!("{MEMORY} {WRITE_SKEW}");
    let said = expect(&store, &broken, 1, "isolation/G2-item in ");
    let file = said.lines().rev().find_map(|line| line.strip_prefix("  campaign: ")).expect("a file");
    expect(&store, &format!("test {file} --time-limit 1s"), 1, "");
    Verdicts::of(&store.0.join("store/latest")).expect_anomaly("isolation", "G2-item");
    expect(&store, &format!("shrink {file} --budget 1ms"), 2, "isolation/G2-item: nothing was run");
}

#[test]
fn store_latest_is_the_first_finding_of_a_hunt() {
    let store = Store::new("hunt-latest");
    expect(&store, "test --system memory --time-limit 200ms --rate 500", 0, "Valid");
    let broken = format!("{MEMORY} {WRITE_SKEW}");
    expect(&store, &broken, 1, "store/latest now points at the trial of the first finding");
    expect(&store, "check store/latest", 1, "G2-item");
    expect(&store, "report --bundle store/latest", 0, "");

    // The link is still ours when the hunt's directory is gone.
    fs::rename(store.0.join("store/write-skew"), store.0.join("moved")).unwrap();
    expect(&store, "test --system memory --time-limit 200ms --rate 500", 0, "Valid");
    expect(&store, "check store/latest", 0, "linearizab");
}

#[test]
fn a_merged_hunt_needs_all_its_shards() {
    let store = Store::new("hunt-shards");
    expect(&store, &format!("{MEMORY} --rate 100 --shard 1/2 --fail-on invalid"), 0, "findings: 0");
    expect(&store, "merge store --fail-on invalid", 2, "1 of the hunt's shards are missing");
    expect(&store, &format!("{MEMORY} --rate 100 --shard 2/2 --fail-on invalid"), 0, "findings: 0");
    expect(&store, "merge store --fail-on invalid", 0, "findings: 0");
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_hunt_stops_a_trial_that_outlasts_its_budget_and_does_not_pass_without_a_result() {
    let store = Store::new("hunt-deadline");
    let hunt = "hunt --system memory --rate 10 --time-limit 1h --budget 1s --seed 1 --fail-on invalid --junit junit.xml";
    expect(&store, hunt, 2, "no trial has ended");
    assert!(fs::read_to_string(store.0.join("junit.xml")).unwrap().contains("errors=\"1\""));
    let mut left = store.0.join("store/register/hunt-1").read_dir().unwrap().flatten();
    assert!(left.all(|entry| entry.path().is_file()));
}

#[test]
fn what_a_hunt_would_ignore_is_refused() {
    for (words, part) in [
        ("hunt --sim", "campaign --sim"),
        ("hunt --budget 0s", "--budget"),
        ("hunt --test-count 2", "--test-count"),
        ("hunt --shard 1/2", "--seed"),
        ("hunt --system etcd --at 127.0.0.1:1 --jobs 2", "one at a time"),
        ("hunt --set test-count=2", "--test-count"),
    ] {
        refused(&Vec::from_iter(words.split(' ')), &[part]);
    }
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_parallel_trials_end_with_their_hunt_which_then_resumes() {
    let _turn = turn();
    for end in [Signal::SIGINT, Signal::SIGKILL] {
        let store = Store::new(&format!("hunt-{end}"));
        let (root, folder) = (store.0.to_str().expect("text"), store.0.join("register/hunt-5"));
        let hunt = |flags: &str| {
            let words =
                format!("hunt --nemesis none --nodes 3 --rate 100 --seed 5 --jobs 2 --store {root} {flags}");
            command(User::Nobody, &Vec::from_iter(words.split(' ')))
        };
        let limit = if end == Signal::SIGINT { "--time-limit 60s" } else { "--time-limit 4s" };
        let mut child = hunt(limit).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
        wait_until("two trials at once", || has_begun(&folder, 0) && has_begun(&folder, 1));
        signal(child.id(), end);
        let code = child.wait().expect("it ends").code();
        wait_until("the end of the nodes", || processes_naming(root).is_empty());
        let trials =
            || folder.read_dir().expect("it exists").flatten().map(|it| it.path()).filter(|it| it.is_dir());
        if end == Signal::SIGINT {
            assert_eq!(code, Some(255));
            assert_eq!(
                Vec::from_iter(trials().map(|it| json(&it.join("trial.json"))["end"].take())),
                ["interrupted"; 2]
            );
        } else {
            let output = hunt(&format!("{limit} --budget 1s")).output().expect("it starts");
            expect_code(&output, 0);
            assert!(text(&output.stdout).contains("hunt-5\n"), "{}", text(&output.stdout));
            assert_eq!(trials().count(), 0);
        }
        nothing_left(&store);
    }
}

#[test]
#[ignore = "slow: .ci/full runs it"]
fn full_only_a_node_that_cannot_start_again_is_a_finding() {
    if !needs::is_here("redis-server") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("hunt-down"));
    let campaign = r#"
        system = "redis"
        nemesis = "none"
        time-limit = "3s"
        schedule = [{ at = "1s", for = "500ms", fault = { kill = { nodes = "n1" } } }]
        log-events.started = "Ready to accept"
        cluster.role.server.command = [
            "sh", "-c", "mkdir lock || { echo 'fatal: stale lock'; seq 20; exit 1; }; exec redis-server redis.conf",
        ]
    "#;
    fs::write(store.0.join("down.toml"), campaign).expect("it is written");
    let said = expect(&store, "hunt down.toml --budget 1s", 1, "crashes/exit-");
    for part in
        ["with the message `fatal: stale lock`", "each log event: started", "never reached: rewrote its AOF"]
    {
        assert!(said.contains(part), "{said}");
    }
}
