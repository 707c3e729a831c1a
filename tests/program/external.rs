//! Faults for external clusters, through `[cluster.control]`.
//!
//! Most tests use one small store as all three nodes. Their commands only create and remove files
//! in `state/`, which the probes and proofs look at.

use crate::cluster::{Outside, client};
use crate::common::live::{signal, turn};
use crate::common::parallel::all_at_once;
use crate::common::verdicts::{Verdicts, expect_why};
use crate::common::{Store, events, expect_code, is_here, program, program_command, proofs, skip, text};
use nix::sys::signal::Signal;
use std::fs;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

/// Commands that fail if they are repeated or come in the wrong order.
pub const CONTROL: &str = r#"
ready = { command = ["sh", "-c", "cd \"$0\"/state && ! test -e down.$1 -o -e paused.$1", "{campaign}", "{node}"] }
[cluster.control]
timeout = "5m"
kill = "! test -e state/paused.{node} -o -e state/clock.{node} && mkdir state/down.{node}"
start = "rmdir state/down.{node}"
pause = ["mkdir", "state/paused.{node}"]
resume = ["rmdir", "state/paused.{node}"]
cut = "mkdir state/cut.{from}.{to} && echo cut {from.index} {to.index} >>log"
reconnect = "rmdir state/cut.{from}.{to} && echo reconnect {from.index} {to.index} >>log"
set-clock = "set -C; echo {offset-ms} >state/clock.{node}"
reset-clock = "rm state/clock.{node}"
read-clock = "echo $(( $(date +%s) + $(cat state/clock.{node} || echo 0) / 1000 ))"
proof.cut = "test -e state/cut.{from}.{to}"
proof.kill = "test -e state/down.{node}"
"#;

/// Writes a campaign whose `[cluster]` ends with `control`.
pub fn write(store: &Store, port: u16, head: &str, control: &str) {
    let addresses = ["n1", "n2", "n3"].map(|node| format!("{node} = '127.0.0.1:{port}'")).join(", ");
    let cluster = format!("[cluster]\nexternal = true\naddresses = {{ {addresses} }}\n{}", client());
    let campaign = format!("concurrency = 3\nrate = 50\n{head}\n{cluster}\n{control}");
    fs::write(store.0.join("campaign.toml"), campaign).unwrap();
    fs::create_dir_all(store.0.join("state")).unwrap();
}

/// A schedule of faults with their start and their duration.
pub fn schedule(limit: &str, faults: &[(&str, &str, &str)]) -> String {
    let table = |(at, lasts, fault): &(&str, &str, &str)| {
        format!("[[schedule]]\nat = '{at}'\nfor = '{lasts}'\nfault = {{ {fault} }}\n")
    };
    format!("time-limit = '{limit}'\n{}", faults.iter().map(table).collect::<String>())
}

/// The faults that are in force.
pub fn state(store: &Store) -> Vec<String> {
    let entries = fs::read_dir(store.0.join("state")).unwrap();
    let mut names: Vec<String> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn errors(store: &Store) -> Vec<String> {
    let faults = events(&store.latest()).into_iter().filter(|event| event["value"]["fault"].is_number());
    faults.filter_map(|event| Some(event["error"].as_str()?.to_owned())).collect()
}

pub fn wait_until(what: &str, is_true: impl Fn() -> bool) {
    let began = Instant::now();
    while !is_true() {
        assert!(began.elapsed() < Duration::from_secs(120), "waited in vain until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Starts a long trial, and waits until a node is killed and a link is cut.
fn start_with_faults(store: &Store, port: u16, control: &str) -> Child {
    let faults = [("0s", "9m", "kill = { nodes = 'n1' }"), ("0s", "9m", "partition = { cut = 'n2>n3' }")];
    write(store, port, &schedule("10m", &faults), control);
    let mut command = program_command();
    command.args(["test", "campaign.toml", "--store", "."]).current_dir(&store.0);
    let trial = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    wait_until("both faults are injected", || {
        let history = store.current().and_then(|trial| fs::read_to_string(trial.join("history.jsonl")).ok());
        history.is_some_and(|history| history.matches("\"injected\"").count() == 2)
    });
    assert_eq!(state(store), ["cut.n2.n3", "down.n1"]);
    trial
}

#[test]
fn overlapping_faults_are_injected_observed_and_undone() {
    if !is_here("python3") {
        return;
    }
    let (_turn, store, outside) = (turn(), Store::new("control"), Outside::start());
    let faults = [
        ("0s", "1s", "partition = { cut = 'n1>n2,n3' }"),
        ("0s", "3s", "partition = { cut = 'n1>n2' }"),
        ("0s", "3s", "clock = { nodes = 'n2', skew = { bump = '-1h' } }"),
        ("0s", "3s", "pause = { nodes = ['n2', 'n3'] }"),
        ("0s", "1s", "kill = { nodes = 'n2' }"),
    ];
    // Every probe gets the time of the leader's, so that a slow answer before the pause still counts.
    let patient =
        "[cluster.leader]\ncommand = ['echo', '[1]']\nleader = '/0'\nis = 1\ntimeout = '5s'\ninterval = '5s'";
    write(&store, outside.1, &schedule("3m", &faults), &format!("{CONTROL}{patient}"));
    let (code, said) = store.run("test campaign.toml --store . --soft-time-limit 100ms");
    assert_eq!(code, Some(0), "{said}");
    assert_eq!((errors(&store), state(&store)), (vec![], vec![]));
    let log = fs::read_to_string(store.0.join("log")).unwrap();
    let mut log: Vec<&str> = log.lines().collect();
    log.sort_unstable();
    assert_eq!(log, ["cut 1 2", "cut 1 3", "reconnect 1 2", "reconnect 1 3"], "a shared link is cut once");
    let first = |kind| proofs(&store.latest(), kind).swap_remove(0);
    assert_eq!(first("kill"), ("n2: the proof command succeeded".into(), true));
    assert!(proofs(&store.latest(), "partition").iter().all(|(_, hit)| *hit));
    let (clock, pause) = (first("clock"), first("pause"));
    assert!(clock.1 && clock.0.starts_with("n2: the clock moved by -3"), "{clock:?}");
    assert!(pause.1 && pause.0.contains("n3: stopped answering (`ready`: "), "{pause:?}");
}

const BRIEF_KILL: (&str, &str, &str) = ("0s", "100ms", "kill = { nodes = 'n1' }");
const BRIEF_CUT: (&str, &str, &str) = ("0s", "100ms", "partition = { cut = 'n1>n2' }");

/// Runs a trial with these faults and commands, and returns its store, its exit code and its output.
fn run_with(control: &str, limit: &str, faults: &[(&str, &str, &str)]) -> (Store, Option<i32>, String) {
    let _turn = turn();
    let store = Store::new("control-misses");
    let outside = Outside::start();
    write(&store, outside.1, &schedule(limit, faults), control);
    let (code, said) = store.run("test campaign.toml --store .");
    (store, code, said)
}

#[test]
fn a_command_that_does_nothing_fails_or_hangs_is_no_hit() {
    if is_here("python3") {
        all_at_once(&[&commands_do_nothing_or_fail, &proofs_hold_already, &a_command_hangs]);
    }
}

fn commands_do_nothing_or_fail() {
    let control = "[cluster.control]\nkill = 'true'\nstart = 'true'\n\
        pause = 'echo no $TOKEN for {node} >&2; exit 7'\nresume = 'true'\nproof.pause = 'true'\n\
        cut = 'true {to}'\nreconnect = 'true {to}'\nproof.cut = 'echo reachable; false'\n\
        env = { TOKEN = { env = 'CARGO_PKG_DESCRIPTION' } }";
    let faults = [BRIEF_KILL, ("0s", "100ms", "pause = { nodes = 'n2' }"), BRIEF_CUT];
    let (store, code, said) = run_with(control, "1s", &faults);
    assert_eq!(code, Some(2), "{said}");
    let all = ["kill", "pause", "partition"].map(|kind| proofs(&store.latest(), kind));
    assert!(all.iter().flatten().all(|(_, hit)| !hit), "{all:?}");
    assert!(all[0][0].0.starts_with("n1: the command succeeded, but the node"), "{all:?}");
    assert!(all[2][1].0.ends_with("proof.cut n1 → n2: exit status: 1: reachable"), "{all:?}");
    let verdicts = Verdicts::of(&store.latest());
    expect_why(verdicts.expect("faults", "unknown"), "pause n2: exit status: 7: no [secret] for n2");
    for file in ["undo.jsonl", "plan.json", "history.jsonl"] {
        let stored = fs::read_to_string(store.latest().join(file)).unwrap();
        assert!(!stored.contains(env!("CARGO_PKG_DESCRIPTION")), "the secret is in {file}");
    }
}

fn proofs_hold_already() {
    let control = "[cluster.control]\nkill = 'true'\nstart = 'true'\nproof.kill = '! no-such-probe'\n\
        cut = 'true {to}'\nreconnect = 'true {to}'\nproof.cut = 'true'";
    let (store, code, said) = run_with(control, "1s", &[BRIEF_KILL, BRIEF_CUT]);
    assert_eq!(code, Some(2), "{said}");
    let verdicts = Verdicts::of(&store.latest());
    for key in ["kill", "cut"] {
        let reason = format!("`proof.{key}` already succeeded before `{key}` ran");
        expect_why(verdicts.expect("faults", "unknown"), &reason);
    }
}

fn a_command_hangs() {
    let control = "[cluster.control]\ntimeout = '100ms'\nkill = 'sleep 600'\nstart = 'false'";
    let (store, code, said) = run_with(control, "500ms", &[BRIEF_KILL]);
    assert!(code == Some(255) && said.contains("`elenchus heal` to undo them (start n1: "), "{said}");
    assert!(errors(&store)[0].contains("kill n1: timed out after 100ms"), "{:?}", errors(&store));
}

#[test]
fn faults_are_undone_after_an_interrupt() {
    if !is_here("python3") {
        return;
    }
    let (_turn, store, outside) = (turn(), Store::new("control-interrupted"), Outside::start());
    let mut trial = start_with_faults(&store, outside.1, CONTROL);
    signal(trial.id(), Signal::SIGINT);
    assert_eq!(trial.wait().unwrap().code(), Some(2));
    assert_eq!(state(&store), [""; 0]);
    assert_eq!(store.run("heal --store ."), (Some(0), "nothing to heal\n".into()));
}

#[test]
fn heal_undoes_the_faults_of_a_killed_controller() {
    if !is_here("python3") {
        return;
    }
    let (_turn, store, outside) = (turn(), Store::new("control-killed"), Outside::start());
    let control = CONTROL.replace("start = \"", "start = \"cat allowed && ");
    let mut trial = start_with_faults(&store, outside.1, &control);
    let heal = || store.run("heal --store .");
    let while_running = (heal().1, state(&store));
    trial.kill().unwrap();
    trial.wait().unwrap();
    assert!(while_running.0.contains("still runs") && while_running.1.len() == 2, "{while_running:?}");
    wait_until("the trial's process has ended", || !heal().1.contains("still runs"));
    let (code, said) = heal();
    assert!(code == Some(255) && said.contains("start n1: exit status: 1: cat: allowed"), "{said}");
    assert_eq!(state(&store), ["down.n1"]);
    fs::write(store.0.join("allowed"), "").unwrap();
    let (code, said) = heal();
    assert!(code == Some(0) && said.ends_with(": ran: start n1\n"), "{said}");
    assert_eq!((heal().1, state(&store)), ("nothing to heal\n".into(), vec![]));
}

#[test]
fn only_faults_with_commands_are_planned() {
    let store = Store::new("control-plan");
    let plan = |head: &str, control: &str| {
        write(&store, 1, &format!("time-limit = '10m'\nseed = 1\n{head}"), control);
        let (code, said) = store.run("plan campaign.toml");
        assert_eq!(code, Some(0), "{said}");
        serde_json::from_str::<serde_json::Value>(&said).unwrap()["trials"][0].take()
    };
    assert_eq!(plan("nemesis = 'all'", "")["nemesis"], serde_json::json!([]));
    assert_eq!(plan("", "control = { kill = 'a', start = 'b' }")["nemesis"], serde_json::json!(["kill"]));
    let all = plan("nemesis = 'all'", CONTROL);
    assert_eq!(all["nemesis"], serde_json::json!(["partition", "kill", "pause", "clock"]));
    let drawn = all["drawn"].to_string();
    assert!(drawn.contains("bump") && drawn.contains("one-way"), "{drawn}");
    assert!(!["strobe", "drift", "reset"].iter().any(|word| drawn.contains(word)), "{drawn}");
}

#[test]
fn mistakes_are_refused_with_their_line() {
    let store = Store::new("control-refused");
    let written = |fault| schedule("5s", &[("1s", "1s", fault)]);
    let table = |keys: &str| format!("[cluster.control]\n{keys}");
    let kill = |more: &str| table(&format!("kill = 'a'\nstart = 'b'\n{more}"));
    let drift = "clock = { nodes = 'n1', skew = { drift = { rate_ppm = 9 } } }";
    // The campaign's head and tail, the beginning of the wrong line, and a part of the error.
    for (head, control, line, words) in [
        (String::new(), table("kill = 'a'"), "kill", "needs `start` too"),
        (String::new(), kill("resume = 'a'"), "resume", "needs `pause` too"),
        (String::new(), kill("proof.cut = 'a'"), "proof.cut", "needs `cut` too"),
        (String::new(), kill("set-clock = 'a'\nreset-clock = 'b'"), "set-clock", "needs `read-clock` too"),
        (String::new(), kill("stop = 'a'"), "stop", "unknown field"),
        (String::new(), kill("pause = 1"), "pause", "expected a shell command"),
        (String::new(), kill("pause = 'a {to}'\nresume = 'b'"), "pause", "unknown placeholder `{to}`"),
        (String::new(), kill("pause = 'a'\nresume = 'b'"), "pause", "add `proof.pause`"),
        (String::new(), kill("cut = 'a {from}'\nreconnect = 'b {to}'"), "cut", "must use {to}"),
        (String::new(), kill("timeout = '1h'"), "timeout = '1h'", "between 100ms and 10m"),
        (String::new(), kill("env.A = { env = 'ELENCHUS_NO_SUCH' }"), "env.A", "is not set"),
        ("nemesis = 'pause'".into(), kill(""), "nemesis", "`pause` and `resume`"),
        ("nemesis = 'packets'".into(), CONTROL.into(), "nemesis", "no commands for it"),
        ("[nemesis.clock]\nmodes = ['drift']".into(), CONTROL.into(), "modes", "one of bump"),
        (written("partition = { cut = 'n1>n2' }"), kill(""), "fault", "`cut` and `reconnect`"),
        (written("partition = { cut = 'n1>n2', manner = 'reset' }"), CONTROL.into(), "fault", "cannot reset"),
        (written(drift), CONTROL.into(), "fault", "`bump`"),
    ] {
        write(&store, 1, &head, &control);
        let campaign = fs::read_to_string(store.0.join("campaign.toml")).unwrap();
        let number = 1 + campaign.lines().position(|written| written.starts_with(line)).unwrap();
        let (code, said) = store.run("plan campaign.toml");
        assert!(code == Some(254) && said.contains(words), "{words}: {said}");
        assert!(said.contains(&format!("line {number}")), "line {number}: {said}");
    }
    let local = format!("[cluster]\ncommand = ['x']\n{}\n{}", client(), kill(""));
    fs::write(store.0.join("campaign.toml"), local).unwrap();
    let (_, said) = store.run("plan campaign.toml");
    assert!(said.contains("line 4") && said.contains("`external = true`"), "{said}");
}

/// Runs a script while the etcd cluster of the example is up. `$1` is the program, and `$2` the campaign.
fn with_etcd(store: &Store, script: &str) -> Output {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/etcd-external");
    let mut command = Command::new(example.join("cluster.sh"));
    command.args(["run", "sh", "-ec", script, "sh", program()]).arg(example.join("campaign.toml"));
    command.current_dir(&store.0).stdin(Stdio::null()).output().unwrap()
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_an_external_etcd_is_healed_after_a_killed_trial_and_then_valid() {
    if !["etcd", "ip", "nft", "unshare"].into_iter().all(is_here) {
        return;
    }
    let (_turn, store) = (turn(), Store::new("etcd-external"));
    let probe = with_etcd(&store, "true");
    if !probe.status.success() {
        return skip("namespaces", &format!("the cluster cannot be created: {}", text(&probe.stderr)));
    }
    // The second trial starts only if all nodes are ready again.
    let script = r#"
        "$1" test "$2" --nemesis partition --seed 1 & trial=$!
        until grep -qs '"injected"' store/current/history.jsonl; do kill -0 $trial; sleep 0.05; done
        kill -9 $trial
        while "$1" heal >healed && grep -q 'still runs' healed; do sleep 0.05; done
        cat healed
        for node in n1 n2 n3; do ip netns exec $node nft list set cut senders; done >rules
        "$1" test "$2" --time-limit 20s --soft-time-limit 6s --rate 100 --nemesis-interval 2s --seed 7"#;
    let output = with_etcd(&store, script);
    expect_code(&output, 0);
    assert!(text(&output.stdout).contains(": ran: reconnect n"), "{}", text(&output.stdout));
    assert!(!fs::read_to_string(store.0.join("rules")).unwrap().contains("elements"));
}
