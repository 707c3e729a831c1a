//! Checks trial directories in a child process, and writes their `verdicts.json`.

use super::checks::programs;
use super::confirmation::Confirmation;
use super::job::Job;
use super::outline::Outline;
use super::process::watchdog::{Answer, Outcome, Watchdog};
use super::trial::RecordedTrial;
use super::verdicts::{self, JudgeError, Verdicts};
use super::{conclude, report};
use crate::check::report::ReportError;
use crate::files::{ReadError, file, traces};
use crate::plan::TrialSpec;
use elenchus_core::history::History;
use elenchus_core::process::NodeId;
use elenchus_core::verdict::Verdict;
use std::path::{Path, PathBuf};
use std::time::Instant;

/// Checks the directories of trials, one after the other, in the same child process.
#[derive(Default)]
pub struct Judge {
    watchdog: Watchdog,
    /// The traces to compress once the running trial is checked.
    uncompressed: Vec<(PathBuf, NodeId)>,
}

impl Judge {
    /// A judge that cuts off any check at this moment, as its time limit would.
    pub fn until(end: Option<Instant>) -> Judge {
        Judge { watchdog: Watchdog::until(end), uncompressed: Vec::new() }
    }

    /// Begins to check a live trial that is about to run in this directory.
    pub fn begin(&mut self, folder: &Path, plan: &TrialSpec) {
        // A simulation keeps a processor busy, and may write its history twice.
        if !plan.testbed().can().replay {
            // Whoever runs a plan trusts its programs.
            self.watchdog.begin(&Job { run_checkers: true, ..job_of(folder, plan) });
            let nodes = plan.nodes.iter().filter(|_| plan.compresses_traces());
            self.uncompressed = nodes.map(|node| (folder.into(), node.clone())).collect();
        }
    }

    /// Checks a trial's directory, and writes the verdicts into it. The programs in its plan are run only
    /// with `run_checkers`, which needs a plan that the user trusts.
    pub fn trial(&mut self, folder: &Path, run_checkers: bool) -> Result<Verdicts, String> {
        let outcome = judge_trial(&mut self.watchdog, folder, &Job { run_checkers, ..Job::default() });
        for (folder, node) in self.uncompressed.drain(..) {
            // A trace that cannot be compressed stays as it is.
            let _ = traces::compress(&folder, &node);
        }
        match outcome.answer {
            Answer::Verdicts(verdicts) => Ok(Verdicts::of(verdicts)),
            Answer::Refused(why) | Answer::Broken(why) => Err(why),
        }
    }

    /// Builds the report of a checked trial: in the child process, if that still has the history.
    pub fn report(&mut self, folder: &Path) -> Result<(), ReportError> {
        log::info!("writing the report of {}", folder.display());
        let is_built = self.watchdog.report().is_some_and(|page| page.starts_with(folder));
        if is_built { Ok(()) } else { report::build(folder).map(drop) }
    }
}

/// Stores what further runs of a trial have shown, and brings its verdicts and its report up to date.
pub(crate) fn add_confirmation(
    folder: &Path,
    verdicts: &mut Verdicts,
    confirmation: Confirmation,
) -> Result<(), String> {
    confirmation.write(folder).map_err(|error| error.to_string())?;
    let mut confirmed = verdicts.verdicts.clone();
    conclude::confirm(confirmation, &mut confirmed);
    if confirmed == verdicts.verdicts {
        return Ok(());
    }
    *verdicts = Verdicts::of(confirmed);
    verdicts::keep(folder, verdicts).map_err(|error| error.to_string())?;
    report::build(folder).map(drop).map_err(|error| error.to_string())
}

fn job_of(folder: &Path, plan: &TrialSpec) -> Job {
    Job {
        path: folder.into(),
        timeout: plan.check_timeout.0,
        memory: plan.check_memory.0,
        evidence: true,
        trial: true,
        ..Job::default()
    }
}

/// Checks a trial's directory with the checkers of its plan, and with its limits unless `asked` sets others.
pub(super) fn judge_trial(watchdog: &mut Watchdog, folder: &Path, asked: &Job) -> Outcome {
    let plan = match verdicts::plan(folder) {
        Ok(plan) => plan,
        Err(e) => return Outcome { answer: Answer::Refused(e.to_string()), ..Outcome::default() },
    };
    let mut job = Job { run_checkers: asked.run_checkers, ..job_of(folder, &plan) };
    if asked.has_timeout {
        job.timeout = asked.timeout;
    }
    if asked.memory_covers_history {
        job.memory = asked.memory;
    }
    log::info!("checking {}", folder.display());
    let mut outcome = watchdog.judge(&job);
    let Answer::Verdicts(of_history) = &outcome.answer else { return outcome };
    let outline = outcome.outline.take().map(|outline| *outline);
    outcome.answer = match RecordedTrial::read(folder, &plan, outline, job.timeout) {
        Ok(trial) => {
            let of_programs = programs::verdicts(&trial, asked.run_checkers, watchdog);
            let verdicts = Verdicts::of(conclude::trial(&trial, of_history.clone(), of_programs));
            match store(&trial, &verdicts, asked.run_checkers) {
                Ok(()) => Answer::Verdicts(verdicts.verdicts),
                Err(error) => Answer::Broken(error.to_string()),
            }
        }
        Err(error) => Answer::Refused(error.to_string()),
    };
    outcome
}

/// Writes `verdicts.json`, unless that would lose the verdicts of programs that were not run again.
fn store(trial: &RecordedTrial<'_>, verdicts: &Verdicts, has_run_programs: bool) -> Result<(), JudgeError> {
    for verdict in &verdicts.verdicts {
        log::debug!("{}: {:?}", verdict.checker, verdict.validity);
    }
    let has_checker_programs = trial.plan.checkers.iter().any(|program| !program.live);
    let has_programs = has_checker_programs || trial.plan.model_program().is_some();
    let is_partial = !has_run_programs && has_programs;
    if is_partial && trial.directory.join(file::VERDICTS).is_file() {
        return Ok(());
    }
    verdicts::keep(trial.directory, verdicts)
}

/// The stored verdicts of a release without the audit, with why each node was down.
pub(crate) fn with_down_nodes(
    directory: &Path,
    plan: &TrialSpec,
    history: &History,
    stored: Vec<Verdict>,
) -> Result<Vec<Verdict>, ReadError> {
    let trial = RecordedTrial::read(directory, plan, Some(Outline::of(history, plan)), plan.check_timeout.0)?;
    Ok(conclude::with_node_failures(&trial, stored))
}
