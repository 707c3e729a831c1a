//! What a trial has left in its directory, read once for all checks.

use super::confirmation::Confirmation;
use super::log_files::LogFiles;
use super::outline::Outline;
use crate::files::{ReadError, TrialEnd, TrialRecord, file, read_json};
use crate::plan::TrialSpec;
use crate::run::audit::record::AuditRecord;
use elenchus_core::verdict::Verdict;
use std::cell::OnceCell;
use std::path::Path;
use std::time::Duration;

/// Precedes the name of a built-in verdict if a checker program of the campaign has taken that name.
pub(super) const BUILT_IN_PREFIX: &str = "built-in-";

/// A trial whose history the child process has checked.
pub(super) struct RecordedTrial<'t> {
    pub directory: &'t Path,
    pub plan: &'t TrialSpec,
    /// `None` if the child process reached a limit before it could send one. The trial is then `unknown` at best.
    pub outline: Option<Outline>,
    /// The time limit of each search of the logs.
    pub timeout: Duration,
    /// `trial.json`, which a history from elsewhere may lack.
    pub record: Option<TrialRecord>,
    /// The verdict on the nodes' traces, if the trial was simulated and checked them while it ran.
    pub consensus: Option<Verdict>,
    /// `None` if the plan has no audit.
    pub audit: Option<Result<AuditRecord, String>>,
    /// `None` unless a series has doubted its result.
    pub confirmation: Option<Confirmation>,
    logs: OnceCell<LogFiles>,
}

impl<'t> RecordedTrial<'t> {
    pub fn read(
        directory: &'t Path,
        plan: &'t TrialSpec,
        outline: Option<Outline>,
        timeout: Duration,
    ) -> Result<RecordedTrial<'t>, ReadError> {
        let consensus_file = directory.join(file::CONSENSUS);
        let consensus = if consensus_file.is_file() { Some(read_json(&consensus_file)?) } else { None };
        Ok(RecordedTrial {
            directory,
            plan,
            outline,
            timeout,
            record: read_json(&directory.join(file::TRIAL)).ok(),
            consensus,
            audit: plan.audit.is_some().then(|| AuditRecord::read(directory)),
            confirmation: Confirmation::read(directory)?,
            logs: OnceCell::new(),
        })
    }

    /// The logs of the nodes and their clients.
    pub fn logs(&self) -> &LogFiles {
        self.logs.get_or_init(|| LogFiles::of(self.directory, &self.plan.instances_and_workers()))
    }

    /// Why the trial did not run as long as it was planned to, if it did not.
    pub fn early_end(&self) -> Option<String> {
        let record = self.record.as_ref()?;
        let why = record.why.as_deref().unwrap_or_default();
        match record.end {
            TrialEnd::Completed if why.is_empty() => None,
            TrialEnd::Completed => Some(why.to_owned()),
            TrialEnd::Interrupted => Some(format!("the trial was interrupted: {why}")),
            TrialEnd::Broken => Some(format!("the trial failed: {why}")),
            TrialEnd::Running => Some("the controller was killed during the trial".into()),
        }
    }

    /// Whether a checker program of the campaign has this name.
    pub fn has_program(&self, name: &str) -> bool {
        self.plan.checkers.iter().any(|program| program.name == name)
    }

    /// Whether a verdict is that of a program which queried the nodes.
    pub fn is_of_live_check(&self, verdict: &Verdict) -> bool {
        self.plan.checkers.iter().any(|program| program.live && program.name == verdict.checker)
    }

    /// The name under which a concluded verdict's check is declared; `None` for the verdict of a checker program.
    pub fn built_in_name<'v>(&self, verdict: &'v Verdict) -> Option<&'v str> {
        if self.has_program(&verdict.checker) {
            return None;
        }
        Some(verdict.checker.strip_prefix(BUILT_IN_PREFIX).unwrap_or(&verdict.checker))
    }
}
