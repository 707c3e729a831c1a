//! Disk faults and power loss: a FUSE file system over the data directory of a node.
//!
//! The directory itself is the **durable state**: data that is not synced is only in the memory of this
//! process. A power loss discards it; the node that is started again finds, under the same mount, what its
//! disk would contain.
//!
//! The durable state must be one that a real machine can show, otherwise correct programs would be reported
//! as faulty. It is that of ext4 (ordered data, delayed allocation, `auto_da_alloc`) whose journal has just
//! been committed, while no block was written back without a request:
//!
//! - **Names** (create, rename, link, unlink, mkdir, rmdir, symlink), owners and modes are durable at once,
//!   in their order. A missing sync of a directory is not detected.
//! - **Bytes** are durable by `fsync`, `fdatasync`, `msync(MS_SYNC)`, a write to a file opened with `O_SYNC`
//!   or `O_DSYNC` or with `RWF_SYNC` or `RWF_DSYNC`; always all bytes of the file. `O_DIRECT`, `close`,
//!   `munmap`, `msync(MS_ASYNC)` and `sync_file_range` guarantee nothing. `sync` and `syncfs` make
//!   everything durable.
//! - **Sizes**: appended bytes count once they are durable. `ftruncate` and `fallocate` change metadata: they
//!   are durable at once, and bytes within the size that were not synced read as the previous content, or
//!   zeroes.
//! - **Replacing**: a file renamed over another is written out first, and a file truncated to zero is written
//!   out when it is closed, as ext4 does (`auto_da_alloc`). A new file under a new name that was never synced
//!   exists, and is empty.
//! - After a failed sync the bytes are kept, and a later sync may succeed; ext4 drops them.
//!
//! A **strict** disk drops the rules on names, replacing and failed syncs: see `docs/reference/disks.md`.
//!
//! The disk is served by threads of the process that mounts it. If that process dies, the kernel answers all
//! requests with an error, so nothing hangs.
//!
//! | module | what it is |
//! |---|---|
//! | `unsynced` | the bytes of a file that are not synced yet |
//! | `node`, `tree` | the files of a directory, with their durable and their unsynced part |
//! | `names`, [`undone`] | the changes to names that a strict disk can lose; what it has lost |
//! | `strictness` | how much a disk may lose |
//! | `whole_syncs` | brings `sync` and `syncfs` to the disk |
//! | `faults` | the disk fault in force |
//! | `points` | learns the crash points, and holds the call at one |
//! | `server` | answers the FUSE requests of the kernel |
//! | `mount` | mounts, and tests whether the kernel permits it |
//! | `mounted` | a mounted disk |
//! | `unsupported` | the same interface for systems without FUSE |
//! | [`damage`], [`pattern`] | damages files of a stopped node, and selects them |

pub mod damage;
#[cfg(target_os = "linux")]
mod faults;
#[cfg(target_os = "linux")]
mod mount;
#[cfg(target_os = "linux")]
mod mounted;
#[cfg(target_os = "linux")]
mod names;
#[cfg(target_os = "linux")]
mod node;
pub mod pattern;
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
pub(crate) mod points;
#[cfg(target_os = "linux")]
mod server;
mod strictness;
#[cfg(target_os = "linux")]
mod tree;
pub mod undone;
#[cfg(not(target_os = "linux"))]
mod unsupported;
#[cfg(target_os = "linux")]
mod unsynced;
#[cfg(target_os = "linux")]
pub(crate) mod whole_syncs;

pub use elenchus_core::cluster::Lost;
#[cfg(target_os = "linux")]
pub(super) use mount::mount_points;
#[cfg(target_os = "linux")]
pub use mount::{ProbeError, probe};
#[cfg(target_os = "linux")]
pub(crate) use mount::{probe_current_process, unmount};
#[cfg(target_os = "linux")]
pub use mounted::Disk;
pub use strictness::Strictness;
#[cfg(not(target_os = "linux"))]
pub(crate) use unsupported::probe_current_process;
#[cfg(not(target_os = "linux"))]
pub use unsupported::{Disk, probe};

#[cfg(all(test, target_os = "linux"))]
mod strict_tests;
#[cfg(all(test, target_os = "linux"))]
mod tests;
