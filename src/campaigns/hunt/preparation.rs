//! Fills the snapshot from which the trials of an application's hunt start (`src/run/snapshot/`), and removes it again.

use crate::campaigns::examine::{Examined, Keep, Kept, Purpose, Trial};
use crate::campaigns::scheduler::{self, Budget, Mode, Series, Stop};
use crate::files::lock::Running;
use crate::plan::{Testbed, TrialSpec};
use crate::registry::Registry;
use crate::run::application::may_run_django;
use crate::run::sharing::Parallelism;
use crate::run::snapshot::{self, NotTaken, Snapshot, Stage};
use crate::store::layout::foreign_file;
use crate::store::remove::{Part, remove};
use crate::terminal;
use std::path::{Path, PathBuf};

/// The directory of each stage's trial.
const TRIAL: &str = "preparation";

/// The trials of the hunt use its snapshot until this is dropped.
pub(crate) struct SnapshotInUse {
    directory: PathBuf,
    running: Option<Running>,
}

impl Drop for SnapshotInUse {
    fn drop(&mut self) {
        self.running = None;
        // `elenchus prune` removes what is left.
        let _ = remove(&self.directory, Part::Whole);
    }
}

/// Makes the snapshot of the hunt in `folder`, within its budget. `base` is the plan of any of its trials.
pub(crate) fn prepare(
    registry: &Registry,
    base: &TrialSpec,
    folder: &Path,
    budget: Budget,
) -> Result<SnapshotInUse, Stop> {
    let mut stored = Trial::new(base.clone(), folder.join(snapshot::DIRECTORY), Keep::Nothing).again();
    stored.prepare().map_err(Stop::Failed)?;
    let directory = stored.directory;
    let in_use = SnapshotInUse { running: Some(Running::hold(&directory)), directory };
    let snapshot = Snapshot::create(&in_use.directory).map_err(|error| Stop::Failed(unwritable(&error)))?;
    let trial = in_use.directory.with_file_name(TRIAL);
    let mut stages = Stages { base, trial, snapshot, last: None };
    let stop = scheduler::run(registry, &mut stages, Mode::Live(Parallelism::given(1), Some(budget)));
    // A stage that was interrupted has left its trial.
    let _ = remove(&stages.trial, Part::Whole);
    stages.snapshot.set_stage(None).map_err(|error| Stop::Failed(unwritable(&error)))?;
    stop.map_or(Ok(in_use), Err)
}

struct Stages<'p> {
    base: &'p TrialSpec,
    trial: PathBuf,
    snapshot: Snapshot,
    last: Option<Stage>,
}

impl Purpose for Stage {
    fn checked(&mut self, _: &Examined) -> Kept {
        Kept::Files
    }
}

impl Stages<'_> {
    /// Whether the stage has something to add to what the snapshot has by now.
    fn is_due(&self, stage: Stage) -> bool {
        let Some(application) = &self.base.application else { return false };
        match stage {
            Stage::Install => !snapshot::copyable(self.base).is_empty(),
            // A set-up can change containers in ways that no proxy sees.
            Stage::Setup => application.setup.is_some() && self.base.testbed() == Testbed::Local,
            Stage::Migrations => {
                let is_set_up = application.setup.is_none() || self.snapshot.has_setup();
                self.snapshot.has_servers() && is_set_up && may_run_django(application)
            }
        }
    }
}

impl Series for Stages<'_> {
    type Purpose = Stage;

    fn next(&mut self, _: Parallelism) -> Result<Option<(Trial, Stage)>, String> {
        let mut left =
            [Stage::Install, Stage::Setup, Stage::Migrations].into_iter().filter(|it| Some(*it) > self.last);
        let Some(stage) = left.find(|stage| self.is_due(*stage)) else { return Ok(None) };
        self.last = Some(stage);
        self.snapshot.set_stage(Some(stage)).map_err(|error| unwritable(&error))?;
        Ok(Some((Trial::new(self.base.clone(), self.trial.clone(), Keep::Nothing).again(), stage)))
    }

    fn record(&mut self, stage: Stage, _: Examined) -> Result<(), String> {
        let inspected = match foreign_file(&self.trial) {
            Ok(Some(_)) => Err(NotTaken::Unsound("it writes to the directory of its trial".into())),
            _ => self.snapshot.inspect(stage, self.base, &self.trial),
        };
        match inspected {
            Ok(result) => {
                self.snapshot.take(result, self.base, &self.trial).map_err(|error| unwritable(&error))?
            }
            Err(NotTaken::Failed) => {}
            Err(why) => {
                message!("note: {}, because {}", consequence(stage), terminal::in_line(&why.to_string()))
            }
        }
        Ok(())
    }
}

fn consequence(stage: Stage) -> &'static str {
    match stage {
        Stage::Install => "each trial installs its own server",
        Stage::Setup => "each trial runs the set-up",
        Stage::Migrations => "whatever the command does before its first test is repeated in each trial",
    }
}

fn unwritable(error: &std::io::Error) -> String {
    format!("cannot write the hunt's snapshot: {error}")
}
