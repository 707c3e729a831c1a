//! The changes to names that a strict disk has not made durable yet.
//!
//! A change is made in the real directory at once, and a power loss undoes it. The changes of one directory become
//! durable in their order, and a rename is atomic. POSIX makes a change durable only by a sync of its directory. ext4,
//! XFS and Btrfs also do so by a sync of the file that it names, or of one below it.

use super::Strictness;
use super::node::{Node, descriptor_path};
use super::undone::{OnExt4, Undone};
use nix::fcntl::{AT_FDCWD, AtFlags, RenameFlags, readlinkat, renameat2};
use nix::sys::stat::{Mode, SFlag, fstatat, mknod};
use nix::unistd::linkat;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, lchown, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Removed files stay open until their removal is durable. Beyond these limits the oldest changes become durable.
const CHANGES_MAX: usize = 256;
const REMOVED_BYTES_MAX: u64 = 256 << 20;
/// The default of ext4's mount option `commit`.
const EXT4_COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// A name in a directory.
#[derive(Debug)]
pub(super) struct Name {
    directory: Arc<File>,
    /// The inode number of the directory.
    parent: u64,
    name: OsString,
}

#[derive(Debug)]
pub(super) enum Change {
    Create(Name),
    Remove(Name, Node),
    Rename { from: Name, to: Name, replaced: Option<Node> },
    Exchange(Name, Name),
}

#[derive(Debug)]
struct Pending {
    change: Change,
    description: String,
    /// The inodes that it has given a name.
    named: Vec<u64>,
    /// Whether only the rule of POSIX keeps it from being durable.
    is_kept_by_linux: bool,
    made: Instant,
    removed_bytes: u64,
}

#[derive(Debug, Default)]
pub(super) struct UnsyncedNames {
    /// The oldest comes first.
    pending: VecDeque<Pending>,
    last_sync: Option<Instant>,
}

impl Change {
    fn names(&self) -> [&Name; 2] {
        match self {
            Change::Create(name) | Change::Remove(name, _) => [name, name],
            Change::Rename { from, to, .. } | Change::Exchange(from, to) => [from, to],
        }
    }

    fn is_in(&self, directory: u64) -> bool {
        self.names().iter().any(|name| name.parent == directory)
    }

    /// The inodes that it has just given a name.
    fn named(&self) -> Vec<u64> {
        let names = match self {
            Change::Create(name) | Change::Rename { to: name, .. } => vec![name],
            Change::Exchange(first, second) => vec![first, second],
            Change::Remove(..) => Vec::new(),
        };
        let stat = |name: &Name| fstatat(&*name.directory, &*name.name, AtFlags::AT_SYMLINK_NOFOLLOW).ok();
        names.into_iter().filter_map(stat).map(|stat| stat.st_ino).collect()
    }

    fn removed(&self) -> Option<&Node> {
        match self {
            Change::Remove(_, removed) => Some(removed),
            Change::Rename { replaced, .. } => replaced.as_ref(),
            Change::Create(_) | Change::Exchange(..) => None,
        }
    }

    /// Whether it relies on earlier changes in other directories: one that was created for it, or emptied for it.
    fn spans_directories(&self) -> bool {
        let [from, to] = self.names();
        from.parent != to.parent || self.removed().is_some_and(|node| node.kind == SFlag::S_IFDIR)
    }
}

impl UnsyncedNames {
    /// All names of a directory share one descriptor.
    pub fn name(&self, parent: u64, directory: &File, name: &OsStr) -> io::Result<Name> {
        let mut known = self.pending.iter().flat_map(|pending| pending.change.names());
        let directory = match known.find(|known| known.parent == parent) {
            Some(known) => known.directory.clone(),
            None => Arc::new(directory.try_clone()?),
        };
        Ok(Name { directory, parent, name: name.to_owned() })
    }

    pub fn push(&mut self, change: Change, description: String) {
        let removed = change.removed().and_then(|node| node.file.metadata().ok());
        let removed_bytes = removed.map_or(0, |metadata| metadata.len());
        let named = change.named();
        let made = Instant::now();
        self.pending.push_back(Pending {
            change,
            description,
            named,
            is_kept_by_linux: false,
            made,
            removed_bytes,
        });
        while self.pending.len() > CHANGES_MAX || self.removed_bytes() > REMOVED_BYTES_MAX {
            self.pending.pop_front();
        }
    }

    fn removed_bytes(&self) -> u64 {
        self.pending.iter().map(|pending| pending.removed_bytes).sum()
    }

    pub fn count(&self) -> usize {
        self.pending.len()
    }

    /// Whether a sync of the first of these inodes, which the others contain, would change nothing.
    pub fn is_synced(&self, lineage: &[u64]) -> bool {
        self.pending.iter().all(|pending| !pending.change.is_in(lineage[0]))
            && self.naming(lineage, true).is_empty()
    }

    /// A program has synced the first of these inodes. The others are the directories above it.
    ///
    /// ext4 skips its journal for an `fdatasync` of overwritten blocks, unless the file is new. Such a sync does not
    /// cover renames.
    pub fn sync(&mut self, lineage: &[u64], strictness: Strictness, covers_renames: bool) {
        self.last_sync = Some(Instant::now());
        let mut durable = self.naming(lineage, covers_renames);
        if strictness == Strictness::Posix {
            durable.iter().for_each(|index| self.pending[*index].is_kept_by_linux = true);
            durable.clear();
        }
        durable.extend((0..self.count()).filter(|index| self.pending[*index].change.is_in(lineage[0])));
        self.keep(&durable);
    }

    /// The positions of the changes that have named these inodes, or a directory in which one has a new name.
    fn naming(&self, inodes: &[u64], with_renames: bool) -> BTreeSet<usize> {
        let mut inodes = BTreeSet::from_iter(inodes.iter().copied());
        let mut positions = BTreeSet::new();
        for (position, pending) in self.pending.iter().enumerate().rev() {
            let counts = with_renames || matches!(pending.change, Change::Create(_));
            if counts && pending.named.iter().any(|inode| inodes.contains(inode)) {
                positions.insert(position);
                inodes.extend(pending.change.names().map(|name| name.parent));
            }
        }
        positions
    }

    /// Makes the changes at these positions durable, with the earlier ones that they rely on.
    fn keep(&mut self, positions: &BTreeSet<usize>) {
        let mut directories = BTreeSet::new();
        for position in (0..self.count()).rev() {
            let change = &self.pending[position].change;
            let parents = change.names().map(|name| name.parent);
            if !positions.contains(&position) && !parents.iter().any(|parent| directories.contains(parent)) {
                continue;
            }
            if change.spans_directories() {
                return self.keep_oldest(position + 1);
            }
            directories.extend(parents);
            self.pending.remove(position);
        }
    }

    /// Makes so many changes durable.
    pub fn keep_oldest(&mut self, count: usize) {
        self.pending.drain(..count);
    }

    pub fn keep_all(&mut self) {
        self.pending.clear();
    }

    /// Undoes all changes, and returns them with the latest first.
    pub fn lose(&mut self) -> io::Result<Vec<Undone>> {
        let mut rollback = Rollback::default();
        let mut undone = Vec::new();
        // Their descriptors stay open until the end, so that no copy gets one of their inode numbers.
        let all = std::mem::take(&mut self.pending);
        for Pending { change, description, made, is_kept_by_linux, .. } in all.iter().rev() {
            rollback.undo(change)?;
            let is_committed = self.last_sync > Some(*made) || made.elapsed() > EXT4_COMMIT_INTERVAL;
            let on_ext4 = match (is_kept_by_linux, is_committed) {
                (true, _) => OnExt4::Kept,
                (false, true) => OnExt4::Committed,
                (false, false) => OnExt4::AlsoLost,
            };
            undone.push(Undone { operation: description.clone(), on_ext4 });
        }
        Ok(undone)
    }
}

/// An inode without a name cannot get one again, so a copy takes its place.
#[derive(Default)]
struct Rollback {
    /// By the inode number of the original.
    copies: BTreeMap<u64, Node>,
}

impl Rollback {
    fn undo(&mut self, change: &Change) -> io::Result<()> {
        match change {
            Change::Create(name) => remove(&self.path(name)),
            Change::Remove(name, removed) => self.restore(name, removed),
            Change::Rename { from, to, replaced } => {
                self.rename(to, from, RenameFlags::empty())?;
                replaced.iter().try_for_each(|replaced| self.restore(to, replaced))
            }
            Change::Exchange(from, to) => self.rename(to, from, RenameFlags::RENAME_EXCHANGE),
        }
    }

    fn directory<'a>(&'a self, name: &'a Name) -> &'a File {
        self.copies.get(&name.parent).map_or(&*name.directory, |copy| &copy.file)
    }

    /// It leads to the real directory, below the mount.
    fn path(&self, name: &Name) -> PathBuf {
        Path::new(&descriptor_path(self.directory(name))).join(&name.name)
    }

    fn rename(&self, from: &Name, to: &Name, flags: RenameFlags) -> io::Result<()> {
        Ok(renameat2(self.directory(from), &*from.name, self.directory(to), &*to.name, flags)?)
    }

    fn restore(&mut self, name: &Name, removed: &Node) -> io::Result<()> {
        let inode = removed.file.metadata()?.ino();
        let node = self.copies.get(&inode).unwrap_or(removed);
        let path = self.path(name);
        if node.kind != SFlag::S_IFDIR && node.file.metadata()?.nlink() > 0 {
            return Ok(linkat(AT_FDCWD, &*node.path(), AT_FDCWD, &path, AtFlags::AT_SYMLINK_FOLLOW)?);
        }
        copy(node, &path)?;
        self.copies.insert(inode, Node::open(self.directory(name), &name.name)?);
        Ok(())
    }
}

fn copy(node: &Node, path: &Path) -> io::Result<()> {
    let metadata = node.file.metadata()?;
    match node.kind {
        SFlag::S_IFREG => {
            let mut copy = File::create_new(path)?;
            io::copy(&mut File::open(node.path())?, &mut copy)?;
            copy.set_modified(metadata.modified()?)?;
        }
        SFlag::S_IFDIR => fs::create_dir(path)?,
        SFlag::S_IFLNK => symlink(readlinkat(&node.file, "")?, path)?,
        kind => mknod(path, kind, Mode::empty(), metadata.rdev())?,
    }
    lchown(path, Some(metadata.uid()), Some(metadata.gid()))?;
    if node.kind == SFlag::S_IFLNK { Ok(()) } else { fs::set_permissions(path, metadata.permissions()) }
}

#[expect(
    clippy::disallowed_methods,
    reason = "the node created the directory and its entries during the trial"
)]
fn remove(path: &Path) -> io::Result<()> {
    if path.symlink_metadata()?.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }
}
