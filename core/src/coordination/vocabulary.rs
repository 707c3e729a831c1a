//! The encoding of requests and replies, in histories and for clients.

use super::deserializer::read;
use super::{Commit, Op, Range, Reply};
use crate::client::Client;
use crate::outcome::{Failure, Outcome};
use crate::plain::to_value;
use crate::value::Value;
use crate::vocabulary::{Call, Vocabulary};
use std::collections::BTreeSet;

pub struct Coordination;

impl Vocabulary for Coordination {
    type Op = Op;
    type Ret = Reply;

    fn encode_op(&self, op: &Op) -> Call {
        let f = match op {
            Op::Commit(_) => "commit",
            Op::ReadRange(_) => "read-range",
            Op::Compact(_) => "compact",
            Op::OpenStream(_) => "open-stream",
            Op::PollStream(_) => "poll-stream",
            Op::Grant(_) => "grant",
            Op::Renew(_) => "renew",
            Op::Revoke(_) => "revoke",
            Op::ReadLease(_) => "read-lease",
        };
        Call { f, key: None, value: to_value(op) }
    }

    fn encode_ret(&self, _op: &Op, ret: &Reply) -> Value {
        to_value(ret)
    }

    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<Op, String> {
        match f {
            _ if key.is_some_and(|key| !key.is_nil()) => Err(format!("expected `{f}` without a `key`")),
            "commit" => read(value).and_then(checked_commit).map(Op::Commit),
            "read-range" => read(value).and_then(checked_range).map(Op::ReadRange),
            "compact" => read(value).map(Op::Compact),
            "open-stream" => read(value).map(Op::OpenStream),
            "poll-stream" => read(value).map(Op::PollStream),
            "grant" => read(value).map(Op::Grant),
            "renew" => read(value).map(Op::Renew),
            "revoke" => read(value).map(Op::Revoke),
            "read-lease" => read(value).map(Op::ReadLease),
            _ => Err(format!("expected an operation on revisions or leases, found `{f}`")),
        }
    }

    fn decode_ret(&self, op: &Op, value: &Value) -> Result<Reply, String> {
        let reply = match op {
            Op::Commit(_) | Op::ReadRange(_) => read(value).map(Reply::Snapshot),
            Op::PollStream(_) => read(value).map(Reply::Messages),
            Op::Grant(_) => read(value).map(Reply::Granted),
            Op::Renew(_) => read(value).map(Reply::Renewed),
            Op::ReadLease(_) => read(value).map(Reply::Keys),
            Op::Compact(_) | Op::OpenStream(_) | Op::Revoke(_) => Ok(Reply::Done),
        }?;
        // These are mistakes of the client, not of the store.
        match (op, &reply) {
            (Op::Commit(put @ Commit { if_revision: None, .. }), Reply::Snapshot(it))
                if !it.applied && !put.is_delete() =>
            {
                Err("expected `\"applied\": true` for a put without a condition".into())
            }
            (Op::ReadLease(lease), Reply::Keys(keys)) if keys.iter().any(|key| !lease.keys.contains(key)) => {
                Err("expected only keys of this lease".into())
            }
            (_, Reply::Granted(granted)) if granted.ttl_ms == 0 => Err("expected a positive `ttl_ms`".into()),
            _ => Ok(reply),
        }
    }
}

fn checked_range(range: Range) -> Result<Range, String> {
    match range.start < range.end && range.limit != Some(0) && range.revision.is_none_or(|at| at > 0) {
        true => Ok(range),
        false => Err("expected `start` below `end`, and a positive `limit` and `revision` or none".into()),
    }
}

fn checked_commit(commit: Commit) -> Result<Commit, String> {
    commit.read.map(checked_range).transpose()?;
    let is_valid = match &commit.writes[..] {
        [] => false,
        [(_, value)] => value.is_some() || commit.read.is_none() && commit.if_revision != Some(0),
        puts => {
            BTreeSet::from_iter(puts.iter().filter_map(|(key, value)| value.map(|_| key))).len() == puts.len()
        }
    };
    let expected = "expected puts of different keys, or one delete without `read` or `if_revision` 0";
    if is_valid { Ok(commit) } else { Err(expected.into()) }
}

/// Sends a request about the keys with this prefix.
pub async fn send(client: &mut dyn Client, prefix: &str, op: &Op) -> Outcome<Reply> {
    let call = Call { key: Some(Value::str(prefix)), ..Coordination.encode_op(op) };
    match client.call_custom(&call).await {
        Outcome::Ok(value) => match Coordination.decode_ret(op, &value) {
            // An `ok` would count as an answer of a node that may be dead.
            Ok(Reply::Messages(messages)) if messages.is_empty() => Outcome::not_done("no message yet"),
            Ok(reply) => Outcome::Ok(reply),
            Err(why) => Outcome::info(format!("invalid answer to `{}`: {why}", call.f)),
        },
        Outcome::Fail(Failure::NotDone(why)) => Outcome::not_done(why),
        Outcome::Fail(Failure::Refused(_)) => Outcome::not_done("refused"),
        Outcome::Info(why) => Outcome::Info(why),
    }
}

/// Answers what [`send`] has sent. `execute` gets the prefix and the request.
pub async fn serve(call: &Call, execute: impl AsyncFnOnce(&str, Op) -> Outcome<Reply>) -> Outcome<Value> {
    match (call.key.as_ref().and_then(Value::as_text), Coordination.decode_op(call.f, None, &call.value)) {
        (Some(prefix), Ok(op)) => execute(prefix, op).await.map(|reply| to_value(&reply)),
        _ => Outcome::not_done("this client does not support custom operations"),
    }
}
