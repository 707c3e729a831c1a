//! The progress check in simulated trials: a livelock is reported, checked again and shrunk.

use crate::common::verdicts::{Verdicts, expect_passed, expect_skipped, expect_why};
use crate::common::{Store, json};

/// Two of three nodes stay up and connected, so the cluster must answer.
const LEADER_STAYS_DEAD: &str = r#"
sim = true
protocol = "zab"
nodes = 3
rate = 20
time-limit = "36s"
nemesis = "none"

[[schedule]]
at = "3s"
for = "27s"
fault = { kill = { nodes = "primaries" } }
"#;
const LIVELOCK: &str = "test dead.toml --bug zab-election-livelock --seed 2";

fn store(name: &str) -> Store {
    let store = Store::new(name);
    std::fs::write(store.0.join("dead.toml"), LEADER_STAYS_DEAD).unwrap();
    store
}

/// Runs a command, expects its exit code, and returns the verdicts. A simulation needs no turn.
#[track_caller]
fn verdicts(store: &Store, words: &str, code: i32) -> Verdicts {
    let (ended, said) = store.run(words);
    assert_eq!(ended, Some(code), "{words}: {said}");
    Verdicts::of(&store.0.join("store/latest"))
}

#[test]
fn a_livelock_is_a_warning_in_the_terminal_and_the_report() {
    let store = store("livelock-warning");
    let (code, said) = store.run(LIVELOCK);
    assert!(code == Some(0) && said.contains("warning: no progress: a quorum"), "{said}");
    let page = std::fs::read_to_string(store.0.join("store/latest/report/index.html")).unwrap();
    assert!(page.contains("Warning: no progress: a quorum"));
    let (code, said) = store.run("check store/latest");
    assert!(code == Some(0) && said.contains("warning: no progress: a quorum"), "{said}");
    let (code, said) = store.run("campaign dead.toml --bug zab-election-livelock --seed 2 --count 1");
    assert!(code == Some(0) && said.contains("warning: no progress: a quorum"), "{said}");
}

#[test]
fn a_livelock_is_a_violation_if_progress_is_required_and_shrinks_to_a_script_that_needs_the_bug() {
    let store = store("livelock-violation");
    let found = verdicts(&store, "test dead.toml --bug zab-election-livelock --seed 4 --require-progress", 1);
    expect_why(found.expect("progress", "invalid"), "active faults: kill of n");
    let checked_again = verdicts(&store, "check store/latest", 1);
    expect_why(checked_again.expect("progress", "invalid"), "no progress: a quorum");

    // The passes divide the time limit among them, so with the usual one a slow machine would try other scripts.
    let (code, said) = store.run("shrink store/latest --runs 40 --budget 1h --jobs 1 --out small");
    assert!(code == Some(0) && said.contains("is killed"), "{said}");
    let mut plan = json(&store.0.join("small/shrunk.json"));
    assert!(plan["script"]["operations"].as_array().unwrap().len() < 100, "{said}");
    assert_eq!(store.run("replay small/shrunk.json").0, Some(1));
    plan["bugs"] = serde_json::json!([]);
    std::fs::write(store.0.join("fixed.json"), plan.to_string()).unwrap();
    let (code, said) = store.run("replay fixed.json");
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn the_correct_protocol_makes_progress_without_its_leader() {
    let verdicts = verdicts(&store("no-livelock"), "test dead.toml --seed 2 --require-progress", 0);
    expect_why(expect_passed(&verdicts, "progress"), "at least 2 of 3 nodes were up");
}

#[test]
fn required_progress_gets_a_long_fault_or_is_unknown() {
    let store = Store::new("progress-planned");
    let test = "test --sim --protocol zab --nodes 3 --rate 20 --nemesis kill --seed 2";
    let correct = verdicts(&store, &format!("{test} --require-progress"), 0);
    expect_why(expect_passed(&correct, "progress"), "the longest wait for a write");
    let broken = verdicts(
        &store,
        &format!("{test} --time-limit 30s --require-progress --bug zab-election-livelock"),
        1,
    );
    expect_why(broken.expect("progress", "invalid"), "no progress: a quorum");
    let optional = verdicts(&store, &format!("{test} --time-limit 8s"), 0);
    expect_why(expect_skipped(&optional, "progress"), "not checked: a stall takes");
    let required = verdicts(&store, &format!("{test} --time-limit 8s --require-progress"), 2);
    expect_why(required.expect("progress", "unknown"), "not checked: a stall takes");
    let campaign =
        "campaign --sim --nodes 3 --rate 20 --nemeses kill --time-limit 4s --require-progress --count 2";
    for command in [campaign.to_owned(), format!("{test} --time-limit 4s --require-progress --test-count 2")]
    {
        let (code, said) = store.run(&format!("{command} --junit junit.xml"));
        let junit = std::fs::read_to_string(store.0.join("junit.xml")).unwrap();
        assert!(junit.contains("<error "), "{junit}");
        assert!(code == Some(2) && said.contains("no trial could have shown a stall"), "{said}");
    }
}

/// With two of five nodes dead, whether a range has a quorum depends on its placement.
const TWO_STAY_DEAD: &str = r#"
sim = true
protocol = "multi-raft"
concurrency = 60
rate = 15
time-limit = "36s"
nemesis = "none"
require-progress = true

[[schedule]]
at = "10s"
for = "25s"
fault = { kill = { nodes = ["n1", "n2"] } }
"#;

#[test]
fn multi_raft_is_checked_per_range_when_two_nodes_are_dead() {
    let store = Store::new("progress-of-ranges");
    std::fs::write(store.0.join("two.toml"), TWO_STAY_DEAD).unwrap();
    let (_, said) = store.run("test two.toml --workload counter --seed 1");
    let verdicts = Verdicts::of(&store.0.join("store/latest"));
    let progress = verdicts.expect("progress", "valid");
    // Only a range's own quorum can last that long here.
    assert!(progress["figures"]["longest_period_ms"].as_u64().unwrap() > 20_000, "{said}");
}
