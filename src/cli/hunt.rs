//! `elenchus hunt`: trials that draw their own settings until the time is spent, and what they found.

use super::application::ApplicationArgs;
use super::campaign::{conclude, interrupted, link_first_finding, parallelism};
use super::ci::CiArgs;
use super::exit::Exit;
use super::publisher::Publisher;
use super::{Ended, PlanArgs, StoreArgs, summary, test, usage, verdict_line};
use crate::campaigns::examine::Keep;
use crate::campaigns::hunt::sweep::{self, Changes, Plans, Progress};
use crate::campaigns::hunt::{self, Calibration, Ledger, Retention, Space, preparation};
use crate::campaigns::recorder::{self, Recorder};
use crate::campaigns::scheduler::{Budget, PATIENCE};
use crate::campaigns::{campaign, identity};
use crate::plan::TrialSpec;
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
use std::path::Path;
use std::time::{Duration, Instant};

/// The shortest time between two lines on the progress of a sweep.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);
/// A violation may need three runs to be confirmed, of which one waits for the workers.
const CONFIRMING_MINUTES: u64 = PATIENCE.as_secs() / 60 + 2;

/// Arguments of `hunt`.
#[derive(Debug, Args)]
pub struct HuntArgs {
    #[command(flatten)]
    pub(super) plan: PlanArgs,
    #[command(flatten)]
    store: StoreArgs,
    /// Time limit
    ///
    /// No trial starts after it, and the hunt ends within 30 seconds of it.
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
    /// Inject faults only at the calls of functions that have changed since this Git revision
    #[arg(long, value_name = "REF")]
    changed_since: Option<String>,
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

fn print_verdict(args: &HuntArgs, exit: Exit, rows: &Rows) {
    match &args.changed_since {
        Some(revision) if Ending::from(exit) == Ending::Valid => {
            verdict_line::print(exit, &super::sweep::meaning_of_pass(revision, rows))
        }
        _ => verdict_line::print_for_trials(
            exit,
            rows.values().filter(|row| !row.is_void()).map(|row| row.end),
        ),
    }
}

/// Runs the hunt.
pub fn run(args: &HuntArgs, registry: &Registry) -> Ended {
    let setup = args.plan.setup(registry, Reach::Hosts).map_err(usage)?;
    check(args, setup.campaign()).map_err(usage)?;
    let base = setup.runnable_plan(super::fresh_seed()).map_err(usage)?.trials.remove(0);
    let flags = (&args.plan.campaign, &args.plan.selection);
    let changes = changes(args, &base).map_err(|why| usage(format!("--changed-since: {why}")))?;
    let quarry = match base.application {
        None => Quarry::Cluster(Space::new(&setup, flags, base).map_err(usage)?),
        Some(_) => Quarry::Application(Plans::new(&setup, flags, base, changes).map_err(usage)?),
    };
    let (base, subject) = match &quarry {
        Quarry::Cluster(space) => (&space.base, identity::of_hunt(space, &args.store.store)),
        Quarry::Application(plans) => (&plans.base, identity::of_sweep(&plans.base, &args.store.store)),
    };
    let shard = args.shard.unwrap_or(Shard::WHOLE);
    let parallelism = parallelism(args.jobs, base).map_err(usage)?;
    let jobs = parallelism.jobs_max();
    let mut subject = subject.map_err(usage)?;
    subject.identity.extend(args.changed_since.clone().map(|revision| ("--changed-since".into(), revision)));
    let head = campaign::head(std::slice::from_ref(base), Search::Random, subject.identity.clone());
    let head = Head { trials: 0, budget: Some(args.budget), ..head };
    let folder = campaign::directory(&args.store.store(), (&head, base.seed.0, shard), &subject, args.resume)
        .map_err(usage)?;
    let mut recorder = Recorder::open(&folder, base, &head, Keep::Bad).map_err(usage)?;
    let retention = Retention { folder: &folder, bytes_max: args.max_size.0 as u64 };
    retention.sweep(recorder.rows());
    if !args.json {
        print_start(args, recorder.rows(), jobs, &folder);
        print_quarry(&quarry, base);
        setup.version_note().iter().for_each(|note| terminal::wrapped("note: ", note));
    }
    let publisher = Publisher::new(&folder, &args.ci);
    publisher.update();

    let budget = Budget::resume(args.budget.0, recorder.rows());
    let printer = Printer {
        quarry: &quarry,
        publisher: &publisher,
        json: args.json,
        budget,
        shard,
        jobs,
        last_progress_line: Cell::new(Instant::now()),
    };
    let ledger = Ledger { recorder: &mut recorder, printer: &printer, retention, shard, budget };
    let stop = match &quarry {
        Quarry::Cluster(space) => hunt::run(registry, space, ledger, parallelism),
        Quarry::Application(plans) => match preparation::prepare(registry, base, &folder, budget) {
            Ok(_snapshot) => sweep::run(registry, plans, ledger, parallelism),
            Err(stop) => Some(stop),
        },
    };

    let rows = &mut recorder.results.rows;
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
    }
    if let Some(index) = publisher.finish().filter(|_| !args.json) {
        output!("index: {}", index.display());
    }
    if let Some(link) = link_first_finding(&args.store.store, &folder, rows)
        && !args.json
    {
        output!("{} now points at the trial of the first finding", link.display());
    }
    progress_note.iter().for_each(|note| message!("{note}"));
    let interrupted = interrupted(setup.campaign().seed.is_some(), &folder, base.seed.0);
    let advice = advice_to_go_on(rows, printer.progress(rows), base.seed.0);
    let unconfirmed = rows.values().filter(|row| row.is_unconfirmed).count();
    if unconfirmed > 0 {
        message!(
            "unconfirmed: the hunt ended before it could confirm {unconfirmed} of its results; {advice}"
        );
    }
    let gap = super::sweep::gap(base.name.as_str(), rows, shard, Some(&advice));
    let exit = conclude(&args.ci, base, rows, (stop, interrupted), gap);
    if !args.json {
        print_verdict(args, exit, rows);
    } else if let Some(revision) = &args.changed_since
        && Ending::from(exit) == Ending::Valid
    {
        message!("note: {}", super::sweep::meaning_of_pass(revision, rows));
    }
    Ok(args.ci.exit_of_series(exit, rows))
}

fn changes(args: &HuntArgs, base: &TrialSpec) -> Result<Option<Changes>, String> {
    let Some(revision) = &args.changed_since else { return Ok(None) };
    let application =
        base.application.as_ref().ok_or("it selects the calls of a command; add `-- COMMAND`")?;
    Changes::since(revision, &application.directory).map(Some)
}

fn print_start(args: &HuntArgs, rows: &Rows, jobs: usize, folder: &Path) {
    let left = Budget::resume(args.budget.0, rows).left().as_secs();
    let before = match rows.len() {
        0 => String::new(),
        done => format!(" in all, of which {left}s are left (trials already done: {done})"),
    };
    output!("hunting for {}{before}, up to {jobs} at a time; {}", args.budget, folder.display());
}

fn print_quarry(quarry: &Quarry<'_>, base: &TrialSpec) {
    test::print_server(base);
    test::print_cautions(base);
    match quarry {
        Quarry::Cluster(space) => print_space(space),
        Quarry::Application(_) if base.has_faults() => output!("left out: the campaign's own faults"),
        Quarry::Application(_) => {}
    }
}

fn advice_to_go_on(rows: &Rows, progress: Option<Progress>, seed: u64) -> String {
    let to_confirm = results::spent_ms(rows).div_ceil(60_000) + CONFIRMING_MINUTES;
    let to_confirm = rows.values().any(|row| row.is_unconfirmed).then_some(to_confirm);
    let larger_budget = match progress.and_then(|progress| progress.minutes_needed()).max(to_confirm) {
        Some(minutes) => format!("about --budget {minutes}m"),
        None => "a larger --budget".into(),
    };
    format!(
        "to go on, run the hunt again with --seed {seed} and {larger_budget}, which includes the time already spent"
    )
}

/// Prints the results of a running hunt, and keeps its index up to date.
struct Printer<'a> {
    quarry: &'a Quarry<'a>,
    publisher: &'a Publisher,
    json: bool,
    budget: Budget,
    shard: Shard,
    jobs: usize,
    last_progress_line: Cell<Instant>,
}

impl Printer<'_> {
    /// `None` unless it is a sweep.
    fn progress(&self, rows: &Rows) -> Option<Progress> {
        Progress::of(rows, self.shard, self.jobs)
    }
}

impl recorder::Printer for Printer<'_> {
    fn row(&self, row: &Row, rows: &Rows) {
        match self.quarry {
            _ if self.json => {}
            Quarry::Cluster(_) if rows.len() == 1 => print_calibration(rows, &row.workload),
            Quarry::Application(_) if rows.len() == results::sweep::RECORDINGS => {
                super::sweep::print_recordings(rows)
            }
            _ => {}
        }
        print_row(row, rows, self.json);
        if !self.json
            && self.last_progress_line.get().elapsed() >= PROGRESS_INTERVAL
            && let Some(progress) = self.progress(rows)
        {
            message!("progress: {progress}");
            self.last_progress_line.set(Instant::now());
        }
        self.publisher.update();
    }

    fn tick(&self, rows: &Rows, running: usize) {
        if !self.json && std::io::stderr().is_terminal() {
            terminal::set_status_prefix(status(self.budget, rows, self.progress(rows)));
            terminal::status(format_args!("({running} running)"));
        }
    }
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
