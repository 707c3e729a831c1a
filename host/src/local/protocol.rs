//! The messages between the processes of a trial: JSON, one message on each line.
//!
//! The controller requests that the supervisor starts, kills, pauses and resumes nodes; the supervisor
//! answers each request once, after it took effect, and reports nodes that end. It reports to the outer
//! process how the set-up went and how the controller ended.

use super::PrivateTmp;
use super::isolation::Refusal;
use crate::redirect::Redirects;
use elenchus_core::cluster::ProcessCounts;
use elenchus_core::process::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io::{ErrorKind, Read};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::unix::OwnedWriteHalf;
use tokio::sync::mpsc::UnboundedReceiver;

/// How to start a node's process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spawn {
    /// The program (absolute, or found in `PATH`) and its arguments.
    pub argv: Vec<String>,
    /// Variables added to the environment of the controller.
    pub env: Vec<(String, String)>,
    /// Its working directory; `None`: that of the controller.
    pub cwd: Option<PathBuf>,
    /// The name of the user that it runs as; `None`: that of the supervisor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Its private `/tmp`; `None`: that of the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tmp: Option<PrivateTmp>,
    /// The file to which its standard output is appended.
    pub stdout: PathBuf,
    /// The file to which its standard error is appended; may be the same.
    pub stderr: PathBuf,
    /// Variables that are removed from its environment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unset: Vec<String>,
    /// Where its connections go instead.
    #[serde(default, skip_serializing_if = "Redirects::is_empty")]
    pub redirects: Redirects,
    /// Whether it ends with its first process, even if that leaves a daemon behind.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_job: bool,
    /// The size of `stdout` from which the middle of its output is left out. Both streams then go to that file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output_max: Option<u64>,
}

/// How to stop a node gracefully.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct StopRequest {
    /// The name of its stop signal, such as `SIGTERM`.
    pub signal: String,
    /// Whether a command asks the server to stop. Then only the processes that outlive the main one get the signal.
    pub has_command: bool,
    /// The time after which the caller kills the node.
    pub grace: Duration,
}

/// A request of the controller to the supervisor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Request {
    /// Start the node, unless it runs.
    Start {
        /// The node.
        node: NodeId,
        /// Its process.
        spawn: Box<Spawn>,
        /// Where its simulated disk is mounted, if it has one.
        disk: Option<PathBuf>,
    },
    /// Begin to stop it gracefully, unless that has begun; answered at once, with its servers that still run. Its
    /// exit is reported when none of its processes is left.
    ShutDown {
        /// The node.
        node: NodeId,
        /// How.
        stop: StopRequest,
    },
    /// Kill all its processes; answered when none is left.
    Kill {
        /// The node.
        node: NodeId,
    },
    /// As `Kill`, but answered as soon as they have got the signal.
    Signal {
        /// The node.
        node: NodeId,
    },
    /// Stop all its processes; answered when all are stopped.
    Pause {
        /// The node.
        node: NodeId,
    },
    /// Continue all its processes.
    Resume {
        /// The node.
        node: NodeId,
    },
}

impl Request {
    /// The node that it concerns.
    pub fn node(&self) -> &NodeId {
        match self {
            Request::Start { node, .. }
            | Request::ShutDown { node, .. }
            | Request::Kill { node }
            | Request::Signal { node }
            | Request::Pause { node }
            | Request::Resume { node } => node,
        }
    }
}

/// A request with the id of its answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NumberedRequest {
    pub id: u64,
    pub request: Request,
}

/// A message of the supervisor to the controller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Notice {
    /// The request was carried out.
    Done { id: u64, done: RequestOutcome },
    /// The request was not carried out.
    Failed { id: u64, why: String },
    /// A node's process has ended.
    Exit(Exit),
}

/// The state of a node after a request was carried out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RequestOutcome {
    /// Its main process, if it has one.
    pub pid: Option<i32>,
    /// The subreaper of the node, if it runs.
    pub subreaper: Option<i32>,
    /// The processes that were killed or stopped.
    pub processes: ProcessCounts,
    /// Whether its calls of `sync` and `syncfs` do not reach its simulated disk.
    pub misses_syncs: bool,
}

/// A message of a subreaper to the supervisor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum SubreaperNotice {
    /// A message for the controller.
    Notice(Notice),
    /// No process of the node is left. This is the last message.
    Empty {},
}

/// The end of a node's process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    /// The node.
    pub node: NodeId,
    /// The pid of the process in the pid namespace of the controller.
    pub pid: i32,
    /// How it ended.
    pub status: Status,
    /// Whether a request had killed it.
    pub expected: bool,
}

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// It exited with this code.
    Exited(i32),
    /// It was killed by this signal.
    Killed(i32),
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Status::Exited(code) => write!(f, "exited with code {code}"),
            Status::Killed(signal) => write!(f, "was killed by signal {signal}"),
        }
    }
}

/// A report of the supervisor to the outer process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Report {
    /// The testbed is set up; the controller starts.
    Ready,
    /// The kernel refused this step of the set-up. This is the last report.
    Refused(Refusal),
    /// The controller ended; `left` are processes that could not be ended. This is the last report.
    Ended { controller: Status, left: Vec<i32> },
}

/// Encodes a message as one line.
pub(crate) fn encode<T: Serialize>(message: &T) -> Vec<u8> {
    let mut line = serde_json::to_vec(message).expect("messages hold text and numbers only");
    line.push(b'\n');
    line
}

/// Writes the lines until the channel or the socket is closed.
pub(crate) async fn write_lines(mut writer: OwnedWriteHalf, mut lines: UnboundedReceiver<Vec<u8>>) {
    while let Some(line) = lines.recv().await
        && writer.write_all(&line).await.is_ok()
    {}
}

/// Splits a stream of bytes into messages.
#[derive(Debug, Default)]
pub(super) struct Decoder {
    incomplete: Vec<u8>,
}

impl Decoder {
    /// The messages that these bytes complete.
    pub fn push<T: DeserializeOwned>(&mut self, bytes: &[u8]) -> serde_json::Result<Vec<T>> {
        self.incomplete.extend_from_slice(bytes);
        let Some(end) = self.incomplete.iter().rposition(|byte| *byte == b'\n') else { return Ok(vec![]) };
        let rest = self.incomplete.split_off(end + 1);
        let complete = std::mem::replace(&mut self.incomplete, rest);
        complete.split(|byte| *byte == b'\n').filter(|l| !l.is_empty()).map(serde_json::from_slice).collect()
    }

    /// The messages that have arrived on a non-blocking socket, and whether more can follow. The other end is
    /// the same program, so an invalid message means that it is broken, and counts as the end.
    pub fn read<T: DeserializeOwned>(&mut self, mut socket: &UnixStream) -> (Vec<T>, bool) {
        let (mut messages, mut buffer) = (vec![], [0; 1 << 14]);
        loop {
            match socket.read(&mut buffer) {
                Ok(length @ 1..) => match self.push::<T>(&buffer[..length]) {
                    Ok(received) => messages.extend(received),
                    Err(_) => return (messages, false),
                },
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                ended => return (messages, ended.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_decoded_from_pieces_of_any_length() {
        let sent = [
            Notice::Done { id: 1, done: RequestOutcome { pid: Some(4), ..RequestOutcome::default() } },
            Notice::Failed { id: 2, why: "two\nlines".into() },
            Notice::Exit(Exit {
                node: NodeId::new("n1"),
                pid: 4,
                status: Status::Killed(9),
                expected: false,
            }),
        ];
        let bytes: Vec<u8> = sent.iter().flat_map(encode).collect();
        for size in 1..bytes.len() {
            let mut decoder = Decoder::default();
            let got: Vec<Notice> = bytes.chunks(size).flat_map(|c| decoder.push(c).unwrap()).collect();
            assert_eq!(got, sent, "in pieces of {size}");
        }
    }
}
