//! The data directories of nodes on this machine: with a simulated disk for power and disk faults, and with
//! earlier copies for faults that set files back.
//!
//! With a simulated disk every file operation of a node goes through this process, so it is used only if a fault needs it.

use crate::local::disk::damage;
use crate::local::disk::pattern::FilePattern;
use crate::local::disk::{Disk, Lost, Strictness};
use elenchus_core::cluster::HeldBack;
use elenchus_core::fault::{DiskFault, FileDamage, Loss};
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
    pub(super) async fn settle(&self) -> Result<(), Cause> {
        let all: Vec<Rc<Storage>> = self.nodes.borrow().values().cloned().collect();
        for storage in all {
            storage.settle().await?;
        }
        Ok(())
    }

    /// The seed of the next fault on a node's files.
    pub(super) fn next_seed(&self, node: &NodeId) -> Seed {
        self.storage(node).map_or(Seed(0), |it| it.seed.nth(it.seeds.replace(it.seeds.get() + 1)))
    }

    /// Cuts the power of the disk. The node's processes have ended before.
    pub(super) async fn power_off(&self, node: &NodeId, loss: Loss) -> Result<Lost, Cause> {
        let disk = self.disk(node)?;
        blocking(move || disk.power_off(loss)).await
    }

    /// Injects a disk fault, or heals it.
    pub(super) fn ail(&self, node: &NodeId, ailment: Option<DiskFault>) -> Result<HeldBack, Cause> {
        Ok(HeldBack { count: self.disk(node)?.set_fault(ailment) })
    }

    /// Damages files of a node that does not run; with a pattern, only files that match it.
    pub(super) async fn damage(
        &self,
        node: &NodeId,
        harm: FileDamage,
        pattern: Option<&str>,
    ) -> Result<String, Cause> {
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
    pub(super) fn sync_names(&self, node: &NodeId) {
        if let Ok(disk) = self.disk(node) {
            disk.sync_names();
        }
    }

    fn storage(&self, node: &NodeId) -> Option<Rc<Storage>> {
        self.nodes.borrow().get(node).cloned()
    }

    /// The simulated disk of a node.
    pub(super) fn disk(&self, node: &NodeId) -> Result<Arc<Disk>, Cause> {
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
