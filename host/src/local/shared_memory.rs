//! Gives the nodes of an agent their own System V IPC objects and `/dev/shm`.
//!
//! A killed server leaves its shared memory behind, and may expect to find it at its next start. The supervisor therefore
//! enters the namespaces itself: all starts inherit them, and the kernel frees them when the supervisor ends, however it
//! does. The agent stays outside, so its simulated disks are still mounted for the whole host.

use super::mounts::{SHARED_MEMORY, own_shared_memory};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;

const NONE: Option<&str> = None;

/// Moves this process, which must have a single thread, into the new namespaces. It needs root.
///
/// A host's later mounts arrive there only if it shares its mounts, as systemd does. So this comes as late as possible.
pub(super) fn enter() -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWIPC | CloneFlags::CLONE_NEWNS)?;
    // The host must not see the next mount. Others still reach it: a node may mount a file system for its clients.
    mount(NONE, SHARED_MEMORY, NONE, MsFlags::MS_PRIVATE, NONE)?;
    own_shared_memory()
}

/// The mount namespace in which this process began.
pub(super) struct HostMounts(File);

impl HostMounts {
    pub fn current() -> io::Result<HostMounts> {
        File::open("/proc/self/ns/mnt").map(HostMounts)
    }

    /// Returns to it, if this process has left it. That changes the working directory to the root.
    pub fn restore(&self) -> io::Result<()> {
        if HostMounts::current()?.0.metadata()?.ino() != self.0.metadata()?.ino() {
            setns(&self.0, CloneFlags::CLONE_NEWNS)?;
        }
        Ok(())
    }
}
