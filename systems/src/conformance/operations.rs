//! Tests the answers to each operation that a client offers.

use super::client::{Answer, TestClient, describe};
use super::{Check, CheckResult, DELAY_MAX, Subject, Violation, locks, violation};
use elenchus_core::client::{Capability, Request, Response};
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::value::Value;
use elenchus_core::watch::Seen;
use std::time::{Duration, Instant};

pub(super) const MUST_SUCCEED: &str =
    "this must succeed on a healthy node: see the reported reason and the program's standard error";

/// Tests all operations that the client claims to offer.
pub(super) async fn all(subject: &Subject<'_>, findings: &mut Vec<Check>) {
    let key = |name: &str| subject.key(name);
    if subject.offers(Capability::Kv) || subject.offers(Capability::ReadWrite) {
        let absent = get(&key("absent"));
        let gets = subject.check_client("get", async |client, _| {
            holds(client, &absent, &Value::Nil).await?;
            Ok("an absent key is null".into())
        });
        findings.push(gets.await);
        findings.push(subject.check_client("put", async |client, _| puts(client, &key("put")).await).await);
    }
    if subject.offers(Capability::Kv) {
        findings.push(subject.check_client("cas", async |client, _| sets(client, &key("cas")).await).await);
        let is_offered = subject.offers(Capability::Append);
        let appends = subject
            .check_client("append", async |client, _| appends(client, &key("append"), is_offered).await);
        findings.push(appends.await);
        findings.push(
            subject.check_client("delete", async |client, _| deletes(client, &key("delete")).await).await,
        );
    }
    if subject.offers(Capability::Peek) {
        findings
            .push(subject.check_client("peek", async |client, _| peeks(client, &key("peek")).await).await);
    }
    if subject.offers(Capability::Txn) {
        findings
            .push(subject.check_client("txn", async |client, _| transacts(client, &key("txn")).await).await);
    }
    if subject.offers(Capability::Watch) {
        findings.push(
            subject.check_client("watch", async |client, _| watches(client, &key("watch/")).await).await,
        );
    }
    if subject.offers(Capability::Lock) {
        let is_fenced = subject.offers(Capability::Fencing);
        let locks = subject.check_client("lock", async |client, clients| {
            locks::excludes(client, clients, &key("lock"), is_fenced).await
        });
        findings.push(locks.await);
    }
}

pub(super) fn get(key: &str) -> Request {
    Request::Get { key: key.into() }
}

pub(super) fn put(key: &str, value: Value) -> Request {
    Request::Put { key: key.into(), value }
}

fn cas(key: &str, from: Value, to: Value) -> Request {
    Request::Cas { key: key.into(), from, to }
}

/// Checks that a get returns this value.
pub(super) async fn holds(
    client: &mut dyn TestClient,
    get: &Request,
    value: &Value,
) -> Result<(), Violation> {
    match client.ask(get).await? {
        Outcome::Ok(Response::Value(found)) if found == *value => Ok(()),
        Outcome::Ok(Response::Value(found)) => violation(
            format!("the key contains {value}, and the get returned {found}"),
            "answer a get with the value exactly as it was put: a number as a number, text as text, \
             null if the key is absent",
        ),
        other => unexpected("the get", &other, MUST_SUCCEED),
    }
}

/// Checks that the outcome is ok.
pub(super) fn done(answer: Answer, what: &str) -> Result<(), Violation> {
    match answer? {
        Outcome::Ok(_) => Ok(()),
        other => unexpected(what, &other, MUST_SUCCEED),
    }
}

/// The violation that the request `what` had this outcome.
pub(super) fn unexpected<T>(
    what: &str,
    outcome: &Outcome<Response>,
    remedy: &'static str,
) -> Result<T, Violation> {
    violation(format!("the outcome of {what} was: {}", describe(outcome)), remedy)
}

/// Checks that the outcome is ok; returns false if it is `fail`, which means that the store does not have the
/// operation.
fn is_supported(answer: Answer, what: &str) -> Result<bool, Violation> {
    match answer? {
        Outcome::Fail(Failure::NotDone(_)) => Ok(false),
        other => done(Ok(other), what).map(|()| true),
    }
}

/// Checks that a cas is refused, with this value or without any. Returns whether it had the value.
async fn is_refused(client: &mut dyn TestClient, request: &Request, saw: &Value) -> Result<bool, Violation> {
    let remedy = "answer a cas whose `from` differs from the key's value with {\"id\":…,\"refused\":VALUE}, \
        or with \"refused\":true if the value is not known";
    match client.ask(request).await? {
        Outcome::Fail(Failure::Refused(Some(Response::Value(found)))) if found == *saw => Ok(true),
        Outcome::Fail(Failure::Refused(None)) => Ok(false),
        Outcome::Fail(Failure::Refused(_)) => {
            violation(format!("the key contains {saw}, not the value in `refused`"), remedy)
        }
        other => unexpected("a cas with a mismatched `from`", &other, remedy),
    }
}

async fn puts(client: &mut dyn TestClient, key: &str) -> CheckResult {
    for n in [5, 6, -1] {
        done(client.ask(&put(key, Value::Int(n))).await, "a put of a number")?;
        holds(client, &get(key), &Value::Int(n)).await?;
    }
    let text = Value::str("ä \"quoted\" \\ {x} 'y' $z");
    if !is_supported(client.ask(&put(key, text.clone())).await, "a put of text")? {
        return Ok("numbers are stored unchanged; text is not supported".into());
    }
    holds(client, &get(key), &text).await?;
    Ok("numbers and text are stored unchanged".into())
}

async fn sets(client: &mut dyn TestClient, key: &str) -> CheckResult {
    done(client.ask(&cas(key, Value::Nil, Value::Int(1))).await, "a cas from null on an absent key")?;
    is_refused(client, &cas(key, Value::Nil, Value::Int(9)), &Value::Int(1)).await?;
    let reports = is_refused(client, &cas(key, Value::Int(2), Value::Int(9)), &Value::Int(1)).await?;
    holds(client, &get(key), &Value::Int(1)).await?;
    done(client.ask(&cas(key, Value::Int(1), Value::Int(2))).await, "a cas from the key's current value")?;
    holds(client, &get(key), &Value::Int(2)).await?;
    Ok(format!("sets the key, and a refusal {} the current value", if reports { "reports" } else { "omits" }))
}

async fn appends(client: &mut dyn TestClient, key: &str, is_offered: bool) -> CheckResult {
    let append = |text: &str| Request::Append { key: key.into(), text: text.into() };
    let first = client.ask(&append("a ")).await;
    if is_offered {
        done(first, "an append, which the client claims to support,")?;
    } else if !is_supported(first, "an append")? {
        return Ok("not supported (the set workload works without it)".into());
    }
    done(client.ask(&append("b ")).await, "an append")?;
    holds(client, &get(key), &Value::str("a b ")).await?;
    Ok("adds to the end; an absent key counts as empty".into())
}

async fn deletes(client: &mut dyn TestClient, key: &str) -> CheckResult {
    done(client.ask(&put(key, Value::Int(1))).await, "a put")?;
    if !is_supported(client.ask(&Request::Delete { key: key.into() }).await, "a delete")? {
        return Ok("not supported".into());
    }
    holds(client, &get(key), &Value::Nil).await?;
    Ok("removes the key".into())
}

/// The requested duration of a watch.
pub(super) const WATCH_TIME: Duration = Duration::from_millis(300);

async fn watches(client: &mut dyn TestClient, prefix: &str) -> CheckResult {
    let mut published = Vec::new();
    for n in [1, 2] {
        let publish = Request::Publish { key: format!("{prefix}{n}"), value: Value::Int(n) };
        match client.ask(&publish).await? {
            Outcome::Ok(Response::Revision(revision)) => published.push(revision),
            other => return unexpected("a publish", &other, MUST_SUCCEED),
        }
    }
    let all = watch(client, prefix, 1).await?;
    let shown: Vec<(&str, &Value)> =
        all.changes.iter().map(|change| (change.key.as_text().unwrap_or(""), &change.value)).collect();
    let (first, second) = (format!("{prefix}1"), format!("{prefix}2"));
    let remedy = "return every change under the prefix from that revision on, exactly once and in revision \
         order; `next` is the first revision not returned";
    if shown != [(first.as_str(), &Value::Int(1)), (second.as_str(), &Value::Int(2))] {
        return violation(
            "two keys were published, but a watch from revision 1 did not return exactly those",
            remedy,
        );
    }
    let revisions: Vec<i64> = all.changes.iter().map(|change| change.revision).collect();
    let as_published = published
        .iter()
        .zip(&revisions)
        .all(|(published, shown)| published.is_none_or(|revision| revision == *shown));
    if !as_published || revisions[0] >= revisions[1] || all.next <= revisions[1] {
        return violation(
            "the returned revisions differ from the published ones, or do not increase",
            remedy,
        );
    }
    let rest = watch(client, prefix, revisions[1]).await?;
    match rest.changes.as_slice() {
        [change] if change.revision == revisions[1] => {
            Ok("returns changes in order, from the requested revision".into())
        }
        _ => violation("a watch from the second revision did not return exactly the second change", remedy),
    }
}

async fn watch(client: &mut dyn TestClient, prefix: &str, from: i64) -> Result<Seen, Violation> {
    let watch = Request::Watch { prefix: prefix.into(), from, changes_max: 10, time_max: WATCH_TIME };
    match client.ask(&watch).await? {
        Outcome::Ok(Response::Seen(seen)) if client.took() > WATCH_TIME + DELAY_MAX => violation(
            format!(
                "a watch of {WATCH_TIME:?} took {:?} to return {} changes",
                client.took(),
                seen.changes.len()
            ),
            "answer a watch within `time_ms`, with the changes so far",
        ),
        Outcome::Ok(Response::Seen(seen)) => Ok(seen),
        other => unexpected("a watch", &other, MUST_SUCCEED),
    }
}

/// The time limit until a node returns a value that was written through it.
const PEEK_MAX: Duration = Duration::from_secs(2);

async fn peeks(client: &mut dyn TestClient, key: &str) -> CheckResult {
    let peek = Request::Peek { key: key.into() };
    match client.ask(&peek).await? {
        Outcome::Ok(Response::Value(Value::Nil)) => {}
        other => return unexpected("a peek at an absent key", &other, "answer null"),
    }
    done(client.ask(&put(key, Value::Int(1))).await, "a put")?;
    let began = Instant::now();
    loop {
        match client.ask(&peek).await? {
            Outcome::Ok(Response::Value(Value::Int(1))) => {
                return Ok("returns the node's local value".into());
            }
            Outcome::Ok(Response::Value(Value::Nil)) if began.elapsed() < PEEK_MAX => {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            Outcome::Ok(Response::Value(found)) => {
                return violation(
                    format!(
                        "1 was put, but {:?} later a peek on the same node returned {found}",
                        began.elapsed()
                    ),
                    "answer with the node's local value of the key, in the same format as a get",
                );
            }
            other => return unexpected("a peek", &other, MUST_SUCCEED),
        }
    }
}

async fn transacts(client: &mut dyn TestClient, key: &str) -> CheckResult {
    let remedy = "answer a txn with a list of one answer per request, and execute all requests or none";
    let (first, second) = (format!("{key}/1"), format!("{key}/2"));
    let txn =
        Request::Txn(vec![put(&first, Value::Int(1)), get(&second), cas(&second, Value::Nil, Value::Int(5))]);
    match client.ask(&txn).await? {
        Outcome::Ok(Response::Txn(answers)) if answers.get(1) == Some(&Response::Value(Value::Nil)) => {}
        other => return unexpected("a put, a get of an absent key and a cas of it", &other, remedy),
    }
    holds(client, &get(&first), &Value::Int(1)).await?;
    holds(client, &get(&second), &Value::Int(5)).await?;
    let torn = Request::Txn(vec![put(&first, Value::Int(2)), cas(&second, Value::Int(9), Value::Int(3))]);
    match client.ask(&torn).await? {
        Outcome::Fail(Failure::Refused(_)) => {}
        other => return unexpected("a put and a refused cas", &other, remedy),
    }
    for (key, value) in [(&first, 1), (&second, 5)] {
        match client.ask(&get(key)).await? {
            Outcome::Ok(Response::Value(Value::Int(found))) if found == value => {}
            other => {
                let what = format!(
                    "a refused txn had an effect: {key} held {value}, but the outcome of a get was: {}",
                    describe(&other)
                );
                return violation(what, remedy);
            }
        }
    }
    Ok("all requests are executed, or none".into())
}
