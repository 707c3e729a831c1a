//! Tests how a client program follows the protocol: ids, order, unknown fields and operations, the end of its
//! input.

use super::client::{AnyRequest, is_served};
use super::operations::{MUST_SUCCEED, get, holds, put, unexpected};
use super::session::{Output, Session};
use super::{Check, CheckResult, Program, Subject, Violation, violation};
use elenchus_core::client::Response;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use serde_json::Value as Json;
use std::time::Duration;

/// The time limit for the end of a program.
const END_MAX: Duration = Duration::from_secs(2);

/// Tests `open`.
pub(super) async fn opens(subject: &Subject<'_>, program: &Program<'_>) -> Check {
    let answered =
        async |session: &mut Session| Ok(format!("answered after {} ms", session.took.as_millis()));
    subject.check_opened("open", program, answered).await
}

/// Runs all these checks. They send `probe`, a request that a healthy node serves however often it is repeated.
pub(super) async fn all(
    subject: &Subject<'_>,
    program: &Program<'_>,
    probe: &AnyRequest,
    findings: &mut Vec<Check>,
) {
    findings.extend([
        subject.check_opened("ids", program, async |session| ids(session, probe).await).await,
        subject.check_opened("order", program, async |session| order(session, probe).await).await,
        subject.check_opened("fields", program, async |session| fields(session, probe).await).await,
        subject.check_opened("unknown", program, async |session| unknown(session, probe).await).await,
        subject.check_opened("garbage", program, async |session| garbage(session, probe).await).await,
    ]);
    if let AnyRequest::Standard(_) = probe {
        findings.push(together(subject).await);
    }
    findings.extend(super::multiplexing::check(subject, program, probe).await);
    findings.push(subject.check_opened("end", program, async |session| end(session).await).await);
}

/// Checks that the probe is served.
pub(super) async fn serves(session: &mut Session, probe: &AnyRequest) -> Result<(), Violation> {
    let call = match probe {
        AnyRequest::Standard(get) => return holds(session, get, &Value::Nil).await,
        AnyRequest::Custom(call) => call,
    };
    let line = session.exchange(probe.encode()).await?;
    match session.read(&line, probe)? {
        outcome if is_served(&outcome) => Ok(()),
        other => unexpected(&format!("`{}`", call.f), &other, MUST_SUCCEED),
    }
}

/// Only a custom operation may be refused because of the store's state.
fn is_expected(probe: &AnyRequest, outcome: &Outcome<Response>) -> bool {
    outcome.is_ok() || matches!(probe, AnyRequest::Custom(_)) && is_served(outcome)
}

async fn ids(session: &mut Session, probe: &AnyRequest) -> CheckResult {
    for last in [41, 1_000_000_006, 6] {
        session.last = last;
        serves(session, probe).await?;
    }
    Ok("each answer has the id of its request".into())
}

async fn order(session: &mut Session, probe: &AnyRequest) -> CheckResult {
    let requests: Vec<String> = (2..=4).map(|id| session.line(probe.encode(), id)).collect();
    session.send_line(&requests.join("\n")).await;
    for id in 2..=4 {
        let output = session.read_line().await;
        session.last = id;
        let answered = matches!(&output, Output::Line(line) if session.read(line, probe).is_ok());
        if !answered {
            return violation(
                format!("of three pipelined requests, the one with id {id} was not answered in order"),
                "answer every request, in the order received",
            );
        }
    }
    Ok("three pipelined requests are answered in order".into())
}

async fn fields(session: &mut Session, probe: &AnyRequest) -> CheckResult {
    let mut message = probe.encode();
    message.insert("since".into(), "a later version".into());
    let line = session.exchange(message).await?;
    match session.read(&line, probe)? {
        outcome if is_expected(probe, &outcome) => Ok("unknown fields are ignored".into()),
        _ => violation("a request with an extra field was not answered ok", "ignore unknown fields"),
    }
}

async fn unknown(session: &mut Session, probe: &AnyRequest) -> CheckResult {
    let mut message = probe.encode();
    message.insert("op".into(), "no-such-operation".into());
    let line = session.exchange(message).await?;
    // The result of a custom operation may be any value.
    let outcome = session.read(&line, &AnyRequest::custom("no-such-operation", "", Json::Null))?;
    if outcome.is_ok() {
        return violation("an unknown operation was answered ok", "answer an unknown `op` with `fail`");
    }
    serves(session, probe).await?;
    let how = if outcome.is_info() { "info; `fail` would be definite" } else { "fail" };
    Ok(format!("an unknown operation is answered with {how}"))
}

async fn garbage(session: &mut Session, probe: &AnyRequest) -> CheckResult {
    session.send_line("this is not a request").await;
    let output = session.read_line_within(Duration::from_millis(300)).await;
    match output {
        Output::End(how) => return Ok(format!("exits on an invalid line ({how})")),
        Output::Line(line) if line.contains("\"ok\"") => {
            return violation(
                "an invalid line was answered ok",
                "answer an invalid line with `fail`, or exit",
            );
        }
        Output::Line(_) | Output::Silence => {}
    }
    // The program may end later.
    session.last += 1;
    session.send_line(&session.line(probe.encode(), session.last)).await;
    loop {
        match session.read_line().await {
            Output::End(how) => return Ok(format!("exits on an invalid line ({how})")),
            Output::Silence => {
                return violation(
                    "the program hangs after an invalid line",
                    "continue with the next line, or exit; otherwise every invalid line costs a timeout",
                );
            }
            Output::Line(line) if session.read(&line, probe).is_ok_and(|it| is_expected(probe, &it)) => {
                return Ok("an invalid line is ignored or rejected".into());
            }
            Output::Line(line) if line.contains("\"ok\"") => session.read(&line, probe).map(drop)?,
            Output::Line(_) => {}
        }
    }
}

/// Tests two programs at the same time.
async fn together(subject: &Subject<'_>) -> Check {
    let key = subject.key("together");
    subject
        .check_client("together", async |first, clients| {
            let mut second = clients.open().await?;
            first.ask(&put(&key, Value::Int(1))).await?;
            holds(&mut *second, &get(&key), &Value::Int(1)).await?;
            Ok("one client reads another's writes".into())
        })
        .await
}

async fn end(session: &mut Session) -> CheckResult {
    match session.end(END_MAX).await {
        Some(status) => Ok(format!("exits at end of input ({status})")),
        None => violation(
            format!("the program is still running {END_MAX:?} after end of input"),
            "exit when standard input is closed; otherwise the program is killed",
        ),
    }
}
