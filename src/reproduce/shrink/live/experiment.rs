//! One run of a candidate, which any thread can carry out.

use super::candidate::Candidate;
use super::original::Original;
use super::runs::Outcome;
use crate::check::checks::audit::down_nodes;
use crate::check::judge::Judge;
use crate::check::log_kinds::{self, Kind};
use crate::check::signature;
use crate::check::verdicts::Verdicts;
use crate::files::lock::Running;
use crate::files::{self, TrialRecord, file};
use crate::plan;
use crate::preflight::setup::{Reach, Setup};
use crate::registry::Registry;
use crate::run::commands::{Outstanding, UndoJournal};
use crate::run::sharing::Watch;
use crate::settings::Campaign;
use crate::settings::selection::Selection;
use crate::store::remove::{Part, remove};
use elenchus_core::verdict::{Validity, Verdict};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

/// Which run of which candidate it is.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Purpose {
    pub candidate: Candidate,
    /// The search never sees these runs.
    pub is_measurement: bool,
}

pub(crate) struct Experiment {
    pub(super) original: Arc<Original>,
    pub(super) purpose: Purpose,
    /// Its number, from 1.
    pub(super) run: usize,
    pub(super) directory: PathBuf,
    /// The campaign file.
    pub(super) text: String,
}

/// What the verdicts and the logs of a run show.
pub(super) struct Observation {
    pub outcome: Outcome,
    /// Why the outcome is unknown.
    pub why: String,
    pub signatures: Vec<String>,
    pub is_node_down: bool,
    pub has_ended_early: bool,
    pub log_kinds: Option<Vec<Kind>>,
}

pub(super) enum Ending {
    Observed(Observation),
    /// The trial has failed, which says nothing.
    Broken(String),
    /// A fault may still be in force, which would falsify further runs.
    NotHealed(String),
    Discarded,
}

pub(crate) struct Finished {
    pub(super) experiment: Experiment,
    pub(super) ending: Ending,
    pub(super) took: Duration,
}

impl Experiment {
    /// Runs the campaign file with a new seed, and checks the trial. Only measured reproductions keep their directories.
    pub fn run(self, registry: &Registry, judge: &mut Judge, watch: &mut Watch) -> Finished {
        let began = Instant::now();
        let checked = self.trial(registry, judge, watch);
        let ending = match (check_healed(&self.directory), checked) {
            (Err(why), _) => Ending::NotHealed(why),
            (_, Err(why)) => Ending::Broken(why),
            (_, Ok(verdicts)) => {
                let observation = self.observe(&verdicts.verdicts);
                // Failing to remove files or to write a report does not change the outcome.
                if self.purpose.is_measurement && self.may_reproduce(&verdicts.verdicts) {
                    let _ = judge.report(&self.directory);
                    let _ = remove(&self.directory, Part::Data);
                } else {
                    let _ = remove(&self.directory, Part::Whole);
                }
                Ending::Observed(observation)
            }
        };
        Finished { experiment: self, ending, took: began.elapsed() }
    }

    fn trial(&self, registry: &Registry, judge: &mut Judge, watch: &mut Watch) -> Result<Verdicts, String> {
        let directory = &self.directory;
        let path = directory.join(file::CAMPAIGN);
        let unwritable = |error: io::Error| format!("cannot write to {}: {error}", directory.display());
        directory.parent().map_or(Ok(()), elenchus_host::directory::create_closed).map_err(unwritable)?;
        fs::create_dir_all(directory).map_err(unwritable)?;
        files::write_verbatim(&path, self.text.as_bytes()).map_err(unwritable)?;
        // A measured run goes on to its audit, which may show further symptoms.
        let fail_fast = !self.purpose.is_measurement && self.original.can_end_early();
        let flags = Campaign { fail_fast, ..Campaign::default() };
        let setup = Setup::new(registry, Some(&path), (&flags, &Selection::default()), Reach::Hosts)?;
        let seed = self.original.plan.seed.stream("shrink").nth(self.run as u64).0 % 1_000_000;
        let plan = setup.runnable_plan(seed)?.trials.remove(0);
        plan::store_plan(&plan, directory).map_err(unwritable)?;
        let _running = Running::hold(directory);
        judge.begin(directory, &plan);
        let failure = watch.carry_out(registry, &plan, directory, true).err();
        // The plan has checker programs only if the user has allowed them.
        match (judge.trial(directory, true), failure) {
            (Ok(verdicts), _) if self.may_reproduce(&verdicts.verdicts) => Ok(verdicts),
            (_, Some(why)) => Err(why),
            (checked, None) => checked,
        }
    }

    fn may_reproduce(&self, verdicts: &[Verdict]) -> bool {
        verdicts.iter().any(|verdict| self.original.is_reproduced_by(verdict))
            || self.original.siblings(&signature::of_trial(verdicts)).next().is_some()
    }

    fn observe(&self, verdicts: &[Verdict]) -> Observation {
        let own = verdicts.iter().find(|verdict| verdict.checker == self.original.violation.checker);
        let undecided = own.filter(|own| own.validity == Validity::Unknown);
        let outcome = match undecided {
            _ if verdicts.iter().any(|verdict| self.original.is_reproduced_by(verdict)) => {
                Outcome::Reproduced
            }
            Some(_) => Outcome::Unknown,
            None => Outcome::NotReproduced,
        };
        let kinds = log_kinds::of(&self.directory, &self.original.plan.instances());
        let record = files::read_json::<TrialRecord>(&self.directory.join(file::TRIAL));
        Observation {
            outcome,
            has_ended_early: record.is_ok_and(|record| record.why.is_some()),
            why: undecided.map(|own| own.why.clone()).unwrap_or_default(),
            signatures: signature::of_trial(verdicts),
            is_node_down: verdicts.iter().any(|verdict| verdict.figures.contains_key(down_nodes::FIGURE)),
            log_kinds: kinds.map(|kinds| kinds.into_keys().collect()),
        }
    }
}

impl Finished {
    /// Forgets its result, because it was interrupted or disturbed.
    pub fn discard(&mut self) {
        if !matches!(self.ending, Ending::NotHealed(_)) {
            let _ = remove(&self.experiment.directory, Part::Whole);
            self.ending = Ending::Discarded;
        }
    }

    /// Whether it belongs to the investigation in this directory.
    pub fn is_in(&self, out: &Path) -> bool {
        self.experiment.directory.starts_with(out)
    }
}

fn check_healed(directory: &Path) -> Result<(), String> {
    match UndoJournal::outstanding(directory)? {
        Outstanding::Nothing => Ok(()),
        _ => Err(format!("a fault is still in force: run `elenchus heal {}` first", directory.display())),
    }
}
