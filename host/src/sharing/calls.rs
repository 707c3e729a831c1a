//! The system calls by which a process can change what others see, and what each of them names.

use super::paths;
use crate::caller::{absolute, read, read_path, until_nul};
use crate::seccomp::{Call, Listener};
use nix::errno::Errno;
use std::path::PathBuf;

const WRITING: u32 = (libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT | libc::O_TRUNC) as u32;

/// Which arguments of a call name what it changes.
#[derive(Clone, Copy)]
enum Names {
    /// The path at this position.
    Path(usize),
    /// The directory descriptor at this position, and the path after it.
    PathAt(usize),
    /// The socket address of `bind` or `connect`.
    Address,
    /// The first argument is a file descriptor.
    Descriptor,
    /// The first argument is a key of System V IPC.
    Key,
}

use Names::{Address, Descriptor, Key, Path, PathAt};

const CALLS: &[(Call, &[Names])] = &[
    (Call::with_flags(libc::SYS_openat, 2, WRITING), &[PathAt(0)]),
    (Call::any(libc::SYS_openat2), &[PathAt(0)]),
    (Call::any(libc::SYS_mkdirat), &[PathAt(0)]),
    (Call::any(libc::SYS_mknodat), &[PathAt(0)]),
    (Call::any(libc::SYS_unlinkat), &[PathAt(0)]),
    (Call::any(libc::SYS_renameat2), &[PathAt(0), PathAt(2)]),
    (Call::any(libc::SYS_linkat), &[PathAt(0), PathAt(2)]),
    (Call::any(libc::SYS_symlinkat), &[PathAt(1)]),
    (Call::any(libc::SYS_truncate), &[Path(0)]),
    (Call::any(libc::SYS_flock), &[Descriptor]),
    (Call::any(libc::SYS_bind), &[Address]),
    (Call::any(libc::SYS_connect), &[Address]),
    (Call::any(libc::SYS_shmget), &[Key]),
    (Call::any(libc::SYS_semget), &[Key]),
    (Call::any(libc::SYS_msgget), &[Key]),
];

#[cfg(target_arch = "x86_64")]
const OLDER_CALLS: &[(Call, &[Names])] = &[
    (Call::with_flags(libc::SYS_open, 1, WRITING), &[Path(0)]),
    (Call::any(libc::SYS_creat), &[Path(0)]),
    (Call::any(libc::SYS_mkdir), &[Path(0)]),
    (Call::any(libc::SYS_mknod), &[Path(0)]),
    (Call::any(libc::SYS_rmdir), &[Path(0)]),
    (Call::any(libc::SYS_unlink), &[Path(0)]),
    (Call::any(libc::SYS_rename), &[Path(0), Path(1)]),
    (Call::any(libc::SYS_renameat), &[PathAt(0), PathAt(2)]),
    (Call::any(libc::SYS_link), &[Path(0), Path(1)]),
    (Call::any(libc::SYS_symlink), &[Path(1)]),
];
/// This is `renameat`, which the crate `libc` does not name for every C library.
#[cfg(not(target_arch = "x86_64"))]
const OLDER_CALLS: &[(Call, &[Names])] = &[(Call::any(38), &[PathAt(0), PathAt(2)])];

#[cfg(target_arch = "x86_64")]
const MKDIR: &[libc::c_long] = &[libc::SYS_mkdirat, libc::SYS_mkdir];
#[cfg(not(target_arch = "x86_64"))]
const MKDIR: &[libc::c_long] = &[libc::SYS_mkdirat];

/// Intercepts these calls of this thread and its later descendants.
pub(super) fn intercept() -> nix::Result<Listener> {
    let calls = Vec::from_iter(CALLS.iter().chain(OLDER_CALLS).map(|(call, _)| *call));
    match Listener::install_for(&calls) {
        // A trial of this user runs in a user namespace, where no program can gain privileges anyway.
        Err(Errno::EACCES) => {
            nix::sys::prctl::set_no_new_privs().and_then(|()| Listener::install_for(&calls))
        }
        listener => listener,
    }
}

/// What a call is about to do outside the `own` directories, if anything.
pub(super) fn shared(call: &libc::seccomp_notif, own: &[PathBuf]) -> Option<String> {
    let number = libc::c_long::from(call.data.nr);
    let (_, names) = CALLS.iter().chain(OLDER_CALLS).find(|(known, _)| known.number == number)?;
    let what = match names.iter().map(|names| examine(call, *names, own)).find(|found| *found != Ok(None))? {
        Ok(what) => what?,
        // The caller was killed, or its call will fail.
        Err(Errno::ESRCH | Errno::ENOENT | Errno::EFAULT) => return None,
        Err(errno) => format!("cannot be observed ({errno})"),
    };
    let program = std::fs::read_link(format!("/proc/{}/exe", call.pid)).unwrap_or_default();
    Some(format!("{} {what}", program.file_name().map_or("a process".into(), |name| name.to_string_lossy())))
}

fn examine(call: &libc::seccomp_notif, names: Names, own: &[PathBuf]) -> nix::Result<Option<String>> {
    let arguments = call.data.args;
    let number = libc::c_long::from(call.data.nr);
    if number == libc::SYS_openat2 && !has_writing_flags(call.pid, arguments[2])? {
        return Ok(None);
    }
    let (verb, directory, name) = match names {
        Key => {
            return Ok((arguments[0] as libc::key_t != libc::IPC_PRIVATE).then(|| "uses System V IPC".into()));
        }
        Path(at) => ("writes to", libc::AT_FDCWD, read_path(call.pid, arguments[at])?),
        PathAt(at) => ("writes to", arguments[at] as i32, read_path(call.pid, arguments[at + 1])?),
        Descriptor => ("locks", arguments[0] as i32, PathBuf::new()),
        Address => {
            let Some(name) = read_socket_path(call.pid, arguments[1], arguments[2])? else { return Ok(None) };
            ("uses the socket", libc::AT_FDCWD, name)
        }
    };
    let Some(path) = paths::shared(call.pid, &absolute(call.pid, directory, name)?, own) else {
        return Ok(None);
    };
    // `mkdir -p` tries every ancestor, and the C library tries the sockets of services that may not be installed.
    let is_futile = if path.exists() { MKDIR.contains(&number) } else { number == libc::SYS_connect };
    Ok((!is_futile).then(|| format!("{verb} {}", path.display())))
}

/// The flags are the first field of `struct open_how`.
fn has_writing_flags(thread: u32, how: u64) -> nix::Result<bool> {
    let bytes = read(thread, how as usize, size_of::<u64>())?;
    let flags = bytes.first_chunk().map(|bytes| u64::from_ne_bytes(*bytes)).ok_or(Errno::EFAULT)?;
    Ok(flags & u64::from(WRITING) != 0)
}

/// `None` unless it is a Unix socket in the file system. Abstract ones belong to a network namespace.
fn read_socket_path(thread: u32, address: u64, length: u64) -> nix::Result<Option<PathBuf>> {
    let bytes = read(thread, address as usize, size_of::<libc::sockaddr_un>().min(length as u32 as usize))?;
    let Some((family, path)) = bytes.split_first_chunk() else { return Ok(None) };
    let has_path = i32::from(u16::from_ne_bytes(*family)) == libc::AF_UNIX && path.first() > Some(&0);
    Ok(has_path.then(|| until_nul(path)))
}
