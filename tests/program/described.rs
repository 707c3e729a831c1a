//! The example campaigns.
//!
//! The tests need etcd and Python, and are skipped without them; `ELENCHUS_REQUIRE` makes a skip a failure.

use crate::common::live::turn;
use crate::common::steps::{self, WRITES, words};
use crate::common::verdicts::{Verdicts, expect_why};
use crate::common::{Store, elenchus, events, expect_code, is_here, processes_naming, required, skip, text};
use serde_json::Value;
use std::path::Path;

fn example(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples").join(name).join("campaign.toml");
    path.to_str().expect("text").to_owned()
}

/// Runs an example. `None` if the kernel allows no namespaces.
fn run(store: &Store, name: &str, more: &[&str]) -> Option<std::process::Output> {
    let (campaign, path) = (example(name), store.0.to_str().expect("text"));
    let output = elenchus(&[&["test", &campaign, "--store", path], more].concat());
    if text(&output.stderr).contains("no isolation") {
        skip("namespaces", "the kernel grants no namespaces");
        return None;
    }
    Some(output)
}

#[test]
fn etcd_is_valid_under_partitions_kills_and_pauses() {
    if !is_here("etcd") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("etcd"));
    let more = "--nodes 3 --time-limit 15s --nemesis-interval 2s --nemesis partition,kill,pause --seed 7";
    let more = Vec::from_iter(more.split(' '));
    let Some(output) = run(&store, "etcd-local", &more) else { return };
    expect_code(&output, 0);
    let folder = store.latest();
    let ok = events(&folder).iter().filter(|event| event["type"] == "ok").count();
    assert!(ok >= 500, "only {ok} operations succeeded");
    assert_eq!(processes_naming(store.0.to_str().expect("text")), Vec::<String>::new());
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_etcd_is_valid_with_wrong_clocks() {
    if !is_here("etcd") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("etcd-clock"));
    let more = ["--time-limit", "12s", "--nemesis-interval", "2s", "--nemesis", "clock", "--seed", "7"];
    let Some(output) = run(&store, "etcd-local", &more) else { return };
    if text(&output.stderr).contains("`clock` is not possible") && !required("ptrace") {
        return skip("privileges", &text(&output.stderr));
    }
    expect_code(&output, 0);
    let proofs = events(&store.latest()).into_iter().map(|event| event["value"]["proof"].clone());
    let hit: Vec<Value> = proofs.filter(|proof| proof["hit"] == true).collect();
    assert!(hit.iter().any(|proof| proof["text"].as_str().is_some_and(|text| text.contains("clock read"))));
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_etcd_is_valid_while_members_are_replaced() {
    if !is_here("etcd") || !is_here("etcdctl") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("etcd-members"));
    let more = ["--time-limit", "20s", "--nemesis", "membership,kill", "--rate", "60", "--seed", "5"];
    let Some(output) = run(&store, "etcd-local", &more) else { return };
    expect_code(&output, 0);
    let healed = events(&store.latest()).into_iter().map(|event| event["value"]["proof"]["text"].clone());
    let healed: Vec<Value> = healed.filter(|text| !text.is_null()).collect();
    assert!(
        healed.iter().any(|text| text.as_str().is_some_and(|text| text.contains("a new member"))),
        "{healed:?}"
    );
}

#[test]
fn resource_limits_hit() {
    let (_turn, store) = (turn(), Store::new("resources"));
    let path = store.0.to_str().expect("text");
    let more = ["--time-limit", "8s", "--nemesis", "resources", "--nemesis-interval", "2s", "--seed", "5"];
    let small = ["--nodes", "3", "--rate", "1000", "--soft-time-limit", "2s"];
    let output = elenchus(&[&["test", "--store", path], &more[..], &small].concat());
    if text(&output.stderr).contains("`resources` is not possible") {
        return skip("privileges", &text(&output.stderr));
    }
    expect_code(&output, 0);
    let verdicts = Verdicts::of(&store.latest());
    let faults = verdicts.expect("faults", "valid");
    assert!(faults["figures"]["hit"].as_u64() > Some(0), "{faults}");
}

#[test]
fn serializable_reads_of_etcd_are_stale() {
    if !is_here("etcd") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("etcd-stale"));
    // One of the two clients of the late follower only reads. An old value that three processes read has another class,
    // so no timeout may replace them.
    let lag = "{ fault.packets = { nodes = 'follower', mode.delay = '500ms' } }";
    let steps = steps::flags(&[WRITES, lag, WRITES, WRITES, WRITES, WRITES, WRITES]);
    let flags = format!("--nodes 3 --concurrency 2n --timeout 1m {steps}");
    let Some(output) = run(&store, "etcd-serializable-reads", &words(&flags)) else { return };
    expect_code(&output, 1);
    Verdicts::of(&store.latest()).expect_anomaly("linearizability", "stale-read");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_an_etcd_lock_is_held_twice_if_its_holder_pauses_longer_than_the_lease() {
    if !is_here("etcd") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("etcd-lock"));
    // A pause matters only if a client of that node holds a lock, so the trial goes on until one has.
    let Some(output) = run(&store, "etcd-lock", &words("--time-limit 3m --fail-fast --seed 1")) else {
        return;
    };
    expect_code(&output, 1);
    let verdicts = Verdicts::of(&store.latest());
    let verdict = verdicts.expect("mutual-exclusion", "invalid");
    assert_eq!(verdict["class"], "double-hold", "{verdict}");
    let holders = verdict["why"].as_str().expect("words").matches("process ").count();
    assert!(holders >= 2, "{verdict}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_fencing_tokens_protect_data_when_a_lock_is_held_twice() {
    if !is_here("etcd") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("etcd-fencing"));
    let more = ["--fencing", "--time-limit", "15s", "--seed", "1"];
    let Some(output) = run(&store, "etcd-lock", &more) else { return };
    expect_code(&output, 0);
    let verdicts = Verdicts::of(&store.latest());
    let tokens = verdicts.expect("fencing-tokens", "valid");
    assert!(tokens["figures"]["grants"].as_u64() > Some(50), "{tokens}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_etcd_is_valid_in_all_workloads() {
    if !is_here("etcd") {
        return;
    }
    let _turn = turn();
    let workloads: [&[&str]; 5] =
        [&["set"], &["counter"], &["bank"], &["append"], &["register", "--consistency", "sequential"]];
    for workload in workloads {
        let store = Store::new(&format!("etcd-{}", workload[0]));
        // The first faults of this seed leave no quorum for 4 s. A busy machine needs the time after them.
        let limits = ["--time-limit", "24s", "--nemesis", "partition,kill", "--nemesis-interval", "2s"];
        let more = [&limits[..], &["--seed", "3", "--workload"], workload].concat();
        let Some(output) = run(&store, "etcd-local", &more) else { return };
        expect_code(&output, 0);
        let ok = events(&store.latest()).iter().filter(|event| event["type"] == "ok").count();
        assert!(ok >= 300, "{workload:?}: only {ok} operations succeeded");
    }
}

#[test]
fn a_workload_is_refused_if_the_client_lacks_a_capability() {
    let store = Store::new("lacking");
    let path = store.0.to_str().expect("text");
    let output = elenchus(&["test", &example("python-client"), "--workload", "lock", "--store", path]);
    expect_code(&output, 254);
    let said = text(&output.stderr);
    assert!(said.contains("`lock` needs a client that supports lock"), "{said}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_client_in_python_finds_the_bug_of_a_store_in_python() {
    if !is_here("python3") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("python"));
    let Some(output) = run(&store, "python-client", &["--seed", "3"]) else { return };
    expect_code(&output, 1);
    let said = text(&output.stdout);
    expect_why(Verdicts::of(&store.latest()).expect("linearizability", "invalid"), "was acknowledged");
    let again = said.lines().find(|line| line.starts_with("run it again: ")).expect("a command");
    assert!(again.ends_with(&format!("--store {}", store.0.display())), "{again}");
}

#[test]
fn an_invalid_description_is_refused_before_anything_starts() {
    let store = Store::new("absurd");
    let refused = |cluster: &str, words: &[&str]| {
        let path = store.0.join("campaign.toml");
        std::fs::write(&path, format!("nodes = 3\n[cluster]\n{cluster}\n")).expect("our own folder");
        let output = elenchus(&["plan", path.to_str().expect("text")]);
        expect_code(&output, 254);
        let said = text(&output.stderr);
        words.iter().for_each(|word| assert!(said.contains(word), "`{word}` is missing in: {said}"));
    };
    let client = "client = { kind = \"exec\", command = [\"true\"] }";
    refused(&format!("command = []\n{client}"), &["cluster", "names no program"]);
    refused(
        &format!("command = [\"x\", \"{{nodes}}\"]\n{client}"),
        &["command", "unknown placeholder `{nodes}`"],
    );
    refused(&format!("command = [\"x\", \"{{port.client}}\"]\n{client}"), &["no such port"]);
    refused(
        &format!("command = [\"x\"]\nupload = {{ \"../y\" = \"x\" }}\n{client}"),
        &["upload", "is outside"],
    );
    refused(&format!("command = [\"x\"]\nfiles = {{ \"../y\" = \"\" }}\n{client}"), &["is outside"]);
    refused(&format!("command = [\"x\"]\nupload = {{ y = \"none\" }}\n{client}"), &["upload.y", "none"]);
    refused(
        &format!("command = [\"x\"]\nfiles = {{ y = {{ file = \"none\" }} }}\n{client}"),
        &["files.y", "none"],
    );
    refused(
        &format!("command = [\"x\"]\nenv = {{ Y = {{ env = \"ELENCHUS_NO_SUCH\" }} }}\n{client}"),
        &["ELENCHUS_NO_SUCH"],
    );
    refused(&format!("command = [\"x\"]\ncampaign = \"/y\"\n{client}"), &["campaign", "remove it"]);
    refused(&format!("command = [\"x\"]\ncolour = 1\n{client}"), &["line 4", "colour"]);
    let hosts = format!("command = [\"x\"]\n{client}\nhosts = [\"h1\", \"h2\", \"h3\"]");
    refused(&format!("{hosts}\nssh = {{ password = \"secret\" }}"), &["line 6", "password"]);
    refused(
        &format!("{hosts}\nssh = {{ password = {{ env = \"ELENCHUS_NO_SUCH\" }} }}"),
        &["ssh.password", "ELENCHUS_NO_SUCH"],
    );
    refused(&format!("{hosts}\nssh = {{ folder = \"/\" }}"), &["ssh.folder"]);
    refused(&format!("{hosts}\nssh = {{ config = \"/no/such\" }}"), &["ssh.config", "/no/such"]);
    refused(&format!("{hosts}\nssh = {{ jump = \"a b\" }}"), &["jump host", "user@host:port"]);
    refused(&format!("command = [\"x\"]\n{client}\nssh = {{ user = \"u\" }}"), &["[cluster.hosts]"]);
    refused(&format!("command = [\"x\"]\n{client}\nhosts = [\"h1\", \"h2\"]"), &["n3", "no host"]);
    refused(&format!("command = [\"x\"]\n{client}\nhosts = [\"h1:0\"]"), &["line 5", "user@host:port"]);
    let units = format!("unit = \"db\"\n{client}");
    refused(&units, &["cluster: unit", "only on SSH hosts"]);
    refused(
        &format!("command = [\"x\"]\n{client}\n[cluster.node.n2]\nunit = \"db\""),
        &["only on SSH hosts"],
    );
    let units = format!("{units}\nhosts = [\"h1\", \"h2\", \"h3\"]");
    refused(&format!("command = [\"x\"]\n{units}"), &["unit", "remove one of them"]);
    refused(&format!("{units}\nenv = {{ A = \"b\" }}"), &["env", "systemctl edit"]);
    refused(&format!("{units}\nuser = \"nobody\""), &["user", "systemctl edit"]);
    refused(&format!("{units}\nstop = [\"x\"]"), &["stop", "systemctl edit"]);
    refused(&format!("{units}\n[cluster.node.n1]\nenv = {{ A = \"b\" }}"), &["node.n1.env"]);
    refused(&format!("{units}\nready = {{ log = \"up\" }}"), &["ready.log", "journal"]);
    refused(&format!("{units}\nmembership = {{ add = \"a\", remove = \"b\" }}"), &["membership", "unit"]);
    refused(
        &format!("unit = \"{{unit}}\"\n{client}\nhosts = [\"h1\", \"h2\", \"h3\"]"),
        &["unknown placeholder `{unit}`"],
    );
    refused(
        &format!("command = [\"x\"]\n{client}\n[cluster.leader]\nleader = \"/x\"\nis = \"y\""),
        &["either `http` or `command`"],
    );
}
