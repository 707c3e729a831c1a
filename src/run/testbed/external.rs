//! A cluster that runs already: Elenchus only connects clients to it.

use super::{NOTHING_LEFT, RunningTestbed, described, listen, ready_or_stopped, runtime};
use crate::run::Failed;
use crate::run::context::{Isolation, Trial};
use crate::run::live::LiveWorld;
use crate::run::shutdown::Collector;
use crate::run::startup::{SystemConnector, await_nodes, prepare, setup_limit};
use elenchus_core::client::Connector;
use elenchus_core::system::System;
use elenchus_core::workload::Workload;
use elenchus_core::world::World;
use elenchus_host::signals::Listening;
use std::rc::Rc;

pub(super) struct External<W: Workload + ?Sized> {
    // Dropped in this order: signals have their default effect, and logs are collected, after the last client has ended.
    started: Option<(LiveWorld<W>, Listening)>,
    logs: Option<Collector>,
}

impl<W: Workload + ?Sized> Default for External<W> {
    fn default() -> Self {
        External { started: None, logs: None }
    }
}

impl<W: Workload + ?Sized> RunningTestbed<W> for External<W> {
    fn isolation(&self) -> Isolation {
        Isolation { means: "none".into(), why: "the nodes belong to an external cluster".into() }
    }

    fn provision(&mut self, trial: &mut Trial<'_, W>) -> Result<bool, Failed> {
        let description = trial.plan.cluster.as_ref();
        let description = description.ok_or_else(|| Failed::Setup("no cluster is described".into()))?;
        let system = described::external(description, &trial.plan, trial.folder).map_err(Failed::Setup)?;
        trial.sql = system.sql();
        let system: Rc<dyn System> = Rc::new(system);
        self.logs = Some(Collector::new(system.clone(), &trial.plan.nodes, trial.folder));
        trial.record.assumptions = system.assumptions().lines;
        trial.keep_record()?;
        let Trial { workload, plan, setup, sql, .. } = trial;
        let connector: Rc<dyn Connector> = Rc::new(SystemConnector(system.clone()));
        let runtime = runtime()?;
        let (listening, stop) = listen(&runtime, NOTHING_LEFT)?;
        let world =
            LiveWorld::new(runtime, workload.clone(), connector.clone(), &plan.nodes, plan.concurrency);
        let (world, _) = self.started.insert((world, listening));
        ready_or_stopped(world, stop, async {
            let ready = tokio::time::timeout(setup_limit(plan), await_nodes(&system, plan, setup)).await;
            ready.unwrap_or_else(|_| Err(setup.overdue(setup_limit(plan))))?;
            described::set_up_sql(sql.as_deref(), setup).await?;
            prepare(&**workload, &*connector, plan, tokio::time::sleep).await
        })
    }

    fn world(&mut self) -> &mut dyn World<W::Op, W::Ret> {
        &mut self.started.as_mut().expect("it is provisioned").0
    }
}
