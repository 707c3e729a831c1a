//! What experiments have shown about the cause of a violation. Hunts and `shrink` write it, and reports open with it.

use elenchus_core::figure::Figure;
use elenchus_core::store::file;
use elenchus_core::verdict::Verdict;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// Its file, beside the reduced campaign.
pub const CAUSE: &str = "cause.json";
/// The directory of the experiments, beside that file.
pub const RUNS: &str = "runs";
/// The version of its format.
pub const VERSION: u32 = 1;
const BYTES_MAX: u64 = 1 << 20;

/// Why a violation may be the fault of the client, and not of the system.
pub const CLIENT_DOUBT: Figure<String> = Figure::new("client_doubt");

/// The content of [`CAUSE`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Cause {
    /// The version of this format.
    pub version: u32,
    /// The violation that was investigated.
    pub signature: String,
    /// The family of its crash, if that can have several signatures.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub family: Option<String>,
    /// That signature, and those which the experiments have shown to belong to it.
    pub symptoms: Vec<String>,
    /// Whether all experiments have run.
    pub is_finished: bool,
    /// The kinds of fault that it needs, which may be none; `None` unless experiments have established that.
    pub needs: Option<Vec<String>>,
    /// The settings without which it did not occur.
    pub needed_settings: Vec<String>,
    /// For a violation that needs no fault, whether it needs the audit's final restart, if that is established.
    #[serde(default)]
    pub needs_restart: Option<bool>,
    /// The runs of the reduced campaign.
    pub reduced: Rate,
    /// Those of each campaign that lacks one of its faults.
    pub controls: Vec<Rate>,
    /// Reasons to doubt that the system is at fault.
    pub doubts: Vec<String>,
    /// The cause in one sentence.
    pub headline: String,
    /// The evidence for it, and where to look.
    pub sentences: Vec<String>,
    /// The times and the events of one run of the reduced campaign.
    pub timeline: Vec<(String, String)>,
    /// The directory of that run, relative to this file.
    pub example: Option<String>,
}

/// How often some runs have shown the violation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rate {
    /// The runs that have shown it.
    pub reproduced: usize,
    /// All runs.
    pub runs: usize,
}

impl Cause {
    /// The headline and the evidence as one paragraph.
    pub fn paragraph(&self) -> String {
        [std::slice::from_ref(&self.headline), &self.sentences].concat().join(" ")
    }

    /// The cause in the output directory of an investigation, if it has one that can be read.
    pub fn read(directory: &Path) -> Option<Cause> {
        let path = directory.join(CAUSE);
        if !path.metadata().is_ok_and(|data| data.is_file() && data.len() <= BYTES_MAX) {
            return None;
        }
        let cause: Cause = serde_json::from_slice(&std::fs::read(path).ok()?).ok()?;
        (cause.version == VERSION).then_some(cause)
    }

    /// The cause of a trial's violation, or that of which the trial is the example.
    pub(crate) fn of_trial(trial: &Path) -> Option<Cause> {
        Cause::read(&trial.join(file::SHRUNK)).or_else(|| {
            let output = trial.parent()?.parent()?;
            let cause = Cause::read(output)?;
            (output.join(cause.example.as_ref()?) == trial).then_some(cause)
        })
    }
}

/// The doubts that these verdicts have about their client.
pub fn client_doubts(verdicts: &[Verdict]) -> Vec<String> {
    let mut doubts = Vec::from_iter(verdicts.iter().filter_map(|verdict| CLIENT_DOUBT.of(verdict)));
    doubts.dedup();
    doubts
}
