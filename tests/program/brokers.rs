//! The workloads `queue` and `log`, with the broker of `examples/broker`.

use crate::common::live::turn;
use crate::common::{Store, is_here, json, skip};
use std::fs;

/// Tests a copy of the example whose server has this bug. Returns the store and what was printed, unless the test is
/// skipped.
#[track_caller]
fn trial(workload: &str, bug: &str, flags: &str, code: i32) -> Option<(Store, String)> {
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
    Some((store, Vec::from_iter(said.split_whitespace()).join(" ")))
}

#[test]
fn a_correct_queue_is_drained_of_its_backlog() {
    let Some((store, said)) = trial("queue", "no-bug", "--backlog 200 --ordered --require-recovery", 0)
    else {
        return;
    };
    assert!(
        said.contains("confirmed messages were delivered") && said.contains("the order was kept"),
        "{said}"
    );
    assert!(!store.latest().join("report/losses.png").exists());
    fs::copy(store.latest().join("history.jsonl"), store.0.join("copy.jsonl")).unwrap();
    let (exit, said) = store.run("check copy.jsonl");
    assert!(exit == Some(254) && said.contains("directory"), "{said}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_backlog_that_no_fault_met_is_no_pass() {
    let Some((_, said)) = trial("queue", "no-bug", "--backlog 2000 --rate 15", 2) else { return };
    assert!(said.contains("of 2000 messages before the last fault"), "{said}");
}

#[test]
#[ignore = "waits for the loss timeout; the gate runs it"]
fn gate_only_lost_messages_are_listed_and_plotted() {
    let Some((store, said)) = trial("queue", "drop-unacknowledged", "--loss-timeout 1s", 1) else {
        return;
    };
    let verdict = &json(&store.latest().join("verdicts.json"))["verdicts"][0];
    let row = &verdict["figures"]["losses"]["rows"][0];
    assert!(verdict["class"] == "lost" && row["node"] == "n1" && row["missing"].as_u64() > Some(0), "{said}");
    let page = fs::read_to_string(store.latest().join("report/index.html")).unwrap();
    assert!(page.contains("id=\"losses\"") && page.contains("<rect class=\"d-guilty\""));
    assert!(store.latest().join("report/losses.png").is_file());
}

#[test]
#[ignore = "waits for the loss timeout; the full suite runs it"]
fn full_only_a_forgotten_queue_or_log_is_data_loss() {
    for workload in ["queue", "log"] {
        let Some((_, said)) = trial(workload, "forget", "", 1) else { return };
        assert!(said.contains(&format!("says that the {workload} no longer exists")), "{said}");
    }
    trial("log", "no-bug", "--require-recovery", 0);
}
