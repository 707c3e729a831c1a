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
use super::rule::expect;
use crate::messages::log::rules::{Key, Step, messages, offset_and_message};
use crate::messages::topics::steps::{keys, rewinds};
use crate::recorded::Op;
use elenchus_core::history::Malformed;
use elenchus_core::value::Value;
use std::collections::BTreeMap;

/// What follows the function in each step of a send or a poll.
fn arguments(value: &Value) -> impl Iterator<Item = &[Value]> {
    value.as_items().unwrap_or_default().iter().filter_map(|step| step.as_items()?.get(1..))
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

/// The keys of a successful poll, each with its messages.
fn polled<'h>(op: &Op<'h>) -> impl Iterator<Item = (Key<'h>, &'h Value)> + use<'h> {
    op.ok().filter(|_| op.call.f == "poll").map(|done| by_key(done.value)).into_iter().flatten()
}

/// The keys, offsets and messages of a successful send.
fn acknowledged<'h>(op: &Op<'h>) -> impl Iterator<Item = (Key<'h>, i64, &'h Value)> + use<'h> {
    op.ok().filter(|_| op.call.f == "send").map(|done| sent(done.value)).into_iter().flatten()
}

/// An operation as the rules of logs see it.
fn steps<'h>(op: &Op<'h>) -> Vec<Step<'h>> {
    if op.call.f == "send" {
        let mut offsets = acknowledged(op).map(|(_, offset, _)| offset);
        return sends(op.call.value)
            .map(|(key, message)| Step::Append { key, message, offset: offsets.next(), record: None })
            .collect();
    }
    let mut asked: BTreeMap<Key<'_>, &Value> = BTreeMap::new();
    by_key(op.call.value).for_each(|(key, offset)| _ = asked.entry(key).or_insert(offset));
    polled(op)
        .map(|(key, pairs)| Step::Read { key, from: asked.remove(&key).and_then(Value::as_int), pairs })
        .collect()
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
    let call = &op.invocation();
    match call.f {
        "send" => {
            expect(
                call,
                has_steps(call.value, &|rest| rest.len() == 2),
                "steps such as [[:send key message]]",
            )?;
            let Some(done) = &op.success() else { return Ok(()) };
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
            let Some(done) = &op.success() else { return Ok(()) };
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
