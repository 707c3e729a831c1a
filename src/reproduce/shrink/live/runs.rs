//! The record of an investigation's runs, from which it resumes.

use crate::check::log_kinds::Kind;
use crate::check::report::cause::{CAUSE, RUNS, Rate};
use crate::files;
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// One line for each run.
const LOG: &str = "runs.jsonl";

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Outcome {
    Reproduced,
    NotReproduced,
    /// The checker of the violation did not decide.
    Unknown,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Record {
    pub run: usize,
    /// A hash of the violation and the campaign's text.
    pub campaign: String,
    pub is_measurement: bool,
    /// That for the very violation. Other forms of it are among the signatures.
    pub outcome: Outcome,
    /// The time beyond the time limit, for starting the cluster, final reads and checking.
    pub overhead_ms: u64,
    /// What the run was to reproduce. Earlier releases have recorded neither this nor the rest.
    #[serde(default)]
    pub violation: String,
    /// The number of its faults.
    #[serde(default)]
    pub faults: usize,
    #[serde(default)]
    pub signatures: Vec<String>,
    #[serde(default)]
    pub is_node_down: bool,
    /// Whether it has ended at its first violation, and so had no audit.
    #[serde(default)]
    pub has_ended_early: bool,
    #[serde(default)]
    pub log_kinds: Option<Vec<Kind>>,
}

/// The outcomes of some runs.
#[derive(Default)]
pub(crate) struct Tally {
    pub runs: usize,
    pub reproduced: usize,
    pub(super) unknown: usize,
    /// The directory of the first reproduction.
    pub example: Option<PathBuf>,
}

impl Tally {
    /// A run that could not be checked is no evidence for a pass.
    pub(super) fn rate(&self) -> Rate {
        Rate { reproduced: self.reproduced, runs: self.runs - self.unknown }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs = format!("{} {}", self.runs, if self.runs == 1 { "run" } else { "runs" });
        match (self.runs, self.reproduced) {
            (0, _) => write!(f, "the reproduction rate was not measured"),
            (_, 0) => write!(f, "did not reproduce in {runs}"),
            (_, reproduced) => write!(f, "reproduced in {reproduced} of {runs}"),
        }?;
        if self.unknown > 0 { write!(f, " ({} could not be checked)", self.unknown) } else { Ok(()) }
    }
}

/// The runs of this invocation and of earlier ones.
pub(super) struct Log {
    /// The runs have their own level, so that the output directory is a store for `heal` and `serve`.
    directory: PathBuf,
    file: Flock<File>,
    pub records: Vec<Record>,
}

impl Log {
    pub fn open(out: &Path) -> Result<Log, String> {
        let path = out.join(LOG);
        let (file, records) = open_log(&path).map_err(|e| format!("{}: {e}", path.display()))?;
        Ok(Log { directory: out.join(RUNS), file, records })
    }

    /// The directory of a run.
    pub fn path(&self, run: usize) -> PathBuf {
        self.directory.join(format!("{run:03}"))
    }

    pub fn add(&mut self, record: Record) -> Result<(), String> {
        let written = files::append_json(&self.file, &serde_json::json!(record));
        self.records.push(record);
        written.map_err(|error| format!("cannot write {LOG}: {error}"))
    }
}

/// Creates `out` and marks it as ours with an empty log, unless shrinking would overwrite a file there that it has not
/// written. Returns its absolute path.
pub(crate) fn claim_output(out: &Path) -> Result<PathBuf, String> {
    let created = std::fs::create_dir_all(out).and_then(|()| out.canonicalize());
    let out = created
        .map_err(|e| format!("cannot create {}: {e}; choose another location with --out", out.display()))?;
    let mut start = Vec::new();
    let has_log = files::open_regular(&out.join(LOG)).and_then(|log| log.take(12).read_to_end(&mut start));
    // The keys of a record are sorted.
    let is_ours = has_log.is_ok() && b"{\"campaign\":".starts_with(&start);
    let names = [LOG, RUNS, super::RESULT, CAUSE, "model.json", "model.toml"];
    if let Some(name) = names.into_iter().find(|name| !is_ours && out.join(name).symlink_metadata().is_ok()) {
        return Err(format!(
            "{} exists, and `shrink` did not write it; choose a new or empty directory with --out",
            out.join(name).display()
        ));
    }
    let created = File::options().append(true).create(true).open(out.join(LOG));
    created.map_err(|error| format!("cannot write to {}: {error}", out.display()))?;
    Ok(out)
}

/// Locks the log for appending, and reads its records.
fn open_log(path: &Path) -> io::Result<(Flock<File>, Vec<Record>)> {
    let file = File::options().read(true).append(true).create(true).open(path)?;
    let mut log = Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|(_, errno)| match errno {
        Errno::EWOULDBLOCK => io::Error::other("another `shrink` is using it; wait for that, or use --out"),
        errno => errno.into(),
    })?;
    let mut text = String::new();
    log.read_to_string(&mut text)?;
    // A process that was killed may have left a part of a line.
    text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
    log.set_len(text.len() as u64)?;
    let record = |(number, line): (usize, &str)| {
        let damaged =
            |_| io::Error::other(format!("line {number} is damaged; remove the file to start again"));
        serde_json::from_str(line).map_err(damaged)
    };
    Ok((log, (1..).zip(text.lines()).map(record).collect::<io::Result<_>>()?))
}
