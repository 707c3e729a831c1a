//! `elenchus shrink` for a live trial.

use super::ShrinkArgs;
use crate::campaigns::experiments::Experiments;
use crate::campaigns::scheduler::{self, Mode, Stop};
use crate::check::report::cause::Cause;
use crate::cli::campaign::parallelism;
use crate::cli::exit::Exit;
use crate::cli::{broken, cause};
use crate::files::file;
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::reproduce::shrink::live::{self, Budget, Goal, Investigation, Original, Shrunk};
use crate::store::heal;
use crate::store::results::index::INDEX;
use crate::terminal;
use clap::Args;
use elenchus_host::shell::quoted;
use std::time::Duration;

/// The flags that only apply to live trials.
#[derive(Debug, Args)]
#[command(next_help_heading = "Live trials")]
pub(super) struct LiveArgs {
    /// Runs that measure the result's reproduction rate [default: 5, or up to 20 for a rare violation]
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

/// Shrinks the live trial of this plan. An error means that nothing was started.
pub(super) fn run(args: &ShrinkArgs, plan: TrialSpec, registry: &Registry) -> Result<Exit, String> {
    let out = args.out.clone().unwrap_or_else(|| args.folder.join(file::SHRUNK));
    let original = match (&args.keep, Cause::read(&out)) {
        // It goes on where a hunt has stopped.
        (None, Some(cause)) => Original::of_finding(plan, &args.folder, &cause.signature)?,
        (keep, _) => Original::read(plan, &args.folder, keep.as_deref())?,
    };
    let original = permitted(args, original)?;
    let parallelism = parallelism(args.jobs, &original.plan)?;
    heal::before_resuming(&args.folder)?;
    let out = live::claim_output(&out)?;
    if let Err(e) = heal::link_shrink_runs(&args.folder, &out) {
        let (trial, out) = (args.folder.display(), out.display());
        message!(
            "elenchus: cannot write to {trial}: {e}; if shrinking is killed, run `elenchus heal --store {out}`"
        );
    }
    let time = args.budget.map_or(Duration::from_secs(600), |budget| budget.0);
    let repeat = args.live.repeat.map(|repeat| repeat as usize);
    let budget = Budget { time, runs: args.runs, repeat };
    let mut investigation =
        Investigation::open(registry, (original, &args.folder), out, Goal::Shortest, budget)?;
    print_start(&investigation);
    let on_run = &|line: &str| terminal::wrapped("", line);
    let mut experiments = Experiments { registry, investigation: &mut investigation, on_run };
    let stop = scheduler::run(registry, &mut experiments, Mode::Live(parallelism, None));
    let stop = investigation.failure.clone().map(Stop::Failed).or(stop);
    let shrunk = match live::conclude(&investigation) {
        Ok(shrunk) => shrunk,
        Err(why) => return Ok(broken(&why)),
    };
    print(registry, &investigation, &shrunk);
    Ok(match stop {
        Some(Stop::Interrupted) => broken("interrupted: the same command resumes"),
        Some(Stop::Failed(why)) => broken(why),
        None => {
            if !shrunk.cause.is_finished {
                message!(
                    "elenchus: the budget ran out before all experiments were done; run the command again to \
                     continue them, or with a larger --budget"
                );
            }
            if shrunk.measured.reproduced > 0 { Exit::Valid } else { Exit::Unknown }
        }
    })
}

/// The trial without what the flags do not permit, or an error if it cannot do without.
fn permitted(args: &ShrinkArgs, mut original: Original) -> Result<Original, String> {
    let plan = &mut original.plan;
    if let (Some(cluster), false) = (live::shared_cluster(plan), args.live.external) {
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

fn print_start(investigation: &Investigation) {
    if let differences @ [_, ..] = investigation.differences() {
        message!("elenchus: note: the runs differ from the trial's plan in {}", differences.join(", "));
    }
    terminal::wrapped("", &format!("{}: {}", investigation.original, investigation.original.whole));
    if let earlier @ 1.. = investigation.all().runs {
        let noun = if earlier == 1 { "run" } else { "runs" };
        output!("resuming after {earlier} {noun}; to start again, choose another directory with --out");
    }
}

fn print(registry: &Registry, investigation: &Investigation, shrunk: &Shrunk) {
    let original = &investigation.original;
    output!();
    let Some(campaign) = &shrunk.file else {
        let all = investigation.all();
        let summary = if all.runs == 0 { "nothing was run".into() } else { all.to_string() };
        let unfinished = if shrunk.cause.is_finished { "" } else { "; the search is not finished" };
        return terminal::wrapped("", &format!("{original}: {summary}{unfinished}"));
    };
    cause::print(&shrunk.cause, "");
    output!();
    let campaign = quoted(&campaign.to_string_lossy());
    if let Some(example) = &shrunk.measured.example {
        output!("{}", example.join(file::REPORT).join(INDEX).display());
        terminal::command("is it fixed?", &format!("{} retest {campaign}", registry.program_name()));
        let directory = quoted(&example.to_string_lossy());
        terminal::command("bundle it:", &format!("{} report --bundle {directory}", registry.program_name()));
    }
    terminal::command("run it:", &format!("{} test {campaign}", registry.program_name()));
    terminal::wrapped("", &format!("{original} with {}: {}", shrunk.candidate, shrunk.measured));
}
