//! The name of a command, and whether its reply means that it has changed data.

use super::super::digest::Digest;
use super::super::resends::is_resend;
use super::super::{Effect, Found, Kind, Shape, Write, names};
use super::bson::{Document, Field};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

const HANDSHAKE: &str = "hello";
/// These may differ between two attempts of the same write.
const INCIDENTAL_FIELDS: [&[u8]; 8] = [
    b"lsid",
    b"txnNumber",
    b"$clusterTime",
    b"startTransaction",
    b"autocommit",
    b"readConcern",
    b"writeConcern",
    b"maxTimeMS",
];
/// With these, an update changes a document again when it is repeated.
const CUMULATIVE_OPERATORS: [&[u8]; 4] = [b"$inc\0", b"$mul\0", b"$push\0", b"$pop\0"];
/// The table is emptied when it is full, and further writes of one transaction are not reported.
const TRANSACTIONS_MAX: usize = 1 << 10;
const WRITES_MAX: usize = 256;

/// The writes of each open transaction. A driver may send them on any connection, so the whole process shares one table.
static TRANSACTIONS: Mutex<BTreeMap<u64, Vec<Write>>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verb {
    Insert,
    Update,
    Delete,
    FindAndModify,
    BulkWrite,
    Commit,
    Abort,
    Other,
}

/// What the session and the `txnNumber` of a command stand for. Each has their digest.
#[derive(Clone, Copy)]
enum Attempt {
    Plain,
    /// The server recognises the command when it gets it again.
    Retryable(u64),
    InTransaction(u64),
}

/// What is remembered about a command until its reply.
pub(super) struct Command {
    pub name: String,
    verb: Verb,
    attempt: Attempt,
    digest: u64,
    is_idempotent: bool,
}

impl Command {
    pub fn handshake() -> Command {
        Command {
            name: HANDSHAKE.into(),
            verb: Verb::Other,
            attempt: Attempt::Plain,
            digest: 0,
            is_idempotent: true,
        }
    }

    /// `digest` has the part of the message that was not kept.
    pub fn read(body: Document<'_>, sequences: &[&[u8]], mut digest: Digest) -> Command {
        let essential = body.filter(|field| !INCIDENTAL_FIELDS.contains(&field.name));
        let parts = Vec::from_iter(
            essential.flat_map(|field| [field.name, field.value]).chain(sequences.iter().copied()),
        );
        parts.iter().for_each(|part| digest.field(part));
        let verb = verb(body);
        let is_cumulative = |part: &&[u8]| {
            CUMULATIVE_OPERATORS
                .iter()
                .any(|operator| part.windows(operator.len()).any(|bytes| bytes == *operator))
        };
        let is_idempotent = match verb {
            Verb::Insert | Verb::BulkWrite => false,
            Verb::Update | Verb::FindAndModify => !parts.iter().any(is_cumulative),
            Verb::Delete | Verb::Commit | Verb::Abort | Verb::Other => true,
        };
        Command { name: name(body), verb, attempt: attempt(body), digest: digest.finish(), is_idempotent }
    }

    pub fn answer(self, reply: Document<'_>) -> Found {
        // After a long batch, `ok` is not kept.
        let has_failed = reply.get("ok").is_some_and(Field::is_zero);
        let has_written = self.has_written(reply);
        let shape = match self.verb {
            _ if has_failed || reply.get("writeErrors").is_some() => Shape::Error,
            Verb::Other if has_empty_batch(reply) => Shape::Empty,
            Verb::Other | Verb::Commit | Verb::Abort => Shape::Value,
            _ if has_written => Shape::Value,
            _ => Shape::Empty,
        };
        let mut found = Found::new(Kind::Reply(shape), self.name.clone());
        match (self.verb, self.attempt) {
            (Verb::Other, _) => {}
            (Verb::Commit | Verb::Abort, _) if has_failed => {}
            // The driver's second commit finds nothing left.
            (Verb::Commit, Attempt::InTransaction(id)) => {
                found.effect = Effect::of(transactions().remove(&id).unwrap_or_default());
            }
            (Verb::Abort, Attempt::InTransaction(id)) => _ = transactions().remove(&id),
            (_, Attempt::Retryable(id)) if has_written && is_resend(Digest::of_all(&[id, self.digest])) => {}
            _ if !has_written => found.request = Some(self.digest),
            (_, Attempt::InTransaction(id)) => {
                add_to_transaction(id, self.write(reply));
                found.effect = Effect::Uncommitted;
            }
            _ => {
                found.request = Some(self.digest);
                found.effect = Effect::Committed(vec![self.write(reply)]);
            }
        }
        found
    }

    fn has_written(&self, reply: Document<'_>) -> bool {
        match self.verb {
            Verb::Insert | Verb::Delete => reply.counts("n"),
            Verb::Update => reply.counts("nModified") || !reply.inner("upserted").is_empty(),
            Verb::FindAndModify => reply.inner("lastErrorObject").counts("n"),
            Verb::BulkWrite => {
                ["nInserted", "nModified", "nUpserted", "nDeleted"].iter().any(|count| reply.counts(count))
            }
            Verb::Commit | Verb::Abort | Verb::Other => false,
        }
    }

    /// A `findAndModify` that finds another document, as when it takes a job, is another write.
    fn write(&self, reply: Document<'_>) -> Write {
        let digest = match reply.inner("value").get("_id") {
            Some(id) => Digest::of_all(&[self.digest, Digest::of(id.value)]),
            None => self.digest,
        };
        Write { call: self.name.clone(), digest, is_idempotent: self.is_idempotent }
    }
}

fn verb(mut body: Document<'_>) -> Verb {
    match body.next().map(|field| field.name).unwrap_or_default() {
        b"insert" => Verb::Insert,
        b"update" => Verb::Update,
        b"delete" => Verb::Delete,
        b"findAndModify" | b"findandmodify" => Verb::FindAndModify,
        b"bulkWrite" => Verb::BulkWrite,
        b"commitTransaction" => Verb::Commit,
        b"abortTransaction" => Verb::Abort,
        _ => Verb::Other,
    }
}

/// The command and its collection.
fn name(body: Document<'_>) -> String {
    // Some drivers send the documents first.
    let Some(first) = body.into_iter().next() else { return "a long command".into() };
    let verb = names::identifier(first.name);
    let collection = match verb.as_str() {
        "isMaster" | "ismaster" => return HANDSHAKE.into(),
        "getMore" => body.get("collection").and_then(Field::text),
        // The text is the name of a user or a role.
        _ if verb.contains("User") || verb.contains("Role") || verb == "usersInfo" => None,
        _ => first.text(),
    };
    names::shortened(format!("{verb} {}", collection.map(names::word).unwrap_or_default()).trim_end())
}

fn attempt(body: Document<'_>) -> Attempt {
    let (Some(session), Some(number)) = (body.get("lsid"), body.get("txnNumber")) else {
        return Attempt::Plain;
    };
    let id = Digest::of(&[session.value, number.value].concat());
    if body.get("autocommit").is_some() { Attempt::InTransaction(id) } else { Attempt::Retryable(id) }
}

fn has_empty_batch(reply: Document<'_>) -> bool {
    let cursor = reply.inner("cursor");
    !cursor.is_empty() && cursor.inner("firstBatch").is_empty() && cursor.inner("nextBatch").is_empty()
}

fn add_to_transaction(id: u64, write: Write) {
    let mut transactions = transactions();
    if transactions.len() >= TRANSACTIONS_MAX {
        transactions.clear();
    }
    let writes = transactions.entry(id).or_default();
    if writes.len() < WRITES_MAX {
        writes.push(write);
    }
}

fn transactions() -> MutexGuard<'static, BTreeMap<u64, Vec<Write>>> {
    TRANSACTIONS.lock().unwrap_or_else(PoisonError::into_inner)
}
