//! `elenchus maelstrom`, with the nodes in `examples/maelstrom` and with some that break the protocol.

use crate::common::verdicts::Verdicts;
use crate::common::{Store, is_here, json, processes_naming, program, text};
use Symptom::{Explained, FoundBy};
use elenchus_core::format::edn;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/maelstrom");

/// A directory with a link `maelstrom` to the program.
struct Bench(Store);

impl Bench {
    fn new(name: &str) -> Option<Bench> {
        let store = Store::new(&format!("maelstrom-{name}"));
        std::os::unix::fs::symlink(program(), store.0.join("maelstrom")).expect("a link");
        is_here("python3").then_some(Bench(store))
    }

    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(self.0.0.join("maelstrom"));
        let words = words.split_whitespace().map(|word| word.replace("EXAMPLES", EXAMPLES));
        command
            .args(words)
            .current_dir(&self.0.0)
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("PYTHONPATH", EXAMPLES);
        command
    }

    /// Runs `./maelstrom`, expects its exit code and some parts of its output, and returns all of that.
    #[track_caller]
    fn expect(&self, words: &str, code: i32, parts: &[&str]) -> String {
        let output = self.command(words).output().expect("the program starts");
        let printed = text(&output.stdout) + &text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{words}\n{printed}");
        parts.iter().for_each(|part| assert!(printed.contains(part), "{words}: no `{part}` in\n{printed}"));
        printed
    }

    /// Writes the executable `./node`.
    fn node(&self, script: &str) {
        // A file that another test's child process still has open for writing cannot be executed.
        let mut shell = Command::new("sh");
        shell
            .args(["-c", "printf %s \"$0\" > node", script])
            .current_dir(&self.0.0)
            .status()
            .expect("a shell");
        std::fs::set_permissions(self.0.0.join("node"), PermissionsExt::from_mode(0o755)).expect("our file");
    }

    /// Writes a node that runs `prelude`, and `on_echo` before each of its replies.
    fn echo_node(&self, prelude: &str, on_echo: &str) {
        self.node(&format!(
            "#!/usr/bin/env python3\nimport os, sys\nfrom node import Node\nnode = Node()\n{prelude}\n@node.handler\n\
             async def echo(request):\n    {on_echo}\n    return {{'echo': request['echo']}}\nnode.run()\n"
        ));
    }

    fn latest(&self, file: &str) -> PathBuf {
        self.0.0.join("store/latest").join(file)
    }

    fn verdicts(&self) -> Verdicts {
        Verdicts::of(&self.latest(""))
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.latest(file)).expect(file)
    }
}

const ECHO: &str = "test -w echo --bin node --node-count 1 --time-limit 0.5 --rate 20";

/// How a mistake shows.
enum Symptom {
    /// The output explains it with these words.
    Explained(&'static str),
    /// This checker finds a violation, whose kind depends on the timing.
    FoundBy(&'static str),
}

/// For each workload: the node and its flags, a typical mistake, and how that shows.
const WORKLOADS: [(&str, &str, Symptom); 10] = [
    ("echo --bin EXAMPLES/echo.py", "wrong-key", Explained("expected `echo_ok` with any value in `echo`")),
    ("unique-ids --bin EXAMPLES/unique_ids.py", "no-prefix", Explained("generated too")),
    (
        "broadcast --bin EXAMPLES/broadcast.py --final-wait 4 --nemesis partition --nemesis-interval 1000",
        "no-retry",
        Explained("messages that contain it were dropped: n"),
    ),
    (
        "g-set --bin EXAMPLES/broadcast.py g-set --final-wait 4 --nemesis partition --nemesis-interval 1000",
        "no-retry",
        Explained("is missing from the last read of n"),
    ),
    (
        "g-counter --bin EXAMPLES/counter.py --final-wait 0 --latency 5",
        "no-cas",
        Explained("acknowledged additions"),
    ),
    ("pn-counter --bin EXAMPLES/counter.py --final-wait 0 --latency 5", "no-cas", Explained("wrong sum")),
    ("lin-kv --bin EXAMPLES/lin_kv.py", "seq-kv", FoundBy("linearizability")),
    ("kafka --bin EXAMPLES/kafka.py --final-wait 0", "no-owner", Explained("inconsistent offsets: in log")),
    ("txn-list-append --bin EXAMPLES/list_append.py --latency 5", "no-cas", FoundBy("isolation")),
    (
        "txn-rw-register --bin EXAMPLES/rw_register.py --consistency-models read-committed --latency 5",
        "eager",
        FoundBy("isolation"),
    ),
];

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_every_workload_passes_and_its_typical_mistake_is_explained() {
    let _turn = crate::common::live::turn();
    for pair in WORKLOADS.chunks(5) {
        std::thread::scope(|scope| {
            for (flags, mistake, symptom) in pair {
                scope.spawn(move || {
                    let Some(bench) = Bench::new("workloads") else { return };
                    let test = format!(
                        "test -w {flags} --node-count 2 --concurrency 2n --time-limit 3 --rate 150 --seed 1"
                    );
                    bench.expect(&test, 0, &["Everything looks good!"]);
                    let (code, printed) = bench.0.run("check store/latest/history.edn");
                    assert_eq!(code, Some(0), "{printed}");
                    let printed = bench.expect(&format!("{test} {mistake}"), 1, &["Analysis invalid!"]);
                    match symptom {
                        Explained(words) => assert!(printed.contains(words), "no `{words}` in\n{printed}"),
                        FoundBy(checker) => _ = bench.verdicts().expect(checker, "invalid"),
                    }
                    let (code, printed) = bench.0.run("check store/latest/history.edn");
                    assert_eq!(code, Some(1), "{printed}");
                    assert!(bench.read("messages.svg").contains("font-weight=\"bold\"><title>"), "{flags}");
                });
            }
        });
    }
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_killed_node_keeps_only_its_data_directory() {
    let Some(bench) = Bench::new("faults") else { return };
    let _turn = crate::common::live::turn();
    let test = "test -w broadcast --bin EXAMPLES/broadcast.py --node-count 2 --concurrency 50n --rate 50 --time-limit 3 \
                --nemesis-interval 1 --seed 3";
    bench.expect(&format!("{test} --final-wait 4 --nemesis kill,pause,loss,duplicate,reorder"), 0, &[]);
    bench.verdicts().expect("replicas", "valid");
    let faults = bench.read("history.jsonl");
    assert!(["restarted", "resumed", "% lost"].iter().all(|proof| faults.contains(proof)), "{faults}");
    let forgetful = format!("{test} --node-count 1 --final-wait 0 --nemesis kill no-disk");
    bench.expect(&forgetful, 1, &["no node has it", "the network dropped no message"]);
}

#[test]
fn the_results_have_the_files_and_keys_that_scripts_read() {
    let Some(bench) = Bench::new("results") else { return };
    let test = "test -w broadcast --bin EXAMPLES/broadcast.py --node-count 1 --time-limit 0.5 --final-wait 0 --seed 2";
    let printed =
        bench.expect(&format!("{test} –-nemesis partition"), 0, &["typographic dash", ":stable-latencies"]);
    assert!(printed.contains("\nEverything looks good! ヽ(‘ー`)ノ\n"));
    let results =
        std::fs::read_to_string(bench.0.0.join("store/broadcast/latest/results.edn")).expect("results");
    assert!(edn::read_value(&results).is_ok() && results.ends_with(":valid? true}\n"), "{results}");
    let net: Vec<&str> = results.lines().skip_while(|line| !line.contains(":net")).take(9).collect();
    assert!(net[5].contains(":servers") && net[8].trim() == ":msgs-per-op 0.0},", "{results}");
    assert!(bench.read("jepsen.log").contains(&results) && bench.latest("node-logs/n0.log").is_file());
    assert!(bench.read("history.edn").contains(":f :read, :value nil, :final? true}"));
    assert!(bench.read("report/index.html").contains("<section id=\"messages\">"));
    bench.expect("analyze", 0, &["Everything looks good!"]);
    bench.expect(
        &format!("{test} --max-msgs-per-op 1 --max-stable-latency 0"),
        1,
        &["0 is below 1;", "not below 0 ms"],
    );
}

#[test]
fn lines_that_cannot_be_routed_are_notes_and_fail_a_strict_run() {
    let Some(bench) = Bench::new("protocol") else { return };
    let mistakes =
        "node.send('n9', {}); node.send('lin-kv', {'type': 'get'}); node.send('c1', {'type': 'echo_ok'})";
    bench.echo_node("print('listening'); print('x' * (17 << 20))", mistakes);
    let advice =
        ["n0 printed `listening`", "`n9` is not in `node_ids`", "set `in_reply_to`", "only the types `read`"];
    bench.expect(ECHO, 0, &[&advice[..], &["note: protocol", "without a line feed"]].concat());
    bench.expect(&format!("{ECHO} --strict"), 1, &[]);
    bench.verdicts().expect("protocol", "invalid");
}

#[test]
fn replies_are_read_exactly_and_checked_as_in_maelstrom() {
    let Some(bench) = Bench::new("replies") else { return };
    bench.node(
        "#!/usr/bin/env python3
import itertools
from node import Error, Node, mistake
node, log, ids = Node(), {}, itertools.count(10 ** 30)
@node.handler
async def generate(_): return {'id': next(ids)}
@node.handler
async def txn(body): return {'txn': [[f, k, v if f == 'r' else str(v)] for f, k, v in body['txn']]}
@node.handler
async def send(body):
    own = log.setdefault(body['key'], [])
    own.append([len(own), body['msg']])
    return {'offset': len(own) - 1}
@node.handler
async def poll(body): return {'msgs': {key: log.get(key, [])[at:] for key, at in body['offsets'].items()}}
@node.handler
async def commit_offsets(_):
    if next(ids) == 10 ** 30: raise Error(11)
@node.handler
async def list_committed_offsets(_): return {'offsets': None if mistake('null') else {}}
node.run()
",
    );
    let test = "test --bin node --node-count 1 --time-limit 1 --rate 200 --seed 1 -w";
    let kafka = "kafka --final-wait 0 --key-count 1";
    bench.expect(&format!("{test} unique-ids --time-limit 0.3"), 0, &["without duplicates"]);
    bench.expect(
        &format!("{test} txn-rw-register --time-limit 0.3 --availability total"),
        1,
        &["the same steps"],
    );
    bench.expect(&format!("{test} {kafka}"), 0, &["note: consumers: 1 request of `commit_offsets`"]);
    bench.expect(&format!("{test} {kafka} --strict null"), 1, &["an object with an integer for each key"]);
}

#[test]
fn a_node_that_fails_ends_the_test_with_its_last_output() {
    let Some(bench) = Bench::new("crash") else { return };
    bench.echo_node("", "print('out of luck', file=sys.stderr, flush=True); os._exit(3)");
    let parts = ["n0 exited (exit status: 3)", "    out of luck", "The last message to it was {\"id\":2,"];
    bench.expect(&format!("{ECHO} --time-limit 1000"), 255, &parts);
    // It has no `#!`.
    bench.node(
        r#"read init; echo '{"src":"n0","dest":"c0","body":{"type":"ok","in_reply_to":1}}'; sleep 100"#,
    );
    bench.expect(ECHO, 255, &["n0 answered `init` with"]);
    bench.expect("test --bin missing", 254, &["--bin: missing: No such file"]);
    bench.expect(
        &format!("{ECHO} --max-stable-latency 5"),
        254,
        &["only to the workloads broadcast and g-set"],
    );
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_a_node_that_floods_or_stays_silent_is_explained() {
    let Some(bench) = Bench::new("flood") else { return };
    let init_ok = r#"{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}"#;
    let message = format!(r#"{{"src":"n0","dest":"n0","body":"{}"}}"#, "x".repeat(60_000));
    bench.node(&format!("echo '{init_ok}'; yes '{message}' | head -n 1300"));
    bench.expect(&format!("{ECHO} --time-limit 1000"), 255, &["64 MiB were waiting for it"]);
    bench.node(&format!("printf %s '{init_ok}'; sleep 100"));
    bench.expect(ECHO, 255, &["did not answer `init` within 10s", "66 bytes without a line feed"]);
}

#[test]
fn no_process_of_a_node_outlives_a_killed_harness() {
    let Some(bench) = Bench::new("killed") else { return };
    let marker = format!("sleep 1000.{}", std::process::id());
    bench.node(&format!("{marker} & {marker}"));
    let mut harness = bench.command(ECHO).stdout(Stdio::null()).spawn().expect("the program starts");
    let await_count = |count| {
        let began = Instant::now();
        while processes_naming(&marker).len() != count {
            assert!(began.elapsed() < Duration::from_secs(30), "{:?}", processes_naming(&marker));
            std::thread::sleep(Duration::from_millis(20));
        }
    };
    await_count(2);
    harness.kill().and_then(|()| harness.wait()).expect("our own child");
    await_count(0);
}

#[test]
fn a_seed_fixes_the_requests_and_the_faults() {
    let Some(bench) = Bench::new("seed") else { return };
    let run = |seed| {
        let flags = "--node-count 2 --time-limit 1 --rate 50 --nemesis partition --nemesis-interval 0.1";
        bench.expect(
            &format!("test -w echo --bin EXAMPLES/echo.py {flags} --seed {seed}"),
            0,
            &["note: faults"],
        );
        let history = bench.read("history.txt");
        let requests = history.lines().filter_map(|line| Some(line.split_once(":invoke")?.1.to_owned()));
        (requests.take(2).collect::<Vec<_>>(), json(&bench.latest("plan.json"))["drawn"].clone())
    };
    let (first, again, other) = (run(1), run(1), run(2));
    assert!(first == again && first.0 != other.0 && first.1 != other.1, "{first:?} {again:?} {other:?}");
}

#[test]
fn a_client_program_can_serve_the_workloads() {
    let Some(bench) = Bench::new("exec") else { return };
    let (code, printed) = bench.0.run("test --system memory -w echo");
    assert!(code == Some(254) && printed.contains("needs Maelstrom nodes"), "{printed}");
    bench.node(
        "#!/usr/bin/env python3\nimport json, sys\nfor request in map(json.loads, sys.stdin):\n    \
         print(json.dumps({'id': request['id'], 'ok': request.get('value')}), flush=True)\n",
    );
    let campaign = "[cluster]\ncommand = ['sleep', '1000']\n\
                    [cluster.client]\nkind = 'exec'\ncommand = ['{campaign}/node']\n";
    std::fs::write(bench.0.0.join("campaign.toml"), campaign).expect("room for a file");
    let (code, printed) = bench
        .0
        .run("test campaign.toml -w echo --nodes 1 --concurrency 1 --nemesis none --time-limit 2s --rate 5");
    assert!(code == Some(0) && printed.contains("echoed correctly"), "{printed}");
}
