//! The interface between a nemesis and a running cluster: how faults are injected and undone.
//!
//! A nemesis does not depend on namespaces, signals or sockets; each world implements this trait once for all
//! nemeses.

use crate::LocalFuture;
use crate::crash_point::CrashPoint;
use crate::fault::{
    ClockFault, ConnectionFault, DiskFault, Fault, FaultId, FileDamage, Lie, Limit, Link, Loss, PacketFault,
    Proof,
};
use crate::outcome::Cause;
use crate::process::NodeId;
use crate::threads::Holds;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A running cluster into which faults can be injected. Every method is idempotent, and returns when its
/// effect is in force.
///
/// Methods that act on processes, clocks, disks or resources take an instance ([`Cluster::instances`]).
/// Those that act on links, packets, connections or the membership take a node.
pub trait Cluster {
    /// The nodes, always in the same order.
    fn nodes(&self) -> &[NodeId];

    /// The instances, such as `n1/pd`, always in the same order. Without roles they are the nodes.
    fn instances(&self) -> &[NodeId] {
        self.nodes()
    }

    /// Cuts these directed links for the fault `id`. The cuts of other faults stay.
    fn cut<'a>(&'a self, id: FaultId, links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>>;

    /// As [`Cluster::cut`], but resets the connections on these links, so that the sender notices. A link
    /// that is already cut does not change its mode.
    fn reset<'a>(&'a self, _id: FaultId, _links: &'a [Link]) -> LocalFuture<'a, Result<(), Cause>> {
        cannot("reset connections")
    }

    /// Restores the links that `id` cut, unless another fault cuts them too. Returns how much traffic was
    /// blocked.
    fn mend<'a>(&'a self, id: FaultId) -> LocalFuture<'a, Result<HeldBack, Cause>>;

    /// Kills the node's processes, and returns when they have ended.
    fn kill<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>>;

    /// Starts the node, and returns when its process runs. If it runs already, nothing happens.
    fn start<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>>;

    /// Pauses the node's processes, and returns when they are stopped.
    fn pause<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>>;

    /// Resumes the node's processes.
    fn resume<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>>;

    /// The processes that the node's last kill, pause or power failure affected, for the proof; `None` if
    /// that is unknown.
    fn affected_processes(&self, _node: &NodeId) -> Option<ProcessCounts> {
        None
    }

    /// Changes the node's clock, or (with `None`) corrects it. Returns how far ahead of the true time the
    /// node reads it after that, in nanoseconds; `None` if the node has not read it since.
    fn skew<'a>(
        &'a self,
        node: &'a NodeId,
        skew: Option<ClockFault>,
    ) -> LocalFuture<'a, Result<Option<i64>, Cause>>;

    /// How far ahead of the true time the node reads its clock now, in nanoseconds; `None` if the node has
    /// not read it since it was set.
    fn clock<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<Option<i64>, Cause>>;

    /// Injects a fault into the packets that other nodes send to this one, or (with `None`) ends it. Returns
    /// how many packets the fault that ends with this call has affected.
    fn disturb<'a>(
        &'a self,
        _node: &'a NodeId,
        _fault: Option<PacketFault>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        cannot("inject packet faults")
    }

    /// Kills the node's processes, if any run, and discards what its disk had not synced. Returns when both
    /// are done.
    fn power_off<'a>(&'a self, _node: &'a NodeId, _loss: Loss) -> LocalFuture<'a, Result<Lost, Cause>> {
        cannot("cut power")
    }

    /// Injects a fault into the node's disk, or (with `None`) ends it. Returns how many calls of the node the
    /// fault that ends with this call has affected.
    fn ail<'a>(
        &'a self,
        _node: &'a NodeId,
        _fault: Option<DiskFault>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        cannot("inject disk faults")
    }

    /// Damages the files of a node that does not run. Returns a description of the damage.
    fn damage<'a>(
        &'a self,
        _node: &'a NodeId,
        _damage: FileDamage,
    ) -> LocalFuture<'a, Result<String, Cause>> {
        cannot("damage files")
    }

    /// As [`Cluster::damage`], for the files in the data directory that match a glob pattern.
    fn damage_files<'a>(
        &'a self,
        _node: &'a NodeId,
        _damage: FileDamage,
        _pattern: &'a str,
    ) -> LocalFuture<'a, Result<String, Cause>> {
        cannot("damage selected files")
    }

    /// Limits the resources of the node, or (with `None`) removes the limit. Returns how often the limit that
    /// ends with this call was reached.
    fn restrict<'a>(
        &'a self,
        _node: &'a NodeId,
        _limit: Option<Limit>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        cannot("limit resources")
    }

    /// Removes the node with the cluster's own commands, ends its processes and deletes its data.
    fn leave<'a>(&'a self, _node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        cannot("remove members")
    }

    /// Adds a node that was removed as a new member, and starts it.
    fn join<'a>(&'a self, _node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        cannot("add members")
    }

    /// Makes the node lie, also after a restart, or (with `None`) ends that. Returns how many messages the fault
    /// that ends with this call has affected.
    fn set_lie<'a>(
        &'a self,
        _node: &'a NodeId,
        _lie: Option<Lie>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        cannot("make nodes lie")
    }

    /// Makes the connections between the clients and this node fail, or (with `None`) ends that. Returns
    /// how many requests the fault that ends with this call has affected.
    fn disrupt_connections<'a>(
        &'a self,
        _node: &'a NodeId,
        _fault: Option<ConnectionFault>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        cannot("disrupt connections")
    }

    /// Arms a crash point, for the files that match a glob pattern if there is one, or (with `None`) disarms it.
    /// Returns whether the point that ends with this call was reached.
    fn arm_crash_point<'a>(
        &'a self,
        _node: &'a NodeId,
        _point: Option<CrashPoint>,
        _files: Option<String>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        cannot("arm crash points")
    }

    /// Holds threads of the node, or (with `None`) ends that. Returns how many threads the fault that ends with this
    /// call has held.
    fn hold_threads<'a>(
        &'a self,
        _node: &'a NodeId,
        _holds: Option<Holds>,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        cannot("hold threads")
    }

    /// Begins to delete the node's pod, or ends that fault. Returns whether the fault that ends with this call has
    /// deleted a pod.
    fn delete_pod<'a>(
        &'a self,
        _node: &'a NodeId,
        _phase: FaultPhase,
    ) -> LocalFuture<'a, Result<HeldBack, Cause>> {
        cannot("delete pods")
    }

    /// Asks the node's server to shut down, and waits for its grace period at most. Returns what happened; an error
    /// if the request did not reach a server that was ready.
    fn shut_down<'a>(&'a self, _node: &'a NodeId) -> LocalFuture<'a, Result<String, Cause>> {
        cannot("shut nodes down")
    }

    /// Whether the node's last shutdown hung, although nothing excuses that.
    fn has_hung(&self, _node: &NodeId) -> bool {
        false
    }

    /// Waits for a while until a node that was started is ready. Returns whether it is.
    fn await_ready<'a>(&'a self, _node: &'a NodeId) -> LocalFuture<'a, bool> {
        Box::pin(async { true })
    }

    /// The steps of an upgrade, if the cluster has a second version.
    fn upgrades(&self) -> Option<&dyn Upgrades> {
        None
    }

    /// Looks at an instance before the command fault `name` does anything to it.
    fn before_command<'a>(
        &'a self,
        _id: FaultId,
        _name: &'a str,
        _instance: &'a NodeId,
    ) -> LocalFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Runs one phase of the command fault `name` for an instance. The proof says whether it had an effect.
    fn run_command<'a>(
        &'a self,
        _id: FaultId,
        _name: &'a str,
        _instance: &'a NodeId,
        _phase: FaultPhase,
    ) -> LocalFuture<'a, Result<Proof, Cause>> {
        cannot("run commands")
    }

    /// Revises the proof of a fault that was just injected or healed. A cluster that cannot count packets or
    /// processes puts its own observation here.
    fn confirm<'a>(
        &'a self,
        _id: FaultId,
        _fault: &'a Fault,
        _phase: FaultPhase,
        proof: Proof,
    ) -> LocalFuture<'a, Proof> {
        Box::pin(async { proof })
    }

    /// The instances that report to be a leader now: none, one or several, of all roles.
    fn primaries<'a>(&'a self) -> LocalFuture<'a, Result<Vec<NodeId>, Cause>>;
}

/// A cluster whose instances can run an old or a new version.
pub trait Upgrades {
    /// The version with which the instance starts; `None` if the upgrade does not change it.
    fn installed(&self, instance: &NodeId) -> Option<Release>;

    /// Says that the instance is about to be stopped for this version. Kubernetes does both in one step.
    fn announce(&self, _instance: &NodeId, _release: Release) {}

    /// Chooses the version for the next start of an instance that is down.
    fn install(&self, instance: &NodeId, release: Release);

    /// Asks a running instance for its version, and records the answer.
    fn version<'a>(&'a self, instance: &'a NodeId) -> LocalFuture<'a, Result<String, Cause>>;

    /// Whether the instance was seen to run the same server with both versions.
    fn is_unchanged(&self, _instance: &NodeId) -> bool {
        false
    }

    /// Completes the upgrade, after which there is no way back.
    fn finalize(&self) -> LocalFuture<'_, Result<(), Cause>>;
}

/// One of the two versions of an upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// The version with which the trial begins.
    Old,
    /// The version to which it upgrades.
    New,
}

/// A step in the life of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultPhase {
    /// It begins.
    Inject,
    /// It is undone.
    Heal,
}

/// The number of processes with each name.
pub type ProcessCounts = BTreeMap<String, u64>;

/// How much a fault has blocked or affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeldBack {
    /// Packets dropped by rules and connections ended, or stalled reads and connections of a proxy.
    pub count: u64,
}

/// The data that a disk lost in a power failure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lost {
    /// How many bytes were written and not synced.
    pub bytes: u64,
    /// How many files they belong to.
    pub files: u64,
}

fn cannot<'a, T: 'a>(what: &'static str) -> LocalFuture<'a, Result<T, Cause>> {
    Box::pin(async move { Err(format!("this cluster cannot {what}").into()) })
}
