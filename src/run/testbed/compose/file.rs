//! Has Compose create and start the containers of a file.

use super::{Created, DIRECTORY, Started, new_image, open_image, outputs};
use crate::files;
use crate::plan::TrialSpec;
use crate::run::commands::{Place, Undo};
use crate::run::compose::startup::{self, Goal};
use crate::run::compose::{self, Model, OtherTrials, Program, Service, project};
use crate::run::context::{SetupLog, Trial};
use crate::run::launch;
use crate::run::live::data_folder;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::quantity::Span;
use elenchus_host::docker::{
    Assertions, Command, Container, Engine, Image, Member, NodeContainer, Project, Recipe, ServiceContainer,
    entries, text,
};
use elenchus_host::lock::lock;
use elenchus_host::sidecar::relay::Relay;
use elenchus_systems::antithesis;
use elenchus_systems::described::Placement;
use elenchus_systems::described::description::{ClusterDescription, Compose};
use futures_util::future::{TryFutureExt, try_join};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

/// The time limit for creating the containers if Compose may have to build an image.
const BUILD_LIMIT: Duration = Duration::from_secs(30 * 60);
/// An anonymous volume for a node's assertions, since its other directories may be read-only or in memory.
const ASSERTIONS_VOLUME: &str = "/.elenchus-assertions";
/// The directory in it that every user may write to, and the file in that.
const ASSERTIONS_DIRECTORY: &str = "open";
const ASSERTIONS_FILE: &str = "antithesis.jsonl";
/// The keys of a service that override its image, each with its name in a container's `Config`.
const OVERRIDES: [(&str, &str); 6] = [
    ("entrypoint", "Entrypoint"),
    ("command", "Cmd"),
    ("working_dir", "WorkingDir"),
    ("user", "User"),
    ("healthcheck", "Healthcheck"),
    ("stop_signal", "StopSignal"),
];

/// What is known about the nodes of a file before they start.
pub(super) struct FileNodes<'t> {
    pub plan: &'t TrialSpec,
    description: &'t ClusterDescription,
    pub model: &'t Model,
    pub project: &'t Project,
    new_image: Option<Rc<Image>>,
}

impl Created {
    /// Creates and starts the containers, and waits until they are up. The description gets the file's grace period.
    pub(super) async fn up(
        &mut self,
        trial: &mut Trial<'_>,
        description: &mut ClusterDescription,
    ) -> Result<Started, Cause> {
        let compose = description.compose.clone().ok_or("the campaign has no [cluster.compose] section")?;
        let project = Project { engine: Engine::selected().await?, name: project::fresh_name() };
        let mut program = Program::find(&compose, &project.name).await?;
        let mut model = program.model().await?;
        model.check(description)?;
        model.complete(&project.engine).await?;
        if launch::previous_isolation().is_none() {
            let (count, engine) = (trial.plan.nodes.len(), project.engine.product());
            // Standard error, so that standard output is valid JSON with `--json`.
            message!("containers: {count} on {engine}, by {}", program.words.join(" "));
            let workers = Vec::from_iter(trial.plan.worker_services().iter().map(NodeId::to_string));
            if !workers.is_empty() {
                message!("workers: {}, of the compose file", workers.join(", "));
            }
        }
        self.await_turn(trial, &compose, &model, &project.engine).await?;

        let Trial { plan, setup, folder, undo, .. } = trial;
        std::fs::create_dir_all(folder.join(DIRECTORY))?;
        undo.record(Undo::of_project(&project))?;
        setup.line(&format!("creating the project {}", project.name));
        let mut limit = description.start_limit();
        if model.services().any(|service| service.is_built()) {
            limit = limit.max(BUILD_LIMIT);
        }
        let own_file = folder.join(DIRECTORY).join("elenchus.yaml");
        let copies = model.copy(&project, &launch::program()?).await?;
        let added = |service: Service<'_>| added_keys(plan, &project.engine, service);
        let created = program.create(&model, &project, &own_file, copies.as_ref(), added);
        tokio::time::timeout(limit, created).await.map_err(|_| setup.late(limit))??;
        let mut members = project::members(&project, &model).await?;
        let instances = plan.instances();
        let instance_of = |member: &Member| instances.iter().find(|it| it.node().as_str() == member.name);
        let output = outputs(plan, folder);
        let output_of = |member: &Member| output(instance_of(member).unwrap_or(&NodeId::new(&member.name)));
        self.outputs = members.iter().map(|member| (member.clone(), output_of(member))).collect();
        keep(&compose, &model, &project::record(&project, &members).await?, folder)?;

        let worker_names = plan.worker_services();
        let names: Vec<String> = plan.nodes.iter().chain(&worker_names).map(NodeId::to_string).collect();
        let addresses =
            project.fix_addresses(&members, &names, |member| model.addresses_of(&member.service)).await?;
        let workers = members.extract_if(.., |member| worker_names.contains(&NodeId::new(&member.name)));
        let workers = Vec::from_iter(workers.map(|member| (member.clone(), output_of(&member))));
        let new_image = new_image(plan, &project).await?;
        let nodes = FileNodes { plan, description, model: &model, project: &project, new_image };
        let mut containers = Vec::new();
        for (nth, instance) in instances.iter().enumerate() {
            let node = instance.node();
            let member = members.iter_mut().find(|member| member.name == node.as_str());
            let member = member.ok_or_else(|| {
                format!("Compose has not created {node}: set COMPOSE_PROFILES if it has a profile")
            })?;
            let own = addresses[&member.name].clone();
            let container = nodes.prepare((nth, instance), &member.container, own, output_of(member)).await?;
            member.container = container.container.clone();
            setup.line(&format!(
                "{instance} is the container {} at {}",
                member.container.id,
                address(&container)
            ));
            containers.push(container);
        }
        let grace_period = nodes.grace_period(&containers).await?;

        let mut goals = Vec::new();
        let mut services = Vec::new();
        for member in &members {
            if let Some(node) = containers.iter().find(|it| Some(&it.instance) == instance_of(member)) {
                let has_clients = plan.client_nodes().contains(&node.instance.node());
                goals.push(Goal::of_node(
                    member,
                    description,
                    &node.instance,
                    has_clients.then(|| address(node)),
                ));
                continue;
            }
            let goal = Goal::of_service(member, description, &model);
            let container = member.container.clone();
            services.push(ServiceContainer::new(&member.name, container, output_of(member), goal.must_run()));
            goals.push(goal);
        }
        let placements = containers.iter().map(placement).collect();
        let places = containers.iter().map(|node| (node.instance.node(), place(&node.container))).collect();
        let machines = self.attach(plan, &project, containers, services).await?;
        let is_started = |service: &Service<'_>| !Model::is_worker(*service, &worker_names);
        let started = Vec::from_iter(model.services().filter(is_started).map(|service| service.name));
        let only = if workers.is_empty() { &[] } else { &started[..] };
        let relay = self.relay.as_ref().map(|it| &it.relay);
        start(&program, only, (&goals, relay), description.start_limit(), setup).await?;
        self.outputs.retain(|(member, _)| !worker_names.contains(&NodeId::new(&member.name)));
        self.services = nodes.services(workers, &addresses).await?;
        self.workers.clone_from(&self.services.machines);
        let mut restarted = machines.take_over().await?;
        if project.engine.is_podman {
            restarted = with_restart_policy(plan, &model);
        }

        // The plan's copy decides how long a fault may take.
        for description in plan.cluster.iter_mut().chain([description]) {
            description.stop_timeout = description.stop_timeout.or(grace_period.map(Span));
        }
        Ok(Started { machines, placements, places, restarted })
    }

    /// Refuses a trial that could mislead or harm others, and waits for the other trials that it would disturb.
    async fn await_turn(
        &mut self,
        Trial { plan, setup, record, .. }: &mut Trial<'_>,
        compose: &Compose,
        model: &Model,
        engine: &Engine,
    ) -> Result<(), Cause> {
        let about_faults = compose::check_faults(model, std::slice::from_ref(plan))?;
        for warning in model.warnings().iter().chain(&about_faults) {
            setup.line(&format!("warning: {warning}"));
        }
        record.wiped = Some(!model.has_earlier_data());
        if !model.warnings().is_empty() {
            let waiting = || message!("waiting for another trial of {}", compose.file.display());
            self.turn = Some(lock(&compose.file, waiting).await?);
        }
        model.check_alone(engine, &compose.file, OtherTrials::Count).await
    }
}

impl FileNodes<'_> {
    /// Gives the container of the instance at this position what its audit and its faults need.
    async fn prepare(
        &self,
        (nth, instance): (usize, &NodeId),
        container: &Container,
        addresses: Vec<(String, Ipv4Addr)>,
        output: PathBuf,
    ) -> Result<NodeContainer, Cause> {
        let FileNodes { plan, description, model, .. } = self;
        let service = model.service_of(instance)?;
        let mut node = NodeContainer {
            instance: instance.clone(),
            container: container.clone(),
            addresses,
            output,
            assertions: None,
            data: None,
            recipe: None,
        };
        if collects_assertions(plan, service) {
            container.add_open_directory(ASSERTIONS_VOLUME, ASSERTIONS_DIRECTORY).await?;
            node.assertions =
                Some(Assertions { path: assertions_path(), fresh_name: antithesis::fresh_name });
        }
        if !description.gets_faults(instance) {
            return Ok(node);
        }
        if plan.changes_files() {
            let listed = description.compose.as_ref().map_or(&[][..], |compose| &compose.data);
            node.data = Some(data_folder(plan, nth, model.data_directory(service, listed)?.into()));
        }
        if plan.needs_disks() || plan.has_upgrade() {
            node.container = container.by_name().await?;
            node.recipe = Some(self.recipe(service, container).await?);
        }
        Ok(node)
    }

    pub(super) async fn recipe(&self, service: Service<'_>, container: &Container) -> Result<Recipe, Cause> {
        let about = container.inspect().await?;
        let overridden = OVERRIDES.iter().filter(|(key, _)| !service.keys[key].is_null());
        let variables = entries(&service.keys["environment"]).map(|(name, _)| name.clone());
        Ok(Recipe {
            image: open_image(self.project, text(&about["Config"]["Image"])).await?,
            new_image: self.new_image.clone(),
            own_settings: overridden.map(|(_, name)| *name).collect(),
            own_variables: variables.chain([antithesis::VARIABLE.into()]).collect(),
            command: Command::default(),
        })
    }

    /// The longest `stop_grace_period` of the nodes, if each has one. Compose has parsed them for the engine.
    async fn grace_period(&self, nodes: &[NodeContainer]) -> Result<Option<Duration>, Cause> {
        let mut longest = None;
        for node in nodes.iter().filter(|node| self.description.gets_faults(&node.instance)) {
            if self.model.service_of(&node.instance)?.keys["stop_grace_period"].is_null() {
                return Ok(None);
            }
            longest = longest.max(node.container.inspect().await?["Config"]["StopTimeout"].as_u64());
        }
        Ok(longest.map(Duration::from_secs))
    }
}

/// The address at which clients reach a node.
fn address(node: &NodeContainer) -> Ipv4Addr {
    node.addresses[0].1
}

fn place(container: &Container) -> Place {
    Place::Container { host: container.engine.host.clone(), id: container.id.clone() }
}

fn placement(node: &NodeContainer) -> Placement {
    Placement {
        node: node.instance.clone(),
        address: address(node).to_string(),
        host: Rc::new(node.container.clone()),
        folder: "/".into(),
        client_log: node.output.with_file_name("client.log"),
        output: node.output.clone(),
    }
}

fn assertions_path() -> String {
    format!("{ASSERTIONS_VOLUME}/{ASSERTIONS_DIRECTORY}/{ASSERTIONS_FILE}")
}

fn has_only_nodes(plan: &TrialSpec, service: Service<'_>) -> bool {
    service.nodes().iter().all(|name| plan.nodes.contains(&NodeId::new(name)))
}

/// Whether this is the service of nodes whose assertions the audit reads.
fn collects_assertions(plan: &TrialSpec, service: Service<'_>) -> bool {
    let has_own_place = !service.keys["environment"][antithesis::VARIABLE].is_null();
    plan.audit.is_some() && has_only_nodes(plan, service) && !has_own_place
}

/// The keys that the trial adds to a service.
fn added_keys(plan: &TrialSpec, engine: &Engine, service: Service<'_>) -> Value {
    let mut keys = json!({});
    if collects_assertions(plan, service) {
        keys["environment"] = json!({ antithesis::VARIABLE: assertions_path() });
        keys["volumes"] = json!([ASSERTIONS_VOLUME]);
    }
    // Podman cannot switch a restart policy off once the cluster is up.
    let is_taken_over = engine.is_podman && has_only_nodes(plan, service);
    if is_taken_over || Model::is_worker(service, &plan.worker_services()) {
        keys["restart"] = "no".into();
    }
    keys
}

/// The instances whose services have a restart policy.
fn with_restart_policy(plan: &TrialSpec, model: &Model) -> Vec<NodeId> {
    let has_policy = |service: Service<'_>| !matches!(service.key("restart"), "" | "no");
    plan.instances().into_iter().filter(|instance| model.service_of(instance).is_ok_and(has_policy)).collect()
}

/// Starts the containers in the order of their dependencies, and waits until they have reached their goals. `only`
/// names the services, unless all start.
async fn start(
    program: &Program<'_>,
    only: &[&str],
    (goals, relay): (&[Goal<'_>], Option<&Relay>),
    limit: Duration,
    setup: &mut SetupLog,
) -> Result<(), Cause> {
    setup.line("starting the containers with Compose");
    // While Compose waits for a dependency, only the containers can say what is wrong.
    let awaited = RefCell::new(String::new());
    let arguments = [&["up", "--detach", "--no-recreate"], only].concat();
    let up = program.run(&arguments);
    let up = up.map_err(|why| Cause::from(format!("{why}{}", awaited.borrow())));
    let reached = startup::reach(goals, relay, |line| {
        setup.line(line);
        awaited.replace(format!("\nlast seen: {line}"));
    });
    let started = tokio::time::timeout(limit, try_join(up, reached)).await;
    started.map_err(|_| setup.late(limit))?.map(drop)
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
