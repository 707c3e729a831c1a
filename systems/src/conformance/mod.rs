//! Tests that a client offers what its capabilities claim, with a running node and, if it is a program,
//! without one.
//!
//! Each check opens a new client, and reports what it found with all messages. A check fails only for an
//! answer that would prevent a verdict or make it wrong. The correctness of the store itself is not tested:
//! there are few clients, one after the other, and no faults.
//!
//! | module | what it tests |
//! |---|---|
//! | `operations`, `locks`, `queue`, `log` | the answers to each operation that the client offers |
//! | `custom` | the answers to the operations of a custom workload |
//! | `protocol` | how a program follows the protocol: ids, order, unknown operations, the end of its input |
//! | `multiplexing` | that the connections of one process are independent |
//! | `unavailable` | the answers of a client if its node cannot be reached or does not answer |
//! | `custom_cuts` | the same for the operations of a custom workload |
//! | `writes` | the writes that `unavailable` interrupts, and how they are read back |
//! | `relay` | breaks the connections between a client and its node |
//! | `broker` | sends the requests of queues and logs, and waits for a broker that lags |
//! | `client` | the interface of a client under test |
//! | `session` | a running client program |

mod broker;
mod client;
mod custom;
mod custom_cuts;
mod locks;
mod log;
mod multiplexing;
mod operations;
mod protocol;
mod queue;
mod relay;
mod session;
mod unavailable;
mod writes;

pub use custom::{Calls, CustomWorkload, Fit};

use crate::described::DescribedSystem;
use crate::exec::{self, Node};
use crate::lease::LEASE_TOO_SHORT;
use client::{AnyRequest, Connection, TestClient, Transcript};
use elenchus_core::client::{Capability, Connector};
use elenchus_core::process::{NodeId, Process};
use elenchus_host::redirect::Redirects;
use session::Session;
use std::cell::Cell;
use std::time::Duration;
use writes::Target;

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

/// The results of all checks.
#[derive(Default)]
pub struct Report {
    /// The checks, in the order in which they ran.
    pub checks: Vec<Check>,
    /// What these checks do not cover for this client. Unlike a check that did not run, it is no fault of the run.
    pub unchecked: Vec<String>,
}

/// The client under test.
pub enum TestedClient<'a> {
    /// A program, which must also follow the protocol of `docs/reference/client-protocol.md`.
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
#[non_exhaustive]
pub struct Check {
    /// Its name.
    pub name: &'static str,
    /// How it ended.
    pub status: Status,
    /// All messages.
    pub lines: Vec<Line>,
}

/// How a check ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// The answers were right; the text describes them.
    Passed(String),
    /// An answer was wrong.
    Failed(Violation),
    /// It could not be run, for this reason, and says nothing about the client.
    NotRun(String),
}

impl From<Violation> for Status {
    fn from(violation: Violation) -> Status {
        Status::Failed(violation)
    }
}

impl Check {
    fn of(name: &'static str, result: CheckResult, lines: &Transcript) -> Check {
        let status = match result {
            Err(violation) if violation.what.contains(LEASE_TOO_SHORT) => Status::NotRun(format!(
                "the servers reject a lease of {:?}, which this check needs",
                locks::TTL
            )),
            result => result.map_or_else(Status::Failed, Status::Passed),
        };
        Check { name, status, lines: lines.take() }
    }

    fn not_run(name: &'static str, why: impl Into<String>) -> Check {
        Check { name, status: Status::NotRun(why.into()), lines: Vec::new() }
    }

    /// Whether it ran and the answers were right.
    pub fn has_passed(&self) -> bool {
        matches!(self.status, Status::Passed(_))
    }

    /// The wrong answer, if there was one.
    pub fn violation(&self) -> Option<&Violation> {
        if let Status::Failed(violation) = &self.status { Some(violation) } else { None }
    }

    /// What was seen, what was wrong, or why it did not run.
    pub fn text(&self) -> &str {
        let (Status::Passed(text) | Status::NotRun(text) | Status::Failed(Violation { what: text, .. })) =
            &self.status;
        text
    }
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

/// What a check has seen if it passed, or else its status.
type Passed = Result<String, Status>;

/// The capabilities that have checks.
pub const TESTED: [Capability; 11] = {
    use Capability::*;
    [Kv, Append, Peek, Txn, Lock, Fencing, Watch, Queue, Log, Offsets, ReadWrite]
};

fn failed<T>(what: impl Into<String>, remedy: &'static str) -> Result<T, Status> {
    Err(Status::Failed(Violation { what: what.into(), remedy }))
}

fn violation<T>(what: impl Into<String>, remedy: &'static str) -> Result<T, Violation> {
    Err(Violation { what: what.into(), remedy })
}

impl Subject<'_> {
    /// Runs all checks, one after the other. Must be called inside a `LocalSet`. Without its `described` cluster, the
    /// connections of a [`TestedClient::Any`] cannot be broken. A `custom` workload is tested instead of any capability.
    // The code of a future is compiled by the crate that polls it, unless it is boxed.
    #[inline(never)]
    pub fn run<'s>(
        &'s self,
        described: Option<&'s DescribedSystem>,
        custom: Option<CustomWorkload>,
    ) -> elenchus_core::LocalFuture<'s, Report> {
        Box::pin(async move {
            let mut report = Report { checks: vec![self.check_open().await], unchecked: Vec::new() };
            match (custom, &self.client) {
                _ if !report.checks[0].has_passed() => {}
                (Some(workload), TestedClient::Program(program)) => {
                    custom::all(self, program, workload, &mut report).await;
                }
                _ => self.check_capabilities(described, &mut report).await,
            }
            report
        })
    }

    async fn check_capabilities(&self, described: Option<&DescribedSystem>, report: &mut Report) {
        let checks = &mut report.checks;
        operations::all(self, checks).await;
        let has = |capability| self.offers(capability);
        let is_kv = self.offers(Capability::Kv) || self.offers(Capability::ReadWrite);
        if is_kv && !self.offers(Capability::Kv) {
            report.unchecked.push("`cas`, which the client does not offer".into());
        }
        let mut targets = Vec::new();
        if is_kv {
            targets.push(Target::Kv);
        } else if self.offers(Capability::Watch) {
            targets.push(Target::Watch);
        }
        if has(Capability::Queue) && queue::all(self, checks).await {
            targets.push(Target::Queue);
        }
        if has(Capability::Log) && log::all(self, has(Capability::Offsets), checks).await {
            targets.push(Target::Log);
        }
        if has(Capability::Offsets) && !has(Capability::Log) {
            checks.push(Check::not_run("offsets", "requires a client that supports log"));
        }
        let untested =
            self.capabilities.iter().filter(|it| !TESTED.contains(it) && **it != Capability::Decide);
        let untested: Vec<&str> = untested.map(|capability| capability.name()).collect();
        if !untested.is_empty() {
            report.unchecked.push(format!("the requests of {}", untested.join(", ")));
        }
        let TestedClient::Program(program) = &self.client else {
            return unavailable::of_built_in(self, described, &targets, report).await;
        };
        let probe = match is_kv || !has(Capability::Queue) && !has(Capability::Log) {
            true => Some(AnyRequest::Standard(operations::get(&self.key("protocol")))),
            false => targets.iter().find_map(|target| target.create(self)),
        };
        // Without a queue or a log, a check has failed, and all that follow would fail for the same reason.
        let Some(probe) = probe else { return };
        protocol::all(self, program, &probe, checks).await;
        unavailable::all(self, program, described, &targets, checks).await;
    }

    async fn check_open(&self) -> Check {
        match &self.client {
            TestedClient::Program(program) => protocol::opens(self, program).await,
            TestedClient::Any { node, .. } => {
                self.check_client("open", async |_, _| Ok(format!("{node} is reachable"))).await
            }
        }
    }

    /// Opens the client and runs the check.
    async fn check_client(
        &self,
        name: &'static str,
        check: impl AsyncFnOnce(&mut dyn TestClient, &MoreClients<'_>) -> CheckResult,
    ) -> Check {
        self.check_with(name, async |clients| check(&mut *clients.open().await?, clients).await).await
    }

    /// Runs a check that opens its own clients.
    async fn check_with(
        &self,
        name: &'static str,
        check: impl AsyncFnOnce(&MoreClients<'_>) -> CheckResult,
    ) -> Check {
        let clients = MoreClients::of(self);
        Check::of(name, check(&clients).await, &clients.lines)
    }

    /// Starts the program, opens it, and runs the check.
    async fn check_opened(
        &self,
        name: &'static str,
        program: &Program<'_>,
        check: impl AsyncFnOnce(&mut Session) -> CheckResult,
    ) -> Check {
        let lines = Transcript::default();
        let checked = async {
            let mut session = self.start(program, &program.node, lines.clone())?;
            session.open().await?;
            check(&mut session).await
        };
        Check::of(name, checked.await, &lines)
    }

    fn start(&self, program: &Program<'_>, node: &Node, lines: Transcript) -> Result<Session, Violation> {
        self.start_redirected(program, node, Redirects::default(), lines)
    }

    fn start_redirected(
        &self,
        program: &Program<'_>,
        node: &Node,
        redirects: Redirects,
        lines: Transcript,
    ) -> Result<Session, Violation> {
        Session::start(&(program.program)(node), redirects, (self.timeout, self.start_timeout), lines)
            .or_else(|why| violation(why.to_string(), "check that the program exists and is executable"))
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

impl<'a> MoreClients<'a> {
    fn of(subject: &'a Subject<'a>) -> MoreClients<'a> {
        MoreClients { subject, lines: Transcript::default(), opened: Cell::new(0) }
    }

    /// The result of a check that used these clients.
    fn check(&self, name: &'static str, passed: Passed) -> Check {
        Check { name, status: passed.map_or_else(|other| other, Status::Passed), lines: self.lines.take() }
    }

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
