//! `elenchus hunt`: trials that draw their own settings until the time is spent, and what they found.

use super::application::ApplicationArgs;
use super::campaign::{conclude, interrupted, link_first_finding, parallelism};
use super::ci::CiArgs;
use super::publisher::Publisher;
use super::{Ended, PlanArgs, StoreArgs, broken, summary, test, usage, verdict_line};
use crate::campaigns::campaign::{self, Pending};
use crate::campaigns::examine::Keep;
use crate::campaigns::hunt;
use crate::campaigns::hunt::sweep::{Plans, Progress, Sweep};
use crate::campaigns::hunt::{Budget, Calibration, Hunt, Retention, Space};
use crate::campaigns::identity;
use crate::campaigns::scheduler::{self, Options, Trials};
use crate::preflight::setup::Reach;
use crate::registry::Registry;
use crate::settings::quantity::{Bytes, Span};
use crate::settings::{Campaign, Faults};
use crate::store::results::{self, Ending, Head, Row, Rows, Search, Shard, findings};
use crate::terminal;
use clap::Args;
use elenchus_secrets as secrets;
use std::cell::Cell;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

/// The shortest time between two lines on the progress of a sweep.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);

/// Arguments of `hunt`.
#[derive(Debug, Args)]
pub struct HuntArgs {
    #[command(flatten)]
    pub(super) plan: PlanArgs,
    #[command(flatten)]
    store: StoreArgs,
    /// How long new trials are started
    #[arg(long, value_name = "DURATION", default_value = "10m")]
    budget: Span,
    /// Maximum parallel trials
    ///
    /// Fewer are started while the machine is busy. [default: four per core for local nodes that share no files, or ten
    /// for a known system with a command; otherwise 1]
    #[arg(long, short = 'j', value_name = "N")]
    jobs: Option<usize>,
    /// Run only shard I of N, such as 2/8
    ///
    /// Each shard has the whole budget. All need the same --seed; `elenchus merge` combines their results.
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// Keep the results of a finished run, although the system may have changed
    #[arg(long)]
    resume: bool,
    /// Disk space for finished trials
    ///
    /// The first trial of each finding is kept even beyond it.
    #[arg(long, value_name = "BYTES", default_value = "1GiB")]
    max_size: Bytes,
    /// Print one JSON object per trial instead of text
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    ci: CiArgs,
    #[command(flatten)]
    pub(super) application: ApplicationArgs,
}

/// What a hunt chooses from.
enum Quarry<'a> {
    /// The settings and the faults of a workload.
    Cluster(Space<'a>),
    /// The calls of a command and its workers.
    Application(Plans<'a>),
}

/// Runs the hunt.
pub fn run(args: &HuntArgs, registry: &Registry) -> Ended {
    let setup = args.plan.setup(registry, Reach::Hosts).map_err(usage)?;
    check(args, setup.campaign()).map_err(usage)?;
    let base = setup.runnable_plan(super::fresh_seed()).map_err(usage)?.trials.remove(0);
    let flags = (&args.plan.campaign, &args.plan.selection);
    let quarry = match base.application {
        None => Quarry::Cluster(Space::new(&setup, flags, base).map_err(usage)?),
        Some(_) => Quarry::Application(Plans::new(&setup, flags, base).map_err(usage)?),
    };
    let (base, subject) = match &quarry {
        Quarry::Cluster(space) => (&space.base, identity::of_hunt(space, &args.store.store)),
        Quarry::Application(plans) => (&plans.base, identity::of_sweep(&plans.base, &args.store.store)),
    };
    let shard = args.shard.unwrap_or(Shard::WHOLE);
    let parallelism = parallelism(args.jobs, base).map_err(usage)?;
    let jobs = parallelism.jobs_max();
    let subject = subject.map_err(usage)?;
    let head = campaign::head(std::slice::from_ref(base), Search::Random, subject.identity.clone());
    let head = Head { trials: 0, budget: Some(args.budget), ..head };
    let folder = campaign::directory(&args.store.store(), (&head, base.seed.0, shard), &subject, args.resume)
        .map_err(usage)?;
    let mut pending = Pending::open(&folder, base, &head).map_err(usage)?;
    let retention = Retention { folder: &folder, bytes_max: args.max_size.0 as u64 };
    retention.sweep(&pending.results.rows);
    let budget = Budget::resume(args.budget.0, &pending.results.rows);
    if !args.json {
        let done = pending.results.rows.len();
        let left = budget.left().as_secs();
        let before = match done {
            0 => String::new(),
            _ => format!(" in all, of which {left}s are left (trials already done: {done})"),
        };
        output!("hunting for {}{before}, up to {jobs} at a time; {}", args.budget, folder.display());
        test::print_server(base);
        test::print_cautions(base);
        match &quarry {
            Quarry::Cluster(space) => print_space(space),
            Quarry::Application(_) if base.has_faults() => output!("left out: the campaign's own faults"),
            Quarry::Application(_) => {}
        }
        setup.version_note().iter().for_each(|note| terminal::wrapped("note: ", note));
    }

    let publisher = Publisher::new(&folder, &args.ci);
    publisher.update();
    let sweep_progress = |rows: &Rows| Progress::of(rows, shard, jobs);
    let last_progress_line = Cell::new(Instant::now());
    let options = Options {
        parallelism,
        keep: Keep::Bad,
        stop_at_first: false,
        on_row: &|row, rows| {
            match quarry {
                _ if args.json => {}
                Quarry::Cluster(_) if rows.len() == 1 => print_calibration(rows, &row.workload),
                Quarry::Application(_) if rows.len() == results::sweep::RECORDINGS => {
                    super::sweep::print_recordings(rows)
                }
                _ => {}
            }
            print_row(row, rows, args.json);
            if !args.json
                && last_progress_line.get().elapsed() >= PROGRESS_INTERVAL
                && let Some(progress) = sweep_progress(rows)
            {
                message!("progress: {progress}");
                last_progress_line.set(Instant::now());
            }
            publisher.update();
        },
        on_tick: &|rows, running| {
            if !args.json && std::io::stderr().is_terminal() {
                terminal::set_status_prefix(status(budget, rows, sweep_progress(rows)));
                terminal::status(format_args!("({running} running)"));
            }
        },
    };
    let mut trials: Box<dyn Trials> = match &quarry {
        Quarry::Cluster(space) => {
            Box::new(Hunt::new((registry, space), shard, budget, retention, &pending.results.rows))
        }
        Quarry::Application(plans) => Box::new(Sweep::new(plans, shard, budget, retention, jobs)),
    };
    let stop = scheduler::run(registry, &mut pending, &mut *trials, &options).map_err(broken)?;
    let rows = &mut pending.results.rows;
    let progress_note = results::settle_progress(rows);
    if let Quarry::Cluster(space) = &quarry {
        warn_of_gaps(space, rows);
    }
    if !args.json {
        output!();
        if let Quarry::Cluster(_) = quarry {
            print_calibration(rows, &base.workload);
        }
        summary::print_hunt(rows, std::slice::from_ref(&folder));
        super::sweep::print_unsettled(&trials.unsettled());
    }
    if let Some(index) = publisher.finish().filter(|_| !args.json) {
        output!("index: {}", index.display());
    }
    if let Some(link) = link_first_finding(&args.store.store, &folder, rows)
        && !args.json
        && base.application.is_none()
    {
        output!("{} now points at the trial of the first finding", link.display());
    }
    progress_note.iter().for_each(|note| message!("{note}"));
    let interrupted = interrupted(setup.campaign().seed.is_some(), &folder, base.seed.0);
    let larger_budget = match sweep_progress(rows).and_then(|progress| progress.minutes_needed()) {
        Some(minutes) => format!("about --budget {minutes}m"),
        None => "a larger --budget".into(),
    };
    let advice = format!(
        "to go on, run the hunt again with --seed {} and {larger_budget}, which includes the time already spent",
        base.seed.0
    );
    let gap = super::sweep::gap(base.name.as_str(), rows, shard, Some(&advice));
    let exit = conclude(&args.ci, base, rows, (stop, interrupted), gap);
    if !args.json {
        verdict_line::print_for_trials(exit, rows.values().filter(|row| !row.is_void()).map(|row| row.end));
    }
    Ok(args.ci.exit_of_series(exit, rows))
}

fn warn_of_gaps(space: &Space<'_>, rows: &Rows) {
    let untested = secrets::hide_in_command(&space.untested(rows).join(", "));
    if !untested.is_empty() {
        message!("warning: not tested within the budget: {untested}");
    }
    if hunt::gaps::lacks_failover(&space.base, rows) {
        message!(
            "warning: no fault replaced the leader, so failovers were not tested; if they take long, raise \
             --failover-time"
        );
    }
}

/// Refuses what a hunt would ignore.
fn check(args: &HuntArgs, campaign: &Campaign) -> Result<(), &'static str> {
    Err(if campaign.testbed().can().virtual_time {
        "a hunt runs live trials; to vary simulated ones, use `campaign --sim --vary --swarm`"
    } else if args.budget.0.as_secs() == 0 {
        "--budget must be at least 1s"
    } else if args.plan.gives("test-count") {
        "--test-count: a hunt runs trials until its --budget is spent"
    } else if campaign.leave_running {
        "--leave-running: a hunt stops each cluster; rerun one of its trials with `test`"
    } else if args.resume && campaign.seed.is_none() {
        "--resume: give the --seed of the earlier run"
    } else if args.shard.is_some() && campaign.seed.is_none() {
        "--shard: give every shard of the hunt the same --seed"
    } else {
        return Ok(());
    })
}

fn print_space(space: &Space<'_>) {
    let keys: Vec<String> = space.settings.iter().map(|varied| varied.key()).collect();
    let mut kinds = space.faults.clone();
    kinds.dedup();
    let faults = Faults::Named(kinds).to_string().replace(',', ", ");
    let lines =
        [("varying: ", keys.join(", ")), ("faults: ", faults), ("scenarios: ", space.scenarios.join(", "))];
    let gaps = hunt::gaps::of(space).into_iter().map(|gap| ("not tried: ", gap));
    let left_out = space.left_out.iter().map(|why| ("left out: ", why.clone()));
    for (label, text) in lines.into_iter().chain(left_out).chain(gaps).filter(|(_, text)| !text.is_empty()) {
        terminal::wrapped(label, &text);
    }
}

fn print_calibration(rows: &Rows, workload: &str) {
    if let Some(measured) = Calibration::of(rows, workload, &results::Drawn::new()) {
        terminal::wrapped("measured: ", &measured.to_string());
    }
}

/// In text, only the first trial of each signature is shown.
fn print_row(row: &Row, rows: &Rows, json: bool) {
    if json {
        output!("{}", serde_json::to_string(row).expect("a row is plain data"));
    } else if row.end != Ending::Valid && !row.is_void() {
        let groups = findings::grouped(rows, row.end);
        let is_new =
            |signature: &String| groups.get(signature).into_iter().flatten().all(|it| it.trial == row.trial);
        row.findings().iter().filter(|(it, _)| is_new(it)).for_each(|(_, why)| summary::print_row(row, why));
    }
}

fn status(budget: Budget, rows: &Rows, sweep: Option<Progress>) -> String {
    let left = budget.left().as_secs();
    let findings = findings::grouped(rows, Ending::Invalid).len();
    let done = match sweep {
        Some(Progress { tested, all, .. }) => format!("faults: {tested} of {all}"),
        None => format!("trials: {}", rows.len()),
    };
    format!("{}:{:02} left, {done}, findings: {findings} ", left / 60, left % 60)
}
