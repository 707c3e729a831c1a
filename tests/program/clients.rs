//! Clients: described HTTP clients, client programs in several languages, and watches.
//!
//! The tests need Python, bash and etcd, and are skipped without them; `ELENCHUS_REQUIRE` makes a skip a
//! failure.

use crate::common::live::turn;
use crate::common::parallel::{all_at_once, side_by_side};
use crate::common::steps::{self, WRITES, words};
use crate::common::verdicts::Verdicts;
use crate::common::{Store, elenchus, events, expect_code, free_port, is_here, processes_naming, skip, text};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

fn example(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("examples").join(path)
}

/// Runs a campaign. `None` if the kernel allows no namespaces.
fn run(store: &Store, campaign: &Path, more: &[&str]) -> Option<Output> {
    let (campaign, path) = (campaign.to_str().expect("text"), store.0.to_str().expect("text"));
    let output = elenchus(&[&["test", campaign, "--store", path], more].concat());
    if text(&output.stderr).contains("no isolation") {
        skip("namespaces", "the kernel grants no namespaces");
        return None;
    }
    Some(output)
}

/// Copies the campaign and the files of an example into the store, with `from` replaced by `to` in the
/// campaign.
fn changed(store: &Store, name: &str, files: &[&str], from: &str, to: &str) -> PathBuf {
    let folder = example(name);
    for file in files {
        std::fs::copy(folder.join(file), store.0.join(Path::new(file).file_name().expect("a name")))
            .expect("a copy");
    }
    let campaign = std::fs::read_to_string(folder.join("campaign.toml")).expect("an example");
    assert!(campaign.contains(from), "the example does not say {from}");
    let path = store.0.join("campaign.toml");
    std::fs::write(&path, campaign.replace(from, to)).expect("our own folder");
    path
}

#[test]
fn a_bug_in_a_described_http_store_is_found() {
    if !is_here("python3") {
        return;
    }
    let _turn = turn();
    let (buggy, correct) = (Store::new("http-buggy"), Store::new("http-correct"));
    let bug_is_found = || {
        let Some(output) = run(&buggy, &example("http-store/campaign.toml"), &[]) else { return };
        expect_code(&output, 1);
        let verdicts = Verdicts::of(&buggy.latest());
        let anomalies = verdicts.expect("linearizability", "invalid")["anomalies"].as_array();
        // Only reads come from the cache, so a counterexample without one would blame the innocent.
        for anomaly in anomalies.expect("a counterexample") {
            let operations = anomaly["operations"].as_array().expect("a list");
            let mut texts = operations.iter().filter_map(|operation| operation["text"].as_str());
            assert!(texts.any(|text| text.starts_with("read ")), "{anomaly}");
        }
    };
    let correct_store_passes = || {
        let campaign = changed(&correct, "http-store", &["store.py"], "\"0.05\"", "\"0\"");
        let more = ["--time-limit", "3s", "--seed", "3"];
        let Some(output) = run(&correct, &campaign, &more) else { return };
        expect_code(&output, 0);
        let cas = |event: &&serde_json::Value| event["type"] == "ok" && event["f"] == "cas";
        assert!(events(&correct.latest()).iter().filter(cas).count() > 10, "hardly a cas was done");
    };
    all_at_once(&[&bug_is_found, &correct_store_passes]);
}

#[test]
fn errors_in_a_described_client_name_the_key() {
    let store = Store::new("http-absurd");
    let refused = |from: &str, to: &str, words: &[&str]| {
        let campaign = changed(&store, "http-store", &["store.py"], from, to);
        let output = elenchus(&["plan", campaign.to_str().expect("text")]);
        expect_code(&output, 254);
        let said = text(&output.stderr);
        words.iter().for_each(|word| assert!(said.contains(word), "`{word}` is missing in: {said}"));
    };
    refused("'{\"value\": {value}}'", "'{\"value\": \"{value}\"}'", &["client.put.json", "quotes"]);
    refused("refused = [409]", "refused = [200]", &["client.cas.refused", "already"]);
    refused("absent = [404]", "absent = [404], colour = 1", &["colour"]);
    let secret = "kind = \"http\"\nheaders = { Token = { env = \"ELENCHUS_NO_SUCH\" } }";
    refused("kind = \"http\"", secret, &["client.headers.Token", "ELENCHUS_NO_SUCH"]);
}

/// The store of an example, listening on the loopback interface.
struct Running(Child, u16);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn store_in_python() -> Running {
    started(|port| {
        let listen = format!("127.0.0.1:{port}");
        let store = example("python-client/store.py").display().to_string();
        [store, "n1".into(), "127.0.0.1".into(), port.to_string(), "0".into(), listen].to_vec()
    })
}

/// Starts a store in Python, and returns once it accepts connections.
fn started(words: impl Fn(u16) -> Vec<String>) -> Running {
    let port = free_port();
    let mut command = Command::new("python3");
    command.args(words(port)).stdout(Stdio::null());
    let running = Running(command.spawn().expect("Python starts"), port);
    let began = Instant::now();
    while TcpStream::connect(("127.0.0.1", port)).is_err() {
        assert!(began.elapsed() < Duration::from_secs(20), "the store does not come up");
        std::thread::sleep(Duration::from_millis(20));
    }
    running
}

/// A store with all requests of the protocol and these bugs.
fn whole_store(bugs: &[&str]) -> Running {
    let store = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/store.py").display().to_string();
    started(|port| {
        let port = port.to_string();
        [&store, "127.0.0.1", &port].iter().chain(bugs).map(|word| word.to_string()).collect()
    })
}

/// A client that passes every request on to the store.
fn client_of_all(folder: &Store) -> String {
    let client = std::fs::read_to_string(example("python-client/client.py")).expect("the example");
    let hands_on =
        client.replace("not in (\"get\", \"put\", \"cas\")", "== \"\"").replace("timeout=2", "timeout=9");
    assert_eq!(
        hands_on.matches("== \"\"").count() + hands_on.matches("timeout=9").count(),
        2,
        "it has changed"
    );
    let path = folder.0.join("all.py");
    std::fs::write(&path, hands_on).expect("our own folder");
    path.display().to_string()
}

const ALL: &str = "kv,append,peek,txn,lock,fencing,watch";

fn check(store: &Running, client: &[&str]) -> Output {
    let port = format!("client={}", store.1);
    let mut command = crate::common::program_command();
    command.args(["client", "check", "--port", &port, "--"]).args(client);
    // With this variable, Python would flush for a client that forgets it.
    command.env_remove("PYTHONUNBUFFERED").output().expect("the program starts")
}

#[test]
fn the_example_clients_follow_the_protocol() {
    if !is_here("python3") || !is_here("bash") {
        return;
    }
    let store = store_in_python();
    side_by_side(
        [("python3", "python-client/client.py"), ("bash", "bash-client/client.sh")],
        |(program, path)| {
            let output = check(&store, &[program, example(path).to_str().expect("text")]);
            expect_code(&output, 0);
            assert!(text(&output.stdout).contains("all ok"), "{}", text(&output.stdout));
        },
    );
}

#[test]
fn protocol_errors_of_a_client_are_reported_with_a_remedy() {
    if !is_here("python3") {
        return;
    }
    let (store, folder) = (store_in_python(), Store::new("breaches"));
    let client = std::fs::read_to_string(example("python-client/client.py")).expect("the example");
    let found = |(number, (from, to, name)): (usize, (&str, &str, &str))| {
        assert!(client.contains(from), "the client does not say {from}");
        let path = folder.0.join(format!("client{number}.py"));
        std::fs::write(&path, client.replace(from, to)).expect("our own folder");
        let output = check(&store, &["python3", path.to_str().expect("text")]);
        expect_code(&output, 1);
        let said = text(&output.stdout);
        let has = said.lines().any(|line| line.starts_with(&format!("bad  {name}")));
        assert!(has && said.contains("fix ") && said.contains("sent"), "no bad {name} in: {said}");
    };
    let always_fails =
        "    answer = {\"fail\": \"x\"} if \"info\" in answer else answer\n    print(json.dumps(";
    let mistakes = [
        // Mistakes that cause false verdicts.
        ("{\"info\": str(error)}", "{\"fail\": str(error)}", "silence"),
        ("else {\"info\": \"the store hung up\"}", "else {\"fail\": \"the store hung up\"}", "hang-up"),
        ("else {\"info\": \"the store hung up\"}", "else {\"ok\": None}", "hang-up"),
        // Other mistakes.
        ("\"id\": request[\"id\"]", "\"id\": min(request[\"id\"], 40)", "ids"),
        ("return {\"fail\": \"this store supports get, put and cas\"}", "return {\"ok\": None}", "unknown"),
        ("return json.loads(line) if line", "return {**json.loads(line), \"info\": \"x\"} if line", "get"),
        ("    print(json.dumps(", always_fails, "reconnect"),
        (", flush=True", "", "open"),
        ("import sys\n", "import sys\nimport time\nimport atexit\natexit.register(time.sleep, 9)\n", "end"),
    ];
    side_by_side(mistakes.into_iter().enumerate(), found);
}

/// A client that greets its node when it opens and before each put, as drivers of databases do, and answers every error
/// with the key in its argument.
const GREETING_CLIENT: &str = r#"
import json, socket, sys
def ask(request):
    global link
    if link is None:
        link = socket.create_connection(address, timeout=1).makefile("rw")
    link.write(json.dumps(request) + "\n")
    link.flush()
    return json.loads(link.readline())
link = None
for line in sys.stdin:
    request = json.loads(line)
    try:
        if request["op"] == "open":
            host, port = request["addresses"]["client"].split(":")
            address = (host, int(port))
            if sys.argv[1] == "picky" and port != sys.argv[2]:
                raise OSError("wrong certificate")
        if request["op"] in ("open", "put"):
            error = "fail"
            ask({"op": "get", "key": "greeting"})
        error = "fail" if sys.argv[1] == "fail" else "info"
        if request["op"] in ("get", "put", "cas"):
            answer = ask(request)
        else:
            answer = {"ok": None} if request["op"] == "open" else {"fail": "not supported"}
    except (OSError, ValueError) as why:
        link, answer = None, {"fail" if request["op"] == "open" else error: str(why)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
"#;

/// Asks its node for the leader's address, and connects to that.
const FOLLOWING: &str = r#"
            address = (ask({"op": "get", "key": "leader"})["ok"], 7000)
            link = None
            if sys.argv[1] == "picky""#;

/// A store that advertises its own address.
const ADVERTISING_STORE: &str = r#"
import json, socketserver, sys
values = {"leader": sys.argv[1]}
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for request in map(json.loads, self.rfile):
            held = values.get(request["key"])
            answer = {"ok": held}
            if request["op"] == "cas" and held != request["from"]:
                answer = {"refused": held}
            elif request["op"] != "get":
                values[request["key"]], answer = request.get("to", request.get("value")), {"ok": None}
            self.wfile.write(json.dumps(answer).encode() + b"\n")
socketserver.ThreadingTCPServer((sys.argv[1], 7000), Handler).serve_forever()
"#;

#[test]
fn a_client_that_follows_an_advertised_address_is_checked_too() {
    if !is_here("python3") {
        return;
    }
    let _turn = turn();
    let store = Store::new("advertised");
    let client = GREETING_CLIENT.replace("\n            if sys.argv[1] == \"picky\"", FOLLOWING);
    std::fs::write(store.0.join("client.py"), client).unwrap();
    std::fs::write(store.0.join("store.py"), ADVERTISING_STORE).unwrap();
    side_by_side([("info", 0, "ok  "), ("fail", 1, "bad ")], |(manner, code, start)| {
        let campaign = format!(
            "nodes = 1\n[cluster]\ncommand = ['python3', '{{campaign}}/store.py', '{{ip}}']\n\
             ports.client = 7000\nready.tcp = '{{ip}}:7000'\n\
             client = {{ kind = 'exec', command = ['python3', '{{campaign}}/client.py', '{manner}'] }}"
        );
        std::fs::write(store.0.join(format!("{manner}.toml")), campaign).unwrap();
        let (ended, said) = store.run(&format!("client check --campaign {manner}.toml"));
        assert_eq!(ended, Some(code), "{said}");
        assert!(
            ["hang-up", "silence"].iter().all(|name| said.contains(&format!("{start} {name}"))),
            "{said}"
        );
    });
}

#[test]
fn a_client_with_a_handshake_is_checked_on_a_real_connection() {
    if !is_here("python3") {
        return;
    }
    let (store, folder) = (store_in_python(), Store::new("greeting"));
    let client = folder.0.join("client.py");
    std::fs::write(&client, GREETING_CLIENT).expect("our own directory");
    let client = client.to_str().expect("text");
    let run = |(manner, code, start): (&str, i32, &str)| {
        let output = check(&store, &["python3", client, manner, &store.1.to_string()]);
        expect_code(&output, code);
        let said = text(&output.stdout);
        for name in ["hang-up", "silence"] {
            assert!(
                said.lines().any(|line| line.starts_with(&format!("{start:4} {name}"))),
                "{manner}: {said}"
            );
        }
        assert_eq!(said.contains("not run"), manner == "picky", "{said}");
    };
    side_by_side([("info", 0, "ok"), ("fail", 1, "bad"), ("picky", 2, "--")], run);
}

#[test]
fn every_offered_capability_is_tested() {
    if !is_here("python3") {
        return;
    }
    let (_turn, folder) = (turn(), Store::new("claims"));
    let client = client_of_all(&folder);
    let tried = |bugs: &[&str]| {
        let store = whole_store(bugs);
        let port = format!("client={}", store.1);
        let mut command = crate::common::program_command();
        command.args(["client", "check", "--capabilities", ALL, "--port", &port, "--"]);
        command.args(["python3", &client]).output().expect("the program starts")
    };
    let correct = || {
        let output = tried(&[]);
        expect_code(&output, 0);
        for check in ["peek", "append", "txn", "watch", "lock"] {
            let is_good = |line: &str| line.starts_with(&format!("ok   {check} "));
            assert!(text(&output.stdout).lines().any(is_good), "{check}: {}", text(&output.stdout));
        }
    };
    let found = |mistakes: &[(&str, &str, &str)]| {
        let bugs = Vec::from_iter(mistakes.iter().map(|(bug, _, _)| *bug));
        let output = tried(&bugs);
        expect_code(&output, 1);
        let said = text(&output.stdout);
        let bad: Vec<&str> = said.lines().filter(|line| line.starts_with("bad ")).collect();
        assert_eq!(bad.len(), mistakes.len(), "{bugs:?}: {said}");
        for (bug, check, words) in mistakes {
            let is_named = |line: &&str| line.starts_with(&format!("bad  {check} ")) && line.contains(words);
            assert!(bad.iter().any(is_named), "{bug}: {said}");
        }
        for part in ["sent", "received", "fix "] {
            assert!(said.matches(part).count() >= mistakes.len(), "{part}: {said}");
        }
    };
    // The bugs of one store are independent, and each must fail only its own check.
    let stores: [&[_]; 5] = [
        &[("append", "append", "b a"), ("shared", "lock", "second client was granted")],
        &[("peek", "peek", "7"), ("unlock", "lock", "a lock that was released")],
        &[("txn", "txn", "held 1"), ("for-ever", "lock", "holder has exited")],
        &[("watch", "watch", "revision 1"), ("token", "lock", "with token 0 after")],
        &[("no-token", "lock", "without a token")],
    ];
    all_at_once(&[&correct, &|| side_by_side(stores, found)]);
}

/// Runs `client check` for a campaign. The logs of a failed check are kept in `folder`.
fn check_campaign(folder: &Store, campaign: &Path) -> Output {
    let mut command = crate::common::program_command();
    command.args(["client", "check", "--campaign"]).arg(campaign).env("TMPDIR", &folder.0);
    command.output().expect("the program starts")
}

#[test]
fn the_client_of_a_campaign_is_tested_with_a_new_node() {
    if !is_here("python3") {
        return;
    }
    let (_turn, folder) = (turn(), Store::new("campaigns"));
    for name in ["python-client", "http-store"] {
        let output = check_campaign(&folder, &example(name).join("campaign.toml"));
        if text(&output.stderr).contains("no isolation") {
            return skip("namespaces", "the kernel grants no namespaces");
        }
        expect_code(&output, 0);
        let is_cut = |line: &str| line.starts_with("ok   hang-up") && line.contains("info: ");
        assert!(text(&output.stdout).lines().any(is_cut), "{}", text(&output.stdout));
    }
    // The relay knows only the named ports.
    let fixed = "kind = \"http\"\naddress = \"{ip}:7000\"";
    let campaign = changed(&folder, "http-store", &["store.py"], "kind = \"http\"", fixed);
    let unnamed = std::fs::read_to_string(&campaign).expect("our own").replace("{port.client}", "7000");
    std::fs::write(&campaign, unnamed.replace("client = 7000", "client = 7001")).expect("our own folder");
    let output = check_campaign(&folder, &campaign);
    expect_code(&output, 0);
    assert!(text(&output.stdout).contains("not checked: a connection"), "{}", text(&output.stdout));
    let campaign = changed(&folder, "http-store", &["store.py"], "refused = [409]", "refused = [410]");
    let output = check_campaign(&folder, &campaign);
    expect_code(&output, 1);
    let said = text(&output.stdout);
    assert!(said.contains("bad  cas") && said.contains("409") && said.contains("received"), "{said}");
    std::fs::write(&campaign, "colour = 1").expect("our own folder");
    expect_code(&check_campaign(&folder, &campaign), 254);
}

#[test]
fn the_etcd_client_has_all_offered_capabilities() {
    if !is_here("etcd") {
        return;
    }
    let (_turn, folder) = (turn(), Store::new("etcd-client"));
    let output = check_campaign(&folder, &example("etcd-local/campaign.toml"));
    if text(&output.stderr).contains("no isolation") {
        return skip("namespaces", "the kernel grants no namespaces");
    }
    expect_code(&output, 0);
    let said = text(&output.stdout);
    assert!(
        ["ok   peek", "ok   txn", "ok   watch", "ok   lock"].iter().all(|ok| said.contains(ok)),
        "{said}"
    );
}

#[test]
fn the_client_of_an_external_cluster_is_tested_with_that_cluster() {
    if !is_here("python3") {
        return;
    }
    let folder = Store::new("campaign-external");
    let store = whole_store(&["shared"]);
    let client = client_of_all(&folder);
    let campaign = folder.0.join("campaign.toml");
    let text_of = format!(
        "[cluster]\nexternal = true\naddresses = {{ n1 = \"127.0.0.1:{}\" }}\n[cluster.client]\nkind = \"exec\"\n\
         command = [\"python3\", \"{client}\"]\ncapabilities = [\"kv\", \"lock\"]\n",
        store.1
    );
    std::fs::write(&campaign, text_of).expect("our own folder");
    let output = check_campaign(&folder, &campaign);
    expect_code(&output, 1);
    assert!(text(&output.stdout).contains("bad  lock"), "{}{}", text(&output.stdout), text(&output.stderr));
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_trial_with_a_client_in_bash_is_valid() {
    if !is_here("python3") || !is_here("bash") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("bash"));
    let campaign = example("bash-client/campaign.toml");
    let Some(output) = run(&store, &campaign, &["--time-limit", "4s", "--seed", "3"]) else { return };
    expect_code(&output, 0);
    let ok = events(&store.latest()).iter().filter(|event| event["type"] == "ok").count();
    assert!(ok >= 50, "only {ok} operations succeeded");
}

/// Inserted into a client: after a few requests each process misbehaves in its own way.
const ROGUE: &str = r#"
        if ((++count > 5)); then
            case $((process % 5)) in
                0) exit 3 ;;
                1) read -r -t 60 -u "$silence" ;;
                2) printf 'Traceback: something went wrong\n'; continue ;;
                3) read -r -t 1 -u "$silence" ;;
                4) ((++id)) ;;
            esac
        fi
"#;

/// Inserted into the client's beginning: the number of the process, and a file descriptor that never has
/// data.
const ROGUE_OPENS: &str = r#"
        [[ $request =~ \"process\":([0-9]+) ]] && process=${BASH_REMATCH[1]}
        exec {silence}<>/dev/udp/127.0.0.1/9
"#;

#[test]
fn a_client_that_follows_refusals_reaches_every_node() {
    if !is_here("python3") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("redirecting"));
    let more = ["--time-limit", "4s", "--nemesis-interval", "1s", "--concurrency", "2n", "--seed", "3"];
    let Some(output) = run(&store, &example("redirecting-client/campaign.toml"), &more) else { return };
    expect_code(&output, 0);
    let verdicts = Verdicts::of(&store.latest());
    let recovery = verdicts.expect("recovery", "valid");
    let has_answered = |node| recovery["figures"]["first_ok_ms"][node].is_number();
    assert!(["n1", "n2", "n3"].into_iter().all(has_answered), "{recovery}");
}

#[test]
fn misbehaving_clients_only_affect_their_own_requests() {
    if !is_here("python3") || !is_here("bash") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("rogue"));
    let client = std::fs::read_to_string(example("bash-client/client.sh")).expect("the example");
    let opens = "if [[ $request =~ \\\"op\\\":\\\"open\\\" ]]; then\n";
    assert!(client.contains(opens) && client.contains("        execute\n"), "the client has changed");
    let client = client
        .replace("        execute\n", &format!("        execute{ROGUE}"))
        .replace(opens, &format!("{opens}{ROGUE_OPENS}"));
    let more = "nodes = 1\nconcurrency = 10\ntimeout = \"500ms\"";
    let campaign = changed(&store, "bash-client", &["../python-client/store.py"], "nodes = 1", more);
    let text_of = std::fs::read_to_string(&campaign).expect("our own");
    std::fs::write(&campaign, text_of.replace("../python-client/store.py", "store.py"))
        .expect("our own folder");
    std::fs::write(store.0.join("client.sh"), client).expect("our own folder");
    let flags = steps::flags_without_faults(&[WRITES, "{ sleep = '3s' }", WRITES]);
    let Some(output) = run(&store, &campaign, &words(&flags)) else { return };
    expect_code(&output, 0);
    Verdicts::of(&store.latest()).expect("linearizability", "valid");
    let events = events(&store.latest());
    let doubts: std::collections::BTreeSet<String> = events
        .iter()
        .filter(|event| event["type"] == "info")
        .map(|event| event["error"].to_string())
        .collect();
    for reason in
        ["the client exited: exit status: 3", "not a valid answer: Traceback", "answered request", "timeout"]
    {
        assert!(doubts.iter().any(|doubt| doubt.contains(reason)), "no doubt says {reason}: {doubts:?}");
    }
    let ok = events.iter().filter(|event| event["type"] == "ok").count();
    assert!(ok >= 50, "only {ok} operations succeeded");
    assert_eq!(processes_naming(store.0.to_str().expect("text")), Vec::<String>::new());
}

#[test]
fn a_client_that_takes_three_seconds_to_start_causes_no_silence() {
    if !is_here("python3") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("slow-start"));
    let command = "command = [\"python3\", \"{campaign}/client.py\"]";
    let slow = "command = [\"sh\", \"-c\", \"sleep 3; exec python3 {campaign}/client.py\"]\n\
                start-timeout = \"20s\"\n[cluster.setup]\nrun = [\"echo {first:{node}} >> ran\"]";
    let campaign = changed(&store, "python-client", &["store.py", "client.py"], command, slow);
    let campaign_text = std::fs::read_to_string(&campaign).expect("our own");
    let campaign_text = campaign_text.replace("[cluster]\n", "[cluster]\nlogs = [\"ran\"]\n");
    std::fs::write(&campaign, campaign_text).expect("our own folder");
    let more = ["--nodes", "1", "--time-limit", "5s", "--rate", "200", "--silence-max", "3s", "--seed", "3"];
    let Some(output) = run(&store, &campaign, &more) else { return };
    expect_code(&output, 0);
    let ok = events(&store.latest()).iter().filter(|event| event["type"] == "ok").count();
    assert!(ok >= 200, "only {ok} operations succeeded");
    let ran = std::fs::read_to_string(store.latest().join("logs/n1/ran")).expect("it is kept");
    assert_eq!(ran, "n1\n", "the setup runs once");
}

#[test]
fn watches_in_memory_are_valid() {
    let store = Store::new("watch-memory");
    let path = store.0.to_str().expect("text");
    let arguments =
        ["--system", "memory", "--workload", "watch", "--rate", "300", "--time-limit", "2s", "--nodes", "3"];
    let output = elenchus(&[&["test", "--store", path], &arguments[..]].concat());
    expect_code(&output, 0);
    let verdicts = Verdicts::of(&store.latest());
    let figures = &verdicts.expect("watch", "valid")["figures"];
    assert!(figures["changes"].as_u64() > Some(100), "{figures}");
}

#[test]
fn etcd_watches_are_valid_under_partitions_kills_and_pauses() {
    if !is_here("etcd") {
        return;
    }
    let (_turn, store) = (turn(), Store::new("watch-etcd"));
    let more = ["--workload", "watch", "--nodes", "3", "--time-limit", "14s", "--nemesis-interval", "1s"];
    let more = [&more[..], &["--nemesis", "partition,kill,pause", "--seed", "5"]].concat();
    let Some(output) = run(&store, &example("etcd-local/campaign.toml"), &more) else { return };
    expect_code(&output, 0);
    let verdicts = Verdicts::of(&store.latest());
    let figures = &verdicts.expect("watch", "valid")["figures"];
    assert!(figures["changes"].as_u64() > Some(200), "{figures}");
}

#[test]
fn a_workload_that_needs_other_capabilities_is_refused() {
    let store = Store::new("watch-bundled");
    let path = store.0.to_str().expect("text");
    let output =
        elenchus(&["test", "--store", path, "--workload", "watch", "--nemesis", "none", "--nodes", "1"]);
    let said = text(&output.stderr);
    expect_code(&output, 254);
    assert!(said.contains("watch") && said.contains("needs"), "{said}");
}
