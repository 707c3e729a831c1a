//! The hunt of an application: it records the calls of a command and its workers, and then injects one fault at each
//! (`docs/reference/call-faults.md`).
//!
//! | module | what it does |
//! |---|---|
//! | `plans` | the plan of a recording, or of a trial with these faults |
//! | `order` | which faults are left, and which is next |
//! | `progress` | how many are left, and how long they will take |
//! | `suspects` | the violations that have yet to be confirmed |

#[cfg(test)]
mod examples;
mod order;
mod plans;
mod progress;
mod suspects;

pub(crate) use plans::Plans;
pub(crate) use progress::Progress;

use super::{Budget, Retention};
use crate::campaigns::scheduler::Trials;
use crate::campaigns::stall::Aside;
use crate::check::observers::call_faults::{Outcome, Swept};
use crate::plan::TrialSpec;
use crate::run::sharing::Parallelism;
use crate::settings::application::WorkerReady;
use crate::settings::quantity::Span;
use crate::store::remove::{Part, remove};
use crate::store::results::sweep::{self, RECORDINGS};
use crate::store::results::{self, Ending, Row, Rows, Shard};
use elenchus_core::call_fault::CallFault;
use order::Order;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};
use suspects::{Suspect, Suspects};

/// How long the workers get to finish what a test has waited for in vain. Job queues take minutes to recover a job.
const PATIENCE: Duration = Duration::from_secs(180);
/// A run has waited for something if it took this much longer than in the recordings.
const WAITING_MIN: Duration = Duration::from_millis(800);
/// A trial only waits for a fault or a deadline once it has taken so many times as long as the last few.
const IDLE_FACTOR: u32 = 2;
const USUAL_TRIALS: usize = 5;

/// Why a trial runs.
enum Purpose {
    Record,
    /// Two of these show whether trials can run side by side.
    RecordBesideAnother,
    /// With `may_retry`, it runs again if it tests nothing.
    Try {
        may_retry: bool,
    },
    /// Its command is paused after the fault, to tell late from lost.
    Wait(Suspect),
    RepeatAlone(Suspect),
}

struct Job {
    faults: Vec<CallFault>,
    purpose: Purpose,
}

pub(crate) struct Sweep<'a> {
    plans: &'a Plans<'a>,
    shard: Shard,
    budget: Budget,
    retention: Retention<'a>,
    is_parallel: bool,
    /// `None` until the recordings are done.
    order: Option<Order>,
    /// The trials that start next, whatever the budget says.
    due: VecDeque<(usize, Job)>,
    running: BTreeMap<usize, (Job, Instant)>,
    suspects: Suspects,
    /// The numbers of trials increase, since a suspect keeps its own without running or having a result.
    next_number: usize,
    /// How long the last trials took that had nothing to wait for, in milliseconds. That follows the load.
    usual_ms: VecDeque<u64>,
}

impl<'a> Sweep<'a> {
    pub fn new(
        plans: &'a Plans<'a>,
        shard: Shard,
        budget: Budget,
        retention: Retention<'a>,
        jobs: usize,
    ) -> Sweep<'a> {
        Sweep {
            plans,
            shard,
            budget,
            retention,
            is_parallel: jobs > 1,
            order: None,
            due: VecDeque::new(),
            running: BTreeMap::new(),
            suspects: Suspects::default(),
            next_number: shard.index - 1,
            usual_ms: VecDeque::new(),
        }
    }

    fn add(&mut self, job: Job, rows: &Rows) {
        let mut numbers = (self.next_number..).step_by(self.shard.of);
        let trial = numbers.find(|trial| !rows.contains_key(trial)).expect("there is no last");
        self.next_number = trial + self.shard.of;
        self.due.push_back((trial, job));
    }

    fn serialise(&mut self, why: &str) {
        if std::mem::take(&mut self.is_parallel) {
            message!("note: trials run one at a time, because {why}");
        }
    }

    /// Adds the next recording, or begins with the faults. Does neither if a recording has failed.
    fn record(&mut self, rows: &Rows) {
        let recordings = sweep::recordings(rows);
        let mut workers =
            self.plans.base.application.iter().flat_map(|application| application.worker.values());
        if workers.any(|worker| matches!(worker.ready, Some(WorkerReady::Tcp(_)))) {
            self.serialise("a worker listens on a fixed port");
        }
        if recordings.len() >= RECORDINGS {
            if !recordings.iter().any(|(_, recording)| recording.is_parallel) {
                self.serialise("they did when this hunt began");
            }
            self.order = Some(Order::new(rows, self.shard));
        } else if rows.len() > recordings.len() {
            // The summary says why.
        } else if recordings.is_empty() || !self.is_parallel {
            self.add(Job { faults: Vec::new(), purpose: Purpose::Record }, rows);
        } else {
            for _ in 0..2 {
                self.add(Job { faults: Vec::new(), purpose: Purpose::RecordBesideAnother }, rows);
            }
        }
    }

    /// Adds the next trial with faults, if it can start now.
    fn choose(&mut self, rows: &Rows) {
        let Some(order) = &mut self.order else { return };
        if !self.budget.left().is_zero()
            && self.suspects.is_empty()
            && let Some(candidate) = order.take()
        {
            let purpose = Purpose::Try { may_retry: candidate.is_required };
            self.add(Job { faults: candidate.faults, purpose }, rows);
        } else if self.running.values().all(|(job, began)| self.is_paused(job, *began))
            && let Some(suspect) = self.suspects.take()
        {
            self.again(suspect, Purpose::RepeatAlone);
        }
    }

    /// Whether a trial that began then only waits for a fault or a deadline.
    fn is_idle(&self, began: Instant) -> bool {
        let usual = results::median(self.usual_ms.clone().into()).map(Duration::from_millis);
        usual.is_some_and(|usual| began.elapsed() > IDLE_FACTOR * usual)
    }

    /// A paused command disturbs no other trial, and waiting for it would take minutes.
    fn is_paused(&self, job: &Job, began: Instant) -> bool {
        matches!(job.purpose, Purpose::Wait(_)) && self.is_idle(began) && began.elapsed() < PATIENCE
    }

    fn again(&mut self, suspect: Suspect, purpose: fn(Suspect) -> Purpose) {
        let faults = suspect.row.sweep.iter().flat_map(|swept| swept.faults.clone()).collect();
        self.due.push_back((suspect.row.trial, Job { faults, purpose: purpose(suspect) }));
    }

    /// Only the later of the two counts as a recording, and only if both have passed.
    fn after_parallel_recording(&mut self, mut row: Row, earlier: &Rows) -> Option<Row> {
        let was_repeatable = sweep::is_repeatable(earlier);
        let recording = row.sweep.as_mut().and_then(|swept| swept.recording.as_mut());
        match recording {
            Some(recording) if row.end == Ending::Valid && recording.is_repeatable >= was_repeatable => {
                recording.is_parallel = true;
            }
            _ => {
                self.serialise("the command or a worker has failed beside a copy of itself");
                let _ = remove(&self.retention.folder.join(row.directory()), Part::Whole);
            }
        }
        (self.is_parallel && self.running.is_empty() && self.due.is_empty()).then_some(row)
    }

    fn after_try(&mut self, mut row: Row, job: Job, may_retry: bool, earlier: &Rows) -> Option<Row> {
        doubt_fewer_tests(&mut row, earlier);
        let Swept { outcome, run_ms, .. } = row.sweep.clone().unwrap_or_default();
        if outcome == Outcome::FailedWithoutFault {
            self.serialise("the command has failed without a fault");
        }
        let has_tested_nothing = row.end == Ending::Broken || outcome == Outcome::FailedWithoutFault;
        if may_retry && (has_tested_nothing || outcome == Outcome::NotReached) {
            self.due.push_back((row.trial, Job { purpose: Purpose::Try { may_retry: false }, ..job }));
            return None;
        }
        let has_waited = Duration::from_millis(run_ms) > plans::recorded_run(earlier) + WAITING_MIN;
        let may_be_late = outcome == Outcome::FailedOrLate && has_waited && row.end != Ending::Valid;
        let is_suspect =
            if row.end == Ending::Invalid { !suspects::is_known(&row, earlier) } else { may_be_late };
        if !is_suspect {
            return Some(row);
        }
        let evidence = Aside::of(&self.retention.folder.join(row.directory()));
        let suspect = Suspect { row, evidence };
        if may_be_late && !self.suspects.has_like(&suspect.row) {
            if self.running.values().all(|(job, _)| !matches!(job.purpose, Purpose::Wait(_))) {
                message!(
                    "a test has waited in vain; to tell late work from lost work, its trial runs again and waits {}",
                    Span(PATIENCE)
                );
            }
            self.again(suspect, Purpose::Wait);
        } else {
            self.suspect(suspect);
        }
        None
    }

    fn after_waiting(&mut self, mut row: Row, mut suspect: Suspect, earlier: &Rows) -> Option<Row> {
        let outcome = row.sweep.as_mut().map(|swept| &mut swept.outcome);
        if let (Ending::Valid, Some(outcome @ (Outcome::Passed | Outcome::NoTimeout))) = (row.end, outcome) {
            *outcome = Outcome::Late;
            suspect.evidence.discard();
            return Some(row);
        }
        if let Some(reason) = suspect.may_be_late(&row, earlier) {
            return Some(suspect.doubt(reason));
        }
        if suspect.recurs_in(&row) {
            let clause = format!("; it also failed when the workers were given {} more", Span(PATIENCE));
            suspect.row.found.iter_mut().flat_map(|found| &mut found.why).for_each(|why| *why += &clause);
        }
        if suspect.row.end != Ending::Invalid || suspects::is_known(&suspect.row, earlier) {
            return Some(suspect.confirm());
        }
        self.suspect(suspect);
        None
    }

    fn suspect(&mut self, suspect: Suspect) {
        if !self.suspects.has_like(&suspect.row) {
            message!(
                "possible violation, which a trial on its own must confirm: {}",
                crate::terminal::in_line(&suspect.row.why)
            );
        }
        self.suspects.add(suspect);
    }
}

impl Trials for Sweep<'_> {
    fn next(&mut self, rows: &Rows) -> Result<Option<(usize, TrialSpec)>, String> {
        let is_alone = |(job, _): &(Job, Instant)| matches!(job.purpose, Purpose::RepeatAlone(_));
        if !self.running.is_empty() && !self.is_parallel || self.running.values().any(is_alone) {
            return Ok(None);
        }
        if self.order.is_none() && self.running.is_empty() && self.due.is_empty() {
            self.record(rows);
        }
        if self.due.is_empty() {
            self.choose(rows);
        }
        let Some((trial, job)) = self.due.pop_front() else { return Ok(None) };
        let plan = match job.purpose {
            Purpose::Record | Purpose::RecordBesideAnother => self.plans.recording(trial)?,
            Purpose::Wait(_) => self.plans.with_faults(trial, &job.faults, Some(PATIENCE), rows)?,
            Purpose::Try { .. } | Purpose::RepeatAlone(_) => {
                self.plans.with_faults(trial, &job.faults, None, rows)?
            }
        };
        self.running.insert(trial, (job, Instant::now()));
        Ok(Some((trial, plan)))
    }

    fn adapt(&mut self, parallelism: Parallelism) {
        self.is_parallel &= !parallelism.is_refuted();
    }

    fn confirms_results(&self) -> bool {
        true
    }

    fn idle(&self) -> usize {
        self.running.values().filter(|(_, began)| self.is_idle(*began)).count()
    }

    fn settle(&mut self, mut row: Row, earlier: &Rows) -> Vec<Row> {
        let Some((job, _)) = self.running.remove(&row.trial) else { return vec![row] };
        describe(&mut row, &job.faults);
        match job.purpose {
            Purpose::Record => vec![row],
            Purpose::RecordBesideAnother => Vec::from_iter(self.after_parallel_recording(row, earlier)),
            Purpose::Try { may_retry } => Vec::from_iter(self.after_try(row, job, may_retry, earlier)),
            Purpose::Wait(suspect) => Vec::from_iter(self.after_waiting(row, suspect, earlier)),
            Purpose::RepeatAlone(suspect) => self.suspects.settle(suspect, &row),
        }
    }

    fn unsettled(&self) -> Vec<&Row> {
        let jobs = self.due.iter().map(|(_, job)| job).chain(self.running.values().map(|(job, _)| job));
        let repeated = jobs.filter_map(|job| match &job.purpose {
            Purpose::Wait(suspect) | Purpose::RepeatAlone(suspect) => Some(&suspect.row),
            _ => None,
        });
        repeated.chain(self.suspects.rows()).collect()
    }

    fn ended(&mut self, row: &mut Row, earlier: &Rows) {
        let mut faults = row.sweep.iter().flat_map(|swept| &swept.faults);
        if row.end == Ending::Valid && !faults.any(|fault| fault.action.is_slow()) {
            self.usual_ms.push_front(row.ms);
            self.usual_ms.truncate(USUAL_TRIALS);
        }
        if let Some((order, swept)) = self.order.as_mut().zip(row.sweep.as_mut()) {
            order.trim(swept);
            order.learn(row);
        }
        let is_idle = self.running.is_empty() && self.due.is_empty() && self.suspects.is_empty();
        let is_last =
            self.order.as_ref().map_or(row.end != Ending::Valid, |order| order.is_empty() && is_idle);
        row.sweep.get_or_insert_default().is_last = is_last;
        row.spent_ms = u64::try_from(self.budget.spent().as_millis()).ok();
        if row.is_void() {
            let _ = remove(&self.retention.folder.join(row.directory()), Part::Whole);
        } else {
            self.retention.admit(row, earlier, &[]);
        }
    }
}

/// A trial compares its own runs, but that of a command which passes only once has no run without faults.
fn doubt_fewer_tests(row: &mut Row, earlier: &Rows) {
    let recorded = sweep::recordings(earlier).iter().map(|(swept, _)| swept.tests_ran).min().unwrap_or(0);
    if let Some(swept) = &mut row.sweep
        && row.end == Ending::Valid
        && swept.outcome == Outcome::Passed
        && swept.tests_ran < recorded
    {
        row.why = format!("the command ran only {} of its {recorded} tests", swept.tests_ran);
        row.end = Ending::Unknown;
        swept.outcome = Outcome::Undecided;
    }
}

/// Adds a trial's faults to its result, even if it has no verdict.
fn describe(row: &mut Row, faults: &[CallFault]) {
    let swept = row.sweep.get_or_insert_default();
    swept.faults = faults.to_vec();
    let names = Vec::from_iter(faults.iter().map(|fault| fault.action.name().to_owned()));
    if !names.is_empty() {
        row.nemesis = names.join("+");
    }
    let has_hit = row.end != Ending::Broken
        && !matches!(swept.outcome, Outcome::NotReached | Outcome::FailedWithoutFault);
    row.hit = if has_hit { names } else { Vec::new() };
    row.hit.dedup();
}
