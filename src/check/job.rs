//! The protocol between the two processes of a check: requests in one direction, messages in the other, each as a
//! line of JSON.

use super::outline::Outline;
use crate::files::file;
use crate::settings::custom::is_model_program;
use elenchus_core::event::Index;
use elenchus_core::verdict::{Anomaly, Exhibit, Verdict};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// The time limit, if the user sets none.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The memory of the search, if the user sets no limit.
pub const MEMORY: usize = 2 << 30;

/// What the parent asks of the checking process.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Judge(Box<Job>),
    /// The operations of these events, in the trial that was checked last.
    Exhibits(Vec<Index>),
    /// The report of that trial.
    Report,
}

/// A history, and how to check it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Job {
    /// The file; `-` is standard input.
    pub path: OsString,
    /// The format, if the user named one.
    pub format: Option<String>,
    /// The model, if the user named one.
    pub model: Option<String>,
    /// The consistency conditions; linearizability if there are none.
    pub conditions: Vec<String>,
    /// The initial value, as EDN.
    pub initial: Option<String>,
    /// How an `ok` read of nil counts, if the user said so.
    pub nil_reads: Option<NilReading>,
    /// How a failed compare-and-set counts, if the user said so.
    pub failed_cas: Option<FailedCas>,
    /// Whether the balances of a bank may be negative.
    pub negative_balances: bool,
    /// The lists of rules that translate the file's names and values.
    pub map: Vec<String>,
    /// The keys to check; all if there are none.
    pub keys: Vec<String>,
    /// Whether values are jepsen.independent's tuples `[key value]`; detected if the user did not say.
    pub tuples: Option<bool>,
    /// How long the check may take after the file was read.
    pub timeout: Duration,
    /// Whether the user set that limit.
    pub has_timeout: bool,
    /// How many bytes the check may use.
    pub memory: usize,
    /// Whether that includes the history.
    pub memory_covers_history: bool,
    /// Whether the evidence is needed, and not only the verdict.
    pub evidence: bool,
    /// The directory of the report, if one is wanted.
    pub report: Option<OsString>,
    /// Whether the path is the directory of a trial, whose plan has the model and the limits.
    pub trial: bool,
    /// Whether the checker programs in the trial's plan may be run.
    pub run_checkers: bool,
    /// Whether the trial still runs. Its end is announced by an empty line.
    pub is_running: bool,
    /// The results of earlier processes, if they crashed with this job.
    pub earlier: Option<Earlier>,
}

/// What an `ok` read of nil means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
pub enum NilReading {
    /// The read returned nil (the default, except for EDN).
    Saw,
    /// The read's value is unknown, as in Knossos (the default for EDN).
    Nothing,
}

/// What a failed compare-and-set means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
pub enum FailedCas {
    /// It had no effect, and saw a different value only if its record says so (the default).
    NotDone,
    /// It saw a different value.
    Refused,
}

/// The results of processes that crashed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Earlier {
    /// How long all processes together may take.
    pub allowed: Duration,
    /// The parts that are valid.
    pub valid: Vec<usize>,
    /// The parts with which processes crashed, and how.
    pub crashing: Vec<(usize, String)>,
}

impl Job {
    /// Whether the user said how the history is to be checked.
    pub(crate) fn names_a_model(&self) -> bool {
        let Job { model, conditions, initial, nil_reads, failed_cas, keys, tuples, .. } = self;
        let has_options =
            nil_reads.is_some() || failed_cas.is_some() || tuples.is_some() || self.negative_balances;
        let has_lists = !conditions.is_empty() || !keys.is_empty() || !self.map.is_empty();
        model.is_some() || initial.is_some() || has_options || has_lists
    }

    /// The model, if it is a program.
    pub(crate) fn model_program(&self) -> Option<&str> {
        self.model.as_deref().filter(|name| is_model_program(name))
    }

    /// The path of the history.
    pub fn history(&self) -> PathBuf {
        let path = PathBuf::from(&self.path);
        if self.trial { path.join(file::HISTORY) } else { path }
    }

    /// How long the whole check may take.
    pub fn allowed(&self) -> Duration {
        self.earlier.as_ref().map_or(self.timeout, |earlier| earlier.allowed)
    }
}

/// The messages of the checking process, in the order in which they are sent.
#[derive(Debug, Serialize, Deserialize)]
pub enum Message {
    /// So many bytes of the file were read.
    Reading(u64),
    /// The file was read; the time limit begins.
    Read(Read),
    /// The verdicts of the checkers that are quick.
    Quick(Vec<Verdict>),
    /// What the parent needs to know of a trial's history.
    Outlined(Box<Outline>),
    /// The process begins to examine a part. Sent only after another process has crashed.
    Begun(usize),
    /// The parts decided since the last message of this kind.
    Decided(Decisions),
    /// The verdicts; the time limit ends.
    Judged(Judged),
    /// There is no verdict, because the input or the options are wrong.
    Refused(String),
    /// There is no verdict, because the program failed.
    Broken(String),
    /// The operations that were requested, or which index is wrong.
    Exhibits(Result<Exhibits, String>),
    /// The page of the report, or why there is none.
    Reported(Result<PathBuf, String>),
    /// The process is ready for the next job.
    Done,
}

/// Some operations of a history.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Exhibits {
    /// As many as a report shows.
    pub first: Vec<Exhibit>,
    /// The number of all.
    pub total: usize,
}

/// What was read.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Read {
    /// The format's name.
    pub format: String,
    /// Notes for the user, a sentence each.
    pub notes: Vec<String>,
    /// The number of events.
    pub events: usize,
    /// The memory that the process holds with them.
    pub bytes: usize,
}

/// Parts (keys) that were decided.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Decisions {
    /// The number of all parts.
    pub parts: usize,
    /// Those that are valid.
    pub valid: Vec<usize>,
    /// Those that cannot be decided.
    pub unknown: Vec<usize>,
    /// Those that are invalid.
    pub invalid: Vec<usize>,
    /// The first invalid ones, without evidence.
    pub anomalies: Vec<(usize, Anomaly)>,
    /// Whether several checkers number their parts independently. Then the numbers mean nothing to another
    /// process.
    pub mixed: bool,
}

/// The verdicts and what belongs to them.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Judged {
    /// The model, chosen by the user or detected.
    pub model: Option<String>,
    /// The verdicts.
    pub verdicts: Vec<Verdict>,
    /// Likely mistakes of the clients that recorded the history.
    pub lints: Vec<LintMessage>,
    /// Notes on the options, a sentence each.
    pub notes: Vec<String>,
}

/// A likely mistake, as a message.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LintMessage {
    /// Its stable name.
    pub mistake: String,
    /// The position of the event that shows it.
    pub event: u32,
    /// The message.
    pub sentence: String,
}
