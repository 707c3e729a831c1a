//! A file of records that survives crashes: the storage of the bundled protocols. It does no IO itself.
//!
//! The file has a header, then records. **A record is one flush**: everything that was added while the
//! previous sync was in progress (group commit). A record is only written when the previous one is durable;
//! after a restart the recovered file is synced first. So only the last record can be incomplete after a
//! crash, in whatever order the disk writes sectors. A bad record before a good one is damage, never a crash.
//! `recover` depends on that.
//!
//! The file is created, and shortened once its owner can describe its state by fewer items, by writing a new
//! file, syncing it and renaming it. A file with its final name was therefore complete once, and damage of
//! its header or first record is always an error.
//!
//! **Limits of the detection.** A crash during a write and a disk that later lost or changed the last record
//! look the same. `recover` assumes a crash, cuts the record off and reports it. If the record had been
//! acknowledged, this server now breaks its promises, as it does when the file is cut between two records or
//! replaced by an older copy. One such server can lose committed entries, by electing a leader that never had
//! them. The alternative, to reject every incomplete record, would stop healthy servers after
//! each power failure.

pub(crate) mod record;
mod recover;

use crate::protocol::{Output, SyncId, emit};

pub(crate) use recover::recover;
pub use recover::{Cut, Damage};

/// The names and versions of one kind of journal.
#[derive(Debug)]
pub(crate) struct Format {
    /// The name of the file.
    pub file: &'static str,
    /// The name of a new file until it is complete.
    pub new_file: &'static str,
    /// The first bytes of the file, by version: the newest, which is written, comes first.
    pub magic: &'static [[u8; 8]],
}

/// Where a recovered file ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct End {
    /// The number of its valid records.
    pub records: u64,
    /// The length of header and valid records, in bytes.
    pub length: u64,
    /// Its salt.
    pub salt: u64,
}

/// The writing side. Its outputs say what to write; [`Journal::sync_completed`] is called when that is durable.
///
/// Invariant: at most one sync is in progress.
#[derive(Clone, Debug)]
pub(crate) struct Journal {
    format: &'static Format,
    /// A number that is part of every checksum, so that a client cannot store bytes that look like a record.
    salt: u64,
    /// The length of the file, in bytes.
    length: u64,
    /// The number of the next record.
    number: u64,
    /// The items of the next record.
    next_record: Vec<u8>,
    /// Whether to write a new file instead of a record.
    rewrite: bool,
    syncing: Option<Syncing>,
    syncs: u64,
}

#[derive(Clone, Debug)]
struct Syncing {
    id: SyncId,
    /// The length of the new file, if a new file is synced.
    new_length: Option<u64>,
}

impl Journal {
    /// A new journal; the first flush creates the file. Each server should have another `salt`.
    pub fn create(format: &'static Format, salt: u64) -> Journal {
        Journal {
            format,
            salt,
            length: 0,
            number: 1,
            next_record: Vec::new(),
            rewrite: true,
            syncing: None,
            syncs: 0,
        }
    }

    /// Continues a recovered file.
    pub fn continue_file(format: &'static Format, End { salt, length, records }: End) -> Journal {
        Journal { salt, length, number: records + 1, rewrite: false, ..Journal::create(format, 0) }
    }

    /// Syncs the recovered file. A killed process may have written the last record without a sync; no other
    /// record may be written until it is durable.
    pub fn sync_recovered(&mut self, out: &mut Vec<Output>) {
        self.begin_sync(self.format.file, None, out);
    }

    /// The items of the next record, to add some.
    pub fn next_record(&mut self) -> &mut Vec<u8> {
        &mut self.next_record
    }

    /// Asks for a new file, because fewer items describe the state.
    pub fn rewrite(&mut self) {
        self.rewrite = true;
    }

    /// Whether there is unwritten data.
    pub fn is_dirty(&self) -> bool {
        self.rewrite || !self.next_record.is_empty()
    }

    /// Whether a sync is in progress.
    pub fn is_syncing(&self) -> bool {
        self.syncing.is_some()
    }

    /// Writes and syncs all added items and returns true, unless a sync is in progress or there is nothing to
    /// write. `image` returns the items of the complete state in case a new file is written.
    pub fn flush(&mut self, image: impl FnOnce() -> Vec<u8>, out: &mut Vec<Output>) -> bool {
        if self.is_syncing() || !self.is_dirty() {
            return false;
        }
        let (file, new_length) = if self.rewrite {
            (self.format.new_file, Some(self.write_new(&image(), out)))
        } else {
            self.write_record(out);
            (self.format.file, None)
        };
        self.next_record.clear();
        self.rewrite = false;
        self.begin_sync(file, new_length, out);
        true
    }

    fn begin_sync(&mut self, file: &str, new_length: Option<u64>, out: &mut Vec<Output>) {
        self.syncs += 1;
        let id = SyncId(self.syncs);
        self.syncing = Some(Syncing { id, new_length });
        emit(out, || Output::Sync { id, file: file.to_owned() });
    }

    /// Ends the sync `id`; false if it is not the sync in progress.
    pub fn sync_completed(&mut self, id: SyncId, out: &mut Vec<Output>) -> bool {
        let Some(syncing) = self.syncing.take_if(|syncing| syncing.id == id) else { return false };
        if let Some(length) = syncing.new_length {
            self.length = length;
            let (from, to) = (self.format.new_file.to_owned(), self.format.file.to_owned());
            out.push(Output::Rename { from, to });
        }
        true
    }

    fn write_record(&mut self, out: &mut Vec<Output>) {
        let bytes = record::encode(self.salt, self.number, &self.next_record);
        self.number += 1;
        let offset = self.length;
        self.length += bytes.len() as u64;
        emit(out, || Output::Write { file: self.format.file.to_owned(), offset, bytes });
    }

    fn write_new(&mut self, image: &[u8], out: &mut Vec<Output>) -> u64 {
        // A new salt, so that no record of the old file is valid in the new one.
        self.salt = self.salt.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(1);
        let mut bytes = record::header(self.format, self.salt);
        bytes.extend(record::encode(self.salt, 1, image));
        self.number = 2;
        let length = bytes.len() as u64;
        // An earlier attempt may have left a longer file.
        let file = || self.format.new_file.to_owned();
        out.push(Output::Truncate { file: file(), length: 0 });
        emit(out, || Output::Write { file: file(), offset: 0, bytes });
        length
    }
}
