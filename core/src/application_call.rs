//! The distinct calls of an application, as the history records them at the end of its trial.

use crate::call_fault::{Action, Reply};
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
/// The server of the calls to any HTTP service that the application has started itself. Their ports differ in each run.
pub const LOCAL_HTTP: &str = "http";

/// All calls of one process to one server that have the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ApplicationCall {
    /// The command, or a worker.
    pub caller: String,
    /// One of several known systems, or [`LOCAL_HTTP`]. It is empty for the only system of a trial.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub server: String,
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

/// One way through the project's code and a library that leads to a call. Without a plugin, all occurrences have the same
/// sender.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Sender {
    pub role: Role,
    /// A digest of that way; empty if it is unknown.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub path: String,
    /// Its places as `path:line`, innermost first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub frames: Vec<String>,
    /// Drivers differ in what they retry, so the same lines are another way with another one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub library: String,
    /// Whether `--changed-since` has left it out.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_unchanged: bool,
    /// Its first request, its first reply of each kind, and its first reply to a write.
    pub firsts: Vec<Occurrence>,
}

/// What a reply says about the server's data, from the least that a fault can harm to the most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    #[default]
    None,
    /// It has changed in a transaction that is still open.
    Uncommitted,
    /// Writes have taken effect, and repeating them would leave the same data.
    Idempotent,
    Committed,
}

impl Change {
    pub fn is_none(&self) -> bool {
        *self == Change::None
    }
}

/// One message of a call, in the terms by which a fault finds it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Occurrence {
    /// `None` for a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply: Option<Reply>,
    #[serde(skip_serializing_if = "Change::is_none")]
    pub change: Change,
    /// The errors with which a real server could have answered it, given the state of its transaction.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub refusals: Vec<Action>,
    /// Its number among the messages of its kind.
    pub nth: u64,
    /// The test in whose body it occurred, and its number there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_test: Option<(String, u64)>,
    /// A few of the tests during which such a message occurred, with the best one for a fault first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<String>,
}

impl Occurrence {
    pub fn is_write(&self) -> bool {
        !self.change.is_none()
    }

    /// Whether the two are the same message of one sender, in whatever run.
    pub fn is_like(&self, other: &Occurrence) -> bool {
        self.reply == other.reply && self.is_write() == other.is_write()
    }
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

    /// Whether a fault can stop its server. A service that the application has started is not the trial's to stop.
    pub fn has_stoppable_server(&self) -> bool {
        self.server != LOCAL_HTTP
    }

    /// Its caller, and its server if that has a name: `worker → redis`.
    pub fn parties(&self) -> String {
        if self.server.is_empty() {
            self.caller.clone()
        } else {
            format!("{} → {}", self.caller, self.server)
        }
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
        fields.extend((!self.server.is_empty()).then(|| ("server", self.server.clone())));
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
            server: note.field("server").unwrap_or_default().to_owned(),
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
