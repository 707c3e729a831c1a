//! `elenchus retest`: runs a reduced campaign often enough to say whether its bug is fixed.

use super::campaign::parallelism;
use super::ci::CiArgs;
use super::exit::Exit;
use super::{Ended, PlanArgs, StoreArgs, broken, fresh_seed, test, usage, verdict_line};
use crate::campaigns::examine::{Examined, Trial};
use crate::campaigns::retest::{self, Retest};
use crate::campaigns::scheduler::{self, Mode, Stop};
use crate::check::observers::call_faults::Outcome;
use crate::check::report::cause::Rate;
use crate::files::{self, file, utc};
use crate::preflight::setup::{Reach, Setup};
use crate::registry::Registry;
use crate::reproduce::shrink::live::RESULT;
use crate::settings::Campaign;
use crate::settings::measured::{CHECKS_OF_CLUSTER, checksum};
use crate::settings::selection::Selection;
use crate::store::results::Row;
use crate::store::results::index::INDEX;
use crate::terminal::{self, Ending};
use clap::Args;
use elenchus_host::shell::quoted;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Arguments of `retest`.
#[derive(Debug, Args)]
pub struct RetestArgs {
    /// The shrunk.toml of a finding, or the directory of its trial
    #[arg(value_name = "PATH")]
    path: PathBuf,
    /// Maximum parallel trials
    ///
    /// Fewer are started while the machine is busy.
    #[arg(long, short = 'j', value_name = "N", default_value_t = 1)]
    jobs: usize,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    ci: CiArgs,
}

/// Which campaign the rate was measured with.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Measured {
    ThisOne,
    Another,
    /// The file is from an earlier release, or was written by hand.
    NotRecorded,
}

impl Measured {
    fn of(setup: &Setup<'_>, selection: &Selection) -> Measured {
        let is_check = |key: &String| CHECKS_OF_CLUSTER.contains(&key.as_str());
        if selection.set.iter().any(|set| set.path.get(1).is_some_and(is_check)) {
            return Measured::Another;
        }
        match setup.campaign().about.as_ref().and_then(|about| about.checksum.clone()) {
            None => Measured::NotRecorded,
            recorded if recorded == setup.source.text().and_then(checksum) => Measured::ThisOne,
            Some(_) => Measured::Another,
        }
    }
}

/// Runs trials until one fails, or enough have passed.
pub fn run(args: &RetestArgs, registry: &Registry) -> Ended {
    if let Some(set) = args.selection.set.iter().find(|set| set.path[0] != "cluster") {
        return Err(usage(format!(
            "--set {}: the measured rate holds only for the campaign as it is",
            set.path[0]
        )));
    }
    let file = campaign_file(&args.path);
    if files::is_trial(&args.path) && !file.exists() {
        let trial = quoted(&args.path.to_string_lossy());
        let shrink = format!("{} shrink {trial}", registry.program_name());
        return Err(usage(format!(
            "it is not known yet how often this violation occurs; run `{shrink}` first"
        )));
    }
    let plan = PlanArgs {
        file: Some(file.clone()),
        campaign: Campaign::default(),
        selection: args.selection.clone(),
    };
    let setup = plan.setup(registry, Reach::Hosts).map_err(usage)?;
    let rate = measured_rate(&file, &setup).map_err(usage)?;
    let needed = retest::passes_needed(rate);
    let mode = mode(args.jobs, &setup).map_err(usage)?;
    let measured = Measured::of(&setup, &args.selection);
    if measured == Measured::Another {
        output!(
            "it occurred in {} of {} runs, but the campaign was edited since",
            rate.reproduced,
            rate.runs
        );
    } else {
        output!("it occurred in {} of {} runs, so {needed} trials must pass", rate.reproduced, rate.runs);
    }
    let store = args.store.store();
    let new_trial = || {
        let plan = setup.runnable_plan(fresh_seed())?;
        // The time names its directory, and trials may start within one millisecond.
        std::thread::sleep(Duration::from_millis(1));
        let time = utc::basic(SystemTime::now());
        let first = &plan.trials[0];
        Trial::in_store(&store, (&plan, setup.source.text()), first, &time)
    };
    let finding = setup.campaign().about.as_ref().and_then(|about| about.finding.as_deref());
    let mut series = Retest::new(needed, finding, &new_trial, &print_row);
    let (exit, meaning) = match scheduler::run(registry, &mut series, mode) {
        Some(Stop::Failed(why)) => return Err(usage(why)),
        Some(Stop::Interrupted) if series.worst() != Ending::Invalid => return Err(broken("interrupted")),
        _ => conclusion(series.worst().into(), measured, retest::chance(rate, needed), series.ended.len()),
    };
    let ended = &mut series.ended;
    ended.sort_by_key(|examined| examined.row.end);
    if let Some(Examined { row, .. }) = ended.last_mut()
        && row.end == Ending::Valid
        && exit == Exit::Unknown
    {
        // The JUnit file and the summary must not pass either.
        row.end = Ending::Unknown;
        row.details.reasons.clone_from(&meaning);
    }
    print_conclusion(exit, &meaning, ended.last());
    test::publish(&args.ci, &store, ended);
    Ok(args.ci.exit(exit))
}

fn mode(jobs: usize, setup: &Setup<'_>) -> Result<Mode, String> {
    if jobs == 1 {
        elenchus_host::signals::ignore_hangup();
        return Ok(Mode::Foreground);
    }
    let plan = setup.runnable_plan(0)?.trials.remove(0);
    Ok(Mode::Live(parallelism(Some(jobs), &plan)?, None))
}

/// A trial, or the output directory of `shrink`, stands for its reduced campaign.
fn campaign_file(path: &Path) -> PathBuf {
    match path.join(RESULT) {
        result if result.is_file() => result,
        _ if path.is_dir() => path.join(file::SHRUNK).join(RESULT),
        _ => path.into(),
    }
}

fn measured_rate(file: &Path, setup: &Setup<'_>) -> Result<Rate, String> {
    let campaign = setup.campaign();
    if campaign.test_count.is_some() || campaign.seed.is_some() || campaign.leave_running {
        return Err("`retest` chooses its own trials; remove `test-count`, `seed` and `leave-running`".into());
    }
    let file = file.display();
    match campaign.about.as_ref().and_then(|about| about.reproduced.zip(about.runs)) {
        Some((reproduced, runs)) if (1..=runs).contains(&reproduced) => {
            Ok(Rate { reproduced: reproduced.into(), runs: runs.into() })
        }
        Some(_) => Err(format!("{file}: `about.reproduced` must be from 1 to `about.runs`")),
        None => Err(format!(
            "{file} does not say how often its violation occurs; give the {RESULT} that a hunt or `shrink` has written"
        )),
    }
}

fn print_row(row: &Row) {
    let has_died = row.sweep.as_ref().is_some_and(|swept| matches!(swept.outcome, Outcome::Allowed(_)));
    let why = match row.account() {
        "" if has_died => {
            "no violation found; the test died of the fault, which is allowed, before its assertions"
        }
        "" => "no violation found",
        account => account,
    };
    terminal::verdict(row.end, ["", &format!("{:?}", row.end), " "], &format!("seed {}: {why}", row.seed));
}

/// The result after the last trial has ended with `exit`, and what it means.
fn conclusion(exit: Exit, measured: Measured, chance: f64, trials: usize) -> (Exit, String) {
    let passed = format!("{trials} trials in a row passed");
    let by_chance = format!("which has a chance of {:.1}% with the bug still there", chance * 100.0);
    match (exit, measured) {
        (Exit::Valid, Measured::ThisOne) => (exit, format!("{passed}, {by_chance}.")),
        (Exit::Valid, Measured::NotRecorded) => (
            exit,
            format!("{passed}, {by_chance}, provided that `[about]` has the rate of this very campaign."),
        ),
        (Exit::Valid, Measured::Another) => {
            let remedy =
                "undo the edit, or run `elenchus shrink` on a trial in which the edited campaign fails";
            (
                Exit::Unknown,
                format!("{passed}, but the edited faults, load or checks may miss the bug; {remedy}."),
            )
        }
        (Exit::Invalid, _) => (exit, "the campaign still finds a violation.".into()),
        _ => (exit, "too few trials had a verdict; see above.".into()),
    }
}

fn print_conclusion(exit: Exit, meaning: &str, worst: Option<&Examined>) {
    let report = worst.map(|worst| worst.trial.directory.join(file::REPORT).join(INDEX));
    output!();
    if let Some(report) = report.filter(|report| report.is_file()) {
        output!("{}", report.display());
    }
    verdict_line::print(exit, meaning);
}
