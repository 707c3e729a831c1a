//! Hosts over SSH: an agent on each starts the node there and injects its faults.
//!
//! The trial runs in the process that the user started, which therefore handles Ctrl-C itself. The hosts are left as they
//! were on every way out; those that cannot be reached are named.

use super::nodes::Nodes;
use super::{RunningTestbed, listen, runtime, unless_stopped};
use crate::files::{CollectedLogs, file};
use crate::plan::TrialSpec;
use crate::plan::hosts::{accesses, settings};
use crate::run::any_workload::AnyWorkload;
use crate::run::context::{Isolation, Trial};
use crate::run::earlier_logs::EarlierLogs;
use crate::run::interrupt::Stop;
use crate::run::live::{LiveCluster, LiveWorld, data_folders};
use crate::run::startup::SystemConnector;
use crate::run::{Failed, host_network, private_tmp};
use elenchus_core::client::Connector;
use elenchus_core::process::NodeId;
use elenchus_core::quantity::Span;
use elenchus_core::system::System;
use elenchus_host::agent::AgentMachines;
use elenchus_host::local::journal::Journal;
use elenchus_host::signals::Listening;
use elenchus_host::ssh::{HostedInstance, HostsError, SshTestbed};
use elenchus_nemeses::FaultKind;
use elenchus_systems::described::description::ClusterDescription;
use elenchus_systems::described::{DescribedSystem, Placement};
use std::error::Error;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use tokio::runtime::Runtime;

/// Printed when a second Ctrl-C ends the process, and when hosts cannot be reached in the end.
const UNDONE_LATER: &str =
    "the hosts undo their faults within a minute; run `elenchus heal` to clean up the rest";

/// The most round trips of a leader probe: with TLS, or as a command over SSH.
const PROBE_ROUND_TRIPS: u32 = 5;

#[derive(Default)]
pub(super) struct Ssh {
    journal: Option<Journal>,
    /// The runtime, until the world has it.
    runtime: Option<Runtime>,
    world: Option<LiveWorld<AnyWorkload>>,
    hosts: Option<Rc<SshTestbed>>,
    earlier_logs: Option<Rc<EarlierLogs>>,
    agents: Option<Rc<AgentMachines>>,
    system: Option<Rc<dyn System>>,
    /// The nodes that are units of systemd.
    units: Vec<(NodeId, String)>,
    nodes: Option<Nodes>,
    listening: Option<Listening>,
}

impl RunningTestbed for Ssh {
    fn isolation(&self) -> Isolation {
        Isolation { means: "hosts".into(), why: "one host per node, over SSH".into() }
    }

    fn provision(&mut self, trial: &mut Trial<'_>) -> Result<bool, Failed> {
        let mut description = trial.description()?;
        let journal = Journal::create(trial.folder);
        let journal =
            journal.map_err(|error| Failed::Folder { path: trial.folder.join(file::JOURNAL), error })?;
        self.journal = Some(journal);
        let runtime = self.runtime.insert(runtime()?);
        let (listening, mut stop) = listen(runtime, UNDONE_LATER)?;
        self.listening = Some(listening);
        // Standard error, so that standard output is valid JSON with `--json`.
        if crate::run::launch::previous_isolation().is_none() {
            message!("hosts: {} over SSH", trial.plan.nodes.len());
        }
        let hosts = reach(&trial.plan.nodes, &description, trial.folder);
        let Some(hosts) = unless_stopped(runtime, &mut stop, hosts)? else { return Ok(false) };
        let hosts = self.hosts.insert(Rc::new(hosts));
        let limits_resources = trial.plan.has_fault(FaultKind::Resources);
        let started = hosts.start_agents(limits_resources, !names_shared_memory(&trial.plan));
        let Some(lines) = unless_stopped(runtime, &mut stop, started)? else {
            return Ok(false);
        };
        lines.iter().for_each(|line| trial.setup.line(line));
        let needs = host_network::needs(&trial.plan, &description);
        let survey = hosts.survey(&needs, host_network::can_be_relayed(&description));
        if unless_stopped(runtime, &mut stop, survey)?.is_none() {
            return Ok(false);
        }
        fit_to_hosts(trial, &mut description, hosts)?;
        self.start_nodes(trial, description, stop)
    }

    fn live_world(&mut self) -> Option<&mut LiveWorld<AnyWorkload>> {
        self.world.as_mut()
    }

    fn collect(&mut self, trial: &mut Trial<'_>, completed: bool) -> Result<(), Failed> {
        let Some(world) = &mut self.world else { return Ok(()) };
        if let Some(nodes) = &self.nodes {
            nodes.stop(trial, world, completed);
        }
        let (setup, logs) = (&mut trial.setup, trial.folder.join(file::LOGS));
        setup.line("stopped the nodes");
        let (Some(hosts), Some(system)) = (&self.hosts, &self.system) else { return Ok(()) };
        world.block_on(async {
            let mut failures = Vec::new();
            if let Some(agents) = &self.agents {
                let errors = agents.journals(&self.units).await;
                failures.extend(errors.iter().map(|error| format!("cannot collect the journal of {error}")));
            }
            failures.extend(hosts.collect(&**system, &trial.plan.instances(), &logs).await);
            for (instance, paths) in self.nodes.iter().flat_map(|nodes| nodes.cluster.assertion_files()) {
                let to = logs.join(instance.as_str());
                failures.extend(hosts.fetch_existing(instance, paths, to).await);
            }
            failures.extend(self.earlier_logs.iter().flat_map(|earlier| earlier.finish()));
            failures.iter().for_each(|line| setup.line(line));
            CollectedLogs::write(trial.folder, failures);
            setup.line("collected the logs");
        });
        Ok(())
    }

    fn release(&mut self, trial: &mut Trial<'_>) {
        let setup = &mut trial.setup;
        if let (Some(agents), Some(world)) = (&self.agents, &mut self.world) {
            for error in world.block_on(agents.end()) {
                setup.line(&format!("stopping the agents: {error}"));
            }
            setup.line("stopped the agents");
        }
        let Some(hosts) = &self.hosts else { return };
        let left = match (&mut self.world, &self.runtime) {
            (Some(world), _) => world.block_on(hosts.clean_up()),
            (None, Some(runtime)) => runtime.block_on(hosts.clean_up()),
            (None, None) => return,
        };
        match (left, self.journal.take()) {
            (Ok(()), Some(journal)) => {
                // Without its last line the journal only makes `elenchus heal` look at the hosts once more.
                let _ = journal.done();
            }
            (Ok(()), None) => {}
            (Err(why), _) => {
                setup.line(&format!("cleaning up the hosts: {why}"));
                message!("elenchus: unreachable hosts may not have been cleaned up: {why}");
                message!("elenchus: {UNDONE_LATER}");
            }
        }
    }
}

impl Ssh {
    /// Starts the nodes through the agents, which run already.
    fn start_nodes(
        &mut self,
        trial: &mut Trial<'_>,
        description: ClusterDescription,
        stop: Stop,
    ) -> Result<bool, Failed> {
        let hosts = self.hosts.as_ref().expect("the hosts are reached");
        let placements = placements(hosts, &trial.plan, trial.folder).map_err(setup_failed)?;
        let system = DescribedSystem::from_description(description, placements).map_err(Failed::Setup)?;
        self.units = system.units();
        let system = trial.adopt(system)?;
        let described = Rc::new(system);
        let system: Rc<dyn System> = described.clone();
        self.system = Some(system.clone());
        trial.record.assumptions = system.assumptions().lines;
        let connector: Rc<dyn Connector> = Rc::new(SystemConnector(system.clone()));
        let runtime = self.runtime.take().expect("the hosts are reached by it");
        let (workload, nodes) = (trial.workload.clone(), trial.plan.client_nodes());
        let world = LiveWorld::new(runtime, workload, connector.clone(), &nodes, trial.plan.concurrency);
        let world = self.world.insert(world);
        let agents = world.block_on(adopt_nodes(hosts, &self.units, &*system, trial));
        let agents = self.agents.insert(Rc::new(agents.map_err(setup_failed)?)).clone();
        trial.keep_record()?;
        let outputs: Vec<(NodeId, PathBuf)> =
            trial.plan.instances().iter().map(|node| (node.clone(), hosts.output(node))).collect();
        let output = move |node: &NodeId| {
            let output = outputs.iter().find(|(name, _)| name == node);
            output.map_or_else(PathBuf::new, |(_, path)| path.clone())
        };
        let cluster = LiveCluster::new(&trial.plan, system.clone(), agents.clone(), trial.folder, output);
        let hosts = hosts.clone();
        self.earlier_logs =
            EarlierLogs::new(&trial.plan, system.clone(), trial.folder, move |node, paths, to| {
                let hosts = hosts.clone();
                Box::pin(async move { hosts.fetch_existing(node, paths, to).await })
            });
        let cluster = cluster.map_err(Failed::Setup)?.with_earlier_logs(self.earlier_logs.clone());
        let cluster = cluster.with_commands_of(Some(described.clone()));
        let cluster = Rc::new(cluster.with_proxy(trial.proxy.clone()).on_hosts(described.clone()));
        let nodes = self.nodes.insert(Nodes {
            system,
            described: Some(described),
            connector,
            machines: agents,
            cluster,
        });
        nodes.start(trial, world, stop)
    }
}

/// Whether the campaign uses `/dev/shm` itself. Its commands run outside the agent, and must see the nodes' files there.
fn names_shared_memory(plan: &TrialSpec) -> bool {
    serde_json::json!([plan.cluster, plan.command_faults]).to_string().contains("/dev/shm")
}

/// Connects to the hosts of these nodes.
async fn reach(
    nodes: &[NodeId],
    description: &ClusterDescription,
    folder: &Path,
) -> Result<SshTestbed, Box<dyn Error>> {
    let hosts = accesses(description, nodes)?;
    let ssh = description.ssh.as_ref().map(settings).unwrap_or_default();
    Ok(SshTestbed::reach(hosts, &ssh, folder).await?)
}

/// Gives the trial the directory, the addresses, the latency and the relay that were found.
fn fit_to_hosts(
    trial: &mut Trial<'_>,
    description: &mut ClusterDescription,
    hosts: &SshTestbed,
) -> Result<(), Failed> {
    let network = hosts.network();
    for finding in host_network::findings(&trial.plan, description, network) {
        let line = format!("{}: {}", finding.what, finding.why);
        trial.setup.line(&line);
        // Not an error: `install` may yet open a firewall, and some nodes never call each other.
        if finding.needed && !finding.ok {
            message!("warning: {line}; {}", finding.remedy);
        }
    }
    for route in &network.routes {
        description.bind.entry(route.node.to_string()).or_insert(route.bind);
    }
    let of_roles = description.role.values_mut().map(|role| &mut role.leader);
    for leader in of_roles.chain([&mut description.leader]).flatten() {
        let own = leader.time_limit();
        leader.timeout = Some(Span(own + PROBE_ROUND_TRIPS * network.round_trip));
    }
    if let Some(cluster) = &mut trial.plan.cluster {
        cluster.ssh.get_or_insert_default().folder = Some(hosts.directory().into());
    }
    network.relay().map_or(Ok(()), |relay| trial.use_relay(relay))
}

/// The host, address and directories of each instance, for its system.
fn placements(
    hosts: &SshTestbed,
    plan: &TrialSpec,
    trial_folder: &Path,
) -> Result<Vec<Placement>, HostsError> {
    let placement = |node: NodeId| {
        let HostedInstance { address, host, folder } = hosts.instance(&node)?;
        let output = hosts.output(&node);
        let client_log = trial_folder.join(file::LOGS).join(node.as_str()).join("client.log");
        let placement = Placement { node, address, host, folder, output, client_log };
        Ok(private_tmp::apply(plan, placement, hosts.helper()))
    };
    plan.instances().into_iter().map(placement).collect()
}

fn setup_failed(error: impl Display) -> Failed {
    Failed::Setup(error.to_string())
}

/// Connects to the agents, and makes sure that they can do what the plan asks of them.
async fn adopt_nodes(
    hosts: &SshTestbed,
    units: &[(NodeId, String)],
    system: &dyn System,
    trial: &mut Trial<'_>,
) -> Result<AgentMachines, Box<dyn Error>> {
    let description = trial.description()?;
    let Trial { plan, setup, record, .. } = trial;
    let faults: Vec<FaultKind> = FaultKind::builtin().filter(|fault| plan.has_fault(fault.clone())).collect();
    let agents = hosts.machines().await?;
    let mut unsupported = hosts.unsupported_faults(&agents, &faults)?;
    if let Some(why) = hosts.network().ambiguity() {
        let by_sender = host_network::BY_SENDER.into_iter().filter(|fault| faults.contains(fault));
        unsupported
            .extend(by_sender.map(|fault| (fault.clone(), format!("`{fault}` is not possible: {why}"))));
    }
    record.left_out = leave_out(plan, unsupported)?;
    for line in &record.left_out {
        setup.line(&format!("skipped: {line}"));
        message!("skipped: {line}");
    }
    hosts.examine(units).await?.iter().for_each(|line| setup.line(line));
    for (node, ran) in agents.adopt(units).await? {
        let before = if ran {
            "was running and has been stopped; it will be restarted after the trial"
        } else {
            "was not running"
        };
        setup.line(&format!("{node}: the trial now controls the unit; it {before}"));
    }
    // Only now, because a unit has its ports until it is stopped.
    let needs = host_network::needs(plan, &description);
    hosts.refuse_occupied(&needs).await?;
    // A unit is the user's own server, which may have other clients.
    if units.is_empty() && !plan.open_ports {
        let refusals = hosts.close_ports(&agents, &needs).await?;
        match refusals.first() {
            None => setup.line("closed the nodes' ports to other machines; --open-ports leaves them open"),
            Some(why) => {
                message!("warning: every machine that reaches the hosts can connect to the servers ({why})")
            }
        }
    }
    hosts.prepare_data(&agents, &data_folders(plan, system)?).await?;
    Ok(agents)
}

/// Removes faults from the plan that some host does not allow, and returns the reasons. It is an error if the user named
/// one of them.
fn leave_out(plan: &mut TrialSpec, lacking: Vec<(FaultKind, String)>) -> Result<Vec<String>, String> {
    let (named, left_out): (Vec<_>, Vec<_>) =
        lacking.into_iter().partition(|(fault, _)| plan.requires_fault(fault.clone()));
    if !named.is_empty() {
        return Err(named.into_iter().map(|(_, why)| why).collect::<Vec<_>>().join("\n"));
    }
    plan.nemesis.retain(|fault| left_out.iter().all(|(lacking, _)| fault != lacking));
    let mut reasons: Vec<String> = left_out.iter().map(|(_, why)| why.clone()).collect();
    if let Some(plan) = &mut plan.scenarios {
        plan.scenarios.retain(|scenario| {
            let needed =
                left_out.iter().find(|(kind, _)| scenario.faults().any(|it| it.name() == kind.as_str()));
            reasons.extend(needed.map(|(kind, _)| format!("the scenario {} needs `{kind}`", scenario.name)));
            needed.is_none()
        });
    }
    Ok(reasons)
}
