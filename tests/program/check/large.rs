//! Histories of many blocks: errors keep their lines, and `--memory` covers the history.

use super::fed;
use super::registers::history_with;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, elenchus, expect_code, refused, text};

#[test]
fn the_last_block_is_read_as_the_first() {
    let (store, lines) = (Store::new("blocks"), history_with(&[("a", 20_000, true)]));
    let output = fed(&["check", "--json", "-"], lines.as_bytes());
    expect_code(&output, 1);
    Verdicts::printed(&output.stdout).expect_anomaly("linearizability", "stale-read");

    let output = elenchus(&["check", &store.file("torn.jsonl", &lines[..lines.len() - 5])]);
    expect_code(&output, 0);
    assert!(text(&output.stderr).contains("the last line (40002) is truncated"));
    for (value, line) in [(":7}", "line 15,"), (":19999}", "line 39999,")] {
        refused(
            &["check", &store.file("wrong.jsonl", lines.replace(value, ":}"))],
            &[line, "expected a value"],
        );
    }
}

#[test]
fn the_memory_that_a_check_asks_for_is_enough() {
    let store = Store::new("memory");
    let file = store.file("h.jsonl", history_with(&[("a", 300_000, false)]));
    let output = elenchus(&["check", &file, "--memory", "2MiB"]);
    expect_code(&output, 2);
    let said = text(&output.stdout);
    let needed = said.split_once("up to about ").and_then(|(_, rest)| rest.split(' ').next()).expect(&said);
    expect_code(&elenchus(&["check", &file, "--memory", needed]), 0);
}
