//! Every option is used, refused, or causes a warning.

use super::meanings::completed;
use crate::common::{Store, elenchus, expect_code, text};

/// Checks a path with these flags, separated by `;`, and expects an exit code and words in the output.
#[track_caller]
fn expect(path: &str, flags: &str, code: i32, words: &[&str]) -> String {
    let flags: Vec<&str> = flags.split(';').filter(|flag| !flag.is_empty()).collect();
    let output = elenchus(&[&["check", path], &flags[..]].concat());
    let said = text(&output.stdout) + &text(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{flags:?}: {said}");
    for word in words {
        assert!(said.contains(word), "{flags:?}: `{word}` is missing in: {said}");
    }
    said
}

/// A file of operations that process 0 completed: function, argument and result.
fn file(store: &Store, name: &str, operations: &[(&str, &str, &str)]) -> String {
    let operations: Vec<_> = operations.iter().map(|(f, asked, said)| (0, *f, *asked, *said)).collect();
    store.file(name, completed(&operations))
}

const TRANSFER: (&str, &str, &str) = ("transfer", "{:from 4 :to 5 :amount 30}", "nil");

#[test]
fn every_model_uses_refuses_or_warns_of_every_flag() {
    let store = Store::new("flag-table");
    let register = [("write", "1", "1"), ("read", "nil", "1")];
    let queue = [("enqueue", "1", "1"), ("dequeue", "nil", "1")];
    let set = [("add", "1", "1"), ("read", "nil", "[1]")];
    let heap = [("insert", "1", "1"), ("poll", "nil", "1")];
    let lock = [("acquire", "nil", "1"), ("release", "nil", "nil")];
    let read = ("txn", "[[:r 1 nil] [:r 2 nil] [:r 3 nil]]", "[[:r 1 7] [:r 2 nil] [:r 3 nil]]");
    let steps = [("txn", "[[:w 1 7]]", "[[:w 1 7]]"), read, read];
    let lists = [("txn", "[[:append 1 7]]", "[[:append 1 7]]"), ("txn", "[[:r 1 nil]]", "[[:r 1 [7]]]")];
    let balances = ("read", "nil", "{4 0 5 30}");
    // Used, used so that the history is Invalid, Warned of, or Refused.
    let flags = [
        "--failed-cas;refused",
        "--nil-reads;nothing",
        "--negative-balances",
        "--consistency;sequential",
        "--consistency;serializable",
        "--initial;:strange",
        "--key;9",
    ];
    let table: [(&str, &[_], &str); 25] = [
        ("register", &register, "UURURUR"),
        ("cas-register", &register, "UURURUR"),
        ("kv", &[("put", "1", "1"), ("get", "nil", "1")], "UURRRUR"),
        ("multi-register", &steps, "WURRRUR"),
        ("rw-register", &steps, "WRRRUIR"),
        ("list-append", &lists, "WRRRURR"),
        ("long-fork", &steps, "WRRRRRR"),
        ("bank", &[TRANSFER, balances, balances], "WWURRRR"),
        ("set", &set, "WURRRRR"),
        ("grow-only-set", &set, "WURRRRR"),
        ("element-set", &[("add", "1", "true"), ("contains", "1", "true")], "WWRRRRR"),
        ("append-log", &[("append", "1", "1"), ("read", "nil", "[1]")], "WURRRRR"),
        ("counter", &[("add", "1", "1"), ("read", "nil", "1")], "WURRRRR"),
        ("fifo-queue", &queue, "WWRRRRR"),
        ("bag", &queue, "WWRRRRR"),
        ("total-queue", &[queue[0], ("drain", "nil", "[1]")], "WWRRRRR"),
        ("stack", &[("push", "1", "1"), ("pop", "nil", "1")], "WWRRRRR"),
        ("priority-queue", &heap, "WWRRRRR"),
        ("min-priority-queue", &heap, "WWRRRRR"),
        ("mutex", &lock, "WWRRRRR"),
        ("owned-mutex", &lock, "WWRRRIR"),
        (
            "guarded-set",
            &[
                lock[0],
                set[0],
                lock[1],
                ("acquire", "nil", "2"),
                ("add", "2", "2"),
                lock[1],
                ("read", "nil", "[1 2]"),
            ],
            "WWRRRRR",
        ),
        ("reentrant-mutex", &lock, "WWRRRRR"),
        ("fenced-mutex", &lock, "WWRRRRR"),
        ("reentrant-fenced-mutex", &lock, "WWRRRRR"),
    ];
    for (model, operations, row) in table {
        let path = file(&store, "h.edn", operations);
        for (flag, cell) in flags.iter().zip(row.chars()) {
            let (name, flags) = (flag.split(';').next().expect("a name"), format!("--model;{model};{flag}"));
            match cell {
                'U' => assert!(!expect(&path, &flags, 0, &[]).contains("no effect"), "{flags}"),
                'W' => drop(expect(&path, &flags, 0, &[&format!("warning: {name} has no effect")])),
                'I' => drop(expect(&path, &flags, 1, &[])),
                _ => drop(expect(&path, &flags, 254, &[name])),
            }
        }
    }
}

#[test]
fn a_flag_that_would_change_the_verdict_is_refused() {
    let store = Store::new("flag-refusals");
    let empty = file(&store, "q.edn", &[("enqueue", "8", "8"), ("dequeue", "nil", "nil")]);
    expect(&empty, "--nil-reads;nothing", 254, &["--nil-reads nothing", "fifo-queue"]);
    expect(&empty, "--nil-reads;saw", 1, &["--nil-reads has no effect"]);
    expect(&empty, "--tuples;yes", 1, &["--tuples yes has no effect"]);
    let late_key = file(&store, "t.edn", &[("write", "[3 8]", "[3 8]"), ("read", "nil", "[3 8]")]);
    expect(&late_key, "--tuples;yes", 254, &["event 2 must be invoked with [key value]"]);
    let table = store.file("m.toml", "initial = \"a\"\n[[transition]]\nfrom = \"a\"\nf = \"cas\"\n");
    let failed =
        store.file("c.edn", "{:process 0 :type :invoke :f :cas}\n{:process 0 :type :fail :f :cas}\n");
    expect(&failed, &format!("--model;{table};--failed-cas;refused"), 254, &["--failed-cas"]);
}

#[test]
fn an_initial_map_gives_each_key_its_value() {
    let store = Store::new("initial-map");
    let reads =
        [("read", "[:a nil]", "[:a 10]"), ("read", "[:b nil]", "[:b 20]"), ("read", "[:c nil]", "[:c nil]")];
    let keyed = file(&store, "r.edn", &reads);
    expect(&keyed, "--initial;{:a 10 :b 20};--nil-reads;saw", 0, &[]);
    expect(&keyed, "--initial;{\"a\" 10 \"b\" 20 :d 1}", 0, &["the history has no key :d"]);
    expect(&keyed, "--initial;{:a \"10\" :b 20}", 1, &["--initial has \"10\", but the history has 10"]);
    expect(&keyed, "--initial;{:a 20 :b 20}", 1, &["read `10` from key :a"]);
    expect(&keyed, "--initial;{:a 10};--key;c;--nil-reads;saw", 0, &[]);
    expect(&keyed, "--initial;{:a 10 :a 20}", 254, &["two initial values"]);
    expect(&keyed, "--initial;{:a 10 :b 20};--condition;regular", 254, &["one initial value for all keys"]);
    let documents = file(&store, "d.edn", &[("read", "[:a nil]", "[:a {:a 1}]")]);
    expect(&documents, "--model;register;--initial;{:a 1}", 0, &["treated as a single value"]);
    expect(&documents, "--model;register;--initial;{:a {:a 1}}", 0, &[]);
    for (after, code) in [("[1 nil]", 0), ("[1 \"x\"]", 1)] {
        let operations =
            [("get", "[1 nil]", "[1 \"x\"]"), ("delete", "[1 nil]", "[1 nil]"), ("get", "[1 nil]", after)];
        expect(&file(&store, "kv.edn", &operations), "--initial;{1 \"x\"};--nil-reads;saw", code, &[]);
    }
}

#[test]
fn each_key_has_its_own_multi_register() {
    let store = Store::new("multi-register");
    let write = ("write", "[:k [[:w :x 4] [:w :y 5]]]", "[:k [[:w :x 4] [:w :y 5]]]");
    let read = |answer| ("read", "[:l [[:r :x nil] [:r :y nil]]]", answer);
    let apart = file(&store, "apart.edn", &[write, read("[:l [[:r :x 0] [:r :y 0]]]")]);
    for initial in ["0", "{:x 0 :y 0}", "{\"x\" 0 \"y\" 0}"] {
        expect(&apart, &format!("--model;multi-register;--tuples;yes;--initial;{initial}"), 0, &["2 keys"]);
    }
    expect(&apart, "--model;multi-register;--initial;{:x 0 :z 0}", 1, &["no key :z"]);
    let leaked = file(&store, "leaked.edn", &[write, read("[:l [[:r :x 4] [:r :y 5]]]")]);
    expect(&leaked, "--model;multi-register", 1, &["of key :l"]);
}

#[test]
fn a_bank_may_allow_overdrafts() {
    let store = Store::new("overdraft");
    let history = |last| [("read", "nil", "{4 20 5 20}"), TRANSFER, ("read", "nil", last)];
    let overdrawn = file(&store, "o.edn", &history("{4 -10 5 50}"));
    expect(&overdrawn, "", 1, &["read a balance of -10 in account 4", "--negative-balances"]);
    expect(&overdrawn, "--negative-balances", 0, &["a total of 40"]);
    expect(
        &file(&store, "l.edn", &history("{4 -10 5 20}")),
        "--negative-balances",
        1,
        &["total balance of 10"],
    );
    let manifest =
        store.file("m.tsv", "file\tnegative-balances\tverdict\no.edn\tyes\tvalid\no.edn\t\tinvalid\n");
    expect_code(&elenchus(&["check", "--manifest", &manifest]), 0);
}

#[test]
fn a_bank_says_where_its_total_comes_from() {
    let store = Store::new("total");
    let (torn, whole) = ((1, "read", "nil", "{4 20 5 50}"), (2, "read", "nil", "{4 20 5 80}"));
    let transfer = (0, TRANSFER.0, TRANSFER.1, TRANSFER.2);
    let outvoted = store.file("a.edn", completed(&[transfer, torn, whole, whole]));
    expect(
        &outvoted,
        "",
        1,
        &["process 1 read a total balance of 70", "first read", "--initial", "→ process 1"],
    );
    // Before any transfer, the first read cannot be torn.
    let trusted = store.file("b.edn", completed(&[torn, transfer, whole, whole]));
    expect(&trusted, "", 1, &["from the first read, by process 1", "read {4: 20, 5: 50}", "→ process 2"]);
    assert!(!expect(&trusted, "--initial;100", 1, &["→ process 1"]).contains("first read"));
    let single = store.file("c.edn", completed(&[transfer, whole]));
    expect(&single, "", 2, &["--initial"]);
    expect(&single, "--initial;100", 0, &[]);
    expect(&store.file("e.edn", completed(&[whole])), "--model;bank", 0, &["no transfer succeeded"]);
    let (one, other) = (("read", "[:a nil]", "[:a {4 1}]"), ("read", "[:b nil]", "[:b {4 2}]"));
    expect(&file(&store, "d.edn", &[one, other, one, other]), "--model;bank", 0, &["2 of 2 banks"]);
}

#[test]
fn a_jepsen_run_is_checked_at_the_level_in_its_log() {
    let store = Store::new("logged-level");
    let skew = [
        ("txn", "[[:w 3 1] [:w 4 1]]", "[[:w 3 1] [:w 4 1]]"),
        ("txn", "[[:r 3 nil] [:r 4 nil]]", "[[:r 3 1] [:r 4 nil]]"),
    ];
    let (history, run) = (file(&store, "history.edn", &skew), store.0.to_str().expect("text"));
    for (log, code, words) in [
        (
            "Command line:\nlein run test --consistency-models read-committed -w wr\n",
            0,
            "checking read-committed",
        ),
        (
            "Command line:\r\nlein run test --consistency-models=read-committed,serializable\r\n",
            1,
            "jepsen.log",
        ),
        ("Command line:\nlein run test --expected-consistency-model snapshot-isolation\n", 1, "jepsen.log"),
        (
            "Command line:\nlein run test\nRunning test:\n{:consistency-models\n (:read-committed)\n",
            0,
            "jepsen.log",
        ),
        (
            "Command line:\nlein run test --consistency-models read-committed,update-atomic\n",
            2,
            "`update-atomic`, which cannot",
        ),
        ("jepsen.cli: Test options:\n {:consistency-models [:read-committed],\n", 0, "jepsen.log"),
        ("Command line:\nlein run test --isolation read-committed\n", 2, "--consistency"),
    ] {
        store.file("jepsen.log", format!("INFO [jepsen test runner] jepsen.core: {log}"));
        expect(run, "", code, &[words]);
    }
    store.file("jepsen.log", "Command line:\nlein run test --consistency-models read-committed\n");
    expect(&history, "", 0, &["jepsen.log"]);
    expect(run, "--consistency;serializable", 1, &["overrides"]);
    // The level is an option of all workloads, and says nothing about a register.
    file(&store, "history.edn", &[("write", "1", "1"), ("read", "nil", "1")]);
    assert!(!expect(run, "", 0, &["linearizable"]).contains("read-committed"));
}

#[test]
fn the_columns_of_a_manifest_are_used() {
    let store = Store::new("columns");
    file(&store, "h.edn", &[("write", "1", "1"), ("read", "nil", "2")]);
    let check = |table: &str, flags: &str, code, words: &str| {
        expect("--manifest", &format!("{};{flags}", store.file("m.tsv", table)), code, &[words])
    };
    check("file\tanomalies\nh.edn\tnever-written\n", "", 0, "as expected");
    check("file\tanomalies\nh.edn\tstale-read\n", "", 255, "anomaly `stale-read` was not found; found: ");
    check("file\tverdict\texpected\nh.edn\tvalid\tinvalid\n", "", 254, "duplicate column `verdict`");
    check("file\tinitial\nh.edn\t5\n", "--initial;6", 1, "overrides --initial in 1 of 1 rows");
}

#[test]
fn a_history_without_a_success_says_that_nothing_was_examined() {
    let store = Store::new("no-success");
    let events = completed(&[(0, "write", "6", "6"), (1, "read", "nil", "nil")]);
    for outcome in [":fail", ":info"] {
        let path = store.file("h.edn", events.replace(":ok", outcome));
        let words = ["succeeded, so nothing was checked"];
        expect(&path, "", 2, &words);
        expect(&path, "--model;register;--condition;sequential", 2, &words);
        expect(&path, "--model;register", 2, &[words[0], "trivially linearizable"]);
    }
    expect(&file(&store, "w.edn", &[("write", "6", "6")]), "--condition;regular", 2, &["no read succeeded"]);
}

#[test]
fn json_events_may_count_from_one_and_lack_times() {
    let store = Store::new("json-numbers");
    // The long file is read block by block.
    for (first, time, count) in [(1, "-1", 2), (70, "null", 2), (1, "5", 8_000)] {
        let event = |at: u32| {
            let kind = ["invoke", "ok"][at as usize % 2];
            format!(
                r#"{{"index":{},"time":{time},"process":0,"type":"{kind}","f":"read","value":null}}"#,
                first + at
            )
        };
        let events: Vec<String> = (0..count).map(event).collect();
        for content in [events.join("\n"), format!("[{}]", events.join(",\n"))] {
            let said = expect(&store.file("h.json", content), "", 0, &[]);
            assert_eq!(said.contains("earlier events are missing"), first > 1, "{said}");
        }
    }
}

#[test]
fn a_sentence_about_a_cas_is_true_of_the_history() {
    let store = Store::new("cas-sentences");
    let write = |value| (0, "write", value, value);
    let twice =
        [write("8"), write("2"), write("8"), (1, "cas", "[8 1]", "[8 1]"), (2, "cas", "[8 6]", "[8 6]")];
    let words = ["lost update", "`cas 8 → 1` by process 1 succeeded from the same value", "write 8"];
    expect(&store.file("twice.edn", completed(&twice)), "", 1, &words);
    let failed = completed(&[(1, "cas", "[2 5]", "[2 5]")]).replace(":ok", ":fail");
    let read = completed(&[write("2"), (2, "read", "nil", "5")]);
    let said = expect(&store.file("later.edn", read.clone() + &failed), "", 1, &["which no operation wrote"]);
    assert!(!said.contains("cas 2"), "{said}");
    expect(&store.file("earlier.edn", failed + &read), "", 1, &["aborted read", "`cas 2 → 5 failed`"]);
}

#[test]
fn a_report_directory_is_checked_with_the_options_of_its_first_check() {
    let store = Store::new("report-options");
    store.file("stale.jsonl", super::STALE);
    let nil_read = "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n\
                    {:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value 1}\n\
                    {:process 1 :type :invoke :f :read}\n{:process 1 :type :ok :f :read :value nil}\n";
    store.file("nil.edn", nil_read);
    let first_read = "{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value 7}\n";
    store.file("seven.edn", first_read);
    for (words, code) in [
        ("check stale.jsonl --consistency sequential --report weak", 0),
        ("check weak", 0),
        ("check weak/history.jsonl", 0),
        ("check weak --consistency linearizability", 1),
        ("check weak --consistency linearizability --report weak", 1),
        ("check weak", 1),
        ("check nil.edn --report nil", 0),
        ("check nil", 0),
        ("check nil --nil-reads saw", 1),
        ("check seven.edn --model register --initial 7 --report seven", 0),
        ("check seven", 0),
    ] {
        let (ended, said) = store.run(words);
        assert_eq!(ended, Some(code), "{words}: {said}");
    }
    std::fs::remove_file(store.0.join("weak/check-options.json")).unwrap();
    assert!(store.run("check weak").1.contains("does not record the options"));
}
