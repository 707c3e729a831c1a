//! `client check` for queues, logs and custom workloads. Each check must pass the examples, and fail a copy
//! with the mistake that it is for. The runs mostly wait, so each has several independent mistakes.

use crate::common::live::turn;
use crate::common::{Store, free_port, is_here, program_command, required, text};
use serde_json::Value;
use std::net::TcpStream;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

/// Replacements in the text of an example.
type Edits<'a> = &'a [(&'a str, &'a str)];
/// The checks that do not pass, each with a part of its text.
type Expected<'a> = &'a [(&'a str, &'a str)];

/// Copies the files of an example, with each edit applied to the one that has its text.
fn copy(example: &str, files: &[&str], edits: Edits<'_>) -> Store {
    let (store, mut all) = (Store::new("client-check"), String::new());
    for file in files {
        let path = format!("{}/examples/{example}/{file}", env!("CARGO_MANIFEST_DIR"));
        let original = std::fs::read_to_string(path).expect("an example");
        all += &original;
        let edited = edits.iter().fold(original, |text, (from, to)| text.replace(from, to));
        std::fs::write(store.0.join(file), edited).expect("our own directory");
    }
    edits.iter().for_each(|(from, _)| assert!(all.contains(from), "the example does not say {from}"));
    store
}

/// Runs `client check`, and returns its JSON; `None` if the kernel allows no namespaces.
fn check(store: &Store, arguments: &str, code: i32, expected: Expected<'_>) -> Option<Value> {
    let mut command = program_command();
    command.args(["client", "check", "--json"]).args(arguments.split(' '));
    let output = command.current_dir(&store.0).env("TMPDIR", &store.0).output().expect("the program starts");
    let said = format!("{arguments}: {}{}", text(&output.stdout), text(&output.stderr));
    if said.contains("no isolation") && !required("namespaces") {
        return None;
    }
    assert_eq!(output.status.code(), Some(code), "{said}");
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let others: Vec<&Value> = report["checks"].as_array()?.iter().filter(|it| it["ok"] == false).collect();
    assert_eq!(others.len(), expected.len(), "{said}");
    for (check, (name, words)) in others.into_iter().zip(expected) {
        let text = check["what"].as_str().or(check["note"].as_str()).unwrap_or_default();
        assert!(check["name"] == *name && text.contains(words), "no {name} with `{words}` in {said}");
    }
    Some(report)
}

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The client waits out its timeout for each silence, and no check needs the broker's data to be durable.
const QUICK: [(&str, &str); 2] = [("timeout=2", "timeout=1"), ("os.fsync(", "id(")];

/// Checks the example broker with these bugs of its server and its client.
fn broker(flags: &str, [server, client]: [&str; 2], edits: Edits<'_>, expected: Expected<'_>) -> Value {
    let store = copy("broker", &["broker.py"], &[edits, &QUICK].concat());
    let port = free_port();
    let mut command = Command::new("python3");
    command.args(["broker.py", "serve", "127.0.0.1", &port.to_string(), "journal", server]);
    let _server = Running(command.current_dir(&store.0).spawn().expect("Python starts"));
    let began = Instant::now();
    while TcpStream::connect(("127.0.0.1", port)).is_err() {
        assert!(began.elapsed() < Duration::from_secs(20), "the broker does not come up");
        std::thread::sleep(Duration::from_millis(20));
    }
    let arguments =
        format!("--capabilities {flags} --port client={port} -- python3 -S broker.py client {client}");
    check(&store, &arguments, i32::from(!expected.is_empty()), expected).expect("it needs no namespaces")
}

fn concurrently(runs: &[&(dyn Fn() + Sync)]) {
    if is_here("python3") {
        let _turn = turn();
        std::thread::scope(|scope| runs.iter().for_each(|run| drop(scope.spawn(run))));
    }
}

const CORRECT: [&str; 2] = ["no-bug"; 2];
const NOT_FOUND: &str = "        return handler(connection, op, key, value) if";
const SETTLE: &str = r#"self.change("remove", key, tags) if op == "acknowledge" else {"ok": None}"#;

#[test]
fn mistakes_on_a_broken_connection_to_a_broker_are_found() {
    let both = |words| ["queue-hang-up", "queue-silence", "log-hang-up", "log-silence"].map(|it| (it, words));
    let (twice, took_effect) = (both("stored 2 times"), both("took effect"));
    let lost = [
        ("queue-no-node", "refused"),
        ("queue-hang-up", "before a write reached the node"),
        ("queue-silence", "before a write reached the node"),
    ];
    let refuses = (r#"{"fail": str(error)}"#, r#"{"refused": "not-found"}"#);
    let keeps_link = ("            self.link = None\n", "");
    concurrently(&[
        &|| drop(broker("queue", ["no-bug", "retry"], &[], &twice[..2])),
        &|| drop(broker("log", ["no-bug", "retry"], &[], &twice[2..])),
        &|| drop(broker("queue", ["no-bug", "ok-after-send"], &[refuses], &lost)),
        &|| {
            let expected =
                [&took_effect[..2], &[("queue-reconnect", "in a row")], &took_effect[2..]].concat();
            let expected = [&expected[..], &[("log-reconnect", "in a row")]].concat();
            broker("queue,log", ["no-bug", "fail-after-send"], &[keeps_link], &expected);
        },
    ]);
}

/// Kafka's driver fetches metadata before some writes, but not before others.
#[test]
fn the_acknowledgement_is_found_again_if_writes_take_fewer_round_trips() {
    let sends = "        answer = self.send(request)\n";
    // The first search for the acknowledgement ends with the message 107.
    let asks_first = r#"        if request["op"] == "append-message" and request["value"] <= 107:
            if "info" in self.send({**request, "op": "read-offset"}):
                return {"fail": "no metadata"}
        answer = self.send(request)
"#;
    let edits = [(sends, asks_first)];
    let twice = ["log-hang-up", "log-silence"].map(|name| (name, "stored 2 times"));
    let correct_passes = || drop(broker("log", CORRECT, &edits, &[]));
    let retry_is_found = || drop(broker("log", ["no-bug", "retry"], &edits, &twice));
    concurrently(&[&correct_passes, &retry_is_found]);
}

#[test]
fn wrong_answers_about_queues_and_logs_are_found() {
    let no_limits = [("self.holders), value))", "self.holders), 99))"), ("first + value[\"limit\"]", "None")];
    let creates = format!("        known.setdefault(key, {{}} if known is self.queues else [])\n{NOT_FOUND}");
    let creates_on_write = format!("        op == 'publish' and known.setdefault(key, {{}})\n{NOT_FOUND}");
    let log_edits = [
        (NOT_FOUND, &*creates),
        ("self.offsets.get(key)", "self.offsets.get(key, 0)"),
        ("first = value[\"offset\"]", "first = value[\"offset\"] + value[\"local\"]"),
    ];
    let log_expected =
        [("local", "but `read-log` returned"), ("offsets", "is nil"), ("log-not-found", "never")];
    let never_removes =
        [(SETTLE, "{'ok': op == 'release' or self.holders.update((it, connection) for it in tags)}")];
    let is_lenient = ("if {queue[tag] for tag in tags} != set(value):", "if False:");
    concurrently(&[
        &|| drop(broker("queue,log", CORRECT, &no_limits, &[("queue", "limit 2"), ("log", "limit 2")])),
        &|| drop(broker("log,offsets", CORRECT, &log_edits, &log_expected)),
        &|| {
            let expected = [("redelivery", "had not received"), ("queue-not-found", "`publish` on a key")];
            broker("queue", CORRECT, &[is_lenient, (NOT_FOUND, &creates_on_write)], &expected);
        },
        &|| drop(broker("queue", CORRECT, &never_removes, &[("redelivery", "3 times in a row")])),
    ]);
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_messages_that_never_come_back_are_found() {
    let removes = [(SETTLE, "self.change('remove', key, tags)")];
    concurrently(&[
        &|| drop(broker("queue", ["drop-unacknowledged", "no-bug"], &[], &[("redelivery", "client exited")])),
        &|| drop(broker("queue", CORRECT, &removes, &[("release", "was released")])),
    ]);
}

#[test]
fn what_a_broker_may_do_is_no_mistake() {
    // It stores each message twice, delivers the latest first, and every other time nothing.
    let queue = [
        ("for message in value)", "for message in value * 2)"),
        ("(tag for tag in queue if", "(tag for tag in reversed(queue) if next(self.tags) % 2 and"),
    ];
    // Offsets have gaps, a page has one message, every other read lags, and so does the first `create-log`.
    let log = [
        ("return len(self.logs[key]) - 1", "return 10 * len(self.logs[key])"),
        (
            "list(enumerate(self.logs[key][first : first + value[\"limit\"]], first))",
            "[(10 * n, m) for n, m in enumerate(self.logs[key], 1) if 10 * n >= first][: next(self.tags) % 2]",
        ),
        (
            "        if op in (\"create-",
            "        if next(self.tags) == 0:\n            return {'info': 'no leader'}\n        next(self.tags)\n        if op in (\"create-",
        ),
    ];
    concurrently(&[
        &|| drop(broker("queue", CORRECT, &queue, &[])),
        &|| drop(broker("log,offsets", CORRECT, &log, &[])),
        &|| {
            let offers_queues = [("\"log\", ", "\"queue\", \"log\", ")];
            let store = copy("broker", &["broker.py", "log.toml"], &[&offers_queues[..], &QUICK].concat());
            let Some(report) = check(&store, "--campaign log.toml", 0, &[]) else { return };
            assert_eq!(report["checks"].as_array().map(Vec::len), Some(23), "{report}");
        },
    ]);
}

#[test]
fn the_client_of_a_custom_workload_is_checked_against_its_model() {
    let job_queue = |edits: Edits<'_>, code, expected: Expected<'_>| {
        let store = copy("job-queue", &["campaign.toml", "store.py", "client.py", "check_tickets.py"], edits);
        check(&store, "--campaign campaign.toml --timeout 2s", code, expected)
    };
    let hung_up = r#"{"info": "the store hung up"}"#;
    let fails = (hung_up, r#"{"fail": "the store hung up"}"#);
    let resend =
        "line = link.readline()\n    if not line:\n        execute(opened)\n        return execute(request)";
    let retries = [
        ("line = link.readline()", resend),
        ("global link", "global link, opened"),
        ("        host,", "        opened = request\n        host,"),
    ];
    let no_model = ("model = \"fifo-queue\"", "");
    concurrently(&[
        &|| drop(job_queue(&[], 0, &[])),
        &|| {
            drop(job_queue(
                &[("(\"enqueue\", \"dequeue\",", "(\"enqueue\",")],
                1,
                &[("operations", "`dequeue`")],
            ))
        },
        &|| drop(job_queue(&[("\"no-bug\"]", "\"wrong-end\"]")], 1, &[("model", "")])),
        &|| drop(job_queue(&[fails], 1, &[("hang-up", "later answers contradict")])),
        &|| drop(job_queue(&retries, 1, &[("hang-up", "connected again")])),
        &|| {
            let Some(report) = job_queue(&[fails, no_model], 2, &[("hang-up", "without a `model`")]) else {
                return;
            };
            assert!(report["unchecked"].to_string().contains("no `model`"), "{report}");
        },
    ]);
}
