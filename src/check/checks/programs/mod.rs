//! The verdicts of checker programs (`[[checker]]`, `docs/reference/custom.md`).
//!
//! A plan may come from anybody, so its programs run only if the user has named the campaign or has
//! asked for it. A program that did not run, for any reason, has the verdict `unknown`.
//!
//! A live check has already run during its trial, so its verdict comes from `live-checks.json`.

mod answer;
mod verdict;

use crate::check::process::watchdog::Watchdog;
use crate::check::trial::RecordedTrial;
use crate::check::verdicts::Verdicts;
use crate::files::{self, file};
use crate::plan::CheckerProgram;
use crate::run::checker_process::{self, Ran};
use crate::run::live_checks::record::LiveCheckRecord;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_host::shell::quoted;
use std::path::Path;

/// A verdict for each program of the trial. They run one after the other. `watchdog` has just checked the history.
pub(in crate::check) fn verdicts(
    trial: &RecordedTrial<'_>,
    may_run: bool,
    watchdog: &mut Watchdog,
) -> Vec<Verdict> {
    let directory = trial.directory;
    let plan = trial.plan;
    if plan.checkers.is_empty() && plan.custom_workload.as_ref().is_some_and(|spec| spec.model.is_none()) {
        return vec![Verdict::new("model", Validity::Unknown, "the plan has neither a model nor a checker")];
    }
    let verdict = |program: &CheckerProgram| {
        let ran = if program.live {
            recorded(trial, program)
        } else if !may_run {
            Err(not_run(directory, program))
        } else if trial.early_end().is_some() {
            // A program may take missing final reads for lost data.
            Err("not run, because the trial did not complete".into())
        } else {
            run(directory, program)
        };
        let verdict = ran.and_then(|ran| verdict_of(program, ran, watchdog));
        verdict.unwrap_or_else(|why| Verdict::new(&program.name, Validity::Unknown, printable(&why)))
    };
    plan.checkers.iter().map(verdict).collect()
}

fn not_run(folder: &Path, program: &CheckerProgram) -> String {
    let stored = files::read_json::<Verdicts>(&folder.join(file::VERDICTS)).ok();
    let stored = stored.into_iter().flat_map(|all| all.verdicts).find(|one| one.checker == program.name);
    let stored = match stored.map(|verdict| verdict.validity) {
        Some(Validity::Valid) => " (verdicts.json has `valid`)",
        Some(Validity::Invalid) => " (verdicts.json has `invalid`)",
        _ => "",
    };
    let command = program.command.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ");
    format!(
        "not run{stored}: a stored plan can name any program. If you trust this one, pass --run-checkers \
         to `check` or `replay` to run it in {}: {command}",
        program.directory.display()
    )
}

fn run(folder: &Path, program: &CheckerProgram) -> Result<Ran, String> {
    let folder = folder.canonicalize().map_err(|error| format!("{}: {error}", folder.display()))?;
    checker_process::run_on_files(program, &folder)
}

/// What a live check left during the trial.
fn recorded(trial: &RecordedTrial<'_>, program: &CheckerProgram) -> Result<Ran, String> {
    if trial.early_end().is_some() {
        return Err("not checked, because the trial did not complete".into());
    }
    LiveCheckRecord::read(trial.directory, &program.name)
        .map_err(|why| format!("its answer is missing, and only a new trial can run it again: {why}"))
}

fn verdict_of(program: &CheckerProgram, ran: Ran, watchdog: &mut Watchdog) -> Result<Verdict, String> {
    let verdict = ran.output.and_then(|output| verdict::of(&program.name, &output, watchdog));
    verdict.map_err(|why| match ran.errors.as_str() {
        "" => why,
        errors => format!("{why}; its stderr ends with: {errors}"),
    })
}

/// The text on one line, without characters that a terminal would obey or XML does not allow.
fn printable(text: &str) -> String {
    let mut line = String::new();
    for c in text.chars() {
        if c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}') {
            line.extend(c.escape_default());
        } else {
            line.push(c);
        }
    }
    line
}
