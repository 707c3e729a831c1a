//! Lets an application rename in its view what it could rename without one.
//!
//! The kernel refuses to rename from one overlay to another, and without root to rename a directory that exists below
//! an overlay (`EXDEV`). Such a file or directory is therefore moved by copying it.

use crate::caller::{absolute, read_path};
use crate::seccomp::Answer;
use nix::errno::Errno;
use std::ffi::CString;
use std::fs::File;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, lchown, symlink};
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

/// The devices of the overlays. The subreapers inherit them from the supervisor that has mounted them.
static OVERLAYS: OnceLock<Vec<u64>> = OnceLock::new();

pub(super) fn enable(overlays: &[&PathBuf]) {
    OVERLAYS.get_or_init(|| overlays.iter().filter_map(|point| Some(point.metadata().ok()?.dev())).collect());
}

/// The system calls to intercept.
pub(in crate::local) fn calls() -> &'static [libc::c_long] {
    if OVERLAYS.get().is_some() { CALLS } else { &[] }
}

/// Answers one of those calls. If anything goes wrong, the kernel executes it, and tells the application why it fails.
pub(in crate::local) fn answer(call: &libc::seccomp_notif) -> Answer {
    try_answer(call).unwrap_or(Answer::Execute)
}

fn try_answer(call: &libc::seccomp_notif) -> io::Result<Answer> {
    let path = |directory: u64, name: u64| {
        let path = absolute(call.pid, directory as i32, read_path(call.pid, name)?)?;
        nix::Result::Ok(PathBuf::from_iter(path.components()))
    };
    let here = libc::AT_FDCWD as u64;
    let arguments = call.data.args;
    let (from, to, flags) = match libc::c_long::from(call.data.nr) {
        RENAME => (path(here, arguments[0])?, path(here, arguments[1])?, 0),
        number => {
            let flags = if number == libc::SYS_renameat2 { arguments[4] } else { 0 };
            (path(arguments[0], arguments[1])?, path(arguments[2], arguments[3])?, flags)
        }
    };
    // Only directories have the device of their overlay.
    let overlay_of = |path: &Path| {
        let device = path.parent()?.metadata().ok()?.dev();
        OVERLAYS.get()?.contains(&device).then_some(device)
    };
    let (Some(source), Some(target)) = (overlay_of(&from), overlay_of(&to)) else {
        return Ok(Answer::Execute);
    };
    let beside = |path: &Path| path.with_file_name(format!(".elenchus-renaming-{}", call.id));
    if source == target {
        if from.symlink_metadata()?.is_dir() {
            move_tree(&from, &beside(&from))?;
            fs::rename(beside(&from), &from)?;
        }
        return Ok(Answer::Execute);
    }
    if flags & u64::from(libc::RENAME_EXCHANGE) != 0 {
        return Ok(Answer::Execute);
    }
    // The last step is a rename, so that readers of the target see the old file or the new one.
    let arrived = beside(&to);
    move_tree(&from, &arrived)?;
    let result = rename(&arrived, &to, flags);
    if result.is_err() {
        move_tree(&arrived, &from)?;
    }
    Ok(Answer::Return(result))
}

fn rename(from: &Path, to: &Path, flags: u64) -> nix::Result<()> {
    let [from, to] = [from, to].map(|path| CString::new(path.as_os_str().as_bytes()).unwrap_or_default());
    let here = libc::AT_FDCWD;
    // SAFETY: both paths end with a nul, and outlive the call. Not every C library has a function for it.
    Errno::result(unsafe {
        libc::syscall(libc::SYS_renameat2, here, from.as_ptr(), here, to.as_ptr(), flags)
    })
    .map(drop)
}

fn move_tree(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {}
        result => return result,
    }
    let original = from.symlink_metadata()?;
    if original.is_dir() {
        fs::create_dir(to)?;
        for entry in fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()? {
            move_tree(&entry.path(), &to.join(entry.file_name()))?;
        }
        fs::set_permissions(to, original.permissions())?;
    } else if original.is_file() {
        fs::copy(from, to)?;
        File::open(to)?.set_modified(original.modified()?)?;
    } else {
        // A socket or a pipe cannot be moved, and ends here with an error.
        symlink(fs::read_link(from)?, to)?;
    }
    // Only root can give it away.
    let _ = lchown(to, Some(original.uid()), Some(original.gid()));
    if original.is_dir() { fs::remove_dir(from) } else { fs::remove_file(from) }
}
