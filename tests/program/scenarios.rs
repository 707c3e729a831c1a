//! Scenarios: the library, those of a campaign, and what the verdict and the report say about them.

use crate::common::live::turn;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, events};
use serde_json::Value;
use std::path::PathBuf;

/// Runs `test` on a campaign with this text, checks the exit code, and returns the output.
#[track_caller]
fn test(store: &Store, campaign: &str, flags: &str, code: i32) -> String {
    std::fs::write(store.0.join("campaign.toml"), campaign).unwrap();
    let (exit, said) = store.run(&format!("test campaign.toml --store . --seed 1 {flags}"));
    assert_eq!(exit, Some(code), "{said}");
    said
}

/// The runs of the latest trial, from the verdict `faults`.
fn runs(store: &Store) -> Vec<Value> {
    let verdicts = Verdicts::of(&store.latest());
    verdicts.find("faults").unwrap()["figures"]["scenarios"].as_array().unwrap().clone()
}

/// The reason why the verdict `faults` of the latest trial is `unknown`.
#[track_caller]
fn why_unknown(store: &Store) -> String {
    Verdicts::of(&store.latest()).expect("faults", "unknown")["why"].to_string()
}

fn manual(page: &str) -> String {
    std::fs::read_to_string(PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("docs").join(page)).unwrap()
}

const SMALL: &str = "sim = true\nnodes = 3\nrate = 100\n";

#[test]
fn every_scenario_of_the_library_hits_and_is_documented() {
    let store = Store::new("scenarios-library");
    test(&store, SMALL, "--nemesis scenarios --time-limit 60s --rate 50", 0);
    let (runs, page) =
        (runs(&store), std::fs::read_to_string(store.latest().join("report/index.html")).unwrap());
    let library: toml::Table = toml::from_str(include_str!("../../src/settings/scenarios.toml")).unwrap();
    for (name, scenario) in library["scenario"].as_table().unwrap() {
        assert!(runs.iter().any(|run| run["name"] == **name && run["missed"].is_null()), "{name}: {runs:?}");
        assert!(page.contains(&format!("{name}</th>")), "{name}");
        let url = scenario["source"].as_str().unwrap();
        let reference = manual("reference/scenarios.md");
        assert!(reference.contains(&format!("| `{name}` |")) && reference.contains(url), "{name}");
    }
    let (code, said) = store.run("replay latest");
    assert!(code == Some(0) && said.contains("identical"), "{said}");
}

#[test]
fn a_fresh_read_exposes_a_deposed_leader_and_the_trial_shrinks() {
    let store = Store::new("scenarios-shrink");
    test(&store, SMALL, "--scenarios deposed-leader --bug stale-read --time-limit 6s --timeout 10s", 1);
    let (code, said) = store.run("shrink latest --runs 20");
    assert_eq!(code, Some(0), "{said}");
    let (code, said) = store.run("replay latest/shrunk/shrunk.json");
    assert_eq!(code, Some(1), "{said}");
}

#[test]
fn drawn_faults_come_before_the_scenarios() {
    let store = Store::new("scenarios-beside");
    test(&store, SMALL, "--nemesis clock,scenarios --scenarios full-restart --time-limit 10s", 0);
    let began = |f: &str| -> Vec<u64> {
        let events = events(&store.latest()).into_iter();
        let injections = events.filter(|event| event["f"] == f && event["value"]["phase"] == "inject");
        injections.map(|event| event["time"].as_u64().unwrap() / 1_000_000_000).collect()
    };
    assert!(began("clock").last().unwrap() < &5 && began("kill")[0] >= 5);
}

#[test]
fn the_example_of_the_guide_hits() {
    let store = Store::new("scenarios-guide");
    let guide = manual("guides/scenarios.md");
    let example = guide.split("```toml\n").nth(1).unwrap().split("```").next().unwrap();
    test(&store, example, "--sim --rate 100 --time-limit 10s", 0);
    let runs = runs(&store);
    assert!(runs.iter().any(|run| run["missed"].is_null()), "{runs:?}");
}

/// Kills a follower, and waits until it logs its start.
fn restart_until(pattern: &str) -> String {
    format!(
        "nodes = 3\nrate = 100\ntime-limit = '4s'\n[scenario.mine]\nsteps = [\n\
         {{ fault = {{ kill = {{ nodes = 'follower' }} }}, for = '100ms' }},\n\
         {{ wait = 'log', pattern = '{pattern}', node = 'follower', timeout = '2s' }}]"
    )
}

#[track_caller]
fn waits_for_a_line_of_the_follower(store: &Store, flags: &str, pattern: &str) {
    test(store, &restart_until(pattern), flags, 0);
    let events = events(&store.latest());
    let killed = events.iter().find(|event| event["value"]["phase"] == "injected").unwrap();
    let logged = events.iter().find(|event| event["f"] == "log").unwrap();
    assert_eq!(logged["value"]["node"], killed["value"]["proof"]["nodes"][0]);
}

#[test]
fn a_step_waits_for_a_trace_line() {
    let store = Store::new("scenarios-trace");
    waits_for_a_line_of_the_follower(&store, "--sim", "Receive");
    test(&store, &restart_until("never logged"), "--sim", 2);
    let why = why_unknown(&store);
    assert!(why.contains("mine (missed: step 2: no log line matched `never logged` in time)"), "{why}");
}

#[test]
fn a_step_waits_for_a_log_line_of_a_live_node() {
    let _turn = turn();
    waits_for_a_line_of_the_follower(&Store::new("scenarios-log"), "", "[a-z]");
}

#[test]
fn unsupported_scenarios_are_left_out_visibly_unless_they_are_named() {
    let store = Store::new("scenarios-left-out");
    let said = test(&store, SMALL, "--protocol quorum --nemesis scenarios --time-limit 8s", 0);
    assert!(said.contains("left out: scenario dead-leader: the system has no leader"), "{said}");
    assert!(said.contains("unsupported scenarios: crash-after-election, dead-leader"), "{said}");
    let said = test(&store, SMALL, "--protocol quorum --scenarios dead-leader", 254);
    assert!(said.contains("dead-leader: the system has no leader"), "{said}");
    let said = test(&store, "system = 'memory'", "--nemesis scenarios", 254);
    assert!(said.contains("supports no scenario"), "{said}");
}

#[test]
fn a_trial_that_is_too_short_for_a_scenario_is_unknown() {
    let store = Store::new("scenarios-short");
    test(&store, SMALL, "--nemesis scenarios --time-limit 200ms", 2);
    let why = why_unknown(&store);
    assert!(why.contains("none ran with all its steps (try a longer --time-limit)"), "{why}");
}

#[test]
fn mistakes_are_rejected_with_their_line() {
    let store = Store::new("scenarios-mistakes");
    for (step, words) in [
        ("{ sleep = '2' }", "`2` is not a duration"),
        ("{ wait = 'election' }", "new-leader"),
        ("{ wait = 'write', pattern = 'x' }", "only takes"),
        ("{ wait = 'write', count = 0 }", "`count` must be"),
        ("{ wait = 'log', pattern = '(' }", "step 2: regex"),
        ("{ wait = 'log', pattern = 'x', node = 'n9' }", "unknown node `n9`"),
        ("{ for = '1s' }", "needs one of"),
        ("{ heal = 'pause' }", "step 2: no `pause` is active"),
        ("{ fault = [] }", "a list of them"),
        ("{ fault = { kill = { nodes = 'leeder' } } }", "placeholders leader, new-leader"),
        ("{ fault = { kill = { nodes = 'new-leader' } } }", "only known after"),
        ("{ fault = { compact = { nodes = 'leader' } } }", "unknown fault `compact`"),
    ] {
        let campaign = format!(
            "sim = true\n[scenario.mine]\nsteps = [\n{{ fault = {{ kill = {{ nodes = 'n1' }} }} }},\n{step}]"
        );
        let said = test(&store, &campaign, "", 254);
        assert!(said.contains(words) && (said.contains("line 5") || said.contains(":5")), "{step}: {said}");
    }
    let said = test(&store, SMALL, "--scenarios dead-leeder", 254);
    assert!(said.contains("unknown scenario `dead-leeder`") && said.contains("dead-leader"), "{said}");
    let said = test(&store, SMALL, "--scenarios dead-leader --nemesis kill", 254);
    assert!(said.contains("would be ignored"), "{said}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_the_further_scenarios_pass_a_correct_cluster_and_fail_a_broken_one() {
    let (store, _turn) = (Store::new("scenarios-further"), turn());
    for (scenario, bug) in [
        ("fading-leader --sim", "stale-read"),
        ("lagging-follower --sim", "vote-ignores-log"),
        ("stutter --sim", "double-apply"),
        ("long-pause --sim", "follower-read"),
        ("stalled-sync --sim", "ack-before-sync"),
        ("blackout --sim", "vote-ignores-log"),
        ("forgetful-quorum --sim", "ack-before-sync"),
        ("outlived-follower --sim", "forget-log-tail"),
        ("crash-in-recovery", "forget-log-tail"),
    ] {
        let flags = format!("--nodes 3 --rate 100 --time-limit 45s --scenarios {scenario}");
        test(&store, "name = 'further'", &flags, 0);
        test(&store, "name = 'further'", &format!("{flags} --bug {bug}"), 1);
    }
}
