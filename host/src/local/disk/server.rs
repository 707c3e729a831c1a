//! Answers the FUSE requests of the kernel from the tree.
//!
//! All requests use one tree with one lock; only a delayed sync is answered later, by a thread of its own, so
//! that other requests do not wait. Nothing is cached except pages in the kernel: attributes and names are
//! requested again each time, and each `open` drops the pages of the file.
//!
//! Deliberately absent: locks (the kernel handles them for file systems that do not), extended attributes,
//! `copy_file_range` and `lseek` for holes (the kernel works without them).

use super::faults::{Delayed, FaultState, Sync};
use super::points::{Points, Side};
use super::tree::{Entry, NewEntry, Ownership, SyncKind, Tree};
use super::whole_syncs;
use elenchus_core::crash_point::FileOperation;
use fuser::{
    Errno, FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    InitFlags, KernelConfig, LockOwner, Mode, OpenFlags, Owner, ReplyAttr, ReplyCreate, ReplyData,
    ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, Request, SecurityContext,
    SetAttr, TimeOrNow, WriteFlags,
};
use nix::sys::stat::{FileStat, SFlag};
use nix::sys::time::TimeSpec;
use nix::unistd::UnlinkatFlags;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Attributes and names are not cached.
const TTL: Duration = Duration::ZERO;
/// No inode number is used for two files at once.
const GENERATION: Generation = Generation(0);
/// The longest write in one request, in bytes.
const WRITE_MAX: u32 = 1 << 20;

/// The state that the disk and the threads that serve it share.
#[derive(Debug)]
pub(super) struct State {
    tree: Mutex<Tree>,
    pub fault_state: FaultState,
    pub points: Points,
}

impl State {
    pub fn new(tree: Tree) -> State {
        State { tree: Mutex::new(tree), fault_state: FaultState::default(), points: Points::default() }
    }

    pub fn tree(&self) -> MutexGuard<'_, Tree> {
        self.tree.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes an inode, or a name in it, between the two crash points of that operation.
    fn change<T, E: Into<io::Error>>(
        &self,
        operation: FileOperation,
        (inode, name): (u64, Option<&OsStr>),
        act: impl FnOnce(&mut Tree) -> Result<T, E>,
    ) -> io::Result<T> {
        let path = self.tree().path(inode, name);
        let pass = |side| path.as_ref().map_or(Ok(()), |path| self.points.pass(side, operation, path));
        pass(Side::Before)?;
        let result = act(&mut self.tree()).map_err(Into::into)?;
        pass(Side::After).map(|()| result)
    }

    fn sync_now(&self, inode: u64, handle: u64, kind: SyncKind) -> io::Result<()> {
        let sync =
            |tree: &mut Tree| tree.sync_as(inode, kind).map(|()| tree.report_failed_sync(inode, handle));
        match self.change(FileOperation::Sync, (inode, None), sync) {
            Ok(reported) => Ok(reported?),
            Err(error) if error.raw_os_error() == Some(libc::EIO) => self.fail_sync(inode, handle),
            Err(error) => Err(error),
        }
    }

    fn fail_sync(&self, inode: u64, handle: u64) -> io::Result<()> {
        self.tree().fail_sync(inode, handle)?;
        Err(nix::errno::Errno::EIO.into())
    }

    /// Syncs a file, and replies, at once or (if syncs are slow) later.
    fn sync(
        self: &Arc<State>,
        inode: u64,
        handle: u64,
        kind: SyncKind,
        answer: impl FnOnce(io::Result<()>) + Send + 'static,
    ) {
        match self.fault_state.sync() {
            Sync::Immediate => answer(self.sync_now(inode, handle, kind)),
            Sync::Fails => answer(self.fail_sync(inode, handle)),
            // After a write to a file opened with O_DSYNC the kernel also asks for a sync, which then has
            // nothing to do: only the first of both takes the disk's time.
            Sync::Delayed(_) if self.tree().is_synced(inode) => answer(Ok(())),
            Sync::Delayed(slow) => {
                self.sync_later(slow, move |state| state.sync_now(inode, handle, kind), answer)
            }
        }
    }

    /// As [`State::sync`], for the whole disk.
    fn sync_all(self: &Arc<State>, answer: impl FnOnce(io::Result<()>) + Send + 'static) {
        match self.fault_state.sync() {
            Sync::Immediate => answer(self.tree().sync_all()),
            Sync::Fails => answer(Err(nix::errno::Errno::EIO.into())),
            Sync::Delayed(slow) => self.sync_later(slow, |state| state.tree().sync_all(), answer),
        }
    }

    fn sync_later(
        self: &Arc<State>,
        slow: Delayed,
        sync: impl FnOnce(&State) -> io::Result<()> + Send + 'static,
        answer: impl FnOnce(io::Result<()>) + Send + 'static,
    ) {
        let state = self.clone();
        let wait = move || {
            let has_power = state.fault_state.wait(slow);
            answer(if has_power { sync(&state) } else { Err(nix::errno::Errno::EIO.into()) });
        };
        // If no thread can be started, `answer` is dropped, and the reply in it then returns an error: the
        // kernel does not wait forever.
        let _ = std::thread::Builder::new().name("slow sync".to_owned()).spawn(wait);
    }
}

/// Implements the FUSE requests.
#[derive(Debug)]
pub(super) struct Server {
    state: Arc<State>,
    /// The entries of open directories, as they were when the listing began.
    listings: Mutex<Listings>,
}

#[derive(Debug, Default)]
struct Listings {
    last: u64,
    open: BTreeMap<u64, Vec<Entry>>,
}

impl Server {
    pub fn new(state: Arc<State>) -> Server {
        Server { state, listings: Mutex::default() }
    }

    fn tree(&self) -> MutexGuard<'_, Tree> {
        self.state.tree()
    }

    fn listings(&self) -> MutexGuard<'_, Listings> {
        self.listings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn make(
        &self,
        folder: INodeNo,
        name: &OsStr,
        entry_type: NewEntry,
        ownership: Ownership,
        reply: ReplyEntry,
    ) {
        let make = |tree: &mut Tree| tree.make(folder.0, name, entry_type, ownership);
        answer_entry(self.state.change(FileOperation::Create, (folder.0, Some(name)), make), reply);
    }

    fn remove(&self, folder: INodeNo, name: &OsStr, how: UnlinkatFlags, reply: ReplyEmpty) {
        let remove = |tree: &mut Tree| tree.remove(folder.0, name, how);
        answer(self.state.change(FileOperation::Unlink, (folder.0, Some(name)), remove), reply);
    }

    fn set(&self, inode: u64, changes: &SetAttr) -> io::Result<FileStat> {
        if let Some(mode) = changes.mode {
            self.tree().set_mode(inode, mode.bits().into())?;
        }
        if changes.uid.is_some() || changes.gid.is_some() {
            self.tree().set_owner(inode, changes.uid, changes.gid)?;
        }
        if let Some(size) = changes.size {
            self.state.fault_state.write(false)?;
            self.state.change(FileOperation::Truncate, (inode, None), |tree| tree.truncate(inode, size))?;
        }
        if changes.atime.is_some() || changes.mtime.is_some() {
            self.tree().set_times(inode, time(changes.atime), time(changes.mtime))?;
        }
        Ok(self.tree().attributes(inode)?)
    }
}

/// Extended attributes and `access` get the default answer, `ENOSYS`. The kernel checks permissions itself,
/// because of the mount option.
impl Filesystem for Server {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // These are optimizations only.
        let _ = config.add_capabilities(InitFlags::FUSE_PARALLEL_DIROPS);
        let _ = config.set_max_write(WRITE_MAX);
        // The parts of a large direct write arrive in order, so that its crash points are the same in every run.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        Ok(())
    }

    // ---- names ----------------------------------------------------------------------------------------

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        if name == whole_syncs::REQUEST {
            return self.state.sync_all(|result| reply.error(result.map_or_else(errno, |()| Errno::ENOENT)));
        }
        let found = self.tree().look_up(parent.0, name);
        answer_entry(found, reply);
    }

    fn forget(&self, _: &Request, inode: INodeNo, lookups: u64) {
        self.tree().forget(inode.0, lookups);
    }

    fn mknod(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        umask: Mode,
        device: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let special = |kind| NewEntry::Special(kind, u64::from(device));
        let entry_type = match kind {
            FileType::RegularFile => NewEntry::File,
            FileType::NamedPipe => special(SFlag::S_IFIFO),
            FileType::Socket => special(SFlag::S_IFSOCK),
            FileType::CharDevice => special(SFlag::S_IFCHR),
            FileType::BlockDevice => special(SFlag::S_IFBLK),
            FileType::Directory | FileType::Symlink => return reply.error(Errno::EINVAL),
        };
        self.make(parent, name, entry_type, ownership(owner, mode & !umask), reply);
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        self.make(parent, name, NewEntry::Folder, ownership(owner, mode & !umask), reply);
    }

    fn symlink(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let mode = Mode::from_bits_truncate(0o777);
        self.make(parent, name, NewEntry::Link(target.as_os_str()), ownership(owner, mode), reply);
    }

    fn link(&self, _: &Request, inode: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let link = |tree: &mut Tree| tree.link(inode.0, parent.0, name);
        answer_entry(self.state.change(FileOperation::Create, (parent.0, Some(name)), link), reply);
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.remove(parent, name, UnlinkatFlags::NoRemoveDir, reply);
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.remove(parent, name, UnlinkatFlags::RemoveDir, reply);
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: fuser::RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let flags = nix::fcntl::RenameFlags::from_bits_retain(flags.bits());
        let can_write = self.state.fault_state.can_write();
        let rename =
            |tree: &mut Tree| tree.rename((parent.0, name), (new_parent.0, new_name), flags, can_write);
        answer(self.state.change(FileOperation::Rename, (new_parent.0, Some(new_name)), rename), reply);
    }

    fn readlink(&self, _: &Request, inode: INodeNo, reply: ReplyData) {
        use std::os::unix::ffi::OsStrExt;
        match self.tree().read_link(inode.0) {
            Ok(target) => reply.data(target.as_bytes()),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        flags: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let made = self.state.change(FileOperation::Create, (parent.0, Some(name)), |tree| {
            match tree.make(parent.0, name, NewEntry::File, ownership(owner, mode & !umask)) {
                // It was created after the lookup of the kernel.
                Err(nix::errno::Errno::EEXIST) if flags.0 & libc::O_EXCL == 0 => tree.look_up(parent.0, name),
                made => made,
            }
        });
        match made {
            Ok(stat) => {
                let handle = FileHandle(self.tree().open_handle());
                reply.created(&TTL, &attributes(&stat), GENERATION, handle, FopenFlags::empty());
            }
            Err(error) => reply.error(errno(error)),
        }
    }

    // ---- directories --------------------------------------------------------------------------------------

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let mut listings = self.listings();
        listings.last += 1;
        reply.opened(FileHandle(listings.last), FopenFlags::empty());
    }

    fn readdir(
        &self,
        _: &Request,
        inode: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let mut listings = self.listings();
        // A listing that starts from the beginning is updated.
        if offset == 0 || !listings.open.contains_key(&handle.0) {
            match self.tree().list(inode.0) {
                Ok(entries) => drop(listings.open.insert(handle.0, entries)),
                Err(error) => return reply.error(errno(error)),
            }
        }
        // The kernel resolves `.` and `..` itself, but programs expect them in the list.
        let dots = [".", ".."].map(|dot| (inode.0, FileType::Directory, OsStr::new(dot)));
        let entries = listings.open[&handle.0].iter();
        let entries = entries.map(|entry| (entry.inode, file_type(entry.kind), entry.name.as_os_str()));
        for ((inode, kind, name), next) in dots.into_iter().chain(entries).zip(1..).skip(offset as usize) {
            if reply.add(INodeNo(inode), next, kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.listings().open.remove(&handle.0);
        reply.ok();
    }

    fn fsyncdir(&self, _: &Request, inode: INodeNo, handle: FileHandle, _: bool, reply: ReplyEmpty) {
        self.state.sync(inode.0, handle.0, SyncKind::Full, |result| answer(result, reply));
    }

    // ---- attributes -----------------------------------------------------------------------------------

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let found = self.tree().attributes(inode.0);
        answer_attributes(found, reply);
    }

    fn setattr(
        &self,
        _: &Request,
        inode: INodeNo,
        changes: SetAttr,
        _: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        answer_attributes(self.set(inode.0, &changes), reply);
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let room = match self.tree().room() {
            Ok(room) => room,
            Err(error) => return reply.error(errno(error)),
        };
        let (free, available) = if self.state.fault_state.is_full() {
            (0, 0)
        } else {
            (room.blocks_free(), room.blocks_available())
        };
        let sizes = (room.block_size() as u32, room.name_max() as u32, room.fragment_size() as u32);
        let files = (room.files(), room.files_free());
        reply.statfs(room.blocks(), free, available, files.0, files.1, sizes.0, sizes.1, sizes.2);
    }

    // ---- bytes ----------------------------------------------------------------------------------------

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        let handle = FileHandle(self.tree().open_handle());
        reply.opened(handle, FopenFlags::empty());
    }

    fn read(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let read = self.tree().read(inode.0, offset, size as usize);
        match read {
            Ok(bytes) => reply.data(&bytes),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn write(
        &self,
        _: &Request,
        inode: INodeNo,
        handle: FileHandle,
        offset: u64,
        data: &[u8],
        origin: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let length = data.len() as u32;
        let write = |tree: &mut Tree| {
            let size = tree.attributes(inode.0).map_or(0, |stat| stat.st_size as u64);
            let grows = offset.saturating_add(u64::from(length)) > size;
            // A write only reaches the page cache, so on a strict disk it is the sync that fails.
            if !tree.is_strict() || self.state.fault_state.is_full() {
                self.state.fault_state.write(grows)?;
            }
            tree.write(inode.0, offset, data)
        };
        // No program waits while the kernel writes mapped pages back. Failing that at a kill would lose them.
        let written = match origin.contains(WriteFlags::FUSE_WRITE_CACHE) {
            true => write(&mut self.tree()),
            false => self.state.change(FileOperation::Write, (inode.0, None), write),
        };
        let done = move |result: io::Result<()>| match result {
            Ok(()) => reply.written(length),
            Err(error) => reply.error(errno(error)),
        };
        // O_SYNC includes the bit of O_DSYNC.
        let kind = if flags.0 & libc::O_SYNC == libc::O_SYNC { SyncKind::Full } else { SyncKind::Data };
        match written {
            Ok(()) if flags.0 & libc::O_DSYNC != 0 => self.state.sync(inode.0, handle.0, kind, done),
            other => done(other),
        }
    }

    fn fsync(&self, _: &Request, inode: INodeNo, handle: FileHandle, only_data: bool, reply: ReplyEmpty) {
        let kind = if only_data { SyncKind::Data } else { SyncKind::Full };
        self.state.sync(inode.0, handle.0, kind, |result| answer(result, reply));
    }

    fn flush(&self, _: &Request, inode: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        // Unlike for `release`, the program that closes the file waits for the reply.
        let closed = self.tree().close(inode.0, self.state.fault_state.can_write());
        answer(closed, reply);
    }

    fn fallocate(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let frees = mode.contains(FallocateFlags::FALLOC_FL_PUNCH_HOLE);
        let allowed = self.state.fault_state.write(!frees).map_err(io::Error::from);
        let allocate = |tree: &mut Tree| tree.allocate(inode.0, mode.bits(), offset, length);
        let done =
            allowed.and_then(|()| self.state.change(FileOperation::Truncate, (inode.0, None), allocate));
        answer(done, reply);
    }
}

// ---- conversions ------------------------------------------------------------------------------------

fn errno(error: impl Into<io::Error>) -> Errno {
    Errno::from_i32(error.into().raw_os_error().unwrap_or(libc::EIO))
}

fn answer<E: Into<io::Error>>(result: Result<(), E>, reply: ReplyEmpty) {
    match result {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(errno(error)),
    }
}

fn answer_entry<E: Into<io::Error>>(result: Result<FileStat, E>, reply: ReplyEntry) {
    match result {
        Ok(stat) => reply.entry(&TTL, &attributes(&stat), GENERATION),
        Err(error) => reply.error(errno(error)),
    }
}

fn answer_attributes<E: Into<io::Error>>(result: Result<FileStat, E>, reply: ReplyAttr) {
    match result {
        Ok(stat) => reply.attr(&TTL, &attributes(&stat)),
        Err(error) => reply.error(errno(error)),
    }
}

fn ownership(owner: Owner, mode: Mode) -> Ownership {
    Ownership { mode: mode.bits().into(), user: owner.uid, group: owner.gid }
}

fn time(changes: Option<TimeOrNow>) -> TimeSpec {
    match changes {
        None => TimeSpec::UTIME_OMIT,
        Some(TimeOrNow::Now) => TimeSpec::UTIME_NOW,
        Some(TimeOrNow::SpecificTime(time)) => {
            TimeSpec::from_duration(time.duration_since(UNIX_EPOCH).unwrap_or_default())
        }
    }
}

fn instant(seconds: i64, nanoseconds: i64) -> SystemTime {
    let whole = Duration::from_secs(seconds.unsigned_abs());
    let time = if seconds < 0 { UNIX_EPOCH.checked_sub(whole) } else { UNIX_EPOCH.checked_add(whole) };
    time.unwrap_or(UNIX_EPOCH) + Duration::from_nanos(nanoseconds.unsigned_abs())
}

fn attributes(stat: &FileStat) -> FileAttr {
    FileAttr {
        ino: INodeNo(stat.st_ino),
        size: stat.st_size as u64,
        blocks: stat.st_blocks as u64,
        atime: instant(stat.st_atime, stat.st_atime_nsec),
        mtime: instant(stat.st_mtime, stat.st_mtime_nsec),
        ctime: instant(stat.st_ctime, stat.st_ctime_nsec),
        crtime: UNIX_EPOCH,
        kind: file_type(SFlag::from_bits_truncate(stat.st_mode & libc::S_IFMT)),
        perm: (stat.st_mode & 0o7777) as u16,
        nlink: stat.st_nlink as u32,
        uid: stat.st_uid,
        gid: stat.st_gid,
        rdev: stat.st_rdev as u32,
        blksize: stat.st_blksize as u32,
        flags: 0,
    }
}

fn file_type(kind: SFlag) -> FileType {
    match kind {
        SFlag::S_IFDIR => FileType::Directory,
        SFlag::S_IFLNK => FileType::Symlink,
        SFlag::S_IFIFO => FileType::NamedPipe,
        SFlag::S_IFSOCK => FileType::Socket,
        SFlag::S_IFCHR => FileType::CharDevice,
        SFlag::S_IFBLK => FileType::BlockDevice,
        _ => FileType::RegularFile,
    }
}
