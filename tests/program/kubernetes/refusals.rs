//! What is drafted for pods, and what is refused before they are touched. A script stands in for `kubectl`.

use super::{EXAMPLE, PLACE};
use crate::common::{Store, program_command, text};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;

/// It ignores selectors, permits everything, and notes each call.
const KUBECTL: &str = r#"#!/bin/sh
echo "$*" >> calls
case $3 in get) cat "$4.json" ;; auth) echo yes ;; esac
"#;

fn pod(name: &str, owner: &str, image: &str) -> Value {
    let app = name.split('-').next();
    json!({
        "metadata": {
            "name": name,
            "uid": name,
            "labels": { "app": app, "controller-revision-hash": "1", "name": name },
            "ownerReferences": [{ "controller": true, "kind": owner, "name": app }],
        },
        "spec": {
            "containers": [{ "name": "db", "image": image, "volumeMounts": [{ "name": "data" }] }],
            "volumes": [{ "name": "data", "persistentVolumeClaim": {} }],
        },
    })
}

fn etcd(name: &str) -> Value {
    pod(name, "StatefulSet", "vendor/etcd:3.5")
}

/// Runs the program in a directory with this campaign. Returns its exit code, its output, and the store.
fn run(pods: &[Value], campaign: Option<&str>, words: &str) -> (i32, String, Store) {
    let store = Store::new("kubectl");
    fs::write(store.0.join("kubectl"), KUBECTL).unwrap();
    fs::set_permissions(store.0.join("kubectl"), fs::Permissions::from_mode(0o755)).unwrap();
    fs::write(store.0.join("pods.json"), json!({ "items": pods }).to_string()).unwrap();
    campaign.into_iter().for_each(|text| fs::write(store.0.join("campaign.toml"), text).unwrap());
    let (code, printed) = again(&store, words);
    (code, printed, store)
}

fn again(store: &Store, words: &str) -> (i32, String) {
    let path = format!("{}:{}", store.0.display(), std::env::var("PATH").unwrap());
    let output =
        program_command().args(words.split(' ')).env("PATH", path).current_dir(&store.0).output().unwrap();
    for call in fs::read_to_string(store.0.join("calls")).unwrap_or_default().lines() {
        assert!(call.starts_with("--context=test --namespace=db "), "{call}");
        assert!(call.contains(" get ") || call.contains(" can-i ") || call.contains("dryRun=All"), "{call}");
    }
    (output.status.code().unwrap(), text(&output.stdout) + &text(&output.stderr))
}

#[test]
fn faults_that_would_lose_data_or_reach_beyond_a_pod_are_refused() {
    let empty = json!({ "name": "data", "emptyDir": {} });
    let cases = [
        ("/spec/volumes/0", empty.clone(), "delete-pod", "", "would delete its volume `data`"),
        ("/spec/volumes/0", empty.clone(), "kill", "skip-back-off = true", "`skip-back-off` would delete"),
        ("/spec/volumes/0", empty, "kill", "pods.disposable = ['data']", "no volume for its data"),
        ("/spec/volumes/0", json!({ "name": "data", "configMap": {} }), "kill", "", "no volume for its data"),
        ("/metadata/ownerReferences", json!([]), "delete-pod", "", "bring it back"),
        ("/metadata/ownerReferences/0/kind", json!("ReplicaSet"), "delete-pod", "", "bring it back"),
        ("/spec/hostNetwork", json!(true), "none", "", "its whole machine"),
        ("/spec/restartPolicy", json!("Never"), "kill", "", "would not survive"),
        ("/spec/containers", json!([{ "name": "a" }, { "name": "b" }]), "none", "", "one of a, b"),
    ];
    for (path, value, fault, keys, words) in cases {
        let mut changed = etcd("etcd-1");
        let (parent, key) = path.rsplit_once('/').unwrap();
        match changed.pointer_mut(parent).unwrap() {
            Value::Array(items) => items[0] = value,
            object => object[key] = value,
        }
        let campaign =
            format!("system = 'etcd'\n[cluster.kubernetes]\n{PLACE}\npods.selector = 'app=etcd'\n{keys}");
        let command = format!("test campaign.toml --nemesis {fault}");
        let (code, printed, _) = run(&[etcd("etcd-0"), changed], Some(&campaign), &command);
        assert!(code == 254 && printed.contains(words) && printed.contains("etcd-"), "{path}: {printed}");
    }
}

#[test]
fn the_context_the_namespace_and_the_pods_must_be_named() {
    let whole = format!("system = 'etcd'\n[cluster.kubernetes]\n{PLACE}\npods.selector = 'app=etcd'");
    let cases = [
        ("context = 'test'", "", "`context`"),
        ("'test'", "''", "kubernetes.context"),
        ("namespace = 'db'", "", "`namespace`"),
        ("'db'", "''", "kubernetes.namespace"),
        ("'app=etcd'", "' '", "every pod"),
        ("pods.selector = 'app=etcd'", "", "selects no pods"),
    ];
    for (from, to, words) in cases {
        let (code, printed, store) =
            run(&[etcd("etcd-0")], Some(&whole.replace(from, to)), "test campaign.toml");
        assert!(
            code == 254 && printed.contains(words) && !store.0.join("calls").exists(),
            "{from}: {printed}"
        );
    }
    let (code, printed, _) = run(&[], Some(&whole), "test campaign.toml");
    assert!(code == 254 && printed.contains("matches no pod"), "{printed}");
    assert_eq!(run(&[], None, "init --kubernetes --namespace db").0, 254);
}

#[test]
fn a_draft_selects_the_servers_and_asks_what_it_cannot_tell() {
    const INIT: &str = "init --kubernetes --context test --namespace db --sidecar-image elenchus:1";
    let mut exporter = etcd("etcd-10");
    exporter["spec"]["containers"]
        .as_array_mut()
        .unwrap()
        .insert(0, json!({ "name": "metrics", "image": "exporter" }));
    let others = [pod("web-a", "ReplicaSet", "nginx"), pod("etcd-init", "Job", "vendor/etcd:3.5")];
    let pods = [&[exporter, etcd("etcd-2")][..], &others].concat();
    let (code, printed, store) = run(&pods, None, INIT);
    let draft = fs::read_to_string(store.0.join("campaign.toml")).unwrap();
    assert!(
        code == 0 && draft.contains(r#"pods = { container = "db", selector = "app=etcd" }"#),
        "{printed}{draft}"
    );
    fs::write(store.0.join("pods.json"), json!({ "items": [&pods[0], &pods[1], &pods[3]] }).to_string())
        .unwrap();
    let (code, plan) = again(&store, "plan campaign.toml");
    assert_eq!(code, 0, "{plan}");
    let plan: Value = serde_json::from_str(&plan).unwrap();
    assert_eq!(plan["trials"][0]["nodes"], json!(["etcd-2", "etcd-10"]));

    let unclear = [
        (vec![etcd("one-0"), etcd("other-0")], "do these form one cluster?"),
        (vec![etcd("etcd-0"), pod("kafka-0", "StatefulSet", "kafka")], "is etcd the system to test?"),
        (vec![pod("own-0", "StatefulSet", "own")], "no known system"),
    ];
    for (pods, question) in unclear {
        let (_, _, store) = run(&pods, None, INIT);
        let (code, printed) = again(&store, "test campaign.toml");
        assert!(code == 254 && printed.contains(question), "{printed}");
    }
}

#[test]
fn the_example_can_be_planned() {
    let example = fs::read_to_string(format!("{EXAMPLE}/campaign.toml")).unwrap();
    let (code, plan, _) =
        run(&["etcd-0", "etcd-1", "etcd-2"].map(etcd), Some(&example), "plan campaign.toml");
    assert_eq!(code, 0, "{plan}");
    // Peers may resolve the old address of a replaced pod for 30 s.
    assert_eq!(serde_json::from_str::<Value>(&plan).unwrap()["trials"][0]["progress"]["within"], "45s");
}

#[test]
fn a_running_cluster_is_not_set_up_again() {
    let campaign =
        |system: &str| format!("system = '{system}'\n[cluster.kubernetes]\n{PLACE}\npods.selector = 'a=b'");
    for system in ["cockroachdb", "consul", "mongodb", "patroni", "postgres", "redis", "tidb", "zookeeper"] {
        let (code, plan, _) =
            run(&["a-0", "a-1", "a-2"].map(etcd), Some(&campaign(system)), "plan campaign.toml");
        assert_eq!(code, 0, "{system}: {plan}");
        let plan = &serde_json::from_str::<Value>(&plan).unwrap()["trials"][0];
        assert!(plan["cluster"]["setup"].is_null(), "{system}");
        assert_eq!(plan["key-prefix"], "elenchus/");
    }
}

#[test]
fn pods_that_return_one_by_one_are_not_deleted_together() {
    let pods = ["etcd-0", "etcd-1"].map(etcd).map(|mut pod| {
        pod["spec"]["containers"][0]["readinessProbe"] = json!({});
        pod
    });
    let campaign = format!(
        "system = 'etcd'\n[cluster.kubernetes]\n{PLACE}\npods.selector = 'app=etcd'\nskip-back-off = true"
    );
    let (code, printed, store) = run(&pods, Some(&campaign), "test campaign.toml --nemesis kill");
    assert!(code == 254 && printed.contains("allow `list` on `statefulsets`"), "{printed}");
    for (policy, is_safe) in [("OrderedReady", false), ("Parallel", true)] {
        let set = json!({ "metadata": { "name": "etcd" }, "spec": { "podManagementPolicy": policy } });
        fs::write(store.0.join("statefulsets.json"), json!({ "items": [set] }).to_string()).unwrap();
        let (_, printed) = again(&store, "doctor campaign.toml --nemesis kill");
        assert_eq!(printed.contains("may delete all pods"), !is_safe, "{printed}");
        again(&store, &format!("init --kubernetes --context test --namespace db --output {policy}.toml"));
        let draft = fs::read_to_string(store.0.join(format!("{policy}.toml"))).unwrap();
        assert_eq!(draft.contains("skip-back-off = true"), is_safe, "{draft}");
    }
}
