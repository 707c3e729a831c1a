//! The trials of a campaign (workloads × nemeses × seeds), and the results of earlier runs.

use crate::campaign::{Campaign, Faults};
use crate::plan::{CampaignPlan, TrialSpec};
use crate::results::{self, Ending, Head, Identity, RESULTS, Results};
use crate::search::coverage_log::COVERAGE;
use crate::search::{CoverageLog, DEPTH, Search};
use crate::store::{Store, heal, is_trial};
use std::fs;
use std::path::{Path, PathBuf};
use std::str::FromStr;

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
    /// The whole campaign.
    pub const WHOLE: Shard = Shard { index: 1, of: 1 };

    /// The shard that a [`directory`] is named after.
    pub fn of_directory(directory: &Path) -> Shard {
        let name = directory.file_name().unwrap_or_default().to_string_lossy();
        name.rsplit('-')
            .next()
            .and_then(|shard| shard.replace("of", "/").parse().ok())
            .unwrap_or(Shard::WHOLE)
    }

    /// How many of a campaign's trials it has.
    pub fn share(self, trials: usize) -> usize {
        trials.saturating_sub(self.index - 1).div_ceil(self.of)
    }

    fn has(self, trial: usize) -> bool {
        trial % self.of == self.index - 1
    }
}

/// The first line of the results of these trials, which must not be empty.
pub fn head(trials: &[TrialSpec], search: Search, identity: Identity) -> Head {
    let (first, program) = (&trials[0], env!("CARGO_PKG_VERSION").into());
    let (name, first) = (first.name.clone(), first.again.clone());
    Head { version: 1, name, program, first, trials: trials.len(), search, identity }
}

/// The directory of a campaign or a shard: that of the run which it continues, or a new one beside the earlier runs.
/// Heals what those have left. `unseen` says why a finished run proves nothing about the system as it is now.
pub fn directory(
    store: &Store,
    (head, seed, shard): (&Head, u64, Shard),
    unseen: Option<&str>,
) -> Result<PathBuf, String> {
    let mut runs = (1..).map(|run| {
        let run = if run == 1 { String::new() } else { format!(".{run}") };
        let shard =
            if shard == Shard::WHOLE { String::new() } else { format!("-{}of{}", shard.index, shard.of) };
        store.campaign_directory(&head.name).join(format!("campaign-{seed}{run}{shard}"))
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
        match (found.difference(head), unseen) {
            (Some(what), _) => {
                reason
                    .get_or_insert(format!("{} has the results of another campaign: {what}", run.display()));
            }
            (None, Some(why)) if done >= shard.share(head.trials) => {
                reason =
                    Some(format!("{} is finished, but the system may have changed: {why}", run.display()));
                break;
            }
            (None, _) => {
                if found.identity.is_empty() {
                    message!(
                        "warning: an earlier release began {}, and did not record its files and programs; if \
                         they have changed since, use another --store",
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

/// A campaign that is ready to start or to resume.
pub struct Pending<'a> {
    pub(super) folder: &'a Path,
    /// The trials of all shards.
    pub(super) trials: &'a [TrialSpec],
    /// The positions of those that are left to run.
    pub todo: Vec<usize>,
    /// The results of earlier runs.
    pub results: Results,
    pub(super) coverage_log: Option<CoverageLog>,
}

impl<'a> Pending<'a> {
    /// Reads the results of earlier runs from `folder`, or creates it. `trials` must not be empty.
    pub fn open(
        folder: &'a Path,
        trials: &'a [TrialSpec],
        shard: Shard,
        head: &Head,
    ) -> Result<Pending<'a>, String> {
        fs::create_dir_all(folder).map_err(|e| format!("cannot create {}: {e}", folder.display()))?;
        let mut results = Results::open(folder, head).map_err(|error| error.to_string())?;
        // What broke them, such as a full disk, may have been fixed.
        results.rows.retain(|_, row| row.end != Ending::Broken);
        let todo = (0..trials.len())
            .filter(|trial| shard.has(*trial) && !results.rows.contains_key(trial))
            .collect();
        let is_simulated = trials.iter().any(|trial| trial.testbed().can().replay);
        let coverage_log = is_simulated
            .then(|| CoverageLog::open(folder, |trial| results.rows.contains_key(&trial)))
            .transpose()
            .map_err(|error| format!("{}/{COVERAGE}: {error}", folder.display()))?;
        Ok(Pending { folder, trials, todo, results, coverage_log })
    }
}
