//! Runs the trials of a campaign or a hunt, several at a time.
//!
//! The calling thread decides when each starts, and records the results. Simulated trials are recorded in their order,
//! so that the files are the same with any number of jobs. A live trial cannot be repeated exactly, so it is recorded
//! as soon as it ends.

use super::campaign::Pending;
use super::examine::{self, Keep};
use super::load::Load;
use super::stall;
use crate::check::judge::Judge;
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::reproduce::shrink::live::{Experiment, Finished};
use crate::run::sharing::{Parallelism, Watch};
use crate::store::results::{Ending, Row, Rows, trial_directory};
use crate::store::search::coverage_log::COVERAGE;
use crate::terminal;
use elenchus_host::signals::EndSignals;
use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// How often the load and the progress are looked at.
pub(super) const TICK: Duration = Duration::from_millis(500);
/// So many live trials run whatever the load, if there are as many jobs.
pub(super) const LIVE_MIN: usize = 2;
/// While a finding is investigated, one in so many jobs or starts is for the next trial.
const TRIAL_SHARE: usize = 4;

/// Where the trials come from.
pub trait Trials {
    /// The next trial and its number, given the results so far; `None` when there are no more.
    fn next(&mut self, rows: &Rows) -> Result<Option<(usize, TrialSpec)>, String>;

    /// Whether it repeats doubtful trials itself.
    fn confirms_results(&self) -> bool {
        false
    }

    /// How many of the running trials only wait.
    fn idle(&self) -> usize {
        0
    }

    /// The results to record, now that a trial has ended with this one. It may hold that back, and run the trial again.
    fn settle(&mut self, row: Row, _earlier: &Rows) -> Vec<Row> {
        vec![row]
    }

    /// The violations that it still holds back when it is stopped.
    fn unsettled(&self) -> Vec<&Row> {
        Vec::new()
    }

    /// Completes a result before it is recorded.
    fn ended(&mut self, _row: &mut Row, _earlier: &Rows) {}

    /// Tells it how many trials may run at once from now on.
    fn adapt(&mut self, _parallelism: Parallelism) {}

    /// Its claim to jobs for experiments with a finding; `None` if it needs none, now or soon.
    fn investigating(&mut self, _rows: &Rows) -> Option<Priority> {
        None
    }

    /// The experiment to start now, if any.
    fn experiment(&mut self) -> Option<Experiment> {
        None
    }

    fn experiment_ended(&mut self, _finished: Finished) {}

    /// Called once nothing runs any more.
    fn finish(&mut self) {}
}

/// Who gets most of the jobs while a finding is investigated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    Experiments,
    /// One experiment starts after each trial, and is usually much shorter.
    Trials,
}

/// How the trials are run.
pub struct Options<'a> {
    pub parallelism: Parallelism,
    pub keep: Keep,
    /// Whether the first trial that is not valid is the last.
    pub stop_at_first: bool,
    /// Called with each result once it is in the file, and all results.
    pub on_row: &'a dyn Fn(&Row, &Rows),
    /// Called regularly with all results and the number of running trials.
    pub on_tick: &'a dyn Fn(&Rows, usize),
}

/// Why a campaign stopped early.
pub enum Stop {
    /// A signal ended a live campaign.
    Interrupted,
    /// A trial could not be planned, or a result could not be written.
    Failed(String),
}

/// One run of a trial.
struct Job {
    trial: usize,
    plan: TrialSpec,
    /// The result that this run is to confirm.
    first: Option<Row>,
}

enum Task {
    Trial(Box<Job>),
    Experiment(Experiment),
}

enum Done {
    Trial(Box<Job>, Box<Row>),
    Experiment(Box<Finished>),
}

type Ended = (std::thread::Result<Done>, Watch);

/// Runs the trials that are left. For live trials it must be called before any thread is started.
pub fn run(
    registry: &Registry,
    pending: &mut Pending<'_>,
    trials: &mut dyn Trials,
    options: &Options<'_>,
) -> Result<Option<Stop>, String> {
    // Before any thread is started, so that all threads block these signals: one that does not would end the
    // process.
    let signals = (!pending.is_simulated)
        .then(|| EndSignals::take(true))
        .transpose()
        .map_err(|error| format!("cannot block signals: {error}"))?;
    terminal::set_shared(options.parallelism.jobs_max() > 1);
    trials.adapt(options.parallelism);
    let ((jobs, queue), (done, ended)) = (channel(), channel());
    let (queue, folder, keep) = (Mutex::new(queue), pending.folder, options.keep);
    std::thread::scope(|scope| {
        for _ in 0..options.parallelism.jobs_max() {
            scope.spawn(|| work(registry, folder, keep, &queue, &done));
        }
        let scheduler = Scheduler {
            signals: signals.as_ref(),
            options,
            pending,
            trials,
            parallelism: options.parallelism,
            load: Load::new(),
            experiments: 0,
            experiments_in_a_row: 0,
            running: BTreeMap::new(),
            unconfirmed: VecDeque::new(),
            is_confirming: false,
            unrecorded: BTreeMap::new(),
            is_closed: false,
            stop: None,
        };
        Ok(scheduler.run(jobs, &ended))
    })
}

/// Runs jobs until there are no more.
fn work(
    registry: &Registry,
    campaign: &Path,
    keep: Keep,
    queue: &Mutex<Receiver<(Task, Watch)>>,
    done: &Sender<Ended>,
) {
    let mut judge = Judge::default();
    while let Some((task, mut watch)) = queue.lock().ok().and_then(|queue| queue.recv().ok()) {
        let run = || match task {
            Task::Experiment(experiment) => {
                Done::Experiment(experiment.run(registry, &mut judge, &mut watch).into())
            }
            Task::Trial(mut job) => {
                let first = job.first.take();
                let folder = campaign.join(trial_directory(job.trial, &job.plan.workload, job.plan.seed.0));
                let trial = (job.trial, &job.plan);
                let mut run =
                    || examine::examine_watched(registry, trial, &folder, &mut judge, keep, &mut watch);
                let row = match first {
                    Some(first) => stall::confirm(first, &folder, run),
                    None => run(),
                };
                Done::Trial(job, row.into())
            }
        };
        // The scheduler would wait for ever for a thread that has panicked.
        let ended = catch_unwind(AssertUnwindSafe(run));
        let _ = done.send((ended, watch));
    }
}

struct Scheduler<'s, 'p> {
    /// Only for live trials, which must heal their faults before the program ends.
    signals: Option<&'s EndSignals>,
    options: &'s Options<'s>,
    pending: &'s mut Pending<'p>,
    trials: &'s mut dyn Trials,
    parallelism: Parallelism,
    load: Load,
    /// How many experiments run, and how many were started since the last trial.
    experiments: usize,
    experiments_in_a_row: usize,
    /// The running trials, each with whether it has been alone so far.
    running: BTreeMap<usize, bool>,
    /// The trials that wait for the others to end, to run again alone.
    unconfirmed: VecDeque<Job>,
    is_confirming: bool,
    /// Results of simulated trials that ended before an earlier one did.
    unrecorded: BTreeMap<usize, Row>,
    /// No more trials are started.
    is_closed: bool,
    stop: Option<Stop>,
}

impl Scheduler<'_, '_> {
    fn run(mut self, tasks: Sender<(Task, Watch)>, ended: &Receiver<Ended>) -> Option<Stop> {
        loop {
            while let Some(task) = self.next() {
                self.begin(&task);
                (self.options.on_tick)(&self.pending.results.rows, self.busy());
                tasks.send((task, self.parallelism.watch())).expect("the queue outlives the scheduler");
            }
            if self.busy() == 0 {
                (self.options.on_tick)(&self.pending.results.rows, 0);
                terminal::set_status_prefix(String::new());
                terminal::clear_status();
                self.trials.finish();
                return self.stop;
            }
            if let Ok((done, watch)) = ended.recv_timeout(TICK) {
                let is_tainted = self.parallelism.learn(&watch);
                self.trials.adapt(self.parallelism);
                match done.unwrap_or_else(|panic| resume_unwind(panic)) {
                    Done::Trial(job, row) => self.end(*job, *row, is_tainted),
                    Done::Experiment(finished) => self.end_experiment(*finished, is_tainted),
                }
            }
            // macOS may show a pending signal only to the main thread.
            self.is_interrupted();
            // A single live trial writes the status line itself.
            if self.parallelism.jobs_max() > 1 {
                (self.options.on_tick)(&self.pending.results.rows, self.busy());
            }
        }
    }

    /// How many jobs have a task.
    fn busy(&self) -> usize {
        self.running.len() + self.experiments
    }

    fn begin(&mut self, task: &Task) {
        self.load.note_start();
        self.running.values_mut().for_each(|is_alone| *is_alone = false);
        match task {
            Task::Trial(job) => {
                self.running.insert(job.trial, self.busy() == 0);
                self.is_confirming = job.first.is_some();
                self.experiments_in_a_row = 0;
            }
            Task::Experiment(_) => {
                self.experiments += 1;
                self.experiments_in_a_row += 1;
            }
        }
    }

    /// What to start now, if anything.
    fn next(&mut self) -> Option<Task> {
        let busy = self.busy();
        if self.is_closed || self.is_confirming || busy >= self.parallelism.jobs() || self.is_interrupted() {
            return None;
        }
        if !self.unconfirmed.is_empty() {
            return if busy == 0 {
                self.unconfirmed.pop_front().map(|job| Task::Trial(job.into()))
            } else {
                None
            };
        }
        let is_light = self.pending.is_simulated || busy < LIVE_MIN + self.trials.idle();
        match self.trials.investigating(&self.pending.results.rows) {
            None if is_light || self.load.has_room() => self.next_trial(),
            None => None,
            Some(_) if !is_light && !self.load.has_room_for_experiment() => None,
            Some(Priority::Experiments) => self.experiment_first(),
            Some(Priority::Trials) => self.trial_first(),
        }
    }

    fn trial_first(&mut self) -> Option<Task> {
        let experiment = if self.experiments_in_a_row == 0 { self.trials.experiment() } else { None };
        let task = experiment.map(Task::Experiment).or_else(|| self.next_trial());
        task.or_else(|| self.trials.experiment().map(Task::Experiment))
    }

    fn experiment_first(&mut self) -> Option<Task> {
        let jobs = self.parallelism.jobs();
        let is_trial_due =
            self.running.is_empty() && (jobs > 1 || self.experiments_in_a_row + 1 >= TRIAL_SHARE);
        if is_trial_due && let Some(trial) = self.next_trial() {
            return Some(trial);
        }
        if let Some(experiment) = self.trials.experiment() {
            return Some(Task::Experiment(experiment));
        }
        // The next experiments depend on those that run, and must not have to wait for long trials then.
        if self.running.len() < jobs.div_ceil(TRIAL_SHARE) { self.next_trial() } else { None }
    }

    fn next_trial(&mut self) -> Option<Task> {
        let next = self.trials.next(&self.pending.results.rows);
        let (trial, plan) = next.map_err(|why| self.close(Stop::Failed(why))).ok()??;
        (!self.is_interrupted()).then(|| Task::Trial(Job { trial, plan, first: None }.into()))
    }

    fn end_experiment(&mut self, mut finished: Finished, is_tainted: bool) {
        self.experiments -= 1;
        if is_tainted || self.is_interrupted() {
            finished.discard();
        }
        self.trials.experiment_ended(finished);
    }

    /// A trial `is_tainted` if it may have shared a file with another one.
    fn end(&mut self, job: Job, row: Row, is_tainted: bool) {
        let is_simulated = self.pending.is_simulated;
        let was_alone = self.running.remove(&job.trial) == Some(true) || is_simulated;
        self.is_confirming = false;
        let is_interrupted = self.is_interrupted();
        // Each confirmation leaves the machine half idle, so a failure that is already known is not confirmed.
        let is_same = |known: &Row| known.end != Ending::Valid && known.signature() == row.signature();
        let is_doubtful = !was_alone && !self.trials.confirms_results() && stall::may_be_load(&row);
        let is_new_doubt = is_doubtful && !self.pending.results.rows.values().any(is_same);
        if is_new_doubt || is_tainted && row.end != Ending::Valid {
            self.unconfirmed.push_back(Job { first: Some(row), ..job });
        } else if !is_interrupted || matches!(row.end, Ending::Valid | Ending::Invalid) {
            // Any other interrupted trial runs again when the campaign resumes.
            self.unrecorded.insert(row.trial, row);
        }
        while let Some(entry) = self.unrecorded.first_entry() {
            if is_simulated && (self.is_closed || self.running.keys().any(|trial| trial < entry.key())) {
                break;
            }
            for row in self.trials.settle(entry.remove(), &self.pending.results.rows) {
                self.record(row).unwrap_or_else(|why| self.close(Stop::Failed(why)));
            }
        }
    }

    fn is_interrupted(&mut self) -> bool {
        let is_interrupted = self.signals.is_some_and(EndSignals::received);
        if is_interrupted {
            self.close(Stop::Interrupted);
        }
        is_interrupted
    }

    fn close(&mut self, stop: Stop) {
        self.is_closed = true;
        self.stop.get_or_insert(stop);
    }

    fn record(&mut self, mut row: Row) -> Result<(), String> {
        let Pending { results, coverage_log, .. } = self.pending;
        if let Some(coverage_log) = coverage_log {
            let coverage = std::mem::take(&mut row.reached);
            let gain =
                coverage_log.add(row.trial, &coverage).map_err(|error| format!("{COVERAGE}: {error}"))?;
            row.new_states = gain.new.len();
        }
        self.is_closed |= self.options.stop_at_first && row.end != Ending::Valid;
        self.trials.ended(&mut row, &results.rows);
        let added = results.add(row.clone());
        (self.options.on_row)(&row, &results.rows);
        added.map_err(|error| error.to_string())
    }
}
