//! The top-level keys of a campaign. Each is declared here and nowhere else; `key.rs` explains the syntax.

use super::key::{Effect, Key, Shape, keys};
use super::quantity::{Bytes, Concurrency, Share, Span};
use super::schedule::Written;
use super::values::{self, BugName, Consistency, GivenIsolation, Nodes, OnCrash, QuorumSizes};
use super::values::{StrictHostKeyChecking, TraceLevel};
use super::{Document, Faults, Options, Server, Tolerates, WorkloadOptions};
use super::{about, application, custom, log_pattern, maelstrom, scenario};
use elenchus_core::host::IsolationRequest;
use elenchus_host::local::disk::Strictness;
use elenchus_reference::sim::Simulation;
use elenchus_systems::described::description::ClusterDescription;
use elenchus_systems::sql::description::Isolation;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use toml::Spanned;

keys! {
    "System" {
        /// System under test
        ///
        /// A known system such as `etcd` (see `elenchus list systems`), `bundled` (the built-in Raft cluster),
        /// `simulated` (the same as --sim) or `memory` (an in-process map, without faults). Omit it if the
        /// campaign file has a `[cluster]` table. A command can have several known systems, as in `postgres,redis`.
        pub system: Option<String>, value("SYSTEM"), usually("bundled"), effect(Effect::None),
            repeatable(super::key::take_systems), see("../guides/systems.md");

        /// Node count or names
        ///
        /// Separate names with commas. Known systems, external clusters and PBFT have their own defaults.
        pub nodes: Option<Nodes>, value("N|NAMES"), usually(5);

        /// How local nodes are isolated: auto, namespaces or proxy
        ///
        /// `auto` uses network namespaces, and falls back to a proxy if the kernel does not allow them.
        pub isolation: Option<IsolationRequest> = "auto", value("MODE"), effect(Effect::None);

        /// First node port with `--isolation proxy`
        pub port_base: Option<u16>, value("PORT"), derived("any free ports"), effect(Effect::None);
    }
    "Workload" {
        /// Workload to run
        pub workload: Option<String>, value("WORKLOAD"), short('w'), usually("register"), effect(Effect::Subject),
            see("workloads.md");

        /// Concurrent clients
        ///
        /// `4n` means four per node.
        pub concurrency: Option<Concurrency> = "4n", value("N|Nn");

        /// Operations per second, across all clients
        ///
        /// 0 means no limit. The default is 2000 for the bundled Raft cluster and 200 for your own cluster;
        /// `elenchus plan` shows it.
        pub rate: Option<f64> by values::finite, value("HZ"), short('r'), derived("depends on the system");

        /// Operation timeout
        ///
        /// An operation that times out is indeterminate: it may or may not have taken effect.
        pub timeout: Option<Span> = "3s", value("DURATION");

        /// Isolation level of SQL sessions; overrides `client.isolation`
        ///
        /// One of read-uncommitted, read-committed, repeatable-read, serializable, or `server` for the server's
        /// default.
        pub session_isolation: Option<Isolation> by values::session_isolation, value("LEVEL"),
            effect(Effect::Subject);

        /// Isolation level that `--system memory` provides
        ///
        /// Use it to see which anomalies a level allows.
        pub transaction_isolation: Option<GivenIsolation> = "strict-serializable", value("LEVEL");
    }
    "Faults" {
        /// Faults to inject, or `all` or `none`
        ///
        /// A comma-separated list of faults from `elenchus list faults` or from the campaign file. `all` selects every
        /// fault that is possible here and within the system's assumptions.
        pub nemesis: Option<Faults>, value("FAULTS"), derived("partition,kill,pause,clock, where possible"),
            effect(Effect::Subject), see("faults.md");

        /// Mean duration of a fault, and mean time until the next one
        pub nemesis_interval: Option<Span> = "2500ms", value("DURATION");

        /// How long the system takes to replace its leader
        ///
        /// Faults that target the leader outlast it, others may be as short as --nemesis-interval, and scenarios are timed
        /// by it. A hunt measures it.
        pub(crate) failover_time: Option<Span>, value("DURATION"), see("hunts.md");

        /// Whether disks also lose unsynced names, and the data of a failed sync
        ///
        /// It applies to the faults `power`, `disk` and `crash-point`. With `true` they lose what ext4, XFS or Btrfs
        /// can, and with `posix` also the name of a synced file. Otherwise they forgive what ext4 usually does.
        pub(crate) strict_disk: Option<Strictness>, value("BOOL|posix"), derived("false; a hunt with `power` also tries true"),
            effect(Effect::Subject), see("disks.md#the-strict-disk");

        /// Scenarios to run
        ///
        /// A comma-separated list of names from `elenchus list scenarios` or from the campaign file, or `library` for the
        /// built-in scenarios that run by default.
        pub scenarios: Vec<String>, value("NAMES"), derived("the campaign's own, or the library"),
            effect(Effect::Subject), see("../guides/scenarios.md");
    }
    "Trials" {
        /// How long a trial runs
        ///
        /// Clients send operations and faults are injected for this long. Healing and the final reads follow.
        /// With --require-progress the default is 30s.
        pub time_limit: Option<Span> = "20s", value("DURATION");

        /// End a trial after this time, once every fault and scenario has hit
        ///
        /// Until then it goes on, up to --time-limit. A scenario gets three tries.
        pub(crate) soft_time_limit: Option<Span>, value("DURATION");

        /// Number of trials
        ///
        /// Each trial has its own seed. The run stops at the first trial that is not valid.
        pub test_count: Option<u32> = 1, value("N");

        /// Random seed
        pub seed: Option<u64>, value("SEED"), derived("a new one"), effect(Effect::None);

        /// Campaign name
        ///
        /// It may contain letters in any script, digits, spaces, `-`, `_` and `.`. Trials are stored in a
        /// directory with this name, transliterated to ASCII.
        pub name: Option<String>, value("NAME"), derived("the workload's name"), effect(Effect::None);

        /// Keep the cluster running after the trial until Ctrl-C, then check the history
        pub leave_running: bool;
    }
    "Checks" {
        /// Consistency model to check
        ///
        /// For registers: linearizable or a weaker condition, under which clients read from followers where
        /// possible. For transactions (append, wr, long-fork, write-skew, bank): an isolation level. `elenchus
        /// list` shows both. For set: linearizable or eventual.
        pub consistency: Option<Consistency>, value("CONDITION"), usually("linearizable"), effect(Effect::Subject),
            see("conditions.md");

        /// End the trial as soon as a violation is found, instead of at its time limit
        pub fail_fast: bool, see("../guides/long-trials.md");

        /// Report `invalid` instead of `unknown` if the cluster does not recover
        ///
        /// After all faults are healed, every node must answer and a write must succeed.
        pub require_recovery: bool;

        /// Report `invalid` instead of a warning if a connected quorum answers no writes
        ///
        /// Also plans a fault that outlasts the bound. A trial that could not have shown a stall is `unknown`.
        pub require_progress: bool, see("progress.md#the-long-fault");

        /// How many nodes may fail while the rest keep answering: minority, all-but-one or a number
        pub tolerates: Option<Tolerates>, value("NODES"), derived("from the bundled protocol's quorums"),
            see("progress.md");

        /// How long a quorum may leave writes unanswered
        pub progress_within: Option<Span>, value("DURATION"), derived("15s; in a simulation, from its timeouts"),
            see("progress.md#the-bound");

        /// Whether crashes, data races and failed assertions are violations
        ///
        /// `false` also turns off the comparison of replicas and the final restart.
        pub(crate) audit: Option<bool>, value("BOOL"), derived("true in hunts, for known systems, and with `[cluster.audit]`"),
            see("../guides/audit.md");
        /// Nodes or roles that the audit restarts and reads again, or `all` or `none`
        pub(crate) final_restart: Vec<String>, value("NAMES"), derived("with `audit`, those that the faults may kill"),
            see("audit.md#the-final-restart");
        /// Signatures of known findings, which are shown but do not fail the trial
        pub(crate) accept: Vec<String>, value("SIGNATURES"), see("audit.md#signatures");
        /// What to do when a node exits unexpectedly
        ///
        /// It applies to every exit, and overrides --audit.
        pub on_crash: Option<OnCrash> = "report", value("ACTION");

        /// Whether the nodes must converge after healing
        ///
        /// Within 30 s, all nodes must return the same values, including every acknowledged write. Off by default
        /// for custom workloads.
        pub converges: Option<bool> = true, value("BOOL");

        /// Minimum share of the requested operations that must be answered; below it, the verdict is `unknown`
        pub ok_min: Option<Share> = "5%", value("PERCENT");

        /// Longest time without an answer while no fault is active; above it, the verdict is `unknown`
        pub silence_max: Option<Span> = "10s", value("DURATION");

        /// Time limit for the checkers
        ///
        /// Long trials get more by default: a tenth of their length, or 100 s per million operations.
        pub check_timeout: Option<Span> = "60s", value("DURATION"), effect(Effect::None);

        /// Memory limit for the checkers
        ///
        /// Long trials get more by default: 1 KiB per operation.
        pub check_memory: Option<Bytes> = "2GiB", value("BYTES"), effect(Effect::None);
    }
    "Bundled cluster" {
        /// Protocol of the bundled cluster
        ///
        /// One of raft, paxos, multi-paxos, zab, pbft, quorum or multi-raft (see `elenchus list protocols`).
        pub protocol: Option<String>, value("PROTOCOL"), usually("raft"), see("protocols.md");

        /// Protocol options
        ///
        /// A comma-separated list; see `elenchus list protocols`.
        pub protocol_options: Vec<String>, value("OPTIONS");

        /// Read and write quorum sizes, for protocols that allow a choice
        pub quorums: Option<QuorumSizes>, value("READ,WRITE"), derived("the protocol's");

        /// Enable a known bug in the bundled cluster
        ///
        /// `elenchus list bugs` shows them. A bug only shows under the right faults, so `test` tries up to 5 seeds
        /// and stops at the first trial that is not valid. With --seed, --test-count, --leave-running or --json
        /// it adds no trials.
        pub bug: Vec<BugName>, value("BUG"), see("gallery.md");

        /// What the bundled nodes record for the consensus checker
        pub trace: Option<TraceLevel> = "all", value("LEVEL"), effect(Effect::None);

        /// Store the traces with gzip; on by default in hunts and in trials longer than 5 minutes
        pub compress_traces: Option<bool> = false, value("BOOL"), effect(Effect::None);
    }
    "Simulation" {
        /// Simulate the bundled cluster in virtual time
        ///
        /// The nodes run the same code as in a live trial, and the same seed gives the same trial.
        pub sim: bool, see("../guides/simulation.md");

        /// Vary the simulated network, the fault frequency and the client timeouts with the seed
        pub vary: bool;

        /// Use a random subset of the faults, and add message faults
        ///
        /// Needs --sim. Message faults target single messages and protocol steps. A series of trials starts with
        /// short ones on small clusters.
        pub swarm: bool, see("search.md#message-faults");

        /// Give simulated links random priorities of this depth
        ///
        /// Messages on low-priority links are delayed. DEPTH-1 priorities change during the trial.
        pub priorities: Option<u32>, value("DEPTH"), see("search.md");
    }
    "Running cluster" {
        /// Text with which all keys begin
        pub(crate) key_prefix: Option<String>, value("PREFIX"), derived("`elenchus/` on a running cluster"),
            effect(Effect::None), see("../guides/external.md#keys");
    }
    "SSH" {
        /// Run commands on the hosts as root, with `sudo -n`; sets `cluster.ssh.sudo`
        pub(crate) sudo: bool, effect(Effect::None);

        /// Let other machines connect to the nodes on SSH hosts
        ///
        /// By default, only the trial's hosts and this machine can connect to the nodes' `ports`.
        pub(crate) open_ports: bool, effect(Effect::None);

        /// SSH user name; overrides `cluster.ssh.user`
        pub username: Option<String>, value("USER"), effect(Effect::None);

        /// SSH private key, relative to the working directory; overrides `cluster.ssh.key`
        pub ssh_private_key: Option<PathBuf> by values::path, value("FILE"), effect(Effect::None);

        /// How to treat unknown SSH host keys; overrides `cluster.ssh.known-hosts`
        pub strict_host_key_checking: Option<StrictHostKeyChecking>, value("MODE"), derived("yes"),
            effect(Effect::None);
    }

    without flags {
        /// The programs that must be installed where the nodes run.
        pub requires: Vec<String>,
        /// The directory that paths are relative to: by default that of the file.
        #[serde(rename = "campaign-directory")]
        pub folder: PathBuf,
        /// How long reads wait at a paused or isolated node before new ones are sent.
        pub(crate) retry_reads: Option<Span>,
        /// The shortest TCP retransmission timeout between local nodes.
        pub(crate) rto_min: Option<Span>,
        /// The cluster under test.
        pub cluster: Option<ClusterDescription>,
        /// A command as the workload, its workers and its environment.
        pub(crate) application: Option<application::Application>,
        /// The simulated network and cluster.
        pub simulation: Option<Simulation>,
        /// Faults at given times.
        pub schedule: Vec<Written>,
        /// The tables `[scenario.NAME]`.
        pub(crate) scenario: scenario::Tables,
        /// Checker programs.
        pub checker: Vec<custom::CheckerTable>,
        /// Regular expressions that must not appear in the nodes' logs.
        pub log_pattern: Vec<log_pattern::LogPattern>,
        /// Events that testing should reach, each with the regular expression that shows it in a node's log.
        pub(crate) log_events: BTreeMap<String, Spanned<String>>,
        /// What the system promises, and how its program is found.
        pub about: Option<about::About>,

        /// The options of the workload, which declares them.
        #[serde(skip)]
        pub workload_options: WorkloadOptions,
        /// The table `[workload]`.
        #[serde(skip)]
        pub custom_workload: Option<Spanned<custom::WorkloadTable>>,
        /// The tables `[nemesis.KIND]`.
        #[serde(skip)]
        pub nemesis_options: Options,
        /// What the plan records about the server.
        #[serde(skip)]
        pub(crate) server: Option<Server>,
        /// Whether the cluster only stays up, for `elenchus up`.
        #[serde(skip)]
        pub(crate) is_up: bool,
        /// The nodes of `maelstrom test`.
        #[serde(skip)]
        pub(crate) maelstrom: Option<maelstrom::MaelstromSpec>,
        /// The document that it was read from.
        #[serde(skip)]
        pub(crate) document: Arc<Document>,
    }
}
