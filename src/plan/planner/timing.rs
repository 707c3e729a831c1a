//! The keys that fit a trial to the speed of its system.

use super::{Impossible, impossible};
use crate::settings::Campaign;
use crate::settings::quantity::Span;
use std::time::Duration;

const SHORTEST: Duration = Duration::from_millis(100);
const FAILOVER_MAX: Duration = Duration::from_secs(3_600);

pub(super) fn failover_time(campaign: &Campaign) -> Result<Option<Span>, Impossible> {
    match campaign.failover_time {
        Some(time) if !(SHORTEST..=FAILOVER_MAX).contains(&time.0) => {
            Err(impossible("failover-time", "must be from 100ms to 1h"))
        }
        time => Ok(time),
    }
}

/// One beyond the time limit is allowed, so that a flag can shorten a trial of a hunt.
pub(super) fn soft_time_limit(campaign: &Campaign) -> Result<Option<Span>, Impossible> {
    let Some(limit) = campaign.soft_time_limit else { return Ok(None) };
    let why = if limit.0 < SHORTEST {
        "must be at least 100ms"
    } else if campaign.require_progress {
        "would cut short the long fault of `require-progress`: remove one of the two"
    } else if campaign.testbed().can().virtual_time {
        "a simulated trial always runs until its `time-limit`"
    } else {
        return Ok(Some(limit));
    };
    Err(impossible("soft-time-limit", why))
}
