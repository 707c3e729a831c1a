//! Prints the cause of a finding, and the commands that follow it up.

use crate::check::report::cause::Cause;
use crate::check::verdicts;
use crate::files::file;
use crate::plan::TrialSpec;
use crate::reproduce::shrink::live::RESULT;
use crate::store::results::causes::Explanation;
use crate::store::results::index::INDEX;
use crate::terminal;
use elenchus_host::shell::quoted;
use std::path::Path;

/// Each line begins with `indent`.
pub(super) fn print(cause: &Cause, indent: &str) {
    let doubts = cause.doubts.iter().map(|doubt| ("is it real? ", doubt.clone()));
    for (label, text) in doubts.chain([("cause: ", cause.paragraph())]) {
        terminal::wrapped(&format!("{indent}{label}"), &text);
    }
}

/// Prints where to read about the finding of a `trial`, and the commands of this `program` for it.
pub(super) fn print_commands(program: &str, trial: &Path, explanation: Option<&Explanation>) {
    let word = |path: &Path| quoted(&path.to_string_lossy());
    let example = explanation.and_then(|it| Some(it.out.join(it.cause.example.as_ref()?)));
    let shown = example.as_deref().unwrap_or(trial);
    print_report(shown);
    let mut shrink = format!("{program} shrink {}", word(trial));
    if verdicts::plan(trial).is_ok_and(|plan| has_programs(&plan)) {
        shrink += " --run-checkers";
    }
    let has_rate =
        |cause: &Cause| (cause.is_finished || cause.needs.is_some()) && cause.reduced.reproduced > 0;
    match explanation {
        Some(Explanation { cause, out, .. }) if has_rate(cause) => {
            terminal::command("  is it fixed?", &format!("{program} retest {}", word(&out.join(RESULT))));
        }
        Some(Explanation { cause, .. }) if cause.is_finished => {}
        Some(Explanation { out, .. }) if !out.ends_with(file::SHRUNK) => {
            terminal::command("  find its cause:", &format!("{shrink} --out {}", word(out)));
        }
        _ => terminal::command("  find its cause:", &shrink),
    }
    terminal::command("  bundle it:", &format!("{program} report --bundle {}", word(shown)));
}

pub(super) fn print_report(trial: &Path) {
    let report = trial.join(file::REPORT).join(INDEX);
    if report.is_file() {
        output!("  report: {}", report.display());
    }
}

/// Whether the trial has a program that `shrink` runs only with permission.
fn has_programs(plan: &TrialSpec) -> bool {
    let has_generator = plan.custom_workload.as_ref().is_some_and(|workload| workload.generator.is_some());
    has_generator || plan.model_program().is_some() || plan.checkers.iter().any(|checker| !checker.live)
}
