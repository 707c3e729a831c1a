//! Clusters that a campaign describes, and written schedules of faults, with small stores.
//!
//! The tests need Python, and are skipped without it; `ELENCHUS_REQUIRE` makes a skip a failure.

use crate::common::live::turn;
use crate::common::parallel::side_by_side;
use crate::common::steps::{self, WRITES, words};
use crate::common::verdicts::{Verdicts, expect_why};
use crate::common::{
    Store, detached, elenchus, events, expect_code, free_port, is_here, json, processes_naming, proofs,
    required, skip, text, unscheduled_detached,
};
use nix::sys::signal::Signal;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

fn has_python() -> bool {
    is_here("python3")
}

fn example() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/python-client")
}

/// Writes a campaign and runs it.
fn run(store: &Store, campaign: &str, more: &[&str]) -> Output {
    let file = store.0.join("campaign.toml");
    std::fs::write(&file, campaign).expect("our own folder");
    let (file, path) = (file.to_str().expect("text"), store.0.to_str().expect("text"));
    elenchus(&[&["test", file, "--store", path], more].concat())
}

/// Whether the kernel allows no namespaces, so that trials with local nodes cannot run.
fn is_refused(output: &Output) -> bool {
    let refused = text(&output.stderr).contains("no isolation") && !required("namespaces");
    if refused {
        skip("namespaces", "the kernel grants no namespaces");
    }
    refused
}

pub fn client() -> String {
    format!("client = {{ kind = \"exec\", command = [\"python3\", \"{}/client.py\"] }}", example().display())
}

/// The campaign of [`detached`], whose fault lasts from 1 s to 1.2 s, with this time limit.
pub fn short_detached(fault: &str, option: &str, limit: &str) -> String {
    let campaign = detached(fault, option);
    let changed = |line: &str| match line.split_once(" = ") {
        Some(("time-limit", _)) => format!("time-limit = '{limit}'\n"),
        Some(("at", _)) => "at = '1s'\n".to_owned(),
        Some(("concurrency", _)) => "concurrency = 2\n".to_owned(),
        _ => format!("{line}\n"),
    };
    campaign.lines().map(changed).collect()
}

/// A store that does not belong to a trial, and ends with the test.
pub struct Outside(Child, pub u16);

impl Outside {
    pub fn start() -> Outside {
        let port = free_port();
        let own = format!("127.0.0.1:{port}");
        let mut command = Command::new("python3");
        command.arg(example().join("store.py")).args(["n1", "127.0.0.1", &port.to_string(), "0", &own]);
        Outside(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("python3 starts"), port)
    }
}

impl Drop for Outside {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn an_external_cluster_is_tested_without_being_wiped() {
    if !has_python() {
        return;
    }
    let (_turn, store, outside) = (turn(), Store::new("external"), Outside::start());
    let campaign = format!(
        "workload = \"register\"\nrate = 100\nconcurrency = 2\n[cluster]\nexternal = true\n\
         addresses = {{ n1 = \"127.0.0.1:{}\" }}\nready = {{ tcp = \"{{ip}}:{{port.client}}\" }}\n{}\n",
        outside.1,
        client()
    );
    // With the same seed again, values of the first trial are still stored, and must not be read as the
    // second's.
    let flags = format!("{} --seed 7", steps::flags_without_faults(&[WRITES]));
    for _trial in ["first", "second"] {
        let output = run(&store, &campaign, &words(&flags));
        expect_code(&output, 0);
        assert!(text(&output.stdout).contains("was not wiped before the trial"), "{}", text(&output.stdout));
        let folder = store.latest();
        assert_eq!(json(&folder.join("trial.json"))["wiped"], false);
        let page = std::fs::read_to_string(folder.join("report/index.html")).expect("a report");
        assert!(page.contains("not wiped before the trial"));
    }
    let refused = run(&store, &campaign, &["--nemesis", "kill"]);
    expect_code(&refused, 254);
    assert!(text(&refused.stderr).contains("`kill` and `start`"), "{}", text(&refused.stderr));
}

/// A trial of an external store with this client, which would last a minute.
fn endless(store: &Store, client: &str, port: u16) -> Child {
    let campaign = format!(
        "workload = \"register\"\nrate = 100\ntime-limit = \"60s\"\nconcurrency = 2\n[cluster]\nexternal = true\n\
         addresses = {{ n1 = \"127.0.0.1:{port}\" }}\nready = {{ tcp = \"{{ip}}:{{port.client}}\" }}\n{client}\n",
    );
    let file = store.0.join("campaign.toml");
    std::fs::write(&file, campaign).expect("our own folder");
    let mut command = crate::common::program_command();
    command.arg("test").arg(&file).arg("--store").arg(&store.0);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the program starts")
}

/// Sends a signal once `has_begun`, and returns how the trial ended.
fn interrupted(store: &Store, trial: Child, signal: Signal, has_begun: impl Fn(&Path) -> bool) -> Output {
    let began = Instant::now();
    while !store.current().is_some_and(|folder| has_begun(&folder)) {
        assert!(began.elapsed() < Duration::from_secs(30), "the trial does not begin");
        std::thread::sleep(Duration::from_millis(20));
    }
    crate::common::live::signal(trial.id(), signal);
    let asked = Instant::now();
    let output = trial.wait_with_output().expect("it ends");
    assert!(asked.elapsed() < Duration::from_secs(20), "it took {:?} to end", asked.elapsed());
    output
}

fn is_working(folder: &Path) -> bool {
    std::fs::metadata(folder.join("history.jsonl")).is_ok_and(|data| data.len() > 5_000)
}

#[test]
fn an_interrupted_trial_of_an_external_cluster_is_judged() {
    if !has_python() {
        return;
    }
    let (_turn, mut outside) = (turn(), Outside::start());
    for signal in [Signal::SIGINT, Signal::SIGTERM] {
        let store = Store::new("external-interrupted");
        let output = interrupted(&store, endless(&store, &client(), outside.1), signal, is_working);
        expect_code(&output, 2);
        expect_why(Verdicts::of(&store.latest()).expect("trial", "unknown"), "interrupted");
        assert!(store.latest().join("report/index.html").is_file());
        assert_eq!(json(&store.latest().join("trial.json"))["end"], "interrupted");
    }
    assert!(outside.0.try_wait().expect("it is ours").is_none(), "the external store was killed");
}

/// Whether two reads of a key were answered after a write to it was acknowledged. One of the two clients wrote, so
/// the second read at the latest began after the acknowledgement.
fn was_read_after_a_write(folder: &Path) -> bool {
    let history = std::fs::read_to_string(folder.join("history.jsonl")).unwrap_or_default();
    // The last line may be incomplete.
    let events = history.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let answers: Vec<Value> = events.filter(|event| event["type"] == "ok").collect();
    let mut writes = answers.iter().enumerate().filter(|(_, answer)| answer["f"] == "write");
    writes.any(|(position, write)| {
        let reads_its_key = |later: &&Value| later["f"] == "read" && later["key"] == write["key"];
        answers[position..].iter().filter(reads_its_key).count() >= 2
    })
}

#[test]
fn a_violation_before_an_interrupt_is_reported() {
    if !has_python() {
        return;
    }
    let (_turn, store, outside) = (turn(), Store::new("found-interrupted"), Outside::start());
    let correct = std::fs::read_to_string(example().join("client.py")).expect("the example");
    let faulty = correct.replace(
        "    try:\n        link.write",
        "    if request[\"op\"] == \"put\":\n        return {\"ok\": None}\n    try:\n        link.write",
    );
    assert_ne!(correct, faulty, "the client has changed");
    std::fs::write(store.0.join("faulty.py"), faulty).expect("our own folder");
    let client = "client = { kind = \"exec\", command = [\"python3\", \"{campaign}/faulty.py\"] }";
    let trial = endless(&store, client, outside.1);
    let output = interrupted(&store, trial, Signal::SIGINT, was_read_after_a_write);
    expect_code(&output, 1);
    Verdicts::of(&store.latest()).expect("trial", "unknown");
}

#[test]
fn a_trial_that_is_interrupted_before_it_begins_is_unknown() {
    if !has_python() {
        return;
    }
    let (_turn, store) = (turn(), Store::new("early-interrupted"));
    let closed_port = free_port();
    let waits = |folder: &Path| {
        std::fs::read_to_string(folder.join("setup.log")).is_ok_and(|log| log.contains("n1 is not ready"))
    };
    let output = interrupted(&store, endless(&store, &client(), closed_port), Signal::SIGTERM, waits);
    expect_code(&output, 2);
    expect_why(Verdicts::of(&store.latest()).expect("trial", "unknown"), "interrupted");
    assert!(store.latest().join("report/index.html").is_file());
}

fn is_root() -> bool {
    std::fs::read_to_string("/proc/self/status")
        .is_ok_and(|status| status.lines().any(|line| line.starts_with("Uid:\t0\t")))
}

#[test]
fn nodes_have_their_own_settings_user_stop_command_and_logs() {
    if !has_python() {
        return;
    }
    let (_turn, store) = (turn(), Store::new("nodes"));
    let user = if is_root() { "user = \"nobody\"" } else { "" };
    let campaign = format!(
        r#"workload = "register"
nodes = 1
rate = 50
concurrency = 1
[cluster]
command = ["false"]
{user}
env = {{ COLOUR = "red", SHAPE = "round" }}
ports = {{ client = 7000 }}
install = ["id -un > installed"]
ready = {{ tcp = "{{ip}}:{{port.client}}" }}
stop = ["sh", "-c", "kill -TERM $(cat pid)"]
logs = ["who", "colour", "installed", "ended", "no-such-file"]
{}
[cluster.files]
"store.py" = {{ file = "{}" }}
[cluster.node.n1]
command = ["sh", "-c", "id -un > who; echo $COLOUR $SHAPE > colour; trap 'echo well > ended; exit 0' TERM; python3 store.py n1 {{ip}} {{port.client}} 0 {{ip}}:{{port.client}} & echo $$ > pid; wait"]
env = {{ COLOUR = "blue" }}
"#,
        client(),
        example().join("store.py").display()
    );
    let output = run(&store, &campaign, &words(&steps::flags_without_faults(&[WRITES])));
    if is_refused(&output) {
        return;
    }
    expect_code(&output, 0);
    let kept = |file: &str| {
        let path = store.latest().join("logs/n1").join(file);
        std::fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display())).trim().to_owned()
    };
    let whoami = Command::new("id").arg("-un").output().expect("id");
    let me = if is_root() { "nobody".to_owned() } else { text(&whoami.stdout).trim().to_owned() };
    assert_eq!((kept("who"), kept("installed")), (me.clone(), me));
    assert_eq!((kept("colour").as_str(), kept("ended").as_str()), ("blue round", "well"));
    let setup = std::fs::read_to_string(store.latest().join("setup.log")).expect("it is written");
    assert!(setup.contains("n1 stopped: it exited with code 0"), "{setup}");
    let is_unsaved = |line: &str| line.contains("cannot save") && line.contains("no-such-file");
    assert!(setup.lines().any(is_unsaved), "{setup}");
    assert_eq!(processes_naming(store.0.to_str().expect("text")), Vec::<String>::new());
}

#[test]
fn a_kill_reaches_a_worker_in_a_session_of_its_own() {
    if !has_python() {
        return;
    }
    let kill = steps::fault("kill.nodes = 'n1'");
    // The trial of the store that forgets ends with the kill, so that no write hides the loss from the final reads.
    let cases = [("keep", vec![WRITES, &kill, WRITES], 0), ("forget", vec![WRITES, &kill], 1)];
    side_by_side(cases, |(option, steps, code)| {
        let _turn = turn();
        let store = Store::new("detached");
        let output = run(&store, &unscheduled_detached(option), &words(&steps::flags(&steps)));
        if is_refused(&output) {
            return;
        }
        expect_code(&output, code);
        let proofs = proofs(&store.latest(), "kill");
        let gone = ("n1: process gone: python3 (2)".to_owned(), true);
        assert!(proofs.contains(&gone), "{proofs:?}");
        assert_eq!(processes_naming(store.0.to_str().expect("text")), Vec::<String>::new());
    });
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_no_process_of_postgresql_survives_a_kill() {
    if crate::systems::binary("postgres").is_none() {
        return;
    }
    let (_turn, store) = (turn(), Store::new("postgres"));
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/postgres/campaign.toml");
    let campaign = std::fs::read_to_string(example).expect("the example");
    let kill = steps::fault("kill.nodes = 'n1'");
    let output = run(&store, &campaign, &words(&steps::flags(&[WRITES, &kill, WRITES, &kill, WRITES])));
    if is_refused(&output) {
        return;
    }
    expect_code(&output, 0);
    let proofs = proofs(&store.latest(), "kill");
    let hits = proofs.iter().filter(|(text, hit)| *hit && text.contains("process gone: postgres (")).count();
    assert!(hits >= 2, "{proofs:?}");
    // PostgreSQL does not start while a process of its last run exists.
    let log = std::fs::read_to_string(store.latest().join("logs/n1/output.log")).expect("it is kept");
    assert!(!log.contains("still in use"), "{log}");
    assert_eq!(processes_naming(store.0.to_str().expect("text")), Vec::<String>::new());
}

#[test]
fn the_files_of_a_described_node_are_damaged() {
    if !has_python() {
        return;
    }
    let (_turn, store) = (turn(), Store::new("damaged"));
    let campaign = format!(
        r#"workload = "register"
nodes = 1
rate = 50
concurrency = 1
[cluster]
command = ["sh", "-c", "cat {{data}}/log > found; echo written by n1 > {{data}}/log; exec python3 store.py n1 {{ip}} {{port.client}} 0 {{ip}}:{{port.client}}"]
ports = {{ client = 7000 }}
ready = {{ tcp = "{{ip}}:{{port.client}}" }}
logs = ["found"]
{}
[cluster.files]
"store.py" = {{ file = "{}" }}
"#,
        client(),
        example().join("store.py").display()
    );
    let damage = steps::fault("damage = { nodes = ['n1'], harm = 'truncate' }");
    let output = run(&store, &campaign, &words(&steps::flags(&[WRITES, &damage])));
    if is_refused(&output) {
        return;
    }
    // The store has its data in memory, and the fault restarts it.
    expect_code(&output, 1);
    let proofs: Vec<String> = events(&store.latest())
        .iter()
        .filter(|event| event["f"] == "damage" && event["value"]["proof"]["hit"] == true)
        .map(|event| event["value"]["proof"]["text"].to_string())
        .collect();
    assert!(proofs.iter().any(|text| text.contains("log")), "{proofs:?}");
    let found = std::fs::read_to_string(store.latest().join("logs/n1/found")).expect("it was kept");
    assert!(found.len() < "written by n1\n".len(), "{found:?}");
    assert_eq!(processes_naming(store.0.to_str().expect("text")), Vec::<String>::new());
}

#[test]
fn logs_are_kept_if_a_cluster_does_not_start() {
    let (_turn, store) = (turn(), Store::new("down"));
    let campaign = "nodes = 1\ntime-limit = \"1s\"\n[cluster]\ncommand = [\"sh\", \"-c\", \"echo why > reason; exit 3\"]\n\
                    ready = { log = \"never\" }\nlogs = [\"reason\"]\nclient = { kind = \"exec\", command = [\"true\"] }\n";
    let output = run(&store, campaign, &[]);
    if is_refused(&output) {
        return;
    }
    expect_code(&output, 255);
    assert!(text(&output.stderr).contains("exited with code 3"), "{}", text(&output.stderr));
    let reason = store.current().expect("a trial").join("logs/n1/reason");
    assert_eq!(std::fs::read_to_string(reason).expect("it is kept"), "why\n");
}

#[test]
fn a_campaign_says_how_long_its_cluster_may_take_to_start() {
    let (_turn, store) = (turn(), Store::new("slow"));
    let campaign = "nodes = 1\n[cluster]\ncommand = [\"sleep\", \"60\"]\nready = { log = \"never\" }\n\
                    start-timeout = \"1s\"\nclient = { kind = \"exec\", command = [\"true\"] }\n";
    let output = run(&store, campaign, &[]);
    if is_refused(&output) {
        return;
    }
    expect_code(&output, 255);
    assert!(text(&output.stderr).contains("not ready after 1s"), "{}", text(&output.stderr));
}

#[track_caller]
fn refused(campaign: &str, words: &[&str]) {
    let store = Store::new("refused");
    let output = run(&store, campaign, &[]);
    expect_code(&output, 254);
    let said = text(&output.stderr);
    words.iter().for_each(|word| assert!(said.contains(word), "`{word}` is missing in: {said}"));
}

#[test]
fn an_invalid_cluster_is_refused_before_anything_starts() {
    let client = "client = { kind = \"exec\", command = [\"true\"] }";
    let local = |more: &str| format!("nodes = 2\n[cluster]\ncommand = [\"true\"]\n{client}\n{more}\n");
    refused(&local("[cluster.node.n9]\ncommand = [\"x\"]"), &["node.n9", "one of n1, n2"]);
    refused(&local("[cluster.node.n1]\ncommand = []"), &["node.n1.command", "names no program"]);
    refused(&local("[cluster.node.n1]\ncolour = 1"), &["line 6", "colour"]);
    refused(
        &local("[cluster.node.n1]\nenv = { X = { env = \"ELENCHUS_NO_SUCH\" } }"),
        &["node.n1.env.X", "not set"],
    );
    refused(&local("stop = [\"x\", \"{nodes}\"]"), &["stop", "unknown placeholder `{nodes}`"]);
    refused(&local("user = \"no-such-user\""), &["user", "no user"]);
    refused(&local("wipe = 3"), &["line 5", "list of shell commands"]);
    refused(&local("addresses = { n1 = \"x:1\" }"), &["addresses", "external = true"]);
    let external = |more: &str| format!("[cluster]\nexternal = true\n{client}\n{more}\n");
    refused(&external(""), &["addresses", "the address of each node"]);
    refused(&external("addresses = { n1 = \"localhost\" }"), &["addresses.n1", "host:port"]);
    let at = "addresses = { n1 = \"127.0.0.1:1\" }";
    refused(&external(&format!("{at}\ncommand = [\"x\"]")), &["command", "remove it"]);
    refused(&external(&format!("{at}\nwipe = true")), &["wipe", "list of shell commands"]);
    refused(&format!("nodes = [\"n1\", \"n2\"]\n{}", external(at)), &["addresses", "n2 has no address"]);
    refused(&format!("nodes = [\"n2\"]\n{}", external(at)), &["addresses.n1", "unknown node"]);
}

#[test]
fn scheduled_faults_are_injected_at_their_times() {
    let (_turn, store) = (turn(), Store::new("written"));
    let campaign = "nodes = 3\nrate = 100\ntime-limit = \"4s\"\n\
        [[schedule]]\nat = \"500ms\"\nfor = \"1s\"\nfault = { pause = { nodes = [\"n1\"] } }\n\
        [[schedule]]\nat = \"1s\"\nfor = \"1500ms\"\nfault = { pause = { nodes = [\"n2\"] } }\n\
        [[schedule]]\nat = \"3s\"\nfault = { partition = { cut = \"n1|n2,n3\" } }\n";
    let output = run(&store, campaign, &["--seed", "3"]);
    expect_code(&output, 0);
    let plan = json(&store.latest().join("plan.json"));
    assert_eq!(plan["schedule"][2]["lasts_ms"], 1000, "{plan}");
    assert_eq!(plan["nemesis"], serde_json::json!([]), "no other fault is planned");
    let events = events(&store.latest());
    let began = events.iter().find(|event| event["type"] == "invoke").expect("an operation")["time"].as_f64();
    let began = began.expect("a time") / 1e9;
    let injected: Vec<(String, f64)> = events
        .iter()
        .filter(|event| event["value"]["phase"] == "inject")
        .map(|event| (event["f"].to_string(), event["time"].as_f64().expect("a time") / 1e9 - began))
        .collect();
    assert_eq!(injected.len(), 3, "{injected:?}");
    let late = injected.iter().zip([0.5, 1.0, 3.0]).map(|((_, at), due)| at - due);
    assert!(late.clone().all(|late| (-0.1..0.5).contains(&late)), "{injected:?}");
}

#[test]
fn a_scheduled_fault_that_never_hits_makes_the_trial_unknown() {
    let (_turn, store) = (turn(), Store::new("missed"));
    let campaign = "nodes = 3\nrate = 50\ntime-limit = \"2500ms\"\n\
        [[schedule]]\nat = \"200ms\"\nfor = \"2s\"\nfault = { kill = { nodes = [\"n1\"] } }\n\
        [[schedule]]\nat = \"700ms\"\nfor = \"500ms\"\nfault = { pause = { nodes = [\"n1\"] } }\n";
    let output = run(&store, campaign, &["--seed", "3"]);
    expect_code(&output, 2);
    expect_why(Verdicts::of(&store.latest()).expect("faults", "unknown"), "fault 2 of the schedule (pause)");
}

#[test]
fn errors_in_a_schedule_have_a_line() {
    let with = |fault: &str| {
        format!("nodes = 3\ntime-limit = \"9s\"\n\n[[schedule]]\nat = \"1s\"\nfault = {fault}\n")
    };
    refused(&with("{ kill = { nodes = [\"n9\"] } }"), &["line 6", "schedule: fault 1", "`n9`"]);
    let twice = "[[schedule]]\nat = \"1s\"\nfault = { packets = { nodes = \"all\", trouble = { loss = \"30%\" } } }\n";
    let covered = with("{ packets = { nodes = \"n1\", trouble = { delay = \"50ms\" } } }") + twice;
    refused(&covered, &["line 6", "fault 1", "would have no effect", "fault 2"]);
    refused(&with("{ kil = { nodes = [\"n1\"] } }"), &["line 6", "kil"]);
    refused(
        &format!("system = \"memory\"\n{}", with("{ kill = { nodes = [\"n1\"] } }")),
        &["line 7", "memory"],
    );
    refused(
        "time-limit = \"9s\"\n[[schedule]]\nat = \"9s\"\nfault = { kill = { nodes = \"all\" } }\n",
        &["line 3", "9s"],
    );
    let client = "client = { kind = \"exec\", command = [\"true\"] }";
    let mute = format!(
        "{}\n[cluster]\ncommand = [\"true\"]\n{client}\n",
        with("{ kill = { nodes = \"primaries\" } }")
    );
    refused(&mute, &["line 6", "no way to find the leader"]);
}

#[test]
fn a_node_that_ends_by_itself_is_reported_everywhere() {
    if !has_python() {
        return;
    }
    let (_turn, store) = (turn(), Store::new("crash"));
    // n2 exits after the first operation. It has no client, whose final reads would wait 30 s for it to recover.
    let campaign = format!(
        r#"workload = "register"
nodes = 2
concurrency = 1
rate = 50
time-limit = "2s"
nemesis = "none"
on-crash = "fail"
[cluster]
command = ["python3", "store.py", "{{node}}", "{{ip}}", "{{port.client}}", "0", "{{peers:{{ip}}:{{port.client}}}}"]
ports = {{ client = 7000 }}
ready = {{ tcp = "{{ip}}:{{port.client}}" }}
{}
[cluster.files]
"store.py" = {{ file = "{}" }}
[cluster.node.n2]
command = ["sh", "-c", "python3 store.py {{node}} {{ip}} {{port.client}} 0 {{peers:{{ip}}:{{port.client}}}} & until grep -qs invoke {{campaign}}/current/history.jsonl; do sleep 0.1; done; echo '<b>no space</b>'; kill $!; exit 3"]
"#,
        client(),
        example().join("store.py").display()
    );
    let junit = store.0.join("junit.xml");
    let output = run(&store, &campaign, &["--junit", junit.to_str().expect("text")]);
    if is_refused(&output) {
        return;
    }
    expect_code(&output, 1);
    let folder = store.latest();
    let verdicts = Verdicts::of(&folder);
    let crashes = verdicts.expect("crashes", "invalid");
    assert_eq!(crashes["class"], "node-crashed");
    let crash = &crashes["figures"]["crashes"][0];
    assert_eq!((&crash["node"], &crash["last"][1]), (&"n2".into(), &"<b>no space</b>".into()), "{crash}");
    assert!(text(&output.stdout).contains("n2 exited unexpectedly after"), "{}", text(&output.stdout));
    let page = std::fs::read_to_string(folder.join("report/index.html")).expect("a report");
    assert!(page.contains("n2 exited unexpectedly after") && !page.contains("<b>no space"));
    let junit = std::fs::read_to_string(junit).expect("it was asked for");
    assert!(junit.contains("n2 exited unexpectedly after") && junit.contains("&lt;b&gt;no space"), "{junit}");
}
