//! Append-only logs. A client sends messages to any key, and polls the keys that it is assigned.
//!
//! | operation | invocation | completion |
//! |---|---|---|
//! | `send` | `[["send" key message]]` | `[["send" key [offset message]]]` |
//! | `poll` | `[["poll" {key offset}]]` | `[["poll" {key [[offset message]…]}]]` |
//! | `assign` | `[key…]`: keys that were assigned keep their offsets, and others start at 0 | the same |
//! | `seek` | `[key…]`: a new consumer starts at 0, without a request | the same |
//!
//! A recorded send or poll may have several steps, and keys of any type.

mod checker;
mod final_polls;
mod generator;

pub(super) use checker::{consumers, logs};
pub(super) use final_polls::completeness;
pub(super) use generator::{FinalPolls, Traffic};

use super::entries;
use super::recorded::{Op, expect};
use elenchus_core::history::Malformed;
use elenchus_core::value::Value;
use std::fmt;

/// The name of a log. `4` and `"4"` are the same one, since the keys of a JSON object are strings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key<'v> {
    Number(i64),
    Text(&'v str),
    Other(&'v Value),
}

impl<'v> Key<'v> {
    fn of(value: &'v Value) -> Key<'v> {
        let Some(text) = value.as_text() else {
            return value.as_int().map_or(Key::Other(value), Key::Number);
        };
        let is_canonical = text == "0" || !text.trim_start_matches('-').starts_with(['0', '+']);
        text.parse().ok().filter(|_| is_canonical).map_or(Key::Text(text), Key::Number)
    }
}

impl fmt::Display for Key<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::Number(number) => number.fmt(f),
            Key::Text(text) => text.fmt(f),
            Key::Other(value) => value.fmt(f),
        }
    }
}

/// What follows the function in each step of a send or a poll.
fn arguments(value: &Value) -> impl Iterator<Item = &[Value]> {
    value.as_items().unwrap_or_default().iter().filter_map(|step| step.as_items()?.get(1..))
}

fn offset_and_message(pair: &Value) -> Option<(i64, &Value)> {
    let [offset, message] = pair.as_items()? else { return None };
    Some((offset.as_int()?, message))
}

/// The key and the last part of each step of a send.
fn sends(value: &Value) -> impl Iterator<Item = (Key<'_>, &Value)> {
    arguments(value).filter_map(|step| Some((Key::of(step.first()?), step.get(1)?)))
}

/// The keys, offsets and messages of a successful send.
fn sent(completion: &Value) -> impl Iterator<Item = (Key<'_>, i64, &Value)> {
    sends(completion)
        .filter_map(|(key, pair)| offset_and_message(pair).map(|(at, message)| (key, at, message)))
}

/// The offsets and messages of one key in the reply to a poll.
fn messages(pairs: &Value) -> impl Iterator<Item = (i64, &Value)> {
    pairs.as_items().unwrap_or_default().iter().filter_map(offset_and_message)
}

/// The highest offset of each key that has messages in the reply to a poll.
pub(super) fn highest_offsets(reply: &Value) -> impl Iterator<Item = (&str, i64)> {
    entries(reply).filter_map(|(key, pairs)| Some((key, messages(pairs).map(|(offset, _)| offset).max()?)))
}

/// The entries of the maps in the invocation or the completion of a poll.
fn by_key(value: &Value) -> impl Iterator<Item = (Key<'_>, &Value)> {
    let pairs =
        arguments(value).flat_map(|step| if let [Value::Map(pairs)] = step { &pairs[..] } else { &[] });
    pairs.map(|(key, value)| (Key::of(key), value))
}

/// The keys of an `assign` or a `seek`.
fn keys(value: &Value) -> impl Iterator<Item = Key<'_>> {
    value.as_items().unwrap_or_default().iter().map(Key::of)
}

/// Whether an operation moves a consumer to the beginning of its logs.
fn rewinds(op: &Op<'_>) -> bool {
    let is_mark = |(name, value): &(std::sync::Arc<str>, Value)| {
        &**name == "seek-to-beginning?" && *value == Value::Bool(true)
    };
    op.call.f == "seek" || op.call.extra.iter().any(is_mark)
}

/// Refuses an operation of which the functions above would skip a part.
pub(super) fn validate(op: &Op<'_>) -> Result<(), Malformed> {
    let has_steps = |value: &Value, fits: &dyn Fn(&[Value]) -> bool| {
        let is_step = |step: &Value| matches!(step.as_items(), Some([f, rest @ ..]) if f.as_text() == Some(op.call.f) && fits(rest));
        value.as_items().is_some_and(|steps| steps.iter().all(is_step))
    };
    let is_poll = |value: &Value, fits: fn(&Value) -> bool| {
        has_steps(value, &|rest| match rest {
            [] | [Value::Nil] => true,
            [Value::Map(pairs)] => pairs.iter().all(|(_, value)| fits(value)),
            _ => false,
        })
    };
    let call = &op.call;
    match call.f {
        "send" => {
            expect(
                call,
                has_steps(call.value, &|rest| rest.len() == 2),
                "steps such as [[:send key message]]",
            )?;
            let Some(done) = op.ok() else { return Ok(()) };
            let is_same = has_steps(
                done.value,
                &|rest| matches!(rest, [_, pair] if offset_and_message(pair).is_some()),
            ) && sent(done.value).map(|(key, _, message)| (key, message)).eq(sends(call.value));
            expect(done, is_same, "the invocation's steps, each as [:send key [offset message]]")
        }
        "poll" => {
            let is_repeated = op.ok().is_some_and(|done| done.value == call.value);
            let has_offsets = call.value.is_nil() || is_poll(call.value, |offset| offset.as_int().is_some());
            expect(call, is_repeated || has_offsets, "steps such as [[:poll]] or [[:poll {key offset}]]")?;
            let Some(done) = op.ok() else { return Ok(()) };
            let are_messages = |pairs: &Value| {
                pairs.is_nil() || pairs.as_items().is_some_and(|all| messages(pairs).count() == all.len())
            };
            let is_whole =
                call.value.is_nil() || arguments(call.value).count() == arguments(done.value).count();
            let what = "the invocation's steps, each as [:poll {key [[offset message] …]}]";
            expect(done, is_whole && is_poll(done.value, are_messages), what)
        }
        "assign" | "seek" => {
            expect(call, call.value.is_nil() || call.value.as_items().is_some(), "a list of keys")
        }
        _ => Ok(()),
    }
}
