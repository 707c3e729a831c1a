//! Whether a node keeps its data on the volume that its faults change. A wrong path would make every power failure harmless.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// A disk that takes longer is stalled at a crash point, and so in use.
const SEARCH_LIMIT: Duration = Duration::from_secs(1);

/// Whether a file below a directory was written since this time. A disk that fails counts as used.
pub(super) async fn was_written(directory: PathBuf, since: SystemTime) -> bool {
    let search = tokio::task::spawn_blocking(move || has_newer_file(&directory, since));
    !matches!(tokio::time::timeout(SEARCH_LIMIT, search).await, Ok(Ok(Ok(false))))
}

fn has_newer_file(directory: &Path, since: SystemTime) -> io::Result<bool> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let about = entry.metadata()?;
        let is_newer =
            if about.is_dir() { has_newer_file(&entry.path(), since)? } else { about.modified()? >= since };
        if is_newer {
            return Ok(true);
        }
    }
    Ok(false)
}
