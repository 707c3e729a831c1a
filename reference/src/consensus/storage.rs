//! What a replica stores: the records of its core, and snapshots of the store.

use crate::journal::{self, Cut, Damage, End, Format, Journal};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The files in the data folder.
pub(super) const FORMAT: Format =
    Format { file: "node.wal", new_file: "node.wal.new", magic: &[*b"ELNODEW\x01"] };

/// An item of the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Item<R> {
    /// The number of starts of the node.
    Boot(u64),
    /// The store after so many commands. It replaces all earlier records.
    Snapshot { delivered: u64, state: Vec<u8> },
    /// A record of the core.
    Record(R),
}

impl<R: Serialize> Item<R> {
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        postcard::to_extend(self, bytes).expect("memory can be written");
    }
}

/// What a node stored before it was started.
#[derive(Debug)]
pub(super) struct Stored<R> {
    pub boot: u64,
    pub snapshot: Option<(u64, Vec<u8>)>,
    pub records: Vec<R>,
    pub cut: Option<Cut>,
    pub journal: Journal,
    pub length: u64,
}

/// Reads the journal; `None` at the first start.
pub(super) fn recover<R: DeserializeOwned>(files: &[(String, Vec<u8>)]) -> Result<Option<Stored<R>>, Damage> {
    let Some(found) = journal::recover(&FORMAT, files, false)? else { return Ok(None) };
    let end = End { records: found.records.len() as u64, length: found.length, salt: found.salt };
    let mut stored = Stored {
        boot: 0,
        snapshot: None,
        records: Vec::new(),
        cut: found.cut,
        journal: Journal::continue_file(&FORMAT, end),
        length: found.length,
    };
    for (number, (offset, mut items)) in (1..).zip(found.records) {
        while !items.is_empty() {
            let (item, rest) = postcard::take_from_bytes(items).map_err(|_| Damage {
                file: FORMAT.file,
                offset,
                what: format!("record {number} has a valid checksum but cannot be decoded"),
            })?;
            items = rest;
            match item {
                Item::Boot(boot) => stored.boot = boot,
                Item::Snapshot { delivered, state } => {
                    stored.snapshot = Some((delivered, state));
                    stored.records.clear();
                }
                Item::Record(record) => stored.records.push(record),
            }
        }
    }
    Ok(Some(stored))
}
