//! A fault with its time and duration.

use crate::options::NemesisOptions;
use crate::{FaultKind, packets};
use elenchus_core::fault::Fault;
use elenchus_core::random::Seed;
use serde::{Deserialize, Serialize};

/// One fault of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimedFault {
    /// When it is injected, in milliseconds from the start of the schedule.
    pub at_ms: u64,
    /// How long it is in force, in milliseconds.
    pub lasts_ms: u64,
    /// What it is.
    pub fault: Fault,
}

impl TimedFault {
    /// A fault that is injected at `at_ms` and lasts `lasts_ms`.
    pub fn new(at_ms: u64, lasts_ms: u64, fault: Fault) -> TimedFault {
        TimedFault { at_ms, lasts_ms, fault }
    }

    /// Replaces a packet fault by one that is possible on byte streams, within the bounds of `allowed`.
    pub fn adapt_to_streams(&mut self, seed: Seed, allowed: &NemesisOptions) {
        if let Some(trouble) = self.fault.mode_mut() {
            let rng = &mut seed.stream("streams").nth(self.at_ms).rng();
            *trouble = packets::draw_for_streams(rng);
            packets::bound(rng, trouble, allowed.of(&FaultKind::Packets));
        }
    }
}
