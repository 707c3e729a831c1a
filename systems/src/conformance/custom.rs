//! Tests the client of a custom workload. The meaning of its operations is unknown, so they are sent one after
//! the other as a short trial without faults, and only the workload's model can call an answer wrong.

use super::client::{AnyRequest, TestClient, describe, is_served};
use super::operations::MUST_SUCCEED;
use super::unavailable::{Relayed, no_node, no_relay};
use super::writes::Target;
use super::{Check, MoreClients, Passed, Program, Report, Status, Subject, custom_cuts, failed, protocol};
use elenchus_core::client::Response;
use elenchus_core::event::{Event, Kind};
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::Process;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use std::time::Duration;

/// How often each operation is sent on average, so that all are drawn and meet different states.
const CALLS_PER_OPERATION: usize = 16;
/// How many operations of a generator program are sent.
const GENERATED_CALLS: usize = 100;
/// After this many indeterminate outcomes no more operations are sent, since each may have taken a timeout.
const INDETERMINATE_MAX: usize = 8;
/// How often a final operation is tried.
const FINAL_ATTEMPTS: usize = 5;
/// The operations whose names say that they change nothing.
const READS: [&str; 6] = ["read", "get", "list", "peek", "top", "contains"];

/// A workload that a campaign describes. The keys of its calls are those of a history, without the prefix.
pub struct CustomWorkload {
    /// The name of each operation. A generator program shows its names only by using them.
    pub operations: Vec<&'static str>,
    /// Draws its operations.
    pub calls: Box<dyn Calls>,
    /// A call of each final operation.
    pub finals: Vec<Call>,
    /// The wait before them.
    pub final_wait: Duration,
    /// Checks a history against its model, if it has one.
    pub model: Option<Box<Model>>,
}

/// The operations of a workload, one at a time.
pub trait Calls {
    /// The next call; of listed operations, each equally often. An error says how the generator has failed.
    fn draw(&mut self) -> Result<Call, String>;

    /// Takes the outcome of the call that was drawn last.
    fn complete(&mut self, call: &Call, outcome: &Outcome<Value>);
}

type Model = dyn Fn(Vec<Event>) -> Fit;

/// Whether a history fits a model.
#[derive(PartialEq, Eq)]
pub enum Fit {
    /// It does.
    Yes,
    /// It does not, for this reason.
    No(String),
    /// The model cannot tell, for this reason.
    Undecided(String),
}

/// An operation that was sent.
#[derive(Clone)]
pub(super) struct Step {
    pub process: Process,
    pub call: Call,
    pub outcome: Outcome<Response>,
}

pub(super) fn is_read(f: &str) -> bool {
    READS.contains(&f)
}

/// Sends operations and records them. All belong to one history, since a client may ignore the key.
pub(super) struct Run<'a> {
    pub clients: &'a MoreClients<'a>,
    pub workload: CustomWorkload,
    pub steps: Vec<Step>,
    client: Option<Box<dyn TestClient>>,
    process: Process,
}

/// Runs all checks of a custom workload.
pub(super) async fn all(
    subject: &Subject<'_>,
    program: &Program<'_>,
    workload: CustomWorkload,
    report: &mut Report,
) {
    let clients = MoreClients::of(subject);
    let mut run = Run { clients: &clients, workload, steps: Vec::new(), client: None, process: Process(0) };
    let served = run.serves_all().await;
    let lines = clients.lines.borrow().clone();
    let is_served = served.is_ok();
    report.checks.push(clients.check("operations", served));
    if !is_served {
        return;
    }
    let passed = run.fit(&run.steps).map(|fit| match fit {
        Fit::Yes => Ok(format!("the answers to {} operations fit the model", run.steps.len())),
        Fit::No(why) => failed(
            why,
            "answer as the model expects (docs/reference/models.md has the built-in ones), and keep the objects of different keys apart. If the \
             client does, the store breaks the model without any fault",
        ),
        Fit::Undecided(why) => Err(Status::NotRun(why)),
    });
    match passed {
        Some(passed) => report.checks.push(Check { lines, ..clients.check("model", passed) }),
        None => report.unchecked.push("whether the results are right, because there is no `model`".into()),
    }
    let probe = run.probe();
    custom_cuts::all(&mut run, report).await;
    // The remaining checks do not record what they send, so they come last.
    let [without_node, _, _, reconnect] = Target::Kv.checks();
    let Some(probe) = probe else {
        let why = "requires an operation that is always answered `ok` or `refused`";
        return report
            .checks
            .extend(["protocol", without_node, reconnect].map(|name| Check::not_run(name, why)));
    };
    report.checks.push(clients.check(without_node, no_node(&clients, program, &probe).await));
    let reconnects = async {
        let mut relayed = Relayed::open(&clients, None).await?;
        match relayed.attempt(&probe).await? {
            outcome if outcome.is_info() => return Err(no_relay(&describe(&outcome))),
            _ => relayed.settle().await?,
        }
        relayed.reconnects(&probe).await
    };
    report.checks.push(clients.check(reconnect, reconnects.await));
    protocol::all(subject, program, &probe, &mut report.checks).await;
}

impl Run<'_> {
    /// Checks that each operation is served at least once, as a trial requires.
    async fn serves_all(&mut self) -> Passed {
        let listed = self.workload.operations.len();
        let count = if listed == 0 { GENERATED_CALLS } else { listed * CALLS_PER_OPERATION };
        let is_complete = self.send_drawn(count).await?;
        for step in &self.steps {
            if !self.workload.operations.contains(&step.call.f) {
                self.workload.operations.push(step.call.f);
            }
        }
        for f in self.workload.operations.clone() {
            let outcomes = || self.steps.iter().filter(|step| step.call.f == f).map(|step| &step.outcome);
            match outcomes().next_back() {
                _ if outcomes().any(is_served) => {}
                Some(last) if is_complete || outcomes().count() >= INDETERMINATE_MAX / 2 => {
                    let (count, last) = (outcomes().count(), describe(last));
                    return failed(
                        format!("`{f}` was sent {count} times and never served; last: {last}"),
                        MUST_SUCCEED,
                    );
                }
                None if is_complete => {
                    return Err(Status::NotRun(format!(
                        "no reply had the result that `{f}` needs as its argument"
                    )));
                }
                _ => {
                    return Err(Status::NotRun(format!("too many outcomes were indeterminate to try `{f}`")));
                }
            }
        }
        self.send_finals().await?;
        Ok(format!("each operation is served; {} were sent", self.steps.len()))
    }

    /// Sends this many operations; returns false if it gave up before.
    pub(super) async fn send_drawn(&mut self, count: usize) -> Result<bool, Status> {
        let mut indeterminate = 0;
        for _ in 0..count {
            let call = self.draw()?;
            indeterminate += usize::from(self.send(call).await?.is_info());
            self.complete_drawn();
            if indeterminate == INDETERMINATE_MAX {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn draw(&mut self) -> Result<Call, Status> {
        self.workload.calls.draw().map_err(Status::NotRun)
    }

    /// Tells the workload the outcome of the last step, which it has drawn.
    pub(super) fn complete_drawn(&mut self) {
        let Some(Step { call, outcome, .. }) = self.steps.last() else { return };
        let value = |response| if let Response::Value(value) = response { value } else { Value::Nil };
        self.workload.calls.complete(call, &outcome.clone().map(value));
    }

    /// Sends each final operation for each key, until it succeeds.
    pub(super) async fn send_finals(&mut self) -> Result<(), Status> {
        tokio::time::sleep(self.workload.final_wait).await;
        let mut calls = Vec::new();
        for last in &self.workload.finals {
            for step in &self.steps {
                let call = Call { key: step.call.key.clone(), ..last.clone() };
                if !calls.contains(&call) {
                    calls.push(call);
                }
            }
        }
        for call in calls {
            for attempt in 1.. {
                match self.send(call.clone()).await? {
                    Outcome::Ok(_) => break,
                    last if attempt == FINAL_ATTEMPTS => {
                        let (f, last) = (call.f, describe(&last));
                        return failed(
                            format!("the final `{f}` never succeeded; last: {last}"),
                            MUST_SUCCEED,
                        );
                    }
                    _ => tokio::time::sleep(self.clients.subject.timeout / 10).await,
                }
            }
        }
        Ok(())
    }

    /// Sends a call directly to the node.
    pub(super) async fn send(&mut self, call: Call) -> Result<Outcome<Response>, Status> {
        let mut client = match self.client.take() {
            Some(client) => client,
            None => self.clients.open().await?,
        };
        let outcome = client.attempt(&self.request(&call)).await?;
        self.steps.push(Step { process: self.process, call, outcome: outcome.clone() });
        match outcome.is_info() {
            true => self.process = self.new_process(),
            false => self.client = Some(client),
        }
        Ok(outcome)
    }

    /// A process that is not in the history yet.
    pub(super) fn new_process(&self) -> Process {
        Process(self.steps.iter().fold(self.process.0, |last, step| last.max(step.process.0)) + 1)
    }

    pub(super) fn request(&self, call: &Call) -> AnyRequest {
        let key = call.key.as_ref().map(|key| Value::str(&self.clients.subject.key(&key.to_string())));
        AnyRequest::Custom(Call { key, ..call.clone() })
    }

    /// A request that can be repeated: preferably a read, of an operation that was served in every state.
    fn probe(&self) -> Option<AnyRequest> {
        let is_reliable = |f| self.steps.iter().all(|step| step.call.f != f || is_served(&step.outcome));
        let calls = self.steps.iter().map(|step| &step.call).filter(|call| is_reliable(call.f));
        calls.max_by_key(|call| is_read(call.f)).map(|call| self.request(call))
    }

    /// `None` without a model.
    pub(super) fn fit(&self, steps: &[Step]) -> Option<Fit> {
        let events = steps.iter().flat_map(Step::events).zip(1..);
        let events = events.map(|(event, time)| Event { time: Time(time), ..event });
        self.workload.model.as_ref().map(|model| model(events.collect()))
    }
}

impl Step {
    /// Its invocation and completion, as a trial records them.
    fn events(&self) -> [Event; 2] {
        let event = |kind, value: &Value, error| Event {
            time: Time::ZERO,
            process: self.process,
            kind,
            f: self.call.f.into(),
            key: self.call.key.clone(),
            value: value.clone(),
            error,
            extra: Vec::new(),
        };
        let argument = &self.call.value;
        let completion = match &self.outcome {
            Outcome::Ok(Response::Value(result)) => event(Kind::Ok, result, None),
            Outcome::Fail(Failure::Refused(Some(Response::Value(found)))) => {
                event(Kind::Fail, argument, Some(Value::vector([Value::str("refused"), found.clone()])))
            }
            Outcome::Fail(_) => event(Kind::Fail, argument, None),
            _ => event(Kind::Info, argument, None),
        };
        [event(Kind::Invoke, argument, None), completion]
    }
}
