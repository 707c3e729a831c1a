//! Nodes whose processes the trial controls: on this machine, on SSH hosts, in containers or in pods.

use super::described::{check_bucket, set_up_sql, spare_other_data};
use crate::run::any_workload::AnyWorkload;
use crate::run::audit::{self, Servers};
use crate::run::commands::CommandFaults;
use crate::run::context::{SetupLog, Trial};
use crate::run::interrupt::Stop;
use crate::run::live::{LiveCluster, LiveWorld};
use crate::run::startup::{PREPARING, prepare, start_nodes, while_alive, with_exits, within_limit};
use crate::run::{Failed, shutdown};
use elenchus_core::client::Connector;
use elenchus_core::system::System;
use elenchus_core::world::{Wake, World};
use elenchus_host::machines::Machines;
use elenchus_systems::described::DescribedSystem;
use std::rc::Rc;

pub(super) struct Nodes {
    pub system: Rc<dyn System>,
    /// The same system, if a campaign describes it.
    pub described: Option<Rc<DescribedSystem>>,
    pub connector: Rc<dyn Connector>,
    pub machines: Rc<dyn Machines>,
    pub cluster: Rc<LiveCluster>,
}

impl Nodes {
    /// Starts all nodes, prepares the workload, and lets the world inject faults. `false`: the user ended the trial.
    pub fn start(
        &self,
        trial: &mut Trial<'_>,
        world: &mut LiveWorld<AnyWorkload>,
        mut stop: Stop,
    ) -> Result<bool, Failed> {
        let Nodes { system, described, connector, machines, cluster } = self;
        trial.servers = Some(Servers::new(&**connector, described.clone(), Some(cluster.clone())));
        let Trial { workload, plan, setup, sql, undo, folder, .. } = trial;
        if let Some(system) = described {
            cluster.define_faults(
                CommandFaults::new(plan, system.clone(), undo.clone()).map_err(Failed::Setup)?,
            );
        }
        let prepare_workload = async |setup: &mut SetupLog| {
            if let Some(described) = described.as_deref().filter(|_| plan.testbed().can().shared) {
                spare_other_data(described, plan).await?;
            }
            if let Some(described) = described.as_deref().filter(|_| plan.application.is_none()) {
                check_bucket(described, plan).await?;
            }
            set_up_sql(sql.as_deref(), setup).await?;
            setup.line(PREPARING);
            prepare(&**workload, &**connector, plan, tokio::time::sleep).await
        };
        let readiness = world.readiness(plan);
        let is_started = world.block_on(async {
            let started = async {
                within_limit(plan, setup, async |setup| {
                    start_nodes(cluster, &**system, described.as_deref(), plan, setup, prepare_workload)
                        .await?;
                    cluster.record_versions(&[]).await.map_err(|why| Failed::Setup(why.to_string()))?;
                    machines.settle().await.map_err(|why| Failed::Setup(why.to_string()))
                })
                .await?;
                while_alive(cluster, readiness.open_clients(setup)).await
            };
            tokio::select! {
                started = started => match started {
                    Ok(()) => Ok(true),
                    Err(failed) => Err(with_exits(failed, cluster, described.as_deref(), folder).await),
                },
                () = &mut stop => Ok(false),
            }
        })?;
        if is_started {
            world.attach(cluster.clone());
            world.interrupt_when(stop);
        }
        Ok(is_started)
    }

    /// Heals all faults and stops the nodes; with `--leave-running` only after Ctrl-C, if the trial was completed.
    pub fn stop(&self, trial: &mut Trial<'_>, world: &mut LiveWorld<AnyWorkload>, completed: bool) {
        let Trial { plan, setup, folder, application, .. } = trial;
        if let Some(application) = application {
            world.block_on(application.stop());
        }
        for error in world.heal_all() {
            setup.line(&format!("healing: {error}"));
        }
        if plan.leave_running && completed {
            message!(
                "the cluster is still running; its logs are in {}; press Ctrl-C to stop it",
                folder.display()
            );
            while !matches!(world.wait(None), Wake::Interrupted) {}
        }
        let stopped = world.block_on(async {
            let lines = shutdown::stop(&self.cluster, &*self.system, plan).await;
            self.cluster.stop_all().await;
            lines
        });
        stopped.iter().for_each(|line| setup.line(line));
        if let Some(described) = self.described.as_deref().filter(|_| completed) {
            let checked = world.block_on_interruptible(async |interrupted| {
                tokio::select! {
                    checked = audit::check_data(described, &*self.machines, plan, folder) => checked,
                    () = interrupted => Ok(()),
                }
            });
            // The verdict is `unknown` without the results.
            checked.unwrap_or_else(|why| setup.line(&why));
        }
    }
}
