//! A mounted disk: serves it, and injects faults.

use super::mount::Mount;
use super::points::Points;
use super::server::{Server, State};
use super::tree::Tree;
use super::undone::Undone;
use super::{Lost, Strictness};
use elenchus_core::fault::{DiskFault, Loss};
use elenchus_core::random::Seed;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// How many threads serve requests. A delayed sync has its own, and a crash point holds at most one.
const THREADS: usize = 2;

/// A mounted disk. When dropped, it is written out and unmounted, as if the machine was shut down.
#[derive(Debug)]
pub struct Disk {
    state: Arc<State>,
    notifier: fuser::Notifier,
    point: PathBuf,
    /// Dropped before the tree is written out, so that no program writes to it any more.
    mount: Option<Mount>,
}

impl Disk {
    /// Mounts a disk at `point` whose durable state is `folder`; both may be the same path. The threads that
    /// serve it belong to this process.
    pub fn mount(folder: &Path, point: &Path) -> io::Result<Disk> {
        let state = Arc::new(State::new(Tree::open(folder)?));
        let (mount, device) = Mount::new(point)?;
        let mut config = fuser::Config::default();
        config.n_threads = Some(THREADS);
        config.acl = fuser::SessionACL::All;
        let server = Server::new(state.clone());
        let session = fuser::Session::from_fd(server, device, fuser::SessionACL::All, config)?;
        let notifier = session.notifier();
        // The session ends with the mount.
        drop(session.spawn()?);
        Ok(Disk { state, notifier, point: point.to_owned(), mount: Some(mount) })
    }

    /// Where it is mounted.
    pub fn point(&self) -> &Path {
        &self.point
    }

    /// Makes all data durable, as if the disk had not been used yet.
    pub fn settle(&self) -> io::Result<()> {
        self.state.points.forget();
        self.state.tree().sync_all()
    }

    /// Applies these rules from now on.
    pub(crate) fn set_strictness(&self, strictness: Strictness) {
        self.state.tree().set_strictness(strictness);
    }

    /// Notes that `sync` and `syncfs` do not reach it, so that it may lose what they made durable.
    pub(crate) fn miss_whole_syncs(&self) {
        self.state.tree().miss_whole_syncs();
    }

    /// Makes all changes to names durable.
    pub(crate) fn sync_names(&self) {
        self.state.tree().sync_names();
    }

    /// What it has lost since the last call because it is strict.
    pub(crate) fn take_undone(&self) -> Vec<Undone> {
        self.state.tree().take_undone()
    }

    /// Its crash points.
    pub fn points(&self) -> &Points {
        &self.state.points
    }

    /// Makes some unsynced pages durable, as a kernel may at any time.
    pub(crate) fn write_back_some(&self, seed: Seed) -> io::Result<()> {
        self.state.tree().write_back_some(&mut seed.rng())
    }

    /// Ends the calls that a killed node waits for. Without power, slow syncs fail and make nothing durable.
    pub(crate) fn end_syncs(&self, has_power: bool) {
        self.state.points.release(true);
        match has_power {
            true => self.state.fault_state.complete_syncs(),
            false => self.state.fault_state.power_lost(),
        }
    }

    /// Loses the power: data that is not synced is lost. Must be called after the processes of the node have
    /// ended; by then their mapped pages have arrived here as writes.
    pub fn power_off(&self, loss: Loss) -> io::Result<Lost> {
        self.state.fault_state.power_lost();
        let (lost, changed) = self.state.tree().lose(loss)?;
        for inode in changed {
            // The kernel may have cached pages of the lost data. They must be invalidated without the lock,
            // because the kernel waits for pages that are being read.
            self.notifier.inval_inode(fuser::INodeNo(inode), 0, 0)?;
        }
        Ok(lost)
    }

    /// Injects a fault, or heals it. Returns how many operations the previous fault has affected.
    pub fn set_fault(&self, fault: Option<DiskFault>) -> u64 {
        self.state.fault_state.set(fault)
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.state.points.disarm();
        self.state.points.release(true);
        self.mount = None;
        self.state.fault_state.set(None);
        // There is no caller to report an error to; unsynced data may be lost anyway.
        let _ = self.state.tree().sync_all();
    }
}
