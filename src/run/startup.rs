//! From nodes that do not run to a cluster that answers, with a workload that is prepared.

use super::Failed;
use super::context::SetupLog;
use super::live::LiveCluster;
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
/// How often preparing the workload is tried again, and after which pause.
const PREPARE_RETRIES: u32 = 5;
const PREPARE_PAUSE: Duration = Duration::from_millis(500);

/// How long the cluster of this trial may take to come up.
pub(super) fn setup_limit(plan: &TrialSpec) -> Duration {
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
    if system.primaries().is_some() {
        while cluster.leaders().await.is_empty() {
            tokio::time::sleep(POLL).await;
        }
        setup.line("the cluster has a leader");
    }
    set_up(system, setup).await
}

async fn set_up(system: &dyn System, setup: &mut SetupLog) -> Result<(), Failed> {
    let lines = system.set_up().await.map_err(|why| Failed::Setup(why.to_string()))?;
    lines.iter().for_each(|line| setup.line(line));
    Ok(())
}

/// Waits until the nodes of an external cluster answer and one of them leads.
pub(super) async fn await_nodes(
    system: &dyn System,
    plan: &TrialSpec,
    setup: &mut SetupLog,
) -> Result<(), Failed> {
    install(system, setup).await?;
    for node in &plan.nodes {
        while let Err(why) = system.ready(node).await {
            setup.line(&format!("{node} is not ready: {why}"));
            tokio::time::sleep(POLL).await;
        }
        setup.line(&format!("{node} is ready"));
    }
    let Some(primaries) = system.primaries() else { return set_up(system, setup).await };
    loop {
        for node in &plan.nodes {
            if primaries.leads(node).await.is_ok_and(|leadership| leadership.leads) {
                setup.line(&format!("{node} leads"));
                return set_up(system, setup).await;
            }
        }
        tokio::time::sleep(POLL).await;
    }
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
    if let Some(lacking) = workload.needs().iter().find(|need| !offered.contains(need)) {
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
