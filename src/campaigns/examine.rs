//! Runs one trial in its directory, checks it, and keeps what its command needs.

use super::row;
use super::scheduler::Deadline;
use crate::check::judge::Judge;
use crate::check::verdicts::Verdicts;
use crate::files::lock::Running;
use crate::files::{self, Store, TrialEnd, TrialRecord, file};
use crate::plan::{self, CampaignPlan, TrialSpec};
use crate::registry::Registry;
use crate::reproduce::sql;
use crate::run::launch::carry_out_traced;
use crate::run::sharing::Watch;
use crate::store::remove::{self, Part, remove};
use crate::store::results::{Ending, Row, trial_directory};
use elenchus_core::verdict::Validity;
use std::path::{Path, PathBuf};
use std::time::Instant;
use std::{fs, io};

/// Which trials' folders are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Keep {
    /// None, unless its purpose says otherwise. It gets neither traces nor a SQL script.
    #[value(skip)]
    Nothing,
    /// Only trials that are not valid.
    Bad,
    /// Every trial.
    All,
}

/// A trial that is about to run.
#[derive(Clone)]
pub(crate) struct Trial {
    /// Its position in its series.
    pub number: usize,
    pub plan: TrialSpec,
    pub directory: PathBuf,
    pub keep: Keep,
    /// The campaign file, of which the directory gets a copy.
    campaign: Option<String>,
    /// Whether an earlier run of it may have left files in the directory.
    replaces_earlier: bool,
}

/// What is left of a trial's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kept {
    Nothing,
    /// All files, but no report is written.
    Files,
    /// The report, and all files but the nodes' data.
    Report,
    Everything,
}

/// Why a trial runs. It goes with the trial to its thread, and then back to its series.
pub(crate) trait Purpose: Send {
    /// Is called on the trial's thread as soon as the trial is checked.
    fn checked(&mut self, examined: &Examined) -> Kept {
        examined.kept()
    }

    /// Whether it is short, and of little use without others that run beside it.
    fn comes_in_groups(&self) -> bool {
        false
    }
}

impl Purpose for () {}

/// A trial that has ended.
pub(crate) struct Examined {
    pub trial: Trial,
    pub row: Row,
    /// An error says why it could not be checked.
    pub verdicts: Result<Verdicts, String>,
    /// Why it did not run to its end. Its history up to then can prove a violation, but nothing else.
    pub failure: Option<String>,
    /// Whether a signal or the deadline came before it had ended.
    pub is_interrupted: bool,
    pub neighbours: Neighbours,
    /// Whether it showed a violation that further runs have not confirmed.
    pub is_doubted: bool,
}

/// The other trials that may have influenced one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Neighbours {
    None,
    /// They have taken CPU time from it.
    Busy,
    /// They may have written to its files.
    Sharing,
}

impl Trial {
    /// A trial in a directory that nothing else has used.
    pub fn new(plan: TrialSpec, directory: PathBuf, keep: Keep) -> Trial {
        Trial { number: 0, plan, directory, keep, campaign: None, replaces_earlier: false }
    }

    /// A trial of the campaign or the hunt in `folder`.
    pub fn numbered(number: usize, plan: TrialSpec, folder: &Path, keep: Keep) -> Trial {
        let directory = folder.join(trial_directory(number, &plan.workload, plan.seed.0));
        Trial { number, ..Trial::new(plan, directory, keep) }.again()
    }

    /// A trial of this `campaign` in a new directory of the store. `text` is that of the campaign's file.
    pub fn in_store(
        store: &Store,
        (campaign, text): (&CampaignPlan, Option<&str>),
        plan: &TrialSpec,
        time: &str,
    ) -> Result<Trial, String> {
        let member = (campaign.trials.len() > 1).then_some(plan.seed.0);
        // A cluster that is only up has no result, and `latest` may be the very trial that it repeats.
        let create = if plan.only_stays_up() { Store::create_unlinked } else { Store::create };
        let directory = create(store, &plan.name, time, member).map_err(|error| {
            let root = store.root().display();
            format!(
                "cannot create the trial directory in {root}: {error}; choose another location with --store"
            )
        })?;
        Ok(Trial { campaign: text.map(Into::into), ..Trial::new(plan.clone(), directory, Keep::All) })
    }

    /// The same trial, which takes the place of its earlier run.
    pub fn again(&self) -> Trial {
        Trial { replaces_earlier: true, ..self.clone() }
    }

    /// Writes the plan and the campaign file into its directory, whose path is absolute afterwards.
    pub fn prepare(&mut self) -> Result<(), String> {
        if self.replaces_earlier {
            make_room(&self.directory)?;
        }
        self.write_files().map_err(|error| format!("cannot write to {}: {error}", self.directory.display()))
    }

    fn write_files(&mut self) -> io::Result<()> {
        fs::create_dir_all(&self.directory)?;
        self.directory = self.directory.canonicalize()?;
        plan::store_plan(&self.plan, &self.directory)?;
        let Some(text) = self.campaign.as_deref() else { return Ok(()) };
        // The file may have a secret that the command line has too.
        let mut text = text.into();
        elenchus_secrets::withhold(&mut text);
        files::write_verbatim(
            &self.directory.join(file::CAMPAIGN),
            text.as_str().unwrap_or_default().as_bytes(),
        )
    }
}

impl Examined {
    /// What its trial's `keep` asks for.
    pub fn kept(&self) -> Kept {
        match (self.trial.keep, self.row.end) {
            (Keep::Nothing, _) | (Keep::Bad, Ending::Valid) => Kept::Nothing,
            _ => Kept::Everything,
        }
    }

    /// What `test` keeps: the nodes' data is only useful after a violation.
    pub fn kept_for_report(&self) -> Kept {
        let is_valid = self.verdicts.as_ref().is_ok_and(|verdicts| verdicts.validity == Validity::Valid);
        if is_valid { Kept::Report } else { Kept::Everything }
    }

    /// Whether it has shown something, even if it was stopped.
    pub(super) fn has_verdict(&self) -> bool {
        matches!(self.row.end, Ending::Valid | Ending::Invalid)
    }
}

/// What a job examines its trials with.
pub(super) struct Examiner<'a> {
    registry: &'a Registry,
    judge: Judge,
    deadline: Option<Deadline>,
}

impl<'a> Examiner<'a> {
    pub fn new(registry: &'a Registry, deadline: Option<Deadline>) -> Examiner<'a> {
        Examiner { registry, judge: Judge::until(deadline.map(Deadline::of_checks)), deadline }
    }

    /// Runs and checks a trial, while `watch` observes what it shares with others.
    pub fn examine(&mut self, mut trial: Trial, purpose: &mut impl Purpose, watch: &mut Watch) -> Examined {
        let began = Instant::now();
        let running = trial.prepare().map(|()| Running::hold(&trial.directory));
        let failure = running.as_ref().map_or_else(|why| Err(why.clone()), |_| self.run(&trial, watch)).err();
        let verdicts = match &running {
            Ok(_) => self.check(&trial, failure.as_deref()),
            Err(why) => Err(why.clone()),
        };
        let record = files::read_json::<TrialRecord>(&trial.directory.join(file::TRIAL));
        let mut examined = Examined {
            row: row::of(&trial, &verdicts, failure.as_deref()),
            is_interrupted: record.is_ok_and(|record| record.end == TrialEnd::Interrupted),
            trial,
            verdicts,
            failure,
            neighbours: Neighbours::None,
            is_doubted: false,
        };
        let kept = purpose.checked(&examined);
        let is_cut_off = self.deadline.is_some_and(Deadline::has_passed) && !examined.has_verdict();
        if let Ok(running) = running {
            self.finish(&examined, if is_cut_off { Kept::Nothing } else { kept }, running);
        }
        examined.row.ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        examined
    }

    fn run(&mut self, trial: &Trial, watch: &mut Watch) -> Result<(), String> {
        self.judge.begin(&trial.directory, &trial.plan);
        watch.carry_out(self.registry, &trial.plan, &trial.directory, is_traced(trial))
    }

    fn check(&mut self, trial: &Trial, failure: Option<&str>) -> Result<Verdicts, String> {
        let Trial { plan, directory, keep, .. } = trial;
        if !directory.join(file::HISTORY).is_file() {
            return Err(failure
                .map_or_else(|| format!("{} has no history to check", directory.display()), Into::into));
        }
        // Whoever runs a plan trusts its programs.
        let verdicts = self.judge.trial(directory, true)?;
        let is_of_interest = verdicts.validity != Validity::Valid && !verdicts.lacks_only_progress();
        if plan.testbed().can().replay
            && is_of_interest
            && *keep == Keep::Bad
            && !is_traced(trial)
            && failure.is_none()
        {
            // The same trial again, this time with its traces, which help to understand the violation.
            for name in [file::HISTORY, file::SETUP] {
                fs::remove_file(directory.join(name))
                    .map_err(|error| format!("{}: {error}", directory.display()))?;
            }
            carry_out_traced(self.registry, plan, directory, true)?;
        }
        Ok(verdicts)
    }

    /// Leaves what is to be `kept`. Failing to remove a file or to write the report does not change the verdict.
    fn finish(&mut self, examined: &Examined, kept: Kept, running: Running) {
        let Trial { plan, directory, keep, .. } = &examined.trial;
        if let Ok(verdicts) = &examined.verdicts
            && matches!(kept, Kept::Report | Kept::Everything)
        {
            if *keep != Keep::Nothing {
                sql::after_trial(plan, directory, verdicts);
            }
            if let Err(error) = self.judge.report(directory) {
                let directory = directory.display();
                message!(
                    "elenchus: cannot write the report in {directory}: {error}; the verdict is not affected"
                );
            }
        }
        drop(running);
        match kept {
            Kept::Nothing => _ = remove(directory, Part::Whole),
            Kept::Report => _ = remove(directory, Part::Data),
            Kept::Files => return,
            Kept::Everything => {}
        }
        crate::run::redact::data(directory);
    }
}

/// Whether a simulated trial writes its traces in its first run. A checker program may read them.
fn is_traced(trial: &Trial) -> bool {
    trial.keep == Keep::All || !trial.plan.checkers.is_empty()
}

/// Removes what an earlier, interrupted or broken run of a trial has left. With a user's files it is moved aside.
fn make_room(folder: &Path) -> Result<(), String> {
    match remove(folder, Part::Whole) {
        Ok(()) => Ok(()),
        Err(why @ (remove::Kept::Link | remove::Kept::NotOurs | remove::Kept::Foreign(_))) => {
            let names = (1..).map(|number| PathBuf::from(format!("{}.{number}", folder.display())));
            let aside = names.into_iter().find(|name| name.symlink_metadata().is_err()).unwrap_or_default();
            fs::rename(folder, &aside)
                .map_err(|error| format!("cannot move {}: {error}", folder.display()))?;
            message!("elenchus: moved {} to {}, because {why}", folder.display(), aside.display());
            Ok(())
        }
        Err(why) => Err(format!("cannot remove {}: {why}", folder.display())),
    }
}
