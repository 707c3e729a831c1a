//! Tests that a client offers what its capabilities claim, with a running node and, if it is a program,
//! without one.
//!
//! Each check opens a new client, and reports what it found with all messages. A check fails only for an
//! answer that would prevent a verdict or make it wrong. The correctness of the store itself is not tested:
//! there are few clients, one after the other, and no faults.
//!
//! | module | what it tests |
//! |---|---|
//! | `operations`, `locks` | the answers to each operation that the client offers |
//! | `protocol` | how a program follows the protocol: ids, order, unknown operations, the end of its input |
//! | `unavailable` | the answers of a program if its node cannot be reached or does not answer |
//! | `client` | the interface of a client under test |
//! | `session` | a running client program |

mod client;
mod locks;
mod operations;
mod protocol;
mod session;
mod unavailable;

use crate::exec::{self, Node};
use client::{Connection, TestClient, Transcript};
use elenchus_core::client::{Capability, Connector};
use elenchus_core::process::{NodeId, Process};
use session::Session;
use std::cell::Cell;
use std::time::Duration;

/// A client with its claims.
pub struct Subject<'a> {
    /// The client.
    pub client: TestedClient<'a>,
    /// The capabilities that it claims.
    pub capabilities: Vec<Capability>,
    /// The prefix of all keys, so that no other data is changed.
    pub prefix: String,
    /// The time limit for an answer.
    pub timeout: Duration,
    /// The time limit for the answer to `open`, which includes the start of a program.
    pub start_timeout: Duration,
}

/// The client under test.
pub enum TestedClient<'a> {
    /// A program, which must also follow the protocol of `docs/clients.md`.
    Program(Program<'a>),
    /// Any other client.
    Any {
        /// The connector that opens it.
        connector: &'a dyn Connector,
        /// Its node.
        node: NodeId,
    },
}

/// A client program and its node.
pub struct Program<'a> {
    /// Returns the program for a node.
    pub program: &'a dyn Fn(&Node) -> exec::Program,
    /// A running node.
    pub node: Node,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The check.
    pub name: &'static str,
    /// A description of the right answers, or of the violation.
    pub result: Result<String, Violation>,
    /// All messages.
    pub lines: Vec<Line>,
}

/// A wrong answer of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// What is wrong.
    pub what: String,
    /// How to correct it.
    pub remedy: &'static str,
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Line {
    /// To the client.
    Sent(String),
    /// From the client.
    Received(String),
}

/// What an answer may take beyond the time that its request sets, and a program to end after its output did.
const DELAY_MAX: Duration = Duration::from_secs(1);

/// The result of a check.
type CheckResult = Result<String, Violation>;

fn violation<T>(what: impl Into<String>, remedy: &'static str) -> Result<T, Violation> {
    Err(Violation { what: what.into(), remedy })
}

impl Subject<'_> {
    /// Runs all checks, one after the other. Must be called inside a `LocalSet`.
    pub async fn examine(&self) -> Vec<Finding> {
        self.boxed_checks().await
    }

    /// The code of a future is compiled by the crate that polls it, unless it is boxed.
    #[inline(never)]
    fn boxed_checks(&self) -> elenchus_core::LocalFuture<'_, Vec<Finding>> {
        Box::pin(self.checks())
    }

    async fn checks(&self) -> Vec<Finding> {
        let mut findings = vec![self.check_open().await];
        if findings[0].result.is_err() {
            return findings;
        }
        operations::all(self, &mut findings).await;
        if let TestedClient::Program(program) = &self.client {
            protocol::all(self, program, &mut findings).await;
            unavailable::all(self, program, &mut findings).await;
        }
        findings
    }

    async fn check_open(&self) -> Finding {
        match &self.client {
            TestedClient::Program(program) => protocol::opens(self, program).await,
            TestedClient::Any { node, .. } => {
                self.check_client("open", async |_, _| Ok(format!("{node} can be reached"))).await
            }
        }
    }

    /// Opens the client and runs the check.
    async fn check_client(
        &self,
        name: &'static str,
        check: impl AsyncFnOnce(&mut dyn TestClient, &MoreClients<'_>) -> CheckResult,
    ) -> Finding {
        let clients = MoreClients { subject: self, lines: Transcript::default(), opened: Cell::new(0) };
        let result = match clients.open().await {
            Ok(mut client) => check(&mut *client, &clients).await,
            Err(bad) => Err(bad),
        };
        Finding { name, result, lines: clients.lines.take() }
    }

    /// Starts the program, opens it, and runs the check.
    async fn check_opened(
        &self,
        name: &'static str,
        program: &Program<'_>,
        check: impl AsyncFnOnce(&mut Session) -> CheckResult,
    ) -> Finding {
        self.check_program(name, program, &program.node, async |session| {
            session.open().await?;
            check(session).await
        })
        .await
    }

    /// Starts the program for this node and runs the check.
    async fn check_program(
        &self,
        name: &'static str,
        program: &Program<'_>,
        node: &Node,
        check: impl AsyncFnOnce(&mut Session) -> CheckResult,
    ) -> Finding {
        let lines = Transcript::default();
        let result = match self.start(program, node, lines.clone()) {
            Ok(mut session) => check(&mut session).await,
            Err(bad) => Err(bad),
        };
        Finding { name, result, lines: lines.take() }
    }

    fn start(&self, program: &Program<'_>, node: &Node, lines: Transcript) -> Result<Session, Violation> {
        Session::start(&(program.program)(node), (self.timeout, self.start_timeout), lines)
            .or_else(|why| violation(why.to_string(), "name a program that can be started"))
    }

    fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.prefix)
    }

    fn offers(&self, capability: Capability) -> bool {
        self.capabilities.contains(&capability)
    }
}

/// Opens more clients for a check that needs several.
struct MoreClients<'a> {
    subject: &'a Subject<'a>,
    lines: Transcript,
    opened: Cell<u32>,
}

impl MoreClients<'_> {
    /// Opens one more client of the same node.
    async fn open(&self) -> Result<Box<dyn TestClient>, Violation> {
        let (timeout, lines) = (self.subject.timeout, self.lines.clone());
        let process = Process(self.opened.replace(self.opened.get() + 1));
        Ok(match &self.subject.client {
            TestedClient::Program(program) => {
                let mut session = self.subject.start(program, &program.node, lines)?;
                session.open().await?;
                Box::new(session)
            }
            TestedClient::Any { connector, node } => {
                Box::new(Connection::open(*connector, node, process, timeout, lines).await?)
            }
        })
    }
}
