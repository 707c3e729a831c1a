//! The hunt of an application: it records the calls of a command and its workers, and then injects one fault at each
//! (`docs/reference/call-faults.md`).
//!
//! | module | what it does |
//! |---|---|
//! | `plans` | the plan of a recording, of a rehearsal, or of a trial with these faults |
//! | `order`, `earlier` | which faults are left, and which is next; what other hunts have tried |
//! | `changes` | which calls `--changed-since` keeps |
//! | `progress` | how many are left, and how long they will take |

mod changes;
mod earlier;
#[cfg(test)]
mod examples;
mod order;
mod plans;
mod progress;

pub(crate) use changes::Changes;
pub(crate) use plans::Plans;
pub(crate) use progress::Progress;

use super::Ledger;
use crate::campaigns::examine::{Examined, Neighbours, Purpose, Trial};
use crate::campaigns::scheduler::{self, Method, Mode, PATIENCE, Patience, Series, Stop};
use crate::check::observers::call_faults::{Outcome, Scope};
use crate::registry::Registry;
use crate::run::sharing::Parallelism;
use crate::settings::application::WorkerReady;
use crate::store::remove::{Part, remove};
use crate::store::results::cells::Need;
use crate::store::results::sweep::{self, RECORDINGS};
use crate::store::results::{Ending, Row, Rows, scopes};
use earlier::Earlier;
use order::{Attempt, Next, Order};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// A run has waited for something if it took this much longer than in the recordings.
const WAITING_MIN: Duration = Duration::from_millis(800);
/// If one in so many tests fails beside another trial, that is taken for a conflict rather than for flaky tests.
const FLAKY_INTERVAL: u64 = 20;
/// How often a fault that a write must have is tried again, if the application does not send that write.
const WRITE_RETRIES: usize = 7;

/// Why a trial of a sweep runs.
enum Task {
    Record,
    /// Two of these show whether trials can run side by side.
    RecordBesideAnother,
    Rehearse(Arc<Scope>, Retry),
    Try(Attempt, Retry),
}

/// Whether a trial runs again if it tests nothing.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Retry {
    Once,
    Never,
    /// Up to so many times while it misses its call. The order of a set or a race may decide whether a write is sent.
    UntilReached(usize),
}

impl Retry {
    fn of(need: Need) -> Retry {
        match need {
            Need::Write => Retry::UntilReached(WRITE_RETRIES),
            Need::Call | Need::Occurrence => Retry::Once,
            Need::Optional => Retry::Never,
        }
    }

    /// What is left after a run with this outcome.
    fn after(self, outcome: &Outcome) -> Retry {
        match (self, outcome) {
            (Retry::UntilReached(left @ 2..), Outcome::NotReached) => Retry::UntilReached(left - 1),
            _ => Retry::Never,
        }
    }
}

impl Purpose for Task {}

struct Sweep<'a, 'r> {
    plans: &'a Plans<'a>,
    ledger: Ledger<'a, 'r>,
    is_parallel: bool,
    /// `None` until the recordings are done.
    order: Option<Order>,
    /// The trials that start next.
    due: VecDeque<(usize, Task)>,
    /// How many trials have started and have no result yet.
    open: usize,
    next_number: usize,
}

/// Sweeps until nothing is left to try, or the budget is spent.
pub(crate) fn run<'a>(
    registry: &Registry,
    plans: &'a Plans<'a>,
    ledger: Ledger<'a, '_>,
    parallelism: Parallelism,
) -> Option<Stop> {
    let mode = Mode::Live(parallelism, Some(ledger.budget));
    let mut sweep = Sweep {
        plans,
        is_parallel: parallelism.jobs_max() > 1,
        order: None,
        due: VecDeque::new(),
        open: 0,
        next_number: ledger.shard.index - 1,
        ledger,
    };
    let stop = scheduler::run(registry, &mut sweep, mode);
    sweep.ledger.close(stop)
}

impl Sweep<'_, '_> {
    fn add(&mut self, task: Task) {
        let step = self.ledger.shard.of;
        let mut numbers = (self.next_number..).step_by(step);
        let number =
            numbers.find(|number| !self.ledger.rows().contains_key(number)).expect("there is no last");
        self.next_number = number + step;
        self.due.push_back((number, task));
    }

    fn is_idle(&self) -> bool {
        self.open == 0 && self.due.is_empty()
    }

    fn serialise(&mut self, why: &str) {
        if std::mem::take(&mut self.is_parallel) {
            message!("note: trials run one at a time, because {why}");
        }
    }

    /// Adds the next recording, or begins with the faults. Does neither if a recording has failed.
    fn add_recordings(&mut self, parallelism: Parallelism) {
        let mut workers =
            self.plans.base.application.iter().flat_map(|application| application.worker.values());
        if workers.any(|worker| matches!(worker.ready, Some(WorkerReady::Tcp(_)))) {
            self.serialise("a worker listens on a fixed port");
        }
        let recordings = Vec::from_iter(sweep::recordings(self.ledger.rows()).into_iter().map(|(_, it)| it));
        if recordings.len() >= RECORDINGS {
            if !recordings.iter().any(|recording| recording.is_parallel) {
                self.serialise("they did when this hunt began");
            }
            let earlier = Earlier::beside(self.ledger.retention.folder);
            self.order = Some(Order::new(self.ledger.rows(), self.ledger.shard, earlier));
        } else if self.ledger.rows().len() > recordings.len() {
            // The summary says why.
        } else if recordings.is_empty() && parallelism.jobs() == 1 || !self.is_parallel {
            self.add(Task::Record);
        } else {
            self.add(Task::RecordBesideAnother);
            self.add(Task::RecordBesideAnother);
        }
    }

    /// The later of the two shows that trials can run side by side, if both have passed.
    fn after_parallel_recording(&mut self, Examined { trial, mut row, .. }: Examined) -> Option<Row> {
        let rows = self.ledger.rows();
        let set_aside = scopes::set_aside(rows);
        let is_usable = row.is_recording();
        let swept = row.sweep.get_or_insert_default();
        let newly_failed =
            swept.failed_tests.iter().filter(|test| !set_aside.contains(test.as_str())).count();
        if !is_usable || newly_failed as u64 * FLAKY_INTERVAL > swept.tests_ran {
            self.serialise("the command or a worker has failed beside a copy of itself");
            let _ = remove(&trial.directory, Part::Whole);
            return None;
        }
        let is_proof = self.is_parallel && self.is_idle();
        swept.recording.iter_mut().for_each(|recording| recording.is_parallel = is_proof);
        let is_needed = rows.len() + usize::from(self.is_parallel) < RECORDINGS || newly_failed > 0;
        (is_proof || is_needed).then_some(row)
    }

    /// Selected tests that fail only lead to a wider scope.
    fn after_rehearsal(&mut self, mut row: Row, scope: Arc<Scope>, retry: Retry) -> Option<Row> {
        let swept = row.sweep.get_or_insert_default();
        swept.is_rehearsal = true;
        swept.scope = Scope::clone(&scope);
        swept.tests.clear();
        let has_failed = !row.is_void() && matches!(row.end, Ending::Unknown | Ending::Broken);
        if has_failed && scope.is_whole() {
            self.serialise("the command has failed without a fault");
        }
        if has_failed && self.may_retry(retry) {
            self.due.push_back((row.trial, Task::Rehearse(scope, Retry::Never)));
            return None;
        }
        Some(row)
    }

    fn after_try(&mut self, mut row: Row, attempt: Attempt, retry: Retry) -> Option<Row> {
        let outcome = outcome(&row);
        if outcome == Outcome::FailedWithoutFault && attempt.scope.is_whole() {
            self.serialise("the command has failed without a fault");
        }
        let has_tested_nothing =
            row.end == Ending::Broken || matches!(outcome, Outcome::FailedWithoutFault | Outcome::NotReached);
        if has_tested_nothing && self.may_retry(retry) {
            self.due.push_back((row.trial, Task::Try(attempt, retry.after(&outcome))));
            return None;
        }
        let swept = row.sweep.get_or_insert_default();
        swept.scope = Scope::clone(&attempt.scope);
        swept.way = attempt.way;
        swept.is_optional = attempt.need == Need::Optional;
        Some(row)
    }

    fn may_retry(&self, retry: Retry) -> bool {
        retry != Retry::Never && !self.ledger.budget.left().is_zero()
    }

    /// Whether a test has waited in vain, so that more time for the workers might have helped.
    fn may_be_late(&self, row: &Row, scope: &Scope) -> bool {
        let run = Duration::from_millis(row.sweep.as_ref().map_or(0, |swept| swept.run_ms));
        let has_waited = run > plans::usual_time(self.ledger.rows(), scope) + WAITING_MIN;
        outcome(row) == Outcome::FailedOrLate && has_waited && row.end != Ending::Valid
    }

    fn with_patience(&self, number: usize, attempt: &Attempt) -> Result<Method, String> {
        let rows = self.ledger.rows();
        let plan = self.plans.with_faults(number, attempt, Some(PATIENCE), rows)?;
        let recordings = plans::usual_runs(rows, &attempt.scope).into_iter().cloned().collect();
        Ok(Method::WithPatience(Patience { plan, recordings }.into()))
    }

    /// Lets the order take a result into account, and removes from it what nothing will need.
    fn learn(&mut self, row: &mut Row) {
        let swept = row.sweep.get_or_insert_default();
        if swept.faults.is_empty() {
            self.plans.changes.iter().for_each(|changes| changes.mark(&mut swept.calls));
        }
        if !swept.is_rehearsal
            && let Some(order) = &mut self.order
        {
            order.trim(swept);
            order.learn(row);
        }
    }
}

impl Series for Sweep<'_, '_> {
    type Purpose = Task;

    fn next(&mut self, parallelism: Parallelism) -> Result<Option<(Trial, Task)>, String> {
        self.is_parallel &= !parallelism.is_refuted();
        if self.order.is_none() && self.is_idle() {
            self.add_recordings(parallelism);
        }
        if self.due.is_empty()
            && let Some(next) = self.order.as_mut().and_then(Order::take)
        {
            self.add(match next {
                Next::Rehearse(scope) => Task::Rehearse(scope, Retry::Once),
                Next::Try(attempt) => {
                    let retry = Retry::of(attempt.need);
                    Task::Try(attempt, retry)
                }
            });
        }
        let Some((number, task)) = self.due.pop_front() else { return Ok(None) };
        let plan = match &task {
            Task::Record | Task::RecordBesideAnother => self.plans.recording(number)?,
            Task::Rehearse(scope, _) => self.plans.rehearsal(number, scope, self.ledger.rows())?,
            Task::Try(attempt, _) => self.plans.with_faults(number, attempt, None, self.ledger.rows())?,
        };
        self.open += 1;
        Ok(Some((self.ledger.recorder.trial(number, plan), task)))
    }

    /// A new signature must recur in a trial that runs alone, because tests have deadlines that the load may break.
    fn doubt(&self, task: &Task, Examined { row, neighbours, .. }: &Examined) -> Option<Method> {
        let may_be_disturbed = *neighbours == Neighbours::Sharing && row.end != Ending::Valid;
        let is_violation = row.end == Ending::Invalid;
        match task {
            Task::Try(..) if is_violation && is_known(row, self.ledger.rows()) => None,
            Task::Try(..) if is_violation && is_proven(row) && !may_be_disturbed => None,
            Task::Try(attempt, _) if self.may_be_late(row, &attempt.scope) => {
                Some(self.with_patience(row.trial, attempt).unwrap_or(Method::Alone))
            }
            Task::Try(..) if is_violation => Some(Method::Alone),
            _ => may_be_disturbed.then_some(Method::Alone),
        }
    }

    fn record(&mut self, task: Task, examined: Examined) -> Result<(), String> {
        self.open -= 1;
        let row = match task {
            Task::Record => Some(examined.row),
            Task::RecordBesideAnother => self.after_parallel_recording(examined),
            Task::Rehearse(scope, retry) => self.after_rehearsal(examined.row, scope, retry),
            Task::Try(attempt, retry) => self.after_try(examined.row, attempt, retry),
        };
        let Some(mut row) = row else { return Ok(()) };
        self.learn(&mut row);
        let has_unconfirmed = self.ledger.rows().values().chain([&row]).any(|row| row.is_unconfirmed);
        row.sweep.get_or_insert_default().is_last = match &self.order {
            None => !row.is_recording(),
            Some(order) => order.is_empty() && self.is_idle() && !has_unconfirmed,
        };
        let changes_cells = row.sweep.as_ref().is_some_and(|swept| swept.is_rehearsal);
        self.ledger.add(row, &[])?;
        if changes_cells && let Some(order) = &mut self.order {
            order.refresh(self.ledger.rows());
        }
        Ok(())
    }

    fn working_min(&self) -> usize {
        std::thread::available_parallelism().map_or(1, usize::from)
    }

    fn is_serial(&self) -> bool {
        !self.is_parallel
    }

    fn show(&self, running: usize) {
        self.ledger.show(running);
    }
}

fn outcome(row: &Row) -> Outcome {
    row.sweep.as_ref().map(|swept| swept.outcome.clone()).unwrap_or_default()
}

/// Whether the trial's own runs have confirmed its only violation.
fn is_proven(row: &Row) -> bool {
    row.signatures().len() == 1 && row.sweep.as_ref().is_some_and(|swept| swept.is_proven)
}

/// Whether earlier trials have confirmed all violations of this one.
fn is_known(row: &Row, rows: &Rows) -> bool {
    let findings = rows.values().filter(|row| row.end == Ending::Invalid);
    row.signatures().is_subset(&BTreeSet::from_iter(findings.flat_map(Row::signatures)))
}
