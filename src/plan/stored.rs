//! Writes a plan and its settings into the directory of its trial.

use super::TrialSpec;
use crate::files::{self, file};
use crate::settings::source::STORED_HEADER;
use crate::settings::toml_text;
use elenchus_secrets as secrets;
use serde_json::{Value, json};
use std::path::Path;
use std::{fs, io};

/// The merged settings of a trial.
pub(crate) const SETTINGS: &str = elenchus_report::folder::SETTINGS;
/// The directory of a trial that has the files of its known system.
const TRIAL_FILES: &str = "system";

/// Writes `plan.json` and `settings.toml` into a trial's directory, whose path is absolute. The trial of a known
/// system gets its own copy of the system's files, and both name that copy.
pub(crate) fn store_plan(trial: &TrialSpec, directory: &Path) -> io::Result<()> {
    let system = trial.server.as_ref().and_then(|server| server.files.as_ref());
    let copy = directory.join(TRIAL_FILES);
    let escaped = |path: &Path| serde_json::to_string(path).map(|json| json[1..json.len() - 1].to_owned());
    let moved = |json: String| -> io::Result<String> {
        let Some(system) = system else { return Ok(json) };
        Ok(json.replace(&escaped(system.path())?, &escaped(&copy)?))
    };
    // The plan comes first: it shows that the directory is ours.
    let plan = moved(trial.clone().with_drawn().stored_text()?)?;
    files::write_verbatim(&directory.join(file::PLAN), plan.as_bytes())?;
    if let Some(settings) = settings(trial) {
        let keys: Value = serde_json::from_str(&moved(settings.to_string())?)?;
        let text =
            format!("{STORED_HEADER}\n") + &toml_text::table("", keys.as_object().into_iter().flatten());
        files::write_whole(&directory.join(SETTINGS), text.as_bytes())?;
    }
    system.map_or(Ok(()), |system| fs::create_dir(&copy).and_then(|()| system.copy_to(&copy)))
}

fn settings(trial: &TrialSpec) -> Option<Value> {
    let mut keys = trial.settings.keys()?;
    if let Some(Value::Object(tables)) = keys.get_mut("nemesis") {
        // A file may not have the tables of faults that a flag has left out.
        let is_drawn = |name: &str| trial.nemesis.iter().any(|kind| kind.as_str() == name);
        tables
            .retain(|name, _| name == "faults" || is_drawn(name) || trial.command_faults.contains_key(name));
    }
    let mut keys = json!(keys);
    secrets::withhold(&mut keys);
    secrets::hide_in_settings(&mut keys);
    Some(keys)
}
