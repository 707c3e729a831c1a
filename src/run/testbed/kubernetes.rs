//! The pods of a Kubernetes namespace. Elenchus connects clients to them, and leaves them running.

use super::local::output;
use super::nodes::Nodes;
use super::{RunningTestbed, listen, runtime};
use crate::files::{self, CollectedLogs, ReadError, read_json};
use crate::run::any_workload::AnyWorkload;
use crate::run::commands::{CommandFaults, Place};
use crate::run::context::{Isolation, Trial};
use crate::run::kubernetes::{self, Selected};
use crate::run::live::{LiveCluster, LiveWorld};
use crate::run::startup::SystemConnector;
use crate::run::{Failed, launch};
use elenchus_checkers::recovery::RECOVERY_TIME_MAX;
use elenchus_core::client::Connector;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::quantity::Span;
use elenchus_core::system::System;
use elenchus_host::kubernetes::{NodePod, PodContainer, PodMachines, PodSettings};
use elenchus_host::signals::Listening;
use elenchus_systems::described::description::{ClusterDescription, Kubernetes, Ready};
use elenchus_systems::described::{DescribedSystem, Placement};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::LocalSet;

/// Printed when a second Ctrl-C ends the process.
const BY_FORCE: &str = "the faults end by themselves, within the lease";
/// The file of [`PodsRecord`].
const RECORD: &str = "kubernetes.json";
/// How long the last output of the containers may take to arrive.
const LOG_DELAY: Duration = Duration::from_millis(1_200);
/// How long a leader probe may take at least: a request crosses the API server, and a command starts `kubectl`.
const LEADER_TIMEOUTS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(5)];

/// What a trial saw of its pods.
#[derive(Serialize, Deserialize)]
pub(crate) struct PodsRecord {
    /// The instances that waited for the kubelet or for DNS while they should have recovered.
    #[serde(default)]
    pub delayed: Vec<NodeId>,
    /// Why a pod was out of reach.
    pub failure: Option<String>,
    /// Each pod with its images.
    pods: Vec<Value>,
    version: u32,
}

impl PodsRecord {
    pub fn read(directory: &Path) -> Result<PodsRecord, ReadError> {
        read_json(&directory.join(RECORD))
    }
}

#[derive(Default)]
pub(super) struct Pods {
    world: Option<LiveWorld<AnyWorkload>>,
    machines: Option<Rc<PodMachines>>,
    listening: Option<Listening>,
}

impl RunningTestbed for Pods {
    fn isolation(&self) -> Isolation {
        Isolation { means: "pods".into(), why: "one Kubernetes pod per node".into() }
    }

    fn provision(&mut self, trial: &mut Trial<'_>) -> Result<bool, Failed> {
        let mut description = trial.description()?;
        let (runtime, tasks) = (runtime()?, LocalSet::new());
        let (listening, mut stop) = listen(&runtime, BY_FORCE)?;
        self.listening = Some(listening);
        let limit = description.start_limit();
        let connected = tasks.block_on(&runtime, async {
            tokio::select! {
                connected = tokio::time::timeout(limit, self.connect(trial, &mut description)) => Some(connected),
                () = &mut stop => None,
            }
        });
        let Some(connected) = connected else { return Ok(false) };
        let (machines, servers) = connected
            .map_err(|_| trial.setup.overdue(limit))?
            .map_err(|why| Failed::Setup(why.to_string()))?;

        let (relay, output) = (machines.relay(), output(trial.folder));
        let placement = |(instance, server): &(NodeId, PodContainer)| Placement {
            node: instance.clone(),
            address: relay.host(&instance.node()).expect("its sidecar has answered"),
            host: Rc::new(server.clone()),
            folder: "/".into(),
            client_log: output(instance).with_file_name("client.log"),
            output: output(instance),
        };
        complete(&mut description);
        let system = DescribedSystem::from_description(description, servers.iter().map(placement).collect());
        trial.use_relay(relay)?;
        let described = Rc::new(trial.adopt(system.map_err(Failed::Setup)?)?);
        let system: Rc<dyn System> = described.clone();
        trial.record.assumptions = system.assumptions().lines;
        trial.keep_record()?;

        let plan = &trial.plan;
        let cluster = LiveCluster::new(plan, system.clone(), machines.clone(), trial.folder, output);
        let cluster = cluster.map_err(Failed::Setup)?.with_proxy(trial.proxy.clone());
        let cluster =
            Rc::new(cluster.with_commands_of(Some(described.clone())).with_restarts(plan.instances()));
        let commands =
            CommandFaults::new(plan, described.clone(), trial.undo.clone()).map_err(Failed::Setup)?;
        let places = servers.into_iter().map(|(instance, server)| (instance.node(), Place::Pod(server)));
        cluster.define_faults(commands.with_places(places.collect()).with_lease(machines.clone()));
        let connector: Rc<dyn Connector> = Rc::new(SystemConnector(system.clone()));
        let (workload, clients) = (trial.workload.clone(), plan.client_nodes());
        let world =
            LiveWorld::with_tasks((runtime, tasks), workload, connector.clone(), &clients, plan.concurrency);
        let ending = machines.clone();
        let stop = Box::pin(async move {
            stop.await;
            ending.end();
        });
        let nodes = Nodes { system, described: Some(described), connector, machines, cluster };
        nodes.start(trial, self.world.insert(world), stop)
    }

    fn live_world(&mut self) -> Option<&mut LiveWorld<AnyWorkload>> {
        self.world.as_mut()
    }

    fn collect(&mut self, trial: &mut Trial<'_>, _completed: bool) -> Result<(), Failed> {
        let Some(machines) = &self.machines else { return Ok(()) };
        machines.end();
        let delayed = machines.delayed(RECOVERY_TIME_MAX).into_iter().cloned().collect();
        let mut unhealed = Vec::new();
        if let Some(world) = &mut self.world {
            world.heal_all().iter().for_each(|error| trial.setup.line(&format!("healing: {error}")));
            unhealed.extend(world.block_on(trial.undo.undo_all()).into_iter().filter_map(Result::err));
            world.block_on(async { tokio::time::sleep(LOG_DELAY).await });
        }
        if let (Some(image), upgraded @ [_, ..]) = (trial.plan.new_image(), &machines.upgraded()[..]) {
            message!(
                "warning: {} keep the image {image}; set it in their StatefulSet too, or a deleted pod returns with \
                 the old one",
                upgraded.join(", ")
            );
        }
        let log_errors = machines.log_errors();
        log_errors.iter().for_each(|line| trial.setup.line(line));
        CollectedLogs::write(trial.folder, log_errors);
        let (path, failure) = (trial.folder.join(RECORD), machines.failure().map(|why| why.to_string()));
        let record = PodsRecord { version: 1, pods: machines.records(), failure: failure.clone(), delayed };
        files::write_json(&path, &record).map_err(|error| Failed::Folder { path, error })?;
        let unhealed =
            unhealed.first().map(|why| format!("faults may still be active: run `elenchus heal` ({why})"));
        let failure =
            failure.map(|why| format!("{why}; faults may have ended early, and clients failed meanwhile"));
        unhealed.or(failure).map_or(Ok(()), |why| Err(Failed::Node(why)))
    }
}

impl Pods {
    /// Starts the sidecars. Returns the container of each instance. The description gets the pods' grace period.
    async fn connect(
        &mut self,
        trial: &mut Trial<'_>,
        description: &mut ClusterDescription,
    ) -> Result<(Rc<PodMachines>, Vec<(NodeId, PodContainer)>), Cause> {
        let settings =
            &description.kubernetes.clone().ok_or("the campaign has no [cluster.kubernetes] section")?;
        let pods = planned_pods(trial, settings).await?;
        kubernetes::check_pods(settings, &pods, std::slice::from_ref(&trial.plan)).await?;
        let grace_period = pods.iter().filter_map(|it| it.pod.grace_period()).max();
        // The plan's copy decides how long a fault may take.
        for description in trial.plan.cluster.iter_mut().chain([description]) {
            description.stop_timeout = description.stop_timeout.or(grace_period.map(Span));
        }
        // Standard error, so that standard output is valid JSON with `--json`.
        if launch::previous_isolation().is_none() {
            let Kubernetes { context, namespace, selected, .. } = settings;
            message!("pods: {} in the namespace {namespace} of {context}", selected.join(", "));
        }
        let servers = pods.iter().map(|it| (it.instance.clone(), it.server.clone())).collect();
        let output = output(trial.folder);
        let node = |Selected { instance, pod, server, group, .. }: Selected<'_>| {
            let (selector, output) = (group.selector.clone(), output(&instance));
            (NodePod { instance, selector, container: server, output }, pod)
        };
        let settings = PodSettings {
            kubectl: kubernetes::kubectl(settings),
            sidecars: kubernetes::sidecars(settings, std::slice::from_ref(&trial.plan)),
            lease: settings.lease(),
            skips_back_off: settings.skip_back_off,
            new_image: trial.plan.new_image().map(str::to_owned),
            since: trial.record.began.clone(),
            announce: |line| message!("elenchus: {line}"),
        };
        let machines = Rc::new(PodMachines::new(settings, pods.into_iter().map(node).collect()));
        self.machines.insert(machines.clone()).connect(|line| trial.setup.line(line)).await?;
        machines.pull_new_image(|line| trial.setup.line(line)).await?;
        Ok((machines, servers))
    }
}

/// Waits until all pods of the plan exist: an earlier trial may have just deleted one.
async fn planned_pods<'k>(
    trial: &mut Trial<'_>,
    settings: &'k Kubernetes,
) -> Result<Vec<Selected<'k>>, Cause> {
    let planned = trial.plan.instances();
    loop {
        let pods = kubernetes::list(settings).await?;
        if let Some(new) = pods.iter().find(|it| !planned.contains(&it.instance)) {
            return Err(
                format!("{} has appeared since the trial was planned; run it again", new.instance).into()
            );
        }
        let is_there =
            |instance: &&NodeId| pods.iter().any(|it| it.instance == **instance && it.pod.is_alive());
        let Some(missing) = planned.iter().find(|instance| !is_there(instance)) else { return Ok(pods) };
        trial.setup.line(&format!(
            "waiting for the pod of {missing}, which is missing, being deleted or has failed"
        ));
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// Fills in the probes' defaults for pods.
fn complete(description: &mut ClusterDescription) {
    let roles = description.role.values_mut().map(|role| (&role.ports, &mut role.ready, &mut role.leader));
    for (ports, ready, leader) in
        roles.chain([(&description.ports, &mut description.ready, &mut description.leader)])
    {
        if *ready == Ready::Started && ports.contains_key("client") {
            *ready = Ready::Tcp("{ip}:{port.client}".into());
        }
        if let Some(leader) = leader {
            let least = LEADER_TIMEOUTS[usize::from(leader.command.is_some())];
            leader.timeout = Some(Span(leader.timeout.map_or(least, |own| own.0.max(least))));
        }
    }
}
