//! A trial with every choice made. This is the content of `plan.json`: data without logic of other stages.
//!
//! The module `planner` makes plans from campaigns.

mod application;
mod audit;
mod build;
mod checker;
mod chosen_faults;
mod faults;
pub mod hosts;
mod instances;
pub(crate) mod message_faults;
pub(crate) mod operations;
pub(crate) mod planner;
mod progress;
pub mod script;
mod secrets;
pub(crate) mod steps;
mod stored;
pub(crate) mod support;
mod testbed;
mod workload_options;

pub use crate::settings::CommandFault;
pub(crate) use application::is_at_workers;
pub(crate) use audit::AuditSpec;
pub(crate) use build::this_build;
pub(crate) use checker::{CheckerProgram, NAME_RULE, is_name};
pub(crate) use chosen_faults::{ChosenFaults, Drawing, drawn_time, kinds_with};
pub(crate) use faults::roles;
pub(crate) use instances::Members;
pub(crate) use progress::ProgressSpec;
pub(crate) use stored::{SETTINGS, store_plan};
pub(crate) use testbed::TESTBED_FILES;
pub use testbed::Testbed;
use workload_options::StoredOptions;

use crate::plan::script::Script;
use crate::programs::Program;
use crate::settings::application::Application;
use crate::settings::quantity::{Bytes, Share, Span};
use crate::settings::{Consistency, GivenIsolation, OnCrash, Server, TraceLevel, Values, maelstrom};
use elenchus_checkers::linearizability;
use elenchus_core::checker::Checker;
use elenchus_core::host::IsolationRequest;
use elenchus_core::process::NodeId;
use elenchus_core::program::{StoredProgram, TestProgram};
use elenchus_core::random::Seed;
use elenchus_host::local::disk::Strictness;
use elenchus_nemeses::scenario::ScenarioPlan;
use elenchus_nemeses::{FaultKind, NemesisOptions, TimedFault};
use elenchus_reference::ballot::Quorums;
use elenchus_reference::consensus::Settings;
use elenchus_reference::protocols::{self, NodeSettings, Protocol, RAFT};
use elenchus_reference::sim::{MessageFaults, Simulation};
use elenchus_systems::described::description::ClusterDescription;
use elenchus_workloads::OptionValues;
use elenchus_workloads::custom::{CustomSpec, Model};
use elenchus_workloads::properties::Properties;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// All trials of a campaign.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct CampaignPlan {
    /// The version of this format.
    pub version: u32,
    /// The trials, in their order.
    pub trials: Vec<TrialSpec>,
}

/// The transactions that are generated, and how a store in memory isolates them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct TransactionShape {
    /// The most steps of one.
    pub max_txn_length: u32,
    /// After how many writes a key is replaced by a new one.
    pub max_writes_per_key: u32,
    /// The number of keys in use at one time.
    pub key_count: u32,
    /// Whether registers are also written without a read.
    pub blind_writes: bool,
    /// How a store in memory isolates them.
    pub isolation: GivenIsolation,
}

impl Default for TransactionShape {
    fn default() -> TransactionShape {
        TransactionShape {
            max_txn_length: 4,
            max_writes_per_key: 64,
            key_count: 10,
            blind_writes: false,
            isolation: GivenIsolation::default(),
        }
    }
}

impl TransactionShape {
    fn is_default(&self) -> bool {
        *self == TransactionShape::default()
    }
}

/// One trial, every choice explicit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct TrialSpec {
    /// The campaign's name.
    pub name: String,
    /// The system under test.
    pub system: String,
    /// The workload.
    pub workload: String,
    /// Which values they write.
    pub values: Values,
    /// The guarantee of registers.
    #[serde(default)]
    pub consistency: Consistency,
    /// The transactions of the workloads `append` and `wr`.
    #[serde(default, skip_serializing_if = "TransactionShape::is_default")]
    pub transactions: TransactionShape,
    /// How long a lock is held without a keep-alive.
    #[serde(default = "lease_ttl")]
    pub lease_ttl: Span,
    /// Whether fencing tokens are checked.
    #[serde(default)]
    pub fencing: bool,
    /// The workload's options, except those in the fields above.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "workload_options::checked"
    )]
    pub workload_options: OptionValues,
    /// The workload, if the campaign describes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) custom_workload: Option<CustomSpec>,
    /// The application, if its command is the workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) application: Option<Application>,
    /// What the trial does with its application.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) steps: Vec<steps::Step>,
    /// The programs that check the trial.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) checkers: Vec<CheckerProgram>,
    /// The nodes.
    pub nodes: Vec<NodeId>,
    /// How many operations run at once.
    pub concurrency: u32,
    /// Operations a second, all clients together; 0 is as fast as it goes.
    pub rate: f64,
    /// How long clients send operations and faults are injected.
    pub time_limit: Span,
    /// After how long an operation without an answer is in doubt.
    pub timeout: Span,
    /// How long healing and the final phase may take together.
    pub final_limit: Span,
    /// The kinds of faults that the seed draws.
    pub nemesis: Vec<FaultKind>,
    /// Whether the user named them. Then each of them must hit.
    pub nemesis_named: bool,
    /// Their shapes, targets, roles and bounds. Absent in plans of earlier versions, whose faults are drawn as before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nemesis_options: Option<NemesisOptions>,
    /// The faults that the campaign defines by command, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub command_faults: BTreeMap<String, CommandFault>,
    /// The mean duration of a fault, and the mean time until the next one.
    pub nemesis_interval: Span,
    /// The faults at given times.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedule: Vec<TimedFault>,
    /// The scenarios, if `nemesis` has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) scenarios: Option<ScenarioPlan>,
    /// How long reads wait at a paused or isolated node before new ones are sent. Scripts keep it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) retry_reads: Option<Span>,
    /// The shortest TCP retransmission timeout between local nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rto_min: Option<Span>,
    /// How long the system takes to replace its leader, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) failover_time: Option<Span>,
    /// After this time, the main phase ends once every fault and scenario has hit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) soft_time_limit: Option<Span>,
    /// How much its simulated disks may lose.
    #[serde(default, skip_serializing_if = "Strictness::is_lenient")]
    pub(crate) strict_disk: Strictness,
    /// What precedes the random prefix of the trial's keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) key_prefix: Option<String>,
    /// The drawn faults, listed. They replace those that the seed would draw.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drawn: Option<Vec<TimedFault>>,
    /// All operations and faults, listed. They replace the workload's generator and the nemesis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub script: Option<Script>,
    /// The faults that are aimed at single messages and protocol steps. A script has them listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) message_faults: Option<MessageFaults>,
    /// The last part of the time limit, which has no drawn faults and no link priorities.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) quiet: Option<Span>,
    /// The random seed.
    pub seed: Seed,
    /// Random streams that have their own seed, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub reseeded: BTreeMap<String, Seed>,
    /// How the nodes are isolated.
    pub isolation: IsolationRequest,
    /// The first port of the nodes with a proxy.
    pub port_base: Option<u16>,
    /// The protocol of the bundled cluster.
    #[serde(default = "protocol", skip_serializing_if = "is_default_protocol")]
    pub protocol: String,
    /// The sizes of its quorums, if they were chosen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorums: Option<Quorums>,
    /// The variants of the protocol that were chosen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub protocol_options: Vec<String>,
    /// The bugs that are switched on.
    pub bugs: Vec<String>,
    /// The simulated network and cluster, if the trial is simulated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub simulation: Option<Simulation>,
    /// What the nodes write into their traces.
    #[serde(default)]
    pub trace: TraceLevel,
    /// The described cluster, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterDescription>,
    /// The program and the network, if the nodes speak Maelstrom's protocol.
    #[serde(rename = "maelstrom", default, skip_serializing_if = "Option::is_none")]
    pub(crate) node_program: Option<maelstrom::MaelstromSpec>,
    /// The server's name and version, if the campaign has `[about]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) server: Option<Server>,
    /// The programs that must be installed where the nodes run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requires: Vec<String>,
    /// Regular expressions that no line of the nodes' logs may match.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log_patterns: Vec<String>,
    /// Whether a write must succeed after the final reads. Absent in plans of earlier versions.
    #[serde(default)]
    pub recovery_probe: bool,
    /// Whether the transaction workloads check for lost writes. Absent in plans of earlier versions.
    #[serde(default)]
    pub durability: bool,
    /// Whether the trial says what it exercised, its first fault waits for a write, and its bank has write-once
    /// keys. Absent in plans of earlier versions.
    #[serde(default)]
    pub(crate) exercised: bool,
    /// The functions that the workload declares as writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) writes: Option<Vec<String>>,
    /// Whether a violation ends the main phase.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) fail_fast: bool,
    /// See [`TrialSpec::compresses_traces`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) compress_traces: bool,
    /// Whether it is a violation if a node does not answer after healing.
    pub require_recovery: bool,
    /// The settings of the progress check, if the system states a tolerance. Absent in plans of earlier versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) progress: Option<ProgressSpec>,
    /// What a node that ends by itself means.
    #[serde(default)]
    pub on_crash: OnCrash,
    /// The audit of the nodes. Absent in plans of earlier versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) audit: Option<AuditSpec>,
    /// The signatures of the violations that do not count.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) accept: Vec<String>,
    /// Whether all nodes must answer alike in the end.
    #[serde(default = "converges")]
    pub converges: bool,
    /// The least share of the requested operations that must succeed.
    #[serde(default = "ok_min")]
    pub ok_min: Share,
    /// The longest time without an answer while no fault is in force.
    #[serde(default = "silence_max")]
    pub silence_max: Span,
    /// Whether operations wait for each other by design, so that the rate may be lower.
    #[serde(default = "waits")]
    pub waits: bool,
    /// Whether the cluster runs after the trial until Ctrl-C.
    #[serde(default)]
    pub leave_running: bool,
    /// Whether machines outside the trial may connect to the nodes on SSH hosts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) open_ports: bool,
    /// Time limit of the checkers.
    pub check_timeout: Span,
    /// Memory limit of the checkers.
    pub check_memory: Bytes,
    /// The command that repeats this trial.
    pub again: String,
    /// The document that it was planned from, which is stored beside the plan.
    #[serde(skip)]
    pub(crate) settings: crate::settings::Settings,
    /// The build of the program that made the plan. Absent in plans of earlier versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<String>,
}

impl TrialSpec {
    /// The program that generates its operations, if it has one.
    pub(crate) fn generator_program(&self) -> Option<Arc<dyn TestProgram>> {
        Some(Arc::new(Program::at(self.custom_workload.as_ref()?.generator.as_ref()?)))
    }

    /// Its model, if that is a program.
    pub(crate) fn model_program(&self) -> Option<&StoredProgram> {
        match &self.custom_workload.as_ref()?.model {
            Some(Model::Program(program)) => Some(program),
            _ => None,
        }
    }

    /// Lets its checkers run the model program. The user must trust the plan.
    pub(crate) fn allow_model_program(&self, checkers: &mut [Box<dyn Checker>]) {
        let stand_in = checkers.iter_mut().find(|checker| checker.name() == linearizability::NAME);
        if let (Some(spec), Some(program), Some(stand_in)) =
            (&self.custom_workload, self.model_program(), stand_in)
        {
            *stand_in = spec.program_checker(Arc::new(Program::stored(program)));
        }
    }

    /// The name of the system for people: that of a known system or the campaign, instead of `described`.
    pub(crate) fn system_name(&self) -> &str {
        let known = self.server.as_ref().and_then(|server| server.system.as_deref());
        known.unwrap_or(if self.system == crate::registry::DESCRIBED { &self.name } else { &self.system })
    }

    /// What may be assumed about its workload.
    pub(crate) fn workload_properties(&self) -> Properties {
        match crate::settings::workloads::named(&self.workload) {
            Some(workload) if self.custom_workload.is_none() && self.application.is_none() => {
                workload.properties
            }
            _ => Properties::DEFAULT,
        }
    }

    /// How many operations are requested; `None` if the rate does not determine it.
    pub fn requested(&self) -> Option<u64> {
        self.requested_in(self.time_limit.0)
    }

    /// The same for a main phase of this length.
    pub(crate) fn requested_in(&self, length: std::time::Duration) -> Option<u64> {
        (!self.waits && self.rate > 0.0).then_some((self.rate * length.as_secs_f64()) as u64)
    }

    /// Whether its traces are stored with gzip. Those of a script are short, and meant to be read.
    pub(crate) fn compresses_traces(&self) -> bool {
        self.compress_traces && self.script.is_none()
    }

    /// Whether its traces may be compressed without being asked: no checker program or running node needs them.
    pub(crate) fn has_idle_traces(&self) -> bool {
        self.testbed().can().protocols && self.checkers.is_empty() && !self.leave_running
    }

    /// The protocol of the bundled cluster; an error if this program does not have it.
    pub fn protocol(&self) -> Result<&'static Protocol, String> {
        protocols::named(&self.protocol).ok_or_else(|| format!("unknown protocol `{}`", self.protocol))
    }

    /// What its replicas are created from.
    pub(crate) fn node_settings(&self, common: Settings) -> NodeSettings {
        NodeSettings {
            common,
            bugs: self.bugs.clone(),
            quorums: self.quorums,
            options: self.protocol_options.clone(),
        }
    }

    /// Also true of clusters that are not the bundled one.
    pub(crate) fn has_default_protocol(&self) -> bool {
        is_default_protocol(&self.protocol)
    }

    /// The fewest nodes of which its protocol can do without one.
    pub fn nodes_min(&self) -> usize {
        self.protocol().unwrap_or(&Protocol::DEFAULT).nodes_min()
    }

    /// The seed of a random stream.
    pub fn stream(&self, name: &str) -> Seed {
        self.reseeded.get(name).copied().unwrap_or_else(|| self.seed.stream(name))
    }
}

fn protocol() -> String {
    RAFT.into()
}

fn is_default_protocol(name: &String) -> bool {
    name == RAFT
}

pub(crate) fn lease_ttl() -> Span {
    Span(Duration::from_secs(2))
}

fn ok_min() -> Share {
    Share(elenchus_checkers::evidence::OK_SHARE_MIN)
}

fn silence_max() -> Span {
    Span(elenchus_checkers::evidence::SILENCE_MAX)
}

fn converges() -> bool {
    true
}

/// For plans without this key: then the rate is not checked.
fn waits() -> bool {
    true
}
