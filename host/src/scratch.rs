//! Temporary directories that do not outlive a `kill -9`.
//!
//! Their owner holds a lock. The sweeper of a trial and `elenchus heal` remove those that nobody has locked.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

const PREFIX: &str = "elenchus-scratch-";
/// It is created after the lock is taken, so a directory without it may be new.
const CONTENTS: &str = "tmp";

/// It is removed when this is dropped.
#[derive(Debug)]
pub struct Scratch {
    path: PathBuf,
    _directory: TempDir,
    _lock: File,
}

impl Scratch {
    /// An empty directory.
    pub fn new() -> io::Result<Scratch> {
        let directory = TempDir::with_prefix(PREFIX)?;
        let lock = File::open(directory.path())?;
        lock.lock()?;
        let path = directory.path().join(CONTENTS);
        fs::create_dir(&path)?;
        Ok(Scratch { path, _directory: directory, _lock: lock })
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Removes this user's directories whose owners were killed.
pub fn sweep() {
    let temporary = std::env::temp_dir();
    // A trial's `TMPDIR` may be one of them.
    let root = temporary.ancestors().find(|path| has_prefix(path)).and_then(Path::parent);
    let entries = fs::read_dir(root.unwrap_or(&temporary)).into_iter().flatten().flatten();
    for path in entries.map(|entry| entry.path()).filter(|path| has_prefix(path)) {
        // The next sweep tries again.
        let _ = remove_if_abandoned(&path);
    }
}

fn has_prefix(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PREFIX))
}

fn remove_if_abandoned(path: &Path) -> io::Result<()> {
    let metadata = path.symlink_metadata()?;
    let is_ours = metadata.is_dir() && metadata.uid() == nix::unistd::geteuid().as_raw();
    if !is_ours || !path.join(CONTENTS).is_dir() {
        return Ok(());
    }
    let lock = File::open(path)?;
    lock.try_lock()?;
    #[expect(
        clippy::disallowed_methods,
        reason = "its name, its owner and its contents show that it is ours"
    )]
    crate::directory::empty(path)?;
    fs::remove_dir(path)
}
