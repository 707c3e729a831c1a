//! Copies a directory exactly, as a database or an overlay needs it.

use nix::errno::Errno;
use nix::sys::stat::{Mode, SFlag, mknod};
use std::fs::{self, File, FileType};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown, lchown, symlink};
use std::path::Path;

/// The kernel's limit for one extended attribute, and for the list of their names.
const ATTRIBUTE_BYTES_MAX: usize = 64 << 10;

/// Copies a file or a directory to a path that does not exist yet, with its owners, modes, extended attributes and times
/// of modification. It follows no link, and hard links become separate files.
pub fn copy(from: &Path, to: &Path) -> io::Result<()> {
    copy_entry(from, from.symlink_metadata()?.file_type(), to)
}

fn copy_entry(from: &Path, kind: FileType, to: &Path) -> io::Result<()> {
    if kind.is_file() {
        let mut original = File::open(from)?;
        let mut copy = File::create_new(to)?;
        io::copy(&mut original, &mut copy)?;
        return copy_metadata(&original, &copy);
    }
    if kind.is_dir() {
        fs::create_dir(to)?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            copy_entry(&entry.path(), entry.file_type()?, &to.join(entry.file_name()))?;
        }
        return copy_metadata(&File::open(from)?, &File::open(to)?);
    }
    let original = from.symlink_metadata()?;
    if kind.is_symlink() {
        symlink(fs::read_link(from)?, to)?;
    } else {
        // An overlay marks a deleted file with a device.
        let mode = original.mode() as libc::mode_t;
        let kind = SFlag::from_bits_truncate(mode & libc::S_IFMT);
        mknod(to, kind, Mode::from_bits_truncate(mode), original.rdev() as libc::dev_t)?;
    }
    lchown(to, Some(original.uid()), Some(original.gid()))
}

fn copy_metadata(original: &File, copy: &File) -> io::Result<()> {
    let metadata = original.metadata()?;
    // A change of the owner clears some attributes, and some bits of the mode.
    fchown(copy, Some(metadata.uid()), Some(metadata.gid()))?;
    copy_attributes(original, copy)?;
    copy.set_modified(metadata.modified()?)?;
    copy.set_permissions(metadata.permissions())
}

/// An overlay uses them to mark a directory that was replaced or renamed.
#[cfg(target_os = "linux")]
fn copy_attributes(original: &File, copy: &File) -> io::Result<()> {
    use std::ffi::CStr;
    use std::os::fd::AsRawFd;
    let from = original.as_raw_fd();
    // SAFETY: `filled` passes a buffer with its size.
    let names = match filled(|buffer, size| unsafe { libc::flistxattr(from, buffer.cast(), size) }) {
        Err(Errno::EOPNOTSUPP) => return Ok(()),
        names => names?,
    };
    let names = names.split_inclusive(|byte| *byte == 0).flat_map(CStr::from_bytes_with_nul);
    // The kernel labels each new file itself.
    for name in names.filter(|name| *name != c"security.selinux") {
        // SAFETY: the name ends with a nul, and `filled` passes a buffer with its size.
        let value =
            filled(|buffer, size| unsafe { libc::fgetxattr(from, name.as_ptr(), buffer.cast(), size) })?;
        // SAFETY: the name ends with a nul, and the value has this length.
        Errno::result(unsafe {
            libc::fsetxattr(copy.as_raw_fd(), name.as_ptr(), value.as_ptr().cast(), value.len(), 0)
        })?;
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn copy_attributes(_original: &File, _copy: &File) -> io::Result<()> {
    Ok(())
}

/// What a system call writes into a buffer. With the size 0, it only says how much that is.
fn filled(call: impl Fn(*mut u8, usize) -> isize) -> nix::Result<Vec<u8>> {
    if Errno::result(call(std::ptr::null_mut(), 0))? == 0 {
        return Ok(Vec::new());
    }
    let mut buffer = vec![0; ATTRIBUTE_BYTES_MAX];
    let length = Errno::result(call(buffer.as_mut_ptr(), buffer.len()))?;
    buffer.truncate(length.cast_unsigned());
    Ok(buffer)
}
