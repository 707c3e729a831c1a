//! Decides which files an application changes for real, and of which it gets a copy that ends with its trial.

use super::runners::junit;
use crate::files::{file, write_whole};
use crate::plan::TrialSpec;
use crate::plan::steps::Mode;
use crate::run::launch::{Company, company};
use crate::run::snapshot::Snapshot;
use crate::settings::application::Application;
use elenchus_host::local::outside::{Files, OutsideRequest, View};
use elenchus_host::sharing::Sharing;
use nix::unistd::geteuid;
use std::fs::DirBuilder;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// In the trial's `data`, where no node's name begins with a dot.
const DIRECTORY: &str = ".application";
const CHANGES: &str = "changes";
const PLUGINS: &str = "plugins";
const HANDOVERS: &str = "handovers";
const EVENTS: &str = "connections.jsonl";
/// It is not empty while set-up is running.
const SETUP_FLAG: &str = "setting-up";
/// It exists if the trial has shared files with others, and says which.
const SHARING: &str = "sharing.txt";

/// Tests write here as well as in their project and the user's home.
const TEMPORARY: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];
/// The caches of build tools, in the user's home. They are made for concurrent use, and with a copy each trial would
/// download and compile everything again.
const CACHES: [&str; 7] = [".cache", ".cargo", ".gradle", ".m2", ".npm", ".rustup", "go/pkg"];
const CACHE_VARIABLES: [&str; 5] =
    ["CARGO_HOME", "GOCACHE", "GOMODCACHE", "GRADLE_USER_HOME", "XDG_CACHE_HOME"];

/// The files that the controller keeps for an application. They are removed when this is dropped.
pub(in crate::run) struct Workspace {
    directory: PathBuf,
    pub request: OutsideRequest,
    /// Whether the hunt is going to take its changes into the snapshot.
    is_for_snapshot: bool,
}

impl Workspace {
    /// `None` if the trial has no application.
    pub fn create(plan: &TrialSpec, trial: &Path) -> io::Result<Option<Workspace>> {
        let Some(application) = &plan.application else { return Ok(None) };
        let trial = trial.canonicalize()?;
        let directory = directory(&trial);
        fs::create_dir_all(directory.join(CHANGES))?;
        let snapshot = Snapshot::of(&trial)?;
        snapshot.iter().try_for_each(|snapshot| snapshot.restore_changes(&directory.join(CHANGES)))?;
        DirBuilder::new().recursive(true).mode(0o700).create(directory.join(HANDOVERS))?;
        // A single run without faults does only what the command would do without Elenchus, such as write reports.
        let is_plain = company() == Company::Alone && plan.application_mode() == Some(Mode::Once);
        let mut view = if is_plain || plan.only_stays_up() { None } else { Some(view(application, &trial)?) };
        if let Some((view, snapshot)) = view.as_mut().zip(snapshot.as_ref()) {
            view.real.push(snapshot.cache());
        }
        if let Some(report) = view.as_ref().and_then(|view| shared_report(application, view)) {
            let why = format!("each trial would write its report to the same {}", report.display());
            write_whole(&directory.join(SHARING), why.as_bytes())?;
        }
        let request = OutsideRequest { names: plan.application_processes(), events: events(&trial), view };
        let is_for_snapshot = snapshot.is_some_and(|snapshot| snapshot.stage().is_some());
        Ok(Some(Workspace { directory, request, is_for_snapshot }))
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        if self.is_for_snapshot {
            return;
        }
        for own in [CHANGES, PLUGINS, HANDOVERS].map(|name| self.directory.join(name)) {
            // Whatever is left is removed with the nodes' data.
            #[expect(
                clippy::disallowed_methods,
                reason = "the trial has made it, and the application has ended"
            )]
            let _ = elenchus_host::directory::empty(&own).and_then(|()| fs::remove_dir(&own));
        }
        for own in [EVENTS, SETUP_FLAG] {
            let _ = fs::remove_file(self.directory.join(own));
        }
        let _ = self.directory.ancestors().take(2).try_for_each(fs::remove_dir);
    }
}

pub(in crate::run) fn directory(trial: &Path) -> PathBuf {
    trial.join(file::DATA).join(DIRECTORY)
}

/// The directory that receives the application's changes to its view.
pub(in crate::run) fn changes(trial: &Path) -> PathBuf {
    directory(trial).join(CHANGES)
}

/// The file that tells the proxy whether the command's calls are set-up.
pub(super) fn setup_flag(trial: &Path) -> PathBuf {
    directory(trial).join(SETUP_FLAG)
}

/// The file in which the guards of a trial write what they see.
pub(super) fn events(trial: &Path) -> PathBuf {
    directory(trial).join(EVENTS)
}

/// The socket at which the guard with this number hands connections over to the proxy.
pub(super) fn handover(trial: &Path, guard: usize) -> PathBuf {
    directory(trial).join(HANDOVERS).join(guard.to_string())
}

/// The directory for the plugins of test runners, and for their events.
pub(super) fn plugins(trial: &Path) -> PathBuf {
    directory(trial).join(PLUGINS)
}

/// The repository in which an application runs, or else its working directory.
pub(super) fn project(application: &Application) -> io::Result<PathBuf> {
    let working_directory = application.directory.canonicalize()?;
    let repository = working_directory.ancestors().find(|directory| directory.join(".git").exists());
    Ok(repository.unwrap_or(&working_directory).to_owned())
}

fn view(application: &Application, trial: &Path) -> io::Result<View> {
    let working_directory = application.directory.canonicalize()?;
    let project = project(application)?;
    let home = std::env::home_dir().filter(|home| home.parent().is_some());

    let mut shared = Vec::new();
    for path in &application.shared_paths {
        let path = match (path.strip_prefix("~/"), &home) {
            (Some(rest), Some(home)) => home.join(rest),
            _ => working_directory.join(path),
        };
        let why = |error| format!("application.shared-paths: {}: {error}; create it first", path.display());
        shared.push(path.canonicalize().map_err(|error| io::Error::other(why(error)))?);
    }
    let others = TEMPORARY.map(PathBuf::from).into_iter().chain([std::env::temp_dir()]).chain(home.clone());
    let mut copied = existing(others.chain([project.clone()]));
    // Without root, nothing can be changed below another user's directory in the same overlay.
    let is_own = |directory: &&Path| directory.metadata().is_ok_and(|data| data.uid() == geteuid().as_raw());
    if !geteuid().is_root() {
        copied.extend(project.ancestors().filter(is_own).last().map(Path::to_owned));
    }
    copied.retain(|directory| !shared.iter().any(|path| directory.starts_with(path)));

    let moved = CACHE_VARIABLES.into_iter().filter_map(std::env::var_os).map(PathBuf::from);
    let mut caches = existing(home.iter().flat_map(|home| CACHES.map(|cache| home.join(cache))).chain(moved));
    caches.retain(|cache| *cache != project);
    let real = [shared, caches, vec![trial.to_owned()]].concat();
    // The other trials come and go, while a test runner may be searching the project.
    let hidden = Vec::from_iter(trial.parent().filter(|_| company() == Company::Series).map(Path::to_owned));
    Ok(View { copied, project, hidden, real, changes: changes(trial) })
}

fn existing(paths: impl Iterator<Item = PathBuf>) -> Vec<PathBuf> {
    paths.filter_map(|path| path.canonicalize().ok()).collect()
}

/// A place for JUnit reports in which one trial would read that of another.
fn shared_report(application: &Application, view: &View) -> Option<PathBuf> {
    let shared = Vec::from_iter(view.real.iter().filter(|real| !view.project.starts_with(real)));
    let is_shared = |place: &PathBuf| {
        let nearest = place.ancestors().find_map(|path| path.canonicalize().ok()).unwrap_or_default();
        !view.copies(&nearest) || shared.iter().any(|path| nearest.starts_with(path))
    };
    junit::named_places(application)
        .into_iter()
        .map(|place| application.directory.join(place))
        .find(is_shared)
}

/// Says that the kernel has refused a copy, if it has: to the user, or to the command that runs the series.
pub(super) fn report_refusals(files: &Files, trial: &Path) -> io::Result<()> {
    if files.refusals.is_empty() {
        return Ok(());
    }
    let why = format!(
        "the kernel gives the application no copy-on-write view of {}, so it changes the real files there",
        files.refusals.join(" or ")
    );
    if company() == Company::Alone {
        message!("warning: {}", crate::terminal::in_line(&why));
    }
    write_whole(&directory(trial).join(SHARING), why.as_bytes())
}

/// What the application of a trial that has ended may have shared with that of another.
pub(in crate::run) fn sharing(trial: &Path) -> Sharing {
    fs::read_to_string(directory(trial).join(SHARING)).map_or(Sharing::Nothing, Sharing::Something)
}
