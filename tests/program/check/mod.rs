//! `elenchus check`: files, verdicts, exit codes and reports.

mod dot;
mod flags;
mod foreign;
mod kafka;
mod large;
mod mapping;
mod meanings;
#[path = "../../common/registers.rs"]
mod registers;
mod saved;
mod sentences;
mod transactions;
mod unused;

use crate::common::{Store, elenchus, expect_code, json, program, refused, text};
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

const STALE: &str = r#"{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"ok","f":"write","value":1}
{"process":1,"type":"invoke","f":"write","value":2}
{"process":1,"type":"ok","f":"write","value":2}
{"process":2,"type":"invoke","f":"read","value":null}
{"process":2,"type":"ok","f":"read","value":1}
"#;

const FRESH: &str = r#"{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"ok","f":"write","value":1}
{"process":2,"type":"invoke","f":"read","value":null}
{"process":2,"type":"ok","f":"read","value":1}
"#;

impl Store {
    fn file(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let path = self.0.join(name);
        std::fs::write(&path, content).expect("our own folder");
        path.to_str().expect("text").to_owned()
    }
}

/// Runs the program with this standard input.
fn fed(arguments: &[&str], input: &[u8]) -> Output {
    let mut child = Command::new(program())
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    // A program that refuses its input early closes the pipe.
    let _ = child.stdin.take().expect("piped").write_all(input);
    child.wait_with_output().expect("it ends")
}

#[track_caller]
fn line_of(output: &Output) -> serde_json::Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("{e}: {}", text(&output.stdout)))
}

#[test]
fn the_report_of_a_trial_follows_a_changed_verdict() {
    let store = Store::new("changed-verdict");
    assert_eq!(store.run("test --sim --nemesis none --time-limit 2s --seed 1").0, Some(0));
    let trial = store.0.join("store/latest");
    let page = || std::fs::read_to_string(trial.join("report/index.html")).unwrap();
    let (code, said) = store.run("check store/latest");
    assert!(code == Some(0) && !said.contains("rebuilt") && page().contains("banner valid"), "{said}");
    std::fs::remove_file(trial.join("consensus.json")).unwrap();
    let (code, said) = store.run("check store/latest");
    assert!(code == Some(2) && said.contains("rebuilt") && page().contains("banner unknown"), "{said}");
}

#[test]
fn a_stale_read_is_invalid_and_named() {
    let store = Store::new("lie");
    let output = elenchus(&["check", &store.file("h.jsonl", STALE)]);
    expect_code(&output, 1);
    assert!(text(&output.stdout).contains("process 2"), "{}", text(&output.stdout));
}

#[test]
fn errors_in_a_history_have_a_file_a_line_and_a_column() {
    let store = Store::new("malformed");
    let ends = store.file("ends.jsonl", "{\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"value\":1}\n");
    refused(&["check", &ends], &["ends.jsonl", "line 1, column 1", "has no pending invocation"]);
    let broken = store.file("broken.jsonl", STALE.replace("\"f\":\"read\"", "\"f\":"));
    refused(&["check", &broken], &["broken.jsonl", "line 5", "expected a value"]);
    // The model knows that a cas takes two values, not the format.
    let cas = "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n\n \
               {:process 0 :type :invoke :f :cas :value 5}\n";
    let cas = store.file("cas.edn", cas);
    refused(&["check", &cas, "--model", "cas-register"], &["cas.edn", "line 4, column 2", "[from to]"]);
    refused(&["check", "no-such-file"], &["no-such-file"]);
    refused(&["check", &cas, "--model", "poem"], &["poem", "register"]);
    refused(&["check", &cas, "--format", "xml"], &["xml", "porcupine-json"]);
    refused(&["check", &cas, "--initial", "("], &["--initial"]);
    refused(&["check", "-", "-"], &["only once"]);
}

#[test]
fn other_files_are_judged_if_one_cannot_be_read() {
    let store = Store::new("many");
    let (stale, fresh) = (store.file("stale.jsonl", STALE), store.file("fresh.jsonl", FRESH));
    let broken = store.file("broken.jsonl", "{\n{}\n");
    let output = elenchus(&["check", &fresh, &broken, &stale, &fresh]);
    expect_code(&output, 1);
    let said = text(&output.stdout);
    assert_eq!(said.lines().count(), 3, "a line each: {said}");
    assert!(said.lines().nth(1).is_some_and(|line| line.contains("invalid")), "{said}");
    expect_code(&elenchus(&["check", &fresh, &broken]), 254);
    expect_code(&elenchus(&["check", &fresh, &fresh]), 0);
    let with_evidence = elenchus(&["check", &fresh, &stale, "--evidence"]);
    assert!(text(&with_evidence.stdout).lines().count() > 3, "{}", text(&with_evidence.stdout));
}

#[test]
fn formats_are_detected() {
    let store = Store::new("formats");
    let edn =
        "{:process 0, :type :invoke, :f :write, :value 1}\n{:process 0, :type :ok, :f :write, :value 1}\n";
    let log = "INFO  jepsen - 0\t:invoke\t:write\t1\nINFO  jepsen - 0\t:ok\t:write\t1\n";
    let porcupine = r#"[{"ClientId":0,"Input":{"op":"write","value":1},"Call":1,"Output":{},"Return":5}]"#;
    for (content, format) in
        [(FRESH, "jsonl"), (edn, "edn"), (log, "jepsen-log"), (porcupine, "porcupine-json")]
    {
        let file = store.file(format, content);
        let output = elenchus(&["check", &file, "--json"]);
        expect_code(&output, 0);
        let result = line_of(&output);
        assert_eq!(
            (result["format"].as_str(), result["model"].as_str()),
            (Some(format), Some("register")),
            "{result}"
        );
    }
    expect_code(&elenchus(&["check", &store.file("lines", edn), "--format", "edn-lines"]), 0);
}

#[test]
fn a_history_is_unknown_if_another_detected_model_accepts_it() {
    let store = Store::new("plain");
    let mut lines = String::new();
    for (f, asked, answered) in
        [("enqueue", "1", "1"), ("enqueue", "2", "2"), ("dequeue", "null", "2"), ("dequeue", "null", "1")]
    {
        lines += &format!("{{\"process\":0,\"type\":\"invoke\",\"f\":\"{f}\",\"value\":{asked}}}\n");
        lines += &format!("{{\"process\":0,\"type\":\"ok\",\"f\":\"{f}\",\"value\":{answered}}}\n");
    }
    let unordered = store.file("unordered.jsonl", &lines);
    let output = elenchus(&["check", &unordered]);
    expect_code(&output, 2);
    let said = text(&output.stdout);
    assert!(said.contains("invalid as a fifo-queue but valid as a bag"), "{said}");
    expect_code(&elenchus(&["check", &unordered, "--model", "fifo-queue"]), 1);
    expect_code(&elenchus(&["check", &unordered, "--model", "bag"]), 0);
    let doubled = store.file(
        "doubled.jsonl",
        lines.replace("\"ok\",\"f\":\"dequeue\",\"value\":1", "\"ok\",\"f\":\"dequeue\",\"value\":2"),
    );
    let output = elenchus(&["check", &doubled]);
    expect_code(&output, 1);
    let said = text(&output.stdout);
    assert!(said.contains("checked as a fifo-queue"), "the detected model is named: {said}");
}

#[test]
fn several_holders_may_use_a_semaphore() {
    let store = Store::new("permits");
    let op = |process: u32, f: &str| {
        ["invoke", "ok"]
            .map(|kind| {
                format!("{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":null}}\n")
            })
            .concat()
    };
    let thrice = store.file("thrice.jsonl", [op(0, "acquire"), op(1, "acquire"), op(2, "acquire")].concat());
    let output = elenchus(&["check", &thrice]);
    expect_code(&output, 2);
    let said = text(&output.stdout);
    assert!(said.contains("valid as a semaphore with enough permits"), "{said}");
    expect_code(&elenchus(&["check", &thrice, "--model", "mutex"]), 1);
    expect_code(&elenchus(&["check", &thrice, "--model", "semaphore", "--initial", "3"]), 0);
    // A release without an acquire is invalid with any number of permits.
    let early = store.file("early.jsonl", [op(0, "release"), op(1, "acquire")].concat());
    expect_code(&elenchus(&["check", &early]), 1);
}

/// The header and the events of a trial in memory.
fn recorded(workload: &[&str]) -> (String, Vec<serde_json::Value>) {
    let store = Store::new(&format!("recorded-{}", workload.concat()));
    let path = store.0.to_str().expect("text");
    let how = ["--system", "memory", "--nodes", "3", "--rate", "200", "--time-limit", "2s", "--seed", "3"];
    expect_code(&elenchus(&[&["test", "--store", path, "-w"], workload, &how[..]].concat()), 0);
    let lines = std::fs::read_to_string(store.latest().join("history.jsonl")).expect("a history");
    let (header, events) = lines.split_once('\n').expect("a header");
    (format!("{header}\n"), events.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect())
}

fn lines(events: &[serde_json::Value]) -> String {
    events.iter().map(|event| format!("{event}\n")).collect()
}

/// The completions of a function.
fn answered<'e>(
    events: &'e mut [serde_json::Value],
    f: &'e str,
) -> impl Iterator<Item = &'e mut serde_json::Value> {
    events.iter_mut().filter(move |event| event["type"] == "ok" && event["f"] == f)
}

/// Judges these events with the detected model and with the named model; the results must be equal.
fn expect_both(
    store: &Store,
    (header, events): &(String, Vec<serde_json::Value>),
    model: &str,
    code: i32,
    word: &str,
) {
    // Without the header, the model is detected from the operations.
    for header in [header, ""] {
        let file = store.file("h.jsonl", header.to_owned() + &lines(events));
        for more in [&[][..], &["--model", model]] {
            let output = elenchus(&[&["check", &file], more].concat());
            expect_code(&output, code);
            assert!(text(&output.stdout).contains(word), "{}", text(&output.stdout));
        }
        let result = line_of(&elenchus(&["check", &file, "--json"]));
        assert_eq!(result["model"], model, "{result}");
    }
}

#[test]
fn a_change_that_is_missing_in_a_recorded_watch_is_a_gap() {
    let (store, mut history) = (Store::new("watches"), recorded(&["watch"]));
    expect_both(&store, &history, "watch", 0, "watch");
    let long = answered(&mut history.1, "watch")
        .find(|watch| watch["value"]["changes"].as_array().is_some_and(|changes| changes.len() > 2));
    long.expect("a watch of several changes")["value"]["changes"].as_array_mut().expect("a list").remove(1);
    expect_both(&store, &history, "watch", 1, "gap");
}

#[test]
fn a_recorded_lock_with_two_holders_is_invalid() {
    let (store, mut history) = (Store::new("locks"), recorded(&["lock"]));
    expect_both(&store, &history, "guarded-set", 0, "mutual-exclusion");
    // Another process is granted the lock while it is held.
    let events = &mut history.1;
    let at = events.iter().position(|event| event["type"] == "ok" && event["f"] == "acquire");
    let at = at.expect("there is an acquire");
    let (asked, granted) = {
        let (mut asked, mut granted) = (events[at].clone(), events[at].clone());
        for event in [&mut asked, &mut granted] {
            event["process"] = 9999.into();
            event.as_object_mut().expect("an event").remove("index");
        }
        (asked["type"], asked["value"]) = ("invoke".into(), serde_json::Value::Null);
        granted["value"] = serde_json::Value::Null;
        (asked, granted)
    };
    events.splice(at + 1..=at, [asked, granted]);
    events.iter_mut().for_each(|event| drop(event.as_object_mut().map(|event| event.remove("index"))));
    expect_both(&store, &history, "guarded-set", 1, "9999");
}

#[test]
fn recorded_fenced_locks_are_judged_with_their_guarded_set() {
    let (store, mut history) = (Store::new("fenced"), recorded(&["lock", "--fencing"]));
    expect_both(&store, &history, "fenced-guarded-set", 0, "fencing-tokens");
    refused(
        &["check", &store.file("f.jsonl", lines(&history.1)), "--model", "guarded-set"],
        &["fenced-guarded-set"],
    );
    let lost = answered(&mut history.1, "add").next().expect("there is an add")["value"]["element"].clone();
    for read in answered(&mut history.1, "read") {
        read["value"].as_array_mut().expect("elements").retain(|element| *element != lost);
    }
    expect_both(&store, &history, "fenced-guarded-set", 1, "set-full");
}

#[test]
fn a_check_without_input_or_memory_is_refused() {
    let store = Store::new("nothing");
    let header = store.file("none.tsv", "file\tmodel\n");
    refused(&["check", "--manifest", &header], &["none.tsv", "lists no files"]);
    refused(&["check", &store.file("h.jsonl", FRESH), "--memory", "10"], &["--memory", "1MiB"]);
}

#[test]
fn a_table_of_transitions_is_a_model() {
    let store = Store::new("table");
    let row =
        |f: &str, from: &str, then: &str| format!("[[transition]]\nf = \"{f}\"\nfrom = \"{from}\"\n{then}\n");
    let rows = [
        row("press", "off", "to = \"on\""),
        row("press", "on", "to = \"off\""),
        row("look", "on", "answer = \"on\""),
        row("look", "off", "answer = \"off\""),
    ];
    let light = store.file("light.toml", format!("initial = \"off\"\n{}", rows.concat()));
    let history = |seen: &str| {
        format!(
            r#"{{"process":0,"type":"invoke","f":"press","value":null}}
{{"process":0,"type":"ok","f":"press","value":null}}
{{"process":0,"type":"invoke","f":"look","value":null}}
{{"process":0,"type":"ok","f":"look","value":"{seen}"}}
"#
        )
    };
    let (on, off) = (store.file("on.jsonl", history("on")), store.file("off.jsonl", history("off")));
    expect_code(&elenchus(&["check", &on, "--model", &light]), 0);
    expect_code(&elenchus(&["check", &off, "--model", &light]), 1);
    expect_code(&elenchus(&["check", &off, "--model", &light, "--initial", "\"on\""]), 0);
    let manifest = store.file("m.tsv", "file\tmodel\tverdict\noff.jsonl\tlight.toml\tinvalid\n");
    expect_code(&elenchus(&["check", "--manifest", &manifest]), 0);
    let broken = store.file("broken.toml", "initial = \"off\"\ntransition = 5\n");
    refused(&["check", &on, "--model", &broken], &["broken.toml", "line 2"]);
}

#[test]
fn registers_can_be_judged_by_weaker_conditions() {
    let store = Store::new("conditions");
    let stale = store.file("stale.jsonl", STALE);
    expect_code(&elenchus(&["check", &stale, "--condition", "sequential"]), 0);
    let both =
        elenchus(&["check", &stale, "--condition", "sequential", "--condition", "linearizability", "--json"]);
    expect_code(&both, 1);
    assert_eq!(line_of(&both)["verdicts"].as_array().map(Vec::len), Some(2));
    refused(&["check", &stale, "--condition", "whenever"], &["whenever", "sequential", "linearizability"]);
    refused(&["check", &stale, "--condition", "sequential", "--model", "set"], &["only to register"]);
}

#[test]
fn standard_input_and_compressed_files_are_read() {
    expect_code(&fed(&["check", "-"], STALE.as_bytes()), 1);
    expect_code(&fed(&["check", "-"], FRESH.as_bytes()), 0);
    let store = Store::new("packed");
    let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    packer.write_all(STALE.as_bytes()).expect("memory");
    let gzip = packer.finish().expect("memory");
    let raw =
        ruzstd::encoding::compress_to_vec(STALE.as_bytes(), ruzstd::encoding::CompressionLevel::Fastest);
    expect_code(&elenchus(&["check", &store.file("h.gz", &gzip)]), 1);
    expect_code(&elenchus(&["check", &store.file("h.zst", &raw)]), 1);
    expect_code(&fed(&["check", "-"], &raw), 1);
    // Two frames are one history; half of one is an error.
    let (first, second) = STALE.split_at(STALE.len() / 2);
    let frames = [first, second].map(|part| {
        ruzstd::encoding::compress_to_vec(part.as_bytes(), ruzstd::encoding::CompressionLevel::Fastest)
    });
    expect_code(&elenchus(&["check", &store.file("two.zst", frames.concat())]), 1);
    refused(&["check", &store.file("cut.zst", &raw[..raw.len() - 9])], &["cut.zst", "zstd"]);
    refused(&["check", &store.file("cut.gz", &gzip[..gzip.len() - 9])], &["cut.gz", "gzip"]);
}

#[test]
fn only_requested_keys_are_judged() {
    let store = Store::new("keys");
    let keyed = |key: &str, text: &str, offset: u32| {
        let mut lines = text.replace("\"f\"", &format!("\"key\":\"{key}\",\"f\""));
        for process in 0..3 {
            let (from, to) =
                (format!("\"process\":{process},"), format!("\"process\":{},", process + offset));
            lines = lines.replace(&from, &to);
        }
        lines
    };
    let file = store.file("k.jsonl", keyed("good", FRESH, 10) + &keyed("bad", STALE, 20));
    expect_code(&elenchus(&["check", &file]), 1);
    expect_code(&elenchus(&["check", &file, "--key", "good"]), 0);
    expect_code(&elenchus(&["check", &file, "--key", "\"bad\""]), 1);
    expect_code(&elenchus(&["check", &file, "--key", "good", "--key", "bad"]), 1);
    refused(&["check", &file, "--key", "ugly"], &["ugly", "\"good\""]);
}

#[test]
fn tuples_of_independent_keys_are_split() {
    let store = Store::new("tuples");
    // If all values belonged to one register, the read of key 2 would be a violation.
    let tuples = "{:process 0 :type :invoke :f :write :value [1 7]}\n{:process 0 :type :ok :f :write :value [1 7]}\n\
                  {:process 1 :type :invoke :f :read :value [2 nil]}\n{:process 1 :type :ok :f :read :value [2 5]}\n\
                  {:process 1 :type :invoke :f :read :value [1 nil]}\n{:process 1 :type :ok :f :read :value [1 7]}\n";
    let file = store.file("t.edn", tuples);
    let output = elenchus(&["check", &file, "--initial", "5"]);
    expect_code(&output, 0);
    assert!(text(&output.stderr).contains("--tuples no"), "{}", text(&output.stderr));
    expect_code(&elenchus(&["check", &file, "--initial", "5", "--key", "1"]), 0);
    expect_code(&elenchus(&["check", &file, "--initial", "5", "--tuples", "no"]), 1);
    expect_code(&elenchus(&["check", &file, "--initial", "4", "--tuples", "yes"]), 1);
}

#[test]
fn an_empty_history_is_unknown() {
    let store = Store::new("empty");
    expect_code(&elenchus(&["check", &store.file("e.jsonl", "")]), 2);
    let strange = "{\"process\":0,\"type\":\"invoke\",\"f\":\"dance\",\"value\":1}\n";
    let output = elenchus(&["check", &store.file("s.jsonl", strange)]);
    expect_code(&output, 2);
    assert!(text(&output.stdout).contains("dance"), "{}", text(&output.stdout));
}

#[test]
fn verdicts_are_compared_with_those_of_a_manifest() {
    let store = Store::new("manifest");
    store.file("stale.jsonl", STALE);
    store.file("fresh.jsonl", FRESH);
    let good = "file\tformat\tmodel\tinitial\tverdict\nstale.jsonl\tjsonl\tregister\tnil\tinvalid\nfresh.jsonl\t\t\t\tvalid\n";
    let good = store.file("good.tsv", good);
    let output = elenchus(&["check", "--manifest", &good]);
    expect_code(&output, 0);
    let said = text(&output.stdout);
    let last = "2 histories: 1 valid, 1 invalid; all 2 as expected";
    assert_eq!(said.lines().last(), Some(last), "{said}");
    let bad = store.file("bad.tsv", "file\tverdict\nstale.jsonl\tinvalid\nfresh.jsonl\tinvalid\n");
    let output = elenchus(&["check", "--manifest", &bad]);
    expect_code(&output, 255);
    assert!(text(&output.stdout).contains("fresh.jsonl: valid (DISAGREES: expected invalid)"));
    let silent = store.file("silent.tsv", "file\nstale.jsonl\n");
    expect_code(&elenchus(&["check", "--manifest", &silent]), 1);
    let output = elenchus(&["check", "--manifest", &good, "--json"]);
    let last = text(&output.stdout).lines().last().map(serde_json::from_str::<serde_json::Value>);
    assert_eq!(last.expect("lines").expect("JSON")["summary"]["agree"], 2);
    refused(
        &["check", "--manifest", &store.file("no.tsv", "file\tcolour\n")],
        &["no.tsv", "line 1", "colour"],
    );
}

#[test]
fn a_recorded_history_gets_a_report() {
    let store = Store::new("page");
    let (stale, folder) = (store.file("h.jsonl", STALE), store.0.join("page"));
    let into = folder.to_str().expect("text");
    let output = elenchus(&["check", &stale, "--report", into]);
    expect_code(&output, 1);
    assert!(text(&output.stdout).contains("page/report/index.html"), "{}", text(&output.stdout));
    let page = std::fs::read_to_string(folder.join("report/index.html")).expect("a page");
    assert!(page.contains("id=\"anomaly-0\"") && page.contains("has no timestamps"), "{page}");
    assert_eq!(json(&folder.join("verdicts.json"))["validity"], "invalid");
    // The same folder can be used again, but no folder with other files.
    expect_code(&elenchus(&["check", &stale, "--report", into]), 1);
    let own = store.0.join("own");
    std::fs::create_dir(&own).expect("our own folder");
    std::fs::write(own.join("history.jsonl"), FRESH).expect("our own folder");
    let output = elenchus(&["check", &stale, "--report", own.to_str().expect("text")]);
    assert!(text(&output.stderr).contains("choose an empty or new directory"), "{}", text(&output.stderr));
    assert_eq!(std::fs::read_to_string(own.join("history.jsonl")).expect("it is there"), FRESH);
    // The folder of a report can be checked.
    expect_code(&elenchus(&["check", into]), 1);
    let foreign = store.0.join("foreign");
    std::fs::create_dir(&foreign).expect("our own folder");
    std::fs::write(foreign.join("verdicts.json"), "precious").expect("our own folder");
    let output = elenchus(&["check", &stale, "--report", foreign.to_str().expect("text")]);
    assert!(text(&output.stderr).contains("choose an empty or new directory"), "{}", text(&output.stderr));
    assert_eq!(std::fs::read_to_string(foreign.join("verdicts.json")).expect("it is there"), "precious");
    let many = store.0.join("pages");
    expect_code(&elenchus(&["check", &stale, &stale, "--report", many.to_str().expect("text")]), 1);
    assert!(many.join("001-h/report/index.html").is_file() && many.join("002-h/report/index.html").is_file());
}

#[test]
fn likely_mistakes_of_a_client_cause_warnings() {
    let store = Store::new("lint");
    let aborted = r#"{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"fail","f":"write","value":1,"error":"timeout"}
{"process":2,"type":"invoke","f":"read","value":null}
{"process":2,"type":"ok","f":"read","value":1}
"#;
    let output = elenchus(&["check", &store.file("h.jsonl", aborted), "--json"]);
    expect_code(&output, 1);
    let result = line_of(&output);
    assert_eq!(result["lints"][0]["mistake"], "doubt-as-fail");
    let output = elenchus(&["check", &store.file("h.jsonl", aborted)]);
    assert!(text(&output.stderr).contains("warning: event 1"), "{}", text(&output.stderr));
    assert_eq!(
        text(&output.stdout).matches("the client may be at fault").count(),
        1,
        "{}",
        text(&output.stdout)
    );
}

#[test]
fn standard_input_can_be_one_of_several_inputs() {
    let store = Store::new("between");
    let (fresh, stale) = (store.file("fresh.jsonl", FRESH), store.file("stale.jsonl", STALE));
    let output = fed(&["check", &fresh, "-", &stale], FRESH.as_bytes());
    expect_code(&output, 1);
    assert_eq!(text(&output.stdout).lines().filter(|line| line.contains(": valid")).count(), 2);
}

#[test]
fn the_models_of_the_watchdog_tests_are_not_in_the_program() {
    refused(&["check", "-", "--model", "adversary-aborts"], &["unknown model `adversary-aborts`"]);
}

#[test]
fn reports_of_histories_without_times_show_only_their_order() {
    let store = Store::new("order");
    let lines: String = [("write", 1, 1), ("write", 2, 2), ("read", 0, 1)]
        .iter()
        .flat_map(|(f, asked, answered)| {
            let asked = if *asked == 0 { "nil".to_owned() } else { asked.to_string() };
            [("invoke", asked), ("ok", answered.to_string())]
                .map(|(kind, value)| format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n"))
        })
        .collect();
    let porcupine = r#"[{"ClientId":0,"Input":{"op":"write","value":1},"Call":1,"Output":{},"Return":2},
        {"ClientId":0,"Input":{"op":"write","value":2},"Call":3,"Output":{},"Return":4},
        {"ClientId":0,"Input":{"op":"read"},"Call":5,"Output":{"value":1},"Return":6}]"#;
    for (name, content) in [("h.edn", lines.as_str()), ("h.jsonl", STALE), ("h.json", porcupine)] {
        let folder = store.0.join(format!("{name}-page"));
        let file = store.file(name, content);
        let output = elenchus(&["check", &file, "--report", folder.to_str().expect("text")]);
        expect_code(&output, 1);
        let said = text(&output.stdout);
        assert!(said.contains("read `1`, after `write 2` by process"), "{said}");
        let page = std::fs::read_to_string(folder.join("report/index.html")).expect("a page");
        let card = page.split("id=\"anomaly-0\"").nth(1).and_then(|rest| rest.split("</article>").next());
        let card = card.expect("an anomaly");
        assert!(card.contains("event 0") && !card.contains("0.000") && !card.contains(" ns"), "{card}");
    }
}

/// The manifest of recorded histories from other projects with known verdicts. They are not part of this repository.
fn recorded_histories(manifest: &str) -> Option<PathBuf> {
    Some(crate::common::needs::recorded_histories()?.join(manifest))
}

#[test]
fn recorded_transactions_have_their_known_anomalies() {
    let Some(manifest) = recorded_histories("transactions/manifest.tsv") else { return };
    let output = elenchus(&["check", "--manifest", manifest.to_str().expect("text")]);
    expect_code(&output, 0);
    assert!(text(&output.stdout).contains("all 12 as expected"), "{}", text(&output.stdout));
}

#[test]
fn reads_of_empty_lists_are_not_taken_for_registers() {
    let store = crate::common::Store::new("empty-lists");
    let history = "{:type :invoke :f :txn :process 0 :value [[:r 1 nil]]}\n{:type :ok :f :txn :process 0 :value [[:r 1 []]]}\n";
    std::fs::write(store.0.join("h.edn"), history).unwrap();
    let (code, said) = store.run("check h.edn --consistency read-committed");
    assert!(code == Some(0) && said.contains("list-append"), "{said}");
}

#[test]
fn recorded_histories_get_their_known_verdicts() {
    let Some(manifest) = recorded_histories("manifest.tsv") else { return };
    let output = elenchus(&["check", "--manifest", manifest.to_str().expect("text"), "--json"]);
    expect_code(&output, 2);
    let said = text(&output.stdout);
    let last: serde_json::Value = serde_json::from_str(said.lines().last().expect("lines")).expect("JSON");
    let summary = &last["summary"];
    // Knossos accepts two histories in which no operation succeeded.
    assert_eq!(said.matches("no operation succeeded").count(), 2);
    assert_eq!((&summary["disagree"], &summary["unknown"]), (&0.into(), &2.into()), "{summary}");
    assert_eq!(
        summary["agree"].as_u64().map(|agreeing| agreeing + 2),
        summary["files"].as_u64(),
        "{summary}"
    );
    assert!(summary["files"].as_u64().is_some_and(|files| files > 100), "{summary}");
}
