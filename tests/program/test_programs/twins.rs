//! A built-in model and its twin in Python give the same verdicts.

use super::write;
use crate::common::parallel::side_by_side;
use crate::common::{Store, is_here};
use serde_json::Value;
use std::process::Command;

const TWINS: &str = include_str!("twins.py");

fn compare(histories: usize) {
    if !is_here("python3") {
        return;
    }
    side_by_side(&["cas-register", "fifo-queue", "counter"], |model| {
        let store = Store::new("twins");
        let twin = format!("{model}_twin.py");
        write(&store, &twin, TWINS);
        let mut generate = Command::new("python3");
        assert!(
            generate
                .args([&twin, *model, &histories.to_string()])
                .current_dir(&store.0)
                .status()
                .unwrap()
                .success()
        );
        let files = Vec::from_iter((0..histories).map(|number| format!("{model}-{number}.jsonl"))).join(" ");
        let verdicts = |model: &str| -> Vec<Value> {
            let (_, said) = store.run(&format!("check {files} --json --model {model}"));
            let results = said.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            results.map(|result| result["validity"].clone()).collect()
        };
        let built_in = verdicts(model);
        assert_eq!(verdicts(&twin), built_in, "{model}");
        let count = |validity: &str| built_in.iter().filter(|it| *it == validity).count();
        assert!(
            count("invalid") >= histories / 8 && count("valid") + count("invalid") == histories,
            "{built_in:?}"
        );
    });
}

#[test]
fn generated_histories_get_the_same_verdicts() {
    compare(24);
}

#[test]
#[ignore = "slow"]
fn full_only_many_generated_histories_get_the_same_verdicts() {
    compare(500);
}
