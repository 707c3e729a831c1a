//! Decides which experiment is next, within a budget. Its callers run them, as many at once as they can.

use super::campaign::Template;
use super::candidate::Candidate;
use super::experiment::{Ending, Experiment, Finished, Observation, Purpose};
use super::needs;
use super::original::Original;
use super::runs::{Log, Outcome, Record, Tally};
use super::search::{self, Found, Goal};
use crate::check::symptom;
use crate::files::Store;
use crate::registry::Registry;
use crate::store::heal;
use crate::store::remove::{Part, remove};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The limits of one invocation.
pub(crate) struct Budget {
    pub time: Duration,
    pub runs: u64,
    /// How often the result and each control are measured; by default, until that shows the cause. These runs are within
    /// the other limits.
    pub repeat: Option<usize>,
}

/// The result and each control are measured in batches of this many runs.
const BATCH: usize = 5;
/// That is enough for most violations that occur in one run of four.
const BATCHES_MAX: usize = 4;
/// A violation that so many reproductions lack is probably not another symptom of their bug.
const TELLING_RUNS: usize = 4;

/// The experiments with one violation, those of earlier invocations included.
pub(crate) struct Investigation {
    pub original: Arc<Original>,
    /// The directory of its files.
    pub out: PathBuf,
    pub(super) template: Template,
    pub(super) log: Log,
    pub(super) budget: Budget,
    goal: Goal,
    began: Instant,
    running: Vec<Running>,
    /// The sum of the times that the finished runs of this invocation have taken.
    run_time: Duration,
    /// Whether the rest of the budget is left for measuring the best candidate so far.
    is_search_cut_short: bool,
    broken_in_a_row: usize,
    /// Why no further run starts, although the budget allows it.
    pub failure: Option<String>,
}

struct Running {
    run: usize,
    purpose: Purpose,
    began: Instant,
}

impl Investigation {
    /// Reads the runs that are recorded in `out`, which is an absolute path. `trial` is the directory of the original.
    pub fn open(
        registry: &Registry,
        (original, trial): (Original, &Path),
        out: PathBuf,
        goal: Goal,
        budget: Budget,
    ) -> Result<Investigation, String> {
        let template = Template::new(registry, (&original.plan, trial), &out)?;
        let log = Log::open(&out)?;
        Store::at(&out).trials().unwrap_or_default().iter().try_for_each(|run| heal::before_resuming(run))?;
        Ok(Investigation {
            original: Arc::new(original),
            out,
            template,
            log,
            budget,
            goal,
            began: Instant::now(),
            running: Vec::new(),
            run_time: Duration::ZERO,
            is_search_cut_short: false,
            broken_in_a_row: 0,
            failure: None,
        })
    }

    /// The keys of the trial's plan that the experiments cannot repeat.
    pub fn differences(&self) -> &[String] {
        &self.template.differences
    }

    pub fn time_left(&self) -> Duration {
        self.budget.time.saturating_sub(self.began.elapsed())
    }

    /// The outcomes of all runs so far.
    pub fn all(&self) -> Tally {
        self.tally(self.log.records.iter())
    }

    /// How many of its experiments run.
    pub fn running(&self) -> usize {
        self.running.len()
    }

    /// Whether no experiment runs, and none will start.
    pub fn is_over(&mut self, jobs: usize) -> bool {
        self.running.is_empty() && self.choose(jobs).is_none()
    }

    /// The experiment to start now, if so many can run at once. `None` until a running one has ended, or for good.
    pub fn next(&mut self, jobs: usize) -> Option<Experiment> {
        let purpose = self.choose(jobs)?;
        let numbers =
            self.log.records.iter().map(|record| record.run).chain(self.running.iter().map(|it| it.run));
        // A run that was killed or has failed has a directory, but no record.
        let run = (numbers.max().unwrap_or(0).checked_add(1)?..usize::MAX)
            .find(|run| !self.log.path(*run).exists())?;
        self.budget.runs -= 1;
        self.running.push(Running { run, purpose: purpose.clone(), began: Instant::now() });
        let text = self.template.text(&purpose.candidate);
        Some(Experiment {
            original: self.original.clone(),
            purpose,
            run,
            directory: self.log.path(run),
            text,
        })
    }

    fn choose(&mut self, jobs: usize) -> Option<Purpose> {
        if self.failure.is_some() || self.budget.runs == 0 {
            return None;
        }
        let found = self.found();
        if !found.is_complete && !self.is_search_cut_short {
            let searches = found.wanted.iter().map(|(candidate, nth)| (Purpose::of_search(candidate), *nth));
            let purpose = self.first_missing(searches)?;
            if self.leaves_enough_to_measure(&purpose.candidate, &found, jobs) {
                return Some(purpose);
            }
            if !self.running.is_empty() {
                return None;
            }
            self.is_search_cut_short = true;
        }
        // The search has left time for these runs. If they take longer than estimated, the last ones may overrun.
        let purpose = self.first_missing(self.measurements(&found).into_iter())?;
        (Duration::from_millis(purpose.candidate.limit_ms) < self.time_left()).then_some(purpose)
    }

    /// The runs of the result, in turn with those of its controls unless it never shows the violation.
    fn measurements(&self, found: &Found) -> Vec<(Purpose, usize)> {
        let has_reproduced = found.has_reproduced || self.measured(&found.best).reproduced > 0;
        let controls = if has_reproduced { found.best.controls() } else { Vec::new() };
        let candidates = [vec![found.best.clone()], controls].concat();
        let round = |nth| candidates.iter().map(move |candidate| (Purpose::of_measurement(candidate), nth));
        (0..self.repetitions(found)).flat_map(round).collect()
    }

    /// How many runs measure the result and each control. A rare violation needs more than one batch.
    pub(super) fn repetitions(&self, found: &Found) -> usize {
        if let Some(repeat) = self.budget.repeat {
            return repeat;
        }
        let reduced = self.measured(&found.best);
        let controls = Vec::from_iter(found.best.controls().iter().map(|control| self.measured(control)));
        let runs = controls.iter().map(|control| control.runs).fold(reduced.runs, usize::min);
        let rates = Vec::from_iter(controls.iter().map(Tally::rate));
        let has_reproduced = found.has_reproduced || reduced.reproduced > 0;
        let batches = match has_reproduced && needs::is_open(&found.best, reduced.rate(), &rates) {
            true => runs / BATCH + 1,
            false => 1,
        };
        BATCH * batches.min(BATCHES_MAX)
    }

    /// The first of these runs that has neither ended nor begun. Each has its position among those with its purpose.
    fn first_missing(&self, mut runs: impl Iterator<Item = (Purpose, usize)>) -> Option<Purpose> {
        let count = |purpose: &Purpose| {
            self.recorded(purpose).count() + self.running.iter().filter(|it| it.purpose == *purpose).count()
        };
        runs.find(|(purpose, nth)| count(purpose) <= *nth).map(|(purpose, _)| purpose)
    }

    fn leaves_enough_to_measure(&self, candidate: &Candidate, found: &Found, jobs: usize) -> bool {
        let is_best_longer = found.has_reproduced && found.best.limit_ms > candidate.limit_ms;
        let result = if is_best_longer { &found.best } else { candidate };
        let runs = self.budget.repeat.unwrap_or(BATCH) * (1 + result.controls().len());
        let rounds = runs.div_ceil(self.runs_at_once(jobs)) as u32;
        self.cost(candidate) + self.cost(result) * rounds <= self.time_left()
            && (runs as u64) < self.budget.runs
    }

    /// How many runs have overlapped on average, once one has ended. The machine's load and a hunt's other work often leave
    /// room for far fewer than `jobs`.
    fn runs_at_once(&self, jobs: usize) -> usize {
        if self.run_time.is_zero() {
            return jobs;
        }
        let unfinished: Duration = self.running.iter().map(|it| it.began.elapsed()).sum();
        let mean = (self.run_time + unfinished).div_duration_f64(self.began.elapsed());
        (mean.round() as usize).clamp(1, jobs)
    }

    /// How long a run is expected to take. One that reproduces the violation often takes longer than others,
    /// because the final phase waits for nodes that never agree or recover.
    fn cost(&self, candidate: &Candidate) -> Duration {
        let mean = |outcome: Outcome| {
            let records = self.log.records.iter().filter(|record| record.outcome == outcome);
            let total = records.clone().map(|record| record.overhead_ms).fold(0, u64::saturating_add);
            total.checked_div(records.count() as u64)
        };
        let overhead_ms = mean(Outcome::Reproduced).or(mean(Outcome::NotReproduced)).unwrap_or(0);
        Duration::from_millis(candidate.limit_ms.saturating_add(overhead_ms))
    }

    /// Records an experiment, and returns a line about it. A trial that fails is tried once more.
    pub fn record(&mut self, Finished { experiment, ending, took }: Finished) -> Option<String> {
        let Experiment { purpose, run, directory, .. } = experiment;
        self.running.retain(|it| it.run != run);
        self.run_time += took;
        let label = if purpose.is_measurement { "measuring, run" } else { "run" };
        let label = format!("{label} {run}: {}", purpose.candidate);
        let observation = match ending {
            Ending::Observed(observation) => observation,
            Ending::Discarded => return None,
            // The servers may not start without that setting.
            Ending::Broken(why) if !purpose.candidate.dropped.is_empty() && !purpose.is_measurement => {
                let _ = remove(&directory, Part::Whole);
                Observation {
                    outcome: Outcome::Unknown,
                    why,
                    signatures: Vec::new(),
                    is_node_down: false,
                    has_ended_early: false,
                    log_kinds: None,
                }
            }
            Ending::Broken(why) => {
                self.broken_in_a_row += 1;
                if self.broken_in_a_row > 1 {
                    self.failure = Some(format!("{}: {why}", directory.display()));
                }
                return Some(format!("{label}: the trial failed: {why}"));
            }
            Ending::NotHealed(why) => {
                self.failure = Some(why);
                return None;
            }
        };
        self.broken_in_a_row = 0;
        let Observation { outcome, why, signatures, is_node_down, has_ended_early, log_kinds } = observation;
        let record = Record {
            run,
            campaign: self.hash(&purpose.candidate),
            is_measurement: purpose.is_measurement,
            outcome,
            overhead_ms: (took.as_millis() as u64).saturating_sub(purpose.candidate.limit_ms),
            violation: self.original.to_string(),
            faults: purpose.candidate.fault_names().len(),
            signatures,
            is_node_down,
            has_ended_early,
            log_kinds,
        };
        if let Err(why) = self.log.add(record) {
            self.failure = Some(why);
        }
        Some(format!("{label}: {}", self.describe(self.log.records.last()?, &why)))
    }

    fn describe(&self, record: &Record, why_unknown: &str) -> String {
        match (record.outcome, record.signatures.first()) {
            (Outcome::Reproduced, _) => "reproduced".into(),
            _ if self.is_reproduction(record) => format!("reproduced as {}", record.signatures.join(", ")),
            (Outcome::Unknown, _) => format!("unknown: {why_unknown}"),
            (_, Some(other)) => format!("not reproduced (another violation: {other})"),
            (_, None) => "not reproduced".into(),
        }
    }

    /// Where the search stands, given the runs so far.
    pub(super) fn found(&self) -> Found {
        let outcomes = |candidate: &Candidate| {
            let records = self.recorded(&Purpose::of_search(candidate));
            records.map(|record| self.is_reproduction(record)).collect()
        };
        search::search(&self.original, &self.template.reductions(), self.goal, &outcomes)
    }

    /// Its runs after the search.
    pub(super) fn measured(&self, candidate: &Candidate) -> Tally {
        self.tally(self.recorded(&Purpose::of_measurement(candidate)))
    }

    /// Its runs in the search, and after it.
    pub(super) fn all_of(&self, candidate: &Candidate) -> Tally {
        let purposes = [Purpose::of_search(candidate), Purpose::of_measurement(candidate)];
        self.tally(purposes.iter().flat_map(|purpose| self.recorded(purpose)))
    }

    /// Whether a run without faults has shown the violation before its time limit, and therefore before any final restart.
    pub(super) fn has_reproduced_before_restart(&self) -> bool {
        self.records()
            .any(|record| record.faults == 0 && record.has_ended_early && self.is_reproduction(record))
    }

    /// Whether its reproductions may yet show this other violation too, as far as those so far tell.
    pub fn may_show(&self, signature: &str) -> bool {
        let audited = self.records().filter(|record| !record.has_ended_early && self.is_reproduction(record));
        let seen = Vec::from_iter(audited.map(|record| &record.signatures));
        symptom::is_aftermath(signature)
            || seen.len() < TELLING_RUNS
            || seen.into_iter().flatten().any(|other| symptom::is_in_same_place(other, signature))
    }

    /// The runs without faults, those of the search included.
    pub(super) fn without_faults(&self) -> Tally {
        self.tally(self.records().filter(|record| record.faults == 0))
    }

    /// Whether a run has shown the violation, perhaps in another form.
    pub(super) fn is_reproduction(&self, record: &Record) -> bool {
        let is_same_loss = |is_elsewhere: bool| !is_elsewhere || !self.has_other_loss();
        record.outcome == Outcome::Reproduced || self.original.siblings(&record.signatures).any(is_same_loss)
    }

    /// Whether the runs without faults show wrong data, but only in the other place. That is a second bug, which would pass
    /// for this one in every run.
    fn has_other_loss(&self) -> bool {
        let without_faults = Vec::from_iter(self.records().filter(|it| it.faults == 0 && !it.is_measurement));
        let mut siblings =
            without_faults.iter().flat_map(|it| self.original.siblings(&it.signatures)).peekable();
        siblings.peek().is_some() && siblings.all(|is_elsewhere| is_elsewhere)
    }

    /// The runs for this violation.
    pub(super) fn records(&self) -> impl Iterator<Item = &Record> {
        let violation = self.original.to_string();
        self.log.records.iter().filter(move |record| record.violation == violation)
    }

    pub(super) fn recorded<'s>(&'s self, purpose: &Purpose) -> impl Iterator<Item = &'s Record> + use<'s> {
        let hash = self.hash(&purpose.candidate);
        let is_measurement = purpose.is_measurement;
        self.log.records.iter().filter(move |it| it.campaign == hash && it.is_measurement == is_measurement)
    }

    fn hash(&self, candidate: &Candidate) -> String {
        sha1_smol::Sha1::from(format!("{}\n{}", self.original, self.template.text(candidate))).hexdigest()
    }

    fn tally<'r>(&self, records: impl Iterator<Item = &'r Record>) -> Tally {
        let mut tally = Tally::default();
        for record in records {
            tally.runs += 1;
            if self.is_reproduction(record) {
                tally.reproduced += 1;
                let directory = self.log.path(record.run);
                tally.example = tally.example.or(directory.is_dir().then_some(directory));
            } else if record.outcome == Outcome::Unknown {
                tally.unknown += 1;
            }
        }
        tally
    }
}

impl Purpose {
    fn of_search(candidate: &Candidate) -> Purpose {
        Purpose { candidate: candidate.clone(), is_measurement: false }
    }

    pub fn of_measurement(candidate: &Candidate) -> Purpose {
        Purpose { candidate: candidate.clone(), is_measurement: true }
    }
}
