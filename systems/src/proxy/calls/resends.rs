//! The writes that a server recognises when a driver sends them again, and then confirms without repeating them.
//!
//! A driver resends on another connection, so the whole process shares one table.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// At least so many of the latest writes are remembered.
const GENERATION: usize = 64 << 10;

static CONFIRMED: Mutex<Confirmed> = Mutex::new(Confirmed { newer: BTreeSet::new(), older: BTreeSet::new() });

struct Confirmed {
    newer: BTreeSet<u64>,
    older: BTreeSet<u64>,
}

/// Notes that the server has confirmed the write with this id, and returns whether it has done so before.
pub(super) fn is_resend(id: u64) -> bool {
    let mut confirmed = CONFIRMED.lock().unwrap_or_else(PoisonError::into_inner);
    if confirmed.newer.len() >= GENERATION {
        confirmed.older = std::mem::take(&mut confirmed.newer);
    }
    !confirmed.newer.insert(id) || confirmed.older.contains(&id)
}
