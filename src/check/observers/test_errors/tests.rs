use super::*;
use ErrorKind::{Assertion, Connection, Other, Programming, Timeout};
use elenchus_core::test_report::TestReport;

/// `types` are separated by spaces.
fn error(types: &str, message: &str) -> TestError {
    TestError {
        types: types.split_whitespace().map(Into::into).collect(),
        message: message.into(),
        ..TestError::default()
    }
}

fn kind_of_run(chains: &[&[TestError]]) -> ErrorKind {
    let failures =
        chains.iter().map(|chain| Failure { chain: chain.to_vec(), ..Failure::default() }).collect();
    let run = CommandRun { tests: TestReport { failures, ..TestReport::default() }, ..CommandRun::default() };
    Reason::of(&run).expect("it has failed").error.kind
}

#[track_caller]
fn expect(chain: &[TestError], kind: ErrorKind) {
    assert_eq!(kind_of_run(&[chain]), kind, "{chain:?}");
}

fn reset() -> TestError {
    error("ConnectionResetError ConnectionError OSError Exception", "")
}

#[test]
fn the_wording_of_an_error_with_a_type_changes_nothing() {
    for message in
        ["the seat is gone", "the seat is unavailable", "connection refused", "timed out", "got 1, want 2"]
    {
        expect(&[error("shop.SeatUnavailable Exception", message)], Other);
        expect(&[error("AssertionError Exception", message)], Assertion);
        expect(&[error("KeyError LookupError Exception", message)], Programming);
        expect(&[error("redis.exceptions.ConnectionError redis.exceptions.RedisError", message)], Connection);
        expect(&[error("TimeoutError OSError Exception", message)], Timeout);
    }
}

#[test]
fn a_cause_excuses_a_wrapper_but_neither_an_assertion_nor_a_mistake() {
    expect(&[error("shop.TryLater Exception", ""), reset()], Connection);
    expect(&[error("AssertionError Exception", ""), reset()], Other);
    expect(&[error("TypeError Exception", ""), reset()], Programming);
    expect(&[error("ValueError Exception", ""), reset()], Other);
    let conflict = TestError { code: Some("23505".into()), ..error("psycopg.UniqueViolation Exception", "") };
    expect(&[error("sqlalchemy.exc.IntegrityError Exception", ""), conflict, reset()], Other);
    expect(&[error("sqlite3.OperationalError Exception", "")], Other);
    expect(&[error("TypeError Error", "fetch failed"), reset()], Connection);
}

#[test]
fn the_clean_up_of_a_test_that_has_died_may_fail_but_not_by_an_assertion() {
    let kind_after_reset = |test: &str, phase, types| {
        let failure = |test: &str, phase, error| Failure {
            test: Some(test.into()),
            phase: Some(phase),
            chain: vec![error],
            ..Failure::default()
        };
        let failures = vec![failure("a", TestPhase::Call, reset()), failure(test, phase, error(types, ""))];
        let run =
            CommandRun { tests: TestReport { failures, ..TestReport::default() }, ..CommandRun::default() };
        Reason::of(&run).expect("it has failed").error.kind
    };
    assert_eq!(kind_after_reset("a", TestPhase::Teardown, "InvalidRequestError"), Connection);
    assert_eq!(kind_after_reset("a", TestPhase::Teardown, "AssertionError"), Other);
    assert_eq!(kind_after_reset("a", TestPhase::Call, "InvalidRequestError"), Other);
    assert_eq!(kind_after_reset("b", TestPhase::Teardown, "InvalidRequestError"), Other);
}

#[test]
fn a_code_says_more_than_a_type() {
    let with_code =
        |code: &str| TestError { code: Some(code.into()), ..error("OperationalError Exception", "") };
    for (code, kind) in [
        ("57P01", Connection),
        ("08006", Connection),
        ("40P01", Other),
        ("2013", Connection),
        ("1213", Other),
    ] {
        expect(&[with_code(code)], kind);
    }
    expect(&[TestError { is_from_socket: true, ..error("Error", "no such luck") }], Connection);
    expect(&[error("Error", "connection refused")], Other);
}

#[test]
fn a_message_of_a_test_that_quotes_no_error_is_an_assertion() {
    for message in [
        "counted 2 times after a reconnect",
        "Enqueue returned {Retry: 2, Timeout: 1800}",
        "timed out waiting for the job",
        "the connection was reset, and the balance is 503, not 200",
        "Ada sees the basket of Bob",
    ] {
        expect(&[error("", message)], Assertion);
    }
}

#[test]
fn a_message_of_a_test_stands_for_the_error_that_it_quotes() {
    let untyped = |message| error("*errors.errorString", message);
    for (quoted, kind) in [
        (error("*pq.Error", "duplicate key"), Other),
        (untyped("the store is down"), Other),
        (untyped("redis: connection pool timeout"), Other),
        (untyped("EOF"), Other),
        (error("", "only a text"), Other),
        (TestError { is_from_socket: true, ..untyped("EOF") }, Connection),
        (error("*errors.errorString driver.ErrBadConn", "driver: bad connection"), Connection),
        (TestError { code: Some("Unavailable".into()), ..error("*status.Error", "") }, Connection),
        (TestError { is_from_timer: true, ..error("*url.Error", "") }, Timeout),
    ] {
        expect(&[error("", "Received unexpected error"), quoted], kind);
    }
}

#[test]
fn a_plain_error_is_a_timeout_only_if_a_timer_has_caused_it() {
    expect(&[TestError { is_from_timer: true, ..error("Error", "no such luck") }], Timeout);
    expect(&[error("Error", "the hold timed out")], Other);
}

#[test]
fn an_assertion_about_a_server_error_proves_nothing() {
    for types in ["AssertionError Exception", ""] {
        let with_status = |http_status| TestError { http_status, ..error(types, "503 != 200") };
        expect(&[with_status(Some(503))], Other);
        expect(&[with_status(Some(501))], Assertion);
        expect(&[with_status(None)], Assertion);
    }
}

#[test]
fn the_text_completes_what_junit_xml_lacks() {
    let of_junit = |error| kind(&Failure { source: Source::Junit, chain: vec![error], ..Failure::default() });
    assert_eq!(of_junit(error("org.postgresql.util.PSQLException", "terminating connection")), Connection);
    assert_eq!(of_junit(error("java.lang.AssertionError", "expected: <200> but was: <503>")), Other);
    assert_eq!(of_junit(error("java.lang.AssertionError", "expected: <400> but was: <500>")), Assertion);
}

#[test]
fn only_the_first_failure_proves_a_bug() {
    let wrong = [error("AssertionError Exception", "")];
    assert_eq!(kind_of_run(&[&wrong, &[reset()]]), Assertion);
    assert_eq!(kind_of_run(&[&[reset()], &wrong]), Other);
    assert_eq!(kind_of_run(&[&[reset()], &[reset()]]), Connection);
}
