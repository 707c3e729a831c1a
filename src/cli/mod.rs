//! The command line: parses the arguments and runs a command.

#[cfg(target_os = "linux")]
mod agent;
mod application;
mod campaign;
mod cause;
mod check;
mod check_trace;
mod ci;
mod client;
mod diagram;
mod doctor;
pub(crate) mod embedded;
pub(crate) mod exit;
mod expected;
mod fault;
mod faults;
#[cfg(test)]
mod flag_tests;
mod gallery;
mod heal;
mod help;
mod hunt;
mod init;
mod interrupt;
mod list;
mod logging;
mod maelstrom;
#[cfg(test)]
mod manual;
mod merge;
mod plan;
mod publisher;
mod replay;
mod report;
mod retest;
mod serve;
mod shrink;
mod spelling;
mod store;
mod summary;
mod sweep;
mod test;
mod trial;
mod up;
mod verdict_line;

pub use embedded::Embedded;

use crate::cli::exit::Exit;
use crate::files::Store;
use crate::plan::CampaignPlan;
use crate::preflight::setup::{Reach, Setup};
use crate::registry::Registry;
use crate::settings::selection::Selection;
use crate::settings::{Campaign, workloads};
use crate::terminal;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use elenchus_secrets as secrets;
use std::convert::identity;
use std::fmt::Display;
use std::path::PathBuf;

/// Fault injection and consistency testing for distributed systems
#[derive(Debug, Parser)]
#[command(name = "elenchus", version, max_term_width = 100, after_help = AFTER)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

const AFTER: &str = "Exit codes: 0 valid, 1 invalid (a violation was found), 2 unknown (undecided), \
254 bad arguments or input, 255 the trial or the program failed.\n\nStart with: elenchus test\n\
Write out the manual and the examples: elenchus init docs, elenchus init examples";

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a trial: inject faults, then check the history
    ///
    /// Starts a cluster, runs concurrent clients against it while injecting faults, checks the recorded
    /// history and writes an HTML report. Without arguments, it tests the bundled Raft cluster.
    ///
    /// With a command after `--`, such as your test suite, that command replaces the clients. There are then no
    /// faults unless you ask for them.
    ///
    /// Use `test` to try one configuration, `hunt` to search for bugs, and `campaign` to run a fixed set of trials.
    Test(Box<test::TestArgs>),
    /// Start a cluster, and keep it until Ctrl-C
    ///
    /// Prints the loopback addresses of its nodes, and where their logs are. With a command after `--`, such as a
    /// shell, it runs that with the cluster's environment variables instead, and exits with its exit code.
    Up(Box<up::UpArgs>),
    /// Inject a fault into a running cluster, or heal it
    ///
    /// Addresses the cluster of `elenchus up`, or the trial whose command this is a part of. It returns once the
    /// fault is in force. `heal` exits with 2 if a fault never hit, or a node does not come back.
    #[command(after_help = fault::EXAMPLES)]
    Fault(fault::FaultArgs),
    /// Run many trials and summarise their verdicts
    ///
    /// Runs every combination of workload, nemesis and seed. With the same --seed, an interrupted campaign
    /// resumes where it stopped. Unlike `test --test-count`, it goes on after a violation. Unlike `hunt`, it
    /// keeps all other settings fixed.
    Campaign(Box<campaign::CampaignArgs>),
    /// Search for bugs with settings that vary from trial to trial
    ///
    /// Each trial gets a random workload, load, faults and server settings, but the guarantee stays the same.
    /// Experiments then find the cause of each finding. A flag fixes its setting, and --nemesis lists the faults to
    /// choose from. With the same --seed, an interrupted hunt resumes.
    Hunt(Box<hunt::HuntArgs>),
    /// Test Maelstrom nodes, with Maelstrom's command line
    ///
    /// Runs programs that were written for Maelstrom or the Gossip Glomers challenges. Through a link named
    /// `maelstrom`, this command is implied.
    #[command(subcommand)]
    Maelstrom(maelstrom::MaelstromCommand),
    /// Rerun a simulated trial, a shrunk script or a SQL script
    ///
    /// A stored trial is run again, and its history and traces are compared byte for byte. A script
    /// (shrunk.json) is run once and checked. A plan, a campaign file or flags describe a trial that is
    /// simulated twice, and the two runs are compared.
    ///
    /// A SQL script (repro.sql), or the trial that has one, is run on the trial's database, or on the one that
    /// --at or --system names. The exit code is 1 if the anomaly is confirmed, and 0 if the database prevents it.
    Replay(Box<replay::ReplayArgs>),
    /// Reduce a violation to a small reproduction
    ///
    /// A simulated trial becomes a script of a few steps. A live trial is run again with fewer and shorter
    /// faults, and becomes a campaign file with a schedule and a measured reproduction rate. That runs the
    /// commands in the trial's plan, so shrink only live trials that you trust.
    Shrink(shrink::ShrinkArgs),
    /// Find out whether a finding is fixed
    ///
    /// Runs the shrunk.toml of a hunt or of `shrink` against the current build, as often as its measured reproduction
    /// rate requires. It stops at the first violation.
    Retest(Box<retest::RetestArgs>),
    /// Combine the results of a campaign's shards
    Merge(merge::MergeArgs),
    /// Search for each known bug of a bundled protocol
    ///
    /// Every bug gets the same campaign. The correct build is tested with it too.
    Gallery(gallery::GalleryArgs),
    /// Draw the messages of one operation in a bundled protocol
    Diagram(diagram::DiagramArgs),
    /// Print the plan of a trial as JSON, without running it
    Plan(plan::ShowPlanArgs),
    /// Write a campaign file to start from, the examples or the manual
    Init(init::InitArgs),
    /// Check that this machine can run a campaign
    ///
    /// Reports what the campaign needs that is missing on this machine or its SSH hosts, and exits with 1 if
    /// anything is. With --verbose, it also lists the faults that they support. It changes nothing.
    Doctor(doctor::DoctorArgs),
    /// Check recorded histories or stored trials
    Check(check::CheckArgs),
    /// Check consensus traces against Raft's invariants
    ///
    /// Reads the traces of a trial, of etcd or of your own Raft implementation.
    CheckTrace(check_trace::CheckTraceArgs),
    /// Rebuild the HTML report of a trial
    Report(report::ReportArgs),
    /// Browse all trials in a web browser
    ///
    /// Starts a read-only web server for the results directory, with search and filters, the files of each trial, and a
    /// live view of running trials.
    Serve(serve::ServeArgs),
    /// Remove old trials from the results directory
    #[command(subcommand)]
    Store(store::StoreCommand),
    /// Test a client before using it in a trial
    Client(client::ClientArgs),
    /// Clean up after a trial that was killed
    Heal(heal::HealArgs),
    /// List systems, workloads, faults, models and bugs
    List(list::ListArgs),
    /// Print a shell completion script
    Completions {
        /// Shell to generate the script for
        #[arg(value_enum)]
        shell: clap_complete::Shell,
    },
    /// Write the man pages into a new directory, for packages
    #[command(hide = true)]
    Man {
        /// The directory to create
        directory: PathBuf,
    },
    /// Check histories as the child process of `check`
    #[command(hide = true)]
    Judge(check::JudgeArgs),
    /// Run the planned trial in a directory
    #[command(hide = true)]
    Trial(trial::TrialArgs),
    /// Print a variable of a running trial, for the exports of `up`
    #[command(hide = true)]
    Variable(up::VariableArgs),
    /// Run the nodes of this host and inject faults into them
    #[cfg(target_os = "linux")]
    #[command(hide = true, subcommand)]
    Agent(agent::AgentCommand),
    /// Run one node of the bundled cluster
    #[command(hide = true)]
    Node {
        /// The node's options, as JSON
        options: String,
    },
}

impl Command {
    /// Whether a user runs trials or checkers with it.
    fn needs_speed(&self) -> bool {
        use Command::*;
        matches!(
            self,
            Test(_)
                | Campaign(_)
                | Hunt(_)
                | Maelstrom(_)
                | Replay(_)
                | Shrink(_)
                | Retest(_)
                | Gallery(_)
                | Check(_)
                | CheckTrace(_)
        )
    }
}

fn note_unoptimised() {
    if cfg!(unoptimised) {
        message!("note: this build is unoptimised; for a fast one, use `cargo run --release`");
    }
}

/// A campaign: a file, flags, or both.
#[derive(Clone, Debug, Args)]
struct PlanArgs {
    /// Campaign file (TOML); flags override its values
    file: Option<PathBuf>,
    #[command(flatten)]
    campaign: Campaign,
    #[command(flatten)]
    selection: Selection,
}

/// Where trials are stored.
#[derive(Debug, Args)]
struct StoreArgs {
    /// Results directory for the trials
    #[arg(long, value_name = "DIR", default_value = "store")]
    store: PathBuf,
}

impl StoreArgs {
    fn store(&self) -> Store {
        Store::at(&self.store)
    }

    /// The canonical path of a store that must exist.
    fn existing(&self) -> Result<PathBuf, String> {
        let root = std::fs::read_dir(&self.store).and_then(|_| self.store.canonicalize());
        root.map_err(|e| {
            format!("cannot open the store {}: {e}; give its path with --store", self.store.display())
        })
    }

    /// The flag that selects this store, with a space before it; empty for the default.
    fn as_flag(&self) -> String {
        match self.store.to_str() {
            Some("store") => String::new(),
            _ => format!(" --store {}", elenchus_host::shell::quoted(&self.store.to_string_lossy())),
        }
    }
}

/// Parses the arguments and runs a command.
pub fn main(registry: &Registry, arguments: Vec<std::ffi::OsString>) -> Exit {
    run(registry, embedded::SNAPSHOT, arguments)
}

pub(crate) fn run(registry: &Registry, embedded: Embedded, arguments: Vec<std::ffi::OsString>) -> Exit {
    #[cfg(target_os = "linux")]
    if let Some(exit) = agent::launch(&arguments) {
        return exit;
    }
    if let Err(why) = logging::start() {
        return usage(why);
    }
    // `doctor` reports a limit that stays low.
    let _ = crate::files::open_files::raise_limit();
    let arguments = maelstrom::through_link(registry, arguments);
    // Scripts check many small files, and describing all commands takes as long as such a check.
    match arguments.get(1).and_then(|word| word.to_str()) {
        Some("judge") if arguments.len() == 2 => return check::judge(&check::JudgeArgs::default(), registry),
        Some("check") => {
            let parsed = check::CheckArgs::augment_args(clap::Command::new("check"))
                .try_get_matches_from(&arguments[1..]);
            if let Ok(args) = parsed.and_then(|matches| check::CheckArgs::from_arg_matches(&matches)) {
                note_unoptimised();
                return check::run(&args).unwrap_or_else(identity);
            }
        }
        _ => {}
    }
    // A bundled node has no secrets, and must start quickly.
    if arguments.get(1).is_some_and(|word| word != "node") {
        secrets::learn_command_line(
            arguments[1..].iter().map(|word| word.to_string_lossy().into()).collect(),
        );
    }
    let command = || command(registry).long_version(embedded.version);
    let parsed = command().try_get_matches_from(&arguments).or_else(|error| match error.kind() {
        ErrorKind::DisplayHelp => {
            let is_short = arguments.iter().any(|word| word == "-h");
            help::arranged(command(), is_short).try_get_matches_from(&arguments)
        }
        _ => Err(spelling::with_tip(without_set_value(error), &command(), &arguments)),
    });
    let cli = match parsed.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) => {
            // Help and version are not errors; clap chooses the stream.
            let text = error.to_string();
            let hidden = without_secrets_in(&arguments, &text);
            if hidden == text {
                let _ = error.print();
            } else {
                message!("{}", hidden.trim_end());
            }
            return if error.use_stderr() { Exit::Usage } else { Exit::Valid };
        }
    };
    if cli.command.needs_speed() {
        note_unoptimised();
    }
    let ended = match cli.command {
        Command::Test(mut args) => {
            args.application.move_into(&mut args.plan);
            Ok(test::run(&args, registry))
        }
        Command::Up(args) => up::run(*args, registry),
        Command::Variable(args) => up::print_variable(&args),
        Command::Fault(args) => fault::run(&args),
        Command::Campaign(args) => campaign::run(&args, registry),
        Command::Hunt(mut args) => {
            args.application.move_into(&mut args.plan);
            args.plan.selection.is_hunt = true;
            hunt::run(&args, registry)
        }
        Command::Maelstrom(command) => maelstrom::run(command, &arguments[2..], registry),
        Command::Replay(args) => replay::run(&args, registry),
        Command::Shrink(args) => shrink::run(&args, registry),
        Command::Retest(args) => retest::run(&args, registry),
        Command::Merge(args) => merge::run(&args),
        Command::Gallery(args) => gallery::run(&args, registry),
        Command::Diagram(args) => diagram::run(&args, registry),
        Command::Init(args) => init::run(&args, registry.program_name(), embedded.files),
        Command::Plan(mut args) => {
            args.application.move_into(&mut args.plan);
            plan::run(&args, registry)
        }
        Command::Doctor(args) => doctor::run(&args, registry),
        Command::Check(args) => check::run(&args),
        Command::CheckTrace(args) => check_trace::run(&args),
        Command::Report(args) => report::run(&args),
        Command::Serve(args) => serve::run(&args),
        Command::Store(command) => store::run(&command),
        Command::Client(args) => client::run(&args, registry),
        Command::Heal(args) => heal::run(&args),
        Command::List(args) => list::run(&args, registry),
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut command(), registry.program_name(), &mut script);
            terminal::bytes(&script);
            Ok(Exit::Valid)
        }
        Command::Man { directory } => std::fs::create_dir(&directory)
            .and_then(|()| clap_mangen::generate_to(for_man_page(command()), &directory))
            .map(|()| Exit::Valid)
            .map_err(|error| usage(format!("cannot create {}: {error}", directory.display()))),
        Command::Judge(args) => Ok(check::judge(&args, registry)),
        Command::Trial(args) => trial::run(&args, registry),
        #[cfg(target_os = "linux")]
        Command::Agent(command) => agent::run(command),
        Command::Node { options } => node(&options),
    };
    ended.unwrap_or_else(identity)
}

/// An error without the secrets of the arguments that it quotes.
fn without_secrets_in(arguments: &[std::ffi::OsString], error: &str) -> String {
    let mut error = error.to_owned();
    for argument in arguments.iter().map(|argument| argument.to_string_lossy()) {
        let value =
            argument.split_once('=').filter(|_| argument.starts_with('-')).map_or(&*argument, |it| it.1);
        for quoted in [value].into_iter().chain(value.split(',')) {
            error = error.replace(quoted, &secrets::hide_recognised(quoted));
        }
    }
    error
}

/// Quotes only the key of a malformed `--set`, because a secret in its value cannot be recognised.
fn without_set_value(mut error: clap::Error) -> clap::Error {
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let is_set = context(ContextKind::InvalidArg).starts_with("--set ");
    let setting = context(ContextKind::InvalidValue);
    if let (true, Some((key, _))) = (is_set, setting.split_once('=')) {
        error.insert(ContextKind::InvalidValue, ContextValue::String(format!("{key}=…")));
    }
    error
}

/// Moves the text after the help into the description. A man page would run its lines together, under `EXTRA`.
fn for_man_page(command: clap::Command) -> clap::Command {
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let paragraphs: Vec<&str> = about.lines().chain(AFTER.lines()).filter(|line| !line.is_empty()).collect();
    command.after_help(None).long_about(paragraphs.join("\n\n"))
}

/// The command line of this program.
pub fn command(registry: &Registry) -> clap::Command {
    let name = registry.program_name();
    let command = Cli::command().name(name).bin_name(name);
    for option in workloads::options() {
        let name = option.spec().name;
        let is_named = |arg: &&clap::Arg| arg.get_id() == name || arg.get_long() == Some(name);
        let is_twice = |command: &clap::Command| command.get_arguments().filter(is_named).count() > 1;
        let is_taken = crate::settings::is_reserved(name) || command.get_subcommands().any(is_twice);
        assert!(
            !is_taken,
            "the workload option `{name}` has the name of a flag or a campaign key: rename it"
        );
    }
    command
}

impl PlanArgs {
    /// The campaign with its flags applied.
    fn setup<'a>(&'a self, registry: &'a Registry, reach: Reach) -> Result<Setup<'a>, String> {
        let setup = Setup::new(registry, self.file.as_deref(), (&self.campaign, &self.selection), reach);
        setup.map_err(|why| {
            match self.file.as_deref().and_then(|file| spelling::instead_of_file(file, registry)) {
                Some(tip) => format!("{why}; {tip}"),
                None => why,
            }
        })
    }

    /// Whether the command line has this top-level key, as its flag or in `--set`.
    fn gives(&self, key: &str) -> bool {
        let flags = self.campaign.given().into_iter().map(|(flag, _)| flag);
        flags.chain(self.selection.set_keys()).any(|given| given == key)
    }

    /// Refuses the first given flag that is not among the `used` ones.
    fn refuse_flags_except(&self, used: &[&str], why: &str) -> Result<(), Exit> {
        let keys = self.campaign.given().into_iter().map(|(key, _)| format!("--{key}"));
        let mut flags = keys.chain(self.selection.flags().into_iter().map(|(flag, _)| flag.to_owned()));
        match flags.find(|flag| !used.contains(&flag.as_str())) {
            Some(flag) => Err(usage(format!("{flag}: {why}"))),
            None => Ok(()),
        }
    }

    /// The plan, for which nothing needs to be installed.
    fn plan(&self, registry: &Registry) -> Result<CampaignPlan, String> {
        self.setup(registry, Reach::ThisMachine)?.plan(fresh_seed())
    }
}

/// A seed for campaigns without one: derived from the clock, and short enough to type.
fn fresh_seed() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    elenchus_core::random::Seed(now.as_nanos() as u64).nth(0).0 % 1_000_000
}

/// The exit code of a command. `Err` ends it early, once `usage` or `broken` has printed the reason.
type Ended = Result<Exit, Exit>;

/// Reports wrong arguments or input.
fn usage(why: impl Display) -> Exit {
    let arguments = Vec::from_iter(std::env::args_os());
    message!("elenchus: {}", without_secrets_in(&arguments, &why.to_string()));
    Exit::Usage
}

/// Reports a failure.
fn broken(why: impl Display) -> Exit {
    message!("elenchus: {why}");
    Exit::Broken
}

fn node(options: &str) -> Ended {
    let options = serde_json::from_slice(options.as_bytes());
    let options = options.map_err(|e| usage(format!("invalid node options: {e}")))?;
    // The node has printed the reason on standard error.
    elenchus_reference::node::run(&options).map_err(|_| Exit::Broken)?;
    Ok(Exit::Valid)
}
