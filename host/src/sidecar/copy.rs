//! Copies the user's files for a trial. It runs in a container, whose root can keep their owners.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, lchown, symlink};
use std::path::{Path, PathBuf};

/// Where the container has the originals, which are read-only, and the copies.
pub(crate) const FROM: &str = "/from";
pub(crate) const TO: &str = "/to";
/// Each trial makes its own copy, so more would cost too much time and disk space.
const GIB_MAX: u64 = 2;
/// What even an empty file is taken to occupy.
const BLOCK_BYTES: u64 = 4096;

/// Copies all originals, and then creates these directories for the bind mounts that have no source.
pub fn run(missing: &[PathBuf]) -> io::Result<()> {
    if Path::new(FROM).exists() {
        copy_tree(Path::new(FROM), Path::new(TO), GIB_MAX << 30)?;
    }
    missing.iter().try_for_each(fs::create_dir_all)
}

fn copy_tree(from: &Path, to: &Path, bytes_max: u64) -> io::Result<()> {
    let entries = list(from, bytes_max)?;
    let mut copied = Vec::new();
    for (path, metadata) in entries {
        let copy = to.join(&path);
        match copy_content(&from.join(&path), &copy, &metadata) {
            Ok(()) => copied.push((copy, metadata)),
            Err(error) if has_vanished(&error) => {}
            Err(error) => return Err(io::Error::other(format!("{}: {error}", path.display()))),
        }
    }
    // Directories come after their contents, whose creation needs their permission and changes their time.
    copied.iter().rev().try_for_each(|(copy, metadata)| copy_attributes(copy, metadata))
}

/// What is copied, relative to `root`, with each directory before its contents. Sockets, pipes and devices are left out,
/// since they lead to the user's programs.
fn list(root: &Path, bytes_max: u64) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let mut entries = Vec::new();
    let mut pending = vec![PathBuf::new()];
    let mut bytes = 0;
    while let Some(directory) = pending.pop() {
        let children = match fs::read_dir(root.join(&directory)) {
            Err(error) if has_vanished(&error) => continue,
            children => children?,
        };
        for child in children {
            let child = child?;
            let metadata = match child.metadata() {
                Err(error) if has_vanished(&error) => continue,
                metadata => metadata?,
            };
            let path = directory.join(child.file_name());
            if metadata.is_dir() && !is_trial(&child.path()) {
                pending.push(path.clone());
            } else if !metadata.is_file() && !metadata.is_symlink() {
                continue;
            }
            bytes += metadata.len().max(BLOCK_BYTES);
            if bytes > bytes_max {
                return Err(io::Error::other(format!("they hold more than {GIB_MAX} GiB")));
            }
            entries.push((path, metadata));
        }
    }
    Ok(entries)
}

/// A mounted project often contains the store, which grows with every trial.
fn is_trial(directory: &Path) -> bool {
    use elenchus_core::store::file::{PLAN, TRIAL};
    [PLAN, TRIAL].iter().all(|name| directory.join(name).is_file())
}

/// An editor or a build may be at work in the same directory.
fn has_vanished(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound
}

fn copy_content(from: &Path, to: &Path, metadata: &Metadata) -> io::Result<()> {
    if metadata.is_dir() {
        fs::create_dir_all(to)
    } else if metadata.is_symlink() {
        symlink(fs::read_link(from)?, to)
    } else {
        fs::copy(from, to).map(drop)
    }
}

fn copy_attributes(copy: &Path, original: &Metadata) -> io::Result<()> {
    lchown(copy, Some(original.uid()), Some(original.gid()))?;
    if original.is_symlink() {
        return Ok(());
    }
    // Build tools and interpreters compare these times.
    File::open(copy)?.set_modified(original.modified()?)?;
    fs::set_permissions(copy, original.permissions())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_copy_keeps_modes_and_links_and_leaves_out_sockets_and_trials() {
        let from = tempfile::tempdir().unwrap();
        let to = tempfile::tempdir().unwrap();
        for file in ["db/rows", "store/1/plan.json", "store/1/trial.json", "app/plan.json"] {
            let path = from.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, file).unwrap();
        }
        fs::set_permissions(from.path().join("db"), fs::Permissions::from_mode(0o700)).unwrap();
        symlink("/", from.path().join("root")).unwrap();
        let _socket = std::os::unix::net::UnixListener::bind(from.path().join("socket")).unwrap();

        assert!(copy_tree(from.path(), to.path(), BLOCK_BYTES).is_err());
        assert_eq!(fs::read_dir(to.path()).unwrap().count(), 0, "too much is refused before any is copied");

        copy_tree(from.path(), to.path(), 1 << 20).unwrap();
        assert_eq!(fs::read_to_string(to.path().join("db/rows")).unwrap(), "db/rows");
        assert_eq!(to.path().join("db").metadata().unwrap().mode() & 0o777, 0o700);
        assert_eq!(fs::read_link(to.path().join("root")).unwrap(), Path::new("/"));
        let exists = ["app/plan.json", "store/1", "socket"].map(|path| to.path().join(path).exists());
        assert_eq!(exists, [true, false, false]);
    }
}
