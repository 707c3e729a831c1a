//! Nodes that speak Maelstrom's protocol: JSON messages on standard input and output, which Elenchus routes.
//!
//! Everything runs as tasks in the thread of the event loop, and no task ever blocks on a node.
//!
//! | module | what it does |
//! |---|---|
//! | `nodes`, `process` | start, kill and pause the nodes; move lines through their pipes |
//! | `network` | delays, drops, delivers and logs messages |
//! | `message` | takes a line apart without changing its body |
//! | `services` | the key-value stores and the timestamp oracle that nodes can use |
//! | `client` | sends the workload's requests |
//! | `record` | the files that the network leaves |

mod client;
mod message;
mod network;
mod nodes;
mod process;
pub(crate) mod record;
mod services;

pub(crate) use services::NAMES as SERVICES;

use super::{RunningTestbed, listen, ready_or_stopped, runtime};
use crate::files;
use crate::run::Failed;
use crate::run::any_workload::{AnyWorkload, Opaque};
use crate::run::context::{Isolation, Trial};
use crate::run::live::LiveWorld;
use client::Clients;
use elenchus_core::world::World;
use elenchus_host::signals::Listening;
use network::Network;
use nodes::Nodes;
use record::RECORD;
use std::rc::Rc;

#[derive(Default)]
pub(super) struct Maelstrom {
    // The world is dropped before signals have their default effect again.
    started: Option<(LiveWorld<AnyWorkload>, Rc<Nodes>, Listening)>,
}

impl RunningTestbed for Maelstrom {
    fn isolation(&self) -> Isolation {
        Isolation {
            means: "none".into(),
            why: "the nodes talk through their standard input and output".into(),
        }
    }

    fn provision(&mut self, trial: &mut Trial<'_>) -> Result<bool, Failed> {
        let (plan, folder) = (&trial.plan, trial.folder);
        let spec =
            plan.node_program.as_ref().ok_or_else(|| Failed::Setup("the plan names no program".into()))?;
        let runtime = runtime()?;
        let (listening, stop) = listen(&runtime, "the nodes are killed")?;
        let in_folder = |error| Failed::Folder { path: folder.into(), error };
        let network = Rc::new(Network::new(plan, spec, folder).map_err(in_folder)?);
        let nodes = Nodes::new(plan, spec, network.clone(), folder).map_err(Failed::Setup)?;
        let clients = Rc::new(Clients(network.clone()));
        let mut world =
            LiveWorld::new(runtime, trial.workload.clone(), clients, &plan.nodes, plan.concurrency);
        network.count_time_from(world.began());
        world.inject_into(nodes.clone());
        let watched = nodes.clone();
        world.interrupt_when(async move { watched.failed().await });
        let (world, nodes, _) = self.started.insert((world, nodes, listening));
        ready_or_stopped(world, stop, async {
            tokio::task::spawn_local(network.deliver_when_due());
            nodes.start_all().await.map_err(Failed::Node)
        })
    }

    fn world(&mut self) -> &mut dyn World<Opaque, Opaque> {
        &mut self.started.as_mut().expect("it is provisioned").0
    }

    fn collect(&mut self, trial: &mut Trial<'_>, _completed: bool) -> Result<(), Failed> {
        let Some((world, nodes, _)) = &mut self.started else { return Ok(()) };
        let stopped = world.block_on(nodes.stop_all()).map_err(Failed::Node);
        let path = trial.folder.join(RECORD);
        let kept = nodes.network.finish().and_then(|record| files::write_json(&path, &record));
        stopped.and(kept.map_err(|error| Failed::Folder { path, error }))
    }
}
