//! What the default workload sends to a client program, and what a trial says about that.

use crate::common::live::turn;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, is_here};
use std::fs;
use std::net::TcpListener;

/// A store in a directory, for one client. Its first argument selects a quirk. It truncates only one
/// value, because the final reads would try a damaged key again for 30 seconds.
const CLIENT: &str = r#"
import json, os, sys
quirk, data = sys.argv[1:]
os.makedirs(data, exist_ok=True)
for line in sys.stdin:
    ask, answer = json.loads(line), {"ok": None}
    path = os.path.join(data, ask.get("key", "open").replace("/", "-"))
    held = json.load(open(path)) if os.path.exists(path) else None
    if ask["op"] == "delete" and quirk == "exits":
        sys.exit("unknown request")
    if ask["op"] == "get":
        if held and quirk == "truncates" and not os.path.exists(data + "/truncated"):
            os.mkdir(data + "/truncated")
            held = held[:-1]
        answer = {"ok": held}
    elif ask["op"] == "delete" and held is None:
        answer = {"refused": None}
    elif ask["op"] == "cas" and held != ask["from"] and quirk != "blind":
        answer = {"refused": True}
    elif ask["op"] != "open" and (ask["op"], quirk) != ("delete", "keeps"):
        with open(path, "w") as file:
            json.dump(ask.get("to", ask.get("value")), file)
    print(json.dumps({"id": ask["id"], **answer}), flush=True)
"#;

/// The exit code, the output and the verdicts of a trial.
fn trial(quirk: &str, flags: &str) -> (Option<i32>, String, Verdicts) {
    let (store, node) = (Store::new(quirk), TcpListener::bind("127.0.0.1:0").expect("a port"));
    let campaign = format!(
        "nodes = 1\nconcurrency = 1\nrate = 250\ntime-limit = '1s'\ntimeout = '30s'\nok-min = '0%'\nnemesis = 'none'\n\
         [cluster]\nexternal = true\naddresses = {{ n1 = '{}' }}\n[cluster.client]\nkind = 'exec'\n\
         command = ['python3', '{{campaign}}/client.py', '{quirk}', '{{campaign}}/data']",
        node.local_addr().expect("bound")
    );
    for (name, text) in [("client.py", CLIENT), ("c.toml", &campaign)] {
        fs::write(store.0.join(name), text).expect("room for a file");
    }
    let (code, said) = store.run(format!("test c.toml --store . --seed 1 {flags}").trim());
    assert_eq!(store.run("check latest/history.jsonl").0, code, "the history alone has the same verdict");
    (code, said, Verdicts::of(&store.latest()))
}

#[test]
fn a_pass_says_what_it_exercised_and_what_the_client_lacks() {
    if !is_here("python3") {
        return;
    }
    let _turn = turn();
    let (code, said, verdicts) = trial("correct", "--value-size 1KiB");
    let figures = &verdicts.expect("exercised", "valid")["figures"];
    assert!(code == Some(0) && figures["deletes"] != 0 && figures["refused_conditions"] != 0, "{said}");
    assert!(figures["racing_writes"] == 0 && said.contains("raise --concurrency"), "{said}");
    let (code, said, verdicts) = trial("exits", "");
    let figures = &verdicts.expect("exercised", "valid")["figures"];
    assert!(code == Some(0) && figures["deletes"] == 0 && said.contains("ran without `delete`"), "{said}");
}

#[test]
fn one_client_finds_broken_conditions_deletes_and_values() {
    if !is_here("python3") {
        return;
    }
    let _turn = turn();
    for (quirk, flags, checker, words) in [
        ("blind", "", "linearizability", "cas"),
        // Deletes are rare, and the next write may hide one, so this takes more operations.
        ("keeps", "--time-limit 8s", "linearizability", "(delete)"),
        ("truncates", "--value-size 1KiB", "stored-values", "torn value"),
    ] {
        let (code, said, verdicts) = trial(quirk, flags);
        assert!(code == Some(1) && !said.contains("warning"), "{said}");
        let anomalies = &verdicts.expect(checker, "invalid")["anomalies"];
        let mut sentences =
            anomalies.as_array().into_iter().flatten().filter_map(|it| it["sentence"].as_str());
        assert!(sentences.any(|sentence| sentence.contains(words)), "{anomalies}");
    }
}

#[test]
fn the_history_of_a_bank_with_write_once_keys_is_recognised() {
    let store = Store::new("bank-keys");
    let (code, said) =
        store.run("test --sim -w bank --key-count 3 --nemesis none --time-limit 3s --seed 1 --store .");
    assert!(code == Some(0) && said.contains("total of 300") && said.contains("no lost writes"), "{said}");
    let (code, said) = store.run("check latest/history.jsonl");
    assert!(code == Some(0) && said.contains("total of 300"), "{said}");
}
