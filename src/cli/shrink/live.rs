//! `elenchus shrink` for a live trial.

use super::ShrinkArgs;
use crate::cli::broken;
use crate::cli::exit::Exit;
use crate::files::file;
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::reproduce::shrink::live::{self, Budget, Original, Runs, Shrunk, Stop, Tally, Template};
use crate::store::heal;
use crate::terminal;
use clap::Args;
use elenchus_host::shell::quoted;
use std::path::PathBuf;
use std::time::Duration;

/// The flags that only apply to live trials.
#[derive(Debug, Args)]
#[command(next_help_heading = "Live trials")]
pub(super) struct LiveArgs {
    /// Runs that measure the result's reproduction rate [default: 5]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    repeat: Option<u32>,
    /// Allow runs on an external cluster or on systemd units
    ///
    /// Every run writes to that cluster and injects faults into it.
    #[arg(long)]
    external: bool,
    /// Run the checker programs that the trial's plan names
    #[arg(long)]
    run_checkers: bool,
}

impl LiveArgs {
    /// One of the flags that the user gave.
    pub fn first_given(&self) -> Option<&'static str> {
        let flags = [
            ("--repeat", self.repeat.is_some()),
            ("--external", self.external),
            ("--run-checkers", self.run_checkers),
        ];
        flags.into_iter().find_map(|(flag, is_given)| is_given.then_some(flag))
    }
}

/// An error means that nothing was started.
/// Shrinks the live trial of this plan.
pub(super) fn run(args: &ShrinkArgs, plan: TrialSpec, registry: &Registry) -> Result<Exit, String> {
    let original = permitted(args, Original::read(plan, &args.folder, args.keep.as_deref())?)?;
    heal::before_resuming(&args.folder)?;
    let out = args.out.clone().unwrap_or_else(|| args.folder.join(file::SHRUNK));
    let created = std::fs::create_dir_all(&out).and_then(|()| out.canonicalize());
    let out: PathBuf = created
        .map_err(|e| format!("cannot create {}: {e}; choose another location with --out", out.display()))?;
    live::claim_output(&out)?;
    if let Err(e) = heal::link_shrink_runs(&args.folder, &out) {
        let (trial, out) = (args.folder.display(), out.display());
        message!(
            "elenchus: cannot write to {trial}: {e}; if shrinking is killed, run `elenchus heal --store {out}`"
        );
    }
    let template = Template::new(registry, (&original.plan, &args.folder), &out)?;
    if !template.differences.is_empty() {
        message!(
            "elenchus: note: the runs differ from the trial's plan in {}",
            template.differences.join(", ")
        );
    }
    let time = args.budget.map_or(Duration::from_secs(600), |budget| budget.0);
    let budget = Budget { time, runs: args.runs, repeat: args.live.repeat.unwrap_or(5) };
    let repeat = budget.repeat as usize;
    let mut runs =
        Runs::open((registry, &original, template), &out, budget, |line| terminal::wrapped("", line))?;
    terminal::wrapped("", &format!("{original}: {}", original.whole));
    if let earlier @ 1.. = runs.all().runs {
        let noun = if earlier == 1 { "run" } else { "runs" };
        output!("resuming after {earlier} {noun}; to start again, choose another directory with --out");
    }
    let shrunk = match live::shrink(&original, &mut runs, &out) {
        Ok(shrunk) => shrunk,
        Err(why) => return Ok(broken(&why)),
    };
    print(registry, &original, &shrunk, &runs.all());
    Ok(match &runs.stop {
        Some(Stop::Interrupted) => broken("interrupted: the same command resumes"),
        Some(Stop::Failed(why)) => broken(why),
        None => {
            if !shrunk.is_complete || shrunk.measured.runs < repeat {
                message!(
                    "elenchus: the budget ran out; run the command again to continue, or with a larger --budget"
                );
            }
            if shrunk.measured.reproduced > 0 { Exit::Valid } else { Exit::Unknown }
        }
    })
}

/// The trial without what the flags do not permit, or an error if it cannot do without.
fn permitted(args: &ShrinkArgs, mut original: Original) -> Result<Original, String> {
    let plan = &mut original.plan;
    if args.jobs.is_some_and(|jobs| jobs > 1) {
        return Err("--jobs: only simulated trials can run in parallel".into());
    }
    let has_units = plan.cluster.as_ref().is_some_and(|cluster| cluster.has_units());
    if (plan.testbed().can().shared || has_units) && !args.live.external {
        let cluster = if has_units { "systemd units" } else { "an external cluster" };
        return Err(format!(
            "this trial ran on {cluster}, and shrinking would repeat its writes and faults there many times; \
             allow that with --external"
        ));
    }
    if !args.live.run_checkers {
        let generator = plan.custom_workload.as_ref().and_then(|workload| workload.generator.clone());
        if let Some(needed) = plan.model_program().map(|model| model.path()).or(generator) {
            return Err(format!(
                "this trial needs the program {}; if you trust it, allow it with --run-checkers",
                needed.display()
            ));
        }
        // A live check is a part of each trial, like the servers and the client program that shrinking runs anyway.
        let programs = Vec::from_iter(plan.checkers.extract_if(.., |program| !program.live));
        let lacks_model = plan.custom_workload.as_ref().is_some_and(|workload| workload.model.is_none());
        let is_unchecked = lacks_model && plan.checkers.is_empty();
        if let Some(needed) = programs.iter().find(|it| is_unchecked || it.name == original.violation.checker)
        {
            return Err(format!(
                "this trial needs the checker program `{}`; if you trust it, allow it with --run-checkers",
                needed.command.join(" ")
            ));
        }
    }
    Ok(original)
}

fn print(registry: &Registry, original: &Original, shrunk: &Shrunk, all: &Tally) {
    output!();
    let Some(file) = &shrunk.file else {
        let summary = if all.runs == 0 { "nothing was run".into() } else { all.to_string() };
        let unfinished = if shrunk.is_complete { "" } else { "; the search is not finished" };
        return terminal::wrapped("", &format!("{original}: {summary}{unfinished}"));
    };
    shrunk.measured.report.iter().for_each(|report| output!("{}", report.display()));
    output!("run it: {} test {}", registry.program_name(), quoted(&file.to_string_lossy()));
    terminal::wrapped("", &format!("{original} with {}: {}", shrunk.candidate, shrunk.measured));
}
