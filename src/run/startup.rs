//! From nodes that do not run to a cluster that answers, with a workload that is prepared.

use super::Failed;
use super::context::SetupLog;
use super::live::leaders::{self, LeaderGroup};
use super::live::{LiveCluster, last_lines};
use crate::files::commands;
use crate::files::file;
use crate::plan::TrialSpec;
use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector};
use elenchus_core::cluster::Cluster;
use elenchus_core::outcome::Cause;
use elenchus_core::process::{NodeId, Process};
use elenchus_core::sorting::OrderBy;
use elenchus_core::system::System;
use elenchus_core::workload::Workload;
use elenchus_systems::described::DescribedSystem;
use elenchus_systems::described::command::one_line;
use elenchus_systems::described::description::ClusterDescription;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// How long a cluster without a description may take to come up.
const SETUP_LIMIT: Duration = Duration::from_secs(30);
/// The pause between two questions whether something is ready.
const POLL: Duration = Duration::from_millis(50);
/// The pause before a `wait` command of a role is repeated.
const WAIT_PAUSE: Duration = Duration::from_millis(250);
/// How long the set-up waits for a leader by default before it runs without one.
const LEADER_GRACE: Duration = Duration::from_secs(10);
/// How long the leader probe of an external cluster may take at least.
const EXTERNAL_PATIENCE: Duration = Duration::from_secs(3);
/// How often preparing the workload is tried again, and after which pause.
const PREPARE_RETRIES: u32 = 5;
const PREPARE_PAUSE: Duration = Duration::from_millis(500);
/// The line of `setup.log` before [`prepare`].
pub(super) const PREPARING: &str = "connecting a client and preparing the workload";
/// How many characters of a node's last output an error shows.
const QUOTED_MAX: usize = 600;
/// How long fetching them from a host may take.
const QUOTE_LIMIT: Duration = Duration::from_secs(5);

/// Runs all steps from nodes that may not run yet to the first operation, within the time that the cluster may take to
/// come up. The error names the step that `setup` has logged last.
pub(super) async fn within_limit(
    plan: &TrialSpec,
    setup: &mut SetupLog,
    steps: impl AsyncFnOnce(&mut SetupLog) -> Result<(), Failed>,
) -> Result<(), Failed> {
    let limit = start_timeout(plan) + leader_grace(plan).unwrap_or_default();
    let done = tokio::time::timeout(limit, steps(setup)).await;
    done.unwrap_or_else(|_| Err(setup.overdue(limit)))
}

/// How long the set-up waits for a leader before it runs without one; `None` if it need not guess.
///
/// Some clusters elect a leader only after their set-up, and the set-up of others needs one. Unless the campaign says
/// which, it gets time for an election first, which does not count against `start-timeout`.
fn leader_grace(plan: &TrialSpec) -> Option<Duration> {
    plan.cluster.as_ref()?.setup.as_ref()?;
    let is_guess = leaders::groups(plan).iter().any(|group| group.after_setup.is_none());
    is_guess.then(|| LEADER_GRACE.min(start_timeout(plan) / 2))
}

pub(super) fn start_timeout(plan: &TrialSpec) -> Duration {
    plan.cluster.as_ref().map_or(SETUP_LIMIT, ClusterDescription::start_limit)
}

/// Starts all instances, stage by stage, and waits until each is ready, the cluster has its leaders, and `prepare` has
/// succeeded.
pub(super) async fn start_nodes(
    cluster: &Rc<LiveCluster>,
    system: &dyn System,
    described: Option<&DescribedSystem>,
    plan: &TrialSpec,
    setup: &mut SetupLog,
    prepare: impl AsyncFn(&mut SetupLog) -> Result<(), Failed>,
) -> Result<(), Failed> {
    cluster.supervise();
    install(system, setup).await?;
    let started = async {
        for stage in plan.stages() {
            start_stage(cluster, system, &stage, setup).await?;
            if let Some(described) = described {
                await_conditions(described, &stage, setup).await;
            }
        }
        set_up(system, plan, setup, async |nodes| cluster.leaders_among(nodes).await.map(drop), prepare).await
    };
    while_alive(cluster, started).await
}

/// Runs steps of the start-up, and fails as soon as an instance has ended. Whatever answers its probes is not ours then.
pub(super) async fn while_alive(
    cluster: &LiveCluster,
    steps: impl Future<Output = Result<(), Failed>>,
) -> Result<(), Failed> {
    let check_all = || cluster.instances().iter().try_for_each(|instance| check_alive(cluster, instance));
    let crashed = async {
        loop {
            check_all()?;
            tokio::time::sleep(POLL).await;
        }
    };
    tokio::select! {
        biased;
        failed = crashed => failed,
        done = steps => check_all().and(done),
    }
}

/// Starts these instances, and waits until each is ready.
async fn start_stage(
    cluster: &LiveCluster,
    system: &dyn System,
    stage: &[NodeId],
    setup: &mut SetupLog,
) -> Result<(), Failed> {
    for instance in stage {
        setup.record(&commands::line(instance, &system.spawn(instance).argv));
        cluster.start(instance).await.map_err(|e| Failed::Setup(format!("{instance}: {e}")))?;
        setup.line(&format!("{instance} started"));
    }
    for instance in stage {
        log::debug!("waiting until {instance} is ready");
        while let Err(why) = system.ready(instance).await {
            setup.line(&format!("{instance} is not ready: {why}"));
            tokio::time::sleep(POLL).await;
        }
        check_alive(cluster, instance)?;
        setup.line(&format!("{instance} is ready"));
    }
    Ok(())
}

/// An error if the instance has ended and will not be restarted.
fn check_alive(cluster: &LiveCluster, instance: &NodeId) -> Result<(), Failed> {
    let Some(status) = cluster.died(instance).filter(|_| !cluster.is_restarted(instance)) else {
        return Ok(());
    };
    Err(Failed::Setup(format!("{instance} {status}")))
}

/// Adds the exits so far to the error of a cluster that did not come up, since they are often its cause, and quotes
/// the first of those instances. `folder` is the trial's.
pub(super) async fn with_exits(
    failed: Failed,
    cluster: &LiveCluster,
    described: Option<&DescribedSystem>,
    folder: &Path,
) -> Failed {
    let Failed::Setup(mut why) = failed else { return failed };
    let mut exits = cluster.startup_exits();
    // The one that the error already names comes first.
    exits.order_by_key(|(instance, _, status)| why != format!("{instance} {status}"));
    for (number, (instance, count, status)) in exits.iter().enumerate() {
        let exit = format!("{instance} {status}");
        if *count > 1 {
            why += &format!("; {instance} exited {count} times (last: {status})");
        } else if why != exit {
            why += &format!("; {exit}");
        }
        if number == 0 {
            let logs = folder.join(file::LOGS).join(instance);
            why += &match last_output(cluster, described, &NodeId::new(instance)).await {
                Some(last) => {
                    format!("; its log in {} ends with `{}`", logs.display(), one_line(&last, QUOTED_MAX))
                }
                None => format!("; its logs are in {}", logs.display()),
            };
        }
    }
    Failed::Setup(why)
}

/// The last lines of an instance's output, or else of the first of its log files that has any.
async fn last_output(
    cluster: &LiveCluster,
    described: Option<&DescribedSystem>,
    instance: &NodeId,
) -> Option<String> {
    let output = cluster.log(instance);
    let (None, Some(described)) = (last_lines(&output), described) else { return last_lines(&output) };
    let (host, directory) = described.machine(instance);
    for path in [output].into_iter().chain(described.logs(instance)) {
        let tail = ["tail", "-n", "5", "--", &path.to_string_lossy()].map(str::to_owned);
        let ran = host.run(&tail, directory, QUOTE_LIMIT).await.ok()?;
        if ran.is_success && !ran.stdout.trim_ascii().is_empty() {
            return Some(String::from_utf8_lossy(&ran.stdout).into_owned());
        }
    }
    None
}

/// Repeats each `wait` command of this stage's roles until it succeeds.
async fn await_conditions(described: &DescribedSystem, stage: &[NodeId], setup: &mut SetupLog) {
    for instance in stage {
        for command in described.waits(instance) {
            log::debug!("running a `wait` command of {instance}");
            setup.line(&format!("{instance}: waiting for {command}"));
            loop {
                match described.run_step(instance, &command).await {
                    Ok(ended) => break setup.line(&format!("{instance}: {ended}")),
                    Err(why) => setup.line(&format!("{instance}: waiting for {why}")),
                }
                tokio::time::sleep(WAIT_PAUSE).await;
            }
        }
    }
}

/// Sets the cluster up, and waits for its leaders. A set-up that fails without a leader is repeated once there is one.
/// `find` succeeds if one of the given instances leads. `prepare` prepares the workload.
async fn set_up(
    system: &dyn System,
    plan: &TrialSpec,
    setup: &mut SetupLog,
    find: impl AsyncFn(&[NodeId]) -> Result<(), Cause>,
    prepare: impl AsyncFn(&mut SetupLog) -> Result<(), Failed>,
) -> Result<(), Failed> {
    let await_leaders = async |groups: &[LeaderGroup], setup: &mut SetupLog, context: &str| {
        for LeaderGroup { role, instances, .. } in groups {
            let of_role = role.as_ref().map_or_else(String::new, |role| format!(" of {role}"));
            log::debug!("waiting for a leader{of_role}");
            let mut last = None;
            while let Err(why) = find(instances).await {
                if last.as_ref() != Some(&why) {
                    setup.line(&format!("{context}waiting for a leader{of_role}: {why}"));
                    last = Some(why);
                }
                tokio::time::sleep(POLL).await;
            }
            setup.line(&format!("the cluster has a leader{of_role}"));
        }
    };
    let groups = if system.primaries().is_some() { leaders::groups(plan) } else { Vec::new() };
    let with =
        |after_setup| groups.iter().filter(|group| group.after_setup == after_setup).cloned().collect();
    let [before, unknown, after]: [Vec<LeaderGroup>; 3] = [Some(false), None, Some(true)].map(with);
    await_leaders(&before, setup, "").await;
    let grace = leader_grace(plan).unwrap_or(Duration::MAX);
    let mut lacks_leader = tokio::time::timeout(grace, await_leaders(&unknown, setup, "")).await.is_err();
    if lacks_leader {
        setup.line(
            "running cluster.setup without a leader; `leader.after-setup` controls whether to wait for one",
        );
    } else if plan.cluster.as_ref().is_some_and(|cluster| cluster.setup.is_some()) {
        setup.line("running cluster.setup");
    }
    log::debug!("setting up the cluster");
    let mut steps = system.set_up().await;
    if let (Err(why), true) = (&steps, lacks_leader) {
        await_leaders(&unknown, setup, &format!("{why}; ")).await;
        lacks_leader = false;
        setup.line("retrying the setup");
        steps = system.set_up().await;
    }
    steps.map_err(|why| Failed::Setup(why.to_string()))?.iter().for_each(|line| setup.line(line));
    if lacks_leader {
        await_leaders(&unknown, setup, "").await;
    }
    // The leader of a topic or stream exists only once the workload has created it.
    let has_leaders =
        tokio::time::timeout(LEADER_GRACE.min(start_timeout(plan) / 2), await_leaders(&after, setup, ""))
            .await
            .is_ok();
    let prepared = prepare(setup).await;
    if has_leaders {
        return prepared;
    }
    await_leaders(&after, setup, "").await;
    if prepared.is_ok() { prepared } else { prepare(setup).await }
}

/// Waits until the nodes of an external cluster answer and one of them leads.
pub(super) async fn await_nodes(
    system: &Rc<dyn System>,
    plan: &TrialSpec,
    setup: &mut SetupLog,
    prepare: impl AsyncFn(&mut SetupLog) -> Result<(), Failed>,
) -> Result<(), Failed> {
    install(&**system, setup).await?;
    for node in &plan.nodes {
        setup.line(&format!("waiting for {node}"));
        log::debug!("waiting until {node} is ready");
        // A running cluster should answer at once, so the address is probably wrong.
        let mut notice = Some(Instant::now() + EXTERNAL_PATIENCE);
        while let Err(why) = system.ready(node).await {
            if notice.take_if(|due| *due <= Instant::now()).is_some() {
                message!(
                    "{node} does not answer; check its address (waiting up to {:?})",
                    start_timeout(plan)
                );
            }
            setup.line(&format!("{node} is not ready: {why}"));
            tokio::time::sleep(POLL).await;
        }
        setup.line(&format!("{node} is ready"));
    }
    // No fault looks for the leader of an external cluster, which may be far away.
    let find = async |nodes: &[NodeId]| leaders::find(system, nodes, EXTERNAL_PATIENCE).await.map(drop);
    set_up(&**system, plan, setup, find, prepare).await
}

async fn install(system: &dyn System, setup: &mut SetupLog) -> Result<(), Failed> {
    log::debug!("installing the system");
    let lines = system.install().await.map_err(|why| Failed::Setup(why.to_string()))?;
    lines.iter().for_each(|line| setup.line(line));
    Ok(())
}

/// Lets the workload create what it needs, through the first node. `pause` waits between two tries.
pub(super) async fn prepare<W: Workload + ?Sized, S: Future<Output = ()>>(
    workload: &W,
    connector: &dyn Connector,
    plan: &TrialSpec,
    pause: impl Fn(Duration) -> S,
) -> Result<(), Failed> {
    let offered = connector.capabilities();
    let is_offered = |need: &Capability| {
        offered.contains(need) || *need == Capability::Decide && offered.contains(&Capability::Kv)
    };
    if let Some(lacking) = workload.needs().iter().find(|need| !is_offered(need)) {
        let (workload, lacking) = (workload.name(), lacking.name());
        return Err(Failed::Setup(format!(
            "the workload {workload} needs {lacking}, which the client does not support"
        )));
    }
    let node = &plan.client_nodes()[0];
    // The first process number that no client of the trial has.
    let process = Process(plan.concurrency);
    let mut retries = PREPARE_RETRIES;
    loop {
        log::debug!("preparing the workload through {node}");
        let prepared = async {
            let mut client = connector.connect(node, process).await?;
            workload.prepare(client.as_mut()).await
        };
        match prepared.await {
            Ok(()) => return Ok(()),
            Err(why) if retries == 0 => {
                return Err(Failed::Setup(format!("{} on {node}: {why}", workload.name())));
            }
            Err(_) => {
                retries -= 1;
                pause(PREPARE_PAUSE).await;
            }
        }
    }
}

/// The connector of a system, which keeps the system alive.
pub(super) struct SystemConnector(pub Rc<dyn System>);

impl Connector for SystemConnector {
    fn capabilities(&self) -> &[Capability] {
        self.0.connector().capabilities()
    }
    fn connect_limit(&self) -> Duration {
        self.0.connector().connect_limit()
    }
    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        process: Process,
    ) -> LocalFuture<'a, Result<Box<dyn Client>, Cause>> {
        self.0.connector().connect(node, process)
    }
}
