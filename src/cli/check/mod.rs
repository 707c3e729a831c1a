//! `elenchus check`: judges recorded histories and the folders of trials.
//!
//! | module | what it does |
//! |---|---|
//! | `manifest` | reads lists of histories with expected verdicts |
//! | `watchdog` | lets a child process judge each history, and ends it at the deadline |
//! | `small_file` | judges a single small file without a child process |
//! | `child` | starts and controls the child process |
//! | `partial_results` | reports, in the child process, what was decided so far |
//! | `job` | defines the messages between the two processes |
//! | `worker`, `trial_job` | judge a file or a trial, in the child process |
//! | `progress`, `memory` | say how far a check is, and what memory it would take |
//! | `limits` | sets the resource limits of the child process |
//! | `input` | reads a history from a file |
//! | `model` | chooses the model |
//! | `flags` | refuses, or warns of, options that the model does not use |
//! | `jepsen_store` | finds the histories of a Jepsen store, and the levels that its tests expected |
//! | `page` | writes the report of a recorded history |
//! | `show` | prints the results |
//! | `stuck_models` | models that hang or crash, for tests |

mod child;
mod flags;
mod input;
mod jepsen_store;
mod job;
mod limits;
mod manifest;
mod memory;
mod model;
mod page;
mod partial_results;
mod progress;
mod show;
mod small_file;
mod stuck_models;
mod trial_job;
mod watchdog;
mod worker;

use super::usage;
use crate::campaign::quantity::{Bytes, Span};
use crate::check::verdicts::{self, Verdicts};
use crate::cli::exit::Exit;
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::report::{self, ReportError};
use crate::store::{file, is_trial};
pub(super) use child::program;
use clap::{Args, ValueEnum};
use elenchus_core::format::Format;
use job::Job;
use manifest::Row;
use serde::{Deserialize, Serialize};
pub use show::print_operations;
use show::{Shown, Style, Summary};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;
use watchdog::{Answer, Outcome, Watchdog};

/// Arguments of `check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Recorded histories (plain, gzip or zstd), folders of trials, or `-` for standard input
    #[arg(required_unless_present = "manifest")]
    paths: Vec<PathBuf>,
    /// A table of histories (separated by tabs; columns file, format, model, initial, verdict), with paths
    /// relative to it
    #[arg(long, value_name = "FILE.tsv")]
    manifest: Option<PathBuf>,
    /// The model (see `elenchus list`), or a file with a table of transitions (FILE.toml, FILE.json);
    /// detected where it is unambiguous
    #[arg(long)]
    model: Option<String>,
    /// The consistency condition: linearizability, or a weaker one for registers (see `elenchus list`); may
    /// be repeated
    #[arg(long = "condition", visible_alias = "consistency", value_name = "NAME", value_delimiter = ',')]
    conditions: Vec<String>,
    /// The initial state of the object, as EDN, or a map with a value for each key; by default the model's
    /// (nil for a register)
    #[arg(long, value_name = "EDN")]
    initial: Option<String>,
    /// The file's format: jsonl, edn, edn-lines, jepsen-log, porcupine-json; detected by default
    #[arg(long)]
    format: Option<String>,
    /// Judge only this key, given as EDN or as its text; may be repeated
    #[arg(long = "key", value_name = "KEY")]
    keys: Vec<String>,
    /// Whether values are jepsen.independent's tuples [key value]; detected by default
    #[arg(long, value_enum)]
    tuples: Option<YesNo>,
    /// What an `ok` read of nil means
    #[arg(long, value_enum)]
    nil_reads: Option<NilReading>,
    /// What a failed compare-and-set means
    #[arg(long, value_enum)]
    failed_cas: Option<FailedCas>,
    /// Allow negative balances in a bank, like Jepsen's :negative-balances?
    #[arg(long)]
    negative_balances: bool,
    /// The time limit for each file, after it was read [default: 60s]
    #[arg(long)]
    timeout: Option<Span>,
    /// The memory limit of the check, the history included [default: 2GiB besides the history]
    #[arg(long)]
    memory: Option<Bytes>,
    /// Print a JSON object for each file
    #[arg(long)]
    json: bool,
    /// Print the evidence for all files, and not only for a single file
    #[arg(long)]
    evidence: bool,
    /// Write a report with the counterexample into this folder (for many files: into subfolders)
    #[arg(long, value_name = "DIR")]
    report: Option<PathBuf>,
}

/// Arguments of the hidden command `judge`.
#[derive(Debug, Default, Args)]
pub struct JudgeArgs {
    /// The only job, as JSON; without it, jobs are read from standard input
    job: Option<String>,
}

/// Yes or no.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum YesNo {
    Yes,
    No,
}

/// What an `ok` read of nil means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub enum NilReading {
    /// The read saw nil (the default, except for EDN).
    Saw,
    /// The read has no information (as in Knossos; the default for EDN).
    Nothing,
}

/// What a failed compare-and-set means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub enum FailedCas {
    /// It did nothing; it saw another value only if its record says so (the default).
    NotDone,
    /// It saw another value.
    Refused,
}

/// Judges all paths and all rows of the manifest. The worst result decides the exit code.
pub fn run(args: &CheckArgs) -> Exit {
    let rows = match rows(args) {
        Ok(rows) => rows,
        Err(why) => return usage(&why),
    };
    let style = Style { json: args.json, evidence: args.evidence || rows.len() == 1 };
    let (mut summary, mut worst) = (Summary::default(), Exit::Valid);
    judge_all(&rows, |Row { job, expected, anomalies }, outcome| {
        let shown = Shown { path: Path::new(&job.path), outcome, expected: *expected, anomalies };
        shown.show(style);
        summary.count(&shown);
        worst = worst.max(shown.exit());
        if matches!(outcome.report, Some(Err(_))) {
            worst = worst.max(Exit::Broken);
        }
    });
    if args.manifest.is_some() {
        summary.show(style);
    }
    worst
}

/// Judges all rows, and calls `report` for each in their order, as early as possible.
fn judge_all(rows: &[Row], mut report: impl FnMut(&Row, &Outcome)) {
    if let [row] = rows {
        return report(
            row,
            &small_file::judge(&row.job).unwrap_or_else(|| judge_one(&mut Watchdog::default(), &row.job)),
        );
    }
    let (next, (send, receive)) = (AtomicUsize::new(0), channel());
    std::thread::scope(|scope| {
        for _ in 0..at_once(rows) {
            let (next, send) = (&next, send.clone());
            scope.spawn(move || {
                let mut watchdog = Watchdog::default();
                let take = || next.fetch_add(1, Ordering::Relaxed);
                while let Some((number, row)) = Some(take()).and_then(|i| Some((i, rows.get(i)?))) {
                    if send.send((number, judge_one(&mut watchdog, &row.job))).is_err() {
                        break;
                    }
                }
            });
        }
        drop(send);
        let (mut early, mut reported) = (BTreeMap::new(), 0);
        for (number, outcome) in receive {
            early.insert(number, outcome);
            while let Some(outcome) = early.remove(&reported) {
                report(&rows[reported], &outcome);
                reported += 1;
            }
        }
    });
}

/// How many files are judged at once: as many as there are cores if all files are small, otherwise one, since
/// each may use all the memory that is allowed.
fn at_once(rows: &[Row]) -> usize {
    const SMALL: u64 = 1 << 20;
    let is_small =
        |row: &Row| std::fs::metadata(&row.job.path).is_ok_and(|data| data.is_file() && data.len() <= SMALL);
    let cores = std::thread::available_parallelism().map_or(1, |n| n.get());
    if rows.iter().all(|row| is_small(row) && !row.job.memory_covers_history) {
        cores.min(rows.len())
    } else {
        1
    }
}

fn judge_one(watchdog: &mut Watchdog, job: &Job) -> Outcome {
    let path = Path::new(&job.path);
    let has = |name: &str| path.join(name).is_file();
    if !path.is_dir() || !is_trial(path) {
        return watchdog.judge(job);
    }
    // A folder with a history and without a plan is the report of an earlier check. Options about the model replace
    // what a trial's plan says.
    let has_plan = has(file::PLAN) || has(file::JOURNAL);
    if has(file::HISTORY) && (!has_plan || job.names_a_model()) {
        let path = path.join(file::HISTORY).to_string_lossy().into_owned();
        let mut outcome = watchdog.judge(&Job { path: path.into(), ..job.clone() });
        let note = "the options replace the plan of this trial: only its history is checked";
        outcome.read.notes.extend(has_plan.then(|| note.to_owned()));
        return outcome;
    }
    let mut outcome = judge_trial(watchdog, path, job);
    outcome.read.notes.extend(flags::trial_warnings(job));
    outcome
}

/// Runs the process that judges.
pub fn judge(args: &JudgeArgs, registry: &Registry) -> Exit {
    worker::run(args.job.as_deref(), registry)
}

/// Of so many files the reasons are found too, which takes a few times as long as the verdicts.
const EXPLAINED_MAX: usize = 20;

/// The time limit, if the user sets none.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The memory of the search, if the user sets no limit.
const MEMORY: usize = 2 << 30;

/// The smallest memory limit. A smaller number probably lacks its unit.
const MEMORY_MIN: usize = 1 << 20;

fn rows(args: &CheckArgs) -> Result<Vec<Row>, String> {
    let usual = Job {
        path: "-".into(),
        format: args.format.clone(),
        model: args.model.clone(),
        conditions: args.conditions.clone(),
        initial: args.initial.clone(),
        nil_reads: args.nil_reads,
        failed_cas: args.failed_cas,
        negative_balances: args.negative_balances,
        keys: args.keys.clone(),
        tuples: args.tuples.map(|tuples| tuples == YesNo::Yes),
        timeout: args.timeout.as_ref().map_or(TIMEOUT, |span| span.0),
        has_timeout: args.timeout.is_some(),
        memory: args.memory.as_ref().map_or(MEMORY, |bytes| bytes.0),
        memory_covers_history: args.memory.is_some(),
        is_running: false,
        evidence: args.evidence || args.json || args.report.is_some(),
        report: None,
        trial: false,
        earlier: None,
    };
    if usual.memory < MEMORY_MIN {
        return Err(format!("--memory: {} bytes are not enough; use at least 1MiB", usual.memory));
    }
    validate(&usual)?;
    let of_path = |path: &PathBuf| Row {
        job: Job { path: path.into(), ..usual.clone() },
        expected: None,
        anomalies: Vec::new(),
    };
    let mut named: Vec<Row> = args.paths.iter().map(of_path).collect();
    if let Some(manifest) = &args.manifest {
        let rows = manifest::read(manifest, &usual)?;
        for warning in flags::manifest_warnings(&usual, &rows) {
            message!("{}: {warning}", manifest.display());
        }
        named.extend(rows);
    }
    let mut rows = Vec::new();
    for row in named {
        let at = |path: PathBuf| Row { job: Job { path: path.into(), ..row.job.clone() }, ..row.clone() };
        rows.extend(jepsen_store::histories(Path::new(&row.job.path)).into_iter().map(at));
    }
    if rows.iter().filter(|row| row.job.path == "-").count() > 1 {
        return Err("standard input can be read only once".into());
    }
    let (alone, is_explained) = (rows.len() == 1, rows.len() <= EXPLAINED_MAX);
    for (number, row) in (1..).zip(&mut rows) {
        row.job.evidence |= is_explained;
        row.job.report = args.report.as_ref().map(|folder| match alone {
            true => folder.into(),
            false => folder.join(member(number, Path::new(&row.job.path))).into(),
        });
    }
    Ok(rows)
}

/// The folder of one of many reports: a number, and the name of the file.
fn member(number: usize, path: &Path) -> String {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    format!("{number:03}-{stem}")
}

/// Validates the options of a job before any file is read.
fn validate(job: &Job) -> Result<(), String> {
    if let Some(name) = &job.format
        && Format::named(name).is_none()
    {
        let known = Format::ALL.map(Format::name).join(", ");
        return Err(format!("--format: unknown format `{name}`; expected one of {known}"));
    }
    job.model.as_deref().map_or(Ok(()), model::validate)?;
    job.conditions.iter().try_for_each(|name| model::validate_condition(name))?;
    flags::initial(job).map(drop)
}

/// Judges a trial's folder in a child process, and writes `verdicts.json`.
pub fn trial(folder: &Path) -> Result<Verdicts, String> {
    Judge::default().trial(folder)
}

/// Checks a trial's directory with the checkers of its plan, and with its limits unless `asked` sets others.
fn judge_trial(watchdog: &mut Watchdog, folder: &Path, asked: &Job) -> Outcome {
    let plan = match verdicts::plan(folder) {
        Ok(plan) => plan,
        Err(e) => return Outcome { answer: Answer::Refused(e.to_string()), ..Outcome::default() },
    };
    let mut job = job_of(folder, &plan);
    if asked.has_timeout {
        job.timeout = asked.timeout;
    }
    if asked.memory_covers_history {
        job.memory = asked.memory;
    }
    let mut outcome = watchdog.judge(&job);
    if let Answer::Verdicts(verdicts) = &mut outcome.answer {
        match verdicts::consensus(folder) {
            Ok(verdict) => verdicts.extend(verdict),
            Err(e) => outcome.answer = Answer::Refused(e.to_string()),
        }
    }
    if let Answer::Verdicts(verdicts) = &mut outcome.answer {
        verdicts.extend(verdicts::cut_short(folder));
        verdicts.extend(verdicts::unwiped(folder));
        verdicts.extend(crate::check::sql_sessions::verdict(folder, &plan));
        verdicts::describe_power_failures(folder, &plan, verdicts);
        verdicts::discount_unfit(verdicts);
        if let Err(e) = verdicts::keep(folder, &Verdicts::of(verdicts.clone())) {
            outcome.answer = Answer::Broken(e.to_string());
        }
    }
    outcome
}

/// Judges the folders of trials, one after the other, in the same child process.
#[derive(Default)]
pub struct Judge(Watchdog);

impl Judge {
    /// Begins to judge a live trial that is about to run in this folder.
    pub fn begin(&mut self, folder: &Path, plan: &TrialSpec) {
        // A simulation keeps a processor busy, and may write its history twice.
        if !plan.is_simulated() {
            self.0.begin(&job_of(folder, plan));
        }
    }

    /// Judges a trial's folder, and writes the verdicts into it.
    pub fn trial(&mut self, folder: &Path) -> Result<Verdicts, String> {
        match judge_trial(&mut self.0, folder, &Job::default()).answer {
            Answer::Verdicts(verdicts) => Ok(Verdicts::of(verdicts)),
            Answer::Refused(why) | Answer::Broken(why) => Err(why),
        }
    }

    /// Builds the report of a judged trial: in the child process, if that still has the history.
    pub fn report(&mut self, folder: &Path) -> Result<(), ReportError> {
        let is_built = self.0.report().is_some_and(|page| page.starts_with(folder));
        if is_built { Ok(()) } else { report::build(folder).map(drop) }
    }
}

fn job_of(folder: &Path, plan: &TrialSpec) -> Job {
    Job {
        path: folder.into(),
        timeout: plan.check_timeout.0,
        memory: plan.check_memory.0,
        evidence: true,
        trial: true,
        ..Job::default()
    }
}
