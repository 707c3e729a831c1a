//! Errors that are known only from a command's output.

use super::Reason;
use crate::run::application::runners::console;
use elenchus_core::command_run::ErrorKind::{self, Assertion, Connection, Other, Programming, Timeout};
use elenchus_core::command_run::{CommandRun, RunError};
use elenchus_core::test_report::TestReport;

fn of(output: &str) -> Option<RunError> {
    let tests = TestReport { failures: console::failures(output), ..TestReport::default() };
    Reason::of(&CommandRun { tests, ..CommandRun::default() }).map(|reason| reason.error)
}

#[track_caller]
fn expect(output: &str, kind: ErrorKind, message: &str) {
    let error = of(output).expect("there is output");
    assert_eq!((error.kind, error.message.as_str()), (kind, message));
    assert!(!error.trace.is_empty());
}

#[test]
fn pytest_fails_of_the_last_exception_of_its_first_failed_test() {
    let output = "=== FAILURES ===\n____ test_a ____\n>   sock.recv()\nE   ConnectionResetError: reset\n\n\
                  During handling of the above exception, another exception occurred:\n\
                  E   AttributeError: 'NoneType' object has no attribute 'recv'\nE   more\n\
                  --- Captured log call ---\nE   logged\n____ test_b ____\nE   assert 1 == 2\n=== 2 failed ===";
    expect(output, Programming, "AttributeError: 'NoneType' object has no attribute 'recv'");
    expect("_ a long name _\n_ _ _ _\nE       assert 1 == 2\n=== 1 failed ===", Assertion, "assert 1 == 2");
}

#[test]
fn an_error_that_was_only_logged_does_not_excuse_a_failure() {
    let logged =
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\nConnectionError: closed\n";
    let unittest = format!(
        "{logged}F\n{}\nFAIL: test_a (t.T)\n---\nTraceback (most recent call last):\n  File \"t.py\", line 2, in test_a\n\
         AssertionError: the job was lost, and timed out\n\n---\nRan 1 test in 2s\n\nFAILED (failures=1)",
        "=".repeat(70)
    );
    expect(&unittest, Assertion, "AssertionError: the job was lost, and timed out");
    expect(&format!("{logged}1 job is missing"), Other, "1 job is missing");
    expect(logged, Connection, "ConnectionError: closed");
}

#[test]
fn a_message_of_go_is_an_assertion_only_if_it_compares() {
    for (message, kind) in [
        ("2 payments, want 1", Assertion),
        ("unexpected EOF", Connection),
        ("insert: got driver: bad connection, want nil", Connection),
        ("pq: the database system is shutting down (57P03)", Connection),
        (r#"Incr() = "", EOF; want ":1", nil"#, Connection),
        ("expected no error, got the store is down", Other),
        ("context deadline exceeded", Timeout),
        ("pq: duplicate key value violates unique constraint", Other),
    ] {
        expect(
            &format!("--- FAIL: TestA (0.1s)\n    a_test.go:3: got 0 rows\n    a_test.go:9: {message}\nFAIL"),
            kind,
            message,
        );
        expect(
            &format!("=== RUN   TestA\n    a_test.go:9: {message}\n--- FAIL: TestA (0.1s)\nFAIL"),
            kind,
            message,
        );
    }
    let panic = "panic: runtime error: index out of range [0] with length 0";
    expect(
        &format!("--- FAIL: TestA (0.1s)\n{panic}\n\ngoroutine 7 [running]:\nmain.f()"),
        Programming,
        panic,
    );
}

#[test]
fn node_js_names_its_errors_in_tap_and_when_it_dies() {
    let tap = |error: &str, name: &str| {
        format!("not ok 1 - a\n  ---\n  error: {error}\n  name: '{name}'\n  ...\n1..1")
    };
    expect(&tap("'no receipt'", "AssertionError"), Assertion, "AssertionError: no receipt");
    expect(
        &tap("|-\n    Expected:\n    1 !== 2", "AssertionError"),
        Assertion,
        "AssertionError: Expected: 1 !== 2",
    );
    expect(&tap("'fetch failed'", "TypeError"), Connection, "TypeError: fetch failed");
    expect(&tap("'write CONNECTION_CLOSED'", "Error"), Connection, "Error: write CONNECTION_CLOSED");
    let null = "TypeError: Cannot read properties of null (reading 'connection')";
    expect(
        &format!("a.js:1\n  x.y\n  ^\n\n{null}\n    at f (a.js:1:1)\n\nNode.js v20.1.0"),
        Programming,
        null,
    );
    expect(&format!("# {null}\n#     at f (a.js:1:1)\n{}", tap("'test failed'", "Error")), Programming, null);
}

#[test]
fn a_wrapper_of_java_has_the_kind_of_its_cause() {
    let wrapped = "Exception in thread \"main\" java.lang.RuntimeException: no\n\tat A.main(A.java:1)\n\
                   Caused by: java.io.EOFException\n\t... 1 more";
    expect(wrapped, Connection, "java.lang.RuntimeException: no; Caused by: java.io.EOFException");
    let failed = "org.opentest4j.AssertionFailedError: expected: <1> but was: <2>";
    expect(
        &format!(
            "Failures (1):\n  JUnit Jupiter:A:b()\n    => {failed}\n       A.b(A.java:3)\n\nTest run finished"
        ),
        Assertion,
        failed,
    );
}

#[test]
fn an_assertion_about_a_server_error_proves_nothing() {
    expect("____ a ____\nE   assert 503 == 200", Other, "assert 503 == 200");
    expect("____ a ____\nE   assert 500 == 400", Assertion, "assert 500 == 400");
}

#[test]
fn any_part_of_any_output_can_be_read() {
    let lines = [
        "____ a ____",
        "E   x",
        "--- FAIL: A",
        "=== RUN A",
        "    a.go:1: é",
        "not ok 1",
        "  error: |-",
        "  ...",
        "",
        "Traceback (most recent call last):",
        "goroutine 1",
        "panic: x",
        "thread 'a' panicked at b",
        "Failures:",
        "Error",
        "======================================================================",
        "FAIL: a",
    ];
    let mut random = elenchus_core::random::Seed(1).rng();
    for _ in 0..3_000 {
        let output = Vec::from_iter((0..5).map(|_| *random.pick(&lines))).join("\n");
        assert_eq!(of(&output).is_some(), !output.trim().is_empty(), "{output}");
    }
}

#[test]
fn an_assertion_that_a_connection_error_may_have_caused_is_left_to_the_user() {
    let lost = "E   ConnectionError: closed\n";
    let wrong = "E   assert 90 == 100\n";
    expect(&format!("___ a ___\n{lost}___ b ___\n{wrong}"), Other, "assert 90 == 100");
    expect(
        &format!("___ ERROR at teardown of a ___\n{lost}___ a ___\n{wrong}"),
        Assertion,
        "assert 90 == 100",
    );
    expect(
        &format!("___ a ___\n{wrong}E     Actual message: 'Connection closed by server.'"),
        Other,
        "assert 90 == 100",
    );
    expect(
        "___ a ___\nE   AssertionError: twice after a connection reset",
        Other,
        "AssertionError: twice after a connection reset",
    );
    expect("--- FAIL: A\n    a.go:1: incr: EOF\n    a.go:2: got 0, want 1", Other, "got 0, want 1");
    let section = |heading: &str, error: &str| {
        format!("{}\n{heading}: t\nTraceback (most recent call last):\n  File\n{error}\n", "=".repeat(70))
    };
    let both = section("ERROR", "ConnectionError") + &section("FAIL", "AssertionError");
    expect(&format!(".FE\n{both}"), Assertion, "AssertionError");
    expect(&format!(".EF\n{both}"), Other, "AssertionError");
}
