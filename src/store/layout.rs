//! Tells the files that Elenchus wrote into a trial's directory from those that a user put there.
//!
//! Stores of earlier releases have no list of their files, so the names decide. A stage that writes a new file
//! must add it here, or its trials are neither pruned nor served whole.

use crate::files::{CollectedLogs, file, finished_name, read_limited};
use crate::plan::TESTBED_FILES;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

const PLAN_BYTES_MAX: u64 = 256 << 20;

/// The files of a trial, and of the report of a recorded history. `*` is any one name.
const CHECKED: &str = "plan.json trial.json history.jsonl verdicts.json report report/index.html \
    report/anomaly.dot report/anomaly.png report/timeline.png report/latency-raw.png \
    report/latency-quantiles.png report/rate.png report/losses.png check-options.json";

/// The other files of a trial. `**` is anything below a directory, where nodes choose the names.
const RUN: &str = "campaign.toml settings.toml setup.log journal.jsonl undo.jsonl hosts.json kubernetes.json logs.json \
    consensus.json states.json sql-servers.json sql.jsonl repro.sql shrunk.json story.svg story.txt \
    log-sizes.jsonl trace trace/*.jsonl system/** compose compose/* logs logs/*/** data data/*/** \
    trace/*.jsonl.gz .early-violation audit.json live-checks.json redacted.json confirmation.json control control/socket";

/// Whether Elenchus created this directory for a trial. Users have files named `plan.json` too.
pub(crate) fn has_own_plan(directory: &Path) -> bool {
    #[derive(Deserialize)]
    #[expect(dead_code, reason = "the plans of every release have these keys")]
    struct Plan {
        workload: IgnoredAny,
        seed: IgnoredAny,
        again: IgnoredAny,
    }
    let bytes = read_limited(&directory.join(file::PLAN), PLAN_BYTES_MAX);
    bytes.is_ok_and(|bytes| serde_json::from_slice::<Plan>(&bytes).is_ok())
}

/// Whether Elenchus writes this path, relative to a trial's directory. `has_plan`: see [`has_own_plan`].
pub(crate) fn has(path: &Path, is_directory: bool, has_plan: bool) -> bool {
    let path = path.to_string_lossy();
    let names: Vec<&str> = finished_name(&path).split('/').collect();
    let fits = |pattern: &str| {
        let (fixed, is_open) = pattern.strip_suffix("/**").map_or((pattern, false), |fixed| (fixed, true));
        let length = fixed.split('/').count();
        let has_length = match is_open {
            true => names.len() > length || names.len() == length && is_directory,
            false => names.len() == length,
        };
        let is_match = |(part, name): (&str, &&str)| {
            part.strip_prefix('*').map_or(part == *name, |ending| name.ends_with(ending))
        };
        has_length && fixed.split('/').zip(&names).all(is_match)
    };
    let of_trials = TESTBED_FILES.iter().map(|(_, files)| *files).chain([RUN]).filter(|_| has_plan);
    path.is_empty() || of_trials.chain([CHECKED]).flat_map(|files| files.split(' ')).any(fits)
}

/// Whether a path that some trials have cannot be from the one with this plan, in this directory.
fn is_of_other_trials(path: &Path, plan: &serde_json::Value, directory: &Path) -> bool {
    let text = path.to_string_lossy();
    let name = finished_name(&text);
    let trace = name.strip_prefix("trace/").map(|trace| trace.strip_suffix(".gz").unwrap_or(trace));
    match trace.and_then(|trace| trace.strip_suffix(".jsonl")) {
        Some(_) if name.ends_with(".gz") && plan["compress-traces"] != true => true,
        Some(_) if directory.join(format!("{name}.gz")).exists() => true,
        Some(node) => plan["nodes"].as_array().is_some_and(|nodes| nodes.iter().all(|own| own != node)),
        None if name == "audit.json" => plan["audit"].is_null(),
        None if name == "live-checks.json" => {
            plan["checkers"].as_array().is_none_or(|all| all.iter().all(|checker| checker["live"] != true))
        }
        None if name == "repro.sql" => !directory.join(file::SQL_SERVERS).exists(),
        None if ["shrunk.json", "story.svg", "story.txt"].contains(&name) => plan["script"].is_null(),
        None => TESTBED_FILES
            .iter()
            .any(|(key, files)| plan[key].is_null() && files.split(' ').any(|own| own == name)),
    }
}

/// Whether somebody else wrote this file after the logs of its trial were collected.
fn is_added_after(path: &Path, collected: SystemTime) -> bool {
    let Ok(data) = path.symlink_metadata() else { return false };
    let is_late = |time: io::Result<SystemTime>| time.is_ok_and(|time| time > collected);
    if ["output.log", "client.log"].iter().any(|own| path.ends_with(own)) {
        return false;
    }
    // A log that existed at the collection may still have grown afterwards.
    let is_log = path.extension().is_some_and(|extension| extension == "log");
    is_late(data.modified()) && (!is_log || is_late(data.created()))
}

/// A file in a trial's directory that Elenchus did not write, relative to it.
pub(crate) fn foreign_file(directory: &Path) -> io::Result<Option<PathBuf>> {
    let collected = CollectedLogs::path(directory).symlink_metadata().and_then(|data| data.modified()).ok();
    let plan = read_limited(&directory.join(file::PLAN), PLAN_BYTES_MAX).ok();
    let plan: Option<serde_json::Value> = plan.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let mut pending = vec![PathBuf::new()];
    while let Some(parent) = pending.pop() {
        for entry in fs::read_dir(directory.join(&parent))? {
            let entry = entry?;
            let (path, is_directory) = (parent.join(entry.file_name()), entry.file_type()?.is_dir());
            // Where any name is possible, the time decides.
            let is_added = || {
                [file::LOGS, "system", "compose"].iter().any(|open| path.starts_with(open))
                    && !is_directory
                    && collected.is_some_and(|collected| is_added_after(&entry.path(), collected))
            };
            let is_misplaced = plan.as_ref().is_some_and(|plan| is_of_other_trials(&path, plan, directory));
            if !has(&path, is_directory, true) || is_added() || is_misplaced {
                return Ok(Some(path));
            }
            if is_directory && parent != Path::new(file::DATA) {
                pending.push(path);
            }
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_only_other_trials_have_is_foreign() {
        for name in [
            "trace/n1.jsonl",
            "trace/n1-annotated.jsonl",
            "trace/n1.jsonl.gz",
            "history.edn",
            "live-checks.json",
            "repro.sql",
            "story.txt",
        ] {
            let directory = tempfile::tempdir().unwrap();
            fs::create_dir(directory.path().join("trace")).unwrap();
            fs::write(directory.path().join(file::PLAN), r#"{"nodes": ["n1"]}"#).unwrap();
            fs::write(directory.path().join(name), "").unwrap();
            assert_eq!(foreign_file(directory.path()).unwrap().is_none(), name == "trace/n1.jsonl", "{name}");
        }
    }

    #[test]
    fn a_log_is_foreign_if_it_appeared_after_the_collection() {
        let directory = tempfile::tempdir().unwrap();
        let log = directory.path().join("server.log");
        fs::write(&log, "").unwrap();
        // Not every file system records when a file was created.
        let Ok(created) = log.metadata().unwrap().created() else { return };
        let second = std::time::Duration::from_secs(1);
        fs::File::open(&log).unwrap().set_modified(created + 2 * second).unwrap();
        assert!(is_added_after(&log, created - second));
        assert!(!is_added_after(&log, created + second), "it has only grown");
    }

    #[test]
    fn only_the_names_of_a_trial_are_its_own() {
        for own in ["", "setup.log", "report/rate.png", "trace/n1.jsonl", "logs/n1/a/b", "plan.json.7.new"] {
            assert!(has(Path::new(own), false, true), "{own}");
        }
        for other in
            [".env", "notes", "report/mine.png", "trace/n1.txt", "logs/notes", "data/x", "a/plan.json"]
        {
            assert!(!has(Path::new(other), false, true), "{other}");
        }
        assert!(has(Path::new("data/n1"), true, true) && !has(Path::new("data/n1"), true, false));
    }

    #[test]
    fn every_file_of_a_known_system_belongs_to_its_trial() {
        for entry in elenchus_systems::catalogue::ENTRIES {
            for (name, _) in entry.files {
                assert!(has(&Path::new("system").join(name), false, true), "{name}");
            }
        }
    }
}
