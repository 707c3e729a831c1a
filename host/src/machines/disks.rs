//! The data directories of nodes on this machine: with a simulated disk for power and disk faults, and with
//! earlier copies for faults that set files back.
//!
//! With a simulated disk every file operation of a node goes through this process, so it is used only if a fault needs it.

use super::crash_point::CrashPoints;
use super::killer::{self, Killer};
use super::{NodeAction, NodeEffect};
use crate::local::disk::damage;
use crate::local::disk::pattern::FilePattern;

use crate::local::disk::{Disk, Lost, Strictness};
use elenchus_core::cluster::ProcessCounts;
use elenchus_core::fault::FileDamage;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::random::Seed;
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

/// The data directories on which faults are injected; none by default.
#[derive(Default)]
pub struct Disks {
    nodes: RefCell<BTreeMap<NodeId, Rc<Storage>>>,
    crash_points: CrashPoints,
}

/// A data directory on which faults are injected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct DataFolder {
    /// Its path on the node's machine.
    pub path: PathBuf,
    /// Whether it has power or disk faults.
    pub ails: bool,
    /// How much its disk may lose.
    #[serde(default)]
    pub strictness: Strictness,
    /// Whether its files are damaged.
    pub is_damaged: bool,
    /// The random seed of its damage and crash points.
    pub seed: Seed,
}

/// A data directory that cannot be created or mounted.
#[derive(Debug, thiserror::Error)]
#[error("{}: {error}", path.display())]
pub struct DataFolderError {
    /// The directory.
    pub path: PathBuf,
    /// The cause.
    pub error: io::Error,
}

/// One node's data directory.
struct Storage {
    folder: PathBuf,
    disk: Option<Arc<Disk>>,
    strictness: Strictness,
    /// The directory of earlier copies, if files may be set back.
    copies: Option<PathBuf>,
    seed: Seed,
    /// How many seeds were derived from it.
    seeds: Cell<u64>,
}

impl Disks {
    /// Adds the data directory of a node that has not started yet, with a simulated disk if needed.
    pub fn add(&self, node: &NodeId, folder: &DataFolder) -> Result<(), DataFolderError> {
        let storage =
            Storage::new(folder).map_err(|error| DataFolderError { path: folder.path.clone(), error })?;
        self.nodes.borrow_mut().insert(node.clone(), Rc::new(storage));
        Ok(())
    }

    /// Whether the node's data directory is among them.
    pub fn has(&self, node: &NodeId) -> bool {
        self.nodes.borrow().contains_key(node)
    }

    /// Marks all data that the nodes have written during startup as durable, and copies the files that may be set back.
    pub(crate) async fn settle(&self) -> Result<(), Cause> {
        let all: Vec<Rc<Storage>> = self.nodes.borrow().values().cloned().collect();
        for storage in all {
            storage.settle().await?;
        }
        Ok(())
    }

    /// The seed of the next fault on a node's files.
    fn next_seed(&self, node: &NodeId) -> Seed {
        self.storage(node).map_or(Seed(0), |it| it.seed.nth(it.seeds.replace(it.seeds.get() + 1)))
    }

    /// Waits until no crash is under way, and returns the disk of a node that is about to start, if it has one.
    pub(crate) async fn prepare_start(&self, node: &NodeId) -> Option<Arc<Disk>> {
        drop(self.crash_points.crashing.write().await);
        let disk = self.disk(node).ok()?;
        disk.points().set_node_down(false);
        Some(disk)
    }

    /// Kills the node's processes, even if they wait for its disk. Returns which they were.
    pub(crate) async fn kill(
        &self,
        killer: &impl Killer,
        node: &NodeId,
        has_power: bool,
    ) -> Result<ProcessCounts, Cause> {
        killer::kill(killer, node, self.disk(node).ok().as_deref(), has_power).await
    }

    /// As [`CrashPoints::end_stall`].
    pub(crate) async fn end_stall<T>(&self, node: &NodeId) -> T {
        self.crash_points.end_stall(node, self.disk(node).ok()).await
    }

    /// Carries out an action on the node's files. Any other action is an error.
    pub(crate) async fn act(
        &self,
        killer: &impl Killer,
        node: &NodeId,
        action: NodeAction,
    ) -> Result<NodeEffect, Cause> {
        Ok(match action {
            NodeAction::DiskFault(fault) => NodeEffect::Affected(self.disk(node)?.set_fault(fault)),
            NodeAction::PowerOff(loss) => {
                // The processes first: they may have acknowledged what they synced until their end.
                let processes = Some(self.kill(killer, node, false).await?);
                let disk = self.disk(node)?;
                let Lost { bytes, files } = blocking(move || disk.power_off(loss)).await?;
                NodeEffect::Lost { bytes, files, processes }
            }
            NodeAction::Damage(damage) => NodeEffect::Damaged(self.damage(node, damage, None).await?),
            NodeAction::DamageFiles(damage, pattern) => {
                NodeEffect::Damaged(self.damage(node, damage, Some(&pattern)).await?)
            }
            NodeAction::CrashPoint(point, files) => {
                let target = (killer, node, self.disk(node)?);
                self.crash_points.set(target, point, files.as_deref(), self.next_seed(node)).await?
            }
            NodeAction::TakeUndone => NodeEffect::Undone(self.disk(node)?.take_undone()),
            other => return Err(other.impossible()),
        })
    }

    /// Empties these directories of a node that does not run.
    #[expect(clippy::disallowed_methods, reason = "the node's data directory, which the trial created")]
    pub(crate) fn wipe(&self, node: &NodeId, folders: &[PathBuf]) -> Result<(), Cause> {
        for folder in folders {
            crate::directory::empty(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        }
        self.sync_names(node);
        Ok(())
    }

    /// Damages files of a node that does not run; with a pattern, only files that match it.
    async fn damage(&self, node: &NodeId, harm: FileDamage, pattern: Option<&str>) -> Result<String, Cause> {
        let pattern = pattern.map(FilePattern::new).transpose()?;
        let storage = self.storage(node).ok_or("file damage is not enabled for this trial")?;
        let (folder, copies) = (storage.folder.clone(), storage.copies.clone());
        let seed = self.next_seed(node);
        let copies = copies.ok_or("there are no earlier copies to roll back to")?;
        let damaged = blocking(move || damage::damage(&folder, harm, pattern.as_ref(), &copies, seed)).await;
        self.sync_names(node);
        damaged
    }

    /// Keeps a power loss from undoing what Elenchus itself has done to a node's files.
    fn sync_names(&self, node: &NodeId) {
        if let Ok(disk) = self.disk(node) {
            disk.sync_names();
        }
    }

    fn storage(&self, node: &NodeId) -> Option<Rc<Storage>> {
        self.nodes.borrow().get(node).cloned()
    }

    /// The simulated disk of a node.
    fn disk(&self, node: &NodeId) -> Result<Arc<Disk>, Cause> {
        let disk = self.storage(node).and_then(|storage| storage.disk.clone());
        disk.ok_or_else(|| "disk faults are not enabled for this trial".into())
    }
}

impl Storage {
    fn new(data: &DataFolder) -> io::Result<Storage> {
        std::fs::create_dir_all(&data.path)?;
        let folder = data.path.canonicalize()?;
        let disk = if data.ails { Some(Arc::new(Disk::mount(&folder, &folder)?)) } else { None };
        let copies = data.is_damaged.then(|| {
            let mut path = folder.clone().into_os_string();
            path.push(".copy");
            PathBuf::from(path)
        });
        Ok(Storage {
            folder,
            disk,
            strictness: data.strictness,
            copies,
            seed: data.seed,
            seeds: Cell::new(0),
        })
    }

    async fn settle(&self) -> Result<(), Cause> {
        if let Some(disk) = self.disk.clone() {
            // Not before, since an installation creates thousands of files.
            disk.set_strictness(self.strictness);
            blocking(move || disk.settle()).await?;
        }
        if let Some(copies) = self.copies.clone() {
            let folder = self.folder.clone();
            blocking(move || damage::keep(&folder, &copies)).await?;
        }
        Ok(())
    }
}

/// Runs a slow function in another thread, so that clients do not wait for it.
pub(super) async fn blocking<T: Send + 'static, E: std::fmt::Display + Send + 'static>(
    act: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, Cause> {
    let done = tokio::task::spawn_blocking(act).await;
    let result = done.map_err(|error| Cause::from(error.to_string()))?;
    result.map_err(|error| error.to_string().into())
}
