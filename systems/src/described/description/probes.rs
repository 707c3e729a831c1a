//! The keys `ready` and `leader` of `[cluster]`.

use elenchus_core::quantity::Span;
use elenchus_core::system::LEADER_TIMEOUT;
use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How to test that a node answers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Ready {
    /// It is ready when it runs.
    #[default]
    Started,
    /// It accepts connections at this address: `{ip}:{port.client}`.
    Tcp(String),
    /// A GET of this URL is answered with 2xx.
    Http(String),
    /// Its output contains this text.
    Log(String),
    /// This command ends with 0.
    Command(Vec<String>),
}

/// How to test whether a node leads, by its answer in JSON. Without `http` and `command`, the client is asked.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct LeaderProbe {
    /// The URL of the request.
    #[serde(default)]
    pub http: Option<String>,
    /// The body of a POST; without it the request is a GET.
    #[serde(default)]
    pub post: Option<String>,
    /// The command that prints the answer, instead of a request.
    #[serde(default)]
    pub command: Option<Vec<String>>,
    /// The pointer (RFC 6901) to the value in the answer that names the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The node leads if the value equals this: a text with placeholders, or a pointer to another value in
    /// the answer (`/header/member_id`).
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "crate::scalar::optional_text"
    )]
    pub is: Option<String>,
    /// The pointer to the term (epoch, view).
    #[serde(default)]
    pub term: Option<String>,
    /// How long a node may take to answer; by default [`LEADER_TIMEOUT`], or 1 s for a command or the client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Span>,
    /// Whether there is a leader only after `setup`. With `false`, `setup` waits for one; by default it waits briefly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_setup: Option<bool>,
    /// The pause between two probes of a node; by default 100 ms, or more if they are slow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval: Option<Span>,
}

/// An interpreter needs most of [`LEADER_TIMEOUT`] just to start.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(1);

impl LeaderProbe {
    pub(crate) fn asks_client(&self) -> bool {
        self.http.is_none() && self.command.is_none()
    }

    pub(super) fn check(&self) -> Result<(), &'static str> {
        let reads_json =
            self.leader.is_some() || self.is.is_some() || self.term.is_some() || self.post.is_some();
        match (&self.http, &self.command) {
            (None, None) if !reads_json => Ok(()),
            (None, None) | (Some(_), Some(_)) => Err("needs either `http` or `command`"),
            _ if self.leader.is_none() => Err("missing field `leader`"),
            _ if self.is.is_none() => Err("missing field `is`"),
            _ => Ok(()),
        }
    }

    /// `timeout`, or its default.
    pub fn time_limit(&self) -> Duration {
        let default = if self.http.is_none() { COMMAND_TIMEOUT } else { LEADER_TIMEOUT };
        self.timeout.map_or(default, |span| span.0)
    }
}

/// Replaces an error about the form of the value by a list of the possible forms. Other errors are
/// more precise and stay.
pub(super) fn ready<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Ready, D::Error> {
    let forms = "expected \"started\" or one of { tcp = \"{ip}:{port.client}\" }, { http = \"URL\" }, { log = \
         \"TEXT\" }, { command = [\"PROGRAM\"] }";
    Ready::deserialize(deserializer).map_err(|error| {
        if error.to_string().contains("exactly 1 element") { Error::custom(forms) } else { error }
    })
}
