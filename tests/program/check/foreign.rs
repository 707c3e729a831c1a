//! Histories as Jepsen and other harnesses really write them.

use crate::common::Store;
use flate2::{Compression, write::GzEncoder};
use std::io::Write;

/// Operations one after the other: `F VALUE`, then `=> RESULT` if that differs, or `=> ?` for a timeout.
fn history(operations: &str) -> String {
    let mut text = String::new();
    for (process, operation) in operations.split(" | ").enumerate() {
        let (f, values) = operation.split_once(' ').unwrap();
        let (value, result) = values.split_once(" => ").unwrap_or((values, values));
        let end = if result == "?" { ("info", value) } else { ("ok", result) };
        for (kind, value) in [("invoke", value), end] {
            text += &format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n");
        }
    }
    text
}

/// Each case continues `start`, and has its flags, its exit code and a part of its output.
fn expect(name: &str, start: &str, cases: &[(&str, &str, i32, &str)]) {
    let store = Store::new(name);
    for (operations, flags, expected, words) in cases {
        std::fs::write(store.0.join("h.edn"), history(&format!("{start} | {operations}"))).unwrap();
        let (code, said) = store.run(format!("check h.edn {flags}").trim());
        assert!(code == Some(*expected) && said.contains(words), "{operations} {flags}: {code:?}\n{said}");
    }
}

#[test]
fn a_compressed_store_is_checked_at_the_level_of_its_compressed_log() {
    let store = Store::new("compressed-store");
    let run = store.0.join("test/run");
    std::fs::create_dir_all(&run).unwrap();
    let save = |name: &str, text: &str| {
        let file = std::fs::File::create(run.join(name)).unwrap();
        GzEncoder::new(file, Compression::fast()).write_all(text.as_bytes()).unwrap();
    };
    save(
        "jepsen.log.gz",
        "Command line:\nlein run test --expected-consistency-model monotonic-atomic-view\n",
    );
    for (reads, expected) in [("[:r :y nil] [:r :x [1]]", 0), ("[:r :x [1]] [:r :y nil]", 1)] {
        save("history.edn.gz", &history(&format!("txn [[:append :x 1] [:append :y 1]] | txn [{reads}]")));
        let (code, said) = store.run("check test");
        assert!(code == Some(expected) && said.contains("monotonic-atomic-view"), "{said}");
    }
}

#[test]
fn a_counter_that_reads_nil_is_zero() {
    expect(
        "nil-counter",
        "read nil | add 2 | read nil => 2",
        &[
            ("read nil => 2", "", 0, "counter"),
            ("read nil", "--model counter", 1, "read 0"),
            ("read nil", "--model counter --verdict-only", 1, "no order of the operations"),
            ("read nil", "--model counter --nil-reads nothing", 0, "valid"),
        ],
    );
}

#[test]
fn predicate_histories_may_have_timeouts_and_the_habits_of_jepsen() {
    let level = "--consistency strict-serializable";
    let start = "init {1 1, 2 1} | await-init [[:r 1 nil]] | txn [[:delete 2]] => [[:delete 2 nil]] \
                 | txn [[:update 1 [1 2]]] => ?";
    expect(
        "predicate-habits",
        start,
        &[
            ("txn [[:update 1 [1 3]]] | txn [[:rp :true {1 3}]]", level, 0, "valid"),
            ("txn [[:delete 1 1]] => ? | txn [[:rp :true {}]]", level, 0, "valid"),
            ("txn [[:update 1 [1 3]]] | txn [[:rp :true {1 1}]]", level, 1, "invalid"),
        ],
    );
}

#[test]
fn a_queue_passes_only_if_every_message_was_acknowledged() {
    let again = "receive 5 => [1 2] | acknowledge [1 2]";
    expect(
        "queue-file",
        "publish [1 2] | receive 1 => [1] | acknowledge [1]",
        &[
            (again, "", 0, "all 2 confirmed"),
            (again, "--consistency exactly-once", 1, "after it was acknowledged"),
            (again, "--consistency serializable", 254, "a queue takes"),
            ("receive 5 => [7]", "", 1, "no client had published"),
            ("receive 5 => []", "", 2, "may be lost"),
            ("receive 5 :final? true => []", "", 1, "never delivered"),
            ("publish [2]", "", 254, "unique"),
            ("acknowledge [2]", "", 254, "no `receive` has returned"),
            ("receive 5 => [2] | receive 5 :final? true => [] | release [2]", "", 2, "may be lost"),
        ],
    );
}

#[test]
fn a_log_passes_only_if_every_message_was_read() {
    expect(
        "log-file",
        "append-message 7 => 0 | append-message 8 => 1",
        &[
            ("read-log {:offset 0} => [[0 7] [1 8]]", "", 0, "all 2 acknowledged"),
            ("read-log {:offset 0} => [[1 8]]", "", 1, "invalid"),
            ("read-log {:offset 0} => [[0 7]]", "--model log", 2, "may be lost"),
            ("read-log {:offset 0} :final? true => [[0 7]] | read-log {:offset 1} => []", "", 1, "missing"),
            (
                "read-log {:offset 0} => [[0 7] [1 8]] | read-log {:offset 2} => [] | read-log {:offset 1} => []",
                "",
                2,
                "may be lost",
            ),
        ],
    );
}
