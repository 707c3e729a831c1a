//! Finds programs and user accounts on this machine.

use nix::unistd::User;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The path of a program that is named with a path. Other names are looked up in `PATH`.
pub(crate) fn expand_path(name: &str, folder: &Path) -> PathBuf {
    PathBuf::from(name.replace("{campaign}", &folder.to_string_lossy()))
}

/// The path of a program, if it exists and is executable.
pub(crate) fn locate(name: &str, folder: &Path) -> Option<PathBuf> {
    if name.contains('/') {
        return Some(expand_path(name, folder)).filter(|path| is_program(path));
    }
    in_path(name)
}

/// The program that a shell would run for a name without a slash.
pub(crate) fn in_path(name: impl AsRef<Path>) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).map(|folder| folder.join(&name)).find(|path| is_program(path))
}

pub(crate) fn is_program(path: &Path) -> bool {
    path.metadata().is_ok_and(|data| data.is_file() && data.permissions().mode() & 0o111 != 0)
}

/// The account of this name.
pub(crate) fn account(name: &str) -> Result<User, String> {
    match User::from_name(name) {
        Ok(Some(user)) => Ok(user),
        Ok(None) => Err(format!("there is no user `{name}`")),
        Err(errno) => Err(format!("cannot look up the user `{name}`: {}", errno.desc())),
    }
}

/// Whether a file names its interpreter in its first line.
pub(crate) fn has_shebang(path: &Path) -> bool {
    let mut start = [0; 2];
    std::fs::File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok() && start == *b"#!"
}
