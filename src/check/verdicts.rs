//! Reads the plan of a trial, and writes its verdicts.

use crate::files::{self, ReadError, file, read_json};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use elenchus_core::checker::Checker;
use elenchus_core::figure;
use elenchus_core::history::Malformed;
use elenchus_core::store::history_file::HistoryError;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_secrets::Missing;
use elenchus_systems::described::client::{self, MissingKind};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// `verdicts.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Verdicts {
    /// The version of this format.
    pub version: u32,
    /// The worst of all.
    pub validity: Validity,
    /// One a checker.
    pub verdicts: Vec<Verdict>,
}

impl Verdicts {
    /// The verdicts with their merge.
    pub fn of(verdicts: Vec<Verdict>) -> Verdicts {
        Verdicts { version: 1, validity: Verdict::merge(&verdicts), verdicts }
    }

    /// Whether the trial is unknown only because it could not have shown a stall. Among several trials, it is enough
    /// that one could.
    pub(crate) fn lacks_only_progress(&self) -> bool {
        let mut open = self.verdicts.iter().filter(|verdict| verdict.validity != Validity::Valid);
        let is_unchecked = |verdict: &Verdict| {
            verdict.checker == elenchus_checkers::progress::NAME && figure::UNCHECKED.of(verdict).is_some()
        };
        self.validity == Validity::Unknown && open.all(is_unchecked)
    }
}

/// A directory that cannot be checked. This says nothing about the system.
#[derive(Debug, thiserror::Error)]
pub enum JudgeError {
    /// A file cannot be read.
    #[error(transparent)]
    File(#[from] ReadError),
    /// The history is malformed.
    #[error("{}: {malformed}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// Where and what.
        malformed: Malformed,
    },
    /// The plan names a workload of another version or program.
    #[error("this program does not know the trial's workload `{0}`")]
    Workload(String),
    /// The plan names a client kind of another version or program.
    #[error(transparent)]
    Client(#[from] MissingKind),
    /// The verdicts could not be kept.
    #[error("cannot write {}: {error}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// Why.
        error: std::io::Error,
    },
}

/// The error for a directory whose history cannot be read.
pub(crate) fn unreadable(folder: &Path, error: HistoryError) -> JudgeError {
    let path = folder.join(file::HISTORY);
    match error {
        HistoryError::Io(error) => ReadError::Read { path, error }.into(),
        HistoryError::Text(error) => ReadError::Format { path, what: error.to_string() }.into(),
    }
}

/// The checkers of a planned workload.
pub(crate) fn checkers(plan: &TrialSpec, registry: &Registry) -> Result<Vec<Box<dyn Checker>>, JudgeError> {
    let workload = registry.workload_of(plan, "");
    Ok(workload.ok_or_else(|| JudgeError::Workload(plan.workload.clone()))?.checkers())
}

/// The plan of the trial in `folder`. It has the secrets of its command line if their variables are set.
pub fn plan(folder: &Path) -> Result<TrialSpec, JudgeError> {
    let path = folder.join(file::PLAN);
    let plan = read_plan(&path);
    // A missing client kind is the better error, and a kind of the same name must not stand in for it.
    if !plan.as_ref().is_ok_and(|plan| plan.cluster.is_none())
        && let Ok(stored) = read_json::<serde_json::Value>(&path)
    {
        client::check_stored(&stored["cluster"]["client"])?;
    }
    Ok(plan.inspect(TrialSpec::learn_secrets)?)
}

fn read_plan(path: &Path) -> Result<TrialSpec, ReadError> {
    let text = files::text_file::read(path).map_err(|error| ReadError::Read { path: path.into(), error })?;
    let invalid = |what: &dyn ToString| ReadError::Format { path: path.into(), what: what.to_string() };
    if Missing::check(&text).is_ok() {
        return serde_json::from_slice(text.as_bytes()).map_err(|error| invalid(&error));
    }
    let mut stored = serde_json::from_slice(text.as_bytes()).map_err(|error| invalid(&error))?;
    elenchus_secrets::restore(&mut stored);
    let text = stored.to_string();
    let plan: TrialSpec =
        serde_json::from_slice(text.as_bytes()).map_err(|error| match Missing::check(&text) {
            Err(missing) => invalid(&missing),
            Ok(()) => invalid(&error),
        })?;
    plan.require_secrets_of_checks().map_err(|missing| invalid(&missing))?;
    Ok(plan)
}

/// Leaves `verdicts.json` in `folder`.
pub(crate) fn keep(folder: &Path, verdicts: &Verdicts) -> Result<(), JudgeError> {
    let path = folder.join(file::VERDICTS);
    files::write_json(&path, verdicts).map_err(|error| JudgeError::Write { path, error })
}
