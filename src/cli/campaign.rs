//! `elenchus campaign`: many trials (workloads × nemeses × seeds) and a summary of their results.

use super::Ended;
use super::ci::CiArgs;
use super::publisher::Publisher;
use super::{PlanArgs, StoreArgs, broken, interrupt, summary, test, usage, verdict_line};
use crate::campaigns::campaign::{self, Matrix, Todo};
use crate::campaigns::examine::Keep;
use crate::campaigns::identity;
use crate::campaigns::recorder::{self, Recorder};
use crate::campaigns::scheduler::{self, Mode, Stop};
use crate::cli::exit::Exit;
use crate::files::file;
use crate::files::link_latest;
use crate::plan::TrialSpec;
use crate::preflight::setup::Reach;
use crate::registry::Registry;
use crate::reproduce::shrink::live::RESULT;
use crate::run::sharing::{self, Parallelism};
use crate::settings::Faults;
use crate::store::results::Shard;
use crate::store::results::junit::TestCase;
use crate::store::results::{self, Ending, Row, Rows, Search};
use crate::terminal;
use clap::{Args, ValueEnum};
use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// Arguments of `campaign`.
#[derive(Debug, Args)]
pub struct CampaignArgs {
    #[command(flatten)]
    plan: PlanArgs,
    #[command(flatten)]
    store: StoreArgs,
    /// Seeds per workload and nemesis
    #[arg(long, value_name = "N", default_value_t = 100)]
    count: u32,
    /// Run each of these workloads
    ///
    /// Separate the names with commas. [default: the value of --workload]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    workloads: Vec<String>,
    /// Run each of these fault sets; repeatable
    ///
    /// Each value has the syntax of --nemesis.
    #[arg(long = "nemeses", value_name = "FAULTS")]
    nemeses: Vec<Faults>,
    /// Maximum parallel trials
    ///
    /// Live trials need local nodes, and fewer are started while the machine is busy.
    /// [default: the number of cores with --sim, otherwise 1]
    #[arg(long, short = 'j', value_name = "N")]
    jobs: Option<usize>,
    /// Run only shard I of N, such as 2/8
    ///
    /// A shard has every Nth trial, starting with the Ith. All shards need the same --seed; `elenchus merge`
    /// combines their results.
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// Keep the results of a finished run, although the system may have changed
    #[arg(long)]
    resume: bool,
    /// How trials are chosen
    #[arg(long, value_enum, default_value = "random")]
    search: Search,
    /// Which trial directories to keep
    #[arg(long, value_enum, default_value = "bad")]
    keep: Keep,
    /// Stop at the first trial that is not valid
    #[arg(long)]
    stop_at_first: bool,
    /// Print one JSON object per trial instead of text
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    ci: CiArgs,
}

/// Runs the campaign.
pub fn run(args: &CampaignArgs, registry: &Registry) -> Ended {
    let (trials, has_seed) = plan(args, registry).map_err(usage)?;
    let Some(first) = trials.first() else { return Err(usage("--count must be at least 1")) };
    let simulated = first.testbed().can().virtual_time;
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let jobs = jobs(args.jobs.unwrap_or(if simulated { cores } else { 1 }), first).map_err(usage)?;
    let shard = args.shard.unwrap_or(Shard::WHOLE);
    let subject = identity::of(&trials, &args.store.store).map_err(usage)?;
    let head = campaign::head(&trials, args.search, subject.identity.clone());
    let folder =
        campaign::directory(&args.store.store(), (&head, first.seed.0, shard), &subject, args.resume)
            .map_err(usage)?;
    let interrupted = interrupted(has_seed, &folder, first.seed.0);
    let publisher = Arc::new(Publisher::new(&folder, &args.ci));
    if simulated {
        let publisher = publisher.clone();
        interrupt::exit_after(move || publisher.interrupt(), interrupted.clone());
    }
    let mut recorder = Recorder::open(&folder, first, &head, args.keep).map_err(usage)?;
    let left = campaign::left(&trials, shard, recorder.rows());
    let done = recorder.rows().len();
    let todo = left.len();
    if !args.json {
        let before = if done > 0 { format!(", {done} already done") } else { String::new() };
        let trials = if done + todo == 1 { "trial" } else { "trials" };
        output!("{} {trials}{before}, {jobs} at a time; {}", done + todo, folder.display());
        test::print_server(first);
        test::print_cautions(first);
        test::print_left_out(first);
    }
    let printer = Printer::new(args.json, simulated || jobs > 1, (recorder.rows(), todo), &publisher);

    publisher.update();
    let mode =
        if simulated { Mode::Simulated(jobs) } else { Mode::Live(Parallelism::asked(jobs, first), None) };
    let stop =
        scheduler::run(registry, &mut Todo::new(left, &mut recorder, &printer, args.stop_at_first), mode);
    let progress_note = results::settle_progress(&mut recorder.results.rows);
    printer.summary(&recorder);
    if let Some(index) = publisher.finish().filter(|_| !args.json) {
        output!("index: {}", index.display());
    }
    let rows = recorder.rows();
    link_first_finding(&args.store.store, &folder, rows);
    progress_note.iter().for_each(|note| message!("{note}"));
    let exit = conclude(&args.ci, first, rows, (stop, interrupted), None);
    if exit == Exit::Valid {
        let advice = test::untriggered(registry, first, rows.len(), &args.store.as_flag());
        advice.iter().for_each(|line| message!("{line}"));
    }
    if !args.json {
        verdict_line::print_for_trials(exit, rows.values().map(|row| row.end));
    }
    Ok(args.ci.exit(exit))
}

/// Points `store/latest` at the first trial that shows a violation, so that `shrink` and `report` find it there. One with
/// a reduced campaign goes first, for `retest`.
pub(super) fn link_first_finding(store: &Path, folder: &Path, rows: &Rows) -> Option<PathBuf> {
    let invalid = rows.values().filter(|row| row.end == Ending::Invalid);
    let kept = invalid.map(|row| folder.join(row.directory())).filter(|trial| trial.is_dir());
    let trial = kept.min_by_key(|trial| !trial.join(file::SHRUNK).join(RESULT).is_file())?;
    let target = trial.canonicalize().ok()?;
    let link = store.join("latest");
    if let Err(error) = link_latest(store, &target) {
        message!("warning: cannot point {} at {}: {error}", link.display(), trial.display());
    }
    link.canonicalize().is_ok_and(|linked| linked == target).then_some(link)
}

/// Writes the JUnit file, reports an early stop, and returns the result of all trials. `gap` stands for
/// what had to be tested, and was not.
pub(super) fn conclude(
    ci: &CiArgs,
    first: &TrialSpec,
    rows: &Rows,
    (stop, interrupted): (Option<Stop>, String),
    gap: Option<TestCase>,
) -> Exit {
    let error = stop.map(|stop| match stop {
        Stop::Interrupted => interrupted,
        Stop::Failed(why) => why,
    });
    let mut cases: Vec<TestCase> = rows.values().map(|row| TestCase::of(&first.name, row)).collect();
    // Without this, CI would show an unfinished campaign as passed.
    cases.extend(error.iter().map(|why| TestCase::unfinished(&first.name, first.seed.0, why)));
    let least = gap.as_ref().map_or(Ending::Valid, |gap| gap.end);
    cases.extend(gap);
    ci.write_junit(&cases);
    error.map_or_else(|| results::worst(rows.values()).max(least).into(), broken)
}

/// The number of jobs, if so many trials like this one can run at once.
pub(super) fn jobs(jobs: usize, trial: &TrialSpec) -> Result<usize, String> {
    match (jobs, sharing::obstacle(trial)) {
        (0 | 4097.., _) => Err("--jobs must be at least 1 and at most 4096".into()),
        (2.., Some(why)) => Err(format!("--jobs: {why}, so they run one at a time")),
        _ => Ok(jobs),
    }
}

/// The same if the user gave `--jobs`, and otherwise the default of hunts.
pub(super) fn parallelism(given: Option<usize>, trial: &TrialSpec) -> Result<Parallelism, String> {
    match given {
        Some(given) => Ok(Parallelism::asked(jobs(given, trial)?, trial)),
        None => Ok(Parallelism::of(trial)),
    }
}

/// The message of an interrupted campaign.
pub(super) fn interrupted(has_seed: bool, folder: &Path, seed: u64) -> String {
    let with_seed = if has_seed { String::new() } else { format!(" with --seed {seed}") };
    format!(
        "interrupted: the results so far are in {}, and the same command{with_seed} resumes the campaign",
        folder.display()
    )
}

/// All trials, ordered by seed, and whether the user chose the seed.
fn plan(args: &CampaignArgs, registry: &Registry) -> Result<(Vec<TrialSpec>, bool), String> {
    if args.plan.gives("test-count") {
        return Err("--test-count: use --count to set the number of seeds in a campaign".into());
    }
    let is_replaced = |key: &String| {
        key == "workload" && !args.workloads.is_empty() || key == "nemesis" && !args.nemeses.is_empty()
    };
    if let Some(key) = args.plan.selection.set_keys().into_iter().find(is_replaced) {
        return Err(format!("--set {key}: --workloads or --nemeses replaces it, so list it there"));
    }
    let flags = &args.plan.campaign;
    if !args.workloads.is_empty() && flags.workload.as_ref().is_some_and(|one| !args.workloads.contains(one))
    {
        return Err("--workload: --workloads replaces it, so list it there".into());
    }
    if !args.nemeses.is_empty() && flags.nemesis.as_ref().is_some_and(|one| !args.nemeses.contains(one)) {
        return Err("--nemesis: --nemeses replaces it, so give it as one of those".into());
    }
    if args.count == 0 {
        return Err("--count must be at least 1".into());
    }
    let setup = args.plan.setup(registry, Reach::ThisMachine)?;
    let file = setup.campaign();
    if args.shard.is_some() && file.seed.is_none() {
        return Err("--shard: give every shard of the campaign the same --seed".into());
    }
    if args.resume && file.seed.is_none() {
        return Err("--resume: give the --seed of the earlier run".into());
    }
    if args.search != Search::Random && !file.testbed().can().replay {
        let search =
            args.search.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned());
        return Err(format!(
            "--search {search}: only for simulated trials (--sim), which record the states that they reach"
        ));
    }
    let seed = file.seed.unwrap_or_else(super::fresh_seed);
    let matrix = Matrix {
        workloads: &args.workloads,
        nemeses: &args.nemeses,
        seed,
        count: args.count,
        search: args.search,
    };
    let trials = matrix.trials(&args.plan.campaign, |campaign| {
        PlanArgs { campaign, ..args.plan.clone() }.setup(registry, Reach::Hosts)?.runnable_plan(seed)
    })?;
    Ok((trials, file.seed.is_some()))
}

/// Prints the results of a campaign, and a progress bar on a terminal.
struct Printer<'a> {
    publisher: &'a Publisher,
    json: bool,
    has_bar: bool,
    /// A single live trial appends its own status to the bar, so the bar is shorter.
    has_whole_line: bool,
    began: Instant,
    /// The trials that earlier runs finished.
    earlier: BTreeSet<usize>,
    /// The number of trials in this run.
    todo: usize,
    not_valid: AtomicUsize,
}

impl<'a> Printer<'a> {
    fn new(
        json: bool,
        has_whole_line: bool,
        (rows, todo): (&Rows, usize),
        publisher: &'a Publisher,
    ) -> Printer<'a> {
        Printer {
            publisher,
            json,
            has_bar: !json && std::io::stderr().is_terminal(),
            has_whole_line,
            began: Instant::now(),
            earlier: rows.keys().copied().collect(),
            todo,
            not_valid: rows.values().filter(|row| row.end != Ending::Valid).count().into(),
        }
    }

    fn summary(&self, finished: &Recorder<'_>) {
        if !self.json {
            output!();
            // On a terminal, the reasons of this run are already on the screen.
            let is_terminal = terminal::width().is_some();
            summary::print(finished.rows(), |row| is_terminal && !self.earlier.contains(&row.trial));
            if let Some(coverage_log) = &finished.coverage_log {
                terminal::wrapped("", &coverage_log.known().to_string());
            }
        }
    }
}

impl recorder::Printer for Printer<'_> {
    fn row(&self, row: &Row, _: &Rows) {
        if self.json {
            output!("{}", serde_json::to_string(row).expect("a row is plain data"));
        } else if summary::is_notable(row) {
            self.not_valid.fetch_add(usize::from(row.end != Ending::Valid), Ordering::Relaxed);
            summary::print_row(row, &row.why);
        }
        self.publisher.update();
    }

    fn tick(&self, rows: &Rows, _: usize) {
        if !self.has_bar {
            return;
        }
        let earlier = self.earlier.len();
        let not_valid = self.not_valid.load(Ordering::Relaxed);
        let cells = if self.has_whole_line { 24 } else { 10 };
        terminal::set_status_prefix(bar(rows.len(), earlier + self.todo, not_valid, cells));
        terminal::status(format_args!(
            "{}",
            time_left(self.began.elapsed(), rows.len() - earlier, self.todo)
        ));
    }
}

/// `[#####-----] 10/20, 1 not valid `
fn bar(done: usize, total: usize, not_valid: usize, cells: usize) -> String {
    let full = (done * cells).checked_div(total).unwrap_or(cells);
    let not_valid = if not_valid > 0 { format!(", {not_valid} not valid") } else { String::new() };
    format!("[{}{}] {done}/{total}{not_valid} ", "#".repeat(full), "-".repeat(cells - full))
}

/// The estimated time until all trials are done; empty before the first one is.
fn time_left(elapsed: Duration, done: usize, total: usize) -> String {
    match (elapsed.as_millis() * (total - done) as u128).checked_div(done as u128 * 1000) {
        Some(seconds) => format!(" {}:{:02} left", seconds / 60, seconds % 60),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bar_shows_progress_failures_and_the_time_left() {
        assert_eq!(bar(0, 20, 0, 4), "[----] 0/20 ");
        assert_eq!(bar(10, 20, 1, 4), "[##--] 10/20, 1 not valid ");
        assert_eq!(bar(0, 0, 0, 4), "[####] 0/0 ", "a shard may be empty");
        assert_eq!(time_left(Duration::from_secs(25), 5, 20), " 1:15 left");
        assert_eq!(time_left(Duration::from_secs(25), 0, 20), "");
    }

    #[test]
    fn the_latest_trial_is_the_first_invalid_one_unless_another_has_been_reduced() {
        let store = tempfile::tempdir().unwrap();
        let folder = store.path().join("kv/hunt-1");
        let ends = [Ending::Valid, Ending::Invalid, Ending::Invalid].into_iter().enumerate();
        let rows = Rows::from_iter(ends.map(|(trial, end)| (trial, Row { trial, ..Row::example(end, &[]) })));
        let trial = |number: usize| folder.join(rows[&number].directory());
        (0..rows.len()).for_each(|number| std::fs::create_dir_all(trial(number).join(file::SHRUNK)).unwrap());
        let latest = || link_first_finding(store.path(), &folder, &rows).unwrap().canonicalize().unwrap();
        assert_eq!(latest(), trial(1).canonicalize().unwrap());
        std::fs::write(trial(2).join(file::SHRUNK).join(RESULT), "").unwrap();
        assert_eq!(latest(), trial(2).canonicalize().unwrap());
    }
}
