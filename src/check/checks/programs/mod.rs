//! The verdicts of checker programs (`[[checker]]`, `docs/guides/custom.md`).
//!
//! A plan may come from anybody, so its programs run only if the user has named the campaign or has
//! asked for it. A program that did not run, for any reason, has the verdict `unknown`.

mod answer;
mod process;

use crate::check::process::watchdog::Watchdog;
use crate::check::trial::RecordedTrial;
use crate::check::verdicts::Verdicts;
use crate::files::{self, file};
use crate::plan::CheckerProgram;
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
        let verdict = if !may_run {
            Err(not_run(directory, program))
        } else if trial.early_end().is_some() {
            // A program may take missing final reads for lost data.
            Err("not run, because the trial did not complete".into())
        } else {
            run(directory, program, watchdog)
        };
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

fn run(folder: &Path, program: &CheckerProgram, watchdog: &mut Watchdog) -> Result<Verdict, String> {
    let folder = folder.canonicalize().map_err(|error| format!("{}: {error}", folder.display()))?;
    let ran = process::run(program, &folder);
    let verdict = ran.output.and_then(|output| answer::verdict(&program.name, &output, watchdog));
    // The ellipsis lets a secret be recognised whose beginning is cut off.
    let cut = if ran.errors.len() == process::ERRORS_MAX { "…" } else { "" };
    verdict.map_err(|why| match String::from_utf8_lossy(&ran.errors).trim() {
        "" => why,
        errors => format!("{why}; its stderr ends with: {cut}{errors}"),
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
