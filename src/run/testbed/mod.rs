//! Where the nodes of a trial run, one file for each kind.
//!
//! [`Testbed`] says which one a trial has and what is possible there; the files here operate them.

pub mod bundled;
mod compose;
pub mod described;
mod external;
pub(crate) mod kubernetes;
pub(super) mod local;
pub(crate) mod maelstrom;
mod memory;
mod nodes;
pub mod simulated;
mod ssh;

use super::Failed;
use super::any_workload::{AnyWorkload, Opaque};
use super::context::{Isolation, Trial};
use super::interrupt::{self, Stop};
use super::live::LiveWorld;
use super::site::MakeSystem;
use crate::plan::Testbed;
use elenchus_core::world::World;
use elenchus_host::local::LocalTestbed;
use elenchus_host::local::outside::Outside;
use elenchus_host::signals::Listening;
use std::fmt::Display;
use tokio::runtime::Runtime;

/// The nodes of one trial. Its methods are called once each, in this order; the last two on every way out of a trial.
pub(super) trait RunningTestbed {
    /// How the nodes are isolated from each other, for the trial's record.
    fn isolation(&self) -> Isolation;

    /// Starts the nodes or connects to them, and prepares the workload. `false`: the user ended the trial meanwhile.
    fn provision(&mut self, trial: &mut Trial<'_>) -> Result<bool, Failed>;

    /// Clients and faults, once [`RunningTestbed::provision`] has returned `true`.
    fn world(&mut self) -> &mut dyn World<Opaque, Opaque> {
        self.live_world().expect("it is provisioned")
    }

    /// The same world, if the nodes can be those of a database.
    fn live_world(&mut self) -> Option<&mut LiveWorld<AnyWorkload>> {
        None
    }

    /// Heals all faults, stops the nodes and fetches their logs. `completed`: the trial was carried out as planned.
    fn collect(&mut self, _trial: &mut Trial<'_>, _completed: bool) -> Result<(), Failed> {
        Ok(())
    }

    /// Removes everything that the trial left outside its folder.
    fn release(&mut self, _trial: &mut Trial<'_>) {}
}

/// Which testbed a trial uses.
pub enum TestbedChoice {
    /// One map in this process, without nodes.
    Memory,
    /// Processes that speak Maelstrom's protocol.
    Maelstrom,
    /// Isolated processes on this machine.
    Local(Box<LocalTestbed>, Option<MakeSystem>),
    /// Nodes that are already running.
    External,
    /// Hosts over SSH, as the plan's cluster names them.
    Ssh,
    /// The containers of the compose file or of the images that the plan's cluster names.
    Compose,
    /// The same, beside the processes of an application.
    ComposeWithApplication(Outside),
    /// The pods that the plan's cluster selects.
    Kubernetes,
    /// Simulated nodes and time.
    Simulated {
        /// Whether the nodes' traces are kept.
        traced: bool,
    },
}

impl TestbedChoice {
    /// `None` for processes on this machine, whose [`LocalTestbed`] exists only after a fork.
    pub(super) fn without_fork(testbed: Testbed, traced: bool) -> Option<TestbedChoice> {
        match testbed {
            Testbed::Memory => Some(TestbedChoice::Memory),
            Testbed::Maelstrom => Some(TestbedChoice::Maelstrom),
            Testbed::Simulation => Some(TestbedChoice::Simulated { traced }),
            Testbed::Bundled | Testbed::Local => None,
            Testbed::Hosts => Some(TestbedChoice::Ssh),
            Testbed::Compose | Testbed::Images => Some(TestbedChoice::Compose),
            Testbed::Kubernetes => Some(TestbedChoice::Kubernetes),
            Testbed::External => Some(TestbedChoice::External),
        }
    }

    pub(super) fn open(self) -> Box<dyn RunningTestbed> {
        match self {
            TestbedChoice::Memory => Box::new(memory::Memory::default()),
            TestbedChoice::Maelstrom => Box::new(maelstrom::Maelstrom::default()),
            TestbedChoice::Local(testbed, make) => Box::new(local::Local::new(*testbed, make)),
            TestbedChoice::External => Box::new(external::External::default()),
            TestbedChoice::Ssh => Box::new(ssh::Ssh::default()),
            TestbedChoice::Compose => Box::new(compose::Containers::default()),
            TestbedChoice::ComposeWithApplication(outside) => Box::new(compose::Containers::beside(outside)),
            TestbedChoice::Kubernetes => Box::new(kubernetes::Pods::default()),
            TestbedChoice::Simulated { traced } => Box::new(simulated::Simulated::new(traced)),
        }
    }
}

/// Printed when a second Ctrl-C ends a trial that started nothing and injected no faults.
pub(super) const NOTHING_LEFT: &str = "nothing is left to undo";

pub(super) fn runtime() -> Result<Runtime, Failed> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Failed::Runtime)
}

/// Waits for Ctrl-C until the first value is dropped. `by_force` is printed when a second one ends the process.
pub(super) fn listen(runtime: &Runtime, by_force: &'static str) -> Result<(Listening, Stop), Failed> {
    let _inside = runtime.enter();
    interrupt::listen(by_force).map_err(Failed::Runtime)
}

/// Waits for a step of the setup; `None` if the user ends the trial meanwhile.
fn unless_stopped<T, E: Display>(
    runtime: &Runtime,
    stop: &mut Stop,
    step: impl Future<Output = Result<T, E>>,
) -> Result<Option<T>, Failed> {
    runtime.block_on(async {
        tokio::select! {
            done = step => done.map(Some).map_err(|why| Failed::Setup(why.to_string())),
            () = stop => Ok(None),
        }
    })
}

/// Waits until clients can work. `false`: the user ended the trial meanwhile; later Ctrl-C reaches the event loop.
fn ready_or_stopped(
    world: &mut LiveWorld<AnyWorkload>,
    mut stop: Stop,
    ready: impl Future<Output = Result<(), Failed>>,
) -> Result<bool, Failed> {
    let is_ready = world.block_on(async {
        tokio::select! {
            ready = ready => ready.map(|()| true),
            () = &mut stop => Ok(false),
        }
    })?;
    if is_ready {
        world.interrupt_when(stop);
    }
    Ok(is_ready)
}
