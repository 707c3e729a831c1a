//! Checks a list of recorded histories and trial directories.

use super::job::Job;
use super::judge::judge_trial;
use super::process::watchdog::{Answer, Outcome, Watchdog};
use super::recorded::manifest::Row;
use super::recorded::{flags, jepsen_store, saved_options, small_file};
use super::verdicts::Verdicts;
use crate::files::{file, is_trial, read_json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;

/// Of so many files the reasons are found too, which takes a few times as long as the verdicts.
const EXPLAINED_MAX: usize = 20;

/// Replaces each Jepsen store with its histories, and gives each history a directory below `report`.
pub fn expand(named: Vec<Row>, report: Option<&Path>) -> Result<Vec<Row>, String> {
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
        saved_options::restore(&mut row.job)?;
        row.job.evidence |= is_explained;
        row.job.report = report.map(|folder| match alone {
            true => folder.into(),
            false => folder.join(member(number, Path::new(&row.job.path))).into(),
        });
    }
    Ok(rows)
}

/// The directory of one of many reports: a number, and the name of the file.
fn member(number: usize, path: &Path) -> String {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    format!("{number:03}-{stem}")
}

/// Checks all rows, and calls `report` for each in their order, as early as possible.
pub fn judge_all(rows: &[Row], mut report: impl FnMut(&Row, &Outcome)) {
    if let [row] = rows {
        return report(
            row,
            &match small_file::judge(&row.job) {
                Some(outcome) => without_programs(outcome, &row.job),
                None => judge_one(&mut Watchdog::default(), &row.job),
            },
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

/// How many files are checked at once: as many as there are cores if all files are small, otherwise one,
/// since each may use all the memory that is allowed.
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
    let mut outcome = judge_path(watchdog, job);
    if let Answer::Verdicts(verdicts) = &mut outcome.answer {
        super::conclude::rename_limits(verdicts);
    }
    outcome
}

fn judge_path(watchdog: &mut Watchdog, job: &Job) -> Outcome {
    let path = Path::new(&job.path);
    let has = |name: &str| path.join(name).is_file();
    if !path.is_dir() || !is_trial(path) {
        return without_programs(watchdog.judge(job), job);
    }
    // A directory with a history and without a plan is the report of an earlier check. Options about the
    // model replace what a trial's plan says.
    let has_plan = has(file::PLAN) || has(file::JOURNAL);
    if has(file::HISTORY) && (!has_plan || job.names_a_model()) {
        let mut outcome = watchdog.judge(&Job { path: path.join(file::HISTORY).into(), ..job.clone() });
        outcome.read.notes.extend(saved_options::missing(path, job));
        let note = "the options override this trial's plan: only its history is checked";
        outcome.read.notes.extend(has_plan.then(|| note.to_owned()));
        return without_programs(outcome, job);
    }
    let stored = || read_json::<Verdicts>(&path.join(file::VERDICTS)).ok().map(|it| it.validity);
    let before = stored();
    let mut outcome = judge_trial(watchdog, path, job);
    outcome.read.notes.extend(flags::trial_warnings(job));
    if path.join(file::REPORT).is_dir() && stored() != before {
        let note = match watchdog.report().filter(|page| page.starts_with(path)) {
            Some(_) => "the report was rebuilt to show this verdict",
            None => "warning: the report shows an earlier verdict; rebuild it with `elenchus report`",
        };
        outcome.read.notes.push(note.into());
    }
    outcome
}

/// Warns of `--run-checkers` if only a history was checked.
fn without_programs(mut outcome: Outcome, job: &Job) -> Outcome {
    let warning =
        || flags::no_effect("--run-checkers", "checker programs can only be named in a trial's plan");
    outcome.read.notes.extend((job.run_checkers && job.model_program().is_none()).then(warning));
    outcome
}
