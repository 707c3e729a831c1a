//! One answer for each key.
//!
//! A history is linearizable if and only if the part of each object is (Herlihy & Wing 1990, theorem 1). Keys
//! are therefore checked separately, the longest first, on as many threads as the budget allows. A key whose
//! model panics or whose budget runs out is unknown; the others keep their answers.

use super::schedule::Schedule;
use super::search::{Strategy, search};
use super::search_result::{SearchResult, SearchStats};
use super::shortcut;
use super::task::Task;
use super::time_estimate::TimeEstimate;
use super::usage::BudgetUsage;
use super::{Insight, verdict};
use crate::compose::panic_text;
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Decided, Known, Unwatched, Watch};
use elenchus_core::event::Index;
use elenchus_core::model::Model;
use elenchus_core::operation::Operation;
use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::{Anomaly, Validity};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// The result for one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding<K> {
    /// The key.
    pub key: K,
    /// Its operations, as indices into the checked list.
    pub operations: Vec<usize>,
    /// The answer.
    pub answer: Answer,
    /// Whether a search was needed; otherwise the model's shortcut decided.
    pub searched: bool,
    /// Configurations visited.
    pub configurations: u64,
    /// The most configurations kept after one return.
    pub frontier_max: usize,
    /// How long the model's shortcut took for all operations, whether it could decide or not.
    pub took: Duration,
}

/// Whether one key's operations are linearizable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// They are.
    Linearizable,
    /// They are not.
    Refuted {
        /// The operation (an index into the checked list) at whose return no linearization was left.
        failed: usize,
        /// The position of that return in the log. It ends the earliest prefix that is not linearizable
        /// (given the later answers of the operations still open there), unless the budget ran out before
        /// that prefix was found.
        at: Index,
    },
    /// Not decided.
    Unknown {
        /// Everything before this position in the log is linearizable.
        reached: Index,
        /// Why the search ended there.
        why: String,
    },
}

/// Checks operations, given in the order of their calls. The findings are in the order of the keys.
pub fn judge<M: Insight>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    budget: &Budget,
) -> Vec<Finding<M::Key>> {
    judge_watched(model, operations, budget, &Unwatched)
}

/// As [`judge()`], and notifies `watch` of each key as soon as it is decided.
pub(super) fn judge_watched<M: Insight>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    budget: &Budget,
    watch: &dyn Watch,
) -> Vec<Finding<M::Key>> {
    let mut jobs = partition(model, operations);
    jobs.order_by_key(|job| Reverse(job.operations.len()));
    let limits = Limits::new(budget, jobs.len());
    let result = run_jobs(jobs.len(), budget.threads_max, &|job| {
        let Part { key, operations: part, .. } = &jobs[job];
        let result = watch
            .begins(job)
            .map_or_else(|| judge_part(model, key, operations, part, &limits), KeyResult::of);
        let anomaly = result.anomaly(model, key, operations);
        watch.decided(Decided { part: job, parts: jobs.len(), validity: result.validity(), anomaly });
        result
    });
    let mut findings: Vec<Option<Finding<M::Key>>> = jobs.iter().map(|_| None).collect();
    for (Part { key, rank, operations }, result) in jobs.into_iter().zip(result) {
        findings[rank] = Some(result.finding(key, operations));
    }
    findings.into_iter().flatten().collect()
}

/// What the keys of a history share.
pub(super) struct Limits<'b> {
    pub budget: &'b Budget,
    /// The bytes that all searches hold.
    memory: AtomicUsize,
    strategy: Strategy,
}

impl Limits<'_> {
    pub fn new(budget: &Budget, keys: usize) -> Limits<'_> {
        // With fewer keys than threads, both search strategies run in parallel.
        let strategy = if 2 * keys <= budget.threads_max { Strategy::Parallel } else { Strategy::Sequential };
        Limits { budget, memory: AtomicUsize::new(0), strategy }
    }
}

/// Checks the operations at the indices `part`, which are those of a key.
pub(super) fn judge_part<M: Insight>(
    model: &M,
    key: &M::Key,
    operations: &[Operation<M::Op, M::Ret>],
    part: &[usize],
    limits: &Limits<'_>,
) -> KeyResult {
    let answer = |estimate: &TimeEstimate<'_>, usage: BudgetUsage<'_>, result: &mut KeyResult| {
        answer(model, key, Task::some(operations, part), limits.strategy, estimate, usage, result)
    };
    let mut result = judge_key(part, (limits.budget, &limits.memory), &answer, &|at| operations[at].done);
    if result.searched
        && let Answer::Unknown { why, .. } = &mut result.answer
        && let Some(guarantee) = model.weaker_guarantee(&Task::some(operations, part))
    {
        *why += &format!("; {guarantee}");
    }
    result
}

/// Runs the jobs on at most `threads_max` threads; the results are in the order of the jobs.
pub(super) fn run_jobs<T: Send>(
    jobs: usize,
    threads_max: usize,
    judge_key: &(dyn Fn(usize) -> T + Sync),
) -> Vec<T> {
    let threads = threads_max.min(jobs);
    if threads <= 1 {
        return (0..jobs).map(judge_key).collect();
    }
    let next = AtomicUsize::new(0);
    let found = Mutex::new(Vec::with_capacity(jobs));
    let work = || {
        loop {
            let job = next.fetch_add(1, Ordering::Relaxed);
            if job >= jobs {
                return;
            }
            let result = judge_key(job);
            found.lock().expect("no thread panics while it holds the lock").push((job, result));
        }
    };
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    let mut found = found.into_inner().expect("no thread panics while it holds the lock");
    found.order_by_key(|(job, _)| *job);
    found.into_iter().map(|(_, result)| result).collect()
}

/// One key's operations.
struct Part<K> {
    key: K,
    /// The position of the key in sorted order.
    rank: usize,
    /// Indices into the list of operations.
    operations: Vec<usize>,
}

/// The operations of each key, in the order in which the keys first occur.
fn partition<M: Model>(model: &M, operations: &[Operation<M::Op, M::Ret>]) -> Vec<Part<M::Key>> {
    let mut numbers: BTreeMap<M::Key, usize> = BTreeMap::new();
    let mut parts: Vec<Part<M::Key>> = Vec::new();
    let mut last = 0;
    for (i, operation) in operations.iter().enumerate() {
        let key = model.key(&operation.op);
        // With few keys, an operation mostly has the same key as the one before it.
        if parts.get(last).is_none_or(|part| part.key != key) {
            last = *numbers.entry(key).or_insert_with_key(|key| {
                parts.push(Part { key: key.clone(), rank: 0, operations: Vec::new() });
                parts.len() - 1
            });
        }
        parts[last].operations.push(i);
    }
    numbers.into_values().zip(0..).for_each(|(part, rank)| parts[part].rank = rank);
    parts
}

/// The result for one key, without the key.
#[derive(Clone)]
pub(super) struct KeyResult {
    pub answer: Answer,
    searched: bool,
    stats: SearchStats,
    took: Duration,
}

impl KeyResult {
    pub fn validity(&self) -> Validity {
        match self.answer {
            Answer::Linearizable => Validity::Valid,
            Answer::Unknown { .. } => Validity::Unknown,
            Answer::Refuted { .. } => Validity::Invalid,
        }
    }

    /// The anomaly of a refuted key, before its evidence is computed.
    pub fn anomaly<M: Insight>(
        &self,
        model: &M,
        key: &M::Key,
        operations: &[Operation<M::Op, M::Ret>],
    ) -> Option<Anomaly> {
        let Answer::Refuted { failed, .. } = self.answer else { return None };
        Some(verdict::anomaly_without_evidence(model, key, &operations[failed]))
    }

    pub fn finding<K>(self, key: K, operations: Vec<usize>) -> Finding<K> {
        let KeyResult { answer, searched, stats: SearchStats { configurations, frontier_max }, took } = self;
        Finding { key, operations, answer, searched, configurations, frontier_max, took }
    }

    /// A result that is already known.
    pub fn of(known: Known) -> KeyResult {
        let answer = match known {
            Known::Valid => Answer::Linearizable,
            Known::Hopeless(why) => Answer::Unknown { reached: 0, why },
        };
        KeyResult { answer, searched: false, stats: SearchStats::default(), took: Duration::ZERO }
    }
}

/// The steps that the search may take to find an earlier failure than the one that the shortcut found. If
/// they run out, the refutation of the shortcut stands.
const STEPS_MAX: u64 = 2_000_000;

/// Runs `answer` for one key within the budget.
fn judge_key(
    part: &[usize],
    (budget, memory): (&Budget, &AtomicUsize),
    answer: &dyn Fn(&TimeEstimate<'_>, BudgetUsage<'_>, &mut KeyResult) -> SearchResult,
    done: &dyn Fn(usize) -> Index,
) -> KeyResult {
    let estimate = TimeEstimate::new(budget, part.len(), Duration::ZERO);
    // Both the answer and the time are set below.
    let mut result = KeyResult::of(Known::Valid);
    let found = catch_unwind(AssertUnwindSafe(|| match budget.is_over() {
        true => SearchResult::Unknown(super::Spent::Time, 0),
        false => answer(&estimate, BudgetUsage::new(budget, memory), &mut result),
    }));
    result.answer = match found {
        Err(panic) => Answer::Unknown { reached: 0, why: panic_text(panic.as_ref()) },
        Ok(SearchResult::Linearizable) => Answer::Linearizable,
        Ok(SearchResult::Refuted(refuted)) => {
            let failed = part[refuted.id as usize];
            Answer::Refuted { failed, at: done(failed) }
        }
        Ok(SearchResult::Unknown(spent, reached)) => {
            let reached = Index::try_from(reached.saturating_sub(1)).unwrap_or(Index::MAX);
            Answer::Unknown { reached, why: spent.why().to_owned() }
        }
    };
    result.took = estimate.took();
    result
}

/// Decides one key: by the model's shortcut, or else by search.
fn answer<M: Insight>(
    model: &M,
    key: &M::Key,
    tasks: Vec<Task<'_, M>>,
    strategy: Strategy,
    estimate: &TimeEstimate<'_>,
    mut usage: BudgetUsage<'_>,
    result: &mut KeyResult,
) -> SearchResult {
    let said = estimate.ask(model, &tasks).ok().flatten();
    match said.clone().and_then(|said| shortcut::locate(model, &tasks, said, estimate)) {
        Some(Ok(())) => SearchResult::Linearizable,
        Some(Err(refuted)) => SearchResult::Refuted(refuted),
        None => {
            result.searched = true;
            // The shortcut may know only that the key fails; the search can find an earlier return at which
            // it does.
            let failure = said.and_then(|said| shortcut::failure(model, &tasks, said, estimate));
            if failure.is_some() {
                usage = usage.with_steps(STEPS_MAX);
            }
            match (decide(model, key, tasks, strategy, &mut usage, &mut result.stats), failure) {
                (SearchResult::Unknown(..), Some(known)) => SearchResult::Refuted(known),
                (answer, _) => answer,
            }
        }
    }
}

/// Decides the tasks of one key by search.
pub(super) fn decide<M: Model>(
    model: &M,
    key: &M::Key,
    tasks: Vec<Task<'_, M>>,
    strategy: Strategy,
    usage: &mut BudgetUsage<'_>,
    stats: &mut SearchStats,
) -> SearchResult {
    match Schedule::new(model, model.init(key), tasks, usage) {
        Ok(schedule) => search(&schedule, strategy, usage, stats),
        Err(spent) => SearchResult::Unknown(spent, 0),
    }
}
