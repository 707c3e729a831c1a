//! The distinct calls of an application, as the history records them at the end of its trial.

use crate::call_fault::Reply;
use crate::fault_log::{self, Noted};
use crate::history::History;
use crate::note::NoteKind;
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
        })
    }
}
