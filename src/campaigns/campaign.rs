//! The trials of a campaign (workloads × nemeses × seeds), and the results of earlier runs.

use super::examine::{Examined, Trial};
use super::identity::{Subject, has_newer_program};
use super::recorder::{Printer, Recorder};
use super::scheduler::{Method, Series};
use crate::files::{Store, is_trial};
use crate::plan::planner::swarm::DEPTH;
use crate::plan::{CampaignPlan, TrialSpec};
use crate::run::sharing::Parallelism;
use crate::settings::{Campaign, Faults};
use crate::store::heal;
use crate::store::results::{self, Ending, Head, Identity, RESULTS, Row, Rows, Search, Shard};
use elenchus_secrets as secrets;
use std::collections::BTreeMap;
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
        // A hunt that has spent its budget is finished, whatever it had no time to confirm.
        let is_done = |row: &&Row| !row.is_provisional() || row.is_unconfirmed && head.budget.is_some();
        let done = rows.values().filter(is_done).count();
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
///
/// Simulated trials are recorded in their order, so that the files are the same with any number of jobs. A live trial
/// cannot be repeated exactly, so it is recorded as soon as it ends.
pub struct Todo<'a, 'r> {
    left: std::vec::IntoIter<(usize, &'a TrialSpec)>,
    recorder: &'a mut Recorder<'r>,
    printer: &'a dyn Printer,
    /// Whether the first trial that is not valid is the last.
    stops_at_first: bool,
    has_stopped: bool,
    /// The simulated trials that have started and are not recorded, each with its result once it has one.
    unrecorded: BTreeMap<usize, Option<Row>>,
}

/// Those of the `trials` of all shards that this one has yet to run.
pub fn left<'a>(trials: &'a [TrialSpec], shard: Shard, rows: &Rows) -> Vec<(usize, &'a TrialSpec)> {
    trials.iter().enumerate().filter(|(trial, _)| shard.has(*trial) && !rows.contains_key(trial)).collect()
}

impl<'a, 'r> Todo<'a, 'r> {
    pub fn new(
        left: Vec<(usize, &'a TrialSpec)>,
        recorder: &'a mut Recorder<'r>,
        printer: &'a dyn Printer,
        stops_at_first: bool,
    ) -> Todo<'a, 'r> {
        Todo {
            left: left.into_iter(),
            recorder,
            printer,
            stops_at_first,
            has_stopped: false,
            unrecorded: BTreeMap::new(),
        }
    }

    fn add(&mut self, row: Row) -> Result<(), String> {
        self.has_stopped |= self.stops_at_first && row.end != Ending::Valid;
        self.recorder.add(row, self.printer)
    }
}

impl Series for Todo<'_, '_> {
    type Purpose = ();

    fn next(&mut self, _: Parallelism) -> Result<Option<(Trial, ())>, String> {
        if self.has_stopped {
            return Ok(None);
        }
        let Some((number, plan)) = self.left.next() else { return Ok(None) };
        if plan.testbed().can().virtual_time {
            self.unrecorded.insert(number, None);
        }
        Ok(Some((self.recorder.trial(number, plan.clone()), ())))
    }

    fn doubt(&self, (): &(), examined: &Examined) -> Option<Method> {
        Method::against_neighbours(examined, self.recorder.rows().values())
    }

    fn record(&mut self, (): (), Examined { row, .. }: Examined) -> Result<(), String> {
        let Some(place) = self.unrecorded.get_mut(&row.trial) else { return self.add(row) };
        *place = Some(row);
        while !self.has_stopped
            && let Some(mut first) = self.unrecorded.first_entry()
            && let Some(row) = first.get_mut().take()
        {
            first.remove();
            self.add(row)?;
        }
        Ok(())
    }

    fn show(&self, running: usize) {
        self.printer.tick(self.recorder.rows(), running);
    }
}
