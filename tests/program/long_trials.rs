//! What long trials need: early violations, compressed traces, larger limits, and an orderly end on a full disk.

use crate::common::live::turn;
use crate::common::verdicts::{Verdicts, expect_why};
use crate::common::{Store, needs, program, text};
use std::fs;
use std::process::Command;

#[test]
fn a_trial_ends_at_its_first_violation() {
    let (store, _turn) = (Store::new("fail-fast"), turn());
    let (code, said) = store.run(
        "test --store . --bug follower-read --nemesis partition --rate 300 --seed 1 --time-limit 10m --fail-fast",
    );
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("violation found after") && said.contains("--fail-fast ended"), "{said}");
    let history = fs::read_to_string(store.latest().join("history.jsonl")).unwrap();
    let (_, after) = history.split_once(r#""f":"violation""#).expect("a note");
    let (before_final_reads, _) = after.split_once(r#""phase":"final""#).expect("a final phase");
    assert!(!before_final_reads.contains(r#""type":"invoke""#));
    assert!(store.latest().join("report/index.html").is_file());
    assert!(!store.latest().join(".early-violation").exists());
    assert!(!store.latest().join("trace/n1.jsonl").exists());
    fs::remove_file(store.latest().join("verdicts.json")).unwrap();
    store.run("check latest");
    Verdicts::of(&store.latest()).expect("consensus", "valid");
}

#[test]
fn a_correct_system_runs_to_its_end() {
    let store = Store::new("fail-fast-correct");
    let (code, said) =
        store.run("test --store . --system memory -w set --rate 500 --time-limit 2s --fail-fast");
    assert_eq!(code, Some(0), "{said}");
    let (code, said) =
        store.run("test --store . --sim --seed 1 -w append --rate 40 --time-limit 5s --fail-fast");
    assert_eq!(code, Some(0), "{said}");
    fs::remove_file(store.latest().join("consensus.json")).unwrap();
    let (code, said) = store.run("check latest");
    assert_eq!(code, Some(2), "{said}");
    expect_why(Verdicts::of(&store.latest()).expect("consensus", "unknown"), "consensus.json is missing");
}

#[test]
fn a_long_simulation_fails_fast_and_its_compressed_traces_can_be_used() {
    let store = Store::new("fail-fast-sim");
    // The faults of all eight hours are drawn in advance, which is quick only if they are rare.
    let long = "--time-limit 8h --nemesis-interval 1m";
    let (code, said) =
        store.run(&format!("test --store . --sim --seed 1 --bug follower-read {long} --fail-fast"));
    assert!(code == Some(1) && said.contains("--fail-fast ended"), "{said}");
    assert!(
        store.latest().join("trace/n1.jsonl.gz").is_file() && !store.latest().join("trace/n1.jsonl").exists()
    );
    assert_eq!(crate::common::json(&store.latest().join("plan.json"))["check-timeout"], "2880s");
    let (code, said) = store.run("replay latest");
    assert!(code == Some(1) && said.contains("identical"), "{said}");
    assert_eq!(store.run("check-trace latest").0, Some(0));
    let trace = store.latest().join("trace/n1.jsonl.gz");
    let bytes = fs::read(&trace).unwrap();
    fs::write(&trace, &bytes[..bytes.len() / 2]).unwrap();
    let (code, said) = store.run("check-trace latest");
    assert!(code == Some(254) && said.contains("n1.jsonl.gz"), "{said}");
}

#[test]
fn a_trial_stops_before_its_disk_is_full() {
    let disk = tempfile::tempdir().unwrap();
    let script = r#"mount -t tmpfs -o size=8m none "$1" && echo mounted &&
        "$0" test --store "$1" --sim --seed 1 --time-limit 8h; echo "exit $?"; ls "$1/latest/report""#;
    let output =
        Command::new("unshare").args(["-rm", "sh", "-c", script, program()]).arg(disk.path()).output();
    let said = output.map(|output| text(&output.stdout)).unwrap_or_default();
    if !said.starts_with("mounted") {
        return needs::skip("namespaces", "a small disk needs a mount namespace");
    }
    let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
    for words in ["MiB of disk space were left", "valid linearizability", "exit 2", "index.html"] {
        assert!(said.contains(words), "{words}: {said}");
    }
}
