//! Brings a node's calls of `sync` and `syncfs` to its disk.
//!
//! The kernel does not pass them on to a FUSE file system. So the node's subreaper intercepts them, and looks up a
//! reserved name on the disk, which the disk takes as the request to sync everything.

use crate::local::descendants;
use nix::errno::Errno;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// The reserved name. Its lookup fails with `ENOENT` once everything is durable.
pub(super) const REQUEST: &str = ".elenchus-syncfs";

pub(in crate::local) const CALLS: [libc::c_long; 2] = [libc::SYS_sync, libc::SYS_syncfs];

/// Answers one of these calls of the node whose disk is at `point`.
///
/// Any `syncfs` counts, since on a real machine the node's other directories may share the file system of its
/// data. The kernel does not execute the calls: no fault loses the data of another file system.
pub(in crate::local) fn answer(call: &libc::seccomp_notif, point: &Path) -> nix::Result<()> {
    // Their dirty pages are still in the kernel. An error shows again in the request.
    for path in mapped_files(point) {
        let _ = File::open(path).and_then(|file| file.sync_all());
    }
    let has_failed = matches!(nix::sys::stat::lstat(&point.join(REQUEST)), Err(Errno::EIO));
    // `sync` cannot fail.
    if has_failed && libc::c_long::from(call.data.nr) == libc::SYS_syncfs { Err(Errno::EIO) } else { Ok(()) }
}

/// The files on the disk of which the node has shared mappings.
fn mapped_files(point: &Path) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    for process in descendants::find_all() {
        let maps = fs::read(format!("/proc/{}/maps", process.seen.pid)).unwrap_or_default();
        for line in String::from_utf8_lossy(&maps).lines() {
            let is_shared = line.split(' ').nth(1).is_some_and(|permissions| permissions.ends_with('s'));
            let path = Path::new(&line[line.find('/').unwrap_or(line.len())..]);
            if is_shared && path.starts_with(point) {
                files.insert(path.to_owned());
            }
        }
    }
    files
}
