//! Violations that are found while a trial runs.

use crate::common::Store;
use crate::common::live::turn;
use std::fs;

#[test]
fn a_trial_ends_at_its_first_violation() {
    let (store, _turn) = (Store::new("fail-fast"), turn());
    let (code, said) = store.run(
        "test --store . --bug follower-read --nemesis partition --rate 300 --seed 1 --time-limit 100s --fail-fast",
    );
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("violation found after") && said.contains("--fail-fast ended"), "{said}");
    let history = fs::read_to_string(store.latest().join("history.jsonl")).unwrap();
    let (_, after) = history.split_once(r#""f":"violation""#).expect("a note");
    let (before_final_reads, _) = after.split_once(r#""phase":"final""#).expect("a final phase");
    assert!(!before_final_reads.contains(r#""type":"invoke""#));
    assert!(store.latest().join("report/index.html").is_file());
    assert!(!store.latest().join(".early-violation").exists());
}

#[test]
fn a_correct_system_runs_to_its_end() {
    let store = Store::new("fail-fast-correct");
    let (code, said) =
        store.run("test --store . --system memory -w set --rate 500 --time-limit 2s --fail-fast");
    assert_eq!(code, Some(0), "{said}");
    let (code, said) = store.run("plan --sim --fail-fast");
    assert!(code == Some(254) && said.contains("only at its end"), "{said}");
}
