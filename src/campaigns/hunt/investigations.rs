//! Spends a part of a hunt on finding the cause of each new violation, while the search goes on.

use crate::campaigns::examine::Trial;
use crate::campaigns::experiments;
use crate::campaigns::scheduler::Budget;
use crate::check::report::cause::Cause;
use crate::check::{symptom, verdicts};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::reproduce::shrink::live::{self, Experiment, Finished, Goal, Investigation, Original};
use crate::store::results::causes::{self, Explanation};
use crate::store::results::{Ending, Row, Rows};
use crate::terminal;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// One finding gets at most half of the budget, but a short hunt would be of no use with less than this…
const TIME_MIN: Duration = Duration::from_secs(300);
/// …and only `shrink` goes on beyond this.
const TIME_MAX: Duration = Duration::from_secs(900);
/// A hunt with less time than this left begins none.
const LEFT_MIN: Duration = Duration::from_secs(30);
/// From this budget on there is no hurry, and many findings must not end the search for others.
const LONG_HUNT: Duration = Duration::from_secs(600);
const RUNS_MAX: u64 = 120;
const AT_ONCE_MAX: usize = 3;
const INVESTIGATIONS_MAX: usize = 8;

/// Who gets most of the jobs while a finding is investigated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Priority {
    Experiments,
    /// One experiment starts after each trial, and is usually much shorter.
    Trials,
}

pub(super) struct Investigations<'a> {
    registry: &'a Registry,
    folder: &'a Path,
    /// Experiments would repeat their writes and faults on a cluster that others use.
    is_allowed: bool,
    /// Each with the result of its trial.
    open: Vec<(Row, Investigation)>,
    pub explanations: Vec<Explanation>,
    /// The violations that were taken up in this run of the hunt, by trial and signature.
    begun: BTreeSet<(usize, String)>,
    /// How many results and explanations there were when nothing was left to take up.
    settled_at: Option<(usize, usize)>,
}

impl<'a> Investigations<'a> {
    /// `rows` are the results of earlier runs. Their unfinished investigations are taken up again.
    pub fn new(
        registry: &'a Registry,
        folder: &'a Path,
        base: &TrialSpec,
        rows: &Rows,
    ) -> Investigations<'a> {
        let mut explanations = causes::read(rows, &[folder.into()]);
        explanations.retain(|explanation| explanation.cause.is_finished);
        Investigations {
            registry,
            folder,
            is_allowed: live::shared_cluster(base).is_none(),
            open: Vec::new(),
            explanations,
            begun: BTreeSet::new(),
            settled_at: None,
        }
    }

    /// Concludes those that are over, and begins those that are due. Returns `None` if none is open.
    pub fn update(&mut self, rows: &Rows, budget: Budget, jobs: usize) -> Option<Priority> {
        for (row, investigation) in Vec::from_iter(self.open.extract_if(.., |(_, it)| it.is_over(jobs))) {
            self.conclude(&row, &investigation);
        }
        let state = (rows.len(), self.explanations.len());
        while self.settled_at != Some(state) && self.has_room(budget) {
            match self.due(rows) {
                Some((row, signature)) => self.begin(row, signature, budget),
                None => self.settled_at = Some(state),
            }
        }
        (!self.open.is_empty()).then_some(priority(budget))
    }

    fn has_room(&self, budget: Budget) -> bool {
        // Several that share a few jobs would all run out of time.
        let at_once = if priority(budget) == Priority::Experiments { AT_ONCE_MAX } else { 1 };
        self.is_allowed
            && self.open.len() < at_once
            && self.begun.len() < INVESTIGATIONS_MAX
            && budget.left() >= LEFT_MIN
    }

    /// The first violation that nothing explains yet, and that no open investigation may explain.
    fn due<'r>(&self, rows: &'r Rows) -> Option<(&'r Row, String)> {
        let invalid = rows
            .values()
            .filter(|row| row.end == Ending::Invalid && self.folder.join(row.directory()).is_dir());
        let violations =
            invalid.flat_map(|row| row.findings().into_keys().map(move |signature| (row, signature)));
        let is_due = |(row, signature): &(&Row, String)| {
            let may_explain = |(_, open): &(Row, Investigation)| {
                let own = &open.original.leading_signature;
                let is_kin = row.is_of_family(signature, open.original.family.as_deref());
                let may_follow = row.findings().contains_key(own) && symptom::may_follow_from(signature, own);
                let may_be_symptom = may_follow || symptom::may_accompany(own, signature, true);
                own == signature || is_kin || may_be_symptom && open.may_show(signature)
            };
            !self.begun.contains(&(row.trial, signature.clone()))
                && !self.open.iter().any(may_explain)
                && !self.explanations.iter().any(|explanation| explanation.settles(row, signature, rows))
        };
        let may_be_secondary = |row: &Row, signature: &str| {
            symptom::is_aftermath(signature)
                || row.findings().keys().any(|other| symptom::may_follow_from(signature, other))
        };
        violations.filter(is_due).min_by_key(|(row, signature)| (may_be_secondary(row, signature), row.trial))
    }

    fn begin(&mut self, row: &Row, signature: String, budget: Budget) {
        let time = (budget.whole / 2).clamp(TIME_MIN, TIME_MAX).min(budget.left());
        match self.open_for(&self.folder.join(row.directory()), &signature, time) {
            Ok(investigation) => {
                message!("looking for the cause of {signature}");
                self.open.push((row.clone(), investigation));
            }
            Err(why) => message!("warning: cannot look for the cause of {signature}: {why}"),
        }
        self.begun.insert((row.trial, signature));
    }

    fn open_for(&self, trial: &Path, signature: &str, time: Duration) -> Result<Investigation, String> {
        let trial = trial.canonicalize().map_err(|error| format!("{}: {error}", trial.display()))?;
        let plan = verdicts::plan(&trial).map_err(|error| error.to_string())?;
        let original = Original::of_finding(plan, &trial, signature)?;
        let is_free = |out: &PathBuf| {
            let is_of_other =
                Cause::read(out).is_some_and(|cause| cause.signature != original.leading_signature);
            !is_of_other && self.open.iter().all(|(_, open)| open.out != *out)
        };
        let out = causes::directories(&trial).find(is_free).expect("there is no last");
        let out = live::claim_output(&out)?;
        let budget = live::Budget { time, runs: RUNS_MAX, repeat: None };
        Investigation::open(self.registry, (original, &trial), out, Goal::Cause, budget)
    }

    /// They share the jobs equally, so that a violation that is slow to reproduce holds up no other.
    pub fn experiment(&mut self, jobs: usize) -> Option<(Trial, Experiment)> {
        self.open.sort_by_key(|(_, investigation)| investigation.running());
        let registry = self.registry;
        self.open
            .iter_mut()
            .find_map(|(_, investigation)| experiments::next(registry, investigation, jobs, &log_run))
    }

    pub fn record(&mut self, finished: Finished) {
        if let Some((_, investigation)) = self.open.iter_mut().find(|(_, open)| finished.is_in(&open.out)) {
            investigation.record(finished).inspect(|line| log_run(line));
        }
    }

    /// Writes what the open ones have shown so far.
    pub fn finish(&mut self) {
        for (row, investigation) in std::mem::take(&mut self.open) {
            self.conclude(&row, &investigation);
        }
    }

    fn conclude(&mut self, row: &Row, investigation: &Investigation) {
        let signature = &investigation.original.leading_signature;
        if let Some(why) = &investigation.failure {
            message!("warning: stopped looking for the cause of {signature}: {why}");
        }
        match live::conclude(investigation) {
            Ok(shrunk) => {
                message!("{signature}: {}", terminal::in_line(&shrunk.cause.headline));
                self.explanations.push(Explanation::new(row, shrunk.cause, investigation.out.clone()));
            }
            Err(why) => message!("warning: cannot write the cause of {signature}: {why}"),
        }
        self.settled_at = None;
    }
}

fn log_run(line: &str) {
    log::info!("{line}");
}

fn priority(budget: Budget) -> Priority {
    if budget.whole < LONG_HUNT { Priority::Experiments } else { Priority::Trials }
}
