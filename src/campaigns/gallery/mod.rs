//! Searches for each known bug of a protocol with the same campaign, and tests the correct build with it.

pub(crate) mod results;

use super::examine::{Examined, Keep, Kept, Purpose, Trial};
use super::scheduler::{self, Mode, Series, Stop};
use crate::plan::planner::swarm;
use crate::plan::{CampaignPlan, TrialSpec};
use crate::registry::Registry;
use crate::reproduce::shrink::{self, Shrinker, Size, Trials};
use crate::run::sharing::Parallelism;
use crate::settings::quantity::Span;
use crate::settings::{BugName, Campaign};
use crate::store::results::{Ending, Row};
use elenchus_core::client::Capability;
use elenchus_core::sorting::OrderBy;
use elenchus_reference::protocols::{KnownBug, Protocol, RAFT};
use results::BuildResult;
use std::path::Path;
use std::time::{Duration, Instant};

/// The options that all trials of the gallery share.
pub struct Gallery<'a> {
    pub registry: &'a Registry,
    pub protocol: &'static Protocol,
    /// The directory of the running trials; it is removed at the end.
    pub folder: &'a Path,
    /// The seed of the first trial. The others count up from it.
    pub first_seed: u64,
    /// The most seeds for each bug.
    pub seeds: u64,
    /// The search for a bug stops after so many findings.
    pub finds: usize,
    /// The length of the longest trials, in simulated time.
    pub time_limit: Span,
    /// The most time for shrinking a finding; zero turns shrinking off.
    pub shrink: Duration,
    /// The number of trials at once.
    pub jobs: usize,
    pub on_event: &'a dyn Fn(Event<'_>),
}

/// The progress of the gallery.
pub enum Event<'a> {
    /// A trial has ended. The correct build has no bug.
    Trial { bug: Option<&'static KnownBug>, row: &'a Row },
    /// The earliest finding of a bug was shrunk.
    Shrunk { bug: &'static KnownBug, seed: u64, size: Size },
    /// The search for a bug has ended.
    Searched(&'a BuildResult),
}

impl Gallery<'_> {
    /// Tests that the trials can be planned.
    pub fn validate(&self) -> Result<(), String> {
        self.plan(None, self.first_seed).map(drop)
    }

    /// Searches for the bugs, then for violations in the correct build: with `correct` seeds, or as many as any
    /// bug needed.
    pub fn run(&self, bugs: &[&'static KnownBug], correct: Option<u64>) -> Result<Vec<BuildResult>, String> {
        let unsearched = |bug| BuildResult { bug, rows: Vec::new(), shrunk: None };
        let mut searches = Searches {
            gallery: self,
            bugs: bugs.iter().map(|bug| (unsearched(Some(*bug)), Stage::NextSeed)).collect(),
            correct: unsearched(None),
            correct_seeds: correct,
            correct_started: 0,
        };
        if let Some(Stop::Failed(why)) =
            scheduler::run(self.registry, &mut searches, Mode::Simulated(self.jobs))
        {
            return Err(why);
        }
        searches.correct.rows.order_by_key(|row: &Row| row.seed);
        Ok(searches.bugs.into_iter().map(|(build, _)| build).chain([searches.correct]).collect())
    }

    /// The trial of a seed, with a bug or of the correct build.
    fn plan(&self, bug: Option<&'static KnownBug>, seed: u64) -> Result<TrialSpec, String> {
        let position = seed.wrapping_sub(self.first_seed);
        let campaign = Campaign {
            name: Some("gallery".into()),
            sim: true,
            vary: true,
            swarm: true,
            protocol: (self.protocol.name != RAFT).then(|| self.protocol.name.into()),
            workload: workload(self.protocol, position).map(str::to_owned),
            // Some bugs are only seen by what no longer happens.
            require_recovery: self.protocol.name != RAFT,
            // A protocol that a program adds states no tolerance.
            require_progress: self.protocol.is_bundled(),
            nemesis: Some("all,scenarios".parse()?),
            seed: Some(seed),
            bug: bug.map(|bug| BugName(bug.name.into())).into_iter().collect(),
            check_timeout: Some(Span(Duration::from_secs(120))),
            ..Campaign::default()
        };
        let campaign = swarm::sized(&campaign, position, self.time_limit.0);
        let plan = CampaignPlan::of(self.registry, &campaign, seed, None).map_err(|why| why.to_string())?;
        plan.trials.into_iter().next().ok_or_else(|| "there is no trial to run".into())
    }

    fn trial(&self, bug: Option<&'static KnownBug>, seed: u64, keep: Keep) -> Result<Trial, String> {
        let directory = self.folder.join(format!("{}-{seed}", bug.map_or("correct", |bug| bug.name)));
        let mut trial = Trial::new(self.plan(bug, seed)?, directory, keep);
        trial.number = seed as usize;
        Ok(trial)
    }
}

/// The trials of one protocol. Each bug gets one seed after the other, and several bugs are searched for at a time.
struct Searches<'a> {
    gallery: &'a Gallery<'a>,
    /// The result for each bug, with what it needs next.
    bugs: Vec<(BuildResult, Stage)>,
    correct: BuildResult,
    /// How many seeds the correct build gets, if the user has said so.
    correct_seeds: Option<u64>,
    correct_started: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    NextSeed,
    /// The trial with this seed.
    Shrink(u64),
    Running,
    Done,
}

/// Why a trial of the gallery runs. `position` is that of its bug.
enum Task<'a> {
    Search {
        position: usize,
    },
    /// It is shrunk on its own thread, so that the other searches go on.
    Shrink {
        position: usize,
        registry: &'a Registry,
        time: Duration,
        size: Option<Size>,
    },
    Correct,
}

impl Purpose for Task<'_> {
    fn checked(&mut self, examined: &Examined) -> Kept {
        if let Task::Shrink { registry, time, size, .. } = self {
            *size = shrunk(registry, &examined.trial.directory, *time);
        }
        Kept::Nothing
    }
}

fn shrunk(registry: &Registry, directory: &Path, time: Duration) -> Option<Size> {
    let whole = shrink::script_of_trial(registry, directory, None).ok()?;
    let trials = Trials::new(registry, 1, Instant::now() + time, u64::MAX);
    let mut shrinker = Shrinker::begin(&trials, whole)?;
    shrinker.run(|_, _| {});
    Some(shrinker.size())
}

impl<'a> Searches<'a> {
    fn next_of_correct_build(&mut self) -> Result<Option<(Trial, Task<'a>)>, String> {
        let hardest = self.bugs.iter().map(|(build, _)| build.rows.len() as u64).max().unwrap_or(0);
        let is_due = self.bugs.iter().all(|(_, stage)| *stage == Stage::Done);
        if !is_due || self.correct_started >= self.correct_seeds.unwrap_or(hardest) {
            return Ok(None);
        }
        let seed = self.gallery.first_seed.wrapping_add(self.correct_started);
        self.correct_started += 1;
        Ok(Some((self.gallery.trial(None, seed, Keep::Nothing)?, Task::Correct)))
    }

    fn after_seed(&self, build: &BuildResult) -> Stage {
        let Gallery { finds, seeds, shrink, .. } = *self.gallery;
        if build.violations().count() < finds && (build.rows.len() as u64) < seeds {
            return Stage::NextSeed;
        }
        // The earlier a violation is visible, the fewer events there are to leave out.
        match build.violations().min_by_key(|row| (row.first_ns.unwrap_or(u64::MAX), row.seed)) {
            Some(soonest) if !shrink.is_zero() => Stage::Shrink(soonest.seed),
            _ => Stage::Done,
        }
    }

    fn advance(&mut self, position: usize, next: Stage) {
        let (build, stage) = &mut self.bugs[position];
        *stage = next;
        if next == Stage::Done {
            (self.gallery.on_event)(Event::Searched(build));
        }
    }
}

impl<'a> Series for Searches<'a> {
    type Purpose = Task<'a>;

    fn next(&mut self, _: Parallelism) -> Result<Option<(Trial, Task<'a>)>, String> {
        let is_due = |(_, stage): &(BuildResult, Stage)| matches!(stage, Stage::NextSeed | Stage::Shrink(_));
        let Some(position) = self.bugs.iter().position(is_due) else { return self.next_of_correct_build() };
        let gallery = self.gallery;
        let (build, stage) = &mut self.bugs[position];
        Ok(Some(match std::mem::replace(stage, Stage::Running) {
            Stage::Shrink(seed) => {
                let task =
                    Task::Shrink { position, registry: gallery.registry, time: gallery.shrink, size: None };
                (gallery.trial(build.bug, seed, Keep::All)?, task)
            }
            _ => {
                let seed = gallery.first_seed.wrapping_add(build.rows.len() as u64);
                (gallery.trial(build.bug, seed, Keep::Nothing)?, Task::Search { position })
            }
        }))
    }

    fn record(&mut self, task: Task<'a>, Examined { row, .. }: Examined) -> Result<(), String> {
        let on_event = self.gallery.on_event;
        match task {
            Task::Correct => {
                on_event(Event::Trial { bug: None, row: &row });
                self.correct.rows.push(row);
            }
            Task::Search { position } => {
                let (build, _) = &mut self.bugs[position];
                on_event(Event::Trial { bug: build.bug, row: &row });
                build.rows.push(row);
                self.advance(position, self.after_seed(&self.bugs[position].0));
            }
            Task::Shrink { position, size, .. } => {
                let (build, _) = &mut self.bugs[position];
                build.shrunk = size;
                if let Some((bug, size)) = build.bug.zip(size) {
                    on_event(Event::Shrunk { bug, seed: row.seed, size });
                }
                self.advance(position, Stage::Done);
            }
        }
        Ok(())
    }
}

/// The overall result: valid if every bug was found and the correct build has no violation.
pub fn ending(builds: &[BuildResult]) -> Ending {
    let broken = builds.iter().any(|build| build.count(Ending::Broken) > 0);
    let alarm = builds.iter().any(|build| build.bug.is_none() && build.violations().next().is_some());
    let missed = builds.iter().any(BuildResult::is_missed);
    match (alarm, broken, missed) {
        (true, ..) => Ending::Invalid,
        (_, true, _) => Ending::Broken,
        (.., true) => Ending::Unknown,
        _ => Ending::Valid,
    }
}

/// The workloads, in turn.
const WORKLOADS: [&str; 4] = ["register", "set", "bank", "append"];

/// The workload of the trial at this position. A protocol without transactions has its default workload.
fn workload(protocol: &Protocol, position: u64) -> Option<&'static str> {
    if !protocol.offers.contains(&Capability::Txn) {
        return None;
    }
    Some(WORKLOADS[(position % WORKLOADS.len() as u64) as usize])
}

/// The machine and the build, for the page.
pub fn machine() -> String {
    let text = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let name = text.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let cpu = name.map_or("an unknown CPU", |(_, name)| name.trim());
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let build = if cfg!(debug_assertions) { "debug" } else { "release" };
    format!("{cpu} ({cores} cores, {build} build, version {})", env!("CARGO_PKG_VERSION"))
}
