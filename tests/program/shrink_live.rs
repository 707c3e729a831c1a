//! `shrink` on live trials. A checker program decides which trials are invalid, so that the outcomes do not
//! depend on timing.

use crate::cluster::{Outside, client};
use crate::common::live::{nothing_left, signal, turn};
use crate::common::{Store, is_here, program_command, required, text};
use nix::sys::signal::Signal;
use std::fs;
use std::process::Stdio;
use std::time::{Duration, Instant};

/// It has no setting that shrinking could drop.
const MEMORY: &str = "system = 'memory'\nrate = 200\ntime-limit = '200ms'\nconcurrency = 5";
const SHRINK: &str = "shrink store/latest --run-checkers";

/// Writes `c.toml` with a checker that reports the class in the file `class` if the shell condition holds.
/// `$1` is the trial's directory.
fn campaign(store: &Store, keys: &str, condition: &str) {
    let script = format!(
        r#"if {condition}; then echo '{{"verdict":"invalid","reason":"found","class":"'$(cat class)'"}}'
           else echo '{{"verdict":"valid","reason":"not found"}}'; fi"#
    );
    fs::write(store.0.join("check.sh"), script).unwrap();
    fs::write(store.0.join("class"), "odd").unwrap();
    let checker = "[[checker]]\nname = 'mine'\ncommand = ['sh', 'check.sh']";
    fs::write(store.0.join("c.toml"), format!("{keys}\n{checker}")).unwrap();
}

/// Runs the program, and checks its exit code and that its output has these words.
#[track_caller]
fn expect(store: &Store, command: &str, code: i32, words: &str) -> String {
    let (exit, said) = store.run(command);
    assert!(exit == Some(code) && said.contains(words), "{command}: {exit:?}\n{said}");
    said
}

fn result(store: &Store) -> String {
    fs::read_to_string(store.0.join("store/latest/shrunk/shrunk.toml")).expect("a result")
}

#[test]
fn the_rate_comes_from_runs_after_the_search_and_the_result_runs_where_it_lies() {
    let (_turn, store) = (turn(), Store::new("shrink-rate"));
    // The trial and the five runs of the search are invalid, and then every other run.
    let count = "echo >> count; n=$(wc -l < count); [ $n -le 6 -o $((n % 2)) = 0 ]";
    campaign(&store, MEMORY, count);
    expect(&store, "campaign c.toml --count 1 --seed 1 --name x --workload set", 1, "");

    expect(&store, "shrink store/latest", 254, "--run-checkers");
    expect(
        &store,
        &format!("{SHRINK} --repeat 3"),
        0,
        "mine/odd with no faults in 0.2 s: reproduced in 1 of 3 runs",
    );
    assert!(result(&store).starts_with("# mine/odd: reproduced in 1 of 3 runs."), "{}", result(&store));
    expect(&store, "test store/latest/shrunk/shrunk.toml --store again", 1, "set on 5 × memory");

    fs::write(store.0.join("store/latest/shrunk/shrunk.toml"), "# tuned").unwrap();
    expect(&store, &format!("{SHRINK} --repeat 3"), 0, "the earlier result is now");
    assert_eq!(fs::read_to_string(store.0.join("store/latest/shrunk/shrunk.1.toml")).unwrap(), "# tuned");
}

#[test]
fn a_rare_violation_is_measured_for_longer_and_one_run_shows_that_it_needs_no_fault() {
    let _turn = turn();
    let store = Store::new("shrink-rare");
    // The search takes three runs, of which the first is invalid. So is the seventh of those after it.
    campaign(&store, MEMORY, "case $1 in */runs/001 | */runs/010) true ;; */runs/*) false ;; esac");
    expect(&store, "test c.toml", 1, "");
    let said = expect(&store, &format!("{SHRINK} --repeat 2"), 2, "did not reproduce in 2 runs");
    assert!(said.contains("It needs no fault."), "{said}");
    expect(&store, SHRINK, 0, "reproduced in 1 of 7 runs");
}

#[test]
fn another_class_does_not_count_and_a_spent_budget_is_reported() {
    let (_turn, store) = (turn(), Store::new("shrink-class"));
    campaign(&store, MEMORY, "true");
    expect(&store, "test c.toml", 1, "");
    fs::write(store.0.join("class"), "even").unwrap();
    let said = expect(&store, &format!("{SHRINK} --budget 1ms"), 2, "nothing was run");
    assert!(said.contains("the budget ran out"), "{said}");
    let said = expect(&store, &format!("{SHRINK} --repeat 1"), 2, "mine/odd: did not reproduce in 3 runs");
    assert!(said.contains("another violation: mine/even") && !said.contains("budget"), "{said}");
    assert!(!store.0.join("store/latest/shrunk/shrunk.toml").exists());
    expect(&store, &format!("{SHRINK} --keep mine --repeat 1"), 0, "reproduced in 1 of 1 run");
}

#[test]
fn heal_finds_the_runs_of_a_killed_shrink_and_foreign_files_stay() {
    let (_turn, store) = (turn(), Store::new("shrink-killed"));
    campaign(&store, MEMORY, "true");
    expect(&store, "test c.toml", 1, "");
    fs::write(store.0.join("runs.jsonl"), "mine, without a line end").unwrap();
    expect(&store, &format!("{SHRINK} --out ."), 254, "runs.jsonl exists");
    for (flag, out) in [("", "store/latest/shrunk"), ("--out elsewhere", "elsewhere")] {
        expect(&store, &format!("{SHRINK} --runs 1 --repeat 1 {flag}"), 0, "");
        let killed = r#"{"trial":{"version":1,"boot":"another","pids":"another","token":"t"}}"#;
        fs::write(store.0.join(out).join("runs/001/journal.jsonl"), format!("{killed}\n")).unwrap();
        expect(&store, "heal", 0, "runs/001: healed");
    }
}

#[test]
fn an_interrupted_search_resumes() {
    let (_turn, store) = (turn(), Store::new("shrink-resume"));
    // The check of the second run waits, so that the signal arrives during that run.
    let wait = r#"case $1 in */002) touch waiting; while [ -e hold ]; do sleep 0.05; done; esac"#;
    campaign(&store, MEMORY, wait);
    fs::write(store.0.join("hold"), "").unwrap();
    expect(&store, "test c.toml", 1, "");
    let mut command = program_command();
    command.args(SHRINK.split(' ')).current_dir(&store.0).stdout(Stdio::piped()).stderr(Stdio::piped());
    let (child, began) = (command.spawn().unwrap(), Instant::now());
    while !store.0.join("waiting").exists() {
        assert!(began.elapsed() < Duration::from_secs(120), "the second run does not end");
        std::thread::sleep(Duration::from_millis(20));
    }
    expect(&store, SHRINK, 254, "another `shrink` is using it");
    signal(child.id(), Signal::SIGINT);
    fs::remove_file(store.0.join("hold")).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.code() == Some(255) && text(&output.stderr).contains("resumes"), "{output:?}");
    assert!(result(&store).contains("rate was not measured"), "{}", result(&store));

    let said = expect(&store, &format!("{SHRINK} --repeat 1"), 0, "resuming after 1 run;");
    assert!(!said.contains("run 1:") && said.contains("measuring, run 6:"), "{said}");
    nothing_left(&store);
}

#[test]
fn an_external_cluster_is_used_only_when_asked() {
    if !is_here("python3") {
        return;
    }
    let (_turn, store, outside) = (turn(), Store::new("shrink-external"), Outside::start());
    let cluster = format!(
        "rate = 20\nconcurrency = 1\ntime-limit = '300ms'\n[cluster]\nexternal = true\n\
         addresses.db = '127.0.0.1:{}'\nready.tcp = '{{ip}}:{{port.client}}'\n{}",
        outside.1,
        client()
    );
    campaign(&store, &cluster, "true");
    expect(&store, "test c.toml", 1, "");
    expect(&store, SHRINK, 254, "--external");
    expect(&store, &format!("{SHRINK} --external --jobs 2"), 254, "one at a time");
    assert!(!store.0.join("store/latest/shrunk").exists());
    expect(&store, &format!("{SHRINK} --external --runs 1 --repeat 1"), 0, "reproduced in 1 of 1 run");
}

#[test]
fn the_leader_of_a_scenario_stays_the_target() {
    let (_turn, store) = (turn(), Store::new("shrink-leader"));
    let keys = "nodes = 3\nrate = 50\ntime-limit = '2s'\n[scenario.stall]\n\
        steps = [{ fault = { pause = { nodes = 'leader' } }, for = '200ms' }, { sleep = '1m' }]";
    campaign(&store, keys, "true");
    expect(&store, "test c.toml", 1, "");
    expect(&store, &format!("{SHRINK} --runs 1 --repeat 1"), 0, "1 fault (pause for");
    let text = result(&store);
    assert!(text.contains(r#"fault = { pause = { nodes = "primaries" } }"#), "{text}");
    assert!(text.contains("retry-reads") && !text.contains("scenario"), "{text}");
}

#[test]
fn wrong_values_of_the_keys_that_a_result_uses_are_refused() {
    let store = Store::new("shrink-keys");
    for (key, why) in [("campaign-directory = 'gone'", "not a directory"), ("retry-reads = '0s'", "10ms")] {
        fs::write(store.0.join("c.toml"), key).unwrap();
        assert!(expect(&store, "plan c.toml", 254, why).contains("c.toml: line 1"));
    }
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_the_faults_that_a_violation_does_not_need_are_removed() {
    if !is_here("python3") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("shrink-faults"));
    let server = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/python-client/store.py");
    let keys = format!(
        r#"nodes = 1
rate = 20
concurrency = 1
time-limit = "2s"
nemesis = {{ faults = "none", needed.inject = "touch {{campaign}}/hit", other.inject = "true" }}
schedule = [
    {{ at = "100ms", for = "100ms", fault.needed.nodes = "n1" }},
    {{ at = "500ms", for = "100ms", fault.other.nodes = "n1" }},
]
[cluster]
command = ["python3", "{server}", "{{node}}", "{{ip}}", "{{port.client}}", "0", "{{ip}}:{{port.client}}"]
ports.client = 7000
ready.tcp = "{{ip}}:{{port.client}}"
{}"#,
        client()
    );
    campaign(&store, &keys, "rm hit");
    let (code, said) = store.run("test c.toml");
    if said.contains("no isolation") && !required("namespaces") {
        return;
    }
    assert_eq!(code, Some(1), "{said}");
    expect(&store, &format!("{SHRINK} --repeat 1"), 0, "with 1 fault (needed for");
    assert!(!result(&store).contains("other"), "{}", result(&store));
    nothing_left(&store);
}
