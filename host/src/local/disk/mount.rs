//! Mounts FUSE file systems with system calls alone, and tests whether the kernel permits it.
//!
//! `fusermount` is not used: it needs a set-uid program and mounts only in the mount namespace of its caller,
//! while these mounts belong to the namespace of the trial, with which they end.

use crate::platform::is_in_container;
use nix::errno::Errno;
use nix::fcntl::{self, OFlag};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::Mode;
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, fork, getegid, geteuid, write};
use std::ffi::{CStr, OsStr};
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The device through which the kernel sends FUSE requests.
const DEVICE: &str = "/dev/fuse";
/// The type of these file systems in the list of mounts.
const KIND: &str = "fuse.elenchus";
/// How many stacked mounts at one place are unmounted before that is an error.
const STACKED_MAX: usize = 16;

/// A mount that exists as long as this. It is unmounted lazily: a process with an open file there keeps only
/// that file.
#[derive(Debug)]
pub(super) struct Mount {
    point: PathBuf,
}

impl Mount {
    /// Mounts a new file system; the descriptor is for its server.
    pub fn new(point: &Path) -> io::Result<(Mount, OwnedFd)> {
        let device = open().map_err(|error| io::Error::new(error.kind(), format!("{DEVICE}: {error}")))?;
        let options = options(device.as_raw_fd());
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        mount(Some("elenchus"), point, Some(KIND), flags, Some(options.as_str()))
            .map_err(|errno| io::Error::new(io::Error::from(errno).kind(), format!("mount: {errno}")))?;
        Ok((Mount { point: point.to_owned() }, device.into()))
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // It may already be unmounted.
        let _ = umount2(&self.point, MntFlags::MNT_DETACH);
    }
}

/// Lazily unmounts all disks of Elenchus at `point`, also one whose server was killed. It is no error if
/// there is none.
pub fn unmount(point: &Path) -> io::Result<()> {
    for _ in 0..STACKED_MAX {
        if !is_elenchus_disk(&fs::read("/proc/self/mountinfo")?, point) {
            return Ok(());
        }
        umount2(point, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW)?;
    }
    Err(io::Error::other(format!("{}: still mounted after {STACKED_MAX} unmounts", point.display())))
}

/// Where anything is mounted in this process's namespace.
pub(in crate::local) fn mount_points() -> io::Result<Vec<PathBuf>> {
    let mounts = fs::read("/proc/self/mountinfo")?;
    let words =
        mounts.split(|byte| *byte == b'\n').filter_map(|line| line.split(|byte| *byte == b' ').nth(4));
    Ok(words.map(|word| decode_path(word).into()).collect())
}

/// Whether the topmost mount at this point is a disk of Elenchus.
fn is_elenchus_disk(mounts: &[u8], point: &Path) -> bool {
    let lines = mounts.split(|byte| *byte == b'\n');
    let kind = |line: &[u8]| {
        let mut words = line.split(|byte| *byte == b' ');
        let is_here = decode_path(words.nth(4)?) == point.as_os_str();
        let kind = words.skip_while(|word| *word != b"-").nth(1)?;
        is_here.then(|| kind == KIND.as_bytes())
    };
    // Later mounts hide earlier ones.
    lines.filter_map(kind).next_back().unwrap_or(false)
}

/// Decodes a path in which the kernel has written some bytes as a backslash and three octal digits.
fn decode_path(word: &[u8]) -> std::ffi::OsString {
    let mut bytes = Vec::with_capacity(word.len());
    let mut rest = word;
    while let Some((first, after)) = rest.split_first() {
        let digits = after.get(..3).filter(|_| *first == b'\\').and_then(|d| std::str::from_utf8(d).ok());
        match digits.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
            Some(byte) => {
                bytes.push(byte);
                rest = &after[3..];
            }
            None => {
                bytes.push(*first);
                rest = after;
            }
        }
    }
    OsStr::from_bytes(&bytes).to_owned()
}

fn open() -> io::Result<File> {
    OpenOptions::new().read(true).write(true).open(DEVICE)
}

/// The kernel checks permissions by the modes of files; all users may access the mount, because nodes may run
/// as any user.
fn options(device: i32) -> String {
    let (user, group) = (geteuid(), getegid());
    format!("fd={device},rootmode=40000,user_id={user},group_id={group},default_permissions,allow_other")
}

/// Whether disk faults are possible on this machine with these privileges. Returns how, or the reason against
/// it with a remedy. Changes nothing: it is tried in a child with a mount namespace (and, if necessary, a
/// user namespace) of its own.
pub fn probe() -> Result<String, ProbeError> {
    match probe_current_process() {
        Err(ProbeError::Mount(Errno::EPERM)) => {
            try_mount(true).map_err(ProbeError::MountInUserNamespace)?;
            Ok("FUSE, inside a user namespace".into())
        }
        other => other,
    }
}

/// Like [`probe`], for a process that creates no namespaces.
pub fn probe_current_process() -> Result<String, ProbeError> {
    open().map_err(|error| match error.raw_os_error() {
        Some(libc::ENOENT | libc::EPERM) if is_in_container() => ProbeError::NotInContainer,
        Some(libc::ENOENT) => ProbeError::NoDevice,
        Some(libc::EACCES | libc::EPERM) => ProbeError::DeviceForbidden(error),
        _ => ProbeError::Device(error),
    })?;
    try_mount(false).map_err(ProbeError::Mount)?;
    Ok("FUSE, with current privileges".into())
}

/// Why no disk can be mounted.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// The FUSE device does not exist.
    #[error("{DEVICE} does not exist: the kernel lacks FUSE, or its module is not loaded (`modprobe fuse`)")]
    NoDevice,
    /// This container has not been given it.
    #[error("this container has no access to {DEVICE}: add `--device {DEVICE}` to `docker run`")]
    NotInContainer,
    /// This user may not open it.
    #[error(
        "no permission to open {DEVICE} ({0}): run as root, or ask an administrator to run `chmod 666 \
         {DEVICE}` (the default on most distributions)"
    )]
    DeviceForbidden(io::Error),
    /// Opening it fails for another reason.
    #[error("cannot open {DEVICE}: {0}")]
    Device(io::Error),
    /// The kernel refuses the mount.
    #[error("{}", refusal(*.0))]
    Mount(Errno),
    /// It refuses the mount in a user namespace, too.
    #[error("{}, not even inside a user namespace", refusal(*.0))]
    MountInUserNamespace(Errno),
}

fn refusal(errno: Errno) -> String {
    match errno {
        Errno::ENODEV => "the kernel does not support FUSE".into(),
        errno if is_in_container() => format!(
            "this container may not mount FUSE file systems ({errno}): add `--cap-add SYS_ADMIN` to `docker run`, and \
             `--security-opt apparmor=unconfined` if the host has AppArmor"
        ),
        errno => format!("the kernel does not permit FUSE mounts ({errno})"),
    }
}

/// Mounts in a child; the mount ends with it.
fn try_mount(in_user_namespace: bool) -> nix::Result<()> {
    // SAFETY: the child makes system calls only, through functions that neither allocate nor lock, and ends
    // with `_exit`; so locks of other threads do not affect it.
    match unsafe { fork() }? {
        ForkResult::Child => {
            let code = mount_alone(in_user_namespace).map_or_else(|errno| errno as i32, |()| 0);
            // SAFETY: it does not return. The exit handlers of the parent must not run here.
            unsafe { libc::_exit(code) }
        }
        ForkResult::Parent { child } => loop {
            match waitpid(child, None) {
                Err(Errno::EINTR) => {}
                Err(errno) => return Err(errno),
                Ok(WaitStatus::Exited(_, 0)) => return Ok(()),
                Ok(WaitStatus::Exited(_, code)) => return Err(Errno::from_raw(code)),
                Ok(_) => return Err(Errno::EINTR),
            }
        },
    }
}

/// Enters new namespaces and mounts there. Only for a child that is about to end; allocates nothing.
fn mount_alone(in_user_namespace: bool) -> nix::Result<()> {
    let (user, group) = (geteuid(), getegid());
    if in_user_namespace {
        unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS)?;
        // The kernel refuses a mount (EINVAL) whose owner is not mapped to the user namespace.
        write_once(c"/proc/self/setgroups", format_args!("deny"))?;
        write_once(c"/proc/self/uid_map", format_args!("{user} {user} 1"))?;
        write_once(c"/proc/self/gid_map", format_args!("{group} {group} 1"))?;
    } else {
        unshare(CloneFlags::CLONE_NEWNS)?;
    }
    let private = MsFlags::MS_REC | MsFlags::MS_PRIVATE;
    mount(None::<&CStr>, c"/", None::<&CStr>, private, None::<&CStr>)?;
    // The kernel requires that the device is opened in the user namespace of the mount.
    let device = fcntl::open(c"/dev/fuse", OFlag::O_RDWR | OFlag::O_CLOEXEC, Mode::empty())?;
    let mut buffer = [0; TEXT_MAX];
    let device = device.as_raw_fd();
    let options = format_into(
        &mut buffer,
        format_args!(
            "fd={device},rootmode=40000,user_id={user},group_id={group},default_permissions,allow_other\0"
        ),
    )?;
    let options = CStr::from_bytes_with_nul(options).map_err(|_| Errno::EOVERFLOW)?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    // Any directory will do, and even the image of a sidecar has this one.
    mount(Some(c"elenchus"), c"/dev", Some(c"fuse.elenchus"), flags, Some(options))
}

/// The longest text that is written without an allocation.
const TEXT_MAX: usize = 128;

/// Writes a text to a kernel file in a single call, as required for user maps.
fn write_once(path: &CStr, text: fmt::Arguments<'_>) -> nix::Result<()> {
    let mut buffer = [0; TEXT_MAX];
    let file = fcntl::open(path, OFlag::O_WRONLY | OFlag::O_CLOEXEC, Mode::empty())?;
    write(&file, format_into(&mut buffer, text)?).map(drop)
}

/// Formats the text into this buffer.
fn format_into<'b>(buffer: &'b mut [u8; TEXT_MAX], text: fmt::Arguments<'_>) -> nix::Result<&'b [u8]> {
    let mut rest = &mut buffer[..];
    rest.write_fmt(text).map_err(|_| Errno::EOVERFLOW)?;
    let length = TEXT_MAX - rest.len();
    Ok(&buffer[..length])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_topmost_mount_of_elenchus_is_recognized() {
        let ours = "30 20 0:45 / /var/a\\040b rw,nosuid shared:5 master:2 - fuse.elenchus elenchus rw\n";
        let other = "31 30 0:46 / /var/a\\040b rw - tmpfs none rw\n";
        let is = |text: &str, point: &str| is_elenchus_disk(text.as_bytes(), Path::new(point));
        assert!(is(ours, "/var/a b"));
        assert!(is(&format!("{other}{ours}"), "/var/a b"));
        assert!(!is(&format!("{ours}{other}"), "/var/a b"));
        for (text, point) in
            [(ours, "/var/a"), (ours, "/var"), ("", "/"), ("a b c d /x - fuse.elenchus", "/y")]
        {
            assert!(!is(text, point), "{text:?} {point}");
        }
    }

    #[test]
    fn octal_escapes_are_decoded_and_invalid_ones_are_kept() {
        assert_eq!(decode_path(br"/a\040b\134\777\12"), OsStr::from_bytes(br"/a b\\777\12"));
    }

    #[test]
    fn an_unmount_without_a_mount_succeeds() {
        unmount(Path::new("/no/such/place")).expect("nothing to unmount");
        unmount(&std::env::temp_dir()).expect("no disk of Elenchus");
    }
}
