//! The requests of the `revisions` and `lease` workloads, which `docs/reference/coordination.md` describes.
//!
//! They are no variants of [`Request`](crate::client::Request), but travel through
//! [`Client::call_custom`](crate::client::Client::call_custom), in the form that they have in a history.

mod deserializer;
mod vocabulary;

pub use vocabulary::{Coordination, send, serve};

use serde::{Deserialize, Serialize};

/// The number of a key. [`key_name`] gives its name in the store.
pub type Key = u32;
/// A position in the order of all writes. Zero is before the first.
pub type Revision = i64;

/// Names sort as their numbers do.
pub fn key_name(prefix: &str, key: Key) -> String {
    format!("{prefix}{key:010}")
}

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Op {
    Commit(Commit),
    ReadRange(Range),
    Compact(Revision),
    OpenStream(Open),
    PollStream(Poll),
    Grant(Lease),
    Renew(Lease),
    Revoke(Lease),
    ReadLease(Lease),
}

/// A transaction with either puts or one delete. A delete has no value to recognise it by, and
/// placing indeterminate ones that have further effects would need an exponential search.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Commit {
    /// `None` deletes the key. No key gets the same value twice.
    pub writes: Vec<(Key, Option<i64>)>,
    /// The revision of the first key's last put, or zero if that key must be absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub if_revision: Option<Revision>,
    /// What is read before the writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<Range>,
}

impl Commit {
    /// The key of the condition.
    pub fn key(&self) -> Key {
        self.writes[0].0
    }

    pub fn is_delete(&self) -> bool {
        self.writes[0].1.is_none()
    }
}

/// The keys from `start` up to but excluding `end`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Range {
    pub start: Key,
    pub end: Key,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<Revision>,
}

impl Range {
    pub fn of(key: Key) -> Range {
        Range { start: key, end: key.saturating_add(1), ..Range::default() }
    }

    /// Where the next page starts, if these entries fill the limit.
    pub fn next_page(&self, entries: &[Change]) -> Option<Key> {
        let last = entries.last().filter(|_| self.limit == Some(entries.len() as u32))?;
        last.key.checked_add(1).filter(|next| *next < self.end)
    }
}

/// Replaces the client's stream of this number. Each watch covers all keys.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Open {
    pub stream: u32,
    /// The first revision of each watch, or zero for the one after its creation.
    pub watches: Vec<Revision>,
    pub wait_ms: u64,
}

/// Waits for a message, and returns those that have arrived.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Poll {
    pub stream: u32,
    /// Whether a progress notification is requested first.
    pub progress: bool,
    pub limit: usize,
    pub wait_ms: u64,
}

/// A lease with its keys, which no other lease has.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lease {
    pub keys: Vec<Key>,
    /// The TTL that the grant asks for.
    pub ttl_ms: u64,
    /// What the grant returned, if anything.
    #[serde(default)]
    pub id: String,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Reply {
    Done,
    Snapshot(Snapshot),
    Messages(Vec<Message>),
    Granted(Granted),
    /// The new TTL in milliseconds.
    Renewed(u64),
    /// The keys of a lease that exist.
    Keys(Vec<Key>),
}

/// The reply to a commit or a range read.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Snapshot {
    /// The store's revision after the request.
    pub revision: Revision,
    /// Whether a commit wrote. If not, `entries` has its first key, unless that is absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub applied: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entries: Vec<Change>,
}

/// An event of a watch, or the last put of a key in a range.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(into = "(Key, Option<i64>, Revision)", deny_unknown_fields)]
pub struct Change {
    pub key: Key,
    pub value: Option<i64>,
    pub revision: Revision,
}

impl Change {
    /// A change as a store has it. Damaged text becomes a number that no client writes, for the checker to report.
    pub fn stored(prefix: &str, name: &str, text: Option<&str>, revision: Revision) -> Change {
        let key = name.strip_prefix(prefix).and_then(|number| number.parse().ok()).unwrap_or(Key::MAX);
        Change { key, value: text.map(|text| text.parse().unwrap_or(-1)), revision }
    }
}

impl From<Change> for (Key, Option<i64>, Revision) {
    fn from(change: Change) -> Self {
        (change.key, change.value, change.revision)
    }
}

/// A message of a stream. `watch` is a position in [`Open::watches`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Message {
    Created {
        watch: usize,
        revision: Revision,
    },
    Events {
        watch: usize,
        changes: Vec<Change>,
    },
    /// Every created watch has delivered all events up to this revision.
    Progress(Revision),
    /// The watch has ended, because the revisions before this one are gone.
    Compacted {
        watch: usize,
        revision: Revision,
    },
    /// The stream has ended, for this reason.
    Closed(String),
}

impl Message {
    pub fn changes(&self) -> &[Change] {
        if let Message::Events { changes, .. } = self { changes } else { &[] }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Granted {
    pub id: String,
    /// The TTL that the server chose.
    pub ttl_ms: u64,
}
