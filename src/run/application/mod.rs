//! An application as the workload: its command, its workers, and the faults that it requests
//! (`docs/guides/your-tests.md`).
//!
//! | module | what it does |
//! |---|---|
//! | `phases` | when the command runs |
//! | `setup` | runs the set-up before that, or prepares the snapshot of a hunt |
//! | `command` | runs it once, as the client of the trial |
//! | `output`, `runners` | keep and show what it prints; learn which tests ran, and why they failed |
//! | `call_faults` | follows up a fault at one of its calls |
//! | `environment`, `leader` | the variables by which it finds the cluster; where `ELENCHUS_LEADER` leads |
//! | `workspace`, `connections` | keep it away from the user's files, and from the user's servers |
//! | `workers`, `services` | start its long-running processes; those that are containers |
//! | `control`, `protocol` | serve `elenchus fault` and `elenchus up`; their messages and socket |

mod call_faults;
mod command;
mod connections;
mod control;
mod environment;
mod leader;
mod output;
mod phases;
pub(crate) mod protocol;
pub(crate) mod runners;
mod services;
mod setup;
mod workers;
pub(super) mod workspace;

pub(super) use phases::drive;
pub(super) use services::{ServiceWorker, Services};
pub(crate) use setup::may_run_django;

use super::Failed;
use super::any_workload::AnyWorkload;
use super::context::Trial;
use super::event_loop::FaultRequests;
use super::live::{LiveCluster, LiveWorld};
use super::snapshot::Snapshot;
use super::startup::start_timeout;
use crate::settings::application::Application as Spec;
use command::Command;
use elenchus_core::application_call::{ApplicationCall, LOCAL_HTTP};
use elenchus_core::client::Connector;
use elenchus_core::cluster::Cluster;
use elenchus_core::command_run::COMMAND;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_host::local::Exits;
use elenchus_host::local::outside::Outside;
use elenchus_host::logs::KEPT_MAX;
use elenchus_host::machines::OutsideMachines;
use elenchus_systems::described::DescribedSystem;
use elenchus_systems::described::gateway::Gateway;
use elenchus_systems::proxy::{LeaderQuestion, SetupCalls, TestEvents};
use environment::Environment;
use futures_util::future::{join, join_all};
use runners::Plugins;
use services::Readiness;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{sleep, timeout};

/// How long the proxy may take to notice that a node listens again.
const REOPENING_TIME: Duration = Duration::from_millis(60);
const LEADER_PAUSE: Duration = Duration::from_millis(50);

/// The application of a running trial.
pub(super) struct Application {
    /// The trial's directory, as an absolute path.
    folder: PathBuf,
    /// That of the command.
    gateway: Gateway,
    worker_gateways: BTreeMap<NodeId, Rc<Gateway>>,
    environment: Environment,
    cluster: Rc<LiveCluster>,
    workers: Rc<LiveCluster>,
    command: Command,
    requests: Rc<FaultRequests>,
    faults: control::RequestedFaults,
    armed: call_faults::Armed,
    sightings: connections::Sightings,
    snapshot: Option<Snapshot>,
    setup_calls: SetupCalls,
    requests_of_setup: Cell<u64>,
    /// Until a task answers them.
    leader_questions: Cell<Option<UnboundedReceiver<LeaderQuestion>>>,
    start_timeout: Duration,
    /// Whether `elenchus up` wants the trial to end.
    is_stopped: Cell<bool>,
}

impl Application {
    /// Opens the ports for the trial's application, and starts nothing yet. It must be called inside the runtime.
    pub fn new(
        trial: &Trial<'_>,
        system: &DescribedSystem,
        cluster: Rc<LiveCluster>,
        outside: Outside,
        services: Services,
    ) -> Result<Rc<Application>, String> {
        let plan = &trial.plan;
        let (spec, proxy) =
            plan.application.as_ref().zip(trial.proxy.as_ref()).expect("the plan has an application");
        let folder = std::path::absolute(trial.folder).map_err(|error| error.to_string())?;
        let armed = call_faults::Armed::new(spec);
        let setup_calls =
            SetupCalls::create(&workspace::setup_flag(&folder)).map_err(|error| error.to_string())?;
        armed.faults.spare(setup_calls.clone());
        let snapshot = Snapshot::of(&folder).map_err(|error| format!("the hunt's snapshot: {error}"))?;
        let plugins = install_plugins(spec, &folder, snapshot.as_ref())
            .map_err(|error| format!("the test runners' plugins: {error}"))?;
        let events_of = |caller: &str| match &plugins {
            Some(plugins) => plugins.events(caller).map_err(|error| error.to_string()),
            None => Ok(TestEvents::default()),
        };
        let (ask_for_leader, leader_questions) = unbounded_channel();
        let ask_for_leader = cluster.has_leader_probe().then_some(ask_for_leader);
        let open_gateway = |caller: (&str, &TestEvents), service: Option<&ServiceWorker>| {
            let (network, ip) = match service {
                Some(service) => (outside.network.open_to(service.sources.clone()), service.gateway),
                None => (outside.network.clone(), Ipv4Addr::LOCALHOST),
            };
            let opened = system.open_gateway(
                &plan.nodes,
                proxy,
                (&network, ip),
                caller,
                &armed.faults,
                ask_for_leader.clone(),
            );
            let mut gateway = opened.map_err(|why| why.to_string())?;
            services.aliases.iter().for_each(|(ip, alias)| gateway.redirects.add_alias(*ip, *alias));
            Ok::<Gateway, String>(gateway)
        };
        let service_of = |worker: &NodeId| services.workers.iter().find(|service| service.name == *worker);
        let test_events = events_of(COMMAND)?;
        let mut gateway = open_gateway((COMMAND, &test_events), None)?;
        let mut of_workers = BTreeMap::new();
        for worker in plan.workers() {
            let caller = (worker.as_str(), &events_of(worker.as_str())?.beside(&test_events));
            of_workers.insert(worker.clone(), open_gateway(caller, service_of(&worker))?);
        }
        let events = workspace::events(&folder);
        let mut gateways = Vec::from_iter(of_workers.values_mut().chain([&mut gateway]));
        connections::guard(&mut gateways, plan, &services, proxy, &folder)
            .map_err(|error| error.to_string())?;
        let sightings = connections::Sightings::open(&events).map_err(|error| error.to_string())?;
        workspace::report_refusals(&outside.files, &folder).map_err(|error| error.to_string())?;

        let environment_of = |caller: &str, gateway: &Gateway| {
            let mut environment = Environment::of(spec, gateway, &services, &folder, plan.seed);
            plugins.iter().for_each(|plugins| plugins.load(caller, &mut environment));
            environment
        };
        let environment = environment_of(COMMAND, &gateway);
        let mut worker_gateways = BTreeMap::new();
        let mut worker_environments = BTreeMap::new();
        let mut readiness = BTreeMap::new();
        for (worker, own) in of_workers {
            let own = Rc::new(own);
            let service = service_of(&worker);
            readiness.extend(service.map(|service| (worker.clone(), Readiness::new(service, own.clone()))));
            worker_environments.insert(worker.clone(), environment_of(worker.as_str(), &own));
            worker_gateways.insert(worker, own);
        }

        let (supervisor, exits) = outside.supervisor.connect().map_err(|error| error.to_string())?;
        let (exits_of_command, exits_of_workers) = split(exits);
        let machines = OutsideMachines::new(supervisor.clone(), exits_of_workers, services.machines);
        let system =
            workers::Workers::new(spec, worker_environments, &folder, outside.network, outside.is_busy);
        let order = Vec::from_iter(services.workers.into_iter().map(|service| service.name));
        let workers = workers::cluster(plan, system.with_services(readiness), &order, machines, &folder)?;
        let command = Command::new(
            plan,
            (&environment, test_events),
            &folder,
            supervisor,
            exits_of_command,
            outside.files,
        )?;
        Ok(Rc::new(Application {
            folder,
            gateway,
            worker_gateways,
            environment,
            cluster,
            workers: Rc::new(workers),
            command,
            requests: Rc::default(),
            faults: control::RequestedFaults::default(),
            armed,
            sightings,
            snapshot,
            setup_calls,
            requests_of_setup: Cell::new(0),
            leader_questions: Cell::new(Some(leader_questions)),
            start_timeout: start_timeout(plan),
            is_stopped: Cell::new(false),
        }))
    }

    /// The client of the trial, whose operations are the runs of the command.
    pub fn connector(self: &Rc<Self>) -> Rc<dyn Connector> {
        Rc::new(command::Launcher(self.clone()))
    }

    /// Lets the world inject faults into the workers, and record what the application does.
    pub fn attach(&self, world: &mut LiveWorld<AnyWorkload>) {
        world.attach_workers(self.workers.clone());
        self.command.record_with(world.recorder());
        self.requests.wake_with(world.waker());
    }

    /// Ends all its processes, before the nodes stop.
    pub async fn stop(&self) {
        protocol::remove_socket(&self.folder);
        self.workers.end_restarts();
        join(self.command.kill(), self.workers.stop_all()).await;
    }

    /// How many requests the command and the workers have sent so far.
    fn requests_sent(&self) -> u64 {
        let gateways = self.worker_gateways.values().map(Rc::as_ref).chain([&self.gateway]);
        gateways.map(Gateway::requests).sum::<u64>() - self.requests_of_setup.get() + self.requests_to_stubs()
    }

    /// A selected test may have been chosen for these alone. A whole suite must use the cluster too.
    fn requests_to_stubs(&self) -> u64 {
        if self.command.application.tests.is_empty() {
            return 0;
        }
        self.calls().iter().filter(|call| call.server == LOCAL_HTTP).map(|call| call.requests).sum()
    }

    fn calls(&self) -> Vec<ApplicationCall> {
        [self.gateway.calls(COMMAND), self.worker_calls()].concat()
    }

    fn worker_calls(&self) -> Vec<ApplicationCall> {
        self.worker_gateways.iter().flat_map(|(worker, gateway)| gateway.calls(worker.as_str())).collect()
    }

    /// Records the workers of whose output a part was left out, and so not audited.
    fn note_cut_output(&self) {
        for worker in self.workers.instances() {
            let is_service = self.command.application.worker[worker.as_str()].command.is_none();
            let size = self.workers.log(worker).metadata().map_or(0, |log| log.len());
            if size >= KEPT_MAX && !is_service {
                let why = format!(
                    "the worker `{worker}` printed more than {} MiB, and the rest was not examined; make it print less",
                    KEPT_MAX >> 20
                );
                self.command.record(NoteKind::CutOutput.because(why));
            }
        }
    }

    /// Serves the address `ELENCHUS_LEADER` until the trial ends.
    fn follow_leader(&self) {
        if let Some(questions) = self.leader_questions.take() {
            tokio::task::spawn_local(leader::answer(self.cluster.clone(), questions));
        }
    }

    async fn start_workers(&self) -> Result<(), Failed> {
        workers::check_ports(&self.command.application, &self.workers).await.map_err(Failed::Node)?;
        workers::start(&self.command.application, &self.workers, self.start_timeout, &self.armed)
            .await
            .map_err(Failed::Node)
    }

    /// Waits until the nodes and the workers are ready again after their faults. Returns those that are not.
    async fn await_recovery(&self) -> Vec<String> {
        let mut not_ready = self.cluster.await_restarts(self.start_timeout).await;
        sleep(REOPENING_TIME).await;
        not_ready.extend(self.workers.await_restarts(self.start_timeout).await);
        not_ready.iter().map(ToString::to_string).collect()
    }

    /// Records the workers that keep exiting. The command may pass without them.
    async fn note_crash_loops(&self) {
        let check = async |worker: &NodeId| {
            if !workers::stays_up(&self.workers, worker).await {
                self.command.record(NoteKind::CrashLoop.with(vec![("node", worker.to_string())]));
            }
        };
        join_all(self.workers.instances().iter().map(check)).await;
    }

    /// Waits for at most this long until the cluster has a leader, if it can have one.
    async fn await_leader(&self, limit: Duration) {
        let elected = async {
            while self.cluster.has_leader_probe() && self.cluster.leaders().await.is_err() {
                sleep(LEADER_PAUSE).await;
            }
        };
        // Whatever needs the leader then fails, and says why.
        let _ = timeout(limit, elected).await;
    }
}

/// `None` for `elenchus up`, which runs no tests.
fn install_plugins(
    application: &Spec,
    trial: &Path,
    snapshot: Option<&Snapshot>,
) -> io::Result<Option<Plugins>> {
    if application.command.is_empty() {
        return Ok(None);
    }
    Plugins::install(application, trial, snapshot.map(Snapshot::cache)).map(Some)
}

/// The exits of the command, and those of the workers.
fn split(mut exits: Exits) -> (Exits, Exits) {
    let (to_command, of_command) = unbounded_channel();
    let (to_workers, of_workers) = unbounded_channel();
    tokio::spawn(async move {
        while let Some(exit) = exits.recv().await {
            let receiver = if exit.node.as_str() == COMMAND { &to_command } else { &to_workers };
            // The receivers are gone only after the end of the trial.
            let _ = receiver.send(exit);
        }
    });
    (of_command, of_workers)
}
