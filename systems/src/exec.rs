//! Clients that are programs of the user, in any language: one process per client, one JSON object per line.
//!
//! The program reads requests on its standard input and answers each on its standard output;
//! `docs/reference/client-protocol.md` describes the protocol. It is started for each connection and ends with it: when its
//! input ends, or it is killed. If it prints an invalid answer, ends or does not answer, only the outcome of
//! the open request is indeterminate.
//!
//! An interpreter can take seconds to start, and longer if many start at once, as after a partition that broke
//! all connections. The start therefore has a limit of its own, and only a few programs start at a time.

pub(crate) mod options;
pub(crate) mod protocol;

use crate::antithesis;
use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector, Request, Response};
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::unsent::Unsent;
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::Semaphore;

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
#[doc(hidden)]
pub const EXIT_LINE: &str = "elenchus: the client failed: ";

impl Program {
    fn log_exit(&self, status: ExitStatus) {
        let Some(path) = self.log.as_ref().filter(|_| !status.success()) else { return };
        let log = std::fs::OpenOptions::new().append(true).open(path);
        // The operation's error has the status too.
        let _ = log.and_then(|mut log| log.write_all(format!("{EXIT_LINE}{status}\n").as_bytes()));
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
    /// A permit for each program that may start now.
    starts: Arc<Semaphore>,
}

/// How long a program may take to start and to open its connection, unless another limit is set.
pub const START_LIMIT: Duration = Duration::from_secs(10);
/// How many programs start at the same time for each processor. Some only wait for the network.
const STARTS_PER_PROCESSOR: usize = 4;

impl ExecConnector {
    /// A connector to the nodes of these programs, with their capabilities.
    pub fn new(programs: Vec<Program>, capabilities: Vec<Capability>) -> ExecConnector {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let starts = Arc::new(Semaphore::new(STARTS_PER_PROCESSOR * processors));
        ExecConnector { programs, capabilities, start_limit: START_LIMIT, starts }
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
            let _permit = self.starts.acquire().await.map_err(|error| Cause::from(error.to_string()))?;
            let opened = tokio::time::timeout(self.start_limit, ExecClient::open(program, process)).await;
            let client = opened.unwrap_or_else(|_| {
                let why =
                    format!("the client did not answer `open` within {:?} (start-timeout)", self.start_limit);
                Err(Unsent::Starting.error(node, program.with_last_output(&why.into())).into())
            })?;
            Ok(Box::new(client) as Box<dyn Client>)
        })
    }
}

/// A running client program.
pub struct ExecClient {
    program: Program,
    process: Process,
    child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
    /// The number of requests that were sent.
    sent: u64,
    answered_by: Option<NodeId>,
}

impl ExecClient {
    /// Starts the program and sends `open` with its node. After an error the program is not ready, and
    /// nothing was sent to the system.
    pub async fn open(program: &Program, process: Process) -> Result<ExecClient, Cause> {
        let mut child = start(program)?;
        let input = child.stdin.take().expect("it is piped");
        let output = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        let mut client = ExecClient {
            program: program.clone(),
            process,
            child,
            input,
            output,
            sent: 0,
            answered_by: None,
        };
        let answer = client.exchange(protocol::open(&program.node, process)).await;
        protocol::opened(&answer.map_err(|error| program.with_last_output(&error))?)?;
        Ok(client)
    }

    /// Executes one request.
    pub async fn perform(&mut self, request: &Request) -> Outcome<Response> {
        self.send(protocol::request(request), |line, id| protocol::outcome(line, id, request)).await
    }

    /// Sends a request, and decodes the answer with its id.
    async fn send<R>(
        &mut self,
        request: serde_json::Map<String, serde_json::Value>,
        decode: impl FnOnce(&str, u64) -> Result<Outcome<R>, Cause>,
    ) -> Outcome<R> {
        // This request was not sent yet, so a new process can execute it.
        if let Ok(Some(status)) = self.child.try_wait() {
            self.program.log_exit(status);
            match ExecClient::open(&self.program, self.process).await {
                Ok(client) => *self = client,
                Err(why) => {
                    return Outcome::not_done(format!(
                        "the client exited ({status}) and could not be restarted: {why}"
                    ));
                }
            }
        }
        match self.exchange(request).await {
            Ok(line) => {
                self.answered_by = protocol::answered_by(&line, &self.program.node);
                decode(&line, self.sent).unwrap_or_else(Outcome::Info)
            }
            Err(why) => Outcome::Info(why),
        }
    }

    /// Sends a line and reads the next one.
    async fn exchange(
        &mut self,
        mut message: serde_json::Map<String, serde_json::Value>,
    ) -> Result<String, Cause> {
        self.sent += 1;
        message.insert("id".into(), self.sent.into());
        let mut line = serde_json::Value::from(message).to_string();
        line.push('\n');
        let sent = async {
            self.input.write_all(line.as_bytes()).await?;
            self.input.flush().await
        };
        if let Err(error) = sent.await {
            return Err(self.end_reason(&error.to_string()).await);
        }
        match self.output.next_line().await {
            Ok(Some(line)) => Ok(line),
            Ok(None) => Err(self.end_reason("it closed its output").await),
            Err(error) => Err(format!("cannot read the client's answer: {error}").into()),
        }
    }

    /// The reason why the client does not answer any more.
    async fn end_reason(&mut self, seen: &str) -> Cause {
        // A program that closes its output usually ends at the same time.
        let limit = Duration::from_millis(200);
        let how = match tokio::time::timeout(limit, self.child.wait()).await {
            Ok(Ok(status)) => {
                self.program.log_exit(status);
                format!("the client exited: {status}")
            }
            _ => format!("the client is broken: {seen}"),
        };
        how.into()
    }
}

impl Client for ExecClient {
    fn answered_by(&self) -> Option<NodeId> {
        self.answered_by.clone()
    }

    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(self.perform(request))
    }

    fn call_custom<'a>(&'a mut self, call: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(async move {
            match protocol::custom_request(call) {
                Ok(request) => self.send(request, protocol::custom_outcome).await,
                Err(why) => Outcome::not_done(why),
            }
        })
    }
}

pub(crate) fn start(program: &Program) -> Result<Child, Cause> {
    let Some((file, arguments)) = program.command.split_first() else {
        return Err("the client's command is empty".into());
    };
    let log = match &program.log {
        Some(path) => {
            let opened = std::fs::OpenOptions::new().create(true).append(true).open(path);
            Stdio::from(opened.map_err(|error| Cause::from(format!("{}: {error}", path.display())))?)
        }
        None => Stdio::inherit(),
    };
    let mut command = Command::new(file);
    if let Some(log) = program.log.as_ref().and_then(|log| std::path::absolute(log).ok()) {
        command.env(antithesis::VARIABLE, log.with_file_name(antithesis::fresh_name()));
    }
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).kill_on_drop(true);
    // Ctrl-C in a terminal must not end the clients: the trial still waits for their last answers.
    command.process_group(0);
    command.spawn().map_err(|error| Cause::from(format!("{file}: {error}")))
}
