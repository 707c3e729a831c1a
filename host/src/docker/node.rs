//! The container of one node, and what is done to it alone.

use super::limits::Restriction;
use super::logs::Logs;
use super::recipe::{Replacer, Version};
use super::sidecar::Sidecar;
use super::{Assertions, Command, Container, Recipe, text};
use crate::machines::DataFolder;
use crate::sidecar::faults;
use elenchus_core::cluster::Release;
use elenchus_core::fault::Limit;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use nix::sys::signal::Signal;
use std::cell::{Cell, RefCell};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::rc::Rc;
use tokio::sync::Mutex;

/// The container of a node.
pub struct NodeContainer {
    /// The name of the node, with its role if it has one.
    pub instance: NodeId,
    /// It has been created, but not started.
    pub container: Container,
    /// Its networks, each with its fixed address there. Clients use the first.
    pub addresses: Vec<(String, Ipv4Addr)>,
    /// The file for its output.
    pub output: PathBuf,
    /// Where its assertions are, if they are collected.
    pub assertions: Option<Assertions>,
    /// Its data directory, if faults change that.
    pub data: Option<DataFolder>,
    /// It needs one for an upgrade, for a simulated disk, and if its command changes.
    pub recipe: Option<Recipe>,
}

impl NodeContainer {
    /// Whether its data directory is on a simulated disk.
    pub(super) fn has_disk(&self) -> bool {
        self.data.as_ref().is_some_and(|folder| folder.ails)
    }
}

pub(super) struct Node {
    pub faults: Rc<faults::Node<Sidecar>>,
    pub number: usize,
    pub container: Container,
    pub addresses: Vec<(String, Ipv4Addr)>,
    pub sidecar: Option<Sidecar>,
    pub logs: Logs,
    pub has_disk: bool,
    pub replacement: Option<Replacement>,
    /// The limit in force. The lock is held while the container is started, stopped or changed.
    pub limit: Mutex<Option<Restriction>>,
    /// How many exits that a fault has caused are yet to be reported by the engine.
    pub kills: Cell<u32>,
    /// How many of its exits the engine has reported.
    pub exits: Cell<u64>,
    /// How many that will be once its last shutdown is over.
    pub exits_after_shutdown: Cell<u64>,
    /// How often it has run out of memory since the last limit was imposed.
    pub out_of_memory: Cell<u64>,
}

/// Which version a node's container has, and which release the next one is to have.
pub(super) struct Replacement {
    pub replacer: Replacer,
    pub current: RefCell<Version>,
    pub next_release: Cell<Release>,
}

impl Replacement {
    pub fn new(replacer: Replacer) -> Replacement {
        let current = RefCell::new(replacer.first_version());
        Replacement { replacer, current, next_release: Cell::new(Release::Old) }
    }
}

impl Node {
    /// Replaces the container, which is down, if it has another release or command than it should have.
    pub(crate) async fn bring_up_to_date(&self, command: Command) -> Result<(), Cause> {
        let Some(Replacement { replacer, current, next_release }) = &self.replacement else { return Ok(()) };
        let wanted = Version { release: next_release.get(), command };
        if *current.borrow() == wanted {
            return Ok(());
        }
        let replaced = self.faults.end(async {
            if let Some(sidecar) = &self.sidecar {
                sidecar.remove().await?;
            }
            self.logs.keep_output(&self.container).await?;
            replacer.replace(&self.container, &wanted).await?;
            match &self.sidecar {
                Some(sidecar) => sidecar.create().await,
                None => Ok(()),
            }
        });
        replaced.await.map_err(|why| format!("cannot replace its container: {why}"))?;
        current.replace(wanted);
        Ok(())
    }

    /// The name of the signal that its service or its image asks for.
    pub async fn stop_signal(&self) -> Result<String, Cause> {
        Ok(signal_name(text(&self.container.inspect().await?["Config"]["StopSignal"])))
    }

    /// Replaces its limit. Returns how often the previous one was reached.
    pub async fn restrict(
        &self,
        current: &mut Option<Restriction>,
        wanted: Option<Limit>,
    ) -> Result<u64, Cause> {
        let mut reached = 0;
        if let Some(restriction) = current {
            restriction.count(&self.container).await?;
            restriction.lift(&self.container).await?;
            reached =
                restriction.reached + if restriction.is_of_memory() { self.out_of_memory.get() } else { 0 };
            *current = None;
        }
        let Some(limit) = wanted else { return Ok(reached) };
        self.out_of_memory.set(0);
        let restriction = current.insert(Restriction::new(&self.container, limit).await?);
        match restriction.impose(&self.container).await {
            // cgroup v2 kills processes until the rest fits. Version 1 refuses such a limit, so the same is done here.
            Err(refusal)
                if restriction.is_of_memory() && refusal.message.contains("unable to set memory limit") =>
            {
                self.container.kill().await?;
                restriction.reached += 1;
                restriction.impose(&self.container).await?;
            }
            imposed => imposed?,
        }
        Ok(reached)
    }
}

/// Images may have a number, or a name without `SIG`.
fn signal_name(written: &str) -> String {
    match written.parse::<i32>().map(Signal::try_from) {
        Ok(Ok(signal)) => signal.to_string(),
        _ if written.is_empty() => Signal::SIGTERM.to_string(),
        _ => format!("SIG{}", written.to_uppercase().trim_start_matches("SIG")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stop_signal_is_understood_in_every_notation() {
        assert_eq!(["", "2", "quit", "SIGINT"].map(signal_name), ["SIGTERM", "SIGINT", "SIGQUIT", "SIGINT"]);
    }
}
