//! The files in the data directory of a node: bytes are not durable at once, and names only unless the tree is strict.
//!
//! The durable state is the directory itself: all data that is not in memory here is there, and would be
//! there after a power loss. [`super`] describes which state that is, and why.
//!
//! Inode numbers are those of the real directory, except that of the root, which FUSE defines. A number
//! cannot be reused while the kernel knows it, because its descriptor is open here.

mod strict;

use super::names::UnsyncedNames;
use super::node::{Node, kind};
use super::undone::Undone;
use super::{Lost, Strictness};
use elenchus_core::fault::Loss;
use elenchus_core::random::Rng;
use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{AtFlags, FallocateFlags, OFlag, RenameFlags, fallocate, openat, readlinkat, renameat2};
use nix::sys::stat::{FchmodatFlags, FileStat, Mode, SFlag, fchmod, fchmodat, fstatat, mkdirat, mknodat};
use nix::sys::statvfs::{Statvfs, fstatvfs};
use nix::sys::time::TimeSpec;
use nix::unistd::{Gid, Uid, UnlinkatFlags, fchownat, getegid, geteuid, linkat, symlinkat, unlinkat};
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The inode number of the root in FUSE.
pub(super) const ROOT: u64 = 1;
/// How many unsynced bytes a tree may contain before it writes out the file with most of them, as a kernel
/// does when memory runs out.
const UNSYNCED_MAX: u64 = 256 << 20;

/// A data directory, with its durable and its unsynced part.
#[derive(Debug)]
pub(super) struct Tree {
    device: u64,
    nodes: BTreeMap<u64, Node>,
    /// The number of writes so far.
    writes: u64,
    /// The number of unsynced bytes of all files.
    unsynced: u64,
    strictness: Strictness,
    /// Whether `sync` and `syncfs` do not reach it.
    misses_whole_syncs: bool,
    names: UnsyncedNames,
    undone: Vec<Undone>,
    /// The number of files that were opened so far.
    handles: u64,
}

/// What a program asks of a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SyncKind {
    /// `fsync` or `O_SYNC`.
    Full,
    /// `fdatasync` or `O_DSYNC`, which leave out the metadata that reading the data does not need.
    Data,
}

/// The type of a new entry.
#[derive(Clone, Copy, Debug)]
pub(super) enum NewEntry<'a> {
    /// An empty file.
    File,
    /// An empty directory.
    Folder,
    /// A symbolic link to this target.
    Link(&'a OsStr),
    /// A pipe, socket or device.
    Special(SFlag, u64),
}

/// Owner and mode of a new entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ownership {
    pub mode: u32,
    pub user: u32,
    pub group: u32,
}

/// An entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub inode: u64,
    pub kind: SFlag,
    pub name: OsString,
}

impl Tree {
    /// The tree whose durable part is this directory, below any later mount on it.
    pub fn open(folder: &Path) -> io::Result<Tree> {
        let root = File::open(folder)?;
        let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        let root = Node::new(openat(&root, ".", flags, Mode::empty())?, SFlag::S_IFDIR);
        let device = root.attributes()?.st_dev;
        Ok(Tree {
            device,
            nodes: BTreeMap::from([(ROOT, root)]),
            writes: 0,
            unsynced: 0,
            strictness: Strictness::Lenient,
            misses_whole_syncs: false,
            names: UnsyncedNames::default(),
            undone: Vec::new(),
            handles: 0,
        })
    }

    fn node(&self, inode: u64) -> nix::Result<&Node> {
        self.nodes.get(&inode).ok_or(Errno::ESTALE)
    }

    fn node_mut(&mut self, inode: u64) -> nix::Result<&mut Node> {
        self.nodes.get_mut(&inode).ok_or(Errno::ESTALE)
    }

    /// Runs `act` on a file, and updates the number of unsynced bytes.
    fn with_file<T>(&mut self, inode: u64, act: impl FnOnce(&mut Node) -> io::Result<T>) -> io::Result<T> {
        let node = self.node_mut(inode)?;
        node.must_be_file()?;
        let before = node.unsynced.bytes();
        let result = act(node);
        let after = node.unsynced.bytes();
        self.unsynced = self.unsynced + after - before;
        result
    }

    // ---- names ----------------------------------------------------------------------------------------

    /// Looks up `name` in `folder`, and counts it as a lookup of the kernel.
    pub(crate) fn look_up(&mut self, folder: u64, name: &OsStr) -> nix::Result<FileStat> {
        let stat = self.find(folder, name)?;
        let is_known = self.nodes.contains_key(&stat.st_ino);
        let new = if is_known { None } else { Some(Node::open(&self.node(folder)?.file, name)?) };
        self.nodes.extend(new.map(|node| (stat.st_ino, node)));
        let node = self.node_mut(stat.st_ino)?;
        node.lookups += 1;
        node.attributes()
    }

    /// Like [`Tree::look_up`], without counting a lookup.
    fn find(&self, folder: u64, name: &OsStr) -> nix::Result<FileStat> {
        let stat = fstatat(&self.node(folder)?.file, name, AtFlags::AT_SYMLINK_NOFOLLOW)?;
        // Other file systems mounted within the directory are excluded: their inode numbers could collide.
        if stat.st_dev == self.device { Ok(stat) } else { Err(Errno::EXDEV) }
    }

    /// The kernel has forgotten this number of lookups.
    pub fn forget(&mut self, inode: u64, lookups: u64) {
        if let Some(node) = self.nodes.get_mut(&inode) {
            node.lookups = node.lookups.saturating_sub(lookups);
            self.release(inode);
        }
    }

    /// Drops an inode that the kernel does not know and that has no data to be lost.
    fn release(&mut self, inode: u64) {
        let Some(node) = self.nodes.get(&inode) else { return };
        let is_gone = node.attributes().is_ok_and(|stat| stat.st_nlink == 0);
        let is_needed = node.unsynced.bytes() > 0 || node.is_replaced;
        if inode != ROOT && node.lookups == 0 && (is_gone || !is_needed) {
            self.unsynced -= node.unsynced.bytes();
            self.nodes.remove(&inode);
        }
    }

    /// Creates an entry and looks it up.
    pub fn make(
        &mut self,
        folder: u64,
        name: &OsStr,
        entry_type: NewEntry,
        ownership: Ownership,
    ) -> nix::Result<FileStat> {
        let creation = self.prepare_creation((folder, name))?;
        let parent = &self.node(folder)?.file;
        let mode = Mode::from_bits_truncate(ownership.mode & 0o7777);
        match entry_type {
            NewEntry::File => {
                let flags = OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_RDWR | OFlag::O_CLOEXEC;
                drop(openat(parent, name, flags, mode)?);
            }
            NewEntry::Folder => mkdirat(parent, name, mode)?,
            NewEntry::Link(target) => symlinkat(target, parent, name)?,
            NewEntry::Special(kind, device) => mknodat(parent, name, kind, mode, device)?,
        }
        self.record(creation);
        let parent = &self.node(folder)?.file;
        let (user, group) = (Uid::from_raw(ownership.user), Gid::from_raw(ownership.group));
        if (user, group) != (geteuid(), getegid()) {
            fchownat(parent, name, Some(user), Some(group), AtFlags::AT_SYMLINK_NOFOLLOW)?;
        }
        if !matches!(entry_type, NewEntry::Link(_)) {
            // The umask of this process must not apply.
            fchmodat(parent, name, mode, FchmodatFlags::FollowSymlink)?;
        }
        self.look_up(folder, name)
    }

    /// Adds a name to an inode, and looks it up.
    pub fn link(&mut self, inode: u64, folder: u64, name: &OsStr) -> nix::Result<FileStat> {
        let creation = self.prepare_creation((folder, name))?;
        let (node, parent) = (self.node(inode)?, &self.node(folder)?.file);
        match linkat(&node.file, "", parent, name, AtFlags::AT_EMPTY_PATH) {
            // Without CAP_DAC_READ_SEARCH the kernel requires a path.
            Err(Errno::ENOENT | Errno::EPERM) => {
                let here = nix::fcntl::AT_FDCWD;
                linkat(here, node.path().as_str(), parent, name, AtFlags::AT_SYMLINK_FOLLOW)?;
            }
            other => other?,
        }
        self.record(creation);
        self.look_up(folder, name)
    }

    /// Removes a name.
    pub fn remove(&mut self, folder: u64, name: &OsStr, how: UnlinkatFlags) -> nix::Result<()> {
        let inode = self.find(folder, name)?.st_ino;
        let removal = self.prepare_removal((folder, name))?;
        unlinkat(&self.node(folder)?.file, name, how)?;
        self.record(removal);
        self.release(inode);
        Ok(())
    }

    /// Renames. A file that replaces another one is first written out, unless `can_write` forbids it.
    pub fn rename(
        &mut self,
        from: (u64, &OsStr),
        to: (u64, &OsStr),
        flags: RenameFlags,
        can_write: bool,
    ) -> io::Result<()> {
        let source = self.find(from.0, from.1)?.st_ino;
        let target = match self.find(to.0, to.1) {
            Ok(stat) => Some(stat.st_ino),
            Err(Errno::ENOENT) => None,
            Err(error) => return Err(error.into()),
        };
        let replaces = target.is_some() && !flags.contains(RenameFlags::RENAME_NOREPLACE);
        if replaces && can_write && self.nodes.get(&source).is_some_and(|node| node.unsynced.bytes() > 0) {
            self.write_out_replacement(source)?;
        }
        // If both names have the same file, a rename does nothing.
        let rename = self.prepare_rename(from, to, flags)?.filter(|_| target != Some(source));
        renameat2(&self.node(from.0)?.file, from.1, &self.node(to.0)?.file, to.1, flags)?;
        self.record(rename);
        if let Some(target) = target {
            self.release(target);
        }
        Ok(())
    }

    /// Does what ext4's `auto_da_alloc` does. A strict tree only remembers that it would.
    fn write_out_replacement(&mut self, inode: u64) -> io::Result<()> {
        if !self.is_strict() {
            return self.sync(inode);
        }
        self.node_mut(inode)?.is_replacement = true;
        Ok(())
    }

    /// The path of an inode, or of a name in it, relative to the root; `None` if it was unlinked.
    pub fn path(&self, inode: u64, name: Option<&OsStr>) -> Option<PathBuf> {
        let absolute = |inode| {
            let node = self.node(inode).ok().filter(|node| !is_unlinked(node))?;
            std::fs::read_link(node.path()).ok()
        };
        let mut path = absolute(inode)?.strip_prefix(absolute(ROOT)?).ok()?.to_owned();
        path.extend(name.or((inode == ROOT).then_some(".".as_ref())));
        Some(path)
    }

    /// The target of a symbolic link.
    pub fn read_link(&self, inode: u64) -> nix::Result<OsString> {
        readlinkat(&self.node(inode)?.file, "")
    }

    /// All entries of a directory except `.` and `..`: to look at `..` of a directory directly below the root
    /// would lead to the mount on the root, which this process serves.
    pub fn list(&self, inode: u64) -> nix::Result<Vec<Entry>> {
        let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        let mut folder = Dir::openat(&self.node(inode)?.file, ".", flags, Mode::empty())?;
        let mut entries = vec![];
        for entry in folder.iter() {
            let entry = entry?;
            let name = OsString::from_vec(entry.file_name().to_bytes().to_vec());
            if name == "." || name == ".." {
                continue;
            }
            let stat = match fstatat(&self.node(inode)?.file, name.as_os_str(), AtFlags::AT_SYMLINK_NOFOLLOW)
            {
                Ok(stat) => stat,
                // It was removed meanwhile.
                Err(Errno::ENOENT) => continue,
                Err(error) => return Err(error),
            };
            entries.push(Entry { inode: entry.ino(), kind: kind(&stat), name });
        }
        entries.sort_by(|one, other| one.name.as_bytes().cmp(other.name.as_bytes()));
        Ok(entries)
    }

    // ---- attributes -----------------------------------------------------------------------------------

    /// The attributes of an inode, as programs see them.
    pub fn attributes(&self, inode: u64) -> nix::Result<FileStat> {
        self.node(inode)?.attributes()
    }

    /// Changes its mode.
    pub fn set_mode(&mut self, inode: u64, mode: u32) -> nix::Result<()> {
        let (node, mode) = (self.node(inode)?, Mode::from_bits_truncate(mode & 0o7777));
        match node.kind {
            SFlag::S_IFREG | SFlag::S_IFDIR => fchmod(&node.file, mode),
            _ => fchmodat(nix::fcntl::AT_FDCWD, node.path().as_str(), mode, FchmodatFlags::FollowSymlink),
        }
    }

    /// Changes its owner.
    pub(crate) fn set_owner(&mut self, inode: u64, user: Option<u32>, group: Option<u32>) -> nix::Result<()> {
        let (user, group) = (user.map(Uid::from_raw), group.map(Gid::from_raw));
        fchownat(&self.node(inode)?.file, "", user, group, AtFlags::AT_EMPTY_PATH)
    }

    /// Changes its times.
    pub(crate) fn set_times(
        &mut self,
        inode: u64,
        accessed: TimeSpec,
        modified: TimeSpec,
    ) -> nix::Result<()> {
        self.node_mut(inode)?.set_times(accessed, modified)
    }

    /// The file system of the durable part.
    pub fn room(&self) -> nix::Result<Statvfs> {
        fstatvfs(self.node(ROOT)?.file.as_fd())
    }

    // ---- bytes ----------------------------------------------------------------------------------------

    /// Reads the content that programs see.
    pub fn read(&self, inode: u64, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let node = self.node(inode)?;
        node.must_be_file()?;
        node.unsynced.read(&node.file, offset, length)
    }

    /// Writes; the bytes are not durable yet.
    pub fn write(&mut self, inode: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if offset.checked_add(bytes.len() as u64).is_none_or(|end| end > i64::MAX as u64) {
            return Err(Errno::EFBIG.into());
        }
        self.writes += 1;
        let number = self.writes;
        self.with_file(inode, |node| {
            node.unsynced.write(offset, bytes, number);
            node.modified = Some(SystemTime::now());
            Ok(())
        })?;
        while self.unsynced > UNSYNCED_MAX {
            let most = self.nodes.iter().max_by_key(|(_, node)| node.unsynced.bytes());
            let Some(inode) = most.map(|(inode, _)| *inode) else { break };
            self.sync(inode)?;
        }
        Ok(())
    }

    /// Whether a sync has nothing to write or to report.
    pub(crate) fn is_synced(&self, inode: u64) -> bool {
        self.node(inode).is_ok_and(|node| node.unsynced.bytes() == 0 && node.failed_sync.is_none())
            && self.names.is_synced(&self.lineage(inode))
    }

    /// Makes the bytes of a file durable, or the names in a directory, and on most disks the path that leads to it.
    pub fn sync(&mut self, inode: u64) -> io::Result<()> {
        self.sync_as(inode, SyncKind::Full)
    }

    /// As [`Tree::sync`], for either kind of call.
    pub(crate) fn sync_as(&mut self, inode: u64, kind: SyncKind) -> io::Result<()> {
        let covers_renames = kind == SyncKind::Full || !self.node(inode)?.is_only_overwritten();
        self.names.sync(&self.lineage(inode), self.strictness, covers_renames);
        if self.node(inode)?.must_be_file().is_err() {
            return Ok(());
        }
        self.with_file(inode, Node::sync)?;
        self.release(inode);
        Ok(())
    }

    /// Truncates or extends a file, durably.
    pub fn truncate(&mut self, inode: u64, length: u64) -> io::Result<()> {
        self.with_file(inode, |node| {
            node.unsynced.truncate(&node.file, length)?;
            node.modified = None;
            node.is_replaced |= length == 0;
            node.is_resized = true;
            Ok(())
        })
    }

    /// Allocates space, or punches a hole, durably.
    pub(crate) fn allocate(&mut self, inode: u64, mode: i32, offset: u64, length: u64) -> io::Result<()> {
        let end = offset.checked_add(length).filter(|end| *end <= i64::MAX as u64).ok_or(Errno::EFBIG)?;
        let flags = FallocateFlags::from_bits(mode).ok_or(Errno::EOPNOTSUPP)?;
        let (keep, punch, zero) = (
            FallocateFlags::FALLOC_FL_KEEP_SIZE,
            FallocateFlags::FALLOC_FL_PUNCH_HOLE,
            FallocateFlags::FALLOC_FL_ZERO_RANGE,
        );
        self.with_file(inode, |node| {
            node.is_resized = true;
            if flags == FallocateFlags::empty() {
                // A hole reads like allocated space, and uses none.
                let durable = node.file.metadata()?.len();
                if end > durable { node.file.set_len(end) } else { Ok(()) }
            } else if flags == keep {
                Ok(())
            } else if flags == keep | punch || flags == zero || flags == zero | keep {
                fallocate(&node.file, flags, offset as i64, length as i64)?;
                node.unsynced.discard(offset, end);
                Ok(())
            } else {
                Err(Errno::EOPNOTSUPP.into())
            }
        })
    }

    /// Called when a descriptor of the file is closed: a file that was truncated to zero and written again is
    /// written out, unless `can_write` forbids it.
    pub fn close(&mut self, inode: u64, can_write: bool) -> io::Result<()> {
        match self.nodes.get(&inode) {
            Some(node) if node.is_replaced && can_write => self.write_out_replacement(inode),
            _ => Ok(()),
        }
    }

    // ---- the end --------------------------------------------------------------------------------------

    /// Makes everything durable.
    pub fn sync_all(&mut self) -> io::Result<()> {
        self.sync_names();
        let inodes: Vec<u64> = self.nodes.keys().copied().collect();
        inodes.into_iter().try_for_each(|inode| self.sync(inode))
    }

    /// Makes some unsynced pages of each file durable, and the names up to some change.
    pub(crate) fn write_back_some(&mut self, rng: &mut Rng) -> io::Result<()> {
        if self.is_strict() {
            self.names.keep_oldest(rng.between(0, self.names.count() as u64) as usize);
        }
        let mut dirty = self.nodes.values().filter(|node| node.unsynced.bytes() > 0);
        dirty.try_for_each(|node| node.unsynced.write_back_some(&node.file, rng))
    }

    /// Discards unsynced data. Returns how much was lost, and the inodes concerned.
    pub fn lose(&mut self, loss: Loss) -> io::Result<(Lost, Vec<u64>)> {
        self.note_lost_replacements();
        let newest = self.nodes.iter().filter(|(_, node)| !is_unlinked(node));
        let newest = newest.max_by_key(|(_, node)| node.unsynced.last()).map(|(inode, _)| *inode);
        let (mut lost, mut inodes) = (Lost::default(), vec![]);
        for (inode, node) in &mut self.nodes {
            node.modified = None;
            node.is_replaced = false;
            node.is_replacement = false;
            if node.unsynced.bytes() == 0 {
                continue;
            }
            let bytes = match loss {
                Loss::Torn if newest == Some(*inode) => node.unsynced.tear(&node.file)?,
                Loss::Torn | Loss::Unsynced => node.unsynced.lose(),
            };
            inodes.push(*inode);
            // A file without a name would be lost anyway.
            if bytes > 0 && !is_unlinked(node) {
                lost.bytes += bytes;
                lost.files += 1;
            }
        }
        self.unsynced = 0;
        inodes.iter().for_each(|inode| self.release(*inode));
        self.lose_names(loss)?;
        Ok((lost, inodes))
    }
}

fn is_unlinked(node: &Node) -> bool {
    node.attributes().is_ok_and(|stat| stat.st_nlink == 0)
}
