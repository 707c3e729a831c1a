//! A file, directory or other inode: an open descriptor of its durable part, and its unsynced data.

use super::unsynced::{DurableFile, Unsynced};
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, openat};
use nix::sys::stat::{FileStat, Mode, SFlag, fstat, fstatat, futimens, utimensat};
use nix::sys::time::TimeSpec;
use nix::unistd::{Whence, lseek};
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::time::{SystemTime, UNIX_EPOCH};

/// An inode of the tree.
#[derive(Debug)]
pub(super) struct Node {
    /// Files are opened for reading and writing, directories for reading, all others with `O_PATH`.
    pub file: File,
    pub kind: SFlag,
    /// The lookup count of the kernel.
    pub lookups: u64,
    pub unsynced: Unsynced,
    /// The time of the last unsynced write.
    pub modified: Option<SystemTime>,
    /// Whether it was truncated to zero since it was last synced: then closing it writes it out.
    pub is_replaced: bool,
    /// Whether only a strict disk has left it unsynced when it replaced other contents.
    pub is_replacement: bool,
    /// Whether it was truncated or preallocated since it was last synced.
    pub is_resized: bool,
    pub failed_sync: Option<FailedSync>,
}

/// The last sync that dropped dirty pages.
#[derive(Debug)]
pub(super) struct FailedSync {
    /// The latest handle at that time.
    pub last_handle: u64,
    /// The handles that have had the error.
    pub told: Vec<u64>,
}

impl Node {
    /// Opens the entry `name` of `folder`.
    pub fn open(folder: &File, name: &OsStr) -> nix::Result<Node> {
        let kind = kind(&fstatat(folder, name, AtFlags::AT_SYMLINK_NOFOLLOW)?);
        let access = match kind {
            SFlag::S_IFREG => OFlag::O_RDWR | OFlag::O_NONBLOCK,
            SFlag::S_IFDIR => OFlag::O_RDONLY | OFlag::O_DIRECTORY,
            _ => OFlag::O_PATH,
        };
        let flags = access | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        Ok(Node::new(openat(folder, name, flags, Mode::empty())?, kind))
    }

    /// The inode of this descriptor.
    pub fn new(fd: OwnedFd, kind: SFlag) -> Node {
        let unsynced = Unsynced::default();
        Node {
            file: fd.into(),
            kind,
            lookups: 0,
            unsynced,
            modified: None,
            is_replaced: false,
            is_replacement: false,
            is_resized: false,
            failed_sync: None,
        }
    }

    /// Its attributes, as programs see them.
    pub fn attributes(&self) -> nix::Result<FileStat> {
        let mut stat = fstat(&self.file)?;
        if self.kind == SFlag::S_IFREG {
            stat.st_size = self.unsynced.size(stat.st_size as u64) as i64;
            stat.st_blocks += self.unsynced.bytes().div_ceil(512) as i64;
        }
        if let Some(modified) = self.modified.and_then(|time| time.duration_since(UNIX_EPOCH).ok()) {
            stat.st_mtime = modified.as_secs() as i64;
            stat.st_mtime_nsec = i64::from(modified.subsec_nanos());
        }
        Ok(stat)
    }

    /// An error unless it is a regular file.
    pub(crate) fn must_be_file(&self) -> nix::Result<()> {
        match self.kind {
            SFlag::S_IFREG => Ok(()),
            SFlag::S_IFDIR => Err(Errno::EISDIR),
            _ => Err(Errno::EINVAL),
        }
    }

    /// Whether a sync would only overwrite blocks that it has, for which a file system needs no journal commit.
    pub(crate) fn is_only_overwritten(&self) -> bool {
        if self.kind != SFlag::S_IFREG || self.is_resized {
            return false;
        }
        let Ok(length) = self.file.length() else { return false };
        let has_hole = lseek(&self.file, 0, Whence::SeekHole) != Ok(length as i64);
        !has_hole && self.unsynced.size(length) == length
    }

    /// Makes its data durable.
    pub fn sync(&mut self) -> io::Result<()> {
        self.is_replaced = false;
        self.is_replacement = false;
        self.is_resized = false;
        if self.unsynced.bytes() == 0 {
            return Ok(());
        }
        self.unsynced.sync(&self.file)?;
        if let Some(since) = self.modified.take().and_then(|time| time.duration_since(UNIX_EPOCH).ok()) {
            // Otherwise the modification time would change to that of the sync.
            futimens(&self.file, &TimeSpec::UTIME_OMIT, &TimeSpec::from_duration(since))?;
        }
        Ok(())
    }

    /// Sets its times, where given.
    pub(crate) fn set_times(&mut self, accessed: TimeSpec, modified: TimeSpec) -> nix::Result<()> {
        if modified != TimeSpec::UTIME_OMIT {
            self.modified = None;
        }
        if matches!(self.kind, SFlag::S_IFREG | SFlag::S_IFDIR) {
            return futimens(&self.file, &accessed, &modified);
        }
        let follow = nix::sys::stat::UtimensatFlags::FollowSymlink;
        utimensat(nix::fcntl::AT_FDCWD, self.path().as_str(), &accessed, &modified, follow)
    }

    /// A path for system calls that accept no `O_PATH` descriptor.
    pub fn path(&self) -> String {
        descriptor_path(&self.file)
    }
}

pub(super) fn descriptor_path(file: &File) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
}

/// The file type.
pub(super) fn kind(stat: &FileStat) -> SFlag {
    SFlag::from_bits_truncate(stat.st_mode & libc::S_IFMT)
}

impl DurableFile for File {
    fn length(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read(&self, mut buffer: &mut [u8], mut offset: u64) -> io::Result<()> {
        while !buffer.is_empty() {
            match self.read_at(buffer, offset) {
                Ok(0) => break,
                Ok(length) => {
                    buffer = &mut buffer[length..];
                    offset += length as u64;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn write(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.set_len(length)
    }
}
