//! Brings a node's calls of `sync` and `syncfs` to its disk.
//!
//! The kernel does not pass them on to a FUSE file system. So the node's subreaper or the disk sidecar intercepts them,
//! and looks up a reserved name on the disk, which the disk takes as the request to sync everything.

use nix::errno::Errno;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// The reserved name. Its lookup fails with `ENOENT` once everything is durable.
pub(super) const REQUEST: &str = ".elenchus-syncfs";

pub(crate) const CALLS: [libc::c_long; 2] = [libc::SYS_sync, libc::SYS_syncfs];

/// Answers one of these calls of the node whose disk is at `point`. `mapped` are its [`mapped_files`].
///
/// Any `syncfs` counts, since on a real machine the node's other directories may share the file system of its
/// data. The kernel does not execute the calls: no fault loses the data of another file system.
pub(crate) fn answer(
    call: &libc::seccomp_notif,
    point: &Path,
    mapped: &BTreeSet<PathBuf>,
) -> nix::Result<()> {
    // Their dirty pages are still in the kernel. An error shows again in the request.
    for path in mapped {
        let _ = File::open(point.join(path)).and_then(|file| file.sync_all());
    }
    let has_failed = matches!(nix::sys::stat::lstat(&point.join(REQUEST)), Err(Errno::EIO));
    // `sync` cannot fail.
    if has_failed && libc::c_long::from(call.data.nr) == libc::SYS_syncfs { Err(Errno::EIO) } else { Ok(()) }
}

/// The files of which these processes have shared mappings, relative to the path at which they see the disk.
pub(crate) fn mapped_files(pids: impl Iterator<Item = i32>, point: &Path) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    for pid in pids {
        let maps = fs::read(format!("/proc/{pid}/maps")).unwrap_or_default();
        for line in String::from_utf8_lossy(&maps).lines() {
            let is_shared = line.split(' ').nth(1).is_some_and(|permissions| permissions.ends_with('s'));
            let path = Path::new(&line[line.find('/').unwrap_or(line.len())..]);
            if is_shared && let Ok(path) = path.strip_prefix(point) {
                files.insert(path.to_owned());
            }
        }
    }
    files
}
