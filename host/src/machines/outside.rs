//! The workers of an application as machines, which can only start, kill and pause them.

use super::{Machines, NodeAction, NodeEffect};
use crate::local::{Exits, Spawn, Supervisor, SupervisorError};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::HeldBack;
use elenchus_core::fault::{FaultId, Link};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use std::cell::Cell;

/// Processes of the supervisor of [`Outside`](crate::local::outside::Outside).
pub struct OutsideMachines {
    supervisor: Supervisor,
    exits: Cell<Option<Exits>>,
}

impl OutsideMachines {
    /// `exits` are those of these processes.
    pub fn new(supervisor: Supervisor, exits: Exits) -> OutsideMachines {
        OutsideMachines { supervisor, exits: Cell::new(Some(exits)) }
    }
}

fn cause(error: SupervisorError) -> Cause {
    error.to_string().into()
}

impl Machines for OutsideMachines {
    fn start<'a>(&'a self, node: &'a NodeId, spawn: &'a Spawn) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move { self.supervisor.start(node, spawn).await.map(drop).map_err(cause) })
    }

    fn act<'a>(&'a self, node: &'a NodeId, action: NodeAction) -> LocalFuture<'a, Result<NodeEffect, Cause>> {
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
        self.exits.take()
    }
}
