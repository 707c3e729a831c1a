//! A fault at one call of an application, and what the proxy saw of it (`docs/reference/call-faults.md`).

use crate::application_call::{ApplicationCall, LOCAL_HTTP};
use crate::code_span::code;
use crate::command_run::{COMMAND, CommandRun};
use crate::fault_log;
use crate::history::History;
use crate::note::NoteKind;
use crate::origin::Origin;
use crate::world::Note;
use serde::{Deserialize, Serialize};
use std::fmt;

/// In the `call` of a fault, it stands for a random part of a name.
pub const ANY: &str = "<any>";

/// What happens at the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    LoseRequest,
    LoseReply,
    Reset,
    DelayReply,
    Silence,
    Restart,
    Outage,
    Failover,
    KillCaller,
    Conflict,
    ReadOnly,
    #[serde(rename = "http-429")]
    Http429,
    #[serde(rename = "http-503")]
    Http503,
}

impl Action {
    pub const ALL: [Action; 13] = [
        Action::LoseRequest,
        Action::LoseReply,
        Action::Reset,
        Action::DelayReply,
        Action::Silence,
        Action::Restart,
        Action::Outage,
        Action::Failover,
        Action::KillCaller,
        Action::Conflict,
        Action::ReadOnly,
        Action::Http429,
        Action::Http503,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Action::LoseRequest => "lose-request",
            Action::LoseReply => "lose-reply",
            Action::Reset => "reset",
            Action::DelayReply => "delay-reply",
            Action::Silence => "silence",
            Action::Restart => "restart",
            Action::Outage => "outage",
            Action::Failover => "failover",
            Action::KillCaller => "kill-caller",
            Action::Conflict => "conflict",
            Action::ReadOnly => "read-only",
            Action::Http429 => "http-429",
            Action::Http503 => "http-503",
        }
    }

    pub fn stops_server(self) -> bool {
        matches!(self, Action::Restart | Action::Outage | Action::Failover)
    }

    /// Whether a worker can do nothing while it lasts.
    pub fn stops_work(self) -> bool {
        self.stops_server() || self == Action::KillCaller
    }

    /// Whether it may last for many seconds.
    pub fn is_slow(self) -> bool {
        matches!(self, Action::DelayReply | Action::Silence | Action::Outage | Action::Failover)
    }

    /// Whether it happens instead of the request, and not instead of the reply.
    pub fn is_at_request(self) -> bool {
        self == Action::LoseRequest || self.stops_server() || self.is_refusal()
    }

    /// Whether the server answers the request with an error instead of carrying it out.
    pub fn is_refusal(self) -> bool {
        matches!(self, Action::Conflict | Action::ReadOnly | Action::Http429 | Action::Http503)
    }
}

/// A kind of message from the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reply {
    Value,
    Empty,
    Error,
    /// The server has sent it unasked.
    Push,
}

impl Reply {
    pub const ALL: [Reply; 4] = [Reply::Value, Reply::Push, Reply::Empty, Reply::Error];

    pub fn name(self) -> &'static str {
        match self {
            Reply::Value => "value",
            Reply::Empty => "empty",
            Reply::Error => "error",
            Reply::Push => "push",
        }
    }
}

/// An item of `application.call-faults`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CallFault {
    pub action: Action,
    /// The command, or a worker.
    #[serde(default = "command", skip_serializing_if = "is_command")]
    pub caller: String,
    /// Only the calls to this server count; by default, those to any system of the trial do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The name of the call.
    pub call: String,
    /// Only the calls in the body of this test count; by default, all do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test: Option<String>,
    /// Only replies of this kind count; by default, all do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reply: Option<Reply>,
    /// Which occurrence it hits, counted from the start of the trial, or from the previous fault.
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub nth: u64,
}

fn command() -> String {
    COMMAND.into()
}

fn is_command(caller: &str) -> bool {
    caller == COMMAND
}

fn first() -> u64 {
    1
}

fn is_first(nth: &u64) -> bool {
    *nth == 1
}

impl CallFault {
    /// At the first occurrence of a call, whatever its reply.
    pub fn at(action: Action, caller: &str, call: &str) -> CallFault {
        CallFault {
            action,
            caller: caller.into(),
            server: None,
            call: call.into(),
            test: None,
            reply: None,
            nth: 1,
        }
    }

    /// The same for a recorded call, with its server.
    pub fn at_call(action: Action, call: &ApplicationCall) -> CallFault {
        let server = (!call.server.is_empty()).then(|| call.server.clone());
        CallFault { server, ..CallFault::at(action, &call.caller, &call.name) }
    }

    /// Its server as [`ApplicationCall::server`] has it.
    pub fn server_name(&self) -> &str {
        self.server.as_deref().unwrap_or_default()
    }

    /// Whether the calls to this server count. Those to a local HTTP service count only if the fault says so.
    pub fn is_aimed_at(&self, server: &str) -> bool {
        match &self.server {
            Some(own) => own == server,
            None => server != LOCAL_HTTP,
        }
    }

    /// Its call in a sentence, with the server if that has a name.
    pub fn object(&self) -> String {
        let call = code(&self.call);
        let preposition = if self.reply == Some(Reply::Push) { "from" } else { "to" };
        match self.server.as_deref() {
            None => call,
            Some(LOCAL_HTTP) => format!("{call} {preposition} a local HTTP service"),
            Some(system) => format!("{call} {preposition} {system}"),
        }
    }

    /// `the command`, or the worker's name in a sentence.
    pub fn subject(&self) -> String {
        match self.caller.as_str() {
            COMMAND | "worker" => format!("the {}", self.caller),
            name => format!("the worker `{name}`"),
        }
    }
}

/// What happens, as a clause in the past tense.
impl fmt::Display for CallFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = self.subject();
        let occurrence = match (self.nth, &self.test) {
            (1, None) => String::new(),
            (1, Some(test)) => format!(" (in {})", code(test)),
            (nth, None) => format!(" (occurrence {nth})"),
            (nth, Some(test)) => format!(" (occurrence {nth} in {})", code(test)),
        };
        let call = self.object();
        let request = format!("{subject}'s {call}{occurrence}");
        let reply = match self.reply {
            Some(Reply::Push) => format!("the push {call}{occurrence} to {subject}"),
            Some(Reply::Error) => format!("the error in reply to {request}"),
            _ => format!("the reply to {request}"),
        };
        match self.action {
            Action::LoseRequest => write!(f, "{request} was lost, and its connection closed"),
            Action::LoseReply => write!(f, "{reply} was lost, and its connection closed"),
            Action::Reset => write!(f, "{reply} was lost, and its connection reset"),
            Action::DelayReply => write!(f, "{reply} was delayed"),
            Action::Silence => write!(f, "the connection went silent before {reply}"),
            Action::Restart => write!(f, "the server restarted at {request}"),
            Action::Outage => write!(f, "an outage of the server began at {request}"),
            Action::Failover => write!(f, "the cluster failed over at {request}"),
            Action::KillCaller => write!(f, "{reply} was lost, because {subject} was killed"),
            Action::Conflict => write!(f, "{request} failed with a deadlock or a serialization failure"),
            Action::ReadOnly => write!(f, "{request} failed, because its connection had become read-only"),
            Action::Http429 => write!(f, "{request} was answered with 429 Too Many Requests"),
            Action::Http503 => write!(f, "{request} was answered with 503 Service Unavailable"),
        }
    }
}

/// What a fault at a message costs the caller, as far as the protocol tells.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Loss {
    #[default]
    Unknown,
    /// A job stays in its queue: the call has not yet taken it, or its transaction with `SKIP LOCKED` is still open.
    Turn,
    /// An item that the server no longer has, as after `BLPOP`.
    Item,
    /// A key of Redis that would have expired anyway, or only the handshake of a connection to Redis.
    CacheEntry,
}

/// A fault that has reached its call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Hit {
    pub fault: CallFault,
    /// Where the call came from.
    #[serde(default)]
    pub origin: Origin,
    /// What the call does, if it is a script.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// For how long the command's run went on after it.
    pub before_end_ms: u64,
    /// For how long it was in force; `None` if it still was when that run ended.
    pub lasted_ms: Option<u64>,
    /// Whether the caller closed a silent or delayed connection.
    pub has_given_up: bool,
    /// The call that the caller sent on that connection after it had waited, and before the delayed reply came.
    pub overtaken_by: Option<String>,
    /// The write that the server had run before the fault, and then ran again with the same values.
    pub repeated_write: Option<String>,
    /// The write that the server had committed, and that the same call in the code then sent again, as a driver's retry does.
    pub resent_write: Option<String>,
    /// After what time the same call in the code had a reply on another connection, as when a driver retries.
    /// Errors count only until it has had another reply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retried_after_ms: Option<u64>,
    /// The write that another connection committed during a delay, and the delayed caller afterwards.
    pub raced_write: Option<String>,
    #[serde(default)]
    pub loss: Loss,
    /// Whether the caller sent nothing after it in the same test, except for a rollback.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_last_call: bool,
}

impl Hit {
    /// For how long a stopped server has kept the command from a call that then succeeded.
    pub fn held_up_ms(&self) -> Option<u64> {
        let is_at_command = self.fault.action.stops_server() && self.fault.caller == COMMAND;
        if is_at_command && self.repeated_write.is_none() { self.retried_after_ms } else { None }
    }
}

/// Whether a run speaks for itself. Either it has failed, and its faults have done nothing that only a run without them
/// could put in proportion; or it has passed in full, and they have only cost it time.
pub fn needs_no_comparison(run: &CommandRun, hits: &[Hit]) -> bool {
    if run.failure.is_none() {
        let was_waited_out = |hit: &Hit| hit.fault.action == Action::DelayReply && !hit.has_given_up;
        return run.tests.skipped == 0
            && hits.iter().all(|hit| was_waited_out(hit) && hit.raced_write.is_none());
    }
    let first = run.tests.failures.first();
    let has_died = first.is_some_and(|first| first.chain.iter().any(|error| error.is_from_socket));
    let may_be_late = |hit: &Hit| {
        let is_beside_test = first.is_some_and(|first| hit.origin.is_apart_from(&first.frames));
        is_beside_test || hit.held_up_ms().is_some()
    };
    hits.iter().all(|hit| hit.repeated_write.is_none() && (has_died || !may_be_late(hit)))
}

/// A message of a caller that has had a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    pub caller: String,
    /// The connections of a trial are numbered from 1.
    pub connection: u64,
    pub call: String,
    /// `None` for a request.
    pub reply: Option<Reply>,
    /// The fault that has hit it.
    pub fault: Option<Action>,
}

/// The longest time after a fault for which a call had no value in reply, and then had one again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lull {
    pub caller: String,
    pub call: String,
    pub ms: u64,
}

/// What became of a trial's call faults, up to the end of the command's first run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallFaultLog {
    pub hits: Vec<Hit>,
    /// The last messages before each fault, and the first ones after it.
    pub exchange: Vec<Step>,
    /// The calls of all processes after the first fault.
    pub recovery: Vec<ApplicationCall>,
    pub lulls: Vec<Lull>,
    /// Whether the next fault reached its call, but was a refusal that no real server would give there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_next_impossible: bool,
}

impl CallFaultLog {
    pub fn note(&self) -> Note {
        let json = serde_json::to_string(self).expect("it is plain data");
        NoteKind::CallFaultLog.with(vec![("json", json)])
    }

    pub fn of(history: &History) -> Option<CallFaultLog> {
        let notes = fault_log::notes(history);
        let note = notes.iter().find(|note| note.is(NoteKind::CallFaultLog))?;
        note.json("json")
    }
}
