//! The workers of an application as machines, which can only start, kill and pause them.

use super::{Machines, NodeAction, NodeEffect};
use crate::docker::DockerMachines;
use crate::local::{Exits, Spawn, Supervisor, SupervisorError};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::HeldBack;
use elenchus_core::fault::{FaultId, Link};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use std::cell::Cell;
use std::rc::Rc;
use tokio::sync::mpsc::unbounded_channel;

/// Processes of the supervisor of [`Outside`](crate::local::outside::Outside), and services of a compose file.
pub struct OutsideMachines {
    supervisor: Supervisor,
    exits: Cell<Option<Exits>>,
    services: Option<Rc<DockerMachines>>,
}

impl OutsideMachines {
    /// `exits` are those of the supervisor's processes.
    pub fn new(
        supervisor: Supervisor,
        exits: Exits,
        services: Option<Rc<DockerMachines>>,
    ) -> OutsideMachines {
        OutsideMachines { supervisor, exits: Cell::new(Some(exits)), services }
    }

    /// The machines of a worker that is a container.
    fn containers_of(&self, worker: &NodeId) -> Option<&DockerMachines> {
        self.services.as_deref().filter(|services| services.has(worker))
    }
}

fn cause(error: SupervisorError) -> Cause {
    error.to_string().into()
}

impl Machines for OutsideMachines {
    fn start<'a>(&'a self, node: &'a NodeId, spawn: &'a Spawn) -> LocalFuture<'a, Result<(), Cause>> {
        if let Some(containers) = self.containers_of(node) {
            return containers.start(node, spawn);
        }
        Box::pin(async move { self.supervisor.start(node, spawn).await.map(drop).map_err(cause) })
    }

    fn act<'a>(&'a self, node: &'a NodeId, action: NodeAction) -> LocalFuture<'a, Result<NodeEffect, Cause>> {
        if let Some(containers) = self.containers_of(node) {
            return containers.act(node, action);
        }
        Box::pin(async move {
            let affected = |processes| NodeEffect::Processes(Some(processes));
            let effect = match action {
                NodeAction::Kill => self.supervisor.kill(node).await.map(affected),
                NodeAction::Pause => self.supervisor.pause(node).await.map(affected),
                NodeAction::Resume => self.supervisor.resume(node).await.map(|()| NodeEffect::Done),
                other => return Err(other.impossible()),
            };
            effect.map_err(cause)
        })
    }

    fn cut<'a>(&'a self, _id: FaultId, _links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async { Err("workers cannot be partitioned".into()) })
    }

    fn mend<'a>(&'a self, _id: FaultId) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        Box::pin(async { Ok(HeldBack::default()) })
    }

    fn exits(&self) -> Option<Exits> {
        let of_processes = self.exits.take()?;
        let Some(of_containers) = self.services.as_ref().and_then(|services| services.exits()) else {
            return Some(of_processes);
        };
        let (sender, all) = unbounded_channel();
        for mut exits in [of_processes, of_containers] {
            let sender = sender.clone();
            tokio::spawn(async move {
                while let Some(exit) = exits.recv().await {
                    // The receiver is gone only after the end of the trial.
                    let _ = sender.send(exit);
                }
            });
        }
        Some(all)
    }
}
