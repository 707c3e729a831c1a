//! `elenchus agent`: the commands that a controller runs on an SSH host or in a sidecar. They are hidden, since
//! users do not need them.

use super::Ended;
use super::{broken, usage};
use crate::cli::exit::Exit;
use crate::settings::quantity::Span;
use clap::{Args, Subcommand};
use elenchus_core::process::NodeId;
use elenchus_host::agent::{self, FilterRequest, Options};
use elenchus_host::local::PrivateTmp;
use elenchus_host::redirect::Redirects;
use elenchus_host::sidecar;
use std::ffi::OsString;
use std::net::IpAddr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

/// A command of the agent.
#[derive(Debug, Subcommand)]
pub enum AgentCommand {
    /// Start an agent in the background, unless one is running
    Serve(ServeArgs),
    /// Bridge standard input and output to the agent
    Attach {
        /// The agent's directory
        #[arg(long, value_name = "DIR")]
        folder: PathBuf,
        /// The controller's address [default: from `$SSH_CONNECTION`]
        #[arg(long, value_name = "IP")]
        from: Option<IpAddr>,
    },
    /// Relay the clients' connections over standard input and output
    Relay,
    /// Listen on a node's ports and call its peers, to find the addresses that work
    Survey,
    /// Print which faults this host allows; changes nothing
    Look {
        /// Which clock the clock faults change
        #[arg(long, value_enum, default_value = "processes")]
        clock: Clock,
    },
    /// Print whether a systemd unit can be a node, and what is stopped with it; changes nothing
    Unit {
        /// The unit's name
        name: String,
    },
    /// Run a command with a node's private /tmp
    PrivateTmp {
        /// The directory that becomes /tmp
        #[arg(long, value_name = "DIR")]
        directory: PathBuf,
        /// A path that stays reachable
        #[arg(long, value_name = "PATH")]
        keep: Vec<PathBuf>,
        /// The program and its arguments
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
    /// Run a command on this terminal, and end all its processes when it or the parent ends
    Keep {
        /// The parent process
        #[arg(long, value_name = "PID")]
        parent: i32,
        /// Where its connections go instead
        #[arg(long, value_name = "JSON")]
        redirects: String,
        /// The program and its arguments
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
    /// Inject network and clock faults into the container whose namespaces this process shares
    Sidecar,
    /// Serve the data directories of the containers of a trial
    Disks,
    /// Close the networks of a trial's containers to other users
    Fence,
    /// Copy the mounted directories and volumes for a trial
    Copy {
        /// A directory to create afterwards
        missing: Vec<PathBuf>,
    },
    /// Keep the ephemeral container of a pod's sidecar alive
    Pod {
        /// Be that sidecar instead, until there is no message for this long
        #[arg(long, value_name = "TIME")]
        lease: Option<Span>,
    },
    /// Kill or pause the processes of a pod's container, or change their clock
    Processes {
        /// The container's ID
        container: String,
    },
    /// Undo what an agent left behind
    Heal {
        /// The agent's directory
        #[arg(long, value_name = "DIR")]
        folder: PathBuf,
        /// Stop a running agent first
        #[arg(long)]
        end: bool,
    },
}

/// Options of a new agent.
#[derive(Debug, Args)]
pub struct ServeArgs {
    /// The agent's directory
    #[arg(long, value_name = "DIR")]
    folder: PathBuf,
    /// A node to run; repeatable
    #[arg(long = "node", value_name = "NAME", required = true)]
    nodes: Vec<String>,
    /// Undo all faults and exit after this long without a request
    #[arg(long, value_name = "TIME", default_value = "60s")]
    lease: Span,
    /// Which clock the clock faults change
    #[arg(long, value_enum, default_value = "processes")]
    clock: Clock,
    /// How links are cut
    #[arg(long, value_enum, default_value = "auto")]
    filter: Filter,
    /// Keep other trials off this host, and fail if one is running
    #[arg(long)]
    lock_host: bool,
    /// Enable the cgroup controllers for CPU and memory limits
    #[arg(long)]
    limit_resources: bool,
    /// Give the nodes their own IPC objects and /dev/shm
    #[arg(long)]
    isolate_memory: bool,
}

/// How links are cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Filter {
    /// nftables if the kernel supports it, otherwise iptables.
    Auto,
    /// nftables.
    Nftables,
    /// The iptables command.
    Iptables,
}

/// Which clock the clock faults change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Clock {
    /// The clock that the node's processes see.
    Processes,
    /// The host's system clock.
    Host,
}

/// Becomes the server of a container, if these are the arguments of its launcher. It returns only after an error.
///
/// The variables and limits are the server's, so this comes before anything that would read or change them.
pub fn launch(arguments: &[OsString]) -> Option<Exit> {
    let (words, entry_point) = arguments.get(1..)?.split_at_checked(sidecar::disks::LAUNCH.len())?;
    let Err(error) = if words == sidecar::disks::LAUNCH {
        sidecar::disks::launch(entry_point)
    } else if words == sidecar::LAUNCH_REDIRECTED {
        sidecar::launch_redirected(entry_point)
    } else {
        return None;
    };
    Some(broken(error))
}

/// Runs a command of the agent.
pub fn run(command: AgentCommand) -> Ended {
    match command {
        AgentCommand::Serve(args) => return serve(args),
        AgentCommand::Keep { parent, redirects, command: words } => {
            let mut redirects: Redirects = serde_json::from_str(&redirects).map_err(usage)?;
            redirects.may_drop_privileges = true;
            let mut command = Command::new(&words[0]);
            command.args(&words[1..]);
            let kept = elenchus_host::keeper::run(command, &redirects, parent);
            std::process::exit(kept.map_err(|error| broken(format!("{}: {error}", words[0].display())))?);
        }
        AgentCommand::Attach { folder, from } => {
            let connection = std::env::var("SSH_CONNECTION").unwrap_or_default();
            let from = from.or_else(|| agent::ssh_client_address(&connection));
            agent::attach(&folder, from).map_err(broken)?;
        }
        AgentCommand::Look { clock } => {
            let rights = agent::probe_features(FilterRequest::Auto, clock == Clock::Host);
            output!("{}", serde_json::json!({ "rights": rights, "locked": agent::is_host_locked() }));
        }
        AgentCommand::Unit { name } => {
            output!("{}", serde_json::json!({ "unit": agent::examine_unit(&name) }));
        }
        AgentCommand::PrivateTmp { directory, keep, command: argv } => {
            let mut command = Command::new(&argv[0]);
            PrivateTmp { directory, keep }.enter(command.args(&argv[1..])).map_err(broken)?;
            return Err(broken(format!("{}: {}", argv[0].display(), command.exec())));
        }
        AgentCommand::Relay => agent::relay::serve().map_err(broken)?,
        AgentCommand::Survey => agent::survey::serve().map_err(broken)?,
        AgentCommand::Sidecar => sidecar::serve().map_err(broken)?,
        AgentCommand::Disks => sidecar::disks::serve().map_err(broken)?,
        AgentCommand::Fence => sidecar::fence::serve().map_err(broken)?,
        AgentCommand::Copy { missing } => sidecar::copy::run(&missing).map_err(broken)?,
        AgentCommand::Pod { lease: None } => sidecar::pod::keep().map_err(broken)?,
        AgentCommand::Pod { lease: Some(lease) } => sidecar::pod::serve(lease.0).map_err(broken)?,
        AgentCommand::Processes { container } => sidecar::target::serve(&container).map_err(broken)?,
        AgentCommand::Heal { folder, end } => {
            let healed = agent::heal(&folder, end).map_err(broken)?;
            output!("{}", serde_json::json!({ "healed": healed }));
        }
    }
    Ok(Exit::Valid)
}

fn serve(args: ServeArgs) -> Ended {
    let lease = args.lease.0;
    if lease < std::time::Duration::from_millis(100) {
        return Err(usage("--lease: must be at least 100ms, or the agent ends before the first request"));
    }
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if let Some(name) = args.nodes.iter().find(|name| name.starts_with('.') || !name.chars().all(is_plain)) {
        return Err(usage(format!("--node: {name:?} is not a valid directory name")));
    }
    let options = Options {
        folder: args.folder,
        nodes: args.nodes.iter().map(|name| NodeId::new(name.as_str())).collect(),
        lease,
        host_clock: args.clock == Clock::Host,
        locks_host: args.lock_host,
        limits_resources: args.limit_resources,
        isolates_memory: args.isolate_memory,
        filter: match args.filter {
            Filter::Auto => FilterRequest::Auto,
            Filter::Nftables => FilterRequest::Nftables,
            Filter::Iptables => FilterRequest::Iptables,
        },
    };
    let ready = agent::serve(&options).map_err(broken)?;
    output!("{}", serde_json::json!({ "ready": ready }));
    Ok(Exit::Valid)
}
