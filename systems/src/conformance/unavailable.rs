//! Checks what a client answers when its node is down, closes the connection or does not reply. Wrong answers
//! here cause wrong verdicts.
//!
//! The client talks to the real node through a [`Relay`], so any protocol works, also with a handshake or TLS. A
//! write may take several round trips, and `fail` is correct if one before the commit is lost. The connection is
//! therefore broken at each round trip in turn, and a second client reads whether the write took effect.
//!
//! After `fail` a client is used again. It must then reconnect, or its slot would be silent for the rest of the
//! trial.

use super::Line;
use super::client::{Answer, AnyRequest, Connection, TestClient, describe, is_served};
use super::operations::put;
use crate::exec::protocol;

use super::operations::get;
use super::relay::{Break, Relay, Symptom};
use super::writes::{self, Target};
use super::{Check, MoreClients, Passed, Program, Report, Status, Subject, TestedClient, failed};
use crate::described::DescribedSystem;
use crate::proxy::ConnectionProxy;
use elenchus_core::client::Response;
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Process;
use elenchus_core::value::Value;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::time::sleep;

/// The time for bytes that are on their way, and the pause between two requests.
const PAUSE: Duration = Duration::from_millis(100);
/// The most round trips of one write.
pub(super) const REPLIES_MAX: u32 = 16;
/// How often the reply that acknowledges a write is searched for.
const SEARCHES_MAX: usize = 3;
/// How often a client may fail after its connection broke.
const FAILURES_MAX: usize = 5;

pub(super) const OK_REMEDY: &str =
    "answer `ok` only after the node has acknowledged the request; otherwise answer `info`";
pub(super) const FAIL_REMEDY: &str =
    "answer `info`: the node may have executed it. Answer `fail` only if that is impossible";
pub(super) const RETRY_REMEDY: &str =
    "send each request once and answer `info` if its reply is lost; turn off the library's automatic retries";

/// Runs all these checks on a program, for each target.
pub(super) async fn all(
    subject: &Subject<'_>,
    program: &Program<'_>,
    described: Option<&DescribedSystem>,
    targets: &[Target],
    checks: &mut Vec<Check>,
) {
    if targets.is_empty() {
        let why = "requires a client that supports kv, watch, queue or log";
        checks.extend(Target::Kv.checks().map(|name| Check::not_run(name, why)));
    }
    let clients = MoreClients::of(subject);
    for &target in targets {
        let mut tester = Tester::new(&clients, described, target);
        let names = target.checks();
        checks.push(clients.check(names[0], no_node(&clients, program, &tester.next_write()).await));
        checks.push(clients.check(names[1], tester.broken_write(Symptom::HangUp).await));
        checks.push(clients.check(names[2], tester.broken_write(Symptom::Silence).await));
        let survives = checks.last().is_some_and(|silence| has_survived(&silence.lines));
        if survives && matches!(target, Target::Kv) {
            checks.push(clients.check("late-reply", tester.late_reply().await));
        }
        let request = match target {
            Target::Kv => AnyRequest::Standard(get(&subject.key("reconnect"))),
            _ => tester.next_write(),
        };
        let reconnects = async { tester.connect().await?.reconnects(&request).await };
        checks.push(clients.check(names[3], reconnects.await));
    }
}

/// Closes the connection of a client that is not a program. Silence would only test the trial's own timeout. Such
/// a client need not work through a relay, so a check that cannot run is only mentioned.
pub(super) async fn of_built_in(
    subject: &Subject<'_>,
    described: Option<&DescribedSystem>,
    targets: &[Target],
    report: &mut Report,
) {
    let clients = MoreClients::of(subject);
    for &target in targets {
        let passed = Tester::new(&clients, described, target).broken_write(Symptom::HangUp).await;
        match clients.check(target.checks()[1], passed) {
            Check { status: Status::NotRun(why), .. } => {
                report.unchecked.push(format!("a connection that closes during a write, because {why}"));
            }
            check => report.checks.push(check),
        }
    }
}

pub(super) async fn no_node(
    clients: &MoreClients<'_>,
    program: &Program<'_>,
    request: &AnyRequest,
) -> Passed {
    let closed =
        TcpListener::bind("127.0.0.1:0").await.and_then(|listener| listener.local_addr()).map_err(no_port)?;
    let mut node = program.node.clone();
    node.ip = closed.ip().to_string();
    node.addresses.values_mut().for_each(|address| *address = closed.to_string());
    let mut session = clients.subject.start(program, &node, clients.lines.clone())?;
    match session.try_open().await {
        // A program that waits for its node or ends without it is right too: it sent nothing.
        Err(bad) => return Ok(format!("`open` fails: {}", bad.what)),
        Ok(Err(why)) => return Ok(format!("`open` is declined: {why}")),
        Ok(Ok(())) => {}
    }
    match session.attempt(request).await? {
        // For a queue or a log, a refusal would be evidence that the server has lost it.
        outcome if outcome.is_ok() || is_served(&outcome) && matches!(request, AnyRequest::Custom(_)) => {
            failed(
                format!("although its node is not running, the client answered {}", describe(&outcome)),
                "connect only to the node given in `open`, at its `addresses`, and answer `ok` or `refused` only if \
             the node did",
            )
        }
        other => Ok(describe(&other)),
    }
}

fn has_survived(lines: &[Line]) -> bool {
    lines.iter().any(|line| matches!(line, Line::Received(answer) if protocol::survives(answer)))
}

/// A client whose connections pass through its own relay.
pub(super) struct Relayed {
    client: Box<dyn TestClient>,
    pub relay: Relay,
    _proxy: Option<ConnectionProxy>,
}

impl Relayed {
    /// `described` is needed unless the client is a program.
    pub(super) async fn open(
        clients: &MoreClients<'_>,
        described: Option<&DescribedSystem>,
    ) -> Result<Relayed, Status> {
        let (subject, lines) = (clients.subject, clients.lines.clone());
        match (&subject.client, described) {
            (TestedClient::Program(program), _) => {
                let cluster = described.map(DescribedSystem::addresses).unwrap_or_default();
                let relay = Relay::start(&program.node, cluster).await.map_err(no_port)?;
                let mut session =
                    subject.start_redirected(program, &relay.node, relay.redirects.clone(), lines)?;
                session.open().await.map_err(|bad| no_relay(&bad.what))?;
                Ok(Relayed { client: Box::new(session), relay, _proxy: None })
            }
            (TestedClient::Any { node, .. }, Some(system)) => {
                let direct = system.node_info(node);
                let relay = Relay::start(&direct, Vec::new()).await.map_err(no_port)?;
                let proxy = relay.proxy(&direct).map_err(no_port)?;
                let connector = system.connector_through(&proxy).map_err(|why| no_relay(&why.0))?;
                let client = Connection::open(&*connector, node, Process(0), subject.timeout, lines).await;
                let client = Box::new(client.map_err(|bad| no_relay(&bad.what))?);
                Ok(Relayed { client, relay, _proxy: Some(proxy) })
            }
            (TestedClient::Any { .. }, None) => {
                Err(Status::NotRun("no `[cluster]` describes its ports".into()))
            }
        }
    }

    pub(super) async fn attempt(&mut self, request: &AnyRequest) -> Answer {
        self.client.attempt(request).await
    }

    /// Checks that the client's requests so far have used the relay. Its handshake is then over.
    pub(super) async fn settle(&self) -> Result<(), Status> {
        sleep(PAUSE).await;
        match self.relay.is_used() {
            true => Ok(()),
            false => Err(no_relay("it does not connect to the `addresses` of its node")),
        }
    }

    /// Sends a request, and breaks the connection during it if it has that many round trips.
    pub(super) async fn cut(&mut self, request: &AnyRequest, planned: Break) -> Answer {
        self.relay.plan(planned);
        let outcome = self.attempt(request).await;
        // The node may still be executing the request, or the client may have answered before it arrived.
        sleep(PAUSE).await;
        outcome
    }

    /// Closes the client's idle connections, and checks that it works again.
    pub(super) async fn reconnects(mut self, request: &AnyRequest) -> Passed {
        self.relay.close_connections();
        for failures in 0..=FAILURES_MAX {
            match self.attempt(request).await {
                // After an indeterminate outcome, or if the program ends, another one is started.
                Ok(Outcome::Info(why)) => return Ok(format!("info: {why}")),
                Err(bad) => return Ok(format!("info: {}", bad.what)),
                Ok(outcome) if is_served(&outcome) => {
                    return Ok(format!("recovers after {failures} failures"));
                }
                Ok(_) => sleep(PAUSE).await,
            }
        }
        failed(
            format!("after the connection broke, {} requests in a row were answered fail", FAILURES_MAX + 1),
            "reconnect on the next request, or exit so that the program is restarted",
        )
    }
}

/// Breaks the connection during the writes to one target.
struct Tester<'a> {
    clients: &'a MoreClients<'a>,
    described: Option<&'a DescribedSystem>,
    target: Target,
    /// The number of the last write.
    number: i64,
    /// The reply that acknowledges a write, once it is known. Each try with silence takes a timeout, so it starts here.
    last_reply: u32,
}

impl<'a> Tester<'a> {
    fn new(
        clients: &'a MoreClients<'a>,
        described: Option<&'a DescribedSystem>,
        target: Target,
    ) -> Tester<'a> {
        Tester { clients, described, target, number: writes::FIRST, last_reply: 1 }
    }

    fn next_write(&mut self) -> AnyRequest {
        self.number += 1;
        self.target.write(self.clients.subject, self.number)
    }

    /// A driver may add round trips to some writes, such as a metadata request. If `last_reply` was learned from such a
    /// write, others end before it, so the search starts over.
    async fn broken_write(&mut self, symptom: Symptom) -> Passed {
        for _ in 0..SEARCHES_MAX {
            if let Some(passed) = self.cut_each_reply(symptom).await? {
                return Ok(passed);
            }
            if self.last_reply == 1 {
                break;
            }
            self.last_reply = 1;
        }
        let unseen = "the acknowledgement of a write could not be intercepted; does the client send writes to \
             another node?";
        Err(Status::NotRun(unseen.into()))
    }

    /// Loses the request of a write, then each of its replies in turn, until the write takes effect. Returns `None` if
    /// no cut hit the acknowledgement.
    async fn cut_each_reply(&mut self, symptom: Symptom) -> Result<Option<String>, Status> {
        let mut passed = None;
        for reply in [0].into_iter().chain(self.last_reply..=REPLIES_MAX) {
            let planned = Break { reply, symptom, heals: false };
            match self.cut_write(planned).await? {
                Cut::Missed => break,
                Cut::Indeterminate { why, is_written } if reply > 0 => {
                    passed = Some(format!("info: {why}"));
                    // A queue that lags may hide the write, and its retry must still be provoked at the last reply.
                    if is_written || self.target.has_messages() {
                        self.last_reply = reply;
                    }
                    if is_written {
                        break;
                    }
                }
                // The lost reply was not the one that decides, or belonged to a heartbeat.
                Cut::Indeterminate { .. } | Cut::Correct => {}
            }
        }
        let Some(passed) = passed else { return Ok(None) };
        if !self.target.has_messages() {
            return Ok(Some(passed));
        }
        // So far no retry could have reached the node.
        match self.cut_write(Break { reply: self.last_reply, symptom, heals: true }).await? {
            Cut::Missed => Ok(None),
            _ => Ok(Some(format!("{passed}; the message is not stored twice"))),
        }
    }

    /// Breaks the connection during one write, and compares the answer with what the node has stored.
    async fn cut_write(&mut self, planned: Break) -> Result<Cut, Status> {
        self.clients.lines.take();
        let mut relayed = self.connect().await?;
        let outcome = relayed.cut(&self.next_write(), planned).await?;
        let (is_broken, may_have_retried) = (relayed.relay.is_broken(), relayed.relay.is_used_after_break());
        drop(relayed);
        let (what, is_sent) = (planned.symptom.describe(), planned.reply > 0);
        if !is_broken {
            return Ok(Cut::Missed);
        }
        if !is_sent && !outcome.is_ok() {
            return Ok(Cut::Correct);
        }
        let copies = self.target.copies(self.clients, self.number, may_have_retried).await;
        let copies = copies.map_err(|why| Status::NotRun(format!("the write cannot be read back: {why}")))?;
        match outcome {
            _ if copies > 1 && may_have_retried => failed(
                format!("{what} during a write, and the client sent it again: it was stored {copies} times"),
                RETRY_REMEDY,
            ),
            Outcome::Ok(_) if copies == 0 && !is_sent => failed(
                format!("{what} before a write reached the node, and the client answered ok"),
                OK_REMEDY,
            ),
            Outcome::Fail(_) if copies > 0 => failed(
                format!("{what} during a write, and the client answered fail, but the write took effect"),
                FAIL_REMEDY,
            ),
            Outcome::Info(why) => Ok(Cut::Indeterminate { why: why.to_string(), is_written: copies > 0 }),
            Outcome::Ok(_) | Outcome::Fail(_) => Ok(Cut::Correct),
        }
    }

    /// Delivers the reply to a read after the client has given up on it, and has kept its connection.
    async fn late_reply(&mut self) -> Passed {
        let mut relayed = self.connect().await?;
        let [written, absent] = ["late", "never-written"].map(|name| self.clients.subject.key(name));
        relayed.attempt(&AnyRequest::Standard(put(&written, Value::Int(1)))).await?;
        relayed.relay.hold_replies(true);
        let first = relayed.attempt(&AnyRequest::Standard(get(&written))).await?;
        if first.is_info() && !has_survived(&self.clients.lines.borrow()) {
            return Ok("the connection is replaced".into());
        }
        relayed.relay.hold_replies(false);
        match relayed.attempt(&AnyRequest::Standard(get(&absent))).await? {
            Outcome::Ok(Response::Value(found)) if !found.is_nil() => failed(
                "after a timeout, the client took the late reply for that of its next request",
                "do not let it survive `info`, or reconnect after a timeout",
            ),
            _ => Ok("a late reply is not taken for the next".into()),
        }
    }

    /// A client that has written once through a new relay.
    async fn connect(&mut self) -> Result<Relayed, Status> {
        let mut relayed = Relayed::open(self.clients, self.described).await?;
        match relayed.attempt(&self.next_write()).await.map_err(|bad| no_relay(&bad.what))? {
            Outcome::Ok(_) => relayed.settle().await.map(|()| relayed),
            other => Err(no_relay(&describe(&other))),
        }
    }
}

/// A write whose answer was not wrong.
enum Cut {
    /// It ended before the planned break.
    Missed,
    Indeterminate {
        why: String,
        is_written: bool,
    },
    Correct,
}

pub(super) fn no_relay(why: &str) -> Status {
    Status::NotRun(format!("the client does not work through a TCP relay on 127.0.0.1: {why}"))
}

fn no_port(error: std::io::Error) -> Status {
    Status::NotRun(format!("cannot open a port: {error}"))
}
