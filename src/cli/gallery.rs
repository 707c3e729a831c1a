//! `elenchus gallery`: searches for each of the known bugs with the same campaign, and tests the correct
//! build with it.

use super::examine::{self, Keep};
use super::interrupt;
use super::{StoreArgs, broken, usage};
use crate::campaign::quantity::Span;
use crate::campaign::{BugName, Campaign, Faults, Nodes};
use crate::check::judge::Judge;
use crate::cli::exit::Exit;
use crate::plan::{CampaignPlan, TrialSpec};
use crate::registry::Registry;
use crate::results::gallery::{self, BuildResult};
use crate::results::{Ending, Row};
use crate::search::mutation::DEPTH;
use crate::shrink::{self, Shrinker, Size, Trials};
use crate::store;
use crate::terminal::in_line;
use clap::Args;
use elenchus_core::client::Capability;
use elenchus_core::process::NodeId;
use elenchus_reference::protocols::{self, KnownBug, Protocol, RAFT};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// Arguments of `gallery`.
#[derive(Debug, Args)]
pub struct GalleryArgs {
    #[command(flatten)]
    store: StoreArgs,
    /// The protocol whose bugs are searched for
    #[arg(long, value_name = "PROTOCOL", default_value = RAFT)]
    protocol: String,
    /// Only these bugs, separated by commas; by default all
    #[arg(long, value_name = "BUGS", value_delimiter = ',')]
    bugs: Vec<BugName>,
    /// The most seeds for each bug
    #[arg(long, value_name = "N", default_value_t = 1000)]
    seeds: u64,
    /// Stop searching for a bug after so many findings
    #[arg(long, value_name = "N", default_value_t = 20)]
    finds: usize,
    /// Number of seeds for the correct build; by default as many as any bug needed
    #[arg(long, value_name = "N")]
    correct: Option<u64>,
    /// How long the clients of a trial work, in simulated time
    #[arg(long, value_name = "DURATION", default_value = "60s")]
    time_limit: Span,
    /// The most time to shrink the earliest finding of each bug; 0s: do not shrink
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    shrink: Span,
    /// Number of trials at once
    #[arg(long, short = 'j', value_name = "N")]
    jobs: Option<usize>,
    /// Also write the gallery's page, in Markdown
    #[arg(long, value_name = "FILE")]
    markdown: Option<PathBuf>,
    /// Print a JSON object for each trial instead of text
    #[arg(long)]
    json: bool,
}

/// The workloads, in turn.
const WORKLOADS: [&str; 4] = ["register", "set", "bank", "append"];
/// Operations per second.
const RATE: f64 = 150.0;
/// The numbers of nodes. Each is used for two seeds in turn, one with priorities and one without.
const NODES: [usize; 4] = [5, 4, 3, 4];

/// The workload of a seed. The turn begins with the next one each time, so that every workload gets odd and even seeds.
/// A protocol without transactions has its default workload.
fn workload(protocol: &Protocol, seed: u64) -> Option<&'static str> {
    if !protocol.offers.contains(&Capability::Txn) {
        return None;
    }
    let count = WORKLOADS.len() as u64;
    Some(WORKLOADS[((seed + seed / count) % count) as usize])
}

/// Searches for the bugs, then for violations in the correct build.
pub fn run(args: &GalleryArgs, registry: &Registry) -> Exit {
    if args.seeds == 0 || args.finds == 0 || args.jobs == Some(0) {
        return usage("--seeds, --finds and --jobs: must be at least 1");
    }
    let jobs = args.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
    let folder = args.store.store().root().join(format!("gallery-{}", std::process::id()));
    let Some(protocol) = protocols::named(&args.protocol) else {
        let known: Vec<&str> = protocols::all().map(|protocol| protocol.name).collect();
        return usage(&format!(
            "--protocol: there is no `{}`; there are {}",
            args.protocol,
            known.join(", ")
        ));
    };
    let runner = Runner { args, registry, protocol, folder: &folder };
    let mut bugs: Vec<&KnownBug> = protocol.bugs.iter().collect();
    if !args.bugs.is_empty() {
        bugs.clear();
        for BugName(name) in &args.bugs {
            match protocol.bug(name) {
                Some(bug) => bugs.push(bug),
                None => return usage(&format!("--bugs: `{name}` is no bug of `{}`", protocol.name)),
            }
        }
    }
    if let Err(why) = runner.plan(None, 1) {
        return usage(&why);
    }
    interrupt::exit_with(
        "interrupted: there is no table; the findings so far are listed above".into(),
        Some(folder.clone()),
    );
    let mut builds = runner.search_for(&bugs, jobs);
    let hardest = builds.iter().map(|build| build.rows.len() as u64).max().unwrap_or(0);
    builds.push(runner.correct_build(args.correct.unwrap_or(hardest), jobs));
    let _ = std::fs::remove_dir_all(&folder);
    if !args.json {
        output!("\n{}\n{}", gallery::table(&builds), gallery::summary(&builds, args.seeds));
    }
    if let Some(path) = &args.markdown
        && let Err(e) = store::write_whole(path, page(&builds, args, registry).as_bytes())
    {
        return broken(&format!("cannot write {}: {e}", path.display()));
    }
    exit(&builds, !args.bugs.is_empty())
}

/// The exit code: valid if every bug was found and the correct build has no violation. A bug that the campaign is
/// known to miss counts only if it was asked for by name; it would otherwise hide that another one is missed.
fn exit(builds: &[BuildResult], are_named: bool) -> Exit {
    let broken = builds.iter().any(|build| build.count(Ending::Broken) > 0);
    let alarm = builds.iter().any(|build| build.bug.is_none() && build.violations().next().is_some());
    let missed = builds.iter().any(|build| build.is_missed() && (are_named || !build.is_out_of_reach()));
    match (alarm, broken, missed) {
        (true, ..) => Exit::Invalid,
        (_, true, _) => Exit::Broken,
        (.., true) => Exit::Unknown,
        _ => Exit::Valid,
    }
}

fn page(builds: &[BuildResult], args: &GalleryArgs, registry: &Registry) -> String {
    let chosen = if args.protocol == RAFT {
        String::new()
    } else {
        format!("--protocol {} --require-recovery ", args.protocol)
    };
    let campaign = format!(
        "{} test {chosen}--sim --vary --nemesis all --rate {RATE} --time-limit {} --workload … --bug … --seed …",
        registry.program_name(),
        args.time_limit
    );
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let build = if cfg!(debug_assertions) { "debug" } else { "release" };
    let note = format!(
        "Measured with {} on {cores} cores ({build} build, version {}).",
        processor(),
        env!("CARGO_PKG_VERSION")
    );
    let page = gallery::markdown(builds, args.seeds, &campaign, &note);
    match args.protocol.as_str() {
        RAFT => page,
        protocol => page.replacen("# The bug gallery", &format!("# The bug gallery of {protocol}"), 1),
    }
}

/// The model name of the machine's processor.
fn processor() -> String {
    let text = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let name = text.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    name.map_or_else(|| "an unknown processor".into(), |(_, name)| name.trim().to_owned())
}

/// The options that all trials of the gallery share.
struct Runner<'a> {
    args: &'a GalleryArgs,
    registry: &'a Registry,
    protocol: &'static Protocol,
    folder: &'a Path,
}

impl Runner<'_> {
    /// The trial of a seed, with a bug or of the correct build.
    fn plan(&self, bug: Option<&'static KnownBug>, seed: u64) -> Result<TrialSpec, String> {
        let count = NODES[(seed / 2 % NODES.len() as u64) as usize].max(self.protocol.nodes_min());
        let nodes = NodeId::numbered(count).iter().map(ToString::to_string).collect();
        let campaign = Campaign {
            name: Some("gallery".into()),
            sim: true,
            vary: true,
            protocol: (self.protocol.name != RAFT).then(|| self.protocol.name.into()),
            workload: workload(self.protocol, seed).map(str::to_owned),
            // Some bugs are only seen by what no longer happens.
            require_recovery: self.protocol.name != RAFT,
            nodes: Some(Nodes::named(nodes)?),
            rate: Some(RATE),
            time_limit: Some(self.args.time_limit),
            nemesis: Some(Faults::All),
            seed: Some(seed),
            // Links with priorities reveal many bugs early, equal links those that need speed. Half of the
            // seeds use each.
            priorities: seed.is_multiple_of(2).then_some(DEPTH),
            bug: bug.map(|bug| BugName(bug.name.into())).into_iter().collect(),
            check_timeout: Some(Span(Duration::from_secs(120))),
            ..Campaign::default()
        };
        let plan = CampaignPlan::of(self.registry, &campaign, seed, None).map_err(|why| why.to_string())?;
        plan.trials.into_iter().next().ok_or_else(|| "there is no trial to run".into())
    }

    fn examine(&self, bug: Option<&'static KnownBug>, seed: u64, judge: &mut Judge) -> Row {
        let plan = self.plan(bug, seed).expect("the plan of another seed was valid");
        let folder = self.folder.join(format!("{}-{seed}", bug.map_or("correct", |bug| bug.name)));
        let row = examine::examine(self.registry, seed as usize, &plan, &folder, judge, Keep::Nothing);
        if self.args.json {
            let bug = bug.map(|bug| bug.name);
            output!("{}", serde_json::json!({ "bug": bug, "row": row }));
        }
        row
    }

    /// Searches for the bugs, several at a time, each with one seed after the other.
    fn search_for(&self, bugs: &[&'static KnownBug], jobs: usize) -> Vec<BuildResult> {
        let (next, shown) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
        std::thread::scope(|scope| {
            for _ in 0..jobs.min(bugs.len()) {
                scope.spawn(|| {
                    let mut judge = Judge::default();
                    while let Some(bug) = bugs.get(next.fetch_add(1, Ordering::Relaxed)) {
                        let build = self.build(bug, &mut judge);
                        self.report(&build);
                        shown.lock().expect("no job panics while it holds the lock").push(build);
                    }
                });
            }
        });
        let mut builds = shown.into_inner().expect("no job panics while it holds the lock");
        builds.sort_by_key(|build| bugs.iter().position(|bug| Some(*bug) == build.bug));
        builds
    }

    fn build(&self, bug: &'static KnownBug, judge: &mut Judge) -> BuildResult {
        let mut build = BuildResult { bug: Some(bug), rows: Vec::new(), shrunk: None };
        for seed in 1..=self.args.seeds {
            build.rows.push(self.examine(Some(bug), seed, judge));
            if build.violations().count() >= self.args.finds {
                break;
            }
        }
        // The earlier a violation is visible, the fewer events there are to leave out.
        let soonest = build.violations().min_by_key(|row| (row.first_ns.unwrap_or(u64::MAX), row.seed));
        let soonest = soonest.map(|row| row.seed);
        build.shrunk = soonest.and_then(|seed| self.shrunk(bug, seed, judge));
        build
    }

    /// Shrinks a trial with a violation, unless the options forbid it. Returns the size.
    fn shrunk(&self, bug: &'static KnownBug, seed: u64, judge: &mut Judge) -> Option<Size> {
        let Span(time) = self.args.shrink;
        if time.is_zero() {
            return None;
        }
        let plan = self.plan(Some(bug), seed).expect("the plan of another seed was valid");
        let folder = self.folder.join(format!("{}-{seed}-whole", bug.name));
        examine::examine(self.registry, seed as usize, &plan, &folder, judge, Keep::All);
        let whole = shrink::script_of_trial(self.registry, &folder, None);
        let _ = std::fs::remove_dir_all(&folder);
        let trials = Trials::new(self.registry, 1, Instant::now() + time, u64::MAX);
        let mut shrinker = Shrinker::begin(&trials, whole.ok()?)?;
        shrinker.run(|_, _| {});
        let size = shrinker.size();
        if self.args.json {
            output!("{}", serde_json::json!({ "bug": bug.name, "seed": seed, "shrunk": size }));
        }
        Some(size)
    }

    fn report(&self, build: &BuildResult) {
        if self.args.json {
            return;
        }
        let again = build.violations().next().map_or("", |row| &row.again);
        match build.first() {
            Some(first) => output!(
                "{}: seed {first}, {} of {}{}  {again}",
                build.name(),
                build.violations().count(),
                build.rows.len(),
                build.shrunk.map_or_else(String::new, |size| format!(", shrunk to {size}"))
            ),
            None => output!("{}: not in {} seeds", build.name(), build.rows.len()),
        }
    }

    /// Runs the correct build with so many seeds.
    fn correct_build(&self, seeds: u64, jobs: usize) -> BuildResult {
        let (next, rows) = (AtomicU64::new(1), Mutex::new(Vec::new()));
        std::thread::scope(|scope| {
            for _ in 0..jobs {
                scope.spawn(|| {
                    let mut judge = Judge::default();
                    loop {
                        let seed = next.fetch_add(1, Ordering::Relaxed);
                        if seed > seeds {
                            break;
                        }
                        let row = self.examine(None, seed, &mut judge);
                        if row.end == Ending::Invalid && !self.args.json {
                            output!("the correct build, seed {seed}: {}\n  {}", in_line(&row.why), row.again);
                        }
                        rows.lock().expect("no job panics while it holds the lock").push(row);
                    }
                });
            }
        });
        let mut rows = rows.into_inner().expect("no job panics while it holds the lock");
        rows.sort_by_key(|row: &Row| row.seed);
        BuildResult { bug: None, rows, shrunk: None }
    }
}
