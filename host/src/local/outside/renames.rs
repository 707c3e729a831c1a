//! Lets an application rename a directory in a view that was mounted without root.
//!
//! Overlayfs then refuses to rename a directory that exists below it (`EXDEV`). Just before such a call, the directory
//! is therefore replaced by a new one with the same contents.

use crate::caller::{absolute, read_path};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::{fs, io};

#[cfg(target_arch = "x86_64")]
const RENAME: libc::c_long = libc::SYS_rename;
#[cfg(target_arch = "x86_64")]
const CALLS: &[libc::c_long] = &[RENAME, libc::SYS_renameat, libc::SYS_renameat2];
#[cfg(not(target_arch = "x86_64"))]
const RENAME: libc::c_long = -1;
/// The first is `renameat`, which the crate `libc` does not name for every C library.
#[cfg(not(target_arch = "x86_64"))]
const CALLS: &[libc::c_long] = &[38, libc::SYS_renameat2];

/// The devices of the overlays that need this. The subreapers inherit them from the supervisor that has mounted them.
static OVERLAYS: OnceLock<Vec<u64>> = OnceLock::new();

pub(super) fn enable(overlays: &[&PathBuf]) {
    OVERLAYS.get_or_init(|| overlays.iter().filter_map(|point| Some(point.metadata().ok()?.dev())).collect());
}

/// The system calls to intercept.
pub(in crate::local) fn calls() -> &'static [libc::c_long] {
    if OVERLAYS.get().is_some() { CALLS } else { &[] }
}

/// Prepares for one of those calls, which the kernel then executes.
pub(in crate::local) fn prepare(call: &libc::seccomp_notif) -> io::Result<()> {
    let (directory, name) = match call.data.args {
        [name, ..] if libc::c_long::from(call.data.nr) == RENAME => (libc::AT_FDCWD, name),
        [directory, name, ..] => (directory as i32, name),
    };
    let path = PathBuf::from_iter(absolute(call.pid, directory, read_path(call.pid, name)?)?.components());
    let metadata = path.symlink_metadata()?;
    if !metadata.is_dir() || !OVERLAYS.get().is_some_and(|overlays| overlays.contains(&metadata.dev())) {
        return Ok(());
    }
    let beside = path.with_file_name(format!(".elenchus-renaming-{}", call.id));
    move_tree(&path, &beside)?;
    fs::rename(&beside, &path)
}

fn move_tree(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {}
        result => return result,
    }
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()? {
        move_tree(&entry.path(), &to.join(entry.file_name()))?;
    }
    fs::set_permissions(to, from.metadata()?.permissions())?;
    fs::remove_dir(from)
}
