//! Directories that are named after their contents, so that they are built once and never change.
//!
//! A check may be killed at any moment, and could not remove a temporary directory then.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Component, Path, PathBuf};

/// In a user namespace, several users have the same id.
const CANDIDATES: u32 = 16;

/// A directory with these files, each given by its relative path and its contents.
pub(super) fn with_files(files: &[(&str, &[u8])]) -> Result<PathBuf, String> {
    let is_inside =
        |path: &str| Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
    if let Some((path, _)) = files.iter().find(|(path, _)| !is_inside(path)) {
        return Err(format!("has a file outside its directory: {path}"));
    }
    let contents = files.iter().flat_map(|(path, bytes)| [path.as_bytes(), bytes]);
    directory(contents, |fresh| {
        let write = |(path, bytes): &(&str, &[u8])| {
            let file = fresh.join(path);
            std::fs::create_dir_all(file.parent().unwrap_or(fresh))?;
            std::fs::write(file, bytes)
        };
        files.iter().try_for_each(write).map_err(|error| unwritable(fresh, &error))
    })
}

/// The directory for these inputs. `build` fills it, unless an earlier call has.
pub(crate) fn directory<'i>(
    inputs: impl IntoIterator<Item = &'i [u8]>,
    build: impl FnOnce(&Path) -> Result<(), String>,
) -> Result<PathBuf, String> {
    let mut digest = sha1_smol::Sha1::new();
    for input in inputs {
        digest.update(&input.len().to_le_bytes());
        digest.update(input);
    }
    let root = root()?;
    let finished = root.join(digest.digest().to_string());
    if finished.is_dir() {
        return Ok(finished);
    }
    let fresh = tempfile::tempdir_in(&root).map_err(|error| unwritable(&root, &error))?;
    build(fresh.path())?;
    match std::fs::rename(fresh.path(), &finished) {
        // Another process may have been faster.
        Err(error) if !finished.is_dir() => Err(unwritable(&finished, &error)),
        _ => Ok(finished),
    }
}

/// A directory in which no other user can plant a program.
fn root() -> Result<PathBuf, String> {
    let user = nix::unistd::geteuid().as_raw();
    let temporary = std::path::absolute(std::env::temp_dir()).unwrap_or_else(|_| "/tmp".into());
    let is_private = |path: &PathBuf| {
        // If this fails, the directory exists or the test below fails too.
        let _ = DirBuilder::new().mode(0o700).create(path);
        path.symlink_metadata()
            .is_ok_and(|data| data.is_dir() && data.uid() == user && data.mode() & 0o077 == 0)
    };
    let mut candidates =
        (0..CANDIDATES).map(|number| temporary.join(format!("elenchus-programs-{user}-{number}")));
    let missing =
        || format!("needs a private directory in {}; set TMPDIR to a writable one", temporary.display());
    candidates.find(is_private).ok_or_else(missing)
}

fn unwritable(path: &Path, error: &io::Error) -> String {
    format!("could not be prepared in {}: {error}", path.display())
}
