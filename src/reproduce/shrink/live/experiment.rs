//! One run of a candidate: its plan, and what its trial has shown.

use super::candidate::Candidate;
use super::original::Original;
use super::runs::Outcome;
use crate::check::checks::audit::down_nodes;
use crate::check::log_kinds::{self, Kind};
use crate::check::signature;
use crate::check::verdicts::Verdicts;
use crate::files::{self, TrialRecord, file};
use crate::plan::TrialSpec;
use crate::preflight::setup::{Reach, Setup};
use crate::registry::Registry;
use crate::run::commands::{Outstanding, UndoJournal};
use crate::settings::Campaign;
use crate::settings::selection::Selection;
use crate::store::remove::{Part, remove};
use elenchus_core::verdict::{Validity, Verdict};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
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
    pub directory: PathBuf,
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
    /// Writes the campaign file into its directory, and plans that with a new seed.
    pub fn plan(&self, registry: &Registry) -> Result<TrialSpec, String> {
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
        Ok(setup.runnable_plan(seed)?.trials.remove(0))
    }

    /// Whether a run with these verdicts keeps its directory, as only a measured reproduction does.
    pub fn is_example(&self, verdicts: &Verdicts) -> bool {
        self.purpose.is_measurement && self.may_reproduce(&verdicts.verdicts)
    }

    /// Reads what its trial has shown. After a `failure`, only a reproduction counts.
    pub fn finish(
        self,
        verdicts: Result<Verdicts, String>,
        failure: Option<String>,
        took: Duration,
    ) -> Finished {
        let verdicts = match (verdicts, failure) {
            (Ok(verdicts), _) if self.may_reproduce(&verdicts.verdicts) => Ok(verdicts),
            (_, Some(why)) => Err(why),
            (checked, None) => checked,
        };
        let ending = match (check_healed(&self.directory), verdicts) {
            (Err(why), _) => Ending::NotHealed(why),
            (_, Err(why)) => Ending::Broken(why),
            (_, Ok(verdicts)) => {
                let observation = self.observe(&verdicts.verdicts);
                if !self.is_example(&verdicts) {
                    // Failing to remove it does not change the outcome.
                    let _ = remove(&self.directory, Part::Whole);
                }
                Ending::Observed(observation)
            }
        };
        Finished { experiment: self, ending, took }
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
        let kinds = log_kinds::of(&self.directory, &self.original.plan.instances_and_workers());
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
