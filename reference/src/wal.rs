//! The write-ahead log, which makes a server's term, vote, log and snapshot durable, in a
//! `journal` with the name `raft.wal`.
//!
//! It adds what Raft needs to know: up to which index the log is durable.

mod item;
mod recover;

use crate::journal::{self, Format, Journal};
use crate::protocol::{Output, SyncId};
use crate::raft::entry::{Entry, HardState, Index, Snapshot};
use crate::wal::item::Item;

pub use crate::journal::{Cut, Damage};
pub use crate::wal::recover::{Recovered, recover};

/// The name of the log file.
pub(crate) const FILE: &str = "raft.wal";
/// The name of a new log file until it is complete.
pub(crate) const NEW_FILE: &str = "raft.wal.new";

/// In version 1, from before changes of the membership, a snapshot has no configuration.
const FORMAT: Format = Format { file: FILE, new_file: NEW_FILE, magic: &[*b"ELRAFTW\x02", *b"ELRAFTW\x01"] };

/// The writing side. Its outputs say what to write; [`Wal::sync_completed`] is called when that is durable.
///
/// Invariant: at most one sync is in progress.
#[derive(Clone, Debug)]
pub(crate) struct Wal {
    journal: Journal,
    /// The index up to which the log is durable after the sync in progress.
    covers: Index,
}

/// The contents of a new file.
#[derive(Clone, Debug)]
pub(crate) struct Image {
    /// The number of starts of the server.
    pub boot: u64,
    /// Term and vote.
    pub hard: HardState,
    /// The latest snapshot.
    pub snapshot: Option<Snapshot>,
    /// The log after the snapshot.
    pub entries: Vec<Entry>,
}

impl Image {
    fn first(&self) -> Index {
        self.snapshot.as_ref().map_or(Index(0), |snapshot| snapshot.last.index).next()
    }
}

impl Wal {
    /// A new log; the first flush creates the file. Each server should have another `salt`.
    pub fn create(salt: u64) -> Wal {
        Wal { journal: Journal::create(&FORMAT, salt), covers: Index(0) }
    }

    /// Continues a recovered file.
    pub fn continue_file(recovered: &Recovered) -> Wal {
        let Recovered { records, length, salt, .. } = *recovered;
        let end = journal::End { records, length, salt };
        Wal { journal: Journal::continue_file(&FORMAT, end), covers: Index(0) }
    }

    /// Syncs the recovered file, whose last index is `last`. A killed process may have written the last
    /// record without a sync; no other record may be written until it is durable.
    pub fn sync_recovered(&mut self, last: Index, out: &mut Vec<Output>) {
        self.covers = last;
        self.journal.sync_recovered(out);
    }

    /// Adds the number of starts.
    pub fn boot(&mut self, boot: u64) {
        Item::Boot(boot).encode(self.journal.next_record());
    }

    /// Adds term and vote.
    pub fn hard_state(&mut self, hard: HardState) {
        Item::Hard(hard).encode(self.journal.next_record());
    }

    /// Adds entries: they replace the log from `first` on.
    pub fn entries<'e>(&mut self, first: Index, entries: impl Iterator<Item = &'e Entry> + Clone) {
        // The sync in progress no longer covers the replaced entries.
        self.covers = self.covers.min(first.previous());
        item::encode_entries(self.journal.next_record(), first, entries);
    }

    /// Asks for a new file, because a snapshot replaces all or part of the log. The log stays unchanged up to
    /// the index `durable`.
    pub fn rewrite(&mut self, durable: Index) {
        self.covers = self.covers.min(durable);
        self.journal.rewrite();
    }

    /// Whether there is unwritten data.
    pub fn is_dirty(&self) -> bool {
        self.journal.is_dirty()
    }

    /// Whether a sync is in progress.
    pub fn is_syncing(&self) -> bool {
        self.journal.is_syncing()
    }

    /// Writes and syncs all added items and returns true, unless a sync is in progress or there is nothing to
    /// write. `last` is the last index of the log; `image` returns the complete contents in case a new file
    /// is written.
    pub fn flush(&mut self, last: Index, image: impl FnOnce() -> Image, out: &mut Vec<Output>) -> bool {
        let is_flushed = self.journal.flush(|| item::encode_image(&image()), out);
        if is_flushed {
            self.covers = last;
        }
        is_flushed
    }

    /// Ends the sync `id` and returns the index up to which the log is durable; `None` if it is not the sync
    /// in progress.
    pub fn sync_completed(&mut self, id: SyncId, out: &mut Vec<Output>) -> Option<Index> {
        self.journal.sync_completed(id, out).then_some(self.covers)
    }
}

#[cfg(test)]
mod tests;
