//! The state from which the trials of an application's hunt start, so that they need not prepare it again.
//!
//! It is only an optimisation: a trial does for itself whatever the snapshot lacks, and its plan is the same either way.
//! The hunt fills it in stages (`campaigns/hunt/preparation.rs`). Each stage is a trial that starts from the snapshot,
//! and whose result is taken only if a copy of it is as good as the original.
//!
//! | module | what it does |
//! |---|---|
//! | `servers` | which servers, and which of their calls, leave everything in their directories |
//! | `take` | moves the result of a stage into the snapshot, unless it is tied to its trial |

mod servers;
mod take;

pub(crate) use servers::copyable;
pub(in crate::run) use servers::{is_kept_in_files, reaches_copyable};
pub(crate) use take::NotTaken;

use super::launch::{Company, company};
use crate::files::{self, file, lock};
use elenchus_core::process::NodeId;
use elenchus_host::tree;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Beside the trials of the hunt. It is laid out like one of them, so that `store::remove` and `prune` know it.
pub(crate) const DIRECTORY: &str = "snapshot";

/// A step of preparation. Each builds on those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// The install commands of the servers, such as `initdb`.
    Install,
    /// `application.setup`.
    Setup,
    /// The test databases that Django's runner creates and migrates before its first test.
    Migrations,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Contents {
    /// The instances whose directories it has.
    instances: BTreeSet<NodeId>,
    /// The changes of the set-up to the application's files, relative to the directory of a view's changes.
    changes: Vec<PathBuf>,
    has_setup: bool,
    /// Whether it has more than the servers' installation.
    has_data: bool,
    /// What the running trial is to prepare; `None` once the trials are those of the hunt.
    stage: Option<Stage>,
}

/// What the trial of a stage reports once its servers have stopped.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::run) enum Prepared {
    Done {
        /// Those by which the application has reached the cluster. They differ in every trial.
        ports: Vec<u16>,
    },
    /// A copy of the files would lack something, for this reason.
    NotInFiles(String),
}

pub(crate) struct Snapshot {
    root: PathBuf,
    contents: Contents,
}

impl Snapshot {
    /// An empty one in this directory.
    pub fn create(directory: &Path) -> io::Result<Snapshot> {
        let snapshot = Snapshot { root: root(directory), contents: Contents::default() };
        fs::create_dir_all(snapshot.cache())?;
        super::application::runners::write_plugins(&snapshot.cache())?;
        snapshot.store()?;
        Ok(snapshot)
    }

    /// That of the hunt to which this trial belongs. One that a killed hunt has left does not count.
    ///
    /// A confirmation prepares its own data, because that of the snapshot grows old: a token in it may have expired.
    pub(in crate::run) fn of(trial: &Path) -> io::Result<Option<Snapshot>> {
        let trial = trial.canonicalize()?;
        let directory = trial.with_file_name(DIRECTORY);
        if company() == Company::Alone || !lock::is_running(&directory) {
            return Ok(None);
        }
        let root = root(&directory);
        let contents: Contents = files::read_json(&contents_file(&root)).map_err(io::Error::other)?;
        if contents.has_data && files::first_run(&trial).exists() {
            return Ok(None);
        }
        Ok(Some(Snapshot { root, contents }))
    }

    /// Makes the next trials prepare this stage, or none.
    pub fn set_stage(&mut self, stage: Option<Stage>) -> io::Result<()> {
        self.contents.stage = stage;
        self.store()
    }

    pub(in crate::run) fn stage(&self) -> Option<Stage> {
        self.contents.stage
    }

    pub fn has_setup(&self) -> bool {
        self.contents.has_setup
    }

    pub fn has_servers(&self) -> bool {
        !self.contents.instances.is_empty()
    }

    /// The one directory that all trials write to. It has the plugins of test runners, and Python's bytecode.
    pub(in crate::run) fn cache(&self) -> PathBuf {
        self.root.join("cache")
    }

    /// Copies the servers' directories into a trial. Returns their instances.
    pub(in crate::run) fn restore_servers(&self, trial: &Path) -> io::Result<BTreeSet<NodeId>> {
        for instance in &self.contents.instances {
            copy(&self.server(instance), &server_of_trial(trial, instance))?;
        }
        Ok(self.contents.instances.clone())
    }

    /// Makes a view begin with the files that the set-up has changed.
    pub(in crate::run) fn restore_changes(&self, changes: &Path) -> io::Result<()> {
        self.contents
            .changes
            .iter()
            .try_for_each(|part| copy(&self.changes().join(part), &changes.join(part)))
    }

    fn server(&self, instance: &NodeId) -> PathBuf {
        self.root.join("servers").join(instance.as_str())
    }

    fn changes(&self) -> PathBuf {
        self.root.join("changes")
    }

    fn store(&self) -> io::Result<()> {
        files::write_verbatim(&contents_file(&self.root), &serde_json::to_vec(&self.contents)?)
    }
}

impl Prepared {
    pub fn store(&self, trial: &Path) -> io::Result<()> {
        files::write_json(&Prepared::path(trial), self)
    }

    fn path(trial: &Path) -> PathBuf {
        super::application::workspace::directory(trial).join("prepared.json")
    }
}

/// The store may be in the project, where test runners pass over a name that begins with a dot.
fn root(directory: &Path) -> PathBuf {
    directory.join(file::DATA).join(".snapshot")
}

fn contents_file(root: &Path) -> PathBuf {
    root.join("contents.json")
}

fn server_of_trial(trial: &Path, instance: &NodeId) -> PathBuf {
    trial.join(file::DATA).join(instance.as_str())
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    to.parent().map_or(Ok(()), fs::create_dir_all)?;
    tree::copy(from, to).map_err(|error| io::Error::other(format!("cannot copy {}: {error}", from.display())))
}
