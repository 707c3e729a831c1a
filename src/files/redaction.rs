//! `redacted.json`: what later commands must know about the secrets that were removed from a trial's logs.

use super::{ReadError, read_json, write_json};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Redaction {
    version: u32,
    /// The campaign's variables whose values are no secrets, or are no longer in the logs and the history.
    pub variables: BTreeSet<String>,
    pub matches: Vec<ChangedMatch>,
    /// Patterns for what `expected-exits` matched in the logs only while they had their secrets.
    pub expected_exits: BTreeSet<String>,
}

/// A line that a log pattern matches only with its secrets, or only without them.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ChangedMatch {
    /// Relative to the trial's directory.
    file: String,
    line: u64,
    /// A checksum, because the pattern may be the secret.
    pattern: String,
    /// Whether it matched the line as the node wrote it.
    matched: bool,
}

impl ChangedMatch {
    pub fn new(file: &Path, line: u64, pattern: &str, matched: bool) -> ChangedMatch {
        ChangedMatch { file: file.display().to_string(), line, pattern: checksum(pattern), matched }
    }
}

fn checksum(pattern: &str) -> String {
    sha1_smol::Sha1::from(pattern).hexdigest()
}

impl Default for Redaction {
    fn default() -> Redaction {
        Redaction {
            version: 1,
            variables: BTreeSet::new(),
            matches: Vec::new(),
            expected_exits: BTreeSet::new(),
        }
    }
}

impl Redaction {
    pub fn path(folder: &Path) -> PathBuf {
        folder.join("redacted.json")
    }

    /// Most trials have no secrets, and no such file.
    pub fn read(folder: &Path) -> Result<Redaction, ReadError> {
        let path = Redaction::path(folder);
        if path.exists() { read_json(&path) } else { Ok(Redaction::default()) }
    }

    pub fn write(&self, folder: &Path) -> io::Result<()> {
        if *self == Redaction::default() { Ok(()) } else { write_json(&Redaction::path(folder), self) }
    }

    /// The lines of a log on which a pattern now gives the wrong answer, each with the right one.
    pub fn original_matches(&self, file: &Path, pattern: &str) -> BTreeMap<u64, bool> {
        let file = file.display().to_string();
        let pattern = checksum(pattern);
        let changed = self.matches.iter().filter(|it| it.file == file && it.pattern == pattern);
        changed.map(|it| (it.line, it.matched)).collect()
    }
}
