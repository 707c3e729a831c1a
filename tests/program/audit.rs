//! The audit: nodes that fail without any client noticing.

use crate::common::live::turn;
use crate::common::needs::lacks_fuse;
use crate::common::parallel::{all_at_once, side_by_side};
use crate::common::verdicts::{Verdicts, expect_passed, expect_skipped, expect_why};
use crate::common::{Store, events, is_here, text};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Like a driver that talks only to the leader, this client ignores its node: all share one file. Its argument says
/// how n2 answers peeks.
pub(crate) const CLIENT: &str = r#"
import json, sqlite3, sys
db = sqlite3.connect(sys.argv[0] + ".db", isolation_level=None)
db.executescript("PRAGMA synchronous = OFF; CREATE TABLE IF NOT EXISTS kv (k PRIMARY KEY, v)")
for line in sys.stdin:
    request = json.loads(line)
    op, key = request["op"], request.get("key")
    if op == "open":
        peeks = sys.argv[1] if request["node"] == "n2" else "own"
    db.execute("BEGIN IMMEDIATE")
    (held,) = db.execute("SELECT max(v) FROM kv WHERE k = ?", [key]).fetchone()
    answer = {"ok": -1 if (op, peeks) == ("peek", "wrong") else held}
    if op == "cas" and held != request["from"]:
        answer = {"refused": held}
    elif op in ("put", "cas", "delete"):
        db.execute("REPLACE INTO kv VALUES (?, ?)", [key, request.get("to", request.get("value"))])
    db.execute("COMMIT")
    print(json.dumps({"id": request["id"], "answered_by": "n1" if peeks == "forwarded" else None, **answer}), flush=True)
"#;

/// n2 leaves a lock behind, and can never start again.
const STALE_LOCK: &str =
    "if [ -e data/lock -a {node} = n2 ]; then echo error: reset; echo stale lock $$; exit 3; fi";
const KILL: &str = "schedule = [{ at = '300ms', for = '300ms', fault.kill.nodes = 'n2' }]";

/// A campaign whose two nodes run `script` and then sleep. `None` without Python.
///
/// The final restart waits for `nemesis-interval` between two nodes.
fn campaign(script: &str, peeks: &str, keys: &str) -> Option<Store> {
    if !is_here("python3") {
        return None;
    }
    let store = Store::new("audit");
    let campaign = format!(
        "nodes = 2\nconcurrency = 2\nrate = 100\ntime-limit = '1s'\nnemesis = 'none'\n\
         nemesis-interval = '200ms'\n{keys}\n\
         cluster.command = ['sh', '-c', '{script}; sleep 0.1; touch data/lock; echo up; exec sleep 600']\n\
         cluster.ready.log = 'up'\ncluster.client.kind = 'exec'\ncluster.client.capabilities = ['kv', 'peek']\n\
         cluster.client.command = ['python3', '{{campaign}}/client.py', '{peeks}']\n"
    );
    fs::write(store.0.join("client.py"), CLIENT).unwrap();
    fs::write(store.0.join("c.toml"), campaign).unwrap();
    Some(store)
}

#[track_caller]
pub(crate) fn expect(store: &Store, words: &str, code: i32, parts: &[&str]) -> String {
    let _turn = turn();
    let (ended, said) = store.run(words);
    assert!(
        ended == Some(code) && parts.iter().all(|part| said.contains(part)),
        "{words}: {ended:?}\n{said}"
    );
    said
}

/// Runs a command that checks a trial in the default store, expects its exit code, and returns the verdicts.
#[track_caller]
pub(crate) fn verdicts(store: &Store, words: &str, code: i32) -> Verdicts {
    expect(store, words, code, &[]);
    Verdicts::of(&store.0.join("store/latest"))
}

fn signature(said: &str) -> &str {
    said.lines().find_map(|line| line.strip_prefix("signature: ")).expect(said)
}

#[test]
fn a_dead_follower_is_a_warning_until_recovery_is_required() {
    let dead_follower = || campaign(STALE_LOCK, "own", KILL);
    let Some(store) = dead_follower() else { return };
    let by_default = || {
        let verdicts = verdicts(&dead_follower().unwrap(), "test c.toml", 0);
        let crashes = verdicts.expect("crashes", "valid");
        assert_eq!(crashes["figures"]["crashes"][0]["node"], "n2", "{crashes}");
        expect_skipped(&verdicts, "recovery");
        expect_skipped(&verdicts, "replicas");
    };
    let with_audit = || {
        let test = "test c.toml --audit true --on-crash report";
        verdicts(&dead_follower().unwrap(), test, 2).expect("recovery", "unknown");
    };
    all_at_once(&[&by_default, &with_audit, &|| expect_required_recovery_to_fail(&store)]);
}

fn expect_required_recovery_to_fail(store: &Store) {
    let said = expect(store, "test c.toml --require-recovery", 1, &[]);
    let verdicts = Verdicts::of(&store.0.join("store/latest"));
    expect_why(verdicts.expect("recovery", "invalid"), "with the message `stale lock");
    assert!(signature(&said).starts_with("recovery/node-down-"), "{said}");

    // Another reason to be down is another failure.
    let plan = store.0.join("store/latest/plan.json");
    fs::write(&plan, fs::read_to_string(&plan).unwrap().replace("stale lock", "wrong version")).unwrap();
    let shrink = "shrink store/latest --keep recovery/node-down --runs 1 --repeat 1";
    expect(store, shrink, 2, &["not reproduced (another violation: recovery/node-down-"]);
}

/// Whether the kernel keeps the status of a process that another one has reaped.
fn keeps_exit_statuses() -> bool {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    Vec::from_iter(release.split('.').take(2).flat_map(str::parse::<u32>)) >= vec![6, 15]
}

#[test]
fn a_fatal_signal_is_found_below_a_parent_that_says_nothing() {
    let script = "ulimit -c 0; die() ( exec sh {campaign}/die.sh $1 ); (die SEGV &); die BUS & \
                  (die FPE; die KILL; sleep 600) 2> /dev/null & true";
    let Some(store) = campaign(script, "own", "audit = true") else { return };
    fs::write(store.0.join("die.sh"), "sleep 0.7; kill -$1 $$").unwrap();
    let verdicts = verdicts(&store, "test c.toml --time-limit 2s", 1);
    expect_why(verdicts.expect("crashes", "invalid"), "a process of n1 died of a fatal signal");
    let output = fs::read_to_string(store.0.join("store/latest/logs/n1/output.log")).unwrap();
    let notes = |signal| output.matches(&format!("was killed by signal {signal}\n")).count();
    assert_eq!([notes(11), notes(7), notes(9)], [1, 1, 0], "{output}");
    assert!(notes(8) == 1 || !keeps_exit_statuses(), "{output}");
}

#[test]
fn an_uncaught_python_exception_is_found_below_a_parent_that_goes_on() {
    let uncaught = "import time\ntime.sleep(0.7)\n{}['key']\n";
    let caught = "import sys, time, traceback\ntime.sleep(0.7)\ndef work():\n  try: {}['key']\n  \
                  except KeyError: traceback.print_exc()\nwork()\nsys.exit(1)\n";
    let cases = [
        (uncaught, "", "", 1),
        (caught, "", "", 0),
        (uncaught, ">> worker.log 2>&1", "cluster.logs = ['worker.log']", 1),
    ];
    side_by_side(cases, |(worker, redirection, logs, code)| {
        // This parent leaves its child a zombie, whose status every kernel shows.
        let script = format!("python3 {{campaign}}/worker.py {redirection} & true");
        let Some(store) = campaign(&script, "own", &format!("audit = true\n{logs}")) else { return };
        fs::write(store.0.join("worker.py"), worker).unwrap();
        let verdicts = verdicts(&store, "test c.toml --time-limit 2s", code);
        let crashes = verdicts.expect("crashes", if code == 1 { "invalid" } else { "valid" });
        assert_eq!(crashes["why"].to_string().contains("KeyError: 'key'"), code == 1, "{crashes}");
    });
}

#[test]
fn the_exit_code_of_a_clean_shutdown_is_no_crash() {
    let script = "exec python3 {campaign}/server.py";
    let keys = "audit = false\non-crash = 'fail'\nschedule = [{ at = '300ms', for = '300ms', fault.stop.nodes = 'n2' }]";
    side_by_side([("os._exit(2)", 0), ("{}['key']", 1)], |(handler, code)| {
        let Some(store) = campaign(script, "own", keys) else { return };
        let server = format!(
            "import os, signal, time\nsignal.signal(signal.SIGTERM, lambda *_: {handler})\n\
             print('up', flush=True)\ntime.sleep(600)\n"
        );
        fs::write(store.0.join("server.py"), server).unwrap();
        expect(&store, "test c.toml", code, &[]);
    });
}

#[test]
fn the_final_restart_finds_a_crash_that_has_one_signature_everywhere() {
    let stale_lock = || campaign(STALE_LOCK, "own", "final-restart = ['all']");
    let Some(store) = stale_lock() else { return };
    let said = expect(&store, "test c.toml --audit true --junit junit.xml", 1, &[]);
    Verdicts::of(&store.0.join("store/latest")).expect("crashes", "invalid");
    let signature = signature(&said);
    for file in ["junit.xml", "store/latest/report/index.html"] {
        assert!(fs::read_to_string(store.0.join(file)).unwrap().contains(signature), "{file}");
    }
    expect(&store, "report store/latest --bundle --output b.tgz", 0, &[]);
    let issue = Command::new("tar")
        .args(["-xzOf", "b.tgz", "--wildcards", "*/ISSUE.md"])
        .current_dir(&store.0)
        .output();
    assert!(text(&issue.unwrap().stdout).starts_with(&format!("# register: {signature}")));

    let shrinks = || {
        let shrink = format!("shrink store/latest --keep {signature} --runs 1 --repeat 1");
        expect(&store, &shrink, 0, &["in 1 of 1"]);
    };
    let hunt = "hunt c.toml --budget 1s --seed 1 --time-limit 2s --nemesis-interval 500ms";
    let found = format!("{signature} in 1 of 1 trials");
    let is_hunted = || {
        let store = stale_lock().unwrap();
        expect(&store, &format!("{hunt} --store hunt"), 1, &[&found, "findings: 1;"]);
        expect(&store, "merge hunt", 1, &[&found]);
    };
    let is_accepted = || {
        let accepted = format!("accepted: {found}");
        let store = stale_lock().unwrap();
        expect(&store, &format!("{hunt} --accept {signature} --summary summary.md"), 0, &[&accepted]);
        let summary = fs::read_to_string(store.0.join("summary.md")).unwrap();
        assert!(summary.contains(&format!("finding `{signature}` occurred in 1 trial")), "{summary}");
    };
    let is_documented = || {
        let store = stale_lock().unwrap();
        let documented = fs::read_to_string(store.0.join("c.toml")).unwrap()
            + &format!("audit = true\nabout = {{ expect = 'invalid', anomaly = '{signature}' }}");
        fs::write(store.0.join("c.toml"), documented).unwrap();
        expect(&store, "test c.toml --expected", 0, &["as documented"]);
    };
    all_at_once(&[&shrinks, &is_hunted, &is_accepted, &is_documented]);
}

#[test]
fn healthy_nodes_pass_every_step_and_damaged_data_does_not() {
    let cases = [("test -e {data}/lock", 0), ("echo torn page; false", 1), ("python3 missing.py", 2)];
    side_by_side(cases, |(check, code)| {
        let keys = format!("{KILL}\ncluster.audit = {{ digest = 'echo 7 abc', data-check = '{check}' }}");
        let Some(store) = campaign("true", "own", &keys) else { return };
        let verdicts = verdicts(&store, "test c.toml", code);
        match code {
            0 => {
                for checker in ["crashes", "replicas", "data-check"] {
                    expect_passed(&verdicts, checker);
                }
                expect_why(expect_passed(&verdicts, "restart"), "restarted n2, and repeated");
                expect_skipped(&verdicts, "assertions");
            }
            1 => expect_why(verdicts.expect("data-check", "invalid"), "`torn page`"),
            _ => expect_why(verdicts.expect("data-check", "unknown"), "did not finish"),
        }
    });
}

#[test]
fn the_repeated_reads_find_data_that_the_restart_has_lost() {
    let forget = r#"[ ! -e data/lock ] || python3 -c "import sqlite3; sqlite3.connect(\"{campaign}/client.py.db\").executescript(\"DELETE FROM kv\")""#;
    let Some(store) = campaign(forget, "own", "final-restart = ['n1']") else { return };
    let verdicts = verdicts(&store, "test c.toml", 1);
    expect_why(verdicts.expect("linearizability", "invalid"), "only after the final restart");
}

#[test]
fn the_final_restart_needs_the_audit_and_is_no_faster_than_the_schedule() {
    let kills = "schedule = [{ at = '0s', for = '100ms', fault.kill.nodes = 'n1' }, \
                 { at = '1600ms', for = '100ms', fault.kill.nodes = 'n2' }]";
    // The times of the kills that follow the last fault, and of that fault's end.
    let restarts = |store: &Store| {
        let events = events(&store.0.join("store/latest"));
        let last_fault = events.iter().rfind(|event| event["f"] == "kill");
        let all = last_fault.into_iter().chain(events.iter().filter(|event| event["f"] == "final-restart"));
        Vec::from_iter(all.map(|event| event["time"].as_u64().unwrap() / 1_000_000))
    };
    let without_audit = || {
        let Some(store) = campaign("true", "own", kills) else { return };
        expect(&store, "test c.toml --time-limit 2s --require-recovery", 0, &[]);
        assert_eq!(restarts(&store).len(), 1);
    };
    let with_audit = || {
        let Some(store) = campaign("true", "own", kills) else { return };
        let verdicts = verdicts(&store, "test c.toml --time-limit 2s --audit true", 0);
        expect_why(expect_passed(&verdicts, "restart"), "restarted n1, n2, and repeated");
        let times = restarts(&store);
        assert!(times[1] - times[0] > 1_200 && times[2] - times[1] >= 1_500, "{times:?}");
    };
    all_at_once(&[&without_audit, &with_audit]);
}

#[test]
fn a_disk_error_excuses_the_process_that_got_it_and_not_the_next() {
    let writer = "echo up; if [ -e broken ]; then echo corrupt log; exit 1; fi; while echo x >> data/log; do sleep 0.1; done";
    let faults =
        ["disk = { nodes = 'n2', mode = 'failing' }", "crash-point = { nodes = 'n2', mode.action = 'fail' }"];
    let reactions =
        [("exit 1", 0, "expected after an injected disk error"), ("touch broken", 1, "`corrupt log`")];
    side_by_side(faults, |fault| {
        side_by_side(reactions, |(reaction, code, reason)| {
            let keys = format!("audit = true\nschedule = [{{ at = '300ms', for = '1s', fault.{fault} }}]");
            let Some(store) = campaign(&format!("{writer}; {reaction}"), "own", &keys) else { return };
            if lacks_fuse("the audit's disk errors", &store.run("plan c.toml --time-limit 2s").1) {
                return;
            }
            let verdicts = verdicts(&store, "test c.toml --time-limit 2s", code);
            expect_why(verdicts.expect("crashes", if code == 0 { "valid" } else { "invalid" }), reason);
            assert_eq!(verdicts.0.to_string().contains("which is expected"), code == 0, "{}", verdicts.0);
        });
    });
}

#[test]
fn an_answer_of_the_leader_says_nothing_about_a_follower() {
    let Some(store) = campaign("true", "forwarded", "") else { return };
    let verdicts = verdicts(&store, "test c.toml", 0);
    expect_why(expect_skipped(&verdicts, "replicas"), "n1 answered a peek at n2");
    expect_why(verdicts.expect("recovery", "valid"), "served the clients of n2");
    let events = events(&store.0.join("store/latest"));
    assert!(events.iter().any(|event| event["process"] == 1 && event["node"] == "n1"));
}

#[test]
fn what_the_audit_would_ignore_is_refused() {
    for (keys, part) in [
        ("accept = ['crashes']", "not a signature"),
        ("final-restart = ['n3']", "no node or role `n3`"),
        ("audit = false\nfinal-restart = ['all']", "has no audit"),
        ("cluster.audit.expected-exits = ['.*']", "matches the empty string"),
        ("cluster.audit.digest = 'hash {port.admin}'", "audit.digest"),
        ("cluster.audit.role = 'store'", "no node has this role"),
    ] {
        let Some(store) = campaign("true", "own", keys) else { return };
        let (code, said) = store.run("plan c.toml");
        assert!(code == Some(254) && said.contains(part), "{keys}: {said}");
    }
}

#[test]
#[ignore = "waits 30 s: the gate runs it"]
fn gate_only_peeks_find_a_follower_with_other_data_unless_it_lacks_its_command_after_a_restart() {
    let is_accused = || {
        let Some(store) = campaign("true", "wrong", "") else { return };
        let said = expect(&store, "test c.toml", 1, &[]);
        assert_eq!(signature(&said), "replicas/diverged-replicas");
    };
    let is_excused = || {
        let keys = format!("{KILL}\ncluster.after-restart = ['false']\ncluster.start-timeout = '5s'");
        let Some(store) = campaign("true", "wrong", &keys) else { return };
        let verdicts = verdicts(&store, "test c.toml", 2);
        expect_why(verdicts.expect("replicas", "unknown"), "`after-restart` did not succeed on n2");
    };
    all_at_once(&[&is_accused, &is_excused]);
}

/// Builds `examples/go-service` in a store. `None` without Go.
pub(crate) fn go_service(flags: &[&str]) -> Option<Store> {
    if !is_here("go") || !is_here("curl") {
        return None;
    }
    let _turn = turn();
    let store = Store::new("go-service");
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/go-service");
    let built = Command::new("go")
        .args(["build", "-buildvcs=false", "-o"])
        .arg(&store.0)
        .args(flags)
        .env("CGO_ENABLED", "1")
        .current_dir(&example)
        .output()
        .unwrap();
    assert!(built.status.success(), "{}", text(&built.stderr));
    fs::copy(example.join("campaign.toml"), store.0.join("c.toml")).unwrap();
    Some(store)
}

#[test]
#[ignore = "builds a Go program: the gate runs it"]
fn gate_only_the_go_service_passes_unless_it_has_a_defect() {
    let Some(store) = go_service(&[]) else { return };
    let test = "test c.toml --nemesis none --final-restart all --time-limit 2s";
    let passes = || {
        expect(&store, &format!("{test} --store correct"), 0, &["events reached: 1 of 1"]);
        let verdicts = Verdicts::of(&store.0.join("correct/latest"));
        let replicas = expect_passed(&verdicts, "replicas");
        expect_why(replicas, "same digest");
        expect_why(replicas, "same value for every key");
    };
    let fails_an_assertion = || {
        let said = expect(&store, &format!("{test} --variant assertion --store assertion"), 1, &[]);
        assert!(signature(&said).starts_with("assertions/always-"), "{said}");
    };
    let diverges = || {
        let verdicts = verdicts(&store, &format!("{test} --variant bad-value"), 1);
        expect_why(
            verdicts.expect("replicas", "invalid"),
            "after the final restart, the replicas have different",
        );
    };
    all_at_once(&[&passes, &fails_an_assertion, &diverges]);
}

#[test]
#[ignore = "slow: .ci/full runs it"]
fn full_only_each_variant_of_the_go_service_is_as_documented() {
    let Some(store) = go_service(&["-race"]) else { return };
    expect(&store, "test c.toml --expected", 0, &[]);
}

#[test]
fn the_commands_after_a_restart_are_retried_until_they_succeed() {
    let hook = "cluster.after-restart = ['! mkdir tried', 'echo {node} >> {campaign}/restarted']";
    let Some(store) = campaign("true", "own", &format!("{KILL}\n{hook}\naudit = false")) else { return };
    expect(&store, "test c.toml", 0, &[]);
    assert_eq!(fs::read_to_string(store.0.join("restarted")).unwrap(), "n2\n");
}

#[test]
fn a_soft_time_limit_ends_a_trial_only_once_its_faults_have_hit() {
    let with_soft_limit = || campaign("true", "own", "soft-time-limit = '1s'\naudit = false");
    let ends_early = || {
        let Some(store) = with_soft_limit() else { return };
        expect(&store, "test c.toml --time-limit 10m --nemesis pause,kill --nemesis-interval 500ms", 0, &[]);
        assert!(
            fs::read_to_string(store.0.join("store/latest/history.jsonl")).unwrap().lines().count() < 10_000
        );
    };
    // These nodes send each other nothing.
    let goes_on = || {
        let Some(store) = with_soft_limit() else { return };
        let verdicts =
            verdicts(&store, "test c.toml --time-limit 2s --nemesis partition --nemesis-interval 1s", 2);
        expect_why(verdicts.expect("faults", "unknown"), "never hit");
    };
    all_at_once(&[&ends_early, &goes_on]);
}

#[test]
fn a_command_that_fails_after_a_restart_is_not_the_fault_of_the_store() {
    let keys = format!("{KILL}\ncluster.after-restart = ['exit 3']\ncluster.start-timeout = '5s'");
    let Some(store) = campaign("true", "own", &keys) else { return };
    let verdicts = verdicts(&store, "test c.toml --require-recovery --audit true", 2);
    expect_why(verdicts.expect("restart", "unknown"), "`after-restart` did not succeed on n2");
}

#[test]
fn the_mixed_tracebacks_of_python_threads_are_no_finding() {
    let header = "Exception occurred during processing of request from here";
    let stack = "Traceback (most recent call last):\n  File \"s.py\", line 9, in write\n    send()";
    side_by_side([(&["--------", "", header][..], 0), (&["KeyError: 7"], 1)], |(ends, code)| {
        let Some(store) = campaign("cat {campaign}/log", "own", "audit = true") else { return };
        let reports = ends.iter().map(|end| format!("{header}\n{stack}\n{end}\nBrokenPipeError: closed\n"));
        fs::write(store.0.join("log"), String::from_iter(reports)).unwrap();
        expect(&store, "test c.toml", code, &[]);
    });
}

#[test]
fn the_leader_probe_keeps_its_interval() {
    let probes = |interval: &str| {
        let command = "['sh', '-c', 'echo >> {campaign}/probes; echo [true]']";
        let leader = format!("command = {command}, leader = '/0', is = true, interval = '{interval}'");
        let store = campaign("true", "own", &format!("cluster.leader = {{ {leader} }}"))?;
        expect(&store, "test c.toml", 0, &[]);
        Some(fs::read(store.0.join("probes")).unwrap().len())
    };
    let Some((rare, frequent)) = probes("5s").zip(probes("10ms")) else { return };
    assert!(2 * rare < frequent, "{rare} and {frequent}");
}

#[test]
fn a_hunt_keeps_the_times_that_flags_give() {
    let Some(store) = campaign("true", "own", "") else { return };
    let hunt = "hunt c.toml --budget 1s --json --fail-on invalid --nemesis pause --time-limit 2s --nemesis-interval 1s";
    let said = expect(&store, hunt, 0, &["--time-limit 2s", "--nemesis-interval 1s"]);
    assert!(!said.contains("--soft-time-limit"), "{said}");
}
