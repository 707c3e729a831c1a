//! What the earlier hunts in the same store have tried. Their results do not count, since the code may have changed. They
//! only decide the order, so that hunts with a small budget cover a large suite in turn.

use crate::files::folders;
use crate::store::results::cells::{Cell, Need};
use crate::store::results::{self, Ending, RESULTS, Row};
use elenchus_core::call_fault::{Action, CallFault};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Only the latest are read.
const HUNTS_MAX: usize = 50;

/// An action, a caller and a call, and whether the fault is optional. Lines and tests may change from hunt to hunt.
type Key = (Action, String, String, bool);

#[derive(Default)]
pub(super) struct Earlier {
    trials: BTreeMap<Key, usize>,
    /// The faults whose last trial has shown a violation.
    failing: BTreeSet<CallFault>,
}

fn key(fault: &CallFault, is_optional: bool) -> Key {
    (fault.action, fault.caller.clone(), fault.call.clone(), is_optional)
}

impl Earlier {
    /// Reads the hunts beside the one in this directory. Any that cannot be read are only not taken into account.
    pub fn beside(own: &Path) -> Earlier {
        let mut hunts = own.parent().and_then(|parent| folders(parent).ok()).unwrap_or_default();
        hunts.retain(|hunt| hunt.file_name() != own.file_name() && hunt.join(RESULTS).is_file());
        hunts.sort_by_cached_key(|hunt| hunt.join(RESULTS).metadata().and_then(|it| it.modified()).ok());
        let latest = &hunts[hunts.len().saturating_sub(HUNTS_MAX)..];
        let results = latest.iter().filter_map(|hunt| results::read(hunt).ok());
        Earlier::of(results.flat_map(|(_, rows)| rows.into_values()))
    }

    /// The oldest trial comes first.
    pub fn of(rows: impl Iterator<Item = Row>) -> Earlier {
        let mut earlier = Earlier::default();
        for row in rows.filter(|row| !row.is_provisional()) {
            let Some(swept) = &row.sweep else { continue };
            let [fault] = &swept.faults[..] else { continue };
            *earlier.trials.entry(key(fault, swept.is_optional)).or_default() += 1;
            if row.end == Ending::Invalid {
                earlier.failing.insert(fault.clone());
            } else if !row.hit.is_empty() {
                earlier.failing.remove(fault);
            }
        }
        earlier
    }

    pub fn has_failed(&self, cell: &Cell) -> bool {
        self.failing.contains(&cell.fault)
    }

    /// How often each cell has been tried. The cells of one key take their turns in their order.
    pub fn rounds(&self, cells: &[Cell]) -> Vec<usize> {
        let mut positions: BTreeMap<Key, Vec<usize>> = BTreeMap::new();
        for (position, cell) in cells.iter().enumerate() {
            positions.entry(key(&cell.fault, cell.need == Need::Optional)).or_default().push(position);
        }
        let mut rounds = vec![0; cells.len()];
        for (key, positions) in positions {
            let trials = self.trials.get(&key).copied().unwrap_or(0);
            for (turn, position) in positions.iter().enumerate() {
                rounds[*position] = trials.saturating_sub(turn).div_ceil(positions.len());
            }
        }
        rounds
    }
}
