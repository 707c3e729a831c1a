//! Ends the processes of a node that may be waiting for its simulated disk.

use crate::local::Supervisor;
use crate::local::disk::Disk;
use elenchus_core::cluster::ProcessCounts;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use std::time::Duration;

/// How often the slow syncs of a node are ended while it is being killed.
pub(super) const END_SYNCS_INTERVAL: Duration = Duration::from_millis(10);

/// Whoever can kill the processes of nodes.
pub(crate) trait Killer: Clone + Send + Sync + 'static {
    /// Sends SIGKILL to all processes of the node.
    fn send_kill(&self, node: &NodeId) -> impl Future<Output = Result<(), Cause>> + Send;

    /// Does the same, and waits until they have ended. Returns which they were.
    fn kill_and_wait(&self, node: &NodeId) -> impl Future<Output = Result<ProcessCounts, Cause>> + Send;
}

impl Killer for Supervisor {
    async fn send_kill(&self, node: &NodeId) -> Result<(), Cause> {
        self.signal(node).await.map_err(|error| error.to_string().into())
    }

    async fn kill_and_wait(&self, node: &NodeId) -> Result<ProcessCounts, Cause> {
        self.kill(node).await.map_err(|error| error.to_string().into())
    }
}

/// Kills the node's processes; returns which.
///
/// A process cannot end while it waits for a slow sync, so the sync is completed, or fails with the power. That
/// happens only after the signal, because the process must not see the error.
pub(super) async fn kill(
    killer: &impl Killer,
    node: &NodeId,
    disk: Option<&Disk>,
    has_power: bool,
) -> Result<ProcessCounts, Cause> {
    let end_syncs = async {
        if let Some(disk) = disk
            && killer.send_kill(node).await.is_ok()
        {
            // A sync that was requested just before the signal may reach the disk later.
            loop {
                disk.end_syncs(has_power);
                tokio::time::sleep(END_SYNCS_INTERVAL).await;
            }
        }
        std::future::pending().await
    };
    let killed = tokio::select! {
        biased;
        killed = killer.kill_and_wait(node) => killed?,
        never = end_syncs => never,
    };
    disk.inspect(|disk| disk.points().set_node_down(true));
    Ok(killed)
}
