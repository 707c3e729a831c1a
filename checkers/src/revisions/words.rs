//! Operations and writes in the words of etcd's API.

use super::Decoded;
use super::operations::Message;
use elenchus_core::coordination::{Change, Key, Op, Range, Reply, Revision};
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
    let at = range.revision.map(|revision| format!(" at revision {revision}")).unwrap_or_default();
    let limit = range.limit.map(|limit| format!(" limit {limit}")).unwrap_or_default();
    format!("get k{}..k{}{at}{limit}", range.start, range.end)
}

fn request(op: &Op) -> String {
    match op {
        Op::Commit(commit) => {
            let condition =
                commit.if_revision.map(|revision| format!("if {}", state(commit.key(), revision)));
            let read = commit.read.as_ref().map(range);
            match &Vec::from_iter(condition.into_iter().chain(read).chain([command(&commit.writes)]))[..] {
                [alone] if commit.writes.len() == 1 => alone.clone(),
                steps => format!("Txn({})", steps.join(", ")),
            }
        }
        Op::ReadRange(read) => range(read),
        Op::Compact(revision) => format!("compact at revision {revision}"),
        Op::OpenStream(open) => {
            let start =
                |start: &Revision| if *start > 0 { format!("revision {start}") } else { "now".into() };
            format!(
                "watch from {}",
                Vec::from_iter(open.watches.iter().take(ITEMS_MAX).map(start)).join(", ")
            )
        }
        Op::PollStream(_) => "wait for watch events".into(),
        Op::Grant(lease) => format!("grant a lease on keys {:?}", lease.keys),
        Op::Renew(lease) => format!("renew the lease on keys {:?}", lease.keys),
        Op::Revoke(lease) => format!("revoke the lease on keys {:?}", lease.keys),
        Op::ReadLease(lease) => format!("get keys {:?}", lease.keys),
    }
}

/// `put k1=5 k2=5`, `delete k1`
fn command(all: &[(Key, Option<i64>)]) -> String {
    let verb = if all.iter().any(|(_, value)| value.is_some()) { "put " } else { "" };
    format!("{verb}{}", list(all.iter().map(write)))
}

/// What these messages say of one revision, or else of those on both sides of it. `None` if they say nothing.
pub(super) fn events<'h>(messages: impl Iterator<Item = &'h Message>, about: Revision) -> Option<String> {
    let all = Vec::from_iter(messages.flat_map(notifications));
    let nearest = all.iter().position(|(revision, _)| *revision >= about).or(all.len().checked_sub(1))?;
    let first = if all[nearest].0 > about { nearest.saturating_sub(1) } else { nearest };
    let texts = Vec::from_iter(all[first..=nearest].iter().map(|(_, text)| text.as_str()));
    let before = if first > 0 { "… " } else { "" };
    let after = if nearest + 1 < all.len() { " …" } else { "" };
    let plural = if all.len() > 1 { "s" } else { "" };
    Some(format!("watch event{plural}: {before}{}{after}", texts.join(", ")))
}

fn notifications(message: &Message) -> Vec<(Revision, String)> {
    if let Message::Progress(revision) = message {
        return vec![(*revision, format!("progress up to revision {revision}"))];
    }
    let event = |changes: &[Change]| {
        let revision = changes[0].revision;
        let writes = Vec::from_iter(changes.iter().map(|change| (change.key, change.value)));
        (revision, format!("{} at revision {revision}", command(&writes)))
    };
    Vec::from_iter(message.changes()).chunk_by(|one, next| one.revision == next.revision).map(event).collect()
}

pub(super) fn describe(operation: &Decoded) -> String {
    let reply = match &operation.outcome {
        Outcome::Ok(Reply::Snapshot(reply)) => {
            let entries = reply
                .entries
                .iter()
                .map(|it| format!("{} (rev {})", write(&(it.key, it.value)), it.revision));
            let refused =
                if matches!(operation.op, Op::Commit(_)) && !reply.applied { "not applied, " } else { "" };
            format!("{refused}revision {} {}", reply.revision, list(entries))
        }

        Outcome::Ok(Reply::Granted(granted)) => format!("TTL {} ms", granted.ttl_ms),
        Outcome::Ok(Reply::Renewed(ttl_ms)) => format!("TTL {ttl_ms} ms"),
        Outcome::Ok(Reply::Keys(keys)) => format!("{keys:?}"),
        Outcome::Fail(Failure::NotDone(why)) => why.to_string(),
        _ => return request(&operation.op),
    };
    format!("{} → {}", request(&operation.op), reply.trim_end())
}
