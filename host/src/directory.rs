//! Closes directories to other users, and has the only recursive removal in the workspace. `clippy.toml` restricts
//! its callers.

use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;
use std::{fs, io};

/// The sticky bit changes nothing here. It tells these directories from those that the user has closed.
const CLOSED_MODE: u32 = 0o1700;

/// Creates a directory unless it exists, and closes it to other users. Under `sudo`, it belongs to the calling user,
/// who wants to read the reports in it.
pub fn create_closed(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    // Neither is possible on some mounts of other systems' disks, nor in a directory that a team shares on purpose.
    let _ = fs::set_permissions(directory, Permissions::from_mode(CLOSED_MODE));
    if let Some(user) = crate::platform::sudo_user() {
        let _ = chown(directory, Some(user), None);
    }
    Ok(())
}

pub(crate) fn is_closed_by_elenchus(mode: u32) -> bool {
    mode & 0o1777 == CLOSED_MODE
}

/// Removes everything in a directory that Elenchus created, and follows no link. The directory itself stays,
/// since it may be a mount point. It need not exist.
pub fn empty(directory: &Path) -> io::Result<()> {
    match directory.symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Ok(metadata) if metadata.is_symlink() => {
            return Err(io::Error::other("it is a symbolic link, and Elenchus did not create its target"));
        }
        _ => {}
    }
    fs::read_dir(directory)?.try_for_each(|entry| {
        let entry = entry?;
        if entry.file_type()?.is_dir() { remove_all(&entry.path()) } else { fs::remove_file(entry.path()) }
    })
}

#[expect(clippy::disallowed_methods, reason = "this is the one function")]
fn remove_all(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        // Overlayfs and some tests make directories that even their owner may not change.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            make_writable(directory).map_err(|_| error)?;
            fs::remove_dir_all(directory)
        }
        result => result,
    }
}

fn make_writable(directory: &Path) -> io::Result<()> {
    fs::set_permissions(directory, Permissions::from_mode(0o700))?;
    fs::read_dir(directory)?.try_for_each(|entry| {
        let entry = entry?;
        if entry.file_type()?.is_dir() { make_writable(&entry.path()) } else { Ok(()) }
    })
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the function under test")]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn links_are_not_followed() {
        let scratch = tempfile::tempdir().unwrap();
        let [own, other, link] = ["own", "other", "link"].map(|name| scratch.path().join(name));
        fs::create_dir_all(own.join("inner")).unwrap();
        fs::create_dir(&other).unwrap();
        fs::write(other.join("kept"), "").unwrap();
        for place in [own.join("link"), own.join("inner/link"), link.clone()] {
            symlink(&other, place).unwrap();
        }
        empty(&own).unwrap();
        assert_eq!(fs::read_dir(&own).unwrap().count(), 0);
        assert!(empty(&link).is_err() && other.join("kept").exists());
    }
}
