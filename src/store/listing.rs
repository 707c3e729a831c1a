//! Finds the trials and campaigns of a store, and summarises each trial, for `serve` and `store prune`.
//!
//! Only the few keys that a list needs are parsed, so the trials of every version can be listed. A damaged
//! trial becomes a broken entry, never an error. Links are not followed.

use crate::check::report::escape::shorten;
use crate::check::report::index::{Entry, Status};
use crate::files::{TrialEnd, file, is_trial, lock, read_limited, utc};
use crate::store::results::RESULTS;
use elenchus_core::format::encoding;
use elenchus_core::verdict::Validity;
use elenchus_secrets as secrets;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// Trials are at most this far below the store: `NAME/CAMPAIGN/TRIAL`.
const DEPTH_MAX: usize = 3;
const FILE_BYTES_MAX: u64 = 64 << 20;
/// Texts are cut, because `serve` keeps every entry in memory.
const NAME_CHARS_MAX: usize = 120;
const TEXT_CHARS_MAX: usize = 2_000;

/// The directories in a store, relative to it.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    pub trials: Vec<PathBuf>,
    pub campaigns: Vec<PathBuf>,
    /// A message for each directory that could not be read.
    pub errors: Vec<String>,
}

impl Contents {
    pub fn of(root: &Path) -> Contents {
        let mut contents = Contents::default();
        contents.add(root, Path::new(""));
        contents
    }

    fn add(&mut self, root: &Path, path: &Path) {
        let directory = root.join(path);
        if is_campaign(&directory) {
            self.campaigns.push(path.into());
        }
        let children = crate::files::folders(&directory).unwrap_or_else(|error| {
            self.errors.push(format!("cannot read {}: {error}", Path::new(".").join(path).display()));
            Vec::new()
        });
        for child in children {
            let path = path.join(child.file_name().unwrap_or_default());
            if is_trial(&child) {
                self.trials.push(path);
            } else if path.iter().count() < DEPTH_MAX {
                self.add(root, &path);
            }
        }
    }
}

/// Whether a directory is that of a campaign or a shard.
pub(crate) fn is_campaign(directory: &Path) -> bool {
    directory.join(RESULTS).is_file()
}

/// What a trial's files say about it.
#[derive(Debug)]
pub(crate) struct StoredTrial {
    /// It has no links.
    pub entry: Entry,
    /// When it ended, if it ran to its planned end.
    pub completed: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Plan {
    name: String,
    workload: String,
    nemesis: Vec<String>,
    seed: Option<u64>,
    again: String,
}

#[derive(Deserialize)]
struct Record {
    began: String,
    ended: Option<String>,
    end: TrialEnd,
    why: Option<String>,
}

#[derive(Deserialize)]
struct Verdicts {
    version: u32,
    validity: Validity,
    verdicts: Vec<Verdict>,
}

#[derive(Deserialize)]
struct Verdict {
    checker: String,
    validity: Validity,
    class: Option<String>,
    why: String,
    #[serde(default)]
    anomalies: Vec<Anomaly>,
    #[serde(default)]
    figures: Figures,
}

#[derive(Deserialize)]
struct Anomaly {
    class: String,
}

#[derive(Default, Deserialize)]
struct Figures {
    by_kind: Option<Value>,
}

impl StoredTrial {
    /// Reads the trial at this path in a store.
    pub fn read(root: &Path, path: &Path) -> StoredTrial {
        let (directory, mut damage) = (root.join(path), Vec::new());
        // Asked first: once the lock is free, the files are final.
        let is_running = lock::is_running(&directory);
        let plan: Plan = read_json(&directory, file::PLAN, &mut damage).unwrap_or_default();
        let record: Option<Record> = read_json(&directory, file::TRIAL, &mut damage);
        let verdicts: Option<Verdicts> = read_json(&directory, file::VERDICTS, &mut damage);
        let path = path.to_string_lossy();
        let mut entry = Entry {
            name: name(if plan.name.is_empty() { &path } else { &plan.name }),
            workload: name(&plan.workload),
            nemesis: plan.nemesis.iter().map(|kind| name(kind)).collect(),
            seed: plan.seed,
            began: began(&directory, record.as_ref()),
            path: path.into_owned(),
            again: shorten(&secrets::hide_in_command(&plan.again), TEXT_CHARS_MAX),
            ..Entry::default()
        };
        let end = record.as_ref().map(|record| record.end);
        (entry.status, entry.why) = match (&verdicts, end) {
            _ if is_running => (Status::Running, String::new()),
            (Some(verdicts), _) => verdicts.summarise(&mut entry),
            (None, Some(TrialEnd::Completed | TrialEnd::Interrupted)) => {
                (Status::Unknown, "it was not checked; run `elenchus check` on its directory".into())
            }
            (None, _) => (Status::Broken, "it was killed or could not start; run `elenchus heal`".into()),
        };
        if let Some(record) =
            record.as_ref().filter(|record| record.end == TrialEnd::Broken && damage.is_empty())
        {
            damage.push(record.why.clone().unwrap_or_else(|| "the trial failed".into()));
        }
        // A violation counts whatever else went wrong.
        if !damage.is_empty() && !matches!(entry.status, Status::Running | Status::Invalid) {
            (entry.status, entry.why) = (Status::Broken, damage.join("; "));
        }
        if !entry.why.is_empty() {
            // The verdicts of earlier releases may quote the plan's secrets.
            secrets::learn(&read_json(&directory, file::PLAN, &mut Vec::new()).unwrap_or_default());
            entry.why = shorten(&entry.why, TEXT_CHARS_MAX);
        }
        let completed =
            record.filter(|record| record.end == TrialEnd::Completed).and_then(|record| record.ended);
        StoredTrial { entry, completed }
    }
}

impl Verdicts {
    /// Adds the faults and the anomalies to `entry`, and returns its status and reason.
    fn summarise(&self, entry: &mut Entry) -> (Status, String) {
        if self.version != 1 {
            return (
                Status::Unknown,
                format!("version {} of {} is not supported", self.version, file::VERDICTS),
            );
        }
        let faults = self.verdicts.iter().find(|verdict| verdict.checker == elenchus_checkers::faults::NAME);
        let hit = kinds_that_hit(faults.and_then(|verdict| verdict.figures.by_kind.as_ref()));
        entry.hit = hit.iter().map(|kind| name(kind)).collect();
        let worst = self.verdicts.iter().map(|verdict| verdict.validity).max().unwrap_or(Validity::Unknown);
        let validity = self.validity.max(worst);
        let decisive = self.verdicts.iter().filter(|verdict| verdict.validity == validity);
        let status = match validity {
            Validity::Valid => return (Status::Valid, String::new()),
            Validity::Unknown => Status::Unknown,
            Validity::Invalid => Status::Invalid,
        };
        entry.checkers = decisive.clone().map(|verdict| name(&verdict.checker)).collect();
        if status == Status::Invalid {
            let class = |verdict: &Verdict| name(verdict.class.as_ref().unwrap_or(&verdict.checker));
            let others = decisive.clone().flat_map(|verdict| &verdict.anomalies).map(|one| name(&one.class));
            entry.classes =
                Vec::from_iter(decisive.clone().map(class).chain(others).collect::<BTreeSet<_>>());
        }
        let reasons: Vec<String> =
            decisive.map(|verdict| format!("{}: {}", verdict.checker, verdict.why)).collect();
        (status, reasons.join("; "))
    }
}

/// The kinds of fault that hit, according to the figure `by_kind` of the checker `faults`.
pub(crate) fn kinds_that_hit(by_kind: Option<&Value>) -> Vec<String> {
    let has_hit = |kind: &Value| kind["hit"].as_array().is_some_and(|hits| !hits.is_empty());
    let kinds = by_kind.and_then(Value::as_object).into_iter().flatten();
    kinds.filter(|(_, kind)| has_hit(kind)).map(|(name, _)| name.clone()).collect()
}

fn name(text: &str) -> String {
    shorten(text, NAME_CHARS_MAX)
}

/// When a trial began. A simulation begins in 1970, so its end stands in, or else the directory's time.
fn began(directory: &Path, record: Option<&Record>) -> String {
    let times = record.into_iter().flat_map(|record| [Some(&record.began), record.ended.as_ref()]).flatten();
    let real = times.filter(|time| utc::is_extended(time)).find(|time| !time.starts_with("1970"));
    let modified = || fs::metadata(directory).and_then(|metadata| metadata.modified()).map(utc::extended);
    real.cloned().unwrap_or_else(|| modified().unwrap_or_default())
}

/// Reads an optional file. Why it cannot be read is added to `damage`.
fn read_json<T: DeserializeOwned>(directory: &Path, name: &str, damage: &mut Vec<String>) -> Option<T> {
    let bytes = read_limited(&directory.join(name), FILE_BYTES_MAX);
    let text = bytes.and_then(|bytes| encoding::decode_text(bytes).map_err(io::Error::other));
    match text.and_then(|text| Ok(serde_json::from_str(&text)?)) {
        Ok(value) => return Some(value),
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => damage.push(format!("cannot read {name}: {error}")),
    }
    None
}
