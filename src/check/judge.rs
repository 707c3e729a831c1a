//! Checks trial directories in a child process, and writes their `verdicts.json`.

use super::job::Job;
use super::process::watchdog::{Answer, Outcome, Watchdog};
use super::verdicts::{self, Verdicts};
use crate::check::report::{self, ReportError};
use crate::files::{file, traces};
use crate::plan::{Testbed, TrialSpec};
use elenchus_checkers::consensus;
use elenchus_core::process::NodeId;
use elenchus_core::verdict::{Validity, Verdict};
use std::path::{Path, PathBuf};

/// Checks the directories of trials, one after the other, in the same child process.
#[derive(Default)]
pub struct Judge {
    watchdog: Watchdog,
    /// The traces to compress once the running trial is checked.
    uncompressed: Vec<(PathBuf, NodeId)>,
}

impl Judge {
    /// Begins to check a live trial that is about to run in this directory.
    pub fn begin(&mut self, folder: &Path, plan: &TrialSpec) {
        // A simulation keeps a processor busy, and may write its history twice.
        if !plan.testbed().can().replay {
            self.watchdog.begin(&job_of(folder, plan));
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
    let mut job = job_of(folder, &plan);
    if asked.has_timeout {
        job.timeout = asked.timeout;
    }
    if asked.memory_covers_history {
        job.memory = asked.memory;
    }
    log::info!("checking {}", folder.display());
    let mut outcome = watchdog.judge(&job);
    if let Answer::Verdicts(verdicts) = &mut outcome.answer {
        match verdicts::consensus(folder) {
            Ok(None) if plan.testbed().can().replay => {
                let why = format!(
                    "{} is missing, so the invariants were not checked; run `elenchus replay`",
                    file::CONSENSUS
                );
                verdicts.push(Verdict::new(consensus::NAME, Validity::Unknown, why));
            }
            Ok(verdict) => verdicts.extend(verdict),
            Err(e) => outcome.answer = Answer::Refused(e.to_string()),
        }
    }
    if let Answer::Verdicts(verdicts) = &mut outcome.answer {
        verdicts.extend(verdicts::cut_short(folder));
        verdicts.extend(verdicts::unwiped(folder));
        verdicts.extend(verdicts::not_run(&plan));
        verdicts.extend(crate::check::checks::sql_sessions::verdict(folder, &plan));
        verdicts::describe_power_failures(folder, &plan, verdicts);
        crate::check::checks::audit::review(folder, &plan, job.timeout, verdicts);
        crate::check::checks::operations::review(folder, &plan, verdicts);
        verdicts.extend(crate::check::checks::log_patterns::verdict(folder, &plan, job.timeout));
        crate::check::checks::programs::free_names(&plan, verdicts);
        verdicts.extend(crate::check::checks::programs::verdicts(folder, &plan, asked.run_checkers));
        verdicts::discount_unfit(verdicts);
        crate::check::excuses::testbed::discount(folder, &plan, verdicts);
        crate::check::remarks::interventions::review(folder, &plan, verdicts);
        crate::check::remarks::strict_disk::review(folder, &plan, verdicts);
        verdicts::drop_advice_unless_valid(verdicts);
        match plan.testbed() {
            Testbed::Maelstrom => crate::check::checks::maelstrom::review(folder, &plan, verdicts),
            Testbed::Kubernetes => crate::run::testbed::kubernetes::review(folder, verdicts),
            _ => {}
        }
        verdicts.iter_mut().for_each(|verdict| super::signature::accept(&plan.accept, verdict));
        verdicts.iter_mut().for_each(elenchus_report::secrets::hide_in_verdict);
        for verdict in verdicts.iter() {
            log::debug!("{}: {:?}", verdict.checker, verdict.validity);
        }
        // The stored verdicts of programs that were not run again must not be lost.
        let is_partial = !asked.run_checkers && !plan.checkers.is_empty();
        if is_partial && folder.join(file::VERDICTS).is_file() {
            return outcome;
        }
        if let Err(e) = verdicts::keep(folder, &Verdicts::of(verdicts.clone())) {
            outcome.answer = Answer::Broken(e.to_string());
        }
    }
    outcome
}
