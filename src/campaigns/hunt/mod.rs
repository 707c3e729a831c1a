//! A hunt: a campaign that runs until its time is spent, and in which each trial draws its own settings.
//!
//! | module | what it does |
//! |---|---|
//! | `space` | which values each setting may have, and the plan that a choice of them gives |
//! | `draw` | chooses among them, step by step |
//! | `picker` | favours what has not hit yet, or has reached rare events |
//! | `calibration`, `tempo` | how fast the system is, and the times that follow from that |
//! | `gaps` | what the campaign keeps a hunt from trying |
//! | `retention` | keeps the hunt's directory within its size |
//! | `sweep` | replaces all that but `retention` for an application, whose faults are aimed at its calls |

mod calibration;
mod draw;
pub(crate) mod gaps;
mod picker;
mod retention;
mod space;
pub(crate) mod sweep;
mod tempo;
#[cfg(test)]
mod tests;

pub(crate) use calibration::Calibration;
pub(crate) use retention::Retention;
pub(crate) use space::Space;

use super::scheduler::Trials;
use crate::plan::TrialSpec;
use crate::store::results::{self, Drawn, Ending, Row, Rows, Shard};
use elenchus_core::random::Seed;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A hunt gives up if so many trials have ended and none could run.
const BROKEN_MAX: usize = 3;

/// The time of a hunt, over all its runs.
#[derive(Clone, Copy)]
pub(crate) struct Budget {
    whole: Duration,
    earlier: Duration,
    began: Instant,
}

impl Budget {
    /// Starts the clock of a hunt that already has these results.
    pub fn resume(whole: Duration, rows: &Rows) -> Budget {
        Budget { whole, earlier: Duration::from_millis(results::spent_ms(rows)), began: Instant::now() }
    }

    fn spent(self) -> Duration {
        self.earlier + self.began.elapsed()
    }

    pub fn left(self) -> Duration {
        self.whole.saturating_sub(self.spent())
    }
}

/// The trials of a hunt or of one shard.
pub(crate) struct Hunt<'a> {
    space: &'a Space<'a>,
    shard: Shard,
    budget: Budget,
    retention: Retention<'a>,
    /// What the trials without a result have drawn.
    running: BTreeMap<usize, Drawn>,
}

impl<'a> Hunt<'a> {
    pub fn new(space: &'a Space<'a>, shard: Shard, budget: Budget, retention: Retention<'a>) -> Hunt<'a> {
        Hunt { space, shard, budget, retention, running: BTreeMap::new() }
    }
}

impl Trials for Hunt<'_> {
    fn next(&mut self, rows: &Rows) -> Result<Option<(usize, TrialSpec)>, String> {
        if rows.len() >= BROKEN_MAX && rows.values().all(|row| row.end == Ending::Broken) {
            return Err("no trial could run; make `test` work with this campaign first".into());
        }
        // Only a result that was recorded after the end shows that the hunt is complete.
        let is_complete = Duration::from_millis(results::spent_ms(rows)) >= self.budget.whole;
        if is_complete || self.budget.left().is_zero() && !self.running.is_empty() {
            return Ok(None);
        }
        let is_free = |trial: &usize| !rows.contains_key(trial) && !self.running.contains_key(trial);
        let trial = (self.shard.index - 1..).step_by(self.shard.of).find(is_free).expect("there is no last");
        let seed = Seed(self.space.base.seed.nth(trial as u64).0 >> 12);
        let running = Vec::from_iter(self.running.values());
        let (plan, drawn) = match rows.is_empty() && running.is_empty() {
            true => draw::calibration(self.space, seed, self.budget.whole)?,
            false => draw::trial(self.space, seed, rows, &running)?,
        };
        self.running.insert(trial, drawn);
        Ok(Some((trial, plan)))
    }

    fn ended(&mut self, row: &mut Row, earlier: &Rows) {
        row.drawn = self.running.remove(&row.trial).unwrap_or_default();
        row.spent_ms = u64::try_from(self.budget.spent().as_millis()).ok();
        self.retention.admit(row, earlier);
    }
}
