//! The options of the check that wrote a report directory, so that checking that directory gives the same verdict.

use super::input::Input;
use super::{flags, jepsen_store, maelstrom};
use crate::check::job::{FailedCas, Job, NilReading};
use crate::files::{self, file};
use crate::settings::custom::is_model_file;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::Path;

const FILE: &str = "check-options.json";

/// The copy of the history has only the keys of `--key`, its tuples are split and its names translated, so these options are
/// not repeated.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct SavedOptions {
    version: u32,
    model: Option<String>,
    consistency: Vec<String>,
    initial: Option<String>,
    nil_reads: Option<NilReading>,
    failed_cas: Option<FailedCas>,
    negative_balances: bool,
    keeps_tuples: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    map: Vec<String>,
}

/// Stores the options of this job, including those that followed from the file's format and its neighbours.
/// If the history in the directory is the input itself, it is not translated, and needs all the rules.
pub(super) fn write(directory: &Path, job: &Job, input: &Input, is_input: bool) -> io::Result<()> {
    let path = directory.join(FILE);
    if path.exists() && files::read_json::<SavedOptions>(&path).is_err() {
        return Err(io::Error::other(format!("`check` did not write {FILE}; move that file away")));
    }
    let (job, _) = jepsen_store::with_logged_levels(job, input);
    let (job, _) = maelstrom::with_workload(job, input);
    let options = SavedOptions {
        version: 1,
        model: job.model.as_deref().map(from_anywhere).transpose()?,
        consistency: job.conditions.clone(),
        initial: job.initial.clone(),
        nil_reads: job.nil_reads,
        failed_cas: job.failed_cas,
        negative_balances: job.negative_balances,
        keeps_tuples: job.tuples == Some(false),
        map: if is_input { job.map.clone() } else { input.mapping.lasting_rules() },
    };
    files::write_json(&path, &options)
}

/// A model as it is named in any working directory.
fn from_anywhere(model: &str) -> io::Result<String> {
    if !is_model_file(model) {
        return Ok(model.into());
    }
    Ok(std::path::absolute(model)?.to_string_lossy().into_owned())
}

/// Adds the saved options that the user has not replaced, if the job is about a report directory or its history.
pub(in crate::check) fn restore(job: &mut Job) -> Result<(), String> {
    let path = Path::new(&job.path);
    let saved_at = if path.ends_with(file::HISTORY) { path.with_file_name(FILE) } else { path.join(FILE) };
    if !saved_at.is_file() || saved_at.with_file_name(file::PLAN).exists() {
        return Ok(());
    }
    let saved: SavedOptions = files::read_json(&saved_at).map_err(|error| error.to_string())?;
    // The other options need not fit another model.
    if job.model.is_some() && saved.model.is_some() && job.model != saved.model {
        return Ok(());
    }
    if job.model.is_none() {
        job.model = saved.model;
        flags::refuse_untrusted_model(job).map_err(|why| format!("{}: {why}", saved_at.display()))?;
    }
    if job.conditions.is_empty() {
        job.conditions = saved.consistency;
    }
    job.initial = job.initial.take().or(saved.initial);
    job.nil_reads = job.nil_reads.or(saved.nil_reads);
    job.failed_cas = job.failed_cas.or(saved.failed_cas);
    job.negative_balances |= saved.negative_balances;
    if job.map.is_empty() {
        job.map = saved.map;
    }
    job.tuples = job.tuples.or(saved.keeps_tuples.then_some(false));
    flags::validate(job).map_err(|why| format!("{}: {why}", saved_at.display()))
}

/// The warning for a report directory of a release that did not save its options.
pub(in crate::check) fn missing(directory: &Path, job: &Job) -> Option<String> {
    let is_old = directory.join(file::REPORT).is_dir() && !directory.join(FILE).exists();
    (is_old && !job.names_a_model()).then(|| {
        "warning: this report does not record the options of its check; repeat any, such as --consistency"
            .into()
    })
}
