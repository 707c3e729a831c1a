//! The only recursive removal in the workspace. `clippy.toml` restricts its callers.

use std::path::Path;
use std::{fs, io};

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
        #[expect(clippy::disallowed_methods, reason = "this is the one function")]
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())
        } else {
            fs::remove_file(entry.path())
        }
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
