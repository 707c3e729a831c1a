//! Operations and writes as text.

use super::Decoded;
use super::operations::Message;
use elenchus_core::coordination::{Key, Op, Range, Reply, Revision};
use elenchus_core::outcome::{Failure, Outcome};

const ITEMS_MAX: usize = 6;

fn list(mut items: impl Iterator<Item = String>) -> String {
    let mut shown = Vec::from_iter(items.by_ref().take(ITEMS_MAX));
    shown.extend(items.next().map(|_| "…".into()));
    shown.join(" ")
}

pub(super) fn write(&(key, value): &(Key, Option<i64>)) -> String {
    value.map_or_else(|| format!("delete k{key}"), |value| format!("k{key}={value}"))
}

/// `the put of k1=5 k2=5`, `the delete of k1`
pub(super) fn writes(all: &[(Key, Option<i64>)]) -> String {
    match all {
        [(key, None)] => format!("the delete of k{key}"),
        puts => format!("the put of {}", list(puts.iter().map(write))),
    }
}

pub(super) fn state(key: Key, revision: Revision) -> String {
    if revision == 0 { format!("k{key} is absent") } else { format!("k{key} has revision {revision}") }
}

fn range(range: &Range) -> String {
    let at = range.revision.map(|revision| format!(" at {revision}")).unwrap_or_default();
    let limit = range.limit.map(|limit| format!(" limit {limit}")).unwrap_or_default();
    format!("read k{}..k{}{at}{limit}", range.start, range.end)
}

fn request(op: &Op) -> String {
    match op {
        Op::Commit(commit) => {
            let condition =
                commit.if_revision.map(|revision| format!("if {}", state(commit.key(), revision)));
            let verb = if commit.is_delete() { "" } else { "put " };
            let writes = format!("{verb}{}", list(commit.writes.iter().map(write)));
            Vec::from_iter(condition.into_iter().chain(commit.read.as_ref().map(range)).chain([writes]))
                .join(", ")
        }
        Op::ReadRange(read) => range(read),
        Op::Compact(revision) => format!("compact at {revision}"),
        Op::OpenStream(open) => {
            let start = |start: &Revision| if *start > 0 { start.to_string() } else { "now".into() };
            format!("watch from {}", list(open.watches.iter().map(start)))
        }
        Op::PollStream(_) => "poll".into(),
        Op::Grant(lease) => format!("grant {:?}", lease.keys),
        Op::Renew(lease) => format!("renew {:?}", lease.keys),
        Op::Revoke(lease) => format!("revoke {:?}", lease.keys),
        Op::ReadLease(lease) => format!("read {:?}", lease.keys),
    }
}

pub(super) fn messages<'h>(all: impl Iterator<Item = &'h Message>) -> String {
    list(all.filter_map(message))
}

fn message(message: &Message) -> Option<String> {
    if let Message::Progress(revision) = message {
        return Some(format!("progress {revision}"));
    }
    let first = message.changes().next()?.revision;
    let last = message.changes().last()?.revision;
    Some(if first == last { first.to_string() } else { format!("{first}..{last}") })
}

pub(super) fn describe(operation: &Decoded) -> String {
    let reply = match &operation.outcome {
        Outcome::Ok(Reply::Snapshot(reply)) => {
            let entries =
                reply.entries.iter().map(|it| format!("{}@{}", write(&(it.key, it.value)), it.revision));
            let refused =
                if matches!(operation.op, Op::Commit(_)) && !reply.applied { "not applied, " } else { "" };
            format!("{refused}revision {} {}", reply.revision, list(entries))
        }
        Outcome::Ok(Reply::Messages(all)) => list(all.iter().filter_map(|it| message(&Message::of(it)?))),
        Outcome::Ok(Reply::Granted(granted)) => format!("TTL {} ms", granted.ttl_ms),
        Outcome::Ok(Reply::Renewed(ttl_ms)) => format!("TTL {ttl_ms} ms"),
        Outcome::Ok(Reply::Keys(keys)) => format!("{keys:?}"),
        Outcome::Fail(Failure::NotDone(why)) => why.to_string(),
        _ => return request(&operation.op),
    };
    format!("{} → {}", request(&operation.op), reply.trim_end())
}
