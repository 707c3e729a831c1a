//! Checker programs that query the nodes, and answers with several violations.

use crate::common::live::{User, command, nothing_left, signal, turn};
use crate::common::parallel::side_by_side;
use crate::common::verdicts::{Verdicts, expect_passed, expect_why};
use crate::common::{Store, is_here, json, skip, text};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use std::fs;
use std::process::Stdio;
use std::time::{Duration, Instant};

/// The flags of a short trial that a busy machine passes too.
const SHORT: &str = "--store . --time-limit 1s --timeout 30s --ok-min 0% --silence-max 60s";

/// A job server, its client and its checker. The broken server loses one job, and runs another twice.
const JOBS: &str = r#"
import json, os, socket, socketserver, sys, threading

def ask(address, request):
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(json.dumps(request).encode() + b"\n")
        return json.loads(connection.makefile().readline())

def serve(ip, port, mode):
    jobs, effects = [], []
    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            request = json.loads(self.rfile.readline() or "null")
            if request not in (None, "status"):
                jobs.append(request)
                runs = {2: 0, 3: 2}.get(len(jobs), 1) if mode == "broken" else 1
                # Jobs are still running when the clients have finished.
                threading.Timer(1, effects.extend, [[request] * runs]).start()
            self.wfile.write(json.dumps({"running": threading.active_count() - 1, "effects": effects}).encode() + b"\n")
    socketserver.TCPServer((ip, int(port)), Handler).serve_forever()

def client():
    for line in sys.stdin:
        request = json.loads(line)
        if request["op"] == "open":
            address = request["addresses"]["client"]
        else:
            ask(address, request["value"])
        print(json.dumps({"id": request["id"], "ok": None}), flush=True)

def check(trial):
    told = sys.stdin.read()
    open("told.json", "a").write(told)
    nodes = {node["node"]: node["addresses"] for node in json.loads(told)["nodes"]}
    ask(nodes["n1"]["sql"], "status")
    while (status := ask(nodes["n2"]["client"], "status"))["running"]:
        threading.Event().wait(0.1)
    events = [json.loads(line) for line in open(trial + "/history.jsonl")][1:]
    violations = []
    for event in events:
        if event["f"] == "submit" and event["type"] == "invoke" and (runs := status["effects"].count(event["value"])) != 1:
            violations.append({"class": "duplicate-effect" if runs else "lost-job",
                               "reason": f"job {event['value']} ran {runs} times", "operations": [event["index"]]})
    print(json.dumps({"verdict": "invalid" if violations else "valid", "reason": "compared", "violations": violations}))

if os.environ.get("ELENCHUS_PART") == "check":
    check(sys.argv[1])
elif len(sys.argv) > 1:
    serve(*sys.argv[1:])
else:
    client()
"#;

fn jobs_campaign(mode: &str) -> String {
    format!(
        r#"nodes = 2
rate = 30
concurrency = 1
nemesis = "none"
workload.operation = [{{ f = "submit", value = "unique", write = true }}]
checker = [{{ name = "jobs", command = ["python3", "{{campaign}}/jobs.py"], live = true }}]
[cluster]
client = {{ kind = "exec", command = ["python3", "{{campaign}}/jobs.py"], start-timeout = "30s" }}
[cluster.role.db]
command = ["python3", "{{campaign}}/jobs.py", "{{ip}}", "{{port.sql}}", "correct"]
ports = {{ sql = 5432, admin = 9001 }}
ready = {{ tcp = "{{ip}}:{{port.sql}}" }}
[cluster.role.worker]
nodes = ["n2"]
clients = true
command = ["python3", "{{campaign}}/jobs.py", "{{ip}}", "{{port.client}}", "{mode}"]
ports = {{ client = 7000, admin = 9002 }}
ready = {{ tcp = "{{ip}}:{{port.client}}" }}
"#
    )
}

fn write(store: &Store, name: &str, text: &str) {
    fs::write(store.0.join(name), text).expect("room for a file");
}

/// Runs the job server; `None` if this machine cannot.
fn run_jobs(user: User, store: &Store, mode: &str, flags: &str) -> Option<(Option<i32>, String)> {
    if !is_here("python3") {
        return None;
    }
    write(store, "jobs.py", JOBS);
    write(store, "c.toml", &jobs_campaign(mode));
    let words = format!("test c.toml {SHORT} {flags}");
    let output = command(user, &Vec::from_iter(words.split_whitespace())).current_dir(&store.0).output();
    let output = output.expect("the program starts");
    let said = text(&output.stdout) + &text(&output.stderr);
    if said.contains("no isolation") || said.contains("allows no namespaces") {
        skip("namespaces", "the kernel grants no namespaces");
        return None;
    }
    Some((output.status.code(), said))
}

/// A checker that is a shell script.
fn checker(name: &str, keys: &str, script: &str) -> String {
    format!("[[checker]]\nname = '{name}'\n{keys}\ncommand = ['sh', '-c', '''{script}''', 'sh']\n")
}

fn printing(name: &str, answer: &Value) -> String {
    checker(name, "", &format!("cat <<\"END\"\n{answer}\nEND\n"))
}

const BUNDLED: &str = "nodes = 1\nrate = 50\nnemesis = 'none'\nisolation = 'proxy'\n";
const MEMORY: &str = "system = 'memory'\nnodes = 1\nrate = 100\nnemesis = 'none'\n";

#[test]
fn a_server_that_finishes_its_jobs_late_passes() {
    side_by_side([User::Myself, User::Nobody], |user| {
        let _turn = turn();
        let store = Store::new("live-check-valid");
        let Some((code, said)) = run_jobs(user, &store, "correct", "") else { return };
        assert_eq!(code, Some(0), "{user:?}: {said}");
        expect_passed(&Verdicts::of(&store.latest()), "jobs");

        let told = json(&store.0.join("told.json"));
        assert_eq!(told["timeout_ms"], 120_000);
        assert_eq!(told["prefix"], json(&store.latest().join("trial.json"))["prefix"]);
        let worker = &told["nodes"][1];
        let at = |port: u16| format!("{}:{port}", worker["ip"].as_str().expect("an address"));
        let addresses = json!({
            "client": at(7000), "sql": at(5432), "admin": at(9002), "worker.admin": at(9002), "db.admin": at(9001),
        });
        assert_eq!(worker["addresses"], addresses);
        nothing_left(&store);
    });
}

#[test]
fn each_class_is_a_finding_and_a_stored_trial_is_checked_without_the_program() {
    let _turn = turn();
    let store = Store::new("live-check-invalid");
    let Some((code, said)) = run_jobs(User::Myself, &store, "broken", "") else { return };
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("signature: jobs/lost-job, jobs/duplicate-effect"), "{said}");
    let trial = store.latest();
    let verdicts = Verdicts::of(&trial);
    for class in ["lost-job", "duplicate-effect"] {
        let operations = &verdicts.expect_anomaly("jobs", class)["operations"];
        assert_eq!(operations.as_array().map(Vec::len), Some(1), "{operations}");
    }

    fs::remove_file(store.0.join("jobs.py")).expect("our own file");
    let (code, said) = store.run("check latest");
    assert!(code == Some(1) && said.contains("duplicate-effect"), "{said}");
    let (code, said) = store.run("report --bundle latest");
    assert!(code == Some(0) && said.contains("live-checks.json"), "{said}");

    fs::remove_file(trial.join("live-checks.json")).expect("the record");
    let (code, said) = store.run("check latest --run-checkers");
    assert_eq!(code, Some(2), "{said}");
    expect_why(Verdicts::of(&trial).expect("jobs", "unknown"), "its answer is missing");
}

#[test]
fn a_live_check_that_fails_or_hangs_is_unknown_and_its_secrets_are_removed() {
    let _turn = turn();
    let store = Store::new("live-check-failures");
    let valid = r#"echo '{"verdict":"valid","reason":"fine"}' "#;
    let campaign = [
        BUNDLED.to_owned(),
        checker("crashes-late", "live = true", &format!("{valid}; echo password=zebra-stripes >&2; exit 3")),
        checker("hangs", "live = true\ntimeout = '200ms'", &format!("{valid}; sleep 600")),
        checker("told", "live = true", &format!(r#"grep -q '"client":"127.0.0.1:' && {valid}"#)),
        checker("offline", "", &format!(r#"test "$ELENCHUS_PART" = check && test -z "$(cat)" && {valid}"#)),
    ];
    write(&store, "c.toml", &campaign.concat());
    let (code, said) = store.run(&format!("test c.toml {SHORT}"));
    assert_eq!(code, Some(2), "{said}");
    let verdicts = Verdicts::of(&store.latest());
    expect_why(verdicts.expect("crashes-late", "unknown"), "its stderr ends with: password=");
    expect_why(verdicts.expect("hangs", "unknown"), "did not exit within its `timeout`");
    expect_passed(&verdicts, "told");
    expect_passed(&verdicts, "offline");
    let record = fs::read_to_string(store.latest().join("live-checks.json")).expect("the record");
    assert!(!record.contains("zebra"), "{record}");
    nothing_left(&store);
}

#[test]
fn an_interruption_ends_a_live_check() {
    let _turn = turn();
    let store = Store::new("live-check-interrupted");
    let waits = checker("waits", "live = true", "touch began; sleep 600; true");
    write(&store, "c.toml", &format!("{BUNDLED}{waits}"));
    let words = format!("test c.toml {SHORT}");
    let mut trial = command(User::Myself, &Vec::from_iter(words.split_whitespace()));
    let trial = trial.current_dir(&store.0).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    let mut trial = trial.expect("the program starts");
    while !store.0.join("began").exists() {
        assert_eq!(trial.try_wait().expect("a status"), None);
        std::thread::sleep(Duration::from_millis(20));
    }
    let interrupted = Instant::now();
    signal(trial.id(), Signal::SIGINT);
    assert!(!trial.wait().expect("a status").success());
    assert!(interrupted.elapsed() < Duration::from_secs(60));
    expect_why(Verdicts::of(&store.latest()).expect("waits", "unknown"), "the trial did not complete");
    nothing_left(&store);
}

#[test]
fn no_limit_and_no_accepted_class_hides_another_class() {
    let store = Store::new("violations");
    let violation =
        |class: &str| json!({ "class": class, "reason": format!("saw {class}"), "operations": [0] });
    let classes = Vec::from_iter((0..12).map(|number| format!("rare{number}")));
    let mut violations = vec![violation("common"); 30];
    violations.extend(classes.iter().map(|class| violation(class)));
    let answer = json!({ "verdict": "invalid", "reason": "many", "violations": violations });
    write(&store, "c.toml", &format!("{MEMORY}{}", printing("own", &answer)));

    let (code, said) = store.run(&format!("test c.toml {SHORT}"));
    assert_eq!(code, Some(1), "{said}");
    let verdicts = Verdicts::of(&store.latest());
    expect_why(verdicts.expect("own", "invalid"), "30 × common");
    assert_eq!(verdicts.classes().len(), 10 + 12);
    let page = fs::read_to_string(store.latest().join("report/index.html")).expect("a report");
    assert!(said.contains("rare11: saw rare11") && page.contains("aw rare11"), "{said}");

    let (code, said) = store.run(&format!("campaign c.toml --count 2 --accept own/common {SHORT}"));
    assert_eq!(code, Some(1), "{said}");
    assert!(classes.iter().all(|class| said.contains(&format!("own/{class}"))), "{said}");
}

#[test]
fn a_finding_of_a_program_is_counted_behind_that_of_another() {
    let store = Store::new("violations-counted");
    let answer = json!({ "verdict": "invalid", "reason": "wrong", "class": "lost", "operations": [0] });
    write(
        &store,
        "c.toml",
        &format!("{MEMORY}{}{}", printing("first", &answer), printing("second", &answer)),
    );
    let (code, said) = store.run(&format!("campaign c.toml --count 1 {SHORT}"));
    assert!(code == Some(1) && said.contains("signature: first/lost, second/lost"), "{said}");
}

#[test]
fn the_timeline_of_a_program_has_the_faults_after_its_operations() {
    let store = Store::new("violations-timeline");
    let answer = r#"first=$(grep -m 1 '"invoke"' "$1/history.jsonl" | sed 's/.*"index":\([0-9]*\).*/\1/')
        echo "{\"verdict\":\"invalid\",\"reason\":\"lost\",\"operations\":[$first]}" "#;
    let kill = "schedule = [{ at = '3s', for = '1s', fault.kill.nodes = 'n1' }]";
    write(&store, "c.toml", &format!("{kill}\n{}", checker("own", "", answer)));
    let (code, said) = store.run("test c.toml --sim --seed 1 --time-limit 5s --store .");
    assert_eq!(code, Some(1), "{said}");
    let (_, timeline) = said.split_once("timeline:").expect("a timeline");
    assert!(timeline.contains("kill: ") && !timeline.contains("no fault had been injected"), "{said}");
}

#[test]
fn a_contradictory_or_unfinished_answer_never_passes() {
    let store = Store::new("violations-unknown");
    let known = json!([{ "class": "known", "reason": "seen before" }]);
    let cases = [
        ("accepted", json!({ "verdict": "invalid", "violations": known }), "valid", "1 × known"),
        ("empty", json!({ "verdict": "valid", "violations": [], "unchecked": "" }), "valid", "done"),
        (
            "unfinished",
            json!({ "verdict": "invalid", "violations": known, "unchecked": "9 jobs" }),
            "unknown",
            "not checked: 9 jobs",
        ),
        ("partial", json!({ "verdict": "valid", "unchecked": "9 jobs" }), "unknown", "not checked: 9 jobs"),
        ("contradictory", json!({ "verdict": "valid", "violations": known }), "unknown", "must be `invalid`"),
        (
            "misnamed",
            json!({ "verdict": "invalid", "violations": [{ "class": "a b", "reason": "c" }] }),
            "unknown",
            "violation 1: `class`",
        ),
    ];
    let mut campaign = format!("{MEMORY}accept = ['accepted/known', 'unfinished/known']\n");
    for (name, answer, ..) in &cases {
        let mut answer = answer.clone();
        answer["reason"] = "done".into();
        campaign += &printing(name, &answer);
    }
    write(&store, "c.toml", &campaign);
    let (code, said) = store.run(&format!("test c.toml {SHORT}"));
    assert_eq!(code, Some(2), "{said}");
    let verdicts = Verdicts::of(&store.latest());
    for (name, _, validity, words) in cases {
        expect_why(verdicts.expect(name, validity), words);
    }
}
