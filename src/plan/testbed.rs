//! Where the nodes of a trial run, and what is possible there.
//!
//! `Testbed::of` alone derives the place from a system's name and a cluster's description. Other code asks the
//! testbed what it can do. `docs/ARCHITECTURE.md` says how to add one.

mod maelstrom;

use super::TrialSpec;
use crate::settings::Campaign;
use elenchus_core::store::SIMULATED;
use elenchus_systems::described::description::ClusterDescription;

/// Where the nodes of a trial run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Testbed {
    /// One map in this process, without nodes.
    Memory,
    /// Processes on this machine that speak Maelstrom's protocol.
    Maelstrom,
    /// The bundled cluster in virtual time.
    Simulation,
    /// The bundled cluster on this machine.
    Bundled,
    /// Other processes on this machine.
    Local,
    /// SSH hosts.
    Hosts,
    /// A cluster that is already running, and that Elenchus reaches only by requests and commands.
    External,
    /// The containers of a compose file.
    Compose,
    /// Containers of images, in which Elenchus starts the campaign's own commands.
    Images,
    /// The pods of a Kubernetes namespace, which are already running.
    Kubernetes,
}

/// What is possible on a testbed. An `Err` is the reason for refusing a flag or command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Abilities {
    /// Time is virtual: a trial runs in the calling thread, beside others, and reads no clock.
    pub virtual_time: bool,
    /// A seed repeats a trial byte for byte, so that it can be replayed, shrunk and searched from.
    pub replay: bool,
    /// The nodes are those of the bundled cluster, with its protocols and bugs.
    pub protocols: bool,
    /// The nodes are processes that Elenchus starts on this machine, whose kernel decides which faults are possible.
    pub local_processes: bool,
    /// The programs and users that a campaign names belong to hosts that are reached by SSH.
    pub ssh: bool,
    /// Elenchus waits until the nodes are ready, and so shows that clients can connect.
    pub starts_nodes: bool,
    /// The cluster was there before the trial, and may hold the data of others.
    pub shared: bool,
    /// Its clients pass any request on to the nodes, also one that no built-in client knows.
    pub any_request: bool,
    /// A rate of 0 means no requests, instead of as many as possible.
    pub idles_without_rate: bool,
    /// `--transaction-isolation`.
    pub transaction_isolation: Result<(), &'static str>,
    /// `--isolation`.
    pub isolation: Result<(), &'static str>,
    /// `--leave-running`.
    pub leave_running: Result<(), &'static str>,
    /// `--trace`; the nodes write trace files.
    pub trace: Result<(), &'static str>,
    /// `elenchus client check`.
    pub client_check: Result<(), &'static str>,
    /// `--key-prefix`.
    pub key_prefix: Result<(), &'static str>,
    /// `[[log-pattern]]`; the nodes have logs.
    pub logs: Result<(), &'static str>,
    /// `live` of a `[[checker]]`; the nodes have addresses.
    pub live_checks: Result<(), &'static str>,
    /// `--fail-fast`; the history is checked while it grows.
    pub fail_fast: Result<(), &'static str>,
    /// `--jobs`; each trial has its own nodes and network.
    pub parallel: Result<(), &'static str>,
}

/// The files that only the trials of one testbed have, each list with the key that marks their plans.
pub(crate) const TESTBED_FILES: [(&str, &str); 1] = [("maelstrom", maelstrom::FILES)];

const NO_PREFIX: &str = "the keys of a simulation or of Maelstrom nodes have no prefix";

/// What most testbeds have in common.
const USUAL: Abilities = Abilities {
    virtual_time: false,
    replay: false,
    protocols: false,
    local_processes: false,
    ssh: false,
    starts_nodes: true,
    shared: false,
    any_request: false,
    idles_without_rate: false,
    transaction_isolation: Err(
        "only applies to `--system memory`; for SQL databases, use `--session-isolation`",
    ),
    isolation: Ok(()),
    leave_running: Ok(()),
    trace: Err("only the nodes of the bundled cluster write traces"),
    client_check: Ok(()),
    key_prefix: Ok(()),
    logs: Ok(()),
    live_checks: Ok(()),
    fail_fast: Ok(()),
    parallel: Ok(()),
};

/// A testbed that this operating system does not allow.
#[derive(Debug, thiserror::Error)]
#[error("{why}; {remedy}")]
pub(crate) struct NeedsLinux {
    pub why: String,
    pub remedy: String,
}

impl Testbed {
    /// Whether a command can be the workload, which needs nodes that belong to the trial and that this machine reaches.
    pub(crate) fn runs_applications(self) -> bool {
        self == Testbed::Local || self.is_in_docker()
    }

    /// The testbed of the system of this name, or of a described cluster.
    pub(crate) fn of(system: Option<&str>, cluster: Option<&ClusterDescription>) -> Testbed {
        match (cluster, system) {
            (Some(cluster), _) if cluster.kubernetes.is_some() => Testbed::Kubernetes,
            (Some(cluster), _) if cluster.compose.is_some() => Testbed::Compose,
            (Some(cluster), _) if cluster.has_images() => Testbed::Images,
            (Some(cluster), _) if cluster.external => Testbed::External,
            (Some(cluster), _) if cluster.hosts.is_some() => Testbed::Hosts,
            (None, Some("memory")) => Testbed::Memory,
            (None, Some(crate::settings::maelstrom::SYSTEM)) => Testbed::Maelstrom,
            (None, Some(SIMULATED)) => Testbed::Simulation,
            (None, None | Some("bundled")) => Testbed::Bundled,
            _ => Testbed::Local,
        }
    }

    /// Whether the nodes are containers of a Docker engine.
    pub(crate) fn is_in_docker(self) -> bool {
        matches!(self, Testbed::Compose | Testbed::Images)
    }

    /// Whether Elenchus starts and stops a campaign's servers, and can run its commands while they are down.
    pub(crate) fn manages_servers(self) -> bool {
        matches!(self, Testbed::Local | Testbed::Hosts) || self.is_in_docker()
    }

    pub(crate) fn can(self) -> Abilities {
        match self {
            Testbed::Memory => Abilities {
                starts_nodes: false,
                transaction_isolation: Ok(()),
                isolation: Err("the system `memory` has no processes to isolate"),
                client_check: Err("the system `memory` has a built-in client, which needs no test"),
                logs: Err("the system `memory` has no logs to search: remove the table"),
                live_checks: Err("the system `memory` has no address that a program could query"),
                ..USUAL
            },
            Testbed::Maelstrom => maelstrom::ABILITIES,
            Testbed::Simulation => Abilities {
                virtual_time: true,
                replay: true,
                protocols: true,
                isolation: Err("the system `simulated` has no processes to isolate"),
                leave_running: Err("a simulated cluster ends with its trial"),
                trace: Err("simulated nodes always write a full trace: remove this option"),
                key_prefix: Err(NO_PREFIX),
                logs: Err("simulated nodes have no logs to search: remove the table"),
                live_checks: Err("simulated nodes have no addresses that a program could query"),
                ..USUAL
            },
            Testbed::Bundled => Abilities { protocols: true, local_processes: true, trace: Ok(()), ..USUAL },
            Testbed::Local => Abilities { local_processes: true, ..USUAL },
            Testbed::Hosts => Abilities {
                ssh: true,
                parallel: Err("the trials share their SSH hosts"),
                isolation: Err("SSH hosts are already isolated from each other"),
                client_check: Err(
                    "nodes on SSH hosts run only during a trial; start one manually and pass its address: \
                    elenchus client check --ip ADDRESS --port client=PORT -- PROGRAM",
                ),
                ..USUAL
            },
            Testbed::Compose | Testbed::Images => Abilities {
                isolation: Err("containers are already isolated from each other"),
                client_check: Err(
                    "containers run only during a trial; try the client with `elenchus test --nemesis none`",
                ),
                ..USUAL
            },
            Testbed::Kubernetes => Abilities {
                starts_nodes: false,
                shared: true,
                isolation: Err("pods are already isolated from each other"),
                parallel: Err("the trials share their pods"),
                leave_running: Err("pods always keep running"),
                client_check: Err(
                    "pods are reached only during a trial; try the client with `elenchus test --nemesis none`",
                ),
                ..USUAL
            },
            Testbed::External => Abilities {
                starts_nodes: false,
                shared: true,
                isolation: Err("the nodes of an external cluster are already running"),
                parallel: Err("the trials share their external cluster"),
                leave_running: Err("an external cluster always keeps running"),
                ..USUAL
            },
        }
    }

    /// An error with the alternatives, if this testbed needs Linux and the program runs elsewhere.
    pub(crate) fn check_platform(self) -> Result<(), NeedsLinux> {
        let (what, alternative) = match self {
            _ if elenchus_host::platform::is_linux() => return Ok(()),
            Testbed::Memory | Testbed::Maelstrom | Testbed::Simulation => return Ok(()),
            Testbed::External | Testbed::Kubernetes => return Ok(()),
            Testbed::Bundled => {
                ("a live trial of the bundled cluster", "simulate it with `test --sim` or `campaign --sim`")
            }
            Testbed::Local => ("starting nodes on this machine", "test a running cluster with `--at`"),
            Testbed::Hosts => ("copying Elenchus to SSH hosts", "test a running cluster with `--at`"),
            Testbed::Compose | Testbed::Images => {
                ("a trial in Docker containers", "test a running cluster with `--at`, or pods on Kubernetes")
            }
        };
        Err(NeedsLinux {
            why: format!("{what} needs Linux"),
            remedy: format!("{alternative}, or run Elenchus in a container or a Linux VM"),
        })
    }

    /// The nodes that the description lists, with the key that lists them; `None` if `--nodes` decides.
    pub(crate) fn listed_nodes(
        self,
        cluster: Option<&ClusterDescription>,
    ) -> Option<(&'static str, Vec<String>)> {
        match self {
            Testbed::External => Some(("addresses", cluster?.addresses.keys().cloned().collect())),
            Testbed::Compose => Some(("compose.nodes", cluster?.compose_nodes()?)),
            Testbed::Kubernetes => Some(("kubernetes", cluster?.kubernetes.as_ref()?.selected.clone())),
            Testbed::Hosts => {
                Some(("hosts", cluster?.hosts.as_ref()?.0.iter().map(|(name, _)| name.clone()).collect()))
            }
            Testbed::Maelstrom
            | Testbed::Memory
            | Testbed::Simulation
            | Testbed::Bundled
            | Testbed::Images
            | Testbed::Local => None,
        }
    }
}

impl Campaign {
    /// Where its nodes will run.
    pub(crate) fn testbed(&self) -> Testbed {
        Testbed::of(if self.sim { Some(SIMULATED) } else { self.system.as_deref() }, self.cluster.as_ref())
    }
}

impl TrialSpec {
    /// Where its nodes run.
    pub fn testbed(&self) -> Testbed {
        let system = if self.simulation.is_some() { SIMULATED } else { &self.system };
        Testbed::of(Some(system), self.cluster.as_ref())
    }
}
