//! `elenchus replay`: runs a simulated trial again, and compares its output byte for byte. `sql` runs the
//! script of a SQL trial.

mod page;
mod sql;

use super::Ended;
use super::{PlanArgs, broken, interrupt, usage, verdict_line};
use crate::check::verdicts;
use crate::cli::exit::Exit;
use crate::files::{self, is_trial};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::reproduce::replay::{self, Note, Replay};
use crate::terminal;
use clap::Args;
use elenchus_core::verdict::{Validity, Verdict};
use std::path::{Path, PathBuf};

const PATH_HELP: &str = "Trial directory, script (shrunk.json, repro.sql), Hermitage page, plan or campaign";

/// Arguments of `replay`.
#[derive(Debug, Args)]
#[command(mut_arg("file", |file| file.value_name("PATH").help(PATH_HELP)))]
pub struct ReplayArgs {
    #[command(flatten)]
    plan: PlanArgs,
    /// Run the checker programs that a plan names
    ///
    /// Use this only for plans that you trust.
    #[arg(long)]
    run_checkers: bool,
}

/// Runs a recorded trial again, or a new one twice.
pub fn run(args: &ReplayArgs, registry: &Registry) -> Ended {
    if let Some(path) = args.plan.file.as_ref().filter(|path| sql::applies(path)) {
        return sql::run(args, path, registry);
    }
    let is_stored = args
        .plan
        .file
        .as_deref()
        .is_some_and(|path| path.is_dir() || is_json(path) || replay::is_script(path));
    if is_stored {
        let why = "a stored trial or plan is replayed as it is; to change it, pass its settings.toml instead";
        args.plan.refuse_flags_except(&["--sim"], why)?;
    }
    if args.plan.gives("test-count") && args.plan.campaign.test_count != Some(1) {
        return Err(usage("--test-count: `replay` runs one trial; use `test --sim` for several"));
    }
    if let Some(path) = args.plan.file.as_ref().filter(|path| replay::is_script(path)) {
        if args.run_checkers {
            return Err(usage("--run-checkers: a script is checked only for its own violation"));
        }
        return run_script(path, registry);
    }
    let (plan, stored) = source(args, registry).map_err(usage)?;
    if !plan.testbed().can().replay {
        return Err(usage(format!(
            "only simulated trials and SQL transactions can be replayed; run this one again with `{}`",
            plan.again
        )));
    }
    repeat(registry, &plan, stored, args.run_checkers || !is_stored).map_err(broken)
}

fn repeat(
    registry: &Registry,
    plan: &TrialSpec,
    stored: Option<PathBuf>,
    run_checkers: bool,
) -> Result<Exit, String> {
    let replay = Replay::new(registry, plan)?;
    interrupt::exit_with("interrupted: nothing was compared".into(), Some(replay.directory().into()));
    let lines = replay.compare(stored, print_note)?;
    output!("identical: {lines} lines of history and traces, seed {}", plan.seed.0);
    let verdicts = replay.verdicts(run_checkers)?;
    Ok(print(verdicts.verdicts.iter().filter(|v| v.validity != Validity::Valid), verdicts.validity))
}

/// Runs a script, and reports whether it shows its violation.
fn run_script(path: &Path, registry: &Registry) -> Ended {
    let plan = super::shrink::script(path).map_err(usage)?;
    if replay::is_of_other_build(&plan) {
        print_note(Note::OtherBuild);
    }
    let verdicts = replay::run_script(registry, &plan).map_err(broken)?;
    Ok(print(&verdicts, Verdict::merge(&verdicts)))
}

/// The plan that the arguments name, and the directory of its stored trial if there is one.
fn source(args: &ReplayArgs, registry: &Registry) -> Result<(TrialSpec, Option<PathBuf>), String> {
    match &args.plan.file {
        Some(folder) if folder.is_dir() => {
            if !is_trial(folder) {
                return Err(format!("{} is not a trial directory", folder.display()));
            }
            Ok((verdicts::plan(folder).map_err(|e| e.to_string())?, Some(folder.clone())))
        }
        Some(path) if is_json(path) => Ok((files::read_json(path).map_err(|e| e.to_string())?, None)),
        _ => Ok((simulated(args, registry)?, None)),
    }
}

fn is_json(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "json")
}

/// The one trial that the flags and the file describe, always simulated.
fn simulated(args: &ReplayArgs, registry: &Registry) -> Result<TrialSpec, String> {
    let mut one = args.plan.clone();
    one.campaign.sim = true;
    one.campaign.test_count = None;
    let plan = one.plan(registry)?;
    plan.trials.into_iter().next().ok_or_else(|| "there is no trial to run".into())
}

fn print<'v>(verdicts: impl IntoIterator<Item = &'v Verdict>, validity: Validity) -> Exit {
    for verdict in verdicts {
        let (word, checker) = (format!("{:?}", verdict.validity), format!("  {}  ", verdict.checker));
        terminal::verdict(verdict.validity, ["", &word, &checker], &verdict.why);
    }
    verdict_line::print_for_one(validity);
    validity.into()
}

fn print_note(note: Note) {
    let text = match note {
        Note::OtherBuild => {
            "note: this plan comes from another version or build, and may run differently now"
        }
        Note::RunTwice => {
            "the stored history differs, so the plan is run twice and the new history is checked"
        }
    };
    message!("elenchus: {text}");
}
