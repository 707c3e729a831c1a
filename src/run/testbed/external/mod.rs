//! A cluster that is already running. Elenchus connects clients to it, and leaves it running.
//!
//! | module | purpose |
//! |---|---|
//! | `control` | injects and undoes faults with the commands of `[cluster.control]` |
//! | `observe` | looks for their effect from outside |
//! | `evidence` | makes their proofs from that |

mod control;
mod evidence;
mod observe;

use super::local::output;
use super::{NOTHING_LEFT, RunningTestbed, described, listen, ready_or_stopped, runtime};
use crate::run::Failed;
use crate::run::any_workload::AnyWorkload;
use crate::run::audit::Servers;
use crate::run::commands::CommandFaults;
use crate::run::context::{Isolation, SetupLog, Trial};
use crate::run::live::{LiveCluster, LiveWorld};
use crate::run::shutdown::Collector;
use crate::run::startup::{PREPARING, SystemConnector, await_nodes, prepare, within_limit};
use control::ExternalMachines;
use elenchus_core::client::Connector;
use elenchus_core::system::System;
use elenchus_host::signals::Listening;
use elenchus_systems::described::DescribedSystem;
use elenchus_systems::described::description::ClusterDescription;
use std::cell::OnceCell;
use std::rc::Rc;

/// Printed when a second Ctrl-C ends the process, and when faults cannot be undone in the end.
const HEAL_LATER: &str = "faults may still be active: run `elenchus heal` to undo them";

#[derive(Default)]
pub(super) struct External {
    // Dropped in this order: signals have their default effect, and logs are collected, after the last client has ended.
    started: Option<(LiveWorld<AnyWorkload>, Listening)>,
    logs: Option<Collector>,
    /// The cluster, once the trial may have created something in it.
    prepared: OnceCell<Rc<DescribedSystem>>,
}

impl RunningTestbed for External {
    fn isolation(&self) -> Isolation {
        Isolation { means: "none".into(), why: "the nodes belong to an external cluster".into() }
    }

    fn provision(&mut self, trial: &mut Trial<'_>) -> Result<bool, Failed> {
        let description = trial.description()?;
        warn_of_few_replicas(&description, trial.plan.nodes.len());
        let system = described::external(&description, &trial.plan, trial.folder).map_err(Failed::Setup)?;
        let system = Rc::new(trial.adopt(system)?);
        let commands =
            CommandFaults::new(&trial.plan, system.clone(), trial.undo.clone()).map_err(Failed::Setup)?;
        let machines =
            ExternalMachines::new(description, system.clone(), &trial.plan.nodes, trial.undo.clone());
        let (described, system): (_, Rc<dyn System>) = (system.clone(), system);
        let logs = self.logs.insert(Collector::new(system.clone(), &trial.plan.nodes, trial.folder));
        trial.record.assumptions = system.assumptions().lines;
        trial.keep_record()?;
        trial.servers = Some(Servers::new(system.connector(), Some(described.clone()), None));
        let Trial { workload, plan, setup, sql, folder, .. } = trial;
        let connector: Rc<dyn Connector> = Rc::new(SystemConnector(system.clone()));
        let runtime = runtime()?;
        let (listening, stop) = listen(&runtime, if plan.has_faults() { HEAL_LATER } else { NOTHING_LEFT })?;
        let world =
            LiveWorld::new(runtime, workload.clone(), connector.clone(), &plan.nodes, plan.concurrency);
        let (world, _) = self.started.insert((world, listening));
        let prepare_workload = async |setup: &mut SetupLog| {
            described::spare_other_data(&described, plan).await?;
            described::check_bucket(&described, plan).await?;
            described::set_up_sql(sql.as_deref(), setup).await?;
            setup.line(PREPARING);
            self.prepared.get_or_init(|| described.clone());
            prepare(&**workload, &*connector, plan, tokio::time::sleep).await
        };
        let readiness = world.readiness(plan);
        let ready = async {
            within_limit(plan, setup, async |setup| {
                await_nodes(&system, plan, setup, prepare_workload).await
            })
            .await?;
            readiness.open_clients(setup).await
        };
        let is_ready = ready_or_stopped(world, stop, ready)?;
        if is_ready && plan.has_faults() {
            let machines = Rc::new(machines);
            let cluster =
                LiveCluster::new(plan, system, machines, folder, output(folder)).map_err(Failed::Setup)?;
            cluster.define_faults(commands);
            world.attach(Rc::new(
                cluster.with_earlier_logs(logs.earlier(plan)).with_proxy(trial.proxy.clone()),
            ));
        }
        Ok(is_ready)
    }

    fn live_world(&mut self) -> Option<&mut LiveWorld<AnyWorkload>> {
        self.started.as_mut().map(|(world, _)| world)
    }

    fn collect(&mut self, trial: &mut Trial<'_>, _completed: bool) -> Result<(), Failed> {
        let Some((world, _)) = &mut self.started else { return Ok(()) };
        for error in world.heal_all() {
            trial.setup.line(&format!("healing: {error}"));
        }
        // Whatever is left would also affect the next trial, so this one must not count as completed.
        let results = world.block_on(trial.undo.undo_all());
        let errors: Vec<String> =
            results.into_iter().filter_map(|ran| Some(ran.err()?.to_string())).collect();
        errors.iter().for_each(|error| trial.setup.line(&format!("healing: {error}")));
        if let Some(system) = self.prepared.get()
            && let Err(why) = world.block_on(system.clean_up(&trial.record.prefix))
        {
            message!("warning: {why}");
        }
        let Some(first) = errors.first() else { return Ok(()) };
        let error = std::io::Error::other(format!("{HEAL_LATER} ({first})"));
        Err(Failed::Folder { path: trial.folder.into(), error })
    }
}

/// A client may ask for one replica per node, as that of NATS does, and we know only the nodes that the user has listed.
fn warn_of_few_replicas(description: &ClusterDescription, nodes: usize) {
    let counts_nodes =
        description.client.program().is_some_and(|it| it.command.iter().any(|word| word.contains("{count}")));
    if counts_nodes && nodes < 3 && crate::run::launch::previous_isolation().is_none() {
        message!(
            "warning: the client takes the number of addresses ({nodes}) for the size of the cluster, so its data may \
             not be replicated; list all servers"
        );
    }
}
