//! Custom workloads and checker programs.

use crate::common::live::turn;
use crate::common::parallel::side_by_side;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, events, is_here, json, processes_naming, program_command};
use serde_json::Value;
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;
use std::sync::LazyLock;
use std::time::Duration;

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/job-queue");
/// The flags of a short trial that a busy machine passes too.
const SHORT: &str = "--store . --time-limit 1s --timeout 30s --ok-min 0% --silence-max 60s --nemesis none";
const MEMORY: &str = "system = 'memory'\nnodes = 1\nrate = 100\n";

fn write(store: &Store, name: &str, text: &str) {
    fs::write(store.0.join(name), text).expect("room for a file");
}

/// A checker that is a shell script; `$1` is the trial's directory.
fn checker(name: &str, script: &str) -> String {
    format!("[[checker]]\nname = '{name}'\ncommand = ['sh', '-c', '''{script}''', 'sh']\n")
}

fn printing(name: &str, output: &str) -> String {
    checker(name, &format!("cat <<\"END\"\n{output}\nEND\n"))
}

#[track_caller]
fn verdict(folder: &Path, checker: &str) -> Value {
    let verdicts = Verdicts::of(folder);
    verdicts.find(checker).unwrap_or_else(|| panic!("no verdict {checker} in {}", verdicts.0)).clone()
}

/// A campaign whose client is a shell script that gives this answer to every operation.
fn answering(workload: &str, answer: &str) -> String {
    // The client needs no server, but an external node needs an address.
    static NODE: LazyLock<TcpListener> = LazyLock::new(|| TcpListener::bind("127.0.0.1:0").expect("a port"));
    let address = NODE.local_addr().expect("bound");
    format!(
        r#"nodes = 1
rate = 50
concurrency = 1
{workload}
[cluster]
external = true
addresses = {{ n1 = "{address}" }}
[cluster.client]
kind = "exec"
command = ["sh", "{{campaign}}/client.sh", '{answer}']
"#
    )
}

fn run_answering(store: &Store, workload: &str, answer: &str) -> (Option<i32>, String) {
    let client = r#"read -r _; echo '{"id":1,"ok":null}'; id=1
        while read -r line; do echo "$line" >&2; id=$((id + 1)); echo "{\"id\":$id,$1}"; done"#;
    write(store, "client.sh", client);
    write(store, "c.toml", &answering(workload, answer));
    store.run(&format!("test c.toml {SHORT}"))
}

#[test]
fn a_mapping_translates_operations_and_results_for_the_model() {
    let store = Store::new("mapped-workload");
    let workload = |map: &str| {
        let operations = "[{ f = 'bump', value = 1 }, { f = 'ping' }, { f = 'load' }]";
        format!("[workload]\nmodel = 'counter'\nmap = [{map}]\noperation = {operations}")
    };
    let (code, said) = run_answering(&store, &workload(""), r#""ok":1"#);
    assert!(code == Some(254) && said.contains("`map` can rename"), "{said}");
    let (code, said) = run_answering(&store, &workload("'bump=add', 'load:result=new'"), r#""ok":1"#);
    assert!(code == Some(254) && said.contains("map: `load:result=new`"), "{said}");

    let mapped = workload("'bump=add,load=read', 'ping=ignore', 'n=value'");
    write(&store, "c.toml", &answering(&mapped, ""));
    for (step, expected) in [(1, 0), (2, 1)] {
        let client = format!(
            r#"read -r _; echo '{{"id":1,"ok":null}}'; id=1; n=0
            while read -r line; do
                id=$((id + 1)); case $line in *bump*) n=$((n + {step}));; esac
                echo "{{\"id\":$id,\"ok\":{{\"n\":$n}}}}"
            done"#
        );
        write(&store, "client.sh", &client);
        let (code, said) = store.run(&format!("test c.toml {SHORT}"));
        assert_eq!(code, Some(expected), "{said}");
    }
}

#[test]
fn a_bank_is_a_state_machine_on_request() {
    let store = Store::new("bank-workload");
    let transfer = "{ f = 'transfer', value = { object = { from = 0, to = 1, amount = 1 } } }";
    let workload = format!("[workload]\nmodel = 'bank'\noperation = [{transfer}, {{ f = 'read' }}]");
    for (keys, expected) in [("", 0), ("consistency = 'linearizable'", 1)] {
        let (code, said) = run_answering(&store, &format!("{keys}\n{workload}"), r#""ok":[900,0]"#);
        assert_eq!(code, Some(expected), "{said}");
    }
}

#[test]
fn an_eventual_set_waits_before_its_final_read() {
    let store = Store::new("eventual");
    let plan = |keys: &str, model: &str, finals: &str| {
        let workload = format!(
            "{keys}\n[workload]\nmodel = '{model}'\noperation = [{{ f = 'add' }}, {{ f = 'read' }}]\n{finals}"
        );
        write(&store, "c.toml", &answering(&workload, ""));
        store.run("plan c.toml --nemesis none")
    };
    let read = "final = [{ f = 'read' }]";
    for (keys, model, finals, code, words) in [
        ("consistency = 'eventual'", "set", read, 0, r#""final-limit":"45s""#),
        ("final-wait = '2s'", "set-full", read, 0, r#""final-limit":"37s""#),
        ("", "set", read, 0, r#""final-limit":"35s""#),
        ("consistency = 'eventual'", "set", read, 0, r#""converges":true"#),
        ("", "set", read, 0, r#""converges":false"#),
        ("", "set-full", "", 254, "onlyafinalread"),
        ("final-wait = '2s'", "set", "", 254, "towaitfor"),
    ] {
        let (status, printed) = plan(keys, model, finals);
        assert!(
            status == Some(code) && printed.replace(' ', "").contains(words),
            "{keys} {model}: {printed}"
        );
    }
}

#[test]
fn a_custom_workload_does_not_inherit_a_level_that_it_cannot_check() {
    let store = Store::new("inherited-level");
    let campaign = |keys: &str| {
        let rest =
            "[workload]\noperation = [{ f = 'vote' }]\n[cluster.client]\nkind = 'exec'\ncommand = ['true']\n";
        write(&store, "c.toml", &format!("system = 'postgres'\n{keys}\n{rest}{}", checker("votes", "true")));
        store.run("plan c.toml").1
    };
    assert!(!campaign("").contains("needs a `model`"));
    assert!(campaign("consistency = 'serializable'").contains("needs a `model`"));
}

#[test]
fn the_example_is_valid_and_each_check_finds_its_bug() {
    if !is_here("python3") {
        return;
    }
    let _turn = turn();
    let cases = [
        ("no-bug", None),
        ("wrong-end", Some("linearizability")),
        ("reused-ticket", Some("tickets")),
        ("metrics-crash", Some("log-patterns")),
    ];
    side_by_side(cases, |(bug, finder)| {
        let store = Store::new(bug);
        for name in ["campaign.toml", "store.py", "client.py", "check_tickets.py"] {
            let text = fs::read_to_string(Path::new(EXAMPLE).join(name)).expect("a file of the example");
            // The short trial ends before the scheduled kill.
            let parts: Vec<_> = text.split("\n\n").filter(|part| !part.starts_with("[[schedule]]")).collect();
            write(
                &store,
                name,
                &parts.join("\n\n").replace("journal\", \"no-bug", &format!("journal\", \"{bug}")),
            );
        }
        // These show the bugs however few operations a busy machine has sent before.
        let mut campaign = fs::read_to_string(store.0.join("campaign.toml")).expect("just written");
        for (f, value) in
            [("enqueue", "unique"), ("dequeue", "null")].map(|step| [step; 2]).concat().repeat(2)
        {
            campaign += &format!("[[workload.final]]\nf = '{f}'\nvalue = '{value}'\n");
        }
        write(&store, "campaign.toml", &campaign);
        let (code, said) = store.run(&format!("test campaign.toml {SHORT} --concurrency 1"));
        if said.contains("no isolation") {
            return crate::common::skip("namespaces", "the kernel allows no namespaces");
        }
        assert_eq!(code, Some(finder.is_some().into()), "{bug}: {said}");
        let verdicts = Verdicts::of(&store.latest());
        let failed = verdicts.all().iter().filter(|one| one["validity"] != "valid");
        assert_eq!(Vec::from_iter(failed.filter_map(|one| one["checker"].as_str())), Vec::from_iter(finder));
        assert_eq!(store.run("check --run-checkers latest").0, code, "{bug}");
    });
}

#[test]
fn operations_reach_the_client_and_the_history_as_they_are() {
    let store = Store::new("custom-table");
    let table = "initial = 'on'\n[[transition]]\nfrom = 'on'\nf = 'ask?'\nanswer = ['on', 1]\n";
    write(&store, "switch.toml", table);
    let workload = "[workload]\nmodel = 'switch.toml'\n\
                    operation = [{ f = 'ask?', value = { object = { n = 'unique', s = { constant = 'é' } } } }]";
    let (code, said) = run_answering(&store, workload, r#""ok":["on",1]"#);
    assert_eq!(code, Some(0), "{said}");
    let folder = store.latest();
    let argument = serde_json::json!({"n": 1, "s": "é"});
    let first = events(&folder).into_iter().find(|event| event["type"] == "invoke").expect("an operation");
    assert_eq!((&first["f"], &first["key"], &first["value"]), (&"ask?".into(), &0.into(), &argument));
    let received = fs::read_to_string(folder.join("logs/n1/client.log")).expect("the client's log");
    let received: Value = serde_json::from_str(received.lines().next().expect("a line")).expect("JSON");
    let key = format!("{}/0", json(&folder.join("trial.json"))["prefix"].as_str().expect("a prefix"));
    assert_eq!(received, serde_json::json!({"id": 2, "op": "ask?", "key": key, "value": argument}));

    assert_eq!(run_answering(&store, workload, r#""ok":["off",1]"#).0, Some(1));
    fs::remove_file(store.0.join("switch.toml")).expect("our own file");
    assert_eq!(store.run("check latest").0, Some(1), "the plan has the table");
}

#[test]
fn useless_answers_are_not_valid() {
    let store = Store::new("custom-useless");
    let is_unknown_because = |words: &str| {
        let verdicts = Verdicts::of(&store.latest());
        verdicts.all().iter().any(|it| it["validity"] == "unknown" && it["why"].to_string().contains(words))
    };
    let content = printing("content", r#"{"verdict":"valid","reason":"fine"}"#);
    let workload = format!("[workload]\noperation = [{{ f = 'take' }}]\n{content}");
    let (code, said) = run_answering(&store, &workload, r#""refused":null"#);
    assert!(code == Some(2) && is_unknown_because("no take ever succeeded"), "{said}");
    let counter = "[workload]\nmodel = 'counter'\noperation = [{ f = 'read' }]";
    let (code, said) = run_answering(&store, counter, r#""ok":"seven""#);
    assert!(code == Some(2) && is_unknown_because("does not fit the model"), "{said}");
}

#[test]
fn mistakes_are_refused_with_their_line() {
    let store = Store::new("custom-mistakes");
    write(
        &store,
        "one.toml",
        "initial = 'a'\npartition = 'none'\n[[transition]]\nfrom = 'a'\nf = 'f'\nargument = 1",
    );
    let named = |name: &str| format!("[[checker]]\ncommand = ['true']\nname = '{name}'\n");
    let twice = named("a").repeat(2);
    let with =
        |keys: &str, operation: &str| format!("[workload]\n{keys}\n[[workload.operation]]\n{operation}");
    let (counter, read) = ("model = 'counter'", "f = 'read'");
    for (text, line, words) in [
        (with("", read), 1, "nothing would check"),
        ("[workload]\nmodel = 'counter'".into(), 1, "no operation"),
        (with("modle = 'counter'", read), 2, "unknown field `modle`"),
        (with("model = 'countr'", read), 2, "unknown model"),
        (with("model = 'watch'", read), 2, "depend on each other"),
        (with("model = 'none.toml'", read), 2, "cannot read"),
        (with("model = 'counter'\ninitial = 'x'", read), 3, "64-bit integer"),
        (with("keys = 0", read), 2, "nonzero"),
        (with(counter, "f = 'pop'"), 3, "no operation `pop`"),
        (with(counter, "f = 'add'"), 3, "does not fit"),
        (with(counter, "f = 'inc'"), 2, "no operation observes"),
        (with(counter, "f = 'open'"), 4, "connects a client"),
        (with(counter, "f = 'add'\nvalue = 'uniqe'"), 5, "unknown generator"),
        (with(counter, "f = 'read'\nweight = 0"), 5, "nonzero"),
        (
            with(counter, "f = 'read'\n[[workload.final]]\nf = 'read'\nweight = 2"),
            5,
            "do not take a `weight`",
        ),
        (with("model = 'one.toml'", "f = 'g'"), 3, "no function \"g\""),
        (with("model = 'one.toml'", "f = 'f'\nvalue = 'small'"), 3, "no transition"),
        (with("model = 'one.toml'\nkeys = 2", "f = 'f'\nvalue = 1"), 2, "partition"),
        (format!("converges = true\n{}", with(counter, read)), 1, "must be a `read`"),
        (format!("consistency = 'sequential'\n{}", with(counter, read)), 1, "does not apply to this model"),
        (named("stats"), 3, "built-in"),
        (named("a b"), 3, "not a valid name"),
        (twice, 6, "two checkers"),
        (named("a") + "timeout = '0s'", 4, "greater than 0"),
        (named("a").replace("'true'", ""), 2, "is empty"),
        (named("a").replace("true", "elenchus-no-such-program"), 2, "not in PATH"),
        (named("a").replace("'true'", "'sh', '{campaign}/none.sh'"), 2, "does not exist"),
    ] {
        write(&store, "c.toml", &answering(&text, ""));
        let (code, said) = store.run("plan c.toml");
        let line = format!("line {}", line + 3);
        assert!(code == Some(254) && said.contains(&line) && said.contains(words), "{text}\n{line}: {said}");
    }
    write(&store, "c.toml", &with(counter, read));
    assert!(store.run("plan c.toml").1.contains("kind = \"exec\""));
    assert_eq!(store.run("plan c.toml --workload set").0, Some(0), "the flag replaces the table");
}

#[test]
fn a_checker_that_misbehaves_is_unknown() {
    let store = Store::new("checker-failures");
    let valid = r#"{"verdict":"valid","reason":"fine"}"#;
    let marker = store.0.join("marker").display().to_string();
    let lingering = format!("sh -c \"sleep 600; :\" {marker} &");
    let cases = [
        (
            checker("exit", &format!("echo '{valid}'; printf 'no\\033good' >&2; exit 3")),
            "3); its stderr ends with: no\\u{1b}good",
        ),
        (checker("crash", &format!("echo '{valid}'; kill -9 $$")), "signal: 9"),
        (checker("slow", &format!("{lingering} wait")) + "timeout = '200ms'\n", "`timeout` of 200ms"),
        (checker("endless", "yes"), "more than 1 MiB"),
        (checker("silent", "yes | head -n 100000 >&2"), "not a verdict"),
        (printing("twice", &valid.repeat(2)), "trailing characters"),
        (printing("list", r#"["valid","fine",null,null]"#), "one JSON object"),
        (printing("typo", r#"{"verdict":"valid","reason":"fine","operation":[]}"#), "unknown field"),
        (printing("mute", r#"{"verdict":"valid","reason":""}"#), "`reason` is empty"),
        (
            printing("ghost", r#"{"verdict":"valid","reason":"fine","operations":[4000000000]}"#),
            "not the index",
        ),
    ];
    let tables: String = cases.iter().map(|(table, _)| table.as_str()).collect();
    let parent = checker("parent", &format!("{lingering} echo '{valid}'; :"));
    write(&store, "c.toml", &format!("{MEMORY}{tables}{parent}"));
    let (code, said) = store.run(&format!("test c.toml {SHORT}"));
    assert_eq!(code, Some(2), "{said}");
    for (table, words) in &cases {
        let verdict = verdict(&store.latest(), table.split('\'').nth(1).expect("a name"));
        let why = verdict["why"].as_str().expect("a reason");
        assert!(verdict["validity"] == "unknown" && why.contains(words) && why.len() < 4000, "{verdict}");
    }
    assert_eq!(verdict(&store.latest(), "parent")["validity"], "valid");
    eventually(|| processes_naming(&marker).is_empty());
}

#[track_caller]
fn eventually(holds: impl Fn() -> bool) {
    let waits = (0..3000).take_while(|_| !holds()).map(|_| std::thread::sleep(Duration::from_millis(20)));
    assert!(waits.count() < 3000, "it did not happen within a minute");
}

#[test]
fn a_checker_ends_with_elenchus() {
    let store = Store::new("checker-orphan");
    write(&store, "c.toml", &format!("{MEMORY}{}", checker("slow", "touch started; sleep 600; :")));
    let mut command = program_command();
    command.args(["test", "c.toml"]).args(SHORT.split(' ')).current_dir(&store.0).stdout(Stdio::null());
    let mut elenchus = command.spawn().expect("the program starts");
    eventually(|| store.0.join("started").exists());
    elenchus.kill().and_then(|()| elenchus.wait()).expect("it runs");
    eventually(|| processes_naming(&store.0.to_string_lossy()).is_empty());
}

#[test]
fn a_stored_plan_runs_its_checker_only_on_request() {
    let store = Store::new("checker-stored");
    let script = r#"touch ran
        index=$(grep -m1 '"type":"ok"' "$1/history.jsonl" | tr -c 0-9 ' ' | awk '{ print $1 }')
        echo "{\"verdict\":\"invalid\",\"reason\":\"<b>odd</b>\",\"operations\":[$index]}" "#;
    write(&store, "c.toml", &format!("sim = true\nnodes = 3\n{}", checker("mine", script)));
    let has_run = || fs::remove_file(store.0.join("ran")).is_ok();
    let (code, said) = store.run(&format!("test c.toml {SHORT} --seed 1 --junit junit.xml"));
    assert!(code == Some(1) && has_run(), "{said}");
    let folder = store.latest();
    let found = verdict(&folder, "mine");
    assert_eq!(found["anomalies"][0]["operations"].as_array().map(Vec::len), Some(1), "{found}");
    let text = |path: &Path| fs::read_to_string(path).expect("a file");
    assert!(text(&store.0.join("junit.xml")).contains("mine: &lt;b&gt;odd"));
    let page = text(&folder.join("report/index.html"));
    assert!(page.contains("found by mine") && page.contains("Counterexample") && !page.contains("<b>odd"));

    for (command, code) in [("check", 2), ("replay", 2), ("report", 0), ("shrink", 254)] {
        let (exit, said) = store.run(&format!("{command} latest"));
        assert!(exit == Some(code) && !has_run(), "{command}: {said}");
        assert_eq!(verdict(&folder, "mine"), found, "{command}");
    }
    fs::remove_file(folder.join("verdicts.json")).expect("our own file");
    assert!(store.run("report latest").0 == Some(0) && !has_run());
    assert_eq!(verdict(&folder, "mine")["validity"], "unknown");
    for command in ["check", "replay"] {
        assert!(
            store.run(&format!("{command} --run-checkers latest")).0 == Some(1) && has_run(),
            "{command}"
        );
    }
    assert_eq!(verdict(&folder, "mine"), found);
}
