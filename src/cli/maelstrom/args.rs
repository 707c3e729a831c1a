//! The flags of `maelstrom test`, and the plan that they ask for.

use crate::cli::StoreArgs;
use crate::plan::{CampaignPlan, TrialSpec};
use crate::registry::Registry;
use crate::run::testbed::maelstrom::SERVICES;
use crate::settings::maelstrom::{Distribution, MaelstromSpec, Nemesis, SYSTEM, Topology};
use crate::settings::quantity::{Concurrency, Span};
use crate::settings::{Campaign, Consistency, Faults, Nodes, WorkloadOptions, workloads};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use elenchus_checkers::transactions;
use elenchus_host::shell::quoted;
use elenchus_nemeses::FaultKind;
use elenchus_workloads::maelstrom::Challenge;
use nix::unistd::{AccessFlags, access};
use serde_json::json;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

const OWN: &str = "Only in Elenchus";
const NODES_MAX: u32 = 1000;

/// Arguments of `maelstrom test`.
#[derive(Debug, Args)]
#[command(args_override_self = true)]
pub struct TestArgs {
    /// Program of a node
    #[arg(long, value_name = "FILE")]
    bin: PathBuf,
    /// Arguments of that program; put those that begin with a dash after `--`
    #[arg(value_name = "ARGS")]
    args: Vec<String>,
    /// Workload to run
    #[arg(long, short = 'w', value_name = "NAME", default_value = "lin-kv", value_parser = workload())]
    workload: Challenge,
    /// Number of nodes, named from n0 [default: 5, named from n1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(NODES_MAX)))]
    node_count: Option<u32>,
    /// Node names, comma-separated
    #[arg(long, short = 'n', alias = "node", value_name = "NAMES", value_delimiter = ',')]
    nodes: Vec<String>,
    /// File with one node name per line
    #[arg(long, value_name = "FILE")]
    nodes_file: Option<PathBuf>,
    /// Concurrent clients; `2n` means two per node
    #[arg(long, value_name = "N|Nn", default_value = "1n")]
    concurrency: Concurrency,
    /// How long clients send requests
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = seconds)]
    time_limit: Span,
    /// Requests per second, across all clients
    #[arg(long, value_name = "HZ", default_value_t = 5.0)]
    rate: f64,
    /// Mean latency of the messages between nodes
    #[arg(long, value_name = "MS", default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=3_600_000))]
    latency: u64,
    /// Distribution of that latency
    #[arg(long, value_enum, value_name = "TYPE", default_value = "constant")]
    latency_dist: Distribution,
    /// Neighbours that `broadcast` suggests to the nodes [default: grid]
    #[arg(long, value_enum, value_name = "NAME")]
    topology: Option<Topology>,
    /// Faults to inject, comma-separated; Maelstrom has the first three
    #[arg(long, value_enum, value_name = "FAULTS", value_delimiter = ',')]
    nemesis: Vec<Nemesis>,
    /// Mean duration of a fault, and mean time until the next one
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    nemesis_interval: Span,
    /// Share of the requests that must succeed: `total`, or 0 to 1
    #[arg(long, value_name = "SHARE", value_parser = availability)]
    availability: Option<f64>,
    /// Isolation level of transactions [default: strict-serializable]
    #[arg(long, value_name = "LEVELS", value_parser = strongest_level)]
    consistency_models: Option<Consistency>,
    /// kafka, txn-*: number of keys in use at a time [default: 10]
    #[arg(long, value_name = "N")]
    key_count: Option<u32>,
    /// txn-*: maximum reads and writes per transaction [default: 4]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(..=10_000))]
    max_txn_length: Option<u32>,
    /// kafka, txn-*: writes to a key before it is replaced [default: 16]
    #[arg(long, value_name = "N")]
    max_writes_per_key: Option<u32>,
    /// Number of tests; stops at the first that is not valid
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(..=100_000))]
    test_count: u32,
    /// Print the nodes' standard error
    #[arg(long)]
    log_stderr: bool,
    /// Print each message when it is sent
    #[arg(long)]
    log_net_send: bool,
    /// Print each message when it is received
    #[arg(long)]
    log_net_recv: bool,

    /// Fail on findings that Maelstrom does not report
    #[arg(long, help_heading = OWN)]
    strict: bool,
    /// Random seed of the requests, latencies and faults [default: a new one]
    #[arg(long, help_heading = OWN)]
    seed: Option<u64>,
    /// Fail unless servers send fewer messages per operation
    #[arg(long, value_name = "N", help_heading = OWN, value_parser = positive)]
    max_msgs_per_op: Option<f64>,
    /// broadcast, g-set: fail unless the median stable latency is lower
    #[arg(long, value_name = "MS", help_heading = OWN)]
    max_median_stable_latency: Option<u64>,
    /// broadcast, g-set: fail unless every stable latency is lower
    #[arg(long, value_name = "MS", help_heading = OWN)]
    max_stable_latency: Option<u64>,
    /// Time between healing and the final reads [default: 10]
    #[arg(long, value_name = "SECONDS", help_heading = OWN, value_parser = seconds)]
    final_wait: Option<Span>,
    #[command(flatten, next_help_heading = OWN)]
    pub(super) store: StoreArgs,

    // Maelstrom accepts these flags of Jepsen, which do not change a test.
    #[arg(long = "username", aliases = ["password", "ssh-private-key"], hide = true)]
    ssh_option: Option<String>,
    #[arg(long = "no-ssh", aliases = ["strict-host-key-checking", "leave-db-running", "logging-json"], hide = true)]
    jepsen_flag: bool,
}

fn workload() -> impl TypedValueParser<Value = Challenge> {
    PossibleValuesParser::new(Challenge::ALL.map(Challenge::name))
        .try_map(|name| Challenge::named(&name).ok_or("unknown workload"))
}

/// A number of seconds, or a duration with its unit.
fn seconds(text: &str) -> Result<Span, String> {
    match text.parse::<f64>() {
        Ok(number) if number >= 0.0 => format!("{number}s").parse(),
        _ => text.parse().map_err(|_| "expected a number of seconds, such as 20 or 0.5".into()),
    }
}

fn positive(text: &str) -> Result<f64, &'static str> {
    text.parse()
        .ok()
        .filter(|number: &f64| number.is_finite() && *number > 0.0)
        .ok_or("expected a positive number")
}

fn availability(text: &str) -> Result<f64, &'static str> {
    let share = if text == "total" { Some(1.0) } else { text.parse().ok() };
    share.filter(|share| (0.0..=1.0).contains(share)).ok_or("expected `total`, or a number from 0 to 1")
}

/// The one of these levels that implies all others.
fn strongest_level(text: &str) -> Result<Consistency, String> {
    let level = |name: &str| {
        transactions::named(name).ok_or_else(|| {
            let known: Vec<&str> = transactions::LEVELS.iter().map(|level| level.name).collect();
            format!("`{}` cannot be checked: expected one of {}", name.trim(), known.join(", "))
        })
    };
    let levels: Vec<_> = text.split(',').map(level).collect::<Result<_, _>>()?;
    let strongest = levels.iter().find(|level| levels.iter().all(|other| level.implies(other)));
    strongest.ok_or("none of these levels implies the others: run a test for each")?.name.parse()
}

impl TestArgs {
    /// `words` is the command line after `maelstrom`, and `seed` is used unless it has one.
    pub(super) fn plan(
        &self,
        registry: &Registry,
        words: &[OsString],
        seed: u64,
    ) -> Result<CampaignPlan, String> {
        let challenge = self.workload;
        let has_latency_limit = self.max_median_stable_latency.or(self.max_stable_latency).is_some();
        if has_latency_limit && !matches!(challenge, Challenge::Broadcast | Challenge::GSet) {
            return Err("limits on stable latency apply only to the workloads broadcast and g-set".into());
        }
        let nodes = self.node_names()?;
        let possible =
            |nemesis: &Nemesis| nodes.0.len() > 1 || matches!(nemesis, Nemesis::Kill | Nemesis::Pause);
        let nemesis: BTreeSet<Nemesis> = self.nemesis.iter().copied().filter(possible).collect();
        let kinds: BTreeSet<FaultKind> = nemesis.iter().map(|nemesis| nemesis.kind()).collect();
        let timeout = if challenge == Challenge::LinKv { (10 * self.latency).max(1000) } else { 5000 };
        let mut options = self.workload_options();
        options.0.entry("max-writes-per-key".into()).or_insert(16.into());
        options.0.retain(|name, _| self.has_option(registry, name));
        let campaign = Campaign {
            system: Some(SYSTEM.into()),
            workload: Some(challenge.name().into()),
            consistency: self
                .consistency_models
                .clone()
                .filter(|_| workloads::checks_levels(challenge.name())),
            workload_options: options,
            nodes: Some(nodes),
            concurrency: Some(self.concurrency),
            rate: Some(self.rate),
            time_limit: Some(self.time_limit),
            timeout: Some(Span(Duration::from_millis(timeout))),
            nemesis: Some(Faults::Named(kinds.into_iter().collect())),
            nemesis_interval: Some(self.nemesis_interval),
            seed: self.seed,
            test_count: Some(self.test_count),
            maelstrom: Some(MaelstromSpec {
                bin: program(&self.bin).map_err(|why| format!("--bin: {}: {why}", self.bin.display()))?,
                args: self.args.clone(),
                latency_ms: self.latency,
                latency_dist: self.latency_dist,
                topology: self.topology.unwrap_or(Topology::Grid),
                nemesis: nemesis.into_iter().collect(),
                log_stderr: self.log_stderr,
                log_net_send: self.log_net_send,
                log_net_recv: self.log_net_recv,
                availability: self.availability,
                max_msgs_per_op: self.max_msgs_per_op,
                max_median_stable_latency: self.max_median_stable_latency,
                max_stable_latency: self.max_stable_latency,
                strict: self.strict,
            }),
            ..Campaign::default()
        };
        if !self.rate.is_finite() || self.rate < 0.0 || (self.rate > 0.0 && self.rate < 1e-6) {
            return Err("--rate: expected a number of requests per second, or 0 for none".into());
        }
        let mut plan = CampaignPlan::of(registry, &campaign, seed, None).map_err(|why| format!("--{why}"))?;
        for trial in &mut plan.trials {
            // No campaign file can describe these nodes.
            trial.settings = Default::default();
            trial.again = again(registry.program_name(), words, trial.seed.0);
        }
        Ok(plan)
    }

    /// The options that were given, whichever workloads have them.
    fn workload_options(&self) -> WorkloadOptions {
        let options = [
            ("key-count", json!(self.key_count)),
            ("max-txn-length", json!(self.max_txn_length)),
            ("max-writes-per-key", json!(self.max_writes_per_key)),
            ("final-wait", json!(self.final_wait)),
        ];
        let given = options.into_iter().filter(|(_, value)| !value.is_null());
        WorkloadOptions(given.map(|(name, value)| (name.into(), value)).collect())
    }

    fn has_option(&self, registry: &Registry, name: &str) -> bool {
        registry.workload_info(self.workload.name()).is_some_and(|workload| workload.option(name).is_some())
    }

    fn node_names(&self) -> Result<Nodes, String> {
        if let Some(count) = self.node_count {
            return Ok(Nodes((0..count).map(|number| format!("n{number}")).collect()));
        }
        let read =
            |path| crate::files::text_file::read(path).map_err(|error| format!("--nodes-file: {error}"));
        let listed = self.nodes_file.as_deref().map(read).transpose()?.unwrap_or_default();
        let names = listed.lines().chain(self.nodes.iter().map(String::as_str)).map(str::trim);
        let names: Vec<String> = names.filter(|name| !name.is_empty()).map(Into::into).collect();
        match names.iter().find(|name| name.starts_with('c') || SERVICES.contains(&name.as_str())) {
            Some(name) => {
                Err(format!("--nodes: `{name}` is the name of a service, or begins with `c` like a client's"))
            }
            None if names.is_empty() => "5".parse(),
            None => Nodes::named(names).map_err(|why| format!("--nodes: {why}")),
        }
    }

    /// What the command line does not do, although Maelstrom accepts it.
    pub(super) fn remarks(&self, registry: &Registry, trial: &TrialSpec) -> Vec<String> {
        let name = self.workload.name();
        let mut unused: Vec<String> =
            self.workload_options().0.into_keys().filter(|key| !self.has_option(registry, key)).collect();
        unused.extend(
            self.topology.filter(|_| self.workload != Challenge::Broadcast).map(|_| "topology".into()),
        );
        let is_level_unused = self.consistency_models.is_some() && !workloads::checks_levels(name);
        unused.extend(is_level_unused.then(|| "consistency-models".into()));
        let mut remarks: Vec<String> =
            unused.iter().map(|flag| format!("--{flag} has no effect on {name}")).collect();
        if self.nemesis.iter().any(|nemesis| !trial.has_fault(nemesis.kind())) {
            remarks.push("faults of the network are left out, since there is only one node".into());
        }
        if self.ssh_option.is_some() || self.jepsen_flag {
            remarks.push("Jepsen's flags for SSH, logging and running databases have no effect".into());
        }
        for word in &self.args {
            if let Some(flag) = word.strip_prefix(['–', '—']).map(|rest| rest.trim_start_matches('-')) {
                remarks.push(format!(
                    "`{word}` begins with a typographic dash, so it is an argument of the node and no flag, as in \
                     Maelstrom; to use the flag, write --{flag}"
                ));
            } else if Path::new(word).is_relative() && Path::new(word).is_file() {
                remarks.push(format!(
                    "nodes run in the temporary directory, so `{word}` needs an absolute path"
                ));
            }
        }
        remarks
    }
}

/// The absolute path of a program. A name that is no file here is searched in `PATH`.
fn program(given: &Path) -> Result<PathBuf, String> {
    let is_bare_name = !given.exists() && given.components().count() == 1;
    let found = if is_bare_name { crate::files::programs::in_path(given) } else { None };
    let path = std::path::absolute(found.unwrap_or_else(|| given.into()));
    let path = path.map_err(|error| error.to_string())?;
    match path.metadata() {
        Err(error) => Err(format!("{error}; build the program, or correct the path")),
        Ok(data) if !data.is_file() => Err("it is not a file; give the path of the node's program".into()),
        Ok(_) if access(&path, AccessFlags::X_OK).is_err() => {
            Err("it is not executable; run `chmod +x` on it".into())
        }
        Ok(_) if path.to_str().is_none() => Err("the path is not valid UTF-8".into()),
        Ok(_) => script_mistake(&path).map_or(Ok(path), |mistake| Err(mistake.into())),
    }
}

/// Why a script cannot start. Its interpreter would only say that something was not found.
fn script_mistake(path: &std::path::Path) -> Option<&'static str> {
    let mut start = Vec::new();
    std::fs::File::open(path).ok()?.take(256).read_to_end(&mut start).ok()?;
    let first = start.split(|byte| *byte == b'\n').next()?;
    if first.starts_with(b"#!") {
        return first
            .ends_with(b"\r")
            .then_some("it has Windows line ends; convert them, as with `dos2unix`");
    }
    let is_script = path.extension().is_some_and(|it| ["py", "js", "rb"].iter().any(|known| it == *known));
    is_script
        .then_some("it must begin with a line that names its interpreter, such as `#!/usr/bin/env python3`")
}

/// The command that repeats one test.
fn again(program: &str, words: &[OsString], seed: u64) -> String {
    let (mut kept, mut words) = (Vec::new(), words.iter().map(|word| word.to_string_lossy().into_owned()));
    while let Some(word) = words.next() {
        match word.split('=').next() {
            Some("--seed" | "--test-count") if word.contains('=') => {}
            Some("--seed" | "--test-count") => drop(words.next()),
            _ if word == "--" => kept.extend([word].into_iter().chain(&mut words)),
            _ => kept.push(word),
        }
    }
    let end = kept.iter().position(|word| word == "--").unwrap_or(kept.len());
    kept.splice(end..end, ["--seed".into(), seed.to_string()]);
    format!("{program} {SYSTEM} {}", kept.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" "))
}
