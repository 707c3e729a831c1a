//! The workloads `queue` and `log`, with the broker of `examples/broker`.

use crate::common::live::turn;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, is_here, skip};
use serde_json::Value;
use std::fs;

/// Tests a copy of the example whose server has this bug. Returns the store and the verdicts, unless the test is
/// skipped.
#[track_caller]
fn trial(workload: &str, bug: &str, flags: &str, code: i32) -> Option<(Store, Verdicts)> {
    is_here("python3").then_some(())?;
    let (store, _turn) = (Store::new("brokers"), turn());
    let example = |file: &str| {
        fs::read_to_string(format!("{}/examples/broker/{file}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    };
    let campaign = example(&format!("{workload}.toml"))
        .replace("journal\", \"no-bug\"", &format!("journal\", \"{bug}\""));
    fs::write(store.0.join("campaign.toml"), campaign).unwrap();
    fs::write(store.0.join("broker.py"), example("broker.py")).unwrap();
    let (exit, said) = store.run(&format!("test campaign.toml --store . {flags}"));
    if said.contains("no isolation") {
        skip("namespaces", "the kernel grants no namespaces");
        return None;
    }
    assert_eq!(exit, Some(code), "{said}");
    let verdicts = Verdicts::of(&store.latest());
    Some((store, verdicts))
}

/// Checks that some verdict of this validity has these words in its reason or in one of its anomalies.
#[track_caller]
fn expect_words(verdicts: &Verdicts, validity: &str, words: &str) {
    let mut matching = verdicts.all().iter().filter(|verdict| verdict["validity"] == validity);
    let has_words =
        |verdict: &Value| ["why", "anomalies"].iter().any(|key| verdict[key].to_string().contains(words));
    assert!(matching.any(has_words), "no {validity} verdict says `{words}`: {}", verdicts.0);
}

#[test]
fn a_correct_queue_is_drained_of_its_backlog() {
    let Some((store, verdicts)) = trial("queue", "no-bug", "--backlog 200 --ordered --require-recovery", 0)
    else {
        return;
    };
    expect_words(&verdicts, "valid", "confirmed messages were delivered");
    expect_words(&verdicts, "valid", "the order was kept");
    assert!(!store.latest().join("report/losses.png").exists());
    fs::copy(store.latest().join("history.jsonl"), store.0.join("copy.jsonl")).unwrap();
    let (exit, said) = store.run("check copy.jsonl");
    assert!(exit == Some(254) && said.contains("directory"), "{said}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_backlog_that_no_fault_met_is_no_pass() {
    let Some((_, verdicts)) = trial("queue", "no-bug", "--backlog 2000 --rate 15", 2) else { return };
    expect_words(&verdicts, "unknown", "of 2000 messages before the last fault");
}

#[test]
#[ignore = "waits for the loss timeout; the gate runs it"]
fn gate_only_lost_messages_are_listed_and_plotted() {
    let Some((store, verdicts)) = trial("queue", "drop-unacknowledged", "--loss-timeout 1s", 1) else {
        return;
    };
    let verdict = verdicts.expect("queue", "invalid");
    let row = &verdict["figures"]["losses"]["rows"][0];
    assert!(
        verdict["class"] == "lost" && row["node"] == "n1" && row["missing"].as_u64() > Some(0),
        "{verdict}"
    );
    let page = fs::read_to_string(store.latest().join("report/index.html")).unwrap();
    assert!(page.contains("id=\"losses\"") && page.contains("<rect class=\"d-guilty\""));
    assert!(store.latest().join("report/losses.png").is_file());
}

#[test]
#[ignore = "waits for the loss timeout; the full suite runs it"]
fn full_only_a_forgotten_queue_or_log_is_data_loss() {
    for workload in ["queue", "log"] {
        let Some((_, verdicts)) = trial(workload, "forget", "", 1) else { return };
        expect_words(&verdicts, "invalid", &format!("says that the {workload} no longer exists"));
    }
    trial("log", "no-bug", "--require-recovery", 0);
}
