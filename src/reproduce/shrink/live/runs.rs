//! Runs candidates within the budget, and records each outcome so that shrinking can resume.

use super::campaign::Template;
use super::candidate::Candidate;
use super::original::Original;
use crate::check::judge::Judge;
use crate::check::signature;
use crate::check::verdicts::Verdicts;
use crate::files::lock::Running;
use crate::files::{self, Store, file};
use crate::plan;
use crate::preflight::setup::{Reach, Setup};
use crate::registry::Registry;
use crate::run::commands::{Outstanding, UndoJournal};
use crate::run::launch::carry_out;
use crate::settings::Campaign;
use crate::settings::selection::Selection;
use crate::store::heal;
use crate::store::remove::{Part, remove};
use crate::terminal;
use elenchus_core::verdict::Validity;
use elenchus_host::signals::EndSignals;
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// One line for each run.
const LOG: &str = "runs.jsonl";
/// The directories of the runs. With this level, the output directory is a store for `heal` and `serve`.
const RUNS: &str = "runs";

/// The limits of one invocation.
pub(crate) struct Budget {
    pub time: Duration,
    pub runs: u64,
    /// How often the result is measured. These runs are within the other limits.
    pub repeat: u32,
}

/// Why no further run starts, although the budget allows it.
pub(crate) enum Stop {
    Interrupted,
    Failed(String),
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Outcome {
    Reproduced,
    NotReproduced,
    /// The checker of the violation did not decide.
    Unknown,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Record {
    run: usize,
    /// A hash of the violation and the campaign's text.
    campaign: String,
    is_measurement: bool,
    outcome: Outcome,
    /// The time beyond the time limit, for starting the cluster, final reads and checking.
    overhead_ms: u64,
}

/// The outcomes of some runs.
#[derive(Default)]
pub(crate) struct Tally {
    pub runs: usize,
    pub reproduced: usize,
    unknown: usize,
    /// The report of the first reproduction.
    pub report: Option<PathBuf>,
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs = format!("{} {}", self.runs, if self.runs == 1 { "run" } else { "runs" });
        match (self.runs, self.reproduced) {
            (0, _) => write!(f, "the reproduction rate was not measured"),
            (_, 0) => write!(f, "did not reproduce in {runs}"),
            (_, reproduced) => write!(f, "reproduced in {reproduced} of {runs}"),
        }?;
        if self.unknown > 0 { write!(f, " ({} could not be checked)", self.unknown) } else { Ok(()) }
    }
}

/// The runs of this invocation and of earlier ones.
pub(crate) struct Runs<'a> {
    registry: &'a Registry,
    original: &'a Original,
    pub(super) template: Template<'a>,
    directory: PathBuf,
    log: Flock<File>,
    records: Vec<Record>,
    budget: Budget,
    began: Instant,
    signals: EndSignals,
    /// Called with a line about each finished run.
    on_run: fn(&str),
    pub stop: Option<Stop>,
}

impl<'a> Runs<'a> {
    /// Reads the runs that are recorded in `out`. It must be called before any thread is started.
    pub fn open(
        (registry, original, template): (&'a Registry, &'a Original, Template<'a>),
        out: &Path,
        budget: Budget,
        on_run: fn(&str),
    ) -> Result<Runs<'a>, String> {
        let path = out.join(LOG);
        let (log, records) = open_log(&path).map_err(|e| format!("{}: {e}", path.display()))?;
        Store::at(out).trials().unwrap_or_default().iter().try_for_each(|run| heal::before_resuming(run))?;
        let signals = EndSignals::take(true).map_err(|e| format!("cannot handle signals: {e}"))?;
        let (directory, began) = (out.join(RUNS), Instant::now());
        Ok(Runs {
            registry,
            original,
            template,
            directory,
            log,
            records,
            budget,
            began,
            signals,
            on_run,
            stop: None,
        })
    }

    /// The outcomes of all runs so far.
    pub fn all(&self) -> Tally {
        self.tally(self.records.iter())
    }

    /// See [`super::search::Run`].
    pub(super) fn search(&mut self, candidate: &Candidate, nth: usize, longest: &Candidate) -> Option<bool> {
        if self.recorded(candidate, false).count() <= nth {
            let time = self.cost(candidate) + self.cost(longest) * self.budget.repeat;
            self.can_afford(time, 1 + self.budget.repeat).then_some(())?;
            self.run(candidate, false)?;
        }
        self.recorded(candidate, false).nth(nth).map(|record| record.outcome == Outcome::Reproduced)
    }

    /// Measures how often a candidate reproduces the violation, in runs that the search never sees.
    pub(super) fn measure(&mut self, candidate: &Candidate) -> Tally {
        // The search has left time for these runs. If they take longer than estimated, the last one may overrun.
        while self.recorded(candidate, true).count() < self.budget.repeat as usize
            && self.can_afford(Duration::from_millis(candidate.limit_ms), 1)
            && self.run(candidate, true).is_some()
        {}
        self.tally(self.recorded(candidate, true))
    }

    fn hash(&self, candidate: &Candidate) -> String {
        sha1_smol::Sha1::from(format!("{}\n{}", self.original, self.template.text(candidate))).hexdigest()
    }

    fn recorded(&self, candidate: &Candidate, is_measurement: bool) -> impl Iterator<Item = &Record> {
        let hash = self.hash(candidate);
        self.records.iter().filter(move |it| it.campaign == hash && it.is_measurement == is_measurement)
    }

    fn tally<'r>(&self, records: impl Iterator<Item = &'r Record>) -> Tally {
        let mut tally = Tally::default();
        for record in records {
            tally.runs += 1;
            tally.unknown += usize::from(record.outcome == Outcome::Unknown);
            if record.outcome == Outcome::Reproduced {
                tally.reproduced += 1;
                let report = self.path(record.run).join(file::REPORT).join("index.html");
                tally.report = tally.report.or(report.is_file().then_some(report));
            }
        }
        tally
    }

    fn path(&self, run: usize) -> PathBuf {
        self.directory.join(format!("{run:03}"))
    }

    /// How long a run is expected to take. One that reproduces the violation often takes longer than others,
    /// because the final phase waits for nodes that never agree or recover.
    fn cost(&self, candidate: &Candidate) -> Duration {
        let mean = |outcome: Outcome| {
            let records = self.records.iter().filter(|record| record.outcome == outcome);
            let total = records.clone().map(|record| record.overhead_ms).fold(0, u64::saturating_add);
            total.checked_div(records.count() as u64)
        };
        let overhead_ms = mean(Outcome::Reproduced).or(mean(Outcome::NotReproduced)).unwrap_or(0);
        Duration::from_millis(candidate.limit_ms.saturating_add(overhead_ms))
    }

    fn time_left(&self) -> Duration {
        self.budget.time.saturating_sub(self.began.elapsed())
    }

    fn can_afford(&self, time: Duration, runs: u32) -> bool {
        self.stop.is_none() && time <= self.time_left() && u64::from(runs) <= self.budget.runs
    }

    /// Adds a record for the candidate, or sets `stop`. A trial that fails says nothing, and is tried once more.
    fn run(&mut self, candidate: &Candidate, is_measurement: bool) -> Option<()> {
        let mut has_failed = false;
        loop {
            // A run that was killed or has failed has a directory, but no record.
            let after = self.records.last().map_or(0, |record| record.run);
            let run = (after + 1..usize::MAX).find(|run| !self.path(*run).exists())?;
            let (directory, began) = (self.path(run), Instant::now());
            let label = format!("{} {run}", if is_measurement { "measuring, run" } else { "run" });
            let left = self.time_left().as_secs();
            terminal::set_status_prefix(format!("{label}, {}:{:02} left ", left / 60, left % 60));
            let mut judge = Judge::default();
            let ran = self.trial(candidate, &directory, &mut judge);
            terminal::set_status_prefix(String::new());
            self.budget.runs = self.budget.runs.saturating_sub(1);

            let stop = match (check_healed(&directory), ran) {
                (Err(why), _) => Stop::Failed(why),
                _ if self.signals.received() => {
                    let _ = remove(&directory, Part::Whole);
                    Stop::Interrupted
                }
                (_, Err(why)) if has_failed => Stop::Failed(format!("{}: {why}", directory.display())),
                (_, Err(why)) => {
                    (self.on_run)(&format!("{label}: {candidate}: the trial failed: {why}"));
                    has_failed = true;
                    continue;
                }
                (_, Ok(verdicts)) => {
                    let (outcome, text) = self.outcome(&verdicts);
                    // Failing to remove files or to write a report does not change the outcome.
                    if is_measurement && outcome == Outcome::Reproduced {
                        let _ = judge.report(&directory);
                        let _ = remove(&directory, Part::Data);
                    } else {
                        let _ = remove(&directory, Part::Whole);
                    }
                    let overhead_ms = (began.elapsed().as_millis() as u64).saturating_sub(candidate.limit_ms);
                    let record =
                        Record { run, campaign: self.hash(candidate), is_measurement, outcome, overhead_ms };
                    let written = files::append_json(&self.log, &serde_json::json!(record));
                    self.records.push(record);
                    (self.on_run)(&format!("{label}: {candidate}: {text}"));
                    match written {
                        Ok(()) => return Some(()),
                        Err(error) => Stop::Failed(format!("cannot write {LOG}: {error}")),
                    }
                }
            };
            self.stop = Some(stop);
            return None;
        }
    }

    /// Runs the candidate's campaign file with a new seed, and checks the trial.
    fn trial(&self, candidate: &Candidate, directory: &Path, judge: &mut Judge) -> Result<Verdicts, String> {
        let path = directory.join(file::CAMPAIGN);
        let unwritable = |error: io::Error| format!("cannot write to {}: {error}", directory.display());
        fs::create_dir_all(directory).map_err(unwritable)?;
        files::write_verbatim(&path, self.template.text(candidate).as_bytes()).map_err(unwritable)?;
        let flags = Campaign::default();
        let setup = Setup::new(self.registry, Some(&path), (&flags, &Selection::default()), Reach::Hosts)?;
        let seed = self.original.plan.seed.stream("shrink").nth(self.records.len() as u64).0 % 1_000_000;
        let plan = setup.runnable_plan(seed)?.trials.remove(0);
        plan::store_plan(&plan, directory).map_err(unwritable)?;
        let _running = Running::hold(directory);
        judge.begin(directory, &plan);
        let failure = carry_out(self.registry, &plan, directory).err();
        // The plan has checker programs only if the user has allowed them.
        match (judge.trial(directory, true), failure) {
            (Ok(verdicts), _) if self.outcome(&verdicts).0 == Outcome::Reproduced => Ok(verdicts),
            (_, Some(why)) => Err(why),
            (checked, None) => checked,
        }
    }

    /// The outcome of a run, and its description.
    fn outcome(&self, Verdicts { verdicts, .. }: &Verdicts) -> (Outcome, String) {
        if verdicts.iter().any(|verdict| self.original.is_reproduced_by(verdict)) {
            return (Outcome::Reproduced, "reproduced".into());
        }
        let own = verdicts.iter().find(|verdict| verdict.checker == self.original.violation.checker);
        if let Some(own) = own.filter(|own| own.validity == Validity::Unknown) {
            return (Outcome::Unknown, format!("unknown: {}", own.why));
        }
        let other =
            signature::of_trial(verdicts).first().map(|other| format!(" (another violation: {other})"));
        (Outcome::NotReproduced, format!("not reproduced{}", other.unwrap_or_default()))
    }
}

/// An error if a fault of this trial may still be in force, which would falsify further runs.
fn check_healed(directory: &Path) -> Result<(), String> {
    match UndoJournal::outstanding(directory)? {
        Outstanding::Nothing => Ok(()),
        _ => Err(format!("a fault is still in force: run `elenchus heal {}` first", directory.display())),
    }
}

/// Marks `out` as ours with an empty log, unless shrinking would overwrite a file there that it has not written.
pub(crate) fn claim_output(out: &Path) -> Result<(), String> {
    let mut start = Vec::new();
    let has_log = files::open_regular(&out.join(LOG)).and_then(|log| log.take(12).read_to_end(&mut start));
    // The keys of a record are sorted.
    let is_ours = has_log.is_ok() && b"{\"campaign\":".starts_with(&start);
    let names = [LOG, RUNS, super::RESULT, "model.json", "model.toml"];
    match names.into_iter().find(|name| !is_ours && out.join(name).symlink_metadata().is_ok()) {
        Some(name) => Err(format!(
            "{} exists, and `shrink` did not write it; choose a new or empty directory with --out",
            out.join(name).display()
        )),
        None => {
            let created = File::options().append(true).create(true).open(out.join(LOG));
            created.map(drop).map_err(|error| format!("cannot write to {}: {error}", out.display()))
        }
    }
}

/// Locks the log for appending, and reads its records.
fn open_log(path: &Path) -> io::Result<(Flock<File>, Vec<Record>)> {
    let file = File::options().read(true).append(true).create(true).open(path)?;
    let mut log = Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|(_, errno)| match errno {
        Errno::EWOULDBLOCK => io::Error::other("another `shrink` is using it; wait for that, or use --out"),
        errno => errno.into(),
    })?;
    let mut text = String::new();
    log.read_to_string(&mut text)?;
    // A process that was killed may have left a part of a line.
    text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
    log.set_len(text.len() as u64)?;
    let record = |(number, line): (usize, &str)| {
        let damaged =
            |_| io::Error::other(format!("line {number} is damaged; remove the file to start again"));
        serde_json::from_str(line).map_err(damaged)
    };
    Ok((log, (1..).zip(text.lines()).map(record).collect::<io::Result<_>>()?))
}
