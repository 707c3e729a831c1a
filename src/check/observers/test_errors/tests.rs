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
    expect(&[error("", "counted 2 times after a reconnect")], Assertion);
    expect(&[error("", "Enqueue returned {Retry: 2, Timeout: 1800}")], Assertion);
    for unclear in [
        "get: redis: connection pool timeout",
        "got 504 Gateway Timeout, want 200",
        "{Timeout: 5}: read timeout",
    ] {
        expect(&[error("", unclear)], Other);
    }
    expect(&[error("", "timed out waiting for the job")], Timeout);
    expect(&[error("", "Ada sees the basket of Bob")], Assertion);
    expect(&[error("", "insert: duplicate key"), error("*pq.Error", "duplicate key")], Other);
    expect(&[error("", "insert: EOF"), error("*errors.errorString", "EOF")], Connection);
    expect(&[error("", "Received unexpected error: driver: bad connection")], Connection);
    expect(&[error("", "Received unexpected error: the store is down")], Other);
}

#[test]
fn only_the_first_failure_proves_a_bug() {
    let wrong = [error("AssertionError Exception", "")];
    assert_eq!(kind_of_run(&[&wrong, &[reset()]]), Assertion);
    assert_eq!(kind_of_run(&[&[reset()], &wrong]), Other);
    assert_eq!(kind_of_run(&[&[reset()], &[reset()]]), Connection);
}
