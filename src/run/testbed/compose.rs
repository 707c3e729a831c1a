//! The containers of a compose file or of images, in a project that belongs to the trial.
//!
//! The project is in the undo journal before anything is created, so `elenchus heal` removes it after a `kill -9`.

mod images;

use super::local::output;
use super::nodes::Nodes;
use super::{RunningTestbed, listen, runtime, unless_stopped};
use crate::files::{self, CollectedLogs, file};
use crate::plan::TrialSpec;
use crate::run::any_workload::AnyWorkload;
use crate::run::commands::{CommandFaults, Place, Undo};
use crate::run::compose::startup::{self, Goal};
use crate::run::compose::{self, Model, OtherTrials, Program, project};
use crate::run::context::{Isolation, Trial};
use crate::run::live::{LiveCluster, LiveWorld};
use crate::run::startup::SystemConnector;
use crate::run::{Failed, launch};
use elenchus_core::client::Connector;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::system::System;
use elenchus_host::docker::{DockerMachines, Engine, Member, NodeContainer, Project, ServiceContainer};
use elenchus_host::lock::lock;
use elenchus_host::signals::Listening;
use elenchus_nemeses::FaultName;
use elenchus_systems::described::description::{ClusterDescription, Compose, Ready};
use elenchus_systems::described::{DescribedSystem, Placement};
use futures_util::future::{TryFutureExt, try_join};
use nix::fcntl::Flock;
use std::cell::RefCell;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use tokio::runtime::Runtime;

/// Printed when a second Ctrl-C ends the process, and when the containers cannot be removed in the end.
const HEAL_LATER: &str = "containers may be left: run `elenchus heal` to remove them";
/// The directory of a trial with the compose files, the images, and the output of services that are not nodes.
const DIRECTORY: &str = "compose";
/// The time limit for creating the containers if Compose may have to build an image.
const BUILD_LIMIT: Duration = Duration::from_secs(30 * 60);

#[derive(Default)]
pub(super) struct Containers {
    /// The runtime, until the world has it.
    runtime: Option<Runtime>,
    world: Option<LiveWorld<AnyWorkload>>,
    nodes: Option<Nodes>,
    created: Created,
    listening: Option<Listening>,
}

/// What exists so far.
#[derive(Default)]
struct Created {
    /// Each container, with the file for its output.
    outputs: Vec<(Member, PathBuf)>,
    machines: Option<Rc<DockerMachines>>,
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
            false => unless_stopped(runtime, &mut stop, self.created.up(trial, &description)),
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
        let described = Rc::new(trial.adopt(system)?);
        let system: Rc<dyn System> = described.clone();
        trial.record.assumptions = system.assumptions().lines;
        trial.keep_record()?;
        let plan = &trial.plan;
        let output = outputs(plan, trial.folder);
        let cluster = LiveCluster::new(plan, system.clone(), machines.clone(), trial.folder, output);
        let cluster = cluster.map_err(Failed::Setup)?.with_proxy(trial.proxy.clone());
        let cluster = Rc::new(cluster.with_restarts(restarted));
        let commands =
            CommandFaults::new(plan, described.clone(), trial.undo.clone()).map_err(Failed::Setup)?;
        cluster.define_faults(commands.with_places(places));
        let connector: Rc<dyn Connector> = Rc::new(SystemConnector(system.clone()));
        let runtime = self.runtime.take().expect("it has started the containers");
        let workload = trial.workload.clone();
        let world =
            LiveWorld::new(runtime, workload, connector.clone(), &plan.client_nodes(), plan.concurrency);
        let nodes = Nodes { system, described: Some(described), connector, machines, cluster };
        self.nodes.insert(nodes).start(trial, self.world.insert(world), stop)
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
    /// Creates and starts the containers, and waits until they are up.
    async fn up(
        &mut self,
        trial: &mut Trial<'_>,
        description: &ClusterDescription,
    ) -> Result<Started, Cause> {
        let compose = description.compose.as_ref().ok_or("the campaign has no [cluster.compose] section")?;
        let project =
            Project { engine: Engine::connect(Engine::default_host()).await?, name: project::fresh_name() };
        let mut program = Program::find(compose, &project.name).await?;
        let mut model = program.model().await?;
        model.check(description)?;
        model.complete(&project.engine).await?;
        let about_faults = compose::check_faults(&model, std::slice::from_ref(&trial.plan))?;
        let Trial { plan, setup, record, folder, undo, .. } = trial;
        // Standard error, so that standard output is valid JSON with `--json`.
        if launch::previous_isolation().is_none() {
            message!(
                "containers: {} on Docker {}, by {}",
                plan.nodes.len(),
                project.engine.release,
                program.words.join(" ")
            );
        }
        model
            .warnings()
            .iter()
            .chain(&about_faults)
            .for_each(|warning| setup.line(&format!("warning: {warning}")));
        record.wiped = Some(model.lasting().is_empty());
        if !model.warnings().is_empty() {
            let waiting = || message!("waiting for another trial of {}", compose.file.display());
            self.turn = Some(lock(&compose.file, waiting).await?);
        }
        model.check_alone(&project.engine, &compose.file, OtherTrials::Count).await?;
        std::fs::create_dir_all(folder.join(DIRECTORY))?;
        undo.record(Undo::of_project(&project))?;
        setup.line(&format!("creating the project {}", project.name));
        let mut limit = description.start_limit();
        if model.services().any(|service| service.is_built()) {
            limit = limit.max(BUILD_LIMIT);
        }
        let own_file = folder.join(DIRECTORY).join("elenchus.yaml");
        let created = tokio::time::timeout(limit, program.create(&model, &project, &own_file)).await;
        created.map_err(|_| setup.late(limit))??;
        let members = project::members(&project, &model).await?;
        let instances = plan.instances();
        let instance =
            |member: &Member| instances.iter().find(|it| it.node().as_str() == member.name).cloned();
        let output = outputs(plan, folder);
        let output_of =
            |member: &Member| output(&instance(member).unwrap_or_else(|| NodeId::new(&member.name)));
        self.outputs = members.iter().map(|member| (member.clone(), output_of(member))).collect();
        keep(compose, &model, &project::record(&project, &members).await?, folder)?;

        let names: Vec<String> = plan.nodes.iter().map(NodeId::to_string).collect();
        let addresses = project.fix_addresses(&members, &names).await?;
        let (mut containers, mut placements, mut places, mut goals) = (vec![], vec![], vec![], vec![]);
        for instance in &instances {
            let node = instance.node();
            let member = members.iter().find(|member| member.name == node.as_str());
            let member = member.ok_or_else(|| {
                format!("Compose has not created {node}: set COMPOSE_PROFILES if it has a profile")
            })?;
            let (address, container, output) =
                (addresses[&member.name], &member.container, output_of(member));
            setup.line(&format!("{instance} is the container {} at {address}", container.id));
            goals.push(Goal::of_node(
                member,
                description,
                instance,
                plan.client_nodes().contains(&node).then_some(address),
            ));
            places.push((
                node,
                Place::Container { host: project.engine.host.clone(), id: container.id.clone() },
            ));
            placements.push(Placement {
                node: instance.clone(),
                address: address.to_string(),
                host: Rc::new(container.clone()),
                folder: "/".into(),
                client_log: output.with_file_name("client.log"),
                output: output.clone(),
            });
            containers.push(NodeContainer {
                instance: instance.clone(),
                container: container.clone(),
                output,
            });
        }
        let mut services = Vec::new();
        for member in members.iter().filter(|member| instance(member).is_none()) {
            let (goal, container) = (Goal::of_service(member, description, &model), member.container.clone());
            services.push(ServiceContainer::new(&member.name, container, output_of(member), goal.must_run()));
            goals.push(goal);
        }
        let machines = self.attach(plan, &project, containers, services).await?;

        setup.line("starting the containers with Compose");
        // While Compose waits for a dependency, only the containers can say what is wrong.
        let awaited = RefCell::new(String::new());
        let up = program.run(&["up", "--detach", "--no-recreate"]);
        let up = up.map_err(|why| Cause::from(format!("{why}{}", awaited.borrow())));
        let reached = startup::reach(&goals, |line| {
            setup.line(line);
            awaited.replace(format!("\nlast seen: {line}"));
        });
        let limit = description.start_limit();
        let started = tokio::time::timeout(limit, try_join(up, reached)).await;
        started.map_err(|_| setup.late(limit))??;
        let restarted = machines.take_over().await?;
        Ok(Started { machines, placements, places, restarted })
    }

    /// Prepares the faults of containers that have not started.
    async fn attach(
        &mut self,
        plan: &TrialSpec,
        project: &Project,
        containers: Vec<NodeContainer>,
        services: Vec<ServiceContainer>,
    ) -> Result<Rc<DockerMachines>, Cause> {
        let has_sidecars = [FaultName::Partition, FaultName::Packets, FaultName::Clock]
            .into_iter()
            .any(|it| plan.has_fault(it));
        let sidecar = has_sidecars.then(launch::program).transpose()?;
        let machines = DockerMachines::new(project, containers, services, sidecar.as_deref()).await?;
        Ok(self.machines.insert(Rc::new(machines)).clone())
    }

    /// Saves the output of the containers, and removes the project.
    async fn down(&self, trial: &mut Trial<'_>) -> Result<(), Cause> {
        let mut failures = Vec::new();
        for (Member { name, container, .. }, path) in &self.outputs {
            if let Err(why) = container.save_output("all", path).await {
                let line = format!("{name}: cannot save its output: {why}");
                trial.setup.line(&line);
                failures.extend(path.starts_with(trial.folder.join(file::LOGS)).then_some(line));
            }
        }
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
        match self.machines.as_ref().is_some_and(|machines| machines.has_lost_events()) {
            true => {
                Err("the Docker engine stopped reporting events, so a crash may have gone unnoticed".into())
            }
            false => Ok(()),
        }
    }
}

/// The file for the output of an instance, or of another container.
fn outputs(plan: &TrialSpec, folder: &Path) -> impl Fn(&NodeId) -> PathBuf + use<> {
    let (instances, of_instance, directory) = (plan.instances(), output(folder), folder.join(DIRECTORY));
    move |name| {
        if instances.contains(name) { of_instance(name) } else { directory.join(format!("{name}.log")) }
    }
}

/// Writes the compose files without their secrets, and the record of the images.
fn keep(compose: &Compose, model: &Model, record: &serde_json::Value, folder: &Path) -> Result<(), Cause> {
    let directory = folder.join(DIRECTORY);
    let write = || {
        for (number, path) in compose.files().enumerate() {
            let name = if number == 0 { "compose.yaml".into() } else { format!("override-{number}.yaml") };
            let text = String::from_utf8_lossy(&std::fs::read(path)?).into_owned();
            files::write_whole(&directory.join(name), compose::redacted(&text, model).as_bytes())?;
        }
        files::write_json(&directory.join("images.json"), record)
    };
    write().map_err(|error| format!("{}: {error}", directory.display()).into())
}
