//! `elenchus client check`: tests whether a client has the capabilities that it offers, and whether a client
//! program follows the protocol.
//!
//! | module | what it does |
//! |---|---|
//! | `campaign` | tests the client of a campaign with a cluster |
//! | `custom` | prepares a custom workload for that |
//! | `show` | prints the results |

mod campaign;
mod custom;
mod show;

use super::{Ended, usage};
use crate::cli::exit::Exit;
use crate::registry::Registry;
use crate::settings::Nodes;
use crate::settings::quantity::Span;
use crate::settings::selection::Selection;
use clap::{Args, Subcommand};
use elenchus_core::client::Capability;
use elenchus_core::sorting::CollectMap;
use elenchus_systems::conformance::{Check, Program as Running, Report, Subject, TESTED, TestedClient};

use elenchus_systems::described::template::{NodeVariables, Template};
use elenchus_systems::exec::capabilities;
use elenchus_systems::exec::{Node, Program, START_LIMIT};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// How long an answer may take by default.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Arguments of `client`.
#[derive(Debug, Args)]
pub struct ClientArgs {
    #[command(subcommand)]
    command: ClientCommand,
}

#[derive(Debug, Subcommand)]
enum ClientCommand {
    /// Check that a client behaves as the workloads expect
    ///
    /// Give a client program after `--` to test it against a running node. Or use --campaign or --system to
    /// test any kind of client (a program, HTTP, SQL or another built-in client) against a cluster that is
    /// started for it, or an external one.
    Check(Box<CheckArgs>),
}

/// Arguments of `client check`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("described").args(["campaign", "system"]).multiple(true)
    .conflicts_with_all(["command", "node", "ip", "port", "capabilities"]))]
struct CheckArgs {
    /// Test the client of this campaign file
    ///
    /// The client may be of any kind. Elenchus starts a node for it, unless the cluster is external.
    #[arg(long, value_name = "FILE")]
    campaign: Option<PathBuf>,
    /// Test the client of this known system
    #[arg(long, value_name = "NAME")]
    system: Option<String>,
    #[command(flatten)]
    selection: Selection,
    /// Node name for the program
    #[arg(long, default_value = "n1")]
    node: String,
    /// Node address
    #[arg(long, default_value = "127.0.0.1")]
    ip: String,
    /// A named port of the node; repeatable
    #[arg(long, value_name = "NAME=PORT", value_parser = port)]
    port: Vec<(String, u16)>,
    /// What the program supports
    ///
    /// A comma-separated list of kv, append, peek, txn, lock, fencing, watch, queue, log, offsets and read-write; or auto, for
    /// what a client library reports.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "kv", value_parser = claim)]
    capabilities: Vec<Claim>,
    /// Number of nodes to start [default: one, or all if that is not enough]
    #[arg(long, value_name = "NUMBER", requires = "described")]
    nodes: Option<Nodes>,
    /// How long to wait for a response [default: 3s, or the campaign's timeout if that is longer]
    #[arg(long, value_name = "DURATION")]
    timeout: Option<Span>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Print the requests and responses of all checks, not just the failed ones
    #[arg(long, short)]
    verbose: bool,
    /// Client program and its arguments
    ///
    /// The placeholders {ip}, {node} and {port.NAME} are replaced.
    #[arg(last = true, required_unless_present = "described", value_name = "PROGRAM")]
    command: Vec<String>,
}

fn port(text: &str) -> Result<(String, u16), String> {
    let parsed = text.split_once('=').and_then(|(name, port)| Some((name.to_owned(), port.parse().ok()?)));
    parsed
        .filter(|(name, _)| !name.is_empty())
        .ok_or_else(|| "expected NAME=PORT, such as client=2379".into())
}

/// A word of `--capabilities`.
#[derive(Clone, Copy, Debug)]
enum Claim {
    Capability(Capability),
    Auto,
}

fn claim(text: &str) -> Result<Claim, String> {
    match Capability::named(text) {
        Some(capability) if TESTED.contains(&capability) => Ok(Claim::Capability(capability)),
        _ if text == "auto" => Ok(Claim::Auto),
        _ => Err(format!("expected one of {}, auto", TESTED.map(Capability::name).join(", "))),
    }
}

/// Runs `client`.
pub fn run(args: &ClientArgs, registry: &Registry) -> Ended {
    let ClientCommand::Check(args) = &args.command;
    match args.selection.flags().first() {
        _ if args.command.is_empty() => campaign::check(args, registry),
        Some((flag, _)) => {
            Err(usage(format!("{flag} requires --system or --campaign, and cannot be used with a program")))
        }
        None => check_program(args),
    }
}

/// Tests the program that the arguments name.
fn check_program(args: &CheckArgs) -> Ended {
    let words = args.words().map_err(usage)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime =
        runtime.map_err(|error| super::broken(format!("cannot start the async runtime: {error}")))?;
    let program = |node: &Node| args.program(&words, node);
    let client = TestedClient::Program(Running { program: &program, node: args.node() });
    let capabilities = args.claimed(&program(&args.node()).command).map_err(usage)?;
    let subject = args.subject(client, capabilities, (TIMEOUT, START_LIMIT));
    Ok(args.show(&tokio::task::LocalSet::new().block_on(&runtime, subject.run(None, None))))
}

impl CheckArgs {
    /// `--capabilities`, with those that `auto` stands for.
    fn claimed(&self, command: &[String]) -> Result<Vec<Capability>, String> {
        let mut claimed = Vec::new();
        for claim in &self.capabilities {
            match claim {
                Claim::Capability(capability) => claimed.push(*capability),
                Claim::Auto => claimed.extend(
                    capabilities::names_of(command)?.iter().filter_map(|name| Capability::named(name)),
                ),
            }
        }
        Ok(claimed)
    }

    /// The client to be tested.
    fn subject<'a>(
        &self,
        client: TestedClient<'a>,
        capabilities: Vec<Capability>,
        (timeout, start_timeout): (Duration, Duration),
    ) -> Subject<'a> {
        Subject {
            client,
            capabilities,
            prefix: format!("elenchus-check-{}-{}", std::process::id(), super::fresh_seed()),
            timeout: self.timeout.map_or(timeout, |span| span.0),
            start_timeout,
        }
    }

    /// Prints the results.
    fn show(&self, report: &Report) -> Exit {
        if self.json {
            show::json(report);
        } else {
            show::table(report, self.verbose);
        }
        if report.checks.iter().all(Check::has_passed) {
            Exit::Valid
        } else if report.checks.iter().any(|check| check.violation().is_some()) {
            Exit::Invalid
        } else {
            Exit::Unknown
        }
    }

    /// The command, with its placeholders parsed.
    fn words(&self) -> Result<Vec<Template>, String> {
        let ports: Vec<&str> = self.port.iter().map(|(name, _)| name.as_str()).collect();
        let word = |text: &String| Template::parse(text, &ports).map_err(|error| format!("{text}: {error}"));
        let words: Vec<Template> = self.command.iter().map(word).collect::<Result<_, _>>()?;
        let program = &self.command[0];
        if which(program) { Ok(words) } else { Err(format!("cannot find the program {program}")) }
    }

    fn node(&self) -> Node {
        let addresses = self.port.iter().map(|(name, port)| (name.clone(), format!("{}:{port}", self.ip)));
        Node { name: self.node.clone(), ip: self.ip.clone(), addresses: addresses.collect_map() }
    }

    /// The program as the client of this node.
    fn program(&self, words: &[Template], node: &Node) -> Program {
        let port = |address: &String| address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        let ports = node.addresses.iter().filter_map(|(name, at)| Some((name.clone(), port(at)?)));
        let here = std::env::current_dir().unwrap_or_default().to_string_lossy().into_owned();
        let facts = NodeVariables {
            node: node.name.clone(),
            index: 1,
            campaign: here.clone(),
            ip: node.ip.clone(),
            dir: here.clone(),
            data: here,
            ports: ports.collect_map::<BTreeMap<String, u16>>(),
        };
        let command = words.iter().map(|word| word.fill(0, std::slice::from_ref(&facts))).collect();
        Program { command, node: node.clone(), log: None }
    }
}

/// Whether a program with this name or path exists.
fn which(program: &str) -> bool {
    if program.contains('/') {
        std::path::Path::new(program).is_file()
    } else {
        crate::files::programs::in_path(program).is_some()
    }
}
