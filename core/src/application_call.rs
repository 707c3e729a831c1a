//! The distinct calls of an application, as the history records them at the end of its trial.

use crate::call_fault::Reply;
use crate::fault_log::{self, Noted};
use crate::history::History;
use crate::note::NoteKind;
use crate::origin::Role;
use crate::world::Note;
use serde::{Deserialize, Serialize};

/// The protocol of the calls that could not be decoded, as with TLS.
pub const UNKNOWN_PROTOCOL: &str = "bytes";
/// The name of all calls of a process that has too many different ones.
pub const OTHER_CALLS: &str = "(all other calls)";

/// All calls of one process that have the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ApplicationCall {
    /// The command, or a worker.
    pub caller: String,
    pub protocol: String,
    /// It contains no values.
    pub name: String,
    /// What it does, if it is a script.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    pub requests: u64,
    /// The replies that had a value, those that had none, and the errors.
    pub values: u64,
    pub empty: u64,
    pub errors: u64,
    /// How often the server has sent it unasked.
    pub pushes: u64,
    /// Whether a worker has made it only before the command first ran.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_startup: bool,
    /// In the order in which they first sent it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub senders: Vec<Sender>,
}

/// One way through the project's code that leads to a call. Without a plugin, all occurrences have the same sender.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Sender {
    pub role: Role,
    /// A digest of that way; empty if it is unknown.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub path: String,
    /// Its innermost place, as `path:line`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<String>,
    /// Its first request, its first reply of each kind, and its first reply to a write.
    pub firsts: Vec<Occurrence>,
}

/// One message of a call, in the terms by which a fault finds it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Occurrence {
    /// `None` for a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply: Option<Reply>,
    /// Whether this reply says that data has changed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_write: bool,
    /// Its number among the messages of its kind.
    pub nth: u64,
    /// The test in whose body it occurred, and its number there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_test: Option<(String, u64)>,
}

impl ApplicationCall {
    /// How many replies of this kind it has had.
    pub fn replies(&self, kind: Reply) -> u64 {
        match kind {
            Reply::Value => self.values,
            Reply::Empty => self.empty,
            Reply::Error => self.errors,
            Reply::Push => self.pushes,
        }
    }

    /// The same, or with `None` how many requests.
    pub fn messages(&self, kind: Option<Reply>) -> u64 {
        kind.map_or(self.requests, |kind| self.replies(kind))
    }

    pub fn note(&self) -> Note {
        let texts = [("caller", &self.caller), ("protocol", &self.protocol), ("name", &self.name)];
        let counts = [
            ("requests", self.requests),
            ("values", self.values),
            ("empty", self.empty),
            ("errors", self.errors),
            ("pushes", self.pushes),
        ];
        let mut fields = Vec::from(texts.map(|(name, text)| (name, text.clone())));
        fields.extend(counts.map(|(name, count)| (name, count.to_string())));
        fields.extend(self.is_of_startup.then(|| ("startup", "true".into())));
        fields.extend((!self.detail.is_empty()).then(|| ("detail", self.detail.clone())));
        fields.push(("senders", serde_json::json!(self.senders).to_string()));
        NoteKind::Call.with(fields)
    }

    /// They are in the order in which each was first seen.
    pub fn all(history: &History) -> Vec<ApplicationCall> {
        fault_log::notes(history).iter().filter(|note| note.is(NoteKind::Call)).filter_map(Self::of).collect()
    }

    fn of(note: &Noted) -> Option<ApplicationCall> {
        let count = |name: &str| note.field(name)?.parse().ok();
        Some(ApplicationCall {
            caller: note.field("caller")?.to_owned(),
            protocol: note.field("protocol")?.to_owned(),
            name: note.field("name")?.to_owned(),
            requests: count("requests")?,
            values: count("values")?,
            empty: count("empty")?,
            errors: count("errors")?,
            pushes: count("pushes")?,
            is_of_startup: note.field("startup").is_some(),
            detail: note.field("detail").unwrap_or_default().to_owned(),
            senders: note.json("senders").unwrap_or_default(),
        })
    }
}
