//! Kafka's producers, transactions and consumer groups (`docs/guides/kafka.md`). The operations are those of
//! `jepsen.tests.kafka`, and each partition is checked by the rules of any log.
//!
//! | module | contents |
//! |---|---|
//! | `syntax` | the operations as a history has them |
//! | `read_steps`, `step_table`, `steps` | the same for the checker: how it reads, stores and queries them |
//! | `generator` | the traffic, and the final polls |
//! | `checker` | applies the rules of logs, and those of the next four modules |
//! | `order` | the order of each client's sends and polls |
//! | `transactions` | aborted reads, torn transactions, fencing and cycles |
//! | `losses` | what the final polls lack |
//! | `group` | that the consumer group processes each message exactly once |
//! | `story` | an operation in the words of Kafka's API |

mod checker;
mod generator;
mod group;
mod losses;
pub(crate) mod order;
pub(crate) mod read_steps;
pub(crate) mod step_table;
pub(crate) mod steps;
mod story;
mod syntax;
mod transactions;

pub(super) use checker::Kafka;

use super::{LOSS_TIMEOUT, call, drain_time, items};
use crate::properties::Properties;
use crate::recorded::json;
use crate::{WorkloadKind, WorkloadSetup};
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client};
use elenchus_core::generator::Boxed;
use elenchus_core::marker::Marker;
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use std::time::Duration;
use syntax::{FENCE, FUNCTIONS, POLL, SEND, TXN};

pub(crate) static KIND: WorkloadKind<Topics> = WorkloadKind::new(
    "topics",
    "Kafka's producers, transactions and consumer groups, on several partitions",
    Topics::new,
)
.options(&[&LOSS_TIMEOUT])
.needing(Capability::Topics)
.draining(drain_time)
.properties(Properties { reads_all_it_wrote: true, ..Properties::DEFAULT });

/// `TOPIC-PARTITION`, as Kafka writes them. With three brokers, each leads a partition of each topic.
const PARTITIONS: [&str; 6] = ["a-0", "a-1", "a-2", "b-0", "b-1", "b-2"];

fn all_partitions() -> Value {
    Value::vector(PARTITIONS.map(Value::str))
}

pub(crate) struct Topics {
    key: Value,
    has_transactions: bool,
    loss_timeout: Duration,
}

impl Topics {
    fn new(setup: &WorkloadSetup<'_>) -> Topics {
        Topics {
            key: Value::str(&format!("{}/topics", setup.prefix)),
            has_transactions: setup.offered.contains(&Capability::TopicTransactions),
            loss_timeout: setup.get(&LOSS_TIMEOUT).0,
        }
    }

    async fn send(&self, client: &mut dyn Client, op: &Call) -> Outcome<Value> {
        // The request `txn` is that of key-value stores.
        let f = if op.f == TXN { "transact" } else { op.f };
        match client.call_custom(&Call { f, key: Some(self.key.clone()), value: op.value.clone() }).await {
            Outcome::Ok(_) if !syntax::has_steps(op.f) => Outcome::Ok(op.value.clone()),
            Outcome::Ok(results) => completed(&op.value, &results).map_or_else(
                || {
                    Outcome::info(format!(
                        "{} to `{f}` must list the result of each step, not {}",
                        Marker::MalformedAnswer,
                        json(&results)
                    ))
                },
                Outcome::Ok,
            ),
            Outcome::Fail(Failure::Refused(_)) => Outcome::not_done("refused"),
            other => other,
        }
    }
}

/// The steps with their results, if these fit.
fn completed(steps: &Value, results: &Value) -> Option<Value> {
    let results = results.as_items().filter(|results| results.len() == items(steps).len())?;
    let complete = |(step, result): (&Value, &Value)| {
        let (name, arguments) = items(step).split_first()?;
        let rest = match (name.as_text()?, arguments, result) {
            (SEND, [key, message], Value::Int(0..)) => {
                vec![key.clone(), Value::vector([result.clone(), message.clone()])]
            }
            (POLL, ..) if syntax::are_records(result) => vec![result.clone()],
            (FENCE, _, Value::Bool(_)) => vec![result.clone()],
            (SEND | POLL | FENCE, ..) => return None,
            _ => Vec::new(),
        };
        Some(Value::vector([name.clone()].into_iter().chain(rest)))
    };
    items(steps).iter().zip(results).map(complete).collect::<Option<_>>().map(Value::Vector)
}

impl Vocabulary for Topics {
    type Op = Call;
    type Ret = Value;

    fn encode_op(&self, op: &Call) -> Call {
        op.clone()
    }

    fn encode_ret(&self, _op: &Call, ret: &Value) -> Value {
        ret.clone()
    }

    fn decode_op(&self, f: &str, _key: Option<&Value>, value: &Value) -> Result<Call, String> {
        let known = FUNCTIONS.into_iter().find(|known| *known == f);
        Ok(call(known.ok_or_else(|| format!("the workload has no operation `{f}`"))?, value.clone()))
    }

    fn decode_ret(&self, _op: &Call, value: &Value) -> Result<Value, String> {
        Ok(value.clone())
    }
}

impl Workload for Topics {
    fn name(&self) -> &'static str {
        KIND.info().name
    }

    fn needs(&self) -> &'static [Capability] {
        &[]
    }

    fn prepare<'a>(&'a self, client: &'a mut dyn Client) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            match self.send(client, &call("create-topics", all_partitions())).await {
                Outcome::Fail(Failure::NotDone(why)) | Outcome::Info(why) => {
                    Err(format!("`create-topics`: {why}").into())
                }
                _ => Ok(()),
            }
        })
    }

    fn call<'a>(&'a self, client: &'a mut dyn Client, op: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(self.send(client, op))
    }

    /// If only the commit is indeterminate, the checker can tell from the sends whether the polls were consumed.
    fn encode_partial_result(&self, op: &Call, results: &Value) -> Option<Value> {
        if op.f == TXN { completed(&op.value, results) } else { None }
    }

    fn generator(&self, shape: &Shape) -> Boxed<Call, Value> {
        Box::new(generator::Traffic::new(self.has_transactions, shape))
    }

    fn final_generator(&self, shape: &Shape) -> Boxed<Call, Value> {
        Box::new(generator::FinalPolls::new(self.has_transactions, self.loss_timeout, shape))
    }

    /// A poll waits for messages.
    fn waits(&self) -> bool {
        true
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        Some(if self.has_transactions { vec![SEND, TXN] } else { vec![SEND] })
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(Kafka { loss_timeout: self.loss_timeout })]
    }
}
