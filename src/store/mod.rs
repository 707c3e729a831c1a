//! The folders of trials: `store/<name>/<UTC time>/[<seed>/]`.
//!
//! `store/current` and `store/latest` point at the trial that began last. They are set when it begins, so
//! that a trial that was killed can be found too. Every stage reads only its trial's folder, so that a folder
//! can be moved and judged again.

pub mod utc;

use serde::{Deserialize, Serialize};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Files of a trial's folder.
pub mod file {
    /// The trial's plan, with every choice made.
    pub const PLAN: &str = "plan.json";
    /// The settings that were really used, and how the trial ended.
    pub const TRIAL: &str = "trial.json";
    /// The versions and isolation levels that the servers of a SQL database reported.
    pub const SQL_SERVERS: &str = "sql-servers.json";
    /// The history.
    pub const HISTORY: &str = "history.jsonl";
    /// The verdict on the nodes' traces, which a simulation gives while it runs.
    pub const CONSENSUS: &str = "consensus.json";
    /// The abstract states that a simulated cluster reached.
    pub const STATES: &str = "states.json";
    /// The verdicts of the checkers.
    pub const VERDICTS: &str = "verdicts.json";
    /// The log of the setup.
    pub const SETUP: &str = "setup.log";
    /// What must be undone if the controller dies.
    pub const JOURNAL: &str = "journal.jsonl";
    /// The folder of the shrunk trial.
    pub const SHRUNK: &str = "shrunk";
    /// The plan of the shrunk trial, with its script: a regression test.
    pub const SHRUNK_PLAN: &str = "shrunk.json";
    /// The causes of the violation, as a picture.
    pub const DIAGRAM: &str = "story.svg";
    /// The causes of the violation, in sentences.
    pub const NARRATIVE: &str = "story.txt";
    /// The campaign's text, as it was given.
    pub const CAMPAIGN: &str = "campaign.toml";
    /// The folder of the report.
    pub const REPORT: &str = "report";
    /// The folder of the nodes' logs.
    pub const LOGS: &str = "logs";
    /// The folder of the nodes' traces.
    pub const TRACE: &str = "trace";
    /// The folder of the nodes' data.
    pub const DATA: &str = "data";
}

/// How a trial ran: `trial.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrialRecord {
    /// The version of this format.
    pub version: u32,
    /// How the nodes were isolated: `namespaces`, `proxy`, `none`.
    pub isolation: String,
    /// Why the nodes were isolated in this way.
    pub isolation_why: String,
    /// Whether the cluster was empty when the trial began; absent if this was not examined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wiped: Option<bool>,
    /// The prefix of all keys of the trial. It is new in each trial, so that data of earlier trials is not
    /// read.
    #[serde(default)]
    pub prefix: String,
    /// Faults that were not requested by name and that some host does not support, each with the host and the
    /// reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The assumptions of the system.
    pub assumptions: Vec<String>,
    /// When it began (UTC).
    pub began: String,
    /// When it ended (UTC).
    #[serde(default)]
    pub ended: Option<String>,
    /// `running`, `completed`, `interrupted` or `broken`; `running` in a finished folder means that the
    /// controller was killed.
    pub end: TrialEnd,
    /// The reason, if it did not complete.
    #[serde(default)]
    pub why: Option<String>,
    /// The program's version.
    pub program: String,
}

/// How a trial ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TrialEnd {
    /// It runs, or its controller was killed.
    Running,
    /// It ran to its planned end.
    Completed,
    /// The user interrupted it.
    Interrupted,
    /// The trial itself failed.
    Broken,
}

/// The folder of all trials.
#[derive(Clone, Debug)]
pub struct Store {
    root: PathBuf,
}

impl Store {
    /// The store at this path; nothing is created yet.
    pub fn at(root: impl Into<PathBuf>) -> Store {
        Store { root: root.into() }
    }

    /// The path.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Creates the folder of a trial; `time` is [`crate::store::utc::basic`], `member` is its seed if there
    /// are several trials.
    pub fn create(&self, name: &str, time: &str, member: Option<u64>) -> io::Result<PathBuf> {
        let mut folder = self.root.join(name).join(time);
        if let Some(seed) = member {
            folder.push(seed.to_string());
        }
        fs::create_dir_all(&folder)?;
        let folder = folder.canonicalize()?;
        self.link("current", &folder)?;
        self.link("latest", &folder)?;
        Ok(folder)
    }

    /// Every trial's folder, oldest first: a folder with a plan, a history or a journal.
    pub fn trials(&self) -> io::Result<Vec<PathBuf>> {
        let mut found = Vec::new();
        for name in folders(&self.root)? {
            for time in folders(&name)? {
                if is_trial(&time) {
                    found.push(time);
                } else {
                    found.extend(folders(&time)?.into_iter().filter(|member| is_trial(member)));
                }
            }
        }
        found.sort();
        Ok(found)
    }

    /// Replaces a link in one step, so that it exists at every moment.
    fn link(&self, name: &str, folder: &Path) -> io::Result<()> {
        let root = self.root.canonicalize()?;
        let target = folder.strip_prefix(&root).unwrap_or(folder);
        let fresh = root.join(format!(".{name}.{}", std::process::id()));
        let _ = fs::remove_file(&fresh);
        std::os::unix::fs::symlink(target, &fresh)?;
        fs::rename(&fresh, root.join(name))
    }
}

/// Whether a folder is that of a trial.
pub fn is_trial(folder: &Path) -> bool {
    [file::PLAN, file::HISTORY, file::JOURNAL].iter().any(|name| folder.join(name).is_file())
}

/// Replaces a file in one step: readers see the old content or the new one, never a part.
pub fn write_whole(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".new");
    let fresh = path.with_file_name(name);
    fs::write(&fresh, bytes)?;
    fs::rename(&fresh, path)
}

/// Writes a value as indented JSON.
pub fn write_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let mut text = serde_json::to_vec_pretty(value)?;
    text.push(b'\n');
    write_whole(path, &text)
}

/// The folders in a folder, sorted, links left out; none if there is no such folder.
fn folders(path: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(path) {
        Ok(entries) => entries,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(e) => return Err(e),
    };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}
