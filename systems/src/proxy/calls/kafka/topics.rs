//! The names of topics. Newer requests have only an id, which differs from run to run.
//!
//! A client learns the ids on one connection and uses them on another, so the whole process shares one table.

use super::super::names;
use super::reader::Reader;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The table is emptied when it is full.
const TOPICS_MAX: usize = 16 << 10;
const ID_BYTES: usize = 16;
/// The first version with ids of `Metadata`, and of `Produce` and `Fetch`.
const METADATA_WITH_IDS: u16 = 10;
const REQUESTS_WITH_IDS: u16 = 13;

static NAMES: Mutex<BTreeMap<Vec<u8>, String>> = Mutex::new(BTreeMap::new());

/// Reads a topic in `Produce` or `Fetch`. Its name is empty if it is unknown.
pub(super) fn read(reader: &mut Reader<'_>) -> Option<String> {
    if reader.version < REQUESTS_WITH_IDS {
        return reader.text().map(names::word);
    }
    Some(table().get(reader.take(ID_BYTES)?).cloned().unwrap_or_default())
}

/// Reads a response to `Metadata`.
pub(super) fn learn(reader: &mut Reader<'_>) -> Option<()> {
    if reader.version < METADATA_WITH_IDS {
        return None;
    }
    let _throttle_time = reader.take(4)?;
    reader.skip_array(skip_broker)?;
    let _cluster = reader.text()?;
    let _controller = reader.take(4)?;
    reader.skip_array(|reader| {
        let _error = reader.take(2)?;
        let name = reader.text()?;
        remember(reader.take(ID_BYTES)?, name);
        let _is_internal = reader.take(1)?;
        reader.skip_array(skip_partition)?;
        let _operations = reader.take(4)?;
        reader.skip_tags()
    })
}

fn skip_broker(reader: &mut Reader<'_>) -> Option<()> {
    let _id = reader.take(4)?;
    let _host = reader.text()?;
    let _port = reader.take(4)?;
    let _rack = reader.text()?;
    reader.skip_tags()
}

fn skip_partition(reader: &mut Reader<'_>) -> Option<()> {
    let _error_index_leader_and_epoch = reader.take(14)?;
    for _replicas in ["all", "in sync", "offline"] {
        reader.skip_array(|reader| reader.take(4).map(drop))?;
    }
    reader.skip_tags()
}

fn remember(id: &[u8], name: &[u8]) {
    let mut table = table();
    if table.len() >= TOPICS_MAX {
        table.clear();
    }
    table.insert(id.to_vec(), names::word(name));
}

fn table() -> MutexGuard<'static, BTreeMap<Vec<u8>, String>> {
    NAMES.lock().unwrap_or_else(PoisonError::into_inner)
}
