//! The workloads `revisions` and `lease`, the versioned histories of MIT 6.5840, and `[fault.NAME]`.

use crate::common::live::{User, turn};
use crate::common::parallel::{all_at_once, side_by_side};
use crate::common::verdicts::Verdicts;
use crate::common::{Store, is_here};
use crate::systems;
use serde_json::json;
use std::fs;

#[track_caller]
fn expect(store: &Store, command: &str, code: i32, words: &str) {
    let (exit, said) = store.run(command);
    let flat = Vec::from_iter(said.split_whitespace()).join(" ");
    assert!(exit == Some(code) && flat.contains(words), "{command}: {exit:?}: {said}");
}

/// Runs `test` with this store, and checks its exit code and the reason of one verdict.
#[track_caller]
fn expect_trial(store: &Store, flags: &str, code: i32, checker: &str, words: &str) {
    expect(store, &format!("test {flags} --store . --seed 1"), code, "");
    let verdicts = Verdicts::of(&store.latest());
    let verdict = verdicts.expect(checker, if code == 0 { "valid" } else { "invalid" });
    assert!(verdict["why"].to_string().contains(words), "{verdict}");
}

#[test]
fn the_memory_system_passes_and_its_histories_are_recognised() {
    let cases = [("revisions", "", "watch events"), ("lease", "--lease-ttl 300ms", "renewals")];
    side_by_side(cases, |(workload, flags, words)| {
        let store = Store::new("coordination-memory");
        let flags = format!("--system memory --time-limit 2s --rate 300 -w {workload} {flags}");
        expect_trial(&store, &flags, 0, workload, words);
        fs::copy(store.latest().join("history.jsonl"), store.0.join("copy.jsonl")).unwrap();
        expect(&store, "check copy.jsonl", 0, words);
    });
    let store = Store::new("coordination-plans");
    expect(&store, "plan -w lease", 254, "needs a client that supports lease");
    expect(&store, "plan --system memory -w revisions --without progres", 254, "expected some of");
}

#[test]
fn the_versioned_histories_of_the_mit_labs_are_checked() {
    let store = Store::new("versioned-kv");
    let put = |value, version, error| (json!([1, value, version]), json!(["", 0, error]));
    let get = |value, version, error| (json!([0, "", 0]), json!([value, version, error]));
    for (last, code) in [
        (vec![put("b", 0, "ErrVersion"), get("a", 1, "OK")], 0),
        (vec![put("b", 1, "ErrMaybe"), get("b", 2, "OK")], 0),
        (vec![put("b", 1, "ErrMaybe"), get("a", 1, "OK")], 0),
        (vec![put("b", 0, "ErrMaybe"), get("b", 2, "OK")], 1),
        (vec![put("b", 0, "OK")], 1),
        (vec![put("b", 1, "ErrVersion")], 1),
        (vec![put("b", 2, "ErrNoKey")], 1),
        (vec![get("a", 2, "OK")], 1),
        (vec![get("", 0, "ErrNoKey")], 1),
    ] {
        let all =
            [get("", 0, "ErrNoKey"), put("x", 1, "ErrNoKey"), put("a", 0, "OK")].into_iter().chain(last);
        let all = all.enumerate().map(|(at, (input, output))| {
            json!({
                "ClientId": 0, "Call": 2 * at, "Return": 2 * at + 1,
                "Input": { "Op": input[0], "Key": "k", "Value": input[1], "Version": input[2] },
                "Output": { "Value": output[0], "Version": output[1], "Err": output[2] },
            })
        });
        fs::write(store.0.join("lab.json"), json!(Vec::from_iter(all)).to_string()).unwrap();
        expect(&store, "check lab.json", code, "versioned-kv");
    }
}

#[test]
fn a_defined_fault_applies_only_where_it_is_named() {
    let store = Store::new("defined-faults");
    let cluster = "[cluster]\ncommand = ['sleep', '9']\nports = { client = 1 }\nclient = { kind = 'etcd' }\n\
                   ready = { tcp = '{ip}:1' }\n[fault.tidy]\ninject = 'echo library'\n";
    let scheduled =
        |name| format!("schedule = [{{ at = '1s', fault = {{ {name} = {{ nodes = 'n1' }} }} }}]\n");
    let own = "nemesis.crash-point.inject = 'echo own'";
    for (keys, flags, commands) in [
        ("nemesis.kill = {}", "", ""),
        ("nemesis = ['kill']", "--nemesis tidy", "library"),
        ("nemesis = ['kill', 'tidy']", "", "library"),
        ("nemesis.tidy.targets = ['all']", "", "library"),
        (&scheduled("tidy"), "", "library"),
        ("nemesis.tidy.inject = 'echo own'", "", "own"),
        // Releases had no built-in fault of this name.
        (own, "--nemesis kill,crash-point", "own"),
        (&(scheduled("crash-point") + own), "", "own"),
    ] {
        fs::write(store.0.join("c.toml"), format!("{keys}\n{cluster}")).unwrap();
        let (code, said) = store.run(&format!("plan c.toml {flags}"));
        let found = String::from_iter(
            ["library", "own"].into_iter().filter(|it| said.contains(&format!("echo {it}"))),
        );
        assert_eq!((code, &*found), (Some(0), commands), "{keys}: {said}");
    }
}

/// A store in a client program.
const CLIENT: &str = r#"
import json, sys
keys, head = {}, 0
for line in sys.stdin:
    request = json.loads(line)
    op, value, ok = request["op"], request.get("value"), None
    if op == "commit":
        first = keys.get(value["writes"][0][0])
        if "blind" in sys.argv or value.get("if_revision") in (None, first[2] if first else 0):
            head += 1
            keys.update((key, new and [key, new, head]) for key, new in value["writes"])
            ok = {"revision": head, "applied": True}
        else:
            ok = {"revision": head, "entries": [first] if first else []}
    elif op == "read-range":
        ok = {"revision": head, "entries": [keys[key] for key in range(value["start"], value["end"]) if keys.get(key)]}
    print(json.dumps({"id": request["id"], "ok": ok}), flush=True)
"#;

#[test]
fn a_client_program_serves_revisions_and_a_running_cluster_is_not_compacted() {
    let Some(_turn) = is_here("python3").then(turn) else { return };
    let trial = |mode: &str, flags: &str, code: i32, words: &str| {
        let store = Store::new("coordination-exec");
        let campaign = format!(
            "workload = 'revisions'\nconcurrency = 1\ntime-limit = '3s'\ntimeout = '30s'\n[cluster]\nexternal = true\n\
             addresses.n1 = '127.0.0.1:1'\nready = {{ command = ['true'] }}\n[cluster.client]\nkind = 'exec'\n\
             command = ['python3', '{{campaign}}/client.py', '{mode}']\ncapabilities = ['kv', 'revisions', 'compaction']"
        );
        fs::write(store.0.join("client.py"), CLIENT).unwrap();
        fs::write(store.0.join("c.toml"), campaign).unwrap();
        expect_trial(&store, &format!("c.toml {flags}"), code, "revisions", words);
        store
    };
    let without_compaction = || {
        let cases = [("correct", 0, "historical reads, compactions"), ("blind", 1, "wrong condition")];
        side_by_side(cases, |(mode, code, words)| drop(trial(mode, "", code, words)));
    };
    let with_compaction = || {
        let store = trial("blind", "--allow-compaction", 1, "wrong condition");
        let read = |file| fs::read_to_string(store.latest().join(file)).unwrap();
        assert!(read("history.jsonl").contains(r#""f":"compact""#));
        assert!(read("report/index.html").contains("Revisions by node and watch"));
        assert!(store.latest().join("report/anomaly.png").exists());
    };
    all_at_once(&[&without_compaction, &with_compaction]);
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_real_servers_pass_with_linearizable_reads_and_fail_without() {
    for (system, stale) in
        [("etcd", "serializable-reads"), ("consul", "stale-reads"), ("zookeeper", "plain-reads")]
    {
        for workload in [&["-w", "revisions", "--without", "compaction,progress"][..], &["-w", "lease"]] {
            systems::trial(system, &[workload, &["--nemesis", "none", "--time-limit", "10s"]].concat());
            // Some random schedules never isolate a node while the others accept writes.
            systems::run(
                User::Myself,
                system,
                &[workload, &["--variant", stale, "--seed", "678934"]].concat(),
                1,
            );
        }
    }
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_consul_sessions_outlast_the_server_that_created_them() {
    if !is_here("consul") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("consul-autopilot"));
    let campaign = "system = 'consul'\nworkload = 'lease'\nlease-ttl = '4s'\nnemesis = 'none'\n\
        schedule = [{ at = '6s', for = '16s', fault = { kill = { nodes = 'n2' } } }]";
    fs::write(store.0.join("campaign.toml"), campaign).unwrap();
    expect_trial(&store, "campaign.toml", 0, "lease", "lasted as promised");
}
