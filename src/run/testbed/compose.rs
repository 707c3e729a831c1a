//! The containers of a compose file or of images, in a project that belongs to the trial.
//!
//! The project is in the undo journal before anything is created, so `elenchus heal` removes it after a `kill -9`.

mod file;
mod images;
mod workers;

use super::local::output;
use super::nodes::Nodes;
use super::{RunningTestbed, listen, runtime, unless_stopped};
use crate::files::CollectedLogs;
use crate::plan::TrialSpec;
use crate::run::any_workload::AnyWorkload;
use crate::run::application::{Application, Services};
use crate::run::commands::{CommandFaults, Place};
use crate::run::context::{Isolation, Trial};
use crate::run::live::{LiveCluster, LiveWorld};
use crate::run::startup::SystemConnector;
use crate::run::{Failed, launch};
use elenchus_core::client::Connector;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::system::System;
use elenchus_host::docker::{
    ContainerRelay, DockerMachines, Image, Member, NodeContainer, Project, ServiceContainer,
};
use elenchus_host::local::outside::Outside;
use elenchus_host::signals::Listening;
use elenchus_nemeses::FaultKind;
use elenchus_systems::described::description::Ready;
use elenchus_systems::described::{DescribedSystem, Placement};
use futures_util::future::join;
use nix::fcntl::Flock;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use tokio::runtime::Runtime;

/// Printed when a second Ctrl-C ends the process, and when the containers cannot be removed in the end.
const HEAL_LATER: &str = "containers may be left: run `elenchus heal` to remove them";
/// The directory of a trial with the compose files, the images, and the output of services that are not nodes.
const DIRECTORY: &str = "compose";

#[derive(Default)]
pub(super) struct Containers {
    /// The runtime, until the world has it.
    runtime: Option<Runtime>,
    world: Option<LiveWorld<AnyWorkload>>,
    nodes: Option<Nodes>,
    created: Created,
    listening: Option<Listening>,
    /// The supervisor of the application, until that has it.
    outside: Option<Outside>,
}

impl Containers {
    pub fn beside(application: Outside) -> Containers {
        Containers { outside: Some(application), ..Containers::default() }
    }
}

/// What exists so far.
#[derive(Default)]
struct Created {
    /// Each container, with the file for its output, unless `machines` keeps that.
    outputs: Vec<(Member, PathBuf)>,
    machines: Option<Rc<DockerMachines>>,
    /// What the compose file adds to the application, until that has it.
    services: Services,
    /// The machines of those services.
    workers: Option<Rc<DockerMachines>>,
    /// Only a rootless engine needs one.
    relay: Option<ContainerRelay>,
    /// Held if no other trial of the file can run at the same time.
    turn: Option<Flock<File>>,
}

/// Containers that are up, or that the trial starts as it does processes.
struct Started {
    machines: Rc<DockerMachines>,
    placements: Vec<Placement>,
    places: Vec<(NodeId, Place)>,
    /// The instances that have a restart policy.
    restarted: Vec<NodeId>,
}

impl RunningTestbed for Containers {
    fn isolation(&self) -> Isolation {
        Isolation { means: "containers".into(), why: "one container for each program of a node".into() }
    }

    fn provision(&mut self, trial: &mut Trial<'_>) -> Result<bool, Failed> {
        let mut description = trial.description()?;
        let runtime = self.runtime.insert(runtime()?);
        let (listening, mut stop) = listen(runtime, HEAL_LATER)?;
        self.listening = Some(listening);
        let started = match description.has_images() {
            true => {
                unless_stopped(runtime, &mut stop, self.created.create_from_images(trial, &mut description))
            }
            false => unless_stopped(runtime, &mut stop, self.created.up(trial, &mut description)),
        };
        let Some(started) = started? else { return Ok(false) };
        let Started { machines, placements, places, restarted } = started;
        if description.compose.is_some() {
            // These lines were found in the engine's logs.
            let probes =
                description.role.values_mut().map(|role| &mut role.ready).chain([&mut description.ready]);
            probes.filter(|ready| matches!(ready, Ready::Log(_))).for_each(|ready| *ready = Ready::Started);
        }
        let system = DescribedSystem::from_description(description, placements).map_err(Failed::Setup)?;
        let system = system.with_membership_hosts(|instance| machines.host_beside(instance));
        if let Some(ContainerRelay { relay, .. }) = &self.created.relay {
            trial.use_relay(relay.clone())?;
        }
        let described = Rc::new(trial.adopt(system)?);
        let system: Rc<dyn System> = described.clone();
        trial.record.assumptions = system.assumptions().lines;
        trial.keep_record()?;
        let plan = &trial.plan;
        let output = outputs(plan, trial.folder);
        let cluster = LiveCluster::new(plan, system.clone(), machines.clone(), trial.folder, output);
        let cluster = cluster.map_err(Failed::Setup)?.with_proxy(trial.proxy.clone());
        let cluster = Rc::new(cluster.with_commands_of(Some(described.clone())).with_restarts(restarted));
        let commands =
            CommandFaults::new(plan, described.clone(), trial.undo.clone()).map_err(Failed::Setup)?;
        cluster.define_faults(commands.with_places(places));
        let runtime = self.runtime.take().expect("it has started the containers");
        let application = self.outside.take().map(|outside| {
            let _inside = runtime.enter();
            let services = std::mem::take(&mut self.created.services);
            Application::new(trial, &described, cluster.clone(), outside, services)
        });
        let application = match application.transpose() {
            Ok(application) => application,
            Err(why) => {
                // The project is yet to be removed.
                self.runtime = Some(runtime);
                return Err(Failed::Setup(why));
            }
        };
        let connector: Rc<dyn Connector> = match &application {
            Some(application) => application.connector(),
            None => Rc::new(SystemConnector(system.clone())),
        };
        let workload = trial.workload.clone();
        let world =
            LiveWorld::new(runtime, workload, connector.clone(), &plan.client_nodes(), plan.concurrency);
        let world = self.world.insert(world);
        application.iter().for_each(|application| application.attach(world));
        trial.application = application;
        let nodes = Nodes { system, described: Some(described), connector, machines, cluster };
        self.nodes.insert(nodes).start(trial, world, stop)
    }

    fn live_world(&mut self) -> Option<&mut LiveWorld<AnyWorkload>> {
        self.world.as_mut()
    }

    /// Also removes the project: a trial that leaves something behind must not count as completed.
    fn collect(&mut self, trial: &mut Trial<'_>, completed: bool) -> Result<(), Failed> {
        if let (Some(nodes), Some(world)) = (&self.nodes, &mut self.world) {
            nodes.stop(trial, world, completed);
        }
        let path = trial.folder.to_owned();
        let removed = self.created.down(trial);
        let removed = match (&mut self.world, &self.runtime) {
            (Some(world), _) => world.block_on(removed),
            (None, Some(runtime)) => runtime.block_on(removed),
            (None, None) => Ok(()),
        };
        removed.map_err(|why| Failed::Folder { path, error: std::io::Error::other(why.0) })
    }
}

impl Created {
    /// Prepares the faults of containers that have not started.
    async fn attach(
        &mut self,
        plan: &TrialSpec,
        project: &Project,
        containers: Vec<NodeContainer>,
        services: Vec<ServiceContainer>,
    ) -> Result<Rc<DockerMachines>, Cause> {
        let has_sidecars = [FaultKind::Partition, FaultKind::Packets, FaultKind::Clock]
            .into_iter()
            .any(|it| plan.has_fault(it))
            || plan.has_fault(FaultKind::Threads)
            || plan.stops_nodes()
            // Any fault may be requested.
            || plan.application.is_some();
        if project.engine.is_rootless {
            self.relay = Some(ContainerRelay::start(project, &containers, &launch::program()?).await?);
        }
        let outputs = Vec::from_iter(containers.iter().map(|node| node.output.clone()));
        let program = launch::program()?;
        let machines = DockerMachines::new(project, containers, services, &program, has_sidecars);
        let (machines, fence) = join(machines, project.fence(&program)).await;
        let machines = machines?;
        if let Err(why) = fence {
            message!(
                "elenchus: any user of this machine can reach the trial's containers, because their networks could \
                 not be closed ({why}); that takes Linux 5.12, and an engine that allows `--network host`"
            );
        }
        self.outputs.retain(|(_, path)| !outputs.contains(path));
        Ok(self.machines.insert(Rc::new(machines)).clone())
    }

    /// Saves the output of the containers, and removes the project.
    async fn down(&self, trial: &mut Trial<'_>) -> Result<(), Cause> {
        for (Member { name, container, .. }, path) in &self.outputs {
            if let Err(why) = container.save_output("all", path).await {
                trial.setup.line(&format!("{name}: cannot save its output: {why}"));
            }
        }
        let mut failures = Vec::new();
        let has_lost_relay = self.relay.as_ref().is_some_and(ContainerRelay::has_ended);
        let mut distrust =
            has_lost_relay.then_some("the clients' relay ended during the trial, so they could not connect");
        for machines in self.machines.iter().chain(&self.workers) {
            failures.extend(machines.save_logs().await);
            distrust = distrust.or(machines.failure().await);
        }
        failures.iter().for_each(|line| trial.setup.line(line));
        CollectedLogs::write(trial.folder, failures);
        for result in trial.undo.undo_all().await {
            trial
                .setup
                .line(&result.map_or_else(|why| format!("failed: {why}"), |what| format!("done: {what}")));
        }
        if !trial.undo.is_empty() {
            message!("elenchus: {HEAL_LATER}");
            return Err("the project could not be removed; setup.log has the reason".into());
        }
        distrust.map_or(Ok(()), |why| Err(why.into()))
    }
}

/// Opens an image that the trial needs.
async fn open_image(project: &Project, name: &str) -> Result<Rc<Image>, Cause> {
    let image = project.open_image(name).await?;
    Ok(Rc::new(image.ok_or_else(|| crate::run::compose::project::missing_image(name))?))
}

/// The image to which the trial upgrades its nodes, if it does.
async fn new_image(plan: &TrialSpec, project: &Project) -> Result<Option<Rc<Image>>, Cause> {
    match plan.new_image() {
        Some(name) => open_image(project, name).await.map(Some),
        None => Ok(None),
    }
}

/// The file for the output of an instance, of a worker, or of another container.
fn outputs(plan: &TrialSpec, folder: &Path) -> impl Fn(&NodeId) -> PathBuf + use<> {
    let instances = plan.instances_and_workers();
    let of_instance = output(folder);
    let directory = folder.join(DIRECTORY);
    move |name| {
        if instances.contains(name) { of_instance(name) } else { directory.join(format!("{name}.log")) }
    }
}
