//! Runs scripted trials, one after the other or several at once, and tests whether they show the violation.
//!
//! Nothing is written and no process is started: a short script is run and judged within milliseconds. Each
//! script is tried with several seeds, because leaving out one item changes all later latencies. The script
//! keeps the seed that showed the violation.

use crate::check::observers;
use crate::plan::TrialSpec;
use crate::plan::script::Script;
use crate::registry::{ErasedWorkload, Registry};
use crate::run::ScriptRun;
use elenchus_checkers::{check_all, consensus};
use elenchus_core::budget::Budget;
use elenchus_core::figure;
use elenchus_core::format::jsonl;
use elenchus_core::time::Time;
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// How long the judging of one trial may take.
const JUDGING_TIME: Duration = Duration::from_secs(10);
/// The part of the whole time that one coarse reduction or random search may take.
const ATTEMPT_PART: u32 = 10;
/// How many bytes the judging of one trial may use.
const MEMORY: usize = 1 << 30;

/// A scripted trial that was run and judged.
pub struct ScriptedRun {
    /// The verdict of each checker.
    pub verdicts: Vec<Verdict>,
    /// The recordings.
    pub rehearsal: ScriptRun,
}

impl ScriptedRun {
    /// Runs a script to its end, with the traces of all nodes.
    pub fn complete(registry: &Registry, plan: &TrialSpec) -> Result<ScriptedRun, String> {
        let trial = trial(registry, plan)?;
        let rehearsal =
            trial.run_trial_script(plan, None, None, true).map_err(|failed| failed.to_string())?;
        let verdicts = judge(&*trial, plan, &rehearsal)?;
        Ok(ScriptedRun { verdicts, rehearsal })
    }
}

fn trial(registry: &Registry, plan: &TrialSpec) -> Result<Box<dyn ErasedWorkload>, String> {
    registry.workload_of(plan, "").ok_or_else(|| format!("unknown workload `{}`", plan.workload))
}

/// Judges a trial by all checkers.
fn judge(
    trial: &dyn ErasedWorkload,
    plan: &TrialSpec,
    rehearsal: &ScriptRun,
) -> Result<Vec<Verdict>, String> {
    let recording = jsonl::read(&rehearsal.history).map_err(|error| error.to_string())?;
    let budget = Budget::new(JUDGING_TIME, MEMORY).with_threads(1);
    let mut checkers = trial.checkers();
    checkers.extend(observers::script_checker(plan));
    let judged = check_all(checkers, &recording.history, &budget);
    let mut verdicts = judged.map_err(|malformed| malformed.to_string())?;
    let mut traced = rehearsal.findings.verdict();
    if let Some(at) = rehearsal.broken_at {
        traced = traced.with(figure::FIRST_NS, at.0);
    }
    verdicts.push(traced);
    Ok(verdicts)
}

/// The violation as a trial shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reproduction {
    /// When it became visible.
    pub at: Time,
    /// The operations that prove it, by process and time of the call; none if the traces do.
    pub calls: Vec<(u32, Time)>,
    /// The key concerned, as text.
    pub key: Option<String>,
}

/// When an anomaly became visible: at the last completion that proves it.
pub fn seen_at(anomaly: &Anomaly) -> Option<Time> {
    anomaly.operations.iter().map(|exhibit| exhibit.ended.unwrap_or(exhibit.called)).max()
}

/// Runs a script, and returns the violation if the trial shows it. A trial that fails or misses the deadline
/// shows nothing.
fn shows(registry: &Registry, plan: &TrialSpec, deadline: Instant) -> Option<Reproduction> {
    let script = plan.script.as_ref()?;
    let (violation, end) = (&script.violation, Time(script.until_ns));
    let trial = trial(registry, plan).ok()?;
    if violation.checker == consensus::NAME {
        let rehearsal = trial.run_trial_script(plan, Some(&violation.class), Some(deadline), false).ok()?;
        let is_found = rehearsal.findings.counts.contains_key(violation.class.as_str());
        let at = rehearsal.broken_at.unwrap_or(end);
        return is_found.then_some(Reproduction { at, calls: Vec::new(), key: None });
    }
    let rehearsal = trial.run_trial_script(plan, None, Some(deadline), false).ok()?;
    let verdicts = judge(&*trial, plan, &rehearsal).ok()?;
    let verdict = verdicts.iter().find(|verdict| verdict.checker == violation.checker)?;
    let is_class = |verdict: &&Verdict| {
        verdict.validity == Validity::Invalid
            && (verdict.class.as_deref() == Some(&violation.class)
                || verdict.anomalies.iter().any(|anomaly| anomaly.class == violation.class))
    };
    let verdict = Some(verdict).filter(is_class)?;
    let of_class = verdict.anomalies.iter().filter(|anomaly| anomaly.class == violation.class);
    let earliest = of_class.min_by_key(|anomaly| seen_at(anomaly).unwrap_or(end));
    Some(earliest.map_or(Reproduction { at: end, calls: Vec::new(), key: None }, |anomaly| Reproduction {
        at: seen_at(anomaly).unwrap_or(end),
        calls: anomaly.operations.iter().map(|exhibit| (exhibit.process, exhibit.called)).collect(),
        key: anomaly.key.clone(),
    }))
}

/// Runs trials until a budget is spent.
pub struct Trials<'a> {
    registry: &'a Registry,
    jobs: usize,
    began: Instant,
    deadline: Instant,
    runs_max: u64,
    runs: AtomicU64,
}

impl<'a> Trials<'a> {
    /// Runs `jobs` trials at once, until the deadline and at most `runs_max` in all.
    pub fn new(registry: &'a Registry, jobs: usize, deadline: Instant, runs_max: u64) -> Trials<'a> {
        let began = Instant::now();
        Trials { registry, jobs: jobs.max(1), began, deadline, runs_max, runs: AtomicU64::new(0) }
    }

    /// How many trials were run.
    pub fn runs(&self) -> u64 {
        self.runs.load(Ordering::Relaxed)
    }

    /// Whether the budget is spent.
    pub fn is_exhausted(&self) -> bool {
        self.runs() >= self.runs_max || Instant::now() >= self.deadline
    }

    /// The deadline of an attempt that may find nothing.
    pub(super) fn attempt_deadline(&self) -> Instant {
        let whole = self.deadline.saturating_duration_since(self.began);
        self.deadline.min(Instant::now() + whole / ATTEMPT_PART)
    }

    /// The time at which half of the remaining time is spent.
    pub(super) fn halfway(&self) -> Instant {
        let now = Instant::now();
        now + self.deadline.saturating_duration_since(now) / 2
    }

    /// Runs a plan that draws message faults, and returns it with those faults listed.
    pub(super) fn listed(&self, plan: &TrialSpec) -> Option<TrialSpec> {
        let trial = trial(self.registry, plan).ok()?;
        let run = trial.run_trial_script(plan, None, Some(self.deadline), false).ok()?;
        let mut plan = plan.clone();
        plan.list_message_faults(&jsonl::read(&run.history).ok()?.history).ok()?;
        Some(plan)
    }

    /// The first of these plans that shows the violation, with the seed that showed it.
    pub fn first(&self, plans: &[TrialSpec]) -> Option<(usize, TrialSpec, Reproduction)> {
        let place = |(number, plan): (usize, &TrialSpec)| {
            seeds(plan.script.as_ref()).into_iter().map(move |seed| (number, seed)).collect::<Vec<_>>()
        };
        self.first_of(plans, &plans.iter().enumerate().flat_map(place).collect::<Vec<_>>(), self.deadline)
    }

    /// The same with each of so many seeds: all plans with one seed, then all with the next.
    pub(crate) fn first_with_seeds(
        &self,
        plans: &[TrialSpec],
        seeds: u64,
    ) -> Option<(usize, TrialSpec, Reproduction)> {
        let turn = |seed| (0..plans.len()).map(move |number| (number, seed));
        self.first_of(plans, &(0..seeds).flat_map(turn).collect::<Vec<_>>(), self.attempt_deadline())
    }

    /// The same with each plan's own seed only.
    pub(crate) fn first_with_own_seed(
        &self,
        plans: &[TrialSpec],
    ) -> Option<(usize, TrialSpec, Reproduction)> {
        let own =
            |(number, plan): (usize, &TrialSpec)| (number, plan.script.as_ref().map_or(0, |s| s.variant));
        self.first_of(plans, &plans.iter().enumerate().map(own).collect::<Vec<_>>(), self.attempt_deadline())
    }

    fn first_of(
        &self,
        plans: &[TrialSpec],
        all: &[(usize, u64)],
        until: Instant,
    ) -> Option<(usize, TrialSpec, Reproduction)> {
        let (next, best) = (AtomicUsize::new(0), Mutex::new(None::<(usize, TrialSpec, Reproduction)>));
        let is_better = |place: usize, best: &Option<(usize, TrialSpec, Reproduction)>| {
            best.as_ref().is_none_or(|(found, ..)| place < *found)
        };
        let work = || {
            while !self.is_exhausted() && Instant::now() < until {
                let place = next.fetch_add(1, Ordering::Relaxed);
                let Some(&(number, seed)) = all.get(place) else { return };
                if !is_better(place, &best.lock().expect("no job panics while it holds the lock")) {
                    return;
                }
                let plan = with_seed(&plans[number], seed);
                self.runs.fetch_add(1, Ordering::Relaxed);
                let Some(reproduction) = shows(self.registry, &plan, self.deadline) else { continue };
                let mut best = best.lock().expect("no job panics while it holds the lock");
                if is_better(place, &best) {
                    *best = Some((place, plan, reproduction));
                }
            }
        };
        if self.jobs == 1 {
            work();
        } else {
            std::thread::scope(|scope| {
                for _ in 0..self.jobs {
                    scope.spawn(work);
                }
            });
        }
        let best = best.into_inner().expect("no job panics while it holds the lock");
        best.map(|(place, plan, reproduction)| (all[place].0, plan, reproduction))
    }
}

fn with_seed(plan: &TrialSpec, seed: u64) -> TrialSpec {
    let mut plan = plan.clone();
    if let Some(script) = &mut plan.script {
        script.variant = seed;
    }
    plan
}

/// The seeds with which a script is tried: its own, and more of them the shorter the script is.
fn seeds(script: Option<&Script>) -> Vec<u64> {
    let Some(script) = script else { return Vec::new() };
    // Roughly how long a run takes, in milliseconds.
    let cost = 3 * script.until_ns / 1_000_000_000 + script.operations.len() as u64 / 5;
    let others = match cost {
        0..=5 => 60,
        6..=25 => 24,
        26..=60 => 8,
        61..=200 => 2,
        _ => 0,
    };
    let others = (0..=others).filter(|seed| *seed != script.variant).take(others as usize);
    std::iter::once(script.variant).chain(others).collect()
}
