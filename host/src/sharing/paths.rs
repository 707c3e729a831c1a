//! Decides whether a path that a process uses would be the same file for a process of another trial.

use std::ffi::OsStr;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

/// They have no data of a system under test: the kernel's interfaces, logging, and the lookup of users and hosts.
const HARMLESS_PLACES: [&str; 11] = [
    "/proc",
    "/sys",
    "/dev/fd",
    "/dev/stdout",
    "/dev/stderr",
    "/dev/log",
    "/run/nscd",
    "/var/run/nscd",
    "/run/systemd/journal",
    "/run/systemd/resolve",
    "/run/systemd/userdb",
];

/// The real path, unless it is harmless, in one of the `own` directories, or private to this thread's mount namespace.
pub(super) fn shared(thread: u32, path: &Path, own: &[PathBuf]) -> Option<PathBuf> {
    // Some of these are links that would lead to our own descriptors.
    if is_harmless(path) {
        return None;
    }
    let real = without_links(path)?;
    if is_harmless(&real) || own.iter().any(|directory| real.starts_with(directory)) {
        return None;
    }
    let directory = real.parent()?;
    let identity = |path: &Path| path.metadata().ok().map(|data| (data.dev(), data.ino()));
    let theirs = identity(Path::new(&format!("/proc/{thread}/root{}", directory.display())));
    // If that cannot be read, it is probably the same.
    theirs.is_none_or(|theirs| Some(theirs) == identity(directory)).then_some(real)
}

/// `None` if its directory does not exist here.
fn without_links(path: &Path) -> Option<PathBuf> {
    if let Ok(real) = path.canonicalize() {
        return Some(real);
    }
    let directory = path.parent()?.canonicalize().ok()?;
    // Opening a dangling link creates its target.
    let created = std::fs::read_link(path).unwrap_or(path.file_name()?.into());
    let created = directory.join(created);
    Some(created.parent()?.canonicalize().ok()?.join(created.file_name()?))
}

fn is_harmless(path: &Path) -> bool {
    HARMLESS_PLACES.iter().any(|place| path.starts_with(place))
        || path.iter().any(is_of_runtime)
        || path.metadata().is_ok_and(|data| data.file_type().is_char_device())
}

/// Whether it names a directory that Python, the JVM or Go keeps for all its processes.
fn is_of_runtime(name: &OsStr) -> bool {
    let name = name.as_encoded_bytes();
    // Go's cache is `go-build`, and its temporary directories add a number.
    let is_of_go = name.strip_prefix(b"go-build").is_some_and(|rest| rest.iter().all(u8::is_ascii_digit));
    is_of_go || name == b"__pycache__" || name.starts_with(b"hsperfdata_")
}
