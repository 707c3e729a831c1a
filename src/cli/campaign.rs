//! `elenchus campaign`: many trials (workloads × nemeses × seeds) and a summary of their results.

use super::check::Judge;
use super::{PlanArgs, StoreArgs, examine, interrupt, usage};
use crate::campaign::Faults;
use crate::cli::exit::Exit;
use crate::plan::{CampaignPlan, TrialSpec};
use crate::registry::Registry;
use crate::results::{self, Ending, Head, Results, ResultsError, Row};
use crate::search::coverage_log::COVERAGE;
use crate::search::guide::{LAG, Planned};
use crate::search::mutation::DEPTH;
use crate::search::{CoverageLog, Guide, Search};
use crate::store;
use crate::terminal;
use crate::terminal::in_line;
use clap::{Args, ValueEnum};
use elenchus_core::random::Seed;
#[cfg(target_os = "linux")]
use elenchus_host::signals::EndSignals;
use std::collections::BTreeMap;
use std::fs;
use std::io::IsTerminal;
use std::path::Path;
use std::str::FromStr;
use std::sync::{Condvar, Mutex};
use std::time::Instant;

/// Describes an error of the results file, with a way out if they belong to another campaign.
fn describe(error: &ResultsError) -> String {
    match error {
        ResultsError::Other { .. } => format!(
            "{error}; use the flags that the campaign was started with to resume it, or another --name or --store to start a new one"
        ),
        error => error.to_string(),
    }
}

/// Arguments of `campaign`.
#[derive(Debug, Args)]
pub struct CampaignArgs {
    #[command(flatten)]
    plan: PlanArgs,
    #[command(flatten)]
    store: StoreArgs,
    /// Number of seeds for each workload and nemesis
    #[arg(long, value_name = "N", default_value_t = 100)]
    count: u32,
    /// Several workloads in turn, separated by commas; by default the one of the campaign
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    workloads: Vec<String>,
    /// Several nemeses in turn, each as for `--nemesis`; may be repeated
    #[arg(long = "nemeses", value_name = "FAULTS")]
    nemeses: Vec<Faults>,
    /// Number of trials at once; more than one only for simulated trials
    #[arg(long, short = 'j', value_name = "N")]
    jobs: Option<usize>,
    /// Run only every Nth trial, beginning with the Ith: `2/8`; `elenchus merge` joins the shards
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// How trials are chosen: from their seeds, with priorities of links, or guided by the states that were
    /// reached
    #[arg(long, value_enum, default_value = "random")]
    search: Search,
    /// Which trials' folders are kept
    #[arg(long, value_enum, default_value = "bad")]
    keep: Keep,
    /// Stop after the first trial that is not valid
    #[arg(long)]
    stop_at_first: bool,
    /// Print a JSON object for each trial instead of text
    #[arg(long)]
    json: bool,
}

/// The folder of the plans with mutated schedules.
const PLANS: &str = "plans";

/// Which trials' folders are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Keep {
    /// Only those of trials that are not valid.
    Bad,
    /// All.
    All,
}

/// One of several parts of a campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    index: usize,
    of: usize,
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let parsed = text.split_once('/').and_then(|(i, n)| Some((i.parse().ok()?, n.parse().ok()?)));
        match parsed {
            Some((index, of)) if 1 <= index && index <= of => Ok(Shard { index, of }),
            _ => Err("expected I/N with 1 ≤ I ≤ N, such as 2/8".into()),
        }
    }
}

impl Shard {
    const WHOLE: Shard = Shard { index: 1, of: 1 };

    fn has(self, trial: usize) -> bool {
        trial % self.of == self.index - 1
    }
}

/// Runs the campaign.
pub fn run(args: &CampaignArgs, registry: &Registry) -> Exit {
    let trials = match plan(args, registry) {
        Ok(trials) => trials,
        Err(why) => return usage(&why),
    };
    let Some(first) = trials.first() else { return usage("--count 0: there is no trial to run") };
    let simulated = first.testbed().can().virtual_time;
    let jobs = match args.jobs {
        Some(0) => return usage("--jobs must be at least 1"),
        Some(jobs) if jobs > 1 && !simulated => {
            return usage("--jobs: only simulated trials (--sim) can run several at a time");
        }
        Some(jobs) => jobs,
        None if simulated => std::thread::available_parallelism().map_or(1, usize::from),
        None => 1,
    };
    if args.search == Search::Guided && args.shard.is_some() {
        return usage(
            "--search guided: cannot be combined with --shard, because it plans each trial from the results of all others",
        );
    }
    let jobs = if args.search == Search::Guided { jobs.min(LAG) } else { jobs };
    let shard = args.shard.unwrap_or(Shard::WHOLE);
    let head = Head {
        version: 1,
        name: first.name.clone(),
        program: env!("CARGO_PKG_VERSION").into(),
        first: first.again.clone(),
        trials: trials.len(),
        search: args.search,
    };
    let folder = args.store.store().root().join(&first.name).join(folder_name(first.seed.0, shard));
    let interrupted = interrupted(args, &folder, first.seed.0);
    if simulated {
        interrupt::exit_with(interrupted.clone(), None);
    }
    let opened = fs::create_dir_all(&folder)
        .map_err(|e| format!("{}: {e}", folder.display()))
        .and_then(|()| Results::open(&folder, &head).map_err(|e| describe(&e)));
    let results = match opened {
        Ok(results) => results,
        Err(why) => return usage(&why),
    };
    let todo: Vec<usize> =
        (0..trials.len()).filter(|trial| shard.has(*trial) && !results.rows.contains_key(trial)).collect();
    let (coverage_log, guide) = match resume_search(args, &folder, &trials, &results) {
        Ok(resume_search) => resume_search,
        Err(why) => return usage(&why),
    };
    if !args.json {
        let done = results.rows.len();
        let before = if done > 0 { format!(", {done} of them done before") } else { String::new() };
        output!("{} trials{before}, {jobs} at a time; {}", done + todo.len(), folder.display());
    }
    // Before any thread is started, so that all threads block these signals: one that does not would end the
    // process.
    #[cfg(target_os = "linux")]
    let signals = match (!simulated).then(|| EndSignals::take(true)).transpose() {
        Ok(signals) => signals,
        Err(error) => return super::broken(&format!("signals cannot be blocked: {error}")),
    };
    let runner = Runner {
        #[cfg(target_os = "linux")]
        signals,
        interrupted,
        registry,
        args,
        folder: &folder,
        shown: !args.json && std::io::stderr().is_terminal(),
        began: Instant::now(),
        trials: &trials,
        todo: &todo,
        progress: Mutex::new(Progress {
            results,
            coverage_log: coverage_log.filter(|_| simulated),
            guide,
            next: 0,
            ended: BTreeMap::new(),
            done: 0,
            closed: false,
            failure: None,
        }),
        more: Condvar::new(),
    };
    if simulated {
        std::thread::scope(|scope| {
            for _ in 0..jobs {
                scope.spawn(|| runner.work());
            }
        });
    } else {
        runner.work();
    }
    let Progress { results, coverage_log, failure, .. } =
        runner.progress.into_inner().expect("no job panics while it holds the lock");
    if runner.shown {
        message!();
    }
    if !args.json {
        output!("\n{}", results::table(results.rows.values()));
        if let Some(coverage_log) = coverage_log {
            output!("{}", coverage_log.known());
        }
    }
    match failure {
        Some(why) => super::broken(&why),
        None => results::worst(results.rows.values()).into(),
    }
}

/// The message of an interrupted campaign.
fn interrupted(args: &CampaignArgs, folder: &Path, seed: u64) -> String {
    let is_named = args.plan.campaign().is_ok_and(|(file, _)| file.seed.is_some());
    let with_seed = if is_named { String::new() } else { format!(" with --seed {seed}") };
    format!(
        "interrupted: the results so far are in {}, and the same command{with_seed} resumes the campaign",
        folder.display()
    )
}

fn folder_name(seed: u64, shard: Shard) -> String {
    match shard {
        Shard::WHOLE => format!("campaign-{seed}"),
        Shard { index, of } => format!("campaign-{seed}-{index}of{of}"),
    }
}

/// All trials, ordered by seed.
fn plan(args: &CampaignArgs, registry: &Registry) -> Result<Vec<TrialSpec>, String> {
    if args.plan.campaign.test_count.is_some() {
        return Err("--test-count: use --count for the seeds of a campaign".into());
    }
    if args.count == 0 {
        return Err("--count 0: there is no trial to run".into());
    }
    let workloads: Vec<Option<String>> = match &args.workloads[..] {
        [] => vec![None],
        some => some.iter().cloned().map(Some).collect(),
    };
    let nemeses: Vec<Option<Faults>> = match &args.nemeses[..] {
        [] => vec![None],
        some => some.iter().cloned().map(Some).collect(),
    };
    let (file, _) = args.plan.campaign()?;
    if args.shard.is_some() && file.seed.is_none() {
        return Err("--shard: shards of one campaign need the same --seed".into());
    }
    if args.search != Search::Random && !file.testbed().can().replay {
        let search =
            args.search.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned());
        return Err(format!(
            "--search {search}: only for simulated trials (--sim), which record the states that they reach"
        ));
    }
    let seed = file.seed.unwrap_or_else(super::fresh_seed);
    let mut cells = Vec::new();
    for workload in &workloads {
        for nemesis in &nemeses {
            let mut one = args.plan.clone();
            one.campaign.workload = workload.clone().or(one.campaign.workload);
            one.campaign.nemesis = nemesis.clone().or(one.campaign.nemesis);
            one.campaign.seed = Some(seed);
            if args.search != Search::Random {
                one.campaign.priorities = one.campaign.priorities.or(Some(DEPTH));
            }
            one.campaign.test_count = Some(args.count);
            let (CampaignPlan { trials, .. }, _) = one.runnable_plan(registry)?;
            cells.push(trials.into_iter());
        }
    }
    let mut all = Vec::new();
    for _ in 0..args.count {
        all.extend(cells.iter_mut().filter_map(Iterator::next));
    }
    Ok(all)
}

/// The states that earlier trials reached, and the planner of a guided campaign.
fn resume_search(
    args: &CampaignArgs,
    folder: &Path,
    trials: &[TrialSpec],
    results: &Results,
) -> Result<(Option<CoverageLog>, Option<Guide>), String> {
    if !trials.iter().any(|trial| trial.testbed().can().replay) {
        return Ok((None, None));
    }
    let at = |error: std::io::Error| format!("{}/{COVERAGE}: {error}", folder.display());
    let (coverage_log, gains) =
        CoverageLog::open(folder, |trial| results.rows.contains_key(&trial)).map_err(at)?;
    if args.search != Search::Guided {
        return Ok((Some(coverage_log), None));
    }
    fs::create_dir_all(folder.join(PLANS)).map_err(|error| format!("{}: {error}", folder.display()))?;
    let mut guide = Guide::new(trials.to_vec(), Seed(trials.first().map_or(0, |first| first.seed.0)));
    let done = results.rows.len();
    for trial in 0..done {
        let gain = gains.get(trial).filter(|gain| gain.trial == trial && results.rows.contains_key(&trial));
        let Some(gain) = gain else {
            return Err(at(std::io::Error::other(format!(
                "the states of trial {trial} are missing; start again with another --store"
            ))));
        };
        guide.plan();
        guide.take(gain.clone());
    }
    Ok((Some(coverage_log), Some(guide)))
}

/// A campaign that is running.
struct Runner<'a> {
    /// Only in a live campaign, which must heal its faults before it ends.
    #[cfg(target_os = "linux")]
    signals: Option<EndSignals>,
    /// The message of an interrupted campaign.
    interrupted: String,
    registry: &'a Registry,
    args: &'a CampaignArgs,
    folder: &'a Path,
    shown: bool,
    began: Instant,
    trials: &'a [TrialSpec],
    todo: &'a [usize],
    progress: Mutex<Progress>,
    /// Signalled when a result has arrived that the next plan may need.
    more: Condvar,
}

/// What the jobs share.
struct Progress {
    results: Results,
    coverage_log: Option<CoverageLog>,
    guide: Option<Guide>,
    /// How many of the trials in `todo` were started.
    next: usize,
    /// Results of trials that ended before an earlier trial did.
    ended: BTreeMap<usize, Row>,
    /// How many results were recorded; they are recorded in the order of the trials.
    done: usize,
    /// No more trials are started.
    closed: bool,
    /// Why the campaign stopped early.
    failure: Option<String>,
}

impl Runner<'_> {
    fn work(&self) {
        let mut judge = Judge::default();
        while let Some((place, planned)) = self.next() {
            let Planned { trial, plan, parent } = planned;
            let row = Row { parent, ..self.run_trial(trial, &plan, &mut judge) };
            let is_interrupted = self.is_interrupted();
            // An interrupted trial runs again when the campaign resumes, unless it has already reached a
            // verdict.
            if !is_interrupted || matches!(row.end, Ending::Valid | Ending::Invalid) {
                self.record_in_order(place, row);
            }
            if is_interrupted {
                let mut progress = self.progress.lock().expect("no job panics while it holds the lock");
                progress.closed = true;
                progress.failure.get_or_insert_with(|| self.interrupted.clone());
            }
        }
    }

    #[cfg(target_os = "linux")]
    fn is_interrupted(&self) -> bool {
        self.signals.as_ref().is_some_and(EndSignals::received)
    }

    #[cfg(not(target_os = "linux"))]
    fn is_interrupted(&self) -> bool {
        false
    }

    /// The next trial, if there is one, and its position in `todo`.
    fn next(&self) -> Option<(usize, Planned)> {
        let mut progress = self.progress.lock().expect("no job panics while it holds the lock");
        while !progress.closed && progress.guide.as_ref().is_some_and(|guide| !guide.is_ready()) {
            progress = self.more.wait(progress).expect("no job panics while it holds the lock");
        }
        let place = progress.next;
        let trial = *self.todo.get(place).filter(|_| !progress.closed)?;
        progress.next += 1;
        let fresh = || Planned { trial, plan: self.trials[trial].clone(), parent: None };
        let mut planned = progress.guide.as_mut().map_or_else(|| Some(fresh()), Guide::plan)?;
        if planned.parent.is_some() {
            let path = self.folder.join(PLANS).join(format!("{trial:05}.json"));
            planned.plan.again = format!("{} replay {}", self.registry.program_name(), path.display());
            if let Err(error) = store::write_json(&path, &planned.plan) {
                progress.failure = Some(format!("{}: {error}", path.display()));
                progress.closed = true;
                return None;
            }
        }
        Some((place, planned))
    }

    /// Records the result of a trial once those of all earlier trials are recorded.
    fn record_in_order(&self, place: usize, row: Row) {
        let mut progress = self.progress.lock().expect("no job panics while it holds the lock");
        progress.ended.insert(place, row);
        while !progress.closed {
            let done = progress.done;
            let Some(row) = progress.ended.remove(&done) else { break };
            progress.done += 1;
            if let Err(why) = self.record(&mut progress, row) {
                (progress.failure, progress.closed) = (Some(why), true);
            }
        }
        self.more.notify_all();
    }

    fn record(&self, progress: &mut Progress, mut row: Row) -> Result<(), String> {
        if let Some(coverage_log) = &mut progress.coverage_log {
            let coverage = std::mem::take(&mut row.reached);
            let gain =
                coverage_log.add(row.trial, &coverage).map_err(|error| format!("{COVERAGE}: {error}"))?;
            row.new_states = gain.new.len();
            if let Some(guide) = &mut progress.guide {
                guide.take(gain);
            }
        }
        if self.args.json {
            output!("{}", serde_json::to_string(&row).expect("a row is plain data"));
        } else if row.end != Ending::Valid {
            if self.shown {
                terminal::status(format_args!(""));
            }
            output!("{:?} seed {}: {}", row.end, row.seed, in_line(&row.why));
        }
        if self.shown {
            let (done, total) = (progress.done, self.todo.len());
            let rate = done as f64 / self.began.elapsed().as_secs_f64();
            terminal::status(format_args!("{done} of {total}, {rate:.1} a second"));
        }
        progress.closed |= self.args.stop_at_first && row.end != Ending::Valid;
        progress.results.add(row).map_err(|error| error.to_string())
    }

    /// Runs one trial and judges it.
    fn run_trial(&self, trial: usize, plan: &TrialSpec, judge: &mut Judge) -> Row {
        let folder = self.folder.join(format!("{trial:05}-{}-{}", plan.workload, plan.seed.0));
        let keep = match self.args.keep {
            Keep::Bad => examine::Keep::Bad,
            Keep::All => examine::Keep::All,
        };
        examine::examine(self.registry, trial, plan, &folder, judge, keep)
    }
}
