//! Starts nodes and injects faults: by the supervisor of this machine, or by agents on other hosts.
//!
//! The caller adds what depends on the system: leaders, clocks and membership.

mod crash_point;
mod disks;
mod killer;
mod local;
mod outside;

pub use crate::local::disk::pattern::check_pattern;
pub use disks::{DataFolder, DataFolderError, Disks};
#[cfg(target_os = "linux")]
pub(crate) use killer::Killer;
pub use local::LocalMachines;
pub use outside::OutsideMachines;

use crate::local::disk::undone::Undone;
use crate::local::{Exits, Spawn, StopRequest};
use elenchus_core::LocalFuture;
use elenchus_core::cluster::{FaultPhase, HeldBack, Lost, ProcessCounts, Release};
use elenchus_core::crash_point::CrashPoint;
use elenchus_core::fault::{
    ClockFault, DiskFault, Fault, FaultId, FileDamage, Limit, Link, Loss, PacketFault, Proof,
};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::threads::Holds;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::sync::OnceLock;

/// Starts nodes and injects faults. Every method is idempotent and returns once it has taken effect, or an error
/// that says why it is impossible.
///
/// Links and packet faults name nodes. Everything else names an instance: `n1/pd`, or `n1` without roles.
/// Instances are not declared; any role can be started on any node.
pub trait Machines {
    /// Starts the node's process, unless one runs.
    fn start<'a>(&'a self, node: &'a NodeId, spawn: &'a Spawn) -> LocalFuture<'a, Result<(), Cause>>;

    /// Does this to the node.
    fn act<'a>(&'a self, node: &'a NodeId, action: NodeAction) -> LocalFuture<'a, Result<NodeEffect, Cause>>;

    /// Cuts these directed links for the fault `id`. Other cuts stay.
    fn cut<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>>;

    /// As [`Cluster::reset`](elenchus_core::cluster::Cluster::reset).
    fn reset<'a>(&'a self, _id: FaultId, _links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async { Err("connections cannot be reset here".into()) })
    }

    /// Restores the links that `id` cut, unless another fault cuts them too. Returns how many packets and
    /// connections the cut has affected.
    fn mend<'a>(&'a self, id: FaultId) -> LocalFuture<'a, Result<HeldBack, Cause>>;

    /// Empties these directories of a node that does not run. Missing directories are ignored.
    fn wipe<'a>(&'a self, _node: &'a NodeId, _folders: Vec<PathBuf>) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async { Err("directories cannot be emptied here".into()) })
    }

    /// As [`Cluster::confirm`](elenchus_core::cluster::Cluster::confirm).
    fn confirm(&self, _id: FaultId, _fault: &Fault, _phase: FaultPhase, proof: Proof) -> Proof {
        proof
    }

    /// The exits of nodes as they happen; returned only once.
    fn exits(&self) -> Option<Exits>;

    /// Why a machine's nodes are gone for the rest of the trial, if they are.
    fn lost(&self) -> Option<String> {
        None
    }

    /// What has gone wrong with the relay between the clients and the nodes.
    fn relay_trouble(&self) -> Option<&RelayTrouble> {
        None
    }

    /// Marks all data that the nodes have written during startup as synced, as it would be after some time.
    fn settle(&self) -> LocalFuture<'_, Result<(), Cause>> {
        Box::pin(async { Ok(()) })
    }

    /// What only containers have, if the nodes are those of an engine or of pods.
    fn containers(&self) -> Option<&dyn Containers> {
        None
    }
}

/// What a process finds on its machine, and a container in its engine.
pub trait Containers {
    /// The name of the signal with which the engine would stop the node.
    fn stop_signal<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<String, Cause>>;

    /// As [`Upgrades::announce`](elenchus_core::cluster::Upgrades::announce).
    fn announce(&self, _node: &NodeId, _release: Release) {}

    /// Chooses the image for the node's next start.
    fn install(&self, node: &NodeId, release: Release);

    /// The name and the ID of the image that the node's container has now.
    fn image<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<String, Cause>>;

    /// Writes the node's output so far into its file on this machine.
    fn fetch_output<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>>;

    /// Runs a command in a new container with the image and the volumes of a node that is down. Returns its exit code
    /// and its output.
    fn run_beside<'a>(
        &'a self,
        node: &'a NodeId,
        command: crate::docker::Command,
        limit: std::time::Duration,
    ) -> LocalFuture<'a, Result<(i64, String), Cause>>;
}

/// An action on one node. Controllers send it to agents as it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeAction {
    /// Kills all processes of the node; done once none is left.
    Kill,
    /// Begins to stop the node gracefully, unless that has begun, and counts its servers that still run.
    ShutDown(StopRequest),
    /// Ends a freeze of the fault `threads` early.
    Thaw,
    /// Counts the node's processes that run this executable or script.
    CountRunning(PathBuf),
    /// Pauses all processes of the node; done once every one is stopped.
    Pause,
    /// Resumes all processes of the node.
    Resume,
    /// Changes the clock that the node reads, or corrects it, for programs without a clock setting of their own.
    ClockFault(Option<ClockFault>),
    /// Reads the offset of the node's clock.
    ReadClock,
    /// As [`Cluster::disturb`](elenchus_core::cluster::Cluster::disturb).
    PacketFault(Option<PacketFault>),
    /// As [`Cluster::ail`](elenchus_core::cluster::Cluster::ail).
    DiskFault(Option<DiskFault>),
    /// As [`Cluster::power_off`](elenchus_core::cluster::Cluster::power_off).
    PowerOff(Loss),
    /// As [`Cluster::damage`](elenchus_core::cluster::Cluster::damage).
    Damage(FileDamage),
    /// As [`Cluster::damage_files`](elenchus_core::cluster::Cluster::damage_files).
    DamageFiles(FileDamage, String),
    /// As [`Cluster::restrict`](elenchus_core::cluster::Cluster::restrict).
    Limit(Option<Limit>),
    /// As [`Cluster::arm_crash_point`](elenchus_core::cluster::Cluster::arm_crash_point).
    CrashPoint(Option<CrashPoint>, Option<String>),
    /// Asks what the node's strict disk has lost since it was last asked.
    TakeUndone,
    /// As [`Cluster::hold_threads`](elenchus_core::cluster::Cluster::hold_threads).
    Threads(Option<Holds>),
    /// As [`Cluster::delete_pod`](elenchus_core::cluster::Cluster::delete_pod).
    DeletePod(FaultPhase),
}

/// A condition of a node that lasts until an action resets it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeCondition {
    /// Its processes are paused.
    Paused,
    /// It reads a wrong clock.
    Clock,
    /// Packets to it are affected.
    Packets,
    /// Its disk fails.
    Disk,
    /// Its resources are limited.
    Limit,
    /// It has an armed crash point.
    CrashPoint,
    /// Its threads are held.
    Threads,
}

impl NodeCondition {
    /// The action that resets it.
    pub fn reset(&self) -> NodeAction {
        match self {
            NodeCondition::Paused => NodeAction::Resume,
            NodeCondition::Clock => NodeAction::ClockFault(None),
            NodeCondition::Packets => NodeAction::PacketFault(None),
            NodeCondition::Disk => NodeAction::DiskFault(None),
            NodeCondition::Limit => NodeAction::Limit(None),
            NodeCondition::CrashPoint => NodeAction::CrashPoint(None, None),
            NodeCondition::Threads => NodeAction::Threads(None),
        }
    }
}

impl NodeAction {
    /// The condition that it sets or resets.
    pub fn condition(&self) -> Option<NodeCondition> {
        match self {
            NodeAction::Pause | NodeAction::Resume => Some(NodeCondition::Paused),
            NodeAction::ClockFault(_) => Some(NodeCondition::Clock),
            NodeAction::PacketFault(_) => Some(NodeCondition::Packets),
            NodeAction::DiskFault(_) => Some(NodeCondition::Disk),
            NodeAction::Limit(_) => Some(NodeCondition::Limit),
            NodeAction::CrashPoint(..) => Some(NodeCondition::CrashPoint),
            NodeAction::Threads(_) => Some(NodeCondition::Threads),
            NodeAction::Kill
            | NodeAction::TakeUndone
            | NodeAction::DeletePod(_)
            | NodeAction::ReadClock
            | NodeAction::ShutDown(_)
            | NodeAction::Thaw
            | NodeAction::CountRunning(_)
            | NodeAction::PowerOff(_)
            | NodeAction::Damage(_)
            | NodeAction::DamageFiles(..) => None,
        }
    }

    /// Whether it resets a condition.
    pub(crate) fn is_reset(&self) -> bool {
        self.condition().is_some_and(|condition| condition.reset() == *self)
    }

    /// Whether the processes of the node end with it, so that they are not paused any more.
    pub fn ends_processes(&self) -> bool {
        matches!(self, NodeAction::Kill | NodeAction::PowerOff(_))
    }

    /// The error of machines that cannot do this.
    pub fn impossible(&self) -> Cause {
        let what = match self {
            NodeAction::ClockFault(_) | NodeAction::ReadClock => "clock faults are",
            NodeAction::DiskFault(_) => "disk faults are",
            NodeAction::PowerOff(_) => "power failures are",
            NodeAction::Damage(_) | NodeAction::DamageFiles(..) => "file damage is",
            NodeAction::Limit(_) => "resource limits are",
            NodeAction::CountRunning(_) => "listing processes is",
            NodeAction::PacketFault(_) => "packet faults are",
            NodeAction::Kill
            | NodeAction::Pause
            | NodeAction::Resume
            | NodeAction::ShutDown(_)
            | NodeAction::Thaw => "signals are",
            NodeAction::CrashPoint(..) => "`crash-point` is",
            NodeAction::TakeUndone => "`strict-disk` is",
            NodeAction::Threads(_) => "`threads` is",
            NodeAction::DeletePod(_) => "`delete-pod` is",
        };
        format!("{what} not supported here").into()
    }
}

/// The effect of a [`NodeAction`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeEffect {
    /// It has taken effect.
    Done,
    /// It has taken effect on these processes, where they are known.
    Processes(Option<ProcessCounts>),
    /// How many packets, calls or processes the condition that ends with this action has affected.
    Affected(u64),
    /// As `Affected`, with the text for the proof.
    Described(u64, String),
    /// How far ahead of the true time the node reads its clock, in nanoseconds; `None` if it has not read the clock
    /// since it was changed.
    ClockOffset(Option<i64>),
    /// The data that a power failure discarded, and the processes that it ended, where they are known.
    Lost {
        /// How many bytes.
        bytes: u64,
        /// In how many files.
        files: u64,
        /// The processes.
        processes: Option<ProcessCounts>,
    },
    /// A description of the damage to files.
    Damaged(String),
    /// What a strict disk has lost since it was last asked.
    Undone(Vec<Undone>),
    /// The effect of the `crash-point` fault that ends with this action.
    CrashPoints {
        /// The point at which it hit.
        reached: Option<String>,
        /// The points that no earlier effect has listed.
        learnt: Vec<String>,
    },
}

impl NodeEffect {
    /// How much a condition has affected.
    pub fn affected(self) -> Result<HeldBack, Cause> {
        match self {
            NodeEffect::Affected(count) | NodeEffect::Described(count, _) => Ok(HeldBack { count }),
            NodeEffect::CrashPoints { reached, .. } => Ok(HeldBack { count: reached.is_some().into() }),
            other => Err(other.unexpected()),
        }
    }

    /// The offset of the clock.
    pub fn clock_offset(self) -> Result<Option<i64>, Cause> {
        match self {
            NodeEffect::ClockOffset(offset) => Ok(offset),
            other => Err(other.unexpected()),
        }
    }

    /// The lost data.
    pub fn lost(self) -> Result<Lost, Cause> {
        match self {
            NodeEffect::Lost { bytes, files, .. } => Ok(Lost { bytes, files }),
            other => Err(other.unexpected()),
        }
    }

    /// The description of the damage.
    pub fn damaged(self) -> Result<String, Cause> {
        match self {
            NodeEffect::Damaged(what) => Ok(what),
            other => Err(other.unexpected()),
        }
    }

    fn unexpected(&self) -> Cause {
        format!("the effect {self:?} does not match the action").into()
    }
}

/// Describes the first trouble of each kind with the clients' relay.
#[derive(Debug, Default)]
pub struct RelayTrouble {
    /// It broke.
    pub outage: OnceLock<String>,
    /// It held up requests for a moment.
    pub stall: OnceLock<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_condition_is_reset_by_an_action_on_it() {
        for condition in [
            NodeCondition::Paused,
            NodeCondition::Clock,
            NodeCondition::Packets,
            NodeCondition::Disk,
            NodeCondition::Limit,
            NodeCondition::CrashPoint,
            NodeCondition::Threads,
        ] {
            let reset = condition.reset();
            assert!(reset.condition() == Some(condition.clone()) && reset.is_reset(), "{condition:?}");
        }
        assert!(!NodeAction::Pause.is_reset() && !NodeAction::Kill.is_reset());
    }
}
