//! Changes what the processes of a mount namespace see. The mounts end with the namespace, so nothing is undone.

use nix::fcntl::OFlag;
use nix::mount::{MsFlags, mount};
use std::fmt::Display;
use std::fs::{self, DirEntry, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};

pub(super) const SHARED_MEMORY: &str = "/dev/shm";

/// A file or a directory that stays reachable after a mount has hidden its path.
#[derive(Debug)]
pub(super) struct Original(File);

impl Original {
    pub fn open(path: &Path) -> io::Result<Original> {
        File::options().read(true).custom_flags(OFlag::O_PATH.bits()).open(path).map(Original)
    }

    /// Unlike the real path, this one has no character that the options of a mount would have to escape.
    pub fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.0.as_raw_fd()).into()
    }
}

/// Gives this namespace a `/dev/shm` without the machine's shared memory, whose objects are regular files.
/// Directories stay, since users keep stores and programs there.
pub(super) fn own_shared_memory() -> io::Result<()> {
    let directory = Path::new(SHARED_MEMORY);
    if !directory.is_dir() || std::env::current_dir().is_ok_and(|current| current == directory) {
        return Ok(());
    }
    cover(directory, 0o1777, |entry| entry.file_type().is_ok_and(|kind| !kind.is_file()))
}

/// Which of the closed directories above a trial the other users in its namespace may pass through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Passage {
    /// Those that Elenchus has closed. A server may change its user by itself.
    Own,
    /// Also those of the user. A file that the trial creates directly in one of them is then lost.
    All,
}

/// Lets nodes that run as other users reach a trial's directory, which stays closed to the rest of the machine.
pub(super) fn open_way_to(trial: &Path, passage: Passage) -> io::Result<()> {
    let trial = trial.canonicalize()?;
    let mut above = Vec::from_iter(trial.ancestors().skip(1).filter(|path| path.parent().is_some()));
    above.reverse();
    for directory in above {
        let mode = directory.metadata()?.mode();
        let is_closed = mode & 0o001 == 0;
        if is_closed && (passage == Passage::All || crate::directory::is_closed_by_elenchus(mode)) {
            cover(directory, 0o711, |_| true)?;
        }
    }
    Ok(())
}

/// Replaces a directory with one of this mode, in which the entries that are kept are still the real ones.
fn cover(directory: &Path, mode: u32, is_kept: impl Fn(&DirEntry) -> bool) -> io::Result<()> {
    let original = Original::open(directory)?;
    let kept = Vec::from_iter(fs::read_dir(directory)?.flatten().filter(is_kept));
    tmpfs(directory, mode)?;
    for entry in kept {
        let from = original.path().join(entry.file_name());
        let to = directory.join(entry.file_name());
        let shown = match fs::read_link(&from) {
            Ok(target) => symlink(target, &to),
            Err(_) => create_mount_point(&from, &to).and_then(|()| bind(&from, &to)),
        };
        // Another process may have removed it meanwhile.
        if from.exists() {
            shown?;
        }
    }
    Ok(())
}

/// Mounts an empty directory that is kept in memory.
pub(super) fn tmpfs(point: &Path, mode: u32) -> io::Result<()> {
    let options = format!("mode={mode:o}");
    Ok(mount(Some("tmpfs"), point, Some("tmpfs"), MsFlags::MS_NOSUID | MsFlags::MS_NODEV, Some(&*options))?)
}

pub(super) fn create_mount_point(from: &Path, point: &Path) -> io::Result<()> {
    let created = if from.is_dir() { fs::create_dir(point) } else { File::create_new(point).map(drop) };
    match created {
        // A mount would follow a link.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && !point.is_symlink() => Ok(()),
        other => other,
    }
}

/// Binds recursively, so that FUSE data directories below `from` come along.
pub(super) fn bind(from: &Path, to: &Path) -> io::Result<()> {
    mount(Some(from), to, None::<&str>, MsFlags::MS_BIND | MsFlags::MS_REC, None::<&str>)
        .map_err(context(format_args!("cannot mount {} on {}", from.display(), to.display())))
}

pub(super) fn context<E: Into<io::Error>>(what: impl Display) -> impl FnOnce(E) -> io::Error {
    move |error| {
        let error = error.into();
        io::Error::new(error.kind(), format!("{what}: {error}"))
    }
}
