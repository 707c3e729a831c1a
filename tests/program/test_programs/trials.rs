//! Trials whose workload is a test program.

use super::{expect, write};
use crate::common::live::turn;
use crate::common::parallel::all_at_once;
use crate::common::steps::{self, WRITES};
use crate::common::verdicts::Verdicts;
use crate::common::{Store, events, is_here};
use serde_json::Value;
use std::collections::BTreeSet;

const SHORT: &str = "test campaign.toml --store . --time-limit 2s --timeout 30s --ok-min 0% --nemesis none";

/// A JVM that first compiles its program can take longer than the default on a busy machine.
const SLOW_START: &str = "--set cluster.start-timeout=3m";

/// A new starter project, unless this machine cannot run it.
fn starter(language: &str, tool: &str) -> Option<Store> {
    let store = Store::new(&format!("{language}-workload"));
    if !is_here(tool) {
        return None;
    }
    expect(&store, &format!("init {language}-workload"), 0, &[]);
    Some(store)
}

fn replace(store: &Store, name: &str, from: &str, to: &str) {
    let text = std::fs::read_to_string(store.0.join(name)).unwrap();
    assert!(text.contains(from), "{name} lacks {from}");
    write(store, name, &text.replacen(from, to, 1));
}

/// How many `pay` and `cancel` calls the history has. Each must have an id that an earlier `reserve` of its key returned.
fn uses_of_real_ids(store: &Store) -> usize {
    let mut ids = BTreeSet::new();
    let mut uses = 0;
    for event in events(&store.latest()) {
        let id = (event["key"].to_string(), event["value"].to_string());
        match (event["type"].as_str(), event["f"].as_str()) {
            (Some("ok"), Some("reserve")) if event["value"].is_number() => _ = ids.insert(id),
            (Some("invoke"), Some("pay" | "cancel")) => {
                assert!(ids.contains(&id), "{event}");
                uses += 1;
            }
            _ => {}
        }
    }
    uses
}

/// Runs a valid trial that uses ids. It is not timed, since a cold JVM can spend seconds on its first request.
fn expect_real_ids(store: &Store) {
    let flags = steps::flags_without_faults(&[WRITES; 3]);
    expect(
        store,
        &format!("test campaign.toml --store . --timeout 30s --ok-min 0% {SLOW_START} {flags}"),
        0,
        &[],
    );
    assert!(uses_of_real_ids(store) > 0);
}

fn starter_works(language: &str, tool: &str) {
    let Some(store) = starter(language, tool) else { return };
    let _turn = turn();
    expect_real_ids(&store);
    for defect in ["stale-list", "double-reserve"] {
        let until_found = format!("{} {SLOW_START}", SHORT.replace("2s", "2m"));
        expect(&store, &format!("{until_found} --variant {defect} --fail-fast"), 1, &["--fail-fast ended"]);
        let verdicts = Verdicts::of(&store.latest());
        let anomaly = &verdicts.expect("linearizability", "invalid")["anomalies"][0];
        assert!(anomaly["class"].as_str().is_some_and(|class| class.ends_with("-result")), "{anomaly}");
        assert!(anomaly["operations"].as_array().is_some_and(|shown| shown.len() <= 7), "{anomaly}");
    }
}

#[test]
fn the_python_starter_finds_its_defects() {
    starter_works("python", "python3");
}

#[test]
#[ignore = "slow"]
fn gate_only_the_go_starter_finds_its_defects() {
    starter_works("go", "go");
}

#[test]
#[ignore = "slow"]
fn gate_only_the_java_starter_finds_its_defects() {
    starter_works("java", "javac");
}

#[test]
#[ignore = "slow"]
fn gate_only_a_trial_with_the_final_operations_of_a_generator_can_be_shrunk() {
    let Some(store) = starter("python", "python3") else { return };
    let _turn = turn();
    expect(&store, &format!("{} --variant stale-list --fail-fast", SHORT.replace("2s", "20s")), 1, &[]);
    let said = expect(&store, "shrink latest --out shrunk --run-checkers", 0, &["cause: "]);
    assert!(!said.contains("differ"), "{said}");
    expect(&store, "test shrunk/shrunk.toml --store . --test-count 10", 1, &[]);
}

#[test]
fn accepting_one_bug_leaves_the_model_checking_the_others() {
    let Some(store) = starter("python", "python3") else { return };
    let _turn = turn();
    let lists = "--accept linearizability/stale-list-result --accept linearizability/impossible-list-result";
    let stale = format!("{SHORT} --variant stale-list {lists}");
    expect(&store, &stale, 0, &["which the campaign accepts"]);
    // Every key has a stale list long before this result.
    let reply = "reply = json.load(response)
        self.count = getattr(self, 'count', 0) + 1
        return 'lost' if reply == 'cancelled' and self.count > 10 else reply";
    replace(&store, "seats.py", "return json.load(response)", reply);
    expect(&store, &stale.replace("2s", "6s"), 1, &["impossible cancel result"]);
}

#[test]
fn the_client_is_checked_against_the_model() {
    let Some(store) = starter("python", "python3") else { return };
    let _turn = turn();
    let check = "client check --campaign campaign.toml";
    expect(&store, check, 0, &["operations fit the model"]);
    replace(&store, "seats.py", "request.key, request.value", "'one show', request.value");
    expect(&store, check, 1, &["no order of the operations explains"]);
}

#[test]
fn a_stored_trial_keeps_its_model_and_runs_it_only_on_request() {
    let Some(store) = starter("python", "python3") else { return };
    let _turn = turn();
    let started = store.0.join("started");
    write(&store, "limits.py", &format!("SEATS = 6\nopen({started:?}, 'w').close()\n"));
    replace(&store, "seats.py", "SEATS = 6", "from limits import SEATS");
    expect(&store, SHORT, 0, &[]);

    std::fs::remove_file(&started).unwrap();
    expect(&store, "check latest", 2, &["not run", "--run-checkers"]);
    expect(&store, "report latest", 0, &[]);
    expect(&store, "report --bundle latest", 0, &[]);
    assert!(!started.exists());
    Verdicts::of(&store.latest()).expect("linearizability", "valid");

    write(&store, "limits.py", "SEATS = 1\n");
    expect(&store, "check latest --model seats.py", 1, &[]);
    std::fs::remove_file(store.0.join("seats.py")).unwrap();
    expect(&store, "check latest --run-checkers", 0, &["are linearizable"]);
    assert!(started.exists());
}

#[test]
fn a_generator_that_fails_ends_the_trial_as_unknown() {
    let Some(store) = starter("python", "python3") else { return };
    let _turn = turn();
    replace(&store, "seats.py", "    ids = [", "    assert len(earlier) < 20, 'enough'\n    ids = [");
    let long = SHORT.replace("2s", "10m");
    expect(&store, &long, 2, &["the generator seats.py failed: AssertionError: enough", "in generate"]);
}

#[test]
fn listed_operations_take_their_arguments_from_results() {
    let Some(store) = starter("python", "python3") else { return };
    let _turn = turn();
    let id = "{ result-of = 'reserve', except = ['sold-out'] }";
    let listed = format!(
        "model = 'seats.py'\nfinal = [{{ f = 'list' }}]\noperation = [{{ f = 'reserve', value = 'unique' }}, {{ f = 'list' }}, \
         {{ f = 'pay', value = {id} }}, {{ f = 'cancel', value = {id} }}] #"
    );
    replace(&store, "campaign.toml", "program = \"seats.py\"", &listed);
    let passes = || {
        expect(&store, SHORT, 0, &[]);
        expect_real_ids(&store);
    };
    let stale = SHORT.replace("--store .", "--store stale --variant stale-list");
    all_at_once(&[&passes, &|| _ = expect(&store, &stale, 1, &[])]);

    replace(&store, "campaign.toml", "except = ['sold-out']", "at = '/id'");
    expect(&store, SHORT, 2, &["`pay` was never sent"]);
}

#[test]
fn a_workload_that_would_skip_a_part_is_refused() {
    let Some(store) = starter("python", "python3") else { return };
    write(
        &store,
        "checked.py",
        "import elenchus\nelenchus.serve_model(0, None)\nelenchus.serve_check(None)\n",
    );
    write(&store, "generator.py", "import elenchus\nelenchus.serve_generator(None)\n");
    let campaign = std::fs::read_to_string(store.0.join("campaign.toml")).unwrap();
    let waits = |f: &str| {
        format!("model = 'seats.py'\noperation = [{{ f = 'pay', value = {{ result-of = '{f}' }} }}]")
    };
    for (workload, words) in [
        ("program = 'seats.py'\nmodel = 'register'", "has a model already"),
        ("program = 'seats.py'\noperation = [{ f = 'list' }]", "generates the operations"),
        ("program = 'generator.py'", "nothing would check this workload"),
        ("program = 'server.py'", "server.py exited"),
        ("model = 'checked.py'\noperation = [{ f = 'list' }]", "also has a live check"),
        ("model = 'generator.py'\noperation = [{ f = 'list' }]", "serves no model"),
        (&waits("reserve"), "not an operation of this workload"),
        (&waits("pay"), "itself waits for a result"),
    ] {
        write(&store, "c.toml", &campaign.replace("program = \"seats.py\"", workload));
        expect(&store, "plan c.toml", 254, &[words]);
    }
    let plan: Value = serde_json::from_str(&store.run("plan campaign.toml").1).unwrap_or_default();
    assert!(plan.to_string().contains("def generate"), "{plan}");
}
