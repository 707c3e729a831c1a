//! Variants, `[about]`, merged files and running clusters. A small store takes the place of a real server.

use crate::common::live::turn;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, is_here, json, program_command, skip, text};
use serde_json::Value;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const CAMPAIGN: &str = r#"name = "toy"
nodes = 1
concurrency = 2
rate = 50
time-limit = "1s"
ok-min = "1%"
silence-max = "60s"
nemesis = "none"
requires = ["{bindir}/tool"]

[about]
guarantee = "one node is linearizable"
program = ["toy-server-of-a-test", "lib/*/server"]
version = ["{binary}", "--version"]
install = ["get toy"]
expect = "valid"
overrides = ["sync = off"]

[cluster]
command = ["{binary}", "{campaign}/store.py", "{node}", "{ip}", "{port.client}", "2", "{peers:{ip}:{port.client}}"]
ports = { client = 7000 }
ready = { tcp = "{ip}:{port.client}" }
client = { kind = "exec", command = ["python3", "{campaign}/client.py"] }

[variant.replicas]
about = "reads from copies"
expect = "invalid"
anomaly = "linearizability"
also = ["convergence", "log-patterns"]
trials = 3
nodes = 2

[variant.quiet]
expect = "valid"
cluster.ready = { log = "serves" }
requires = ["{bindir}/other-tool"]
"#;

/// A directory with the campaign as `c.toml`, and these versions of its server.
fn directory(campaign: &str, versions: &[&str]) -> Store {
    let store = Store::new("variants");
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/python-client");
    for name in ["store.py", "client.py"] {
        std::fs::copy(example.join(name), store.0.join(name)).unwrap();
    }
    std::fs::write(store.0.join("c.toml"), campaign).unwrap();
    for version in versions {
        let bin = store.0.join("lib").join(version);
        std::fs::create_dir_all(&bin).unwrap();
        let script =
            format!("#!/bin/sh\n[ $1 = --version ] && exec echo toy {version}\nexec python3 \"$@\"\n");
        for name in ["server", "tool"] {
            std::fs::write(bin.join(name), &script).unwrap();
            std::fs::set_permissions(bin.join(name), std::fs::Permissions::from_mode(0o755)).unwrap();
        }
    }
    store
}

#[track_caller]
fn plan(store: &Store, flags: &str) -> Value {
    let (code, said) = store.run(&format!("plan {flags}"));
    assert_eq!(code, Some(0), "{said}");
    serde_json::from_str::<Value>(&said).unwrap()["trials"][0].take()
}

#[track_caller]
fn refused(store: &Store, command: &str, words: &[&str]) {
    let (code, said) = store.run(command);
    assert!(code == Some(254) && words.iter().all(|word| said.contains(word)), "{command}: {code:?}: {said}");
}

#[test]
fn the_newest_program_is_found_and_a_missing_one_is_named() {
    let store = directory(CAMPAIGN, &["9.6", "15"]);
    let program = |flags| plan(&store, flags)["cluster"]["command"][0].as_str().unwrap().to_owned();
    assert!(program("c.toml").ends_with("/lib/15/server"));
    assert!(program("c.toml --binary lib/9.6/server").ends_with("/lib/9.6/server"));
    refused(&store, "test c.toml --binary lib/8/server", &["lib/8/server was not found"]);
    refused(&store, "test c.toml --binary ./c.toml", &["c.toml is not executable", "chmod +x"]);
    refused(&store, "test c.toml --variant quiet", &["lib/15/other-tool", "get toy"]);
    refused(&directory(CAMPAIGN, &[]), "test c.toml", &["toy-server-of-a-test", "get toy", "--binary"]);
    refused(&directory(CAMPAIGN, &["1;id"]), "test c.toml", &["simpler path"]);
    refused(&store, "test --binary /bin/sh", &["--binary", "[cluster]"]);
}

#[test]
fn mistakes_in_variants_have_their_lines() {
    let last = CAMPAIGN.lines().count() + 1;
    for (mistake, word) in [
        ("time-limt = '1s'", "time-limt"),
        ("trials = 0", "trials"),
        ("unset = ['cluster.leader']", "no key `cluster.leader`"),
        ("cluster.logs = ['{nod}']", "{nod}"),
        ("nemesis-interval = '1ms'", "10ms"),
        ("[variant.default]", "rename"),
    ] {
        let store = directory(&format!("{CAMPAIGN}{mistake}\n"), &[]);
        refused(&store, "plan c.toml --variant quiet", &["c.toml", &format!("line {last}"), word]);
    }
    refused(&directory(CAMPAIGN, &[]), "plan c.toml --variant loud", &["default, replicas, quiet"]);
}

#[test]
fn expected_compares_each_variant_and_records_the_version() {
    if !is_here("python3") {
        return;
    }
    let _turn = turn();
    // The pattern adds a finding that only `also` allows.
    let campaign = CAMPAIGN.replace("nodes = 2\n", "nodes = 2\nlog-pattern = [{ pattern = 'serves' }]\n");
    let store = directory(&campaign, &["15"]);
    let (code, said) = store.run("test c.toml --expected --json --store .");
    if said.contains("no isolation") {
        return skip("namespaces", "the kernel grants no namespaces");
    }
    let rows: Vec<Value> = said.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    let outcomes: Vec<&Value> = rows.iter().map(|row| &row["outcome"]).collect();
    assert_eq!(outcomes, ["as-documented", "as-documented", "not-run"], "{said}");
    assert_eq!(code, Some(2), "{said}");
    Verdicts::of(&store.latest()).expect("log-patterns", "invalid");
    assert_eq!(json(&store.latest().join("trial.json"))["server_version"], "toy 15");
    let page = std::fs::read_to_string(store.latest().join("report/index.html")).unwrap();
    assert!(page.contains("<dt>server</dt>") && page.contains("<dt>overrides</dt>"));
    assert!(said.contains("overrides sync = off"), "{said}");
}

#[test]
fn a_running_cluster_keeps_only_the_client() {
    let store = directory(&CAMPAIGN.replace("nemesis = \"none\"", "nemesis = [\"kill\"]"), &[]);
    let trial = plan(&store, "c.toml --at 127.0.0.1:1,127.0.0.1:2 --variant replicas");
    assert_eq!(trial["cluster"]["addresses"]["n2"], "127.0.0.1:2");
    assert!(trial["cluster"]["command"].is_null() && trial["server"]["not-run"][0].is_string(), "{trial}");
    assert!(trial["again"].as_str().unwrap().contains("--variant replicas --at 127.0.0.1:1,127.0.0.1:2"));
    refused(
        &store,
        "plan c.toml --at 127.0.0.1:1 --variant quiet",
        &["line 35", "ready.log", "already running"],
    );
    refused(&store, "plan c.toml --at 127.0.0.1:1 --nemesis kill", &["--nemesis", "control"]);
    refused(&store, "plan c.toml --at me:secret@127.0.0.1:1", &["HOST:PORT"]);
    refused(&store, "plan c.toml --tls require", &["--tls", "--at"]);
}

#[test]
fn a_failed_self_test_of_the_client_is_shown_before_anything_starts() {
    let client = "client = { self-test = ['sh', '-c', 'echo noise; echo get libtoy >&2; exit 1'], kind";
    let store =
        directory(&CAMPAIGN.replace("client = { kind", client).replace("\"python3\"", "\"sh\""), &["15"]);
    refused(&store, "test c.toml", &["self-test failed: get libtoy"]);
    let (code, said) = store.run("doctor c.toml");
    assert!(code == Some(1) && said.contains("get libtoy"), "{said}");
}

#[test]
fn a_file_is_merged_into_an_entry_and_keeps_its_lines() {
    let with = |keys: &str| directory(&format!("system = 'consul'\n\n{keys}\n"), &[]);
    let store = with("time-limit = '77s'\nunset = ['cluster.leader']\ncluster.ready = { log = 'up' }");
    let trial = plan(&store, "c.toml");
    let cluster = &trial["cluster"];
    assert!(trial["time-limit"] == "77s" && cluster["leader"].is_null(), "{trial}");
    assert!(cluster["ready"]["log"] == "up" && cluster["client"]["kind"] == "consul", "{trial}");
    for (mistake, word) in [
        ("time-limt = '1s'", "time-limt"),
        ("cluster.client.colour = 1", "colour"),
        ("cluster.logs = ['{nod}']", "{nod}"),
        ("schedule = [{ at = '9h', fault = { kill = { nodes = 'n1' } } }]", "schedule"),
        ("variant = 'loud'", "unknown variant `loud`"),
    ] {
        refused(&with(mistake), "plan c.toml", &["c.toml", "line 3", word]);
    }
    refused(
        &with("unset = ['cluster.ports']"),
        "plan c.toml",
        &["the entry `consul`: line ", "no such port"],
    );
    refused(&with("workload = 'set'"), "test c.toml --expected", &["changes `workload`"]);
    refused(&with("cluster.client.reads = 'stale'"), "test c.toml --expected", &["`cluster.client.reads`"]);
    refused(&with("unset = ['nemesis']"), "test c.toml --expected", &["changes `nemesis`"]);
    refused(&with("[variant.locks]\nworkload = 'set'"), "test c.toml --expected", &["changes `workload`"]);
    let replaced = directory("system = 'redis'\ncluster.files.'redis.conf' = 'appendfsync no'\n", &[]);
    refused(&replaced, "plan c.toml", &["line 2", "no effect", "[cluster.role.server]"]);
    refused(&store, "plan --system valkey", &["use `redis` to test it"]);
    refused(&store, "plan --system consul --workload watch", &["--workload: "]);
}

#[test]
fn a_missing_server_comes_with_the_command_that_installs_it() {
    let run = |words: &str| {
        let output = program_command().args(words.split(' ')).env("PATH", "/nonexistent").output().unwrap();
        (output.status.code(), text(&output.stdout) + &text(&output.stderr))
    };
    for (command, expected) in [("test --system consul", 254), ("doctor --system consul", 1), ("list", 0)] {
        let (code, said) = run(command);
        assert!(code == Some(expected) && said.contains("conda-forge consul"), "{command}: {said}");
    }
}

#[test]
fn the_login_to_a_running_cluster_is_stored_by_reference() {
    let flags = "plan --system consul --at 127.0.0.1:1 --tls require --password-env TOKEN";
    let output = program_command().args(flags.split(' ')).env("TOKEN", "s3cret").output().unwrap();
    let said = text(&output.stdout) + &text(&output.stderr);
    assert!(said.contains(r#""env": "TOKEN""#) && said.contains(r#""tls": "require""#), "{said}");
    assert!(!said.contains("s3cret"));
    refused(&Store::new("login"), "plan --system consul --at 127.0.0.1:1 --database d", &["database"]);
}
