//! Kafka, from the jars that `ELENCHUS_KAFKA` names.

use super::from_jars;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, free_port, is_here};

/// A client program that is its own broker. Every third commit takes effect but times out, and a `forgetful` broker
/// then loses the group's offsets.
const BROKER: &str = r#"
import collections, json, sys
logs, group, positions, commits = collections.defaultdict(list), {}, {}, 0

def execute(step):
    if step[0] == "send":
        logs[step[1]].append(step[2])
        return len(logs[step[1]]) - 1
    if step[0] == "poll":
        records = {key: list(enumerate(logs[key]))[start:] for key, start in positions.items()}
        positions.update({key: len(logs[key]) for key in positions})
        return records

for line in sys.stdin:
    request = json.loads(line)
    op, value = request["op"], request.get("value")
    answer = {"ok": None}
    if op in ("subscribe", "assign", "seek"):
        positions = {key: group.get(key, 0) if op == "subscribe" else 0 for key in value}
    elif op == "transact" and value[-1][0] in ("abort", "fence"):
        answer = {"fail": "aborted"}
    elif op in ("send", "poll", "transact"):
        answer = {"ok": [execute(step) for step in value]}
        if ["commit-offsets"] in value:
            commits += 1
            if commits % 3 == 0:
                answer = {"info": "timed out", "survives": True, "partial": answer["ok"]}
            if commits % 3 or sys.argv[1] != "forgetful":
                group.update(positions)
    print(json.dumps({"id": request["id"], **answer}), flush=True)
"#;

#[test]
fn a_live_trial_checks_the_offsets_of_commits_that_timed_out() {
    if !is_here("python3") {
        return;
    }
    for (broker, code) in [("correct", 0), ("forgetful", 1)] {
        let store = Store::new("timed-out-commits");
        let campaign = format!(
            "workload = 'topics'\nconcurrency = 1\nrate = 200\ntime-limit = '1s'\ntimeout = '10s'\n\
             [cluster]\nexternal = true\naddresses.n1 = '127.0.0.1:{}'\n[cluster.client]\nkind = 'exec'\n\
             command = ['python3', '{{campaign}}/broker.py', '{broker}']\n\
             capabilities = ['topics', 'topic-transactions']\n",
            free_port()
        );
        std::fs::write(store.0.join("broker.py"), BROKER).unwrap();
        std::fs::write(store.0.join("campaign.toml"), campaign).unwrap();
        let (ended, said) = store.run("test campaign.toml --seed 1");
        assert_eq!(ended, Some(code), "{broker}: {said}");
        let verdicts = Verdicts::of(&store.0.join("store/latest"));
        if broker == "forgetful" {
            verdicts.expect_anomaly("kafka", "consumed-twice");
        } else {
            let verdict = verdicts.expect("kafka", "valid");
            assert!(verdict["why"].as_str().is_some_and(|why| why.ends_with("exactly once")), "{verdict}");
        }
    }
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_all_variants_are_as_documented() {
    from_jars("kafka", "test --expected");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_the_client_passes_its_check() {
    from_jars("kafka", "client check");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_replicas_that_were_moved_have_the_same_log() {
    let Some(said) = from_jars("kafka", "test --nemesis elect-leaders,reassign") else { return };
    assert!(said.contains("have the same digest"), "{said}");
}
