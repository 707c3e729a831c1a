//! The `queue`, `log` and `topics` workloads, for message brokers (`docs/guides/brokers.md`).
//!
//! Their requests go to a client program as they are. Messages are integers that count up, so that a report can name
//! ranges of them.
//!
//! | module | contents |
//! |---|---|
//! | `queue`, `log`, `topics` | the operations and the checker of each |
//! | `files` | the same checkers for a history without a plan |
//! | `ending` | when the final reads have waited long enough, for their generators and checkers alike |

mod ending;
pub mod files;
pub(crate) mod log;
mod queue;
#[cfg(test)]
mod tests;
pub(crate) mod topics;

use crate::properties::{Data, Properties};
use crate::recorded::{Op, Placement, Recorded, json};
use crate::{OptionValues, WorkloadKind, WorkloadOption, WorkloadSetup};
use elenchus_checkers::recovery::RECOVERY_TIME_MAX;
use elenchus_core::LocalFuture;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client};
use elenchus_core::generator::Boxed;
use elenchus_core::history::{History, Malformed};
use elenchus_core::marker::Marker;
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::quantity::Span;
use elenchus_core::value::Value;
use elenchus_core::verdict::Verdict;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use std::time::Duration;

pub(crate) static QUEUE: WorkloadKind<Messages> = WorkloadKind::new(
    "queue",
    "publish, receive and acknowledge messages; none may be lost or invented",
    |setup| Messages::new(setup, Mode::Queue(queue::Guarantee::of(setup))),
)
.options(&[&queue::DELIVERY, &queue::ORDERED, &queue::BACKLOG, &LOSS_TIMEOUT])
.needing(Capability::Queue)
.draining(drain_time)
.properties(Properties { reads_all_it_wrote: true, event_bytes: 1_000, ..Properties::DEFAULT });

pub(crate) static LOG: WorkloadKind<Messages> = WorkloadKind::new(
    "log",
    "append to a log and read it by offset; every replica must end with the same, whole log",
    |setup| Messages::new(setup, Mode::Log(log::Settings::of(setup))),
)
.options(&[&LOSS_TIMEOUT])
.needing(Capability::Log)
.draining(drain_time)
.properties(Properties {
    data: Data::Log,
    reads_all_it_wrote: true,
    event_bytes: 1_000,
    ..Properties::DEFAULT
});

/// The default outlasts the 30 s after which NATS and SQS redeliver a message.
const LOSS_TIMEOUT_DEFAULT: Duration = Duration::from_secs(40);

static LOSS_TIMEOUT: WorkloadOption<Span> = WorkloadOption::new(
    "loss-timeout",
    "DURATION",
    Span(LOSS_TIMEOUT_DEFAULT),
    "queue, log, topics: how long the final reads wait for a missing message",
)
.tuning()
.checked(|time| match (1..=86_400).contains(&time.0.as_secs()) {
    true => Ok(()),
    false => Err("the loss timeout must be between 1s and 24h"),
});

/// The cluster may take its time to recover, and the wait for a message may begin again once.
fn drain_time(options: &OptionValues) -> Duration {
    RECOVERY_TIME_MAX + 2 * LOSS_TIMEOUT.value_in(options).0
}

/// The refusal of a request whose queue or log does not exist, and the class of that anomaly.
const NOT_FOUND: &str = "not-found";

#[derive(Clone, Copy)]
enum Mode {
    Queue(queue::Guarantee),
    Log(log::Settings),
}

/// Either workload, which is also its checker.
#[derive(Clone)]
pub(crate) struct Messages {
    mode: Mode,
    prefix: String,
    placement: Placement,
    loss_timeout: Duration,
}

impl Messages {
    fn new(setup: &WorkloadSetup<'_>, mode: Mode) -> Messages {
        let placement = Placement::new(setup.nodes.to_vec(), setup.concurrency);
        Messages { mode, prefix: setup.prefix.into(), placement, loss_timeout: setup.get(&LOSS_TIMEOUT).0 }
    }

    async fn send(&self, client: &mut dyn Client, op: &Call) -> Outcome<Value> {
        if op.f == queue::DISCONNECT {
            return Outcome::info("the workload disconnected this consumer on purpose");
        }
        let key = Some(Value::str(&format!("{}/{}", self.prefix, Workload::name(self))));
        let unexpected = |what: &str, found: &Value| {
            Outcome::info(format!(
                "{} to `{}` must be {what}, not {}",
                Marker::MalformedAnswer,
                op.f,
                json(found)
            ))
        };
        match client.call_custom(&Call { key, ..op.clone() }).await {
            Outcome::Ok(answer) => match expected(op.f) {
                None => Outcome::Ok(op.value.clone()),
                Some((_, fits)) if fits(&answer) => Outcome::Ok(answer),
                Some((what, _)) => unexpected(what, &answer),
            },
            Outcome::Fail(Failure::Refused(Some(why))) if why.as_text() != Some(NOT_FOUND) => {
                unexpected("`fail`, or a refusal with \"not-found\"", &why)
            }
            // That ends the client, so that it cannot keep the messages until the end of the trial.
            Outcome::Fail(Failure::NotDone(cause)) if op.f == queue::RELEASE => Outcome::Info(cause),
            Outcome::Fail(_) if op.f == queue::RELEASE => Outcome::info(NOT_FOUND),
            other => other,
        }
    }
}

type Fits = fn(&Value) -> bool;

/// What a request returns, if anything. Go encodes an empty slice as null.
fn expected(f: &str) -> Option<(&'static str, Fits)> {
    Some(match f {
        queue::RECEIVE => ("a list of messages", |it| it.is_nil() || it.as_items().is_some()),
        log::APPEND => ("an offset of 0 or more", |it| matches!(it, Value::Int(0..))),
        log::READ_OFFSET => ("an offset or null", |it| matches!(it, Value::Int(_) | Value::Nil)),
        log::READ => ("a list of [offset, message] pairs", |it| {
            it.is_nil()
                || it.as_items().is_some_and(|all| {
                    log::rules::messages(it).filter(|(offset, _)| *offset >= 0).count() == all.len()
                })
        }),
        _ => return None,
    })
}

/// An operation in a counterexample. A page is too long to be listed.
fn describe(op: &Op<'_>) -> String {
    const LISTED_MAX: usize = 10;
    let list = |value: &Value| match items(value) {
        all @ [first, .., last] if all.len() > LISTED_MAX => {
            format!("{} messages, {} to {}", all.len(), json(first), json(last))
        }
        _ => json(value),
    };
    let (f, value) = (op.call.f, op.call.value);
    let call = match log::asked(value) {
        Some(offset) => format!("{f} from offset {offset}"),
        None if value.is_nil() => f.into(),
        None => format!("{f} {}", list(value)),
    };
    match op.done {
        _ if op.was_refused() => format!("{call} → not found"),
        _ if op.has_failed() => format!("{call} failed"),
        _ if op.ok().is_none() => format!("{call} (indeterminate)"),
        Some(done) if f == log::APPEND => format!("{call} → offset {}", json(done.value)),
        Some(done) if f == log::READ => format!("{call} → {}", describe_page(done.value)),
        Some(done) if expected(f).is_some() => format!("{call} → {}", list(done.value)),
        _ => call,
    }
}

/// The pair `[1,402]` would read as one number.
fn describe_page(page: &Value) -> String {
    const LISTED_MAX: usize = 4;
    let entry = |(offset, message): &(i64, &Value)| format!("message {} at offset {offset}", json(message));
    match &Vec::from_iter(log::rules::messages(page))[..] {
        [] => "no messages".into(),
        all @ [first, .., last] if all.len() > LISTED_MAX => {
            format!("{}, … {} ({} in all)", entry(first), entry(last), all.len())
        }
        all => Vec::from_iter(all.iter().map(entry)).join(", "),
    }
}

fn call(f: &'static str, value: Value) -> Call {
    Call { f, key: None, value }
}

fn items(list: &Value) -> &[Value] {
    list.as_items().unwrap_or_default()
}

impl Vocabulary for Messages {
    type Op = Call;
    type Ret = Value;

    fn encode_op(&self, op: &Call) -> Call {
        Call { f: if op.f == queue::DISCONNECT { queue::RELEASE } else { op.f }, ..op.clone() }
    }

    fn encode_ret(&self, _op: &Call, ret: &Value) -> Value {
        ret.clone()
    }

    fn decode_op(&self, f: &str, _key: Option<&Value>, value: &Value) -> Result<Call, String> {
        let known = if let Mode::Queue(_) = self.mode { queue::FUNCTIONS } else { log::FUNCTIONS };
        let known = known.into_iter().find(|known| *known == f);
        Ok(call(known.ok_or_else(|| format!("the workload has no operation `{f}`"))?, value.clone()))
    }

    fn decode_ret(&self, op: &Call, value: &Value) -> Result<Value, String> {
        match expected(op.f).filter(|(_, fits)| !fits(value) && value.as_text() != Some(NOT_FOUND)) {
            Some((what, _)) => Err(format!("expected {what} in `{}`, found {}", op.f, json(value))),
            None => Ok(value.clone()),
        }
    }
}

impl Workload for Messages {
    fn name(&self) -> &'static str {
        if let Mode::Queue(_) = self.mode { QUEUE.info().name } else { LOG.info().name }
    }

    fn needs(&self) -> &'static [Capability] {
        &[]
    }

    fn prepare<'a>(&'a self, client: &'a mut dyn Client) -> LocalFuture<'a, Result<(), Cause>> {
        let f = if let Mode::Queue(_) = self.mode { "create-queue" } else { "create-log" };
        Box::pin(async move {
            match self.send(client, &call(f, Value::Nil)).await {
                Outcome::Ok(_) => Ok(()),
                Outcome::Fail(Failure::Refused(_)) => Err(format!("`{f}` was refused").into()),
                Outcome::Fail(Failure::NotDone(why)) | Outcome::Info(why) => {
                    Err(format!("`{f}`: {why}").into())
                }
            }
        })
    }

    fn call<'a>(&'a self, client: &'a mut dyn Client, op: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(self.send(client, op))
    }

    fn generator(&self, shape: &Shape) -> Boxed<Call, Value> {
        let rng = shape.seed.stream(Workload::name(self)).rng();
        match self.mode {
            Mode::Queue(guarantee) => Box::new(queue::Traffic::new(guarantee, rng, shape)),
            Mode::Log(settings) => Box::new(log::Traffic::new(settings, rng)),
        }
    }

    fn final_generator(&self, shape: &Shape) -> Boxed<Call, Value> {
        match self.mode {
            Mode::Queue(guarantee) => Box::new(queue::Drain::new(guarantee, self.loss_timeout, shape)),
            Mode::Log(settings) => Box::new(log::FinalReads::new(settings, self.loss_timeout, shape)),
        }
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        Some(vec![if let Mode::Queue(_) = self.mode { queue::PUBLISH } else { log::APPEND }])
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(self.clone())]
    }
}

/// Its time is linear in the size of the history, so it needs no budget.
impl Checker for Messages {
    fn name(&self) -> &str {
        Workload::name(self)
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        Ok(self.verdict(&self.recorded(history)?, self.loss_timeout))
    }
}

impl Messages {
    fn recorded<'h>(&'h self, history: &'h History) -> Result<Recorded<'h>, Malformed> {
        let recorded = Recorded::of(history, &self.placement, describe);
        for op in &recorded.ops {
            let call = self.decode_op(op.call.f, None, &Value::Nil);
            let whole =
                call.and_then(|call| op.ok().map(|done| self.decode_ret(&call, done.value)).transpose());
            whole.map_err(|what| Malformed { index: op.call.index, what })?;
        }
        Ok(recorded)
    }

    fn verdict(&self, recorded: &Recorded<'_>, loss_timeout: Duration) -> Verdict {
        let name = Workload::name(self);
        match self.mode {
            Mode::Queue(guarantee) => queue::check(name, recorded, guarantee, loss_timeout),
            Mode::Log(settings) => log::check(name, recorded, settings, loss_timeout),
        }
    }
}
