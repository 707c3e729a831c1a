//! Known systems: campaigns that are embedded in the program, with their files.
//!
//! | module | what it does |
//! |---|---|
//! | `site` | finds a server's program and version, on this machine or on SSH hosts |
//! | `setup` | turns a file, a system and flags into a campaign that names the installed program |
//! | `self_test` | runs the self-test of a client program |
//! | `status` | reports which systems are installed |
//! | `expected` | compares the verdicts of a variant with the documented one |

pub(crate) mod expected;
mod self_test;
mod setup;
mod site;
pub(crate) mod status;

pub(crate) use self_test::self_test;
pub(crate) use setup::{Reach, Setup};
pub(crate) use site::checksums_on_hosts;

use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::store::{self, file};
use elenchus_systems::catalogue::{ENTRIES, Entry};
use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use tempfile::TempDir;

/// Entries with another name that users know their server by.
pub(crate) const ALSO_TESTS: [(&str, &str); 3] =
    [("redis", "valkey"), ("mysql", "mariadb"), ("postgres", "postgresql")];

/// The directory of a trial that has the files of its known system.
const TRIAL_FILES: &str = "system";

/// The known system of this name.
pub(crate) fn named(name: &str) -> Option<&'static Entry> {
    ENTRIES.iter().find(|entry| entry.name == name)
}

/// The known systems, except those that the program's own systems shadow.
pub(crate) fn entries(registry: &Registry) -> impl Iterator<Item = &'static Entry> {
    ENTRIES.iter().filter(|entry| registry.find_system(entry.name).is_none())
}

/// Writes a file that must not exist yet. A script becomes executable.
pub(crate) fn create(path: &Path, text: &str) -> io::Result<()> {
    let mode = if text.starts_with("#!") { 0o777 } else { 0o666 };
    OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?.write_all(text.as_bytes())
}

/// The entry that this one builds on, with the key `system`.
pub(crate) fn parent(entry: &Entry) -> Option<&'static Entry> {
    let table = toml::de::DeTable::parse(entry.campaign()).ok()?;
    named(table.get_ref().get("system")?.get_ref().as_str()?)
}

fn unpack(entry: &Entry, directory: &Path) -> io::Result<()> {
    let files = parent(entry).into_iter().chain([entry]).flat_map(|entry| entry.files.iter().copied());
    let files: BTreeMap<&str, &str> = files.collect();
    files.iter().try_for_each(|(name, text)| create(&directory.join(name), text))
}

/// The files of an entry in a temporary directory, which is removed with the last clone.
#[derive(Clone, Debug)]
pub(crate) struct Unpacked {
    entry: &'static Entry,
    directory: Arc<TempDir>,
}

impl Unpacked {
    pub fn new(entry: &'static Entry) -> io::Result<Unpacked> {
        let directory = TempDir::with_prefix(format!("elenchus-{}-", entry.name))?;
        unpack(entry, directory.path())?;
        Ok(Unpacked { entry, directory: Arc::new(directory) })
    }

    pub fn name(&self) -> &'static str {
        self.entry.name
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }
}

impl PartialEq for Unpacked {
    fn eq(&self, other: &Unpacked) -> bool {
        self.entry.name == other.entry.name
    }
}

/// Writes `plan.json` into a trial's directory, whose path is absolute. The trial of a known system gets
/// its own copy of the system's files, and its plan names that copy.
pub(crate) fn store_plan(trial: &TrialSpec, directory: &Path) -> io::Result<()> {
    let (plan, path) = (trial.clone().with_drawn(), directory.join(file::PLAN));
    let Some(files) = trial.server.as_ref().and_then(|server| server.files.as_ref()) else {
        return store::write_json(&path, &plan);
    };
    let copy = directory.join(TRIAL_FILES);
    let escaped = |path: &Path| serde_json::to_string(path).map(|json| json[1..json.len() - 1].to_owned());
    let text = serde_json::to_string_pretty(&plan)?.replace(&escaped(files.path())?, &escaped(&copy)?);
    // The plan comes first: it shows that the directory is ours.
    store::write_whole(&path, (text + "\n").as_bytes())?;
    fs::create_dir(&copy)?;
    unpack(files.entry, &copy)
}

#[cfg(test)]
mod tests;
