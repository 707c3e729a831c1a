//! How `elenchus fault` and `elenchus up` talk to a running trial: one line of JSON each way, on a Unix socket.
//!
//! The socket is in a directory of the trial that only its user can enter.

pub(crate) use super::environment::Environment;

use elenchus_core::fault::Fault;
use elenchus_host::redirect::guard::with_short_path;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::time::Duration;

/// The environment variable with the directory of the trial in which a process runs.
pub(crate) const TRIAL_VARIABLE: &str = "ELENCHUS_TRIAL_DIR";
const DIRECTORY: &str = "control";
const SOCKET: &str = "socket";

/// Each has the type of its answer.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Request {
    /// [`Status`]
    Status,
    /// [`Environment`]
    Environment,
    /// [`RequestedFault`], once it is in force.
    Inject { fault: Box<Fault>, lasts: Option<Duration> },
    /// [`Healed`]. Without an id, it is about all requested faults.
    Heal { id: Option<u32> },
    /// Nothing. The trial records that a fault was asked for in vain, since a test may ignore the exit code.
    Refused { why: String },
    /// Nothing. The trial of `elenchus up` then ends.
    Stop,
}

/// What `elenchus fault --json` prints.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Status {
    pub nodes: Vec<Node>,
    /// The nodes that say they lead. An isolated one may be wrong. `None` if the campaign has no way to ask.
    pub leaders: Option<Vec<String>>,
    pub workers: Vec<String>,
    /// The requested faults that are in force.
    pub faults: Vec<RequestedFault>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Node {
    pub node: String,
    /// Where the user reaches each of its ports.
    pub addresses: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RequestedFault {
    pub id: u32,
    pub fault: String,
    pub nodes: Vec<String>,
    pub proof: String,
    /// Whether it is known to have had an effect. For most faults, only healing shows that.
    pub hit: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Healed {
    pub healed: Vec<RequestedFault>,
    /// The nodes and workers that did not become ready afterwards.
    pub not_ready: Vec<String>,
}

fn with_path<T>(trial: &Path, open: impl FnOnce(String) -> io::Result<T>) -> io::Result<T> {
    with_short_path(&trial.join(DIRECTORY).join(SOCKET), open)
}

pub(super) fn listen(trial: &Path) -> io::Result<UnixListener> {
    DirBuilder::new().mode(0o700).create(trial.join(DIRECTORY))?;
    with_path(trial, UnixListener::bind)
}

pub(super) fn remove_socket(trial: &Path) {
    // A socket that is left refuses connections.
    let _ = fs::remove_file(trial.join(DIRECTORY).join(SOCKET));
    let _ = fs::remove_dir(trial.join(DIRECTORY));
}

/// Whether the trial in this directory takes requests now.
pub(crate) fn is_listening(trial: &Path) -> bool {
    with_path(trial, UnixStream::connect).is_ok()
}

/// Sends a request to the trial in this directory, and waits for its answer.
pub(crate) fn ask<T: DeserializeOwned>(trial: &Path, request: &Request) -> Result<T, String> {
    let exchange = || {
        let mut socket = with_path(trial, UnixStream::connect)?;
        socket.write_all(format!("{}\n", serde_json::to_string(request)?).as_bytes())?;
        let mut answer = String::new();
        BufReader::new(socket).read_line(&mut answer)?;
        io::Result::Ok(answer)
    };
    let ended = || format!("the trial in {} is not running", trial.display());
    match exchange() {
        Ok(answer) if answer.is_empty() => Err(ended()),
        Ok(answer) => serde_json::from_str(&answer)
            .map_err(|error| format!("the trial's answer is invalid: {error}"))?,
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            Err(format!("the trial in {} belongs to another user", trial.display()))
        }
        Err(_) => Err(ended()),
    }
}
