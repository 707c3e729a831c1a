//! Arms the crash points of nodes, and ends a node when it reaches one.

use super::killer::{END_SYNCS_INTERVAL, Killer, kill};
use crate::local::disk::Disk;
use crate::local::disk::pattern::FilePattern;
use crate::machines::NodeEffect;
use crate::machines::disks::blocking;
use elenchus_core::crash_point::{Action, CrashPoint};
use elenchus_core::fault::Loss;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::random::Seed;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::RwLock;
use tokio::task::JoinHandle;

/// A call is held for up to this long before the crash, as on a busy disk. Meanwhile the node's other threads can
/// acknowledge what is not durable yet.
const HOLD_MAX: Duration = Duration::from_millis(100);

/// The task that waits for a node's crash point, and returns it if it was reached.
type Watcher = JoinHandle<Result<Option<String>, Cause>>;

/// The armed crash points of all nodes.
#[derive(Default)]
pub(super) struct CrashPoints {
    armed: RefCell<BTreeMap<NodeId, (Action, Watcher)>>,
    /// Crashes share it, and a start needs it alone: a new process must not see data that is about to be lost.
    pub crashing: Arc<RwLock<()>>,
}

impl CrashPoints {
    /// Keeps ending the node's stall, if it has one. A thread cannot be stopped while it waits for the disk.
    pub(crate) async fn end_stall<T>(&self, node: &NodeId, disk: Option<Arc<Disk>>) -> T {
        let stalls = matches!(self.armed.borrow().get(node), Some((Action::Stall, _)));
        let Some(disk) = disk.filter(|_| stalls) else { return std::future::pending().await };
        loop {
            tokio::time::sleep(END_SYNCS_INTERVAL).await;
            disk.points().release(false);
        }
    }

    /// Ends the node's fault, if it has one, and arms the next, if one is given.
    pub async fn set(
        &self,
        (killer, node, disk): (&impl Killer, &NodeId, Arc<Disk>),
        next: Option<CrashPoint>,
        files: Option<&str>,
        seed: Seed,
    ) -> Result<NodeEffect, Cause> {
        let (learnt, mut reached) = (disk.points().disarm(), None);
        let armed = self.armed.borrow_mut().remove(node);
        if let Some((action, watcher)) = armed {
            reached = watcher.await.map_err(|error| error.to_string())??;
            // Many servers refuse writes after an I/O error until they are restarted.
            if action == Action::Fail && reached.is_some() {
                kill(killer, node, Some(&disk), true).await?;
            }
        }
        disk.points().release(false);
        if let Some(mode) = next {
            let action = mode.action;
            let point = disk.points().arm(mode, files.map(FilePattern::new).transpose()?, seed);
            let (killer, target, crashing) = (killer.clone(), node.clone(), self.crashing.clone());
            let watcher = tokio::spawn(async move {
                let Ok(point) = point.await else { return Ok(None) };
                if !matches!(action, Action::Stall | Action::Fail) {
                    let _no_start = crashing.read().await;
                    crash((&killer, &target, disk), action, seed).await?;
                }
                Ok(Some(point))
            });
            self.armed.borrow_mut().insert(node.clone(), (action, watcher));
        }
        Ok(NodeEffect::CrashPoints { reached, learnt })
    }
}

async fn crash(
    (killer, node, disk): (&impl Killer, &NodeId, Arc<Disk>),
    action: Action,
    seed: Seed,
) -> Result<(), Cause> {
    tokio::time::sleep(seed.stream("hold").rng().duration(Duration::ZERO, HOLD_MAX)).await;
    kill(killer, node, Some(&disk), action == Action::Kill).await?;
    let lose = move || {
        if action == Action::Reorder {
            disk.write_back_some(seed.stream("pages"))?;
        }
        disk.power_off(Loss::Unsynced).map(drop)
    };
    if action == Action::Kill { Ok(()) } else { blocking(lose).await }
}
