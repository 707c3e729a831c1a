//! The long-running processes of an application. They are a second cluster, whose nodes can be killed and paused.

use super::call_faults::Armed;
use super::environment::Environment;
use super::services::Readiness;
use crate::plan::TrialSpec;
use crate::run::live::{LiveCluster, last_lines};
use crate::run::testbed::local::output;
use crate::settings::application::{Application, Worker, WorkerReady};
use elenchus_core::LocalFuture;
use elenchus_core::client::Connector;
use elenchus_core::cluster::Cluster;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::system::{Assumptions, Spawn, System};
use elenchus_host::local::network::Network;
use elenchus_host::logs::KEPT_MAX;
use elenchus_host::machines::OutsideMachines;
use elenchus_systems::described::command::one_line;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

const POLL: Duration = Duration::from_millis(20);
/// A worker without a probe is ready when no process of the application has worked for this long…
const IDLE_TIME: Duration = Duration::from_millis(200);
/// …or else after this time.
const BUSY_TIME_MAX: Duration = Duration::from_secs(10);
/// After healing, each worker must run for this long…
const STEADY_TIME: Duration = Duration::from_secs(3);
/// …within this time, in which a lock or a lease of its earlier process can expire.
const SETTLING_TIME_MAX: Duration = Duration::from_secs(45);
const QUOTED_MAX: usize = 600;
const MAY_BE_ONE_SHOT: &str =
    "; if this service is meant to exit, list it in `one-shot` of [cluster.compose]";

pub(super) struct Workers {
    workers: BTreeMap<String, Worker>,
    directory: PathBuf,
    environments: BTreeMap<NodeId, Environment>,
    output: Box<dyn Fn(&NodeId) -> PathBuf>,
    network: Network,
    is_busy: Arc<dyn Fn() -> bool>,
    /// The size of each worker's output when it last started.
    output_before: RefCell<BTreeMap<NodeId, u64>>,
    services: BTreeMap<NodeId, Readiness>,
}

impl Workers {
    pub fn new(
        application: &Application,
        environments: BTreeMap<NodeId, Environment>,
        folder: &Path,
        network: Network,
        is_busy: Arc<dyn Fn() -> bool>,
    ) -> Workers {
        Workers {
            workers: application.worker.clone(),
            directory: application.directory.clone(),
            environments,
            output: Box::new(output(folder)),
            network,
            is_busy,
            output_before: RefCell::default(),
            services: BTreeMap::new(),
        }
    }

    /// The same workers, of which these are containers.
    pub fn with_services(self, services: BTreeMap<NodeId, Readiness>) -> Workers {
        Workers { services, ..self }
    }

    fn has_printed(&self, worker: &NodeId, text: &str) -> std::io::Result<bool> {
        let mut output = File::open((self.output)(worker))?;
        output.seek(SeekFrom::Start(self.output_before.borrow().get(worker).copied().unwrap_or(0)))?;
        let mut lines = BufReader::new(output).split(b'\n').map_while(Result::ok);
        Ok(lines.any(|line| String::from_utf8_lossy(&line).contains(text)))
    }

    async fn await_idleness(&self) {
        let began = Instant::now();
        let mut last_work = began;
        while last_work.elapsed() < IDLE_TIME && began.elapsed() < BUSY_TIME_MAX {
            sleep(POLL).await;
            if (self.is_busy)() {
                last_work = Instant::now();
            }
        }
    }
}

impl System for Workers {
    fn name(&self) -> &'static str {
        "workers"
    }

    fn assumptions(&self) -> Assumptions {
        Assumptions { lines: Vec::new() }
    }

    fn spawn(&self, worker: &NodeId) -> Spawn {
        let Some(command) = &self.workers[worker.as_str()].command else {
            self.services[worker].note_start();
            // The compose file says how it runs.
            return Spawn { argv: Vec::new(), env: Vec::new(), cwd: None, user: None };
        };
        let size = (self.output)(worker).metadata().map_or(0, |output| output.len());
        self.output_before.borrow_mut().insert(worker.clone(), size);
        Spawn {
            argv: command.words(),
            env: self.environments[worker].variables(),
            cwd: Some(self.directory.clone()),
            user: None,
        }
    }

    fn ready<'a>(&'a self, worker: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        if let Some(service) = self.services.get(worker) {
            return Box::pin(service.probe());
        }
        Box::pin(async move {
            match &self.workers[worker.as_str()].ready {
                None => self.await_idleness().await,
                Some(WorkerReady::Tcp(address)) => {
                    let connected = async { self.network.tcp_socket()?.connect((*address).into()).await };
                    connected.await.map_err(|error| format!("{address}: {error}"))?;
                }
                Some(WorkerReady::Log(text)) if self.has_printed(worker, text).unwrap_or(false) => {}
                Some(WorkerReady::Log(text)) => return Err(format!("it has not printed `{text}`").into()),
            }
            Ok(())
        })
    }

    fn connector(&self) -> &dyn Connector {
        unreachable!("no client connects to a worker")
    }
}

/// The workers of a plan, which are restarted whenever they exit. They start in the order of `first`, and then by name.
pub(super) fn cluster(
    plan: &TrialSpec,
    workers: Workers,
    first: &[NodeId],
    machines: OutsideMachines,
    folder: &Path,
) -> Result<LiveCluster, String> {
    let mut own_plan = plan.clone();
    let others = plan.workers().into_iter().filter(|worker| !first.contains(worker));
    own_plan.nodes = first.iter().cloned().chain(others).collect();
    own_plan.cluster = None;
    own_plan.scenarios = None;
    // An audit would put a file for assertions into the user's directory.
    own_plan.audit = None;
    let redirects =
        workers.environments.iter().map(|(worker, own)| (worker.clone(), own.redirects.clone())).collect();
    // All lack the same variables.
    let unset = workers.environments.values().next().map(|first| first.unset.clone()).unwrap_or_default();
    let cluster = LiveCluster::new(&own_plan, Rc::new(workers), Rc::new(machines), folder, output(folder))?;
    let cluster = cluster.with_restarts(own_plan.nodes).with_redirects(redirects).without_variables(unset);
    // People follow the logs of `elenchus up` for days.
    Ok(if plan.only_stays_up() { cluster } else { cluster.with_output_max(KEPT_MAX) })
}

/// Refuses a worker whose port is in use, since another server would pass its probe and answer the command.
pub(super) async fn check_ports(application: &Application, workers: &LiveCluster) -> Result<(), String> {
    for (name, worker) in &application.worker {
        if let Some(WorkerReady::Tcp(address)) = worker.ready
            && workers.probe(&NodeId::new(name)).await.is_ok()
        {
            return Err(format!(
                "{address} is in use before the worker `{name}` has started; stop that server first"
            ));
        }
    }
    Ok(())
}

/// Starts the workers one after the other, since several may create the same tables. It is an error if one exits meanwhile,
/// unless a call fault has hit.
pub(super) async fn start(
    application: &Application,
    workers: &Rc<LiveCluster>,
    limit: Duration,
    armed: &Armed,
) -> Result<(), String> {
    workers.supervise();
    for worker in workers.instances() {
        let failed = |what: String| {
            let last = last_lines(&workers.log(worker))
                .and_then(|lines| lines.lines().next_back().map(str::to_owned))
                .map(|last| format!("; its output ends with `{}`", one_line(&last, QUOTED_MAX)));
            format!("the worker `{worker}` {what}{}", last.unwrap_or_default())
        };
        workers.start(worker).await.map_err(|why| failed(format!("did not start: {why}")))?;
        let deadline = Instant::now() + limit;
        loop {
            let probed = tokio::select! {
                biased;
                status = exit_of(workers, worker) => Err(status),
                probed = workers.probe(worker) => Ok(probed),
            };
            let is_overdue = Instant::now() >= deadline;
            match probed {
                Ok(Ok(())) => break,
                // The command then shows whether the worker recovers.
                _ if is_overdue && armed.has_hit() => break,
                Err(status) if !armed.has_hit() => {
                    let is_service = application.worker[worker.as_str()].command.is_none();
                    let advice = if is_service { MAY_BE_ONE_SHOT } else { "" };
                    return Err(failed(format!("{status} before it was ready")) + advice);
                }
                Ok(Err(why)) if is_overdue => {
                    return Err(failed(format!("is not ready after {limit:?}: {why}")));
                }
                _ => sleep(POLL).await,
            }
        }
    }
    Ok(())
}

/// Whether a worker runs for a while without exiting, if need be after further restarts.
pub(super) async fn stays_up(workers: &LiveCluster, worker: &NodeId) -> bool {
    let steady = async {
        while timeout(STEADY_TIME, exit_of(workers, worker)).await.is_ok() {
            sleep(POLL).await;
        }
    };
    timeout(SETTLING_TIME_MAX, steady).await.is_ok()
}

async fn exit_of(workers: &LiveCluster, worker: &NodeId) -> String {
    loop {
        match workers.died(worker) {
            Some(status) => return status,
            None => sleep(POLL).await,
        }
    }
}
