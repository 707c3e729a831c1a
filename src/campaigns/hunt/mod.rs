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
//! | `preparation` | makes the snapshot from which the trials of a sweep start |
//! | `sweep` | replaces all that but `retention` for an application, whose faults are aimed at its calls |

mod calibration;
mod crash_sweep;
mod draw;
pub(crate) mod gaps;
mod investigations;
mod picker;
pub(crate) mod preparation;
mod retention;
mod space;
pub(crate) mod sweep;
mod tempo;
#[cfg(test)]
mod tests;

pub(crate) use calibration::Calibration;
pub(crate) use retention::Retention;
pub(crate) use space::Space;

use super::examine::{Examined, Kept, Purpose, Trial};
use super::experiments;
use super::recorder::{Printer, Recorder};
use super::scheduler::{self, Budget, Method, Mode, Series, Stop};
use crate::registry::Registry;
use crate::reproduce::shrink::live::Experiment;
use crate::run::sharing::{self, Parallelism};
use crate::store::results::causes::Explanation;
use crate::store::results::{self, Drawn, Ending, Row, Rows, Shard};
use crash_sweep::CrashSweep;
use draw::Steering;
use elenchus_core::random::Seed;
use investigations::{Investigations, Priority};
use std::collections::BTreeMap;
use std::time::Duration;

/// A hunt gives up if so many trials have ended and none could run.
const BROKEN_MAX: usize = 3;
/// One in so many trials may still have a fault whose bug is understood, because it may trigger others too.
const UNSTEERED_INTERVAL: usize = 4;
/// While a finding is investigated, one in so many jobs or starts is for the next trial.
const TRIAL_SHARE: usize = 4;

/// What both kinds of hunt do with their results.
pub(crate) struct Ledger<'a, 'r> {
    pub recorder: &'a mut Recorder<'r>,
    pub printer: &'a dyn Printer,
    pub retention: Retention<'a>,
    pub shard: Shard,
    pub budget: Budget,
}

impl Ledger<'_, '_> {
    fn rows(&self) -> &Rows {
        self.recorder.rows()
    }

    fn add(&mut self, mut row: Row, explanations: &[Explanation]) -> Result<(), String> {
        row.spent_ms = Some(self.budget.spent_ms());
        self.retention.admit(&row, self.rows(), explanations);
        self.recorder.add(row, self.printer)
    }

    fn show(&self, running: usize) {
        self.printer.tick(self.rows(), running);
    }

    /// Only a result that was recorded after the end of the budget shows that the hunt is complete.
    fn close(&mut self, stop: Option<Stop>) -> Option<Stop> {
        let is_noted = Duration::from_millis(results::spent_ms(self.rows())) >= self.budget.whole;
        if stop.is_some() || is_noted || !self.budget.left().is_zero() {
            return stop;
        }
        let noted = self.recorder.results.note_spent(self.budget.spent_ms());
        noted.err().map(|error| Stop::Failed(error.to_string()))
    }
}

/// The trials of a hunt or of one shard.
struct Hunt<'a, 'r> {
    space: &'a Space<'a>,
    ledger: Ledger<'a, 'r>,
    /// What the trials without a result have drawn.
    running: BTreeMap<usize, Drawn>,
    investigations: Investigations<'a>,
    /// How many experiments were started since the last trial.
    experiments_in_a_row: usize,
    crash_sweep: CrashSweep,
    parallelism: Parallelism,
}

/// Why a trial of a hunt runs.
enum Task {
    Search,
    Experiment(Box<Experiment>),
}

type Next = Result<Option<(Trial, Task)>, String>;

impl Purpose for Task {
    fn checked(&mut self, examined: &Examined) -> Kept {
        match self {
            Task::Search => examined.kept(),
            Task::Experiment(experiment) => experiment.checked(examined),
        }
    }

    fn comes_in_groups(&self) -> bool {
        matches!(self, Task::Experiment(_))
    }
}

/// Hunts until the budget is spent.
pub(crate) fn run<'a>(
    registry: &'a Registry,
    space: &'a Space<'a>,
    ledger: Ledger<'a, '_>,
    parallelism: Parallelism,
) -> Option<Stop> {
    let mode = Mode::Live(parallelism, Some(ledger.budget));
    let mut hunt = Hunt {
        space,
        running: BTreeMap::new(),
        investigations: Investigations::new(registry, ledger.retention.folder, &space.base, ledger.rows()),
        experiments_in_a_row: 0,
        crash_sweep: space.crash_point_settings().map(|it| CrashSweep::new(&it)).unwrap_or_default(),
        parallelism,
        ledger,
    };
    let stop = scheduler::run(registry, &mut hunt, mode);
    hunt.investigations.finish();
    hunt.ledger.close(stop)
}

impl Hunt<'_, '_> {
    fn trial_first(&mut self) -> Next {
        if self.experiments_in_a_row == 0
            && let Some(experiment) = self.experiment()
        {
            return Ok(Some(experiment));
        }
        self.trial()
    }

    fn experiment_first(&mut self) -> Next {
        let jobs = self.parallelism.jobs();
        let is_trial_due =
            self.running.is_empty() && (jobs > 1 || self.experiments_in_a_row + 1 >= TRIAL_SHARE);
        if !is_trial_due && let Some(experiment) = self.experiment() {
            return Ok(Some(experiment));
        }
        // The next experiments depend on those that run, and must not have to wait for long trials then.
        if self.running.len() < jobs.div_ceil(TRIAL_SHARE) { self.trial() } else { Ok(None) }
    }

    fn experiment(&mut self) -> Option<(Trial, Task)> {
        let (trial, experiment) = self.investigations.experiment(self.parallelism.jobs())?;
        self.experiments_in_a_row += 1;
        Some((trial, Task::Experiment(experiment.into())))
    }

    fn trial(&mut self) -> Next {
        let rows = self.ledger.rows();
        if rows.len() >= BROKEN_MAX && rows.values().all(|row| row.end == Ending::Broken) {
            return Err("no trial could run; make `test` work with this campaign first".into());
        }
        let is_free = |number: &usize| !rows.contains_key(number) && !self.running.contains_key(number);
        let Shard { index, of } = self.ledger.shard;
        let number = (index - 1..).step_by(of).find(is_free).expect("there is no last");
        let (plan, drawn) = self.draw(number)?;
        self.running.insert(number, drawn);
        self.experiments_in_a_row = 0;
        Ok(Some((self.ledger.recorder.trial(number, plan), Task::Search)))
    }

    /// The trial of this number: one of the sweep if that is due, and otherwise an ordinary one.
    fn draw(&mut self, trial: usize) -> Result<draw::Trial, String> {
        let rows = self.ledger.rows();
        let seed = Seed(self.space.base.seed.nth(trial as u64).0 >> 12);
        let running = Vec::from_iter(self.running.values());
        let steering = self.steering(rows);
        let earlier = rows.len() + running.len();
        if earlier == 0 {
            return draw::calibration(self.space, seed, self.ledger.budget.whole, &steering);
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

impl Series for Hunt<'_, '_> {
    type Purpose = Task;

    fn next(&mut self, parallelism: Parallelism) -> Next {
        self.parallelism = parallelism;
        match self.investigations.update(self.ledger.rows(), self.ledger.budget, parallelism.jobs()) {
            None => self.trial(),
            Some(Priority::Experiments) => self.experiment_first(),
            Some(Priority::Trials) => self.trial_first(),
        }
    }

    fn doubt(&self, task: &Task, examined: &Examined) -> Option<Method> {
        match task {
            Task::Search => Method::against_neighbours(examined, self.ledger.rows().values()),
            Task::Experiment(_) => None,
        }
    }

    fn record(&mut self, task: Task, examined: Examined) -> Result<(), String> {
        if let Task::Experiment(experiment) = task {
            self.investigations.record(experiments::finish(*experiment, examined));
            return Ok(());
        }
        let mut row = examined.row;
        row.drawn = self.running.remove(&row.trial).unwrap_or_default();
        self.crash_sweep.end(row.trial);
        self.ledger.add(row, &self.investigations.explanations)
    }

    fn show(&self, running: usize) {
        self.ledger.show(running);
    }
}
