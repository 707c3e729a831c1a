//! What Elenchus had done before a violation that its reader should know. A remark changes no result.
//!
//! | module | what it names |
//! |---|---|
//! | `interventions` | the kill of a node that did not shut down, and the final restart |
//! | `strict_disk` | the unsynced operations that were lost |

mod interventions;
mod strict_disk;

use super::trial::RecordedTrial;
use elenchus_core::event::Index;
use elenchus_core::verdict::{Anomaly, Verdict};

/// The clause to add to the reason of an invalid verdict, if there is one.
type Remark = fn(&RecordedTrial<'_>, &Verdict) -> Option<String>;

pub(super) const ALL: &[Remark] =
    &[interventions::forced_kills, interventions::final_restart, strict_disk::losses];

/// The event that completes a verdict's first counterexample; the end of the history if it has none.
pub(super) fn seen_at(verdict: &Verdict) -> Index {
    verdict.anomalies.first().and_then(completed_at).unwrap_or(Index::MAX)
}

fn completed_at(anomaly: &Anomaly) -> Option<Index> {
    anomaly.operations.iter().filter_map(|operation| operation.done).max()
}
