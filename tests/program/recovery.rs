//! What a trial checks after healing: that a write succeeds, and that acknowledged writes are still there.

use crate::common::parallel::side_by_side;
use crate::common::verdicts::{Verdicts, expect_why};
use crate::common::{Store, events, free_port, is_here, json};
use serde_json::Value;

/// A client program that is its own store. `cas-only` serves only the requests of the `counter` workload, and
/// answers every tenth with a long error. `read-only` refuses all writes after the twentieth, even in a new
/// process. `forgetful` acknowledges every fifth write without applying it.
const CLIENT: &str = r#"
import json, os, sys
mode, marker = sys.argv[1], sys.argv[0] + ".read-only"
keys, writes = {}, 0

def apply(request):
    global writes
    op, key = request["op"], request.get("key")
    if op == "txn":
        return [apply(one) for one in request["requests"]]
    if op == "get":
        return keys.get(key)
    writes += 1
    if mode == "cas-only" and op != "cas":
        raise ValueError("no such request")
    if mode == "cas-only" and writes % 10 == 5:
        raise ValueError("busy " * (200 if writes % 20 == 5 else 4000) + "end")
    if mode == "read-only" and (writes > 20 or os.path.exists(marker)):
        open(marker, "w").close()
        raise ValueError("the store is read-only")
    if mode != "forgetful" or writes % 5:
        keys[key] = keys.get(key, "") + request["text"] if op == "append" else request.get("value", request.get("to"))

for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = {"ok": None if request["op"] == "open" else apply(request)}
    except ValueError as error:
        answer = {"fail": str(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
"#;

/// Runs a trial of one client against [`CLIENT`]. `None` without Python.
fn run_client(mode: &str, flags: &str) -> Option<(Store, Option<i32>, String)> {
    if !is_here("python3") {
        return None;
    }
    let store = Store::new(mode);
    let campaign = format!(
        "concurrency = 1\nrate = 200\ntime-limit = '1s'\ntimeout = '10s'\nok-min = '1%'\n[cluster]\nexternal = true\n\
         addresses = {{ n1 = '127.0.0.1:{}' }}\n[cluster.client]\nkind = 'exec'\n\
         command = ['python3', '{{campaign}}/client.py', '{mode}']\ncapabilities = ['kv', 'append', 'txn']\n",
        free_port()
    );
    std::fs::write(store.0.join("client.py"), CLIENT).expect("our own directory");
    std::fs::write(store.0.join("campaign.toml"), campaign).expect("our own directory");
    let (code, said) = store.run(&format!("test campaign.toml --store . --seed 1 {flags}"));
    Some((store, code, said))
}

fn verdicts(store: &Store) -> Verdicts {
    Verdicts::of(&store.latest())
}

/// The kind of the probing write that succeeded.
fn accepted_write(store: &Store) -> Option<String> {
    let is_accepted = |event: &Value| event["f"] == "probe" && event["value"]["ok-ns"].is_string();
    let note = events(&store.latest()).into_iter().find(is_accepted)?;
    note["value"]["write"].as_str().map(str::to_owned)
}

#[test]
fn every_protocol_and_workload_is_probed_with_a_write_that_its_client_serves() {
    for (flags, write) in [
        ("--sim --protocol paxos --nemesis kill --time-limit 3s", "cas"),
        ("--sim --protocol quorum --nemesis kill --time-limit 3s", "put"),
        ("--sim --protocol pbft -w set --time-limit 3s", "append"),
        ("--sim --protocol multi-raft -w bank --time-limit 3s", "put in a transaction"),
        ("--sim --protocol zab -w append --nemesis kill --time-limit 3s", "append in a transaction"),
        ("--system memory -w watch --time-limit 500ms", "publish"),
        ("--system memory -w lock --time-limit 500ms", "put"),
    ] {
        let store = Store::new("probe");
        let (_, said) = store.run(&format!("test {flags} --rate 50 --seed 2 --require-recovery --store ."));
        verdicts(&store).expect("recovery", "valid");
        assert_eq!(accepted_write(&store).as_deref(), Some(write), "{flags}: {said}");
    }
}

#[test]
fn the_probe_is_outside_the_checked_history_and_must_be_there() {
    let store = Store::new("probe-missing");
    let (code, said) =
        store.run("test --sim --time-limit 3s --rate 30 --seed 1 --require-recovery --store .");
    assert_eq!(code, Some(0), "{said}");
    let trial = store.latest();
    let stats = verdicts(&store).expect("stats", "valid").clone();
    let history = std::fs::read_to_string(trial.join("history.jsonl")).expect("a history");
    let without: String = history.split_inclusive('\n').filter(|line| !line.contains("probe")).collect();
    std::fs::write(trial.join("history.jsonl"), without).expect("our own directory");
    let (code, said) = store.run("check latest");
    assert_eq!(code, Some(2), "{said}");
    expect_why(verdicts(&store).expect("recovery", "unknown"), "writes were not checked");
    assert_eq!(verdicts(&store).find("stats"), Some(&stats));
    // Plans of earlier versions lack the key.
    let mut plan = json(&trial.join("plan.json"));
    plan.as_object_mut().and_then(|plan| plan.remove("recovery-probe")).expect("the plan has the probe");
    std::fs::write(trial.join("plan.json"), plan.to_string()).expect("our own directory");
    assert_eq!(store.run("check latest").0, Some(0));
}

#[test]
fn a_client_without_put_is_probed_with_cas_and_its_errors_are_stored_whole() {
    let Some((store, code, said)) = run_client("cas-only", "-w counter --require-recovery") else { return };
    assert_eq!((code, accepted_write(&store).as_deref()), (Some(0), Some("cas")), "{said}");
    let whole = format!("{}end", "busy ".repeat(200));
    let cut = format!("{}busy… (3619 more bytes)", "busy ".repeat(3276));
    let why = verdicts(&store).expect("stats", "valid")["why"].to_string();
    let history = events(&store.latest());
    for error in [whole, cut] {
        assert!(history.iter().any(|event| event["error"] == error.as_str()) && why.contains(&error));
        assert!(!said.contains(&error), "the terminal shortens it");
    }
}

#[test]
fn weak_isolation_is_not_taken_for_lost_writes() {
    side_by_side(["read-committed", "snapshot-isolation"], |level| {
        for workload in ["append", "wr", "wr --blind-writes", "write-skew"] {
            let store = Store::new("durable");
            store.run(&format!(
                "test --system memory -w {workload} --transaction-isolation {level} \
                 --consistency read-committed --time-limit 300ms --rate 1000 --store ."
            ));
            verdicts(&store).expect("durability", "valid");
        }
    });
}

#[test]
fn durability_is_not_checked_of_a_system_that_does_not_converge() {
    let flags = "-w write-skew --consistency read-committed --converges false";
    let Some((store, code, said)) = run_client("forgetful", flags) else { return };
    assert_eq!((code, verdicts(&store).find("durability")), (Some(0), None), "{said}");
}

#[test]
#[ignore = "waits 30 s: the gate runs it"]
fn gate_only_a_store_that_stays_read_only_has_not_recovered() {
    let Some((store, code, said)) = run_client("read-only", "-w set") else { return };
    assert_eq!(code, Some(2), "{said}");
    let verdicts = verdicts(&store);
    let recovery = verdicts.expect("recovery", "unknown");
    expect_why(recovery, "no write succeeded after healing");
    expect_why(recovery, "last error, on n1: the store is read-only");
}

#[test]
#[ignore = "waits 30 s: the gate runs it"]
fn gate_only_a_store_that_drops_writes_is_invalid_at_read_committed() {
    let Some((store, code, said)) = run_client("forgetful", "-w append --consistency read-committed") else {
        return;
    };
    assert_eq!(code, Some(1), "{said}");
    assert_eq!(verdicts(&store).expect("durability", "invalid")["class"], "lost-write", "{said}");
    assert!(store.latest().join("report/anomaly.png").is_file());
}

/// A real client would take the whole time limit of the final reads, so its errors are written into a history.
#[test]
fn a_mistake_of_the_client_is_no_finding_against_the_server() {
    let store = Store::new("client-mistake");
    let (code, said) =
        store.run("test --system memory --time-limit 300ms --rate 200 --require-recovery --store .");
    assert_eq!(code, Some(0), "{said}");
    let path = store.latest().join("history.jsonl");
    let recorded = std::fs::read_to_string(&path).expect("a history");
    for (case, fails_from_the_start, error, validity) in [
        ("a server that stays down", false, "connection refused", "invalid"),
        ("a read that never worked", true, "TypeError: not a string", "unknown"),
        ("a malformed answer", false, "the client printed a line that is not a valid answer: [1]", "unknown"),
    ] {
        let mut is_failing = fails_from_the_start;
        let mut history = String::new();
        for line in recorded.lines() {
            let mut event: Value = serde_json::from_str(line).expect("JSON lines");
            is_failing |= event["f"] == "phase";
            if is_failing && event["f"] == "read" && event["type"] == "ok" {
                event["type"] = "fail".into();
                event["error"] = error.into();
                history += &format!("{event}\n");
            } else {
                history += &format!("{line}\n");
            }
        }
        std::fs::write(&path, history).expect("our own directory");
        let (_, said) = store.run("check latest");
        assert_eq!(
            verdicts(&store).find("recovery").expect("it ran")["validity"],
            validity,
            "{case}: {said}"
        );
    }
}
