//! `elenchus shrink`: reduces a violation to the fewest operations and faults, and explains it.

mod live;

use super::Ended;
use super::{broken, usage};
use crate::check::verdicts;
use crate::cli::exit::Exit;
use crate::files::{self, file, is_trial};
use crate::plan::{SETTINGS, TrialSpec};
use crate::registry::Registry;
use crate::reproduce::shrink::{self, Shrinker, Size, Trials};
use crate::settings::quantity::Span;
use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Arguments of `shrink`.
#[derive(Debug, Args)]
pub struct ShrinkArgs {
    /// Directory of an invalid trial, its settings.toml, or a script
    #[arg(value_name = "PATH", value_parser = PathBufValueParser::new().map(trial_of))]
    folder: PathBuf,
    /// Time limit [default: 10m for a live trial, 60s for a simulated one]
    #[arg(long, visible_alias = "time", value_name = "DURATION")]
    budget: Option<Span>,
    /// Maximum number of trials
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    runs: u64,
    /// Maximum parallel trials [default: as in a hunt, or the number of cores for a simulated trial]
    #[arg(long, short = 'j', value_name = "N")]
    jobs: Option<usize>,
    /// Violation to preserve, by signature or checker
    ///
    /// [default: the first invariant that was violated, or the first checker's finding]
    #[arg(long, value_name = "NAME")]
    keep: Option<String>,
    /// Output directory [default: `shrunk` in the trial directory]
    ///
    /// For a simulated trial it must be new or empty, or contain only an earlier result.
    #[arg(long, short = 'o', alias = "output", value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    live: live::LiveArgs,
}

/// The campaign file of a finding stands for its trial.
fn trial_of(path: PathBuf) -> PathBuf {
    let directory = crate::store::results::index::parent(&path);
    if path.ends_with(SETTINGS) && is_trial(directory) { directory.into() } else { path }
}

/// Runs `shrink`.
pub fn run(args: &ShrinkArgs, registry: &Registry) -> Ended {
    if args.jobs == Some(0) {
        return Err(usage("--jobs must be at least 1"));
    }
    if let Some(plan) = verdicts::plan(&args.folder).ok().filter(|plan| !plan.testbed().can().replay) {
        return live::run(args, plan, registry).map_err(usage);
    }
    let began = Instant::now();
    let (plan, out) = source(args, registry).map_err(usage)?;
    if let Some(flag) = args.live.first_given() {
        return Err(usage(format!("{flag}: only applies to live trials, and this one is simulated")));
    }
    spares_input(&args.folder, &out).and_then(|()| shrink::check_output(&out)).map_err(usage)?;
    let budget = args.budget.map_or(Duration::from_secs(60), |budget| budget.0);
    let violation =
        plan.script.as_ref().map(|script| script.violation.clone()).expect("a source has a script");
    let jobs = args.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
    let trials = Trials::new(registry, jobs, began + budget, args.runs.max(1));
    output!("{} / {}: {}", violation.checker, violation.class, describe(&plan));
    let Some(mut shrinker) = Shrinker::begin(&trials, plan) else {
        return Err(broken(if trials.is_exhausted() {
            "ran out of time before the violation was reproduced once; use a longer --budget"
        } else {
            "cannot reproduce the violation; was the trial run by another version?"
        }));
    };
    shrinker.run(|pass, now| output!("{:>12}  {}", pass.name(), describe(now.best())));
    let mut plan = shrinker.best().clone();
    plan.again = format!("{} replay {}", registry.program_name(), file::SHRUNK_PLAN);
    let seconds = began.elapsed().as_secs_f64();
    output!(
        "{} trials in {seconds:.1} s, {:.0} per minute",
        trials.runs(),
        trials.runs() as f64 * 60.0 / seconds
    );
    shrink::write(registry, &plan, &out).map_err(broken)?;
    let story = std::fs::read_to_string(out.join(file::NARRATIVE)).unwrap_or_default();
    output!("\n{story}\n{}", out.join(file::SHRUNK_PLAN).display());
    output!("{}", out.join(file::REPORT).join("index.html").display());
    Ok(Exit::Valid)
}

/// An error if the result would replace the trial or the script that is shrunk.
fn spares_input(input: &Path, out: &Path) -> Result<(), String> {
    match (input.canonicalize(), out.canonicalize()) {
        (Ok(real), Ok(real_out)) if real.starts_with(&real_out) => Err(format!(
            "--out: {} contains {}, which is being shrunk; choose a new or empty directory",
            out.display(),
            input.display()
        )),
        _ => Ok(()),
    }
}

fn describe(plan: &TrialSpec) -> String {
    let until_ns = plan.script.as_ref().map_or(0, |script| script.until_ns);
    format!("{}, {:.3} s", Size::of(plan), until_ns as f64 / 1e9)
}

/// The plan with the script to be reduced, and the output directory.
fn source(args: &ShrinkArgs, registry: &Registry) -> Result<(TrialSpec, PathBuf), String> {
    let folder = &args.folder;
    if folder.is_file() {
        if args.keep.is_some() {
            return Err("--keep: a script has only one violation; shrink its trial to keep another".into());
        }
        let plan = script(folder)?;
        let beside = folder.parent().unwrap_or(Path::new(".")).join(file::SHRUNK);
        return Ok((plan, args.out.clone().unwrap_or(beside)));
    }
    if !is_trial(folder) {
        return Err(format!("{} is neither a trial directory nor a script", folder.display()));
    }
    let plan = shrink::script_of_trial(registry, folder, args.keep.as_deref())?;
    Ok((plan, args.out.clone().unwrap_or_else(|| folder.join(file::SHRUNK))))
}

/// Reads a plan with a script.
pub(super) fn script(path: &Path) -> Result<TrialSpec, String> {
    let plan: TrialSpec = files::read_json(path).map_err(|e| e.to_string())?;
    let script =
        plan.script.as_ref().ok_or_else(|| format!("{}: this plan has no script", path.display()))?;
    script.fits(&plan).map_err(|why| format!("{}: {why}", path.display()))?;
    Ok(plan)
}
