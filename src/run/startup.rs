//! From nodes that do not run to a cluster that answers, with a workload that is prepared.

use super::Failed;
use super::context::SetupLog;
use super::live::{LiveCluster, leaders};
use crate::plan::TrialSpec;
use elenchus_core::LocalFuture;
use elenchus_core::client::{Capability, Client, Connector};
use elenchus_core::cluster::Cluster;
use elenchus_core::outcome::Cause;
use elenchus_core::process::{NodeId, Process};
use elenchus_core::system::System;
use elenchus_core::workload::Workload;
use std::rc::Rc;
use std::time::Duration;

/// How long the cluster may take to come up, unless its description says otherwise.
const SETUP_LIMIT: Duration = Duration::from_secs(30);
/// The pause between two questions whether something is ready.
const POLL: Duration = Duration::from_millis(50);
/// How long the set-up waits for a leader by default before it runs without one.
const LEADER_GRACE: Duration = Duration::from_secs(10);
/// How long the leader probe of an external cluster may take at least.
const EXTERNAL_PATIENCE: Duration = Duration::from_secs(3);
/// How often preparing the workload is tried again, and after which pause.
const PREPARE_RETRIES: u32 = 5;
const PREPARE_PAUSE: Duration = Duration::from_millis(500);

/// How long the cluster of this trial may take to come up.
pub(super) fn setup_limit(plan: &TrialSpec) -> Duration {
    start_timeout(plan) + leader_grace(plan).unwrap_or_default()
}

/// How long the set-up waits for a leader before it runs without one; `None` if it waits until there is one.
///
/// Some clusters elect a leader only after their set-up, and the set-up of others needs one. Unless the campaign says
/// which, it gets time for an election first, which does not count against `start-timeout`.
fn leader_grace(plan: &TrialSpec) -> Option<Duration> {
    let cluster = plan.cluster.as_ref().filter(|cluster| cluster.setup.is_some())?;
    match cluster.leader.as_ref()?.after_setup {
        Some(is_after) => is_after.then_some(Duration::ZERO),
        None => Some(LEADER_GRACE.min(start_timeout(plan) / 2)),
    }
}

fn start_timeout(plan: &TrialSpec) -> Duration {
    let described = plan.cluster.as_ref().and_then(|cluster| cluster.start_timeout);
    described.map_or(SETUP_LIMIT, |span| span.0)
}

/// Starts all nodes and waits until each is ready and the cluster has a leader.
pub(super) async fn start_nodes(
    cluster: &LiveCluster,
    system: &dyn System,
    plan: &TrialSpec,
    setup: &mut SetupLog,
) -> Result<(), Failed> {
    install(system, setup).await?;
    for node in &plan.nodes {
        cluster.start(node).await.map_err(|e| Failed::Setup(format!("{node}: {e}")))?;
        setup.line(&format!("{node} started"));
    }
    for node in &plan.nodes {
        while let Err(why) = system.ready(node).await {
            setup.line(&format!("{node} is not ready: {why}"));
            if let Some(status) = cluster.died(node) {
                let log = cluster.log(node);
                return Err(Failed::Setup(format!("{node} ended ({status}); its log is {}", log.display())));
            }
            tokio::time::sleep(POLL).await;
        }
        setup.line(&format!("{node} is ready"));
    }
    set_up(system, plan, setup, async || cluster.leaders().await).await
}

/// Sets the cluster up, and waits for its leader. A set-up that fails without a leader is repeated once there is one.
async fn set_up(
    system: &dyn System,
    plan: &TrialSpec,
    setup: &mut SetupLog,
    leaders: impl AsyncFn() -> Result<Vec<NodeId>, Cause>,
) -> Result<(), Failed> {
    let await_leader = async |setup: &mut SetupLog, context: &str| {
        let mut last = None;
        while let Err(why) = leaders().await {
            if last.as_ref() != Some(&why) {
                setup.line(&format!("{context}waiting for a leader: {why}"));
                last = Some(why);
            }
            tokio::time::sleep(POLL).await;
        }
        setup.line("the cluster has a leader");
    };
    let grace = leader_grace(plan);
    let is_guess = grace != Some(Duration::ZERO);
    let mut lacks_leader = system.primaries().is_some()
        && tokio::time::timeout(grace.unwrap_or(Duration::MAX), await_leader(setup, "")).await.is_err();
    if lacks_leader && is_guess {
        setup.line(
            "running cluster.setup without a leader; `leader.after-setup` selects whether it waits for one",
        );
    } else if plan.cluster.as_ref().is_some_and(|cluster| cluster.setup.is_some()) {
        setup.line("running cluster.setup");
    }
    let mut steps = system.set_up().await;
    if let (Err(why), true) = (&steps, lacks_leader && is_guess) {
        await_leader(setup, &format!("{why}; ")).await;
        lacks_leader = false;
        setup.line("repeating the set-up");
        steps = system.set_up().await;
    }
    steps.map_err(|why| Failed::Setup(why.to_string()))?.iter().for_each(|line| setup.line(line));
    if lacks_leader {
        await_leader(setup, "").await;
    }
    Ok(())
}

/// Waits until the nodes of an external cluster answer and one of them leads.
pub(super) async fn await_nodes(
    system: &Rc<dyn System>,
    plan: &TrialSpec,
    setup: &mut SetupLog,
) -> Result<(), Failed> {
    install(&**system, setup).await?;
    for node in &plan.nodes {
        while let Err(why) = system.ready(node).await {
            setup.line(&format!("{node} is not ready: {why}"));
            tokio::time::sleep(POLL).await;
        }
        setup.line(&format!("{node} is ready"));
    }
    // No fault looks for the leader of an external cluster, which may be far away.
    let leaders = async || {
        let found = leaders::find(system, &plan.nodes, EXTERNAL_PATIENCE).await?;
        Ok(found.into_iter().map(|(node, _)| node).collect())
    };
    set_up(&**system, plan, setup, leaders).await
}

async fn install(system: &dyn System, setup: &mut SetupLog) -> Result<(), Failed> {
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
            "the workload {workload} needs {lacking}, which its clients lack"
        )));
    }
    // The first process number that no client of the trial has.
    let process = Process(plan.concurrency);
    let mut retries = PREPARE_RETRIES;
    loop {
        let prepared = async {
            let mut client = connector.connect(&plan.nodes[0], process).await?;
            workload.prepare(client.as_mut()).await
        };
        match prepared.await {
            Ok(()) => return Ok(()),
            Err(why) if retries == 0 => {
                return Err(Failed::Setup(format!("{} on {}: {why}", workload.name(), plan.nodes[0])));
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
