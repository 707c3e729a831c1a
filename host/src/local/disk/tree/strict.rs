//! What a strict tree does beyond the usual one.

use super::{ROOT, Tree, is_unlinked};
use crate::local::disk::Strictness;
use crate::local::disk::names::{Change, Name};
use crate::local::disk::node::{FailedSync, Node};
use crate::local::disk::points::without_numbers;
use crate::local::disk::undone::{OnExt4, Undone};
use elenchus_core::fault::Loss;
use nix::errno::Errno;
use nix::fcntl::RenameFlags;
use std::ffi::OsStr;
use std::io;

/// The most distinct losses that are kept until they are asked for.
const UNDONE_MAX: usize = 12;

/// A directory and a name in it.
type Location<'n> = (u64, &'n OsStr);

/// A change that is about to be made, with its description; `None` if it will be durable at once.
type Prepared = Option<(Change, String)>;

impl Tree {
    /// Applies these rules from now on.
    pub(crate) fn set_strictness(&mut self, strictness: Strictness) {
        self.strictness = strictness;
    }

    pub(crate) fn miss_whole_syncs(&mut self) {
        self.misses_whole_syncs = true;
    }

    pub fn is_strict(&self) -> bool {
        !self.strictness.is_lenient()
    }

    pub(crate) fn sync_names(&mut self) {
        self.names.keep_all();
    }

    /// What it has lost since the last call, beyond what the usual tree loses.
    pub(crate) fn take_undone(&mut self) -> Vec<Undone> {
        std::mem::take(&mut self.undone)
    }

    /// A new handle for an open file. Later ones are larger.
    pub(crate) fn open_handle(&mut self) -> u64 {
        self.handles += 1;
        self.handles
    }

    /// Drops the dirty pages of a file whose sync has failed. Its size stays (Rebello et al., "Can Applications Recover
    /// from fsync Failures?", ATC 2020, section 3.3).
    pub(crate) fn fail_sync(&mut self, inode: u64, handle: u64) -> io::Result<()> {
        if !self.is_strict() || self.node(inode)?.unsynced.bytes() == 0 {
            return Ok(());
        }
        let failed = FailedSync { last_handle: self.handles, told: vec![handle] };
        self.with_file(inode, |node| {
            node.file.set_len(node.attributes()?.st_size as u64)?;
            node.unsynced.lose();
            node.is_replacement = false;
            node.failed_sync = Some(failed);
            Ok(())
        })?;
        let operation = format!("the writes to {} whose sync failed", self.quote(inode, None));
        self.note(Undone { operation, on_ext4: OnExt4::AlsoLost });
        Ok(())
    }

    /// Linux reports a failed writeback once to each descriptor that was open, since any may have written the pages.
    pub(crate) fn report_failed_sync(&mut self, inode: u64, handle: u64) -> nix::Result<()> {
        match &mut self.node_mut(inode)?.failed_sync {
            Some(failed) if handle <= failed.last_handle && !failed.told.contains(&handle) => {
                failed.told.push(handle);
                Err(Errno::EIO)
            }
            _ => Ok(()),
        }
    }

    /// An inode, followed by the directories above it if one of their names may be unsynced.
    pub(super) fn lineage(&self, inode: u64) -> Vec<u64> {
        let mut lineage = vec![inode];
        if self.names.count() > 0
            && let Some(path) = self.path(inode, None)
        {
            let above = path.ancestors().skip(1).filter_map(|path| self.find(ROOT, path.as_os_str()).ok());
            lineage.extend(above.map(|stat| stat.st_ino));
        }
        lineage
    }

    pub(super) fn prepare_creation(&self, at: Location<'_>) -> nix::Result<Prepared> {
        self.prepare("creation of", at, |name| Ok(Change::Create(name)))
    }

    pub(super) fn prepare_removal(&self, at: Location<'_>) -> nix::Result<Prepared> {
        self.prepare("removal of", at, |name| Ok(Change::Remove(name, self.hold(at)?)))
    }

    pub(super) fn prepare_rename(
        &self,
        source: Location<'_>,
        target: Location<'_>,
        flags: RenameFlags,
    ) -> nix::Result<Prepared> {
        self.prepare("rename to", target, |to| {
            let from = self.name(source)?;
            if flags.contains(RenameFlags::RENAME_EXCHANGE) {
                return Ok(Change::Exchange(from, to));
            }
            let replaced = match self.hold(target) {
                Err(Errno::ENOENT) => None,
                held => Some(held?),
            };
            Ok(Change::Rename { from, to, replaced })
        })
    }

    /// The prepared change has been made.
    pub(super) fn record(&mut self, prepared: Prepared) {
        if let Some((change, description)) = prepared {
            self.names.push(change, description);
        }
    }

    /// Notes the files that a power loss is about to damage, although ext4 would have written them out.
    pub(super) fn note_lost_replacements(&mut self) {
        let is_lost = |node: &Node| node.is_replacement && node.unsynced.bytes() > 0 && !is_unlinked(node);
        let inodes =
            Vec::from_iter(self.nodes.iter().filter(|(_, node)| is_lost(node)).map(|(inode, _)| *inode));
        for inode in inodes {
            let operation =
                format!("the contents of {}, which replaced others without a sync", self.quote(inode, None));
            self.note(Undone { operation, on_ext4: OnExt4::WrittenOut });
        }
    }

    /// A torn write shows that the disk was writing, so the names survive. That leaves new names with missing data.
    pub(super) fn lose_names(&mut self, loss: Loss) -> io::Result<()> {
        if self.misses_whole_syncs {
            let doubt = Undone { operation: "unsynced changes".into(), on_ext4: OnExt4::Unknown };
            self.undone.insert(0, doubt);
        }
        if loss == Loss::Torn {
            self.names.keep_all();
        }
        self.names.lose()?.into_iter().for_each(|undone| self.note(undone));
        Ok(())
    }

    fn prepare(
        &self,
        action: &str,
        at: Location<'_>,
        change: impl FnOnce(Name) -> nix::Result<Change>,
    ) -> nix::Result<Prepared> {
        if !self.is_strict() {
            return Ok(None);
        }
        let description =
            format!("the {action} {}, whose directory was not synced", self.quote(at.0, Some(at.1)));
        Ok(Some((change(self.name(at)?)?, description)))
    }

    fn name(&self, (directory, name): Location<'_>) -> nix::Result<Name> {
        self.names.name(directory, &self.node(directory)?.file, name).map_err(|_| Errno::EMFILE)
    }

    fn hold(&self, (directory, name): Location<'_>) -> nix::Result<Node> {
        Node::open(&self.node(directory)?.file, name)
    }

    fn quote(&self, inode: u64, name: Option<&OsStr>) -> String {
        match self.path(inode, name) {
            Some(path) => format!("`{}`", without_numbers(&path.to_string_lossy())),
            None => "a removed file".into(),
        }
    }

    fn note(&mut self, undone: Undone) {
        if self.undone.len() < UNDONE_MAX && !self.undone.contains(&undone) {
            self.undone.push(undone);
        }
    }
}
