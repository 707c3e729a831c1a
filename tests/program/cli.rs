//! Commands that need no cluster.

use crate::common::verdicts::Verdicts;
use crate::common::{Store, elenchus, events, expect_code, is_here, json, program, refused, skip, text};
use serde_json::Value;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

#[test]
fn a_trial_in_memory_is_valid_and_can_be_judged_again() {
    let store = Store::new("memory");
    let path = store.0.to_str().expect("text");
    let output =
        elenchus(&["test", "--system", "memory", "--time-limit", "2s", "--rate", "2000", "--store", path]);
    expect_code(&output, 0);
    let folder = store.latest();
    for file in ["plan.json", "trial.json", "history.jsonl", "verdicts.json", "report/index.html"] {
        assert!(folder.join(file).is_file(), "{file} is missing");
    }
    let ok = events(&folder).iter().filter(|event| event["type"] == "ok").count();
    assert!(ok > 500, "{ok} operations");
    let before = json(&folder.join("verdicts.json"));
    std::fs::remove_file(folder.join("verdicts.json")).expect("it was there");
    expect_code(&elenchus(&["check", folder.to_str().expect("text")]), 0);
    assert_eq!(before["validity"], json(&folder.join("verdicts.json"))["validity"]);
    expect_code(&elenchus(&["report", folder.to_str().expect("text")]), 0);
}

#[test]
fn results_can_be_written_as_junit_xml() {
    let store = Store::new("junit");
    let (path, file) = (store.0.to_str().expect("text"), store.0.join("junit.xml"));
    let limits = ["--system", "memory", "--time-limit", "1s", "--test-count", "2"];
    let output = elenchus(
        &[&["test", "--store", path, "--junit", file.to_str().expect("text")], &limits[..]].concat(),
    );
    expect_code(&output, 0);
    let xml = std::fs::read_to_string(&file).expect("it was written");
    assert!(xml.contains("tests=\"2\" failures=\"0\" errors=\"0\""), "{xml}");
}

#[test]
fn every_workload_is_valid_in_memory() {
    let workloads: [&[&str]; 12] = [
        &["register"],
        &["register", "--consistency", "sequential"],
        &["set"],
        &["bank"],
        &["append"],
        &["wr"],
        &["wr", "--blind-writes", "--consistency", "snapshot-isolation"],
        &["long-fork"],
        &["write-skew"],
        &["counter"],
        &["lock"],
        &["lock", "--fencing"],
    ];
    for workload in workloads {
        let store = Store::new(&workload.concat());
        let path = store.0.to_str().expect("text");
        let limits = ["--time-limit", "500ms", "--rate", "400", "--store", path, "-w"];
        let output = elenchus(&[&["test", "--system", "memory"], &limits[..], workload].concat());
        expect_code(&output, 0);
    }
}

#[test]
fn a_store_in_memory_shows_the_anomalies_of_its_isolation() {
    let judged = |workload: &str, given: &str, level: &str| {
        let store = Store::new(&format!("{workload}-{given}"));
        let path = store.0.to_str().expect("text");
        let limits = ["--time-limit", "1s", "--rate", "1000", "--seed", "3", "--store", path];
        let isolation = ["--transaction-isolation", given, "--consistency", level];
        elenchus(
            &[&["test", "--json", "--system", "memory", "-w", workload], &limits[..], &isolation].concat(),
        )
    };
    for workload in ["append", "wr", "write-skew"] {
        expect_code(&judged(workload, "snapshot-isolation", "snapshot-isolation"), 0);
        let output = judged(workload, "snapshot-isolation", "serializable");
        expect_code(&output, 1);
        let verdicts = Verdicts::printed(&output.stdout);
        let is_write_skew =
            |verdict: &Value| verdict["class"].as_str().is_some_and(|it| it.starts_with("G2"));
        assert!(verdicts.all().iter().any(is_write_skew), "{}", verdicts.0);
    }
    expect_code(&judged("append", "read-committed", "read-committed"), 0);
    expect_code(&judged("append", "read-committed", "snapshot-isolation"), 1);
    let everywhere = ["test", "-w", "append", "--transaction-isolation", "read-committed"];
    refused(&everywhere, &["transaction-isolation", "--system memory"]);
    refused(&["test", "-w", "lock", "--key-count", "3"], &["key-count"]);
}

#[test]
fn a_level_of_traces_is_refused_where_it_has_no_effect() {
    refused(&["plan", "--sim", "--trace", "roles"], &["--trace", "always write a full trace"]);
    refused(&["plan", "--system", "memory", "--trace", "roles"], &["--trace", "bundled cluster"]);
}

#[test]
fn every_trial_has_a_new_prefix_for_its_keys() {
    let store = Store::new("prefix");
    let path = store.0.to_str().expect("text");
    let arguments = ["test", "--system", "memory", "--seed", "5", "--time-limit", "1s", "--store", path];
    let prefix = || {
        expect_code(&elenchus(&arguments), 0);
        let folder = store.latest();
        let log = std::fs::read_to_string(folder.join("history.jsonl")).expect("a history");
        let header: serde_json::Value =
            serde_json::from_str(log.lines().next().expect("a header")).expect("JSON");
        let prefix = json(&folder.join("trial.json"))["prefix"].clone();
        assert_eq!(header["prefix"], prefix);
        prefix
    };
    let first = prefix();
    assert!(first.as_str().is_some_and(|prefix| prefix.len() >= 8), "{first}");
    assert_ne!(first, prefix());
}

#[test]
fn trials_with_small_values_are_valid() {
    let store = Store::new("small");
    let path = store.0.to_str().expect("text");
    let arguments = [
        "test",
        "--system",
        "memory",
        "--values",
        "small",
        "--time-limit",
        "500ms",
        "--rate",
        "2000",
        "--store",
        path,
    ];
    expect_code(&elenchus(&arguments), 0);
}

#[test]
fn wrong_arguments_are_refused_before_anything_starts() {
    let store = Store::new("mistakes");
    let path = store.0.to_str().expect("text");
    refused(&["test", "--workload", "poetry", "--store", path], &["workload", "poetry", "register"]);
    refused(&["test", "--nemesis", "earthquake", "--store", path], &["earthquake", "partition"]);
    refused(&["test", "--system", "memory", "--nemesis", "kill", "--store", path], &["memory", "kill"]);
    refused(&["test", "--time-limit", "soon", "--store", path], &["soon", "20s"]);
    refused(&["test", "--bug", "no-such-bug", "--store", path], &["no-such-bug"]);
    refused(&["test", "--nodes", "0", "--store", path], &["at least one node"]);
    refused(&["test", "-w", "bank", "--values", "small", "--store", path], &["values", "bank"]);
    refused(&["test", "-w", "lock", "--store", path], &["workload", "bundled", "lock"]);
    refused(&["test", "-w", "set", "--fencing", "--store", path], &["fencing", "set"]);
    refused(&["test", "--consistency", "whenever", "--store", path], &["whenever", "monotonic-reads"]);
    refused(&["test", "--time-limit", "0s", "--store", path], &["time-limit"]);
    refused(&["test", "--system", "memory", "--store", "/proc/nowhere"], &["/proc/nowhere", "--store"]);
    refused(&["tset"], &["tset", "test"]);
    assert_eq!(std::fs::read_dir(&store.0).expect("the store").count(), 0, "something was started");
}

#[test]
fn errors_in_a_campaign_have_a_file_a_line_and_a_key() {
    let store = Store::new("campaign");
    let file = store.0.join("c.toml");
    let path = file.to_str().expect("text");
    let with = |text: &str| std::fs::write(&file, text).expect("our own folder");
    with("workload = \"register\"\nnode = 5\n");
    refused(&["plan", path], &["c.toml", "line 2", "node"]);
    with("\n\ntime-limit = \"twenty\"\n");
    refused(&["plan", path], &["c.toml", "line 3", "time-limit", "twenty"]);
    with("nemesis = [\"kill\"]\nsystem = \"memory\"\n");
    refused(&["plan", path], &["c.toml", "line 1", "nemesis", "kill"]);
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = taken.local_addr().expect("bound").port();
    with(&format!("nodes = 1\nport-base = {port}\n"));
    refused(&["plan", path], &["c.toml", "line 2", "port-base", &port.to_string()]);
    refused(&["plan", "no-such-file.toml"], &["no-such-file.toml"]);
}

#[test]
fn the_same_seed_gives_the_same_plan() {
    let first = elenchus(&["plan", "--seed", "5", "--test-count", "2"]);
    expect_code(&first, 0);
    assert_eq!(first.stdout, elenchus(&["plan", "--seed", "5", "--test-count", "2"]).stdout);
    let plan: serde_json::Value = serde_json::from_slice(&first.stdout).expect("JSON");
    assert_eq!(plan["trials"][0]["seed"], 5);
    assert_eq!(plan["trials"].as_array().map(Vec::len), Some(2));
    assert_eq!(plan["trials"][0]["nodes"].as_array().map(Vec::len), Some(5));
}

#[test]
fn a_trial_with_fewer_clients_than_nodes_is_valid() {
    let store = Store::new("few");
    let path = store.0.to_str().expect("text");
    let arguments =
        ["test", "--system", "memory", "--concurrency", "2", "--time-limit", "1s", "--store", path];
    expect_code(&elenchus(&arguments), 0);
}

#[test]
fn a_closed_pipe_and_a_full_disk_do_not_change_the_exit_code() {
    let Ok(full) = std::fs::OpenOptions::new().write(true).open("/dev/full") else {
        return skip("dev-full", "this machine has no /dev/full");
    };
    let full_output = std::process::Command::new(crate::common::program()).arg("list").stdout(full).output();
    let full_output = full_output.expect("the program starts");
    expect_code(&full_output, 0);
    assert!(text(&full_output.stderr).contains("standard output"), "{}", text(&full_output.stderr));
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let gone = std::process::Command::new(crate::common::program())
        .args(["completions", "bash"])
        .stdout(writer)
        .output();
    let gone = gone.expect("the program starts");
    expect_code(&gone, 0);
    assert!(gone.stderr.is_empty(), "{}", text(&gone.stderr));
}

/// Starts a trial in memory, and returns once it has a history.
fn under_way(store: &Store, time_limit: &str, errors: Stdio) -> Child {
    let path = store.0.to_str().expect("text");
    let arguments = ["test", "--system", "memory", "--time-limit", time_limit, "--store", path];
    let mut command = Command::new(crate::common::program());
    let child = command.args(arguments).stdout(Stdio::null()).stderr(errors).spawn().expect("it starts");
    let begun = Instant::now();
    while !store.current().is_some_and(|folder| folder.join("history.jsonl").exists()) {
        assert!(begun.elapsed() < Duration::from_secs(60), "no history after a minute");
        std::thread::sleep(Duration::from_millis(20));
    }
    child
}

#[test]
fn a_trial_continues_without_standard_error_and_terminal() {
    let store = Store::new("hangup");
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let mut child = under_way(&store, "2s", writer.into());
    crate::common::live::signal(child.id(), nix::sys::signal::Signal::SIGHUP);
    assert_eq!(child.wait().expect("it ends").code(), Some(0));
    assert_eq!(crate::common::json(&store.latest().join("trial.json"))["end"], "completed");
}

#[test]
fn a_trial_whose_folder_is_removed_ends_with_an_error() {
    let store = Store::new("removed");
    let child = under_way(&store, "60s", Stdio::piped());
    #[expect(clippy::disallowed_methods, reason = "a directory of this test")]
    std::fs::remove_dir_all(store.0.join("register")).expect("our own folder");
    let begun = Instant::now();
    let output = child.wait_with_output().expect("it ends");
    expect_code(&output, 255);
    assert!(begun.elapsed() < Duration::from_secs(30), "it went on for {:?}", begun.elapsed());
    assert!(
        text(&output.stderr).contains("was removed while the trial was running"),
        "{}",
        text(&output.stderr)
    );
}

#[test]
fn lists_and_shell_completions_are_printed() {
    let list = elenchus(&["list"]);
    expect_code(&list, 0);
    let said = text(&list.stdout);
    for word in ["register", "bank", "partition", "stale-read", "bundled", "cas-register"] {
        assert!(said.contains(word), "{word}");
    }
    expect_code(&elenchus(&["list", "--json"]), 0);
    for shell in ["bash", "zsh", "fish"] {
        expect_code(&elenchus(&["completions", shell]), 0);
    }
}

#[test]
fn list_takes_a_topic_or_a_name() {
    let list = |word: &str| text(&elenchus(&["list", word]).stdout);
    assert!(list("models").contains("cas-register") && !list("models").contains("stale-read"));
    assert!(list("conditions").contains("snapshot-isolation") && list("bug") == list("bugs"));
    assert!(list("stale-read").contains("Ongaro 2014") && !list("stale-read").contains("follower-read"));
    assert!(list("bank").contains("workloads\n") && list("bank").contains("models\n"));
    let json: serde_json::Value =
        serde_json::from_slice(&elenchus(&["list", "faults", "--json"]).stdout).unwrap();
    assert_eq!(json.as_object().unwrap().keys().collect::<Vec<_>>(), ["faults"]);
    refused(&["list", "modles"], &["modles", "models"]);
}

#[test]
fn list_shows_one_screen_on_a_terminal() {
    if is_here("script") {
        let mut script = Command::new("script");
        script
            .args(["-qec", "stty cols 80 rows 24; \"$PROGRAM\" list", "/dev/null"])
            .env("PROGRAM", program());
        let said = text(&script.stdin(Stdio::null()).output().expect("it starts").stdout);
        assert!(said.lines().count() < 24 && said.contains("etcd") && said.contains("list TOPIC"), "{said}");
    }
}

#[test]
fn the_version_names_the_commit() {
    let version = concat!("elenchus ", env!("CARGO_PKG_VERSION"));
    assert_eq!(text(&elenchus(&["-V"]).stdout).trim(), version);
    let source = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    if source.join(".git").exists() && is_here("git") {
        let said = text(&elenchus(&["--version"]).stdout);
        let commit = said.trim().strip_prefix(version).expect("the version").trim_matches([' ', '(', ')']);
        // It may no longer be HEAD when the test runs.
        let kind = Command::new("git").args(["cat-file", "-t", commit]).current_dir(source).output();
        assert_eq!(text(&kind.expect("git starts").stdout), "commit\n", "{said}");
    }
}

#[test]
fn init_writes_examples_and_pages_and_replaces_no_file() {
    let store = Store::new("init-examples");
    let expect = |words: &str, code: i32, part: &str| {
        let (exit, said) = store.run(words);
        assert!(exit == Some(code) && said.contains(part), "{words}: {said}");
    };
    // It uses a file of another example.
    expect("init examples/bash-client/campaign.toml", 0, "wrote");
    expect("plan examples/bash-client/campaign.toml", 0, "");
    assert!(!store.0.join("examples/image").exists());
    expect("init examples", 0, "wrote");
    expect("init examples/image", 0, "up to date");
    expect("init examples/rust-system", 254, "clone");
    expect("init examples/../examples", 254, "has no");
    expect("init docs/guides/ci.md -o manual", 0, "wrote manual/docs/guides/ci.md");
    let page = store.0.join("manual/docs/guides/ci.md");
    std::fs::write(&page, "mine").unwrap();
    expect("init docs -o manual", 254, "was not changed");
    assert!(
        std::fs::read_to_string(page).unwrap() == "mine" && !store.0.join("manual/docs/reference").exists()
    );
    expect("list kafka", 0, "get aborted messages (expected: invalid)");
    expect("man manual", 254, "cannot create");
    expect("man pages", 0, "");
    assert!(std::fs::read_to_string(store.0.join("pages/elenchus-test.1")).unwrap().contains("nemesis"));
    let overview = std::fs::read_to_string(store.0.join("pages/elenchus.1")).unwrap();
    assert!(overview.contains(".PP\nExit codes") && !overview.contains("EXTRA"), "{overview}");
    expect("init exec -o new/directory/c.toml", 0, "wrote new/directory/c.toml");
}

#[test]
fn init_writes_a_valid_campaign_and_replaces_no_file() {
    let store = Store::new("init");
    for name in ["bundled", "etcd", "exec"] {
        let file = store.0.join(format!("{name}.toml"));
        let path = file.to_str().expect("text");
        expect_code(&elenchus(&["init", name, "--output", path]), 0);
        expect_code(&elenchus(&["plan", path]), 0);
        std::fs::write(&file, "mine").expect("our own folder");
        refused(&["init", name, "--output", path], &[path, "was not changed"]);
        assert_eq!(std::fs::read_to_string(&file).expect("it is there"), "mine");
    }
    refused(&["init", "abacus"], &["abacus", "etcd"]);
}

#[test]
fn doctor_reports_missing_requirements_with_a_remedy() {
    let store = Store::new("doctor");
    let short = text(&elenchus(&["doctor"]).stdout);
    assert!(short.lines().count() <= 4 && short.ends_with("everything it needs.\n"), "{short}");
    let well = elenchus(&["doctor", "--verbose"]);
    expect_code(&well, 0);
    let said = text(&well.stdout);
    for word in ["namespaces", "ptrace", "FUSE", "fault kill", "the campaign"] {
        assert!(said.contains(word), "{word}: {said}");
    }
    let file = store.0.join("c.toml");
    let path = file.to_str().expect("text");
    let client = "client = { kind = \"exec\", command = [\"sh\"] }";
    let cluster = format!(
        "nodes = 1\n[cluster]\ncommand = [\"elenchus-no-such-program\"]\nenv = {{ X = {{ env = \"ELENCHUS_NO_SUCH\" }} }}\n{client}\n"
    );
    std::fs::write(&file, cluster).expect("our own folder");
    let said = text(&elenchus(&["doctor", path]).stdout);
    assert!(said.starts_with("missing: program elenchus-no-such-program\n"), "{said}");
    let ill = elenchus(&["doctor", path, "--json"]);
    expect_code(&ill, 1);
    let findings: serde_json::Value = serde_json::from_slice(&ill.stdout).expect("JSON");
    assert_eq!(findings["ok"], false);
    let missing = |what: &str| {
        let all = findings["findings"].as_array().expect("a list");
        let found = all.iter().find(|finding| finding["what"] == what).unwrap_or_else(|| panic!("{what}"));
        assert!(found["ok"] == false && found["needed"] == true, "{found}");
        assert!(found["why"] != "" && found["lost"] != "" && found["remedy"] != "", "{found}");
    };
    ["program elenchus-no-such-program", "variable ELENCHUS_NO_SUCH", "the campaign"]
        .iter()
        .for_each(|what| missing(what));
    std::fs::write(&file, "nodes = 0\n").expect("our own folder");
    refused(&["doctor", path], &["c.toml", "line 1"]);
}

#[test]
fn the_table_of_faults_is_printed() {
    let page = elenchus(&["list", "--faults", "--markdown"]);
    expect_code(&page, 0);
    assert!(text(&page.stdout).contains("| `kill` | yes |"), "{}", text(&page.stdout));
    assert!(text(&elenchus(&["list", "--faults"]).stdout).contains("SSH hosts"));
    refused(&["list", "--markdown"], &["--faults"]);
}

/// A trace line of a node that becomes leader.
fn leads(nid: u64, term: u64) -> String {
    format!(r#"{{"name":"BecomeLeader","nid":"{nid}","state":{{"term":{term}}},"role":"StateLeader"}}"#)
}

#[test]
fn consensus_traces_of_several_nodes_are_judged_together() {
    let store = Store::new("trace");
    let folder = store.0.join("trace");
    std::fs::create_dir(&folder).expect("our own folder");
    let write = |name: &str, lines: &[String]| {
        let path = folder.join(name);
        std::fs::write(&path, lines.join("\n")).expect("our own folder");
        path.to_str().expect("text").to_owned()
    };
    let one = write("n1.jsonl", &[leads(1, 1), leads(1, 3), "{\"name\":\"Comm".to_owned()]);
    let two = write("n2.jsonl", &[format!(r#"{{"tag":"trace","event":{}}}"#, leads(2, 2))]);
    refused(&["check-trace", &one, &two, &one], &["given twice"]);
    let both = elenchus(&["check-trace", &one, &two]);
    expect_code(&both, 0);
    assert!(text(&both.stdout).contains("3 terms with a leader,"), "{}", text(&both.stdout));
    assert!(text(&both.stdout).contains("cut off by a crash: 1"), "{}", text(&both.stdout));
    let third = write("n3.jsonl", &[String::new(), leads(3, 3)]);
    // The folder of a trial, or a folder with traces, can replace the list of files.
    for paths in [vec![&*one, &two, &third], vec![folder.to_str().unwrap()], vec![store.0.to_str().unwrap()]]
    {
        let output = elenchus(&[&["check-trace", "--json"], &paths[..]].concat());
        expect_code(&output, 1);
        let result: serde_json::Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
        let violation = &result["violations"][0];
        assert_eq!((&violation["class"], &violation["term"]), (&"two-leaders".into(), &3.into()));
        let second = serde_json::json!({ "node": "3", "file": "n3.jsonl", "line": 2 });
        assert_eq!(violation["events"][1], second);
    }
    // Lines of a trace may stand among those of a log, with a prefix of the logger.
    let ordinary = r#"{"level":"info","msg":"done","state":"up"}"#;
    let logged = format!("INFO starting {{}}\n2026-01-02 DEBUG {}\n{ordinary}", leads(3, 3));
    let output = elenchus(&["check-trace", &one, &write("server.log", &[logged])]);
    assert!(text(&output.stdout).contains("(line 2 of server.log)"), "{}", text(&output.stdout));
    let said = elenchus(&["check-trace", &one, &third]);
    assert!(text(&said.stdout).contains("INVALID: node 1 leads term 3 (line 2 of n1.jsonl)"));
    // A trace without a leader is `unknown`; a file that is no trace is refused with file and line.
    let quiet = leads(1, 1).replace("BecomeLeader", "Ready").replace("StateLeader", "StateFollower");
    expect_code(&elenchus(&["check-trace", &write("quiet", &[quiet])]), 2);
    let wrong = write("wrong", &[leads(1, 1), leads(1, 1).replace("\"term\":1", "\"term\":\"1\"")]);
    refused(&["check-trace", &wrong], &["wrong: line 2, column ", "expected u64"]);
    refused(&["check-trace", &write("words", &["hello".to_owned()])], &["words: line 1"]);
    refused(&["check-trace", folder.join("gone").to_str().unwrap()], &["cannot read", "gone"]);
    std::fs::create_dir(folder.join("empty")).expect("our own folder");
    refused(&["check-trace", folder.join("empty").to_str().unwrap()], &["has no trace"]);
    refused(&["test", "--system", "memory", "--trace", "all"], &["trace: only the nodes of the bundled"]);
}

#[test]
fn a_flag_that_another_one_would_replace_is_refused() {
    for flags in [["--workload=set", "--workloads=counter"], ["--nemesis=kill", "--nemeses=pause"]] {
        crate::common::refused(&[&["campaign", "--sim"], &flags[..]].concat(), &["replaces it"]);
    }
    crate::common::refused(&["replay", "--test-count=2"], &["runs one trial"]);
}
