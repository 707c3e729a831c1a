//! The operations as a history has them. The value of a `send`, `poll` or `txn` is a list of steps, which are atomic.
//!
//! | step | completed |
//! |---|---|
//! | `[send key message]` | `[send key [offset message]]`, if the offset is known |
//! | `[poll]` | `[poll {key [[offset message]…]}]`, even if the operation fails |
//! | `[commit-offsets]`, `[abort]` | the same |
//! | `[fence]` | `[fence true]` if the commit was rejected |

use crate::maelstrom::rule::expect;
use crate::messages::items;
use crate::messages::log::rules::messages;
use elenchus_core::event::Kind;
use elenchus_core::history::{EventRef, Malformed};
use elenchus_core::value::Value;

pub const SEND: &str = "send";
pub const POLL: &str = "poll";
pub const TXN: &str = "txn";
pub const ASSIGN: &str = "assign";
pub const SUBSCRIBE: &str = "subscribe";
pub const SEEK: &str = "seek";
/// Only Jepsen records the last two, which change nothing.
pub const FUNCTIONS: [&str; 8] =
    [SEND, POLL, TXN, ASSIGN, SUBSCRIBE, SEEK, "crash", "debug-topic-partitions"];

pub const COMMIT_OFFSETS: &str = "commit-offsets";
pub const ABORT: &str = "abort";
pub const FENCE: &str = "fence";

pub fn has_steps(f: &str) -> bool {
    matches!(f, SEND | POLL | TXN)
}

/// The name and the arguments of each step.
pub fn all(value: &Value) -> impl Iterator<Item = (&str, &[Value])> {
    items(value).iter().filter_map(|step| {
        let (name, arguments) = items(step).split_first()?;
        Some((name.as_text()?, arguments))
    })
}

/// The arguments of the steps of this name.
pub fn named<'v>(value: &'v Value, name: &'static str) -> impl Iterator<Item = &'v [Value]> {
    all(value).filter(move |(own, _)| *own == name).map(|(_, arguments)| arguments)
}

/// The partitions in the result of one poll, each with its offsets and messages.
pub fn records(arguments: &[Value]) -> impl Iterator<Item = &(Value, Value)> {
    let entries = if let [Value::Map(entries)] = arguments { &entries[..] } else { &[] };
    entries.iter().filter(|(_, pairs)| !items(pairs).is_empty())
}

/// Whether this is the result of a poll.
pub fn are_records(result: &Value) -> bool {
    let are_pairs = |pairs: &Value| {
        pairs.is_nil()
            || pairs
                .as_items()
                .is_some_and(|all| messages(pairs).filter(|(offset, _)| *offset >= 0).count() == all.len())
    };
    match result {
        Value::Map(entries) => entries.iter().all(|(_, pairs)| are_pairs(pairs)),
        other => other.is_nil(),
    }
}

/// Refuses an operation of which the checker would skip or misread a part.
pub fn validate(call: &EventRef<'_>, done: Option<&EventRef<'_>>) -> Result<(), Malformed> {
    let refuse = |what| Err(Malformed { index: call.index, what });
    if !FUNCTIONS.contains(&call.f) {
        return refuse(format!("kafka has no operation `{}`", call.f));
    }
    if call.key.is_some_and(|key| !key.is_nil()) {
        return refuse("expected no `key`: the steps name the partitions".into());
    }
    if matches!(call.f, ASSIGN | SUBSCRIBE | SEEK) {
        return expect(call, call.value.is_nil() || call.value.as_items().is_some(), "a list of keys");
    }
    if !has_steps(call.f) {
        return Ok(());
    }
    let is_step = |step: &(&str, &[Value])| {
        matches!(step, (SEND, [_, _]) | (POLL, [] | [Value::Nil]) | (COMMIT_OFFSETS | ABORT | FENCE, []))
    };
    let count = call.value.as_items().map(<[Value]>::len);
    expect(
        call,
        count == Some(all(call.value).filter(is_step).count()),
        "steps such as [[:send key message] [:poll]]",
    )?;

    let Some(done) = done.filter(|done| done.kind == Kind::Ok || done.value.as_items().is_some()) else {
        return Ok(());
    };
    let completed =
        all(call.value).zip(all(done.value)).filter(|(step, result)| completes(*step, *result)).count();
    let is_whole =
        completed == items(done.value).len() && (done.kind != Kind::Ok || count == Some(completed));
    expect(
        done,
        is_whole,
        "the invocation's steps, as [:send key [offset message]] and [:poll {key [[offset message] …]}]",
    )
}

fn completes(step: (&str, &[Value]), result: (&str, &[Value])) -> bool {
    match (step, result) {
        ((SEND, [key, message]), (SEND, [same, pair])) if pair != message => {
            key == same && matches!(items(pair), [Value::Int(_) | Value::Nil, own] if own == message)
        }
        ((POLL, _), (POLL, [records])) => are_records(records),
        ((FENCE, _), (FENCE, [Value::Bool(_)])) => true,
        _ => step == result,
    }
}
