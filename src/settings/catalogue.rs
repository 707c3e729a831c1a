//! Known systems: campaigns that are embedded in the program, with their files.

use elenchus_systems::catalogue::{ENTRIES, Entry};
use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use tempfile::TempDir;

/// Entries with another name that users know their server by.
pub(crate) const ALSO_TESTS: [(&str, &str); 3] =
    [("redis", "valkey"), ("mysql", "mariadb"), ("postgres", "postgresql")];

/// The known system of this name.
pub(crate) fn named(name: &str) -> Option<&'static Entry> {
    ENTRIES.iter().find(|entry| entry.name == name)
}

/// The entries that start their own servers, and so can be planned without further flags.
#[cfg(test)]
pub(crate) fn with_servers() -> impl Iterator<Item = &'static Entry> {
    ENTRIES.iter().filter(|entry| !entry.campaign().contains("\nexternal = true"))
}

/// Writes a file that must not exist yet. A script becomes executable.
pub(crate) fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mode = if bytes.starts_with(b"#!") { 0o777 } else { 0o666 };
    OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?.write_all(bytes)
}

/// The entry that this one builds on, with the key `system`.
pub(crate) fn parent(entry: &Entry) -> Option<&'static Entry> {
    let table = toml::de::DeTable::parse(entry.campaign()).ok()?;
    named(table.get_ref().get("system")?.get_ref().as_str()?)
}

fn unpack(entry: &Entry, directory: &Path) -> io::Result<()> {
    let files = parent(entry).into_iter().chain([entry]).flat_map(|entry| entry.files.iter().copied());
    let files: BTreeMap<&str, &str> = files.collect();
    files.iter().try_for_each(|(name, text)| create(&directory.join(name), text.as_bytes()))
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

    pub fn copy_to(&self, directory: &Path) -> io::Result<()> {
        unpack(self.entry, directory)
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
