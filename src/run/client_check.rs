//! A cluster that runs only so that its client can be tried out. Nothing is recorded and no faults are injected.

use super::context::SetupLog;
use super::interrupt::Stop;
use super::live::LiveCluster;
use super::site::MakeSystem;
use super::startup::{SystemConnector, await_nodes, start_nodes, with_exits, within_limit};
use super::testbed::{NOTHING_LEFT, described, listen, local, runtime};
use super::{Failed, shutdown};
use crate::plan::TrialSpec;
use elenchus_core::client::Connector;
use elenchus_core::system::System;
use elenchus_host::local::LocalTestbed;
use elenchus_host::machines::{LocalMachines, Machines};
use elenchus_systems::described::DescribedSystem;
use std::path::Path;
use std::rc::Rc;
use tokio::task::LocalSet;

/// The clients of the cluster.
pub struct Client<'a> {
    /// Connects them.
    pub connector: &'a dyn Connector,
    /// The system, if a campaign file describes it.
    pub described: Option<&'a DescribedSystem>,
}

/// The result of trying the client; `None` if the user ended it before.
type Tried<T> = Result<Option<T>, Failed>;

/// Starts the cluster of a plan on this machine and calls `body` with its clients. `make` is for systems that a user's
/// program adds.
pub fn on_local<T>(
    make: Option<MakeSystem>,
    plan: &TrialSpec,
    testbed: LocalTestbed,
    folder: &Path,
    body: impl AsyncFnOnce(Client<'_>) -> T,
) -> Tried<T> {
    let runtime = runtime()?;
    let (system, described): (Rc<dyn System>, _) = match &plan.cluster {
        Some(description) => {
            let described = described::system(description, plan, &testbed, folder);
            let described = Rc::new(described.map_err(Failed::Setup)?);
            (described.clone(), Some(described))
        }
        None => (local::system(make, plan, &testbed, folder, None).map_err(Failed::Setup)?, None),
    };
    let LocalTestbed { supervisor, links, packets, token, mut interrupts, .. } = testbed;
    let machines: Rc<dyn Machines> = {
        let _inside = runtime.enter();
        let machines = LocalMachines::new(supervisor, links, packets, token);
        Rc::new(machines.map_err(|error| Failed::Setup(error.to_string()))?)
    };
    let output = local::output(folder);
    let cluster = LiveCluster::new(plan, system.clone(), machines, folder, output);
    let cluster = Rc::new(cluster.map_err(Failed::Setup)?);
    let mut setup = SetupLog::new(folder);
    let ready = async {
        let ready = within_limit(plan, &mut setup, async |setup| {
            start_nodes(&cluster, &*system, described.as_deref(), plan, setup, async |_| Ok(())).await?;
            described::set_up_sql(described.as_ref().and_then(|system| system.sql()).as_deref(), setup).await
        });
        let Err(failed) = ready.await else { return Ok(()) };
        Err(with_exits(failed, &cluster, described.as_deref(), folder).await)
    };
    let stop: Stop = Box::pin(async move { drop(interrupts.next().await) });
    LocalSet::new().block_on(&runtime, async {
        let tried = until_stopped(stop, ready, &system, described.as_deref(), body).await;
        shutdown::stop(&cluster, &*system, plan).await;
        cluster.stop_all().await;
        tried
    })
}

/// Connects to an external cluster and calls `body` with its clients.
pub fn on_external<T>(plan: &TrialSpec, folder: &Path, body: impl AsyncFnOnce(Client<'_>) -> T) -> Tried<T> {
    let description =
        plan.cluster.as_ref().ok_or_else(|| Failed::Setup("the campaign has no [cluster] section".into()))?;
    let described = Rc::new(described::external(description, plan, folder).map_err(Failed::Setup)?);
    let system: Rc<dyn System> = described.clone();
    let runtime = runtime()?;
    let (_listening, stop) = listen(&runtime, NOTHING_LEFT)?;
    let mut setup = SetupLog::new(folder);
    let ready = within_limit(plan, &mut setup, async |setup| {
        await_nodes(&system, plan, setup, async |_| Ok(())).await?;
        described::spare_other_data(&described, plan).await?;
        described::check_bucket(&described, plan).await?;
        described::set_up_sql(described.sql().as_deref(), setup).await
    });
    LocalSet::new().block_on(&runtime, until_stopped(stop, ready, &system, Some(&*described), body))
}

async fn until_stopped<T>(
    mut stop: Stop,
    ready: impl Future<Output = Result<(), Failed>>,
    system: &Rc<dyn System>,
    described: Option<&DescribedSystem>,
    body: impl AsyncFnOnce(Client<'_>) -> T,
) -> Tried<T> {
    let connector = SystemConnector(system.clone());
    let tried = async {
        ready.await?;
        Ok(Some(body(Client { connector: &connector, described }).await))
    };
    tokio::select! {
        tried = tried => tried,
        () = &mut stop => Ok(None),
    }
}
