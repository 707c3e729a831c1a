//! The trials of a campaign (workloads × nemeses × seeds), and the results of earlier runs.

use super::identity::{Subject, has_newer_program};
use super::scheduler::Trials;
use crate::files::{Store, is_trial};
use crate::plan::planner::swarm::DEPTH;
use crate::plan::{CampaignPlan, TrialSpec};
use crate::settings::{Campaign, Faults};
use crate::store::heal;
use crate::store::results::{self, Ending, Head, Identity, RESULTS, Results, Rows, Search, Shard};
use crate::store::search::CoverageLog;
use crate::store::search::coverage_log::COVERAGE;
use elenchus_secrets as secrets;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

/// What differs between the trials of a campaign.
pub struct Matrix<'a> {
    /// If there are none, the workload of the campaign.
    pub workloads: &'a [String],
    /// If there are none, the nemesis of the campaign.
    pub nemeses: &'a [Faults],
    /// The first seed.
    pub seed: u64,
    /// The number of seeds.
    pub count: u32,
    pub search: Search,
}

impl Matrix<'_> {
    /// All trials, ordered by seed. `plan` gets `flags` with one workload and one nemesis.
    pub fn trials(
        &self,
        flags: &Campaign,
        plan: impl Fn(Campaign) -> Result<CampaignPlan, String>,
    ) -> Result<Vec<TrialSpec>, String> {
        let mut cells = Vec::new();
        for workload in each_or(self.workloads, &flags.workload) {
            for nemesis in each_or(self.nemeses, &flags.nemesis) {
                let cell = plan(Campaign {
                    workload: workload.clone(),
                    nemesis,
                    seed: Some(self.seed),
                    priorities: flags.priorities.or((self.search != Search::Random).then_some(DEPTH)),
                    test_count: Some(self.count),
                    ..flags.clone()
                })?;
                cells.push(cell.trials.into_iter());
            }
        }
        let mut all = Vec::new();
        for _ in 0..self.count {
            all.extend(cells.iter_mut().filter_map(Iterator::next));
        }
        Ok(all)
    }
}

fn each_or<T: Clone>(values: &[T], default: &Option<T>) -> Vec<Option<T>> {
    if values.is_empty() { vec![default.clone()] } else { values.iter().cloned().map(Some).collect() }
}

/// The first line of the results of these trials, which must not be empty.
pub fn head(trials: &[TrialSpec], search: Search, identity: Identity) -> Head {
    let (first, program) = (&trials[0], env!("CARGO_PKG_VERSION").into());
    // Results without an identity are recognised by this command, in which earlier releases named every key.
    let (command, _) = first.again.split_once(" --").unwrap_or_default();
    let flags = secrets::hide_in_command(&first.settings.flags(|_, _| true).join(" "));
    let (name, first) = (first.name.clone(), format!("{command} {flags}"));
    Head { version: 1, name, program, first, trials: trials.len(), budget: None, search, identity }
}

/// The directory of a campaign or a shard: that of the run which it continues, or a new one beside the earlier runs.
/// Heals what those have left. With `must_resume`, the user vouches that a finished run still holds.
pub fn directory(
    store: &Store,
    (head, seed, shard): (&Head, u64, Shard),
    subject: &Subject,
    must_resume: bool,
) -> Result<PathBuf, String> {
    let kind = if head.budget.is_some() { "hunt" } else { "campaign" };
    let mut runs = (1..).map(|run| {
        let run = if run == 1 { String::new() } else { format!(".{run}") };
        let shard =
            if shard == Shard::WHOLE { String::new() } else { format!("-{}of{}", shard.index, shard.of) };
        store.campaign_directory(&head.name).join(format!("{kind}-{seed}{run}{shard}"))
    });
    let has_begun = |run: &PathBuf| fs::read(run.join(RESULTS)).is_ok_and(|bytes| bytes.contains(&b'\n'));
    let earlier: Vec<PathBuf> = runs.clone().take_while(has_begun).collect();
    let fresh = runs.nth(earlier.len()).expect("there is no last run");
    for run in earlier.iter().chain([&fresh]) {
        let trials = fs::read_dir(run).into_iter().flatten().flatten().map(|entry| entry.path());
        trials.filter(|trial| is_trial(trial)).try_for_each(|trial| heal::before_resuming(&trial))?;
    }
    let mut reason = None;
    for run in earlier.into_iter().rev() {
        let (found, rows) = results::read(&run).map_err(|error| error.to_string())?;
        let done = rows.values().filter(|row| row.end != Ending::Broken).count();
        let is_finished = done >= head.planned(shard, &rows);
        let doubt = if is_finished && !must_resume { subject.unseen } else { None };
        let is_outdated = !must_resume && has_newer_application(subject, &run);
        match (found.difference(head), doubt) {
            (Some(what), _) => {
                reason
                    .get_or_insert(format!("{} has the results of another campaign: {what}", run.display()));
            }
            (None, Some(why)) => {
                reason = Some(format!(
                    "{} is finished, but the system may have changed: {why} (--resume keeps its results)",
                    run.display()
                ));
                break;
            }
            (None, None) if is_outdated => {
                reason = Some(format!(
                    "the application has changed since {} was written (--resume keeps its results)",
                    run.display()
                ));
                break;
            }
            (None, _) => {
                if found.identity.is_empty() {
                    message!(
                        "warning: an earlier release began {}, and did not record its files and programs; if \
                         they have changed since, use another --store",
                        run.display()
                    );
                } else if found.program != head.program {
                    message!(
                        "warning: Elenchus {} began {}, and its trials are not checked again; to start afresh, \
                         use another --store",
                        found.program,
                        run.display()
                    );
                }
                return Ok(run);
            }
        }
    }
    reason.into_iter().for_each(|reason| message!("{reason}; starting afresh beside it"));
    Ok(fresh)
}

/// A user who has interrupted a hunt at its first finding has often fixed that since.
fn has_newer_application(subject: &Subject, run: &Path) -> bool {
    subject.application.as_ref().is_some_and(|directory| has_newer_program(directory, last_result(run)))
}

fn last_result(run: &Path) -> SystemTime {
    run.join(RESULTS).metadata().and_then(|results| results.modified()).unwrap_or(UNIX_EPOCH)
}

/// The trials of a campaign or a shard that have no result yet.
pub struct Todo<'a>(std::vec::IntoIter<(usize, &'a TrialSpec)>);

impl<'a> Todo<'a> {
    /// `trials` are those of all shards.
    pub fn new(trials: &'a [TrialSpec], shard: Shard, rows: &Rows) -> Todo<'a> {
        let left =
            trials.iter().enumerate().filter(|(trial, _)| shard.has(*trial) && !rows.contains_key(trial));
        Todo(Vec::from_iter(left).into_iter())
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }
}

impl Trials for Todo<'_> {
    fn next(&mut self, _: &Rows) -> Result<Option<(usize, TrialSpec)>, String> {
        Ok(self.0.next().map(|(trial, plan)| (trial, plan.clone())))
    }
}

/// A campaign that is ready to start or to resume.
pub struct Pending<'a> {
    pub(super) folder: &'a Path,
    pub(super) is_simulated: bool,
    /// The results, with those of earlier runs.
    pub results: Results,
    /// The states that simulated trials reached.
    pub coverage_log: Option<CoverageLog>,
}

impl<'a> Pending<'a> {
    /// Reads the results of earlier runs from `folder`, or creates it.
    pub fn open(folder: &'a Path, first: &TrialSpec, head: &Head) -> Result<Pending<'a>, String> {
        let closed = folder.parent().map_or(Ok(()), elenchus_host::directory::create_closed);
        closed
            .and_then(|()| fs::create_dir_all(folder))
            .map_err(|e| format!("cannot create {}: {e}", folder.display()))?;
        let mut results = Results::open(folder, head).map_err(|error| error.to_string())?;
        // What broke them, such as a full disk, may have been fixed. A hunt may have no time to retry them.
        if head.budget.is_none() || head.planned(Shard::WHOLE, &results.rows) > results.rows.len() {
            results.rows.retain(|_, row| row.end != Ending::Broken);
        }
        let is_simulated = first.testbed().can().virtual_time;
        let coverage_log = is_simulated
            .then(|| CoverageLog::open(folder, |trial| results.rows.contains_key(&trial)))
            .transpose()
            .map_err(|error| format!("{}/{COVERAGE}: {error}", folder.display()))?;
        Ok(Pending { folder, is_simulated, results, coverage_log })
    }
}
