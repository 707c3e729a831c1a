//! Live trials of the bundled cluster, from the command line to the report.
//!
//! A few run at once ([`turn`]). The long tests are ignored by default:
//! `cargo test --release --test program -- --ignored --nocapture`.

use crate::common::live::{User, command, is_root, nothing_left, signal, turn};
use crate::common::parallel::all_at_once;
use crate::common::steps::{self, WRITES, words};
use crate::common::verdicts::{Verdicts, expect_why};
use crate::common::{Store, events, expect_code, required, skip, text};
use nix::sys::signal::Signal;
use serde_json::Value;
use std::path::Path;
use std::process::{Child, Output, Stdio};
use std::time::{Duration, Instant};

fn run(user: User, store: &Store, arguments: &[&str]) -> Output {
    let path = store.0.to_str().expect("text");
    let mut all = vec!["test", "--store", path];
    all.extend(arguments);
    command(user, &all).output().expect("the program starts")
}

/// Starts a trial, and returns once clients are at work.
fn start(store: &Store, arguments: &[&str]) -> Child {
    let path = store.0.to_str().expect("text");
    let mut all = vec!["test", "--store", path];
    all.extend(arguments);
    let mut child =
        command(User::Myself, &all).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
    let begun = Instant::now();
    while begun.elapsed() < Duration::from_secs(60) {
        let history = store.current().map(|folder| folder.join("history.jsonl"));
        let length = history.and_then(|path| std::fs::metadata(path).ok()).map_or(0, |data| data.len());
        if length > 100_000 {
            return child;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    child.kill().expect("it runs");
    child.wait().expect("it ends");
    panic!("no history after a minute");
}

/// The figures that a default trial must reach.
struct Count {
    ok: usize,
    ok_while_partitioned: usize,
    leaders: usize,
    hit: Vec<String>,
}

impl Count {
    fn of(folder: &Path) -> Count {
        let mut count = Count { ok: 0, ok_while_partitioned: 0, leaders: 0, hit: Vec::new() };
        let mut partitions = 0;
        for event in events(folder) {
            let phase = event["value"]["phase"].as_str().unwrap_or_default();
            match (event["type"].as_str(), event["f"].as_str(), phase) {
                (Some("ok"), ..) => {
                    count.ok += 1;
                    count.ok_while_partitioned += usize::from(partitions > 0);
                }
                (_, Some("partition"), "injected") => partitions += 1,
                (_, Some("partition"), "healed") => partitions -= 1,
                (_, Some("leader"), _) => count.leaders += 1,
                _ => {}
            }
            if event["value"]["proof"]["hit"] == Value::Bool(true) {
                let f = event["f"].as_str().unwrap_or_default().to_owned();
                if !count.hit.contains(&f) {
                    count.hit.push(f);
                }
            }
        }
        count
    }
}

/// The seed of a trial in which leaders are killed twice and each kind of fault is injected.
const SEED: [&str; 2] = ["--seed", "2"];

#[track_caller]
fn a_good_trial(user: User, arguments: &[&str], leaders_min: usize) {
    let _turn = turn();
    let store = Store::new("good");
    let output = run(user, &store, arguments);
    expect_code(&output, 0);
    // Printed if an assertion below fails: the seed, and which faults hit.
    println!("{}{}", text(&output.stdout), text(&output.stderr));
    let folder = store.latest();
    let count = Count::of(&folder);
    // Every write is synced, so the machine's disk decides how many there are. `evidence` has found them enough.
    let Count { ok, ok_while_partitioned, .. } = count;
    assert!(ok_while_partitioned * 20 >= ok, "{ok_while_partitioned} of {ok} ok while partitioned");
    assert!(count.leaders >= leaders_min, "{} leaders, the first included", count.leaders);
    for fault in ["partition", "kill", "pause", "clock"] {
        assert!(count.hit.iter().any(|hit| hit == fault), "{fault} never hit: {:?}", count.hit);
    }
    let page = std::fs::read_to_string(folder.join("report/index.html")).expect("a report");
    assert!(page.contains("</html>"));
    nothing_left(&store);
}

#[test]
fn a_default_trial_is_valid_without_privileges() {
    a_good_trial(User::Nobody, &SEED, 3);
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_default_trial_is_valid_with_proxies() {
    a_good_trial(User::Nobody, &[&SEED[..], &["--isolation", "proxy"]].concat(), 3);
}

#[test]
fn packet_faults_hit_with_namespaces_and_with_proxies() {
    // Some schedules leave three nodes almost no time with a quorum, and the trial is `unknown`.
    let faults = "--nemesis packets,partition --nodes 3 --time-limit 8s --rate 100 --seed 12";
    let faults: Vec<&str> = faults.split(' ').collect();
    let hits = |arguments: &[&str]| {
        let _turn = turn();
        let store = Store::new("packets");
        let output = run(User::Nobody, &store, arguments);
        expect_code(&output, 0);
        println!("{}{}", text(&output.stdout), text(&output.stderr));
        let count = Count::of(&store.latest());
        assert!(count.hit.iter().any(|hit| hit == "packets"), "{:?}", count.hit);
        nothing_left(&store);
    };
    let with_proxies = || hits(&[&faults[..], &["--isolation", "proxy"]].concat());
    let with_namespaces = || {
        if let Err(why) = elenchus_host::local::packets::probe() {
            assert!(!required("namespaces"), "{why}");
            return skip("privileges", &why.to_string());
        }
        hits(&faults);
    };
    all_at_once(&[&with_proxies, &with_namespaces]);
}

#[test]
fn faults_that_need_root_are_refused_without_privileges() {
    let planned = |arguments: &[&str]| {
        let output = command(User::Nobody, &[&["plan"], arguments].concat()).output().expect("it starts");
        (output.status.code(), text(&output.stderr).to_string())
    };
    let described = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/python-client/campaign.toml");
    if !is_root() {
        return skip("privileges", "this user may have rights that others have not");
    }
    for arguments in [&["--nemesis", "resources"][..], &[described, "--nemesis", "resources"]] {
        let (code, why) = planned(arguments);
        assert!(code == Some(254) && (why.contains("root")), "{why}");
    }
    for fault in ["power", "disk"] {
        let (code, why) = planned(&["--nemesis", fault]);
        assert!(code == Some(0) || code == Some(254) && why.contains("/dev/fuse"), "{fault}: {why}");
    }
}

#[test]
fn files_can_be_damaged_without_privileges() {
    let _turn = turn();
    let store = Store::new("damage");
    // The other two nodes have all that the follower loses, once they have committed a write without it.
    let damage = "{ fault.damage = { nodes = 'follower', harm = 'truncate' } }";
    let steps = steps::flags(&[WRITES, damage, WRITES, "{ heal = 'damage' }", WRITES]);
    let flags = format!("--nodes 3 --rate 100 {steps}");
    let output = run(User::Nobody, &store, &words(&flags));
    expect_code(&output, 0);
    assert!(text(&output.stdout).contains("beyond its assumptions: damage"), "{}", text(&output.stdout));
    assert!(Count::of(&store.latest()).hit.iter().any(|hit| hit == "damage"));
    nothing_left(&store);
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_set_and_bank_are_valid_under_faults() {
    let _turn = turn();
    for workload in ["set", "bank"] {
        let store = Store::new(workload);
        // The faults of this seed leave a quorum for most of the time, so that enough is answered.
        let arguments = ["-w", workload, "--time-limit", "8s", "--rate", "500", "--seed", "8"];
        expect_code(&run(User::Myself, &store, &arguments), 0);
        consensus_was_examined(&store.latest());
        nothing_left(&store);
    }
}

/// The nodes' traces have data for every invariant, also when they are judged again by `check-trace`.
#[track_caller]
fn consensus_was_examined(folder: &Path) {
    let verdicts = Verdicts::of(folder);
    let verdict = verdicts.expect("consensus", "valid");
    for figure in
        ["terms", "leaders", "elections", "commits", "entries", "committed", "states", "acknowledgements"]
    {
        assert!(verdict["figures"][figure].as_u64() > Some(0), "{figure}: {verdict}");
    }
    let output = crate::common::elenchus(&["check-trace", "--json", folder.to_str().expect("text")]);
    expect_code(&output, 0);
    let result: Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
    assert_eq!(result["examined"]["committed"], verdict["figures"]["committed"]);
}

#[test]
fn an_interrupted_trial_is_healed_and_judged() {
    let _turn = turn();
    let store = Store::new("interrupt");
    let child = start(&store, &["--time-limit", "60s", "--rate", "500"]);
    signal(child.id(), Signal::SIGINT);
    let output = child.wait_with_output().expect("it ends");
    expect_code(&output, 2);
    expect_why(Verdicts::of(&store.latest()).expect("trial", "unknown"), "interrupted");
    assert!(store.latest().join("report/index.html").is_file());
    nothing_left(&store);
}

#[test]
fn a_killed_trial_can_be_judged_and_healed() {
    let _turn = turn();
    let store = Store::new("killed");
    let mut child = start(&store, &["--time-limit", "60s"]);
    child.kill().expect("it runs");
    child.wait().expect("it ends");
    // `latest` already points to a trial that was killed.
    let folder = store.latest();
    let path = folder.to_str().expect("text");
    let check = crate::common::elenchus(&["check", path]);
    expect_code(&check, 2);
    expect_why(Verdicts::of(&folder).expect("trial", "unknown"), "killed");
    expect_code(&crate::common::elenchus(&["heal", path]), 0);
    assert!(!folder.join("data").exists(), "the nodes' data is left");
    expect_code(&crate::common::elenchus(&["heal", "--store", store.0.to_str().expect("text")]), 0);
    nothing_left(&store);
}

/// Runs a trial with this bug, which must find it.
#[track_caller]
fn expect_found(bug: &str, flags: &str) {
    let store = Store::new(bug);
    expect_code(&run(User::Myself, &store, &words(&format!("--bug {bug} {flags}"))), 1);
    let verdicts = Verdicts::of(&store.latest());
    let anomaly = verdicts.all().iter().find_map(|v| v["anomalies"].get(0));
    let anomaly = anomaly.expect("an invalid verdict names its reason");
    assert!(!anomaly["operations"].as_array().expect("a list").is_empty(), "{anomaly}");
}

#[test]
fn a_leader_that_acknowledges_before_commit_is_found() {
    let _turn = turn();
    // The writes that the isolated leader acknowledges reach no other node.
    let isolation = [
        WRITES,
        "{ fault.partition.cut = 'leader|*' }",
        "{ wait = 'new-leader', timeout = '1m' }",
        WRITES,
        "{ heal = 'partition' }",
    ];
    expect_found("ack-before-commit", &format!("--nodes 3 --rate 500 {}", steps::flags(&isolation)));
}

#[test]
#[ignore = "long: three trials of up to 150 s, and one of 30 s"]
fn the_default_faults_find_three_bugs_within_150_seconds_and_nothing_without_them() {
    let _turn = turn();
    for bug in ["stale-read", "ack-before-commit", "double-apply"] {
        expect_found(bug, "--seed 1 --time-limit 150s --fail-fast");
    }
    expect_code(&run(User::Myself, &Store::new("twin"), &words("--seed 1 --time-limit 30s")), 0);
}

#[test]
#[ignore = "long: twenty trials of 20 s"]
fn twenty_trials_in_a_row_are_valid() {
    // The schedules of these seeds have only one fault that replaces the leader (`elenchus plan`).
    let replaced_once = [101, 102, 104, 114, 115, 117, 118];
    for seed in 100..120u64 {
        eprintln!("seed {seed}");
        let leaders_min = if replaced_once.contains(&seed) { 2 } else { 3 };
        a_good_trial(User::Nobody, &["--seed", &seed.to_string()], leaders_min);
    }
}
