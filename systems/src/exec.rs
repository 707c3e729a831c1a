//! Clients that are programs of the user, in any language, which exchange one JSON object per line.
//!
//! The program reads requests on its standard input and answers each on its standard output;
//! `docs/reference/client-protocol.md` describes the protocol. It is started for each connection and ends with it, unless
//! its greeting says that it serves them all.
//!
//! | module | purpose |
//! |---|---|
//! | `options` | the keys of `[cluster.client]` |
//! | `capabilities` | asks a program what it implements |
//! | `launcher` | decides when a connection needs a new process |
//! | `process` | a running program |
//! | `multiplexer` | one that serves many connections |
//! | `client` | one connection, in either kind of process |
//! | `protocol` | encodes requests and decodes answers |

pub mod capabilities;
mod client;
mod launcher;
mod multiplexer;
pub(crate) mod options;
pub(crate) mod process;
pub(crate) mod protocol;

pub(crate) use client::ExecClient;

use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector};
use elenchus_core::outcome::Cause;
use elenchus_core::process::{NodeId, Process};
use elenchus_host::redirect::Redirects;
use launcher::Launcher;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

/// The node of a client, as `open` describes it to the program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its name.
    pub name: String,
    /// Its address.
    pub ip: String,
    /// `host:port` of each of its ports.
    pub addresses: BTreeMap<String, String>,
}

/// The client program for one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// Program and arguments.
    pub command: Vec<String>,
    /// The node.
    pub node: Node,
    /// The file to which its standard error is appended; `None`: that of this process.
    pub log: Option<PathBuf>,
}

/// What Elenchus adds to the log of a client program that has failed, before its exit status. Only this shows a fatal
/// signal, and that an exception was not caught.
pub const EXIT_LINE: &str = "elenchus: the client failed: ";

impl Program {
    fn log_exit(&self, status: ExitStatus) {
        if self.log.is_some() && !status.success() {
            self.log_line(&format!("{EXIT_LINE}{status}"));
        }
    }

    /// Adds a line to its standard error. The log only explains, so a failure is ignored.
    pub(crate) fn log_line(&self, line: &str) {
        if line.trim().is_empty() {
            return;
        }
        let line = format!("{}\n", line.trim_end());
        let _ = match &self.log {
            Some(path) => std::fs::OpenOptions::new()
                .append(true)
                .open(path)
                .and_then(|mut log| log.write_all(line.as_bytes())),
            None => std::io::stderr().write_all(line.as_bytes()),
        };
    }

    /// Adds the last line of its standard error to the reason why it did not open.
    fn with_last_output(&self, why: &Cause) -> Cause {
        let Some(path) = &self.log else { return why.clone() };
        let output = std::fs::read(path).unwrap_or_default();
        let output =
            String::from_utf8_lossy(&output[output.len().saturating_sub(LAST_OUTPUT_MAX)..]).into_owned();
        match output.lines().rfind(|line| !line.trim().is_empty() && !line.starts_with(EXIT_LINE)) {
            Some(last) => format!("{why}; its last output: {} ({})", last.trim(), path.display()).into(),
            None => why.clone(),
        }
    }
}

/// How many bytes are read from the end of its output.
const LAST_OUTPUT_MAX: usize = 8 << 10;

/// Opens clients by starting programs.
#[derive(Clone, Debug)]
pub struct ExecConnector {
    programs: Vec<Program>,
    capabilities: Vec<Capability>,
    start_limit: Duration,
    launcher: Arc<Launcher>,
}

/// How long a program may take to start and to open its connection, unless another limit is set.
pub const START_LIMIT: Duration = Duration::from_secs(10);

impl ExecConnector {
    /// A connector to the nodes of these programs, with their capabilities.
    pub fn new(programs: Vec<Program>, capabilities: Vec<Capability>) -> ExecConnector {
        let launcher = Launcher::new(Redirects::default());
        ExecConnector { programs, capabilities, start_limit: START_LIMIT, launcher }
    }

    pub(crate) fn with_redirects(self, redirects: Redirects) -> ExecConnector {
        ExecConnector { launcher: Launcher::new(redirects), ..self }
    }

    /// Sets how long a program may take to start and to open its connection.
    #[must_use]
    pub fn with_start_limit(self, start_limit: Duration) -> ExecConnector {
        ExecConnector { start_limit, ..self }
    }
}

impl Connector for ExecConnector {
    fn capabilities(&self) -> &[Capability] {
        &self.capabilities
    }

    /// It includes the wait for other programs that start first.
    fn connect_limit(&self) -> Duration {
        self.start_limit * 10
    }

    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        Box::pin(async move {
            let program = self.programs.iter().find(|program| program.node.name == node.as_str());
            let program = program.ok_or_else(|| format!("{node} is not a node of this cluster"))?;
            let client =
                ExecClient::launch(self.launcher.clone(), program, process, self.start_limit).await?;
            Ok(Box::new(client) as Box<dyn Client>)
        })
    }
}
