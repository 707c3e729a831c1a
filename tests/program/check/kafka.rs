//! Kafka's histories, with transactions and consumer groups.

use crate::common::sample::size;
use crate::common::{Store, elenchus, is_here, program, text};
use std::process::Command;

#[test]
fn the_checker_agrees_with_an_independent_simulator() {
    if !is_here("python3") {
        return;
    }
    let simulator = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/kafka/histories.py");
    let histories = size("200", "2000");
    let output = Command::new("python3").args([simulator, "compare", program(), histories]).output().unwrap();
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
}

/// Checks these operations, each an `f`, its value, its outcome and its result. Returns the output and the report.
#[track_caller]
fn check(operations: &[[&str; 4]], code: i32) -> String {
    let store = Store::new("kafka");
    let mut history = String::new();
    let mut producer = 1;
    for [f, value, outcome, result] in operations {
        let process = if *f == "txn" { producer } else { 0 };
        producer += u8::from(*outcome == "info");
        let extra = if *f == "assign" { ":seek-to-beginning? true" } else { "" };
        for (kind, value) in [(&"invoke", value), (outcome, result)] {
            history += &format!("{{:type :{kind} :process {process} :f :{f} :value {value} {extra}}}\n");
        }
    }
    let [path, report] = ["history.edn", "out"].map(|name| store.0.join(name));
    std::fs::write(&path, history).unwrap();
    let output = elenchus(&["check", path.to_str().unwrap(), "--report", report.to_str().unwrap()]);
    let said = text(&output.stdout) + &text(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{said}");
    said + &std::fs::read_to_string(report.join("report/index.html")).unwrap_or_default()
}

const SENDS: &str = "[[:send 0 1] [:send 0 2]]";
const COMMITTED: [&str; 4] = ["txn", SENDS, "ok", "[[:send 0 [0 1]] [:send 0 [1 2]]]"];
const REWIND: [&str; 4] = ["assign", "[0]", "ok", "[0]"];

fn poll(result: &str) -> [&str; 4] {
    ["poll", "[[:poll]]", "ok", result]
}

#[test]
fn a_torn_transaction_is_drawn_as_calls_of_the_driver() {
    for transaction in [COMMITTED, ["txn", SENDS, "info", SENDS]] {
        let said = check(&[transaction, REWIND, poll("[[:poll {0 [[1 2]]}]]")], 1);
        for words in [
            "torn transaction",
            "beginTransaction()",
            "send(0, 1)",
            "nothing, but later messages",
            "2 at offset 1",
        ] {
            assert!(said.contains(words), "{words}");
        }
    }
}

#[test]
fn final_polls_that_stop_early_prove_nothing() {
    let whole = poll("[[:poll {0 [[0 1] [1 2]]}]]");
    check(&[COMMITTED, REWIND, whole], 0);
    check(&[COMMITTED, whole], 2);
    let other = ["txn", "[[:send 0 3]]", "ok", "[[:send 0 [0 3]]]"];
    check(&[other, ["txn", SENDS, "info", SENDS], REWIND, poll("[[:poll {0 [[0 3] [2 1]]}]]")], 2);
    check(&[COMMITTED, whole, REWIND, poll("[[:poll {0 [[0 1]]}]]"), poll("[[:poll {}]]")], 2);
}

const INPUT: [&str; 4] = ["send", "[[:send 0 1]]", "ok", "[[:send 0 [0 1]]]"];
const NEXT_INPUT: [&str; 4] = ["send", "[[:send 0 2]]", "ok", "[[:send 0 [1 2]]]"];
const REWIND_BOTH: [&str; 4] = ["assign", "[0 1]", "ok", "[0 1]"];
const FIRST: &str = "[[:poll] [:send 1 10] [:commit-offsets]]";
const SECOND: &str = "[[:poll] [:send 1 11] [:commit-offsets]]";
const TIMED_OUT: [&str; 4] =
    ["txn", FIRST, "info", "[[:poll {0 [[0 1]]}] [:send 1 [0 10]] [:commit-offsets]]"];
const UNANSWERED: [&str; 4] = ["txn", FIRST, "info", FIRST];
const REPEATS: [&str; 4] = ["txn", SECOND, "ok", "[[:poll {0 [[0 1]]}] [:send 1 [2 11]] [:commit-offsets]]"];
const GOES_ON: [&str; 4] = ["txn", SECOND, "ok", "[[:poll {0 [[1 2]]}] [:send 1 [2 11]] [:commit-offsets]]"];

#[test]
fn the_offsets_of_a_commit_that_timed_out_share_the_fate_of_its_messages() {
    let visible = poll("[[:poll {0 [[0 1] [1 2]] 1 [[0 10] [2 11]]}]]");
    let aborted = poll("[[:poll {0 [[0 1] [1 2]] 1 [[2 11]]}]]");
    let history = |second, last| [INPUT, NEXT_INPUT, TIMED_OUT, second, REWIND_BOTH, last];
    assert!(check(&history(REPEATS, visible), 1).contains("consumed-twice"));
    assert!(check(&history(GOES_ON, aborted), 1).contains("never-consumed"));
    assert!(check(&history(GOES_ON, visible), 0).contains("consumed 2 messages exactly once\n"));
    assert!(check(&history(REPEATS, aborted), 0).contains("consumed 1 message exactly once\n"));
}

#[test]
fn a_transaction_without_results_excuses_a_gap_only_if_it_may_have_committed() {
    let marker = ["send", "[[:send 1 12]]", "ok", "[[:send 1 [4 12]]]"];
    let history = |last| [INPUT, NEXT_INPUT, UNANSWERED, GOES_ON, marker, REWIND_BOTH, poll(last)];
    let said = check(&history("[[:poll {0 [[0 1] [1 2]] 1 [[0 10] [2 11] [4 12]]}]]"), 0);
    assert!(said.contains("not counting 1 transaction whose input or outcome is unknown"), "{said}");
    let said = check(&history("[[:poll {0 [[0 1] [1 2]] 1 [[2 11] [4 12]]}]]"), 1);
    assert!(said.contains("never-consumed"), "{said}");
}
