//! A hunt: a campaign that runs until its time is spent, and in which each trial draws its own settings.
//!
//! | module | what it does |
//! |---|---|
//! | `space` | which values each setting may have, and the plan that a choice of them gives |
//! | `draw` | chooses among them, step by step |
//! | `picker` | favours what has not hit yet, or has reached rare events |
//! | `calibration`, `tempo` | how fast the system is, and the times that follow from that |
//! | `crash_sweep` | which crash points have yet to be tried |
//! | `investigations` | looks for the cause of each new finding |
//! | `gaps` | what the campaign keeps a hunt from trying |
//! | `retention` | keeps the hunt's directory within its size |
//! | `sweep` | replaces all that but `retention` for an application, whose faults are aimed at its calls |

mod calibration;
mod crash_sweep;
mod draw;
pub(crate) mod gaps;
mod investigations;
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

use super::scheduler::{Priority, Trials};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::reproduce::shrink::live::{Experiment, Finished};
use crate::run::sharing::{self, Parallelism};
use crate::store::results::{self, Drawn, Ending, Row, Rows, Shard};
use crash_sweep::CrashSweep;
use draw::Steering;
use elenchus_core::random::Seed;
use investigations::Investigations;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A hunt gives up if so many trials have ended and none could run.
const BROKEN_MAX: usize = 3;
/// One in so many trials may still have a fault whose bug is understood, because it may trigger others too.
const UNSTEERED_INTERVAL: usize = 4;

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
    investigations: Investigations<'a>,
    crash_sweep: CrashSweep,
    parallelism: Parallelism,
}

impl<'a> Hunt<'a> {
    /// `rows` are the results of earlier runs.
    pub fn new(
        (registry, space): (&'a Registry, &'a Space<'a>),
        shard: Shard,
        budget: Budget,
        retention: Retention<'a>,
        rows: &Rows,
    ) -> Hunt<'a> {
        let investigations = Investigations::new(registry, retention.folder, &space.base, rows);
        let parallelism = Parallelism::given(1);
        let crash_sweep = space.crash_point_settings().map(|it| CrashSweep::new(&it)).unwrap_or_default();
        Hunt {
            space,
            shard,
            budget,
            retention,
            running: BTreeMap::new(),
            investigations,
            crash_sweep,
            parallelism,
        }
    }

    /// The trial of this number: one of the sweep if that is due, and otherwise an ordinary one.
    fn draw(&mut self, trial: usize, rows: &Rows) -> Result<draw::Trial, String> {
        let seed = Seed(self.space.base.seed.nth(trial as u64).0 >> 12);
        let running = Vec::from_iter(self.running.values());
        let steering = self.steering(rows);
        let earlier = rows.len() + running.len();
        if earlier == 0 {
            return draw::calibration(self.space, seed, self.budget.whole, &steering);
        }
        if let Some(offer) = self.crash_sweep.due(rows)
            && earlier.is_multiple_of(offer.interval())
            && let Some(sweeping) = draw::sweeping(self.space, seed, rows, &running, (&steering, &offer))?
        {
            self.crash_sweep.begin(trial, offer);
            return Ok(sweeping);
        }
        draw::trial(self.space, seed, rows, &running, &steering)
    }

    /// Keeps the findings that are understood from hiding others.
    fn steering(&self, rows: &Rows) -> Steering {
        let needs =
            Vec::from_iter(self.investigations.explanations.iter().filter_map(|it| it.cause.needs.as_ref()));
        let mut avoided = Vec::new();
        if !(rows.len() + self.running.len()).is_multiple_of(UNSTEERED_INTERVAL) {
            avoided.extend(needs.iter().filter_map(|kinds| kinds.first().cloned()));
        }
        if self.parallelism.is_unproven() {
            avoided.extend(sharing::unwatchable_faults());
        }
        if self.space.faults.iter().all(|kind| avoided.contains(&kind.to_string())) {
            avoided.clear();
        }
        let is_brief = self.parallelism.is_unproven() && rows.is_empty();
        Steering { avoided, runs_to_end: needs.iter().any(|kinds| kinds.is_empty()), is_brief }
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
        let (plan, drawn) = self.draw(trial, rows)?;
        self.running.insert(trial, drawn);
        Ok(Some((trial, plan)))
    }

    fn ended(&mut self, row: &mut Row, earlier: &Rows) {
        row.drawn = self.running.remove(&row.trial).unwrap_or_default();
        self.crash_sweep.end(row.trial);
        row.spent_ms = u64::try_from(self.budget.spent().as_millis()).ok();
        self.retention.admit(row, earlier, &self.investigations.explanations);
    }

    fn adapt(&mut self, parallelism: Parallelism) {
        self.parallelism = parallelism;
    }

    fn investigating(&mut self, rows: &Rows) -> Option<Priority> {
        self.investigations.update(rows, self.budget, self.parallelism.jobs())
    }

    fn experiment(&mut self) -> Option<Experiment> {
        self.investigations.experiment(self.parallelism.jobs())
    }

    fn experiment_ended(&mut self, finished: Finished) {
        self.investigations.record(finished);
    }

    fn finish(&mut self) {
        self.investigations.finish();
    }
}
