//! Checks the history of a queue or a log without the plan of a trial.
//!
//! Another harness names no nodes and has no final phase. Its operations after the last write count as the final
//! reads of one node.

use super::{LOSS_TIMEOUT_DEFAULT, Messages, Mode, items, log, queue};
use crate::recorded::{Op, Placement, Recorded, json};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::format::jsonl::Header;
use elenchus_core::history::{History, Malformed};
use elenchus_core::process::NodeId;
use elenchus_core::value::Value;
use elenchus_core::verdict::Verdict;
use rustc_hash::FxHashMap;
use rustc_hash::FxHashSet;
use std::collections::BTreeSet;
use std::time::Duration;

/// The names for `--model`.
pub const MODELS: [&str; 2] = ["queue", "log"];

/// The model whose write is among these functions.
pub fn model_of(functions: &BTreeSet<&str>) -> Option<&'static str> {
    let mut writes = [queue::PUBLISH, log::APPEND].into_iter().zip(MODELS);
    writes.find(|(write, _)| functions.contains(write)).map(|(_, model)| model)
}

/// Whether `--consistency` can ask this of a queue.
pub fn is_guarantee(name: &str) -> bool {
    queue::Guarantee::named(&[name.to_owned()]).is_some()
}

/// The checker of one of the [`MODELS`].
pub fn checker(
    model: &str,
    guarantees: &[String],
    header: Option<&Header>,
) -> Result<Box<dyn Checker>, String> {
    let trial = header.filter(|header| !header.nodes.is_empty());
    let guarantee = match (model, guarantees) {
        ("log", []) => None,
        ("log", _) => return Err("--consistency: does not apply to a log".into()),
        (_, []) if header.is_some() => {
            return Err("this history from a trial or a report does not name the queue's guarantee: pass it with \
                        --consistency, or check the trial's directory instead"
                .into());
        }
        _ => Some(queue::Guarantee::named(guarantees).ok_or(
            "--consistency: a queue takes one of at-least-once, exactly-once and at-most-once, and also ordered",
        )?),
    };
    let placement = trial.map(|header| Placement::new(header.nodes.clone(), header.concurrency));
    Ok(Box::new(File { guarantee, placement }))
}

/// The checker `kafka`, with the rules of a real driver.
pub fn kafka_checker() -> Box<dyn Checker> {
    Box::new(super::topics::Kafka { loss_timeout: LOSS_TIMEOUT_DEFAULT })
}

/// Whether the operations have Kafka's steps, going by the first one that has any.
pub fn is_of_kafka(history: &History) -> bool {
    let may_have_steps = |f: &str| matches!(f, "send" | "poll" | "txn");
    if !history.names().iter().any(|f| may_have_steps(f)) {
        return false;
    }
    let mut calls = history.invocations().filter(|call| may_have_steps(history.event_without_value(*call).f));
    let first = calls.find_map(|call| {
        let steps = history.uncached_value(call);
        let verb = items(items(&steps).first()?).first()?.as_text()?;
        Some(matches!(verb, "send" | "poll" | "commit-offsets" | "abort" | "fence"))
    });
    first == Some(true)
}

struct File {
    /// `None` for a log.
    guarantee: Option<queue::Guarantee>,
    /// That of the trial which wrote the file, if one did.
    placement: Option<Placement>,
}

impl Checker for File {
    fn name(&self) -> &str {
        if self.guarantee.is_some() { "queue" } else { "log" }
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let one_node = || Placement::new(vec![NodeId::new("the broker")], 1);
        let messages = Messages {
            mode: self.guarantee.map_or_else(|| Mode::Log(log::Settings::of_file(history)), Mode::Queue),
            prefix: String::new(),
            placement: self.placement.clone().unwrap_or_else(one_node),
            loss_timeout: LOSS_TIMEOUT_DEFAULT,
        };
        let mut recorded = messages.recorded(history)?;
        validate_requests(&recorded)?;
        if self.placement.is_some() {
            return Ok(messages.verdict(&recorded, LOSS_TIMEOUT_DEFAULT));
        }
        validate_acknowledgements(&recorded)?;
        validate_deliveries(&recorded)?;
        // A harness that marks its final reads has done the waiting.
        let timeout = if recorded.has_final_phase() { Duration::ZERO } else { LOSS_TIMEOUT_DEFAULT };
        mark_final_reads(&mut recorded);
        Ok(messages.verdict(&recorded, timeout))
    }
}

fn mark_final_reads(recorded: &mut Recorded<'_>) {
    let is_write = |op: &&Op<'_>| [queue::PUBLISH, queue::RELEASE, log::APPEND].contains(&op.call.f);
    let last_write = recorded.ops.iter().filter(is_write).map(|op| op.last_index()).max();
    let has_marks = recorded.has_final_phase();
    for op in &mut recorded.ops {
        op.is_final = Some(op.call.index) > last_write && (op.is_final || !has_marks);
    }
    recorded.may_end_anywhere = true;
}

/// The checkers rely on what the workloads' own generators guarantee.
fn validate_requests(recorded: &Recorded<'_>) -> Result<(), Malformed> {
    let mut written = FxHashSet::default();
    for Op { call, .. } in &recorded.ops {
        let value = call.value;
        let expected = match call.f {
            queue::PUBLISH | queue::ACKNOWLEDGE | queue::RELEASE if value.as_items().is_none() => {
                "a list of messages"
            }
            queue::PUBLISH if !items(value).iter().all(|message| written.insert(message)) => {
                "unique messages"
            }
            log::APPEND if !written.insert(value) => "a unique message",
            log::READ if log::asked(value).is_none() => "a map with an `offset`",
            log::COMMIT_OFFSET if value.as_int().is_none() => "an offset",
            _ => continue,
        };
        let what = format!("expected {expected} in `{}`, found {}", call.f, json(value));
        return Err(Malformed { index: call.index, what });
    }
    Ok(())
}

/// If the broker acknowledges by itself, every delivered message would seem lost.
fn validate_acknowledgements(recorded: &Recorded<'_>) -> Result<(), Malformed> {
    let is_delivery = |op: &&Op<'_>| {
        op.call.f == queue::RECEIVE && op.ok().is_some_and(|done| !items(done.value).is_empty())
    };
    let has_answers = recorded.ops.iter().any(|op| [queue::ACKNOWLEDGE, queue::RELEASE].contains(&op.call.f));
    let Some(first) = recorded.ops.iter().find(is_delivery).filter(|_| !has_answers) else { return Ok(()) };
    let what =
        "expected an `acknowledge` after this `receive`; record one even if the broker needs none".into();
    Err(Malformed { index: first.call.index, what })
}

/// An acknowledgement excuses a message, so one without a delivery would hide its loss.
fn validate_deliveries(recorded: &Recorded<'_>) -> Result<(), Malformed> {
    let mut first_deliveries = FxHashMap::default();
    for op in &recorded.ops {
        if let Some(done) = op.ok().filter(|_| op.call.f == queue::RECEIVE) {
            for message in items(done.value) {
                let first = first_deliveries.entry(message).or_insert(done.index);
                *first = done.index.min(*first);
            }
        }
        let is_undelivered =
            |message: &&Value| first_deliveries.get(*message).is_none_or(|at| *at > op.call.index);
        if op.call.f == queue::ACKNOWLEDGE
            && let Some(message) = items(op.call.value).iter().find(is_undelivered)
        {
            let what = format!("message {} is acknowledged, but no `receive` has returned it", json(message));
            return Err(Malformed { index: op.call.index, what });
        }
    }
    Ok(())
}
